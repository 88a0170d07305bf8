//! Scripts: the actions in a world, as a value that can be repeated and shortened.

use crate::check::Violation;
use crate::stage::Stage;
use crate::world::Summary;
use cs_folder::Traits;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// A list of actions with their times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Decides everything that the steps do not.
    pub seed: u64,
    /// Number of machines.
    pub nodes: usize,
    /// The steps in their order.
    pub steps: Vec<Step>,
}

/// One step of a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Virtual time since the previous step, in milliseconds.
    pub after_ms: u64,
    /// The action.
    pub action: Action,
}

/// How a device joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Means {
    /// With the full invitation.
    Invitation,
    /// With the short code, by which the devices meet in the DHT.
    Code,
}

/// An action in a world. Spaces, files and documents are named by small numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(
    missing_docs,
    reason = "the fields are what their names say: places of machines and numbers of things"
)]
pub enum Action {
    /// Folders that are opened from now on have no room for old versions.
    EvictAtOnce,
    /// A machine has the disks of another system.
    Install { node: usize, traits: Traits },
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
    /// A program writes all files.
    Overwrite { node: usize, space: usize },
    /// A user gives up the versions from before mass overwrites.
    AcceptOverwrites { node: usize, space: usize },
    /// A user removes the content of a file or directory from one device.
    Free { node: usize, space: usize, file: usize },
    /// A user brings that content back.
    Fetch { node: usize, space: usize, file: usize },
    /// A manager removes a file or directory with all its versions.
    Purge { node: usize, space: usize, file: usize },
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
    Attach { node: usize, space: usize, store: &'static str },
    /// A fault of a store begins or ends.
    Disturb { store: &'static str, fault: super::StoreFault },
    /// One bit of an object changes. Without `bit`, the object is lost.
    DamageStore { store: &'static str, object: usize, bit: Option<usize> },
    /// A user undoes the last mass overwrite.
    UndoOverwrite { node: usize, space: usize },
    /// A user accepts the changes that revoked devices have left behind.
    AcceptRevoked { node: usize, space: usize },
    /// The same as [`Action::NoteMoment`], and the moment gets a name. So no retention ends it.
    NameMoment { node: usize, space: usize },
    /// A user writes a file.
    Write { node: usize, space: usize, file: usize, len: usize },
    /// A user creates an executable file.
    WriteProgram { node: usize, space: usize, file: usize },
    /// A user writes a file or link whose name some disks refuse, or take for another one.
    WriteOdd { node: usize, space: usize, name: usize },
    /// A program on Windows keeps a file open. If `is_shared`, others may read it.
    HoldOpen { node: usize, space: usize, file: usize, is_shared: bool },
    /// A cloud on Windows or macOS leaves only a placeholder of a file.
    Evict { node: usize, space: usize, file: usize },
    /// The programs of a machine close their files, and its cloud downloads all placeholders.
    CloseFiles { node: usize },
    /// A user changes a line of a text. If the text is missing, it is created first.
    Type { node: usize, space: usize, text: usize, line: usize },
    /// A user deletes a file or directory.
    Delete { node: usize, space: usize, file: usize },
    /// A user renames a file or directory.
    Rename { node: usize, space: usize, from: usize, to: usize },
    /// A program adds a key to a JSON document.
    Put { node: usize, space: usize, document: usize },
    /// A user adds a key to the file of a JSON document.
    EditDocument { node: usize, space: usize, document: usize },
    /// A user decides the first conflict. `keep` is `mine`, `theirs`, `newest` or `both`.
    Resolve { node: usize, space: usize, keep: &'static str },
    /// A user puts the whole space back as it was some time ago.
    Rewind { node: usize, space: usize, ago_ms: u64 },
    /// A manager revokes the rights of a device.
    Revoke { node: usize, space: usize, who: usize },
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

/// The result of a successful script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The summary of the whole run.
    pub summary: Summary,
    /// Time from the end of the faults until all members were equal.
    pub converged_after: Duration,
    /// Number of actions that were possible.
    pub done: usize,
    /// Number of devices that were destroyed after `safe` said yes.
    pub destroyed: usize,
    /// Number of rewinds that were compared with their moment.
    pub returns: usize,
    /// Number of backups that a reader has compared with a destroyed device.
    pub readings: usize,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "+{} ms {:?}", self.after_ms, self.action)
    }
}

/// Runs a script, and then waits at most `limit` until all members are equal.
///
/// # Errors
/// The condition that does not hold. This can be a panic of the simulated program.
pub fn run(script: &Script, limit: Duration, tells: bool) -> Result<Outcome, Violation> {
    let played = catch_unwind(AssertUnwindSafe(|| {
        let mut stage = Stage::new(script, limit, tells);
        for step in &script.steps {
            stage.world.run_for(Duration::from_millis(step.after_ms))?;
            stage.take(&step.action)?;
        }
        stage.end()
    }));
    played.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|t| (*t).to_owned()));
        Err(Violation::Panic(text.unwrap_or_default()))
    })
}

/// Removes steps as long as the script still fails in the same way. Calls `fails` for each attempt,
/// at most `tries` times.
pub fn shrink(script: &Script, mut tries: usize, mut fails: impl FnMut(&Script) -> bool) -> Script {
    let mut least = script.clone();
    let mut part = least.steps.len().div_ceil(2);
    while part > 0 && tries > 0 {
        let mut from = 0;
        let mut left_out = false;
        while from < least.steps.len() && tries > 0 {
            let mut less = least.clone();
            less.steps.drain(from..(from + part).min(less.steps.len()));
            tries -= 1;
            if fails(&less) {
                least = less;
                left_out = true;
            } else {
                from += part;
            }
        }
        if !left_out {
            part /= 2;
        }
    }
    least
}
