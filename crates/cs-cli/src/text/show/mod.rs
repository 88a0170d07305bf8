//! Texts of replies.

pub(crate) mod comparison;
pub(crate) mod copies;
mod dht;
pub(crate) mod difference;
pub(crate) mod limits;
mod net;
pub(crate) mod paper_key;
pub(crate) mod pauses;
mod purges;
pub(crate) mod status;

use std::time::Duration;

use cs_proto::api::{
    Builds, Condition, ConditionKind, Conditions, Conflict, Device, DeviceHolding, Entry, Event, Finding,
    Freed, Health, HeldDeletion, Indicator, Invitation, Invited, Level, LogEntry, Logs, Member, PathPolicy,
    RECOVERY_KEY, Reply, Space, SpaceHealth, SpaceState, Uses,
};

use crate::text::input::ticket;
use crate::text::words::{Table, brief, called, count, exact_span, number, safe, short, size, table, when};

/// Added to a remaining time, so that an invitation for one day does not show as 23 hours.
pub(crate) const ROUNDING_MS: u64 = 30_000;

/// Most files that are named one by one.
const NAMED: usize = 20;

/// Returns the whole text of a reply, with its line breaks.
pub(crate) fn reply(reply: &Reply, now_ms: u64) -> String {
    match reply {
        Reply::Status(status) => status::text(&Conditions::from(status.clone()), &status::Details::default(), now_ms),
        Reply::Invited(invited) => invitation(invited, now_ms),
        Reply::Joined { name, .. } => format!("Joined `{}`.\n", safe(name)),
        Reply::Comparison(comparison) => comparison::summary(comparison),
        Reply::Entries { entries } => self::entries(entries, now_ms),
        Reply::Document { value, .. } | Reply::Version { value, .. } => format!("{value:#}\n"),
        Reply::Log { entries } => log(entries, now_ms),
        Reply::Conflicts { conflicts } => self::conflicts(conflicts, now_ms),
        Reply::Content(content) => String::from_utf8_lossy(&content.bytes().unwrap_or_default()).into_owned(),
        Reply::Difference(difference) => difference::text(difference),
        Reply::Deletions { deletions } => self::deletions(&mut Table::default(), deletions, [true; 2], now_ms),
        Reply::Members { members } => self::members(members, &Builds::default(), now_ms),
        Reply::Devices { person, is_frozen, devices } => self::own_devices(person, *is_frozen, devices),
        Reply::Consent { consent } => format!("{consent}\n"),
        Reply::Recovery { message, recovery } => recovered(message, recovery.as_deref()),
        Reply::Findings { findings } => self::findings(findings),
        Reply::Invitations { invitations } => self::invitations(invitations, &Uses::default(), now_ms),
        Reply::Policies { policies } => self::policies(policies),
        Reply::RecoveryKey { spaces, key } => paper_key::text(*spaces, key),
        Reply::Recoverable { spaces } => spaces.iter().map(|it| format!("{}\n", safe(&it.name))).collect(),
        Reply::Limits { limits, waits, .. } => limits::text(limits, *waits),
        Reply::Pauses { pauses } => pauses::text(pauses),
        Reply::Safe(safety) => copies::text(safety),
        Reply::Health(health) => self::health(health),
        Reply::HealthOfAll { spaces } if spaces.is_empty() => {
            "This device reads no space that is running. Run this on a member, or `cosync health` for this device.\n".to_owned()
        }
        Reply::HealthOfAll { spaces } => spaces.iter().map(health_of_all).collect::<Vec<_>>().join("\n"),
        Reply::Logs(logs) => self::logs(logs, now_ms),
        Reply::Net(net) => net::text(net),
        Reply::Dht(found) => dht::found(found, now_ms),
        Reply::Arrival(arrival) => {
            let (here, all) = (arrival.files - arrival.files_missing, arrival.files);
            format!("{here} of {}\n", count(all, "file", "files"))
        }
        Reply::Freed(freed) => self::freed(freed),
        // No command prints these.
        Reply::Absent(_) | Reply::Layout(_) | Reply::Chunk { .. } | Reply::ThisDevice { .. } => String::new(),
        Reply::Purges { purges } => purges::text(purges),
        Reply::Changes { events, .. } => events.iter().map(event).collect(),
        Reply::Done { message } => format!("{}\n", safe(message)),
    }
}

