//! What users and programs do to files and documents.

use std::time::Duration;

use cs_folder::{Kind, MemVfs, RelPath, Rename, Vfs, VfsError, VfsFile, is_within};
use serde_json::Value;

use super::systems::{PROGRAM, is_program};
use super::{Stage, dir};
use crate::generator::{GUEST_DIR, MOVED_OUT, guest_dir_of};
use crate::model::FolderId;
use crate::programs::{commit_at, save, text, uncommitted};
use crate::scene::path;
use crate::{Change, Onto, Violation};

/// Lines of a text that scripts change. Between two of them is a line that never changes.
pub const LINES: usize = 40;

/// The first bytes of a file, which name it, and which no patch changes.
pub(crate) const HEADER: usize = 40;

/// Returns a text before the first change.
#[must_use]
pub fn blank_text() -> String {
    (0..LINES).map(|line| format!("line {line}\nkept {line}\n")).collect()
}

impl Stage {
    /// Lets the user of a folder change these paths. `edit` gets a number that no other edit has, and
    /// returns whether it was possible.
    pub(super) fn as_user(
        &mut self,
        folder: FolderId,
        paths: &[&str],
        edit: impl FnOnce(&MemVfs, u64) -> bool,
    ) -> bool {
        let (node, space) = folder;
        if !self.is_member(node, space) {
            return false;
        }
        self.stamp += 1;
        self.hooks.note_edit(node, self.world.now(), paths.len() > 1);
        self.take_unread_damage_for_edit(folder, paths);
        let mut is_done = false;
        let is_late = self.world.ledger.late.iter().any(|(_, late)| *late == node);
        self.world.edit(node, &dir(space), paths, |vfs| {
            self.model.observe(folder, vfs);
            let named =
                paths.iter().filter_map(|it| guest_dir_of(it).filter(|dir| dir != it && *dir != GUEST_DIR));
            let missing = Vec::from_iter(named.filter(|dir| space == 0 && vfs.stat(&path(dir)).is_err()));
            let lacks_guest_dir = is_late && vfs.stat(&path(GUEST_DIR)).is_err();
            is_done = edit(vfs, self.stamp);
            // A device without the history makes that directory again, which can count as a merge of two.
            self.model.may_have_lost_guest_dir |= lacks_guest_dir && vfs.stat(&path(GUEST_DIR)).is_ok();
            // This device does not have the directory of guests under that name, so its user makes another one.
            for dir in missing.into_iter().filter(|dir| vfs.stat(&path(dir)).is_ok()) {
                self.model.vacated.insert((node, dir.to_owned()));
                self.model.may_have_lost_guest_dir = true;
            }
            self.model.note_edit(folder, vfs);
        });
        if is_done {
            paths.iter().for_each(|path| self.model.note_editor(node, path));
        }
        is_done
    }

    pub(super) fn write(&mut self, folder: FolderId, name: &str, len: usize) -> bool {
        let noise = self.world.chance.noise(len);
        // No scan may have seen the rename that brought the file. Its old name is deleted then.
        self.model.deletions += usize::from(self.model.new_names.remove(&(folder.0, name.to_owned())));
        self.as_user(folder, &[name], |vfs, stamp| {
            let was_program = vfs.get(&path(name)).is_some_and(|old| is_program(&old));
            vfs.put(&path(name), &[header(stamp, was_program), noise].concat())
        })
    }

    pub(super) fn edit(&mut self, folder: FolderId, name: &str, change: Change) -> bool {
        if matches!(change, Change::Chmod { .. }) {
            self.model.note_chmod(name);
        }
        // After a power cut, the draft of the last save may be a synced file.
        let draft = format!("{name}.tmp");
        let paths = if matches!(change, Change::SaveByRename { .. }) { &[name, &draft][..] } else { &[name] };
        self.as_user(folder, paths, |vfs, stamp| change_file(vfs, name, change, stamp) == Some(true))
    }

