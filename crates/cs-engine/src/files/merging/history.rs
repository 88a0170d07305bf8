//! Reads the stored versions of a file, also those under its earlier names.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, Departure, Origin, RelPath};
use cs_identity::{NodeId, OpId, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::files::groups::root_stated_by;
use crate::files::merging::View;
use crate::files::merging::past::{Kind, Past, Seen};
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;

/// The most names of one file whose versions are read.
pub(super) const MAX_NAMES: usize = 16;

/// Some programs save a file by removing it and writing it again. A scan may see both steps. They
/// count as one edit if they are less than this apart: half a second, in units of the hybrid clock.
const SAVING: u64 = 500 << 16;

/// Up to a minute apart, they count as an edit if most lines are the same.
const SLOW_SAVING: u64 = 60_000 << 16;

/// A stored version of a path.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) id: OpId,
    pub(super) author: NodeId,
    pub(super) clock: u64,
    /// The versions of the same path that it supersedes.
    pub(super) deps: Vec<OpId>,
    /// `None` if no key here opens it.
    pub(super) content: Option<Content>,
    pub(super) is_merge: bool,
    is_of_group: bool,
    pub(super) departure: Option<(Departure, RelPath)>,
    pub(super) origin: Option<Origin>,
}

impl Record {
    pub(super) fn is_deletion(&self) -> bool {
        self.content == Some(Content::Deleted)
    }

    pub(super) fn has_data_of(&self, other: &Self) -> bool {
        self.content.as_ref().zip(other.content.as_ref()).is_some_and(|(a, b)| a.same_data(b))
    }
}

/// The stored versions of a path.
#[derive(Debug, Default)]
pub(super) struct History(BTreeMap<OpId, Record>);

impl History {
    /// A device that finds a rename late repeats its version of the old name, with the departure.
    /// Whatever follows the first of the two came after the rename, so here it follows both.
    fn new(records: impl Iterator<Item = Record>) -> Self {
        let mut history = Self(records.map(|record| (record.id, record)).collect());
        let marks: BTreeMap<OpId, OpId> =
            history.records().filter_map(|mark| Some((history.repeated_by(mark)?, mark.id))).collect();
        for Record { id, deps, .. } in history.0.values_mut() {
            let missed = deps.iter().filter_map(|dep| marks.get(dep));
            let missed: Vec<OpId> =
                missed.filter(|mark| *mark != id && !deps.contains(mark)).copied().collect();
            deps.extend(missed);
        }
        history
    }

    /// Returns the version that `mark` repeats only to add a departure.
    fn repeated_by(&self, mark: &Record) -> Option<OpId> {
        mark.departure.as_ref()?;
        let oldest = self.before(mark).map(|dep| dep.clock).min()?;
        let since_then =
            |record: &Record| if record.clock > oldest { record.deps.clone() } else { Vec::new() };
        let is_equal = |first: &&Record| first.author == mark.author && first.content == mark.content;
        let is_after_file = |first: &&Record| {
            let before = self.reached(since_then(first), since_then);
            mark.deps.iter().any(|file| before.contains_key(file))
        };
        self.before(mark).find(|first| is_equal(first) && is_after_file(first)).map(|first| first.id)
    }

    pub(super) fn get(&self, id: &OpId) -> Option<&Record> {
        self.0.get(id)
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &Record> {
        self.0.values()
    }

    /// Returns the versions that a version supersedes directly.
    pub(super) fn before<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = &'a Record> {
        record.deps.iter().filter_map(|dep| self.0.get(dep))
    }

    /// Returns these versions and all that they supersede.
    pub(super) fn up_to(&self, versions: impl IntoIterator<Item = OpId>) -> BTreeMap<OpId, &Record> {
        self.reached(versions, |record| record.deps.clone())
    }

    /// Returns a version and all that it supersedes since the path was last free, also those of other files.
    pub(super) fn overwritten_by(&self, version: OpId) -> BTreeMap<OpId, &Record> {
        let was_free = |record: &Record| record.is_deletion() || record.departure.is_some();
        self.reached([version], |record| if was_free(record) { Vec::new() } else { record.deps.clone() })
    }

