//! Starts a node: opens its state directory and its sockets, and reads its history.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::{NodeId, SecretKey};
use cs_store::{DirDisk, Recovery, Store, StoreError};
use cs_transport::net::{BindError, Endpoint, Events, Rates};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout_at};

use super::aside::aside;
use super::clock::{Monotonic, utc_offset_s};
use super::folders::Folders;
use super::interim::Interim;
use super::reports::Received;
use super::router::Router;
use super::store::{open_store, settle_in};
use super::{Arrived, Asked, Driver, Handle, Options, lan, random, sockets, unix_ms};
use crate::home::Home;
use crate::names::Followed;
use cs_engine::{Event, NodeCore, Overview};
use cs_proto::api::{
    API_VERSION, Backups, BackupsQuery, Call, MassOverwrites, OverwritesQuery, Reply, Request, Response,
    Status,
};
use tokio::task::JoinSet;

/// The key in the store that marks a device which has listened on the documented port.
const HAS_PORT: &[u8] = b"has-port";

/// The most requests that wait for the core.
const REQUESTS: usize = 64;

/// If a start takes longer than this, `status` gets the figures from before the start.
const PATIENCE: Duration = Duration::from_millis(300);

/// Why a node does not start. The data in the state directory is kept.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// Another node uses this state directory.
    #[error("another cosync already uses the state directory {0}")]
    Locked(String),
    /// This state directory cannot be used.
    #[error("the state directory {0} cannot be used: {1}")]
    Home(String, std::io::Error),
    /// The store is damaged.
    #[error("{0}")]
    Store(cs_store::OpenError),
    /// The store opened, but cannot be read.
    #[error("{0}")]
    Broken(StoreError),
    /// No socket could be opened.
    #[error("cannot listen: {0}")]
    Bind(BindError),
}

impl Driver {
    /// Opens the state directory and the sockets. `log` receives all events.
    ///
    /// # Errors
    /// [`StartError`], for example if another node uses the state directory.
    pub async fn open(
        home: &Home,
        options: Options,
        log: Box<dyn FnMut(&Event) + Send>,
    ) -> Result<(Self, Handle, Recovery), StartError> {
        let (starting, handle) = Starting::new(home, options).await?;
        let (driver, recovery) = starting.finish(log).await?;
        Ok((driver, handle, recovery))
    }
}

/// A node that has its state directory and its sockets, and has not read its history yet. That takes
/// seconds in a large space. Use this instead of [`Driver::open`] to take requests meanwhile.
#[derive(Debug)]
pub struct Starting {
    home: Home,
    began_at: Instant,
    store: Store<DirDisk>,
    recovery: Recovery,
    secret: SecretKey,
    parts: Parts,
}

impl Starting {
    /// Locks the state directory, and opens the sockets.
    ///
    /// # Errors
    /// The same as [`Driver::open`].
    pub async fn new(home: &Home, options: Options) -> Result<(Self, Handle), StartError> {
        let began_at = Instant::now();
        let (own, is_salvaged) = (home.clone(), options.salvage);
        let open = move |_| {
            let unusable = |error| StartError::Home(own.path().display().to_string(), error);
            own.create().map_err(unusable)?;
            Ok((open_store(&own, is_salvaged)?, own.secret().map_err(unusable)?))
        };
        let ((mut store, recovery), secret) = aside("cosync-start", open).await?;
        // A device with spaces keeps its port, since other devices and firewalls know it.
        let has_port = store.local(HAS_PORT).is_ok_and(|it| it.is_some());
        let is_new = store.spaces().next().is_none();
        let first_port = (has_port || is_new).then_some(sockets::PORT);
        let (parts, handle) = Parts::bind(&secret, options, first_port).await?;
        if !has_port && lan::port(&parts.endpoint) == Some(sockets::PORT) {
            // If this is lost, the next start takes another port.
            let _ = store.put_local(HAS_PORT, &[1]);
        }
        Ok((Self { home: home.clone(), began_at, store, recovery, secret, parts }, handle))
    }

