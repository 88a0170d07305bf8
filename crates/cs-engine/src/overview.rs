//! The last answers to the requests of `cosync status`, for the time in which a node starts.
//!
//! A start reads the whole history, which takes seconds in a large space.

use cs_store::{Disk, MAX_LOCAL_VALUE, Store};
use serde::{Deserialize, Serialize};

use crate::node::Node;
use crate::space::{Space, settings_key};
use cs_proto::api::{self, Reply, Request, SpaceState};

/// The key of the overview in the store.
const OVERVIEW: &[u8] = b"overview";

/// A node with fewer operations starts so quickly that it keeps no overview.
const OPERATIONS_MIN: usize = 10_000;

/// The state of a node, without anything that depends on other devices.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Overview {
    /// Sorted by name. None is called up to date.
    pub spaces: Vec<api::Space>,
    /// The answers to other requests.
    pub answers: Vec<(Request, Reply)>,
}

impl Overview {
    /// Reads the stored overview. Leaves out the spaces that this device has left since.
    pub fn read<D: Disk>(store: &Store<D>) -> Option<Self> {
        let mut overview: Self = serde_json::from_slice(&store.local(OVERVIEW).ok()??).ok()?;
        let is_here = |id| store.local(&settings_key(&id)).is_ok_and(|settings| settings.is_some());
        overview.spaces.retain(|space| space.id.parse().is_ok_and(is_here));
        Some(overview)
    }
}

impl Node {
    /// Stores the overview, if the history is long. Costs no write if it has not changed.
    pub(crate) fn keep_overview(&mut self) {
        let is_long = self.spaces.values().map(|space| space.replica.count_operations()).sum::<usize>()
            >= OPERATIONS_MIN;
        let bytes = is_long.then(|| serde_json::to_vec(&self.overview()).ok()).flatten();
        match bytes.filter(|bytes| bytes.len() <= MAX_LOCAL_VALUE) {
            Some(bytes) => self.cx.store.put_local(OVERVIEW, &bytes),
            None => self.cx.store.remove_local(OVERVIEW),
        }
    }

    fn overview(&self) -> Overview {
        let starting = |space: &Space| api::Space {
            state: if space.paused { SpaceState::Paused } else { SpaceState::Scanning },
            bytes_wanted: 0,
            bytes_received: 0,
            bytes_sent: 0,
            connected: 0,
            in_sync_with: 0,
            problems: Vec::new(),
            devices: Vec::new(),
            ..space.status(&self.cx)
        };
        let mut spaces: Vec<_> = self.spaces.values().map(starting).collect();
        spaces.sort_by(|a, b| a.name.cmp(&b.name));
        let answers = vec![
            (Request::Pauses, self.pauses()),
            (Request::ThisDevice, self.this_device()),
            (Request::Limits, self.list_limits()),
        ];
        Overview { spaces, answers }
    }
}
