//! Decides whether the folder changes at a path. Only this module can make a [`Permit`], and `gate`
//! lets no change pass without one.
//!
//! A caller names only a path and an [`Intent`]. The [`Planner`] gathers the facts itself, also the
//! new content: from the versions of the path, or from the feature that has prepared it. [`plan`]
//! is a pure function of these facts.

use cs_folder::{Content, RelPath, is_ignore_file};
use cs_identity::{NodeId, OpId};

use crate::files::paths::PathState;
use crate::files::reasons::{Intent, Wait, Waits};
use crate::files::stand_ins::StandIn;
use crate::files::tree::{self, Head, PathNode, Tree, is_settled, winner, winning};
use crate::files::{Files, FolderState};

/// The result of planning a path.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// There is nothing to do for this intent.
    Rest,
    Permit(Permit),
    Wait(Wait),
}

/// Allows one change of one path. Use it before anything else happens.
#[derive(Debug, PartialEq, Eq)]
#[must_use]
pub(crate) struct Permit {
    intent: Intent,
    path: RelPath,
    deed: Deed,
}

/// What the folder does at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Deed {
    /// It writes this content, which belongs to these versions.
    Put(Content, Vec<OpId>),
    /// It removes the file with these versions, before this Unix time.
    Free { versions: Vec<OpId>, until_ms: u64 },
    /// It removes the old versions at and below the path.
    Purge,
}

/// What the planner must know of the rest of the space.
pub(crate) trait Surroundings {
    /// Returns the reasons that hold for all paths.
    fn state(&self) -> Waits;

    /// Whether a writer may still endorse the versions of a forked log.
    fn may_be_endorsed(&self) -> bool;

    /// Returns the work of other features that needs a path as it is.
    fn claims(&self, tree: &Tree, path: &RelPath) -> Waits;

    /// Returns what the feature behind an intent is about to do at a path.
    fn prepared(&self, tree: &Tree, intent: Intent, path: &RelPath) -> Option<Deed>;
}

/// Gathers the facts about paths, and plans them.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a> {
    pub(crate) me: NodeId,
    pub(crate) files: &'a Files,
    pub(crate) tree: &'a Tree,
    pub(crate) around: &'a dyn Surroundings,
}

impl Planner<'_> {
    pub(crate) fn plan(&self, intent: Intent, path: &RelPath) -> Plan {
        self.plan_node(intent, path, self.tree.node(path).unwrap_or(&PathNode::default()))
    }

    /// The same as [`Self::plan`], for a caller that has a copy of the path's node.
    pub(super) fn plan_node(&self, intent: Intent, path: &RelPath, node: &PathNode) -> Plan {
        let plan = plan(intent, &self.facts(intent, path, node));
        if let Plan::Permit(Permit { deed, .. }) = &plan {
            debug_assert!(self.files.is_open(), "only an open folder changes");
            debug_assert_eq!(
                *deed == Deed::Purge,
                intent == Intent::Purge,
                "only a purge removes old versions"
            );
            let frees = matches!(deed, Deed::Free { .. });
            debug_assert!(
                !frees || node.is_settled() && !node.in_conflict(),
                "only the one newest version is freed"
            );
        }
        plan
    }

    /// Returns a permit again, unless a reason to wait has arisen since it was made.
    pub(crate) fn renew(&self, permit: Permit) -> Option<Permit> {
        self.wait(permit.intent, &permit.path).is_none().then_some(permit)
    }

    /// Returns why a path cannot change now. Features ask this before they prepare a change.
    pub(crate) fn wait(&self, intent: Intent, path: &RelPath) -> Option<Wait> {
        intent.wait(self.reasons(intent, path))
    }

    /// Returns why no path can change now.
    pub(crate) fn wait_of_all(&self, intent: Intent) -> Option<Wait> {
        intent.wait(self.files.reasons() | self.around.state())
    }

    /// Returns the reasons that hold for a path: at least those that an intent minds.
    pub(super) fn reasons(&self, intent: Intent, path: &RelPath) -> Waits {
        self.facts(intent, path, self.tree.node(path).unwrap_or(&PathNode::default())).reasons()
    }

    fn facts<'a>(&'a self, intent: Intent, path: &'a RelPath, node: &'a PathNode) -> Facts<'a> {
        let Self { me, files, tree, around } = *self;
        let standing = if around.may_be_endorsed() && tree.awaits_endorsement(node) {
            Standing::Forked
        } else if tree.is_withdrawn(node) {
            Standing::Void
        } else {
            Standing::Sound
        };
        let is_staying = node.is_gone() && tree.is_staying(path);
        // The search for a group is the most costly part.
        let of_group = intent.minds().contains(Wait::GroupChange).then(|| files.groups.reasons(tree, path));
        Facts {
            me,
            path,
            heads: node.heads(),
            base: node.base(),
            standing,
            is_kept: !node.is_elsewhere(),
            is_joining: files.joining.ours().is_some(),
            state: files.paths.get(path),
            consent: files.deletions.consent(path),
            around: files.reasons()
                | Waits::when(&[(Wait::Move, files.moves.holds(path, node.is_gone()) || is_staying)])
                | around.state()
                | of_group.unwrap_or_default()
                | around.claims(tree, path),
            prepared: around.prepared(tree, intent, path),
        }
    }
}

