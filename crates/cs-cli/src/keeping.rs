//! `cosync keep` and `cosync invite --keeper`.

use cs_proto::api::{Problem, Reply, Request};

use crate::args::Keep;
use crate::client::{Client, Line};
use crate::input;
use crate::live::{self, Live};
use crate::words::{safe as printable, size, when};
use crate::{invited, place, start, words};

pub(crate) async fn keep(client: &Client, keep: Keep) -> Result<(), Problem> {
    let ticket = input::ticket::alone(&keep.invitation, &keep.more)?;
    let dir = keep.dir.as_deref().map(|dir| place::to_join(&client.home, dir)).transpose()?;
    let request =
        Request::Keep { ticket, room: keep.room.0, dir, place: keep.place, limit_s: keep.search.limit_s() };
    start::with_node(
        client,
        &keep.search.node,
        keep.search.wait.no_wait,
        async |line: &Line, live: &mut Live| {
            let reply = live::join(live, line, request).await?;
            let Reply::Joined { space, name } = &reply else { return client.out.reply(&reply) };
            let object = serde_json::json!({ "space": space, "name": name });
            let text = format!(
                "This machine now stores the space as `{}`, up to {}. It cannot read it.\n",
                printable(name),
                size(keep.room.0)
            );
            client.out.own("joined", object, &text)
        },
    )
    .await
}

/// Runs `cosync invite --keeper`.
pub(crate) async fn invite(client: &Client, space: Option<String>, expires_s: u64) -> Result<(), Problem> {
    let reply = client.ask(Request::InviteKeeper { space, expires_s }).await?;
    let Reply::Invited(invited) = &reply else { return client.out.reply(&reply) };
    if client.out.is_json() {
        return client.out.reply(&reply);
    }
    let (ticket, other) = if invited::is_found_by_code(&client.line()).await {
        let other = " If it is not found from that machine's network, use this instead:";
        (&invited.code, format!("{other}\n\n  {}", invited.invitation))
    } else {
        (&invited.invitation, String::new())
    };
    client.out.text(&format!(
        "To store `{}` on another machine, which cannot read it, run this there:\n\n  \
         cosync keep {ticket} --room 100GB\n\nIt works once, and ends {}.{other}\n",
        printable(&invited.name),
        when(invited.expires_unix_ms, words::now_ms()),
    ))
}
