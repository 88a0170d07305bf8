//! The members of a space and their rights, as the control statements give them.

pub(crate) mod ending;
mod rights;
mod roles;

use cs_identity::control::ControlGraph;
use cs_identity::{NodeId, SpaceId};

pub(crate) use rights::access_name;
pub(crate) use roles::{LEFT, RECOVERY_KEY};

use crate::members::ending::Ending;
use crate::space::spare_keys::SpareKeys;

/// The control statements of a space, and what follows from them.
pub(crate) struct Members {
    /// The ID of this device.
    pub(crate) me: NodeId,
    pub(crate) graph: ControlGraph,
    pub(crate) spare_keys: SpareKeys,
    pub(crate) ending: Ending,
}

impl Members {
    pub(crate) fn new(id: SpaceId, me: NodeId) -> Self {
        Self { me, graph: ControlGraph::new(id), spare_keys: SpareKeys::default(), ending: Ending::default() }
    }
}
