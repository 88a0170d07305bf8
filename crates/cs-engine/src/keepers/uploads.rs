//! Finds the file contents that keepers lack, and reads them for `sender`.
//!
//! 1. A *search* goes through the files that keepers have not confirmed. It includes this device's
//!    files at once. Other files wait a minute if their author is connected, since it sends them.
//! 2. It asks all connected keepers which chunks they have. Every member computes the same names
//!    for the same chunks, so nothing is stored twice.
//! 3. If they have all chunks of a file, it is confirmed (NODE-38). Otherwise the missing chunks
//!    are read from the folder, sealed and sent.
//! 4. When the last chunk of a file was sent, the keepers are asked about the file again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::wire::decode_list;
use cs_folder::{ChunkId, ChunkList, ChunkRef, Content, RelPath};
use cs_identity::{NodeId, OpId, Rights};
use cs_keeper::{Query, Segment};
use cs_proto::wire::{FoundChunk, MAX_NAMES};

use crate::context::{Context, at_the_latest};
use crate::files::tree::{Head, PathNode};
use crate::health::healing::{Of, Trouble};
use crate::keepers::answers::{Looked, Margin, is_sound, note_sound};
use crate::keepers::client::{Client, Question, Task};
use crate::keepers::confirmed::{Confirmed, KeeperFilter};
use crate::keepers::sender::{CHUNK_OVERHEAD, Sender, Wanted, survival_by_policy};
use crate::keepers::sweep::Sweep;
use crate::keepers::{Action, View};
use crate::replica::Replica;

/// The most chunks that are looked for and read at once, and the most bytes in them.
const PAGE: usize = 512;
const PAGE_BYTES: u64 = 8 << 20;

/// The time that the author of a version has to send its content to keepers.
const OTHERS_AFTER: Duration = Duration::from_secs(60);

/// The time from a change to the search for contents that no keeper has.
const SEARCH_AFTER: Duration = Duration::from_millis(200);

/// The longest wait for the folder, and the pause after keepers failed to store chunks that were
/// sent.
const PATIENCE: Duration = Duration::from_secs(60);

/// The search for contents that keepers lack.
#[derive(Default)]
pub(super) struct Uploads {
    search: Search,
    /// When the next search begins, if the last one is over by then.
    search_at: Option<Duration>,
    pub(super) sender: Sender,
    pub(super) confirmed: Confirmed,
    batch: Option<Batch>,
    /// Segments of which a sample could not be read back.
    pub(super) unsound: BTreeSet<Segment>,
    /// Set while this device searches the keepers for all files, to find the segments in use.
    pub(super) sweep: Option<Sweep>,
}

#[derive(Default, PartialEq, Eq)]
enum Search {
    #[default]
    Over,
    /// The search continues after this path. `None` means that it begins with the first path.
    After(Option<RelPath>),
    /// The search has reached the last path, and waits until everything is sent and confirmed.
    Ending,
}

/// One large file, or several small ones, whose chunks are being looked for.
#[derive(Default)]
struct Batch {
    files: Vec<File>,
    wanted: Wanted,
    /// Whether the files were just sent, so that the keepers are only asked.
    is_check: bool,
    /// Chunks that were not looked for yet, each with the position of its file.
    rest: VecDeque<(usize, ChunkRef)>,
    /// The size of a large file, and the parts of its list of chunks that were read.
    list: Option<(u64, BTreeMap<ChunkId, Vec<u8>>)>,
    /// The chunks that keepers are asked for now, by their sealed names.
    names: BTreeMap<[u8; 32], ChunkId>,
    page: BTreeMap<ChunkId, Looked>,
    /// How many keepers have not answered.
    unanswered: usize,
    /// The segments of which a sample is being read back.
    samples: BTreeSet<Segment>,
    /// The chunks that the folder is reading for this batch.
    reading: BTreeSet<ChunkId>,
    until: Duration,
}

struct File {
    path: RelPath,
    version: OpId,
    epoch: u64,
    /// `None` if the keepers lack a chunk.
    margin: Option<Margin>,
    holders: KeeperFilter,
    /// Whether all missing chunks are being sent.
    is_sent: bool,
}

impl Uploads {
    pub(super) fn timeout(&self) -> Option<Duration> {
        let search = self.search_at.filter(|_| self.search == Search::Over);
        let own = self.batch.as_ref().map(|batch| batch.until).or(search);
        [own, self.sender.timeout(), self.confirmed.timeout()].into_iter().flatten().min()
    }

    pub(super) fn is_search_over(&self) -> bool {
        self.search == Search::Over
    }

    /// Sends no further chunks before this time.
    pub(super) fn rest(&mut self, until: Duration) {
        self.sender.rests_until = until;
    }

