//! The task of a topic. It connects the gossip machine to streams and to the application.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};

use cs_gossip::wire::{Broadcast, Way};
use cs_gossip::{Config, Event, Gossip, Input, Lane, MessageId, Output, PeerFault, Refused, Verdict};
use cs_identity::NodeId;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::Inbox;
use super::link::{Link, News, Report};
use super::rendezvous::{ABSENT_MAX, Rendezvous};
use super::unheard::Unheard;
use crate::net::{Shared, lock};
use crate::stream::{Channel, abort_backlog};
use crate::wire::{MAX_SIGNED, Opening};
use crate::{Ticket, connect};

/// Messages are pushed to every neighbour. So none has to ask a node that is leaving.
const LANE: Lane = Lane::Urgent;
/// The head start of the tree before the other neighbours. It is long enough for a message to cross a
/// local network, and short next to a round trip on the internet.
const STAGGER: Duration = Duration::from_millis(6);
/// The nonce of every broadcast. The signature then determines the ID, so that nobody can publish a
/// message again under another one.
const NONCE: u64 = 0;
/// How long gossip keeps a message for nodes that lack it.
const KEPT: Duration = Duration::from_secs(60);
/// How long a node that leaves tries to pass on its messages.
const LINGER: Duration = Duration::from_secs(5);
/// Reports of links that may wait. Beyond that, the links are not read.
const REPORTS: usize = 64;

pub(super) struct Member {
    shared: Arc<Shared>,
    opening: Arc<Opening>,
    gossip: Gossip,
    started: Instant,
    /// The peers that the application named.
    seeds: BTreeMap<NodeId, Ticket>,
    links: BTreeMap<NodeId, Link>,
    next_link: u64,
    /// The futures of all links, also of those that are ending.
    running: FuturesUnordered<BoxFuture<'static, (u64, bool)>>,
    reports: (mpsc::Sender<Report>, mpsc::Receiver<Report>),
    connecting: BTreeSet<NodeId>,
    connects: FuturesUnordered<BoxFuture<'static, (NodeId, Option<Channel>)>>,
    /// A message for which no neighbour had room.
    held: Option<Vec<u8>>,
    /// When this node last published, unless that is longer ago than [`KEPT`].
    published_at: Option<Instant>,
    unheard: Unheard,
    /// The links on which a peer became a neighbour, and whether the last one ended in order.
    neighbourly: (BTreeSet<u64>, bool),
    inbox: Weak<Mutex<Inbox>>,
    neighbours: watch::Sender<Vec<NodeId>>,
    /// The last neighbours that left or were lost, the latest first.
    gone: watch::Sender<Vec<NodeId>>,
}

impl Member {
    pub(super) fn new(
        shared: Arc<Shared>,
        opening: Arc<Opening>,
        seeds: Vec<Ticket>,
        inbox: Weak<Mutex<Inbox>>,
        neighbours: watch::Sender<Vec<NodeId>>,
        seed: [u8; 32],
    ) -> Self {
        let (me, started) = (shared.endpoint.node_id(), Instant::now());
        let config = Config {
            validate: true,
            payload_bytes: MAX_SIGNED,
            push_bytes: MAX_SIGNED,
            cache_limit: KEPT,
            ..Config::default()
        };
        let mut gossip = Gossip::new(config, me, Duration::ZERO, seed).expect("the settings are valid");
        gossip.stagger_urgent(Duration::ZERO, STAGGER);
        let seeds = seeds.into_iter().map(|ticket| (ticket.id(), ticket)).filter(|(id, _)| *id != me);
        let seeds = seeds.collect::<BTreeMap<_, _>>();
        gossip.join(Duration::ZERO, seeds.keys().copied().collect());
        Self {
            shared,
            opening,
            gossip,
            started,
            seeds,
            links: BTreeMap::new(),
            next_link: 0,
            running: FuturesUnordered::new(),
            reports: mpsc::channel(REPORTS),
            connecting: BTreeSet::new(),
            connects: FuturesUnordered::new(),
            held: None,
            published_at: None,
            unheard: Unheard::default(),
            neighbourly: (BTreeSet::new(), true),
            inbox,
            neighbours,
            gone: watch::Sender::default(),
        }
    }

