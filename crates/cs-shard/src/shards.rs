//! Which members store the shards of one object, and how many losses the object survives
//! (SHARD-30).
//!
//! A map only decides where new shards go. Each member's *inventory*, its list of stored shards,
//! shows where shards are. So if two nodes use different maps, the worst result is a shard that is
//! stored twice.

use cs_identity::NodeId;

use crate::map::PartitionMap;
use crate::member::Member;

impl PartitionMap {
    /// Returns the members that should store the missing shards of an object: the number of each
    /// shard, and its member.
    ///
    /// `held` lists for each shard the members that have it, from their inventories. All lists are
    /// empty for a new object. Stored shards stay where they are, even if this map would place them
    /// elsewhere. Only shards of members that have weight 0 or left the map are placed again.
    /// `can_take` returns false for members that are full or unreliable.
    ///
    /// No member gets two shards of an object. Each shard goes to the zone with the fewest shards
    /// of the object, and within that zone to the subnet with the fewest. If members are equally
    /// good, the holders of the key come first. If there are too few members, some shards get no
    /// place.
    ///
    /// Loads follow the weights best if the map has as many replicas as the object has shards.
    ///
    /// ```
    /// use cs_identity::{NodeId, SecretKey};
    /// use cs_shard::{Config, Member, PartitionMap, Subnet, Weight, Zone, spare};
    ///
    /// let keeper = |n: u8| Member {
    ///     id: SecretKey::from_bytes([n; 32]).node_id(),
    ///     weight: Weight::ONE, // by the room that it offers
    ///     zone: Zone::named(if n < 3 { "home" } else { "office" }),
    ///     subnet: Subnet::of([192, 0, 2, n].into()),
    /// };
    /// let keepers: Vec<Member> = (1..=4).map(keeper).collect();
    /// let config = Config { partitions: 256, replicas: 3, ..Config::default() };
    /// let map = PartitionMap::new(config, &keepers)?;
    ///
    /// // A new segment of 2 + 1 shards. Its ID is uniform, so it serves as the key.
    /// let (segment, mut held) = ([7; 32], vec![Vec::<NodeId>::new(); 3]);
    /// for (shard, keeper) in map.place_shards(&segment, &held, |_| true) {
    ///     held[shard].push(keeper);
    /// }
    /// assert_eq!(spare(&held, 1), Some(1), "one more loss does no harm");
    ///
    /// // A keeper has lost its shard.
    /// let lost = held[0].pop().expect("it was placed");
    /// let other = map.place_shards(&segment, &held, |keeper| *keeper != lost);
    /// assert!(other.len() == 1 && other[0].0 == 0 && other[0].1 != lost);
    /// assert_eq!(spare(&held, 1), Some(0), "the next loss would cost the segment");
    /// # Ok::<(), cs_shard::ConfigError>(())
    /// ```
    pub fn place_shards(
        &self,
        key: &[u8; 32],
        held: &[Vec<NodeId>],
        can_take: impl Fn(&NodeId) -> bool,
    ) -> Vec<(usize, NodeId)> {
        let stays = |id: &NodeId| self.member(id).filter(|member| !member.weight.is_zero());
        let mut used: Vec<&Member> = held.iter().flatten().filter_map(stays).collect();
        let has_none = |member: &&Member| !held.iter().flatten().any(|id| *id == member.id);
        let mut free: Vec<&Member> = self.by_rank(key).into_iter().filter(has_none).collect();
        free.retain(|member| !member.weight.is_zero() && can_take(&member.id));

        let mut placed = Vec::new();
        for (shard, holders) in held.iter().enumerate() {
            if holders.iter().any(|id| stays(id).is_some()) {
                continue;
            }
            let crowd = |member: &&Member| {
                let in_zone = used.iter().filter(|other| other.zone == member.zone);
                let in_subnet = in_zone.clone().filter(|other| other.subnet == member.subnet);
                (in_zone.count(), in_subnet.count())
            };
            // In a tie, the first member wins. The holders of the key come first in the list.
            let best = free.iter().enumerate().min_by_key(|(_, member)| crowd(member));
            let Some(best) = best.map(|(position, _)| position) else { break };
            let member = free.remove(best);
            used.push(member);
            placed.push((shard, member.id));
        }
        placed
    }

    /// All members: first the holders of the key, then the others. Both groups ascend by
    /// `BLAKE3(key; ID)` (keyed hash). So no member always gets the same shard, which matters since
    /// readers prefer the data shards.
    fn by_rank(&self, key: &[u8; 32]) -> Vec<&Member> {
        let holders: Vec<NodeId> = self.holders(key).map(|holder| holder.id).collect();
        let mut members: Vec<&Member> = self.members().iter().collect();
        members.sort_by_cached_key(|member| {
            (!holders.contains(&member.id), *blake3::keyed_hash(key, member.id.as_bytes()).as_bytes())
        });
        members
    }

    fn member(&self, id: &NodeId) -> Option<&Member> {
        let position = self.members().binary_search_by_key(id, |member| member.id).ok()?;
        self.members().get(position)
    }
}

/// How many more shards of an object can be lost without losing the object. Repair the objects with
/// the lowest result first.
///
/// `held` lists for each shard the members that have it. `survives` is the number of losses that a
/// complete object survives. For copies, this is their number minus one. For a Reed-Solomon code,
/// it is the number of parity shards.
///
/// `None` if more than `survives` shards are missing. The object is then lost, except that a local
/// reconstruction code may still rebuild it. `None` sorts before any number, so such objects come
/// first.
pub fn spare(held: &[Vec<NodeId>], survives: usize) -> Option<usize> {
    survives.checked_sub(held.iter().filter(|holders| holders.is_empty()).count())
}

/// Chooses for each member the one shard of an object that counts. `inventories` has the shards of
/// each member, one bit each.
///
/// Two shards of one member are lost together, and a second copy of a shard replaces no other
/// shard. So the chosen shards differ, and are as many as possible: a maximum matching, by
/// augmenting paths. The loss of a member then costs at most one of them. If not all members can
/// count, earlier ones are preferred. A member with `None` may take a missing shard.
///
/// ```
/// let counted = cs_shard::counted_shards(&[0b011, 0b001, 0b001]);
/// assert_eq!(counted, [Some(1), Some(0), None]);
/// ```
pub fn counted_shards(inventories: &[u64]) -> Vec<Option<usize>> {
    let mut counted = vec![None; inventories.len()];
    for member in 0..inventories.len() {
        augment(inventories, member, &mut counted, &mut 0);
    }
    counted
}

/// Finds a shard for a member. Other members change to another of their shards if that helps.
fn augment(inventories: &[u64], member: usize, counted: &mut [Option<usize>], tried: &mut u64) -> bool {
    while let untried @ 1.. = inventories[member] & !*tried {
        let shard = untried.trailing_zeros() as usize;
        *tried |= 1 << shard;
        let rival = counted.iter().position(|other| *other == Some(shard));
        if rival.is_none_or(|rival| augment(inventories, rival, counted, tried)) {
            counted[member] = Some(shard);
            return true;
        }
    }
    false
}
