//! Runs a [`NodeCore`] on this machine, with sockets, folders, clocks and a queue of requests. It
//! makes no decisions.
//!
//! [`Driver::run`] waits until something happens or a deadline comes. It gives the core everything
//! that has happened as inputs, and then carries out the outputs of the core.
//!
//! | Module | What it does |
//! |---|---|
//! | `sockets` | binds the sockets, and configures the relay |
//! | `proxy` | reaches relays through `HTTPS_PROXY` |
//! | `folders` | runs each busy folder on a thread of its own, and detects changes in it |
//! | `reports` | carries the reports of folders to the core |
//! | `interim` | answers `status` while the core works on a large document or folder |
//! | `lookout` | looks for what a person must be notified of |
//! | `send_errors` | explains the sends that the system has refused |
//! | `turns` | lets folders that share files work one after the other |
//! | `serving` | keeps to the limits for content, and reads chunks as fast as peers receive them |
//! | `lan`, `router` | ask the local network and the router |
//! | `internet`, `bittorrent` | ask STUN servers and the BitTorrent DHT |
//! | `objects` | asks disks and buckets |
//! | `uploads` | writes a new file into a folder for a client |
//! | `start`, `store`, `memory` | start the node, on a state directory or in memory |
//! | `aside` | runs long work on a thread of its own |
//! | `clock`, `options` | provide the time, and the options of a node |

mod aside;
mod bittorrent;
mod clock;
mod compression;
mod folders;
mod interim;
mod internet;
mod lan;
mod lookout;
mod memory;
mod objects;
mod options;
mod proxy;
mod reports;
mod requests;
mod router;
mod send_errors;
mod serving;
mod sockets;
mod start;
mod store;
mod turns;
mod uploads;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use cs_identity::{NodeId, SpaceId};
use cs_store::{DirDisk, StoreError};
use cs_transport::net::{self, DialFault, Endpoint, Events, Rates, RpcToken};
use cs_transport::wire::Lane;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

pub use internet::InternetServers;
pub use options::Options;
pub use start::{StartError, Starting};

use crate::home::Home;
use crate::names::{Followed, Named, NamedKind};
use aside::{Dropped, aside};
pub(crate) use clock::unix_ms;
use clock::{Monotonic, utc_offset_s};
use cs_engine::{CommandId, Effect, Event, Input, Network, NodeCore, Output, SessionId};
use cs_folder::{Command, KeptLimit};
use cs_proto::api::{Call, Problem, ProblemCode, Reply, Request, Response};
use folders::{Folders, Opening};
use interim::{Interim, InterimAnswers};
use reports::Report;
use router::Router;
use serving::Reads;

/// A request, and the sender for its answer.
pub(crate) type Asked = (Call, Answer);
pub(crate) type Answer = oneshot::Sender<Result<Response, Problem>>;

/// The most inputs that are taken before the outputs are handled. One commit serves all of them.
const TURN: usize = 64;

/// A turn takes no more inputs after this time, or after a tenth of it if a client has asked.
const TURN_LIMIT: Duration = Duration::from_millis(250);

/// How often the core gets the time of the wall clock, which may jump.
const WALL_CLOCK_INTERVAL: Duration = Duration::from_secs(60);

/// Time limit for the answer to a sealed request. The DHT has a shorter one of its own.
const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit for ending sessions and for the last writes to disk together. The next start
/// completes what was not finished.
const END_LIMIT: Duration = Duration::from_secs(3);

/// The part of [`END_LIMIT`] for sending queued messages. Peers ask again for what they do not get.
const FLUSH_LIMIT: Duration = Duration::from_millis(1500);

/// Sends requests to a running node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Handle {
    asked: mpsc::Sender<Asked>,
    is_stop_asked: watch::Sender<bool>,
    interim: InterimAnswers,
    relay_counters: watch::Receiver<net::RelayCounters>,
    id: NodeId,
}

