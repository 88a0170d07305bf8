//! Finds the file contents that keepers lack, and reads them for `sender`.
//!
//! 1. `search` fills a batch with files that keepers have not confirmed.
//! 2. All connected keepers are asked which chunks they have. Every member computes the same names
//!    for the same chunks.
//! 3. If they have all chunks of a file, it is confirmed (NODE-38). Chunks that are missing, or have
//!    less redundancy than these keepers allow, are reserved, read, sealed and sent.
//! 4. When the last chunk of a file was sent, the keepers are asked about the file again.
//!
//! The folder need not have the file. Its chunks are then read from the keepers, if they have to be
//! packed again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::{ChunkId, RelPath};
use cs_identity::{NodeId, OpId, Rights};
use cs_keeper::{Query, Segment};
use cs_proto::wire::{FoundChunk, Listed, split_ids};

use crate::backup::answers::{Looked, Margin, is_sound, note_sound};
use crate::backup::backups::BackupId;
use crate::backup::batch::{self, Batch, Kind, Version};
use crate::backup::client::{Client, Question, Task};
use crate::backup::confirmed::Confirmed;
use crate::backup::duplicates::Duplicates;
use crate::backup::packing::{Sealer, outdated_readers};
use crate::backup::reservations::{REPEAT_EVERY, Reserver};
use crate::backup::search::{self, SEARCH_AFTER, Search};
use crate::backup::sender::{Sender, possible_survival, whole_up_to};
use crate::backup::sweep::Sweep;
use crate::backup::{Action, View};
use crate::base::context::Context;
use crate::base::troubles::{Of, Trouble};
use crate::files::tree::PathNode;
use crate::replica::Replica;

/// The longest wait for the folder, and the pause after keepers failed to store chunks that were
/// sent.
const PATIENCE: Duration = Duration::from_secs(60);

/// The search for contents that keepers lack.
#[derive(Default)]
pub(super) struct Uploads {
    search: Search,
    pub(super) sender: Sender,
    pub(super) confirmed: Confirmed,
    pub(super) duplicates: Duplicates,
    reserver: Reserver,
    sealer: Sealer,
    batch: Option<Batch>,
    /// A batch of the search that waits between two pages, while more urgent ones go first.
    parked: Option<Batch>,
    /// Segments of which a sample could not be read back.
    pub(super) unsound: BTreeSet<Segment>,
    /// Segments whose maker has stored a chunk that does not open. They stay so.
    pub(super) broken: BTreeSet<Segment>,
    /// Set while this device searches the keepers for all files, to find the segments in use.
    pub(super) sweep: Option<Sweep>,
    /// When all records are doubted, since a keeper has removed segments.
    doubt_at: Option<Duration>,
}

impl Uploads {
    pub(super) fn timeout(&self) -> Option<Duration> {
        let own = self.batch.as_ref().map(|batch| batch.until).or(self.search.timeout());
        let doubt_at = self.doubt_at.filter(|_| self.is_search_over());
        let others = [self.sender.timeout(), self.confirmed.timeout(), self.reserver.timeout()];
        [own, doubt_at].into_iter().chain(others).flatten().min()
    }

    pub(super) fn is_search_over(&self) -> bool {
        self.search.is_over()
    }

    /// Whether a search runs, or is about to begin.
    pub(super) fn is_busy(&self, now: Duration) -> bool {
        !self.search.is_over()
            || self.search.timeout().into_iter().chain(self.doubt_at).any(|at| at <= now + SEARCH_AFTER)
    }

    /// Sends no further chunks before this time.
    pub(super) fn rest(&mut self, until: Duration) {
        self.sender.rests_until = until;
    }

    /// Notes that a keeper has removed something. Other keepers may have these chunks now.
    pub(super) fn keeper_has_less(&mut self, now: Duration) {
        self.doubt_at = Some(now + PATIENCE);
    }

    /// Asks about all files again, once the present search is over.
    pub(super) fn look_again(&mut self, now: Duration) {
        self.doubt_at = Some(now + Duration::from_millis(1));
    }

    /// Whether this device may rely on a segment.
    fn counts(&self, segment: &Segment) -> bool {
        self.is_readable(segment) && self.sweep.as_ref().is_none_or(|it| !it.emptied.contains(segment))
    }

