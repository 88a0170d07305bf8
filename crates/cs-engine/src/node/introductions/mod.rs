//! Introduces devices to each other, to servers and to further spaces. This module connects the
//! features below with the node.
//!
//! - `internet` and `meeting` find devices through the BitTorrent DHT.
//! - `hubs` names and uses the hubs of each space.
//! - `places` passes on where keepers and the hubs among the members are.
//! - `servers` attaches this device to a server, and `server_side` is the server's side.
//! - `managers` shows each manager the open invitations of the others.
//! - `offers` sends invitations to devices that are known already.
//! - `own` makes two devices those of one person, and `shutting_out` ends what a lost one still has.
//! - `untold` remembers the own devices that must still hear of a lost one.
//!
//! Each of them compares what should be with what it has done. That *review* runs shortly after
//! sessions, members, invitations or joins have changed.

pub(crate) mod hubs;
mod internet;
pub(crate) mod managers;
mod meeting;
mod offers;
pub(crate) mod own;
mod places;
mod server_side;
mod servers;
pub(crate) mod shutting_out;
#[cfg(test)]
mod tests;
pub(crate) mod untold;

use std::collections::BTreeSet;
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{self, Call, OfferQuery, Problem, ProblemCode, Recipient, Reply, Response};
use cs_proto::build;
use cs_proto::ticket::{Ticket, TicketWith};
use cs_proto::wire::{ABILITY_INTRODUCING, Frame, Introducing, Offered, Owning};
use cs_transport::wire::Lane;

use crate::base::answer::not_found;
use crate::base::context::{Context, at_the_latest};
use crate::base::ports::CommandId;
use crate::network::discovery::Discovery;
use crate::node::Node;
use crate::node::joining::entering::Entry;
use crate::node::joining::invitations::Invitation;
use crate::node::joining::{Joining, Means};
use crate::node::peers::Peer;
use crate::node::people::trust;
use crate::space::Space;
use crate::space::spaces::Spaces;
use hubs::SpaceHubs;
use internet::{Internet, Sought};
use managers::Managers;
use offers::Offers;
use places::Places;
use server_side::ServerSide;
use servers::Servers;

pub use meeting::InternetNews;

/// The time from a change to the review, which serves all changes in between.
const REVIEW_AFTER: Duration = Duration::from_millis(300);

/// The command of a join that a server begins by itself. No client waits for its answer.
const NO_COMMAND: CommandId = CommandId::MAX;

/// The state of all features of this module.
pub(crate) struct Introductions {
    pub(crate) hubs: SpaceHubs,
    pub(crate) internet: Internet,
    pub(crate) servers: Servers,
    pub(crate) server_side: ServerSide,
    pub(crate) offers: Offers,
    pub(crate) managers: Managers,
    own: own::Own,
    due: shutting_out::Due,
    places: Places,
    review_at: Option<Duration>,
}

impl Introductions {
    pub(crate) fn load(cx: &Context) -> Self {
        let (internet, servers, server_side) = (Internet::load(cx), Servers::load(cx), ServerSide::load(cx));
        Self {
            hubs: SpaceHubs::default(),
            internet,
            servers,
            server_side,
            offers: Offers::default(),
            managers: Managers::default(),
            own: own::Own::default(),
            due: shutting_out::Due::load(cx),
            places: Places::default(),
            review_at: None,
        }
    }

    /// Plans a review.
    pub(crate) fn changed(&mut self, now: Duration) {
        at_the_latest(&mut self.review_at, now + REVIEW_AFTER);
    }

    pub(crate) fn set_internet(&mut self, now: Duration, is_available: bool) {
        self.internet.is_available = is_available;
        self.changed(now);
    }

    /// Begins all meetings again, since their cards have old addresses.
    pub(crate) fn network_changed(&mut self, cx: &mut Context) {
        self.internet.seek(cx, std::iter::empty());
        self.changed(cx.now);
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        [self.review_at, self.internet.timeout(), self.servers.timeout()].into_iter().flatten().min()
    }

    /// Returns the full text of an invitation that was made here.
    pub(crate) fn ticket(
        &self,
        cx: &Context,
        spaces: &Spaces,
        discovery: &Discovery,
        space: &Space,
        secret: [u8; 16],
    ) -> TicketWith {
        let (bootstrap, hosts) = hubs::for_invitation(cx, (spaces, space), self, discovery);
        let addrs = discovery.addrs.clone();
        let mut ticket = TicketWith::from(Ticket { inviter: cx.me, secret, addrs, bootstrap });
        ticket.internet = self.internet.is_chosen(&space.id);
        ticket.hosts = hosts;
        ticket
    }

