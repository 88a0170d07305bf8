//! Decides which paths are not synced.
//!
//! Three kinds of ignore files apply, and each can exclude a path:
//!
//! - `.cosyncignore` in any directory. As in git, the nearest file with a matching pattern decides.
//! - The ignore files of shared folders around this one. Otherwise guests would get files that the
//!   outer folder excludes.
//! - `.cosync/ignore`, which only this device has. `syncthing` writes the rules of an `.stignore`
//!   there.
//!
//! No rule applies inside a git directory. That is ignored as a whole if the rules name it or its
//! `HEAD`, as `.git/*` does. The journals of an ignored database are ignored too.
//!
//! The list in `defaults` is weaker: it only keeps new paths out of the space. A path that the
//! space has is synced like any other. So older nodes, which lack the list, still agree with this
//! one about the content of the space. It does not keep out what git tracks.
//!
//! A path that was ignored stays so when its rule goes: see `private`.
//!
//! If an ignore file cannot be used, no change in its directory is sent.

mod copy;
mod defaults;
pub(crate) mod edits;
mod elsewhere;
mod file;
mod git_dirs;
mod git_index;
mod inherited;
mod lapsed;
mod lost;
mod patterns;
mod private;
mod syncthing;
mod tracked;
mod untraced;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub use crate::values::{IGNORE_FILE, LOCAL_IGNORE_FILE, RESERVED, is_ignore_file, is_reserved};
pub use defaults::DEFAULT_LIST;
pub(crate) use defaults::{Listed, SHARED_MEMORY};
pub use file::{outer_rules, rules_above};
pub(crate) use git_index::GitEntry;
pub use git_index::{GitIndex, read_git_index};
pub use patterns::Patterns;
pub use syncthing::{StignoreError, take_over_stignore};
pub(crate) use tracked::{index_of, visit_index};

use crate::disk::{DirVfs, Vfs, stubs};
use crate::index::Index;
use crate::values::names::database_of;
use crate::values::{Content, IndexError, Kind, RelPath, VfsError};
use edits::{Edit, is_placed};
use file::{Fault, File, OF_DEVICE, read, seen_key, text_of, undamaged};
use git_dirs::{DOT_GIT, GitDirs, HEAD, above, name_of};
use lapsed::Lapsed;
use patterns::{has_alternatives, steps};
use private::Private;
use tracked::Tracked;
use untraced::Untraced;

/// The key in the index for [`Files::encode`] of the rules by which the folder was last scanned.
const RULES: &str = "ignore rules";
/// The key in the index for [`IgnoreRules::braced`].
const BRACED: &str = "ignore lines with braces";
/// The key in the index that is set once a scan has taken git directories whole.
const WHOLE: &str = "git directories are whole";

/// The key in the index that marks [`IgnoreRules::lacks_former`].
const LACKS_FORMER: &str = "lacks former rules";

/// Returns whether the ignore files of the folder at `dir` may name one of these paths. Each comes
/// with whether it is a directory.
pub fn ignores_any(dir: &Path, paths: &[(RelPath, bool)]) -> bool {
    let (Ok(vfs), mut rules) = (DirVfs::open(dir), IgnoreRules::default()) else { return true };
    rules.set_outer(outer_rules(dir));
    let dirs = paths.iter().flat_map(|(path, _)| above(path.as_bytes()));
    let dirs: BTreeSet<&[u8]> = dirs.chain([&[][..], RESERVED.as_bytes()]).collect();
    for dir in dirs {
        rules.load(&vfs, None, dir);
        rules.git_dirs.check(&vfs, None, dir);
    }
    paths.iter().any(|(path, is_dir)| rules.is_stopped(path) || rules.ignores_at_any_depth(path, *is_dir))
}

