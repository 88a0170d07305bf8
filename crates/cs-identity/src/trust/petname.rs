//! Petnames: the user's private names for keys (rule ID-27).

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use thiserror::Error;

use crate::name;
use crate::node_id::NodeId;
use crate::wire::{self, DecodeError};

/// Once there are this many names, [`Petnames::set`] refuses names for further keys.
pub const MAX_PETNAMES: usize = 65_536;

/// The names that one user gives to keys. Each name belongs to one key, and only this user sees it
/// (rule ID-27).
///
/// There are no global names. A name that another person suggests is shown as a suggestion, and
/// never in the place of a petname.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Petnames {
    by_key: BTreeMap<NodeId, String>,
    /// By the name in lowercase, so that two names do not differ by case alone.
    by_name: BTreeMap<String, NodeId>,
}

/// Why a petname was refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PetnameError {
    /// It is empty, longer than 64 bytes, or holds characters that names may not have.
    #[error("a name has 1 to 64 bytes, without control characters or doubled blanks")]
    NotAName,
    /// It is the text of a key, and would be mistaken for one.
    #[error("a name may not look like an identifier")]
    LooksLikeAKey,
    /// Another key has this name, or a name that differs only in case.
    #[error("the name is taken")]
    Taken,
    /// There are [`MAX_PETNAMES`] petnames already.
    #[error("no room for another name")]
    Full,
}

impl Petnames {
    /// Creates an empty collection.
    pub const fn new() -> Self {
        Self { by_key: BTreeMap::new(), by_name: BTreeMap::new() }
    }

    /// Sets the name of a key, and replaces its old one.
    ///
    /// # Errors
    /// [`PetnameError`].
    pub fn set(&mut self, key: NodeId, name: &str) -> Result<(), PetnameError> {
        if !name::is_name(name) {
            return Err(PetnameError::NotAName);
        }
        let folded = name.to_lowercase();
        if folded.parse::<NodeId>().is_ok() {
            return Err(PetnameError::LooksLikeAKey);
        }
        if self.by_name.get(&folded).is_some_and(|holder| *holder != key) {
            return Err(PetnameError::Taken);
        }
        if self.by_key.len() >= MAX_PETNAMES && !self.by_key.contains_key(&key) {
            return Err(PetnameError::Full);
        }
        self.remove(&key);
        self.by_name.insert(folded, key);
        self.by_key.insert(key, name.to_string());
        Ok(())
    }

    /// Removes the name of a key, and returns it.
    pub fn remove(&mut self, key: &NodeId) -> Option<String> {
        let name = self.by_key.remove(key)?;
        self.by_name.remove(&name.to_lowercase());
        Some(name)
    }

    /// The petname of a key.
    pub fn name(&self, key: &NodeId) -> Option<&str> {
        self.by_key.get(key).map(String::as_str)
    }

    /// The key with this petname, without regard to case.
    pub fn find(&self, name: &str) -> Option<NodeId> {
        self.by_name.get(&name.to_lowercase()).copied()
    }

    /// All petnames, ascending by key.
    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &str)> {
        self.by_key.iter().map(|(key, name)| (key, name.as_str()))
    }

    /// Appends all petnames, for the user's own disk: version, count, then key and name, ascending
    /// by key.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(1);
        wire::put_varint(out, self.by_key.len() as u64);
        for (key, name) in &self.by_key {
            out.extend_from_slice(key.as_bytes());
            name::put(out, name);
        }
    }

    /// Takes the petnames off the front of `input`.
    ///
    /// # Errors
    /// [`DecodeError`] for anything that [`Self::encode`] does not write.
    pub fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        wire::take_version(input, 1)?;
        let count = wire::take_count(input, MAX_PETNAMES, 34)?;
        let (mut book, mut last) = (Self::new(), None);
        for _ in 0..count {
            let key = wire::take_node_id(input)?;
            let name = name::take(input)?;
            if last.is_some_and(|last| last >= key) {
                return Err(DecodeError::NotCanonical);
            }
            book.set(key, &name).map_err(|_| DecodeError::BadName)?;
            last = Some(key);
        }
        Ok(book)
    }
}