    /// Reports the choice of a space to a device that joins. A short code cannot carry it.
    pub(crate) fn before_welcome(&self, cx: &mut Context, peer: Option<&Peer>, space: &SpaceId) {
        if let Some(peer) = peer.filter(|_| self.internet.is_chosen(space)) {
            send(cx, peer, Introducing::Internet);
        }
    }
}

pub(crate) fn handle_timeout(node: &mut Node) {
    if node.introductions.timeout().is_none_or(|at| at > node.cx.now) {
        return;
    }
    // Invitations and joins also end by time. So meetings are reviewed before each of their steps.
    let is_changed = node.introductions.review_at.take().is_some();
    if is_changed {
        own::review(node);
        hubs::name_chosen(node);
        hubs::apply(node);
    }
    let sought =
        if is_changed || node.introductions.internet.is_seeking() { sought(node) } else { Vec::new() };
    let Node { cx, spaces, peers, discovery, invitations, introductions, .. } = node;
    introductions.internet.forget_others(cx, spaces);
    introductions.internet.seek(cx, sought.into_iter());
    introductions.internet.handle_timeout(cx);
    if introductions.servers.ask(cx, peers, discovery) {
        introductions.changed(cx.now);
    }
    if is_changed {
        introductions.servers.tell_users(cx, spaces, peers);
        introductions.places.use_known(cx, discovery);
        introductions.places.send_new(cx, spaces, peers, discovery);
        let mut offers = std::mem::take(&mut introductions.offers);
        offers.send_new(cx, peers, invitations, |cx, one| {
            let space = spaces.get(&one.space())?;
            let ticket = introductions.ticket(cx, spaces, discovery, space, one.secret());
            Some(offers::offer_of(one, &ticket, &space.name))
        });
        introductions.offers = offers;
        if introductions.managers.send_new(cx, spaces, peers, invitations) {
            node.find_distant();
        }
    }
}

/// Returns the devices to seek through the BitTorrent DHT, the most urgent first.
fn sought(node: &Node) -> Vec<Sought> {
    let Node { cx, spaces, peers, discovery, introductions: Introductions { internet, .. }, .. } = node;
    let tickets = node.joins.iter().filter_map(Joining::ticket);
    let inviters = tickets.filter(|ticket| ticket.internet && !peers.contains_key(&ticket.inviter));
    let mut sought: Vec<Sought> =
        inviters.map(|ticket| Sought::Inviter(ticket.inviter, ticket.secret)).collect();
    if internet.is_used() {
        let open = node.invitations.open(cx.unix_ms()).into_iter();
        let open = open.filter(|one| internet.is_chosen(&one.space()) && one.recipient().is_none());
        sought.extend(open.map(|one| Sought::Invited(one.secret())));
        let chosen = spaces.values().filter(|space| internet.is_chosen(&space.id) && !space.paused);
        let members = chosen.flat_map(|space| space.replica.members.members_without_spare_keys());
        let is_missed = |id: &NodeId| {
            discovery.wanted().contains(id) && !discovery.distant().contains(id) && !peers.contains_key(id)
        };
        let missed: BTreeSet<NodeId> = members.map(|(id, _)| id).filter(is_missed).collect();
        sought.extend(missed.into_iter().map(Sought::Member));
    }
    sought
}

/// Takes the result of an [`InternetStep`].
pub(crate) fn on_news(node: &mut Node, now: Duration, meeting: u64, news: InternetNews) {
    node.cx.now = node.cx.now.max(now);
    if let Some((peer, addrs)) = node.introductions.internet.on_news(&mut node.cx, meeting, news)
        && !node.peers.contains_key(&peer)
    {
        node.discovery.dial(&mut node.cx, peer, addrs);
    }
}

/// Handles a message. Those of a peer that has no right to send them are dropped.
pub(crate) fn on_message(node: &mut Node, from: NodeId, what: Introducing) {
    let Node { cx, spaces, peers, introductions, .. } = node;
    let Some(peer) = peers.get(&from) else { return };
    let is_reader =
        spaces.values().any(|space| space.replica.members.rights_of(cx, &from).contains(Rights::READ));
    introductions.changed(cx.now);
    match what {
        Introducing::Places(places) if is_reader => {
            introductions.places.take(cx, spaces, (from, peer), places)
        }
        Introducing::Offers(offers) => on_offers(node, from, is_reader, offers),
        Introducing::Own(state) if is_reader || node.joins.iter().any(|join| join.concerns(&from)) => {
            introductions.own.hear(from, peer.session, *state)
        }
        // It may be an own device without a common space. The review decides that.
        Introducing::Own(state) => {
            introductions.own.hear(from, peer.session, build!(Owning { losses: state.losses }))
        }
        Introducing::Declined(id) => node.invitations.note_declined(cx, &id, from),
        Introducing::Attach(proof) => {
            let answer = introductions.server_side.on_attach(cx, from, &peer.exporter, &proof);
            send(cx, peer, answer);
            node.mind_role();
        }
        Introducing::Attached { name, room } => {
            let Some(command) = introductions.servers.on_accepted(cx, from, &name) else { return };
            hubs::apply(node);
            let hub_of = hubs::name_attached(node, &from);
            let attached = build!(api::Attached { server: recipient(node, &from), room, hub_of });
            node.cx.respond(command, Ok(Response::Attached(attached)));
            // Servers are among the wanted peers.
            node.statements_seen = usize::MAX;
        }
        Introducing::Users(users) => {
            introductions.server_side.take_users(cx, from, &users);
            node.mind_role();
        }
        Introducing::NotAttached => introductions.servers.on_refused(cx, from),
        Introducing::Invitations(space, list) => {
            if let Some(space) = spaces.get(&SpaceId::from_bytes(space.0)) {
                managers::take(cx, space, from, &list);
            }
        }
        Introducing::Withdraw(id) => managers::on_withdraw(node, from, &id),
        Introducing::Internet => {
            if let Some(join) = node.joins.iter_mut().find(|join| join.concerns(&from)) {
                join.internet_by = Some(from);
            }
        }
        _ => {}
    }
}

