//! How many of its random cases a test runs.

/// Returns `sample`, or `full` if `COSYNC_FULL` is set, as `cargo xtask test-matrix --full` does.
pub fn sample_or_full<T>(sample: T, full: T) -> T {
    if std::env::var_os("COSYNC_FULL").is_some() { full } else { sample }
}

/// Returns the seeds of a random test: as many as [`sample_or_full`] chooses, or only `COSYNC_SEED`.
pub fn seeds(sample: u64, full: u64) -> std::ops::Range<u64> {
    let chosen = std::env::var("COSYNC_SEED").ok().and_then(|seed| seed.parse().ok());
    chosen.map_or(0..sample_or_full(sample, full), |seed| seed..seed + 1)
}
