//! Reads a file back from keepers, as their proof that they have it (NODE-26).
//!
//! Keepers cannot hash content that they cannot read. So this device fetches each chunk, as a
//! recovery would. A chunk counts only if it decrypts and has its ID. Its bytes are then dropped.

use std::collections::{BTreeMap, VecDeque};

use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, ChunkRef, Content};

use crate::files::fetch::WINDOW;

/// A chunk of a list of chunks, with its bytes.
type ListPart = (ChunkId, Vec<u8>);

#[derive(Debug)]
pub(super) struct ReadBack {
    /// The chunks that were not asked for yet.
    left: VecDeque<ChunkRef>,
    /// The lengths of the chunks that were asked for.
    asked: BTreeMap<ChunkId, u32>,
    /// While the list of a large file's chunks is read: the size of the file, and the parts.
    list: Option<(u64, Vec<ListPart>)>,
    has_failed: bool,
}

impl ReadBack {
    pub(super) fn new(content: &Content) -> Self {
        let list = match content {
            Content::File { size, chunks: ChunkList::Indirect(parts), .. } => {
                Some((*size, parts.iter().map(|part| (part.id, Vec::new())).collect()))
            }
            _ => None,
        };
        Self {
            left: content.refs().iter().copied().collect(),
            asked: BTreeMap::new(),
            list,
            has_failed: false,
        }
    }

    /// Returns the chunks to ask for now. Requests for single chunks are costly, so half of the
    /// window must be free.
    pub(super) fn take_wanted(&mut self) -> Vec<ChunkId> {
        let mut owed: u64 = self.asked.values().map(|len| u64::from(*len)).sum();
        let (mut wanted, has_room) = (Vec::new(), owed <= WINDOW / 2);
        while let Some(chunk) = self.left.pop_front_if(|_| has_room && owed < WINDOW) {
            if self.asked.insert(chunk.id, chunk.len).is_none() {
                owed += u64::from(chunk.len);
                wanted.push(chunk.id);
            }
        }
        wanted
    }

    /// Takes a chunk, or `None` if the keepers lack it. Returns whether it was asked for.
    pub(super) fn take(&mut self, id: &ChunkId, data: Option<&[u8]>) -> bool {
        if self.asked.remove(id).is_none() {
            return false;
        }
        self.has_failed |= data.is_none();
        let parts = self.list.iter_mut().flat_map(|(_, parts)| parts).filter(|(part, _)| part == id);
        parts.for_each(|(_, bytes)| *bytes = data.unwrap_or_default().to_vec());
        if let Some((size, parts)) = self.list.take_if(|_| self.left.is_empty() && self.asked.is_empty()) {
            match decode_list(&parts.into_iter().flat_map(|(_, bytes)| bytes).collect::<Vec<u8>>(), size) {
                Ok(chunks) => self.left = chunks.into(),
                Err(_) => self.has_failed = true,
            }
        }
        true
    }

    /// Returns whether the keepers have the whole file. `None` while that is not known.
    pub(super) fn end(&self) -> Option<bool> {
        let is_read = self.left.is_empty() && self.asked.is_empty();
        (self.has_failed || is_read).then_some(!self.has_failed)
    }
}
