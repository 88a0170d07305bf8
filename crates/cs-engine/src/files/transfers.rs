//! Fetches the content of the paths that are being applied, from devices and keepers (NODE-5,
//! NODE-35).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{ChunkId, RelPath};
use cs_identity::{NodeId, OpId, Rights};

use crate::base::context::Context;
use crate::base::event::Event;
use crate::files::fetch::{Asks, Fetch, allowed_window};
use crate::files::groups::Groups;
use crate::files::paths::{Flag, Paths};
use crate::files::serving::swarms;
use crate::files::tree::Tree;
use crate::replica::replication::Links;
use crate::replica::replication::link::Link;

#[derive(Debug, Default)]
pub(crate) struct Transfers {
    /// Merges and keepers use it too, so that all share the window of a peer.
    pub(crate) fetch: Fetch,
    /// Peers that sent wrong bytes for a chunk. They are not asked again in this session.
    distrusted: BTreeSet<NodeId>,
    pub(super) is_ask_due: bool,
    bytes_received: u64,
}

impl Transfers {
    /// Returns the requests for the chunks that are wanted. All `keepers` count as one peer. `None`
    /// while no content may be received.
    pub(crate) fn assign(
        &mut self,
        cx: &mut Context,
        links: &Links,
        keepers: Option<(NodeId, u64)>,
    ) -> Option<Asks> {
        self.is_ask_due = false;
        if cx.receiving.all == Some(0) {
            return None;
        }
        let may_serve = |(peer, link): &(&NodeId, &Link)| {
            link.rights.contains(Rights::READ) && !self.distrusted.contains(*peer)
        };
        let peers: Vec<NodeId> = links
            .iter()
            .filter(may_serve)
            .map(|(peer, _)| *peer)
            .chain(keepers.map(|(all, _)| all))
            .collect();
        self.fetch.holders.seed_with(|| cx.random());
        self.fetch.near = links.iter().filter(|(_, link)| link.is_near).map(|(peer, _)| *peer).collect();
        let elders = self.fetch.near.range(..cx.me).filter(|peer| swarms(&links[*peer]));
        self.fetch.elders = elders.copied().collect();
        // Keepers answer in bursts, which say little about the paths to them.
        let needed = |peer: &NodeId| match keepers {
            Some((all, window)) if all == *peer => window,
            _ => self.fetch.window_of(peer),
        };
        let windows: BTreeMap<NodeId, u64> = peers
            .iter()
            .map(|peer| (*peer, needed(peer).min(allowed_window(&cx.receiving, peer, peers.len()))))
            .collect();
        Some(self.fetch.assign_within(cx.now, &peers, |peer| windows[peer]))
    }

    /// Whether peers are asked for chunks after the inputs that are ready. One request then serves
    /// all of these inputs.
    pub(crate) fn is_ask_due(&self) -> bool {
        self.is_ask_due
    }

    /// Plans more requests if a window has room.
    pub(crate) fn ask_soon(&mut self) {
        self.is_ask_due |= self.fetch.is_worth_asking();
    }

    /// Plans more requests and offers.
    pub(crate) fn offer_soon(&mut self) {
        self.is_ask_due = true;
    }

    /// Notes a chunk that arrived. Returns `false` if nobody asked for it.
    pub(crate) fn arrived(&mut self, now: Duration, from: NodeId, id: &ChunkId, bytes: u64) -> bool {
        let is_wanted = self.fetch.arrived(now, from, id);
        if is_wanted {
            self.bytes_received += bytes;
        }
        is_wanted
    }

    pub(crate) fn bytes_received(&self) -> u64 {
        self.bytes_received
    }

    /// Wants the content again that no device had.
    pub(crate) fn retry(&mut self, paths: &mut Paths) {
        paths.edit_flagged(Flag::Stranded, |state| {
            state.transfer.iter_mut().for_each(|it| it.is_stranded = false)
        });
        self.fetch.retry();
    }

    /// Drops the chunks that only the transfer to a path needs.
    pub(crate) fn give_up(&mut self, paths: &Paths, path: &RelPath) {
        paths.get(path).transfer.iter().flat_map(|it| &it.versions).for_each(|id| self.fetch.give_up(id));
    }

    /// Stops asking a peer for chunks, after it sent wrong bytes. Everything that is being applied
    /// begins again, with other peers.
    pub(crate) fn distrust(&mut self, cx: &mut Context, paths: &mut Paths, peer: NodeId) {
        self.distrusted.insert(peer);
        paths.cancel_if(|_| true);
        cx.event(Event::Fault { peer, what: "a chunk whose bytes do not match its ID" });
    }

    pub(crate) fn peer_gone(&mut self, now: Duration, peer: NodeId) {
        self.fetch.peer_gone(now, peer);
        self.distrusted.remove(&peer);
    }

    /// Notes the paths whose content no connected device has, unless `tree` no longer wants that
    /// content there. Drops the chunks that no path needs. Returns whether any chunks were parked
    /// since the last call.
    pub(crate) fn note_stranded(
        &mut self,
        now: Duration,
        paths: &mut Paths,
        tree: &Tree,
        groups: &mut Groups,
    ) -> bool {
        let parked = self.fetch.take_parked();
        if !parked.is_empty() {
            let is_parked =
                |(_, versions): &(&RelPath, &Vec<OpId>)| versions.iter().any(|v| parked.contains(v));
            let lacking: Vec<RelPath> = paths.transfers().filter(is_parked).map(|(p, _)| p.clone()).collect();
            for path in lacking {
                let is_newest =
                    tree.wanted(&path).is_some_and(|wanted| paths.get(&path).is_applying(&wanted));
                if is_newest || groups.fetches_side(&path) {
                    paths.edit(&path, |state| state.transfer.iter_mut().for_each(|it| it.is_stranded = true));
                    groups.note_stranded(now, &path);
                } else {
                    paths.cancel(&path);
                }
            }
        }
        if std::mem::take(&mut paths.has_leftovers) || !parked.is_empty() || self.fetch.waits_alone() {
            let under_way: BTreeSet<&OpId> = paths.transfers().flat_map(|(_, versions)| versions).collect();
            self.fetch.forget(|version| under_way.contains(version));
        }
        !parked.is_empty()
    }
}
