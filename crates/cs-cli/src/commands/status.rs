//! `cosync status`: the state of the node, with everything that waits for the user.

use std::io::IsTerminal;

use cs_proto::api::{BackupsQuery, HeldPage, HeldQuery, Problem, Reply, Request, Space};
use cs_proto::build;
use serde_json::Value;

use crate::client::{Client, moved, spaces};
use crate::commands::{offers, overwrites, service, succession};
use crate::text::show;
use crate::text::show::limits::WAITS;
use crate::text::show::status::Details;
use crate::text::words::{now_ms, safe, wrapped};

/// Shows the state of one space, or of all. An older node refuses some of the requests, and their lines
/// are left out.
pub(crate) async fn run(client: &Client, named: Option<String>) -> Result<(), Problem> {
    let mut status = client.status().await?;
    if named.is_some() {
        status.spaces = vec![spaces::one_of(status.spaces, named.as_deref())?];
    }
    let (mut notes, mut object) = (moved::hints(&status), serde_json::json!(Reply::Status(status.clone())));
    add_pauses(client, &status.spaces, (&mut notes, &mut object)).await;
    let files_not_backed_up = add_backups(client, &status.spaces, (&mut notes, &mut object)).await;
    let mut urgent = String::new();
    overwrites::add_to_status(client, &status.spaces, (&mut urgent, &mut object)).await;
    if named.is_none() {
        offers::add_to_status(client, (&mut notes, &mut object)).await;
    }
    let starts = service::is_on(&client.home);
    object["starts_with_machine"] = starts.into();
    if client.out.is_json() {
        return client.out.own("status", object, "");
    }
    urgent.extend(succession::left_open(client, &status.spaces).await.iter().map(|line| safe(line) + "\n"));
    if !starts && !status.spaces.is_empty() {
        notes += service::OFF;
    }
    for space in status.spaces.iter_mut().filter(|space| space.held_deletions > 0) {
        count_only_files(client, space).await;
    }
    let name = match client.ask(Request::ThisDevice).await {
        Ok(Reply::ThisDevice { name, .. }) => name,
        _ => None,
    };
    let details =
        Details { name, needs_user: !urgent.is_empty(), notes: urgent + &notes, files_not_backed_up };
    let text = show::status::text(&status, &details, now_ms());
    // In a pipe, each sentence stays in one line, where `grep` finds it.
    client.out.text(&if std::io::stdout().is_terminal() { wrapped(&text) } else { text })
}

/// Leaves directories out of the number of held deletions, unless there is nothing else.
async fn count_only_files(client: &Client, space: &mut Space) {
    if let Ok(HeldPage { files: files @ 1.., .. }) =
        client.query(build!(HeldQuery { space: Some(space.id.clone()) })).await
    {
        space.held_deletions = files;
    }
}

/// Adds the ends of pauses, and the wait on a metered network.
async fn add_pauses(client: &Client, spaces: &[Space], (text, object): (&mut String, &mut Value)) {
    let Ok(Reply::Pauses { pauses }) = client.ask(Request::Pauses).await else { return };
    for pause in pauses {
        let Some(at) = spaces.iter().position(|space| space.id == pause.space) else { continue };
        object["spaces"][at]["paused_until_unix_ms"] = pause.until_unix_ms.into();
        text.push_str(&show::pauses::text(&[pause]));
    }
    if let Ok(Reply::Limits { waits: true, .. }) = client.ask(Request::Limits).await {
        text.push_str(WAITS);
    }
}

/// Adds a line for each space that has keepers or a past. Returns how many files the keepers lack.
async fn add_backups(client: &Client, spaces: &[Space], (text, object): (&mut String, &mut Value)) -> u64 {
    const DAY_MS: u64 = 24 * 60 * 60 * 1000;
    let mut lacking = 0;
    for backup in client.query(BackupsQuery::default()).await.map(|it| it.backups).unwrap_or_default() {
        let Some(at) = spaces.iter().position(|space| space.id == backup.space) else { continue };
        if backup.not_backed_up.is_some() || backup.complete_since_unix_ms + DAY_MS < now_ms() {
            text.push_str(&format!("{}: {}.\n", safe(&spaces[at].name), show::copies::backup(&backup)));
        }
        object["spaces"][at]["backup"] = serde_json::json!(backup);
        lacking += backup.not_backed_up.unwrap_or(0) - backup.on_unplugged_disk;
    }
    lacking
}