impl Handle {
    /// Returns the public key of this device, which `cosync id` prints.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the counts of the relay at the last [`Request::Net`].
    pub(crate) fn relay_counters(&self) -> net::RelayCounters {
        *self.relay_counters.borrow()
    }

    /// Sends a request to the node and waits for its answer.
    ///
    /// # Errors
    /// The [`Problem`] that the node returns, or [`ProblemCode::NotRunning`] if it has ended.
    pub async fn ask(&self, request: Request) -> Result<Reply, Problem> {
        self.call(request.into()).await?.into_reply().ok_or_else(crate::http::strange)
    }

    /// The same as [`Self::ask`], also for the requests that [`Request`] does not have.
    ///
    /// # Errors
    /// As for [`Self::ask`].
    pub async fn call(&self, call: Call) -> Result<Response, Problem> {
        let (sender, answer) = oneshot::channel();
        let gone =
            || Problem::new(ProblemCode::NotRunning, "cosync has ended.", "Start it again: `cosync up`.");
        if matches!(call, Call::Request(Request::Stop)) {
            self.is_stop_asked.send_replace(true);
        }
        let earlier = self.interim.clone().to((!interim::may_be_large(&call)).then(|| call.clone()));
        let present = async {
            self.asked.send((call, sender)).await.map_err(|_| gone())?;
            answer.await.unwrap_or_else(|_| Err(gone()))
        };
        tokio::select! {
            biased;
            result = present => result,
            response = earlier => Ok(response),
        }
    }

    /// Waits until any client has asked the node to stop, even if the node has not handled that
    /// request yet.
    pub async fn stop_asked(&self) {
        // This handle has a sender, so the channel is open.
        let _ = self.is_stop_asked.subscribe().wait_for(|is_asked| *is_asked).await;
    }
}

/// A node that is open and does not run yet.
///
/// ```no_run
/// # use {cs_daemon::{Driver, Home, Options}, cs_proto::api::Request};
/// # async fn example(home: Home) -> Result<(), cs_daemon::StartError> {
/// let (driver, node, _) = Driver::open(&home, Options::default(), Box::new(|_| {})).await?;
/// tokio::spawn(driver.run());
/// println!("{:?}", node.ask(Request::Status).await);
/// # Ok(()) }
/// ```
pub struct Driver {
    core: NodeCore<DirDisk>,
    /// `None` for a node in memory.
    home: Option<Home>,
    /// The runtime of the sockets, and of all tasks.
    runtime: tokio::runtime::Handle,
    tasks: JoinSet<()>,
    /// The threads that compute for the core.
    workers: Vec<JoinHandle<()>>,
    clock: Monotonic,
    endpoint: Endpoint,
    proxy: proxy::Proxy,
    events: Events,
    /// Requests that came while the node started.
    early: Vec<Asked>,
    asked: mpsc::Receiver<Asked>,
    folders: Folders,
    news: reports::Received,
    inbox: mpsc::UnboundedReceiver<Arrived>,
    inbox_sender: mpsc::UnboundedSender<Arrived>,
    sessions: BTreeMap<SessionId, (net::SessionId, NodeId)>,
    numbers: BTreeMap<net::SessionId, SessionId>,
    tokens: BTreeMap<u64, RpcToken>,
    answers: BTreeMap<CommandId, Answer>,
    waiting_reads: BTreeMap<NodeId, Reads<(SpaceId, Command)>>,
    /// The limits for content that this node sends.
    sending: Rates,
    compression: compression::Compression,
    interim: Interim,
    relay_counters: watch::Sender<net::RelayCounters>,
    lookout: lookout::Lookout,
    /// When the core next gets the time of the wall clock.
    wall_clock_at: Instant,
    lan: Option<lan::Link>,
    internet: internet::Internet,
    objects: objects::Objects,
    /// The public addresses that the user has named.
    external: Vec<IpAddr>,
    router: Router,
    names: Followed,
    next: u64,
    stopping: bool,
    log: Box<dyn FnMut(&Event) + Send>,
}