    fn is_readable(&self, segment: &Segment) -> bool {
        !self.unsound.contains(segment) && !self.broken.contains(segment)
    }

    /// Returns the segment to rely on for a chunk, and how many of its shards may be lost.
    fn choose(&self, looked: &Looked) -> Option<(Margin, Segment)> {
        looked.readable(|segment| self.counts(segment))
    }

    /// Plans a search after a change. There may be contents that keepers lack.
    pub(super) fn store_soon(&mut self, now: Duration, client: &Client) {
        if !client.roster.offers().is_empty() {
            self.search.plan(now + SEARCH_AFTER);
        }
    }

    /// Asks the keepers about all files again, from the first one on.
    pub(super) fn look_for_all(&mut self, now: Duration, client: &mut Client) {
        self.confirmed.doubt_all();
        client.originals = Default::default();
        self.search.abort();
        self.drop_batches(client);
        self.store_soon(now, client);
    }

    /// Asks the keepers about all files again, without a delay. A version counts as confirmed again
    /// only if connected keepers have it now.
    pub(super) fn confirm_again(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        self.look_for_all(cx.now, client);
        self.sweep = None;
        self.search.plan(cx.now);
        self.store_more(cx, view, client);
    }

    /// Forgets all confirmations, and asks the keepers again.
    pub(super) fn forget_confirmed(&mut self, cx: &mut Context, replica: &Replica, client: &mut Client) {
        if !replica.members.all_keepers().is_empty() {
            cx.trouble(Trouble::Copies, Of::Space(replica.id));
        }
        self.sweep = None;
        self.look_for_all(cx.now, client);
        self.confirmed.forget_doubted(cx, &replica.id);
        self.confirmed.doubt_soon(cx.now);
    }

    fn drop_batches(&mut self, client: &mut Client) {
        self.parked = None;
        self.drop_batch(client);
        self.duplicates.interrupt(client);
    }

    fn drop_batch(&mut self, client: &mut Client) {
        if self.batch.take().is_some() {
            client.withdraw(|question| matches!(question, Question::ToStore));
        }
    }

    /// Skips the present batch. A sweep would miss the segments of its files, so the sweep ends
    /// too.
    fn skip_batch(&mut self, now: Duration, client: &mut Client) {
        self.drop_batch(client);
        self.sweep = None;
        self.search.plan(now + PATIENCE);
    }

    /// Does the next steps, until an answer must be awaited.
    pub(super) fn store_more(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        self.sender.send_segments(cx, view, client);
        if self.is_search_over() && self.doubt_at.take_if(|at| *at <= cx.now).is_some() {
            self.look_for_all(cx.now, client);
        }
        if !view.may_upload
            || cx.sending.all == Some(0)
            || client.roster.trusted_offers(view.links).next().is_none()
            || view.replica.keys.storage().is_none()
        {
            // The search begins again when a keeper connects, or when sending is allowed again.
            (self.sweep, self.doubt_at) = (None, None);
            self.search.stop();
            // A check of an upload that was cut would fail, and pause that search.
            self.sender.sent.clear();
            self.drop_batches(client);
            return self.reserver.keep_up(cx, view, client, false);
        }
        self.search.begin_if_due(cx, view, &mut self.confirmed);
        while self.storing_step(cx, view, client) {
            self.sender.send_segments(cx, view, client);
        }
        self.reserver.keep_up(cx, view, client, !self.is_search_over() || !self.sender.is_idle());
        // An outdated member stores plain chunks again. They are not duplicates of the packed ones.
        if self.is_search_over()
            && self.sweep.is_none()
            && outdated_readers(cx, view.replica, view.seen).is_empty()
        {
            self.duplicates.examine_more(cx, view, client);
        }
    }

