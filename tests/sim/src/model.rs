//! Records what users saved, and where it was seen. It only looks at folders, and knows nothing of
//! versions, operations or merges. `stage/promises.rs` compares the nodes with it.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{IGNORE_FILE, Kind, MemVfs, RelPath, Vfs};

use crate::generator::{GUEST_SPACE, MOVED_OUT, PRIVATE_NAMES, guest_dir_of};
use crate::rewind::Preview;
use crate::stage::HEADER;

/// Something that a user saved once: a word that was typed into a text, or the hash of another file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mark {
    Word(String),
    File([u8; 32]),
}

/// A machine, and the number of a space.
pub(crate) type FolderId = (usize, usize);

/// The marks in a folder, each with its path.
pub(crate) type Listing = BTreeSet<(Mark, String)>;

/// What is known of a mark.
#[derive(Clone, Debug, Default)]
pub(crate) struct Save {
    pub(crate) author: usize,
    pub(crate) space: usize,
    /// Where it was saved.
    pub(crate) path: String,
    /// All paths at which it was seen.
    pub(crate) paths: BTreeSet<String>,
    /// Whether a user has overwritten or deleted it.
    pub(crate) is_replaced: bool,
    /// Whether it was ignored when it was saved, and its user has not released it.
    pub(crate) is_private: bool,
    /// Whether all folders have been in sync since it was saved.
    pub(crate) is_scanned: bool,
    /// Whether it is in another directory that has a name of that of the guests, or was in theirs only before them.
    pub(crate) is_beside_guests: bool,
    /// Whether only its owner could read it when it was saved, and no user has changed its mode since.
    pub(crate) is_for_owner: bool,
    /// Whether a failing disk made it.
    pub(crate) is_damage: bool,
    /// The devices that its author had revoked before.
    pub(crate) hidden_from: BTreeSet<usize>,
    /// The folders from which cosync has taken it.
    pub(crate) taken_from: BTreeSet<FolderId>,
}

#[derive(Debug, Default)]
pub(crate) struct Model {
    pub(crate) saves: BTreeMap<Mark, Save>,
    pub(crate) listings: BTreeMap<FolderId, Listing>,
    /// The devices that each device has revoked in a space.
    pub(crate) revocations: BTreeMap<FolderId, BTreeSet<usize>>,
    /// The machines that were restored from a copy.
    pub(crate) restored: BTreeSet<usize>,
    /// The machines whose logs were damaged.
    pub(crate) salvaged: BTreeSet<usize>,
    /// The last file of each folder that was damaged just before its index was lost.
    pub(crate) unread_damage: BTreeMap<FolderId, String>,
    /// The machines that were copied while their space had no other member.
    pub(crate) backed_up_alone: BTreeSet<usize>,
    /// The bytes that damage has made of ignore files, which have no marks.
    pub(crate) damaged_rules: BTreeSet<Vec<u8>>,
    /// When the first guest was invited, and the saves that its directory did not have any more.
    before_guests: Option<(u64, BTreeSet<Mark>)>,
    /// The saved files that were in no folder and no conflict at the last rest, and have not been seen since.
    pub(crate) past: BTreeSet<Mark>,
    /// The same for each guest, by the last rest before its invitation.
    pub(crate) past_of_guests: BTreeMap<usize, BTreeSet<Mark>>,
    /// The directories of guests that each device has renamed.
    pub(crate) vacated: BTreeSet<(usize, String)>,
    /// Those of them that lived on, since that device has no history. Other members' files bring them back.
    pub(crate) lived_on: BTreeSet<(usize, String)>,
    /// Those that a restored disk has under their old names, until cosync has renamed them again.
    pub(crate) unvacated: BTreeSet<(usize, String)>,
    /// Whether a user has deleted that directory, or given one of its names to another.
    pub(crate) may_have_lost_guest_dir: bool,
    /// The machines on which a user has changed a directory that may have been ignored.
    pub(crate) changed_private_dirs: BTreeSet<usize>,
    /// The machines whose clocks were set back while they had such a directory.
    pub(crate) clocks_set_back: BTreeSet<usize>,
    /// The files of documents that users have edited since the last rest.
    pub(crate) edited_texts: BTreeSet<String>,
    /// The commits that users have removed without their working files.
    pub(crate) removed_commits: BTreeSet<u64>,
    /// How many paths users have removed.
    pub(crate) deletions: usize,
    /// Whether a machine was invited since the last rest.
    pub(crate) has_newcomer: bool,
    /// The guests that were invited since the last rest, each with its inviter.
    pub(crate) new_guests: BTreeMap<usize, usize>,
    /// The machines whose indexes were lost or restored since the last rest.
    pub(crate) without_index: BTreeSet<usize>,
    /// The commits that users have deleted, and those whose working files they have renamed without them.
    pub(crate) deleted_commits: BTreeSet<u64>,
    pub(crate) parted_commits: BTreeSet<u64>,
    /// The paths at which users of two machines have saved files with one size and time.
    pub(crate) twins: BTreeSet<String>,
    /// The names that the user of each machine has given by a rename since the last rest.
    pub(crate) new_names: BTreeSet<(usize, String)>,
    /// The first machine that has saved a file with each path, size and time.
    stats: BTreeMap<(String, u64, i64), usize>,
    /// The machines whose folders were restored or have no index, each with the life before its next start. What is
    /// missing then comes back, so a rename counts as a copy.
    pub(crate) unscanned_copies: BTreeSet<(usize, u32)>,
    /// The devices that have changed a file, by its name.
    editors: BTreeMap<String, BTreeSet<usize>>,
    /// Pairs of names that one file has had, in both orders.
    renames: BTreeSet<(String, String)>,
}

