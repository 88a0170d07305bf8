//! Records the changes that this device applies, for `cosync watch`. They are in the order
//! in which they were applied.
//!
//! `cosync log` has another order: it sorts by the time of the edits. An edit that arrives now may
//! be a week old.
//!
//! Changes are recorded only while a client asks for them.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_crdt::{Actor, Id};
use cs_folder::RelPath;
use cs_proto::api::{Event, LogEntry};

use crate::base::context::Context;

/// The most changes that are kept.
const KEPT: usize = 1024;

/// Changes are noted for this long after the last request for them.
const NOTED_AFTER: Duration = Duration::from_secs(60);

/// The newest changes.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// Changes are noted until this time. `None` before the first request.
    until: Option<Duration>,
    /// The number of the last change.
    last: u64,
    /// The events of the last changes. For a change of a document, also its position within an
    /// edit.
    noted: VecDeque<(Event, Option<Span>)>,
}

impl Changes {
    /// Returns the number of the last change.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    /// Removes the changes after this number.
    pub(crate) fn forget_after(&mut self, last: u64) {
        let new = usize::try_from(self.last - last).unwrap_or(usize::MAX);
        self.noted.truncate(self.noted.len().saturating_sub(new));
        self.last = last;
    }

    /// Skips a number, so that the next request sees that it missed changes.
    fn miss(&mut self) {
        self.noted.clear();
        self.last += 1;
    }

    pub(crate) fn add(&mut self, event: Event, span: Option<Span>) {
        if let (Some((last, Some(before))), Some(span)) = (self.noted.back_mut(), &span)
            && (&last.space, &last.path) == (&event.space, &event.path)
            && span.continues(before)
        {
            // An edit that is too large for one operation is one change.
            *before = span.clone();
            last.version = event.version;
            return;
        }
        if self.noted.len() == KEPT {
            self.noted.pop_front();
        }
        self.noted.push_back((event, span));
        self.last += 1;
    }

    /// Returns the changes after a number. If some of them are no longer kept, a `missed` event
    /// comes first.
    fn after(&self, after: u64, unix_ms: u64) -> Vec<Event> {
        let oldest = self.last - self.noted.len() as u64;
        let missed = (!(oldest..=self.last).contains(&after)).then(|| Event::missed(unix_ms));
        let known = usize::try_from(after.saturating_sub(oldest)).unwrap_or(usize::MAX);
        missed.into_iter().chain(self.noted.iter().skip(known).map(|(event, _)| event.clone())).collect()
    }
}

/// Returns the number of the last change, and the changes after a number if one is given.
pub(crate) fn after(cx: &mut Context, number: Option<u64>) -> (u64, Vec<Event>) {
    let (unix_ms, until) = (cx.unix_ms(), cx.now + NOTED_AFTER);
    let changes = &mut cx.changes;
    changes.until = Some(until);
    (changes.last, changes.after(number.unwrap_or(changes.last), unix_ms))
}

/// The position of a change among those of its author. An edit that is too large for one operation
/// is split into several changes.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    author: Actor,
    unix_ms: u64,
    /// The CRDT counters of the first and the last step of the change.
    steps: (u64, u64),
}

impl Span {
    pub(crate) fn new(author: Actor, unix_ms: u64, steps: (u64, u64)) -> Self {
        Self { author, unix_ms, steps }
    }

    /// Whether the step with this name is in the change.
    pub(crate) fn has(&self, id: Id) -> bool {
        self.author == id.actor && (self.steps.0..=self.steps.1).contains(&id.counter)
    }

    /// Whether this change continues the edit that `before` belongs to.
    pub(crate) fn continues(&self, before: &Self) -> bool {
        (self.author, self.unix_ms, self.steps.0) == (before.author, before.unix_ms, before.steps.1 + 1)
    }
}

