//! Releases old versions. The folder keeps each one until then, whatever its age and size.
//!
//! There is one rule: only content that a user replaced may go. [`Proof`] must show that, so a case
//! that nobody thought of costs room, and no data. If content may count again, because of a new
//! conflict or new verdicts, its release is taken back.
//!
//! The versions before a mass overwrite were replaced, but stay too (`overwrites`). The present
//! version of a path that this device does not keep may go while `copies` counts a copy of it.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Content, Departure, KeptId, KeptVersion, RelPath, shows_document};
use cs_identity::OpId;

use crate::base::context::{Context, at_the_latest};
use crate::files::deletions::guard::QUIET;
use crate::files::gate::Instruction;
use crate::files::paths::Paths;
use crate::files::tree::{Head, PathNode, Tree};
use crate::files::versions::versions_and_orphans;
use crate::files::{Files, View, orphans};
use crate::replica::{Body, Replica};

/// The key prefix of [`Files::complete_since`]. The space's ID follows.
const EXPIRED: &[u8] = b"old-versions/expired/";

/// The shortest time between two reviews. Each goes through all retained versions.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// The time after which the account of copies is asked again.
const COPIES_INTERVAL: Duration = Duration::from_secs(60);

impl Files {
    /// Returns a function that lists the versions in the folder at a path that a user has replaced.
    pub(crate) fn replaced_versions(&self, view: View<'_>) -> impl Fn(&RelPath) -> Vec<OpId> {
        let resolve = resolver(view.replica);
        move |path| {
            let Some(node) = view.tree.node(path) else { return Vec::new() };
            let proof = Proof { tree: view.tree, paths: &self.paths, resolve: &resolve, hold: &|_| None };
            let is_side = |id: &OpId| node.losers().any(|Head { id: side, .. }| side == id);
            node.on_disk.iter().copied().filter(|id| !is_side(id) && proof.is_decided(id)).collect()
        }
    }

    /// Takes old versions that the folder reports, and releases those that were replaced.
    pub(crate) fn on_kept(
        &mut self,
        cx: &mut Context,
        tree: &mut Tree,
        replica: &Replica,
        kept: Vec<KeptVersion>,
    ) {
        let identify = |mut kept: KeptVersion| {
            let (id, is_recent) = (kept.id(), |unix_ms| unix_ms >= self.opened_unix_ms);
            let equal = orphans::identify(cx, tree, replica, &kept);
            // The lost operation of a file that has just left the folder may still come back. An
            // equal version from before this run does not show that the file was replaced.
            if equal.iter().any(|head| is_recent(head.unix_ms()) || !is_recent(kept.kept_unix_ms)) {
                kept.versions.retain(|version| replica.is_known_version(version));
                kept.versions.extend(equal.iter().map(|head| head.id));
            }
            (id, kept)
        };
        let kept = kept.into_iter().map(identify).collect();
        self.with_proof(cx, View { tree, replica }, |old, proof| old.take(proof, kept));
    }

    /// Judges recent overwrites, and releases the old versions that were replaced in the meantime.
    /// `name` is that of the space.
    pub(crate) fn review_releases(&mut self, cx: &mut Context, view: View<'_>, name: &str) {
        let now = cx.now;
        if self.overwrites.timeout().is_some_and(|at| at <= now) {
            self.old_versions.reviewed_at = None;
        }
        if self.overwrites.review(cx, (self.space, name), view.tree) {
            self.old_versions.doubt();
        }
        self.with_proof(cx, view, |old, proof| old.review(now, proof));
    }

    /// Tells the folder for how long released versions stay, unless it knows that.
    pub(crate) fn keep_for(&mut self, cx: &mut Context, age_max: impl FnOnce() -> Duration) {
        if self.old_versions.age_max.is_none() && self.is_open() {
            let age_max = *self.old_versions.age_max.insert(age_max());
            self.send(cx, Instruction::keep_for(age_max));
        }
    }

    /// Notes that the folder has removed old versions.
    pub(crate) fn on_expired(&mut self, cx: &mut Context, until_unix_ms: u64, is_tight: bool) {
        self.old_versions.is_tight = is_tight;
        if until_unix_ms > self.complete_since(cx) {
            cx.store.put_local(&[EXPIRED, self.space.as_bytes()].concat(), &until_unix_ms.to_le_bytes());
        }
    }

