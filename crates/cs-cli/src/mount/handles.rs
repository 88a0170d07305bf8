//! The files and directories that programs have open.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::sync::Arc;

use cs_proto::api::AbsentEntry;
use fuser::FileType;

use crate::mount::content::Content;

/// The names in a directory, each with its kind and inode number.
pub(crate) type Names = Vec<(OsString, FileType, u64)>;

/// Something that a program has open.
#[derive(Debug)]
pub(crate) enum Open {
    /// A file in the folder.
    Here(File),
    /// A file whose content is elsewhere.
    Absent(AbsentEntry, Arc<Content>),
    /// The text of a document that has no file in the folder.
    Text(AbsentEntry, Vec<u8>),
    /// The names in a directory when the program began to read it.
    Directory(Names),
}

/// Everything that is open, by inode number and handle.
#[derive(Debug, Default)]
pub(crate) struct Handles {
    all: BTreeMap<(u64, u64), Arc<Open>>,
    last: u64,
}

impl Handles {
    /// Returns a new handle.
    pub(crate) fn add(&mut self, number: u64, open: Open) -> u64 {
        self.last += 1;
        self.all.insert((number, self.last), Arc::new(open));
        self.last
    }

    pub(crate) fn get(&self, number: u64, handle: u64) -> Option<Arc<Open>> {
        self.all.get(&(number, handle)).cloned()
    }

    /// Changes what a handle stands for, unless it was closed.
    pub(crate) fn replace(&mut self, number: u64, handle: u64, open: Open) {
        self.all.entry((number, handle)).and_modify(|known| *known = Arc::new(open));
    }

    pub(crate) fn remove(&mut self, number: u64, handle: u64) {
        self.all.remove(&(number, handle));
    }

    /// Returns the handles of an inode.
    pub(crate) fn of(&self, number: u64) -> impl Iterator<Item = (u64, &Arc<Open>)> {
        self.all.range((number, 0)..=(number, u64::MAX)).map(|((_, handle), open)| (*handle, open))
    }
}
