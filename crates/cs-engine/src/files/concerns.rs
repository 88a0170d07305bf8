//! What the folder holds back until its user decides: private files, damage, and programs for git.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Concern, Content, RelPath};
use cs_identity::{NodeId, OpId};
use cs_proto::api::{Condition, ConditionKind};

use crate::base::context::Context;
use crate::base::event::Event;
use crate::base::text::named;
use crate::files::gate::Instruction;
use crate::files::paths::PathState;
use crate::files::renames::{RENAMES_MAX, former_names, renamed_from};
use crate::files::tree::{Head, PathNode, Tree};
use crate::files::versions::file_versions;
use crate::files::{Files, View};

/// The key prefix of the devices whose programs need no question. The IDs of the space and the device follow.
const TRUSTED: &[u8] = b"git-programs/";

/// The key prefix of the versions that the user has allowed. The IDs of the space and the version follow.
const ALLOWED: &[u8] = b"git-allowed/";

/// The texts before and after the names of the paths.
const NOTICES: [(Concern, &str, &str); 5] = [
    (
        Concern::Private,
        "These may have been ignored here, and stay private although no pattern names them any more",
        "`cosync ignore --release` shares them, and `cosync ignore PATTERN` ignores them again.",
    ),
    (
        Concern::Damaged,
        "The disk has damaged these files",
        "They are fetched again when a device with a good copy connects. Check the disk. \
      `cosync conflicts allow PATH` shares a file as it is now.",
    ),
    (
        Concern::Altered,
        "These files may be damaged, since their bytes have changed and their times have not",
        "`cosync revert PATH` fetches a file again. If a program has changed it, `cosync conflicts allow PATH` shares it.",
    ),
    (
        Concern::Mended,
        "These files were damaged, and are replaced now",
        "Check the disk. `cosync log PATH` also lists the damaged bytes, and `cosync revert PATH` ends this notice.",
    ),
    (
        Concern::OldVersionDamaged,
        "The disk has damaged old versions",
        "Check the disk. A restore takes them from other devices or a backup. `cosync revert PATH` ends this notice.",
    ),
];

impl Files {
    /// Takes the folder's list, and logs new damage.
    pub(crate) fn set_concerns(&mut self, cx: &mut Context, paths: BTreeMap<RelPath, Concern>) {
        let is_new = |(path, concern): &(&RelPath, &Concern)| {
            !matches!(concern, Concern::Private | Concern::Interim) && !self.concerns.contains_key(path)
        };
        let count = paths.iter().filter(is_new).count() as u64;
        if count > 0 {
            cx.event(Event::FilesDamaged { space: self.space, count });
        }
        for (ended, _) in self.concerns.iter().filter(|(path, concern)| paths.get(path) != Some(concern)) {
            self.paths.retry_below(ended);
        }
        self.concerns = paths;
        self.paths.needs_recount = true;
    }

    /// Returns the paths with one of these concerns.
    pub(crate) fn concerned(&self, kinds: &[Concern]) -> Vec<&RelPath> {
        self.concerns.iter().filter(|(_, concern)| kinds.contains(concern)).map(|(path, _)| path).collect()
    }

    pub(crate) fn is_private(&self, path: &RelPath) -> bool {
        path.ancestors().chain([path.clone()]).any(|at| self.concerns.get(&at) == Some(&Concern::Private))
    }

    pub(crate) fn is_interim(&self, path: &RelPath) -> bool {
        self.concerns.get(path) == Some(&Concern::Interim)
    }

    /// Has the folder report the interim settings of the repositories for which the space has no others.
    pub(crate) fn share_interim(&self, cx: &mut Context, view: View<'_>) {
        if view.replica.drafts.len() > 0 {
            // One of them may be the rename of a repository.
            return;
        }
        for path in self.concerned(&[Concern::Interim]) {
            // The settings that wait follow a rename later, unless a decision has kept their repository too.
            let has_stayed = |old: &RelPath| {
                self.groups.anchor_above(old).is_some_and(|anchor| view.tree.has(&anchor))
                    && self.groups.is_at_rest_above(view.tree, old)
            };
            let may_follow = || {
                view.in_former_repositories(cx, self, path)
                    .iter()
                    .any(|it| view.tree.has(it) && !has_stayed(it))
            };
            if !view.tree.has(path) && self.groups.is_at_rest_above(view.tree, path) && !may_follow() {
                self.send(cx, Instruction::allow(path.clone()));
            }
        }
    }

    pub(crate) fn is_damaged(&self, path: &RelPath) -> bool {
        matches!(self.concerns.get(path), Some(Concern::Damaged | Concern::Altered))
    }

    pub(crate) fn concern_notices(&self) -> impl Iterator<Item = Condition> {
        NOTICES.iter().filter_map(|(concern, what, advice)| {
            let paths = self.concerned(&[*concern]);
            let kind = if *concern == Concern::Private {
                ConditionKind::Private
            } else {
                ConditionKind::FilesDamaged
            };
            (!paths.is_empty())
                .then(|| Condition::new(kind, format!("{what}: {}.", named(&paths))).with_remedy(*advice))
        })
    }

    /// Has the damaged files at and below a path fetched again, or ends their notices. Returns their number.
    pub(crate) fn mend(&self, cx: &mut Context, top: Option<&RelPath>) -> usize {
        let mut paths = self.concerned(&[Concern::Altered, Concern::Mended, Concern::OldVersionDamaged]);
        paths.retain(|path| top.is_none_or(|top| top.holds(path)));
        paths.iter().for_each(|path| self.send(cx, Instruction::mend((*path).clone())));
        paths.len()
    }

