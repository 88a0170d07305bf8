//! All that users, programs and faults do in a script.

use cs_folder::Traits;
use serde::{Deserialize, Serialize};

use crate::StoreFault;

/// An action in a world. Machines and spaces are named by small numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(
    missing_docs,
    reason = "the fields are what their names say: places of machines and numbers of things"
)]
#[serde(deny_unknown_fields)]
pub enum Action {
    /// Folders that are opened from now on have no room for old versions.
    EvictAtOnce,
    /// Thresholds of size and count are small from now on.
    UseSmallLimits,
    /// Folders that are opened from now on have a full scan only once an hour.
    ScanRarely,
    /// The faults end, and all members get in sync.
    Rest,
    /// The same, and then nothing happens for a while.
    Idle,
    /// A machine has the disks of another system.
    Install { node: usize, system: System },
    /// Shares a folder in a new space.
    Share { node: usize, space: usize },
    /// One member invites a device, which joins at once.
    Join { inviter: usize, node: usize, space: usize, means: Means },
    /// The same, and the device cannot read what was written before. It may write, not manage.
    JoinLate { inviter: usize, node: usize, space: usize },
    /// A machine becomes a keeper.
    Keep { inviter: usize, node: usize, space: usize },
    /// A guest gets the directory `g` of a space, as the space `part`.
    JoinAsGuest { inviter: usize, node: usize, space: usize, part: usize },
    /// A user prints a recovery key.
    MakePaperKey { node: usize },
    /// A program writes many files.
    Overwrite { node: usize, space: usize, paths: Vec<String> },
    /// A user gives up the versions from before mass overwrites.
    AcceptOverwrites { node: usize, space: usize },
    /// A user removes the content of a file or directory from one device.
    Free { node: usize, space: usize, path: String },
    /// A user brings that content back.
    Fetch { node: usize, space: usize, path: String },
    /// A manager removes a file or directory with all its versions.
    Purge { node: usize, space: usize, path: String },
    /// The faults end, a manager limits the history to 30 days, and 31 days pass.
    Prune { node: usize, space: usize },
    /// The faults end, and the folder of a device is noted as a *moment*.
    NoteMoment { node: usize, space: usize },
    /// The faults end, and a user rewinds to a moment. The folder must then be that of the moment.
    ReturnToMoment { node: usize, space: usize, moment: usize },
    /// If `safe` says yes, the device is destroyed. All that it had must then come back.
    Destroy { node: usize, space: usize },
    /// The same, and a device revokes it at once, whatever that one has missed. It later accepts the rest.
    Lose { node: usize, space: usize, by: usize },
    /// The paper key admits a new machine, although no device was lost.
    Recover { space: usize },
    /// One bit of one file on the disk of a keeper changes.
    DamageKeeper { node: usize, file: usize, bit: u64 },
    /// A manager adds a disk or a bucket, or a user agrees to it.
    Attach { node: usize, space: usize, store: String },
    /// A fault of a store begins or ends.
    Disturb { store: String, fault: StoreFault },
    /// One bit of an object changes. Without `bit`, the object is lost.
    DamageStore { store: String, object: usize, bit: Option<usize> },
    /// A user undoes the last mass overwrite.
    UndoOverwrite { node: usize, space: usize },
    /// A user accepts the changes that revoked devices have left behind.
    AcceptRevoked { node: usize, space: usize },
    /// The same as [`Action::NoteMoment`], and the moment gets a name. So no retention ends it.
    NameMoment { node: usize, space: usize },
    /// A user writes a file.
    Write { node: usize, space: usize, path: String, len: usize },
    /// A user creates an executable file.
    WriteProgram { node: usize, space: usize, path: String },
    /// A user writes a file or link whose name some disks refuse, or take for another one.
    WriteOdd { node: usize, space: usize, name: usize },
    /// A program on Windows keeps a file open. If `is_shared`, others may read it.
    HoldOpen { node: usize, space: usize, path: String, is_shared: bool },
    /// A cloud on Windows or macOS leaves only a placeholder of a file.
    Evict { node: usize, space: usize, path: String },
    /// The programs of a machine close their files, and its cloud downloads all placeholders.
    CloseFiles { node: usize },
    /// A user changes a line of a text. If the text is missing, it is created first.
    Type { node: usize, space: usize, path: String, line: usize },
    /// A user deletes a file or directory.
    Delete { node: usize, space: usize, path: String },
    /// A user renames a file or directory.
    Rename { node: usize, space: usize, from: String, to: String, onto: Onto },
    /// A user deletes a file, and a new one gets its inode.
    ReuseInode { node: usize, space: usize, from: String, to: String },
    /// A program changes a file that exists.
    Edit { node: usize, space: usize, path: String, change: Change },
    /// A program appends to a file for some seconds.
    WriteLog { node: usize, space: usize, path: String },
    /// A user adds a name to the ignore file at `path`, or takes it out.
    Ignore { node: usize, space: usize, path: String, name: String, is_listed: bool },
    /// A user renames an ignored file to a name that no pattern matches, perhaps after a save with a new inode.
    MoveOut { node: usize, space: usize, is_saved_again: bool },
    /// A user shares the files that have stayed private.
    Release { node: usize, space: usize },
    /// A user deletes a file or directory by a command.
    Remove { node: usize, space: usize, path: String },
    /// A user brings back the files whose deletion is held.
    RejectDeletions { node: usize, space: usize },
    /// A user takes the bytes of a damaged file for an edit.
    AllowDamage { node: usize, space: usize, path: String },
    /// A user copies the disk, and attaches the copy.
    CopyDisk { node: usize },
    /// A user copies the disk, attaches the copy in its place, and puts the original away.
    MoveDisk { node: usize },
    /// A user commits a new file. If the repository is missing, it is created first.
    Commit { node: usize, space: usize, path: String },
    /// A user adds a harmless setting to a repository.
    Configure { node: usize, space: usize, path: String },
    /// A user has a repository run a program: by a hook, or by a setting.
    AddProgram { node: usize, space: usize, path: String, is_hook: bool },
    /// A user allows the hooks and settings that wait.
    AllowPrograms { node: usize, space: usize },
    /// A program changes a database, and may close it.
    Transact { node: usize, space: usize, path: String, closes: bool },
    /// A user brings back the previous version of a file or directory.
    Restore { node: usize, space: usize, path: String },
    /// If `safe --backup` passes, a user reads one store alone: whole, and then without one object.
    Drill { node: usize, store: String, lost: usize },
    /// The faults end. Then a bit of a file flips, and its device reads it. With an odd `at`, it is offline then.
    DamageFile { node: usize, space: usize, path: String, at: usize },
    /// The faults end. Then a bit of a file flips, and its device loses its index before it has read the file.
    DamageUnread { node: usize, space: usize, path: String, at: usize },
    /// The faults end. Then a bit of a file flips, and its device invites a guest while no other member is connected.
    DamageBeforeGuest { inviter: usize, node: usize, path: String, at: usize },
    /// A bit of a machine's log flips, and its user salvages the rest.
    DamageLog { node: usize, before_end: u64 },
    /// A machine is killed, and the indexes of its folders are lost.
    LoseIndex { node: usize, down_ms: u64 },
    /// The watchers of a machine report nothing, or work again.
    LoseEvents { node: usize, loses: bool },
    /// A program adds a key to a JSON document.
    Put { node: usize, space: usize, path: String },
    /// A user adds a key to the file of a JSON document.
    EditDocument { node: usize, space: usize, path: String },
    /// A user decides the first conflict. `keep` is `mine`, `theirs`, `newest` or `both`.
    Resolve { node: usize, space: usize, keep: String },
    /// A user puts the whole space back as it was some time ago.
    Rewind { node: usize, space: usize, ago_ms: u64 },
    /// The same for one path.
    RewindPath { node: usize, space: usize, path: String, ago_ms: u64 },
    /// A manager revokes the rights of a device.
    Revoke { node: usize, space: usize, who: usize },
    /// The user of a device calls another one their own.
    CallOwn { node: usize, other: usize },
    /// A user shares a further folder, which the user's own devices are offered.
    ShareWithOwn { node: usize, space: usize },
    /// A user takes an offered space.
    AcceptOffer { node: usize, space: usize },
    /// A user takes a device off the list of own ones, and leaves its access.
    Disown { node: usize, who: usize },
    /// The faults end, and a user revokes an own device once, perhaps without a network. It then tries all its offers.
    RevokeOwn { node: usize, who: usize, is_apart: bool },
    /// A user attaches a machine that is in no space as a hub.
    AttachHub { node: usize, server: usize },
    /// The faults end, and a manager takes a hub out. The others must then stop using it.
    TakeOutHub { node: usize, server: usize },
    /// A manager makes an invitation for several devices.
    InviteTeam { node: usize },
    /// A manager withdraws an invitation of another one.
    WithdrawOthers { node: usize },
    /// The faults end, and the first revoked device from this machine on tries each earlier invitation for several.
    ComeBack { node: usize },
    /// A device takes over a space, and may shut out another.
    Succeed { node: usize, space: usize, without: Option<usize> },
    /// A user follows the last device that has taken over a space.
    Follow { node: usize, space: usize },
    /// A user pauses a space or resumes it.
    Pause { node: usize, space: usize, paused: bool },
    /// The process is killed, and starts again after a while.
    Kill { node: usize, down_ms: u64 },
    /// The power fails, and comes back.
    CutPower { node: usize, down_ms: u64 },
    /// The process ends in an orderly way, and starts again.
    Stop { node: usize, down_ms: u64 },
    /// The disks of the machine are copied.
    BackUp { node: usize },
    /// The state directory, or the whole machine, is restored from a copy. `age` is the number of
    /// newer copies. The newest copy is a snapshot of the disk, and older ones are copies of its
    /// files. The process starts again after a while.
    SetBack { node: usize, age: usize, is_whole: bool, down_ms: u64 },
    /// The machine sleeps, or wakes.
    Sleep { node: usize, asleep: bool },
    /// The machine has another address after a restart.
    Move { node: usize, down_ms: u64 },
    /// The disk of the state directory is full, or has room again.
    FillDisk { node: usize, full: bool },
    /// A user runs `cosync move` with the place that the folder has.
    MoveFolder { node: usize, space: usize },
    /// The open folders fail, and the node opens them again.
    FailFolders { node: usize },
    /// The wall clock is wrong by this much.
    Skew { node: usize, skew_ms: i64 },
    /// A session breaks.
    DropSession { a: usize, b: usize },
    /// Nothing gets from one machine to another.
    Cut { from: usize, to: usize },
    /// The bits of `sides` divide the machines into two groups that cannot reach each other.
    Partition { sides: u64 },
    /// All cuts in the network end.
    Heal,
}

