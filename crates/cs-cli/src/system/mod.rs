//! What the program needs from the operating system: processes, signals, paths and permissions.
//!
//! `unix.rs` and `windows.rs` have the same items. `place` checks a folder before it is used, and
//! `walk` lists it. `desktop` shows notifications.

pub(crate) mod desktop;
pub(crate) mod place;
#[cfg(unix)]
mod unix;
pub(crate) mod walk;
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

/// Returns a text as the value of a variable for [`shell_with`]. `cmd` would run what follows a quote.
pub(crate) fn fit_variable(text: &str) -> String {
    if cfg!(windows) { text.replace('"', "'") } else { text.to_owned() }
}
