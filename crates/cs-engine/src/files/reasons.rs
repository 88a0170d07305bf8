//! All reasons not to change a path ([`Wait`]), and which of them hold for which change
//! ([`Intent::minds`]).

use std::fmt;
use std::ops::BitOr;

use crate::files::coverage;

/// What a change of the folder is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    /// Gives a path its newest version. That may come from another device, or from a command such
    /// as `restore`.
    Remote,
    /// The same, together with the other members of its group.
    Member,
    /// The same, for a deletion that the group's own program made, as in a checkout.
    Upkeep,
    /// Only fetches the content of a member, while its group is in conflict.
    Prefetch,
    /// Drops the download for a path that was deleted before it arrived.
    Cancel,
    /// Places a merged file.
    Merge,
    /// Writes or removes the file of a document.
    Document,
    /// Places a file that a command has changed.
    Write,
    /// Gives a folder that joins an ignore file of the space, before its first scan.
    IgnoreFile,
    /// Puts the newest version in place of a change that this device had no right to make.
    Restore,
    /// Removes a file from this device only.
    Free,
    /// Removes the old versions of a path.
    Purge,
    /// Renames a file or directory, as another device has done.
    Move,
    /// Lets a path move with a directory above it.
    Carry,
}

/// Why a path does not change now. If several reasons hold, the first one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wait {
    /// There is no folder, or it is not open.
    Closed,
    /// The first scan has not ended, so any path may have an unknown edit.
    FirstScan,
    /// `join` asks the user about the files that differ.
    Question,
    Pause,
    /// Another host passes on the changes of this directory (NODE-84).
    Standby,
    /// This device may not sign now (NODE-16).
    Signer,
    /// The path changes only together with its group.
    Group,
    /// The state of its group is about to change, or is in conflict.
    GroupChange,
    /// Operations are on their way, and any of them may change the state of its group.
    Behind,
    Conflict,
    /// No connected device has the content that is being fetched.
    Source,
    Transfer,
    /// An edit could not become an operation yet.
    Unwritten,
    Retry,
    /// The next scan reports an edit.
    Scan,
    /// The path has a change that this device had no right to make.
    Refused,
    /// The log of the version in the folder has forked, and a writer may still endorse it.
    Endorsement,
    /// A version follows a rename.
    Follow,
    Merge,
    /// The file may be a renamed one that this device does not keep.
    Rename,
    /// The path may move with a rename that is still arriving.
    Move,
    /// A command writes the file.
    Write,
    /// The operation of the version in the folder is lost.
    Operation,
    /// The deletion guard has not decided.
    Guard,
    /// The deletion guard has left the decision to a person.
    Person,
    /// The folder lacks the newest version.
    Version,
}

/// A set of reasons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Waits(u32);

impl Intent {
    pub(super) const ALL: [Self; 14] = [
        Self::Remote,
        Self::Member,
        Self::Upkeep,
        Self::Prefetch,
        Self::Cancel,
        Self::Merge,
        Self::Document,
        Self::Write,
        Self::IgnoreFile,
        Self::Restore,
        Self::Free,
        Self::Purge,
        Self::Move,
        Self::Carry,
    ];

    /// Returns the first of these reasons that holds back such a change.
    pub(crate) fn wait(self, reasons: Waits) -> Option<Wait> {
        let wait = Wait::ALL.get((self.minds().0 & reasons.0).trailing_zeros() as usize).copied();
        coverage::note(self, wait);
        wait
    }

