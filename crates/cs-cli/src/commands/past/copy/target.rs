//! The directory of a copy. Unfinished work is in its `.cosync/copy`, so the same command can continue.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use cs_client::other_version;
use cs_folder::{RESERVED, RelPath};
use cs_proto::api::{Obstacle, PastEntry, Problem, ProblemCode};

use super::file::{Part, Step, is_same, unwritable};
use crate::commands::past::content::decoded;
use crate::system;

/// The file with the time of an unfinished copy: in Unix milliseconds, and as it was typed.
const TIME: &str = "time";

fn work_in(dir: &Path) -> PathBuf {
    dir.join(RESERVED).join("copy")
}

fn is_empty(dir: &Path) -> bool {
    !fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

/// Fails unless a directory is missing or empty, or has an unfinished copy of the same time.
/// Returns that time.
pub(crate) fn check_free(dir: &Path, typed: &str) -> Result<Option<u64>, Problem> {
    let text = fs::read_to_string(work_in(dir).join(TIME)).unwrap_or_default();
    // A copy may have been killed before it wrote its time, or go to the top of a new disk.
    let is_harmless = |it: fs::DirEntry| {
        it.file_name() == "lost+found" || it.file_name() == RESERVED && work_in(dir).is_dir()
    };
    let what = match text.split_once(' ') {
        Some((unix_ms, same)) if same == typed => return Ok(unix_ms.parse().ok()),
        Some((_, other)) => {
            format!("{} has an unfinished copy, which `--at {other}` continues.", dir.display())
        }
        None if fs::read_dir(dir).into_iter().flatten().flatten().all(is_harmless) => return Ok(None),
        None => format!("{} is not empty.", dir.display()),
    };
    Err(Problem::new(ProblemCode::Usage, what, "Name a new or empty directory."))
}

/// Removes what a copy needs to continue.
pub(crate) fn forget(dir: &Path) {
    // The copy is whole, whether or not this works.
    let _ = fs::remove_dir_all(work_in(dir)).and_then(|()| fs::remove_dir(dir.join(RESERVED)));
}

pub(super) struct Target {
    dir: PathBuf,
    /// The time of the copy. If it continues, `2h` still means what it has meant at first.
    pub(super) unix_ms: u64,
    is_continued: bool,
    is_new: bool,
}

impl Target {
    pub(super) fn open(dir: &Path, typed: &str, unix_ms: u64) -> Result<Self, Problem> {
        let (begun, is_new, work) = (check_free(dir, typed)?, !dir.exists(), work_in(dir));
        if begun.is_none() {
            fs::create_dir_all(dir.join(RESERVED))
                .and_then(|()| if work.exists() { Ok(()) } else { system::create_dir(&work, 0o700) })
                .and_then(|()| fs::write(work.join(TIME), format!("{unix_ms} {typed}")))
                .map_err(|error| unwritable(dir, &error))?;
        }
        Ok(Self {
            dir: dir.to_owned(),
            unix_ms: begun.unwrap_or(unix_ms),
            is_continued: begun.is_some(),
            is_new,
        })
    }

    /// Returns the stage of one round. Each has its own, so that no two states of a group mix.
    pub(super) fn stage(&self, round: usize) -> Stage {
        let (dir, groups) = (self.dir.clone(), work_in(&self.dir).join(format!("groups-{round}")));
        let places = Places { dir, groups, is_continued: self.is_continued };
        Stage { places, tops: BTreeMap::new(), torn: BTreeSet::new() }
    }

    pub(super) fn close(self) {
        forget(&self.dir);
        if self.is_new {
            // This fails unless nothing was copied.
            let _ = fs::remove_dir(&self.dir);
        }
    }
}

/// Where the entries of a round go.
#[derive(Clone)]
pub(super) struct Places {
    dir: PathBuf,
    /// Groups are put together here.
    groups: PathBuf,
    is_continued: bool,
}

impl Places {
    pub(super) fn work(&self) -> PathBuf {
        work_in(&self.dir)
    }

    /// Creates a directory or link, or finds the place for a file.
    pub(super) fn begin(&self, entry: &PastEntry) -> Result<Step, Problem> {
        let path = RelPath::new(entry.step.path()).map_err(|_| other_version())?;
        if let Some(why) = entry.obstacle.or((!system::can_hold(&path)).then_some(Obstacle::Unsupported)) {
            return Ok(Step::Skipped(why));
        }
        let root = entry.group.as_ref().and_then(|root| RelPath::new(root.as_str()).ok());
        let is_placed = root.is_some_and(|root| is_taken(&root.place_in(&self.dir)));
        let place = path.place_in(if entry.group.is_some() && !is_placed { &self.groups } else { &self.dir });
        if is_below_link(&path, &self.dir) || is_below_link(&path, &self.groups) {
            return Ok(Step::Skipped(Obstacle::Occupied));
        }
        if let Ok(there) = place.symlink_metadata() {
            let is_done = (self.is_continued || there.is_dir()) && is_same(&there, entry);
            return Ok(if is_done { Step::Done } else { Step::Skipped(Obstacle::Occupied) });
        }
        if is_placed {
            return Ok(Step::Skipped(Obstacle::Occupied));
        }
        let failed = |error| unwritable(&place, &error);
        place.parent().map_or(Ok(()), fs::create_dir_all).map_err(failed)?;
        let created = match entry.kind.as_deref() {
            Some("directory") => system::create_dir(&place, entry.mode),
            Some("link") => system::create_link(&decoded(&entry.base64)?, &place),
            _ => return Ok(Step::File(Part::new(&self.work(), entry, place))),
        };
        match created {
            Err(error) if error.kind() == ErrorKind::Unsupported => Ok(Step::Skipped(Obstacle::Unsupported)),
            other => other.map(|()| Step::Done).map_err(failed),
        }
    }
}

fn is_taken(place: &Path) -> bool {
    place.symlink_metadata().is_ok_and(|it| !it.is_dir() || !is_empty(place))
}

/// A member could write a link and a file below it, to reach a place outside the directory.
fn is_below_link(path: &RelPath, dir: &Path) -> bool {
    let place = path.place_in(dir);
    let mut parents = place.ancestors().take(path.components().count()).skip(1);
    parents.any(|parent| parent.symlink_metadata().is_ok_and(|it| !it.is_dir()))
}

/// The groups of a round, until they are moved to their real names.
pub(super) struct Stage {
    pub(super) places: Places,
    /// The outermost paths of each group.
    tops: BTreeMap<String, BTreeSet<RelPath>>,
    /// The files and groups of which something was not written.
    torn: BTreeSet<String>,
}

impl Stage {
    pub(super) fn note(&mut self, entry: &PastEntry, has_failed: bool) {
        self.torn.extend(has_failed.then(|| super::unit(entry).clone()));
        if let (Some(root), Ok(path)) = (&entry.group, RelPath::new(entry.step.path())) {
            let depth = root.split('/').count();
            let top = path.ancestors().find(|it| it.components().count() == depth);
            let top = top.filter(|_| Path::new(&entry.path).starts_with(root)).unwrap_or(path);
            self.tops.entry(root.clone()).or_default().insert(top);
        }
    }

    pub(super) fn is_torn(&self, root: &str) -> bool {
        self.torn.contains(root)
    }

    pub(super) fn place_whole(&self) -> Result<(), Problem> {
        let mut whole = self.tops.iter().filter(|(root, _)| !self.is_torn(root));
        whole.try_for_each(|(_, tops)| self.place(tops, "").map(drop))
    }

    /// Gives incomplete groups a name under which no program takes them for whole. Returns their roots.
    pub(super) fn set_aside(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<String>, Problem> {
        let mut roots = Vec::new();
        for (root, tops) in self.tops.iter().filter(|(root, _)| self.is_torn(root) && is_wanted(root)) {
            roots.extend(self.place(tops, "incomplete")?.then(|| root.clone()));
        }
        Ok(roots)
    }

    /// Returns whether anything was moved. A database has a shorter name than its journal, and so comes last.
    fn place(&self, tops: &BTreeSet<RelPath>, extension: &str) -> Result<bool, Problem> {
        let (Places { dir, groups, .. }, mut has_moved) = (&self.places, false);
        for top in tops.iter().rev().filter(|top| !is_below_link(top, dir)) {
            let (staged, place) = (top.place_in(groups), top.place_in(dir).with_added_extension(extension));
            if staged.symlink_metadata().is_ok() && !is_taken(&place) {
                move_to(&staged, &place).map_err(|error| unwritable(&place, &error))?;
                has_moved = true;
            }
        }
        Ok(has_moved)
    }
}

fn move_to(staged: &Path, place: &Path) -> io::Result<()> {
    // Windows renames nothing onto an empty directory.
    let _ = fs::remove_dir(place);
    place.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::rename(staged, place)
}
