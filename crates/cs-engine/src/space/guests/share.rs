//! What a space knows of itself as a *part*: a directory of another space that guests get.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Content, LocalChange, Lodging, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::renames::NewName;
use crate::files::tree::Tree;
use crate::files::{Files, TROUBLE_RETRY, View};
use crate::replica::Replica;
use crate::space::guests::apart::Apart;
use crate::space::guests::filter::Filter;
use crate::space::guests::late::DeletedAt;
use crate::space::guests::overtaking::{Overtaking, outlives_deletion};
use crate::space::guests::welcome::Welcome;

/// The key prefix of [`Place`] in the store. The ID of the part follows.
const PLACE: &[u8] = b"part/";

/// The same for [`GuestShare::dir_since`].
const DIR_SINCE: &[u8] = b"part-dir/";

/// The most changes that are compared with each new operation. More of them wait for a timer.
const MAX_WATCHED: usize = 1024;

/// Where a part belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) outer: SpaceId,
    pub(crate) path: RelPath,
    /// Whether this device has the part only because it manages the outer space.
    pub(crate) is_adopted: bool,
}

impl Place {
    /// Returns the directory that guests get. `None` for a bridge, which has the whole folder.
    pub(crate) fn dir(&self) -> Option<&RelPath> {
        Some(&self.path).filter(|path| Lodging::at(path).is_none())
    }

    /// Returns the path in the outer space for one of the part.
    pub(crate) fn outside(&self, path: &RelPath) -> Option<RelPath> {
        RelPath::under(self.dir(), path.as_bytes()).ok()
    }

    /// Returns the path in the part for one of the outer space, if it has that.
    pub(super) fn inside(&self, path: &RelPath) -> Option<RelPath> {
        let Some(dir) = self.dir() else { return Some(path.clone()) };
        RelPath::new(path.as_bytes().strip_prefix(dir.as_bytes())?.strip_prefix(b"/")?).ok()
    }

    pub(super) fn load(cx: &Context, part: &SpaceId) -> Option<Self> {
        let bytes = cx.store.local(&[PLACE, part.as_bytes()].concat())?;
        let (outer, [is_adopted, path @ ..]) = bytes.split_first_chunk()? else { return None };
        Some(Self {
            outer: SpaceId::from_bytes(*outer),
            path: RelPath::new(path).ok()?,
            is_adopted: *is_adopted == 1,
        })
    }
}

/// The state of a space as a part, and as the space around parts.
#[derive(Debug, Default)]
pub(crate) struct GuestShare {
    place: Option<Place>,
    /// The other members that manage the outer space.
    pub(super) hosts: BTreeSet<NodeId>,
    /// A hybrid time at which the directory had the path of its place. 0 if that is not known yet.
    pub(super) dir_since: u64,
    /// The other name to which the last statement of a host has followed the directory.
    pub(super) renamed_to: Option<NewName>,
    /// Whether another directory has got the name of its own, after a deletion or at the same time.
    pub(super) has_lost_dir: bool,
    pub(super) filter: Filter,
    /// The directories that a scan has found under names that other devices have given.
    pub(super) found_dirs: BTreeSet<RelPath>,
    /// The paths among the last changes of the folder that another space with the same files has had first.
    pub(crate) repeated: BTreeSet<RelPath>,
    pub(super) apart: Option<Apart>,
    pub(crate) overtaking: Overtaking,
    pub(super) has_guests: bool,
    pub(super) welcome: Welcome,
    /// A manager of the part that is no longer a member of the outer space.
    pub(super) stranger: Option<NodeId>,
    /// Whether the outer space waits for a decision about a successor. Any host may be the thief.
    pub(super) is_in_doubt: bool,
    /// The parts of this space that have other hosts. Their versions can bring a file here before its own does.
    pub(super) hosted: BTreeMap<SpaceId, Place>,
    /// The paths in those at which a file has just met a concurrent deletion.
    pub(super) revived: BTreeSet<RelPath>,
    /// The paths of this part at which a file has outlived a deletion.
    pub(super) outliving: BTreeSet<RelPath>,
    pub(super) deleted_at: DeletedAt,
    /// The manager that was asked for keys and has not answered, and when.
    pub(super) asked: Option<(NodeId, Duration)>,
    /// The questions for keys that guests have just asked.
    pub(super) questions: BTreeMap<NodeId, Vec<u8>>,
    stands_by: bool,
    /// Changes in the folder for which no version has arrived.
    unmatched: BTreeMap<RelPath, Content>,
    /// The number of operations when `unmatched` was last compared, since the folder opened.
    pub(super) compared: usize,
}

