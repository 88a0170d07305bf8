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
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::fault::Fault;
use crate::health::healing::{Of, Trouble};
use crate::people::trust::untold_names;
use crate::replication::link::{Link, Reconciling, Summary};
use crate::replication::pulling::ANSWER_LIMIT;
use crate::selective_sync::interest::Interest;
use crate::space::Space;
use cs_proto::wire::{ABILITY_SHORTENING, Message, Set};

/// The time from a change to the summary that shows it. It collects changes that come together.
const SUMMARY_AFTER: Duration = Duration::from_millis(50);

/// Replaces `SUMMARY_AFTER` while this device writes many operations. It is longer, because each
/// summary then begins a reconciliation.
const FLOOD_SUMMARY_AFTER: Duration = Duration::from_millis(250);

/// The time between summaries while content arrives.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The longest time between summaries. It bounds how long a peer can have outdated information.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(30);

/// The side with the lower ID begins a reconciliation when the summaries have differed for this
/// time.
const BEGIN_AFTER: Duration = Duration::from_secs(1);

/// If the side with the lower ID has not begun after this time, the other side begins.
const BEGIN_ANYWAY_AFTER: Duration = Duration::from_secs(3);

/// A reconciliation that has not ended after this time is given up, and begun again.
const RECONCILE_LIMIT: Duration = Duration::from_secs(30);

/// The settings of reconciliations. They save round trips rather than bytes, since the operations
/// themselves are much larger. `want_ids` is off: the other side finds out by itself what this side
/// lacks.
const RECONCILIATION: reconcile::Config =
    reconcile::Config { mode: reconcile::Mode::Quick, want_ids: false, verify: false, since: None };

/// Returns the fingerprint of a set in 16 bytes. Nobody can search for a collision without the
/// operations themselves. Equal sets of different interests have different fingerprints.
fn short(set: &reconcile::Index, interest: Option<&Interest>) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new_derive_key("cosync 2026 summary of a set");
    hasher.update(&set.fingerprint().to_bytes());
    hasher.update(&interest.filter(|it| !it.is_whole()).map(Interest::to_bytes).unwrap_or_default());
    let mut out = [0; 16];
    hasher.finalize_xof().fill(&mut out);
    out
}

/// Returns this node's summary with only the operations that a peer wants too.
fn for_link(mine: Summary, link: &Link) -> Summary {
    let overlap = link.overlap.as_ref().map(|overlap| short(&overlap.operations, Some(&overlap.interest)));
    Summary { operations: overlap.unwrap_or(mine.operations), ..mine }
}

/// Returns how long the summaries of a link may differ before this node reconciles.
fn patience(link: &Link) -> Duration {
    if link.begins { BEGIN_AFTER } else { BEGIN_ANYWAY_AFTER }
}

impl Space {
    /// Returns the summary that this node sends to its peers.
    pub(crate) fn summary(&self) -> Summary {
        Summary {
            control: short(&self.replica.control, None),
            operations: short(&self.replica.operations, Some(&self.replica.scope.wanted)),
            // A change that does not count yet is not in the folder either.
            pending: self.files.lacking(&self.tree) + self.replica.early.len() as u64,
            scanning: self.files.is_scanning(),
            holding: Some(self.holding()),
        }
    }

    /// Plans a new summary after a set changed.
    pub(crate) fn changed(&mut self, now: Duration) {
        let at = now + if self.is_flooding(now) { FLOOD_SUMMARY_AFTER } else { SUMMARY_AFTER };
        self.summary_at = self.summary_at.min(at);
        self.files.deletions.look_again(now);
        self.keepers.store_soon(now);
    }

    /// Plans a new summary while files arrive one after the other, so that others see the progress
    /// of this device.
    pub(crate) fn progressed(&mut self, now: Duration) {
        self.summary_at = self.summary_at.min(now + PROGRESS_INTERVAL);
    }