/// A result of a task of the driver.
enum Arrived {
    Rpc {
        rpc: u64,
        from: NodeId,
        answer: Option<Bytes>,
    },
    Lan(lan::Heard),
    /// What the system says about its network and its power.
    Conditions {
        is_metered: bool,
        is_on_battery: bool,
    },
    Worked(cs_engine::Worked),
    Store(u64, Result<cs_objects::Reply, cs_objects::Failure>),
    Internet(u64, cs_engine::InternetNews),
}

impl std::fmt::Debug for Driver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Driver").field("core", &self.core).finish_non_exhaustive()
    }
}

impl Driver {
    /// Sets the room for old versions in each folder. The default is a share of the free space.
    /// Call this before [`Driver::run`].
    pub fn set_kept_limit(&mut self, limit: KeptLimit) {
        self.folders.set_kept_limit(limit);
    }

    /// Sets the interval of full scans of each folder. With `None`, the default, it follows their
    /// cost and the folder's use. Call this before [`Driver::run`].
    pub fn set_scan_interval(&mut self, interval: Option<Duration>) {
        self.folders.scan_interval = interval;
    }

    /// Sets how often each folder reads all its files to find damage. `None` means 30 days, and
    /// [`Duration::MAX`] never. Call this before [`Driver::run`].
    pub fn set_scrub_interval(&mut self, interval: Option<Duration>) {
        self.folders.scrub_interval = interval;
    }

    /// Sets whether content may travel compressed, to and from this node. The default is true. Call
    /// this before [`Driver::run`].
    pub fn set_compression(&mut self, is_allowed: bool) {
        self.core.set_compression(is_allowed);
    }

    /// Sets the version of the program that members see in `cosync who`. Call this before
    /// [`Driver::run`].
    pub fn set_build(&mut self, name: &str) {
        self.core.set_build(name);
    }

    /// Looks these host names up again while the node runs, and uses their new addresses. The bootstrap nodes
    /// among them become hubs of the spaces that this device manages. Call this before [`Driver::run`].
    pub fn follow(&mut self, names: Vec<Named>) {
        let host = |named: &Named| match named.what {
            NamedKind::Bootstrap(id) => Some((id, named.host.clone())),
            NamedKind::Relay { .. } => None,
        };
        self.core.set_bootstrap_hosts(names.iter().filter_map(host).collect());
        self.names = Followed::new(names);
    }

    /// Sets the public addresses of this host, for when its interfaces do not have them. Peers use
    /// them to reach it and its relay. By default, the node uses the addresses that peers see.
    pub fn set_external(&mut self, external: Vec<IpAddr>) {
        self.endpoint.set_external(external.clone());
        self.external = external;
        self.announce_external();
    }

    /// Adds the public addresses to those that the node announces.
    fn announce_external(&mut self) {
        let Some(port) = lan::port(&self.endpoint) else { return };
        for ip in self.external.clone() {
            self.input(Input::AddressObserved { addr: SocketAddr::new(ip, port) });
        }
    }

    /// Sets whether this node acts as a hub for the members of its spaces. It does so only while it
    /// is publicly reachable. The default is false.
    pub fn serve_members(&mut self, is_willing: bool) {
        self.core.serve_members(is_willing);
    }

    /// Runs the node until it is asked to stop. Then ends its sessions and folders in an orderly
    /// way, within a few seconds. No port, task, thread or open file is left afterwards.
    ///
    /// The node computes and writes on a thread of its own, so other tasks do not wait for it. If the
    /// future is dropped, the node ends at once, and loses no confirmed change.
    ///
    /// # Errors
    /// [`StoreError`] if the store could not be read any more, which ended the node.
    pub async fn run(self) -> Result<(), StoreError> {
        aside("cosync-node", |dropped| {
            // This runtime has only the timers of the loop, which must work without the caller's.
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("the system has a few file descriptors").block_on(self.drive(dropped))
        })
        .await
    }