impl GuestShare {
    pub(crate) fn load(cx: &Context, id: &SpaceId) -> Self {
        Self {
            place: Place::load(cx, id),
            dir_since: cx.store.count(&[DIR_SINCE, id.as_bytes()].concat()),
            apart: Apart::load(cx, id),
            ..Self::default()
        }
    }

    pub(crate) fn place(&self) -> Option<&Place> {
        self.place.as_ref()
    }

    /// Stores where the part belongs. The record stays if the user leaves the part, so that it is
    /// not adopted again.
    pub(super) fn set_place(&mut self, cx: &mut Context, id: &SpaceId, place: Option<Place>) {
        let key = [PLACE, id.as_bytes()].concat();
        match &place {
            Some(Place { outer, path, is_adopted }) => {
                cx.store.put_local(
                    &key,
                    &[outer.as_bytes(), &[u8::from(*is_adopted)][..], path.as_bytes()].concat(),
                );
            }
            None => {
                cx.store.remove_local(&key);
                (self.hosts, self.stranger, self.is_in_doubt) = Default::default();
            }
        }
        self.place = place;
        self.renamed_to = None;
        self.has_lost_dir = false;
        self.set_dir_since(cx, id, 0);
    }

    pub(super) fn set_dir_since(&mut self, cx: &mut Context, id: &SpaceId, clock: u64) {
        self.dir_since = clock;
        cx.store.put_local(&[DIR_SINCE, id.as_bytes()].concat(), &clock.to_le_bytes());
    }

    pub(crate) fn is_adopted(&self) -> bool {
        self.place.as_ref().is_some_and(|place| place.is_adopted)
    }

    pub(crate) fn is_bridge(&self) -> bool {
        self.place.as_ref().is_some_and(|place| place.dir().is_none())
    }

    /// Whether lists of spaces leave it out: the user never asked for it, and it has no guest.
    pub(crate) fn is_hidden(&self) -> bool {
        self.is_adopted() && !self.has_guests
    }

    /// Whether this device leaves it to another host to pass changes on. It then writes no file of
    /// the part, and signs no edit of one (NODE-84).
    pub(crate) fn stands_by(&self) -> bool {
        self.stands_by
    }

    /// Sets whether this device stands by. Returns whether it has to take over now.
    pub(super) fn set_standby(&mut self, stands_by: bool) -> bool {
        if stands_by != self.stands_by {
            self.unmatched.clear();
            self.compared = 0;
            self.welcome.survey = None;
        }
        std::mem::replace(&mut self.stands_by, stands_by) && !stands_by
    }

    /// Takes out of `changes` those that another host passes on. The folder notes their versions, or
    /// reports them again when these have arrived.
    pub(crate) fn follow(
        &mut self,
        cx: &mut Context,
        (replica, tree): (&Replica, &mut Tree),
        files: &mut Files,
        changes: &mut Vec<LocalChange>,
    ) {
        let has_hosts = !self.hosts.is_empty() || self.stands_by;
        if !has_hosts && self.hosted.is_empty() {
            return;
        }
        let mut confirmed = Vec::new();
        changes.retain(|change| {
            let path = &change.path;
            self.unmatched.remove(path);
            let is_hosted = has_hosts || self.hosted.values().any(|place| place.inside(path).is_some());
            if !is_hosted || View::new(tree, replica).known_as(cx, files, change).is_some() {
                return true;
            }
            // A conflict has brought the other side, which does not follow the one that was here.
            let side = tree
                .node(path)
                .filter(|node| self.stands_by && node.in_conflict() && node.shows(&change.content));
            if let Some(version) = passed_on(cx, replica, tree, change).or_else(|| Some(side?.winner()?.id)) {
                files.take_back(path);
                files.paths.clear_unwritten(path);
                tree.set_on_disk(path, vec![version]);
                confirmed.push((path.clone(), change.content.clone(), vec![version]));
                return false;
            }
            // No other host can end a change that this one has begun.
            let is_left = self.stands_by && !files.groups.is_open_by(&cx.me, path);
            if is_left {
                files.read_again(cx, path, TROUBLE_RETRY);
                self.unmatched.insert(path.clone(), change.content.clone());
            }
            !is_left
        });
        if !confirmed.is_empty() {
            files.send(cx, Instruction::confirm(confirmed));
        }
    }

