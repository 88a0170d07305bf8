//! Finds and fetches what this device lacks, by comparison with each peer (NODE-8).
//!
//! Peers send each other a summary whenever something changed: a fingerprint of the control
//! statements, and one of the operations. If the fingerprints differ, one side begins a
//! reconciliation (cs-gossip). Control statements come first, since operations are judged by them.
//! It begins at once on a new link, and after a change that gossip does not carry. Any other
//! difference usually ends by itself, when the gossip and the next summary have arrived.
//!
//! At the end, each side knows what the other one lacks. `pulling` then transfers it.

use std::time::Duration;

use cs_gossip::reconcile;
use cs_identity::{NodeId, OpId, Rights};
use cs_proto::wire::{Message, Set};
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::troubles::{Of, Trouble};
use crate::replica::Replica;
use crate::replica::replication::Links;
use crate::replica::replication::link::{Link, Reconciling, Summary};
use crate::replica::replication::pulling::{self, ANSWER_LIMIT};
use crate::replica::replication::summaries::for_link;

/// The side with the lower ID begins a reconciliation when the summaries have differed for this
/// time.
const BEGIN_AFTER: Duration = Duration::from_secs(1);

/// If the side with the lower ID has not begun after this time, the other side begins.
const BEGIN_ANYWAY_AFTER: Duration = Duration::from_secs(3);

/// A reconciliation without a message for this time is given up, and begun again.
const RECONCILE_LIMIT: Duration = Duration::from_secs(30);

/// A slow device needs up to this time for each operation of the space to answer.
const ALLOWANCE_EACH: Duration = Duration::from_micros(100);
const ALLOWANCE_MAX: Duration = Duration::from_secs(15 * 60);

/// The settings of reconciliations. They save round trips rather than bytes, since the operations
/// themselves are much larger. `want_ids` is off: the other side finds out by itself what this side
/// lacks.
const RECONCILIATION: reconcile::Config =
    reconcile::Config { mode: reconcile::Mode::Quick, want_ids: false, verify: false, since: None };

/// Returns how long the summaries of a link may differ before this node reconciles.
fn patience(link: &Link) -> Duration {
    if link.begins { BEGIN_AFTER } else { BEGIN_ANYWAY_AFTER }
}

/// A peer's message in a reconciliation.
pub(crate) struct Step<'a> {
    pub(crate) set: Set,
    /// The number that the initiator gave the reconciliation.
    pub(crate) number: u32,
    pub(crate) from_initiator: bool,
    pub(crate) body: &'a [u8],
}

/// Runs the reconciliations of a space. The state of each is in its [`Link`].
#[derive(Default)]
pub(crate) struct Reconciler {
    /// How many reconciliations this device has begun.
    reconciliations: u32,
    /// The peer that is sending many operations. Until the given time, no other peer is asked for
    /// operations.
    pub(super) source: Option<(NodeId, Duration)>,
}

impl Reconciler {
    /// Begins a reconciliation if a peer has a different set. Does not begin while the items that
    /// an earlier one found are being transferred. Returns whether the peer is in sync.
    pub(crate) fn compare(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        links: &mut Links,
        peer: NodeId,
        mine: Summary,
    ) -> bool {
        let is_pulling_elsewhere = self.has_other_source(cx, links, &peer);
        let Some(link) = links.get_mut(&peer) else { return false };
        let Some(theirs) = link.theirs else { return false };
        let size = theirs.holding.map_or(0, |it| it.known).max(replica.operations.len() as u64);
        link.allowance = ALLOWANCE_MAX.min(ALLOWANCE_EACH * size.try_into().unwrap_or(u32::MAX));
        if link.is_in_sync(&for_link(mine, link)) || link.read.contains(&Set::Operations) {
            link.read.extend(cx.is_reader.then_some(Set::Operations));
            (link.differs_since, link.is_urgent) = (None, false);
            link.catch_up.end();
            cx.healed(Trouble::Answers, Of::Member(replica.id, peer));
            return true;
        }
        let since = *link.differs_since.get_or_insert(cx.now);
        let busy = link.is_owed()
            || is_pulling_elsewhere
            || cx.now < link.serves_until
            || link.reconciling.keys().any(|(_, mine)| *mine);
        let (set, fingerprint) = if theirs.control == mine.control || link.read.contains(&Set::Control) {
            (Set::Operations, theirs.operations)
        } else {
            (Set::Control, theirs.control)
        };
        let is_late = cx.now >= since + patience(link);
        // The running reconciliation finds what both sides lack. A second one would restart the transfer.
        let is_due = is_late && link.reconciling.is_empty()
            || link.is_urgent && link.compared_with != Some(fingerprint);
        if is_late {
            link.differs_since = Some(cx.now);
        }
        if is_due && !busy && !link.is_store && link.rights.contains(Rights::RELAY) {
            (link.differs_since, link.compared_with) = (Some(cx.now), Some(fingerprint));
            self.begin(cx, replica, links, peer, set);
        }
        false
    }

