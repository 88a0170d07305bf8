//! Chooses the events of which a person is notified, and merges those that repeat.
//!
//! An event becomes an *alert* only if its cause lasts for some time. Events of one topic share an
//! alert, and the pause between two alerts of a topic grows.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_proto::api::{Event, MassOverwrite, Offer, Space};
use cs_proto::build;
use tokio::time::Instant;

use crate::events::Watcher;

/// The pause after the first alert of a topic. Each further one is four times as long.
const FIRST_PAUSE: Duration = Duration::from_secs(15);

const DAY: Duration = Duration::from_hours(24);

/// What was reported, and what waits for that.
#[derive(Debug, Default)]
pub(crate) struct Alerts {
    watcher: Watcher,
    masses: Vec<MassOverwrite>,
    /// When the next alert of a topic is due, and the text of its newest event.
    waiting: BTreeMap<Topic, (Instant, String)>,
    /// The time of the last alert of a topic, and the pause after it.
    pauses: BTreeMap<Topic, (Instant, Duration)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Topic {
    space: Option<String>,
    kind: String,
    /// For a problem of a whole folder, its first words without their numbers.
    subject: String,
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
        (spaces, offers, mut masses): (Vec<Space>, Vec<Offer>, Vec<MassOverwrite>),
    ) -> Vec<Event> {
        if self.watcher.spaces.is_none() {
            // A device that went away long ago is not reported again at each start.
            self.watcher.unix_ms = unix_ms.saturating_sub(3 * DAY.as_millis() as u64);
        }
        let mut news = self.watcher.compare_all(spaces, unix_ms);
        news.extend(self.watcher.compare_offers(offers));
        masses.retain(|mass| mass.is_news);
        let is_new =
            |new: &&MassOverwrite| self.masses.iter().all(|old| old.before_unix_ms != new.before_unix_ms);
        news.extend(masses.iter().filter(is_new).map(|mass| self.overwritten(mass)));
        self.masses = masses;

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
        events.extend(self.masses.iter().map(|mass| self.overwritten(mass)));
        events.retain(|event| Topic::of(event) == topic);
        let more = events.len().checked_sub(1)?;
        let mut alert = events.into_iter().max_by_key(|event| event.text == newest)?;
        if more > 0 {
            alert.text += &format!(" (and {more} more like this)");
        }
        let pause = self.pauses.get(&topic).map_or(FIRST_PAUSE, |(_, it)| topic.longest_pause().min(*it * 4));
        self.pauses.insert(topic, (now, pause));
        Some(alert)
    }

    fn overwritten(&self, mass: &MassOverwrite) -> Event {
        let space = self.watcher.spaces.iter().flatten().find(|space| space.id == mass.space);
        let event = Event::new(self.watcher.unix_ms, "mass-overwrite", true, mass.to_string());
        build!(Event { space: space.map(|space| space.name.clone()), ..event })
    }
}

impl Topic {
    fn of(event: &Event) -> Self {
        let text = if event.event == "problem" && event.path.is_none() { &event.text[..] } else { "" };
        let subject = text.chars().filter(|c| !c.is_ascii_digit()).take(40).collect();
        Self { space: event.space.clone(), kind: event.event.clone(), subject }
    }

    /// Returns how long a cause must last. Most problems of single paths end by themselves.
    fn patience(&self) -> Duration {
        Duration::from_secs(match &*self.kind {
            "problem" if self.subject.is_empty() => 10 * 60,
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
            let state = (vec![space_at(second)], Vec::new(), Vec::new());
            let due = alerts.look(start + Duration::from_secs(second), second * 1000, state);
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
