//! Handles paths that the folder cannot update, and edits that cannot become operations. Also stops
//! the work on versions that were deleted in the meantime.

use std::collections::BTreeSet;

use std::time::Duration;

use cs_identity::OpId;

use crate::context::Context;

use crate::fault::Fault;
use crate::files::tree::{Node, Totals, Tree};
use crate::files::{Files, FolderState, TROUBLE_RETRY};
use crate::space::Space;
use cs_folder::{Content, FolderCommand, RelPath};
use cs_folder::{DISK_FULL, is_out_of_reach, is_warning, may_hide_content};

impl Files {
    /// Whether the folder waits for content that no connected device has. `has_source` is true if
    /// any device is connected.
    pub(crate) fn is_unavailable(&self, path: &RelPath, has_source: bool) -> bool {
        self.stranded.contains(path) || !has_source && self.applying.contains_key(path)
    }

    /// Calls off the paths whose content no connected device has.
    pub(crate) fn call_off_stranded(&mut self) {
        self.stranded.clone().iter().for_each(|path| self.call_off(path));
    }

    /// Notes the paths whose content no connected device has, unless `tree` no longer wants that
    /// content there. Drops the chunks that no path needs. Returns whether any chunks were parked
    /// since the last call.
    pub(crate) fn note_stranded(&mut self, tree: &Tree) -> bool {
        let parked = self.fetch.take_parked();
        if !parked.is_empty() {
            let is_parked =
                |(_, versions): &(&RelPath, &Vec<OpId>)| versions.iter().any(|v| parked.contains(v));
            let paths: Vec<RelPath> =
                self.applying.iter().filter(is_parked).map(|(p, _)| p.clone()).collect();
            for path in paths {
                if self.applying.get(&path) == tree.wanted(&path).as_ref() {
                    self.stranded.insert(path);
                } else {
                    self.call_off(&path);
                }
            }
        }
        if std::mem::take(&mut self.has_leftovers) || !parked.is_empty() {
            let under_way: BTreeSet<&OpId> = self.applying.values().flatten().collect();
            self.fetch.forget(|version| under_way.contains(version));
        }
        !parked.is_empty()
    }

    /// Whether the folder cannot read a path, or a directory above it.
    pub(crate) fn cannot_reach(&self, path: &RelPath) -> bool {
        let is_hidden = |at: RelPath| self.troubles.get(&at).is_some_and(|why| is_out_of_reach(why));
        path.ancestors().chain([path.clone()]).any(is_hidden)
    }

    /// Notes that a path is no longer in trouble.
    pub(crate) fn no_trouble(&mut self, path: &RelPath) {
        self.troubles.remove(path);
        self.stuck.remove(path);
    }
}

impl Space {
    /// Returns how many files this device knows of and could not give to another one.
    pub(crate) fn files_lacking(&self) -> u64 {
        let known = self.tree.totals().files;
        match self.files.state {
            FolderState::Failed(_) => known,
            _ => known.min(self.tree.lacking().files + self.files.altered),
        }
    }

    /// Counts the files that were written to this folder and can no longer be read from it. They
    /// were changed or removed without the right to do so, or the folder cannot reach them.
    pub(crate) fn count_altered(&mut self, now: Duration) {
        let hidden = self.files.troubles.iter().filter(|(_, why)| is_out_of_reach(why));
        let hidden = hidden.flat_map(|(dir, _)| self.tree.below(dir).map(|(path, _)| path));
        let paths: BTreeSet<&RelPath> = hidden.chain(self.files.refused.keys()).collect();
        let settled =
            paths.into_iter().filter_map(|path| self.tree.node(path)).filter(|node| node.is_settled());
        let altered = settled.filter_map(Node::winner).map(|winner| Totals::of(&winner.content).files).sum();
        if std::mem::replace(&mut self.files.altered, altered) != altered {
            self.changed(now);
        }
    }

    /// Returns the paths that may hold content for which no operation exists. Either the folder
    /// cannot read them, or their edit has not become an operation yet.
    pub(crate) fn unread_paths(&self) -> impl Iterator<Item = &RelPath> {
        let is_unread = |(path, why): &(&RelPath, &String)| {
            may_hide_content(why) && self.tree.node(path).is_none_or(Node::is_settled)
        };
        let troubled = self.files.troubles.iter().filter(is_unread).map(|(path, _)| path);
        troubled.chain(&self.files.unwritten).chain(self.projection.edits())
    }

