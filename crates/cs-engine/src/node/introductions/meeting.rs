//! Lets two devices exchange their addresses through the BitTorrent DHT (NODE-89).
//!
//! Each device writes a sealed *card* to a slot of its own, and reads the slot of the other. A card
//! has a nonce, and names the last nonce that its writer has read. A device answers each new nonce
//! with fresh addresses. When a card names this device's nonce, the other device is there now.
//! Both then punch holes, in rounds that begin at the same times by their wall clocks. If the
//! clocks differ, the rounds still overlap.

use std::net::SocketAddr;
use std::time::Duration;

use cs_crypto::aead::{open_derived, seal_derived};
use cs_identity::NodeId;
use cs_transport::mapping::is_global;
use cs_transport::wire::{Card, Connect};

use crate::base::context::Context;
use crate::base::ports::InternetStep;

/// The wait before the DHT is used. Most devices connect at a known address within it.
const BEGIN_AFTER: Duration = Duration::from_secs(2);

/// The time between two reads while an answer is likely, and for how long it is after a card.
const QUICK: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(40));

/// The time between two other reads. It doubles when the other device has been away for an hour.
const SLOW: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(3600));

/// The first and the longest time between two nonces. BEP 44 asks for a write every hour.
const RENEWAL: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(30 * 60));

/// The first and the longest wait after a write that no node took.
const RETRY: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));

/// The time between two rounds of punching, of which each takes 7 s.
const ROUND_MS: u64 = 8000;
const ROUNDS: u8 = 3;

/// All keys change after this time.
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// By how much two clocks may differ around the change of keys.
const SKEW_MS: u64 = 2 * 60 * 60 * 1000;

/// The result of an [`InternetStep`].
#[derive(Debug)]
#[non_exhaustive]
pub enum InternetNews {
    /// The addresses of this node.
    Gathered(Connect),
    /// A node of the DHT has stored the item.
    Stored,
    /// No node of the DHT has stored it.
    NotStored,
    /// A node has an item of this device with a higher sequence number.
    Outdated {
        /// That number.
        seq: i64,
    },
    /// The IDs and addresses of nodes of the DHT that have answered.
    Known(Vec<([u8; 20], SocketAddr)>),
    /// An item was found.
    Read {
        /// Its sequence number.
        seq: i64,
        /// Its value.
        value: Vec<u8>,
    },
}

/// Why two devices are not connected yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// No node of the DHT has taken this device's card.
    NoDht,
    /// The other device has not answered.
    NoAnswer,
    /// It has answered, and the first round of punching has not ended.
    Punching,
    /// Punching failed, and a card has no public address.
    NoStun,
    /// Punching failed.
    Routers,
}

/// The search for one other device.
pub(super) struct Meeting {
    pub(super) number: u64,
    secret: [u8; 32],
    /// Which of the two slots this device writes.
    is_first: bool,
    /// `None` if the holder of an invitation is expected.
    peer: Option<NodeId>,
    began_at: Duration,
    nonce: [u8; 16],
    mine: Option<Connect>,
    /// The newest card of the other device: its sequence number, writer and addresses.
    theirs: Option<(i64, NodeId, Connect)>,
    writing: Writing,
    /// When to read next. `None` while the DHT does not answer.
    read_at: Option<Duration>,
    quick_until: Duration,
    reads: u64,
    /// When the next round begins, and how many are left after it.
    round: Option<(Duration, u8)>,
    /// How many rounds have begun since this device's nonce was made.
    rounds_begun: u8,
    has_failed: bool,
}

/// The state of this device's slot.
struct Writing {
    is_running: bool,
    due_at: Option<Duration>,
    retry_after: Duration,
    renew_at: Duration,
    renew_after: Duration,
    seq: i64,
}

impl Meeting {
    pub(super) fn new(
        now: Duration,
        number: u64,
        secret: [u8; 32],
        is_first: bool,
        peer: Option<NodeId>,
    ) -> Self {
        let writing = Writing {
            is_running: false,
            due_at: None,
            retry_after: RETRY.0,
            renew_at: now + BEGIN_AFTER,
            renew_after: RENEWAL.0,
            seq: 0,
        };
        Self {
            number,
            secret,
            is_first,
            peer,
            began_at: now,
            nonce: [0; 16],
            mine: None,
            theirs: None,
            writing,
            read_at: None,
            quick_until: now,
            reads: 0,
            round: None,
            rounds_begun: 0,
            has_failed: false,
        }
    }

