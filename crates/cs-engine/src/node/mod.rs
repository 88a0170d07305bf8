//! Layer 9: the whole device. Gives each input to its module, then does the work that follows.
//!
//! [`Node`] holds the state of all modules of the core. Most of them add methods to it or to
//! [`Space`]. Every input and timeout ends with a call of `after`. It updates the *wanted* peers,
//! which this node dials, and takes the results of the DHT. Outputs wait in [`Context`] until the
//! store has written the changes that they depend on.
//!
//! | Module | What it does |
//! |---|---|
//! | `machine`, `compat` | `NodeCore`, and its first interface to the folder |
//! | `peers` | has the sessions with other devices, and passes on their messages |
//! | `commands` | answers the requests of people and programs |
//! | `joining`, `introductions` | admit devices, join spaces, attach servers, and meet on the internet |
//! | `stores` | answers for the disks and buckets that keep a space |
//! | `succession` | tells members about the successor of a space |
//! | `people` | knows which devices belong to which person, and who trusts whom |
//! | `serving`, `sparing`, `parting` | make this node a hub for members, and end sessions that nobody needs |
//! | `limits`, `pausing`, `leaving` | slow down, pause and stop the sync |
//! | `copying` | takes files from other folders of this device instead of fetching them |
//! | `clocks`, `full_disk`, `restored` | handle a wrong clock, a full disk and a restored state directory |
//! | `conditions`, `health`, `logs`, `traffic`, `net_report`, `overview` | report how the device is doing |

mod clocks;
pub(crate) mod commands;
mod compat;
mod conditions;
mod copying;
mod full_disk;
mod health;
pub(crate) mod introductions;
mod joining;
mod leaving;
mod limits;
mod logs;
pub(crate) mod machine;
mod net_report;
pub(crate) mod overview;
mod parting;
mod pausing;
mod peers;
mod people;
mod reading;
mod restored;
mod serving;
mod sparing;
mod stores;
mod succession;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use cs_folder::{Event as FolderEvent, Why};
use cs_identity::{NodeId, SecretKey, SpaceId};
use cs_proto::api::{Call, Problem, ProblemCode};
use cs_transport::wire::Lane;

use crate::base::archive::Archive;
use crate::base::config::Config;
use crate::base::connectivity::Network;
use crate::base::context::{Context, Entropy, OpenVault};
use crate::base::event::Event;
use crate::base::fault::Fault;
use crate::base::ports::{CommandId, Effect, Input, Moved, Output};
use crate::base::troubles::{Of, Trouble};
use crate::network::discovery::{Discovery, Found};
use crate::network::{public_hubs, relays};
use crate::node::commands::{Creating, Deferred, Waits};
use crate::node::copying::Copying;
use crate::node::health::totals::HealthTotals;
use crate::node::health::{Health, upkeep};
use crate::node::introductions::Introductions;
use crate::node::joining::invitations::Invitations;
use crate::node::joining::recovery::Recovery;
use crate::node::joining::{Joining, Means, recovery_keys};
use crate::node::limits::Limits;
use crate::node::logs::Gatherings;
use crate::node::machine::PeerFault;
use crate::node::peers::{Peer, Peers};
use crate::node::people::claims::Claims;
use crate::node::people::vouching;
use crate::node::serving::Serving;
use crate::node::succession::Exchange;
use crate::node::traffic::Traffic;
use crate::replica::signer::restored::ADVICE;
use crate::space::guests::hosting::Hosting;
use crate::space::guests::{filter, renames};
use crate::space::spaces::Spaces;
use crate::space::{Space, checkpoint, settings};

/// The wait before a commit that failed is tried again.
pub(crate) const COMMIT_RETRY: Duration = Duration::from_secs(1);

/// The most rounds in one call of `handle_timeout`. A round can make more work due at once, such as dialling a
/// peer that was found.
const MAX_ROUNDS: usize = 4;