    /// Runs until the handles are dropped or the node closes. Returns whether all was delivered.
    pub(super) async fn run(
        mut self,
        mut channels: mpsc::Receiver<Channel>,
        mut outbox: mpsc::Receiver<Vec<u8>>,
    ) -> bool {
        let shared = self.shared.clone();
        let mut closing = core::pin::pin!(shared.closing());
        let opening = self.opening.clone();
        let (sender, mut found) = mpsc::channel(1);
        let rendezvous = Rendezvous {
            shared: &shared,
            opening: &opening,
            seeds: self.seeds.keys().copied().take(ABSENT_MAX).collect(),
            neighbours: self.neighbours.subscribe(),
            gone: self.gone.subscribe(),
        };
        let mut rendezvous = rendezvous.run(sender).boxed();
        // `Some` once the node leaves.
        let mut leave_at = None;
        loop {
            if leave_at.is_some() {
                // All copies must be in the links before a neighbour can confirm them.
                self.gossip.stagger_urgent(self.now(), Duration::ZERO);
            }
            self.carry_out();
            if leave_at.is_some() && outbox.is_empty() && !self.has_more_to_send() {
                break;
            }
            let due = self.gossip.poll_timeout().map(|at| self.started + at);
            let due = due.into_iter().chain(self.unheard.paused_until()).min();
            tokio::select! {
                () = &mut closing, if leave_at.is_none() => {
                    outbox.close();
                    leave_at = Some(Instant::now() + LINGER);
                }
                message = outbox.recv(), if self.held.is_none() && (leave_at.is_none() || !outbox.is_empty()) => {
                    match message {
                        Some(message) => self.held = Some(message),
                        None => leave_at = Some(Instant::now() + LINGER),
                    }
                }
                never = &mut rendezvous => match never {},
                Some(member) = found.recv() => self.connect(member),
                Some(report) = self.reports.1.recv() => self.handle(report),
                Some(channel) = channels.recv() => self.link(channel, false),
                Some((peer, channel)) = self.connects.next() => self.connected(peer, channel),
                Some((number, is_in_order)) = self.running.next() => self.ended(number, is_in_order),
                () = sleep_until(due.unwrap_or(self.started)), if due.is_some() => self.gossip.handle_timeout(self.now()),
                () = sleep_until(leave_at.unwrap_or(self.started)), if leave_at.is_some() => break,
            }
        }
        drop(rendezvous);
        abort_backlog(&mut channels);
        let is_passed_on = outbox.is_empty() && self.held.is_none() && self.unheard.is_empty();
        self.leave().await && is_passed_on
    }

    fn has_more_to_send(&self) -> bool {
        let may_be_asked = !self.links.is_empty() || !self.connecting.is_empty();
        self.held.is_some()
            || self.links.values().any(|link| link.queued > 0)
            || (may_be_asked && !self.unheard.is_empty())
    }

    /// Ends all links. Returns `false` if this node has published lately, and no neighbour
    /// confirms.
    async fn leave(mut self) -> bool {
        let neighbours = self.gossip.neighbours().filter_map(|peer| self.links.get(&peer));
        let (idle, behind): (Vec<&Link>, Vec<&Link>) = neighbours.partition(|link| link.queued == 0);
        let (is_alone, mut is_confirmed) =
            (idle.is_empty() && behind.is_empty(), self.published_at.is_none());
        let idle = idle.into_iter().map(|link| link.number).collect::<Vec<_>>();
        self.held = None;
        self.gossip.leave(self.now());
        self.carry_out();
        self.links.clear();
        self.connects.clear();
        self.reports.1.close();
        while let Some((number, is_in_order)) = self.running.next().await {
            is_confirmed |= is_in_order && idle.contains(&number);
            self.ended(number, is_in_order);
        }
        is_confirmed || (is_alone && self.neighbourly.1)
    }

    fn ended(&mut self, number: u64, is_in_order: bool) {
        let (links, last) = &mut self.neighbourly;
        if links.remove(&number) {
            *last = is_in_order;
        }
    }

    fn handle(&mut self, (peer, number, news): Report) {
        let Some(link) = self.links.get_mut(&peer).filter(|link| link.number == number) else { return };
        match news {
            News::Read(bytes) => {
                let handled =
                    self.gossip.handle_input(self.now(), Input::Message { from: peer, bytes: &bytes });
                // A message can replace a neighbour that stays in the topic. Gossip then remembers it.
                self.note_neighbours(|gossip, former| gossip.known_peers().all(|known| known != former));
                // All nodes have the same limit for payloads, so no honest one exceeds it.
                if matches!(handled, Err(PeerFault::Malformed(_) | PeerFault::Payload)) {
                    self.input(Input::Blame { peer });
                }
            }
            News::Written(bytes) => {
                link.queued -= bytes;
                let bytes = link.queued;
                self.input(Input::Backlog { peer, bytes });
            }
            News::Ended => self.unlink(peer),
        }
    }

    fn connect(&mut self, peer: NodeId) {
        if self.links.contains_key(&peer) || !self.connecting.insert(peer) {
            return;
        }
        let ticket = self.seeds.get(&peer).cloned().unwrap_or_else(|| peer.into());
        let (shared, opening) = (self.shared.clone(), self.opening.clone());
        let connect = async move {
            let channel = timeout(connect::LIMIT, connect::attempt(&shared, &ticket, &opening)).await;
            (peer, channel.ok().and_then(Result::ok))
        };
        self.connects.push(connect.boxed());
    }

    fn connected(&mut self, peer: NodeId, channel: Option<Channel>) {
        self.connecting.remove(&peer);
        match channel {
            Some(channel) => self.link(channel, true),
            None if !self.links.contains_key(&peer) => self.input(Input::PeerDown { peer }),
            None => {}
        }
    }

