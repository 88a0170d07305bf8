//! Sends requests to the node: over its socket, or directly if this process runs it.

pub(crate) mod launch;
pub(crate) mod locate;
pub(crate) mod moved;

use std::io::Read;
use std::path::PathBuf;

use cs_daemon::{Handle, Home, http};
use cs_folder::text;
use cs_proto::api::{Call, Problem, ProblemCode, Reply, Request, Response};

use crate::text::input::json;
use crate::text::live;
use crate::text::output::Output;

/// Largest JSON text read from standard input, in bytes. It is larger than the limit of the API,
/// since white space is removed before the request is sent.
const MAX_INPUT: u64 = 64 << 20;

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
        live::patiently(self.out, "waiting for cosync to answer", self.line().ask(request)).await
    }

    /// Sends one call to the running node.
    pub(crate) async fn call(&self, call: Call) -> Result<Response, Problem> {
        live::patiently(self.out, "waiting for cosync to answer", self.line().call(call)).await
    }
}

/// Reads the JSON value of a `put`: the argument itself, or standard input for `-`.
pub(crate) fn read_json(typed: &str) -> Result<serde_json::Value, Problem> {
    let refuse = |what: String, hint: &str| Err(Problem::new(ProblemCode::Usage, what, hint));
    if typed != "-" {
        return json::read(typed).or_else(|unread| {
            let hint = "Put the value in single quotes, as in '{\"milk\": true}', or pipe it in and give `-` as the value.";
            refuse(format!("The value is not JSON: {unread}."), hint)
        });
    }
    let mut input = Vec::new();
    if let Err(error) = std::io::stdin().lock().take(MAX_INPUT + 1).read_to_end(&mut input) {
        return refuse(
            format!("Standard input cannot be read: {error}."),
            "Pipe the value in, or give it as an argument.",
        );
    }
    if input.len() as u64 > MAX_INPUT {
        return refuse(
            "The value on standard input is longer than 64 MiB.".to_owned(),
            "A document holds at most 16 MiB. Put larger data into files of the folder.",
        );
    }
    let text = match text::decode(&input) {
        Ok(text) => text,
        Err(place) => {
            return refuse(format!("Standard input, {place}."), "Save the file as UTF-8, and try again.");
        }
    };
    json::read(&text).or_else(|unread| {
        refuse(format!("Standard input is not JSON: {unread}."), "Correct it there, and try again.")
    })
}
