//! A map from paths to values that takes little memory.
//!
//! A few consecutive values form a *page*. A page is packed into bytes, and *opened* when a value in
//! it is read or changed. [`Pages::close`] packs the open ones again. A walk through the whole map
//! should use [`Pages::copies`], which opens none. If the map has a cache, packed pages go there.

pub(crate) mod packing;
mod saving;
mod sparse;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::iter::{once, successors};
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use cs_folder::RelPath;

use crate::base::cache::Cache;
use cs_folder::simulation::limit;
use packing::{Authors, MARKS, Packed, pack, unpack};
use saving::Bytes;
pub(crate) use saving::SavedPages;
pub(crate) use sparse::Sparse;

/// A page with more values is split. Opening a page takes a few microseconds.
const VALUES_MAX: usize = if cfg!(test) { 3 } else { 24 };

type Entry<V> = (RelPath, V);

/// A map from paths to values. Paths are never removed.
#[derive(Debug)]
pub(crate) struct Pages<V> {
    /// Page 0 has the lowest paths.
    pages: Vec<Page<V>>,
    /// The other pages, by their lowest path.
    starts: BTreeMap<Arc<RelPath>, usize>,
    /// For each mark, the entries of `starts` whose pages have values with it.
    marked: [BTreeMap<Arc<RelPath>, usize>; MARKS],
    opened: RefCell<Vec<usize>>,
    /// The two pages that were found last. Work goes through paths in order, and a rename through two places.
    found: Cell<[usize; 2]>,
    authors: Authors,
    len: usize,
    reads: Cell<u64>,
    cache: Option<Cache>,
    /// How many pages have left the cache or were added, since pages were last written.
    unsaved: usize,
}

#[derive(Debug)]
struct Page<V> {
    /// Its key in `starts`.
    start: Option<Arc<RelPath>>,
    packed: Bytes,
    /// The local parts of the values.
    local: Bytes,
    /// Whether `packed` and `local` may be out of date.
    is_changed: bool,
    open: OnceCell<Vec<Entry<V>>>,
    /// The number of the next page. The last page has 0 here.
    next: u32,
    /// For each mark, whether any of its values has it.
    marked: [bool; MARKS],
}

impl<V> Page<V> {
    fn of(entries: Vec<Entry<V>>, next: u32) -> Self {
        Self {
            start: None,
            packed: Bytes::Here(Box::default()),
            local: Bytes::Here(Box::default()),
            is_changed: true,
            open: entries.into(),
            next,
            marked: [false; MARKS],
        }
    }
}

impl<V> Default for Pages<V> {
    fn default() -> Self {
        Self {
            pages: vec![Page::of(Vec::new(), 0)],
            starts: BTreeMap::new(),
            marked: Default::default(),
            opened: vec![0].into(),
            found: Cell::default(),
            authors: Authors::default(),
            len: 0,
            reads: Cell::new(0),
            cache: None,
            unsaved: 0,
        }
    }
}