/// The state of a node.
pub(crate) struct Node {
    pub(crate) cx: Context,
    pub(crate) peers: Peers,
    pub(crate) spaces: Spaces,
    pub(crate) creating: BTreeMap<SpaceId, Creating>,
    pub(crate) joins: Vec<Joining>,
    pub(crate) recoveries: Vec<Recovery>,
    pub(crate) exchange: Exchange,
    /// Joined spaces whose folder is being opened, with the command that waits for it.
    pub(crate) opening: BTreeMap<SpaceId, CommandId>,
    pub(crate) invitations: Invitations,
    pub(crate) introductions: Introductions,
    /// Devices that joined a space by an invitation made here, and have not sent their name yet.
    pub(crate) newcomers: BTreeSet<(NodeId, SpaceId)>,
    pub(crate) claims: Claims,
    pub(crate) discovery: Discovery,
    pub(crate) network: Network,
    pub(crate) serving: Serving,
    pub(crate) parting: parting::Parting,
    pub(crate) health: Health,
    logged: conditions::Logged,
    pub(crate) health_totals: HealthTotals,
    pub(crate) traffic: Traffic,
    /// When neighbours are next chosen. `None` without a large space.
    pub(crate) neighbours_at: Option<Duration>,
    /// How many idle sessions the transport has parked (see cs-transport).
    pub(crate) parked: usize,
    /// What the driver has found about its sockets.
    socket_findings: Vec<cs_proto::api::Finding>,
    pub(crate) limits: Limits,
    /// The number of control statements plus the number of spaces, when the wanted peers were last
    /// computed. A different sum triggers a new computation.
    pub(crate) statements_seen: usize,
    pub(crate) lost_statements: bool,
    pub(crate) commit_retry_at: Option<Duration>,
    /// Whether the last commit failed.
    pub(crate) is_disk_full: bool,
    /// Unanswered commands that change nothing. They can be answered while the disk is full.
    pub(crate) questions: BTreeSet<CommandId>,
    pub(crate) deferred: Vec<Deferred>,
    pub(crate) waits: Waits,
    pub(crate) gatherings: Gatherings,
    pub(crate) copying: Copying,
    hosting: Hosting,
    stores: stores::Stores,
    /// The deadline for the shutdown, once this node was asked to stop.
    pub(crate) leave_until: Option<Duration>,
    /// Whether the node has stopped.
    pub(crate) stopped: bool,
}

impl Node {
    pub(crate) fn new(
        config: Config,
        secret: SecretKey,
        store: Archive,
        now: Duration,
        entropy: Entropy,
    ) -> Self {
        let mut cx = Context::new(secret, store, now, config.unix_ms, entropy);
        let lost_statements = config.lost_statements;
        let introductions = Introductions::load(&cx);
        let discovery = Discovery::new(&mut cx, config);
        let claims = Claims::load(&cx);
        let mut node = Self {
            invitations: Invitations::load(&cx),
            introductions,
            claims,
            limits: Limits::load(&cx),
            newcomers: BTreeSet::new(),
            cx,
            peers: BTreeMap::new(),
            spaces: Spaces::default(),
            creating: BTreeMap::new(),
            joins: Vec::new(),
            recoveries: Vec::new(),
            exchange: Exchange::default(),
            opening: BTreeMap::new(),
            discovery,
            network: Network::default(),
            serving: Serving::default(),
            parting: parting::Parting::default(),
            health: Health::default(),
            logged: conditions::Logged::new(),
            health_totals: HealthTotals::default(),
            traffic: Traffic::default(),
            neighbours_at: None,
            parked: 0,
            socket_findings: Vec::new(),
            statements_seen: usize::MAX,
            lost_statements,
            commit_retry_at: None,
            is_disk_full: false,
            questions: BTreeSet::new(),
            deferred: Vec::new(),
            waits: Waits::default(),
            gatherings: Gatherings::default(),
            copying: Copying::default(),
            hosting: Hosting::default(),
            stores: stores::Stores::default(),
            leave_until: None,
            stopped: false,
        };
        settings::load_spaces(&mut node.cx, &mut node.spaces);
        if lost_statements {
            let has_met_others = !node.discovery.remembered(&node.cx).is_empty();
            restored::note_salvage(&mut node.cx, &mut node.spaces, has_met_others);
        }
        node.limits.renew(&mut node.cx, &mut node.spaces);
        introductions::hubs::apply(&mut node);
        node.announce_codes();
        node.after();
        node
    }

