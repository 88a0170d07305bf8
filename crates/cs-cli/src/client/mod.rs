//! How a command reaches the node: over its socket, or directly if this process runs it.
//!
//! `launch` starts and stops a node. `locate`, `names` and `spaces` find the space and the paths that a command
//! means, and `waiting` shows the progress of long requests. `notify` tells a person what the node needs.

pub(crate) mod launch;
pub(crate) mod locate;
pub(crate) mod moved;
pub(crate) mod names;
pub(crate) mod notify;
pub(crate) mod spaces;
pub(crate) mod waiting;

use cs_client::{Node, Query, Space};
use cs_daemon::{Home, http};
use cs_proto::api::{Call, Conditions, Problem, Reply, Request, Response, Status};

use crate::text::live;
use crate::text::output::Output;

/// The state directory and the output of a command.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) home: Home,
    pub(crate) out: Output,
    /// A reader of backups in this process, which answers in place of the node.
    reader: Option<Node>,
}

impl Client {
    pub(crate) fn new(home: Home, out: Output) -> Self {
        Self { home, out, reader: None }
    }

    pub(crate) fn is_reader(&self) -> bool {
        self.reader.is_some()
    }

    /// Returns whether a node answers for this state directory.
    pub(crate) async fn is_running(&self) -> bool {
        http::is_running(&self.home.socket()).await
    }

    /// Returns the connection to the running node.
    pub(crate) fn line(&self) -> Node {
        self.reader.clone().unwrap_or_else(|| Node::connect(&self.home))
    }

    /// Returns the space that a command names, or the only one.
    pub(crate) fn space(&self, named: Option<String>) -> Space {
        self.line().space_named(named)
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

    /// Asks the running node for its status and its conditions.
    pub(crate) async fn conditions(&self) -> Result<Conditions, Problem> {
        self.patiently(self.line().conditions()).await
    }

    /// Asks the running node for its status.
    pub(crate) async fn status(&self) -> Result<Status, Problem> {
        self.patiently(self.line().status()).await
    }

    /// Waits for an answer, and says so if that takes long.
    pub(crate) async fn patiently<T>(&self, answer: impl Future<Output = T>) -> T {
        live::patiently(self.out, "waiting for cosync to answer", answer).await
    }
}
