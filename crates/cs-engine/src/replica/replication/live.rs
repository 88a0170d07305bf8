//! Sends new changes to connected members at once, by gossip.
//!
//! Each space has a gossip machine (cs-gossip), which uses the links to members with the right to
//! relay. Every payload is checked before it is passed on. Gossip may lose changes, and does not
//! carry floods of them: `sync` finds what is missing.

use std::time::Duration;

use cs_gossip::{
    Event as GossipEvent, Gossip, Input as GossipInput, Lane as GossipLane, MessageId,
    Output as GossipOutput, Verdict,
};
use cs_identity::control::{Action, Statement};
use cs_identity::{NodeId, Rights, Signed, SpaceId};
use cs_proto::wire::Message;
use cs_transport::net::Rates;
use cs_transport::wire::Lane;
use minicbor::{Decode, Encode};

use crate::base::beat::Slack;
use crate::base::context::Context;
use crate::base::event::Event;
use crate::base::fault::Fault;
use crate::replica::replication::neighbours::Neighbours;
use crate::replica::replication::{Link, Links};

/// The longest operation in bytes that is pushed. A longer one is announced, and goes on the bulk lane.
pub(super) const MAX_LIVE: usize = 8 << 10;

/// After a burst of [`MAX_BURST`], at most one change per this time is gossiped. Faster changes are
/// left to reconciliation, which is cheaper: it sends each once, and verifies signatures in
/// batches.
const PACE: Duration = Duration::from_millis(10);
const MAX_BURST: u32 = 32;

/// The payload of a gossip message.
#[derive(Encode, Decode)]
pub(crate) enum Live {
    #[n(0)]
    Statement(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        Vec<u8>,
    ),
    #[n(1)]
    Operation(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        Vec<u8>,
    ),
}

/// Something that this device has signed.
#[derive(Clone, Copy)]
pub(crate) enum News<'a> {
    Statement(&'a Signed<Statement>),
    Operation(&'a [u8]),
}

impl News<'_> {
    /// Revocations and the keys that follow them go first, then other statements, and large operations last.
    fn lane(self) -> GossipLane {
        match self {
            Self::Statement(it) if matches!(it.action, Action::Cut { .. } | Action::Epoch { .. }) => {
                GossipLane::Control
            }
            Self::Statement(_) => GossipLane::Urgent,
            Self::Operation(bytes) if bytes.len() > MAX_LIVE => GossipLane::Bulk,
            Self::Operation(_) => GossipLane::Normal,
        }
    }

    fn into_live(self) -> Live {
        match self {
            Self::Statement(statement) => Live::Statement(statement.bytes().to_vec()),
            Self::Operation(bytes) => Live::Operation(bytes.to_vec()),
        }
    }
}

/// The gossip of one space.
pub(crate) struct Broadcast {
    space: SpaceId,
    gossip: Gossip,
    slack: Slack,
    /// When gossip would have sent all changes of this device at its fixed pace. If that is far
    /// ahead, the device writes too fast for gossip.
    paced_until: Duration,
}

impl Broadcast {
    pub(crate) fn new(cx: &mut Context, space: SpaceId) -> Self {
        let seed = cx.random();
        // Each item is checked before it is passed on. Otherwise honest peers would be blamed for
        // forwarding the invalid items of others.
        let validate = true;
        // A neighbour that misses an edit is probed after a second, and the transport notices a dead one.
        // The node chooses its sessions itself, so gossip has little use for the names of other peers.
        let (probe_interval, shuffle_interval) = (Duration::from_secs(10 * 60), Duration::from_secs(10 * 60));
        let config = cs_gossip::Config { validate, probe_interval, shuffle_interval, ..Default::default() };
        let mut gossip = Gossip::new(config, cx.me, cx.now, seed).expect("the configuration is valid");
        // Each new link is reconciled anyway.
        gossip.skip_catch_up();
        Self { space, gossip, slack: Slack::default(), paced_until: cx.now }
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.slack.timeout(self.gossip.poll_timeout())
    }

    /// Runs the timers of the gossip machine.
    pub(crate) fn handle_timeout(&mut self, cx: &Context) {
        self.gossip.handle_timeout(cx.now);
    }

    /// Sends a new statement or operation of this device to the members.
    pub(crate) fn publish(
        &mut self,
        cx: &mut Context,
        links: &mut Links,
        neighbours: &Neighbours,
        news: News<'_>,
    ) {
        if links.is_empty() {
            return;
        }
        let lane = news.lane();
        let payload = || minicbor::to_vec(news.into_live()).expect("writing to a vector cannot fail");
        // The upper bound ends a flood once the writer has paused for `MAX_BURST * PACE`.
        self.paced_until = (self.paced_until + PACE).clamp(cx.now + PACE, cx.now + 2 * MAX_BURST * PACE);
        let is_put_off = lane != GossipLane::Control && self.is_flooding(cx.now);
        if is_put_off || self.gossip.publish(cx.now, lane, payload()).is_err() {
            // A reconciliation transfers the change after the next summary.
            links.values_mut().for_each(Link::hurry);
        }
        self.pump(cx, links, neighbours);
    }

    /// Whether this device writes faster than operations are gossiped.
    pub(crate) fn is_flooding(&self, now: Duration) -> bool {
        self.paced_until > now + MAX_BURST * PACE
    }

