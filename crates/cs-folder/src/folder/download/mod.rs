//! Downloads: files that are assembled in `.cosync/tmp/`.

mod properties;

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::Vfs;
use crate::folder::Folder;
use crate::folder::place::Staged;
use crate::folder::reuse::{Lacking, Reuse, Target};
use crate::index::FullList;
use crate::kept::keep_again;
use crate::values::text::begins_text;
use crate::values::wire::decode_list;
use crate::values::{
    ChunkId, ChunkList, ChunkRef, Content, FolderError, RelPath, TMP, Version, VfsError, Why, own,
    shows_document,
};

/// The results of a chunk that arrived.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Written {
    /// Files that are now complete and wait for [`Folder::flush`].
    pub staged: Vec<RelPath>,
    /// Files whose list is now complete, with the chunks that they need.
    pub needs: Vec<(RelPath, Vec<ChunkRef>)>,
    /// Files that cannot be fetched, since their lists are wrong.
    pub refused: Vec<(RelPath, Why)>,
}

/// All downloads, and an index of their chunks.
#[derive(Debug, Default)]
pub(crate) struct Downloads {
    by_path: BTreeMap<RelPath, Download>,
    wanted: BTreeMap<ChunkId, BTreeSet<RelPath>>,
    /// Chunks in temporary files, each with its file, offset and length.
    pub(crate) have: BTreeMap<ChunkId, (RelPath, u64, u32)>,
    /// Files that did not fit on the disk. The parts that arrived are not fetched again.
    unfit: BTreeMap<RelPath, Unfit>,
    /// The bytes that the present downloads will still write.
    reserved: u64,
    /// The most bytes of a large file that one call copies. `None` unless a worker continues the rest.
    pub(crate) step_bytes: Option<u64>,
    /// The files whose chunks are still searched on this disk, by size.
    copying: BTreeSet<(u64, RelPath)>,
}

/// A download that stopped, since its file did not fit on the disk.
#[derive(Debug)]
struct Unfit {
    tmp: RelPath,
    /// The list of its chunks. It is kept since, for a large file, it had to be fetched too.
    full: FullList,
    /// Missing disk space in bytes.
    lacking: u64,
}

/// A file that is being fetched.
#[derive(Debug)]
pub(crate) struct Download {
    content: Content,
    versions: Vec<Version>,
    tmp: RelPath,
    stage: Stage,
    /// The search of this disk, if it was interrupted. No chunk is wanted before it ends.
    reuse: Option<Reuse>,
}

#[derive(Debug)]
enum Stage {
    /// The chunk list of a large file is being fetched.
    List { have: BTreeMap<ChunkId, Vec<u8>>, missing: BTreeSet<ChunkId> },
    /// The content is being fetched. Each missing chunk has the offsets where it belongs.
    Data { full: FullList, missing: Lacking, reserved: u64 },
}

impl Downloads {
    /// Returns the number of files, and of chunks that they lack.
    pub(crate) fn count(&self) -> (usize, usize) {
        (self.by_path.len(), self.wanted.len())
    }

    /// Returns the temporary file, offset and length of a chunk that was fetched or copied.
    pub(crate) fn locate(&self, id: &ChunkId) -> Option<(RelPath, u64, u32)> {
        self.have.get(id).cloned()
    }

    /// Returns a part of the chunk list of a file that is being fetched.
    pub(crate) fn list_part(&self, id: &ChunkId) -> Option<&[u8]> {
        self.by_path.values().find_map(|download| match &download.stage {
            Stage::List { have, .. } => have.get(id).map(Vec::as_slice),
            Stage::Data { full, .. } => full.part(id),
        })
    }

    /// Returns whether a file is being fetched for this path.
    pub(crate) fn has(&self, path: &RelPath) -> bool {
        self.by_path.contains_key(path)
    }

