//! The sides of a group's conflict: what each one holds, and the versions that end the conflict
//! (NODE-60).

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::files::View;
use crate::files::groups::kinds::{Kind, Part, Role, Step};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{Seal, State, Vector, Weight, device};
use crate::files::groups::{Members, is_here, with_mark};
use crate::files::merging::beside::beside;
use crate::files::tree::{Head, PathNode, winner};
use crate::files::versions::file_versions;
use crate::replica::Body;
use crate::replica::drafts::past_of;

/// A version to write, with the versions that it supersedes.
pub(crate) type Write = (FileVersion, Vec<OpId>);

/// Returns what a program would read. An empty journal is the same as none.
pub(super) fn data(content: &Content) -> Option<&Content> {
    (content.size() > 0 || matches!(content, Content::Symlink { .. })).then_some(content)
}

pub(super) fn has_same_data(a: Option<&Content>, b: Option<&Content>) -> bool {
    match (a.and_then(data), b.and_then(data)) {
        (Some(a), Some(b)) => a.same_bytes(b) || a == b,
        (a, b) => a == b,
    }
}

/// Whether a side has a version. The author of its seal has gone on from there, so all its own
/// versions count.
fn is_of(side: &Sealed, head: &Head) -> bool {
    head.author == side.author || side.covers(&head.author, head.clock)
}

fn ids(heads: &[Head]) -> Vec<OpId> {
    heads.iter().map(|head| head.id).collect()
}