impl Model {
    /// Looks at a folder. All changes since the last look are those of cosync.
    pub(crate) fn observe(&mut self, folder: FolderId, vfs: &MemVfs) {
        for mark in self.update(folder, listing(vfs)) {
            self.saves.entry(mark).and_modify(|save| _ = save.taken_from.insert(folder));
        }
        for (mark, _) in self.listings[&folder].iter().filter(|_| folder.1 != GUEST_SPACE) {
            self.past_of_guests.values_mut().chain([&mut self.past]).for_each(|past| _ = past.remove(mark));
        }
        let has_left = |(node, dir): &(usize, String)| {
            folder == (*node, 0) && RelPath::new(&**dir).is_ok_and(|dir| vfs.stat(&dir).is_err())
        };
        self.vacated.extend(self.unvacated.extract_if(.., has_left));
        for dir in self.listings[&folder].iter().filter_map(|(_, path)| guest_dir_of(path)) {
            let key = (folder.0, dir.to_owned());
            if folder.1 == 0 && self.lived_on.remove(&key) {
                self.vacated.remove(&key);
            }
        }
    }

    /// Notes that another directory has got a name of the directory of guests.
    pub(crate) fn note_beside_guests(&mut self, folder: FolderId, dir: &str) {
        let inside = self
            .listings
            .get(&folder)
            .into_iter()
            .flatten()
            .filter(|(_, path)| guest_dir_of(path) == Some(dir));
        for (mark, _) in inside {
            let Some(save) = self.saves.get_mut(mark) else { continue };
            save.is_beside_guests |=
                save.paths.iter().filter_map(|path| guest_dir_of(path)).all(|it| it == dir);
        }
        self.may_have_lost_guest_dir = true;
    }

    /// Notes that a clock is set back. Its directories then seem to have changed after the next scans.
    pub(crate) fn note_earlier_clock(&mut self, node: usize) {
        let mut files = self.listings.iter().filter(|((of, _), _)| *of == node).flat_map(|(_, it)| it);
        if files.any(|(_, path)| private_dir_of(path).is_some()) {
            self.changed_private_dirs.insert(node);
            self.clocks_set_back.insert(node);
        }
    }

    /// Looks at a folder. All changes since the last look are those of its user.
    pub(crate) fn note_edit(&mut self, folder: FolderId, vfs: &MemVfs) {
        let (author, space) = folder;
        let now = listing(vfs);
        let before = self.listings.get(&folder).cloned().unwrap_or_default();
        for (mark, path) in now.symmetric_difference(&before) {
            self.note_editor(author, path);
            let hidden_from = self.revocations.get(&folder).cloned().unwrap_or_default();
            let is_private = is_ignored(vfs, path);
            if let Some(dir) = private_dir_of(path)
                && before.iter().any(|(_, it)| it.starts_with(dir))
            {
                self.changed_private_dirs.insert(author);
            }
            let is_of_guests = |(old, at): &(Mark, String)| {
                at == path
                    && self.saves.get(old).is_some_and(|it| !it.is_beside_guests && it.author != author)
            };
            self.lived_on.retain(|(node, dir)| {
                *node != author || !now.iter().any(|it| guest_dir_of(&it.1) == Some(dir))
            });
            let is_beside_guests = guest_dir_of(path)
                .is_some_and(|dir| self.vacated.contains(&(author, dir.to_owned())))
                && !before.iter().any(is_of_guests);
            let new = Save {
                author,
                space,
                path: path.clone(),
                is_private,
                is_beside_guests,
                is_for_owner: is_for_owner(vfs, path) == Some(true),
                hidden_from,
                ..Save::default()
            };
            // While a rename is under way, a folder may have a file twice, and its user may replace either.
            let copies = |listing: &Listing| listing.iter().filter(|(other, _)| other == mark).count();
            let save = self.saves.entry(mark.clone()).or_insert(new);
            save.is_beside_guests &= is_beside_guests;
            save.is_replaced |= copies(&now) < copies(&before);
            // If its user moves a file before any scan, no program can know that it was ignored.
            save.is_private &= save.is_scanned || is_private || !now.contains(&(mark.clone(), path.clone()));
        }
        for (_, path) in now.difference(&before).filter(|(_, path)| before.iter().all(|it| it.1 != *path)) {
            self.note_new_file(author, vfs, path);
        }
        self.update(folder, now);
    }

