//! Runs a listing for several spaces: as text under their names, or as one JSON object.

use cs_proto::api::{Problem, ProblemCode, Space};
use serde_json::{Map, Value, json};

use crate::client::Client;
use crate::commands::args::Command;
use crate::commands::dispatch::dispatch;
use crate::text::output;
use crate::text::words::safe;

/// Runs the command that `listing` makes once for each space. One that fails does not stop the others.
pub(crate) async fn run(
    client: &Client,
    mut spaces: Vec<Space>,
    listing: impl Fn() -> Command,
) -> Result<(), Problem> {
    let kind = listing();
    let applies = |space: &Space| match kind {
        Command::Safe(_) | Command::Who { .. } => true,
        Command::Ignore { .. } => space.folder.is_some(),
        _ => space.keeps.is_none(),
    };
    if spaces.iter().any(applies) {
        spaces.retain(applies);
    }
    let (mut replies, mut problems) = (Vec::new(), Vec::new());
    for (at, space) in spaces.iter().enumerate() {
        let mut command = listing();
        command.subject().into_iter().for_each(|subject| *subject.space = Some(space.id.clone()));
        let work = Box::pin(dispatch(command, client));
        let end = if client.out.is_json() {
            let (end, printed) = output::collect(work).await;
            replies.extend(serde_json::from_slice(&printed).map(|reply| (space.name.as_str(), reply)));
            end
        } else {
            client.out.text(&format!("{}{}:\n", if at == 0 { "" } else { "\n" }, safe(&space.name)))?;
            work.await.inspect_err(|problem| client.out.note(&safe(&problem.message)))
        };
        problems
            .extend(end.err().map(|it| Problem { message: format!("{}: {}", space.name, it.message), ..it }));
    }
    if let Some((kind, object)) = merged(replies) {
        client.out.own(&kind, object, "")?;
    }
    if matches!(kind, Command::Deletions { .. }) && spaces.iter().any(|space| space.held_deletions > 0) {
        client.out.note("\nTo decide about all deletions of a space, add `-s NAME`.");
    }
    // Not every space need have something at the time of `--at`.
    if problems.len() < spaces.len() {
        problems.retain(|problem| problem.code != ProblemCode::NotFound);
    }
    let all =
        problems.into_iter().reduce(|all, it| Problem { message: all.message + " " + &it.message, ..all });
    all.map_or(Ok(()), Err)
}

/// Returns one reply with its kind. Replies that are a list become one list, and others the items of
/// `spaces`. Each item names its space.
fn merged(replies: Vec<(&str, Map<String, Value>)>) -> Option<(String, Value)> {
    let (mut items, mut names) = (Vec::new(), None);
    for (space, mut reply) in replies {
        let (kind, _) = (reply.remove("reply")?, reply.remove("version"));
        let (before, is_one) = (items.len(), reply.len() == 1);
        if let Some((field, Value::Array(list))) = reply.iter_mut().next().filter(|_| is_one) {
            names = Some((kind.as_str()?.to_owned(), field.clone()));
            items.append(list);
        } else {
            names = Some(("spaces".to_owned(), "spaces".to_owned()));
            items.push(reply.into());
        }
        for item in items[before..].iter_mut().filter_map(Value::as_object_mut) {
            item.insert("space".to_owned(), space.into());
        }
    }
    names.map(|(kind, field)| (kind, json!({ field: items })))
}
