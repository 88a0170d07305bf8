//! Segments: packing, shards, audits and the format of the info (STORE-30 to STORE-34).

use crate::make::{key, space};
use cs_identity::wire::DecodeError;
use cs_identity::{OpId, Signable, Signed};
use cs_store::segment::{
    BLOCK, ChunkEntry, CodedSegment, Coding, Label, MAX_CHUNK, MAX_CHUNKS, MAX_INFO, Packer, Segment,
    SegmentInfo, Unfit, object_name, parse_name,
};
use proptest::collection::vec;
use proptest::prelude::*;

fn label() -> Label {
    Label { space: space(1), secret: [2; 32], maker: key(1).node_id() }
}

fn name(number: usize) -> [u8; 32] {
    *blake3::hash(&number.to_le_bytes()).as_bytes()
}

/// Bytes that are different in each block.
fn content(number: usize, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes
}

fn packed(lengths: &[usize]) -> Segment {
    let mut packer = Packer::default();
    for (number, length) in lengths.iter().enumerate() {
        assert_eq!(packer.push(name(number), &content(number, *length)), Ok(None));
    }
    packer.finish().expect("there are chunks")
}

/// Computes the simplest parity: the sum of all data shards.
fn sum(data: &[&[u8]], parity: &mut [Vec<u8>]) -> Result<(), ()> {
    for shard in data {
        parity[0].iter_mut().zip(*shard).for_each(|(sum, byte)| *sum ^= byte);
    }
    Ok(())
}

fn coded(lengths: &[usize], data: usize) -> CodedSegment {
    let segment = packed(lengths).encode(label(), Coding::new(data, 0, 1).unwrap(), sum).unwrap();
    assert_eq!(segment.info.coding.total(), data + 1);
    segment
}

fn encoded(info: &SegmentInfo) -> Vec<u8> {
    let mut bytes = Vec::new();
    info.encode(&mut bytes);
    bytes
}

fn lengths() -> impl Strategy<Value = Vec<usize>> {
    vec(prop_oneof![1..300usize, 1..3 * BLOCK, Just(BLOCK)], 1..8)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// STORE-30, STORE-31.
    #[test]
    fn every_chunk_is_found_in_the_shards(lengths in lengths(), data in 1..6usize) {
        let segment = coded(&lengths, data);
        for (number, length) in lengths.iter().enumerate() {
            let pieces = segment.info.pieces(&name(number)).expect("it was packed");
            let read = |piece: &cs_store::segment::Piece| {
                segment.shard(piece.shard)[piece.offset as usize..][..piece.length as usize].to_vec()
            };
            let bytes = pieces.iter().map(read).collect::<Vec<_>>().concat();
            prop_assert!(pieces.iter().all(|piece| piece.shard < data));
            prop_assert_eq!(&bytes, &content(number, *length));
        }
        prop_assert_eq!(segment.info.pieces(&name(lengths.len())), None);
    }

    /// STORE-33.
    #[test]
    fn an_audit_accepts_what_was_stored_there_and_nothing_else(
        lengths in lengths(), data in 1..6usize, shard in any::<prop::sample::Index>(), chance: u64,
        bit in any::<prop::sample::Index>(),
    ) {
        let segment = coded(&lengths, data);
        let info = &segment.info;
        let shard = shard.index(info.coding.total());
        let whole = segment.shard(shard);
        prop_assert_eq!(whole.len(), info.shard_length() as usize);
        prop_assert!(info.is_intact(shard, 0, whole));
        prop_assert!(!info.is_intact(info.coding.total(), 0, whole), "there is no such shard");

        let piece = info.audit(shard, chance);
        let mut bytes = whole[piece.offset as usize..][..piece.length as usize].to_vec();
        prop_assert!(info.is_intact(shard, piece.offset, &bytes));
        prop_assert!(!info.is_intact(shard, piece.offset, &bytes[..bytes.len() - 1]));
        prop_assert!(!info.is_intact(shard, piece.offset + BLOCK as u32, &bytes));
        let bit = bit.index(bytes.len() * 8);
        bytes[bit / 8] ^= 1 << (bit % 8);
        prop_assert!(!info.is_intact(shard, piece.offset, &bytes));
        prop_assert!(!info.is_intact(shard, piece.offset, &[]));
    }

    /// STORE-31, STORE-33: block by block, as a keeper with little memory does it.
    #[test]
    fn a_lost_shard_is_rebuilt_from_the_others_and_checked(
        lengths in lengths(), data in 1..6usize, lost in any::<prop::sample::Index>(),
    ) {
        let segment = coded(&lengths, data);
        let lost = lost.index(data + 1);
        let length = segment.shard(0).len();
        for offset in (0..length).step_by(BLOCK) {
            let block = |shard| &segment.shard(shard)[offset..length.min(offset + BLOCK)];
            let others: Vec<&[u8]> = (0..=data).filter(|shard| *shard != lost).map(block).collect();
            let mut rebuilt = vec![vec![0; others[0].len()]];
            sum(&others, &mut rebuilt).unwrap();
            prop_assert!(segment.info.is_intact(lost, offset as u32, &rebuilt[0]));
        }
    }

    /// STORE-32: an info has one encoding.
    #[test]
    fn an_info_has_one_encoding(
        lengths in lengths(), data in 1..6usize, at in any::<prop::sample::Index>(), byte: u8,
    ) {
        let info = coded(&lengths, data).info;
        let mut bytes = encoded(&info);
        let mut rest = bytes.as_slice();
        prop_assert_eq!(SegmentInfo::decode(&mut rest), Ok(info));
        prop_assert!(rest.is_empty());
        let at = at.index(bytes.len());
        prop_assert_eq!(SegmentInfo::decode(&mut &bytes[..at]), Err(DecodeError::Truncated));
        bytes[at] = byte;
        let mut rest = bytes.as_slice();
        if let Ok(decoded) = SegmentInfo::decode(&mut rest) {
            prop_assert_eq!(encoded(&decoded), &bytes[..bytes.len() - rest.len()]);
        }
    }
}

