//! The document: a replica that an application reads and edits.

mod commit;
pub(crate) mod compact;
pub(crate) mod compare;
pub(crate) mod conflict;
pub(crate) mod cursor;
mod decision;
pub(crate) mod explain;
pub(crate) mod history;
mod kinds;
mod large_edits;
mod long_string;
pub(crate) mod merge_json;
pub(crate) mod merge_list;
mod mixed;
pub(crate) mod observe;
pub(crate) mod obstacle;
pub(crate) mod pending;
pub(crate) mod plain;
pub(crate) mod plain_edit;
mod record;
mod remnant;
mod seeds;
pub(crate) mod shapes;
pub(crate) mod transaction;
pub(crate) mod transaction_mark;
pub(crate) mod transaction_tree;
mod trim;
pub(crate) mod typing;
pub(crate) mod undo;
pub(crate) mod view;
mod witness;
pub(crate) mod writer;

use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};

use crate::{
    actor::{Actor, Actors, Dot},
    change::{Change, Kind},
    document::compare::compare,
    document::history::History,
    document::observe::{MAX_PATCHES, Watch, apply_observed},
    document::pending::Pending,
    document::transaction::Transaction,
    document::typing::Typing,
    document::undo::UndoStack,
    document::witness::witnesses,
    document::writer::Writer,
    fault::{ChangeFault, EditError, LoadError},
    id::Id,
    path::{Hop, Path, Step},
    schema::Schema,
    state::context::Context,
    state::slot::Slot,
    state::{
        State,
        apply::{apply_change, apply_hidden},
    },
    value::Value,
    wire::{MAX_CHANGE_BYTES, MAX_DEPTH},
};

/// A version vector: for each author, how many of its dots were applied. A [dot](crate::Dot) names
/// one edit, or one inserted character or element.
///
/// Two replicas with equal versions and nothing pending are equal.
pub type Version = BTreeMap<Actor, u64>;

/// The effects of applying a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// Changes that took effect now. There are none if this one is a duplicate or must wait, and
    /// several if others had waited for this one.
    pub changes: usize,
    /// Changes that now wait for others.
    pub waiting: usize,
    /// Edits without effect. They do not fit the document (CRDT-4), or refer to something that was
    /// forgotten while they waited ([`ChangeFault::Forgotten`]).
    pub ineffective: usize,
    /// Edits that are in the document and not shown, because they break its
    /// [`Schema`](crate::Schema). See [`Document::quarantine`].
    pub quarantined: usize,
}

/// A replica of a document.
///
/// ```
/// use cs_crdt::Document;
///
/// let mut phone = Document::new([1; 32]);
/// let mut laptop = phone.fork([2; 32]);
/// let change = phone.edit(0, |tx| tx.set("milk", true))?.expect("an edit");
/// laptop.edit(0, |tx| tx.set("bread", false))?;
/// laptop.apply(&change)?;
/// assert_eq!(laptop.to_json().to_string(), r#"{"bread":false,"milk":true}"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Costs
/// - A scalar in a list takes 40 to 100 bytes of memory, plus the text of a string
///   (`tests/heap.rs`). A removed element takes up to 100 bytes, and a moved one about 1,000. The
///   crate's table of benchmarks has the figure for records.
/// - An edit inside a tree takes time in proportion to the depth of the tree.
/// - Reading an earlier version replays the history.
#[derive(Clone, Debug)]
pub struct Document {
    pub(crate) writer: Writer,
    pub(crate) state: State,
    pub(crate) pending: Pending,
    /// The dots of others that this replica's own changes have already named as seen.
    pub(crate) told: Context,
    pub(crate) history: Option<Box<History>>,
    pub(crate) watch: Option<Box<Watch>>,
    pub(crate) undo: Option<Box<UndoStack>>,
    pub(crate) schema: Option<Box<Schema>>,
    pub(crate) typing: Typing,
    /// Changes that refer to forgotten content: for each author, the first dot that this replica
    /// will never apply.
    pub(crate) lost: BTreeMap<Actor, u64>,
    /// For each author, the latest change: the counter of its first dot, and its clock.
    pub(crate) latest: Vec<(u64, u64)>,
    pub(crate) is_trimmed: bool,
}

