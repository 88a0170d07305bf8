//! The text of `cosync status`: the verdict, the spaces, what waits for the user, and the devices.

use cs_proto::api::{Condition, ConditionKind as Kind, Conditions, Space, SpaceState, Status};

use super::{devices, holding, state};
use crate::text::words::{WIDTH, called, count, safe, short, size, table, wrapped};

/// What other requests add to a status.
#[derive(Default)]
pub(crate) struct Details {
    /// The name that the user gave this device.
    pub(crate) name: Option<String>,
    /// Further lines about the spaces.
    pub(crate) notes: String,
    pub(crate) files_not_backed_up: u64,
}

pub(crate) fn text(
    Conditions { status, conditions, .. }: &Conditions,
    details: &Details,
    now_ms: u64,
) -> String {
    let is_one = status.spaces.len() == 1;
    let mut worries: String =
        status.spaces.iter().map(|space| worries(space, conditions, is_one, now_ms)).collect();
    // The notes have the offers, with their commands.
    for condition in conditions.iter().filter(|it| it.space.is_none() && it.kind != Kind::Offer) {
        worries += &(safe(&format!("{}: {condition}", condition.name)) + "\n");
    }
    let parts = [
        verdict(&status.spaces, conditions, details),
        spaces(&status.spaces, conditions),
        worries + &details.notes,
        wrapped(&peers(status)),
        wrapped(&this_device(status, details.name.as_deref())),
    ];
    let parts = parts.iter().map(|part| part.trim_matches('\n')).filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join("\n\n") + "\n"
}

/// Returns the most urgent fact about all spaces.
fn verdict(spaces: &[Space], conditions: &[Condition], details: &Details) -> String {
    let sum = |kind| conditions.iter().filter(|it| it.kind == kind).map(|it| it.count).sum::<u64>();
    let are = |state| match spaces.iter().filter(|space| space.state == state).count() {
        0 => None,
        some => Some(count(some as u64, "space is", "spaces are")),
    };
    let others = || spaces.iter().flat_map(|space| &space.devices);
    if spaces.is_empty() {
        "No spaces yet: `cosync share DIR` makes one, `cosync join CODE DIR` joins one.".to_owned()
    } else if let Some(some) = are(SpaceState::Stopped) {
        format!("Needs you: {some} stopped.")
    } else if let conflicts @ 1.. = sum(Kind::Conflicts) {
        format!("Needs you: {}.", count(conflicts, "conflict", "conflicts"))
    } else if sum(Kind::HeldDeletions) > 0 {
        "Needs you: another device has deleted many files.".to_owned()
    } else if sum(Kind::DeviceHoldsDeletions) > 0 {
        "Needs you: another device holds back deletions.".to_owned()
    } else if conditions.iter().any(Condition::needs_you) {
        "Needs you: see the lines below the table.".to_owned()
    } else if let Some(some) = are(SpaceState::Paused) {
        format!("{some} paused.")
    } else if let Some(some) = are(SpaceState::Syncing).or(are(SpaceState::Scanning)) {
        format!("{some} syncing.")
    } else if let Some(some) = are(SpaceState::Alone) {
        format!("{some} waiting for another device to connect.")
    } else if let files @ 1.. = details.files_not_backed_up {
        format!("This device is up to date, but the backup lacks {}.", count(files, "file", "files"))
    } else if others().any(|device| !device.complete) {
        "This device is up to date. Another one does not have everything.".to_owned()
    } else if conditions.iter().any(|it| it.kind != Kind::Ignored) {
        "This device is up to date, except for what the lines below the table name.".to_owned()
    } else {
        "Everything is up to date.".to_owned()
    }
}

/// Returns a row for each space, with its devices below it. A folder that does not fit goes there too.
fn spaces(spaces: &[Space], conditions: &[Condition]) -> String {
    let mut rows = vec![["SPACE", "STATE", ">FILES", ">SIZE"].map(str::to_owned).to_vec()];
    rows.extend(spaces.iter().map(|space| match space.keeps {
        // A keeper knows what it stores, but not the files.
        Some(keeps) => vec![safe(&space.name), state(space, conditions), "-".to_owned(), size(keeps.used)],
        None => vec![safe(&space.name), state(space, conditions), space.files.to_string(), size(space.bytes)],
    }));
    let table = table(&rows);
    let Some((head, rows)) = table.split_once('\n').filter(|_| !spaces.is_empty()) else {
        return String::new();
    };
    let mut text = format!("{head}  FOLDER\n");
    for (space, row) in spaces.iter().zip(rows.lines()) {
        let folder = space.folder.as_deref().map_or_else(|| "none".to_owned(), safe);
        let gap = if row.chars().count() + 2 + folder.chars().count() > WIDTH { "\n" } else { "" };
        let mut facts = vec![devices(space)];
        facts.extend(
            (space.files_elsewhere > 0).then(|| count(space.files_elsewhere, "remote file", "remote files")),
        );
        facts.extend((space.documents > 0).then(|| count(space.documents, "document", "documents")));
        text += &format!("{row}{gap}  {folder}\n{}", wrapped(&format!("  {}", facts.join("; "))));
    }
    text
}

