//! [`Gossip`], the state machine. It passes each input to `membership`, which chooses the
//! neighbours, or to `plumtree`, which distributes the payloads.

use core::time::Duration;

use cs_identity::NodeId;

use crate::config::{Config, ConfigError};
use crate::fault::{PeerFault, Refused};
use crate::membership::Membership;
use crate::plumtree::Tree;
use crate::serve::Part;
use crate::shared::{Core, Misdeed};
use crate::survey;
use crate::timers::Timer;
use crate::wire::{Lane, Message, MessageId};

/// An input for the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input<'a> {
    /// A connection to a peer of this topic exists. Either side may have opened it. If it replaces
    /// another one, report [`Input::PeerDown`] first, and no more messages of the old one.
    PeerUp {
        /// The peer at the other end, as the transport authenticated it.
        peer: NodeId,
    },
    /// The connection was closed, or a connection requested by [`Output::Connect`] failed.
    PeerDown {
        /// The peer that is not connected any more, or could not be reached.
        peer: NodeId,
    },
    /// A message of a connected peer. The messages of one lane must arrive in order, or not at all.
    Message {
        /// The authenticated sender.
        from: NodeId,
        /// One complete message.
        bytes: &'a [u8],
    },
    /// The number of bytes that the transport holds for a peer. This input is optional. Without it,
    /// the machine outputs all messages for the peer at once.
    ///
    /// After the first report, messages wait here if the transport has no room for them. So urgent
    /// messages can overtake others (GOS-15). Report again when the transport has sent the bytes
    /// that it held.
    Backlog {
        /// The peer that the queued bytes are for.
        peer: NodeId,
        /// Bytes that are queued and not sent yet.
        bytes: usize,
    },
    /// The program found that a peer sent something invalid: a [`PeerFault::Malformed`], or an
    /// invalid payload. A peer that is blamed four times in short succession is ignored for ten
    /// minutes (GOS-16).
    Blame {
        /// The peer that sent the invalid data.
        peer: NodeId,
    },
}

/// Something that the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a message to this peer. Drop it if there is no connection.
    Send {
        /// A connected peer.
        to: NodeId,
        /// The priority of the message. Messages of one lane must stay in order.
        lane: Lane,
        /// One complete message.
        bytes: Vec<u8>,
    },
    /// Connect to a peer. Answer with [`Input::PeerUp`] or [`Input::PeerDown`].
    Connect {
        /// The ID of the peer. The caller must find its address.
        peer: NodeId,
    },
    /// This topic no longer needs the connection, but other topics may. Send the messages of
    /// earlier outputs before you close it.
    Disconnect {
        /// The peer at the other end of the connection.
        peer: NodeId,
    },
    /// Handle an event.
    Event(Event),
}

/// Something that the application should know.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A payload arrived for the first time.
    Deliver {
        /// The publisher that the message names. Nobody verifies it, so sign the payload if it must
        /// not be forged.
        origin: NodeId,
        /// The ID of the broadcast.
        id: MessageId,
        /// The priority with which it was published.
        lane: Lane,
        /// The published bytes.
        payload: Vec<u8>,
        /// The neighbour that sent it.
        from: NodeId,
        /// The number of links that it crossed.
        hops: u8,
    },
    /// A peer became a neighbour.
    NeighbourUp {
        /// The new neighbour.
        peer: NodeId,
    },
    /// A peer is no longer a neighbour.
    NeighbourDown {
        /// The former neighbour.
        peer: NodeId,
    },
    /// A neighbour refused a payload that was published here, since the neighbour's
    /// [`Config::payload_bytes`] is lower. Use the same limit on all nodes of a topic, or publish
    /// smaller payloads.
    TooLarge {
        /// The neighbour that refused the payload.
        peer: NodeId,
        /// The ID that [`Gossip::publish`] returned.
        id: MessageId,
        /// The neighbour's limit for a payload, in bytes.
        limit: usize,
    },
    /// A peer misbehaved, so it will not be a neighbour for ten minutes (GOS-16).
    Shunned {
        /// The peer whose messages are ignored for that time.
        peer: NodeId,
    },
}

/// The application's decision about a payload, if [`Config::validate`] is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Forward it to other neighbours.
    Accept,
    /// Do not forward it, and blame the neighbour that sent it.
    Reject,
}