impl Files {
    /// Returns why a path cannot change now, as far as the folder and the versions show that. It
    /// serves features that cannot borrow a [`Planner`], since they are a part of its surroundings.
    pub(crate) fn foresee(&self, tree: &Tree, intent: Intent, path: &RelPath) -> Option<Wait> {
        let (heads, base) = tree.node(path).map(|node| (node.heads(), node.base())).unwrap_or_default();
        intent.wait(self.reasons() | local_reasons(self.paths.get(path), heads, base))
    }

    fn reasons(&self) -> Waits {
        Waits::when(&[
            (Wait::Closed, !self.is_open()),
            (Wait::FirstScan, self.state == FolderState::Scanning),
            (Wait::Question, self.joining.is_asking()),
        ])
    }
}

impl Plan {
    pub(crate) fn permit(self) -> Option<Permit> {
        if let Self::Permit(permit) = self { Some(permit) } else { None }
    }
}

impl Permit {
    pub(super) fn intent(&self) -> Intent {
        self.intent
    }

    pub(crate) fn path(&self) -> &RelPath {
        &self.path
    }

    pub(super) fn deed(&self) -> &Deed {
        &self.deed
    }

    /// Returns what the path holds afterwards.
    pub(crate) fn content(&self) -> &Content {
        match &self.deed {
            Deed::Put(content, _) => content,
            Deed::Free { .. } | Deed::Purge => &Content::Deleted,
        }
    }

    /// Allows a group to remove a member before it writes that member.
    pub(super) fn removal(&self) -> Option<Self> {
        let deed = Deed::Put(Content::Deleted, Vec::new());
        (self.intent == Intent::Member).then(|| Self { intent: self.intent, path: self.path.clone(), deed })
    }

    /// Lets a file move with the content and the versions that it has under its old name. It is updated later.
    pub(super) fn unchanged(self, content: Content, versions: Vec<OpId>) -> Self {
        debug_assert_eq!(self.intent, Intent::Carry, "only a move keeps the content");
        Self { deed: Deed::Put(content, versions), ..self }
    }

    #[cfg(test)]
    pub(super) fn for_test(intent: Intent, path: RelPath, content: Content) -> Self {
        Self { intent, path, deed: Deed::Put(content, Vec::new()) }
    }
}

