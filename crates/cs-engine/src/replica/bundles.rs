//! Gives a reader the keys of all earlier epochs in one small statement (NODE-81).
//!
//! A *bundle* seals the roots of some epochs, and the key of its *parent*, an earlier bundle. So one
//! key opens the whole *chain*. That key is a hash of what the bundle seals. Exactly the members that
//! have all these roots can compute it, so every manager can continue the chain of another. A member
//! without the history can open none of it.

use std::collections::{BTreeMap, BTreeSet};

use cs_crypto::epoch::{self, EpochId, EpochRoot};
use cs_identity::{NodeId, SpaceId};
use cs_proto::wire::{Bundle, Key32};
use zeroize::Zeroizing;

/// Stands for the number of an epoch in the box with the key of a bundle.
pub(super) const BOX_NUMBER: u64 = u64::MAX;

pub(super) type Roots = BTreeMap<EpochId, EpochRoot>;

/// The ID of a bundle, and a box with its key.
type Given = ([u8; 32], Vec<u8>);

/// The bundles of a space.
#[derive(Debug, Default)]
pub(crate) struct Bundles {
    /// The bundles by their IDs. Managers that act at the same time make several with one ID.
    by_id: BTreeMap<[u8; 32], Vec<Bundle>>,
    /// The IDs in causal order.
    order: Vec<[u8; 32]>,
    /// The bundles whose keys each reader got, with the boxes.
    given: BTreeMap<[u8; 32], Vec<Given>>,
}

impl Bundles {
    pub(super) fn insert(&mut self, mut bundle: Bundle) {
        if let Some((reader, sealed)) = bundle.reader.take() {
            self.given.entry(reader.0).or_default().push((bundle.id.0, sealed.into()));
        }
        self.order.push(bundle.id.0);
        self.by_id.entry(bundle.id.0).or_default().push(bundle);
    }

    /// Returns the IDs of the bundles that a reader got, each with its box.
    pub(super) fn given_to(&self, reader: &NodeId) -> &[Given] {
        self.given.get(reader.as_bytes()).map_or(&[], Vec::as_slice)
    }

    /// Returns the epochs that bundles give to a reader.
    pub(super) fn epochs_of(&self, reader: &NodeId) -> Vec<EpochId> {
        let (mut seen, mut epochs) = (BTreeSet::new(), Vec::new());
        let mut next: Vec<[u8; 32]> = self.given_to(reader).iter().map(|(id, _)| *id).collect();
        while let Some(id) = next.pop() {
            if let Some(bundle) = self.by_id.get(&id).and_then(|all| all.first()).filter(|_| seen.insert(id))
            {
                epochs.extend(epochs_in(bundle));
                next.extend(bundle.parent.map(|parent| parent.0));
            }
        }
        epochs
    }

    /// Adds the roots in the chain that a key opens. Returns whether that reached its beginning.
    pub(super) fn open(&self, space: SpaceId, mut key: EpochRoot, roots: &mut Roots) -> bool {
        // The chain ends, since `unseal` accepts only a key that is the hash of the one before.
        loop {
            let mut bundles = self.by_id.get(&key.commitment()).into_iter().flatten();
            let Some((parent, inside)) = bundles.find_map(|bundle| unseal(space, bundle, &key)) else {
                return false;
            };
            roots.extend(inside);
            let Some(parent) = parent else { return true };
            key = parent;
        }
    }

    /// Returns the bundles that must be added so that one key opens all `roots`, and that key.
    pub(super) fn extend(&self, space: SpaceId, roots: &Roots) -> Option<(Vec<Bundle>, EpochRoot)> {
        let (mut key, mut covered) = (self.last_key(space, roots), Roots::new());
        key.iter().for_each(|key| _ = self.open(space, key.clone(), &mut covered));
        let rest: Vec<_> = roots.iter().filter(|(id, _)| !covered.contains_key(id)).collect();
        let mut bundles = Vec::new();
        for some in rest.chunks(Bundle::MAX_EPOCHS).chain(rest.is_empty().then_some(&[][..])) {
            let inside = plain(key.iter().chain(some.iter().map(|(_, root)| *root)));
            let (next, parent) = (key_of(&inside), key.map(|key| Key32(key.commitment())));
            let epochs = some.iter().map(|(id, _)| (id.number, Key32(id.commitment))).collect();
            let sealed = epoch::seal_operation(&next.root_key(), space.as_bytes(), &inside);
            bundles.push(Bundle::new(Key32(next.commitment()), parent, epochs, sealed.into()));
            key = Some(next);
        }
        Some((bundles, key?))
    }