    /// Reads the history. If that is slow, [`Request::Status`] gets the last stored figures, with the
    /// state `Scanning`. The requests for pauses, limits and this device get stored answers too. All
    /// others wait for [`Driver::run`]. `log` receives all events.
    ///
    /// # Errors
    /// [`StartError::Broken`].
    pub async fn finish(self, log: Box<dyn FnMut(&Event) + Send>) -> Result<(Driver, Recovery), StartError> {
        let Self { home, began_at, store, recovery, secret, mut parts } = self;
        let (config, clock, router) = parts.prepare(&recovery);
        let answers = last_answers(&store, secret.node_id(), &config.addrs);
        let now = clock.now();
        let load = move || NodeCore::new(config, secret, store, now, Box::new(random));
        let (mut core, early) = match answers {
            Some(answers) => load_slowly(load, &answers, began_at, &mut parts.asked).await,
            None => (aside("cosync-start", |_| load()).await, Vec::new()),
        };
        core.set_index_state(recovery.index);
        settle_in(&mut core, &home)?;
        let driver = parts.into_driver((core, clock, router), Some(home.clone()), Folders::new(home), log);
        Ok((Driver { early, ..driver }, recovery))
    }
}

/// The sockets of a node, and the queue of its requests.
#[derive(Debug)]
pub(super) struct Parts {
    options: Options,
    endpoint: Endpoint,
    events: Events,
    asked: mpsc::Receiver<Asked>,
    interim: Interim,
    relay_counters: watch::Sender<cs_transport::net::RelayCounters>,
}

impl Parts {
    pub(super) async fn bind(
        secret: &SecretKey,
        options: Options,
        first_port: Option<u16>,
    ) -> Result<(Self, Handle), StartError> {
        let (endpoint, events) =
            sockets::bind(secret, &options, first_port).await.map_err(StartError::Bind)?;
        let ((sender, asked), interim) = (mpsc::channel(REQUESTS), Interim::default());
        let is_stop_asked = watch::Sender::new(false);
        let relay_counters = watch::Sender::default();
        let handle = Handle {
            asked: sender,
            relay_counters: relay_counters.subscribe(),
            interim: interim.answers(),
            is_stop_asked,
            id: secret.node_id(),
        };
        Ok((Self { options, endpoint, events, asked, interim, relay_counters }, handle))
    }

    /// Starts the clock, asks the router for a port, and returns the settings of the core.
    pub(super) fn prepare(&self, recovery: &Recovery) -> (cs_engine::Config, Monotonic, Router) {
        let (clock, addrs) = (Monotonic::start(), self.endpoint.reachable_addrs());
        let bound = if self.options.no_port_mapping { Vec::new() } else { self.endpoint.local_addrs() };
        let router = Router::of(&addrs, &bound);
        let is_hidden = !addrs.iter().all(|addr| addr.ip().is_loopback());
        (config_of(&self.options, addrs, is_hidden, recovery), clock, router)
    }

    pub(super) fn into_driver(
        self,
        (mut core, clock, router): (NodeCore<DirDisk>, Monotonic, Router),
        home: Option<Home>,
        (folders, news): (Folders, Received),
        log: Box<dyn FnMut(&Event) + Send>,
    ) -> Driver {
        let Self { options, endpoint, events, asked, interim, relay_counters } = self;
        core.set_name(&crate::system::host_name());
        core.set_utc_offset(utc_offset_s());
        core.set_on_lan(options.lan);
        core.set_internet(super::bittorrent::IS_BUILT);
        let (inbox_sender, inbox) = mpsc::unbounded_channel();
        let lan = options.lan.then(|| {
            let heard = inbox_sender.clone();
            let tell = move |peer| heard.send(Arrived::Lan(peer)).is_ok();
            lan::spawn(core.id(), lan::port(&endpoint), tell)
        });
        Driver {
            core,
            home,
            runtime: tokio::runtime::Handle::current(),
            tasks: JoinSet::new(),
            workers: Vec::new(),
            folders,
            clock,
            proxy: super::proxy::Proxy::of(&endpoint),
            endpoint,
            events,
            early: Vec::new(),
            asked,
            news,
            inbox,
            inbox_sender,
            sessions: BTreeMap::new(),
            numbers: BTreeMap::new(),
            tokens: BTreeMap::new(),
            answers: BTreeMap::new(),
            waiting_reads: BTreeMap::new(),
            sending: Rates::default(),
            compression: Default::default(),
            interim,
            relay_counters,
            lookout: Default::default(),
            wall_clock_at: Instant::now() + super::WALL_CLOCK_INTERVAL,
            lan,
            internet: Default::default(),
            objects: Default::default(),
            external: Vec::new(),
            router,
            names: Followed::default(),
            next: 0,
            stopping: false,
            log,
        }
    }
}