    fn begin(&mut self, cx: &mut Context, replica: &Replica, links: &mut Links, peer: NodeId, set: Set) {
        let seed = cx.random();
        self.reconciliations += 1;
        let number = self.reconciliations;
        let machine =
            reconcile::Session::initiate(RECONCILIATION, compared_with(replica, links, &peer, set), seed);
        let Some(link) = links.get_mut(&peer) else { return };
        link.reconciling.insert((set, true), Reconciling::new(number, machine, cx.now));
        self.pump(cx, replica, links, peer, set, true);
    }

    /// Handles one step of a reconciliation.
    pub(crate) fn on_reconcile(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        links: &mut Links,
        peer: NodeId,
        Step { set, number, from_initiator, body }: Step<'_>,
    ) -> Result<(), Fault> {
        let seed = cx.random();
        // The clone is cheap: it shares its content with the original.
        let index = &compared_with(replica, links, &peer, set).clone();
        let Some(link) = links.get_mut(&peer) else { return Ok(()) };
        if !link.rights.contains(Rights::RELAY) {
            return Ok(());
        }
        let key = (set, !from_initiator);
        if from_initiator && link.answered.get(&set).is_none_or(|last| *last < number) {
            link.answered.insert(set, number);
            let machine = reconcile::Session::respond(RECONCILIATION, index, seed);
            link.reconciling.insert(key, Reconciling::new(number, machine, cx.now));
        }
        let Some(running) = link.reconciling.get_mut(&key).filter(|r| r.number == number) else {
            return Ok(());
        };
        running.heard_at = cx.now;
        if running.machine.handle_input(index, body).is_err() {
            link.reconciling.remove(&key);
            return Err(Fault::Reconciliation);
        }
        self.pump(cx, replica, links, peer, set, !from_initiator);
        Ok(())
    }

    /// Sends what the reconciliation has ready. At its end, asks for what this node lacks.
    fn pump(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        links: &mut Links,
        peer: NodeId,
        set: Set,
        initiator: bool,
    ) {
        loop {
            let space = replica.id.into();
            let Some(link) = links.get_mut(&peer) else { return };
            let Some(running) = link.reconciling.get_mut(&(set, initiator)) else { break };
            if set == Set::Operations {
                link.catch_up.begin(cx.now);
            }
            match running.machine.poll_output() {
                None => break,
                Some(reconcile::Output::Send(body)) => {
                    let session = running.number;
                    let message = Message::Reconcile { space, set, session, initiator, body };
                    links.send(cx, peer, Lane::Control, &message);
                }
                Some(reconcile::Output::Missing(ids)) => {
                    running.found.add(ids.iter().copied().map(OpId::from_bytes), replica.operations.len());
                }
                Some(reconcile::Output::Wanted(_)) => {}
                Some(reconcile::Output::Done) => {
                    let ended = link.reconciling.remove(&(set, initiator));
                    let found = ended.map(|ended| ended.found).unwrap_or_default();
                    pulling::note_missing(cx, replica, links, peer, set, found);
                    self.pull(cx, replica, links, peer, set);
                }
            }
        }
    }
}

/// Returns the next time at which a reconciliation is to begin, or something is to be given up.
pub(crate) fn timeout(links: &Links) -> Option<Duration> {
    let waits = links.values().flat_map(|link| {
        let answers = link.is_owed().then_some(link.progress_at + ANSWER_LIMIT + link.allowance);
        let ends = link.reconciling.values().map(|r| r.heard_at + RECONCILE_LIMIT + link.allowance);
        // If `compare` cannot begin yet, no deadline is set. `compare` runs again when the
        // reason goes away.
        let may_begin = !link.is_owed() && link.rights.contains(Rights::RELAY);
        let begins = link.differs_since.filter(|_| may_begin && link.reconciling.is_empty());
        let begins = begins.map(|at| at + patience(link));
        answers.into_iter().chain(ends).chain(begins)
    });
    waits.min()
}

/// Gives up the reconciliations that take too long.
pub(crate) fn expire(cx: &Context, links: &mut Links) {
    for link in links.values_mut() {
        link.reconciling.retain(|_, r| r.heard_at + RECONCILE_LIMIT + link.allowance > cx.now);
    }
}

/// Returns the part of a set that is compared with a peer.
fn compared_with<'a>(
    replica: &'a Replica,
    links: &'a Links,
    peer: &NodeId,
    set: Set,
) -> &'a reconcile::Index {
    match (set, links.get(peer).and_then(|link| link.overlap.as_ref())) {
        (Set::Control, _) => &replica.control,
        (Set::Operations, None) => &replica.operations,
        (Set::Operations, Some(overlap)) => &overlap.operations,
    }
}
