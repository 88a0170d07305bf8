//! The list of old versions, `.cosync/kept/list`. It maps the files to their paths and versions,
//! for people and for a new index.
//!
//! ```text
//! 000000000000002a 1790000000000 <versions in hex, or -> films/holiday 2026.mp4
//! packed 1790000000000 <versions in hex, or -> notes/plan.md
//! ```
//! Each line has the number of a file, the Unix time in milliseconds when it was kept, its
//! versions, and its path. In the path, `%`, control characters and line ends are written as `%XX`.
//! A later line replaces an earlier one with the same number.
//! A version in a pack has no file, so its path and its versions identify it.
//!
//! The index may be restored from a backup at any moment, so a line is written before its file gets
//! that number. Lines that did not fit on a full disk are added when there is room.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::{HEXLOWER, HEXUPPER_PERMISSIVE};

use crate::disk::chunker::Chunker;
use crate::disk::{Rename, Vfs, VfsFile};
use crate::index::record::{Kept, Place};
use crate::index::{FullList, SourceId};
use crate::kept::Keeping;
use crate::kept::packs::count_packed;
use crate::kept::recover::forget_base;
use crate::kept::walk::{KeptFiles, KeptWalk, number};
use crate::values::{
    Content, FolderError, KEPT, RelPath, Stat, Version, VfsError, kept_path, own, shows_document,
};

/// The list is rewritten if more than this many bytes are about files that are gone.
const MAX_SLACK: u64 = 1 << 20;

/// The key in the index of the list's size and time, if it was complete when the folder was closed.
const COMPLETE: &str = "complete list";

/// Bytes that one call of [`Folder::adopt_kept`] reads.
const STEP_BYTES: u64 = 16 << 20;

/// Kept files that the index does not know.
#[derive(Debug, Default)]
pub(crate) struct Strays {
    left: BTreeSet<SourceId>,
    reading: Option<(SourceId, Stat, Chunker)>,
    /// What the list says about them. It is read once, since there may be thousands.
    lines: BTreeMap<SourceId, Line>,
    /// The packed versions in the list.
    packed: BTreeMap<Name, u64>,
}

impl Strays {
    /// Returns the files that the index has not adopted yet.
    pub(crate) fn files(&self) -> impl Iterator<Item = RelPath> {
        self.left
            .iter()
            .chain(self.reading.iter().map(|(source, ..)| source))
            .map(|source| kept_path(*source))
    }

    /// Returns the paths that the files had, as far as the list knows them.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &RelPath> {
        self.lines.values().map(|(.., path)| path)
    }
}