    /// Returns the paths that wait because git would run a program.
    pub(crate) fn programs(&self) -> impl Iterator<Item = &RelPath> {
        self.paths.with(PathState::runs_program)
    }

    /// Lets the folder write the present versions of a path, whatever git would run.
    pub(crate) fn allow_program(&mut self, now: Duration, tree: &mut Tree, path: &RelPath) {
        self.paths.clear_failure(path);
        self.paths.edit(path, |state| state.allowed = sides(tree, path).map(|head| head.id).collect());
        self.end_stand_in(path);
        self.groups.notice(now, path);
        tree.dispute(path.clone());
    }

    /// Asks the folder again about a path that it has left as it is, since that is ignored.
    pub(crate) fn retry_ignored(&mut self, path: &RelPath) {
        if self.paths.get(path).is_ignored() {
            self.paths.clear_failure(path);
        }
    }

    /// Whether the user has allowed all present versions of a path.
    pub(crate) fn is_allowed(&self, tree: &Tree, path: &RelPath) -> bool {
        let allowed = &self.paths.get(path).allowed;
        !allowed.is_empty() && sides(tree, path).all(|head| allowed.contains(&head.id))
    }
}

impl View<'_> {
    /// Returns the versions that the newest one of a path has replaced.
    pub(crate) fn superseded(&self, cx: &Context, path: &RelPath) -> Vec<OpId> {
        let newest = self.tree.node(path).and_then(PathNode::winner);
        let operation = newest.and_then(|head| self.replica.stored_operation(cx, &head.id));
        operation.map(|it| it.deps.clone()).unwrap_or_default()
    }

    /// Remembers that the user has allowed the present versions of a path.
    pub(crate) fn note_allowed(&self, cx: &mut Context, path: &RelPath) {
        for head in sides(self.tree, path) {
            cx.store.put_local(&self.allowed_key(&head.id), &[]);
        }
    }

    /// Allows the future programs of the devices that wrote a path. This one may only have renamed it.
    pub(crate) fn trust_authors(&self, cx: &mut Context, path: &RelPath) {
        let replica = self.replica;
        for head in sides(self.tree, path) {
            let original = |id: &OpId| Some(renamed_from(cx, replica, &replica.stored_version(cx, id)?)?.0);
            let originals = std::iter::successors(original(&head.id), original).take(RENAMES_MAX);
            let authors = originals.filter_map(|id| replica.stored_operation(cx, &id));
            let authors = authors.map(|it| replica.members.device_of(&it.author));
            let author = std::iter::once(head.author).chain(authors).find(|it| *it != cx.me);
            author.iter().for_each(|it| cx.store.put_local(&self.trust_key(it), &[]));
        }
    }

    /// Whether each version of a path comes from the folder of one of the `own` devices or of a trusted one, or was
    /// allowed.
    pub(crate) fn is_trusted(
        &self,
        cx: &Context,
        files: &Files,
        own: &BTreeSet<NodeId>,
        path: &RelPath,
    ) -> bool {
        let is_found = |version: &Head| self.trusts(cx, own, version);
        // A restore on an own device repeats what the path had before.
        let is_restored = |version: &Head| {
            let was_found = |it: &Head| it.content == version.content && is_found(it);
            let is_own = version.author == cx.me || own.contains(&version.author);
            let had_it =
                |name: &RelPath| file_versions(cx, self.replica, self.tree, name).iter().any(was_found);
            is_own && (had_it(path) || self.in_former_repositories(cx, files, path).iter().any(had_it))
        };
        sides(self.tree, path).all(|version| is_found(version) || is_restored(version))
    }

    /// Returns the names that a path had before the renames of its repository, also if it did not exist then.
    fn in_former_repositories(&self, cx: &Context, files: &Files, path: &RelPath) -> Vec<RelPath> {
        let Some(head) = files.groups.anchor_above(path) else { return Vec::new() };
        let moved = |(former, _): (RelPath, u64)| path.moved(&head.parent()?, &former.parent()?);
        former_names(cx, self.replica, &head).filter_map(moved).collect()
    }

    /// Whether a version is of such a device, or has the data that the folder has at its path.
    pub(crate) fn is_known_program(
        &self,
        cx: &Context,
        own: &BTreeSet<NodeId>,
        path: &RelPath,
        version: &Head,
    ) -> bool {
        self.trusts(cx, own, version)
            || self.content_on_disk(cx, path).is_some_and(|it| it.same_data(&version.content))
    }

    fn trusts(&self, cx: &Context, own: &BTreeSet<NodeId>, Head { id, author, .. }: &Head) -> bool {
        let is_known =
            *author == cx.me || own.contains(author) || cx.store.local(&self.trust_key(author)).is_some();
        is_known && self.replica.stored_version(cx, id).is_some_and(|version| !version.may_be_copied())
            || cx.store.local(&self.allowed_key(id)).is_some()
    }

    fn allowed_key(&self, version: &OpId) -> Vec<u8> {
        [ALLOWED, self.replica.id.as_bytes(), version.as_bytes()].concat()
    }

    fn trust_key(&self, device: &NodeId) -> Vec<u8> {
        [TRUSTED, self.replica.id.as_bytes(), device.as_bytes()].concat()
    }
}

/// Returns the versions that a path, or its merge, can get its content from.
fn sides<'a>(tree: &'a Tree, path: &RelPath) -> impl Iterator<Item = &'a Head> + use<'a> {
    tree.node(path).into_iter().flat_map(PathNode::heads).filter(|head| head.content != Content::Deleted)
}
