//! Connects [`selective_sync`](crate::history::selective_sync) with the folder and the peers of a space.

use cs_folder::{Event, RelPath};
use cs_identity::{NodeId, OpId};
use cs_proto::api::Reply;
use cs_proto::wire::{Freeing as Say, Message};
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::ports::CommandId;
use crate::files::reasons::Intent;
use crate::files::selection::Selection;
use crate::history::selective_sync::freeing::Action;
use crate::history::selective_sync::jobs::Goal;
use crate::history::selective_sync::leases::{self, Question};
use crate::history::selective_sync::{Leases, evidence};
use crate::space::Space;

impl Space {
    /// Sets which parts this device keeps. Their missing content is fetched, and the fetching of
    /// other content stops.
    pub(crate) fn select(&mut self, cx: &mut Context, parts: Selection) {
        set_parts(self, parts);
        self.settle(cx);
    }

    /// Frees content, and answers the command at the end.
    pub(crate) fn free(&mut self, cx: &mut Context, command: CommandId, goal: Goal) {
        let is_leaving = matches!(goal, Goal::Leave);
        self.freeing.add_job(command, goal);
        if is_leaving {
            self.confirm_again(cx);
        }
        self.free_on(cx);
    }

    /// Runs the steps of freeing and carries out their actions, until an answer must be awaited.
    pub(crate) fn free_on(&mut self, cx: &mut Context) {
        let mut goes_on = true;
        loop {
            while let Some(action) = self.freeing.poll_action() {
                match action {
                    Action::Send(peer, what) => {
                        let message = Message::Freeing { space: self.id.into(), what };
                        self.links.send(cx, peer, Lane::Normal, &message);
                    }
                    Action::Read(ids) => self.read_own_chunks(cx, ids),
                    Action::ReadBack(pairs) => {
                        self.with_keepers(cx, |keepers, _, _, _| keepers.read_back(pairs))
                    }
                    Action::Remove(path) => {
                        if !self.change_path(cx, Intent::Free, &path) {
                            self.freeing.note_not_removed(&path, None);
                            goes_on = true;
                        }
                    }
                    Action::RemoveDocuments => {
                        self.render_all();
                        self.render_documents(cx);
                    }
                    Action::KeepParts(parts) => {
                        self.select(cx, parts);
                        self.keep_settings(cx);
                    }
                    Action::Leave => self.say_goodbye(cx),
                    Action::Answer(id, freed) => cx.outbox.answer(id, Ok(Reply::Freed(freed))),
                }
            }
            if !goes_on || !self.freeing.has_jobs() {
                return;
            }
            let mut freeing = std::mem::take(&mut self.freeing);
            let is_projecting = self.projection.is_busy(&self.files);
            let Self { tree, files, links, leases, .. } = &*self;
            goes_on = freeing.step(
                cx,
                &evidence::View { tree, files, links, leases, copies: self.copies(), is_projecting },
            );
            self.freeing = freeing;
        }
    }

    /// Borrows the leases together with the parts that they read.
    fn leases(&mut self) -> (&mut Leases, leases::View<'_>) {
        let Self { leases, replica, tree, files, links, freeing, ends_at, .. } = self;
        (leases, leases::View { replica, tree, files, links, freeing, has_left: ends_at.is_some() })
    }

    /// Gives the requests of a peer to the leases, and its answers to freeing.
    pub(crate) fn on_freeing(&mut self, cx: &mut Context, peer: NodeId, what: Say) -> Result<(), Fault> {
        let (leases, view) = self.leases();
        match what {
            Say::Prove { version, number, nonce } => {
                let question = Question { version: OpId::from_bytes(version.0), number, nonce: nonce.0 };
                let wanted = leases.prove(cx, &view, peer, question)?;
                self.read_own_chunks(cx, wanted);
            }
            Say::Keep { version, number } => {
                let promise = leases.grant(cx, &view, peer, OpId::from_bytes(version.0));
                view.send(cx, peer, Say::Kept { version, number, promise });
            }
            Say::Done { version } => {
                let wanted = leases.release(cx, &view, peer, OpId::from_bytes(version.0));
                self.read_own_chunks(cx, wanted);
            }
            Say::Reading => self.freeing.heard_of(cx.now, peer),
            Say::Proof { version, number, proof } => {
                let asked = (OpId::from_bytes(version.0), number);
                self.freeing.on_proof(cx, peer, asked, proof.map(|proof| proof.0));
                self.free_on(cx);
            }
            Say::Kept { version, number, promise } => {
                self.freeing.on_kept(cx, peer, (OpId::from_bytes(version.0), number), promise);
                self.free_on(cx);
            }
        }
        Ok(())
    }