impl<F: Vfs> Keeping<'_, F> {
    /// Adds a file to the list, before it is moved among the old versions.
    pub(crate) fn list_kept(&mut self, source: SourceId, kept: &Kept) -> Result<(), VfsError> {
        if !kept.is_packed() {
            self.old.dormancy.note_kept(source);
        }
        self.append(&line(source, kept))
    }

    fn append(&mut self, lines: &[u8]) -> Result<(), VfsError> {
        let appended = append(self.vfs, lines);
        self.old.room.is_list_behind |= appended.is_err();
        appended
    }

    /// Completes the list, unless it is as the last run has closed it.
    pub(crate) fn open_list(&mut self) -> Result<(), FolderError> {
        self.old.room.is_list_behind = self.index.take_meta(COMPLETE)? != Some(list_stamp(self.vfs));
        self.complete_list()
    }

    /// Returns the note for the index that lets the next run trust the list.
    pub(crate) fn list_note(&self) -> Option<(&'static str, Vec<u8>)> {
        (!self.old.room.is_list_behind && !*self.unsynced).then(|| (COMPLETE, list_stamp(self.vfs)))
    }

    /// Adds the old versions that the list lacks, if it may lack any.
    pub(crate) fn complete_list(&mut self) -> Result<(), FolderError> {
        if !self.old.room.is_list_behind || self.vfs.free_bytes() == Some(0) {
            return Ok(());
        }
        self.old.room.is_list_behind = false;
        let (listed, packed, mut lacking) = (read_list(self.vfs), packed_lines(self.vfs), Vec::new());
        let mut walk = KeptWalk::default();
        while let Some((source, kept)) = walk.next(self.index)? {
            let is_listed = match kept.is_packed() {
                true => packed.contains_key(&Name::of(&kept)),
                false => listed.get(&source).is_some_and(|(_, versions, _)| *versions == kept.versions),
            };
            if !is_listed && self.is_old_version(&kept)? {
                lacking.extend(line(source, &kept));
            }
        }
        if !lacking.is_empty() && self.append(&lacking).is_ok() {
            *self.unsynced = true;
        }
        Ok(())
    }

    /// Rewrites the list if more than `MAX_SLACK` bytes of it are about files that are gone.
    pub(crate) fn shorten_list(&mut self) -> Result<(), FolderError> {
        let Ok(stat) = self.vfs.stat(&kept_list()) else { return Ok(()) };
        // The lines of strays are not in the index, and would be lost.
        if stat.size <= MAX_SLACK || self.old.strays.files().next().is_some() || !self.old.room.has_removed {
            return Ok(());
        }
        self.old.room.has_removed = false;
        if stat.size - MAX_SLACK > self.lines()?.len() as u64 {
            // The next call tries again.
            let _ = self.write_list();
        }
        Ok(())
    }

    fn lines(&mut self) -> Result<Vec<u8>, FolderError> {
        let (mut lines, mut walk) = (Vec::new(), KeptWalk::default());
        while let Some((source, kept)) = walk.next(self.index)? {
            if !kept.is_packed() || self.is_old_version(&kept)? {
                lines.extend(line(source, &kept));
            }
        }
        Ok(lines)
    }

    /// Writes the list again, without files that are gone.
    pub(crate) fn write_list(&mut self) -> Result<(), FolderError> {
        let lines = self.lines()?;
        let write = || {
            let file = self.vfs.open_or_create(&kept_list())?;
            file.write_at(0, &lines)?;
            file.set_len(lines.len() as u64)
        };
        write().map_err(FolderError::Disk)?;
        *self.unsynced = true;
        Ok(())
    }

    /// Returns the kept files that the index does not know. A new index knows none of them.
    ///
    /// If index and folder were restored from backups of different times, they may use one number
    /// for two files. The index would then remove the wrong file, so its row for that number is
    /// dropped. So are the rows of files that are gone.
    pub(crate) fn find_strays(&mut self) -> Result<Vec<Stat>, FolderError> {
        let mut files = KeptFiles::read(self.vfs).map_err(FolderError::Disk)?;
        let mut walk = KeptWalk::plain();
        while let Some((source, kept)) = walk.next(self.index)? {
            // A program that has the file open may have written to it.
            let is_it = |stat: &Stat| {
                stat.may_be_copy(&kept.stat) || stat.inode != 0 && stat.inode == kept.stat.inode
            };
            if files.take_if(source, is_it).is_none() {
                self.forget_row(source, &kept)?;
            }
        }
        let strays: BTreeMap<SourceId, Stat> = files.rest().collect();
        self.old.strays.left = strays.keys().copied().collect();
        if !strays.is_empty() {
            self.old.strays.packed = packed_lines(self.vfs);
            self.old.strays.lines = read_list(self.vfs);
            self.old.strays.lines.retain(|source, _| strays.contains_key(source));
        }
        Ok(strays.into_values().collect())
    }

    /// Forgets the files of the index that the folder has replaced since. The proof is in `strays`,
    /// the kept files that the index does not know. A stray has the inode of such a file, unless
    /// the folder was copied in between. Then its line in the list still names the path. `packed`
    /// has the paths of such files that were packed since.
    pub(crate) fn forget_replaced(&mut self, strays: &[Stat], packed: &[RelPath]) -> Result<(), FolderError> {
        if strays.is_empty() && packed.is_empty() {
            return Ok(());
        }
        let strays: BTreeMap<u64, &Stat> = strays.iter().map(|stat| (stat.inode, stat)).collect();
        let is_kept = |stat: Stat| strays.get(&stat.inode).is_some_and(|stray| stray.same_file(&stat));
        let mut replaced = BTreeMap::from_iter(self.index.all(|entry| entry.stat.is_some_and(is_kept))?);
        for path in self.old.strays.paths().chain(packed) {
            let entry = self.index.entry(path)?.filter(|entry| entry.source.is_some());
            replaced.extend(entry.map(|entry| (path.clone(), entry)));
        }
        for (path, entry) in replaced {
            // A file with several names can be in both places.
            if self.vfs.stat(&path).ok().zip(entry.stat).is_none_or(|(now, then)| !now.may_be_copy(&then)) {
                self.forget_source(&entry)?;
                forget_base(self.index, &path, entry.versions)?;
                *self.unsynced = true;
            }
        }
        Ok(())
    }

    /// See [`Folder::adopt_kept`](crate::Folder::adopt_kept).
    pub(crate) fn adopt_kept(&mut self) -> Result<bool, FolderError> {
        let Some((source, stat, mut chunker)) = self.old.strays.reading.take() else {
            let Some(source) = self.old.strays.left.pop_first() else {
                self.old.strays.packed.clear();
                return Ok(false);
            };
            let stat = self.vfs.stat(&kept_path(source));
            self.old.strays.reading = stat.ok().map(|stat| (source, stat, Chunker::new(stat.size)));
            return Ok(true);
        };
        let opened = self.vfs.open(&kept_path(source)).and_then(|file| Ok((file.stat()?, file)));
        // A file that cannot be read cannot be restored. One that is still being written is not an
        // old version yet.
        let Some((_, file)) = opened.ok().filter(|(now, _)| *now == stat) else { return Ok(true) };
        match chunker.step(self.key, &file, STEP_BYTES) {
            Ok(false) => self.old.strays.reading = Some((source, stat, chunker)),
            Ok(true) => self.adopt_one(source, stat, chunker.finish().1)?,
            Err(_) => {}
        }
        Ok(true)
    }

    /// Moves a file that was at `path` to the old versions. It is read later, since it may have an unseen edit.
    pub(crate) fn add_stray(
        &mut self,
        file: &RelPath,
        path: &RelPath,
        unix_ms: u64,
    ) -> Result<(), FolderError> {
        let stat = self.vfs.stat(file).map_err(FolderError::Disk)?;
        let known = self
            .index
            .entry(path)?
            .filter(|it| !it.pending && it.stat.is_some_and(|was| was.same_file(&stat)));
        let versions = known.map(|entry| entry.versions).unwrap_or_default();
        let kept = Kept { stat, ..Kept::packed(path.clone(), Content::Deleted, versions, unix_ms) };
        let source = self.index.new_source()?;
        self.list_kept(source, &kept)
            .and_then(|()| self.vfs.rename(file, &kept_path(source), Rename::NoReplace))
            .map_err(FolderError::Disk)?;
        self.old.strays.left.insert(source);
        self.old.strays.lines.insert(source, (unix_ms, kept.versions, kept.path));
        *self.unsynced = true;
        Ok(())
    }

    fn adopt_one(
        &mut self,
        former: SourceId,
        stat: Stat,
        list: Vec<crate::values::ChunkRef>,
    ) -> Result<(), FolderError> {
        let (content, full) = FullList::describe(self.key, &stat, list);
        let (kept_unix_ms, versions, path) = self.old.strays.lines.remove(&former).unwrap_or_else(|| {
            let since = u64::try_from(stat.ctime_ns.max(stat.mtime_ns) / 1_000_000).unwrap_or(0);
            (since, Vec::new(), kept_path(former))
        });
        let mut kept = Kept { path, content, versions, kept_unix_ms, stat, becomes: None };
        // An open file was packed before it was kept. If it differs from that copy, a program has written to it since.
        let is_later = u64::try_from(stat.mtime_ns / 1_000_000).is_ok_and(|at| at > kept_unix_ms);
        let was_packed = self.old.strays.packed.contains_key(&Name::of(&kept));
        if is_later && was_packed && !self.has_copy(&kept)? && self.bring_back(former, &kept.path)? {
            return Ok(());
        }
        let mut source = former;
        if self.index.has_source(former)? {
            // The index uses this number for another file.
            source = self.index.new_source()?;
            let _ = self.list_kept(source, &kept);
            let renamed = self.vfs.rename(&kept_path(former), &kept_path(source), Rename::NoReplace);
            let Ok(stat) = renamed.and_then(|()| self.vfs.stat(&kept_path(source))) else { return Ok(()) };
            kept.stat = stat;
        }
        self.index.put_source(source, &Place::Kept, &full.list, &full.blobs)?;
        self.index.put_kept(source, &kept)?;
        self.old.releases.add(source);
        self.old.bases.queue.add(source, &kept, stat.mtime_ns);
        self.old.room.bytes = self.old.room.bytes.saturating_add(stat.size);
        *self.unsynced = true;
        Ok(())
    }
}

