//! Pages as bytes. Only this build reads them, and a hash guards those in the cache.
//!
//! Paths are written without the part that they share with the path before, and authors by their
//! number.

use cs_folder::wire::{unzigzag, zigzag};
use cs_folder::{ChunkList, ChunkRef, Content, RelPath};
use cs_identity::wire::{put_bytes, put_varint, take_array, take_bytes, take_u8, take_varint};
use cs_identity::{NodeId, OpId};

/// How many marks a value can have.
pub(crate) const MARKS: usize = 2;

/// A value that [`Pages`](super::Pages) can hold.
pub(crate) trait Packed: Clone {
    /// How many pages of such values may stay open. An open page takes about 8 kB.
    const OPEN_MAX: usize = 64;

    fn pack(&self, authors: &mut Authors, out: &mut Vec<u8>);

    fn unpack(authors: &Authors, input: &mut &[u8]) -> Option<Self>;

    /// Packs the *local* part of a value, which is not in a checkpoint. It stays in memory if it is short.
    fn pack_local(&self, _: &mut Vec<u8>) {}

    fn unpack_local(&mut self, _: &mut &[u8]) -> Option<()> {
        Some(())
    }

    /// Returns for which marks [`Pages::marked`](super::Pages::marked) returns this value.
    fn marks(&self) -> [bool; MARKS] {
        [false; MARKS]
    }
}

impl<T: Packed> Packed for Option<T> {
    fn pack(&self, authors: &mut Authors, out: &mut Vec<u8>) {
        out.push(self.is_some().into());
        self.iter().for_each(|value| value.pack(authors, out));
    }

    fn unpack(authors: &Authors, input: &mut &[u8]) -> Option<Self> {
        match take_u8(input).ok()? {
            0 => Some(None),
            _ => T::unpack(authors, input).map(Some),
        }
    }
}

impl Packed for () {
    fn pack(&self, _: &mut Authors, _: &mut Vec<u8>) {}

    fn unpack(_: &Authors, _: &mut &[u8]) -> Option<Self> {
        Some(())
    }
}

impl Packed for u64 {
    fn pack(&self, _: &mut Authors, out: &mut Vec<u8>) {
        put_varint(out, *self);
    }

    fn unpack(_: &Authors, input: &mut &[u8]) -> Option<Self> {
        take_varint(input).ok()
    }
}

/// The authors in all pages of a map, by number.
#[derive(Debug, Default)]
pub(crate) struct Authors(pub(super) Vec<NodeId>);

impl Authors {
    pub(crate) fn put(&mut self, author: &NodeId, out: &mut Vec<u8>) {
        let number = self.0.iter().position(|known| known == author).unwrap_or_else(|| {
            self.0.push(*author);
            self.0.len() - 1
        });
        put_varint(out, number as u64);
    }

    pub(crate) fn take(&self, input: &mut &[u8]) -> Option<NodeId> {
        self.0.get(take_number(input)?).copied()
    }
}

pub(crate) fn pack<V: Packed>(authors: &mut Authors, entries: &[(RelPath, V)]) -> Vec<u8> {
    let mut out = Vec::with_capacity(128 * entries.len());
    put_varint(&mut out, entries.len() as u64);
    let mut before: &[u8] = &[];
    for (path, value) in entries {
        let shared = before.iter().zip(path.as_bytes()).take_while(|(a, b)| a == b).count();
        before = path.as_bytes();
        put_varint(&mut out, shared as u64);
        put_bytes(&mut out, &before[shared..]);
        value.pack(authors, &mut out);
    }
    out
}

/// Unpacks a page. If `local` is empty, the local parts have their defaults.
pub(crate) fn unpack<V: Packed>(authors: &Authors, mut bytes: &[u8], mut local: &[u8]) -> Vec<(RelPath, V)> {
    let mut entries: Vec<(RelPath, V)> = take_entries(authors, &mut bytes).expect("`pack` wrote the bytes");
    if !local.is_empty() {
        let unpacked = entries.iter_mut().try_for_each(|(_, value)| value.unpack_local(&mut local));
        unpacked.expect("`pack_local` wrote the bytes");
    }
    entries
}

fn take_entries<V: Packed>(authors: &Authors, input: &mut &[u8]) -> Option<Vec<(RelPath, V)>> {
    let count = take_number(input)?;
    let mut entries: Vec<(RelPath, V)> = Vec::with_capacity(count + 1);
    for _ in 0..count {
        let before = entries.last().map_or(&[][..], |(path, _)| path.as_bytes());
        let shared = before.get(..take_number(input)?)?;
        let path = RelPath::new([shared, take_bytes(input, usize::MAX).ok()?].concat()).ok()?;
        entries.push((path, V::unpack(authors, input)?));
    }
    Some(entries)
}

pub(crate) fn put_ids(ids: &[OpId], out: &mut Vec<u8>) {
    put_varint(out, ids.len() as u64);
    ids.iter().for_each(|id| out.extend_from_slice(id.as_bytes()));
}

pub(crate) fn take_ids(input: &mut &[u8]) -> Option<Vec<OpId>> {
    take_list(input, take_id)
}

pub(crate) fn take_id(input: &mut &[u8]) -> Option<OpId> {
    take_array(input).ok().map(OpId::from_bytes)
}

/// Unlike [`Content::encode`], this has a decoder that accepts every value.
pub(crate) fn put_content(content: &Content, out: &mut Vec<u8>) {
    match content {
        Content::Deleted => out.push(DELETED),
        Content::Dir => out.push(DIR),
        Content::Symlink { target } => {
            out.push(SYMLINK);
            put_bytes(out, target);
        }
        Content::File { size, exec, mtime_ns, chunks } => {
            let indirect = if matches!(chunks, ChunkList::Indirect(_)) { INDIRECT } else { 0 };
            out.push(FILE | indirect | if *exec { EXEC } else { 0 });
            put_varint(out, *size);
            put_varint(out, zigzag(*mtime_ns));
            put_varint(out, chunks.refs().len() as u64);
            chunks.refs().iter().for_each(|chunk| chunk.encode(out));
        }
    }
}

const DELETED: u8 = 0;
const DIR: u8 = 1;
const SYMLINK: u8 = 2;
/// The tag of a file, and the flags that are added to it.
const FILE: u8 = 4;
const EXEC: u8 = 1;
const INDIRECT: u8 = 2;

pub(crate) fn take_content(input: &mut &[u8]) -> Option<Content> {
    Some(match take_u8(input).ok()? {
        DELETED => Content::Deleted,
        DIR => Content::Dir,
        SYMLINK => Content::Symlink { target: take_bytes(input, usize::MAX).ok()?.to_vec() },
        tag => {
            let (size, mtime_ns) = (take_varint(input).ok()?, unzigzag(take_varint(input).ok()?));
            let chunk = |input: &mut &[u8]| {
                Some(ChunkRef { id: take_array(input).ok()?, len: take_number(input)? as u32 })
            };
            let refs = take_list(input, chunk)?;
            let chunks = if tag & INDIRECT > 0 { ChunkList::Indirect(refs) } else { ChunkList::Inline(refs) };
            Content::File { size, exec: tag & EXEC > 0, mtime_ns, chunks }
        }
    })
}

pub(crate) fn take_list<T>(input: &mut &[u8], take: impl Fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    let count = take_number(input)?;
    let mut items = Vec::with_capacity(count);
    for _ in 0..count {
        items.push(take(input)?);
    }
    Some(items)
}

fn take_number(input: &mut &[u8]) -> Option<usize> {
    take_varint(input).ok()?.try_into().ok()
}
