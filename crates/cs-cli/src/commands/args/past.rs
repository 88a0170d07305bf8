//! The arguments of `restore`.

use std::path::PathBuf;

use clap::Args as ClapArgs;

use super::InSpace;
use crate::commands::args::complete;
use crate::text::input::moment::{At, at};
use crate::text::input::values::path;

#[derive(Debug, ClapArgs)]
#[command(group(clap::ArgGroup::new("state").args(["at", "revoked"])))]
pub(crate) struct Restore {
    #[command(flatten)]
    pub(crate) space: InSpace,
    /// Put PATH or the whole space back as it was at this local time: "yesterday 18:00", 2h,
    /// 2026-12-24 or "2026-12-24 18:00". The name of a snapshot works too
    #[arg(long, value_name = "TIME", value_parser = at)]
    pub(crate) at: Option<At>,
    /// Accept the changes that a revoked device had made, and that the revoking device did not have
    #[arg(long)]
    pub(crate) revoked: bool,
    /// Decline those changes instead, on all devices
    #[arg(long, requires = "revoked")]
    pub(crate) decline: bool,
    /// Do not ask
    #[arg(short, long, requires = "state")]
    pub(crate) yes: bool,
    /// List all that would change, and change nothing
    #[arg(long, requires = "state")]
    pub(crate) dry_run: bool,
    /// Write a copy into this new or empty directory, and leave the space as it is. The same command
    /// continues a copy that was interrupted
    #[arg(long, value_name = "DIR", requires = "at", conflicts_with = "dry_run", value_parser = path())]
    pub(crate) to: Option<PathBuf>,
    /// Paths, or one path and the version to bring back
    #[arg(value_name = "PATH", required_unless_present = "state", add = complete::paths_ever())]
    pub(crate) paths: Vec<String>,
}
