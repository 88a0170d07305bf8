//! Messages between the core and a folder. There is no other connection between them.

use std::collections::BTreeMap;

use cs_identity::{NodeId, OpId};

use crate::folder::renames::Renamed;
use crate::folder::together::Terms;
use crate::kept::KeptVersion;
use crate::kept::releases::KeptId;
use crate::values::{Access, ChunkId, ChunkRef, Content, LocalChange, RelPath, Why};

/// A command of the core to a folder.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Command {
    /// Scan the whole folder, or below one path.
    Scan {
        /// The path; `None` for everything.
        scope: Option<RelPath>,
    },
    /// The core accepted local changes, which are now these versions.
    Confirm {
        /// Each path with its reported content, and the versions that this content now belongs to.
        changes: Vec<(RelPath, Content, Vec<OpId>)>,
    },
    /// Write these versions to these paths.
    Apply {
        /// The paths, in the order of the work.
        updates: Vec<Update>,
    },
    /// Rename a file, or a directory with all that is in it. `Moved` follows.
    Move {
        /// The deletion of each old name, with the equal content of its new name. The renamed path
        /// comes first, and then those below it in order.
        pairs: Vec<[Update; 2]>,
    },
    /// Let the `.cosync` of an inner folder follow its files, unless it has moved with them. `InnerMoved` follows.
    MoveInner {
        /// The old name of the inner folder.
        from: RelPath,
        /// Its new name.
        to: RelPath,
    },
    /// Rename a repository or database as a user would, so that a scan reports it. Nothing happens while a program
    /// uses it, if the new name is taken, or if other files would be ignored there.
    #[doc(hidden)]
    Rename {
        /// The old name.
        from: RelPath,
        /// The new name.
        to: RelPath,
    },
    /// Scan some paths from the start, and then answer with `Surveyed`.
    Survey {
        /// The number of the request.
        ticket: u64,
        /// The paths; `None` for everything.
        scopes: Vec<Option<RelPath>>,
    },
    /// Fetch the content for files that change together, and write none of them. `Staged` follows.
    Stage {
        /// The number of the request.
        ticket: u64,
        /// The path that names the group. An earlier request for it ends.
        root: RelPath,
        /// The changes, in the order in which `Place` makes them. If empty, nothing follows.
        updates: Vec<Update>,
    },
    /// Make the changes of the last `Stage`, in one step. `Placed` or `InUse` follows.
    Place {
        /// The number of the request.
        ticket: u64,
        /// The path that names the group.
        root: RelPath,
        /// The conditions.
        terms: Terms,
    },
    /// Remove a file from this device only. It does not go to the old versions.
    Free {
        /// The file.
        path: RelPath,
        /// The versions that it holds.
        versions: Vec<OpId>,
        /// Until this Unix time in milliseconds, other devices keep the content. Later the file
        /// stays.
        until_ms: u64,
    },
    /// Remove all old versions at and below a path, released or not. `Purged` follows.
    Purge {
        /// The path that the versions had.
        path: RelPath,
    },
    /// Allow the removal of old versions, when the limits require it. Answers each `Kept`, and
    /// follows later for versions that were still needed then.
    Release {
        /// The versions that nobody needs any more.
        versions: Vec<KeptId>,
    },
    /// Take back the release of old versions, and report them again.
    Retain {
        /// The bytes that are needed again, whatever their path. `None` for all old versions, also
        /// those without a release.
        contents: Option<Vec<Content>>,
    },
    /// The user has agreed that released versions of changed files make room without a warning.
    WaiveWarning,
    /// Keep released versions for this time after they were replaced, as far as there is room.
    KeepFor {
        /// It replaces [`Retention::age_max`](crate::Retention) until the folder is closed.
        age_max: std::time::Duration,
    },
    /// The core refused a local change. It stays in the folder, and a later scan reports it again.
    Withdraw {
        /// The path of the refused change.
        path: RelPath,
    },
    /// Make a path private after its `Withdraw`, since it may have been ignored in another folder.
    KeepPrivate {
        /// A file or directory.
        path: RelPath,
    },
    /// Report what a path holds as an edit, since its version is lost. Private files and damage stay here.
    Report {
        /// A file or directory.
        path: RelPath,
    },
    /// Share a private path or damaged bytes, since a user has answered that [`Concern`] so.
    Allow {
        /// The path of the concern.
        path: RelPath,
    },
    /// Report who may read a path with its next edit, since the version that says so is lost.
    ReportAccess {
        /// A file or directory.
        path: RelPath,
    },
    /// Take the bytes of a [`Concern::Altered`] for damage, or end the notice of earlier damage.
    Mend {
        /// The path of the concern.
        path: RelPath,
    },
    /// Read a file again, since another folder with the same file has found it damaged.
    Suspect {
        /// The file.
        path: RelPath,
    },
    /// Take a reported change for possible damage, since a version has its size and time. Confirm that version next.
    #[doc(hidden)]
    Doubt {
        /// The file.
        path: RelPath,
        /// The content of that version.
        intact: Content,
    },
    /// Note that a folder inside this one has placed a file. So it has not come from an ignored path, and it is read
    /// even if no watcher reports it.
    #[doc(hidden)]
    PlacedInside {
        /// The file.
        path: RelPath,
        /// Its length in bytes.
        size: u64,
        /// Its modification time.
        mtime_ns: i64,
    },
    /// Write chunks that arrived.
    WriteChunks {
        /// Each chunk with its sender, its name and its bytes.
        chunks: Vec<(NodeId, [u8; 32], Vec<u8>)>,
    },
    /// Read a chunk for a peer.
    ReadChunk {
        /// The peer that gets it.
        peer: NodeId,
        /// The name of the chunk.
        id: [u8; 32],
        /// The version that the peer fetches. A driver that delays reads lets versions take turns.
        /// With a version, the peer must check the bytes: a file that was just hashed is not hashed again.
        version: Option<OpId>,
    },
}

