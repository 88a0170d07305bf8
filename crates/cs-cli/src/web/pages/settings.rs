//! The page of this device's settings: limits, the configuration file, and the signed-in browsers.

use cs_proto::api::{Direction, Limit, Problem, Reply, Request};
use maud::{Html, html};
use serde_json::{Map, Value};

use crate::text::config::{Config, KEYS};
use crate::text::words::{self, size};
use crate::web::form::Form;
use crate::web::widgets::{Tone, button, careful, choice, state};
use crate::web::{Shared, phones};

/// The label of each setting, and an example. The first [`USUAL`] ones are always shown.
const LABELS: [(&str, &str, &str); 18] = [
    ("node.lan", "Find devices on the local network", ""),
    ("node.port-mapping", "Ask the router for a port", ""),
    ("node.compression", "Compress content between devices", ""),
    ("node.old-versions", "Disk space for old versions in each folder", "auto, or 20 GB"),
    ("node.role", "Help other devices to connect", ""),
    ("node.notify-desktop", "Notify me on this desktop when something needs me", ""),
    ("node.notify-url", "Also post notifications to this address", "https://ntfy.example.org/topic"),
    ("node.notify-command", "Also run this command for them", "logger $COSYNC_TEXT"),
    ("node.scan-interval", "Time between full scans of each folder", "auto, or 1h"),
    ("node.scrub-interval", "Time between checks of all files for damage", "auto, 7d, or never"),
    ("node.listen", "Addresses to listen on", "[::]:4040"),
    ("node.external", "Public addresses of this machine", "203.0.113.7"),
    ("node.bootstrap", "Devices to find others through", "ID@HOST:PORT"),
    ("node.relays", "Relays", "ID@HOST:PORT or USER:PASSWORD@HOST:PORT"),
    ("node.relay-command", "Command that prints TURN servers", ""),
    ("node.metrics", "Addresses for the metrics of Prometheus", "127.0.0.1:9464"),
    ("node.internet-bootstrap", "First nodes of the BitTorrent DHT", "HOST:PORT"),
    ("node.stun-servers", "STUN servers", "HOST:PORT"),
];
const USUAL: usize = 8;

const ROLES: [(&str, &str); 4] = [
    ("auto", "those of my folders, if they can reach this one"),
    ("member", "never"),
    ("hub", "all devices"),
    ("bootstrap", "all devices, and introduce new ones"),
];

/// This page works without a node, so that a setting which stops its start can be corrected.
pub(super) async fn page(node: &Shared, sign_in: &str) -> Result<Html, Problem> {
    let config = Config::read(&node.home.config())?;
    Ok(html! {
        h1 { "Settings" }
        (super::autostart::setting(node).await)
        div {
            @if let Ok(Reply::Limits { limits, waits, .. }) = node.ask(Request::Limits).await {
                (self::limits(&limits, waits))
            }
        }
        (file(&config))
        (browsers(node, sign_in))
    })
}

fn limits(limits: &[Limit], waits: bool) -> Html {
    let metered = |word| Form::command("limit metered").with("1", word).says("Saved.");
    html! {
        section.card {
            h2 { "Speed limits" }
            @if limits.is_empty() { p.faint { "There are no limits." } }
            ul.items { @for one in limits { (limit(one)) } }
            form.line data-request=(Form::command("limit").says("The limit is set.")) {
                label { "Limit" (choice("flag", &[("up", "sending"), ("down", "receiving")], "up")) }
                label { "To this rate" input name="1" placeholder="2 MB/s" required; }
                label { "At these times" input name="2" placeholder="always, or 8:00-18:00"; }
                button { "Set limit" }
            }
            details open[waits] {
                summary { "Metered networks" }
                @if waits { p { "This network is metered, so content waits." } }
                div.buttons.start {
                    (button("Wait on metered networks", &metered("on")))
                    (button("Use them like others", &metered("off")))
                }
            }
        }
    }
}

