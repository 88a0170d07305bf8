//! Connects a space with its [`Keepers`].

use std::cell::LazyCell;

use cs_folder::ChunkId;
use cs_identity::{NodeId, OpId, Unverified};
use cs_proto::api::{Problem, ProblemCode};
use cs_proto::wire::{Keeping, MAX_IDS};
use cs_store::Operation;

use crate::backup::{Action, Items, KEEPERS, KeeperDisk, KeeperTerms, Keepers, View};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::holders::Holders;
use crate::files::FolderState;
use crate::files::gate::Instruction;
use crate::history::copies::Check;
use crate::history::restore::Past;
use crate::history::retention::Schedule;
use crate::space::Space;

impl Space {
    /// Calls the keepers, and carries out their actions.
    pub(crate) fn with_keepers<T>(
        &mut self,
        cx: &mut Context,
        call: impl FnOnce(&mut Keepers, &mut Context, &View<'_>, &mut Holders) -> T,
    ) -> T {
        let summary = self.summary();
        let Self { replica, tree, documents, purging, merging, .. } = self;
        let past = Past {
            replica,
            tree,
            documents,
            purging,
            groups: &self.files.groups,
            paths: &self.files.paths,
            renamed_dirs: &merging.following.dirs,
            cuts: Default::default(),
        };
        let schedule = LazyCell::new(|| Schedule::new(replica, &merging.rules().moments));
        let view = View {
            old_versions: &|cx, path| past.old_versions(cx, &schedule, path),
            id: self.id,
            replica,
            links: &self.links,
            tree,
            seen: &self.seen,
            distant: &self.neighbours.distant,
            summary,
            may_upload: self.files.state == FolderState::Ready && !self.paused,
            is_leaving: self.freeing.is_leaving(),
        };
        let holders = &mut self.files.transfers.fetch.holders;
        let result = call(&mut self.keepers, cx, &view, holders);
        for action in self.keepers.finish(cx, &view, holders) {
            match action {
                Action::ReadChunk(id) => self.tell_folder(cx, Instruction::read(cx.me, id)),
                Action::Deliver { chunk, data } => self.on_chunk(cx, *KEEPERS, chunk, data),
                Action::FetchAgain => self.fetch_again(cx),
                Action::WasRead { chunk, data } => {
                    if self.freeing.take_kept_chunk(cx.now, &chunk, data.as_deref()) {
                        self.free_on(cx);
                    }
                }
                Action::TakeHistory(items) => self.take_history(cx, items),
                Action::Summarize => self.changed(cx.now),
            }
        }
        result
    }

    pub(crate) fn on_keepers_timeout(&mut self, cx: &mut Context) {
        self.read_rules(cx);
        self.with_keepers(cx, Keepers::on_timeout);
        if self.keepers.reports.take_look(cx.now) {
            report_backups(self, cx, None);
        }
    }

    pub(crate) fn on_keeping(&mut self, cx: &mut Context, peer: NodeId, what: Keeping) -> Result<(), Fault> {
        self.with_keepers(cx, |keepers, cx, view, holders| keepers.on_message(cx, view, holders, peer, what))
    }

    pub(crate) fn keeper_gone(&mut self, cx: &mut Context, peer: NodeId) {
        self.with_keepers(cx, |keepers, cx, view, _| keepers.peer_gone(cx, view, peer));
    }

    pub(crate) fn offer_to(&mut self, cx: &mut Context, peer: NodeId) {
        self.with_keepers(cx, |keepers, cx, view, _| keepers.offer_to(cx, view, peer));
    }

    pub(crate) fn read_from_keepers(&mut self, cx: &mut Context, pairs: &[(OpId, ChunkId)]) {
        self.with_keepers(cx, |keepers, cx, view, holders| keepers.fetch(cx, view, holders, pairs));
    }

    pub(crate) fn ask_source(
        &mut self,
        cx: &mut Context,
        chunk: ChunkId,
        source: (usize, usize),
        keeper: NodeId,
    ) {
        self.with_keepers(cx, |keepers, cx, view, holders| {
            keepers.ask_source(cx, view, holders, chunk, source, keeper)
        });
    }

    pub(crate) fn read_own_chunks(&self, cx: &mut Context, ids: Vec<ChunkId>) {
        for id in ids {
            self.tell_folder(cx, Instruction::read(cx.me, id));
        }
    }

    pub(crate) fn take_own_chunk(&mut self, cx: &mut Context, id: ChunkId, data: Option<Vec<u8>>) {
        self.with_keepers(cx, |keepers, cx, view, _| keepers.take_own_chunk(cx, view, id, data));
    }

    pub(crate) fn confirm_again(&mut self, cx: &mut Context) {
        self.with_keepers(cx, |keepers, cx, view, _| keepers.confirm_again(cx, view));
    }

    pub(crate) fn on_clearing_timeout(&mut self, cx: &mut Context) {
        if self.keepers.is_clearing_due(cx.now) {
            let orders = Vec::from_iter(self.purging.orders());
            self.with_keepers(cx, |keepers, cx, view, _| keepers.continue_clearing(cx, view, &orders));
        }
    }

    /// Stores the space for others on these terms from now on.
    pub(crate) fn become_keeper(&mut self, cx: &mut Context, terms: KeeperTerms) -> Result<(), Problem> {
        self.keepers.set_terms(terms);
        self.with_keepers(cx, |keepers, cx, view, _| keepers.open_vault(cx, view, true));
        self.keepers.review_hold(cx, &mut self.replica);
        self.links.peers().into_iter().for_each(|peer| self.offer_to(cx, peer));
        let hint = "Run `cosync keep` again with another `--dir`.";
        self.keepers.stop_notice().map_or(Ok(()), |why| Err(Problem::new(ProblemCode::Folder, why, hint)))
    }

    /// Opens the vault at a start, if this device stores the space for others.
    pub(crate) fn open_vault(&mut self, cx: &mut Context) {
        self.with_keepers(cx, |keepers, cx, view, _| keepers.open_vault(cx, view, false));
    }

    /// Takes the history in the directories of keepers, and fetches content from them.
    pub(crate) fn recover_from(&mut self, cx: &mut Context, disks: Vec<KeeperDisk>, is_new: bool) {
        let history = self.keepers.disks.add(disks);
        self.take_history(cx, history);
        // A device that has signed something may have done so again after a backup of its state.
        if is_new || self.files.joining.ours().is_some() {
            self.caught_up(cx);
        }
        self.fetch_again(cx);
        self.settle(cx);
    }

    /// Takes statements and operations from a disk. They are checked like those of a peer.
    pub(crate) fn take_history(&mut self, cx: &mut Context, Items { statements, mut operations }: Items) {
        // An item that is refused does not stop the others.
        let _ = self.take_statements(cx, &statements);
        let graph = &self.replica.members.graph;
        if graph.succession().is_some() {
            // Operations of other eras would wait for ever.
            let fits =
                |it: Unverified<Operation>| it.value().control_heads.iter().all(|id| graph.get(id).is_some());
            operations.retain(|bytes| cx.store.unverified(bytes).is_some_and(fits));
        }
        // An operation has a higher clock than those that it names.
        operations.sort_by_cached_key(|bytes| cx.store.unverified(bytes).map(|it| it.value().clock));
        for some in operations.chunks(MAX_IDS) {
            self.take_operations(cx, some.iter().map(|bytes| bytes.as_slice()));
        }
    }
}

/// Notes what the backups in reach have, and informs the other devices.
pub(crate) fn report_backups(space: &mut Space, cx: &mut Context, check: Option<&Check>) {
    if space.keepers.is_keeper() || cx.is_reader || space.replica.members.all_keepers().is_empty() {
        return;
    }
    let mut copies = space.copies();
    copies.check = check;
    let is_steady = space.keepers.is_search_over() && !space.keepers.connected(&space.links).is_empty();
    let lag = match check {
        Some(check) if check.query.path.is_none() => copies.lag_at(cx, None),
        None if is_steady => copies.least_lag(cx, &space.lag),
        _ => None,
    };
    let summary = copies.summary;
    for (backup, report) in lag.map(|lag| copies.backup_reports(cx, &lag)).unwrap_or_default() {
        space.keepers.reports.set(cx, &space.id, backup, report);
    }
    space.keepers.reports.send(cx, &space.replica, &space.links, &summary);
}