    /// Returns the segment to rely on for a chunk, and how many of its shards may be lost.
    fn choose(&self, looked: &Looked) -> Option<(Margin, Segment)> {
        let is_emptied =
            |segment: &Segment| self.sweep.as_ref().is_some_and(|it| it.emptied.contains(segment));
        looked.readable(|segment| !self.unsound.contains(segment) && !is_emptied(segment))
    }

    fn search_by(&mut self, at: Duration) {
        at_the_latest(&mut self.search_at, at);
    }

    /// Plans a search after a change. There may be contents that keepers lack.
    pub(super) fn store_soon(&mut self, now: Duration, client: &Client) {
        if !client.roster.offers().is_empty() {
            self.search_by(now + SEARCH_AFTER);
        }
    }

    /// Asks the keepers about all files again, from the first one on.
    pub(super) fn look_for_all(&mut self, now: Duration, client: &mut Client) {
        self.confirmed.doubt_all();
        self.end_search(client);
        self.store_soon(now, client);
    }

    /// Asks the keepers about all files again, without a delay. A version counts as confirmed again
    /// only if connected keepers have it now.
    pub(super) fn confirm_again(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        self.look_for_all(cx.now, client);
        self.sweep = None;
        self.search_by(cx.now);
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

    fn end_search(&mut self, client: &mut Client) {
        self.search = Search::Over;
        self.drop_batch(client);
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
        self.search_by(now + PATIENCE);
    }

    /// Does the next steps, until an answer must be awaited.
    pub(super) fn store_more(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        self.sender.send_segments(cx, view, client);
        let may_store = view.may_upload && cx.sending.all != Some(0);
        if !may_store
            || client.roster.trusted_offers(view.links).next().is_none()
            || view.replica.keys.storage().is_none()
        {
            // The search begins again when a keeper connects, or when sending is allowed again.
            (self.search_at, self.sweep) = (None, None);
            return self.end_search(client);
        }
        if self.is_search_over() && self.search_at.take_if(|at| *at <= cx.now).is_some() {
            self.search = Search::After(None);
        }
        while self.storing_step(cx, view, client) {
            self.sender.send_segments(cx, view, client);
        }
    }

    /// Does one step. Returns `false` if the next one must wait.
    fn storing_step(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) -> bool {
        match (&mut self.batch, &self.search) {
            (Some(batch), _) if batch.unanswered + batch.samples.len() + batch.reading.len() > 0 => {
                if batch.until > cx.now {
                    return false;
                }
                self.skip_batch(cx.now, client);
            }
            (Some(batch), _) if batch.rest.is_empty() => self.end_batch(cx, view),
            (Some(batch), _) if self.sender.is_full() => {
                batch.until = cx.now + PATIENCE;
                return false;
            }
            (Some(_), _) => self.look_for_page(cx, view, client),
            (None, Search::Over) => return false,
            (None, _) if !self.sender.sent.is_empty() => self.take_sent_files(cx, view, client),
            (None, Search::After(last)) => {
                let last = last.clone();
                self.take_files_after(cx, view, client, last);
            }
            (None, Search::Ending) if self.sender.is_idle() => {
                self.search = Search::Over;
                self.search_at = self.search_at.map(|at| at.max(cx.now + SEARCH_AFTER));
                let of = Of::Space(view.id);
                if cx.is_troubled(Trouble::Copies, of)
                    && view.tree.iter().all(|(_, it)| self.unconfirmed(&it).is_none())
                {
                    cx.healed(Trouble::Copies, of);
                }
                self.continue_sweep(cx, view, client);
            }
            (None, Search::Ending) => return false,
        }
        true
    }

    /// Makes a batch of files that were just sent.
    fn take_sent_files(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let mut batch = Batch { is_check: true, ..Batch::default() };
        while let Some((path, version)) = self.sender.sent.pop_front() {
            let head = view.tree.node(&path).and_then(|node| self.unconfirmed(node));
            if head.is_some_and(|head| {
                head.id == version && !self.add_to_batch(cx, view, &mut batch, &path, head)
            }) {
                self.sender.sent.push_front((path, version));
                break;
            }
        }
        self.begin_batch(cx, client, batch);
    }

    /// Makes a batch of the next files of the search.
    fn take_files_after(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        last: Option<RelPath>,
    ) {
        let (mut batch, mut later) = (Batch::default(), None);
        let needs_all = self.sweep.is_some() || view.is_leaving;
        for (path, node) in view.tree.after(last.as_ref()) {
            let Some(head) = self.unconfirmed(&node) else { continue };
            let age = Duration::from_millis(cx.unix_ms().abs_diff(head.unix_ms()));
            let may_send = view.links.contains_key(&head.author) || view.distant.contains(&head.author);
            if head.author != cx.me && may_send && age < OTHERS_AFTER && !needs_all {
                later = Some(later.unwrap_or(OTHERS_AFTER).min(OTHERS_AFTER - age));
            } else if !self.add_to_batch(cx, view, &mut batch, &path, head) {
                break;
            }
        }
        later.into_iter().for_each(|wait| self.search_by(cx.now + wait));
        let Some(file) = batch.files.last() else {
            self.search = Search::Ending;
            return self.sender.flush();
        };
        self.search = Search::After(Some(file.path.clone()));
        self.begin_batch(cx, client, batch);
    }

    /// Returns the newest version of a file, if its content is here and keepers must be asked.
    fn unconfirmed<'a>(&self, node: &'a PathNode) -> Option<&'a Head> {
        let head = node.winner().filter(|head| matches!(head.content, Content::File { size: 1.., .. }))?;
        (self.confirmed.is_open(&head.id) && node.is_settled()).then_some(head)
    }

    /// Adds a file to a batch. Returns `false` if it needs another batch.
    fn add_to_batch(
        &self,
        cx: &Context,
        view: &View<'_>,
        batch: &mut Batch,
        path: &RelPath,
        head: &Head,
    ) -> bool {
        let Content::File { size, chunks, .. } = &head.content else { return true };
        let (wanted, is_large) = (redundancy(view.replica, path), matches!(chunks, ChunkList::Indirect(_)));
        if batch.files.is_empty() {
            (batch.wanted, batch.list) = (wanted, is_large.then(|| (*size, BTreeMap::new())));
        } else if is_large || batch.list.is_some() || batch.wanted != wanted || batch.rest.len() >= PAGE {
            return false;
        }
        batch.rest.extend(chunks.refs().iter().map(|chunk| (batch.files.len(), *chunk)));
        // The epoch matters only after a revocation, and finding it costs a read of the store.
        let operation =
            view.replica.keys.has_former_storage().then(|| view.replica.stored_operation(cx, &head.id));
        let epoch = operation.flatten().map_or(u64::MAX, |operation| operation.epoch);
        let is_sent = !batch.is_check;
        batch.files.push(File {
            path: path.clone(),
            version: head.id,
            epoch,
            margin: Some(Margin::MAX),
            holders: KeeperFilter::default(),
            is_sent,
        });
        true
    }

    /// Begins the work on a batch. For a large file, the list of its chunks is read first.
    fn begin_batch(&mut self, cx: &mut Context, client: &mut Client, mut batch: Batch) {
        if batch.list.is_some() {
            batch.reading = batch.rest.iter().map(|(_, chunk)| chunk.id).collect();
        }
        self.read_for(cx, client, batch);
    }

    /// Asks the folder to read the chunks that a batch waits for.
    fn read_for(&mut self, cx: &mut Context, client: &mut Client, batch: Batch) {
        client.actions.extend(batch.reading.iter().copied().map(Action::ReadChunk));
        self.batch = Some(Batch { until: cx.now + PATIENCE, ..batch });
    }

    /// Asks the keepers which of the next chunks they have.
    fn look_for_page(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let keepers = client.roster.trusted(view.links);
        let Some(batch) = &mut self.batch else { return };
        let (mut bytes, mut secrets) = (0, BTreeMap::new());
        while batch.names.len() < PAGE
            && (bytes < PAGE_BYTES || batch.is_check)
            && let Some((file, chunk)) = batch.rest.pop_front()
        {
            bytes += u64::from(chunk.len);
            let epoch = batch.files[file].epoch;
            let secrets =
                secrets.entry(epoch).or_insert_with(|| view.replica.keys.storage_secrets_since(epoch));
            batch.names.extend(secrets.iter().map(|secret| (secret.name(&chunk.id), chunk.id)));
            let new = Looked { chunk, files: Vec::new(), segments: BTreeMap::new() };
            batch.page.entry(chunk.id).or_insert(new).files.push(file);
        }
        (batch.unanswered, batch.until) = (keepers.len(), cx.now + PATIENCE);
        let names: Vec<u8> = batch.names.keys().take(MAX_NAMES).flatten().copied().collect();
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
        let page = batch.page.range(start..).chain(batch.page.range(..start));
        let sample = |(chunk, looked): (&ChunkId, &Looked)| {
            Some((self.choose(looked)?.1, (batch.files[*looked.files.first()?].version, *chunk)))
        };
        let mut samples: BTreeMap<_, _> = page.filter_map(sample).collect();
        samples.retain(|segment, _| !is_sound(cx, &view.id, segment));
        if samples.is_empty() {
            return self.read_missing(cx, view, client);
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
            // Chunks of a segment that failed may be in another one too.
            self.read_samples(cx, view, client);
            self.store_more(cx, view, client);
        }
    }

    /// Notes which chunks of a page the keepers have. Reads the missing chunks from the folder, if
    /// they can be sent.
    fn read_missing(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let may_write = view.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        let Some(mut batch) = self.batch.take() else { return };
        let least = survival_by_policy(view, client, batch.wanted);
        batch.names.clear();
        let mut missing = Vec::new();
        for looked in std::mem::take(&mut batch.page).into_values() {
            let (margin, segment) = self.choose(&looked).unzip();
            let weak = segment.filter(|it| looked.segments[it].survives.is_some_and(|losses| losses < least));
            self.sweep.iter_mut().for_each(|sweep| sweep.weak.extend(weak));
            looked.files.iter().for_each(|at| batch.files[*at].margin = batch.files[*at].margin.min(margin));
            self.sweep.iter_mut().for_each(|sweep| sweep.note(&looked.chunk, segment));
            missing.extend(margin.is_none().then_some(looked));
        }
        if batch.is_check && !missing.is_empty() {
            self.rest(cx.now + PATIENCE);
        }
        let is_resting = cx.now < self.sender.rests_until;
        if is_resting && !missing.is_empty() {
            self.search_by(self.sender.rests_until);
        }
        let may_send = may_write && !is_resting;
        if may_send {
            self.leave_out_too_large(view, client, &mut batch.files, &missing);
        }
        for Looked { chunk, files, segments } in missing {
            // Sends a chunk only if its whole file is being sent: a part of a file is useless at a
            // keeper.
            if may_send && files.iter().any(|at| batch.files[*at].is_sent) {
                batch.reading.insert(chunk.id);
                continue;
            }
            files.iter().for_each(|at| batch.files[*at].is_sent = false);
            if let Some(sweep) = &mut self.sweep {
                // Nothing replaces these segments, so they stay in use.
                segments.into_keys().for_each(|segment| sweep.note(&chunk, Some(segment)));
            }
        }
        self.read_for(cx, client, batch);
    }

    /// Stops sending the files whose missing chunks do not fit. Smaller files may still fit.
    fn leave_out_too_large(&self, view: &View<'_>, client: &Client, files: &mut [File], missing: &[Looked]) {
        let mut needs = vec![0; files.len()];
        for Looked { chunk, files, .. } in missing {
            // A file may have the same chunk several times.
            for same in files.chunk_by(PartialEq::eq) {
                needs[same[0]] += u64::from(chunk.len) + CHUNK_OVERHEAD;
            }
        }
        let mut taken = 0;
        for (file, need) in files.iter_mut().zip(needs).filter(|(file, need)| file.is_sent && *need > 0) {
            file.is_sent = self.sender.keepers_have_room(view, client, taken + need);
            if file.is_sent {
                taken += need;
            }
        }
    }

    /// Takes a chunk that the folder has read for this device.
    pub(super) fn take_own_chunk(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        id: ChunkId,
        data: Option<Vec<u8>>,
    ) {
        let Some(batch) = &mut self.batch else { return };
        if !batch.reading.remove(&id) {
            return;
        }
        batch.until = cx.now + PATIENCE;
        // If a file has changed, its chunk is missing. The keepers then do not confirm the file.
        match (data, &mut batch.list, view.replica.keys.storage()) {
            (Some(data), Some((_, parts)), _) => _ = parts.insert(id, data),
            (Some(data), None, Some((secret, key))) => {
                self.sender.push(batch.wanted, &secret.seal(&key, &data));
            }
            _ => {}
        }
        if !batch.reading.is_empty() {
            return;
        }
        if let Some((size, parts)) = batch.list.take() {
            let parts = batch.rest.iter().filter_map(|(_, part)| parts.get(&part.id));
            // The list stays among the chunks, since a device that fetches the file needs it first.
            match decode_list(&parts.flatten().copied().collect::<Vec<u8>>(), size) {
                Ok(chunks) => batch.rest.extend(chunks.into_iter().map(|chunk| (0, chunk))),
                Err(_) => self.skip_batch(cx.now, client),
            }
        }
        self.store_more(cx, view, client);
    }

    fn end_batch(&mut self, cx: &mut Context, view: &View<'_>) {
        let Some(batch) = self.batch.take() else { return };
        for File { path, version, margin, holders, is_sent, .. } in batch.files {
            self.confirmed.note_answer(cx, &view.id, &version, margin, holders);
            if margin.is_none() && is_sent {
                self.sender.end_file(batch.wanted, path, version);
            }
        }
    }
}

/// Returns the redundancy that the policy of a path asks for.
fn redundancy(replica: &Replica, path: &RelPath) -> Wanted {
    let redundancy = replica.members.graph.policy_at(&replica.keys.blind(path)?.ok()?).redundancy?;
    Some((redundancy.data, redundancy.parity))
}