    pub(crate) fn id(&self) -> NodeId {
        self.cx.me
    }

    pub(crate) fn set_folder_notice(&mut self, space: &SpaceId, notice: Option<String>, is_watched: bool) {
        if !is_watched {
            self.cx.trouble(Trouble::Watcher, Of::Space(*space));
        } else {
            self.cx.healed(Trouble::Watcher, Of::Space(*space));
        }
        if let Some(space) = self.spaces.get_mut(space) {
            space.files.notice = notice;
            self.waits.revision += 1;
        }
    }

    pub(crate) fn set_name(&mut self, name: &str) {
        self.cx.name =
            Some(crate::node::people::builds::fitting(name)).filter(|name| !name.trim().is_empty());
    }

    pub(crate) fn set_vaults(&mut self, open: OpenVault) {
        self.cx.open_vault = Some(open);
        self.spaces.values_mut().for_each(|space| space.open_vault(&mut self.cx));
    }

    pub(crate) fn handle_input(&mut self, now: Duration, input: Input<'_>) -> Result<(), PeerFault> {
        self.cx.now = self.cx.now.max(now);
        self.waits.revision += u64::from(!matches!(input, Input::Command { .. }));
        let done = self.dispatch(input);
        self.after();
        done
    }

    pub(crate) fn handle_call(&mut self, now: Duration, id: CommandId, call: Call) {
        self.cx.now = self.cx.now.max(now);
        self.take_call(id, call);
        self.after();
    }

    pub(crate) fn handle_folder(&mut self, now: Duration, space: SpaceId, event: FolderEvent) {
        self.cx.now = self.cx.now.max(now);
        self.waits.revision += 1;
        self.on_folder(space, event);
        self.after();
    }

    pub(crate) fn handle_worked(&mut self, now: Duration, worked: crate::base::work::Worked) {
        self.cx.now = self.cx.now.max(now);
        if let Some(space) = self.spaces.get_mut(&worked.ticket.space) {
            self.waits.revision += 1;
            space.on_worked(&mut self.cx, worked);
        }
        self.after();
    }

