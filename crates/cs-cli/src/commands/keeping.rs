//! `cosync keep`: this machine stores a space that it cannot read.

use std::time::Duration;

use cs_client::Node;
use cs_proto::api::{Call, KeepWith, Problem, Reply, Request};
use cs_proto::build;

use crate::client::{Client, waiting};
use crate::commands::args::Keep;
use crate::commands::service;
use crate::system::place;
use crate::text::input;
use crate::text::live::Live;
use crate::text::words::{exact_span, safe as printable, size};

pub(crate) async fn keep(client: &Client, keep: Keep) -> Result<(), Problem> {
    let ticket = input::ticket::alone(&keep.invitation, &keep.more)?;
    let dir = keep.terms.dir.as_deref().map(|dir| place::to_join(&client.home, dir)).transpose()?;
    let (room, place, limit_s) = (keep.terms.room.0, keep.terms.place, keep.search.limit_s());
    let request = match keep.terms.hold {
        None => Request::Keep { ticket, room, dir, place, limit_s }.into(),
        hold_s => Call::KeepWith(build!(KeepWith { ticket, room, dir, place, hold_s, limit_s })),
    };
    let held = held(keep.terms.hold);
    let offer = service::Offer::default();
    offer
        .with_node(
            client,
            &keep.search.node,
            keep.search.wait.no_wait,
            async |line: &Node, live: &mut Live| {
                let is_first = line.status().await?.spaces.is_empty();
                let reply = waiting::join(live, line, request).await?;
                let Reply::Joined { space, name } = &reply else { return client.out.reply(&reply) };
                let object = serde_json::json!({ "space": space, "name": name });
                let text = format!(
                    "This machine now stores the space as `{}`, up to {}. It cannot read it.{held}\n",
                    printable(name),
                    size(keep.terms.room.0)
                );
                client.out.own("joined", object, &text)?;
                if is_first {
                    offer.make(client, line).await;
                }
                Ok(())
            },
        )
        .await
}

/// Returns a space and a sentence about the hold. Without a hold, it returns an empty string.
pub(crate) fn held(hold_s: Option<u64>) -> String {
    let span = hold_s.filter(|hold_s| *hold_s > 0).map(|hold_s| exact_span(Duration::from_secs(hold_s)));
    span.map(|span| format!(" It delays each removal by {span}.")).unwrap_or_default()
}