/// Everything that decides about a path.
#[derive(Debug)]
struct Facts<'a> {
    me: NodeId,
    path: &'a RelPath,
    /// The versions that nothing supersedes.
    heads: &'a [Head],
    /// The last synced versions: those whose content the folder holds.
    base: &'a [OpId],
    standing: Standing,
    is_kept: bool,
    is_joining: bool,
    state: &'a PathState,
    consent: Consent,
    /// The reasons that come from the space, the group and other features.
    around: Waits,
    prepared: Option<Deed>,
}

/// Whether the last synced versions still count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// They count, or nothing is known against them.
    Sound,
    /// Their log forked, nothing newer counts, and a writer may still endorse them.
    Forked,
    /// They will never count.
    Void,
}

/// The decision of the deletion guard about a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consent {
    Undecided,
    /// A person must decide.
    Held,
    Given,
}

fn plan(intent: Intent, facts: &Facts<'_>) -> Plan {
    match (facts.deed(intent), intent.wait(facts.reasons())) {
        (None, _) => Plan::Rest,
        (Some(_), Some(wait)) => Plan::Wait(wait),
        (Some(deed), None) => Plan::Permit(Permit { intent, path: facts.path.clone(), deed }),
    }
}

impl Facts<'_> {
    /// Returns what an intent would do at the path. `None` if it has no business there.
    fn deed(&self, intent: Intent) -> Option<Deed> {
        let content = winner(self.heads).map_or(&Content::Deleted, |head| &head.content);
        let versions = winning(self.heads);
        let is_due = self.is_kept && !is_settled(self.heads, self.base);
        if let Some(StandIn::Due { version, content, .. }) = self.state.stand_in.as_deref()
            && intent == Intent::Member
            && is_due
        {
            return Some(Deed::Put(content.clone(), vec![*version]));
        }
        let puts_newest = match intent {
            Intent::Remote | Intent::Member => is_due,
            Intent::Upkeep => is_due && *content == Content::Deleted,
            Intent::Prefetch => is_due && content.size() > 0,
            Intent::Move | Intent::Carry => self.is_kept,
            Intent::Cancel => {
                let has_nothing_left = self.base.is_empty() && *content == Content::Deleted;
                has_nothing_left && self.state.has_download() && !self.state.is_applying(&versions)
            }
            Intent::IgnoreFile => {
                let is_file = matches!(content, Content::File { .. });
                is_due && is_file && self.is_joining && is_ignore_file(self.path)
            }
            Intent::Restore => self.state.refused.is_some(),
            Intent::Merge | Intent::Document | Intent::Write | Intent::Free | Intent::Purge => {
                return self.prepared.clone();
            }
        };
        puts_newest.then(|| Deed::Put(content.clone(), versions))
    }

    fn reasons(&self) -> Waits {
        let winner = winner(self.heads);
        let is_deleted = winner.is_some_and(|it| it.content == Content::Deleted && it.author != self.me);
        let of_versions = Waits::when(&[
            (Wait::Endorsement, self.standing == Standing::Forked),
            (
                Wait::Operation,
                winner.is_none() && self.standing != Standing::Void || self.state.is_unrecorded,
            ),
            (Wait::Guard, is_deleted && self.consent == Consent::Undecided),
            (Wait::Person, is_deleted && self.consent == Consent::Held),
        ]);
        self.around | local_reasons(self.state, self.heads, self.base) | of_versions
    }
}

fn local_reasons(state: &PathState, heads: &[Head], base: &[OpId]) -> Waits {
    let is_applying = state.transfer.is_some() && state.is_applying(&winning(heads));
    Waits::when(&[
        (Wait::Conflict, tree::losers(heads).next().is_some()),
        (Wait::Source, is_applying && state.is_stranded()),
        (Wait::Transfer, is_applying && !state.is_stranded()),
        (Wait::Unwritten, state.is_unwritten),
        (Wait::Retry, state.is_backing_off),
        (Wait::Scan, state.is_edited),
        (Wait::Refused, state.refused.is_some()),
        (Wait::Version, !is_settled(heads, base)),
    ])
}

#[cfg(test)]
mod tests;
