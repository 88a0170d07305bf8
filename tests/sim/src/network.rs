//! The network between nodes: delays, losses, partitions and sessions.

use crate::Chance;
use crate::happening::{Held, lane_number};
use cs_transport::wire::Lane;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// A session ends after this time without a packet, as in the transport.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// A dial ends after this time without an answer, as in the transport.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A sealed request ends after this time without an answer, as in the driver.
pub(crate) const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// The further delay between two regions, one way.
const BETWEEN_REGIONS: Duration = Duration::from_millis(75);

/// The properties of the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weather {
    /// Shortest and longest delay of links, one way.
    pub delay: (Duration, Duration),
    /// How many of 1,000 datagrams are lost. Sessions send them again, which causes a delay.
    pub loss_per_mille: u64,
    /// Bytes a second of a session in one direction.
    pub bandwidth: u64,
}

impl Default for Weather {
    /// Typical values for the internet.
    fn default() -> Self {
        Self {
            delay: (Duration::from_millis(2), Duration::from_millis(90)),
            loss_per_mille: 10,
            bandwidth: 4 << 20,
        }
    }
}

/// A session between two runs of two nodes. End 0 has dialled.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) ends: [usize; 2],
    pub(crate) lives: [u32; 2],
    pub(crate) exporter: [u8; 32],
    /// Whether each end knows that the session is open.
    pub(crate) up: [bool; 2],
    /// Since when no packet gets through.
    pub(crate) silent_since: Option<Duration>,
    /// When the last message of each lane arrives, for each receiving end.
    last_at: [[Duration; 4]; 2],
    /// When the line to each end is free again.
    free_at: [Duration; 2],
    /// Delayed messages for each receiving end.
    pub(crate) held: [VecDeque<Held>; 2],
    /// Bytes under way to each receiving end.
    pub(crate) queued: [usize; 2],
}

impl Session {
    pub(crate) fn new(ends: [usize; 2], lives: [u32; 2], exporter: [u8; 32]) -> Self {
        Self {
            ends,
            lives,
            exporter,
            up: [false; 2],
            silent_since: None,
            last_at: [[Duration::ZERO; 4]; 2],
            free_at: [Duration::ZERO; 2],
            held: [VecDeque::new(), VecDeque::new()],
            queued: [0; 2],
        }
    }

    /// Returns the end of this node.
    pub(crate) fn end_of(&self, node: usize) -> usize {
        usize::from(self.ends[0] != node)
    }
}

#[derive(Debug)]
pub(crate) struct Network {
    weather: Weather,
    seed: u64,
    pub(crate) sessions: BTreeMap<u64, Session>,
    next_session: u64,
    /// Pairs of nodes between which nothing gets through, by direction.
    cuts: BTreeSet<(usize, usize)>,
    /// How many times slower than others these nodes send.
    slow: BTreeMap<usize, u32>,
    /// The bytes a second that the sessions of these nodes send together.
    uplinks: BTreeMap<usize, u64>,
    /// The region of these nodes. All others are in region 0.
    pub(crate) regions: BTreeMap<usize, usize>,
    chance: Chance,
}

impl Network {
    pub(crate) fn new(seed: u64, weather: Weather) -> Self {
        let chance = Chance::new(seed, "network");
        Self {
            weather,
            seed,
            sessions: BTreeMap::new(),
            next_session: 0,
            cuts: BTreeSet::new(),
            slow: BTreeMap::new(),
            uplinks: BTreeMap::new(),
            regions: BTreeMap::new(),
            chance,
        }
    }

    /// Returns the delay of a datagram: that of the link, and some jitter.
    pub(crate) fn delay(&mut self, from: usize, to: usize) -> Duration {
        let base = self.least_delay(from, to);
        base + self.chance.span(base / 4)
    }

