//! Guards a part inside another part against the renames of the spaces further out.
//!
//! A folder repeats a swap of directories file by file. So the space in between sees no rename, and would give the
//! guests the files of the other directory. The part therefore notes which directory each space further out had at
//! its path, and stops if another device has put a different one there.

use cs_folder::RelPath;
use cs_identity::SpaceId;

use crate::base::context::Context;
use crate::files::versions::file_versions;
use crate::space::Space;
use crate::space::guests::outer_of;
use crate::space::spaces::Spaces;

/// The key prefix of the directory that a space further out had. The IDs of the part and of that space follow. The
/// value is the hybrid time of its version in eight bytes, and its path.
const DIR_FURTHER_OUT: &[u8] = b"part-dir-further-out/";

/// Whether the path of a part has another directory now, in a space around its outer one.
pub(super) fn is_replaced(cx: &mut Context, part: &Space, others: &Spaces) -> bool {
    let places = places(part, others);
    let [(outer, dir), further_out @ ..] = &places[..] else { return false };
    // A new host may come after a swap. The directory is then the one that the outer space has got.
    let known_at = if part.guest_share.is_adopted() { last_change(outer, dir) } else { Some(u64::MAX) };
    let Some(known_at) = known_at else { return false };
    further_out.iter().any(|(space, path)| {
        let Some(newest) = last_change(space, path) else { return false };
        let since = noted_time(cx, key(&part.id, &space.id), path, [newest.min(known_at), newest]);
        newest > since && has_other_dir(cx, space, path, since)
    })
}

/// Lets a part take the directory that its path has now.
pub(super) fn forget(cx: &mut Context, part: &Space, spaces: &Spaces) {
    // No directory has the empty path.
    let further_out = places(part, spaces).into_iter().skip(1);
    further_out.for_each(|(space, _)| cx.store.put_local(&key(&part.id, &space.id), &[0; 8]));
}

/// Returns the spaces around a part, the nearest first, each with the path of the part in it.
fn places<'a>(part: &Space, spaces: &'a Spaces) -> Vec<(&'a Space, RelPath)> {
    let next = |(space, path): &(&Space, RelPath)| {
        Some((outer_of(spaces, space)?, space.guest_share.place()?.outside(path)?))
    };
    let outer = part.guest_share.place().and_then(|it| Some((spaces.get(&it.outer)?, it.dir()?.clone())));
    std::iter::successors(outer, next).collect()
}

fn last_change(space: &Space, dir: &RelPath) -> Option<u64> {
    space.tree.node(dir).filter(|node| node.is_dir())?.heads().iter().map(|head| head.clock).max()
}

/// Returns the hybrid time that is noted for a path. Otherwise notes one: `first`, or `moved` if another path had one.
fn noted_time(cx: &mut Context, key: Vec<u8>, path: &RelPath, [first, moved]: [u64; 2]) -> u64 {
    let since = match cx.store.local(&key).as_ref().and_then(|it| it.split_first_chunk()) {
        Some((since, at)) if at == path.as_bytes() => return u64::from_le_bytes(*since),
        Some(_) => moved,
        None => first,
    };
    cx.store.put_local(&key, &[&since.to_le_bytes(), path.as_bytes()].concat());
    since
}

/// Whether another device has given a path to another directory. What a user does here, each folder sees.
fn has_other_dir(cx: &Context, space: &Space, path: &RelPath, since: u64) -> bool {
    let view = space.file_view();
    let versions = file_versions(cx, &space.replica, &space.tree, path);
    let has_left = view.last_name(cx, path, since).is_some_and(|last| last.path != *path);
    versions.iter().any(|it| it.clock > since && it.author != cx.me)
        && (has_left || view.has_other_dir(cx, path, since))
}

fn key(part: &SpaceId, space: &SpaceId) -> Vec<u8> {
    [DIR_FURTHER_OUT, part.as_bytes(), space.as_bytes()].concat()
}
