//! `cosync cat`, `diff` and `conflicts show`.

use cs_proto::api::{Conflict, Difference, FileContent, Problem, ProblemCode, Reply, Request, Version};
use serde_json::json;

use crate::client::Client;
use crate::text::show::called;
use crate::text::words::{now_ms, safe, short, when};

/// Runs `cosync cat PATH[@VERSION]`.
pub(crate) async fn cat(client: &Client, space: Option<String>, path: String) -> Result<(), Problem> {
    let ask = async |path: String, version: Option<String>| {
        client.ask(Request::Content { space: space.clone(), path, version }).await
    };
    let reply = match ask(path.clone(), None).await {
        // A file name may contain an `@`. The text after the last `@` is read as a version only if
        // no file has the whole name.
        Err(problem) if problem.code == ProblemCode::NotFound => match path.rsplit_once('@') {
            Some((path, version)) => ask(path.to_owned(), Some(version.to_owned())).await?,
            None => return Err(problem),
        },
        other => other?,
    };
    match &reply {
        Reply::Content(content) if !client.out.is_json() => client.out.bytes(&bytes(content)?),
        other => client.out.reply(other),
    }
}

pub(crate) fn bytes(content: &FileContent) -> Result<Vec<u8>, Problem> {
    content.bytes().ok_or_else(other_version)
}

/// Returns the problem of a reply that this program does not understand.
pub(crate) fn other_version() -> Problem {
    Problem::new(
        ProblemCode::Failed,
        "The running cosync has another version than this command.",
        "Restart it: `cosync down`, then `cosync up`.",
    )
}

/// `cosync conflicts show PATH`: the versions, and how each differs from the one in the folder.
pub(crate) async fn show_conflict(
    client: &Client,
    space: Option<String>,
    path: String,
) -> Result<(), Problem> {
    let reply = client.ask(Request::Conflicts { space: space.clone(), path: Some(path.clone()) }).await?;
    crate::commands::dispatch::refuse_nothing(&reply, Some(path.clone()))?;
    let Reply::Conflicts { conflicts } = &reply else { return client.out.reply(&reply) };
    let mut differences = Vec::new();
    for Conflict { versions, .. } in conflicts {
        let Some((here, others)) = versions.split_first() else { continue };
        for other in others {
            let (from, to) = (Some(here.id.clone()), Some(other.id.clone()));
            let ask = Request::Difference { space: space.clone(), path: path.clone(), from, to };
            match client.ask(ask).await {
                Ok(Reply::Difference(difference)) => differences.push(*difference),
                // No difference is shown. The list of versions is printed anyway.
                Ok(_) => {}
                Err(problem) => client.out.note(&format!("note: {}", safe(&problem.message))),
            }
        }
    }
    let mut text = crate::text::show::reply(&reply, now_ms());
    for difference in &differences {
        text.push('\n');
        text.push_str(&self::difference(difference));
    }
    client.out.own("conflicts", json!({ "conflicts": conflicts, "differences": differences }), &text)
}

/// Returns the text of a difference.
pub(crate) fn difference(difference: &Difference) -> String {
    let side = |version: &Version| {
        let author = match version.mine {
            true => "this device".to_owned(),
            false => called(version.by.as_deref(), &version.author),
        };
        format!("{} ({}, by {author})", short(&version.id), when(version.unix_ms, now_ms()))
    };
    let path = safe(&difference.path);
    let mut text = format!("--- {path}  {}\n+++ {path}  {}\n", side(&difference.from), side(&difference.to));
    let value = |value: &str| if value.is_empty() { "(no value)".to_owned() } else { lines(value) };
    for place in &difference.places {
        let name = if place.place.is_empty() { "the whole value" } else { &place.place };
        text.push_str(&format!("{}\n- {}\n+ {}\n", safe(name), value(&place.from), value(&place.to)));
    }
    match &difference.text {
        _ if !difference.places.is_empty() => {}
        Some(changes) if changes.is_empty() => text.push_str("Both hold the same text.\n"),
        Some(changes) => text.push_str(&lines(changes)),
        None => text.push_str(&format!(
            "Not text: {} and {}.\n",
            safe(&difference.from.what),
            safe(&difference.to.what)
        )),
    }
    text
}

/// Escapes control characters, but keeps line ends.
fn lines(text: &str) -> String {
    text.replace("\r\n", "\n").split('\n').map(safe).collect::<Vec<_>>().join("\n")
}
