//! Collects the parts of the objects that members send.

use std::collections::{BTreeMap, VecDeque};

use cs_identity::NodeId;
use cs_store::segment::{BLOCK, MAX_SEGMENT};

use crate::PeerFault;

/// The most incomplete objects of one peer, and the most bytes in them. Beyond that, the oldest ones
/// are dropped.
const MOST_OBJECTS: usize = 4;
const MOST_BYTES: usize = 2 * MAX_SEGMENT;

/// The objects of which only some parts have arrived, the oldest first.
#[derive(Default)]
pub(crate) struct Arrivals(BTreeMap<NodeId, VecDeque<Arriving>>);

struct Arriving {
    object: [u8; 32],
    length: usize,
    /// The parts by offset, since messages in the bulk lane may overtake each other.
    parts: BTreeMap<u32, Vec<u8>>,
}

impl Arrivals {
    pub(crate) fn forget(&mut self, peer: &NodeId) {
        self.0.remove(peer);
    }

    /// Takes a part of an object. Returns all its parts in order, once the last one has come.
    pub(crate) fn take_part(
        &mut self,
        peer: NodeId,
        object: [u8; 32],
        offset: u32,
        length: u32,
        data: Vec<u8>,
    ) -> Result<Option<Vec<Vec<u8>>>, PeerFault> {
        let length = length as usize;
        if length > MOST_BYTES {
            return Err(PeerFault::Flood);
        }
        let all = self.0.entry(peer).or_default();
        let known = all.iter().position(|it| (it.object, it.length) == (object, length));
        let new = Arriving { object, length, parts: BTreeMap::new() };
        let mut arriving = known.and_then(|at| all.remove(at)).unwrap_or(new);
        arriving.parts.insert(offset, data);
        // Millions of tiny parts would take gigabytes of memory, and hours to add up.
        if arriving.parts.len() > length.div_ceil(BLOCK) {
            return Err(PeerFault::Flood);
        }
        if arriving.parts.values().map(Vec::len).sum::<usize>() >= length {
            // The offsets only give the order. The caller checks the bytes against their hashes.
            return Ok(Some(arriving.parts.into_values().collect()));
        }
        all.push_back(arriving);
        while all.len() > MOST_OBJECTS || all.iter().map(|it| it.length).sum::<usize>() > MOST_BYTES {
            all.pop_front();
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::*;

    /// NODE-70.
    #[test]
    fn parts_of_a_few_objects_may_alternate_and_the_oldest_object_makes_room() {
        let (mut arrivals, peer) = (Arrivals::default(), SecretKey::from_bytes([1; 32]).node_id());
        let mut completes = |object: usize, half: u32| {
            let (block, data) = (BLOCK as u32, vec![0; BLOCK]);
            arrivals.take_part(peer, [object as u8; 32], half * block, 2 * block, data).unwrap().is_some()
        };
        assert!((0..=MOST_OBJECTS).all(|object| !completes(object, 1)));
        assert!((1..=MOST_OBJECTS).all(|object| completes(object, 0)));
        assert!(!completes(0, 0));
    }
}
