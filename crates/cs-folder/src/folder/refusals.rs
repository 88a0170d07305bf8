//! The paths at which the folder has refused a version.
//!
//! A device may ignore most of a space. So the ignored paths are kept apart, and no edit goes through them.

use std::collections::{BTreeMap, BTreeSet};

use crate::values::{RelPath, Why};

#[derive(Debug, Default)]
pub(crate) struct Refusals {
    ignored: BTreeSet<RelPath>,
    /// The paths that have entered or left `ignored` since [`Self::take_news`].
    news: BTreeSet<RelPath>,
    others: BTreeMap<RelPath, Why>,
}

impl Refusals {
    pub(crate) fn has(&self, path: &RelPath) -> bool {
        self.ignored.contains(path) || self.others.contains_key(path)
    }

    pub(crate) fn insert(&mut self, path: RelPath, why: Why) {
        self.remove(&path);
        if why == Why::Ignored {
            toggle(&mut self.news, &path);
            self.ignored.insert(path);
        } else {
            self.others.insert(path, why);
        }
    }

    pub(crate) fn remove(&mut self, path: &RelPath) {
        self.others.remove(path);
        if self.ignored.remove(path) {
            toggle(&mut self.news, path);
        }
    }

    /// Forgets the paths that changed rules no longer name.
    pub(crate) fn retain_ignored(&mut self, is_ignored: impl Fn(&RelPath) -> bool) {
        for path in self.ignored.extract_if(.., |path| !is_ignored(path)) {
            toggle(&mut self.news, &path);
        }
    }

    pub(crate) fn ignored(&self) -> &BTreeSet<RelPath> {
        &self.ignored
    }

    pub(crate) fn others(&self) -> &BTreeMap<RelPath, Why> {
        &self.others
    }

    /// Notes that the core has heard of the refusal of a path.
    pub(crate) fn note_reported(&mut self, path: &RelPath) {
        if self.ignored.contains(path) {
            self.news.remove(path);
        }
    }

    pub(crate) fn take_news(&mut self) -> BTreeSet<RelPath> {
        std::mem::take(&mut self.news)
    }
}

fn toggle(paths: &mut BTreeSet<RelPath>, path: &RelPath) {
    if !paths.remove(path) {
        paths.insert(path.clone());
    }
}
