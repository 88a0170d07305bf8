//! Finds the last version that two versions of a file have in common.
//!
//! Each version names the versions that its author had seen. So all versions form a graph, and
//! everything that can be reached from a version is its past. A merge adds no edit of its own to
//! the versions that it combines, its *sides*. So it counts as part of the past of every version
//! that has seen all these sides. That holds even if the author of that version did not know of the
//! merge.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::OpId;

/// The most versions that are tried as the last common one. If none of the newest fits, a merge
/// based on an older one would hardly be useful.
const MAX_TRIED: usize = 16;

/// One version, and the versions that its author had seen.
#[derive(Clone, Debug)]
pub(crate) struct Seen {
    pub(crate) clock: u64,
    /// The newest versions that its author had seen.
    pub(crate) deps: Vec<OpId>,
    /// Whether this version only merges `deps`. An author who had seen all of `deps` then had seen
    /// everything that is in this version.
    pub(crate) is_merge: bool,
}

/// All versions of a file.
#[derive(Debug)]
pub(crate) struct Past {
    /// Each version comes after the versions that it names.
    versions: Vec<(OpId, Seen)>,
}

/// The common past of two versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shared {
    /// This version has seen all edits that are in the other one.
    All(OpId),
    /// The last common version.
    Base(OpId),
    /// A criss-cross merge: both sides have seen the same two versions, X and Y, which are
    /// concurrent. The merge of X and Y then serves as the last common version. The IDs are the
    /// last common version of X and Y, then X, then Y.
    Crossed([OpId; 3]),
    /// Nothing from which a merge could begin.
    Nothing,
}

impl Past {
    pub(crate) fn new(versions: BTreeMap<OpId, Seen>) -> Self {
        let mut versions: Vec<(OpId, Seen)> = versions.into_iter().collect();
        versions.sort_by_key(|(id, seen)| (seen.clock, *id));
        Self { versions }
    }

    /// Returns a version and everything in its past: the versions that its author had seen, and
    /// merges of these.
    pub(super) fn within(&self, version: OpId) -> BTreeSet<OpId> {
        let mut within = BTreeSet::from([version]);
        for (id, seen) in self.versions.iter().rev() {
            if within.contains(id) {
                within.extend(&seen.deps);
            }
        }
        for (id, seen) in &self.versions {
            if seen.is_merge && seen.deps.iter().all(|dep| within.contains(dep)) {
                within.insert(*id);
            }
        }
        within
    }

    /// Returns what two different versions have in common. The result is the same on every device,
    /// and for either order.
    pub(crate) fn shared_by(&self, a: OpId, b: OpId) -> Shared {
        let (in_a, in_b) = (self.within(a), self.within(b));
        match (in_a.contains(&b), in_b.contains(&a)) {
            (true, false) => return Shared::All(a),
            (false, true) => return Shared::All(b),
            // Both are merges of the same edits, and the newer one counts.
            (true, true) => {
                let newer = self.versions.iter().rev().find(|(id, _)| [a, b].contains(id));
                return newer.map_or(Shared::Nothing, |(id, _)| Shared::All(*id));
            }
            (false, false) => {}
        }
        let shared: BTreeSet<OpId> = in_a.intersection(&in_b).copied().collect();
        let newest = self.versions.iter().rev().map(|(id, _)| *id).filter(|id| shared.contains(id));
        let last = newest.take(MAX_TRIED).find(|id| self.within(*id).is_superset(&shared));
        last.map_or_else(|| self.crossed(&shared), Shared::Base)
    }

