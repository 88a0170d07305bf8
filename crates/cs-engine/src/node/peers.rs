//! Sessions with other devices, and the messages that arrive on them.
//!
//! Each session begins with a `Hello`, which names the sender's spaces by tags (NODE-2). A space
//! that both sides named is opened (NODE-3), and gets a link to the peer in `Space`. Messages
//! about a space go to that space. This module handles the others: hellos, invitations, codes and
//! joins.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use cs_identity::{NodeId, OpId, Rights, SpaceId};
use cs_proto::wire::{
    ABILITY_BACKUP_REPORTS, ABILITY_BUILD, ABILITY_BUNDLES, ABILITY_CENSUS, ABILITY_COMPRESSION,
    ABILITY_FREEING, ABILITY_HANDOVER, ABILITY_HEALTH, ABILITY_HOLD, ABILITY_INTEREST, ABILITY_INTRODUCING,
    ABILITY_KEEPING, ABILITY_KEYS, ABILITY_LOGS, ABILITY_OWN_DEVICES, ABILITY_PACKED_CHUNKS,
    ABILITY_PRESENCE, ABILITY_PURGED_SEGMENTS, ABILITY_PURGING, ABILITY_RECOVERY, ABILITY_REVIEW,
    ABILITY_SEVERAL_OBJECTS, ABILITY_SHORTENING, ABILITY_SPARE_KEYS, ABILITY_STORING_ONCE,
    ABILITY_SUCCESSION, ABILITY_SWARM, ABILITY_TEAM, ABILITY_TIME, Frame, Hold, Key32, MAX_ADDRS, Message,
    Purpose, Refusal, Succession, VERSION,
};
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::base::event::Event;
use crate::base::fault::Fault;
use crate::base::ports::SessionId;
use crate::node::clocks::{self, JUMP_MS, TheirClock};
use crate::node::joining::entering::Entry;
use crate::node::joining::invitations::Invitation;
use crate::node::joining::{Joining, asking, recovery_keys, welcoming};
use crate::node::machine::PeerFault;
use crate::node::people::{builds, vouching};
use crate::node::serving::places;
use crate::node::sparing::Need;
use crate::node::{Node, introductions, logs};
use crate::replica::Replica;
use crate::replica::replication::census::is_counted;
use crate::replica::replication::{Link, credentials};
use crate::space::Space;
use crate::space::guests::{bridge, present, welcome};

/// A connected peer.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) session: SessionId,
    up_at: Duration,
    pub(crate) addr: SocketAddr,
    pub(crate) exporter: [u8; 32],
    /// The tags of its spaces, from its last hello. A tag identifies a space only to devices that
    /// know the space's ID.
    tags: Vec<[u8; 16]>,
    /// The abilities that it named in its last hello, as `ABILITY_*` bits.
    pub(crate) abilities: u64,
    /// The clock of a member. `None` for peers that share no space with this device.
    pub(crate) clock: Option<TheirClock>,
    /// When it was asked for its time, if the answer is still to come.
    pub(crate) time_asked_at: Option<Duration>,
    /// The bytes that it has sent since they were last counted for `health`.
    pub(crate) received: u64,
    pub(crate) need: Need,
    /// The rendezvous keys that it was asked for and has not answered, in order.
    pub(crate) asked_codes: VecDeque<[u8; 32]>,
    waiting: Option<welcoming::Waiting>,
}

impl Peer {
    /// Whether its hello has arrived, and has named a space.
    pub(crate) fn has_spaces(&self) -> bool {
        !self.tags.is_empty()
    }

    /// Whether its last hello has named a space, in the era that this device is in.
    fn has_named(&self, replica: &Replica) -> bool {
        replica.tag(&self.exporter).is_some_and(|tag| self.tags.contains(&tag))
    }
}

/// The connected peers.
pub(crate) type Peers = BTreeMap<NodeId, Peer>;