/// STORE-30.
#[test]
fn a_segment_ends_at_its_length_or_at_its_number_of_chunks() {
    let mut packer = Packer::default();
    let chunk = content(0, 256 << 10);
    let complete = (0..).find_map(|number| packer.push(name(number), &chunk).unwrap()).unwrap();
    let coding = Coding::copies(2).unwrap();
    let info = complete.encode(label(), coding, sum).unwrap().info;
    assert_eq!((info.chunks.len(), info.shard_length()), (32, 8 << 20));

    let complete = (0..).find_map(|number| packer.push(name(number), b"little").unwrap()).unwrap();
    let info = complete.encode(label(), coding, sum).unwrap().info;
    assert_eq!(info.chunks.len(), MAX_CHUNKS);
    assert_eq!(packer.finish(), None);
}

/// STORE-30.
#[test]
fn chunks_that_come_twice_are_stored_once_and_bad_lengths_are_refused() {
    let mut packer = Packer::default();
    for bytes in [vec![], vec![0; MAX_CHUNK + 1]] {
        assert_eq!(packer.push(name(0), &bytes), Err(Unfit::ChunkLength));
    }
    assert_eq!(packer.finish(), None, "what was refused left a trace");
    for _ in 0..2 {
        assert_eq!(packer.push(name(0), b"chunk"), Ok(None));
    }
    let segment = packer.finish().unwrap();
    assert_eq!(segment, {
        packer.push(name(0), b"chunk").unwrap();
        packer.finish().unwrap()
    });
    let coded = segment.encode(label(), Coding::copies(3).unwrap(), sum).unwrap();
    assert_eq!(coded.info.chunks.len(), 1);
    assert_eq!([0, 2, 3].map(|copy| coded.shard(copy)), [&b"chunk"[..], b"chunk", b""]);
}

/// STORE-33: the hashes of all shards are in one list, so a check must stop at the end of its
/// shard.
#[test]
fn a_shard_with_the_next_one_behind_it_is_not_intact() {
    let segment = coded(&[2 * BLOCK], 2);
    let both = [segment.shard(0), segment.shard(1)].concat();
    assert!(segment.info.is_intact(0, 0, &both[..BLOCK]));
    assert!(!segment.info.is_intact(0, 0, &both));
}

