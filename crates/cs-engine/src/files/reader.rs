//! Reads the content of a file from the folder, chunk by chunk and in order.

use std::collections::VecDeque;
use std::time::Duration;

use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, Content};

/// The most chunks that the folder is asked for at once. With several, the folder always has
/// something to read, although it answers from another thread.
pub(crate) const AHEAD: usize = 8;

/// A folder that has read nothing for this long has lost the command, for example because it was
/// reopened.
pub(crate) const STALLED: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Reader {
    /// While the list of a large file's chunks is read: its bytes so far, and the size of the file.
    list: Option<(Vec<u8>, u64)>,
    /// The chunks that are still to be read, in order.
    chunks: VecDeque<ChunkId>,
    /// How many of them the folder was asked for.
    asked: usize,
    is_broken: bool,
    /// When the last chunk was read.
    pub(crate) read_at: Duration,
}

impl Reader {
    pub(crate) fn new(now: Duration, content: &Content) -> Self {
        let list = match content {
            Content::File { size, chunks: ChunkList::Indirect(_), .. } => Some((Vec::new(), *size)),
            _ => None,
        };
        let chunks = content.refs().iter().map(|chunk| chunk.id).collect();
        Self { list, chunks, asked: 0, is_broken: false, read_at: now }
    }

    /// Returns the chunks that the folder must read next, each only once.
    pub(crate) fn take_wanted(&mut self) -> Vec<ChunkId> {
        let wanted: Vec<ChunkId> = self.chunks.iter().take(AHEAD).skip(self.asked).copied().collect();
        self.asked += wanted.len();
        wanted
    }

    /// Takes a chunk that the folder read, perhaps for another reader. Returns the next bytes of
    /// the content. They are empty while the list of chunks is read. Returns `None` if this is not
    /// the chunk that this reader needs next.
    pub(crate) fn take<'a>(
        &mut self,
        now: Duration,
        id: &ChunkId,
        data: Option<&'a [u8]>,
    ) -> Option<&'a [u8]> {
        if self.chunks.front() != Some(id) {
            return None;
        }
        self.chunks.pop_front();
        self.asked = self.asked.saturating_sub(1);
        self.read_at = now;
        self.is_broken |= data.is_none();
        let data = data.unwrap_or_default();
        let Some((list, _)) = &mut self.list else { return Some(data) };
        list.extend_from_slice(data);
        if let Some((list, size)) = self.list.take_if(|_| self.chunks.is_empty()) {
            match decode_list(&list, size) {
                Ok(chunks) => self.chunks = chunks.iter().map(|chunk| chunk.id).collect(),
                Err(_) => self.is_broken = true,
            }
        }
        Some(&[])
    }

    /// Returns `Some(true)` if all content was read, `Some(false)` if reading failed, and `None`
    /// while reading continues.
    pub(crate) fn end(&self) -> Option<bool> {
        if self.is_broken { Some(false) } else { self.chunks.is_empty().then_some(true) }
    }
}
