//! What the failures of a folder and of its paths mean, for programs and for people.

use crate::values::{FolderError, IndexError, VfsError, Why};

impl FolderError {
    /// Returns why the folder cannot be used, with advice for the user.
    pub fn advice(self) -> String {
        let advice = match self {
            Self::RootMissing => {
                "Put it back, and syncing continues. If you moved it, run `cosync move DIR` with its new place."
            }
            Self::MarkerMissing => {
                "Put the right folder back. If this is the right one, run `cosync share DIR` to continue with it."
            }
            Self::OtherFolder => {
                "Put the right folder back. If this is the right one, its file `.cosync/folder` is damaged: remove that."
            }
            Self::Stignore => "Correct or remove that file. `cosync share DIR` names the cause.",
            Self::Replaced => "It is read again in a moment, and syncing continues.",
            Self::Disk(VfsError::Protected) => {
                "Allow cosync in System Settings > Privacy & Security, under Files & Folders or Full Disk Access."
            }
            Self::Disk(VfsError::Denied) => "Let cosync read and write the folder. Syncing then continues.",
            Self::Disk(VfsError::NotLocal) => "Let the cloud's program keep the folder on this device.",
            Self::Disk(_) => "Free disk space, or check the disk. Syncing then continues.",
            Self::Index(IndexError::Corrupt) => {
                "It is rebuilt from your files, and syncing continues. No file is lost."
            }
            Self::Index(IndexError::Full) => {
                "Free space on the disk of the state directory. Syncing then continues."
            }
            _ => "Restart cosync. If the problem stays, check the disk.",
        };
        format!("{self}. {advice}")
    }
}

impl Why {
    /// Returns whether the path may hold content that was never read.
    pub fn may_hide_content(self) -> bool {
        !self.is_warning()
            && !matches!(self, Self::Special | Self::Ignored | Self::LinkedAway | Self::NoLinks)
    }

    /// Returns whether the folder cannot read the files at and below the path.
    pub fn is_out_of_reach(self) -> bool {
        matches!(
            self,
            Self::LinkedAway
                | Self::OtherFileSystem
                | Self::Disk(VfsError::Denied | VfsError::Protected | VfsError::NotLocal)
        )
    }

    /// Returns whether this is only a warning about an old version. The path is still synced.
    pub fn is_warning(self) -> bool {
        matches!(self, Self::LastCopy | Self::OldVersion)
    }

    /// Returns whether the file has no room on the disk.
    pub fn is_disk_full(self) -> bool {
        self == Self::Disk(VfsError::Full)
    }

    /// Returns why a path cannot be synced, with advice for the user.
    pub(crate) fn advice(self) -> String {
        let text = match self {
            Self::Changing => "it changes while it is read; cosync tries again after a pause",
            Self::InUse => "a program has it open; close it there, and try again",
            Self::InTransaction => {
                "a program has locked this database for writing; it is sent when that lock ends"
            }
            Self::TemporaryName => {
                "it is not synced, since temporary files have such names; rename it, or add `!NAME` to \
                 .cosyncignore to sync it, or `NAME` to leave it out"
            }
            Self::RunsProgram => {
                "its new version can make git run a program, so it waits; read it with `cosync cat PATH`, and accept it \
                 with `cosync conflicts allow PATH`"
            }
            Self::OutlivesPurge => {
                "its database or repository was purged, but is ignored and has changed here; delete that or move it out \
                 of the folder, and the purge ends"
            }
            Self::MayBeDamaged => {
                "it may be damaged or edited here, so its new version waits; `cosync revert PATH` takes that version, \
                 and `cosync conflicts allow PATH` shares the file as an edit"
            }
            Self::Special => "it is a device, socket or pipe, which cannot be synced",
            Self::NoLinks => "it is a link, and this disk does not sync links; other devices keep theirs",
            Self::OtherFileSystem => "another disk is mounted there; share it separately",
            Self::Ignored => "it is ignored or private here, so it is not written to this folder",
            Self::UnusableRules => "its change is not sent until the ignore file is corrected",
            Self::Reserved => "the name `.cosync` is reserved for cosync",
            Self::NotEmpty => {
                "another device deleted this directory, but it still has files that are only here"
            }
            Self::ParentNotDirectory => "a file is where its directory should be; rename one of the two",
            Self::NameCollision => {
                "this disk cannot hold two names that differ only in case or Unicode form; rename one"
            }
            Self::TooLarge => "the file is larger than 256 GiB, or its path is too long",
            Self::BadChunkList => {
                "the device that wrote it sent wrong data about it; save the file again there"
            }
            Self::LinkedAway => {
                "a link out of the folder replaced this directory, so its files stay on the other devices; \
                 remove the link to delete them everywhere, or put the directory back"
            }
            Self::LastCopy => {
                "it was deleted, and its last copy here will soon be removed to free disk space; `cosync restore` brings it back"
            }
            Self::OldVersion => {
                "its version before the last change will soon be removed to free disk space; free some to keep it, \
                 or save it elsewhere with `cosync cat`"
            }
            Self::Disk(VfsError::Full) => {
                "the disk is full; free some space, and the file is fetched by itself"
            }
            Self::Disk(VfsError::Denied) => "permission denied; let cosync read and write it",
            Self::Disk(VfsError::Protected) => {
                "macOS protects it; unlock it in Finder, or allow cosync in System Settings > Privacy & Security"
            }
            Self::Disk(VfsError::NotLocal) => "it is only in the cloud; it is synced once you download it",
            Self::Disk(VfsError::ReadOnly) => "the disk is read-only",
            Self::Disk(VfsError::NotFound) => "this disk cannot hold a file of this name; rename the file",
            Self::Disk(VfsError::NameRefused) => {
                "the disk of this device does not allow its name; rename it on another device, without characters \
                 such as : ? * \" < > | \\, a dot or space at its end, or a name such as NUL or COM1"
            }
            Self::Disk(VfsError::InUse) => {
                "another program has it open; cosync tries again until that closes it"
            }
            Self::Disk(VfsError::NameTooLong) => "its name is too long for this disk; shorten it",
            Self::Disk(error) => return format!("the disk reports an error: {error}"),
        };
        text.to_owned()
    }
}