    /// Nothing can find the damage of a file that its user renames or touches before any scan has read it.
    fn take_unread_damage_for_edit(&mut self, folder: FolderId, paths: &[&str]) {
        let Some(damaged) = self.model.unread_damage.get(&folder) else { return };
        let is_named = paths.iter().any(|it| is_within(damaged.as_bytes(), it.as_bytes()));
        if !is_named || self.world.is_up(folder.0) {
            return;
        }
        let listing = self.model.listings.get(&folder).into_iter().flatten();
        for (mark, _) in listing.filter(|(_, path)| path == damaged) {
            if let Some(save) = self.model.saves.get_mut(mark).filter(|save| save.is_damage) {
                (save.is_damage, save.is_replaced) = (false, true);
            }
        }
    }

    /// Appends to a file so often that its versions are paced.
    pub(super) fn write_log(&mut self, folder: FolderId, name: &str) -> Result<bool, Violation> {
        let is_begun = self.write(folder, name, 0);
        for _ in 0..25 {
            self.world.run_for(Duration::from_millis(350))?;
            self.edit(folder, name, Change::Append);
        }
        Ok(is_begun)
    }

    pub(super) fn type_line(&mut self, folder: FolderId, name: &str, line: usize) -> bool {
        self.as_user(folder, &[name], |vfs, stamp| {
            let typed = format!("typed{stamp}");
            let old = text(vfs, name).unwrap_or_else(blank_text);
            let lines = old.lines().enumerate().map(|(at, old)| if at == 2 * line { &typed } else { old });
            vfs.put(&path(name), lines.flat_map(|line| [line, "\n"]).collect::<String>().as_bytes())
        })
    }

    pub(super) fn delete(&mut self, folder: FolderId, name: &str) -> bool {
        let mut removed = Vec::new();
        self.as_user(folder, &[name], |vfs, _| {
            removed.extend(vfs.contents().into_keys().filter(|it| path(name).holds(it)));
            vfs.remove_all(&path(name));
            !removed.is_empty()
        });
        if !removed.is_empty() && guest_dir_of(name) == Some(name) {
            self.model.vacated.insert((folder.0, name.to_owned()));
            self.model.may_have_lost_guest_dir = true;
        }
        removed.iter().for_each(|path| self.world.ledger.note_vacated(&path.to_string()));
        self.model.deletions += removed.len();
        let commits = Vec::from_iter(removed.iter().filter_map(|it| commit_at(&it.to_string())));
        self.model.deleted_commits.extend(&commits);
        if self.world.ledger.freeing.contains(&folder.0) {
            // The working files that were freed here outlive their repository.
            self.model.removed_commits.extend(commits);
        }
        // A log without its database is of no use. SQLite deletes it with the next database of that name.
        let logs = Vec::from_iter(removed.iter().map(|path| format!("{path}-wal")));
        for save in self.model.saves.values_mut().filter(|save| save.space == folder.1) {
            save.is_replaced |= logs.iter().any(|log| save.paths.contains(log));
        }
        !removed.is_empty()
    }