    /// Returns the Unix time in milliseconds since which the folder has lost no old version.
    pub(crate) fn complete_since(&self, cx: &Context) -> u64 {
        cx.store.count(&[EXPIRED, self.space.as_bytes()].concat())
    }

    /// Gives up the versions before all mass overwrites, so that new content can have their room.
    pub(crate) fn accept_overwrites(&mut self, cx: &mut Context) {
        if self.overwrites.spared().next().is_some() {
            self.overwrites.accept(cx, &self.space);
            self.old_versions.doubt();
            self.send(cx, Instruction::waive_warning());
            at_the_latest(&mut self.retry_at, cx.now + QUIET);
        }
    }

    /// Takes back the releases that no longer hold. Call this before the folder needs room.
    pub(crate) fn retract_releases(&mut self, cx: &mut Context, view: View<'_>) {
        self.with_proof(cx, view, |old, proof| Vec::from_iter(old.retract(proof)));
    }

    fn with_proof(
        &mut self,
        cx: &mut Context,
        View { tree, replica }: View<'_>,
        decide: impl FnOnce(&mut OldVersions, &Proof<'_>) -> Vec<Instruction>,
    ) {
        if !self.is_open() {
            return;
        }
        let hold =
            |kept: &KeptVersion| match self.overwrites.spares(kept, || replica.latest(cx, &kept.versions)) {
                true => Some(Pin::UntilDoubt),
                false => (self.overwrites.suspects(kept)
                    || tree.left_behind.has_any(&kept.path, &kept.versions)
                    || awaits_new_name(cx, tree, replica, kept))
                .then_some(Pin::UntilReview),
            };
        let proof = Proof { tree, paths: &self.paths, resolve: &resolver(replica), hold: &hold };
        decide(&mut self.old_versions, &proof).into_iter().for_each(|it| self.send(cx, it));
    }
}

/// Whether a version was deleted only to follow a rename, and its copy under the new name is not known
/// or not in the folder yet (NODE-54). No user has replaced it.
fn awaits_new_name(cx: &Context, tree: &Tree, replica: &Replica, kept: &KeptVersion) -> bool {
    if !tree.has_departure(&kept.path) {
        return false;
    }
    let new_name = |deletion: &Head| {
        let operation = replica.stored_operation(cx, &deletion.id)?;
        let is_of_it = operation.deps.iter().any(|dep| kept.versions.contains(dep));
        match is_of_it.then(|| replica.open_body(&operation))?? {
            Body::File(file) => file.departure().filter(|(what, _)| *what == Departure::Follower),
            Body::Json { .. } => None,
        }
    };
    let heads = tree.node(&kept.path).map(PathNode::heads).unwrap_or_default();
    heads.iter().filter(|head| head.content == Content::Deleted).filter_map(new_name).any(|(_, to)| {
        tree.is_unsettled(&to)
            || !versions_and_orphans(cx, replica, tree, &to)
                .iter()
                .any(|copy| copy.content.same_bytes(&kept.content))
    })
}

/// Returns [`Proof::resolve`] for a replica.
fn resolver(replica: &Replica) -> impl Fn(&OpId) -> Option<Vec<OpId>> {
    let unapplied = LazyCell::new(|| replica.sealed.iter().chain(&replica.early).collect::<BTreeSet<_>>());
    move |version| {
        let ids = replica.drafts.resolve(&[*version]);
        let is_applied = |id| (replica.knows(id) || replica.is_known_version(id)) && !unapplied.contains(id);
        (!ids.is_empty() && ids.iter().all(is_applied)).then_some(ids)
    }
}

/// Until when an old version stays without being judged again.
#[derive(Clone, Copy)]
enum Pin {
    UntilReview,
    /// Until the folder reports all old versions again. So a mass of them costs no time or memory.
    UntilDoubt,
}

/// The facts that can show that a version was replaced.
struct Proof<'a> {
    tree: &'a Tree,
    paths: &'a Paths,
    /// Returns the operations or drafts that an ID of the folder stands for. `None` unless the tree
    /// has taken all of them into account.
    resolve: &'a dyn Fn(&OpId) -> Option<Vec<OpId>>,
    /// Returns whether a version must stay, even if it was replaced.
    hold: &'a dyn Fn(&KeptVersion) -> Option<Pin>,
}

