//! The paths that others deleted and that are still in the folder, and which of them may go.
//!
//! They may be all paths of a folder. So they are in pages, and only their hashes are ever collected.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::time::Duration;

use cs_folder::{Content, RelPath};
use cs_identity::NodeId;
use cs_identity::wire::{put_varint, take_varint};
use cs_proto::wire::Listed;

use crate::base::pages::Sparse;
use crate::base::pages::packing::{Authors, Packed};
use crate::files::plan::Consent;
use crate::files::tree::{Totals, Tree};

/// If more consents than this have changed, all deleted paths are woken.
const CHANGED_MAX: usize = 1024;

/// A path that another device deleted and that is still in the folder here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PendingDeletion {
    /// The beginning of its ID.
    pub(super) deletion: u64,
    pub(super) author: NodeId,
    /// The hybrid clock of the deletion.
    pub(super) clock: u64,
    pub(super) seen_at: Duration,
    /// What the folder holds there.
    pub(super) kind: Kind,
    pub(super) size: u64,
    /// If its directory was renamed, the data that it has there.
    pub(super) data: Option<Data>,
    /// When the author created the file, if that was shortly before the deletion.
    pub(super) created_ms: Option<u64>,
    /// Whether it waits for a person.
    pub(super) is_held: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    File,
    Link,
    Directory,
}

/// A hash of the data of a file or link. A user would miss that if it were lost.
pub(super) type Data = u64;

pub(super) fn data_of(content: &Content) -> Option<Data> {
    match content {
        Content::File { .. } => Some(content.any_version().map_or(0, |bytes| Listed::short(&bytes))),
        Content::Symlink { target } => Some(hash(target)),
        Content::Dir | Content::Deleted => None,
    }
}

pub(super) fn hash(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*blake3::hash(bytes).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

impl PendingDeletion {
    pub(super) fn totals(&self) -> Totals {
        Totals { files: self.data.is_some().into(), bytes: self.size }
    }
}

/// What becomes of a pending deletion.
pub(super) enum Fate {
    Stays {
        is_held: bool,
    },
    Passes,
    /// It is no longer pending, although nobody has accepted it.
    Ends,
}

/// The pending deletions as of the last decision, and the consent for each path.
#[derive(Debug, Default)]
pub(super) struct Pending {
    all: Sparse<PendingDeletion>,
    consents: Consents,
}

/// How many deletions are held back: all, and those that are not of directories.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HeldCount {
    pub(super) paths: usize,
    pub(super) files: usize,
}

#[derive(Debug, Default)]
struct Consents {
    held: HeldCount,
    /// The paths that may be deleted here. Some may have become irrelevant since.
    given: Sparse<()>,
    changed: BTreeSet<RelPath>,
}

impl Consents {
    fn set(&mut self, path: &RelPath, is_given: bool) {
        if self.given.replace(path, is_given.then_some(())).is_some() != is_given {
            self.note_change(path);
        }
    }

    fn note_change(&mut self, path: &RelPath) {
        if self.changed.len() < CHANGED_MAX {
            self.changed.insert(path.clone());
        }
    }

    /// Returns what is left of a deletion after its fate.
    fn meet(&mut self, path: &RelPath, old: &PendingDeletion, fate: Fate) -> Option<PendingDeletion> {
        let is_held = matches!(fate, Fate::Stays { is_held: true });
        let change = isize::from(is_held) - isize::from(old.is_held);
        self.held.paths = self.held.paths.strict_add_signed(change);
        self.held.files =
            self.held.files.strict_add_signed(if old.kind == Kind::Directory { 0 } else { change });
        if matches!(fate, Fate::Passes) {
            self.set(path, true);
        } else if is_held != old.is_held {
            self.note_change(path);
        }
        matches!(fate, Fate::Stays { .. }).then_some(PendingDeletion { is_held, ..*old })
    }
}

impl Pending {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn held(&self) -> HeldCount {
        self.consents.held
    }

