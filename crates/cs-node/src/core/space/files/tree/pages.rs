//! The nodes of a tree in path order, in little memory.
//!
//! A few consecutive nodes form a *page*. A page is packed into bytes, and *opened* when a node in
//! it is read or changed. [`Pages::close`] packs the open ones again. A walk through the whole tree
//! should use [`Pages::copies`], which opens none.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::iter::{once, successors};
use std::ops::Bound;

use super::packing::Packer;
use super::{Need, Node};
use crate::folder::RelPath;

/// A page with more nodes is split. Opening a page takes a few microseconds.
const NODES_MAX: usize = if cfg!(test) { 3 } else { 24 };

/// [`Pages::limit_open`] lets this many pages stay open, which take about 2 MB.
const OPEN_MAX: usize = if cfg!(test) { 2 } else { 256 };

type Entry = (RelPath, Node);

/// A map from paths to nodes. Nodes are never removed.
#[derive(Debug)]
pub(crate) struct Pages {
    /// Page 0 has the lowest paths.
    pages: Vec<Page>,
    /// The other pages, by their lowest path.
    starts: BTreeMap<RelPath, usize>,
    /// The entries of `starts` whose pages have unsettled nodes.
    unsettled: BTreeMap<RelPath, usize>,
    opened: RefCell<Vec<usize>>,
    packer: Packer,
    len: usize,
}

#[derive(Debug)]
struct Page {
    packed: Box<[u8]>,
    /// Whether `packed` is out of date.
    is_changed: bool,
    open: OnceCell<Vec<Entry>>,
    /// The number of the next page. The last page has 0 here.
    next: u32,
    /// How many of its nodes are unsettled.
    unsettled: u16,
}

impl Page {
    fn of(entries: Vec<Entry>, next: u32) -> Self {
        Self { packed: Box::default(), is_changed: true, open: entries.into(), next, unsettled: 0 }
    }
}

impl Default for Pages {
    fn default() -> Self {
        Self {
            pages: vec![Page::of(Vec::new(), 0)],
            starts: BTreeMap::new(),
            unsettled: BTreeMap::new(),
            opened: vec![0].into(),
            packer: Packer::default(),
            len: 0,
        }
    }
}

