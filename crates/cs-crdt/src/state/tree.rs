//! Trees whose nodes move, without cycles (CRDT-14).
//!
//! A move inserts a *spot* into the row of the new parent's children, ordered like a list. Each
//! node has a register of spots, in which the latest write wins. The shape of the tree follows from
//! these registers (`tree_shape`). So snapshots can be joined, and no log is kept. The time for a
//! late move is in proportion to the depth of the tree, and not to the history.
//!
//! Three kinds of edits keep a node alive: its creation, a move and a *touch*. The node is shown
//! until all these edits are removed. It is also shown while a node below it is shown. An edit
//! inside a node touches the node. An undo inside a removed node does not, so the node stays
//! removed.
//!
//! This is the method of [Wallace](https://madebyevan.com/algos/crdt-mutable-tree-hierarchy/). The
//! result is that of [Kleppmann et al. 2021](https://doi.org/10.1109/TPDS.2021.3118603): of moves
//! that close a cycle, the latest has no effect.
//!
//! A node is at the latest of its spots that no later move replaced: by clock, then by author and
//! counter. A removal keeps the content of the nodes, since others may have moved or edited them.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec,
    vec::Vec,
};

use crate::{
    actor::{Actors, Dot},
    id::Id,
    state::context::{Context, Seen},
    state::dot_map::DotMap,
    state::entries::Entries,
    state::join::{Join, adopt},
    state::row::Row,
    state::sequence::{Items as _, Sequence, Span},
    state::slot::Slot,
    value::Value,
};

/// A position of a node, from its creation or from a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Spot {
    pub(crate) node: Dot,
    /// `None` is the top of the tree.
    pub(crate) parent: Option<Dot>,
    /// The spot of the node before the move, as the author of the move saw it.
    pub(crate) from: Option<Dot>,
    pub(crate) unix_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Node {
    /// The dots of its creation, moves and edits that no removal has seen.
    pub(crate) alive: Entries<()>,
    /// Spots that no later move has replaced.
    pub(crate) claims: Entries<()>,
    pub(crate) content: Slot,
    /// The latest of `claims`.
    pub(crate) winner: Option<Dot>,
    /// The spot that shows it. `None` if no spot fits (see `tree_shape`): then it is at the end of
    /// the top level.
    pub(crate) at: Option<Dot>,
    /// Whether it or a node below it is alive.
    pub(crate) shown: bool,
}

impl Node {
    /// The parts that `base` does not cover.
    pub(crate) fn since(&self, base: &Context) -> Self {
        Self {
            alive: self.alive.since(base),
            claims: self.claims.since(base),
            content: self.content.since(base),
            ..Self::default()
        }
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.alive.is_empty() && self.claims.is_empty() && self.content.is_blank()
    }

    fn join(&mut self, other: Self, join: Join<'_>) {
        self.alive.join(other.alive, join);
        self.claims.join_by(other.claims, join, |spot| join.settles_claim(spot));
        self.content.join(other.content, join);
    }
}

/// The part of a node that edits of the tree change.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NodeState {
    alive: Entries<()>,
    claims: Entries<()>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Tree {
    pub(crate) presence: Entries<()>,
    pub(crate) nodes: DotMap<Node>,
    pub(crate) spots: DotMap<Spot>,
    pub(crate) rows: BTreeMap<Option<Dot>, Sequence<Row>>,
    /// Nodes whose winning spot would close a cycle.
    pub(crate) astray: BTreeSet<Dot>,
    /// The nodes of `astray` for which no other spot fits either.
    pub(crate) strays: BTreeSet<Dot>,
    /// Whether the shape is out of date, to be computed once after many edits.
    pub(crate) is_loose: bool,
    /// The number of nodes that edits have visited since the whole shape was computed last.
    pub(crate) climbed: Climbed,
}

/// A count of visited nodes. It is ignored when trees are compared.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Climbed(pub(crate) usize);

impl PartialEq for Climbed {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The target of a new spot: a parent, and two neighbours in the row of its children.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) parent: Option<Dot>,
    pub(crate) left: Option<Dot>,
    pub(crate) right: Option<Dot>,
}

impl Tree {
    pub(crate) fn is_blank(&self) -> bool {
        self.presence.is_empty() && self.nodes.is_empty()
    }

    pub(crate) fn is_live(&self) -> bool {
        !self.presence.is_empty() || self.has_shown_children(None)
    }

