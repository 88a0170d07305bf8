//! Shows the output of commands. The script puts HTML with a heading into a dialog, and other HTML
//! into a short message.

use cs_proto::api::{Invited, Problem, ProblemCode, Reply, Safety};
use maud::{Html, html};
use qrcode::render::svg;
use qrcode::{EcLevel, QrCode};
use serde_json::Value;

use crate::commands::invited;
use crate::text::dialogue::Transcript;
use crate::text::input::moment::{local, moment};
use crate::text::show::{self, ROUNDING_MS, copies};
use crate::text::words::{now_ms, number, safe, when};
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::pages::invitations;
use crate::web::widgets::{self, Tone, button, counted, mark, paragraphs, prose};

/// The most paths that the preview of a rewind names.
const PATHS: usize = 200;

/// Shows the question or the progress of a job that has not ended.
pub(super) fn open(form: &Form, transcript: &Transcript) -> Html {
    let Some((question, _)) = &transcript.question else {
        let progress = if transcript.progress.is_empty() { "working" } else { &transcript.progress };
        return html! { span.sentence { (prose(progress)) "…" } };
    };
    html! {
        @if let Some(planned) = transcript.object["planned"].as_array() {
            @match moment(form.text("--at")) {
                Ok(unix_ms) => h2 { "Rewind to " (widgets::moment(unix_ms)) },
                Err(_) => h2 { "Undo the overwrite" },
            }
            (changes(planned))
            (skipped(&transcript.object))
        } @else {
            h2 { "Please decide" }
        }
        (paragraphs(question))
        (widgets::answers(transcript.choices))
    }
}

/// Shows the result of a job.
pub(super) async fn ended(node: &Shared, form: &Form, transcript: &Transcript) -> Outcome {
    let Transcript { object, text, notes, is_declined, end, .. } = transcript;
    let problem = end.as_ref().and_then(|end| end.as_ref().err());
    let markup = match (serde_json::from_value(object.clone()), problem) {
        (_, Some(problem)) if *is_declined && problem.code == ProblemCode::Usage => {
            return Outcome::Done(prose(&problem.message));
        }
        (Ok(Reply::Safe(safety)), _) => verified(&safety, problem),
        _ if object["reply"] == "rewind" => rewound(form, object, problem),
        (_, Some(problem)) => html! { (paragraphs(text)) p { (widgets::problem(problem)) } },
        (Ok(answer @ (Reply::Invited(_) | Reply::RecoveryKey { .. })), None) => {
            let is_for_keeper = form.words().iter().any(|word| word == "--keeper");
            html! { (reply(node, &answer, is_for_keeper).await) (remarks(notes)) }
        }
        _ => {
            let said = Some(form.text("says")).filter(|said| !said.is_empty());
            html! {
                @if !form.text("title").is_empty() { h2 { (form.text("title")) } }
                @match said.zip(form.value("then").as_u64()) {
                    Some((said, unix_ms)) => p { (safe(said)) " " (widgets::moment(unix_ms)) "." },
                    None => (paragraphs(said.unwrap_or(text))),
                }
                (remarks(notes))
            }
        }
    };
    if problem.is_some() { Outcome::Failed(markup) } else { Outcome::Done(markup) }
}

/// Shows a reply of the node.
pub(super) async fn reply(node: &Shared, reply: &Reply, is_for_keeper: bool) -> Html {
    match reply {
        Reply::Done { message } => prose(message),
        Reply::Joined { name, .. } => html! { "Joined " (safe(name)) ". Its content is on its way." },
        Reply::Invited(it) => invitation(it, is_for_keeper, invited::is_found_by_code(&node.line()).await),
        Reply::RecoveryKey { spaces, key } => paper_key(*spaces, key),
        _ => html! { "Done." },
    }
}

fn remarks(notes: &[String]) -> Html {
    html! { @for note in notes { div.faint.sentence { (paragraphs(note.trim_start_matches("note: "))) } } }
}

/// Returns the instructions for a new device or keeper. The short code is left out if no device can
/// find it.
fn invitation(invited: &Invited, is_for_keeper: bool, is_found_by_code: bool) -> Html {
    let (what, choice, command) = match is_for_keeper {
        true => ("a keeper for", "Store a backup", "cosync keep CODE --room 200GB"),
        false => ("a device to", "Join a folder", "cosync join CODE DIR"),
    };
    html! {
        h2 { "Invite " (what) " " (safe(&invited.name)) }
        (invitations::until_used(invited, html! {
            p {
                "On the other machine, open cosync and choose " strong { (choice) }
                ". In a terminal, that is " code { (command) } "."
            }
            @if is_found_by_code {
                p { "In the same network, type this code:" }
                p.code { (invited.code) }
            }
            p { (invitations::reach(invited, is_for_keeper)) }
            // Capital letters make the QR code smaller, and invitations ignore case.
            (secret(&invited.invitation, &invited.invitation.to_ascii_uppercase()))
            p.faint { "It works once, and ends " (when(invited.expires_unix_ms + ROUNDING_MS, now_ms())) "." }
        }))
    }
}

