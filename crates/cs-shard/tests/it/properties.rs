//! Properties of maps under random changes of their members.

use cs_shard::wire::DecodeError;
use cs_shard::{Config, Member, PartitionMap, Plan, Weight, Zone};
use proptest::prelude::*;

use crate::ideal::least_moves;
use crate::{imbalance, least_movement, member, zone_violation};

const SMALL: Config = Config { partitions: 512, replicas: 3, slack_percent: 5, tokens: 16 };

/// A change of the members between two epochs. A member is chosen by its index, modulo the number
/// of members.
#[derive(Clone, Debug)]
enum Change {
    Join { count: usize, zone: u64, weight: u16 },
    Leave { first: usize, count: usize },
    Weigh { who: usize, weight: u16 },
    MoveZone { who: usize, zone: u64 },
}

impl Change {
    /// The same change, applied to another member.
    fn turned(&self, turn: usize) -> Self {
        let other = |member: usize| member.wrapping_add(turn.wrapping_mul(7919));
        match self.clone() {
            Self::Join { count, zone, weight } => Self::Join { count, zone: zone + turn as u64 % 7, weight },
            Self::Leave { first, count } => Self::Leave { first: other(first), count },
            Self::Weigh { who, weight } => Self::Weigh { who: other(who), weight },
            Self::MoveZone { who, zone } => Self::MoveZone { who: other(who), zone },
        }
    }
}

fn weight() -> impl Strategy<Value = u16> {
    prop_oneof![4 => 50u16..400, 1 => 1u16..=10_000]
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        (1usize..6, 0u64..6, weight()).prop_map(|(count, zone, weight)| Change::Join { count, zone, weight }),
        (any::<usize>(), 1usize..4).prop_map(|(first, count)| Change::Leave { first, count }),
        (any::<usize>(), weight()).prop_map(|(who, weight)| Change::Weigh { who, weight }),
        (any::<usize>(), 0u64..6).prop_map(|(who, zone)| Change::MoveZone { who, zone }),
    ]
}

fn members() -> impl Strategy<Value = Vec<Member>> {
    prop::collection::vec((0u64..6, weight()), 10..60).prop_map(|rows| {
        let build = |(number, (zone, weight)): (usize, (u64, u16))| weighed(member(number, zone), weight);
        rows.into_iter().enumerate().map(build).collect()
    })
}

fn weighed(member: Member, hundredths: u16) -> Member {
    Member { weight: Weight::from_hundredths(hundredths).unwrap(), ..member }
}

fn apply(members: &mut Vec<Member>, number: &mut usize, change: &Change) {
    let len = members.len();
    match *change {
        Change::Join { count, zone, weight } => {
            for _ in 0..count {
                members.push(weighed(member(*number, zone), weight));
                *number += 1;
            }
        }
        Change::Leave { first, count } => {
            for _ in 0..count.min(len.saturating_sub(10)) {
                members.remove(first % members.len());
            }
        }
        Change::Weigh { who, weight } => members[who % len] = weighed(members[who % len], weight),
        Change::MoveZone { who, zone } => members[who % len].zone = Zone(zone),
    }
}

