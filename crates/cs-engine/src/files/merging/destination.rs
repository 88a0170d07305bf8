//! Finds the new name of a version whose file or directory another device has renamed (NODE-54).

use std::cell::LazyCell;
use std::collections::BTreeSet;

use cs_folder::{Content, Departure, LocalChange, Origin, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::groups::root_stated_by;
use crate::files::merging::View;
use crate::files::merging::history::{History, Record};
use crate::files::merging::past::Past;
use crate::files::merging::renamed::fingerprint;
use crate::files::merging::renamed_dirs::RenamedDirs;
use crate::files::tree::{Head, PathNode};

/// The new name of a version.
pub(super) enum Destination {
    /// The renamed file has not arrived under this name.
    Unknown(RelPath),
    /// The version is not there yet. Its copy needs this origin, and supersedes `deps`.
    Free { to: RelPath, origin: Origin, deps: Vec<OpId> },
    /// The version is there.
    Reached(RelPath),
}

/// A version that is examined, with what is stored of its path.
struct Examined<'a> {
    head: &'a Head,
    history: &'a History,
    /// The versions of the path that count, without those from before the file of `head` came here.
    /// The oldest comes first.
    later: Vec<&'a Record>,
}

impl<'a> Examined<'a> {
    /// Returns the version that a deletion or a rename took from the path, if `head` is an edit of
    /// the same file.
    fn taken_by(&self, past: &Past, record: &'a Record) -> Option<&'a Record> {
        let old = self.history.before(record).filter(|old| !old.is_deletion()).min_by_key(|old| old.clock)?;
        // After a deletion, the same name may hold a different file. That must not overwrite the renamed file.
        (past.is_one_file(self.head.id, old.id) && !past.was_rewritten(self.head.id, old.id)).then_some(old)
    }
}

impl View<'_> {
    /// Returns where a version of a path belongs. `None` if it stays.
    pub(super) fn destination(
        &self,
        cx: &Context,
        dirs: &RenamedDirs,
        (path, history): (&RelPath, &History),
        head: &Head,
    ) -> Option<Destination> {
        let earlier = history.before_arrival(head.id);
        let mut later = self.counting(path, history);
        later.retain(|record| !earlier.contains_key(&record.id));
        let (it, past) = (Examined { head, history, later }, LazyCell::new(|| self.past(cx, history)));
        for mark in &it.later {
            let Some((Departure::File { fingerprint: named }, to)) = &mark.departure else { continue };
            let Some(old) = it.taken_by(&past, mark).filter(|_| !self.is_back(path, head, mark)) else {
                continue;
            };
            let there = self.history(cx, to);
            let is_new = |new: &&Record| {
                // The clock of its author may be behind.
                let is_of_old = new.origin.as_ref().is_some_and(|it| it.parents.first() == Some(&old.id));
                (is_of_old || new.clock > old.clock) && new.content.as_ref().map(fingerprint) == Some(*named)
            };
            let new = self.counting(to, &there).into_iter().filter(is_new);
            // Without inodes, a swap with the file that the rename has replaced looks like an edit.
            let is_swapped = |new: &Record| {
                head.content.size() > 0
                    && new.content.as_ref() != Some(&head.content)
                    && there.before(new).any(|it| it.content.as_ref() == Some(&head.content))
            };
            // Its author has put the old file under the new name too, so `head` is another one.
            let new = new.min_by_key(|new| new.clock.abs_diff(mark.clock));
            let replaced = there.up_to(new.filter(|it| it.author == mark.author).map(|it| it.id));
            let is_unmarked_copy = |it: &Record| {
                it.origin.is_none()
                    && it.clock > old.clock
                    && it.has_data_of(old)
                    && !replaced.contains_key(&it.id)
            };
            if head.author != mark.author
                && there.records().any(|it| it.author == head.author && is_unmarked_copy(it))
            {
                return None;
            }
            match new {
                None => return Some(Destination::Unknown(to.clone())),
                Some(new) if past.has_followed(head.id, new.id) || is_swapped(new) => {}
                Some(new) => return Some(self.arrival(&past, &it, (to, &there), Some([old, new]))),
            }
        }
        // The file stays if it has moved with its directory before, and a user has put it back.
        let is_brought_back = |last_name: &RelPath| {
            let next_name = dirs.above(self.tree, path).and_then(|(dir, it)| path.moved(&dir, &it.to));
            let mut departures = earlier.values().filter_map(|record| record.departure.as_ref());
            departures.any(|(_, to)| to == last_name || Some(to) == next_name.as_ref())
        };
        let view = crate::files::View::new(self.tree, self.replica);
        // A working file stays with its repository, which may be a clone that has taken the old name.
        let root = || root_stated_by(&self.replica.stored_version(cx, &head.id)?);
        let (to, renaming) = dirs
            .resolve_replaced(cx, view, path, head)
            .filter(|_| !root().is_some_and(|root| self.tree.has(&root)))
            .or_else(|| dirs.resolve(cx, view, path, head).filter(|(to, _)| !is_brought_back(to)))?;
        let arrival = earlier.values().max_by_key(|it| it.clock);
        if arrival.and_then(|it| it.departure.as_ref()).is_some_and(|(_, other)| *other == to) {
            // It has taken the place of the file that went there.
            return None;
        }
        let (there, renaming) =
            (self.history(cx, &to), self.record(&self.replica.stored_operation(cx, &renaming)?));
        // A file that was saved again before a scan saw the rename of its directory has no mark.
        let is_with_it = |record: &&Record| record.author == renaming.author && record.clock < renaming.clock;
        let deletions = it.later.iter().copied().filter(is_with_it).filter(|record| record.is_deletion());
        let old = deletions.filter_map(|deletion| it.taken_by(&past, deletion)).next();
        let new = self.counting(&to, &there).into_iter().filter(is_with_it).find(|new| !new.is_deletion());
        let rename = old.zip(new).filter(|(old, new)| old.clock < new.clock).map(<[_; 2]>::from);
        Some(self.arrival(&past, &it, (&to, &there), rename))
    }

