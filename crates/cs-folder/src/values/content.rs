//! The content of paths, and the plaintext body of a file operation.

use crate::values::{RelPath, VfsError, limit};

/// The name of a chunk: a BLAKE3 hash of its bytes, with the chunk key of the space.
pub type ChunkId = [u8; 32];

/// One chunk of a file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ChunkRef {
    /// The name of the chunk.
    pub id: ChunkId,
    /// Its length in bytes: 1 to [`ChunkRef::MAX_LEN`].
    pub len: u32,
}

impl ChunkRef {
    /// The longest chunk in bytes: a quarter of the transport's largest message.
    pub const MAX_LEN: u32 = 256 * 1024;
}

/// The chunks of a file, in order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum ChunkList {
    /// The chunks themselves, at most [`ChunkList::MAX_INLINE`]. An empty file has none.
    Inline(Vec<ChunkRef>),
    /// The chunks of the encoded list of the file's chunks. Files with more than
    /// [`ChunkList::MAX_INLINE`] chunks use this.
    Indirect(Vec<ChunkRef>),
}

impl ChunkList {
    /// Maximum number of chunks in an operation itself: about 20 MiB of file in 9 KB.
    pub const MAX_INLINE: usize = 256;
    /// Maximum number of chunks of an encoded list. The operation for a file of the largest size
    /// then has 150 KB.
    pub const MAX_INDIRECT: usize = 4096;

    /// Returns whether a list of this many chunks is stored in its operation.
    pub(crate) fn is_inline(chunks: usize) -> bool {
        chunks <= limit(Self::MAX_INLINE, 4)
    }

    /// Returns the references that the operation itself holds, whether inline or indirect.
    pub fn refs(&self) -> &[ChunkRef] {
        match self {
            Self::Inline(refs) | Self::Indirect(refs) => refs,
        }
    }
}

/// The content of a path.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum Content {
    /// Nothing: it was removed.
    Deleted,
    /// A directory.
    Dir,
    /// A regular file.
    File {
        /// Its size in bytes, at most [`Content::MAX_FILE_BYTES`]. It equals the sum of the lengths
        /// of the chunks.
        size: u64,
        /// Whether its owner may execute it.
        exec: bool,
        /// The time of its last modification, in nanoseconds since 1970. Versions that differ only
        /// in this are not in conflict.
        mtime_ns: i64,
        /// The chunks that hold its bytes.
        chunks: ChunkList,
    },
    /// A symbolic link. It is synced as a link and never followed.
    Symlink {
        /// Its target: 1 to [`Content::MAX_TARGET`] bytes without NUL.
        target: Vec<u8>,
    },
}

impl Content {
    /// The largest file in bytes: 256 GiB. The list of its chunks (130 MB) still fits in memory.
    pub const MAX_FILE_BYTES: u64 = 1 << 38;
    /// The longest target of a symbolic link, in bytes, as in Linux.
    pub const MAX_TARGET: usize = 4095;

    /// Returns the size of a file in bytes; 0 for anything else.
    #[must_use]
    pub fn size(&self) -> u64 {
        match self {
            Self::File { size, .. } => *size,
            _ => 0,
        }
    }

    /// Returns whether both are equal, except for the time of modification.
    pub fn same_data(&self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::File { size, exec, chunks, .. },
                Self::File { size: other_size, exec: other_exec, chunks: other_chunks, .. },
            ) => size == other_size && exec == other_exec && chunks == other_chunks,
            _ => self == other,
        }
    }

    /// Returns 16 hexadecimal digits that are equal for equal contents, whatever the time of
    /// modification. They identify a content among the versions of a space. Do not rely on them
    /// against attackers, who can make two contents with the same digits.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        let mut bytes = Vec::new();
        match self {
            Self::File { size, exec, chunks, .. } => {
                Self::File { size: *size, exec: *exec, mtime_ns: 0, chunks: chunks.clone() }
                    .encode(&mut bytes);
            }
            other => other.encode(&mut bytes),
        }
        let hash = blake3::hash(&bytes);
        data_encoding::HEXLOWER.encode(&hash.as_bytes()[..8])
    }

    /// Returns whether both are files with the same bytes, whatever their executable bit.
    pub fn same_bytes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::File { size, chunks, .. }, Self::File { size: other_size, chunks: other_chunks, .. }) => {
                size == other_size && chunks == other_chunks
            }
            _ => false,
        }
    }

    /// Returns an ID that stands for every version of a file with these bytes. `None` unless this
    /// is a file with content.
    pub fn any_version(&self) -> Option<Version> {
        let (first, rest) = self.refs().split_first()?;
        let fold = |id: [u8; 32], chunk: &ChunkRef| *blake3::keyed_hash(&id, &chunk.id).as_bytes();
        Some(Version::from_bytes(rest.iter().fold(first.id, fold)))
    }

    /// Returns the references to chunks that the operation itself holds. Empty unless this is a
    /// file.
    pub fn refs(&self) -> &[ChunkRef] {
        match self {
            Self::File { chunks, .. } => chunks.refs(),
            _ => &[],
        }
    }
}

