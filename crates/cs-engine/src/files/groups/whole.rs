//! What commands ask of groups: which paths go together, which states were complete, and how to write one
//! (NODE-120).

use std::collections::BTreeSet;

use cs_folder::{Content, FileVersion, LocalChange, RelPath};
use cs_identity::NodeId;
use cs_proto::api::{Problem, ProblemCode};

use crate::base::context::Context;
use crate::base::text::show;
use crate::files::groups::kinds::Role;
use crate::files::groups::ledger::{self, Sealed};
use crate::files::groups::marks::{Seal, Vector, Weight, device, seals_path};
use crate::files::groups::review::Action;
use crate::files::groups::sides::{Write, joined};
use crate::files::groups::{Groups, Members};
use crate::files::paths::Flag;
use crate::files::tree::{Head, PathNode, Tree};
use crate::files::versions::file_versions;
use crate::files::{Files, View};
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;

/// The group that a path cannot be parted from. Working files and settings have none.
#[derive(Clone, Debug)]
pub(crate) struct Whole {
    pub(crate) root: RelPath,
    /// Its members are at and below these paths, in ascending order.
    pub(crate) tops: Vec<RelPath>,
    /// The file without which no program sees the group.
    pub(crate) anchor: RelPath,
    noun: &'static str,
}

/// The complete states that a group has had.
#[derive(Debug)]
pub(crate) struct States(Vec<Sealed>);

impl Groups {
    /// Returns the group that a command must take together with a path.
    pub(crate) fn whole(&self, path: &RelPath) -> Option<Whole> {
        let (root, kind, (role, _)) = self.roots.find(path)?;
        let mut tops: Vec<RelPath> = kind.inner(root).into_iter().flatten().collect();
        tops.sort();
        let anchor = kind.anchor(root).filter(|_| !matches!(role, Role::Working | Role::Setting))?;
        Some(Whole { root: root.clone(), tops, anchor, noun: kind.noun() })
    }

    /// Returns the anchor of the group that a path belongs to, also as a working file or setting.
    pub(crate) fn anchor_above(&self, path: &RelPath) -> Option<RelPath> {
        self.roots.find(path).and_then(|(root, kind, _)| kind.anchor(root))
    }

    /// Replaces each path by all paths of its group.
    pub(crate) fn widened(&self, paths: &[RelPath]) -> Vec<RelPath> {
        let all =
            paths.iter().flat_map(|path| self.whole(path).map_or_else(|| vec![path.clone()], |it| it.tops));
        let mut seen = BTreeSet::new();
        all.filter(|path| seen.insert(path.clone())).collect()
    }

    /// The same for a command that removes or renames paths.
    ///
    /// # Errors
    /// If a path is only a part of a group.
    pub(crate) fn named_whole(&self, paths: &[RelPath]) -> Result<Vec<RelPath>, Problem> {
        let named: BTreeSet<&RelPath> = paths.iter().collect();
        let is_named =
            |root: &RelPath| named.contains(root) || root.ancestors().any(|it| named.contains(&it));
        let Some((path, whole)) =
            paths.iter().find_map(|path| Some((path, self.whole(path).filter(|it| !is_named(&it.root))?)))
        else {
            return Ok(self.widened(paths));
        };
        let root = show(&whole.root);
        let what =
            format!("`{}` is a part of the {} `{root}`, which would be damaged.", show(path), whole.noun);
        Err(Problem::new(
            ProblemCode::Usage,
            what,
            format!("Nothing was changed. Name `{root}` to take all of it."),
        ))
    }

    /// Whether a path is a part of a group that has several newest states.
    pub(crate) fn has_diverged(&self, path: &RelPath) -> bool {
        self.whole(path)
            .and_then(|it| self.ledgers.get(&it.root))
            .is_some_and(|ledger| ledger.tips().len() > 1)
    }

    /// Whether a part of a group is in a change of which this device has not all. The seal of a command does not
    /// follow such a change as it is here. So the command must write the path, even if it is as wanted.
    pub(crate) fn is_in_flux(&self, path: &RelPath, node: &PathNode) -> bool {
        let Some(ledger) = self.whole(path).and_then(|it| self.ledgers.get(&it.root)) else { return false };
        let is_unsealed = |Head { author, clock, .. }: &Head| {
            ledger.is_major(author, *clock) && ledger.last_seal(author).is_none_or(|seal| seal.clock < *clock)
        };
        node.heads().iter().any(is_unsealed)
            || self.is_behind && ledger.incomplete(&|_| true).next().is_some()
    }

    /// Whether a path is a database, a journal, or holds refs.
    pub(crate) fn is_state(&self, path: &RelPath) -> bool {
        self.roots.find(path).is_some_and(|(.., (role, _))| role == Role::State)
    }

    /// Whether a path is a setting or a hook of a repository.
    pub(crate) fn is_setting(&self, path: &RelPath) -> bool {
        self.root_of_setting(path).is_some()
    }

