//! Bases: copies of text files in a version that other devices know. A merge needs the last common
//! version, and an edit in place would destroy it.
//!
//! A copy is in a pack, among the old versions. When its file changes, the copy counts as an old
//! version and begins to age. Copies are made when the folder has nothing else to do. They take at
//! most half of the room for old versions, and are removed when other files need the room.
//!
//! Replaced files are packed at the same time, if that saves room. So are the plain copies that
//! earlier releases made.
//!
//! Files of documents are not copied. Their old values are in the history of the document.

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::{ChunkKey, Vfs, VfsFile};
use crate::index::record::{Entry, Kept};
use crate::kept::exposed::is_copy_of;
use crate::kept::large::Filling;
use crate::kept::list::{append, line};
use crate::kept::packs::{Batch, Queue, Waiting, can_hold, shrinks};
use crate::kept::thinned::Thinned;
use crate::kept::walk::KeptWalk;
use crate::kept::{Keeping, unless_disk_fails};
use crate::values::text::{START, is_text};
use crate::values::{
    ChunkId, ChunkList, ChunkRef, Content, FolderError, RelPath, Version, kept_path, shows_document,
};

/// Largest file that is merged, in bytes.
pub(crate) const MAX_BYTES: u64 = 4 << 20;

/// A step ends after this many files or bytes.
const STEP_FILES: usize = 2048;
const STEP_BYTES: u64 = 4 << 20;

/// Maximum number of changed paths that are remembered. With more, the whole index is searched.
const MAX_CHANGED: usize = 4096;

/// The most chunks that are remembered as binary. They take about 2 MiB.
const MAX_BINARY: usize = 1 << 17;

/// The key in the index that records whether every file was checked.
const ALL_COPIED: &str = "all copied";

/// The key in the index of a Unix time in milliseconds. Files that were kept before it are packed,
/// or stay plain.
const PACKED_UNTIL: &str = "packed until";

/// The files that may need a copy.
#[derive(Debug, Default)]
pub(crate) struct Bases {
    pub(crate) is_on: bool,
    changed: BTreeSet<RelPath>,
    /// The first key of the index that was not checked; `None` if all were.
    next: Option<Vec<u8>>,
    pub(crate) queue: Queue,
    pub(super) filling: Option<Filling>,
    pub(crate) thinned: Thinned,
    /// The exposed file that is leaving its path.
    pub(super) exposed: Option<u64>,
    /// The starts of the IDs of recent chunks that no text begins with. Their files need not be
    /// read again.
    binary: BTreeSet<[u8; 8]>,
    /// The files that were checked under their old name, until their new name has a version.
    checked: BTreeMap<RelPath, Option<Version>>,
    /// The old name, new name and content of the files whose bases wait for [`Keeping::rename_bases`].
    renames: Vec<(RelPath, RelPath, Content)>,
    /// The rows of renamed bases that no pack has yet.
    renamed: Vec<Kept>,
}

impl Bases {
    /// Notes a chunk that was read or written, and that does not [begin a text](begins_text).
    pub(crate) fn note_binary(&mut self, id: &ChunkId) {
        if self.is_on && self.binary.len() < MAX_BINARY {
            self.binary.extend(id.first_chunk());
        }
    }

    /// Frees the memory of [`Self::note_binary`], if no file waits for its copy.
    pub(crate) fn forget_binaries(&mut self) {
        if self.is_complete() {
            self.binary.clear();
        }
    }

    fn is_binary(&self, content: &Content) -> bool {
        content
            .refs()
            .first()
            .and_then(|chunk| chunk.id.first_chunk::<8>())
            .is_some_and(|id| self.binary.contains(id))
    }

    /// Returns the plain files that wait to be packed.
    pub(crate) fn unpacked(&self) -> impl Iterator<Item = u64> {
        self.queue
            .files()
            .chain(self.filling.iter().flat_map(|it| &it.plain).map(|(waiting, _)| *waiting))
            .map(|it| it.source)
    }

    fn is_complete(&self) -> bool {
        self.changed.is_empty() && self.next.is_none()
    }
}

