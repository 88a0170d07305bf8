//! Changes files that belong together. All content is fetched first, and waits in `.cosync/tmp/`.
//! The files then take their places in one step of the worker, in the order that the core chose.

pub(crate) mod database;
mod git_refs;
mod unsaved;

use std::collections::{BTreeMap, BTreeSet};

pub use git_refs::packed_refs;

use crate::disk::Vfs;
use crate::folder::apply::{Applied, Placed};
use crate::folder::download::Fetch;
use crate::folder::messages::{Event, Update};
use crate::folder::place::{Found, Staged};
use crate::folder::{Folder, own_deletions};
use crate::ignore::edits::note_coming;
use crate::values::{Content, FolderError, RelPath, VfsError, Why};

/// The most files of one group that are fetched at once. It bounds the memory for their chunk lists.
const FETCHING_MAX: usize = 256;

/// The conditions of a [`Command::Place`](crate::Command::Place).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Terms {
    /// Nothing changes while a program has one of these files open.
    pub unless_open: Vec<RelPath>,
    /// Nothing changes while one of these paths exists.
    pub unless_present: Vec<RelPath>,
    /// If set, the root is a git directory. Its refs that change are first copied to
    /// `refs/cosync/`, below this name.
    pub rescue: Option<String>,
    /// Nothing changes if git does not track one of these working files.
    pub unless_untracked: Vec<RelPath>,
    /// Nothing changes if one of these working files has bytes that were not committed.
    pub unless_uncommitted: Vec<RelPath>,
}

impl Terms {
    /// Creates the conditions from their first fields.
    pub fn new(unless_open: Vec<RelPath>, unless_present: Vec<RelPath>, rescue: Option<String>) -> Self {
        Self { unless_open, unless_present, rescue, ..Self::default() }
    }
}

/// The groups whose content is being fetched, or waits.
#[derive(Debug, Default)]
pub(crate) struct Together {
    groups: BTreeMap<RelPath, Group>,
    /// The root of the group of each file that is being fetched.
    fetching: BTreeMap<RelPath, RelPath>,
    /// Complete files. A flush does not see them here.
    parked: BTreeMap<RelPath, Staged>,
    /// The groups that can fetch more files, or are complete.
    due: BTreeSet<RelPath>,
}

#[derive(Debug)]
struct Group {
    /// The request that is answered when all content is here.
    ticket: Option<u64>,
    updates: Vec<Update>,
    /// How many updates were begun, and how many of those are not complete.
    begun: usize,
    fetching: usize,
}

type Tell<'a> = &'a mut dyn FnMut(Event);

/// The handles of [`Vfs::reserve`] for one update.
type Handles<F> = Vec<<F as Vfs>::File>;

impl Together {
    /// Whether complete files wait for their group.
    pub(crate) fn has_files(&self) -> bool {
        !self.parked.is_empty()
    }

    /// Returns where these files are.
    pub(crate) fn files(&self) -> impl Iterator<Item = RelPath> {
        self.parked.values().map(|staged| staged.tmp.clone())
    }

    /// Replaces the changes of a group. Content that they still need is not fetched again.
    pub(crate) fn stage<F: Vfs>(
        &mut self,
        folder: &mut Folder<F>,
        (ticket, root): (u64, RelPath),
        updates: Vec<Update>,
    ) -> Result<(), FolderError> {
        let files = updates.iter().filter(|update| is_file(update));
        let needed: BTreeSet<&RelPath> = files.map(|update| &update.path).collect();
        let before = self.groups.remove(&root).map(|group| group.updates).unwrap_or_default();
        for Update { path, .. } in before.iter().filter(|update| !needed.contains(&update.path)) {
            if self.release(folder, path) {
                folder.cancel(path)?;
            }
        }
        if !updates.is_empty() {
            let fetching = needed.iter().filter(|path| self.fetching.contains_key(path)).count();
            self.groups.insert(root.clone(), Group { ticket: Some(ticket), updates, begun: 0, fetching });
            self.due.insert(root);
        }
        Ok(())
    }

    /// Hands a path back to the folder, with its content. Returns whether a group had it.
    pub(crate) fn release<F: Vfs>(&mut self, folder: &mut Folder<F>, path: &RelPath) -> bool {
        let was_fetching = self.end_fetch(path);
        let parked = self.parked.remove(path);
        parked.map(|staged| folder.staged.insert(path.clone(), staged)).is_some() || was_fetching
    }

    fn end_fetch(&mut self, path: &RelPath) -> bool {
        let Some(root) = self.fetching.remove(path) else { return false };
        if let Some(group) = self.groups.get_mut(&root) {
            group.fetching = group.fetching.saturating_sub(1);
            self.due.insert(root);
        }
        true
    }