/// Returns how many old versions of files a folder keeps. Those of documents are left out, since
/// every member has their history.
pub fn count_old_files(vfs: &impl Vfs) -> usize {
    let list = read_list(vfs);
    let is_file =
        |source: &SourceId| list.get(source).is_none_or(|(_, versions, _)| !shows_document(versions));
    let found = vfs.list(Some(&own(&[KEPT]))).unwrap_or_default();
    found.iter().filter_map(|(name, _)| number(name)).filter(is_file).count() + count_packed(vfs)
}

/// The path and the versions of an old version.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name(RelPath, Vec<Version>);

impl Name {
    pub(crate) fn of(kept: &Kept) -> Self {
        Self(kept.path.clone(), kept.versions.clone())
    }
}

/// Returns the packed versions in the list, each with the Unix time in milliseconds when it was
/// kept. Some may be gone.
pub(crate) fn packed_lines(vfs: &impl Vfs) -> BTreeMap<Name, u64> {
    let text = read_text(vfs);
    let lines = text.split(|byte| *byte == b'\n').filter_map(parse).filter(|(source, _)| source.is_none());
    lines.map(|(_, (kept_unix_ms, versions, path))| (Name(path, versions), kept_unix_ms)).collect()
}

/// Returns the versions in the list that have a plain file.
pub(crate) fn plain_names(vfs: &impl Vfs) -> impl Iterator<Item = Name> {
    let plain = read_list(vfs).into_iter().filter(|(source, _)| vfs.stat(&kept_path(*source)).is_ok());
    plain.map(|(_, (_, versions, path))| Name(path, versions))
}

