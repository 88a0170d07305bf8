//! Finds the time that `--at` means, and runs `policy keep` and `policy release` (NODE-123).

use cs_proto::api::{
    Backup, BackupsQuery, Call, NameMoment, Problem, ProblemCode, Reply, Request, Retention,
};
use cs_proto::build;

use crate::client::Client;
use crate::text::input::moment::{At, EXPECTED, is_name, local};
use crate::text::words::now_ms;

/// Later than each change, whatever the clocks said.
pub(super) const NEWEST: u64 = (1 << 48) - 2;

/// Formats a time that [`resolve`] has returned.
pub(super) fn called(unix_ms: u64) -> String {
    if unix_ms == NEWEST { "the newest state".to_owned() } else { local(unix_ms) }
}

/// Returns the time of a named moment. For a time, returns the nearest one whose state the policy keeps.
pub(super) async fn resolve(
    client: &Client,
    space: &Option<String>,
    path: Option<&String>,
    at: &At,
) -> Result<u64, Problem> {
    if client.is_reader() && at.is_now() {
        return Ok(NEWEST);
    }
    let backup = backup(client, space, path).await;
    let Some(unix_ms) = at.unix_ms else {
        return backup?.moments.get(&at.typed).copied().ok_or_else(|| {
            let what = format!("No moment is called `{}`: {EXPECTED}.", at.typed);
            Problem::new(ProblemCode::Usage, what, "`cosync policy` lists the moments that have a name.")
        });
    };
    // An older node does not know the question, and thins nothing out.
    let Some(retention) = backup.ok().and_then(|it| it.retention.parse::<Retention>().ok()) else {
        return Ok(unix_ms);
    };
    let now = if client.is_reader() { last_change(client, space).await } else { now_ms() };
    let nearest = retention.nearest(unix_ms, now);
    if nearest != unix_ms {
        client.out.note(&format!("note: the nearest state that is kept is that of {}.", local(nearest)));
    }
    Ok(nearest)
}

async fn backup(client: &Client, space: &Option<String>, path: Option<&String>) -> Result<Backup, Problem> {
    let query = build!(BackupsQuery { space: space.clone(), is_for_one: true, path: path.cloned() });
    Ok(client.query(query).await?.backups.pop().unwrap_or_default())
}

async fn last_change(client: &Client, space: &Option<String>) -> u64 {
    match client.ask(Request::Log { space: space.clone(), path: None, limit: 1 }).await {
        Ok(Reply::Log { entries }) => entries.first().map_or(0, |entry| entry.unix_ms),
        _ => 0,
    }
}

/// Gives a name to a moment, or releases it if there is no time.
pub(crate) async fn name(
    client: &Client,
    space: Option<String>,
    name: String,
    at: Option<At>,
) -> Result<(), Problem> {
    let mut unix_ms = None;
    if let Some(at) = at {
        if !is_name(&name) {
            let what = format!("`{name}` could be taken for a time.");
            return Err(Problem::new(ProblemCode::Usage, what, "Begin with a letter: `taxes-2026`."));
        }
        if at.is_now() {
            // What was saved until now belongs to the moment. The next call reports a folder that does not work.
            let _ = client.ask(Request::Scan { space: space.clone() }).await;
        }
        unix_ms = Some(if at.is_now() { now_ms() } else { resolve(client, &space, None, &at).await? });
    }
    let answer = client.call(Call::NameMoment(build!(NameMoment { space, name, unix_ms }))).await?;
    client.out.reply(&answer.into_reply().ok_or_else(cs_client::other_version)?)
}
