//! Records the changes that this device applies, for `cosync watch`. They are in the order
//! in which they were applied.
//!
//! `cosync log` has another order: it sorts by the time of the edits. An edit that arrives now may
//! be a week old.
//!
//! Changes are recorded only while a client asks for them.

use std::collections::VecDeque;
use std::time::Duration;

use cs_crdt::Actor;
use cs_proto::api::{Event, LogEntry, Reply};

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

    pub(crate) fn add(&mut self, event: Event, span: Option<Span>) {
        if let (Some((last, Some(before))), Some(span)) = (self.noted.back_mut(), &span)
            && (&last.space, &last.path) == (&event.space, &event.path)
            && span.continues(before)
        {
            // An edit that is too large for one operation is one change.
            *before = span.clone();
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

/// Returns the changes after a number, for `Request::Changes`. If `after` is `None`, only
/// returns the number of the last change.
pub(crate) fn changes(cx: &mut Context, after: Option<u64>) -> Reply {
    let (unix_ms, until) = (cx.unix_ms(), cx.now + NOTED_AFTER);
    let changes = &mut cx.changes;
    changes.until = Some(until);
    let events = changes.after(after.unwrap_or(changes.last), unix_ms);
    Reply::Changes { last: changes.last, events }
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

    /// Whether this change continues the edit that `before` belongs to.
    pub(crate) fn continues(&self, before: &Self) -> bool {
        (self.author, self.unix_ms, self.steps.0) == (before.author, before.unix_ms, before.steps.1 + 1)
    }
}

/// Notes a change of the space with this name. `entry` returns the change as `log` shows it, or
/// `None` if this device cannot read it.
pub(crate) fn note_change(
    cx: &mut Context,
    space: &str,
    entry: impl FnOnce() -> Option<(LogEntry, Option<Span>)>,
) {
    if cx.changes.until.is_none_or(|until| until < cx.now) {
        // Skips a number, so that the next request sees that it missed changes.
        cx.changes.noted.clear();
        cx.changes.last += 1;
        return;
    }
    let Some((entry, span)) = entry() else { return };
    let by = entry.author.parse().map_or(entry.author, |author| cx.called(&author));
    let text = format!("{by} {} {}", entry.what, entry.path);
    let mut event = Event::new(cx.unix_ms(), "changed", false, text);
    (event.space, event.path) = (Some(space.to_owned()), Some(entry.path));
    cx.changes.add(event, span);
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