/// A field that only some versions of the software know. Unknown ones are kept unchanged and
/// ignored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Extension {
    /// The kind of the field. Kinds are ascending within a [`FileVersion`].
    pub kind: u16,
    /// The value of the field. Its format depends on the kind.
    pub bytes: Vec<u8>,
}

/// The plaintext body of a file operation. It contains the path, since the operation itself has
/// only the blinded path (each name replaced by a keyed hash).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileVersion {
    /// The path in the folder.
    pub path: RelPath,
    /// Its new content.
    pub content: Content,
    /// Later additions to the format, such as [`FileVersion::access`].
    pub extensions: Vec<Extension>,
}

impl FileVersion {
    /// Creates a version without extensions.
    pub fn new(path: RelPath, content: Content) -> Self {
        Self { path, content, extensions: Vec::new() }
    }
}

/// A version of a path: the ID of the operation that wrote it.
pub type Version = cs_identity::OpId;

/// An edit that a user made in the folder.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LocalChange {
    /// The edited path, relative to the top of the folder.
    pub path: RelPath,
    /// The versions that the path held when it was edited; empty for a new path.
    pub base: Vec<Version>,
    /// Its present content.
    pub content: Content,
}

/// Why a path could not be read or written. `Folder::problems` lists these paths, and the folder
/// tries them again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
#[non_exhaustive]
pub enum Why {
    /// The file changed while it was read. The next scan reads it again.
    Changing,
    /// It is a device, socket or pipe, which is not synced.
    Special,
    /// Another file system is mounted here. Its files are not synced.
    OtherFileSystem,
    /// The ignore file names this path.
    Ignored,
    /// It is in the folder's own `.cosync` directory.
    Reserved,
    /// The directory cannot be removed, since it is not empty.
    NotEmpty,
    /// A file or link is in the place of a parent directory.
    ParentNotDirectory,
    /// Another name differs only in case or Unicode form, and this file system treats both as the
    /// same.
    NameCollision,
    /// The file is larger than [`Content::MAX_FILE_BYTES`], or the path longer than [`RelPath`]
    /// allows.
    TooLarge,
    /// The list of chunks is invalid or does not match the size. Its author made the mistake.
    BadChunkList,
    /// The file was deleted, and its last copy on this device will soon be removed. The old
    /// versions are too old or over their limit, or a new file needs the room.
    LastCopy,
    /// The file has changed, and its previous content will soon be removed. The old versions are
    /// over their limit, or a new file needs the room.
    OldVersion,
    /// The file system reported an error.
    Disk(VfsError),
    /// A link that leads out of the folder is in the place of a directory. The files of the
    /// directory are not deleted.
    LinkedAway,
    /// A program has the file open, so it is not freed.
    InUse,
    /// An ignore file that applies to the path cannot be used, so the change of the path stays here.
    UnusableRules,
    /// It is a symbolic link or a junction, and links are not synced on this disk.
    NoLinks,
    /// It is a database that a program has locked for writing. It is read when the lock ends.
    InTransaction,
    /// The default list keeps it out as a temporary file, but it has stayed unchanged.
    TemporaryName,
    /// Its new version would make git run a program, and the user has not allowed that.
    RunsProgram,
    /// A purge has deleted its database or repository, which is ignored and has changed here.
    OutlivesPurge,
    /// Its bytes may be damage or an edit, and its user has not said which.
    MayBeDamaged,
}

/// The first bytes of a version whose file shows a document. No operation ID begins like this,
/// since these IDs are hashes.
const OF_DOCUMENT: [u8; 8] = *b"document";

/// Makes a version for the file of a document.
pub fn version_of_document(mut hash: [u8; 32]) -> Version {
    hash[..OF_DOCUMENT.len()].copy_from_slice(&OF_DOCUMENT);
    Version::from_bytes(hash)
}

/// Returns whether a file with these versions shows a document.
pub fn shows_document(versions: &[Version]) -> bool {
    versions.iter().any(|version| version.as_bytes().starts_with(&OF_DOCUMENT))
}
