//! A hub with leaves, and a leaf that is fit to become a hub. Both know other hubs, and wait for the
//! reply to a probe.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::NodeId;
use cs_shard::wire::{Attach, Hint, Probe, Reply, RolesMessage};
use cs_shard::{Facts, Role, Roles, RolesConfig, RolesInput, RolesOutput, Subnet, Zone};

use crate::identity::node;
use crate::laws::{bytes_of, join, split};

/// The first byte of a step is the receiver. The sender and its message follow. An empty message
/// means that the sender is unreachable.
const HUB: u8 = 0;
const LEAF: u8 = 1;
/// The logarithm of a time in milliseconds follows.
const WAIT: u8 = 2;

const HUBS: [u8; 2] = [2, 3];
/// The hub that has not yet answered its probe.
const NEW_HUB: u8 = 4;
const LEAVES: [u8; 3] = [5, 6, 7];

/// Runs steps. The input is accepted if no peer is blamed.
pub fn roles(bytes: &[u8]) -> bool {
    play(bytes).1
}

/// Requests of leaves to the hub, a change of the leaf's hubs, and the promotion of the leaf.
pub fn roles_seeds() -> Vec<Vec<u8>> {
    let step =
        |to, from, message: RolesMessage| [vec![to, from], bytes_of(|out| message.encode(out))].concat();
    let vouch = |from| step(LEAF, from, RolesMessage::Vouch { nonce: 0 });
    vec![
        join([
            step(HUB, NEW_HUB, reply()),
            step(HUB, 8, probe(0)),
            step(HUB, LEAVES[0], RolesMessage::DialMe { nonce: 6 }),
            step(HUB, LEAVES[1], RolesMessage::Detach),
            vec![HUB, HUBS[0]],
            vec![WAIT, 17],
        ]),
        join([
            step(LEAF, NEW_HUB, reply()),
            step(LEAF, HUBS[0], RolesMessage::Dial { candidate: node(8), nonce: 6 }),
            step(LEAF, HUBS[1], RolesMessage::Leaving { hubs: vec![Hint { id: node(9), zone: Zone(1) }] }),
            vec![WAIT, 12],
        ]),
        join([vouch(10), vouch(11), vouch(12), step(LEAF, HUBS[0], RolesMessage::Invite)]),
    ]
}

fn probe(level: u8) -> RolesMessage {
    RolesMessage::Probe(Probe {
        nonce: 5,
        attach: Attach::Home,
        level,
        is_needy: false,
        wants_hubs: true,
        is_eligible: level == 0,
        zone: Zone(3),
    })
}

fn reply() -> RolesMessage {
    RolesMessage::Reply(Reply {
        nonce: 0,
        level: 1,
        is_accepted: true,
        leaves: 90,
        zone: Zone(4),
        hubs: Vec::new(),
        lead: None,
        root: None,
    })
}

fn play(bytes: &[u8]) -> ([Vec<RolesOutput>; 2], bool) {
    let mut nodes = [Role::Hub, Role::Leaf].map(Node::attached);
    let mut is_accepted = true;
    for step in split(bytes).into_iter().take(64) {
        let mut pause_ms = 50;
        match *step {
            [WAIT, power] => pause_ms = 1 << (power % 28),
            [to @ (HUB | LEAF), from, ref message @ ..] => {
                is_accepted &= nodes[usize::from(to)].take(from, message);
            }
            _ => is_accepted = false,
        }
        nodes.iter_mut().for_each(|node| node.wait(Duration::from_millis(pause_ms)));
    }
    (nodes.map(|node| node.outputs), is_accepted)
}

struct Node {
    roles: Roles,
    now: Duration,
    /// The nonce of the last probe to each peer.
    probes: BTreeMap<NodeId, u32>,
    /// The nonce of the request to be dialled.
    dial_nonce: u64,
    outputs: Vec<RolesOutput>,
}

impl Node {
    fn attached(initial: Role) -> Self {
        let now = Duration::ZERO;
        let config = RolesConfig { initial, promote_after: now, ..RolesConfig::default() };
        let interval = config.probe_interval;
        let mut roles = Roles::new(config, node(1), now, [7; 32]).expect("the configuration is valid");
        let uptime = Duration::from_secs(86_400);
        roles.set_facts(
            now,
            Facts { uptime, bandwidth_p10: 1 << 30, headroom_percent: 90, errors_permille: 0 },
        );
        roles.learn(now, &HUBS.map(node));
        let mut this = Self { roles, now, probes: BTreeMap::new(), dial_nonce: 0, outputs: Vec::new() };
        for pause in [now, now, interval, now] {
            this.wait(pause);
            for hub in HUBS {
                this.receive(hub, reply());
            }
        }
        for leaf in LEAVES {
            this.receive(leaf, probe(0));
        }
        this.receive(NEW_HUB, probe(1));
        this.roles.learn(this.now, &[node(NEW_HUB)]);
        this.wait(Duration::from_millis(10));
        this
    }

    fn take(&mut self, from: u8, bytes: &[u8]) -> bool {
        if bytes.is_empty() {
            return self.roles.handle_input(self.now, RolesInput::Unreachable { peer: node(from) }).is_ok();
        }
        RolesMessage::from_bytes(bytes).is_ok_and(|message| self.receive(from, message))
    }

    /// Passes a message on. The nonce 0 stands for the right one, which the fuzzer cannot know.
    fn receive(&mut self, from: u8, mut message: RolesMessage) -> bool {
        match &mut message {
            RolesMessage::Reply(Reply { nonce: nonce @ 0, .. }) => {
                *nonce = self.probes.get(&node(from)).copied().unwrap_or_default();
            }
            RolesMessage::Vouch { nonce: nonce @ 0 } => *nonce = self.dial_nonce,
            _ => {}
        }
        let bytes = bytes_of(|out| message.encode(out));
        let input = RolesInput::Message { from: node(from), subnet: Subnet(from.into()), bytes: &bytes };
        self.roles.handle_input(self.now, input).is_ok()
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.roles.handle_timeout(self.now);
        assert!(self.roles.poll_timeout().is_none_or(|at| at > self.now), "a timer fires in a loop");
        while let Some(output) = self.roles.poll_output() {
            if let RolesOutput::Send { to, bytes } = &output {
                match RolesMessage::from_bytes(bytes).expect("the node's message decodes") {
                    RolesMessage::Probe(probe) => _ = self.probes.insert(*to, probe.nonce),
                    RolesMessage::DialMe { nonce } => self.dial_nonce = nonce,
                    _ => {}
                }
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
    fn the_hub_or_the_leaf_acts_on_each_kind() {
        let kind = |step: &[u8]| Some(kind_of(&RolesMessage::from_bytes(&step[2..]).ok()?));
        let kinds = acted_on(&roles_seeds(), kind, |_| Vec::new(), |input| play(input).0);
        assert_same(&kinds, &declared("cs-shard/src/roles/message.rs", "RolesMessage"));
    }
}
