//! How far the folder is with each group, and the events that move it on.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Content, Event, FileVersion, RelPath};
use cs_identity::{OpId, SpaceId};

use crate::base::context::{Context, at_the_latest};
use crate::files::gate::Staged;
use crate::files::groups::Groups;
use crate::files::groups::first_side::FirstSide;
use crate::files::groups::kinds::Role;
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{Seal, State, device, seals_path};
use crate::files::groups::plan::{Change, GroupWait};
use crate::files::groups::refs::Refs;
use crate::files::groups::review::{PACE, Sealing};
use crate::files::paths::Flag;
use crate::files::tree::PathNode;
use crate::files::{Files, TROUBLE_RETRY, View};

/// The key prefix in the store for the state that the folder holds. The ID of the space and a hash
/// of the root follow.
const HERE: &[u8] = b"group/";

/// The time until the next survey, if a group was still changing.
const SURVEY_RETRY: Duration = Duration::from_millis(500);

/// The time until the next attempt, if a program used the group.
const PROGRAM_RETRY: Duration = Duration::from_secs(2);

/// How far the folder is with one group.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The state that the folder holds. `None` until it was read from the store.
    here: Option<State>,
    is_unsaved: bool,
    pub(super) has_news: bool,
    pub(super) has_unmarked: bool,
    pub(super) holds_working: bool,
    /// Why the group waits, and since when.
    pub(super) hold: Option<(GroupWait, Duration)>,
    /// Whether the states have diverged, and differ.
    pub(super) is_contested: bool,
    /// The seals of diverged states. They decide which working files wait.
    pub(super) sides: Vec<OpId>,
    pub(super) refs: Option<Refs>,
    pub(super) first_side: FirstSide,
    /// The hooks that no connected device had. They follow when the rest is in place.
    pub(super) stranded: BTreeSet<RelPath>,
    /// Since when the states have diverged without needing a person.
    pub(super) diverged_at: Option<Duration>,
    pub(super) look_at: Duration,
    pub(super) staged: Staged,
    pub(super) phase: Phase,
    /// Whether a survey has found no edit. This holds only until the next review.
    pub(super) is_calm: bool,
    /// Working files that the folder has just refused to change, since git could not give them back.
    pub(super) unsaved: Vec<RelPath>,
    /// Deleted working files that git does not track here, with their directories. They are left to the guard.
    pub(super) untracked: BTreeSet<RelPath>,
}

/// The last request to the folder, or its answer.
#[derive(Debug, Default)]
pub(super) enum Phase {
    #[default]
    Idle,
    Staging(u64),
    Staged,
    /// `edited` is the time of this device's last edit before the survey. Edits of working files
    /// are left out, since a log among them may never pause.
    Surveying {
        ticket: u64,
        edited: u64,
        is_staged: bool,
    },
    Placing(u64, Option<State>),
}

impl Progress {
    pub(super) fn here(&self) -> Option<&State> {
        self.here.as_ref()
    }

    /// Returns what was read of these sides.
    pub(super) fn refs_of(&self, sides: &[&Sealed]) -> Option<&Refs> {
        self.refs.as_ref().filter(|refs| refs.sides.iter().eq(sides.iter().map(|side| &side.id)))
    }

    pub(super) fn load(&mut self, cx: &Context, space: &SpaceId, root: &RelPath) -> &mut State {
        let stored = || minicbor::decode(&cx.store.local(&key(space, root))?).ok();
        self.here.get_or_insert_with(|| stored().unwrap_or_default())
    }

    pub(super) fn reach(&mut self, state: &State) {
        if let Some(here) = &mut self.here {
            let before = here.clone();
            here.join(state);
            self.is_unsaved |= *here != before;
        }
    }

    pub(super) fn save(&mut self, cx: &mut Context, space: &SpaceId, root: &RelPath) {
        if std::mem::take(&mut self.is_unsaved)
            && let Some(bytes) = self.here.as_ref().and_then(|here| minicbor::to_vec(here).ok())
        {
            cx.store.put_local(&key(space, root), &bytes);
        }
    }

    /// Leaves the stranded hooks out of a batch that has anything else.
    pub(super) fn without_stranded(&self, mut changes: Vec<Change>) -> Vec<Change> {
        let is_stranded = |change: &Change| self.stranded.contains(change.permit.path());
        if !changes.iter().all(is_stranded) {
            changes.retain(|change| !is_stranded(change));
        }
        changes
    }

    pub(super) fn wait(&mut self, now: Duration, hold: GroupWait) {
        self.hold = self.hold.filter(|(before, _)| *before == hold).or(Some((hold, now)));
    }

    /// Whether the group waits for something that no operation and no answer of the folder shows.
    pub(super) fn waits(&self) -> bool {
        self.hold.is_some_and(|(hold, _)| hold != GroupWait::Decision)
    }

    /// Returns the two causes for which the working files stay as they are.
    pub(super) fn holds(&self) -> [bool; 2] {
        [!self.sides.is_empty(), self.holds_working]
    }

