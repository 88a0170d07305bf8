//! Turns what the user of this device did to files into operations.

use std::collections::BTreeMap;

use cs_folder::{Content, FileVersion, LocalChange, RelPath, Renamed};
use cs_identity::OpId;
use cs_proto::api::{Comparison, Ours};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::pages::Sparse;
use crate::files::comparison::Compared;
use crate::files::deletions::guard::Amount;
use crate::files::gate::Instruction;
use crate::files::reasons::Intent;
use crate::files::renames::lineage;
use crate::files::tree::Head;
use crate::files::{FolderState, View, merging};
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::space::guests::namesakes::GuestDirs;
use crate::space::guests::present;
use crate::space::{Space, groups};

/// Stands for a version that no log has.
const UNKNOWN_BASE: OpId = OpId::from_bytes([0; 32]);

impl Space {
    pub(crate) fn file_view(&self) -> View<'_> {
        View::new(&self.tree, &self.replica)
    }

    /// Turns local edits into operations. If a path now equals a known version, the folder only
    /// notes that version.
    pub(crate) fn take_local_changes(
        &mut self,
        cx: &mut Context,
        mut changes: Vec<LocalChange>,
    ) -> Result<(), Fault> {
        if self.freeing.is_leaving() || self.ends_at.is_some() {
            // Nobody could fetch these files, and the ignore file may be gone already.
            changes.iter().for_each(|change| self.read_again(cx, &change.path));
            return Ok(());
        }

        if let Some(ours) = self.files.joining.ours() {
            return self.take_found(cx, ours, changes);
        }
        changes.iter_mut().for_each(|change| set_damage_aside(self, cx, change));
        self.guest_share.follow(cx, (&self.replica, &mut self.tree), &mut self.files, &mut changes);
        let (view, is_first_scan) = (View::new(&self.tree, &self.replica), self.files.is_scanning());
        // A host frees nothing in a part, whose groups are those of the outer space.
        let is_part = self.guest_share.place().is_some();
        changes.retain(|change| {
            let why = if is_part { None } else { self.files.stray(cx, view, change, is_first_scan) };
            why.map(|why| self.files.leave_edit(cx, change.path.clone(), why)).is_none()
        });
        note_groups(self, cx, &changes);
        let mut confirmed = Vec::with_capacity(changes.len());
        let mut chmods = Vec::new();
        let guest_dirs = GuestDirs::of(self);
        let new_dirs = self.file_view().new_dirs(cx, &self.files, &changes, !guest_dirs.is_empty());
        for mut change in changes {
            if !guest_dirs.admit(cx, self, &change) {
                continue;
            }
            self.moved.note_deleted(&self.tree, &change);
            let is_stranded = self.files.paths.is_stranded(&change.path);
            // The version for this path is determined again after the edit.
            self.files.take_back(&change.path);
            self.files.paths.clear_refused(&change.path);
            self.files.paths.clear_unwritten(&change.path);
            let is_edit =
                |known: &[OpId]| is_own_rename(cx, self, &change, known) || new_dirs.contains(&change.path);
            let known = self.file_view().known_as(cx, &self.files, &change).filter(|it| !is_edit(it));
            // The other devices need what is left of such a group here.
            let is_shell =
                change.content == Content::Deleted && self.files.is_in_absent_group(&self.tree, &change.path);
            let known = known.or(is_shell.then(Vec::new));
            if known.is_some() && !is_first_scan {
                let chosen = self.files.paths.access(&change.path);
                chmods.extend(self.file_view().overtaken_chmod(&self.files, &change, chosen));
            }
            if known.is_none() && is_stranded {
                merging::View { replica: &self.replica, tree: &self.tree }.part_from_renamed(cx, &mut change);
            }
            let versions = match known {
                Some(versions) => Ok(versions),
                None => self.write_edit(cx, &change).map(|id| vec![id]),
            };
            let versions = match versions {
                Ok(versions) => versions,
                Err(fault) => {
                    self.files.withdraw(cx, change.path, &change.content, fault);
                    continue;
                }
            };
            let LocalChange { path, content, .. } = change;
            self.files.paths.clear_failure(&path);
            self.tree.set_on_disk(&path, versions.clone());
            self.files.unplaced.note_change(cx, View::new(&self.tree, &self.replica), &path);
            self.files.heed_ignore_file(cx.now, &path);
            confirmed.push((path, content, versions));
        }
        confirm(self, cx, confirmed);
        // A device that may only read keeps its own permissions.
        chmods.into_iter().for_each(|(version, deps)| _ = self.repeat(cx, version, deps));
        Ok(())
    }

    pub(crate) fn write_edit(&mut self, cx: &mut Context, change: &LocalChange) -> Result<OpId, Fault> {
        let base = self.merging.named_by_folder(&change.path, &change.base);
        let has_left = self.merging.renamed.has_left(change);
        let (version, mut deps) = self.file_view().version_of(cx, &self.files, change, (&base, has_left));
        let of_namesake = settings_of_namesake(cx, self, change);
        deps.retain(|id| !of_namesake.contains(id));
        // Without an index, a restored log cannot tell whether it has lost the base.
        let is_in_doubt = self.files.is_rebuilding_index() && self.signer.check_not_restored().is_err();
        let base = if is_in_doubt && base.is_empty() { vec![UNKNOWN_BASE] } else { base };
        if self.file_view().has_lost(&base) && !self.may_sign(cx) {
            // The guess may be the other side of a conflict. A draft makes it only if no peer returns its base.
            let guess = self.file_view().before_lost(&change.path, &base).map(|it| it.id);
            deps.retain(|id| Some(*id) != guess && !base.contains(id));
            deps.extend(&base);
        }
        // A file that gets its former name back has its former time too. No backup renames what it replaces.
        let is_rollback = self.merging.renamed.source_of(change).is_none()
            && !has_left
            && !self.guest_share.repeated.contains(&change.path)
            && self.file_view().is_rollback(cx, change);
        let version = if is_rollback { version.into_rollback() } else { version };
        let version = self.merging.renamed.mark(&self.tree, self.files.groups.marked(version), &change.base);
        if change.base.is_empty() && change.content != Content::Deleted {
            let has_guests = || !GuestDirs::of(self).is_empty();
            let found = (&change.path, self.files.is_scanning());
            for (dir, deps) in self.merging.following.dirs.used_again(cx, self.file_view(), found, has_guests)
            {
                self.write(cx, FileVersion::new(dir, Content::Dir), deps)?;
            }
        }
        let version = self.file_view().with_directory(cx, version);
        let version = if self.guest_share.place().is_some() { version.as_passed_on() } else { version };
        let is_late = self.files.is_scanning()
            && self.files.joining.ours().is_none()
            && !self.files.groups.is_inner(&change.path);
        let edited = is_late.then(|| self.signer.unwatched.clock_of(cx, &version, &deps)).flatten();
        match edited {
            Some(clock) => self.write_at(cx, version.noticed_at(cx.unix_ms()), deps, clock),
            None if is_late
                && self.files.is_rebuilding_index()
                && deps.is_empty()
                && self.tree.has(&change.path) =>
            {
                self.write(cx, version.noticed_at(cx.unix_ms()), deps)
            }
            None => self.write(cx, version, deps),
        }
    }

    /// Takes the renames among the changes that the folder reports next.
    pub(super) fn take_renames(&mut self, cx: &mut Context, renames: Vec<Renamed>) {
        self.merging.renamed = merging::renamed::OwnRenames::default();
        add_renames(self, cx, renames);
    }

    /// Takes the changes that the first scan found.
    fn take_found(&mut self, cx: &mut Context, ours: Ours, changes: Vec<LocalChange>) -> Result<(), Fault> {
        present::note_found(self, &changes);
        let changes = self.files.comparable(cx, &self.replica, changes);
        if ours == Ours::Ask {
            self.files.joining.defer(changes);
            return Ok(());
        }
        note_groups(self, cx, &changes);
        let mut confirmed = Vec::with_capacity(changes.len());
        for change in changes {
            let versions = match self.file_view().compared(cx, &change) {
                Compared::Version(versions) => Ok(versions),
                Compared::New => self.write_edit(cx, &change).map(|id| vec![id]),
                Compared::Differs => self.write_other_side(cx, ours, &change),
            };
            let LocalChange { path, content, .. } = change;
            match versions {
                Ok(versions) => {
                    self.tree.set_on_disk(&path, versions.clone());
                    confirmed.push((path, content, versions));
                }
                Err(fault) => self.files.withdraw(cx, path, &content, fault),
            }
        }
        confirm(self, cx, confirmed);
        Ok(())
    }

    /// Handles a file that differs, as the user chose.
    fn write_other_side(
        &mut self,
        cx: &mut Context,
        ours: Ours,
        change: &LocalChange,
    ) -> Result<Vec<OpId>, Fault> {
        let Some(node) = self.tree.node(&change.path) else { return Ok(Vec::new()) };
        let (winning, winner) = (node.winning(), node.winner().cloned());
        let file = FileVersion::new(change.path.clone(), change.content.clone());
        let file = self.files.paths.access(&change.path).into_iter().fold(file, FileVersion::with_access);
        let file = if ours == Ours::Keep { self.files.groups.marked(file) } else { file };
        match ours {
            // The folder moves its file to the old versions when the space's file arrives. A
            // directory stays next to that file, since it may have files of its own.
            Ours::Theirs if change.content != Content::Dir => return Ok(Vec::new()),
            Ours::Mine => return self.write(cx, file, winning).map(|id| vec![id]),
            _ => {}
        }
        let Some(winner) = winner.filter(|winner| winner.content != Content::Deleted) else {
            return self.write(cx, file, Vec::new()).map(|id| vec![id]);
        };
        // Folders show the newest of concurrent versions. So the local file is dated just before
        // the space's version.
        let blind =
            self.replica.keys.blind(&change.path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let last = self.signer.own_end(cx, &self.replica, document_id(KIND_FILE, &blind));
        let last = last.and_then(|last| self.replica.stored_operation(cx, &last.id));
        let before = winner.clock - 1;
        let is_newest = last.is_some_and(|last| last.clock >= before);
        let clock = if is_newest { cx.tick() } else { before };
        let id = self.sign_at(cx, Body::File(file), Vec::new(), clock)?;
        if is_newest {
            // This device wrote the space's version, and its next operation must be dated later. So
            // it writes the space's version again, after the local file.
            let again = FileVersion::new(change.path.clone(), winner.content);
            self.write(cx, again, winning)?;
        }
        Ok(vec![id])
    }

    /// Returns how a joining folder compares with the space, for the user who is asked.
    pub(crate) fn comparison(&self, cx: &Context) -> Comparison {
        let is_complete = self.files.state == FolderState::Ready && self.projection.edits().next().is_none();
        self.files.joining.comparison(cx, self.file_view(), is_complete)
    }

    /// Takes the user's answer.
    pub(crate) fn settle_comparison(&mut self, cx: &mut Context, ours: Ours) -> Result<(), Fault> {
        if !self.files.joining.is_asking() || ours == Ours::Ask {
            return Ok(());
        }
        let found = self.files.joining.answer(cx, View::new(&self.tree, &self.replica), ours);
        self.take_found(cx, ours, found)?;
        for (change, value) in self.files.joining.take_documents() {
            self.project(cx, |it, cx, view| it.take_found_text(cx, view, change, value));
        }
        if self.files.state == FolderState::Ready {
            if self.scans_again(cx) {
                self.files.state = FolderState::Scanning;
            } else {
                self.files.joining.scanned(cx, &self.id);
            }
        }
        self.settle(cx);
        Ok(())
    }

    /// Drops the changes at and below a path that this device had no right to make. Returns how
    /// many there were.
    pub(crate) fn revert(&mut self, cx: &mut Context, top: Option<&RelPath>) -> usize {
        let refused = self.files.paths.refused().map(|(at, _)| at);
        let refused = refused.filter(|at| top.is_none_or(|top| top.holds(at)));
        let (documents, files): (Vec<RelPath>, Vec<RelPath>) =
            refused.cloned().partition(|at| self.projection.is_shown(at));
        let permits = self.with_planner(cx, |planner| {
            files.iter().filter_map(|at| planner.plan(Intent::Restore, at).permit()).collect()
        });
        let count = self.files.forget_refused(top) + self.files.mend(cx, top);
        self.carry_out(cx, permits);
        for path in documents {
            self.projection.render_again(path);
        }
        self.render_documents(cx);
        count
    }

    /// Carries out a person's decision about all held deletions, or about those at and below the
    /// paths `only`. Paths that belong together with these are included. Returns the number of
    /// deletions.
    ///
    /// # Errors
    /// The fault that kept this device from restoring a path. The remaining deletions are still
    /// held back.
    pub(crate) fn decide_held(
        &mut self,
        cx: &mut Context,
        accept: bool,
        only: Option<&[RelPath]>,
    ) -> Result<usize, Fault> {
        let chosen = self.files.deletions.chosen(&self.tree, only);
        let done = if accept {
            self.files.deletions.accept_held(&chosen, only.is_none());
            Ok(())
        } else {
            self.restore_held(cx, &chosen)
        };
        self.files.deletions.decided(cx, &self.id);
        self.settle(cx);
        done.map(|()| chosen.len())
    }

    fn restore_held(&mut self, cx: &mut Context, chosen: &Sparse<()>) -> Result<(), Fault> {
        let mut of_groups = Vec::new();
        for (ref path, ()) in chosen.iter() {
            if let Some(content) = self.file_view().content_on_disk(cx, path) {
                let deps = self.tree.node(path).map(|n| n.winning()).unwrap_or_default();
                let version = FileVersion::new(path.clone(), content).as_restored();
                if self.files.groups.is_inner(path) {
                    of_groups.push((version, deps));
                    continue;
                }
                self.write(cx, version, deps)?;
            }
            self.files.deletions.restored(path);
        }
        let members = Vec::from_iter(of_groups.iter().map(|(version, _)| version.path.clone()));
        groups::write_whole(self, cx, of_groups)?;
        members.iter().for_each(|path| self.files.deletions.restored(path));
        Ok(())
    }

    /// Deletes paths and everything below them on all devices. Returns the number of files and
    /// documents, and whether these are so many that other devices will hold the deletions back.
    ///
    /// # Errors
    /// The fault that stopped the deletion. Everything that was deleted before stays deleted.
    pub(crate) fn delete(&mut self, cx: &mut Context, named: &[RelPath]) -> Result<(u64, bool), Fault> {
        let whole = Amount::of(&self.tree);
        let below = named.iter().flat_map(|top| self.tree.below(top));
        let below = below.filter(|(path, node)| !node.is_gone() || self.files.groups.is_in_flux(path, node));
        let heads: BTreeMap<&RelPath, Vec<OpId>> =
            below.map(|(path, node)| (path, node.heads().iter().map(|head| head.id).collect())).collect();
        // In reverse, so that a directory is deleted after its content.
        let writes =
            heads.into_iter().rev().map(|(path, it)| (FileVersion::new(path.clone(), Content::Deleted), it));
        let writes = writes.collect();
        groups::write_whole(self, cx, writes)?;
        let mut documents = 0;
        for top in named {
            let below = self.documents.within(top).filter(|(_, entry)| !entry.is_gone());
            let paths: Vec<RelPath> = below.map(|(path, _)| path.clone()).collect();
            for path in paths {
                documents += u64::from(self.delete_document(cx, &path)?);
            }
        }
        self.settle(cx);
        let left = Amount::of(&self.tree);
        let gone = Amount { files: whole.files - left.files, bytes: whole.bytes - left.bytes };
        Ok((gone.files + documents, gone.is_mass_of(whole)))
    }
}

