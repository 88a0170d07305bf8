//! The arguments of `restore`.

use std::path::PathBuf;

use clap::Args as ClapArgs;

use super::InSpace;
use crate::commands::args::complete;
use crate::text::input::moment::moment;
use crate::text::input::values::path;

#[derive(Debug, ClapArgs)]
pub(crate) struct Restore {
    #[command(flatten)]
    pub(crate) space: InSpace,
    /// Put PATH or the whole space back as it was at this local time: "yesterday 18:00", 2h,
    /// 2026-12-24 or "2026-12-24 18:00"
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) at: Option<u64>,
    /// Do not ask
    #[arg(short, long, requires = "at")]
    pub(crate) yes: bool,
    /// List all that would change, and change nothing
    #[arg(long, requires = "at")]
    pub(crate) dry_run: bool,
    /// Write a copy into this new or empty directory, and leave the space as it is
    #[arg(long, value_name = "DIR", requires = "at", conflicts_with = "dry_run", value_parser = path())]
    pub(crate) to: Option<PathBuf>,
    /// Paths, or one path and the version to bring back
    #[arg(value_name = "PATH", required_unless_present = "at", add = complete::paths_ever())]
    pub(crate) paths: Vec<String>,
}
