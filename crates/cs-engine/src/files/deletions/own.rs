//! Deletes paths that the user of this device names, also if their content is on other devices
//! only.

use crate::context::Context;
use crate::fault::Fault;
use crate::files::deletions::guard::Amount;
use crate::space::Space;
use cs_folder::{Content, FileVersion, RelPath};

impl Space {
    /// Deletes paths and everything below them on all devices. Returns the number of files and
    /// documents, and whether these are so many that other devices will hold the deletions back.
    ///
    /// # Errors
    /// The fault that stopped the deletion. Everything that was deleted before stays deleted.
    pub(crate) fn delete(&mut self, cx: &mut Context, named: &[RelPath]) -> Result<(u64, bool), Fault> {
        let whole = self.present();
        // In reverse, so that a directory is deleted after its content.
        for top in named {
            let below = self.tree.below(top).filter(|(_, node)| !node.is_gone());
            let paths: Vec<RelPath> = below.map(|(path, _)| path.clone()).collect();
            for path in paths.into_iter().rev() {
                let heads =
                    self.tree.node(&path).map(|node| node.heads().iter().map(|head| head.id).collect());
                self.write(cx, FileVersion::new(path.clone(), Content::Deleted), heads.unwrap_or_default())?;
                self.files.no_trouble(&path);
            }
        }
        let mut documents = 0;
        for top in named {
            let below = self.documents.within(top).filter(|(_, entry)| !entry.is_gone());
            let paths: Vec<RelPath> = below.map(|(path, _)| path.clone()).collect();
            for path in paths {
                documents += u64::from(self.delete_document(cx, &path)?);
            }
        }
        self.settle(cx);
        let left = self.present();
        let gone = Amount { files: whole.files - left.files, bytes: whole.bytes - left.bytes };
        Ok((gone.files + documents, gone.is_mass_of(whole)))
    }
}
