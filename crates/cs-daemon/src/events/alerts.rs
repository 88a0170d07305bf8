//! Chooses the events of which a person is notified, and merges those that repeat.
//!
//! An event becomes an *alert* only if its cause lasts for some time. Events of one topic share an
//! alert, and the pause between two alerts of a topic grows.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_proto::api::{Condition, ConditionKind, Event, Space};
use tokio::time::Instant;

use crate::events::Watcher;

/// The pause after the first alert of a topic. Each further one is four times as long.
const FIRST_PAUSE: Duration = Duration::from_secs(15);

const DAY: Duration = Duration::from_hours(24);

/// What was reported, and what waits for that.
#[derive(Debug, Default)]
pub(crate) struct Alerts {
    watcher: Watcher,
    /// When the next alert of a topic is due, and the text of its newest event.
    waiting: BTreeMap<Topic, (Instant, String)>,
    /// The time of the last alert of a topic, and the pause after it.
    pauses: BTreeMap<Topic, (Instant, Duration)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Topic {
    space: Option<String>,
    kind: String,
    condition: Option<ConditionKind>,
    is_about_paths: bool,
}

impl Alerts {
    /// Returns the time at which [`Self::look`] must be called, even if nothing happens.
    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.waiting.values().map(|(at, _)| *at).min()
    }

    /// Takes the present state, and returns the alerts that are due.
    pub(crate) fn look(
        &mut self,
        now: Instant,
        unix_ms: u64,
        spaces: Vec<Space>,
        conditions: Vec<Condition>,
    ) -> Vec<Event> {
        if self.watcher.spaces.is_none() {
            // A device that went away long ago is not reported again at each start.
            self.watcher.unix_ms = unix_ms.saturating_sub(3 * DAY.as_millis() as u64);
        }
        let news = self.watcher.compare_all(spaces, conditions, unix_ms);
        self.pauses.retain(|topic, (at, pause)| now < *at + *pause + topic.longest_pause());
        for event in news.into_iter().filter(|event| event.needs_you) {
            let topic = Topic::of(&event);
            let paused_until = self.pauses.get(&topic).map_or(now, |(at, pause)| *at + *pause);
            let due_at = paused_until.max(now + topic.patience());
            self.waiting.entry(topic).or_insert((due_at, String::new())).1 = event.text;
        }
        let due: Vec<_> = self.waiting.extract_if(.., |_, (at, _)| *at <= now).collect();
        due.into_iter().filter_map(|(topic, (_, newest))| self.raise(now, topic, &newest)).collect()
    }

    /// Returns one event for all of a topic whose cause still exists.
    fn raise(&mut self, now: Instant, topic: Topic, newest: &str) -> Option<Event> {
        let mut events = self.watcher.standing();
        events.retain(|event| Topic::of(event) == topic);
        let more = events.len().checked_sub(1)?;
        let mut alert = events.into_iter().max_by_key(|event| event.text == newest)?;
        if more > 0 {
            for text in alert.summary.iter_mut().chain([&mut alert.text]) {
                *text += &format!(" (and {more} more like this)");
            }
        }
        let pause = self.pauses.get(&topic).map_or(FIRST_PAUSE, |(_, it)| topic.longest_pause().min(*it * 4));
        self.pauses.insert(topic, (now, pause));
        Some(alert)
    }
}

impl Topic {
    fn of(event: &Event) -> Self {
        Self {
            space: event.space.clone(),
            kind: event.event.clone(),
            condition: event.condition,
            is_about_paths: event.path.is_some(),
        }
    }

    /// Returns how long a cause must last. Most problems of single paths end by themselves.
    fn patience(&self) -> Duration {
        Duration::from_secs(match &*self.kind {
            "problem" if self.is_about_paths => 10 * 60,
            "problem" => 10,
            _ => 3,
        })
    }

    /// A new decision must not wait long. A trouble that comes and goes is known already.
    fn longest_pause(&self) -> Duration {
        match &*self.kind {
            "problem" | "stopped" | "device-trouble" => DAY,
            _ => Duration::from_mins(15),
        }
    }
}

#[cfg(test)]
mod tests {
    use cs_proto::api::PathProblem;

    use super::*;
    use crate::events::tests::space;

    /// Looks at a space each second for an hour. Returns the alerts with their times.
    fn alerts(space_at: impl Fn(u64) -> Space) -> Vec<(u64, String)> {
        let (mut alerts, start, mut all) = (Alerts::default(), Instant::now(), Vec::new());
        for second in 0..3600 {
            let space = space_at(second);
            let conditions = Condition::shown_by(&space);
            let due =
                alerts.look(start + Duration::from_secs(second), second * 1000, vec![space], conditions);
            all.extend(due.into_iter().map(|event| (second, event.text)));
        }
        all
    }

    #[test]
    fn a_burst_is_one_alert_and_what_passes_is_none() {
        let told =
            alerts(|second| space(*[0, 1, 0, 0, 0, 1, 7, 9, 9, 9].get(second as usize).unwrap_or(&4), None));
        assert_eq!(told, [(8, "9 conflicts wait for you: see `cosync conflicts`.".to_owned())]);
    }

    #[test]
    fn the_pause_grows_while_a_problem_keeps_changing() {
        let problem = |number| PathProblem { path: String::new(), why: format!("{number} files are stuck.") };
        let told = alerts(|second| Space { problems: vec![problem(second)], ..space(0, None) });
        assert_eq!(Vec::from_iter(told.iter().map(|(second, _)| *second)), [10, 25, 85, 325, 1285]);
    }
}