/// Returns the state of a space in a word or two.
pub(crate) fn state(space: &Space, conditions: &[Condition]) -> String {
    if let Some(progress) = progress(space, conditions) {
        return progress;
    }
    match space.state {
        SpaceState::Scanning => "scanning the folder".to_owned(),
        SpaceState::Syncing if space.files_wanted > 0 => {
            format!("receiving {}", count(space.files_wanted, "file", "files"))
        }
        SpaceState::Syncing => "comparing".to_owned(),
        SpaceState::UpToDate if is_held(space, conditions) => "waiting for you".to_owned(),
        SpaceState::UpToDate => "up to date".to_owned(),
        SpaceState::Alone => "nobody connected".to_owned(),
        SpaceState::Paused => "paused".to_owned(),
        SpaceState::Stopped => "stopped".to_owned(),
    }
}

/// Says how far long work on a folder is, unless content is being received.
pub(crate) fn progress(space: &Space, conditions: &[Condition]) -> Option<String> {
    conditions.iter().filter(|it| it.is_in(space)).find_map(|it| match it.kind {
        ConditionKind::FindingChanges => Some(format!("scanning, {} changes so far", it.count)),
        ConditionKind::ApplyingChanges if space.bytes_wanted == 0 => {
            Some(format!("applying {} changes", it.count))
        }
        _ => None,
    })
}

/// Returns the description of a side of a conflict. Only the values of documents can be very long.
pub(crate) fn side(what: &str) -> String {
    if serde_json::from_str::<serde_json::Value>(what).is_err() { safe(what) } else { brief(what) }
}

/// Whether changes of others stay out of the folder until a person acts.
pub(crate) fn is_held(space: &Space, conditions: &[Condition]) -> bool {
    use ConditionKind::{HeldDeletions, PathUndecided, PathWaits};
    conditions
        .iter()
        .any(|it| it.is_in(space) && matches!(it.kind, HeldDeletions | PathUndecided | PathWaits))
}

/// Returns how many other devices are connected, and how many of them have everything. In a large space,
/// where few are connected directly, it counts all.
pub(crate) fn devices(space: &Space) -> String {
    if space.devices.iter().any(|device| device.through_others) {
        let count = |has: fn(&&DeviceHolding) -> bool| space.devices.iter().filter(has).count();
        let (all, complete) = (space.devices.len(), count(|it| it.complete));
        let away = count(|it| !it.connected && !it.through_others);
        let some = if complete == all { String::new() } else { format!("{complete} of ") };
        let away = if away == 0 { String::new() } else { format!(", {away} away") };
        return format!("{some}{all} other devices have everything{away}");
    }
    match (space.connected, space.in_sync_with) {
        (0, _) => "no other device connected".to_owned(),
        (1, 1) => "1 other device has everything".to_owned(),
        (n, all) if n == all => format!("{n} other devices have everything"),
        (1, _) => "1 other device connected".to_owned(),
        (n, all) => format!("{all} of {n} other devices have everything"),
    }
}

