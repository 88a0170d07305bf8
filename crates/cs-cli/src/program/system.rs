//! The command that only some systems have.

#[cfg(all(feature = "mount", target_os = "linux"))]
pub(super) use crate::mount::run as mount;

/// Explains why this program has no `mount`.
#[cfg(not(all(feature = "mount", target_os = "linux")))]
pub(super) async fn mount(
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