/// The ignore rules of a folder.
#[derive(Debug, Default)]
pub(crate) struct IgnoreRules {
    now: Files,
    /// The rules by which the folder was last scanned.
    former: Files,
    /// Whether `now` has changed since then.
    is_changed: bool,
    /// Whether `now` has changed for paths that the scan under way does not visit any more.
    is_scan_due: bool,
    /// The lines with `{a,b}` that the folder had before an upgrade. Older versions read them as
    /// alternatives. They keep that meaning here, or the upgrade would send private files.
    braced: BTreeSet<String>,
    git_dirs: GitDirs,
    tracked: Tracked,
    private: Private,
    copy: copy::IgnoredCopy,
    pub(crate) untraced: Untraced,
    pub(crate) elsewhere: elsewhere::Elsewhere,
    lapsed: Lapsed,
    /// By the keys of [`Files::inner`].
    edits: BTreeMap<Vec<u8>, Edit>,
    /// See [`Renames::rules_saved_ns`](crate::disk::watch::Renames::rules_saved_ns).
    saved_ns: BTreeMap<RelPath, i64>,
    /// Whether the last scan was one of an older version, whose rules applied inside git directories.
    has_cut_git_dirs: bool,
    /// Whether there was a last scan.
    was_scanned: bool,
    /// True from the creation of the index until its first full scan ends. Meanwhile an ignore file may be from
    /// any device, so it releases no private file.
    lacks_former: bool,
}

/// All ignore files of a folder.
#[derive(Clone, Debug, Default)]
struct Files {
    /// The files in the folder, by their directory. The top is the empty path, and the file of this
    /// device is at `.cosync`.
    inner: BTreeMap<Vec<u8>, File>,
    /// The files above the folder, the nearest first, each with the path from there to the folder.
    outer: Vec<(RelPath, File)>,
}

impl IgnoreRules {
    /// Loads the rules of the last scan, and reads their files again.
    pub(crate) fn open(vfs: &impl Vfs, index: &mut Index) -> Result<Self, IndexError> {
        let stored = index.meta(RULES)?;
        let braced = match index.meta(BRACED)? {
            Some(lines) => lines,
            None => {
                let text = String::from_utf8_lossy(stored.as_deref().unwrap_or_default());
                let lines: Vec<&str> =
                    text.split(['\n', '\r', '\0']).filter(|it| has_alternatives(it)).collect();
                index.put_meta(BRACED, lines.join("\n").as_bytes())?;
                lines.join("\n").into_bytes()
            }
        };
        let braced = String::from_utf8_lossy(&braced).lines().map(str::to_owned).collect();
        let former = Files::decode(stored.as_deref().unwrap_or_default(), &braced);
        let mut rules = Self {
            now: former.clone(),
            former,
            braced,
            private: Private::load(vfs, index)?,
            untraced: Untraced::load(index)?,
            lacks_former: stored.is_none() || index.meta(LACKS_FORMER)?.is_some(),
            ..Self::default()
        };
        rules.refresh_known(vfs, index, true);
        rules.has_cut_git_dirs = index.meta(WHOLE)?.is_none();
        rules.is_changed |= rules.has_cut_git_dirs;
        if stored.is_none() {
            rules.is_changed = true;
            rules.save(vfs, index)?;
            index.put_meta(LACKS_FORMER, &[])?;
        }
        rules.was_scanned = !index.page(&[], 1)?.is_empty();
        Ok(rules)
    }

    /// Reads the rules for a new scan. Returns whether that scan must cover the whole folder.
    pub(crate) fn begin_scan(&mut self, vfs: &impl Vfs, index: &mut Index, is_full: bool) -> bool {
        self.refresh_known(vfs, index, is_full);
        self.is_scan_due = false;
        self.untraced.begin_scan(is_full || self.is_changed);
        is_full || self.is_changed
    }

    /// Returns whether the scan under way must go through the whole folder once more.
    pub(crate) fn take_scan_due(&mut self) -> bool {
        std::mem::take(&mut self.is_scan_due)
    }

    /// Notes that a scan has applied the present rules. Returns whether the index has changed.
    pub(crate) fn save(&mut self, vfs: &impl Vfs, index: &mut Index) -> Result<bool, IndexError> {
        if self.is_changed {
            index.put_meta(RULES, &self.now.encode())?;
            index.put_meta(WHOLE, &[])?;
            (self.former, self.has_cut_git_dirs) = (self.now.clone(), false);
        }
        self.lapsed = Lapsed::default();
        self.elsewhere.end_scan();
        self.was_scanned = true;
        if !self.untraced.has_recent_exit() {
            self.private.forget_renamed(vfs);
        }
        Ok(self.private.save(vfs, index)? | std::mem::take(&mut self.is_changed))
    }

    /// Notes that a full scan has met all ignore files. Returns whether the index has changed.
    pub(crate) fn end_full_scan(&mut self, index: &mut Index) -> Result<bool, IndexError> {
        Ok(std::mem::take(&mut self.lacks_former) && index.take_meta(LACKS_FORMER)?.is_some())
    }

