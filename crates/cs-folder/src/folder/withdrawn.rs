//! The local changes that the core has not accepted. They stay on disk, and each scan reports them again.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::values::RelPath;

#[derive(Debug, Default)]
pub(crate) struct Withdrawn(BTreeMap<RelPath, State>);

#[derive(Debug, PartialEq, Eq)]
enum State {
    /// The next version of the path replaces it.
    Replaceable,
    /// The core wants to judge it again, so it counts as an edit that no scan has reported.
    AskedFor,
}

impl Withdrawn {
    pub(crate) fn insert(&mut self, path: RelPath) {
        self.0.insert(path, State::Replaceable);
    }

    /// Returns whether the path has such a change.
    pub(crate) fn ask_for(&mut self, path: &RelPath) -> bool {
        self.0.get_mut(path).map(|state| *state = State::AskedFor).is_some()
    }

    pub(crate) fn contains(&self, path: &RelPath) -> bool {
        self.0.contains_key(path)
    }

    pub(crate) fn is_replaceable(&self, path: &RelPath) -> bool {
        self.0.get(path) == Some(&State::Replaceable)
    }

    /// Returns whether the path had such a change.
    pub(crate) fn remove(&mut self, path: &RelPath) -> bool {
        self.0.remove(path).is_some()
    }

    /// Forgets a change that a version is about to replace. Returns whether it may.
    pub(crate) fn replace(&mut self, path: &RelPath) -> bool {
        self.is_replaceable(path) && self.remove(path)
    }

    /// Returns the paths at and below `top`. `None` is the whole folder.
    pub(crate) fn below(&self, top: Option<&RelPath>) -> impl Iterator<Item = &RelPath> {
        let from = self.0.range((top.map_or(Bound::Unbounded, Bound::Included), Bound::Unbounded));
        from.map(|(path, _)| path).take_while(move |path| top.is_none_or(|top| top.holds(path)))
    }
}