    async fn drive(mut self, mut dropped: Dropped) -> Result<(), StoreError> {
        self.turn(|it| {
            it.ask_for_conditions();
            std::mem::take(&mut it.early).into_iter().for_each(|asked| it.on_asked(asked));
        });
        while !self.stopping {
            let due = self.core.poll_timeout().and_then(|at| self.clock.instant(at));
            let due = due.into_iter().chain(self.folders.wake(std::time::Instant::now()));
            let due = due.map(Instant::from_std).chain(self.lookout.look_at(Instant::now()));
            let mut wake = due.fold(self.wall_clock_at, Instant::min);
            if let Some(interval) = self.backlog_interval() {
                wake = wake.min(Instant::now() + interval);
            }
            tokio::select! {
                biased;
                _ = &mut dropped => {
                    self.folders.close_all(self.news);
                    return Ok(());
                }
                Some(asked) = self.asked.recv() => self.turn(|it| it.on_asked(asked)),
                Some(event) = self.events.recv() => self.turn(|it| it.on_event(event)),
                Some((space, news)) = self.news.recv() => self.turn(|it| it.on_report(space, news)),
                Some(arrived) = self.inbox.recv() => self.turn(|it| it.on_arrived(arrived)),
                () = self.router.changed() => self.turn(|it| it.on_router()),
                moved = self.names.moved() => self.turn(|it| it.core.handle_moved(it.clock.now(), moved)),
                () = sleep_until(wake) => self.turn(|_| {}),
            }
        }
        self.end().await
    }

    /// Takes a first input and all others that are ready, and carries out the outputs.
    fn turn(&mut self, first: impl FnOnce(&mut Self)) {
        let runtime = self.runtime.clone();
        let _entered = runtime.enter();
        while self.tasks.try_join_next().is_some() {}
        self.run_core(self.core.may_take_long(), |it| {
            let waiting = it.answers.len();
            first(it);
            it.finish_turn(waiting);
        });
        self.interim.end();
    }

    /// Runs work of the core. If it `may_take_long`, `status` is answered until the end of the turn.
    fn run_core(&mut self, may_take_long: bool, work: impl FnOnce(&mut Self)) {
        if !may_take_long {
            return work(self);
        }
        self.interim.begin(|| self.core.interim_answers());
        work(self);
    }

    fn finish_turn(&mut self, waiting: usize) {
        self.give_up_abandoned();
        self.take_what_waits(waiting);
        if self.wall_clock_at <= Instant::now() {
            self.wall_clock_at = Instant::now() + WALL_CLOCK_INTERVAL;
            self.core.set_utc_offset(utc_offset_s());
            self.ask_for_conditions();
            self.look_at_network();
            self.input(Input::WallClock { unix_ms: unix_ms() });
            crate::system::trim_heap();
        }
        self.tell_time();
        self.core.handle_timeout(self.clock.now());
        self.read_for_those_who_caught_up();
        self.carry_out();
        self.look_for_alerts();
    }

    /// Ends sessions, folders and store at the same time. Requests that still wait get the answer
    /// that the node has ended.
    async fn end(self) -> Result<(), StoreError> {
        let Self { mut core, home, endpoint, events, mut router, folders, news, asked, answers, lan, .. } =
            self;
        let (mut tasks, mut internet, workers) = (self.tasks, self.internet, self.workers);
        // Drops the receivers. Otherwise the transport could wait for ever for room in its queue of
        // events.
        drop((asked, answers, events));
        let broken = core.broken();
        let farewell = async {
            if timeout(FLUSH_LIMIT, endpoint.shutdown()).await.is_err() {
                // The first call has dropped the queues, so this one only closes the sessions.
                endpoint.shutdown().await;
            }
        };
        let neighbours = async {
            if let Some(lan) = lan {
                lan.close().await;
            }
        };
        let network =
            async { tokio::join!(router.close(), neighbours, farewell, tasks.shutdown(), internet.close()) };
        let disk = aside("cosync-end", move |_| {
            core.keep_stamp(|| home.map(|home| home.renew_stamp()).unwrap_or_default());
            core.close();
            folders.close_all(news);
            workers.into_iter().for_each(|worker| drop(worker.join()));
        });
        // Does not wait longer for a slow disk or router: all confirmed changes are in the log.
        let _ = timeout(END_LIMIT, async { tokio::join!(network, disk) }).await;
        broken.map_or(Ok(()), Err)
    }

