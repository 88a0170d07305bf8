//! Reports to keepers once a week which segments are in use, so that they can remove the others.
//!
//! Keepers cannot read what they store, so they cannot know what is in use. A list of unused
//! segments would be dangerous: one mistake in it would lose data. So a device names the segments
//! that are in use. It must have all operations, all contents and no conflict for that. It looks
//! for each of its files at the keepers, as if the file were new. It sends the chunks that are
//! missing, and renews the segments that hold the others. `packing` repacks half-empty segments.

use std::time::Duration;

use cs_transport::wire::Lane;

use crate::context::Context;
use crate::keepers::Segment;
use crate::keepers::packing::{Sweep, Swept};
use crate::space::Space;
use cs_proto::wire::{Keeping, MAX_NAMES};

/// The key prefix of the time of the last renewal, in Unix milliseconds. The space's ID follows.
const RENEWED: &[u8] = b"kept-renewed/";

const INTERVAL_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// How often this device checks whether a renewal is due and possible.
const LOOK_EVERY: Duration = Duration::from_secs(60 * 60);

impl Space {
    /// Plans the next check after a keeper connected. The delay gives the other keepers time to
    /// connect too.
    pub(crate) fn renew_later(&mut self, now: Duration) {
        if self.keepers.offers.len() == 1 {
            self.keepers.renew_at = Some(now + LOOK_EVERY / 6);
        }
    }

    /// Makes a renewal due now, so that stored content gets the redundancy of a new policy.
    pub(crate) fn renew_now(&mut self, cx: &mut Context) {
        cx.store.remove_local(&[RENEWED, self.id.as_bytes()].concat());
        // Waits until the keepers have received the policy. Until then, `has_everything` is false.
        self.keepers.renew_at = Some(cx.now + Duration::from_secs(5));
    }

    pub(crate) fn on_renewal_timeout(&mut self, cx: &mut Context) {
        if self.keepers.renew_at.take_if(|at| *at <= cx.now).is_none() {
            return;
        }
        self.keepers.renew_at = Some(cx.now + LOOK_EVERY);
        self.heed_lost_keepers(cx);
        let last = cx.store.count(&[RENEWED, self.id.as_bytes()].concat());
        // The difference counts in both directions. Otherwise a clock that was once far ahead could
        // prevent renewals for ever.
        let is_due = cx.unix_ms().abs_diff(last) >= INTERVAL_MS;
        let is_free = self.keepers.storing.sweep.is_none();
        if is_due && is_free && self.has_everything() && !self.trusted_keepers().is_empty() {
            self.keepers.storing.sweep = Some(Sweep::default());
            self.look_for_all(cx.now);
        }
    }

    /// Whether this device knows everything that is in use. It needs every operation that its
    /// keepers have, and must be able to read all of them. It also needs the content of every file.
    /// There must be no conflict, because the content of the losing version may not be on this
    /// device.
    pub(crate) fn has_everything(&self) -> bool {
        let mine = self.summary();
        let is_level =
            self.keepers.connected(&self.links).iter().all(|keeper| self.links[keeper].is_in_sync(&mine));
        is_level
            && self.replica.has_opened_all()
            && self.tree.lacking().files == 0
            && self.tree.conflicts().is_empty()
    }

    /// Continues a sweep after the search has gone through all files. At its end, the keepers get
    /// the result.
    pub(crate) fn end_sweep(&mut self, cx: &mut Context) {
        match self.sweep_on(cx) {
            Some(Swept::InUse(segments)) => self.renew_segments(cx, &segments),
            Some(Swept::Emptied(order, sweep)) => self.remove_emptied(cx, &order, &sweep),
            None => {}
        }
    }

    fn renew_segments(&mut self, cx: &mut Context, in_use: &[Segment]) {
        // Records that are still doubted belong to versions that were replaced.
        self.forget_doubted(cx);
        self.retain_sound(cx, in_use);
        cx.store.put_local(&[RENEWED, self.id.as_bytes()].concat(), &cx.unix_ms().to_le_bytes());
        let pages = in_use.len().div_ceil(MAX_NAMES).max(1);
        for keeper in self.trusted_keepers() {
            for page in 0..pages {
                let segments = in_use.iter().skip(page * MAX_NAMES).take(MAX_NAMES).flatten().copied();
                let (segments, is_last) = (segments.collect::<Vec<u8>>().into(), page + 1 == pages);
                self.say_keeping(cx, keeper, Lane::Normal, Keeping::Renew { segments, is_last });
            }
        }
    }
}