impl Node {
    pub(crate) fn session_up(
        &mut self,
        session: SessionId,
        peer: NodeId,
        addr: SocketAddr,
        exporter: [u8; 32],
    ) {
        if self.peers.contains_key(&peer) {
            self.forget_links(peer);
        }
        self.peers.insert(
            peer,
            Peer {
                session,
                up_at: self.cx.now,
                addr,
                exporter,
                tags: Vec::new(),
                abilities: 0,
                clock: None,
                time_asked_at: None,
                received: 0,
                need: Need::default(),
                asked_codes: VecDeque::new(),
                waiting: None,
            },
        );
        self.discovery.connected(&mut self.cx, peer, addr);
        self.cx.event(Event::PeerUp(peer));
        self.say_hello(peer);
        for join in &mut self.joins {
            if let Some(message) = join.session_up(&mut self.cx, peer, &exporter) {
                self.cx.send(session, Lane::Control, &message);
            }
        }
    }

    pub(crate) fn session_down(&mut self, session: SessionId, peer: NodeId) {
        if self.peers.get(&peer).is_none_or(|p| p.session != session) {
            return;
        }
        let pause = self.peers.remove(&peer).and_then(|it| self.pause_after(&peer, it.up_at));
        self.report_newcomer(peer);
        self.forget_links(peer);
        self.invitations.peer_gone(&peer);
        self.introductions.changed(self.cx.now);
        self.discovery.disconnected(&mut self.cx, peer);
        if let Some(pause) = pause {
            self.discovery.postpone(peer, self.cx.now, pause);
        }
        clocks::compare_clocks(&mut self.cx, &mut self.spaces, &self.peers);
        self.health_totals.place_soon(self.cx.now);
        self.joins.iter_mut().for_each(|join| join.peer_failed(self.cx.now, &peer));
        self.cx.event(Event::PeerDown(peer));
    }

    fn forget_links(&mut self, peer: NodeId) {
        self.exchange.peer_gone(&peer);
        for space in self.spaces.values_mut() {
            space.link_down(&mut self.cx, peer);
        }
    }

    pub(crate) fn dial_failed(&mut self, peer: NodeId) {
        self.discovery.dial_failed(&mut self.cx, peer);
        self.joins.iter_mut().for_each(|join| join.peer_failed(self.cx.now, &peer));
    }

    pub(crate) fn lan_peer(&mut self, peer: NodeId, addrs: Vec<SocketAddr>, codes: &[[u8; 8]]) {
        self.discovery.learn(&mut self.cx, peer, &addrs);
        self.discovery.heard_of(&peer);
        self.spaces
            .values_mut()
            .filter_map(|space| space.links.get_mut(&peer))
            .for_each(|it| it.is_near = true);
        let offers = |sought: &[u8; 32]| codes.iter().any(|code| sought.starts_with(code));
        self.candidate(peer, addrs.clone(), |sought| sought.as_ref().is_none_or(offers));
        asking::dial(self, peer, &addrs);
    }

    pub(crate) fn address_observed(&mut self, addr: SocketAddr) {
        let addrs = &mut self.discovery.addrs;
        if !addrs.contains(&addr) && addrs.len() < MAX_ADDRS {
            addrs.push(addr);
            self.discovery.announce_soon(self.cx.now);
            self.mind_role();
        }
    }

