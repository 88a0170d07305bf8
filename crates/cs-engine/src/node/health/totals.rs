//! Adds up how well sync works on all devices of a space, for `cosync health --all` (NODE-33).
//!
//! The connected devices of a space form a tree ([`cs_shard::Tree`]). Each device measures once a
//! minute. After a change it reports its numbers to its parent, together with those of the devices below it,
//! and the root sends the totals back. An older node needs both each minute.
//! The devices of one person form another tree, with the numbers of all their spaces.
//!
//! [`Place`] decides the parent of each device. Hubs come first, since the others reach them. A large
//! space has a deeper tree (`replica::replication::hierarchy`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Indicator, Reply, SpaceHealth};
use cs_proto::build;
use cs_proto::wire::{ABILITY_HEALTH, ABILITY_TEAM, Message};
use cs_shard::{Digest, Limits, Metric, Summary, Tree, TreeFault, TreeInput, TreeOutput};
use cs_transport::wire::Lane;

use crate::base::answer::Answer;
use crate::base::beat::Slack;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::network::discovery::Discovery;
use crate::network::reporting::tree_of;
use crate::node::health::Health;
use crate::node::health::indicators::{Device, LIST, Total};
use crate::node::health::servers::{self, Servers};
use crate::node::peers::Peers;
use crate::node::people::devices;
use crate::node::serving::Serving;
use crate::replica::members::Members;
use crate::replica::replication::Links;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The delay before the trees are updated, so that several changes of the connected devices cause
/// one update.
const SETTLE: Duration = Duration::from_secs(1);

/// A report is due after this time, give or take a tenth. So it is sent on every second beat.
const REPORT_AFTER: Duration = Duration::from_secs(45);

/// The metric number of the first indicator. The others follow in order.
const FIRST: Metric = 4;

/// The highest value that one device may add to a sum.
const MOST: u64 = u32::MAX as u64;

/// The trees of all spaces, and that of this device's person.
#[derive(Debug, Default)]
pub(crate) struct HealthTotals {
    /// By the ID of the space or person.
    trees: BTreeMap<SpaceId, (Tree, Slack)>,
    /// The ID of this device's person, and the number of that person's devices if there are
    /// several.
    person: Option<(SpaceId, u64)>,
    /// The devices of that person.
    pub(crate) own_devices: BTreeSet<NodeId>,
    /// Whether they have changed since the node last took them.
    pub(crate) has_new_devices: bool,
    /// When the trees are next adapted to the connected devices.
    place_at: Option<Duration>,
    /// The trees in which this device has no parent.
    roots: BTreeSet<SpaceId>,
    servers: Servers,
}

impl HealthTotals {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.trees.values().filter_map(due_at).chain(self.place_at).min()
    }

    /// Notes that a device connected, disconnected, or became a hub.
    pub(crate) fn place_soon(&mut self, now: Duration) {
        self.place_at.get_or_insert(now + SETTLE);
    }
}

/// The place of a device in the tree of a space.
#[derive(Debug, PartialEq, Eq)]
struct Place {
    level: u8,
    parent: Option<NodeId>,
    /// The devices that may report to this one, with their levels.
    children: BTreeMap<NodeId, u8>,
}

impl Place {
    const ROOT: u8 = 3;

    /// Finds the place of `me` among the connected devices. Hubs rank before others, and lower IDs
    /// before higher ones. The connected device that ranks first is the parent. If `me` ranks
    /// before all of them, `me` is the root. All devices use this order, so there are no cycles.
    fn of(me: NodeId, peers: &BTreeSet<NodeId>, hubs: &BTreeSet<NodeId>) -> Self {
        let rank = |node: &NodeId| (!hubs.contains(node), *node);
        let level = |node: &NodeId| u8::from(hubs.contains(node));
        let parent =
            peers.iter().min_by_key(|peer| rank(peer)).filter(|peer| rank(peer) < rank(&me)).copied();
        let below = peers.iter().filter(|peer| rank(&me) < rank(peer));
        Self {
            level: if parent.is_none() { Self::ROOT } else { level(&me) },
            parent,
            children: below.map(|peer| (*peer, level(peer))).collect(),
        }
    }

