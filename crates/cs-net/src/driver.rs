//! The task that owns all others of a node. It handles the transport's events, and closes the node.

use core::time::Duration;
use std::sync::{Arc, Mutex};

use cs_dht::ProviderRecord;
use cs_identity::{NodeId, SecretKey, Signed};
use cs_transport::net::{Endpoint, Event, Events, Via};
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use crate::directory::Directory;
use crate::net::{Shared, lock};
use crate::stream::{self, Channel, Listeners};
use crate::topic::rendezvous::TURNS;
use crate::{Net, Ticket, connect};

/// Interval at which idle sessions are closed, and the published ticket is checked.
const UPKEEP: Duration = Duration::from_secs(30);
/// How long a close waits until peers have acknowledged the data of streams.
const FLUSH: Duration = Duration::from_secs(10);

pub(crate) enum Command {
    /// Looks up a node's ticket in the DHT.
    Find(NodeId, oneshot::Sender<Ticket>),
    /// Publishes a record in the DHT. The answer comes only if a peer has stored it.
    Provide(Box<Signed<ProviderRecord>>, oneshot::Sender<()>),
    /// Looks up the records under a key of the DHT.
    Providers([u8; 32], oneshot::Sender<Vec<Signed<ProviderRecord>>>),
    /// Runs a task that a close need not wait for.
    Chore(BoxFuture<'static, ()>),
    /// Runs a topic. It ends when the node closes, and returns whether all was delivered.
    Topic(BoxFuture<'static, bool>),
}

struct Driver {
    shared: Arc<Shared>,
    events: Events,
    commands: mpsc::UnboundedReceiver<Command>,
    directory: Directory,
    topics: JoinSet<bool>,
    /// Tasks that a close need not wait for.
    chores: JoinSet<()>,
    is_delivered: bool,
}

/// Starts the tasks of a node. `is_public`: whether others are known to reach it directly.
pub(crate) fn start(
    endpoint: Endpoint,
    events: Events,
    key: SecretKey,
    homes: Vec<Via>,
    is_public: bool,
    seed: [u8; 32],
) -> Net {
    let (sender, commands) = mpsc::unbounded_channel();
    let (closing, sessions, listeners) = (watch::Sender::new(false), Mutex::default(), Mutex::default());
    let shared = Arc::new(Shared {
        endpoint,
        key,
        homes,
        commands: sender,
        closing,
        sessions,
        listeners,
        rendezvous_turns: Semaphore::new(TURNS),
    });
    let mut chores = JoinSet::new();
    for home in shared.homes.clone() {
        let shared = shared.clone();
        chores.spawn(async move { connect::stay_connected(&shared, home).await });
    }
    let (directory, topics) = (Directory::new(shared.clone(), is_public, seed), JoinSet::new());
    let driver =
        Driver { shared: shared.clone(), events, commands, directory, topics, chores, is_delivered: true };
    let ((alive, close), (result, outcome)) = (mpsc::channel(1), watch::channel(false));
    tokio::spawn(async move { result.send_replace(driver.run(close).await) });
    Net { shared, alive, outcome }
}

impl Driver {
    /// Runs the node, and closes it. Returns whether all was delivered.
    async fn run(mut self, mut close: mpsc::Receiver<()>) -> bool {
        let mut upkeep = interval_at(Instant::now() + UPKEEP, UPKEEP);
        upkeep.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut is_closing = false;
        // A topic that closes may still have to reach its first neighbour.
        while !(is_closing && self.topics.is_empty() && self.commands.is_empty()) {
            tokio::select! {
                _ = close.recv(), if !is_closing => {
                    is_closing = true;
                    self.shared.closing.send_replace(true);
                    *lock(&self.shared.listeners) = Listeners::default();
                }
                Some(event) = self.events.recv() => self.handle(event),
                Some(command) = self.commands.recv() => match command {
                    Command::Find(id, found) => self.directory.find(id, found),
                    Command::Provide(record, stored) => self.directory.provide(*record, stored),
                    Command::Providers(key, found) => self.directory.find_providers(key, found),
                    Command::Chore(chore) => drop(self.chores.spawn(chore)),
                    Command::Topic(topic) => drop(self.topics.spawn(topic)),
                },
                Some(ended) = self.topics.join_next() => self.is_delivered &= matches!(ended, Ok(true)),
                Some(_) = self.chores.join_next() => {}
                () = self.directory.turn() => {}
                _ = upkeep.tick() => self.keep_up(),
            }
        }
        let Self { shared, events, commands, mut chores, is_delivered, .. } = self;
        // Streams that were not answered yet are of no use, and must not delay the shutdown.
        drop((events, commands));
        chores.shutdown().await;
        shared.endpoint.shutdown_within(FLUSH).await.is_ok() && is_delivered
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Up { session, peer, addr, dialled, .. } => {
                lock(&self.shared.sessions).up(peer, session, addr, dialled.is_some());
                self.directory.introduce(peer, addr);
            }
            Event::Down { session, peer, .. } => lock(&self.shared.sessions).down(&peer, session),
            Event::DialFailed { dial, peer, .. } => lock(&self.shared.sessions).dial_failed(peer, dial),
            Event::Stream { peer, stream, .. } => {
                let (shared, lease) = (self.shared.clone(), lock(&self.shared.sessions).lease(&peer));
                self.chores.spawn(async move {
                    stream::answer(&shared, Channel { stream, peer, _lease: lease }).await
                });
            }
            Event::Request { from, addr, bytes, token } => self.directory.serve(from, addr, &bytes, token),
            Event::NatChanged(nat) => self.directory.nat_changed(&nat),
            Event::NetworkChanged => self.directory.network_changed(),
            _ => {}
        }
    }

    fn keep_up(&mut self) {
        self.directory.refresh();
        for session in lock(&self.shared.sessions).take_idle() {
            let endpoint = self.shared.endpoint.clone();
            self.chores.spawn(async move { drop(endpoint.close_within(session, 0, UPKEEP).await) });
        }
    }
}
