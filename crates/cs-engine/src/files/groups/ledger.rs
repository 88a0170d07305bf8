//! What the marks and seals of one group show: which changes are complete, and which states no
//! other one follows. The result does not depend on the order in which they are noted.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, OpId};

use crate::files::groups::kinds::Role;
use crate::files::groups::marks::{Seal, State, Vector, Weight, device};
use crate::files::tree::Head;

/// Git changes the working tree before it moves `HEAD`. An edit up to 10 s before a major change
/// counts as a part of it. The unit is that of the hybrid clock.
const LEAD: u64 = 10_000 << 16;

/// A seal with its operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sealed {
    pub(super) id: OpId,
    pub(super) author: NodeId,
    pub(super) clock: u64,
    pub(super) seal: Seal,
}

impl Sealed {
    pub(super) fn state(&self) -> &State {
        &self.seal.state
    }

    /// Returns the hybrid time of the last change of its state.
    pub(super) fn changed(&self) -> u64 {
        self.state().changes.iter().map(|(_, clock)| clock).max().unwrap_or(0)
    }

    pub(super) fn changed_ms(&self) -> u64 {
        self.changed() >> 16
    }

    /// Returns the name below which its refs stay if it loses a conflict.
    pub(super) fn label(&self) -> String {
        format!("{}-{}", self.author.short(), self.changed_ms() / 1000)
    }

    /// Whether the state of this seal had a version.
    pub(super) fn covers(&self, author: &NodeId, clock: u64) -> bool {
        clock <= self.state().versions.of(device(author))
    }
}

/// What one device wrote in a group, by hybrid times.
#[derive(Clone, Debug, Default)]
struct Writer {
    marked: BTreeSet<u64>,
    major: BTreeSet<u64>,
    /// The last version that a seal must follow.
    opened: u64,
    /// The last version of a member that is not a working file.
    last_inner: u64,
    last_seal: Option<Sealed>,
}

impl Writer {
    /// Returns the weight of the change that has no seal yet.
    fn open(&self) -> Option<Weight> {
        let sealed = self.last_seal.as_ref().map_or(0, |sealed| sealed.clock);
        let is_major = self.major.last().is_some_and(|last| *last > sealed);
        (self.opened > sealed).then_some(if is_major { Weight::Major } else { Weight::Minor })
    }
}

/// The marks and seals of a group.
#[derive(Clone, Debug, Default)]
pub(super) struct Ledger(BTreeMap<NodeId, Writer>);

/// The ledger of a group that only released nodes have written.
pub(super) static EMPTY: Ledger = Ledger(BTreeMap::new());

impl Ledger {
    pub(super) fn note_mark(&mut self, author: NodeId, clock: u64, weight: Weight, role: Role) {
        let writer = self.0.entry(author).or_default();
        if role != Role::Working {
            writer.last_inner = writer.last_inner.max(clock);
        }
        writer.marked.insert(clock);
        if weight != Weight::Alone {
            writer.opened = writer.opened.max(clock);
        }
        if weight == Weight::Major {
            writer.major.insert(clock);
        }
    }

    pub(super) fn note_seal(&mut self, sealed: Sealed) {
        let Writer { major, last_seal: last, .. } = self.0.entry(sealed.author).or_default();
        // The end of a major change counts too: the deletions in a linked worktree come last, and have no marks.
        major.extend(Some(sealed.state().changes.of(device(&sealed.author))).filter(|clock| *clock > 0));
        if last.as_ref().is_none_or(|last| (last.clock, last.id) < (sealed.clock, sealed.id)) {
            *last = Some(sealed);
        }
    }

    pub(super) fn last_seal(&self, author: &NodeId) -> Option<&Sealed> {
        self.0.get(author)?.last_seal.as_ref()
    }

    /// Returns the time of an author's last version that needs a seal.
    pub(super) fn opened(&self, author: &NodeId) -> u64 {
        self.0.get(author).map_or(0, |writer| writer.opened)
    }

    /// Returns the time of an author's last version of a member that is not a working file.
    pub(super) fn last_inner(&self, author: &NodeId) -> u64 {
        self.0.get(author).map_or(0, |writer| writer.last_inner)
    }

