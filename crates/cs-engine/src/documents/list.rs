//! Lists the documents of a space, with about 50 bytes of memory for each.

use std::ops::Bound;

use cs_folder::{RelPath, is_reserved};
use cs_identity::wire::take_array;
use cs_identity::{NodeId, OpId};

use crate::base::pages::Pages;
use crate::base::pages::packing::{Authors, Packed, put_ids, take_ids};

/// All documents of a space, also the deleted ones.
#[derive(Debug, Default)]
pub(crate) struct DocumentList {
    entries: Pages<Option<Entry>>,
    /// How many documents [`DocumentList::of_users`] returns.
    count: usize,
}

impl DocumentList {
    pub(crate) fn get(&self, path: &RelPath) -> Option<&Entry> {
        self.entries.value(path)
    }

    /// Returns the documents at and below a path.
    pub(crate) fn within<'a>(&'a self, path: &'a RelPath) -> impl Iterator<Item = (&'a RelPath, &'a Entry)> {
        let within = self.entries.from(Bound::Included(path)).take_while(|(below, _)| path.holds(below));
        within.filter_map(|(path, entry)| Some((path, entry.as_ref()?)))
    }

    /// Returns the paths after this one, or all paths. Deleted documents are included.
    pub(crate) fn paths_after(&self, path: Option<&RelPath>) -> impl Iterator<Item = RelPath> {
        self.entries.copies(path.map_or(Bound::Unbounded, Bound::Excluded)).map(|(path, _)| path)
    }

    /// Returns copies of the documents that are not deleted.
    pub(crate) fn present(&self) -> impl Iterator<Item = (RelPath, Entry)> {
        self.entries.values().filter(|(_, entry)| !entry.is_gone())
    }

    /// Returns the same as [`DocumentList::present`], without the documents that cosync itself uses.
    pub(crate) fn of_users(&self) -> impl Iterator<Item = (RelPath, Entry)> {
        self.present().filter(|(path, _)| !is_reserved(path))
    }

    /// Returns how many documents [`DocumentList::of_users`] returns, without reading them.
    pub(crate) fn count_of_users(&self) -> usize {
        self.count
    }

    /// Lets `edit` add, change or remove the entry of a path.
    pub(crate) fn edit(&mut self, path: &RelPath, edit: impl FnOnce(&mut Option<Entry>)) {
        let is_of_user = !is_reserved(path);
        let counts =
            |entry: &Option<Entry>| is_of_user && entry.as_ref().is_some_and(|entry| !entry.is_gone());
        self.entries.edit(path, |entry| {
            self.count -= usize::from(counts(entry));
            edit(entry);
            self.count += usize::from(counts(entry));
        });
    }

    /// Frees the memory that reading many entries has taken.
    pub(crate) fn limit_memory(&mut self) {
        self.entries.limit_open();
    }

    /// Frees all memory that only speeds up the next reads.
    pub(crate) fn rest(&mut self) {
        self.entries.close();
    }
}

/// The facts about a document that are known without opening it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Entry {
    /// The changes that no other one replaces.
    pub(crate) heads: Vec<OpId>,
    /// The changes in `heads` that delete the document.
    pub(crate) deletions: Vec<OpId>,
    /// Whether the newest draft deletes the document. `None` if there is no draft.
    pub(crate) is_draft_gone: Option<bool>,
    /// Whether two devices have ever changed it at the same time. Only then can a *place*, a
    /// position in the JSON value, be in conflict.
    pub(crate) was_forked: bool,
    pub(crate) author: Option<NodeId>,
    /// The highest hybrid clock of its changes.
    pub(crate) clock: u64,
}

impl Entry {
    /// Whether the document is deleted. An edit that is concurrent with the deletion keeps the
    /// document.
    pub(crate) fn is_gone(&self) -> bool {
        let all_delete = || !self.heads.is_empty() && self.edits().next().is_none();
        self.is_draft_gone.unwrap_or_else(all_delete)
    }

    /// Returns the time for the document's file: that of its last change, in Unix nanoseconds.
    pub(crate) fn mtime_ns(&self) -> i64 {
        i64::try_from(self.clock >> 16).unwrap_or(0).saturating_mul(1_000_000)
    }

    /// Returns the newest changes that do not delete the document.
    pub(crate) fn edits(&self) -> impl Iterator<Item = OpId> {
        self.heads.iter().filter(|head| !self.deletions.contains(head)).copied()
    }
}

const WAS_FORKED: u8 = 1;
const HAS_AUTHOR: u8 = 2;
const HAS_DRAFT: u8 = 4;
const IS_DRAFT_GONE: u8 = 8;

impl Packed for Entry {
    fn pack(&self, authors: &mut Authors, out: &mut Vec<u8>) {
        let flags = [
            (WAS_FORKED, self.was_forked),
            (HAS_AUTHOR, self.author.is_some()),
            (HAS_DRAFT, self.is_draft_gone.is_some()),
            (IS_DRAFT_GONE, self.is_draft_gone == Some(true)),
        ];
        out.push(flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).sum());
        out.extend_from_slice(&self.clock.to_le_bytes());
        put_ids(&self.heads, out);
        put_ids(&self.deletions, out);
        self.author.iter().for_each(|author| authors.put(author, out));
    }

    fn unpack(authors: &Authors, input: &mut &[u8]) -> Option<Self> {
        let flags = *input.split_off_first()?;
        let has = |flag: u8| flags & flag > 0;
        Some(Self {
            clock: u64::from_le_bytes(take_array(input).ok()?),
            heads: take_ids(input)?,
            deletions: take_ids(input)?,
            author: if has(HAS_AUTHOR) { Some(authors.take(input)?) } else { None },
            is_draft_gone: has(HAS_DRAFT).then_some(has(IS_DRAFT_GONE)),
            was_forked: has(WAS_FORKED),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec as some;
    use proptest::option::of;
    use proptest::prelude::*;

    use super::*;
    use crate::base::pages::tests::{author, check_map, id};

    fn entry() -> impl Strategy<Value = Option<Entry>> {
        let fields = (some(id(), 0..3), some(id(), 0..3), any::<(Option<bool>, bool, u64)>(), of(author()));
        of(fields.prop_map(|(heads, deletions, (is_draft_gone, was_forked, clock), author)| Entry {
            heads,
            deletions,
            is_draft_gone,
            was_forked,
            author,
            clock,
        }))
    }

    #[test]
    fn pages_of_entries_are_an_ordered_map() {
        check_map(entry());
    }

    proptest! {
        #[test]
        fn the_count_follows_all_edits(steps in some(("(\\.cosync/)?[a-d]", entry()), 1..30)) {
            let mut list = DocumentList::default();
            for (path, entry) in steps {
                list.edit(&RelPath::new(path).unwrap(), |own| *own = entry);
                prop_assert_eq!(list.count_of_users(), list.of_users().count());
            }
        }
    }
}