/// Describes what a device has: `has 25 of 1,001 files, disk full, seen 3 min ago`.
pub(crate) fn holding(device: &DeviceHolding, now_ms: u64) -> String {
    let mut text = match (device.complete, device.files, device.known) {
        (true, ..) => "has everything".to_owned(),
        (_, Some(files), Some(known)) if files < known => {
            format!(
                "has {} of {} {}",
                number(files),
                number(known),
                if known == 1 { "file" } else { "files" }
            )
        }
        (_, Some(_), Some(_)) if device.connected => "lacks the newest changes".to_owned(),
        // It may have got them from a keeper since.
        (_, Some(_), Some(_)) => "has not confirmed the newest changes".to_owned(),
        _ if device.trouble.is_some() => String::new(),
        _ => "has not reported what it has".to_owned(),
    };
    if let Some(trouble) = &device.trouble {
        text.push_str(&format!("{}{}", if text.is_empty() { "" } else { ", " }, safe(trouble)));
    }
    match device.seen_unix_ms {
        _ if device.connected => {}
        _ if device.through_others => text.push_str(", seen by others in the last minute"),
        Some(seen) => text.push_str(&format!(", seen {}", when(seen, now_ms))),
        None => text.push_str(", never connected to this device"),
    }
    text
}

/// Returns the text of a new invitation without its QR code. The code to type comes last.
pub(crate) fn invitation(invited: &Invited, now_ms: u64) -> String {
    format!("{}\n{}", whole_invitation(invited), code(invited, 1, now_ms))
}

/// Returns the command for a device in another network.
pub(crate) fn whole_invitation(invited: &Invited) -> String {
    let from = match ticket::is_by_internet(&invited.invitation) {
        true => "From any network, run this",
        false => "From another network, if this device can be reached from there",
    };
    format!("{from}:\n\n  cosync join {}\n", invited.invitation)
}

pub(crate) fn code(invited: &Invited, uses: u32, now_ms: u64) -> String {
    let terms = terms(invited, uses, now_ms);
    format!(
        "On the other device, in the same network, type this ({terms}):\n\n  cosync join {}\n",
        invited.code
    )
}

/// Returns the command with the full invitation, for when no device can find the short code.
pub(crate) fn only_invitation(invited: &Invited, uses: u32, now_ms: u64) -> String {
    let terms = terms(invited, uses, now_ms);
    format!("On the other device, run this ({terms}):\n\n  cosync join {}\n", invited.invitation)
}

fn terms(invited: &Invited, uses: u32, now_ms: u64) -> String {
    let left = (invited.expires_unix_ms + ROUNDING_MS).saturating_sub(now_ms);
    let works = if uses == 1 { "once".to_owned() } else { format!("for {uses} devices") };
    format!("valid for {}, works {works}", exact_span(Duration::from_millis(left)))
}

fn entries(entries: &[Entry], now_ms: u64) -> String {
    if entries.is_empty() {
        return "Nothing here yet.\n".to_owned();
    }
    table(&entry_rows(entries, now_ms))
}

pub(crate) fn entry_rows(entries: &[Entry], now_ms: u64) -> Vec<Vec<String>> {
    let mut rows = vec![["KIND", ">SIZE", "CHANGED", "BY", "PATH"].map(str::to_owned).to_vec()];
    rows.extend(entries.iter().map(|entry| {
        let size = if entry.kind == "file" { size(entry.size) } else { String::new() };
        let mut path = safe(&entry.path);
        if entry.conflict {
            path.push_str("  (in conflict)");
        }
        if entry.pending {
            path.push_str("  (on its way)");
        }
        if entry.elsewhere {
            path.push_str("  (remote)");
        }
        vec![
            entry.kind.clone(),
            size,
            when(entry.changed_unix_ms, now_ms),
            called(entry.by.as_deref(), &entry.author),
            path,
        ]
    }));
    rows
}

fn log(entries: &[LogEntry], now_ms: u64) -> String {
    if entries.is_empty() {
        return "No changes yet.\n".to_owned();
    }
    let mut rows = vec![["ID", "WHEN", "BY", "WHAT", "PATH"].map(str::to_owned).to_vec()];
    rows.extend(entries.iter().map(|entry| {
        vec![
            short(&entry.id).to_owned(),
            when(entry.unix_ms, now_ms),
            called(entry.by.as_deref(), &entry.author),
            entry.what.clone(),
            safe(&entry.path),
        ]
    }));
    table(&rows)
}

