//! One attempt at hole punching, on one side.
//!
//! - A *check* is an authenticated STUN request to an address of the peer. Rounds of checks begin
//!   0, 100, 250, 500, 1000, 1750, 2750 and 4000 ms after the start. A round checks each address
//!   that has not answered yet, one every 5 ms. Relayed addresses are dialled, and not checked
//!   (TP-39).
//! - An address from which the peer's check came is checked at once, and then every 100 ms
//!   (peer-reflexive, RFC 8445 section 7.3.1.4).
//! - Checks continue for 1.5 s after the first success, because the peer may need them.
//!
//! If exactly one NAT has random ports, and nothing answers for 1.5 s, the birthday method begins
//! (TP-36). The side with that NAT opens 256 sockets. Each sends twice to the other's outside
//! address, 2 ms apart. The other side begins 0.5 s later, and probes 1,024 random ports, 2 ms
//! apart. One in 252 ports is open, so 98 of 100 attempts succeed.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use thiserror::Error;

use super::check::CheckKey;
use super::plan::{TargetKind, order, outside, predicted};
use crate::stun::{Class, Message, TransactionId};
use crate::wire::{Candidate, DecodeError, NatHint};

/// When each round of checks begins, in ms from the start (compare RFC 8445 section 14).
const SWEEPS_MS: [u64; 8] = [0, 100, 250, 500, 1000, 1750, 2750, 4000];
/// Interval of checks to an address from which the peer's check came. Datagrams from there arrive,
/// so a missing answer was probably lost by chance.
const HEARD_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two checks.
const PACE: Duration = Duration::from_millis(5);
/// When the birthday method begins. Simpler methods have succeeded by then, even on a long path.
const BIRTHDAY_AFTER: Duration = Duration::from_millis(1500);
/// Sockets on the side with random ports, and ports that the other side probes. A probe hits the
/// port of one of these sockets in 98 % of all attempts.
const BIRTHDAY_SOCKETS: u16 = 256;
const BIRTHDAY_PORTS: usize = 1024;
/// The side that probes waits until the other has opened its sockets.
const BIRTHDAY_LEAD: Duration = Duration::from_millis(500);
const BIRTHDAY_PACE: Duration = Duration::from_millis(2);
/// Time limit of an attempt.
const LIMIT: Duration = Duration::from_secs(7);
/// How long checks are sent and answered after the first success. The peer may need them, and a
/// better address may answer later.
const LINGER: Duration = Duration::from_millis(1500);
/// Most working paths that one attempt reports.
const SUCCESSES_MAX: usize = 3;
/// Most addresses that one attempt checks, apart from the birthday method. These are the peer's
/// candidates, predicted ports, and the addresses from which the peer's checks came.
const TARGETS_MAX: usize = 64;
/// Most datagrams that one attempt sends.
const PACKETS_MAX: u32 = 2500;

/// The local socket on which a datagram is sent or received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Base {
    /// The shared sockets.
    Main,
    /// One of the sockets that [`Output::OpenSockets`] requested, from 0.
    Extra(u16),
}

/// The settings of an attempt.
#[derive(Clone, Debug)]
pub struct PunchConfig {
    /// The key that authenticates the checks. Both sides derive the same one.
    pub key: CheckKey,
    /// Whether this side began the exchange of [`Connect`](crate::wire::Connect) messages.
    pub is_asker: bool,
    /// This side's NAT.
    pub local_nat: NatHint,
    /// The peer's NAT.
    pub remote_nat: NatHint,
    /// The peer's addresses, of the families that this node's sockets support.
    pub remote: Vec<Candidate>,
}

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Send a datagram.
    Send {
        /// The socket to send from.
        base: Base,
        /// An address of the peer.
        to: SocketAddr,
        /// A check, or the answer to one.
        bytes: Vec<u8>,
    },
    /// Open this many more sockets on any ports, and report their number to [`Punch::opened`].
    /// Their datagrams come in as [`Base::Extra`].
    OpenSockets(u16),
    /// A path works in both directions. Reported at most three times. The first is the fastest, and
    /// a later one may be better.
    Succeeded {
        /// This side's socket.
        base: Base,
        /// The peer's address.
        to: SocketAddr,
        /// How it was found.
        kind: TargetKind,
        /// The round trip of the check.
        rtt: Duration,
    },
    /// The attempt has ended. This is the last output.
    Finished,
}