    /// Returns these versions, and all to which `deps` leads from them.
    fn reached(
        &self,
        versions: impl IntoIterator<Item = OpId>,
        deps: impl Fn(&Record) -> Vec<OpId>,
    ) -> BTreeMap<OpId, &Record> {
        let (mut found, mut next) = (BTreeMap::new(), Vec::from_iter(versions));
        while let Some(id) = next.pop() {
            if let Some(record) = self.0.get(&id)
                && found.insert(id, record).is_none()
            {
                next.extend(deps(record));
            }
        }
        found
    }

    /// Returns the versions of its own file that a version supersedes directly. It also supersedes
    /// the deletions next to them, which may be of other files.
    fn own_deps(&self, record: &Record) -> Vec<OpId> {
        let is_deletion = |dep: &OpId| self.get(dep).is_some_and(Record::is_deletion);
        let mut deps = record.deps.clone();
        if !deps.iter().all(is_deletion) {
            deps.retain(|dep| !is_deletion(dep));
        }
        deps
    }

    /// Returns the versions with which the file of `version` came to this path, and all before them.
    pub(super) fn before_arrival(&self, version: OpId) -> BTreeMap<OpId, &Record> {
        let arrives = |record: &&Record| {
            let is_marked = record.departure.is_some() || record.origin.is_some();
            // The end of a group's divergence says where its files are, also against a rename.
            let overrules = record.is_of_group
                && !record.is_merge
                && self.before(record).any(|it| it.departure.is_some() && it.is_deletion());
            !record.is_deletion() && (is_marked || overrules || self.before(record).all(Record::is_deletion))
        };
        let own = self.reached([version], |record| self.own_deps(record));
        self.up_to(own.into_values().filter(arrives).map(|record| record.id))
    }

    /// Returns how a version without an origin came from those before it.
    fn kind(&self, record: &Record) -> Kind {
        let after = |deletion: &Record| match record.clock.abs_diff(deletion.clock) {
            _ if self.before(deletion).any(|old| old.has_data_of(record)) => Kind::Edit,
            _ if deletion.departure.is_some() => Kind::OtherFile,
            ..SAVING => Kind::Edit,
            SAVING..SLOW_SAVING => Kind::Rewritten,
            _ => Kind::OtherFile,
        };
        match self
            .before(record)
            .max_by_key(|last| (!last.is_deletion(), last.departure.is_some(), last.clock))
        {
            _ if record.is_merge => Kind::Merge,
            _ if record.is_deletion() => Kind::Edit,
            _ if record.departure.is_some() => Kind::OtherFile,
            Some(last) if last.is_deletion() => after(last),
            _ => Kind::Edit,
        }
    }

    /// Returns the place of a version in the graph of its file.
    fn seen(&self, record: &Record) -> Seen {
        if let Some(Origin { parents, rename, .. }) = &record.origin {
            let kind = Kind::Moved(rename.map(|[_, new]| new));
            return Seen { clock: record.clock, deps: parents.clone(), kind };
        }
        Seen { clock: record.clock, deps: self.own_deps(record), kind: self.kind(record) }
    }
}