fn conflicts(conflicts: &[Conflict], now_ms: u64) -> String {
    if conflicts.is_empty() {
        return "No conflicts.\n".to_owned();
    }
    let mut text = String::new();
    for conflict in conflicts {
        text.push_str(&format!("{}\n", safe(&conflict.path)));
        let mut rows = vec![["  VERSION", "WHEN", "BY", "WHAT"].map(str::to_owned).to_vec()];
        rows.extend(conflict.versions.iter().enumerate().map(|(at, version)| {
            let author = if version.mine {
                "this device".to_owned()
            } else {
                called(version.by.as_deref(), &version.author)
            };
            let here = if at == 0 { "  (in the folder)" } else { "" };
            vec![
                format!("  {}", short(&version.id)),
                when(version.unix_ms, now_ms),
                author.to_owned(),
                format!("{}{here}", side(&version.what)),
            ]
        }));
        text.push_str(&table(&rows));
    }
    text.push_str("\n`cosync conflicts resolve PATH --keep mine|theirs|newest|both|VERSION` decides one.\n");
    text
}

/// Returns one page of the deletions that are held back.
pub(crate) fn deletions(
    table: &mut Table,
    deletions: &[HeldDeletion],
    [is_first, is_last]: [bool; 2],
    now_ms: u64,
) -> String {
    if is_first && deletions.is_empty() {
        return "No deletions are held back.\n".to_owned();
    }
    let mut rows = vec![[">SIZE", "DELETED", "BY", "PATH"].map(str::to_owned).to_vec()];
    rows.extend(deletions.iter().map(|deletion| {
        let size = if deletion.kind == "file" { size(deletion.size) } else { String::new() };
        let by = called(deletion.by.as_deref(), &deletion.author);
        vec![size, when(deletion.deleted_unix_ms, now_ms), by, safe(&deletion.path)]
    }));
    let advice = "\n`cosync deletions accept [PATH...]` deletes the files here too.\n\
        `cosync deletions restore [PATH...]` brings them back on all devices.\n";
    table.lines(&rows) + if is_last { advice } else { "" }
}

pub(crate) fn members(members: &[Member], builds: &Builds, now_ms: u64) -> String {
    let mut rows =
        vec![["DEVICE", "NAME", "ACCESS", "STATE", "VERSION", "TRUST"].map(str::to_owned).to_vec()];
    rows.extend(members.iter().map(|member| {
        let is_key = member.called.as_deref() == Some(RECOVERY_KEY);
        let state = match (&member.has, member.connected) {
            _ if member.me => "this device".to_owned(),
            _ if member.access == "none" => "gets no changes".to_owned(),
            // A recovery key is on paper, and a keeper has no files to report.
            _ if is_key => "on paper".to_owned(),
            (_, true) if member.access == "relay" => "connected".to_owned(),
            (Some(device), _) if member.access == "relay" => match device.seen_unix_ms {
                Some(seen) => format!("seen {}", when(seen, now_ms)),
                None => "never connected to this device".to_owned(),
            },
            (Some(device), _) => holding(device, now_ms),
            (None, true) => "connected".to_owned(),
            (None, false) => "away".to_owned(),
        };
        let name = member.called.as_deref().map_or_else(|| "-".to_owned(), safe);
        let access = match member.access.as_str() {
            "relay" => "keeper",
            "none" => "ended",
            access => access,
        };
        let build = builds.devices.get(&member.node).map_or_else(|| "-".to_owned(), |build| safe(build));
        // Trust is about people and their devices.
        let trust = if is_key { String::new() } else { safe(&member.why) };
        vec![short(&member.node).to_owned(), name, access.to_owned(), state, build, trust]
    }));
    let warned = members.iter().filter_map(|member| Some((member, member.warning.as_deref()?)));
    let warnings = warned.map(|(member, why)| format!("{}: {}\n", short(&member.node), safe(why)));
    warnings.fold(table(&rows), |text, warning| text + &warning)
}

