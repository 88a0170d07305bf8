//! Finds deleted files that live on in a renamed directory, although they were edited before or after the rename.
//!
//! An edited file that was itself renamed is not among them, since ransomware leaves such files.

use cs_folder::{Content, RelPath};

use crate::base::context::Context;
use crate::files::View;
use crate::files::deletions::pending_deletions::{Data, data_of};
use crate::files::tree::{Head, Tree};

/// The directory of the last file, and its present name.
#[derive(Default)]
pub(super) struct Moved(Option<(RelPath, Option<RelPath>)>);

impl Moved {
    /// Returns the data that a deleted file has in the renamed directory.
    pub(super) fn data(&mut self, cx: &Context, view: View<'_>, file: &RelPath) -> Option<Data> {
        let dir = file.parent()?;
        self.0.take_if(|(last, _)| *last != dir);
        let (_, now) = self.0.get_or_insert_with(|| (dir.clone(), present_name(cx, view, &dir)));
        let new = file.moved(&dir, now.as_ref().filter(|now| **now != dir)?)?;
        data_of(&winner(view.tree, &new)?.content)
    }
}

/// Returns the name of a directory after its renames. `None` if it was deleted.
pub(super) fn present_name(cx: &Context, view: View<'_>, dir: &RelPath) -> Option<RelPath> {
    let Some(deletion) = winner(view.tree, dir).filter(|it| it.content == Content::Deleted) else {
        return Some(dir.clone());
    };
    // A repository has no mark of its own if a scan has reported its deletion before it found the new name.
    let with_parent = || {
        let (old, new) = dir.parent().and_then(|old| Some((old.clone(), present_name(cx, view, &old)?)))?;
        dir.moved(&old, &new).filter(|it| winner(view.tree, it).is_some_and(|it| it.content == Content::Dir))
    };
    view.present_name(cx, dir, deletion.clock.saturating_sub(1)).or_else(with_parent)
}

/// Opens no page of the tree, since one decision may ask for all paths.
fn winner(tree: &Tree, path: &RelPath) -> Option<Head> {
    tree.walk(path).next().filter(|(found, _)| found == path)?.1.winner().cloned()
}
