//! History: the changes that made a document. They show earlier versions, differences, authors and
//! the changes that another replica lacks. `save_since` finds those without a history (CRDT-25).

use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};

use crate::{
    actor::Actor,
    change::Change,
    document::{Applied, Document, Version, witness::witnesses},
    fault::{ChangeFault, DecodeError, HistoryError, LoadError},
    state::{State, context::Context},
    wire::{HISTORY_VERSION, HISTORY_VERSION_UNDO, MAX_CHANGE_BYTES, Reader, put_u64},
};

/// One change that a document remembers.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// The actor that made the change.
    pub author: Actor,
    /// The counters of its first and its last dot.
    pub counters: (u64, u64),
    /// When the change was made, by its author's clock, in milliseconds since 1970.
    pub unix_ms: u64,
    /// Whether it was applied as a hidden change ([`Document::apply_hidden`]).
    pub is_hidden: bool,
    /// Whether it is an edit, an undo or a redo. Known only for this replica's own changes, since
    /// the purpose is not sent to others.
    pub purpose: Purpose,
    /// The encoded change, as [`Document::apply`] takes it.
    pub bytes: &'a [u8],
}

/// Why this replica made a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// To make new edits: it is neither an undo nor a redo.
    #[default]
    Edit,
    /// To undo the change of this replica whose first dot has this counter.
    Undo(u64),
    /// To undo the undo whose first dot has this counter.
    Redo(u64),
}

#[derive(Clone, Debug)]
struct Kept {
    author: Actor,
    counters: (u64, u64),
    unix_ms: u64,
    is_hidden: bool,
    purpose: Purpose,
    /// The dots of others that the change mentions. Its author had seen them.
    mentions: Box<[(Actor, u64)]>,
    bytes: Box<[u8]>,
}

/// The changes since some state, in an order in which they apply.
#[derive(Clone, Debug)]
pub(crate) struct History {
    base: Vec<u8>,
    base_version: Version,
    changes: Vec<Kept>,
    /// The index of each change, by its author and last counter.
    index: BTreeMap<(Actor, u64), usize>,
}

impl History {
    fn starting_with(document: &Document) -> Self {
        Self {
            base: document.save(),
            base_version: document.version(),
            changes: Vec::new(),
            index: BTreeMap::new(),
        }
    }

    /// Records a change that was just applied. Its dots refer to its own table of authors.
    pub(crate) fn note(&mut self, change: &Change, is_hidden: bool) {
        let mut mentions: BTreeMap<Actor, u64> = BTreeMap::new();
        change.visit_references(|dot| {
            if let Some(actor) = change.other_actor(dot) {
                let seen = mentions.entry(*actor).or_default();
                *seen = dot.counter.max(*seen);
            }
        });
        let mut bytes = Vec::new();
        change.encode(&mut bytes);
        let (author, counters) = (change.author(), change.counters());
        self.index.insert((author, counters.1), self.changes.len());
        self.changes.push(Kept {
            author,
            counters,
            unix_ms: change.unix_ms,
            is_hidden,
            purpose: Purpose::Edit,
            mentions: mentions.into_iter().collect(),
            bytes: bytes.into(),
        });
    }

    /// Sets the purpose of the change that has `later` newer ones after it.
    pub(crate) fn note_purpose(&mut self, purpose: Purpose, later: usize) {
        if let Some(kept) = self.changes.iter_mut().rev().nth(later) {
            kept.purpose = purpose;
        }
    }

    /// The change that contains a dot.
    fn change_of(&self, author: Actor, counter: u64) -> Option<&Kept> {
        let (_, at) = self.index.range((author, counter)..=(author, u64::MAX)).next()?;
        self.changes.get(*at).filter(|kept| kept.counters.0 <= counter)
    }

    /// When an edit was made, by its author's clock.
    pub(crate) fn clock_of(&self, author: Actor, counter: u64) -> Option<u64> {
        self.change_of(author, counter).map(|kept| kept.unix_ms)
    }

