//! The table of all kinds of conditions.

use serde::{Deserialize, Serialize};

/// How urgent a [`Condition`](super::Condition) is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Severity {
    /// Something does not work until a person repairs it.
    Fault,
    /// A person should decide or do something.
    Action,
    /// Nothing needs a person.
    Notice,
}

/// Whether [`Space::problems`](super::Space::problems) has a kind. Programs rely on what that field lists.
const LISTED: bool = true;
const APART: bool = false;

macro_rules! kinds {
    ($($(#[$attribute:meta])* $kind:ident: $severity:ident, $listed:ident, $summary:literal;)*) => {
        /// The kind of a [`Condition`](super::Condition).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[non_exhaustive]
        pub enum ConditionKind {
            $(#[doc = $summary] $(#[$attribute])* $kind,)*
        }

        impl ConditionKind {
            /// Returns a sentence that names no path, device or command.
            pub fn summary(self) -> &'static str {
                match self { $(Self::$kind => $summary,)* }
            }

            #[doc(hidden)]
            pub fn severity(self) -> Severity {
                match self { $(Self::$kind => Severity::$severity,)* }
            }

            #[doc(hidden)]
            pub fn is_in_problems(self) -> bool {
                match self { $(Self::$kind => $listed,)* }
            }
        }
    };
}

kinds! {
    // The folder and its paths
    FolderFailed: Fault, LISTED, "The folder cannot be used, so nothing is synced.";
    FolderSetup: Action, LISTED, "The folder cannot be watched, or its ignore rules need a look.";
    PathFailed: Fault, LISTED, "A file cannot be synced.";
    PathWaits: Action, LISTED, "A change of another device waits, and is not in the folder yet.";
    PathUndecided: Action, LISTED, "A database or repository waits for your decision about its conflict.";
    Ignored: Notice, LISTED, "A file is ignored, so it is not written to this folder.";
    LeftOut: Notice, LISTED, "A link, a special file or a file in the cloud is not synced.";
    ChangeRefused: Action, LISTED, "A change is not shared, since this device may only read.";
    DocumentHidden: Action, LISTED, "A document has no file in the folder.";
    Private: Action, LISTED, "Files stay private, although they are not ignored any more.";
    FilesDamaged: Fault, LISTED, "The disk has damaged files or old versions.";
    ContentAway: Notice, LISTED, "The content of some files is on no connected device.";
    ContentLost: Fault, LISTED, "Some files are on no device that is left.";
    OldVersionsAtRisk: Action, LISTED, "There is too little disk space for old versions.";
    NotMoved: Notice, APART, "A repository or database has stayed in a directory that another device renamed.";
    /// Its count is that of the changes so far.
    FindingChanges: Notice, APART, "A scan finds many changes in the folder.";
    /// Its count is that of the paths that are left.
    ApplyingChanges: Notice, APART, "Many changes of others are being written to the folder.";

    // Decisions
    Conflicts: Action, APART, "Files were changed on two devices at once.";
    Merging: Notice, APART, "Changes of two devices are being merged.";
    HeldDeletions: Action, APART, "Deletions by others wait for your decision.";
    MassOverwrite: Action, APART, "A device has overwritten many files.";
    RolledBack: Action, LISTED, "Earlier versions have replaced files on all devices.";
    JoinQuestion: Action, LISTED, "A join asks what to do with files that differ.";
    ChangesUncounted: Action, LISTED, "Changes of a revoked or restored device do not count.";
    PurgeWaits: Action, APART, "A purge waits, since a device has changed the file meanwhile.";
    Offer: Action, APART, "Another device offers a space.";

    // Members
    NoAccess: Fault, LISTED, "This device has no access any more.";
    NoManager: Fault, LISTED, "No device can manage this space any more.";
    Succession: Action, LISTED, "This space is being taken over, or should be.";
    Restored: Action, LISTED, "This device was restored or copied, and cannot invite or revoke yet.";
    LeftOpen: Action, APART, "A device that was shut out of one space still has access to others.";
    KeyCopied: Fault, APART, "Two machines may use the key of one device.";
    NewMember: Action, APART, "Nobody whom you trust vouches for a new member.";
    JoinedTooLate: Notice, APART, "A device joined by an invitation that a revocation had ended.";
    Guests: Action, LISTED, "A directory that is shared with guests needs you.";
    DeviceTrouble: Action, APART, "Another device does not sync.";
    DeviceHoldsDeletions: Action, APART, "Another device holds back the deletion of many files.";
    DeviceOutdated: Action, LISTED, "Another device needs a newer cosync.";

    // This device
    Clock: Fault, LISTED, "The clock of a device is wrong.";
    StateDiskFull: Fault, APART, "cosync cannot write to the state directory.";
    /// Only the log has this kind. Elsewhere, each file that waits for room is a [`Self::PathFailed`].
    FolderDiskFull: Fault, APART, "The disk of the folder is full.";
    HistoryDamaged: Fault, LISTED, "The disk has damaged the history.";

    // Backups
    BackupAtRisk: Fault, LISTED, "The backup is at risk.";
    NoBackup: Notice, APART, "This folder has no backup, unlike others.";
    CopyDisproved: Fault, APART, "A device or keeper cannot show content that it claims to have.";
    NoRecoveryKey: Action, APART, "The backup needs a new recovery key.";
    RecoveryIncomplete: Fault, LISTED, "The recovery is not complete.";
    KeeperStopped: Fault, LISTED, "This keeper stores nothing.";
    KeeperFailing: Fault, APART, "This keeper cannot store what it is sent.";

    #[serde(other)]
    Other: Action, LISTED, "Another version of cosync reports a problem.";
}
