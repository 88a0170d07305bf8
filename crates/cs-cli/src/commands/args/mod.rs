//! The commands and options that a user can type.

pub(crate) mod complete;
mod copies;
mod decisions;
mod limits;
mod node;
mod past;
mod people;
mod server;
mod space;
mod start;
mod stores;
mod succession;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, Subcommand};

use crate::text::input::moment::{At, at};
use crate::text::input::values::{path, time, yes_or_no};

pub(crate) use copies::{Revoke, Safe};
pub(crate) use decisions::{ConflictsCommand, DeletionsCommand, OverwritesCommand, PolicyCommand};
pub(crate) use limits::{LimitCommand, LimitTo};
pub(crate) use node::{ConfigCommand, Demo, DhtCommand, ServiceCommand, Watch, Web};
pub(crate) use past::Restore;
pub(crate) use people::{DeviceCommand, EndAccess, Invitation, Invite};
pub(crate) use server::{Accept, Attach, Serve};
pub(crate) use space::{InSpace, SpaceFirst};
pub(crate) use start::{Choice, Join, Keep, Mount, Recover, Share, Up};
pub(crate) use stores::{Bucket, StoreOptions};
pub(crate) use succession::{Follow, Succeed};

/// Keeps folders and documents in sync between devices, without a server.
///
/// `cosync share DIR` shares a folder and prints a code. `cosync join CODE DIR` joins it on the
/// other device. These commands and `up` run cosync until Ctrl-C, or in the background with
/// `--detach`. Most other commands work only while cosync runs. A shared folder with its documents,
/// devices and history is called a space.
#[derive(Debug, Parser)]
#[command(name = "cosync", version = crate::system::BUILD, max_term_width = 100)]
#[command(after_long_help = AFTER_HELP, infer_subcommands = false)]
pub(crate) struct Args {
    /// Where cosync keeps its state
    /// [default: $COSYNC_HOME, else `cosync` in the state directory of your system]
    #[arg(long, global = true, value_name = "DIR", value_parser = path())]
    pub(crate) home: Option<PathBuf>,
    /// Print the result as one JSON object. An error is a JSON object on standard error
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// The same as `-s` of a command, so that `-s` may be anywhere in the line
    #[arg(short, long, global = true, value_name = "NAME", hide = true, add = complete::names_of_spaces())]
    pub(crate) space: Option<String>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Shown below the long help. A test compares the table with `ProblemCode`.
pub(crate) const AFTER_HELP: &str = "\
Exit codes:
   0  done
   1  failed, for a reason that no other code names
   2  usage: the command line, the configuration file or a value is wrong
   3  not found: no such space, path, version, device, conflict or record
   4  cosync is not running on this device, or (for `up`) already is
   5  the code or invitation is wrong, used, expired or damaged
   6  the other device could not be reached
   7  this device's rights do not allow it
   8  the folder cannot be used
   9  the disk is full or refuses to write
  10  state on disk is damaged
  11  conflicts wait for a decision (`conflicts list --exit-code`)

Environment:
  COSYNC_HOME  state directory, when --home is not given
  COSYNC_LOG   what to log: error, warn, info, debug, trace, or `target=level,…`";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Share a folder and invite a device to it
    ///
    /// Prints a short code for one device, a full invitation and, on a terminal, a QR code. With
    /// `--internet`, the invitation also works between two networks behind routers.
    #[command(alias = "add")]
    Share(Share),
    /// Join a space by a code or an invitation
    Join(Join),
    /// Take a space that another device offers to this one
    Accept(Accept),
    /// Show or set whether the devices of a space find each other through the BitTorrent DHT
    Internet {
        #[command(flatten)]
        space: InSpace,
        /// Whether to use the DHT [default: list the spaces that use it]
        #[arg(value_name = "on|off", value_parser = yes_or_no)]
        is_on: Option<bool>,
    },
    /// Make this machine your server: it connects your devices, and keeps an encrypted backup
    ///
    /// Names the ports to open, and prints a token to paste on your devices.
    Serve(Serve),
    /// Keep an encrypted backup on a disk, in an S3 bucket, or on your server
    ///
    /// It keeps all spaces that this device manages. A server also helps this device to connect. For a
    /// bucket that is attached already, this changes the credentials on all devices.
    Attach(Attach),
    /// Make this machine a keeper, which stores a space and cannot read it
    ///
    /// Devices that are never online together stay in sync through a keeper. They can also get lost
    /// files back from it. `cosync invite --keeper` on a device of the space prints the code.
    Keep(Keep),
    /// Get everything back from keepers when all devices are gone
    Recover(Recover),
    /// List the files that would be lost with this device
    ///
    /// Ends with exit code 1 if there is any such file.
    Safe(Safe),
    /// Run cosync until Ctrl-C, or in the background
    #[command(alias = "start")]
    Up(Up),
    /// Stop cosync and wait until it has ended
    #[command(alias = "stop")]
    Down,
    /// Show this device, its spaces and the connected devices
    Status {
        #[command(flatten)]
        space: InSpace,
    },
    /// List files and documents
    Ls {
        #[command(flatten)]
        space: InSpace,
        /// Show for each directory how much is here and how much is remote
        #[arg(long)]
        tree: bool,
        /// List what there was at this local time or snapshot, such as "yesterday 18:00" or 2h
        #[arg(long, value_name = "TIME", value_parser = at, conflicts_with = "tree")]
        at: Option<At>,
        /// List what was deleted, when and by which device
        #[arg(long, conflicts_with_all = ["tree", "at"])]
        deleted: bool,
        /// Only this file or directory
        #[arg(add = complete::paths())]
        path: Option<String>,
    },
    /// Print a JSON document or file
    Get {
        #[command(flatten)]
        space: InSpace,
        /// Path of the document or file
        #[arg(add = complete::paths())]
        path: String,
    },
    /// Write a JSON document or file; concurrent edits merge key by key
    Put {
        #[command(flatten)]
        space: InSpace,
        /// Path of the document or file
        #[arg(add = complete::paths())]
        path: String,
        /// The value, or `-` to read it from standard input
        #[arg(value_name = "JSON", allow_hyphen_values = true)]
        value: String,
        /// The version that you edited: the field `at` of `get --json`. Later changes stay
        #[arg(long, value_name = "VERSION")]
        base: Option<String>,
        /// Write many documents: PATH is a directory, and JSON is an object with a value for each name
        #[arg(long, conflicts_with = "base")]
        each: bool,
        /// Write only if there is nothing at PATH
        #[arg(long, conflicts_with_all = ["base", "each"])]
        if_absent: bool,
        /// Say how new values merge, as in '{"rules": [{"path": "/notes", "kind": "text"}]}'. The kinds are
        /// text, counter, whole and record
        #[arg(long, value_name = "JSON", conflicts_with = "each")]
        schema: Option<String>,
    },
    /// Change one value in a JSON document or file
    Set {
        #[command(flatten)]
        space: InSpace,
        /// Path of the document or file
        #[arg(add = complete::paths())]
        path: String,
        /// Which value: keys joined by dots (`todo.0.done`), or a JSON pointer (`/todo/0/done`)
        key: String,
        /// The value, or `-` to read it from standard input
        #[arg(value_name = "JSON", allow_hyphen_values = true)]
        value: String,
    },
    /// Show which device changed what, newest first
    #[command(alias = "history")]
    Log {
        #[command(flatten)]
        space: InSpace,
        /// Only this file or directory
        #[arg(add = complete::paths())]
        path: Option<String>,
        /// At most this many entries
        #[arg(short = 'n', long = "limit", value_name = "N", default_value_t = 20)]
        limit: usize,
    },
    /// Undo the last change or deletion of files and documents, on all devices
    ///
    /// For a directory, this brings back the files that were last deleted in it.
    /// `restore PATH VERSION` brings back an earlier version of one path. VERSION is the beginning
    /// of an ID that `log` prints.
    ///
    /// `restore --at TIME [PATH]` puts a directory or the whole space back as it was. It shows the
    /// changes, asks, and prints the command that undoes them.
    Restore(Restore),
    /// Discard damage, or changes on a device that may only read, and get the space's files back
    Revert {
        #[command(flatten)]
        space: InSpace,
        /// A file or directory
        #[arg(add = complete::paths())]
        path: String,
    },
    /// Print a file, or an earlier version of it: `cat PATH@VERSION`
    Cat {
        #[command(flatten)]
        space: InSpace,
        /// Print it as it was at this local time or snapshot, such as "yesterday 18:00" or 2h
        #[arg(long, value_name = "TIME", value_parser = at)]
        at: Option<At>,
        /// Path of the file. For an earlier version, add `@` and the beginning of its ID from `log`
        #[arg(value_name = "PATH[@VERSION]", add = complete::paths())]
        path: String,
    },
    /// Show how two versions of a file differ
    Diff {
        #[command(flatten)]
        space: InSpace,
        /// Path of the file
        #[arg(add = complete::paths())]
        path: String,
        /// The version to compare from: the beginning of an ID that `log` prints
        /// [default: the other side of a conflict, or the version before the last change]
        from: Option<String>,
        /// The version to compare with [default: the present one]
        to: Option<String>,
    },
    /// List and decide conflicts: changes of two devices that could not be merged
    Conflicts {
        #[command(flatten)]
        space: InSpace,
        #[command(subcommand)]
        command: Option<ConflictsCommand>,
    },
    /// List, accept or undo large deletions by other devices, which wait for your decision
    Deletions {
        #[command(flatten)]
        space: InSpace,
        #[command(subcommand)]
        command: Option<DeletionsCommand>,
    },
    /// List the times when a device overwrote many files, and the commands that undo that
    Overwrites {
        #[command(flatten)]
        space: InSpace,
        #[command(subcommand)]
        command: Option<OverwritesCommand>,
    },
    /// Invite another device to a space, or to a part of it
    Invite(Invite),
    /// List the open invitations, or withdraw one
    Invitations {
        #[command(flatten)]
        space: InSpace,
        /// Withdraw the invitation with this code
        #[arg(long, value_name = "CODE")]
        withdraw: Option<String>,
    },
    /// Fetch files and directories that this device skipped, and keep them here
    Want {
        #[command(flatten)]
        space: InSpace,
        /// Files and directories
        #[arg(required_unless_present = "listed", add = complete::paths())]
        paths: Vec<String>,
        /// After `join --only`: get the names of all other files, without their content
        #[arg(long, conflicts_with = "paths")]
        listed: bool,
    },
    /// Stop fetching files to this device; they stay listed
    ///
    /// Files that are here already stay in sync. `cosync free` removes them from this device.
    Skip {
        #[command(flatten)]
        space: InSpace,
        /// Has no effect: `ls` always lists skipped files
        #[arg(long)]
        listed: bool,
        /// Files and directories
        #[arg(required = true, add = complete::paths())]
        paths: Vec<String>,
    },
    /// Free disk space: remove local copies of files that others have; they stay listed
    ///
    /// cosync removes a file only after other devices or the keepers have proved that they have it.
    /// For each file that stays, it prints the reason. New files in a freed directory are listed and
    /// not fetched. `cosync fetch` brings everything back.
    Free {
        #[command(flatten)]
        space: InSpace,
        /// How many other copies each file must have. All keepers together are one copy
        #[arg(long, value_name = "N", default_value_t = 1)]
        copies: u32,
        /// Files and directories
        #[arg(required = true, add = complete::paths())]
        paths: Vec<String>,
    },
    /// Bring back content that is on other devices or keepers, and wait for it
    Fetch {
        #[command(flatten)]
        space: InSpace,
        /// Files and directories
        #[arg(required = true, add = complete::paths())]
        paths: Vec<String>,
    },
    /// Show a space as a file system, which fetches content as programs read it
    ///
    /// The mount shows all files, even if their content is only on other devices. A change in the
    /// mount changes the shared folder. The mount ends with Ctrl-C, with `umount DIR`, and when
    /// cosync ends.
    Mount(Mount),
    /// Delete files and directories on all devices
    Rm {
        #[command(flatten)]
        space: InSpace,
        /// Files and directories
        #[arg(required = true, add = complete::paths())]
        paths: Vec<String>,
    },
    /// Remove a path with its history from all devices and keepers, permanently
    ///
    /// Only devices with the right to manage the space can do this. Devices that are offline remove
    /// the path when they connect again, unless they have changed or renamed it. Without a path, this
    /// lists earlier purges, with such files and the devices that have confirmed them.
    ///
    /// The signed history still has the path's encrypted name and its size. It also shows which
    /// device changed the path, and when. Devices can still read the name. Copies outside of
    /// cosync, such as backups, stay. So does an ignored file that has changed since it was synced.
    Purge {
        #[command(flatten)]
        space: InSpace,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
        /// A file or directory, which may be deleted already
        #[arg(add = complete::paths_ever())]
        path: Option<String>,
    },
    /// Exclude files from sync on all devices by patterns such as `*.tmp`, or list the patterns
    Ignore {
        #[command(flatten)]
        space: InSpace,
        /// Patterns as in a `.gitignore`
        patterns: Vec<String>,
        /// Remove these patterns, so that such files are synced again
        #[arg(long, requires = "patterns")]
        remove: bool,
        /// Share files that stay private since their pattern is gone: all, or those at these paths
        #[arg(long, value_name = "PATH", num_args = 0.., conflicts_with = "patterns")]
        release: Option<Vec<String>>,
    },
    /// Rename a space on this device
    #[command(allow_missing_positional = true)]
    Rename {
        #[command(flatten)]
        space: SpaceFirst,
        /// The new name
        name: String,
    },
    /// Move the folder of a space, or tell cosync where you moved it
    #[command(allow_missing_positional = true)]
    Move {
        #[command(flatten)]
        space: SpaceFirst,
        /// The new place of the folder
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
    /// Leave a space on this device; its files stay
    #[command(alias = "unshare")]
    Leave {
        #[command(flatten)]
        space: SpaceFirst,
        /// Delete the folder on this device if other devices have everything in it
        #[arg(long)]
        delete_files: bool,
        /// Keep the folder, which is the default
        #[arg(long, conflicts_with = "delete_files")]
        keep_files: bool,
    },
    /// List the devices of a space: their rights, what they store, and their versions of cosync
    #[command(aliases = ["members", "peers"])]
    Who {
        #[command(flatten)]
        space: InSpace,
    },
    /// Give a device a name that only you see
    Name {
        /// Name of the device, or the beginning of its ID
        #[arg(value_name = "DEVICE", add = complete::devices())]
        node: String,
        /// The new name. Without it, the name that you gave earlier is removed
        name: Option<String>,
    },
    /// Confirm to the other devices of a space that a device belongs to a person you know
    Trust {
        #[command(flatten)]
        space: InSpace,
        /// Name of the device, or the beginning of its ID
        #[arg(value_name = "DEVICE", add = complete::devices())]
        node: String,
        /// Give a weaker confirmation: others trust the device only after several of these
        #[arg(long, conflicts_with = "withdraw")]
        marginal: bool,
        /// Withdraw the confirmation
        #[arg(long)]
        withdraw: bool,
        /// Suggest a name for the device to the other members
        #[arg(long, value_name = "NAME")]
        suggest: Option<String>,
    },
    /// List, add and remove your own devices
    Device {
        #[command(subcommand)]
        command: Option<DeviceCommand>,
    },
    /// Show and set policies: rules that hold on all devices, for a space or a part of it
    Policy {
        #[command(flatten)]
        space: InSpace,
        #[command(subcommand)]
        command: Option<PolicyCommand>,
    },
    /// Remove all rights of a device, guest or keeper in a space
    ///
    /// Lists the devices, guests and recovery keys that the device has admitted, and offers to end
    /// their access too.
    Revoke(Revoke),
    /// Take over a space: when its creator is lost or has left, nobody manages it, or it is full
    ///
    /// This device takes the creator's place, with new keys. Files, history, members and settings
    /// stay. Each other device and keeper stops until its user runs `cosync follow`.
    Succeed(Succeed),
    /// Show which device asks to take over a space, and follow or decline it
    ///
    /// A thief can ask too. Follow only with the code that your own device has printed.
    Follow(Follow),
    /// Stop syncing one space, or all, until `resume` or for some time
    #[command(mut_arg("space", space::or_all))]
    Pause {
        #[command(flatten)]
        space: InSpace,
        /// How long (`2h`, `30min`) or until when (`until 18:00`) [default: until `resume`]
        #[arg(value_name = "TIME")]
        time: Vec<String>,
    },
    /// Sync again after `pause`
    #[command(mut_arg("space", space::or_all))]
    Resume {
        #[command(flatten)]
        space: InSpace,
    },
    /// Limit how fast this device sends and receives content, or list the limits
    ///
    /// Edits still reach the other devices at once; only the content of files takes longer.
    /// `cosync limit up 2MB/s 8:00-18:00` limits uploads during the day. `cosync limit up none`
    /// removes all limits for uploads.
    Limit {
        #[command(subcommand)]
        command: Option<LimitCommand>,
    },
    /// Explain problems, and what to do about them
    Doctor {
        /// A space, a device, `dht`, `net` or `folder`. `healing` lists what cosync repairs by
        /// itself [default: everything]
        #[arg(add = complete::subjects())]
        subject: Option<String>,
    },
    /// Show how well sync works on this device: a few numbers, each with a target
    Health {
        /// Add up the numbers of all connected devices, for each space
        #[arg(long)]
        all: bool,
        /// End with exit code 1 when a target is missed
        #[arg(long)]
        exit_code: bool,
    },
    /// Show diagnostic messages of this device: connections, faults, full disks
    Logs {
        /// Add the logs of your other devices. Devices of other people add only their lines about
        /// spaces that this device manages
        #[arg(long)]
        all: bool,
        /// Only lines that are at most this old: 5m, 2h, 1d
        #[arg(long, value_name = "TIME", value_parser = time)]
        since: Option<Duration>,
        /// Only lines of this level and above: info, warn or error
        #[arg(long, add = complete::words(["info", "warn", "error"]))]
        level: Option<String>,
        /// Only this device, by its name or the beginning of its ID
        #[arg(long, value_name = "NAME", add = complete::devices())]
        device: Option<String>,
    },
    /// Let the system start cosync with the machine, or at login
    Service {
        #[command(subcommand)]
        command: ServiceCommand,
    },
    /// Print changes as they happen, until Ctrl-C
    Watch(Watch),
    /// Show and control cosync in the browser
    Web(Web),
    /// Show the network: NAT, router port, relays, hubs, and the path to each device
    Net,
    /// Query the DHT, the shared table in which devices find each other; for debugging
    Dht {
        #[command(subcommand)]
        command: DhtCommand,
    },
    /// Print the ID of this device
    Id,
    /// Show and change the configuration file
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Run four devices on this machine, which sync through edits, conflicts and a crash
    Demo(Demo),
    /// Write the manual pages of all commands into a directory
    #[command(hide = true)]
    Man {
        /// A directory that exists [default: print one page of Markdown]
        #[arg(value_parser = path())]
        dir: Option<PathBuf>,
    },
    /// Print a completion script for a shell: `source <(cosync completions bash)`
    Completions {
        /// The shell that will run the script
        shell: clap_complete::Shell,
    },
}

/// Returns what is wrong with a command line, without the usage.
pub(crate) fn first_line(error: &clap::Error) -> String {
    error.render().to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;
    use cs_proto::api::ProblemCode;

    #[test]
    fn the_definition_of_the_command_line_has_no_contradiction() {
        Args::command().debug_assert();
    }

    #[test]
    fn every_exit_code_is_in_the_long_help() {
        use ProblemCode::*;
        let all = [
            Failed,
            Usage,
            NotFound,
            NotRunning,
            BadInvitation,
            Unreachable,
            Forbidden,
            Folder,
            Disk,
            Corrupt,
            NeedsDecision,
        ];
        let listed: Vec<u8> = AFTER_HELP
            .lines()
            .filter_map(|line| line.split_whitespace().next()?.parse::<u8>().ok())
            .collect();
        let codes: Vec<u8> = std::iter::once(0).chain(all.map(ProblemCode::exit_code)).collect();
        assert_eq!(listed, codes);
    }
}
