//! Removes content from this device once other devices have proved that they have it (NODE-26).
//!
//! Each file goes through these stages, several files at a time:
//!
//! 1. **Proof**: other devices hash the whole content with a fresh nonce. This device does the
//!    same, and compares.
//! 2. **Promise**: they promise to keep the file for 60 s.
//! 3. **Removal**: this device removes the file within 30 s after it asked for the promise.
//!
//! From the request for a promise until the removal, this device itself gives no promise for the
//! file. Otherwise two devices with the last copies could rely on each other, and both remove them.
//!
//! Keepers cannot read the content, so they give no proofs and no promises. Their copies count only
//! when a device leaves the space. That device first asks the keepers about all files (NODE-38). It
//! also accepts a connected older node that has everything but cannot give proofs. In any case,
//! some connected member must have all its operations.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_crypto::holding::Holding;
use cs_identity::{NodeId, OpId, Rights};

use crate::context::Context;
use crate::files::reader::STALLED;
use crate::selective_sync::jobs::Jobs;
use crate::selective_sync::pass::Pass;
use crate::space::Space;
use cs_folder::{ChunkId, Command, Content, Event, RelPath};
use cs_proto::wire::{ABILITY_FREEING, Freeing as Say, Promise};

/// A file is removed within this time after the promise was asked for: half of the time that a
/// promise lasts.
const REMOVE_WITHIN: Duration = Duration::from_secs(30);

/// If a device sends nothing for this time, its copy does not count.
const PATIENCE: Duration = Duration::from_secs(20);

/// A folder that has not answered for this time has lost the command, for example because it was
/// reopened.
const FOLDER_LIMIT: Duration = Duration::from_secs(60);

/// If two devices free the same file, each of them tries again at most this many times. Before each
/// attempt it waits for a random time of up to `PAUSE_MAX_MS`.
const TRIES: u32 = 8;
const PAUSE_MAX_MS: u64 = 3_000;

const CHANGED: &str = "it was changed at this moment";

/// The files that this device is freeing.
#[derive(Debug, Default)]
pub(crate) struct Freeing {
    pub(crate) jobs: Jobs,
    /// The files that are being freed, by their version.
    pub(crate) files: BTreeMap<OpId, File>,
    reading: Option<(OpId, Pass)>,
    /// When each device last sent anything about freeing.
    heard: BTreeMap<NodeId, Duration>,
    /// The number of the last request for a proof or promise.
    number: u32,
}

/// A file that is being freed.
#[derive(Debug)]
pub(crate) struct File {
    path: RelPath,
    pub(crate) content: Content,
    /// How many other devices must have it.
    copies: usize,
    /// The number of the last request about this file. Answers to earlier requests are ignored.
    number: u32,
    nonce: [u8; 32],
    /// The hash of the content, for checking the proofs of others. `None` until the content was
    /// read here.
    own: Option<Holding>,
    holders: BTreeMap<NodeId, Holder>,
    stage: Stage,
    tries: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Proving,
    Promising(Asked),
    Removing(Asked),
    /// Another device is freeing the file too. This device tries again at this time.
    Resting(Duration),
}

/// When promises were asked for, by the monotonic clock and the wall clock. The monotonic clock may
/// stand still while the machine sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Asked {
    at: Duration,
    unix_ms: u64,
}

/// The state of another device's copy of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    Asked(Duration),
    /// The device has sent this proof, which is not checked yet.
    Said([u8; 32]),
    Proved,
    Promised,
    /// The device has proved its copy, but is freeing it too.
    Busy,
    Absent,
    Silent,
}

impl Holder {
    /// Whether this copy counts, or may still count later.
    fn is_hopeful(self) -> bool {
        !matches!(self, Self::Absent | Self::Silent)
    }
}

impl File {
    pub(crate) fn new(cx: &mut Context, path: RelPath, content: Content, copies: usize) -> Self {
        let (nonce, holders, stage) = (cx.random(), BTreeMap::new(), Stage::Proving);
        Self { path, content, copies, number: 0, nonce, own: None, holders, stage, tries: 0 }
    }

    fn count(&self, is_meant: impl Fn(Holder) -> bool) -> usize {
        self.holders.values().filter(|holder| is_meant(**holder)).count()
    }

    fn check_proofs(&mut self) {
        let Some(own) = &self.own else { return };
        for (device, holder) in &mut self.holders {
            if let Holder::Said(proof) = holder {
                let is_good = own.verify(device.as_bytes(), proof);
                *holder = if is_good { Holder::Proved } else { Holder::Absent };
            }
        }
    }
}