    /// Returns the delay of a link without jitter.
    pub(crate) fn least_delay(&self, from: usize, to: usize) -> Duration {
        let link = (from.min(to) as u64) << 32 | from.max(to) as u64;
        let (least, most) = self.weather.delay;
        let region = |node| self.regions.get(&node).copied().unwrap_or(0);
        let far = if region(from) == region(to) { Duration::ZERO } else { BETWEEN_REGIONS };
        far + least + Chance::new(self.seed ^ link, "link").span(most.saturating_sub(least))
    }

    pub(crate) fn loses_one(&mut self) -> bool {
        self.chance.below(1000) < self.weather.loss_per_mille
    }

    pub(crate) fn set_cut(&mut self, from: usize, to: usize, cut: bool) {
        if cut {
            self.cuts.insert((from, to));
        } else {
            self.cuts.remove(&(from, to));
        }
    }

    pub(crate) fn set_slow(&mut self, node: usize, times: u32) {
        self.slow.insert(node, times);
    }

    pub(crate) fn set_uplink(&mut self, node: usize, rate: u64) {
        self.uplinks.insert(node, rate);
    }

    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
    }

    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// Opens a session with its own random exporter secret, which stands for the result of the
    /// handshake.
    pub(crate) fn open(&mut self, ends: [usize; 2], lives: [u32; 2]) -> u64 {
        self.next_session += 1;
        let session = Session::new(ends, lives, self.chance.bytes());
        self.sessions.insert(self.next_session, session);
        self.next_session
    }

    /// Returns the session between two nodes, if there is one.
    pub(crate) fn between(&self, a: usize, b: usize) -> Option<u64> {
        let joins = |s: &Session| s.ends == [a, b] || s.ends == [b, a];
        self.sessions.iter().find(|(_, s)| joins(s)).map(|(id, _)| *id)
    }

    pub(crate) fn of_node(&self, node: usize) -> Vec<u64> {
        self.sessions.iter().filter(|(_, s)| s.ends.contains(&node)).map(|(id, _)| *id).collect()
    }

    /// Returns when and where a message arrives. Messages of a lane keep their order, except in the
    /// bulk lane.
    pub(crate) fn send(
        &mut self,
        now: Duration,
        id: u64,
        from: usize,
        lane: Lane,
        len: usize,
    ) -> Option<(usize, Duration)> {
        let (end, to) = {
            let session = self.sessions.get(&id)?;
            let end = 1 - session.end_of(from);
            (end, session.ends[end])
        };
        let times = self.slow.get(&from).max(self.slow.get(&to)).copied().unwrap_or(1);
        let repeated = if self.loses_one() { self.delay(from, to) * 2 } else { Duration::ZERO };
        let delay = (self.delay(from, to) + repeated) * times;
        let span = Duration::from_nanos(len as u64 * 1_000_000_000 / self.weather.bandwidth) * times;
        // The sessions that are sending share the line equally. Those that begin first get a little more.
        let shared = self.uplinks.get(&from).map_or(Duration::ZERO, |rate| {
            let sends = |it: &Session| it.ends.contains(&from) && it.free_at[1 - it.end_of(from)] > now;
            let others = self.sessions.iter().filter(|(other, it)| **other != id && sends(it)).count();
            Duration::from_nanos((len * (others + 1)) as u64 * 1_000_000_000 / rate)
        });
        let session = self.sessions.get_mut(&id)?;
        session.queued[end] += len;
        // Messages in other lanes can overtake bulk messages.
        let at = if lane == Lane::Bulk {
            session.free_at[end] = session.free_at[end].max(now) + span.max(shared);
            session.free_at[end] + delay
        } else {
            let last = &mut session.last_at[end][lane_number(lane)];
            *last = (*last + Duration::from_nanos(1)).max(now + span + delay);
            *last
        };
        Some((to, at))
    }

    /// Delays all messages to this end until it knows of the session.
    pub(crate) fn not_before(&mut self, id: u64, end: usize, at: Duration) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.last_at[end] = [at; 4];
            session.free_at[end] = at;
        }
    }
}
