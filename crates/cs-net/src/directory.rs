//! Runs the DHT: publishes this node's ticket and the records of its topics, and finds those of others.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use cs_dht::{
    Config, Contact, Dht, Event, Input, Key, LookupId, Mode, MutableValue, Output, ProviderRecord, RpcId,
};
use cs_identity::{NodeId, Signed};
use cs_transport::net::{NatMapping, NatReport, RpcToken};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use crate::Ticket;
use crate::net::Shared;

/// Distinguishes a node's ticket from its other values.
const SALT: &[u8] = b"cs-net ticket";
/// Time limit of a request. The DHT takes no later answers.
const REQUEST: Duration = Duration::from_secs(5);
/// The most records of topics that a node publishes. Nodes of the DHT hold 256 records for a subnet,
/// and tickets must still fit.
const TOPIC_RECORDS: usize = 64;

/// A request, the peer that was asked, and its answer if one came.
type Answered = (RpcId, NodeId, Option<Vec<u8>>);

pub(crate) struct Directory {
    shared: Arc<Shared>,
    dht: Dht,
    started: Instant,
    /// Whether the node answers requests, whatever it learns about its NAT.
    is_public: bool,
    requests: FuturesUnordered<BoxFuture<'static, Answered>>,
    lookups: BTreeMap<LookupId, (NodeId, oneshot::Sender<Ticket>)>,
    stores: BTreeMap<LookupId, oneshot::Sender<()>>,
    provider_lookups: BTreeMap<LookupId, oneshot::Sender<Vec<Signed<ProviderRecord>>>>,
    /// The ticket that is published. `None` if its record expires.
    published: Option<Ticket>,
    seq: u64,
}

impl Directory {
    pub(crate) fn new(shared: Arc<Shared>, is_public: bool, seed: [u8; 32]) -> Self {
        let mut config = Config::new(unix_ms());
        config.mode = if is_public { Mode::Server } else { Mode::Client };
        config.publications_max = 1 + TOPIC_RECORDS;
        let me = shared.endpoint.node_id();
        let mut dht = Dht::new(config, me, Duration::ZERO, seed).expect("the default settings are valid");
        if !shared.homes.is_empty() {
            let homes = shared.homes.iter().map(|home| Contact { id: home.node, addrs: home.addrs.clone() });
            dht.bootstrap(Duration::ZERO, homes.collect());
        }
        let (started, requests, lookups) = (Instant::now(), FuturesUnordered::new(), BTreeMap::new());
        let mut directory = Self {
            shared,
            dht,
            started,
            is_public,
            requests,
            lookups,
            stores: BTreeMap::new(),
            provider_lookups: BTreeMap::new(),
            published: None,
            seq: 0,
        };
        directory.refresh();
        directory
    }

    /// Waits for an answer or a deadline, and handles it. It is safe to cancel.
    pub(crate) async fn turn(&mut self) {
        self.carry_out(None);
        let due = self.dht.poll_timeout().map(|at| self.started + at);
        tokio::select! {
            Some((rpc, from, answer)) = self.requests.next() => {
                let input = answer.as_ref().map_or(Input::Failed { rpc }, |bytes| Input::Response { rpc, from, bytes });
                // An invalid answer counts as none.
                let _ = self.dht.handle_input(self.started.elapsed(), input);
            }
            () = sleep_until(due.unwrap_or(self.started)), if due.is_some() => {
                self.dht.handle_timeout(self.started.elapsed());
            }
            else => core::future::pending().await,
        }
    }

    /// Looks up a node. If it has no ticket in the DHT, `found` is dropped.
    pub(crate) fn find(&mut self, id: NodeId, found: oneshot::Sender<Ticket>) {
        if let Ok(lookup) = self.dht.get(self.started.elapsed(), &id, SALT) {
            self.lookups.insert(lookup, (id, found));
        }
    }

    pub(crate) fn provide(&mut self, record: Signed<ProviderRecord>, stored: oneshot::Sender<()>) {
        if let Ok(lookup) = self.dht.provide(self.started.elapsed(), record) {
            self.stores.insert(lookup, stored);
        }
    }