fn paper_key(spaces: u64, key: &str) -> Html {
    html! {
        h2 { "Your recovery key for cosync" }
        p { "Write it down or print it, and keep it away from your devices. It is shown once." }
        p { @for group in show::paper_key::groups(key) { code { (group) } " " } }
        p { "These groups are enough with a keeper's disk or address. The long form has the addresses too:" }
        (secret(key, &key.to_ascii_uppercase()))
        p {
            "Anybody who has this key can read and manage " (counted(spaces, "folder", "folders"))
            ", and each folder that this device shares later."
        }
        p {
            "When all devices are gone, install cosync and choose " strong { "Recover from a backup" }
            ". In a terminal, that is " code { "cosync recover KEY DIR" }
            ". The files come back from your keepers."
        }
        p.faint { "Made on " (local(now_ms())) "." }
        div.buttons { button data-close { "Close" } button.primary data-print { "Print" } }
    }
}

/// Shows a text to copy, next to its QR code.
pub(super) fn secret(text: &str, scanned: &str) -> Html {
    let code = QrCode::with_error_correction_level(scanned, EcLevel::L);
    let picture = code.map(|code| code.render::<svg::Color<'_>>().build()).unwrap_or_default();
    html! {
        div.secret {
            // The picture consists of squares only, so it needs no escaping.
            @if let Some((_, rest)) = picture.split_once("<svg") {
                (Html::from_already_escaped(format!("<svg class=\"qr\" role=\"img\" aria-label=\"QR code\"{rest}")))
            }
            div { code { (text) } button data-copy { "Copy" } }
        }
    }
}

fn verified(safety: &Safety, problem: Option<&Problem>) -> Html {
    html! {
        @match problem {
            None => h2 { (mark(Tone::Good, "The backup is verified")) },
            Some(problem) => {
                h2 { (mark(Tone::Bad, "The backup is not complete")) } p { (widgets::problem(problem)) }
            },
        }
        p { "The check covered " (counted(safety.files, "file", "files")) "." }
        @for line in safety.checked.iter().filter_map(copies::checked) { (paragraphs(&line)) }
        @for warning in safety.no_room.iter().chain(&safety.warning) { (paragraphs(warning)) }
    }
}

fn rewound(form: &Form, object: &Value, problem: Option<&Problem>) -> Html {
    let undo_at = object["undo_at"].as_str();
    html! {
        h2 { @if undo_at.is_some() { "Rewound" } @else { "Nothing was changed" } }
        @match (problem, undo_at) {
            (Some(problem), _) => p { (widgets::problem(problem)) },
            (None, Some(_)) => p {
                "The files are back as they were, on all devices. The newer versions stay in the history."
            },
            (None, None) => p { "Everything is already as it was then." },
        }
        (skipped(object))
        div.buttons {
            @if let Some(at) = undo_at {
                @let rewind = match form.text("--at") {
                    "" => Form::in_space(form.text("--space"), "restore"),
                    _ => form.clone(),
                };
                (button("Undo the rewind", &rewind.with("--at", at)))
            }
            button.primary data-close { "Close" }
        }
    }
}

/// Shows what a rewind would do to each path.
fn changes(planned: &[Value]) -> Html {
    let kinds = [
        ("add", "comes back", Tone::Good),
        ("replace", "is replaced", Tone::Busy),
        ("remove", "is removed", Tone::Bad),
    ];
    let sum = |action: &str| number(planned.iter().filter(|it| it["action"] == action).count() as u64);
    html! {
        p { (sum("add")) " to bring back, " (sum("replace")) " to replace, " (sum("remove")) " to remove." }
        ul.paths tabindex="0" aria-label="Changes" {
            @for change in planned.iter().take(PATHS) {
                @for (_, verb, tone) in kinds.iter().filter(|(action, ..)| change["action"] == *action) {
                    li {
                        span { (safe(change["path"].as_str().unwrap_or_default())) }
                        " " (widgets::state(*tone, verb))
                    }
                }
            }
            @if planned.len() > PATHS { li.faint { "and " (number((planned.len() - PATHS) as u64)) " more" } }
        }
    }
}

fn skipped(object: &Value) -> Html {
    let all: Vec<&Value> = object["skipped"].as_array().into_iter().flatten().collect();
    let why = |it: &Value| {
        serde_json::from_value::<cs_proto::api::Obstacle>(it["why"].clone()).map(|it| it.to_string())
    };
    html! {
        @if !all.is_empty() {
            p { (counted(all.len() as u64, "path stays as it is:", "paths stay as they are:")) }
            ul.paths tabindex="0" aria-label="Paths that stay" { @for one in all.iter().take(PATHS) {
                li {
                    span { (safe(one["path"].as_str().unwrap_or_default())) }
                    " " span.faint { (prose(&why(one).unwrap_or_default())) }
                }
            } }
        }
    }
}

/// What came of a form.
pub(super) enum Outcome {
    Done(Html),
    Failed(Html),
    /// A job shows its progress, or asks a question.
    Open {
        job: String,
        markup: Html,
    },
    Bytes(Vec<u8>),
}
