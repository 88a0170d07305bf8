//! Chooses the path that carries a session's data, and finds dead paths (TP-37, TP-38). It has no
//! clock and no socket: the caller passes counters and the time.
//!
//! *Choice.* A direct path replaces a relayed one as soon as it is validated. If it loses more than
//! a fifth of its packets, it counts as relayed. Of two direct or two relayed paths, the faster one
//! takes over. It must have been faster for a second, by 10 ms and by a third. Each percent of loss
//! adds a tenth to the round trip.
//!
//! *Dead paths.* If packets were sent, and nothing is heard for a round trip and 40 ms, the path is
//! probed. If the probe gets no answer within the same time, the path is dead. The only path is
//! never closed.
//!
//! The peer acknowledges packets on the path that it uses. So a standby path counts as dead
//! only if something was heard on the path in use since the probe.

use core::time::Duration;
use std::collections::VecDeque;

use crate::few::Few;

/// Time for an answer in addition to the round trip. The peer may delay an acknowledgement by 25 ms
/// (RFC 9000 section 18.2), and timers on both ends are late.
const FLOOR: Duration = Duration::from_millis(40);
/// A path must be faster than the one in use by at least this, to replace it.
const GAIN: Duration = Duration::from_millis(10);
/// It must have been faster for this long, so that a single measurement changes nothing.
const STEADY: Duration = Duration::from_secs(1);
/// A direct path counts as relayed above this loss, in packets per 1,000.
const LOSSY_PERMILLE: u32 = 200;
/// Shortest time between two reports of such loss. The search for other paths adds to the load.
const LOSSY_AGAIN: Duration = Duration::from_secs(60);
/// Weight of a new measurement of loss, in eighths.
const LOSS_WEIGHT: u32 = 2;
/// Minimum number of packets for a measurement of loss.
const LOSS_SAMPLE: u64 = 20;

/// Counters of a path, over its life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    /// Smoothed round trip.
    pub rtt: Duration,
    /// Packets sent that the peer must acknowledge. Acknowledgements do not count, or both sides
    /// would answer each other forever.
    pub sent: u64,
    /// Datagrams received on this path, and packets of this path that the peer acknowledged on any
    /// path.
    pub heard: u64,
    /// Packets lost.
    pub lost: u64,
}

/// What the caller must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Send a packet on this path that the peer must acknowledge.
    Probe(u32),
    /// Send data on this path, and on no other.
    Use(u32),
    /// Close this dead path, so that its data is sent again. Another path is in use already.
    Dead(u32),
    /// Look for another path, because nothing is heard on the only one. Reported once, until
    /// something is heard.
    Stranded(u32),
    /// Look for another path, because the one in use loses more than a fifth of its packets. Reported at
    /// most once a minute.
    Lossy(u32),
}

/// The paths of one session, by numbers that the caller chooses. Rules TP-37 and TP-38.
#[derive(Debug, Default)]
pub struct Paths {
    paths: Few<u32, Path>,
    in_use: Option<u32>,
    /// When loss was last reported.
    lossy_at: Option<Duration>,
    outbox: VecDeque<Output>,
}

#[derive(Debug)]
struct Path {
    is_relayed: bool,
    last: Sample,
    loss_permille: u32,
    /// The values of `sent` and `lost` at the last measurement of loss.
    measured: (u64, u64),
    /// Whether the next measurement includes the packets of an outage, which say nothing about loss.
    has_outage: bool,
    watch: Watch,
    /// When something was last heard on it.
    heard_at: Duration,
    /// Since when it has been better than the path in use.
    better_since: Option<Duration>,
}

/// Whether an answer is expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Watch {
    Quiet,
    /// Something was sent, and nothing was heard since. A probe is due at this time.
    Waiting(Duration),
    /// The probe was sent. Without an answer, the path is dead at this time.
    Probed(Duration),
    /// It is the only path, and nothing is heard.
    Stranded,
}

