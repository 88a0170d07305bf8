//! Requests about JSON values: `get`, `put`, `merge` and `set`. The path may be a document or a
//! JSON file.

use cs_identity::{Rights, SpaceId};
use serde_json::{Map, Value};

use crate::commands::{Answer, counted, done, not_found, rel_path, show};
use crate::context::Context;
use crate::fault::Fault;
use crate::json;
use crate::merging::{Question, View};
use crate::ports::CommandId;
use crate::projection::{Ask, Change, document};
use crate::spaces::Spaces;
use cs_folder::RelPath;
use cs_proto::api::{MAX_PUT_EACH, Problem, ProblemCode, Reply};

/// Returns the value at a path. `None` means that the answer follows, once the file is read.
pub(crate) fn value_of(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<String>,
    path: String,
    ask: Ask,
) -> Option<Answer> {
    let (id, rel) = match spaces.locate(named.as_deref(), path.clone()) {
        Ok(located) => located,
        Err(problem) => return Some(Err(problem)),
    };
    if is_file(spaces, id, &rel) {
        return ask_json(cx, spaces, command, id, &rel, ask);
    }
    Some(read(cx, spaces, id, &rel, path, matches!(ask, Ask::Read)))
}

/// Changes the value at a path. `None` means that the answer follows, once the file is written.
pub(crate) fn change(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<String>,
    path: String,
    change: Change,
) -> Option<Answer> {
    let checked = spaces.locate(named.as_deref(), path.clone()).and_then(|(id, rel)| {
        let change = match change {
            Change::Set(key, value) => Change::Set(pointer(&key)?, value),
            other => other,
        };
        Ok((id, rel, change))
    });
    match checked {
        Err(problem) => Some(Err(problem)),
        Ok((id, rel, change)) if is_file(spaces, id, &rel) => {
            ask_json(cx, spaces, command, id, &rel, Ask::Change(change))
        }
        Ok((id, rel, change)) => Some(change_document(cx, spaces, id, &rel, &path, &change)),
    }
}

/// Writes many documents below a directory. Checks all names and values first.
pub(crate) fn put_each(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    dir: &str,
    values: &Map<String, Value>,
) -> Answer {
    let id = spaces.find(named)?;
    if values.len() > MAX_PUT_EACH {
        let what = format!("One request may write at most {MAX_PUT_EACH} documents.");
        return Err(Problem::new(ProblemCode::Usage, what, "Nothing was changed. Send several requests."));
    }
    let mut checked = Vec::with_capacity(values.len());
    for (name, value) in values {
        checked.push((document_path(spaces, id, dir, name)?, document(value)?));
    }
    let space = spaces.get_mut(&id).expect("it was found");
    for (path, value) in &checked {
        space
            .projection
            .check_size(cx, &space.replica, &mut space.documents, path, "", value)
            .map_err(|fault| problem_at(path, fault))?;
    }
    let written = checked.iter().try_for_each(|(path, value)| {
        space.put(cx, path, value).map(drop).map_err(|fault| problem_at(path, fault))
    });
    space.settle(cx);
    written?;
    done(format!("{} written.", counted(values.len() as u64, "document is", "documents are")))
}

/// Returns the path of a document in a directory. Fails if a file has that path.
fn document_path(spaces: &Spaces, id: SpaceId, dir: &str, name: &str) -> Result<RelPath, Problem> {
    let usage = |what: String, hint: &str| Err(Problem::new(ProblemCode::Usage, what, hint));
    if name.is_empty() || name.starts_with('/') || name.ends_with('/') {
        return usage(format!("`{name}` is not the name of a document."), "Use keys such as `milk.json`.");
    }
    let path = rel_path(format!("{}/{name}", dir.trim_matches('/')))?;
    if is_file(spaces, id, &path) {
        let what = format!("`{}` is a file or directory, and not a document.", show(&path));
        return usage(what, "Leave it out. `cosync put` without `--each` changes a JSON file.");
    }
    let space = &spaces[&id];
    if let (None, Some((hidden, _))) =
        (space.documents.entry(&path), space.document_places().left_without_file(&path))
    {
        let what =
            format!("With a document at `{}`, the folder could not show `{}`.", show(&path), show(&hidden));
        return usage(
            what,
            "Choose another name. A name cannot be both a file and a directory, or `.cosync`.",
        );
    }
    Ok(path)
}

/// Whether a path is a file and not a document.
fn is_file(spaces: &Spaces, id: SpaceId, path: &RelPath) -> bool {
    let space = &spaces[&id];
    space.documents.entry(path).is_none() && space.tree.has(path)
}

