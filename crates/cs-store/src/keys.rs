//! The keys of the index. The first letter is the table. Keys sort so that each query reads one
//! range.
//!
//! ```text
//! i id                                    -> kind place       a record by its id
//! o space path document clock id          -> place            operations in order (STORE-11)
//! s space segment offset                  -> id place         statements in the order of arrival
//! d space document 0 clock id             -> place            the operations of a document
//! d space document 1 id                   -> tip              its heads, and missing IDs
//! n space number                          -> space id         the `space` of the other keys
//! l key                                   -> value            local facts
//! m                                       -> position         how far the log is indexed
//! ```
//! Integers in keys are big-endian, so they sort. Each component of a path is a byte 1 and its
//! tag, and a byte 0 ends the path. So a path sorts directly before everything under it, and
//! together they are one range.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use crate::format::Place;
use crate::log::Position;
use crate::operation::DocumentId;
use cs_identity::wire::{put_varint, take_varint};
use cs_identity::{BlindPath, OpId, SpaceId, Tag};

pub(crate) const POSITION: &[u8] = b"m";
pub(crate) const SPACES: u8 = b'n';
const COMPONENT: u8 = 1;
const PATH_END: u8 = 0;
/// Greater than [`COMPONENT`] and [`PATH_END`], to end a range of paths.
const PATH_ABOVE: u8 = 2;
/// The version of this format. An index of another version is rebuilt.
const INDEX_VERSION: u8 = 1;

/// The length of a `d` key up to and with the byte after its document.
const DOCUMENT_PREFIX: usize = 22;
const VERSIONS: u8 = 0;
const TIPS: u8 = 1;

/// Returns the part of a key that look-ups ask for, and that filters therefore hold. `None` for
/// keys that are only read in long ranges.
pub(crate) fn stem(key: &[u8]) -> Option<&[u8]> {
    match key.first_chunk::<DOCUMENT_PREFIX>() {
        Some([b'o', ..]) => None,
        Some(prefix @ [b'd', .., VERSIONS]) => Some(prefix),
        _ => Some(key),
    }
}

pub(crate) fn record(id: &OpId) -> Vec<u8> {
    [b"i".as_slice(), id.as_bytes()].concat()
}

pub(crate) fn order(space: u32, path: &BlindPath, document: &DocumentId, clock: u64, id: &OpId) -> Vec<u8> {
    let mut key = order_document(space, path, document);
    key.extend_from_slice(&clock.to_be_bytes());
    key.extend_from_slice(id.as_bytes());
    key
}

/// Returns the prefix of the keys of a document's operations at one path.
pub(crate) fn order_document(space: u32, path: &BlindPath, document: &DocumentId) -> Vec<u8> {
    let mut key = order_prefix(space, path);
    key.push(PATH_END);
    key.extend_from_slice(document);
    key
}

/// Returns the range of the operations at and under a path.
pub(crate) fn order_range(space: u32, prefix: &BlindPath) -> (Vec<u8>, Vec<u8>) {
    let from = order_prefix(space, prefix);
    let mut to = from.clone();
    to.push(PATH_ABOVE);
    (from, to)
}

fn order_prefix(space: u32, path: &BlindPath) -> Vec<u8> {
    let mut key = Vec::with_capacity(64 + path.depth() * (Tag::LEN + 1));
    key.push(b'o');
    key.extend_from_slice(&space.to_be_bytes());
    put_components(&mut key, path);
    key
}

fn put_components(key: &mut Vec<u8>, path: &BlindPath) {
    for tag in path.tags() {
        key.push(COMPONENT);
        key.extend_from_slice(tag.as_bytes());
    }
}

/// Returns the ID at the end of an `o` or `d` key.
pub(crate) fn order_id(key: &[u8]) -> Option<OpId> {
    key.last_chunk::<32>().map(|id| OpId::from_bytes(*id))
}

/// Returns the clock and ID at the end of an `o` key, or of a [`version`].
pub(crate) fn order_clock(key: &[u8]) -> Option<(u64, OpId)> {
    let (rest, id) = key.split_last_chunk::<32>()?;
    Some((u64::from_be_bytes(*rest.last_chunk::<8>()?), OpId::from_bytes(*id)))
}

/// Returns the document of an `o` key. Only a clock and an ID follow it.
pub(crate) fn document_in_order(key: &[u8]) -> Option<DocumentId> {
    key.split_last_chunk::<40>()?.0.last_chunk().copied()
}

