//! One large file, or several small ones, whose chunks are looked for at keepers, a page at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, ChunkRef, Content, RelPath};
use cs_identity::OpId;
use cs_keeper::Segment;
use cs_proto::wire::MAX_NAMES;

use crate::backup::answers::{Looked, Margin};
use crate::backup::confirmed::KeeperFilter;
use crate::backup::guesses::Guesses;
use crate::backup::packing::most_packed;
use crate::backup::sender::{CHUNK_OVERHEAD, Wanted};
use crate::backup::{OldVersion, View};
use crate::base::context::Context;
use crate::files::tree::{Head, PathNode};
use crate::replica::Replica;

/// The most chunks that are looked for and read at once, and the most bytes in them.
pub(super) const PAGE: usize = 512;
pub(super) const PAGE_BYTES: u64 = 8 << 20;

#[derive(Default)]
pub(super) struct Batch {
    pub(super) kind: Kind,
    pub(super) files: Vec<File>,
    pub(super) wanted: Wanted,
    /// Chunks that were not looked for yet, each with the position of its file.
    pub(super) rest: VecDeque<(usize, ChunkRef)>,
    /// The size of a large file, and the parts of its list of chunks that were read.
    pub(super) list: Option<(u64, BTreeMap<ChunkId, Vec<u8>>)>,
    /// The chunks that keepers are asked for now, by their sealed names.
    pub(super) names: BTreeMap<[u8; 32], ChunkId>,
    pub(super) page: BTreeMap<ChunkId, Looked>,
    /// The chunks of the page that are looked for under their likely names only (NODE-97).
    pub(super) guessed: BTreeSet<ChunkId>,
    /// The chunks for which that was not enough.
    pub(super) missed: BTreeSet<ChunkId>,
    /// How many keepers have not answered.
    pub(super) unanswered: usize,
    /// The segments of which a sample is being read back.
    pub(super) samples: BTreeSet<Segment>,
    /// The chunks that are being reserved, by the names that they will have.
    pub(super) reserving: BTreeMap<[u8; 32], Looked>,
    /// The chunks that are being read, from the folder or from keepers.
    pub(super) reading: BTreeSet<ChunkId>,
    /// Those that are read from keepers if the folder lacks them, each with its version.
    pub(super) unsure: BTreeMap<ChunkId, OpId>,
    pub(super) until: Duration,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kind {
    /// The next files in the order of their paths.
    #[default]
    Search,
    /// Files that were written during the search.
    Newcomers,
    /// Files that were just sent. The keepers are only asked.
    Check,
}

pub(super) struct File {
    pub(super) path: RelPath,
    pub(super) version: OpId,
    epoch: u64,
    /// Whether the folder has this version.
    pub(super) is_here: bool,
    /// Whether it may be among the old versions of the folder.
    pub(super) may_be_here: bool,
    /// `None` for one of the newest versions.
    pub(super) age: Option<Age>,
    /// `None` if the keepers lack a chunk.
    pub(super) margin: Option<Margin>,
    pub(super) holders: KeeperFilter,
    /// The backups that lack none of its chunks, one bit each.
    pub(super) complete_in: u64,
    /// Whether its chunks are sent if keepers need them.
    pub(super) may_send: bool,
    /// Whether this device has sent a chunk of it.
    pub(super) has_sent: bool,
    /// Whether a chunk of it was reserved already.
    pub(super) is_shared: bool,
}

/// The fields of an [`OldVersion`].
#[derive(Clone, Copy)]
pub(super) struct Age {
    pub(super) replaced_ms: Option<u64>,
    pub(super) is_in_use: bool,
}

/// A version about which keepers are asked.
pub(super) type Version = (Head, Option<Age>);

/// Returns the versions of a path that belong on keepers: the newest ones, and then the old ones.
pub(super) fn versions(node: &PathNode, old: Vec<OldVersion>) -> Vec<Version> {
    let newest = node.winner().into_iter().chain(node.losers()).map(|head| (head.clone(), None));
    let old = old
        .into_iter()
        .map(|OldVersion { head, replaced_ms, is_in_use }| (head, Some(Age { replaced_ms, is_in_use })));
    let mut all = Vec::from_iter(newest.chain(old));
    all.sort_by_key(|(head, age)| (age.is_some(), head.id));
    all
}

/// Goes through the [`versions`] at and below a path.
pub(super) struct Walk {
    top: Option<RelPath>,
    last: Option<RelPath>,
    is_over: bool,
}

impl Walk {
    /// The most paths in one step.
    const PATHS: usize = 4096;

