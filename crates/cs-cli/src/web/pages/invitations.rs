//! Shows the state of an invitation and its code, and the devices that have joined with it.

use cs_proto::api::{Invited, Problem, Reply, Request, Space, UsesQuery};
use cs_proto::ticket::TicketWith;
use maud::{Html, html};

use crate::text::show::ROUNDING_MS;
use crate::text::words::safe;
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::widgets::{Tone, ago, button, mark};

pub(in crate::web) const REQUEST: &str = "invitation-news";

/// Shows the instructions of an invitation until there are [`news`] about it.
pub(in crate::web) fn until_used(invited: &Invited, instructions: Html) -> Html {
    let request = Form::new(REQUEST).with("code", &*invited.code);
    html! { div aria-live="polite" data-news=(request) { (instructions) } }
}

/// Returns what has become of a code. That is empty while it waits for a device.
pub(in crate::web) async fn news(node: &Shared, code: &str) -> Result<Html, Problem> {
    let uses = node.line().query(UsesQuery::default()).await?;
    Ok(html! {
        @if let Some(name) = uses.used_by.get(code) {
            p { (mark(Tone::Good, &format!("{} has joined.", safe(name)))) }
            p { "The code is spent. If you did not expect that device, " a href="#/devices" { "remove it" } "." }
        } @else if uses.spent.iter().any(|spent| spent == code) {
            p { (mark(Tone::Warn, "This code is spent, since a device has tried a wrong one.")) }
            p { "Nobody has joined. " a href="#/devices" { "Invite again" } " to get a new code." }
        }
    })
}

/// Says from where the whole invitation works.
pub(in crate::web) fn reach(invited: &Invited, is_for_keeper: bool) -> &'static str {
    match invited.invitation.parse::<TicketWith>() {
        Ok(ticket) if ticket.internet || !ticket.bootstrap.is_empty() => {
            "From any network, use the whole invitation:"
        }
        _ if is_for_keeper => "The whole invitation works wherever this device can be reached:",
        _ => {
            "If the other device is behind another router, invite it again with “Connect across the internet”. \
             This whole invitation works only where this device can be reached:"
        }
    }
}

/// Lists the open invitations of a space.
pub(super) async fn open(node: &Shared, space: &Space) -> Html {
    let open = match node.ask(Request::Invitations { space: Some(space.id.clone()) }).await {
        Ok(Reply::Invitations { invitations }) => invitations,
        _ => Vec::new(),
    };
    let spent = node.line().query(UsesQuery::default()).await.unwrap_or_default().spent;
    html! {
        ul.items { @for one in open { li {
            span.faint {
                @if spent.contains(&one.code) {
                    "The code " code { (one.code) } " is spent by a wrong guess. Its whole invitation"
                } @else {
                    "The invitation " code { (one.code) }
                }
                " is open, and ends " (ago(one.expires_unix_ms + ROUNDING_MS)) "."
            }
            (button("Withdraw", &Form::new("withdraw").with("code", one.code)))
        } } }
    }
}
