//! Finds out what happened on this device. The node reports each change of a file or document. All
//! other events come from comparing its state with the last one.
//!
//! `cosync watch` prints these events, and `GET /events` on the socket of the node sends them to
//! programs. The kinds are:
//!
//! | Kind | Meaning |
//! |---|---|
//! | `changed` | a document or file was written or deleted, here or on another device; the file is in the folder |
//! | `up-to-date` | this device has everything that it knows of and can hold |
//! | `device-connected`, `device-gone` | another device is connected, or is not any more |
//! | `device-away` | a device has not been seen for a week |
//! | `device-trouble` | another device stopped syncing: its disk is full, or its folder is gone |
//! | `device-holds-deletions` | another device holds back deletions until a person decides there |
//! | `new-member` | a device has joined, and nobody whom the user trusts has admitted it or vouches for it |
//! | `conflict`, `held-deletions` | more conflicts or deletions wait for a decision |
//! | `mass-overwrite` | a device has overwritten many files; the text has the command that undoes it |
//! | `space-offered` | another device offers a space, which `cosync accept` takes |
//! | `problem`, `stopped` | another condition has begun, or one that stops a whole folder |
//! | `missed` | there were more events than these: ask for the present state |
//! | `node-ended`, `node-started` | the node has ended, or runs again (only in `cosync watch`) |

pub(crate) mod alerts;
mod conditions;
mod reader;
pub(crate) mod stream;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::driver::{Handle, unix_ms};
use cs_proto::api::{
    Call, Condition, ConditionKind, Event, Problem, Reply, Request, Response, Space, SpaceState,
};
use cs_proto::build;

pub use reader::Reader;

/// A device that was not seen for this long is reported once.
const AWAY_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// Compares the state of a node with the state at the last look.
#[derive(Debug, Default)]
pub(crate) struct Watcher {
    /// `None` before the first look, which reports only events on which the user has to act.
    spaces: Option<Vec<Space>>,
    conditions: Vec<Condition>,
    /// The number of the last change of a file or document.
    last_change: Option<u64>,
    /// Unix time of the last look in milliseconds; 0 before the first.
    unix_ms: u64,
}

impl Watcher {
    /// Returns the changes of files and documents since the last call.
    pub(crate) async fn changes(&mut self, node: &Handle) -> Result<Vec<Event>, Problem> {
        let Reply::Changes { last, events } = node.ask(Request::Changes { after: self.last_change }).await?
        else {
            return Ok(Vec::new());
        };
        self.last_change = Some(last);
        Ok(events)
    }

    /// Returns all events since the last look.
    ///
    /// # Errors
    /// The [`Problem`] of the node, which has ended.
    pub(crate) async fn look(&mut self, node: &Handle) -> Result<Vec<Event>, Problem> {
        let Response::Conditions(now) = node.call(Call::Conditions).await? else { return Ok(Vec::new()) };
        // These come last, so that no change follows the `up-to-date` that covers it.
        let mut events = self.changes(node).await?;
        let news = self.compare_all(now.status.spaces, now.conditions, unix_ms());
        // The node reports a mass overwrite among the changes.
        events.extend(news.into_iter().filter(|event| event.condition != Some(ConditionKind::MassOverwrite)));
        Ok(events)
    }

    /// Returns the events on which the user still has to act, as the first look does.
    fn standing(&self) -> Vec<Event> {
        let spaces = self.spaces.as_deref().unwrap_or_default();
        let lasting = self.conditions.iter().filter_map(|it| conditions::event(it, spaces, self.unix_ms));
        let others = spaces.iter().flat_map(|space| compare(None, space, 0..self.unix_ms));
        lasting.chain(others).filter(|event| event.needs_you).collect()
    }

    /// Stores the present state of all spaces, and returns the events since the last look.
    fn compare_all(&mut self, spaces: Vec<Space>, present: Vec<Condition>, unix_ms: u64) -> Vec<Event> {
        let is_new = |new: &&Condition| !self.conditions.iter().any(|old| conditions::covers(old, new));
        let begun = present.iter().filter(is_new).filter_map(|it| conditions::event(it, &spaces, unix_ms));
        let before = |id: &str| self.spaces.iter().flatten().find(|before| before.id == id);
        let new = spaces.iter().flat_map(|space| compare(before(&space.id), space, self.unix_ms..unix_ms));
        let events = begun.chain(new).filter(|event| self.spaces.is_some() || event.needs_you).collect();
        self.spaces = Some(spaces);
        self.conditions = present;
        self.unix_ms = unix_ms;
        events
    }
}

