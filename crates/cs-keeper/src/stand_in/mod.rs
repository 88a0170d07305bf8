//! Does the work of a keeper for a *store*: a directory or a bucket, next to which no program runs
//! (NODE-140 to NODE-143).
//!
//! Each device runs a [`StandIn`] of its own. It takes the messages that the device sends to keepers, and
//! answers them from local records and by requests to the store. Stand-ins share nothing but the objects.
//!
//! | Module | What it does |
//! |---|---|
//! | `layout` | names the objects, and encodes pages |
//! | `site` | knows which objects there are, and makes all requests |
//! | `retries` | repeats reads and lists during an outage |
//! | `look` | finds what other devices have written, and what is lost |
//! | `pages` | writes the history as pages, and merges them |
//! | `shelf` | finds chunks, and frees segments |
//! | `reading`, `writing` | read and write shards |

mod layout;
mod look;
mod pages;
mod ports;
mod reading;
mod retries;
mod shelf;
mod site;
mod writing;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use cs_identity::NodeId;
use cs_objects::{Failure, Reply};
use cs_proto::wire::{Keeping, split_ids};
use cs_store::segment::{MAX_SEGMENT, parse_name};

use crate::Segment;
use crate::arrivals::Arrivals;
use crate::segments::shard_name;
#[doc(hidden)]
pub use layout::Page;
pub use layout::{Area, Kind};
use layout::{ShardName, page_in, page_prefix};
use look::{Look, Plan, Stage};
use pages::Log;
use ports::DAY_MS;
pub use ports::{Device, Id, Output, Settings};
use reading::{Read, Reading};
use shelf::{Shelf, info_here};
use site::{Change, Purpose, Site};
use writing::Writing;

/// The room that a store offers if it knows of no limit.
pub const UNLIMITED: u64 = 1 << 52;

/// The time between two polls of a disk, and the shortest one for a bucket.
const POLL: Duration = Duration::from_secs(5);
/// The longest time between two polls of a bucket: within an hour of a change, and after that.
const SLOW_POLLS: [Duration; 2] = [Duration::from_secs(50), Duration::from_secs(3 * 60)];
const HOUR: Duration = Duration::from_secs(60 * 60);
const SURVEY_EVERY: Duration = Duration::from_secs(6 * 60 * 60);

/// A stand-in whose last look is this old must not answer. It is far less than the day for which a segment
/// stays condemned.
const STALE_AFTER_MS: u64 = 60 * 60 * 1000;

/// The time from a change of this device to its page. That of another device is first left to its author.
const WRITE_AFTER: Duration = Duration::from_millis(200);
const WRITE_FOR_OTHERS_AFTER: Duration = Duration::from_secs(4);
/// The time from a shard to the page with its info: if no other shard follows, and at most.
const INFO_AFTER: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// The room on a disk that shards leave to the history.
const RESERVE: u64 = 1 << 20;

/// What a stand-in knows of its store.
#[derive(Debug)]
struct State {
    site: Site,
    shelf: Shelf,
    log: Log,
}

/// Answers for one store in one space. Call [`Self::handle_timeout`] after any other input.
pub struct StandIn {
    state: State,
    /// Whether all pages must be read again. `None` once the records are loaded.
    to_load: Option<bool>,
    look: Option<Look>,
    next: Plan,
    look_at: Duration,
    survey_at: Duration,
    /// The Unix time in milliseconds at which the last look ended. `None` before that of the first.
    looked_ms: Option<u64>,
    /// When the history last changed.
    changed_at: Duration,
    /// When the uploads count as ended.
    quiet_at: Option<Duration>,
    /// The questions that wait for a look.
    held: VecDeque<Keeping>,
    /// The segments that were read to choose among their objects, with the number of those.
    checked: BTreeSet<(Segment, usize)>,
    in_use: BTreeSet<Segment>,
    /// The reviews that are answered when the log is whole again.
    reviewed: Vec<(u64, bool)>,
    /// Whether a look has found lost or damaged pages since the last review. They may be mended by now.
    was_damaged: bool,
    /// The free room and the losses in the last offer.
    offered: Option<(u64, u64)>,
    /// The pages that the last look could not read.
    unreadable: usize,
    arrivals: Arrivals,
    reading: Reading,
    writing: Writing,
    wake_at: Option<Duration>,
}

