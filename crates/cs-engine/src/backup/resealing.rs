//! Makes the bytes of a stored segment again from the folder, since a bucket charges for downloads (NODE-145).
//!
//! Equal chunks give equal sealed bytes. The hashes in the segment's info show which parts have come out right,
//! and `whole_shards` reads only the others.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cs_crypto::sealed::StorageSecret;
use cs_folder::ChunkId;
use cs_keeper::Segment;
use cs_proto::wire::Compressor;
use cs_store::segment::SegmentInfo;

use crate::backup::client::Client;
use crate::backup::{Action, View, packing};

/// With this many chunks noted, further segments wait for the next search.
const MOST_NOTED: usize = 1 << 19;

/// The most chunks that the folder is asked for at a time.
const WINDOW: usize = 256;

/// The chunks of the segments that a backup lacks, as a search has found them. An info has only their sealed names.
#[derive(Default)]
pub(super) struct Originals {
    chunks: BTreeMap<Segment, BTreeSet<ChunkId>>,
    count: usize,
}

impl Originals {
    pub(super) fn note(&mut self, segment: Segment, chunk: ChunkId) {
        if !self.leaves_out(&segment) {
            self.count += usize::from(self.chunks.entry(segment).or_default().insert(chunk));
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.count >= MOST_NOTED
    }

    pub(super) fn leaves_out(&self, segment: &Segment) -> bool {
        self.is_full() && !self.chunks.contains_key(segment)
    }
}

/// One segment whose chunks are being read from the folder.
pub(super) struct Resealing {
    secret: Option<StorageSecret>,
    compressor: Compressor,
    left: Vec<(ChunkId, Range<usize>)>,
    asked: BTreeMap<ChunkId, Range<usize>>,
    /// The data shards one after the other, with zeros where the folder lacks a chunk. It may be empty.
    pub(super) data: Vec<u8>,
}

impl Resealing {
    pub(super) fn begin(view: &View<'_>, client: &mut Client, segment: &Segment, info: &SegmentInfo) -> Self {
        let mut secrets = view.replica.keys.storage_secrets(None).into_iter();
        let secret = secrets.find(|it| [it.id(), it.packed_id()].contains(&info.secret));
        let ids = client.originals.chunks.get(segment).filter(|_| view.may_upload).into_iter().flatten();
        let ids = BTreeMap::from_iter(ids.filter_map(|id| Some((secret.as_ref()?.name(id), *id))));
        let (mut left, mut at) = (Vec::new(), 0);
        for chunk in &info.chunks {
            let end = at + chunk.length as usize;
            left.extend(ids.get(&chunk.name).map(|id| (*id, at..end)));
            at = end;
        }
        let length = if left.is_empty() { 0 } else { info.shard_length() as usize * info.coding.data() };
        let mut resealing = Self {
            secret,
            compressor: Compressor::default(),
            left,
            asked: BTreeMap::new(),
            data: vec![0; length],
        };
        resealing.ask_more(client);
        resealing
    }

    pub(super) fn is_over(&self) -> bool {
        self.asked.is_empty()
    }

    /// Takes a chunk that the folder has read, if it belongs to this segment.
    pub(super) fn take(
        &mut self,
        view: &View<'_>,
        client: &mut Client,
        id: &ChunkId,
        content: Option<&[u8]>,
    ) {
        let Some(range) = self.asked.remove(id) else { return };
        if let (Some(secret), Some((_, key)), Some(content)) =
            (&self.secret, view.replica.keys.storage(), content)
            && let Some(sealed) =
                packing::seal_again(secret, &key, &mut self.compressor, content, range.len())
        {
            self.data[range].copy_from_slice(&sealed);
        }
        self.ask_more(client);
    }

    fn ask_more(&mut self, client: &mut Client) {
        while let Some((id, range)) = self.left.pop_if(|_| self.asked.len() < WINDOW) {
            self.asked.insert(id, range);
            client.actions.push(Action::ReadChunk(id));
        }
    }
}
