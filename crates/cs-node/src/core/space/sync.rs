//! Finds and fetches what this device lacks, by comparison with each peer (NODE-8).
//!
//! Peers send each other a summary whenever something changed: a fingerprint of the control
//! statements, and one of the operations. If the fingerprints differ, one side begins a
//! reconciliation (cs-gossip). Control statements come first, since operations are judged by them.
//! It begins at once on a new link, and after a change that gossip does not carry. Any other
//! difference usually ends by itself, when the gossip and the next summary have arrived.
//!
//! At the end, each side knows what the other one lacks. The side that lacks something asks for it
//! message by message. So the receiver sets the pace, and bounds what is under way.
//!
//! After each `Answer` that brought something and is not the last one, the receiver sends another
//! `Want` without IDs. It uses the lane of the reconciliation.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use cs_gossip::reconcile;
use cs_identity::{NodeId, OpId, Rights};
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::core::context::Context;
use crate::core::health::healing::{Of, Trouble};
use crate::core::parts::interest::Interest;
use crate::core::space::link::{Link, Reconciling, Summary};
use crate::core::space::operations::Taken;
use crate::core::space::{Fault, Space};
use crate::wire::{MAX_IDS, Message, Set, split_ids};

/// The time from a change to the summary that shows it. It collects changes that come together.
const SUMMARY_AFTER: Duration = Duration::from_millis(50);

/// The time between summaries while content arrives.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The longest time between summaries. A peer with outdated information is corrected after it.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(30);

/// The side with the lower ID begins when the summaries have differed for this time.
const BEGIN_AFTER: Duration = Duration::from_secs(1);

/// If it has not done so after this time, the other side does.
const BEGIN_ANYWAY_AFTER: Duration = Duration::from_secs(3);

/// A reconciliation that has not ended after this time is given up, and begun again.
const RECONCILE_LIMIT: Duration = Duration::from_secs(30);

/// If a peer has sent nothing for this time, any peer is asked again for what it owes.
const ANSWER_LIMIT: Duration = Duration::from_secs(15);

/// Few round trips matter more than few bytes, since the operations are much larger. The request
/// for IDs is off: the other side finds out by itself what this one lacks.
const RECONCILIATION: reconcile::Config =
    reconcile::Config { mode: reconcile::Mode::Quick, want_ids: false, verify: false, since: None };

/// The most bytes of operations in one message. The last one may exceed it.
const MAX_BATCH: usize = 256 << 10;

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
    let common = link.common.as_ref().map(|common| short(&common.operations, Some(&common.interest)));
    Summary { operations: common.unwrap_or(mine.operations), ..mine }
}

/// Returns how long the summaries of a link may differ before this node reconciles.
fn patience(link: &Link) -> Duration {
    if link.begins { BEGIN_AFTER } else { BEGIN_ANYWAY_AFTER }
}

impl Space {
    /// Returns the summary that this node sends to its peers.
    pub(crate) fn summary(&self) -> Summary {
        Summary {
            control: short(&self.control, None),
            operations: short(&self.operations, Some(&self.scope.wanted)),
            // A change that does not count yet is not in the folder either.
            pending: self.files_lacking() + self.early.len() as u64,
            scanning: self.files.is_scanning(),
            holding: Some(self.holding()),
        }
    }

    /// Plans a new summary after a set changed.
    pub(crate) fn changed(&mut self, now: Duration) {
        let at = now + SUMMARY_AFTER;
        self.summary_at = self.summary_at.min(at);
        self.files.deletions.look_again(now);
        self.store_soon(now);
    }

