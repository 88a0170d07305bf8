//! The actor of a document's own edits (CRDT-16).
//!
//! A document takes a new actor after it was loaded or copied. It also does so after it received
//! changes of its own actor. The new actor depends on the content of the document's next own edit.
//! So two copies that are edited separately get different actors.

use alloc::{collections::BTreeSet, vec::Vec};
use core::sync::atomic::{AtomicU32, Ordering};

use crate::{
    actor::{Actor, Dot},
    change::Change,
    document::{
        Document,
        witness::{Witness, places, witnesses},
    },
    state::{context::Context, slot::Slot},
};

/// Bytes that a derived actor has in common with the name it is derived from.
const PREFIX: usize = 16;

/// The author of a document's own edits.
#[derive(Debug)]
pub(crate) struct Writer {
    /// The name that the program gave.
    pub(crate) name: Actor,
    /// The actor of the edits that this document makes.
    pub(crate) current: Actor,
    /// Others may use `current`: the next edit takes a new one.
    is_shared: bool,
    /// Differs between copies of one document.
    salt: u64,
    copies: AtomicU32,
    /// The number of an actor that was derived for a transaction that was refused or empty.
    spare: Option<u32>,
    /// The last change was the first of its actor and planted a node. The next one takes another.
    has_planted: bool,
}

/// A copy makes its edits under a new actor.
impl Clone for Writer {
    fn clone(&self) -> Self {
        let copy = self.copies.fetch_add(1, Ordering::Relaxed);
        let salt = Digest::default().number(self.salt).number(u64::from(copy) + 1).0;
        Self { is_shared: true, salt, copies: AtomicU32::new(0), spare: None, has_planted: false, ..*self }
    }
}

impl Writer {
    pub(crate) fn new(name: Actor) -> Self {
        Self {
            name,
            current: name,
            is_shared: false,
            salt: 0,
            copies: AtomicU32::new(0),
            spare: None,
            has_planted: false,
        }
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared
    }

    pub(crate) fn share(&mut self) {
        self.is_shared = true;
    }
}

impl Document {
    /// Returns the number of the actor for a transaction. [`settle_author`](Self::settle_author)
    /// gives a new actor its final name.
    pub(crate) fn author(&mut self, unix_ms: u64) -> u32 {
        if !self.writer.is_shared {
            return self.state.actors.intern(self.writer.current);
        }
        let mut digest = Digest::default().number(self.writer.salt).number(unix_ms);
        for (_, counter) in self.state.context.iter() {
            digest = digest.number(counter);
        }
        let actor = self.writer.name.derive(self.next_life(), digest.0);
        let number = match self.writer.spare {
            Some(spare) => {
                self.state.actors.rename(spare, actor);
                spare
            }
            None => self.state.actors.intern(actor),
        };
        self.writer.spare = Some(number);
        number
    }

    /// Gives a new actor its final name, which depends on its first change. If the program already
    /// got an `Id` from that change (`is_named`), the actor keeps its name, so that the `Id` stays
    /// valid. Two copies often begin with the same `plant` and differ only after it. So the next
    /// change then takes a new actor once more.
    pub(crate) fn settle_author(&mut self, author: u32, parts: &[Vec<u8>], is_named: bool) {
        if !self.writer.is_shared {
            return;
        }
        let mut actor = self.state.actors.id(author);
        if !is_named {
            let digest = parts.iter().fold(Digest::default(), |digest, part| digest.bytes(part));
            actor = self.writer.name.derive(actor.life(), digest.0);
            self.state.actors.rename(author, actor);
        }
        let writer = &mut self.writer;
        writer.has_planted = is_named && !writer.has_planted;
        (writer.current, writer.is_shared, writer.spare) = (actor, writer.has_planted, None);
    }

    /// Gives the writer of a copy another name.
    pub(crate) fn rename_writer(&mut self, name: Actor) {
        let is_used = self.state.actors.find(&name).is_some_and(|number| self.state.context.last(number) > 0);
        if name != self.writer.name {
            self.writer = Writer { is_shared: is_used, ..Writer::new(name) };
        }
    }

    /// Records that dots of the actor with this number came from elsewhere.
    #[inline]
    pub(crate) fn note_author(&mut self, actor: u32) {
        if !self.writer.is_shared && self.state.actors.id(actor) == self.writer.current {
            self.writer.is_shared = true;
        }
    }

    /// Whether this document has made edits under `actor`, and will make the next one under it.
    #[inline]
    pub(crate) fn is_in_use(&self, actor: &Actor) -> bool {
        *actor == self.writer.current
            && !self.writer.is_shared
            && self.state.actors.find(actor).is_some_and(|number| self.state.context.last(number) > 0)
    }

    /// Records the latest change of an author: its first dot, and when it was made.
    #[inline]
    pub(crate) fn note_latest(&mut self, author: u32, first: u64, unix_ms: u64) {
        let at = author as usize;
        if self.latest.len() <= at {
            self.latest.resize(at + 1, (0, 0));
        }
        if let Some(latest) = self.latest.get_mut(at) {
            *latest = (first, unix_ms);
        }
    }

