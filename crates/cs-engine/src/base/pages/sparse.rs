//! Values for some paths, which may be all paths of a folder for a while.

use std::ops::Bound;

use cs_folder::RelPath;

use super::packing::Packed;
use super::{Entry, Pages, SavedPages};
use crate::base::cache::{Cache, Held};

/// How many values [`Sparse::update`] copies at a time.
const STEP: usize = if cfg!(test) { 2 } else { 240 };

/// A map in pages that takes no room once its last value is removed.
#[derive(Debug)]
pub(crate) struct Sparse<T> {
    pages: Pages<Option<T>>,
    len: usize,
}

impl<T> Default for Sparse<T> {
    fn default() -> Self {
        Self { pages: Pages::default(), len: 0 }
    }
}

impl<T: Packed> Sparse<T> {
    /// Lets the pages go to a cache from now on, if there are many.
    pub(crate) fn spill_to(&mut self, cache: Option<Cache>) {
        self.pages.cache = cache;
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn get(&self, path: &RelPath) -> Option<&T> {
        self.pages.value(path)
    }

    /// Returns copies of all values, in the order of their paths.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Entry<T>> {
        self.pages.values()
    }

    /// Returns those from a path on.
    pub(crate) fn from(&self, first: Option<RelPath>) -> impl Iterator<Item = Entry<T>> {
        let all = self.pages.copies(first.as_ref().map_or(Bound::Unbounded, Bound::Included));
        all.filter_map(|(path, value)| Some((path, value?)))
    }

    /// Sets or removes the value of a path. Returns the former one.
    pub(crate) fn replace(&mut self, path: &RelPath, value: Option<T>) -> Option<T> {
        self.pages.limit_open();
        self.len += usize::from(value.is_some());
        let former = self.pages.replace(path, value)?;
        self.len -= 1;
        if self.is_empty() {
            self.pages = Pages::in_cache(self.pages.cache());
        }
        Some(former)
    }

    /// Replaces or removes each value, in the order of their paths.
    pub(crate) fn update(&mut self, mut new: impl FnMut(&RelPath, &T) -> Option<T>)
    where
        T: PartialEq,
    {
        let mut next = Some(Bound::Unbounded);
        while let Some(from) = next {
            let some = Vec::from_iter(self.pages.copies(from.as_ref()).take(STEP));
            next = some.last().map(|(path, _)| Bound::Excluded(path.clone()));
            for (path, old) in some {
                let new = old.as_ref().and_then(|old| new(&path, old));
                if new != old {
                    self.replace(&path, new);
                }
            }
        }
    }

    /// Frees the memory that reading many paths has taken.
    pub(crate) fn limit_memory(&mut self) {
        self.pages.limit_open();
    }

    pub(crate) fn save(&mut self, held: &mut Held) -> Option<SavedPages> {
        self.spill_to(Some(held.cache.clone()));
        self.pages.save(held)
    }

    pub(crate) fn restored(held: &mut Held, (authors, pages): SavedPages) -> Option<Self> {
        let mut all = Self { pages: Pages::in_cache(Some(held.cache.clone())), len: 0 };
        all.pages.restore_authors(&authors)?;
        for page in pages {
            all.pages.restore_page(held, page)?.into_iter().for_each(|(path, it)| _ = all.replace(&path, it));
        }
        Some(all)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec as some;
    use proptest::prelude::*;

    use super::*;
    use crate::base::cache::tests::cache_on;
    use crate::base::pages::tests::path;

    proptest! {
        #[test]
        fn it_is_a_map_that_survives_a_restart_and_ends_empty(steps in some((path(), any::<Option<u8>>()), 0..60)) {
            let (mut sparse, mut map, disk) = (Sparse::default(), BTreeMap::new(), cs_store::MemDisk::new());
            for (path, value) in steps {
                prop_assert_eq!(sparse.replace(&path, value), map.remove(&path));
                map.extend(value.map(|value| (path, value)));
            }
            sparse.update(|_, value| value.checked_sub(100));
            let saved = sparse.save(&mut Held::new(&cache_on(&disk))).unwrap();
            let mut sparse = Sparse::<u8>::restored(&mut Held::new(&cache_on(&disk)), saved).unwrap();
            let left = Vec::from_iter(map.into_iter().filter_map(|(path, it)| Some((path, it.checked_sub(100)?))));
            prop_assert_eq!((sparse.len(), Vec::from_iter(sparse.iter())), (left.len(), left));
            sparse.update(|_, _| None);
            prop_assert_eq!(sparse.pages.len(), 0);
        }
    }
}
