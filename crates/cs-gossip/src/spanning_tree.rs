//! The tree along which normal broadcasts are pushed (GOS-12, GOS-18).
//!
//! **Building.** One node sends its neighbours a *survey*: a message with the number of a new tree.
//! A node that gets a newer survey takes its sender as parent. It answers the parent at once, and
//! forwards the survey after two and a half mean round trips. All nodes wait equally long. So the
//! tree gets the paths with the fewest links, and among those the fastest ones.
//!
//! **Repair.** A node that loses its parent, or finds it slow, takes a neighbour whose (depth, ID)
//! is lower than its own. Depths do not change while a tree exists, so no cycle can form. If there
//! is no such neighbour, the node begins a new tree, at the earliest two seconds after the last
//! tree began.
//!
//! **Renewal.** The publisher of a normal broadcast begins a new tree with a chance of 1 in n. n is
//! the number of broadcasts since the last tree began, and at least 128. The last tree must be at
//! least 10 s old. The first normal broadcast of a network always begins a tree. New broadcasts use
//! a tree once it is 28 mean round trips old. A broadcast stays on the tree that it began on.
//!
//! A `Wave` is one such tree, as this node knows it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use cs_identity::NodeId;

use crate::wire::Word;

/// Mean number of normal broadcasts between two new trees. Each tree costs every node a tenth of a
/// kilobyte.
const EVERY: u32 = 128;
/// The shortest time between two new trees, unless a node lost its parent and found no other.
const LEAST: Duration = Duration::from_secs(10);
const LEAST_LOST: Duration = Duration::from_secs(2);
/// Maximum number of new trees that a node joins in [`SPAN`]. Many nodes may begin a tree at the
/// same time, and the highest number wins.
const MAX_WAVES: u8 = 24;
const SPAN: Duration = Duration::from_secs(10);
/// After a payload was requested on a link, the link also gets pushed payloads for this time. This
/// is long enough to notice a failed neighbour.
const BRIDGE: Duration = Duration::from_secs(3);
/// After this many requested payloads in a row, the node takes another parent.
const MAX_DOUBTS: u8 = 3;

/// Number of trees that are remembered: the newest, the one before it, and one that began at the
/// same time as either.
const KEPT: usize = 3;
/// The unit of a survey's `pace`.
const PACE: Duration = Duration::from_millis(4);
/// Each node forwards a survey after this many mean round trips, as numerator and denominator. All
/// nodes wait equally long, so the survey arrives first over the path with the fewest links.
const HOLD: (u32, u32) = (5, 2);
/// After this many mean round trips, a new tree has reached all nodes, and they know their
/// children.
const SPREADS: u32 = 28;

/// The newest trees, as this node knows them.
#[derive(Debug)]
pub(crate) struct Routes {
    me: NodeId,
    /// Newest first. A broadcast stays on the tree that it began on.
    waves: Vec<Wave>,
    /// The number of normal broadcasts since the newest tree.
    since: u32,
    /// Links that carry payloads in addition to the tree, each with the time at which that ends.
    bridges: BTreeMap<NodeId, Duration>,
    doubts: u8,
    /// When the current [`SPAN`] began, and how many new trees this node has joined since.
    followed: (Duration, u8),
}

#[derive(Debug)]
struct Wave {
    number: u64,
    begun_at: Duration,
    /// The number of links to the node that began the tree.
    depth: u8,
    /// The mean round trip of the node that began the tree, in units of [`PACE`].
    pace: u8,
    parent: Option<NodeId>,
    children: BTreeSet<NodeId>,
    /// The depths that neighbours reported.
    depths: BTreeMap<NodeId, u8>,
}

/// What to do after a neighbour's survey message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Heard {
    /// No answer is needed.
    Noted,
    /// The tree is newer, and the neighbour is now the parent. Answer the parent, and forward the
    /// survey to the other neighbours.
    Followed,
    /// The neighbour does not know that this node is its child. Send it this node's place.
    Unknown,
}

impl Routes {
    pub(crate) fn new(me: NodeId, now: Duration) -> Self {
        Self { me, waves: Vec::new(), since: 0, bridges: BTreeMap::new(), doubts: 0, followed: (now, 0) }
    }

    /// Whether a link carries the broadcasts of a tree. Without any tree, all links do.
    pub(crate) fn carries(&self, tree: u32, peer: &NodeId, now: Duration) -> bool {
        let wave = self.waves.iter().find(|wave| wave.number as u32 == tree).or(self.waves.first());
        wave.is_none_or(|wave| wave.has(peer)) || self.bridges.get(peer).is_some_and(|until| *until > now)
    }

