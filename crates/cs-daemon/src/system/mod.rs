//! Everything in which the daemon differs between systems. `unix` and `windows` have the same items.

#[cfg(unix)]
mod battery;
mod heap;
#[cfg(unix)]
mod metered;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub(crate) use heap::trim_heap;
#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;
