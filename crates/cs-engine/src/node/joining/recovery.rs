//! Brings spaces back from their keepers with a recovery key, when all devices are lost (NODE-22).
//!
//! 1. This device dials the keepers that the key or the DHT names, and nodes in the local network.
//! 2. It proves to each connected peer that it has the key, and merges the control statements that
//!    they send. These name further keepers, which it dials too.
//! 3. When nothing new arrives any more, it admits itself with the key. A reader only opens the spaces.
//!
//! The directories of keepers that no longer run may stand in for them (NODE-49).
//!
//! No single answer decides. A keeper may have other spaces, lie, or lack the latest epochs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::control::{ControlGraph, Statement};
use cs_identity::{BlindPath, NodeId, OpId, Rights, Signed, SpaceId};
use cs_proto::api::{Ours, Problem, ProblemCode, RecoverWith, Recoverable, Reply};
use cs_proto::build;
use cs_proto::ticket::{RecoveryKey, RecoveryProof, TypedKey};
use cs_proto::wire::{ABILITY_KEEPING, ABILITY_RECOVERY, Message};
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::backup::{KeeperDisk, is_keeper};
use crate::base::answer::rel_path;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::key::Key;
use crate::base::ports::{CommandId, SessionId};
use crate::files::guest_dirs;
use crate::files::selection::Selection;
use crate::network::contacts;
use crate::node::Node;
use crate::node::joining::entering::Entry;
use crate::node::joining::recovery_keys::{meeting_point, read_label};
use crate::node::joining::{MAX_WELCOME, time_limit};
use crate::node::peers::Peer;
use crate::node::stores::seeking::FoundStore;
use crate::node::succession::verified;
use crate::replica::eras::{era_of, is_in_era, last_in};
use crate::space::guests;

/// How long a recovery waits for further keepers after the last new statement. If it still lacks a
/// space then, it dials again at this interval.
const QUIET: Duration = Duration::from_secs(5);

/// A search for the spaces of a recovery key.
pub(crate) struct Recovery {
    command: CommandId,
    key: RecoveryKey,
    /// The space to restore, and how. `None` to list all spaces.
    wanted: Option<(SpaceId, Entry)>,
    /// The sessions in which the key was shown, with the bytes of statements received in each.
    asked: BTreeMap<SessionId, usize>,
    /// The parts of welcomes that are not complete yet.
    parts: BTreeMap<(SessionId, SpaceId), Vec<ByteVec>>,
    spaces: BTreeMap<SpaceId, Merged>,
    disks: Vec<KeeperDisk>,
    stores: Vec<FoundStore>,
    /// The succession that this device follows in each of its spaces.
    here: BTreeMap<SpaceId, Option<OpId>>,
    /// For how long keepers serve the key although it or they were revoked (NODE-78).
    served: BTreeMap<(SpaceId, NodeId), Duration>,
    /// Whether a keeper that the key names has refused it, or a disk does not know it.
    is_refused: bool,
    /// Whether the addresses in the key were given to the discovery.
    has_addrs: bool,
    quiet_at: Duration,
    deadline: Duration,
}

/// The statements of a space that all peers together have sent.
struct Merged {
    graph: ControlGraph,
    senders: BTreeSet<NodeId>,
    /// Whether the user has named a directory that holds the space.
    is_on_disk: bool,
    rank: Rank,
}

/// The reasons to take an era of a space, the strongest first (NODE-76).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_followed_here: bool,
    /// Whether a keeper that the key names is in it, or a disk that the user names.
    is_vouched: bool,
    has_made_key: bool,
    eras: usize,
}

impl Recovery {
    pub(crate) fn timeout(&self) -> Duration {
        self.quiet_at.min(self.deadline)
    }

    pub(crate) fn meeting_point(&self) -> [u8; 32] {
        meeting_point(&self.key.secret.node_id())
    }

    /// Returns what the recovery is waiting for, for `status`.
    pub(crate) fn waits_for(&self) -> String {
        let senders: BTreeSet<_> = self.spaces.values().flat_map(|space| &space.senders).collect();
        format!("looking for keepers ({} found)", senders.len())
    }

    /// Notes that a keeper serves the key only because of its hold.
    pub(crate) fn note_served(&mut self, space: SpaceId, keeper: NodeId, seconds: u64, is_reader: bool) {
        if is_reader || self.wanted.as_ref().is_some_and(|(wanted, _)| *wanted == space) {
            self.served.insert((space, keeper), Duration::from_secs(seconds));
        }
    }