impl<F: Vfs> Keeping<'_, F> {
    /// See [`Folder::keep_bases`](crate::Folder::keep_bases).
    pub(crate) fn keep_bases(&mut self) -> Result<(), FolderError> {
        self.old.bases.is_on = true;
        self.find_thinned()?;
        if self.index.meta(ALL_COPIED)?.as_deref() != Some(&[1]) {
            self.old.bases.next = Some(Vec::new());
        }
        if let Some(noted) = self.old.dormancy.unpacked.take() {
            for source in noted {
                self.index
                    .kept(source)?
                    .iter()
                    .for_each(|it| self.old.bases.queue.add(source, it, it.stat.mtime_ns));
            }
            return Ok(());
        }
        let until = self.index.meta(PACKED_UNTIL)?.and_then(|bytes| bytes.try_into().ok());
        let mut walk = KeptWalk::plain();
        while let Some((source, kept)) = walk.next(self.index)? {
            if kept.kept_unix_ms >= until.map_or(0, u64::from_be_bytes) {
                self.old.bases.queue.add(source, &kept, kept.stat.mtime_ns);
            }
        }
        Ok(())
    }

    /// See [`Folder::copy_bases`](crate::Folder::copy_bases).
    pub(crate) fn copy_bases(&mut self, unix_ms: u64) -> Result<bool, FolderError> {
        if let Some(filling) = self.old.bases.filling.take_if(|_| self.old.bases.changed.is_empty()) {
            return self.fill(filling).map(|()| true);
        }
        Ok(self.old.bases.is_on
            && (self.copy_some(unix_ms)?
                || self.pack_some(unix_ms)?
                || self.complete_thinned()?
                || unless_disk_fails(self.packing().tidy())? == Some(true)))
    }

    fn copy_some(&mut self, unix_ms: u64) -> Result<bool, FolderError> {
        if self.old.bases.is_complete() {
            return Ok(false);
        }
        if self.old.bases.changed.is_empty()
            && let Some(from) = self.old.bases.next.take()
        {
            let page = self.index.page(&from, STEP_FILES)?;
            self.old.bases.next = page.last().map(|(path, _)| [path.key().as_slice(), &[0]].concat());
            let wanted = page.into_iter().filter(|(path, entry)| may_merge(path, entry));
            self.old.bases.changed.extend(wanted.map(|(path, _)| path));
        }
        let (mut copies, mut bytes) = (Vec::new(), 0);
        let room = (self.kept_bytes_max() / 2).saturating_sub(self.old.bytes());
        for _ in 0..STEP_FILES {
            let Some(path) = (bytes < STEP_BYTES).then(|| self.old.bases.changed.pop_first()).flatten()
            else {
                break;
            };
            let Some(entry) = self.index.entry(&path)?.filter(|entry| may_merge(&path, entry)) else {
                continue;
            };
            let Entry { content, versions, .. } = entry;
            let is_text = |bytes: &[u8]| holds_refs(&path) || is_text(bytes);
            if bytes + content.size() <= room
                && (holds_refs(&path) || !self.old.bases.is_binary(&content))
                && self.index.kept_like(&content)?.is_empty()
                && let Some(text) = read_if(self.vfs, self.key, (&path, &content), is_text)
                && is_text(&text)
            {
                bytes += content.size();
                copies.push((Kept::packed(path, content, versions, unix_ms), text));
            }
        }
        // Without a copy, a later conflict may not merge, but nothing is lost.
        if unless_disk_fails(self.write_packs(copies.iter()))?.is_some() {
            for (copy, _) in copies {
                let source = self.index.new_source()?;
                self.index.put_packed(source, &copy, &[])?;
            }
        }
        if self.old.bases.is_complete() {
            self.index.put_meta(ALL_COPIED, &[1])?;
            *self.unsynced = true;
        }
        Ok(true)
    }

    /// Notes that a path holds a version that other devices know, so that it is copied later.
    pub(crate) fn want_copy(&mut self, path: &RelPath, entry: &Entry) -> Result<(), FolderError> {
        let is_checked =
            self.old.bases.checked.remove(path).is_some_and(|it| it == entry.content.any_version());
        if !self.old.bases.is_on || is_checked || !may_merge(path, entry) {
            return Ok(());
        }
        if self.old.bases.is_complete() {
            self.index.put_meta(ALL_COPIED, &[0])?;
        }
        if self.old.bases.changed.len() < MAX_CHANGED {
            self.old.bases.changed.insert(path.clone());
        } else {
            self.old.bases.next = Some(Vec::new());
        }
        Ok(())
    }

    /// Notes that a file was renamed. [`Self::rename_bases`] must follow within the same step.
    pub(crate) fn note_renamed(&mut self, from: &RelPath, to: &RelPath, content: &Content) {
        if !self.old.bases.is_on || content.size() > MAX_BYTES {
            return;
        }
        if self.old.bases.next.is_none() && !self.old.bases.changed.contains(from) {
            self.old.bases.checked.insert(to.clone(), content.any_version());
        }
        self.old.bases.renames.push((from.clone(), to.clone(), content.clone()));
    }

    /// Gives the bases of renamed files their new names. Reads and copies no content.
    ///
    /// Bases are found by their bytes, all over the index. Between writes, such look-ups push the pages in use out
    /// of redb's cache. So they all come first, in the order of their keys.
    pub(crate) fn rename_bases(&mut self) -> Result<(), FolderError> {
        let mut renames = std::mem::take(&mut self.old.bases.renames);
        renames.sort_by_cached_key(|(.., content)| content.any_version());
        let mut renamed = BTreeMap::new();
        for (from, to, content) in renames {
            for (source, stored) in self.index.packed_like(&content)? {
                let base: &Kept = renamed.get(&source).unwrap_or(&stored);
                if base.path == from {
                    self.old.releases.remove(source, base);
                    renamed.insert(source, Kept { path: to.clone(), ..stored });
                }
            }
        }
        for (source, base) in renamed {
            self.index.put_kept(source, &base)?;
            self.old.bases.renamed.push(base);
        }
        Ok(())
    }

    /// Writes the rows of renamed bases to a pack, in which a new index would find them.
    pub(crate) fn pack_renamed(&mut self) -> Result<(), FolderError> {
        let rows = Vec::from_iter(
            std::mem::take(&mut self.old.bases.renamed).into_iter().map(|row| (row, Vec::new())),
        );
        unless_disk_fails(self.write_packs(rows.iter())).map(drop)
    }

    pub(crate) fn write_packs<'a>(
        &mut self,
        all: impl Iterator<Item = &'a (Kept, Vec<u8>)>,
    ) -> Result<(), FolderError> {
        let (mut packing, mut batch) = (self.packing(), Batch::default());
        for (row, bytes) in all {
            packing.add(&mut batch, row, bytes)?;
        }
        packing.finish(batch)
    }

    /// Packs some of the plain files among the old versions. Returns false if none is due.
    fn pack_some(&mut self, unix_ms: u64) -> Result<bool, FolderError> {
        let (mut plain, mut packed, mut lines) = (Vec::new(), Vec::new(), Vec::new());
        let (mut files, mut bytes) = (0, 0);
        while files < STEP_FILES
            && bytes < STEP_BYTES
            && let Some(waiting) = self.old.bases.queue.next(unix_ms)
        {
            files += 1;
            let Some(kept) = self.index.kept(waiting.source)? else { continue };
            let Some(is_due) = self.may_pack(waiting, &kept, unix_ms)? else { continue };
            let row = Kept::packed(
                kept.path.clone(),
                kept.content.clone(),
                kept.versions.clone(),
                kept.kept_unix_ms,
            );
            if matches!(kept.content, Content::File { chunks: ChunkList::Indirect(_), .. }) {
                if is_due && !self.begin_filling(row, Some((waiting, kept.clone())))? {
                    self.old.bases.queue.back_off(waiting, &kept, unix_ms);
                }
                break;
            }
            let saves_room = |start: &[u8]| is_due || is_text(start) || shrinks(start);
            let file = kept_path(waiting.source);
            let Some(read) = read_if(self.vfs, self.key, (&file, &kept.content), saves_room) else {
                continue;
            };
            if !self.is_base(&row)? {
                lines.extend(line(waiting.source, &row));
            }
            bytes += kept.stat.size;
            plain.push((waiting, kept));
            packed.push((row, read));
        }
        if !plain.is_empty() {
            let make_durable =
                |vfs: &F| append(vfs, &lines).and_then(|()| vfs.sync()).map_err(FolderError::Disk);
            let written = self.write_packs(packed.iter()).and_then(|()| make_durable(self.vfs));
            let is_durable = unless_disk_fails(written)?.is_some();
            for ((waiting, kept), (row, _)) in plain.into_iter().zip(packed) {
                if !is_durable || !self.replace_plain(waiting.source, &kept, &row)? {
                    self.old.bases.queue.put_off(waiting, unix_ms);
                }
            }
        }
        if files > 0 && self.old.bases.queue.is_empty() && self.old.bases.filling.is_none() {
            self.index.put_meta(PACKED_UNTIL, &unix_ms.to_be_bytes())?;
        }
        Ok(files > 0)
    }

    /// Removes a plain file whose packs are durable. Returns false if it has changed meanwhile.
    pub(super) fn replace_plain(
        &mut self,
        source: u64,
        kept: &Kept,
        row: &Kept,
    ) -> Result<bool, FolderError> {
        let file = kept_path(source);
        let Some(full) = self.index.full_list(&kept.content)? else { return Ok(false) };
        let is_unchanged = self.vfs.stat(&file).is_ok_and(|now| now.may_be_copy(&kept.stat));
        if !is_unchanged || self.vfs.remove_file(&file).is_err() {
            return Ok(false);
        }
        self.old.room.bytes = self.old.room.bytes.saturating_sub(kept.stat.size);
        self.index.remove_source(source, &full.list, &[])?;
        self.index.put_packed(source, row, &full.blobs)?;
        Ok(true)
    }

    /// Returns whether a plain version must be packed: other versions share half of it, or a user could change it
    /// through a hard link. `None` if it may not be packed now.
    ///
    /// A deleted file stays plain, since a rename may need it. So does an edit that never became a
    /// version: only its file gives access to it.
    fn may_pack(&mut self, waiting: Waiting, kept: &Kept, unix_ms: u64) -> Result<Option<bool>, FolderError> {
        if kept.is_packed() || kept.becomes.is_some() || kept.versions.is_empty() || !can_hold(&kept.content)
        {
            return Ok(None);
        }
        let Ok(stat) = self.vfs.stat(&kept_path(waiting.source)) else { return Ok(None) };
        let is_unchanged = stat.may_be_copy(&kept.stat);
        let is_linked = self.vfs.has_other_names(&stat);
        if is_linked && self.is_spare(kept)? {
            return self.forget_kept(waiting.source, kept).map(|()| None);
        }
        if is_linked && is_unchanged {
            return Ok(Some(true));
        }
        if self.old.bases.queue.is_open(self.vfs, waiting, unix_ms) {
            return self.pack_copy(&kept_path(waiting.source), kept).map(|()| None);
        }
        if !is_unchanged {
            return self.rescue_late_write(waiting.source, kept).map(|()| None);
        }
        let Some(now) = self.index.entry(&kept.path)?.filter(Entry::is_present) else { return Ok(None) };
        // The chunks that the path still has are likely to be in its next old version too.
        let present = BTreeSet::from_iter(self.index.full_list(&now.content)?.unwrap_or_default().list);
        let mut shared = 0;
        for chunk in self.index.full_list(&kept.content)?.unwrap_or_default().list {
            if present.contains(&chunk) || self.packing().has(&chunk.id)? {
                shared += u64::from(chunk.len);
            }
        }
        // No program has ever opened a base.
        if !self.is_base(kept)? && !self.old.bases.queue.is_closed(self.vfs, waiting, unix_ms) {
            return Ok(None);
        }
        if self.is_spare(kept)? {
            return self.forget_kept(waiting.source, kept).map(|()| None);
        }
        Ok(Some(shared >= kept.stat.size.div_ceil(2)))
    }

    /// Returns whether a plain old version is in a pack too.
    fn is_spare(&mut self, kept: &Kept) -> Result<bool, FolderError> {
        Ok(self.has_copy(kept)? && !self.is_base(kept)?)
    }

    /// Returns whether a kept file is a base: a copy of the content that its path still holds.
    pub(crate) fn is_base(&mut self, kept: &Kept) -> Result<bool, FolderError> {
        let is_present = |entry: Entry| entry.content.same_bytes(&kept.content);
        Ok((self.old.bases.is_on || kept.is_packed())
            && !kept.is_remainder()
            && self.index.entry(&kept.path)?.is_some_and(is_present))
    }

    /// Returns whether a kept row is an old version, and so neither a base nor a remainder.
    pub(crate) fn is_old_version(&mut self, kept: &Kept) -> Result<bool, FolderError> {
        Ok(!kept.is_remainder() && !self.is_base(kept)?)
    }

    /// Turns the copy of a content into an old version, since the path has changed. The age of the
    /// copy counts from now.
    pub(crate) fn retire_base(&mut self, content: &Content) -> Result<(), FolderError> {
        self.rename_bases()?;
        let kept_unix_ms = self.old.room.unix_ms;
        let copies = if self.old.bases.is_on { self.index.kept_like(content)? } else { Vec::new() };
        let mut earlier = copies.into_iter().filter(|(_, kept)| kept.kept_unix_ms <= kept_unix_ms);
        earlier.try_for_each(|(source, kept)| self.retire(source, kept))
    }

    fn retire(&mut self, source: u64, kept: Kept) -> Result<(), FolderError> {
        self.old.releases.remove(source, &kept);
        self.old.releases.add(source);
        let kept = Kept { kept_unix_ms: self.old.room.unix_ms, ..kept };
        self.index.put_kept(source, &kept)?;
        // The line is added later if the disk is full.
        let _ = self.list_kept(source, &kept);
        Ok(())
    }

    /// Removes the copies of a file that was itself moved to the old versions, and plans to pack it. The copy of an
    /// exposed file stays.
    pub(crate) fn drop_copies(&mut self, source: u64, old: &Kept) -> Result<(), FolderError> {
        if !self.old.bases.is_on {
            return Ok(());
        }
        // The index still has the file as it was in the folder.
        let before = self.index.entry(&old.path)?.and_then(|entry| entry.stat).unwrap_or(old.stat);
        self.old.bases.queue.add(source, old, before.ctime_ns.max(before.mtime_ns));
        let is_exposed = self.old.bases.exposed.take() == Some(source);
        for (other, kept) in self.index.kept_like(&old.content)? {
            if is_exposed && is_copy_of(&kept, old) {
                self.retire(other, kept)?;
            } else if kept.path == old.path
                && other != source
                && kept.becomes.is_none()
                && !kept.is_remainder()
            {
                self.forget_kept(other, &kept)?;
            }
        }
        Ok(())
    }
}

