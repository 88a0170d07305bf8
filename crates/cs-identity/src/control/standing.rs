//! Keeps the grants of a space as a tree, and notes which grants a cut or a fork has ended.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::action::{Action, Frontier, Grant};
use super::history::{At, Candidate, Era, History, Past, View};
use super::policy::{Grantors, grantors_of};
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::path::BlindPath;

/// The history of a space, with its grants and the cuts that bind them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Standing {
    pub(crate) history: History,
    pub(crate) grants: BTreeMap<At, Link>,
    by_holder: BTreeMap<NodeId, Vec<At>>,
    pub(crate) endorsements: BTreeMap<OpId, Vec<At>>,
    /// The policies of each prefix in order of acceptance, each with the nodes that may grant
    /// there.
    pub(crate) policies: BTreeMap<BlindPath, Vec<(At, Option<Grantors>)>>,
    /// The guardians statements, in order of acceptance.
    pub(crate) guardians: Vec<At>,
    /// For each former era, the cuts that list which operations of its root count (rule ID-41).
    pub(crate) closings: BTreeMap<Era, Vec<At>>,
}

/// A grant, with its place in the tree of grants.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) parent: Option<At>,
    children: Vec<At>,
    pub(crate) cuts: Vec<At>,
    pub(crate) bonds: Bonds,
}

/// The restrictions that a grant inherits from the grants above it, in one view.
#[derive(Clone, Debug)]
pub(crate) struct Bonds {
    /// The cascading cuts of the grants above. Work under this grant must be inside their
    /// frontiers.
    pub(crate) cascading: Arc<[At]>,
    /// Whether a grant in the chain is outside the frontier of a cut, or on a forked log. Then no
    /// use of this grant counts.
    pub(crate) void: bool,
}

impl Standing {
    pub(crate) fn root(&self) -> Option<NodeId> {
        self.history.entries().get(self.history.era()).map(|first| first.statement.author)
    }

    /// Whether a cut of `target` by `author` lists operations of the previous root (rule ID-41).
    pub(crate) fn is_closing(&self, author: &NodeId, target: &OpId) -> bool {
        let previous = self.history.eras().nth_back(1);
        self.root() == Some(*author) && previous.is_some() && previous == self.history.find(target)
    }

