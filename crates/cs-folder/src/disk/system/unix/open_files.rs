//! Finds the files of a folder that programs have open. If such a file were freed or replaced, later
//! writes to it would be lost.
//!
//! A file is known by its device and inode. Its path differs for a program that uses a hard link, or
//! a bind mount as in a container.
//!
//! The source is `/proc` (proc_pid_fd(5), proc_pid_maps(5)), where only root sees the programs of
//! other users. Those programs, and all on systems other than Linux, are seen only by their locks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::{Root, is_remote, own};
use crate::disk::OpenNames;
use crate::values::RelPath;

/// A list is used for this many times as long as it took to make. That bounds the cost of checking
/// many files.
const REUSE_FACTOR: u32 = 4;

/// The same for [`Search::may_find`], which is asked for far more files.
const ROUGH_REUSE_FACTOR: u32 = 40;

/// The numbers that identify a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct FileId {
    /// The major and the minor number of its device.
    pub(super) device: (u32, u32),
    pub(super) inode: u64,
}

impl FileId {
    #[allow(clippy::unnecessary_cast, reason = "the types differ between systems")]
    pub(super) fn of(stat: &rustix::fs::Stat) -> Self {
        let device = stat.st_dev as rustix::fs::Dev;
        Self { device: (rustix::fs::major(device), rustix::fs::minor(device)), inode: stat.st_ino as u64 }
    }
}

/// The open files below a directory.
#[derive(Debug)]
pub struct OpenFiles<'a> {
    dir: &'a Path,
    search: Search,
}

impl<'a> OpenFiles<'a> {
    /// Creates the list. It is filled at the first question.
    pub fn below(dir: &'a Path) -> Self {
        Self { dir, search: Search::default() }
    }

    /// Returns whether a program has a file open.
    pub fn contains(&mut self, path: &RelPath) -> bool {
        Root::open(self.dir).is_ok_and(|root| self.search.finds(&root, path))
    }
}

/// The search for programs that use a file. It keeps its list for a short time, with when
/// that was made and how long it took.
#[derive(Debug, Default)]
pub(crate) struct Search(Option<(List, Instant, Duration)>);

impl Search {
    /// Returns whether a program has a file open or locked.
    pub(crate) fn finds(&mut self, root: &Root, path: &RelPath) -> bool {
        let Some(id) = root.file_id(path) else { return false };
        // The lock is checked again, since making the list takes long.
        root.is_locked(path) || self.list(REUSE_FACTOR).has(id, path.name()) || root.is_locked(path)
    }

    /// Returns false if a recent list has no file with this inode.
    pub(crate) fn may_find(&mut self, inode: u64) -> bool {
        !cfg!(target_os = "linux") || inode == 0 || self.list(ROUGH_REUSE_FACTOR).inodes.contains_key(&inode)
    }

    fn list(&mut self, reuse_factor: u32) -> &List {
        let began_at = Instant::now();
        self.0.take_if(|(_, made_at, took)| *made_at + *took * reuse_factor <= began_at);
        &self.0.get_or_insert_with(|| (List::now(), Instant::now(), began_at.elapsed())).0
    }
}

/// Returns the open files in the directory `dir` of the folder at `top`.
pub(crate) fn open_names(top: &Path, dir: &RelPath) -> OpenNames {
    let (Ok(root), list) = (Root::open(top), List::now()) else { return OpenNames::default() };
    let Ok(names) = root.names_by_inode(dir, |inode| list.inodes.contains_key(&inode)) else {
        return OpenNames::default();
    };
    let is_open = |name: &Vec<u8>| {
        let id = RelPath::under(Some(dir), name).ok().and_then(|path| root.file_id(&path));
        id.is_some_and(|id| list.has(id, name))
    };
    let names = names.into_iter().filter(is_open).collect();
    OpenNames { names, is_complete: list.is_complete && !is_remote(top) }
}

/// The files that processes have opened or mapped, except those that this process only reads.
#[derive(Debug)]
struct List {
    inodes: BTreeMap<u64, BTreeSet<Sign>>,
    /// Whether the system has shown the files of all processes.
    is_complete: bool,
}

/// What distinguishes an open file from others with its inode number.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sign {
    Device((u32, u32)),
    /// The name of a mapped file. On Btrfs and overlays, `maps` shows another device than `stat`.
    Name(Vec<u8>),
}

impl List {
    fn now() -> Self {
        let processes = fs::read_dir("/proc").ok().filter(|_| cfg!(target_os = "linux"));
        let mut list = Self { inodes: BTreeMap::new(), is_complete: processes.is_some() };
        let processes = processes.into_iter().flatten();
        for process in processes.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()) {
            let is_hidden = list.add(process).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
            // Sandboxes hide the first process even from root. It only starts other ones.
            list.is_complete &= process == 1 || !is_hidden;
        }
        list
    }

    fn has(&self, id: FileId, name: &[u8]) -> bool {
        let signs = [Sign::Device(id.device), Sign::Name(name.to_vec())];
        self.inodes.get(&id.inode).is_some_and(|known| signs.iter().any(|sign| known.contains(sign)))
    }

    fn add(&mut self, process: u32) -> io::Result<()> {
        let is_other = process != std::process::id();
        let writes = |link: &PathBuf| link.symlink_metadata().is_ok_and(|it| !it.permissions().readonly());
        let links = fs::read_dir(format!("/proc/{process}/fd"))?.flatten().map(|entry| entry.path());
        for id in links.filter(|link| is_other || writes(link)).filter_map(|link| own::cached_id(&link)) {
            self.inodes.entry(id.inode).or_default().insert(Sign::Device(id.device));
        }
        let maps = fs::read(format!("/proc/{process}/maps"))?;
        for (id, name) in maps.split(|byte| *byte == b'\n').filter_map(mapped_file) {
            self.inodes
                .entry(id.inode)
                .or_default()
                .extend([Sign::Device(id.device), Sign::Name(name.to_vec())]);
        }
        Ok(())
    }
}

/// Reads a line of `maps`: address, permissions, offset, device, inode and path.
fn mapped_file(line: &[u8]) -> Option<(FileId, &[u8])> {
    let mut fields = line.split(|byte| *byte == b' ').skip(3).map(|field| str::from_utf8(field).ok());
    let ((major, minor), inode) = (fields.next()??.split_once(':')?, fields.next()??.parse().ok()?);
    let device = (u32::from_str_radix(major, 16).ok()?, u32::from_str_radix(minor, 16).ok()?);
    (inode != 0).then_some((FileId { device, inode }, line.rsplit(|byte| *byte == b'/').next()?))
}