    /// Whether the folder lacks a file whose deletion another host has yet to pass on.
    pub(super) fn awaits_deletion(&self) -> bool {
        self.stands_by && self.unmatched.values().any(|content| *content == Content::Deleted)
    }

    /// Notes that a path has got a version.
    pub(crate) fn note_version(&mut self, tree: &Tree, path: &RelPath) {
        let is_revived = || tree.node(path).is_some_and(outlives_deletion);
        if self.hosted.values().any(|place| place.inside(path).is_some()) && is_revived() {
            self.revived.insert(path.clone());
        }
        if self.place.is_some() && is_revived() {
            self.outliving.insert(path.clone());
        } else {
            self.outliving.remove(path);
        }
        if self.deleted_at.contains_key(path) && !tree.has(path) {
            self.deleted_at.remove(path);
        }
    }

    /// Notes that other versions may count or be in the folder now, without a new operation.
    pub(crate) fn doubt_versions(&mut self) {
        self.compared = 0;
    }

    /// Has the folder report the changes again whose versions have arrived since.
    pub(super) fn look_again(&mut self, cx: &mut Context, replica: &Replica, tree: &mut Tree, files: &Files) {
        let count = replica.operations.len();
        if std::mem::replace(&mut self.compared, count) == count || self.unmatched.len() > MAX_WATCHED {
            return;
        }
        if self.stands_by && tree.count_unsettled() <= MAX_WATCHED {
            note_twins(cx, replica, tree, files);
        }
        self.unmatched.retain(|path, content| {
            let has_arrived = tree.node(path).is_some_and(|node| node.shows(content));
            if has_arrived {
                files.send(cx, Instruction::scan(Some(path.clone())));
            }
            !has_arrived
        });
    }
}

/// Notes the versions that only repeat a file of the folder, since two hosts have passed it on. No change
/// of that file will follow.
fn note_twins(cx: &mut Context, replica: &Replica, tree: &mut Tree, files: &Files) {
    // The file may have the content of a lost version.
    let known = tree.unsettled().filter(|(_, node)| !View::new(tree, replica).has_lost(&node.on_disk));
    let twins = Vec::from_iter(known.filter_map(|(path, node)| {
        let held = node.on_disk.iter().filter_map(|id| replica.content_of(cx, id));
        let here =
            held.min_by_key(|it| (*it == Content::Deleted, !node.shows(it))).filter(|it| node.shows(it))?;
        Some((path, here, node.winning()))
    }));
    twins.iter().for_each(|(path, _, versions)| tree.set_on_disk(path, versions.clone()));
    if !twins.is_empty() {
        files.send(cx, Instruction::confirm(twins));
    }
}

/// Returns the version that another host has signed for a change, although newer ones follow it.
fn passed_on(cx: &Context, replica: &Replica, tree: &Tree, change: &LocalChange) -> Option<OpId> {
    // A file that comes back after its deletion is an edit, even if it has old content.
    let is_back = change.base.is_empty() && tree.node(&change.path)?.is_gone();
    let base = replica.drafts.resolve(&change.base);
    replica.version_with(cx, &change.path, &change.content, &base).filter(|_| !is_back)
}
