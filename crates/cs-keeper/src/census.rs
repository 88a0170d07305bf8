//! Decides which keeper counts for which shard of a segment (NODE-21).
//!
//! A keeper that is away and expected back counts for the shard that it had at the last census. If
//! there was no census yet, it counts for any missing shard. So a restart causes no repair, and an
//! absent keeper does not hide the loss of another one's shard.

use std::collections::BTreeMap;

use cs_identity::NodeId;
use cs_shard::counted_shards;

/// The shards that keepers claim to have of a segment, one bit each.
pub type Claims = BTreeMap<NodeId, u64>;

/// The stored form of a keeper's ID. Equal tags only delay a repair until the absence ends.
type Tag = [u8; 4];

/// Where the shards of a segment are.
pub(crate) struct Census {
    /// The answers of connected keepers, and that of this keeper.
    pub(crate) claims: Claims,
    /// The keeper that counts for each shard.
    pub(crate) holders: Vec<Option<NodeId>>,
}

impl Census {
    /// Takes a census of `total` shards. `last` is the stored form of the one before.
    pub(crate) fn new(total: u8, mut claims: Claims, away: &[NodeId], last: Option<&[u8]>) -> Self {
        let all = set_of(0..total.into());
        claims.values_mut().for_each(|shards| *shards &= all);
        let had = |keeper: &NodeId| {
            let tags = last?.as_chunks().0.iter().take(total.into()).enumerate();
            Some(set_of(tags.filter(|(_, held)| **held == tag(keeper)).map(|(shard, _)| shard)))
        };
        let away = away.iter().filter(|keeper| !claims.contains_key(keeper));
        let assumed = away.map(|keeper| (*keeper, had(keeper).unwrap_or(all)));
        let (keepers, inventories): (Vec<_>, Vec<_>) = claims.clone().into_iter().chain(assumed).unzip();
        let mut holders = vec![None; total.into()];
        for (keeper, shard) in keepers.into_iter().zip(counted_shards(&inventories)) {
            shard.into_iter().for_each(|shard| holders[shard] = Some(keeper));
        }
        Self { claims, holders }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        self.holders.iter().flat_map(|holder| holder.as_ref().map(tag).unwrap_or_default()).collect()
    }

    /// Returns the shards that can be read now.
    pub(crate) fn present(&self) -> u64 {
        union(&self.claims)
    }

    /// Returns the shards for which no keeper counts.
    pub(crate) fn missing(&self) -> u64 {
        set_of((0..self.holders.len()).filter(|shard| self.holders[*shard].is_none()))
    }

    /// Returns how many keepers should rebuild a shard rather than this one. The hash spreads the
    /// segments evenly over the keepers that have a shard. `None` if this keeper has none.
    pub(crate) fn rank(&self, segment: &[u8; 32], keeper: &NodeId) -> Option<usize> {
        let mut able: Vec<_> = self.claims.iter().filter(|(_, shards)| **shards != 0).collect();
        able.sort_by_cached_key(|(id, _)| draw(segment, id));
        able.iter().position(|(id, _)| *id == keeper)
    }
}

/// Returns the shards that any keeper claims.
pub fn union(claims: &Claims) -> u64 {
    claims.values().fold(0, |all, shards| all | shards)
}

/// Returns a random number for a segment and a keeper. All keepers get the same one.
pub(crate) fn draw(segment: &[u8; 32], keeper: &NodeId) -> [u8; 32] {
    *blake3::keyed_hash(segment, keeper.as_bytes()).as_bytes()
}

fn tag(keeper: &NodeId) -> Tag {
    *keeper.as_bytes().first_chunk().expect("an ID has 32 bytes")
}

fn set_of(shards: impl Iterator<Item = usize>) -> u64 {
    shards.fold(0, |set, shard| set | 1 << shard)
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::*;

    fn keepers() -> [NodeId; 4] {
        [1, 2, 3, 4].map(|seed| SecretKey::from_bytes([seed; 32]).node_id())
    }

    #[test]
    fn an_absent_keeper_counts_only_for_the_shard_that_it_had() {
        let [a, b, c, other] = keepers();
        let last = Census::new(3, [(a, 0b001), (b, 0b010), (c, 0b100)].into(), &[], None).to_bytes();
        let missing = |away| Census::new(3, [(a, 0b001)].into(), &[away], Some(&last)).missing();
        assert_eq!([b, c, other].map(missing), [0b100, 0b010, 0b110]);
        assert_eq!(Census::new(3, [(a, 0b001)].into(), &[b, other], None).missing(), 0);
    }

    #[test]
    fn a_keeper_that_claims_all_shards_counts_for_one() {
        let [a, liar, ..] = keepers();
        let census = Census::new(3, [(a, 0b001), (liar, u64::MAX)].into(), &[], None);
        assert_eq!(census.missing().count_ones(), 1);
    }
}
