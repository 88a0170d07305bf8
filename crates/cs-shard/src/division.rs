//! Divides devices among hubs, without a coordinator (SHARD-31).
//!
//! Source: consistent hashing with bounded loads (Mirrokni, Thorup, Zadimoghaddam, SODA 2018).

use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::member::{Member, Subnet, Weight, Zone};
use crate::ring::{Ring, hash_key};

/// The tokens of each hub. With more, fewer devices find their first choice full.
const TOKENS: u16 = 128;

/// Gives each device `each` different hubs. Equal sets of devices and hubs give equal results.
///
/// No hub gets more than `capacity` devices, or more than 1.3 times its share, unless rounding the
/// share up gives more. If the hubs lack room, no device gets a second hub before all have a first.
/// A hub that comes or goes moves little more than its own share.
///
/// ```
/// use cs_identity::{NodeId, SecretKey};
///
/// let ids: Vec<NodeId> = (0..33).map(|seed| SecretKey::from_bytes([seed; 32]).node_id()).collect();
/// let (hubs, devices) = ids.split_at(3);
/// let division = cs_shard::divide(devices, hubs, 2, 100);
/// assert_eq!(division[&devices[0]].len(), 2);
/// ```
#[must_use]
pub fn divide(
    devices: &[NodeId],
    hubs: &[NodeId],
    each: usize,
    capacity: usize,
) -> BTreeMap<NodeId, Vec<NodeId>> {
    let member = |id: &NodeId| Member { id: *id, weight: Weight::ONE, zone: Zone(0), subnet: Subnet(0) };
    let mut hubs: Vec<Member> = hubs.iter().map(member).collect();
    hubs.sort_by_key(|hub| hub.id);
    hubs.dedup();
    let mut division: BTreeMap<NodeId, Vec<NodeId>> = devices.iter().map(|id| (*id, Vec::new())).collect();
    if hubs.is_empty() {
        return division;
    }
    let each = each.min(hubs.len());
    let places = each * division.len();
    let most = (places * 13 / 10 / hubs.len()).max(places.div_ceil(hubs.len())).min(capacity);
    let (ring, mut loads, mut room) = (Ring::new(&hubs, TOKENS), vec![0; hubs.len()], most * hubs.len());
    for _ in 0..each {
        for (device, own) in &mut division {
            if room == 0 {
                break;
            }
            let is_free = |at: &usize| loads[*at] < most && !own.contains(&hubs[*at].id);
            if let Some(at) = ring.walk(&hash_key(device.as_bytes())).find(is_free) {
                loads[at] += 1;
                room -= 1;
                own.push(hubs[at].id);
            }
        }
    }
    division
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn ids(seed: u64, count: usize) -> Vec<NodeId> {
        let key = |number| hash_key(format!("{seed} {number}").as_bytes());
        (0..count).map(|number| cs_identity::SecretKey::from_bytes(key(number)).node_id()).collect()
    }

    fn pairs(division: BTreeMap<NodeId, Vec<NodeId>>) -> BTreeSet<(NodeId, NodeId)> {
        division
            .into_iter()
            .flat_map(|(device, hubs)| hubs.into_iter().map(move |hub| (device, hub)))
            .collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        /// SHARD-31.
        #[test]
        fn each_device_has_two_hubs_and_no_hub_much_more_than_its_share(
            seed: u64,
            hubs in 2..12usize,
            devices in 60..200usize,
        ) {
            let all = ids(seed, hubs + devices);
            let (hubs, devices) = all.split_at(hubs);
            let used = pairs(divide(devices, hubs, 2, usize::MAX));
            prop_assert_eq!(used.len(), 2 * devices.len());
            for hub in hubs {
                let load = used.iter().filter(|(_, of)| of == hub).count();
                prop_assert!(10 * load * hubs.len() <= 13 * used.len(), "{load} of {}", used.len());
            }
            let reversed: Vec<NodeId> = hubs.iter().rev().copied().collect();
            prop_assert_eq!(&pairs(divide(devices, &reversed, 2, usize::MAX)), &used);
        }
    }

    #[test]
    fn a_hub_that_goes_moves_little_more_than_its_devices() {
        let all = ids(1, 1040);
        let (hubs, devices) = all.split_at(40);
        let before = pairs(divide(devices, hubs, 2, usize::MAX));
        for gone in hubs.iter().take(10) {
            let left: Vec<NodeId> = hubs.iter().copied().filter(|hub| hub != gone).collect();
            let after = pairs(divide(devices, &left, 2, usize::MAX));
            let others = before.difference(&after).filter(|(_, hub)| hub != gone).count();
            assert!(others <= 15, "{others} moved besides a share of 50");
        }
    }

    #[test]
    fn hubs_that_lack_room_give_each_device_one_place_first() {
        let all = ids(2, 33);
        let (hubs, devices) = all.split_at(3);
        let division = divide(devices, hubs, 2, 12);
        assert!(division.values().all(|own| !own.is_empty()));
        assert_eq!(pairs(division).len(), 36);
        assert!(divide(devices, &[], 2, 12).values().all(Vec::is_empty));
    }
}
