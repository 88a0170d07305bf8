//! `cosync status`: the state of the node, with everything that waits for the user.

use cs_proto::api::{Problem, Reply, Request};

use crate::client::{Client, moved, spaces};
use crate::commands::{offers, overwrites};
use crate::text::show;
use crate::text::show::limits::WAITS;
use crate::text::words::now_ms;

/// Shows the state of the node, with the ends of pauses.
pub(crate) async fn of_all(client: &Client) -> Result<(), Problem> {
    let reply = client.ask(Request::Status).await?;
    // An older node does not know this request, and has no such pauses.
    let Ok(Reply::Pauses { pauses }) = client.ask(Request::Pauses).await else {
        return client.out.reply(&reply);
    };
    let mut text = match (&reply, client.ask(Request::ThisDevice).await) {
        (Reply::Status(status), Ok(Reply::ThisDevice { name, .. })) => {
            show::status(status, name.as_deref(), now_ms()) + &moved::hints(status)
        }
        _ => show::reply(&reply, now_ms()),
    };
    if !pauses.is_empty() {
        text.push_str(&format!("\n{}", show::pauses::text(&pauses)));
    }
    if let Ok(Reply::Limits { waits: true, .. }) = client.ask(Request::Limits).await {
        text.push_str(&format!("\n{WAITS}"));
    }
    let mut object = serde_json::to_value(&reply).unwrap_or_default();
    for space in object["spaces"].as_array_mut().into_iter().flatten() {
        if let Some(pause) = pauses.iter().find(|pause| space["id"] == pause.space) {
            space["paused_until_unix_ms"] = pause.until_unix_ms.into();
        }
    }
    if let Reply::Status(status) = &reply {
        overwrites::add_to_status(client, &status.spaces, (&mut text, &mut object)).await;
    }
    offers::add_to_status(client, (&mut text, &mut object)).await;
    client.out.own("status", object, &text)
}

/// Runs `cosync status` for one space.
pub(crate) async fn of_one(client: &Client, named: &str) -> Result<(), Problem> {
    let mut status = client.status().await?;
    status.spaces = vec![spaces::one_of(status.spaces, Some(named))?];
    let (spaces, reply) = (status.spaces.clone(), Reply::Status(status));
    let mut text = show::reply(&reply, now_ms());
    let mut object = serde_json::to_value(&reply).unwrap_or_default();
    overwrites::add_to_status(client, &spaces, (&mut text, &mut object)).await;
    client.out.own("status", object, &text)
}
