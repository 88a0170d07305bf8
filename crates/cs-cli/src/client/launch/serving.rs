//! Runs a command that needs a node, and starts one if none runs.

use cs_proto::api::{Problem, Reply, Request};

use crate::client::Client;
use crate::client::launch::foreground::{Running, Way};
use crate::client::launch::options::Node;
use crate::client::launch::{background, page, restart};
use crate::text::live::Live;

/// Runs `work` with the running node. If there is none, starts one, which continues afterwards.
pub(crate) async fn with_node<F>(client: &Client, node: &Node, no_wait: bool, work: F) -> Result<(), Problem>
where
    F: AsyncFnOnce(&cs_client::Node, &mut Live) -> Result<(), Problem>,
{
    let running = client.is_running().await;
    if running && node.is_given() {
        client.out.note("note: cosync is running already, so options of its start have no effect; `cosync down` stops it.");
    }
    if running {
        return work(&client.line(), &mut Live::new(client.out)).await;
    }
    if no_wait {
        background::start(client, node).await?;
        let line = client.line();
        let before = count_spaces(&line).await;
        let done = work(&line, &mut Live::new(client.out)).await;
        if done.is_err() && count_spaces(&line).await <= before {
            // Stops the node, which was started only for this. The error of `work` is the one to
            // report.
            let _ = background::stop(client).await;
        }
        return done;
    }
    let mut running = Running::start(client, node, Way::Foreground).await?;
    let line = running.line(client);
    match running.interruptible(async |live: &mut Live| work(&line, live).await).await {
        Ok(()) => stay(client, running, Way::Foreground).await,
        Err(problem) => {
            running.stop(client).await?;
            Err(problem)
        }
    }
}

/// Runs a node, and its page if that has a fixed address, until the node is stopped.
pub(crate) async fn stay(client: &Client, running: Running, way: Way) -> Result<(), Problem> {
    restart::arrived(client);
    page::resume(client);
    running.until_stopped(client).await.map(|()| restart::if_asked(client, way))
}

/// Returns how many spaces the node has. `None` if it does not answer.
async fn count_spaces(line: &cs_client::Node) -> Option<usize> {
    match line.ask(Request::Status).await {
        Ok(Reply::Status(status)) => Some(status.spaces.len()),
        _ => None,
    }
}
