//! Imports the text of a document's file when the version that it is based on is unknown.
//!
//! The folder or this device may have been restored from a backup, or the file was there before the
//! folder joined the space. So a missing JSON key does not count as removed, and an old value is
//! not an edit. Only values that the document never had are new ([`Space::with_news`]).

use std::collections::BTreeSet;

use cs_crdt::{Document, Path, Value};
use cs_identity::OpId;

use crate::context::Context;
use crate::space::Space;
use cs_folder::{LocalChange, RelPath};
use cs_proto::api::Ours;

/// The most old values of a document that are compared with a file.
const MAX_PAST: usize = 1_000;

impl Space {
    /// Imports an unknown file at the path of a document. The file may be from before the folder
    /// joined the space.
    pub(crate) fn take_found_text(&mut self, cx: &mut Context, change: LocalChange, value: Option<Value>) {
        let now = self
            .documents
            .document(cx, &self.replica, &change.path)
            .ok()
            .and_then(|document| document.value(Path::root()));
        let is_old = || value.as_ref().is_some_and(|value| self.has_had(cx, &change.path, &[], value));
        let ours = match self.files.joining.ours.or(self.files.joining.ours_before) {
            Some(_) if is_old() => Ours::Theirs,
            ours => ours.unwrap_or(Ours::Keep),
        };
        if ours == Ours::Ask {
            return self.files.joining.documents.push((change, value));
        }
        let is_chosen = now.is_none() || now == value || ours == Ours::Mine;
        let with_news = |value: &Value| self.with_news(cx, &change.path, now.as_ref()?, value);
        let both = value.as_ref().filter(|_| !is_chosen && ours == Ours::Keep).and_then(with_news);
        let result = match (&value, &both) {
            (Some(value), _) if is_chosen => self.put(cx, &change.path, value).map(drop),
            (_, Some(both)) => self.put(cx, &change.path, both).map(drop),
            (None, _) if now.is_none() => {
                // A fault of this edit shows as trouble of its path.
                let _ = self.take_local_changes(cx, vec![change]);
                return;
            }
            (Some(_), _) if ours == Ours::Theirs => Ok(()),
            _ => {
                let name = change.content.refs().first().map_or([0; 32], |chunk| chunk.id);
                self.keep_beside(cx, &change.path, &OpId::from_bytes(name), change.content.clone()).map(drop)
            }
        };
        let LocalChange { path, content, .. } = change;
        match (result, value) {
            (Err(fault), _) => self.withdraw(cx, path, &content, fault),
            (Ok(()), Some(value)) if is_chosen => self.confirm_text(cx, &path, content, &value),
            (Ok(()), _) => {
                self.confirm(cx, &path, content, Vec::new());
                self.projection.due.insert(path);
            }
        }
    }

    /// Whether a document had this value at some time after the changes `since`.
    pub(crate) fn has_had(&self, cx: &Context, path: &RelPath, since: &[OpId], value: &Value) -> bool {
        let Ok(changes) = self.documents.document_changes(cx, &self.replica, path) else { return false };
        let mut missing: BTreeSet<OpId> = since.iter().copied().collect();
        let mut document = Document::new([0; 32]);
        let Ok(hidden) = self.documents.hidden_changes(&self.replica, path) else { return false };
        changes.iter().enumerate().any(|(at, change)| {
            crate::documents::replay(&self.replica, &hidden, &mut document, change);
            let is_later = missing.is_empty() && at + MAX_PAST >= changes.len();
            missing.remove(&change.id());
            is_later && document.to_json() == *value
        })
    }

    /// Returns the present value of a document, plus the values in `text` that the document never
    /// had. Returns `None` if such a new value would replace an existing one.
    fn with_news(&self, cx: &Context, path: &RelPath, now: &Value, text: &Value) -> Option<Value> {
        let mut new = Vec::new();
        parts(text, &mut Vec::new(), &mut new);
        let changes = self.documents.document_changes(cx, &self.replica, path).ok()?;
        let hidden = self.documents.hidden_changes(&self.replica, path).ok()?;
        let mut document = Document::new([0; 32]);
        for (at, change) in changes.iter().enumerate() {
            crate::documents::replay(&self.replica, &hidden, &mut document, change);
            if at + MAX_PAST >= changes.len() {
                let then = document.to_json();
                new.retain(|(place, part)| part_at(&then, place) != Some(*part));
            }
        }
        let mut both = now.clone();
        new.into_iter().try_for_each(|(place, part)| add(&mut both, &place, part))?;
        Some(both)
    }
}

/// Lists the leaves of a value, with their places. A leaf is an empty object, or anything that is
/// not an object.
fn parts<'a>(value: &'a Value, place: &mut Vec<&'a str>, into: &mut Vec<(Vec<&'a str>, &'a Value)>) {
    match value {
        Value::Object(members) if !members.is_empty() => {
            for (key, member) in members {
                place.push(key);
                parts(member, place, into);
                place.pop();
            }
        }
        part => into.push((place.clone(), part)),
    }
}

fn part_at<'a>(value: &'a Value, place: &[&str]) -> Option<&'a Value> {
    place.iter().try_fold(value, |value, key| value.member(key))
}

/// Adds a leaf at a place that is still free. Returns `None` if something else is there.
fn add(value: &mut Value, place: &[&str], part: &Value) -> Option<()> {
    let (Value::Object(members), Some((key, below))) = (value, place.split_first()) else { return None };
    match members.get_mut(*key) {
        Some(member) => add(member, below, part),
        None => {
            let outward = below.iter().rev();
            let member =
                outward.fold(part.clone(), |part, key| Value::Object([((*key).to_owned(), part)].into()));
            members.insert((*key).to_owned(), member);
            Some(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Value {
        crate::projection::text::read(text.as_bytes()).unwrap()
    }

    #[test]
    fn only_missing_values_are_added() {
        let mut now = value(r#"{"a": 1, "b": {"c": [1]}}"#);
        let text = value(r#"{"b": {"d": {"e": 2}}, "f": {}}"#);
        let mut found = Vec::new();
        parts(&text, &mut Vec::new(), &mut found);
        assert!(found.iter().all(|(place, part)| add(&mut now, place, part).is_some()));
        assert_eq!(now, value(r#"{"a": 1, "b": {"c": [1], "d": {"e": 2}}, "f": {}}"#));
        assert_eq!(part_at(&now, &["b", "d", "e"]), Some(&value("2")));
    }

    #[test]
    fn another_value_in_the_same_place_is_not_an_addition() {
        let mut now = value(r#"{"a": 1, "b": {"c": 1}}"#);
        assert_eq!(add(&mut now, &["a"], &value("2")), None);
        assert_eq!(add(&mut now, &["a", "x"], &value("2")), None);
        assert_eq!(add(&mut now, &["b"], &value("2")), None);
        assert_eq!(now, value(r#"{"a": 1, "b": {"c": 1}}"#));
    }
}
