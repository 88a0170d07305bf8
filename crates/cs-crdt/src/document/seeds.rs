//! Seeds: changes that each replica makes with the same bytes, so that they count once (CRDT-33).
//!
//! A seed writes a default or a copy, or converts a plain value into one that merges. If two replicas did that
//! with ordinary edits, a text would be there twice.

use alloc::{
    collections::BTreeSet,
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::mem;

use crate::{
    actor::{Actor, Dot},
    change::{Change, Kind},
    document::Document,
    document::shapes::{Shape, Shapes},
    document::transaction::{Transaction, below},
    document::writer::{Digest, Writer},
    fault::EditError,
    id::Id,
    json::{Form, Json, Part},
    path::{Hop, Path, Step},
    schema::Schema,
    state::slot::Slot,
    value::Value,
    wire::MAX_DEPTH,
};

/// The first bytes of the actor of a seed. They make all seeds one family, of which a change names only one (CRDT-16).
const DEFAULT: [u8; 20] = *b"\0seed of a default\0\0";
const CONVERSION: [u8; 20] = *b"\0seed, a conversion\0";
const COPY: [u8; 20] = *b"\0seed of a copy\0\0\0\0\0";

/// A plain string with this many bytes is not written again for a small edit.
const LONG_PROSE: usize = 4 << 10;

/// The most parts of a default that are seeds of their own. Each is a change and an actor.
const PARTS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct Seed {
    family: [u8; 20],
    hops: Vec<Hop>,
    value: Value,
    shapes: Shapes,
}

impl Actor {
    /// Whether this is the actor of a [seed](Document::edit_seeded), and of no device.
    #[must_use]
    pub fn is_seed(self) -> bool {
        self.is_default() || self.is_conversion() || self.0.starts_with(&COPY)
    }

    pub(crate) fn is_default(self) -> bool {
        self.0.starts_with(&DEFAULT)
    }

    pub(crate) fn is_conversion(self) -> bool {
        self.0.starts_with(&CONVERSION)
    }
}

impl Document {
    /// Does the same as [`edit_in_parts`](Self::edit_in_parts). But what [`Transaction::reach`] converts, and
    /// what [`Transaction::set_default`] writes, comes first as *seeds*. These are changes that each replica
    /// makes with the same bytes, so they count once. An undo leaves them. `edits` may be called several times.
    ///
    /// ```
    /// use cs_crdt::{Document, Kind};
    ///
    /// let mut phone = Document::new([1; 32]);
    /// phone.edit(0, |tx| tx.set("likes", 5))?;
    /// let mut laptop = phone.fork([2; 32]);
    /// for device in [&mut phone, &mut laptop] {
    ///     device.edit_seeded(1, 1 << 20, |tx| {
    ///         let likes = tx.reach("/likes", Some(Kind::Counter))?;
    ///         tx.increment(likes, 1)
    ///     })?;
    /// }
    /// phone.merge(&laptop)?;
    /// assert_eq!(phone.counter("likes"), Some(7));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Those of [`edit_in_parts`](Self::edit_in_parts). After [`EditError::TooLarge`], the document may have
    /// seeds that were not returned, so load it again.
    pub fn edit_seeded<F>(
        &mut self,
        unix_ms: u64,
        bytes_max: usize,
        mut edits: F,
    ) -> Result<Vec<Vec<u8>>, EditError>
    where
        F: FnMut(&mut Transaction<'_>) -> Result<(), EditError>,
    {
        let (mut changes, mut sown) = (Vec::new(), BTreeSet::new());
        loop {
            let mut seeds = Vec::new();
            let result = self.edit_in_parts(unix_ms, bytes_max, |tx| {
                edits(tx.follow(&Schema::default()))?;
                seeds = mem::take(&mut tx.seeds);
                seeds.retain(|seed| sown.insert((seed.family, seed.hops.clone())));
                // Any error takes the edits back.
                if seeds.is_empty() { Ok(()) } else { Err(EditError::WrongKind) }
            });
            if seeds.is_empty() {
                changes.extend(result?);
                return Ok(changes);
            }
            for seed in seeds {
                changes.extend(self.sow(&seed, bytes_max)?);
            }
        }
    }

    /// Prepares a [merge](Transaction::merge_from) of `json` at `path`, so that it stores only what changes in
    /// long strings. Makes a text of each plain string of at least 4 KiB of words that changes by less than a
    /// tenth. Returns these [seeds](Self::edit_seeded).
    ///
    /// # Errors
    /// [`EditError::TooLarge`] if the keys on the way to such a string do not fit into `bytes_max`.
    pub fn seed_texts(
        &mut self,
        path: &Path,
        json: &Json,
        bytes_max: usize,
    ) -> Result<Vec<Vec<u8>>, EditError> {
        let (mut seeds, mut changes) = (Vec::new(), Vec::new());
        if let Ok(hops) = self.resolve(path) {
            self.find_prose(hops, json.part(), &mut seeds);
        }
        for seed in seeds {
            changes.extend(self.sow(&seed, bytes_max)?);
        }
        Ok(changes)
    }

    /// Writes a [copy](Transaction::mark_as_copy) of another document as a [seed](Self::edit_seeded), in the kinds
    /// that `schema` names. Returns its changes. Replicas that copy the same value can all go on editing it.
    ///
    /// # Errors
    /// As for [`edit_seeded`](Self::edit_seeded).
    pub fn seed_copy(
        &mut self,
        json: &Json,
        schema: &Schema,
        bytes_max: usize,
    ) -> Result<Vec<Vec<u8>>, EditError> {
        self.sow_with(COPY, bytes_max, |tx| {
            tx.follow(schema).replace_by(&[], json.part())?;
            tx.mark_as_copy()
        })
    }

    /// Recursion is bounded by the depth of the document.
    fn find_prose(&self, hops: Vec<Hop>, want: Part<'_>, seeds: &mut Vec<Seed>) {
        let Some(slot) = self.state.root.at(&hops) else { return };
        let mut look_below = |hop: Option<Hop>, part| {
            hop.into_iter().for_each(|hop| self.find_prose([&hops[..], &[hop]].concat(), part, seeds));
        };
        match (slot.kind(), want.form()) {
            _ if want.0.len() < LONG_PROSE => {}
            (Some(Kind::Map), Form::Object) => {
                for (key, part) in want.members().filter(|(_, it)| it.0.len() >= LONG_PROSE) {
                    look_below(Some(Hop::Key((&*key).into())), part);
                }
            }
            (Some(Kind::List), Form::Array) => {
                for (at, part) in want.entries().enumerate().filter(|(_, it)| it.0.len() >= LONG_PROSE) {
                    look_below(slot.list().and_then(|list| list.element_at(at)).map(Hop::Element), part);
                }
            }
            (_, Form::String) if slot.is_scalar() => {
                let (have, want) = (slot.to_json(&self.state.actors), want.to_value().unwrap_or(Value::NULL));
                if have != want && have.as_str().zip(want.as_str()).is_some_and(|(a, b)| is_small_edit(a, b))
                {
                    seeds.extend(Seed::converting(hops, have, Kind::Text));
                }
            }
            _ => {}
        }
    }

    /// Applies a seed, and returns its changes.
    fn sow(&mut self, seed: &Seed, bytes_max: usize) -> Result<Vec<Vec<u8>>, EditError> {
        if seed.family == DEFAULT && self.state.root.at(&seed.hops).is_some_and(Slot::is_live) {
            return Ok(Vec::new());
        }
        self.sow_with(seed.family, bytes_max, |tx| {
            tx.wakes = false;
            tx.keeping_rivals(&seed.hops, |tx| {
                tx.write_shaped(&seed.hops, &seed.value, &seed.shapes, &mut Path::root())
            })
        })
    }

    fn sow_with(
        &mut self,
        family: [u8; 20],
        bytes_max: usize,
        write: impl FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
    ) -> Result<Vec<Vec<u8>>, EditError> {
        let mut change = self.draft_seed(family, bytes_max, write)?;
        let digest = Digest::default().bytes(&change.to_bytes()).0;
        // The same value may have been here before.
        let mut actors = (0..).map(|round| seed_actor(family, digest, round));
        let is_used =
            |actor: &Actor| self.state.actors.find(actor).is_some_and(|it| self.state.context.last(it) > 0);
        change.set_author(actors.find(|actor| !is_used(actor)).ok_or(EditError::Exhausted)?);
        let parts = Vec::from_iter(change.split(bytes_max).iter().map(Change::to_bytes));
        let fit = parts.iter().all(|part| part.len() <= bytes_max);
        if fit && parts.iter().all(|part| self.apply(part).is_ok()) {
            Ok(parts)
        } else {
            Err(EditError::TooLarge)
        }
    }

    /// Makes the change of a seed without anything that differs between replicas: author, time and version.
    fn draft_seed(
        &mut self,
        family: [u8; 20],
        bytes_max: usize,
        write: impl FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
    ) -> Result<Change, EditError> {
        self.close_typing();
        let writer = mem::replace(&mut self.writer, Writer::new(seed_actor(family, 0, 0)));
        let told = mem::replace(&mut self.told, self.state.context.clone());
        let mut tx = Transaction::new(self, 0);
        tx.limit_strings(bytes_max);
        let change = write(&mut tx).map(|()| tx.bundle(tx.draft.clone(), tx.first));
        tx.roll_back();
        (self.writer, self.told) = (writer, told);
        change
    }

    /// Follows a JSON pointer through maps and lists. Returns the path so far, which names elements by their
    /// IDs, and the rest of the pointer. That leads into a [whole](Kind::Whole) value, or nowhere.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if it is not a pointer, or a list has no such element.
    pub fn locate<'p>(&self, mut pointer: &'p str) -> Result<(Path, &'p str), EditError> {
        let (mut path, mut slot) = (Path::root(), Some(&self.state.root));
        while !pointer.is_empty() {
            let steps = pointer.strip_prefix('/').ok_or(EditError::NotFound)?;
            let (step, rest) = steps.split_at(steps.find('/').unwrap_or(steps.len()));
            match (slot.and_then(Slot::kind), slot.and_then(Slot::list)) {
                (Some(Kind::List), Some(list)) => {
                    let by_id =
                        |_| step.parse::<Id>().ok()?.dot(&self.state.actors).filter(|it| list.is_alive(*it));
                    let dot = step
                        .parse()
                        .map_or_else(by_id, |at| list.element_at(at))
                        .ok_or(EditError::NotFound)?;
                    path.0.push(Step::Node(Id::new(dot, &self.state.actors)));
                    slot = list.element(dot);
                }
                (Some(Kind::Map) | None, _) if path.0.len() < MAX_DEPTH => {
                    let key = step.replace("~1", "/").replace("~0", "~");
                    slot =
                        slot.and_then(Slot::map).filter(|map| map.is_live()).and_then(|map| map.member(&key));
                    path.0.push(Step::Key(key));
                }
                _ => break,
            }
            pointer = rest;
        }
        Ok((path, pointer))
    }
}

impl Transaction<'_> {
    /// Returns the path that a JSON pointer names. Opens each [whole](Kind::Whole) value on the way, by one
    /// level. With a `kind`, a value must be there, and a plain one becomes that text, counter or list. Use it in
    /// [`Document::edit_seeded`].
    ///
    /// # Errors
    /// [`EditError::NotFound`], or [`EditError::WrongKind`] if a value cannot be converted.
    pub fn reach(&mut self, pointer: &str, kind: Option<Kind>) -> Result<Path, EditError> {
        loop {
            let (path, rest) = self.document.locate(pointer)?;
            let hops = self.document.resolve(&path)?;
            let slot = self.document.state.root.live_at(&hops);
            if slot.is_none() && kind.is_some() {
                return Err(EditError::NotFound);
            }
            let plain = slot.filter(|slot| slot.is_scalar());
            let Some((slot, kind)) = plain.zip(if rest.is_empty() { kind } else { Some(Kind::Map) }) else {
                return if rest.is_empty() { Ok(path) } else { Err(EditError::WrongKind) };
            };
            let is_old = slot.seen().limit(self.me) < self.first;
            let seed = Seed::converting(hops, slot.to_json(&self.document.state.actors), kind);
            self.try_out(seed.ok_or(EditError::WrongKind)?, is_old)?;
        }
    }

    /// Writes a value unless the place has one. A concurrent write wins over it, without a conflict. If that has
    /// another kind, the place may be [`mixed`](Document::mixed) first. Use it in [`Document::edit_seeded`].
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn set_default(&mut self, path: &Path, value: &Value, shapes: &Shapes) -> Result<(), EditError> {
        // A missing map on the way is a part of the default. As an ordinary edit, it would compete.
        if let Some((Step::Key(key), above)) = path.0.split_last().filter(|_| path.0.len() <= MAX_DEPTH) {
            let above = Path(above.to_vec());
            let hops = self.document.resolve(&above)?;
            if self.kind(&hops).is_none() && self.record_rule(&hops).is_none() {
                let step = Path::from(key.as_str());
                let shapes = shapes.iter().map(|(pointer, shape)| (format!("{step}{pointer}"), *shape));
                let map = Value::Object([(key.clone(), value.clone())].into());
                return self.set_default(&above, &map, &shapes.collect());
            }
        }
        let hops = self.open(path)?;
        if self.kind(&hops).is_some() {
            return Ok(());
        }
        let is_new = |dot: Dot| dot.actor == self.me && dot.counter >= self.first;
        let parent = hops.split_last().and_then(|(_, parent)| self.slot(parent)).and_then(Slot::map);
        let is_old = parent.is_none_or(|map| !map.presence.dots().all(is_new));
        // A map would be shown before the whole value of another replica.
        let closed = |shape| if shape == Shape::Variant { Shape::Whole } else { shape };
        let shapes = shapes.iter().map(|(pointer, shape)| (pointer.clone(), closed(*shape))).collect();
        let (mut frame, mut parts) = (value.clone(), Vec::new());
        take_parts(&mut frame, &hops, &Path::root(), &shapes, &mut parts);
        self.try_out(Seed { family: DEFAULT, hops, value: frame, shapes }, is_old)?;
        parts.into_iter().try_for_each(|part| self.try_out(part, is_old))
    }

    /// Writes a seed as an ordinary edit. That is enough unless the place is older than this transaction.
    fn try_out(&mut self, seed: Seed, is_old: bool) -> Result<(), EditError> {
        self.write_shaped(&seed.hops, &seed.value, &seed.shapes, &mut Path::root())?;
        self.seeds.extend(is_old.then_some(seed));
        Ok(())
    }
}

