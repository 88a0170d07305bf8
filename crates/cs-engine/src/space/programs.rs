//! Stores the edits of programs, and keeps them through renames and replaced variants (NODE-147).

use cs_crdt::{Document, EditError, Json, Kind, Path, Transaction};
use cs_folder::RelPath;
use cs_identity::{OpId, Rights};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::documents::editor::Editor;
use crate::documents::renames::{self, Strays};
use crate::documents::version::Version;
use crate::documents::{Unsigned, next_clock, whole, write_difference, write_draft};
use crate::replica::Body;
use crate::replica::body::KIND_JSON;
use crate::replica::drafts::Edit;
use crate::replica::keys::document_id;
use crate::replica::typed::Typed;
use crate::space::Space;

/// Returns a document for a program.
pub(crate) fn editor<'a>(
    space: &'a mut Space,
    cx: &mut Context,
    path: &'a RelPath,
) -> Result<Editor<'a>, Fault> {
    fix_drafts(space, cx, path)?;
    Ok(Editor { documents: &mut space.documents, replica: &space.replica, path })
}

/// Signs a chain of changes. Returns the last one.
pub(super) fn sign_changes(
    space: &mut Space,
    cx: &mut Context,
    path: &RelPath,
    changes: Vec<Vec<u8>>,
    mut deps: Vec<OpId>,
) -> Result<Vec<OpId>, Fault> {
    let own_end = own_end(space, cx, path)?;
    let mut clock = space.replica.latest(cx, &[&deps, own_end.as_slice()].concat()).unwrap_or(0);
    for (left, change) in (0..changes.len()).rev().zip(changes) {
        clock = next_clock(cx, clock, left > 0);
        deps = vec![space.sign_at(cx, Body::Json { path: path.clone(), change }, deps, clock)?];
    }
    Ok(deps)
}

fn own_end(space: &Space, cx: &Context, path: &RelPath) -> Result<Option<OpId>, Fault> {
    let blind = space.replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
    Ok(space.signer.own_end(cx, &space.replica, document_id(KIND_JSON, &blind)).map(|end| end.id))
}

/// Turns the drafts of a document that are values into changes, on which further changes can build.
pub(crate) fn fix_drafts(space: &mut Space, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
    let mut values = space.replica.drafts.take_values(path).into_iter();
    while let Some((id, draft)) = values.next() {
        space.documents.close(path);
        if let Err(fault) = draft_as_changes(space, cx, &draft.edit, &draft.deps) {
            std::iter::once((id, draft)).chain(values).for_each(|(_, draft)| _ = space.show_draft(draft));
            return Err(fault);
        }
        space.replica.remove_draft(cx, id);
        if space.replica.drafts.last_of(path).is_none() {
            space.documents.hide_draft(path);
        }
    }
    Ok(())
}

/// Stores a draft that is a value as changes. It had seen `deps`.
pub(super) fn draft_as_changes(
    space: &mut Space,
    cx: &mut Context,
    edit: &Edit,
    deps: &[OpId],
) -> Result<bool, Fault> {
    let Edit::Document { path, base, .. } = edit else { return Ok(false) };
    let since = deps.iter().copied().collect();
    let (mut document, heads) = space.documents.base_of(cx, &space.replica, path, &since, base)?;
    let changes = write_draft(&mut document, cx.edit_ms(), edit)?;
    space.store_edit(cx, path, Unsigned::of(changes, heads))
}

/// Applies the edit that turned a version into `value`, concurrently with all later changes. A program that has
/// added its defaults to the version gives that as `seen`. Returns `false` if the edit changes nothing.
pub(crate) fn put_at(
    space: &mut Space,
    cx: &mut Context,
    path: &RelPath,
    version: Version,
    (typed, seen, value): (Option<&Typed>, Option<Json>, &Json),
) -> Result<bool, Fault> {
    let is_newest = version == space.documents.version_shown(&space.replica, path);
    if is_newest && (seen.is_none() || seen == space.documents.value(cx, &space.replica, path)?) {
        // The old version need not be rebuilt.
        return space.put_as(cx, path, typed, value);
    }
    let mut document = space.documents.replica_at(cx, &space.replica, path, &version)?;
    let seen = seen.unwrap_or_else(|| whole(&document));
    let schema = typed.map(Typed::schema).unwrap_or_default();
    let changes = write_difference(&mut document, cx.edit_ms(), &schema, &seen, value)?;
    space.store_edit(cx, path, Unsigned::of(changes, version.heads))
}

