//! Makes the event that reports the beginning of a condition.

use cs_proto::api::{Condition, ConditionKind as Kind, Event, Space, SpaceState, Subject};
use cs_proto::build;

/// Whether the event of `old` has already reported `new`.
pub(super) fn covers(old: &Condition, new: &Condition) -> bool {
    let says_the_same = || match (new.kind, &new.subject) {
        (Kind::Conflicts | Kind::HeldDeletions, _) => old.count >= new.count,
        (Kind::Offer, _) => old.name == new.name,
        // The name of a device may change, and a mass overwrite may grow.
        (_, Subject::Device(_)) => old.remedy == new.remedy,
        _ => old.text == new.text,
    };
    old.kind == new.kind && old.subject == new.subject && old.space == new.space && says_the_same()
}

/// Returns `None` for a merge, which ends in a change or a conflict.
pub(super) fn event(condition: &Condition, spaces: &[Space], unix_ms: u64) -> Option<Event> {
    let is_stopped = spaces.iter().any(|space| condition.is_in(space) && space.state == SpaceState::Stopped);
    let name = match condition.kind {
        Kind::Merging | Kind::FindingChanges | Kind::ApplyingChanges => return None,
        Kind::Conflicts => "conflict",
        Kind::HeldDeletions => "held-deletions",
        Kind::MassOverwrite => "mass-overwrite",
        Kind::Offer => "space-offered",
        Kind::NewMember => "new-member",
        Kind::DeviceTrouble => "device-trouble",
        Kind::DeviceHoldsDeletions => "device-holds-deletions",
        Kind::FolderFailed | Kind::NoAccess | Kind::KeeperStopped | Kind::Succession if is_stopped => {
            "stopped"
        }
        _ => "problem",
    };
    let waiting = |noun: &str| {
        let what = match condition.count {
            1 => format!("1 {noun} waits for you"),
            count => format!("{count} {noun}s wait for you"),
        };
        (format!("{what}: see `cosync {noun}s`."), what + ".")
    };
    let (text, summary) = match (condition.kind, condition.path()) {
        (Kind::Conflicts, _) => waiting("conflict"),
        (Kind::HeldDeletions, _) => waiting("deletion"),
        (_, Some(path)) => (format!("{path}: {condition}"), format!("{path}: {}", condition.summary())),
        (_, None) => (condition.to_string(), condition.summary().to_owned()),
    };
    let has_space = condition.space.is_some() || condition.kind == Kind::Offer;
    let about = if has_space { String::new() } else { format!("{}: ", condition.name) };
    Some(build!(Event {
        space: has_space.then(|| condition.name.clone()),
        path: condition.path().map(str::to_owned),
        condition: Some(condition.kind),
        summary: Some(format!("{about}{summary}")),
        ..Event::new(unix_ms, name, condition.needs_you(), about.clone() + &text)
    }))
}
