//! Connects a space with its peers: opens and closes links, and dispatches their messages.
//!
//! A peer can send messages only after both sides have opened the space (NODE-3). This module
//! does not check the rights of the peer. A handler that needs them checks them itself.

use std::time::Duration;

use cs_identity::{BlindPath, NodeId, OpId, Rights};
use cs_keeper::is_keeper;
use cs_proto::wire::{ABILITY_INTEREST, Message, Set};
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::history::copies::Channels;
use crate::replica::interest::Interest;
use crate::replica::operations::Taken;
use crate::replica::replication::live::Live;
use crate::replica::replication::names::hear_names;
use crate::replica::replication::{Link, Summary, credentials, pulling, summaries, sync};
use crate::replica::waiting::Waiting;
use crate::space::guests::present;
use crate::space::{Space, holes};

impl Space {
    pub(crate) fn take_message(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        message: Message,
    ) -> Result<(), Fault> {
        let Some(message) = self.replica.removal_delay.filter(cx, &self.replica.members, peer, message)
        else {
            return Ok(());
        };
        let to = Channels { replica: &self.replica, links: &self.links, files: &self.files };
        self.checks.take_message(cx, &to, peer, &message);
        match message {
            Message::Open { credentials, interest, .. } => {
                let interest =
                    interest.map_or(Some(Interest::default()), |bytes| Interest::from_bytes(&bytes));
                let interest = interest.ok_or(Fault::Malformed)?;
                self.links.entry(peer).and_modify(|link| (link.interest, link.told) = (interest, None));
                self.take_statements(cx, &credentials).1?;
                let claims = credentials::claim_revocation(cx, &self.replica, &credentials);
                self.links.entry(peer).and_modify(|link| link.claims_revocation = claims);
                self.review_link(cx, peer);
                self.changed(cx.now);
                pulling::seek_statements(cx, &self.replica, &mut self.links, peer);
                let (purging, view) = self.purging();
                purging.greet(cx, &view, peer);
            }
            Message::Summary { control, operations, pending, scanning, holding, names, .. } => {
                let is_member = self.links.get(&peer).is_some_and(|link| !link.rights.is_empty());
                hear_names(cx, &self.replica.members, names.filter(|_| is_member).unwrap_or_default());
                self.on_summary(cx, peer, Summary { control, operations, pending, scanning, holding });
            }
            Message::Reconcile { set, session, initiator, body, .. } => {
                let step = sync::Step { set, number: session, from_initiator: initiator, body: &body };
                self.reconciler.on_reconcile(cx, &self.replica, &mut self.links, peer, step)?;
            }
            Message::Want { set, ids, .. } => {
                pulling::on_want(cx, &self.replica, &mut self.links, peer, set, &ids)
            }
            Message::Answer { set, items, done, .. } => self.on_answer(cx, peer, set, &items, done)?,
            Message::Gossip { body, .. } => {
                let has_news =
                    self.broadcast.handle_message(cx, &self.links, &self.neighbours, peer, &body)?;
                if has_news {
                    self.drain_gossip(cx)?;
                }
            }
            Message::WantChunks { pairs, has_others, .. } => {
                self.on_want_chunks(cx, peer, &pairs, has_others == Some(true))?;
            }
            Message::Chunk { id, data: None, is_busy: Some(true), .. } => self.on_busy(cx, peer, &id.0),
            Message::Chunk { id, data, .. } => self.on_chunk(cx, peer, id.0, data),
            Message::Keeping { what, .. } => self.on_keeping(cx, peer, what)?,
            Message::Purging { notes, .. } => {
                let (purging, view) = self.purging();
                purging.take_notes(cx, &view, peer, &notes)?;
            }
            Message::SpareKey { key, .. } => {
                let key = NodeId::from_bytes(&key.0).map_err(|_| Fault::Malformed)?;
                if self.signer.has_caught_up() {
                    // A member that may not write, or has too many keys, gets none and no answer.
                    let _ = self.admit_spare_key(cx, peer, key);
                }
            }
            Message::Freeing { what, .. } => self.on_freeing(cx, peer, what)?,
            // The other messages are not about a space.
            _ => {}
        }
        Ok(())
    }

