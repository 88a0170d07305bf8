//! Reads the contents of file versions. The chunks come from the folder, and the missing ones from
//! other devices.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, ChunkRef, Content};
use cs_identity::OpId;

use crate::files::fetch::Fetch;
use crate::replica::replication::Links;

/// The longest time that contents are waited for.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);

/// The bytes of contents, by their chunks.
pub(crate) type Texts = BTreeMap<Vec<ChunkRef>, Vec<u8>>;

/// Some versions of a file whose contents are being read.
#[derive(Debug)]
pub(crate) struct Reading {
    versions: Vec<(OpId, Content)>,
    chunks: BTreeMap<ChunkId, Chunk>,
    pub(crate) until: Duration,
}

#[derive(Debug, PartialEq, Eq)]
enum Chunk {
    /// The folder is looking for it.
    Sought,
    /// The folder does not have it.
    Absent,
    /// Other devices were asked for it.
    Asked,
    Here(Vec<u8>),
}

impl Reading {
    pub(crate) fn new(now: Duration, versions: Vec<(OpId, Content)>) -> Self {
        let refs = versions.iter().flat_map(|(_, content)| content.refs());
        let chunks = refs.map(|chunk| (chunk.id, Chunk::Sought)).collect();
        Self { versions, chunks, until: now + PATIENCE }
    }

    /// Returns the chunks that the folder must be asked for.
    pub(crate) fn ids(&self) -> impl Iterator<Item = ChunkId> {
        self.chunks.iter().filter(|(_, chunk)| **chunk == Chunk::Sought).map(|(id, _)| *id)
    }

    /// Returns the chunks that other devices were asked for and have not sent, with a version that
    /// has them.
    pub(crate) fn asked(&self) -> impl Iterator<Item = (OpId, ChunkRef)> {
        let chunks = self
            .versions
            .iter()
            .flat_map(|(version, content)| content.refs().iter().map(|chunk| (*version, *chunk)));
        chunks.filter(|(_, chunk)| self.chunks.get(&chunk.id) == Some(&Chunk::Asked))
    }

    /// Whether a chunk is missing that no connected device has.
    pub(super) fn is_lost(&self, links: &Links, fetch: &Fetch) -> bool {
        self.lost(links, fetch).next().is_some()
    }

    /// Returns the versions with such a chunk. One whose chunks are still on their way is not lost.
    pub(super) fn lost(&self, links: &Links, fetch: &Fetch) -> impl Iterator<Item = OpId> {
        let lost = self.asked().filter(|(_, chunk)| links.is_empty() || !fetch.is_coming(&chunk.id));
        lost.map(|(version, _)| version)
    }

    /// Whether each chunk is here, or on no connected device.
    pub(crate) fn has_ended(&self, links: &Links, fetch: &Fetch) -> bool {
        self.chunks.iter().rev().all(|(id, chunk)| match chunk {
            Chunk::Here(_) => true,
            Chunk::Asked => links.is_empty() || !fetch.is_coming(id),
            Chunk::Sought | Chunk::Absent => false,
        })
    }

    /// Returns the contents that are complete.
    pub(crate) fn texts(&self) -> Texts {
        let all = self.versions.iter().zip(self.contents());
        let complete = all.filter(|((_, content), bytes)| content.size() == bytes.len() as u64);
        complete.map(|((_, content), bytes)| (content.refs().to_vec(), bytes)).collect()
    }

    pub(crate) fn waits_for(&self, id: &ChunkId) -> bool {
        self.chunks.get(id).is_some_and(|chunk| !matches!(chunk, Chunk::Here(_)))
    }

    /// Takes a chunk. `None` means that the folder or the devices do not have it.
    pub(crate) fn take(&mut self, id: &ChunkId, data: Option<&[u8]>) {
        let Some(chunk) = self.chunks.get_mut(id) else { return };
        match data {
            Some(data) => *chunk = Chunk::Here(data.to_vec()),
            None if *chunk == Chunk::Sought => *chunk = Chunk::Absent,
            None => {}
        }
    }

    /// Returns the chunks that other devices must be asked for, once the folder has answered for
    /// all of them. Each is returned only once.
    pub(crate) fn take_absent(&mut self) -> Vec<(OpId, ChunkRef)> {
        let mut wanted = Vec::new();
        if self.chunks.values().any(|chunk| *chunk == Chunk::Sought) {
            return wanted;
        }
        for (version, content) in &self.versions {
            for of in content.refs() {
                if let Some(chunk) = self.chunks.get_mut(&of.id).filter(|chunk| **chunk == Chunk::Absent) {
                    *chunk = Chunk::Asked;
                    wanted.push((*version, *of));
                }
            }
        }
        wanted
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.chunks.values().all(|chunk| matches!(chunk, Chunk::Here(_)))
    }

    /// If the chunk list of a large file was read, returns that file's content with the listed
    /// chunks. `None` for any other reading.
    pub(crate) fn listed(&self) -> Option<Content> {
        let [(_, Content::File { size, exec, mtime_ns, chunks: ChunkList::Indirect(_) })] = self.versions[..]
        else {
            return None;
        };
        let chunks = ChunkList::Inline(decode_list(&self.contents().concat(), size).ok()?);
        Some(Content::File { size, exec, mtime_ns, chunks })
    }

    /// Whether a chunk that is already here contains a zero byte, so that the file is not a text.
    pub(crate) fn is_binary(&self) -> bool {
        self.chunks.values().any(|chunk| matches!(chunk, Chunk::Here(bytes) if bytes.contains(&0)))
    }

    /// Returns the bytes of each version, as far as they are here.
    pub(crate) fn contents(&self) -> Vec<Vec<u8>> {
        let bytes = |chunk: &ChunkRef| match self.chunks.get(&chunk.id) {
            Some(Chunk::Here(bytes)) => bytes.as_slice(),
            _ => &[],
        };
        let content =
            |(_, content): &(OpId, Content)| content.refs().iter().map(bytes).collect::<Vec<_>>().concat();
        self.versions.iter().map(content).collect()
    }
}