fn own_devices(person: &str, is_frozen: bool, devices: &[Device]) -> String {
    let mut rows = vec![["DEVICE", "NAME", ""].map(str::to_owned).to_vec()];
    rows.extend(devices.iter().map(|device| {
        let what = match (device.me, device.speaks) {
            (true, true) => "this device, manages the others",
            (true, false) => "this device",
            (false, true) => "manages the others",
            (false, false) => "",
        };
        vec![short(&device.node).to_owned(), safe(&device.label), what.to_owned()]
    }));
    let frozen =
        "Two machines signed with your key, so it is invalid. `cosync device recover` replaces it.\n";
    format!("person     {person}\n{}{}", table(&rows), if is_frozen { frozen } else { "" })
}

fn recovered(message: &str, recovery: Option<&str>) -> String {
    let mut text = format!("{}\n", safe(message));
    if let Some(key) = recovery {
        text.push_str(
            "Write this key down, and do not store it on your devices. It is shown once. If this\n",
        );
        text.push_str(&format!("device is lost or stolen, `cosync device recover` needs it:\n\n  {key}\n"));
    }
    text
}

/// Formats a value with its unit, which is the last part of the indicator's name.
pub(crate) fn indicated(indicator: &Indicator, value: u64) -> String {
    match indicator.name.rsplit('-').next() {
        Some("ms") => format!("{} ms", number(value)),
        Some("s") => format!("{} s", number(value)),
        Some("percent") => format!("{value} %"),
        Some("bytes") => size(value),
        _ => number(value),
    }
}

fn logs(logs: &Logs, now_ms: u64) -> String {
    let mut rows = vec![["WHEN", "DEVICE", "LEVEL", "WHAT"].map(str::to_owned).to_vec()];
    rows.extend(logs.lines.iter().map(|line| {
        let device = called(line.called.as_deref(), &line.device);
        vec![when(line.unix_ms, now_ms), device, line.level.clone(), safe(&line.text)]
    }));
    let missing = [
        (
            logs.partial,
            "shows only its lines",
            "show only their lines",
            " about spaces that this device manages",
        ),
        (
            logs.withheld,
            "shows its log",
            "show their logs",
            " only to managers and to devices of the same person",
        ),
        (logs.away, "is", "are", " not connected"),
        (logs.asked.saturating_sub(logs.answered), "has", "have", " not answered"),
    ];
    let notes: String = missing
        .into_iter()
        .filter(|(devices, ..)| *devices > 0)
        .map(|(devices, one, many, rest)| {
            format!(
                "{}{rest}.\n",
                count(devices, &format!("other device {one}"), &format!("other devices {many}"))
            )
        })
        .collect();
    let lines = if logs.lines.is_empty() { String::new() } else { table(&rows) };
    match notes.is_empty() {
        true if lines.is_empty() => "There are no log lines.\n".to_owned(),
        true => lines,
        false => format!("{lines}{notes}`cosync logs` on a device shows all of its lines.\n"),
    }
}

fn health(health: &Health) -> String {
    let connected =
        format!("{} of {}", health.connected, count(health.devices, "other device is", "other devices are"));
    format!("{connected} connected.\n\n{}", indicators(&health.indicators))
}

fn health_of_all(health: &SpaceHealth) -> String {
    let SpaceHealth { name, devices, covered, age_s, .. } = health;
    let devices = count(*devices, "device", "devices");
    let name = safe(name);
    format!(
        "{name}: numbers of {covered} of {devices}, up to {age_s} s old\n\n{}",
        indicators(&health.indicators)
    )
}

fn indicators(indicators: &[Indicator]) -> String {
    let mut rows = vec![["", "WHAT", ">VALUE", ">TARGET"].map(str::to_owned).to_vec()];
    rows.extend(indicators.iter().map(|indicator| {
        let value = indicator
            .value
            .map_or_else(|| "not measured yet".to_owned(), |value| indicated(indicator, value));
        let mark = if indicator.is_met { "fine" } else { "MISSED" };
        vec![mark.to_owned(), indicator.text.clone(), value, indicated(indicator, indicator.target)]
    }));
    table(&rows)
}

