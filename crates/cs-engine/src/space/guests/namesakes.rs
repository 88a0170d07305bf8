//! Tells a directory of this device from another device's of the same name, in a space with guests.
//!
//! A scan takes a directory for the version that its name has, also if that was never placed here. Either may be
//! the renamed directory of guests, even if the rename has not arrived. They would then get the files of the other
//! one. So the local directory gets a concurrent version, by which all hosts see the merge.

use std::collections::BTreeSet;

use cs_folder::{Content, Departure, FileVersion, LocalChange, RelPath};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::guest_dirs;
use crate::replica::drafts::{Draft, Edit};
use crate::space::Space;
use crate::space::guests::directory;

/// The directories with guests in a space.
pub(crate) struct GuestDirs(Vec<RelPath>);

impl GuestDirs {
    pub(crate) fn of(space: &Space) -> Self {
        Self(guest_dirs::parts_in(&space.replica).into_values().map(|part| part.path).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Writes the versions of the local directories that a change shows to be other ones. Returns whether the change
    /// may be taken.
    pub(crate) fn admit(&self, cx: &mut Context, space: &mut Space, change: &LocalChange) -> bool {
        let LocalChange { path, content, .. } = change;
        if self.0.is_empty() || *content == Content::Deleted {
            return true;
        }
        let has_no_version = || space.tree.node(path).is_none() && !space.files.is_rebuilding_index();
        if *content == Content::Dir
            && self.0.contains(path)
            && (space.file_view().has_lost(&change.base) || has_no_version())
        {
            // No version shows that this directory has not taken the place of theirs.
            directory::write_replaced(cx, space, path);
            return true;
        }
        if *content == Content::Dir && self.is_in_doubt(cx, space, path) {
            let Some(old) = space.merging.renamed.old_name_of_dir(path) else {
                // The folder may have made it just before a crash. Only its entries tell.
                space.files.send(cx, Instruction::withdraw(path.clone()));
                space.guest_share.found_dirs.insert(path.clone());
                return false;
            };
            if !space.file_view().has_got_name(cx, &old, path) {
                write_namesake(cx, space, path);
            }
            return true;
        }
        // No scan reports a directory that the folder has made for a file that came first.
        let is_found = |dir: &RelPath| space.guest_share.found_dirs.contains(dir);
        let above =
            Vec::from_iter(path.ancestors().filter(|dir| is_found(dir) && self.is_in_doubt(cx, space, dir)));
        if !above.is_empty() && space.file_view().known_as(cx, &space.files, change).is_none() {
            above.iter().for_each(|dir| write_namesake(cx, space, dir));
        }
        true
    }

    /// Returns the directories whose drafts must be signed, even if another device's version has arrived since.
    pub(crate) fn among_drafts<'a>(
        &self,
        cx: &Context,
        space: &Space,
        drafts: impl Iterator<Item = &'a Draft>,
    ) -> BTreeSet<RelPath> {
        let (mut own, mut renamed_alike) = (BTreeSet::new(), BTreeSet::new());
        for draft in drafts.filter(|_| !self.0.is_empty()) {
            let Edit::File(file) = &draft.edit else { continue };
            let is_known = || space.replica.version_with(cx, &file.path, &file.content, &[]).is_some();
            if let Some((Departure::Dir { .. }, to)) = file.departure() {
                // Others may have reached that name in several steps.
                let since = space.replica.latest(cx, &space.replica.drafts.resolve(&draft.deps)).unwrap_or(0);
                let is_alike = space.file_view().names(cx, &file.path, since).iter().any(|it| it.path == to);
                if is_alike { &mut renamed_alike } else { &mut own }.insert(to);
            } else if file.content != Content::Deleted && !is_known() {
                own.extend(file.path.ancestors());
            }
        }
        own.retain(|dir| !renamed_alike.contains(dir) && !self.is_inside(dir));
        own
    }

    fn is_inside(&self, path: &RelPath) -> bool {
        self.0.iter().any(|shared| shared != path && shared.holds(path))
    }

    /// Whether other devices have a directory that may be that of guests, and the folder has never had it.
    fn is_in_doubt(&self, cx: &Context, space: &Space, dir: &RelPath) -> bool {
        let Some(node) = space.tree.node(dir).filter(|node| node.is_dir() && !node.is_settled()) else {
            return false;
        };
        // An empty index cannot show what the folder has had. A part gets its place only with its directory.
        if space.files.is_rebuilding_index() && space.guest_share.hosted.values().any(|it| it.path == *dir) {
            return false;
        }
        // A command may restore a former name of theirs, which the user has just given to another directory.
        let is_restored = |id| {
            !self.0.contains(dir) && space.replica.stored_version(cx, id).is_some_and(|it| it.is_restored())
        };
        !node
            .heads()
            .iter()
            .any(|it| it.author == cx.me && it.content == Content::Dir && !is_restored(&it.id))
            && space.file_view().content_held(cx, node) != Some(Content::Dir)
            && !self.is_inside(dir)
            && !space.files.groups.is_inner(dir)
    }
}

fn write_namesake(cx: &mut Context, space: &mut Space, dir: &RelPath) {
    space.guest_share.found_dirs.remove(dir);
    let theirs = space.tree.node(dir).map(|node| node.winning()).unwrap_or_default();
    let version = FileVersion::new(dir.clone(), Content::Dir);
    // A device that cannot write this cannot share the files in it either.
    if let Ok(id) = space.write(cx, version.with_access(space.tree.inherited_access(&theirs)), Vec::new()) {
        // The folder has this one, also if the name is deleted before it gets the other version.
        space.tree.set_on_disk(dir, vec![id]);
        space.tell_folder(cx, Instruction::confirm(vec![(dir.clone(), Content::Dir, vec![id])]));
    }
}
