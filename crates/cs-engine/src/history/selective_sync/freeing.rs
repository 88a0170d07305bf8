//! Removes content from this device once other members have proved that they have it (NODE-26).
//!
//! Each file goes through these stages, several files at a time:
//!
//! 1. **Proof**: other devices hash the whole content with a fresh nonce. This device does the
//!    same, and compares.
//! 2. **Lease**: they promise to keep the file for 60 s.
//! 3. **Removal**: this device removes the file within 30 s after it asked for the lease.
//!
//! From the request for a lease until the removal, this device itself gives no lease for the
//! file. Otherwise two devices with the last copies could rely on each other, and both remove them.
//!
//! If devices are not enough, all keepers together count as one more copy. Their proof is that this
//! device can read the file back from them. They need no lease, since they keep all that is in use.
//!
//! A device that leaves the space only asks the keepers about all files (NODE-38). It also accepts
//! a connected older node that has everything but cannot give proofs. In any case, some connected
//! member must have all its operations.
//!
//! After each input, the space carries out the queued [`Action`]s and calls [`Freeing::step`], in
//! turn, until a step changes nothing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_crypto::holding::Holding;
use cs_folder::{ChunkId, Content, RelPath};
use cs_identity::{NodeId, OpId, Rights};
use cs_proto::api::Freed;
use cs_proto::wire::Swarm;
use cs_proto::wire::{Freeing as Say, Promise};

use crate::backup::KEEPERS;
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::files::reader::STALLED;
use crate::files::selection::Selection;
use crate::history::selective_sync::evidence::View;
use crate::history::selective_sync::jobs::Jobs;
use crate::history::selective_sync::pass::Pass;
use crate::history::selective_sync::read_back::ReadBack;

/// A file is removed within this time after the lease was asked for: half of the time that a
/// lease lasts.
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
pub(super) const NO_FOLDER: &str = "the folder could not be used at this moment";

/// The files that this device is freeing.
#[derive(Debug, Default)]
pub(crate) struct Freeing {
    pub(super) jobs: Jobs,
    /// The files that are being freed, by their version.
    pub(super) files: BTreeMap<OpId, File>,
    reading: Option<(OpId, Pass)>,
    /// When each device last sent anything about freeing.
    heard: BTreeMap<NodeId, Duration>,
    /// The number of the last request for a proof or lease.
    number: u32,
    pub(super) actions: VecDeque<Action>,
    /// A chunk of some files that too few connected devices have. In a large space, others are sought.
    scarce: Vec<(OpId, ChunkId)>,
}

/// The work that freeing leaves to the space.
#[derive(Debug)]
pub(crate) enum Action {
    Send(NodeId, Say),
    /// Read these chunks from the folder, for [`Freeing::take_chunk`].
    Read(Vec<ChunkId>),
    /// Read these chunks of a version from keepers, for [`Freeing::take_kept_chunk`].
    ReadBack(Vec<(OpId, ChunkId)>),
    /// Remove a file from this folder alone. [`Freeing::may_remove_until`] has the time limit.
    Remove(RelPath),
    /// Remove the files that show documents.
    RemoveDocuments,
    /// Keep these parts from now on, also after a restart.
    KeepParts(Selection),
    /// Leave the space.
    Leave,
    Answer(CommandId, Freed),
}

/// A file that is being freed.
#[derive(Debug)]
pub(super) struct File {
    path: RelPath,
    pub(super) content: Content,
    /// How many other devices must have it.
    copies: usize,
    /// The number of the last request about this file. Answers to earlier requests are ignored.
    number: u32,
    nonce: [u8; 32],
    /// The hash of the content, for checking the proofs of others. `None` until the content was
    /// read here.
    own: Option<Holding>,
    /// Set while the content is read back from keepers.
    kept: Option<ReadBack>,
    holders: BTreeMap<NodeId, Holder>,
    stage: Stage,
    tries: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Proving,
    Leasing(Asked),
    Removing(Asked),
    /// Another device is freeing the file too. This device tries again at this time.
    Resting(Duration),
}