    fn dispatch(&mut self, input: Input<'_>) -> Result<(), PeerFault> {
        match input {
            Input::SessionUp { session, peer, addr, exporter } => {
                self.session_up(session, peer, addr, exporter)
            }
            Input::SessionDown { session, peer } => self.session_down(session, peer),
            Input::DialFailed { peer } => self.dial_failed(peer),
            Input::Message { session, peer, bytes } => {
                self.traffic.note_received(session, bytes);
                return self.on_message(session, peer, bytes);
            }
            Input::RpcRequest { from, .. } if self.serving.shuts_out(&from) => {}
            Input::RpcRequest { from, addr, bytes, token } if public_hubs::is_for_hubs(bytes) => {
                self.discovery.on_hub_request(&mut self.cx, (from, addr), bytes, token);
            }
            Input::RpcRequest { from, addr, bytes, token } => {
                let input = cs_dht::Input::Request { from, addr, bytes, token };
                return self.tell_dht(input).map_err(|fault| dht_fault(from, fault));
            }
            Input::RpcResponse { rpc, from, bytes } if public_hubs::is_ours(rpc) => {
                self.discovery.on_hub_answer(&mut self.cx, from, bytes);
            }
            // Requests to public hubs have their own time limits, so a failure needs no handling.
            Input::RpcFailed { rpc } if public_hubs::is_ours(rpc) => {}
            Input::RpcResponse { rpc, from, bytes } => {
                let input = cs_dht::Input::Response { rpc: cs_dht::RpcId(rpc), from, bytes };
                return self.tell_dht(input).map_err(|fault| {
                    let blame = dht_fault(from, fault);
                    // Strangers could fill the log with invalid requests, so only invalid answers
                    // are logged. Records with wrong times are not logged: this device's own clock
                    // may be wrong. A peer may trust other authorities than this device.
                    use cs_dht::PeerFault::{Expired, FromTheFuture, UntrustedConfig};
                    if !matches!(fault, Expired | FromTheFuture | UntrustedConfig) {
                        self.cx.event(Event::Fault { peer: blame.peer, what: blame.what });
                    }
                    blame
                });
            }
            Input::RpcFailed { rpc } => {
                let me = self.cx.me;
                let input = cs_dht::Input::Failed { rpc: cs_dht::RpcId(rpc) };
                return self.tell_dht(input).map_err(|fault| dht_fault(me, fault));
            }
            Input::LanPeer { peer, addrs, codes } => self.lan_peer(peer, addrs, &codes),
            Input::AddressObserved { addr } => self.address_observed(addr),
            Input::Network(network) => {
                self.discovery.on_network(&mut self.cx, &network);
                self.network = *network;
                self.health.count_received(&mut self.peers, &self.network);
                relays::note_troubles(&mut self.cx, &self.network.nat.relays);
                self.choose_member_hubs();
                self.mind_role();
            }
            Input::NetworkChanged { addrs } => {
                self.discovery.network_changed(&mut self.cx, addrs);
                self.introductions.network_changed(&mut self.cx);
                self.mind_role();
            }
            Input::Folder { space, event } => {
                // The frozen messages cannot change files together, or rename them.
                if let Some(space) = self.spaces.get_mut(&space) {
                    space.files.groups.turn_off();
                    space.files.moves.is_off = true;
                }
                self.on_folder(space, event.into());
            }
            Input::Command { id, request } => self.take_call(id, request.into()),
            Input::WallClock { unix_ms } => {
                self.set_wall_clock(unix_ms);
                // It reads, so it comes before the steps that free memory and close files.
                conditions::log(self);
                for space in self.spaces.values_mut() {
                    let behind = space.copies().incomplete(&self.cx);
                    space.seen.note_behind(behind, &space.id, &mut self.cx);
                }
                upkeep::keep_store_small(&mut self.cx, &self.spaces, self.is_disk_full);
                upkeep::keep_checkpoints(&mut self.cx, &mut self.spaces, self.is_disk_full);
                self.health.measure(&mut self.cx, &self.spaces, &self.peers);
                self.limits.renew(&mut self.cx, &mut self.spaces);
                overview::keep_overview(&mut self.cx, &self.spaces, &self.discovery, &self.limits);
                self.spaces.values_mut().for_each(Space::free_caches);
            }
        }
        Ok(())
    }

    pub(crate) fn handle_moved(&mut self, now: Duration, moved: Moved) {
        self.cx.now = self.cx.now.max(now);
        self.discovery.moved(&mut self.cx, moved);
        self.introductions.changed(self.cx.now);
        self.after();
    }

    pub(crate) fn give_up(&mut self, now: Duration, command: CommandId) {
        self.cx.now = self.cx.now.max(now);
        if self.waits.cancel(command) {
            self.questions.remove(&command);
            return;
        }
        for space in self.spaces.values_mut() {
            space.freeing.cancel(command);
            space.free_on(&mut self.cx);
        }
        self.after();
    }

    pub(crate) fn handle_timeout(&mut self, now: Duration) {
        self.cx.now = self.cx.now.max(now);
        for _ in 0..MAX_ROUNDS {
            self.run_due();
            self.after();
            if self.poll_timeout().is_none_or(|at| at > self.cx.now) {
                break;
            }
        }
    }