    /// Returns the temporary files in use.
    pub(crate) fn files(&self) -> impl Iterator<Item = RelPath> + '_ {
        self.by_path.values().map(|download| download.tmp.clone())
    }

    /// Returns the bytes that the present downloads will still write.
    pub(crate) fn reserved(&self) -> u64 {
        self.reserved
    }

    fn insert(&mut self, path: RelPath, download: Download) {
        for id in download.missing() {
            self.wanted.entry(id).or_default().insert(path.clone());
        }
        self.put(path, download);
    }

    fn remove(&mut self, path: &RelPath) -> Option<Download> {
        let download = self.take(path)?;
        self.unwant(path, &download);
        Some(download)
    }

    /// Adds a download whose missing chunks are in `wanted` already.
    fn put(&mut self, path: RelPath, download: Download) {
        self.reserved += download.reserved();
        let before = self.by_path.insert(path, download);
        self.reserved -= before.map_or(0, |before| before.reserved());
    }

    /// Removes a download, but leaves its missing chunks in `wanted`.
    fn take(&mut self, path: &RelPath) -> Option<Download> {
        let download = self.by_path.remove(path)?;
        self.reserved -= download.reserved();
        if download.reuse.is_some() {
            self.copying.remove(&(download.content.size(), path.clone()));
        }
        Some(download)
    }

    fn unwant(&mut self, path: &RelPath, download: &Download) {
        for id in download.missing() {
            if let Some(paths) = self.wanted.get_mut(&id) {
                paths.remove(path);
                if paths.is_empty() {
                    self.wanted.remove(&id);
                }
            }
        }
    }

    /// Forgets the chunks of a temporary file that is gone or now has another use.
    pub(crate) fn forget_tmp(&mut self, tmp: &RelPath, list: &[ChunkRef]) {
        for chunk in list {
            if self.have.get(&chunk.id).is_some_and(|(at, ..)| at == tmp) {
                self.have.remove(&chunk.id);
            }
        }
    }
}

impl Download {
    fn is_complete(&self) -> bool {
        match &self.stage {
            Stage::List { missing, .. } => missing.is_empty(),
            Stage::Data { missing, .. } => missing.is_empty(),
        }
    }

    fn reserved(&self) -> u64 {
        match &self.stage {
            Stage::List { .. } => 0,
            Stage::Data { reserved, .. } => *reserved,
        }
    }

    fn missing(&self) -> Vec<ChunkId> {
        match &self.stage {
            Stage::List { missing, .. } => missing.iter().copied().collect(),
            Stage::Data { missing, .. } => missing.keys().copied().collect(),
        }
    }

    fn needs(&self) -> Vec<ChunkRef> {
        match &self.stage {
            _ if self.reuse.is_some() => Vec::new(),
            Stage::List { missing, .. } => {
                let wanted = self.content.refs().iter().filter(|chunk| missing.contains(&chunk.id));
                wanted.copied().collect::<BTreeSet<_>>().into_iter().collect()
            }
            Stage::Data { full, missing, .. } => {
                let mut seen = BTreeSet::new();
                let wanted =
                    full.list.iter().filter(|chunk| missing.contains_key(&chunk.id) && seen.insert(chunk.id));
                wanted.copied().collect()
            }
        }
    }

    fn list(&self) -> &[ChunkRef] {
        match &self.stage {
            Stage::List { .. } => &[],
            Stage::Data { full, .. } => &full.list,
        }
    }
}

/// The result of writing a chunk for one download.
enum Stored<H> {
    /// It is stored. Holds the temporary file, if the chunk was written to it.
    Good(Option<H>),
    /// Its length differs from the list. So the list is wrong, and the file can never be complete.
    Mislabelled,
}

/// The result of starting a download.
pub(crate) enum Fetch {
    /// All chunks were on this disk.
    Complete,
    Needs(Vec<ChunkRef>),
    Refused(Why),
}

impl<F: Vfs> Folder<F> {
    /// Writes a chunk that a download needs. Ignores a chunk that no download needs.
    ///
    /// `Err(WrongChunk)` means that the sender made a mistake. After `Err(Disk(Full))` nothing has
    /// changed. Write the chunk again later, or call [`Folder::give_up_unfit`].
    pub fn write_chunk(&mut self, id: &ChunkId, bytes: &[u8]) -> Result<Written, FolderError> {
        if self.options.chunk_key.id(bytes) != *id {
            return Err(FolderError::WrongChunk);
        }
        if !begins_text(bytes) {
            self.old.bases.note_binary(id);
        }
        let mut written = Written::default();
        let mut paths = self.downloads.wanted.remove(id).unwrap_or_default();
        while let Some(path) = paths.pop_first() {
            let Some(mut download) = self.downloads.take(&path) else { continue };
            let fetch = match self.store_chunk(&mut download, id, bytes) {
                Ok(Stored::Mislabelled) => {
                    self.downloads.unwant(&path, &download);
                    self.discard(&download);
                    Fetch::Refused(Why::BadChunkList)
                }
                Ok(Stored::Good(file)) if download.is_complete() => match download.stage {
                    Stage::List { .. } => self.list_arrived(&path, download)?,
                    Stage::Data { .. } => self.finish(&path, download, file)?,
                },
                Ok(Stored::Good(_)) => {
                    self.downloads.put(path, download);
                    continue;
                }
                Err(error) => {
                    self.downloads.put(path.clone(), download);
                    paths.insert(path);
                    self.downloads.wanted.insert(*id, paths);
                    return Err(error);
                }
            };
            self.note_fetch(&mut written, path, fetch);
        }
        Ok(written)
    }