/// The number of nodes, spread evenly over the orders of magnitude.
fn size() -> impl Strategy<Value = usize> {
    prop_oneof![10usize..100, 100usize..1000, 1000usize..10_000, Just(10_000)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6))]

    /// SHARD-3, SHARD-5, SHARD-6: the limits, the balance and the moves of maps with 10 to 10,000
    /// nodes and at least 20 partitions for each node.
    #[test]
    #[cfg(feature = "long-tests")]
    fn maps_of_any_size_stay_legal_and_balanced_and_move_little(
        size in size(), weights in prop::collection::vec(50u16..400, 1..50), zones in 6u64..40,
        changes in prop::collection::vec(change(), 1..4),
    ) {
        let partitions = (size * 20 / 3).next_power_of_two().clamp(512, 1 << 16) as u32;
        let config = Config { partitions, ..SMALL };
        let build = |number: usize| weighed(member(number, number as u64 % zones), weights[number % weights.len()]);
        let (mut members, mut number): (Vec<Member>, usize) = ((0..size).map(build).collect(), size);
        let mut map = PartitionMap::new(config, &members).unwrap();
        prop_assert_eq!((zone_violation(&map), imbalance(&map, 1.07, 0.93)), (None, None));
        prop_assert!(map.table_bytes() <= 6 * partitions as usize);
        for change in &changes {
            // In a large cluster, one node in every 100 changes.
            (0..1 + size / 100).for_each(|turn| apply(&mut members, &mut number, &change.turned(turn)));
            let next = map.next(&members).unwrap();
            prop_assert_eq!(zone_violation(&next), None);
            prop_assert_eq!(imbalance(&next, 1.07, 0.93), None, "after {:?}", change);
            let moved = Plan::between(&map, &next, |_| 1).bytes() as f64;
            let least = least_movement(&map, &next);
            prop_assert!(moved <= 1.2 * least + 2.0, "{} of {} after {:?}", moved, least, change);
            map = next;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// SHARD-3, SHARD-5, SHARD-6: the limits, the balance and the moves after each of several
    /// changes.
    #[test]
    #[cfg(feature = "long-tests")]
    fn maps_stay_legal_and_balanced_and_move_little(
        members in members(), changes in prop::collection::vec(change(), 1..4),
    ) {
        let (mut members, mut number) = (members, 60);
        let mut map = PartitionMap::new(SMALL, &members).unwrap();
        prop_assert_eq!(zone_violation(&map), None);
        prop_assert_eq!(imbalance(&map, 1.07, 0.93), None);
        for change in &changes {
            apply(&mut members, &mut number, change);
            let next = map.next(&members).unwrap();
            prop_assert_eq!(zone_violation(&next), None);
            prop_assert_eq!(imbalance(&next, 1.07, 0.93), None, "after {:?}", change);
            let moved = Plan::between(&map, &next, |_| 1).bytes();
            let least = least_moves(&map, &next);
            // Cycles that need two slots of one partition are not found, so the result is not
            // always the minimum.
            prop_assert!(moved <= least + least / 5 + 2, "{} of {} after {:?}", moved, least, change);
            map = next;
        }
    }

    #[test]
    fn nothing_moves_if_no_member_changed(members in members()) {
        let map = PartitionMap::new(SMALL, &members).unwrap();
        let next = map.next(&members).unwrap();
        prop_assert_eq!(next.epoch(), 2);
        prop_assert_eq!(Plan::between(&map, &next, |_| 1), Plan::default());
    }

    /// SHARD-6: the map depends on the set of members only, not on their order.
    #[test]
    fn the_order_in_which_members_are_named_does_not_matter(members in members(), by in any::<usize>()) {
        let mut turned = members.clone();
        turned.rotate_left(by % members.len());
        prop_assert_eq!(PartitionMap::new(SMALL, &members), PartitionMap::new(SMALL, &turned));
    }

    /// SHARD-7: carrying out all moves of a plan turns the old map into the new one.
    #[test]
    fn a_plan_turns_one_map_into_the_other(members in members(), changes in prop::collection::vec(change(), 1..4)) {
        let old = PartitionMap::new(SMALL, &members).unwrap();
        let (mut members, mut number) = (members, 60);
        changes.iter().for_each(|change| apply(&mut members, &mut number, change));
        let new = old.next(&members).unwrap();
        let plan = Plan::between(&old, &new, u64::from);
        for partition in 0..SMALL.partitions {
            let mut held: Vec<_> = old.replicas(partition).map(|member| member.id).collect();
            for step in plan.moves.iter().filter(|step| step.partition == partition) {
                prop_assert!(step.sources.iter().all(|source| held.contains(source)));
                prop_assert_eq!(step.bytes, u64::from(partition));
            }
            held.extend(plan.moves.iter().filter(|step| step.partition == partition).map(|step| step.to));
            held.retain(|id| !plan.releases.contains(&(partition, *id)));
            held.retain(|id| members.iter().any(|member| member.id == *id));
            let mut wanted: Vec<_> = new.replicas(partition).map(|member| member.id).collect();
            held.sort_unstable();
            wanted.sort_unstable();
            prop_assert_eq!(held, wanted);
        }
        prop_assert!(plan.moves.is_sorted_by_key(|step| step.sources.len()));
        prop_assert_eq!(plan.bytes_to().values().sum::<u64>(), plan.bytes());
    }

    /// SHARD-8: an encoded map decodes to the same map. Shorter and longer bytes are refused.
    #[test]
    fn a_map_has_one_encoding(members in members(), cut in any::<prop::sample::Index>(), extra: u8) {
        let map = PartitionMap::new(Config { partitions: 16, ..SMALL }, &members).unwrap();
        let mut bytes = Vec::new();
        map.encode(&mut bytes);
        prop_assert_eq!(PartitionMap::from_bytes(&bytes), Ok(map));
        let short = &bytes[..cut.index(bytes.len())];
        prop_assert_eq!(PartitionMap::from_bytes(short), Err(DecodeError::Truncated));
        bytes.push(extra);
        prop_assert_eq!(PartitionMap::from_bytes(&bytes), Err(DecodeError::Trailing));
    }

    /// SHARD-8: an accepted map encodes to the same bytes, and nothing panics.
    #[test]
    fn altered_bytes_are_refused_or_encode_another_map(
        members in members(), at in any::<prop::sample::Index>(), flip in 1u8..,
    ) {
        let mut bytes = Vec::new();
        PartitionMap::new(Config { partitions: 16, ..SMALL }, &members).unwrap().encode(&mut bytes);
        let at = at.index(bytes.len());
        bytes[at] ^= flip;
        if let Ok(map) = PartitionMap::from_bytes(&bytes) {
            let mut again = Vec::new();
            map.encode(&mut again);
            prop_assert_eq!(again, bytes);
            // The next epoch corrects a bad placement without a panic.
            let next = map.next(map.members()).unwrap();
            prop_assert_eq!(zone_violation(&next), None);
        }
    }
}