    /// Takes a file that has become complete, if a group waits for it.
    pub(crate) fn take<F: Vfs>(&mut self, folder: &mut Folder<F>, path: &RelPath, tell: Tell<'_>) -> bool {
        let is_awaited = self.end_fetch(path);
        if is_awaited {
            self.park(folder, path, tell);
        }
        is_awaited
    }

    fn park<F: Vfs>(&mut self, folder: &mut Folder<F>, path: &RelPath, tell: Tell<'_>) {
        self.parked.extend(folder.staged.remove_entry(path));
        tell(Event::Fetched { path: path.clone() });
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.due.is_empty()
    }

    /// Begins to fetch one file, or reports that a group is complete.
    pub(crate) fn step<F: Vfs>(&mut self, folder: &mut Folder<F>, tell: Tell<'_>) -> Result<(), FolderError> {
        let Some(root) = self.due.pop_first() else { return Ok(()) };
        let Some(group) = self.groups.get_mut(&root) else { return Ok(()) };
        let Some(update) = group.updates.get(group.begun).cloned() else {
            if let Some(ticket) = group.ticket.take_if(|_| group.fetching == 0) {
                tell(Event::Staged { ticket });
            }
            return Ok(());
        };
        if group.fetching >= FETCHING_MAX && !self.fetching.contains_key(&update.path) {
            return Ok(());
        }
        group.begun += 1;
        self.due.insert(root.clone());
        if self.has_content(folder, &update)? {
            return Ok(());
        }
        let Update { path, content, versions, .. } = update;
        note_coming(&mut folder.index, &path, &content)?;
        // An earlier content of the path provides chunks.
        self.release(folder, &path);
        match folder.fetch(&path, &content, &versions)? {
            Fetch::Complete => {
                self.park(folder, &path, tell);
                return Ok(());
            }
            Fetch::Needs(chunks) => tell(Event::Needs { path: path.clone(), chunks }),
            // The group stays incomplete until the core asks again.
            Fetch::Refused(why) => tell(Event::trouble(path.clone(), why)),
        }
        self.groups.entry(root.clone()).and_modify(|group| group.fetching += 1);
        self.fetching.insert(path, root);
        Ok(())
    }

    /// Whether an update needs no more content.
    fn has_content<F: Vfs>(&self, folder: &mut Folder<F>, update: &Update) -> Result<bool, FolderError> {
        if !is_file(update) || self.parked.get(&update.path).is_some_and(|it| it.content == update.content) {
            return Ok(true);
        }
        let is_fetching = self.fetching.contains_key(&update.path);
        Ok(!is_fetching
            && folder.index.entry(&update.path)?.is_some_and(|it| it.content.same_bytes(&update.content)))
    }

    /// Writes the changes of a group, and returns the answer. Stops at the first path that fails.
    /// The staged files must be durable by now.
    pub(crate) fn place<F: Vfs>(
        &mut self,
        folder: &mut Folder<F>,
        (ticket, root, terms): (u64, &RelPath, &Terms),
        unix_ms: u64,
        tell: Tell<'_>,
    ) -> Result<Event, FolderError> {
        let Some(mut group) = self.groups.remove(root) else {
            return Ok(Event::Placed { ticket, is_complete: false });
        };
        group.updates.iter().for_each(|it| folder.rules.expect(&it.path, &it.content));
        folder.programs.placing = Some(root.clone());
        let is_in_use = changes_data(folder, &group.updates)?
            && (terms.unless_present.iter().any(|path| folder.vfs.stat(path).is_ok())
                || terms
                    .unless_open
                    .iter()
                    .any(|path| folder.vfs.is_in_use(path) || folder.has_ignored_log(path)));
        let paths = if is_in_use { Vec::new() } else { unsaved::unsaved(folder, terms)? };
        if !paths.is_empty() {
            self.groups.insert(root.clone(), group);
            return Ok(Event::Unsaved { ticket, paths });
        }
        let is_complete = !is_in_use
            && remove_purged(folder, &mut group.updates, unix_ms, tell)?
            && self.may_place(folder, &group.updates, unix_ms, tell)?
            && knows_other_parts(folder, terms, &group.updates, unix_ms, tell)?
            && self.rescue(folder, (root, terms), &group.updates, tell)
            && self.place_all(folder, &group.updates, unix_ms, tell)?;
        if !is_complete {
            self.groups.insert(root.clone(), group);
        }
        folder.interim.place(&folder.vfs, &mut folder.index)?;
        Ok(if is_in_use { Event::InUse { ticket } } else { Event::Placed { ticket, is_complete } })
    }

