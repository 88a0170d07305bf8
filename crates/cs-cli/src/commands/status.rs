//! `cosync status`: the state of the node, with everything that waits for the user.

use cs_proto::api::{BackupsQuery, Problem, Reply, Request, Space};

use crate::client::{Client, moved, spaces};
use crate::commands::{offers, overwrites};
use crate::text::show;
use crate::text::show::limits::WAITS;
use crate::text::words::{now_ms, safe};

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
        add_backups(client, &status.spaces, (&mut text, &mut object)).await;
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
    add_backups(client, &spaces, (&mut text, &mut object)).await;
    overwrites::add_to_status(client, &spaces, (&mut text, &mut object)).await;
    client.out.own("status", object, &text)
}

/// Adds a line for each space that has keepers or a past.
async fn add_backups(
    client: &Client,
    spaces: &[Space],
    (text, object): (&mut String, &mut serde_json::Value),
) {
    const DAY_MS: u64 = 24 * 60 * 60 * 1000;
    // An older node does not know this request.
    for backup in client.query(BackupsQuery::default()).await.map(|it| it.backups).unwrap_or_default() {
        let Some(at) = spaces.iter().position(|space| space.id == backup.space) else { continue };
        if backup.not_backed_up.is_some() || backup.complete_since_unix_ms + DAY_MS < now_ms() {
            text.push_str(&format!("{}: {}.\n", safe(&spaces[at].name), show::copies::backup(&backup)));
        }
        object["spaces"][at]["backup"] = serde_json::json!(backup);
    }
}
