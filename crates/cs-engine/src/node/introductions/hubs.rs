//! The hubs of each space: uses them, names them as a manager, and puts them into invitations (NODE-148).
//!
//! A manager names the hubs that its own user chose: its servers, and the bootstrap nodes in its settings. It
//! never names those of another space, except in a directory for guests, which has the hubs of its outer space.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use cs_dht::Contact;
use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::ticket::TicketWith;
use cs_proto::wire::{HubList, NamedHub};

use super::Introductions;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::network::contacts;
use crate::network::discovery::Discovery;
use crate::node::Node;
use crate::node::joining::Joining;
use crate::space::spaces::Spaces;
use crate::space::{Space, guests};

/// What this device knows about hubs beside its spaces.
#[derive(Default)]
pub(crate) struct SpaceHubs {
    /// The bootstrap nodes in the user's settings, each with its host as the user wrote it.
    settings: BTreeMap<NodeId, String>,
    /// The host names that the driver must follow, each with its node and port.
    hosts: Vec<(NodeId, String, u16)>,
    has_new_hosts: bool,
    /// The spaces in which this device names a hub once it has caught up with another member.
    waiting: Vec<SpaceId>,
}

impl SpaceHubs {
    pub(crate) fn set_settings(&mut self, hosts: Vec<(NodeId, String)>) {
        self.settings = hosts.into_iter().collect();
    }

    pub(crate) fn take_hosts(&mut self) -> Option<Vec<(NodeId, String, u16)>> {
        std::mem::take(&mut self.has_new_hosts).then(|| self.hosts.clone())
    }

    /// Whether a hub can be named that had to wait.
    pub(crate) fn is_due(&self, spaces: &Spaces) -> bool {
        self.waiting.iter().filter_map(|id| spaces.get(id)).any(|space| space.signer.has_caught_up())
    }
}

/// Returns the hubs of a space.
pub(super) fn of_space(cx: &Context, space: &Space) -> Vec<NamedHub> {
    let members = &space.replica.members;
    if !members.stated_hubs().is_empty() {
        return members.stated_hubs().iter().filter(|hub| !is_out(hub)).take(HubList::MAX).cloned().collect();
    }
    // A member says in its hello whether it is a hub.
    let is_no_device = |hub: &&NamedHub| !members.rights_of(cx, &hub.id).contains(Rights::READ);
    space.heard_hubs.iter().flatten().filter(is_no_device).cloned().collect()
}

/// Whether a peer that offers to be a hub may be used. It must be a member, and no keeper that was taken out.
pub(crate) fn may_serve(cx: &Context, spaces: &Spaces, peer: &NodeId) -> bool {
    spaces.values().map(|space| &space.replica.members).any(|members| {
        let is_taken_out = members.stated_hubs().iter().any(|hub| hub.id == *peer && is_out(hub));
        members.is_member(peer) && (!is_taken_out || members.rights_of(cx, peer).contains(Rights::READ))
    })
}

/// Returns the hubs that an invitation names.
pub(crate) fn of_ticket(ticket: &TicketWith) -> Vec<NamedHub> {
    let host = |id| ticket.hosts.iter().find(|(of, _)| *of == id).map(|(_, host)| host.clone());
    let named = |hub: Contact| NamedHub::new(hub.id, contacts::best(&hub.addrs), host(hub.id));
    contacts::named(&ticket.bootstrap).into_iter().map(named).collect()
}

/// Stores hubs that a space has heard of, unless a statement names its hubs.
pub(crate) fn hear(cx: &mut Context, space: &mut Space, hubs: &[NamedHub]) {
    let known = space.heard_hubs.clone().unwrap_or_default();
    let mut all = hubs.to_vec();
    all.extend(known.iter().filter(|old| hubs.iter().all(|new| new.id != old.id)).cloned());
    all.truncate(HubList::MAX);
    all.sort_unstable();
    if all != known && space.replica.members.stated_hubs().is_empty() {
        space.heard_hubs = Some(all);
        space.keep_settings(cx);
    }
}

