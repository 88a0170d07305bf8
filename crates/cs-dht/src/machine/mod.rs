//! [`Dht`], the state machine of a node. Its methods pass the work to the modules below.
//!
//! `serve` answers requests, and `answer` checks the replies to this node's requests. `query` runs
//! lookups, `region` widens them if too many peers are close to a key, and `sweep` stores records
//! at the peers that a lookup found. `join` enters the network, and `maintain` does the periodic
//! work.

mod answer;
mod join;
mod maintain;
mod query;
mod region;
mod serve;
mod sweep;

use crate::churn::Churn;
use crate::config::{Config, K, Mode};
use crate::estimate::SizeEstimate;
use crate::event::{Contact, Counters, Event, Input, LookupId, Output, RpcId};
use crate::fault::{ConfigError, PeerFault, Refused};
use crate::key::Key;
use crate::limiter::Limiter;
use crate::load::SlowPeers;
use crate::publish::Publications;
use crate::records::{RecordStore, Void, check_expiry, check_time};
use crate::routing::RoutingTable;
use crate::rtt::Estimator;
use crate::timers::{Timer, Timers};
use crate::token::Tokens;
use crate::wire::{
    Ask, ImmutableValue, MAX_MESSAGE, MutableValue, NetworkConfig, Node, PeerRecord, ProviderRecord, Record,
    RecordKind, Request,
};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use answer::{Purpose, Rpc};
use core::time::Duration;
use cs_identity::{NodeId, Signed};
use join::Join;
use query::{Goal, Query};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Maximum number of peers that [`Dht::contacts`] returns.
const CACHED_CONTACTS_MAX: usize = 64;

/// A node of the network, without sockets and clock. The caller passes in what happened and the
/// time, and carries out the outputs.
///
/// There are four kinds of methods:
///
/// - *Commands* such as `find_peer` and `announce` start something and return an ID. The result
///   arrives as an [`Event`].
/// - *Inputs* are `handle_input` and `handle_timeout`.
/// - *Outputs* are `poll_output` and `poll_timeout`. After each command or input, call
///   `poll_output` until it returns `None`.
/// - *Queries* such as `contacts` and `counters` change nothing.
///
/// `now` is the time since a moment that the caller chooses once. If it goes back, the node assumes
/// that no time has passed.
///
/// ```
/// use core::time::Duration;
/// use cs_dht::{Config, Contact, Dht, Output};
///
/// let [me, id] = [1, 2].map(|seed| cs_identity::SecretKey::from_bytes([seed; 32]).node_id());
/// let (now, unix_ms) = (Duration::ZERO, 1_800_000_000_000);
/// let mut dht = Dht::new(Config::new(unix_ms), me, now, [3; 32])?;
/// dht.bootstrap(now, vec![Contact { id, addrs: vec!["192.0.2.7:4001".parse()?] }]);
/// // The caller sends this request, and passes the response to `handle_input`.
/// assert!(matches!(dht.poll_output(), Some(Output::Request { .. })));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Dht {
    config: Config,
    me: NodeId,
    /// The caller's time at the start. Internal time starts at zero.
    epoch: Duration,
    now: Duration,
    /// A point of internal time, and the Unix time in milliseconds at that point.
    wall_clock: (Duration, u64),
    rng: ChaCha8Rng,
    table: RoutingTable,
    rtt: Estimator,
    slow_peers: SlowPeers,
    tokens: Tokens,
    limiter: Limiter,
    records: RecordStore,
    publications: Publications,
    network_config: Option<Box<Signed<NetworkConfig>>>,
    size: SizeEstimate,
    churn: Churn,
    join: Join,
    /// The buckets below this one still have to be refreshed.
    refreshing: u8,
    refresh_at: Duration,
    rpcs: BTreeMap<RpcId, Rpc>,
    queries: BTreeMap<LookupId, Query>,
    timers: Timers,
    outbox: VecDeque<Output>,
    last_rpc: u64,
    last_lookup: u64,
    /// The node is leaving. `Event::Left` follows when nothing is in flight.
    is_leaving: bool,
    counters: Counters,
}

