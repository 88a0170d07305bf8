//! Reports to keepers once a week which segments are in use, so that they can remove the others.
//!
//! Keepers cannot read what they store, so they cannot know what is in use. A list of unused
//! segments would be dangerous: one mistake in it would lose data. So a device names the segments
//! that are in use, also by old versions (NODE-123). It must have all operations for that, but not the content. It looks for each
//! file at the keepers, as if the file were new. It sends the chunks that they need, and renews the
//! segments that hold the others. `sweep` repacks half-empty segments.
//!
//! A renewal is also due when keepers were added. Old content then gains redundancy (NODE-48).

use std::time::Duration;

use cs_identity::SpaceId;
use cs_keeper::Segment;
use cs_proto::wire::{Keeping, MAX_NAMES};

use crate::backup::View;
use crate::backup::answers::retain_sound;
use crate::backup::client::Client;
use crate::backup::duplicates::can_discard;
use crate::backup::sender::possible_survival;
use crate::base::context::Context;

/// The key prefix of the time of the last renewal, in Unix milliseconds. The space's ID follows.
const RENEWED: &[u8] = b"kept-renewed/";

const INTERVAL_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// The key prefix of the [`capability`] of the keepers at the last renewal. The space's ID follows.
const CAPABILITY: &[u8] = b"kept-capability/";

/// The key prefix of [`complete_since`]. The space's ID follows.
const COMPLETE: &[u8] = b"kept-since/";

/// The shortest and the longest time between two checks whether a renewal is due and possible.
const LEAST_PAUSE: Duration = Duration::from_secs(3);
const MOST_PAUSE: Duration = Duration::from_secs(60 * 60);

/// The shortest time from one attempt at a renewal to the next.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// How long the other keepers have to connect after the first one.
const OTHERS_LIMIT: Duration = Duration::from_secs(10 * 60);

/// When this device next checks whether a keeper is lost, or a renewal is due.
#[derive(Default)]
pub(super) struct Renewal {
    at: Option<Duration>,
    /// The time to the next check while a renewal is due. It doubles each time.
    pause: Duration,
    /// Until this time, a keeper that is away may only be slow to connect.
    others_until: Duration,
}

impl Renewal {
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.at
    }

    pub(super) fn keeper_connected(&mut self, now: Duration, client: &Client) {
        if client.roster.offers().len() == 1 {
            self.others_until = now + OTHERS_LIMIT;
        }
        self.check_soon(now);
    }

    /// Makes a renewal due now, so that stored content gets the redundancy of a new policy.
    pub(super) fn renew_now(&mut self, cx: &mut Context, space: &SpaceId) {
        cx.store.remove_local(&[RENEWED, space.as_bytes()].concat());
        self.check_soon(cx.now);
    }

    fn check_soon(&mut self, now: Duration) {
        (self.at, self.pause) = (Some(now + LEAST_PAUSE), LEAST_PAUSE);
    }

    /// Returns whether it is time for a check. If so, plans the next one.
    pub(super) fn take_check(&mut self, now: Duration, are_all_here: bool) -> bool {
        if self.at.is_none_or(|at| at > now) {
            return false;
        }
        let is_time = are_all_here || self.others_until <= now;
        self.at = Some(if is_time { now + MOST_PAUSE } else { self.others_until });
        is_time
    }

    /// Returns whether a renewal begins now. One that is due is tried until it has ended.
    pub(super) fn begins(&mut self, cx: &Context, view: &View<'_>, client: &Client, is_idle: bool) -> bool {
        let [last, before] =
            [RENEWED, CAPABILITY].map(|key| cx.store.count(&[key, view.id.as_bytes()].concat()));
        // The difference counts in both directions. Otherwise a clock that was once far ahead could
        // prevent renewals for ever.
        let is_due = cx.unix_ms().abs_diff(last) >= INTERVAL_MS || capability(view, client) > before;
        if !is_due || client.roster.trusted(view.links).is_empty() {
            self.pause = LEAST_PAUSE;
            return false;
        }
        let begins = is_idle && view.knows_everything(&client.roster);
        self.pause = self.pause.clamp(if begins { RETRY_AFTER } else { LEAST_PAUSE }, MOST_PAUSE);
        self.at = Some(cx.now + self.pause);
        self.pause *= 2;
        begins
    }
}

/// Returns a number that rises when the keepers can store old content in a better way: with more
/// redundancy, or without duplicates.
fn capability(view: &View<'_>, client: &Client) -> u64 {
    let policies = view.replica.members.stated_policies().into_values().filter_map(|it| it.redundancy);
    let wanted = policies.map(|it| Some((it.data, it.parity))).chain([None]);
    let survival: u64 = wanted.map(|wanted| u64::from(possible_survival(view, client, wanted))).sum();
    survival + u64::from(can_discard(view, client))
}

/// Returns the Unix time in milliseconds since which keepers lacked no old version at the last renewal.
pub(super) fn complete_since(cx: &Context, space: &SpaceId) -> u64 {
    cx.store.count(&[COMPLETE, space.as_bytes()].concat())
}

pub(super) fn note_complete_since(cx: &mut Context, space: &SpaceId, unix_ms: u64) {
    cx.store.put_local(&[COMPLETE, space.as_bytes()].concat(), &unix_ms.to_le_bytes());
}

/// Sends the list of the segments in use to the keepers.
pub(super) fn renew(cx: &mut Context, view: &View<'_>, client: &Client, in_use: &[Segment]) {
    retain_sound(cx, &view.id, in_use);
    cx.store.put_local(&[RENEWED, view.id.as_bytes()].concat(), &cx.unix_ms().to_le_bytes());
    cx.store.put_local(&[CAPABILITY, view.id.as_bytes()].concat(), &capability(view, client).to_le_bytes());
    let pages = in_use.len().div_ceil(MAX_NAMES).max(1);
    for keeper in client.roster.trusted(view.links) {
        for page in 0..pages {
            let segments = in_use.iter().skip(page * MAX_NAMES).take(MAX_NAMES).flatten().copied();
            let (segments, is_last) = (segments.collect::<Vec<u8>>().into(), page + 1 == pages);
            view.send(cx, keeper, Keeping::Renew { segments, is_last });
        }
    }
}
