//! Removes a path with its history from all devices and keepers (NODE-34).
//!
//! 1. A manager deletes the path and signs an *order*. All members pass it on and store it, so it
//!    also reaches devices that return later.
//! 2. Each device waits until it has all operations of a connected member, and the deletion is in
//!    its folder. Then the folder removes its old versions of the path, whatever their age, and
//!    `restore` no longer offers them. The device signs a confirmation, which is passed on too.
//! 3. The manager's device clears the keepers ([`clearing`](crate::backup)).
//!
//! The operations stay, since nothing can be removed from a signed log. They have sealed names,
//! sizes and hashes, and no content of files. The content of JSON documents is in operations, so a
//! document cannot be purged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Content, RelPath};
use cs_identity::{BlindPath, NodeId, OpId, Rights, Signed, SpaceId};
use cs_proto::api::{Condition, ConditionKind};
use cs_proto::wire::{ABILITY_PURGING, MAX_NOTES, Message, PurgeNote, PurgeSays};
use cs_proto::{api, build};
use cs_store::Operation;
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::backup::{Order, purged_segments};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::{named, show};
use crate::files::FolderState;
use crate::files::tree::{Head, PathNode, Tree};
use crate::replica::replication::link::{Links, Summary};
use crate::replica::{Body, Replica};

/// The key prefix of notes (orders and confirmations) in the store. The IDs of the space and the
/// note follow.
const NOTE: &[u8] = b"purge/note/";

/// The most other paths that are named for a purge.
pub(crate) const NAMED_MAX: usize = 20;

/// How often a device checks whether it can carry out an order.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The orders and confirmations of a space.
#[derive(Debug, Default)]
pub(crate) struct Purging {
    notes: BTreeMap<OpId, Signed<PurgeNote>>,
    /// The paths whose old versions the folder is removing, with their orders.
    removing: BTreeMap<RelPath, BTreeSet<OpId>>,
    /// The files with a version that the manager had not seen, and for which an order waits.
    changed: BTreeSet<RelPath>,
    look_at: Option<Duration>,
}

/// The parts of a space that purging reads.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
    pub(crate) links: &'a Links,
}

/// The facts about this device that decide whether it can carry out an order.
pub(crate) struct Device<'a> {
    pub(crate) summary: Summary,
    pub(crate) folder: &'a FolderState,
    pub(crate) is_keeper: bool,
}

/// The work that an order leaves to the space.
pub(crate) enum Action {
    /// Let the deletion of a path pass the guard against mass deletions.
    AcceptDeletion(RelPath),
    /// Have the folder remove the old versions of a path, then call [`Purging::note_purged`].
    Purge(RelPath),
    /// Bring the folder up to date.
    Settle,
}

impl Purging {
    /// Whether the folder was asked to remove the old versions of a path.
    pub(crate) fn is_removing(&self, path: &RelPath) -> bool {
        self.removing.contains_key(path)
    }

    pub(crate) fn orders(&self) -> impl Iterator<Item = Order> {
        let order = |(id, note): (&OpId, &Signed<PurgeNote>)| match &note.says {
            PurgeSays::Order { path, until } => {
                Some(Order { id: *id, by: note.signer, path: path.clone(), until: *until })
            }
            PurgeSays::Done { .. } => None,
        };
        self.notes.iter().filter_map(order)
    }

    fn is_done(&self, by: &NodeId, order: &OpId) -> bool {
        let done = PurgeSays::Done { order: *order };
        self.notes.values().any(|note| note.signer == *by && note.says == done)
    }

    /// Whether a version of a path was purged.
    pub(crate) fn covers(&self, path: &BlindPath, clock: u64) -> bool {
        self.orders().any(|order| order.covers(path, clock))
    }

    /// Whether the newest version of a path is a deletion, up to which it was purged.
    pub(crate) fn has_deleted(&self, replica: &Replica, tree: &Tree, path: &RelPath) -> bool {
        let is_purged =
            |it: &Head| it.content == Content::Deleted && self.covers(&replica.prefix_of(path), it.clock);
        !self.notes.is_empty() && tree.node(path).and_then(PathNode::winner).is_some_and(is_purged)
    }