    /// Handles a path that the folder cannot read or update. It is tried again later.
    pub(crate) fn on_trouble(&mut self, cx: &mut Context, path: RelPath, why: String) {
        if is_warning(&why) {
            self.files.troubles.insert(path, why);
            return;
        }
        let has_nothing_left = self.tree.node(&path).is_some_and(Node::has_nothing_left);
        if has_nothing_left && self.files.applying.contains_key(&path) {
            // The path is deleted, and the folder has nothing there. So there is no problem to
            // report.
            self.files.take_back(&path);
            self.files.no_trouble(&path);
            return;
        }
        self.give_up(&path);
        self.files.take_back(&path);
        self.files.stuck.insert(path.clone());
        if why.starts_with(DISK_FULL) {
            // A summary that was sent during this attempt did not name the full disk.
            self.changed(cx.now);
        }
        self.files.troubles.insert(path, why);
        self.files.retry_at = Some(cx.now + TROUBLE_RETRY);
    }

    /// Handles an edit that did not become an operation. If this device had no right to make the
    /// edit, the next version replaces it. Otherwise the edit stays and is tried again.
    pub(crate) fn withdraw(&mut self, cx: &mut Context, path: RelPath, content: &Content, fault: Fault) {
        if fault == Fault::Forbidden {
            self.tell_folder(cx, FolderCommand::Withdraw { path: path.clone() });
            self.files.troubles.remove(&path);
            self.files.refused.insert(path, Totals::of(content));
        } else {
            self.leave_edit(cx, path, format!("this edit stays here: {fault}"));
        }
    }

    /// Leaves an edit in the folder until it can become an operation. Nothing replaces it until
    /// then.
    pub(crate) fn leave_edit(&mut self, cx: &mut Context, path: RelPath, why: String) {
        self.tell_folder(cx, FolderCommand::Withdraw { path: path.clone() });
        self.files.unwritten.insert(path.clone());
        self.files.troubles.insert(path, why);
        self.files.retry_at = Some(cx.now + TROUBLE_RETRY);
    }

    /// Asks the folder to report again the edits that could not become operations.
    pub(crate) fn write_again(&mut self, cx: &mut Context) {
        for path in std::mem::take(&mut self.files.unwritten) {
            self.files.edited.insert(path.clone());
            self.tell_folder(cx, FolderCommand::Scan { scope: Some(path) });
        }
    }

    /// Drops the changes at and below a path that this device had no right to make. Returns how
    /// many there were.
    pub(crate) fn revert(&mut self, cx: &mut Context, path: &RelPath) -> usize {
        let replaced = std::mem::take(&mut self.files.replaced).into_iter();
        let (replaced, others): (BTreeSet<RelPath>, BTreeSet<RelPath>) =
            replaced.partition(|replaced| path.holds(replaced));
        self.files.replaced = others;
        let reverted: Vec<RelPath> =
            self.files.refused.keys().filter(|refused| path.holds(refused)).cloned().collect();
        let is_document = |path: &RelPath| self.projection.is_shown(path);
        let (documents, files): (Vec<RelPath>, Vec<RelPath>) =
            reverted.iter().cloned().partition(is_document);
        let proper = |path: &RelPath| {
            let node = self.tree.node(path);
            let content = node.and_then(Node::winner).map_or(Content::Deleted, |w| w.content.clone());
            (path.clone(), content, node.map(Node::winning).unwrap_or_default())
        };
        let versions: Vec<_> = files.iter().map(proper).collect();
        for (path, _, versions) in &versions {
            self.files.refused.remove(path);
            self.files.applying.insert(path.clone(), versions.clone());
        }
        if !versions.is_empty() {
            self.tell_folder(cx, FolderCommand::Apply { versions });
        }
        for path in documents {
            self.files.refused.remove(&path);
            self.projection.render_again(path);
        }
        self.render_documents(cx);
        reverted.len() + replaced.len()
    }

    /// Stops fetching the content of a path that the folder refused, until the path is applied
    /// again.
    fn give_up(&mut self, path: &RelPath) {
        let Some(winner) = self.tree.node(path).and_then(|node| node.winner()) else { return };
        if winner.content != Content::Deleted && self.files.applying.contains_key(path) {
            self.files.fetch.give_up(&winner.id);
            self.files.begun.insert(path.clone());
        }
    }

    /// Returns deletions for those settled paths that were deleted before the folder had placed
    /// them. These deletions let the folder remove the chunks that it has fetched.
    pub(crate) fn called_off(&mut self, settled: Vec<RelPath>) -> Vec<(RelPath, Content, Vec<OpId>)> {
        let mut batch = Vec::new();
        for path in settled {
            if !self.files.begun.remove(&path) && !self.files.applying.contains_key(&path) {
                continue;
            }
            let Some(node) = self.tree.node(&path).filter(|node| node.has_nothing_left()) else { continue };
            let (versions, applying) = (node.winning(), self.files.applying.get(&path));
            if applying != Some(&versions) {
                applying.into_iter().flatten().for_each(|version| self.files.fetch.give_up(version));
                batch.push((path, Content::Deleted, versions));
            }
        }
        batch
    }
}