    /// Continues to search this disk for the chunks of the smallest file. `None` if no file waits for that.
    pub(crate) fn copy_on(&mut self) -> Result<Option<Written>, FolderError> {
        let Some((_, path)) = self.downloads.copying.pop_first() else { return Ok(None) };
        let mut written = Written::default();
        if let Some(download) = self.downloads.take(&path) {
            let fetch = self.plan(&path, download)?;
            self.note_fetch(&mut written, path, fetch);
        }
        Ok(Some(written))
    }

    fn note_fetch(&mut self, written: &mut Written, path: RelPath, fetch: Fetch) {
        match fetch {
            Fetch::Complete => written.staged.push(path),
            Fetch::Needs(needs) if needs.is_empty() => {}
            Fetch::Needs(needs) => written.needs.push((path, needs)),
            Fetch::Refused(why) => {
                self.refusals.insert(path.clone(), why);
                written.refused.push((path, why));
            }
        }
    }

    /// Gives up the files that need this chunk, after the disk had no room for it. Other files
    /// continue. The parts that arrived stay until their paths are applied again or cancelled.
    pub fn give_up_unfit(&mut self, id: &ChunkId) -> Vec<(RelPath, Why)> {
        let why = Why::Disk(VfsError::Full);
        let paths = self.downloads.wanted.get(id).cloned().unwrap_or_default();
        for path in &paths {
            if let Some(download) = self.downloads.remove(path) {
                self.set_unfit(path, download);
                self.refusals.insert(path.clone(), why);
            }
        }
        paths.into_iter().map(|path| (path, why)).collect()
    }

    /// Cancels the download for this path and removes what arrived. Does nothing if there is none.
    pub fn cancel(&mut self, path: &RelPath) -> Result<(), FolderError> {
        if let Some(download) = self.downloads.remove(path) {
            self.discard(&download);
        }
        if let Some(staged) = self.staged.remove(path) {
            self.discard_staged(&staged)?;
        }
        if let Some(unfit) = self.downloads.unfit.remove(path) {
            self.discard_unfit(&unfit);
        }
        self.emptying.remove(path);
        self.overtaken.remove(path);
        Ok(())
    }

    /// Notes that the disk has no room for the rest of a file.
    fn set_unfit(&mut self, path: &RelPath, download: Download) -> Fetch {
        if let Stage::Data { full, reserved: lacking, .. } = download.stage {
            self.downloads.unfit.insert(path.clone(), Unfit { tmp: download.tmp, full, lacking });
        }
        Fetch::Refused(Why::Disk(VfsError::Full))
    }

    fn discard_unfit(&mut self, unfit: &Unfit) {
        self.downloads.forget_tmp(&unfit.tmp, &unfit.full.list);
        let _ = self.vfs.remove_file(&unfit.tmp);
    }

    /// Handles a complete file that will not be placed. Its temporary file no longer provides
    /// chunks. If it came from `kept/`, it moves back there.
    pub(crate) fn unstage(&mut self, staged: &Staged) -> Result<(), FolderError> {
        self.downloads.forget_tmp(&staged.tmp, &staged.full.list);
        let Some(source) = staged.source else { return Ok(()) };
        let Some(kept) = self.index.kept(source)? else { return Ok(()) };
        self.unsynced = true;
        Ok(keep_again(&self.vfs, &mut self.index, source, &kept, &staged.tmp)?)
    }

    /// Removes a complete file that is not wanted any more, unless it is an old version.
    pub(crate) fn discard_staged(&mut self, staged: &Staged) -> Result<(), FolderError> {
        self.unstage(staged)?;
        if staged.source.is_none() {
            let _ = self.vfs.remove_file(&staged.tmp);
        }
        Ok(())
    }

    fn discard(&mut self, download: &Download) {
        self.downloads.forget_tmp(&download.tmp, download.list());
        let _ = self.vfs.remove_file(&download.tmp);
    }