    /// Returns a place in a tree of any depth. The choice of `parent` prevents cycles, so levels need not.
    fn below(parent: Option<NodeId>, peers: &BTreeSet<NodeId>) -> Self {
        let others = peers.iter().filter(|peer| Some(**peer) != parent);
        Self { level: Self::ROOT, parent, children: others.map(|peer| (*peer, Self::ROOT - 1)).collect() }
    }
}

impl HealthTotals {
    pub(crate) fn handle_timeout(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        peers: &Peers,
        discovery: &Discovery,
        serving: &Serving,
        health: &Health,
    ) {
        let now = cx.now;
        if self.place_at.is_some_and(|at| at <= now) {
            self.place_at = None;
            self.place_in_trees(cx, spaces, peers, discovery, serving);
        }
        let due = self.trees.iter().filter(|(_, tree)| due_at(tree).is_some_and(|at| at <= now));
        for id in Vec::from_iter(due.map(|(id, _)| *id)) {
            let local = self.own_health(cx, spaces, peers, health, &id);
            if let Some((tree, _)) = self.trees.get_mut(&id) {
                tree.set_local(now, local);
                tree.handle_timeout(now);
                if let Some(space) = spaces.get(&id).filter(|_| self.roots.contains(&id)) {
                    self.servers.send(cx, space, peers, tree.view(now));
                }
            }
            self.send_reports(cx, peers, id);
        }
    }

    /// Handles a message of the tree.
    pub(crate) fn on_report(
        &mut self,
        cx: &mut Context,
        (spaces, peers): (&Spaces, &Peers),
        peer: NodeId,
        id: SpaceId,
        bytes: &[u8],
    ) -> Result<(), Fault> {
        if let Some(kept) = spaces.get(&id).filter(|space| space.keepers.is_keeper()) {
            return self.servers.take(cx, kept, peer, bytes);
        }
        let Some((tree, _)) = self.trees.get_mut(&id) else { return Ok(()) };
        let covered = |tree: &Tree| tree.aggregate(cx.now).coverage.nodes;
        let before = covered(tree);
        let taken = tree.handle_input(cx.now, TreeInput::Message { from: peer, bytes });
        if covered(tree) != before {
            // Taking its place again makes a device report, so that a deep tree is soon complete.
            self.place_at.get_or_insert(cx.now + SETTLE);
        }
        self.send_reports(cx, peers, id);
        match taken {
            // The sender may have another place in the tree by now, or not know ours yet.
            Ok(()) | Err(TreeFault::NotAChild | TreeFault::NotTheParent) => Ok(()),
            Err(_) => Err(Fault::Report),
        }
    }

