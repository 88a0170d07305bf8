//! `cosync revoke`.

use cs_proto::api::{Call, LastCopies, LastCopiesQuery, Problem, ProblemCode, Request, Response};
use cs_proto::build;

use crate::client::Client;
use crate::input;
use crate::words::safe as printable;

/// Runs `cosync revoke`. On a terminal, it asks first if files may be lost.
pub(crate) async fn revoke(
    client: &Client,
    space: Option<String>,
    node: String,
    yes: bool,
) -> Result<(), Problem> {
    let query = build!(LastCopiesQuery { space: space.clone(), node: node.clone() });
    if !yes
        && let Ok(Response::LastCopies(LastCopies { warning: Some(warning), .. })) =
            client.call(Call::LastCopies(query)).await
        && input::confirm(&format!("{} Revoke it all the same?", printable(&warning))) == Some(false)
    {
        return Err(Problem::new(
            ProblemCode::Usage,
            "Nothing was revoked.",
            "`cosync fetch PATH` gets the files first.",
        ));
    }
    client.out.reply(&client.ask(Request::Revoke { space, node }).await?)
}