/// STORE-31.
#[test]
fn impossible_codes_are_refused() {
    for (data, locals, globals) in [(0, 0, 1), (1, 0, 0), (4, 0, 0), (1, 1, 1), (4, 5, 1), (60, 0, 5)] {
        assert_eq!(Coding::new(data, locals, globals), Err(Unfit::Coding), "{data} {locals} {globals}");
    }
    assert_eq!([0, 1, 65].map(Coding::copies), [Err(Unfit::Coding); 3]);
    let local = Coding::new(12, 2, 2).unwrap();
    assert_eq!((local.data(), local.locals(), local.globals(), local.total()), (12, 2, 2, 16));
}

/// STORE-32.
#[test]
fn an_info_with_impossible_chunks_is_refused() {
    let info = coded(&[10, 20], 1).info;
    let decode = |change: &dyn Fn(&mut Vec<ChunkEntry>)| {
        let mut info = info.clone();
        change(&mut info.chunks);
        SegmentInfo::decode(&mut encoded(&info).as_slice())
    };
    assert!(decode(&|_| ()).is_ok());
    assert_eq!(decode(&|chunks| chunks[1].name = chunks[0].name), Err(DecodeError::NotCanonical));
    assert_eq!(decode(&|chunks| chunks[1].length = 0), Err(DecodeError::OutOfRange));
    assert_eq!(decode(&|chunks| chunks[1].length = MAX_CHUNK as u32 + 1), Err(DecodeError::OutOfRange));
    assert_eq!(decode(&|chunks| chunks.clear()), Err(DecodeError::OutOfRange));
    let many = |count: usize, length: u32| {
        move |chunks: &mut Vec<ChunkEntry>| {
            *chunks = (0..count).map(|number| ChunkEntry { name: name(number), length }).collect();
        }
    };
    assert_eq!(decode(&many(17, MAX_CHUNK as u32)), Err(DecodeError::OutOfRange), "more than 16 MiB");
    assert_eq!(decode(&many(MAX_CHUNKS + 1, 1)), Err(DecodeError::TooLong));
}

/// STORE-32: keepers still have infos of version 1, and their signatures cover the hashes.
#[test]
fn an_info_of_version_1_is_read_and_encoded_as_it_was() {
    let ids = [*space(1).as_bytes(), [2; 32], *key(1).node_id().as_bytes()].concat();
    let chunk = [&name(0)[..], &[7; 32], &[5]].concat();
    let bytes = [&[1], &ids[..], &[1, 0, 1, 1], &chunk, blake3::hash(&content(0, 5)).as_bytes()].concat();
    let (old, new) = (SegmentInfo::decode(&mut bytes.as_slice()).unwrap(), coded(&[5], 1));
    assert_eq!(old.chunks, new.info.chunks);
    assert!(old.is_intact(1, 0, new.shard(1)));
    assert_eq!(encoded(&old), bytes);
    assert_eq!(encoded(&new.info).len(), bytes.len() - 32);
    assert_eq!(
        SegmentInfo::decode(&mut [&[3], &bytes[1..]].concat().as_slice()),
        Err(DecodeError::Unsupported)
    );
}

/// STORE-32: the largest info is accepted, and fits into a message.
#[test]
fn the_largest_info_is_within_its_bound() {
    let mut packer = Packer::default();
    let complete =
        (0..MAX_CHUNKS).find_map(|number| packer.push(name(number), &content(number, 2048)).unwrap());
    let coding = Coding::new(2, 0, 62).unwrap();
    let info = complete.unwrap().encode(label(), coding, sum).unwrap().info;
    let signed = Signed::sign(&key(1), info);
    assert!(signed.bytes().len() < MAX_INFO && MAX_INFO < 600_000);
    assert_eq!(Signed::<SegmentInfo>::from_bytes(signed.bytes()), Ok(signed));
}

/// STORE-34.
#[test]
fn names_of_one_segment_are_next_to_each_other() {
    let segment = OpId::from_bytes(name(1));
    let names: Vec<[u8; 32]> =
        (0..3).map(Some).chain([None]).map(|shard| object_name(&segment, shard)).collect();
    assert!(names.is_sorted());
    let common = parse_name(&names[0]).unwrap().0;
    let parsed: Vec<_> = names.iter().map(|name| parse_name(name).unwrap()).collect();
    assert_eq!(parsed, [Some(0), Some(1), Some(2), None].map(|shard| (common, shard)));
    assert_eq!(parse_name(&[100; 32]), None);
    assert_eq!(parse_name(&object_name(&segment, Some(1000))), None);
}
