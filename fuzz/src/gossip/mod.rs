//! Decoders of cs-gossip, the state machine that handles their messages, and whole reconciliations.

mod session;
mod topic;

use cs_gossip::Lane;
use cs_gossip::reconcile::wire as reconcile_wire;
use cs_gossip::wire::{Ask, Broadcast, Message, MessageId, Way, Word};

pub use self::session::{reconcile, reconcile_message_seeds, reconcile_seeds};
pub use self::topic::{machine, machine_seeds};
use crate::Target;
use crate::identity::node;
use crate::laws::{bytes_of, one_encoding};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("gossip_machine", machine, machine_seeds),
    Target::new("gossip_message", message, message_seeds),
    Target::new("gossip_reconcile", reconcile, reconcile_seeds),
    Target::new("gossip_reconcile_message", reconcile_message, reconcile_message_seeds),
];

/// Decodes a message of a topic.
pub fn message(bytes: &[u8]) -> bool {
    one_encoding(bytes, Message::from_bytes, |message| bytes_of(|out| message.encode(out)))
}

/// Decodes a message of a reconciliation.
pub fn reconcile_message(bytes: &[u8]) -> bool {
    one_encoding(bytes, reconcile_wire::Message::from_bytes, |message| bytes_of(|out| message.encode(out)))
}

/// One message of each kind.
pub fn message_seeds() -> Vec<Vec<u8>> {
    let mut peers = vec![node(2), node(3)];
    peers.sort();
    let broadcast = Broadcast {
        origin: node(4),
        nonce: 5,
        lane: Lane::Normal,
        hops: 1,
        way: Way::Pushed,
        tree: 0,
        lifetime_ms: 0,
        payload: b"payload".to_vec(),
    };
    let id = MessageId::from_bytes([6; 16]);
    let messages = [
        Message::Neighbour { version: 1, ask: Ask::Join },
        Message::NeighbourReply { accepted: true, peers: peers.clone() },
        Message::ForwardJoin { joiner: node(5), ttl: 3 },
        Message::Disconnect { leaving: true, peers: peers.clone() },
        Message::Shuffle { peers: peers.clone() },
        Message::ShuffleReply { peers },
        Message::Ping { token: 1 },
        Message::Pong { token: 1 },
        Message::PingFor { target: node(5) },
        Message::Alive { target: node(5) },
        Message::Broadcast(broadcast),
        Message::Announce { pull: true, ids: vec![(id, 2)] },
        Message::Graft { push: true, id },
        Message::Prune,
        Message::Slow,
        Message::TooLarge { id, limit: 1000 },
        Message::Pull { id, offset: 16 },
        Message::Chunk { id, total: 20, offset: 16, bytes: vec![1; 4] },
        Message::Survey(Word { number: 7 << 32 | 1, depth: 2, below: false, pace: 25 }),
    ];
    messages.iter().map(|message| bytes_of(|out| message.encode(out))).collect()
}
