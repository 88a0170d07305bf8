//! Nodes as bytes, for pages that are not in use. A file of one chunk takes about 100 bytes.
//! The state of the folder is the local part, and usually takes one byte.

use cs_identity::wire::{put_varint, take_array, take_u8};

use super::{Head, Need, PathNode};
use crate::base::pages::packing::{
    Authors, MARKS, Packed, put_content, put_ids, take_content, take_id, take_ids, take_list,
};
use crate::files::reasons::Wait;

/// Flags next to the [`Need`] of a node, for the two usual cases. Otherwise the versions are listed.
const NOTHING_ON_DISK: u8 = 4;
const HEAD_ON_DISK: u8 = 8;

/// A flag for a node whose reason to wait follows.
const HAS_REASON: u8 = 16;

const IS_STALE: u8 = 32;

impl Packed for PathNode {
    const OPEN_MAX: usize = 256;

    fn pack(&self, authors: &mut Authors, out: &mut Vec<u8>) {
        out.push(self.has_departure.into());
        put_varint(out, self.heads.len() as u64);
        for Head { id, author, clock, content } in &self.heads {
            out.extend_from_slice(id.as_bytes());
            authors.put(author, out);
            out.extend_from_slice(&clock.to_le_bytes());
            put_content(content, out);
        }
    }

    fn pack_local(&self, out: &mut Vec<u8>) {
        let on_disk = match (&self.on_disk[..], &self.heads[..]) {
            ([], _) => NOTHING_ON_DISK,
            ([version], [head, ..]) if *version == head.id => HEAD_ON_DISK,
            _ => 0,
        };
        let stale = if self.is_stale { IS_STALE } else { 0 };
        out.push(self.need as u8 | on_disk | stale | self.reason.map_or(0, |_| HAS_REASON));
        out.extend(self.reason.map(|wait| wait as u8));
        if on_disk == 0 {
            put_ids(&self.on_disk, out);
        }
    }

    fn unpack(authors: &Authors, input: &mut &[u8]) -> Option<Self> {
        let has_departure = take_u8(input).ok()? != 0;
        let heads = take_list(input, |input| {
            Some(Head {
                id: take_id(input)?,
                author: authors.take(input)?,
                clock: u64::from_le_bytes(take_array(input).ok()?),
                content: take_content(input)?,
            })
        })?;
        Some(Self { heads, has_departure, ..Self::default() })
    }

    fn unpack_local(&mut self, input: &mut &[u8]) -> Option<()> {
        let flags = take_u8(input).ok()?;
        self.need = *Need::ALL.get(usize::from(flags % NOTHING_ON_DISK))?;
        self.is_stale = flags & IS_STALE != 0;
        self.reason = match flags & HAS_REASON {
            0 => None,
            _ => Some(*Wait::ALL.get(usize::from(take_u8(input).ok()?))?),
        };
        self.on_disk = match flags & (NOTHING_ON_DISK | HEAD_ON_DISK) {
            NOTHING_ON_DISK => Vec::new(),
            HEAD_ON_DISK => vec![self.heads.first()?.id],
            _ => take_ids(input)?,
        };
        Some(())
    }

    /// Returns the marks `UNSETTLED` and `AWAKE`.
    fn marks(&self) -> [bool; MARKS] {
        [self.needs_change(), self.need == Need::Change]
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec as some;
    use proptest::option;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::base::pages::tests::{author, check_map, content, id};

    #[test]
    fn pages_of_nodes_are_an_ordered_map() {
        let head = (id(), author(), any::<u64>(), content());
        let head = head.prop_map(|(id, author, clock, content)| Head { id, author, clock, content });
        let node = (
            some(head, 0..3),
            any::<bool>(),
            some(id(), 0..3),
            any::<bool>(),
            select(Need::ALL.to_vec()),
            option::of(select(Wait::ALL.to_vec())),
        );
        check_map(node.prop_map(|(heads, has_departure, on_disk, is_stale, need, reason)| PathNode {
            heads,
            has_departure,
            on_disk,
            is_stale,
            need,
            reason,
        }));
    }
}
