//! Stable names of list elements, tree nodes and edits.

use alloc::string::String;
use core::{fmt, str::FromStr};

use data_encoding::HEXLOWER;

use crate::{
    actor::{Actor, Actors, Dot},
    fault::EditError,
    wire::MAX_COUNTER,
};

/// The name of one edit, or of what it made: a list's element, a tree's node. It is the same on
/// every replica and never changes, even if the element moves. Prints as `counter@author` with the
/// author in hexadecimal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// The actor that made the edit.
    pub actor: Actor,
    /// The author's number for the edit, from 1.
    pub counter: u64,
}

impl Id {
    pub(crate) fn new(dot: Dot, actors: &Actors) -> Self {
        Self { actor: actors.id(dot.actor), counter: dot.counter }
    }

    pub(crate) fn dot(&self, actors: &Actors) -> Option<Dot> {
        Some(Dot::new(actors.find(&self.actor)?, self.counter))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.counter, HEXLOWER.encode_display(&self.actor.0))
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{:?}", self.counter, self.actor)
    }
}

impl FromStr for Id {
    type Err = EditError;

    fn from_str(text: &str) -> Result<Self, EditError> {
        let (counter, actor) = text.split_once('@').ok_or(EditError::NotFound)?;
        let counter: u64 = counter.parse().map_err(|_| EditError::NotFound)?;
        let mut bytes = [0; 32];
        if actor.len() != 64 || !(1..=MAX_COUNTER).contains(&counter) {
            return Err(EditError::NotFound);
        }
        HEXLOWER.decode_mut(actor.as_bytes(), &mut bytes).map_err(|_| EditError::NotFound)?;
        let id = Self { actor: Actor(bytes), counter };
        // Accepts only one spelling: no capitals, no plus sign, no leading zeros.
        if alloc::format!("{id}") == text { Ok(id) } else { Err(EditError::NotFound) }
    }
}

impl From<Id> for String {
    fn from(id: Id) -> Self {
        alloc::format!("{id}")
    }
}