impl Proof<'_> {
    /// Whether the fate of a version is known. That of a forked one is open until it is endorsed.
    fn is_decided(&self, version: &OpId) -> bool {
        (self.resolve)(version).is_some_and(|ids| ids.iter().all(|id| !self.tree.forked().contains(id)))
    }

    /// Returns the path of an old version, if the bytes still belong there.
    fn head_of(&self, kept: &KeptVersion) -> Option<&PathNode> {
        // By bytes, since a draft or an endorsement gives one content several IDs.
        let has_bytes =
            |node: &&PathNode| node.heads().iter().any(|head| head.content.same_bytes(&kept.content));
        self.tree.node(&kept.path).filter(has_bytes)
    }

    fn is_known(&self, kept: &KeptVersion) -> bool {
        // The values of a document are in its history.
        shows_document(&kept.versions) || kept.versions.iter().all(|id| self.is_decided(id))
    }
}

/// Old versions that a user has replaced. Only this module can find that.
pub(super) struct Replaced(Vec<KeptId>);

impl Replaced {
    pub(super) fn into_ids(self) -> Vec<KeptId> {
        self.0
    }
}

/// The bytes of a side of a conflict.
#[derive(Debug, Default)]
struct Side {
    paths: BTreeSet<RelPath>,
    /// The old versions with these bytes. They are not judged while the side stays.
    kept: Vec<(KeptId, KeptVersion)>,
}

impl Side {
    fn keep(&mut self, id: KeptId, kept: KeptVersion) {
        self.kept.retain(|(known, _)| *known != id);
        self.kept.push((id, kept));
    }
}

/// The old versions that the folder must keep.
#[derive(Debug, Default)]
pub(crate) struct OldVersions {
    retained: BTreeMap<KeptId, KeptVersion>,
    /// The bytes of each side of a conflict, until it is replaced or in the folder.
    /// The folder stores equal bytes once, so the only copy may be the old version of another path.
    sides: BTreeMap<OpId, Side>,
    /// The sides with a path whose conflict has ended. All others stay until a conflict changes.
    leaving: BTreeSet<OpId>,
    /// The last value of [`Tree::conflict_changes`].
    conflict_changes: u64,
    /// The paths that this device does not keep, and whose present bytes are among the old versions.
    /// Each has whether a copy elsewhere counted when the account was last asked.
    elsewhere: BTreeMap<RelPath, bool>,
    ask_copies_at: Duration,
    /// Whether the verdicts have changed on which the releases were based.
    is_in_doubt: bool,
    reviewed_at: Option<Duration>,
    /// For how long the folder was told to keep released versions. `None` if it must be told again.
    pub(crate) age_max: Option<Duration>,
    /// Whether they take nearly all the room that they may.
    pub(crate) is_tight: bool,
}

impl OldVersions {
    /// Takes a report of the folder, and returns the answer.
    fn take(&mut self, proof: &Proof<'_>, kept: Vec<(KeptId, KeptVersion)>) -> Vec<Instruction> {
        let retain = self.retract(proof);
        kept.iter().for_each(|(id, _)| _ = self.retained.remove(id));
        retain.into_iter().chain([Instruction::release(self.judge(proof, kept))]).collect()
    }

    /// Releases the versions that were replaced since they were reported.
    fn review(&mut self, now: Duration, proof: &Proof<'_>) -> Vec<Instruction> {
        if !self.is_in_doubt && self.reviewed_at.is_some_and(|at| now < at + REVIEW_INTERVAL) {
            return Vec::new();
        }
        self.reviewed_at = Some(now);
        let retain = self.retract(proof);
        let retained = std::mem::take(&mut self.retained);
        let replaced = self.judge(proof, retained);
        retain.into_iter().chain((!replaced.0.is_empty()).then(|| Instruction::release(replaced))).collect()
    }

    /// Takes back the releases of content that may count again.
    fn retract(&mut self, Proof { tree, paths, .. }: &Proof<'_>) -> Option<Instruction> {
        let mut new = Vec::new();
        if std::mem::replace(&mut self.conflict_changes, tree.conflict_changes()) != tree.conflict_changes() {
            self.leaving.extend(self.sides.keys());
            for path in tree.conflicts() {
                for Head { content, .. } in tree.node(path).map(PathNode::heads).unwrap_or_default() {
                    let is_new = |bytes| self.sides.entry(bytes).or_default().paths.insert(path.clone());
                    new.extend(content.any_version().is_some_and(is_new).then(|| content.clone()));
                }
            }
        }
        std::mem::take(&mut self.leaving).into_iter().for_each(|bytes| self.review_side(tree, paths, bytes));
        match std::mem::take(&mut self.is_in_doubt) {
            true => Some(Instruction::retain(None)),
            false => (!new.is_empty()).then(|| Instruction::retain(Some(new))),
        }
    }

