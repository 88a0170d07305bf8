//! What a place can be asked, and its replies.

use std::ops::Range;
use std::time::Duration;

use crate::Caution;

/// A request to a place. Each may be repeated. Every name begins with a prepared folder and a `/`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Request {
    /// Creates a top folder, and the directory or bucket if it is missing. Tries the other requests.
    Prepare {
        /// The name of the folder.
        folder: String,
        /// Whether to lock an object, and to fail unless its deletion is then refused.
        tries_lock: bool,
    },
    /// Lists the top folders.
    Folders,
    /// Stores an object durably, or nothing. A name must never get other bytes.
    Put {
        /// The name of the object.
        name: String,
        /// Its content.
        bytes: Vec<u8>,
        /// For how long nobody can remove it.
        lock: Option<Duration>,
    },
    /// Reads a part of an object. The reply is shorter if the object ends earlier.
    Get {
        /// The name of the object.
        name: String,
        /// The version that a list has named.
        version: Option<String>,
        /// The bytes to read.
        range: Range<u64>,
    },
    /// Lists all objects whose names begin with a prefix.
    List {
        /// The beginning of the names.
        prefix: String,
        /// Whether to look behind delete markers and later versions, where the place has them.
        versions: bool,
    },
    /// Removes an object with all its versions, if it exists. If one stays, the object is hidden where
    /// possible, and the request fails with [`Failure::Locked`](crate::Failure::Locked).
    Delete {
        /// The name of the object.
        name: String,
    },
    /// Prolongs the lock of an object.
    Lock {
        /// The name of the object.
        name: String,
        /// The version that a list has named.
        version: Option<String>,
        /// For how long from now nobody can remove it, at least.
        lock: Duration,
    },
}

/// The result of a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// The change was made.
    Done,
    /// The names of the top folders, ascending.
    Folders(Vec<String>),
    /// The bytes that were read.
    Bytes(Vec<u8>),
    /// The objects with a prefix.
    List {
        /// Ascending by name.
        entries: Vec<Entry>,
        /// The free bytes of the disk, if they are known.
        free: Option<u64>,
    },
    /// The place is prepared, and its owner should know this. The worst comes first.
    Cautions(Vec<Caution>),
}

/// An object in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// Its whole name.
    pub name: String,
    /// Its length in bytes.
    pub size: u64,
    /// Its first version. Objects never change, so a later one is a repetition or a forgery.
    pub version: Option<String>,
    /// Whether it is behind a delete marker.
    pub is_hidden: bool,
    /// Whether it cannot be read until it is restored at the provider, or stored again.
    pub is_archived: bool,
}

impl Entry {
    /// Describes an object without versions.
    pub fn new(name: String, size: u64) -> Self {
        Self { name, size, ..Self::default() }
    }
}
