//! Finds the last version that two versions of a file have in common.
//!
//! Each version names the versions that its author had seen. So all versions form a graph, and
//! everything that can be reached from a version is its past. A merge adds no edit of its own to
//! the versions that it combines, its *sides*. So it counts as part of the past of every version
//! that has seen all these sides. That holds even if the author of that version did not know of the
//! merge.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use cs_identity::OpId;

/// The most versions that are tried as the last common one. If none of the newest fits, a merge
/// based on an older one would hardly be useful.
const MAX_TRIED: usize = 16;

/// The most merges that are computed to get a last common version. Each reads two more versions.
const MAX_CROSSINGS: usize = 6;

/// One version, and the versions that its author had seen.
#[derive(Clone, Debug)]
pub(crate) struct Seen {
    pub(crate) clock: u64,
    /// The newest versions that its author had seen.
    pub(crate) deps: Vec<OpId>,
    pub(crate) kind: Kind,
}

/// How a version came from those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Edit,
    /// It only merges them. An author who had seen all of them had seen everything that is in it.
    Merge,
    /// It came soon after their deletion. Only its content shows whether it is the same file.
    Rewritten,
    /// It is another file, which took their name.
    OtherFile,
    /// It came from another name. If it followed a rename, this has the version that the rename made.
    Moved(Option<OpId>),
}

/// All versions of a file.
#[derive(Debug)]
pub(crate) struct Past {
    /// Each version comes after the versions that it names.
    versions: Vec<(OpId, Seen)>,
}

/// The common past of two versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Shared {
    /// This version has seen all edits that are in the other one.
    All(OpId),
    /// The last common version.
    Base(OpId),
    /// A criss-cross merge: both sides have seen several concurrent versions, whose merge nobody
    /// has announced. That merge serves as the last common version.
    Crossed(Recipe),
    /// Nothing from which a merge could begin.
    Nothing,
}

/// How to get a content that has exactly the edits of some versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Recipe {
    /// Read this version.
    Version(OpId),
    /// Merge the last two. The first is what they have in common.
    Merge(Box<[Self; 3]>),
}

impl Recipe {
    /// Returns the versions to read. The newest is the last.
    pub(super) fn versions(&self) -> Vec<OpId> {
        match self {
            Self::Version(id) => vec![*id],
            Self::Merge(parts) => parts.iter().flat_map(Self::versions).collect(),
        }
    }

