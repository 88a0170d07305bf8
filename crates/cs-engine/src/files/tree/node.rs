//! The versions of one path, and which of them belongs in the folder.

use cs_folder::Content;
use cs_identity::{NodeId, OpId};

use crate::files::reasons::Wait;

/// A version that nothing supersedes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) id: OpId,
    pub(crate) author: NodeId,
    /// Hybrid clock of the operation: Unix milliseconds << 16.
    pub(crate) clock: u64,
    pub(crate) content: Content,
}

impl Head {
    pub(crate) fn unix_ms(&self) -> u64 {
        self.clock >> 16
    }

    /// Returns when a user last changed the file, in Unix milliseconds. The device may have noticed
    /// that much later. The result is never later than the time of the operation.
    pub(crate) fn edited_ms(&self) -> u64 {
        match &self.content {
            Content::File { mtime_ns, .. } => {
                u64::try_from(mtime_ns / 1_000_000).unwrap_or(0).min(self.unix_ms())
            }
            _ => self.unix_ms(),
        }
    }
}

/// The versions of one path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PathNode {
    pub(super) heads: Vec<Head>,
    /// Whether any version of the path has taken a file or directory to another name.
    pub(super) has_departure: bool,
    /// The versions whose content the folder holds, as far as is known. Empty if it holds nothing
    /// at this path.
    pub(crate) on_disk: Vec<OpId>,
    /// Whether the file has changed or left while it was ignored. It is then no copy of `on_disk`.
    pub(super) is_stale: bool,
    pub(super) need: Need,
    /// Why an unsettled path was last parked.
    pub(super) reason: Option<Wait>,
}

/// What the folder needs at a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Need {
    #[default]
    Nothing,
    /// The folder must still change there. We call such a path *unsettled*.
    Change,
    /// This device does not keep the path, and the folder has nothing of it.
    Elsewhere,
    /// The path is unsettled, and is not planned before its reason to wait changes.
    Parked,
}

impl Need {
    pub(super) const ALL: [Self; 4] = [Self::Nothing, Self::Change, Self::Elsewhere, Self::Parked];
}

impl PathNode {
    /// Returns all heads, in no particular order.
    pub(crate) fn heads(&self) -> &[Head] {
        &self.heads
    }

    /// Returns the path as it would be with one version, which the folder lacks.
    pub(in crate::files) fn with_only(&self, head: Head) -> Self {
        Self { heads: vec![head], need: Need::Change, ..self.clone() }
    }

    /// Returns the version that belongs in the folder: the newest one by claimed time. Deletions
    /// only count if there is nothing else, so that an edit survives a concurrent deletion. If the
    /// times are equal, the higher ID wins. `None` for a path without versions.
    pub(crate) fn winner(&self) -> Option<&Head> {
        winner(&self.heads)
    }

    /// Returns the version that a user edited last, for the choice `newest` in a conflict. As with
    /// the winner, deletions only count if there is nothing else.
    pub(crate) fn edited_last(&self) -> Option<&Head> {
        self.heads.iter().max_by_key(|h| (h.content != Content::Deleted, h.edited_ms(), h.clock, h.id))
    }

    /// Returns the heads that an edit of the winner supersedes: the winner, heads with the same
    /// content, and deletions.
    pub(crate) fn winning(&self) -> Vec<OpId> {
        winning(&self.heads)
    }

    /// Returns the heads whose content differs from that of the winner. Deletions are left out.
    pub(crate) fn losers(&self) -> impl Iterator<Item = &Head> {
        losers(&self.heads)
    }

    /// Returns the heads whose content the folder holds. Deletions are left out.
    pub(crate) fn sides_on_disk(&self) -> impl Iterator<Item = &Head> {
        self.heads.iter().filter(|h| h.content != Content::Deleted && self.on_disk.contains(&h.id))
    }

    /// Whether this is the content that belongs in the folder.
    pub(crate) fn shows(&self, content: &Content) -> bool {
        self.winner().is_some_and(|winner| winner.content.same_data(content))
    }

    /// Whether the path has versions with different content.
    pub(crate) fn in_conflict(&self) -> bool {
        self.losers().next().is_some()
    }

    /// Whether the folder need not change at this path.
    pub(crate) fn is_settled(&self) -> bool {
        is_settled(&self.heads, self.base())
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.is_stale
    }

    /// Returns the versions that a change starts from. A stale file lacks its content, but a deletion must meet it.
    pub(in crate::files) fn base(&self) -> &[OpId] {
        if self.is_stale && !self.is_gone() { &[] } else { &self.on_disk }
    }

    /// Whether the folder must still change at this path. It need not if this device does not keep
    /// the path.
    pub(crate) fn needs_change(&self) -> bool {
        matches!(self.need, Need::Change | Need::Parked)
    }

    /// Whether the path may stay as it is until a person ends a conflict: its own, or that of its group.
    pub(crate) fn may_await_decision(&self) -> bool {
        self.in_conflict() || matches!(self.parked(), Some(Wait::Group | Wait::GroupChange))
    }

    /// Returns the reason under which the path is parked.
    pub(in crate::files) fn parked(&self) -> Option<Wait> {
        self.reason.filter(|_| self.need == Need::Parked)
    }

    /// Whether the path is in no part that this device keeps, and the folder has nothing of it.
    pub(crate) fn is_elsewhere(&self) -> bool {
        self.need == Need::Elsewhere
    }

    /// Whether the path is deleted, and the folder has nothing of it.
    pub(crate) fn has_nothing_left(&self) -> bool {
        self.on_disk.is_empty() && self.is_gone()
    }

    /// Whether the path is a directory.
    pub(crate) fn is_dir(&self) -> bool {
        self.winner().is_some_and(|winner| winner.content == Content::Dir)
    }

    /// Whether the folder here has the content of a file or link.
    pub(crate) fn has_content_here(&self) -> bool {
        !self.on_disk.is_empty() && !self.is_dir()
    }

    /// Whether the path is deleted.
    pub(crate) fn is_gone(&self) -> bool {
        self.winner().is_none_or(|w| w.content == Content::Deleted)
    }
}

/// See [`PathNode::winner`].
pub(crate) fn winner(heads: &[Head]) -> Option<&Head> {
    heads.iter().max_by_key(|h| (h.content != Content::Deleted, h.clock, h.id))
}

/// See [`PathNode::losers`].
pub(in crate::files) fn losers(heads: &[Head]) -> impl Iterator<Item = &Head> {
    let winner = winner(heads);
    heads.iter().filter(move |h| {
        h.content != Content::Deleted && winner.is_some_and(|w| !h.content.same_data(&w.content))
    })
}

/// See [`PathNode::winning`].
pub(in crate::files) fn winning(heads: &[Head]) -> Vec<OpId> {
    if let [only] = heads {
        return vec![only.id];
    }
    let Some(winner) = winner(heads) else { return Vec::new() };
    let stands = |h: &&Head| h.content == Content::Deleted || h.content.same_data(&winner.content);
    let mut ids: Vec<OpId> = heads.iter().filter(stands).map(|h| h.id).collect();
    ids.sort_unstable();
    ids
}

/// See [`PathNode::is_settled`].
pub(in crate::files) fn is_settled(heads: &[Head], on_disk: &[OpId]) -> bool {
    match (heads, on_disk) {
        (_, []) => heads.iter().all(|head| head.content == Content::Deleted),
        ([only], _) => on_disk == [only.id],
        _ => on_disk == winning(heads),
    }
}