    /// Reads the ignore file of a directory whose entries a scan is about to compare.
    pub(crate) fn enter(&mut self, vfs: &impl Vfs, index: &mut Index, dir: Option<&RelPath>, has_file: bool) {
        let dir = dir.map_or(&[][..], RelPath::as_bytes);
        if has_file || self.now.inner.contains_key(dir) {
            self.refresh(vfs, index, dir);
        }
    }

    /// Reads the ignore files that apply to a path.
    pub(crate) fn refresh_above(&mut self, vfs: &impl Vfs, index: &mut Index, path: &RelPath) {
        self.is_scan_due |= self.refresh(vfs, index, b"");
        self.is_scan_due |= self.git_dirs.find_up_to(vfs, Some(index), path.as_bytes());
        for dir in above(path.as_bytes()) {
            if self.now.ignores(dir, true) {
                break;
            }
            self.is_scan_due |= self.refresh(vfs, index, dir);
        }
    }

    /// Reads an ignore file that cosync has just written, moved or removed.
    pub(crate) fn note_placed(&mut self, vfs: &impl Vfs, index: &mut Index, file: &RelPath) {
        self.refresh_above(vfs, index, file);
        self.edits.remove(above(file.as_bytes()).last().unwrap_or_default());
    }

    /// Checks whether a listed directory is a git directory, before the rules decide about it.
    pub(crate) fn check_dir(&mut self, vfs: &impl Vfs, index: &mut Index, dir: &RelPath) {
        self.git_dirs.check(vfs, Some(index), dir.as_bytes());
    }

    /// Finds the git directory around a path that no scan may have visited.
    pub(crate) fn find_git_dir(&mut self, vfs: &impl Vfs, index: &mut Index, path: &RelPath) {
        self.git_dirs.find_up_to(vfs, Some(index), path.as_bytes());
    }

    /// Notes content that is about to be written. It may make a git directory of the one around it.
    pub(crate) fn expect(&mut self, path: &RelPath, content: &Content) {
        if matches!(content, Content::File { .. }) {
            self.git_dirs.expect(path);
        }
    }

    /// Reads the files of the top and those with a fault again, or all known files.
    fn refresh_known(&mut self, vfs: &impl Vfs, index: &mut Index, is_all: bool) {
        let due = self.now.inner.iter().filter(|(_, file)| is_all || file.fault.is_some());
        let mut dirs: BTreeSet<Vec<u8>> = due.map(|(dir, _)| dir.clone()).collect();
        dirs.extend([Vec::new(), RESERVED.into()]);
        for dir in dirs {
            self.refresh(vfs, index, &dir);
        }
    }

    fn refresh(&mut self, vfs: &impl Vfs, index: &mut Index, dir: &[u8]) -> bool {
        let before = self.now.inner.get(dir).cloned().unwrap_or_default();
        if !self.load(vfs, Some(index), dir) {
            return false;
        }
        let read_from = self.now.inner.get(dir).and_then(|file| file.read_from);
        let was_placed =
            file_in(dir).zip(read_from).is_some_and(|(path, stat)| is_placed(index, &path, &stat));
        // A file that a scan meets for the first time may have been there all along.
        if was_placed || !before.text.is_empty() {
            self.lapsed.note(dir, before.clone());
        }
        if was_placed || self.lacks_former {
            self.edits.remove(dir);
        } else {
            self.edits.entry(dir.to_vec()).or_insert_with(|| Edit::new(index, dir, before, read_from));
        }
        true
    }