impl Command {
    /// Returns an `Apply` for paths, each with its content and the versions of that content.
    pub fn apply(versions: Vec<(RelPath, Content, Vec<OpId>)>) -> Self {
        Self::Apply { updates: versions.into_iter().map(Update::plain).collect() }
    }

    /// Returns a `Stage` for paths, each with its content and the versions of that content.
    pub fn stage(ticket: u64, root: RelPath, versions: Vec<(RelPath, Content, Vec<OpId>)>) -> Self {
        Self::Stage { ticket, root, updates: versions.into_iter().map(Update::plain).collect() }
    }

    /// Returns a `Move` for old and new names, each with its content and the versions of that content.
    pub fn rename(pairs: impl IntoIterator<Item = [(RelPath, Content, Vec<OpId>); 2]>) -> Self {
        Self::Move { pairs: pairs.into_iter().map(|pair| pair.map(Update::plain)).collect() }
    }

    /// Returns a `ReadChunk` that names no version.
    pub fn read(peer: NodeId, id: ChunkId) -> Self {
        Self::ReadChunk { peer, id, version: None }
    }
}

/// New content for one path.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Update {
    /// The path to write.
    pub path: RelPath,
    /// The content that belongs there.
    pub content: Content,
    /// The versions that this content belongs to.
    pub versions: Vec<OpId>,
    /// Who may read it. `None` leaves that as it is.
    pub access: Option<Access>,
    /// Who may read the private directories above it that the folder may have to make for it.
    pub private_dirs: Vec<(RelPath, Access)>,
    /// The versions at the path that a user replaced. Only these may leave the path if the disk is
    /// too full to note them in the list of old versions.
    pub replaces: Vec<OpId>,
    /// The new name of what the path holds, if another device renamed it, and the versions that
    /// belong there. The new name gets the properties that are not synced.
    pub renamed_to: Option<(RelPath, Vec<OpId>)>,
    /// Whether the folder refuses a content that would make git run a program.
    pub is_untrusted: bool,
    /// Whether this is the deletion of a purge. It also removes a file that was ignored later, and has not changed.
    pub is_purged: bool,
    /// Whether this device has written the versions. If the core loses such a deletion, the folder reports it again.
    pub is_own: bool,
}

