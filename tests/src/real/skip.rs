//! Reports tests that this machine cannot run.

use std::io::Write;

/// Reports that the calling test is skipped, and why. `cargo xtask` counts it as skipped.
///
/// Bypasses the output capture of the test harness, so that a skipped test does not look like a
/// successful one.
pub fn skipped(why: &str) {
    // Standard output may be closed.
    let _ = writeln!(std::io::stdout(), "\nskipped: {why}");
}