    pub(super) fn rename(&mut self, folder: FolderId, from: &str, to: &str, onto: Onto) -> bool {
        if is_within(from.as_bytes(), to.as_bytes()) || is_within(to.as_bytes(), from.as_bytes()) {
            return false;
        }
        let mut looks_deleted = false;
        let is_renamed = self.as_user(folder, &[from, to], |vfs, _| {
            // Without times of creation, only its files show that a directory was renamed.
            let inside = Vec::from_iter(vfs.contents().into_keys().filter(|it| path(from).holds(it)));
            let has_no_file = inside.iter().all(|it| vfs.stat(it).is_ok_and(|it| it.kind == Kind::Dir));
            // A placeholder holds up the rename of its directory.
            looks_deleted = has_no_file && vfs.created_ns(&path(from)).is_none()
                || inside.iter().any(|it| vfs.stat(it) == Err(VfsError::NotLocal));
            let is_open = |name| vfs.stat(&path(&format!("{name}-wal"))).is_ok();
            match onto {
                // SQLite forbids to rename a database that is open.
                _ if is_open(from) || is_open(to) => false,
                Onto::FreeName => vfs.rename(&path(from), &path(to), Rename::NoReplace).is_ok(),
                Onto::Exchange => vfs.rename(&path(from), &path(to), Rename::Exchange).is_ok(),
                Onto::Another => replace(vfs, &path(from), &path(to)),
            }
        });
        if is_renamed {
            self.model.note_rename(from, to);
            self.model.new_names.insert((folder.0, to.to_owned()));
            let moved = self.world.directory(folder.0, &dir(folder.1)).map(uncommitted).unwrap_or_default();
            let moved = moved.into_iter().filter(|(file, _)| is_within(file.as_bytes(), to.as_bytes()));
            self.model.parted_commits.extend(moved.map(|(_, number)| number));
            let life = self.world.machines[folder.0].life;
            if guest_dir_of(from) == Some(from) && !self.model.unscanned_copies.contains(&(folder.0, life)) {
                let is_second = self.model.vacated.iter().any(|(node, dir)| *node != folder.0 && dir == from);
                // A device without the history may have no version of the directory that it could rename.
                let is_late = self.world.ledger.late.iter().any(|(_, node)| *node == folder.0);
                self.model.vacated.insert((folder.0, from.to_owned()));
                self.model.lived_on.extend(is_late.then(|| (folder.0, from.to_owned())));
                self.model.may_have_lost_guest_dir |= looks_deleted || is_second || is_late;
            } else if guest_dir_of(to) == Some(to) && guest_dir_of(from).is_none() {
                self.model.note_beside_guests(folder, to);
            } else if guest_dir_of(to).is_some_and(|dir| dir != to) {
                // An edit by another user follows its file there.
                let edits = self.model.saves.values_mut().filter(|save| save.path == from);
                edits.for_each(|save| save.is_beside_guests = false);
            }
            self.model.deletions += usize::from(onto == Onto::Another);
            self.world.ledger.note_vacated(from);
            if onto == Onto::Exchange {
                self.world.ledger.note_vacated(to);
            }
            // Without an index, nothing shows that the new name has the text of a document.
            let is_edited =
                self.model.edited_texts.contains(from) || self.model.without_index.contains(&folder.0);
            self.model.edited_texts.extend(is_edited.then(|| to.to_owned()));
            *self.world.ledger.arrived.entry(to.to_owned()).or_default() |= is_edited;
        }
        is_renamed
    }

    pub(super) fn reuse_inode(&mut self, folder: FolderId, from: &str, to: &str) -> bool {
        self.rename(folder, from, to, Onto::FreeName) && self.write(folder, to, 100)
    }

    pub(super) fn ignore(&mut self, folder: FolderId, file: &str, name: &str, is_listed: bool) -> bool {
        let is_changed = self.as_user(folder, &[file], |vfs, _| {
            let old = text(vfs, file).unwrap_or_default();
            let exception = format!("!{name}");
            // In a directory, a name that is not listed is taken out of the rules above.
            let is_exception = !old.contains(name) && file.ends_with("/.cosyncignore");
            let added = if is_listed { Some(name) } else { is_exception.then_some(&*exception) };
            let lines = old.lines().filter(|line| *line != name && (*line != exception || !is_listed));
            let new: String = lines.chain(added).flat_map(|line| [line, "\n"]).collect();
            let was_listed = old.lines().any(|line| line == name);
            (was_listed != is_listed || is_exception) && save(vfs, file, new.as_bytes())
        });
        if is_changed && !is_listed {
            self.model.release(folder.0, name);
        }
        self.world.ledger.has_ignore_files |= is_changed;
        is_changed
    }

