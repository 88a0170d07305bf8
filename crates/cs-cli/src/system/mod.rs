//! Everything in which the command differs between systems. `unix.rs` and `windows.rs` have the same
//! items.

pub(crate) mod place;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(all(feature = "mount", target_os = "linux"))]
pub(crate) use crate::mount::run as mount;
#[cfg(unix)]
pub(crate) use unix::*;
#[cfg(windows)]
pub(crate) use windows::*;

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

/// Explains why this program has no `mount`.
#[cfg(not(all(feature = "mount", target_os = "linux")))]
pub(crate) async fn mount(
    _: &crate::client::Client,
    _: crate::commands::args::Mount,
) -> Result<(), cs_proto::api::Problem> {
    let (what, hint) = match cfg!(target_os = "linux") {
        true => (
            "This cosync was built without `mount`.",
            "Build it with the feature `mount`, which is on by default.",
        ),
        false => (
            "`mount` works only on Linux, since it needs the FUSE of its kernel.",
            "To keep only some files here, use `cosync free PATH` and `cosync fetch PATH`.",
        ),
    };
    Err(cs_proto::api::Problem::new(cs_proto::api::ProblemCode::Failed, what, hint))
}
