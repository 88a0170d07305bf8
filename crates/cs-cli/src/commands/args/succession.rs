//! The arguments of `succeed` and `follow`.

use clap::Args as ClapArgs;

use super::InSpace;
use crate::commands::args::complete;

#[derive(Debug, ClapArgs)]
pub(crate) struct Succeed {
    #[command(flatten)]
    pub(crate) space: InSpace,
    /// Shut out this device, with its recovery keys and its orders to purge. May be repeated
    #[arg(long, value_name = "DEVICE", add = complete::devices())]
    pub(crate) without: Vec<String>,
    /// Take over every space that the lost device has created, and revoke it in the
    /// others. Your other devices then need one code for all
    #[arg(long, requires = "without")]
    pub(crate) all_spaces: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Follow {
    #[command(flatten)]
    pub(crate) space: InSpace,
    /// The code that the device which took over has printed. With it, nothing is asked
    pub(crate) code: Option<String>,
    /// Continue as before, without the device that asks
    #[arg(long)]
    pub(crate) decline: bool,
    /// Follow without a code and without a question, if exactly one device asks
    #[arg(long, short, conflicts_with = "decline")]
    pub(crate) yes: bool,
}
