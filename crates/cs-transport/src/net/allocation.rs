//! Keeps one address of this node on a relay, from the first request to its end (TP-23, TP-39).

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::addresses::canonical;
use super::allocations::{Command, End, Given, judge_size, judge_udp, measured, state};
use super::carrier::Wire;
use super::change::addresses;
use super::choice::{Known, key};
use super::endpoint::{Shared, entropy};
use super::nat;
use super::report::{Relay, RelayCredentials, RelayState};
use super::routes::{Exit, Leaving};
use crate::mapping::is_global;
use crate::stun::{Class, Credentials, Message, Method, TransactionId, binding_request};
use crate::turn::{self, Client, ClientConfig, Family, Transport, node_credentials};

/// Datagrams that may wait for a permission.
const HELD_BACK: usize = 16;
/// A relay that has sent nothing for this long is asked for an answer with the next keep-alive. So
/// a relay over UDP is missed within a minute.
const SILENCE: Duration = Duration::from_secs(10);
/// A permission that was not used for this long is given up, and not renewed. The next signal of its peer asks again.
const UNUSED: Duration = Duration::from_secs(180);
/// A stream needs no keep-alives. Refreshes at this interval show within a minute that its relay is
/// gone.
const STREAM_REFRESH: Duration = Duration::from_secs(30);

/// An allocation on a relay, or the attempt to get one.
pub(crate) struct Allocation<'a> {
    shared: &'a Arc<Shared>,
    relay: &'a Relay,
    /// When the credentials expire, if they do.
    lease_ends_at: Option<Instant>,
    exit: Exit,
    wire: Wire,
    client: Client,
    started: Instant,
    /// When the last message came from the relay.
    heard_at: Duration,
    /// The refresh that awaits its answer, and when it was first sent. It measures an idle relay.
    refresh: Option<(TransactionId, Instant)>,
    permits: Vec<(IpAddr, oneshot::Sender<()>)>,
    /// Datagrams that wait for a permission.
    held_back: VecDeque<Leaving>,
    pub(crate) was_up: bool,
    /// When each peer was last permitted or sent to. A relay permits 64 at a time.
    used: BTreeMap<IpAddr, Duration>,
    /// The peers with a channel. They keep their permissions, since a relay gives none of them another channel soon.
    bound: BTreeSet<IpAddr>,
    /// This machine's addresses at the beginning.
    home: BTreeSet<IpAddr>,
}

impl<'a> Allocation<'a> {
    pub(crate) fn new(
        shared: &'a Arc<Shared>,
        known: &'a Known,
        exit: Exit,
        wire: Wire,
        family: Option<Family>,
    ) -> Option<Self> {
        let relay = &known.relay;
        let credentials = match &relay.credentials {
            RelayCredentials::Node(node) => node_credentials(&shared.secret, node),
            RelayCredentials::Password { username, password } => Credentials::new(username, password).ok()?,
        };
        let transport = if wire.is_stream() { Transport::Tcp } else { Transport::Udp };
        let mut config = ClientConfig { family, ..ClientConfig::new(credentials, transport) };
        if wire.is_stream() {
            config.refresh_interval = STREAM_REFRESH;
        }
        let client = Client::new(config, entropy().ok()?);
        let (permits, held_back) = (Vec::new(), VecDeque::new());
        let started = Instant::now();
        let (used, home) = (BTreeMap::new(), addresses());
        Some(Self {
            shared,
            relay,
            lease_ends_at: known.lease.and_then(|lease| lease.until),
            exit,
            wire,
            client,
            started,
            heard_at: Duration::ZERO,
            refresh: None,
            permits,
            held_back,
            was_up: false,
            used,
            bound: BTreeSet::new(),
            home,
        })
    }