impl Freeing {
    /// Whether this device is freeing everything, to leave the space.
    pub(crate) fn is_leaving(&self) -> bool {
        self.jobs.is_leaving()
    }

    /// Whether this device is about to remove the content of a path, and relies on others to keep
    /// it.
    pub(crate) fn relies_on_others(&self, path: &RelPath) -> bool {
        let relies = |file: &File| matches!(file.stage, Stage::Promising(_) | Stage::Removing(_));
        self.files.values().any(|file| file.path == *path && relies(file))
    }

    fn next_number(&mut self) -> u32 {
        self.number = self.number.wrapping_add(1);
        self.number
    }

    pub(crate) fn heard_of(&mut self, now: Duration, peer: NodeId) {
        if !self.files.is_empty() {
            self.heard.insert(peer, now);
        }
    }

    fn removing(&self, path: &RelPath) -> Option<(OpId, Asked)> {
        self.files.iter().find_map(|(version, file)| match file.stage {
            Stage::Removing(asked) if file.path == *path => Some((*version, asked)),
            _ => None,
        })
    }

    /// Returns the wall clock time in milliseconds until which a path may be removed from this
    /// device alone.
    pub(crate) fn may_remove_until(&self, path: &RelPath) -> Option<u64> {
        let (_, asked) = self.removing(path)?;
        Some(asked.unix_ms + REMOVE_WITHIN.as_millis() as u64)
    }

    /// Returns when to stop waiting for a device that was asked at this time.
    fn patience(&self, device: &NodeId, asked: Duration) -> Duration {
        self.heard.get(device).map_or(asked, |heard| asked.max(*heard)) + PATIENCE
    }

    fn due_at(&self, file: &File) -> Option<Duration> {
        match file.stage {
            Stage::Resting(until) => Some(until),
            Stage::Promising(asked) => Some(asked.at + PATIENCE),
            Stage::Removing(asked) => Some(asked.at + FOLDER_LIMIT),
            Stage::Proving => {
                let asked = file.holders.iter().filter_map(|(device, holder)| match holder {
                    Holder::Asked(at) => Some(self.patience(device, *at)),
                    _ => None,
                });
                asked.min()
            }
        }
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        let reading = self.reading.iter().map(|(_, pass)| pass.reader.read_at + STALLED);
        self.files.values().filter_map(|file| self.due_at(file)).chain(reading).min()
    }
}

impl Space {
    /// Does the next steps of all files, until an answer must be awaited.
    pub(crate) fn free_on(&mut self, cx: &mut Context) {
        while !self.freeing.jobs.is_empty() {
            let mut goes_on = self.begin_job(cx) | self.take_more(cx);
            let versions: Vec<OpId> = self.freeing.files.keys().copied().collect();
            for version in versions {
                goes_on |= match self.freeing.files.get(&version).map(|file| file.stage) {
                    Some(Stage::Proving) => self.seek_proofs(cx, version),
                    Some(Stage::Promising(asked)) => self.seek_promises(cx, version, asked),
                    _ => false,
                };
            }
            goes_on |= self.read_for_proofs(cx) | (self.freeing.files.is_empty() && self.end_job(cx));
            if !goes_on {
                return;
            }
        }
    }

    /// Returns the connected devices that can prove what they have. Those that have everything come
    /// first.
    fn provers(&self) -> Vec<NodeId> {
        let mine = self.summary();
        let able = self.links.iter().filter(|(_, link)| link.can(ABILITY_FREEING));
        let mut able: Vec<_> = able.filter(|(_, link)| link.rights.contains(Rights::READ)).collect();
        able.sort_by_key(|(_, link)| !link.is_complete(&mine));
        able.into_iter().map(|(device, _)| *device).collect()
    }

    fn seek_proofs(&mut self, cx: &mut Context, version: OpId) -> bool {
        let Some(file) = self.freeing.files.get_mut(&version) else { return false };
        file.check_proofs();
        if file.count(|holder| holder == Holder::Proved) >= file.copies {
            return self.ask_promises(cx, version);
        }
        let lacking = file.copies.saturating_sub(file.count(Holder::is_hopeful));
        if lacking > 0 {
            self.ask_proofs(cx, version, lacking);
        }
        lacking > 0
    }

