//! The steps before `cosync revoke` that keep content from being lost.

use std::time::{Duration, Instant};

use cs_proto::api::{
    Call, CheckQuery, CopiesQuery, HandOverProgress, HandOverQuery, LastCopies, LastCopiesQuery, Problem,
    ProblemCode, Response,
};
use cs_proto::build;

use super::{Waiting, check};
use crate::client::Client;
use crate::text::input;
use crate::text::words::{now_ms, safe as printable, size};

/// A keeper that reports no progress for this time is not waited for.
const PATIENCE: Duration = Duration::from_secs(120);

/// The steps before a revocation that the user wants to leave out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Haste {
    /// Ask no questions.
    pub(crate) yes: bool,
    /// Do not wait for the handover of a keeper.
    pub(crate) now: bool,
}

/// Prepares the revocation of a member. On a terminal, it asks if files may be lost.
pub(crate) async fn check_copies(
    client: &Client,
    space: &str,
    node: &str,
    haste: Haste,
) -> Result<(), Problem> {
    let (space, node) = (Some(space.to_owned()), node.to_owned());
    if !haste.now {
        hand_over(
            client,
            build!(HandOverQuery { space: space.clone(), node: node.clone(), number: now_ms() }),
        )
        .await?;
    }
    let query = build!(LastCopiesQuery { space, node });
    if !haste.yes
        && let Ok(Response::LastCopies(LastCopies { warning: Some(warning), .. })) =
            client.call(Call::LastCopies(query)).await
        && input::confirm(&format!("{} Revoke it anyway?", printable(&warning))) == Some(false)
    {
        return Err(Problem::new(
            ProblemCode::Usage,
            "Nothing was revoked.",
            "`cosync fetch PATH` gets the files first. `cosync invite --keeper` adds a keeper for the shards.",
        ));
    }
    Ok(())
}

/// Waits until a running keeper has copied its pieces to the other keepers.
async fn hand_over(client: &Client, query: HandOverQuery) -> Result<(), Problem> {
    let (mut waiting, mut last, mut changed_at) =
        (Waiting::new(client), HandOverProgress::default(), Instant::now());
    // The revocation itself reports what is wrong with the request.
    while !last.over
        && let Ok(Response::HandOver(progress)) = client.call(Call::HandOver(query.clone())).await
    {
        if progress != last {
            (last, changed_at) = (progress, Instant::now());
        } else if changed_at.elapsed() > PATIENCE {
            return Err(Problem::new(
                ProblemCode::Failed,
                "The keeper has stopped handing over its shards, so it was not revoked.",
                "Run this again to continue. `cosync revoke --now` does not wait for the keeper.",
            ));
        }
        waiting
            .pause(&format!("the keeper hands over its shards: {}; `--now` does not wait", size(last.bytes)))
            .await;
    }
    drop(waiting);
    if last.unable {
        client
            .out
            .note("note: this keeper runs an older version of cosync, which cannot hand over its shards.");
    } else if last.bytes > 0 {
        client.out.note(&format!("The keeper has handed over {} to the other keepers.", size(last.bytes)));
    }
    if last.compared > 0 {
        // The warning needs confirmations that know the new places.
        let copies = build!(CopiesQuery { space: query.space, within_s: Some(0) });
        check(client, build!(CheckQuery { copies })).await?;
    }
    Ok(())
}
