//! Restarts the node, so that changed settings apply.
//!
//! A service must keep its process, or its manager would take it for stopped. So a node that ends
//! while a marker file exists replaces itself. Where a system cannot do that, the caller starts one.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use cs_proto::api::{Problem, ProblemCode, Request};

use crate::client::Client;
use crate::client::launch::foreground::Way;
use crate::client::launch::options::Node;
use crate::client::launch::{background, problems};
use crate::system;

/// A node that is away for this long has not replaced itself.
const GAP: Duration = Duration::from_secs(3);
const LIMIT: Duration = Duration::from_secs(5 * 60);
const POLL: Duration = Duration::from_millis(50);

fn marker(client: &Client) -> PathBuf {
    client.home.path().join("restart")
}

/// Restarts the node, or starts it. Returns when the new one runs.
pub(crate) async fn run(client: &Client) -> Result<(), Problem> {
    std::fs::write(marker(client), "").map_err(|error| problems::home_problem(client, &error))?;
    // The node may end before its answer is written.
    let _ = client.ask(Request::Stop).await;
    let (begun, mut seen_at) = (Instant::now(), Instant::now());
    while marker(client).exists() && seen_at.elapsed() < GAP && begun.elapsed() < LIMIT {
        tokio::time::sleep(POLL).await;
        if client.is_running().await {
            seen_at = Instant::now();
        }
    }
    if std::fs::remove_file(marker(client)).is_err() {
        return Ok(());
    }
    if client.is_running().await {
        return Err(Problem::new(ProblemCode::Failed, "cosync has not restarted.", "Its log says why."));
    }
    background::start(client, &Node::default()).await.map(drop)
}

/// Notes that a node has started.
pub(crate) fn arrived(client: &Client) {
    let _ = std::fs::remove_file(marker(client));
}

/// Replaces this process by a new node, if [`run`] has stopped this one. The options of the first
/// start are in the configuration file.
pub(crate) fn if_asked(client: &Client, way: Way) {
    let Some(program) = std::env::current_exe().ok().filter(|_| marker(client).exists()) else { return };
    let mut command = Command::new(program);
    command.arg("up").arg("--home").arg(client.home.path());
    command
        .args(client.out.is_json().then_some("--json"))
        .args((way == Way::Background).then_some("--detached"));
    system::replace_process(command);
}