fn ask_json(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    id: SpaceId,
    path: &RelPath,
    ask: Ask,
) -> Option<Answer> {
    let space = spaces.get_mut(&id).expect("it was located");
    let view = View { replica: &space.replica, tree: &space.tree };
    Question::json(cx, &view, command, path, ask)
        .map(|question| space.ask_question(cx, question))
        .err()
        .map(Err)
}

fn read(
    cx: &Context,
    spaces: &mut Spaces,
    id: SpaceId,
    rel: &RelPath,
    path: String,
    with_version: bool,
) -> Answer {
    let space = spaces.get_mut(&id).expect("it was located");
    if space.documents.entry(rel).is_none() {
        return Err(not_found(
            format!("There is no document at `{path}`."),
            "`cosync ls` lists what there is.",
        ));
    }
    if space.documents.unfinished.contains_key(rel) {
        return Err(Problem::new(
            ProblemCode::Unreachable,
            format!("Only a part of the last edit of `{path}` has arrived."),
            "Try again when its device is connected. `cosync restore` undoes the edit.",
        ));
    }
    let at = space.documents.version_now(&space.replica, rel).to_string();
    let document = space.documents.document(cx, &space.replica, rel)?;
    let value = json::from_document(&document.to_json());
    let conflicts = document.conflicts().iter().map(|conflict| conflict.path.to_string()).collect();
    Ok(match with_version {
        true => Reply::Version { path, value, conflicts, at },
        false => Reply::Document { path, value, conflicts },
    })
}

fn change_document(
    cx: &mut Context,
    spaces: &mut Spaces,
    id: SpaceId,
    rel: &RelPath,
    path: &str,
    change: &Change,
) -> Answer {
    let space = spaces.get_mut(&id).expect("it was located");
    let is_new = space.documents.entry(rel).is_none();
    let (place, value) = match change {
        Change::Put(value) | Change::Merge(_, value) => ("", document(value)?),
        Change::Set(place, value) => (place.as_str(), document(value)?),
    };
    space.projection.check_size(cx, &space.replica, &mut space.documents, rel, place, &value)?;
    let changed = match change {
        Change::Put(_) => space.put(cx, rel, &value),
        // Nothing has changed since that version, so the old version need not be rebuilt.
        Change::Merge(base, _) if space.documents.is_at_version(&space.replica, rel, base) => {
            space.put(cx, rel, &value)
        }
        Change::Merge(base, _) => {
            let base = space.documents.document_version(cx, &space.replica, rel, base).ok_or_else(|| {
                not_found(
                    format!("`{path}` has no version `{base}`."),
                    "Give what `cosync get --json` calls `at`, or the beginning of an ID that `cosync log PATH` lists.",
                )
            })?;
            let then = space.documents.value_at(cx, &space.replica, rel, &base);
            then.and_then(|then| space.put_since(cx, rel, &base.heads, (&then, &value)))
        }
        Change::Set(..) => space.edit(cx, rel, place, |tx, place| tx.merge(place, &value)),
    };
    // A revoked device lacks the newest key too, but waiting for it would not help.
    let may_write = space.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
    let changed = changed
        .map_err(|fault| if fault == Fault::NoKey && !may_write { Fault::Forbidden } else { fault })?;
    space.settle(cx);
    match space.document_places().left_without_file(rel).filter(|_| is_new) {
        Some((hidden, why)) => done(format!("`{path}` is written. Note on `{}`: {why}.", show(&hidden))),
        None => written(path, changed),
    }
}

fn problem_at(path: &RelPath, fault: Fault) -> Problem {
    let problem = Problem::from(fault);
    Problem { message: format!("`{}`: {}", show(path), problem.message), ..problem }
}

pub(crate) fn written(path: &str, changed: bool) -> Answer {
    done(if changed { format!("`{path}` is written.") } else { format!("`{path}` was equal already.") })
}

/// Returns a place as a JSON pointer. A text that does not begin with `/` is read as keys joined by
/// dots.
fn pointer(key: &str) -> Result<String, Problem> {
    if key.is_empty() {
        return Err(Problem::new(
            ProblemCode::Usage,
            "The key is empty.",
            "Name a place, such as `todo.0.done` or `/todo/0/done`; `cosync put` writes a whole document.",
        ));
    }
    if key.starts_with('/') {
        return Ok(key.to_owned());
    }
    Ok(key.split('.').map(|step| format!("/{}", step.replace('~', "~0").replace('/', "~1"))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_a_pointer_or_keys_joined_by_dots() {
        let place = |key| pointer(key).expect("a place");
        assert_eq!(place("todo.0.done"), "/todo/0/done");
        assert_eq!(place("a/b.c~d"), "/a~1b/c~0d");
        assert_eq!(place("/x.y/0"), "/x.y/0");
    }
}
