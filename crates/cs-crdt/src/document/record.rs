//! Records: maps that are there whole or not at all (CRDT-28).
//!
//! A record has one more member, its *status*, which is never shown. Each edit in the record sets a
//! flag there. A removal replaces the flags that it has seen by `null`, and leaves all members in
//! place. So a concurrent edit keeps the whole record. With `delete_wins`, a removal takes the
//! members and the record's own mark instead.
//!
//! A map with a status is shown only while it has its own mark and a flag (`state/map`). That does
//! not depend on the schema, which only decides what this replica's edits write.

use alloc::vec::Vec;

use crate::{
    actor::Dot,
    change::{Action, Kind},
    document::transaction::Transaction,
    fault::EditError,
    path::Hop,
    schema::{Rule, step_of},
    state::context::Seen,
    state::map::{Map, STATUS},
    state::slot::Slot,
    value::Scalar,
};

/// The rule of a record that a transaction knows by [`Transaction::follow`].
static RECORD: Rule = Rule {
    path: Vec::new(),
    kind: Some(Kind::Record),
    types: Vec::new(),
    min: None,
    max: None,
    max_len: None,
    last_writer: false,
    closed: false,
    delete_wins: false,
};

impl Transaction<'_> {
    /// Returns the rule of the place at `hops`, if it says that a record is there.
    pub(crate) fn record_rule(&self, hops: &[Hop]) -> Option<&Rule> {
        let trail = || hops.iter().map(step_of).collect::<Vec<_>>();
        let own = self.document.schema.as_ref().and_then(|schema| schema.rule(&trail()));
        own.filter(|rule| rule.is_record()).or_else(|| {
            self.followed.as_ref()?;
            let has_status = || self.slot(hops).and_then(Slot::map).is_some_and(Map::has_status);
            (self.named_kind(hops, false) == Some(Kind::Record) || has_status()).then_some(&RECORD)
        })
    }

    /// Whether a record may be on the way to `hops`. Faster than a look at the rule of each place.
    fn may_pass_record(&self, hops: &[Hop]) -> bool {
        let mut way = hops.iter().scan(Some(&self.document.state.root), |next, hop| {
            let slot = (*next)?;
            *next = slot.at(core::slice::from_ref(hop));
            Some(slot)
        });
        self.document.schema.is_some()
            || self.followed.as_ref().is_some_and(|schema| {
                !schema.rules.is_empty() || way.any(|slot| slot.map().is_some_and(Map::has_status))
            })
    }

    /// Sets the flag of each record on the way to `hops`, once in a transaction. Call it before an
    /// edit there. Recursion is bounded by the length of `hops`.
    pub(crate) fn keep_records(&mut self, hops: &[Hop]) -> Result<(), EditError> {
        // An undo reverses the earlier edit of the status instead.
        if !self.wakes || !self.may_pass_record(hops) {
            return Ok(());
        }
        for (length, hop) in hops.iter().enumerate() {
            let record = hops.get(..length).unwrap_or_default();
            if step_of(hop).is_none_or(|key| key == STATUS) || self.record_rule(record).is_none() {
                continue;
            }
            let slot = self.slot(&status_of(record));
            let is_new = |dot: Dot| dot.actor == self.me && dot.counter >= self.first;
            if !slot.and_then(Slot::parts).is_some_and(|parts| parts.flag.dots().any(is_new)) {
                self.write_status(record, self.slot(record).map(Slot::stamps).unwrap_or_default())?;
            }
        }
        Ok(())
    }

    /// Sets the flag of a record, and writes its stamps if it is a variant (CRDT-34).
    pub(super) fn write_status(
        &mut self,
        record: &[Hop],
        stamps: impl IntoIterator<Item = i64>,
    ) -> Result<(), EditError> {
        let status = status_of(record);
        self.emit(&status, self.slot(&status).map(Slot::seen).unwrap_or_default(), Action::Enable)?;
        stamps
            .into_iter()
            .try_for_each(|stamp| self.emit(&status, Seen::default(), Action::Put(stamp.into())))
    }

    /// Writes the scalar at `hops` again, if it is inside a record. An undo calls this where it
    /// leaves the value of another author, since that value may be removed at the same time.
    pub(crate) fn repeat_member(&mut self, hops: &[Hop]) -> Result<(), EditError> {
        let mut above = (0..hops.len()).filter_map(|length| hops.get(..length));
        let is_member = above.any(|place| self.record_rule(place).is_some()) && !is_status(hops);
        let slot = self.slot(hops).filter(|_| is_member);
        let shown = slot.and_then(|slot| slot.winner(&self.document.state.actors));
        let put = shown.map(|(_, written)| Action::Put(written.scalar.clone()));
        put.map_or(Ok(()), |put| self.emit(hops, Seen::default(), put))
    }

    /// Removes a member of a map or an element of a list. A record keeps its members for concurrent
    /// edits, unless its rule has `delete_wins`.
    pub(crate) fn remove_at(&mut self, hops: &[Hop]) -> Result<(), EditError> {
        let slot = self.slot(hops).ok_or(EditError::NotFound)?;
        let is_map = || slot.kinds().into_iter().flatten().eq([Kind::Map]);
        if self.record_rule(hops).is_some_and(|rule| !rule.delete_wins) && is_map() {
            let status = status_of(hops);
            let seen = self.slot(&status).map(Slot::seen).unwrap_or_default();
            return self.emit(&status, seen, Action::Put(Scalar::Null));
        }
        match hops.split_last() {
            Some((Hop::Element(dot), list)) => {
                self.emit(list, slot.seen(), Action::Remove { first: *dot, count: 1 })
            }
            _ => self.emit(hops, slot.seen(), Action::Clear),
        }
    }
}

/// Whether the place at `hops` is the status of a record.
pub(crate) fn is_status(hops: &[Hop]) -> bool {
    hops.last().and_then(step_of) == Some(STATUS)
}

fn status_of(record: &[Hop]) -> Vec<Hop> {
    [record, &[Hop::Key(STATUS.into())]].concat()
}