    /// Whether a change differs from one with the same first dot that was applied or waits.
    pub(crate) fn contradicts(&self, change: &Change) -> bool {
        let latest =
            self.state.actors.find(&change.author()).and_then(|author| self.latest.get(author as usize));
        latest.is_some_and(|(first, unix_ms)| *first == change.first && *unix_ms != change.unix_ms)
            || self.has_twin(witnesses(&Slot::BLANK, [change].into_iter()))
    }

    /// Whether the actor with this number is or was this writer's.
    pub(crate) fn is_own(&self, actor: u32) -> bool {
        self.state.actors.id(actor).is_of(self.writer.name)
    }

    /// The number of the next actor that is derived for this writer, from 1.
    fn next_life(&self) -> u32 {
        let own = self.state.context.iter().filter(|(actor, _)| self.is_own(*actor));
        let lives =
            own.map(|(actor, _)| self.state.actors.id(actor)).filter(|actor| *actor != self.writer.name);
        lives.map(Actor::life).max().unwrap_or(0).saturating_add(1)
    }

    /// The dots that a new actor need not mention: the latest actor of each writer stands for its
    /// earlier ones.
    pub(crate) fn told_by_successors(&self) -> Context {
        let mut lives: alloc::collections::BTreeMap<[u8; PREFIX + 4], u32> =
            alloc::collections::BTreeMap::new();
        let seen = || {
            self.state.context.iter().map(|(actor, counter)| (self.state.actors.id(actor), actor, counter))
        };
        for (actor, _, _) in seen() {
            let latest = lives.entry(actor.family()).or_default();
            *latest = actor.life().max(*latest);
        }
        let mut told = Context::default();
        for (actor, number, counter) in seen() {
            let follows = lives.contains_key(&actor.stem());
            if follows || lives.get(&actor.family()).is_some_and(|latest| *latest > actor.life()) {
                told.advance(number, counter);
            }
        }
        told
    }

    /// Whether `others` are from a twin: an actor has witnesses there and here, and none in common.
    /// So a hostile writer cannot block snapshots by adding a second witness.
    pub(crate) fn has_twin(&self, others: impl Iterator<Item = Witness>) -> bool {
        let others: BTreeSet<Witness> = others.collect();
        if others.is_empty() {
            return false;
        }
        let own: BTreeSet<Witness> = witnesses(&self.state.root, self.pending.iter()).collect();
        let mut suspects: BTreeSet<u64> = others.iter().map(|(actor, _)| *actor).collect();
        own.intersection(&others).for_each(|(actor, _)| _ = suspects.remove(actor));
        own.iter().any(|(actor, _)| suspects.contains(actor))
    }

    /// Returns the witnesses' characters whose actors made no later change.
    pub(crate) fn final_witnesses(&self) -> Vec<Dot> {
        let texts = places(&self.state.root).filter_map(|(_, slot)| slot.text());
        let dots = texts.flat_map(|text| text.runs.spans()).map(|span| span.id());
        dots.filter(|dot| self.state.context.last(dot.actor) == dot.counter + 1).collect()
    }
}

/// A derived actor begins with 16 bytes of the name and a digest of the whole name (4 bytes). Then
/// follow the number of this derivation (4) and a digest that depends on the first change (8).
impl Actor {
    /// Whether this actor is `name`, or was derived from it when a document of that name was loaded
    /// or copied. See [`Document::actor`].
    #[must_use]
    pub fn is_of(self, name: Self) -> bool {
        self == name || self.family() == name.stem()
    }

    fn derive(self, life: u32, first: u64) -> Self {
        let mut bytes = [0; 32];
        let parts = self.stem().into_iter().chain(life.to_be_bytes()).chain(first.to_be_bytes());
        bytes.iter_mut().zip(parts).for_each(|(to, from)| *to = from);
        Self(bytes)
    }

    /// The first bytes of all actors that are derived from this one.
    fn stem(self) -> [u8; PREFIX + 4] {
        let whole = Digest::default().bytes(&self.0).0 as u32;
        let mut stem = self.family();
        stem.iter_mut().skip(PREFIX).zip(whole.to_be_bytes()).for_each(|(to, from)| *to = from);
        stem
    }

    /// The first bytes that this derived actor shares with all others of the same name.
    fn family(self) -> [u8; PREFIX + 4] {
        let mut family = [0; PREFIX + 4];
        family.iter_mut().zip(self.0).for_each(|(to, from)| *to = from);
        family
    }

    fn life(self) -> u32 {
        self.0.iter().skip(PREFIX + 4).take(4).fold(0, |life, byte| life << 8 | u32::from(*byte))
    }
}

/// FNV-1a: prevents accidental collisions. It need not resist attackers, since they can write under
/// any actor anyway.
#[derive(Clone, Copy)]
pub(crate) struct Digest(pub(crate) u64);

impl Default for Digest {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Digest {
    pub(crate) fn bytes(self, bytes: &[u8]) -> Self {
        Self(bytes.iter().fold(self.0, |sum, byte| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)))
    }

    fn number(self, number: u64) -> Self {
        self.bytes(&number.to_le_bytes())
    }
}