    pub(super) fn new(top: Option<RelPath>) -> Self {
        Self { top, last: None, is_over: false }
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    pub(super) fn next_versions(&mut self, cx: &Context, view: &View<'_>) -> Vec<Version> {
        let (top, last) = (self.top.as_ref(), self.last.as_ref());
        let first =
            top.filter(|_| last.is_none()).and_then(|it| Some((it.clone(), view.tree.node(it)?.clone())));
        let paths = first.into_iter().chain(view.tree.after(last.or(top)));
        let paths = paths.take_while(|(path, _)| !self.is_over && top.is_none_or(|top| top.holds(path)));
        let paths = Vec::from_iter(paths.take(Self::PATHS));
        self.is_over = paths.len() < Self::PATHS;
        self.last = paths.last().map(|(path, _)| path.clone());
        paths.iter().flat_map(|(path, node)| versions(node, (view.old_versions)(cx, path))).collect()
    }
}

impl Batch {
    /// Adds a version of a file. Returns `false` if it needs another batch.
    pub(super) fn add(
        &mut self,
        cx: &Context,
        replica: &Replica,
        (path, node): (&RelPath, &PathNode),
        (head, age): &Version,
    ) -> bool {
        let Content::File { size, chunks, .. } = &head.content else { return true };
        let (wanted, is_large) = (redundancy(replica, path), matches!(chunks, ChunkList::Indirect(_)));
        if self.files.is_empty() {
            (self.wanted, self.list) = (wanted, is_large.then(|| (*size, BTreeMap::new())));
        } else if is_large || self.list.is_some() || self.wanted != wanted || self.rest.len() >= PAGE {
            return false;
        }
        self.rest.extend(chunks.refs().iter().map(|chunk| (self.files.len(), *chunk)));
        let is_here = age.is_none() && node.is_settled() && node.shows(&head.content);
        // Finding the epoch costs a read of the store.
        let matters = !is_here || replica.keys.has_former_storage();
        let operation = matters.then(|| replica.stored_operation(cx, &head.id)).flatten();
        self.files.push(File {
            path: path.clone(),
            version: head.id,
            epoch: operation.map_or(u64::MAX, |operation| operation.epoch),
            is_here,
            may_be_here: age.is_some() || !node.shows(&head.content),
            age: *age,
            margin: Some(Margin::MAX),
            holders: KeeperFilter::default(),
            complete_in: u64::MAX,
            may_send: self.kind != Kind::Check,
            has_sent: false,
            is_shared: false,
        });
        true
    }

    /// Whether an answer of a keeper or of the folder is awaited.
    pub(super) fn is_waiting(&self) -> bool {
        self.unanswered + self.samples.len() + self.reserving.len() + self.reading.len() > 0
    }

    /// Whether the folder has a chunk of the page.
    pub(super) fn is_here(&self, looked: &Looked) -> bool {
        looked.files.iter().any(|at| self.files[*at].is_here)
    }

    /// Returns the files that have a chunk of the page.
    pub(super) fn files_of<'a>(&'a self, looked: &'a Looked) -> impl Iterator<Item = &'a File> {
        looked.files.iter().map(|at| &self.files[*at])
    }

    /// Notes how well a chunk of the page is kept. A file is kept as well as its worst chunk.
    pub(super) fn note_kept(&mut self, looked: &Looked, margin: Option<Margin>, complete_in: u64) {
        for at in &looked.files {
            let file = &mut self.files[*at];
            file.margin = file.margin.min(margin);
            file.complete_in &= complete_in;
        }
    }