impl Action {
    /// Returns the name of its variant.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }
}

/// How a device joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Means {
    /// With the full invitation.
    Invitation,
    /// With the short code, by which the devices meet in the DHT.
    Code,
}

/// How a program changes a file. `at` chooses a place in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants explain their fields")]
pub enum Change {
    /// It adds bytes at the end.
    Append,
    /// It overwrites a few bytes.
    Patch { at: usize },
    /// It does that and restores the time, as editors of tags do.
    PatchAndKeepTime { at: usize },
    /// It writes a changed copy, and renames that over the file.
    SaveByRename { at: usize },
    /// It only sets the permissions.
    Chmod { mode: u32 },
}

/// What is at the new path of a rename.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Onto {
    /// Nothing.
    FreeName,
    /// A file, which is replaced.
    Another,
    /// A file or directory, which gets the old path.
    Exchange,
}

/// The file system of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "`Traits` describes each")]
pub enum System {
    Linux,
    Windows,
    Apfs,
    HfsPlus,
}

impl System {
    pub(crate) fn traits(self) -> Traits {
        match self {
            Self::Linux => Traits::LINUX,
            Self::Windows => Traits::WINDOWS,
            Self::Apfs => Traits::APFS,
            Self::HfsPlus => Traits::HFS_PLUS,
        }
    }
}
