//! GOS-21: among honest machines, no schedule of delays, bursts or restarts leads to a ban or a
//! lost payload.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_gossip::{Config, Event, Gossip, Input, Lane, MessageId, Output, PeerFault, Refused};
use cs_identity::NodeId;
use proptest::collection::vec;
use proptest::prelude::*;

use crate::network::node_id;

/// A message takes one tick, unless its link is slow.
const TICK: Duration = Duration::from_millis(20);
/// The ticks in a second.
const SECOND: u32 = 50;
/// All trouble ends within this many ticks: the bound of GOS-21.
const TROUBLE: u32 = 20 * SECOND;
/// The most steps of a schedule. Together, their bursts fit into the cache.
const STEPS: usize = 8;
const LANES: [Lane; 4] = [Lane::Control, Lane::Urgent, Lane::Normal, Lane::Bulk];

/// Nodes are named by any number, modulo their count.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// A node publishes equal payloads at once.
    Burst { node: usize, lane: Lane, count: usize, bytes: usize },
    /// A node reads at most `reads` messages a tick, of each of these lanes, from one peer or all.
    Slow { node: usize, from: Option<usize>, lanes: [bool; 4], reads: usize, ticks: u32 },
    /// A node starts again, with the same key and seed, and its clock at zero.
    Restart { node: usize },
}

#[derive(Clone, Debug)]
struct Schedule {
    nodes: usize,
    /// Whether the program reports `Input::Backlog`.
    reports: bool,
    /// Whether it closes a connection at `Output::Disconnect`.
    hangs_up: bool,
    /// Each step with its tick, counted from the end of the first second.
    steps: Vec<(u32, Step)>,
}

fn schedule() -> impl Strategy<Value = Schedule> {
    let node = || 0..12_usize;
    let size = prop_oneof![
        4 => (1..50_usize, 0..99_usize),
        2 => (200..1500_usize, 0..99_usize),
        1 => (1..6_usize, 9000..100_000_usize),
    ];
    let burst = (node(), 0..4_usize, size).prop_map(|(node, lane, (count, bytes))| Step::Burst {
        node,
        lane: LANES[lane],
        count,
        bytes,
    });
    let lanes = prop_oneof![Just([true; 4]), any::<[bool; 4]>()];
    let slow = (node(), proptest::option::of(node()), lanes, 0..3_usize, 1..TROUBLE)
        .prop_map(|(node, from, lanes, reads, ticks)| Step::Slow { node, from, lanes, reads, ticks });
    let step = prop_oneof![3 => burst, 3 => slow, 1 => node().prop_map(|node| Step::Restart { node })];
    (prop_oneof![2..5_usize, 2..13_usize], any::<[bool; 2]>(), vec((0..TROUBLE, step), 1..=STEPS))
        .prop_map(|(nodes, [reports, hangs_up], steps)| Schedule { nodes, reports, hangs_up, steps })
}

struct Node {
    gossip: Gossip,
    started: u32,
    /// What it has published or received since its start.
    has: BTreeSet<MessageId>,
    /// Payloads that it publishes when there is room.
    unsent: VecDeque<(Lane, usize)>,
}

struct World {
    schedule: Schedule,
    tick: u32,
    ids: Vec<NodeId>,
    nodes: Vec<Node>,
    /// The lanes of each open connection, by sender and receiver.
    links: BTreeMap<(usize, usize), [VecDeque<Vec<u8>>; 4]>,
    /// Connections that close when their first node's messages have arrived.
    closing: BTreeSet<(usize, usize)>,
    published: BTreeSet<MessageId>,
}

impl World {
    /// Runs a schedule and a quiet minute, and checks the law.
    fn check(schedule: Schedule) {
        let ids = (0..schedule.nodes as u32).map(node_id).collect();
        let (nodes, links, closing, published) = Default::default();
        let mut world = Self { schedule, tick: 0, ids, nodes, links, closing, published };
        world.nodes = (0..world.ids.len()).map(|node| world.start(node)).collect();
        while world.tick < SECOND + TROUBLE || (world.tick < 80 * SECOND && !world.lacking().is_empty()) {
            world.turn();
        }
        assert_eq!(world.lacking(), [], "nodes, and how many payloads they lack");
        // Duplicates may still be under way.
        (0..SECOND).for_each(|_| world.turn());
    }