    /// Reads the ignore file of a directory, unless it is unchanged.
    /// Returns whether the rules or the fault have changed.
    fn load(&mut self, vfs: &impl Vfs, index: Option<&mut Index>, dir: &[u8]) -> bool {
        let Some(path) = file_in(dir) else { return false };
        let known = self.now.inner.get(dir);
        let stat = stubs::stat(vfs, &path);
        let text = match stat {
            Ok(stat) if known.is_some_and(|file| file.read_from == Some(stat)) => return false,
            Ok(stat) if stat.kind != Kind::File => Err(Fault::NotFile),
            Ok(stat) => match (read(vfs, &path).map_err(Fault::from).and_then(|it| text_of(&it)), index) {
                (Ok(text), Some(index)) => undamaged(index, &path, &stat, text),
                (text, _) => text,
            },
            // Nothing else in the directory can be read either.
            Err(VfsError::Denied | VfsError::Protected | VfsError::OtherFileSystem)
                if !vfs.is_listed(&path) =>
            {
                return false;
            }
            Err(VfsError::NotLocal) if path.parent().is_some_and(|dir| vfs.stat(&dir).is_err()) => {
                return false;
            }
            Err(VfsError::NotFound | VfsError::NotDirectory | VfsError::NameTooLong) => match known {
                None => return false,
                Some(_) => {
                    let _ = index.map(|index| index.take_meta(&seen_key(&path)));
                    self.now.inner.remove(dir);
                    self.is_changed = true;
                    return true;
                }
            },
            Err(error) => Err(error.into()),
        };
        let file = self.now.inner.entry(dir.to_vec()).or_default();
        let is_other = file.update(text, &self.braced);
        // An error of the disk may end without a change of the file.
        file.read_from = stat.ok().filter(|_| !matches!(file.fault, Some(Fault::Disk(_))));
        self.is_changed |= is_other;
        is_other
    }

    /// Sets the ignore files above the folder, each with the path from there to the folder.
    pub(crate) fn set_outer(&mut self, mut outer: Vec<(RelPath, Vec<u8>)>) {
        outer.sort_by_key(|(place, _)| place.as_bytes().len());
        let mut before: BTreeMap<RelPath, File> = self.now.outer.drain(..).collect();
        let mut is_other = false;
        for (place, bytes) in outer {
            let mut file = before.remove(&place).unwrap_or_default();
            is_other |= file.update(text_of(&bytes), &self.braced);
            self.now.outer.push((place, file));
        }
        if is_other || !before.is_empty() {
            (self.is_changed, self.is_scan_due) = (true, true);
        }
    }

    /// Returns whether an ignore file names a path. Does not check the directories above it.
    pub(crate) fn ignores(&self, path: &RelPath, is_dir: bool) -> bool {
        let path = path.as_bytes();
        self.private.has(path, is_dir)
            || self.git_dirs.around(path).is_none() && self.names(&self.now, path, is_dir)
    }

    /// Returns whether an ignore file names a path, or a directory above it.
    pub(crate) fn ignores_at_any_depth(&self, path: &RelPath, is_dir: bool) -> bool {
        self.covers(&self.now, path, is_dir)
    }

    /// The same as [`Self::ignores_at_any_depth`], by the rules of the last scan.
    pub(crate) fn ignored_before(&self, path: &RelPath, is_dir: bool) -> bool {
        let was_cut =
            || steps(path.as_bytes(), is_dir).any(|(path, is_dir)| self.former.ignores(path, is_dir));
        self.covers(&self.former, path, is_dir) || self.has_cut_git_dirs && was_cut()
    }

    /// The same for a new path, once the directory `from` has taken its ignore files to `to`.
    pub(crate) fn ignores_after_move(&self, [from, to]: [&RelPath; 2], path: &RelPath, is_dir: bool) -> bool {
        let file = |dir: &[u8]| {
            let old = RelPath::new(dir).ok().filter(|dir| to.holds(dir)).and_then(|dir| dir.moved(to, from));
            Some((dir.to_vec(), self.now.inner.get(old.as_ref().map_or(dir, RelPath::as_bytes))?.clone()))
        };
        let inner = above(path.as_bytes()).chain([&[][..], RESERVED.as_bytes()]).filter_map(file).collect();
        self.covers(&Files { inner, outer: self.now.outer.clone() }, path, is_dir)
    }

    /// Whether such a move keeps a path ignored, or keeps it synced.
    pub(crate) fn is_alike_after_move(&self, [from, to]: [&RelPath; 2], old: &RelPath, is_dir: bool) -> bool {
        let is_head = |dir: &[u8]| old.as_bytes() == [dir, b"/", HEAD].concat();
        let is_judged = self.git_dirs.around(old.as_bytes()).is_none_or(is_head);
        let is_alike =
            |new| self.ignores_at_any_depth(old, is_dir) == self.ignores_after_move([from, to], &new, is_dir);
        !is_judged || old.moved(from, to).is_some_and(is_alike)
    }

    pub(crate) fn is_in_git_dir(&self, path: &RelPath) -> bool {
        self.git_dirs.around(path.as_bytes()).is_some()
    }

