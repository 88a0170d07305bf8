//! Finds the files of a folder that programs have open. If such a file were freed or replaced, later
//! writes to it would be lost.
//!
//! The source is `/proc` (proc_pid_fd(5), proc_pid_maps(5)). So this finds nothing on systems other
//! than Linux, and only root sees the programs of other users.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::RelPath;

/// A list is used for this many times as long as it took to make. That bounds the cost of freeing
/// many files.
const REUSE_FACTOR: u32 = 4;

/// The open files below a directory.
#[derive(Debug)]
pub struct OpenFiles<'a> {
    dir: &'a Path,
    paths: BTreeSet<PathBuf>,
    stale_at: Instant,
}

impl<'a> OpenFiles<'a> {
    /// Creates the list. It is filled at the first question.
    pub fn below(dir: &'a Path) -> Self {
        Self { dir, paths: BTreeSet::new(), stale_at: Instant::now() }
    }

    /// Returns whether a program has a file open.
    pub fn contains(&mut self, path: &RelPath) -> bool {
        let began_at = Instant::now();
        if self.stale_at <= began_at {
            let dir = self.dir.canonicalize().unwrap_or_else(|_| self.dir.to_owned());
            let processes = entries("/proc").filter_map(|it| it.file_name()?.to_str()?.parse().ok());
            let open = processes.flat_map(files_of);
            self.paths = open.filter_map(|path| Some(path.strip_prefix(&dir).ok()?.to_owned())).collect();
            self.stale_at = Instant::now() + began_at.elapsed() * REUSE_FACTOR;
        }
        self.paths.contains(Path::new(OsStr::from_bytes(path.as_bytes())))
    }
}

/// Returns the files that a process has opened or mapped, except those that the node itself reads.
fn files_of(process: u32) -> Vec<PathBuf> {
    let is_other = process != std::process::id();
    let writes = |link: &PathBuf| link.symlink_metadata().is_ok_and(|it| !it.permissions().readonly());
    let links = entries(format!("/proc/{process}/fd")).filter(|link| is_other || writes(link));
    let maps = fs::read(format!("/proc/{process}/maps")).unwrap_or_default();
    let mapped = maps.split(|byte| *byte == b'\n').filter_map(|line| {
        let path = line.get(line.iter().position(|byte| *byte == b'/')?..)?;
        Some(PathBuf::from(OsStr::from_bytes(path)))
    });
    links.filter_map(|link| link.read_link().ok()).chain(mapped).collect()
}

fn entries(dir: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}
