//! Nodes as bytes, for pages that are not in use. These bytes never leave the memory.
//!
//! Paths are written without the part that they share with the path before, and authors by their
//! number. A file of one chunk takes about 100 bytes.

use cs_identity::wire::take_array;
use cs_identity::{NodeId, OpId};

use super::{Head, Need, Node};
use crate::folder::wire::{put_bytes, put_varint, take_bytes, take_u8, take_varint, unzigzag, zigzag};
use crate::folder::{ChunkList, ChunkRef, Content, RelPath};

/// Flags next to the [`Need`] of a node, for the two usual cases. Otherwise the versions are listed.
const NOTHING_ON_DISK: u8 = 4;
const HEAD_ON_DISK: u8 = 8;

/// Packs and unpacks nodes. It knows the authors of all heads that it has packed.
#[derive(Debug, Default)]
pub(crate) struct Packer {
    authors: Vec<NodeId>,
}

impl Packer {
    pub(crate) fn pack(&mut self, nodes: &[(RelPath, Node)]) -> Vec<u8> {
        let mut out = Vec::with_capacity(128 * nodes.len());
        put_varint(&mut out, nodes.len() as u64);
        let mut before: &[u8] = &[];
        for (path, node) in nodes {
            let shared = before.iter().zip(path.as_bytes()).take_while(|(a, b)| a == b).count();
            before = path.as_bytes();
            put_varint(&mut out, shared as u64);
            put_bytes(&mut out, &before[shared..]);
            self.put_node(node, &mut out);
        }
        out
    }

    pub(crate) fn unpack(&self, mut bytes: &[u8]) -> Vec<(RelPath, Node)> {
        self.take_nodes(&mut bytes).expect("this packer wrote the bytes")
    }

    fn put_node(&mut self, node: &Node, out: &mut Vec<u8>) {
        let on_disk = match (&node.on_disk[..], &node.heads[..]) {
            ([], _) => NOTHING_ON_DISK,
            ([version], [head, ..]) if *version == head.id => HEAD_ON_DISK,
            _ => 0,
        };
        out.push(node.need as u8 | on_disk);
        put_varint(out, node.heads.len() as u64);
        for Head { id, author, clock, content } in &node.heads {
            let number = self.authors.iter().position(|known| known == author).unwrap_or_else(|| {
                self.authors.push(*author);
                self.authors.len() - 1
            });
            out.extend_from_slice(id.as_bytes());
            put_varint(out, number as u64);
            out.extend_from_slice(&clock.to_le_bytes());
            put_content(content, out);
        }
        if on_disk == 0 {
            put_varint(out, node.on_disk.len() as u64);
            node.on_disk.iter().for_each(|version| out.extend_from_slice(version.as_bytes()));
        }
    }

    fn take_nodes(&self, input: &mut &[u8]) -> Option<Vec<(RelPath, Node)>> {
        let count = take_number(input)?;
        let mut nodes: Vec<(RelPath, Node)> = Vec::with_capacity(count + 1);
        for _ in 0..count {
            let before = nodes.last().map_or(&[][..], |(path, _)| path.as_bytes());
            let shared = before.get(..take_number(input)?)?;
            let path = RelPath::new([shared, take_bytes(input, usize::MAX).ok()?].concat()).ok()?;
            nodes.push((path, self.take_node(input)?));
        }
        Some(nodes)
    }

    fn take_node(&self, input: &mut &[u8]) -> Option<Node> {
        let flags = take_u8(input).ok()?;
        let need = *Need::ALL.get(usize::from(flags % NOTHING_ON_DISK))?;
        let heads = take_list(input, |input| {
            Some(Head {
                id: OpId::from_bytes(take_array(input).ok()?),
                author: *self.authors.get(take_number(input)?)?,
                clock: u64::from_le_bytes(take_array(input).ok()?),
                content: take_content(input)?,
            })
        })?;
        let on_disk = match flags - need as u8 {
            NOTHING_ON_DISK => Vec::new(),
            HEAD_ON_DISK => vec![heads.first()?.id],
            _ => take_list(input, |input| take_array(input).ok().map(OpId::from_bytes))?,
        };
        Some(Node { heads, on_disk, need })
    }
}

/// Unlike [`Content::encode`], this has a decoder that accepts every value.
fn put_content(content: &Content, out: &mut Vec<u8>) {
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

fn take_content(input: &mut &[u8]) -> Option<Content> {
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

fn take_list<T>(input: &mut &[u8], take: impl Fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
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
