//! A server of the DHT that has contacts, and waits for each kind of reply.

use std::net::SocketAddr;
use std::time::Duration;

use cs_dht::wire::{Answer, Ask, Reply, Request};
use cs_dht::{Config, Contact, Dht, Input, Key, Mode, Output, RpcId};
use cs_identity::NodeId;

use super::{EXPIRES_MS, TOKEN, records, replies, requests};
use crate::identity::node;
use crate::laws::{bytes_of, join, split};

/// The first byte of a step. A peer and its request follow.
const REQUEST: u8 = 0;
/// The place of an open request follows, then the reply.
const REPLY: u8 = 1;
/// The place of an open request follows, which the transport cannot deliver.
const FAILURE: u8 = 2;
/// The peers answer all requests, and name no other node or record.
const ANSWER_ALL: u8 = 3;
/// The logarithm of a time in milliseconds follows.
const WAIT: u8 = 4;
/// The number of a command follows.
const COMMAND: u8 = 5;

const CONTACTS: [u8; 4] = [10, 11, 12, 13];
/// The key that signs the records and the configuration of the seeds.
const PUBLISHER: u8 = 3;

/// Runs steps. The input is accepted if the server blames no peer.
pub fn machine(bytes: &[u8]) -> bool {
    Server::after(bytes).is_accepted
}

/// All requests, each reply to a request that it fits, and the upkeep of a stored record.
pub fn machine_seeds() -> Vec<Vec<u8>> {
    let request =
        |it: Request| [vec![REQUEST, CONTACTS[0]], bytes_of(|out| it.padded_to(128).encode(out))].concat();
    let mut asking: Vec<_> = requests().into_iter().map(request).collect();
    asking.extend([vec![FAILURE, 0], vec![ANSWER_ALL], vec![WAIT, 22], vec![ANSWER_ALL]]);
    asking.extend([vec![COMMAND, 7], vec![ANSWER_ALL]]);
    let found = |record| Answer::Records { token: TOKEN, records: vec![record], nodes: Vec::new() };
    let mut seeds = vec![join(asking)];
    let open = Server::joined().open;
    for reply in replies().into_iter().chain(records().into_iter().map(found).map(Reply::new)) {
        let place = open.iter().position(|open| fits(&reply.answer, &open.ask)).unwrap_or_default();
        let step = [vec![REPLY, place as u8], bytes_of(|out| reply.encode(out))].concat();
        seeds.push(join([step]));
    }
    seeds
}

fn fits(answer: &Answer, ask: &Ask) -> bool {
    match (answer, ask) {
        (Answer::Records { records, .. }, Ask::Get { key, .. }) => records[0].key() == *key,
        (Answer::Pong | Answer::Unsupported, Ask::Ping)
        | (Answer::Nodes { .. }, Ask::FindNode { .. })
        | (Answer::Stored | Answer::NotStored(_), Ask::Store { .. })
        | (Answer::Config(_), Ask::Config { .. }) => true,
        _ => false,
    }
}

struct Server {
    dht: Dht,
    now: Duration,
    open: Vec<OpenRequest>,
    /// The last write token that the server issued.
    token: [u8; 8],
    is_accepted: bool,
}

struct OpenRequest {
    rpc: RpcId,
    to: NodeId,
    ask: Ask,
}

impl Server {
    fn after(steps: &[u8]) -> Self {
        let mut server = Self::joined();
        for step in split(steps).into_iter().take(64) {
            server.is_accepted &= server.take(step).is_some();
            server.wait(Duration::from_millis(20));
        }
        server
    }

    fn joined() -> Self {
        let now = Duration::ZERO;
        let mut config = Config::new(EXPIRES_MS - 86_400_000);
        config.mode = Mode::Server;
        config.authorities = vec![node(PUBLISHER)];
        let mut dht = Dht::new(config, node(1), now, [7; 32]).expect("the configuration is valid");
        dht.bootstrap(now, CONTACTS.map(contact).into());
        let mut server = Self { dht, now, open: Vec::new(), token: TOKEN.0, is_accepted: true };
        server.command(5);
        server.answer_all(|ask| !matches!(ask, Ask::Store { .. } | Ask::Config { .. }));
        server.dht.introduce(now, &contact(14));
        (0..5).for_each(|number| server.command(number));
        server
    }

    fn take(&mut self, step: &[u8]) -> Option<()> {
        match *step {
            [REQUEST, peer, ref request @ ..] => self.request(peer, request)?,
            [REPLY, place, ref reply @ ..] => {
                self.reply(usize::from(place).checked_rem(self.open.len())?, reply)?;
            }
            [FAILURE, place] => {
                let rpc = self.open.remove(usize::from(place).checked_rem(self.open.len())?).rpc;
                self.dht.handle_input(self.now, Input::Failed { rpc }).ok()?;
            }
            [ANSWER_ALL] => self.answer_all(|_| true),
            [WAIT, power] => self.wait(Duration::from_millis(1 << (power % 30))),
            [COMMAND, number] => self.command(number),
            _ => return None,
        }
        Some(())
    }

