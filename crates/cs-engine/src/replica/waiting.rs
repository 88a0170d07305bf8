//! Holds operations that arrived before something that they name, until the missing item arrives.
//!
//! The number and the size of the held operations are bounded. Otherwise a peer could fill the
//! memory with operations that name IDs which do not exist.

use std::collections::BTreeMap;

use cs_identity::OpId;

/// The most operations held in one space. Further ones are refused, and the next reconciliation
/// offers them again.
const MAX_HELD: usize = 16_384;

/// The most bytes held in one space.
const MAX_BYTES: usize = 32 << 20;

/// The held operations, by their ID and by the ID that each waits for.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    held: BTreeMap<OpId, Vec<u8>>,
    by_missing: BTreeMap<OpId, Vec<OpId>>,
    bytes: usize,
}

impl Waiting {
    /// Holds an operation until `missing` arrives. Returns `false` if there is no room.
    pub(crate) fn hold(&mut self, id: OpId, thing: Vec<u8>, missing: OpId) -> bool {
        if self.held.contains_key(&id) {
            return true;
        }
        if self.held.len() >= MAX_HELD || self.bytes + thing.len() > MAX_BYTES {
            return false;
        }
        self.bytes += thing.len();
        self.held.insert(id, thing);
        self.by_missing.entry(missing).or_default().push(id);
        true
    }

    /// Returns the operations that waited for `arrived`, in the order in which they came.
    pub(crate) fn release(&mut self, arrived: &OpId) -> Vec<Vec<u8>> {
        let ids = self.by_missing.remove(arrived).unwrap_or_default();
        let released: Vec<_> = ids.iter().filter_map(|id| self.held.remove(id)).collect();
        self.bytes -= released.iter().map(Vec::len).sum::<usize>();
        released
    }

    /// Returns the IDs that operations wait for.
    pub(crate) fn missing(&self) -> impl Iterator<Item = OpId> {
        self.by_missing.keys().copied()
    }

    /// Whether an operation is held.
    pub(crate) fn contains(&self, id: &OpId) -> bool {
        self.held.contains_key(id)
    }

    /// Returns how many operations are held.
    pub(crate) fn len(&self) -> usize {
        self.held.len()
    }
}

#[cfg(test)]
mod tests {
    //! NODE-10.

    use super::*;

    fn id(n: u8) -> OpId {
        OpId::from_bytes([n; 32])
    }

    #[test]
    fn a_waiting_operation_is_released_once_when_its_dependency_arrives() {
        let mut waiting = Waiting::default();
        assert!(waiting.hold(id(1), vec![1], id(9)));
        assert!(waiting.hold(id(2), vec![2], id(9)));
        assert!(waiting.hold(id(1), vec![1], id(9)), "twice is once");
        assert_eq!(waiting.release(&id(8)), Vec::<Vec<u8>>::new());
        assert_eq!(waiting.release(&id(9)), [vec![1], vec![2]]);
        assert_eq!(waiting.release(&id(9)), Vec::<Vec<u8>>::new());
        assert_eq!((waiting.len(), waiting.bytes), (0, 0));
    }

    #[test]
    fn waiting_operations_are_bounded() {
        let mut waiting = Waiting::default();
        assert!(waiting.hold(id(1), vec![0; MAX_BYTES], id(9)));
        assert!(!waiting.hold(id(2), vec![0], id(9)));
        assert!(!waiting.contains(&id(2)));
    }
}
