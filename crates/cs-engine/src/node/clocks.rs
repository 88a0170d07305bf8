//! Finds wall clocks that are wrong, by comparing them with those of connected members (NODE-18).
//!
//! Each edit carries the time of its author's clock. An edit that is dated more than a day ahead
//! has no effect yet. A device that holds such edits does not report that it has everything. A
//! device signs no edits while its clock is more than 12 hours ahead of all connected members,
//! since they might ignore them. Its edits wait as drafts, and are dated when the clock is right
//! again.
//!
//! The comparison ignores clocks that are certainly behind. Such a clock shows less than the time
//! of an operation, or less than the last time at which this device agreed with a member's clock.
//!
//! Times up to a day after the last such agreement do not count as ahead. So devices whose clocks
//! were all set back still sync with each other.

use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::api::{Condition, ConditionKind, Finding, Level};
use cs_proto::wire::{ABILITY_TIME, Frame};
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::troubles::{Of, Trouble};
use crate::node::peers::{Peer, Peers};
use crate::replica::signer::WAITS_FOR_CLOCK;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// A clock that is ahead of all members' clocks by more than this is wrong. Other devices accept
/// twice as much, so they show every edit that this device signs.
const AHEAD_MS: i64 = 12 * 60 * 60 * 1000;

/// The smallest difference that `doctor` reports. From here on, people notice wrong file times, and
/// a wrong order of concurrent edits.
const TOLD_MS: i64 = 2 * 60 * 1000;

/// A clock that seems to be behind by this much is asked again. The message may only have been slow.
const DOUBTED_MS: i64 = 1000;

/// Connected members get the new time after the clock jumped by more than this.
pub(crate) const JUMP_MS: u64 = 60 * 1000;

/// Another device's clock: its Unix time in milliseconds when [`Context::now`] was zero. This value
/// stays right when this device's wall clock changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TheirClock(i64);

impl TheirClock {
    /// Notes that a device's clock shows `unix_ms` now.
    pub(crate) fn new(cx: &Context, unix_ms: u64) -> Self {
        Self(i64::try_from(unix_ms).unwrap_or(i64::MAX).saturating_sub(millis(cx.now)))
    }

    fn unix_ms(self, cx: &Context) -> i64 {
        self.0.saturating_add(millis(cx.now))
    }

    /// Returns how far this device's clock is ahead of the other one, in milliseconds.
    fn difference_ms(self, cx: &Context) -> i64 {
        i64::try_from(cx.unix_ms()).unwrap_or(i64::MAX).saturating_sub(self.unix_ms(cx))
    }
}

fn millis(span: Duration) -> i64 {
    i64::try_from(span.as_millis()).unwrap_or(i64::MAX)
}

/// Asks a member for its time, if its clock seems to be behind.
pub(crate) fn ask_if_behind(cx: &mut Context, peer: &mut Peer) {
    let is_behind = peer.clock.is_some_and(|clock| clock.difference_ms(cx) >= DOUBTED_MS);
    if is_behind && peer.abilities & ABILITY_TIME != 0 && peer.time_asked_at.is_none() {
        peer.time_asked_at = Some(cx.now);
        cx.outbox.send(peer.session, Lane::Control, Frame::Time { unix_ms: None }.to_bytes());
    }
}

/// Answers a member's question for the time, or takes its answer. That was given at some moment since
/// the question. The moment counts at which the two clocks agree best.
pub(crate) fn on_time(cx: &mut Context, peer: &mut Peer, unix_ms: Option<u64>) {
    let Some(clock) = peer.clock.as_mut().filter(|_| peer.abilities & ABILITY_TIME != 0) else { return };
    let Some(unix_ms) = unix_ms else {
        let answer = Frame::Time { unix_ms: Some(cx.unix_ms()) };
        return cx.outbox.send(peer.session, Lane::Control, answer.to_bytes());
    };
    if let Some(asked_at) = peer.time_asked_at.take() {
        let least = TheirClock::new(cx, unix_ms);
        *clock = TheirClock(least.0 + least.difference_ms(cx).clamp(0, millis(cx.now - asked_at)));
    }
}

