//! How a command reaches the node: over its socket, or directly if this process runs it.
//!
//! `launch` starts and stops a node. `locate` and `spaces` find the space and the paths that a command
//! means, and `waiting` shows the progress of long requests.

pub(crate) mod launch;
pub(crate) mod locate;
pub(crate) mod moved;
mod queries;
pub(crate) mod spaces;
pub(crate) mod waiting;

use std::path::PathBuf;

use cs_daemon::{Handle, Home, http};
use cs_proto::api::{Call, Problem, ProblemCode, Reply, Request, Response, Status};

use crate::client::queries::Query;
use crate::text::live;
use crate::text::output::Output;

/// The state directory and the output of a command.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) home: Home,
    pub(crate) out: Output,
}

/// Where requests go.
#[derive(Clone, Debug)]
pub(crate) enum Line {
    /// The node in this process.
    Own(Handle),
    /// The node behind a socket.
    Socket(PathBuf),
}

impl Line {
    pub(crate) async fn ask(&self, request: Request) -> Result<Reply, Problem> {
        match self {
            Self::Own(handle) => handle.ask(request).await,
            Self::Socket(path) => http::ask(path, &request).await,
        }
    }

    pub(crate) async fn call(&self, call: Call) -> Result<Response, Problem> {
        match self {
            Self::Own(handle) => handle.call(call).await,
            Self::Socket(path) => http::call(path, &call).await,
        }
    }

    pub(crate) async fn query<Q: Query>(&self, query: Q) -> Result<Q::Answer, Problem> {
        Q::answer(self.call(query.into_call()).await?).ok_or_else(other_version)
    }

    pub(crate) async fn status(&self) -> Result<Status, Problem> {
        let Reply::Status(status) = self.ask(Request::Status).await? else { return Err(other_version()) };
        Ok(status)
    }
}

impl Client {
    pub(crate) fn new(home: Home, out: Output) -> Self {
        Self { home, out }
    }

    /// Returns whether a node answers for this state directory.
    pub(crate) async fn is_running(&self) -> bool {
        http::is_running(&self.home.socket()).await
    }

    /// Returns the connection to the running node.
    pub(crate) fn line(&self) -> Line {
        Line::Socket(self.home.socket())
    }

    /// Sends one request to the running node.
    pub(crate) async fn ask(&self, request: Request) -> Result<Reply, Problem> {
        self.patiently(self.line().ask(request)).await
    }

    /// Sends one call to the running node.
    pub(crate) async fn call(&self, call: Call) -> Result<Response, Problem> {
        self.patiently(self.line().call(call)).await
    }

    /// Sends one query to the running node.
    pub(crate) async fn query<Q: Query>(&self, query: Q) -> Result<Q::Answer, Problem> {
        self.patiently(self.line().query(query)).await
    }

    /// Asks the running node for its status.
    pub(crate) async fn status(&self) -> Result<Status, Problem> {
        self.patiently(self.line().status()).await
    }

    async fn patiently<T>(&self, answer: impl Future<Output = T>) -> T {
        live::patiently(self.out, "waiting for cosync to answer", answer).await
    }
}

/// Returns the problem of a reply that this program does not understand.
pub(crate) fn other_version() -> Problem {
    Problem::new(
        ProblemCode::Failed,
        "The running cosync has another version than this command.",
        "Restart it: `cosync down`, then `cosync up`.",
    )
}
