//! Removes the chunks of a purged path from keepers (NODE-34).
//!
//! Keepers cannot know which chunks belong to a path. So the device that ordered the purge works in
//! *rounds*:
//!
//! 1. It lists the chunks of the purged versions, and asks the keepers which segments have them.
//! 2. It leaves out the chunks that any version of another path has too.
//! 3. `repacking` stores all other chunks of these segments again.
//! 4. It has the keepers remove the segments.
//!
//! A keeper is *cleared* when a round finds no segment. The device needs all operations for that, but
//! no content.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{ChunkId, Content};
use cs_identity::{BlindPath, NodeId, OpId, Signed, SpaceId};
use cs_keeper::{Answer, Segment};
use cs_proto::wire::{ABILITY_PURGING, Keeping, MAX_NAMES, split_ids};
use cs_store::Operation;

use crate::backup::answers::sound_key;
use crate::backup::client::Client;
use crate::backup::lookup::{Found, Lists, Lookup, ReadChunk, sealed_names};
use crate::backup::repacking::{Doomed, Outcome, Repacking};
use crate::backup::sender::Sender;
use crate::backup::{Keepers, View, purged_segments};
use crate::base::context::{Context, at_the_latest};
use crate::base::fault::Fault;
use crate::files::tree::PathNode;
use crate::replica::{Body, Replica};

/// The key prefix of the chunks of a purged path. The IDs of the space and the order, and the
/// number of the row follow.
const CHUNKS: &[u8] = b"purge/chunks/";
/// The most chunks in a row.
const ROW: usize = 16 << 10;

/// The key prefix of the Unix time since which a keeper names none of these chunks. The IDs of the
/// space, the order and the keeper follow.
const CLEARED: &[u8] = b"purge/cleared/";

/// The key prefix of the number of chunk lists that were not read. The IDs of the space and the order
/// follow.
const UNREAD: &[u8] = b"purge/unread/";

/// The time from an answer to the next step, and the longest time between two steps.
const MOMENT: Duration = Duration::from_millis(1);
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The pause after a round begins at [`LOOK_EVERY`], and doubles up to this time.
const LONGEST_PAUSE: Duration = Duration::from_secs(60 * 60);

/// For this time after an order, a segment that is being sent may have purged chunks.
const IN_FLIGHT_MS: u64 = 2 * 60 * 1000;

/// The state of the removal of purged chunks from keepers.
#[derive(Default)]
pub(super) struct Clearing {
    round: Option<(Order, Step)>,
    /// The orders that need another round.
    pauses: BTreeMap<OpId, Pause>,
    pub(super) at: Option<Duration>,
}

#[derive(Clone, Copy)]
struct Pause {
    length: Duration,
    until: Duration,
    /// Whether the last round had to leave a segment, for the sake of its other chunks.
    is_blocked: bool,
}

enum Step {
    /// Reads the chunk lists of large purged versions, and counts those that it cannot read.
    Listing {
        lists: Lists,
        read: BTreeSet<ChunkId>,
        unread: u64,
    },
    Finding(Lookup),
    /// Reads the chunk lists of the large versions of other paths.
    Sparing(Sparing),
    Emptying(Box<Emptying>),
}

struct Sparing {
    lookup: Lookup,
    purged: BTreeSet<ChunkId>,
    lists: Lists,
    /// The versions in `lists` that no other version has replaced.
    present: BTreeSet<OpId>,
}

struct Emptying {
    doomed: Doomed,
    left: BTreeMap<Segment, Found>,
    repacking: Option<Repacking>,
    /// The segments that had only purged chunks.
    emptied: Vec<Segment>,
    /// Whether a segment has to stay.
    is_blocked: bool,
    /// The keepers that have said what they have of these segments.
    asked: BTreeSet<NodeId>,
}

/// The result of a step.
enum Next {
    Wait(Step),
    Go(Step),
    End { is_blocked: bool },
}

/// What the steps of a round borrow.
struct Work<'a> {
    view: &'a View<'a>,
    client: &'a mut Client,
    sender: &'a mut Sender,
    orders: &'a [Order],
    order: &'a Order,
    has_removed: bool,
}