    /// Returns the reasons that hold back such a change.
    pub(super) fn minds(self) -> Waits {
        use Wait::*;
        let of = Waits::of;
        let (scanned, edit) = (of(&[Closed, FirstScan, Question]), of(&[Unwritten, Retry, Scan]));
        let syncing = scanned | of(&[Pause, Standby]);
        let unclaimed = syncing | edit | of(&[Endorsement, Follow, Merge, Rename, Write, Operation]);
        let version = unclaimed | of(&[Move]);
        match self {
            Self::Remote => version | of(&[Group, GroupChange, Behind, Source, Transfer, Guard, Person]),
            // The group fetches its members itself.
            Self::Member => version | of(&[Guard, Person]),
            Self::Upkeep => version,
            Self::Prefetch => syncing,
            // A failure is the usual cause of a partial download.
            Self::Cancel => syncing | of(&[Unwritten]),
            // A setting of a repository merges by itself while its group is at rest.
            Self::Merge => syncing | edit | of(&[Signer, GroupChange, Behind, Follow]),
            // A `put` shows in the folder during a pause. A host that stands by must write the text
            // too: it would take the one that arrives through the outer space for an edit.
            Self::Document => scanned | edit,
            // Somebody waits for these, and the folder itself refuses to replace an unread edit.
            Self::Write | Self::IgnoreFile => of(&[Closed, Unwritten]),
            Self::Restore => of(&[Closed]),
            Self::Free => edit | of(&[Closed, Conflict, Refused, Version]),
            Self::Purge => of(&[Closed, FirstScan]),
            // A move loses no content, so it needs no consent of the deletion guard.
            Self::Move => Self::Carry.minds() | of(&[Group, GroupChange, Behind, Conflict]),
            // A group inside a directory moves in one step, and stays as it is.
            Self::Carry => unclaimed | of(&[Refused]),
        }
    }
}

impl Wait {
    /// All reasons, each at the position of its number.
    pub(super) const ALL: [Self; 26] = [
        Self::Closed,
        Self::FirstScan,
        Self::Question,
        Self::Pause,
        Self::Standby,
        Self::Signer,
        Self::Group,
        Self::GroupChange,
        Self::Behind,
        Self::Conflict,
        Self::Source,
        Self::Transfer,
        Self::Unwritten,
        Self::Retry,
        Self::Scan,
        Self::Refused,
        Self::Endorsement,
        Self::Follow,
        Self::Merge,
        Self::Rename,
        Self::Move,
        Self::Write,
        Self::Operation,
        Self::Guard,
        Self::Person,
        Self::Version,
    ];

    /// Whether `status` names each path that waits long for this. It sums up the other paths, or
    /// names their failure or their group.
    pub(super) fn is_named(self) -> bool {
        use Wait::*;
        matches!(self, Standby | Unwritten | Scan | Endorsement | Follow | Merge | Rename | Write | Operation)
    }
}

impl Waits {
    pub(super) fn of(reasons: &[Wait]) -> Self {
        Self(reasons.iter().fold(0, |set, wait| set | 1 << *wait as u32))
    }

    /// Returns the reasons whose condition is true.
    pub(crate) fn when(conditions: &[(Wait, bool)]) -> Self {
        Self(conditions.iter().fold(0, |set, (wait, holds)| set | u32::from(*holds) << *wait as u32))
    }

    pub(super) fn contains(self, wait: Wait) -> bool {
        self.0 >> wait as u32 & 1 == 1
    }
}