    /// Does one step. Returns `false` if the next one must wait.
    fn storing_step(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) -> bool {
        if self.is_search_over() {
            return false;
        }
        let has_newcomers = !self.search.newcomers(cx, view, &self.confirmed).is_empty();
        let has_urgent = has_newcomers || !self.sender.sent.is_empty();
        match &mut self.batch {
            Some(batch) if batch.is_waiting() => {
                if batch.until > cx.now {
                    return false;
                }
                self.skip_batch(cx.now, client);
            }
            Some(batch) if batch.rest.is_empty() => self.end_batch(cx, view),
            Some(batch) if batch.kind == Kind::Search && has_urgent => self.parked = self.batch.take(),
            Some(batch) if batch.kind != Kind::Check && self.sender.is_full() => {
                batch.until = cx.now + PATIENCE;
                return false;
            }
            Some(_) => self.look_for_page(cx, view, client),
            None if !self.sender.sent.is_empty() => {
                let batch = batch_of(cx, view, Kind::Check, &mut self.sender.sent);
                self.begin_batch(cx, client, batch);
            }
            None if has_newcomers => {
                let newcomers = self.search.newcomers(cx, view, &self.confirmed);
                let batch = batch_of(cx, view, Kind::Newcomers, newcomers);
                self.begin_batch(cx, client, batch);
            }
            None if self.parked.is_some() => self.batch = self.parked.take(),
            None if !self.search.is_ending() => {
                let batch = self.search.next_batch(cx, view, &self.confirmed, self.sweep.is_some());
                self.begin_batch(cx, client, batch);
            }
            None if self.sender.is_idle() => self.end_search(cx, view, client),
            None => return self.sender.flush(),
        }
        true
    }

    fn end_search(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        self.search.end(cx.now);
        self.sealer.rest();
        let of = Of::Space(view.id);
        if cx.troubles.has(Trouble::Copies, of) && view.tree.iter().all(|(_, it)| !self.is_unconfirmed(&it)) {
            cx.healed(Trouble::Copies, of);
        }
        self.continue_sweep(cx, view, client);
    }

    /// Whether the folder has a file about which keepers must be asked.
    fn is_unconfirmed(&self, node: &PathNode) -> bool {
        node.is_settled() && node.winner().is_some_and(|head| search::is_open(&self.confirmed, head))
    }

    /// Begins the work on a batch. For a large file, the list of its chunks is read first.
    fn begin_batch(&mut self, cx: &Context, client: &mut Client, mut batch: Batch) {
        let list = batch.rest.iter().filter(|_| batch.list.is_some());
        let list = list.map(|(_, chunk)| Looked { chunk: *chunk, files: vec![0], segments: BTreeMap::new() });
        let list = list.collect();
        read(cx, client, &mut batch, list);
        self.batch = Some(batch);
    }

    /// Asks the keepers which of the next chunks they have.
    fn look_for_page(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let keepers = client.roster.trusted(view.links);
        let Some(batch) = &mut self.batch else { return };
        let names = batch.next_page(view.replica, &client.guesses, |chunk| {
            self.sweep.as_ref().is_some_and(|it| it.was_found(chunk))
        });
        (batch.unanswered, batch.until) = (keepers.len(), cx.now + PATIENCE);
        for keeper in keepers {
            client.ask(cx, view, keeper, Query::Find(&names), Question::ToStore);
        }
    }

    /// Takes a keeper's answer about which chunks it has.
    pub(super) fn found_to_store(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        from: NodeId,
        chunks: &[FoundChunk],
    ) {
        let is_connected = client.roster.offers().contains_key(&from);
        let Some(batch) = &mut self.batch else { return };
        for found in chunks {
            if let Some(looked) = batch.names.get(&found.name.0).and_then(|id| batch.page.get_mut(id)) {
                self.sweep.iter_mut().for_each(|sweep| sweep.note_holder(found.segment.0, from));
                if batch.missed.contains(&looked.chunk.id) && looked.segments.is_empty() {
                    client.guesses.note(
                        &view.replica.keys.storage_secrets(None),
                        &looked.chunk.id,
                        &found.name.0,
                    );
                }
                looked.note(from, found);
                if found.shards != 0 {
                    looked.files.iter().for_each(|file| batch.files[*file].holders.insert(&from));
                }
            }
        }
        batch.unanswered -= 1;
        if !is_connected {
            // The keeper disconnected without an answer. The search is repeated without it.
            self.skip_batch(cx.now, client);
            self.store_soon(cx.now, client);
        } else if batch.unanswered == 0 {
            self.read_samples(cx, view, client);
        }
        self.store_more(cx, view, client);
    }