impl Keepers {
    /// Begins to remove the chunks of a purged path from keepers. The folder is asked for the chunk
    /// lists of large files before it removes these files.
    pub(crate) fn clear(&mut self, cx: &mut Context, view: &View<'_>, order: Order) {
        self.stores.wants_survey = true;
        let versions = purged_versions(cx, view.replica, &order);
        let named = versions.iter().flat_map(|(_, content)| content.refs()).map(|chunk| chunk.id);
        keep_purged_chunks(cx, &view.id, &order.id, named.collect());
        cx.store.put_local(&unread_key(&view.id, &order.id), &u64::MAX.to_le_bytes());
        let mut step = Step::begin(cx, view, &order);
        if let Step::Listing { lists, .. } = &mut step {
            lists.poll(cx.now, &mut self.client);
        }
        (self.clearing.round, self.clearing.at) = (Some((order, step)), Some(cx.now));
    }

    pub(crate) fn is_clearing_due(&self, now: Duration) -> bool {
        self.clearing.at.is_some_and(|at| at <= now)
    }

    /// Continues to clear the keepers for the orders of this device. `orders` are those of all devices.
    pub(crate) fn continue_clearing(&mut self, cx: &mut Context, view: &View<'_>, orders: &[Order]) {
        let Self { clearing, client, uploads, .. } = self;
        let Some((order, mut step)) =
            clearing.round.take().or_else(|| clearing.next_round(cx, view, client, orders))
        else {
            return;
        };
        let mut work =
            Work { view, client, sender: &mut uploads.sender, orders, order: &order, has_removed: false };
        clearing.at = Some(cx.now + LOOK_EVERY);
        let is_blocked = loop {
            match work.step(cx, step) {
                Next::Go(next) => step = next,
                Next::Wait(step) => return clearing.round = Some((order, step)),
                Next::End { is_blocked } => break is_blocked,
            }
        };
        let last = clearing.pauses.get(&order.id).map(|pause| pause.length);
        let length = last.map_or(LOOK_EVERY, |last| LONGEST_PAUSE.min(2 * last));
        clearing.pauses.insert(order.id, Pause { length, until: cx.now + length, is_blocked });
        if work.has_removed {
            self.confirm_again(cx, view);
        }
    }

    /// Returns how far a keeper is with an order of this device, as [`PurgeMember::state`] has it.
    ///
    /// [`PurgeMember::state`]: cs_proto::api::PurgeMember::state
    pub(crate) fn clearing_state(
        &self,
        cx: &Context,
        replica: &Replica,
        order: &OpId,
        keeper: &NodeId,
    ) -> &'static str {
        let (space, hold_ms) = (&replica.id, 1000 * replica.removal_delay.of_keeper(cx, keeper));
        let since_ms = cx.unix_ms().saturating_sub(cx.store.count(&cleared_key(space, order, keeper)));
        match is_cleared(cx, space, order, keeper) {
            true if since_ms < hold_ms => "holding",
            true if cx.store.count(&unread_key(space, order)) > 0 => "partly",
            true => "confirmed",
            false if self.clearing.pauses.get(order).is_some_and(|pause| pause.is_blocked) => "blocked",
            false => "waiting",
        }
    }

    /// Takes a manager's list of purged segments. A keeper removes them.
    pub(crate) fn on_purged_segments(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        from: NodeId,
        list: &[u8],
    ) -> Result<(), Fault> {
        let Some(list) = purged_segments::take(cx, view.replica, view.links, from, list)? else {
            return Ok(());
        };
        self.stop_if_missing(cx, view);
        self.client.run(cx, view, |cx, _| self.store.purge(cx, list.signer, &list.segments));
        Ok(())
    }
}

impl Clearing {
    /// Ends all pauses, since a keeper has connected or has more room.
    pub(super) fn try_again(&mut self, now: Duration) {
        self.pauses.values_mut().for_each(|pause| (pause.length, pause.until) = (LOOK_EVERY, now));
        self.at = Some(now + MOMENT);
    }

    pub(super) fn take_answer(&mut self, now: Duration, client: &mut Client, answer: &Answer) {
        match &mut self.round {
            Some((_, Step::Finding(lookup))) => lookup.take(answer),
            Some((_, Step::Emptying(emptying))) => {
                emptying.repacking.iter_mut().for_each(|repacking| repacking.take(now, client, answer));
            }
            _ => return,
        }
        at_the_latest(&mut self.at, now + MOMENT);
    }

