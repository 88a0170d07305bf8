//! Sends new changes to connected members at once, by gossip.
//!
//! Each space has a gossip machine (cs-gossip), which uses the links to members with the right to
//! relay. Every payload is checked before it is passed on. Gossip may lose changes, and does not
//! carry large ones: `sync` finds what is missing.

use std::time::Duration;

use cs_gossip::{
    Event as GossipEvent, Input as GossipInput, Lane as GossipLane, MessageId, Output as GossipOutput,
    Verdict,
};
use cs_identity::{NodeId, Rights};
use cs_transport::net::Rates;
use cs_transport::wire::Lane;
use minicbor::{Decode, Encode};

use crate::context::Context;
use crate::fault::Fault;
use crate::ports::Event;
use crate::replication::Link;
use crate::space::Space;
use cs_proto::wire::Message;

/// The longest operation in bytes that is gossiped. A summary follows each change at once, so
/// larger ones arrive by reconciliation.
const MAX_LIVE: usize = 8 << 10;

/// After a burst of [`MAX_BURST`], at most one change per this time is gossiped. Faster changes are
/// left to reconciliation, which is cheaper: it sends each once, and verifies signatures in
/// batches.
const PACE: Duration = Duration::from_millis(10);
const MAX_BURST: u32 = 32;

/// The payload of a gossip message.
#[derive(Encode, Decode)]
enum Live {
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

impl Space {
    /// Sends a new operation of this device to the members.
    pub(crate) fn spread_operation(&mut self, cx: &mut Context, bytes: &[u8]) {
        if self.links.connected_devices() > 0 {
            self.delays.begin(cx.now, self.summary().operations);
        }
        self.publish(cx, GossipLane::Normal, Live::Operation, bytes);
    }

    /// Sends a new statement of this device to the members.
    pub(crate) fn spread_statement(&mut self, cx: &mut Context, bytes: &[u8]) {
        self.publish(cx, GossipLane::Control, Live::Statement, bytes);
    }

    fn publish(&mut self, cx: &mut Context, lane: GossipLane, kind: fn(Vec<u8>) -> Live, bytes: &[u8]) {
        if self.links.is_empty() {
            return self.changed(cx.now);
        }
        let payload = || minicbor::to_vec(kind(bytes.to_vec())).expect("writing to a vector cannot fail");
        // The upper bound ends a flood once the writer has paused for `MAX_BURST * PACE`.
        self.paced_until = (self.paced_until + PACE).clamp(cx.now + PACE, cx.now + 2 * MAX_BURST * PACE);
        self.changed(cx.now);
        let is_bulk = bytes.len() > MAX_LIVE || self.is_flooding(cx.now);
        if is_bulk || self.gossip.publish(cx.now, lane, payload()).is_err() {
            // A reconciliation transfers the change after the next summary.
            self.links.values_mut().for_each(Link::hurry);
        }
        self.pump_gossip(cx);
    }

    /// Whether this device writes faster than operations are gossiped.
    pub(crate) fn is_flooding(&self, now: Duration) -> bool {
        self.paced_until > now + MAX_BURST * PACE
    }

    /// Handles a gossip message from a peer.
    pub(crate) fn on_gossip(&mut self, cx: &mut Context, from: NodeId, bytes: &[u8]) -> Result<(), Fault> {
        if !self.links.get(&from).is_some_and(|l| l.gossiping) {
            return Ok(());
        }
        match self.gossip.handle_input(cx.now, GossipInput::Message { from, bytes }) {
            Ok(()) => self.drain_gossip(cx),
            // An honest peer can exceed the limit too: after a pause of either side, the messages
            // of a minute arrive together.
            Err(cs_gossip::PeerFault::TooMuch) => Ok(()),
            Err(_) => {
                // `Blame` cannot fail. Only messages cause faults.
                let _ = self.gossip.handle_input(cx.now, GossipInput::Blame { peer: from });
                self.pump_gossip(cx);
                Err(Fault::Gossip)
            }
        }
    }

    /// Runs the timers of the gossip machine.
    pub(crate) fn on_gossip_timeout(&mut self, cx: &mut Context) {
        self.gossip.handle_timeout(cx.now);
        // Payloads that a timer delivers were checked when they came. A fault in one was made by
        // its author, who is not known here.
        let _ = self.drain_gossip(cx);
    }