/// Returns the event for a change of the space with this name, if a client asks for events. `entry`
/// returns the change as `log` shows it, or `None` if this device cannot read it.
pub(crate) fn event_of(
    cx: &mut Context,
    space: &str,
    entry: impl FnOnce() -> Option<(LogEntry, Option<Span>)>,
) -> Option<(Event, Option<Span>)> {
    if cx.changes.until.is_none_or(|until| until < cx.now) {
        cx.changes.miss();
        return None;
    }
    let (entry, span) = entry()?;
    let by = entry.author.parse().map_or_else(|_| entry.author.clone(), |author| cx.called(&author));
    let mut event = Event::new(cx.unix_ms(), "changed", false, format!("{by} {} {}", entry.what, entry.path));
    (event.space, event.path) = (Some(space.to_owned()), Some(entry.path));
    (event.version, event.author) = (Some(entry.id), Some(entry.author));
    Some((event, span))
}

/// The events of files whose new version is not in the folder yet. A program that gets an event can
/// so read the file.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    held: BTreeMap<RelPath, Event>,
    /// The paths that may have arrived.
    to_check: Vec<RelPath>,
    /// Whether an event was dropped, since too many were held.
    has_dropped: bool,
}

impl Arrivals {
    /// The most events that are held. They take a few megabytes.
    const MAX: usize = 8192;

    /// Holds an event. It replaces that of an earlier version, which will not arrive any more.
    pub(crate) fn hold(&mut self, path: RelPath, event: Event) {
        if self.held.len() < Self::MAX || self.held.contains_key(&path) {
            self.held.insert(path.clone(), event);
            self.to_check.push(path);
        } else {
            self.has_dropped = true;
        }
    }

    /// Notes that the folder has changed at a path.
    pub(crate) fn note_applied(&mut self, path: &RelPath) {
        self.to_check.extend(self.held.contains_key(path).then(|| path.clone()));
    }

    /// Passes on the events of the files that are here. `waiting` is the number of paths for which
    /// `waits` is true.
    pub(crate) fn release(&mut self, cx: &mut Context, waiting: usize, waits: impl Fn(&RelPath) -> bool) {
        let checked = self.to_check.drain(..).filter(|path| !waits(path));
        let mut events: Vec<Event> = checked.filter_map(|path| self.held.remove(&path)).collect();
        if self.held.len() > waiting {
            events.extend(self.held.extract_if(.., |path, _| !waits(path)).map(|(_, event)| event));
        }
        for mut event in events {
            event.unix_ms = cx.unix_ms();
            cx.changes.add(event, None);
        }
        if waiting == 0 && std::mem::take(&mut self.has_dropped) {
            cx.changes.miss();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(changes: &Changes, after: u64) -> Vec<String> {
        changes.after(after, 5).into_iter().map(|event| event.text).collect()
    }

    fn add(changes: &mut Changes, text: impl Into<String>) {
        changes.add(Event::new(5, "changed", false, text), None);
    }

    #[test]
    fn each_change_is_returned_after_the_one_before() {
        let mut changes = Changes::default();
        for text in ["one", "two", "three"] {
            add(&mut changes, text);
        }
        assert_eq!(texts(&changes, 1), ["two", "three"]);
        assert!(texts(&changes, 3).is_empty());
        changes.forget_after(2);
        add(&mut changes, "four");
        assert_eq!((texts(&changes, 1), changes.last()), (vec!["two".into(), "four".into()], 3));
    }

    #[test]
    fn changes_that_are_not_kept_any_more_are_reported_as_missed() {
        let mut changes = Changes::default();
        (0..=KEPT).for_each(|number| add(&mut changes, number.to_string()));
        assert_eq!(texts(&changes, 1)[0], "1");
        let [lost, later] = [0, 9_999].map(|after| changes.after(after, 5));
        assert_eq!((lost[0].event.as_str(), lost[1].text.as_str(), lost.len()), ("missed", "1", KEPT + 1));
        assert_eq!((later[0].event.as_str(), later.len()), ("missed", 1), "a number of another run");
    }
}