    /// Returns the git directory of a hook or setting.
    pub(crate) fn root_of_setting(&self, path: &RelPath) -> Option<&RelPath> {
        self.roots.find(path).filter(|(.., (role, _))| *role == Role::Setting).map(|(root, ..)| root)
    }

    /// Whether a path is an object of a repository. One too many never harms.
    pub(crate) fn is_object(&self, path: &RelPath) -> bool {
        self.roots.find(path).is_some_and(|(.., (role, _))| role == Role::Object)
    }

    /// Returns the actions that write the versions of a command, as one change of each group among them.
    pub(crate) fn together(&self, view: View<'_>, writes: Vec<Write>) -> Vec<Action> {
        let mut roots = BTreeSet::new();
        let mut marked = |version: FileVersion| {
            let Some(members) = self.whole(&version.path).and_then(|it| self.members(view, &it.root)) else {
                return version;
            };
            roots.insert(members.root);
            members.marked(version, Weight::Major)
        };
        let writes =
            Vec::from_iter(writes.into_iter().map(|(version, deps)| Action::Write((marked(version), deps))));
        let groups = roots.into_iter().filter_map(|root| self.members(view, root));
        writes
            .into_iter()
            .chain(groups.flat_map(|it| it.ended(Vec::new(), joined(&it.ledger.tips()))))
            .collect()
    }

    /// Reads all seals of a group.
    pub(crate) fn states(&self, cx: &Context, view: View<'_>, root: &RelPath) -> States {
        let View { replica, tree, .. } = view;
        let document = seals_path(root).map(|path| document_id(KIND_FILE, &replica.prefix_of(&path)));
        let stored = document.map(|it| cx.store.document(&replica.id, &it)).unwrap_or_default();
        let sealed = stored.iter().filter(|it| !tree.is_void(&it.id())).filter_map(|it| {
            let Body::File(version) = replica.open_body(it)? else { return None };
            let (_, seal) = Seal::of(&version)?;
            Some(Sealed { id: it.id(), author: replica.members.device_of(&it.author), clock: it.clock, seal })
        });
        let mut all: Vec<Sealed> = sealed.collect();
        all.sort_by_key(|sealed| sealed.clock);
        States(all)
    }

    /// Whether a version belongs to a [`Cut`] of its group. Those of older nodes have no seal, and all belong.
    pub(crate) fn is_in(&self, root: &RelPath, cut: &Cut, author: &NodeId, clock: u64) -> bool {
        clock <= cut.0.of(device(author))
            || !self.ledgers.get(root).unwrap_or(&ledger::EMPTY).is_marked(author, clock)
    }

    /// Returns the version that counts among concurrent ones of a part of a group.
    pub(crate) fn leading<'a>(&self, path: &RelPath, heads: &'a [Head]) -> Option<&'a Head> {
        let ledger = self.ledgers.get(&self.whole(path)?.root)?;
        let last = heads.iter().max_by_key(|head| (ledger.is_major(&head.author, head.clock), head.clock));
        last.filter(|_| heads.iter().all(|head| ledger.is_marked(&head.author, head.clock)))
    }

    /// Plans a look at the groups of which this device keeps not all.
    pub(crate) fn note_selection(&mut self, tree: &Tree) {
        let is_cut = |top: &RelPath| !tree.selection().keeps_all(top);
        let cut = self.roots.iter().filter(|(root, kind)| {
            self.active.contains(root) || kind.inner(root).iter().flatten().any(is_cut)
        });
        Vec::from_iter(cut.map(|(root, _)| root.clone())).into_iter().for_each(|root| self.wake(root));
    }
}

impl Files {
    /// Whether a path is inside a group that is only on other devices. The folder then has at most its empty
    /// directories, or a log that was about to be freed. SQLite deletes that when it makes a new database.
    pub(crate) fn is_in_absent_group(&self, tree: &Tree, path: &RelPath) -> bool {
        let Some(Whole { root, anchor, .. }) = self.groups.whole(path).filter(|it| it.root != *path) else {
            return false;
        };
        let is_returning =
            |node: &PathNode| anchor == root && node.on_disk.is_empty() && !self.is_damaged(&anchor);
        tree.node(&anchor).is_some_and(|node| !node.is_gone() && (node.is_elsewhere() || is_returning(node)))
    }

