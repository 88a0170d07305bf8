//! Tests whether the duration of an operation depends on its secret. One fixed secret and random
//! ones are used in random order. Welch's t-test then shows whether their times differ (Reparaz,
//! Balasch and Verbauwhede, "Dude, is my code constant time?", 2017).

use std::hint::black_box;

use cs_crypto::aead::Key;
use cs_crypto::dh::{public_key, shared_secret};
use cs_crypto::epoch::BlindKey;
use cs_crypto::{kdf, recovery};
use cs_identity::{Domain, SecretKey};
use cs_peers::{Better, Row, cpu_time};

/// Measurements of each test. The slowest tenth is left out, since other load on the machine
/// disturbs these.
const SAMPLES: usize = 20_000;
/// Above this t, the times differ. Chance alone exceeds it once in 100,000 tests.
const SURE: f64 = 4.5;

const STAYS: [u8; 32] = [0x5a; 32];
const DOMAIN: Domain = Domain::new("cs-peers bench v1");

pub(crate) fn run() {
    let peer = public_key(&[7; 32]);
    test("X25519 product", 1, &mut |secret| drop(black_box(shared_secret(secret, &peer))));
    test("X25519 public key", 1, &mut |secret| _ = black_box(public_key(secret)));
    test("Ed25519 key and signature", 1, &mut |secret| {
        black_box(SecretKey::from_bytes(*secret).sign(DOMAIN, b"message"));
    });
    test("HKDF", 10, &mut |secret| drop(black_box(kdf::extract(b"salt", secret))));
    test("seal under a secret key", 10, &mut |secret| {
        black_box(Key::new(secret).seal_detached(&[1; 12], b"", &mut [0; 64]));
    });
    let stays = BlindKey::from_bytes(&STAYS);
    test("comparison of keys", 50, &mut |secret| _ = black_box(stays == BlindKey::from_bytes(secret)));
    test("refusal of a tag, right but for its end", 10, &mut forgery());
    test("shares of a secret", 1, &mut |secret| drop(black_box(recovery::split(secret, 2, 3, [9; 32]))));
    // This comparison ends at the first difference. The test must detect that. Otherwise the good
    // results of the others would prove nothing.
    let t = difference(50, &mut |secret| _ = black_box(early_exit(black_box(&STAYS), secret)));
    let seen =
        Row::new("comparison that ends early, to be seen", "t of fixed and random", "", Better::More, t);
    Row { goal: Some(SURE), ..seen }.print();
}

fn early_exit(a: &[u8; 32], b: &[u8; 32]) -> bool {
    a.iter().zip(b).all(|(a, b)| black_box(a) == black_box(b))
}

/// Returns a function that opens a packet with a wrong tag. For the fixed secret only the last byte
/// is wrong, and for the others nearly all bytes.
fn forgery() -> impl FnMut(&[u8; 32]) {
    let (key, nonce) = (Key::new(&[3; 32]), [1; 12]);
    let mut body = [0; 64];
    let tag = key.seal_detached(&nonce, b"", &mut body);
    move |secret| {
        let mut wrong = tag;
        wrong.iter_mut().zip(secret).for_each(|(tag, byte)| *tag ^= byte ^ STAYS[0]);
        wrong[15] ^= 1;
        black_box(key.open_detached(&nonce, b"", &mut body.clone(), &wrong).is_err());
    }
}

fn test(row: &str, calls: usize, work: &mut dyn FnMut(&[u8; 32])) {
    let row = Row::new(row, "t of fixed and random", "", Better::Less, difference(calls, work));
    Row { goal: Some(SURE), ..row }.print();
}

/// Returns Welch's t for the two classes: the smallest value of three runs. A leak shows in every
/// run, and a disturbance by the machine does not.
fn difference(calls: usize, work: &mut dyn FnMut(&[u8; 32])) -> f64 {
    (0..3).map(|run| welch(&sample(run, calls, work))).fold(f64::INFINITY, f64::min)
}

/// Returns the nanoseconds of each class, without the slowest tenth.
fn sample(run: u64, calls: usize, work: &mut dyn FnMut(&[u8; 32])) -> [Vec<f64>; 2] {
    // Creates all inputs before the measurement, so that only the secret differs while the clock
    // runs.
    let draw = |number: u64| {
        let drawn = kdf::extract(&run.to_le_bytes(), &number.to_le_bytes());
        let class = usize::from(drawn[0] & 1);
        (class, if class == 0 { STAYS } else { *kdf::extract(b"random", &*drawn) })
    };
    let inputs: Vec<(usize, [u8; 32])> = (0..SAMPLES as u64).map(draw).collect();
    let time = |(class, secret): &(usize, [u8; 32])| {
        let secret = black_box(*secret);
        let began = cpu_time();
        (0..calls).for_each(|_| work(&secret));
        ((cpu_time() - began).as_nanos() as f64, *class)
    };
    let mut times: Vec<(f64, usize)> = inputs.iter().map(time).collect();
    times.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
    times.truncate(SAMPLES / 10 * 9);
    [0, 1].map(|class| times.iter().filter(|(_, of)| *of == class).map(|(time, _)| *time).collect())
}

fn welch([a, b]: &[Vec<f64>; 2]) -> f64 {
    let mean = |times: &[f64]| times.iter().sum::<f64>() / times.len() as f64;
    let error = |times: &[f64]| {
        let mean = mean(times);
        times.iter().map(|time| (time - mean).powi(2)).sum::<f64>() / (times.len() as f64).powi(2)
    };
    ((mean(a) - mean(b)) / (error(a) + error(b)).sqrt()).abs()
}