impl View<'_> {
    pub(super) fn history(&self, cx: &Context, path: &RelPath) -> History {
        let Some(Ok(blind)) = self.replica.keys.blind(path) else { return History::default() };
        self.history_of(&cx.store.document(&self.replica.id, &document_id(KIND_FILE, &blind)))
    }

    fn history_of(&self, operations: &[Signed<Operation>]) -> History {
        // A version whose successors were removed could seem to be the last common one.
        let linked =
            operations.iter().filter(|operation| !self.replica.prune_list.is_replaced(&operation.id()));
        History::new(linked.map(|operation| self.record(operation)))
    }

    pub(super) fn record(&self, operation: &Signed<Operation>) -> Record {
        let file = match self.replica.open_body(operation) {
            Some(Body::File(file)) => Some(file),
            _ => None,
        };
        Record {
            id: operation.id(),
            author: self.replica.members.device_of(&operation.author),
            clock: operation.clock,
            deps: self.tree.behind(&operation.deps),
            is_merge: operation.deps.len() > 1 && file.as_ref().is_some_and(|file| file.is_merge()),
            is_of_group: file.as_ref().and_then(root_stated_by).is_some(),
            departure: file.as_ref().and_then(|file| file.departure()),
            origin: file.as_ref().and_then(|file| file.origin()),
            content: file.map(|file| file.content),
        }
    }

    /// Returns the graph of the versions in `history`, and of those that they came from.
    pub(super) fn past(&self, cx: &Context, history: &History) -> Past {
        let (mut graph, mut origins) = (BTreeMap::new(), Vec::new());
        let add = |history: &History, graph: &mut BTreeMap<OpId, Seen>, origins: &mut Vec<Origin>| {
            graph.extend(history.records().map(|record| (record.id, history.seen(record))));
            origins.extend(history.records().filter_map(|record| record.origin.clone()));
        };
        add(history, &mut graph, &mut origins);
        let (mut documents, mut renames) = (BTreeSet::new(), Vec::new());
        while let Some(origin) = origins.pop() {
            renames.extend(origin.rename);
            let elsewhere = origin.parents.first().filter(|id| !graph.contains_key(id));
            if let Some(operation) = elsewhere.and_then(|id| self.replica.stored_operation(cx, id))
                && documents.len() < MAX_NAMES
                && documents.insert(operation.document)
            {
                let earlier = self.history_of(&cx.store.document(&self.replica.id, &operation.document));
                add(&earlier, &mut graph, &mut origins);
            }
        }
        for [old, new] in renames {
            // The first version under the new name may have been written before the rename was
            // found. It has no origin then.
            let is_later =
                graph.get(&old).zip(graph.get(&new)).is_some_and(|(old, new)| old.clock < new.clock);
            if let Some(first) = graph.get_mut(&new).filter(|first| is_later && !first.deps.contains(&old)) {
                (first.deps, first.kind) = (vec![old], Kind::Moved(None));
            }
        }
        Past::new(graph)
    }
}

#[cfg(test)]
mod tests {
    //! NODE-54.

    use cs_folder::ChunkList;

    use super::*;

    fn id(n: u8) -> OpId {
        OpId::from_bytes([n; 32])
    }

    /// Returns a version of one device, written after `n` seconds. The size 0 makes it a deletion.
    fn version(n: u8, deps: &[u8], size: u64) -> Record {
        let file = Content::File { size, exec: false, mtime_ns: 0, chunks: ChunkList::Inline(Vec::new()) };
        Record {
            id: id(n),
            author: cs_identity::SecretKey::from_bytes([1; 32]).node_id(),
            clock: (u64::from(n) * 1000) << 16,
            deps: deps.iter().copied().map(id).collect(),
            content: Some(if size == 0 { Content::Deleted } else { file }),
            is_merge: false,
            is_of_group: false,
            departure: None,
            origin: None,
        }
    }

    fn renamed(record: Record) -> Record {
        let to = RelPath::new("new name").expect("a path");
        Record { departure: Some((Departure::File { fingerprint: 0 }, to)), ..record }
    }

    /// The old name was free for a moment, or another file took it at once.
    #[test]
    fn a_file_that_came_after_a_rename_was_found_late_does_not_follow_that_rename() {
        for size in [0, 20] {
            let late = renamed(version(3, &[1, 2], size));
            let records = [
                version(1, &[], 10),
                version(2, &[1], size),
                late,
                version(4, &[2], 30),
                version(5, &[1], 40),
            ];
            let history = History::new(records.into_iter());
            let is_after_rename = |n| history.before_arrival(id(n)).contains_key(&id(3));
            assert_eq!([4, 5].map(is_after_rename), [true, false], "{size}");
        }
    }

    #[test]
    fn a_merge_that_supersedes_the_deletion_of_a_later_file_still_follows_its_own_rename() {
        let own =
            [version(1, &[], 10), renamed(version(2, &[1], 0)), version(5, &[1], 11), version(6, &[1], 12)];
        let later = [version(3, &[2], 20), version(4, &[3], 0), version(7, &[4, 5, 6], 13)];
        let history = History::new(own.into_iter().chain(later));
        assert_eq!(Vec::from_iter(history.before_arrival(id(7)).into_keys()), [id(1)]);
    }
}