/// Counts since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Messages passed to the transport.
    pub messages_sent: u64,
    /// Bytes of the messages that were passed to the transport.
    pub bytes_sent: u64,
    /// Payloads published here.
    pub published: u64,
    /// Payloads delivered here.
    pub delivered: u64,
    /// Payloads that arrived more than once.
    pub duplicates: u64,
    /// Copies of payloads sent to peers, pushed or on request.
    pub pushed: u64,
    /// IDs announced, counted once for each peer.
    pub announced: u64,
    /// Requests for payloads.
    pub grafts: u64,
    /// Times that this node asked a neighbour to stop pushing payloads to it.
    pub prunes: u64,
    /// Announced broadcasts that no peer sent. Use reconciliation to recover them.
    pub lost: u64,
    /// Announcements and parts of transfers that were ignored because a memory limit was reached.
    pub ignored: u64,
    /// Times that a neighbour's queue became full, so that it got announcements instead of
    /// payloads.
    pub demoted: u64,
    /// Messages that did not fit into a neighbour's queue.
    pub dropped: u64,
    /// Peers that were banned for misbehaviour.
    pub shunned: u64,
}

/// One node's part in one topic: it keeps some neighbours, and exchanges payloads with them.
///
/// After each command, input or timeout, call [`poll_output`](Self::poll_output) until it returns
/// `None`. Equal seeds and inputs give equal outputs. If the clock goes back, the node assumes that
/// no time has passed.
///
/// Memory: [`Config::cache_bytes`] for at most 16,384 payloads, and about 300 bytes for each of
/// them. Up to a megabyte of IDs after a hundred thousand broadcasts, and a few hundred bytes for
/// each known peer. Announcements that wait take up to 600 kB for each neighbour.
///
/// ```
/// use cs_gossip::{Config, Event, Gossip, Input, Lane, Output};
/// use cs_identity::{NodeId, SecretKey};
/// use std::time::Duration;
///
/// /// Carries the messages of one machine to the other, and returns the delivered payloads.
/// fn carry(from: (&mut Gossip, NodeId), to: &mut Gossip) -> Option<Vec<u8>> {
///     let mut delivered = None;
///     while let Some(output) = from.0.poll_output() {
///         match output {
///             Output::Send { bytes, .. } => {
///                 let input = Input::Message { from: from.1, bytes: &bytes };
///                 to.handle_input(Duration::ZERO, input).expect("a valid message");
///             }
///             Output::Event(Event::Deliver { payload, .. }) => delivered = Some(payload),
///             _ => {}
///         }
///     }
///     delivered
/// }
///
/// let now = Duration::ZERO;
/// let [a, b] = [1, 2].map(|seed| SecretKey::from_bytes([seed; 32]).node_id());
/// let mut alice = Gossip::new(Config::default(), a, now, [1; 32])?;
/// let mut bob = Gossip::new(Config::default(), b, now, [2; 32])?;
/// alice.handle_input(now, Input::PeerUp { peer: b })?;
/// bob.handle_input(now, Input::PeerUp { peer: a })?;
/// for _ in 0..3 {
///     carry((&mut alice, a), &mut bob);
///     carry((&mut bob, b), &mut alice);
/// }
/// alice.publish(now, Lane::Urgent, b"hello".to_vec())?;
/// carry((&mut alice, a), &mut bob);
/// assert_eq!(carry((&mut bob, b), &mut alice), Some(b"hello".to_vec()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Gossip {
    core: Core,
    members: Membership,
    tree: Tree,
}

impl Gossip {
    /// Creates a node without neighbours. `seed` is the only source of randomness. It need not be
    /// secret, but must differ between nodes.
    ///
    /// It should also differ between starts. Otherwise a payload can count as a duplicate of an
    /// equal one from an earlier start. That needs the same time since the start, and no new ping
    /// of a peer.
    ///
    /// # Errors
    /// [`ConfigError`] if a setting is out of its range.
    pub fn new(config: Config, me: NodeId, now: Duration, seed: [u8; 32]) -> Result<Self, ConfigError> {
        config.check()?;
        let mut core = Core::new(config, me, now, seed);
        let tree = Tree::new(core.random());
        Ok(Self { core, members: Membership::default(), tree })
    }

    /// Stops asking new neighbours for all payloads that they keep (GOS-20). This node then learns
    /// only their newest 32. Call it if the program recovers missed payloads by reconciliation.
    pub fn skip_catch_up(&mut self) {
        self.tree.skips_catch_up = true;
    }