    /// Adds the link to a peer with which the space was just opened.
    pub(crate) fn link_up(&mut self, cx: &mut Context, peer: NodeId, link: Link) {
        self.links.insert(peer, link);
        credentials::show(cx, &self.replica, &self.links, peer);
        // The peer may lack much. Until it has caught up, no delay of an edit can be measured.
        self.delays.forget();
        self.signer.await_endorsements(cx);
        self.review_link(cx, peer);
    }

    /// Updates a peer's rights, and with them whether gossip uses its link.
    pub(super) fn review_link(&mut self, cx: &mut Context, peer: NodeId) {
        let rights =
            self.replica.members.rights_of(cx, &peer) | self.replica.removal_delay.rights_of(cx, &peer);
        let Some(link) = self.links.get_mut(&peer) else { return };
        let before = std::mem::replace(&mut link.rights, rights);
        if let Some(theirs) = link.theirs.filter(|_| before.is_empty() && !rights.is_empty()) {
            // The summary has come before the grant, and is not sent again for minutes.
            self.seen.note(cx, peer, theirs, link);
        }
        if rights.contains(Rights::RELAY) {
            if !link.can(ABILITY_INTEREST) {
                // This older peer compares whole sets, so it would reconcile without end.
                self.widen(cx, [BlindPath::root()]);
            } else if link.review_overlap(cx, &self.replica) {
                self.changed(cx.now);
            }
        }
        self.broadcast.review_link(cx, &mut self.links, &self.neighbours, peer);
        if before.contains(Rights::READ) && !rights.contains(Rights::READ) {
            self.census.peer_gone(cx, peer);
            self.neighbours.hierarchy.regions.peer_gone(&peer);
        }
        if is_keeper(before) && !is_keeper(rights) {
            self.with_keepers(cx, |keepers, cx, view, _| keepers.peer_revoked(cx, view, peer));
        }
        let members = &self.replica.members;
        // Two devices that are both void would answer each other for ever.
        let is_out = || members.is_recovery_void(&peer) || !before.is_empty() && members.is_revoked(&peer);
        if rights.is_empty() && members.is_member(&cx.me) && is_out() {
            credentials::tell_revoked(cx, &self.replica, &self.links, peer);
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
        self.census.peer_gone(cx, peer);
        self.neighbours.hierarchy.regions.peer_gone(&peer);
        self.files.transfers.peer_gone(cx.now, peer);
        self.files.uploads.forget(link.serving.len());
        self.keeper_gone(cx, peer);
        self.holder_gone(cx, peer);
        self.broadcast.peer_down(cx, &self.links, &self.neighbours, peer, &link);
        self.ask_for_chunks(cx);
        // The next peer makes a merge begin again only if it has ended by then.
        self.give_up_lost(cx);
    }

    /// Closes the space with all peers for which `stays` is false.
    pub(crate) fn retain_links(&mut self, cx: &mut Context, stays: impl Fn(&NodeId) -> bool) {
        let gone: Vec<NodeId> = self.links.keys().filter(|peer| !stays(peer)).copied().collect();
        for peer in gone {
            self.link_down(cx, peer);
        }
    }

    /// Adds prefixes to the interest, and informs the peers.
    pub(crate) fn widen(&mut self, cx: &mut Context, more: impl IntoIterator<Item = BlindPath>) {
        if !self.replica.widen_scope(cx, more) {
            return;
        }
        for peer in self.links.peers() {
            credentials::send_open(cx, &self.replica, &self.links, peer, Vec::new());
            self.review_link(cx, peer);
        }
        self.changed(cx.now);
    }

    /// Returns the summary that this node sends to its peers.
    pub(crate) fn summary(&self) -> Summary {
        let (control, operations) = summaries::fingerprints(&self.replica);
        Summary {
            control,
            operations,
            // A change that does not count yet is not in the folder either.
            pending: self.files.lacking(&self.tree)
                + self.replica.early.len() as u64
                + self.replica.awaited_keys() as u64
                + self.holes.documents().len() as u64,
            scanning: self.files.is_scanning() || self.keepers.is_behind(),
            holding: Some(self.listing().holding()),
        }
    }

    /// Plans a new summary after a set changed.
    pub(crate) fn changed(&mut self, now: Duration) {
        self.summaries.changed(now, self.broadcast.is_flooding(now), self.replica.count_operations());
        self.files.deletions.look_again(now);
        self.keepers.store_soon(now);
    }

    /// Sends the summaries that are due, gives up what takes too long, and begins reconciliations.
    pub(super) fn on_sync_timeout(&mut self, cx: &mut Context) {
        holes::give_up_statements(self, cx);
        holes::give_up_changes(self, cx);
        let is_due = self.summaries.timeout() <= cx.now;
        if is_due {
            self.count_altered(cx.now);
            self.summaries.restart(cx);
        }
        let mine = self.summary();
        sync::expire(cx, &mut self.links);
        for peer in self.links.peers() {
            if is_due {
                summaries::send(cx, &self.replica, &mut self.links, peer, mine);
            }
            pulling::give_up_what_stalls(cx, &self.replica, &mut self.links, peer);
            self.compare(cx, peer, mine);
        }
    }

    /// Takes the summary of a peer. If the peer has more than before, chunks that were refused are
    /// asked for again.
    pub(crate) fn on_summary(&mut self, cx: &mut Context, peer: NodeId, summary: Summary) {
        if let Some(link) = self.links.get_mut(&peer) {
            if !link.rights.is_empty() {
                self.seen.note(cx, peer, summary, link);
                self.census.heard_from(cx, peer);
            }
            let before = link.theirs.replace(summary);
            if summary.pending == 0 && before.is_some_and(|before| before.pending > 0) {
                link.lacks.clear();
            }
            if before.is_none() {
                // A summary shows that the peer knows this node's rights, so it now accepts this
                // node's offer as a keeper.
                self.offer_to(cx, peer);
                self.presences.greet(cx, &self.links, peer);
            }
            if before.is_some_and(|before| summary.has_more_than(&before)) {
                self.fetch_again(cx);
            }
        }
        let mine = self.summary();
        self.delays.note_arrivals(cx, &self.replica.scope, &self.links, &mine);
        let is_same = |link: &Link| link.theirs.is_some_and(|theirs| theirs.is_in_sync_with(&mine));
        if self.replica.waiting.len() > 0 && self.links.values().all(is_same) {
            // No peer offers these operations any more.
            self.replica.waiting = Waiting::default();
        }
        holes::give_up_statements(self, cx);
        self.compare(cx, peer, self.summary());
    }

    /// Compares this device's summary with the last one of a peer.
    pub(super) fn compare(&mut self, cx: &mut Context, peer: NodeId, mine: Summary) {
        let Some(theirs) = self.links.get(&peer).and_then(|link| link.theirs) else { return };
        if theirs.is_complete(&mine) && theirs.lacking() == 0 {
            self.seen.note_complete(cx.now, &peer, self.replica.recent.newest());
        }
        if self.reconciler.compare(cx, &self.replica, &mut self.links, peer, mine) {
            self.caught_up_with(cx, &peer);
        } else {
            present::ask(cx, self, peer);
        }
    }

    /// Notes that this device has all operations that a peer has in their common interest.
    fn caught_up_with(&mut self, cx: &mut Context, peer: &NodeId) {
        self.files.moves.halves.expect_no_more(cx.now, *peer);
        self.holes.exhausted.extend(self.holes.were_found.then_some(*peer));
        let needs_all = self.is_new || self.files.joining.ours().is_some() || self.replica.scope.is_growing();
        let awaits_keys = present::ask(cx, self, *peer) || needs_all && self.replica.awaited_keys() > 0;
        if awaits_keys || self.files.joining.ours().is_some() && self.may_be_joining(cx, peer) {
            return;
        }
        if self.links.get(peer).is_some_and(|link| self.replica.scope.is_within(link)) {
            if self.replica.scope.is_growing() {
                self.replica.complete_scope(cx);
                self.files.write_again(cx);
            }
        } else if self.files.joining.ours().is_some()
            || self.links.members().any(|it| self.replica.scope.is_within(it))
        {
            // This peer has only a part of what this device wants. That is not enough while the
            // folder joins, or while a connected member has all of it.
            return;
        }
        self.caught_up(cx);
    }

    /// Whether a peer may itself still wait for the history, as it does before its first scan. The
    /// device that has admitted this one does not.
    fn may_be_joining(&self, cx: &Context, peer: &NodeId) -> bool {
        let theirs = self.links.get(peer).and_then(|link| link.theirs);
        theirs.is_none_or(|it| it.scanning)
            && !self.replica.members.is_store(peer)
            && !self.replica.members.granters_of(&cx.me).contains(peer)
    }

    /// Notes that a member has sent the history.
    pub(crate) fn caught_up(&mut self, cx: &mut Context) {
        if cx.is_reader {
            return;
        }
        self.replica.end_recovery(cx);
        self.set_restored(cx, false);
        if std::mem::take(&mut self.is_new) {
            self.keep_settings(cx);
        }
        if !self.signer.has_caught_up() {
            begin_work(self, cx);
        }
    }

    /// Takes statements or operations that were asked for, and asks for the next ones.
    fn on_answer(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        set: Set,
        items: &[ByteVec],
        done: bool,
    ) -> Result<(), Fault> {
        let wanted: Vec<OpId> = self.replica.members.graph.wanted().collect();
        let may_relay = self.links.get(&peer).is_some_and(|link| link.rights.contains(Rights::RELAY));
        // A bad item does not stop the good ones in the same message.
        let (brought, fault) = match set {
            // Operations from a former member are ignored: it could have backdated them (NODE-41).
            Set::Operations if !may_relay => (false, Ok(())),
            Set::Control => self.take_statements(cx, items),
            Set::Operations => {
                let taken = self.take_operations(cx, items.iter().map(|item| item.as_slice()));
                let is_new = taken.iter().flatten().any(|taken| *taken != Taken::Known);
                (is_new, taken.into_iter().try_for_each(|taken| taken.map(drop)))
            }
        };
        let was_pulled = pulling::note_answer(cx, &mut self.links, peer, set, done);
        if let Some(link) = self.links.get_mut(&peer).filter(|_| cx.is_reader && was_pulled && done) {
            link.read.insert(set);
            link.hurry();
        }
        let has_all = was_pulled && done && set == Set::Operations && fault.is_ok();
        if was_pulled && !done && brought {
            self.files.moves.halves.expect_more(cx.now, peer);
            self.reconciler.pull_more(cx, &self.replica, &mut self.links, peer, set);
        } else if has_all && !self.replica.scope.is_growing() {
            self.caught_up_with(cx, &peer);
        }
        pulling::ask(cx, &self.replica, &mut self.links, peer);
        // A request follows only if the last answer brought something. Otherwise a peer could keep
        // this node asking for ever.
        if !self.replica.members.graph.wanted().eq(wanted) {
            pulling::seek_statements(cx, &self.replica, &mut self.links, peer);
        }
        self.compare(cx, peer, self.summary());
        self.settle(cx);
        fault
    }

    /// Takes the statements and operations that gossip has delivered.
    pub(super) fn drain_gossip(&mut self, cx: &mut Context) -> Result<(), Fault> {
        let mut fault = Ok(());
        for (id, payload) in self.broadcast.pump(cx, &self.links, &self.neighbours) {
            let taken = match minicbor::decode(&payload) {
                Ok(Live::Statement(bytes)) => self.take_statements(cx, &[bytes.into()]).1,
                Ok(Live::Operation(bytes)) => {
                    self.take_operations(cx, [&bytes[..]]).into_iter().try_for_each(|taken| taken.map(drop))
                }
                Err(_) => Err(Fault::Malformed),
            };
            fault = fault.and(self.broadcast.validate(cx, id, taken));
        }
        self.broadcast.pump(cx, &self.links, &self.neighbours);
        self.settle(cx);
        fault
    }
}

/// Lets a device begin its work if it is the only member. It has nobody to catch up with.
pub(super) fn catch_up_alone(space: &mut Space, cx: &mut Context) {
    if !space.signer.has_caught_up() && !cx.is_reader && space.signer.is_alone(cx, &space.replica) {
        begin_work(space, cx);
    }
}

/// Begins the work that has waited until this device knew all that it has signed.
fn begin_work(space: &mut Space, cx: &mut Context) {
    space.signer.note_caught_up();
    space.signer.sign_soon(cx, &space.replica);
    space.merging.retry(cx.now, &mut space.tree);
    space.rotation.plan(cx, &space.replica, &space.links);
    space.documents.review_conflicts();
    space.render_all();
    space.render_documents(cx);
    if space.files.joining.ours().is_some() {
        // The first scan of the folder waited for this.
        space.begin_first_scan(cx);
    }
}