/// Checks whether this device's clock is ahead. When it is right again, waiting drafts are
/// signed.
pub(crate) fn compare_clocks(cx: &mut Context, spaces: &mut Spaces, peers: &Peers) {
    let clocks = || peers.values().filter_map(|peer| peer.clock);
    if clocks().any(|clock| clock.difference_ms(cx).abs() <= AHEAD_MS) {
        cx.note_agreement();
    }
    let passed = i64::try_from(cx.passed_ms()).unwrap_or(i64::MAX);
    // Ignores clocks that are far behind a time that has certainly passed.
    let sound = clocks().filter(|clock| clock.unix_ms(cx) + AHEAD_MS > passed);
    let least = sound.map(|clock| clock.difference_ms(cx)).min();
    let was_ahead = std::mem::replace(&mut cx.is_ahead, least.is_some_and(|least| least > AHEAD_MS));
    if cx.is_ahead {
        cx.trouble(Trouble::Clock, Of::Me);
    } else {
        cx.healed(Trouble::Clock, Of::Me);
    }
    if was_ahead && !cx.is_ahead {
        spaces.values_mut().for_each(|space| space.signer.sign_soon(cx, &space.replica));
    }
}

/// Returns the largest difference between this clock and that of a connected member, in
/// seconds.
pub(crate) fn clock_difference_s(cx: &Context, peers: &Peers) -> Option<u64> {
    let clocks = peers.values().filter_map(|peer| peer.clock);
    clocks.map(|clock| clock.difference_ms(cx).unsigned_abs() / 1000).max()
}

/// Returns what `doctor` reports about clocks.
pub(crate) fn clock_findings(cx: &Context, peers: &Peers) -> Vec<Finding> {
    let mut findings = Vec::new();
    for id in peers.keys() {
        let Some((finding, difference)) = clock_difference(cx, peers, id) else { continue };
        findings.push(Finding {
            level: if difference.abs() > AHEAD_MS { Level::Problem } else { Level::Waiting },
            subject: "clock".to_owned(),
            finding,
            advice: Some("Correct the clock that is wrong. Automatic time (NTP) keeps it right.".to_owned()),
        });
    }
    if cx.is_ahead {
        findings.push(Finding {
            level: Level::Problem,
            subject: "clock".to_owned(),
            finding: format!("Changes made on this device are not shared yet: {WAITS_FOR_CLOCK}."),
            advice: Some("Correct the clock that is wrong. The changes are then shared at once.".to_owned()),
        });
    }
    findings
}

/// Returns a condition for each connected member whose clock differs by more than 12
/// hours.
pub(crate) fn clock_problems(cx: &Context, peers: &Peers, space: &Space) -> Vec<Condition> {
    let differences = space.links.keys().filter_map(|peer| clock_difference(cx, peers, peer));
    let large = differences.filter(|(_, difference)| difference.abs() > AHEAD_MS);
    let problem = |(finding, _)| {
        Condition::new(ConditionKind::Clock, finding).with_remedy("Correct the clock that is wrong.")
    };
    large.map(problem).collect()
}

/// Describes how the clock of a connected device differs from this device's clock. Also returns
/// the difference in milliseconds. `None` if it is too small for people to notice.
fn clock_difference(cx: &Context, peers: &Peers, peer: &NodeId) -> Option<(String, i64)> {
    let difference = peers.get(peer)?.clock?.difference_ms(cx);
    let way = if difference > 0 { "ahead of" } else { "behind" };
    let called = cx.called(peer);
    let text = format!("The clock of this device is {} {way} that of {called}.", span(difference));
    (difference.abs() >= TOLD_MS).then_some((text, difference))
}

/// Formats a difference in minutes, hours or days. It is rounded, so both devices show the same
/// value.
pub(crate) fn span(difference_ms: i64) -> String {
    let minutes = (difference_ms.unsigned_abs() + 30_000) / 60_000;
    match minutes {
        0..120 => format!("{minutes} minutes"),
        120..2_880 => format!("{} hours", (minutes + 30) / 60),
        _ => format!("{} days", (minutes + 720) / 1_440),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_devices_name_the_same_difference() {
        const DAY_MS: i64 = 24 * 60 * 60 * 1000;
        for (one, other) in [(3 * DAY_MS + 900, -3 * DAY_MS + 900), (2 * DAY_MS - 50, -2 * DAY_MS - 50)] {
            assert_eq!(span(one), span(other));
        }
        assert_eq!(span(3 * DAY_MS - 900), "3 days");
        assert_eq!(span(-2 * 60_000), "2 minutes");
    }
}
