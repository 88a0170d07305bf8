//! Compares parity with recorded bytes, which must not change.

use cs_erasure::{Code, Lrc};
use data_encoding::HEXLOWER;

/// `tests/data/parity.txt`: k, m, and the parity as `folded` prints it.
const PARITY: &str = include_str!("../data/parity.txt");

/// ERA-1 to ERA-3: the parity of a code must never change.
#[test]
fn parity_agrees_with_the_test_vectors() {
    let mut checked = 0;
    for line in PARITY.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split(' ').collect();
        let [data, parity, fold] = fields[..] else { panic!("three fields in {line:?}") };
        let (data, parity): (usize, usize) = (data.parse().unwrap(), parity.parse().unwrap());
        assert_eq!(folded(data, parity), fold, "({data}, {parity})");
        checked += 1;
    }
    assert_eq!(checked, 24);
}

/// Shard i has the bytes i + 1, i * i + 3, 255 - i modulo 256. Up to 8 parity shards are printed in
/// full. More are combined into 8 rotating sums, which change if two shards are exchanged.
fn folded(data: usize, parity: usize) -> String {
    let code = Code::new(data, parity).unwrap();
    let shards: Vec<[u8; 3]> = (0..data).map(|i| [(i + 1) as u8, (i * i + 3) as u8, 255 - i as u8]).collect();
    let mut out = vec![[0; 3]; parity];
    code.encode(&shards, &mut out).unwrap();
    wheel(&out)
}

fn wheel<const N: usize>(shards: &[[u8; N]]) -> String {
    let mut wheel = vec![[0u8; N]; shards.len().min(8)];
    for (i, shard) in shards.iter().enumerate() {
        for (sum, byte) in wheel[i % 8].iter_mut().zip(shard) {
            *sum = sum.rotate_left(1).wrapping_add(*byte);
        }
    }
    let bytes: Vec<String> = wheel.iter().map(|shard| HEXLOWER.encode(shard)).collect();
    bytes.join("-")
}

/// `tests/data/wide.txt`: the same, with shards of four bytes.
const WIDE: &str = include_str!("../data/wide.txt");

/// ERA-7, ERA-8.
#[test]
fn parity_of_more_than_256_shards_agrees_with_the_test_vectors() {
    let mut checked = 0;
    for line in WIDE.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split(' ').collect();
        let [data, parity, fold] = fields[..] else { panic!("three fields in {line:?}") };
        let (data, parity): (usize, usize) = (data.parse().unwrap(), parity.parse().unwrap());
        let code = Code::new(data, parity).unwrap();
        assert_eq!(code.element_bytes(), 2);
        let shards: Vec<[u8; 4]> =
            (0..data).map(|i| [(i + 1) as u8, (i * i + 3) as u8, 255 - i as u8, (i >> 8) as u8]).collect();
        let mut out = vec![[0; 4]; parity];
        code.encode(&shards, &mut out).unwrap();
        assert_eq!(wheel(&out), fold, "({data}, {parity})");
        checked += 1;
    }
    assert_eq!(checked, 9);
}

/// `tests/data/local.txt`: k, l, g, and all parities of the same data as in `folded`.
const LOCAL: &str = include_str!("../data/local.txt");

/// ERA-9.
#[test]
fn local_and_global_parities_agree_with_the_test_vectors() {
    let mut checked = 0;
    for line in LOCAL.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split(' ').collect();
        let [data, locals, globals, expected] = fields[..] else { panic!("four fields in {line:?}") };
        let [data, locals, globals]: [usize; 3] = [data, locals, globals].map(|field| field.parse().unwrap());
        let shards: Vec<[u8; 3]> =
            (0..data).map(|i| [(i + 1) as u8, (i * i + 3) as u8, 255 - i as u8]).collect();
        let mut out = vec![[0; 3]; locals + globals];
        Lrc::new(data, locals, globals).unwrap().encode(&shards, &mut out).unwrap();
        let bytes: Vec<String> = out.iter().map(|shard| HEXLOWER.encode(shard)).collect();
        assert_eq!(bytes.join("-"), expected, "({data}, {locals}, {globals})");
        checked += 1;
    }
    assert_eq!(checked, 6);
}
