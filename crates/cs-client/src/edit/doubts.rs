//! Decides whether a guess about the items of a list may carry members that the type does not know.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::guess::Origin;
use serde_json::Value;

use crate::edit::tree::{Form, Tree};

/// Whether an unknown member could be lost or get to another item, if `origins` are wrong.
pub(super) fn is_risky(stored: &[Value], known: &[Tree], edited: &[Tree], origins: &[Origin]) -> bool {
    let mut sure = BTreeSet::new();
    let mut guessed = BTreeMap::new();
    let mut new = Vec::new();
    for (at, origin) in origins.iter().enumerate() {
        match *origin {
            Origin::Same(old) => {
                sure.insert(old);
                continue;
            }
            Origin::Perhaps(old) | Origin::Replaces(old) => _ = guessed.insert(old, at),
            _ => {}
        }
        new.push(at);
    }
    // An item with an identity is surely removed if no other has that.
    let is_open = |at: &usize| guessed.contains_key(at) || known[*at].identity().is_none();
    let mut old = Vec::from_iter((0..known.len()).filter(|at| !sure.contains(at)).filter(is_open));
    let has_unknown = |at: &usize| has_more(&stored[*at], &known[*at].json());
    if !old.iter().any(has_unknown) {
        return false;
    }

    // Of two items that look equal, the wrong one may be removed.
    let kept = BTreeMap::from_iter(sure.iter().map(|at| (known[*at].json().to_string(), &stored[*at])));
    let has_twin =
        |at: &usize| kept.get(&known[*at].json().to_string()).is_some_and(|it| **it != stored[*at]);
    if old.iter().filter(|at| !guessed.contains_key(at)).any(has_twin) {
        return true;
    }

    let before = unique_fields(known, &old);
    for (field, at) in unique_fields(edited, &new) {
        let pair = before.get(&field).copied().flatten().zip(at);
        if let Some((from, to)) = pair.filter(|(from, to)| guessed.get(from) == Some(to)) {
            old.retain(|it| *it != from);
            new.retain(|it| *it != to);
        }
    }
    let are_edited_in_place = old.iter().map(|at| guessed.get(at)).eq(new.iter().map(Some));
    !new.is_empty() && !are_edited_in_place && old.iter().any(has_unknown)
}

/// Maps each field and its value to the one of these items that has it, or to `None`. A flag identifies no item.
fn unique_fields<'t>(items: &'t [Tree], among: &[usize]) -> BTreeMap<(&'t str, String), Option<usize>> {
    let mut found = BTreeMap::new();
    for &at in among {
        let Form::Object(_, fields) = &items[at].form else { continue };
        for (key, value) in fields.iter().map(|(key, field)| (key.as_str(), field.json())) {
            if value.is_string() || value.is_number() {
                found.entry((key, value.to_string())).and_modify(|it| *it = None).or_insert(Some(at));
            }
        }
    }
    found
}

/// Whether a stored value has a member that the known one lacks.
fn has_more(stored: &Value, known: &Value) -> bool {
    match (stored, known) {
        (Value::Object(stored), _) => stored
            .iter()
            .any(|(key, member)| known.get(key).map_or(!member.is_null(), |it| has_more(member, it))),
        (Value::Array(stored), Value::Array(known)) => stored.iter().zip(known).any(|(a, b)| has_more(a, b)),
        _ => false,
    }
}
