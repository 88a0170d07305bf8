//! Copies files from other folders of this device instead of fetching them. This helps when files
//! are moved from one space to another.
//!
//! Each space cuts and names chunks with a key of its own. So a file is found by its size and
//! modification time, read, and cut again. A chunk is used only if it has the expected ID.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::{ChunkId, ChunkKey, ChunkList, ChunkRef, Content, Event, RelPath};
use cs_identity::{OpId, SpaceId};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::reader::{Reader, STALLED};
use crate::files::tree::Tree;
use crate::replica::Replica;
use crate::space::spaces::Spaces;

/// If fewer bytes than this are missing, they are fetched, since searching other folders would not
/// be faster.
const MIN_BYTES: u64 = 64 << 10;

/// If more bytes than this are in unexpected chunks, the source is a different file, and the copy
/// ends.
const DOUBTS_MAX: u64 = 1 << 20;

/// Files that were deleted within this time may still be among the old versions of their folder.
const DELETED_SINCE_MS: u64 = 60 * 60 * 1000;

/// The list of sources stays valid for one second per this many files. So rebuilding it takes only
/// a small share of the time.
const FILES_A_SECOND: u64 = 10_000;

/// The files that can be copied from this device's folders, and when this list expires.
#[derive(Debug)]
struct Sources {
    by_size: BTreeMap<(u64, i64, SpaceId), OpId>,
    until: Duration,
}

/// The copies to make. Only the first one is in progress.
#[derive(Debug, Default)]
pub(crate) struct Copying {
    waiting: VecDeque<Copy>,
    sources: Option<Sources>,
}

/// A file that one space needs, and that the folder of another space seems to have.
#[derive(Debug)]
struct Copy {
    into: SpaceId,
    path: RelPath,
    version: OpId,
    key: ChunkKey,
    /// The chunks that the target folder needs, in the order in which it asked for them.
    chunks: Vec<ChunkRef>,
    wanted: BTreeSet<ChunkId>,
    found: BTreeSet<ChunkId>,
    from: SpaceId,
    reader: Reader,
    /// Bytes that were read and are not split into chunks yet.
    rest: Vec<u8>,
    /// How many more bytes outside of wanted chunks may be read. This includes the bytes that the
    /// target folder already has.
    patience: u64,
}

impl Copying {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        let stalled = self.waiting.front().map(|copy| copy.reader.read_at + STALLED);
        let outdated = self.sources.as_ref().map(|sources| sources.until);
        stalled.into_iter().chain(outdated).min()
    }
}

impl Copy {
    /// Takes bytes that were read, and returns the wanted chunks in them.
    fn cut(&mut self, bytes: &[u8]) -> Vec<(ChunkRef, Vec<u8>)> {
        self.rest.extend_from_slice(bytes);
        let mut found = Vec::new();
        let mut cut = 0;
        for (chunk, bytes) in self.key.chunks_so_far(&self.rest, self.reader.end().is_some()) {
            cut += bytes.len();
            if !self.wanted.contains(&chunk.id) {
                self.patience = self.patience.saturating_sub(bytes.len() as u64);
            } else if self.found.insert(chunk.id) {
                found.push((chunk, bytes.to_vec()));
            }
        }
        self.rest.drain(..cut);
        found
    }

    fn is_over(&self) -> bool {
        self.found.len() == self.wanted.len() || self.reader.end().is_some() || self.patience == 0
    }
}

impl Copying {
    /// Plans a copy if another folder seems to have the chunks that a folder needs. Returns whether
    /// a copy was planned.
    pub(crate) fn copy_instead(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        into: SpaceId,
        event: &Event,
    ) -> bool {
        let Event::Needs { path, chunks } = event else { return false };
        let copy = self.find_copy(cx, spaces, into, path, chunks);
        let is_found = copy.is_some();
        self.waiting.extend(copy);
        is_found
    }

    fn find_copy(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        into: SpaceId,
        path: &RelPath,
        chunks: &[ChunkRef],
    ) -> Option<Copy> {
        let others = spaces.iter().filter(|(id, space)| **id != into && space.files.is_open());
        let wanted: u64 = chunks.iter().map(|chunk| u64::from(chunk.len)).sum();
        if others.count() == 0 || wanted < MIN_BYTES {
            return None;
        }
        let space = spaces.get(&into)?;
        let winner = space.tree.node(path)?.winner()?;
        let (version, content) = (winner.id, winner.content.clone());
        let Content::File { size, mtime_ns, chunks: list, .. } = &content else { return None };
        // The list of a large file's chunks is not part of the file, so it is always fetched.
        if matches!(list, ChunkList::Indirect(refs) if chunks.iter().any(|chunk| refs.contains(chunk))) {
            return None;
        }
        let key = space.replica.keys.cutting()?.clone();
        let (from, source) = self.source(cx, spaces, into, *size, *mtime_ns)?;
        let found = spaces.get(&from)?.replica.content_of(cx, &source)?;
        Some(Copy {
            into,
            path: path.clone(),
            version,
            key,
            chunks: chunks.to_vec(),
            wanted: chunks.iter().map(|chunk| chunk.id).collect(),
            found: BTreeSet::new(),
            from,
            reader: Reader::new(cx.now, &found),
            rest: Vec::new(),
            patience: size.saturating_sub(wanted) + DOUBTS_MAX,
        })
    }