    /// Returns when this meeting next needs the DHT.
    pub(super) fn lookup_at(&self) -> Option<Duration> {
        self.write_at().into_iter().chain(self.read_at).min()
    }

    fn write_at(&self) -> Option<Duration> {
        let Writing { is_running, due_at, renew_at, .. } = self.writing;
        (!is_running).then(|| due_at.map_or(renew_at, |at| at.min(renew_at)))
    }

    /// Begins the write or read that is due. Slow reads are `thrift` times rarer.
    pub(super) fn look_up(&mut self, cx: &mut Context, thrift: u32) {
        let (now, meeting) = (cx.now, self.number);
        if self.write_at().is_some_and(|at| at <= now) {
            if self.writing.renew_at <= now {
                self.renew(cx);
            }
            (self.writing.is_running, self.writing.due_at) = (true, None);
            return step(cx, InternetStep::Gather { meeting });
        }
        let slow = SLOW.0 * thrift * if now < self.began_at + SLOW.1 { 1 } else { 2 };
        self.read_at = Some(now + if now < self.quick_until { QUICK.0 } else { slow });
        self.reads += 1;
        // Around the change of keys, every other read is for the day on the other side of it.
        let (today, unix_ms) = (self.day(cx.unix_ms()), cx.unix_ms());
        let near = [unix_ms.saturating_sub(SKEW_MS), unix_ms + SKEW_MS].map(|ms| self.day(ms));
        let day = near.into_iter().find(|day| *day != today && self.reads.is_multiple_of(2)).unwrap_or(today);
        let after = self.theirs.as_ref().map(|(seq, ..)| *seq);
        step(cx, InternetStep::Get { meeting, key: self.keys(!self.is_first, day).0, after });
    }

    /// Makes a new nonce, which the other device will answer.
    fn renew(&mut self, cx: &mut Context) {
        self.nonce.copy_from_slice(&cx.random()[..16]);
        (self.round, self.rounds_begun) = (None, 0);
        let until_tomorrow = Duration::from_millis(DAY_MS - self.shifted(cx.unix_ms()) % DAY_MS);
        self.writing.renew_at = cx.now + self.writing.renew_after.min(until_tomorrow);
        self.writing.renew_after = RENEWAL.1.min(self.writing.renew_after * 2);
    }

    /// Takes the result of a step. Returns a device with the addresses at which to dial it.
    pub(super) fn on_news(
        &mut self,
        cx: &mut Context,
        news: InternetNews,
    ) -> Option<(NodeId, Vec<SocketAddr>)> {
        match news {
            InternetNews::Gathered(connect) => self.write(cx, Connect { nonce: self.nonce, ..connect }),
            InternetNews::Stored => {
                (self.writing.is_running, self.writing.retry_after) = (false, RETRY.0);
                self.read_at = Some(cx.now);
                // A device that has been away for long is not likely to answer a new nonce.
                if cx.now < self.began_at + SLOW.1 {
                    self.quick_until = cx.now + QUICK.1;
                }
            }
            InternetNews::NotStored => {
                let Writing { is_running, due_at, retry_after, .. } = &mut self.writing;
                (*is_running, *due_at, self.read_at) = (false, Some(cx.now + *retry_after), None);
                *retry_after = RETRY.1.min(*retry_after * 2);
            }
            // The clock was set back.
            InternetNews::Outdated { seq } if seq > self.writing.seq => {
                (self.writing.seq, self.writing.due_at) = (seq, Some(cx.now));
            }
            InternetNews::Outdated { .. } | InternetNews::Known(_) => {}
            InternetNews::Read { seq, value } => return self.read(cx, seq, &value),
        }
        None
    }

    fn write(&mut self, cx: &mut Context, mine: Connect) {
        let read = self.theirs.as_ref().map_or([0; 16], |(.., theirs)| theirs.nonce);
        let mut card = Vec::new();
        Card::new(*cx.me.as_bytes(), read, mine.clone()).encode(&mut card);
        self.mine = Some(mine);
        // The time makes the number rise across restarts too.
        self.writing.seq = self.writing.seq.saturating_add(1).max(cx.unix_ms().cast_signed());
        let (seq, (key, seal)) = (self.writing.seq, self.keys(self.is_first, self.day(cx.unix_ms())));
        let value = seal_derived(&seal, &seq.to_be_bytes(), &card);
        step(cx, InternetStep::Put { meeting: self.number, key, seq, value });
    }