    /// Whether the author of a departure has brought the very content of `head` back to its path since.
    fn is_back(&self, path: &RelPath, head: &Head, departure: &Record) -> bool {
        let heads = self.tree.node(path).map(PathNode::heads).unwrap_or_default();
        let is_later =
            |it: &&Head| it.id != head.id && it.author == departure.author && it.clock > departure.clock;
        heads.iter().filter(is_later).any(|it| it.content.size() > 0 && it.content == head.content)
    }

    /// Returns how a version gets to the path `to`. `rename` has the last version of its file under
    /// the old name, and the first one under the new name.
    fn arrival(
        &self,
        past: &Past,
        Examined { head, history, .. }: &Examined<'_>,
        (to, there): (&RelPath, &History),
        rename: Option<[&Record; 2]>,
    ) -> Destination {
        let (within, node) = (past.within(head.id), self.tree.node(to));
        let copies: Vec<(&Record, OpId)> = (self.counting(to, there).into_iter())
            .filter_map(|copy| Some((copy, *copy.origin.as_ref()?.parents.first()?)))
            .collect();
        // An equal version is not enough: it may be about to leave for this path.
        if copies.iter().any(|(copy, of)| *of == head.id && copy.content.as_ref() == Some(&head.content)) {
            return Destination::Reached(to.clone());
        }
        // The copy supersedes what its author has seen under the old name, unless it has seen that leave.
        let had_left = |of: &OpId| {
            let mut seen = within.iter().filter_map(|id| history.get(id));
            !past.is_one_file(head.id, *of)
                && seen.any(|it| it.is_deletion() && it.departure.is_some() && it.deps.contains(of))
        };
        let is_seen = |(copy, of): &&(&Record, OpId)| {
            within.contains(of)
                && history.get(of).is_some_and(|original| original.has_data_of(copy))
                && !had_left(of)
        };
        let mut deps = BTreeSet::from_iter(copies.iter().rfind(is_seen).map(|(copy, _)| copy.id));
        deps.extend(
            rename
                .filter(|[old, new]| within.contains(&old.id) && old.has_data_of(new))
                .map(|[_, new]| new.id),
        );
        let parents = std::iter::once(head.id).chain(deps.iter().copied()).collect();
        // Another file may have been renamed over the one that was here.
        let replaced = history.overwritten_by(head.id);
        let is_replaced =
            |(copy, of): &&(&Record, OpId)| replaced.get(of).is_some_and(|it| it.has_data_of(copy));
        deps.extend(copies.iter().rfind(is_replaced).filter(|_| deps.is_empty()).map(|(copy, _)| copy.id));
        if deps.is_empty() && rename.is_none() {
            deps.extend(node.filter(|node| node.is_gone()).map(PathNode::winning).unwrap_or_default());
        }
        let origin = Origin::new(parents, rename.map(|pair| pair.map(|record| record.id)));
        Destination::Free { to: to.clone(), origin, deps: deps.into_iter().collect() }
    }

    /// Returns the winner at `to` and the version that it is a copy of, if that has won against `loser` under
    /// the old name.
    pub(super) fn arrived_winner(
        &self,
        cx: &Context,
        history: &History,
        loser: &Head,
        to: &RelPath,
    ) -> Option<(&Head, OpId)> {
        let winner = self.tree.node(to)?.winner()?;
        let copy = self.record(&self.replica.stored_operation(cx, &winner.id)?);
        let original = history.get(copy.origin.as_ref()?.parents.first()?)?;
        let has_won = (original.clock, original.id) > (loser.clock, loser.id)
            && original.has_data_of(&copy)
            && !winner.content.same_data(&loser.content);
        has_won.then_some((winner, original.id))
    }

    /// Returns the versions of a path that count, the oldest first.
    fn counting<'a>(&self, path: &RelPath, history: &'a History) -> Vec<&'a Record> {
        let heads = self.tree.node(path).map(PathNode::heads).unwrap_or_default();
        let mut records: Vec<&Record> =
            history.up_to(heads.iter().map(|head| head.id)).into_values().collect();
        records.sort_by_key(|record| (record.clock, record.id));
        records
    }

    /// Turns an edit into a new file, if the edited file is also in the folder under a new name.
    /// The old name shows it for as long as its next content cannot be fetched. So the user has
    /// seen two files, and meant this one.
    pub(crate) fn part_from_renamed(&self, cx: &Context, edit: &mut LocalChange) {
        let heads = self.tree.node(&edit.path).map(PathNode::heads).unwrap_or_default();
        if edit.content == Content::Deleted || heads.iter().any(|head| edit.base.contains(&head.id)) {
            return;
        }
        let new = crate::files::View::new(self.tree, self.replica)
            .new_name_of_held(cx, &edit.path)
            .and_then(|(name, _)| self.tree.node(&name));
        if new.is_some_and(|node| !node.on_disk.is_empty()) {
            edit.base = heads.iter().filter(|it| it.content == Content::Deleted).map(|it| it.id).collect();
        }
    }
}
