//! The *interest* of a device: the paths whose operations it gets and stores (NODE-40).

use cs_identity::BlindPath;
use cs_identity::control::DocumentId;
use cs_proto::wire::MAX_INTEREST;
use cs_store::Operation;

use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;

/// A set of blinded path prefixes, none of them below another. An interest covers everything at and
/// below them, and the directories above them. The default covers the whole space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interest(Vec<BlindPath>);

impl Default for Interest {
    fn default() -> Self {
        Self(vec![BlindPath::root()])
    }
}

impl Interest {
    /// Returns the interest in these prefixes, or in everything if they are too many to send.
    pub(crate) fn of(prefixes: impl IntoIterator<Item = BlindPath>) -> Self {
        Some(Self::outermost(prefixes)).filter(|it| it.to_bytes().len() <= MAX_INTEREST).unwrap_or_default()
    }

    fn outermost(prefixes: impl IntoIterator<Item = BlindPath>) -> Self {
        let mut prefixes: Vec<BlindPath> = prefixes.into_iter().collect();
        prefixes.sort();
        prefixes.dedup_by(|inner, outer| outer.is_prefix_of(inner));
        Self(prefixes)
    }

    pub(crate) fn prefixes(&self) -> impl Iterator<Item = &BlindPath> {
        self.0.iter()
    }

    /// Returns the document IDs under which the directories above the prefixes have their versions.
    pub(crate) fn directories(&self) -> impl Iterator<Item = DocumentId> {
        let above = self.0.iter().flat_map(|prefix| (1..prefix.depth()).map(|depth| &prefix.tags()[..depth]));
        above.filter_map(|tags| Some(document_id(KIND_FILE, &BlindPath::new(tags.to_vec()).ok()?)))
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.holds(&BlindPath::root())
    }

    /// Whether this covers a path and everything below it.
    pub(crate) fn holds(&self, path: &BlindPath) -> bool {
        self.0.iter().any(|prefix| prefix.is_prefix_of(path))
    }

    /// Whether a path is a directory above a prefix.
    pub(crate) fn is_below(&self, path: &BlindPath) -> bool {
        path.depth() > 0 && self.0.iter().any(|prefix| path.is_prefix_of(prefix))
    }

    pub(crate) fn covers(&self, Operation { path, document, .. }: &Operation) -> bool {
        self.holds(path) || self.is_below(path) && *document == document_id(KIND_FILE, path)
    }

    /// Returns the intersection of two interests. The result is the same on both devices.
    pub(crate) fn and(&self, other: &Self) -> Self {
        let mine = self.prefixes().filter(|prefix| other.holds(prefix));
        Self::outermost(mine.chain(other.prefixes().filter(|prefix| self.holds(prefix))).cloned())
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.0.iter().for_each(|prefix| prefix.encode(&mut bytes));
        bytes
    }

    pub(crate) fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let next = || (!bytes.is_empty()).then(|| BlindPath::decode(&mut bytes).ok());
        std::iter::from_fn(next).collect::<Option<Vec<_>>>().map(Self::of)
    }
}

#[cfg(test)]
mod tests {
    use cs_identity::Tag;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn path() -> impl Strategy<Value = BlindPath> {
        vec((0..3u8).prop_map(|tag| Tag::from_bytes([tag; 16])), 1..4)
            .prop_map(|tags| BlindPath::new(tags).unwrap())
    }

    proptest! {
        #[test]
        fn both_sides_compute_the_same_intersection(a in vec(path(), 0..6), b in vec(path(), 0..6), path in path()) {
            let is_in_both = [&a, &b].iter().all(|all| all.iter().any(|one| one.is_prefix_of(&path)));
            let (a, b) = (Interest::of(a), Interest::of(b));
            prop_assert_eq!(a.and(&b), b.and(&a));
            prop_assert_eq!(a.and(&b).holds(&path), is_in_both);
            prop_assert_eq!(Interest::from_bytes(&a.to_bytes()), Some(a));
        }
    }
}