impl Document {
    /// Makes an empty document that edits as `actor`. An actor is 32 bytes that name the device,
    /// such as its public key. Two devices must not both begin a document with the same actor: they
    /// get an error when they exchange edits.
    ///
    /// A device that has lost its document must not begin again with `new` and the same actor. It
    /// loads a snapshot of another replica, or takes a new actor. You may load an old snapshot, or
    /// copy a document. The copy makes its edits under a new actor, which is derived from this one
    /// ([`Actor::is_of`]). Each new actor adds about 35 bytes to the document.
    pub fn new(actor: impl Into<Actor>) -> Self {
        Self {
            writer: Writer::new(actor.into()),
            state: State::default(),
            pending: Pending::default(),
            told: Context::default(),
            history: None,
            watch: None,
            undo: None,
            schema: None,
            typing: Typing::default(),
            lost: BTreeMap::new(),
            latest: Vec::new(),
            is_trimmed: false,
        }
    }

    /// The actor that the program gave to this document. After a load or a copy, edits carry an
    /// actor that is [derived from it](Actor::is_of).
    pub fn actor(&self) -> Actor {
        self.writer.name
    }

    /// Makes edits as one transaction: every replica applies all of them, or none. `unix_ms` is the
    /// wall clock in milliseconds since 1970, used only to pick which of several concurrent values
    /// is shown.
    ///
    /// Returns the bytes of the change, for every other replica's [`apply`](Self::apply); `None` if
    /// nothing was edited.
    ///
    /// # Errors
    /// Those of `edits`, [`EditError::Schema`] if the result breaks the schema,
    /// [`EditError::TooLarge`] above 4 MiB. The document is then as it was.
    pub fn edit<F>(&mut self, unix_ms: u64, edits: F) -> Result<Option<Vec<u8>>, EditError>
    where
        F: FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
    {
        self.transact(unix_ms, edits, |transaction| transaction.commit())
    }

