//! Arguments about decisions: conflicts, deletions by others, and policies of a space.

use clap::Subcommand;

use crate::commands::args::complete;
use crate::text::input::moment::{At, at, moment};

#[derive(Debug, Subcommand)]
pub(crate) enum ConflictsCommand {
    /// List the files in conflict
    List {
        /// End with exit code 11 when there are any
        #[arg(long)]
        exit_code: bool,
    },
    /// Show the versions of a file, and how they differ
    Show {
        /// Path of a file in conflict, as `cosync conflicts` prints it
        #[arg(add = complete::paths())]
        path: String,
    },
    /// Accept a hook or setting of git from another device, or share a file that seems damaged
    Allow {
        /// A file that `cosync status` names, or a repository
        #[arg(add = complete::paths())]
        path: String,
        /// Also accept later hooks and settings from the same device
        #[arg(long)]
        always: bool,
    },
    /// Decide which version of a file stays; the others stay in its history
    ///
    /// With `--edit`, you merge the versions yourself. cosync starts the shell command in
    /// `COSYNC_MERGETOOL`, such as `meld $LOCAL $BASE $REMOTE -o $MERGED`. Without that variable,
    /// it starts your editor.
    Resolve {
        /// Files, directories, or patterns such as `*.md`
        #[arg(value_name = "PATH", required_unless_present = "all", conflicts_with = "all", add = complete::paths())]
        paths: Vec<String>,
        /// Decide about every conflict of the space
        #[arg(long)]
        all: bool,
        /// The version to keep: `mine`, `theirs`, `newest`, or the beginning of an ID that
        /// `cosync conflicts show` prints. `both` keeps the version in the folder, and writes the
        /// others next to it
        #[arg(
            long,
            value_name = "mine|theirs|newest|both|ID",
            required_unless_present = "edit",
            add = complete::words(["mine", "theirs", "newest", "both"])
        )]
        keep: Option<String>,
        /// Merge the versions in your own merge tool or editor
        #[arg(long, conflicts_with = "keep")]
        edit: bool,
    },
}

impl ConflictsCommand {
    /// Returns the paths that the command names.
    pub(crate) fn paths(&mut self) -> Vec<&mut String> {
        match self {
            Self::List { .. } => Vec::new(),
            Self::Show { path } | Self::Allow { path, .. } => vec![path],
            Self::Resolve { paths, .. } => paths.iter_mut().collect(),
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum DeletionsCommand {
    /// List the files, and the devices that deleted them
    List,
    /// Delete the files here too
    Accept {
        /// Only these files and directories
        #[arg(value_name = "PATH", add = complete::paths())]
        paths: Vec<String>,
    },
    /// Bring the files back on all devices
    Restore {
        /// Only these files and directories
        #[arg(value_name = "PATH", add = complete::paths())]
        paths: Vec<String>,
    },
}

impl DeletionsCommand {
    /// Returns the paths that the command names.
    pub(crate) fn paths(&mut self) -> Vec<&mut String> {
        match self {
            Self::List => Vec::new(),
            Self::Accept { paths } | Self::Restore { paths } => paths.iter_mut().collect(),
        }
    }
}

#[derive(Debug, Subcommand, PartialEq, Eq)]
pub(crate) enum OverwritesCommand {
    /// List the overwrites whose earlier versions this device keeps for 30 days
    List,
    /// Allow cosync to remove these versions when it needs their disk space
    Accept,
    /// Bring back the files that an overwrite has replaced. All other files and later edits stay
    Undo {
        /// The time that `cosync overwrites` prints [default: the last overwrite]
        #[arg(value_parser = moment)]
        time: Option<u64>,
        /// Do not ask
        #[arg(short, long)]
        yes: bool,
        /// List all that would change, and change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// List the policies, and the snapshots
    List,
    /// Set a policy, such as `redundancy 4+2 photos`
    ///
    /// `redundancy` spreads files over keepers. `4+2` uses 6 keepers, and any 2 of them may be
    /// lost.
    ///
    /// `retention` says how long replaced and deleted versions can be restored: `30d`, the default,
    /// `1y` or `forever`. With `30d,daily=90d,monthly=2y,yearly=forever`, the states at the
    /// beginning of days, months and years stay longer.
    ///
    /// `history` is yes or no: whether new devices may read data from before they joined.
    ///
    /// `merge` sets how edits of two devices merge, for a pattern such as `*.md`. `text` merges
    /// line by line, and `json` value by value. With `ask`, a person decides. `newest` keeps the
    /// last edit. `keep-both` merges as usual, and gives each version its own file if that fails.
    /// `default` removes the rule for the pattern.
    Set {
        /// `redundancy`, `retention`, `history` or `merge`
        name: String,
        /// Such as `4+2` for `redundancy`, `no` for `history`, or `text` for `merge`
        value: String,
        /// The file or directory that the policy applies to. For `merge`, a pattern such as `*.md`
        path: Option<String>,
    },
    /// Make a snapshot: keep the files of one time until it is released, whatever the retention
    Keep {
        /// The name for `--at`, such as `before-upgrade`
        name: String,
        /// The local time of the snapshot
        #[arg(long, value_name = "TIME", value_parser = at, default_value = "now")]
        at: At,
    },
    /// Release a snapshot
    Release {
        /// Its name
        name: String,
    },
}

impl PolicyCommand {
    /// Returns the path that the command names, unless it is a pattern.
    pub(crate) fn path(&mut self) -> Option<&mut String> {
        match self {
            Self::Set { name, path, .. } if name != "merge" => path.as_mut(),
            _ => None,
        }
    }
}