impl Paths {
    /// Creates a session without paths.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a validated path.
    pub fn opened(&mut self, now: Duration, path: u32, is_relayed: bool, sample: Sample) {
        let measured = (sample.sent, sample.lost);
        let fresh = Path {
            is_relayed,
            last: sample,
            loss_permille: 0,
            measured,
            has_outage: false,
            watch: Watch::Quiet,
            heard_at: now,
            better_since: None,
        };
        self.paths.insert(path, fresh);
        let is_better = match self.in_use.and_then(|path| self.paths.get(path)) {
            // A direct path replaces a relayed one at once, and any new path replaces a silent one.
            Some(current) => (current.is_relayed && !is_relayed) || current.is_silent(),
            None => true,
        };
        if is_better {
            self.switch(path);
        }
        // A silent path can be closed now. Until then, its data is not sent again.
        for (number, old) in self.paths.iter_mut().filter(|(_, old)| old.watch == Watch::Stranded) {
            old.watch = Watch::Probed(now + old.patience());
            self.outbox.push_back(Output::Probe(number));
        }
        self.rank(now);
    }

    /// Removes a closed path.
    pub fn closed(&mut self, now: Duration, path: u32) {
        self.paths.remove(path);
        if self.in_use == Some(path) {
            self.in_use = None;
            if let Some(best) = self.best(None) {
                self.switch(best);
            }
        }
        self.rank(now);
    }

    /// Updates the counters of a path. Call it when something was sent on the path, and at
    /// deadlines.
    pub fn sampled(&mut self, now: Duration, path: u32, sample: Sample) {
        let Some(state) = self.paths.get_mut(path) else { return };
        let is_heard = sample.heard > state.last.heard;
        let is_sent = sample.sent > state.last.sent;
        state.last = sample;
        if is_heard {
            state.heard_at = now;
        }
        let is_lossy = state.measure_loss() && state.is_lossy();
        if is_lossy && self.in_use == Some(path) && self.lossy_at.is_none_or(|at| at + LOSSY_AGAIN <= now) {
            self.lossy_at = Some(now);
            self.outbox.push_back(Output::Lossy(path));
        }
        let patience = state.patience();
        state.watch = match state.watch {
            // With a short round trip, probe and answer are in one sample. They must not cause
            // another probe.
            Watch::Probed(_) if is_heard => Watch::Quiet,
            _ if is_heard && !is_sent => Watch::Quiet,
            _ if is_heard => Watch::Waiting(now + patience),
            Watch::Quiet if is_sent => Watch::Waiting(now + patience),
            watch => watch,
        };
        self.rank(now);
    }

    /// Decides what is due. Update the counters first.
    pub fn handle_timeout(&mut self, now: Duration) {
        let numbers = self.paths.iter().map(|(number, _)| number).collect::<Vec<_>>();
        for path in numbers {
            self.judge(now, path);
        }
        self.rank(now);
    }

