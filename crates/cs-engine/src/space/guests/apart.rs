//! Keeps the files of a part private when it moves to a directory that the outer space does not have.
//!
//! Until then, the outer space has decided what guests get. At the new place nothing tells its ignored files from
//! others. So all that the guests lack is private there, until a scan finds no more of it.

use std::path::Path;

use cs_folder::{Content, Event, LocalChange, RelPath};
use cs_identity::SpaceId;

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The key prefix in the store that marks such a part. Its ID follows.
const APART: &[u8] = b"part-apart/";

/// The state of a part that has just moved so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Apart {
    Opening,
    /// The scan under way has made nothing private.
    Scanning,
    /// It has. That causes another scan, at whose end the folder has stored it.
    Found,
}

impl Apart {
    pub(super) fn load(cx: &Context, id: &SpaceId) -> Option<Self> {
        cx.store.local(&key(id)).map(|_| Self::Opening)
    }
}

/// Notes that a user moves the folder of a space.
pub(crate) fn note_move(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, dir: &Path) {
    let place = spaces[&id].guest_share.place().filter(|place| place.dir().is_some());
    let Some(outer) = place.and_then(|place| spaces.get(&place.outer)) else { return };
    let inside = outer.files.dir.as_deref().and_then(|top| RelPath::inside(top, dir));
    if inside.is_none_or(|path| outer.tree.node(&path).is_none())
        && let Some(part) = spaces.get_mut(&id)
    {
        part.guest_share.apart = Some(Apart::Opening);
        cx.store.put_local(&key(&id), &[]);
    }
}

/// Takes what the guests lack out of an event of its folder.
pub(super) fn keep_private(cx: &mut Context, part: &mut Space, event: &mut Event) {
    let Space { guest_share, files, tree, id, .. } = part;
    let Some(apart) = &mut guest_share.apart else { return };
    match event {
        Event::Opened => *apart = Apart::Scanning,
        Event::Changed { changes, .. } => {
            let is_new = |LocalChange { path, content, .. }: &mut LocalChange| {
                *content != Content::Deleted && !tree.node(path).is_some_and(|node| node.shows(content))
            };
            for LocalChange { path, .. } in changes.extract_if(.., is_new) {
                files.send(cx, Instruction::withdraw(path.clone()));
                files.send(cx, Instruction::keep_private(path));
                *apart = Apart::Found;
            }
        }
        Event::Scanned if *apart == Apart::Found => *apart = Apart::Scanning,
        Event::Scanned if *apart == Apart::Scanning => {
            guest_share.apart = None;
            cx.store.remove_local(&key(id));
        }
        _ => {}
    }
}

fn key(id: &SpaceId) -> Vec<u8> {
    [APART, id.as_bytes()].concat()
}