    /// Forgets the paths that no longer need the bytes of a side. After the last one, the next
    /// review judges the old versions with these bytes.
    fn review_side(&mut self, tree: &Tree, paths: &Paths, bytes: OpId) {
        let Some(side) = self.sides.get_mut(&bytes) else { return };
        side.paths.retain(|path| {
            let is_open =
                tree.conflicts().contains(path) || tree.is_unsettled(path) || paths.is_applying(path);
            let heads = tree.node(path).map(PathNode::heads).unwrap_or_default();
            is_open && heads.iter().any(|head| head.content.any_version() == Some(bytes))
        });
        if side.paths.is_empty() {
            self.retained.extend(self.sides.remove(&bytes).into_iter().flat_map(|side| side.kept));
        } else if !side.paths.is_subset(tree.conflicts()) {
            self.leaving.insert(bytes);
        }
    }

    /// Returns the versions that may go, and remembers those that must be judged again.
    fn judge(&mut self, proof: &Proof<'_>, all: impl IntoIterator<Item = (KeptId, KeptVersion)>) -> Replaced {
        let mut released = Vec::new();
        for (id, kept) in all {
            let hold = (proof.hold)(&kept);
            let hold = hold.or_else(|| self.is_needed(proof, &kept).then_some(Pin::UntilReview));
            match (hold, kept.content.any_version().and_then(|bytes| self.sides.get_mut(&bytes))) {
                (Some(Pin::UntilDoubt), _) => {}
                (_, Some(side)) => side.keep(id, kept),
                (Some(Pin::UntilReview), None) => drop(self.retained.insert(id, kept)),
                (None, None) => released.push(id),
            }
        }
        Replaced(released)
    }

    fn is_needed(&mut self, proof: &Proof<'_>, kept: &KeptVersion) -> bool {
        let is_last_copy = proof.head_of(kept).is_some_and(|node| {
            !node.is_elsewhere() || !*self.elsewhere.entry(kept.path.clone()).or_default()
        });
        is_last_copy || !proof.is_known(kept)
    }

    /// Asks for which paths that this device does not keep a copy counts, if that is due.
    pub(crate) fn ask_copies(&self, now: Duration, has_copy: impl Fn(&RelPath) -> bool) -> Option<Vec<bool>> {
        (!self.elsewhere.is_empty() && self.ask_copies_at <= now)
            .then(|| self.elsewhere.keys().map(has_copy).collect())
    }

    /// Takes the result of [`Self::ask_copies`]. If a copy is gone, takes the releases back.
    pub(crate) fn note_copies(&mut self, now: Duration, answers: Vec<bool>) {
        self.ask_copies_at = now + COPIES_INTERVAL;
        let mut is_one_gone = false;
        for (had_copy, has_copy) in self.elsewhere.values_mut().zip(answers) {
            is_one_gone |= std::mem::replace(had_copy, has_copy) && !has_copy;
        }
        if is_one_gone {
            self.doubt();
        }
    }

    /// Takes back all releases, and has the folder report all old versions again.
    pub(crate) fn doubt(&mut self) {
        self.is_in_doubt = true;
        self.elsewhere.clear();
    }

    /// Notes that the folder was opened. It reports all old versions again.
    pub(super) fn reset(&mut self) {
        self.age_max = None;
        self.retained.clear();
        self.sides.values_mut().for_each(|side| side.kept.clear());
    }

    /// Returns the bytes that must stay, as `Content::any_version` names them.
    pub(crate) fn needed(&self) -> impl Iterator<Item = OpId> {
        self.retained.values().filter_map(|kept| kept.content.any_version()).chain(self.sides.keys().copied())
    }
}

#[cfg(test)]
mod tests {
    use cs_folder::{ChunkList, ChunkRef, Command, Content};
    use cs_identity::SecretKey;

    use super::*;
    use crate::files::selection::Selection;

    /// The number of a version whose operation is lost.
    const LOST: u8 = 99;

    #[derive(Default)]
    struct Lab {
        tree: Tree,
        paths: Paths,
        old: OldVersions,
        now: Duration,
    }

    impl Lab {
        fn write(&mut self, n: u8, deps: &[OpId], content: Content) {
            let author = SecretKey::from_bytes([n; 32]).node_id();
            self.tree.add(&path("a"), deps, Head { id: id(n), author, clock: n.into(), content });
        }