    fn read(&mut self, cx: &Context, seq: i64, value: &[u8]) -> Option<(NodeId, Vec<SocketAddr>)> {
        if self.theirs.as_ref().is_some_and(|(known, ..)| seq <= *known) {
            return None;
        }
        let (_, seal) = self.keys(!self.is_first, self.day(u64::try_from(seq).ok()?));
        let card = Card::from_bytes(&open_derived(&seal, &seq.to_be_bytes(), value).ok()?).ok()?;
        let writer = NodeId::from_bytes(&card.node).ok()?;
        if writer == cx.me || self.peer.is_some_and(|peer| peer != writer) {
            return None;
        }
        if self.theirs.as_ref().is_none_or(|(.., theirs)| theirs.nonce != card.connect.nonce) {
            (self.writing.due_at, self.quick_until) = (Some(cx.now), cx.now + QUICK.1);
        }
        if card.read == self.nonce {
            let first_at = cx.now + Duration::from_millis(ROUND_MS - cx.unix_ms() % ROUND_MS);
            self.round = Some((first_at, ROUNDS - 1));
            let end_at = first_at + Duration::from_millis(ROUND_MS) * u32::from(ROUNDS);
            self.writing.renew_at = self.writing.renew_at.max(end_at);
        }
        // A card must not make this device send to its own loopback.
        let addrs =
            card.connect.candidates.iter().map(|it| it.addr).filter(|it| !it.ip().is_loopback()).collect();
        self.theirs = Some((seq, writer, card.connect));
        Some((writer, addrs))
    }

    /// Returns when the next round of punching begins.
    pub(super) fn round_at(&self) -> Option<Duration> {
        self.round.map(|(at, _)| at)
    }

    /// Begins a round of punching, if one is due.
    pub(super) fn punch(&mut self, cx: &mut Context) {
        let Some((_, left)) = self.round.take_if(|(at, _)| *at <= cx.now) else { return };
        self.round = left.checked_sub(1).map(|left| (cx.now + Duration::from_millis(ROUND_MS), left));
        self.has_failed |= self.rounds_begun > 0;
        self.rounds_begun = self.rounds_begun.saturating_add(1);
        if let (Some(mine), Some((_, peer, theirs))) = (self.mine.clone(), self.theirs.clone()) {
            step(cx, InternetStep::Punch { peer, mine, theirs });
        }
    }

    pub(super) fn obstacle(&self) -> Obstacle {
        let is_public = |connect: &Connect| connect.candidates.iter().any(|it| is_global(it.addr.ip()));
        let mut both = self.mine.iter().chain(self.theirs.iter().map(|(.., theirs)| theirs));
        match (self.round.is_some() || self.rounds_begun > 0, self.has_failed) {
            _ if self.read_at.is_none() => Obstacle::NoDht,
            (false, _) => Obstacle::NoAnswer,
            (true, false) => Obstacle::Punching,
            (true, true) if both.all(is_public) => Obstacle::Routers,
            (true, true) => Obstacle::NoStun,
        }
    }

    /// Shifts a time by a part of a day, so that not all keys of a device change at once.
    fn shifted(&self, unix_ms: u64) -> u64 {
        let [a, b, c, d, ..] = blake3::derive_key("cosync 2026 meeting hour", &self.secret);
        unix_ms.saturating_add(u64::from(u32::from_le_bytes([a, b, c, d])) % DAY_MS)
    }

    fn day(&self, unix_ms: u64) -> u64 {
        self.shifted(unix_ms) / DAY_MS
    }

    /// Returns the key that signs a slot on a day, and the key that seals its card.
    fn keys(&self, is_first: bool, day: u64) -> ([u8; 32], [u8; 32]) {
        let slot = [&self.secret[..], &[u8::from(is_first)], &day.to_be_bytes()].concat();
        (
            blake3::derive_key("cosync 2026 meeting slot", &slot),
            blake3::derive_key("cosync 2026 meeting seal", &slot),
        )
    }
}

pub(super) fn step(cx: &mut Context, step: InternetStep) {
    cx.outbox.internet(step);
}