    /// Computes the content from those of [`Recipe::versions`]. `None` if a merge fails.
    pub(super) fn follow<'a>(
        &self,
        contents: &mut impl Iterator<Item = &'a [u8]>,
        merge: &impl Fn(&[u8], &[u8], &[u8]) -> Option<Vec<u8>>,
    ) -> Option<Cow<'a, [u8]>> {
        let Self::Merge(parts) = self else { return contents.next().map(Cow::Borrowed) };
        let [base, older, newer] = parts.each_ref().map(|part| part.follow(contents, merge));
        merge(&base?, &older?, &newer?).map(Cow::Owned)
    }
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
        self.with_merges(self.reached([version].into(), |_| true))
    }

    /// Adds the merges that have no other edits than these versions.
    fn with_merges(&self, mut within: BTreeSet<OpId>) -> BTreeSet<OpId> {
        for (id, seen) in &self.versions {
            if seen.kind == Kind::Merge && seen.deps.iter().all(|dep| within.contains(dep)) {
                within.insert(*id);
            }
        }
        within
    }

    /// Returns versions and those before them, as far as the versions on the way pass the test.
    fn reached(&self, mut reached: BTreeSet<OpId>, is_passed: impl Fn(&Seen) -> bool) -> BTreeSet<OpId> {
        for (id, seen) in self.versions.iter().rev() {
            if reached.contains(id) && is_passed(seen) {
                reached.extend(&seen.deps);
            }
        }
        reached
    }

    /// Returns the versions from which followers of renames came.
    pub(super) fn followed(&self) -> impl Iterator<Item = &OpId> {
        let is_follower = |(_, seen): &&(OpId, Seen)| matches!(seen.kind, Kind::Moved(Some(_)));
        self.versions.iter().filter(is_follower).flat_map(|(_, seen)| &seen.deps)
    }

    /// Whether two versions belong to one file: they have a common version, and no other file has
    /// taken its name in the past of either.
    pub(crate) fn is_one_file(&self, a: OpId, b: OpId) -> bool {
        let base = match self.shared_by(a, b) {
            Shared::All(newer) => {
                if newer == a {
                    b
                } else {
                    a
                }
            }
            Shared::Base(base) => base,
            Shared::Crossed(recipe) => recipe.versions().pop().unwrap_or(a),
            Shared::Nothing => return false,
        };
        let sides = LazyCell::new(|| [a, b].map(|side| self.within(side)));
        let file = LazyCell::new(|| self.reached([base].into(), |seen| seen.kind != Kind::OtherFile));
        let mut others =
            self.versions.iter().filter(|(id, seen)| seen.kind == Kind::OtherFile && *id != base);
        !others.any(|(id, _)| {
            sides[0].contains(id) != sides[1].contains(id) && !self.within(*id).is_disjoint(&file)
        })
    }

    /// Whether a version is [`Kind::Rewritten`] in the past of `side`, and not in that of `other`.
    pub(crate) fn was_rewritten(&self, side: OpId, other: OpId) -> bool {
        let [own, shared] = [side, other].map(|side| LazyCell::new(move || self.within(side)));
        let mut rewritten = self.versions.iter().filter(|(_, seen)| seen.kind == Kind::Rewritten);
        rewritten.any(|(id, _)| own.contains(id) && !shared.contains(id))
    }

    /// Whether a version, or one in its past, is `renamed` or has followed the rename that made it.
    pub(crate) fn has_followed(&self, version: OpId, renamed: OpId) -> bool {
        let within = self.within(version);
        let mut followers = self.versions.iter().filter(|(_, seen)| seen.kind == Kind::Moved(Some(renamed)));
        within.contains(&renamed) || followers.any(|(id, _)| within.contains(id))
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
        match self.recipe(&(&in_a & &in_b), &mut { MAX_CROSSINGS }) {
            Some(Recipe::Version(id)) => Shared::Base(id),
            Some(recipe) => Shared::Crossed(recipe),
            None => Shared::Nothing,
        }
    }

    /// Returns how to get exactly the edits of these versions, which include their past. If no
    /// single one has them all, the newest is merged with what it lacks, as git does.
    fn recipe(&self, wanted: &BTreeSet<OpId>, crossings_left: &mut usize) -> Option<Recipe> {
        let newest = || self.versions.iter().rev().map(|(id, _)| *id).filter(|id| wanted.contains(id));
        if let Some(id) = newest().take(MAX_TRIED).find(|id| self.within(*id).is_superset(wanted)) {
            return Some(Recipe::Version(id));
        }
        *crossings_left = crossings_left.checked_sub(1)?;
        // A late merge of old versions may add nothing to the others.
        let (last, own, others) = newest().take(MAX_TRIED).find_map(|last| {
            let own = self.within(last);
            let others = self.with_merges(self.reached(wanted - &own, |_| true));
            (!others.contains(&last)).then_some((last, own, others))
        })?;
        let (base, older) =
            (self.recipe(&(&own & &others), crossings_left)?, self.recipe(&others, crossings_left)?);
        Some(Recipe::Merge(Box::new([base, older, Recipe::Version(last)])))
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
            (
                id(number),
                Seen { clock: u64::from(number), deps, kind: if *n < 0 { Kind::Merge } else { Kind::Edit } },
            )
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
        assert_eq!(common_edits(crossed, 6, 7), "(1: 2 3)", "nobody announced a merge");
    }

    /// Returns the recipe of a criss-cross merge as text.
    fn common_edits(versions: &[(i8, &[u8])], a: u8, b: u8) -> String {
        let Shared::Crossed(recipe) = shared_by(versions, a, b) else { return String::new() };
        let names: Vec<String> = recipe.versions().iter().map(|id| id.as_bytes()[0].to_string()).collect();
        let merge = |base: &[u8], older: &[u8], newer: &[u8]| {
            Some([b"(", base, b": ", older, b" ", newer, b")"].concat())
        };
        let text = recipe.follow(&mut names.iter().map(String::as_bytes), &merge);
        String::from_utf8(text.unwrap().into()).unwrap()
    }

    #[test]
    fn merges_that_crossed_again_or_of_three_versions_have_a_computed_version_in_common() {
        let three: &[(i8, &[u8])] =
            &[(1, &[]), (2, &[1]), (3, &[1]), (4, &[1]), (5, &[2, 3, 4]), (6, &[2, 3, 4])];
        assert_eq!(common_edits(three, 5, 6), "(1: (1: 2 3) 4)");
        let twice: &[(i8, &[u8])] =
            &[(1, &[]), (2, &[1]), (3, &[1]), (4, &[2, 3]), (5, &[2, 3]), (6, &[4, 5]), (7, &[4, 5])];
        assert_eq!(common_edits(twice, 6, 7), "((1: 2 3): 4 5)");
        let late: &[(i8, &[u8])] = &[
            (1, &[]),
            (2, &[1]),
            (3, &[1]),
            (4, &[2, 3]),
            (5, &[2, 3]),
            (-6, &[2, 3]),
            (7, &[4, 5]),
            (8, &[4, 5]),
        ];
        assert_eq!(common_edits(late, 7, 8), "(6: 4 5)");
        let strangers: &[(i8, &[u8])] = &[(1, &[]), (2, &[]), (3, &[1, 2]), (4, &[1, 2])];
        assert_eq!(shared_by(strangers, 3, 4), Shared::Nothing, "the two have nothing in common");
    }
}