/// Takes the changes that the folder reports.
pub(super) fn take_changed(
    space: &mut Space,
    cx: &mut Context,
    changes: Vec<LocalChange>,
) -> Result<(), Fault> {
    space.files.found += changes.len();
    let changes = space.files.defer_unindexed(View::new(&space.tree, &space.replica), changes);
    space.take_local_changes(cx, changes)?;
    // The folder scans only when the changes from before a crash are answered.
    if space.files.has_records { take_unindexed(space, cx) } else { Ok(()) }
}

/// Takes the changes that have waited for the end of a scan without an index.
pub(super) fn take_unindexed(space: &mut Space, cx: &mut Context) -> Result<(), Fault> {
    let (renames, changes) = space.files.take_unindexed(cx, View::new(&space.tree, &space.replica));
    if changes.is_empty() {
        return Ok(());
    }
    space.take_renames(cx, renames);
    space.take_local_changes(cx, changes)
}

/// Takes renames among the changes that the folder reports next, and keeps those that are known.
pub(super) fn add_renames(space: &mut Space, cx: &mut Context, renames: Vec<Renamed>) {
    let view = merging::View { replica: &space.replica, tree: &space.tree };
    for (version, deps) in space.merging.renamed.take(cx, &view, renames) {
        let is_anchor = space.files.groups.whole(&version.path).is_some_and(|it| it.anchor == version.path);
        if is_anchor || !space.files.groups.is_inner(&version.path) {
            // If this fails, edits of other devices stay under the old name.
            let _ = space.write(cx, space.files.groups.marked(version), deps);
        }
    }
}

