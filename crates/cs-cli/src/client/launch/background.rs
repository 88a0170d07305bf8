//! Starts a node in the background, and stops a running node.

use std::fs::File;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use cs_proto::api::{API_VERSION, Problem, ProblemCode, Request};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::client::Client;
use crate::client::launch::options::{self, Node};
use crate::client::launch::problems;
use crate::system;
use crate::text::live;

/// How often the command checks whether the node has ended.
const POLL: Duration = Duration::from_millis(20);

/// The first line that a node in the background prints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Started {
    pub(crate) node: String,
    pub(crate) pid: u32,
}

impl Started {
    pub(crate) fn line(&self) -> String {
        serde_json::json!({ "version": API_VERSION, "reply": "started", "node": self.node, "pid": self.pid })
            .to_string()
    }
}

/// Starts a node in the background and returns when it answers.
pub(crate) async fn start(client: &Client, node: &Node) -> Result<Started, Problem> {
    let unusable = |error: io::Error| problems::home_problem(client, &error);
    let log = open_log(client).map_err(unusable)?;
    let failed = |error: io::Error| {
        let what = format!("cosync cannot be started in the background: {error}.");
        Problem::new(ProblemCode::Failed, what, "Run it in the foreground: `cosync up`.")
    };
    let mut command = command(client, &["--json", "up", "--detached"]).map_err(failed)?;
    let mut child = system::spawn_lasting(command.args(node.to_args()).stderr(log)).map_err(failed)?;
    let mut line = String::new();
    if let Some(out) = child.stdout.take() {
        let mut out = BufReader::new(out);
        let read = live::patiently(client.out, "waiting for cosync to start", out.read_line(&mut line)).await;
        read.map_err(failed)?;
    }
    if let Ok(started) = serde_json::from_str::<Started>(&line) {
        options::remember(client, node);
        return Ok(started);
    }
    Err(serde_json::from_str::<Problem>(&line).unwrap_or_else(|_| {
        Problem::new(
            ProblemCode::Failed,
            "cosync ended while it started.",
            format!("Its log says why: {}", client.home.log().display()),
        )
    }))
}

/// Returns this program with these arguments as a command that outlives this process. Its standard
/// output is a pipe.
pub(crate) fn command(client: &Client, arguments: &[&str]) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(arguments).arg("--home").arg(client.home.path());
    system::detach(command.stdin(Stdio::null()).stdout(Stdio::piped()));
    Ok(command)
}

/// Opens the log of a node in the background. Creates it and the state directory if they are missing.
pub(crate) fn open_log(client: &Client) -> io::Result<File> {
    client.home.create()?;
    system::private_file().append(true).open(client.home.log())
}

/// Stops the node that runs, and waits until it has ended.
pub(crate) async fn stop(client: &Client) -> Result<(), Problem> {
    match client.ask(Request::Stop).await {
        // The node may end before its answer is written.
        Err(problem) if problem.code != ProblemCode::NotRunning => return Err(problem),
        _ => {}
    }
    let ended = async {
        while client.is_running().await {
            tokio::time::sleep(POLL).await;
        }
    };
    live::patiently(client.out, "waiting for cosync to stop", ended).await;
    Ok(())
}