    pub(crate) fn grant(&self, at: At) -> Option<Grant<'_>> {
        self.history.statement(at).value().action.as_grant()
    }

    pub(crate) fn grants_of(&self, holder: &NodeId) -> &[At] {
        self.by_holder.get(holder).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn holders(&self) -> impl Iterator<Item = (&NodeId, &[At])> {
        self.by_holder.iter().map(|(holder, grants)| (holder, grants.as_slice()))
    }

    /// The chain of a grant: itself, its parent, and so on, up to the one without a parent.
    pub(crate) fn chain(&self, grant: At) -> Vec<At> {
        core::iter::successors(Some(grant), |at| self.grants.get(at)?.parent).collect()
    }

    /// The nodes that may pass on grants for a prefix, according to the policies in a past (rule
    /// ID-30). The strictest policy of all enclosing prefixes wins. Policies that were replaced by
    /// later ones are ignored.
    pub(crate) fn grantors(&self, past: &Past, prefix: &BlindPath) -> Grantors {
        let around = self.policies.iter().filter(|(outer, _)| outer.is_prefix_of(prefix));
        let strictest = around.filter_map(|(_, policies)| {
            let mut standing: Vec<At> = Vec::new();
            let mut strictest = None;
            for &(at, grantors) in policies.iter().rev() {
                let position = self.history.entry(at).position;
                let replaced = |&later: &At| self.history.entry(later).past.contains(position);
                if past.contains(position) && !standing.iter().any(replaced) {
                    standing.push(at);
                    strictest = strictest.max(grantors);
                }
            }
            strictest
        });
        strictest.max().unwrap_or(Grantors::Holders)
    }

    /// Whether new uses of a grant count: no cut binds it, and its chain is not void.
    pub(crate) fn is_live(&self, grant: At) -> bool {
        self.may_use(View::All, grant)
    }

    /// Adds an accepted statement.
    pub(crate) fn push(&mut self, candidate: Candidate) -> At {
        let (at, forks) = self.history.push(candidate);
        let statement = self.history.statement(at);
        let author = statement.author;
        let seq = statement.seq;
        match &statement.value().action {
            action @ (Action::Grant { .. } | Action::Recover { .. }) => {
                if let Some(Grant { parent, holder, .. }) = action.as_grant() {
                    let parent = parent.and_then(|parent| self.history.find(&parent));
                    self.push_grant(at, parent, holder);
                }
            }
            Action::Guardians { .. } => self.guardians.push(at),
            Action::Succeed { .. } => self.guardians.clear(),
            Action::Cut { grant, .. } if self.is_closing(&author, grant) => {
                if let Some(era) = self.history.find(grant) {
                    self.closings.entry(era).or_default().push(at);
                }
            }
            Action::Cut { grant, .. } => {
                if let Some(target) = self.history.find(grant)
                    && let Some(link) = self.grants.get_mut(&target)
                {
                    link.cuts.push(at);
                    self.settle_below(target);
                }
            }
            Action::Endorse { operation } => {
                let operation = *operation;
                self.endorsements.entry(operation).or_default().push(at);
            }
            Action::Policy { prefix, body } => {
                let (prefix, grantors) = (prefix.clone(), grantors_of(body));
                self.policies.entry(prefix).or_default().push((at, grantors));
            }
            _ => {}
        }
        if forks {
            let frozen: Vec<At> = self.history.of_author_from(&author, seq).collect();
            for at in frozen {
                self.settle(at);
            }
        }
        at
    }

    fn push_grant(&mut self, at: At, parent: Option<At>, holder: NodeId) {
        let bonds = Bonds { cascading: Arc::from([]), void: false };
        self.grants.insert(at, Link { parent, children: Vec::new(), cuts: Vec::new(), bonds });
        if let Some(above) = parent.and_then(|parent| self.grants.get_mut(&parent)) {
            above.children.push(at);
        }
        self.by_holder.entry(holder).or_default().push(at);
        self.settle(at);
    }

    /// Computes the `Bonds` of a grant again, and those of all grants below it.
    fn settle(&mut self, grant: At) {
        let Some(parent) = self.grants.get(&grant).map(|link| link.parent) else { return };
        let above = parent.and_then(|parent| Some((parent, self.grants.get(&parent)?.bonds.clone())));
        let bonds = self.step(View::All, above, grant);
        if let Some(link) = self.grants.get_mut(&grant) {
            link.bonds = bonds;
        }
        self.settle_below(grant);
    }

    fn settle_below(&mut self, grant: At) {
        let mut open: Vec<At> = self.grants.get(&grant).map_or_else(Vec::new, |link| link.children.clone());
        while let Some(at) = open.pop() {
            let Some((parent, children)) =
                self.grants.get(&at).map(|link| (link.parent, link.children.clone()))
            else {
                continue;
            };
            let above = parent.and_then(|parent| Some((parent, self.grants.get(&parent)?.bonds.clone())));
            let bonds = self.step(View::All, above, at);
            if let Some(link) = self.grants.get_mut(&at) {
                link.bonds = bonds;
            }
            open.extend(children);
        }
    }

    /// Computes the `Bonds` of `grant` from those of its parent. The grant is work under the
    /// parent, so the parent's cuts apply to it.
    fn step(&self, view: View<'_>, above: Option<(At, Bonds)>, grant: At) -> Bonds {
        let Some((parent, above)) = above else {
            return Bonds { cascading: Arc::from([]), void: self.is_frozen(view, grant, &[]) };
        };
        let binding = self.binding(view, parent, &above);
        let outside = binding.iter().any(|&cut| !self.is_inside(cut, grant));
        let void = above.void || outside || self.is_frozen(view, grant, &binding);
        let passed_on: Vec<At> = binding.into_iter().filter(|&cut| self.cascades(cut)).collect();
        let cascading = if passed_on == *above.cascading { above.cascading } else { passed_on.into() };
        Bonds { cascading, void }
    }

    pub(crate) fn bonds(&self, view: View<'_>, grant: At) -> Bonds {
        if let (View::All, Some(link)) = (view, self.grants.get(&grant)) {
            return link.bonds.clone();
        }
        let mut above: Option<(At, Bonds)> = None;
        for at in self.chain(grant).into_iter().rev() {
            let bonds = self.step(view, above.take(), at);
            above = Some((at, bonds));
        }
        above.map_or(Bonds { cascading: Arc::from([]), void: true }, |(_, bonds)| bonds)
    }

    /// The cuts that bind `grant` (rule ID-13).
    pub(crate) fn binding(&self, view: View<'_>, grant: At, bonds: &Bonds) -> Vec<At> {
        let direct = self.grants.get(&grant).map_or(&[][..], |link| &link.cuts);
        let in_view = direct.iter().filter(|&&cut| view.contains(self.history.entry(cut).position));
        in_view.chain(bonds.cascading.iter()).copied().collect()
    }

    pub(crate) fn may_use(&self, view: View<'_>, grant: At) -> bool {
        let bonds = self.bonds(view, grant);
        !bonds.void && self.binding(view, grant, &bonds).is_empty()
    }

    fn cut(&self, at: At) -> Option<(&[(NodeId, Frontier)], bool)> {
        match &self.history.statement(at).value().action {
            Action::Cut { frontier, cascade, .. } => Some((frontier, *cascade)),
            _ => None,
        }
    }

    fn cascades(&self, cut: At) -> bool {
        self.cut(cut).is_some_and(|(_, cascade)| cascade)
    }

    pub(crate) fn frontier(&self, cut: At, author: &NodeId) -> Option<&Frontier> {
        let (frontier, _) = self.cut(cut)?;
        let found = frontier.binary_search_by_key(author, |(author, _)| *author).ok()?;
        frontier.get(found).map(|(_, frontier)| frontier)
    }

    /// Whether a cut's frontier marks the statement, or a later one on the same branch.
    pub(crate) fn is_inside(&self, cut: At, at: At) -> bool {
        let entry = self.history.entry(at);
        let mark = self.frontier(cut, &entry.statement.author).and_then(|frontier| frontier.control);
        // The past of a mark holds one branch of its author's log only. Otherwise the marked
        // statement would have been refused.
        mark.and_then(|mark| self.history.find(&mark.id))
            .is_some_and(|mark| self.history.entry(mark).past.contains(entry.position))
    }

    /// Whether a fork voids a statement (rule ID-14). The statement stays valid if it is inside the
    /// frontier of a cut in `binding` from the same era.
    pub(crate) fn is_frozen(&self, view: View<'_>, at: At, binding: &[At]) -> bool {
        let (statement, era) = (self.history.statement(at), self.history.era_of(at));
        self.history.fork_of(&statement.author, era, view).is_some_and(|fork| fork <= statement.seq)
            && !binding.iter().any(|&cut| self.history.era_of(cut) == era && self.is_inside(cut, at))
    }
}