    fn lacking(&self) -> Vec<(usize, usize)> {
        let most = self.nodes.iter().map(|node| &node.has).max_by_key(|has| has.len()).unwrap();
        let differs = |node: &Node| if node.has == *most { 0 } else { (most.len() - node.has.len()).max(1) };
        let lacks = self.nodes.iter().map(|node| differs(node) + node.unsent.len());
        lacks.enumerate().filter(|(_, count)| *count > 0).collect()
    }

    fn start(&self, node: usize) -> Node {
        let id = self.ids[node];
        let mut gossip = Gossip::new(Config::default(), id, Duration::ZERO, *id.as_bytes()).unwrap();
        // Nodes with and without GOS-22 share a topic.
        gossip.stagger_urgent(Duration::ZERO, TICK * (node as u32 % 3));
        gossip.join(Duration::ZERO, vec![self.ids[(node + 1) % self.ids.len()]]);
        Node { gossip, started: self.tick, has: BTreeSet::new(), unsent: VecDeque::new() }
    }

    fn turn(&mut self) {
        self.tick += 1;
        let count = self.nodes.len();
        for (_, step) in self
            .schedule
            .steps
            .clone()
            .into_iter()
            .filter(|(at, _)| SECOND + at == self.tick)
            .collect::<Vec<_>>()
        {
            match step {
                Step::Burst { node, lane, count: payloads, bytes } => {
                    self.nodes[node % count].unsent.extend(std::iter::repeat_n((lane, bytes), payloads));
                }
                Step::Restart { node } => {
                    (0..count).for_each(|peer| self.cut(node % count, peer));
                    self.nodes[node % count] = self.start(node % count);
                }
                Step::Slow { .. } => {}
            }
        }
        for (from, to) in self.links.keys().copied().collect::<Vec<_>>() {
            self.carry(from, to);
        }
        for node in 0..count {
            self.publish(node);
            let now = self.now(node);
            self.nodes[node].gossip.handle_timeout(now);
            while let Some(output) = self.nodes[node].gossip.poll_output() {
                self.carry_out(node, output);
            }
        }
    }

    fn publish(&mut self, place: usize) {
        let now = self.now(place);
        let node = &mut self.nodes[place];
        // Without a neighbour, a restarted node may have nothing that differs from its last start.
        while let Some(&(lane, bytes)) =
            node.unsent.front().filter(|_| node.gossip.counters().messages_sent > 8)
        {
            match node.gossip.publish(now, lane, vec![7; bytes]) {
                Ok(id) => assert!(node.has.insert(id) && self.published.insert(id), "an ID is used twice"),
                Err(refused) => return assert_eq!(refused, Refused::Congested),
            }
            node.unsent.pop_front();
        }
    }

    /// Delivers the messages of one direction that the receiver reads in this tick.
    fn carry(&mut self, from: usize, to: usize) {
        let reads = [0, 1, 2, 3].map(|lane| self.reads(from, to, lane));
        let Some(lanes) = self.links.get_mut(&(from, to)) else { return };
        let read = lanes.iter_mut().zip(reads).flat_map(|(lane, reads)| lane.drain(..reads.min(lane.len())));
        let read: Vec<Vec<u8>> = read.collect();
        let held = lanes.iter().flatten().map(Vec::len).sum();
        for bytes in &read {
            self.input(to, Input::Message { from: self.ids[from], bytes });
        }
        if self.schedule.reports {
            self.input(from, Input::Backlog { peer: self.ids[to], bytes: held });
        }
        if held == 0 && self.closing.contains(&(from, to)) {
            self.cut(from, to);
        }
    }