    fn run_due(&mut self) {
        let now = self.cx.now;
        self.on_recovery_timeout();
        self.on_spaces_timeout();
        self.end_pauses();
        if self.limits.renew_at.is_some_and(|at| at <= now) {
            self.limits.renew(&mut self.cx, &mut self.spaces);
        }
        self.health.handle_timeout(&mut self.cx, &self.spaces, &self.peers);
        self.on_neighbours_timeout();
        self.on_parting_timeout();
        introductions::handle_timeout(self);
        self.health_totals.handle_timeout(
            &mut self.cx,
            &self.spaces,
            &self.peers,
            &self.discovery,
            &self.serving,
            &self.health,
        );
        self.gatherings.handle_timeout(&mut self.cx, &self.spaces);
        self.copying.handle_timeout(&mut self.cx, &mut self.spaces);
        self.end_spaces();
        if self.commit_retry_at.is_some_and(|at| at <= now) {
            self.commit_retry_at = None;
        }
        if self.leave_until.is_some_and(|at| at <= now) {
            self.end_leaving();
        }
        self.on_discovery_timeout();
    }

    fn on_spaces_timeout(&mut self) {
        let now = self.cx.now;
        for space in self.spaces.values_mut().filter(|s| s.timeout().is_some_and(|at| at <= now)) {
            self.waits.revision += 1;
            space.handle_timeout(&mut self.cx);
        }
    }