    /// Returns whether a path or a directory above it is private, or named by some files.
    fn covers(&self, files: &Files, path: &RelPath, is_dir: bool) -> bool {
        let path = path.as_bytes();
        let (named, is_named_dir) = self.git_dirs.around(path).map_or((path, is_dir), |dir| (dir, true));
        steps(path, is_dir).any(|(path, is_dir)| self.private.has(path, is_dir))
            || steps(named, is_named_dir).any(|(path, is_dir)| self.names(files, path, is_dir))
    }

    /// Returns whether some files name a path, the `HEAD` of a git directory there, or the database of a journal.
    fn names(&self, files: &Files, path: &[u8], is_dir: bool) -> bool {
        files.ignores(path, is_dir)
            || is_dir && self.git_dirs.has(path) && files.ignores(&[path, b"/", HEAD].concat(), false)
            || !is_dir && database_of(path).is_some_and(|it| files.ignores(it.as_bytes(), false))
    }

    /// Returns why the default list names a path or a directory above it. `None` also if a
    /// `!pattern` overrides that, or if git tracks the path.
    pub(crate) fn listed(&mut self, vfs: &impl Vfs, path: &RelPath, is_dir: bool) -> Option<Listed> {
        let (path, git_dir) = (path.as_bytes(), self.git_dirs.around(path.as_bytes()));
        let is_inside = |step: &[u8]| git_dir.is_some_and(|dir| step.len() > dir.len());
        // A `.git` goes with its working tree, which may be a submodule in a listed directory.
        let own = git_dir.unwrap_or(path);
        let owner = if name_of(own) == DOT_GIT { above(own).last().unwrap_or(own) } else { path };
        steps(path, is_dir).find_map(|(step, is_dir)| {
            let listed = match is_inside(step) {
                true => defaults::names_in_git_dir(step, is_dir),
                false => defaults::names(vfs, step, is_dir),
            };
            listed
                .filter(|_| self.now.verdict(step, is_dir).or(self.now.outer_verdict(step, is_dir)).is_none())
                .filter(|_| is_inside(step) || !self.tracked.has(vfs, owner))
        })
    }

    /// Returns whether something that the default list names is at a path.
    pub(crate) fn has_listed(&mut self, vfs: &impl Vfs, path: &RelPath) -> bool {
        vfs.stat(path).is_ok_and(|stat| self.listed(vfs, path, stat.kind == Kind::Dir).is_some())
    }

    /// Returns the working trees in which git may track other paths after a change of this file.
    /// `None` is the whole folder.
    pub(crate) fn trees_changed_by(&self, file: &RelPath) -> Vec<Option<RelPath>> {
        self.tracked.changed_by(file)
    }

    /// Returns whether a change at a path must stay here, because an ignore file cannot be used.
    /// Ignore files are still synced, so that any device can correct them.
    pub(crate) fn is_stopped(&self, path: &RelPath) -> bool {
        let inner = self.now.above(path.as_bytes()).map(|(file, _)| file).chain(self.now.local());
        let mut files = inner.chain(self.now.outer.iter().map(|(_, file)| file));
        files.any(|file| file.fault.is_some()) && !is_ignore_file(path)
    }

    /// Returns the ignore files whose bytes have changed without an edit.
    pub(crate) fn damaged_files(&self) -> Vec<RelPath> {
        let damaged = self.now.inner.iter().filter(|(_, file)| file.fault == Some(Fault::Damaged));
        damaged.filter_map(|(dir, _)| file_in(dir)).filter(|path| !is_reserved(path)).collect()
    }

    /// Returns the number of lines that are not patterns.
    pub(crate) fn bad_lines(&self) -> usize {
        self.now.inner.values().map(|file| file.bad_lines).sum()
    }

    /// Returns a warning for the user about one ignore file. Faults come before doubtful lines.
    pub(crate) fn notice(&self) -> Option<String> {
        let inner = self.now.inner.iter().filter_map(|(dir, file)| {
            let notice = file.notice(&file_in(dir)?.to_string())?;
            let is_unused = RelPath::new(&**dir).is_ok_and(|dir| self.ignores_at_any_depth(&dir, true));
            (file.fault.is_some() && dir == RESERVED.as_bytes() || !is_unused).then_some((file, notice))
        });
        let outer =
            self.now.outer.iter().filter(|(_, file)| file.fault.is_some()).filter_map(|(place, file)| {
                let up = "../".repeat(place.components().count() - usize::from(is_reserved(place)));
                Some((
                    file,
                    file.notice(&(up + if is_reserved(place) { LOCAL_IGNORE_FILE } else { IGNORE_FILE }))?,
                ))
            });
        let worst = inner.chain(outer).min_by_key(|(file, _)| file.fault.is_none());
        worst.map(|(_, notice)| notice)
    }
}

