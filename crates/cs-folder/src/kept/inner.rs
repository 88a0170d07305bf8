//! Keeps the files that an inner shared folder has replaced or removed.
//!
//! That folder has moved such a file to its own old versions, where this space cannot read it. The scan that misses
//! the file packs it as a base, which then becomes an old version like any other.

use std::collections::BTreeMap;

use crate::disk::Vfs;
use crate::index::FullList;
use crate::index::record::{Entry, Kept};
use crate::kept::packs::{Batch, can_hold};
use crate::kept::{Keeping, unless_disk_fails};
use crate::values::{FolderError, KEPT, RelPath, Stat, own};

/// What one scan knows of the old versions of inner folders.
#[derive(Debug, Default)]
pub(crate) struct InnerKept {
    /// `None` for a directory that is no inner folder.
    dirs: BTreeMap<RelPath, Option<Listing>>,
    batch: Batch,
}

#[derive(Debug, Default)]
struct Listing {
    times: Option<(i64, i64)>,
    /// The names of the files by inode, size and modification time.
    files: BTreeMap<(u64, u64, i64), Vec<u8>>,
}

impl InnerKept {
    /// Returns where an inner folder has the file that was at `path`. The last one that `moved` may have taken it along.
    fn find(
        &mut self,
        vfs: &impl Vfs,
        path: &RelPath,
        was: &Stat,
        moved: Option<&RelPath>,
    ) -> Option<RelPath> {
        let key = |stat: &Stat| (stat.inode, stat.size, stat.mtime_ns);
        path.ancestors().chain(moved.cloned()).find_map(|dir| {
            let kept = RelPath::under(Some(&dir), own(&[KEPT]).as_bytes()).ok()?;
            let listing =
                self.dirs.entry(dir).or_insert_with(|| vfs.stat(&kept).ok().map(|_| Listing::default()));
            let Listing { times, files } = listing.as_mut()?;
            if !files.contains_key(&key(was)) && *times != vfs.times_of_dir(&kept) {
                *times = vfs.times_of_dir(&kept);
                vfs.visit(Some(&kept), &mut |name, stat| _ = files.insert(key(&stat), name.to_vec())).ok()?;
            }
            RelPath::under(Some(&kept), files.get(&key(was))?).ok()
        })
    }
}

impl<F: Vfs> Keeping<'_, F> {
    /// Packs the file of an entry that a path has lost, if an inner folder has it.
    pub(crate) fn take_from_inner(
        &mut self,
        inner: &mut InnerKept,
        path: &RelPath,
        entry: &Entry,
    ) -> Result<(), FolderError> {
        let is_shared = entry.source.is_some() && !entry.pending && can_hold(&entry.content);
        let was = entry.stat.filter(|_| is_shared && self.old.bases.is_on);
        let Some(file) = was.and_then(|was| inner.find(self.vfs, path, &was, self.old.moved_inner.as_ref()))
        else {
            return Ok(());
        };
        let fits = self.vfs.free_bytes().is_none_or(|free| entry.content.size() <= free / 2);
        if !fits || !self.index.kept_like(&entry.content)?.is_empty() {
            return Ok(());
        }
        let Some(full) = self.index.full_list(&entry.content)? else { return Ok(()) };
        let row =
            Kept::packed(path.clone(), entry.content.clone(), entry.versions.clone(), self.old.room.unix_ms);
        if unless_disk_fails(self.pack_file(&mut inner.batch, &file, &row, &full))? == Some(true) {
            let source = self.index.new_source()?;
            self.index.put_packed(source, &row, &full.blobs)?;
        }
        Ok(())
    }

    /// Writes the last pack of [`Self::take_from_inner`].
    pub(crate) fn finish_inner(&mut self, inner: &mut InnerKept) -> Result<(), FolderError> {
        unless_disk_fails(self.packing().finish(std::mem::take(&mut inner.batch))).map(drop)
    }

    /// Returns false if the file does not have these chunks.
    fn pack_file(
        &mut self,
        batch: &mut Batch,
        file: &RelPath,
        row: &Kept,
        full: &FullList,
    ) -> Result<bool, FolderError> {
        let mut offset = 0;
        for chunk in &full.list {
            if self.packing().lacks(batch, &chunk.id)? {
                let Some(bytes) = self.key.read(self.vfs, file, offset, *chunk) else { return Ok(false) };
                self.packing().add_chunk(batch, *chunk, &bytes)?;
            }
            offset += u64::from(chunk.len);
        }
        for (chunk, bytes) in &full.blobs {
            self.packing().add_chunk(batch, *chunk, bytes)?;
        }
        self.packing().add(batch, row, &[]).map(|()| true)
    }
}