/// Takes a change that may be damage for the version that it resembles. The folder then asks its user.
fn set_damage_aside(space: &Space, cx: &mut Context, change: &mut LocalChange) {
    // The outer folder places files that a part does not know, also edits that kept the size and the time.
    if space.guest_share.place().is_some() && !space.files.lacks_index() {
        return;
    }
    if let Some(intact) = space.file_view().intact_content(cx, &space.files, change) {
        space.files.send(cx, Instruction::doubt(change.path.clone(), intact.clone()));
        change.content = intact;
    }
}

/// Does the same for a draft that was found without a current index, since a peer may have returned its version by now.
pub(super) fn without_damage(
    space: &Space,
    cx: &mut Context,
    mut file: FileVersion,
    deps: &[OpId],
) -> FileVersion {
    // A salvage may have lost the version that has brought the file to its path.
    let may_seem_new = deps.is_empty() && space.files.lacks_index();
    if deps.contains(&UNKNOWN_BASE) || space.files.has_older_index || may_seem_new {
        let mut change = LocalChange { path: file.path.clone(), base: Vec::new(), content: file.content };
        set_damage_aside(space, cx, &mut change);
        file.content = change.content;
    }
    file
}

/// Finds the groups of local changes, and notes those whose state gets a new version.
fn note_groups(space: &mut Space, cx: &Context, changes: &[LocalChange]) {
    space.files.groups.find_among(View::new(&space.tree, &space.replica), changes);
    let is_known = |change: &LocalChange| {
        let node = space.tree.node(&change.path).filter(|node| node.shows(&change.content));
        node.is_some_and(|node| !is_own_rename(cx, space, change, &node.winning()))
    };
    let changed = |change| {
        let root =
            space.files.groups.changed_by(cx, space.file_view(), change, is_half_of_rename(space, change));
        root.filter(|_| !is_known(change))
    };
    let roots = changes.iter().filter_map(changed).collect();
    space.files.groups.note_changing(roots);
}

