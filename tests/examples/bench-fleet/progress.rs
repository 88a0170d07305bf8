//! Reports progress, and waits with a limit.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cs_tests::bench::Failure;
use cs_tests::real::until_every;

const LOOK_INTERVAL: Duration = Duration::from_millis(50);
const REPORT_INTERVAL: Duration = Duration::from_secs(15);

/// Longer than any request to a node may take.
const SILENCE_LIMIT: Duration = Duration::from_secs(300);

static HAS_REPORTED: AtomicBool = AtomicBool::new(false);

pub(crate) fn report(what: impl Display) {
    HAS_REPORTED.store(true, Ordering::Relaxed);
    eprintln!("  {what}");
}

/// Ends the benchmark if reports stop, as when a program that it has started never answers.
pub(crate) fn exit_when_stuck() {
    std::thread::spawn(|| {
        loop {
            std::thread::sleep(SILENCE_LIMIT);
            if !HAS_REPORTED.swap(false, Ordering::Relaxed) {
                eprintln!("bench-fleet: no progress for {} s", SILENCE_LIMIT.as_secs());
                std::process::exit(1);
            }
        }
    });
}

/// Waits until `missing` returns `None`. Until then, it returns a text on what is missing.
pub(crate) fn wait(limit: Duration, missing: impl FnMut() -> Option<String>) -> Result<(), Failure> {
    match watch(limit, missing) {
        None => Ok(()),
        Some(what) => Err(Failure::new(format!("after {} s: {what}", limit.as_secs()))),
    }
}

/// Lets time pass, and calls `look` meanwhile.
pub(crate) fn pass(time: Duration, what: &str, mut look: impl FnMut()) {
    report(format_args!("{what}, for {} s", time.as_secs()));
    watch(time, || {
        look();
        Some(what.to_owned())
    });
}

/// Calls `state` until it returns `None` or the time is over, and returns its last value.
fn watch(limit: Duration, mut state: impl FnMut() -> Option<String>) -> Option<String> {
    let (begun, mut report_after, mut last) = (Instant::now(), REPORT_INTERVAL, None);
    until_every(LOOK_INTERVAL, limit, || {
        last = state();
        let Some(what) = &last else { return Some(()) };
        if begun.elapsed() > report_after {
            report(format_args!("{what}: {} of {} s", report_after.as_secs(), limit.as_secs()));
            report_after += REPORT_INTERVAL;
        }
        None
    });
    last
}
