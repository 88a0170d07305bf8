//! A node in the foreground as a child process. It is killed when this is dropped.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use cs_proto::api::{Access, Invited, Problem, ProblemCode, Reply, Request, Space, Status};

use crate::real::{Usage, call, cosync, until, usage};

/// Time limit for an answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

/// Time limit for a node to end after it was asked to.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// A state directory, and the options of its node.
#[derive(Clone, Debug)]
pub struct Setup {
    home: PathBuf,
    options: Vec<String>,
    variables: Vec<(String, String)>,
    namespace: Option<String>,
}

impl Setup {
    /// Creates the setup of a node on a free loopback port. The node does not search the local
    /// network, and asks no router for a port mapping.
    pub fn new(home: impl Into<PathBuf>) -> Self {
        let options = ["--no-lan", "--no-port-mapping", "--listen", "127.0.0.1:0"].map(str::to_owned);
        Self { home: home.into(), options: options.into(), variables: Vec::new(), namespace: None }
    }

    /// Creates the setup of a node in a network namespace. With its default options, the node uses
    /// every address and searches the local network.
    pub fn within(namespace: &str, home: impl Into<PathBuf>) -> Self {
        Self { namespace: Some(namespace.to_owned()), options: Vec::new(), ..Self::new(home) }
    }

    /// Adds options to the command line that starts the node.
    #[must_use]
    pub fn with(mut self, options: &[&str]) -> Self {
        self.options.extend(options.iter().map(|option| (*option).to_owned()));
        self
    }

    /// Makes a node on loopback listen on this address instead of a free one.
    #[must_use]
    pub fn at(mut self, address: &str) -> Self {
        self.options.iter_mut().filter(|it| *it == "127.0.0.1:0").for_each(|it| address.clone_into(it));
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: impl Into<String>) -> Self {
        self.variables.push((name.to_owned(), value.into()));
        self
    }

    /// Returns the state directory.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Returns a command on this state directory that may start a node.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = match &self.namespace {
            None => Command::new(cosync()),
            Some(namespace) => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", namespace]).arg(cosync());
                command
            }
        };
        command.envs(self.variables.iter().cloned()).env_remove("COSYNC_HOME").arg("--home").arg(&self.home);
        command.args(arguments).args(&self.options).stdin(Stdio::null());
        command
    }

    /// Returns a command that asks the node which runs here.
    pub fn client(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(cosync());
        command.env_remove("COSYNC_HOME").arg("--home").arg(&self.home).args(arguments).stdin(Stdio::null());
        command
    }

    /// Sends a request to the node that runs here.
    ///
    /// # Errors
    /// The problem that the node returns; `NotRunning` if it does not answer.
    pub fn ask(&self, request: &Request) -> Result<Reply, Problem> {
        let gone = |error: io::Error| Problem::new(ProblemCode::NotRunning, error.to_string(), "");
        let strange = |error: serde_json::Error| Problem::new(ProblemCode::Failed, error.to_string(), "");
        let stream = UnixStream::connect(self.home.join("api.sock")).map_err(gone)?;
        stream.set_read_timeout(Some(ANSWER_LIMIT)).map_err(gone)?;
        let body = serde_json::to_vec(request).map_err(strange)?;
        let answer = call(stream, "POST /v1", &body).map_err(gone)?;
        if answer.status == 200 {
            serde_json::from_value(answer.body).map_err(strange)
        } else {
            Err(serde_json::from_value(answer.body).map_err(strange)?)
        }
    }

    /// Runs `cosync up`, and returns when the node answers.
    ///
    /// # Errors
    /// The output of a node that did not start.
    pub fn up(&self) -> io::Result<Node> {
        self.start(&["--json", "up"]).map(|(node, _)| node)
    }

    /// Runs a command that continues as a node in the foreground. Returns the node and the first
    /// line of output.
    ///
    /// # Errors
    /// The output of a node that did not start.
    pub fn start(&self, arguments: &[&str]) -> io::Result<(Node, String)> {
        std::fs::create_dir_all(&self.home)?;
        let log = self.home.join("stderr.log");
        let errors = File::options().append(true).create(true).open(&log)?;
        let mut child = self.command(arguments).stdout(Stdio::piped()).stderr(errors).spawn()?;
        let mut line = String::new();
        BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?).read_line(&mut line)?;
        let node = Node { setup: self.clone(), child };
        if line.is_empty() {
            return Err(io::Error::other(std::fs::read_to_string(log).unwrap_or_default()));
        }
        Ok((node, line))
    }
}

/// A running node.
#[derive(Debug)]
pub struct Node {
    setup: Setup,
    child: Child,
}

impl Node {
    /// Sends a request to the node.
    ///
    /// # Errors
    /// The same as for [`Setup::ask`].
    pub fn ask(&self, request: &Request) -> Result<Reply, Problem> {
        self.setup.ask(request)
    }

    /// Shares a folder, with an invitation for an hour.
    ///
    /// # Errors
    /// The same as for [`Node::ask`].
    pub fn share(&self, folder: &Path, access: Access) -> Result<Invited, Problem> {
        let folder = folder.to_string_lossy().into_owned();
        match self.ask(&Request::Share { folder, name: None, access, expires_s: 3600, history: None })? {
            Reply::Invited(invited) => Ok(invited),
            other => Err(unexpected(&other)),
        }
    }

    /// Joins by a code or an invitation. Returns when the node is a member.
    ///
    /// # Errors
    /// The same as for [`Node::ask`].
    pub fn join(&self, ticket: &str, folder: &Path) -> Result<(), Problem> {
        let folder = Some(folder.to_string_lossy().into_owned());
        self.ask(&Request::Join { ticket: ticket.to_owned(), folder, limit_s: Some(30) }).map(drop)
    }

    /// Returns the state of the node.
    ///
    /// # Errors
    /// The same as for [`Node::ask`].
    pub fn status(&self) -> Result<Status, Problem> {
        match self.ask(&Request::Status)? {
            Reply::Status(status) => Ok(status),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns its first space, if there is one and the node answers.
    pub fn space(&self) -> Option<Space> {
        self.status().ok()?.spaces.into_iter().next()
    }

    /// Returns the processor time and memory so far; `None` if the node has ended.
    pub fn usage(&self) -> Option<Usage> {
        usage(self.child.id())
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns whether it has ended by itself.
    pub fn has_ended(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Kills the process with SIGKILL, so it writes nothing more.
    ///
    /// # Errors
    /// If there is no such process.
    pub fn kill(mut self) -> io::Result<()> {
        self.child.kill()?;
        self.child.wait().map(drop)
    }

    /// Stops the node in an orderly way, and returns its exit status.
    ///
    /// # Errors
    /// `TimedOut` if it does not end.
    pub fn stop(mut self) -> io::Result<ExitStatus> {
        // The node may end before its answer is written.
        let _ = self.ask(&Request::Stop);
        let ended = until(STOP_LIMIT, || self.child.try_wait().transpose());
        ended.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Fails only if it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn unexpected(reply: &Reply) -> Problem {
    Problem::new(ProblemCode::Failed, format!("not the reply asked for: {reply:?}"), "")
}
