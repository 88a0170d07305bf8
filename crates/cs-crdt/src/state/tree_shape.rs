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
    state::dot_map::DotMap,
    state::sequence::Items as _,
    state::tree::{Climbed, Node, Tree},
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
        let mut depth = 0;
        if !self.astray.is_empty() {
            self.cycle(id, &mut depth).iter().for_each(|member| _ = self.astray.remove(member));
        }
        if let Some(node) = self.nodes.get_mut(&id) {
            node.winner = new;
        }
        if let Some(newest) = self.newest(&self.cycle(id, &mut depth), actors) {
            self.astray.insert(newest);
        }
        self.climbed.0 += depth * (2 + self.astray.len().min(CHOOSERS_MAX)) + self.astray.len();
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
        let latest = |node: &Node| self.latest(node.claims.dots(), actors);
        let winners: Vec<Option<Dot>> = self.nodes.values().map(latest).collect();
        for (node, winner) in self.nodes.values_mut().zip(winners) {
            (node.winner, node.at, node.shown) = (winner, winner, !node.alive.is_empty());
        }
        self.strays.clear();
        self.astray = self.all_astray(actors);
        for (id, spot) in self.fallbacks(actors) {
            self.attach(id, spot);
        }
        self.show_ancestors();
        let Self { nodes, spots, rows, .. } = self;
        let shows = |spot: Dot| {
            let node = spots.get(&spot).and_then(|spot| nodes.get(&spot.node));
            node.is_some_and(|node| node.shown && node.at == Some(spot))
        };
        for row in rows.values_mut() {
            row.edit_all(|first, row| {
                (0..row.len()).for_each(|at| row.show(at, shows(first.plus(at.into()))))
            });
        }
    }

    /// Marks the nodes above shown ones as shown. Does not update the rows.
    fn show_ancestors(&mut self) {
        if self.nodes.values().all(|node| node.shown) {
            return;
        }
        let mut open: Vec<Dot> = self.nodes.iter().filter(|(_, node)| node.shown).map(|(id, _)| id).collect();
        while let Some(id) = open.pop() {
            if let Some(parent) = self.parent(id)
                && let Some(node) = self.nodes.get_mut(&parent).filter(|node| !node.shown)
            {
                node.shown = true;
                open.push(parent);
            }
        }
    }

    /// Finds, in each cycle of winning spots, the node with the latest spot.
    fn all_astray(&self, actors: &Actors) -> BTreeSet<Dot> {
        let parent = |node: &Node| self.spots.get(&node.winner?)?.parent;
        // For each node, its parent, and the node from which a walk first reached it.
        let mut walks: DotMap<(Option<Dot>, Option<Dot>)> =
            self.nodes.iter().map(|(id, node)| (id, (parent(node), None))).collect();
        let mut astray = BTreeSet::new();
        for start in self.nodes.keys() {
            let mut next = Some(start);
            while let Some(node) = next
                && let Some((parent, reached_from)) = walks.get_mut(&node)
            {
                if *reached_from == Some(start) {
                    astray.extend(self.newest(&self.cycle(node, &mut 0), actors));
                }
                next = parent.filter(|_| reached_from.is_none());
                reached_from.get_or_insert(start);
            }
        }
        astray
    }

    fn claimed_parent(&self, node: Dot) -> Option<Dot> {
        self.spots.get(&self.nodes.get(&node)?.winner?)?.parent
    }

    /// The nodes of the cycle of winning spots that contains `id`, if there is one. Raises `depth`
    /// to the number of visited nodes. Brent's method ends a walk that runs into another cycle.
    fn cycle(&self, id: Dot, depth: &mut usize) -> Vec<Dot> {
        let above = || core::iter::successors(self.claimed_parent(id), |node| self.claimed_parent(*node));
        let mut marked = id;
        for (node, count) in above().zip(1usize..) {
            *depth = count.max(*depth);
            if node == id {
                return above().take(count).collect();
            }
            if node == marked {
                break;
            }
            if count.is_power_of_two() {
                marked = node;
            }
        }
        Vec::new()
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
            if let Some(spot) = spot.filter(|_| self.is_shown(id))
                && let Some(parent) = self.show(spot, true)
            {
                self.refresh(parent);
            }
        }
    }

    fn detach(&mut self, id: Dot) {
        self.strays.remove(&id);
        let Some(node) = self.nodes.get_mut(&id) else { return };
        let Some(spot) = node.at.take() else { return };
        if node.shown
            && let Some(parent) = self.show(spot, false)
        {
            self.refresh(parent);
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
