//! Moves packed pages to the cache, and takes them from a checkpoint.

use std::borrow::Cow;

use cs_identity::NodeId;

use super::packing::{Authors, Packed, unpack};
use super::{Entry, Page, Pages};
use crate::base::cache::{Address, Blob, Cache, Held, SavedId};

/// The most changed pages that stay in memory if there is a cache. Each has about 2 kB.
pub(super) const UNSAVED_MAX: usize = if cfg!(test) { 2 } else { 1024 };

/// The authors, and the pages in their order.
pub(crate) type SavedPages = (Vec<SavedId>, Vec<Address>);

/// A part of a packed page.
#[derive(Debug)]
pub(super) enum Bytes {
    Here(Box<[u8]>),
    Saved(Blob),
}

impl Bytes {
    pub(super) fn get(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Self::Here(bytes) => Some(Cow::Borrowed(bytes)),
            Self::Saved(blob) => blob.read().map(Cow::Owned),
        }
    }

    /// Returns whether the bytes were in the cache, and are in memory now.
    pub(super) fn set(&mut self, new: &[u8]) -> bool {
        match self {
            // A start changes every page. New allocations would leave holes.
            Self::Here(old) if old.len() == new.len() => old.copy_from_slice(new),
            Self::Saved(blob) if blob.address().is_of(new) => {}
            _ => return matches!(std::mem::replace(self, Self::Here(new.into())), Self::Saved(_)),
        }
        false
    }

    /// Whether they take much more memory than a blob would.
    pub(super) fn is_long(&self) -> bool {
        matches!(self, Self::Here(bytes) if bytes.len() > 128)
    }

    fn save(&mut self, cache: &Cache) -> Option<()> {
        if let Self::Here(bytes) = self {
            *self = Self::Saved(cache.put(bytes)?);
        }
        Some(())
    }
}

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
        for Page { packed, local, .. } in &mut self.pages {
            if packed.save(cache).is_none() || local.is_long() && local.save(cache).is_none() {
                return;
            }
        }
    }
}
