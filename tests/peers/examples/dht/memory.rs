//! Runs cs-dht without sockets, for the comparison with libp2p: messages are passed in memory. A
//! request to a node that has ended fails at once.

use crate::sockets::Network;
use cs_dht::{Config, Contact, Dht, Event, Input, Key, LookupId, Mode, Output, Refused, RpcId};
use cs_identity::{NodeId, SecretKey};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

pub(crate) struct Memory {
    nodes: Vec<Node>,
    places: BTreeMap<NodeId, usize>,
    letters: VecDeque<Letter>,
    began: Instant,
}

struct Node {
    dht: Dht,
    contact: Contact,
    events: VecDeque<Event>,
}

enum Letter {
    Question { from: usize, rpc: RpcId, to: NodeId, bytes: Vec<u8> },
    Answer { from: NodeId, rpc: RpcId, to: usize, bytes: Vec<u8> },
}

impl Network for Memory {
    async fn start(count: usize) -> Self {
        let (nodes, places) = (Vec::new(), BTreeMap::new());
        let mut network = Self { nodes, places, letters: VecDeque::new(), began: Instant::now() };
        for index in 0..count {
            network.add(index);
            if index > 0 {
                let first = network.nodes[0].contact.clone();
                let now = network.began.elapsed();
                network.nodes[index].dht.bootstrap(now, vec![first]);
                network.run(index, |event| matches!(event, Event::Bootstrapped { .. }));
            }
        }
        network
    }

    async fn put(&mut self, at: usize, value: Vec<u8>) {
        let event = self.ask(at, |dht, now| dht.put_immutable(now, value).map(|(_, lookup)| lookup));
        assert!(matches!(event, Event::Stored { replicas: 1.., .. }), "{event:?}");
    }

    async fn get(&mut self, at: usize, value: &[u8]) -> Option<Option<u32>> {
        match self.ask(at, |dht, now| dht.get_immutable(now, Key::of_immutable(value))) {
            Event::Immutable { value: Some(found), effort, .. } if found == value => Some(Some(effort.rpcs)),
            _ => None,
        }
    }

    async fn stop(&mut self, rest: usize) {
        self.nodes.truncate(rest);
        self.places.retain(|_, place| *place < rest);
        self.letters.clear();
    }
}

impl Memory {
    fn add(&mut self, index: usize) {
        let chance = || {
            let mut bytes = [0; 32];
            getrandom::fill(&mut bytes).expect("the system has chance");
            bytes
        };
        let id = SecretKey::from_bytes(chance()).node_id();
        let addr = SocketAddr::from(([127, 0, 0, 1], 1_000 + index as u16));
        let now_ms = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis();
        let mut config = Config::new(now_ms as u64);
        config.mode = Mode::Server;
        // All nodes share one address, so the limit for one address must be high.
        config.requests_per_second_max = u8::MAX;
        let dht = Dht::new(config, id, self.began.elapsed(), chance()).expect("the settings are right");
        self.places.insert(id, index);
        self.nodes.push(Node { dht, contact: Contact { id, addrs: vec![addr] }, events: VecDeque::new() });
    }

    fn ask(
        &mut self,
        at: usize,
        command: impl FnOnce(&mut Dht, Duration) -> Result<LookupId, Refused>,
    ) -> Event {
        let now = self.began.elapsed();
        command(&mut self.nodes[at].dht, now).expect("it has joined");
        self.run(at, |event| matches!(event, Event::Stored { .. } | Event::Immutable { .. }))
    }

    /// Runs all nodes until the node `at` reports an event for which `is_meant` returns true.
    fn run(&mut self, at: usize, is_meant: impl Fn(&Event) -> bool) -> Event {
        self.nodes[at].events.clear();
        self.flush(at, None);
        loop {
            while let Some(event) = self.nodes[at].events.pop_front() {
                if is_meant(&event) {
                    return event;
                }
            }
            match self.letters.pop_front() {
                Some(letter) => self.deliver(letter),
                None => self.wait(),
            }
        }
    }

    /// Waits for the next deadline, and runs the timers that are due. Call this when no message is
    /// under way.
    fn wait(&mut self) {
        let next = self
            .nodes
            .iter()
            .filter_map(|node| node.dht.poll_timeout())
            .min()
            .expect("every node has a timer");
        std::thread::sleep(next.saturating_sub(self.began.elapsed()));
        let now = self.began.elapsed();
        for index in 0..self.nodes.len() {
            if self.nodes[index].dht.poll_timeout().is_some_and(|at| at <= now) {
                self.nodes[index].dht.handle_timeout(now);
                self.flush(index, None);
            }
        }
    }

    fn deliver(&mut self, letter: Letter) {
        let now = self.began.elapsed();
        let (index, input, asker) = match &letter {
            Letter::Question { from, rpc, to, bytes } => match self.places.get(to) {
                Some(place) => {
                    let asker = &self.nodes[*from].contact;
                    let input = Input::Request { from: asker.id, addr: asker.addrs[0], bytes, token: 0 };
                    (*place, input, Some((*from, *rpc)))
                }
                None => (*from, Input::Failed { rpc: *rpc }, None),
            },
            Letter::Answer { from, rpc, to, bytes } => {
                (*to, Input::Response { rpc: *rpc, from: *from, bytes }, None)
            }
        };
        let Some(node) = self.nodes.get_mut(index) else { return };
        node.dht.handle_input(now, input).expect("all are honest");
        self.flush(index, asker);
    }

    fn flush(&mut self, index: usize, asker: Option<(usize, RpcId)>) {
        let node = &mut self.nodes[index];
        while let Some(output) = node.dht.poll_output() {
            match output {
                Output::Request { rpc, to, bytes, .. } => {
                    self.letters.push_back(Letter::Question { from: index, rpc, to, bytes });
                }
                Output::Reply { bytes, .. } => {
                    let (to, rpc) = asker.expect("only a question leads to an answer");
                    self.letters.push_back(Letter::Answer { from: node.contact.id, rpc, to, bytes });
                }
                Output::Event(event) => node.events.push_back(event),
            }
        }
    }
}