impl Update {
    fn plain((path, content, versions): (RelPath, Content, Vec<OpId>)) -> Self {
        Self {
            path,
            content,
            versions,
            access: None,
            private_dirs: Vec::new(),
            replaces: Vec::new(),
            renamed_to: None,
            is_untrusted: false,
            is_purged: false,
            is_own: false,
        }
    }
}

/// Something about a path that its user should know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Concern {
    /// It was ignored here, and stays private although no rule names it any more.
    Private,
    /// The disk has changed its bytes. It is being fetched again.
    Damaged,
    /// The disk or a program has changed its bytes. It stays, and is not sent, until the user decides.
    Altered,
    /// It was damaged. The other bytes are an old version now.
    Mended,
    /// An old version of it is damaged.
    OldVersionDamaged,
    /// The folder has written this `config` of git itself, without the settings that wait. It is reported as an edit
    /// only after [`Command::Allow`].
    Interim,
}

/// A report of a folder to the core.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event {
    /// The paths and versions in the folder's index. Sent before `Opened`.
    Holds {
        /// Each path with the versions whose content it holds.
        paths: Vec<(RelPath, Vec<OpId>)>,
    },
    /// Old versions that the folder has. They are reported page by page after it opens, and new
    /// ones as they arise. Each stays until a `Release` names it.
    Kept {
        /// Each old version with its former path and content.
        versions: Vec<KeptVersion>,
    },
    /// Old versions were removed, or their room has begun or ceased to be nearly used up.
    Expired {
        /// When the newest of them was replaced, in Unix milliseconds. 0 if none was removed.
        until_unix_ms: u64,
        /// Whether they take nine tenths of their limit.
        is_tight: bool,
    },
    /// The folder is open. A scan should follow.
    Opened,
    /// The folder cannot be used.
    Failed {
        /// The reason, and what to do.
        why: String,
    },
    /// Local edits that have no operation yet. The core answers each with `Confirm` or `Withdraw`.
    Changed {
        /// The edits. After a crash, some of them may be versions that the core itself applied.
        changes: Vec<LocalChange>,
        /// Who may read the edited paths, where a user chose that.
        access: Vec<(RelPath, Access)>,
    },
    /// Edited files that are SQLite databases. Sent before their `Changed`.
    Databases {
        /// The database files.
        paths: Vec<RelPath>,
    },
    /// Edits on a disk that cannot store all of a version. Sent before their `Renamed` and `Changed`.
    /// The core may confirm them with what the disk lacks. Also sent before `Opened`, without edits.
    Incomplete {
        /// What the disk can store.
        traits: crate::values::Traits,
        /// The edits, each with the versions that its file held before, under any name.
        changes: Vec<(LocalChange, Vec<OpId>)>,
    },
    /// The index is an older copy, so the folder may have more than [`Event::Holds`] has named.
    Outdated,
    /// Comes with the answer to [`Command::ReportAccess`] if the folder has written that file, and no user.
    WasPlaced {
        /// The versions that it holds.
        versions: Vec<OpId>,
    },
    /// A user has removed directories, and others have got their names before a scan. No change shows that.
    Replaced {
        /// Their names, in order.
        dirs: Vec<RelPath>,
    },
    /// Answers `MoveInner`.
    InnerMoved {
        /// The new name.
        to: RelPath,
    },
    /// Answers `Move`.
    Moved {
        /// The new name.
        to: RelPath,
        /// If true, an `Applied` for each path came before. Otherwise the old names are as they were.
        is_done: bool,
    },
    /// Answers `Survey`. The edits that it found were reported before.
    Surveyed {
        /// The number of the request.
        ticket: u64,
    },
    /// All content of one file of a `Stage` is here.
    Fetched {
        /// The path that it will have.
        path: RelPath,
    },
    /// Answers `Stage`: all content is here.
    Staged {
        /// The number of the request.
        ticket: u64,
    },
    /// Answers `Place`. The result for each path was reported before.
    Placed {
        /// The number of the request.
        ticket: u64,
        /// Whether all changes were made.
        is_complete: bool,
    },
    /// Answers `Place`: a program uses the files, so nothing changed.
    InUse {
        /// The number of the request.
        ticket: u64,
    },
    /// Answers `Place`: git could not give some working files back, so nothing changed.
    Unsaved {
        /// The number of the request.
        ticket: u64,
        /// These files.
        paths: Vec<RelPath>,
    },
    /// Paths that a user renamed. Sent before the `Changed` that completes these renames.
    Renamed {
        /// Each old name with its new one.
        renames: Vec<Renamed>,
    },
    /// A scan has left changed files for later. Sent before `Scanned`, if the list has changed.
    PutOff {
        /// All files that wait to be read.
        paths: Vec<RelPath>,
    },
    /// The concerns have changed.
    Concerns {
        /// All of them.
        paths: BTreeMap<RelPath, Concern>,
    },
    /// A scrub has read all files and old versions.
    Scrubbed,
    /// A synced file has changed or left while it was ignored. It is no copy until `Applied` names it.
    Stale {
        /// Its path.
        path: RelPath,
    },
    /// A scan has ended.
    Scanned,
    /// A path now holds the content of these versions.
    Applied {
        /// The path that was updated.
        path: RelPath,
        /// The IDs of the operations whose content it holds. Empty if the file was lost.
        versions: Vec<OpId>,
    },
    /// A user edited the path before a version of others could be written there. The folder reports
    /// the edit next.
    Edited {
        /// The path at which the user's edit stays.
        path: RelPath,
    },
    /// The bytes of a chunk do not match its name.
    WrongChunk {
        /// The peer that sent it.
        from: NodeId,
        /// The name of the chunk.
        id: [u8; 32],
    },
    /// A path needs chunks that are not on this disk.
    Needs {
        /// The path that is being applied.
        path: RelPath,
        /// The chunks, in order of use. Empty while this disk is searched for those of a large file.
        chunks: Vec<ChunkRef>,
    },
    /// A path cannot be read, or its version cannot be written.
    Trouble {
        /// The path that cannot be synced for now.
        path: RelPath,
        /// The reason, for programs.
        why: Why,
        /// The reason and what to do, for people.
        text: String,
    },
    /// The trouble with a path is over.
    TroubleOver {
        /// The path of an earlier `Trouble`.
        path: RelPath,
    },
    /// `WriteChunks` is done, or the chunks were not needed. They no longer take memory.
    Wrote {
        /// The size of these chunks in bytes.
        bytes: u64,
    },
    /// Answers `Purge`.
    Purged {
        /// The path whose old versions are gone.
        path: RelPath,
    },
    /// Answers `ReadChunk`.
    ChunkRead {
        /// The peer that gets it.
        peer: NodeId,
        /// The name of the chunk.
        id: [u8; 32],
        /// Its bytes, if it is here.
        data: Option<Vec<u8>>,
    },
    /// Something at or below this path changed. A scan should follow.
    Dirty {
        /// The path; `None` for everything.
        scope: Option<RelPath>,
    },
}

impl Event {
    /// Returns an [`Event::Trouble`] with advice for the user.
    #[must_use]
    pub fn trouble(path: RelPath, why: Why) -> Self {
        Self::Trouble { path, why, text: why.advice() }
    }
}