    pub(super) fn take_chunk(&mut self, now: Duration, client: &mut Client, read: &ReadChunk<'_>) {
        if let Some((_, Step::Listing { lists, .. } | Step::Sparing(Sparing { lists, .. }))) = &mut self.round
        {
            lists.take(now, client, read);
            at_the_latest(&mut self.at, now + MOMENT);
        }
    }

    /// Begins a round for an order that a connected keeper has not carried out. Otherwise plans the
    /// next look.
    fn next_round(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        client: &Client,
        orders: &[Order],
    ) -> Option<(Order, Step)> {
        let keepers = client.roster.connected(view.links);
        let is_open = |order: &&Order| {
            let is_unclear = |it: &NodeId| can_purge(view, it) && !is_cleared(cx, &view.id, &order.id, it);
            order.by == cx.me && keepers.iter().any(is_unclear)
        };
        let due_at = |order: &Order| self.pauses.get(&order.id).map_or(cx.now, |pause| pause.until);
        let order = orders.iter().filter(is_open).min_by_key(|order| due_at(order));
        self.at = order.map(due_at);
        order
            .filter(|order| due_at(order) <= cx.now)
            .map(|order| (order.clone(), Step::begin(cx, view, order)))
    }
}

impl Step {
    fn begin(cx: &Context, view: &View<'_>, order: &Order) -> Self {
        let (mut lists, mut is_shortened) = (Lists::default(), false);
        if cx.store.count(&unread_key(&view.id, &order.id)) > 0 {
            for (version, content) in purged_versions(cx, view.replica, order) {
                lists.add(version, &content);
                // The chunks of the versions before it are unknown.
                is_shortened |= view.replica.is_first_left(&version);
            }
        }
        Self::Listing { lists, read: BTreeSet::new(), unread: is_shortened.into() }
    }
}

