//! What the projection asks the space to do.

use std::collections::BTreeSet;
use std::sync::Arc;

use cs_crdt::Json;
use cs_folder::{Access, ChunkId, Content, LocalChange, RelPath};
use cs_identity::OpId;

use crate::base::fault::Fault;
use crate::base::ports::CommandId;
use crate::files::gate::ToPlace;
use crate::files::reasons::Intent;

/// A step that changes another part of the space. All actions that follow from one are carried out
/// before the next one.
#[derive(Debug)]
pub(crate) enum Action {
    /// Updates the document at the path of a change. The result goes to
    /// [`updated`](super::Projection::updated).
    Update(Update, LocalChange, Box<Then>),
    /// Writes to `.cosync/readers` who may read the file of a document.
    ShareReaders(RelPath, Access),
    /// Makes versions of ordinary files from these changes.
    TakeAsFiles(Vec<LocalChange>),
    /// Makes a version of the file that a command has changed, and answers the command.
    FinishWriting(CommandId, LocalChange),
    /// Holds back a file with this value until the user decides how the folder joins the space.
    AskUser(LocalChange, Option<Json>),
    Read(ChunkId),
    /// Has the folder write or remove the files that [`placing`](super::Projection::placing) names.
    Place(Intent, Vec<ToPlace>),
    /// Accepts an edit. The folder knows the file by these IDs from now on.
    Confirm(RelPath, Content, Vec<OpId>),
    /// Refuses an edit that could not be stored.
    Withdraw(LocalChange, Fault),
    /// Leaves an edit in the folder, and shows the user why.
    Leave(RelPath, String),
    /// Reads an edited file again later, because it changed while it was read.
    ReadAgain(RelPath),
    /// Has the folder report a file as an edit, although it has not changed.
    Report(RelPath),
    /// Cancels other work on a file that the user has edited.
    Edited(RelPath),
    /// Clears the failures of a path whose file is in place now.
    Placed(RelPath),
    /// Continues with the paths that a removed file had blocked.
    Removed(RelPath),
    /// Records that the folder holds no version of a file at this path.
    ClearOnDisk(RelPath),
    /// Keeps the content of these versions, which no operation describes.
    NoteUnknown(Vec<OpId>),
    /// Updates the files of the documents that are due.
    Render,
}

/// What a change of its file means for a document.
#[derive(Debug)]
pub(crate) enum Update {
    Put(Arc<Json>),
    /// The same for a value that another device may be writing too.
    PutCopy(Json),
    /// The user changed `base` into `value`, and had seen only the changes up to `since`.
    PutSince {
        since: BTreeSet<OpId>,
        base: Json,
        value: Arc<Json>,
    },
    /// Deletes the document if it still has this value.
    DeleteIf(Arc<Json>),
    /// Keeps the content as a file next to the document, named after this ID.
    KeepBeside(OpId, Content),
}

/// How the projection continues after an [`Update`].
#[derive(Debug)]
pub(crate) enum Then {
    /// Confirms that the edited file has this value.
    ConfirmEdit(Arc<Json>),
    /// Confirms that a file which is new to its document has this value.
    ConfirmImport(Arc<Json>),
    /// Confirms a renamed file with this value, and takes the change at its old path.
    DeleteOld(LocalChange, Arc<Json>),
    EndDeletion,
}