    /// The version that the author of a dot had seen when it made the change. Takes time in
    /// proportion to the history.
    pub(crate) fn seen_by(&self, author: Actor, counter: u64) -> Option<Version> {
        let last = self.change_of(author, counter)?;
        let mut seen = Version::new();
        for (_, at) in self.index.range((author, 0)..=(author, last.counters.1)) {
            for (actor, counter) in self.changes.get(*at).into_iter().flat_map(|kept| kept.mentions.iter()) {
                let entry = seen.entry(*actor).or_default();
                *entry = (*counter).max(*entry);
            }
        }
        if last.counters.0 > 1 {
            seen.insert(author, last.counters.0 - 1);
        }
        Some(self.closed(seen))
    }

    /// Adds to `version` all changes that the changes in it build on.
    fn closed(&self, mut version: Version) -> Version {
        for (actor, counter) in &self.base_version {
            let entry = version.entry(*actor).or_default();
            *entry = (*counter).max(*entry);
        }
        for kept in self.changes.iter().rev() {
            if version.get(&kept.author).is_some_and(|seen| *seen >= kept.counters.0) {
                for (actor, counter) in kept.mentions.iter().chain([&(kept.author, kept.counters.1)]) {
                    let entry = version.entry(*actor).or_default();
                    *entry = (*counter).max(*entry);
                }
            }
        }
        version
    }

    fn reaches(&self, version: &Version) -> bool {
        let seen = |actor: &Actor| version.get(actor).copied().unwrap_or(0);
        self.base_version.iter().all(|(actor, counter)| seen(actor) >= *counter)
    }
}

impl Document {
    /// From now on keeps the changes that make this document, so that earlier versions can be read.
    /// The history takes as much memory as the changes have bytes;
    /// [`forget_history`](Self::forget_history) frees it.
    pub fn keep_history(&mut self) {
        self.close_typing();
        if self.history.is_none() {
            self.history = Some(Box::new(History::starting_with(self)));
        }
    }

    /// Drops the history and stops keeping one.
    pub fn forget_history(&mut self) {
        self.history = None;
    }

