//! The first page: is everything safe, what is moving, and does anything need the user?

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use cs_proto::api::{
    Call, Condition, ConditionKind, Conditions, Entry, Problem, Reply, Request, Response, Safety, Space,
    SpaceState,
};
use maud::{Html, html};
use serde_json::json;

use crate::text::show;
use crate::text::words::{self, number, safe, size, span};
use crate::web::pages::rates::Rate;
use crate::web::pages::{decisions, notices, safety, start};
use crate::web::route::Route;
use crate::web::widgets::{Tone, actions_heading, ago, button, counted, icon, mark, prose, state};
use crate::web::{Shared, lock};

/// Most devices in the overview. Those that need help or lack something are first.
const DEVICES: usize = 30;

/// Lowest speed that is shown, in bytes per second. Routine messages stay below it.
const SLOWEST: u64 = 2000;

/// The row of a space.
struct Folder<'a> {
    space: &'a Space,
    rate: Rate,
    safety: Option<Safety>,
    arriving: Vec<Entry>,
}

/// The row of a device or keeper, with the sums of all spaces that it shares with this one.
#[derive(Default)]
struct Device {
    name: String,
    is_keeper: bool,
    spaces: Vec<String>,
    is_connected: bool,
    lacks_something: bool,
    /// What a person must fix there.
    trouble: Option<String>,
    files: u64,
    known: u64,
    seen_unix_ms: Option<u64>,
    rate: Rate,
}

pub(super) async fn page(node: &Shared) -> Result<Html, Problem> {
    let Conditions { status, conditions, .. } = node.line().conditions().await?;
    let notices = html! {
        @for join in &status.joining { p.card.sentence { "joining: " (prose(join)) } }
        @for notice in notices::all(node, &conditions).await { (notice) }
    };
    if status.spaces.is_empty() {
        return Ok(html! { (start::welcome()) (notices) });
    }
    let mut folders = Vec::new();
    for space in &status.spaces {
        let rate =
            lock(&node.caches.rates).look(Instant::now(), &space.id, space.bytes_received, space.bytes_sent);
        let arriving = match node.ask(Request::Arriving { space: Some(space.id.clone()) }).await {
            Ok(Reply::Entries { entries }) => entries,
            _ => Vec::new(),
        };
        folders.push(Folder { space, rate, safety: safety::of_space(node, space).await, arriving });
    }
    let missed = match node.ask(Request::Health).await? {
        Reply::Health(health) => {
            // The headline has the things that need the user.
            health.indicators.iter().filter(|it| !it.is_met && it.name != "needs-you").count() as u64
        }
        _ => 0,
    };
    let devices = devices(node, &folders).await;
    let (tone, headline, advice) = verdict(&folders, &conditions);
    Ok(html! {
        div class=(format!("verdict {}", tone.names().0)) {
            (icon(tone.names().1))
            div {
                h1 { (headline) }
                p {
                    (advice)
                    @if missed > 0 {
                        " " a href="#/health" {
                            (counted(missed, "health target is", "health targets are")) " missed."
                        }
                    }
                }
            }
        }
        div { (notices) (super::autostart::notice(node).await) }
        div.heading {
            h2 { "Folders" }
            a.button href="#/join" { "Join a folder" }
            a.button.primary href="#/share" { "Share a folder" }
        }
        table.card.rows {
            (head("Folder", html! { th { "Copies" } (actions_heading()) }))
            tbody { @for folder in &folders { (folder_row(folder, &conditions)) } }
        }
        div.heading { h2 { "Devices" } a.button href="#/devices" { "Add a device" } }
        @if devices.is_empty() { p.card.faint { "No other device has joined yet." } }
        @else {
            table.card.rows {
                (head("Device", html! { th colspan="2" { "Shares" } }))
                tbody { @for (id, device) in devices.iter().take(DEVICES) { (device_row(id, device)) } }
            }
        }
        @if devices.len() > DEVICES { p { a href="#/devices" { "All " (devices.len()) " devices" } } }
    })
}

fn head(first: &str, last: Html) -> Html {
    html! {
        thead {
            tr { th { (first) } th { "State" } th { "Progress" } th { "Rate" } th { "Last contact" } (last) }
        }
    }
}

