//! Starts a node: opens its state directory and its sockets, and reads its history.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::{NodeId, SecretKey};
use cs_store::{DirDisk, Recovery, Store, StoreError};
use cs_transport::net::{BindError, Endpoint, Events, Rates};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout_at};

use super::clock::Monotonic;
use super::folders::Folders;
use super::interim::Interim;
use super::router::Router;
use super::store::{open_store, settle_in};
use super::{Arrived, Asked, Driver, Handle, Options, lan, random, sockets, unix_ms};
use crate::home::Home;
use crate::names::Followed;
use cs_engine::{Event, NodeCore, Overview};
use cs_proto::api::{API_VERSION, Call, MassOverwrites, OverwritesQuery, Reply, Request, Response, Status};

/// The most requests that wait for the core.
const REQUESTS: usize = 64;

/// The most reports from folders that wait for the core. With more, the folder's thread waits.
const NEWS: usize = 64;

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
    options: Options,
    began_at: Instant,
    store: Store<DirDisk>,
    recovery: Recovery,
    secret: SecretKey,
    endpoint: Endpoint,
    events: Events,
    asked: mpsc::Receiver<Asked>,
    interim: Interim,
}

impl Starting {
    /// Locks the state directory, and opens the sockets.
    ///
    /// # Errors
    /// The same as [`Driver::open`].
    pub async fn new(home: &Home, options: Options) -> Result<(Self, Handle), StartError> {
        let began_at = Instant::now();
        let unusable = |error| StartError::Home(home.path().display().to_string(), error);
        home.create().map_err(unusable)?;
        let (store, recovery) = open_store(home, options.salvage)?;
        let secret = home.secret().map_err(unusable)?;
        let (endpoint, events) = sockets::bind(&secret, &options).await.map_err(StartError::Bind)?;
        let (sender, asked) = mpsc::channel(REQUESTS);
        let interim = Interim::default();
        let handle = Handle {
            asked: sender,
            interim: interim.answers(),
            is_stop_asked: watch::Sender::new(false),
            id: secret.node_id(),
        };
        let home = home.clone();
        Ok((
            Self { home, options, began_at, store, recovery, secret, endpoint, events, asked, interim },
            handle,
        ))
    }

    /// Reads the history. If that is slow, [`Request::Status`] gets the last stored figures, with the
    /// state `Scanning`. The requests for pauses, limits and this device get stored answers too. All
    /// others wait for [`Driver::run`]. `log` receives all events.
    ///
    /// # Errors
    /// [`StartError::Broken`].
    pub async fn finish(self, log: Box<dyn FnMut(&Event) + Send>) -> Result<(Driver, Recovery), StartError> {
        let Self { home, options, began_at, store, recovery, secret, endpoint, events, mut asked, interim } =
            self;
        let (clock, addrs) = (Monotonic::start(), endpoint.reachable_addrs());
        let bound = if options.no_port_mapping { Vec::new() } else { endpoint.local_addrs() };
        let router = Router::of(&addrs, &bound);
        let answers = last_answers(&store, secret.node_id(), &addrs);
        let config = config_of(&options, addrs, router.is_between(), &recovery);
        let now = clock.now();
        let load = move || NodeCore::new(config, secret, store, now, Box::new(random));
        let (mut core, early) = match answers {
            Some(answers) => load_slowly(load, &answers, began_at, &mut asked).await,
            None => (load(), Vec::new()),
        };
        core.set_index_state(recovery.index);
        core.set_on_lan(options.lan);
        core.set_internet(super::bittorrent::IS_BUILT);
        settle_in(&mut core, &home)?;
        let (news_sender, news) = mpsc::channel(NEWS);
        let (inbox_sender, inbox) = mpsc::unbounded_channel();
        let lan = options.lan.then(|| {
            let heard = inbox_sender.clone();
            let tell = move |peer| heard.send(Arrived::Lan(peer)).is_ok();
            lan::spawn(core.id(), lan::port(&endpoint), tell)
        });
        let driver = Driver {
            core,
            folders: Folders::new(home.clone(), news_sender),
            home,
            clock,
            endpoint,
            events,
            early,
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
            wall_clock_at: Instant::now() + super::WALL_CLOCK_INTERVAL,
            lan,
            internet: Default::default(),
            external: Vec::new(),
            router,
            names: Followed::default(),
            next: 0,
            stopping: false,
            log,
        };
        Ok((driver, recovery))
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
    let (mut loading, mut early) = (tokio::task::spawn_blocking(load), Vec::new());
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
                None => early.push((call, answer)),
            },
        }
    }
    match loaded.expect("the loop has ended") {
        Ok(core) => (core, early),
        Err(failure) => std::panic::resume_unwind(failure.into_panic()),
    }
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