    /// Returns the key of the last bundle whose chain is intact, and has only these roots.
    fn last_key(&self, space: SpaceId, roots: &Roots) -> Option<EpochRoot> {
        let (mut keys, mut last) = (BTreeMap::<[u8; 32], EpochRoot>::new(), None);
        for id in &self.order {
            let computed = |bundle: &Bundle| {
                let parent = bundle.parent.map(|parent| keys.get(&parent.0));
                let all: Option<Vec<_>> =
                    parent.into_iter().chain(epochs_in(bundle).map(|id| roots.get(&id))).collect();
                let key = key_of(&plain(all?.into_iter()));
                (key.commitment() == *id && unseal(space, bundle, &key).is_some()).then_some(key)
            };
            if let Some(key) = self.by_id[id].iter().find_map(computed) {
                keys.insert(*id, key);
                last = Some(id);
            }
        }
        keys.remove(last?)
    }
}

fn epochs_in(bundle: &Bundle) -> impl Iterator<Item = EpochId> {
    bundle.epochs.iter().map(|(number, commitment)| EpochId { number: *number, commitment: commitment.0 })
}

fn plain<'a>(keys: impl Iterator<Item = &'a EpochRoot>) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(keys.flat_map(|key| *key.to_bytes()).collect())
}

fn key_of(inside: &[u8]) -> EpochRoot {
    EpochRoot::generate(blake3::derive_key("cosync 2026 key of a bundle", inside))
}

/// Returns the key of a bundle's parent, and its roots. `None` unless they are what it names.
fn unseal(space: SpaceId, bundle: &Bundle, key: &EpochRoot) -> Option<(Option<EpochRoot>, Roots)> {
    let inside =
        Zeroizing::new(epoch::open_operation(&key.root_key(), space.as_bytes(), &bundle.sealed).ok()?);
    let mut keys = inside.as_chunks::<32>().0.iter().map(EpochRoot::from_bytes);
    let mut next = |commitment: [u8; 32]| keys.next().filter(|key| key.commitment() == commitment);
    let parent = match bundle.parent {
        Some(parent) => Some(next(parent.0)?),
        None => None,
    };
    let roots: Option<Roots> = epochs_in(bundle).map(|id| Some((id, next(id.commitment)?))).collect();
    (key_of(&inside) == *key).then_some((parent, roots?))
}

#[cfg(test)]
mod tests {
    //! NODE-81.

    use super::*;

    const SPACE: SpaceId = SpaceId::from_bytes([9; 32]);

    fn roots(numbers: std::ops::Range<u64>) -> Roots {
        let root = |number: u64| {
            let root = EpochRoot::generate(*blake3::hash(&number.to_le_bytes()).as_bytes());
            (EpochId { number, commitment: root.commitment() }, root)
        };
        numbers.map(root).collect()
    }

    /// Adds the bundles for some roots. Returns how many epochs they seal, and what their key opens.
    fn give(all: &mut Bundles, roots: &Roots, change: fn(&mut Bundle)) -> (usize, Roots) {
        let (bundles, key) = all.extend(SPACE, roots).unwrap();
        let (sealed, mut opened) = (bundles.iter().map(|it| it.epochs.len()).sum(), Roots::new());
        for mut bundle in bundles {
            change(&mut bundle);
            all.insert(Bundle::from_bytes(&bundle.to_bytes()).unwrap());
        }
        all.open(SPACE, key, &mut opened);
        (sealed, opened)
    }

    #[test]
    fn a_bundle_seals_only_new_roots_and_opens_exactly_those_of_its_author() {
        let mut all = Bundles::default();
        for (numbers, new) in [(0..600, 600), (0..603, 3), (0..603, 0), (601..605, 4), (0..606, 602)] {
            assert_eq!(give(&mut all, &roots(numbers.clone()), |_| {}), (new, roots(numbers)));
        }
    }

    #[test]
    fn a_damaged_bundle_is_not_continued() {
        let mut all = Bundles::default();
        give(&mut all, &roots(0..2), |_| {});
        assert_eq!(give(&mut all, &roots(0..3), |bundle| bundle.sealed[0] ^= 1).1, Roots::new());
        assert_eq!(give(&mut all, &roots(0..4), |_| {}), (2, roots(0..4)));
    }
}
