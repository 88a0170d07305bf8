//! The figures of the spaces as they were last, for `status` while a node starts.
//!
//! A start reads the whole history, which takes seconds in a large space.

use cs_store::{Disk, Store};

use crate::api::{self, SpaceState};
use crate::core::node::Node;
use crate::core::space::{Space, settings_key};

/// The key of the overview in the store.
const OVERVIEW: &[u8] = b"overview";

/// A node with fewer operations starts so quickly that it keeps no overview.
const OPERATIONS_MIN: usize = 10_000;

/// The most bytes of an overview, which is enough for hundreds of spaces.
const BYTES_MAX: usize = cs_store::MAX_LOCAL_VALUE;

impl Node {
    /// Stores the overview. It has nothing that depends on other devices, and calls no space up to
    /// date.
    pub(crate) fn keep_overview(&mut self) {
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
        let is_large = self.spaces.values().map(Space::count_operations).sum::<usize>() >= OPERATIONS_MIN;
        let spaces = is_large.then(|| self.spaces.values().map(starting).collect::<Vec<_>>());
        match spaces.and_then(|spaces| serde_json::to_vec(&spaces).ok()).filter(|it| it.len() <= BYTES_MAX) {
            Some(overview) => self.cx.store.put_local(OVERVIEW, &overview),
            None => self.cx.store.remove_local(OVERVIEW),
        }
    }
}

/// Returns the spaces of the stored overview, sorted by name. Leaves out those that this device has
/// left since.
pub(crate) fn last_overview<D: Disk>(store: &Store<D>) -> Option<Vec<api::Space>> {
    let mut spaces: Vec<api::Space> = serde_json::from_slice(&store.local(OVERVIEW).ok()??).ok()?;
    let is_here = |id| store.local(&settings_key(&id)).is_ok_and(|settings| settings.is_some());
    spaces.retain(|space| space.id.parse().is_ok_and(is_here));
    spaces.sort_by(|a, b| a.name.cmp(&b.name));
    Some(spaces)
}