    /// Takes the folder events for freeing and leases. Returns `true` if nobody else needs
    /// the event.
    pub(crate) fn take_freeing_news(&mut self, cx: &mut Context, event: &Event) -> bool {
        let goes_on = match event {
            Event::Opened | Event::Failed { .. } => {
                self.freeing.stop();
                true
            }
            Event::Edited { path } => self.freeing.note_not_removed(path, None),
            Event::Trouble { path, text: why, .. } => self.freeing.note_not_removed(path, Some(why)),
            // The file was freed, or its part is no longer kept, while the folder was looking for
            // its chunks.
            Event::Needs { path, .. } => return self.tree.is_elsewhere(path),
            Event::ChunkRead { peer, id, data } if *peer == cx.me => {
                let (leases, view) = self.leases();
                let wanted = leases.take_chunk(cx, &view, id, data.as_deref());
                self.read_own_chunks(cx, wanted);
                self.freeing.take_chunk(cx.now, id, data.as_deref())
            }
            _ => false,
        };
        if goes_on {
            self.free_on(cx);
        }
        goes_on && matches!(event, Event::Trouble { .. })
    }

    /// Notes that the folder has applied a path, which may have been its removal by freeing.
    pub(crate) fn note_freed(&mut self, cx: &mut Context, path: &RelPath) {
        if self.freeing.note_removed(path) {
            self.tree.set_on_disk(path, Vec::new());
            self.changed(cx.now);
            self.free_on(cx);
        }
    }

    /// Ends the proofs for and by a device that has disconnected.
    pub(crate) fn holder_gone(&mut self, cx: &mut Context, peer: NodeId) {
        self.leases.peer_gone(&peer);
        if self.freeing.peer_gone(peer) {
            self.free_on(cx);
        }
    }

    pub(crate) fn on_freeing_timeout(&mut self, cx: &mut Context) {
        let (leases, view) = self.leases();
        let wanted = leases.handle_timeout(cx, &view);
        self.read_own_chunks(cx, wanted);
        if self.freeing.timeout().is_some_and(|at| at <= cx.now) {
            self.freeing.handle_timeout(cx);
            self.free_on(cx);
        }
    }

    pub(crate) fn on_moved_timeout(&mut self, cx: &mut Context) {
        if self.moved.timeout().is_none_or(|at| at > cx.now) {
            return;
        }
        let Some(parts) = self.moved.check(cx, &self.files, &self.tree) else { return self.settle(cx) };
        self.select(cx, parts);
        self.keep_settings(cx);
    }

    /// Renames the absent files of the directories that the user has renamed.
    pub(crate) fn follow_renames(&mut self, cx: &mut Context) {
        let deleted = self.moved.take_deleted();
        for dir in deleted.directories() {
            let has_absent = self.tree.walk(dir).any(|(_, node)| !node.is_gone())
                || self.absent().documents_in(dir).next().is_some();
            let to = has_absent.then(|| deleted.new_name(cx, self.file_view(), dir)).flatten();
            if let Some(to) = to.filter(|to| self.may_follow(cx, dir, to)) {
                // If this fails, the files stay under the old name.
                let _ = self.relocate(cx, dir, &to);
            }
        }
    }

    /// Whether the rest of a directory can be renamed, without replacing or losing anything.
    fn may_follow(&self, cx: &Context, from: &RelPath, to: &RelPath) -> bool {
        let files = self.tree.below(from).filter(|(_, node)| !node.is_gone() && !node.is_dir());
        let is_free = |new: RelPath| !self.tree.has(&new) && self.documents.entry(&new).is_none();
        let mut paths = files.map(|(path, _)| path).chain(self.absent().documents_in(from));
        paths.all(|path| path.moved(from, to).is_some_and(is_free))
            && !self.absent().has_conflict_in(from)
            && self.copies().survives_rename(cx, from)
    }
}

/// Lets the parts follow the renames that have just arrived.
pub(super) fn follow_renamed_parts(space: &mut Space, cx: &mut Context) {
    if let Some((parts, names)) = space.moved.parts.take() {
        set_parts(space, parts);
        space.keep_settings(cx);
        space.widen(cx, Vec::from_iter(names.iter().map(|name| space.replica.prefix_of(name))));
    }
}

fn set_parts(space: &mut Space, parts: Selection) {
    space.tree.select(parts);
    space.files.groups.note_selection(&space.tree);
    space.render_all();
    let is_unwanted = |path: &&RelPath| space.tree.is_elsewhere(path) && !space.files.groups.is_staged(path);
    for path in Vec::from_iter(space.files.paths.applying().filter(is_unwanted).cloned()) {
        space.files.transfers.give_up(&space.files.paths, &path);
        space.files.take_back(&path);
    }
}