    fn note_new_file(&mut self, author: usize, vfs: &MemVfs, path: &str) {
        let Some(stat) = RelPath::new(path).ok().and_then(|path| vfs.stat(&path).ok()) else { return };
        let first = *self.stats.entry((path.to_owned(), stat.size, stat.mtime_ns)).or_insert(author);
        if first != author {
            self.twins.insert(path.to_owned());
        }
    }

    /// Notes that a guest is invited.
    pub(crate) fn note_guests(&mut self, unix_ms: u64) {
        let was_there =
            self.saves.iter().filter(|(_, save)| save.paths.iter().any(|it| guest_dir_of(it).is_some()));
        let gone =
            was_there.map(|(mark, _)| mark.clone()).filter(|mark| !self.is_with_guests(mark)).collect();
        self.before_guests.get_or_insert((unix_ms, gone));
    }

    /// Whether guests have or had a save, or any device has it in their directory.
    fn is_with_guests(&self, mark: &Mark) -> bool {
        let has_it = |((_, space), listing): (&FolderId, &Listing)| {
            listing
                .iter()
                .any(|(it, path)| it == mark && (*space == GUEST_SPACE || guest_dir_of(path).is_some()))
        };
        self.listings.iter().any(has_it)
            || self.saves[mark].taken_from.iter().any(|(_, space)| *space == GUEST_SPACE)
    }

    /// A rewind can give the directory of guests an old name back, or what it had before them.
    pub(crate) fn note_rewind(&mut self, preview: &Preview) {
        self.vacated.retain(|(_, dir)| preview.entries.iter().all(|entry| entry.path != *dir));
        let Some(&(invited_ms, _)) = self.before_guests.as_ref() else { return };
        // The statement that names their directory follows the invitation, once the host has caught up.
        self.may_have_lost_guest_dir |= preview.rewind.at_unix_ms <= invited_ms + 3_000;
        if preview.rewind.at_unix_ms <= invited_ms {
            self.keep_from_guests(true);
        }
    }

    /// A user who names a file may give it to guests. One who names their directory means only what they had.
    pub(crate) fn note_restore(&mut self, path: &str) {
        self.keep_from_guests(guest_dir_of(path) == Some(path));
    }

    /// Sets whether guests must not get the saves that their directory had lost before them.
    fn keep_from_guests(&mut self, is_kept: bool) {
        let gone = self.before_guests.iter().flat_map(|(_, gone)| gone);
        for mark in Vec::from_iter(gone.filter(|mark| !self.is_with_guests(mark)).cloned()) {
            self.saves.entry(mark).and_modify(|save| save.is_beside_guests = is_kept);
        }
    }

    pub(crate) fn note_editor(&mut self, node: usize, path: &str) {
        self.editors.entry(name(path).to_owned()).or_default().insert(node);
    }

    pub(crate) fn note_rename(&mut self, from: &str, to: &str) {
        self.renames.extend([(from, to), (to, from)].map(|(a, b)| (name(a).to_owned(), name(b).to_owned())));
    }

    /// Notes that the user of a machine has taken a name out of an ignore file.
    pub(crate) fn release(&mut self, node: usize, released: &str) {
        let is_named = |save: &Save| save.paths.iter().any(|path| path.split('/').any(|it| it == released));
        let saves = self.saves.values_mut().filter(|save| save.author == node && is_named(save));
        saves.for_each(|save| save.is_private = false);
    }

    /// Notes that a user has changed the mode of a file.
    pub(crate) fn note_chmod(&mut self, path: &str) {
        let marks = Vec::from_iter(
            self.saves.iter().filter(|(_, it)| self.concerns(path, it)).map(|(it, _)| it.clone()),
        );
        marks
            .into_iter()
            .for_each(|mark| _ = self.saves.entry(mark).and_modify(|it| it.is_for_owner = false));
    }

