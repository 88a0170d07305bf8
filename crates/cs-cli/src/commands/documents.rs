//! `cosync get`, and `cosync put` with a condition or a schema.

use cs_client::other_version;
use cs_proto::api::{Call, Problem, Reply, Response, Write};
use serde_json::{Value, json};

use crate::client::Client;
use crate::text::words;

pub(crate) async fn get(client: &Client, space: Option<String>, path: String) -> Result<(), Problem> {
    let read = client.patiently(client.space(space).doc::<Value>(&path).read()).await?;
    let object = json!({ "path": path, "value": *read, "conflicts": read.conflicts(), "at": read.version() });
    client.out.own("document", object, &format!("{:#}\n", *read))?;
    if !read.conflicts().is_empty() {
        let places = words::safe(&read.conflicts().join(", "));
        client.out.note(&format!(
            "note: concurrent edits could not be merged at {places}. One of the values is shown."
        ));
    }
    Ok(())
}

pub(crate) async fn put(client: &Client, write: Write) -> Result<(), Problem> {
    let message = format!("`{}` exists, so nothing was written.", write.path);
    match client.call(Call::Write(Box::new(write))).await? {
        Response::Exists => {
            client.out.own("exists", json!({ "message": message }), &(words::safe(&message) + "\n"))
        }
        Response::Reply(reply) if matches!(*reply, Reply::Done { .. }) => client.out.reply(&reply),
        _ => Err(other_version()),
    }
}
