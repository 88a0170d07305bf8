//! A directory, and a server that answers by a script. `tests/net/buckets.rs` of the workspace has real servers.

mod directory;
mod providers;
mod scripted;
mod tls;

use cs_objects::{Client, Failure, Pace, Reply, Request};

async fn run(client: &Client, request: Request) -> Result<Reply, Failure> {
    client.run(request, &Pace::default()).await
}

fn put(name: &str) -> Request {
    Request::Put { name: name.into(), bytes: b"hello".to_vec(), lock: None }
}

async fn names(client: &Client, prefix: &str) -> Result<Vec<String>, Failure> {
    let listed = run(client, Request::List { prefix: prefix.into(), versions: false }).await?;
    let Reply::List { entries, .. } = listed else { panic!("{listed:?}") };
    Ok(entries.into_iter().map(|entry| entry.name).collect())
}