impl<V: Packed> Pages<V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns how many values were looked up or copied so far.
    pub(crate) fn reads(&self) -> u64 {
        self.reads.get()
    }

    /// Runs a check whose reads do not count.
    pub(crate) fn uncounted(&self, check: impl FnOnce()) {
        let before = self.reads.get();
        check();
        self.reads.set(before);
    }

    pub(crate) fn get(&self, path: &RelPath) -> Option<&V> {
        let entries = self.open(self.page_of(path));
        Some(&entries[entries.binary_search_by(|(own, _)| own.cmp(path)).ok()?].1)
    }

    /// Returns the values from a path on. Opens their pages.
    pub(crate) fn from(&self, from: Bound<&RelPath>) -> impl Iterator<Item = (&RelPath, &V)> + use<'_, V> {
        let page = self.page_at(from);
        let at = self.open(page).partition_point(|(path, _)| is_before(path, from));
        self.following(page).flat_map(|page| self.open(page)).skip(at).map(|(path, value)| (path, value))
    }

    /// Returns copies of the values from a path on. Opens no page.
    pub(crate) fn copies(&self, from: Bound<&RelPath>) -> impl Iterator<Item = Entry<V>> + use<'_, V> {
        let (page, from) = (self.page_at(from), from.cloned());
        let entries = self.following(page).flat_map(|page| self.copy(page));
        entries.skip_while(move |(path, _)| is_before(path, from.as_ref()))
    }

    /// Returns copies of the values with a mark from a path on. Reads only pages that have some.
    pub(crate) fn marked(&self, mark: usize, from: Option<RelPath>) -> impl Iterator<Item = Entry<V>> {
        let after = from.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.marked[mark].range::<RelPath, _>((after, Bound::Unbounded)).map(|(_, page)| *page);
        let first = once(from.as_ref().map_or(0, |from| self.page_of(from)))
            .filter(move |at| self.pages[*at].marked[mark]);
        let entries = first.chain(later).flat_map(|page| self.copy(page));
        entries.filter(move |(path, value)| value.marks()[mark] && Some(path) >= from.as_ref())
    }

    /// Lets `edit` change the value of a path. A new value has the default.
    pub(crate) fn edit(&mut self, path: &RelPath, edit: impl FnOnce(&mut V))
    where
        V: Default,
    {
        self.limit_open();
        let number = self.page_of(path);
        let found = self.open(number).binary_search_by(|(own, _)| own.cmp(path));
        let page = &mut self.pages[number];
        page.is_changed = true;
        let entries = page.open.get_mut().expect("it was just opened");
        let at = found.unwrap_or_else(|at| {
            entries.insert(at, (path.clone(), V::default()));
            self.len += 1;
            at
        });
        edit(&mut entries[at].1);
        let most = limit(VALUES_MAX, 3);
        if entries.len() > most {
            // Paths that are added in order fill their pages, also before other paths.
            let stay = (at + 1).clamp(entries.len() / 2, most);
            let rest = entries.split_off(stay);
            self.add_page(number, rest);
        }
        self.remark(number);
    }

    /// Closes all pages, if many are open.
    pub(crate) fn limit_open(&mut self) {
        if self.opened.get_mut().len() > if cfg!(test) { 2 } else { limit(V::OPEN_MAX, 2) } {
            self.close();
        }
    }

    /// Packs all open pages.
    pub(crate) fn close(&mut self) {
        for number in std::mem::take(self.opened.get_mut()) {
            let page = &mut self.pages[number];
            let Some(entries) = page.open.take().filter(|_| page.is_changed) else { continue };
            page.is_changed = false;
            let mut local = Vec::new();
            entries.iter().for_each(|(_, value)| value.pack_local(&mut local));
            let has_left_cache = page.packed.set(&pack(&mut self.authors, &entries));
            page.local.set(&local);
            self.unsaved += usize::from(has_left_cache || page.local.is_long());
        }
        if self.unsaved > limit(saving::UNSAVED_MAX, 2) {
            self.write_pages();
        }
    }

    fn unpack(&self, page: &Page<V>) -> Vec<Entry<V>> {
        let both = page.packed.get().zip(page.local.get());
        both.map(|(bytes, local)| unpack(&self.authors, &bytes, &local)).unwrap_or_default()
    }

    fn open(&self, number: usize) -> &[Entry<V>] {
        let page = &self.pages[number];
        self.reads.update(|reads| reads + 1);
        page.open.get_or_init(|| {
            self.opened.borrow_mut().push(number);
            self.unpack(page)
        })
    }

    fn copy(&self, number: usize) -> Vec<Entry<V>> {
        let page = &self.pages[number];
        let entries = page.open.get().map_or_else(|| self.unpack(page), Vec::clone);
        self.reads.update(|reads| reads + entries.len() as u64);
        entries
    }

    fn page_of(&self, path: &RelPath) -> usize {
        let [last, before] = self.found.get();
        if self.covers(last, path) {
            return last;
        }
        let search = || self.starts.range::<RelPath, _>(..=path).next_back().map_or(0, |(_, page)| *page);
        let page = if self.covers(before, path) { before } else { search() };
        self.found.set([page, last]);
        page
    }

    fn covers(&self, number: usize, path: &RelPath) -> bool {
        let Page { start, next, .. } = &self.pages[number];
        start.as_deref().is_none_or(|start| start <= path)
            && self.pages[*next as usize].start.as_deref().is_none_or(|end| path < end)
    }

    fn page_at(&self, from: Bound<&RelPath>) -> usize {
        let (Bound::Included(path) | Bound::Excluded(path)) = from else { return 0 };
        self.page_of(path)
    }

    /// Returns a page and those after it.
    fn following(&self, page: usize) -> impl Iterator<Item = usize> {
        successors(Some(page), |page| Some(self.pages[*page].next as usize).filter(|next| *next > 0))
    }

    /// Adds a page with these values after the page `before`.
    fn add_page(&mut self, before: usize, entries: Vec<Entry<V>>) {
        let number = self.pages.len();
        let next = std::mem::replace(&mut self.pages[before].next, number as u32);
        let start = Arc::new(entries[0].0.clone());
        self.starts.insert(start.clone(), number);
        self.pages.push(Page { start: Some(start), ..Page::of(entries, next) });
        self.unsaved += 1;
        self.opened.get_mut().push(number);
        self.remark(number);
    }

    /// Notes the marks of a page, after it was changed.
    fn remark(&mut self, number: usize) {
        let page = &mut self.pages[number];
        let entries = page.open.get().expect("a changed page is open");
        for (mark, pages) in self.marked.iter_mut().enumerate() {
            let is_marked = entries.iter().any(|(_, value)| value.marks()[mark]);
            match (std::mem::replace(&mut page.marked[mark], is_marked), is_marked, &page.start) {
                (false, true, Some(start)) => drop(pages.insert(start.clone(), number)),
                (true, false, Some(start)) => drop(pages.remove(start)),
                _ => {}
            }
        }
    }
}

