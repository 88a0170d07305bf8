//! Arguments of `limit`.

use clap::{ArgAction, Args, Subcommand};

use crate::commands::args::complete;
use crate::text::input::values::yes_or_no;

#[derive(Debug, Subcommand)]
pub(crate) enum LimitCommand {
    /// Limit what this device sends: `up 2MB/s`, `up 500kB/s 8:00-18:00`, `up none`
    Up(LimitTo),
    /// Limit what this device receives: `down 2MB/s`, `down 500kB/s 8:00-18:00`, `down none`
    Down(LimitTo),
    /// Choose whether transfers of content pause on metered networks: `on` (the default) or `off`
    ///
    /// NetworkManager or Windows reports whether a network is metered. Without them, no network
    /// counts as metered.
    Metered {
        /// `on` pauses the transfers. `off` treats metered networks like all others
        #[arg(value_name = "on|off", action = ArgAction::Set, value_parser = yes_or_no)]
        waits: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct LimitTo {
    /// The rate (`2MB/s`, `500kB/s`, `10mbit`) or `none`, and the times of day when it applies
    /// [default: always]
    #[arg(required = true, value_name = "RATE [FROM-TO]")]
    pub(crate) words: Vec<String>,
    /// Only for this device, by its name or the beginning of its ID
    #[arg(long, value_name = "NAME", add = complete::devices())]
    pub(crate) device: Option<String>,
}