/// Uses exactly the hubs of this device's spaces, servers and joins.
pub(crate) fn apply(node: &mut Node) {
    let Node { cx, spaces, joins, discovery, introductions: Introductions { servers, hubs, .. }, .. } = node;
    let mut all = Vec::from_iter(joins.iter().filter_map(Joining::ticket).flat_map(of_ticket));
    all.extend(servers.asked());
    all.extend(spaces.values().flat_map(|space| of_space(cx, space)).chain(servers.hubs()));
    all.retain(|hub| hub.id != cx.me);
    let host = |hub: &NamedHub| Some((hub.id, hub.host.clone()?, hub.addrs.first()?.port()));
    let mut hosts =
        Vec::from_iter(all.iter().filter(|hub| !hubs.settings.contains_key(&hub.id)).filter_map(host));
    hosts.sort_unstable();
    hosts.dedup();
    hubs.has_new_hosts |= hubs.hosts != hosts;
    hubs.hosts.iter().filter(|old| !hosts.contains(old)).for_each(|(id, ..)| discovery.forget_host(cx, id));
    hubs.hosts = hosts;
    let is_stated = spaces.values().any(|space| !space.replica.members.stated_hubs().is_empty());
    // An earlier release found the hubs of its spaces again by a search, after each start.
    let is_inherited = spaces.values().any(|space| space.heard_hubs.is_none());
    let may_search =
        !is_stated && servers.ids().next().is_none() && (discovery.naming.has_settings() || is_inherited);
    let before = Vec::from_iter(discovery.connected_hubs().map(|hub| hub.id));
    let former = Vec::from_iter(discovery.hubs.members().filter(|hub| !may_serve(cx, spaces, hub)));
    former.into_iter().for_each(|hub| discovery.served_by(cx, hub, Vec::new()));
    discovery.name_hubs(cx, all.iter().map(contact).collect(), may_search);
    let gone = before.into_iter().filter(|id| discovery.hubs.homes().all(|hub| hub.id != *id));
    gone.for_each(|hub| node.parting.begin(cx.now, hub));
}

/// Names the chosen hubs in the spaces that this device manages. It names each only once, so that managers
/// who know different addresses do not correct each other for ever.
pub(super) fn name_chosen(node: &mut Node) {
    let Node { cx, spaces, discovery, introductions, .. } = node;
    let chosen = chosen(introductions, discovery);
    introductions.hubs.waiting.clear();
    for id in managed(cx, spaces) {
        let members = &spaces[&id].replica.members;
        let outer = guests::outer_of(spaces, &spaces[&id]).map(|outer| outer.replica.members.stated_hubs());
        let inherited = outer.unwrap_or_default();
        let is_news = |hub: &&NamedHub| match members.stated_hubs().iter().find(|it| it.id == hub.id) {
            None => !is_out(hub),
            Some(stated) if is_out(stated) || is_same(stated, hub) => false,
            Some(stated) => {
                // A bare address may be older than the one that another manager has named.
                let earlier = members.hubs_named_by(&cx.me);
                let is_better = hub.host.is_some() || inherited.contains(hub) || earlier.contains(stated);
                is_better && !earlier.iter().any(|it| is_same(it, hub))
            }
        };
        let own = chosen.iter().filter(|hub| inherited.iter().all(|it| it.id != hub.id));
        let news = Vec::from_iter(inherited.iter().chain(own).filter(is_news).cloned());
        let Some(space) = spaces.get_mut(&id).filter(|_| !news.is_empty()) else { continue };
        if space.signer.has_caught_up() {
            // If this fails, the next review tries again.
            let _ = state(cx, space, news);
        } else {
            introductions.hubs.waiting.push(id);
        }
    }
}

/// Names a server that the user has just attached, also where it was taken out. Returns the names of the spaces.
pub(super) fn name_attached(node: &mut Node, server: &NodeId) -> Vec<String> {
    let Node { cx, spaces, discovery, introductions, .. } = node;
    let Some(hub) = chosen(introductions, discovery).into_iter().find(|hub| hub.id == *server) else {
        return Vec::new();
    };
    let managed = managed(cx, spaces);
    let name = |id: SpaceId| {
        let space = spaces.get_mut(&id)?;
        let is_named =
            space.replica.members.stated_hubs().contains(&hub) || state(cx, space, vec![hub.clone()]).is_ok();
        is_named.then(|| space.name.clone())
    };
    managed.into_iter().filter_map(name).collect()
}

/// Takes a hub out of the spaces that this device manages. Returns their names.
pub(super) fn take_out(cx: &mut Context, spaces: &mut Spaces, hub: NodeId) -> Result<Vec<String>, Fault> {
    let mut names = Vec::new();
    for id in managed(cx, spaces) {
        let Some(space) = spaces.get_mut(&id) else { continue };
        let (meant, mut others): (Vec<_>, Vec<_>) =
            of_space(cx, space).into_iter().partition(|it| it.id == hub);
        if !meant.is_empty() {
            // The first statement replaces all hubs that were only heard of.
            others.retain(|_| space.replica.members.stated_hubs().is_empty());
            others.insert(0, NamedHub::new(hub, Vec::new(), None));
            state(cx, space, others)?;
            names.push(space.name.clone());
        }
    }
    Ok(names)
}