/// Why a datagram was refused. It changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PunchFault {
    /// It is not a STUN message.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// It is not authentic under the key of this attempt, or answers no check.
    #[error("the datagram is not from the peer")]
    Foreign,
}

/// One address of the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    /// The address to which checks are sent.
    pub addr: SocketAddr,
    /// How this node learned the address.
    pub kind: TargetKind,
    /// The number of checks that were sent there.
    pub sent: u32,
    /// Whether the address has answered.
    pub state: TargetState,
}

/// The result of the checks to one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetState {
    /// There is no answer yet.
    Silent,
    /// It answers.
    Open {
        /// The round trip of the check.
        rtt: Duration,
    },
}

/// One attempt at hole punching. It sends at most 2,500 datagrams in 7 s, whatever it receives.
/// Rules TP-33 to TP-36.
#[derive(Debug)]
pub struct Punch {
    key: CheckKey,
    is_asker: bool,
    rng: ChaCha8Rng,
    started_at: Duration,
    /// The clock, which never steps back.
    now: Duration,
    targets: Vec<Target>,
    /// How each target is checked, in the same order.
    ways: Vec<Way>,
    sweep: usize,
    cursor: usize,
    plain_at: Option<Duration>,
    /// When to check again the addresses from which the peer's checks came.
    heard_at: Option<Duration>,
    birthday: Birthday,
    outstanding: BTreeMap<TransactionId, Sent>,
    packets: u32,
    successes: usize,
    end_at: Duration,
    outbox: VecDeque<Output>,
    is_finished: bool,
}

/// How a target is checked.
#[derive(Clone, Copy, Debug)]
struct Way {
    /// The socket to send from.
    base: Base,
    /// Whether a check of the peer came from it.
    is_heard: bool,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    base: Base,
    to: SocketAddr,
    at: Duration,
    kind: TargetKind,
}

#[derive(Debug)]
enum Birthday {
    Off,
    /// This side's NAT has random ports. Many sockets send to the peer's one address.
    Sockets {
        towards: SocketAddr,
        asked: bool,
        open: u16,
        next: u16,
        round: u8,
        at: Duration,
    },
    /// The peer's NAT has random ports. This side probes many of them.
    Probes {
        at: Duration,
        ports: Vec<SocketAddr>,
    },
}

impl Punch {
    /// Starts an attempt at `now`. `seed` is the only source of randomness.
    #[must_use]
    pub fn new(config: PunchConfig, now: Duration, seed: [u8; 32]) -> Self {
        let mut rng = ChaCha8Rng::from_seed(seed);
        let birthday = Birthday::plan(&config, now, &mut rng);
        let mut machine = Self {
            key: config.key,
            is_asker: config.is_asker,
            rng,
            started_at: now,
            now,
            targets: Vec::new(),
            ways: Vec::new(),
            sweep: 0,
            cursor: 0,
            plain_at: Some(now),
            heard_at: None,
            birthday,
            outstanding: BTreeMap::new(),
            packets: 0,
            successes: 0,
            end_at: now + LIMIT,
            outbox: VecDeque::new(),
            is_finished: false,
        };
        for (addr, kind) in order(&config.remote, config.local_nat) {
            machine.add(Base::Main, addr, kind);
        }
        for addr in predicted(&config.remote, config.remote_nat) {
            machine.add(Base::Main, addr, TargetKind::Predicted);
        }
        machine
    }

    /// Reports how many of the requested sockets are open.
    pub fn opened(&mut self, now: Duration, count: u16) {
        self.advance(now);
        if let Birthday::Sockets { open, at, .. } = &mut self.birthday {
            *open = count.min(BIRTHDAY_SOCKETS);
            *at = self.now;
        }
    }

    /// Handles a STUN message that names this attempt, or answers one of its checks.
    ///
    /// # Errors
    /// [`PunchFault`]. Nothing changed except the clock.
    pub fn handle_input(
        &mut self,
        now: Duration,
        base: Base,
        from: SocketAddr,
        bytes: &[u8],
    ) -> Result<(), PunchFault> {
        self.advance(now);
        let message = Message::from_bytes(bytes)?;
        if message.class() == Class::Request {
            let answer = self.key.answer(self.is_asker, &message, from).ok_or(PunchFault::Foreign)?;
            if !self.is_finished {
                self.handle_check(base, from, answer);
            }
            return Ok(());
        }
        let sent = self.outstanding.get(&message.transaction()).copied().ok_or(PunchFault::Foreign)?;
        if (sent.base, sent.to) != (base, from) || self.key.read_answer(&message).is_err() {
            return Err(PunchFault::Foreign);
        }
        self.outstanding.remove(&message.transaction());
        if !self.is_finished {
            self.succeed(sent);
        }
        Ok(())
    }