    /// Sends the summaries that are due, gives up what takes too long, and begins reconciliations.
    pub(crate) fn on_sync_timeout(&mut self, cx: &mut Context) {
        let is_due = self.summary_at <= cx.now;
        if is_due {
            self.count_altered(cx.now);
            self.summary_at = cx.now + SUMMARY_INTERVAL;
        }
        let mine = self.summary();
        for link in self.links.values_mut() {
            link.reconciling.retain(|_, r| r.begun_at + RECONCILE_LIMIT > cx.now);
        }
        let peers: Vec<NodeId> = self.links.keys().copied().collect();
        for peer in peers {
            if is_due {
                self.send_summary(cx, peer, mine);
            }
            self.give_up_what_stalls(cx, peer);
            self.compare(cx, peer, mine);
        }
    }

    /// Returns the next time at which [`Self::on_sync_timeout`] has something to do.
    pub(crate) fn sync_timeout(&self) -> Duration {
        let waits = self.links.values().flat_map(|link| {
            let answers = link.is_owed().then_some(link.progress_at + ANSWER_LIMIT);
            let ends = link.reconciling.values().map(|r| r.begun_at + RECONCILE_LIMIT);
            // If `compare` cannot begin yet, no deadline is set. `compare` runs again when the
            // reason goes away.
            let may_begin = !link.is_owed() && link.rights.contains(Rights::RELAY);
            let begins = link.differs_since.filter(|_| may_begin && link.reconciling.is_empty());
            let begins = begins.map(|at| at + patience(link));
            answers.into_iter().chain(ends).chain(begins)
        });
        waits.chain([self.summary_at]).min().unwrap_or(self.summary_at)
    }

    fn send_summary(&mut self, cx: &mut Context, peer: NodeId, summary: Summary) {
        let Some(link) = self.links.get_mut(&peer).filter(|link| !link.rights.is_empty()) else { return };
        let summary = for_link(summary, link);
        let is_known = |(told, at): (Summary, Duration)| {
            Summary { holding: summary.holding, ..told } == summary && cx.now < at + SUMMARY_INTERVAL
        };
        if !self.replica.scope.is_within(link) && link.told.is_some_and(is_known) {
            // The peer does not want any of the paths that have changed.
            return;
        }
        link.told = Some((summary, cx.now));
        let names = untold_names(cx, &self.replica.members, &mut self.links, &peer);
        let message = Message::Summary {
            space: self.id.into(),
            control: summary.control,
            operations: summary.operations,
            pending: summary.pending,
            scanning: summary.scanning,
            holding: summary.holding,
            names,
        };
        self.links.send(cx, peer, Lane::Control, &message);
    }

    /// Informs a peer that content is still on its way here, unless the peer already knows that.
    /// The peer asks again when a later summary shows that less is missing (NODE-5).
    pub(crate) fn tell_what_is_pending(&mut self, cx: &mut Context, peer: NodeId) {
        let pending = self.summary().pending;
        if self.links.get(&peer).is_some_and(|link| link.told.map_or(0, |(told, _)| told.pending) < pending) {
            self.send_summary(cx, peer, self.summary());
        }
    }

    /// Takes the summary of a peer. If the peer has more than before, chunks that were refused are
    /// asked for again.
    pub(crate) fn on_summary(&mut self, cx: &mut Context, peer: NodeId, summary: Summary) {
        if let Some(link) = self.links.get_mut(&peer) {
            if !link.rights.is_empty() {
                self.seen.note(cx, peer, summary, link.can(ABILITY_SHORTENING));
            }
            let before = link.theirs.replace(summary);
            if before.is_none() {
                // A summary shows that the peer knows this node's rights, so it now accepts this
                // node's offer as a keeper.
                self.offer_to(cx, peer);
            }
            if before.is_some_and(|before| summary.has_more_than(&before)) {
                self.fetch_again(cx);
            }
        }
        self.delays.note_arrivals(cx, &self.replica.scope, &self.links, &self.summary());
        self.compare(cx, peer, self.summary());
    }

