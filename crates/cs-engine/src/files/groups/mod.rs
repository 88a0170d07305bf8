//! Files that belong together: a SQLite database with its journals, and a git repository with its
//! working tree (NODE-58 to NODE-60).
//!
//! Each member of such a *group* has versions like any file. But operations on different paths
//! arrive in any order, and do not name each other. So a device ends each change of a group with a
//! *seal*, once a second scan has found nothing new. The seal counts the versions before it, and
//! names the changes of others that the folder had.
//!
//! Other devices wait for the seal and for all content. Then they change all members at once. If
//! two seals do not follow each other, the group has *diverged*, and no folder changes until a merge or a
//! decision follows both.
//!
//! | Module | What it does |
//! |---|---|
//! | `kinds` | lists the members of each kind, with their roles |
//! | `roots` | finds the group of a path |
//! | `marks` | encodes what operations state about groups |
//! | `ledger` | collects the marks and seals of one group |
//! | `plan` | decides whether a group changes, and in which order |
//! | `review` | seals local changes, and leads the folder through those of others |
//! | `progress` | keeps how far the folder is with each group |
//! | `parking` | chooses the groups that need a review |
//! | `sides` | finds what the sides of a conflict hold |
//! | `reading`, `refs` | read the refs of diverged repositories, and merge them |
//! | `identity` | tells apart the groups that have had one name |
//! | `copying` | moves or copies a side to another name |
//! | `renaming` | renames a new group that has stayed behind in a renamed directory |
//! | `diverging` | ends a divergence that needs no person |
//! | `first_side` | gives one side of a conflict to a folder that has none |
//! | `conflicts` | lists the conflicts of groups, and takes decisions |
//! | `lost` | takes back a state of which a part is nowhere |
//! | `withheld` | deletes and restores the hooks and settings that wait |
//! | `whole` | gives commands whole groups, and their complete states |

mod conflicts;
mod copying;
mod diverging;
mod first_side;
mod identity;
mod kinds;
mod ledger;
mod lost;
mod marks;
mod parking;
mod plan;
mod progress;
mod reading;
mod refs;
mod renaming;
mod review;
mod roots;
mod sides;
mod whole;
mod withheld;

pub(crate) use kinds::is_upkeep;
pub(crate) use marks::{is_seal, root_stated_by, seals_path};
pub(crate) use parking::Outside;
pub(crate) use plan::GroupWait;
pub(crate) use refs::{keep_made, made};
pub(crate) use review::Action;
pub(crate) use sides::Write;
pub(crate) use whole::{Cut, States, Whole};

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Content, FileVersion, LocalChange, RelPath};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::base::watched::Watched;
use crate::files::View;
use crate::files::groups::kinds::{Kind, Part, Role};
use crate::files::groups::ledger::{Ledger, Sealed};
use crate::files::groups::marks::{Mark, Seal, Weight};
use crate::files::groups::parking::Parked;
use crate::files::groups::progress::Progress;
use crate::files::groups::reading::Readings;
use crate::files::groups::roots::Roots;
use crate::files::parking::Audit;
use crate::files::reasons::{Wait, Waits};
use crate::files::tree::{Head, PathNode, Tree};

/// The groups of a space.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    roots: Roots,
    readings: Readings,
    ledgers: BTreeMap<RelPath, Ledger>,
    progress: Watched<Progress>,
    parked: Parked,
    audit: Audit,
    /// The groups that are not at rest.
    active: BTreeSet<RelPath>,
    /// The groups whose state this device has changed since its last seal.
    changing: BTreeSet<RelPath>,
    /// Whether operations are known to be on their way. Any of them may change a state.
    is_behind: bool,
    /// Whether the driver of the folder cannot change files together. Groups are then ignored.
    is_off: bool,
    /// The number of the last request to the folder.
    ticket: u64,
    /// The group of each request that is not answered yet.
    asked: BTreeMap<u64, RelPath>,

    review_at: Option<Duration>,
}

