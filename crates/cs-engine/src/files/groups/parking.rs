//! Chooses the groups that a review looks at. The others are parked, and cost nothing.
//!
//! A group is looked at when its progress has changed, when its time has come, or when something
//! has changed that its last look read. A look reads the rest of the space only through a
//! [`Reader`], so each such [`Fact`] is known. If a member holds the group back, the tree watches
//! that member.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::{NodeId, Rights};

use crate::base::context::{Context, at_the_latest};
use crate::files::groups::Groups;
use crate::files::groups::review::PACE;
use crate::files::reasons::Wait;
use crate::files::tree::Tree;
use crate::replica::Replica;

/// Something outside of a group that is true or false.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact {
    /// Operations are known to be on their way.
    IsBehind,
    MaySign,
    HasDrafts,
    /// A command is removing content from this device.
    IsFreeing,
    /// No version was pruned or is left out here.
    CanCount,
    MayWrite(NodeId),
    HasAllFrom(NodeId),
}

/// The source of all facts.
pub(crate) struct Outside<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) is_behind: bool,
    pub(crate) may_sign: bool,
    pub(crate) is_freeing: bool,
    pub(crate) can_count: &'a dyn Fn() -> bool,
    /// Whether no more of the operations that a device had will come.
    pub(crate) has_all_from: &'a dyn Fn(&NodeId) -> bool,
}

impl Outside<'_> {
    fn value(&self, cx: &Context, fact: Fact) -> bool {
        match fact {
            Fact::IsBehind => self.is_behind,
            Fact::MaySign => self.may_sign,
            Fact::IsFreeing => self.is_freeing,
            Fact::CanCount => (self.can_count)(),
            Fact::HasDrafts => self.replica.drafts.len() > 0,
            Fact::MayWrite(device) => self.replica.members.rights_of(cx, &device).contains(Rights::WRITE),
            Fact::HasAllFrom(device) => (self.has_all_from)(&device),
        }
    }
}

/// Reads facts for one look at a group, and notes them.
pub(super) struct Reader<'a> {
    outside: &'a Outside<'a>,
    read: RefCell<BTreeMap<Fact, bool>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(outside: &'a Outside<'a>) -> Self {
        Self { outside, read: RefCell::default() }
    }

    pub(super) fn read(&self, cx: &Context, fact: Fact) -> bool {
        *self.read.borrow_mut().entry(fact).or_insert_with(|| self.outside.value(cx, fact))
    }
}

/// What the parked groups wait for. Entries may be out of date, which costs one needless look.
#[derive(Debug, Default)]
pub(super) struct Parked {
    /// The groups that have read each fact with this value.
    readers: BTreeMap<(Fact, bool), BTreeSet<RelPath>>,
    /// The groups that have news, by the earliest time of their next look.
    paced: BTreeSet<(Duration, RelPath)>,
    /// The directories whose paths may belong to other groups now. `None` is the whole folder.
    pub(super) regrouped: BTreeSet<Option<RelPath>>,
    /// The groups that may have lost members to a new one.
    pub(super) shrunk: BTreeSet<RelPath>,
}

impl Groups {
    /// Begins a review. Returns whether any group is not at rest.
    pub(crate) fn begin_review(
        &mut self,
        me: &NodeId,
        tree: &mut Tree,
        is_behind: bool,
        has_drafts: bool,
    ) -> bool {
        if !has_drafts {
            // An edit of a state may have got no version.
            self.changing.retain(|root| self.ledgers.get(root).and_then(|it| it.open_by(me)).is_some());
        }
        if std::mem::replace(&mut self.is_behind, is_behind) && !is_behind {
            tree.wake_for(Wait::Behind, None);
        }
        if self.active.is_empty() {
            self.parked.readers.clear();
        }
        !self.active.is_empty()
    }

