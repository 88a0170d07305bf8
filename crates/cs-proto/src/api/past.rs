//! A space as it was at an earlier time, and the *rewind* that puts it back.
//!
//! A client lists the changed paths, reads their old content to see that it still exists, and then
//! sends [`Rewind::plan`] in batches. The node keeps no state between these calls.

use std::collections::BTreeSet;
use std::fmt;

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

use super::Layout;

/// Asks for one page of the paths of an earlier time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PastQuery {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// Only this path and those below it. `None` is the whole space.
    pub path: Option<String>,
    /// The time. Changes of this millisecond are included.
    pub at_unix_ms: u64,
    /// Which paths are listed.
    pub select: PastSelection,
    /// The [`PastPage::next`] of the page before.
    pub after: Option<String>,
    /// The version that [`PastSelection::Restored`] is for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// The paths that a [`PastQuery`] lists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PastSelection {
    /// Those that existed at the time.
    #[default]
    Existing,
    /// Those that a rewind would change. This fails if the device cannot rewind.
    Changed,
    /// Those that are deleted now, each as it was before its deletion. The time is ignored.
    Deleted,
    /// The files that a `Restore` of the path would change. The time is ignored.
    Restored,
    /// Those that a mass overwrite has changed. The time is its `before_unix_ms`. A path that has
    /// changed again since has the obstacle [`Obstacle::Changed`].
    Overwritten,
    /// Those with changes that do not count, since their author was revoked by a device that did not
    /// have them. Each is listed as that author left it. The time is ignored.
    Revoked,
}

/// Some paths of an earlier time. A directory comes before its content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PastPage {
    /// The selected paths. A page may have none, and still not be the last.
    pub entries: Vec<PastEntry>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<String>,
    /// Whether the history of a path of this page, selected or not, had begun at the time.
    pub has_history: bool,
    /// The present time, or that of the newest change in this page if a clock is ahead.
    pub now_unix_ms: u64,
}

/// A path at an earlier time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PastEntry {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// The step that puts the path back.
    pub step: RewindStep,
    /// `file`, `directory`, `link` or `document`. `None` if nothing is known to have been there.
    pub kind: Option<String>,
    /// The kind of the path now.
    pub kind_now: Option<String>,
    /// When this version was written. In a list of deleted paths, when it was deleted.
    pub changed_unix_ms: u64,
    /// The device that did so.
    pub author: String,
    /// The name of that device, if one is known.
    pub by: Option<String>,
    /// The time of modification, in nanoseconds since 1970.
    pub modified_unix_ns: i64,
    /// The permission bits, if the defaults of the system allow all of them.
    pub mode: u32,
    /// The chunks of a file.
    pub layout: Layout,
    /// The text of a document or the target of a link, in Base64.
    pub base64: String,
    /// Why the path cannot be put back.
    pub obstacle: Option<Obstacle>,
    /// The database or git directory that it is a part of. Its parts only come back together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// If a rename has made this version: the former path, and the time of its last version there. Only the
    /// path of the query itself has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renamed_from: Option<(String, u64)>,
    /// Whether it is a hook or a file of settings of git, which the user has neither written nor allowed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_untrusted: bool,
}

/// Why a rewind leaves a path as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Obstacle {
    /// The client could not read the old content.
    Unavailable,
    /// The old version was purged.
    Purged,
    /// The history of that time was pruned or lost, or this device has no key for it.
    NoHistory,
    /// The path is in conflict. A rewind would decide that, and its undoing could not reopen it.
    Conflict,
    /// This device does not keep the path, so perhaps no device would fetch the old content.
    NotKept,
    /// The path has changed since it was listed.
    Changed,
    /// A file is in the place of a parent, or a directory with content is in the place of the file.
    Occupied,
    /// The path would be removed, while a missing file cannot come back.
    MayBeRenamed,
    /// The system of the client cannot create a file with that name, or a link.
    Unsupported,
    /// Another file of its database or repository has an obstacle.
    Incomplete,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unavailable => "no connected device or keeper has its content",
            Self::Purged => "it was purged",
            Self::NoHistory => "this device does not have its history of that time",
            Self::Conflict => "it is in conflict; see `cosync conflicts`",
            Self::NotKept => "this device does not keep it; see `cosync want`",
            Self::Changed => "it has changed in the meantime",
            Self::Occupied => "another file or directory is in its way",
            Self::MayBeRenamed => "it is newer, but may be a renamed file that cannot come back",
            Self::Unsupported => "this system does not allow its name, or it is a link",
            Self::Incomplete => "another file of its database or repository cannot come back",
        })
    }
}

/// Puts paths back as they were, on all devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Rewind {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The time of the [`PastQuery`].
    pub at_unix_ms: u64,
    /// At least the highest [`PastPage::now_unix_ms`]. All edits are dated later, so a rewind to
    /// this time undoes them.
    pub undo_unix_ms: u64,
    /// At most [`Rewind::MAX_STEPS`].
    pub steps: Vec<RewindStep>,
    /// For the steps of [`PastSelection::Revoked`]: whether their changes are accepted or declined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepts: Option<bool>,
}

impl Rewind {
    /// The most steps of one call. The node does nothing else while it takes them.
    pub const MAX_STEPS: usize = 500;

    /// Returns the steps for all changed paths without an obstacle. Removals come last, so a
    /// renamed file always has a name. If a missing file cannot come back, they get an obstacle.
    pub fn plan(changed: &mut [PastEntry]) -> Vec<RewindStep> {
        let stays_missing =
            |it: &PastEntry| it.kind_now.is_none() && it.obstacle.is_some_and(|why| why != Obstacle::Purged);
        if changed.iter().any(stays_missing) {
            for removed in changed.iter_mut().filter(|it| it.kind.is_none()) {
                removed.obstacle.get_or_insert(Obstacle::MayBeRenamed);
            }
        }
        let blocked = BTreeSet::from_iter(changed.iter().filter_map(|it| it.obstacle.and(it.group.clone())));
        for part in
            changed.iter_mut().filter(|it| it.group.as_ref().is_some_and(|group| blocked.contains(group)))
        {
            part.obstacle.get_or_insert(Obstacle::Incomplete);
        }
        let removes = |it: &&PastEntry| it.kind.is_none() || it.kind_now.as_deref() == Some("directory");
        let (last, first): (Vec<_>, Vec<_>) =
            changed.iter().filter(|it| it.obstacle.is_none()).partition(removes);
        first.into_iter().chain(last.into_iter().rev()).map(|it| it.step.clone()).collect()
    }
}

/// One path of a [`Rewind`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RewindStep {
    /// The bytes of the path, in Base64.
    pub path_base64: String,
    /// Names the versions that the path had when it was listed. With `None`, the step changes
    /// nothing, and only asks whether the path is pending.
    pub seen: Option<String>,
}

impl RewindStep {
    /// Returns the bytes of the path. They are empty if the field is not Base64.
    #[must_use]
    pub fn path(&self) -> Vec<u8> {
        BASE64.decode(self.path_base64.as_bytes()).unwrap_or_default()
    }
}

/// The result of a [`Rewind`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Rewound {
    /// The paths that stay as they are.
    pub skipped: Vec<(String, Obstacle)>,
    /// The paths of the steps at which this device's folder must still change.
    pub pending: Vec<String>,
}