impl BitOr for Waits {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Self::Closed => "the folder to be opened",
            Self::FirstScan => "the first scan of the folder",
            Self::Question => "your answer to `cosync join`",
            Self::Pause => "the end of the pause",
            Self::Standby => "the device that passes on the changes of this directory",
            Self::Signer => "a sync with another device",
            Self::Group | Self::GroupChange => "the other files of its database or repository",
            Self::Behind => "changes that are on their way",
            Self::Conflict => "your decision about its conflict",
            Self::Source => "a device that has its content",
            Self::Transfer | Self::Version => "its content, which is on its way",
            Self::Unwritten => "your edit to be recorded",
            Self::Retry => "another attempt after a failure",
            Self::Scan => "a scan to read your edit",
            Self::Refused => "`cosync revert` to drop your change",
            Self::Endorsement => "a device that may write to confirm the version here; connect one",
            Self::Follow | Self::Merge => "a merge of its versions",
            Self::Rename | Self::Move => "the rest of a possible rename",
            Self::Write => "a command that writes it",
            Self::Operation => {
                "the lost record of its version; connect all other devices, or revoke those that are gone"
            }
            Self::Guard => "further deletions, to see whether there are too many",
            Self::Person => "your decision about its deletion",
        };
        write!(f, "it waits for {what}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_intent_waits_for_its_own_reasons() {
        let table = [
            "Closed      Rem Mem Upk Pre Can Mer Doc Wri Ign Res Fre Pur Mov Car",
            "FirstScan   Rem Mem Upk Pre Can Mer Doc  -   -   -   -  Pur Mov Car",
            "Question    Rem Mem Upk Pre Can Mer Doc  -   -   -   -   -  Mov Car",
            "Pause       Rem Mem Upk Pre Can Mer  -   -   -   -   -   -  Mov Car",
            "Standby     Rem Mem Upk Pre Can Mer  -   -   -   -   -   -  Mov Car",
            "Signer       -   -   -   -   -  Mer  -   -   -   -   -   -   -   - ",
            "Group       Rem  -   -   -   -   -   -   -   -   -   -   -  Mov  - ",
            "GroupChange Rem  -   -   -   -  Mer  -   -   -   -   -   -  Mov  - ",
            "Behind      Rem  -   -   -   -  Mer  -   -   -   -   -   -  Mov  - ",
            "Conflict     -   -   -   -   -   -   -   -   -   -  Fre  -  Mov  - ",
            "Source      Rem  -   -   -   -   -   -   -   -   -   -   -   -   - ",
            "Transfer    Rem  -   -   -   -   -   -   -   -   -   -   -   -   - ",
            "Unwritten   Rem Mem Upk  -  Can Mer Doc Wri Ign  -  Fre  -  Mov Car",
            "Retry       Rem Mem Upk  -   -  Mer Doc  -   -   -  Fre  -  Mov Car",
            "Scan        Rem Mem Upk  -   -  Mer Doc  -   -   -  Fre  -  Mov Car",
            "Refused      -   -   -   -   -   -   -   -   -   -  Fre  -  Mov Car",
            "Endorsement Rem Mem Upk  -   -   -   -   -   -   -   -   -  Mov Car",
            "Follow      Rem Mem Upk  -   -  Mer  -   -   -   -   -   -  Mov Car",
            "Merge       Rem Mem Upk  -   -   -   -   -   -   -   -   -  Mov Car",
            "Rename      Rem Mem Upk  -   -   -   -   -   -   -   -   -  Mov Car",
            "Move        Rem Mem Upk  -   -   -   -   -   -   -   -   -   -   - ",
            "Write       Rem Mem Upk  -   -   -   -   -   -   -   -   -  Mov Car",
            "Operation   Rem Mem Upk  -   -   -   -   -   -   -   -   -  Mov Car",
            "Guard       Rem Mem  -   -   -   -   -   -   -   -   -   -   -   - ",
            "Person      Rem Mem  -   -   -   -   -   -   -   -   -   -   -   - ",
            "Version      -   -   -   -   -   -   -   -   -   -  Fre  -   -   - ",
        ];
        let row = |wait: Wait| {
            let cell = |intent: Intent| match intent.wait(Waits::of(&[wait])) == Some(wait) {
                true => format!("{:.3}", format!("{intent:?}")),
                false => " - ".to_owned(),
            };
            format!("{:12}{}", format!("{wait:?}"), Intent::ALL.map(cell).join(" "))
        };
        assert_eq!(Wait::ALL.map(row), table);
    }

    #[test]
    fn the_first_reason_that_an_intent_minds_counts() {
        let reasons = Waits::when(&[(Wait::Scan, true), (Wait::Pause, true), (Wait::Closed, false)]);
        let waits = [Intent::Remote, Intent::Document, Intent::Write].map(|intent| intent.wait(reasons));
        assert_eq!(waits, [Some(Wait::Pause), Some(Wait::Scan), None]);
    }
}