    /// Sends a peer our addresses and the tags of our spaces. Members of a common space also get
    /// the claims that detect a copied key (see `people::claims`), the time and this device's name.
    pub(crate) fn say_hello(&mut self, peer: NodeId) {
        let Some(Peer { session, exporter, need, .. }) = self.peers.get(&peer) else { return };
        let tags = self
            .spaces
            .values()
            .filter(|s| is_offered(s, &peer))
            .filter_map(|s| s.replica.tag(exporter))
            .flatten()
            .collect();
        let addrs = self.discovery.addrs.iter().take(MAX_ADDRS).copied().collect();
        let is_member = self.spaces.values().any(|space| space.replica.members.is_member(&peer));
        let (claim, heard) = if is_member { self.claims.for_member(&peer) } else { (None, None) };
        let unix_ms = is_member.then(|| self.cx.unix_ms());
        let abilities = Some(
            ABILITY_KEEPING
                | ABILITY_BUILD
                | ABILITY_KEYS
                | ABILITY_PRESENCE
                | ABILITY_SWARM
                | ABILITY_TEAM
                | ABILITY_TIME
                | ABILITY_CENSUS
                | ABILITY_BUNDLES
                | ABILITY_FREEING
                | ABILITY_SPARE_KEYS
                | ABILITY_LOGS
                | if self.cx.compresses { ABILITY_COMPRESSION } else { 0 }
                | ABILITY_PACKED_CHUNKS
                | ABILITY_SEVERAL_OBJECTS
                | ABILITY_PURGING
                | ABILITY_HEALTH
                | ABILITY_INTEREST
                | ABILITY_SHORTENING
                | ABILITY_RECOVERY
                | ABILITY_REVIEW
                | ABILITY_BACKUP_REPORTS
                | ABILITY_PURGED_SEGMENTS
                | ABILITY_HANDOVER
                | ABILITY_INTRODUCING
                | ABILITY_OWN_DEVICES
                | ABILITY_SUCCESSION
                | ABILITY_HOLD
                | ABILITY_STORING_ONCE,
        );
        let name = self.cx.name.clone().filter(|_| is_member);
        let serves = (is_member && self.serving.serves(&self.discovery, &peer)).then_some(true);
        let is_spare = need.is_spare_here.then_some(true);
        let hello = Message::Hello {
            version: VERSION,
            addrs,
            tags,
            claim,
            heard,
            unix_ms,
            abilities,
            name,
            serves,
            is_spare,
        };
        self.cx.send(*session, Lane::Control, &hello);
    }

    /// Sends a new hello to all peers after our list of spaces changed, and opens the common
    /// spaces.
    pub(crate) fn spaces_changed(&mut self) {
        let peers: Vec<NodeId> = self.peers.keys().copied().collect();
        for peer in peers {
            self.say_hello(peer);
            self.open_common(peer);
        }
    }

    /// Closes the spaces that wait for a decision about a successor, and opens those that go on.
    pub(crate) fn eras_changed(&mut self) {
        for space in self.spaces.values_mut().filter(|it| it.replica.eras.halts(&it.replica.members.graph)) {
            space.retain_links(&mut self.cx, |_| false);
        }
        self.statements_seen = usize::MAX;
        self.spaces_changed();
    }

    /// Opens the spaces that both sides named in their hellos.
    fn open_common(&mut self, peer: NodeId) {
        let Some(known @ Peer { session, abilities, .. }) = self.peers.get(&peer) else { return };
        self.health_totals.place_soon(self.cx.now);
        for space in self.spaces.values_mut().filter(|s| is_offered(s, &peer)) {
            if space.links.contains_key(&peer) {
                continue;
            } else if !known.has_named(&space.replica) {
                self.exchange.announce(&mut self.cx, space, peer, known);
                continue;
            }
            let mut link = Link::new(*session, *abilities, self.cx.me < peer, self.cx.now);
            link.is_near = self.discovery.is_near(known.addr) || self.discovery.lan.contains(&peer);
            link.is_parked_if_idle = self.discovery.serves;
            space.link_up(&mut self.cx, peer, link);
            builds::announce(&mut self.cx, known);
            self.introductions.managers.meet(&mut self.cx, space.id, &peer, *session);
            self.introductions.changed(self.cx.now);
            if space.replica.members.rights_of(&self.cx, &peer).is_empty() {
                credentials::tell_revoked(&mut self.cx, &space.replica, &space.links, peer);
            }
        }
        self.part_if_revoked(peer);
    }