    /// Whether a statement is the grant by which the maker of the key has admitted it.
    fn makes_key(&self, statement: &Statement) -> bool {
        let is_for_key = statement.action.as_grant().is_some_and(|it| it.holder == self.key.secret.node_id());
        is_for_key && self.key.maker.is_none_or(|maker| maker == statement.author)
    }

    fn names_keeper(&self, peer: &NodeId) -> bool {
        self.key.keepers.iter().any(|(keeper, _)| keeper == peer)
    }

    fn named_spaces(&self) -> impl Iterator<Item = SpaceId> {
        self.key.spaces.iter().map(|(id, _)| *id)
    }

    /// Returns the named spaces without their parts, which older keys name too (NODE-83).
    fn expected_spaces(&self) -> impl Iterator<Item = SpaceId> {
        self.named_spaces().filter(|id| !self.spaces.values().any(|it| guest_dirs::is_part_of(&it.graph, id)))
    }

    /// Returns the name that a space had when the key got it. Keepers do not know names.
    fn name_of(&self, id: &SpaceId) -> String {
        let named = self.key.spaces.iter().find(|(space, name)| space == id && !name.is_empty());
        let later = || super::recovery_keys::read_name(&self.key.secret, id, &self.spaces.get(id)?.graph);
        named
            .map(|(_, name)| name.clone())
            .or_else(later)
            .unwrap_or_else(|| format!("space-{}", &id.to_string()[..6]))
    }

    /// Proves to a peer that this device has the key, once in each session.
    fn show_key(&mut self, cx: &mut Context, id: &NodeId, peer: &Peer) {
        let spaces: Vec<_> = if self.asked.contains_key(&peer.session) {
            return;
        } else if peer.abilities & ABILITY_RECOVERY != 0 {
            vec![None]
        } else if peer.abilities & ABILITY_KEEPING != 0 && self.names_keeper(id) {
            self.named_spaces().map(|space| Some(space.into())).collect()
        } else {
            return;
        };
        self.asked.insert(peer.session, 0);
        let key = &self.key.secret;
        let proof =
            Signed::sign(key, RecoveryProof { key: key.node_id(), device: cx.me, exporter: peer.exporter });
        for space in spaces {
            cx.send(
                peer.session,
                Lane::Control,
                &Message::Recover { space, proof: proof.bytes().to_vec().into() },
            );
        }
    }

    /// Merges the statements of a peer, or else of a disk. Returns whether any of them was new.
    fn merge(&mut self, from: Option<NodeId>, id: SpaceId, statements: &[ByteVec]) -> bool {
        let mut merged = self.spaces.remove(&id).unwrap_or_else(|| Merged {
            graph: ControlGraph::new(id),
            senders: BTreeSet::new(),
            is_on_disk: false,
            rank: Rank::default(),
        });
        let before = (merged.graph.len(), era_of(&merged.graph));
        let statements = verified(&merged.graph, statements);
        if self.key.spaces.is_empty()
            && let Some(whole) = statements.iter().find_map(|it| read_label(&self.key.secret, it))
        {
            self.key = whole;
        }
        let era = last_in(&statements);
        let theirs = ControlGraph::in_era(id, era, statements.clone());
        let rank = Rank {
            is_followed_here: self.here.get(&id) == Some(&era),
            is_vouched: from.is_none_or(|peer| self.names_keeper(&peer)),
            has_made_key: self.key.maker.is_some() && theirs.statements_of_era().any(|it| self.makes_key(it)),
            eras: theirs.eras().count(),
        };
        // Without a reason, this device would follow a succession that nobody has confirmed.
        let has_reason = era.is_none() || rank.is_followed_here || rank.is_vouched || rank.has_made_key;
        if era == before.1 {
            merged.rank = merged.rank.max(rank);
        } else if has_reason && rank > merged.rank && is_in_era(&theirs, era) {
            merged = Merged { graph: theirs, senders: BTreeSet::new(), is_on_disk: false, rank };
        }
        // A wrong statement does not spoil those of other peers.
        statements.into_iter().for_each(|statement| _ = merged.graph.insert(statement));
        // A stranger can admit the key to a space of its own, to read what the user then puts
        // there.
        let is_by_maker =
            merged.graph.eras().next().is_some_and(|genesis| Some(genesis.author) == self.key.maker);
        if !is_by_maker && self.named_spaces().all(|named| named != id) {
            return false;
        }
        let is_new = (merged.graph.len(), era_of(&merged.graph)) != before;
        merged.senders.extend(from);
        merged.is_on_disk |= from.is_none();
        self.spaces.insert(id, merged);
        is_new
    }

