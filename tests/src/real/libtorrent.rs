//! Finds libtorrent, which tests and benchmarks use through its module for Python.

use std::process::Command;

/// The Python that has libtorrent. Debian's modules are only for its own Python.
pub const PYTHON: &str = "/usr/bin/python3";

/// Returns the version of libtorrent; `None` if it is not installed.
pub fn libtorrent_version() -> Option<String> {
    let script = "import libtorrent; print(libtorrent.__version__)";
    let done = Command::new(PYTHON).args(["-c", script]).output().ok()?;
    done.status.success().then(|| String::from_utf8_lossy(&done.stdout).trim().to_owned())
}
