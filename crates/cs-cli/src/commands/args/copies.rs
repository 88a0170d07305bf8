//! The arguments of `safe` and `revoke`.

use std::time::Duration;

use clap::Args as ClapArgs;
use cs_proto::api::CheckQuery;

use super::InSpace;
use crate::commands::args::complete;
use crate::text::input::values::time;

#[derive(Debug, ClapArgs)]
pub(crate) struct Safe {
    #[command(flatten)]
    pub(crate) space: InSpace,
    /// Only this file or directory
    #[arg(add = complete::paths())]
    pub(crate) path: Option<String>,
    /// Ask only the keepers, and fail unless they and the recovery key can bring every file back
    #[arg(long)]
    pub(crate) backup: bool,
    /// List for each file which devices and how many keepers have it
    #[arg(long)]
    pub(crate) each: bool,
    /// Count a copy only if it was confirmed within this time: 1h, 30d [default: 7d]
    #[arg(long, value_name = "TIME", value_parser = time, conflicts_with_all = ["verify", "sample"])]
    pub(crate) within: Option<Duration>,
    /// Check now that devices and keepers can return the content. Fails if a copy is damaged, and
    /// starts its repair
    #[arg(long)]
    pub(crate) verify: bool,
    /// Verify only a share of the content, and the next one at the next run: 5%
    #[arg(long, value_name = "PERCENT", value_parser = millionths)]
    pub(crate) sample: Option<u32>,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Revoke {
    #[command(flatten)]
    pub(crate) space: InSpace,
    /// Name of the device or keeper, or the beginning of its ID
    #[arg(value_name = "DEVICE", add = complete::devices())]
    pub(crate) node: String,
    /// Do not ask, even if it may have the only copy of some files
    #[arg(long)]
    pub(crate) yes: bool,
    /// Do not wait until a keeper has handed over its shards to the other keepers
    #[arg(long)]
    pub(crate) now: bool,
    /// Also revoke the devices and guests that it has admitted
    #[arg(long)]
    pub(crate) admitted: bool,
    /// Revoke it in all spaces of this device. That is the default for your own devices, and outside of all
    /// folders
    #[arg(long)]
    pub(crate) all_spaces: bool,
}

/// Reads a share such as `5%` or `0,5 %`.
fn millionths(typed: &str) -> Result<u32, String> {
    let number = typed.trim().strip_suffix('%').map(|number| number.trim().replace(',', "."));
    let percent = number.and_then(|number| number.parse::<f64>().ok());
    let percent = percent.filter(|percent| *percent > 0.0 && *percent <= 100.0);
    let share = percent.ok_or("a sample is more than 0% and at most 100%, such as 5%")? / 100.0;
    Ok(((share * f64::from(CheckQuery::ALL)).round() as u32).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_is_a_percentage() {
        let read = ["5%", " 0,5 % ", "100%", "0.00000001%"].map(|typed| millionths(typed).unwrap());
        assert_eq!(read, [50_000, 5_000, 1_000_000, 1]);
        for wrong in ["0.05", "0%", "101%", "-1%", "NaN%", "%", ""] {
            assert!(millionths(wrong).is_err(), "{wrong}");
        }
    }
}
