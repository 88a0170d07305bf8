//! Saves what the operations of a space add up to, so that a start need not replay them.
//!
//! A *checkpoint* has the tree, the IDs of the operations, the ends of their logs, and the
//! overwrites. It is in the cache, and shares its blobs with the running space. So saving writes
//! little more than what has changed. A local fact has its address, and a bookmark of the log. A
//! start checks each blob, and applies the operations after the bookmark, the *tail*.
//!
//! JSON documents, groups, renamed directories and revoked changes have more state. The checkpoint
//! lists their documents, and a start reads the operations of these again.
//!
//! A start replays everything if a blob is damaged, the log was rewritten, or [`basis_of`]
//! has changed. No checkpoint is made while there is a draft, or unless the space [`is_regular`].
//! With debug assertions, a small space is also replayed, and both results must be equal.

use std::collections::BTreeSet;

use cs_identity::control::Verdict;
use cs_store::{DocumentId, Location};
use minicbor::bytes::ByteArray;

use crate::base::archive::PROGRAM;
use crate::base::cache::{Address, Blob, Cache, Cached, Held};
use crate::base::context::Context;
use crate::base::pages::SavedPages;
use crate::files::overwrites::{Deleted, SavedOverwrites};
use crate::files::tree::{SavedTree, Tree};
use crate::replica::Body;
use crate::replica::keys::Keyring;
use crate::replica::saving::SavedReplica;
use crate::space::Space;
use crate::space::operations::{load_statements, note_marks, replay};

/// Raise the first number when a saved type changes, or what an operation does to it.
const FORMAT: &str = concat!("5 ", env!("CARGO_PKG_VERSION"));

/// The key prefix of a [`Record`]. The space's ID follows.
const KEY: &[u8] = b"checkpoint/";

/// A space with this many new operations between two calls of [`keep`] is busy.
/// It is saved only when it has doubled, and keeps in memory what it has read.
const BUSY: usize = 256;

/// A quiet space is saved when its tail has this many operations, or an eighth of all.
const TAIL_OPERATIONS: usize = 512;

/// It is also saved when the log has grown by this many bytes, since a start reads them.
const TAIL_BYTES: u64 = 1 << 20;

/// The most operations of a space that is compared with its replay.
const AUDITED: usize = 400;

/// The basis, the bookmark, and the address of the [`Root`].
type Record = (ByteArray<32>, ByteArray<40>, Address);

/// The last is the address of `Checkpoints::reread`.
type Root = (SavedReplica, SavedTree, (SavedOverwrites, Vec<SavedPages>), Address);

pub(super) struct Checkpoints {
    pub(super) cache: Cache,
    /// The root and the other blobs of the last checkpoint.
    last: Option<(Blob, Held)>,
    /// The basis and the number of operations at the last attempt to save, and whether it succeeded.
    tried: ([u8; 32], usize),
    is_saved: bool,
    /// The length of the log at that time.
    log_bytes: u64,
    /// The number of operations at the last call of [`keep`].
    counted: usize,
    /// The documents whose operations a start reads again.
    reread: Cached<BTreeSet<ByteArray<16>>>,
    /// Whether a replay may find more than this run knows. Nothing is saved then.
    pub(super) is_doubtful: bool,
}

impl Checkpoints {
    pub(super) fn new(cache: Cache, is_doubtful: bool) -> Self {
        let (tried, reread) = Default::default();
        Self { cache, last: None, tried, is_saved: false, log_bytes: 0, counted: 0, reread, is_doubtful }
    }

    pub(super) fn reread(&mut self, document: DocumentId) {
        if !self.reread.get().contains(&ByteArray::from(document)) {
            self.reread.edit().insert(document.into());
        }
    }
}

/// Saves the space if that is due, and frees the memory of what is saved.
pub(crate) fn keep(space: &mut Space, cx: &mut Context) {
    let (basis, count) = (basis_of(space, cx), space.replica.count_operations());
    let Checkpoints { tried, log_bytes, counted, .. } = &mut space.checkpoints;
    let is_busy = count.abs_diff(std::mem::replace(counted, count)) >= BUSY;
    let tail = count.abs_diff(tried.1);
    let is_long =
        tail > TAIL_OPERATIONS.min(count / 8) || cx.store.log_bytes().abs_diff(*log_bytes) > TAIL_BYTES;
    if tail > count / 2 || !is_busy && (is_long || basis != tried.0) {
        save(space, cx);
    }
    if !is_busy {
        unload(space);
    }
}

/// Saves the space if it can be. The next commit makes that count.
pub(crate) fn save(space: &mut Space, cx: &mut Context) {
    let now = (basis_of(space, cx), space.replica.count_operations());
    if cx.store.broken().is_some() || cx.is_reader {
        return;
    }
    if std::mem::replace(&mut space.checkpoints.tried, now) != now || !space.checkpoints.is_saved {
        space.checkpoints.is_saved = write_blobs(space).is_some();
    }
    let root = space.checkpoints.last.as_ref().filter(|_| space.checkpoints.is_saved);
    if let Some(((root, _), bookmark)) = root.zip(cx.store.bookmark()) {
        let record: Record = (now.0.into(), bookmark.into(), root.address());
        cx.store.put_local(&key(space), &minicbor::to_vec(record).expect("writing to a vector cannot fail"));
    }
    space.checkpoints.log_bytes = cx.store.log_bytes();
    space.checkpoints.cache.rest();
}

/// Makes the next start replay the log, and so check all of it. This needs no commit.
pub(crate) fn spoil(space: &mut Space) {
    space.checkpoints.is_doubtful = true;
    space.checkpoints.last.take().iter().for_each(|(root, _)| root.spoil());
}