    /// Returns a file of this size and modification time in another folder.
    fn source(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        into: SpaceId,
        size: u64,
        mtime_ns: i64,
    ) -> Option<(SpaceId, OpId)> {
        self.sources.take_if(|sources| sources.until <= cx.now);
        let sources = self.sources.get_or_insert_with(|| {
            let spaces = spaces.values().filter(|space| space.files.is_open());
            let files: u64 = spaces.clone().map(|space| space.tree.len() as u64).sum();
            Sources {
                by_size: spaces.flat_map(|space| files_here(cx, &space.replica, &space.tree)).collect(),
                until: cx.now + Duration::from_millis(1 + files * 1_000 / FILES_A_SECOND),
            }
        });
        let key = |space| (size, mtime_ns, SpaceId::from_bytes(space));
        let mut elsewhere =
            sources.by_size.range(key([0; 32])..=key([255; 32])).filter(|((.., from), _)| *from != into);
        elsewhere.next().map(|((.., from), version)| (*from, *version))
    }

    /// Takes a chunk that a folder read for the copy that is under way.
    pub(crate) fn take_copied(
        &mut self,
        cx: &mut Context,
        spaces: &mut Spaces,
        from: SpaceId,
        event: &Event,
    ) {
        let Event::ChunkRead { peer, id, data } = event else { return };
        let Some(copy) = self.waiting.front_mut().filter(|copy| copy.from == from) else { return };
        if *peer != cx.me {
            return;
        }
        let Some(bytes) = copy.reader.take(cx.now, id, data.as_deref()) else { return };
        let found = copy.cut(bytes);
        if let Some(space) = spaces.get_mut(&copy.into) {
            space.files.hand_over(cx, found);
        }
    }

    /// Continues the first copy. Ends copies that are complete or have failed.
    pub(crate) fn copy_on(&mut self, cx: &mut Context, spaces: &mut Spaces) {
        while let Some(copy) = self.waiting.front_mut() {
            let is_stalled = copy.reader.read_at + STALLED <= cx.now;
            let from = spaces.get(&copy.from).filter(|space| space.files.is_open());
            let (Some(from), false, false) = (from, copy.is_over(), is_stalled) else {
                self.end_copy(cx, spaces);
                continue;
            };
            if spaces.get(&copy.into).is_some_and(|into| into.files.transfers.fetch.has_room()) {
                let peer = cx.me;
                for id in copy.reader.take_wanted() {
                    from.tell_folder(cx, Instruction::read(peer, id));
                }
            }
            return;
        }
    }

    /// Ends the first copy. Chunks that it did not find are fetched.
    fn end_copy(&mut self, cx: &Context, spaces: &mut Spaces) {
        let Some(copy) = self.waiting.pop_front() else { return };
        if let Some(next) = self.waiting.front_mut() {
            next.reader.read_at = cx.now;
        }
        let Some(space) = spaces.get_mut(&copy.into) else { return };
        let is_missing = |chunk: &ChunkRef| !copy.found.contains(&chunk.id);
        let missing: Vec<ChunkRef> = copy.chunks.into_iter().filter(is_missing).collect();
        if space
            .tree
            .node(&copy.path)
            .and_then(|node| node.winner())
            .is_some_and(|winner| winner.id == copy.version)
        {
            space.files.want_chunks(&space.tree, &copy.path, &missing);
        }
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, spaces: &mut Spaces) {
        self.sources.take_if(|sources| sources.until <= cx.now);
        self.copy_on(cx, spaces);
    }
}

/// Returns the files that the folder has, and those that were deleted recently and may be among
/// its old versions.
fn files_here(cx: &Context, replica: &Replica, tree: &Tree) -> Vec<((u64, i64, SpaceId), OpId)> {
    let since = cx.unix_ms().saturating_sub(DELETED_SINCE_MS);
    let mut sources = Vec::new();
    let mut add = |version: OpId, content: &Content| match content {
        Content::File { size, mtime_ns, .. } if *size >= MIN_BYTES => {
            sources.push(((*size, *mtime_ns, replica.id), version));
        }
        _ => {}
    };
    for (_, node) in tree.iter() {
        let Some(winner) = node.winner() else { continue };
        if winner.content != Content::Deleted {
            if node.has_content_here() {
                add(winner.id, &winner.content);
            }
        } else if winner.unix_ms() >= since {
            let deletion = replica.stored_operation(cx, &winner.id);
            for before in deletion.iter().flat_map(|deletion| &deletion.deps) {
                if let Some(content) = replica.content_of(cx, before) {
                    add(*before, &content);
                }
            }
        }
    }
    sources
}
