//! The page of health: the indicators with their targets, their last week, and the logs.

use cs_proto::api::{Health, HealthHour, Level, Problem, Reply, Request};
use maud::{Html, html};

use crate::text::show;
use crate::text::words::{self, count, now_ms, number, safe, when};
use crate::web::Shared;
use crate::web::pages::charts;
use crate::web::widgets::{self, Tone, prose, state};

const HOUR_MS: u64 = 60 * 60 * 1000;

/// Most hours in a chart.
const HOURS: u64 = 7 * 24;

/// Most lines of the log.
const LINES: usize = 50;

pub(super) async fn page(node: &Shared) -> Result<Html, Problem> {
    let Reply::Health(Health { connected, devices, indicators, hours, .. }) =
        node.ask(Request::Health).await?
    else {
        return Ok(html! {});
    };
    Ok(html! {
        h1 { "Health" }
        (tabs("health"))
        p { (connected) " of " (count(devices, "other device is", "other devices are")) " connected." }
        (findings(node).await?)
        table.card {
            tr { th { "What" } th.number { "Now" } th.number { "Target" } }
            @for one in &indicators {
                tr {
                    td { (one.text) }
                    td.number.bad[!one.is_met] {
                        @match one.value { Some(value) => (show::indicated(one, value)), None => "–" }
                    }
                    td.number { (show::indicated(one, one.target)) }
                }
            }
        }
        h2 { "The last week" }
        @if hours.len() < 2 { p.faint { "Charts appear when cosync has run for two hours." } }
        @else {
            (chart("Connected devices", &hours, |hour| Some(hour.connected), devices, number))
            @for one in &indicators {
                @let value = |hour: &HealthHour| hour.indicators.get(&one.name).copied();
                @if hours.iter().any(|hour| value(hour) > Some(0)) {
                    (chart(&one.text, &hours, value, one.target, |value| show::indicated(one, value)))
                }
            }
        }
        (logs(node).await?)
    })
}

/// Returns the links between this page and that of the network.
pub(super) fn tabs(shown: &str) -> Html {
    let link = |text, page: &str| (text, format!("#/{page}"), page == shown);
    widgets::tabs("Health", &[link("Sync", "health"), link("Network", "network")])
}

fn title(subject: &str) -> String {
    match subject {
        "net" => "Network".to_owned(),
        "dht" => "Finding devices".to_owned(),
        name => safe(name),
    }
}

/// Shows the problems that `cosync doctor` finds, with its advice.
async fn findings(node: &Shared) -> Result<Html, Problem> {
    let Reply::Findings { findings } = node.ask(Request::Doctor { subject: None }).await? else {
        return Ok(html! {});
    };
    Ok(html! {
        @for one in findings.iter().filter(|it| it.level != Level::Fine).take(LINES) {
            div.card {
                (state(if one.level == Level::Problem { Tone::Bad } else { Tone::Warn }, &title(&one.subject)))
                p { (prose(&one.finding)) }
                @if let Some(advice) = &one.advice { p.faint { (prose(advice)) } }
            }
        }
    })
}

/// Draws one value of each hour, and its target. Hours in which the node did not run leave a gap.
fn chart(
    title: &str,
    hours: &[HealthHour],
    value: impl Fn(&HealthHour) -> Option<u64>,
    target: u64,
    unit: impl Fn(u64) -> String,
) -> Html {
    let numbers = || hours.iter().map(|hour| hour.unix_ms / HOUR_MS);
    let last = numbers().max().unwrap_or(0);
    let first = numbers().min().unwrap_or(0).max(last.saturating_sub(HOURS));
    let at = |number| hours.iter().find(|hour| hour.unix_ms / HOUR_MS == number).and_then(&value);
    let values: Vec<Option<u64>> = (first..=last).map(at).collect();
    let most = values.iter().flatten().copied().max().unwrap_or(0);
    html! {
        figure {
            figcaption {
                (title) " " span.faint { "up to " (unit(most)) "; the dashed line is " (unit(target)) }
            }
            (charts::line(title, &values, target))
            div.axis.faint {
                span { (when(first * HOUR_MS, now_ms())) } span { (when(last * HOUR_MS, now_ms())) }
            }
        }
    }
}

/// Returns the newest log lines of this device, and of the devices whose logs it may read.
async fn logs(node: &Shared) -> Result<Html, Problem> {
    let request = Request::Logs { all: true, device: None, since_s: None, level: None };
    let Reply::Logs(logs) = node.ask(request).await? else { return Ok(html! {}) };
    Ok(html! {
        h2 { "Logs" }
        table.card {
            tr { th { "When" } th { "Device" } th { "What" } }
            @for line in logs.lines.iter().rev().take(LINES) {
                tr {
                    td.time { (when(line.unix_ms, now_ms())) }
                    td { (words::called(line.called.as_deref(), &line.device)) }
                    td.long.bad[line.level == "error"] { (safe(&line.text)) }
                }
            }
        }
    })
}