    /// Checks that all paths are as the core knows them. Reports those that are not.
    fn may_place<F: Vfs>(
        &self,
        folder: &mut Folder<F>,
        updates: &[Update],
        unix_ms: u64,
        tell: Tell<'_>,
    ) -> Result<bool, FolderError> {
        let mut may_place = true;
        for update in updates {
            let path = &update.path;
            may_place &= self.has_content(folder, update)?;
            let held = folder.index.entry(path)?.map_or(Content::Deleted, |entry| entry.content);
            let mut would_run = || match self.parked.get(path) {
                Some(new) => folder.programs.would_run(&folder.vfs, path, &new.tmp),
                None => folder.programs.would_switch_on(&folder.vfs, path, [&held, &update.content]),
            };
            if update.is_untrusted && would_run() {
                if update.renamed_to.is_some() {
                    folder.remove_departed(path, unix_ms)?;
                }
                if let Some(new) = self.parked.get(path) {
                    folder.interim.plan(&folder.vfs, path, &new.tmp);
                }
                tell(Event::trouble(path.clone(), Why::RunsProgram));
                may_place = false;
                continue;
            }
            if folder.withdrawn.is_replaceable(path) {
                continue;
            }
            own_deletions::repeat_if_lost(folder, update)?;
            let entry = folder.index.entry(path)?;
            let replaced = entry.as_ref().filter(|it| !it.content.same_bytes(&update.content));
            match folder.look(path, entry.as_ref(), update.content == Content::Dir, unix_ms)? {
                Found::AsKnown(_) if replaced.is_some_and(|it| folder.is_open_database(path, it)) => {
                    tell(Event::trouble(path.clone(), database::OPEN));
                }
                Found::AsKnown(_) => continue,
                Found::Edited => {
                    folder.dirty.insert(path.clone());
                    tell(Event::Edited { path: path.clone() });
                }
                Found::Refused(why) => tell(Event::trouble(path.clone(), why)),
            }
            may_place = false;
        }
        Ok(may_place)
    }

    /// Keeps the refs that are about to change, if the terms ask for that. Returns whether it could.
    fn rescue<F: Vfs>(
        &self,
        folder: &mut Folder<F>,
        (root, terms): (&RelPath, &Terms),
        updates: &[Update],
        tell: Tell<'_>,
    ) -> bool {
        let Some(label) = &terms.rescue else { return true };
        let source = |Update { path, .. }: &Update| self.parked.get(path).map_or(path, |it| &it.tmp).clone();
        let coming = updates.iter().map(|it| (it.path.clone(), is_file(it).then(|| source(it)))).collect();
        let kept = git_refs::rescue(&folder.vfs, root, label, &coming);
        folder.dirty.insert(root.clone());
        kept.map_err(|(path, error)| tell(Event::trouble(path, Why::Disk(error)))).is_ok()
    }

    /// Reserves the old and the new file of each update, so that no program can stop the group half
    /// way. Reports the first file that cannot be moved, and returns `None` then.
    fn reserve<F: Vfs>(
        &self,
        folder: &mut Folder<F>,
        updates: &[Update],
        tell: Tell<'_>,
    ) -> Result<Option<Vec<Handles<F>>>, FolderError> {
        let mut reserved = Vec::new();
        for Update { path, content, .. } in updates {
            let is_replaced = |old: &Content| matches!(old, Content::File { .. }) && !old.same_bytes(content);
            let old = folder.index.entry(path)?.filter(|it| is_replaced(&it.content)).map(|_| path);
            let mut handles = Vec::new();
            for file in old.into_iter().chain(self.parked.get(path).map(|new| &new.tmp)) {
                match folder.vfs.reserve(file) {
                    Ok(handle) => handles.extend(handle),
                    Err(VfsError::NotFound | VfsError::NotDirectory) => {}
                    Err(error) => {
                        tell(Event::trouble(path.clone(), Why::Disk(error)));
                        return Ok(None);
                    }
                }
            }
            reserved.push(handles);
        }
        Ok(Some(reserved))
    }