impl Pages {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, path: &RelPath) -> Option<&Node> {
        let entries = self.open(self.page_of(path));
        Some(&entries[entries.binary_search_by(|(own, _)| own.cmp(path)).ok()?].1)
    }

    /// Returns the nodes from a path on. Opens their pages.
    pub(crate) fn from(&self, from: Bound<&RelPath>) -> impl Iterator<Item = (&RelPath, &Node)> + use<'_> {
        let (page, at) = self.find(from);
        self.following(page).flat_map(|page| self.open(page)).skip(at).map(|(path, node)| (path, node))
    }

    /// Returns copies of the nodes from a path on. Opens only the first page.
    pub(crate) fn copies(&self, from: Bound<&RelPath>) -> impl Iterator<Item = Entry> + use<'_> {
        let (page, at) = self.find(from);
        self.following(page).flat_map(|page| self.copy(page)).skip(at)
    }

    /// Returns copies of the unsettled nodes from a path on. Reads only pages that have some.
    pub(crate) fn unsettled(&self, from: Option<&RelPath>) -> impl Iterator<Item = Entry> {
        let after = from.map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.unsettled.range::<RelPath, _>((after, Bound::Unbounded)).map(|(_, page)| *page);
        let first =
            once(from.map_or(0, |from| self.page_of(from))).filter(|at| self.pages[*at].unsettled > 0);
        let entries = first.chain(later).flat_map(|page| self.copy(page));
        entries.filter(move |(path, node)| node.need == Need::Change && Some(path) >= from)
    }

    /// Lets `edit` change the node of a path. A new node is empty.
    pub(crate) fn edit(&mut self, path: &RelPath, edit: impl FnOnce(&mut Node)) {
        self.limit_open();
        let number = self.page_of(path);
        let found = self.open(number).binary_search_by(|(own, _)| own.cmp(path));
        let page = &mut self.pages[number];
        page.is_changed = true;
        let entries = page.open.get_mut().expect("it was just opened");
        let at = found.unwrap_or_else(|at| {
            entries.insert(at, (path.clone(), Node::default()));
            self.len += 1;
            at
        });
        edit(&mut entries[at].1);
        if entries.len() > NODES_MAX {
            // Paths that are added in order fill their pages.
            let stay = if at == NODES_MAX { at } else { entries.len() / 2 };
            let rest = entries.split_off(stay);
            self.add_page(number, rest);
        }
        self.recount(number);
    }

    /// Closes all pages, if many are open.
    pub(crate) fn limit_open(&mut self) {
        if self.opened.get_mut().len() > OPEN_MAX {
            self.close();
        }
    }

    /// Packs all open pages.
    pub(crate) fn close(&mut self) {
        for number in std::mem::take(self.opened.get_mut()) {
            let page = &mut self.pages[number];
            let Some(entries) = page.open.take().filter(|_| page.is_changed) else { continue };
            page.is_changed = false;
            match self.packer.pack(&entries) {
                // A start changes every page. New allocations would leave the old ones as holes.
                bytes if bytes.len() == page.packed.len() => page.packed.copy_from_slice(&bytes),
                bytes => page.packed = bytes.as_slice().into(),
            }
        }
    }

    fn open(&self, number: usize) -> &[Entry] {
        let page = &self.pages[number];
        page.open.get_or_init(|| {
            self.opened.borrow_mut().push(number);
            self.packer.unpack(&page.packed)
        })
    }

    fn copy(&self, number: usize) -> Vec<Entry> {
        let Page { packed, open, .. } = &self.pages[number];
        open.get().map_or_else(|| self.packer.unpack(packed), Vec::clone)
    }

    fn page_of(&self, path: &RelPath) -> usize {
        self.starts.range(..=path).next_back().map_or(0, |(_, page)| *page)
    }

    /// Returns the page of a bound, and how many of its nodes are before the bound.
    fn find(&self, from: Bound<&RelPath>) -> (usize, usize) {
        let (Bound::Included(path) | Bound::Excluded(path)) = from else { return (0, 0) };
        let is_before = |(own, _): &Entry| own < path || Bound::Excluded(own) == from;
        let page = self.page_of(path);
        (page, self.open(page).partition_point(is_before))
    }

    /// Returns a page and those after it.
    fn following(&self, page: usize) -> impl Iterator<Item = usize> + use<'_> {
        successors(Some(page), |page| Some(self.pages[*page].next as usize).filter(|next| *next > 0))
    }

    /// Adds a page with these nodes after the page `before`.
    fn add_page(&mut self, before: usize, entries: Vec<Entry>) {
        let number = self.pages.len();
        let next = std::mem::replace(&mut self.pages[before].next, number as u32);
        self.starts.insert(entries[0].0.clone(), number);
        self.pages.push(Page::of(entries, next));
        self.opened.get_mut().push(number);
        self.recount(number);
    }

    /// Counts the unsettled nodes of a page, after it was changed.
    fn recount(&mut self, number: usize) {
        let page = &mut self.pages[number];
        let entries = page.open.get().expect("a changed page is open");
        let count = entries.iter().filter(|(_, node)| node.need == Need::Change).count() as u16;
        // Every page but the first begins with the path that it has in `starts`.
        let (start, _) = &entries[0];
        match (std::mem::replace(&mut page.unsettled, count), count) {
            (0, 1..) if number > 0 => drop(self.unsettled.insert(start.clone(), number)),
            (1.., 0) => drop(self.unsettled.remove(start)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use cs_identity::{OpId, SecretKey};
    use proptest::collection::vec as some;
    use proptest::prelude::*;

    use super::*;
    use crate::core::space::files::tree::Head;
    use crate::folder::{ChunkList, ChunkRef, Content};

    fn path() -> impl Strategy<Value = RelPath> {
        "[ab]{1,2}(/[ab-]{1,2})?".prop_map(|text| RelPath::new(text).unwrap())
    }

    fn content() -> impl Strategy<Value = Content> {
        let refs = some(any::<([u8; 32], u32)>().prop_map(|(id, len)| ChunkRef { id, len }), 0..3);
        let file =
            (any::<(u64, bool, i64, bool)>(), refs).prop_map(|((size, exec, mtime_ns, is_inline), refs)| {
                let chunks = if is_inline { ChunkList::Inline(refs) } else { ChunkList::Indirect(refs) };
                Content::File { size, exec, mtime_ns, chunks }
            });
        let link = some(any::<u8>(), 0..5).prop_map(|target| Content::Symlink { target });
        prop_oneof![Just(Content::Deleted), Just(Content::Dir), link, file]
    }

    fn node() -> impl Strategy<Value = Node> {
        let id = || (0u8..4).prop_map(|n| OpId::from_bytes([n; 32]));
        let authors = [1, 2, 3].map(|n| SecretKey::from_bytes([n; 32]).node_id());
        let head =
            (id(), 0usize..3, any::<u64>(), content()).prop_map(move |(id, author, clock, content)| Head {
                id,
                author: authors[author],
                clock,
                content,
            });
        (some(head, 0..3), some(id(), 0..3), 0usize..3).prop_map(|(heads, on_disk, need)| Node {
            heads,
            on_disk,
            need: Need::ALL[need],
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn pages_are_an_ordered_map(steps in some((path(), node(), path()), 1..60)) {
            let (mut pages, mut map) = (Pages::default(), BTreeMap::new());
            for (path, node, probe) in steps {
                pages.edit(&path, |own| *own = node.clone());
                map.insert(path, node);
                prop_assert_eq!((pages.len(), pages.get(&probe)), (map.len(), map.get(&probe)));
                for from in [Bound::Included(&probe), Bound::Excluded(&probe), Bound::Unbounded] {
                    let wanted = || map.range::<RelPath, _>((from, Bound::Unbounded));
                    prop_assert!(pages.copies(from).eq(wanted().map(|(path, node)| (path.clone(), node.clone()))));
                    prop_assert!(pages.from(from).eq(wanted()));
                }
                for from in [Some(&probe), None] {
                    let wanted = map.iter().filter(|(path, node)| Some(*path) >= from && node.need == Need::Change);
                    prop_assert!(pages.unsettled(from).eq(wanted.map(|(path, node)| (path.clone(), node.clone()))));
                }
            }
        }
    }

    #[test]
    fn few_pages_stay_open_and_copies_open_none() {
        let mut pages = Pages::default();
        let paths = (0..100).map(|n| RelPath::new(format!("{}", n * 37 % 100)).unwrap());
        paths.for_each(|path| pages.edit(&path, |node| node.need = Need::Change));
        let open = |pages: &Pages| pages.pages.iter().filter(|page| page.open.get().is_some()).count();
        assert!(open(&pages) <= OPEN_MAX + 2, "{}", open(&pages));
        pages.close();
        let counts = (pages.copies(Bound::Unbounded).count(), pages.unsettled(None).count());
        assert_eq!((counts, open(&pages)), ((100, 100), 0));
    }
}