fn peers(status: &Status) -> String {
    let mut rows = vec![["DEVICE", "ADDRESS", "SPACES"].map(str::to_owned).to_vec()];
    rows.extend(status.peers.iter().map(|peer| {
        vec![called(peer.name.as_deref(), &peer.node), peer.address.clone(), safe(&peer.spaces.join(", "))]
    }));
    if status.peers.is_empty() { String::new() } else { table(&rows) }
}

fn this_device(status: &Status, name: Option<&str>) -> String {
    let listen = if status.listen.is_empty() { "nowhere".to_owned() } else { status.listen.join(", ") };
    let host = safe(name.unwrap_or(&cs_daemon::host_name()));
    let joins: String = status.joining.iter().map(|join| format!("joining    {join}\n")).collect();
    format!("device     {host}, {}\nlistening  {listen}\n{joins}", status.node)
}

/// Lists the problems and decisions that wait for the user, one line each. The proposed commands
/// name the space, unless it is the only one (`is_one`).
fn worries(space: &Space, conditions: &[Condition], is_one: bool, now_ms: u64) -> String {
    let name = safe(&space.name);
    let named = match space.name.contains(|c: char| !c.is_alphanumeric() && !"-_.".contains(c)) {
        _ if is_one => String::new(),
        true => format!(" -s {}", short(&space.id)),
        false => format!(" -s {name}"),
    };
    let mut text = String::new();
    // A revoked device gets no news, so it cannot know what the others have.
    let is_revoked = space.access == "none";
    let mut behind: Vec<_> =
        space.devices.iter().filter(|it| (!it.complete || it.holds_deletions) && !is_revoked).collect();
    behind.sort_by_key(|device| !device.needs_help);
    for device in behind.iter().take(DEVICES_MAX) {
        let who = called(device.name.as_deref(), &device.node);
        text.push_str(&format!("{name}: {who} {}.\n", holding(device, now_ms)));
    }
    if let more @ 1.. = behind.len().saturating_sub(DEVICES_MAX) {
        let more = count(more as u64, "more device lacks", "more devices lack");
        text.push_str(&format!("{name}: {more} something: `cosync who{named}` lists all.\n"));
    }
    let mut new_members = 0;
    let mut others = Vec::new();
    for condition in conditions.iter().filter(|it| it.is_in(space)) {
        new_members += usize::from(condition.kind == Kind::NewMember);
        match condition.kind {
            Kind::Conflicts | Kind::Merging => {
                let conflicts = count(condition.count, "file was", "files were");
                let what = if condition.count == 1 { "shows it" } else { "lists them" };
                text += &format!(
                    "{name}: {conflicts} changed on two devices at once.\n  `cosync conflicts{named}` {what}.\n"
                );
            }
            Kind::HeldDeletions => {
                let held = count(condition.count, "deletion by others is", "deletions by others are");
                text += &format!(
                    "{name}: {held} held back.\n  `cosync deletions{named}` lists the files, and your choices.\n"
                );
            }
            Kind::NewMember if new_members > LINES_MAX => {}
            // The notes have these, with their times.
            Kind::MassOverwrite => {}
            // The table has these.
            Kind::FindingChanges | Kind::ApplyingChanges => {}
            _ => others.push(condition),
        }
    }
    text += &problems(&name, &others);
    if new_members > LINES_MAX {
        text += &format!("{name}: `cosync doctor` names more new members.\n");
    }
    text
}

/// The core reports at most this many paths with problems for a space.
const PROBLEMS_MAX: usize = 100;

/// If more paths than this have the same problem, they share one line.
const LINES_MAX: usize = 3;

/// The most devices that `status` names as lacking something.
const DEVICES_MAX: usize = 8;

/// Gives each condition a line. Many paths with the same problem share a line.
fn problems(name: &str, conditions: &[&Condition]) -> String {
    let mut by_reason: Vec<(String, Vec<&str>)> = Vec::new();
    for condition in conditions {
        let why = condition.to_string();
        let path = condition.path().unwrap_or_default();
        match by_reason.iter_mut().find(|(known, _)| *known == why) {
            Some((_, paths)) => paths.push(path),
            None => by_reason.push((why, vec![path])),
        }
    }
    let mut text = String::new();
    for (why, paths) in by_reason {
        if let Some(more) = paths.len().checked_sub(LINES_MAX).filter(|more| *more > 0) {
            let named: Vec<String> = paths.iter().take(LINES_MAX).map(|path| safe(path)).collect();
            let least = if conditions.len() >= PROBLEMS_MAX { "at least " } else { "" };
            let more = count(more as u64, "other", "others");
            text.push_str(&format!("{name}: {} and {least}{more}: {}\n", named.join(", "), safe(&why)));
            continue;
        }
        for path in paths {
            let path = if path.is_empty() { String::new() } else { format!("{}: ", safe(path)) };
            text.push_str(&format!("{name}: {path}{}\n", safe(&why)));
        }
    }
    text
}