/// Lists the offers of a member for the user. A server takes the offers of its owners at once.
fn on_offers(node: &mut Node, from: NodeId, is_reader: bool, offers: Vec<Offered>) {
    let own = |offer: Offered| {
        Some((offer.invitation.parse().ok().filter(|it: &TicketWith| it.inviter == from)?, offer))
    };
    let (to_keep, to_join): (Vec<_>, Vec<_>) =
        offers.into_iter().filter_map(own).partition(|(_, offer)| offer.access.is_none());
    let Node { cx, spaces, peers, joins, introductions, .. } = node;
    if is_reader {
        introductions.offers.take(from, to_join);
    }
    let is_served = !to_keep.is_empty() && introductions.server_side.serves(cx, spaces, &from);
    for (ticket, offer) in to_keep {
        if !is_served {
            peers
                .get(&from)
                .into_iter()
                .for_each(|peer| _ = send(cx, peer, Introducing::Declined(ticket.id())));
        } else if !joins.iter().filter_map(Joining::ticket).any(|running| running.id() == ticket.id()) {
            let keeps = Some(introductions.server_side.terms_for(spaces, SpaceId::from_bytes(offer.space)));
            let entry = Entry { keeps, ..Entry::default() };
            joins.push(Joining::new(NO_COMMAND, Means::Invitation(ticket), entry, cx.now, None));
        }
    }
    if is_served {
        node.candidate(from, Vec::new(), Option::is_none);
    }
}

/// Answers a call of this module. `None` means that the answer follows.
pub(crate) fn call(node: &mut Node, id: CommandId, call: Call) -> Option<Result<Response, Problem>> {
    if call == Call::Offers {
        return Some(Ok(Response::Offers(list_offers(node))));
    }
    if let Call::Own(query) = &call {
        return Some(own::answer(node, query).map(Response::Own));
    }
    let Node { cx, spaces, discovery, introductions, .. } = node;
    introductions.changed(cx.now);
    Some(match call {
        Call::Internet(query) => introductions.internet.answer(cx, spaces, &query).map(Response::Internet),
        Call::Serve(query) => {
            let line = introductions.server_side.serve(cx, spaces, &discovery.addrs, query);
            node.mind_role();
            line.map(Response::ServerLine)
        }
        Call::Attach(query) => {
            let begun = introductions.servers.attach(cx, id, &query);
            // As a hub, the server also relays the first dial from a network that blocks UDP.
            hubs::apply(node);
            Err(begun.err()?)
        }
        Call::Offer(query) => offer(node, &query).map(Response::Recipient),
        Call::ForgetServer { server } => forget_server(node, &server),
        _ => unreachable!("`Node::call` passes on only these"),
    })
}

fn offer(node: &mut Node, query: &OfferQuery) -> Result<Recipient, Problem> {
    let Node { cx, spaces, introductions, .. } = &*node;
    let id = match find_among(cx, introductions.servers.ids(), &query.device) {
        Some(server) => server,
        None => trust::find_device(cx, spaces, None, &query.device, &cx.petnames())?,
    };
    if id == cx.me || !node.discovery.wanted().contains(&id) {
        let what = format!("`{}` is not another device that this one syncs with.", query.device);
        return Err(not_found(
            what,
            "`cosync who` lists the devices. A new device needs a code: leave `--with` out.",
        ));
    }
    if let Some(text) = &query.invitation {
        reserve(node, text, id)?;
    }
    Ok(recipient(node, &id))
}

