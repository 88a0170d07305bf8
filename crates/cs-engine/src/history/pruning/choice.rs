//! Chooses the versions of one file that can be removed.
//!
//! The history is cut only at a version through which all of it passes. That version has replaced
//! all earlier ones, and no later version names an earlier one. So a conflict keeps all its sides,
//! and their last common version.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, OpId};
use cs_proto::wire::{Fate, Listed};

/// A stored version of the file.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) id: OpId,
    pub(crate) author: NodeId,
    pub(crate) deps: Vec<OpId>,
    /// Its fate by earlier lists.
    pub(crate) fate: Option<Fate>,
    pub(crate) age: Age,
}

/// How far the history can be cut at a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Age {
    /// It is within the retention time, or does not count. The cut is before it.
    Young,
    /// It is older, but inherits its readers from earlier versions. The cut is not at it.
    Dependent,
    /// The cut may be at it.
    Old,
}

/// Returns the new entries for a file, oldest first, and at most `most`. `versions` must be in
/// causal order.
pub(crate) fn choose(versions: &[Version], most: usize) -> Vec<Listed> {
    let Some(cut) = last_cut(versions, most) else { return Vec::new() };
    let last_of: BTreeMap<NodeId, OpId> = versions[..=cut].iter().map(|it| (it.author, it.id)).collect();
    let entry = |(at, version): (usize, &Version)| {
        let fate = match last_of[&version.author] == version.id {
            true if at == cut => Fate::First,
            true => Fate::LogEnd,
            false => Fate::Removed,
        };
        (Some(fate) > version.fate).then(|| Listed { version: Listed::short(&version.id), fate })
    };
    let list: Vec<Listed> = versions[..=cut].iter().enumerate().filter_map(entry).collect();
    if list.iter().any(|it| it.fate == Fate::Removed) { list } else { Vec::new() }
}

/// Returns the position of the last version before `end` at which the history can be cut.
fn last_cut(versions: &[Version], end: usize) -> Option<usize> {
    let place: BTreeMap<OpId, usize> = versions.iter().enumerate().map(|(at, it)| (it.id, at)).collect();
    // For each version, the earliest position that a later version names.
    let mut named_later = vec![usize::MAX; versions.len()];
    for at in (1..versions.len()).rev() {
        let named = versions[at].deps.iter().filter_map(|dep| place.get(dep).copied());
        named_later[at - 1] = named.fold(named_later[at], usize::min);
    }
    let (mut heads, mut cut) = (BTreeSet::new(), None);
    for (at, version) in versions.iter().enumerate().take(end).take_while(|(_, it)| it.age != Age::Young) {
        if version.fate > Some(Fate::First) {
            continue;
        }
        version.deps.iter().for_each(|dep| _ = heads.remove(dep));
        if heads.is_empty() && named_later[at] >= at && version.age == Age::Old {
            cut = Some(at);
        }
        heads.insert(version.id);
    }
    cut
}

#[cfg(test)]
mod tests {
    //! NODE-44.

    use cs_identity::SecretKey;
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    fn id(n: usize) -> OpId {
        OpId::from_bytes([n as u8; 32])
    }

    /// Makes versions from their authors and the positions that they name. The first `old` are old.
    fn history(versions: &[(u8, Vec<usize>)], old: usize) -> Vec<Version> {
        let version = |(at, (author, deps)): (usize, &(u8, Vec<usize>))| Version {
            id: id(at),
            author: SecretKey::from_bytes([*author; 32]).node_id(),
            deps: deps.iter().copied().map(id).collect(),
            fate: None,
            age: if at < old { Age::Old } else { Age::Young },
        };
        versions.iter().enumerate().map(version).collect()
    }

    fn prune_list(versions: &[Version], most: usize) -> Vec<Fate> {
        choose(versions, most).into_iter().map(|it| it.fate).collect()
    }

    /// Returns the versions that no other one replaces.
    fn heads(versions: &[Version]) -> Vec<OpId> {
        let counting = || versions.iter().filter(|it| it.fate <= Some(Fate::First));
        counting().map(|it| it.id).filter(|id| counting().all(|it| !it.deps.contains(id))).collect()
    }

    #[test]
    fn the_last_old_version_and_the_end_of_each_log_stay() {
        let line = [(1, vec![]), (2, vec![0]), (1, vec![1]), (1, vec![2]), (1, vec![3])];
        let mut versions = history(&line, 4);
        assert_eq!(prune_list(&versions, 99), [Fate::Removed, Fate::LogEnd, Fate::Removed, Fate::First]);
        assert_eq!(prune_list(&versions, 3), [Fate::Removed, Fate::LogEnd, Fate::First]);
        versions[3].age = Age::Dependent;
        assert_eq!(prune_list(&versions, 99), [Fate::Removed, Fate::LogEnd, Fate::First]);
    }

    #[test]
    fn a_conflict_keeps_its_last_common_version() {
        let conflict = [(1, vec![]), (1, vec![0]), (1, vec![1]), (1, vec![2]), (2, vec![1])];
        for old in [4, 5] {
            assert_eq!(prune_list(&history(&conflict, old), 99), [Fate::Removed, Fate::First]);
        }
    }

    proptest! {
        #[test]
        fn shortening_twice_changes_neither_the_heads_nor_the_ends_of_logs(
            steps in prop::collection::vec((1..4u8, prop::option::weighted(0.3, any::<[Index; 2]>())), 1..30),
            old in 0..30usize,
        ) {
            let step = |(at, (author, other)): (usize, &(u8, Option<[Index; 2]>))| match other {
                _ if at == 0 => (*author, vec![]),
                Some(both) => (*author, both.iter().map(|it| at - 1 - it.index(at.min(3))).collect()),
                None => (*author, vec![at - 1]),
            };
            let mut versions = history(&steps.iter().enumerate().map(step).collect::<Vec<_>>(), old);
            let ends = |all: &[Version]| all.iter().map(|it| (it.author, it.id)).collect::<BTreeMap<_, _>>();
            let before = (heads(&versions), ends(&versions));
            for _ in 0..2 {
                for Listed { version, fate } in choose(&versions, usize::MAX) {
                    versions.iter_mut().find(|it| Listed::short(&it.id) == version).unwrap().fate = Some(fate);
                }
                versions.retain(|it| it.fate != Some(Fate::Removed));
                prop_assert_eq!(&(heads(&versions), ends(&versions)), &before);
                versions.iter_mut().for_each(|it| it.age = Age::Old);
            }
        }
    }
}
