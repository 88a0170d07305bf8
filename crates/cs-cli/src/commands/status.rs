//! `cosync status`: the state of the node, with everything that waits for the user.

use std::io::IsTerminal;

use cs_proto::api::{BackupsQuery, ConditionKind, Problem, Reply, Request, Safety, Severity, Space};
use serde_json::Value;

use crate::client::launch::page;
use crate::client::{Client, moved, spaces};
use crate::commands::{offers, overwrites, own, service};
use crate::text::show;
use crate::text::show::limits::WAITS;
use crate::text::show::status::Details;
use crate::text::words::{now_ms, safe, wrapped};

/// Shows the state of one space, or of all. An older node refuses some of the requests, and their lines
/// are left out.
pub(crate) async fn run(client: &Client, named: Option<String>) -> Result<(), Problem> {
    let mut report = client.conditions().await?;
    if named.is_some() {
        let space = spaces::one_of(report.status.spaces, named.as_deref())?;
        report
            .conditions
            .retain(|it| it.is_in(&space) || it.space.is_none() && it.kind != ConditionKind::Offer);
        report.status.spaces = vec![space];
    }
    let status = &report.status;
    let mut notes = moved::hints(status);
    let mut object = serde_json::json!(Reply::Status(status.clone()));
    object["conditions"] = serde_json::json!(report.conditions);
    add_pauses(client, &status.spaces, (&mut notes, &mut object)).await;
    let files_not_backed_up = add_backups(client, &status.spaces, (&mut notes, &mut object)).await;
    let mut urgent = String::new();
    overwrites::add_to_status(client, &status.spaces, (&mut urgent, &mut object)).await;
    if named.is_none() {
        offers::add_to_status(client, (&mut notes, &mut object)).await;
        notes += &own::unconfirmed(&client.line()).await;
    }
    let openness = page::openness(&client.home);
    object["web_is_open"] = openness.is_some().into();
    notes.extend(openness.map(|line| line + "\n"));
    let starts = service::is_on(&client.home).await;
    object["starts_with_machine"] = starts.into();
    if client.out.is_json() {
        return client.out.own("status", object, "");
    }
    if !starts && !status.spaces.is_empty() {
        notes += service::OFF;
    }
    let name = match client.ask(Request::ThisDevice).await {
        Ok(Reply::ThisDevice { name, .. }) => name,
        _ => None,
    };
    let details = Details { name, notes: urgent + &notes, files_not_backed_up };
    let text = show::status::text(&report, &details, now_ms());
    // In a pipe, each sentence stays in one line, where `grep` finds it.
    client.out.text(&if std::io::stdout().is_terminal() { wrapped(&text) } else { text })
}

/// Adds the faults of a whole space to the report of `cosync safe`, unless that has them.
pub(super) async fn note_risks(client: &Client, named: Option<&str>, safety: &Safety) {
    let Ok(report) = client.conditions().await else { return };
    let Ok(space) = spaces::one_of(report.status.spaces, named) else { return };
    let risks = report
        .conditions
        .iter()
        .filter(|it| it.is_in(&space) && it.severity == Severity::Fault && it.path().is_none());
    let said = [&safety.warning, &safety.no_room, &safety.why_not_backed_up].map(Option::as_ref);
    for text in risks.map(ToString::to_string).filter(|text| !said.contains(&Some(text))) {
        client.out.note(&format!("note: {}", safe(&text)));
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
        text.extend(
            backup.each.iter().map(|it| format!("  {}\n", show::copies::single_backup(it, now_ms()))),
        );
        object["spaces"][at]["backup"] = serde_json::json!(backup);
        lacking += backup.lacking();
    }
    lacking
}