    fn reads(&self, sender: usize, receiver: usize, lane: usize) -> usize {
        let count = self.nodes.len();
        let limits = self.schedule.steps.iter().filter_map(|&(at, step)| {
            let Step::Slow { node, from, lanes, reads, ticks } = step else { return None };
            let is_on = (SECOND + at..SECOND + TROUBLE.min(at + ticks)).contains(&self.tick);
            let is_link = node % count == receiver && from.is_none_or(|from| from % count == sender);
            (is_on && is_link && lanes[lane]).then_some(reads)
        });
        limits.min().unwrap_or(usize::MAX)
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        let place = |id| self.ids.iter().position(|known| *known == id).unwrap();
        match output {
            Output::Send { to, lane, bytes } => {
                if let Some(lanes) = self.links.get_mut(&(node, place(to))) {
                    lanes[lane as usize].push_back(bytes);
                }
            }
            Output::Connect { peer } => {
                for (from, to) in [(node, place(peer)), (place(peer), node)] {
                    if self.links.contains_key(&(from, to)) {
                        continue;
                    }
                    self.links.insert((from, to), Default::default());
                    self.input(from, Input::PeerUp { peer: self.ids[to] });
                }
            }
            Output::Disconnect { peer }
                if self.schedule.hangs_up && self.links.contains_key(&(node, place(peer))) =>
            {
                self.closing.insert((node, place(peer)));
            }
            Output::Event(Event::Deliver { id, .. }) => {
                assert!(self.nodes[node].has.insert(id), "delivered twice")
            }
            Output::Event(Event::Shunned { peer }) => panic!("{node} bans {}", place(peer)),
            Output::Disconnect { .. } | Output::Event(_) => {}
        }
    }

    fn cut(&mut self, a: usize, b: usize) {
        for (from, to) in [(a, b), (b, a)] {
            self.closing.remove(&(from, to));
            if self.links.remove(&(from, to)).is_some() {
                self.input(from, Input::PeerDown { peer: self.ids[to] });
            }
        }
    }

    fn input(&mut self, node: usize, input: Input<'_>) {
        let now = self.now(node);
        let handled = self.nodes[node].gossip.handle_input(now, input);
        assert!(matches!(handled, Ok(()) | Err(PeerFault::TooMuch)), "{handled:?}");
    }

    fn now(&self, node: usize) -> Duration {
        TICK * (self.tick - self.nodes[node].started)
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    #[cfg(feature = "long-tests")]
    fn honest_nodes_ban_nobody_and_lose_nothing(schedule in schedule()) {
        World::check(schedule);
    }
}

/// Checks three nodes, with every kind of program.
fn check_three(steps: &[(u32, Step)]) {
    for (reports, hangs_up) in [(false, false), (false, true), (true, false), (true, true)] {
        World::check(Schedule { nodes: 3, reports, hangs_up, steps: steps.to_vec() });
    }
}

fn stall(node: usize, seconds: u32) -> Step {
    Step::Slow { node, from: None, lanes: [true; 4], reads: 0, ticks: seconds * SECOND }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_burst_arrives_on_every_lane_also_at_a_node_that_stalls() {
    for lane in LANES {
        let burst = Step::Burst { node: 0, lane, count: 2000, bytes: 200 };
        check_three(&[(SECOND, burst)]);
        check_three(&[(0, stall(2, 15)), (10 * SECOND, burst)]);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_burst_that_fills_the_cache_arrives() {
    for (count, bytes) in [(16_384, 10), (60, 65_000)] {
        let steps = vec![(SECOND, Step::Burst { node: 0, lane: Lane::Bulk, count, bytes })];
        World::check(Schedule { nodes: 3, reports: true, hangs_up: true, steps });
    }
}

#[test]
fn a_node_that_restarts_with_its_seed_is_heard_again() {
    let (restart, burst) =
        (Step::Restart { node: 0 }, Step::Burst { node: 0, lane: Lane::Normal, count: 2, bytes: 6 });
    check_three(&[(0, restart), (2 * SECOND, burst), (4 * SECOND, restart), (6 * SECOND, burst)]);
}