    /// Runs until the allocation has ended, and returns why.
    pub(crate) async fn run(
        &mut self,
        commands: &mut mpsc::Receiver<Command>,
        leaving: &mut mpsc::Receiver<Leaving>,
        mut arrivals: mpsc::Receiver<Bytes>,
    ) -> End {
        self.client.start(self.now());
        loop {
            if let Err(end) = self.carry_out().await {
                return end;
            }
            let due = self.client.poll_timeout().map(|at| self.started + at);
            tokio::select! {
                Some(command) = commands.recv() => match command {
                    Command::Input(bytes) => self.input(&bytes),
                    Command::Permit(ip, done) => self.permit(ip, done),
                    Command::Probe(transaction) => {
                        if !self.wire.send(self.shared, binding_request(transaction)).await {
                            return End::Gone;
                        }
                    }
                    // The relay identifies this node by its address. If the address changed, the
                    // allocation is lost.
                    Command::Restart if addresses() != self.home => return End::Moved,
                    Command::Restart => {
                        self.client.renew(self.now());
                        if self.was_up && self.wire.is_stream() {
                            self.shared.tasks.spawn(judge_udp(self.shared.clone()));
                        } else if self.was_up {
                            self.shared.tasks.spawn(judge_size(self.shared.clone()));
                        }
                    }
                },
                message = arrivals.recv(), if !matches!(self.wire, Wire::Udp(_)) => match message {
                    Some(message) => self.input(&message),
                    None => return End::Gone,
                },
                Some((to, bytes)) = leaving.recv() => if !self.leave(to, bytes).await { return End::Gone },
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
                // Some relays end an allocation when its credentials expire, and report that only
                // when asked.
                () = sleep_until(self.lease_ends_at.unwrap_or_else(Instant::now)), if self.lease_ends_at.is_some() => {
                    self.lease_ends_at = None;
                    self.client.renew(self.now());
                }
            }
            self.release_unused();
            self.client.handle_timeout(self.now());
        }
    }

    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn release_unused(&mut self) {
        let now = self.now();
        let is_unused = |ip: &IpAddr, at: &mut Duration| *at + UNUSED <= now && !self.bound.contains(ip);
        for (ip, _) in self.used.extract_if(.., is_unused) {
            self.client.release(now, ip);
        }
    }

    fn input(&mut self, message: &[u8]) {
        self.heard_at = self.now();
        if let Ok(answer) = Message::from_bytes(message) {
            if answer.method() == Method::BINDING {
                self.shared.allocations.probe_answered(self.shared, key(self.relay), answer.transaction());
                return;
            }
            if let Some((_, sent_at)) = self.refresh.take_if(|(asked, _)| *asked == answer.transaction()) {
                measured(self.shared, self.relay.addr, sent_at.elapsed());
            }
        }
        match self.client.handle_input(self.started.elapsed(), message) {
            Ok(Some(data)) => {
                self.shared.routes.arrived(self.exit, data.peer, Bytes::copy_from_slice(data.bytes));
            }
            Ok(None) => {}
            Err(_) => self.shared.tally.forged.add(),
        }
    }

    fn permit(&mut self, ip: IpAddr, done: oneshot::Sender<()>) {
        // The relay cannot permit an address of the other family, or has already permitted this
        // one. Then there is nothing to wait for.
        let is_there = self.client.is_permitted(ip);
        if self.let_in(ip) && !is_there {
            self.permits.retain(|(_, done)| !done.is_closed());
            self.permits.push((ip, done));
        }
    }

    /// Requests a permission or a channel. If there are too many, it replaces the one unused for
    /// longest.
    fn ask_for(
        &mut self,
        ip: IpAddr,
        ask: impl Fn(&mut Client, Duration) -> Result<(), turn::Refused>,
    ) -> bool {
        let (now, ip) = (self.now(), ip.to_canonical());
        let mut asked = ask(&mut self.client, now);
        if asked == Err(turn::Refused::Full) {
            let others = self.used.iter().filter(|(other, _)| **other != ip);
            if let Some(oldest) = others.min_by_key(|(_, at)| **at).map(|(other, _)| *other) {
                self.used.remove(&oldest);
                self.bound.remove(&oldest);
                self.client.release(now, oldest);
            }
            asked = ask(&mut self.client, now);
        }
        if asked.is_ok() {
            self.used.insert(ip, now);
        }
        asked.is_ok()
    }

    fn let_in(&mut self, ip: IpAddr) -> bool {
        self.ask_for(ip, |client, now| client.permit(now, ip))
    }

    /// Sends to a peer. The first datagram requests a channel, and waits for it. Returns `false` if
    /// the stream is broken.
    async fn leave(&mut self, to: SocketAddr, bytes: Vec<u8>) -> bool {
        let mut message = Vec::new();
        if self.client.wrap(&mut message, to, &bytes).is_ok() {
            self.used.insert(canonical(to).ip(), self.now());
            return self.wire.send(self.shared, message).await;
        }
        // Without a channel, each datagram is some bytes longer, and nothing else changes.
        if self.ask_for(to.ip(), |client, now| client.bind(now, to)) || self.let_in(to.ip()) {
            if self.held_back.len() >= HELD_BACK {
                self.held_back.pop_front();
            }
            self.held_back.push_back((to, bytes));
        }
        true
    }