    fn take_disk(&mut self, cx: &Context, disk: KeeperDisk) {
        if self.wanted.as_ref().is_some_and(|(id, _)| *id != disk.space) {
            return;
        }
        self.merge(None, disk.space, &disk.history.statements);
        self.is_refused |= !self.has_found(cx, &disk.space);
        if self.wanted.is_some() || cx.is_reader {
            self.disks.push(disk);
            // A keeper that still runs may know more.
            self.quiet_at = cx.now + QUIET;
        }
    }

    fn take_stores(&mut self, cx: &Context, stores: Vec<FoundStore>) {
        // The secret alone learns its spaces from the label in any of them, so all are merged twice.
        stores.iter().chain(&stores).for_each(|it| _ = self.merge(None, it.area.space, &it.statements));
        self.is_refused |= stores.iter().any(|it| !self.has_found(cx, &it.area.space));
        if !stores.is_empty()
            && self.keepers().iter().any(|keeper| stores.iter().all(|it| it.area.keeper() != *keeper))
        {
            self.quiet_at = cx.now + QUIET;
        }
        self.stores = stores;
    }

    /// Returns the keepers that the key or the statements name.
    fn keepers(&self) -> BTreeSet<NodeId> {
        let members = self.spaces.values().flat_map(|space| space.graph.members());
        let found = members.filter(|(_, rights)| is_keeper(*rights)).map(|(keeper, _)| keeper);
        found.chain(self.key.keepers.iter().map(|(keeper, _)| *keeper)).collect()
    }

    /// Whether the key manages a space, and a disk has it or one of its present members has answered.
    fn has_found(&self, cx: &Context, id: &SpaceId) -> bool {
        self.spaces.get(id).is_some_and(|Merged { graph, senders, is_on_disk, .. }| {
            let has =
                |who: &NodeId, right| graph.rights(who, &BlindPath::root(), cx.unix_ms()).contains(right);
            // A former root can admit the key to the era that it still rules.
            let is_genuine =
                self.named_spaces().all(|it| it != *id) || graph.statements().any(|it| self.makes_key(it));
            let is_member = |who: &NodeId| has(who, Rights::RELAY) || self.is_served_by(graph, who);
            // Whoever has the disk and the key can decrypt the same with another program.
            let is_readable = cx.is_reader && *is_on_disk && graph.statements().any(|it| self.makes_key(it));
            (is_readable || has(&self.key.secret.node_id(), Rights::MANAGE))
                && is_genuine
                && (*is_on_disk || senders.iter().any(is_member))
        })
    }

    /// Whether a peer that was admitted as a keeper serves the key because of its hold.
    fn is_served_by(&self, graph: &ControlGraph, peer: &NodeId) -> bool {
        let mut grants = graph.statements().filter_map(|it| it.action.as_grant());
        self.served.contains_key(&(graph.space(), *peer))
            && grants.any(|it| it.holder == *peer && is_keeper(it.rights))
    }

    fn is_complete(&self, cx: &Context) -> bool {
        match &self.wanted {
            Some((id, _)) => self.has_found(cx, id),
            None => !self.key.spaces.is_empty() && self.expected_spaces().all(|id| self.has_found(cx, &id)),
        }
    }

    /// Returns the statements of a space that was found, and adds the rest that is known of it to an entry.
    fn entry(&mut self, id: &SpaceId, entry: Entry) -> (Vec<ByteVec>, Entry) {
        let graph = &self.spaces[id].graph;
        let served =
            self.served.iter().filter(|((space, keeper), _)| space == id && self.is_served_by(graph, keeper));
        let served = served.map(|((_, keeper), left)| (*keeper, *left)).collect();
        let disks = self.disks.extract_if(.., |disk| disk.space == *id).collect();
        let statements = graph.statements().map(|it| it.bytes().to_vec().into()).collect();
        let stores = self.stores.extract_if(.., |store| store.area.space == *id).collect();
        (statements, Entry { name: self.name_of(id), served, disks, stores, ..entry })
    }

    /// Returns the peers from which a reader takes a space. Devices stand in only if no keeper is there,
    /// so that a drill tests the backup.
    fn sources(&self, id: &SpaceId) -> BTreeSet<NodeId> {
        let Merged { graph, senders, is_on_disk, .. } = &self.spaces[id];
        let keeps = |peer: &NodeId| {
            graph
                .statements()
                .filter_map(|it| it.action.as_grant())
                .any(|it| it.holder == *peer && is_keeper(it.rights))
        };
        let has_backup = *is_on_disk || senders.iter().any(keeps);
        senders.iter().copied().filter(|peer| !has_backup || keeps(peer)).collect()
    }