    /// Takes the other inputs that are ready, so that one commit serves all of them. `waiting` is the
    /// number of requests from earlier turns.
    fn take_what_waits(&mut self, waiting: usize) {
        let (began_at, mut limit) = (Instant::now(), TURN_LIMIT);
        for _ in 0..TURN {
            if self.answers.len() > waiting {
                limit = TURN_LIMIT / 10;
            }
            if let Ok(asked) = self.asked.try_recv() {
                self.on_asked(asked);
            } else if began_at.elapsed() > limit {
                return;
            } else if let Some(event) = self.events.try_recv() {
                self.on_event(event);
            } else if let Ok((space, news)) = self.news.try_recv() {
                self.on_report(space, news);
            } else if let Ok(arrived) = self.inbox.try_recv() {
                self.on_arrived(arrived);
            } else {
                return;
            }
        }
    }

    /// Reports a jump of the wall clock to the core, before any other input. Otherwise edits after
    /// the machine has slept would be dated too early.
    fn tell_time(&mut self) {
        if let Some(unix_ms) = self.clock.jumped() {
            // An error would blame a peer, and this input comes from no peer.
            let _ = self.core.handle_input(self.clock.now(), Input::WallClock { unix_ms });
        }
    }

    fn input(&mut self, input: Input<'_>) {
        // The wall clock comes each minute, and covers what only timers change.
        self.lookout.has_news |= matches!(input, Input::Message { .. } | Input::WallClock { .. });
        self.tell_time();
        // If a person should know of the fault, the core has reported it as an event.
        let _ = self.core.handle_input(self.clock.now(), input);
    }

    fn on_report(&mut self, space: cs_identity::SpaceId, news: Report) {
        self.lookout.has_news |= !matches!(news, Report::Idle { .. });
        match news {
            Report::Event(event) => self.core.handle_folder(self.clock.now(), space, event),
            Report::Scanned(answer) => {
                drop(answer.send(Ok(Reply::Done { message: "The folder was scanned.".into() }.into())))
            }
            Report::Idle { until } => self.folders.note_idle(space, until),
            Report::Receipt(taken) => drop(taken),
            Report::Notice { text, is_watched } => self.core.set_folder_notice(&space, text, is_watched),
        }
    }

    fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    fn on_arrived(&mut self, arrived: Arrived) {
        match arrived {
            Arrived::Rpc { rpc, from, answer: Some(bytes) } => {
                self.input(Input::RpcResponse { rpc, from, bytes: &bytes });
            }
            Arrived::Rpc { rpc, answer: None, .. } => self.input(Input::RpcFailed { rpc }),
            Arrived::Lan(lan::Heard { peer, addrs, codes }) => {
                self.input(Input::LanPeer { peer, addrs, codes })
            }
            Arrived::Store(number, result) => {
                self.tell_time();
                self.lookout.has_news = true;
                self.core.handle_store(self.clock.now(), number, result);
            }
            Arrived::Worked(worked) => {
                self.lookout.has_news = true;
                self.core.handle_worked(self.clock.now(), worked);
            }
            Arrived::Internet(meeting, news) => self.core.handle_internet(self.clock.now(), meeting, news),
            Arrived::Conditions { is_metered, is_on_battery } => {
                self.core.set_metered(is_metered);
                self.core.set_on_battery(is_on_battery);
            }
        }
    }