    /// Sends a message of the client. Returns `false` if the stream is broken.
    ///
    /// A keep-alive gets no answer, so it cannot show that the relay is gone. If the relay was
    /// silent, a refresh replaces it. Neither is needed while the relay's node answers the renewals
    /// of a parked session.
    async fn send(&mut self, message: Vec<u8>) -> bool {
        let head = Message::from_bytes(&message).map(|it| (it.class(), it.method(), it.transaction()));
        if let Ok((Class::Request, Method::REFRESH, asked)) = head
            && self.refresh.is_none_or(|(before, _)| before != asked)
        {
            self.refresh = Some((asked, Instant::now()));
        }
        if let (Wire::Udp(relay), Ok((Class::Indication, Method::BINDING, _))) = (&self.wire, head) {
            let relay = *relay;
            if self.shared.peers().parking.registry.hubs().any(|hub| canonical(hub) == canonical(relay)) {
                return true;
            }
            if self.now() > self.heard_at + SILENCE {
                self.client.renew(self.now());
                return true;
            }
        }
        self.wire.send(self.shared, message).await
    }

    /// Carries out the client's outputs. Returns an error if the allocation has ended.
    async fn carry_out(&mut self) -> Result<(), End> {
        while let Some(output) = self.client.poll_output() {
            let is_well = match output {
                turn::Output::Send(bytes) => self.send(bytes).await,
                turn::Output::Event(event) => self.on_event(event).await?,
            };
            if !is_well {
                return Err(End::Gone);
            }
        }
        Ok(())
    }

    /// Sends or drops the datagrams that waited for a peer, after the relay has decided about it.
    /// Returns `false` if the stream is broken.
    async fn decided(&mut self, ip: IpAddr) -> bool {
        self.permits.retain(|(of, _)| *of != ip);
        for (to, bytes) in core::mem::take(&mut self.held_back) {
            let mut message = Vec::new();
            if self.client.wrap(&mut message, to, &bytes).is_ok() {
                if !self.wire.send(self.shared, message).await {
                    return false;
                }
            } else if canonical(to).ip() != ip {
                self.held_back.push_back((to, bytes));
            }
        }
        true
    }

    /// Handles an event of the client. Returns `false` if the stream is broken.
    async fn on_event(&mut self, event: turn::Event) -> Result<bool, End> {
        match event {
            turn::Event::Allocated { relayed, mapped, .. } => {
                self.was_up = true;
                let (relayed, mapped) = (reached(self.relay.addr, relayed), canonical(mapped));
                if !self.wire.is_proxied() {
                    self.shared.seen(self.relay.addr, mapped);
                }
                self.shared.allocations.give(self.relay, Some(Given { relayed, mapped }));
                state(self.shared, self.relay, RelayState::Allocated { relayed });
                self.shared.allocations.gave(self.relay);
                if self.wire.is_stream() {
                    self.shared.tasks.spawn(judge_udp(self.shared.clone()));
                } else {
                    self.shared.tasks.spawn(nat::find_out(self.shared.clone(), self.relay.addr));
                    self.shared.tasks.spawn(judge_size(self.shared.clone()));
                }
            }
            turn::Event::Permitted(ip) | turn::Event::NotPermitted { ip, .. } => {
                return Ok(self.decided(ip).await);
            }
            turn::Event::Bound(peer) => {
                self.bound.insert(canonical(peer).ip());
                return Ok(self.decided(peer.ip()).await);
            }
            turn::Event::NotBound { peer, .. } => {
                return Ok(self.decided(peer.ip()).await);
            }
            turn::Event::Refused(code) => return Err(End::Refused(code)),
            turn::Event::Redirected(to) => return Err(End::Redirected(to)),
            turn::Event::Lost(turn::Loss::Unanswered) => return Err(End::Silent),
            turn::Event::Lost(_) | turn::Event::Closed => return Err(End::Gone),
        }
        Ok(true)
    }
}

/// Returns the address at which peers reach an allocation. A relay behind a NAT may give out its
/// private address. Peers then use the relay's own address (TP-39).
fn reached(relay: SocketAddr, relayed: SocketAddr) -> SocketAddr {
    let relay = canonical(relay).ip();
    let is_inside = is_global(relay) && !is_global(relayed.ip()) && relay.is_ipv4() == relayed.is_ipv4();
    if is_inside { SocketAddr::new(relay, relayed.port()) } else { relayed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tp_39_a_private_relayed_address_is_reached_at_the_relays_address() {
        let at = |ip: [u8; 4], port| SocketAddr::from((ip, port));
        let (relay, private) = (at([62, 0, 0, 1], 3478), at([10, 0, 0, 5], 50_001));
        assert_eq!(reached(relay, private), at([62, 0, 0, 1], 50_001));
        assert_eq!(reached(relay, at([62, 0, 0, 9], 50_001)), at([62, 0, 0, 9], 50_001));
        assert_eq!(reached(at([10, 0, 0, 1], 3478), private), private, "both are in one network");
        assert_eq!(reached("[2a00::1]:1".parse().unwrap(), private), private, "of the other family");
    }
}