    /// Takes a stream as the link to its peer. If both sides opened one, that of the lower ID
    /// stays.
    fn link(&mut self, channel: Channel, is_opened_here: bool) {
        let peer = channel.peer;
        if let Some(old) = self.links.get(&peer) {
            let is_lower = self.shared.endpoint.node_id() < peer;
            if old.is_opened_here != is_opened_here && old.is_opened_here == is_lower {
                return channel.stream.abort();
            }
            self.unlink(peer);
            // What gossip has queued for the old link must not reach the new one.
            self.carry_out();
        }
        self.next_link += 1;
        let number = self.next_link;
        let (link, run) = Link::new(channel, number, is_opened_here, self.reports.0.clone());
        self.links.insert(peer, link);
        self.running.push(run.map(move |is_in_order| (number, is_in_order)).boxed());
        self.input(Input::PeerUp { peer });
        self.input(Input::Backlog { peer, bytes: 0 });
    }

    fn unlink(&mut self, peer: NodeId) {
        if self.links.remove(&peer).is_some() {
            self.input(Input::PeerDown { peer });
        }
    }

    /// Publishes the held message if there is room, and carries out the outputs of gossip.
    fn carry_out(&mut self) {
        self.publish();
        while let Some(output) = self.gossip.poll_output() {
            match output {
                Output::Send { to, bytes, .. } => self.send(to, bytes),
                Output::Connect { peer } => self.connect(peer),
                Output::Disconnect { peer } => self.unlink(peer),
                Output::Event(Event::Deliver { origin, id, payload, .. }) => {
                    self.deliver(origin, id, payload)
                }
                Output::Event(Event::NeighbourUp { peer }) => {
                    self.neighbourly.0.extend(self.links.get(&peer).map(|link| link.number));
                }
                Output::Event(_) => {}
            }
        }
        self.note_neighbours(|_, _| true);
        if self.published_at.take_if(|at| at.elapsed() >= KEPT).is_some() {
            self.unheard = Unheard::default();
        }
    }

    /// Reports a change of neighbours. `is_gone` decides whether a former one is out of the topic.
    fn note_neighbours(&mut self, is_gone: impl Fn(&Gossip, NodeId) -> bool) {
        if self.gossip.neighbours().eq(self.neighbours.borrow().iter().copied()) {
            return;
        }
        let now = self.gossip.neighbours().collect::<Vec<_>>();
        let before = self.neighbours.send_replace(now.clone());
        let gone = before.into_iter().filter(|peer| is_gone(&self.gossip, *peer));
        let gone = gone.chain(self.gone.borrow().clone()).filter(|peer| !now.contains(peer));
        self.gone.send_replace(gone.take(ABSENT_MAX).collect());
    }

    fn publish(&mut self) {
        let Some(message) = self.held.as_ref().filter(|_| self.unheard.paused_until().is_none()) else {
            return;
        };
        let (message, bytes) = (message.clone(), message.len());
        let id = match self.gossip.publish_with_nonce(self.now(), LANE, message, NONCE) {
            Ok(id) => id,
            // `TooLarge` means that all neighbours claim a lower limit. Others may follow.
            Err(Refused::Congested | Refused::TooLarge) => return,
            Err(refused) => unreachable!("the node has not left: {refused}"),
        };
        (self.held, self.published_at) = (None, Some(Instant::now()));
        if self.gossip.neighbours().next().is_none() {
            self.unheard.add(id, bytes);
        }
    }

    fn send(&mut self, to: NodeId, bytes: Vec<u8>) {
        if let Some(link) = self.links.get_mut(&to) {
            self.unheard.sent(&bytes);
            link.send(bytes);
        }
    }

    /// Verifies a payload. Only a valid one reaches the application and other nodes.
    fn deliver(&mut self, origin: NodeId, id: MessageId, payload: Vec<u8>) {
        let expected = broadcast(origin, payload);
        let message = self.opening.verify(&origin, &expected.payload).filter(|_| expected.id() == id);
        let _ = self.gossip.validate(self.now(), id, message.map_or(Verdict::Reject, |_| Verdict::Accept));
        // After a restart, a catch-up also brings this node's own messages.
        if let Some((message, inbox)) = message.zip(self.inbox.upgrade())
            && origin != self.shared.endpoint.node_id()
        {
            lock(&inbox).push(id, origin, message.to_vec());
        }
    }

    fn input(&mut self, input: Input<'_>) {
        // Only messages cause faults.
        let _ = self.gossip.handle_input(self.now(), input);
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(inbox) = self.inbox.upgrade() {
            lock(&inbox).end();
        }
    }
}

/// Returns the only broadcast that may carry a signed message.
pub(super) fn broadcast(origin: NodeId, payload: Vec<u8>) -> Broadcast {
    Broadcast {
        origin,
        nonce: NONCE,
        lane: LANE,
        hops: 0,
        way: Way::Pushed,
        tree: 0,
        lifetime_ms: 0,
        payload,
    }
}