impl Groups {
    /// Ignores groups from now on, as a released node does.
    pub(crate) fn turn_off(&mut self) {
        if !self.is_off {
            *self = Self { is_off: true, ..Self::default() };
            self.parked.regrouped.insert(None);
        }
    }

    fn add(&mut self, root: RelPath, kind: Kind) {
        if !self.is_off
            && self.roots.get(&root).is_none_or(|(_, known)| known != kind)
            && seals_path(&root).is_some()
        {
            self.parked.shrunk.extend(self.roots.find(&root).map(|(outer, ..)| outer.clone()));
            self.roots.add(root.clone(), kind);
            self.parked.regrouped.extend(self.roots.whole(&root));
        }
    }

    /// Notes files that the folder has recognised as databases.
    pub(crate) fn add_databases(&mut self, paths: Vec<RelPath>) {
        paths.into_iter().for_each(|path| self.add(path, Kind::Sqlite));
    }

    /// Notes a version that counts. Noting it again changes nothing.
    pub(crate) fn note(&mut self, version: &FileVersion, (id, author, clock): (OpId, NodeId, u64)) {
        if self.is_off {
            return;
        }
        if let Some((root, seal)) = Seal::of(version) {
            self.add(root.clone(), seal.kind);
            self.ledgers.entry(root.clone()).or_default().note_seal(Sealed { id, author, clock, seal });
            // It decides which working files belong to the change.
            self.parked.regrouped.extend(self.roots.whole(&root));
            return self.wake(root);
        }
        let path = &version.path;
        if path.name() == kinds::DOT_GIT && version.content.size() > 0 {
            self.readings.links.insert(path.clone());
        }
        let marked = Mark::of(version).and_then(|mark| {
            let root = kinds::possible_roots(path).nth(mark.root.into())?;
            mark.kind.part(&root, path).map(|(role, _)| (root, mark, role))
        });
        if let Some((root, mark, role)) = marked {
            self.add(root.clone(), mark.kind);
            self.ledgers.entry(root.clone()).or_default().note_mark(author, clock, mark.weight, role);
            if mark.weight != Weight::Alone || self.active.contains(&root) {
                self.wake(root);
            }
            return;
        }
        kinds::repository_of_head(path).into_iter().for_each(|root| self.add(root, Kind::Git));
        let Some((root, _, (role, _))) = self.roots.find(path) else { return };
        let root = root.clone();
        if role != Role::Working {
            self.progress.or_default(&root).has_unmarked |= !version.is_merge();
        }
        if role != Role::Working || self.active.contains(&root) {
            self.wake(root);
        }
    }

    /// Whether [`Self::note`] may learn something from a version, so that each start must pass it.
    pub(crate) fn is_concerned(&self, version: &FileVersion) -> bool {
        let path = &version.path;
        Mark::of(version).is_some()
            || Seal::of(version).is_some()
            || path.components().any(|name| name == kinds::DOT_GIT)
            || kinds::repository_of_head(path).is_some()
            || self.roots.find(path).is_some()
    }

    /// Describes all that does not depend on the order in which versions were noted.
    pub(crate) fn describe(&self) -> String {
        format!("{:?}", (&self.ledgers, &self.readings.links))
    }

    /// Forgets all marks and seals, which are about to be noted again.
    pub(crate) fn forget_versions(&mut self) {
        self.ledgers.clear();
        self.restart();
    }

    /// Plans to look at a group again.
    fn wake(&mut self, root: RelPath) {
        self.progress.or_default(&root).has_news = true;
        self.active.insert(root);
    }

    /// Finds the groups that local changes show.
    pub(crate) fn find_among(&mut self, view: View<'_>, changes: &[LocalChange]) {
        let edited = LazyCell::new(|| BTreeSet::from_iter(changes.iter().map(|change| &change.path)));
        for LocalChange { path, .. } in changes {
            let bare = || kinds::repository_of_ref(path, |it| view.tree.has(it) || edited.contains(it));
            kinds::repository_of_head(path)
                .or_else(bare)
                .into_iter()
                .for_each(|root| self.add(root, Kind::Git));
            let has_pages = |root: &RelPath| {
                view.tree
                    .node(root)
                    .and_then(PathNode::winner)
                    .is_some_and(|it| kinds::has_pages(&it.content))
            };
            self.add_databases(kinds::database_of_journal(path).filter(has_pages).into_iter().collect());
        }
    }

