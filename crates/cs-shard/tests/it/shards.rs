//! Which members get the shards of one object, and which objects are repaired first.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::NodeId;
use cs_shard::{Config, Member, PartitionMap, Subnet, Weight, Zone, counted_shards, hash_key, spare};
use proptest::prelude::*;

use crate::{id, member};

fn map(replicas: u8, members: &[Member]) -> PartitionMap {
    PartitionMap::new(Config { partitions: 64, replicas, slack_percent: 5, tokens: 16 }, members).unwrap()
}

fn place(map: &PartitionMap, key: &[u8; 32], held: &mut [Vec<NodeId>]) {
    for (shard, to) in map.place_shards(key, held, |_| true) {
        held[shard].push(to);
    }
}

/// SHARD-30.
#[test]
fn the_name_of_a_place_decides_its_zone() {
    let key = hash_key(b"office");
    assert_eq!(Zone::named("office"), Zone(u64::from_be_bytes(key[..8].try_into().unwrap())));
    assert_ne!(Zone::named("office"), Zone::named("home"));
}

/// SHARD-30: the map has six replicas and the object two copies. The first two holders in the map
/// can share a zone, but the copies must not.
#[test]
fn copies_are_in_two_zones_though_the_map_has_more_replicas() {
    let members: Vec<Member> = (0..12).map(|number| member(number, number as u64 / 6)).collect();
    let map = map(6, &members);
    for number in 0..200u32 {
        let mut held = vec![Vec::new(); 2];
        place(&map, &hash_key(&number.to_le_bytes()), &mut held);
        let zones: BTreeSet<Zone> = members
            .iter()
            .filter(|member| held.contains(&vec![member.id]))
            .map(|member| member.zone)
            .collect();
        assert_eq!(zones.len(), 2);
    }
}

/// SHARD-30: readers prefer the data shards, so these must not always be on the same members.
#[test]
fn each_member_gets_each_shard_about_equally_often() {
    let members: Vec<Member> = (0..6).map(|number| member(number, number as u64)).collect();
    let (map, mut counts) = (map(6, &members), BTreeMap::new());
    for number in 0..600u32 {
        let placed = map.place_shards(&hash_key(&number.to_le_bytes()), &vec![Vec::new(); 6], |_| true);
        placed.into_iter().for_each(|pair| *counts.entry(pair).or_insert(0) += 1);
    }
    assert!(counts.len() == 36 && counts.values().all(|count| (60..140).contains(count)), "{counts:?}");
}

/// SHARD-30.
#[test]
fn a_drained_member_and_one_that_left_are_replaced_and_a_full_one_is_not() {
    let mut members: Vec<Member> = (0..6).map(|number| member(number, number as u64)).collect();
    let key = hash_key(b"segment");
    let held: Vec<Vec<NodeId>> = (0..3).map(|number| vec![id(number)]).collect();
    assert_eq!(map(3, &members).place_shards(&key, &held, |_| true), []);
    assert_eq!(map(3, &members).place_shards(&key, &held, |_| false), [], "full members keep what they have");

    members[0].weight = Weight::ZERO;
    members.remove(2);
    let placed = map(3, &members).place_shards(&key, &held, |_| true);
    assert_eq!(placed.iter().map(|(shard, _)| *shard).collect::<Vec<_>>(), [0, 2]);
    assert!(placed.iter().all(|(_, to)| !held.iter().flatten().any(|holder| holder == to)));
    let only = map(3, &members).place_shards(&key, &held, |to| *to == id(5));
    assert_eq!(only, [(0, id(5))], "the other shard waits for a member with room");
}

/// SHARD-30.
#[test]
fn objects_that_survive_fewer_losses_are_repaired_first() {
    let with_lost = |lost: usize| -> Vec<Vec<NodeId>> {
        (0..6).map(|shard| if shard < lost { vec![] } else { vec![id(shard)] }).collect()
    };
    let mut order = [0, 3, 1, 2];
    order.sort_by_key(|lost| spare(&with_lost(*lost), 2));
    assert_eq!(order, [3, 2, 1, 0]);
    assert_eq!([0, 2, 3].map(|lost| spare(&with_lost(lost), 2)), [Some(2), Some(0), None]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Hall's theorem gives the size of a maximum matching: it is the least sum of some lost members
    /// and the shards that the others have.
    #[test]
    fn as_many_different_shards_count_as_any_loss_of_members_allows(
        inventories in prop::collection::vec((0u64..64, 0u64..64).prop_map(|(a, b)| a & b), 0..8),
    ) {
        let counted = counted_shards(&inventories);
        for (shard, has) in counted.iter().zip(&inventories) {
            prop_assert!(shard.is_none_or(|shard| has & 1 << shard != 0));
        }
        let sum = |lost: u32| {
            let others = inventories.iter().enumerate().filter(|(member, _)| lost & 1 << member == 0);
            (lost.count_ones() + others.fold(0, |all, (_, has)| all | has).count_ones()) as usize
        };
        let most = (0..1 << inventories.len()).map(sum).min().unwrap();
        prop_assert_eq!(counted.iter().flatten().count(), most);
        prop_assert_eq!(counted.iter().flatten().collect::<BTreeSet<_>>().len(), most);
    }

    /// SHARD-30: a separate check that shards are on as many members, and in as many zones, as
    /// possible.
    #[test]
    fn shards_are_on_different_members_and_stay_when_others_join_or_leave(
        zones in prop::collection::vec(0u64..5, 1..16), shards in 2usize..10, key: [u8; 32],
        gone in any::<prop::sample::Index>(), replicas in 1u8..10,
    ) {
        let build = |(number, zone): (usize, &u64)| Member { subnet: Subnet(number as u64 / 2), ..member(number, *zone) };
        let mut members: Vec<Member> = zones.iter().enumerate().map(build).collect();
        let mut held = vec![Vec::new(); shards];
        place(&map(replicas, &members), &key, &mut held);
        let distinct = |held: &[Vec<NodeId>]| held.iter().flatten().copied().collect::<BTreeSet<_>>();
        prop_assert_eq!(distinct(&held).len(), shards.min(members.len()));
        let zones_used: BTreeSet<Zone> =
            members.iter().filter(|member| distinct(&held).contains(&member.id)).map(|member| member.zone).collect();
        prop_assert_eq!(zones_used.len(), zones.iter().collect::<BTreeSet<_>>().len().min(shards));

        // One member leaves. The shards of the others do not move, and no member gets a second
        // shard.
        let gone = members.remove(gone.index(members.len())).id;
        prop_assume!(!members.is_empty());
        members.push(member(100, 9));
        let map = map(replicas, &members);
        for (shard, to) in map.place_shards(&key, &held, |_| true) {
            prop_assert!(held[shard].is_empty() || held[shard] == [gone]);
            prop_assert!(!distinct(&held).contains(&to));
            held[shard] = vec![to];
        }
        prop_assert_eq!(distinct(&held).len(), shards.min(members.len()));
        prop_assert_eq!(map.place_shards(&key, &held, |_| true), []);
    }
}
