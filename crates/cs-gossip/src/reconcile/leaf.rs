//! A sorted block of the ids of an index, in memory or in the caller's storage.

use core::any::Any;
use core::fmt;
use core::panic::RefUnwindSafe;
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
}

#[derive(Default)]
pub(super) struct Leaf {
    content: OnceLock<Content>,
    /// A copy of the ids. A change drops it.
    pub(super) stored: Option<Arc<dyn StoredIds>>,
    /// A sketch for each `Cut` that was requested. It is computed on the first request, and then
    /// follows every change.
    sketches: Mutex<Vec<Cached>>,
}

#[derive(Clone)]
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
        Self { content: Content::new(elements).into(), ..Self::default() }
    }

    pub(super) fn from_stored(stored: Arc<dyn StoredIds>) -> Self {
        Self { stored: Some(stored), ..Self::default() }
    }

    pub(super) fn elements(&self, key: &Key) -> &[Element] {
        &self.content(key).elements
    }

    pub(super) fn tails(&self, key: &Key) -> &[u32] {
        &self.content(key).tails
    }

    pub(super) fn insert(&mut self, at: usize, element: Element) {
        let Content { elements, tails } = self.change(&element);
        if elements.len() == elements.capacity() {
            elements.reserve_exact(LEAF_GROWTH);
            tails.reserve_exact(LEAF_GROWTH);
        }
        elements.insert(at, element);
        tails.insert(at, element.hash as u32);
    }

    pub(super) fn remove(&mut self, at: usize, element: &Element) {
        let Content { elements, tails } = self.change(element);
        elements.remove(at);
        tails.remove(at);
    }

    /// Frees the memory of the ids if they are stored. The sketches stay.
    pub(super) fn unload(leaf: &mut Arc<Self>) {
        if leaf.stored.is_some() && leaf.content.get().is_some() {
            Arc::make_mut(leaf).content.take();
        }
    }

    fn content(&self, key: &Key) -> &Content {
        self.content.get_or_init(|| {
            let ids = self.stored.as_ref().map(|stored| stored.read()).unwrap_or_default();
            Content::new(ids.into_iter().map(|id| Element { hash: hash_of(key, &id)[0], id }).collect())
        })
    }

    /// Notes that an element comes or goes.
    fn change(&mut self, element: &Element) -> &mut Content {
        self.toggle_sketches(element);
        self.stored = None;
        self.content.get_mut().expect("the search for the element's place has read the ids")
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
        add_powers(cut, &mut fresh, self.elements(key).iter());
        sums.iter_mut().zip(&fresh).for_each(|(sum, fresh)| *sum ^= fresh);
        sketches.push(Cached { cut, sums: fresh, toggled: Vec::new() });
        (self.elements(key).len() * depth) as u64
    }
}

impl Clone for Leaf {
    fn clone(&self) -> Self {
        let sketches = self.sketches.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Self { content: self.content.clone(), stored: self.stored.clone(), sketches: Mutex::new(sketches) }
    }
}

impl fmt::Debug for Leaf {
    /// Omits the cache, which is not part of the value.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leaf")
            .field("elements", &self.content.get().map(|it| &it.elements))
            .finish_non_exhaustive()
    }
}

/// Adds the odd powers of the short ids to `sums`. Returns the number of elements.
pub(crate) fn add_powers<'a>(
    cut: Cut,
    sums: &mut [u32],
    elements: impl Iterator<Item = &'a Element>,
) -> usize {
    let shorts: Vec<u32> = elements.map(|element| cut.short(element.hash)).collect();
    cut.field().add_odd_powers(sums, &shorts);
    shorts.len()
}

pub(super) fn hash_of(key: &Key, id: &Id) -> [u64; 4] {
    words(blake3::keyed_hash(key, id).as_bytes())
}
