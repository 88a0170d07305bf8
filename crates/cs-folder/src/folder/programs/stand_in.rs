//! Gives a repository the harmless part of its settings, while all of them wait for the user.
//!
//! That is needed only if it has none of its own here: it is new, or has been renamed, perhaps to the name of another
//! one. Such a *stand-in* belongs to no version. So it is never sent, and an edit of it conflicts with the version.

use crate::disk::Vfs;
use crate::disk::vfs::read_whole;
use crate::folder::Folder;
use crate::folder::programs::config::harmless_git_settings;
use crate::folder::programs::{CONFIG_MAX, Programs};
use crate::index::record::Entry;
use crate::values::{Content, FolderError, RelPath};

const CONFIG: &[u8] = b"config";

impl Programs {
    /// Notes that the file `refused` must not go to `path`. If the file that is `held` there `has_left`, it belongs
    /// to another repository.
    pub(crate) fn want_stand_in(
        &mut self,
        vfs: &impl Vfs,
        [path, refused]: [&RelPath; 2],
        held: Option<&Entry>,
        has_left: bool,
    ) {
        if has_left || held.is_none_or(|it| !it.is_present() || it.versions.is_empty()) {
            let text = (path.name() == CONFIG).then(|| read_whole(vfs, refused, CONFIG_MAX)).flatten();
            let text = text.and_then(|text| harmless_git_settings(&text, path.ancestors().count()));
            self.stand_ins.insert(path.clone(), text);
        }
    }
}

impl<F: Vfs> Folder<F> {
    /// Stages the stand-ins whose directories have arrived.
    pub(crate) fn stage_stand_ins(&mut self, unix_ms: u64) -> Result<(), FolderError> {
        for (path, text) in std::mem::take(&mut self.programs.stand_ins) {
            let held = self.index.entry(&path)?.filter(Entry::is_present).map(|it| it.content);
            let Some(dir) = path.parent() else { continue };
            match text {
                None if held.is_some() => {
                    self.apply(&path, &Content::Deleted, &[], unix_ms)?;
                    self.lost.insert(path);
                }
                None => {}
                Some(_) if self.index.entry(&dir)?.is_none_or(|it| !it.is_present()) => {
                    self.programs.stand_ins.insert(path, text);
                }
                Some(text) => stage_text(self, &path, text.as_bytes(), held, unix_ms)?,
            }
        }
        Ok(())
    }

    /// Removes the stand-in from a directory that another device has deleted.
    pub(crate) fn remove_stand_in(&mut self, dir: &RelPath, unix_ms: u64) -> Result<(), FolderError> {
        let Ok(path) = RelPath::under(Some(dir), CONFIG) else { return Ok(()) };
        let is_stand_in =
            |it: Entry| matches!(it.content, Content::File { .. }) && it.versions.is_empty() && !it.pending;
        if self.index.entry(&path)?.is_some_and(is_stand_in) {
            self.apply(&path, &Content::Deleted, &[], unix_ms)?;
        }
        Ok(())
    }
}

fn stage_text<F: Vfs>(
    folder: &mut Folder<F>,
    path: &RelPath,
    text: &[u8],
    held: Option<Content>,
    unix_ms: u64,
) -> Result<(), FolderError> {
    let pieces = folder.options.chunk_key.chunks(text);
    let (chunks, list) =
        folder.options.chunk_key.list(&Vec::from_iter(pieces.iter().map(|(chunk, _)| *chunk)));
    let mtime_ns = (unix_ms as i64).saturating_mul(1_000_000);
    let content = Content::File { size: text.len() as u64, exec: false, mtime_ns, chunks };
    if list.is_empty() && held.is_none_or(|held| !held.same_bytes(&content)) {
        folder.apply(path, &content, &[], unix_ms)?;
        // If the disk is full, the repository goes without.
        pieces.iter().for_each(|(chunk, bytes)| _ = folder.write_chunk(&chunk.id, bytes));
    }
    Ok(())
}
