//! The content of a space: files, documents, their versions and conflicts.

use serde::{Deserialize, Serialize};

/// A file, directory, link or document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// `file`, `directory`, `link` or `document`.
    pub kind: String,
    /// Size in bytes; 0 for directories, documents and links.
    pub size: u64,
    /// Unix time in milliseconds of the newest version, as its author claims.
    pub changed_unix_ms: u64,
    /// The device that wrote it.
    pub author: String,
    /// The name of that device: given by the user, else its own. `None` if neither is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Whether concurrent versions exist.
    pub conflict: bool,
    /// Whether the content has not arrived in this device's folder yet.
    pub pending: bool,
    /// Whether the content belongs to a part of the space that this device does not keep, or has a
    /// name or kind that its disk cannot hold.
    #[serde(default)]
    pub elsewhere: bool,
}

/// An operation: one change of a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// The ID of the operation, which also names the version that it wrote.
    pub id: String,
    /// Unix time in milliseconds, as the author claims.
    pub unix_ms: u64,
    /// The device that wrote it.
    pub author: String,
    /// The name of that device: given by the user, else its own. `None` if neither is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The path, lossily as UTF-8.
    pub path: String,
    /// `wrote`, `deleted`, `made directory`, `linked` or `edited document`. `merged A and B` means
    /// that a device merged these versions by itself.
    pub what: String,
    /// Identifies the content of the path after this change. It is equal for equal content, and
    /// empty for documents.
    #[serde(default)]
    pub content: String,
    /// Whether this change is a draft: an edit that is not signed yet. It gets its final ID when
    /// this device has reconciled with another member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_draft: bool,
}

/// A deletion by another device that waits for a decision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HeldDeletion {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// `file`, `directory` or `link`.
    pub kind: String,
    /// Size in bytes of the file that is still in this device's folder; 0 for directories and
    /// links.
    pub size: u64,
    /// The device that deleted it.
    pub author: String,
    /// The name of that device: given by the user, else its own. `None` if neither is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Unix time in milliseconds of the deletion, as its author claims.
    pub deleted_unix_ms: u64,
    /// Whether keepers have confirmed the content that would be deleted.
    #[serde(default)]
    pub is_kept: bool,
}

/// Asks for one page of the deletions that are held back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct HeldQuery {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The [`HeldPage::next`] of the page before.
    pub after: Option<String>,
}

/// Some deletions that are held back, in the order of their paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct HeldPage {
    /// At most 1,000.
    pub deletions: Vec<HeldDeletion>,
    /// The number of files and links on all pages.
    pub files: u64,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<String>,
}

/// Concurrent versions of one path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// The versions. The first one is in the folder.
    pub versions: Vec<Version>,
}

/// One version of a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The ID by which requests name this version.
    pub id: String,
    /// The device that wrote it.
    pub author: String,
    /// The name of that device: given by the user, else its own. `None` if neither is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Whether this device wrote it.
    pub mine: bool,
    /// Unix time in milliseconds, as the author claims.
    pub unix_ms: u64,
    /// A description: `file, 12 bytes`, `deleted`, or a JSON value.
    pub what: String,
}
