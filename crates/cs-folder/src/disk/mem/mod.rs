//! A file system in memory with faults and crashes. It is deterministic, for the simulator and for
//! tests.

mod crash;
mod file;
mod index;
mod names;
mod user;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::disk::{Rename, Vfs};
use crate::values::{Forms, Kind, RelPath, Stat, Traits, VfsError};
use crash::Unsynced;
pub use file::MemFile;
pub use index::MemIndexFile;

/// A directory in memory. Clones share it, so a test can edit the files that a folder watches.
///
/// Times come from [`MemVfs::set_clock`], and advance by a nanosecond with every change. So no edit
/// is hidden by an equal time.
#[derive(Clone, Debug, Default)]
pub struct MemVfs {
    state: Arc<Mutex<State>>,
    /// The directory of the file system that is the root here; `None` for the whole.
    root: Option<RelPath>,
    lodging: Option<crate::disk::Lodging>,
}

/// A fault that lasts until [`MemVfs::clear_faults`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fault {
    /// Nothing can be written or created.
    Full,
    /// The root cannot be found, as when a disk is not mounted.
    Gone,
    /// This path cannot be read.
    Unreadable(RelPath),
    /// Nothing directly in this directory can be created, renamed or removed.
    Unwritable(RelPath),
    /// A program appends a byte to this file whenever the file is read, before its time is set.
    GrowsWhenRead(RelPath),
    /// A program appends a byte to this file just before it is replaced, once.
    GrowsWhenReplaced(RelPath),
    /// A user renames the first path to the second just after the first was replaced, once.
    RenamedWhenReplaced(RelPath, RelPath),
    /// Two names cannot be exchanged in one step, as on NFS.
    NoExchange,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    now: Tree,
    /// The state that survives a power cut.
    durable: Tree,
    since: Vec<Step>,
    /// Whether a user makes the present change. Then [`Vfs::sync`] does not make its bytes durable.
    is_user: bool,
    /// Inodes of users' files that the next sync makes durable, and whether it includes their
    /// names.
    must_last: BTreeSet<u64>,
    names_must_last: bool,
    /// Ranges in `durable` that users wrote and that were not synced. A power cut may lose them.
    unsynced: Vec<Unsynced>,
    faults: BTreeSet<Fault>,
    traits: Traits,
    reports_creation: bool,
    /// The inodes that a program has open, each with whether others may read it meanwhile.
    held: BTreeMap<u64, bool>,
    /// The inodes that are only in a cloud.
    placeholders: BTreeSet<u64>,
    /// Whether any file has a second name.
    has_links: bool,
    capacity: Option<u64>,
    /// A user moves the second path over the first just after something was renamed to that, once.
    #[cfg(test)]
    usurper: Option<(RelPath, RelPath)>,
}

#[derive(Clone, Debug)]
struct Step {
    op: Op,
    is_user: bool,
}

#[derive(Clone, Debug, Default)]
struct Tree {
    names: BTreeMap<RelPath, u64>,
    inodes: BTreeMap<u64, Inode>,
    next_inode: u64,
    clock_ns: i64,
}

#[derive(Clone, Debug)]
struct Inode {
    kind: Kind,
    /// The bytes of a file, or the target of a link.
    data: Arc<Vec<u8>>,
    mode: u32,
    mtime_ns: i64,
    ctime_ns: i64,
    created_ns: i64,
}

#[derive(Clone, Debug)]
enum Op {
    Clock(i64),
    Make { path: RelPath, kind: Kind, target: Vec<u8> },
    Remove(RelPath),
    Rename(RelPath, RelPath, Rename),
    Link(RelPath, RelPath),
    Write { inode: u64, offset: usize, bytes: Arc<Vec<u8>> },
    SetLen { inode: u64, len: usize },
    SetMeta { inode: u64, mode: u32, mtime_ns: i64 },
}

impl MemVfs {
    /// Creates an empty directory that distinguishes names by case.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty directory on a disk with these traits. Unlike that of [`MemVfs::new`], it
    /// also reports when a file was created.
    pub fn with_traits(traits: Traits) -> Self {
        let state = State { traits, reports_creation: true, ..State::default() };
        Self { state: Arc::new(Mutex::new(state)), ..Self::default() }
    }

    /// Creates an empty directory that ignores the case of names.
    pub fn folding_case() -> Self {
        Self::with_traits(Traits { ignores_case: true, ..Traits::LINUX })
    }

