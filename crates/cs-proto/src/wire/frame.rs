//! The place for new messages. [`Message`] never changes, since programs match on all its variants.

use super::Message;

/// Any message between two nodes. A new kind is encoded like a variant of [`Message`], with a
/// number from 64 on, and is sent only to nodes with its ability (NODE-1).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Frame {
    /// A message of the frozen set.
    Message(Message),
}