impl Seed {
    fn converting(hops: Vec<Hop>, value: Value, kind: Kind) -> Option<Self> {
        let whole = |step: Step| (Path([step].into()).to_string(), Shape::Whole);
        let own = |shape| [(String::new(), shape)];
        let shapes = match (&value, kind) {
            (_, Kind::Text) if value.as_str().is_some() => own(Shape::Text).into(),
            (_, Kind::Counter) if value.as_i64().is_some() => own(Shape::Counter).into(),
            (Value::Array(values), Kind::Map | Kind::List) => {
                (0..values.len()).map(Step::Index).map(whole).collect()
            }
            (Value::Object(members), Kind::Map) => {
                members.keys().cloned().map(Step::Key).map(whole).chain(own(Shape::Variant)).collect()
            }
            _ => return None,
        };
        Some(Self { family: CONVERSION, hops, value, shapes })
    }
}

fn seed_actor(family: [u8; 20], digest: u64, round: u32) -> Actor {
    let mut bytes = family.into_iter().chain(digest.to_be_bytes()).chain(round.to_be_bytes());
    Actor(core::array::from_fn(|_| bytes.next().unwrap_or(0)))
}

impl Slot {
    /// Whether this place shows a value that was written in one piece.
    fn is_scalar(&self) -> bool {
        self.kind() == Some(Kind::Register) || self.kind() == Some(Kind::Text) && self.long_strings() > 0
    }
}