    /// Returns the next deadline.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        let due = self.paths.iter().filter_map(|(_, path)| match path.watch {
            Watch::Waiting(at) | Watch::Probed(at) => Some(at),
            Watch::Quiet | Watch::Stranded => path.better_since.map(|since| since + STEADY),
        });
        due.min()
    }

    /// Returns how soon to update the counters, while an answer is expected. Shorter intervals find
    /// dead paths a little sooner.
    #[must_use]
    pub fn look_again_after(&self) -> Option<Duration> {
        let waiting = |path: &&Path| matches!(path.watch, Watch::Waiting(_) | Watch::Probed(_));
        self.paths.iter().map(|(_, path)| path).filter(waiting).map(|path| path.patience() / 4).min()
    }

    /// Returns the oldest output. `None` means that there is nothing to do.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop_front()
    }

    /// Returns the path that data takes.
    #[must_use]
    pub fn in_use(&self) -> Option<u32> {
        self.in_use
    }

    fn judge(&mut self, now: Duration, path: u32) {
        let other = self.best(Some(path));
        let used = self.in_use.filter(|used| *used != path);
        let used = used.and_then(|used| Some((used, self.paths.get(used)?.heard_at)));
        let Some(state) = self.paths.get_mut(path) else { return };
        match state.watch {
            Watch::Waiting(at) if at <= now => {
                state.watch = Watch::Probed(now + state.patience());
                self.outbox.push_back(Output::Probe(path));
            }
            Watch::Probed(at) if at <= now => {
                let Some(other) = other else {
                    state.watch = Watch::Stranded;
                    return self.outbox.push_back(Output::Stranded(path));
                };
                // Answers for a path that stands by arrive on the path in use. If the path in use
                // is silent too, the standby path may still work.
                if let Some((used, _)) = used.filter(|(_, heard_at)| *heard_at + state.patience() < at) {
                    state.watch = Watch::Probed(now + state.patience());
                    return self.outbox.extend([Output::Probe(path), Output::Probe(used)]);
                }
                self.paths.remove(path);
                if self.in_use == Some(path) {
                    self.switch(other);
                }
                self.outbox.push_back(Output::Dead(path));
            }
            _ => {}
        }
    }

    /// Changes to a path that has been better for long enough.
    fn rank(&mut self, now: Duration) {
        let Some(current) = self.in_use.and_then(|path| self.paths.get(path)) else { return };
        let (current_cost, current_relayed) = (current.cost(), current.counts_as_relayed());
        let in_use = self.in_use;
        let mut winner = None;
        for (number, path) in self.paths.iter_mut() {
            let is_better = Some(number) != in_use
                && !path.is_silent()
                && match (path.counts_as_relayed(), current_relayed) {
                    (false, true) => true,
                    (true, false) => false,
                    // It must be better by 10 ms and by a third.
                    _ => path.cost() + GAIN <= current_cost && path.cost() * 3 <= current_cost * 2,
                };
            path.better_since = is_better.then(|| path.better_since.unwrap_or(now));
            if path.better_since.is_some_and(|since| now.saturating_sub(since) >= STEADY) {
                let best = winner.get_or_insert((path.cost(), number));
                *best = (*best).min((path.cost(), number));
            }
        }
        if let Some((_, number)) = winner {
            self.switch(number);
        }
    }

    fn switch(&mut self, path: u32) {
        if self.in_use != Some(path) {
            self.in_use = Some(path);
            self.paths.iter_mut().for_each(|(_, path)| path.better_since = None);
            if let Some(path) = self.paths.get_mut(path) {
                // Earlier packets on it may have been acknowledged on the previous path.
                path.watch = Watch::Quiet;
            }
            self.outbox.push_back(Output::Use(path));
        }
    }

    /// Returns the best path except one, and prefers those that answer.
    fn best(&self, but: Option<u32>) -> Option<u32> {
        let others = self.paths.iter().filter(|(number, _)| Some(*number) != but);
        let rank = |(number, path): &(u32, &Path)| {
            (path.is_silent(), path.counts_as_relayed(), path.cost(), *number)
        };
        others.min_by_key(rank).map(|(number, _)| number)
    }
}

impl Path {
    /// Returns a round trip plus `FLOOR`. A path that is silent for twice as long is dead.
    fn patience(&self) -> Duration {
        self.last.rtt + FLOOR
    }

    fn is_silent(&self) -> bool {
        matches!(self.watch, Watch::Probed(_) | Watch::Stranded)
    }

    /// Returns the round trip, increased by loss. Each percent adds a tenth, which is about the
    /// cost of retransmission.
    fn cost(&self) -> Duration {
        self.last.rtt * (100 + self.loss_permille) / 100
    }

    fn counts_as_relayed(&self) -> bool {
        self.is_relayed || self.is_lossy()
    }

    fn is_lossy(&self) -> bool {
        self.loss_permille > LOSSY_PERMILLE
    }