    /// Pushes urgent payloads along the tree first, and to the other neighbours about `delay` later
    /// (GOS-22). A neighbour that sends the payload in that time gets no copy. This is faster where
    /// processors are the limit. Where links are, each hop takes up to 1.5 times `delay` longer.
    ///
    /// `delay` counts up to 1 s, and may differ between nodes. The default is zero, which pushes to
    /// all at once. Each call sends the copies that wait. If you report [`Input::Backlog`], set zero
    /// before you drain the queues to [`leave`](Self::leave).
    pub fn stagger_urgent(&mut self, now: Duration, delay: Duration) {
        self.advance(now);
        self.tree.stagger.set_delay(&mut self.core, delay);
    }

    /// Joins the topic through any of `seeds`. The node remembers them, and tries them again if it
    /// has no other peer. Can be called again with more seeds, and after [`leave`](Self::leave).
    pub fn join(&mut self, now: Duration, seeds: Vec<NodeId>) {
        self.advance(now);
        self.members.join(&mut self.core, seeds);
        self.settle();
    }

    /// Publishes a payload to all other nodes of the topic. Without neighbours, the payload is kept
    /// for neighbours that connect within [`Config::cache_limit`].
    ///
    /// # Errors
    /// [`Refused::TooLarge`], [`Refused::Left`] or [`Refused::Congested`]. Nothing was sent.
    pub fn publish(&mut self, now: Duration, lane: Lane, payload: Vec<u8>) -> Result<MessageId, Refused> {
        self.broadcast(now, lane, payload, None, None)
    }

    /// Publishes a payload that expires after `lifetime`, at most [`Config::cache_limit`]. After
    /// that, no node forwards or serves it. Time in transit between nodes does not count.
    ///
    /// # Errors
    /// The same as [`publish`](Self::publish).
    pub fn publish_for(
        &mut self,
        now: Duration,
        lane: Lane,
        payload: Vec<u8>,
        lifetime: Duration,
    ) -> Result<MessageId, Refused> {
        self.broadcast(now, lane, payload, Some(lifetime), None)
    }

    /// Publishes a payload with a nonce of the caller's choice. The ID then depends only on this
    /// node, the nonce, the lane and the payload, and a second call with the same values sends
    /// nothing.
    ///
    /// Use it for signed payloads. Receivers can compute the ID by [`wire::Broadcast::id`], and
    /// reject a payload that another peer has published again under a new ID.
    ///
    /// [`wire::Broadcast::id`]: crate::wire::Broadcast::id
    ///
    /// # Errors
    /// The same as [`publish`](Self::publish).
    pub fn publish_with_nonce(
        &mut self,
        now: Duration,
        lane: Lane,
        payload: Vec<u8>,
        nonce: u64,
    ) -> Result<MessageId, Refused> {
        self.broadcast(now, lane, payload, None, Some(nonce))
    }

    fn broadcast(
        &mut self,
        now: Duration,
        lane: Lane,
        payload: Vec<u8>,
        lifetime: Option<Duration>,
        nonce: Option<u64>,
    ) -> Result<MessageId, Refused> {
        self.advance(now);
        let published = self.tree.publish(&mut self.core, &self.members, lane, payload, lifetime, nonce);
        self.settle();
        published
    }

    /// Decides whether a payload is forwarded. Only with [`Config::validate`].
    ///
    /// # Errors
    /// [`Refused::Unknown`] if no such payload waits for a verdict.
    pub fn validate(&mut self, now: Duration, id: MessageId, verdict: Verdict) -> Result<(), Refused> {
        self.advance(now);
        let done = self.tree.validate(&mut self.core, &self.members, id, verdict);
        self.settle();
        done
    }

    /// Leaves the topic. Each neighbour gets the IDs of other peers, to replace this node.
    pub fn leave(&mut self, now: Duration) {
        self.advance(now);
        self.tree.stagger.flush(&mut self.core);
        self.members.leave(&mut self.core);
        self.settle();
    }

    /// Handles one input.
    ///
    /// # Errors
    /// [`PeerFault`] blames the sender of a message. Only the clock has changed.
    pub fn handle_input(&mut self, now: Duration, input: Input<'_>) -> Result<(), PeerFault> {
        self.advance(now);
        match input {
            Input::PeerUp { peer } => self.members.peer_up(&mut self.core, peer),
            Input::PeerDown { peer } => {
                self.tree.peer_down(peer);
                self.members.peer_down(&mut self.core, peer);
            }
            Input::Message { from, bytes } => {
                let message = Message::from_bytes(bytes)?;
                if !self.members.links.contains_key(&from) {
                    return Err(PeerFault::NotConnected);
                }
                if !self.members.is_shunned(&from, self.core.now) {
                    self.dispatch(from, message)?;
                    self.members.heard(&mut self.core, from);
                }
            }
            Input::Backlog { peer, bytes } => {
                if self.members.links.contains_key(&peer) {
                    self.core.backlog(peer, bytes);
                    self.tree.resume(&mut self.core, &self.members, peer);
                }
            }
            Input::Blame { peer } => self.core.blames.push((peer, Misdeed::Invalid)),
        }
        self.settle();
        Ok(())
    }

