//! Changes that do not count, since the device that revoked their author did not have them (NODE-125).
//!
//! They may be the last work on a lost laptop, or that of its thief. So a person accepts or declines
//! them. Until then, devices and keepers keep their content.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, FileVersion, RelPath, is_reserved};
use cs_identity::control::Action;
use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_proto::wire::Listed;
use cs_store::Operation;

use crate::files::groups::root_stated_by;
use crate::files::tree::Tree;
use crate::replica::{Body, Replica};

/// The kind of extension statement that declines changes. Its body has the first 8 bytes of each ID.
const DECLINED: u8 = 143;

/// The most changes in one such statement.
const MOST_DECLINED: usize = 8192;

/// The changes that wait for a decision, by path.
#[derive(Debug, Default)]
pub(crate) struct LeftBehind {
    paths: BTreeMap<RelPath, Left>,
    /// `None` until the statements were read.
    declined: Option<BTreeSet<u64>>,
}

/// The changes of one path.
#[derive(Clone, Debug)]
pub(crate) struct Left {
    /// The author and the hybrid time of the last one.
    pub(crate) author: NodeId,
    pub(crate) clock: u64,
    /// The versions of a file that nothing has replaced. A document has none.
    pub(crate) versions: Vec<(OpId, FileVersion)>,
    /// The database or repository that they belong to.
    pub(crate) group: Option<RelPath>,
    /// All changes of a document or of a member of a group. Later ones build on each of them.
    pub(crate) chain: Vec<OpId>,
}

impl LeftBehind {
    /// Notes a revoked operation. Returns its path, unless it was declined.
    pub(crate) fn note(
        &mut self,
        replica: &Replica,
        operation: &Signed<Operation>,
        body: Body,
    ) -> Option<RelPath> {
        let (id, path, clock) = (operation.id(), body.path().clone(), operation.clock);
        self.note_replaced(&path, &operation.deps);
        if self.declined.get_or_insert_with(|| declined(replica)).contains(&Listed::short(&id)) {
            return None;
        }
        let author = replica.members.device_of(&operation.author);
        let new = Left { author, clock, versions: Vec::new(), group: None, chain: Vec::new() };
        let left = self.paths.entry(path.clone()).or_insert(new);
        (left.author, left.clock) = (author, clock);
        match body {
            Body::File(version) => {
                let group = root_stated_by(&version);
                left.chain.extend(group.is_some().then_some(id));
                left.group = group.or(left.group.take());
                left.versions.push((id, version));
            }
            Body::Json { .. } => left.chain.push(id),
        }
        Some(path)
    }

    /// Notes that a version names others. Its author has seen those, and has replaced them.
    pub(crate) fn note_replaced(&mut self, path: &RelPath, deps: &[OpId]) {
        let Some(left) = self.paths.get_mut(path) else { return };
        left.versions.retain(|(id, _)| !deps.contains(id));
        if left.versions.is_empty() && left.chain.is_empty() {
            self.paths.remove(path);
        }
    }

    /// Notes a change that counts. A device that is a member again signs its own changes again.
    pub(crate) fn note_redone(&mut self, replica: &Replica, operation: &Signed<Operation>, path: &RelPath) {
        let is_redone = |left: &Left| {
            left.clock <= operation.clock && left.author == replica.members.device_of(&operation.author)
        };
        if self.of(path).is_some_and(is_redone) {
            self.paths.remove(path);
        }
    }

    pub(crate) fn of(&self, path: &RelPath) -> Option<&Left> {
        self.paths.get(path)
    }

    pub(crate) fn has_any(&self, path: &RelPath, versions: &[OpId]) -> bool {
        self.of(path).is_some_and(|left| left.versions.iter().any(|(id, _)| versions.contains(id)))
    }

    /// Removes and returns the changes of a path, with those of the rest of its group.
    pub(crate) fn take(&mut self, path: &RelPath) -> Vec<Left> {
        match self.of(path).and_then(|left| left.group.clone()) {
            Some(root) => {
                let members = self.paths.extract_if(.., |_, left| left.group.as_ref() == Some(&root));
                members.map(|(_, left)| left).collect()
            }
            None => Vec::from_iter(self.paths.remove(path)),
        }
    }

    /// Returns the paths that would change, in path order.
    pub(crate) fn waiting<'a>(&'a self, tree: &'a Tree) -> impl Iterator<Item = (&'a RelPath, &'a Left)> {
        self.paths.iter().filter(|(path, left)| {
            let is_new = |(_, version): &(OpId, FileVersion)| match version.content {
                Content::Deleted => tree.has(path),
                _ => !tree.node(path).is_some_and(|node| node.shows(&version.content)),
            };
            let is_document = left.versions.is_empty() && left.group.is_none();
            !is_reserved(path) && (is_document || left.versions.iter().any(is_new))
        })
    }
}

/// Returns the statements that decline changes.
pub(crate) fn declining(all: &[Left]) -> Vec<Action> {
    let ids = all.iter().flat_map(|left| left.versions.iter().map(|(id, _)| id).chain(&left.chain));
    let ids = Vec::from_iter(BTreeSet::from_iter(ids.map(|id| Listed::short(id).to_le_bytes())));
    ids.chunks(MOST_DECLINED).map(|ids| Action::Extension { kind: DECLINED, body: ids.concat() }).collect()
}

fn declined(replica: &Replica) -> BTreeSet<u64> {
    let lists = replica.members.graph.extensions(DECLINED, Rights::WRITE).map(|it| match &it.action {
        Action::Extension { body, .. } => body.as_chunks().0,
        _ => &[],
    });
    lists.flatten().copied().map(u64::from_le_bytes).collect()
}
