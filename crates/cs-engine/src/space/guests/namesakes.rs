//! Tells a directory of this device from another device's of the same name, where guests are concerned.
//!
//! A scan takes a directory for the version that its name has, also if that was never placed here. If one of the
//! two is the renamed directory of guests, they would get the files of the other. So the local one gets a
//! concurrent version, by which all hosts see the merge.

use std::collections::BTreeSet;

use cs_folder::{Content, FileVersion, LocalChange, RelPath};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::space::Space;
use crate::space::guests::records;

/// The names of the directories with guests in a space.
#[derive(Default)]
pub(crate) struct GuestDirs {
    names: BTreeSet<RelPath>,
    /// Those that a rename has given.
    new_names: BTreeSet<RelPath>,
}

impl GuestDirs {
    pub(crate) fn of(cx: &Context, space: &Space) -> Self {
        let mut dirs = Self::default();
        for part in records::parts_in(&space.replica).into_values() {
            for name in space.file_view().names(cx, &part.path, part.since) {
                dirs.new_names.extend((name.since > 0).then(|| name.path.clone()));
                dirs.names.insert(name.path);
            }
        }
        dirs
    }

    /// Writes the version of a local directory, if a change shows that it is another one. Returns whether the change
    /// may be taken.
    pub(crate) fn admit(&self, cx: &mut Context, space: &mut Space, change: &LocalChange) -> bool {
        let LocalChange { path, content, .. } = change;
        if self.names.is_empty() || *content == Content::Deleted {
            return true;
        }
        if *content == Content::Dir && is_unplaced(cx, space, path) {
            match space.merging.renamed.old_name_of_dir(path) {
                Some(old) if space.file_view().has_got_name(cx, &old, path) => return true,
                Some(old) if self.names.contains(&old) || self.new_names.contains(path) => {
                    write_namesake(cx, space, path);
                }
                // The folder may have made it just before a crash. Only its entries tell.
                None if self.new_names.contains(path) => {
                    space.files.send(cx, Instruction::withdraw(path.clone()));
                    return false;
                }
                _ => {}
            }
        }
        let above = path.ancestors().find(|dir| self.new_names.contains(dir) && is_unplaced(cx, space, dir));
        if let Some(dir) = above
            && space.file_view().known_as(cx, &space.files, change).is_none()
        {
            write_namesake(cx, space, &dir);
        }
        true
    }
}

/// Whether other devices have a directory at a path, and the folder has never had theirs.
fn is_unplaced(cx: &Context, space: &Space, dir: &RelPath) -> bool {
    space.tree.node(dir).is_some_and(|node| {
        node.is_dir()
            && !node.heads().iter().any(|head| head.author == cx.me && head.content == Content::Dir)
            && space.file_view().content_held(cx, node) != Some(Content::Dir)
    })
}

fn write_namesake(cx: &mut Context, space: &mut Space, dir: &RelPath) {
    let theirs = space.tree.node(dir).map(|node| node.winning()).unwrap_or_default();
    let version = FileVersion::new(dir.clone(), Content::Dir);
    // A device that cannot write this cannot share the files in it either.
    let _ = space.write(cx, version.with_access(space.tree.inherited_access(&theirs)), Vec::new());
}