    /// Does what is due. Early, late and repeated calls do no harm.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.advance(now);
        let now = self.core.now;
        while let Some(timer) = self.core.timers.pop(now) {
            let (core, members, tree) = (&mut self.core, &mut self.members, &mut self.tree);
            match timer {
                Timer::Refill => members.refill(core),
                Timer::Asked(peer) => members.ask_timed_out(core, peer),
                Timer::Shuffle => members.shuffle_due(core),
                Timer::Probe(peer) => members.probe_due(core, peer),
                Timer::Unanswered(peer) => members.unanswered(core, peer),
                Timer::Survey => survey::due(core, members),
                Timer::Flush => tree.flush(core, members),
                Timer::Missing(id) => tree.missing_due(core, members, id),
                Timer::Expire => tree.expire(core),
                Timer::Stagger => tree.stagger.flush(core),
            }
            self.settle();
        }
    }

    /// The next output, oldest first. `None` means that there is nothing to do until the next
    /// input.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.core.outbox.pop_front()
    }

    /// When to call `handle_timeout` next; `None` if no timer is set.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.core.timers.next()
    }

    /// The current neighbours, ascending.
    pub fn neighbours(&self) -> impl Iterator<Item = NodeId> {
        self.members.active()
    }

    /// Other known peers of the topic, ascending. Store them for the next start.
    pub fn known_peers(&self) -> impl Iterator<Item = NodeId> {
        self.members.passive()
    }

    /// Counts since the start.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.core.counters
    }

    fn dispatch(&mut self, from: NodeId, message: Message) -> Result<(), PeerFault> {
        let (core, members, tree) = (&mut self.core, &mut self.members, &mut self.tree);
        match message {
            Message::Neighbour { ask, .. } => members.neighbour(core, from, ask)?,
            Message::NeighbourReply { accepted, peers } => members.reply(core, from, accepted, &peers),
            Message::ForwardJoin { joiner, ttl } => members.forward_join(core, from, joiner, ttl),
            Message::Disconnect { leaving, peers } => members.disconnected(core, from, leaving, &peers),
            Message::Shuffle { peers } => members.shuffle(core, from, &peers)?,
            Message::ShuffleReply { peers } => members.shuffled(core, &peers),
            Message::Ping { token } => {
                core.stir(token);
                core.send(from, Lane::Control, &Message::Pong { token });
            }
            Message::Pong { token } => members.pong(core, from, token),
            Message::PingFor { target } => members.ping_for(core, from, target),
            Message::Alive { target } => members.alive(core, target),
            Message::Broadcast(broadcast) => tree.broadcast(core, members, from, broadcast, false)?,
            Message::Announce { pull, ids } => tree.announced(core, members, from, pull, &ids),
            Message::Graft { push, id } => tree.graft(core, members, from, push, id),
            Message::Prune => {
                core.routes.unbridge(&from);
            }
            Message::Survey(word) => survey::heard(core, members, from, word),
            Message::Slow => survey::slow(core, members, from),
            Message::Pull { id, offset } => tree.request(core, members, from, id, Part::From(offset)),
            Message::TooLarge { id, limit } => tree.too_large(core, members, from, id, limit),
            Message::Chunk { id, total, offset, bytes } => {
                tree.chunk(core, members, from, (id, total, offset), &bytes);
            }
        }
        Ok(())
    }

    /// Sets the time. A clock that goes back is ignored.
    fn advance(&mut self, now: Duration) {
        self.core.now = self.core.now.max(now);
    }

    /// Passes misbehaviour to `membership`, and changes of neighbours to `plumtree`.
    fn settle(&mut self) {
        for peer in core::mem::take(&mut self.core.suspects) {
            self.members.probe_now(&mut self.core, peer);
        }
        for (peer, misdeed) in core::mem::take(&mut self.core.blames) {
            self.members.note(&mut self.core, peer, misdeed);
        }
        while let Some(change) = self.core.changes.pop_front() {
            self.tree.change(&mut self.core, &self.members, change);
        }
        self.tree.admit_deferred(&mut self.core, &self.members);
    }
}
