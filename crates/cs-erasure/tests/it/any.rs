//! The codes that `AnyCode` proposes, and the losses that they survive.

use cs_erasure::{AnyCode, ConfigError};
use proptest::prelude::*;

use crate::sample;

/// ERA-9, and ERA-2 for one data shard: its parities are copies.
#[test]
fn one_data_shard_gives_copies() {
    for copies in 2..=64 {
        let code = AnyCode::new(1, 0, copies - 1).unwrap();
        let mut parity = vec![vec![0; 9]; copies - 1];
        code.encode(&[b"a segment"], &mut parity).unwrap();
        assert!(parity.iter().all(|copy| copy == b"a segment"));
        assert_eq!(code.losses_survived(), copies - 1);
    }
    assert_eq!(AnyCode::new(1, 0, 0).unwrap_err(), ConfigError::NoParity);
}

#[test]
fn with_more_nodes_codes_store_less_or_survive_more() {
    let geometry = |nodes| {
        let code = AnyCode::for_nodes(nodes);
        (code.data_shards(), code.local_shards(), code.global_shards())
    };
    assert_eq!([0, 2].map(geometry), [(1, 0, 1); 2]);
    assert_eq!([3, 5].map(geometry), [(2, 0, 1); 2]);
    assert_eq!([6, 11].map(geometry), [(4, 0, 2); 2]);
    assert_eq!([12, 16].map(geometry), [(6, 2, 2), (12, 2, 2)]);
    for nodes in 2..40 {
        let (data, locals, globals) = geometry(nodes);
        assert!(data + locals + globals <= nodes, "{nodes} nodes have one shard each");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// ERA-4, ERA-9.
    #[test]
    fn all_promised_losses_can_be_repaired(nodes in 2usize..30, seed in any::<u64>(), order in any::<u64>()) {
        let code = AnyCode::for_nodes(nodes);
        let (data, total) = (code.data_shards(), code.total_shards());
        let mut shards = sample(data, 37, seed);
        let mut parity = vec![vec![0; 37]; total - data];
        code.encode(&shards, &mut parity).unwrap();
        shards.append(&mut parity);

        let mut numbers: Vec<usize> = (0..total).collect();
        numbers.sort_by_key(|number| (*number as u64 + 1).wrapping_mul(order | 1));
        let (lost, left) = numbers.split_at(code.losses_survived());
        let plan = code.repair(left, lost).unwrap();
        let sources: Vec<&Vec<u8>> = plan.sources().iter().map(|source| &shards[*source]).collect();
        let mut rebuilt = vec![vec![0; 37]; lost.len()];
        plan.run(&sources, &mut rebuilt).unwrap();
        for (number, rebuilt) in lost.iter().zip(&rebuilt) {
            prop_assert_eq!(rebuilt, &shards[*number]);
        }
    }
}