/// Returns the size and the time of the list.
pub(crate) fn list_stamp(vfs: &impl Vfs) -> Vec<u8> {
    let stamp = |stat: Stat| [stat.size.to_le_bytes(), stat.mtime_ns.to_le_bytes()].concat();
    vfs.stat(&kept_list()).map(stamp).unwrap_or_default()
}

pub(crate) fn append(vfs: &impl Vfs, lines: &[u8]) -> Result<(), VfsError> {
    let file = vfs.open_or_create(&kept_list())?;
    let end = file.stat()?.size;
    // A part of a line would spoil the next one.
    file.write_at(end, lines).or_else(|error| file.set_len(end).and(Err(error)))
}

fn read_list(vfs: &impl Vfs) -> BTreeMap<SourceId, Line> {
    let text = read_text(vfs);
    text.split(|byte| *byte == b'\n')
        .filter_map(parse)
        .filter_map(|(source, line)| Some((source?, line)))
        .collect()
}

fn read_text(vfs: &impl Vfs) -> Vec<u8> {
    let read = || {
        let file = vfs.open(&kept_list())?;
        let size = usize::try_from(file.stat()?.size).unwrap_or(usize::MAX).min(MAX_LIST);
        let mut text = vec![0; size];
        let read = file.read_at(0, &mut text)?;
        text.truncate(read);
        Ok::<_, VfsError>(text)
    };
    read().unwrap_or_default()
}