    /// Handles a gossip message from a peer. Returns whether it may have delivered payloads.
    pub(crate) fn handle_message(
        &mut self,
        cx: &mut Context,
        links: &Links,
        neighbours: &Neighbours,
        from: NodeId,
        bytes: &[u8],
    ) -> Result<bool, Fault> {
        if !links.get(&from).is_some_and(|l| l.gossiping) {
            return Ok(false);
        }
        match self.gossip.handle_input(cx.now, GossipInput::Message { from, bytes }) {
            Ok(()) => Ok(true),
            // An honest peer can exceed the limit too: after a pause of either side, the messages
            // of a minute arrive together.
            Err(cs_gossip::PeerFault::TooMuch) => Ok(false),
            Err(_) => {
                // `Blame` cannot fail. Only messages cause faults.
                let _ = self.gossip.handle_input(cx.now, GossipInput::Blame { peer: from });
                self.pump(cx, links, neighbours);
                Err(Fault::Gossip)
            }
        }
    }

    /// Forwards or drops a payload after it was checked. Returns the fault of its forwarder.
    pub(crate) fn validate(
        &mut self,
        cx: &Context,
        id: MessageId,
        taken: Result<(), Fault>,
    ) -> Result<(), Fault> {
        let verdict = match taken {
            // An honest peer would have found this fault, and would not have forwarded the
            // payload.
            Err(Fault::Malformed | Fault::OtherSpace) => Verdict::Reject,
            _ => Verdict::Accept,
        };
        // This fails only for a payload that does not wait for a verdict.
        let _ = self.gossip.validate(cx.now, id, verdict);
        // The forwarder is not blamed for these two faults. It cannot detect them while it
        // lacks the operation's dependencies.
        if matches!(taken, Err(Fault::Forbidden | Fault::Inconsistent)) { Ok(()) } else { taken }
    }

    /// Lets gossip use a link if the peer may relay, and both sides want all operations.
    pub(crate) fn review_link(
        &mut self,
        cx: &mut Context,
        links: &mut Links,
        neighbours: &Neighbours,
        peer: NodeId,
    ) {
        let Some(link) = links.get_mut(&peer) else { return };
        let may = link.rights.contains(Rights::RELAY) && link.overlap.is_none() && !link.is_store;
        if may != link.gossiping {
            link.gossiping = may;
            let input = if may { GossipInput::PeerUp { peer } } else { GossipInput::PeerDown { peer } };
            // This cannot fail. Only messages cause faults.
            let _ = self.gossip.handle_input(cx.now, input);
            self.pump(cx, links, neighbours);
        }
    }

    /// Stops the gossip with a peer whose link was removed.
    pub(crate) fn peer_down(
        &mut self,
        cx: &mut Context,
        links: &Links,
        neighbours: &Neighbours,
        peer: NodeId,
        link: &Link,
    ) {
        if link.gossiping {
            // This cannot fail. Only messages cause faults.
            let _ = self.gossip.handle_input(cx.now, GossipInput::PeerDown { peer });
            self.pump(cx, links, neighbours);
        }
    }

    /// Informs the gossip neighbours that this node leaves.
    pub(crate) fn leave(&mut self, cx: &mut Context, links: &Links, neighbours: &Neighbours) {
        self.gossip.leave(cx.now);
        self.pump(cx, links, neighbours);
    }

    /// Sends what the gossip machine has ready. Returns the payloads that it delivered, which wait
    /// for a verdict.
    pub(crate) fn pump(
        &mut self,
        cx: &mut Context,
        links: &Links,
        neighbours: &Neighbours,
    ) -> Vec<(MessageId, Vec<u8>)> {
        let mut delivered = Vec::new();
        while let Some(output) = self.gossip.poll_output() {
            match output {
                GossipOutput::Send { to, lane, bytes } => {
                    let message = Message::Gossip { space: self.space.into(), body: bytes };
                    let lane = match lane_of(lane) {
                        // Rate limits apply to the bulk lane, and must not delay operations
                        // (NODE-30).
                        Lane::Bulk if cx.sending != Rates::default() => Lane::Normal,
                        lane => lane,
                    };
                    links.send(cx, to, lane, &message);
                }
                GossipOutput::Event(GossipEvent::Deliver { id, payload, .. }) => {
                    delivered.push((id, payload))
                }
                GossipOutput::Event(GossipEvent::Shunned { peer }) => {
                    cx.event(Event::GossipIgnored { peer });
                }
                // The node chooses its sessions itself. Gossip must use the links that exist.
                GossipOutput::Connect { peer }
                    if neighbours.is_out_of_sight(links, &peer)
                        || links.get(&peer).is_some_and(|it| it.overlap.is_some()) =>
                {
                    let _ = self.gossip.handle_input(cx.now, GossipInput::PeerDown { peer });
                }
                GossipOutput::Connect { .. } | GossipOutput::Disconnect { .. } | GossipOutput::Event(_) => {}
            }
        }
        self.slack.note(cx, self.gossip.poll_timeout());
        delivered
    }
}

fn lane_of(lane: GossipLane) -> Lane {
    match lane {
        GossipLane::Control => Lane::Control,
        GossipLane::Urgent => Lane::Urgent,
        GossipLane::Normal => Lane::Normal,
        GossipLane::Bulk => Lane::Bulk,
    }
}