    /// Returns the root of the group to whose state a local change gives other data. If it `is_rename`, equal
    /// data is that of another group, such as a clone.
    pub(crate) fn changed_by(
        &self,
        cx: &Context,
        view: View<'_>,
        change: &LocalChange,
        is_rename: bool,
    ) -> Option<RelPath> {
        let (root, _, (Role::State, _)) = self.roots.find(&change.path)? else { return None };
        let base = view.replica.drafts.resolve(&change.base);
        let bases = base.iter().filter_map(|id| view.replica.content_of(cx, id));
        (is_rename || !sides::has_same_data(bases.max().as_ref(), Some(&change.content)))
            .then(|| root.clone())
    }

    /// Notes groups whose next versions belong to a major change. Call this before [`Groups::marked`].
    pub(crate) fn note_changing(&mut self, roots: Vec<RelPath>) {
        self.changing.extend(roots);
    }

    /// Adds the mark of its group to the version for a local edit.
    pub(crate) fn marked(&self, version: FileVersion) -> FileVersion {
        let Some((root, kind, (role, _))) = self.roots.find(&version.path) else { return version };
        let weight = match role {
            _ if self.changing.contains(root) => Weight::Major,
            Role::Working => Weight::Alone,
            _ => Weight::Minor,
        };
        with_mark(version, root, kind, weight)
    }

    /// Returns the reasons for which a path does not change by itself now.
    pub(super) fn reasons(&self, tree: &Tree, path: &RelPath) -> Waits {
        let Some((root, kind, (role, _))) = self.roots.find(path) else { return Waits::default() };
        if role != Role::Working {
            return Waits::when(&[(Wait::Group, true), (Wait::GroupChange, self.active.contains(root))]);
        }
        let [is_diverged, holds_working] = self.progress.get(root).map(Progress::holds).unwrap_or_default();
        let is_here = (self.is_behind || holds_working) && is_here(tree, root, kind);
        let is_touched = || {
            let (ledger, heads) =
                (self.ledgers.get(root).unwrap_or(&ledger::EMPTY), tree.node(path).map(PathNode::heads));
            heads.is_none_or(|heads| heads.is_empty() || heads.iter().any(|head| ledger.is_of_a_change(head)))
        };
        Waits::when(&[
            (Wait::GroupChange, (is_diverged || holds_working && is_here) && is_touched()),
            (Wait::Behind, self.is_behind && is_here),
        ])
    }

    /// Whether a path is a member of a group, and not just a working file.
    pub(crate) fn is_inner(&self, path: &RelPath) -> bool {
        self.roots.find(path).is_some_and(|(.., (role, _))| role != Role::Working)
    }

    /// Whether the folder has the group of a path, and no change of it is under way.
    pub(crate) fn is_at_rest_above(&self, tree: &Tree, path: &RelPath) -> bool {
        let group = self.roots.find(path).filter(|_| !self.is_behind);
        group.is_some_and(|(root, kind, _)| is_here(tree, root, kind) && !self.active.contains(root))
    }

    /// Whether a path belongs to a group in which a device has not sealed its change yet.
    pub(crate) fn is_open_by(&self, author: &NodeId, path: &RelPath) -> bool {
        let ledger = self.roots.find(path).and_then(|(root, ..)| self.ledgers.get(root));
        ledger.is_some_and(|it| it.open_by(author).is_some())
    }

    /// Returns how often a review has looked at a group.
    pub(crate) fn looks(&self) -> u64 {
        self.ticket
    }

    fn members<'a>(&'a self, view: View<'a>, root: &RelPath) -> Option<Members<'a>> {
        let (root, kind) = self.roots.get(root)?;
        let ledger = self.ledgers.get(root).unwrap_or(&ledger::EMPTY);
        Some(Members { view, roots: &self.roots, root, kind, ledger })
    }
}