/// Makes a conflict of the values that concurrent edits have mixed (CRDT-34). Each writer does so at once, since
/// a program may be unable to read the mixture.
pub(super) fn separate_mixed(space: &mut Space, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
    let Space { documents, replica, .. } = space;
    let mut heads = Vec::from_iter(documents.heads(path));
    let is_forked =
        heads.len() > 1 && documents.entry(path).is_some_and(|it| it.was_forked && it.deletions.is_empty());
    if !is_forked
        || documents.unfinished.contains_key(path)
        || !replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE)
    {
        return Ok(());
    }
    let places = documents.mixed(cx, replica, path)?;
    if places.is_empty() {
        return Ok(());
    }
    heads.sort_by_cached_key(|head| {
        replica.drafts.get(head).map(|it| it.clock).or_else(|| replica.latest(cx, &[*head]))
    });
    let side = |head| {
        documents.replica_at(cx, replica, path, &Version { heads: [head].into(), ..Version::default() })
    };
    let sides: Vec<_> = heads.into_iter().map(side).collect::<Result<_, _>>()?;
    editor(space, cx, path)?.watch(cx)?;
    space.edit(cx, path, "", |tx, _| places.iter().try_for_each(|place| tx.separate(place, &sides))).map(drop)
}

/// Ends conflicts of a document. If a whole value wins at the root, as after a rename, it gets the kinds of the loser.
pub(crate) fn decide(
    space: &mut Space,
    cx: &mut Context,
    path: &RelPath,
    decision: impl FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
) -> Result<bool, Fault> {
    let has_parts = |document: &Document| matches!(document.kind(Path::root()), Some(Kind::Map | Kind::List));
    let before = space.documents.document(cx, &space.replica, path)?;
    let kinds = has_parts(before).then(|| before.kinds());
    let changed = space.edit(cx, path, "", |tx, _| decision(tx))?;
    let after = space.documents.document(cx, &space.replica, path)?;
    let Some(kinds) = kinds.filter(|_| !has_parts(after)) else { return Ok(changed) };
    let value = whole(after);
    space.edit(cx, path, "", |tx, root| {
        tx.remove(&root)?;
        tx.follow(&kinds).merge_from(root, &value)?;
        // Another device may decide the same at the same time.
        tx.mark_as_copy()
    })
}

/// Renames a document, and notes that for devices that edit it at the same time.
pub(crate) fn rename(space: &mut Space, cx: &mut Context, from: &RelPath, to: &RelPath) -> Result<(), Fault> {
    editor(space, cx, from)?.watch(cx)?;
    editor(space, cx, to)?.watch(cx)?;
    let value = space.documents.value(cx, &space.replica, from)?.unwrap_or_default();
    space.edit(cx, &renames::document(), "", |tx, _| {
        tx.set([&*show(from), &*show(to)], renames::hash(&value))
    })?;
    space.rename_document(cx, from, to)
}

/// Moves this device's edits from the old path of a renamed document to a conflict at the new one. Returns whether
/// the old path still has such edits of other devices.
pub(super) fn follow_rename(space: &mut Space, cx: &mut Context, from: &RelPath) -> Result<bool, Fault> {
    let (to, value, edits) = match space.documents.strays(cx, &space.replica, from)? {
        Strays::None => return Ok(false),
        Strays::OfOthers => return Ok(true),
        Strays::Own { to, value, edits } => (to, value, edits),
    };
    if space.documents.value(cx, &space.replica, &to)?.as_ref() != Some(&value) {
        editor(space, cx, &to)?.watch(cx)?;
        let side = space.documents.dispute(cx, &space.replica, &to, &value)?;
        space.store_edit(cx, &to, side)?;
        space.documents.note_conflict(cx, &space.replica, &to);
    }
    editor(space, cx, from)?.watch(cx)?;
    space.edit(cx, from, "", |tx, _| tx.remove_up_to(&edits)).map(|_| false)
}
