//! The sides of a group's conflict: what each one holds, and the versions that end the conflict
//! (NODE-60).

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::{NodeId, OpId};
use cs_merge::git::Sides;

use crate::base::context::Context;
use crate::files::groups::kinds::{Kind, Part, Role, Step};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{Seal, State, Vector, Weight, device};
use crate::files::groups::{Members, is_here};
use crate::files::merging::beside::beside;
use crate::files::tree::{Head, PathNode, winner};
use crate::files::versions::file_versions;
use crate::files::{Files, View};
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
pub(super) fn is_of(side: &Sealed, head: &Head) -> bool {
    head.author == side.author || side.covers(&head.author, head.clock)
}

pub(super) fn ids(heads: &[Head]) -> Vec<OpId> {
    heads.iter().map(|head| head.id).collect()
}

/// The version of a path on each side, and the last one that each pair has in common.
pub(super) type Versions = Sides<Option<Head>>;

pub(super) fn content(version: &Option<Head>) -> &Content {
    version.as_ref().map_or(&Content::Deleted, |head| &head.content)
}

/// Returns a content without its time.
pub(super) fn data_of(content: &Content) -> Content {
    let mut data = content.clone();
    if let Content::File { mtime_ns, .. } = &mut data {
        *mtime_ns = 0;
    }
    data
}