    /// Asks `lacking` more devices for proofs. If fewer are available, asks none, since their
    /// proofs would not be enough.
    fn ask_proofs(&mut self, cx: &mut Context, version: OpId, lacking: usize) {
        let (provers, is_leaving) = (self.provers(), self.freeing.is_leaving());
        let number = self.freeing.next_number();
        let Some(file) = self.freeing.files.get_mut(&version) else { return };
        let new = provers.into_iter().filter(|device| !file.holders.contains_key(device));
        let next: Vec<NodeId> = new.take(lacking).collect();
        if next.len() < lacking {
            let path = file.path.clone();
            if is_leaving && self.is_backed(&path) {
                self.freeing.files.entry(version).and_modify(|file| file.copies = 0);
            } else {
                self.stays(cx, version, None);
            }
            return;
        }

        file.holders.extend(next.iter().map(|device| (*device, Holder::Asked(cx.now))));
        if file.number == 0 {
            file.number = number;
        }
        let (number, nonce) = (file.number, file.nonce.into());
        for device in next {
            self.say_freeing(cx, device, Say::Prove { version: version.into(), number, nonce });
        }
    }

    fn ask_promises(&mut self, cx: &mut Context, version: OpId) -> bool {
        let number = self.freeing.next_number();
        let Some(file) = self.freeing.files.get_mut(&version) else { return false };
        if let Some(rival) = self.leases.relies_on(&file.path) {
            file.holders.insert(rival, Holder::Busy);
            return self.rest(cx, version);
        }
        file.number = number;
        file.stage = Stage::Promising(Asked { at: cx.now, unix_ms: cx.unix_ms() });
        let proved = file.holders.iter().filter(|(_, holder)| **holder == Holder::Proved);
        let proved: Vec<NodeId> = proved.map(|(device, _)| *device).collect();
        for device in proved {
            self.say_freeing(cx, device, Say::Keep { version: version.into(), number });
        }
        true
    }

    fn seek_promises(&mut self, cx: &mut Context, version: OpId, asked: Asked) -> bool {
        let Some(file) = self.freeing.files.get_mut(&version) else { return false };
        let promised = file.count(|holder| holder == Holder::Promised);
        if promised >= file.copies {
            self.remove_freed(cx, version, asked);
            return true;
        }
        if promised + file.count(|holder| holder == Holder::Proved) >= file.copies {
            return false;
        }
        let is_busy = file.count(|holder| holder == Holder::Busy) > 0;
        file.stage = Stage::Proving;
        self.release_holders(cx, version);
        if is_busy { self.rest(cx, version) } else { true }
    }

    /// Waits a random time, so that another device that is freeing the same file can go first.
    /// After too many attempts, the file stays.
    fn rest(&mut self, cx: &mut Context, version: OpId) -> bool {
        let chance = cx.random();
        let pause = u64::from(u16::from_le_bytes([chance[0], chance[1]])) % PAUSE_MAX_MS + 1;
        let Some(file) = self.freeing.files.get_mut(&version) else { return false };
        file.tries += 1;
        file.stage = Stage::Resting(cx.now + Duration::from_millis(pause));
        if file.tries > TRIES {
            self.stays(cx, version, None);
        }
        true
    }

    /// Releases other devices from their promises for a file, and cancels their unfinished proofs.
    fn release_holders(&mut self, cx: &mut Context, version: OpId) {
        let Some(file) = self.freeing.files.get_mut(&version) else { return };
        let mut released = Vec::new();
        for (device, holder) in &mut file.holders {
            if matches!(holder, Holder::Promised | Holder::Asked(_)) {
                released.push(*device);
            }
            if *holder == Holder::Promised {
                *holder = Holder::Proved;
            }
        }
        for device in released {
            self.say_freeing(cx, device, Say::Done { version: version.into() });
        }
    }

    fn remove_freed(&mut self, cx: &mut Context, version: OpId, asked: Asked) {
        let Some(path) = self.freeing.files.get(&version).map(|file| file.path.clone()) else { return };
        let is_same = matches!(self.freeable(&path), Ok(Some((now, _))) if now == version);
        let is_late = asked.at + REMOVE_WITHIN <= cx.now || !self.files.is_open();
        if !is_same || is_late {
            return self.stays(cx, version, Some(CHANGED.to_owned()));
        }
        if let Some(file) = self.freeing.files.get_mut(&version) {
            file.stage = Stage::Removing(asked);
        }
        let versions = self.tree.node(&path).map(|node| node.winning()).unwrap_or_default();
        if let Some(until_ms) = self.freeing.may_remove_until(&path) {
            self.tell_folder(cx, Command::Free { path, versions, until_ms });
        }
    }