    /// Returns a copy with which a parked group can be planned from the start. `None` unless only a
    /// change of its reason would wake the group.
    pub(super) fn for_audit(&self) -> Option<Self> {
        let is_parked = self.waits() && !self.has_news && self.ticket().is_none() && self.sides.is_empty();
        let Self { holds_working, is_contested, .. } = *self;
        is_parked.then(|| Self {
            here: self.here.clone(),
            untracked: self.untracked.clone(),
            has_news: true,
            holds_working,
            is_contested,
            ..Self::default()
        })
    }

    /// Returns the number of the request that the folder has not answered.
    pub(super) fn ticket(&self) -> Option<u64> {
        match self.phase {
            Phase::Staging(ticket) | Phase::Surveying { ticket, .. } | Phase::Placing(ticket, _) => {
                Some(ticket)
            }
            _ => None,
        }
    }
}

fn key(space: &SpaceId, root: &RelPath) -> Vec<u8> {
    [HERE, space.as_bytes(), blake3::hash(root.as_bytes()).as_bytes()].concat()
}

impl Groups {
    /// Whether the folder fetches content for the group of a path. Only the review of that group may give it up.
    pub(crate) fn is_staged(&self, path: &RelPath) -> bool {
        let progress = self.roots.find(path).and_then(|(root, ..)| self.progress.get(root));
        progress.is_some_and(|it| !it.staged.permits().is_empty())
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.review_at
    }

    /// Ends a timer that is due. The review follows, if the folder is ready for it.
    pub(crate) fn handle_timeout(&mut self, now: Duration) {
        self.review_at.take_if(|at| *at <= now);
    }

    /// Forgets all requests to the folder, which will not answer them or must begin again.
    pub(crate) fn restart(&mut self) {
        self.asked.clear();
        for root in self.progress.paths_with(|_| true) {
            self.progress.or_default(&root).phase = Phase::Idle;
            self.wake(root);
        }
    }

    /// Returns the groups that wait, each with the reason and the time since when.
    pub(in crate::files) fn holds(&self) -> impl Iterator<Item = (&RelPath, GroupWait, Duration)> {
        let hold = |root| self.progress.get(root)?.hold.map(|(hold, since)| (root, hold, since));
        self.active.iter().filter_map(hold)
    }

    /// Returns the version for a seal. Call [`Groups::sealed`] after writing it.
    pub(crate) fn seal(&self, cx: &mut Context, sealing: &mut Sealing) -> Option<(FileVersion, Vec<OpId>)> {
        let (kind, ledger) = (self.roots.get(&sealing.root)?.1, self.ledgers.get(&sealing.root)?);
        cx.tick_past(ledger.opened(&cx.me));
        if sealing.is_major {
            let clock = cx.tick();
            sealing.state.changes.raise(device(&cx.me), clock);
            sealing.state.versions.raise(device(&cx.me), clock);
        }
        let seal = Seal { kind, state: sealing.state.clone(), counts: ledger.counts() };
        // It names only its own kind, so that pruning leaves the last seal of each device.
        let deps = ledger.last_seal(&cx.me).map(|last| last.id).into_iter().collect();
        Some((seal.into_version(seals_path(&sealing.root)?), deps))
    }

    /// Lets the next seal of this device follow the state of one that cannot be written yet.
    pub(crate) fn put_off(&mut self, cx: &mut Context, space: &SpaceId, sealing: &Sealing) {
        let progress = self.progress.or_default(&sealing.root);
        progress.load(cx, space, &sealing.root);
        progress.reach(&sealing.state);
        progress.save(cx, space, &sealing.root);
    }

    /// Notes whether a seal could be written.
    pub(crate) fn sealed(&mut self, cx: &mut Context, space: &SpaceId, sealing: Sealing, is_written: bool) {
        let progress = self.progress.or_default(&sealing.root);
        if is_written && sealing.is_here {
            progress.reach(&sealing.state);
            progress.save(cx, space, &sealing.root);
        }
        self.changing.remove(&sealing.root);
        self.look_after(cx.now, &sealing.root, if is_written { PACE } else { TROUBLE_RETRY });
    }

    /// Notes whether the version for a member could be written.
    pub(crate) fn wrote(&mut self, now: Duration, path: &RelPath, is_written: bool) {
        if let Some(root) = self.roots.find(path).map(|(root, ..)| root.clone()) {
            self.look_after(now, &root, if is_written { PACE } else { TROUBLE_RETRY });
        }
    }

    /// Notes that no connected device has the content for a path. Its group may do without it, or take another side.
    pub(in crate::files) fn note_stranded(&mut self, now: Duration, path: &RelPath) {
        let Some((root, _, (role, _))) = self.roots.find(path).filter(|_| self.is_staged(path)) else {
            return;
        };
        let root = root.clone();
        let progress = self.progress.or_default(&root);
        // Without its settings, git may misread a repository.
        let is_hook = role == Role::Setting && path.parent().is_some_and(|dir| dir.name() == b"hooks");
        let is_news = match is_hook {
            true => progress.stranded.insert(path.clone()),
            false => progress.first_side.note_stranded(),
        };
        if is_news {
            self.look_after(now, &root, PACE);
        }
    }

