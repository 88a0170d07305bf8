//! The pages, made from replies of the node. `maud` escapes all texts.

use std::time::{Duration, Instant};

use cs_node::api::{
    DeviceHolding, Entry, Health, Invitation, LogEntry, Member, Net, Problem, RECOVERY_KEY, Reply, Request,
    Safety, Space, SpaceState, Status,
};
use maud::{Markup, html};
use serde_json::json;

use crate::cli::show::{self, ROUNDING_MS};
use crate::cli::words::{count, now_ms, number, safe, size, span, when};
use crate::web::actions::problem;
use crate::web::rates::Rate;
use crate::web::{Shared, charts, decisions, lock};

/// Most versions of a file in the list.
const VERSIONS: usize = 50;

/// Most changes in the list below the files of a directory.
const CHANGES: usize = 20;

/// Most devices of a space in the overview. Those that lack something are first.
const DEVICES: usize = 10;

/// Lowest speed that is shown, in bytes per second. Messages without content cause less.
const SLOWEST: u64 = 1000;

/// Most lines of the log.
const LINES: usize = 50;

/// Returns the page at a path such as `/files/SPACE/photos/2026`.
pub(crate) async fn page(path: &str, node: &Shared) -> Markup {
    let mut parts = path.trim_start_matches('/').splitn(3, '/').map(decoded);
    let (name, space, rest) =
        (parts.next().unwrap_or_default(), parts.next(), parts.next().unwrap_or_default());
    let made = match (name.as_str(), space) {
        ("", _) => overview(node).await,
        ("files", Some(space)) => files(node, space, &rest).await,
        ("versions", Some(space)) => versions(node, space, rest).await,
        ("files", None) => spaces(node).await,
        ("decide", _) => decisions::page(node).await,
        ("devices", _) => devices(node).await,
        ("health", _) => health(node).await,
        ("network", _) => network(node).await,
        _ => Ok(html! { h1 { "There is no such page" } p { a href="#/" { "Go to the overview" } } }),
    };
    made.unwrap_or_else(|fault| html! { h1 { "cosync does not answer" } p.bad { (problem(&fault)) } })
}

