//! Chooses the versions about which keepers are asked next.
//!
//! A *search* goes through the files in the order of their paths, and takes those that keepers have
//! not confirmed. That may take hours. So small files that are written meanwhile, the *newcomers*,
//! go first. If only a few paths are open, a search reads no others.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use cs_folder::{Content, RelPath};
use cs_identity::OpId;

use crate::backup::batch::{self, Batch, PAGE, PAGE_BYTES};
use crate::backup::confirmed::Confirmed;
use crate::backup::{View, reservations};
use crate::base::context::{Context, at_the_latest};
use crate::files::tree::{Head, PathNode};
use crate::replica::replication::Summary;

/// The time from a change to the search.
pub(super) const SEARCH_AFTER: Duration = Duration::from_millis(200);

/// The head start of the author of a version, who has its content first.
const HEAD_START: Duration = Duration::from_secs(2);

/// A bucket takes no reservations. There the head start lasts until its first segments show, and for as
/// long as further ones follow.
const BUCKET_HEAD_START: Duration = Duration::from_secs(20);

/// An author that cannot reserve chunks also gets the time to send the file at this many bytes a
/// second, up to a limit.
const SLOW_RATE: u64 = 100_000;
const MOST_HEAD_START: Duration = Duration::from_secs(60);

/// If keepers lack a file that is not here, searches leave out such files for this time.
const ABSENT_PAUSE: Duration = Duration::from_secs(60);

/// The time between two looks for newcomers, and the further time for each path.
const LOOK_EVERY: Duration = Duration::from_secs(2);
const LOOK_FOR_PATH: Duration = Duration::from_micros(20);

/// The most open paths that are remembered.
const FEW: usize = 4096;

#[derive(Default)]
pub(super) struct Search {
    stage: Stage,
    /// When the next search begins, if the last one is over by then.
    at: Option<Duration>,
    /// From when on searches include the files that this device does not keep.
    absent_at: Duration,
    includes_absent: bool,
    newcomers: Newcomers,
}

#[derive(Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Over,
    /// The search continues after this version, which may be an old one. `None` means that it begins with the first path.
    After(Option<(RelPath, (bool, OpId))>),
    /// The search has reached the last path, and waits until everything is sent and confirmed.
    Ending,
}

#[derive(Default)]
struct Newcomers {
    /// When the search began, in Unix milliseconds.
    since_ms: u64,
    look_at: Duration,
    /// The state of the space at the last look that left no newcomer behind.
    seen: Option<Summary>,
    taken: BTreeSet<OpId>,
    waiting: VecDeque<(RelPath, OpId)>,
}

