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
    further_out(part, others).into_iter().any(|(space, path)| is_replaced_in(cx, part, space, &path))
}

/// Lets a part take the directory that its path has now.
pub(super) fn forget(cx: &mut Context, part: &Space, spaces: &Spaces) {
    further_out(part, spaces).iter().for_each(|(space, _)| cx.store.remove_local(&key(&part.id, &space.id)));
}

/// Returns the spaces around the outer one of a part, each with the path of the part in it.
fn further_out<'a>(part: &Space, spaces: &'a Spaces) -> Vec<(&'a Space, RelPath)> {
    let next = |(space, path): &(&Space, RelPath)| {
        Some((outer_of(spaces, space)?, space.guest_share.place()?.outside(path)?))
    };
    let outer = part.guest_share.place().and_then(|it| Some((spaces.get(&it.outer)?, it.dir()?.clone())));
    std::iter::successors(outer, next).skip(1).collect()
}

fn is_replaced_in(cx: &mut Context, part: &Space, space: &Space, path: &RelPath) -> bool {
    let heads = space.tree.node(path).filter(|node| node.is_dir()).map(|node| node.heads());
    let Some(newest) = heads.into_iter().flatten().map(|head| head.clock).max() else { return false };
    let key = key(&part.id, &space.id);
    let noted = cx.store.local(&key);
    let since = match noted.as_ref().and_then(|it| it.split_first_chunk()) {
        Some((since, at)) if at == path.as_bytes() => u64::from_le_bytes(*since),
        _ => {
            cx.store.put_local(&key, &[&newest.to_le_bytes(), path.as_bytes()].concat());
            newest
        }
    };
    if newest <= since {
        return false;
    }
    // What a user does on this device, the space in between sees too.
    let versions = file_versions(cx, &space.replica, &space.tree, path);
    let view = space.file_view();
    versions.iter().any(|it| it.clock > since && it.author != cx.me)
        && (view.last_name(cx, path, since).is_some_and(|last| last.path != *path)
            || view.has_other_dir(cx, path, since))
}

fn key(part: &SpaceId, space: &SpaceId) -> Vec<u8> {
    [DIR_FURTHER_OUT, part.as_bytes(), space.as_bytes()].concat()
}