impl Work<'_> {
    fn step(&mut self, cx: &mut Context, step: Step) -> Next {
        match step {
            Step::Listing { lists, read, unread } => self.list(cx, lists, read, unread),
            Step::Finding(lookup) => self.find(cx, lookup),
            Step::Sparing(sparing) => self.spare(cx, sparing),
            Step::Emptying(emptying) => self.empty(cx, emptying),
        }
    }

    fn list(
        &mut self,
        cx: &mut Context,
        mut lists: Lists,
        mut read: BTreeSet<ChunkId>,
        mut unread: u64,
    ) -> Next {
        let (space, order) = (&self.view.id, &self.order.id);
        for (_, chunks) in lists.poll(cx.now, self.client) {
            unread += u64::from(chunks.is_none());
            read.extend(chunks.into_iter().flatten());
        }
        if !lists.is_empty() {
            return Next::Wait(Step::Listing { lists, read, unread });
        }
        if !read.is_empty() {
            keep_purged_chunks(cx, space, order, read);
        }
        // An earlier round may have read a list, and then removed it.
        let key = unread_key(space, order);
        cx.store.put_local(&key, &unread.min(cx.store.count(&key)).to_le_bytes());
        let names = sealed_names(self.view, &purged_chunks(cx, space, order));
        Next::Go(Step::Finding(Lookup::new(self.client.roster.connected(self.view.links), names)))
    }

    fn find(&mut self, cx: &mut Context, mut lookup: Lookup) -> Next {
        let Self { view, order, .. } = *self;
        if !lookup.advance(cx, view, self.client) {
            return Next::Wait(Step::Finding(lookup));
        }
        lookup.found.retain(|_, found| found.claims.keys().any(|keeper| can_purge(view, keeper)));
        if lookup.found.is_empty() {
            if self.sender.is_idle() || cx.unix_ms().abs_diff(order.unix_ms()) > IN_FLIGHT_MS {
                for keeper in lookup.keepers.iter().filter(|keeper| can_purge(view, keeper)) {
                    cx.store
                        .put_local(&cleared_key(&view.id, &order.id, keeper), &cx.unix_ms().to_le_bytes());
                }
            }
            return Next::End { is_blocked: false };
        }
        if !view.knows_everything(&self.client.roster) {
            // An operation that this device cannot read may name the same chunks.
            return Next::End {
                is_blocked: !view.replica.scope.known.is_whole() || !view.replica.sealed.is_empty(),
            };
        }
        let (purged, lists, present) =
            (purged_chunks(cx, &view.id, &order.id), Lists::default(), BTreeSet::new());
        let mut sparing = Sparing { lookup, purged, lists, present };
        let all = cx.store.locations(&view.id).into_iter().filter_map(|at| cx.store.operation_at(&at));
        for operation in all.filter(|it| !self.orders.iter().any(|order| order.covers(&it.path, it.clock))) {
            let Some(Body::File(file)) = view.replica.open_body(&operation) else { continue };
            file.content.refs().iter().for_each(|chunk| _ = sparing.purged.remove(&chunk.id));
            let is_head = |node: &PathNode| node.heads().iter().any(|head| head.id == operation.id());
            if sparing.lists.add(operation.id(), &file.content)
                && view.tree.node(&file.path).is_some_and(is_head)
            {
                sparing.present.insert(operation.id());
            }
        }
        Next::Go(Step::Sparing(sparing))
    }

    fn spare(&mut self, cx: &mut Context, mut sparing: Sparing) -> Next {
        for (version, chunks) in sparing.lists.poll(cx.now, self.client) {
            // Without its list, a version is of no use on keepers. But one that is away may have it.
            if chunks.is_none()
                && sparing.present.contains(&version)
                && !self.are_all(&sparing.lookup.keepers)
            {
                return Next::End { is_blocked: true };
            }
            chunks.iter().flatten().for_each(|id| _ = sparing.purged.remove(id));
        }
        if !sparing.lists.is_empty() {
            return Next::Wait(Step::Sparing(sparing));
        }
        let Sparing { lookup: Lookup { found: mut left, keepers: asked, .. }, purged, .. } = sparing;
        replace_purged_chunks(cx, &self.view.id, &self.order.id, &purged);
        let names: BTreeSet<[u8; 32]> = sealed_names(self.view, &purged).into_iter().collect();
        left.retain(|_, found| !found.names.is_disjoint(&names));
        let doomed = Doomed { names, segments: left.keys().copied().collect() };
        Next::Go(Step::Emptying(Box::new(Emptying {
            doomed,
            left,
            repacking: None,
            emptied: Vec::new(),
            is_blocked: false,
            asked,
        })))
    }

    fn empty(&mut self, cx: &mut Context, mut emptying: Box<Emptying>) -> Next {
        let Emptying { doomed, left, repacking, emptied, asked, is_blocked } = &mut *emptying;
        let next = || left.pop_first().map(|(segment, found)| Repacking::new(cx.now, segment, found.claims));
        let Some(mut present) = repacking.take().or_else(next) else {
            self.remove(cx, emptied);
            for some in emptied.chunks(MAX_NAMES) {
                purged_segments::announce(cx, self.view.replica, self.view.links, some);
            }
            return Next::End { is_blocked: *is_blocked };
        };
        match present.advance(cx, self.view, self.client, self.sender, doomed) {
            Some(Outcome::Emptied) if present.has_other_chunks(doomed) => {
                // While the old segment exists, a manager may remove the new one as its duplicate.
                self.remove(cx, &[present.segment]);
                if self.can_refill_absent(cx) {
                    purged_segments::announce(cx, self.view.replica, self.view.links, &[present.segment]);
                }
            }
            Some(Outcome::Emptied) => emptied.push(present.segment),
            Some(Outcome::Unreadable) if self.are_all(asked) => emptied.push(present.segment),
            Some(Outcome::Unreadable | Outcome::Failed) => *is_blocked = true,
            None => {
                *repacking = Some(present);
                return Next::Wait(Step::Emptying(emptying));
            }
        }
        Next::Go(Step::Emptying(emptying))
    }

    /// Whether these are all keepers of the space, and all are still connected.
    fn are_all(&self, keepers: &BTreeSet<NodeId>) -> bool {
        let is_here = |it: &NodeId| keepers.contains(it) && self.client.roster.offers().contains_key(it);
        self.view.replica.members.all_keepers().iter().all(is_here)
    }

    /// Whether each keeper that is away will get a repacked segment when it returns. A disk cannot give it one,
    /// since disks take turns. That keeper then keeps the old segment until a round of its own.
    fn can_refill_absent(&self, cx: &Context) -> bool {
        let Self { view, order, .. } = *self;
        let connected = self.client.roster.connected(view.links);
        let is_disk = |keeper: &NodeId| view.links[keeper].is_disk();
        let is_done = |it: &NodeId| connected.contains(it) || is_cleared(cx, &view.id, &order.id, it);
        !connected.iter().all(is_disk) || view.replica.members.all_keepers().iter().all(is_done)
    }

    /// Has the connected keepers remove segments.
    fn remove(&mut self, cx: &mut Context, emptied: &[Segment]) {
        let view = self.view;
        for some in emptied.chunks(MAX_NAMES) {
            for keeper in
                self.client.roster.connected(view.links).into_iter().filter(|it| can_purge(view, it))
            {
                view.send(cx, keeper, Keeping::Purge { segments: some.concat().into() });
            }
            some.iter().for_each(|segment| cx.store.remove_local(&sound_key(&view.id, segment)));
            self.has_removed = true;
        }
    }
}

