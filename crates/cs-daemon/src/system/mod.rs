//! Everything in which the daemon differs between systems. `unix` and `windows` have the same items.

#[cfg(unix)]
mod battery;
#[cfg(unix)]
mod metered;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;