fn verdict_from_outside((place, file): &(RelPath, File), path: &[u8], is_dir: bool) -> Option<bool> {
    let place = place.as_bytes().strip_prefix(OF_DEVICE).unwrap_or(place.as_bytes());
    file.patterns.verdict(&[place, b"/", path].concat(), is_dir)
}

impl Files {
    fn ignores(&self, path: &[u8], is_dir: bool) -> bool {
        let shared = self.outer_verdict(path, is_dir);
        let is_local = |file: &(RelPath, File)| {
            is_reserved(&file.0) && verdict_from_outside(file, path, is_dir) == Some(true)
        };
        // A rule of this device, such as `*`, must not keep out the rules of the space.
        let local = self.local().filter(|_| !path.ends_with(IGNORE_FILE.as_bytes()));
        let local = local.and_then(|file| file.patterns.verdict(path, is_dir));
        [self.verdict(path, is_dir), local, shared].contains(&Some(true)) || self.outer.iter().any(is_local)
    }

    /// Returns the verdict of the nearest `.cosyncignore` in the folder that has one.
    fn verdict(&self, path: &[u8], is_dir: bool) -> Option<bool> {
        self.above(path).find_map(|(file, rest)| file.patterns.verdict(rest, is_dir))
    }

    /// The same for those above the folder.
    fn outer_verdict(&self, path: &[u8], is_dir: bool) -> Option<bool> {
        let mut shared = self.outer.iter().filter(|(place, _)| !is_reserved(place));
        shared.find_map(|file| verdict_from_outside(file, path, is_dir))
    }

    /// Returns each `.cosyncignore` above a path, the nearest first, with the path from there.
    fn above<'a>(&'a self, path: &'a [u8]) -> impl Iterator<Item = (&'a File, &'a [u8])> {
        let slashes = path.iter().enumerate().rev().filter(|(_, byte)| **byte == b'/');
        let splits = slashes.filter_map(|(at, _)| Some((path.get(..at)?, path.get(at + 1..)?)));
        splits.chain([(&[][..], path)]).filter_map(|(dir, rest)| Some((self.inner.get(dir)?, rest)))
    }

    fn local(&self) -> Option<&File> {
        self.inner.get(RESERVED.as_bytes())
    }

    /// Joins these parts by NUL: the text of the top file, then the place and the text of each
    /// other file. The place of a file in the folder is `/` and its directory.
    fn encode(&self) -> Vec<u8> {
        let mut bytes = self.inner.get(&[][..]).map_or(Vec::new(), |top| top.text.as_bytes().to_vec());
        let outer = self.outer.iter().map(|(place, file)| ("", place.as_bytes(), file));
        let nested = self.inner.iter().filter(|(dir, _)| !dir.is_empty());
        for (sign, place, file) in outer.chain(nested.map(|(dir, file)| ("/", &**dir, file))) {
            bytes.extend([&[0], sign.as_bytes(), place, &[0], file.text.as_bytes()].concat());
        }
        bytes
    }

    fn decode(bytes: &[u8], braced: &BTreeSet<String>) -> Self {
        let parts: Vec<&[u8]> = [&b"/"[..]].into_iter().chain(bytes.split(|&byte| byte == 0)).collect();
        let mut files = Self::default();
        for [place, text] in parts.as_chunks::<2>().0.iter().filter(|[_, text]| !text.is_empty()) {
            let file = File::parse(&String::from_utf8_lossy(text), braced);
            match place.strip_prefix(b"/") {
                Some(dir) => drop(files.inner.insert(dir.to_vec(), file)),
                None => files.outer.extend(RelPath::new(*place).map(|place| (place, file))),
            }
        }
        files
    }
}

/// Returns the path of the ignore file for a key of [`Files::inner`].
fn file_in(dir: &[u8]) -> Option<RelPath> {
    match dir {
        [] => RelPath::new(IGNORE_FILE),
        _ if dir == RESERVED.as_bytes() => RelPath::new(LOCAL_IGNORE_FILE),
        _ => RelPath::new([dir, b"/", IGNORE_FILE.as_bytes()].concat()),
    }
    .ok()
}
