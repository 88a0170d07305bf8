//! A member of a topic. It has neighbours, a parent in the tree, a payload of its own, and a
//! transfer under way.

use std::time::Duration;

use cs_gossip::wire::{Ask, Broadcast, Message, Way, Word};
use cs_gossip::{Config, Gossip, Input, Lane, Output};

use crate::identity::node;
use crate::laws::{join, split};

const ME: u8 = 20;
/// The first byte of a step is the peer that sends the message after it, or one of the commands
/// below. The peers before this one are neighbours, and peer 0 is the parent.
const CANDIDATE: u8 = 4;
/// The logarithm of a time in milliseconds follows.
const WAIT: u8 = 6;
/// A payload follows.
const PUBLISH: u8 = 7;
/// A peer follows.
const PEER_UP: u8 = 8;
const PEER_DOWN: u8 = 9;
/// A peer follows, and the logarithm of the bytes that wait to be sent to it.
const BACKLOG: u8 = 10;

/// Runs steps. The input is accepted if the member blames no peer.
pub fn machine(bytes: &[u8]) -> bool {
    Member::after(bytes).is_accepted
}

/// Changes of the membership, payloads, changes of the tree, and the probing of silent neighbours.
pub fn machine_seeds() -> Vec<Vec<u8>> {
    let step = |from: u8, message: Message| [vec![from], message.to_bytes()].concat();
    let id = broadcast(ME).id();
    let bytes = Message::Broadcast(broadcast(1)).to_bytes();
    let chunk = Message::Chunk { id: broadcast(1).id(), total: bytes.len() as u32, offset: 0, bytes };
    let probing = [vec![WAIT, 10], step(0, Message::Alive { target: node(1) })];
    vec![
        join([
            step(0, Message::ShuffleReply { peers: vec![node(11)] }),
            step(CANDIDATE, Message::NeighbourReply { accepted: true, peers: Vec::new() }),
            step(CANDIDATE + 1, Message::Neighbour { version: 1, ask: Ask::Join }),
            step(1, Message::ForwardJoin { joiner: node(12), ttl: 3 }),
            step(2, Message::Shuffle { peers: vec![node(13)] }),
            step(3, Message::Disconnect { leaving: true, peers: Vec::new() }),
            vec![PEER_DOWN, 0],
            vec![PEER_UP, 11],
        ]),
        join([
            step(1, chunk),
            step(2, Message::Announce { pull: true, ids: vec![(broadcast(2).id(), 1)] }),
            step(0, Message::Broadcast(broadcast(0))),
            step(3, Message::Pull { id, offset: 0 }),
            step(2, Message::TooLarge { id, limit: 1 }),
            vec![BACKLOG, 0, 20],
            vec![PUBLISH, 1],
        ]),
        join([
            vec![WAIT, 11],
            step(3, Message::Graft { push: true, id }),
            step(3, Message::Prune),
            vec![PUBLISH, 1],
            step(0, Message::Slow),
            step(2, survey(8)),
        ]),
        join([
            step(0, Message::Ping { token: 1 }),
            step(1, Message::Pong { token: 0 }),
            step(2, Message::PingFor { target: node(3) }),
            vec![WAIT, 13],
            vec![WAIT, 9],
        ]),
        join(probing.iter().cycle().take(20)),
    ]
}

fn broadcast(origin: u8) -> Broadcast {
    Broadcast {
        origin: node(origin),
        nonce: 5,
        lane: Lane::Normal,
        hops: 1,
        way: Way::Pushed,
        tree: 0,
        lifetime_ms: 0,
        payload: b"payload".to_vec(),
    }
}

fn survey(tree: u64) -> Message {
    Message::Survey(Word { number: tree << 32, depth: 1, below: false, pace: 25 })
}

struct Member {
    gossip: Gossip,
    now: Duration,
    outputs: Vec<Output>,
    is_accepted: bool,
}