    /// How much the trees need a link: 0 if none does, and most if the newest one does.
    pub(crate) fn worth(&self, peer: &NodeId) -> usize {
        let newest = self.waves.iter().position(|wave| wave.has(peer));
        newest.map_or(0, |at| self.waves.len() - at)
    }

    /// The tree for a new broadcast: the newest one that has reached all nodes.
    pub(crate) fn tree(&self, now: Duration) -> u32 {
        let mut settled = self.waves.iter().filter(|wave| wave.has_spread(now));
        settled.next().or(self.waves.last()).map_or(0, |wave| wave.number as u32)
    }

    /// Counts a normal broadcast. Drops old trees that no broadcast uses any more.
    pub(crate) fn count(&mut self, now: Duration) {
        self.since = self.since.saturating_add(1);
        if self.waves.first().is_some_and(|wave| now.saturating_sub(wave.begun_at) >= wave.spreads() * 2) {
            self.waves.truncate(1);
        }
    }

    /// Returns n if a publisher should begin a new tree with a chance of 1 in n. The chance is low,
    /// so that publishers rarely begin trees at the same time. n is 1 for the first publisher of a
    /// network. `None` if the last tree is too young.
    pub(crate) fn one_of(&self, now: Duration) -> Option<u32> {
        let Some(wave) = self.waves.first() else { return Some(1) };
        let is_grown = wave.number >> 32 == 0;
        let is_time = is_grown || now.saturating_sub(wave.begun_at) >= LEAST;
        is_time.then_some(if is_grown { 1 } else { self.since.max(EVERY) })
    }

    /// When a node without a parent may begin a new tree; `None` if it has a parent.
    pub(crate) fn restores_at(&self) -> Option<Duration> {
        let lost = self.waves.first().filter(|wave| wave.depth > 0 && wave.parent.is_none());
        lost.map(|wave| wave.begun_at.saturating_add(LEAST_LOST))
    }

    /// Begins a new tree at this node.
    pub(crate) fn begin(&mut self, now: Duration, chance: u32, mean_rtt: Duration) {
        let generation = self.waves.first().map_or(0, |wave| (wave.number >> 32).wrapping_add(1));
        let pace = (mean_rtt.as_millis() / PACE.as_millis()).clamp(1, u8::MAX.into()) as u8;
        let word = Word { number: generation << 32 | u64::from(chance), depth: 0, below: false, pace };
        self.enter(now, word, None);
    }

    /// How long this node waits before it forwards the newest survey.
    pub(crate) fn hold(&self) -> Duration {
        self.waves.first().map_or(Duration::ZERO, |wave| wave.round_trip() * HOLD.0 / HOLD.1)
    }

    /// The survey message with this node's place in the tree, for a neighbour.
    pub(crate) fn word_to(&self, peer: &NodeId) -> Option<Word> {
        let wave = self.waves.first()?;
        let below = wave.parent.as_ref() == Some(peer);
        Some(Word { number: wave.number, depth: wave.depth, below, pace: wave.pace })
    }

    pub(crate) fn parent(&self) -> Option<NodeId> {
        self.waves.first()?.parent
    }

    /// Handles a neighbour's survey message.
    pub(crate) fn hear(&mut self, now: Duration, from: NodeId, word: Word) -> Heard {
        let newest = self.waves.first().map(|wave| wave.number);
        // Numbers wrap around, so that an attacker cannot block new trees with the highest number.
        if newest.is_none_or(|newest| word.number.wrapping_sub(newest).cast_signed() > 0) {
            if word.depth == u8::MAX || word.below || !self.may_follow(now) {
                return Heard::Noted;
            }
            self.enter(now, Word { depth: word.depth + 1, ..word }, Some((from, word.depth)));
            return Heard::Followed;
        }
        let me = self.me;
        let Some(wave) = self.waves.iter_mut().find(|wave| wave.number == word.number) else {
            return Heard::Noted;
        };
        wave.depths.insert(from, word.depth);
        if word.below && (wave.depth, me) < (word.depth, from) {
            wave.children.insert(from);
        } else {
            wave.children.remove(&from);
        }
        if newest == Some(word.number) && wave.parent == Some(from) { Heard::Unknown } else { Heard::Noted }
    }

