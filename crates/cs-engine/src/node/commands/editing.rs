//! The calls of programs that edit a document by patches (NODE-147).

use cs_folder::RelPath;
use cs_identity::SpaceId;
use cs_merge::json::from_document;
use cs_proto::api::{
    Choose, Edit, Patch, Patches, PatchesQuery, PlaceQuery, Problem, ProblemCode, RenameDocument, Response,
    Rivals, ValueAt,
};
use cs_proto::build;

use crate::base::answer::{done, not_found};
use crate::base::context::Context;
use crate::base::text::show;
use crate::documents::editor::Turn;
use crate::documents::limits::check_keys;
use crate::documents::projection::text;
use crate::documents::rivals::Dispute;
use crate::documents::{Unsigned, patches};
use crate::node::commands::documents::{check_room, document_path, finish_writing, is_file, readable};
use crate::space::Space;
use crate::space::programs::{self, editor};
use crate::space::spaces::Spaces;

type Answer = Result<Response, Problem>;

pub(super) fn value(cx: &mut Context, spaces: &mut Spaces, asked: PlaceQuery) -> Answer {
    let (id, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
    if is_file(spaces, id, &path) {
        return Ok(Response::File);
    }
    let space = spaces.get_mut(&id).expect("it was located");
    // A device that may no longer write still reads its drafts.
    let _ = programs::fix_drafts(space, cx, &path);
    let is_disputed = space.documents.in_conflict.contains(&path);
    let (version, document) = readable(cx, space, &path)?;
    let found = document.locate(&asked.place).ok().and_then(|(place, rest)| {
        let value = document.value(&place).or(asked.place.is_empty().then_some(cs_crdt::Value::NULL))?;
        Some((from_document(&value).pointer_mut(rest)?.take(), format!("{place}{rest}")))
    });
    let (value, place) = found.ok_or_else(|| {
        not_found(
            format!("`{}` has nothing at `{}`.", show(&path), asked.place),
            "A place is a JSON pointer, such as `/todo/0/title`.",
        )
    })?;
    let conflicts =
        is_disputed.then(|| Dispute::all_in(&document)).into_iter().flatten().map(|it| it.place()).collect();
    Ok(Response::Value(build!(ValueAt { value, at: version.to_string(), place, conflicts })))
}

pub(super) fn edit(cx: &mut Context, spaces: &mut Spaces, asked: Edit) -> Answer {
    let (id, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
    let space = with_document(spaces, id, &path)?;
    let creates = match asked.patches.first() {
        Some(Patch::Set { place, .. } | Patch::Default { place, .. }) => place.is_empty(),
        _ => false,
    };
    if !creates && space.documents.entry(&path).is_none() {
        return Err(not_found(
            format!("There is no document at `{}`.", show(&path)),
            "Begin with a patch that sets its whole value.",
        ));
    }
    check_room(space, &path)?;
    for value in asked.patches.iter().flat_map(patches::values) {
        check_keys("", &text::compact(value)?)?;
    }
    let mut editor = editor(space, cx, &path)?;
    let base = asked.base.map_or_else(|| editor.version(cx).map(str::to_owned), Ok)?;
    let unsigned =
        if asked.patches.is_empty() { Unsigned::Nothing } else { editor.edit(cx, &base, &asked.patches)? };
    store(cx, space, &path, unsigned, &base)
}

/// Answers an undo or a redo.
pub(super) fn turn(cx: &mut Context, spaces: &mut Spaces, asked: PatchesQuery, turn: Turn) -> Answer {
    let (id, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
    let space = with_document(spaces, id, &path)?;
    if !editor(space, cx, &path)?.has_deleted() {
        readable(cx, space, &path)?;
    }
    let mut editor = editor(space, cx, &path)?;
    let after = asked.after.map_or_else(|| editor.version(cx).map(str::to_owned), Ok)?;
    let unsigned = editor.turn(cx, turn)?;
    store(cx, space, &path, unsigned, &after)
}

fn store(cx: &mut Context, space: &mut Space, path: &RelPath, unsigned: Unsigned, after: &str) -> Answer {
    let stored = space.store_edit(cx, path, unsigned);
    let own = editor(space, cx, path)?.stored(stored).map(|id| id.to_string());
    finish_writing(cx, space, path, false, stored)?;
    Ok(Response::Patches(build!(Patches { own, ..editor(space, cx, path)?.patches_after(cx, after)? })))
}

pub(super) fn rivals(cx: &Context, spaces: &mut Spaces, asked: PlaceQuery) -> Answer {
    let (id, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
    let space = with_document(spaces, id, &path)?;
    readable(cx, space, &path)?;
    let describe = |it: Dispute| {
        build!(Rivals { place: it.place(), values: it.values().iter().map(from_document).collect() })
    };
    let mut conflicts = Vec::from_iter(
        Dispute::all(cx, &mut space.documents, &space.replica, &path)?.into_iter().map(describe),
    );
    conflicts.retain(|it| {
        it.place.strip_prefix(&asked.place).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    });
    Ok(Response::Rivals { conflicts })
}

pub(super) fn choose(cx: &mut Context, spaces: &mut Spaces, asked: Choose) -> Answer {
    let (id, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
    let space = with_document(spaces, id, &path)?;
    editor(space, cx, &path)?.watch(cx)?;
    let all = Dispute::all(cx, &mut space.documents, &space.replica, &path)?;
    let dispute = all.iter().find(|it| it.place() == asked.place);
    let index =
        dispute.and_then(|it| it.values().iter().position(|value| from_document(value) == asked.value));
    let (dispute, index) = dispute.zip(index).ok_or_else(|| {
        not_found(
            format!("`{}` has no conflict with this value at `{}`.", show(&path), asked.place),
            "List its conflicts again.",
        )
    })?;
    let changed = programs::decide(space, cx, &path, |tx| dispute.choose(tx, index));
    finish_writing(cx, space, &path, false, changed).map(Response::from)
}

pub(super) fn rename(cx: &mut Context, spaces: &mut Spaces, asked: RenameDocument) -> Answer {
    let (id, from) = spaces.locate(asked.space.as_deref(), asked.path)?;
    let to = document_path(spaces, id, "", &asked.to)?;
    let space = with_document(spaces, id, &from)?;
    readable(cx, space, &from)?;
    if space.documents.entry(&to).is_some() {
        let what = format!("There is a document at `{}` already.", show(&to));
        return Err(Problem::new(ProblemCode::Usage, what, "Choose a path at which nothing is."));
    }
    if space.documents.in_conflict.contains(&from) {
        let what = format!("There is a conflict in `{}`.", show(&from));
        return Err(Problem::new(ProblemCode::NeedsDecision, what, "Decide it first: `cosync conflicts`."));
    }
    let renamed = programs::rename(space, cx, &from, &to);
    finish_writing(cx, space, &to, false, renamed.map(|()| true))?;
    done(format!("`{}` is `{}` now.", show(&from), show(&to))).map(Response::from)
}

/// Returns the space, unless the path is a file.
fn with_document<'a>(spaces: &'a mut Spaces, id: SpaceId, path: &RelPath) -> Result<&'a mut Space, Problem> {
    if is_file(spaces, id, path) {
        let what = format!("`{}` is a file or directory, and not a document.", show(path));
        return Err(Problem::new(ProblemCode::Usage, what, "The request `write` changes a JSON file."));
    }
    Ok(spaces.get_mut(&id).expect("it was located"))
}