fn can_purge(view: &View<'_>, keeper: &NodeId) -> bool {
    view.links.get(keeper).is_some_and(|link| link.can(ABILITY_PURGING))
}

/// Returns the versions of files that an order purges.
fn purged_versions(cx: &Context, replica: &Replica, order: &Order) -> Vec<(OpId, Content)> {
    let under = cx.store.operations_under(&replica.id, &order.path);
    let file = |operation: Signed<Operation>| match replica.open_body(&operation)? {
        Body::File(file) => Some((operation.id(), file.content)),
        Body::Json { .. } => None,
    };
    under.filter(|it| order.covers(&it.path, it.clock)).filter_map(file).collect()
}

fn purged_chunks(cx: &Context, space: &SpaceId, order: &OpId) -> BTreeSet<ChunkId> {
    let rows = cx.store.local_prefix(&[CHUNKS, space.as_bytes(), order.as_bytes()].concat());
    rows.iter().flat_map(|(_, ids)| split_ids(ids)).collect()
}

/// Adds chunks to the stored list of those that an order purges.
fn keep_purged_chunks(cx: &mut Context, space: &SpaceId, order: &OpId, mut ids: BTreeSet<ChunkId>) {
    ids.extend(purged_chunks(cx, space, order));
    replace_purged_chunks(cx, space, order, &ids);
}

fn replace_purged_chunks(cx: &mut Context, space: &SpaceId, order: &OpId, ids: &BTreeSet<ChunkId>) {
    let prefix = [CHUNKS, space.as_bytes(), order.as_bytes()].concat();
    cx.store.local_prefix(&prefix).iter().for_each(|(key, _)| cx.store.remove_local(key));
    let ids: Vec<ChunkId> = ids.iter().copied().collect();
    for (row, ids) in ids.chunks(ROW).enumerate() {
        cx.store.put_local(&[&prefix[..], &(row as u32).to_be_bytes()].concat(), &ids.concat());
    }
}

/// Whether a keeper has answered that it has nothing of a purged path.
fn is_cleared(cx: &Context, space: &SpaceId, order: &OpId, keeper: &NodeId) -> bool {
    cx.store.local(&cleared_key(space, order, keeper)).is_some()
}

fn cleared_key(space: &SpaceId, order: &OpId, keeper: &NodeId) -> Vec<u8> {
    [CLEARED, space.as_bytes(), order.as_bytes(), keeper.as_bytes()].concat()
}

fn unread_key(space: &SpaceId, order: &OpId) -> Vec<u8> {
    [UNREAD, space.as_bytes(), order.as_bytes()].concat()
}

/// An order to purge a path.
#[derive(Clone, Debug)]
pub(crate) struct Order {
    pub(crate) id: OpId,
    pub(crate) by: NodeId,
    pub(crate) path: BlindPath,
    /// The hybrid time of the newest version that it purges.
    pub(crate) until: u64,
}

impl Order {
    /// Whether it purges a version of a path.
    pub(crate) fn covers(&self, path: &BlindPath, clock: u64) -> bool {
        clock <= self.until && self.path.is_prefix_of(path)
    }

    pub(crate) fn unix_ms(&self) -> u64 {
        self.until >> 16
    }
}