impl Member {
    fn after(steps: &[u8]) -> Self {
        let mut member = Self::joined();
        for step in split(steps).into_iter().take(64) {
            member.is_accepted &= member.take(step).is_some();
            member.wait(Duration::from_millis(50));
        }
        member
    }

    fn joined() -> Self {
        let now = Duration::ZERO;
        let mut gossip =
            Gossip::new(Config::default(), node(ME), now, [7; 32]).expect("the default is valid");
        gossip.join(now, vec![node(0)]);
        let mut member = Self { gossip, now, outputs: Vec::new(), is_accepted: true };
        for peer in 0..WAIT {
            member.input(Input::PeerUp { peer: node(peer) });
        }
        for peer in 0..CANDIDATE {
            member.receive(peer, &Message::NeighbourReply { accepted: true, peers: Vec::new() }.to_bytes());
            member.receive(peer, &survey(7).to_bytes());
        }
        member.receive(1, &Message::Announce { pull: true, ids: vec![(broadcast(1).id(), 1)] }.to_bytes());
        let own = broadcast(ME);
        member.gossip.publish_with_nonce(now, own.lane, own.payload, own.nonce).expect("it is short");
        member.wait(Duration::from_millis(10));
        member
    }

    fn take(&mut self, step: &[u8]) -> Option<()> {
        match *step {
            [from, ref bytes @ ..] if from < WAIT => match Message::from_bytes(bytes) {
                // The token 0 stands for that of the last ping, which the fuzzer cannot know.
                Ok(Message::Pong { token: 0 }) => self.receive(from, &self.pong_of(from)?.to_bytes())?,
                _ => self.receive(from, bytes)?,
            },
            [WAIT, power] => self.wait(Duration::from_millis(1 << (power % 22))),
            [PUBLISH, ref payload @ ..] => _ = self.gossip.publish(self.now, Lane::Normal, payload.to_vec()),
            [PEER_UP, peer] => self.input(Input::PeerUp { peer: node(peer) })?,
            [PEER_DOWN, peer] => self.input(Input::PeerDown { peer: node(peer) })?,
            [BACKLOG, peer, power] => {
                self.input(Input::Backlog { peer: node(peer), bytes: 1 << (power % 24) })?
            }
            _ => return None,
        }
        Some(())
    }

    fn pong_of(&self, peer: u8) -> Option<Message> {
        self.outputs.iter().rev().find_map(|output| {
            let Output::Send { to, bytes, .. } = output else { return None };
            let Ok(Message::Ping { token }) = Message::from_bytes(bytes) else { return None };
            (*to == node(peer)).then_some(Message::Pong { token })
        })
    }

    fn receive(&mut self, from: u8, bytes: &[u8]) -> Option<()> {
        self.input(Input::Message { from: node(from), bytes })
    }

    fn input(&mut self, input: Input<'_>) -> Option<()> {
        self.gossip.handle_input(self.now, input).ok()
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.gossip.handle_timeout(self.now);
        assert!(self.gossip.poll_timeout().is_none_or(|at| at > self.now), "a timer fires in a loop");
        while let Some(output) = self.gossip.poll_output() {
            if let Output::Send { bytes, .. } = &output {
                Message::from_bytes(bytes).expect("the member's message decodes");
            }
            self.outputs.push(output);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{acted_on, assert_same, declared, kind_of};

    #[test]
    fn the_member_acts_on_each_kind() {
        let kind = |step: &[u8]| (step[0] < WAIT).then(|| kind_of(&Message::from_bytes(&step[1..]).unwrap()));
        // Any message shows that its sender is alive. This one does nothing else.
        let dropped = |step: &[u8]| [vec![step[0]], Message::Alive { target: node(ME) }.to_bytes()].concat();
        let kinds = acted_on(&machine_seeds(), kind, dropped, |input| Member::after(input).outputs);
        assert_same(&kinds, &declared("cs-gossip/src/wire.rs", "Message"));
    }
}
