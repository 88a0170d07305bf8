//! Lists and describes the versions of a file.

use cs_folder::{Content, RelPath};
use cs_identity::OpId;
use cs_proto::api;

use crate::base::context::Context;
use crate::files::renames::{RENAMES_MAX, former_names};
use crate::files::tree::{Head, Tree};
use crate::replica::body::KIND_FILE;
use crate::replica::drafts::Edit;
use crate::replica::keys::document_id;
use crate::replica::{Body, Replica};

/// Returns the versions of a file, also under its former names. The newest comes first.
pub(crate) fn lineage(
    cx: &Context,
    replica: &Replica,
    tree: &Tree,
    path: &RelPath,
) -> impl Iterator<Item = Head> {
    let names = std::iter::once((path.clone(), u64::MAX)).chain(former_names(cx, replica, path));
    names.flat_map(move |(name, until)| {
        versions_and_orphans(cx, replica, tree, &name).into_iter().rev().filter(move |it| it.clock <= until)
    })
}

/// Returns the orphans of a file, and then its versions. Only the content of an orphan is known, so use this to
/// find a content, and never to tell who has changed what.
pub(crate) fn versions_and_orphans(
    cx: &Context,
    replica: &Replica,
    tree: &Tree,
    path: &RelPath,
) -> Vec<Head> {
    tree.orphans.of(replica, path).cloned().chain(file_versions(cx, replica, tree, path)).collect()
}

/// Returns all versions of a file that can be decrypted here, the oldest first.
pub(crate) fn file_versions(cx: &Context, replica: &Replica, tree: &Tree, path: &RelPath) -> Vec<Head> {
    let Some(Ok(blind)) = replica.keys.blind(path) else { return Vec::new() };
    let stored = cx.store.document(&replica.id, &document_id(KIND_FILE, &blind));
    let opened = stored.iter().filter_map(|operation| match replica.open_body(operation)? {
        Body::File(file) => {
            let (id, author, clock) =
                (operation.id(), replica.members.device_of(&operation.author), operation.clock);
            Some(Head { id, author, clock, content: file.content })
        }
        Body::Json { .. } => None,
    });
    let mut versions: Vec<Head> = opened.collect();
    let drafts = replica.drafts.of(path).into_iter().filter_map(|(id, draft)| match &draft.edit {
        Edit::File(file) => Some(Head {
            id: *id,
            author: replica.members.me,
            clock: draft.clock,
            content: file.content.clone(),
        }),
        _ => None,
    });
    versions.extend(drafts);
    // While drafts are being signed, only the tree has them.
    let heads = tree.node(path).map(|node| node.heads().to_vec()).unwrap_or_default();
    let others = Vec::from_iter(heads.into_iter().filter(|head| versions.iter().all(|it| it.id != head.id)));
    versions.extend(others);
    versions
}

/// Returns the version with which a content was saved. Devices may have renamed it since.
pub(crate) fn first_saved(cx: &Context, replica: &Replica, version: &Head) -> OpId {
    let source = |id: &OpId| {
        let parents = replica.stored_version(cx, id)?.origin()?.parents;
        parents.into_iter().find(|it| replica.content_of(cx, it).as_ref() == Some(&version.content))
    };
    std::iter::successors(source(&version.id), source).take(RENAMES_MAX).last().unwrap_or(version.id)
}

/// Returns the sides of a conflict with the authors of their bytes, unless one device has saved all of them. Then others
/// have made the conflict, as by renaming two files to one name.
pub(crate) fn sides_as_saved(cx: &Context, replica: &Replica, sides: &[&Head]) -> Vec<Head> {
    let saved = Vec::from_iter(sides.iter().map(|side| as_saved(cx, replica, side)));
    let has_one_author = saved.iter().all(|it| it.author == saved[0].author);
    if has_one_author { sides.iter().copied().cloned().collect() } else { saved }
}

/// Returns a side of a conflict with the author of its bytes. Others may have renamed it, or changed its mode.
pub(crate) fn as_saved(cx: &Context, replica: &Replica, side: &Head) -> Head {
    let has_bytes = |id: &OpId| replica.content_of(cx, id).is_some_and(|it| it.same_bytes(&side.content));
    let source = |id: &OpId| {
        let parents = replica.stored_version(cx, id)?.origin().map(|it| it.parents).unwrap_or_default();
        let deps =
            replica.stored_operation(cx, id).filter(|_| side.content.size() > 0).map(|it| it.deps.clone());
        parents.into_iter().chain(deps.unwrap_or_default()).find(has_bytes)
    };
    let first = std::iter::successors(Some(side.id), source).take(RENAMES_MAX).last();
    let first = first.and_then(|id| replica.stored_operation(cx, &id));
    Head { author: first.map_or(side.author, |it| replica.members.device_of(&it.author)), ..side.clone() }
}

pub(crate) fn version(cx: &Context, head: &Head) -> api::Version {
    let what = match &head.content {
        Content::File { size, exec, .. } => {
            format!("{}file, {size} bytes", if *exec { "executable " } else { "" })
        }
        Content::Dir => "directory".to_owned(),
        Content::Symlink { target } => format!("link to {}", String::from_utf8_lossy(target)),
        Content::Deleted => "deleted".to_owned(),
    };
    api::Version {
        id: head.id.to_string(),
        author: head.author.to_string(),
        by: None,
        mine: head.author == cx.me,
        unix_ms: head.unix_ms(),
        what,
    }
}