    /// Notes that the folder has removed a path.
    pub(crate) fn note_freed(&mut self, cx: &mut Context, path: &RelPath) {
        let Some((version, _)) = self.freeing.removing(path) else { return };
        self.tree.set_on_disk(path, Vec::new());
        self.changed(cx.now);
        self.release_holders(cx, version);
        if let Some(file) = self.freeing.files.remove(&version) {
            self.freeing.jobs.note_freed(file.content.size());
        }
        self.free_on(cx);
    }

    /// Takes the folder events that freeing waits for. Returns `true` if nobody else needs the
    /// event.
    pub(crate) fn take_freeing_news(&mut self, cx: &mut Context, event: &Event) -> bool {
        match event {
            Event::Opened | Event::Failed { .. } => self.stop_freeing(cx),
            Event::Edited { path } => drop(self.not_freed(cx, path, None)),
            Event::Trouble { path, text: why, .. } => return self.not_freed(cx, path, Some(why)),
            // The file was freed, or its part is no longer kept, while the folder was looking for
            // its chunks.
            Event::Needs { path, .. } => return self.tree.is_elsewhere(path),
            Event::ChunkRead { peer, id, data } if *peer == cx.me => {
                self.take_passed_chunk(cx, id, data.as_deref());
            }
            _ => {}
        }
        false
    }

    /// Notes that the folder did not remove a path: because of `why`, or because it was edited.
    /// Returns whether the path was being freed.
    fn not_freed(&mut self, cx: &mut Context, path: &RelPath, why: Option<&str>) -> bool {
        let Some((version, _)) = self.freeing.removing(path) else { return false };
        self.stays(cx, version, Some(why.unwrap_or(CHANGED).to_owned()));
        self.free_on(cx);
        true
    }

    /// Gives up freeing a file. Without a `why`, the answers of the other devices give the reason.
    fn stays(&mut self, cx: &mut Context, version: OpId, why: Option<String>) {
        self.release_holders(cx, version);
        let Some(file) = self.freeing.files.remove(&version) else { return };
        let is_changed = why.is_some();
        self.neighbours.needs_all |= !is_changed;
        let why = why.unwrap_or_else(|| self.who_lacks(cx, file.copies, &file.holders));
        self.freeing.jobs.note_stays(&file.path, why, is_changed);
    }

    /// Gives up freeing the files whose removal has not begun.
    pub(crate) fn spare_files(&mut self, cx: &mut Context, why: &str) {
        let open = self.freeing.files.iter().filter(|(_, file)| !matches!(file.stage, Stage::Removing(_)));
        for version in open.map(|(version, _)| *version).collect::<Vec<_>>() {
            self.stays(cx, version, Some(why.to_owned()));
        }
    }

    /// Reads the content of one file at a time, to check the proofs of others.
    fn read_for_proofs(&mut self, cx: &mut Context) -> bool {
        let Freeing { files, reading, .. } = &mut self.freeing;
        if reading.as_ref().is_some_and(|(version, _)| !files.contains_key(version)) {
            *reading = None;
        }
        if reading.is_none() {
            let is_next = |(_, file): &(&OpId, &File)| {
                file.own.is_none() && file.count(|h| matches!(h, Holder::Asked(_) | Holder::Said(_))) > 0
            };
            let next = files.iter().find(is_next);
            *reading = next.map(|(id, file)| (*id, Pass::new(cx.now, &file.nonce, &file.content)));
        }
        let Some((version, pass)) = reading else { return false };
        let (version, Some(is_whole)) = (*version, pass.reader.end()) else {
            let wanted = pass.reader.take_wanted();
            self.read_own_chunks(cx, wanted);
            return false;
        };
        let pass = reading.take().map(|(_, pass)| pass);
        match files.get_mut(&version).filter(|_| is_whole) {
            Some(file) => file.own = pass.map(Pass::into_holding),
            None => self.stays(cx, version, Some(CHANGED.to_owned())),
        }
        true
    }

    pub(crate) fn take_freed_chunk(&mut self, cx: &mut Context, id: &ChunkId, data: Option<&[u8]>) {
        let reading = self.freeing.reading.as_mut();
        if reading.is_some_and(|(_, pass)| pass.take(cx.now, id, data)) {
            self.free_on(cx);
        }
    }

