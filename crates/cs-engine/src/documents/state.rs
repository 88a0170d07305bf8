//! The state of a path at some time, whether it is a file or a document.

use cs_crdt::Json;
use cs_folder::Content;
use cs_identity::NodeId;

use crate::files::tree::Head;

/// What a path holds at some time.
pub(crate) enum State {
    /// Its history has not begun.
    Unused,
    Deleted,
    /// A file, link or directory.
    File(Head),
    /// A document, with the hybrid time and the author of its last change.
    Document(Json, (u64, NodeId)),
}

impl State {
    pub(crate) fn kind(&self) -> Option<&'static str> {
        match self {
            Self::Unused | Self::Deleted => None,
            Self::File(Head { content: Content::Dir, .. }) => Some("directory"),
            Self::File(Head { content: Content::Symlink { .. }, .. }) => Some("link"),
            Self::File(_) => Some("file"),
            Self::Document(..) => Some("document"),
        }
    }

    pub(crate) fn same_data(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::File(a), Self::File(b)) => a.content.same_data(&b.content),
            (Self::Document(a, _), Self::Document(b, _)) => a == b,
            _ => self.kind() == other.kind(),
        }
    }

    /// Returns the hybrid time and the author of the content.
    pub(crate) fn origin(&self) -> Option<(u64, NodeId)> {
        match self {
            Self::Unused | Self::Deleted => None,
            Self::File(head) => Some((head.clock, head.author)),
            Self::Document(_, origin) => Some(*origin),
        }
    }
}