    /// Reads a random chunk back from each segment of the page that is new to this device.
    fn read_samples(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let Some(batch) = &self.batch else { return };
        let start = cx.random();
        let page = batch.page.range(start..).chain(batch.page.range(..start)).map(|(_, looked)| looked);
        let mut unread: BTreeSet<&Segment> = batch.page.values().flat_map(|it| it.segments.keys()).collect();
        unread.retain(|segment| self.counts(segment) && !is_sound(cx, &view.id, segment));
        let sample = |looked: &Looked| {
            let (_, segment) = looked.readable(|segment| unread.contains(segment))?;
            Some((segment, batch.with_version(looked)?))
        };
        let samples: BTreeMap<_, _> = page.filter_map(sample).collect();
        if samples.is_empty() {
            return self.judge_page(cx, view, client);
        }
        if let Some(batch) = &mut self.batch {
            batch.samples = samples.keys().copied().collect();
        }
        client.tasks.extend(samples.into_iter().map(|(segment, pair)| Task::Sample(segment, pair)));
    }

    /// Takes the result of reading a sample back.
    pub(super) fn sampled(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        segment: Segment,
        is_sound: bool,
    ) {
        if is_sound {
            note_sound(cx, &view.id, &segment);
        } else {
            self.unsound.insert(segment);
            cx.trouble(Trouble::Copies, Of::Space(view.id));
        }
        let Some(batch) = &mut self.batch else { return };
        if batch.samples.remove(&segment) && batch.samples.is_empty() {
            // The chunks may be in further segments.
            self.read_samples(cx, view, client);
            self.store_more(cx, view, client);
        }
    }

    /// Notes which chunks of a page the keepers have, and begins to send those that they need.
    fn judge_page(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let Some(mut batch) = self.batch.take() else { return };
        let least = possible_survival(view, client, batch.wanted);
        let may_read_back = cx.receiving.all != Some(0) && !view.has_full_writer();
        let members = &view.replica.members;
        let (backups, whole_up_to) =
            (BackupId::among(members, &client.roster.trusted(view.links)), whole_up_to(members));
        batch.names.clear();
        let mut needed = Vec::new();
        for looked in std::mem::take(&mut batch.page).into_values() {
            let is_strong = |it: &Segment| looked.segments[it].survives.is_none_or(|losses| losses >= least);
            // What is about to expire is not worth repacking.
            let is_in_use = batch.files_of(&looked).any(|file| file.age.is_none_or(|age| age.is_in_use));
            let counts = |it: &Segment| if is_in_use { self.counts(it) } else { self.is_readable(it) };
            let is_kept = looked.readable(|segment| counts(segment) && is_strong(segment)).is_some();
            if !is_kept && batch.look_further(&looked) {
                continue;
            }
            let (margin, segment) = looked.readable(counts).unzip();
            let complete = backups.iter().filter(|backup| {
                let belong = |keeper: &NodeId| BackupId::of(members, keeper) == **backup;
                looked.is_complete_in(belong, whole_up_to, |it| self.is_readable(it))
            });
            let complete_in = complete.fold(0, |bits, backup| bits | self.confirmed.numbering.bit(*backup));
            batch.note_kept(&looked, margin, complete_in);
            if (complete_in.count_ones() as usize) < backups.len() && view.has_bucket() {
                looked.segments.keys().for_each(|it| client.originals.note(*it, looked.chunk.id));
            }
            if let Some(sweep) = self.sweep.as_mut().filter(|_| !is_in_use) {
                sweep.expiring.extend(segment);
            } else if let Some(sweep) = &mut self.sweep {
                sweep.note(&looked.chunk, segment);
                if is_kept && let [file] = &batch.files[..] {
                    sweep.note_found(&file.path, looked.chunk.id);
                }
            }
            // A repacked chunk is in two segments on purpose.
            if is_in_use
                && self
                    .sweep
                    .as_ref()
                    .is_none_or(|sweep| !looked.segments.keys().any(|it| sweep.emptied.contains(it)))
            {
                self.duplicates.note(cx, view, &looked);
            }
            if is_kept {
                continue;
            }
            let is_here = batch.is_here(&looked);
            if batch.kind == Kind::Check && margin.is_none() && is_here {
                self.rest(cx.now + PATIENCE);
            }
            let may_be_here = is_here || batch.files_of(&looked).any(|file| file.may_be_here);
            if may_be_here || may_read_back && looked.readable(|it| self.is_readable(it)).is_some() {
                needed.push(looked);
            } else {
                self.leave_as_it_is(&looked);
            }
        }
        let to_send = self.choose_to_send(cx, view, client, &mut batch, needed);
        self.batch = Some(batch);
        self.sealer.review(cx, view.replica, view.seen);
        self.reserve(cx, view, client, to_send);
    }