/// Removes the checkpoint and the cache of a space that is no longer used.
pub(crate) fn remove(space: &Space, cx: &mut Context) {
    cx.store.remove_local(&key(space));
    cx.store.remove_cache(&space.id);
}

/// Restores the checkpoint, and returns its tail. After `None`, nothing has changed.
pub(super) fn restore(space: &mut Space, cx: &mut Context) -> Option<Vec<Location>> {
    let record = minicbor::decode::<Record>(&cx.store.local(&key(space))?).ok();
    let (basis, bookmark, root) = record.filter(|(basis, ..)| **basis == basis_of(space, cx))?;
    let mut held = Held::new(&space.checkpoints.cache);
    let (root, bytes) = held.adopt(root)?;
    let (replica, tree, (overwrites, deleted), reread): Root = minicbor::decode(&{ bytes }).ok()?;
    let tail = cx.store.locations_since(&space.id, &bookmark)?;
    let reread = Cached::restore(&mut held, reread)?;
    let deleted = Deleted::restored(&mut held, deleted)?;
    let (tree, branched) = space.tree.restored(&mut held, tree)?;
    space.replica.restore(cx, &mut held, replica)?;
    space.tree = tree;
    space.files.overwrites.restore(overwrites, deleted);
    space.checkpoints = Checkpoints {
        last: Some((root, held)),
        tried: (*basis, space.replica.count_operations()),
        is_saved: true,
        log_bytes: cx.store.log_bytes(),
        reread,
        ..Checkpoints::new(space.checkpoints.cache.clone(), false)
    };
    reread_documents(space, cx);
    branched.iter().for_each(|path| space.merging.following.note_version(&space.tree, path));
    Some(tail)
}

/// Whether a checkpoint can hold all effects of the operations.
pub(super) fn is_regular(space: &Space) -> bool {
    space.replica.is_regular()
        && space.replica.eras.dropped.iter().next().is_none()
        && !space.pruning.has_gaps()
}

pub(super) fn unload(space: &mut Space) {
    space.checkpoints.counted = space.replica.count_operations();
    space.checkpoints.reread.unload();
    space.checkpoints.cache.rest();
    space.replica.unload();
    space.tree.unload();
}

/// Panics if a replay gives another result. Does nothing without debug assertions.
pub(super) fn audit(space: &Space, cx: &mut Context) {
    if !cfg!(debug_assertions) || space.replica.count_operations() > AUDITED {
        return;
    }
    // A simulation must take the same course without this check.
    let entropy = std::mem::replace(&mut cx.entropy, Box::new(|| [0; 32]));
    let mut twin = Space::new(cx, space.id, space.name.clone(), space.files.dir.clone(), Keyring::default());
    twin.tree = Tree::default();
    twin.tree.select(space.tree.selection().clone());
    load_statements(&mut twin, cx);
    replay(&mut twin, cx, None);
    cx.entropy = entropy;
    let [restored, replayed] = [space, &twin].map(|it| {
        let (groups, dirs) = (it.files.groups.describe(), it.merging.following.dirs.describe());
        [it.replica.describe(), it.tree.describe(), it.documents.describe(), groups, dirs].join("\n")
    });
    let difference = restored.lines().zip(replayed.lines()).find(|(one, other)| one != other);
    assert!(
        restored == replayed || cx.store.broken().is_some(),
        "a checkpoint differs from the replay: {difference:#?}"
    );
}

/// Writes what has changed. That frees memory even if there can be no checkpoint.
fn write_blobs(space: &mut Space) -> Option<()> {
    let mut held = Held::new(&space.checkpoints.cache);
    let (replica, tree) = (space.replica.save(&mut held)?, space.tree.save(&mut held)?);
    let reread = space.checkpoints.reread.save(&mut held)?;
    let is_settled = space.replica.drafts.len() == 0 && space.rebuild_at.is_none();
    if !is_settled || !is_regular(space) || space.checkpoints.is_doubtful {
        return None;
    }
    let overwrites = (space.files.overwrites.save(), space.files.overwrites.deleted.save(&mut held)?);
    let root: Root = (replica, tree, overwrites, reread);
    space.checkpoints.last = Some((held.cache.put(&minicbor::to_vec(root).ok()?)?, held));
    Some(())
}

fn reread_documents(space: &mut Space, cx: &Context) {
    for document in Vec::from_iter(space.checkpoints.reread.get().iter().copied()) {
        for operation in cx.store.each_of_document(&space.id, *document) {
            let id = operation.id();
            if !space.replica.operations.contains(id.as_bytes()) || space.replica.prune_list.is_replaced(&id)
            {
                continue;
            }
            let verdict = space.replica.verdict(&operation.facts(id));
            if verdict != Verdict::Valid {
                space.apply(&operation, verdict, None);
                continue;
            }
            let Some(body) = space.replica.open_body(&operation) else { continue };
            space.tree.left_behind.note_redone(&space.replica, &operation, body.path());
            match body {
                Body::File(version) => {
                    space.tree.left_behind.note_replaced(&version.path, &operation.deps);
                    note_marks(space, &operation, &version);
                }
                Body::Json { path, change } => space.documents.add(&path, &operation, &change),
            }
        }
    }
}

/// Returns a hash of all that decides what the operations mean.
fn basis_of(space: &Space, cx: &Context) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(FORMAT.as_bytes()).update(cx.me.as_bytes());
    hasher.update(&space.replica.control.fingerprint().to_bytes());
    hasher.update(space.replica.eras.followed().unwrap_or(space.id.genesis()).as_bytes());
    hasher.update(&[space.replica.keys.is_empty(), space.files.dir.is_some()].map(u8::from));
    hasher.update(&cx.store.local(PROGRAM).unwrap_or_default()).finalize().into()
}

fn key(space: &Space) -> Vec<u8> {
    [KEY, space.id.as_bytes()].concat()
}
