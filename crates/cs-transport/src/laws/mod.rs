//! Checks every machine of this crate against the six laws of `crates/README.md`.
//!
//! A seeded script delivers, loses and alters datagrams, calls commands, and lets time pass. Each
//! variant of a run must give the same trace. The tests of each machine check its memory limits.

mod machines;

use core::time::Duration;
use std::collections::VecDeque;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

trait Timed {
    fn timeout(&mut self, now: Duration);
    fn deadline(&self) -> Option<Duration>;
}

trait Machine: Timed {
    fn command(&mut self, _now: Duration, _choice: u8) {}
    /// Returns `false` if the machine refused the datagram.
    fn input(&mut self, now: Duration, bytes: &[u8]) -> bool;
    /// Returns the next output as text, and a datagram for the other machine. A single machine
    /// returns the answer of its server, which it then receives itself.
    fn output(&mut self, now: Duration) -> Option<(String, Option<Vec<u8>>)>;
}

/// Creates one machine or a pair, at the given time.
type Create = fn(Duration) -> Vec<Box<dyn Machine>>;

#[derive(Clone, Copy, Debug)]
enum Variant<'a> {
    /// Law 1.
    Plain,
    /// Law 2: the clock starts later.
    Shifted,
    /// Law 5: the inputs of these steps were refused, and are left out.
    Without(&'a [usize]),
    /// Law 6: early and repeated timeouts, and a clock that steps back.
    ExtraTimeouts,
}

/// Checks all laws. Some output must contain `reached`, which shows that the scripts get that far.
fn check(create: Create, reached: &str) {
    let mut is_reached = false;
    for seed in 0..16 {
        let (trace, refused) = play(create, seed, Variant::Plain);
        is_reached |= trace.iter().any(|line| line.contains(reached));
        for variant in [Variant::Plain, Variant::Shifted, Variant::Without(&refused), Variant::ExtraTimeouts]
        {
            let (other, _) = play(create, seed, variant);
            let difference = trace.iter().zip(&other).find(|(one, other)| one != other);
            assert_eq!((difference, trace.len()), (None, other.len()), "seed {seed}, {variant:?}");
        }
    }
    assert!(is_reached);
}

/// Runs a script. Returns its trace, and the steps whose input was refused.
fn play(create: Create, seed: u64, variant: Variant<'_>) -> (Vec<String>, Vec<usize>) {
    let start = Duration::from_nanos(if matches!(variant, Variant::Shifted) { 1_234_567_891_014 } else { 3 });
    let (mut machines, mut rng, mut now) = (create(start), ChaCha8Rng::seed_from_u64(seed), start);
    let (mut trace, mut refused, count) = (Vec::new(), Vec::new(), machines.len());
    let mut wire = VecDeque::<(usize, Vec<u8>)>::new();
    for step in 0..300 {
        match rng.random_range(0..16) {
            0..3 => machines[rng.random_range(0..count)].command(now, rng.random()),
            3 => now += Duration::from_millis(rng.random_range(0..700)),
            4 => now = machines.iter().filter_map(|machine| machine.deadline()).min().unwrap_or(now),
            kind => {
                let Some((to, mut bytes)) = wire.pop_front() else { continue };
                let at = rng.random_range(0..bytes.len());
                match kind {
                    5 => continue,
                    6 => bytes.truncate(at),
                    7 => bytes[at] ^= 0x80,
                    8 => wire.push_back((to, bytes.clone())),
                    _ => {}
                }
                let is_left_out = matches!(variant, Variant::Without(steps) if steps.contains(&step));
                if !is_left_out && !machines[to].input(now, &bytes) {
                    refused.push(step);
                }
            }
        }
        for (index, machine) in machines.iter_mut().enumerate() {
            if machine.deadline().is_some_and(|at| at <= now) {
                machine.timeout(now);
                assert!(machine.deadline().is_none_or(|at| at > now), "law 4, seed {seed}");
            }
            if matches!(variant, Variant::ExtraTimeouts) {
                [start, now, now].into_iter().for_each(|at| machine.timeout(at));
            }
            while let Some((text, bytes)) = machine.output(now) {
                trace.push(text);
                wire.extend(bytes.map(|bytes| ((index + 1) % count, bytes)));
            }
            assert_eq!(machine.output(now), None, "law 3, seed {seed}");
            trace.push(format!("{step}: {:?}", machine.deadline().map(|at| at - start)));
        }
    }
    (trace, refused)
}