    fn failure(&self) -> Problem {
        if self.is_refused {
            return Problem::new(
                ProblemCode::BadInvitation,
                "This key does not open the space any more: it was revoked, or the space is kept elsewhere.",
                "Use the newest key, or an older one for a disk that was away. A device that still has the space \
                 can also invite this one.",
            );
        }
        Problem::new(
            ProblemCode::Unreachable,
            "None of the machines that keep the space can be reached.",
            "Start one of them, or name it with `--bootstrap ID@HOST:PORT`, or a disk or bucket with `--from`. Then try \
             again: the key remains valid.",
        )
    }
}

impl Node {
    /// Begins to restore a space, or to list the spaces of a key.
    pub(crate) fn recover_space(
        &mut self,
        command: CommandId,
        asked: RecoverWith,
        stores: Vec<FoundStore>,
    ) -> Result<(), Problem> {
        let disks = asked.from.iter().map(|dir| KeeperDisk::open(&mut self.cx, Path::new(dir)));
        let disks: Vec<KeeperDisk> = disks.collect::<Result<_, _>>()?;
        if asked.space.is_empty() && disks.len() + stores.len() > 0 {
            return self.begin_recovery(command, &asked.key, None, (disks, stores), asked.limit_s);
        }
        let id: SpaceId = asked.space.parse().map_err(|_| {
            let hint = "The request `recoverable` lists the spaces of a key.";
            Problem::new(ProblemCode::NotFound, "This is not the full ID of a space.", hint)
        })?;
        let folder = asked.folder.map(PathBuf::from);
        let new = folder.as_ref().filter(|dir| self.spaces.folder_of(&id) != Some(dir));
        if let Some(problem) = new.and_then(|dir| guests::overlap(&self.cx, &self.spaces, dir)) {
            return Err(problem);
        }
        let only: Vec<RelPath> = asked.only.into_iter().map(rel_path).collect::<Result<_, _>>()?;
        let parts = if only.is_empty() { Selection::default() } else { Selection::only(&only) };
        let entry = Entry { folder: folder.map(|dir| (dir, Ours::default())), parts, ..Entry::default() };
        self.begin_recovery(command, &asked.key, Some((id, entry)), (disks, stores), asked.limit_s)
    }

    /// Begins to look for the keepers of a key.
    pub(crate) fn begin_recovery(
        &mut self,
        command: CommandId,
        key: &str,
        wanted: Option<(SpaceId, Entry)>,
        (disks, stores): (Vec<KeeperDisk>, Vec<FoundStore>),
        limit_s: Option<u64>,
    ) -> Result<(), Problem> {
        let TypedKey { key, .. } = key.parse().map_err(|error| {
            let hint = "Compare it with what `cosync device recovery-key` printed.";
            Problem::new(ProblemCode::BadInvitation, format!("This is not a recovery key: {error}."), hint)
        })?;
        let mut recovery = Recovery {
            command,
            key,
            wanted,
            asked: BTreeMap::new(),
            parts: BTreeMap::new(),
            spaces: BTreeMap::new(),
            disks: Vec::new(),
            stores: Vec::new(),
            here: self.spaces.values().map(|it| (it.id, it.replica.eras.followed())).collect(),
            served: BTreeMap::new(),
            is_refused: false,
            has_addrs: false,
            quiet_at: self.cx.now,
            deadline: self.cx.now + time_limit(limit_s),
        };
        disks.into_iter().for_each(|disk| recovery.take_disk(&self.cx, disk));
        recovery.take_stores(&self.cx, stores);
        self.recoveries.push(recovery);
        self.discovery.codes_changed(self.cx.now);
        self.dial_keepers();
        self.show_recovery_keys();
        Ok(())
    }

    /// Shows the keys to all peers, except those whose answer a join would take for its own.
    pub(crate) fn show_recovery_keys(&mut self) {
        for recovery in &mut self.recoveries {
            let free = self.peers.iter().filter(|(id, _)| !self.joins.iter().any(|join| join.concerns(id)));
            free.for_each(|(id, peer)| recovery.show_key(&mut self.cx, id, peer));
        }
    }