    /// Returns the changes that have no seal yet.
    pub(super) fn open(&self) -> impl Iterator<Item = (&NodeId, Weight)> {
        self.0.iter().filter_map(|(author, writer)| Some((author, writer.open()?)))
    }

    pub(super) fn open_by(&self, author: &NodeId) -> Option<Weight> {
        self.0.get(author)?.open()
    }

    /// Returns how many marked versions of each device are here.
    pub(super) fn counts(&self) -> Vector {
        let mut counts = Vector::default();
        self.0.iter().for_each(|(author, writer)| counts.raise(device(author), writer.marked.len() as u64));
        counts
    }

    /// Whether an author's last seal counts more of its own versions than are here.
    pub(super) fn lacks_own(&self, author: &NodeId) -> bool {
        let Some(Writer { marked, last_seal: Some(last), .. }) = self.0.get(author) else { return false };
        last.seal.counts.of(device(author)) > marked.len() as u64
    }

    /// Returns the authors of seals that count versions which have not arrived. Devices that may
    /// no longer write are left out, since some of their versions may have ceased to count.
    pub(super) fn incomplete(&self, may_write: &dyn Fn(&NodeId) -> bool) -> impl Iterator<Item = &NodeId> {
        let mut counts = self.counts();
        self.0
            .keys()
            .filter(|author| !may_write(author))
            .for_each(|author| counts.raise(device(author), u64::MAX));
        let lacks =
            move |sealed: &&Sealed| may_write(&sealed.author) && !counts.includes(&sealed.seal.counts);
        self.seals().filter(lacks).map(|sealed| &sealed.author)
    }

    /// Returns the newest seal of each state that no other state follows. The newest state comes first.
    pub(super) fn tips(&self) -> Vec<&Sealed> {
        let follows = |one: &Sealed, other: &Sealed| {
            let (ours, theirs) = (&one.state().changes, &other.state().changes);
            ours.includes(theirs) && (ours != theirs || (one.clock, one.id) > (other.clock, other.id))
        };
        let mut tips =
            Vec::from_iter(self.seals().filter(|sealed| !self.seals().any(|other| follows(other, sealed))));
        tips.sort_by_key(|tip| std::cmp::Reverse((tip.changed(), tip.id)));
        tips
    }

    pub(super) fn is_marked(&self, author: &NodeId, clock: u64) -> bool {
        self.0.get(author).is_some_and(|writer| writer.marked.contains(&clock))
    }

    pub(super) fn is_major(&self, author: &NodeId, clock: u64) -> bool {
        self.0.get(author).is_some_and(|writer| writer.major.contains(&clock))
    }

    /// Returns the first version of a major change of `author` after a time.
    pub(super) fn major_after(&self, author: &NodeId, clock: u64) -> Option<u64> {
        self.0.get(author)?.major.range(clock.checked_add(1)?..).next().copied()
    }

    /// Whether a version came with a change of the state, as the files of a checkout do.
    pub(super) fn came_with_major(&self, author: &NodeId, clock: u64) -> bool {
        let near = clock..=clock.saturating_add(LEAD);
        self.0.get(author).is_some_and(|writer| writer.major.range(near).next().is_some())
    }

    /// Whether a version belongs to a change of the state, and not to the edits after it. In a conflict, a
    /// version that all sides have belongs to none.
    pub(super) fn is_of_a_change(&self, head: &Head) -> bool {
        let tips = self.tips();
        match tips.iter().filter(|tip| tip.covers(&head.author, head.clock)).count() {
            // The files of a linked worktree have no marks.
            0 if !self.is_marked(&head.author, head.clock) => {
                self.open_by(&head.author) == Some(Weight::Major)
            }
            0 => self.is_major(&head.author, head.clock),
            covering => tips.len() == 1 || covering < tips.len(),
        }
    }

    fn seals(&self) -> impl Iterator<Item = &Sealed> {
        self.0.values().filter_map(|writer| writer.last_seal.as_ref())
    }
}
