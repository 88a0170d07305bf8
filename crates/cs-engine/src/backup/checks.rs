//! Checks what the keepers store now, for `cosync safe` (NODE-50).
//!
//! A check inspects the segments that this device relies on. If it finds a loss, the device forgets
//! its confirmations. The next search then sends the content again that keepers cannot rebuild.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{ChunkId, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_keeper::{Answer, Findings, Inspection, Segment};

use crate::backup::answers::{forget_segment, promised_segments};
use crate::backup::client::Client;
use crate::backup::inventory::{Inventory, Owed};
use crate::backup::lookup::ReadChunk;
use crate::backup::uploads::Uploads;
use crate::backup::verifying::Verifying;
use crate::backup::{BackupId, Keepers, View, once_stored};
use crate::base::context::Context;

/// How long a check waits for a search. One that reads content waits as long as answers arrive.
const PATIENCE: Duration = Duration::from_secs(10);

/// The key prefix of where the next sample begins, out of `u32::MAX`. The space's ID follows.
const SAMPLE_START: &[u8] = b"kept-sample/";

/// What a check does.
pub(crate) struct CheckPlan {
    /// The share of each shard that is read, from 0 to 1.
    pub(crate) share: f64,
    /// Whether the keepers must first confirm all versions again.
    pub(crate) must_confirm: bool,
    /// Only content at and below this path is read.
    pub(crate) top: Option<RelPath>,
}

/// The running checks, by their numbers.
#[derive(Default)]
pub(super) struct Checks(BTreeMap<u64, Check>);

struct Check {
    number: u64,
    plan: CheckPlan,
    sample: Sample,
    step: Step,
    /// Until when disks and buckets may take what they lack. `None` while they are being listed.
    writes_until: Option<Duration>,
    /// What [`Verifying`] could not read.
    lacking: BTreeMap<OpId, ChunkId>,
    owed: Owed,
    findings: Vec<(NodeId, Findings)>,
}

/// A range on a circle of all `u32`. Each begins where the last one has ended, so that they cover everything.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    start: u32,
    length: u32,
}

impl Sample {
    fn next(cx: &Context, space: &SpaceId, share: f64) -> Self {
        let start = cx.store.count(&[SAMPLE_START, space.as_bytes()].concat()) as u32;
        Self { start, length: (share * f64::from(u32::MAX)) as u32 }
    }

    pub(super) fn contains(self, point: u32) -> bool {
        point.wrapping_sub(self.start) <= self.length
    }

    fn note_read(self, cx: &mut Context, space: &SpaceId) {
        let end = u64::from(self.start.wrapping_add(self.length).wrapping_add(1));
        cx.store.put_local(&[SAMPLE_START, space.as_bytes()].concat(), &end.to_le_bytes());
    }
}

enum Step {
    Confirming(Search),
    Listing(Box<Inventory>),
    Inspecting(Inspection),
    /// Reads the history and the chunks, after an inspection that has found a loss or not. Also has the
    /// number of broken segments before.
    Verifying(Box<Verifying>, Loss, usize),
    /// Waits for the search after a loss.
    Repairing(Search),
    Over,
}

/// Whether the keepers must confirm all versions again.
type Loss = bool;

/// The wait for a search of `uploads`.
struct Search {
    until: Duration,
    changes: u64,
}

impl Keepers {
    pub(crate) fn begin_check(&mut self, cx: &mut Context, view: &View<'_>, number: u64, plan: CheckPlan) {
        self.stores.wants_survey = true;
        // This device may never have seen the versions that another one has missed.
        for backup in BackupId::all(&view.replica.members) {
            let bit = self.uploads.confirmed.numbering.bit(backup);
            for version in self.reports.of(backup).lost.unwrap_or_default() {
                once_stored::add(cx, &view.id, version, bit);
            }
        }
        let mut search = Search::new(cx, &self.uploads);
        if plan.must_confirm {
            self.confirm_again(cx, view);
        } else {
            search.until = cx.now;
        }
        self.checks.0.insert(
            number,
            Check {
                number,
                sample: Sample::next(cx, &view.id, plan.share),
                plan,
                step: Step::Confirming(search),
                writes_until: None,
                lacking: BTreeMap::new(),
                owed: Owed::new(),
                findings: Vec::new(),
            },
        );
    }