    /// Sends what is due.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.advance(now);
        if self.is_finished {
            return;
        }
        if self.now >= self.end_at {
            self.is_finished = true;
            self.outstanding.clear();
            return self.outbox.push_back(Output::Finished);
        }
        while let Some(at) = self.plain_at.filter(|at| *at <= self.now) {
            self.check_next(at);
        }
        if self.heard_at.is_some_and(|at| at <= self.now) {
            self.check_heard();
        }
        self.advance_birthday();
    }

    /// Returns the next deadline, or `None` after the end.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        if self.is_finished {
            return None;
        }
        let next = [self.plain_at, self.heard_at, self.birthday.next_at()].into_iter().flatten().min();
        Some(next.map_or(self.end_at, |at| at.min(self.end_at)))
    }

    /// Returns the oldest output. `None` means that there is nothing to do.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop_front()
    }

    /// Ends the birthday method, or keeps it from beginning.
    pub(crate) fn forgo_birthday(&mut self) {
        self.birthday = Birthday::Off;
    }

    /// Returns the result of every checked address. A port of the birthday method is included only
    /// if it answered.
    #[must_use]
    pub fn targets(&self) -> &[Target] {
        &self.targets
    }

    /// Returns the number of datagrams that were sent, at most 2,500.
    #[must_use]
    pub fn packets(&self) -> u32 {
        self.packets
    }

    fn advance(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    fn add(&mut self, base: Base, addr: SocketAddr, kind: TargetKind) -> Option<usize> {
        let known = self
            .targets
            .iter()
            .zip(&self.ways)
            .position(|(target, at)| (target.addr, at.base) == (addr, base));
        if known.is_some() || self.targets.len() >= TARGETS_MAX {
            return known;
        }
        self.targets.push(Target { addr, kind, sent: 0, state: TargetState::Silent });
        self.ways.push(Way { base, is_heard: false });
        Some(self.targets.len() - 1)
    }

    /// Checks the next target. After the last one, it sets the time of the next round.
    fn check_next(&mut self, at: Duration) {
        if let Some(target) = self.targets.get(self.cursor).copied() {
            let base = self.ways.get(self.cursor).map_or(Base::Main, |way| way.base);
            self.cursor += 1;
            // A working path needs no more checks, and the peer's checks are still answered.
            if target.state == TargetState::Silent {
                self.check(base, target.addr, target.kind);
                self.plain_at = Some(at + PACE);
            }
            return;
        }
        (self.cursor, self.sweep) = (0, self.sweep + 1);
        let due = SWEEPS_MS.get(self.sweep).map(|ms| self.started_at + Duration::from_millis(*ms));
        self.plain_at = due.map(|due| due.max(at));
    }

    fn check_heard(&mut self) {
        let both = self.targets.iter().zip(&self.ways);
        let silent = both.filter(|(target, way)| way.is_heard && target.state == TargetState::Silent);
        let silent: Vec<_> = silent.map(|(target, way)| (way.base, target.addr, target.kind)).collect();
        self.heard_at = (!silent.is_empty()).then_some(self.now + HEARD_INTERVAL);
        silent.into_iter().for_each(|(base, addr, kind)| self.check(base, addr, kind));
    }

    fn check(&mut self, base: Base, to: SocketAddr, kind: TargetKind) {
        if self.packets >= PACKETS_MAX {
            return;
        }
        let transaction = self.rng.random();
        let bytes = self.key.request(self.is_asker, transaction);
        self.outstanding.insert(transaction, Sent { base, to, at: self.now, kind });
        let target =
            self.targets.iter_mut().zip(&self.ways).find(|(target, at)| (target.addr, at.base) == (to, base));
        if let Some((target, _)) = target {
            target.sent += 1;
        }
        self.send(base, to, bytes);
    }

    fn send(&mut self, base: Base, to: SocketAddr, bytes: Vec<u8>) {
        if self.packets < PACKETS_MAX {
            self.packets += 1;
            self.outbox.push_back(Output::Send { base, to, bytes });
        }
    }

    /// Answers a check of the peer, and checks its source address at once (RFC 8445 section
    /// 7.3.1.4).
    fn handle_check(&mut self, base: Base, from: SocketAddr, answer: Vec<u8>) {
        self.send(base, from, answer);
        let kind = match (&self.birthday, base) {
            (_, Base::Extra(_)) => TargetKind::Birthday,
            (Birthday::Probes { ports, .. }, _) if ports.len() < BIRTHDAY_PORTS => TargetKind::Birthday,
            _ => TargetKind::PeerReflexive,
        };
        let Some(index) = self.add(base, from, kind) else { return };
        let Some(target) = self.targets.get(index).copied() else { return };
        // One check for each check of the peer. The peer paces its checks, so these are paced too.
        if target.state == TargetState::Silent {
            self.check(base, from, target.kind);
            if let Some(way) = self.ways.get_mut(index) {
                way.is_heard = true;
            }
            self.heard_at.get_or_insert(self.now + HEARD_INTERVAL);
        }
    }

    fn succeed(&mut self, sent: Sent) {
        let rtt = self.now.saturating_sub(sent.at);
        let kind = match self.add(sent.base, sent.to, sent.kind).and_then(|index| self.targets.get_mut(index))
        {
            Some(target) if target.state != TargetState::Silent => return,
            Some(target) => {
                target.state = TargetState::Open { rtt };
                target.kind
            }
            None => sent.kind,
        };
        if self.successes == 0 {
            self.end_at = self.end_at.min(self.now + LINGER);
            self.birthday = Birthday::Off;
        }
        if self.successes < SUCCESSES_MAX {
            self.successes += 1;
            self.outbox.push_back(Output::Succeeded { base: sent.base, to: sent.to, kind, rtt });
        }
    }

    fn advance_birthday(&mut self) {
        while self.birthday.next_at().is_some_and(|at| at <= self.now) {
            match &mut self.birthday {
                Birthday::Off => return,
                Birthday::Sockets { asked: false, .. } => {
                    let Birthday::Sockets { asked, at, .. } = &mut self.birthday else { return };
                    (*asked, *at) = (true, Duration::MAX);
                    self.outbox.push_back(Output::OpenSockets(BIRTHDAY_SOCKETS));
                }
                Birthday::Sockets { towards, open, next, round, at, .. } => {
                    let (towards, socket) = (*towards, *next);
                    *at += BIRTHDAY_PACE;
                    *next += 1;
                    if *next >= *open {
                        // Each socket sends twice, because the first datagram may be lost.
                        *next = 0;
                        *round += 1;
                        if *round >= 2 || *open == 0 {
                            *at = Duration::MAX;
                        }
                    }
                    if socket < *open {
                        self.check(Base::Extra(socket), towards, TargetKind::Birthday);
                    }
                }
                Birthday::Probes { at, ports } => {
                    *at += BIRTHDAY_PACE;
                    match ports.pop() {
                        Some(to) => self.check(Base::Main, to, TargetKind::Birthday),
                        None => self.birthday = Birthday::Off,
                    }
                }
            }
        }
    }
}