    /// Handles two sides that have several last common versions. A merge is possible only if there
    /// are exactly two, and these two have a last common version themselves.
    fn crossed(&self, shared: &BTreeSet<OpId>) -> Shared {
        let mut last: Vec<(OpId, BTreeSet<OpId>)> = Vec::new();
        for (id, _) in self.versions.iter().rev().filter(|(id, _)| shared.contains(id)) {
            if last.iter().all(|(_, within)| !within.contains(id)) {
                last.push((*id, self.within(*id)));
            }
            if last.len() > 2 {
                return Shared::Nothing;
            }
        }
        let [(newer, _), (older, _)] = last.as_slice() else { return Shared::Nothing };
        match self.shared_by(*older, *newer) {
            Shared::Base(base) => Shared::Crossed([base, *older, *newer]),
            _ => Shared::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    //! NODE-25.

    use super::*;

    fn id(n: u8) -> OpId {
        OpId::from_bytes([n; 32])
    }

    /// Builds a graph from pairs of a version's number and the versions that it names. The number
    /// is also its time. A negative number marks a merge.
    fn past(versions: &[(i8, &[u8])]) -> Past {
        let seen = |(n, deps): &(i8, &[u8])| {
            let number = n.unsigned_abs();
            let deps = deps.iter().map(|dep| id(*dep)).collect();
            (id(number), Seen { clock: u64::from(number), deps, is_merge: *n < 0 })
        };
        Past::new(versions.iter().map(seen).collect())
    }

    fn shared_by(versions: &[(i8, &[u8])], a: u8, b: u8) -> Shared {
        let past = past(versions);
        let common = past.shared_by(id(a), id(b));
        assert_eq!(past.shared_by(id(b), id(a)), common, "whichever is named first");
        common
    }

    #[test]
    fn concurrent_edits_have_the_version_before_them_in_common() {
        assert_eq!(
            shared_by(&[(1, &[]), (2, &[1]), (3, &[2]), (4, &[3]), (5, &[2])], 4, 5),
            Shared::Base(id(2))
        );
        assert_eq!(shared_by(&[(1, &[]), (2, &[])], 1, 2), Shared::Nothing, "two files of one name");
    }

    #[test]
    fn edits_of_a_merge_and_of_one_side_have_that_side_in_common() {
        assert_eq!(
            shared_by(&[(1, &[]), (2, &[1]), (3, &[1]), (-4, &[2, 3]), (5, &[2])], 4, 5),
            Shared::Base(id(2))
        );
    }

    #[test]
    fn a_version_that_has_seen_both_sides_includes_their_merge() {
        let resolved: &[(i8, &[u8])] = &[(1, &[]), (2, &[1]), (3, &[1]), (4, &[2, 3]), (-5, &[2, 3])];
        assert_eq!(shared_by(resolved, 4, 5), Shared::All(id(4)), "a person decided");
        let three: &[(i8, &[u8])] =
            &[(1, &[]), (2, &[1]), (3, &[1]), (4, &[1]), (-5, &[2, 3, 4]), (-6, &[2, 3])];
        assert_eq!(shared_by(three, 5, 6), Shared::All(id(5)), "the newer one merges less");
        let apart: &[(i8, &[u8])] = &[(1, &[]), (2, &[1]), (3, &[1]), (-4, &[2, 3]), (-5, &[2, 3])];
        assert_eq!(shared_by(apart, 4, 5), Shared::All(id(5)), "the newer of equal ones");
    }

    #[test]
    fn edits_of_two_merges_of_the_same_sides_have_a_merge_in_common() {
        let both: &[(i8, &[u8])] =
            &[(1, &[]), (2, &[1]), (3, &[1]), (-4, &[2, 3]), (-5, &[2, 3]), (6, &[4]), (7, &[5])];
        assert_eq!(shared_by(both, 6, 7), Shared::Base(id(5)));
        let crossed: &[(i8, &[u8])] =
            &[(1, &[]), (2, &[1]), (3, &[1]), (4, &[2, 3]), (5, &[2, 3]), (6, &[4]), (7, &[5])];
        assert_eq!(shared_by(crossed, 6, 7), Shared::Crossed([1, 2, 3].map(id)), "nobody announced a merge");
    }
}