    /// Notes a chunk that is not sent. If a sweep has no other segment for it, the old ones stay.
    fn leave_as_it_is(&mut self, looked: &Looked) {
        let is_lacking = self.choose(looked).is_none();
        if let Some(sweep) = self.sweep.as_mut().filter(|_| is_lacking) {
            looked.segments.keys().for_each(|segment| sweep.note(&looked.chunk, Some(*segment)));
        }
    }

    /// Returns the needed chunks that can be sent now.
    fn choose_to_send(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        client: &Client,
        batch: &mut Batch,
        mut needed: Vec<Looked>,
    ) -> Vec<Looked> {
        let is_resting = cx.now < self.sender.rests_until;
        if is_resting && !needed.is_empty() {
            self.search.plan(self.sender.rests_until);
        }
        let may_send = !is_resting && view.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        if may_send {
            batch.leave_out_too_large(&needed, |bytes| self.sender.keepers_have_room(view, client, bytes));
        }
        needed.retain(|looked| {
            // Sends a chunk only if its whole file is being sent: a part of a file is useless at a
            // keeper.
            let is_sent = may_send && looked.files.iter().any(|at| batch.files[*at].may_send);
            if !is_sent {
                looked.files.iter().for_each(|at| batch.files[*at].may_send = false);
                self.leave_as_it_is(looked);
            }
            is_sent
        });
        needed
    }

    /// Reserves chunks of the batch. If no keeper takes reservations, they are read at once.
    fn reserve(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client, chunks: Vec<Looked>) {
        let (Some(batch), Some((secret, _))) = (&mut self.batch, view.replica.keys.storage()) else { return };
        batch.reserving = chunks.into_iter().map(|it| (secret.name(&it.chunk.id), it)).collect();
        batch.until = cx.now + PATIENCE;
        let names: Vec<u8> = batch.reserving.keys().flatten().copied().collect();
        if names.is_empty() || !self.reserver.ask(cx, view, client, names) {
            self.read_reserved(cx, client, &[]);
        }
    }

    /// Takes a keeper's answer to a reservation. Without an answer, the keeper has disconnected.
    pub(super) fn on_reserved(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        from: NodeId,
        answer: Option<(u32, &[u8])>,
    ) {
        let (number, taken) = answer.unzip();
        if self.reserver.take_answer(from, number) {
            self.read_reserved(cx, client, taken.unwrap_or_default());
            self.store_more(cx, view, client);
        }
    }

    /// Reads the chunks that were reserved. Those that are `taken` are on their way already.
    fn read_reserved(&mut self, cx: &Context, client: &mut Client, taken: &[u8]) {
        let Some(batch) = &mut self.batch else { return };
        for looked in split_ids(taken).filter_map(|name| batch.reserving.remove(&name)) {
            looked.files.iter().for_each(|at| batch.files[*at].is_shared = true);
            // A sweep would miss the segment that gets this chunk.
            self.sweep = None;
            self.search.plan(cx.now + REPEAT_EVERY);
        }
        let chunks: Vec<Looked> = std::mem::take(&mut batch.reserving).into_values().collect();
        chunks.iter().flat_map(|looked| &looked.files).for_each(|at| batch.files[*at].has_sent = true);
        read(cx, client, batch, chunks);
    }

