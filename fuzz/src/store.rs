//! Decoders of cs-store.

use cs_identity::{OpId, Signed, SpaceId};
use cs_store::Operation;
use cs_store::segment::{Coding, Label, Packer, SegmentInfo};

use crate::Target;
use crate::identity::{encoded, key, place, unverified};
use crate::laws::one_encoding;

// The index is private, and checks its blocks before it decodes them.
#[path = "../../crates/cs-store/src/index/block.rs"]
mod block;

pub(crate) const TARGETS: &[Target] = &[
    Target::new("store_block", index_block, index_block_seeds),
    Target::new("store_operation", operation, operation_seeds),
    Target::new("store_segment", segment, segment_seeds),
];

type Entry = (Vec<u8>, Option<Vec<u8>>);

/// Decodes a block of the index. Its entries must be the same after they were encoded again.
fn index_block(bytes: &[u8]) -> bool {
    entries_of(bytes)
        .inspect(|entries| assert_eq!(entries_of(&block_of(entries)).as_ref(), Some(entries)))
        .is_some()
}

fn index_block_seeds() -> Vec<Vec<u8>> {
    let entries = [("key", Some("value")), ("key two", None), ("other", Some(""))];
    vec![block_of(&entries.map(|(key, value)| (key.into(), value.map(Vec::from))))]
}

fn entries_of(bytes: &[u8]) -> Option<Vec<Entry>> {
    let (mut reader, mut entries) = (block::Reader::default(), Vec::new());
    while !reader.is_at_last(bytes) {
        reader.advance(bytes)?;
        entries.push((reader.key().to_vec(), reader.value(bytes).map(Vec::from)));
    }
    Some(entries)
}

fn block_of(entries: &[Entry]) -> Vec<u8> {
    let (mut bytes, mut before) = (Vec::new(), &[][..]);
    for (key, value) in entries {
        block::put_entry(&mut bytes, before, key, value.as_deref());
        before = key;
    }
    bytes
}

/// Decodes a signed operation. The signature is not checked, since the fuzzer cannot make one.
pub fn operation(bytes: &[u8]) -> bool {
    if let Ok(operation) = unverified::<Operation>(bytes) {
        let _ = operation.facts(operation.id());
        let _ = operation.aad();
    }
    one_encoding(bytes, unverified::<Operation>, encoded)
}

/// A first operation and a later one.
pub fn operation_seeds() -> Vec<Vec<u8>> {
    let space = SpaceId::from_bytes([1; 32]);
    let first = Operation {
        space,
        path: place(2),
        document: [2; 16],
        author: key(1).node_id(),
        seq: 0,
        backlink: None,
        deps: Vec::new(),
        clock: 1 << 16,
        grant: OpId::from_bytes([3; 32]),
        control_heads: vec![OpId::from_bytes([4; 32])],
        epoch: 1,
        sealed: b"sealed".to_vec(),
    };
    let earlier = OpId::from_bytes([5; 32]);
    let later =
        Operation { seq: 1, backlink: Some(earlier), deps: vec![earlier], clock: 2 << 16, ..first.clone() };
    [first, later].map(|operation| operation.sign(&key(1)).expect("it is valid").bytes().to_vec()).to_vec()
}

/// Decodes the signed info of a segment. If it is accepted, locating each chunk and auditing each
/// shard must work.
pub fn segment(bytes: &[u8]) -> bool {
    if let Ok(info) = unverified::<SegmentInfo>(bytes) {
        let length = |name| info.pieces(name).map(|pieces| pieces.iter().map(|piece| piece.length).sum());
        assert!(info.chunks.iter().all(|chunk| length(&chunk.name) == Some(chunk.length)));
        for shard in 0..info.coding.total() {
            let piece = info.audit(shard, bytes.len() as u64);
            assert!(piece.length > 0 && piece.offset + piece.length <= info.shard_length());
            assert!(!info.is_intact(shard, piece.offset, &[]));
        }
    }
    one_encoding(bytes, unverified::<SegmentInfo>, encoded)
}

/// Copies, and shards of a local code.
pub fn segment_seeds() -> Vec<Vec<u8>> {
    let label = Label { space: SpaceId::from_bytes([1; 32]), secret: [2; 32], maker: key(1).node_id() };
    let info = |(data, locals, globals)| {
        let mut packer = Packer::default();
        for name in 1..4 {
            packer.push([name; 32], &vec![name; 300]).expect("a good length");
        }
        let segment = packer.finish().expect("there are chunks");
        let coding = Coding::new(data, locals, globals).expect("a good code");
        // The parities are wrong, but the info is still valid.
        let coded = segment.encode(label, coding, |_, _| Ok::<_, ()>(())).expect("nothing fails");
        Signed::sign(&key(1), coded.info).bytes().to_vec()
    };
    [(1, 0, 1), (4, 2, 1)].map(info).to_vec()
}