    /// Chooses a parent other than `not`, among the neighbours with a lower (depth, ID) than this
    /// node. The lowest depth wins, then the least `distance`. Returns `false` and keeps the old
    /// parent if there is no such neighbour.
    pub(crate) fn attach<D: Ord>(&mut self, not: Option<NodeId>, distance: impl Fn(&NodeId) -> D) -> bool {
        let me = self.me;
        let Some(wave) = self.waves.first_mut() else { return false };
        let place = (wave.depth, me);
        let lower =
            wave.depths.iter().filter(|(peer, depth)| (**depth, **peer) < place && Some(**peer) != not);
        let Some((&peer, _)) = lower.min_by_key(|(peer, depth)| (**depth, distance(peer))) else {
            return false;
        };
        wave.parent = Some(peer);
        self.doubts = 0;
        true
    }

    /// Removes a neighbour. Returns whether it was the parent.
    pub(crate) fn forget(&mut self, peer: &NodeId) -> bool {
        self.bridges.remove(peer);
        let was_parent = self.parent() == Some(*peer);
        for wave in &mut self.waves {
            wave.children.remove(peer);
            wave.depths.remove(peer);
            wave.parent = wave.parent.filter(|parent| parent != peer);
        }
        was_parent
    }

    /// Notes that a payload had to be requested on this link.
    pub(crate) fn bridge(&mut self, now: Duration, peer: NodeId) {
        self.bridges.retain(|_, until| *until > now);
        self.bridges.insert(peer, now.saturating_add(BRIDGE));
    }

    /// Ends the extra pushes on a link. Returns `false` if there were none.
    pub(crate) fn unbridge(&mut self, peer: &NodeId) -> bool {
        self.bridges.remove(peer).is_some()
    }

    /// Notes that a payload arrived, on request or pushed. Returns whether to take another parent,
    /// since too many had to be requested.
    pub(crate) fn came(&mut self, from: &NodeId, on_request: bool) -> bool {
        if on_request {
            self.doubts = self.doubts.saturating_add(1);
        } else if self.parent() == Some(*from) {
            self.doubts = 0;
        }
        on_request && self.doubts >= MAX_DOUBTS
    }

    /// Joins a new tree at this place.
    fn enter(&mut self, now: Duration, place: Word, above: Option<(NodeId, u8)>) {
        // A tree that had no time to reach all nodes has no broadcasts yet.
        self.waves.retain(|wave| now.saturating_sub(wave.begun_at) >= wave.spreads() / 4);
        let wave = Wave {
            number: place.number,
            begun_at: now,
            depth: place.depth,
            pace: place.pace,
            parent: above.map(|(peer, _)| peer),
            children: BTreeSet::new(),
            depths: above.into_iter().collect(),
        };
        self.waves.insert(0, wave);
        self.waves.truncate(KEPT);
        (self.since, self.doubts) = (0, 0);
    }

    fn may_follow(&mut self, now: Duration) -> bool {
        if now.saturating_sub(self.followed.0) >= SPAN {
            self.followed = (now, 0);
        }
        self.followed.1 = self.followed.1.saturating_add(1);
        self.followed.1 <= MAX_WAVES
    }
}

impl Wave {
    fn round_trip(&self) -> Duration {
        PACE * u32::from(self.pace.max(1))
    }

    fn spreads(&self) -> Duration {
        self.round_trip() * SPREADS
    }

    fn has_spread(&self, now: Duration) -> bool {
        now.saturating_sub(self.begun_at) >= self.spreads()
    }