    /// Returns why an edit must stay in the folder, if a program has made a new group in the place of one that
    /// this device does not have. Its seal would follow a state that the folder never held.
    pub(crate) fn stray(
        &mut self,
        cx: &Context,
        view: View<'_>,
        change: &LocalChange,
        is_first_scan: bool,
    ) -> Option<String> {
        let (root, kind, (role, _)) =
            self.groups.roots.find(&change.path).filter(|_| change.content > Content::Dir)?;
        let is_absent = |path: &RelPath| {
            let node = view.tree.node(path).filter(|node| node.on_disk.is_empty() && !self.is_damaged(path));
            node.and_then(PathNode::winner).is_some_and(|head| head.content.size() > 0)
        };
        let anchor = kind.anchor(root).filter(|_| role != Role::Working)?;
        let has_anchor = !is_absent(&anchor);
        let missing = if !has_anchor && !self.continues_group(cx, view, &change.path) {
            anchor
        } else if role == Role::State && is_absent(&change.path) {
            change.path.clone()
        } else {
            return None;
        };
        let root = root.clone();
        // Without an index, every member looks absent until it is scanned. With an older one, some do.
        let is_unknown = self.is_rebuilding_index() || is_first_scan && (has_anchor || self.has_older_index);
        if is_unknown && view.tree.selection().keeps(&root) {
            return None;
        }
        // The folder has placed it before a crash, an outer folder has, or the user has copied the database back.
        let is_kept = view.tree.selection().keeps(&root);
        let newest = view.tree.node(&change.path).and_then(PathNode::winner);
        let is_copied_back =
            change.path == root && newest.is_some_and(|it| it.content.same_data(&change.content));
        // Other devices may have gone on since the crash.
        let is_same = |it: &Content| *it == change.content || is_first_scan && it.same_data(&change.content);
        let was_placed =
            || file_versions(cx, view.replica, view.tree, &change.path).iter().any(|it| is_same(&it.content));
        let is_known = is_copied_back || is_kept && was_placed();
        let here = self.groups.progress.or_default(&root).load(cx, &view.replica.id, &root);
        // Other devices may have changed the group since it was freed.
        let versions = file_versions(cx, view.replica, view.tree, &missing);
        let last_here = versions.iter().rfind(|it| it.clock <= here.versions.of(device(&it.author)));
        (!is_known && last_here.is_some_and(|it| it.content.size() > 0)).then(|| {
            let (noun, root) = (kind.noun(), show(&root));
            format!("it is not synced, since it does not continue the shared {noun} at `{root}`; rename or remove this one")
        })
    }

    /// Whether an edit belongs to a group that a program has used while it was being freed. A part of its state
    /// has stayed then, and the rest comes back.
    fn continues_group(&self, cx: &Context, view: View<'_>, path: &RelPath) -> bool {
        let Some(Whole { tops, anchor, .. }) = self.groups.whole(path) else { return false };
        let has_new_anchor = *path == anchor || self.paths.flagged(Flag::Unwritten).contains(&anchor);
        let is_here = |part: &RelPath| view.content_on_disk(cx, part).is_some_and(|it| it.size() > 0);
        let mut parts = tops.iter().flat_map(|top| view.tree.below(top)).map(|(part, _)| part);
        !has_new_anchor && parts.any(|part| self.groups.is_state(part) && is_here(part))
    }
}

/// The last version of each device that is in one state of a group.
#[derive(Debug)]
pub(crate) struct Cut(Vector);

impl States {
    /// Returns the last state that was complete at a hybrid time. `None` if no seal is that old.
    pub(crate) fn at(&self, until: u64) -> Option<Cut> {
        let earlier = || self.0.iter().take_while(|sealed| sealed.clock <= until);
        let last = earlier().max_by_key(|sealed| (sealed.changed(), sealed.clock))?.state();
        let within: Vec<&Sealed> =
            earlier().filter(|it| last.changes.includes(&it.state().changes)).collect();
        Some(Cut(joined(&within).versions))
    }

    /// Returns when each state was last sealed, the newest first.
    pub(crate) fn ends(&self) -> impl Iterator<Item = u64> {
        let mut seen = BTreeSet::new();
        self.0.iter().rev().filter(move |sealed| seen.insert(sealed.changed())).map(|sealed| sealed.clock)
    }

    /// Returns when the change was complete that a version belongs to.
    pub(crate) fn end_of(&self, author: &NodeId, clock: u64) -> Option<u64> {
        self.0
            .iter()
            .find(|sealed| sealed.author == *author && sealed.clock >= clock)
            .map(|sealed| sealed.clock)
    }
}

impl Members<'_> {
    /// Whether this device keeps not all of the group.
    pub(super) fn is_cut(&self) -> bool {
        let View { replica, tree, .. } = self.view;
        !self
            .kind
            .inner(self.root)
            .iter()
            .flatten()
            .all(|top| tree.selection().keeps_all(top) && replica.lists(top))
    }

    /// Returns the paths of the group, if this device has or wants some of its files.
    pub(super) fn wanted(&self) -> Option<Vec<RelPath>> {
        let tops = Vec::from_iter(self.kind.inner(self.root).into_iter().flatten());
        let is_wanted = |(path, node): (&RelPath, &PathNode)| {
            !(node.is_elsewhere() || node.is_gone() || node.is_dir())
                && self.part(path).is_some_and(|(role, _)| role != Role::Setting)
        };
        let has_some = tops.iter().flat_map(|top| self.view.tree.below(top)).any(is_wanted);
        has_some.then_some(tops)
    }
}