    fn on_event(&mut self, event: net::Event) {
        match event {
            net::Event::Up { session, peer, addr, exporter, dialled } => {
                let number = self.number();
                self.sessions.insert(number, (session, peer));
                self.numbers.insert(session, number);
                self.input(Input::SessionUp { session: number, peer, addr, exporter });
                if dialled.is_none() && self.is_visit(session, addr) {
                    self.core.handle_visit(self.clock.now());
                }
            }
            net::Event::Message { session, bytes, .. } => {
                let Some(number) = self.numbers.get(&session).copied() else { return };
                let Some((_, peer)) = self.sessions.get(&number).copied() else { return };
                self.input(Input::Message { session: number, peer, bytes: &bytes });
            }
            net::Event::Down { session, peer, .. } => {
                let Some(number) = self.numbers.remove(&session) else { return };
                self.sessions.remove(&number);
                self.input(Input::SessionDown { session: number, peer });
            }
            // The peer has connected first. `Up` reports its session.
            net::Event::DialFailed { why: DialFault::AlreadyUp(_), .. } => {}
            net::Event::DialFailed { peer, .. } => {
                self.names.not_reached(&peer);
                self.input(Input::DialFailed { peer });
            }
            net::Event::Request { from, addr, bytes, token } => {
                let number = self.number();
                self.tokens.insert(number, token);
                self.input(Input::RpcRequest { from, addr, bytes: &bytes, token: number });
                // The core answers such a request within this call, or not at all.
                self.carry_out();
                self.tokens.remove(&number);
            }
            net::Event::AddressObserved { addr } => {
                if self.endpoint.is_outside(addr.ip()) {
                    self.router.observed(addr.ip());
                }
                self.input(Input::AddressObserved { addr });
            }
            net::Event::NatChanged(report) => {
                self.names.relays_are(&report);
                self.look_at_network();
            }
            net::Event::NetworkChanged => {
                self.names.look_again();
                self.router.network_changed();
                self.lan.iter().for_each(lan::Link::network_changed);
                self.ask_for_conditions();
                let addrs = self.endpoint.reachable_addrs();
                self.input(Input::NetworkChanged { addrs });
                self.announce_external();
            }
            _ => {}
        }
    }

    /// Whether a session that this node did not dial shows that the internet can reach it.
    fn is_visit(&self, session: net::SessionId, from: std::net::SocketAddr) -> bool {
        let is_unaided = |path: &net::PathReport| matches!(path.how, net::How::Accepted | net::How::Mapped);
        from.is_ipv4()
            && cs_transport::mapping::is_global(from.ip())
            && (!self.router.is_between() || !self.router.mapped().is_empty())
            && self.endpoint.paths(session).first().is_some_and(is_unaided)
    }

    fn on_router(&mut self) {
        self.endpoint.set_mapped(self.router.mapped());
        self.look_at_network();
    }

    /// Gives the core what the transport knows about the network.
    fn look_at_network(&mut self) {
        let paths =
            self.sessions.iter().map(|(number, (session, _))| (*number, self.endpoint.paths(*session)));
        let tried = self.core.peers_of_interest().into_iter().map(|peer| (peer, self.endpoint.tried(peer)));
        let network = Network {
            nat: self.endpoint.nat(),
            mapping: self.router.mapping(),
            paths: paths.collect(),
            tried: tried.collect(),
        };
        self.core
            .set_parked(self.numbers.keys().filter(|session| self.endpoint.is_parked(**session)).count());
        self.input(Input::Network(Box::new(network)));
    }

