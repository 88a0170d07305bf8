//! Compresses and pads chunks before they are sealed for keepers (NODE-69, NODE-124).
//!
//! Such a chunk is called *packed*. It has the same name as the plain one, so either is stored
//! only once, and every version finds it for a purge or a renewal.

use cs_crypto::epoch::ChunkKey;
use cs_crypto::sealed::{SealedChunk, StorageSecret};
use cs_folder::ChunkId;
use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{Condition, ConditionKind};
use cs_proto::wire::{ABILITY_COMPRESSION, ABILITY_PACKED_CHUNKS, Compressor, padded, plain_frame, unpack};
use cs_store::segment::SegmentInfo;

use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::replication::seen::Seen;

/// The key prefix of the note that keepers have packed chunks. The space's ID follows.
const HAS_PACKED: &[u8] = b"kept-packed/";

/// Returns the most bytes that a chunk has after packing. One that does not shrink is padded only if it is small.
pub(super) fn most_packed(len: u32) -> u64 {
    u64::from(len) + if len <= u16::MAX.into() { u64::from(len / 32) + 50 } else { 0 }
}

/// Seals the chunks of uploads.
#[derive(Default)]
pub(super) struct Sealer {
    /// `None` while chunks must stay as they are.
    compressor: Option<Compressor>,
    /// Whether every reader can read packed chunks, so that small ones can be padded.
    may_pad: bool,
}

impl Sealer {
    /// Decides whether the next chunks are packed. Every member that may read must have shown that
    /// it can read them, and that it allows compression.
    pub(super) fn review(&mut self, cx: &Context, replica: &Replica, seen: &Seen) {
        let all_can =
            |ability| other_readers(replica).all(|reader| seen.of(&reader).is_some_and(|it| it.can(ability)));
        self.may_pad = all_can(ABILITY_PACKED_CHUNKS);
        let may_pack = self.may_pad && cx.compresses && all_can(ABILITY_COMPRESSION);
        self.compressor = may_pack.then(|| self.compressor.take().unwrap_or_default());
    }

    /// Frees the memory of the compressor, until the next review.
    pub(super) fn rest(&mut self) {
        self.compressor = None;
    }

    /// Returns a sealed chunk, and whether it is packed.
    pub(super) fn seal(
        &mut self,
        secret: &StorageSecret,
        key: &ChunkKey,
        content: &[u8],
    ) -> (SealedChunk, bool) {
        let compressed = self.compressor.as_mut().and_then(|it| it.pack(content));
        let frame = compressed.or_else(|| self.may_pad.then(|| plain_frame(content))?).map(padded);
        // A fault of the compressor or of the memory would otherwise show only at a recovery.
        match frame.filter(|frame| unpack(frame).is_some_and(|it| it == content)) {
            Some(packed) => (secret.seal_packed(key, content, &packed), true),
            None => (secret.seal(key, content), false),
        }
    }
}

/// Returns a chunk as a [`Sealer`] has sealed it earlier, judged by the `length` of the result.
pub(super) fn seal_again(
    secret: &StorageSecret,
    key: &ChunkKey,
    compressor: &mut Compressor,
    content: &[u8],
    length: usize,
) -> Option<Vec<u8>> {
    let frames = compressor.pack(content).into_iter().chain(plain_frame(content));
    let packed = frames.map(|frame| secret.seal_packed(key, content, &padded(frame)));
    let all = packed.chain(std::iter::once_with(|| secret.seal(key, content)));
    all.map(|sealed| sealed.bytes).find(|bytes| bytes.len() == length)
}

/// Returns the content of a sealed chunk, plain or packed.
pub(super) fn open(secret: &StorageSecret, key: &ChunkKey, id: &ChunkId, sealed: &[u8]) -> Option<Vec<u8>> {
    secret.open(key, id, sealed).or_else(|_| secret.open_packed(key, id, sealed, unpack)).ok()
}

/// Whether the maker of a segment has marked it as one with packed chunks.
pub(super) fn has_packed(replica: &Replica, info: &SegmentInfo) -> bool {
    replica.keys.storage_secrets(None).iter().any(|secret| secret.packed_id() == info.secret)
}

/// Notes that this device has made or read a segment with packed chunks.
pub(super) fn note_packed(cx: &mut Context, space: &SpaceId) {
    cx.store.put_local(&[HAS_PACKED, space.as_bytes()].concat(), &[]);
}

/// Returns the members that cannot read everything at keepers: they came with an older version
/// after chunks were packed.
pub(super) fn outdated_readers(cx: &Context, replica: &Replica, seen: &Seen) -> Vec<NodeId> {
    if cx.store.local(&[HAS_PACKED, replica.id.as_bytes()].concat()).is_none() {
        return Vec::new();
    }
    other_readers(replica)
        .filter(|reader| seen.of(reader).is_some_and(|it| !it.can(ABILITY_PACKED_CHUNKS)))
        .collect()
}

/// Tells the user about the [`outdated_readers`].
pub(crate) fn outdated_problems(cx: &Context, replica: &Replica, seen: &Seen) -> Vec<Condition> {
    let why = |reader| {
        let called = cx.called(&reader);
        format!("The cosync on {called} is too old to read compressed content from keepers. Update it.")
    };
    let problem = |reader| Condition::new(ConditionKind::DeviceOutdated, why(reader));
    outdated_readers(cx, replica, seen).into_iter().map(problem).collect()
}

fn other_readers(replica: &Replica) -> impl Iterator<Item = NodeId> {
    let (members, on_paper) = (&replica.members, replica.members.recovery_keys());
    let readers = members.members_without_spare_keys().filter(|(_, rights)| rights.contains(Rights::READ));
    readers.map(|(who, _)| who).filter(move |who| *who != members.me && !on_paper.contains(who))
}