    pub(crate) fn find_providers(
        &mut self,
        key: [u8; 32],
        found: oneshot::Sender<Vec<Signed<ProviderRecord>>>,
    ) {
        match self.dht.find_providers(self.started.elapsed(), key) {
            Ok(lookup) => drop(self.provider_lookups.insert(lookup, found)),
            Err(_) => drop(found.send(self.dht.providers_held(key).cloned().collect())),
        }
    }

    pub(crate) fn serve(&mut self, from: NodeId, addr: SocketAddr, bytes: &[u8], token: RpcToken) {
        // The reply is output at once or never, so the DHT's token is not needed.
        let _ = self.dht.handle_input(self.started.elapsed(), Input::Request { from, addr, bytes, token: 0 });
        self.carry_out(Some(token));
    }

    /// Notes a peer with a session. Nodes without a bootstrap node form their DHT that way.
    pub(crate) fn introduce(&mut self, id: NodeId, addr: SocketAddr) {
        // Without contacts, each call would begin the join again.
        if self.shared.homes.is_empty() || self.dht.has_contacts() {
            self.dht.introduce(self.started.elapsed(), &Contact { id, addrs: vec![addr] });
        }
    }

    /// Answers requests only if others can reach this node.
    pub(crate) fn nat_changed(&mut self, nat: &NatReport) {
        let is_server = self.is_public || nat.mapping == NatMapping::Public;
        self.dht.set_mode(if is_server { Mode::Server } else { Mode::Client });
    }

    pub(crate) fn network_changed(&mut self) {
        self.dht.rejoin(self.started.elapsed());
        self.refresh();
    }

    /// Corrects the wall clock, and publishes the ticket if it has changed.
    pub(crate) fn refresh(&mut self) {
        let (now, unix_ms, ticket) = (self.started.elapsed(), unix_ms(), self.shared.ticket());
        self.dht.set_wall_clock(now, unix_ms);
        if self.published.as_ref() == Some(&ticket) {
            return;
        }
        self.seq = unix_ms.max(self.seq + 1);
        let value = MutableValue {
            publisher: ticket.id(),
            salt: SALT.to_vec(),
            seq: self.seq,
            expires_unix_ms: unix_ms + self.dht.record_lifetime().as_millis() as u64,
            value: ticket.to_bytes(),
            extensions: Default::default(),
        };
        // If the DHT is busy, the next call tries again.
        self.published =
            self.dht.put(now, Signed::sign(&self.shared.key, value), None).is_ok().then_some(ticket);
    }

    fn carry_out(&mut self, mut token: Option<RpcToken>) {
        while let Some(output) = self.dht.poll_output() {
            match output {
                Output::Request { rpc, to, addr, bytes } => {
                    let (endpoint, most) = (self.shared.endpoint.clone(), bytes.len());
                    let request = async move {
                        let answer = endpoint.rpc_within(to, addr, bytes.into(), most, REQUEST).await;
                        (rpc, to, answer.ok().map(Vec::from))
                    };
                    self.requests.push(request.boxed());
                }
                Output::Reply { bytes, .. } => {
                    if let Some(token) = token.take() {
                        self.shared.endpoint.reply(token, bytes.into());
                    }
                }
                Output::Event(Event::Mutable { lookup, value, .. }) => {
                    let ticket = value.and_then(|signed| Ticket::from_bytes(&signed.into_value().value).ok());
                    if let Some(((id, found), ticket)) = self.lookups.remove(&lookup).zip(ticket)
                        && ticket.id() == id
                    {
                        let _ = found.send(ticket);
                    }
                }
                Output::Event(Event::Providers { lookup, key, mut records, .. }) => {
                    if let Some(found) = self.provider_lookups.remove(&lookup) {
                        records.extend(self.dht.providers_held(*key.as_bytes()).cloned());
                        let _ = found.send(records);
                    }
                }
                Output::Event(Event::Stored { lookup, replicas, .. }) => {
                    if let Some(stored) = self.stores.remove(&lookup).filter(|_| replicas > 0) {
                        let _ = stored.send(());
                    }
                }
                Output::Event(Event::Expiring { key, .. })
                    if key == Key::of_mutable(&self.shared.endpoint.node_id(), SALT) =>
                {
                    self.published = None;
                    self.refresh();
                }
                Output::Event(_) => {}
            }
        }
    }
}

pub(crate) fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