    fn place_all<F: Vfs>(
        &mut self,
        folder: &mut Folder<F>,
        updates: &[Update],
        unix_ms: u64,
        tell: Tell<'_>,
    ) -> Result<bool, FolderError> {
        let Some(reserved) = self.reserve(folder, updates, tell)? else { return Ok(false) };
        for (update, handles) in updates.iter().zip(reserved) {
            // The folder would take its own handles for those of a program.
            drop(handles);
            let Update { path, content, versions, replaces, renamed_to, is_untrusted, .. } = update.clone();
            folder.programs.expect(&path, is_untrusted);
            if let Some((to, versions)) = renamed_to {
                folder.handover().begin(&path, &to, &versions)?;
            }
            if is_file(update) {
                self.release(folder, &path);
            }
            folder.own_deletions.expect(update);
            folder.expect_access_of(update);
            folder.old.releases.expect_replaced(&path, replaces);
            let placed = match folder.apply(&path, &content, &versions, unix_ms)? {
                Applied::Done => Placed::Done,
                Applied::Refused(why) => Placed::Refused(why),
                Applied::Staged => place_now(folder, &path, unix_ms)?,
                Applied::Edited | Applied::Needs(_) => Placed::Edited,
            };
            tell(placed.event(path, versions));
            if placed != Placed::Done {
                folder.cancel(&update.path)?;
                folder.dirty.insert(update.path.clone());
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl<F: Vfs> Folder<F> {
    /// Returns the first of these files that is not as the core knows it, and why. Ignored ones do not count.
    pub(super) fn first_unknown(
        &mut self,
        paths: Vec<RelPath>,
        unix_ms: u64,
    ) -> Result<Option<(RelPath, Placed)>, FolderError> {
        for path in paths {
            let entry = self.index.entry(&path)?;
            if !entry.as_ref().is_some_and(|it| it.is_present()) && self.rules.has_listed(&self.vfs, &path) {
                continue;
            }
            match self.look(&path, entry.as_ref(), false, unix_ms)? {
                Found::AsKnown(_) | Found::Refused(Why::Ignored) => {}
                Found::Edited => return Ok(Some((path, Placed::Edited))),
                Found::Refused(why) => return Ok(Some((path, Placed::Refused(why)))),
            }
        }
        Ok(None)
    }
}

/// Checks the parts of a database that stay. One that has changed since the last scan does not fit the new ones.
fn knows_other_parts<F: Vfs>(
    folder: &mut Folder<F>,
    terms: &Terms,
    updates: &[Update],
    unix_ms: u64,
    tell: Tell<'_>,
) -> Result<bool, FolderError> {
    let journals = terms.unless_open.iter().flat_map(|path| database::journals(&folder.vfs, path));
    let parts = journals.chain(terms.unless_open.iter().cloned());
    let staying = parts.filter(|path| updates.iter().all(|update| update.path != *path)).collect();
    let Some((path, obstacle)) = folder.first_unknown(staying, unix_ms)? else { return Ok(true) };
    folder.dirty.insert(path.clone());
    tell(obstacle.event(path, Vec::new()));
    Ok(false)
}

/// Applies the purges of ignored members, and takes them out of `updates`. Returns whether it could.
fn remove_purged<F: Vfs>(
    folder: &mut Folder<F>,
    updates: &mut Vec<Update>,
    unix_ms: u64,
    tell: Tell<'_>,
) -> Result<bool, FolderError> {
    let mut purged = Vec::new();
    for update in updates.iter() {
        purged.extend(folder.ignored_and_purged(update)?.map(|entry| (update.clone(), entry)));
    }
    let is_done = folder.remove_purged_group(&purged, unix_ms, tell)?;
    let done = BTreeSet::from_iter(purged.iter().filter(|_| is_done).map(|(update, _)| &update.path));
    updates.retain(|update| !done.contains(&update.path));
    Ok(is_done)
}

fn is_file(update: &Update) -> bool {
    matches!(update.content, Content::File { .. })
}

/// Whether a program would notice these updates. Otherwise they only name other versions.
fn changes_data<F: Vfs>(folder: &mut Folder<F>, updates: &[Update]) -> Result<bool, FolderError> {
    for update in updates {
        let present = folder.index.entry(&update.path)?.map_or(Content::Deleted, |entry| entry.content);
        if !present.same_data(&update.content) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Puts a staged file in place without a flush. A flush would take so long that a program could
/// open the group between two of its files.
fn place_now<F: Vfs>(folder: &mut Folder<F>, path: &RelPath, unix_ms: u64) -> Result<Placed, FolderError> {
    let Some(staged) = folder.staged.remove(path) else { return Ok(Placed::Edited) };
    let placed = folder.place_staged(path, &staged, unix_ms)?;
    match placed {
        Placed::Done => folder.downloads.forget_tmp(&staged.tmp, &staged.full.list),
        _ => folder.unstage(&staged)?,
    }
    folder.note(path, placed);
    Ok(placed)
}
