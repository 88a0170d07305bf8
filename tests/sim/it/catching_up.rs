//! The messages of two nodes that each have something that the other lacks (NODE-8).

use cs_identity::Signed;
use cs_proto::wire::{Message, Set};
use cs_sim::laws::{Machine, Packet};
use cs_store::{DocumentId, Operation};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use crate::machines::NodeMachine;

const STEP: Duration = Duration::from_millis(10);
/// Number of edits after which the nodes get time to sync.
const BATCH: u32 = 1_000;

/// Two nodes, and the connection between them.
struct Pair {
    nodes: [NodeMachine; 2],
    now: Duration,
}

/// Bytes by their purpose.
#[derive(Default)]
struct Spoken {
    /// Messages of the reconciliation itself.
    reconciling: usize,
    /// Operations, each once.
    operations: usize,
    distinct: BTreeSet<Vec<u8>>,
    /// The sequence numbers of the operations of each document, as they were sent.
    numbers: BTreeMap<DocumentId, Vec<u64>>,
    /// The same messages, with requests and all other fields around them.
    whole: usize,
}

impl Pair {
    fn new() -> Self {
        let mut nodes = [0, 1].map(|role| NodeMachine::new(Duration::ZERO, role));
        let [a, b] = &mut nodes;
        a.introduce(Duration::ZERO, b);
        Self { nodes, now: Duration::ZERO }
    }

    fn meet(&mut self, together: bool) {
        self.nodes.iter_mut().for_each(|node| node.meet(self.now, together));
    }

    /// Returns two connected nodes with a common space.
    fn sharing() -> Self {
        let mut pair = Self::new();
        pair.meet(true);
        pair.talk(Duration::from_secs(1));
        pair.nodes[0].command(pair.now, 0, [0; 32]);
        pair.talk(Duration::from_secs(20));
        pair
    }

    /// Edits documents of one node, with one operation each.
    fn edit(&mut self, node: usize, times: u32) {
        for time in 0..times {
            self.now += STEP;
            let mut argument = [0; 32];
            argument[..2].copy_from_slice(&[(time % 3) as u8, (time % 251) as u8 ^ node as u8]);
            self.nodes[node].command(self.now, 2, argument);
        }
    }

    /// Lets the nodes exchange messages for this long.
    fn talk(&mut self, span: Duration) -> Spoken {
        let mut spoken = Spoken::default();
        let end = self.now + span;
        while self.now < end {
            let mut packets: [Vec<Packet>; 2] = Default::default();
            for (node, packets) in self.nodes.iter_mut().zip(&mut packets) {
                while let Some((_, packet)) = node.poll_output() {
                    packets.extend(packet);
                }
            }
            for (from, packets) in packets.into_iter().enumerate() {
                for packet in packets.into_iter().filter(|packet| packet.context == 2) {
                    spoken.hear(&packet.bytes);
                    assert!(self.nodes[1 - from].receive(self.now, &packet), "both are honest");
                }
            }
            self.now += STEP;
            self.nodes.iter_mut().for_each(|node| node.handle_timeout(self.now));
        }
        spoken
    }
}

impl fmt::Display for Spoken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reconciling, operations, whole, .. } = self;
        write!(f, "{whole} bytes, of them {reconciling} to reconcile and {operations} of operations")
    }
}

impl Spoken {
    fn hear(&mut self, bytes: &[u8]) {
        match Message::from_bytes(bytes) {
            Ok(Message::Reconcile { body, .. }) => self.reconciling += body.len(),
            Ok(Message::Want { .. }) => {}
            Ok(Message::Answer { set: Set::Operations, items, .. }) => {
                for item in items {
                    self.operations += item.len();
                    let operation = Signed::<Operation>::from_bytes(&item).unwrap();
                    self.numbers.entry(operation.document).or_default().push(operation.seq);
                    assert!(self.distinct.insert(item.to_vec()), "no operation travels twice");
                }
            }
            _ => return,
        }
        self.whole += bytes.len();
    }
}

/// Number of operations that both have at first: 300, or the value of `COSYNC_OPERATIONS`.
fn in_common() -> u32 {
    std::env::var("COSYNC_OPERATIONS").map_or(300, |count| count.parse().expect("a number of operations"))
}

#[test]
#[cfg(feature = "long-tests")]
fn two_nodes_catch_up_for_little_more_than_reconciliation_and_the_operations() {
    let in_common = in_common();
    // One operation in a thousand differs, but at least 60 on each side, for a stable result.
    let apart = (in_common / 2_000).max(60);
    let mut pair = Pair::sharing();
    for batch in 0..in_common.div_ceil(BATCH) {
        pair.edit(0, BATCH.min(in_common - batch * BATCH));
        pair.talk(Duration::from_secs(10));
    }
    pair.meet(false);
    pair.edit(0, apart);
    pair.edit(1, apart);
    pair.meet(true);
    let spoken = pair.talk(Duration::from_secs(20));
    println!("{in_common} operations in common, {apart} on each side: {spoken}");
    assert_eq!(spoken.distinct.len(), 2 * apart as usize);
    let least = spoken.reconciling + spoken.operations;
    assert!(spoken.whole * 10 <= least * 11, "{spoken}");
    // The benchmark measures the reconciliation itself. This only limits the overhead.
    assert!(spoken.reconciling < 20 * 2 * apart as usize + 100, "{spoken}");
}

#[test]
fn an_edit_that_gossip_carries_causes_no_reconciliation() {
    let mut pair = Pair::sharing();
    for node in [0, 1] {
        pair.edit(node, 1);
        assert_eq!(pair.talk(Duration::from_secs(10)).whole, 0);
    }
}

/// NODE-4. A peer holds only 16,384 operations that arrive before their dependencies.
#[test]
#[cfg(feature = "long-tests")]
fn a_long_history_arrives_in_its_order() {
    let mut pair = Pair::sharing();
    // Covers both ways to sort: the peer first lacks most operations, and then only a few.
    for edits in [1_500, 40] {
        pair.meet(false);
        pair.edit(0, edits);
        pair.meet(true);
        let spoken = pair.talk(Duration::from_secs(20));
        assert_eq!(spoken.distinct.len(), edits as usize);
        assert!(spoken.numbers.values().all(|numbers| numbers.is_sorted()));
    }
}