impl Dht {
    /// Creates a node. `now`: the time since a moment that the caller chooses. `seed`: the only
    /// source of randomness, also for write tokens and rate limits. Outside of simulations it must
    /// be unpredictable.
    ///
    /// # Errors
    /// [`ConfigError`] names the setting with an invalid value.
    pub fn new(config: Config, me: NodeId, now: Duration, seed: [u8; 32]) -> Result<Self, ConfigError> {
        config.check()?;
        let mut rng = ChaCha8Rng::from_seed(seed);
        let mut key = || {
            let mut key = [0; 32];
            rng.fill_bytes(&mut key);
            key
        };
        let tokens = Tokens::new(key());
        let limiter = Limiter::new(rng.next_u64());
        let mut dht = Self {
            me,
            epoch: now,
            now: Duration::ZERO,
            wall_clock: (Duration::ZERO, config.unix_ms),
            rng,
            table: RoutingTable::new(Key::of_peer(&me)),
            rtt: Estimator::new(config.rto_min, config.rto_max),
            slow_peers: SlowPeers::default(),
            tokens,
            limiter,
            records: RecordStore::default(),
            publications: Publications::default(),
            network_config: None,
            size: SizeEstimate::default(),
            churn: Churn::default(),
            join: Join::default(),
            refreshing: 0,
            refresh_at: config.refresh_interval,
            rpcs: BTreeMap::new(),
            queries: BTreeMap::new(),
            timers: Timers::default(),
            outbox: VecDeque::new(),
            last_rpc: 0,
            last_lookup: 0,
            is_leaving: false,
            counters: Counters::default(),
            config,
        };
        dht.schedule_maintenance();
        Ok(dht)
    }

    /// Handles what the transport received.
    ///
    /// # Errors
    /// [`PeerFault`] blames the sender. Only the clock has changed, and the error can be ignored.
    pub fn handle_input(&mut self, now: Duration, input: Input<'_>) -> Result<(), PeerFault> {
        self.advance_clock(now);
        match input {
            Input::Request { from, addr, bytes, token } => self.serve(Node { id: from, addr }, bytes, token),
            Input::Response { rpc, from, bytes } => self.take_response(rpc, from, bytes),
            Input::Failed { rpc } => {
                self.lose(rpc);
                Ok(())
            }
        }
    }