    fn on_discovery_timeout(&mut self) {
        let now = self.cx.now;
        let offered = self.invitations.open_codes(self.cx.unix_ms());
        let codes = self.joins.iter().filter_map(Joining::rendezvous);
        let sought: Vec<[u8; 32]> =
            codes.chain(self.recoveries.iter().map(Recovery::meeting_point)).collect();
        if self.discovery.codes_at.is_some_and(|at| at <= now) {
            joining::asking::ask(self);
        }
        self.discovery.offers_held(now, &sought).into_iter().for_each(|found| self.on_found(found));
        self.discovery.handle_timeout(&mut self.cx, &offered, &sought);
        let late = |join: &Joining| join.deadline <= now && !join.is_admitted();
        while let Some(at) = self.joins.iter().position(late) {
            let join = self.joins.remove(at);
            let problem = self.introductions.internet.failure(&join).unwrap_or_else(|| join.failure());
            self.cx.outbox.answer(join.command, Err(problem));
            self.introductions.changed(now);
        }
        let due = |join: &mut Joining| {
            join.redial_at.take_if(|at| *at <= now)?;
            join.ticket().map(|ticket| (ticket.inviter, ticket.addrs.clone()))
        };
        for (inviter, addrs) in Vec::from_iter(self.joins.iter_mut().filter_map(due)) {
            self.candidate(inviter, addrs, Option::is_none);
        }
    }

    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        if self.cx.outbox.is_empty() {
            let due = self.spaces.values_mut().filter(|space| space.files.transfers.is_ask_due());
            for space in due {
                space.ask_for_chunks(&mut self.cx);
                crate::space::merge::review_chunk_reads(space, &mut self.cx);
            }
            if self.cx.outbox.has_inner() {
                stores::tend(self);
            }
        }
        if self.cx.store.check_caches().is_err() {
            self.stop_if_broken();
            let is_end = |it: &Effect| {
                matches!(it, Effect::Output(Output::Event(Event::StoreBroken(_)) | Output::Stop))
            };
            return self.cx.outbox.pop_where(is_end);
        }
        if self.cx.outbox.is_empty() {
            return None;
        }
        if self.commit_retry_at.is_some() || self.cx.store.commit().is_err() {
            self.wait_for_disk();
            return self.poll_without_disk();
        }
        if std::mem::take(&mut self.is_disk_full) {
            self.cx.healed(Trouble::Disk, Of::Me);
        }
        let (is_reader, mut all) = (self.cx.is_reader, std::iter::from_fn(|| self.cx.outbox.pop()));
        let output = if is_reader { all.find_map(reading::only_reading) } else { all.next() };
        output.iter().for_each(|effect| self.traffic.note_effect(effect));
        if let Some(Effect::Output(Output::Answer { id, .. }) | Effect::Response { id, .. }) = &output {
            self.questions.remove(id);
        }
        output
    }

    pub(crate) fn close(mut self) {
        self.cx.store.keep_jottings();
        self.cx.journal.save(&mut self.cx.store);
        overview::keep_overview(&mut self.cx, &self.spaces, &self.discovery, &self.limits);
        for space in self.spaces.values_mut() {
            space.seen.keep(Duration::MAX, &space.id, &mut self.cx);
            space.census.roster.keep(Duration::MAX, &space.id, &mut self.cx);
            checkpoint::save(space, &mut self.cx);
        }
        // If this fails, the next start rebuilds the index from the log.
        let _ = self.cx.store.commit().and_then(|()| self.cx.store.checkpoint());
    }

    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        let spaces = self.spaces.values().filter_map(Space::timeout);
        let joins = self
            .joins
            .iter()
            .filter(|j| !j.is_admitted())
            .flat_map(|j| j.redial_at.into_iter().chain([j.deadline]));
        spaces
            .chain(joins)
            .chain(self.recoveries.iter().map(Recovery::timeout))
            .chain(self.discovery.timeout())
            .chain(self.introductions.timeout())
            .chain(self.commit_retry_at)
            .chain(self.leave_until)
            .chain(self.copying.timeout())
            .chain(self.stores.timeout())
            .chain(self.health.keep_at)
            .chain(self.health_totals.timeout())
            .chain(self.neighbours_at)
            .chain(self.parting.timeout())
            .chain(self.limits.renew_at)
            .chain(self.pause_ends_at())
            .chain(self.deferred.iter().map(|one| one.until))
            .chain(self.welcome_timeout())
            .chain(self.gatherings.timeout())
            .chain(self.waits.timeout())
            .min()
    }

    /// Ends the node when its store cannot be read: unreadable data would look absent.
    fn stop_if_broken(&mut self) {
        if let Some(error) = self.cx.store.broken().filter(|_| !self.stopped) {
            self.stopped = true;
            self.spaces.values_mut().for_each(checkpoint::spoil);
            self.cx.event(Event::StoreBroken(error));
            self.cx.outbox.stop();
        }
    }

    /// Runs after every change: updates the wanted peers, and takes the results of the DHT.
    fn after(&mut self) {
        if self.cx.store.take_repaired() {
            self.cx.event(Event::StoreRepaired);
            self.cx.trouble(Trouble::Index, Of::Me);
            self.cx.healed(Trouble::Index, Of::Me);
        }
        self.stop_if_broken();
        self.run_deferred();
        introductions::shutting_out::revoke_due(self);
        if !self.cx.is_reader && self.hosting.tend(&mut self.cx, &mut self.spaces) {
            self.spaces_changed();
        }
        self.welcome_waiting();
        if self.invitations.end_after_revocation(&mut self.cx, &self.spaces) {
            self.announce_codes();
        }
        for space in self.spaces.values_mut() {
            space.limit_memory();
            space.announce_arrivals(&mut self.cx);
            space.keepers.set_network(self.cx.now, || self.discovery.public_network());
        }
        // Continues `leave --delete-files`, which may wait for keepers or for files of documents.
        for space in self.spaces.values_mut().filter(|space| space.freeing.is_leaving()) {
            space.free_on(&mut self.cx);
        }
        stores::tend(self);
        let statements =
            self.spaces.values().map(|s| s.replica.members.graph.len()).sum::<usize>() + self.spaces.len();
        if statements != self.statements_seen {
            self.statements_seen = statements;
            vouching::keep_suggested_names(&mut self.cx, &self.spaces);
            introductions::shutting_out::end_offers(self);
            self.health_totals.place_soon(self.cx.now);
            let me = self.cx.me;
            let circle = |space: &Space| -> BTreeSet<NodeId> {
                let on_paper = space.replica.members.recovery_keys();
                let members = space.replica.members.members_without_spare_keys().map(|(who, _)| who);
                let members = members.filter(|who| !space.replica.members.is_store(who));
                let keepers = parting::is_shut_out(self, space).then(|| space.replica.members.all_keepers());
                let members = members.filter(|who| keepers.as_ref().is_none_or(|only| only.contains(who)));
                members.filter(|who| *who != me && !on_paper.contains(who) && space.is_source(who)).collect()
            };
            let circles: Vec<_> = self.spaces.values().filter(|s| !s.paused).map(circle).collect();
            let mut wanted: BTreeSet<NodeId> = circles.iter().flatten().copied().collect();
            if self.lost_statements
                || self.spaces.listed().any(|s| s.replica.keys.is_empty() && !s.keepers.is_keeper())
            {
                // The damaged part of the log may have named members. Any of them can send the lost
                // statements again, so all peers whose addresses are stored are wanted.
                wanted.extend(self.discovery.remembered(&self.cx));
            }
            wanted.extend(self.introductions.servers.ids());
            wanted.extend(introductions::untold::devices(&self.cx));
            self.discovery.want(&mut self.cx, wanted, circles);
            self.introductions.changed(self.cx.now);
            recovery_keys::publish_for_recovery(&self.cx, &self.spaces, &mut self.discovery);
            Vec::from_iter(self.peers.keys().copied())
                .into_iter()
                .for_each(|peer| self.part_if_revoked(peer));
            self.order_neighbours();
            self.mind_role();
        }
        if self.introductions.hubs.is_due(&self.spaces) {
            self.introductions.changed(self.cx.now);
        }
        self.discovery.drain(&mut self.cx).into_iter().for_each(|found| self.on_found(found));
        if std::mem::take(&mut self.discovery.is_back) {
            self.restart_neighbours();
        }
        self.waits.answer(&mut self.cx, &mut self.spaces);
    }

    fn on_found(&mut self, found: Found) {
        match found {
            Found::Peer { peer, addrs } => self.candidate(peer, addrs, Option::is_none),
            Found::Left => self.end_leaving(),
            Found::Offer { rendezvous, peer, addrs, hubs } => {
                self.discovery.learn_hubs_of(peer, hubs);
                self.candidate(peer, addrs, |sought| *sought == Some(rendezvous));
            }
        }
    }

    fn tell_dht(&mut self, input: cs_dht::Input<'_>) -> Result<(), cs_dht::PeerFault> {
        self.discovery.dht.handle_input(self.cx.now, input)
    }

    /// Tries a peer as the inviter, for each join whose rendezvous key passes `offers`. A connected
    /// peer is asked at once. Otherwise the peer is dialled.
    pub(crate) fn candidate(
        &mut self,
        peer: NodeId,
        addrs: Vec<SocketAddr>,
        offers: impl Fn(&Option<[u8; 32]>) -> bool,
    ) {
        self.dial_for_recovery(peer, &addrs);
        for join in self.joins.iter_mut().filter(|join| offers(&join.rendezvous())) {
            if !join.considers(peer) {
                continue;
            }
            match self.peers.get(&peer) {
                Some(Peer { session, exporter, .. }) => {
                    if let Some(message) = join.session_up(&mut self.cx, peer, exporter) {
                        self.cx.send(*session, Lane::Control, &message);
                    }
                }
                None => {
                    join.unanswered = Some(addrs.clone());
                    self.discovery.dial(&mut self.cx, peer, addrs.clone());
                    self.discovery.look_up(&mut self.cx, peer);
                }
            }
        }
    }

    /// Begins to look for the inviter of a new join.
    pub(crate) fn begin_join(&mut self, command: CommandId) {
        let Some(join) = self.joins.iter_mut().find(|j| j.command == command) else { return };
        let ticket = match &join.means {
            Means::Invitation(ticket) => ticket,
            Means::Code(_) => return self.discovery.codes_changed(self.cx.now),
        };
        let (inviter, addrs) = (ticket.inviter, ticket.addrs.clone());
        introductions::hubs::apply(self);
        self.introductions.changed(self.cx.now);
        self.candidate(inviter, addrs, Option::is_none);
    }

    fn on_folder(&mut self, id: SpaceId, event: FolderEvent) {
        if self.creating.contains_key(&id) {
            return self.on_created_folder(id, event);
        }
        self.copying.take_copied(&mut self.cx, &mut self.spaces, id, &event);
        if !self.copying.copy_instead(&self.cx, &self.spaces, id, &event) {
            self.tell_space(id, event);
        }
        self.copying.copy_on(&mut self.cx, &mut self.spaces);
    }

    fn tell_space(&mut self, id: SpaceId, mut event: FolderEvent) {
        if self.spaces.get(&id).is_none_or(|space| space.files.is_stale(&event)) {
            return;
        }
        filter::withhold(&mut self.cx, &mut self.spaces, id, &mut event);
        renames::pass_on(&mut self.cx, &mut self.spaces, id, &event);
        let has_program = matches!(event, FolderEvent::Trouble { why: Why::RunsProgram, .. });
        let Some(space) = self.spaces.get_mut(&id) else { return };
        let failed = match &event {
            FolderEvent::Failed { why } => Some(why.clone()),
            _ => None,
        };
        let opened = matches!(event, FolderEvent::Opened);
        if space.take_freeing_news(&mut self.cx, &event) {
            return;
        }
        // A fault here is about an edit of this device's own folder. `doctor` shows it with the
        // path.
        let _ = space.on_folder(&mut self.cx, event);
        if has_program {
            commands::withheld::allow_trusted(&mut self.cx, &mut self.spaces, id);
        }
        if opened || failed.is_some() {
            self.answer_join(id, failed);
        }
    }
}

