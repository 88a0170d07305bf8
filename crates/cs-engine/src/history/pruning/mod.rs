//! Prunes the history of files, if a policy limits how long replaced versions stay (NODE-44).
//!
//! Each operation names earlier ones, and waits until they are here. So a member cannot simply
//! delete old operations. A manager lists them in a control statement instead, with 9 bytes for
//! each. From then on, no member sends or waits for them, and the next compaction of the store
//! deletes them.
//!
//! The manager signs lists with its issuer (NODE-28). If it is restored from a backup and signs
//! another list with the same number, only that key forks.
//!
//! `choice` finds the versions that can go, and `replica::prune_list` reads the lists.
//! `remains` handles the removed versions that a device still has. Documents are not pruned, since
//! their value is computed from all their changes.

mod choice;
mod remains;

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::control::{Action, DocumentId, Verdict};
use cs_identity::{BlindPath, NodeId, Signed};
use cs_proto::wire::{ABILITY_SHORTENING, Listed, MAX_LISTED, SHORTENING};
use cs_store::Operation;

use crate::base::context::{Context, at_the_latest};
use crate::documents::Documents;
use crate::files::tree::Tree;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::replica::members::room;
use crate::replica::prune_list::{DAY, LEAST_DAYS, Lists, PruneList};
use crate::replica::replication::Link;
use crate::replica::replication::link::{Links, Summary};
use crate::replica::replication::seen::Seen;
use crate::replica::{Body, Replica};
use choice::{Age, Version};

pub(crate) use remains::{kept_if_replaced, removed_in_use, removed_on_disk, stating_access};

/// The time from a start or a new policy to the first search for old versions.
const SOON: Duration = Duration::from_secs(10);

/// The wait if the history cannot be pruned now, or if more can go than one round lists.
const AGAIN_AFTER: Duration = Duration::from_secs(10 * 60);

/// Each list makes all members read their history again. So a round needs this many entries, and
/// one for every [`SHARE`] operations.
const LEAST_ENTRIES: usize = 64;
const SHARE: usize = 16;

/// The most entries of one round.
const MOST_ENTRIES: usize = 16 * MAX_LISTED;

/// `doctor` suggests a retention time if a space has this many more operations than paths.
const MANY: usize = 100_000;

/// The state of the pruning of a space's history.
#[derive(Debug, Default)]
pub(crate) struct Pruning {
    /// The lists from which the `PruneList` was made.
    lists: Lists,
    /// For each file, the clock of the newest version that names a missing one of a void list.
    gaps: BTreeMap<DocumentId, u64>,
    /// When this device next searches for old versions.
    look_at: Option<Duration>,
}

/// The parts of a space that the search for old versions reads.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
    pub(crate) links: &'a Links,
    pub(crate) seen: &'a Seen,
    /// The oldest named moment, in Unix milliseconds. The history since then stays.
    pub(crate) first_moment: Option<u64>,
}

/// The result of a search for old versions.
pub(crate) struct Round {
    /// The statements that this device should sign with its issuer.
    pub(crate) lists: Vec<Action>,
    /// The time until the next search.
    pub(crate) next_after: Duration,
}

impl Pruning {
    /// Reads the lists of managers again, and updates the prune list. Returns whether they changed.
    pub(crate) fn review(&mut self, cx: &mut Context, replica: &mut Replica) -> bool {
        if replica.members.may_invite(cx).is_ok() && retention(replica).values().any(|days| *days > 0) {
            at_the_latest(&mut self.look_at, cx.now + SOON);
        }
        let lists = Lists::of(&replica.members);
        if lists == self.lists {
            return false;
        }
        let prune_list = PruneList::new(&replica.members.graph, &lists);
        self.lists = lists;
        let has_changed = prune_list != replica.prune_list;
        if has_changed {
            let removed = prune_list.removed.clone();
            cx.store.hide(replica.id, Box::new(move |id| removed.contains(id)));
            replica.prune_list = prune_list;
        }
        has_changed
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.look_at
    }

    /// Whether this device should search now. If so, [`Self::plan_search`] must follow.
    pub(crate) fn take_due(&mut self, cx: &Context, replica: &Replica) -> bool {
        self.look_at.take_if(|at| *at <= cx.now).is_some() && replica.members.may_invite(cx).is_ok()
    }

    /// Plans the next search. Call it after signing lists, since each statement plans an early one.
    pub(crate) fn plan_search(&mut self, at: Duration) {
        self.look_at = Some(at);
    }
}

