//! What people type on the command line.

/// Reads a past time. The exact text for it must read as the same time.
pub fn moment(bytes: &[u8]) -> bool {
    let read = cs_cli::moment_twice(&String::from_utf8_lossy(bytes));
    read.inspect(|[first, second]| assert_eq!(first, second)).is_some()
}

/// One time in each form.
pub fn moment_seeds() -> Vec<Vec<u8>> {
    ["3 days ago", "yesterday 18:00", "2026-12-20 8:00:07", "2026-12-24T15:31:00.123Z"].map(Vec::from).into()
}