    fn place_in_trees(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        peers: &Peers,
        discovery: &Discovery,
        serving: &Serving,
    ) {
        let (now, me) = (cx.now, cx.me);
        let mut hubs: BTreeSet<NodeId> = discovery.hubs.members().collect();
        if serving.role_name(discovery) != "member" {
            hubs.insert(me);
        }
        let readable = spaces.readable().into_iter();
        let mut groups: BTreeMap<SpaceId, _> = readable
            .map(|space| (space.id, reporting_devices(&space.replica.members, &space.links)))
            .collect();
        let (person, mut own) = devices::own_devices(cx, spaces);
        let person = SpaceId::from_bytes(*person.as_bytes());
        self.person = (own.len() > 1).then_some((person, own.len() as u64));
        self.has_new_devices |= self.own_devices != own;
        self.own_devices.clone_from(&own);
        own.retain(|device| groups.values().any(|reporting| reporting.contains(device)));
        groups.insert(person, own);
        let has_server =
            |id: &SpaceId| spaces.get(id).is_some_and(|it| !servers::sessions(it, peers).is_empty());
        groups.retain(|id, devices| !devices.is_empty() || has_server(id));
        self.roots.clear();
        self.servers.forget_sent();
        self.trees.retain(|id, _| groups.contains_key(id));
        for (id, devices) in groups {
            let place = match spaces.get(&id).filter(|space| space.neighbours.is_large()) {
                Some(space) => Place::below(space.neighbours.hierarchy.parent, &devices),
                None => Place::of(me, &devices, &hubs),
            };
            self.roots.extend(place.parent.is_none().then_some(id));
            let new = || (new_tree(cx.unix_ms(), me, now, cx.random()), Slack::default());
            let (tree, _) = self.trees.entry(id).or_insert_with(new);
            let gone: Vec<NodeId> =
                tree.children().filter(|child| !place.children.contains_key(child)).collect();
            gone.into_iter().for_each(|child| tree.dismiss(now, child));
            let is_steady =
                |id: &NodeId| peers.get(id).is_some_and(|peer| peer.abilities & ABILITY_TEAM != 0);
            tree.set_steady(devices.iter().copied().filter(is_steady).collect());
            tree.set_place(now, place.level, place.parent);
            place.children.iter().for_each(|(child, level)| tree.admit(now, *child, *level));
            self.send_reports(cx, peers, id);
        }
    }

    fn send_reports(&mut self, cx: &mut Context, peers: &Peers, id: SpaceId) {
        let Some((tree, slack)) = self.trees.get_mut(&id) else { return };
        slack.note(cx, tree.poll_timeout());
        while let Some(output) = tree.poll_output() {
            if let TreeOutput::Send { to, bytes } = output
                && let Some(peer) = peers.get(&to)
            {
                let message = Message::Health { space: id.into(), report: bytes.into() };
                cx.send(peer.session, Lane::Normal, &message);
            }
        }
    }

    /// Returns the totals of each space and of the user's own devices, for `health --all`.
    pub(crate) fn health_of_all(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        peers: &Peers,
        health: &Health,
    ) -> Answer {
        let running = spaces.readable().into_iter().filter(|space| !space.paused);
        let running = running.map(|space| {
            (space.id, space.name.clone(), space.replica.members.other_devices().count() as u64 + 1)
        });
        let person = self.person.map(|(id, devices)| (id, "Your own devices".to_owned(), devices));
        let groups: Vec<(SpaceId, String, u64)> = running.chain(person).collect();
        let of_kept = |space: &Space| {
            let (digest, age) = self.servers.totals(cx.now, space)?;
            let devices = space.replica.members.other_devices().count() as u64;
            Some(row((space.id, space.name.clone(), devices), digest, age.as_secs()))
        };
        let kept =
            Vec::from_iter(spaces.listed().filter(|space| space.keepers.is_keeper()).filter_map(of_kept));
        let of_tree = |(id, name, devices)| {
            let (now, local) = (cx.now, self.own_health(cx, spaces, peers, health, &id));
            let mut alone = new_tree(0, cx.me, now, [0; 32]);
            let tree = self.trees.get_mut(&id).map_or(&mut alone, |(tree, _)| tree);
            tree.set_local(now, local);
            let digest = tree.view(now);
            row((id, name, devices), &digest, digest.age_ms / 1000)
        };
        Ok(Reply::HealthOfAll { spaces: groups.into_iter().map(of_tree).chain(kept).collect() })
    }

    /// Returns the numbers of this device alone, for the tree of a space or person.
    fn own_health(
        &self,
        cx: &Context,
        spaces: &Spaces,
        peers: &Peers,
        health: &Health,
        id: &SpaceId,
    ) -> Summary {
        let is_person = self.person.is_some_and(|(person, _)| person == *id);
        let mut spaces = spaces.readable();
        spaces.retain(|space| is_person || space.id == *id);
        let device = Device { cx, health, peers };
        let mut summary = Summary::of_one();
        for (metric, indicator) in (FIRST..).zip(&LIST) {
            match ((indicator.measure)(&device, &spaces), indicator.total) {
                (Some(value), Total::Sum | Total::Mean) => _ = summary.sums.insert(metric, value.min(MOST)),
                (Some(value), Total::Worst) => summary.quantiles.entry(metric).or_default().insert(value),
                (None, _) => {}
            }
        }
        summary
    }
}