    /// Handles a message from a peer. A peer that sends more requests than it may is disconnected.
    pub(crate) fn on_message(
        &mut self,
        session: SessionId,
        peer: NodeId,
        bytes: &[u8],
    ) -> Result<(), PeerFault> {
        let Some(known) = self.peers.get_mut(&peer).filter(|p| p.session == session) else { return Ok(()) };
        known.received += bytes.len() as u64;
        if self.is_overfull() && !self.readers().contains(&session) {
            self.cx.outbox.close(session);
            return Ok(());
        }
        let taken = Frame::from_bytes(bytes).map(|frame| match frame {
            Frame::Message(message) => self.take_message(peer, message),
            Frame::Succession { space, what } => self.on_succession(peer, space_of(space), what),
            Frame::Hold { space, hold } => {
                self.on_hold(peer, space_of(space), hold);
                Ok(())
            }
            Frame::Introducing(what) => {
                introductions::on_message(self, peer, what);
                Ok(())
            }
            Frame::Build { name } => {
                builds::note(&mut self.cx, &self.spaces, &peer, &name);
                Ok(())
            }
            Frame::Time { unix_ms } => {
                self.peers.entry(peer).and_modify(|known| clocks::on_time(&mut self.cx, known, unix_ms));
                clocks::compare_clocks(&mut self.cx, &mut self.spaces, &self.peers);
                Ok(())
            }
            Frame::Inquiry { space, what } => {
                if matches!(what, cs_proto::wire::Inquiry::Ask { .. }) {
                    self.log_conditions_for(&peer);
                }
                self.gatherings.on_inquiry(&mut self.cx, &self.spaces, peer, space_of(space), what);
                Ok(())
            }
            later => self.take_space_frame(peer, later),
        });
        let mistake = match taken {
            Ok(Ok(())) => None,
            Ok(Err(fault)) => {
                if fault == Fault::Flood {
                    self.cx.outbox.close(session);
                }
                mistake_of_peer(fault)
            }
            Err(_) => Some("not a message of this protocol"),
        };
        let Some(what) = mistake else { return Ok(()) };
        self.cx.event(Event::Fault { peer, what });
        Err(PeerFault { peer, what })
    }

    fn take_message(&mut self, peer: NodeId, message: Message) -> Result<(), Fault> {
        match message {
            Message::Hello {
                version,
                addrs,
                tags,
                claim,
                heard,
                unix_ms,
                abilities,
                name,
                serves,
                is_spare,
            } => {
                if let Some(known) = self.peers.get_mut(&peer) {
                    known.abilities = abilities.unwrap_or(0);
                    known.need.is_spare_there = is_spare == Some(true);
                }
                self.on_hello(peer, version, &addrs, &tags);
                let is_member = self.spaces.values().any(|space| space.replica.members.is_member(&peer));
                if let Some(known) = self.peers.get_mut(&peer) {
                    // The clock of a revoked device counts no more.
                    known.clock = unix_ms.filter(|_| is_member).map(|it| TheirClock::new(&self.cx, it));
                    clocks::ask_if_behind(&mut self.cx, known);
                }
                clocks::compare_clocks(&mut self.cx, &mut self.spaces, &self.peers);
                if is_member {
                    self.cx.hear_name(&peer, &name.unwrap_or_default());
                    self.report_newcomer(peer);
                    let is_hub =
                        serves == Some(true) && introductions::hubs::may_serve(&self.cx, &self.spaces, &peer);
                    let places = if is_hub { places(&addrs) } else { Vec::new() };
                    self.discovery.served_by(&mut self.cx, peer, places);
                    let [claim, heard] = [&claim, &heard].map(|bytes| bytes.as_ref().map(|bytes| &bytes[..]));
                    if self.claims.hear(&mut self.cx, peer, claim, heard)? {
                        let peers: Vec<NodeId> = self.peers.keys().copied().collect();
                        peers.into_iter().for_each(|peer| self.say_hello(peer));
                    }
                }
            }
            Message::AskLogs { space, since_ms, severity } => {
                self.log_conditions_for(&peer);
                logs::on_ask_logs(&mut self.cx, &self.spaces, peer, space_of(space), (since_ms, severity));
            }
            Message::Logs { space, lines } => {
                self.gatherings.on_logs(&mut self.cx, &self.spaces, peer, space_of(space), &lines)
            }
            Message::Health { space, report } => {
                return self.health_totals.on_report(
                    &mut self.cx,
                    (&self.spaces, &self.peers),
                    peer,
                    space_of(space),
                    &report,
                );
            }
            Message::Redeem { invitation, proof, purpose } => {
                self.on_redeem(peer, &invitation, &proof, purpose);
            }
            Message::Code { rendezvous, hello } => self.on_code(peer, &rendezvous, &hello),
            Message::CodeAnswer { answer } => self.on_code_answer(peer, &answer),
            Message::CodeProof { proof, purpose } => self.on_code_proof(peer, &proof, purpose),
            Message::Welcome { space, name, statements, proof, has_more } => {
                let Some(join) = self.joins.iter_mut().find(|join| join.concerns(&peer)) else {
                    return self.take_recovered(peer, space_of(space), statements, has_more == Some(true));
                };
                if let Some(all) = join.collect(peer, statements, has_more == Some(true))? {
                    self.on_welcome(peer, space_of(space), name, &all, &proof);
                }
            }
            Message::Recover { space, proof } => recovery_keys::on_recover(
                &mut self.cx,
                &mut self.spaces,
                &mut self.exchange,
                &self.peers,
                peer,
                space.map(space_of),
                &proof,
            ),
            Message::Refused { why, has_other_purpose } => {
                self.on_refused(peer, why, has_other_purpose == Some(true))
            }
            other => return self.take_space_frame(peer, Frame::Message(other)),
        }
        Ok(())
    }