    /// Names the files for which a purge waits on this device.
    pub(crate) fn notice(&self) -> Option<Condition> {
        let paths = Vec::from_iter(&self.changed);
        let text =
            format!("A purge waits, since a device that did not know of it has changed {}.", named(&paths));
        let remedy = "`cosync purge PATH` on a managing device removes that too. To keep it, save it again, or \
                      decide its conflict.";
        (!paths.is_empty()).then(|| Condition::new(ConditionKind::PurgeWaits, text).with_remedy(remedy))
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.look_at
    }

    /// Loads the notes of earlier runs.
    pub(crate) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let rows = cx.store.local_prefix(&[NOTE, space.as_bytes()].concat());
        let notes = rows.iter().filter_map(|(_, bytes)| Signed::<PurgeNote>::from_bytes(bytes).ok());
        self.notes = notes.map(|note| (note.id(), note)).collect();
        self.look_at = Some(cx.now);
    }

    /// Forgets the orders of devices that a succession has shut out (NODE-75).
    pub(crate) fn forget_orders_of(&mut self, cx: &mut Context, space: &SpaceId, lost: &[NodeId]) {
        for order in Vec::from_iter(self.orders().filter(|order| lost.contains(&order.by))) {
            self.notes.remove(&order.id);
            cx.store.remove_local(&[NOTE, space.as_bytes(), order.id.as_bytes()].concat());
        }
    }

    /// Returns the blinded path for a new order. `None` if an earlier one covers everything there.
    pub(crate) fn check_order(
        &self,
        cx: &Context,
        view: &View<'_>,
        path: &RelPath,
    ) -> Result<Option<BlindPath>, Fault> {
        let blind = view.replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        if !view.replica.members.graph.rights(&cx.me, &blind, cx.unix_ms()).contains(Rights::MANAGE) {
            return Err(Fault::Forbidden);
        }
        let is_covered = view.tree.below(path).all(|(_, node)| {
            node.is_gone() && node.winner().is_none_or(|last| self.covers(&blind, last.clock))
        });
        Ok((!is_covered).then_some(blind))
    }

    /// Orders all devices to remove the old versions of a deleted path. Returns the order.
    pub(crate) fn order(&mut self, cx: &mut Context, view: &View<'_>, path: BlindPath) -> Order {
        let until = cx.tick();
        self.look_at = Some(cx.now);
        let id = self.sign_note(cx, view, PurgeSays::Order { path: path.clone(), until });
        Order { id, by: cx.me, path, until }
    }

    /// Returns the other paths that have or had the same content as this path, and are not purged.
    /// Reads all operations.
    pub(crate) fn other_places(&self, cx: &Context, view: &View<'_>, path: &RelPath) -> BTreeSet<RelPath> {
        let file = |operation: Signed<Operation>| match view.replica.open_body(&operation)? {
            Body::File(file) if file.content.size() > 0 => Some((file.content.refs().to_vec(), file.path)),
            _ => None,
        };
        let own = cx.store.operations_under(&view.replica.id, &view.replica.prefix_of(path));
        let purged: BTreeMap<_, _> = own.filter_map(file).collect();
        let all =
            cx.store.locations(&view.replica.id).into_iter().filter_map(|at| cx.store.operation_at(&at));
        let others = all.filter(|it| !self.covers(&it.path, it.clock)).filter_map(file);
        others.filter(|(chunks, _)| purged.contains_key(chunks)).map(|(_, path)| path).collect()
    }

    fn sign_note(&mut self, cx: &mut Context, view: &View<'_>, says: PurgeSays) -> OpId {
        let note = cx.key.sign(PurgeNote { space: view.replica.id, signer: cx.me, says });
        let id = note.id();
        self.keep_note(cx, view, note, None);
        id
    }

    /// Stores a note, and sends it to all peers except the one that it came from.
    fn keep_note(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        note: Signed<PurgeNote>,
        from: Option<NodeId>,
    ) {
        let key = [NOTE, view.replica.id.as_bytes(), note.id().as_bytes()].concat();
        cx.store.put_local(&key, note.bytes());
        let peers: Vec<NodeId> = view.links.keys().filter(|peer| Some(**peer) != from).copied().collect();
        for peer in peers {
            view.send_notes(cx, peer, vec![note.bytes().to_vec().into()]);
        }
        self.notes.insert(note.id(), note);
    }

    /// Sends all notes to a peer that has connected. Orders come before their confirmations.
    pub(crate) fn greet(&self, cx: &mut Context, view: &View<'_>, peer: NodeId) {
        let is_order = |note: &&Signed<PurgeNote>| matches!(note.says, PurgeSays::Order { .. });
        let (orders, done): (Vec<_>, Vec<_>) = self.notes.values().partition(is_order);
        let notes: Vec<ByteVec> =
            orders.into_iter().chain(done).map(|note| note.bytes().to_vec().into()).collect();
        notes.chunks(MAX_NOTES).for_each(|some| view.send_notes(cx, peer, some.to_vec()));
        purged_segments::greet(cx, view.replica, view.links, peer);
    }

    /// Takes notes from a peer. Accepts orders only from managers, and only one confirmation per
    /// member and order. So other members cannot fill the store.
    pub(crate) fn take_notes(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        from: NodeId,
        notes: &[ByteVec],
    ) -> Result<(), Fault> {
        for bytes in notes {
            let note = Signed::<PurgeNote>::from_bytes(bytes).map_err(|_| Fault::Malformed)?;
            if note.space != view.replica.id {
                return Err(Fault::OtherSpace);
            }
            let counts = match &note.says {
                PurgeSays::Order { path, .. } => view
                    .replica
                    .members
                    .graph
                    .rights(&note.signer, path, cx.unix_ms())
                    .contains(Rights::MANAGE),
                PurgeSays::Done { order } => {
                    self.orders().any(|known| known.id == *order)
                        && !self.is_done(&note.signer, order)
                        && !view.replica.members.rights_of(cx, &note.signer).is_empty()
                }
            };
            if counts && !self.notes.contains_key(&note.id()) {
                self.keep_note(cx, view, note, Some(from));
                self.look_at = Some(cx.now);
            }
        }
        Ok(())
    }

    /// Carries out the orders that this device has not confirmed, as far as possible now. A keeper
    /// has no folder, and is cleared by the manager's device.
    pub(crate) fn carry_out(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        device: &Device<'_>,
    ) -> Vec<Action> {
        self.look_at = None;
        self.changed.clear();
        let is_open = |order: &Order| !self.is_done(&cx.me, &order.id);
        let open: Vec<Order> = self.orders().filter(is_open).collect();
        if open.is_empty() || view.replica.keys.is_empty() || device.is_keeper {
            return Vec::new();
        }
        self.look_at = Some(cx.now + LOOK_EVERY);
        let mut actions = Vec::new();
        let is_level = view.links.values().any(|link| link.is_in_sync(&device.summary));
        for order in open {
            // Without all operations, the content could still come after the confirmation.
            if !is_level && order.by != cx.me {
                continue;
            }
            let path = view.path_of(&order.path);
            let mut is_gone = true;
            for (below, node) in path.iter().flat_map(|path| view.tree.below(path)) {
                let winner = node.winner();
                // The only copy of a losing side may be among the old versions.
                let is_changed = winner.is_some_and(|last| !node.is_gone() && last.clock <= order.until)
                    || node.losers().any(|side| side.author == cx.me);
                is_gone &= node.is_settled() && !is_changed;
                self.changed.extend((is_changed && is_level).then(|| below.clone()));
                if !node.is_settled() && winner.is_some_and(|last| last.content == Content::Deleted) {
                    // A manager has decided, so such a deletion is not held back.
                    actions.push(Action::AcceptDeletion(below.clone()));
                }
            }
            match (path, device.folder) {
                (None, _) | (_, FolderState::None) => {
                    _ = self.sign_note(cx, view, PurgeSays::Done { order: order.id })
                }
                (Some(path), FolderState::Ready) if is_gone => {
                    self.removing.entry(path.clone()).or_default().insert(order.id);
                    actions.push(Action::Purge(path));
                }
                _ => {}
            }
        }
        actions.push(Action::Settle);
        actions
    }

    /// Confirms the orders about a path whose old versions the folder has removed.
    pub(crate) fn note_purged(&mut self, cx: &mut Context, view: &View<'_>, path: &RelPath) {
        for order in self.removing.remove(path).unwrap_or_default() {
            if !self.is_done(&cx.me, &order) {
                self.sign_note(cx, view, PurgeSays::Done { order });
            }
        }
    }

    /// Lists the orders, the newest first, each with the members that have carried it out.
    pub(crate) fn list(
        &self,
        cx: &Context,
        view: &View<'_>,
        state_of_keeper: impl Fn(&OpId, &NodeId) -> &'static str,
    ) -> Vec<api::Purge> {
        let recovery_keys = view.replica.members.recovery_keys();
        let purge = |order: &Order| {
            let member = |(node, rights): (NodeId, Rights)| {
                let link = view.links.get(&node);
                let is_keeper = !rights.contains(Rights::READ);
                let state = match is_keeper {
                    true => state_of_keeper(&order.id, &node),
                    false if self.is_done(&node, &order.id) => "confirmed",
                    false => "waiting",
                };
                let is_unable = state != "confirmed" && link.is_some_and(|link| !link.can(ABILITY_PURGING));
                let state = if is_unable { "unable" } else { state };
                build!(api::PurgeMember {
                    node: node.to_string(),
                    name: cx.name_of(&node),
                    is_keeper,
                    connected: link.is_some() || node == cx.me,
                    state: state.to_owned(),
                    hold_s: Some(view.replica.removal_delay.of_keeper(cx, &node))
                        .filter(|hold_s| *hold_s > 0),
                })
            };
            // Only the device that gave the order knows which keepers are cleared.
            let is_listed = |(node, rights): &(NodeId, Rights)| {
                !recovery_keys.contains(node) && (rights.contains(Rights::READ) || order.by == cx.me)
            };
            let members = view.replica.members.members_without_spare_keys().filter(is_listed);
            let path = view.path_of(&order.path);
            let survivors = path.iter().flat_map(|top| view.survivors(cx, order, top));
            build!(api::Purge {
                path: path.as_ref().map_or_else(String::new, show),
                unix_ms: order.unix_ms(),
                members: members.map(member).collect(),
                also_at: survivors.take(NAMED_MAX).map(|it| show(&it)).collect(),
            })
        };
        let mut orders: Vec<Order> = self.orders().collect();
        orders.sort_by_key(|order| std::cmp::Reverse(order.until));
        orders.iter().map(purge).collect()
    }
}

