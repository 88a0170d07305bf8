//! Notices that one device has overwritten many files, and keeps their old versions (NODE-64).
//!
//! A mass overwrite is not held back, since checkouts and batch edits are ordinary. It is reported,
//! and the versions before it are *spared*: `old_versions` does not release them for 30 days. If
//! the disk has no room for both, the new content waits until a person decides.
//!
//! Overwrites are measured by their operations and by the clock of their author. So it does not
//! matter how fast the content arrives, or how long this device was away. The store has only the
//! author and the times of each mass. Its paths come from the checkpoint or the history.

mod deleted;
mod measure;
mod report;
mod saving;
mod undo;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use cs_folder::{Content, KeptVersion, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};
use minicbor::{Decode, Encode};

use crate::base::context::{Context, at_the_latest};
use crate::files::deletions::guard::{Amount, QUIET, STEP, WINDOW};
use crate::files::tree::{Head, Tree};
use crate::replica::prune_list::LEAST_DAYS;
pub(crate) use deleted::Deleted;
use measure::{Overwrite, beginning, masses, ticks};
pub(crate) use saving::SavedOverwrites;

/// How long the versions before a mass overwrite are spared, in milliseconds.
const SPARED_MS: u64 = LEAST_DAYS as u64 * 24 * 3600 * 1000;

/// With more recent overwrites of one author, those that add nothing to a mass are forgotten early.
const RECENT_MAX: usize = 8192;

/// The key prefix of [`Record`] in the store, followed by the space's ID.
const KEY: &[u8] = b"overwrites/";

/// The recent overwrites of a space, and the masses among them.
#[derive(Debug, Default)]
pub(crate) struct Overwrites {
    /// The overwrites that may still become part of a mass, by author.
    recent: BTreeMap<NodeId, Recent>,
    pub(crate) deleted: Deleted,
    /// The old bytes of the recent overwrites that a mass would spare.
    suspected: BTreeSet<OpId>,
    masses: Vec<Mass>,
    /// The lowest hybrid clock in `recent`. The next run measures from there again.
    open_since: Option<u64>,
    /// Whether the history is being read from the store.
    is_loading: bool,
    /// Whether there are overwrites for which no judgement is planned.
    has_news: bool,
    judge_at: Option<Duration>,
    /// The record as last written to the store.
    stored: Vec<u8>,
}

type Recent = BTreeMap<(u64, RelPath), (Seen, Overwrite)>;

/// When an overwrite was first judged.
type Seen = Option<Duration>;

#[derive(Encode, Decode, Default)]
struct Record {
    #[n(0)]
    open_since: Option<u64>,
    #[n(1)]
    masses: Vec<Facts>,
}

/// What the store has of a mass. `first`, `began` and `last` are hybrid clocks.
#[derive(Clone, Copy, Debug, Encode, Decode)]
struct Facts {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    author: [u8; 32],
    #[n(1)]
    first: u64,
    /// See [`beginning`].
    #[n(2)]
    began: u64,
    #[n(3)]
    last: u64,
    /// When this device last saw it grow, in Unix milliseconds.
    #[n(4)]
    noticed_ms: u64,
    /// Whether a person gave up the old versions.
    #[n(5)]
    is_accepted: bool,
}

/// The overwrites of one device within a short time.
#[derive(Debug)]
pub(crate) struct Mass {
    facts: Facts,
    paths: BTreeMap<RelPath, Option<Written>>,
    spared: BTreeSet<OpId>,
}

/// What a mass has written to a path. Only its ends are kept, so further edits of that path take no memory.
#[derive(Clone, Copy, Debug)]
struct Written {
    /// The first and the last bytes.
    bytes: [OpId; 2],
    /// The hybrid clock of the last.
    clock: u64,
}

impl Mass {
    fn new(facts: Facts) -> Self {
        Self { facts, paths: BTreeMap::new(), spared: BTreeSet::new() }
    }

