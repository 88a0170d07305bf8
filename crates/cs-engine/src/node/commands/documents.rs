//! Requests about JSON values: `get`, `put`, `merge` and `set`. The path may be a document or a
//! JSON file.

use std::borrow::Cow;

use cs_crdt::Document;
use cs_folder::RelPath;
use cs_identity::{Rights, SpaceId};
use cs_proto::api::{MAX_PUT_EACH, Problem, ProblemCode, Reply, Request, Response, WithText};
use serde_json::{Map, Value};

use crate::base::answer::{Answer, done, not_found, rel_path, written};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::ports::CommandId;
use crate::base::text::{counted, show};
use crate::documents::list::Entry;
use crate::documents::projection::text;
use crate::documents::version::Version;
use crate::documents::whole;
use crate::files::merging::questions::{Ask, Change};
use crate::files::merging::{Question, View};
use crate::space::spaces::Spaces;
use crate::space::{Space, programs};

/// A reply, which has the value of a document as text.
type Replied = Result<WithText<Reply>, Problem>;

/// Answers a request about one JSON value, with the value of the reply as text.
pub(super) fn answer_with_text(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    asked: WithText<Request>,
) {
    if let Some(result) = run(cx, spaces, command, asked).transpose() {
        cx.respond(command, result.map(|reply| Response::Text(Box::new(reply))));
    }
}

/// Answers a request about one JSON value. `None` means that the answer follows.
pub(super) fn answer(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    request: Request,
) -> Option<Answer> {
    let replied = run(cx, spaces, command, WithText::new(request, None)).transpose()?;
    Some(replied.and_then(|WithText { mut rest, value: text, .. }| {
        if let (Reply::Document { value, .. } | Reply::Version { value, .. }, Some(text)) = (&mut rest, text)
        {
            *value = text::tree_of_request(&text)?;
        }
        Ok(rest)
    }))
}