    /// Returns a chunk of the page with a version that has it.
    pub(super) fn with_version(&self, looked: &Looked) -> Option<(OpId, ChunkId)> {
        Some((self.files[*looked.files.first()?].version, looked.chunk.id))
    }

    /// Takes the next page of chunks, and returns the names that they may have at keepers. Of an old
    /// version, it leaves out the chunks that were found for another one.
    pub(super) fn next_page(
        &mut self,
        replica: &Replica,
        guesses: &Guesses,
        was_found: impl Fn(&ChunkId) -> bool,
    ) -> Vec<u8> {
        let (mut bytes, mut secrets) = (0, BTreeMap::new());
        self.guessed.clear();
        while self.names.len() < PAGE
            && (bytes < PAGE_BYTES || self.kind == Kind::Check)
            && let Some((file, chunk)) = self.rest.pop_front()
        {
            let File { epoch, is_here, age, .. } = self.files[file];
            if age.is_some() && was_found(&chunk.id) {
                continue;
            }
            bytes += u64::from(chunk.len);
            let is_missed = self.missed.contains(&chunk.id);
            let (secrets, is_guess) = secrets.entry((epoch, is_here, is_missed)).or_insert_with(|| {
                // A file that was renamed while it was on no device has the names of an older secret.
                let mut secrets = match is_here {
                    true => replica.keys.storage_secrets_since(epoch),
                    false => replica.keys.storage_secrets(Some(epoch)),
                };
                let is_guess = !is_missed && guesses.shorten(&mut secrets);
                (secrets, is_guess)
            });
            self.guessed.extend(is_guess.then_some(chunk.id));
            self.names.extend(secrets.iter().map(|secret| (secret.name(&chunk.id), chunk.id)));
            let new = Looked { chunk, files: Vec::new(), segments: BTreeMap::new() };
            self.page.entry(chunk.id).or_insert(new).files.push(file);
        }
        self.names.keys().take(MAX_NAMES).flatten().copied().collect()
    }

    /// Looks for a chunk again under all its names, if the page had only some. Returns whether so.
    pub(super) fn look_further(&mut self, looked: &Looked) -> bool {
        let is_guess = self.guessed.contains(&looked.chunk.id) && self.missed.insert(looked.chunk.id);
        looked.files.iter().filter(|_| is_guess).for_each(|file| self.rest.push_front((*file, looked.chunk)));
        is_guess
    }

    /// Adds the chunks of a large file, once its list was read. Returns `false` if that has failed.
    /// The list stays among the chunks, since a device that fetches the file needs it first.
    pub(super) fn add_listed(&mut self) -> bool {
        let Some((size, parts)) = self.list.take() else { return true };
        let parts = self.rest.iter().filter_map(|(_, part)| parts.get(&part.id));
        let chunks = decode_list(&parts.flatten().copied().collect::<Vec<u8>>(), size);
        chunks.map(|chunks| self.rest.extend(chunks.into_iter().map(|chunk| (0, chunk)))).is_ok()
    }

    /// Stops sending the files whose chunks do not fit. Smaller files may still fit.
    pub(super) fn leave_out_too_large(&mut self, needed: &[Looked], fits: impl Fn(u64) -> bool) {
        let mut needs = vec![0; self.files.len()];
        for Looked { chunk, files, .. } in needed {
            // A file may have the same chunk several times.
            for same in files.chunk_by(PartialEq::eq) {
                needs[same[0]] += most_packed(chunk.len) + CHUNK_OVERHEAD;
            }
        }
        let mut taken = 0;
        for (file, need) in self.files.iter_mut().zip(needs).filter(|(file, need)| file.may_send && *need > 0)
        {
            file.may_send = fits(taken + need);
            if file.may_send {
                taken += need;
            }
        }
    }
}

/// Returns the redundancy that the policy of a path asks for.
fn redundancy(replica: &Replica, path: &RelPath) -> Wanted {
    let redundancy = replica.members.graph.policy_at(&replica.keys.blind(path)?.ok()?).redundancy?;
    Some((redundancy.data, redundancy.parity))
}