/// Returns the bytes of a file if it has this content, and `is_wanted` accepts its first 4 KiB.
pub(super) fn read_if(
    vfs: &impl Vfs,
    key: &ChunkKey,
    (path, content): (&RelPath, &Content),
    is_wanted: impl FnOnce(&[u8]) -> bool,
) -> Option<Vec<u8>> {
    let (file, size) = (vfs.open(path).ok()?, usize::try_from(content.size()).ok()?);
    let mut bytes = vec![0; size.min(START)];
    if file.read_at(0, &mut bytes) != Ok(bytes.len()) || !is_wanted(&bytes) {
        return None;
    }
    if size > START {
        bytes.resize(size, 0);
        file.read_at(START as u64, &mut bytes[START..]).ok()?;
    }
    let mut rest = bytes.as_slice();
    let is_right =
        |chunk: &ChunkRef| rest.split_off(..chunk.len as usize).is_some_and(|it| key.id(it) == chunk.id);
    content.refs().iter().all(is_right).then_some(bytes)
}

/// Returns whether a file may be merged later.
fn may_merge(path: &RelPath, entry: &Entry) -> bool {
    let is_small = matches!(entry.content, Content::File { size, .. } if (1..=MAX_BYTES).contains(&size));
    is_small
        && !entry.pending
        && !shows_document(&entry.versions)
        && (path.components().all(|name| name != b".git") || holds_refs(path) || path.name() == b"config")
}

/// Returns whether a file of a git directory may hold refs. These merge too, also from binary tables.
fn holds_refs(path: &RelPath) -> bool {
    let mut inside = path.components().skip_while(|name| !name.ends_with(b".git"));
    let known = [&b"HEAD"[..], b"packed-refs", b"refs", b"reftable", b"logs"];
    inside.find(|name| known.contains(name)).is_some_and(|name| name != b"logs")
}