    /// Starts or continues to fetch a file.
    pub(crate) fn fetch(
        &mut self,
        path: &RelPath,
        content: &Content,
        versions: &[Version],
    ) -> Result<Fetch, FolderError> {
        if let Some(staged) = self.staged.get_mut(path).filter(|staged| staged.content == *content) {
            staged.versions = versions.to_vec();
            // A flush may have failed to place it. Applying it again means to try again.
            staged.tried = false;
            let tmp = staged.tmp.clone();
            // The file that it replaces may have another owner or mode by now.
            let _ = self.vfs.open(&tmp).and_then(|file| self.complete(path, &file, content));
            return Ok(Fetch::Complete);
        }
        if let Some(download) =
            self.downloads.by_path.get_mut(path).filter(|download| download.content == *content)
        {
            download.versions = versions.to_vec();
            return Ok(Fetch::Needs(download.needs()));
        }
        let tmp = tmp_path(path, content);
        let (known, unfit) = match self.downloads.unfit.remove(path) {
            // Checking the parts that arrived takes as long as reading them, so this waits for
            // enough room.
            Some(unfit) if unfit.tmp == tmp && !self.make_room(unfit.lacking)? => {
                self.downloads.unfit.insert(path.clone(), unfit);
                return Ok(Fetch::Refused(Why::Disk(VfsError::Full)));
            }
            Some(unfit) if unfit.tmp == tmp => (Some(unfit.full), None),
            other => (None, other),
        };
        let before = self.downloads.remove(path);
        let staged_before = self.staged.remove(path);
        let fetch = self.start(path, content, versions, known);
        // Discards the former download last, since it provides chunks for the new one.
        if let Some(unfit) = unfit {
            self.discard_unfit(&unfit);
        }
        if let Some(before) = before.filter(|before| before.tmp != tmp) {
            self.discard(&before);
        }
        if let Some(staged) = staged_before.filter(|staged| staged.tmp != tmp) {
            self.discard_staged(&staged)?;
        }
        fetch
    }

    fn start(
        &mut self,
        path: &RelPath,
        content: &Content,
        versions: &[Version],
        known: Option<FullList>,
    ) -> Result<Fetch, FolderError> {
        let tmp = tmp_path(path, content);
        let download = |tmp, stage| Download {
            content: content.clone(),
            versions: versions.to_vec(),
            tmp,
            stage,
            reuse: None,
        };
        let Content::File { chunks, .. } = content else {
            return Ok(Fetch::Refused(Why::BadChunkList));
        };
        if let Some(full) = known {
            let stage = Stage::Data { full, missing: BTreeMap::new(), reserved: 0 };
            return self.plan(path, download(tmp, stage));
        }
        let refs = match chunks {
            ChunkList::Inline(refs) => {
                let full = FullList { list: refs.clone(), blobs: Vec::new() };
                let stage = Stage::Data { full, missing: BTreeMap::new(), reserved: 0 };
                return self.plan(path, download(tmp, stage));
            }
            ChunkList::Indirect(refs) => refs,
        };
        let (mut have, mut missing) = (BTreeMap::new(), BTreeSet::new());
        for chunk in refs {
            match self.read_chunk(&chunk.id)? {
                Some(bytes) => drop(have.insert(chunk.id, bytes)),
                None => drop(missing.insert(chunk.id)),
            }
        }
        let download = download(tmp, Stage::List { have, missing });
        if download.is_complete() {
            return self.list_arrived(path, download);
        }
        let needs = download.needs();
        self.downloads.insert(path.clone(), download);
        Ok(Fetch::Needs(needs))
    }

    /// Begins to fetch the content of a large file, after its chunk list has arrived.
    fn list_arrived(&mut self, path: &RelPath, download: Download) -> Result<Fetch, FolderError> {
        let (Stage::List { mut have, .. }, Content::File { size, .. }) = (download.stage, &download.content)
        else {
            return Ok(Fetch::Refused(Why::BadChunkList));
        };
        let size = *size;
        let mut blobs: Vec<(ChunkRef, Vec<u8>)> = Vec::with_capacity(have.len());
        for chunk in download.content.refs() {
            let earlier =
                blobs.iter().find(|(other, _)| other.id == chunk.id).map(|(_, bytes)| bytes.clone());
            blobs.push((*chunk, have.remove(&chunk.id).or(earlier).unwrap_or_default()));
        }
        let lengths_fit = blobs.iter().all(|(chunk, bytes)| bytes.len() == chunk.len as usize);
        let encoded: Vec<u8> = blobs.iter().flat_map(|(_, bytes)| bytes).copied().collect();
        match decode_list(&encoded, size) {
            Ok(list) if lengths_fit => {
                let full = FullList { list, blobs };
                let stage = Stage::Data { full, missing: BTreeMap::new(), reserved: 0 };
                self.plan(path, Download { stage, ..download })
            }
            _ => Ok(Fetch::Refused(Why::BadChunkList)),
        }
    }

