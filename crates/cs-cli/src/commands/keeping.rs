//! `cosync keep` and `cosync invite --keeper`.

use std::time::Duration;

use cs_proto::api::{Call, KeepWith, Problem, Reply, Request};
use cs_proto::build;

use crate::client::{Client, Line};
use crate::commands::args::Keep;
use crate::commands::{invited, start};
use crate::system::place;
use crate::text::input;
use crate::text::live::{self, Live};
use crate::text::words::{self, exact_span, safe as printable, size, when};

pub(crate) async fn keep(client: &Client, keep: Keep) -> Result<(), Problem> {
    let ticket = input::ticket::alone(&keep.invitation, &keep.more)?;
    let dir = keep.terms.dir.as_deref().map(|dir| place::to_join(&client.home, dir)).transpose()?;
    let (room, place, limit_s) = (keep.terms.room.0, keep.terms.place, keep.search.limit_s());
    let request = match keep.terms.hold {
        None => Request::Keep { ticket, room, dir, place, limit_s }.into(),
        hold_s => Call::KeepWith(build!(KeepWith { ticket, room, dir, place, hold_s, limit_s })),
    };
    let held = held(keep.terms.hold);
    start::with_node(
        client,
        &keep.search.node,
        keep.search.wait.no_wait,
        async |line: &Line, live: &mut Live| {
            let reply = live::join(live, line, request).await?;
            let Reply::Joined { space, name } = &reply else { return client.out.reply(&reply) };
            let object = serde_json::json!({ "space": space, "name": name });
            let text = format!(
                "This machine now stores the space as `{}`, up to {}. It cannot read it.{held}\n",
                printable(name),
                size(keep.terms.room.0)
            );
            client.out.own("joined", object, &text)
        },
    )
    .await
}

/// Returns a space and a sentence about the hold. Without a hold, it returns an empty string.
pub(crate) fn held(hold_s: Option<u64>) -> String {
    let span = hold_s.filter(|hold_s| *hold_s > 0).map(|hold_s| exact_span(Duration::from_secs(hold_s)));
    span.map(|span| format!(" It delays each removal by {span}.")).unwrap_or_default()
}

/// Reads the time of `--hold`, and returns its seconds.
pub(crate) fn hold(typed: &str) -> Result<u64, String> {
    if ["none", "0"].contains(&typed.trim().to_lowercase().as_str()) {
        return Ok(0);
    }
    let seconds = Some(input::values::time(typed)?.as_secs()).filter(|it| *it <= KeepWith::MAX_HOLD_S);
    seconds.ok_or_else(|| "a hold is at most a year".to_owned())
}

/// Prints the invitation of `cosync invite --keeper`.
pub(crate) async fn print_invitation(client: &Client, reply: &Reply) -> Result<(), Problem> {
    let Reply::Invited(invited) = reply else { return client.out.reply(reply) };
    if client.out.is_json() {
        return client.out.reply(reply);
    }
    let (ticket, other) = if invited::is_found_by_code(&client.line()).await {
        let other = " If it is not found from that machine's network, use this instead:";
        (&invited.code, format!("{other}\n\n  {}", invited.invitation))
    } else {
        (&invited.invitation, String::new())
    };
    client.out.text(&format!(
        "To store `{}` on another machine, which cannot read it, run this there:\n\n  \
         cosync keep {ticket} --room 100GB\n\nIt works once, and ends {}.{other}\n\n\
         Add `--hold 14d`, and a stolen device cannot destroy the backup within 14 days.\n\
         A rented server cannot reach a device behind a router: run `cosync serve` there instead.\n",
        printable(&invited.name),
        when(invited.expires_unix_ms, words::now_ms()),
    ))
}