    fn overlaps(&self, author: &NodeId, span: &RangeInclusive<u64>) -> bool {
        let Facts { first, last, .. } = self.facts;
        self.facts.author == *author.as_bytes() && first <= *span.end() && *span.start() <= last
    }

    fn add(&mut self, overwrite: &Overwrite) {
        let was_spared = overwrite.bytes.is_some_and(|it| self.spared.contains(&it));
        let matters = overwrite.matters_at(self.facts.first) || overwrite.matters_at(self.facts.began);
        self.spared.extend(overwrite.bytes.filter(|_| matters));
        let written = self.paths.entry(overwrite.path.clone()).or_default();
        // The earlier bytes had come back, so this is an edit after an undo.
        let follows_undo = was_spared
            && overwrite.written > self.facts.began
            && written.is_none_or(|it| Some(it.bytes[1]) != overwrite.bytes);
        let is_later =
            overwrite.clock >= self.facts.began && written.is_none_or(|it| it.clock < overwrite.clock);
        if let Some(new) = overwrite.new.filter(|_| is_later && !follows_undo) {
            *written =
                Some(Written { bytes: [written.map_or(new, |it| it.bytes[0]), new], clock: overwrite.clock });
        }
    }
}

impl Overwrites {
    /// Reads the state of the last run. [`Self::loaded`] must follow the stored operations.
    pub(crate) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let stored = cx.store.local(&[KEY, space.as_bytes()].concat()).unwrap_or_default();
        let Record { open_since, masses } = minicbor::decode(&stored).unwrap_or_default();
        let masses = masses.into_iter().map(Mass::new).collect();
        *self = Self { open_since, masses, stored, is_loading: true, ..Self::default() };
    }

    pub(crate) fn loaded(&mut self) {
        self.is_loading = false;
    }

    /// Notes a version before the tree gets it. `is_opening` is true while the tree does not know
    /// what the folder holds.
    pub(crate) fn note(&mut self, tree: &Tree, path: &RelPath, deps: &[OpId], new: &Head, is_opening: bool) {
        let Some(node) = tree.node(path) else { return };
        let Some(old) = node.winner().filter(|old| deps.contains(&old.id)) else { return };
        let overwrite = |old: &Head| Overwrite {
            path: path.clone(),
            written: old.clock,
            clock: new.clock,
            bytes: old.content.any_version(),
            size: old.content.size(),
            new: new.content.any_version(),
            whole: node.has_content_here().then(|| Amount::of(tree)),
            has_copy: false,
        };
        let is_watched = match self.is_loading {
            true => self.open_since.is_some_and(|since| since <= new.clock),
            false => is_opening || node.has_content_here(),
        };
        let is_in_mass = |mass: &Mass| mass.overlaps(&new.author, &(new.clock..=new.clock));
        let overwrite = match (&old.content, &new.content) {
            (Content::Deleted, Content::File { .. }) => self.deleted.take(path, new.content.any_version()),
            _ if !is_watched && !self.masses.iter().any(is_in_mass) => None,
            (Content::File { .. }, Content::Deleted) => {
                self.deleted.add(tree.cache(), overwrite(old));
                self.has_news = true;
                None
            }
            (Content::File { .. }, Content::File { .. }) => Some(overwrite(old)),
            _ => None,
        };
        if let Some(overwrite) = overwrite.filter(|it| it.bytes != new.content.any_version()) {
            self.add(new.author, overwrite);
        }
    }

    fn add(&mut self, author: NodeId, overwrite: Overwrite) {
        let clock = overwrite.clock;
        for mass in self.masses.iter_mut().filter(|mass| mass.overlaps(&author, &(clock..=clock))) {
            if mass.facts.is_accepted {
                return;
            }
            mass.add(&overwrite);
        }
        if self.is_loading && self.open_since.is_none_or(|since| clock < since) {
            return;
        }
        self.suspected.extend(overwrite.bytes);
        self.open_since = Some(self.open_since.map_or(clock, |since| since.min(clock)));
        self.has_news = true;
        let key = (clock, overwrite.path.clone());
        self.recent.entry(author).or_default().entry(key).or_insert((None, overwrite));
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        self.judge_at
    }

    /// Judges the recent overwrites if that is due, and reports new masses. Returns whether a mass
    /// has begun or ended, so that other old versions are spared.
    pub(super) fn review(&mut self, cx: &mut Context, space: (SpaceId, &str), tree: &Tree) -> bool {
        let known = self.masses.len();
        self.masses.retain(|mass| cx.unix_ms() < mass.facts.noticed_ms.saturating_add(SPARED_MS));
        let mut has_changed = self.masses.len() < known;
        let has_news = std::mem::take(&mut self.has_news);
        let is_due = self.judge_at.take_if(|at| *at <= cx.now).is_some();
        if is_due {
            for at in self.judge(cx, tree) {
                self.announce(cx, &self.masses[at], space, tree);
                has_changed = true;
            }
            self.forget_old(cx.now);
        } else if has_news {
            at_the_latest(&mut self.judge_at, cx.now + QUIET);
        }
        if has_changed || has_news || is_due {
            self.store(cx, &space.0);
        }
        has_changed
    }

    /// Adds the recent overwrites to masses. Returns the positions of the new masses.
    fn judge(&mut self, cx: &Context, tree: &Tree) -> std::ops::Range<usize> {
        let (known, mut usual) = (self.masses.len(), Amount::of(tree));
        // A few edits are no mass because the other files were deleted afterwards.
        usual.files += self.deleted.len() as u64;
        for (author, recent) in &mut self.recent {
            let find = |recent: &Recent| masses(recent.values().map(|(_, it)| it), usual);
            let goes_on = |mass: &Mass, span: &_| !mass.facts.is_accepted && mass.overlaps(author, span);
            let mut spans = find(recent);
            if spans.iter().any(|span| !self.masses.iter().any(|mass| goes_on(mass, span))) {
                find_copies(tree, recent);
                spans = find(recent);
            }
            for span in spans {
                let (first, last) = (*span.start(), *span.end());
                let within = recent.values().map(|(_, it)| it).filter(|it| span.contains(&it.clock));
                let at = self.masses.iter().position(|mass| goes_on(mass, &span)).unwrap_or_else(|| {
                    let (author, noticed_ms) = (*author.as_bytes(), cx.unix_ms());
                    let facts = Facts { author, first, began: first, last, noticed_ms, is_accepted: false };
                    self.masses.push(Mass::new(facts));
                    self.masses.len() - 1
                });
                let mass = &mut self.masses[at];
                if first <= mass.facts.first {
                    (mass.facts.first, mass.facts.began) =
                        (first, beginning(within.clone()).unwrap_or(first));
                }
                if last > mass.facts.last {
                    (mass.facts.last, mass.facts.noticed_ms) = (last, cx.unix_ms());
                }
                within.for_each(|overwrite| mass.add(overwrite));
            }
        }
        known..self.masses.len()
    }

    /// Forgets the overwrites that can no longer be part of a mass, and plans the next judgement.
    fn forget_old(&mut self, now: Duration) {
        let stays = |(seen, _): &mut (Seen, Overwrite)| now < *seen.get_or_insert(now) + WINDOW + STEP;
        self.deleted.forget_old(now);
        self.recent.values_mut().for_each(|recent| recent.retain(|_, it| stays(it)));
        self.recent.retain(|_, recent| !recent.is_empty());
        for (author, recent) in self.recent.iter_mut().filter(|(_, recent)| recent.len() > RECENT_MAX) {
            let mut needed = are_needed(&self.masses, author, recent).into_iter();
            recent.retain(|_, _| needed.next() == Some(true));
        }
        self.open_since = self.recent.values().filter_map(|recent| Some(recent.keys().next()?.0)).min();
        self.suspected.clear();
        for recent in self.recent.values() {
            let Some((first, path)) = recent.keys().next() else { continue };
            // One file is never a mass.
            if recent.keys().any(|(_, other)| other != path) {
                let mattering = recent.values().filter(|(_, it)| it.matters_at(*first));
                self.suspected.extend(mattering.filter_map(|(_, it)| it.bytes));
            }
        }
        if !self.recent.is_empty() || !self.deleted.is_empty() {
            self.judge_at = Some(now + STEP);
        }
    }

    fn store(&mut self, cx: &mut Context, space: &SpaceId) {
        // Rounded, so that constant edits change the record only once a minute.
        let open_since = self.open_since.map(|since| since - since % ticks(STEP));
        let record = Record { open_since, masses: self.masses.iter().map(|mass| mass.facts).collect() };
        let bytes = minicbor::to_vec(record).expect("writing to a vector cannot fail");
        if bytes != self.stored {
            cx.store.put_local(&[KEY, space.as_bytes()].concat(), &bytes);
            self.stored = bytes;
        }
    }

    /// Whether a mass spares an old version. `written` returns the hybrid clock of that version.
    pub(super) fn spares(&self, kept: &KeptVersion, written: impl Fn() -> Option<u64>) -> bool {
        let bytes = kept.content.any_version();
        self.masses.iter().any(|Mass { facts, paths, spared, .. }| {
            // A folder that was behind has an earlier version, which may be the best one left.
            let was_held = || {
                kept.kept_unix_ms >= facts.first >> 16
                    && paths.contains_key(&kept.path)
                    && written().is_some_and(|clock| clock < facts.first)
            };
            bytes.is_some_and(|bytes| spared.contains(&bytes)) || was_held()
        })
    }

    /// Whether an old version must stay for a few minutes, since a mass may be beginning.
    pub(super) fn suspects(&self, kept: &KeptVersion) -> bool {
        kept.content.any_version().is_some_and(|bytes| self.suspected.contains(&bytes))
    }

    /// Returns the bytes that masses spare, as `Content::any_version` names them.
    pub(crate) fn spared(&self) -> impl Iterator<Item = OpId> {
        self.masses.iter().flat_map(|mass| mass.spared.iter().copied())
    }

    /// Gives up the old versions of all masses.
    pub(super) fn accept(&mut self, cx: &mut Context, space: &SpaceId) {
        for mass in &mut self.masses {
            *mass = Mass::new(Facts { is_accepted: true, ..mass.facts });
            for (author, recent) in &mut self.recent {
                recent.retain(|(clock, _), _| !mass.overlaps(author, &(*clock..=*clock)));
            }
        }
        self.forget_old(cx.now);
        self.store(cx, space);
    }
}