impl View<'_> {
    fn send_notes(&self, cx: &mut Context, peer: NodeId, notes: Vec<ByteVec>) {
        let Some(link) = self.links.get(&peer) else { return };
        if link.can(ABILITY_PURGING) && !link.rights.is_empty() && !notes.is_empty() {
            self.links.send(
                cx,
                peer,
                Lane::Normal,
                &Message::Purging { space: self.replica.id.into(), notes },
            );
        }
    }

    /// Returns the files that have outlived a purge of `top`: those that a device has changed meanwhile, and those
    /// with a purged content under any name.
    fn survivors(&self, cx: &Context, order: &Order, top: &RelPath) -> Vec<RelPath> {
        let chunks = |operation: Signed<Operation>| match self.replica.open_body(&operation)? {
            Body::File(file) if file.content.size() > 0 => Some(file.content.refs().to_vec()),
            _ => None,
        };
        let versions = cx.store.operations_under(&self.replica.id, &order.path);
        let purged = BTreeSet::from_iter(versions.filter(|it| it.clock <= order.until).filter_map(chunks));
        let is_purge = |it: &Head| it.content == Content::Deleted && it.clock <= order.until;
        let survives = |path: &RelPath, node: &PathNode| {
            top.holds(path) && !node.is_gone() && !node.is_dir() && node.heads().iter().any(is_purge)
                || node.heads().iter().any(|it| purged.contains(it.content.refs()))
        };
        self.tree.iter().filter(|(path, node)| survives(path, node)).map(|(path, _)| path).collect()
    }

    /// Returns the plain form of a blinded path, if this device knows any file there.
    fn path_of(&self, blind: &BlindPath) -> Option<RelPath> {
        let (path, _) = self.tree.iter().find(|(path, _)| {
            self.replica.keys.blind(path).and_then(Result::ok).is_some_and(|below| blind.is_prefix_of(&below))
        })?;
        let is_it = |above: &RelPath| above.components().count() == blind.depth();
        if is_it(&path) { Some(path) } else { path.ancestors().find(is_it) }
    }
}