impl Members<'_> {
    /// Returns what a side holds at a path.
    fn content_of(&self, cx: &Context, side: &Sealed, path: &RelPath, node: &PathNode) -> Content {
        let found = match node.heads() {
            [only] if is_of(side, only) => Some(only.clone()),
            heads if heads.iter().all(|head| is_of(side, head)) => {
                let own = heads.iter().filter(|head| head.author == side.author);
                own.max_by_key(|head| head.clock).or_else(|| winner(heads)).cloned()
            }
            _ => {
                let all = file_versions(cx, self.view.replica, self.view.tree, path).into_iter();
                let counting = all.filter(|head| is_of(side, head) && !self.view.tree.is_void(&head.id));
                counting.max_by_key(|head| (head.clock, head.id))
            }
        };
        found.map_or(Content::Deleted, |head| head.content)
    }

    /// Whether all sides have the same state, as after the same checkout on two devices.
    pub(super) fn are_equal(&self, cx: &Context, sides: &[&Sealed]) -> bool {
        let mut are_equal = true;
        self.visit(self.kind.inner(self.root), |path, node, role| {
            if are_equal && role == Role::State {
                let held: Vec<_> = sides.iter().map(|side| self.content_of(cx, side, &path, node)).collect();
                are_equal = held.iter().all(|content| has_same_data(Some(content), held.first()));
            }
        });
        are_equal
    }

    /// Returns the versions that give all members the content of the side `kept`, and the state
    /// that follows from them.
    pub(super) fn decide(&self, cx: &Context, sides: &[&Sealed], kept: &Sealed) -> (Vec<Write>, State) {
        let mut writes = Vec::new();
        self.visit(self.kind.whole(self.root), |path, node, role| {
            let heads = node.heads();
            let is_later = |head: &Head| {
                head.author != kept.author && !sides.iter().any(|side| side.covers(&head.author, head.clock))
            };
            let stays = match role {
                _ if heads.iter().all(|head| sides.iter().all(|side| is_of(side, head))) => true,
                // An edit since the last change of the state merges as usual.
                Role::Working => heads.iter().any(is_later),
                Role::Setting => !node.in_conflict(),
                Role::Object => !node.is_gone(),
                Role::State | Role::Note => false,
            };
            if stays {
                return;
            }
            let mut content = self.content_of(cx, kept, &path, node);
            if role == Role::Object {
                let all = sides.iter().map(|side| self.content_of(cx, side, &path, node));
                content = all.max().unwrap_or(content);
            }
            if heads.iter().any(|head| !head.content.same_data(&content)) {
                writes.push((self.marked(FileVersion::new(path, content), Weight::Major), ids(heads)));
            }
        });
        let mut state = joined(sides);
        for (device, clock) in sides.iter().flat_map(|side| side.state().changes.iter()) {
            if clock > kept.state().changes.of(device) {
                state.overruled.raise(device, clock);
            }
        }
        (writes, state)
    }

    /// Returns the versions that copy the database of a side, with its journals, to a new name.
    /// The first one is the database.
    pub(super) fn copy_of(&self, cx: &Context, side: &Sealed) -> Vec<Write> {
        let Some(name) = beside(self.root, &side.id).ok().filter(|_| self.kind == Kind::Sqlite) else {
            return Vec::new();
        };
        let mut writes = Vec::new();
        self.visit(self.kind.inner(self.root), |path, node, _| {
            let content = self.content_of(cx, side, &path, node);
            if let Some(path) = path.moved(self.root, &name).filter(|_| data(&content).is_some()) {
                let deps = self.view.tree.node(&path).map(|node| ids(node.heads())).unwrap_or_default();
                writes.push((
                    with_mark(FileVersion::new(path, content), &name, self.kind, Weight::Minor),
                    deps,
                ));
            }
        });
        writes
    }

    /// Returns the last version of each device that the folder holds.
    pub(super) fn versions_here(&self, cx: &Context, here: &State) -> Vector {
        // A file may equal one of a major change that the folder has not applied, by chance.
        let mut first_lacking: BTreeMap<NodeId, u64> = BTreeMap::new();
        for (_, node, _) in self.unsettled() {
            for Head { author, clock, .. } in node.heads() {
                let is_new = *clock > here.versions.of(device(author));
                if is_new && self.ledger.has_major_after(author, here.changes.of(device(author))) {
                    first_lacking
                        .entry(*author)
                        .and_modify(|first| *first = (*first).min(*clock))
                        .or_insert(*clock);
                }
            }
        }
        let is_applied =
            |(author, clock): &(NodeId, u64)| first_lacking.get(author).is_none_or(|first| clock < first);
        let mut versions = Vector::default();
        self.visit(self.kind.whole(self.root), |_, node, _| {
            for id in &node.on_disk {
                let head = node.heads().iter().find(|head| head.id == *id);
                let written = head.map(|head| (head.author, head.clock)).or_else(|| self.written(cx, id));
                written
                    .into_iter()
                    .filter(is_applied)
                    .for_each(|(author, clock)| versions.raise(device(&author), clock));
            }
        });
        versions
    }

    /// Returns the versions that make the side of this device hold what its folder holds. The two
    /// differ if an edit got no version, because it equals one of another side. They also differ if
    /// the user changed the state before the folder had applied a decision.
    pub(super) fn corrections(&self, cx: &Context, state: &State) -> Vec<Write> {
        let seal = Seal { kind: self.kind, state: state.clone(), counts: Vector::default() };
        let side = Sealed { id: OpId::from_bytes([0; 32]), author: cx.me, clock: 0, seal };
        let mut writes = Vec::new();
        self.visit(self.kind.whole(self.root), |path, node, role| {
            let (heads, is_settled) = (node.heads(), node.is_settled());
            let is_decision = |head: &Head| head.author == cx.me && self.ledger.is_major(&cx.me, head.clock);
            let may_differ = match role {
                _ if node.is_elsewhere() || is_settled && heads.iter().all(|head| is_of(&side, head)) => {
                    false
                }
                Role::State | Role::Note => true,
                Role::Working if is_settled => !node.in_conflict(),
                Role::Working => heads.iter().any(is_decision),
                Role::Object => is_settled && node.is_gone(),
                Role::Setting => false,
            };
            if !may_differ {
                return;
            }
            let content = self.view.content_on_disk(cx, &path).unwrap_or(Content::Deleted);
            if !self.content_of(cx, &side, &path, node).same_data(&content) {
                let seen = heads.iter().filter(|head| is_of(&side, head) || head.content.same_data(&content));
                let own = node.on_disk.iter().copied().filter(|id| cx.store.has(id));
                let deps: BTreeSet<OpId> = seen.map(|head| head.id).chain(own).collect();
                writes.push((
                    self.marked(FileVersion::new(path, content), Weight::Major),
                    Vec::from_iter(deps),
                ));
            }
        });
        writes
    }

    /// Returns the versions that bring back objects which another device has removed as unreachable.
    /// That device may not have known the refs that keep a lost side reachable here. `will_rescue`
    /// is true if these refs are still to be written.
    pub(super) fn revivals(&self, cx: &Context, will_rescue: bool) -> Vec<Write> {
        let mut rescued: Vec<Head> = Vec::new();
        self.visit(self.kind.rescued(self.root), |_, node, _| {
            rescued.extend(node.winner().filter(|head| data(&head.content).is_some()).cloned());
        });
        let revive = |(path, node, part): (RelPath, PathNode, Part)| {
            let is_object = matches!(part, (Role::Object, Step::Data | Step::PackIndex));
            let deleter =
                self.ledger.last_seal(&node.winner().filter(|_| is_object && node.is_gone())?.author)?;
            let is_needed = will_rescue || rescued.iter().any(|head| !is_of(deleter, head));
            let content = is_needed.then(|| self.view.content_on_disk(cx, &path))??;
            Some((FileVersion::new(path, data(&content)?.clone()), ids(node.heads())))
        };
        let is_here = is_here(self.view.tree, self.root, self.kind);
        self.unsettled().filter(|_| is_here).filter_map(revive).collect()
    }

    /// Returns a version that keeps what the folder has at a path, although a decision has replaced it. If the
    /// kept side has edited the file too, this side's content gets a name of its own.
    pub(super) fn written_again(&self, cx: &Context, path: &RelPath) -> Option<Write> {
        let (View { replica, tree, .. }, content) = (self.view, self.view.content_on_disk(cx, path)?);
        let node = tree.node(path)?;
        let stored = node.on_disk.first().and_then(|id| replica.stored_operation(cx, id));
        let versions = stored.map(|it| cx.store.document(&replica.id, &it.document)).unwrap_or_default();
        let (heads, own) = (ids(node.heads()), past_of(&versions, &node.on_disk));
        let mut replaced = versions.iter().filter(|it| heads.contains(&it.id())).flat_map(|it| &it.deps);
        let (path, deps) = match node.is_gone() || replaced.all(|id| own.contains(id)) {
            true => (path.clone(), heads),
            false => (self.copy_name(path).filter(|copy| !tree.has(copy))?, Vec::new()),
        };
        Some((self.marked(FileVersion::new(path, content), Weight::Alone), deps))
    }

    /// Whether the folder has the copy of a file that [`Self::written_again`] has made.
    pub(super) fn has_copy(&self, path: &RelPath) -> bool {
        self.copy_name(path).is_some_and(|copy| self.view.tree.node(&copy).is_some_and(PathNode::is_settled))
    }

    fn copy_name(&self, path: &RelPath) -> Option<RelPath> {
        beside(path, self.view.tree.node(path)?.on_disk.first()?).ok()
    }

    /// Returns the version that ends a conflict which needs no person: at most one device has
    /// changed the state, and another one has refreshed the index or left an empty journal.
    pub(super) fn choice(
        &self,
        cx: &Context,
        tip: Option<&Sealed>,
        (path, node, role): (&RelPath, &PathNode, Role),
    ) -> Option<Write> {
        let heads = node.heads();
        let is_disputed = match role {
            Role::State | Role::Note => heads.iter().any(|head| !node.shows(&head.content)),
            Role::Object => node.in_conflict(),
            Role::Setting | Role::Working => false,
        };
        if !is_disputed {
            return None;
        }
        let origins: Vec<(NodeId, u64)> = heads.iter().map(|head| self.origin(cx, head)).collect();
        // A released node does not state what it changed.
        let are_marked = origins.iter().all(|(author, clock)| self.ledger.is_marked(author, *clock));
        if !are_marked && (role == Role::State || self.has_disputed_state()) {
            return None;
        }
        let size_before = self.size_before(cx, heads);
        let rank = |(head, (author, clock)): &(&Head, (NodeId, u64))| {
            let state = self.ledger.last_seal(author).zip(tip).filter(|_| are_marked);
            let is_current = state.is_none_or(|(own, tip)| own.state().changes == tip.state().changes);
            // A refreshed index keeps its size. One with newly staged files seldom does.
            let is_resized = size_before != Some(head.content.size());
            let is_major = are_marked && self.ledger.is_major(author, *clock);
            (is_current, is_major, is_major || is_resized, *clock, head.id)
        };
        let (chosen, _) = heads.iter().zip(origins).max_by_key(rank)?;
        Some((FileVersion::new(path.clone(), chosen.content.clone()).into_choice().as_merge(), ids(heads)))
    }

    fn has_disputed_state(&self) -> bool {
        let inside = self.view.tree.conflicts().range(self.root..).take_while(|path| self.root.holds(path));
        inside.filter_map(|path| self.part(path)).any(|(role, _)| role == Role::State)
    }

    /// Returns who wrote the content of a version, and when. A choice only repeats a content.
    fn origin(&self, cx: &Context, head: &Head) -> (NodeId, u64) {
        let replica = self.view.replica;
        let repeated = |id: &OpId| {
            let operation = replica.stored_operation(cx, id)?;
            let is_choice = matches!(replica.open_body(&operation)?, Body::File(file) if file.is_choice());
            let is_same = |dep: &OpId| replica.content_of(cx, dep).as_ref() == Some(&head.content);
            operation.deps.iter().copied().find(is_same).filter(|_| is_choice)
        };
        let first = std::iter::successors(Some(head.id), repeated).last();
        first.and_then(|id| self.written(cx, &id)).unwrap_or((head.author, head.clock))
    }

    /// Returns the size of the last version that all heads follow.
    fn size_before(&self, cx: &Context, heads: &[Head]) -> Option<u64> {
        let replica = self.view.replica;
        let versions =
            cx.store.document(&replica.id, &replica.stored_operation(cx, &heads.first()?.id)?.document);
        let pasts: Vec<BTreeSet<OpId>> = heads.iter().map(|head| past_of(&versions, &[head.id])).collect();
        let common = versions.iter().rev().find(|it| pasts.iter().all(|past| past.contains(&it.id())))?;
        Some(replica.content_of(cx, &common.id())?.size())
    }

    fn written(&self, cx: &Context, id: &OpId) -> Option<(NodeId, u64)> {
        let operation = self.view.replica.stored_operation(cx, id)?;
        Some((self.view.replica.members.device_of(&operation.author), operation.clock))
    }
}

/// Returns the state that follows all sides.
pub(super) fn joined(sides: &[&Sealed]) -> State {
    let mut state = State::default();
    for side in sides {
        state.join(side.state());
        state.versions.raise(device(&side.author), side.clock);
    }
    state
}