    /// Does what is due. Early, late and repeated calls do no harm.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.advance_clock(now);
        while let Some(timer) = self.timers.pop_due(self.now) {
            match timer {
                Timer::Late(rpc) => self.free_slot(rpc),
                Timer::Slow(rpc) => self.go_on_without(rpc),
                Timer::Lost(rpc) => self.lose(rpc),
                Timer::Rejoin => self.retry_join(),
                Timer::Maintain => self.maintain(),
            }
        }
    }

    /// The next output, oldest first. `None` means that there is nothing to do until the next
    /// input.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop_front()
    }

    /// When to call `handle_timeout` next. The time is always later than the last call of
    /// `handle_timeout`.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.timers.next().map(|at| self.epoch.saturating_add(at))
    }

    /// Joins the network through these peers. The node remembers up to 64 of them, to join again
    /// after an outage. More can be added at any time. [`Event::Bootstrapped`] reports success.
    /// Until then, the node keeps trying, and lookups wait.
    pub fn bootstrap(&mut self, now: Duration, contacts: Vec<Contact>) {
        self.advance_clock(now);
        self.join_through(contacts);
    }

    /// Adds a peer that may be in the network, such as the other end of a session. A node without
    /// peers joins through it. A node that has peers pings the new peer, if the routing table has
    /// room for it. This connects networks that had no common node.
    pub fn introduce(&mut self, now: Duration, contact: &Contact) {
        self.advance_clock(now);
        if self.contacts().is_empty() {
            return self.join_through_introduced(contact);
        }
        for addr in &contact.addrs {
            self.consider(Node { id: contact.id, addr: *addr });
        }
    }

    /// Joins again, through all bootstrap peers and the closest known peers at once. Call it after
    /// the network has changed or the machine has slept.
    pub fn rejoin(&mut self, now: Duration) {
        self.advance_clock(now);
        self.start_over();
    }

    /// Finds the K peers closest to a key, over disjoint paths. The result is [`Event::Nodes`].
    ///
    /// # Errors
    /// [`Refused::Busy`], [`Refused::NoPeers`].
    pub fn find_node(&mut self, now: Duration, target: Key) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        self.start(Goal::Nodes, target)
    }

    /// Finds the addresses of a peer. The result is [`Event::Peer`].
    ///
    /// # Errors
    /// [`Refused::Busy`], [`Refused::NoPeers`].
    pub fn find_peer(&mut self, now: Duration, id: NodeId) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        self.start(Goal::get(RecordKind::Peer, Some(id)), Key::of_peer(&id))
    }

    /// Finds the peers that hold the content with this key. The result is [`Event::Providers`].
    ///
    /// # Errors
    /// [`Refused::Busy`], [`Refused::NoPeers`].
    pub fn find_providers(&mut self, now: Duration, key: [u8; 32]) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        self.start(Goal::get(RecordKind::Provider, None), Key::from_bytes(key))
    }

    /// Returns the provider records under a key that this node holds for others.
    /// [`find_providers`](Self::find_providers) asks only other nodes.
    pub fn providers_held(&self, key: [u8; 32]) -> impl Iterator<Item = &Signed<ProviderRecord>> {
        let held = self.records.find(Key::from_bytes(key), RecordKind::Provider);
        held.filter_map(|record| if let Record::Provider(record) = record { Some(record) } else { None })
    }

    /// Finds the newest value that `publisher` stored under `salt`. The result is
    /// [`Event::Mutable`].
    ///
    /// # Errors
    /// [`Refused::Busy`], [`Refused::NoPeers`].
    pub fn get(&mut self, now: Duration, publisher: &NodeId, salt: &[u8]) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        self.start(Goal::get(RecordKind::Mutable, None), Key::of_mutable(publisher, salt))
    }

    /// Finds the value whose hash is `key`. The result is [`Event::Immutable`].
    ///
    /// # Errors
    /// [`Refused::Busy`], [`Refused::NoPeers`].
    pub fn get_immutable(&mut self, now: Duration, key: Key) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        self.start(Goal::get(RecordKind::Immutable, None), key)
    }

    /// Publishes the addresses of this node, and renews them until the record expires or a newer
    /// one replaces it. Each time, [`Event::Stored`] reports the result.
    ///
    /// A node that knows no peer yet stores the record after it has joined. If that takes longer
    /// than ten seconds, a first [`Event::Stored`] reports zero replicas.
    ///
    /// # Errors
    /// [`Refused::BadRecord`] if the record belongs to another node or is too large.
    /// [`Refused::Expired`] or [`Refused::LivesTooLong`] if its expiry time is invalid by this
    /// node's clock. Also [`Refused::Stale`], [`Refused::TooMany`] and [`Refused::Busy`].
    pub fn announce(&mut self, now: Duration, record: Signed<PeerRecord>) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        if record.id != self.me {
            return Err(Refused::BadRecord);
        }
        self.publish(Record::Peer(record), None)
    }

    /// Publishes that a peer holds some content, and renews the record until it expires. Each time,
    /// [`Event::Stored`] reports the result.
    ///
    /// # Errors
    /// The same as [`announce`](Self::announce).
    pub fn provide(&mut self, now: Duration, record: Signed<ProviderRecord>) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        self.publish(Record::Provider(record), None)
    }

    /// Publishes a value, and renews it until it expires. Each time, [`Event::Stored`] reports the
    /// result.
    ///
    /// With `expected`, this is a compare-and-swap (DHT-10). The new value replaces only a value
    /// with that sequence number; 0 means that there is no value yet. The node first reads what the
    /// closest peers hold. If any of them has a newer value, nothing is stored. If any has the
    /// expected value, the peers that missed it also accept the new value.
    ///
    /// The swap succeeded if the event reports more `replicas` than `conflicts`. Otherwise another
    /// device wrote first, and this value is not stored again. Call `get` to read the newer value
    /// before you write again. If two devices swap within the same second, both can fail. The
    /// network still keeps the value with the higher sequence number.
    ///
    /// # Errors
    /// The same as [`announce`](Self::announce).
    pub fn put(
        &mut self,
        now: Duration,
        value: Signed<MutableValue>,
        expected: Option<u64>,
    ) -> Result<LookupId, Refused> {
        self.advance_clock(now);
        self.publish(Record::Mutable(value), expected)
    }

    /// Publishes a value under its hash, and renews it until it is withdrawn. Each time,
    /// [`Event::Stored`] reports the result.
    ///
    /// # Errors
    /// [`Refused::BadRecord`] above [`MAX_VALUE`](crate::wire::MAX_VALUE) bytes. Otherwise the same
    /// as [`announce`](Self::announce).
    pub fn put_immutable(&mut self, now: Duration, value: Vec<u8>) -> Result<(Key, LookupId), Refused> {
        self.advance_clock(now);
        let value = ImmutableValue::new(value).ok_or(Refused::BadRecord)?;
        let key = value.key();
        self.publish(Record::Immutable(value), None).map(|lookup| (key, lookup))
    }

    /// Stops publishing what this node published under a key. Copies at other peers expire by
    /// themselves. Returns whether anything was published.
    pub fn withdraw(&mut self, key: &Key) -> bool {
        self.publications.withdraw(key)
    }

    /// Whether this node answers requests.
    #[must_use]
    pub const fn mode(&self) -> Mode {
        self.config.mode
    }

    /// Sets whether this node answers requests.
    pub const fn set_mode(&mut self, mode: Mode) {
        self.config.mode = mode;
    }

    /// Corrects the wall clock, in milliseconds since 1970.
    pub fn set_wall_clock(&mut self, now: Duration, unix_ms: u64) {
        self.advance_clock(now);
        self.wall_clock = (self.now, unix_ms);
    }

    /// Sets a network configuration, for example from the disk or from the operator of a bootstrap
    /// node. The node serves the newest configuration that it knows.
    ///
    /// # Errors
    /// [`Refused::UntrustedConfig`] if no known authority signed it, or it is not newer than the
    /// known one. [`Refused::BadRecord`] if it has expired.
    pub fn set_network_config(
        &mut self,
        now: Duration,
        config: Signed<NetworkConfig>,
    ) -> Result<(), Refused> {
        self.advance_clock(now);
        check_expiry(config.expires_unix_ms.min(self.unix_ms() + 1), self.unix_ms())
            .map_err(|_| Refused::BadRecord)?;
        if !self.is_trusted(&config) {
            return Err(Refused::UntrustedConfig);
        }
        self.network_config = Some(Box::new(config));
        Ok(())
    }

    /// Replaces [`Config::authorities`] by the first [`MAX_AUTHORITIES`](crate::MAX_AUTHORITIES) of these.
    /// The configuration of a former authority is dropped.
    pub fn set_authorities(&mut self, authorities: &[NodeId]) {
        self.config.authorities = authorities.iter().take(crate::MAX_AUTHORITIES).copied().collect();
        self.network_config.take_if(|known| !self.config.authorities.contains(&known.authority));
    }

    /// Asks a peer for a newer network configuration. [`Event::NetworkConfig`] reports one. A node asks by
    /// itself only when it joins.
    pub fn ask_network_config(&mut self, now: Duration, peer: &Contact) {
        self.advance_clock(now);
        peer.addrs.iter().for_each(|addr| self.ask_config(Node { id: peer.id, addr: *addr }));
    }

    /// Leaves the network. The node informs the closest peers, answers no more requests, and passes
    /// on the records that it held for others. This takes a few round trips, and [`Event::Left`]
    /// reports the end. A program that cannot wait may just stop. The network then repairs itself.
    pub fn leave(&mut self, now: Duration) {
        self.advance_clock(now);
        self.say_goodbye();
    }

    /// The newest known network configuration.
    #[must_use]
    pub fn network_config(&self) -> Option<&Signed<NetworkConfig>> {
        self.network_config.as_deref()
    }

    /// At most 64 peers to store on disk. The peers that answered most recently come first. With
    /// them, the next start needs no bootstrap peer.
    #[must_use]
    pub fn contacts(&self) -> Vec<Contact> {
        let mut entries: Vec<_> = self.table.entries().filter(|entry| entry.failures() == 0).collect();
        entries.sort_by_key(|entry| entry.silent_for(self.now));
        entries.truncate(CACHED_CONTACTS_MAX);
        entries.iter().map(|entry| contact(&entry.node())).collect()
    }

    /// Whether [`Dht::contacts`] would return any. It sorts and copies nothing.
    #[must_use]
    pub fn has_contacts(&self) -> bool {
        self.table.entries().any(|entry| entry.failures() == 0)
    }

    /// The number of peers in the routing table.
    #[must_use]
    pub const fn table_len(&self) -> usize {
        self.table.len()
    }

    /// The estimated number of nodes, within about 20 % after a dozen lookups. `None` before the
    /// first lookup, and in very small networks.
    #[must_use]
    pub fn network_size(&self) -> Option<u64> {
        self.size.nodes()
    }

    /// How long a newly signed record should be valid: three times the interval at which it is
    /// renewed (DHT-15). This is 2 hours if the median peer stays online for an hour. If peers
    /// leave sooner, it is shorter, but at least 15 minutes.
    #[must_use]
    pub fn record_lifetime(&self) -> Duration {
        3 * self.republish_interval()
    }

    /// The number of records held for others, and their bytes.
    #[must_use]
    pub fn records_held(&self) -> (usize, usize) {
        (self.records.len(), self.records.bytes())
    }

    /// The memory of the node and its routing table in bytes, without records.
    #[must_use]
    pub fn state_bytes(&self) -> usize {
        size_of::<Self>() + self.table.heap_bytes()
    }

    /// Counts since the start.
    #[must_use]
    pub const fn counters(&self) -> Counters {
        self.counters
    }

    fn advance_clock(&mut self, now: Duration) {
        self.now = self.now.max(now.saturating_sub(self.epoch));
    }

    fn unix_ms(&self) -> u64 {
        let (at, unix_ms) = self.wall_clock;
        unix_ms.saturating_add(u64::try_from(self.now.saturating_sub(at).as_millis()).unwrap_or(u64::MAX))
    }

    fn emit(&mut self, event: Event) {
        self.outbox.push_back(Output::Event(event));
    }

    /// Sends a request, and sets the deadlines of its answer.
    fn ask(&mut self, to: Node, request: &Request, purpose: Purpose) {
        let known = self.table.find(&to.id).map(|entry| entry.rtt());
        let timeout = self.rtt.timeout(known);
        self.ask_within(to, request, purpose, timeout);
    }

    /// Sends a request whose answer is overdue after `timeout`.
    fn ask_within(&mut self, to: Node, request: &Request, purpose: Purpose, timeout: Duration) {
        let mut bytes = Vec::with_capacity(MAX_MESSAGE);
        request.encode(&mut bytes);
        self.last_rpc += 1;
        let rpc = RpcId(self.last_rpc);
        let known = self.table.find(&to.id).map(|entry| entry.rtt());
        let late_at = self.now + self.rtt.hedge(known);
        let slow_at = self.now + timeout;
        let lost_at = self.now + self.config.answer_limit;
        if matches!(purpose, Purpose::Lookup(_)) {
            self.timers.set(late_at, Timer::Late(rpc));
        }
        self.timers.set(slow_at, Timer::Slow(rpc));
        self.timers.set(lost_at, Timer::Lost(rpc));
        let length = bytes.len();
        let (sent_at, sought, named_by) = (self.now, None, None);
        let open = Rpc { to, purpose, sent_at, late_at, slow_at, lost_at, length, sought, named_by };
        self.rpcs.insert(rpc, open);
        self.counters.requests_sent += 1;
        self.outbox.push_back(Output::Request { rpc, to: to.id, addr: to.addr, bytes });
    }

    /// Makes a request from this node in its current mode.
    fn question(&self, ask: Ask) -> Request {
        Request::new(self.config.mode == Mode::Client, ask)
    }

    fn publish(&mut self, record: Record, expected: Option<u64>) -> Result<LookupId, Refused> {
        check_time(&record, self.unix_ms()).map_err(|void| match void {
            Void::Expired => Refused::Expired,
            Void::FromTheFuture => Refused::LivesTooLong,
        })?;
        let current = self.publications.current(&record);
        if current.is_some_and(|current| current.seq() > record.seq()) {
            return Err(Refused::Stale);
        }
        if current.is_none() && self.publications.len() >= self.config.publications_max {
            return Err(Refused::TooMany);
        }
        let lookup = self.start(Goal::store(record.clone(), expected), record.key())?;
        self.publications.set(record, expected, self.now + self.republish_interval());
        Ok(lookup)
    }

    /// The peers of the table from which a lookup starts.
    fn seeds(&self, target: &Key) -> Vec<Node> {
        self.table.closest(target, K, |entry| entry.failures() < 2)
    }

    /// Returns the peers from which disjoint paths start. Half of them are the closest known peers.
    /// These are often neighbours of this node, and an attacker may have surrounded this node or
    /// the target. So the other half are peers near random keys, two for each key.
    fn seeds_apart(&mut self, target: &Key) -> Vec<Node> {
        let mut apart = Vec::with_capacity(2 * K);
        for pair in self.seeds(target).chunks(2) {
            let mut anywhere = [0; 32];
            self.rng.fill_bytes(&mut anywhere);
            let far =
                self.table.closest(&Key::from_bytes(anywhere), pair.len(), |entry| entry.failures() < 2);
            apart.extend(pair.iter().zip(far).flat_map(|(near, far)| [*near, far]));
        }
        apart
    }

    fn republish_interval(&self) -> Duration {
        self.interval(self.config.republish_interval, |network| network.republish_s)
    }

    fn replicate_interval(&self) -> Duration {
        self.interval(self.config.replicate_interval, |network| network.replicate_s)
    }

    /// The interval that the network configuration sets, or else this node's own. It is shorter if
    /// peers leave often.
    fn interval(&self, own: Duration, agreed_s: impl Fn(&NetworkConfig) -> u32) -> Duration {
        let agreed_s = self.network_config.as_ref().map_or(0, |network| agreed_s(network));
        self.churn.fit(match agreed_s {
            0 => own,
            seconds => Duration::from_secs(seconds.clamp(60, 43_200).into()),
        })
    }

    fn draw(&mut self, below: usize) -> usize {
        (self.rng.next_u64() % below.max(1) as u64) as usize
    }
}

fn contact(node: &Node) -> Contact {
    Contact { id: node.id, addrs: alloc::vec![node.addr] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routing::TABLE_MAX;
    use crate::testing::node;

    #[test]
    fn a_node_takes_at_most_16_kib_however_large_the_network() {
        let mut dht = Dht::new(Config::new(0), node(0), Duration::ZERO, [0; 32]).unwrap();
        for seed in 1..3_000 {
            let addr = core::net::SocketAddr::from(([127, 0, 0, 1], 1_000 + seed as u16));
            dht.table.offer(Duration::ZERO, Node { id: node(seed), addr }, Duration::from_millis(100));
        }
        let per_entry = size_of_val(dht.table.entries().next().unwrap());
        let spare = dht.table.heap_bytes() - dht.table.len() * per_entry;
        assert!(spare < 5 * per_entry, "{spare} bytes unused");
        let state = size_of::<Dht>() + TABLE_MAX * per_entry + 32;
        assert!(state <= 16 * 1024, "{state} bytes, {} of them the machine", size_of::<Dht>());
        assert_eq!(dht.state_bytes(), size_of::<Dht>() + dht.table.heap_bytes());
    }
}