    fn carry_out(&mut self) {
        if self.core.is_stamp_due() {
            self.core.keep_stamp(|| self.home.as_ref().map(Home::renew_stamp).unwrap_or_default());
        }
        while let Some(effect) = self.core.poll_effect() {
            match effect {
                Effect::Output(output) => self.carry_out_one(output),
                Effect::Work(work) => {
                    let inbox = self.inbox_sender.clone();
                    self.workers.retain(|worker| !worker.is_finished());
                    self.workers
                        .push(std::thread::spawn(move || drop(inbox.send(Arrived::Worked(work.run())))));
                }
                Effect::Folder { space, command } => self.tell_folder(space, command),
                Effect::SendCompressible { session, bytes } => {
                    let bytes = self.compression.compress(bytes);
                    self.carry_out_one(Output::Send { session, lane: Lane::Bulk, bytes });
                }
                Effect::Store(asked) => {
                    let (task, inbox) = (self.objects.begin(*asked), self.inbox_sender.clone());
                    self.tasks.spawn(async move { drop(inbox.send(task.await)) });
                }
                Effect::Internet(step) => self.internet.carry_out(step, &self.endpoint, &self.inbox_sender),
                Effect::Response { id, result } => self.answer(id, result),
                _ => {}
            }
        }
        match self.core.take_served() {
            Some(_) if self.core.serves_all() => self.endpoint.relay_for_all(),
            Some(members) => self.endpoint.relay_for(members),
            None => {}
        }
        if let Some(hubs) = self.core.take_hub_hosts() {
            self.names.set_hubs(hubs);
        }
        self.obey_limits();
    }

    fn carry_out_one(&mut self, output: Output) {
        match output {
            Output::Dial { peer, addrs, via } => {
                self.endpoint.dial(peer, addrs, via);
            }
            Output::Relays { relays } => self.endpoint.set_relays(relays),
            Output::Send { session, lane, bytes } => {
                if let Some((session, _)) = self.sessions.get(&session) {
                    // Sending fails if the session has ended. The event `Down` reports that.
                    let _ = self.endpoint.send(*session, lane, bytes.into());
                }
            }
            Output::Close { session } => {
                if let Some((session, _)) = self.sessions.get(&session) {
                    self.endpoint.close(*session, 1);
                }
            }
            Output::Rpc { rpc, to, addr, bytes } => self.send_rpc(rpc, to, addr, bytes.into()),
            Output::RpcReply { token, bytes } => {
                if let Some(token) = self.tokens.remove(&token) {
                    self.endpoint.reply(token, bytes.into());
                }
            }
            Output::Announce { codes } => {
                if let Some(lan) = &self.lan {
                    lan.announce(codes);
                }
            }
            Output::SearchLan => {
                if let Some(lan) = &self.lan {
                    lan.search();
                }
            }
            Output::OpenFolder { space, dir, chunk_key, create } => {
                let is_known = self.core.has_joined_folder(&space);
                let opening = Opening { device: self.core.id(), space, dir, chunk_key, create, is_known };
                if let Err(error) = self.folders.open(opening) {
                    let event = cs_folder::Event::Failed {
                        why: format!("cannot start a thread for the folder: {error}"),
                    };
                    self.core.handle_folder(self.clock.now(), space, event);
                }
            }
            Output::Folder { space, command } => self.tell_folder(space, command.into()),
            Output::CloseFolder { space } => self.folders.close(&space),
            Output::Answer { id, result } => self.answer(id, result.map(Response::from)),
            Output::Event(event) => {
                self.lookout.has_news = true;
                (self.log)(&event);
            }
            Output::Stop => self.stopping = true,
        }
    }

    fn send_rpc(&mut self, rpc: u64, to: NodeId, addr: SocketAddr, request: Bytes) {
        let (endpoint, inbox) = (self.endpoint.clone(), self.inbox_sender.clone());
        self.tasks.spawn(async move {
            let answer_max = cs_engine::longest_answer(&request);
            let answer = endpoint.rpc_within(to, addr, request, answer_max, RPC_TIMEOUT).await.ok();
            let _ = inbox.send(Arrived::Rpc { rpc, from: to, answer });
        });
    }
}

pub(crate) fn random() -> [u8; 32] {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the operating system has random bytes");
    bytes
}
