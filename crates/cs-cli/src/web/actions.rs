//! Requests that the page sends to the node, and their results as HTML.

use cs_proto::api::{Invited, Problem, ProblemCode, Reply, Request};
use maud::{Markup, PreEscaped, html};
use qrcode::render::svg;
use qrcode::{EcLevel, QrCode};
use serde_json::Value;

use crate::show::ROUNDING_MS;
use crate::words::{now_ms, safe, when};

/// Parses a request. An empty field of a form counts as missing.
pub(crate) fn request(body: &str) -> Result<Request, Problem> {
    let mut value: Value = serde_json::from_str(body).map_err(|error| wrong(&error))?;
    let fields = value.as_object_mut().into_iter().flat_map(serde_json::Map::values_mut);
    fields.filter(|field| **field == "").for_each(|field| *field = Value::Null);
    serde_json::from_value(value).map_err(|error| wrong(&error))
}

fn wrong(error: &serde_json::Error) -> Problem {
    Problem::new(
        ProblemCode::Usage,
        format!("The page sent an invalid request: {error}."),
        "Reload the page.",
    )
}

pub(crate) fn problem(problem: &Problem) -> Markup {
    html! { (safe(&problem.message)) " " (safe(&problem.hint)) }
}

/// Returns the result of a request as HTML.
pub(crate) fn outcome(reply: &Reply) -> Markup {
    match reply {
        Reply::Done { message } => html! { (safe(message)) },
        Reply::Joined { name, .. } => html! { "Joined " (safe(name)) ". Its content is on its way." },
        _ => html! { "Done." },
    }
}

/// Returns the instructions for a new device or keeper. The short code is left out if no device can
/// find it.
pub(crate) fn invitation(invited: &Invited, is_for_keeper: bool, is_found_by_code: bool) -> Markup {
    let ends = when(invited.expires_unix_ms + ROUNDING_MS, now_ms());
    html! {
        @if is_for_keeper {
            "On the machine that is to store the space, run " code { "cosync keep CODE --room 200GB" } ". "
        } @else {
            "On the other device, run " code { "cosync join CODE DIR" } ", or use the page there. "
        }
        "The code works once, and ends " (ends) ":"
        @if is_found_by_code {
            br; span.code { (invited.code) }
            br; "From another network, scan this, or use the whole invitation:"
        }
        br; (qr(&invited.invitation))
        br; code { (invited.invitation) }
    }
}

/// Returns a text as a QR code. It uses capital letters, which make the QR code smaller.
/// Invitations ignore case.
fn qr(text: &str) -> Markup {
    let code = QrCode::with_error_correction_level(text.to_ascii_uppercase(), EcLevel::L);
    let Ok(code) = code else { return html! {} };
    let picture = code.render::<svg::Color<'_>>().quiet_zone(false).build();
    // The picture consists of squares only, so it needs no escaping.
    let picture = picture.split_once("<svg").map_or("", |(_, rest)| rest);
    PreEscaped(format!("<svg class=\"qr\" role=\"img\" aria-label=\"QR code of the invitation\"{picture}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_forms_become_fields_of_the_request() {
        let body = r#"{"request":"deletions","space":"","accept":true}"#;
        assert_eq!(request(body).unwrap(), Request::Deletions { space: None, accept: true });
        let named = Request::Restore { space: None, path: "true".into(), version: None };
        assert_eq!(request(r#"{"request":"restore","path":"true"}"#).unwrap(), named);
        assert_eq!(request("{}").unwrap_err().code, ProblemCode::Usage);
        assert_eq!(request("nonsense").unwrap_err().code, ProblemCode::Usage);
    }

    #[test]
    fn names_from_other_devices_are_escaped() {
        let done = Reply::Done { message: "<img src=x onerror=alert(1)>".into() };
        assert_eq!(outcome(&done).into_string(), "&lt;img src=x onerror=alert(1)&gt;");
    }
}