    pub(super) fn move_out(&mut self, folder: FolderId, is_saved_again: bool) -> bool {
        let is_private = |mark| self.model.saves.get(mark).is_some_and(|save| save.is_private);
        let mut listing = self.model.listings.get(&folder).into_iter().flatten();
        let found = listing.find(|(mark, path)| is_private(mark) && path != MOVED_OUT);
        let Some((_, from)) = found.cloned() else { return false };
        let is_stopped = self.world.machines[folder.0].process.is_none();
        self.as_user(folder, &[&from, MOVED_OUT], |vfs, _| {
            // No rename is reported here, and a new inode from an ignored directory shows only in a full scan.
            if is_saved_again
                && !from.contains("diary/")
                && let Some(bytes) = vfs.get(&path(&from))
            {
                vfs.remove_all(&path(&from));
                save(vfs, &from, &bytes);
            }
            let is_moved = vfs.rename(&path(&from), &path(MOVED_OUT), Rename::NoReplace).is_ok();
            // A write hides the time of the rename.
            if let Some(bytes) =
                vfs.get(&path(MOVED_OUT)).filter(|_| is_moved && is_stopped && !is_saved_again)
            {
                vfs.put(&path(MOVED_OUT), &bytes);
            }
            is_moved
        })
    }

    pub(super) fn put(&mut self, (node, space): FolderId, name: &str) -> bool {
        let Some(id) = self.space_of(node, space) else { return false };
        self.stamp += 1;
        self.model.note_editor(node, name);
        self.world.put_key(node, &id, name, &format!("k{}", self.stamp))
    }

    pub(super) fn edit_document(&mut self, folder: FolderId, name: &str) -> bool {
        self.world.ledger.arrived.entry(name.to_owned()).and_modify(|is_edited| *is_edited = true);
        self.model.edited_texts.insert(name.to_owned());
        self.as_user(folder, &[name], |vfs, stamp| {
            let Some(Ok(Value::Object(mut keys))) = text(vfs, name).map(|text| text.parse()) else {
                return false;
            };
            keys.insert(format!("typed{stamp}"), folder.0.into());
            // A power cut could otherwise leave a text that only a person can correct.
            save(vfs, name, Value::Object(keys).to_string().as_bytes())
        })
    }
}

/// Returns the beginning of a file that is not a text.
pub(super) fn header(stamp: u64, is_program: bool) -> Vec<u8> {
    let mut bytes = format!("stamp {stamp}\n").into_bytes();
    if is_program {
        bytes.extend(PROGRAM);
    }
    bytes.resize(HEADER, 0);
    bytes
}

fn change_file(vfs: &MemVfs, name: &str, change: Change, stamp: u64) -> Option<bool> {
    let file = path(name);
    let old = vfs.get(&file)?;
    let stat = vfs.stat(&file).ok()?;
    let news = stamp.to_le_bytes();
    let patched = |at: usize| {
        let at = HEADER + at.checked_rem(old.len().checked_sub(HEADER + news.len())?)?;
        Some([&old[..at], &news, &old[at + news.len()..]].concat())
    };
    let set_mode = |mode| vfs.open_or_create(&file).and_then(|it| it.set_meta(mode, stat.mtime_ns)).is_ok();
    Some(match change {
        Change::Append => vfs.put(&file, &[&old[..], &news].concat()),
        Change::Patch { at } => vfs.put(&file, &patched(at)?),
        Change::PatchAndKeepTime { at } => vfs.put(&file, &patched(at)?) && set_mode(stat.mode),
        Change::Chmod { mode } => set_mode(mode),
        Change::SaveByRename { at } => {
            let draft = format!("{name}.tmp");
            save(vfs, &draft, &patched(at)?) && replace(vfs, &path(&draft), &file)
        }
    })
}

/// Renames a file over another one. Both names exist at all times until the old one goes.
fn replace(vfs: &MemVfs, from: &RelPath, to: &RelPath) -> bool {
    vfs.rename(from, to, Rename::Exchange).and_then(|()| vfs.remove_file(from)).is_ok()
}