/// Whether a change is the new name of a file, and needs a version although it equals the `known` ones. Those may be
/// from before the file left that name, or be about to leave it. Or the rename has overwritten a side of a conflict.
fn is_own_rename(cx: &Context, space: &Space, change: &LocalChange, known: &[OpId]) -> bool {
    if is_half_of_rename(space, change)
        && known.iter().any(|id| space.replica.drafts.resolve(&change.base).contains(id))
    {
        // One file has taken the place of an equal one.
        return change.content != Content::Deleted;
    }
    let Some(source) = space.merging.renamed.source_of(change) else { return false };
    let clocks = space.replica.latest(cx, known).zip(space.replica.latest(cx, &[source]));
    clocks.is_some_and(|(known, source)| known < source)
        || space.replica.drafts.get(&source).is_some()
        || space.file_view().has_lost(&[source])
        || space.merging.following.may_leave(&change.path)
        || space.tree.conflicts().contains(&change.path)
        || !settings_of_namesake(cx, space, change).is_empty()
}

fn is_half_of_rename(space: &Space, change: &LocalChange) -> bool {
    space.merging.renamed.source_of(change).is_some() || space.merging.renamed.has_left(change)
}

/// Returns the hooks or settings that wait at the path to which the user has renamed another. They belong to the
/// repository that had this name, also if they are equal.
fn settings_of_namesake(cx: &Context, space: &Space, change: &LocalChange) -> Vec<OpId> {
    let source =
        space.merging.renamed.source_of(change).filter(|_| space.files.groups.is_setting(&change.path));
    let Some((source, node)) = source.and_then(|it| Some((it, space.tree.node(&change.path)?))) else {
        return Vec::new();
    };
    let is_waiting = |it: &&Head| it.content != Content::Deleted && !node.on_disk.contains(&it.id);
    let is_another = |id: &OpId| lineage(cx, &space.replica, *id).all(|it| it != source);
    node.heads().iter().filter(is_waiting).map(|it| it.id).filter(is_another).collect()
}

/// Tells the folder the versions of its changes. A file that was found with fewer readers than its version has
/// passes that on with its next edit.
fn confirm(space: &mut Space, cx: &mut Context, confirmed: Vec<(RelPath, Content, Vec<OpId>)>) {
    let mut stricter = Vec::new();
    for (path, _, versions) in &confirmed {
        if space.files.paths.access(path) > Some(space.tree.inherited_access(versions)) {
            stricter.push(Instruction::report_access(path.clone()));
        }
        space.files.paths.set_access(path, None);
    }
    if !confirmed.is_empty() {
        space.tell_folder(cx, Instruction::confirm(confirmed));
    }
    stricter.into_iter().for_each(|it| space.files.send(cx, it));
}