impl View<'_> {
    /// Lists the versions that are older than their retention time, if there are enough of them.
    pub(crate) fn search(&self, cx: &Context, mine: &Summary, may_sign: bool) -> Round {
        if !may_sign || !self.may_prune(cx, mine) {
            return Round { lists: Vec::new(), next_after: AGAIN_AFTER };
        }
        let least = LEAST_ENTRIES.max(self.replica.count_operations() / SHARE).min(MOST_ENTRIES / 2);
        let list = if self.count_replaced() < least { Vec::new() } else { self.old_versions(cx) };
        let action = |part| Action::Extension { kind: SHORTENING, body: Listed::encode_all(part) };
        let lists =
            if list.len() < least { Vec::new() } else { list.chunks(MAX_LISTED).map(action).collect() };
        Round { lists, next_after: if list.len() > MOST_ENTRIES / 2 { AGAIN_AFTER } else { DAY } }
    }

    /// Whether a connected member passes `test`, or there is no other member.
    fn has_witness(&self, cx: &Context, test: impl Fn(&Link) -> bool) -> bool {
        self.replica.members.is_alone(cx)
            || self.links.values().any(|link| !link.rights.is_empty() && test(link))
    }

    /// Whether this device may prune the history now. Another member must have the versions that
    /// stay. Otherwise the members could remove the last version that they have.
    fn may_prune(&self, cx: &Context, mine: &Summary) -> bool {
        let is_shared = self.has_witness(cx, |link| link.is_in_sync(mine));
        is_shared && room::may_list_versions(self.replica) && self.too_old_to_prune().next().is_none()
    }

    /// Returns the members that ran a version without pruning when they were last connected.
    fn too_old_to_prune(&self) -> impl Iterator<Item = NodeId> {
        let members = self.replica.members.members_without_spare_keys().map(|(who, _)| who);
        members.filter(|who| self.seen.of(who).is_some_and(|seen| !seen.can(ABILITY_SHORTENING)))
    }

    /// Returns about how many operations are not the newest of their path.
    fn count_replaced(&self) -> usize {
        self.replica.count_operations().saturating_sub(self.tree.len() + self.documents.list.count_of_users())
    }

    /// Reads the whole history, and returns the entries of the next round.
    fn old_versions(&self, cx: &Context) -> Vec<Listed> {
        let (retention, odd, mut list) = (retention(self.replica), self.replica.odd_documents(), Vec::new());
        let locations = cx.store.locations(&self.replica.id);
        let mut operations = locations.iter().filter_map(|at| cx.store.operation_at(at)).peekable();
        while let Some(first) = operations.next() {
            // The last match has the longest prefix.
            let days = retention.iter().rfind(|(prefix, _)| prefix.is_prefix_of(&first.path));
            let days = days.map(|(_, days)| *days).filter(|days| *days > 0);
            let document = first.document;
            let is_file = document == document_id(KIND_FILE, &first.path) && !odd.contains(&document);
            let later = std::iter::from_fn(|| operations.next_if(|next| next.document == document));
            let all = std::iter::once(first).chain(later);
            let Some(days) = days.filter(|_| is_file) else {
                all.for_each(drop);
                continue;
            };
            let before = cx.unix_ms().saturating_sub((DAY * days.max(LEAST_DAYS)).as_millis() as u64);
            let before = before.min(self.first_moment.unwrap_or(u64::MAX));
            let versions: Vec<Version> = all.map(|operation| self.version(&operation, before)).collect();
            list.extend(choice::choose(&versions, MOST_ENTRIES - list.len()));
        }
        list
    }

    /// Describes an operation for [`choice`]. It is old if it is dated before `before`.
    fn version(&self, operation: &Signed<Operation>, before: u64) -> Version {
        let id = operation.id();
        let is_old = self.tree.noticed(&id, operation.clock) >> 16 < before
            && self.replica.verdict(&operation.facts(id)) == Verdict::Valid;
        let age = match is_old.then(|| self.replica.open_body(operation)).flatten() {
            Some(Body::File(file)) if file.access().unwrap_or_default() == self.tree.access(&id) => Age::Old,
            Some(Body::File(_)) => Age::Dependent,
            _ => Age::Young,
        };
        let fate = self.replica.prune_list.of(&id);
        Version { id, author: operation.author, deps: operation.deps.clone(), fate, age }
    }

    /// Reports a long history without a retention time, or why the history is not pruned.
    pub(crate) fn notice(&self, cx: &Context) -> Option<String> {
        let is_limited = retention(self.replica).values().any(|days| *days > 0);
        let replaced = self.count_replaced();
        match self.too_old_to_prune().next().map(|who| cx.called(&who)) {
            Some(old) if self.replica.prune_list.gone() > 0 => Some(format!(
                "{old} runs an older cosync, and cannot get files whose history was shortened. Upgrade it."
            )),
            Some(old) if is_limited => Some(format!(
                "The history is not shortened until {old} has connected with a newer cosync, or is revoked."
            )),
            _ if self.replica.members.may_invite(cx).is_err() => None,
            _ if is_limited && !self.has_witness(cx, |link| link.overlap.is_none()) => Some(
                "The history is shortened only while a keeper, or another device that lists all files, is connected."
                    .to_owned(),
            ),
            _ if !is_limited && replaced >= MANY => Some(format!(
                "The history has {replaced} earlier changes, which take disk space on every member. \
                 `cosync policy set retention 90d` removes those of files after 90 days."
            )),
            _ => None,
        }
    }
}

/// Returns the retention times in days, by the path for which they were set. 0 is for ever.
fn retention(replica: &Replica) -> BTreeMap<BlindPath, u32> {
    let policies = replica.members.stated_policies().into_iter();
    policies.filter_map(|(prefix, policy)| Some((prefix, policy.retention_days?))).collect()
}