/// Returns the path and document of an `o` key.
pub(crate) fn order_place(key: &[u8]) -> Option<(BlindPath, DocumentId)> {
    let (path, rest) = split_path(key.get(5..)?)?;
    Some((path, *rest.first_chunk()?))
}

/// Takes an encoded path off the front.
fn split_path(mut bytes: &[u8]) -> Option<(BlindPath, &[u8])> {
    let mut tags = Vec::new();
    loop {
        let (mark, rest) = bytes.split_first()?;
        if *mark == PATH_END {
            return Some((BlindPath::new(tags).ok()?, rest));
        }
        let (tag, rest) = rest.split_first_chunk()?;
        tags.push(Tag::from_bytes(*tag));
        bytes = rest;
    }
}

pub(crate) fn statement(space: u32, place: Place) -> Vec<u8> {
    let mut key = vec![b's'];
    for number in [space, place.segment, place.offset] {
        key.extend_from_slice(&number.to_be_bytes());
    }
    key
}

pub(crate) fn statement_value(id: &OpId, place: Place) -> Vec<u8> {
    [id.as_bytes().as_slice(), &encode_place(place)].concat()
}

pub(crate) fn statement_parts(value: &[u8]) -> Option<(OpId, Place)> {
    let (id, place) = value.split_first_chunk()?;
    Some((OpId::from_bytes(*id), decode_place(place)?))
}

pub(crate) fn version(space: u32, document: &DocumentId, clock: u64, id: &OpId) -> Vec<u8> {
    [&b"d"[..], &space.to_be_bytes(), document, &[VERSIONS], &clock.to_be_bytes(), id.as_bytes()].concat()
}

/// Returns the prefix of each [`version`] of a document.
pub(crate) fn versions(space: u32, document: &DocumentId) -> Vec<u8> {
    [&b"d"[..], &space.to_be_bytes(), document, &[VERSIONS]].concat()
}

pub(crate) fn tip(space: u32, document: &DocumentId, id: &OpId) -> Vec<u8> {
    [&b"d"[..], &space.to_be_bytes(), document, &[TIPS], id.as_bytes()].concat()
}

/// Returns the prefix of each [`tip`] of a document.
pub(crate) fn tips(space: u32, document: &DocumentId) -> Vec<u8> {
    [&b"d"[..], &space.to_be_bytes(), document, &[TIPS]].concat()
}

pub(crate) fn space(number: u32) -> Vec<u8> {
    [[SPACES].as_slice(), &number.to_be_bytes()].concat()
}

pub(crate) fn space_parts(key: &[u8], value: &[u8]) -> Option<(SpaceId, u32)> {
    let number = u32::from_be_bytes(*key.get(1..)?.first_chunk()?);
    Some((SpaceId::from_bytes(value.try_into().ok()?), number))
}

pub(crate) fn local(key: &[u8]) -> Vec<u8> {
    [b"l", key].concat()
}

/// Returns the lowest key above all keys that begin with `prefix`, which must not be all 255s.
pub(crate) fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            break;
        }
    }
    end
}

pub(crate) fn encode_place(place: Place) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(15);
    [place.segment, place.offset, place.length].into_iter().for_each(|it| put_varint(&mut bytes, it.into()));
    bytes
}

pub(crate) fn decode_place(mut bytes: &[u8]) -> Option<Place> {
    let mut number = || u32::try_from(take_varint(&mut bytes).ok()?).ok();
    Some(Place { segment: number()?, offset: number()?, length: number()? })
}

/// Encodes the position of the index, with the salt of its log.
pub(crate) fn encode_position(position: Position, salt: &[u8; 32]) -> Vec<u8> {
    let mut bytes = vec![INDEX_VERSION];
    bytes.extend_from_slice(&position.segment.to_be_bytes());
    bytes.extend_from_slice(&position.offset.to_be_bytes());
    bytes.extend_from_slice(&position.batch.to_be_bytes());
    bytes.extend_from_slice(salt);
    bytes
}

/// Decodes the position. `None` if the index belongs to another version or log.
pub(crate) fn decode_position(bytes: &[u8], salt: &[u8; 32]) -> Option<Position> {
    let rest = bytes.strip_prefix(&[INDEX_VERSION])?.strip_suffix(salt)?;
    let (segment, rest) = rest.split_first_chunk()?;
    let (offset, batch) = rest.split_first_chunk()?;
    Some(Position {
        segment: u32::from_be_bytes(*segment),
        offset: u32::from_be_bytes(*offset),
        batch: u64::from_be_bytes(batch.try_into().ok()?),
    })
}