    /// Returns whether enough packets were sent for a new measurement.
    fn measure_loss(&mut self) -> bool {
        if self.last.sent < self.measured.0 {
            // The counters started again, because the peer has another address.
            self.measured = (self.last.sent, self.last.lost);
        }
        if self.watch == Watch::Stranded {
            (self.measured, self.has_outage) = ((self.last.sent, self.last.lost), true);
        }
        let (sent, lost) = self.measured;
        let (sent, lost) = (self.last.sent.saturating_sub(sent), self.last.lost.saturating_sub(lost));
        if sent < LOSS_SAMPLE {
            return false;
        }
        self.measured = (self.last.sent, self.last.lost);
        if core::mem::take(&mut self.has_outage) {
            return false;
        }
        let permille = u32::try_from((lost * 1000 / sent).min(1000)).unwrap_or(1000);
        self.loss_permille = (self.loss_permille * (8 - LOSS_WEIGHT) + permille * LOSS_WEIGHT) / 8;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELAY: u32 = 0;
    const DIRECT: u32 = 1;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn sample(rtt_ms: u64, sent: u64, heard: u64) -> Sample {
        Sample { rtt: ms(rtt_ms), sent, heard, lost: 0 }
    }

    fn outputs(paths: &mut Paths) -> Vec<Output> {
        core::iter::from_fn(|| paths.poll_output()).collect()
    }

    fn both(relay_ms: u64, direct_ms: u64) -> Paths {
        let mut paths = Paths::new();
        paths.opened(ms(0), RELAY, true, sample(relay_ms, 0, 0));
        paths.opened(ms(10), DIRECT, false, sample(direct_ms, 0, 0));
        assert_eq!(outputs(&mut paths), [Output::Use(RELAY), Output::Use(DIRECT)]);
        paths
    }

    #[test]
    fn tp_37_a_direct_path_is_used_as_soon_as_it_is_validated() {
        let mut paths = both(20, 80);
        paths.closed(ms(20), DIRECT);
        assert_eq!(outputs(&mut paths), [Output::Use(RELAY)]);
        assert_eq!(paths.in_use(), Some(RELAY));
    }

    #[test]
    fn tp_38_a_silent_path_is_dead_after_two_round_trips_and_80_ms() {
        let mut paths = both(60, 20);
        paths.sampled(ms(1000), DIRECT, sample(20, 1, 0));
        assert_eq!(paths.poll_timeout(), Some(ms(1060)));
        paths.handle_timeout(ms(1060));
        assert_eq!(outputs(&mut paths), [Output::Probe(DIRECT)]);
        paths.sampled(ms(1060), DIRECT, sample(20, 2, 0));
        assert_eq!(paths.poll_timeout(), Some(ms(1120)));
        paths.handle_timeout(ms(1120));
        assert_eq!(outputs(&mut paths), [Output::Use(RELAY), Output::Dead(DIRECT)]);
        assert_eq!(paths.poll_timeout(), None);
    }

    #[test]
    fn tp_38_a_path_that_answers_a_probe_is_not_dead() {
        let mut paths = both(60, 20);
        paths.sampled(ms(1000), DIRECT, sample(20, 1, 0));
        paths.sampled(ms(1030), DIRECT, sample(20, 1, 1));
        assert_eq!(paths.poll_timeout(), None);
        // An acknowledgement gets no answer, but the probe after it does.
        paths.sampled(ms(2000), DIRECT, sample(20, 6, 1));
        paths.handle_timeout(ms(2060));
        assert_eq!(outputs(&mut paths), [Output::Probe(DIRECT)]);
        paths.sampled(ms(2082), DIRECT, sample(20, 7, 2));
        paths.handle_timeout(ms(3000));
        assert_eq!(outputs(&mut paths), []);
        assert_eq!(paths.in_use(), Some(DIRECT));
    }

    /// The relay stands by, and leaves two packets unanswered. So does the path in use, unless
    /// `is_answered`.
    fn silent_relay(is_answered: bool) -> Paths {
        let mut paths = both(60, 20);
        paths.sampled(ms(1000), RELAY, sample(60, 1, 0));
        paths.handle_timeout(ms(1100));
        assert_eq!(outputs(&mut paths), [Output::Probe(RELAY)]);
        paths.sampled(ms(1150), DIRECT, sample(20, 1, u64::from(is_answered)));
        paths.handle_timeout(ms(1200));
        paths
    }

    #[test]
    fn tp_38_a_silent_standby_path_is_closed_if_the_path_in_use_answers() {
        assert_eq!(outputs(&mut silent_relay(true)), [Output::Dead(RELAY)]);
    }

    #[test]
    fn tp_38_a_standby_path_without_answers_replaces_a_dead_path_in_use() {
        let mut paths = silent_relay(false);
        assert_eq!(outputs(&mut paths), [Output::Probe(RELAY), Output::Probe(DIRECT)]);
        paths.handle_timeout(ms(1210));
        assert_eq!(outputs(&mut paths), [Output::Probe(DIRECT)]);
        paths.handle_timeout(ms(1270));
        assert_eq!(outputs(&mut paths), [Output::Use(RELAY), Output::Dead(DIRECT)]);
        paths.handle_timeout(ms(1300));
        assert_eq!(outputs(&mut paths), [], "the probe starts again");
        assert_eq!(paths.in_use(), Some(RELAY));
    }

    #[test]
    fn tp_38_the_only_path_is_kept_until_another_one_opens() {
        let mut paths = Paths::new();
        paths.opened(ms(0), DIRECT, false, sample(20, 0, 0));
        paths.sampled(ms(100), DIRECT, sample(20, 1, 0));
        for at in [160, 220, 300, 400] {
            paths.handle_timeout(ms(at));
        }
        let expected = [Output::Use(DIRECT), Output::Probe(DIRECT), Output::Stranded(DIRECT)];
        assert_eq!(outputs(&mut paths), expected);
        // A new path takes over at once, relayed or not.
        paths.opened(ms(500), RELAY, true, sample(90, 0, 0));
        assert_eq!(outputs(&mut paths), [Output::Use(RELAY), Output::Probe(DIRECT)]);
        paths.handle_timeout(ms(560));
        assert_eq!(outputs(&mut paths), [Output::Dead(DIRECT)]);
    }

    #[test]
    fn tp_37_a_path_must_be_faster_by_10_ms_and_a_third_for_a_second() {
        let moves = |current: u64, other: u64| {
            let mut paths = Paths::new();
            paths.opened(ms(0), 1, false, sample(current, 0, 0));
            paths.opened(ms(0), 2, false, sample(other, 0, 0));
            let due = paths.poll_timeout();
            paths.handle_timeout(ms(999));
            let early = paths.in_use();
            paths.handle_timeout(ms(1000));
            (due, early, paths.in_use())
        };
        assert_eq!(moves(60, 40), (Some(ms(1000)), Some(1), Some(2)));
        assert_eq!(moves(60, 41), (None, Some(1), Some(1)), "not by a third");
        assert_eq!(moves(12, 3), (None, Some(1), Some(1)), "not by 10 ms");
        assert_eq!(moves(40, 60), (None, Some(1), Some(1)));
    }

    #[test]
    fn tp_37_a_short_improvement_changes_nothing() {
        let mut paths = Paths::new();
        paths.opened(ms(0), 1, false, sample(100, 0, 0));
        paths.opened(ms(0), 2, false, sample(20, 0, 0));
        paths.sampled(ms(900), 2, sample(95, 0, 0));
        paths.sampled(ms(950), 2, sample(20, 0, 0));
        paths.handle_timeout(ms(1500));
        assert_eq!(paths.in_use(), Some(1));
        paths.handle_timeout(ms(1950));
        assert_eq!(paths.in_use(), Some(2));
    }

    #[test]
    fn tp_37_an_outage_does_not_count_as_loss() {
        let mut paths = Paths::new();
        let counted = |sent, heard, lost| Sample { rtt: ms(20), sent, heard, lost };
        paths.opened(ms(0), DIRECT, false, counted(0, 0, 0));
        paths.sampled(ms(100), DIRECT, counted(1, 0, 0));
        paths.handle_timeout(ms(160));
        paths.handle_timeout(ms(220));
        assert_eq!(outputs(&mut paths).pop(), Some(Output::Stranded(DIRECT)));
        // Packets are declared lost only when a later one is acknowledged.
        paths.sampled(ms(1000), DIRECT, counted(40, 1, 0));
        paths.sampled(ms(1100), DIRECT, counted(60, 20, 40));
        assert_eq!(outputs(&mut paths), []);
        paths.sampled(ms(1200), DIRECT, counted(80, 22, 58));
        assert_eq!(outputs(&mut paths), [Output::Lossy(DIRECT)]);
    }

    #[test]
    fn tp_37_a_direct_path_that_loses_a_fifth_counts_as_relayed() {
        let mut paths = both(30, 60);
        for round in 1..=20 {
            let sent = round * 100;
            let lossy = Sample { rtt: ms(60), sent, heard: sent, lost: sent * 3 / 10 };
            paths.sampled(ms(round * 100), DIRECT, lossy);
        }
        assert_eq!(outputs(&mut paths), [Output::Lossy(DIRECT), Output::Use(RELAY)]);
        // It is used again after it has recovered.
        for round in 21..=60 {
            let sent = round * 100;
            paths.sampled(ms(round * 100), DIRECT, Sample { rtt: ms(60), sent, heard: sent, lost: 600 });
        }
        assert_eq!(paths.in_use(), Some(DIRECT));
    }
}
