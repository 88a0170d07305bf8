//! Finds the time that `--at` means, and runs `policy keep` and `policy release` (NODE-123).

use std::collections::BTreeSet;
use std::time::Duration;

use cs_proto::api::{
    Backup, BackupsQuery, Call, NameMoment, Obstacle, PastSelection, Problem, ProblemCode, Request, Retention,
};
use cs_proto::build;

use crate::client::Client;
use crate::commands::past::Pages;
use crate::commands::past::content::in_order;
use crate::commands::past::rewind::checked;
use crate::text::input::moment::{At, EXPECTED, is_name, local};
use crate::text::live;
use crate::text::words::{count, now_ms};

/// The wait for keepers ends after this time without progress.
const PATIENCE: Duration = Duration::from_secs(20);

/// Later than each change, whatever the clocks said.
pub(crate) const NEWEST: u64 = (1 << 48) - 2;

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
    if at.is_now() {
        return Ok(NEWEST);
    }
    let backup = backup(client, space, path).await;
    if let Some(named) = backup.as_ref().ok().and_then(|it| it.moments.get(&at.typed)) {
        return Ok(*named);
    }
    let Some(unix_ms) = at.unix_ms else {
        backup?;
        let what = format!("No snapshot is called `{}`: {EXPECTED}.", at.typed);
        return Err(Problem::new(ProblemCode::Usage, what, "`cosync policy` lists the snapshots."));
    };
    // An older node does not know the question, and thins nothing out.
    let Some(retention) = backup.ok().and_then(|it| it.retention.parse::<Retention>().ok()) else {
        return Ok(unix_ms);
    };
    let nearest = match client.is_reader() {
        true => nearest_stored(client, space, path, retention, unix_ms).await?,
        false => retention.nearest(unix_ms, now_ms()),
    };
    if nearest != unix_ms {
        client.out.note(&format!("note: the nearest state that is kept is that of {}.", local(nearest)));
    }
    Ok(nearest)
}

pub(crate) async fn backup(
    client: &Client,
    space: &Option<String>,
    path: Option<&String>,
) -> Result<Backup, Problem> {
    let query = build!(BackupsQuery { space: space.clone(), is_for_one: true, path: path.cloned() });
    Ok(client.query(query).await?.backups.pop().unwrap_or_default())
}

/// Returns the nearest state whose content a reader can get. It cannot know from a clock how far the keepers
/// have thinned their states.
async fn nearest_stored(
    client: &Client,
    space: &Option<String>,
    path: Option<&String>,
    retention: Retention,
    unix_ms: u64,
) -> Result<u64, Problem> {
    const DAY_MS: u64 = 24 * 60 * 60 * 1000;
    let ends = retention.days.map(|days| unix_ms + (u64::from(days) + 1) * DAY_MS);
    let states = ends.map(|end| retention.nearest(unix_ms, end)).into_iter().chain([unix_ms]);
    let states = BTreeSet::from_iter(states.map(|state| (state.abs_diff(unix_ms), state)));
    for (_, state) in states.iter().filter(|_| states.len() > 1) {
        let (mut pages, mut is_whole) =
            (Pages::new(space.clone(), path.cloned(), *state, PastSelection::Existing), true);
        while is_whole && let Some(mut page) = pages.next(client).await? {
            // A version that has lasted for a year is in a state of each kind.
            page.retain(|entry| entry.changed_unix_ms + 366 * DAY_MS > *state);
            let source = pages.source(client);
            let read = in_order(&source, page, checked, |entry| {
                is_whole &= entry.obstacle != Some(Obstacle::Unavailable);
                Ok(())
            });
            live::patiently(client.out, "checking the old content", read).await?;
        }
        if is_whole {
            return Ok(*state);
        }
    }
    Ok(unix_ms)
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
        unix_ms = Some(resolve(client, &space, None, &at).await?);
    }
    let answer =
        client.call(Call::NameMoment(build!(NameMoment { space: space.clone(), name, unix_ms }))).await?;
    client.out.reply(&answer.into_reply().ok_or_else(cs_client::other_version)?)?;
    if unix_ms == Some(NEWEST) { until_stored(client, &space).await } else { Ok(()) }
}

/// Waits while keepers get the files of this moment. The next command of a script may overwrite them.
async fn until_stored(client: &Client, space: &Option<String>) -> Result<(), Problem> {
    let stored = live::wait(PATIENCE, async || {
        let lacking = backup(client, space, None).await?.not_backed_up;
        Ok((lacking, lacking.filter(|files| *files > 0)))
    });
    let why = match live::patiently(client.out, "waiting for the keepers", stored).await? {
        Some(0) => return Ok(()),
        Some(files) => format!("{} not backed up yet", count(files, "file is", "files are")),
        None => "this space has no keeper".to_owned(),
    };
    client.out.note(&format!(
        "note: {why}. What you overwrite here may be lost, unless `cosync safe` succeeds first."
    ));
    Ok(())
}
