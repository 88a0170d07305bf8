//! Warns if the keepers of a space cannot give the safety that the user has asked for.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use cs_erasure::AnyCode;
use cs_store::vault::VaultError;

use crate::backup::Keepers;
use crate::backup::sender::code_of_policy;
use crate::replica::members::Members;
use crate::replica::replication::Links;

impl Keepers {
    /// Returns a notice if a policy needs more keepers than the space has.
    pub(crate) fn too_few_keepers_notice(&self, members: &Members) -> Option<String> {
        let wanted = members.stated_policies().into_values().filter_map(|policy| policy.redundancy);
        let shards = wanted.map(|wanted| (usize::from(wanted.data) + usize::from(wanted.parity), wanted));
        let (needed, most) = shards.max_by_key(|(needed, _)| *needed)?;
        let keepers = members.all_keepers().len();
        (keepers < needed && self.terms.is_none()).then(|| {
            format!(
                "The redundancy {}+{} needs {needed} keepers, and the space has {keepers}. It applies once there \
                 are enough: `cosync invite --keeper`.",
                most.data, most.parity
            )
        })
    }

    /// Says why this keeper cannot store what it is sent.
    pub(crate) fn failure_notice(&self) -> Option<String> {
        let why = match self.store.failure().or(self.history_failure())? {
            VaultError::Failed(ErrorKind::NotFound) => "the directory is gone".to_owned(),
            VaultError::Failed(kind) => kind.to_string(),
            _ => "the disk is full".to_owned(),
        };
        let dir = self.terms.as_ref()?.path().map(|dir| format!(" in {}", dir.display()));
        Some(format!("It cannot store what it is sent{}: {why}.", dir.unwrap_or_default()))
    }

    /// Returns a notice if one place has more shards than may be lost. The places are known only
    /// while all keepers are connected.
    pub(crate) fn crowded_place_notice(&self, members: &Members, links: &Links) -> Option<String> {
        let mut places = BTreeMap::<u64, usize>::new();
        self.client
            .roster
            .trusted_offers(links)
            .for_each(|(_, offer)| *places.entry(offer.place).or_default() += 1);
        let sizes: Vec<usize> = places.into_values().collect();
        let (keepers, most) = (members.all_keepers().len(), *sizes.iter().max()?);
        let root = members.graph.policy_at(&cs_identity::BlindPath::root()).redundancy;
        let of_paths = members.stated_policies().into_values().filter_map(|policy| policy.redundancy);
        let mut codes = of_paths
            .map(Some)
            .chain([root])
            .map(|wanted| code_of_policy(members, wanted.map(|it| (it.data, it.parity))));
        let is_known = sizes.iter().sum::<usize>() == keepers && self.terms.is_none();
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