impl Members<'_> {
    /// Returns the version that a side has at a path.
    pub(super) fn version_of(
        &self,
        cx: &Context,
        side: &Sealed,
        path: &RelPath,
        node: &PathNode,
    ) -> Option<Head> {
        // A device with the same state may have refreshed a note, and the content before may be nowhere.
        let is_note = side.clock > 0 && matches!(self.part(path), Some((Role::Note, _)));
        let is_of = |side: &Sealed, head: &Head| {
            let is_alike = |it: &Sealed| it.state().changes == side.state().changes && head.clock <= it.clock;
            is_of(side, head) || is_note && self.ledger.last_seal(&head.author).is_some_and(is_alike)
        };
        match node.heads() {
            [only] if is_of(side, only) => Some(only.clone()),
            heads if heads.iter().all(|head| is_of(side, head)) => {
                let own = heads.iter().filter(|head| head.author == side.author);
                own.max_by_key(|head| head.clock).or_else(|| winner(heads)).cloned()
            }
            _ => {
                let all = file_versions(cx, self.view.replica, self.view.tree, path).into_iter();
                let counting = all.filter(|head| is_of(side, head) && !self.view.tree.is_void(&head.id));
                let counting = Vec::from_iter(counting);
                // A side that has merged a deletion of an object with a new version of it has that object.
                let is_object = matches!(self.part(path), Some((Role::Object, _)));
                let has_survived = |head: &Head| is_object && self.has_survived(cx, head, &counting);
                counting.iter().max_by_key(|head| (has_survived(head), head.clock, head.id)).cloned()
            }
        }
    }

    /// Whether a version has a content, and none of these deletions follows it.
    fn has_survived(&self, cx: &Context, version: &Head, all: &[Head]) -> bool {
        let replica = self.view.replica;
        let Some(operation) = replica.stored_operation(cx, &version.id) else { return false };
        let deletions =
            Vec::from_iter(all.iter().filter(|it| it.content == Content::Deleted).map(|it| it.id));
        !past_of(&cx.store.document(&replica.id, &operation.document), &deletions).contains(&version.id)
    }

    fn content_of(&self, cx: &Context, side: &Sealed, path: &RelPath, node: &PathNode) -> Content {
        content(&self.version_of(cx, side, path, node)).clone()
    }

    /// Whether a side has the group, and has not deleted or renamed it.
    pub(super) fn exists_on(&self, cx: &Context, side: &Sealed) -> bool {
        let has = |anchor: RelPath| Some(self.content_of(cx, side, &anchor, self.view.tree.node(&anchor)?));
        self.kind.anchor(self.root).and_then(has).is_some_and(|content| content != Content::Deleted)
    }

    pub(super) fn compare(
        &self,
        cx: &Context,
        sides: &[&Sealed],
        path: &RelPath,
        node: &PathNode,
    ) -> Versions {
        let View { replica, tree, .. } = self.view;
        let own: Vec<_> = sides.iter().map(|side| self.version_of(cx, side, path, node)).collect();
        let base = |one: usize, other: usize| {
            let (ours, theirs) = (own[one].as_ref()?, own[other].as_ref()?);
            if ours.id == theirs.id {
                return Some(ours.clone());
            }
            let stored = cx.store.document(&replica.id, &replica.stored_operation(cx, &ours.id)?.document);
            let pasts = [ours, theirs].map(|head| past_of(&stored, &[head.id]));
            let is_common = |it: &Head| {
                pasts.iter().all(|past| past.contains(&it.id))
                    && is_of(sides[one], it)
                    && is_of(sides[other], it)
            };
            file_versions(cx, replica, tree, path)
                .into_iter()
                .filter(is_common)
                .max_by_key(|it| (it.clock, it.id))
        };
        Sides::new(own.clone(), base)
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

    /// Returns the versions that give all members one content: that in `chosen`, or else that of the side
    /// `kept`, or else that of the only side that has changed it.
    pub(super) fn combined(
        &self,
        cx: &Context,
        sides: &[&Sealed],
        kept: Option<usize>,
        mut chosen: BTreeMap<RelPath, Content>,
    ) -> Vec<Write> {
        let (kept, mut writes) = (kept.map(|at| sides[at]), Vec::new());
        let stays = kept.is_none_or(|kept| self.exists_on(cx, kept));
        let have_all = sides.iter().all(|side| self.exists_on(cx, side));
        let marked = |path, content| self.marked(FileVersion::new(path, content), Weight::Major);
        self.visit(self.whole(), |path, node, role| {
            let heads = node.heads();
            let is_later = |head: &Head| {
                kept.is_none_or(|kept| head.author != kept.author)
                    && !sides.iter().any(|side| side.covers(&head.author, head.clock))
            };
            let of = |side: &&Sealed| self.content_of(cx, side, &path, node);
            let content = match (chosen.remove(&path), role, kept) {
                (Some(content), ..) => content,
                _ if heads.iter().all(|head| sides.iter().all(|side| is_of(side, head))) => return,
                // An edit since the last change of the state merges as usual.
                (_, Role::Working, _) if heads.iter().any(is_later) => return,
                (_, Role::Setting, Some(_)) if have_all && !node.in_conflict() => return,
                (_, Role::Object, _) if stays && !node.is_gone() => return,
                (_, Role::Object, _) if stays => sides.iter().map(of).max().unwrap_or(Content::Deleted),
                (_, _, Some(kept)) => of(&kept),
                (_, Role::Working | Role::Setting, None) if heads.len() > 1 => {
                    let versions = self.compare(cx, sides, &path, node);
                    let [only] = versions.current(|it| data_of(content(it)))[..] else { return };
                    content(&versions.sides()[only]).clone()
                }
                _ => return,
            };
            if heads.iter().any(|head| !head.content.same_data(&content)) {
                writes.push((marked(path, content), ids(heads)));
            }
        });
        writes.extend(chosen.into_iter().map(|(path, content)| (marked(path, content), Vec::new())));
        writes
    }

    /// Returns the last version of each device that the folder holds.
    pub(super) fn versions_here(&self, cx: &Context, here: &State) -> Vector {
        // A file may equal one of a major change that the folder has not applied, by chance.
        let mut first_lacking: BTreeMap<NodeId, u64> = BTreeMap::new();
        for (_, node, _) in self.unsettled() {
            for Head { author, clock, .. } in node.heads() {
                let is_new = *clock > here.versions.of(device(author));
                if is_new && self.ledger.major_after(author, here.changes.of(device(author))).is_some() {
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
        self.visit(self.whole(), |_, node, _| {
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
    pub(super) fn corrections(&self, cx: &Context, files: &Files, state: &State) -> Vec<Write> {
        let seal = Seal { kind: self.kind, state: state.clone(), counts: Vector::default() };
        let side = Sealed { id: OpId::from_bytes([0; 32]), author: cx.me, clock: 0, seal };
        // What has moved ahead belongs to the repository that had this name before.
        let is_another = LazyCell::new(|| self.has_come_since(cx, &side, state));
        let mut writes = Vec::new();
        self.visit(self.whole(), |path, node, role| {
            let (heads, is_settled) = (node.heads(), node.is_settled());
            let is_decision = |head: &Head| head.author == cx.me && self.ledger.is_major(&cx.me, head.clock);
            let may_differ = match role {
                // The journal of a freed database does not fit one that the folder has.
                _ if node.is_elsewhere() => {
                    self.kind == Kind::Sqlite && is_here(self.view.tree, self.root, self.kind)
                }
                // Of several versions, the side has its own one, and the folder may hold another.
                _ if is_settled && matches!(heads, [only] if is_of(&side, only)) => false,
                Role::State | Role::Note => true,
                Role::Working if is_settled => {
                    !node.in_conflict() && (!self.has_moved_ahead(cx, &path, node) || *is_another)
                }
                Role::Working => heads.iter().any(is_decision),
                // A version of another side may follow this one's deletion of an object that the folder still has.
                Role::Object => {
                    node.is_gone()
                        || self.view.content_on_disk(cx, &path).is_some_and(|it| it != Content::Deleted)
                }
                Role::Setting => false,
            };
            if !may_differ || files.is_damaged(&path) {
                return;
            }
            let absent = node.on_disk.is_empty().then_some(Content::Deleted);
            let Some(content) = self.view.content_on_disk(cx, &path).or(absent) else { return };
            if !self.content_of(cx, &side, &path, node).same_data(&content) {
                // It does not follow a decision that the folder never had, which would then count as a base.
                let is_seen = |head: &&Head| is_of(&side, head) && (is_settled || !is_decision(head));
                let seen = heads.iter().filter(|head| is_seen(head) || head.content.same_data(&content));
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

    /// Whether another device has renamed the working tree, and the folder has followed that with this file so far.
    fn has_moved_ahead(&self, cx: &Context, path: &RelPath, node: &PathNode) -> bool {
        let deletion = node.winner().filter(|it| it.author != cx.me && it.content == Content::Deleted);
        let departure = deletion.and_then(|it| self.view.replica.stored_version(cx, &it.id)?.departure());
        departure.is_some_and(|(_, to)| self.part(&to).is_none() && to.name() == path.name())
    }

    /// Returns the versions that bring back what another device has removed as unused: the entries of this
    /// device's worktrees, and objects. That device may not have known the refs that keep a lost side
    /// reachable here. `will_rescue` is true if these refs are still to be written.
    pub(super) fn revivals(&self, cx: &Context, will_rescue: bool) -> Vec<Write> {
        if !is_here(self.view.tree, self.root, self.kind) {
            return Vec::new();
        }
        let mut rescued: Vec<Head> = Vec::new();
        self.visit(self.kind.rescued(self.root), |_, node, _| {
            rescued.extend(node.winner().filter(|head| data(&head.content).is_some()).cloned());
        });
        let gone = || self.unsettled().filter(|(_, node, _)| node.is_gone());
        let entries =
            Vec::from_iter(gone().filter_map(|(path, node, _)| self.own_worktree(cx, &path, &node)));
        let revive = |(path, node, part): (RelPath, PathNode, Part)| {
            let is_object = matches!(part, (Role::Object, Step::Data | Step::PackIndex));
            let is_unknown = || {
                let deleter = node.winner().and_then(|head| self.ledger.last_seal(&head.author));
                deleter.is_some_and(|deleter| will_rescue || rescued.iter().any(|head| !is_of(deleter, head)))
            };
            let is_entry = entries.iter().any(|entry| entry.holds(&path) || path.holds(entry));
            let is_needed = is_entry || is_object && (!entries.is_empty() || is_unknown());
            let content = is_needed.then(|| self.view.content_on_disk(cx, &path))??;
            (is_entry || data(&content).is_some())
                .then(|| (FileVersion::new(path, content), ids(node.heads())))
        };
        gone().filter_map(revive).collect()
    }

    /// Returns the versions that keep a repository whole whose `tip` builds on versions that have ceased to count, as
    /// those of a revoked device. Only objects, directories and `HEAD` stay: no ref, hook or setting does.
    pub(super) fn foundations(&self, cx: &Context, tip: &Sealed) -> Vec<Write> {
        let changed = tip.state().changes.of(device(&tip.author));
        let is_below_tip = |id: &OpId| {
            self.written(cx, id).is_some_and(|(author, clock)| {
                author != tip.author && clock < changed && tip.covers(&author, clock)
            })
        };
        let keep = |(path, node, (role, _)): (RelPath, PathNode, Part)| {
            let content = self.view.content_held(cx, &node).filter(|it| *it != Content::Deleted)?;
            let is_needed = role == Role::Object
                || role == Role::State && (content == Content::Dir || self.kind.anchor(self.root)? == path);
            (is_needed && node.on_disk.iter().any(is_below_tip))
                .then(|| (FileVersion::new(path, content), Vec::new()))
        };
        let void = self.unsettled().filter(|(_, node, _)| self.kind == Kind::Git && node.heads().is_empty());
        void.filter_map(keep).collect()
    }

    /// Returns the entry of a worktree, if the path is its `gitdir` file, this device has made it, and
    /// the worktree itself is not being removed.
    fn own_worktree(&self, cx: &Context, path: &RelPath, node: &PathNode) -> Option<RelPath> {
        let is_entry = |dir: &RelPath| {
            path.name() == b"gitdir" && dir.parent().is_some_and(|it| it.name() == b"worktrees")
        };
        let entry = path.parent().filter(|dir| is_entry(dir) && self.root.holds(dir))?;
        let is_own =
            node.on_disk.iter().filter_map(|id| self.written(cx, id)).any(|(author, _)| author == cx.me);
        let is_removed = self.roots.links_to(self.root, &entry).any(|file| !self.view.tree.has(file));
        (is_own && !is_removed).then_some(entry)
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

    /// Whether a decision may have replaced what the folder has at a path: a later version deletes it, or repeats
    /// an earlier content. Otherwise people have edited the file who knew this version.
    pub(super) fn is_taken_back(&self, cx: &Context, path: &RelPath) -> bool {
        let View { replica, tree, .. } = self.view;
        let Some(node) = tree.node(path) else { return true };
        let stored = node.on_disk.first().and_then(|id| replica.stored_operation(cx, id));
        let Some(stored) = stored.map(|it| cx.store.document(&replica.id, &it.document)) else { return true };
        let (own, all) = (past_of(&stored, &node.on_disk), file_versions(cx, replica, tree, path));
        let is_repeated =
            |later: &Head| all.iter().any(|it| it.id != later.id && it.content == later.content);
        all.iter()
            .filter(|it| !own.contains(&it.id))
            .any(|it| it.content == Content::Deleted || is_repeated(it))
    }

    /// Whether a decision has already copied the refs that would get this label. Its end is the time of their side.
    pub(super) fn has_rescued(&self, label: &str) -> bool {
        let time = label.rsplit('-').next().unwrap_or_default();
        let dirs = self.kind.rescued(self.root);
        let mut all = dirs.iter().flatten().flat_map(|dir| self.view.tree.below(dir));
        all.any(|(path, node)| node.is_dir() && path.name().ends_with(time.as_bytes()))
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
        let left = heads
            .iter()
            .zip(origins)
            .filter(|(head, _)| role != Role::Note || !self.is_outdated(cx, head, heads));
        let (chosen, _) =
            left.max_by_key(rank).or(node.winner().map(|head| (head, (head.author, head.clock))))?;
        Some((FileVersion::new(path.clone(), chosen.content.clone()).into_choice().as_merge(), ids(heads)))
    }

    /// Whether a version only repeats one that another head has refreshed. That content may be nowhere.
    fn is_outdated(&self, cx: &Context, head: &Head, heads: &[Head]) -> bool {
        let replica = self.view.replica;
        let before = |id: &OpId| {
            let (author, clock) = self.written(cx, id)?;
            let is_refresh = self.ledger.is_marked(&author, clock) && !self.ledger.is_major(&author, clock);
            replica.stored_operation(cx, id).filter(|_| is_refresh)?.deps.first().copied()
        };
        let others = heads.iter().filter(|it| !it.content.same_data(&head.content));
        let mut refreshed = others.flat_map(|it| std::iter::successors(before(&it.id), before));
        refreshed.any(|id| replica.content_of(cx, &id).as_ref() == Some(&head.content))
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
