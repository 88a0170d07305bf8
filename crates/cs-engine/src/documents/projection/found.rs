//! Imports the text of a document's file when the version that it is based on is unknown.
//!
//! The folder or this device may have been restored from a backup, or the file was there before the
//! folder joined the space. So a missing JSON key does not count as removed, and an old value is
//! not an edit. Only values that the document never had are new ([`with_news`]). They replace others only
//! if the text is newer than the whole document.

use std::sync::Arc;

use cs_crdt::{Json, Value};
use cs_folder::{Content, LocalChange, shows_document};
use cs_identity::OpId;
use cs_proto::api::Ours;

use crate::base::context::Context;
use crate::documents::projection::actions::Then;
use crate::documents::projection::{Action, Projection, Update, View};

impl Projection {
    /// Imports an unknown file at the path of a document. The file may be from before the folder
    /// joined the space.
    pub(crate) fn take_found_text(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        change: LocalChange,
        value: Option<Json>,
    ) {
        let now = view.documents.value(cx, view.replica, &change.path).ok().flatten();
        let is_old = || {
            value
                .as_ref()
                .is_some_and(|value| view.documents.has_had(cx, view.replica, &change.path, &[], value))
        };
        let ours = match view.files.joining.ours_for_documents() {
            Some(_) if is_old() => Ours::Theirs,
            ours => ours.unwrap_or(Ours::Keep),
        };
        if ours == Ours::Ask {
            return self.act(Action::AskUser(change, value));
        }
        let is_chosen = now.is_none() || now == value || ours == Ours::Mine;
        let is_newer = is_newer(view, &change);
        let with_news = |value: &Json| {
            let now = now.as_ref()?;
            let past = view.documents.recent_values(cx, view.replica, &change.path).ok()?;
            with_news(past.chain([now.clone()]), (now, value), is_newer)
        };
        let both = value.as_ref().filter(|_| !is_chosen && ours == Ours::Keep).and_then(with_news);
        let update = match (&value, both) {
            (Some(value), _) if is_chosen => return self.import(change, value.clone()),
            (_, Some(both)) => Update::PutCopy(both),
            (None, _) if now.is_none() => return self.act(Action::TakeAsFiles(vec![change])),
            (Some(value), _) if ours == Ours::Theirs => {
                return self.confirm_text(cx, view, &change.path, change.content, value);
            }
            _ => {
                let name = change.content.refs().first().map_or([0; 32], |chunk| chunk.id);
                Update::KeepBeside(OpId::from_bytes(name), change.content.clone())
            }
        };
        self.update(update, change, Then::ConfirmImport(Arc::new(value.unwrap_or_default())));
    }

    /// Makes the value of a file that of its document.
    pub(super) fn import(&mut self, change: LocalChange, value: Json) {
        let value = Arc::new(value);
        self.update(Update::Put(Arc::clone(&value)), change, Then::ConfirmImport(value));
    }
}

/// Whether the folder has had a text from after the last change of its document, whose log has lost the rest.
fn is_newer(view: &View<'_>, change: &LocalChange) -> bool {
    let Content::File { mtime_ns, .. } = change.content else { return false };
    shows_document(&change.base)
        && view.documents.entry(&change.path).is_some_and(|it| it.mtime_ns() < mtime_ns)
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

/// Adds a leaf at a place. Returns `None` if something else is there, unless it `may_replace` that.
fn add(value: &mut Value, place: &[&str], part: &Value, may_replace: bool) -> Option<()> {
    let (Value::Object(members), Some((key, below))) = (value, place.split_first()) else { return None };
    match members.get_mut(*key).filter(|_| !(may_replace && below.is_empty())) {
        Some(member) => add(member, below, part, may_replace),
        None => {
            let outward = below.iter().rev();
            let member =
                outward.fold(part.clone(), |part, key| Value::Object([((*key).to_owned(), part)].into()));
            members.insert((*key).to_owned(), member);
            Some(())
        }
    }
}

/// Returns the present value of a document, plus the values in `text` that none of the `known` ones
/// has. Returns `None` if such a new value would replace an existing one, unless the text `is_newer`.
fn with_news(known: impl Iterator<Item = Json>, (now, text): (&Json, &Json), is_newer: bool) -> Option<Json> {
    let (text, mut new) = (text.to_value().ok()?, Vec::new());
    parts(&text, &mut Vec::new(), &mut new);
    for then in known {
        let then = then.to_value().ok()?;
        new.retain(|(place, part)| part_at(&then, place) != Some(*part));
    }
    let mut both = now.to_value().ok()?;
    new.into_iter().try_for_each(|(place, part)| add(&mut both, &place, part, is_newer))?;
    Some(Json::from(&both))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Value {
        Value::from_json(text).unwrap()
    }

    #[test]
    fn only_missing_values_are_added() {
        let mut now = value(r#"{"a": 1, "b": {"c": [1]}}"#);
        let text = value(r#"{"b": {"d": {"e": 2}}, "f": {}}"#);
        let mut found = Vec::new();
        parts(&text, &mut Vec::new(), &mut found);
        assert!(found.iter().all(|(place, part)| add(&mut now, place, part, false).is_some()));
        assert_eq!(now, value(r#"{"a": 1, "b": {"c": [1], "d": {"e": 2}}, "f": {}}"#));
        assert_eq!(part_at(&now, &["b", "d", "e"]), Some(&value("2")));
    }

    #[test]
    fn another_value_in_the_same_place_is_not_an_addition() {
        let mut now = value(r#"{"a": 1, "b": {"c": 1}}"#);
        assert_eq!(add(&mut now, &["a"], &value("2"), false), None);
        assert_eq!(add(&mut now, &["a", "x"], &value("2"), false), None);
        assert_eq!(add(&mut now, &["b"], &value("2"), false), None);
        assert_eq!(now, value(r#"{"a": 1, "b": {"c": 1}}"#));
    }
}
