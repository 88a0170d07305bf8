//! The hubs that the managers of a space have named (NODE-148).

use std::collections::BTreeMap;

use cs_identity::control::Action;
use cs_identity::{NodeId, Rights};
use cs_proto::build;
use cs_proto::wire::{HUBS, HubList, NamedHub};

use crate::replica::members::Members;

impl Members {
    /// Returns what holds for each hub that was ever named, the newest first. One without addresses is taken
    /// out.
    pub(crate) fn stated_hubs(&self) -> &[NamedHub] {
        &self.lists().hubs
    }

    pub(super) fn read_hubs(&self) -> Vec<NamedHub> {
        let ranked =
            |list: HubList| list.hubs.into_iter().map(move |hub| (list.number, hub.addrs.is_empty(), hub));
        // Between concurrent lists, the one that takes a hub out holds.
        let mut all = Vec::from_iter(self.hub_lists().flat_map(|(_, list)| ranked(list)));
        all.sort_unstable();
        let last =
            BTreeMap::from_iter(all.into_iter().enumerate().map(|(at, (.., hub))| (hub.id, (at, hub))));
        let by_age = BTreeMap::from_iter(last.into_values());
        by_age.into_values().rev().collect()
    }

    /// Returns each hub as a device has ever named it.
    pub(crate) fn hubs_named_by(&self, device: &NodeId) -> Vec<NamedHub> {
        self.hub_lists().filter(|(by, _)| by == device).flat_map(|(_, list)| list.hubs).collect()
    }

    /// Returns the statement that names these hubs, or takes them out.
    pub(crate) fn naming(&self, mut hubs: Vec<NamedHub>) -> Action {
        hubs.truncate(HubList::MAX);
        let number = self.hub_lists().map(|(_, list)| list.number).max().unwrap_or(0).saturating_add(1);
        Action::Extension { kind: HUBS, body: build!(HubList { number, hubs }).to_bytes() }
    }

    fn hub_lists(&self) -> impl Iterator<Item = (NodeId, HubList)> {
        self.graph.extensions(HUBS, Rights::MANAGE).filter_map(|statement| {
            let Action::Extension { body, .. } = &statement.action else { return None };
            Some((statement.author, HubList::from_bytes(body).ok()?))
        })
    }
}