    fn has(&self, peer: &NodeId) -> bool {
        self.parent.as_ref() == Some(peer) || self.children.contains(peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn node(number: usize) -> NodeId {
        cs_identity::SecretKey::from_bytes([number as u8 + 1; 32]).node_id()
    }

    fn word(number: u64, depth: u8, below: bool) -> Word {
        Word { number, depth, below, pace: 9 }
    }

    /// An event in a network where all nodes are neighbours. Messages arrive late and in any order.
    #[derive(Clone, Debug)]
    enum Step {
        Begin(usize),
        Tell(usize, usize),
        Hear(usize),
        Attach(usize, usize),
        Forget(usize, usize),
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let node = || 0usize..7;
        let step = prop_oneof![
            1 => node().prop_map(Step::Begin),
            8 => (node(), node()).prop_map(|(from, to)| Step::Tell(from, to)),
            8 => any::<usize>().prop_map(Step::Hear),
            2 => (node(), node()).prop_map(|(at, not)| Step::Attach(at, not)),
            1 => (node(), node()).prop_map(|(at, peer)| Step::Forget(at, peer)),
        ];
        proptest::collection::vec(step, 0..150)
    }

    proptest! {
        /// GOS-18
        #[test]
        fn no_node_is_ever_its_own_ancestor(steps in steps()) {
            let ids: Vec<NodeId> = (0..7).map(node).collect();
            let mut all: Vec<Routes> = ids.iter().map(|id| Routes::new(*id, SECOND)).collect();
            let mut words = Vec::new();
            for (turn, step) in (1..).zip(steps) {
                let now = SECOND * turn;
                match step {
                    Step::Begin(at) => all[at].begin(now, at as u32, SECOND),
                    Step::Tell(from, to) if from != to => {
                        words.extend(all[from].word_to(&ids[to]).map(|word| (from, to, word)));
                    }
                    Step::Hear(which) if !words.is_empty() => {
                        let (from, to, word) = words.swap_remove(which % words.len());
                        all[to].hear(now, ids[from], word);
                    }
                    Step::Attach(at, not) => drop(all[at].attach(Some(ids[not]), |peer| *peer)),
                    Step::Forget(at, peer) => drop(all[at].forget(&ids[peer])),
                    Step::Tell(..) | Step::Hear(_) => {}
                }
                for start in 0..7 {
                    let number = all[start].waves.first().map(|wave| wave.number);
                    let above = |at: &usize| {
                        let parent = all[*at].waves.first().filter(|wave| Some(wave.number) == number)?.parent?;
                        ids.iter().position(|id| *id == parent)
                    };
                    prop_assert!(std::iter::successors(Some(start), above).take(9).count() <= 7);
                }
            }
        }
    }

    /// GOS-18
    #[test]
    fn a_broadcast_stays_on_the_tree_that_it_began_on() {
        let [old, new, other] = [1, 2, 3].map(node);
        let mut routes = Routes::new(node(0), SECOND);
        routes.hear(SECOND, old, word(1 << 32 | 5, 0, false));
        assert_eq!(routes.tree(SECOND), 5);
        routes.hear(SECOND * 9, new, word(2 << 32 | 6, 0, false));
        assert_eq!([9, 11].map(|at| routes.tree(SECOND * at)), [5, 6], "not before it reached all nodes");
        let links =
            |routes: &Routes, tree| [old, new, other].map(|peer| routes.carries(tree, &peer, SECOND * 9));
        assert_eq!(
            [5, 6, 99].map(|tree| links(&routes, tree)),
            [[true, false, false], [false, true, false], [false, true, false]]
        );
        routes.hear(SECOND * 9, other, word(2 << 32 | 7, 0, false));
        assert_eq!(links(&routes, 5), [true, false, false], "tree 7 replaces only tree 6");
        routes.count(SECOND * 12);
        assert_eq!(links(&routes, 5), [false, false, true], "forgotten");
    }

    /// GOS-18
    #[test]
    fn few_nodes_begin_a_tree_at_once_and_a_flood_of_trees_is_ignored() {
        let mut routes = Routes::new(node(0), SECOND);
        assert_eq!(routes.one_of(SECOND), Some(1));
        routes.begin(SECOND, 0, SECOND);
        assert_eq!(routes.one_of(SECOND), Some(1), "the first tree is replaced at once");
        routes.begin(SECOND, 0, SECOND);
        (0..1000).for_each(|_| routes.count(SECOND));
        assert_eq!([10, 11].map(|at| routes.one_of(SECOND * at)), [None, Some(1000)]);
        let heard = (2..100).map(|laid| routes.hear(SECOND * 12, node(1), word(laid << 32, 0, false)));
        assert_eq!(heard.filter(|heard| *heard == Heard::Followed).count(), 24);
    }

    /// GOS-12
    #[test]
    fn a_parent_is_replaced_after_three_missing_payloads() {
        let mut routes = Routes::new(node(0), SECOND);
        routes.hear(SECOND, node(1), word(5, 0, false));
        let mut came = |from, on_request| routes.came(&node(from), on_request);
        assert_eq!([came(2, true), came(2, true), came(1, false), came(2, true)], [false; 4]);
        assert_eq!([came(3, false), came(2, true), came(2, true)], [false, false, true]);
    }
}