/// Returns what is new in a space since the last look, except conditions and changes of files.
fn compare(before: Option<&Space>, now: &Space, time: Range<u64>) -> Vec<Event> {
    let mut events = Vec::new();
    let mut report = |event, needs_you, text| {
        let event = Event::new(time.end, event, needs_you, text);
        events.push(build!(Event { space: Some(now.name.clone()), ..event }));
    };
    let earlier: BTreeMap<_, _> = before.iter().flat_map(|it| &it.devices).map(|it| (&it.node, it)).collect();
    for device in &now.devices {
        let name = device.name.as_deref().unwrap_or_else(|| short(&device.node));
        let was = earlier.get(&device.node);
        match (was.is_some_and(|was| was.connected), device.connected) {
            (false, true) => report("device-connected", false, format!("{name} is connected.")),
            (true, false) => report("device-gone", false, format!("{name} is not connected any more.")),
            _ => {}
        }
        let is_missed_now = |seen| !device.connected && time.contains(&(seen + AWAY_MS));
        if device.seen_unix_ms.is_some_and(is_missed_now) {
            report("device-away", true, format!("{name} has not been seen for a week."));
        }
    }
    let is_complete = |space: &Space| space.state == SpaceState::UpToDate;
    if is_complete(now) && !before.is_some_and(is_complete) {
        let has_gaps = now.problems.iter().any(|problem| !problem.path.is_empty());
        let gaps = if has_gaps { ", except what `cosync status` names" } else { "" };
        report("up-to-date", false, format!("Everything is here{gaps}."));
    }
    events
}

/// Returns the beginning of an ID, which is enough to recognise it.
fn short(id: &str) -> &str {
    id.get(..10).unwrap_or(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn space(conflicts: u64, seen: Option<u64>) -> Space {
        let devices = serde_json::json!([{
            "node": "abcdefghijklmnop", "connected": seen.is_none(), "complete": true, "seen_unix_ms": seen
        }]);
        let space = serde_json::json!({
            "id": "x", "name": "notes", "folder": null, "access": "write", "state": "up-to-date", "files": 1,
            "bytes": 1, "documents": 0, "conflicts": conflicts, "held_deletions": 0, "files_wanted": 0,
            "bytes_wanted": 0, "bytes_received": 0, "bytes_sent": 0, "operations": 1, "connected": 0,
            "in_sync_with": 0, "problems": [], "devices": devices
        });
        serde_json::from_value(space).expect("a space as the node reports it")
    }

    fn kinds(before: Option<&Space>, now: &Space, time: Range<u64>) -> Vec<String> {
        let mut watcher = Watcher::default();
        let conditions = before.map(Condition::shown_by).unwrap_or_default();
        watcher.compare_all(Vec::from_iter(before.cloned()), conditions, time.start);
        watcher
            .compare_all(vec![now.clone()], Condition::shown_by(now), time.end)
            .into_iter()
            .map(|event| event.event)
            .collect()
    }

    #[test]
    fn a_conflict_is_reported_when_it_comes_and_not_again() {
        let [none, one, two] = [0, 1, 2].map(|conflicts| space(conflicts, None));
        assert_eq!(kinds(Some(&none), &one, 5..6), ["conflict"]);
        assert_eq!(kinds(Some(&one), &two, 5..6), ["conflict"]);
        assert!(kinds(Some(&two), &one, 5..6).is_empty() && kinds(Some(&one), &one, 5..6).is_empty());
    }

    #[test]
    fn a_device_that_is_away_for_a_week_is_reported_once() {
        let away = space(0, Some(1_000));
        let over = 1_000 + AWAY_MS;
        assert!(
            kinds(None, &away, 0..over + 1).iter().any(|kind| kind == "device-away"),
            "at the first look"
        );
        assert!(kinds(Some(&away), &away, over - 9..over).is_empty());
        assert_eq!(kinds(Some(&away), &away, over..over + 9), ["device-away"]);
        assert!(kinds(Some(&away), &away, over + 9..over + 20).is_empty());
    }

    #[test]
    fn a_full_disk_of_another_device_is_reported_once() {
        let (well, mut full) = (space(0, None), space(0, None));
        (full.devices[0].trouble, full.devices[0].needs_help) = (Some("disk full".to_owned()), true);
        assert_eq!(kinds(Some(&well), &full, 5..6), ["device-trouble"]);
        assert!(kinds(Some(&full), &full, 6..7).is_empty());
    }

    #[test]
    fn the_first_poll_reports_only_events_that_need_a_person() {
        let mut watcher = Watcher::default();
        let mut look = |conflicts| -> Vec<String> {
            watcher
                .compare_all(vec![space(conflicts, None)], Condition::shown_by(&space(conflicts, None)), 5)
                .into_iter()
                .map(|event| event.event)
                .collect()
        };
        assert_eq!(look(1), ["conflict"]);
        assert_eq!(look(1), [""; 0]);
        assert_eq!(look(2), ["conflict"]);
    }
}