    /// Finds the chunks that the temporary file has, copies those that are elsewhere on this disk,
    /// and lists the rest. Does not begin if the file does not fit on the disk.
    fn plan(&mut self, path: &RelPath, mut download: Download) -> Result<Fetch, FolderError> {
        let Stage::Data { full, missing, reserved } = &mut download.stage else {
            return Ok(Fetch::Refused(Why::BadChunkList));
        };
        let (tmp, size) = (&download.tmp, download.content.size());
        let mut reuse = download.reuse.take().unwrap_or_else(|| self.begin_reuse(path, tmp, size));
        // The core sends the chunks of a document without being asked, so they must be wanted at once.
        let is_long = !full.blobs.is_empty() && !shows_document(&download.versions);
        let budget = self.downloads.step_bytes.filter(|_| is_long).unwrap_or(u64::MAX);
        match self.reuse(
            &mut reuse,
            Target { path, tmp, list: &full.list, lacking: missing, reserved },
            budget,
        ) {
            Ok(()) if matches!(reuse, Reuse::Done) => {}
            Ok(()) => {
                self.downloads.copying.insert((size, path.clone()));
                self.downloads.put(path.clone(), Download { reuse: Some(reuse), ..download });
                return Ok(Fetch::Needs(Vec::new()));
            }
            Err(FolderError::Disk(VfsError::Full)) => return Ok(self.set_unfit(path, download)),
            Err(error) => return Err(error),
        }
        if missing.is_empty() {
            return self.finish(path, download, None);
        }
        let needs = download.needs();
        self.downloads.insert(path.clone(), download);
        Ok(Fetch::Needs(needs))
    }

    fn store_chunk(
        &mut self,
        download: &mut Download,
        id: &ChunkId,
        bytes: &[u8],
    ) -> Result<Stored<F::File>, FolderError> {
        match &mut download.stage {
            Stage::List { have, missing } => {
                if missing.remove(id) {
                    have.insert(*id, bytes.to_vec());
                }
                Ok(Stored::Good(None))
            }
            Stage::Data { missing, reserved, .. } => {
                let Some((len, offsets)) = missing.get(id) else { return Ok(Stored::Good(None)) };
                if *len as usize != bytes.len() {
                    return Ok(Stored::Mislabelled);
                }
                let file = self.write_at_all(&download.tmp, id, offsets, bytes).map_err(FolderError::Disk)?;
                *reserved = reserved.saturating_sub(u64::from(*len) * offsets.len() as u64);
                missing.remove(id);
                Ok(Stored::Good(Some(file)))
            }
        }
    }

    /// Completes a temporary file: sets its permissions and time, and lets it wait for the flush.
    /// `file` is that file, if it is open.
    fn finish(
        &mut self,
        path: &RelPath,
        download: Download,
        file: Option<F::File>,
    ) -> Result<Fetch, FolderError> {
        let Download { content, versions, tmp, stage: Stage::Data { full, .. }, .. } = download else {
            return Ok(Fetch::Refused(Why::BadChunkList));
        };
        let file = match file {
            Some(file) => Ok(file),
            // An empty file has no chunks, so no write has created it yet.
            None if full.list.is_empty() => self.vfs.open_or_create(&tmp),
            None => self.vfs.open(&tmp),
        };
        file.and_then(|file| self.complete(path, &file, &content)).map_err(FolderError::Disk)?;
        self.staged.insert(path.clone(), Staged { content, versions, tmp, full, source: None, tried: false });
        Ok(Fetch::Complete)
    }
}

/// Returns the path of the temporary file. It is the same after a restart.
pub(crate) fn tmp_path(path: &RelPath, content: &Content) -> RelPath {
    let mut name = blake3::Hasher::new_derive_key("cosync 2026 temporary file name");
    name.update(path.as_bytes());
    for chunk in content.refs() {
        name.update(&chunk.id);
    }
    own(&[TMP, name.finalize().to_hex().as_bytes()])
}
