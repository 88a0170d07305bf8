//! A sorted block of the ids of an index, in memory or in the caller's storage.

use core::any::Any;
use core::fmt;
use core::panic::RefUnwindSafe;
use std::borrow::Cow;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use crate::reconcile::Id;
use crate::reconcile::element::{Cut, Element};
use crate::reconcile::fingerprint::words;

/// A full leaf gets room for this many more ids. Doubling would leave half of the memory unused.
const LEAF_GROWTH: usize = 16;
/// Maximum number of sketches that one leaf caches, each of at most 384 bytes.
const CACHED: usize = 6;
/// A cached sketch takes this many changes at once. That takes about as long as one change alone.
const TOGGLED_MAX: usize = 8;
/// The numbers of syndromes that a leaf caches. A request is rounded up to one of them, so the
/// cache can also serve the next request.
const DEPTHS: [usize; 4] = [8, 32, 64, 96];

/// The key of the hashes of an index.
type Key = [u8; 32];

/// Up to 256 ids of an [`Index`](super::Index) that the caller keeps, usually on a disk.
pub trait StoredIds: Any + Send + Sync + RefUnwindSafe {
    /// Returns the ids in their original order. If they are lost, return none, and stop using the
    /// index: its answers are wrong from then on.
    fn read(&self) -> Vec<Id>;

    /// Returns whether this id is at this position, if that is faster than [`Self::read`]. `false` is always allowed.
    fn has_at(&self, position: usize, id: &Id) -> bool {
        let _ = (position, id);
        false
    }
}

#[derive(Default)]
pub(super) struct Leaf {
    /// The ids that are not stored.
    own: Content,
    stored: Option<Stored>,
    /// A sketch for each `Cut` that was requested. It is computed on the first request, and then
    /// follows every change.
    sketches: Mutex<Vec<Cached>>,
}

/// Ids in the caller's storage. Their hashes stay in memory from the first read to the next `unload`.
#[derive(Clone)]
struct Stored {
    copy: Arc<dyn StoredIds>,
    hashes: OnceLock<Arc<[u64]>>,
    /// The ids, if they were asked to stay too.
    loaded: OnceLock<Arc<[Id]>>,
}

impl Stored {
    fn ids(&self) -> Cow<'_, [Id]> {
        self.loaded.get().map_or_else(|| self.copy.read().into(), |ids| Cow::Borrowed(&**ids))
    }

    fn load(&self) -> &[Id] {
        self.loaded.get_or_init(|| self.copy.read().into())
    }

    fn hashes(&self, key: &Key) -> &[u64] {
        self.hashes.get().map_or_else(|| self.hashes_of(key, &self.ids()), AsRef::as_ref)
    }

    fn hashes_of(&self, key: &Key, ids: &[Id]) -> &[u64] {
        self.hashes.get_or_init(|| ids.iter().map(|id| hash_of(key, id)[0]).collect())
    }
}

#[derive(Clone, Default)]
struct Content {
    elements: Vec<Element>,
    /// The last 32 bits of each hash, stored together so that a search reads little memory.
    tails: Vec<u32>,
}

impl Content {
    fn new(elements: Vec<Element>) -> Self {
        Self { tails: elements.iter().map(|element| element.hash as u32).collect(), elements }
    }
}

/// The syndromes of a leaf for one `Cut`.
#[derive(Clone)]
struct Cached {
    cut: Cut,
    sums: Vec<u32>,
    /// Short ids that were added or removed, and are not in `sums` yet.
    toggled: Vec<u32>,
}

impl Cached {
    fn toggle(&mut self, element: &Element) {
        self.toggled.push(self.cut.short(element.hash));
        if self.toggled.len() == TOGGLED_MAX {
            self.catch_up();
        }
    }

    fn catch_up(&mut self) {
        self.cut.field().add_odd_powers(&mut self.sums, &std::mem::take(&mut self.toggled));
    }
}