/// Takes the lists, texts and counters with content out of a default, as seeds of their own. So they count once also
/// if another replica's default has further members. Recursion is bounded by `MAX_DEPTH`.
fn take_parts(value: &mut Value, hops: &[Hop], at: &Path, shapes: &Shapes, parts: &mut Vec<Seed>) {
    let is_open = hops.len() < MAX_DEPTH && shapes.get(&at.to_string()) != Some(&Shape::Whole);
    let (Value::Object(members), true) = (value, is_open) else { return };
    members.retain(|key, member| {
        let Ok(hops) = below(hops, key) else { return true };
        let at = at.clone().key(key.as_str());
        let pointer = at.to_string();
        let has_content = match (shapes.get(&pointer), &*member) {
            (Some(Shape::Text), text) => text.as_str().is_some_and(|it| !it.is_empty()),
            (Some(Shape::Counter), count) => count.as_i64().is_some_and(|it| it != 0),
            (None, Value::Array(values)) => !values.is_empty(),
            _ => false,
        };
        if !has_content || parts.len() == PARTS_MAX {
            take_parts(member, &hops, &at, shapes, parts);
            return true;
        }
        let own = shapes.iter().filter_map(|(it, shape)| Some((it.strip_prefix(&pointer)?.into(), *shape)));
        parts.push(Seed {
            family: DEFAULT,
            hops,
            value: mem::replace(member, Value::NULL),
            shapes: own.collect(),
        });
        false
    });
}

/// Whether a string of words keeps nine tenths of its bytes, at its two ends.
fn is_small_edit(old: &str, new: &str) -> bool {
    let (head, tail) = crate::diff::equal_ends(old.as_bytes(), new.as_bytes());
    old.contains(' ') && (head + tail) * 10 >= old.len().max(new.len()) * 9
}
