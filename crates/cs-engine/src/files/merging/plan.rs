//! Finds the pairs of versions of a file that may merge, and computes the merged file.

use std::collections::BTreeSet;

use cs_folder::{ChunkKey, ChunkList, Content, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::base::work::Made;
use crate::files::merging::View;
use crate::files::merging::past::{Past, Recipe, Shared};
use crate::files::merging::reading::Reading;
use crate::files::merging::rules::Rule;
use crate::files::tree::Head;

/// The most contents of one path that are compared. If there are more, the newest are merged first.
const MAX_SIDES: usize = 4;

/// The largest file that is merged, in bytes.
const MAX_BYTES: u64 = cs_merge::MAX_SIZE as u64;

/// The modification time of a merged file is this much later than that of the newer side. So
/// programs that have the file open notice the change.
const LATER_NS: i64 = 1_000_000;

/// Two versions that may become one.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    base: Base,
    left: Head,
    right: Head,
    /// For `left` and `right`: whether it was deleted and written again, and so may be another file.
    is_rewritten: [bool; 2],
    /// The versions that the merge replaces, sorted.
    pub(super) deps: Vec<OpId>,
}

/// What a merge begins from.
#[derive(Clone, Debug)]
enum Base {
    /// `right` has all edits of `left`.
    Left,
    /// Both sides created the file.
    Nothing,
    /// The last common version, with the versions from which it is computed.
    Common(Recipe, Vec<(OpId, Content)>),
}

impl Base {
    fn versions(&self) -> &[(OpId, Content)] {
        if let Self::Common(_, versions) = self { versions } else { &[] }
    }
}

impl Plan {
    /// Returns the versions whose contents must be read. `None` if there is nothing to read.
    pub(super) fn versions(&self) -> Option<Vec<(OpId, Content)>> {
        let side = |head: &Head| (head.id, head.content.clone());
        let sides = [side(&self.left), side(&self.right)];
        (!matches!(self.base, Base::Left))
            .then(|| self.base.versions().iter().cloned().chain(sides).collect())
    }

    /// Returns the content of the merge when `right` has all edits of `left`, so that nothing must
    /// be read.
    pub(super) fn newer_content(&self) -> Content {
        self.right.content.clone()
    }

    /// Returns the merged bytes. `None` if people have to choose.
    pub(super) fn merge(&self, path: &RelPath, rule: Rule, reading: &Reading) -> Option<Vec<u8>> {
        let name = &String::from_utf8_lossy(path.name());
        let contents = reading.contents();
        let (earlier, [left, right]) = contents.split_last_chunk()?;
        let Base::Common(recipe, _) = &self.base else {
            return cs_merge::fuller(name, left, right).ok().map(Vec::from);
        };
        let merge = |base: &[u8], left: &[u8], right: &[u8]| rule.merge(name, base, left, right);
        let base = recipe.follow(&mut earlier.iter().map(Vec::as_slice), &merge)?;
        let is_other_file =
            |(side, is_rewritten): (&Vec<u8>, bool)| is_rewritten && !keeps_most_lines(&base, side);
        if [left, right].into_iter().zip(self.is_rewritten).any(is_other_file) {
            return None;
        }
        merge(&base, left, right)
    }

    /// Returns the merged file with these bytes. If one side changed whether it is executable, that
    /// change counts.
    pub(super) fn file(&self, key: &ChunkKey, bytes: &[u8]) -> Option<Made> {
        let of = |content: &Content| match content {
            Content::File { exec, mtime_ns, .. } => Some((*exec, *mtime_ns)),
            _ => None,
        };
        let was = self.base.versions().first().and_then(|(_, base)| of(base)).is_some_and(|(exec, _)| exec);
        let ((left, left_ns), (right, right_ns)) = (of(&self.left.content)?, of(&self.right.content)?);
        let exec = if left == was { right } else { left };
        Some(Made::new(key, bytes, exec, left_ns.max(right_ns).saturating_add(LATER_NS)))
    }
}