    pub(super) fn get(&self, path: &RelPath) -> Option<&PendingDeletion> {
        self.all.get(path)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (RelPath, PendingDeletion)> {
        self.all.iter()
    }

    pub(super) fn from(&self, first: Option<RelPath>) -> impl Iterator<Item = (RelPath, PendingDeletion)> {
        self.all.from(first)
    }

    pub(super) fn consent(&self, path: &RelPath) -> Consent {
        match self.get(path) {
            _ if self.consents.given.get(path).is_some() => Consent::Given,
            Some(PendingDeletion { is_held: true, .. }) => Consent::Held,
            _ => Consent::Undecided,
        }
    }

    /// Adds a path that is not pending.
    pub(super) fn add(&mut self, tree: &Tree, path: &RelPath, deletion: PendingDeletion) {
        self.all.spill_to(tree.cache());
        self.consents.given.spill_to(tree.cache());
        self.all.replace(path, Some(deletion));
    }

    /// Decides about one path. Returns its deletion, if that was pending.
    pub(super) fn decide(&mut self, path: &RelPath, fate: Fate) -> Option<PendingDeletion> {
        self.limit_memory();
        let old = *self.get(path)?;
        self.all.replace(path, self.consents.meet(path, &old, fate))
    }

    /// Decides about all paths, in their order.
    pub(super) fn decide_each(&mut self, mut fate: impl FnMut(&RelPath, &PendingDeletion) -> Fate) {
        self.all.update(|path, old| self.consents.meet(path, old, fate(path, old)));
    }

    /// Allows a deletion, or takes that back.
    pub(super) fn set_given(&mut self, path: &RelPath, is_given: bool) {
        self.consents.set(path, is_given);
    }

    /// Takes a consent back because the folder has changed at its path, which wakes that anyway.
    pub(super) fn use_consent(&mut self, path: &RelPath) {
        self.consents.given.replace(path, None);
    }

    /// Wakes the paths whose consent has changed since the last call.
    pub(super) fn wake_changed(&mut self, tree: &mut Tree) {
        match std::mem::take(&mut self.consents.changed) {
            few if few.len() < CHANGED_MAX => few.iter().for_each(|path| tree.wake(path)),
            _ => tree.wake_unsettled(None, |node| node.is_gone()),
        }
    }

    pub(super) fn limit_memory(&mut self) {
        self.all.limit_memory();
        self.consents.given.limit_memory();
    }
}

/// Skips to a path among ascending ones, and returns its value.
pub(super) fn skip_to<T>(
    all: &mut Peekable<impl Iterator<Item = (RelPath, T)>>,
    path: &RelPath,
) -> Option<T> {
    while all.next_if(|(earlier, _)| earlier < path).is_some() {}
    all.next_if(|(next, _)| next == path).map(|(_, value)| value)
}

impl Packed for PendingDeletion {
    fn pack(&self, authors: &mut Authors, out: &mut Vec<u8>) {
        let Self { deletion, author, clock, seen_at, kind, size, data, created_ms, is_held } = *self;
        authors.put(&author, out);
        for number in [deletion, clock, seen_at.as_nanos() as u64, kind as u64, size, is_held.into()] {
            put_varint(out, number);
        }
        [data, created_ms].iter().for_each(|it| it.pack(authors, out));
    }

    fn unpack(authors: &Authors, input: &mut &[u8]) -> Option<Self> {
        let author = authors.take(input)?;
        let mut next = || take_varint(input).ok();
        let (deletion, clock, seen_at) = (next()?, next()?, Duration::from_nanos(next()?));
        let kind = *[Kind::File, Kind::Link, Kind::Directory].get(next()? as usize)?;
        let (size, is_held) = (next()?, next()? == 1);
        let (data, created_ms) = (Packed::unpack(authors, input)?, Packed::unpack(authors, input)?);
        Some(Self { deletion, author, clock, seen_at, kind, size, data, created_ms, is_held })
    }
}