    fn take_space_frame(&mut self, peer: NodeId, frame: Frame) -> Result<(), Fault> {
        let space = frame.space().and_then(|id| self.spaces.get_mut(&space_of(id)));
        let Some(space) = space.filter(|space| space.links.contains_key(&peer)) else { return Ok(()) };
        match frame {
            Frame::Message(message) => space.take_message(&mut self.cx, peer, message)?,
            Frame::Storing { what, .. } => {
                space.with_keepers(&mut self.cx, |keepers, cx, view, _| {
                    keepers.on_storing(cx, view, peer, what)
                });
            }
            Frame::PurgedSegments { list, .. } => {
                space.with_keepers(&mut self.cx, |keepers, cx, view, _| {
                    keepers.on_purged_segments(cx, view, peer, &list)
                })?;
            }
            Frame::Presence { signed, reached, .. } => {
                space.presences.hear(
                    &mut self.cx,
                    (&space.replica, &space.links),
                    peer,
                    (&signed, reached),
                )?;
            }
            Frame::Census { what: cs_proto::wire::Census::Guest(is_guest), .. }
                if is_counted(&space.links[&peer]) =>
            {
                space.neighbours.hierarchy.regions.hear(
                    &mut self.cx,
                    (space.id, &space.links),
                    peer,
                    is_guest,
                )
            }
            Frame::Census { what, .. } if is_counted(&space.links[&peer]) => {
                space.census.hear(&self.cx, peer, what)
            }
            Frame::Census { .. } => {}
            Frame::Keys { what, .. } => present::take_message(&mut self.cx, space, peer, what),
            Frame::Swarm { what, .. } => space.on_swarm(&mut self.cx, peer, what)?,
            Frame::HandOver { what, .. } => {
                space.with_keepers(&mut self.cx, |keepers, cx, view, _| {
                    keepers.on_handover(cx, view, peer, what)
                });
            }
            _ => return Err(Fault::Malformed),
        }
        Ok(())
    }

    fn on_succession(&mut self, peer: NodeId, id: SpaceId, what: Succession) -> Result<(), Fault> {
        if what == Succession::Required {
            for join in self.joins.extract_if(.., |join| join.concerns(&peer)) {
                self.cx.outbox.answer(join.command, Err(Joining::still_root()));
            }
        } else if let Some(space) = self.spaces.get_mut(&id)
            && self.exchange.take(&mut self.cx, space, &self.peers, peer, what)?
        {
            self.eras_changed();
        }
        Ok(())
    }

