//! Reports to keepers once a week which segments are in use, so that they can remove the others.
//!
//! Keepers cannot read what they store, so they cannot know what is in use. A list of unused
//! segments would be dangerous: one mistake in it would lose data. So a device names the segments
//! that are in use. It must have all operations, all contents and no conflict for that. It looks
//! for each of its files at the keepers, as if the file were new. It sends the chunks that are
//! missing, and renews the segments that hold the others. `sweep` repacks half-empty segments.

use std::time::Duration;

use cs_identity::SpaceId;
use cs_keeper::Segment;
use cs_proto::wire::{Keeping, MAX_NAMES};

use crate::context::Context;
use crate::keepers::View;
use crate::keepers::answers::retain_sound;
use crate::keepers::client::Client;

/// The key prefix of the time of the last renewal, in Unix milliseconds. The space's ID follows.
const RENEWED: &[u8] = b"kept-renewed/";

const INTERVAL_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// How often this device checks whether a renewal is due and possible.
const LOOK_EVERY: Duration = Duration::from_secs(60 * 60);

/// When this device next checks whether a keeper is lost, or a renewal is due.
#[derive(Default)]
pub(super) struct Renewal {
    at: Option<Duration>,
}

impl Renewal {
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.at
    }

    /// Plans the next check after a keeper connected. The delay gives the other keepers time to
    /// connect too.
    pub(super) fn renew_later(&mut self, now: Duration, client: &Client) {
        if client.roster.offers().len() == 1 {
            self.at = Some(now + LOOK_EVERY / 6);
        }
    }

    /// Makes a renewal due now, so that stored content gets the redundancy of a new policy.
    pub(super) fn renew_now(&mut self, cx: &mut Context, space: &SpaceId) {
        cx.store.remove_local(&[RENEWED, space.as_bytes()].concat());
        // Waits until the keepers have received the policy. Until then, `has_everything` is false.
        self.at = Some(cx.now + Duration::from_secs(5));
    }

    /// Returns whether it is time for a check. If so, plans the next one.
    pub(super) fn take_check(&mut self, now: Duration) -> bool {
        let is_time = self.at.is_some_and(|at| at <= now);
        if is_time {
            self.at = Some(now + LOOK_EVERY);
        }
        is_time
    }
}

/// Whether a renewal is due and possible.
pub(super) fn is_due(cx: &Context, view: &View<'_>, client: &Client) -> bool {
    let last = cx.store.count(&[RENEWED, view.id.as_bytes()].concat());
    // The difference counts in both directions. Otherwise a clock that was once far ahead could
    // prevent renewals for ever.
    cx.unix_ms().abs_diff(last) >= INTERVAL_MS
        && view.has_everything(&client.roster)
        && !client.roster.trusted(view.links).is_empty()
}

/// Sends the list of the segments in use to the keepers.
pub(super) fn renew(cx: &mut Context, view: &View<'_>, client: &Client, in_use: &[Segment]) {
    retain_sound(cx, &view.id, in_use);
    cx.store.put_local(&[RENEWED, view.id.as_bytes()].concat(), &cx.unix_ms().to_le_bytes());
    let pages = in_use.len().div_ceil(MAX_NAMES).max(1);
    for keeper in client.roster.trusted(view.links) {
        for page in 0..pages {
            let segments = in_use.iter().skip(page * MAX_NAMES).take(MAX_NAMES).flatten().copied();
            let (segments, is_last) = (segments.collect::<Vec<u8>>().into(), page + 1 == pages);
            view.send(cx, keeper, Keeping::Renew { segments, is_last });
        }
    }
}
