//! Calls for programs that show a space piece by piece, such as `cosync web`.

use serde::{Deserialize, Serialize};

use super::Entry;

/// Asks for one page of a directory, or of a search in it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BrowseQuery {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The directory. Empty for the top of the space.
    pub path: String,
    /// The state of the space that is listed.
    pub view: BrowseView,
    /// Words that a name must all contain, in any case and Unicode form. With words, the paths at
    /// every depth are listed. Without, only the entries of the directory itself.
    pub search: String,
    /// The [`BrowsePage::next`] of the page before.
    pub after: Option<String>,
    /// The most entries, from 1 to [`BrowseQuery::MAX_ENTRIES`]. 0 means that maximum.
    pub limit: usize,
}

impl BrowseQuery {
    /// The most entries of one page.
    pub const MAX_ENTRIES: usize = 1000;
}

/// The state of a space that a [`BrowseQuery`] lists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum BrowseView {
    /// What exists now.
    #[default]
    Present,
    /// What existed at this time, in Unix milliseconds.
    At(u64),
    /// What is deleted now, at every depth. Each entry has the time and the author of its deletion.
    Deleted,
}

/// Some entries of a directory, in the order of their paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BrowsePage {
    /// The node does a bounded amount of work for a page. So a page may have no entries, and still
    /// not be the last. A directory is `elsewhere` if this device keeps nothing of it.
    pub entries: Vec<Entry>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<String>,
    /// The path of the query itself, if it exists now.
    pub top: Option<Entry>,
    /// Whether this device keeps that path and everything below it. `false` for the top of the space.
    pub is_kept_whole: bool,
    /// How many paths were left out, since this device lacks their history of that time.
    pub unknown: u64,
}

/// Asks for one page of all that is at and below a path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ListQuery {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The file or directory. Empty for the whole space.
    pub path: String,
    /// The [`ListPage::next`] of the page before.
    pub after: Option<String>,
}

/// Some entries, sorted by the bytes of their paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ListPage {
    /// A page may have no entries, and still not be the last.
    pub entries: Vec<Entry>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<String>,
}

/// Asks where the content of one version is, whatever its size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct VersionQuery {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of a file or document.
    pub path: String,
    /// The beginning of an ID in the log. `None` means the present version.
    pub version: Option<String>,
}

/// The bytes of the messages that this device has exchanged with a connected one. They count from
/// the first [`Call::Traffic`](super::Call::Traffic) during their session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Traffic {
    /// The ID of the other device.
    pub node: String,
    /// Bytes from it, as they arrived.
    pub received: u64,
    /// Bytes to it, before compression.
    pub sent: u64,
}

/// Asks which spaces have, or once had, something at or below these paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KnownQuery {
    /// Paths from the top of a space.
    pub paths: Vec<String>,
}

/// The answer to a [`KnownQuery`], from what this device has received so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Known {
    /// By the ID of a space, those of the paths that it knows.
    pub paths: std::collections::BTreeMap<String, std::collections::BTreeSet<String>>,
}