impl Birthday {
    /// Plans the birthday method only if exactly one side has random ports. If both have, the
    /// chance is too small.
    fn plan(config: &PunchConfig, now: Duration, rng: &mut ChaCha8Rng) -> Self {
        let draws = |nat| matches!(nat, NatHint::Symmetric | NatHint::Sequential(_));
        let Some(towards) = outside(&config.remote) else { return Self::Off };
        let at = now + BIRTHDAY_AFTER;
        match (draws(config.local_nat), draws(config.remote_nat)) {
            (true, false) => Self::Sockets { towards, asked: false, open: 0, next: 0, round: 0, at },
            (false, true) => {
                // Different random ports from 1024, by a partial shuffle.
                let mut ports = (1024..=u16::MAX).collect::<Vec<_>>();
                for index in 0..BIRTHDAY_PORTS {
                    let other = rng.random_range(index..ports.len());
                    ports.swap(index, other);
                }
                ports.truncate(BIRTHDAY_PORTS);
                let ports = ports.into_iter().map(|port| SocketAddr::new(towards.ip(), port)).collect();
                Self::Probes { at: at + BIRTHDAY_LEAD, ports }
            }
            _ => Self::Off,
        }
    }

    fn next_at(&self) -> Option<Duration> {
        match self {
            Self::Off => None,
            Self::Sockets { at, .. } | Self::Probes { at, .. } => Some(*at).filter(|at| *at != Duration::MAX),
        }
    }
}
