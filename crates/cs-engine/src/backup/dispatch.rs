//! Gives each message, timer and task to the job that handles it.

use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::{NodeId, OpId, Rights};
use cs_keeper::{Answer, Event, Links, Offer, ShardStore};
use cs_proto::wire::{Keeping, Storing, split_ids};

use crate::backup::answers::{note_broken, sound_key};
use crate::backup::client::{Question, Task};
use crate::backup::downloads::Route;
use crate::backup::lookup::{Origin, ReadChunk};
use crate::backup::sweep::Sweep;
use crate::backup::{Action, Keepers, View, confirmed, once_stored, renewal};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::holders::Holders;

/// How long a device that has just reached a keeper waits for the other keepers, before it sends
/// content.
const OTHERS_LIMIT: Duration = Duration::from_secs(5);

impl Keepers {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        let of_device =
            [self.uploads.timeout(), self.downloads.timeout(), self.renewal.timeout(), self.clearing.at];
        let of_machines = [self.client.roster.poll_timeout(), self.store.poll_timeout()];
        let of_disks = [self.vault.timeout(), self.disks.timeout(), self.mending.timeout()];
        of_device.into_iter().chain(of_machines).chain(of_disks).flatten().min()
    }

    /// Runs the due timers of both roles: a device that uses keepers, and a keeper.
    pub(crate) fn on_timeout(&mut self, cx: &mut Context, view: &View<'_>, holders: &mut Holders) {
        self.tend_vault(cx, view);
        let lacking = self.disks.take_lacking(cx.now).into_iter();
        self.client.actions.extend(lacking.map(|chunk| Action::Deliver { chunk, data: None }));
        if self.uploads.confirmed.on_timeout(cx, view, &self.client) {
            self.store_soon(cx.now);
        }
        self.reservations.forget_ended(cx.now);
        if self.renewal.take_check(cx.now, self.awaits_none(view)) {
            self.heed_lost(cx, view);
            let is_idle = self.uploads.sweep.is_none() && self.is_search_over();
            if self.renewal.begins(cx, view, &self.client, is_idle) {
                self.uploads.begin_sweep(cx, &mut self.client, Sweep::default());
            }
        }
        self.uploads.store_more(cx, view, &mut self.client);
        self.downloads.on_timeout(cx, &mut Route { view, client: &mut self.client, holders });
        self.run_tasks(cx, view, holders);

        let list =
            if self.is_keeper() { ShardStore::segment_list(&view.id) } else { sound_key(&view.id, &[]) };
        self.client.run(cx, view, |cx, roster| roster.handle_timeout(cx, &list));
        self.run_tasks(cx, view, holders);

        let rate = cx.sending.all;
        self.client.run(cx, view, |cx, roster| self.store.handle_timeout(cx, roster, rate));
    }

    pub(crate) fn on_message(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        holders: &mut Holders,
        from: NodeId,
        what: Keeping,
    ) -> Result<(), Fault> {
        match what {
            Keeping::Offer { .. } | Keeping::Found { .. } => {
                self.client.run(cx, view, |cx, roster| roster.handle_input(cx, from, what));
            }
            Keeping::Part { number, ref data, .. } => {
                self.downloads.note_part(cx.now, from, number, data.as_ref().map_or(0, |it| it.len()));
                self.client.run(cx, view, |cx, roster| roster.handle_input(cx, from, what));
                self.run_tasks(cx, view, holders);
                self.downloads.read_more(cx, &mut Route { view, client: &mut self.client, holders });
            }
            Keeping::Stored { object, outcome } if !self.store.is_open() => {
                self.mending.take_outcome(cx, view, &mut self.client, (from, object.0), outcome);
                if self.uploads.sender.on_stored(cx, view, &mut self.client, from, object.0, outcome) {
                    self.uploads.store_more(cx, view, &mut self.client);
                }
            }
            _ => {
                self.stop_if_missing(cx, view);
                let served =
                    self.client.run(cx, view, |cx, roster| self.store.handle_input(cx, roster, from, what));
                served.map_err(|_| Fault::Flood)?;
            }
        }
        Ok(())
    }

    pub(crate) fn on_storing(&mut self, cx: &mut Context, view: &View<'_>, from: NodeId, what: Storing) {
        let rights = view.links.rights_of(&from);
        match what {
            Storing::Reserve { number, round, names }
                if self.is_keeper() && rights.contains(Rights::WRITE) =>
            {
                let taken = self.reservations.reserve(cx.now, from, round, split_ids(&names));
                if !names.is_empty() {
                    view.send_storing(cx, from, Storing::Reserved { number, taken: taken.concat().into() });
                }
            }
            Storing::Reserved { number, taken } => {
                self.uploads.on_reserved(cx, view, &mut self.client, from, Some((number, &taken)));
            }
            Storing::Review { number } if self.is_keeper() && rights.contains(Rights::READ) => {
                self.stop_if_missing(cx, view);
                let was_damaged = self.review_history(cx, view);
                view.send_storing(cx, from, Storing::Reviewed { number, was_damaged });
            }
            Storing::Reviewed { number, was_damaged } => self.checks.take_review(from, number, was_damaged),
            Storing::Report { store, report } if rights.contains(Rights::WRITE) => {
                self.reports.take(cx, view.replica, store, report);
            }
            Storing::Discard { segment, better } if rights.contains(Rights::MANAGE) => {
                self.stop_if_missing(cx, view);
                let better: Vec<_> = split_ids(&better).collect();
                self.client.run(cx, view, |cx, _| self.store.discard(cx, from, &segment.0, &better));
            }
            _ => {}
        }
    }

    /// Handles the end of a connection with a member, which may be a keeper.
    pub(crate) fn peer_gone(&mut self, cx: &mut Context, view: &View<'_>, peer: NodeId) {
        self.store.peer_gone(&peer);
        if self.client.run(cx, view, |cx, roster| roster.peer_gone(cx, peer)) {
            self.changed_at = cx.now;
            // Without this keeper, a sweep would miss segments.
            self.uploads.sweep = None;
            self.uploads.duplicates.interrupt(&mut self.client);
            self.downloads.forget_holder(&peer);
        }
    }

    /// Stops waiting for a keeper that has lost its rights. It may be switched off at once.
    pub(crate) fn peer_revoked(&mut self, cx: &mut Context, view: &View<'_>, peer: NodeId) {
        self.client.run(cx, view, |cx, roster| roster.peer_revoked(cx, peer));
    }

    /// Takes a chunk that the folder has read for this device.
    pub(crate) fn take_own_chunk(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        id: ChunkId,
        data: Option<Vec<u8>>,
    ) {
        self.take_list_part(cx.now, &ReadChunk { origin: Origin::Folder, id, data: data.as_deref() });
        self.mending.take_chunk(cx, view, &mut self.client, &id, data.as_deref());
        self.uploads.take_own_chunk(cx, view, &mut self.client, id, data);
    }

    /// Gives a chunk to the jobs that read chunk lists.
    fn take_list_part(&mut self, now: Duration, read: &ReadChunk<'_>) {
        self.checks.take_chunk(now, &mut self.client, read);
        self.clearing.take_chunk(now, &mut self.client, read);
    }

    /// Fetches chunks. Each comes with a version that needs it.
    pub(crate) fn fetch(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        holders: &mut Holders,
        pairs: &[(OpId, ChunkId)],
    ) {
        let mut rest = pairs.to_vec();
        rest.retain(|(version, chunk)| {
            let Some(data) = self.disks.read(cx, view.replica, version, chunk) else { return true };
            self.client.actions.push(Action::Deliver { chunk: *chunk, data: Some(data) });
            false
        });
        if self.connected(view.links).is_empty() {
            self.disks.note_lacking(cx.now, rest.into_iter().map(|(_, chunk)| chunk));
        } else {
            self.downloads.fetch(cx, &mut Route { view, client: &mut self.client, holders }, &rest);
        }
    }

    /// Reads chunks from the connected keepers, and not for the folder.
    pub(crate) fn read_back(&mut self, pairs: Vec<(OpId, ChunkId)>) {
        self.client.tasks.push_back(Task::ReadBack(pairs));
    }

    /// Asks a further keeper for one source of a piece.
    pub(crate) fn ask_source(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        holders: &mut Holders,
        chunk: ChunkId,
        source: (usize, usize),
        keeper: NodeId,
    ) {
        let route = &mut Route { view, client: &mut self.client, holders };
        self.downloads.ask_source(cx, route, chunk, source, keeper);
    }

    /// Ends an input: does the tasks that it has left, and returns what the space must do.
    pub(crate) fn finish(&mut self, cx: &mut Context, view: &View<'_>, holders: &mut Holders) -> Vec<Action> {
        self.run_tasks(cx, view, holders);
        self.uploads.sender.coded.drain(..).for_each(|segment| self.mending.note_new(cx.now, view, segment));
        // A search finds out what the folder can give in the place of a bucket.
        let must_wait = !self.uploads.sender.is_idle() || view.has_bucket() && self.uploads.is_busy(cx.now);
        if self.mending.advance(cx, view, &mut self.client, must_wait) {
            self.uploads.look_again(cx.now);
        }
        std::mem::take(&mut self.client.actions)
    }

    fn run_tasks(&mut self, cx: &mut Context, view: &View<'_>, holders: &mut Holders) {
        while let Some(task) = self.client.tasks.pop_front() {
            let Self { client, uploads, downloads, .. } = self;
            match task {
                Task::Event(event) => self.on_event(cx, view, holders, event),
                Task::Sample(segment, pair) => {
                    downloads.read_sample(cx, &mut Route { view, client, holders }, segment, pair);
                }
                Task::Sampled { segment, is_sound } => {
                    if is_sound {
                        self.mending.note_new(cx.now, view, segment);
                    }
                    uploads.sampled(cx, view, client, segment, is_sound);
                }
                Task::ReadBack(pairs) => {
                    downloads.read_back(cx, &mut Route { view, client, holders }, &pairs)
                }
                Task::WasRead { chunk, data } => {
                    uploads.take_own_chunk(cx, view, client, chunk, data.clone());
                    self.take_list_part(
                        cx.now,
                        &ReadChunk { origin: Origin::Keepers, id: chunk, data: data.as_deref() },
                    );
                    self.client.actions.push(Action::WasRead { chunk, data });
                }
                Task::Broken(segment) => {
                    if uploads.broken.insert(segment) {
                        note_broken(cx, &view.id, &segment);
                        uploads.forget_confirmed(cx, view.replica, client);
                        self.renewal.renew_now(cx, &view.id);
                    }
                }
                Task::Renew(in_use) => {
                    // Records that are still doubted belong to versions that were replaced.
                    uploads.confirmed.forget_doubted(cx, &view.id);
                    renewal::renew(cx, view, client, &in_use);
                    self.mending.plan(view, cx.now);
                    uploads.store_more(cx, view, client);
                }
            }
        }
    }

    fn on_event(&mut self, cx: &mut Context, view: &View<'_>, holders: &mut Holders, event: Event) {
        self.client.run(cx, view, |cx, roster| self.store.handle_event(cx, roster, &event));
        match event {
            Event::Answer(answer) => self.on_answer(cx, view, holders, answer),
            Event::Offer { from, offer, before, number } if !self.is_keeper() => {
                self.on_offer(cx, view, from, offer, before, number);
            }
            Event::Gone(keeper) => {
                self.keeper_came_or_went(cx.now, view);
                self.downloads.read_more(cx, &mut Route { view, client: &mut self.client, holders });
                self.uploads.on_reserved(cx, view, &mut self.client, keeper, None);
                if self.uploads.sender.stop_sending_to(&keeper) {
                    self.uploads.store_more(cx, view, &mut self.client);
                }
            }
            Event::Distrusted(_) if !self.is_keeper() => {
                self.uploads.forget_confirmed(cx, view.replica, &mut self.client);
            }
            Event::Trusted(_) => {
                self.uploads.confirmed.doubt_soon(cx.now);
                self.store_soon(cx.now);
            }
            _ => {}
        }
    }

    fn on_answer(&mut self, cx: &mut Context, view: &View<'_>, holders: &mut Holders, answer: Answer) {
        self.checks.take_answer(cx, view, &mut self.client, &self.uploads, &answer);
        self.clearing.take_answer(cx.now, &mut self.client, &answer);
        self.mending.take_answer(cx, view, &mut self.client, &answer);
        let Answer { from, number, found, data, is_busy, .. } = answer;
        let Self { client, uploads, downloads, .. } = self;
        let Some(question) = client.take(from, number) else { return };
        let route = &mut Route { view, client, holders };
        match question {
            Question::ToStore => uploads.found_to_store(cx, view, client, from, &found),
            Question::Weigh(segment) => uploads.weighed(cx, view, client, segment, data),
            Question::Duplicate(of) => {
                match of {
                    Some(segment) => uploads.duplicates.take_info(cx, view, client, segment, data),
                    None => uploads.duplicates.take_found(from, &found),
                }
                uploads.store_more(cx, view, client);
            }
            Question::ToRead(chunks) => downloads.found_to_read(cx, route, from, chunks, &found),
            Question::Info(segment) => downloads.take_info(cx, route, from, segment, data),
            Question::Source { chunk, piece, source, has_others: true } if is_busy => {
                downloads.source_is_busy(cx, route, from, chunk, (piece, source));
            }
            // A keeper that refuses without the right to do so counts as having nothing.
            Question::Source { chunk, piece, source, .. } => {
                downloads.take_source(cx, route, from, chunk, (piece, source), data);
            }
        }
    }

    fn on_offer(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        from: NodeId,
        offer: Offer,
        before: Option<Offer>,
        number: Option<u64>,
    ) {
        let awaits_none = self.awaits_none(view);
        let Self { client, uploads, .. } = self;
        if before.is_some_and(|before| offer.free < before.free) {
            uploads.confirmed.keeper_has_more(cx.now);
        }
        if before.is_some_and(|before| offer.free > before.free && before.free > 0) {
            uploads.keeper_has_less(cx.now);
        }
        if before.is_none() {
            self.changed_at = cx.now;
            // A sample may have failed only because this keeper was away.
            uploads.unsound.clear();
            uploads.rest(if awaits_none { cx.now } else { cx.now + OTHERS_LIMIT });
            uploads.confirmed.doubt_soon(cx.now);
            self.renewal.keeper_connected(cx.now, client);
            if uploads.confirmed.numbering.add(cx, &view.id, &client.stores(view.links)) {
                uploads.forget_confirmed(cx, view.replica, client);
                once_stored::retain(cx, &view.id, &Default::default());
            }
            uploads.confirmed.attribute(cx, view.replica);
        }
        if confirmed::note_offer(cx, &view.id, &from, offer.losses, number) {
            uploads.forget_confirmed(cx, view.replica, client);
            // Only a renewal looks for old versions.
            self.renewal.renew_now(cx, &view.id);
        }
        client.actions.push(Action::FetchAgain);
        uploads.store_soon(cx.now, client);
        if before.is_none_or(|before| offer.room > before.room || offer.losses != before.losses) {
            self.clearing.try_again(cx.now);
        }
        if before.is_none_or(|before| offer.free / 2 > before.free || offer.losses != before.losses) {
            self.mending.plan(view, cx.now);
        }
        if before.is_none() {
            self.keeper_came_or_went(cx.now, view);
        }
    }

    /// Whether all keepers are connected, except for unplugged disks. Those take turns, and a visit may be short.
    fn awaits_none(&self, view: &View<'_>) -> bool {
        let connected = self.connected(view.links);
        let unplugged = self.stores.unplugged().filter(|disk| !connected.contains(disk));
        connected.len() + unplugged.count() >= view.replica.members.all_keepers().len()
    }

    /// Asks about all files again. The records must name the backups that can give them now.
    fn keeper_came_or_went(&mut self, now: Duration, view: &View<'_>) {
        if view.replica.members.has_stores() && view.replica.members.all_keepers().len() > 1 {
            self.uploads.look_again(now);
        }
    }

    /// Forgets all confirmations if they rely on a keeper that stays away. If no keeper is
    /// connected, this device may be the one that is away.
    fn heed_lost(&mut self, cx: &mut Context, view: &View<'_>) {
        let connected = self.client.roster.trusted(view.links);
        if !connected.is_empty() {
            let expected = self.client.roster.expected_back(view, cx.unix_ms());
            self.rely_only_on(cx, view.replica, &[connected, expected].concat());
        }
    }
}
