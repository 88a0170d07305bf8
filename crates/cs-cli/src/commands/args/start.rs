//! Arguments of the commands that can start cosync, and the options for that.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args as ClapArgs, ValueEnum};

use super::InSpace;
use super::people::Invitation;
use super::server::Terms;
use crate::client::launch::options::Node;
use crate::commands::args::complete;
use crate::text::config::Size;
use crate::text::input::moment::{At, at_by_any_clock};
use crate::text::input::values::{inner_path, path, time};

#[derive(Debug, ClapArgs)]
pub(crate) struct Share {
    /// The folder to share
    #[arg(value_parser = path())]
    pub(crate) dir: PathBuf,
    /// Name of the space [default: the folder's name]
    #[arg(long)]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) access: Invitation,
    /// Offer the space to a device or server that this one knows already, without a code. May be
    /// repeated
    #[arg(long, value_name = "DEVICE", add = complete::devices())]
    pub(crate) with: Vec<String>,
    /// Print the QR code even if standard output is not a terminal
    #[arg(long)]
    pub(crate) qr: bool,
    #[command(flatten)]
    pub(crate) wait: Wait,
    #[command(flatten)]
    pub(crate) node: Node,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Mount {
    #[command(flatten)]
    pub(crate) space: InSpace,
    /// An empty directory, in which the files will appear
    #[arg(value_parser = path())]
    pub(crate) dir: PathBuf,
    /// Disk space for caching content that is not in the folder
    #[arg(long, value_name = "SIZE", default_value = "1 GB")]
    pub(crate) cache: Size,
    /// Run in the background, and return once the directory is mounted
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Used by `--detach` itself: keeps running when the terminal closes
    #[arg(long, hide = true, conflicts_with = "detach")]
    pub(crate) detached: bool,
    /// Used by `mount` itself: unmounts the directory if the other process is killed
    #[arg(long, hide = true)]
    pub(crate) guard: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Join {
    /// A code (XXXXX-XXXXX) or an invitation (cosync:…)
    pub(crate) invitation: String,
    /// The folder, which is created if it is missing. cosync asks before it sends files that are in it.
    /// If you name none, it asks for one; without a terminal, it then syncs only documents
    #[arg(value_parser = path())]
    pub(crate) dir: Option<PathBuf>,
    /// The rest of a code that was typed with blanks
    #[arg(hide = true)]
    pub(crate) more: Vec<String>,
    /// Sync only this file or directory; `cosync want` adds others later. May be repeated
    #[arg(long, value_name = "PATH", requires = "dir", value_parser = inner_path())]
    pub(crate) only: Vec<String>,
    /// List all files, but fetch only those of `--only`. `cosync fetch` fetches others later
    #[arg(long, requires = "dir")]
    pub(crate) listed: bool,
    /// Which version to keep of files here that differ from the space's [default: both, as a conflict]
    #[arg(long = "keep", visible_alias = "ours", value_name = "WHICH")]
    pub(crate) ours: Option<Choice>,
    /// Ask nothing, and share the files that are in the folder
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Confirm that the inviting device is your own, if it has said the same of this one
    #[arg(long)]
    pub(crate) own: bool,
    #[command(flatten)]
    pub(crate) search: Search,
}

impl Join {
    /// Returns the arguments of a join of a whole space, by a node that runs.
    pub(crate) fn of(invitation: String, dir: PathBuf, ours: Option<Choice>, yes: bool) -> Self {
        let search = Search { timeout: None, wait: Wait { no_wait: false }, node: Node::default() };
        Self {
            invitation,
            dir: Some(dir),
            more: Vec::new(),
            only: Vec::new(),
            listed: false,
            ours,
            yes,
            own: false,
            search,
        }
    }
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Keep {
    /// A code (XXXXX-XXXXX) or an invitation (cosync:…) from `cosync invite --keeper`
    pub(crate) invitation: String,
    /// The rest of a code that was typed with blanks
    #[arg(hide = true)]
    pub(crate) more: Vec<String>,
    #[command(flatten)]
    pub(crate) terms: Terms,
    #[command(flatten)]
    pub(crate) search: Search,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Recover {
    /// The key that `cosync device recovery-key` printed, or `-` to read it from standard input
    pub(crate) key: String,
    /// Where the files go. If there are several spaces, each gets a subdirectory
    #[arg(value_parser = path())]
    pub(crate) dir: PathBuf,
    /// Read a directory or bucket of `cosync attach`, or the `--dir` of a keeper that no longer runs. May
    /// be repeated
    #[arg(long, value_name = "WHERE", value_parser = path())]
    pub(crate) from: Vec<PathBuf>,
    /// Bring back only this file or directory; `cosync fetch` gets others later. May be repeated
    #[arg(long, value_name = "PATH", value_parser = inner_path())]
    pub(crate) only: Vec<String>,
    /// Only read the backup: write a copy of `now`, of a local time such as "yesterday 18:00", or of a
    /// snapshot. This device does not become a member
    #[arg(long, value_name = "TIME", value_parser = at_by_any_clock)]
    pub(crate) at: Option<At>,
    #[command(flatten)]
    pub(crate) bucket: super::Bucket,
    #[command(flatten)]
    pub(crate) search: Search,
}

/// Options of the commands that first look for another device.
#[derive(Debug, ClapArgs)]
pub(crate) struct Search {
    /// End the search for the other device after this time: 10s, 5m [default: 45s]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) wait: Wait,
    #[command(flatten)]
    pub(crate) node: Node,
}

impl Search {
    /// Returns the time limit of the search in seconds, for a request.
    pub(crate) fn limit_s(&self) -> Option<u64> {
        self.timeout.map(|time| time.as_secs())
    }
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Up {
    /// Run in the background, and return once cosync answers
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Used by `--detach` itself: prints whether the start succeeded, and logs to standard error
    #[arg(long, hide = true, conflicts_with = "detach")]
    pub(crate) detached: bool,
    #[command(flatten)]
    pub(crate) node: Node,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Wait {
    /// Return at once; cosync continues in the background
    #[arg(long, visible_alias = "detach")]
    pub(crate) no_wait: bool,
}

/// The values of `--keep`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Choice {
    /// Take the space's version of each file. Yours stays among the old versions for a while
    Theirs,
    /// Take this device's version of each file, on all devices
    Mine,
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::commands::args::{Args, Command};

    #[test]
    fn options_of_a_node_are_passed_unchanged_to_a_background_process() {
        let given = [
            "cosync",
            "up",
            "--listen",
            "127.0.0.1:0",
            "--listen",
            "[::1]:9",
            "--no-lan",
            "--external",
            "62.0.0.1",
            "--role",
            "bootstrap",
            "--salvage",
            "--port-mapping",
            "--metrics",
            ":9464",
        ];
        let Command::Up(up) = Args::try_parse_from(given).unwrap().command else { panic!("another command") };
        let again = ["cosync".to_owned(), "up".to_owned()].into_iter().chain(up.node.to_args());
        let Command::Up(again) = Args::try_parse_from(again).unwrap().command else {
            panic!("another command")
        };
        assert_eq!(format!("{:?}", again.node), format!("{:?}", up.node));
    }
}