impl StandIn {
    /// Makes a stand-in that begins with a survey. With `reads_all`, it returns the whole history, and not
    /// only what is new to the device.
    pub fn new(area: Area, settings: Settings, reads_all: bool, now: Duration) -> Self {
        Self {
            state: State { site: Site::new(area, settings), shelf: Shelf::default(), log: Log::default() },
            to_load: Some(reads_all),
            look: None,
            next: Plan::default(),
            look_at: now,
            survey_at: now,
            looked_ms: None,
            changed_at: now,
            quiet_at: None,
            held: VecDeque::new(),
            checked: BTreeSet::new(),
            in_use: BTreeSet::new(),
            reviewed: Vec::new(),
            was_damaged: false,
            offered: None,
            unreadable: 0,
            arrivals: Arrivals::default(),
            reading: Reading::default(),
            writing: Writing::default(),
            wake_at: Some(now),
        }
    }

    /// Changes the rights and the hold. Returns `false` if the settings need a new stand-in.
    pub fn adjust(&mut self, settings: Settings) -> bool {
        let before = std::mem::replace(&mut self.state.site.settings, settings);
        self.next.is_survey |= self.looked_ms.is_some() && before != self.state.site.settings;
        before.interest == self.state.site.settings.interest
    }

    /// Takes a message that the device sends to this keeper.
    pub fn handle_input(&mut self, device: &mut dyn Device, what: Keeping) {
        match what {
            Keeping::Read { object, .. } if self.awaits_check(&object.0) => self.held.push_back(what),
            Keeping::Read { number, object, offset, length, .. } => {
                self.read(device, number, object.0, offset, length)
            }
            Keeping::Store { object, offset, length, data } => {
                if let Ok(Some(parts)) =
                    self.arrivals.take_part(device.me(), object.0, offset, length, data.into())
                    && let Some(outcome) = self.writing.take(device, &mut self.state, object.0, &parts)
                {
                    self.send(Keeping::Stored { object, outcome });
                }
            }
            Keeping::Find { doubted: Some(segment), .. } => {
                self.survey();
                self.next.doubted.insert(segment.0);
                self.held.push_back(what);
            }
            _ => self.held.push_back(what),
        }
    }

    /// Plans to write a statement or operation that the device has made (`is_own`) or received.
    pub fn add(&mut self, now: Duration, kind: Kind, id: Id, is_own: bool) {
        let waits = !is_own && self.state.site.settings.is_bucket;
        self.state.log.add(kind, id, now + if waits { WRITE_FOR_OTHERS_AFTER } else { WRITE_AFTER });
        self.look_at = self.look_at.min(now + if waits { WRITE_FOR_OTHERS_AFTER } else { SLOW_POLLS[0] });
        self.changed_at = self.changed_at.max(if is_own { now.saturating_sub(SLOW_POLLS[1]) } else { now });
    }

    /// Plans to pass on a note, which is at most 256 KiB long.
    pub fn add_note(&mut self, device: &mut dyn Device, note: &[u8]) {
        if let Some(id) = self.state.log.keep_note(device, &self.state.site, note) {
            self.add(device.now(), Kind::Note, id, true);
        }
    }

    /// Removes segments that a manager has purged, and refuses them from now on (NODE-51).
    pub fn purge(&mut self, device: &mut dyn Device, by: NodeId, segments: &[Segment]) {
        if device.manages(&by) && self.state.shelf.purge(device, &self.state.site, by, segments) {
            self.survey();
        }
    }

    /// Lists all objects before the next answer.
    pub fn survey(&mut self) {
        self.next.is_survey = true;
        self.reading.forget();
    }

    /// Reads all pages, and writes again what is damaged. [`Output::Reviewed`] follows.
    pub fn review(&mut self, number: u64) {
        self.survey();
        self.next.reviews.push(number);
    }

