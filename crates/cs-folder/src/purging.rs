//! Removes the old versions of a path permanently (NODE-34).

use super::kept_walk::KeptWalk;
use super::vfs::Vfs;
use super::{Folder, FolderError, RelPath};

impl<F: Vfs> Folder<F> {
    /// Removes all old versions of a path and of everything below it, whatever their age. Versions
    /// that a merge or a conflict may need are removed too. Call this when
    /// [`Folder::adopt_kept`] has nothing left to do. Returns the number of removed files.
    pub fn purge(&mut self, path: &RelPath) -> Result<usize, FolderError> {
        let mut removed = 0;
        let mut walk = KeptWalk::default();
        while let Some((source, kept)) = walk.next(&mut self.index)? {
            if path.holds(&kept.path) {
                self.forget_kept(source, &kept)?;
                removed += 1;
            }
        }
        // Rewrites the list of old versions, since it still has the paths of the removed files.
        self.write_list()?;
        Ok(removed)
    }
}