    fn look_after(&mut self, now: Duration, root: &RelPath, wait: Duration) {
        self.wake(root.clone());
        self.progress.or_default(root).look_at = now + wait;
        at_the_latest(&mut self.review_at, now + wait);
    }
}

impl Files {
    /// Takes an event of the folder that may concern a group.
    pub(crate) fn on_group_event(&mut self, cx: &Context, view: View<'_>, event: &Event) {
        match event {
            Event::Databases { paths } => self.groups.add_databases(paths.clone()),
            Event::Opened | Event::WrongChunk { .. } => self.groups.restart(),
            Event::Fetched { path } => self.paths.cancel(path),
            Event::Needs { path, .. } | Event::Trouble { path, .. } | Event::Edited { path } => {
                self.on_member_news(cx, view, path, matches!(event, Event::Needs { .. }));
            }
            Event::Applied { path, versions } => self.on_member_applied(cx, view, path, versions),
            Event::Staged { ticket }
            | Event::Surveyed { ticket }
            | Event::Placed { ticket, .. }
            | Event::Unsaved { ticket, .. }
            | Event::InUse { ticket } => self.on_answer(cx, *ticket, event),
            _ => {}
        }
    }

    /// Notes that the folder fetches a member, or has failed to.
    fn on_member_news(&mut self, cx: &Context, view: View<'_>, path: &RelPath, is_fetching: bool) {
        let Some((root, ..)) = self.groups.roots.find(path) else { return };
        if self.groups.progress.get(root).is_none_or(|it| it.staged.permits().is_empty()) {
            return;
        }
        if !is_fetching {
            self.groups.progress.or_default(root).has_news = true;
        } else if let Some(node) = view.tree.node(path) {
            let (members, progress) = (self.groups.members(view, root), self.groups.progress.get(root));
            let of_side = members.zip(progress).and_then(|(it, at)| it.version_for(cx, &at.first_side, path));
            self.paths.begin(path, of_side.map_or_else(|| node.winning(), |id| vec![id]));
        }
    }

    /// Notes an applied deletion, since the folder keeps no list of those.
    fn on_member_applied(&mut self, cx: &Context, view: View<'_>, path: &RelPath, versions: &[OpId]) {
        let head = view.tree.node(path).and_then(PathNode::winner);
        let Some(head) = head.filter(|it| it.content == Content::Deleted && versions.contains(&it.id)) else {
            return;
        };
        let Some((root, _, (Role::Working, _))) = self.groups.roots.find(path) else { return };
        if view.tree.node(path).is_some_and(|node| !node.on_disk.is_empty()) {
            let progress = self.groups.progress.or_default(root);
            let (here, author) = (progress.load(cx, &self.space, root), device(&head.author));
            // A rename can take a working file away before the rest. The folder does not hold that change yet.
            let ledger = self.groups.ledgers.get(root);
            let lacking = ledger.and_then(|it| it.major_after(&head.author, here.changes.of(author)));
            if lacking.is_some_and(|first| first <= head.clock) {
                return;
            }
            here.versions.raise(author, head.clock);
            progress.is_unsaved = true;
            self.groups.wake(root.clone());
        }
    }

    fn on_answer(&mut self, cx: &Context, ticket: u64, event: &Event) {
        let Groups { roots, ledgers, progress, asked, .. } = &mut self.groups;
        let Some(root) = asked.remove(&ticket) else { return };
        let (Some(progress), Some((_, kind))) = (progress.get_mut(&root), roots.get(&root)) else { return };
        let mut wait = Duration::ZERO;
        progress.phase = match (std::mem::take(&mut progress.phase), event) {
            (Phase::Staging(_), _) => Phase::Staged,
            (Phase::Surveying { edited, is_staged, .. }, _) => {
                let is_inner = |path: &RelPath| {
                    roots.find(path).is_some_and(|(of, _, (role, _))| *of == root && role != Role::Working)
                };
                let mut unread = self.put_off.iter().chain(self.paths.flagged(Flag::Unwritten));
                let last = ledgers.get(&root).map_or(0, |ledger| ledger.last_inner(&cx.me));
                progress.is_calm = last == edited && !unread.any(is_inner);
                if !progress.is_calm {
                    wait = SURVEY_RETRY;
                    progress.wait(cx.now, GroupWait::OwnChange);
                }
                if is_staged { Phase::Staged } else { Phase::Idle }
            }
            (_, Event::Unsaved { paths, .. }) => {
                progress.unsaved.clone_from(paths);
                wait = SURVEY_RETRY;
                Phase::Idle
            }
            (_, Event::InUse { .. }) => {
                wait = PROGRAM_RETRY;
                progress.wait(cx.now, GroupWait::Program(kind));
                Phase::Staged
            }
            (Phase::Placing(_, state), Event::Placed { is_complete: true, .. }) => {
                state.iter().for_each(|state| progress.reach(state));
                (progress.staged, progress.hold) = (Staged::default(), None);
                (progress.first_side, progress.stranded) = Default::default();
                Phase::Idle
            }
            _ => {
                wait = SURVEY_RETRY;
                Phase::Idle
            }
        };
        (progress.has_news, progress.look_at) = (true, cx.now + wait);
    }
}