    /// Continues after an [`Output::History`].
    pub fn history_taken(&mut self) {
        self.look
            .iter_mut()
            .filter(|look| look.stage == Stage::Taking)
            .for_each(|look| look.stage = Stage::Taken);
    }

    /// Takes the result of an [`Output::Request`].
    pub fn handle_reply(&mut self, device: &mut dyn Device, number: u64, result: Result<Reply, Failure>) {
        if self.repeats(device.now(), number, result.as_ref().err().copied()) {
            return;
        }
        let State { site, shelf, log } = &mut self.state;
        let Some((name, purpose)) = site.open.remove(&number) else { return };
        // A disk that is away is tried often, and that must cost little.
        if let Some(reads_all) = self.to_load.take_if(|_| result.is_ok()) {
            site.load(device);
            shelf.load(device, site);
            log.load(device, site, reads_all);
            shelf.condemned = condemned(log, site);
        }
        let taken = match (purpose, &mut self.look) {
            (Purpose::Look, Some(look)) => look.take(device, &mut self.state, &name, result),
            (Purpose::Look, None) => Ok(()),
            (Purpose::Read, _) => {
                self.next.is_survey |= result == Err(Failure::NotFound) && site.object(&name).is_some();
                site.bytes_in(&name, result).map(|bytes| self.reading.take(device.now(), site, number, bytes))
            }
            (Purpose::Change(..), _) if result == Err(Failure::Absent) => Err(Failure::Absent),
            (Purpose::Change(change, object), _) => {
                let failure = result.err();
                site.changed(device, &name, (change, object), failure);
                return self.changed(device, &name, change, failure);
            }
        };
        if let Err(failure) = taken {
            self.state.site.outbox.push_front(Output::Failed(failure));
            // A look that lacks an answer must never end.
            self.look.iter_mut().for_each(|look| look.open += 1);
        }
    }

    /// Runs what is due, and what other inputs have made possible.
    pub fn handle_timeout(&mut self, device: &mut dyn Device) {
        let now = device.now();
        if let Some(look) = &mut self.look {
            look.advance(device, &mut self.state);
        }
        if let Some(look) = self.look.take_if(|look| look.stage == Stage::Over) {
            self.end_look(device, look);
        }
        self.state.log.gaps.retain(|witness| device.misses(witness));
        self.next.is_survey |= self.survey_at <= now;
        if self.look.is_none() && !self.state.log.is_writing() && (self.next.is_survey || self.look_at <= now)
        {
            self.survey_at = if self.next.is_survey { now + SURVEY_EVERY } else { self.survey_at };
            self.look = Some(Look::begin(std::mem::take(&mut self.next), &mut self.state));
        }
        if self.looked_ms.is_some() {
            self.reading.advance(device, &mut self.state.site);
            self.offer(now, false);
            self.answer_held(device);
            self.write(device);
        }
        let State { site, log, .. } = &mut self.state;
        site.outbox
            .extend(site.retries.take_due(now).map(|(number, request)| Output::Request(number, request)));
        let has_work = self.look.as_ref().is_some_and(Look::has_work);
        let timers = [
            log.write_at,
            self.quiet_at,
            site.retries.timeout(),
            self.reading.forget_at,
            has_work.then(|| now + Duration::from_millis(1)),
        ];
        let pauses = site.refusals.values().map(|refusal| refusal.until);
        self.wake_at =
            timers.into_iter().flatten().chain(pauses).chain([self.look_at]).filter(|at| *at > now).min();
    }