/// Returns a warning about each hub that the revoked device runs or has chosen for the space.
/// A hub sees who is online, and a revocation does not change that.
pub(crate) fn after_revocation(cx: &Context, space: &Space, who: &NodeId) -> String {
    let members = &space.replica.members;
    let named_by =
        |device: &NodeId, hub: &NamedHub| members.hubs_named_by(device).iter().any(|it| it.id == hub.id);
    let is_its = |hub: &NamedHub| hub.id == *who || named_by(who, hub) && !named_by(&cx.me, hub);
    let notice = |hub: NamedHub| {
        let what = if hub.id == *who {
            "It stays".to_owned()
        } else {
            format!("It has named {} as", cx.called(&hub.id))
        };
        format!(
            " {what} a hub, which sees who is online. `cosync attach --forget {}` ends that.",
            hub.id.short()
        )
    };
    of_space(cx, space).into_iter().filter(is_its).map(notice).collect()
}

type Hosts = Vec<(NodeId, String)>;

/// Returns the nodes through which an invited device reaches this one, and their host names.
pub(super) fn for_invitation(
    cx: &Context,
    (spaces, space): (&Spaces, &Space),
    introductions: &Introductions,
    discovery: &Discovery,
) -> (Vec<(NodeId, SocketAddr)>, Hosts) {
    let members = &space.replica.members;
    let outer = guests::outer_of(spaces, space);
    let mut named = of_space(cx, space);
    // These are about to be named.
    for hub in outer.into_iter().flat_map(|outer| of_space(cx, outer)).chain(chosen(introductions, discovery))
    {
        if named.iter().chain(members.stated_hubs()).all(|it| it.id != hub.id) {
            named.push(hub);
        }
    }
    let mut nodes = Vec::from_iter(named.iter().map(|hub| discovery.naming.located(contact(hub))));
    let is_stated = |hub: &&Contact| members.stated_hubs().iter().any(|it| it.id == hub.id);
    nodes.extend(
        discovery
            .naming
            .bootstrap
            .iter()
            .filter(|hub| !is_stated(hub))
            .map(|hub| discovery.naming.located(hub.clone())),
    );
    // Without a hub of the space, only the other hubs of this device lead to it. A guest must not learn of them.
    let needs_others = outer.is_none() && (nodes.is_empty() || discovery.hubs.may_search);
    nodes.extend(
        discovery
            .connected_hubs()
            .filter(|hub| needs_others || members.is_member(&hub.id) && !is_stated(hub))
            .cloned(),
    );
    let hosts = named.into_iter().filter_map(|hub| Some((hub.id, hub.host?)));
    (contacts::listed(&contacts::merged(&nodes)), hosts.collect())
}

/// Returns the hubs that the user of this device chose.
fn chosen(Introductions { servers, hubs, .. }: &Introductions, discovery: &Discovery) -> Vec<NamedHub> {
    let of_setting = |(id, host): (&NodeId, &String)| {
        let node = discovery.hubs.known().iter().find(|it| it.id == *id)?;
        Some(NamedHub::new(*id, node.addrs.clone(), Some(host.clone()).filter(|it| NamedHub::is_host(it))))
    };
    let set = hubs.settings.iter().filter_map(of_setting);
    let attached = servers.hubs().filter(|hub| !hubs.settings.contains_key(&hub.id));
    set.chain(attached).map(|hub| NamedHub::new(hub.id, contacts::best(&hub.addrs), hub.host)).collect()
}

fn managed(cx: &Context, spaces: &Spaces) -> Vec<SpaceId> {
    let is_managed = |space: &&Space| space.ends_at.is_none() && space.replica.members.may_invite(cx).is_ok();
    spaces.values().filter(is_managed).filter(|_| !cx.is_reader).map(|space| space.id).collect()
}

fn state(cx: &mut Context, space: &mut Space, hubs: Vec<NamedHub>) -> Result<(), Fault> {
    let action = space.replica.members.naming(hubs);
    space.state(cx, action)
}

fn is_out(hub: &NamedHub) -> bool {
    hub.addrs.is_empty()
}

/// Whether two entries lead to the same place. The addresses of a host name may change freely.
fn is_same(one: &NamedHub, other: &NamedHub) -> bool {
    let port = |hub: &NamedHub| hub.addrs.first().map(SocketAddr::port);
    let has_same_addrs = if one.host.is_some() { port(one) == port(other) } else { one.addrs == other.addrs };
    one.id == other.id && one.host == other.host && has_same_addrs
}

fn contact(hub: &NamedHub) -> Contact {
    Contact { id: hub.id, addrs: hub.addrs.clone() }
}