/// When leases were asked for, by the monotonic clock and the wall clock. The monotonic clock may
/// stand still while the machine sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Asked {
    at: Duration,
    unix_ms: u64,
}

/// The state of another device's copy of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    Asked(Duration),
    /// The device has sent this proof, which is not checked yet.
    Said([u8; 32]),
    Proved,
    Leased,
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
    pub(super) fn new(cx: &mut Context, path: RelPath, content: Content, copies: usize) -> Self {
        let (nonce, holders, stage) = (cx.random(), BTreeMap::new(), Stage::Proving);
        Self { path, content, copies, number: 0, nonce, own: None, kept: None, holders, stage, tries: 0 }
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
    pub(super) fn relies_on_others(&self, path: &RelPath) -> bool {
        let relies = |file: &File| matches!(file.stage, Stage::Leasing(_) | Stage::Removing(_));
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
            Stage::Leasing(asked) => Some(asked.at + PATIENCE),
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

    pub(crate) fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Returns the oldest action that is not carried out yet.
    pub(crate) fn poll_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// Does the next step of each file. Returns `false` once an answer must be awaited.
    pub(crate) fn step(&mut self, cx: &mut Context, view: &View<'_>) -> bool {
        if self.begin_job(cx, view) {
            // The kept parts must change before any file is chosen.
            return true;
        }
        let mut goes_on = self.take_more(cx, view);
        let versions: Vec<OpId> = self.files.keys().copied().collect();
        for version in versions {
            goes_on |= match self.files.get(&version).map(|file| file.stage) {
                Some(Stage::Proving) => self.seek_proofs(cx, view, version),
                Some(Stage::Leasing(asked)) => self.seek_leases(cx, view, version, asked),
                _ => false,
            };
        }
        goes_on | self.read_for_proofs(cx) | (self.files.is_empty() && self.end_job(view))
    }

    fn seek_proofs(&mut self, cx: &mut Context, view: &View<'_>, version: OpId) -> bool {
        let Some(file) = self.files.get_mut(&version) else { return false };
        file.check_proofs();
        let wanted = file.kept.iter_mut().flat_map(ReadBack::take_wanted).map(|chunk| (version, chunk));
        self.actions
            .extend(Some(wanted.collect::<Vec<_>>()).filter(|it| !it.is_empty()).map(Action::ReadBack));
        if file.count(|holder| holder == Holder::Proved) >= file.copies {
            return self.ask_leases(cx, view, version);
        }
        let lacking = file.copies.saturating_sub(file.count(Holder::is_hopeful));
        if lacking > 0 {
            self.ask_proofs(cx, view, version, lacking);
        }
        lacking > 0
    }

    /// Asks `lacking` more devices for proofs. If fewer are available, asks none, since their
    /// proofs would not be enough.
    fn ask_proofs(&mut self, cx: &Context, view: &View<'_>, version: OpId, lacking: usize) {
        let (provers, is_leaving) = (view.provers(), self.is_leaving());
        let number = self.next_number();
        let Some(file) = self.files.get_mut(&version) else { return };
        let keepers =
            std::iter::once(*KEEPERS).filter(|_| !is_leaving && view.copies.is_kept(cx, &file.path));
        let new = provers.into_iter().chain(keepers).filter(|device| !file.holders.contains_key(device));
        let next: Vec<NodeId> = new.take(lacking).collect();
        if next.len() < lacking {
            let path = file.path.clone();
            if is_leaving && view.is_backed(cx, &path) {
                self.files.entry(version).and_modify(|file| file.copies = 0);
            } else {
                self.lacks_copies(cx, view, version);
            }
            return;
        }

        file.holders.extend(next.iter().map(|device| (*device, Holder::Asked(cx.now))));
        if file.number == 0 {
            file.number = number;
        }
        let (number, nonce) = (file.number, file.nonce.into());
        for device in next {
            if device == *KEEPERS {
                file.kept = Some(ReadBack::new(&file.content));
                continue;
            }
            self.actions
                .push_back(Action::Send(device, Say::Prove { version: version.into(), number, nonce }));
        }
    }

    fn ask_leases(&mut self, cx: &mut Context, view: &View<'_>, version: OpId) -> bool {
        let number = self.next_number();
        let Some(file) = self.files.get_mut(&version) else { return false };
        if let Some(rival) = view.leases.relies_on(&file.path) {
            file.holders.insert(rival, Holder::Busy);
            return self.rest(cx, view, version);
        }
        file.number = number;
        file.stage = Stage::Leasing(Asked { at: cx.now, unix_ms: cx.unix_ms() });
        if let Some(keepers @ Holder::Proved) = file.holders.get_mut(&*KEEPERS) {
            *keepers = if view.copies.is_kept(cx, &file.path) { Holder::Leased } else { Holder::Absent };
        }
        let proved = file.holders.iter().filter(|(_, holder)| **holder == Holder::Proved);
        let proved: Vec<NodeId> = proved.map(|(device, _)| *device).collect();
        for device in proved {
            self.actions.push_back(Action::Send(device, Say::Keep { version: version.into(), number }));
        }
        true
    }

    fn seek_leases(&mut self, cx: &mut Context, view: &View<'_>, version: OpId, asked: Asked) -> bool {
        let Some(file) = self.files.get_mut(&version) else { return false };
        // A device may have been revoked since it was asked.
        let may_read =
            |device: &NodeId| view.copies.replica.members.rights_of(cx, device).contains(Rights::READ);
        let revoked = file.holders.iter_mut().filter(|(device, _)| **device != *KEEPERS && !may_read(device));
        revoked.for_each(|(_, holder)| *holder = Holder::Absent);
        let leased = file.count(|holder| holder == Holder::Leased);
        if leased >= file.copies {
            self.remove_freed(cx, view, version, asked);
            return true;
        }
        if leased + file.count(|holder| holder == Holder::Proved) >= file.copies {
            return false;
        }
        let is_busy = file.count(|holder| holder == Holder::Busy) > 0;
        file.stage = Stage::Proving;
        self.release_holders(version);
        if is_busy { self.rest(cx, view, version) } else { true }
    }

    /// Waits a random time, so that another device that is freeing the same file can go first.
    /// After too many attempts, the file stays.
    fn rest(&mut self, cx: &mut Context, view: &View<'_>, version: OpId) -> bool {
        let chance = cx.random();
        let pause = u64::from(u16::from_le_bytes([chance[0], chance[1]])) % PAUSE_MAX_MS + 1;
        let Some(file) = self.files.get_mut(&version) else { return false };
        file.tries += 1;
        file.stage = Stage::Resting(cx.now + Duration::from_millis(pause));
        if file.tries > TRIES {
            self.lacks_copies(cx, view, version);
        }
        true
    }

    /// Releases other devices from their leases for a file, and cancels their unfinished proofs.
    fn release_holders(&mut self, version: OpId) {
        let Some(file) = self.files.get_mut(&version) else { return };
        for (device, holder) in &mut file.holders {
            if matches!(holder, Holder::Leased | Holder::Asked(_)) {
                self.actions.push_back(Action::Send(*device, Say::Done { version: version.into() }));
            }
            if *holder == Holder::Leased {
                *holder = Holder::Proved;
            }
        }
    }

    fn remove_freed(&mut self, cx: &Context, view: &View<'_>, version: OpId, asked: Asked) {
        let Some(path) = self.files.get(&version).map(|file| file.path.clone()) else { return };
        let is_same = matches!(view.freeable(cx, &path), Ok(Some((now, _))) if now == version);
        if !is_same || asked.at + REMOVE_WITHIN <= cx.now {
            return self.stays(version, CHANGED);
        }
        if let Some(file) = self.files.get_mut(&version) {
            file.stage = Stage::Removing(asked);
        }
        self.actions.push_back(Action::Remove(path));
    }

    /// Notes that the folder has removed a path. Returns whether the path was being freed.
    pub(crate) fn note_removed(&mut self, path: &RelPath) -> bool {
        let Some((version, _)) = self.removing(path) else { return false };
        if let Some(file) = self.finish(version) {
            self.jobs.note_freed(file.content.size());
        }
        true
    }

    /// Notes that the folder did not remove a path: because of `why`, or because it was edited.
    /// Returns whether the path was being freed.
    pub(crate) fn note_not_removed(&mut self, path: &RelPath, why: Option<&str>) -> bool {
        let Some((version, _)) = self.removing(path) else { return false };
        self.stays(version, why.unwrap_or(CHANGED));
        true
    }

    /// Gives up freeing a file, for a reason on this device.
    fn stays(&mut self, version: OpId, why: &str) {
        if let Some(file) = self.finish(version) {
            self.jobs.note_stays(&file.path, why.to_owned(), true);
        }
    }

    /// Gives up freeing a file that too few other devices keep.
    fn lacks_copies(&mut self, cx: &Context, view: &View<'_>, version: OpId) {
        let Some(file) = self.finish(version) else { return };
        let chunk = file.content.refs().first().filter(|_| self.scarce.len() < Swarm::MAX_SOUGHT);
        self.scarce.extend(chunk.map(|chunk| (version, chunk.id)));
        self.jobs.note_stays(&file.path, view.who_lacks(cx, &file.path, file.copies, &file.holders), false);
    }

    /// Returns chunks for which more devices should be sought.
    pub(crate) fn take_scarce(&mut self) -> Vec<(OpId, ChunkId)> {
        std::mem::take(&mut self.scarce)
    }

    fn finish(&mut self, version: OpId) -> Option<File> {
        self.release_holders(version);
        self.files.remove(&version)
    }

    /// Gives up freeing the files whose removal has not begun.
    pub(super) fn spare_files(&mut self, why: &str) {
        let open = self.files.iter().filter(|(_, file)| !matches!(file.stage, Stage::Removing(_)));
        for version in open.map(|(version, _)| *version).collect::<Vec<_>>() {
            self.stays(version, why);
        }
    }

    /// Reads the content of one file at a time, to check the proofs of others.
    fn read_for_proofs(&mut self, cx: &Context) -> bool {
        let Self { files, reading, .. } = self;
        if reading.as_ref().is_some_and(|(version, _)| !files.contains_key(version)) {
            *reading = None;
        }
        if reading.is_none() {
            let is_next = |(_, file): &(&OpId, &File)| {
                let mut devices = file.holders.iter().filter(|(id, _)| **id != *KEEPERS);
                file.own.is_none() && devices.any(|(_, it)| matches!(it, Holder::Asked(_) | Holder::Said(_)))
            };
            let next = files.iter().find(is_next);
            *reading = next.map(|(id, file)| (*id, Pass::new(cx.now, &file.nonce, &file.content)));
        }
        let Some((version, pass)) = reading else { return false };
        let (version, Some(is_whole)) = (*version, pass.reader.end()) else {
            let wanted = pass.reader.take_wanted();
            self.actions.push_back(Action::Read(wanted));
            return false;
        };
        let pass = reading.take().map(|(_, pass)| pass);
        match files.get_mut(&version).filter(|_| is_whole) {
            Some(file) => file.own = pass.map(Pass::into_holding),
            None => self.stays(version, CHANGED),
        }
        true
    }

    /// Takes a chunk that the folder has read. Returns whether it was needed.
    pub(crate) fn take_chunk(&mut self, now: Duration, id: &ChunkId, data: Option<&[u8]>) -> bool {
        self.reading.as_mut().is_some_and(|(_, pass)| pass.take(now, id, data))
    }

    /// Takes a chunk that was read back from keepers. Returns whether it was needed.
    pub(crate) fn take_kept_chunk(&mut self, now: Duration, id: &ChunkId, data: Option<&[u8]>) -> bool {
        let mut is_needed = false;
        for file in self.files.values_mut() {
            is_needed |= file.kept.as_mut().is_some_and(|kept| kept.take(id, data));
            if let Some(is_whole) = file.kept.as_ref().and_then(ReadBack::end) {
                file.kept = None;
                file.holders.insert(*KEEPERS, if is_whole { Holder::Proved } else { Holder::Absent });
            }
        }
        if is_needed {
            self.heard_of(now, *KEEPERS);
        }
        is_needed
    }

    pub(crate) fn on_proof(
        &mut self,
        cx: &Context,
        peer: NodeId,
        (version, number): (OpId, u32),
        proof: Option<[u8; 32]>,
    ) {
        self.heard_of(cx.now, peer);
        let file = self.files.get_mut(&version).filter(|file| file.number == number);
        let holder = file.and_then(|file| file.holders.get_mut(&peer));
        if let Some(holder @ Holder::Asked(_)) = holder {
            *holder = proof.map_or(Holder::Absent, Holder::Said);
        }
    }

    pub(crate) fn on_kept(
        &mut self,
        cx: &Context,
        peer: NodeId,
        (version, number): (OpId, u32),
        lease: Promise,
    ) {
        self.heard_of(cx.now, peer);
        let is_over = !self.files.contains_key(&version);
        let is_asked = |file: &&mut File| file.number == number && matches!(file.stage, Stage::Leasing(_));
        let file = self.files.get_mut(&version).filter(is_asked);
        match file.and_then(|file| file.holders.get_mut(&peer)) {
            Some(holder @ Holder::Proved) => {
                *holder = match lease {
                    Promise::Given => Holder::Leased,
                    Promise::Busy => Holder::Busy,
                    Promise::Absent => Holder::Absent,
                };
            }
            // The lease came too late to rely on it.
            _ if is_over && lease == Promise::Given => {
                self.actions.push_back(Action::Send(peer, Say::Done { version: version.into() }));
            }
            _ => {}
        }
    }

    /// Forgets what a device has, after it disconnected. A file that is being removed still relies
    /// on that device's lease. Returns whether any other file is concerned.
    pub(crate) fn peer_gone(&mut self, peer: NodeId) -> bool {
        let mut is_concerned = false;
        for file in self.files.values_mut() {
            if !matches!(file.stage, Stage::Removing(_)) {
                is_concerned |= file.holders.remove(&peer).is_some();
            }
        }
        is_concerned
    }

    /// Stops freeing after the folder was closed or opened again. The folder has lost its commands.
    pub(crate) fn stop(&mut self) {
        let versions: Vec<OpId> = self.files.keys().copied().collect();
        for version in versions {
            self.stays(version, NO_FOLDER);
        }
    }

    pub(crate) fn handle_timeout(&mut self, cx: &Context) {
        let is_due = |file: &File| self.due_at(file).is_some_and(|at| at <= cx.now);
        let files = self.files.iter();
        let due: Vec<OpId> = files.filter(|(_, file)| is_due(file)).map(|(version, _)| *version).collect();
        let stalled = self.reading.take_if(|(_, pass)| pass.reader.read_at + STALLED <= cx.now);
        for version in due {
            self.on_due(cx, version);
        }
        if let Some((version, _)) = stalled {
            self.stays(version, "it could not be read here");
        }
    }

    /// Handles the end of a wait. Devices that have not answered no longer count for this file.
    fn on_due(&mut self, cx: &Context, version: OpId) {
        let late: BTreeSet<NodeId> = match self.files.get(&version) {
            Some(file) => {
                let is_late = |(device, holder): &(&NodeId, &Holder)| match holder {
                    Holder::Asked(at) => self.patience(device, *at) <= cx.now,
                    Holder::Proved => matches!(file.stage, Stage::Leasing(_)),
                    _ => false,
                };
                file.holders.iter().filter(is_late).map(|(device, _)| *device).collect()
            }
            None => return,
        };
        let Some(file) = self.files.get_mut(&version) else { return };
        file.holders.extend(late.into_iter().map(|device| (device, Holder::Silent)));
        match file.stage {
            Stage::Removing(_) => self.stays(version, "the folder is too busy"),
            Stage::Resting(_) => {
                file.stage = Stage::Proving;
                // The device has proved its copy, and may no longer be freeing it.
                let busy = file.holders.values_mut().filter(|holder| **holder == Holder::Busy);
                busy.for_each(|holder| *holder = Holder::Proved);
            }
            Stage::Proving | Stage::Leasing(_) => {}
        }
    }
}