        fn proof<'a>(tree: &'a Tree, paths: &'a Paths) -> Proof<'a> {
            Proof { tree, paths, resolve: &|it| (*it != id(LOST)).then(|| vec![*it]), hold: &|_| None }
        }

        /// Reports an old version. Returns whether it is released at once.
        fn releases(&mut self, at: &str, version: u8, bytes: u8) -> bool {
            let kept = KeptVersion {
                path: path(at),
                content: file(bytes),
                versions: vec![id(version)],
                kept_unix_ms: 0,
            };
            let answer = self.old.take(&Self::proof(&self.tree, &self.paths), vec![(kept.id(), kept)]);
            let last = answer.into_iter().next_back().map(Command::from);
            matches!(last, Some(Command::Release { versions }) if versions.len() == 1)
        }

        fn review(&mut self) -> Vec<Command> {
            self.now += REVIEW_INTERVAL;
            let answer = self.old.review(self.now, &Self::proof(&self.tree, &self.paths));
            answer.into_iter().map(Command::from).collect()
        }
    }

    fn path(text: &str) -> RelPath {
        RelPath::new(text).unwrap()
    }

    fn id(n: u8) -> OpId {
        OpId::from_bytes([n; 32])
    }

    fn file(n: u8) -> Content {
        let chunks = ChunkList::Inline(vec![ChunkRef { id: [n; 32], len: 1 }]);
        Content::File { size: 1, exec: false, mtime_ns: 0, chunks }
    }

    fn conflict() -> Lab {
        let mut lab = Lab::default();
        lab.write(1, &[], file(11));
        lab.write(2, &[], file(12));
        lab.tree.set_on_disk(&path("a"), vec![id(2)]);
        lab
    }

    #[test]
    fn the_sides_of_a_conflict_stay_under_any_id_and_path() {
        for at in ["a", "b"] {
            assert_eq!([11, 12, 13].map(|bytes| conflict().releases(at, 7, bytes)), [false, false, true]);
        }
    }

    #[test]
    fn a_side_stays_until_it_is_back_in_the_folder() {
        let mut lab = conflict();
        assert!(!lab.releases("b", 1, 11));
        lab.write(3, &[id(2)], Content::Deleted);
        assert!(lab.tree.conflicts().is_empty() && lab.review().is_empty());
        lab.tree.set_on_disk(&path("a"), vec![id(1), id(3)]);
        lab.paths.begin(&path("a"), vec![id(2)]);
        assert!(lab.review().is_empty(), "an earlier download may still replace it");
        lab.paths.cancel(&path("a"));
        assert!(matches!(lab.review()[..], [Command::Release { .. }]));
    }

    #[test]
    fn forked_lost_and_newest_versions_stay_and_void_ones_go() {
        let mut lab = Lab::default();
        lab.tree.pass_over(id(1), &[]);
        lab.tree.pass_over(id(2), &[]);
        lab.tree.note_forked(id(2));
        lab.write(3, &[], file(3));
        assert_eq!([1, 2, 3, LOST].map(|n| lab.releases("a", n, n)), [true, false, false, false]);
    }

    #[test]
    fn the_present_bytes_of_a_path_that_is_not_kept_go_only_while_a_copy_counts() {
        let mut lab = Lab::default();
        lab.tree.select(Selection::nothing());
        lab.write(1, &[], file(11));
        assert!(!lab.releases("a", 1, 11));
        let mut answer = |has_copy: bool| {
            lab.now += COPIES_INTERVAL;
            let answers = lab.old.ask_copies(lab.now, |_| has_copy).unwrap();
            lab.old.note_copies(lab.now, answers);
            lab.review()
        };
        assert!(answer(false).is_empty());
        assert!(matches!(answer(true)[..], [Command::Release { .. }]));
        assert!(matches!(answer(false)[..], [Command::Retain { contents: None }]));
    }

    #[test]
    fn a_new_side_and_new_verdicts_take_releases_back() {
        let mut lab = conflict();
        assert!(lab.releases("a", 7, 13));
        lab.write(3, &[], file(13));
        assert!(matches!(&lab.review()[..], [Command::Retain { contents: Some(it) }] if *it == [file(13)]));
        lab.old.doubt();
        assert!(matches!(lab.review()[..], [Command::Retain { contents: None }]));
    }
}
