//! Sends each peer a summary of what this device has: after a change, and regularly (NODE-8).

use std::time::Duration;

use cs_gossip::reconcile;
use cs_identity::NodeId;
use cs_proto::wire::{ABILITY_CENSUS, Message};
use cs_transport::wire::Lane;

use crate::base::beat::{self, BEAT};
use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::interest::Interest;
use crate::replica::replication::names::untold_names;
use crate::replica::replication::{Link, Links, Summary};

/// The time from a change to the summary that shows it. It collects changes that come together.
const SUMMARY_AFTER: Duration = Duration::from_millis(50);

/// Replaces `SUMMARY_AFTER` while this device writes many operations. It is longer, because each
/// summary then begins a reconciliation.
const FLOOD_SUMMARY_AFTER: Duration = Duration::from_millis(250);

/// That time grows with the operations beyond this number, since such a reconciliation reads all IDs.
const FLOOD_OPERATIONS: usize = 25_000;

/// It stays below the time for which peers wait for the rest of a rename.
const FLOOD_SUMMARY_MAX: Duration = Duration::from_millis(1500);

/// The time between summaries while content arrives.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// No peer gets the same summary again before this time. Each new link makes a summary due.
const REPEAT_AFTER: Duration = Duration::from_secs(2);

/// The longest time until a changed summary is sent. Older peers get an unchanged one this often too.
const SUMMARY_INTERVAL: Duration = BEAT;

/// The time after which an unchanged summary is sent again. Keep-alives show that the sender runs.
pub(super) const IDLE_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// When the next summaries are sent.
pub(crate) struct Summaries {
    due_at: Duration,
}

impl Summaries {
    pub(crate) fn new(now: Duration) -> Self {
        Self { due_at: now }
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.due_at
    }

    /// Plans a summary after a set changed. The space has `count` operations.
    pub(crate) fn changed(&mut self, now: Duration, is_flooding: bool, count: usize) {
        let flood_after = FLOOD_SUMMARY_AFTER * (count / FLOOD_OPERATIONS).max(1) as u32;
        let at = now + if is_flooding { flood_after.min(FLOOD_SUMMARY_MAX) } else { SUMMARY_AFTER };
        self.due_at = self.due_at.min(at);
    }

    /// Plans a new summary while files arrive one after the other, so that others see the progress
    /// of this device.
    pub(crate) fn progressed(&mut self, now: Duration) {
        self.due_at = self.due_at.min(now + PROGRESS_INTERVAL);
    }

    /// Plans the next regular summary, when one is sent.
    pub(crate) fn restart(&mut self, cx: &Context) {
        self.due_at = beat::after(cx, cx.now);
    }
}

pub(crate) fn send(cx: &mut Context, replica: &Replica, links: &mut Links, peer: NodeId, summary: Summary) {
    let Some(link) = links.get_mut(&peer).filter(|link| !link.rights.is_empty()) else { return };
    let summary = for_link(summary, link);
    let is_known = |(told, at): (Summary, Duration)| {
        Summary { holding: summary.holding, ..told } == summary
            && cx.now + REPEAT_AFTER < at + SUMMARY_INTERVAL
    };
    if !replica.scope.is_within(link) && link.told.is_some_and(is_known) {
        // The peer does not want any of the paths that have changed.
        return;
    }
    let pause =
        if link.can(ABILITY_CENSUS) && !link.is_parked_if_idle { IDLE_INTERVAL } else { REPEAT_AFTER };
    let is_repeated = link.told.is_some_and(|(told, at)| told == summary && cx.now < at + pause);
    let names = untold_names(cx, &replica.members, links, &peer);
    if is_repeated && names.as_ref().is_none_or(Vec::is_empty) {
        return;
    }
    links.entry(peer).and_modify(|link| link.told = Some((summary, cx.now)));
    let message = Message::Summary {
        space: replica.id.into(),
        control: summary.control,
        operations: summary.operations,
        pending: summary.pending,
        scanning: summary.scanning,
        holding: summary.holding,
        names,
    };
    links.send(cx, peer, Lane::Control, &message);
}

/// Informs a peer that content is still on its way here, unless the peer already knows that.
/// The peer asks again when a later summary shows that less is missing (NODE-5).
pub(crate) fn send_pending(
    cx: &mut Context,
    replica: &Replica,
    links: &mut Links,
    peer: NodeId,
    mine: Summary,
) {
    if links.get(&peer).is_some_and(|link| link.told.map_or(0, |(told, _)| told.pending) < mine.pending) {
        send(cx, replica, links, peer, mine);
    }
}

/// Returns the fingerprints of the statements and of the operations.
pub(crate) fn fingerprints(replica: &Replica) -> ([u8; 16], [u8; 16]) {
    (short(&replica.control, None), short(&replica.operations, Some(&replica.scope.wanted)))
}

/// Returns the fingerprint of a set in 16 bytes. Nobody can search for a collision without the
/// operations themselves. Equal sets of different interests have different fingerprints.
fn short(set: &reconcile::Index, interest: Option<&Interest>) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new_derive_key("cosync 2026 summary of a set");
    hasher.update(&set.fingerprint().to_bytes());
    hasher.update(&interest.filter(|it| !it.is_whole()).map(Interest::to_bytes).unwrap_or_default());
    let mut out = [0; 16];
    hasher.finalize_xof().fill(&mut out);
    out
}

/// Returns this node's summary with only the operations that a peer wants too.
pub(crate) fn for_link(mine: Summary, link: &Link) -> Summary {
    let overlap = link.overlap.as_ref().map(|overlap| short(&overlap.operations, Some(&overlap.interest)));
    Summary { operations: overlap.unwrap_or(mine.operations), ..mine }
}

/// Codes for the reason why a device lacks content. Other devices get them in summaries.
pub(crate) const FULL_DISK: u8 = 1;

pub(crate) const FOLDER_FAILED: u8 = 2;

pub(crate) const NO_FOLDER: u8 = 3;

pub(crate) const ONLY_A_PART: u8 = 4;

pub(crate) const SKIPS_PATHS: u8 = 5;

pub(crate) const HOLDS_DELETIONS: u8 = 6;

pub(crate) fn trouble(code: u8) -> Option<&'static str> {
    match code {
        0 => None,
        FULL_DISK => Some("disk full"),
        FOLDER_FAILED => Some("its folder cannot be used"),
        NO_FOLDER => Some("keeps no folder"),
        ONLY_A_PART | SKIPS_PATHS => Some("keeps only a part"),
        HOLDS_DELETIONS => Some("holds back deletions"),
        _ => Some("in trouble: `cosync doctor` there says more"),
    }
}