    /// Updates a peer's rights, and with them whether gossip uses its link.
    pub(crate) fn review_link(&mut self, cx: &mut Context, peer: NodeId) {
        let rights = self.replica.members.rights_of(cx, &peer);
        let Some(link) = self.links.get_mut(&peer) else { return };
        let before = std::mem::replace(&mut link.rights, rights);
        self.review_overlap(cx, peer);
        let Some(link) = self.links.get_mut(&peer) else { return };
        let may = rights.contains(Rights::RELAY) && link.overlap.is_none();
        if may != link.gossiping {
            link.gossiping = may;
            let input = if may { GossipInput::PeerUp { peer } } else { GossipInput::PeerDown { peer } };
            // This cannot fail. Only messages cause faults.
            let _ = self.gossip.handle_input(cx.now, input);
            self.pump_gossip(cx);
        }
        if before != rights {
            self.changed(cx.now);
            self.fetch_again(cx);
        }
    }

    /// Removes the link to a peer after its session ended, or after it closed the space.
    pub(crate) fn link_down(&mut self, cx: &mut Context, peer: NodeId) {
        let Some(link) = self.links.remove(&peer) else { return };
        self.seen.gone(cx, &peer);
        self.files.transfers.peer_gone(cx.now, peer);
        self.files.uploads.forget(link.serving.len());
        self.keeper_gone(cx, peer);
        self.holder_gone(cx, peer);
        if link.gossiping {
            // This cannot fail. Only messages cause faults.
            let _ = self.gossip.handle_input(cx.now, GossipInput::PeerDown { peer });
            self.pump_gossip(cx);
        }
        self.ask_for_chunks(cx);
    }

    /// Informs the gossip neighbours that this node leaves.
    pub(crate) fn leave(&mut self, cx: &mut Context) {
        self.gossip.leave(cx.now);
        self.pump_gossip(cx);
    }

    fn drain_gossip(&mut self, cx: &mut Context) -> Result<(), Fault> {
        let mut fault = Ok(());
        for (id, payload) in self.pump_gossip(cx) {
            let taken = match minicbor::decode(&payload) {
                Ok(Live::Statement(bytes)) => self.take_statements(cx, &[bytes.into()]).1,
                Ok(Live::Operation(bytes)) => self.take_operation(cx, &bytes).map(|_| ()),
                Err(_) => Err(Fault::Malformed),
            };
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
            if !matches!(taken, Err(Fault::Forbidden | Fault::Inconsistent)) {
                fault = fault.and(taken);
            }
        }
        self.pump_gossip(cx);
        self.settle(cx);
        fault
    }

    /// Sends what the gossip machine has ready. Returns the payloads that it delivered, which wait
    /// for a verdict.
    fn pump_gossip(&mut self, cx: &mut Context) -> Vec<(MessageId, Vec<u8>)> {
        let mut delivered = Vec::new();
        while let Some(output) = self.gossip.poll_output() {
            match output {
                GossipOutput::Send { to, lane, bytes } => {
                    let message = Message::Gossip { space: self.id.into(), body: bytes };
                    let lane = match lane_of(lane) {
                        // Rate limits apply to the bulk lane, and must not delay operations
                        // (NODE-30).
                        Lane::Bulk if cx.sending != Rates::default() => Lane::Normal,
                        lane => lane,
                    };
                    self.links.send(cx, to, lane, &message);
                }
                GossipOutput::Event(GossipEvent::Deliver { id, payload, .. }) => {
                    delivered.push((id, payload))
                }
                GossipOutput::Event(GossipEvent::Shunned { peer }) => {
                    cx.event(Event::GossipIgnored { peer });
                }
                // The node chooses its sessions itself. Gossip must use the links that exist.
                GossipOutput::Connect { peer }
                    if self.is_out_of_sight(&peer)
                        || self.links.get(&peer).is_some_and(|it| it.overlap.is_some()) =>
                {
                    let _ = self.gossip.handle_input(cx.now, GossipInput::PeerDown { peer });
                }
                GossipOutput::Connect { .. } | GossipOutput::Disconnect { .. } | GossipOutput::Event(_) => {}
            }
        }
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