    fn dial_keepers(&mut self) {
        let mut keepers: BTreeSet<NodeId> = self.recoveries.iter().flat_map(Recovery::keepers).collect();
        for Recovery { key, has_addrs, .. } in self.recoveries.iter_mut().filter(|it| !it.has_addrs) {
            // The secret alone names nobody, until a label is read. A bootstrap node may be a keeper.
            *has_addrs = !key.spaces.is_empty();
            let named = if *has_addrs { key.keepers.clone() } else { self.discovery.bootstrap_nodes() };
            self.discovery
                .recover_through(&mut self.cx, contacts::named(key.keepers.iter().chain(&key.bootstrap)));
            named.iter().for_each(|(keeper, addr)| self.discovery.learn(&mut self.cx, *keeper, &[*addr]));
            keepers.extend(named.iter().map(|(keeper, _)| keeper));
        }
        for keeper in keepers {
            if keeper != self.cx.me && !self.peers.contains_key(&keeper) {
                self.dial_for_recovery(keeper, &self.discovery.addrs_of(&keeper));
                self.discovery.look_up(&mut self.cx, keeper);
            }
        }
    }

    /// Dials a peer that may be a keeper, if a recovery is running.
    pub(crate) fn dial_for_recovery(&mut self, peer: NodeId, addrs: &[SocketAddr]) {
        if !self.recoveries.is_empty() && !self.peers.contains_key(&peer) && !addrs.is_empty() {
            self.discovery.dial(&mut self.cx, peer, addrs.to_vec());
        }
    }

    /// Takes a part of a welcome that answers a recovery key.
    pub(crate) fn take_recovered(
        &mut self,
        from: NodeId,
        id: SpaceId,
        statements: Vec<ByteVec>,
        has_more: bool,
    ) -> Result<(), Fault> {
        let Some(peer) = self.peers.get(&from) else { return Ok(()) };
        let mut has_news = false;
        for recovery in &mut self.recoveries {
            let Some(bytes) = recovery.asked.get_mut(&peer.session) else { continue };
            *bytes += statements.iter().map(|it| size_of::<ByteVec>() + it.len()).sum::<usize>();
            if *bytes > MAX_WELCOME {
                return Err(Fault::Flood);
            }
            if statements.is_empty() || recovery.wanted.as_ref().is_some_and(|(wanted, _)| *wanted != id) {
                continue;
            }
            recovery.parts.entry((peer.session, id)).or_default().extend(statements.iter().cloned());
            let whole = (!has_more).then(|| recovery.parts.remove(&(peer.session, id))).flatten();
            if whole.is_none_or(|whole| recovery.merge(Some(from), id, &whole)) {
                (recovery.quiet_at, has_news) = (self.cx.now + QUIET, true);
            }
        }
        if has_news {
            self.dial_keepers();
        }
        Ok(())
    }

    pub(crate) fn recovery_refused(&mut self, by: &NodeId) {
        self.recoveries.iter_mut().for_each(|recovery| recovery.is_refused |= recovery.names_keeper(by));
    }

    pub(crate) fn on_recovery_timeout(&mut self) {
        let now = self.cx.now;
        while let Some(at) = self.recoveries.iter().position(|recovery| recovery.timeout() <= now) {
            let recovery = &mut self.recoveries[at];
            if recovery.deadline <= now || recovery.is_complete(&self.cx) {
                let recovery = self.recoveries.remove(at);
                self.end_recovery(recovery);
            } else {
                recovery.quiet_at = now + QUIET;
                self.dial_keepers();
                self.show_recovery_keys();
            }
        }
    }

    fn end_recovery(&mut self, mut recovery: Recovery) {
        let found = recovery.spaces.keys().filter(|id| recovery.has_found(&self.cx, id));
        let found: BTreeSet<SpaceId> = found.copied().collect();
        let result = match recovery.wanted.take() {
            _ if found.is_empty() => Err(recovery.failure()),
            Some((id, entry)) => {
                let key = Some(Key::new(recovery.key.secret.clone()));
                let (statements, entry) = recovery.entry(&id, Entry { key, ..entry });
                self.enter(recovery.command, id, &statements, entry);
                return;
            }
            None => {
                for id in found.iter().filter(|_| self.cx.is_reader).collect::<Vec<_>>() {
                    let sources = Some(recovery.sources(id));
                    let (statements, entry) = recovery.entry(id, Entry { sources, ..Entry::default() });
                    if let Err(problem) = self.add_space(*id, &statements, entry) {
                        return self.cx.outbox.answer(recovery.command, Err(problem));
                    }
                }
                let all: BTreeSet<SpaceId> = recovery.expected_spaces().chain(found.clone()).collect();
                let row = |id: &SpaceId| {
                    build!(Recoverable {
                        space: id.to_string(),
                        name: recovery.name_of(id),
                        found: found.contains(id),
                        folder: self.spaces.folder_of(id).map(|dir| dir.display().to_string()),
                    })
                };
                Ok(Reply::Recoverable { spaces: all.iter().map(row).collect() })
            }
        };
        self.cx.outbox.answer(recovery.command, result);
    }
}