    /// Stores the listing of a folder. Returns the marks that have left it.
    fn update(&mut self, folder: FolderId, now: Listing) -> BTreeSet<Mark> {
        let before = self.listings.remove(&folder).unwrap_or_default();
        let mut gone: BTreeSet<Mark> = before.into_iter().map(|(mark, _)| mark).collect();
        for (mark, path) in &now {
            gone.remove(mark);
            let Some(save) = self.saves.get_mut(mark) else { continue };
            save.taken_from.remove(&folder);
            if save.paths.insert(path.clone()) {
                let first = save.path.clone();
                self.note_rename(&first, path);
            }
        }
        self.listings.insert(folder, now);
        gone
    }

    /// Returns all names that the file at a path may have had or got.
    pub(crate) fn names<'a>(&'a self, path: &'a str) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::new();
        let mut next = vec![name(path)];
        while let Some(name) = next.pop() {
            if names.insert(name) {
                next.extend(self.renames.iter().filter(|(from, _)| from == name).map(|(_, to)| to.as_str()));
            }
        }
        names
    }

    /// Returns whether a command for a file or directory may concern a save.
    pub(crate) fn concerns(&self, path: &str, save: &Save) -> bool {
        let names = self.names(path.trim_end_matches("/.git"));
        save.paths.iter().flat_map(|path| path.split('/')).any(|part| names.contains(name(part)))
    }

    /// The same, also for the other side of a conflict that has been renamed there.
    pub(crate) fn concerns_any_side(&self, path: &str, save: &Save) -> bool {
        self.saves.values().any(|side| side.paths.contains(&save.path) && self.concerns(path, side))
    }

    /// Returns the devices that may have changed a path, or renamed a directory above it.
    pub(crate) fn editors(&self, path: &str) -> BTreeSet<usize> {
        let names = path.split('/').flat_map(|part| self.names(part));
        names.filter_map(|name| self.editors.get(name)).flatten().copied().collect()
    }
}

/// Returns the marks in the bytes of a file. Scripts put a zero byte into each file that is not a text.
pub(crate) fn marks(bytes: &[u8]) -> Vec<Mark> {
    if bytes.len() >= HEADER && bytes.iter().all(|byte| *byte == 0) {
        // Power cuts can leave this of any file that a script writes, on several machines.
        return Vec::new();
    } else if bytes.contains(&0) {
        return vec![Mark::File(*blake3::hash(bytes).as_bytes())];
    }
    let words = bytes.split(|byte| !byte.is_ascii_alphanumeric()).filter(|word| word.starts_with(b"typed"));
    words.map(|word| Mark::Word(String::from_utf8_lossy(word).into_owned())).collect()
}

/// Returns whether an ignore file may name a path on some device. Folders may then differ in it.
pub(crate) fn may_be_ignored(path: &str) -> bool {
    path.split('/').any(|name| name == MOVED_OUT || PRIVATE_NAMES.contains(&name))
}

/// Returns the beginning of a path, up to the slash after a directory that an ignore file may name.
fn private_dir_of(path: &str) -> Option<&str> {
    path.match_indices('/').map(|(at, _)| &path[..=at]).find(|dir| may_be_ignored(dir))
}

/// Returns the last part of a path. The log of a database has the name of that database.
fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path).trim_end_matches("-wal")
}

/// Returns whether only its owner can read a file. `None` on a disk without modes.
pub(crate) fn is_for_owner(vfs: &MemVfs, path: &str) -> Option<bool> {
    let stat = vfs.stat(&RelPath::new(path).ok()?).ok().filter(|_| vfs.traits().has_modes)?;
    Some(stat.mode & 0o044 == 0)
}

fn listing(vfs: &MemVfs) -> Listing {
    let mut listing = Listing::new();
    for (path, (kind, _, bytes)) in vfs.contents() {
        let path = path.to_string();
        if kind == Kind::File && !path.contains(".git/") {
            listing.extend(marks(&bytes).into_iter().map(|mark| (mark, path.clone())));
        }
    }
    listing
}

/// Returns whether the ignore files above a path name a part of it. Scripts write only `name` and `!name`.
fn is_ignored(vfs: &MemVfs, path: &str) -> bool {
    let verdict = |file: String, name: &str| {
        let text = RelPath::new(file).ok().and_then(|file| vfs.get(&file))?;
        let text = String::from_utf8_lossy(&text);
        text.lines().rfind(|line| line.trim_start_matches('!') == name).map(|line| line == name)
    };
    let names = Vec::from_iter(path.split('/'));
    (0..names.len()).any(|at| {
        let mut nearest = (0..=at).rev().map(|depth| [&names[..depth], &[IGNORE_FILE]].concat().join("/"));
        nearest.find_map(|file| verdict(file, names[at])) == Some(true)
            || verdict(".cosync/ignore".to_owned(), names[at]) == Some(true)
    })
}