fn limit(limit: &Limit) -> Html {
    let (word, verb) =
        if limit.direction == Direction::Up { ("up", "sending") } else { ("down", "receiving") };
    let remove =
        Form::command("limit").with("flag", word).with("--device", limit.device.as_deref()).with("1", "none");
    html! {
        li {
            span.sentence {
                (verb) ": " (limit.rate.map_or("no limit".to_owned(), |rate| size(rate) + "/s"))
                @if let Some(times) = limit.times { ", " (times) }
                @if let Some(id) = &limit.device { ", for " (words::called(limit.name.as_deref(), id)) }
            }
            @if limit.active { (state(Tone::Busy, "holds now")) }
            (button(&format!("Remove limits for {verb}"), &remove.says("The limits are removed.")))
        }
    }
}

/// Shows the configuration file as one form. It carries the present values, so that only changes are saved.
fn file(config: &Config) -> Html {
    let was: Map<String, Value> =
        KEYS.iter().filter_map(|key| Some(((*key).to_owned(), config.get(key)?))).collect();
    let unlabelled =
        KEYS.iter().filter(|key| LABELS.iter().all(|(own, ..)| own != *key)).map(|key| (*key, *key, ""));
    let fields: Vec<Html> =
        LABELS.into_iter().chain(unlabelled).filter_map(|it| Some(field(it, was.get(it.0)?))).collect();
    let save = Form::new("settings").with("was", was).says("Saved. The settings apply after a restart.");
    html! {
        section.card {
            h2 { "This device" }
            form.fields data-request=(save) {
                @for field in &fields[..USUAL] { (field) }
                details {
                    summary { "Network in detail" } div.fields { @for field in &fields[USUAL..] { (field) } }
                }
                div { button.primary { "Save settings" } }
            }
            div.buttons.start { (button("Send a test notification", &Form::new("notify-test"))) }
            div.aside { (button("Restart cosync", &Form::new("restart").says("cosync has restarted."))) }
        }
    }
}

fn field((key, label, example): (&str, &str, &str), value: &Value) -> Html {
    let text = words(value).join(" ");
    html! {
        @if let Value::Bool(is_on) = value {
            label.choice { input type="checkbox" name=(key) value="true" checked[*is_on]; span { (label) } }
        } @else if key == "node.role" {
            label { (label) (choice(key, &ROLES, &text)) }
        } @else {
            label {
                (label)
                input name=(key) value=(text) placeholder=(example) autocomplete="off" spellcheck="false";
            }
        }
    }
}

/// Returns a value as the arguments of `config set`.
fn words(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(words).collect(),
        Value::String(text) => Vec::from_iter((!text.is_empty()).then(|| text.clone())),
        other => vec![other.to_string()],
    }
}

/// Returns a command line for each setting that the form changes. An empty field means the default.
pub(in crate::web) fn changes(form: &Form) -> impl Iterator<Item = Vec<String>> {
    form.value("was").as_object().into_iter().flatten().filter_map(|(key, was)| {
        let now = words(&match was {
            // A browser does not send a box without a tick.
            Value::Bool(_) => (form.text(key) == "true").into(),
            Value::Array(_) => form.text(key).split_whitespace().map(|it| it.trim_end_matches(',')).collect(),
            _ => form.text(key).into(),
        });
        let command = ["config", if now.is_empty() { "unset" } else { "set" }, "--", key].map(str::to_owned);
        (now != words(was)).then(|| command.into_iter().chain(now).collect())
    })
}

fn browsers(node: &Shared, own: &str) -> Html {
    html! {
        section.card {
            h2 { "Browsers that are signed in" }
            ul.items { @for one in node.sign_ins.list() { li {
                span { (one.browser) }
                span.faint {
                    @if one.id == own { "This one" }
                    @else { "Used " (one.last_use()) }
                }
                (button("Sign out", &Form::new("sign-out").with("id", &*one.id)))
            } } }
            div.buttons.start {
                (phones::sign_in_button())
                (careful("Sign out all", "Sign out all browsers, this one too?", &Form::new("sign-out")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_changed_settings_are_saved() {
        let was =
            json!({ "node.lan": true, "node.listen": [":1"], "node.metrics": [":2"], "node.role": "auto" });
        let form =
            Form::new("settings").with("was", was).with("node.listen", ":1, :3").with("node.role", "auto");
        let mut lines: Vec<String> = changes(&form).map(|words| words.join(" ")).collect();
        lines.sort();
        assert_eq!(
            lines,
            [
                "config set -- node.lan false",
                "config set -- node.listen :1 :3",
                "config unset -- node.metrics"
            ]
        );
    }
}