    fn on_hold(&mut self, peer: NodeId, id: SpaceId, hold: Hold) {
        if let Some(serves_s) = hold.serves_s {
            self.recoveries
                .iter_mut()
                .for_each(|recovery| recovery.note_served(id, peer, serves_s, self.cx.is_reader));
        } else if let Some(space) =
            self.spaces.get(&id).filter(|it| it.replica.members.all_keepers().contains(&peer))
        {
            space.replica.removal_delay.note_of_keeper(&mut self.cx, &peer, hold.length_s);
        }
    }

    fn on_hello(&mut self, peer: NodeId, version: u16, addrs: &[SocketAddr], tags: &[u8]) {
        let Some(known) = self.peers.get_mut(&peer) else { return };
        if version < VERSION {
            let session = known.session;
            self.cx.outbox.close(session);
            return;
        }
        known.tags = tags.as_chunks::<16>().0.to_vec();
        for space in self.spaces.values_mut() {
            let is_named = known.has_named(&space.replica);
            space.retain_links(&mut self.cx, |linked| *linked != peer || is_named);
        }
        self.discovery.learn(&mut self.cx, peer, addrs);
        self.introductions.changed(self.cx.now);
        self.open_common(peer);
        self.show_recovery_keys();
    }

    fn on_redeem(&mut self, peer: NodeId, id: &[u8; 16], proof: &[u8; 32], purpose: Option<Purpose>) {
        let Some(exporter) = self.peers.get(&peer).map(|p| p.exporter) else { return };
        match self.invitations.redeem(&self.cx, peer, &exporter, id, proof) {
            Ok(invitation) => self.take_proof(peer, invitation, Vec::new(), purpose),
            Err(why) => self.refuse(peer, why),
        }
    }

    fn on_code(&mut self, peer: NodeId, rendezvous: &[u8; 32], hello: &[u8]) {
        let Some(Peer { session, exporter, .. }) = self.peers.get(&peer) else { return };
        let (session, exporter) = (*session, *exporter);
        match self.invitations.begin(&mut self.cx, peer, &exporter, rendezvous, hello) {
            Ok(answer) => self.cx.send(session, Lane::Control, &Message::CodeAnswer { answer }),
            Err(why) => self.refuse(peer, why),
        }
    }

    fn on_code_answer(&mut self, peer: NodeId, answer: &[u8]) {
        let Some(&Peer { session, exporter, .. }) = self.peers.get(&peer) else { return };
        if let Some(offered) = asking::answered(self, &peer, None) {
            return self.candidate(peer, Vec::new(), |sought| *sought == Some(offered));
        }
        if answer.is_empty() {
            if let Some(at) = self.joins.iter().position(|join| join.doubts(&peer)) {
                self.cx.outbox.answer(self.joins.remove(at).command, Err(Joining::slip()));
            }
            return;
        }
        for join in &mut self.joins {
            if let Some(message) = join.answered(peer, &exporter, answer) {
                self.cx.send(session, Lane::Control, &message);
            }
        }
    }

    fn on_code_proof(&mut self, peer: NodeId, proof: &[u8], purpose: Option<Purpose>) {
        match self.invitations.finish(&mut self.cx, peer, proof) {
            Ok((invitation, mine)) => self.take_proof(peer, invitation, mine, purpose),
            Err(why) => {
                if why == Refusal::Unknown {
                    self.cx.event(Event::CodeBurned { peer });
                }
                self.refuse(peer, why);
            }
        }
    }

    fn take_proof(&mut self, peer: NodeId, invitation: Invitation, proof: Vec<u8>, purpose: Option<Purpose>) {
        let waiting = welcoming::Waiting { invitation: invitation.id(), proof, purpose, since: self.cx.now };
        self.welcome(peer, invitation, waiting);
    }