    /// The changes that are kept, in an order in which they apply.
    pub fn changes(&self) -> impl Iterator<Item = Entry<'_>> {
        self.history.iter().flat_map(|history| history.changes.iter()).map(|kept| Entry {
            author: kept.author,
            counters: kept.counters,
            unix_ms: kept.unix_ms,
            is_hidden: kept.is_hidden,
            purpose: kept.purpose,
            bytes: &kept.bytes,
        })
    }

    /// The changes that a replica at `version` lacks, in an order in which they apply. Takes time
    /// in proportion to the history.
    ///
    /// # Errors
    /// [`HistoryError::NotKept`]. [`HistoryError::Forgotten`] if the replica also lacks changes
    /// from before the history: send it a snapshot.
    pub fn changes_since(&self, version: &Version) -> Result<Vec<&[u8]>, HistoryError> {
        let history = self.history.as_ref().ok_or(HistoryError::NotKept)?;
        if !history.reaches(version) {
            return Err(HistoryError::Forgotten);
        }
        let seen = |actor: &Actor| version.get(actor).copied().unwrap_or(0);
        let missing = history.changes.iter().filter(|kept| kept.counters.1 > seen(&kept.author));
        Ok(missing.map(|kept| &*kept.bytes).collect())
    }

    /// The document as it was at `version`, with the same actor and without a history. Takes time
    /// in proportion to the document and the history.
    ///
    /// # Errors
    /// [`HistoryError::NotKept`]. [`HistoryError::Forgotten`] for a version from before the
    /// history. [`HistoryError::Unknown`] for a version that this replica has not reached, or that
    /// no replica can have had.
    pub fn at(&self, version: &Version) -> Result<Self, HistoryError> {
        let history = self.history.as_ref().ok_or(HistoryError::NotKept)?;
        if !history.reaches(version) {
            return Err(HistoryError::Forgotten);
        }
        let mut past = self.beginning().ok_or(HistoryError::Unknown)?;
        let seen = |actor: &Actor| version.get(actor).copied().unwrap_or(0);
        for kept in history.changes.iter().filter(|kept| kept.counters.1 <= seen(&kept.author)) {
            let applied = match kept.is_hidden {
                true => past.apply_hidden(&kept.bytes),
                false => past.apply(&kept.bytes),
            };
            applied.map_err(|_| HistoryError::Unknown)?;
        }
        let wanted = version.iter().filter(|(_, counter)| **counter > 0);
        let is_there = wanted.map(|(actor, counter)| (*actor, *counter)).eq(past.version());
        if is_there { Ok(past) } else { Err(HistoryError::Unknown) }
    }

    /// The document when its history began, with the same numbering of authors.
    pub(crate) fn beginning(&self) -> Option<Self> {
        let mut past = Self::new(self.writer.name);
        past.state.actors = self.state.actors.clone();
        past.open(&self.history.as_ref()?.base).ok()?;
        // Changes that were waiting then appear later in the history, where they were applied.
        past.pending = crate::document::pending::Pending::default();
        Some(past)
    }

    /// Applies a change that this replica made before and kept in a log. `purpose` is its
    /// [`Entry::purpose`], from the same log. If the document keeps a history,
    /// [`keep_undo`](Self::keep_undo) then restores the undo stack.
    ///
    /// # Errors
    /// Those of [`apply`](Self::apply).
    pub fn replay(&mut self, bytes: &[u8], purpose: Purpose) -> Result<Applied, ChangeFault> {
        let applied = self.apply(bytes)?;
        if let (Some(history), Some(later)) = (&mut self.history, applied.changes.checked_sub(1)) {
            history.note_purpose(purpose, later);
        }
        Ok(applied)
    }

    /// The document with its history as bytes, for [`load_with_history`](Self::load_with_history).
    pub fn save_with_history(&self) -> Vec<u8> {
        let fresh;
        let history = match &self.history {
            Some(history) => &**history,
            None => {
                fresh = History::starting_with(self);
                &fresh
            }
        };
        let was_undone = history.changes.iter().any(|kept| kept.purpose != Purpose::Edit);
        let mut out = alloc::vec![if was_undone { HISTORY_VERSION_UNDO } else { HISTORY_VERSION }];
        put_u64(history.base.len() as u64, &mut out);
        out.extend_from_slice(&history.base);
        let waiting = self.pending.iter().map(|change| {
            let mut bytes = Vec::new();
            change.encode(&mut bytes);
            (false, Purpose::Edit, bytes)
        });
        let kept = history.changes.iter().map(|kept| (kept.is_hidden, kept.purpose, kept.bytes.to_vec()));
        let all: Vec<(bool, Purpose, Vec<u8>)> = kept.chain(waiting).collect();
        put_u64(all.len() as u64, &mut out);
        for (is_hidden, purpose, bytes) in all {
            let (tag, of) = match purpose {
                _ if is_hidden => (1, None),
                Purpose::Edit => (0, None),
                Purpose::Undo(of) => (2, Some(of)),
                Purpose::Redo(of) => (3, Some(of)),
            };
            out.push(tag);
            of.into_iter().for_each(|of| put_u64(of, &mut out));
            put_u64(bytes.len() as u64, &mut out);
            out.extend_from_slice(&bytes);
        }
        out
    }

    /// Opens what [`save_with_history`](Self::save_with_history) wrote, by replaying it.
    ///
    /// # Errors
    /// See [`LoadError`].
    pub fn load_with_history(bytes: &[u8], actor: impl Into<Actor>) -> Result<Self, LoadError> {
        let mut from = Reader::new(bytes);
        let version = from.u8()?;
        if !matches!(version, HISTORY_VERSION | HISTORY_VERSION_UNDO) {
            return Err(DecodeError::Version.into());
        }
        let size = from.count(1)?;
        let mut document = Self::load(from.take(size)?, actor)?;
        document.keep_history();
        for _ in 0..from.count(3)? {
            let tag = from.u8()?;
            let purpose = match tag {
                0 | 1 => Purpose::Edit,
                2 if version == HISTORY_VERSION_UNDO => Purpose::Undo(from.u64()?),
                3 if version == HISTORY_VERSION_UNDO => Purpose::Redo(from.u64()?),
                _ => return Err(DecodeError::Invalid.into()),
            };
            let size = from.count(1)?;
            if size > MAX_CHANGE_BYTES {
                return Err(DecodeError::TooLarge.into());
            }
            let change = from.take(size)?;
            let applied = match tag {
                1 => document.apply_hidden(change),
                _ => document.replay(change, purpose),
            };
            applied.map_err(|_| LoadError::Inconsistent)?;
        }
        if from.is_empty() { Ok(document) } else { Err(DecodeError::Leftover.into()) }
    }

    /// Copies the document for a second replica, which edits as `actor`, like a branch.
    /// [`merge`](Self::merge) brings its edits back.
    #[must_use]
    pub fn fork(&self, actor: impl Into<Actor>) -> Self {
        let mut fork = self.clone();
        fork.rename_writer(actor.into());
        fork.told = crate::state::context::Context::default();
        fork.undo = None;
        fork.watch = None;
        fork.typing = crate::document::typing::Typing::default();
        fork
    }

    /// Merges all that another replica has. If its history holds all changes that are missing here,
    /// these are applied one by one; otherwise its state is [joined](Self::join).
    ///
    /// # Errors
    /// See [`LoadError`]. Changes that were applied before the refused one stay.
    pub fn merge(&mut self, other: &Self) -> Result<(), LoadError> {
        if self.has_twin(witnesses(&other.state.root, other.pending.iter())) {
            return Err(LoadError::Overlap);
        }
        match other.changes_since(&self.version()) {
            Ok(changes) if !other.changes().any(|change| change.is_hidden) && other.pending() == 0 => {
                for change in changes {
                    self.apply(change).map_err(|_| LoadError::Inconsistent)?;
                }
                Ok(())
            }
            _ => self.join(&other.save()),
        }
    }

    /// Starts the history again after a join, which brings a state without its changes.
    pub(crate) fn restart_history(&mut self) {
        if self.history.take().is_some() {
            self.keep_history();
        }
    }

    /// Returns what a replica at `version` lacks, as bytes for its [`join`](Self::join). Needs no
    /// history, so it also works after a [`load`](Self::load) or a [`compact`](Self::compact).
    ///
    /// ```
    /// use cs_crdt::Document;
    /// let mut phone = Document::new([1; 32]);
    /// phone.edit(0, |tx| tx.set("note", "a long text that both have"))?;
    /// let mut laptop = Document::load(&phone.save(), [2; 32])?;
    /// phone.edit(1, |tx| tx.set("n", 1))?;
    /// let update = phone.save_since(&laptop.version());
    /// laptop.join(&update)?;
    /// assert_eq!(laptop, phone);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// The result, an *update*, is a state and not a list of changes. It lacks values that were
    /// written and replaced since `version`, and a history that the other replica keeps starts
    /// again. For the changes themselves see [`changes_since`](Self::changes_since).
    ///
    /// An update has everything new, and lists which of the old values, elements and characters are
    /// left. This list takes a few bytes for each gap that a removal or an overwritten value ever
    /// left. If `version` has not reached this document's last compaction, the result is a whole
    /// snapshot. The first release can read such a snapshot, but not an update.
    /// Takes time in proportion to the document, on both replicas.
    pub fn save_since(&self, version: &Version) -> Vec<u8> {
        self.typing.show();
        let seen = |actor: &Actor| version.get(actor).copied().unwrap_or(0);
        let mut base = Context::default();
        for (actor, counter) in self.state.context.iter() {
            base.advance(actor, counter.min(seen(&self.state.actors.id(actor))));
        }
        let is_lacking = |change: &&Change| change.counters().1 > seen(&change.author());
        let pending: Vec<&Change> = self.pending.iter().filter(is_lacking).collect();
        if base == self.state.context {
            // Nothing is new: returns an empty document, and joining that has no effect.
            return crate::snapshot::write(&State::default(), &pending);
        }
        // The reader may have these dots from a twin, and needs the witness to see that (CRDT-16).
        self.final_witnesses().into_iter().for_each(|dot| base.retreat(dot.actor, dot.counter - 1));
        if base.is_empty() || !base.covers(&self.state.floor) {
            return self.save();
        }
        crate::snapshot::update::write(&self.state, &base, &pending)
    }
}