    /// Returns the next output, the oldest first.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.state.site.outbox.pop_front()
    }

    /// Returns when [`Self::handle_timeout`] must be called next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.wake_at
    }

    /// Whether the store lacks a part of the history that the device has.
    pub fn is_behind(&self) -> bool {
        self.state.log.is_behind()
    }

    /// Whether the store has answered, and its first survey is still running.
    pub fn is_opening(&self) -> bool {
        self.to_load.is_none() && self.looked_ms.is_none()
    }

    /// Whether a survey is planned or running.
    pub fn is_surveying(&self) -> bool {
        self.next.is_survey || self.look.as_ref().is_some_and(|look| look.plan.is_survey)
    }

    /// Whether it must be replaced, since the device has slept or its clock has jumped.
    pub fn is_stale(&self, unix_ms: u64) -> bool {
        self.looked_ms.is_some_and(|looked_ms| looked_ms.abs_diff(unix_ms) > STALE_AFTER_MS)
    }

    /// Returns why the store refuses changes, although it can be read.
    pub fn refusal(&self) -> Option<Failure> {
        self.state.site.refusals.values().next().map(|refusal| refusal.why)
    }

    /// Returns why requests are being repeated. Each is given up after [`Settings::patience`].
    pub fn outage(&self) -> Option<Failure> {
        self.state.site.retries.outage()
    }

    /// Returns why a recovery has left out an object.
    pub fn why_left_out(&self) -> Option<Failure> {
        self.state.site.retries.given_up.values().next().copied()
    }

    /// Counts the pages of the history that are damaged, and that this device has never read.
    pub fn count_unreadable(&self) -> usize {
        self.unreadable
    }

    /// Counts the lost pages that later ones name, unless the device has their changes from elsewhere.
    /// Later pages may name one page in several ways, so the number can be too high.
    pub fn count_gaps(&self) -> usize {
        self.state.log.gaps.len()
    }

    /// Whether another program has deleted content in use, which the bucket still has behind delete markers.
    pub fn has_foreign_deletions(&self) -> bool {
        self.state.shelf.has_foreign_deletions()
    }

    /// Plans to repeat a failed read or list, if somebody waits for the store. Returns whether so.
    fn repeats(&mut self, now: Duration, number: u64, failure: Option<Failure>) -> bool {
        let Site { open, retries, settings, .. } = &mut self.state.site;
        let Some((name, purpose)) = open.get(&number) else { return false };
        if failure.is_some() && matches!(purpose, Purpose::Read) {
            // Finds out whether the whole store fails.
            self.look_at = self.look_at.min(now + POLL);
        }
        let is_awaited = if settings.is_recovery {
            // One copy of a page is enough.
            !page_in(name).zip(self.look.as_ref()).is_some_and(|(id, look)| look.read.contains_key(&id))
        } else {
            self.reading.is_active()
        };
        retries.repeats(
            now,
            (number, name),
            failure,
            if is_awaited { settings.patience() } else { Duration::ZERO },
        )
    }

    fn send(&mut self, what: Keeping) {
        self.state.site.outbox.push_back(Output::Message(what));
    }

    /// A repair leaves the damaged object beside the new one, and only the device that made it knows which is which.
    /// So if several objects may have a shard, a look reads them first. Returns whether that look is still to end.
    fn awaits_check(&mut self, object: &[u8; 32]) -> bool {
        let (Some((_, Some(shard))), segment) = (parse_name(object), shard_name(object, 0)) else {
            return false;
        };
        let mut objects = self.state.shelf.objects(&self.state.site, &segment);
        objects.retain(|(_, shards, is_intact)| *is_intact && shards & 1 << shard != 0);
        if objects.len() < 2 {
            return false;
        }
        if self.checked.insert((segment, objects.len())) {
            self.survey();
            self.next.doubted.insert(segment);
        }
        self.look
            .iter()
            .map(|look| &look.plan)
            .chain([&self.next])
            .any(|plan| plan.doubted.contains(&segment))
    }

    fn read(&mut self, device: &mut dyn Device, number: u32, object: [u8; 32], offset: u32, length: u32) {
        let (State { site, shelf, .. }, segment) = (&self.state, shard_name(&object, 0));
        let Some((_, Some(shard))) = parse_name(&object) else {
            let data = info_here(device, site, &segment).map(|info| info.bytes().to_vec().into());
            return self.send(Keeping::Part { number, data, is_busy: None });
        };
        let able =
            shelf.objects(site, &segment).into_iter().filter(|(_, shards, _)| shards & 1 << shard != 0);
        let best = able.max_by_key(|(.., is_intact)| *is_intact);
        match best.and_then(|(name, ..)| {
            Some((name.clone(), ShardName::parse(name)?.info_length + u64::from(offset)))
        }) {
            Some((name, start)) => {
                self.reading.add(Read { number, name, range: start..start + u64::from(length) })
            }
            None => self.send(Keeping::Part { number, data: None, is_busy: None }),
        }
    }

    fn changed(&mut self, device: &mut dyn Device, name: &str, change: Change, failure: Option<Failure>) {
        let (State { site, shelf, log }, now) = (&mut self.state, device.now());
        if failure.is_some() {
            // Finds out whether the store can still be read.
            self.look_at = now;
        }
        match (change, ShardName::parse(name)) {
            (Change::Page, _) if site.changing(change).next().is_none() => {
                log.written(device, site, shelf);
                site.outbox.extend((!log.is_behind()).then_some(Output::Summary));
            }
            (Change::Shard, Some(ShardName { segment, shard, .. })) => {
                log.add(Kind::Info, segment, now + INFO_AFTER.1);
                self.quiet_at = Some(now + INFO_AFTER.0);
                let outcome = self.writing.written(device, &mut self.state, name, failure);
                self.offer(now, true);
                self.send(Keeping::Stored { object: shard_name(&segment, shard).into(), outcome });
            }
            (Change::Removal, Some(ShardName { segment, .. })) => {
                shelf.forget_if_gone(device, site, &segment);
                let is_last = site.changing(change).next().is_none();
                self.offer(now, is_last);
            }
            _ => {}
        }
    }

    fn end_look(&mut self, device: &mut dyn Device, look: Look) {
        let (State { site, shelf, log }, now) = (&mut self.state, device.now());
        let mut notes = look.notes;
        notes.retain(|note| log.keep_note(device, site, note).is_some());
        look.read.iter().for_each(|(id, contents)| log.keep_page(device, site, shelf, *id, contents));
        let read = Vec::from_iter(look.read.keys().copied());
        let has_lost = log.review(device, site, shelf, &read, look.plan.is_survey);
        self.was_damaged |= has_lost || look.has_damaged_pages;
        self.unreadable = log.count_unreadable(site);
        let listed = condemned(log, site);
        if listed.difference(&shelf.condemned).any(|segment| device.relies_on(segment)) {
            shelf.note_loss(device, site);
        }
        shelf.condemned.retain(|segment| !look.pardoned.contains(segment));
        shelf.condemned.extend(listed);
        site.forget_refusals(now);
        if look.plan.is_survey {
            shelf.plan_chores(device, site);
            log.plan_chores(device, site);
        }
        if self.looked_ms.replace(device.unix_ms()).is_none() {
            notes = log.notes.values().cloned().collect();
        }
        site.outbox.extend([Output::Summary, Output::Notes(notes)]);
        self.reviewed.extend(look.plan.reviews.iter().map(|number| (*number, self.was_damaged)));
        self.was_damaged &= look.plan.reviews.is_empty();
        self.changed_at = if look.has_new_segments { now } else { self.changed_at };
        self.look_at = now
            + match now.saturating_sub(self.changed_at) {
                _ if !site.settings.is_bucket => POLL,
                quiet if quiet < HOUR => (quiet / 2).clamp(POLL, SLOW_POLLS[0]),
                _ => SLOW_POLLS[1],
            };
        self.offer(now, look.has_new_segments || !look.pardoned.is_empty());
    }

    /// Reports the room and the losses, if there are news or if they matter.
    fn offer(&mut self, now: Duration, has_news: bool) {
        let State { site, shelf, .. } = &self.state;
        let is_full = site.refusals.values().any(|it| it.why == Failure::Full && now < it.until);
        let free = site.free.map_or(UNLIMITED.saturating_sub(site.used), |free| free.saturating_sub(RESERVE));
        let (free, losses) = (if is_full { 0 } else { free }, shelf.losses);
        // Other programs change the free room of a disk all the time, and each rise makes the device search.
        let is_close = |before: u64| {
            free.abs_diff(before)
                <= (before / 8).min(if free < MAX_SEGMENT as u64 { RESERVE } else { u64::MAX })
        };
        if has_news || !self.offered.is_some_and(|before| before.1 == losses && is_close(before.0)) {
            let place = u64::from_le_bytes(*site.area.seed.first_chunk().expect("16 bytes"));
            self.offered = Some((free, losses));
            self.send(Keeping::Offer {
                room: site.used.saturating_add(free),
                free,
                place,
                losses,
                number: None,
            });
        }
    }

    fn answer_held(&mut self, device: &mut dyn Device) {
        let is_looking =
            self.is_surveying() || self.look.as_ref().is_some_and(|look| look.stage != Stage::ListingLog);
        let is_busy = self.look.is_some() || self.state.log.is_writing();
        while let Some(what) =
            self.held.pop_front_if(|it| !(is_looking || is_busy && matches!(it, Keeping::Renew { .. })))
        {
            match what {
                Keeping::Find { number, names, .. } => {
                    let chunks = self.state.shelf.find(device, &self.state.site, &names);
                    self.send(Keeping::Found { number, chunks });
                }
                Keeping::Read { number, object, offset, length, .. } => {
                    self.read(device, number, object.0, offset, length)
                }
                Keeping::Renew { segments, is_last } => {
                    self.in_use.extend(split_ids(&segments));
                    if is_last {
                        self.renew(device);
                    }
                }
                _ => {}
            }
        }
    }

    fn renew(&mut self, device: &mut dyn Device) {
        let (State { site, shelf, log }, in_use) = (&mut self.state, std::mem::take(&mut self.in_use));
        if !device.manages(&device.me()) {
            return;
        }
        let (mut present, mut announced, mut void) = (Vec::new(), BTreeSet::new(), Vec::new());
        for (id, head) in log.lists(site) {
            match NodeId::from_bytes(&head.writer.0).ok().filter(|writer| device.manages(writer)) {
                Some(writer) if writer == device.me() => {
                    let is_valid = log.counts(id) && head.unix_ms <= device.unix_ms();
                    let is_ripe = is_valid && device.unix_ms() - head.unix_ms >= DAY_MS;
                    announced.extend(head.condemned.iter().filter(|_| is_ripe).map(|segment| segment.0));
                    present.push(is_valid.then(|| head.condemned.clone()));
                }
                Some(_) => {}
                None => void.push(page_prefix(id)),
            }
        }
        void.iter().for_each(|page| site.remove(device, page));
        let next = shelf.renew(device, site, &in_use, &announced);
        if present != Vec::from_iter((!next.is_empty()).then(|| Some(next.clone()))) {
            shelf.condemned.extend(next.iter().map(|segment| segment.0));
            log.to_condemn = Some(next);
            log.write_by(device.now());
        }
    }

    /// Writes the next page, and does the chores. No page changes during a look.
    fn write(&mut self, device: &mut dyn Device) {
        let (State { site, log, .. }, now) = (&mut self.state, device.now());
        if self.quiet_at.take_if(|at| *at <= now).is_some() && site.changing(Change::Shard).next().is_none() {
            log.write_by(now);
        }
        let may_write = site.may(now, Change::Page);
        while may_write
            && self.look.is_none()
            && !log.is_writing()
            && log.write_at.take_if(|at| *at <= now).is_some()
        {
            let was_behind = log.is_behind();
            log.write(device, site);
            site.outbox.extend((was_behind && !log.is_behind()).then_some(Output::Summary));
        }
        if !may_write || !log.is_behind() {
            site.outbox.extend(
                self.reviewed.drain(..).map(|(number, was_damaged)| Output::Reviewed(number, was_damaged)),
            );
        }
        site.do_chores(device);
    }
}

fn condemned(log: &Log, site: &Site) -> BTreeSet<Segment> {
    log.lists(site).flat_map(|(_, head)| &head.condemned).map(|segment| segment.0).collect()
}

impl std::fmt::Debug for StandIn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StandIn").field("area", &self.state.site.area).finish_non_exhaustive()
    }
}