    /// Takes a chunk that was read for this device, from the folder or from keepers.
    pub(super) fn take_own_chunk(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        id: ChunkId,
        data: Option<Vec<u8>>,
    ) {
        let Some(batch) = &mut self.batch else { return };
        if let Some(version) = batch.unsure.remove(&id).filter(|_| data.is_none()) {
            return client.tasks.push_back(Task::ReadBack(vec![(version, id)]));
        }
        if !batch.reading.remove(&id) {
            return;
        }
        batch.until = cx.now + PATIENCE;
        // If a file has changed, its chunk is missing. The keepers then do not confirm the file.
        match (data, &mut batch.list, view.replica.keys.storage()) {
            (Some(data), Some((_, parts)), _) => _ = parts.insert(id, data),
            (Some(data), None, Some((secret, key))) => {
                let (sealed, is_packed) = self.sealer.seal(&secret, &key, &data);
                self.sender.push(batch.wanted, &sealed, is_packed);
            }
            _ => {}
        }
        if !batch.reading.is_empty() {
            return;
        }
        if !batch.add_listed() {
            match batch.files.first_mut().filter(|file| !file.is_here) {
                // All keepers together lack the list, so they cannot restore this file.
                Some(file)
                    if view.has_all_keepers(&client.roster) || file.age.is_some_and(|age| !age.is_in_use) =>
                {
                    file.margin = None
                }
                Some(_) => {
                    self.batch = None;
                    self.sweep = None;
                    self.search.note_absent_missing(cx.now);
                }
                None => self.skip_batch(cx.now, client),
            }
        }
        self.store_more(cx, view, client);
    }

    fn end_batch(&mut self, cx: &mut Context, view: &View<'_>) {
        let Some(batch) = self.batch.take() else { return };
        for file in batch.files {
            let is_sent = file.may_send && file.has_sent && !file.is_shared;
            if let Some(sweep) = &mut self.sweep {
                sweep.versions.insert(Listed::short(&file.version));
            }
            match (file.age, &mut self.sweep) {
                (None, _) => self.confirmed.note_answer(cx, &view.id, &file),
                (Some(age), Some(sweep)) if file.margin.is_none() && !is_sent => {
                    sweep.lost_until = sweep.lost_until.max(age.replaced_ms.unwrap_or(0));
                }
                _ => {}
            }
            if file.margin.is_none() && !file.is_here && !file.may_be_here {
                self.search.note_absent_missing(cx.now);
            }
            if is_sent {
                self.sender.end_file(batch.wanted, file.path, file.version);
            }
        }
        if batch.kind == Kind::Newcomers {
            self.sender.flush();
        }
    }
}

/// Makes a batch of the first versions in a queue. Replaced ones are left out, unless they are kept.
fn batch_of(cx: &Context, view: &View<'_>, kind: Kind, queue: &mut VecDeque<(RelPath, OpId)>) -> Batch {
    let (mut batch, mut known) = (Batch { kind, ..Batch::default() }, None);
    while let Some((path, id)) = queue.front() {
        if let Some(node) = view.tree.node(path) {
            let newest = node.heads().iter().find(|head| head.id == *id).map(|head| (head.clone(), None));
            let version = newest.or_else(|| {
                known.take_if(|(of, _): &mut (RelPath, Vec<Version>)| of != path);
                let all = || (path.clone(), batch::versions(node, (view.old_versions)(cx, path)));
                known
                    .get_or_insert_with(all)
                    .1
                    .iter()
                    .find(|(head, _)| head.id == *id && kind == Kind::Check)
                    .cloned()
            });
            if version.is_some_and(|version| !batch.add(cx, view.replica, (path, node), &version)) {
                break;
            }
        }
        queue.pop_front();
    }
    batch
}

/// Reads chunks for a batch: from the folder if it has them, and else from the keepers.
fn read(cx: &Context, client: &mut Client, batch: &mut Batch, chunks: Vec<Looked>) {
    let (mut here, mut absent) = (BTreeSet::new(), Vec::new());
    for looked in &chunks {
        let Some((version, id)) = batch.with_version(looked) else { continue };
        if batch.is_here(looked) {
            here.insert(id);
        } else if batch.files_of(looked).any(|file| file.may_be_here) {
            here.insert(id);
            batch.unsure.insert(id, version);
        } else {
            absent.push((version, id));
        }
    }
    client.actions.extend(here.into_iter().map(Action::ReadChunk));
    client.tasks.extend((!absent.is_empty()).then_some(Task::ReadBack(absent)));
    batch.reading.extend(chunks.iter().map(|looked| looked.chunk.id));
    batch.until = cx.now + PATIENCE;
}
