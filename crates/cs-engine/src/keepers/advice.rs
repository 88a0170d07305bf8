//! Warns if the keepers of a space cannot give the safety that the user has asked for.

use std::collections::BTreeMap;

use cs_erasure::AnyCode;

use crate::space::Space;
use crate::space::report::show;

impl Space {
    /// Returns a notice if a policy needs more keepers than the space has.
    pub(crate) fn too_few_keepers_notice(&self) -> Option<String> {
        let wanted =
            self.replica.members.stated_policies().into_values().filter_map(|policy| policy.redundancy);
        let shards = wanted.map(|wanted| (usize::from(wanted.data) + usize::from(wanted.parity), wanted));
        let (needed, most) = shards.max_by_key(|(needed, _)| *needed)?;
        let keepers = self.replica.members.all_keepers().len();
        (keepers < needed && self.keeps.is_none()).then(|| {
            format!(
                "The redundancy {}+{} needs {needed} keepers, and the space has {keepers}. It applies once there \
                 are enough: `cosync invite --keeper`.",
                most.data, most.parity
            )
        })
    }

    /// Returns a notice if the keepers are too full for a file.
    pub(crate) fn no_room_notice(&self) -> Option<String> {
        Some(format!(
            "No connected keeper has room for `{}`. Add a keeper, or run `cosync keep` on one again with a \
             larger `--room`. Both begin with `cosync invite --keeper`.",
            show(self.too_large_for_keepers()?)
        ))
    }

    /// Returns a notice if one place has more shards than may be lost. The places are known only
    /// while all keepers are connected.
    pub(crate) fn crowded_place_notice(&self) -> Option<String> {
        let mut places = BTreeMap::<u64, usize>::new();
        self.offers().for_each(|(_, offer)| *places.entry(offer.place).or_default() += 1);
        let sizes: Vec<usize> = places.into_values().collect();
        let (keepers, most) = (self.replica.members.all_keepers().len(), *sizes.iter().max()?);
        let root = self.replica.members.graph.policy_at(&cs_identity::BlindPath::root()).redundancy;
        let of_paths =
            self.replica.members.stated_policies().into_values().filter_map(|policy| policy.redundancy);
        let mut codes = of_paths
            .map(Some)
            .chain([root])
            .map(|wanted| self.code_of_policy(wanted.map(|it| (it.data, it.parity))));
        let is_known = sizes.iter().sum::<usize>() == keepers && self.keeps.is_none();
        (is_known && most > 1 && codes.any(|code| is_crowded(&sizes, &code))).then(|| {
            format!(
                "{most} of the {keepers} keepers are in one place. If they are lost together, the others do not \
                 have all files. Add keepers in other places, or more parity: `cosync policy set redundancy`."
            )
        })
    }
}

/// Whether some place must get more shards than may be lost. `sizes` has the number of keepers in
/// each place, and a keeper gets one shard.
fn is_crowded(sizes: &[usize], code: &AnyCode) -> bool {
    sizes.iter().map(|size| code.losses_survived().min(*size)).sum::<usize>() < code.total_shards()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_crowded_if_the_other_places_cannot_take_enough_shards() {
        let code = AnyCode::new(4, 0, 2).expect("a code");
        assert!(!is_crowded(&[2, 2, 2], &code) && !is_crowded(&[5, 2, 1, 1], &code));
        assert!(is_crowded(&[3, 2, 1], &code) && is_crowded(&[4, 4], &code));
    }
}