    fn has_shown_children(&self, parent: Option<Dot>) -> bool {
        let strays = parent.is_none() && self.strays.iter().any(|node| self.is_shown(*node));
        strays || self.rows.get(&parent).is_some_and(|row| row.visible() > 0)
    }

    pub(crate) fn is_shown(&self, node: Dot) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.shown)
    }

    /// Whether the node would be shown even without nodes below it.
    pub(crate) fn is_alive(&self, node: Dot) -> bool {
        self.nodes.get(&node).is_some_and(|node| !node.alive.is_empty())
    }

    pub(crate) fn content(&self, node: Dot) -> Option<&Slot> {
        self.nodes.get(&node).map(|node| &node.content)
    }

    pub(crate) fn edit_content<R>(&mut self, node: Dot, edit: impl FnOnce(&mut Slot) -> R) -> Option<R> {
        self.nodes.get_mut(&node).map(|node| edit(&mut node.content))
    }

    /// The node's parent as shown.
    pub(crate) fn parent(&self, node: Dot) -> Option<Dot> {
        let spot = self.nodes.get(&node)?.at?;
        self.spots.get(&spot)?.parent
    }

    /// The shown children, in order. Those without a spot come last.
    pub(crate) fn children(&self, parent: Option<Dot>, actors: &Actors) -> Vec<Dot> {
        let mut children = Vec::new();
        for span in self.rows.get(&parent).into_iter().flat_map(|row| row.spans()) {
            let nodes = span.items.shown().filter_map(|at| self.spots.get(&span.id().plus(at.into())));
            children.extend(nodes.map(|spot| spot.node));
        }
        if parent.is_none() {
            let mut strays: Vec<Dot> = self.strays.iter().copied().filter(|n| self.is_shown(*n)).collect();
            strays.sort_by(|a, b| actors.compare(*a, *b));
            children.extend(strays);
        }
        children
    }

    /// The index of a node among the shown children of `parent`, if it is one of them.
    pub(crate) fn index(&self, node: Dot, parent: Option<Dot>, actors: &Actors) -> Option<usize> {
        match self.nodes.get(&node).filter(|node| node.shown)?.at {
            Some(spot) => self.rows.get(&parent)?.index_of(spot),
            None => self.children(parent, actors).iter().position(|child| *child == node),
        }
    }

    /// All shown nodes with their parents, parents before children, siblings in order. Takes linear
    /// time, without recursion.
    pub(crate) fn outline(&self, actors: &Actors) -> Vec<(Dot, Option<Dot>)> {
        let mut outline = Vec::new();
        let mut stack: Vec<(Dot, Option<Dot>)> = Vec::new();
        stack.extend(self.children(None, actors).into_iter().rev().map(|node| (node, None)));
        while let Some((node, parent)) = stack.pop() {
            outline.push((node, parent));
            if self.rows.contains_key(&Some(node)) {
                let children = self.children(Some(node), actors);
                stack.extend(children.into_iter().rev().map(|child| (child, Some(node))));
            }
        }
        outline
    }

    /// The nodes from the top, each after its parent: `{"id": .., "parent": .., "value": ..}`.
    pub(crate) fn to_json(&self, actors: &Actors) -> Value {
        let entry = |(node, parent): (Dot, Option<Dot>)| {
            let name = |dot| Value::from(String::from(Id::new(dot, actors)));
            let value = self.content(node).map_or(Value::NULL, |content| content.to_json(actors));
            let members =
                [("id", name(node)), ("parent", parent.map_or(Value::NULL, name)), ("value", value)];
            Value::Object(members.into_iter().map(|(key, value)| (key.into(), value)).collect())
        };
        Value::Array(self.outline(actors).into_iter().map(entry).collect())
    }

    pub(crate) fn insert_spot(&mut self, dot: Dot, spot: Spot, target: Target, actors: &Actors) -> bool {
        if spot.parent.is_some_and(|parent| !self.nodes.contains_key(&parent)) {
            return false;
        }
        let span = Span::new(dot, target.left, target.right, Row::one(false));
        let row = self.rows.entry(spot.parent).or_default();
        if !row.insert(span, actors) {
            if row.is_empty() {
                self.rows.remove(&spot.parent);
            }
            return false;
        }
        self.spots.insert(dot, spot);
        true
    }

    /// Creates a node. Returns whether it had an effect. A node that is not `alive` only takes a
    /// position.
    pub(crate) fn plant(
        &mut self,
        dot: Dot,
        target: Target,
        unix_ms: u64,
        alive: bool,
        actors: &Actors,
    ) -> bool {
        let spot = Spot { node: dot, parent: target.parent, from: None, unix_ms };
        if !self.insert_spot(dot, spot, target, actors) {
            return false;
        }
        let mut node = Node { winner: Some(dot), at: Some(dot), ..Node::default() };
        node.claims.insert(dot, ());
        if alive {
            node.alive.insert(dot, ());
        }
        self.nodes.insert(dot, node);
        self.refresh(dot);
        true
    }

    /// Moves a node, which also keeps it alive. Returns whether it had an effect.
    pub(crate) fn graft(
        &mut self,
        dot: Dot,
        spot: Spot,
        target: Target,
        seen: &Seen,
        actors: &Actors,
    ) -> bool {
        if !self.nodes.contains_key(&spot.node) || !self.insert_spot(dot, spot, target, actors) {
            return false;
        }
        if let Some(node) = self.nodes.get_mut(&spot.node) {
            node.claims.clear(seen);
            node.claims.insert(dot, ());
            node.alive.clear(seen);
            node.alive.insert(dot, ());
        }
        self.reclaim(spot.node, actors);
        self.refresh(spot.node);
        true
    }

    /// Keeps an edited node alive: removals that have not seen this edit do not remove the node.
    pub(crate) fn touch(&mut self, dot: Dot, node: Dot, seen: &Seen) -> bool {
        let Some(entry) = self.nodes.get_mut(&node) else { return false };
        entry.alive.clear(seen);
        entry.alive.insert(dot, ());
        self.refresh(node);
        true
    }

    /// Removes the dots that `seen` covers and that keep nodes alive. The content stays, since
    /// others may edit or move the nodes at the same time.
    pub(crate) fn prune(&mut self, nodes: &[Dot], seen: &Seen) -> bool {
        let mut known = true;
        for id in nodes {
            match self.nodes.get_mut(id) {
                Some(node) => node.alive.clear(seen),
                None => known = false,
            }
            self.refresh(*id);
        }
        known
    }

    /// A node and all below it, as shown.
    pub(crate) fn subtree(&self, node: Dot, actors: &Actors) -> Vec<Dot> {
        let mut subtree = vec![node];
        let mut next = 0;
        while let Some(parent) = subtree.get(next).copied() {
            subtree.extend(self.children(Some(parent), actors));
            next += 1;
        }
        subtree
    }

    /// The target for a new spot before the child `index`; `None` past the end. Children without a
    /// spot do not count.
    pub(crate) fn gap(&self, parent: Option<Dot>, index: usize) -> Option<Target> {
        let Some(row) = self.rows.get(&parent) else {
            return (index == 0).then_some(Target { parent, left: None, right: None });
        };
        if index > row.visible() {
            return None;
        }
        let (left, right) = row.gap(index)?;
        Some(Target { parent, left, right })
    }

    /// The state of a node that edits of the tree change, so that `put_back` can restore it.
    pub(crate) fn state(&self, id: Dot) -> Option<NodeState> {
        self.nodes.get(&id).map(|node| NodeState { alive: node.alive.clone(), claims: node.claims.clone() })
    }

    /// Removes the newest spot, if given, and restores the state of nodes. Nodes with `None` are
    /// dropped.
    pub(crate) fn put_back(
        &mut self,
        spot: Option<Dot>,
        parent: Option<Dot>,
        nodes: Vec<(Dot, Option<NodeState>)>,
        actors: &Actors,
    ) {
        for (id, state) in nodes {
            let Some(node) = self.nodes.get_mut(&id) else { continue };
            match state {
                Some(NodeState { alive, claims }) => {
                    (node.alive, node.claims) = (alive, claims);
                    self.reclaim(id, actors);
                    self.refresh(id);
                }
                None => {
                    node.alive = Entries::Empty;
                    self.refresh(id);
                    self.nodes.remove(&id);
                }
            }
        }
        if let Some(spot) = spot {
            self.spots.remove(&spot);
            if let Some(row) = self.rows.get_mut(&parent) {
                row.take_back(spot, 1);
                if row.is_empty() {
                    self.rows.remove(&parent);
                }
            }
        }
    }

    pub(crate) fn claims_seen(&self, node: Dot) -> Seen {
        let mut seen = Seen::default();
        if let Some(node) = self.nodes.get(&node) {
            node.claims.note(&mut seen);
            node.alive.note(&mut seen);
        }
        seen
    }

    /// Computes again whether `node` is shown, and updates its ancestors.
    pub(crate) fn refresh(&mut self, node: Dot) {
        let mut next = (!self.is_loose).then_some(node);
        while let Some(id) = next {
            self.climbed.0 += 1;
            let Some(node) = self.nodes.get_mut(&id) else { return };
            let shown =
                !node.alive.is_empty() || self.rows.get(&Some(id)).is_some_and(|row| row.visible() > 0);
            if shown == node.shown {
                return;
            }
            node.shown = shown;
            let Some(spot) = node.at else { return };
            next = self.show(spot, shown);
        }
    }

    /// Sets whether a spot shows its node. Returns the parent there.
    pub(crate) fn show(&mut self, spot: Dot, shown: bool) -> Option<Dot> {
        let parent = self.spots.get(&spot).and_then(|spot| spot.parent);
        if let Some(row) = self.rows.get_mut(&parent) {
            row.edit_item(spot, |items, at| items.show(at, shown));
        }
        parent
    }

    pub(crate) fn clear(&mut self, seen: &Seen) {
        self.presence.clear(seen);
        let ids: Vec<Dot> = self.nodes.keys().collect();
        for node in self.nodes.values_mut() {
            node.alive.clear(seen);
            node.content.clear(seen);
        }
        ids.into_iter().for_each(|id| self.refresh(id));
    }

    /// Forgets removed nodes with their content, and the former spots of the others (CRDT-20). A
    /// tree in which a move was skipped stays as it is, since the place of that node depends on its
    /// former spots.
    pub(crate) fn compact(&mut self, actors: &Actors) {
        if self.astray.is_empty() {
            self.nodes.retain(|_, node| node.shown);
            for node in self.nodes.values_mut() {
                node.claims.retain(|spot| Some(spot) == node.at);
            }
            let nodes = &self.nodes;
            self.spots.retain(|spot, own| {
                own.from = None;
                nodes.get(&own.node).is_some_and(|node| node.at == Some(spot))
            });
            self.rows.retain(|parent, row| {
                row.compact(|_, items| {
                    (0..items.len()).map(|at| (1, items.is_shown(at).then_some(Row::one(true)))).collect()
                });
                parent.is_none_or(|parent| nodes.contains_key(&parent)) && !row.is_empty()
            });
        }
        self.nodes.values_mut().for_each(|node| node.content.compact(actors));
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        self.presence.note(seen);
        for node in self.nodes.values() {
            node.alive.note(seen);
            node.content.note(seen);
        }
    }

    /// Whether everything that nodes and spots name exists. Only nodes for which `may_move` is true
    /// may lack the spot of their creation.
    pub(crate) fn is_whole(&self, may_move: impl Fn(Dot) -> bool) -> bool {
        let is_node = |node: Dot| self.nodes.contains_key(&node);
        let of_node = |(id, node): (Dot, &Node)| {
            let is_own = |spot: Dot| self.spots.get(&spot).is_some_and(|spot| spot.node == id);
            let is_planted = || node.claims.contains(id) || is_own(id) || may_move(id);
            !node.claims.is_empty() && is_planted() && node.claims.dots().all(is_own)
        };
        self.nodes.iter().all(of_node)
            && self.spots.values().all(|spot| is_node(spot.node) && spot.parent.is_none_or(is_node))
    }

    pub(crate) fn join(&mut self, other: Self, join: Join<'_>) {
        if self.is_blank() && other.is_blank() {
            return;
        }
        self.presence.join(other.presence, join);
        let mut others = other.nodes;
        let new: Vec<Dot> = others.keys().filter(|id| !self.nodes.contains_key(id)).collect();
        join.expect(|| new.iter().all(|id| join.is_new(*id)));
        self.nodes.extend(new.into_iter().map(|id| (id, Node::default())));
        for (id, own) in self.nodes.iter_mut() {
            own.join(others.get_mut(&id).map(core::mem::take).unwrap_or_default(), join);
        }
        self.spots.extend(other.spots.into_entries());
        for (parent, row) in other.rows {
            adopt(self.rows.entry(parent).or_default(), row, join);
        }
        join.expect(|| self.is_whole(|id| !join.is_new(id)));
        self.rebuild(join.actors);
    }
}
