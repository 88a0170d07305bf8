//! A hub of the aggregation tree. It has the reports of two children, and has sent its own.

use std::time::Duration;

use cs_shard::wire::{Report, TreeMessage};
use cs_shard::{Summary, Tree, TreeConfig, TreeInput, TreeOutput};

use super::{limits, tree_message_seeds};
use crate::identity::node;
use crate::laws::{bytes_of, join, split};

/// The first byte of a step is the sender of the message after it. Peer 3 is a stranger.
const PARENT: u8 = 0;
const CHILDREN: [u8; 2] = [1, 2];

/// Passes messages to the hub. The input is accepted if the hub blames no peer.
pub fn tree(bytes: &[u8]) -> bool {
    play(bytes).1
}

/// Each message alone, and all in a row.
pub fn tree_seeds() -> Vec<Vec<u8>> {
    let step = |bytes: Vec<u8>| match TreeMessage::from_bytes(&bytes) {
        Ok(TreeMessage::Ask | TreeMessage::Digest(_)) => [vec![PARENT], bytes].concat(),
        _ => [vec![CHILDREN[0]], bytes].concat(),
    };
    let steps: Vec<_> = tree_message_seeds().into_iter().map(step).collect();
    steps.chunks(1).map(join).chain([join(&steps)]).collect()
}

fn play(bytes: &[u8]) -> (Vec<TreeOutput>, bool) {
    let config = TreeConfig { limits: limits(), ..TreeConfig::default() };
    let interval = config.report_interval;
    let mut now = Duration::ZERO;
    let mut tree = Tree::new(config, node(9), now, [7; 32]).expect("the default is valid");
    tree.set_place(now, 2, Some(node(PARENT)));
    let report = TreeMessage::Report(Report { epoch: 1, version: 1, age_ms: 0, summary: Summary::of_one() });
    let report = bytes_of(|out| report.encode(out));
    for (level, child) in (0..).zip(CHILDREN.map(node)) {
        tree.admit(now, child, level);
        tree.handle_input(now, TreeInput::Message { from: child, bytes: &report }).expect("it is a child");
    }
    now += interval;
    tree.handle_timeout(now);
    let mut is_accepted = true;
    for step in split(bytes).into_iter().take(64) {
        let Some((&from, bytes)) = step.split_first() else { continue };
        is_accepted &= tree.handle_input(now, TreeInput::Message { from: node(from % 4), bytes }).is_ok();
        now += interval / 2;
        tree.handle_timeout(now);
        assert!(tree.poll_timeout().is_none_or(|at| at > now), "a timer fires in a loop");
    }
    tree.handle_timeout(now + interval);
    (std::iter::from_fn(|| tree.poll_output()).collect(), is_accepted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{acted_on, assert_same, declared, kind_of};

    #[test]
    fn the_hub_acts_on_each_kind() {
        let kind = |step: &[u8]| Some(kind_of(&TreeMessage::from_bytes(&step[1..]).unwrap()));
        let kinds = acted_on(&tree_seeds(), kind, |step| step[..1].to_vec(), |input| play(input).0);
        assert_same(&kinds, &declared("cs-shard/src/tree/message.rs", "TreeMessage"));
    }
}