impl Leaf {
    pub(super) fn new(elements: Vec<Element>) -> Self {
        Self { own: Content::new(elements), ..Self::default() }
    }

    pub(super) fn from_stored(copy: Arc<dyn StoredIds>) -> Self {
        Self {
            stored: Some(Stored { copy, hashes: OnceLock::new(), loaded: OnceLock::new() }),
            ..Self::default()
        }
    }

    pub(super) fn len(&self, key: &Key) -> usize {
        self.unstored() + self.stored.as_ref().map_or(0, |stored| stored.hashes(key).len())
    }

    pub(super) fn unstored(&self) -> usize {
        self.own.elements.len()
    }

    pub(super) fn copy(&self) -> Option<Arc<dyn StoredIds>> {
        self.stored.as_ref().map(|stored| Arc::clone(&stored.copy))
    }

    /// Returns all elements in order. Keeps no stored id in memory.
    pub(super) fn elements(&self, key: &Key) -> Cow<'_, [Element]> {
        let Some(stored) = &self.stored else { return Cow::Borrowed(&self.own.elements) };
        let ids = stored.ids();
        let old = stored.hashes_of(key, &ids).iter().zip(&*ids).map(|(&hash, &id)| Element { hash, id });
        let mut all = Vec::from_iter(old.chain(self.own.elements.iter().copied()));
        // The stable sort merges the two runs.
        all.sort();
        all.into()
    }

    /// Returns the hashes of all elements, in no order. Reads no id while they are in memory.
    pub(super) fn hashes(&self, key: &Key) -> impl Iterator<Item = u64> {
        let stored = self.stored.as_ref().map_or(&[][..], |stored| stored.hashes(key));
        stored.iter().copied().chain(self.own.elements.iter().map(|it| it.hash))
    }

    /// Returns all ids in order, and keeps them in memory.
    pub(super) fn ids(&self, key: &Key) -> impl Iterator<Item = &Id> {
        let old = self.stored.iter().flat_map(|it| it.hashes_of(key, it.load()).iter().zip(it.load()));
        let mut all = Vec::from_iter(old.chain(self.own.elements.iter().map(|it| (&it.hash, &it.id))));
        all.sort();
        all.into_iter().map(|(_, id)| id)
    }

    /// Looks for an element. Reads the ids only if its hash is here, and keeps them if `may_load`.
    pub(super) fn contains(&self, key: &Key, element: &Element, may_load: bool) -> bool {
        let is_in = |stored: &Stored| {
            let hashes = stored.hashes(key);
            let from = hashes.partition_point(|hash| *hash < element.hash);
            let ids = || if may_load { stored.load().into() } else { stored.ids() };
            let is_there =
                || !may_load && stored.loaded.get().is_none() && stored.copy.has_at(from, &element.id);
            hashes.get(from) == Some(&element.hash)
                && (is_there() || ids().iter().skip(from).any(|id| *id == element.id))
        };
        self.own.elements.binary_search(element).is_ok() || self.stored.as_ref().is_some_and(is_in)
    }

    /// Returns the elements whose last 32 hash bits satisfy `passes`, in order.
    pub(super) fn with_tails(&self, key: &Key, passes: impl Fn(u32) -> bool) -> Vec<Element> {
        if self.stored.as_ref().is_some_and(|it| it.hashes(key).iter().any(|hash| passes(*hash as u32))) {
            return self.elements(key).iter().filter(|it| passes(it.hash as u32)).copied().collect();
        }
        let own = self.own.tails.iter().zip(&self.own.elements);
        own.filter(|(tail, _)| passes(**tail)).map(|(_, element)| *element).collect()
    }

    /// Adds an element that is not here.
    pub(super) fn insert(&mut self, element: Element) {
        self.toggle_sketches(&element);
        let Content { elements, tails } = &mut self.own;
        if elements.len() == elements.capacity() {
            elements.reserve_exact(LEAF_GROWTH);
            tails.reserve_exact(LEAF_GROWTH);
        }
        let at = elements.partition_point(|other| *other < element);
        elements.insert(at, element);
        tails.insert(at, element.hash as u32);
    }

    pub(super) fn remove(&mut self, key: &Key, element: &Element) {
        if let Cow::Owned(all) = self.elements(key) {
            (self.own, self.stored) = (Content::new(all), None);
        }
        let Ok(at) = self.own.elements.binary_search(element) else { return };
        self.toggle_sketches(element);
        self.own.elements.remove(at);
        self.own.tails.remove(at);
    }

    /// Moves all ids to the copy that `keep` makes of them.
    pub(super) fn store(
        &mut self,
        key: &Key,
        keep: impl FnOnce(&[Id]) -> Option<Arc<dyn StoredIds>>,
    ) -> Option<()> {
        let (hashes, ids): (Vec<u64>, Vec<Id>) = self.elements(key).iter().map(|it| (it.hash, it.id)).unzip();
        let hashes = OnceLock::from(Arc::from(hashes));
        self.stored = Some(Stored { copy: keep(&ids)?, hashes, loaded: OnceLock::new() });
        self.own = Content::default();
        Some(())
    }

    /// Frees the memory of the stored ids and of their hashes. The newest sketch stays.
    pub(super) fn unload(leaf: &mut Arc<Self>) {
        if leaf.stored.as_ref().is_some_and(|stored| stored.hashes.get().is_some()) {
            let Self { stored, sketches, .. } = Arc::make_mut(leaf);
            stored.iter_mut().for_each(|stored| (stored.hashes, stored.loaded) = Default::default());
            let sketches = sketches.get_mut().unwrap_or_else(PoisonError::into_inner);
            *sketches = sketches.split_off(sketches.len().saturating_sub(1));
        }
    }

    fn toggle_sketches(&mut self, element: &Element) {
        for cached in self.sketches.get_mut().unwrap_or_else(PoisonError::into_inner) {
            cached.toggle(element);
        }
    }

    /// Adds the syndromes of all elements to `sums`. Returns how many multiplications that took.
    pub(super) fn add_sketch(&self, key: &Key, cut: Cut, sums: &mut [u32]) -> u64 {
        let mut sketches = self.sketches.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = sketches.iter_mut().find(|it| it.cut == cut && it.sums.len() >= sums.len()) {
            known.catch_up();
            sums.iter_mut().zip(&known.sums).for_each(|(sum, known)| *sum ^= known);
            return 0;
        }
        sketches.retain(|cached| cached.cut != cut);
        if sketches.len() >= CACHED {
            sketches.remove(0);
        }
        let depth = DEPTHS.into_iter().find(|depth| *depth >= sums.len()).unwrap_or(sums.len());
        let mut fresh = vec![0; depth];
        add_powers(cut, &mut fresh, self.hashes(key));
        sums.iter_mut().zip(&fresh).for_each(|(sum, fresh)| *sum ^= fresh);
        sketches.push(Cached { cut, sums: fresh, toggled: Vec::new() });
        (self.len(key) * depth) as u64
    }
}

impl Clone for Leaf {
    fn clone(&self) -> Self {
        let sketches = self.sketches.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Self { own: self.own.clone(), stored: self.stored.clone(), sketches: Mutex::new(sketches) }
    }
}

impl fmt::Debug for Leaf {
    /// Omits the cache, which is not part of the value.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leaf").field("elements", &self.own.elements).finish_non_exhaustive()
    }
}

/// Adds the odd powers of the short ids to `sums`. Returns the number of elements.
pub(crate) fn add_powers(cut: Cut, sums: &mut [u32], hashes: impl Iterator<Item = u64>) -> usize {
    let shorts: Vec<u32> = hashes.map(|hash| cut.short(hash)).collect();
    cut.field().add_odd_powers(sums, &shorts);
    shorts.len()
}

pub(super) fn hash_of(key: &Key, id: &Id) -> [u64; 4] {
    words(blake3::keyed_hash(key, id).as_bytes())
}