fn is_before(path: &RelPath, from: Bound<&RelPath>) -> bool {
    !RangeBounds::<RelPath>::contains(&(from, Bound::Unbounded), path)
}

/// A map from which values can be removed. Their paths stay, and take a few bytes each.
impl<T: Packed> Pages<Option<T>> {
    pub(crate) fn value(&self, path: &RelPath) -> Option<&T> {
        self.get(path)?.as_ref()
    }

    /// Returns copies of all values. Opens no page.
    pub(crate) fn values(&self) -> impl Iterator<Item = Entry<T>> {
        self.copies(Bound::Unbounded).filter_map(|(path, value)| Some((path, value?)))
    }

    /// Sets or removes the value of a path. Returns the former one.
    pub(crate) fn replace(&mut self, path: &RelPath, mut value: Option<T>) -> Option<T> {
        if value.is_some() || self.value(path).is_some() {
            self.edit(path, |own| std::mem::swap(own, &mut value));
        }
        value
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::fmt::Debug;

    use cs_identity::{NodeId, OpId, SecretKey};
    use proptest::collection::vec as some;
    use proptest::prelude::*;

    use super::*;
    use cs_folder::{ChunkList, ChunkRef, Content};

    pub(crate) fn path() -> impl Strategy<Value = RelPath> {
        "[ab]{1,2}(/[ab-]{1,2})?".prop_map(|text| RelPath::new(text).unwrap())
    }

    pub(crate) fn content() -> impl Strategy<Value = Content> {
        let refs = some(any::<([u8; 32], u32)>().prop_map(|(id, len)| ChunkRef { id, len }), 0..3);
        let file =
            (any::<(u64, bool, i64, bool)>(), refs).prop_map(|((size, exec, mtime_ns, is_inline), refs)| {
                let chunks = if is_inline { ChunkList::Inline(refs) } else { ChunkList::Indirect(refs) };
                Content::File { size, exec, mtime_ns, chunks }
            });
        let link = some(any::<u8>(), 0..5).prop_map(|target| Content::Symlink { target });
        prop_oneof![Just(Content::Deleted), Just(Content::Dir), link, file]
    }

    pub(crate) fn id() -> impl Strategy<Value = OpId> {
        (0u8..4).prop_map(|n| OpId::from_bytes([n; 32]))
    }

    pub(crate) fn author() -> impl Strategy<Value = NodeId> {
        proptest::sample::select([1, 2, 3].map(|n| SecretKey::from_bytes([n; 32]).node_id()).to_vec())
    }

    /// Checks that pages of these values behave like a `BTreeMap`.
    pub(crate) fn check_map<V: Packed + Default + PartialEq + Debug>(value: impl Strategy<Value = V>) {
        proptest!(ProptestConfig::with_cases(64), |(steps in some((path(), value, path()), 1..60), room in 0..9000u64)| {
            let disk = cs_store::MemDisk::new();
            disk.set_capacity(Some(room));
            let cache = (room % 4 > 0).then(|| crate::base::cache::tests::cache_on(&disk));
            let (mut pages, mut map) = (Pages::in_cache(cache), BTreeMap::new());
            for (path, value, probe) in steps {
                pages.edit(&path, |own| *own = value.clone());
                map.insert(path, value);
                prop_assert_eq!((pages.len(), pages.get(&probe)), (map.len(), map.get(&probe)));
                for from in [Bound::Included(&probe), Bound::Excluded(&probe), Bound::Unbounded] {
                    let wanted = || map.range::<RelPath, _>((from, Bound::Unbounded));
                    prop_assert!(pages.copies(from).eq(wanted().map(|(path, value)| (path.clone(), value.clone()))));
                    prop_assert!(pages.from(from).eq(wanted()));
                }
                for (mark, from) in (0..MARKS).flat_map(|mark| [(mark, Some(&probe)), (mark, None)]) {
                    let is_wanted = |(path, value): &Entry<V>| Some(path) >= from && value.marks()[mark];
                    let wanted = map.clone().into_iter().filter(is_wanted);
                    prop_assert!(pages.marked(mark, from.cloned()).eq(wanted));
                }
            }
        });
    }

    impl Packed for u8 {
        fn pack(&self, _: &mut Authors, out: &mut Vec<u8>) {
            out.push(*self);
        }

        fn unpack(_: &Authors, input: &mut &[u8]) -> Option<Self> {
            input.split_off_first().copied()
        }

        fn marks(&self) -> [bool; MARKS] {
            [true; MARKS]
        }
    }

    #[derive(Clone, Default)]
    struct Waiting(Vec<OpId>);

    impl Packed for Waiting {
        fn pack(&self, _: &mut Authors, _: &mut Vec<u8>) {}

        fn unpack(_: &Authors, _: &mut &[u8]) -> Option<Self> {
            Some(Self::default())
        }

        fn pack_local(&self, out: &mut Vec<u8>) {
            packing::put_ids(&self.0, out);
        }

        fn unpack_local(&mut self, input: &mut &[u8]) -> Option<()> {
            packing::take_ids(input).map(|ids| self.0 = ids)
        }
    }

    #[test]
    fn long_local_parts_go_to_the_cache_and_short_ones_come_back() {
        let cache = crate::base::cache::tests::cache_on(&cs_store::MemDisk::new());
        let mut pages = Pages::<Waiting>::in_cache(Some(cache));
        for (count, saved) in [(0, 0..=0), (5, 28..=30), (0, 0..=0)] {
            let ids = vec![OpId::from_bytes([7; 32]); count];
            (10..100)
                .for_each(|n| pages.edit(&RelPath::new(n.to_string()).unwrap(), |it| it.0.clone_from(&ids)));
            pages.close();
            assert!(
                saved.contains(&pages.pages.iter().filter(|it| matches!(it.local, Bytes::Saved(_))).count())
            );
            assert_eq!(pages.copies(Bound::Unbounded).filter(|(_, it)| it.0 == ids).count(), 90);
        }
    }

    #[test]
    fn few_pages_stay_open_and_copies_open_none() {
        let mut pages = Pages::<u8>::default();
        let paths = (0..100).map(|n| RelPath::new(format!("{}", n * 37 % 100)).unwrap());
        paths.for_each(|path| pages.edit(&path, |value| *value = 1));
        let open = |pages: &Pages<u8>| pages.pages.iter().filter(|page| page.open.get().is_some()).count();
        assert!(open(&pages) <= 4, "{}", open(&pages));
        pages.close();
        let counts = (pages.copies(Bound::Unbounded).count(), pages.marked(0, None).count());
        assert_eq!((counts, open(&pages)), ((100, 100), 0));
    }
}
