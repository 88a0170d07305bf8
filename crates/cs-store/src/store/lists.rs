//! The iterators that a [`Store`] returns.

use cs_identity::OpId;

use super::Store;
use crate::disk::Disk;
use crate::fault::StoreError;
use crate::format::Place;
use crate::index::{IndexFault, Scan};
use crate::keys;

/// Records with their signed bytes, read from the log one at a time.
#[derive(Debug)]
pub struct Records<'a, D: Disk> {
    store: &'a Store<D>,
    places: std::vec::IntoIter<(OpId, Place)>,
}

impl<'a, D: Disk> Records<'a, D> {
    pub(super) fn new(store: &'a Store<D>, places: Vec<(OpId, Place)>) -> Self {
        Self { store, places: places.into_iter() }
    }
}

impl<D: Disk> Iterator for Records<'_, D> {
    type Item = Result<(OpId, Vec<u8>), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (id, place) = self.places.next()?;
        Some(self.store.read(&id, place).map(|bytes| (id, bytes)))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.places.size_hint()
    }
}

/// IDs of operations, in the order of the index.
#[derive(Debug)]
pub struct Ids<'a> {
    pub(super) scan: Option<Scan<'a>>,
}

impl Iterator for Ids<'_> {
    type Item = Result<OpId, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        let found = self.scan.as_mut()?.next_with(|key, _| keys::order_id(key))?;
        Some(found.and_then(|id| id.ok_or(IndexFault::Damaged)).map_err(StoreError::from))
    }
}