    pub(crate) fn on_proof(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        (version, number): (OpId, u32),
        proof: Option<[u8; 32]>,
    ) {
        self.freeing.heard_of(cx.now, peer);
        let file = self.freeing.files.get_mut(&version).filter(|file| file.number == number);
        let holder = file.and_then(|file| file.holders.get_mut(&peer));
        if let Some(holder @ Holder::Asked(_)) = holder {
            *holder = proof.map_or(Holder::Absent, Holder::Said);
            self.free_on(cx);
        }
    }

    pub(crate) fn on_kept(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        (version, number): (OpId, u32),
        promise: Promise,
    ) {
        self.freeing.heard_of(cx.now, peer);
        let is_over = !self.freeing.files.contains_key(&version);
        let is_asked = |file: &&mut File| file.number == number && matches!(file.stage, Stage::Promising(_));
        let file = self.freeing.files.get_mut(&version).filter(is_asked);
        match file.and_then(|file| file.holders.get_mut(&peer)) {
            Some(holder @ Holder::Proved) => {
                *holder = match promise {
                    Promise::Given => Holder::Promised,
                    Promise::Busy => Holder::Busy,
                    Promise::Absent => Holder::Absent,
                };
                self.free_on(cx);
            }
            // The promise came too late to rely on it.
            _ if is_over && promise == Promise::Given => {
                self.say_freeing(cx, peer, Say::Done { version: version.into() });
            }
            _ => {}
        }
    }

    /// Forgets what a device has, after it disconnected. A file that is being removed still relies
    /// on that device's promise.
    pub(crate) fn holder_gone(&mut self, cx: &mut Context, peer: NodeId) {
        self.leases.peer_gone(&peer);
        let mut is_concerned = false;
        for file in self.freeing.files.values_mut() {
            if !matches!(file.stage, Stage::Removing(_)) {
                is_concerned |= file.holders.remove(&peer).is_some();
            }
        }
        if is_concerned {
            self.free_on(cx);
        }
    }

    /// Stops freeing after the folder was closed or opened again. The folder has lost its commands.
    fn stop_freeing(&mut self, cx: &mut Context) {
        let versions: Vec<OpId> = self.freeing.files.keys().copied().collect();
        for version in versions {
            self.stays(cx, version, Some("the folder could not be used at this moment".to_owned()));
        }
        self.free_on(cx);
    }

    pub(crate) fn on_freeing_timeout(&mut self, cx: &mut Context) {
        self.on_promises_timeout(cx);
        let is_due = |file: &File| self.freeing.due_at(file).is_some_and(|at| at <= cx.now);
        let files = self.freeing.files.iter();
        let due: Vec<OpId> = files.filter(|(_, file)| is_due(file)).map(|(version, _)| *version).collect();
        let stalled = self.freeing.reading.take_if(|(_, pass)| pass.reader.read_at + STALLED <= cx.now);
        if due.is_empty() && stalled.is_none() {
            return;
        }
        for version in due {
            self.on_due(cx, version);
        }
        if let Some((version, _)) = stalled {
            self.stays(cx, version, Some("it could not be read here".to_owned()));
        }
        self.free_on(cx);
    }

    /// Handles the end of a wait. Devices that have not answered no longer count for this file.
    fn on_due(&mut self, cx: &mut Context, version: OpId) {
        let late: BTreeSet<NodeId> = match self.freeing.files.get(&version) {
            Some(file) => {
                let is_late = |(device, holder): &(&NodeId, &Holder)| match holder {
                    Holder::Asked(at) => self.freeing.patience(device, *at) <= cx.now,
                    Holder::Proved => matches!(file.stage, Stage::Promising(_)),
                    _ => false,
                };
                file.holders.iter().filter(is_late).map(|(device, _)| *device).collect()
            }
            None => return,
        };
        let Some(file) = self.freeing.files.get_mut(&version) else { return };
        file.holders.extend(late.into_iter().map(|device| (device, Holder::Silent)));
        match file.stage {
            Stage::Removing(_) => self.stays(cx, version, Some("the folder is too busy".to_owned())),
            Stage::Resting(_) => {
                file.stage = Stage::Proving;
                // The device has proved its copy, and may no longer be freeing it.
                let busy = file.holders.values_mut().filter(|holder| **holder == Holder::Busy);
                busy.for_each(|holder| *holder = Holder::Proved);
            }
            Stage::Proving | Stage::Promising(_) => {}
        }
    }
}
