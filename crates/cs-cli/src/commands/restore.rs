//! `cosync restore`: restores paths and waits until their content is in the folder.

use std::time::{Duration, Instant};

use cs_proto::api::{Arrival, Problem, ProblemCode, Reply, Request};

use crate::client::{Client, names};
use crate::commands::past;
use crate::text::live::Live;
use crate::text::words::{count, now_ms, safe, size, when};

/// The command ends after this time without progress. The node continues.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long connected devices have to answer whether they have the content.
const ANSWERS: Duration = Duration::from_secs(3);

/// Restores paths and waits for their content. If the second of two arguments is not a path, it is
/// the version to restore.
pub(crate) async fn run(
    client: &Client,
    space: Option<String>,
    mut paths: Vec<String>,
) -> Result<(), Problem> {
    let version = match paths.as_slice() {
        [_, second] if is_path(client, &space, second).await != Some(true) => paths.pop(),
        _ => None,
    };
    let mut done = Vec::new();
    for path in paths {
        past::check_content(client, space.clone(), &path, version.clone()).await?;
        let request = Request::Restore { space: space.clone(), path: path.clone(), version: version.clone() };
        let reply = match client.ask(request).await {
            Err(problem)
                if problem.code == ProblemCode::NotFound
                    && is_path(client, &space, &path).await == Some(false) =>
            {
                return Err(names::unknown(client, space, &path).await);
            }
            answer => answer?,
        };
        let arrival = wait(client, space.clone(), &path, "restoring").await?;
        if arrival.files_missing > 0 {
            return Err(missing(&path, &arrival));
        }
        match reply {
            Reply::Done { message } if client.out.is_json() => done.push(message),
            // A document, or a directory of documents.
            _ if arrival.files == 0 => client.out.text(&format!("Restored {}.\n", safe(&path)))?,
            _ => client.out.text(&format!("{}\n", restored(&path, &arrival, now_ms())))?,
        }
    }
    if done.is_empty() { Ok(()) } else { client.out.reply(&Reply::Done { message: done.join(" ") }) }
}

/// Returns whether the space ever had something at the path `text`. `None` if the node cannot say.
async fn is_path(client: &Client, space: &Option<String>, text: &str) -> Option<bool> {
    let request = Request::Log { space: space.clone(), path: Some(text.to_owned()), limit: 1 };
    Some(matches!(client.ask(request).await.ok()?, Reply::Log { entries } if !entries.is_empty()))
}

/// Waits until all content is in the folder, or nothing more arrives. `doing` names the action in
/// the progress text.
pub(crate) async fn wait(
    client: &Client,
    space: Option<String>,
    path: &str,
    doing: &str,
) -> Result<Arrival, Problem> {
    let mut live = Live::new(client.out);
    let mut missing = u64::MAX;
    let mut came_at = Instant::now();
    loop {
        let request = Request::Arrival { space: space.clone(), path: path.to_owned() };
        let Reply::Arrival(arrival) = client.line().ask(request).await? else {
            return Ok(Arrival::default());
        };
        if arrival.bytes_missing < missing {
            (missing, came_at) = (arrival.bytes_missing, Instant::now());
        }
        let nowhere = arrival.files_unavailable == arrival.files_missing || arrival.problem.is_some();
        let patience = if nowhere { ANSWERS } else { PATIENCE };
        if arrival.files_missing == 0 || came_at.elapsed() > patience {
            live.clear();
            return Ok(arrival);
        }
        let here = size(arrival.bytes - arrival.bytes_missing);
        live.show(&format!("{doing} {}: {here} of {}", safe(path), size(arrival.bytes)));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn restored(path: &str, arrival: &Arrival, now_ms: u64) -> String {
    let (path, modified) = (safe(path), when(arrival.modified_unix_ms, now_ms));
    let what = match arrival.files {
        1 => format!("Restored {path}, last modified {modified}, {}.", size(arrival.bytes)),
        files => format!("Restored {path}: {}, {}.", count(files, "file", "files"), size(arrival.bytes)),
    };
    match arrival.files_elsewhere {
        0 => what,
        _ => format!(
            "{what} This device does not keep the content: `cosync fetch` brings it here, if another device still has it."
        ),
    }
}

fn missing(path: &str, arrival: &Arrival) -> Problem {
    let (path, files) = (safe(path), count(arrival.files_missing, "file", "files"));
    let bytes = size(arrival.bytes_missing);
    if let Some(problem) = &arrival.problem {
        let message = format!("{path} is restored, but {files} ({bytes}) cannot be written here: {problem}.");
        return Problem::new(ProblemCode::Disk, message, "It is fetched as soon as that is solved.");
    }
    if arrival.files_unavailable > 0 {
        let message =
            format!("{path} is restored, but no connected device has the content of {files} ({bytes}).");
        let hint = "Connect a device that may still have it. If none has it, `cosync restore PATH` once more takes this back.";
        return Problem::new(ProblemCode::Unreachable, message, hint);
    }
    let message = format!("{path} is restored, but {files} ({bytes}) did not arrive yet.");
    Problem::new(ProblemCode::Unreachable, message, "`cosync status` shows how far it is.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrival(text: &str) -> Arrival {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn the_output_shows_which_paths_were_restored_and_which_were_not() {
        let film = arrival(r#"{"files": 1, "bytes": 500000000, "modified_unix_ms": 1000000}"#);
        assert_eq!(
            restored("film.mp4", &film, 7_300_000),
            "Restored film.mp4, last modified 1 h ago, 500 MB."
        );
        let all = arrival(r#"{"files": 3, "bytes": 3000}"#);
        assert_eq!(restored("films", &all, 0), "Restored films: 3 files, 3.0 kB.");
        let gone = arrival(
            r#"{"files": 1, "bytes": 9, "files_missing": 1, "bytes_missing": 9, "files_unavailable": 1}"#,
        );
        assert!(missing("film.mp4", &gone).message.contains("no connected device has the content of 1 file"));
    }
}
