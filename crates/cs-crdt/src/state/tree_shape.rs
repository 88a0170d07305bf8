//! The shape of a tree, computed from the registers of its nodes (CRDT-14).
//!
//! Every node is at its *winning* spot, the latest one in its register. If winning spots form a
//! cycle, the latest of them is skipped. Its node is *astray*, and takes the first of these that
//! closes no cycle:
//!
//! 1. its other concurrent spots, the latest first;
//! 2. up to 16 of its earlier spots;
//! 3. the end of the top level.
//!
//! Nodes that are astray take their places in the order of the skipped moves. Only the first 16
//! have this choice, which bounds the work. All others go to the end of the top level.
//!
//! Replicas must agree, so any change of these rules needs a new format.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::cmp::Ordering;

use crate::{
    actor::{Actors, Dot},
    state::sequence::Items as _,
    state::tree::{Climbed, Row, Tree},
};

/// How many earlier spots of a node are tried.
const FORMER_SPOTS_MAX: usize = 16;
/// When edits have visited each node this many times on average, they stop updating the shape. The
/// whole shape is then computed once, which takes about as long as these visits.
const CLIMBS_MAX: usize = 16;
/// How many nodes whose moves were skipped look for another spot. The others go to the top level.
/// Honest histories have one or two at a time, and each adds time in proportion to the depth of the
/// tree to every move.
const CHOOSERS_MAX: usize = 16;

impl Tree {
    /// Puts a node at its winning spot, after its claims changed.
    pub(crate) fn reclaim(&mut self, id: Dot, actors: &Actors) {
        if self.is_loose {
            return;
        }
        let Some(node) = self.nodes.get(&id) else { return };
        let (old, new) = (node.winner, self.latest(node.claims.dots(), actors));
        if old == new && !self.astray.contains(&id) {
            return;
        }
        let mut changed = self.astray.clone();
        // Clears `astray` only for the nodes of this cycle. If the cycle still exists, the search
        // below finds the node to skip again.
        let (cycle, depth) = self.cycle(id);
        for member in cycle {
            self.astray.remove(&member);
        }
        self.climbed.0 += depth * (2 + self.astray.len().min(CHOOSERS_MAX)) + self.astray.len();
        if let Some(node) = self.nodes.get_mut(&id) {
            node.winner = new;
        }
        if let Some(newest) = self.newest(&self.cycle(id).0, actors) {
            self.astray.insert(newest);
        }
        changed.extend(&self.astray);
        changed.insert(id);
        self.resettle(&changed, actors);
    }

    /// Limits the work of many edits, each of which may walk the depth of the tree. If the walks
    /// were long, further edits leave the shape as it is until [`rebuild`](Self::rebuild). Returns
    /// whether that is now the case. Call it between the edits.
    pub(crate) fn loosen(&mut self) -> bool {
        self.is_loose |= self.climbed.0 > CLIMBS_MAX * self.nodes.len();
        self.is_loose
    }

    /// Computes everything again, after loading, joining or many edits.
    pub(crate) fn rebuild(&mut self, actors: &Actors) {
        (self.is_loose, self.climbed) = (false, Climbed::default());
        let ids: Vec<Dot> = self.nodes.keys().copied().collect();
        for row in self.rows.values_mut() {
            row.edit_all(|_, items| *items = Row::hidden(items.len()));
        }
        for id in &ids {
            let winner = self.nodes.get(id).and_then(|node| self.latest(node.claims.dots(), actors));
            if let Some(node) = self.nodes.get_mut(id) {
                (node.winner, node.at, node.shown) = (winner, winner, false);
            }
        }
        self.strays.clear();
        self.astray = self.all_astray(&ids, actors);
        for (id, spot) in self.fallbacks(actors) {
            self.attach(id, spot);
        }
        for id in ids {
            self.refresh(id);
        }
    }

    /// Finds, in each cycle of winning spots, the node with the latest spot.
    fn all_astray(&self, ids: &[Dot], actors: &Actors) -> BTreeSet<Dot> {
        let mut astray = BTreeSet::new();
        let mut done: BTreeSet<Dot> = BTreeSet::new();
        for id in ids {
            let mut walk: Vec<Dot> = Vec::new();
            let mut on_walk: BTreeMap<Dot, usize> = BTreeMap::new();
            let mut next = Some(*id);
            while let Some(node) = next.filter(|node| !done.contains(node)) {
                if let Some(start) = on_walk.get(&node) {
                    astray.extend(self.newest(walk.get(*start..).unwrap_or_default(), actors));
                    break;
                }
                on_walk.insert(node, walk.len());
                walk.push(node);
                next = self.claimed_parent(node);
            }
            done.extend(walk);
        }
        astray
    }

    fn claimed_parent(&self, node: Dot) -> Option<Dot> {
        self.spots.get(&self.nodes.get(&node)?.winner?)?.parent
    }

    /// The nodes of the cycle of winning spots that contains `id`, if there is one, and how many
    /// nodes were visited.
    fn cycle(&self, id: Dot) -> (Vec<Dot>, usize) {
        let mut walk = Vec::from([id]);
        let mut known = BTreeSet::new();
        let mut next = self.claimed_parent(id);
        while let Some(node) = next.filter(|node| *node != id) {
            if !known.insert(node) {
                return (Vec::new(), walk.len());
            }
            walk.push(node);
            next = self.claimed_parent(node);
        }
        let depth = walk.len();
        if next == Some(id) { (walk, depth) } else { (Vec::new(), depth) }
    }

