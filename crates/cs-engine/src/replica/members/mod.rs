//! The members of a space and their rights, as the control statements give them.
//!
//! `rights`, `roles`, `hubs`, `ending`, `latecomers` and `present` read the statements. `admission` and `epochs` compute
//! new ones, which the caller signs. `room` has the limits that statements reach over the years.

pub(crate) mod admission;
pub(crate) mod ending;
pub(crate) mod epochs;
mod hubs;
pub(crate) mod latecomers;
pub(crate) mod present;
mod rights;
mod roles;
pub(crate) mod room;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use cs_identity::Rights;
use cs_identity::control::{ControlGraph, Statement};
use cs_identity::{NodeId, Signed, SpaceId};
use cs_keeper::is_keeper;
use cs_proto::wire::NamedHub;

use crate::base::fault::Fault;
use crate::replica::members::ending::Ending;

pub(crate) use rights::access_name;
pub(crate) use roles::{KEY_LABEL, LEFT, RECOVERY_KEY, SPARE_KEY, STORE};

/// All members of a graph, and the keepers among them. Many events need these lists.
struct Lists {
    all: Vec<(NodeId, Rights)>,
    keepers: Vec<NodeId>,
    stores: BTreeSet<NodeId>,
    departed: Vec<NodeId>,
    marked_keys: Vec<(NodeId, NodeId)>,
    hubs: Vec<NamedHub>,
    latecomers: BTreeMap<NodeId, u64>,
    with_present: BTreeSet<NodeId>,
}

/// The control statements of a space, and what follows from them.
pub(crate) struct Members {
    /// The ID of this device.
    pub(crate) me: NodeId,
    /// Change it only by [`Self::insert`] and [`Self::set_graph`].
    pub(crate) graph: ControlGraph,
    lists: OnceLock<Lists>,
    /// The device that each admitted spare key belongs to.
    spare_keys: BTreeMap<NodeId, NodeId>,
    /// The spare keys whose secrets this device has, admitted or not.
    own_keys: BTreeSet<NodeId>,
    pub(crate) ending: Ending,
}

impl Members {
    pub(crate) fn new(id: SpaceId, me: NodeId) -> Self {
        Self {
            me,
            graph: ControlGraph::new(id),
            lists: OnceLock::new(),
            spare_keys: BTreeMap::new(),
            own_keys: BTreeSet::new(),
            ending: Ending::default(),
        }
    }

    pub(crate) fn set_graph(&mut self, graph: ControlGraph) {
        (self.graph, self.lists) = (graph, OnceLock::new());
    }

    /// Returns every holder of a valid grant, ascending, with its rights.
    pub(crate) fn all(&self) -> &[(NodeId, Rights)] {
        &self.lists().all
    }

    fn lists(&self) -> &Lists {
        self.lists.get_or_init(|| {
            let all = self.graph.members();
            let keepers = all.iter().filter(|(_, rights)| is_keeper(*rights)).map(|(who, _)| *who).collect();
            let marked_keys = self.read_marks().collect();
            let latecomers = self.read_latecomers();
            Lists {
                all,
                keepers,
                stores: self.read_stores(),
                departed: self.read_departed(),
                marked_keys,
                hubs: self.read_hubs(),
                latecomers,
                with_present: self.read_with_present(),
            }
        })
    }

    /// Reads the members of another graph than that of the replica.
    pub(crate) fn of(me: NodeId, graph: ControlGraph) -> Self {
        let mut members = Self::new(graph.space(), me);
        members.set_graph(graph);
        members.review_spare_keys();
        members
    }

    /// Adds a verified statement to the graph.
    pub(crate) fn insert(&mut self, signed: Signed<Statement>) -> Result<(), Fault> {
        self.lists.take();
        self.graph.insert(signed).map(drop).map_err(|_| Fault::Forbidden)
    }
}