    /// Plans a new summary while files arrive one after the other, so that others see how far this
    /// device is.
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
        if !self.scope.is_within(link) && link.told.is_some_and(is_known) {
            // Only paths have changed that the peer does not want.
            return;
        }
        link.told = Some((summary, cx.now));
        let names = self.untold_names(cx, &peer);
        let message = Message::Summary {
            space: self.id.into(),
            control: summary.control,
            operations: summary.operations,
            pending: summary.pending,
            scanning: summary.scanning,
            holding: summary.holding,
            names,
        };
        self.send(cx, peer, Lane::Control, &message);
    }

    /// Informs a peer that content is still on its way here, unless the peer knows. The peer asks
    /// again when a later summary shows that less is missing (NODE-5).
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
                self.seen.note(cx, peer, summary);
            }
            let before = link.theirs.replace(summary);
            if before.is_none() {
                // A summary shows that the peer knows this node's rights, so it takes the offer of
                // a keeper.
                self.offer_to(cx, peer);
            }
            if before.is_some_and(|before| summary.has_more_than(&before)) {
                self.fetch_again(cx);
            }
        }
        self.note_delay(cx);
        self.compare(cx, peer, self.summary());
    }

    /// Begins a reconciliation if a peer has a different set, no reconciliation runs, and the peer
    /// owes no answer.
    fn compare(&mut self, cx: &mut Context, peer: NodeId, mine: Summary) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(theirs) = link.theirs else { return };
        if link.is_level(&for_link(mine, link)) {
            (link.differs_since, link.is_urgent) = (None, false);
            cx.healed(Trouble::Answers, Of::Member(self.id, peer));
            return self.caught_up_with(cx, &peer);
        }
        let since = *link.differs_since.get_or_insert(cx.now);
        let busy = link.is_owed() || link.reconciling.keys().any(|(_, mine)| *mine);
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
        match (set, self.links.get(peer).and_then(|link| link.common.as_ref())) {
            (Set::Control, _) => &self.control,
            (Set::Operations, None) => &self.operations,
            (Set::Operations, Some(common)) => &common.operations,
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
        // The clone shares its content with the original.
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
                    self.send(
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
                    link.missing.insert(set, ended.map(|ended| ended.found).unwrap_or_default());
                    self.pull(cx, peer, set);
                }
            }
        }
    }

    /// Asks a peer for what it found missing here, by a request without IDs. The request uses the
    /// lane of the reconciliation. So it arrives after the last step, and the peer knows what to
    /// send.
    fn pull(&mut self, cx: &mut Context, peer: NodeId, set: Set) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.pulling.insert(set);
        link.progress_at = cx.now;
        self.send(cx, peer, Lane::Control, &Message::Want { space: self.id.into(), set, ids: Vec::new() });
    }

    /// Asks a peer for statements that others name and that are not here. Its rights do not matter:
    /// these statements may be what gives it rights. Only a damaged log lacks statements for long.
    pub(crate) fn seek_statements(&mut self, cx: &mut Context, peer: NodeId) {
        let wanted: Vec<OpId> = self.graph.wanted().collect();
        let Some(link) = self.links.get_mut(&peer).filter(|_| !wanted.is_empty()) else {
            return;
        };
        link.lacking.entry(Set::Control).or_default().extend(wanted);
        self.ask(cx, peer);
    }

    /// Asks a peer for what this node lacks, with one request at a time for each set.
    fn ask(&mut self, cx: &mut Context, peer: NodeId) {
        for set in [Set::Control, Set::Operations] {
            let known: &reconcile::Index = match set {
                Set::Control => &self.control,
                Set::Operations => &self.operations,
            };
            let Some(link) = self.links.get_mut(&peer) else { return };
            if link.pulling.contains(&set) || link.asked.get(&set).is_some_and(|asked| !asked.is_empty()) {
                continue;
            }
            let Some(lacking) = link.lacking.get_mut(&set) else { continue };
            let mut ids = Vec::new();
            while ids.len() < MAX_IDS {
                let Some(id) = lacking.pop_front() else { break };
                if !known.contains(id.as_bytes()) && !self.waiting.contains(&id) {
                    ids.push(id);
                }
            }
            if ids.is_empty() {
                continue;
            }
            link.progress_at = cx.now;
            let bytes = ids.iter().flat_map(|id| *id.as_bytes()).collect();
            link.asked.entry(set).or_default().extend(ids);
            self.send(cx, peer, Lane::Normal, &Message::Want { space: self.id.into(), set, ids: bytes });
        }
    }

    /// Answers a request for certain statements or operations, or for the next part of what the
    /// peer lacks.
    pub(crate) fn on_want(&mut self, cx: &mut Context, peer: NodeId, set: Set, ids: &[u8]) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        if !link.rights.contains(Rights::RELAY) {
            return;
        }
        if ids.is_empty() {
            let mut missing = link.missing.remove(&set).unwrap_or_default();
            let batch = self.batch(cx, peer, set, &mut missing);
            let done = missing.is_empty();
            if let Some(link) = self.links.get_mut(&peer) {
                link.missing.insert(set, missing);
            }
            return self.send_batch(cx, peer, set, batch, done);
        }
        let mut wanted: VecDeque<OpId> = split_ids(ids).map(OpId::from_bytes).collect();
        while !wanted.is_empty() {
            let batch = self.batch(cx, peer, set, &mut wanted);
            self.send_batch(cx, peer, set, batch, wanted.is_empty());
        }
    }

    /// Takes IDs from the front until one message is full, and returns their items. Leaves out what
    /// is not here, and what the peer has no right to.
    fn batch(&self, cx: &Context, peer: NodeId, set: Set, ids: &mut VecDeque<OpId>) -> Vec<ByteVec> {
        let mut batch: Vec<ByteVec> = Vec::new();
        let mut size = 0;
        while size < MAX_BATCH
            && let Some(id) = ids.pop_front()
        {
            let bytes = match set {
                Set::Control => self.graph.get(&id).map(|s| s.bytes().to_vec()),
                Set::Operations => self.readable_operation(cx, &peer, &id),
            };
            size += bytes.as_ref().map_or(0, Vec::len);
            if size > 3 * MAX_BATCH && !batch.is_empty() {
                // A long statement fits into a message only alone.
                ids.push_front(id);
                break;
            }
            batch.extend(bytes.map(ByteVec::from));
        }
        batch
    }

    fn readable_operation(&self, cx: &Context, who: &NodeId, id: &OpId) -> Option<Vec<u8>> {
        let operation = self.stored_operation(cx, id)?;
        let rights = self.graph.rights(who, &operation.path, cx.unix_ms());
        rights.contains(Rights::RELAY).then(|| operation.bytes().to_vec())
    }

    fn send_batch(&self, cx: &mut Context, peer: NodeId, set: Set, batch: Vec<ByteVec>, done: bool) {
        let message = Message::Answer { space: self.id.into(), set, items: batch, done };
        self.send(cx, peer, Lane::Normal, &message);
    }

    /// Takes statements or operations that were asked for, and asks for the next ones.
    pub(crate) fn on_answer(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        set: Set,
        items: &[ByteVec],
        done: bool,
    ) -> Result<(), Fault> {
        let mut fault = Ok(());
        let mut brought = false;
        let wanted: Vec<OpId> = self.graph.wanted().collect();
        for item in items {
            let taken = match set {
                Set::Control => self.take_statement(cx, item),
                Set::Operations => self.take_operation(cx, item).map(|taken| taken != Taken::Known),
            };
            brought |= taken == Ok(true);
            // A bad item does not stop the good ones in the same message.
            fault = fault.and(taken.map(|_| ()));
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.progress_at = cx.now;
            if done {
                link.asked.remove(&set);
            }
            let pulled = link.asked.get(&set).is_none_or(BTreeSet::is_empty) && link.pulling.remove(&set);
            let has_all = pulled && done && set == Set::Operations && fault.is_ok();
            if pulled && !done && brought {
                self.pull(cx, peer, set);
            } else if has_all && !self.scope.is_growing() {
                self.caught_up_with(cx, &peer);
            }
        }
        self.ask(cx, peer);
        // A request follows only if the last answer brought something. Otherwise a peer could keep
        // this node asking for ever.
        if !self.graph.wanted().eq(wanted) {
            self.seek_statements(cx, peer);
        }
        self.compare(cx, peer, self.summary());
        self.settle(cx);
        fault
    }

    fn give_up_what_stalls(&mut self, cx: &mut Context, peer: NodeId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.reconciling.retain(|_, r| r.begun_at + RECONCILE_LIMIT > cx.now);
        if link.is_owed() && link.progress_at + ANSWER_LIMIT <= cx.now {
            cx.trouble(Trouble::Answers, Of::Member(self.id, peer));
            link.asked.clear();
            link.pulling.clear();
            link.lacking.clear();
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
