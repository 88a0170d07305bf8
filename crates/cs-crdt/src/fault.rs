//! Errors: one type for each operation that can fail.

use thiserror::Error;

/// Why bytes were refused. Each value has one encoding, and no other bytes are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The bytes end too early.
    #[error("truncated")]
    Truncated,
    /// Bytes follow the value.
    #[error("bytes left over")]
    Leftover,
    /// This version of the crate does not know the format. Keep the bytes: a newer version reads
    /// them.
    #[error("unknown format version")]
    Version,
    /// A count or size above its limit, or more than the bytes could hold.
    #[error("a count or size is above its limit")]
    TooLarge,
    /// Nested deeper than [`MAX_DEPTH`](crate::wire::MAX_DEPTH).
    #[error("nested too deeply")]
    TooDeep,
    /// Not the one encoding of a value: a number with padding, or entries that repeat or are out of
    /// order.
    #[error("not the canonical encoding")]
    NotCanonical,
    /// An unknown tag, an index out of its table, text that is not UTF-8, a number out of its
    /// range.
    #[error("a field is out of its range")]
    Invalid,
}

/// Why a change was not applied. The document is as it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ChangeFault {
    /// The bytes are not a change.
    #[error("malformed change: {0}")]
    Malformed(#[from] DecodeError),
    /// Its author gave one dot to two edits: two writers edit under one actor (CRDT-16). The change
    /// is not in the document. Its author loads a current snapshot, and edits again under an actor
    /// that no other device uses.
    #[error("two writers edit under one actor: load a current snapshot under a new one, and edit again")]
    Overlap,
    /// It came before changes that it builds on, and a hidden change does not wait. Apply the
    /// missing ones, then this one again.
    #[error("changes that this one builds on are missing: apply them first")]
    Early,
    /// It refers to something that [`compact`](crate::Document::compact) has forgotten: its author
    /// had not seen all of the compacted version. Later changes of the same author are refused as
    /// well. The author loads a snapshot of a replica that refused the change, and makes the edits
    /// again there. It no longer uses the old document.
    ///
    /// After [`trim`](crate::Document::trim), the receiver builds its document again instead.
    #[error("the change refers to compacted content: its author must load a snapshot and edit again")]
    Forgotten,
    /// It came before changes that it builds on, and the buffer is full. Apply the missing ones,
    /// then this one again.
    #[error("too many changes wait for missing ones: apply those first")]
    BufferFull,
}

/// Why a snapshot was not loaded. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The bytes are not a snapshot.
    #[error("malformed snapshot: {0}")]
    Malformed(#[from] DecodeError),
    /// The bytes decode, but to a state that no document can be in.
    #[error("inconsistent snapshot: take one from another replica")]
    Inconsistent,
    /// It is an [update](crate::Document::save_since) for replicas that are ahead of this
    /// one. Ask for one since this document's [version](crate::Document::version), or for a
    /// snapshot.
    #[error("the update builds on changes that are missing here: ask for one since this document's version")]
    Behind,
    /// It has other edits than this document under the same actor: two writers use that actor
    /// (CRDT-16). Load the snapshot by itself, under another actor, and make the edits of this
    /// document again there.
    #[error("another writer uses the same actor: load the snapshot by itself, under another actor")]
    Overlap,
    /// The two documents were compacted at different versions, or only one was compacted. One may
    /// have forgotten something that the other still refers to. Load the compacted snapshot by
    /// itself, and apply the later changes.
    #[error("one document has forgotten what the other refers to: load the compacted snapshot by itself")]
    Forgotten,
}

/// Why a document was not compacted. It is as it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CompactError {
    /// This replica is behind the version, or ahead of it.
    #[error("the document is not at that version: compact one that is, and apply later changes to it")]
    NotThere,
}

/// Why an edit was refused. The whole transaction leaves no trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EditError {
    /// There is nothing at this path.
    #[error("nothing is at this path: set it first")]
    NotFound,
    /// The place of the edit, or one on the way to it, holds another kind of value than the edit
    /// needs. [`Document::obstacle`](crate::Document::obstacle) names the place and both kinds.
    #[error("another kind of value is at this path or above it: remove or set that first")]
    WrongKind,
    /// An index past the end of a list or text.
    #[error("the index is past the end")]
    OutOfRange,
    /// Deeper than [`MAX_DEPTH`](crate::wire::MAX_DEPTH).
    #[error("more than 64 levels deep: use fewer")]
    TooDeep,
    /// A key of more than [`MAX_KEY_BYTES`](crate::wire::MAX_KEY_BYTES), or a transaction whose
    /// change has more than [`MAX_CHANGE_BYTES`](crate::wire::MAX_CHANGE_BYTES).
    #[error("a key above 4,096 bytes or edits above 4 MiB: use a shorter key, or `edit_in_parts`")]
    TooLarge,
    /// A tree's node cannot be put below itself.
    #[error("a node cannot be below itself: choose another parent")]
    Cycle,
    /// The result would break a rule of the document's [`Schema`](crate::Schema).
    #[error("the schema does not allow this: choose a value that it allows, or change the schema")]
    Schema,
    /// This actor's counter is used up.
    #[error("the actor has no numbers left: load the document under another one")]
    Exhausted,
    /// The key `"\0record"` is reserved for the status of a [record](crate::Kind::Record).
    #[error("the key \"\\0record\" is reserved: choose another one")]
    Reserved,
    /// A conversion from or to a type of the crate `crdts` would lose content.
    #[error("a count is out of range or a register has a conflict: write a value that fits first")]
    Inconvertible,
}

/// Why the history could not be read. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// The document keeps no history: see
    /// [`Document::keep_history`](crate::Document::keep_history).
    #[error("the document keeps no history: call `keep_history` before the edits")]
    NotKept,
    /// The version is older than the history.
    #[error("the history does not go back so far: take a snapshot instead")]
    Forgotten,
    /// No replica can have been at this version, or this replica lacks some of its changes.
    #[error("this replica has not reached that version: apply the missing changes first")]
    Unknown,
}

/// Why JSON is not a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SchemaError {
    /// Not of the form of a schema, or with more than [`MAX_RULES`](crate::MAX_RULES) rules.
    #[error("the JSON is not a schema: `Schema::from_json` describes the form")]
    NotASchema,
    /// A member, kind or type that this version does not know.
    #[error("the schema has a member, kind or type that is not known")]
    UnknownName,
}

/// Why text is not JSON that a document can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum JsonError {
    /// Not JSON at this byte offset.
    #[error("not JSON at byte {0}")]
    Syntax(usize),
    /// The number at this byte offset is an integer beyond `i64`, or too large for a finite `f64`.
    #[error("number out of range at byte {0}")]
    Number(usize),
    /// An object names a key twice; the second is at this byte offset.
    #[error("key repeated at byte {0}")]
    RepeatedKey(usize),
    /// Deeper than [`MAX_DEPTH`](crate::wire::MAX_DEPTH), at this byte offset.
    #[error("nested too deeply at byte {0}")]
    TooDeep(usize),
}
