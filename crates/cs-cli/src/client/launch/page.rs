//! Starts the process that serves the page.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;

use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

use crate::client::Client;
use crate::client::launch::{background, trace};
use crate::system;
use crate::system::place;
use crate::text::config::page::Address;

/// The file with the user's choices.
pub(crate) const CHOSEN: &str = "address.json";

/// Starts the server together with a node, if the page has a fixed address.
pub(crate) fn resume(client: &Client) {
    if chosen(&client.home).listen.is_some()
        && let Ok(mut server) = spawn(client)
    {
        tokio::spawn(async move {
            match read_link(&mut server).await {
                Ok(_) => drop(server.wait().await),
                Err(problem) => {
                    tracing::warn!(target: trace::TARGET, "{}", problem.message)
                }
            }
        });
    }
}

/// Returns a file of the page in the state directory.
pub(crate) fn file(home: &Home, name: &str) -> PathBuf {
    home.path().join("web").join(name)
}

pub(crate) fn chosen(home: &Home) -> Address {
    Address::read(&file(home, CHOSEN))
}

pub(crate) fn failed(error: io::Error) -> Problem {
    let what = format!("The page cannot be served: {}.", place::plain(&error));
    Problem::new(ProblemCode::Failed, what, "Try again, or use `cosync status`.")
}

/// Makes sure that the server runs, and returns a link that signs in.
pub(crate) async fn link(client: &Client) -> Result<String, Problem> {
    read_link(&mut spawn(client).map_err(failed)?).await
}

fn spawn(client: &Client) -> io::Result<Child> {
    system::spawn_lasting(background::command(client, &["web", "--serve"])?.stderr(Stdio::null()))
}

async fn read_link(server: &mut Child) -> Result<String, Problem> {
    let mut line = String::new();
    if let Some(out) = server.stdout.take() {
        BufReader::new(out).read_line(&mut line).await.map_err(failed)?;
    }
    match line.trim() {
        url if url.starts_with("http") => Ok(url.to_owned()),
        other => Err(serde_json::from_str(other)
            .unwrap_or_else(|_| failed(io::Error::other("it ended while it started")))),
    }
}