impl Search {
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.at.filter(|_| self.is_over())
    }

    pub(super) fn is_over(&self) -> bool {
        self.stage == Stage::Over
    }

    pub(super) fn is_ending(&self) -> bool {
        self.stage == Stage::Ending
    }

    /// Plans a search at this time, unless one is planned earlier.
    pub(super) fn plan(&mut self, at: Duration) {
        at_the_latest(&mut self.at, at);
    }

    /// Ends the search. The next one includes the files that are not here.
    pub(super) fn abort(&mut self) {
        *self = Self { at: self.at, ..Self::default() };
    }

    /// Ends the search, and plans no other.
    pub(super) fn stop(&mut self) {
        *self = Self::default();
    }

    pub(super) fn end(&mut self, now: Duration) {
        let at = self.at.map(|at| at.max(now + SEARCH_AFTER));
        *self = Self { at, absent_at: self.absent_at, ..Self::default() };
    }

    /// Notes that keepers lack a file that is not here. Another device may be sending it.
    pub(super) fn note_absent_missing(&mut self, now: Duration) {
        self.absent_at = now + ABSENT_PAUSE;
    }

    pub(super) fn begin_if_due(&mut self, cx: &Context, view: &View<'_>, confirmed: &mut Confirmed) {
        if self.is_over() && self.at.take_if(|at| *at <= cx.now).is_some() {
            let has_open = |node: &PathNode| {
                node.winner().into_iter().chain(node.losers()).any(|it| is_open(confirmed, it))
            };
            let open =
                paths_after(view, confirmed.open_paths.as_ref(), None).filter(|(_, node)| has_open(node));
            let open = BTreeSet::from_iter(open.map(|(path, _)| path).take(FEW));
            confirmed.open_paths = Some(open).filter(|open| open.len() < FEW);
            self.stage = Stage::After(None);
            self.includes_absent = self.absent_at <= cx.now && cx.receiving.all != Some(0);
            let (since_ms, look_at, seen) = (cx.unix_ms(), cx.now + LOOK_EVERY, Some(view.summary));
            self.newcomers = Newcomers { since_ms, look_at, seen, ..Newcomers::default() };
        }
    }

    /// Returns a batch of the next files. It is empty after the last one. A sweep `needs_all`
    /// versions that are kept: also the old ones, and those on their way here.
    pub(super) fn next_batch(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        confirmed: &Confirmed,
        needs_all: bool,
    ) -> Batch {
        let mut batch = Batch::default();
        let Stage::After(last) = std::mem::replace(&mut self.stage, Stage::Ending) else { return batch };
        let (last_path, last_id) = last.unzip();
        let begun = last_path.iter().filter_map(|path| Some((path.clone(), view.tree.node(path)?.clone())));
        let only = confirmed.open_paths.as_ref().filter(|_| !needs_all);
        'paths: for (path, node) in begun.chain(paths_after(view, only, last_path.as_ref())) {
            let old = if needs_all { (view.old_versions)(cx, &path) } else { Vec::new() };
            let mut versions = batch::versions(&node, old);
            versions.retain(|(head, age)| {
                age.is_some() || is_open(confirmed, head) && !self.newcomers.taken.contains(&head.id)
            });
            versions.retain(|(head, age)| {
                last_path.as_ref() != Some(&path) || Some((age.is_some(), head.id)) > last_id
            });
            for version in &versions {
                if (needs_all || self.is_due(cx, view, &node, &version.0))
                    && !batch.add(cx, view.replica, (&path, &node), version)
                {
                    break 'paths;
                }
            }
        }
        if let Some(file) = batch.files.last() {
            self.stage = Stage::After(Some((file.path.clone(), (file.age.is_some(), file.version))));
        }
        batch
    }

    /// Whether the keepers are asked about a version now. Plans a search if that is done later.
    fn is_due(&mut self, cx: &Context, view: &View<'_>, node: &PathNode, head: &Head) -> bool {
        if node.needs_change() && !node.may_await_decision() {
            return false;
        }
        if !node.is_settled() && !self.includes_absent {
            self.plan(self.absent_at.max(cx.now + ABSENT_PAUSE));
            return false;
        }
        let wait = if view.is_leaving { Duration::ZERO } else { head_start_left(cx, view, head) };
        if !wait.is_zero() {
            self.plan(cx.now + wait);
        }
        wait.is_zero()
    }

    /// Returns the newcomers that wait. Looks for more if it is time for that.
    pub(super) fn newcomers(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        confirmed: &Confirmed,
    ) -> &mut VecDeque<(RelPath, OpId)> {
        let Newcomers { since_ms, look_at, seen, taken, waiting } = &mut self.newcomers;
        if matches!(self.stage, Stage::After(_)) && *look_at <= cx.now && *seen != Some(view.summary) {
            *look_at = cx.now + LOOK_EVERY + LOOK_FOR_PATH * view.tree.len() as u32;
            *seen = Some(view.summary);
            for (path, node) in paths_after(view, confirmed.open_paths.as_ref(), None) {
                let is_new = |head: &&Head| head.unix_ms() > *since_ms && !taken.contains(&head.id);
                let Some(head) = node.winner().filter(is_new) else { continue };
                if !is_open(confirmed, head) || !node.is_settled() || head.content.size() > PAGE_BYTES {
                    continue;
                }
                if waiting.len() < PAGE && head_start_left(cx, view, head).is_zero() {
                    taken.insert(head.id);
                    waiting.push_back((path, head.id));
                } else {
                    *seen = None;
                }
            }
        }
        waiting
    }
}

/// Notes that a path has a new version.
pub(super) fn note_changed(confirmed: &mut Confirmed, path: &RelPath) {
    confirmed.open_paths.take_if(|open| open.insert(path.clone()) && open.len() >= FEW);
}

/// Returns the paths after one: `only` some, or all.
fn paths_after<'a>(
    view: &'a View<'_>,
    only: Option<&'a BTreeSet<RelPath>>,
    last: Option<&'a RelPath>,
) -> Box<dyn Iterator<Item = (RelPath, PathNode)> + 'a> {
    let Some(only) = only else { return Box::new(view.tree.after(last)) };
    let paths = only.range::<RelPath, _>((last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
    let tree = view.tree;
    Box::new(paths.filter_map(move |path| Some((path.clone(), tree.node(path)?.clone()))))
}

/// Whether a version has chunks, and keepers must be asked about them.
pub(super) fn is_open(confirmed: &Confirmed, head: &Head) -> bool {
    matches!(head.content, Content::File { size: 1.., .. }) && confirmed.is_open(&head.id)
}

/// Returns how much longer a version is left to its author.
fn head_start_left(cx: &Context, view: &View<'_>, head: &Head) -> Duration {
    let author = view.links.get(&head.author);
    if head.author == cx.me || author.is_none() && !view.distant.contains(&head.author) {
        return Duration::ZERO;
    }
    let age = Duration::from_millis(cx.unix_ms().abs_diff(head.unix_ms()));
    if let Some(author) = author.filter(|_| view.has_bucket() && !reservations::is_offered(view)) {
        return BUCKET_HEAD_START.saturating_sub(age).max(author.uploads_until.saturating_sub(cx.now));
    }
    if age >= MOST_HEAD_START {
        return Duration::ZERO;
    }
    let reserves = author.is_none_or(reservations::is_able) && reservations::is_offered(view);
    let to_send = Duration::from_secs(if reserves { 0 } else { head.content.size() / SLOW_RATE });
    (HEAD_START + to_send).min(MOST_HEAD_START).saturating_sub(age)
}