fn dht_fault(peer: NodeId, fault: cs_dht::PeerFault) -> PeerFault {
    let what = match fault {
        cs_dht::PeerFault::Malformed(_) => "a DHT message that does not decode",
        cs_dht::PeerFault::WrongSender => "a DHT answer to a question for another node",
        cs_dht::PeerFault::WrongReply => "a DHT answer to another question",
        cs_dht::PeerFault::NamesItself => "a DHT answer that names its sender or its receiver",
        cs_dht::PeerFault::Amplified => "a DHT answer that is larger than its question",
        cs_dht::PeerFault::NarrowAddress => "a DHT answer with an address that its sender cannot know",
        cs_dht::PeerFault::WrongKey | cs_dht::PeerFault::BadSignature => {
            "a DHT record of another key or signer"
        }
        cs_dht::PeerFault::Expired | cs_dht::PeerFault::FromTheFuture => "a DHT record whose time is wrong",
        _ => "a DHT message that no honest peer sends",
    };
    PeerFault { peer, what }
}

impl From<Fault> for Problem {
    fn from(fault: Fault) -> Self {
        let (code, hint) = match fault {
            Fault::Forbidden => {
                (ProblemCode::Forbidden, "Ask somebody who manages the space: `cosync who` lists them.")
            }
            Fault::NoKey => (
                ProblemCode::Forbidden,
                "Wait until another device is connected, or ask for a new invitation.",
            ),
            Fault::Restored => (ProblemCode::Forbidden, ADVICE),
            Fault::TooLarge => (ProblemCode::Usage, "Split it, or shorten its path."),
            Fault::Limit(limit) => (ProblemCode::Usage, limit.advice()),
            Fault::NoPlace => (ProblemCode::NotFound, "`cosync get` shows the document; lists count from 0."),
            Fault::Disk => {
                (ProblemCode::Disk, "Free space on the disk of the state directory and try again.")
            }
            _ => (ProblemCode::Failed, "`cosync doctor` says more."),
        };
        let message = match fault {
            // The fault's own text blames the author of an operation, which is this device here.
            Fault::Forbidden => "This device may not do that in this space, so nothing was changed.".into(),
            _ => format!("Refused: {fault}."),
        };
        Self::new(code, message, hint)
    }
}