/// Whether more than three quarters of the lines of `base` are in `side`. Blank lines do not count.
fn keeps_most_lines(base: &[u8], side: &[u8]) -> bool {
    let [base, side] = [base, side].map(|text| {
        let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        lines.filter(|line| !line.is_empty()).collect::<BTreeSet<_>>()
    });
    base.intersection(&side).count() * 4 > base.len() * 3
}

fn is_mergeable(content: &Content) -> bool {
    matches!(content, Content::File { size, chunks: ChunkList::Inline(_), .. } if *size <= MAX_BYTES)
}

impl View<'_> {
    /// Returns the pairs of versions of a path that may merge, the newest first. Pairs with the
    /// version in the folder come before all others, so that its edits do not leave the folder.
    pub(super) fn plans(&self, cx: &Context, path: &RelPath, past: &Past, rule: Rule) -> Vec<Plan> {
        let Some(node) = self.tree.node(path).filter(|node| node.in_conflict()) else { return Vec::new() };
        if !rule.merges() {
            return Vec::new();
        }
        let mut heads: Vec<&Head> = node.heads().iter().collect();
        heads.sort_by_key(|head| std::cmp::Reverse((head.clock, head.id)));
        let mut sides: Vec<&Head> = Vec::new();
        for head in heads.into_iter().filter(|head| is_mergeable(&head.content)) {
            if sides.iter().all(|side| !side.content.same_data(&head.content)) && sides.len() < MAX_SIDES {
                sides.push(head);
            }
        }
        let pairs = sides.iter().enumerate().flat_map(|(at, right)| {
            sides.iter().skip(at + 1).map(move |left| ((*left).clone(), (*right).clone()))
        });
        let plan = |(left, right): (Head, Head)| {
            let read = |id: OpId| Some((id, self.replica.content_of(cx, &id).filter(is_mergeable)?));
            let common = |recipe: Recipe| {
                let versions = recipe.versions().into_iter().map(read).collect::<Option<_>>()?;
                Some(Base::Common(recipe, versions))
            };
            let (base, left, right) = match past.shared_by(left.id, right.id) {
                Shared::All(id) if id == left.id => (Base::Left, right, left),
                Shared::All(_) => (Base::Left, left, right),
                _ if self.is_copy_of_earlier(cx, past, &left, &right) => (Base::Left, left, right),
                _ if self.is_copy_of_earlier(cx, past, &right, &left) => (Base::Left, right, left),
                _ if self.are_both_new(cx, past, &left, &right) => (Base::Nothing, left, right),
                Shared::Nothing => return None,
                _ if !past.is_one_file(left.id, right.id) => return None,
                Shared::Base(id) => (common(Recipe::Version(id))?, left, right),
                Shared::Crossed(recipe) => (common(recipe)?, left, right),
            };
            let is_in_it = |head: &&Head| {
                let is_side = |side: &Head| head.content.same_data(&side.content);
                head.content == Content::Deleted || is_side(&left) || is_side(&right)
            };
            let mut deps: Vec<OpId> = node.heads().iter().filter(is_in_it).map(|head| head.id).collect();
            deps.sort_unstable();
            let is_rewritten = [past.was_rewritten(left.id, right.id), past.was_rewritten(right.id, left.id)];
            Some(Plan { base, left, right, is_rewritten, deps })
        };
        let mut plans: Vec<Plan> = pairs.filter_map(plan).collect();
        plans.sort_by_key(|plan| !node.sides_on_disk().any(|side| plan.deps.contains(&side.id)));
        plans
    }

    /// Whether `side` has the data and the modification time of a version of `other` that it does not follow.
    /// That version then came in two ways, as from a guest through two hosts (NODE-84).
    fn is_copy_of_earlier(&self, cx: &Context, past: &Past, side: &Head, other: &Head) -> bool {
        let is_same = |id: &OpId| {
            self.replica.content_of(cx, id).is_some_and(|it| it == side.content)
                && past.is_one_file(*id, other.id)
        };
        matches!(side.content, Content::File { .. })
            && past.within(other.id).difference(&past.within(side.id)).any(is_same)
    }

    /// Whether both sides created the file, and the smaller one was never larger. Otherwise the
    /// fuller side may be an old copy, with lines that somebody has removed since.
    fn are_both_new(&self, cx: &Context, past: &Past, a: &Head, b: &Head) -> bool {
        let content = |id: &OpId| self.replica.content_of(cx, id);
        let [small, large] = if a.content.size() < b.content.size() { [a, b] } else { [b, a] };
        let (own, other) = (past.within(small.id), past.within(large.id));
        let was_absent = match past.shared_by(a.id, b.id) {
            Shared::Base(id) => content(&id) == Some(Content::Deleted),
            _ => own.is_disjoint(&other),
        };
        let was_small = |id| content(id).is_some_and(|old| old.size() <= small.content.size());
        // A folder that has lost its index finds an edit, and cannot name the version before it.
        let may_be_edit = self.tree.was_noticed_late(&small.id);
        was_absent && !may_be_edit && own.difference(&other).all(was_small)
    }

    /// Returns the content of the only side of a conflict that changed the data. Each other side
    /// must have the same data, or still have the bytes of the last version that both share. If
    /// `rule` merges, it may also have been created empty. A change of the executable bit counts on any side.
    pub(super) fn only_change(&self, cx: &Context, path: &RelPath, rule: Rule) -> Option<Content> {
        let (heads, past) = (self.tree.node(path)?.heads(), self.past(cx, &self.history(cx, path)));
        let sides = || heads.iter().filter(|head| head.content != Content::Deleted);
        let is_empty = |side: &Head| matches!(side.content, Content::File { size: 0, .. });
        let is_renamed =
            |side: &Head| self.replica.stored_version(cx, &side.id).is_some_and(|it| it.origin().is_some());
        let base = |side: &Head, to: &Head| match past.shared_by(side.id, to.id) {
            Shared::Base(id) => self.replica.content_of(cx, &id),
            _ => None,
        };
        let gives_way = |side: &Head, to: &Head| {
            if side.content.same_data(&to.content) || self.is_copy_of_earlier(cx, &past, side, to) {
                return true;
            }
            // A file that returns to a name has its old data, although another file has taken that name.
            let is_other_file = || is_renamed(side) && !past.is_one_file(side.id, to.id);
            let is_kept = |base: Content| base == side.content || base.same_bytes(&side.content);
            rule.merges() && is_empty(side) && self.are_both_new(cx, &past, side, to)
                || !is_other_file() && base(side, to).is_some_and(is_kept)
        };
        let is_file = |head: &&Head| matches!(head.content, Content::File { .. });
        let changed =
            sides().filter(is_file).take(MAX_SIDES).find(|one| sides().all(|side| gives_way(side, one)))?;
        let has_new_bit = |side: &&Head| {
            base(side, changed)
                .is_some_and(|base| base.same_bytes(&side.content) && !base.same_data(&side.content))
        };
        let mut content = changed.content.clone();
        if let Content::File { exec, .. } = &mut content
            && let Some(Content::File { exec: chosen, .. }) = sides().find(has_new_bit).map(|it| &it.content)
        {
            *exec = *chosen;
        }
        Some(content)
    }

    /// Returns the last version that two others have in common, if it is a file that can be merged.
    pub(super) fn common_version(
        &self,
        cx: &Context,
        path: &RelPath,
        a: &OpId,
        b: &OpId,
    ) -> Option<(OpId, Content)> {
        match self.past(cx, &self.history(cx, path)).shared_by(*a, *b) {
            Shared::Base(id) => Some((id, self.replica.content_of(cx, &id).filter(is_mergeable)?)),
            _ => None,
        }
    }
}