/// Returns false for each overwrite that a mass already has, except the first and last of a path.
/// These two show when the mass began, and whether it goes on.
fn are_needed(masses: &[Mass], author: &NodeId, recent: &Recent) -> Vec<bool> {
    let mut ends = BTreeMap::new();
    recent.keys().for_each(|(clock, path)| ends.entry(path).or_insert([*clock; 2])[1] = *clock);
    let is_in_mass = |clock: u64| masses.iter().any(|mass| mass.overlaps(author, &(clock..=clock)));
    recent.keys().map(|(clock, path)| ends[path].contains(clock) || !is_in_mass(*clock)).collect()
}

/// Marks the overwrites whose old bytes are at another path of the space. Reads the whole tree.
fn find_copies(tree: &Tree, recent: &mut Recent) {
    let mut places: BTreeMap<OpId, Vec<RelPath>> =
        recent.values().filter_map(|(_, it)| Some((it.bytes?, Vec::new()))).collect();
    for (path, node) in tree.iter() {
        if let Some(found) = node.winner().and_then(|head| places.get_mut(&head.content.any_version()?)) {
            found.push(path);
        }
    }
    for (_, overwrite) in recent.values_mut() {
        let found = overwrite.bytes.and_then(|bytes| places.get(&bytes));
        overwrite.has_copy = found.is_some_and(|found| found.iter().any(|path| *path != overwrite.path));
    }
}