/// Longest list that is read, in bytes. It is enough for a hundred thousand versions.
const MAX_LIST: usize = 64 << 20;

/// Stands for the number in the line of a packed version.
const PACKED: &str = "packed";

/// When a file was kept, its versions and its path.
type Line = (u64, Vec<Version>, RelPath);

pub(crate) fn kept_list() -> RelPath {
    own(&[KEPT, b"list"])
}

pub(crate) fn line(source: SourceId, kept: &Kept) -> Vec<u8> {
    let versions: Vec<String> =
        kept.versions.iter().map(|version| HEXLOWER.encode(version.as_bytes())).collect();
    let versions = if versions.is_empty() { "-".to_owned() } else { versions.join(",") };
    let file = if kept.is_packed() { PACKED.to_owned() } else { format!("{source:016x}") };
    let mut line = format!("{file} {} {versions} ", kept.kept_unix_ms).into_bytes();
    for byte in kept.path.as_bytes() {
        if *byte < b' ' || matches!(byte, b'%' | 0x7f) {
            line.extend_from_slice(format!("%{byte:02X}").as_bytes());
        } else {
            line.push(*byte);
        }
    }
    line.push(b'\n');
    line
}

fn parse(line: &[u8]) -> Option<(Option<SourceId>, Line)> {
    let mut fields = line.splitn(4, |byte| *byte == b' ');
    let file = fields.next()?;
    let source = if file == PACKED.as_bytes() { None } else { Some(number(file)?) };
    let kept_unix_ms = std::str::from_utf8(fields.next()?).ok()?.parse().ok()?;
    let versions = match fields.next()? {
        b"-" => Vec::new(),
        listed => listed.split(|byte| *byte == b',').map(version).collect::<Option<_>>()?,
    };
    let mut path = Vec::new();
    let mut escaped = fields.next()?;
    while let Some((byte, rest)) = escaped.split_first() {
        escaped = rest;
        if *byte == b'%' {
            let (digits, rest) = escaped.split_first_chunk::<2>()?;
            path.extend(HEXUPPER_PERMISSIVE.decode(digits).ok()?);
            escaped = rest;
        } else {
            path.push(*byte);
        }
    }
    Some((source, (kept_unix_ms, versions, RelPath::new(path).ok()?)))
}

fn version(text: &[u8]) -> Option<Version> {
    HEXLOWER.decode(text).ok()?.try_into().ok().map(Version::from_bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::values::{Content, Kind};

    fn stat() -> Stat {
        Stat { kind: Kind::File, size: 0, mtime_ns: 0, ctime_ns: 0, inode: 0, foreign: false, mode: 0 }
    }

    proptest! {
        #[test]
        fn a_line_reads_back_equal_for_any_path(
            path in prop::collection::vec(any::<u8>(), 1..40).prop_filter_map("a path", |path| RelPath::new(path).ok()),
            versions in prop::collection::vec(any::<[u8; 32]>().prop_map(Version::from_bytes), 0..3),
            source in 0..u64::MAX,
            kept_unix_ms in any::<u64>(),
        ) {
            let kept = Kept {
                path: path.clone(), content: Content::Deleted, versions: versions.clone(), kept_unix_ms, stat: stat(),
                becomes: None,
            };
            let written = line(source, &kept);
            let (last, text) = written.split_last().expect("a line has an end");
            prop_assert_eq!((*last, text.contains(&b'\n')), (b'\n', false));
            prop_assert_eq!(parse(text), Some((Some(source), (kept_unix_ms, versions, path))));
        }

        #[test]
        fn garbage_is_refused_without_a_panic(text in prop::collection::vec(any::<u8>(), 0..80)) {
            let _ = parse(&text);
        }
    }
}