pub(crate) fn invitations(invitations: &[Invitation], uses: &Uses, now_ms: u64) -> String {
    if invitations.is_empty() && uses.of_others.is_empty() {
        return "No invitation is open: `cosync invite` makes one.\n".to_owned();
    }
    let is_spent = |one: &Invitation| uses.spent.contains(&one.code);
    let access = |name: &str| if name == "relay" { "keeper".to_owned() } else { safe(name) };
    let mut rows = vec![["CODE", "SPACE", "ACCESS", "USED", "ENDS"].map(str::to_owned).to_vec()];
    rows.extend(invitations.iter().map(|one| {
        let (used, most) = uses.invitations.get(&one.code).unwrap_or(&(0, 1));
        vec![
            one.code.clone() + if is_spent(one) { " (spent)" } else { "" },
            safe(&one.space),
            access(&one.access),
            format!("{used} of {most}"),
            when(one.expires_unix_ms, now_ms),
        ]
    }));
    rows.extend(uses.of_others.iter().map(|one| {
        vec![
            format!("{} (by {})", safe(&one.id), safe(&one.device)),
            safe(&one.space),
            access(&one.access),
            format!("{} of {}", one.uses.0, one.uses.1),
            when(one.expires_unix_ms, now_ms),
        ]
    }));
    let spent = "\nA wrong guess has spent a code. Its full invitation still works.\n`cosync invite` makes a new code.\n";
    table(&rows) + if invitations.iter().any(is_spent) { spent } else { "" }
}

fn policies(policies: &[PathPolicy]) -> String {
    if policies.is_empty() {
        return "No policy is set: `cosync help policy set` explains them.\n".to_owned();
    }
    let mut rows = vec![["POLICY", "VALUE", "PATH"].map(str::to_owned).to_vec()];
    rows.extend(policies.iter().map(|policy| {
        let path = if policy.path.is_empty() { "everything".to_owned() } else { safe(&policy.path) };
        // Programs know a snapshot by its first name.
        let name = if policy.name == "moment" { "snapshot" } else { &policy.name };
        vec![name.to_owned(), safe(&policy.value), path]
    }));
    table(&rows)
}

fn findings(findings: &[Finding]) -> String {
    let mut text = String::new();
    for finding in findings {
        let mark = match finding.level {
            Level::Problem => "problem",
            Level::Waiting => "waiting",
            Level::Fine => "fine   ",
        };
        text.push_str(&format!("{mark}  {}: {}\n", safe(&finding.subject), safe(&finding.finding)));
        if let Some(advice) = &finding.advice {
            text.push_str(&format!("         -> {}\n", safe(advice)));
        }
    }
    text
}

/// Returns the text that says what was freed, and what stays.
pub(crate) fn freed(freed: &Freed) -> String {
    let files = count(freed.files, "file", "files");
    let mut text = match freed.files {
        0 if freed.stays.is_empty() => "None of its content was on this device.\n".to_owned(),
        0 => String::new(),
        _ => format!("Freed {files}, {}. `cosync fetch` brings the content back.\n", size(freed.bytes)),
    };
    for one in freed.stays.iter().take(NAMED) {
        text.push_str(&format!("{} stays: {}.\n", safe(&one.path), safe(&one.why)));
    }
    if freed.stays.len() > NAMED {
        text.push_str(&format!("{} more files stay.\n", freed.stays.len() - NAMED));
    }
    text
}

/// Formats an event as a line.
pub(crate) fn event(event: &Event) -> String {
    let mark = if event.needs_you { "! " } else { "  " };
    let space = event.space.as_ref().map_or_else(String::new, |space| format!("{}: ", safe(space)));
    format!("{mark}{space}{}\n", safe(&event.text))
}