    /// Begins a reconciliation if a peer has a different set. Does not begin while the items that
    /// an earlier one found are being transferred.
    pub(crate) fn compare(&mut self, cx: &mut Context, peer: NodeId, mine: Summary) {
        let is_pulling_elsewhere = self.has_other_source(cx, &peer);
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(theirs) = link.theirs else { return };
        if theirs.is_complete(&mine) && theirs.lacking() == 0 {
            self.seen.note_complete(cx.now, &peer, self.replica.recent.newest());
        }
        if link.is_in_sync(&for_link(mine, link)) {
            (link.differs_since, link.is_urgent) = (None, false);
            cx.healed(Trouble::Answers, Of::Member(self.id, peer));
            return self.caught_up_with(cx, &peer);
        }
        let since = *link.differs_since.get_or_insert(cx.now);
        let busy = link.is_owed()
            || is_pulling_elsewhere
            || cx.now < link.serves_until
            || link.reconciling.keys().any(|(_, mine)| *mine);
        let (set, fingerprint) = if theirs.control == mine.control {
            (Set::Operations, theirs.operations)
        } else {
            (Set::Control, theirs.control)
        };
        let is_late = cx.now >= since + patience(link);
        let is_due = is_late || link.is_urgent && link.compared_with != Some(fingerprint);
        if is_late {
            link.differs_since = Some(cx.now);
        }
        if is_due && !busy && link.rights.contains(Rights::RELAY) {
            (link.differs_since, link.compared_with) = (Some(cx.now), Some(fingerprint));
            self.begin(cx, peer, set);
        }
    }

    fn begin(&mut self, cx: &mut Context, peer: NodeId, set: Set) {
        let seed = cx.random();
        self.reconciliations += 1;
        let number = self.reconciliations;
        let machine = reconcile::Session::initiate(RECONCILIATION, self.compared_with(&peer, set), seed);
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.reconciling.insert((set, true), Reconciling::new(number, machine, cx.now));
        self.pump(cx, peer, set, true);
    }

    /// Returns the part of a set that is compared with a peer.
    fn compared_with(&self, peer: &NodeId, set: Set) -> &reconcile::Index {
        match (set, self.links.get(peer).and_then(|link| link.overlap.as_ref())) {
            (Set::Control, _) => &self.replica.control,
            (Set::Operations, None) => &self.replica.operations,
            (Set::Operations, Some(overlap)) => &overlap.operations,
        }
    }

    /// Handles one step of a reconciliation.
    pub(crate) fn on_reconcile(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        set: Set,
        number: u32,
        from_initiator: bool,
        body: &[u8],
    ) -> Result<(), Fault> {
        let seed = cx.random();
        // The clone is cheap: it shares its content with the original.
        let index = &self.compared_with(&peer, set).clone();
        let Some(link) = self.links.get_mut(&peer) else { return Ok(()) };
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
        if running.machine.handle_input(index, body).is_err() {
            link.reconciling.remove(&key);
            return Err(Fault::Reconciliation);
        }
        self.pump(cx, peer, set, !from_initiator);
        Ok(())
    }

    /// Sends what the reconciliation has ready. At its end, asks for what this node lacks.
    fn pump(&mut self, cx: &mut Context, peer: NodeId, set: Set, initiator: bool) {
        loop {
            let space = self.id.into();
            let Some(link) = self.links.get_mut(&peer) else { return };
            let Some(running) = link.reconciling.get_mut(&(set, initiator)) else { break };
            match running.machine.poll_output() {
                None => break,
                Some(reconcile::Output::Send(body)) => {
                    let session = running.number;
                    self.links.send(
                        cx,
                        peer,
                        Lane::Control,
                        &Message::Reconcile { space, set, session, initiator, body },
                    );
                }
                Some(reconcile::Output::Missing(ids)) => {
                    running.found.extend(ids.into_iter().map(OpId::from_bytes));
                }
                Some(reconcile::Output::Wanted(_)) => {}
                Some(reconcile::Output::Done) => {
                    let ended = link.reconciling.remove(&(set, initiator));
                    self.note_missing(cx, peer, set, ended.map(|ended| ended.found).unwrap_or_default());
                    self.pull(cx, peer, set);
                }
            }
        }
    }

    /// Creates the link to a peer with which the space was just opened.
    pub(crate) fn link_up(&mut self, cx: &mut Context, peer: NodeId, session: u64, abilities: u64) {
        self.links.insert(peer, Link::new(session, abilities, cx.me < peer, cx.now));
        self.show_credentials(cx, peer);
        // The peer may lack much. Until it has caught up, no delay of an edit can be measured.
        self.delays.forget();
        self.await_endorsements(cx);
        self.review_link(cx, peer);
    }
}