    fn newest(&self, nodes: &[Dot], actors: &Actors) -> Option<Dot> {
        let winner = |node: &Dot| self.nodes.get(node).and_then(|node| node.winner);
        nodes.iter().copied().max_by(|a, b| match (winner(a), winner(b)) {
            (Some(a), Some(b)) => self.compare_spots(a, b, actors),
            (a, b) => a.is_some().cmp(&b.is_some()),
        })
    }

    fn latest(&self, spots: impl Iterator<Item = Dot>, actors: &Actors) -> Option<Dot> {
        spots.max_by(|a, b| self.compare_spots(*a, *b, actors))
    }

    fn compare_spots(&self, a: Dot, b: Dot, actors: &Actors) -> Ordering {
        let clock = |dot: Dot| self.spots.get(&dot).map_or(0, |spot| spot.unix_ms);
        clock(a).cmp(&clock(b)).then_with(|| actors.compare(a, b))
    }

    /// Finds a spot for each node that is astray, or `None` for the top level. Nodes with earlier
    /// moves choose first.
    fn fallbacks(&self, actors: &Actors) -> BTreeMap<Dot, Option<Dot>> {
        let winner = |node: &Dot| self.nodes.get(node).and_then(|node| node.winner);
        let mut order: Vec<(Dot, Dot)> =
            self.astray.iter().filter_map(|node| Some((*node, winner(node)?))).collect();
        order.sort_by(|a, b| self.compare_spots(a.1, b.1, actors));
        let mut settled = BTreeMap::new();
        for (at, (node, winner)) in order.into_iter().enumerate() {
            let mut candidates = self.other_spots(node, winner, actors).into_iter();
            let mut below = BTreeMap::new();
            let fits = (at < CHOOSERS_MAX).then(|| {
                candidates.find(|spot| !self.would_close_a_cycle(node, *spot, &settled, &mut below))
            });
            settled.insert(node, fits.flatten());
        }
        settled
    }

    fn other_spots(&self, id: Dot, winner: Dot, actors: &Actors) -> Vec<Dot> {
        let claims = self.nodes.get(&id).into_iter().flat_map(|node| node.claims.dots());
        let mut spots: Vec<Dot> = claims.filter(|spot| *spot != winner).collect();
        spots.sort_by(|a, b| self.compare_spots(*b, *a, actors));
        let mut from = self.spots.get(&winner).and_then(|spot| spot.from);
        for _ in 0..FORMER_SPOTS_MAX {
            let Some((dot, spot)) = from.and_then(|dot| Some((dot, self.spots.get(&dot)?))) else { break };
            if spot.node == id {
                spots.push(dot);
            }
            from = spot.from.filter(|earlier| *earlier != dot);
        }
        spots
    }

    /// Whether `node` is above the parent of `spot`. Nodes that are astray count as at their place
    /// in `settled`, or as detached. Walks up the tree, until `below` has the answer for a node.
    fn would_close_a_cycle(
        &self,
        node: Dot,
        spot: Dot,
        settled: &BTreeMap<Dot, Option<Dot>>,
        below: &mut BTreeMap<Dot, bool>,
    ) -> bool {
        let parent_at = |spot: Option<Dot>| self.spots.get(&spot?)?.parent;
        let mut walk = Vec::new();
        let mut is_below = false;
        let mut next = parent_at(Some(spot));
        while let Some(above) = next {
            is_below = above == node || below.get(&above) == Some(&true);
            if is_below || below.contains_key(&above) {
                break;
            }
            walk.push(above);
            next = match settled.get(&above) {
                Some(spot) => parent_at(*spot),
                None if self.astray.contains(&above) => None,
                None => self.claimed_parent(above),
            };
        }
        below.extend(walk.into_iter().map(|above| (above, is_below)));
        is_below
    }

    /// Puts the changed nodes at their spots. Detaches all of them first, so that no cycle ever
    /// exists.
    fn resettle(&mut self, changed: &BTreeSet<Dot>, actors: &Actors) {
        let settled = self.fallbacks(actors);
        let mut moving: Vec<(Dot, Option<Dot>)> = Vec::new();
        for id in changed {
            let Some(node) = self.nodes.get(id) else { continue };
            let wanted = settled.get(id).copied().unwrap_or(node.winner);
            if wanted != node.at || (wanted.is_none() && !self.strays.contains(id)) {
                moving.push((*id, wanted));
            }
        }
        for (id, _) in &moving {
            self.detach(*id);
        }
        for (id, spot) in moving {
            self.attach(id, spot);
            if let Some(spot) = spot.filter(|_| self.is_shown(id)) {
                self.show(spot, true);
                if let Some(parent) = self.spots.get(&spot).and_then(|spot| spot.parent) {
                    self.refresh(parent);
                }
            }
        }
    }

    fn detach(&mut self, id: Dot) {
        self.strays.remove(&id);
        let Some(node) = self.nodes.get_mut(&id) else { return };
        let Some(spot) = node.at.take() else { return };
        if node.shown {
            self.show(spot, false);
            if let Some(parent) = self.spots.get(&spot).and_then(|spot| spot.parent) {
                self.refresh(parent);
            }
        }
    }

    fn attach(&mut self, id: Dot, spot: Option<Dot>) {
        if spot.is_none() {
            self.strays.insert(id);
        }
        if let Some(node) = self.nodes.get_mut(&id) {
            node.at = spot;
        }
    }
}