fn due_at((tree, slack): &(Tree, Slack)) -> Option<Duration> {
    slack.timeout(tree.poll_timeout())
}

fn new_tree(epoch: u64, me: NodeId, now: Duration, seed: [u8; 32]) -> Tree {
    let each = |most| (FIRST..).take(LIST.len()).map(|metric| (metric, most)).collect();
    let limits = Limits { sums: each(MOST), quantiles: each(1), ..Limits::default() };
    tree_of(limits, REPORT_AFTER, epoch, me, now, seed)
}

fn row((id, name, devices): (SpaceId, String, u64), digest: &Digest, age_s: u64) -> SpaceHealth {
    let covered = digest.nodes.min(devices);
    build!(SpaceHealth { space: id.to_string(), name, devices, covered, age_s, indicators: totals(digest) })
}

fn totals(digest: &Digest) -> Vec<Indicator> {
    let total = |metric, total| match total {
        Total::Sum => digest.sums.get(&metric).copied(),
        Total::Mean => digest.sums.get(&metric).map(|sum| sum.div_ceil(digest.nodes.max(1))),
        Total::Worst => digest.quantiles.get(&metric).map(|spread| spread.max),
    };
    (FIRST..).zip(&LIST).map(|(metric, indicator)| indicator.with(total(metric, indicator.total))).collect()
}

/// Returns the connected devices that send health reports.
fn reporting_devices(members: &Members, links: &Links) -> BTreeSet<NodeId> {
    let devices: BTreeSet<NodeId> = members.other_devices().collect();
    let links = links.iter().filter(|(_, link)| link.can(ABILITY_HEALTH));
    links.map(|(peer, _)| *peer).filter(|peer| devices.contains(peer)).collect()
}

#[cfg(test)]
mod tests {
    //! NODE-33.

    use super::*;

    fn ids<const N: usize>() -> [NodeId; N] {
        let mut ids: Vec<NodeId> =
            (1..=N as u8).map(|seed| cs_identity::SecretKey::from_bytes([seed; 32]).node_id()).collect();
        ids.sort_unstable();
        ids.try_into().expect("N of them")
    }

    fn place_of(me: NodeId, all: &[NodeId], hubs: &[NodeId]) -> Place {
        let peers = all.iter().copied().filter(|peer| *peer != me).collect();
        Place::of(me, &peers, &hubs.iter().copied().collect())
    }

    #[test]
    fn without_hubs_all_devices_report_to_the_lowest_id() {
        let all = ids::<3>();
        let root = place_of(all[0], &all, &[]);
        assert_eq!((root.level, root.parent), (Place::ROOT, None));
        assert_eq!(root.children, BTreeMap::from([(all[1], 0), (all[2], 0)]));
        for leaf in &all[1..] {
            let leaf = place_of(*leaf, &all, &[]);
            assert_eq!((leaf.level, leaf.parent), (0, Some(all[0])));
        }
    }

    #[test]
    fn a_device_that_reaches_only_the_second_hub_is_counted_through_it() {
        let [lone, first, second] = ids::<3>();
        let hubs = [first, second];
        let hub = place_of(second, &[lone, first, second], &hubs);
        assert_eq!((hub.level, hub.parent), (1, Some(first)));
        assert_eq!(hub.children, BTreeMap::from([(lone, 0)]));
        assert_eq!(place_of(lone, &[lone, second], &hubs).parent, Some(second));
        assert_eq!(place_of(first, &[first, second], &hubs).children, BTreeMap::from([(second, 1)]));
    }
}