    /// Continues a check. Returns what it has found so far, and whether it is over.
    pub(crate) fn poll_check(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        number: u64,
    ) -> (Vec<(NodeId, Findings)>, bool) {
        let Some(check) = self.checks.0.get_mut(&number) else { return (Vec::new(), true) };
        let awaits_store = self.stores.any(|it| self.stores.wants_survey || it.is_surveying);
        check.writes_until = check.writes_until.or((!awaits_store).then_some(cx.now + PATIENCE));
        // People plug in a disk, check it, and unplug it.
        let is_busy = self.uploads.is_busy(cx.now) || self.mending.is_busy();
        let is_writing = self.stores.any(|it| it.is_written && (it.is_behind || is_busy));
        if matches!(check.step, Step::Confirming(_))
            && check.writes_until.is_none_or(|until| is_writing && cx.now < until)
        {
            return (Vec::new(), false);
        }
        while check.advance(cx, view, &mut self.client, &mut self.uploads) {}
        (check.findings.clone(), matches!(check.step, Step::Over) && !awaits_store)
    }

    /// Ends a check. Returns the versions that it could not read, each with a missing chunk, and who owes which.
    pub(crate) fn end_check(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        number: u64,
    ) -> (BTreeMap<OpId, ChunkId>, Owed) {
        let Some(Check { lacking, mut owed, .. }) = self.checks.0.remove(&number) else {
            return Default::default();
        };
        let confirmed = &self.uploads.confirmed;
        for (backup, versions) in &mut owed {
            let bit = confirmed.numbering.bit(*backup);
            versions.extend(lacking.keys().filter(|it| confirmed.once_in(cx, &view.id, it) & bit != 0));
        }
        if !lacking.is_empty() || owed.values().any(|versions| !versions.is_empty()) {
            // This device may have them among its old versions, or another backup has them.
            self.renew_now(cx, &view.id);
            self.mending.plan(view, cx.now);
        }
        (lacking, owed)
    }

    /// Ends all other checks.
    pub(crate) fn retain_checks(&mut self, is_wanted: impl Fn(u64) -> bool) {
        self.checks.0.retain(|number, _| is_wanted(*number));
    }
}

impl Checks {
    pub(super) fn take_review(&mut self, keeper: NodeId, number: u64, was_damaged: bool) {
        if let Some(Check { step: Step::Verifying(verifying, ..), .. }) = self.0.get_mut(&number)
            && verifying.reviewing.remove(&keeper)
        {
            verifying.damaged.extend(was_damaged.then_some(keeper));
        }
    }

    pub(super) fn take_answer(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        uploads: &Uploads,
        answer: &Answer,
    ) {
        for check in self.0.values_mut() {
            match &mut check.step {
                Step::Listing(inventory) => {
                    inventory.take_answer(answer);
                    inventory.advance(cx, view, client, uploads);
                }
                Step::Inspecting(inspection) => {
                    client.run(cx, view, |cx, roster| inspection.handle_answer(cx, roster, answer));
                }
                _ => {}
            }
        }
    }

    pub(super) fn take_chunk(&mut self, now: Duration, client: &mut Client, read: &ReadChunk<'_>) {
        for check in self.0.values_mut() {
            if let Step::Verifying(verifying, ..) = &mut check.step {
                verifying.take_chunk(now, client, read);
            } else if let Step::Listing(inventory) = &mut check.step {
                inventory.take_chunk(now, client, read);
            }
        }
    }
}

