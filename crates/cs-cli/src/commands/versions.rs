//! `cosync cat`, `diff` and `conflicts show`.

use cs_client::other_version;
use cs_proto::api::{Conflict, FileContent, Problem, ProblemCode, Reply, Request};
use serde_json::json;

use crate::client::Client;
use crate::commands::request;
use crate::text::show;
use crate::text::words::{now_ms, safe};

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

/// `cosync conflicts show PATH`: the versions, and how each differs from the one in the folder.
pub(crate) async fn show_conflict(
    client: &Client,
    space: Option<String>,
    path: String,
) -> Result<(), Problem> {
    let reply = client.ask(Request::Conflicts { space: space.clone(), path: Some(path.clone()) }).await?;
    request::refuse_nothing(&reply, Some(path.clone()))?;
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
    let mut text = show::reply(&reply, now_ms());
    for difference in &differences {
        text.push('\n');
        text.push_str(&show::difference::text(difference));
    }
    client.out.own("conflicts", json!({ "conflicts": conflicts, "differences": differences }), &text)
}