/// Encodes a path for an address: special characters become `%XX`.
fn encoded(path: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-~ ".contains(&byte);
    path.bytes()
        .map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, behind)) = rest.split_first() {
        let digits = behind.first_chunk::<2>().and_then(|digits| std::str::from_utf8(digits).ok());
        match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()).filter(|_| byte == b'%') {
            Some(code) => {
                bytes.push(code);
                rest = &behind[2..];
            }
            None => {
                bytes.push(byte);
                rest = behind;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns a button that sends a request to the node.
pub(crate) fn button(label: &str, request: &serde_json::Value) -> Markup {
    html! { form data-request=(request) { button { (label) } } }
}

/// Returns a button that asks for confirmation, for actions that are hard to undo.
pub(crate) fn careful(label: &str, sure: &str, request: &serde_json::Value) -> Markup {
    html! { form data-request=(request) data-sure=(sure) { button { (label) } } }
}

pub(crate) async fn status(node: &Shared) -> Result<Status, Problem> {
    match node.ask(Request::Status).await? {
        Reply::Status(status) => Ok(status),
        _ => Ok(Status {
            version: 0,
            node: String::new(),
            listen: Vec::new(),
            peers: Vec::new(),
            spaces: Vec::new(),
            dht_contacts: 0,
            joining: Vec::new(),
        }),
    }
}

async fn overview(node: &Shared) -> Result<Markup, Problem> {
    let status = status(node).await?;
    let mut cards = Vec::new();
    let mut waits = 0;
    for space in &status.spaces {
        let safety = match node.ask(Request::Safe { space: Some(space.id.clone()), path: None }).await {
            Ok(Reply::Safe(safety)) if space.keeps.is_none() => Some(safety),
            _ => None,
        };
        waits += space.conflicts + space.held_deletions + space.problems.len() as u64;
        let rate = lock(&node.rates).look(Instant::now(), space);
        cards.push(card(space, rate, safety.as_ref()));
    }
    let waits = count(waits, "thing needs you", "things need you");
    let proposed =
        etcetera::home_dir().map_or_else(|_| String::new(), |home| format!("{}/notes", home.display()));
    Ok(html! {
        h1 {
            @if status.spaces.is_empty() { "Nothing is shared yet" }
            @else if waits.starts_with("0 ") { span.good { "All is well" } }
            @else { a href="#/decide" { (waits) } }
        }
        @for join in &status.joining { p { "Joining: " (safe(join)) } }
        @for card in cards { (card) }
        h2 { "Share a folder" }
        form.lines data-request=(json!({ "request": "share", "name": null, "access": "write", "expires_s": 86_400 })) {
            label { "Folder, as an absolute path" input name="folder" placeholder=(proposed) required; }
            button { "Share" }
        }
        h2 { "Join" }
        form.lines data-request=(json!({ "request": "join" })) {
            label { "Code or invitation" input name="ticket" required; }
            label { "Folder, as an absolute path" input name="folder" placeholder=(proposed) required; }
            button { "Join" }
        }
    })
}

fn card(space: &Space, rate: Rate, safety: Option<&Safety>) -> Markup {
    let is_paused = space.state == SpaceState::Paused;
    let request = json!({ "request": if is_paused { "resume" } else { "pause" }, "space": space.id });

    html! {
        section.card {
            h2 { a href=(format!("#/files/{}", space.id)) { (safe(&space.name)) } }
            p.sentence {
                (show::state(space)) ". " (number(space.files))
                (if space.files == 1 { " file, " } else { " files, " }) (size(space.bytes))
                @if let Some(folder) = &space.folder { ", in " code { (safe(folder)) } }
            }
            @if space.files_wanted > 0 { (progress(space, rate.received)) }
            @if rate.received >= SLOWEST { p.faint { "Receiving " (size(rate.received)) "/s" } }
            @if rate.sent >= SLOWEST { p.faint { "Sending " (size(rate.sent)) "/s" } }
            @if let Some(keeps) = space.keeps {
                p { "Stored for others: " (size(keeps.used)) " of " (size(keeps.room)) ". This device cannot read it." }
            } @else {
                p.sentence { (show::devices(space)) "." }
            }
            @if let Some(safety) = safety { (safe_or_not(safety)) }
            @for problem in &space.problems { p.bad { (safe(&problem.path)) " " (safe(&problem.why)) } }
            @for device in space.devices.iter().take(DEVICES) { p.faint { (self::device(device)) } }
            (button(if is_paused { "Resume" } else { "Pause" }, &request))
        }
    }
}

/// Shows how much has arrived, and how long the rest takes at this many bytes a second.
fn progress(space: &Space, rate: u64) -> Markup {
    // Only the bytes of files that are being fetched are known, so the files may show less.
    let share = |wanted: u64, all: u64| 1000 - (wanted.saturating_mul(1000) / all.max(1)).min(1000);
    let here = share(space.bytes_wanted, space.bytes).min(share(space.files_wanted - 1, space.files));
    html! {
        progress value=(here) max="1000" aria-label="Content that is here" {}
        p.faint {
            (size(space.bytes_wanted)) " still to receive"
            @if rate >= SLOWEST { ", about " (span(Duration::from_secs(space.bytes_wanted.div_ceil(rate)))) }
        }
    }
}

fn safe_or_not(safety: &Safety) -> Markup {
    html! {
        @if safety.files == 0 || safety.unchecked.is_some() {}
        @else if safety.is_safe() { p.good { "Safe: everything is also on another device." } }
        @else { p.bad {
            "A version of " (count(safety.only_here, "file", "files")) " may be only on this device"
            @if let Some(path) = safety.examples.first() { ", such as " code { (safe(path)) } } "."
        } }
    }
}

fn device(device: &DeviceHolding) -> Markup {
    let who = show::called(device.name.as_deref(), &device.node);
    html! { (who) " " (show::holding(device, now_ms())) }
}

async fn spaces(node: &Shared) -> Result<Markup, Problem> {
    let status = status(node).await?;
    Ok(html! {
        h1 { "Files" }
        @for space in &status.spaces {
            section.card {
                h2 { a href=(format!("#/files/{}", space.id)) { (safe(&space.name)) } }
                p { (count(space.files, "file", "files")) ", " (size(space.bytes)) }
            }
        }
    })
}

async fn files(node: &Shared, space: String, dir: &str) -> Result<Markup, Problem> {
    let request = Request::List { space: Some(space.clone()), prefix: dir.to_owned() };
    let Reply::Entries { entries } = node.ask(request).await? else { return Ok(html! {}) };
    let path = Some(dir.to_owned()).filter(|dir| !dir.is_empty());
    let request = Request::Log { space: Some(space.clone()), path, limit: CHANGES };
    let Reply::Log { entries: changes } = node.ask(request).await? else { return Ok(html! {}) };
    let below = |entry: &&Entry| {
        let rest = if dir.is_empty() { Some(entry.path.as_str()) } else { entry.path.strip_prefix(dir) };
        let rest = rest.map(|rest| rest.trim_start_matches('/'));
        rest.is_some_and(|rest| !rest.is_empty() && !rest.contains('/'))
    };
    let at = |path: &str| format!("#/files/{space}/{}", encoded(path));
    let want = |entry: &Entry| json!({ "request": "want", "space": space, "paths": [entry.path] });
    Ok(html! {
        h1 { (trail(node, &space, dir).await?) }
        table {
            tr { th { "Name" } th.number { "Size" } th.wide { "Changed" } th { "State" } }
            @for entry in entries.iter().filter(below) {
                tr {
                    td {
                        @if entry.kind == "directory" { a href=(at(&entry.path)) { (name(&entry.path)) "/" } }
                        @else { a href=(format!("#/versions/{space}/{}", encoded(&entry.path))) { (name(&entry.path)) } }
                    }
                    td.number { @if entry.kind == "file" { (size(entry.size)) } }
                    td.wide { (when(entry.changed_unix_ms, now_ms())) }
                    td {
                        @if entry.conflict { a.bad href="#/decide" { "conflict" } }
                        @else if entry.pending { span.faint { "on its way" } }
                        @else if entry.elsewhere { (button("Fetch it", &want(entry))) }
                        @else { "here" }
                    }
                }
            }
        }
        h2 { "Last changes" }
        table {
            tr { th { "When" } th { "What" } th.wide { "By" } }
            @for change in &changes {
                tr {
                    td.time { (when(change.unix_ms, now_ms())) }
                    td.long {
                        (change.what) " "
                        a href=(format!("#/versions/{space}/{}", encoded(&change.path))) { (safe(&change.path)) }
                    }
                    td.wide { (show::called(change.by.as_deref(), &change.author)) }
                }
            }
        }
    })
}

/// Returns a path with links to its directories.
async fn trail(node: &Shared, space: &str, path: &str) -> Result<Markup, Problem> {
    let status = status(node).await?;
    let called = status.spaces.iter().find(|one| one.id == space).map_or(space, |one| &one.name);
    let above = path.match_indices('/').map(|(slash, _)| &path[..slash]);
    Ok(html! {
        a href=(format!("#/files/{space}")) { (safe(called)) }
        @for dir in above { " / " a href=(format!("#/files/{space}/{}", encoded(dir))) { (name(dir)) } }
        @if !path.is_empty() { " / " (name(path)) }
    })
}

/// Returns the last part of a path.
fn name(path: &str) -> String {
    safe(path.rsplit('/').next().unwrap_or(path))
}

async fn versions(node: &Shared, space: String, path: String) -> Result<Markup, Problem> {
    let request = Request::Log { space: Some(space.clone()), path: Some(path.clone()), limit: VERSIONS };
    let Reply::Log { entries } = node.ask(request).await? else { return Ok(html! {}) };
    let back = |entry: &LogEntry| {
        let request = json!({ "request": "restore", "space": space, "path": path, "version": entry.id });
        button("Restore this version", &request)
    };
    Ok(html! {
        h1 { (trail(node, &space, &path).await?) }
        table {
            tr { th { "When" } th { "What" } th.wide { "By" } th {} }
            @for (place, entry) in entries.iter().enumerate() {
                tr {
                    td { (when(entry.unix_ms, now_ms())) }
                    td { (entry.what) }
                    td.wide { (show::called(entry.by.as_deref(), &entry.author)) }
                    td { @if place == 0 { "present version" } @else if entry.what != "deleted" { (back(entry)) } }
                }
            }
        }
    })
}

async fn devices(node: &Shared) -> Result<Markup, Problem> {
    let status = status(node).await?;
    let mut parts = Vec::new();
    for space in &status.spaces {
        let named = || Some(space.id.clone());
        let Ok(Reply::Members { members }) = node.ask(Request::Who { space: named() }).await else {
            continue;
        };
        let invitations = match node.ask(Request::Invitations { space: named() }).await {
            Ok(Reply::Invitations { invitations }) => invitations,
            _ => Vec::new(),
        };
        parts.push(self::members(space, &members, &invitations));
    }
    Ok(html! {
        h1 { "Devices" }
        p.faint { "The ID of this one is " code { (status.node) } "." }
        @for part in parts { (part) }
    })
}

fn members(space: &Space, members: &[Member], invitations: &[Invitation]) -> Markup {
    let revoke = |member: &Member| json!({ "request": "revoke", "space": space.id, "node": member.node });
    let withdraw = |invitation: &Invitation| json!({ "request": "withdraw", "code": invitation.code });
    let name = |member: &Member| show::called(member.called.as_deref(), &member.node);
    let invite = json!({ "request": "invite", "space": space.id, "expires_s": 86_400 });
    let keeper = json!({ "request": "invite-keeper", "space": space.id, "expires_s": 86_400 });
    html! {
        section.card {
            h2 { (safe(&space.name)) }
            table {
                tr { th { "Device" } th { "State" } th {} }
                @for member in members {
                    tr {
                        td {
                            (name(member)) @if member.me { " (this one)" }
                            br; span.faint { "may " (rights(&member.access)) }
                            @if let Some(warning) = &member.warning { br; span.bad { (safe(warning)) } }
                        }
                        td { (holds(member)) }
                        td { @if !member.me && space.access == "manage" {
                            (careful("Remove", &format!("Take all rights from {}?", name(member)), &revoke(member)))
                        } }
                    }
                }
            }
            @if space.access == "manage" {
                @for invitation in invitations { div {
                    "The code " code { (invitation.code) } " invites a device that may "
                    (rights(&invitation.access)) ". It ends "
                    (when(invitation.expires_unix_ms + ROUNDING_MS, now_ms())) ". "
                    (button("Withdraw", &withdraw(invitation)))
                } }
                form.lines data-request=(invite) {
                    label { "Invite a device that may" select name="access" {
                        @for access in ["write", "read", "manage"] { option value=(access) { (rights(access)) } }
                    } }
                    button { "Invite" }
                }
                div { "A keeper stores everything and cannot read it: " (button("Invite a keeper", &keeper)) }
            }
        }
    }
}

fn rights(access: &str) -> &str {
    match access {
        "read" => "read",
        "write" => "read and write",
        "manage" => "read, write and invite others",
        "relay" => "store it, but not read it",
        "none" => "no longer read it, since its access has ended",
        other => other,
    }
}

fn holds(member: &Member) -> String {
    match &member.has {
        // A recovery key is on paper, so it has no files.
        _ if member.called.as_deref() == Some(RECOVERY_KEY) => "on paper".to_owned(),
        _ if member.access == "relay" && member.connected => "connected".to_owned(),
        Some(has) => show::holding(has, now_ms()),
        None => String::new(),
    }
}

async fn health(node: &Shared) -> Result<Markup, Problem> {
    let Reply::Health(Health { connected, devices, indicators, hours, .. }) =
        node.ask(Request::Health).await?
    else {
        return Ok(html! {});
    };
    let most = |values: &[Option<u64>]| values.iter().flatten().copied().max().unwrap_or(0);
    let reached: Vec<Option<u64>> = hours.iter().map(|hour| Some(hour.connected)).collect();
    let past =
        |name: &str| -> Vec<_> { hours.iter().map(|hour| hour.indicators.get(name).copied()).collect() };
    let span = hours.first().map(|hour| when(hour.unix_ms, now_ms())).unwrap_or_default();
    Ok(html! {
        h1 { "Health" }
        p { (connected) " of " (count(devices, "other device is", "other devices are")) " connected." }
        table {
            tr { th { "What" } th.number { "Now" } th.number { "Target" } }
            @for one in &indicators {
                tr {
                    td { (one.text) }
                    td.number.bad[!one.is_met] { @match one.value { Some(value) => (show::indicated(one, value)), None => "–" } }
                    td.number { (show::indicated(one, one.target)) }
                }
            }
        }
        h2 { "Devices that were connected, since " (span) }
        (charts::line("Connected devices by the hour", &reached, devices.max(most(&reached))))
        @for one in &indicators {
            @let values = past(&one.name);
            @if most(&values) > 0 {
                h2 { (one.text) " " span.faint { "(up to " (show::indicated(one, most(&values))) ")" } }
                (charts::line(&one.text, &values, most(&values)))
            }
        }
        (logs(node).await?)
    })
}

/// Returns the newest log lines of this device and of others that it may ask.
async fn logs(node: &Shared) -> Result<Markup, Problem> {
    let request = Request::Logs { all: true, device: None, since_s: None, level: None };
    let Reply::Logs(logs) = node.ask(request).await? else { return Ok(html! {}) };
    Ok(html! {
        h2 { "Logs" }
        table {
            tr { th { "When" } th { "Device" } th { "What" } }
            @for line in logs.lines.iter().rev().take(LINES) {
                tr {
                    td.time { (when(line.unix_ms, now_ms())) }
                    td { (show::called(line.called.as_deref(), &line.device)) }
                    td.long.bad[line.level == "error"] { (safe(&line.text)) }
                }
            }
        }
    })
}

async fn network(node: &Shared) -> Result<Markup, Problem> {
    let Reply::Net(net) = node.ask(Request::Net).await? else { return Ok(html! {}) };
    let Net { reachable, addresses, sessions, relays, hubs, role, .. } = *net;
    Ok(html! {
        h1 { "Network" }
        p {
            @if reachable { "Any device can reach this one." }
            @else { "Only devices that this one has contacted can reach it." }
        }
        @if role != "member" { p { "This device is a hub: it helps others to connect, and relays if there is no direct path." } }
        h2 { "Connections" }
        table {
            tr { th { "Device" } th { "Path" } th.number { "Round trip" } th.number.wide { "Lost" } }
            @for session in &sessions { @for path in session.paths.iter().filter(|path| path.in_use) {
                tr {
                    td { (show::called(session.name.as_deref(), &session.node)) }
                    td { @if path.relay.is_some() { "over a relay" } @else { "directly, " (path.address) } }
                    td.number { (path.rtt_us / 1000) " ms" }
                    td.number.wide { (path.loss_permille / 10) " %" }
                }
            } }
        }
        @if !hubs.is_empty() {
            h2 { "Hubs" }
            ul { @for hub in &hubs {
                li { (show::called(hub.name.as_deref(), &hub.node)) @if !hub.connected { " (not connected)" } }
            } }
        }
        @if !relays.is_empty() {
            h2 { "Relays" }
            ul { @for relay in &relays { li { (relay.address) ", " (relay.transport) ", " (relay.state) } } }
        }
        h2 { "Addresses of this device" }
        ul { @for address in &addresses { li { (address) } } }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_reads_back_equal_from_a_url() {
        for path in ["a/b c", "50 %/ä", "#?&<img>", "%41"] {
            assert_eq!(decoded(&encoded(path)), path);
        }
        assert_eq!(decoded("%zz%4"), "%zz%4");
    }
}