    /// As [`edit`](Self::edit), but returns changes of at most `bytes_max` bytes, for programs that
    /// cannot send or store longer ones. Other replicas apply them in order, and may show the
    /// document with only the first ones applied.
    ///
    /// A string that is too long for one change is written as a [text](Kind::Text) with a mark
    /// (CRDT-27). It still merges as a whole: of concurrent writes, [`value`](Self::value) returns
    /// the latest, and [`conflicts`](Self::conflicts) lists all. Methods for texts, such as
    /// [`text`](Self::text), see the characters of all these writes.
    ///
    /// # Errors
    /// Those of [`edit`](Self::edit), but [`EditError::TooLarge`] only if one edit cannot be cut
    /// to `bytes_max`, such as a long member of a set. The document is then as it was.
    pub fn edit_in_parts<F>(
        &mut self,
        unix_ms: u64,
        bytes_max: usize,
        edits: F,
    ) -> Result<Vec<Vec<u8>>, EditError>
    where
        F: FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
    {
        let bytes_max = bytes_max.min(MAX_CHANGE_BYTES);
        let edits = |transaction: &mut Transaction<'_>| {
            transaction.limit_strings(bytes_max);
            edits(transaction)
        };
        self.transact(unix_ms, edits, |transaction| transaction.commit_in_parts(bytes_max))
    }

    /// Does the same as [`edit_in_parts`](Self::edit_in_parts), and returns the document with the
    /// changes. A [`merge_from`](Transaction::merge_from) then needs little memory beyond the
    /// document, unless that has a history, an observer, undo or a schema.
    ///
    /// # Errors
    /// Those of [`edit_in_parts`](Self::edit_in_parts). The document is then dropped, since nothing
    /// is kept to reverse the edits.
    pub fn into_edited<F>(
        mut self,
        unix_ms: u64,
        bytes_max: usize,
        edits: F,
    ) -> Result<(Self, Vec<Vec<u8>>), EditError>
    where
        F: FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
    {
        let parts = match self.is_attended() {
            true => self.edit_in_parts(unix_ms, bytes_max, edits),
            false => {
                Transaction::new(&mut self, unix_ms).run_and_spill(bytes_max.min(MAX_CHANGE_BYTES), edits)
            }
        };
        Ok((self, parts?))
    }

    fn transact<T>(
        &mut self,
        unix_ms: u64,
        edits: impl FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
        commit: impl FnOnce(&mut Transaction<'_>) -> Result<T, EditError>,
    ) -> Result<T, EditError> {
        let mut transaction = Transaction::new(self, unix_ms);
        match edits(&mut transaction).and_then(|()| commit(&mut transaction)) {
            Ok(changes) => {
                let (first, reverse) = (transaction.first, transaction.reverse);
                self.note_undo(first, reverse);
                Ok(changes)
            }
            Err(error) => {
                transaction.roll_back();
                Err(error)
            }
        }
    }

    /// Makes the document equal to `value` by few edits, so that concurrent edits of other places
    /// survive. Existing containers keep their kind. So an array updates a list or a set, a string
    /// updates a text, and a number updates a counter. A text is compared by lines and words
    /// (CRDT-32). That is a guess, so use `splice` if you know the edit.
    ///
    /// Records in an array are matched by the fields that identify them, such as an ID or a title
    /// (CRDT-29). A record with another title and no ID is a new record. So concurrent edits of the
    /// old one are not in it, and [`quarantine`](Self::quarantine) lists them.
    ///
    /// # Errors
    /// [`EditError::TooDeep`], [`EditError::TooLarge`].
    pub fn merge_json(&mut self, unix_ms: u64, value: &Value) -> Result<Option<Vec<u8>>, EditError> {
        self.edit(unix_ms, |tx| tx.merge(Path::root(), value))
    }

    /// Applies a change that another replica made, or that this one made before it was loaded.
    /// Changes may arrive in any order and more than once. A change that builds on missing ones
    /// waits for them, within [`MAX_PENDING`](crate::wire::MAX_PENDING).
    ///
    /// # Errors
    /// See [`ChangeFault`]; the document is then as it was.
    pub fn apply(&mut self, bytes: &[u8]) -> Result<Applied, ChangeFault> {
        self.close_typing();
        match self.apply_plain(bytes) {
            Some(applied) => Ok(applied),
            None => self.apply_any(bytes),
        }
    }

    /// Whether a history, an observer, undo or a schema must see each edit. Then no edit takes the
    /// fast path.
    pub(crate) fn is_attended(&self) -> bool {
        self.history.is_some() || self.watch.is_some() || self.undo.is_some() || self.schema.is_some()
    }

    /// Does the same as [`apply`](Self::apply), without the fast path.
    pub(crate) fn apply_any(&mut self, bytes: &[u8]) -> Result<Applied, ChangeFault> {
        if bytes.len() > MAX_CHANGE_BYTES {
            return Err(ChangeFault::Malformed(crate::fault::DecodeError::TooLarge));
        }
        let change = Change::from_bytes(bytes)?;
        let mut applied = Applied::default();
        match self.standing(&change) {
            Standing::Known | Standing::Early if self.contradicts(&change) => {
                return Err(ChangeFault::Overlap);
            }
            Standing::Known => {}
            Standing::Overlap => return Err(ChangeFault::Overlap),
            Standing::Early | Standing::Ready if self.is_lost(&change) => {
                self.lose(change.author(), change.first);
                return Err(ChangeFault::Forgotten);
            }
            Standing::Early => {
                if !self.pending.insert(change, bytes.len()) {
                    return Err(ChangeFault::BufferFull);
                }
            }
            Standing::Ready if self.is_in_use(&change.author()) => return Err(ChangeFault::Overlap),
            Standing::Ready => {
                let (author, first) = (change.author(), change.first);
                if !self.integrate(change, false, &mut applied) {
                    self.lose(author, first);
                    return Err(ChangeFault::Forgotten);
                }
                self.release(&mut applied);
            }
        }
        applied.waiting = self.pending.len();
        Ok(applied)
    }

    /// Records a change that does not count, such as one whose author had lost the right to write
    /// (CRDT-10). Nothing that it wrote is shown, and its removals have no effect. But its dots are
    /// used and its items keep their positions, so that changes by others that build on it apply. A
    /// change that was applied already stays as it is.
    ///
    /// # Errors
    /// See [`ChangeFault`]; the document is then as it was.
    pub fn apply_hidden(&mut self, bytes: &[u8]) -> Result<Applied, ChangeFault> {
        self.close_typing();
        let change = Change::from_bytes(bytes)?;
        let mut applied = Applied::default();
        match self.standing(&change) {
            Standing::Known if !self.contradicts(&change) => {}
            Standing::Known | Standing::Overlap => return Err(ChangeFault::Overlap),
            Standing::Early => return Err(ChangeFault::Early),
            Standing::Ready if self.is_in_use(&change.author()) => return Err(ChangeFault::Overlap),
            Standing::Ready => {
                let (author, first) = (change.author(), change.first);
                if !self.integrate(change, true, &mut applied) {
                    self.lose(author, first);
                    return Err(ChangeFault::Forgotten);
                }
                self.release(&mut applied);
            }
        }
        applied.waiting = self.pending.len();
        Ok(applied)
    }

    /// Whether all dots that the change mentions were applied, and all earlier ones of its author
    /// (CRDT-1).
    fn standing(&self, change: &Change) -> Standing {
        let known =
            |actor: &Actor| self.state.actors.find(actor).map_or(0, |index| self.state.context.last(index));
        let seen = known(&change.author());
        if change.first <= seen {
            return if change.counters().1 <= seen { Standing::Known } else { Standing::Overlap };
        }
        if change.first > seen + 1 {
            return Standing::Early;
        }
        let limits: Vec<u64> = change.actors.iter().skip(1).map(known).collect();
        let met = |dot: Dot| {
            let limit = |other: u32| limits.get(other as usize);
            dot.actor
                .checked_sub(1)
                .is_none_or(|other| limit(other).is_some_and(|limit| dot.counter <= *limit))
        };
        if limits.is_empty() || change.all_references(met) { Standing::Ready } else { Standing::Early }
    }

    /// Applies a change that need not wait. Returns `false`, without any effect, if it refers to
    /// forgotten content.
    fn integrate(&mut self, mut change: Change, is_hidden: bool, applied: &mut Applied) -> bool {
        let original = self.history.is_some().then(|| change.clone());
        let author = self.adopt(&mut change);
        if !self.remembers(&change) {
            return false;
        }
        if let (Some(history), Some(original)) = (&mut self.history, original) {
            history.note(&original, is_hidden);
        }
        if is_hidden {
            apply_hidden(&mut self.state.root, &change, author, &self.state.actors);
        } else {
            applied.ineffective += self.take_effect(&change, author);
        }
        if let Some(schema) = self.schema.as_ref().filter(|_| !is_hidden) {
            applied.quarantined += schema.count_mismatches(&self.state.root, &change, &self.state.actors);
        }
        self.settle(&change, author, applied);
        true
    }

    /// After a change of very many edits, an observer gets the whole document instead of patches.
    fn take_effect(&mut self, change: &Change, author: u32) -> usize {
        let (root, actors) = (&mut self.state.root, &self.state.actors);
        match &mut self.watch {
            Some(_) if change.edits.len() <= MAX_PATCHES / 4 => {
                let mut patches = Vec::new();
                let ineffective = apply_observed(root, change, author, actors, &mut patches);
                self.note_patches(patches);
                ineffective
            }
            watch => {
                watch.iter_mut().for_each(|watch| watch.fall_behind());
                apply_change(root, change, author, actors)
            }
        }
    }

    /// Rewrites a change to this document's numbering of authors, and returns its author's number.
    pub(crate) fn adopt(&mut self, change: &mut Change) -> u32 {
        let table: Vec<u32> = change.actors.iter().map(|actor| self.state.actors.intern(*actor)).collect();
        change.translate(&table);
        table.first().copied().unwrap_or_default()
    }

    fn settle(&mut self, change: &Change, author: u32, applied: &mut Applied) {
        applied.changes += 1;
        self.state.context.advance(author, change.counters().1);
        self.note_author(author);
        self.note_latest(author, change.first, change.unix_ms);
    }

    /// Applies the waiting changes that are now due, and drops those that repeat dots.
    pub(crate) fn release(&mut self, applied: &mut Applied) {
        loop {
            let mut pending = core::mem::take(&mut self.pending);
            let due = pending.take(|change| !matches!(self.standing(change), Standing::Early));
            self.pending = pending;
            if due.is_empty() {
                return;
            }
            for change in due {
                match self.standing(&change) {
                    Standing::Ready => {
                        let (author, first, edits) = (change.author(), change.first, change.edits.len());
                        if !self.integrate(change, false, applied) {
                            applied.ineffective += edits;
                            self.lose(author, first);
                        }
                    }
                    Standing::Known | Standing::Overlap | Standing::Early => {}
                }
            }
        }
    }

    /// Joins a snapshot of another replica, as if all its changes had been applied. Snapshots and
    /// changes may arrive in any order. Also joins an update from `save_since`, once this replica
    /// has reached the version that the update was made for.
    ///
    /// # Errors
    /// See [`LoadError`]; the document is then as it was.
    pub fn join(&mut self, snapshot: &[u8]) -> Result<(), LoadError> {
        self.close_typing();
        let other = crate::snapshot::read(snapshot, &self.state.actors)?;
        let own = self.writer.current;
        let own_last =
            |actors: &Actors, context: &Context| actors.find(&own).map_or(0, |at| context.last(at));
        let is_ahead = own_last(&other.state.actors, &other.state.context)
            > own_last(&self.state.actors, &self.state.context);
        let theirs = witnesses(&other.state.root, other.pending.iter().map(|(change, _)| change));
        if (is_ahead && self.is_in_use(&own)) || self.has_twin(theirs) {
            return Err(LoadError::Overlap);
        }
        let before = self.watch.is_some().then(|| self.state.root.clone());
        self.state.join(other.state, other.update.as_ref())?;
        if is_ahead {
            self.writer.share();
        }
        for (change, bytes) in other.pending {
            self.pending.insert(change, bytes);
        }
        if let Some(before) = before {
            let patches = compare(&before, &self.state.root, &self.state.actors);
            self.note_patches(patches);
        }
        self.restart_history();
        self.release(&mut Applied::default());
        Ok(())
    }

    /// Opens a document that [`save`](Self::save) wrote. Further edits will be under a new actor
    /// that is [derived from](Actor::is_of) `actor`, since `actor` may have made edits that the
    /// snapshot lacks.
    ///
    /// # Errors
    /// See [`LoadError`]. Bytes that do not describe a valid state of a replica are refused.
    pub fn load(snapshot: &[u8], actor: impl Into<Actor>) -> Result<Self, LoadError> {
        let mut document = Self::new(actor);
        document.open(snapshot)?;
        document.release(&mut Applied::default());
        Ok(document)
    }

    /// Fills an empty document from a snapshot.
    pub(crate) fn open(&mut self, snapshot: &[u8]) -> Result<(), LoadError> {
        let other = crate::snapshot::read(snapshot, &self.state.actors)?;
        if other.update.is_some() {
            return Err(LoadError::Behind);
        }
        self.state = other.state;
        self.writer.share();
        for (change, bytes) in other.pending {
            self.pending.insert(change, bytes);
        }
        Ok(())
    }

    /// Writes the document as bytes, waiting changes included. Equal documents give equal bytes.
    pub fn save(&self) -> Vec<u8> {
        self.typing.show();
        crate::snapshot::write(&self.state, &self.pending.iter().collect::<Vec<_>>())
    }

    /// Returns how many dots of each author this replica has applied.
    pub fn version(&self) -> Version {
        self.state.context.iter().map(|(actor, counter)| (self.state.actors.id(actor), counter)).collect()
    }

    /// The authors whose changes the waiting changes need, each with the counter of the first
    /// missing dot.
    pub fn missing(&self) -> Version {
        let mut missing = Version::new();
        for change in self.pending.iter() {
            let mut need = |actor: Actor, counter: u64| {
                let seen = self.state.actors.find(&actor).map_or(0, |index| self.state.context.last(index));
                if seen < counter {
                    missing.insert(actor, seen + 1);
                }
            };
            need(change.author(), change.first - 1);
            change.visit_references(|dot| {
                if let Some(actor) = change.other_actor(dot) {
                    need(*actor, dot.counter);
                }
            });
        }
        missing
    }

    /// How many changes wait for others.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Names the place at `path` by dots instead of indexes, which edits shift. Keys may be absent.
    pub(crate) fn resolve(&self, path: &Path) -> Result<Vec<Hop>, EditError> {
        let mut hops = Vec::with_capacity(path.0.len());
        let mut slot = Some(&self.state.root);
        for step in &path.0 {
            let hop = match step {
                Step::Key(key) => Hop::Key(key.as_str().into()),
                Step::Index(index) => {
                    let list = slot.and_then(Slot::list).ok_or(EditError::NotFound)?;
                    Hop::Element(list.element_at(*index).ok_or(EditError::OutOfRange)?)
                }
                Step::Node(id) => {
                    let dot = id.dot(&self.state.actors).filter(|dot| !self.is_stub(slot, *dot));
                    let hop = Hop::Element(dot.ok_or(EditError::NotFound)?);
                    slot.and_then(|slot| slot.at(core::slice::from_ref(&hop))).ok_or(EditError::NotFound)?;
                    hop
                }
            };
            slot = slot.and_then(|slot| slot.at(core::slice::from_ref(&hop)));
            hops.push(hop);
        }
        Ok(hops)
    }

    /// Returns the path of a place. It names elements by their IDs.
    fn path_of(&self, hops: &[Hop]) -> Path {
        let step = |hop: &Hop| match hop {
            Hop::Key(key) => Step::Key(key.as_str().into()),
            Hop::Element(dot) => Step::Node(Id::new(*dot, &self.state.actors)),
        };
        Path(hops.iter().map(step).collect())
    }

    /// The path that a JSON pointer (RFC 6901) names here: `/items/0/done`. A number is an index if
    /// a list is at that place now, and a key otherwise. Inverse of a path's `to_string`.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if it is not a pointer, or if a step into a list is not an index.
    /// [`EditError::TooDeep`] if it has more steps than a document has levels.
    pub fn pointer(&self, pointer: &str) -> Result<Path, EditError> {
        let mut path = Path::root();
        let steps = match pointer.strip_prefix('/') {
            Some(rest) => rest,
            None if pointer.is_empty() => return Ok(path),
            None => return Err(EditError::NotFound),
        };
        if steps.split('/').nth(MAX_DEPTH).is_some() {
            return Err(EditError::TooDeep);
        }
        for step in steps.split('/') {
            path = match self.kind(&path) {
                Some(Kind::List) if !step.contains('@') => {
                    path.index(step.parse().map_err(|_| EditError::NotFound)?)
                }
                Some(Kind::List | Kind::Tree) => path.node(step.parse()?),
                _ => path.key(&step.replace("~1", "/").replace("~0", "~")),
            };
        }
        Ok(path)
    }

    pub(crate) fn slot(&self, path: &Path) -> Option<&Slot> {
        let hops = self.resolve(path).ok()?;
        let root = &self.state.root;
        let is_removed = self.schema.as_ref().is_some_and(|schema| schema.has_removed(root, &hops));
        root.live_at(&hops).filter(|_| !is_removed)
    }
}

/// Compares what [`save`](Document::save) writes: content, version and waiting changes, not the
/// actor.
impl PartialEq for Document {
    fn eq(&self, other: &Self) -> bool {
        self.save() == other.save()
    }
}

enum Standing {
    Ready,
    /// It builds on changes that are missing here, of its author or of others.
    Early,
    Known,
    Overlap,
}