    /// Admits the device that showed a valid invitation or code, or lets it wait.
    fn welcome(&mut self, peer: NodeId, invitation: Invitation, mut waiting: welcoming::Waiting) {
        let invited = invitation.space();
        if !welcome::prepare(&mut self.cx, &mut self.spaces, invited, &mut waiting.since) {
            self.peers.entry(peer).and_modify(|known| known.waiting = Some(waiting));
            return;
        }
        let welcoming::Waiting { proof, purpose, .. } = waiting;
        let Some(known @ &Peer { session, .. }) = self.peers.get(&peer) else { return };
        let best = self.invitations.or_offer(&self.cx, &invitation, peer);
        let applicant = welcoming::Applicant { who: peer, peer: known, invitation: &best, purpose };
        let id = match applicant.admit(&mut self.cx, &mut self.spaces) {
            Ok(id) => id,
            Err(denial) => return self.cx.send(session, Lane::Control, &denial.message()),
        };
        // A keeper does not learn the name of the space.
        let name = invitation.access().map_or_else(String::new, |_| self.spaces[&invited].name.clone());
        introductions::own::before_welcome(self, &peer, &invitation);
        self.invitations.use_up(&mut self.cx, invitation, peer);
        self.invitations.withdraw_offers(&mut self.cx, |space, to| (space, *to) == (invited, peer));
        vouching::note_code(&mut self.cx, &id, &peer, vouching::Code::Given);
        self.introductions.before_welcome(&mut self.cx, self.peers.get(&peer), &id);
        credentials::welcome(&self.spaces[&id].replica.members.graph, &name, &proof)
            .iter()
            .for_each(|part| self.cx.send(session, Lane::Control, part));
        // The hello to a member has more fields than the one to a stranger.
        self.say_hello(peer);
        self.newcomers.insert((peer, invited));
        self.announce_codes();
    }

    /// Returns when a waiting device stops waiting for other members.
    pub(crate) fn welcome_timeout(&self) -> Option<Duration> {
        let ends = self
            .peers
            .values()
            .filter_map(|peer| Some(peer.waiting.as_ref()?.since + welcome::MEMBERS_LIMIT));
        ends.filter(|end| *end > self.cx.now).min()
    }

    /// Tries again to admit the devices that have had to wait.
    pub(crate) fn welcome_waiting(&mut self) {
        let all = self.peers.iter_mut().filter_map(|(peer, known)| Some((*peer, known.waiting.take()?)));
        for (peer, waiting) in Vec::from_iter(all) {
            match self.invitations.usable(&self.cx, &peer, &waiting.invitation) {
                Ok(invitation) => self.welcome(peer, invitation, waiting),
                Err(why) => self.refuse(peer, why),
            }
        }
    }

    /// Reports a device that joined by an invitation made here. The report waits for the device's
    /// name, which arrives after the join.
    fn report_newcomer(&mut self, member: NodeId) {
        let joined = self.newcomers.iter().filter(|(newcomer, _)| *newcomer == member);
        for (_, space) in joined.copied().collect::<Vec<_>>() {
            self.newcomers.remove(&(member, space));
            self.cx.event(Event::MemberJoined { space, member });
        }
    }

    fn refuse(&mut self, peer: NodeId, why: Refusal) {
        if let Some(Peer { session, .. }) = self.peers.get(&peer) {
            self.cx.send(*session, Lane::Control, &welcoming::Denial::Invalid(why).message());
        }
    }

    fn on_refused(&mut self, peer: NodeId, why: Refusal, has_other_purpose: bool) {
        if asking::answered(self, &peer, Some(why)).is_some() {
            return;
        }
        let Some(at) = self.joins.iter().position(|j| j.concerns(&peer)) else {
            return self.recovery_refused(&peer);
        };
        if self.joins[at].doubts(&peer)
            && let Some(known) = self.peers.get(&peer)
            && let Some(message) = self.joins[at].exchange(&mut self.cx, peer, &known.exporter)
        {
            return self.cx.send(known.session, Lane::Control, &message);
        }
        let mut join = self.joins.remove(at);
        self.introductions.changed(self.cx.now);
        let problem = if has_other_purpose { join.wrong_purpose() } else { join.refused(why) };
        self.cx.outbox.answer(join.command, Err(problem));
    }