    /// Passes a request on. [`TOKEN`] stands for the last token, which the fuzzer cannot know.
    fn request(&mut self, peer: u8, request: &[u8]) -> Option<()> {
        let mut bytes = request.to_vec();
        if let Some(at) = bytes.windows(8).position(|window| window == TOKEN.0) {
            bytes[at..][..8].copy_from_slice(&self.token);
        }
        let input = Input::Request { from: node(peer), addr: address(peer), bytes: &bytes, token: 0 };
        self.dht.handle_input(self.now, input).ok()
    }

    fn reply(&mut self, place: usize, bytes: &[u8]) -> Option<()> {
        let open = self.open.remove(place);
        self.dht.handle_input(self.now, Input::Response { rpc: open.rpc, from: open.to, bytes }).ok()
    }

    fn answer_all(&mut self, is_chosen: fn(&Ask) -> bool) {
        for _ in 0..128 {
            let Some(place) = self.open.iter().position(|open| is_chosen(&open.ask)) else { return };
            let answer = match self.open[place].ask {
                Ask::FindNode { .. } | Ask::Sample => Answer::Nodes { token: TOKEN, nodes: Vec::new() },
                Ask::Get { .. } => Answer::Records { token: TOKEN, records: Vec::new(), nodes: Vec::new() },
                Ask::Store { .. } => Answer::Stored,
                Ask::Config { .. } => Answer::Config(None),
                _ => Answer::Pong,
            };
            self.reply(place, &bytes_of(|out| Reply::new(answer).encode(out)));
            self.take_outputs();
        }
    }

    /// Gives a command. The lookups search for the records of the seeds.
    fn command(&mut self, number: u8) {
        match number % 8 {
            0 => _ = self.dht.find_node(self.now, Key::from_bytes([number; 32])),
            1 => _ = self.dht.find_peer(self.now, node(PUBLISHER)),
            2 => _ = self.dht.find_providers(self.now, [4; 32]),
            3 => _ = self.dht.get(self.now, &node(PUBLISHER), b"salt"),
            4 => _ = self.dht.get_immutable(self.now, super::immutable().key()),
            5 => _ = self.dht.put_immutable(self.now, vec![number]),
            6 => self.dht.rejoin(self.now),
            _ => self.dht.leave(self.now),
        }
        self.take_outputs();
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.dht.handle_timeout(self.now);
        assert!(self.dht.poll_timeout().is_none_or(|at| at > self.now), "a timer fires in a loop");
        self.take_outputs();
    }

    fn take_outputs(&mut self) {
        while let Some(output) = self.dht.poll_output() {
            match output {
                Output::Request { rpc, to, bytes, .. } => {
                    let ask = Request::from_bytes(&bytes).expect("the server's request decodes").ask;
                    self.open.push(OpenRequest { rpc, to, ask });
                }
                Output::Reply { bytes, .. } => {
                    let reply = Reply::from_bytes(&bytes).expect("the server's reply decodes");
                    if let Answer::Nodes { token, .. } | Answer::Records { token, .. } = reply.answer {
                        self.token = token.0;
                    }
                }
                Output::Event(_) => {}
            }
        }
    }
}

fn contact(number: u8) -> Contact {
    Contact { id: node(number), addrs: vec![address(number)] }
}

/// Gives each peer its own subnet, since the routing table limits the contacts in one.
fn address(number: u8) -> SocketAddr {
    SocketAddr::from(([10, number, 0, 1], 4433))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{acted_on, assert_same, declared, kind_of};

    #[test]
    fn the_server_acts_on_each_kind() {
        let kind = |step: &[u8]| match step {
            [REQUEST, _, bytes @ ..] => Some(kind_of(&Request::from_bytes(bytes).unwrap().ask)),
            [REPLY, _, bytes @ ..] => Some(kind_of(&Reply::from_bytes(bytes).unwrap().answer)),
            _ => None,
        };
        let effects = |input: &[u8]| Server::after(input).dht.counters();
        let kinds = acted_on(&machine_seeds(), kind, |step| step[..2].to_vec(), effects);
        let file = "cs-dht/src/wire/message.rs";
        assert_same(&kinds, &(&declared(file, "Ask") | &declared(file, "Answer")));
    }

    #[test]
    fn the_server_stores_each_kind_of_record() {
        let stored = Server::after(&machine_seeds()[0]).dht.counters().records_stored;
        assert_eq!(stored as usize, declared("cs-dht/src/wire/record.rs", "Record").len());
    }
}
