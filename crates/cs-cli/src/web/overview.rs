//! The first page: is everything safe, what is moving, and does anything need the user?

use std::time::{Duration, Instant};

use cs_proto::api::{DeviceHolding, Entry, Offer, Problem, Reply, Request, Safety, Space, SpaceState};
use maud::{Markup, html};
use serde_json::json;

use crate::client::Line;
use crate::web::pages::{button, status};
use crate::web::rates::Rate;
use crate::web::{Shared, lock};
use crate::words::{count, now_ms, number, safe, size, span};
use crate::{offers, proposal, show};

/// Most devices of a space in the overview. Those that lack something are first.
const DEVICES: usize = 10;

/// Lowest speed that is shown, in bytes per second. Routine messages stay below it.
const SLOWEST: u64 = 1000;

/// What is shown of a space.
struct Card<'a> {
    space: &'a Space,
    rate: Rate,
    /// `None` on a keeper.
    safety: Option<Safety>,
    arriving: Vec<Entry>,
}

pub(crate) async fn page(node: &Shared) -> Result<Markup, Problem> {
    let status = status(node).await?;
    let mut cards = Vec::new();
    for space in &status.spaces {
        let named = || Some(space.id.clone());
        let safety = match node.ask(Request::Safe { space: named(), path: None }).await {
            Ok(Reply::Safe(safety)) if space.keeps.is_none() => Some(safety),
            _ => None,
        };
        let arriving = match node.ask(Request::Arriving { space: named() }).await {
            Ok(Reply::Entries { entries }) => entries,
            _ => Vec::new(),
        };
        cards.push(Card { space, rate: lock(&node.rates).look(Instant::now(), space), safety, arriving });
    }
    let missed = match node.ask(Request::Health).await? {
        Reply::Health(health) => health.indicators.iter().filter(|indicator| !indicator.is_met).count(),
        _ => 0,
    };
    let offered = offers::list(&Line::Socket(node.socket.clone())).await.unwrap_or_default().received;
    let proposed =
        etcetera::home_dir().map_or_else(|_| String::new(), |home| format!("{}/notes", home.display()));
    Ok(html! {
        h1 { (headline(&cards, missed as u64)) }
        @for join in &status.joining { p { "Joining: " (safe(join)) } }
        @for one in &offered { (offer(one)) }
        @for one in &cards { (card(one)) }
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

/// Shows the most urgent fact about all spaces. `missed` is the number of missed health targets.
fn headline(cards: &[Card<'_>], missed: u64) -> Markup {
    let sum = |of: fn(&Card<'_>) -> u64| cards.iter().map(of).sum::<u64>();
    let waits =
        sum(|Card { space, .. }| space.conflicts + space.held_deletions + space.problems.len() as u64);
    let stuck = cards.iter().flat_map(|card| &card.space.devices).find(|device| device.needs_help);
    let paused = sum(|card| u64::from(card.space.state == SpaceState::Paused));
    let only_here = sum(|card| card.safety.as_ref().map_or(0, |it| it.only_here + it.unaccounted));
    let unchecked = sum(|card| card.safety.as_ref().is_some_and(|it| it.unchecked.is_some()).into());
    let wanted = sum(|card| card.space.files_wanted);
    html! {
        @if cards.is_empty() { "Nothing is shared yet" }
        @else if waits > 0 { a href="#/decide" { (count(waits, "thing needs you", "things need you")) } }
        @else if let Some(device) = stuck {
            span.bad { (show::called(device.name.as_deref(), &device.node)) " does not sync" }
        }
        @else if paused > 0 { (count(paused, "folder is paused", "folders are paused")) }
        @else if only_here > 0 { (count(only_here, "file has", "files have")) " no other copy yet" }
        @else if unchecked > 0 { (count(unchecked, "folder is", "folders are")) " not checked yet" }
        @else if wanted > 0 { (count(wanted, "file is on its way", "files are on their way")) }
        @else if missed > 0 {
            a href="#/health" { "Your files are safe, but " (count(missed, "target is", "targets are")) " missed" }
        }
        @else { span.good { "All is well" } }
    }
}

fn offer(offer: &Offer) -> Markup {
    let folder = proposal::at_home_for(&offer.name);
    html! {
        section.card data-key=(format!("offer-{}-{}", offer.node, offer.space)) {
            h2 { (safe(&offer.device)) " offers " (safe(&offer.name)) }
            form.lines data-request=(json!({ "request": "join", "ticket": offer.invitation })) {
                label { "Folder, as an absolute path" input name="folder" value=(folder.display()) required; }
                button { "Accept" }
            }
            (button("Decline", &json!({ "request": "withdraw", "code": offer.invitation })))
        }
    }
}

fn card(Card { space, rate, safety, arriving }: &Card<'_>) -> Markup {
    let is_paused = space.state == SpaceState::Paused;
    let request = json!({ "request": if is_paused { "resume" } else { "pause" }, "space": space.id });

    html! {
        section.card data-key=(space.id) {
            h2 { a href=(format!("#/files/{}", space.id)) { (safe(&space.name)) } }
            p.sentence {
                (show::state(space)) ". " (number(space.files))
                (if space.files == 1 { " file, " } else { " files, " }) (size(space.bytes))
                @if let Some(folder) = &space.folder { ", in " code { (safe(folder)) } }
            }
            @if space.files_wanted > 0 { (progress(space, rate.received)) }
            @if !arriving.is_empty() {
                ul.faint { @for file in arriving { li { code { (safe(&file.path)) } ", " (size(file.size)) } } }
            }
            @if rate.received >= SLOWEST { p.faint { "Receiving " (size(rate.received)) "/s" } }
            @if rate.sent >= SLOWEST { p.faint { "Sending " (size(rate.sent)) "/s" } }
            @if let Some(keeps) = space.keeps {
                p { "Stored for others: " (size(keeps.used)) " of " (size(keeps.room)) ". This device cannot read it." }
            } @else {
                p.sentence { (show::devices(space)) "." }
            }
            @if let Some(safety) = safety { (safe_or_not(safety)) }
            @for problem in &space.problems { p.bad { (safe(&problem.path)) " " (safe(&problem.why)) } }
            @for device in space.devices.iter().take(DEVICES) {
                p.faint[!device.needs_help].bad[device.needs_help] { (self::device(device)) }
            }
            (button(if is_paused { "Resume" } else { "Pause" }, &request))
        }
    }
}

/// Shows how much has arrived, and how long the rest takes at this many bytes a second.
fn progress(space: &Space, rate: u64) -> Markup {
    // `bytes_wanted` covers only files that are being fetched. So the share of files that have
    // arrived is used if it is lower.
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
        @if safety.unchecked.is_some() { p.bad { "The folder could not be checked for new files." } }
        @else if safety.files == 0 {}
        @else if safety.is_safe() { p.good { "Safe: everything is also on another device or on keepers." } }
        @else if safety.only_here == 0 {
            p.bad { "No device is known to have " (count(safety.unaccounted, "file", "files")) "." }
        }
        @else { p.bad {
            "A version of " (count(safety.only_here, "file", "files")) " may be only on this device"
            @if let Some(path) = safety.examples.first() { ", such as " code { (safe(path)) } } "."
        } }
        @for why in safety.warning.iter().chain(&safety.no_room) { p.bad { (safe(why)) } }
    }
}

fn device(device: &DeviceHolding) -> Markup {
    let who = show::called(device.name.as_deref(), &device.node);
    html! { (who) " " (show::holding(device, now_ms())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_is_well_only_if_nothing_is_wrong() {
        let well = json!({
            "id": "x", "name": "notes", "folder": null, "access": "write", "state": "up-to-date", "files": 1,
            "bytes": 1, "documents": 0, "conflicts": 0, "held_deletions": 0, "files_wanted": 0,
            "bytes_wanted": 0, "bytes_received": 0, "bytes_sent": 0, "operations": 1, "connected": 0,
            "in_sync_with": 0, "problems": []
        });
        let said = |field: &str, value: serde_json::Value, only_here: u64, missed: u64| {
            let mut space = well.clone();
            space[field] = value;
            let space: Space = serde_json::from_value(space).expect("a space as the node reports it");
            let mut safety = Safety::default();
            safety.only_here = only_here;
            let card =
                Card { space: &space, rate: Rate::default(), safety: Some(safety), arriving: Vec::new() };
            headline(&[card], missed).into_string()
        };
        let full = json!([{ "node": "abc", "name": "nas", "connected": true, "complete": false, "needs_help": true }]);
        let cases = [
            (said("files", json!(1), 0, 0), "All is well"),
            (said("conflicts", json!(2), 1, 1), "2 things need you"),
            (said("devices", full, 1, 1), "does not sync"),
            (said("state", json!("paused"), 1, 1), "1 folder is paused"),
            (said("files", json!(1), 1, 1), "1 file has no other copy"),
            (said("files_wanted", json!(3), 0, 1), "3 files are on their way"),
            (said("files", json!(1), 0, 1), "1 target is missed"),
        ];
        for (headline, expected) in cases {
            assert!(headline.contains(expected), "{headline}");
        }
    }
}
