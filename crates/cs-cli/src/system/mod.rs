//! What the program needs from the operating system: processes, signals, paths and permissions.
//!
//! `unix.rs` and `windows.rs` have the same items. `place` checks a folder before it is used, and
//! `desktop` shows notifications.

pub(crate) mod desktop;
pub(crate) mod place;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(crate) use unix::*;
#[cfg(windows)]
pub(crate) use windows::*;

/// The version of this program, with its commit.
pub(crate) const BUILD: &str = env!("COSYNC_VERSION");

/// A request to end this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    /// Ctrl-C.
    Interrupt,
    /// Another program or the system asks for it.
    Terminate,
    /// The terminal was closed.
    Hangup,
}
