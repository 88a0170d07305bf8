//! Moves packed pages to the cache, and takes them from a checkpoint.

use cs_identity::NodeId;

use super::packing::{Authors, Packed, unpack};
use super::{Bytes, Entry, Page, Pages};
use crate::base::cache::{Address, Cache, Held, SavedId};

/// The most changed pages that stay in memory if there is a cache. Each has about 2 kB.
pub(super) const UNSAVED_MAX: usize = if cfg!(test) { 2 } else { 1024 };

/// The authors, and the pages in their order.
pub(crate) type SavedPages = (Vec<SavedId>, Vec<Address>);

impl<V: Packed + Default> Pages<V> {
    /// Returns an empty map whose pages go to a cache.
    pub(crate) fn in_cache(cache: Option<Cache>) -> Self {
        Self { cache, ..Self::default() }
    }

    pub(crate) fn cache(&self) -> Option<Cache> {
        self.cache.clone()
    }

    /// Writes the changed pages. Returns `None` if the disk refuses one.
    pub(crate) fn save(&mut self, held: &mut Held) -> Option<SavedPages> {
        self.close();
        self.write_pages();
        let pages = self.following(0).map(|number| match &self.pages[number].packed {
            Bytes::Saved(blob) => Some(held.hold(blob)),
            Bytes::Here(_) => None,
        });
        Some((
            self.authors.0.iter().map(|it| (*it.as_bytes()).into()).collect(),
            pages.collect::<Option<_>>()?,
        ))
    }

    /// Begins to restore an empty map.
    pub(crate) fn restore_authors(&mut self, authors: &[SavedId]) -> Option<()> {
        self.authors = Authors(authors.iter().map(|it| NodeId::from_bytes(it).ok()).collect::<Option<_>>()?);
        Some(())
    }

    /// Appends the paths of a saved page with default values, and returns the saved values. If the
    /// caller sets them next, the page is not written again.
    pub(crate) fn restore_page(&mut self, held: &mut Held, address: Address) -> Option<Vec<Entry<V>>> {
        let (blob, bytes) = held.adopt(address)?;
        let entries: Vec<Entry<V>> = unpack(&self.authors, &bytes, &[]);
        let paths = entries.iter().map(|(path, _)| (path.clone(), V::default())).collect();
        if self.len == 0 {
            self.pages[0] = Page::of(paths, 0);
        } else {
            self.close();
            self.add_page(self.pages.len() - 1, paths);
        }
        self.len += entries.len();
        self.pages.last_mut()?.packed = Bytes::Saved(blob);
        Some(entries)
    }
}

impl<V> Pages<V> {
    pub(super) fn write_pages(&mut self) {
        self.unsaved = 0;
        let Some(cache) = &self.cache else { return };
        for Page { packed, .. } in &mut self.pages {
            if let Bytes::Here(bytes) = packed {
                let Some(blob) = cache.put(bytes) else { return };
                *packed = Bytes::Saved(blob);
            }
        }
    }
}