/// Returns the most urgent fact about all spaces, and what follows from it.
fn verdict(folders: &[Folder<'_>], conditions: &[Condition]) -> (Tone, String, Html) {
    let sum = |of: fn(&Folder<'_>) -> u64| folders.iter().map(of).sum::<u64>();
    let waits = decisions::waiting(conditions);
    let needs_you_here =
        conditions.iter().any(|it| it.needs_you() && it.kind != ConditionKind::DeviceTrouble);
    let stuck = folders.iter().flat_map(|it| &it.space.devices).find(|device| device.needs_help);
    let paused = sum(|it| u64::from(it.space.state == SpaceState::Paused));
    let only_here = sum(|it| it.safety.as_ref().map_or(0, |it| it.only_here + it.unaccounted));
    let unchecked =
        sum(|it| it.safety.as_ref().map_or(it.space.keeps.is_none(), |it| it.unchecked.is_some()).into());
    let wanted = sum(|it| it.space.files_wanted);
    let unkept = sum(|it| it.safety.as_ref().map_or(0, Safety::lacking_in_backup));
    let without_backup = conditions.iter().filter(|it| it.kind == ConditionKind::NoBackup).count() as u64;
    if needs_you_here {
        let advice = html! { a href="#/decide" { "See what waits for you." } };
        (Tone::Bad, counted(waits, "thing needs you", "things need you"), advice)
    } else if let Some(device) = stuck {
        let name = words::called(device.name.as_deref(), &device.node);
        (Tone::Bad, format!("{name} does not sync"), html! { "Open cosync there to see what it needs." })
    } else if paused > 0 {
        (
            Tone::Quiet,
            counted(paused, "folder is paused", "folders are paused"),
            html! { "Changes wait until you resume." },
        )
    } else if only_here > 0 {
        let advice = html! {
            "Connect " a href="#/devices" { "another device" } ", or " a href="#/backup" { "add a backup" }
            "."
        };
        (Tone::Warn, counted(only_here, "file has", "files have") + " no other copy yet", advice)
    } else if unchecked > 0 {
        (
            Tone::Busy,
            counted(unchecked, "folder is", "folders are") + " being checked",
            html! { "It may have new files." },
        )
    } else if wanted > 0 {
        (
            Tone::Busy,
            counted(wanted, "file is on its way", "files are on their way"),
            html! { "Each of your files has another copy." },
        )
    } else if unkept > 0 {
        let advice = html! { "Each has a second copy. " a href="#/backup" { "See what the backup lacks." } };
        (Tone::Warn, counted(unkept, "file is", "files are") + " not backed up yet", advice)
    } else if without_backup > 0 {
        let advice = html! { "Each file has a second copy. " a href="#/backup" { "Add a backup." } };
        (Tone::Warn, counted(without_backup, "folder has", "folders have") + " no backup", advice)
    } else if folders.iter().all(|it| it.space.keeps.is_some()) {
        (Tone::Good, "This device stores backups".to_owned(), html! { "It cannot read them." })
    } else {
        (
            Tone::Good,
            "Everything is safe".to_owned(),
            html! { "Each file is also on another device or on keepers." },
        )
    }
}

fn folder_row(Folder { space, rate, safety, arriving }: &Folder<'_>, conditions: &[Condition]) -> Html {
    let is_paused = space.state == SpaceState::Paused;
    let request = json!({ "request": if is_paused { "resume" } else { "pause" }, "space": space.id });
    let tone = match space.state {
        SpaceState::UpToDate if show::is_held(space, conditions) => Tone::Warn,
        SpaceState::UpToDate => Tone::Good,
        SpaceState::Scanning | SpaceState::Syncing => Tone::Busy,
        SpaceState::Alone | SpaceState::Paused => Tone::Quiet,
        SpaceState::Stopped => Tone::Bad,
    };
    let keepers = safety.iter().flat_map(|it| &it.keepers).map(|it| (it.connected, it.seen_unix_ms));
    let others = space.devices.iter().map(|it| (it.connected, it.seen_unix_ms)).chain(keepers);
    let (is_connected, seen_unix_ms) = others.max().unwrap_or_default();
    html! {
        tr data-key=(space.id) {
            td.name {
                (icon("folder"))
                div {
                    a href=(Route::new(if space.keeps.is_some() { "options" } else { "files" }, &space.id, "")) {
                        (safe(&space.name))
                    }
                    @if let Some(folder) = &space.folder { small.path title=(safe(folder)) { (shortened(folder)) } }
                }
            }
            td {
                @if space.conflicts == 0 || space.state != SpaceState::UpToDate {
                    div { (state(tone, &show::state(space, conditions))) }
                }
                @if space.conflicts > 0 {
                    a href="#/decide" { (state(Tone::Bad, &counted(space.conflicts, "conflict", "conflicts"))) }
                }
            }
            td {
                (progress(space, rate.received))
                @for file in arriving.iter().take(1) { small.path { (safe(&file.path)) } }
            }
            td { (speed(*rate)) }
            td { (contact(is_connected || space.connected > 0, seen_unix_ms)) }
            td {
                @if space.keeps.is_some() {
                    span.faint { "A backup" }
                } @else if safety.as_ref().is_some_and(|it| (1..=space.conflicts).contains(&(it.only_here + it.unaccounted))) {
                    // The side that is not in the folder may be only on the device that wrote it.
                    a.bare href="#/decide" { (mark(Tone::Warn, "Undecided")) }
                } @else {
                    a.bare href="#/backup" { (safety::verdict(safety.as_ref())) }
                }
            }
            td.end { (button(if is_paused { "Resume" } else { "Pause" }, &request)) }
        }
    }
}

/// Writes the home directory as `~`.
fn shortened(folder: &str) -> String {
    let inside = etcetera::home_dir().ok().and_then(|home| Path::new(folder).strip_prefix(home).ok());
    safe(&inside.map_or_else(|| folder.into(), |inside| Path::new("~").join(inside)).to_string_lossy())
}

/// Shows how much has arrived, and how long the rest takes at this many bytes a second.
fn progress(space: &Space, rate: u64) -> Html {
    // `bytes_wanted` covers only files that are being fetched. So the share of files that have
    // arrived is used if it is lower.
    let share = |wanted: u64, all: u64| 1000 - (wanted.saturating_mul(1000) / all.max(1)).min(1000);
    let here =
        share(space.bytes_wanted, space.bytes).min(share(space.files_wanted.saturating_sub(1), space.files));
    html! {
        @if let Some(keeps) = space.keeps {
            (bar(keeps.used, keeps.room, "Disk space that is used"))
            small { (size(keeps.used)) " of " (size(keeps.room)) }
        } @else if space.files_wanted > 0 {
            (bar(here.min(999), 1000, "Content that is here"))
            small {
                (size(space.bytes_wanted)) " left"
                @if rate >= SLOWEST {
                    ", " (span(Duration::from_secs(space.bytes_wanted.div_ceil(rate))))
                }
            }
        } @else {
            (bar(1, 1, "Content that is here"))
            small { (counted(space.files, "file", "files")) ", " (size(space.bytes)) }
        }
    }
}

/// Sums up the devices and keepers of all spaces.
async fn devices(node: &Shared, folders: &[Folder<'_>]) -> Vec<(String, Device)> {
    let mut all: BTreeMap<String, Device> = BTreeMap::new();
    for Folder { space, safety, .. } in folders {
        let keepers =
            safety.iter().flat_map(|safety| safety.keepers.iter().map(move |keeper| (safety, keeper)));
        let keepers = keepers.map(|(safety, it)| {
            let trouble =
                [(it.distrusted, "fails checks"), (it.full, "full")].into_iter().find(|(is, _)| *is);
            let (files, known, trouble) =
                (safety.files_kept, safety.files, trouble.map(|(_, why)| why.to_owned()));
            let row = Device {
                is_keeper: true,
                lacks_something: files < known,
                trouble,
                files,
                known,
                ..Device::default()
            };
            (&it.node, &it.name, it.connected, it.seen_unix_ms, row)
        });
        let devices = space.devices.iter().map(|it| {
            let (files, known) = (it.files.unwrap_or(0), it.known.unwrap_or(0).max(space.files));
            let trouble = it.trouble.clone().filter(|_| it.needs_help || it.holds_deletions);
            let row = Device { lacks_something: !it.complete, trouble, files, known, ..Device::default() };
            (&it.node, &it.name, it.connected || it.through_others, it.seen_unix_ms, row)
        });
        for (id, name, is_connected, seen_unix_ms, row) in devices.chain(keepers) {
            let sum = all.entry(id.clone()).or_default();
            (sum.name, sum.is_keeper) = (words::called(name.as_deref(), id), row.is_keeper);
            sum.spaces.push(safe(&space.name));
            sum.is_connected |= is_connected;
            sum.lacks_something |= row.lacks_something;
            sum.trouble = sum.trouble.take().or(row.trouble);
            (sum.files, sum.known) = (sum.files + row.files, sum.known + row.known);
            sum.seen_unix_ms = sum.seen_unix_ms.max(seen_unix_ms);
        }
    }
    if let Ok(Response::Traffic { devices }) = node.call(Call::Traffic).await {
        for it in devices {
            let look = || lock(&node.caches.rates).look(Instant::now(), &it.node, it.received, it.sent);
            all.entry(it.node.clone()).and_modify(|device| device.rate = look());
        }
    }
    let mut all = Vec::from_iter(all);
    if all.len() > DEVICES {
        all.sort_by_key(|(_, it)| (it.trouble.is_none(), !it.lacks_something));
    }
    let shown = all.len().min(DEVICES);
    all[..shown].sort_by_cached_key(|(_, it)| it.name.to_lowercase());
    all
}

fn device_row(id: &str, device: &Device) -> Html {
    let (tone, text) = match device {
        Device { trouble: Some(why), .. } => (Tone::Bad, safe(why)),
        Device { is_connected: false, .. } => (Tone::Quiet, "not connected".to_owned()),
        Device { lacks_something: true, .. } if device.rate.sent >= SLOWEST => {
            (Tone::Busy, "receiving".to_owned())
        }
        Device { lacks_something: true, .. } => (Tone::Busy, "connected".to_owned()),
        _ => (Tone::Good, "up to date".to_owned()),
    };
    let Device { files, known, lacks_something, .. } = *device;
    html! {
        tr data-key=(id) {
            td.name {
                (icon(if device.is_keeper { "keeper" } else { "device" }))
                div {
                    a href=(Route::new("devices", id, "")) { (device.name) }
                    @if device.is_keeper { small { "Keeper" } }
                }
            }
            td { (state(tone, &text)) }
            td {
                (bar(if lacks_something { files } else { known.max(1) }, known, "Files that it has"))
                small {
                    @if !lacks_something { "Has everything" }
                    @else if files < known {
                        "Has " (number(files)) " of " (counted(known, "file", "files"))
                    }
                    @else { "Lacks the newest changes" }
                }
            }
            td { (speed(device.rate)) }
            td { (contact(device.is_connected, device.seen_unix_ms)) }
            td.faint.wide colspan="2" { (device.spaces.join(", ")) }
        }
    }
}

fn bar(part: u64, whole: u64, label: &str) -> Html {
    html! { progress.full[part >= whole.max(1)] value=(part) max=(whole.max(1)) aria-label=(label) {} }
}

fn speed(rate: Rate) -> Html {
    let ways = [("down", "Receiving ", rate.received), ("up", "Sending ", rate.sent)];
    html! {
        @for (name, verb, rate) in ways.iter().filter(|(.., rate)| *rate >= SLOWEST) {
            span.speed { (icon(name)) span.unseen { (verb) } (size(*rate)) "/s" }
        }
        @if rate.received.max(rate.sent) < SLOWEST { span.faint.wide { "Idle" } }
    }
}

fn contact(is_connected: bool, seen_unix_ms: Option<u64>) -> Html {
    let time = if is_connected { "now".to_owned() } else { seen_unix_ms.map_or("never".to_owned(), ago) };
    html! { span.narrow.faint { "Last contact: " } (time) }
}

#[cfg(test)]
mod tests {
    use cs_proto::build;

    use super::*;

    #[test]
    fn everything_is_safe_only_if_nothing_is_wrong() {
        let well = json!({
            "id": "x", "name": "notes", "folder": null, "access": "write", "state": "up-to-date", "files": 1,
            "bytes": 1, "documents": 0, "conflicts": 0, "held_deletions": 0, "files_wanted": 0,
            "bytes_wanted": 0, "bytes_received": 0, "bytes_sent": 0, "operations": 1, "connected": 0,
            "in_sync_with": 0, "problems": []
        });
        let said = |field: &str, value: serde_json::Value, only_here: Option<u64>| {
            let mut space = well.clone();
            space[field] = value;
            let space: Space = serde_json::from_value(space).expect("a space as the node reports it");
            let safety = only_here.map(|only_here| build!(Safety { only_here }));
            verdict(
                &[Folder { space: &space, rate: Rate::default(), safety, arriving: Vec::new() }],
                &Condition::shown_by(&space),
            )
            .1
        };
        let full = json!([{ "node": "abc", "name": "nas", "connected": true, "complete": false, "needs_help": true }]);
        assert_eq!(said("files", json!(1), Some(0)), "Everything is safe");
        assert_eq!(said("conflicts", json!(2), Some(1)), "2 things need you");
        assert_eq!(said("devices", full, Some(1)), "nas does not sync");
        assert_eq!(said("state", json!("paused"), Some(1)), "1 folder is paused");
        assert_eq!(said("files", json!(1), Some(1)), "1 file has no other copy yet");
        assert_eq!(said("files", json!(1), None), "1 folder is being checked");
        assert_eq!(said("files_wanted", json!(3), Some(0)), "3 files are on their way");
        let (space, safety) =
            (&serde_json::from_value(well.clone()).unwrap(), Some(build!(Safety { not_backed_up: Some(2) })));
        let behind = Folder { space, rate: Rate::default(), safety, arriving: Vec::new() };
        assert_eq!(verdict(&[behind], &[]).1, "2 files are not backed up yet");
    }
}