    /// Creates an empty directory that stores names in decomposed form, as HFS+ does: a letter and
    /// its accent become two characters.
    pub fn folding_form() -> Self {
        Self::with_traits(Traits { forms: Forms::Decomposed, ..Traits::LINUX })
    }

    /// Sets the clock for times of modification.
    pub fn set_clock(&self, unix_ms: u64) {
        let now = i64::try_from(unix_ms).unwrap_or(i64::MAX / 1_000_000).saturating_mul(1_000_000);
        let mut state = self.lock();
        if now > state.now.clock_ns {
            state.perform(Op::Clock(now));
        }
    }

    /// Causes this fault from now on.
    pub fn inject(&self, fault: Fault) {
        self.lock().faults.insert(fault);
    }

    /// Returns whether this fault is still active.
    pub fn is_faulty(&self, fault: &Fault) -> bool {
        self.lock().faults.contains(fault)
    }

    /// Ends all faults, closes the files of [`MemVfs::hold_open`], and downloads those of
    /// [`MemVfs::evict`].
    pub fn clear_faults(&self) {
        let mut state = self.lock();
        state.faults.clear();
        state.held.clear();
        state.placeholders.clear();
    }

    /// Sets the size of the disk in bytes.
    pub fn set_capacity(&self, bytes: u64) {
        self.lock().capacity = Some(bytes);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl State {
    fn perform(&mut self, op: Op) {
        self.since.push(Step { op: op.clone(), is_user: self.is_user });
        self.now.perform(op);
    }

    fn free_bytes(&self) -> Option<u64> {
        let used = |tree: &Tree| -> u64 {
            let files = tree.names.values().filter_map(|number| tree.inodes.get(number));
            files.filter(|inode| inode.kind == Kind::File).map(|inode| inode.allocated()).sum()
        };
        self.capacity.map(|capacity| capacity.saturating_sub(used(&self.now)))
    }

    fn find(&self, path: &RelPath) -> Result<(u64, &Inode), VfsError> {
        if !self.traits.allows(path) {
            return Err(VfsError::NameRefused);
        }
        if let Some(parent) = path.parent() {
            self.dir(Some(&parent))?;
        }
        let name = self.resolve(path).ok_or(VfsError::NotFound)?;
        let number = *self.now.names.get(&name).ok_or(VfsError::NotFound)?;
        Ok((number, self.now.inodes.get(&number).ok_or(VfsError::NotFound)?))
    }

    /// Finds a path, unless it is a placeholder.
    fn find_local(&self, path: &RelPath) -> Result<(u64, &Inode), VfsError> {
        let (number, inode) = self.find(path)?;
        if self.placeholders.contains(&number) { Err(VfsError::NotLocal) } else { Ok((number, inode)) }
    }

    /// Returns the stored name of a directory; `None` for the root.
    fn dir(&self, dir: Option<&RelPath>) -> Result<Option<RelPath>, VfsError> {
        if self.faults.contains(&Fault::Gone) {
            return Err(VfsError::NotFound);
        }
        let Some(dir) = dir else { return Ok(None) };
        let (_, inode) = self.find_local(dir)?;
        if inode.kind == Kind::Dir { Ok(self.resolve(dir)) } else { Err(VfsError::NotDirectory) }
    }

    /// Returns the stored name for a new entry, if it can be created.
    fn room(&self, path: &RelPath) -> Result<RelPath, VfsError> {
        let parent = path.parent();
        let dir = self.dir(parent.as_ref())?;
        if parent.is_some_and(|parent| self.faults.contains(&Fault::Unwritable(parent))) {
            return Err(VfsError::Denied);
        }
        if !self.traits.allows(path) {
            return Err(VfsError::NameRefused);
        }
        RelPath::under(dir.as_ref(), &names::stored(self.traits, path.name()))
            .map_err(|_| VfsError::NameTooLong)
    }

    fn make(&mut self, path: &RelPath, kind: Kind, target: &[u8]) -> Result<(), VfsError> {
        let path = self.room(path)?;
        if self.faults.contains(&Fault::Full) {
            return Err(VfsError::Full);
        }
        if self.resolve(&path).is_some() {
            return Err(VfsError::Exists);
        }
        self.perform(Op::Make { path, kind, target: target.to_vec() });
        Ok(())
    }

    fn remove(&mut self, path: &RelPath, dir: bool) -> Result<(), VfsError> {
        let (_, inode) = self.find(path)?;
        let is_dir = inode.kind == Kind::Dir;
        self.room(path)?;
        let path = self.resolve(path).ok_or(VfsError::NotFound)?;
        match (dir, is_dir) {
            (false, false) if self.is_held(&path) => Err(VfsError::InUse),
            (true, false) => Err(VfsError::NotDirectory),
            (false, true) => Err(VfsError::NotFile),
            (true, true) if !self.below(&path).is_empty() => Err(VfsError::NotEmpty),
            _ => {
                self.perform(Op::Remove(path));
                Ok(())
            }
        }
    }

    fn below(&self, path: &RelPath) -> Vec<RelPath> {
        self.now.below(path)
    }

    /// Returns whether a program has a file open at or below a stored path.
    fn is_held(&self, path: &RelPath) -> bool {
        let below = self.now.names.range(path..).take_while(|(name, _)| path.holds(name));
        !self.held.is_empty() && below.map(|(_, inode)| inode).any(|inode| self.held.contains_key(inode))
    }

    fn stat_of(&self, number: u64, inode: &Inode) -> Stat {
        let is_dir = inode.kind == Kind::Dir;
        let mtime_ns = self.traits.rounded(inode.mtime_ns);
        // A write gives a file two equal times. Otherwise it would look renamed.
        let ctime_ns = if inode.ctime_ns == inode.mtime_ns { mtime_ns } else { inode.ctime_ns };
        Stat {
            kind: inode.kind,
            size: if inode.kind == Kind::File { inode.data.len() as u64 } else { 0 },
            mtime_ns: if is_dir { 0 } else { mtime_ns },
            ctime_ns: if is_dir { 0 } else { ctime_ns },
            inode: number,
            foreign: false,
            mode: if self.traits.has_modes { inode.mode } else { 0 },
        }
    }
}

impl Inode {
    /// Returns the disk space in use. A block of zeros counts as a hole.
    fn allocated(&self) -> u64 {
        let blocks = self.data.chunks(BLOCK).filter(|block| block.iter().any(|byte| *byte != 0));
        blocks.count() as u64 * BLOCK as u64
    }
}

const BLOCK: usize = 4096;

impl Tree {
    fn below(&self, path: &RelPath) -> Vec<RelPath> {
        let after = self.names.range(path..).map(|(name, _)| name);
        after.take_while(|name| path.holds(name)).filter(|name| *name != path).cloned().collect()
    }

    fn perform(&mut self, op: Op) {
        self.clock_ns += 1;
        let now = self.clock_ns;
        match &op {
            Op::Make { path, .. } | Op::Remove(path) | Op::Link(_, path) => self.touch_dir_of(path),
            Op::Rename(from, to, _) => [from, to].into_iter().for_each(|path| self.touch_dir_of(path)),
            _ => {}
        }
        match op {
            Op::Clock(at) => self.clock_ns = at,
            Op::Make { path, kind, target } => {
                self.next_inode += 1;
                let mode = if kind == Kind::File { 0o644 } else { 0 };
                let inode = Inode {
                    kind,
                    data: Arc::new(target),
                    mode,
                    mtime_ns: now,
                    ctime_ns: now,
                    created_ns: now,
                };
                self.inodes.insert(self.next_inode, inode);
                self.names.insert(path, self.next_inode);
            }
            // The inode stays, since the file may be open.
            Op::Remove(path) => drop(self.names.remove(&path)),
            Op::Rename(from, to, how) => {
                let moved = self.take(&from);
                if how == Rename::Exchange {
                    let back = self.take(&to);
                    self.put_back(&to, &from, back, now);
                }
                self.put_back(&from, &to, moved, now);
            }
            Op::Link(from, to) => {
                if let Some(inode) = self.names.get(&from).copied() {
                    self.names.insert(to, inode);
                }
            }
            Op::Write { inode, offset, bytes } => {
                if let Some(inode) = self.inodes.get_mut(&inode) {
                    let data = Arc::make_mut(&mut inode.data);
                    let end = offset + bytes.len();
                    if data.len() < end {
                        data.resize(end, 0);
                    }
                    if let Some(at) = data.get_mut(offset..end) {
                        at.copy_from_slice(&bytes);
                    }
                    (inode.mtime_ns, inode.ctime_ns) = (now, now);
                }
            }
            Op::SetLen { inode, len } => {
                if let Some(inode) = self.inodes.get_mut(&inode) {
                    Arc::make_mut(&mut inode.data).resize(len, 0);
                    (inode.mtime_ns, inode.ctime_ns) = (now, now);
                }
            }
            Op::SetMeta { inode, mode, mtime_ns } => {
                if let Some(inode) = self.inodes.get_mut(&inode) {
                    (inode.mode, inode.mtime_ns, inode.ctime_ns) = (mode, mtime_ns, now);
                }
            }
        }
    }

    fn touch_dir_of(&mut self, path: &RelPath) {
        let number = path.parent().and_then(|dir| self.names.get(&dir));
        if let Some(dir) = number.and_then(|number| self.inodes.get_mut(number)) {
            dir.mtime_ns = self.clock_ns;
            dir.ctime_ns = self.clock_ns;
        }
    }

    fn take(&mut self, path: &RelPath) -> Vec<(RelPath, u64)> {
        let mut names = self.below(path);
        names.push(path.clone());
        names.into_iter().filter_map(|name| self.names.remove_entry(&name)).collect()
    }

    fn put_back(&mut self, from: &RelPath, to: &RelPath, moved: Vec<(RelPath, u64)>, now: i64) {
        for (name, inode) in moved {
            let rest = name.as_bytes().get(from.as_bytes().len()..).unwrap_or_default();
            if let Ok(name) = RelPath::new([to.as_bytes(), rest].concat()) {
                self.names.insert(name, inode);
            }
            if rest.is_empty()
                && let Some(inode) = self.inodes.get_mut(&inode)
            {
                inode.ctime_ns = now;
            }
        }
    }
}

impl Vfs for MemVfs {
    type File = MemFile;

    fn reopen(&mut self) -> Result<(), VfsError> {
        self.lock().dir(self.root.as_ref()).map(drop)
    }

    fn around_with(&self, name: &str) -> Option<(Self, RelPath)> {
        self.nearest_with(name.as_bytes())
    }

    fn stat(&self, path: &RelPath) -> Result<Stat, VfsError> {
        let state = self.lock();
        state.find_local(&self.whole(path)).map(|(number, inode)| state.stat_of(number, inode))
    }

    fn list(&self, dir: Option<&RelPath>) -> Result<Vec<(Vec<u8>, Stat)>, VfsError> {
        let dir = dir.map(|dir| self.whole(dir)).or_else(|| self.root.clone());
        let (state, dir) = (self.lock(), dir.as_ref());
        if dir.is_some_and(|dir| state.faults.contains(&Fault::Unreadable(dir.clone()))) {
            return Err(VfsError::Denied);
        }
        let dir = state.dir(dir)?;
        let below = match &dir {
            Some(dir) => state.below(dir),
            None => state.now.names.keys().cloned().collect(),
        };
        let directly = below.iter().filter(|path| path.parent() == dir);
        Ok(directly
            .filter_map(|path| Some((path.name().to_vec(), *state.now.names.get(path)?)))
            .filter_map(|(name, number)| Some((name, state.stat_of(number, state.now.inodes.get(&number)?))))
            .collect())
    }

    fn visit_each(
        &self,
        dir: Option<&RelPath>,
        mut visit: impl FnMut(&[u8], Result<Stat, VfsError>),
    ) -> Result<(), VfsError> {
        for (name, stat) in self.list(dir)? {
            let is_local = !self.lock().placeholders.contains(&stat.inode);
            visit(&name, if is_local { Ok(stat) } else { Err(VfsError::NotLocal) });
        }
        Ok(())
    }

    fn open(&self, path: &RelPath) -> Result<MemFile, VfsError> {
        let path = &self.whole(path);
        let state = self.lock();
        if state.faults.contains(&Fault::Unreadable(path.clone())) {
            return Err(VfsError::Denied);
        }
        let (number, inode) = state.find_local(path)?;
        if inode.kind != Kind::File {
            return Err(VfsError::NotFile);
        }
        if state.held.get(&number) == Some(&false) {
            return Err(VfsError::InUse);
        }
        let grows = state.faults.contains(&Fault::GrowsWhenRead(path.clone()));
        Ok(MemFile { state: Arc::clone(&self.state), inode: number, grows })
    }

    fn open_or_create(&self, path: &RelPath) -> Result<MemFile, VfsError> {
        match self.open(path) {
            Err(VfsError::NotFound) => {
                self.lock().make(&self.whole(path), Kind::File, &[])?;
                self.open(path)
            }
            opened => opened,
        }
    }

    fn make_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        self.lock().make(&self.whole(path), Kind::Dir, &[])
    }

    fn make_link(&self, path: &RelPath, target: &[u8]) -> Result<(), VfsError> {
        if !self.traits().has_links {
            return Err(VfsError::Unsupported);
        }
        self.lock().make(&self.whole(path), Kind::Symlink, target)
    }

    fn read_link(&self, path: &RelPath) -> Result<Vec<u8>, VfsError> {
        let state = self.lock();
        let (_, inode) = state.find(&self.whole(path))?;
        match inode.kind {
            Kind::Symlink if !state.traits.has_links => Err(VfsError::Unsupported),
            Kind::Symlink => Ok(inode.data.to_vec()),
            _ => Err(VfsError::NotFile),
        }
    }

    fn remove_file(&self, path: &RelPath) -> Result<(), VfsError> {
        self.lock().remove(&self.whole(path), false)
    }

    fn remove_dir(&self, path: &RelPath) -> Result<(), VfsError> {
        self.lock().remove(&self.whole(path), true)
    }

    fn rename(&self, from: &RelPath, to: &RelPath, how: Rename) -> Result<(), VfsError> {
        let (from, to) = (&self.whole(from), &self.whole(to));
        let mut state = self.lock();
        state.find(from)?;
        state.room(from)?;
        let from = state.resolve(from).ok_or(VfsError::NotFound)?;
        let (room, there) = (state.room(to)?, state.resolve(to));
        let to = match (how, there) {
            (Rename::Exchange, _) if !state.traits.exchanges || state.faults.contains(&Fault::NoExchange) => {
                return Err(VfsError::Unsupported);
            }
            _ if state.is_held(&from) => return Err(VfsError::InUse),
            // Only the spelling changes.
            (Rename::NoReplace, Some(there)) if there == from && room != from => room,
            (Rename::NoReplace, Some(_)) => return Err(VfsError::Exists),
            (Rename::Exchange, None) => return Err(VfsError::NotFound),
            (Rename::NoReplace, None) => room,
            (Rename::Exchange, Some(name)) => name,
        };
        for moved in [&from, &to] {
            if state.faults.remove(&Fault::GrowsWhenReplaced(moved.clone())) {
                let (inode, offset) = state.find(moved).map(|(number, inode)| (number, inode.data.len()))?;
                state.perform(Op::Write { inode, offset, bytes: Arc::new(vec![b'+']) });
            }
        }
        state.perform(Op::Rename(from, to.clone(), how));
        let renamed = state.faults.iter().find_map(|fault| match fault {
            Fault::RenamedWhenReplaced(path, aside) if *path == to => Some((fault.clone(), aside.clone())),
            _ => None,
        });
        if let Some((fault, aside)) = renamed {
            state.faults.remove(&fault);
            state.perform(Op::Rename(to.clone(), aside, Rename::NoReplace));
        }
        #[cfg(test)]
        if let Some((path, other)) = state.usurper.take_if(|(path, _)| *path == to) {
            state.perform(Op::Remove(path.clone()));
            state.perform(Op::Rename(other, path, Rename::NoReplace));
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), VfsError> {
        self.lock().sync();
        Ok(())
    }

    fn traits(&self) -> Traits {
        self.lock().traits
    }

    fn is_in_use(&self, path: &RelPath) -> bool {
        let state = self.lock();
        state.find(&self.whole(path)).is_ok_and(|(number, _)| state.held.contains_key(&number))
    }

    fn reserve(&self, path: &RelPath) -> Result<Option<MemFile>, VfsError> {
        if self.is_in_use(path) { Err(VfsError::InUse) } else { Ok(None) }
    }

    fn inode_of_placeholder(&self, path: &RelPath) -> Option<u64> {
        self.lock().find(&self.whole(path)).ok().map(|(number, _)| number)
    }

    fn created_ns(&self, path: &RelPath) -> Option<i64> {
        let state = self.lock();
        state
            .find(&self.whole(path))
            .ok()
            .filter(|_| state.reports_creation)
            .map(|(_, inode)| inode.created_ns)
    }

    fn times_of_dir(&self, dir: &RelPath) -> Option<(i64, i64)> {
        self.lock().find(&self.whole(dir)).ok().map(|(_, inode)| (inode.mtime_ns, inode.ctime_ns))
    }

    fn has_other_names(&self, stat: &Stat) -> bool {
        let state = self.lock();
        state.has_links && state.now.names.values().filter(|inode| **inode == stat.inode).count() > 1
    }

    fn must_last(&self, path: &RelPath) {
        let mut state = self.lock();
        let inode = state.find(&self.whole(path)).map(|(number, _)| number);
        state.must_last.extend(inode);
        state.names_must_last = true;
    }

    fn free_bytes(&self) -> Option<u64> {
        self.lock().free_bytes()
    }
}