/// Reads or changes the value at a path. `None` means that the answer follows, once a file is read.
fn run(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    WithText { rest, value: text, .. }: WithText<Request>,
) -> Result<Option<WithText<Reply>>, Problem> {
    let text = |value: Value| text.unwrap_or_else(|| value.to_string());
    let (named, path, ask) = match rest {
        Request::Get { space, path } => (space, path, Ask::Get),
        Request::Read { space, path } => (space, path, Ask::Read),
        Request::Put { space, path, value } => (space, path, Ask::Change(Change::Put(text(value)))),
        Request::Merge { space, path, base, value } => {
            (space, path, Ask::Change(Change::Merge(base, text(value))))
        }
        Request::Set { space, path, key, value } => {
            (space, path, Ask::Change(Change::Set(pointer(&key)?, text(value))))
        }
        _ => {
            return Err(Problem::new(
                ProblemCode::Usage,
                "The request has no JSON value.",
                "Send it as it is.",
            ));
        }
    };
    let (id, rel) = spaces.locate(named.as_deref(), path.clone())?;
    match ask {
        ask if is_file(spaces, id, &rel) => ask_json(cx, spaces, command, id, &rel, ask).map(|()| None),
        Ask::Change(change) => Ok(Some(WithText::new(change_document(cx, spaces, id, &rel, change)?, None))),
        ask => read(cx, spaces, id, &rel, path, matches!(ask, Ask::Read)).map(Some),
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
        checked.push((document_path(spaces, id, dir, name)?, text::compact(value)?));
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
pub(super) fn document_path(spaces: &Spaces, id: SpaceId, dir: &str, name: &str) -> Result<RelPath, Problem> {
    let usage = |what: String, hint: &str| Err(Problem::new(ProblemCode::Usage, what, hint));
    if name.is_empty() || name.starts_with('/') || name.ends_with('/') {
        return usage(format!("`{name}` is not the name of a document."), "Use keys such as `milk.json`.");
    }
    let path = rel_path(format!("{}/{name}", dir.trim_matches('/')))?;
    if is_file(spaces, id, &path) {
        let what = format!("`{}` is a file or directory, and not a document.", show(&path));
        return usage(what, "Leave it out. `cosync put` without `--each` changes a JSON file.");
    }
    check_room(&spaces[&id], &path).map(|()| path)
}

/// Fails if there is no document at a path, and the folder could not show one there beside all others.
pub(super) fn check_room(space: &Space, path: &RelPath) -> Result<(), Problem> {
    if space.documents.entry(path).is_some() {
        return Ok(());
    }
    let Some((hidden, _)) = space.document_places().left_without_file(path) else { return Ok(()) };
    Err(Problem::new(
        ProblemCode::Usage,
        format!("With a document at `{}`, the folder could not show `{}`.", show(path), show(&hidden)),
        "Choose another name. A name cannot be both a file and a directory, or `.cosync`.",
    ))
}

/// Whether a path is a file and not a document.
pub(super) fn is_file(spaces: &Spaces, id: SpaceId, path: &RelPath) -> bool {
    let space = &spaces[&id];
    space.documents.entry(path).is_none() && space.tree.has(path)
}

pub(super) fn ask_json(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    id: SpaceId,
    path: &RelPath,
    ask: Ask,
) -> Result<(), Problem> {
    let space = spaces.get_mut(&id).expect("it was located");
    let present = space.tree.node(path).and_then(|node| Some(node.winner()?.content.size()));
    let new = match &ask {
        Ask::Change(Change::Put(text) | Change::Merge(_, text) | Change::Set(_, text)) => text.len() as u64,
        Ask::Get | Ask::Read => 0,
    };
    space.documents.note_text(new + present.unwrap_or(0));
    let view = View { replica: &space.replica, tree: &space.tree };
    Question::json(cx, &view, command, path, ask).map(|question| space.ask_question(cx, question))
}

fn read(
    cx: &mut Context,
    spaces: &mut Spaces,
    id: SpaceId,
    rel: &RelPath,
    path: String,
    with_version: bool,
) -> Replied {
    let space = spaces.get_mut(&id).expect("it was located");
    if with_version {
        // Only changes have names. A device that may no longer write still reads its drafts.
        let _ = programs::fix_drafts(space, cx, rel);
    }
    let (version, document) = readable(cx, space, rel)?;
    let (at, value, text) = (version.to_string(), Value::Null, whole(&document).into());
    let conflicts = document.conflicts().iter().map(|conflict| conflict.path.to_string()).collect();
    let reply = match with_version {
        true => Reply::Version { path, value, conflicts, at },
        false => Reply::Document { path, value, conflicts },
    };
    Ok(WithText::new(reply, Some(text)))
}

/// Returns a document as readers see it, with its version.
pub(super) fn readable<'a>(
    cx: &Context,
    space: &'a mut Space,
    rel: &RelPath,
) -> Result<(Version, Cow<'a, Document>), Problem> {
    let path = show(rel);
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
    let mut version = space.documents.version_shown(&space.replica, rel);
    let document = if space.documents.is_half_deleted(rel) && space.replica.drafts.last_of(rel).is_none() {
        // The deletion has left only the edited values. Their author will write the rest again.
        version.heads = space.documents.entry(rel).into_iter().flat_map(Entry::edits).collect();
        Cow::Owned(space.documents.replica_at(cx, &space.replica, rel, &version)?)
    } else {
        Cow::Borrowed(&*space.documents.document(cx, &space.replica, rel)?)
    };
    Ok((version, document))
}

fn change_document(
    cx: &mut Context,
    spaces: &mut Spaces,
    id: SpaceId,
    rel: &RelPath,
    change: Change,
) -> Answer {
    let space = spaces.get_mut(&id).expect("it was located");
    let is_new = space.documents.entry(rel).is_none();
    let (base, place, value) = match change {
        Change::Put(text) => (None, String::new(), text::compact_request(&text)?),
        Change::Merge(base, text) => (Some(base), String::new(), text::compact_request(&text)?),
        Change::Set(place, text) => (None, place, text::compact_request(&text)?),
    };
    space.projection.check_size(cx, &space.replica, &mut space.documents, rel, &place, &value)?;
    let changed = match &base {
        None if place.is_empty() => space.put(cx, rel, &value),
        None => space.edit(cx, rel, &place, |tx, place| tx.merge_from(place, &value)),
        Some(base) => {
            let version = version_to_edit(cx, space, rel, base)?;
            programs::put_at(space, cx, rel, version, (None, None, &value))
        }
    };
    drop(value);
    finish_writing(cx, space, rel, is_new, changed)
}

/// Answers a request that has edited a document.
pub(super) fn finish_writing(
    cx: &mut Context,
    space: &mut Space,
    rel: &RelPath,
    is_new: bool,
    changed: Result<bool, Fault>,
) -> Answer {
    let path = &show(rel);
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

/// Returns the version with this name. Afterwards, all drafts of the document are changes.
pub(super) fn version_to_edit(
    cx: &mut Context,
    space: &mut Space,
    path: &RelPath,
    name: &str,
) -> Result<Version, Problem> {
    programs::fix_drafts(space, cx, path)?;
    let shown = Some(space.documents.version_shown(&space.replica, path)).filter(|it| it.to_string() == name);
    shown.or_else(|| space.documents.version_with_drafts(cx, &space.replica, path, name)).ok_or_else(|| {
        not_found(
            format!("`{}` has no version `{name}`.", show(path)),
            "Give what `cosync get --json` calls `at`, or the beginning of an ID that `cosync log PATH` lists.",
        )
    })
}

fn problem_at(path: &RelPath, fault: Fault) -> Problem {
    let problem = Problem::from(fault);
    Problem { message: format!("`{}`: {}", show(path), problem.message), ..problem }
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
