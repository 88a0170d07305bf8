//! Gives a new folder to the disks, buckets and servers that were attached for all folders.

use std::collections::BTreeMap;

use cs_client::Node;
use cs_proto::api::{AttachStore, Call, Invited, Problem, Recipient, Request, Store};
use cs_proto::build;

use crate::client::Client;
use crate::commands::offers;
use crate::commands::stores::stores;
use crate::text::input::question;
use crate::text::live;
use crate::text::words::safe;

/// Backs up a space that was just made, and returns a line for each backup. The caller sends it to the
/// servers that the user has `named`. A failure does not undo the sharing, so it only gets its line.
pub(super) async fn back_up(client: &Client, line: &Node, new: &Invited, named: &[Recipient]) -> String {
    let name = safe(&new.name);
    let failed = |place: &str, problem: Problem| {
        safe(&format!("{place} has no backup of `{name}`. {} {}", problem.message, problem.hint)) + "\n"
    };
    let known = stores(line, Call::Stores).await.unwrap_or_default();
    let for_all = known.iter().filter(|it| it.is_for_all && it.is_agreed).map(|it| (&it.node, it));
    let mut text = String::new();
    for store in BTreeMap::from_iter(for_all).into_values() {
        text +=
            &attach(client, line, new, store).await.unwrap_or_else(|why| failed(&store.place.address, why));
    }
    let mut servers = offers::list(line).await.unwrap_or_default().servers;
    servers.retain(|server| server.is_for_all && named.iter().all(|it| it.node != server.node));
    for server in &servers {
        let invite = Request::InviteKeeper { space: Some(new.space.clone()), expires_s: offers::TO_SERVER_S };
        let offered = offers::offer(client, line, (&new.space, &new.name), server, invite).await;
        text += &offered.unwrap_or_else(|why| failed(&server.name, why));
    }
    if text.is_empty() && !known.is_empty() && named.iter().all(|it| !it.is_keeper) {
        text = format!("`{name}` has no backup: `cosync attach` adds one.\n");
    }
    text
}

async fn attach(client: &Client, line: &Node, new: &Invited, store: &Store) -> Result<String, Problem> {
    let (name, place) = (safe(&new.name), safe(&store.place.address));
    let question =
        format!("Back up `{name}` in {place}? All who may write in it get the keys of that bucket.");
    if store.place.bucket().is_some() && !question::offer(client.out, &question, false).await {
        return Ok(format!(
            "{place} has no backup of `{name}`, since its writers would get the keys. To add it, run \
             `cosync attach` with `--space`.\n"
        ));
    }
    let asked = build!(AttachStore { space: Some(new.space.clone()), same_as: Some(store.node.clone()) });
    live::patiently(client.out, "trying the store", stores(line, Call::AttachStore(asked.into()))).await?;
    Ok(format!("{place} gets a backup of `{name}`.\n"))
}
