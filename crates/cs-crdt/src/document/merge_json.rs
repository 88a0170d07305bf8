//! Makes a document equal to a JSON value by few edits (CRDT-7).
//!
//! It edits only values that differ from those that are shown, and `2` equals `2.0`. So a program
//! that writes back what it has read resolves no conflict.

use alloc::{string::String, vec::Vec};

use crate::{
    change::{Action, Kind},
    document::transaction::{Transaction, below},
    fault::EditError,
    guess::splices,
    json::{Form, Json, Part},
    path::Hop,
    state::context::Seen,
    state::fold::{Fold, twin, whole_of},
    state::slot::Slot,
    value::{Scalar, Value},
};

impl Transaction<'_> {
    /// Makes the place equal to `want`. Values that are equal already stay untouched.
    pub(crate) fn merge_at(&mut self, hops: &mut Vec<Hop>, want: Part<'_>) -> Result<(), EditError> {
        if self.document.schema.is_some() && self.shows(hops, want) {
            return Ok(());
        }
        match (self.kind(hops), want.form()) {
            (Some(Kind::Map | Kind::List), _) if self.named_kind(hops, false) == Some(Kind::Whole) => {
                if !self.shows(hops, want) {
                    self.write_again(hops, want)?;
                }
            }
            (Some(Kind::Map), Form::Object) => {
                let keys: Vec<_> = want.members().map(|(key, _)| key).collect();
                self.drop_members(hops, |key| keys.binary_search_by(|own| (**own).cmp(key)).is_err())?;
                want.members().try_for_each(|(key, value)| self.merge_at(&mut below(hops, &key)?, value))?;
            }
            (Some(Kind::List), Form::Array) => self.merge_list(hops, want)?,
            (Some(Kind::Register), _) if self.shows(hops, want) => {}
            (Some(Kind::Register), form @ (Form::Object | Form::Array)) if self.is_separated(hops, form) => {
                self.keeping_rivals(hops, |tx| tx.write_again(hops, want))?;
            }
            (None, _) if hops.is_empty() && want.0 == "null" => {}
            (None | Some(Kind::Register | Kind::Map | Kind::List), _) => self.write_again(hops, want)?,
            (Some(kind), _) => self.merge_special(hops, kind, want)?,
        }
        self.spill()
    }

    fn write_again(&mut self, hops: &[Hop], want: Part<'_>) -> Result<(), EditError> {
        self.replace_by(hops, want)?;
        self.make_record_again(hops)
    }

    /// Does the same as [`Self::merge_at`] for the kinds that JSON does not have.
    fn merge_special(&mut self, hops: &mut Vec<Hop>, kind: Kind, part: Part<'_>) -> Result<(), EditError> {
        let want = &part.to_value()?;
        match (kind, want) {
            (Kind::Text, Value::Scalar(Scalar::String(text)))
                if self.slot(hops).is_some_and(|slot| slot.long_strings() == 0)
                    && !self.is_plain_again(hops, text) =>
            {
                self.merge_text(hops, text)
            }
            (Kind::Set, Value::Array(values)) if set_members(values).is_some() => {
                self.merge_set(hops, &set_members(values).unwrap_or_default())
            }
            (Kind::Counter, Value::Scalar(Scalar::Int(number))) => self.merge_counter(hops, *number),
            (Kind::Counter, Value::Scalar(Scalar::Float(number))) if whole_of(*number).is_some() => {
                self.merge_counter(hops, whole_of(*number).unwrap_or_default())
            }
            _ if self.shows(hops, part) => Ok(()),
            (Kind::Tree, Value::Array(entries)) => self.merge_tree(hops, entries, want),
            (Kind::Min, Value::Scalar(value)) => self.merge_fold(hops, Fold::Min, &[value], want),
            (Kind::Max, Value::Scalar(value)) => self.merge_fold(hops, Fold::Max, &[value], want),
            (Kind::Union, Value::Array(values)) => {
                let members = set_members(values).unwrap_or_default();
                self.merge_fold(hops, Fold::Union, &members, want)
            }
            _ => self.write_again(hops, part),
        }
    }

    fn shows(&self, hops: &[Hop], want: Part<'_>) -> bool {
        let mut shown = String::new();
        let is_shown = self.slot(hops).is_some_and(|slot| self.append_shown(slot, hops, &mut shown));
        // A document that shows nothing reads as `null`.
        if is_shown { Part(&shown) == want } else { hops.is_empty() && want.0 == "null" }
    }

    /// Whether a place shows a whole value of this form that no rule asks for, as after a separation (CRDT-34).
    fn is_separated(&self, hops: &[Hop], form: Form) -> bool {
        let shown = self.slot(hops).and_then(|slot| slot.winner(&self.document.state.actors));
        shown.and_then(|(_, it)| it.scalar.whole_json()).is_some_and(|json| Part(json).form() == form)
            && self.named_kind(hops, false) != Some(Kind::Whole)
    }

    /// The value that a place shows.
    pub(crate) fn shown(&self, slot: &Slot, hops: &[Hop]) -> Option<Value> {
        self.document.shown(slot, self.document.path_of(hops))
    }

    /// Appends the text of [`Self::shown`]. Returns whether the place shows a value.
    pub(crate) fn append_shown(&self, slot: &Slot, hops: &[Hop], out: &mut String) -> bool {
        self.document.append_shown(slot, || self.document.path_of(hops), out)
    }

    fn drop_members(&mut self, hops: &[Hop], unwanted: impl Fn(&str) -> bool) -> Result<(), EditError> {
        let children = self.slot(hops).and_then(Slot::map).into_iter().flat_map(|map| map.live_children());
        let mut gone: Vec<Vec<Hop>> = Vec::new();
        for (key, slot) in children.filter(|(key, _)| unwanted(key)) {
            // The program never saw content that the schema hides. So that content is missing from
            // its JSON, and must not be removed.
            let child = below(hops, key)?;
            if self.document.schema.is_none() || self.shown(slot, &child).is_some() {
                gone.push(child);
            }
        }
        // A variant that loses a member may be another one now (CRDT-34).
        if !gone.is_empty() && self.slot(hops).is_some_and(|slot| !slot.stamps().is_empty()) {
            self.write_status(hops, Some(self.new_stamp(hops)))?;
        }
        gone.iter().try_for_each(|child| self.remove_at(child))
    }

    /// Whether `want` replaces most of a text that was a plain string. It must not mix with another such string.
    fn is_plain_again(&self, hops: &[Hop], want: &str) -> bool {
        let slot = self.slot(hops).filter(|slot| slot.conversions(&self.document.state.actors) > 0);
        let have = slot
            .and_then(Slot::text)
            .filter(|_| self.named_kind(hops, false).is_none())
            .map(|it| it.to_text());
        have.is_some_and(|have| {
            splices(&have, want).iter().map(|(_, new)| new.len()).sum::<usize>() > want.len() / 2
        })
    }

    fn merge_text(&mut self, hops: &[Hop], want: &str) -> Result<(), EditError> {
        let shown = self.slot(hops).and_then(|slot| self.shown(slot, hops));
        let have = shown.as_ref().and_then(Value::as_str).unwrap_or_default();
        splices(have, want).into_iter().try_for_each(|(range, text)| self.splice_at(hops, range, text))
    }

    fn merge_set(&mut self, hops: &[Hop], want: &[&Scalar]) -> Result<(), EditError> {
        let slot = self.slot(hops);
        let have = slot.and_then(Slot::parts).map(|parts| parts.set.clone()).unwrap_or_default();
        let shown = match slot.and_then(|slot| self.shown(slot, hops)) {
            Some(Value::Array(members)) => members,
            _ => Vec::new(),
        };
        let is_wanted = |member: &Scalar| want.binary_search(&member).is_ok();
        for member in &shown {
            if let Value::Scalar(member) = member
                && !is_wanted(member)
                && !twin(member).is_some_and(|twin| is_wanted(&twin))
            {
                self.emit(hops, have.seen(member), Action::Discard(member.clone()))?;
            }
        }
        let is_in =
            |member: &Scalar| have.contains(member) || twin(member).is_some_and(|twin| have.contains(&twin));
        for member in want.iter().filter(|member| !is_in(member)) {
            self.emit(hops, Seen::default(), Action::Add((*member).clone()))?;
        }
        Ok(())
    }

    /// Writes to a fold register. If the register does not show `want` afterwards, resets it and
    /// writes again.
    fn merge_fold(
        &mut self,
        hops: &[Hop],
        fold: Fold,
        values: &[&Scalar],
        want: &Value,
    ) -> Result<(), EditError> {
        let values: Vec<Scalar> = values.iter().copied().cloned().collect();
        if !fold.admits(&values) {
            return self.replace(hops, want);
        }
        let seen = self.slot(hops).map(Slot::seen).unwrap_or_default();
        self.fold_at(hops, fold, values.clone())?;
        if self.shows(hops, Json::from(want).part()) {
            return Ok(());
        }
        self.emit(hops, seen, Action::Clear)?;
        self.fold_at(hops, fold, values)
    }

    /// Merges the values of the nodes if `entries` has the same nodes in the same places as the
    /// tree. Otherwise replaces the tree: to make or move nodes, use `plant` and `graft`.
    fn merge_tree(&mut self, hops: &mut Vec<Hop>, entries: &[Value], want: &Value) -> Result<(), EditError> {
        let shown = self.slot(hops).and_then(|slot| self.shown(slot, hops));
        let Some(Value::Array(shown)) = shown else { return self.replace(hops, want) };
        let is_same = |(entry, shown): (&Value, &Value)| {
            entry.member("id") == shown.member("id")
                && entry.member("parent") == shown.member("parent")
                && matches!(entry, Value::Object(members) if members.len() == 3)
        };
        if shown.len() != entries.len() || !entries.iter().zip(&shown).all(is_same) {
            return self.replace(hops, want);
        }
        let outline = self.tree(hops)?.outline(&self.document.state.actors);
        for (entry, (node, _)) in entries.iter().zip(outline) {
            hops.push(Hop::Element(node));
            let merged = match entry.member("value") {
                Some(value) if self.slot(hops).is_some_and(Slot::is_live) || *value != Value::NULL => {
                    self.merge_at(hops, Json::from(value).part())
                }
                _ => Ok(()),
            };
            hops.pop();
            merged?;
        }
        Ok(())
    }

    pub(super) fn merge_counter(&mut self, hops: &[Hop], want: i64) -> Result<(), EditError> {
        let total = self.slot(hops).and_then(Slot::parts).map_or(0, |parts| parts.counter.total());
        match i64::try_from(i128::from(want).saturating_sub(total)) {
            Ok(0) => Ok(()),
            Ok(by) => self.emit(hops, Seen::default(), Action::Increment(by)),
            Err(_) => self.replace(hops, &want.into()),
        }
    }
}

/// The members, ascending, if the array can be a set: only scalars, and no two equal.
fn set_members(values: &[Value]) -> Option<Vec<&Scalar>> {
    let mut members = Vec::with_capacity(values.len());
    for value in values {
        match value {
            Value::Scalar(scalar) => members.push(scalar),
            _ => return None,
        }
    }
    members.sort_unstable();
    let distinct = members.windows(2).all(|pair| pair.first() != pair.last());
    distinct.then_some(members)
}