impl Check {
    /// Returns whether another step has begun.
    fn advance(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        uploads: &mut Uploads,
    ) -> bool {
        let (share, start) = (self.plan.share, self.sample.start);
        let inspect = |cx: &mut Context, client: &mut Client, segments: Vec<Segment>| {
            Step::Inspecting(
                client
                    .run(cx, view, |cx, roster| Inspection::begin(cx, roster, segments, share))
                    .starting_at(start),
            )
        };
        if let Step::Confirming(search) | Step::Repairing(search) = &mut self.step
            && !search.is_over(cx, uploads, share)
        {
            return false;
        }
        self.step = match &mut self.step {
            Step::Confirming(_) if share > 0.0 => {
                Step::Listing(Inventory::begin(view, client, self.plan.top.clone()).into())
            }
            Step::Confirming(_) => inspect(cx, client, promised_segments(cx, &view.id)),
            Step::Listing(inventory) => {
                if !inventory.advance(cx, view, client, uploads) {
                    return false;
                }
                self.owed = std::mem::take(&mut inventory.owed);
                if self.plan.top.is_none() {
                    inventory.segments.extend(promised_segments(cx, &view.id));
                }
                inspect(cx, client, inventory.segments.iter().copied().collect())
            }
            Step::Inspecting(inspection) => {
                client.run(cx, view, |cx, roster| inspection.advance(cx, roster));
                self.findings = inspection.findings().collect();
                if !inspection.is_over() {
                    return false;
                }
                let has_lost = heed(cx, view, client, uploads, inspection);
                if share > 0.0 {
                    let verifying =
                        Verifying::begin(cx, view, client, self.number, self.plan.top.clone(), self.sample);
                    Step::Verifying(verifying.into(), has_lost, uploads.broken.len())
                } else {
                    end(cx, view, client, uploads, has_lost)
                }
            }
            Step::Verifying(verifying, has_lost, broken) => {
                let ended = verifying.advance(cx, view, client, &uploads.confirmed);
                let is_broken = uploads.broken.len() > *broken;
                for (keeper, found) in &mut self.findings {
                    found.percent = if ended.is_some() { 100 } else { 99 };
                    found.has_lost |= is_broken || verifying.damaged.contains(keeper);
                    found.is_incomplete |= ended == Some(false);
                }
                if ended.is_none() {
                    return false;
                }
                self.lacking = std::mem::take(&mut verifying.lacking);
                let has_lost = *has_lost || is_broken;
                if ended == Some(true) && self.plan.top.is_none() {
                    self.sample.note_read(cx, &view.id);
                }
                end(cx, view, client, uploads, has_lost)
            }
            Step::Repairing(_) => Step::Over,
            Step::Over => return false,
        };
        true
    }
}

/// Updates the confirmations after an inspection.
fn heed(
    cx: &mut Context,
    view: &View<'_>,
    client: &mut Client,
    uploads: &mut Uploads,
    inspection: &Inspection,
) -> Loss {
    let answered = inspection.findings().filter(|(_, found)| !found.is_incomplete).count();
    if inspection.findings().any(|(_, found)| found.has_lost) {
        uploads.forget_confirmed(cx, view.replica, client);
    } else if answered >= view.replica.members.all_keepers().len() && !inspection.unknown().is_empty() {
        // Another device has stored their chunks in new segments, or a purge has removed them.
        inspection.unknown().iter().for_each(|segment| forget_segment(cx, &view.id, segment));
    } else {
        return false;
    }
    true
}

fn end(
    cx: &mut Context,
    view: &View<'_>,
    client: &mut Client,
    uploads: &mut Uploads,
    has_lost: Loss,
) -> Step {
    if !has_lost {
        return Step::Over;
    }
    uploads.confirm_again(cx, view, client);
    Step::Repairing(Search::new(cx, uploads))
}

impl Search {
    fn new(cx: &Context, uploads: &Uploads) -> Self {
        Self { until: cx.now + PATIENCE, changes: uploads.confirmed.changes }
    }

    fn is_over(&mut self, cx: &Context, uploads: &Uploads, share: f64) -> bool {
        if share > 0.0 && self.changes != uploads.confirmed.changes {
            *self = Self::new(cx, uploads);
        }
        uploads.is_search_over() || self.until <= cx.now
    }
}
