//! Detects *twins*: two copies of a document that took the same new actor (CRDT-16).
//!
//! A new actor usually depends on its first change. That is not possible if the change plants a
//! node, since `plant` returns an ID before the change is complete. So such a change ends with a
//! *witness*: a removed character under a key of the root. The key names the actor and the change.
//! No replica shows it, and snapshots keep it until the next compaction.

use alloc::format;

use crate::{
    actor::Dot,
    change::{Action, Change, Edit},
    document::{transaction::Transaction, writer::Digest},
    fault::EditError,
    path::Hop,
    state::{apply::apply_own, context::Seen, map::Map, slot::Slot},
};

/// A witness's key is this, and then two digests with 16 hexadecimal digits each.
const PREFIX: &str = "\0first";

/// The digests of an actor and of its first change.
pub(crate) type Witness = (u64, u64);

impl Transaction<'_> {
    /// Whether the program has got an ID with the name of a new actor.
    pub(crate) fn names_new_actor(&self) -> bool {
        let is_plant = |edit: &Edit| matches!(edit.action, Action::Plant(_));
        self.document.writer.is_shared() && self.draft.edits.iter().any(is_plant)
    }

    /// Ends the transaction with a witness of its edits. There is no patch and nothing to undo.
    pub(crate) fn add_witness(&mut self) -> Result<(), EditError> {
        let actor = Digest::default().bytes(&self.document.state.actors.id(self.me).0).0;
        let change = Digest::default().bytes(&self.bundle(self.draft.clone(), self.first).to_bytes()).0;
        let hops = [Hop::Key(format!("{PREFIX}{actor:016x}{change:016x}").as_str().into())];
        let first = Dot::new(self.me, self.next);
        let wakes = core::mem::replace(&mut self.wakes, false);
        for action in
            [Action::Splice { left: None, right: None, text: "-".into() }, Action::Remove { first, count: 1 }]
        {
            let (edit, dot) = self.begin_edit(&hops, Seen::default(), action)?;
            let state = &mut self.document.state;
            apply_own(&mut state.root, &hops, &edit, dot, self.unix_ms, &state.actors);
            self.end_edit(edit, dot);
        }
        self.wakes = wakes;
        Ok(())
    }
}

/// Returns the witnesses in a document and in changes.
pub(crate) fn witnesses<'a>(
    root: &'a Slot,
    changes: impl Iterator<Item = &'a Change>,
) -> impl Iterator<Item = Witness> {
    // A witness is the last place of its change.
    let keys = changes.filter_map(|change| match &change.places.last()?.hop {
        Hop::Key(key) => parse(key),
        Hop::Element(_) => None,
    });
    places(root).map(|(witness, _)| witness).chain(keys)
}

/// Returns each witness of a document with its place.
pub(super) fn places(root: &Slot) -> impl Iterator<Item = (Witness, &Slot)> {
    let first = root.map().into_iter().flat_map(Map::children).take_while(|(key, _)| *key < "\x01");
    first.filter_map(|(key, slot)| Some((parse(key)?, slot)))
}

fn parse(key: &str) -> Option<Witness> {
    let (actor, change) = key.strip_prefix(PREFIX)?.split_at_checked(16)?;
    u64::from_str_radix(actor, 16).ok().zip(u64::from_str_radix(change, 16).ok())
}
