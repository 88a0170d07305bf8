//! The content of a document: places, and the kinds of values that each can hold. Nothing in this
//! module uses [`Document`](crate::Document).
//!
//! A document keeps nothing of removed values. Of removed characters and list elements, it keeps
//! the positions until it is compacted (CRDT-20).

pub(crate) mod apply;
pub(crate) mod boxed;
pub(crate) mod context;
pub(crate) mod counter;
pub(crate) mod dot_map;
pub(crate) mod dots;
pub(crate) mod elements;
pub(crate) mod entries;
pub(crate) mod fold;
pub(crate) mod join;
pub(crate) mod list;
pub(crate) mod map;
pub(crate) mod marks;
pub(crate) mod moves;
pub(crate) mod returned;
pub(crate) mod rollback;
pub(crate) mod row;
pub(crate) mod sequence;
pub(crate) mod set;
pub(crate) mod since;
pub(crate) mod slot;
pub(crate) mod stretches;
pub(crate) mod text;
pub(crate) mod tree;
pub(crate) mod tree_shape;

use core::cell::Cell;

use crate::{actor::Actors, fault::LoadError};
use context::Context;
use join::{Join, Update};
use slot::Slot;

/// The part of a document that is equal on all replicas with the same version.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    pub(crate) actors: Actors,
    pub(crate) context: Context,
    /// The version at which the document was compacted last.
    pub(crate) floor: Context,
    pub(crate) root: Slot,
}

impl State {
    /// Copies everything except the content.
    pub(crate) fn clone_without_root(&self) -> Self {
        Self {
            actors: self.actors.clone(),
            context: self.context.clone(),
            floor: self.floor.clone(),
            root: Slot::default(),
        }
    }

    /// Joins the state of another replica, as if all its changes had been applied (CRDT-8). With
    /// `update`, `other` has only what is new since an earlier version. The table of authors of
    /// `other` begins with all authors of this state.
    ///
    /// # Errors
    /// Nothing is changed then. [`LoadError::Forgotten`] if one state has forgotten what the other
    /// refers to, [`LoadError::Behind`] and [`LoadError::Inconsistent`] for updates.
    pub(crate) fn join(&mut self, other: Self, update: Option<&Update>) -> Result<(), LoadError> {
        if update.is_some_and(|update| !self.context.covers(&update.base)) {
            return Err(LoadError::Behind);
        }
        if self.floor != other.floor {
            if self.floor.covers(&other.context) {
                return Ok(());
            }
            if update.is_some() || !other.floor.covers(&self.context) {
                return Err(LoadError::Forgotten);
            }
            // The other state had seen everything here before it was compacted.
            *self = other;
            return Ok(());
        }
        let has_failed = Cell::new(false);
        let join = Join {
            ours: &self.context,
            theirs: &other.context,
            kept: update.map(|update| &update.kept),
            actors: &other.actors,
            has_failed: &has_failed,
        };
        if update.is_some() {
            let mut root = self.root.clone();
            root.join(other.root, join);
            if has_failed.get() {
                return Err(LoadError::Inconsistent);
            }
            self.root = root;
        } else {
            self.root.join(other.root, join);
        }
        self.context.join(&other.context);
        self.actors = other.actors;
        Ok(())
    }
}