/// Whether the folder has a group, and no device has deleted it.
fn is_here(tree: &Tree, root: &RelPath, kind: Kind) -> bool {
    let anchor = kind.anchor(root).and_then(|anchor| tree.node(&anchor));
    anchor.is_some_and(|node| !node.on_disk.is_empty() && !node.is_gone())
}

fn with_mark(version: FileVersion, root: &RelPath, kind: Kind, weight: Weight) -> FileVersion {
    let at = kinds::possible_roots(&version.path).position(|one| one == *root);
    match at.and_then(|at| u16::try_from(at).ok()) {
        Some(root) => Mark { kind, weight, root }.put_on(version),
        None => version,
    }
}

/// One group with the versions of its members.
#[derive(Clone, Copy)]
struct Members<'a> {
    view: View<'a>,
    roots: &'a Roots,
    root: &'a RelPath,
    kind: Kind,
    ledger: &'a Ledger,
}

impl Members<'_> {
    fn part(&self, path: &RelPath) -> Option<Part> {
        self.roots.find(path).filter(|(root, ..)| *root == self.root).map(|(.., part)| part)
    }

    fn whole(&self) -> Vec<Option<RelPath>> {
        self.roots.whole(self.root)
    }

    /// Calls `visit` with each member at and below some paths, also with deleted ones.
    fn visit(&self, tops: Vec<Option<RelPath>>, mut visit: impl FnMut(RelPath, &PathNode, Role)) {
        for top in tops {
            let own = top.as_ref().and_then(|top| Some((top.clone(), self.view.tree.node(top)?.clone())));
            let below = self.view.tree.after(top.as_ref()).take_while(within(top.clone()));
            for (path, node) in own.into_iter().chain(below) {
                if let Some((role, _)) = self.part(&path) {
                    visit(path, &node, role);
                }
            }
        }
    }

    /// Returns the members at which the folder must still change.
    fn unsettled(&self) -> impl Iterator<Item = (RelPath, PathNode, Part)> {
        let below = |top: Option<RelPath>| self.view.tree.unsettled_from(top.clone()).take_while(within(top));
        let all = self.whole().into_iter().flat_map(below);
        all.filter_map(|(path, node)| self.part(&path).map(|part| (path, node, part)))
    }

    /// Whether the state has an edit that is not signed yet.
    fn has_draft(&self) -> bool {
        let mut has_any = false;
        self.visit(self.kind.inner(self.root), |path, _, role| {
            has_any |= role == Role::State && self.view.replica.drafts.last_of(&path).is_some();
        });
        has_any
    }

    /// Returns the clock of the newest edit of the state that is in the folder, and not signed yet.
    fn newest_draft_here(&self) -> Option<u64> {
        let mut newest = None;
        self.visit(self.kind.inner(self.root), |_, node, role| {
            let drafts = node.on_disk.iter().filter_map(|id| self.view.replica.drafts.get(id));
            newest = newest.max(drafts.filter(|_| role == Role::State).map(|it| it.clock).max());
        });
        newest
    }

    fn marked(&self, version: FileVersion, weight: Weight) -> FileVersion {
        with_mark(version, self.root, self.kind, weight)
    }

    /// Whether a deletion is the work of the group's own program, as in a checkout. The deletion
    /// guard does not count those. Of working files, the folder also demands that git tracks them.
    fn is_upkeep(&self, head: &Head) -> bool {
        head.content == Content::Deleted && self.ledger.came_with_major(&head.author, head.clock)
    }

    fn is_upkeep_at(&self, path: &RelPath) -> bool {
        self.view.tree.node(path).and_then(PathNode::winner).is_some_and(|head| self.is_upkeep(head))
    }
}

fn within(top: Option<RelPath>) -> impl Fn(&(RelPath, PathNode)) -> bool {
    move |(path, _)| top.as_ref().is_none_or(|top| top.holds(path))
}
