//! Arguments of the commands for one's own server, and for spaces that are offered.

use std::path::PathBuf;

use clap::Args as ClapArgs;

use super::start::{Choice, Search, Wait};
use crate::client::launch::options::Node;
use crate::text::config::Size;
use crate::text::input::values::{hold, path};

/// How a machine stores spaces for others: one with `keep`, and all with `serve`.
#[derive(Debug, ClapArgs)]
pub(crate) struct Terms {
    /// How much of this disk to use, such as 200GB
    #[arg(long, value_name = "SIZE")]
    pub(crate) room: Size,
    /// Where to store the data. With a recovery key, the directory of a space is a whole backup: see
    /// `cosync recover --from` [default: in the state directory]
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) dir: Option<PathBuf>,
    /// Location of this machine, such as `office`. Data is spread over keepers in different places
    /// [default: the network of its public address]
    #[arg(long, value_name = "NAME")]
    pub(crate) place: Option<String>,
    /// Delay purges and other removals by this time, such as 14d, so that a stolen device cannot destroy
    /// the backup. A revoked recovery key works here for that long too [default: none]
    #[arg(long, value_name = "TIME", value_parser = hold)]
    pub(crate) hold: Option<u64>,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Serve {
    #[command(flatten)]
    pub(crate) terms: Terms,
    /// Make the old token invalid. Devices need the new one before they can send further spaces
    #[arg(long)]
    pub(crate) new_line: bool,
    /// Host name of this machine. Devices follow it when the address changes
    #[arg(long, value_name = "NAME")]
    pub(crate) host: Option<String>,
    /// Relay and look up addresses only for attached devices, and for the members of the spaces that are kept here
    #[arg(long)]
    pub(crate) private: bool,
    /// Undo `--private`
    #[arg(long, conflicts_with = "private")]
    pub(crate) public: bool,
    #[command(flatten)]
    pub(crate) wait: Wait,
    #[command(flatten)]
    pub(crate) node: Node,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Attach {
    /// A directory, `s3://BUCKET/PREFIX`, or the token that `cosync serve` printed (cosync:…)
    #[arg(value_name = "WHERE", required_unless_present = "forget")]
    pub(crate) line: Vec<String>,
    /// Send no space to the server; it only helps devices to connect
    #[arg(long)]
    pub(crate) hub_only: bool,
    /// Stop using this server, and take it out of the hubs of the spaces that this device manages
    #[arg(long, value_name = "SERVER", conflicts_with_all = ["line", "hub_only"])]
    pub(crate) forget: Option<String>,
    #[command(flatten)]
    pub(crate) store: super::StoreOptions,
    #[command(flatten)]
    pub(crate) search: Search,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Accept {
    /// Name of the space, or the beginning of its ID [default: the only one that is offered]
    #[arg(value_name = "SPACE")]
    pub(crate) name: Option<String>,
    /// The folder, which is created if it is missing [default: a new one in your home directory]
    #[arg(value_parser = path())]
    pub(crate) dir: Option<PathBuf>,
    /// Which version to keep of files here that differ from the space's [default: both, as a conflict]
    #[arg(long = "keep", visible_alias = "ours", value_name = "WHICH")]
    pub(crate) ours: Option<Choice>,
    /// Ask nothing, and share the files that are in the folder
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Decline the offer instead
    #[arg(long, conflicts_with_all = ["dir", "ours", "yes"])]
    pub(crate) decline: bool,
}