fn config_of(
    options: &Options,
    addrs: Vec<SocketAddr>,
    is_hidden: bool,
    recovery: &Recovery,
) -> cs_engine::Config {
    let contact = |(id, addr): &(NodeId, SocketAddr)| Contact { id: *id, addrs: vec![*addr] };
    cs_engine::Config {
        is_hidden,
        addrs,
        bootstrap: options.bootstrap.iter().map(contact).collect(),
        is_bootstrap: options.is_bootstrap,
        is_hub: options.is_hub,
        relays: options.relays.clone(),
        lost_statements: !recovery.damage.is_empty(),
        unix_ms: unix_ms(),
    }
}

/// Returns the answers of a node that starts. `None` if its history is short.
fn last_answers(store: &Store<DirDisk>, id: NodeId, addrs: &[SocketAddr]) -> Option<Vec<(Request, Reply)>> {
    let Overview { spaces, mut answers, .. } = Overview::read(store)?;
    let status = Status {
        spaces,
        version: API_VERSION,
        node: id.to_string(),
        listen: addrs.iter().map(ToString::to_string).collect(),
        peers: Vec::new(),
        dht_contacts: 0,
        joining: Vec::new(),
    };
    answers.push((Request::Status, Reply::Status(status)));
    Some(answers)
}

/// Runs `load` on another thread, and meanwhile answers the requests in `answers`. Also returns the
/// other requests that came.
async fn load_slowly<T: Send + 'static>(
    load: impl FnOnce() -> T + Send + 'static,
    answers: &[(Request, Reply)],
    began_at: Instant,
    asked: &mut mpsc::Receiver<Asked>,
) -> (T, Vec<Asked>) {
    let (mut loading, mut early) = (pin!(aside("cosync-start", |_| load())), Vec::new());
    let mut loaded = timeout_at(began_at + PATIENCE, &mut loading).await.ok();
    let known =
        |call: &Call| answers.iter().find(|(known, _)| matches!(call, Call::Request(it) if it == known));
    while loaded.is_none() {
        tokio::select! {
            ended = &mut loading => loaded = Some(ended),
            Some((call, answer)) = asked.recv() => match known(&call) {
                Some((_, reply)) => drop(answer.send(Ok(reply.clone().into()))),
                // They are not known yet, and `cosync status` must not wait for them.
                None if call == Call::Overwrites(OverwritesQuery::default()) => {
                    drop(answer.send(Ok(Response::Overwrites(MassOverwrites::default()))));
                }
                None if call == Call::Backups(BackupsQuery::default()) => {
                    drop(answer.send(Ok(Response::Backups(Backups::default()))));
                }
                None => match (&call, known(&Request::Status.into())) {
                    (Call::Conditions, Some((_, Reply::Status(status)))) => {
                        drop(answer.send(Ok(Response::Conditions(status.clone().into()))));
                    }
                    _ => early.push((call, answer)),
                },
            },
        }
    }
    (loaded.expect("the loop has ended"), early)
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn status_is_answered_during_a_slow_start_and_other_requests_wait() {
        let known = Reply::Done { message: "as before".into() };
        let (sender, mut asked) = mpsc::channel(2);
        let ((stop, _stopped), (answer, answered)) = (oneshot::channel(), oneshot::channel());
        sender.send((Request::Stop.into(), stop)).await.unwrap();
        sender.send((Request::Status.into(), answer)).await.unwrap();
        // The load ends only after the answer.
        let load = move || answered.blocking_recv().unwrap();
        let (reply, early) =
            load_slowly(load, &[(Request::Status, known.clone())], Instant::now(), &mut asked).await;
        assert_eq!(reply, Ok(known.into()));
        assert!(matches!(early[..], [(Call::Request(Request::Stop), _)]));
    }
}
