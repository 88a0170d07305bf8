//! Content that is only on other devices, for programs that read it piece by piece, such as
//! `cosync mount`.

use serde::{Deserialize, Serialize};

/// The entries of a directory that the folder does not have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Absent {
    /// The ID of the space.
    pub space: String,
    /// The name of the space on this device.
    pub name: String,
    /// The folder of the space; `None` if the space has no folder on this device.
    pub folder: Option<String>,
    /// The entries, without those whose name is not UTF-8.
    pub entries: Vec<AbsentEntry>,
}

/// A file, link or directory that the folder does not have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AbsentEntry {
    /// Its name in the directory.
    pub name: String,
    /// `file`, `link`, `directory` or `document`. [`Request::Content`](super::Request::Content)
    /// returns the text of a document.
    pub kind: String,
    /// Size in bytes; 0 for directories and links.
    pub size: u64,
    /// The time of its last modification, in nanoseconds since 1970. 0 for directories and links.
    pub modified_unix_ns: i64,
    /// The permission bits that it would have in the folder, if the defaults of the system allow
    /// all of them.
    pub mode: u32,
    /// The version that belongs in the folder; empty for a directory that exists only as the parent
    /// of other paths.
    pub version: String,
    /// The target of a link, lossily as UTF-8.
    pub target: String,
}

/// The chunks of a file, for [`Request::Chunk`](super::Request::Chunk).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Layout {
    /// The version that the chunks belong to.
    pub version: String,
    /// Size of the file in bytes.
    pub size: u64,
    /// Whether the chunks hold the file's chunk list instead of its content. This is the case for
    /// files above about 20 MiB. `cs_folder::wire::decode_list` reads it.
    pub is_list: bool,
    /// The chunks in order, each as `cs_folder::ChunkRef::encode` writes
    /// it, in Base64.
    pub chunks: Vec<String>,
}
