//! Sorts the paths that others deleted and that are still in the folder, by what their removal
//! would lose.
//!
//! There are three groups. Journals and locks of files that stay must be removed. Old files of a
//! repository may be removed if the repository's own program deleted them, as `git gc` does. All
//! other paths are grouped by the device that deleted them. Such a path counts as lost if its
//! content has no other copy in the space.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{ChunkList, Content, RelPath};
use cs_identity::{NodeId, OpId};

use crate::files::deletions::atomic::{main_file, repository, whole};
use crate::files::deletions::guard::{Amount, Batch};
use crate::files::tree::{Head, PathNode, Tree};

/// A repository counts as in use if the deleting device also wrote in it, at most this long before
/// the deletion. This is 10 minutes, in units of the hybrid clock.
const AT_WORK: u64 = (10 * 60_000) << 16;

/// A path that another device deleted and that is still in the folder here.
#[derive(Debug)]
pub(crate) struct PendingDeletion {
    pub(crate) deletion: OpId,
    pub(crate) author: NodeId,
    /// The hybrid clock of the deletion.
    pub(crate) clock: u64,
    pub(crate) seen_at: Duration,
    /// The content that the folder holds there.
    pub(crate) content: Option<Content>,
    /// When the author created the file, if that was shortly before the deletion.
    pub(crate) created_ms: Option<u64>,
    pub(crate) is_short_lived: bool,
}

impl PendingDeletion {
    pub(crate) fn size(&self) -> u64 {
        self.content.as_ref().map_or(0, Content::size)
    }

    fn data(&self) -> Option<Data<'_>> {
        self.content.as_ref().and_then(Data::of)
    }
}

/// The data of a file or link. A user would miss it if it were lost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Data<'a> {
    File(&'a ChunkList),
    Link(&'a [u8]),
}

impl<'a> Data<'a> {
    fn of(content: &'a Content) -> Option<Self> {
        match content {
            Content::File { chunks, .. } => Some(Self::File(chunks)),
            Content::Symlink { target } => Some(Self::Link(target)),
            Content::Dir | Content::Deleted => None,
        }
    }
}

/// The deletions of one author.
#[derive(Debug)]
pub(crate) struct Theirs<'a> {
    pub(crate) batch: Batch,
    /// Files and links whose content has no other copy, and the paths that must stay with them (see
    /// `atomic`).
    pub(crate) lost: Vec<&'a RelPath>,
    /// Other directories, and content that has another copy.
    pub(crate) harmless: Vec<&'a RelPath>,
}

/// The deletions in their three groups.
#[derive(Debug, Default)]
pub(crate) struct Sorted<'a> {
    /// Journals and locks of files that stay. If they were kept, they would damage the file.
    pub(crate) upkeep: Vec<&'a RelPath>,
    /// Files that repositories in use removed themselves, by repository.
    pub(crate) repositories: BTreeMap<RelPath, (Batch, Vec<&'a RelPath>)>,
    /// All others, by author.
    pub(crate) authors: BTreeMap<NodeId, Theirs<'a>>,
}

impl<'a> Sorted<'a> {
    pub(crate) fn of(tree: &'a Tree, pending: &'a BTreeMap<RelPath, PendingDeletion>) -> Self {
        let around = Around::look(tree, pending);
        let mut sorted = Self::default();
        let mut ordinary: Vec<(RelPath, &RelPath, &PendingDeletion)> = Vec::new();
        for (path, entry) in pending {
            let repository = repository(path).filter(|repository| around.is_at_work(repository, entry));
            if main_file(path).is_some_and(|main| is_file(tree.node(&main))) {
                sorted.upkeep.push(path);
            } else if let Some(repository) = repository {
                let batch = Batch::of(entry.seen_at, Amount::default());
                let (all, paths) = sorted.repositories.entry(repository).or_insert((batch, Vec::new()));
                all.join(batch);
                paths.push(path);
            } else {
                ordinary.push((whole(path), path, entry));
            }
        }
        let is_lost =
            |entry: &PendingDeletion| entry.data().is_some_and(|data| !around.standing.contains(&data));
        let lost: BTreeSet<RelPath> =
            ordinary.iter().filter(|(.., entry)| is_lost(entry)).map(|(whole, ..)| whole.clone()).collect();
        for (whole, path, entry) in ordinary {
            // Empty directories stay with their repository, which needs them.
            let is_lost = lost.contains(&whole);
            let amount = if is_lost && entry.data().is_some() && !entry.is_short_lived {
                Amount { files: 1, bytes: entry.size() }
            } else {
                Amount::default()
            };
            let batch = Batch::of(entry.seen_at, amount);
            let theirs = sorted.authors.entry(entry.author).or_insert_with(|| Theirs {
                batch: Batch::of(entry.seen_at, Amount::default()),
                lost: Vec::new(),
                harmless: Vec::new(),
            });
            theirs.batch.join(batch);
            if is_lost { theirs.lost.push(path) } else { theirs.harmless.push(path) }
        }
        for (author, theirs) in &mut sorted.authors {
            let clocks = || theirs.lost.iter().filter_map(|path| Some(pending.get(*path)?.clock));
            let mut ends = clocks().min().into_iter().chain(clocks().max());
            theirs.batch.is_from_backup = ends.any(|at| !tree.restored_from_backup(*author, at).is_empty());
        }
        sorted
    }
}