    /// Returns the groups that need a look now.
    pub(super) fn take_due(&mut self, cx: &Context, outside: &Outside<'_>) -> BTreeSet<RelPath> {
        let has_changed = |(fact, value): &(Fact, bool), _: &mut _| outside.value(cx, *fact) != *value;
        let readers =
            Vec::from_iter(self.parked.readers.extract_if(.., has_changed).flat_map(|(_, roots)| roots));
        readers.iter().for_each(|root| self.doubt_wait(cx.now, root));
        let mut due = self.progress.take_changed();
        while self.parked.paced.first().is_some_and(|(at, _)| *at <= cx.now) {
            due.extend(self.parked.paced.pop_first().map(|(_, root)| root));
        }
        due.retain(|root| self.active.contains(root));
        due
    }

    /// Parks a group after a look. `look_at` is the time of the next one, if it has news.
    pub(super) fn park(&mut self, root: &RelPath, reader: Reader<'_>, look_at: Option<Duration>) {
        // More operations on their way end no wait.
        for read in reader.read.into_inner().into_iter().filter(|read| *read != (Fact::IsBehind, false)) {
            self.parked.readers.entry(read).or_default().insert(root.clone());
        }
        self.parked.paced.extend(look_at.map(|at| (at, root.clone())));
    }

    /// Ends a review, and plans the next one.
    pub(super) fn end_review(&mut self) {
        // These changes are the review's own.
        self.progress.take_changed();
        if let Some((at, _)) = self.parked.paced.first() {
            at_the_latest(&mut self.review_at, *at);
        }
    }

    /// Notes that the reason for which a group waits may have ended.
    pub(super) fn doubt_wait(&mut self, now: Duration, root: &RelPath) {
        if self.active.contains(root)
            && let Some(progress) = self.progress.get_mut(root).filter(|it| it.waits())
        {
            progress.has_news = true;
            at_the_latest(&mut self.review_at, now + PACE);
        }
    }

    pub(crate) fn doubt_waits(&mut self, now: Duration) {
        self.active.clone().iter().for_each(|root| self.doubt_wait(now, root));
    }

    /// Plans a look at the group of a member that must change.
    pub(in crate::files) fn notice(&mut self, now: Duration, path: &RelPath) {
        let Some(root) = self.roots.find(path).map(|(root, ..)| root.clone()) else { return };
        if self.active.contains(&root) {
            self.doubt_wait(now, &root);
        } else {
            self.wake(root);
            at_the_latest(&mut self.review_at, now + PACE);
        }
    }

    /// Notes that a path gets a draft. Unlike an operation, that does not reach the ledger.
    pub(crate) fn notice_draft(&mut self, now: Duration, path: &RelPath) {
        if let Some(root) = self.roots.find(path).map(|(root, ..)| root.clone()) {
            self.doubt_wait(now, &root);
        }
    }

    /// Watches the file without which the group of a path holds nothing back.
    pub(in crate::files) fn watch_anchor(&self, tree: &mut Tree, path: &RelPath, wait: Wait) {
        if matches!(wait, Wait::GroupChange | Wait::Behind)
            && let Some((root, kind, _)) = self.roots.find(path)
            && let Some(anchor) = kind.anchor(root)
        {
            tree.watch(anchor, root.clone());
        }
    }

    /// Wakes the paths of new groups, and the groups whose watched members have changed.
    pub(in crate::files) fn wake_parked(&mut self, now: Duration, tree: &mut Tree) {
        std::mem::take(&mut self.parked.regrouped).iter().for_each(|top| tree.wake_below(top.as_ref()));
        std::mem::take(&mut self.parked.shrunk).iter().for_each(|root| self.doubt_wait(now, root));
        for root in tree.take_alerted() {
            self.doubt_wait(now, &root);
            self.wake_members(tree, &root);
        }
    }

    /// Wakes the paths that a group holds back.
    pub(super) fn wake_members(&self, tree: &mut Tree, root: &RelPath) {
        for top in self.roots.whole(root) {
            tree.wake_for(Wait::GroupChange, top.as_ref());
            tree.wake_for(Wait::Behind, top.as_ref());
        }
    }
}
