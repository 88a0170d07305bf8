//! Waits for long work of the node, and shows its status meanwhile.

use std::pin::pin;

use cs_client::{Node, other_version};
use cs_proto::api::{Call, Problem, Reply, Request, SpaceState, Status};

use crate::text::live::{Live, PATIENCE};

/// Waits for the answer to a `join`, and shows what the node waits for.
pub(crate) async fn join(live: &mut Live, line: &Node, call: impl Into<Call>) -> Result<Reply, Problem> {
    told(live, line, call, |status| status.joining.first().cloned()).await
}

/// Waits for an answer. Meanwhile shows the text that `text` makes of the node's status.
pub(crate) async fn told(
    live: &mut Live,
    line: &Node,
    call: impl Into<Call>,
    mut text: impl FnMut(&Status) -> Option<String>,
) -> Result<Reply, Problem> {
    let mut answer = pin!(line.call(call.into()));
    loop {
        tokio::select! {
            answer = &mut answer => {
                live.clear();
                return answer?.into_reply().ok_or_else(other_version);
            }
            () = tokio::time::sleep(live.interval().min(PATIENCE / 2)) => {}
        }
        if let Ok(Reply::Status(status)) = line.ask(Request::Status).await
            && let Some(text) = text(&status)
        {
            live.show(&text);
        }
    }
}

/// Shows progress until all known content of a space is here, as far as the disk can hold it.
/// Returns whether a path has a problem.
pub(crate) async fn first_sync(live: &mut Live, line: &Node, space: &str) -> Result<bool, Problem> {
    let has_gaps = loop {
        let mut report = line.conditions().await?;
        report.status.spaces.retain(|s| s.id == space);
        match report.status.spaces.first() {
            // The state is about this device. Others may still lack content.
            Some(s) if s.state == SpaceState::UpToDate => {
                break s.problems.iter().any(|it| !it.path.is_empty());
            }
            Some(_) => live.status(&report),
            None => break false,
        }
        tokio::time::sleep(live.interval()).await;
    };
    live.clear();
    Ok(has_gaps)
}