/// What [`Sorted::of`] looks for in the rest of the space. Other versions do not change its result.
#[derive(Debug)]
pub(super) struct Grounds {
    /// The deleted data, by `Content::any_version`. `None` stands for links and empty files.
    data: BTreeSet<Option<OpId>>,
    /// The main files and repositories of the deleted paths.
    wholes: BTreeSet<RelPath>,
}

impl Grounds {
    pub(super) fn of(pending: &BTreeMap<RelPath, PendingDeletion>) -> Self {
        let contents = pending.values().filter_map(|entry| entry.content.as_ref());
        Self {
            data: contents.filter(|it| Data::of(it).is_some()).map(Content::any_version).collect(),
            wholes: pending.keys().flat_map(|path| [main_file(path), repository(path)]).flatten().collect(),
        }
    }

    /// Whether a new version of a path may change how the deletions are sorted. It may also make
    /// an older version the winner.
    pub(super) fn may_change(&self, tree: &Tree, path: &RelPath, new: &Head) -> bool {
        let is_sought =
            |it: &Head| Data::of(&it.content).is_some() && self.data.contains(&it.content.any_version());
        let heads = || tree.node(path).map(PathNode::heads).unwrap_or_default().iter().chain([new]);
        let is_in_whole =
            || self.wholes.contains(path) || repository(path).is_some_and(|it| self.wholes.contains(&it));
        !self.data.is_empty() && heads().any(is_sought) || !self.wholes.is_empty() && is_in_whole()
    }
}

/// The facts about the rest of the space by which deletions are sorted.
struct Around<'a> {
    /// Deleted content that has another copy.
    standing: BTreeSet<Data<'a>>,
    /// When each device last wrote something in a repository that is still there, by the hybrid
    /// clock.
    written: BTreeMap<(RelPath, NodeId), u64>,
}

impl<'a> Around<'a> {
    fn look(tree: &'a Tree, pending: &'a BTreeMap<RelPath, PendingDeletion>) -> Self {
        let mut sought: Vec<Data<'a>> = pending.values().filter_map(PendingDeletion::data).collect();
        sought.sort_unstable();
        let repositories: BTreeSet<RelPath> = pending.keys().filter_map(repository).collect();
        let mut around = Self { standing: BTreeSet::new(), written: BTreeMap::new() };
        for (path, node) in tree.iter() {
            let Some(Head { author, clock, content, .. }) = node.winner() else { continue };
            let Some(data) = Data::of(content) else { continue };
            around.standing.extend(sought.binary_search_by(|other| other.cmp(&data)).map(|at| sought[at]));
            if let Some(repository) = repository(&path).filter(|found| repositories.contains(found)) {
                let written = around.written.entry((repository, *author)).or_default();
                *written = (*written).max(*clock);
            }
        }
        around
    }

    /// Whether the device that deleted a path also writes in its repository. `git gc` does that,
    /// and `rm -rf` does not.
    fn is_at_work(&self, repository: &RelPath, entry: &PendingDeletion) -> bool {
        let written = self.written.get(&(repository.clone(), entry.author));
        written.is_some_and(|written| written.saturating_add(AT_WORK) >= entry.clock)
    }
}

fn is_file(node: Option<&PathNode>) -> bool {
    let winner = node.and_then(PathNode::winner);
    winner.is_some_and(|winner| matches!(winner.content, Content::File { .. }))
}