/// Turns an open invitation into an offer to one device.
fn reserve(node: &mut Node, text: &str, to: NodeId) -> Result<(), Problem> {
    let Node { cx, spaces, invitations, .. } = node;
    let unknown = || not_found("This is not an open invitation.".into(), "`cosync invite` makes one.");
    let invitation = invitations.find(cx, text).ok_or_else(unknown)?;
    let offering = shutting_out::offering(cx, spaces, &invitation.space(), to);
    invitations.offer(cx, invitation, offering);
    node.announce_codes();
    Ok(())
}

fn recipient(Node { cx, spaces, peers, introductions, .. }: &Node, id: &NodeId) -> Recipient {
    let is_keeper =
        !spaces.values().any(|space| space.replica.members.rights_of(cx, id).contains(Rights::READ));
    let mut members = spaces.values().map(|space| &space.replica.members);
    let is_revoked = members.any(|it| it.ever_had(id, Rights::RELAY) && !it.is_member(id));
    build!(Recipient {
        node: id.to_string(),
        name: cx.called(id),
        is_keeper,
        connected: peers.contains_key(id),
        is_for_all: introductions.servers.is_for_all(cx, id) && !is_revoked
    })
}

pub(crate) fn list_offers(node: &Node) -> api::Offers {
    let Node { cx, spaces, discovery, introductions, .. } = node;
    let sent = |one: &Invitation| {
        let (to, space) = (one.recipient()?, spaces.get(&one.space())?);
        let ticket = introductions.ticket(cx, spaces, discovery, space, one.secret());
        let name = space.name.clone();
        let offer = offers::shown(cx, &to, &offers::offer_of(one, &ticket, &name));
        Some(build!(api::Offer { name, is_declined: one.is_declined(), ..offer }))
    };
    build!(api::Offers {
        received: introductions.offers.received(cx, spaces),
        sent: node.invitations.open(cx.unix_ms()).into_iter().filter_map(sent).collect(),
        servers: introductions.servers.ids().map(|id| recipient(node, &id)).collect(),
    })
}

fn forget_server(node: &mut Node, typed: &str) -> Result<Response, Problem> {
    let Node { cx, spaces, introductions: Introductions { servers, .. }, .. } = node;
    let of_spaces = spaces.values().flat_map(|space| hubs::of_space(cx, space)).map(|hub| hub.id);
    let unknown =
        || not_found(format!("No server or hub here is called `{typed}`."), "`cosync net` lists the hubs.");
    let id = find_among(cx, servers.ids().chain(of_spaces), typed).ok_or_else(unknown)?;
    let taken = hubs::take_out(cx, spaces, id)?;
    let was_own = servers.forget(cx, id, node.peers.get(&id));
    let names = |space: &&Space| hubs::of_space(cx, space).iter().any(|hub| hub.id == id);
    let left = Vec::from_iter(spaces.listed().filter(names).map(|space| space.name.clone()));
    let (name, list) = (cx.called(&id), |names: &[String]| format!("`{}`", names.join("`, `")));
    if !was_own && taken.is_empty() {
        let what = format!("{name} is a hub of {}, which this device does not manage.", list(&left));
        return Err(Problem::new(
            ProblemCode::Forbidden,
            what,
            "Run this on a manager: `cosync who` lists them.",
        ));
    }
    let is_keeper = spaces.values().any(|space| space.replica.members.all_keepers().contains(&id));
    let said = [
        was_own.then(|| format!("{name} is not a server of this device any more.")),
        (!taken.is_empty())
            .then(|| format!("The devices of {} stop using {name} as their hub.", list(&taken))),
        (!left.is_empty())
            .then(|| format!("It stays a hub of {}, until a manager takes it out.", list(&left))),
        is_keeper.then(|| format!("It keeps a space until `cosync revoke {name}`.")),
    ];
    node.statements_seen = usize::MAX;
    hubs::apply(node);
    Ok(Reply::Done { message: Vec::from_iter(said.into_iter().flatten()).join(" ") }.into())
}

/// Returns the only one of some nodes with this name, or with this beginning of its ID.
fn find_among(cx: &Context, nodes: impl Iterator<Item = NodeId>, typed: &str) -> Option<NodeId> {
    let is_called = |id: &NodeId| cx.names_of(id).any(|name| name.eq_ignore_ascii_case(typed));
    let has_id =
        |id: &NodeId| typed.len() >= id.short().to_string().len() && id.to_string().starts_with(typed);
    let mut found = BTreeSet::from_iter(nodes.filter(|id| is_called(id) || has_id(id)));
    found.pop_first().filter(|_| found.is_empty())
}

/// Sends a message if the peer understands it. Returns whether it does.
fn send(cx: &mut Context, peer: &Peer, what: Introducing) -> bool {
    let understands = peer.abilities & ABILITY_INTRODUCING != 0;
    if understands {
        let bytes = Frame::Introducing(what).to_bytes();
        cx.outbox.send(peer.session, Lane::Control, bytes);
    }
    understands
}