    /// Takes the space that an inviter sent. The command is answered once the folder is open.
    fn on_welcome(&mut self, peer: NodeId, id: SpaceId, name: String, statements: &[ByteVec], proof: &[u8]) {
        let Some(at) = self.joins.iter_mut().position(|j| j.concerns(&peer)) else { return };
        if !self.joins[at].welcomed(peer, proof) {
            return;
        }
        let hubs = self.joins[at].ticket().map(introductions::hubs::of_ticket).unwrap_or_default();
        let Joining { command, entry, internet_by, .. } = self.joins.remove(at);
        self.introductions.changed(self.cx.now);
        let has_entered = self.enter(command, id, statements, Entry { name, ..entry });
        // A welcome can name any space that this device has.
        let manages =
            |space: &Space| space.replica.members.rights_of(&self.cx, &peer).contains(Rights::MANAGE);
        if !has_entered || !self.spaces.get(&id).is_some_and(manages) {
            return;
        }
        vouching::note_code(&mut self.cx, &id, &peer, vouching::Code::Used);
        if let Some(space) = self.spaces.get_mut(&id) {
            introductions::hubs::hear(&mut self.cx, space, &hubs);
        }
        if internet_by == Some(peer) {
            self.introductions.internet.choose(&mut self.cx, id, true);
        }
    }

    /// Announces on the local network and in the DHT which codes can be redeemed here.
    pub(crate) fn announce_codes(&mut self) {
        let open = self.invitations.open_codes(self.cx.unix_ms());
        let codes = open.iter().map(|c| std::array::from_fn(|i| c[i])).collect();
        self.cx.outbox.announce(codes);
        self.discovery.codes_changed(self.cx.now);
        self.introductions.changed(self.cx.now);
    }

    /// Sets the wall clock to the system's time, and checks everything that depends on it.
    pub(crate) fn set_wall_clock(&mut self, unix_ms: u64) {
        let jumped = self.cx.unix_ms().abs_diff(unix_ms) > JUMP_MS;
        self.cx.set_wall_clock(unix_ms);
        self.discovery.dht.set_wall_clock(self.cx.now, unix_ms);
        clocks::compare_clocks(&mut self.cx, &mut self.spaces, &self.peers);
        for space in self.spaces.values_mut() {
            space.take_early(&mut self.cx);
            space.end_access(&mut self.cx);
        }
        if jumped {
            let peers: Vec<_> = self.peers.keys().copied().collect();
            peers.into_iter().for_each(|peer| self.say_hello(peer));
        }
    }
}

/// Whether the hellos of this device name a space to a peer.
fn is_offered(space: &Space, peer: &NodeId) -> bool {
    !space.paused && !bridge::is_withheld(space, peer) && space.is_source(peer)
}

fn space_of(key: Key32) -> SpaceId {
    SpaceId::from(OpId::from_bytes(key.0))
}

/// Describes what a peer did wrong. `None` if the cause is on this node, such as its disk: the peer
/// later resends the data that was not stored.
fn mistake_of_peer(fault: Fault) -> Option<&'static str> {
    Some(match fault {
        Fault::Malformed => "a statement, operation or claim that does not decode or verify",
        Fault::Gossip => "a gossip message that no honest device sends",
        Fault::OtherSpace => "a statement or operation of another space",
        Fault::Forbidden => "an operation whose author had no right to it",
        Fault::Inconsistent => "an operation that contradicts its author's earlier ones",
        Fault::Flood => "more requests at once than a device may make",
        Fault::Reconciliation => "a reconciliation message that no honest device sends",
        Fault::Report => "a health report that no honest device sends",
        Fault::NoKey | Fault::TooLarge | Fault::Limit(_) | Fault::Disk | Fault::NoPlace | Fault::Restored => {
            return None;
        }
    })
}
