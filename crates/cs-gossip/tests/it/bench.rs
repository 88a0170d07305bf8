//! A test bench for one machine. The test plays all of its peers.

use std::time::Duration;

use cs_gossip::wire::{Ask, Message, VERSION, Word};
use cs_gossip::{Config, Event, Gossip, Input, Output, PeerFault};
use cs_identity::NodeId;

use crate::network::{EPOCH, node_id};

/// One machine, number 0, and its messages to peers 1, 2, 3 and so on.
pub(crate) struct Bench {
    pub(crate) now: Duration,
    pub(crate) gossip: Gossip,
    pub(crate) said: Vec<(NodeId, Message)>,
    pub(crate) events: Vec<Event>,
}

impl Bench {
    pub(crate) fn new(config: Config) -> Self {
        let gossip = Gossip::new(config, node_id(0), EPOCH, [3; 32]).unwrap();
        Self { now: EPOCH, gossip, said: Vec::new(), events: Vec::new() }
    }

    /// Creates a bench with peers 1 to `count` as neighbours. Earlier messages are dropped.
    pub(crate) fn with_neighbours(config: Config, count: u32) -> Self {
        let mut bench = Self::new(config);
        for peer in 1..=count {
            bench.up(peer);
            bench.hear(peer, &Message::Neighbour { version: VERSION, ask: Ask::High }).unwrap();
        }
        assert_eq!(bench.gossip.neighbours().count(), count as usize);
        bench.pong_all();
        bench.said.clear();
        bench.events.clear();
        bench
    }

    pub(crate) fn up(&mut self, peer: u32) {
        self.gossip.handle_input(self.now, Input::PeerUp { peer: node_id(peer) }).unwrap();
        self.drain();
    }

    pub(crate) fn backlog(&mut self, peer: u32, bytes: usize) {
        self.gossip.handle_input(self.now, Input::Backlog { peer: node_id(peer), bytes }).unwrap();
        self.drain();
    }

    pub(crate) fn hear(&mut self, peer: u32, message: &Message) -> Result<(), PeerFault> {
        let input = Input::Message { from: node_id(peer), bytes: &message.to_bytes() };
        let result = self.gossip.handle_input(self.now, input);
        self.drain();
        result
    }

    /// Every peer answers every open ping after 40 ms.
    pub(crate) fn pong_all(&mut self) {
        self.now += Duration::from_millis(40);
        for (peer, message) in std::mem::take(&mut self.said) {
            if let Message::Ping { token } = message {
                let bytes = Message::Pong { token }.to_bytes();
                self.gossip.handle_input(self.now, Input::Message { from: peer, bytes: &bytes }).unwrap();
            }
        }
        self.drain();
    }

    /// Builds a tree in which peer 1 is the parent, and is `depth` links from the root. The peers
    /// of `below` are children of this node.
    pub(crate) fn plant(&mut self, depth: u8, below: &[u32]) {
        self.hear(1, &Message::Survey(Word { number: TREE, depth, below: false, pace: 4 })).unwrap();
        for peer in below {
            self.hear(*peer, &Message::Survey(Word { number: TREE, depth: depth + 2, below: true, pace: 4 }))
                .unwrap();
        }
        // Broadcasts use the tree once it has reached all nodes.
        self.wait(Duration::from_millis(600));
        self.said.clear();
    }

    pub(crate) fn wait(&mut self, span: Duration) {
        let end = self.now + span;
        while let Some(at) = self.gossip.poll_timeout().filter(|at| *at <= end) {
            self.now = at;
            self.gossip.handle_timeout(at);
            self.drain();
        }
        self.now = end;
    }

    pub(crate) fn drain(&mut self) {
        while let Some(output) = self.gossip.poll_output() {
            match output {
                Output::Send { to, bytes, .. } => self.said.push((to, Message::from_bytes(&bytes).unwrap())),
                Output::Event(event) => self.events.push(event),
                Output::Connect { .. } | Output::Disconnect { .. } => {}
            }
        }
    }

    /// The messages to a peer since the last call.
    pub(crate) fn said_to(&mut self, peer: u32) -> Vec<Message> {
        let peer = node_id(peer);
        let (here, rest) = std::mem::take(&mut self.said).into_iter().partition(|(to, _)| *to == peer);
        self.said = rest;
        let here: Vec<(NodeId, Message)> = here;
        here.into_iter().map(|(_, message)| message).collect()
    }

    pub(crate) fn delivered(&self) -> usize {
        self.events.iter().filter(|event| matches!(event, Event::Deliver { .. })).count()
    }
}

/// The number of the third tree.
pub(crate) const TREE: u64 = 3 << 32 | 77;
