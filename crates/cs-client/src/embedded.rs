//! Runs a node inside this program, on threads of its own.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::thread::JoinHandle;

use cs_daemon::{Driver, Handle, Home, Options, StartError, http};
use cs_identity::NodeId;
use cs_proto::api::{ProblemCode, Request};
use tokio::sync::{oneshot, watch};

use crate::{Error, Node};

/// The threads for the sockets of a node. Its core and each folder have another one.
const SOCKET_THREADS: usize = 2;

/// The settings of a node that runs in this program.
///
/// By default it listens on all interfaces, finds devices on the local network, and asks the router
/// for a port, as `cosync` does. It contacts no server that you did not name.
#[derive(Clone, Debug)]
pub struct Builder(Options);

impl Default for Builder {
    fn default() -> Self {
        Self(Options { lan: true, ..Options::default() })
    }
}

impl Builder {
    /// Listens on this address, and not on all interfaces. Port 0 means any free one.
    #[must_use]
    pub fn listen(mut self, address: SocketAddr) -> Self {
        self.0.listen.push(address);
        self
    }

    /// Sets whether the node looks for devices on the local network, and is found there.
    #[must_use]
    pub fn lan(mut self, is_on: bool) -> Self {
        self.0.lan = is_on;
        self
    }

    /// Sets whether the node asks the router for a port.
    #[must_use]
    pub fn port_mapping(mut self, is_on: bool) -> Self {
        self.0.no_port_mapping = !is_on;
        self
    }

    /// Adds a bootstrap node, through which devices behind routers find each other. Invitations pass it
    /// on.
    #[must_use]
    pub fn bootstrap(mut self, id: NodeId, address: SocketAddr) -> Self {
        self.0.bootstrap.push((id, address));
        self
    }

    /// Opens the node of a state directory, which is created if it is missing. While it runs,
    /// `cosync --home DIR` and [`Node::connect`] reach it too.
    ///
    /// # Errors
    /// `NotRunning` if another node uses the directory, `Disk`, `Corrupt`, or `Failed` if the node cannot
    /// listen.
    pub async fn open(self, dir: impl Into<PathBuf>) -> Result<Node, Error> {
        let home = Home::find(Some(dir.into())).map_err(failed)?;
        let dir = home.path().to_owned();
        let node = start(&dir, async move || {
            let (driver, handle, _) = Driver::open(&home, self.0, Box::new(|_| {})).await?;
            match http::listen(&home.socket()) {
                Ok(listener) => drop(tokio::spawn(http::serve(listener, handle.clone()))),
                // The path is too long for a socket. This program does not need one.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
                Err(error) => return Err(StartError::Home(home.path().display().to_string(), error)),
            }
            Ok((driver, handle))
        })
        .await?;
        node.listed().await?;
        Ok(node)
    }

    /// Opens a node with a new key that keeps everything in memory.
    ///
    /// # Errors
    /// `Failed` if the node cannot listen.
    pub async fn open_in_memory(self) -> Result<Node, Error> {
        start(Path::new("/memory"), async move || Driver::in_memory(self.0, Box::new(|_| {})).await).await
    }
}

/// The thread of a node. The node stops when this is dropped.
#[derive(Debug)]
pub(crate) struct Running {
    is_stopped: watch::Sender<bool>,
    /// The result of the node, once all its tasks have ended.
    ended: watch::Receiver<Option<Result<(), Error>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Running {
    pub(crate) async fn stop(&self) -> Result<(), Error> {
        self.is_stopped.send_replace(true);
        let result = self.ended.clone().wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        if let Some(thread) = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take() {
            let _ = thread.join();
        }
        result.unwrap_or_else(|| Err(fault()))
    }
}

async fn start(
    dir: &Path,
    open: impl AsyncFnOnce() -> Result<(Driver, Handle), StartError> + Send + 'static,
) -> Result<Node, Error> {
    let ((opened, handle), (is_stopped, stopped)) = (oneshot::channel(), watch::channel(false));
    let (result, ended) = watch::channel(None);
    let run = move || {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(SOCKET_THREADS).thread_name("cosync-net").enable_all().build();
        // The runtime is dropped before the result is sent, and with it all tasks and sockets.
        let ran = runtime.map_err(failed).and_then(|runtime| {
            runtime.block_on(async {
                let (driver, handle) = open().await.map_err(not_started)?;
                let _ = opened.send(handle.clone());
                run(driver, handle, stopped).await
            })
        });
        result.send_replace(Some(ran));
    };
    let thread = std::thread::Builder::new().name("cosync".into()).spawn(run).map_err(failed)?;
    let running = Running { is_stopped, ended, thread: Mutex::new(Some(thread)) };
    match handle.await {
        Ok(handle) => Ok(Node::embedded(dir, handle, running)),
        Err(_) => Err(running.stop().await.err().unwrap_or_else(fault)),
    }
}

async fn run(driver: Driver, handle: Handle, mut stopped: watch::Receiver<bool>) -> Result<(), Error> {
    tokio::spawn(async move {
        // An error means that the last `Node` was dropped.
        let _ = stopped.wait_for(|is_stopped| *is_stopped).await;
        handle.ask(Request::Stop).await
    });
    let broken = |error| Error::new(ProblemCode::Corrupt, format!("The store cannot be read: {error}."));
    driver.run().await.map_err(broken)
}

fn not_started(error: StartError) -> Error {
    let (code, what) = match &error {
        StartError::Locked(dir) => {
            (ProblemCode::NotRunning, format!("another node uses the state directory {dir}"))
        }
        StartError::Home(..) => (ProblemCode::Disk, error.to_string()),
        StartError::Store(_) | StartError::Broken(_) => (ProblemCode::Corrupt, error.to_string()),
        _ => (ProblemCode::Failed, error.to_string()),
    };
    Error::new(code, format!("The node cannot start: {what}."))
}

fn failed(error: io::Error) -> Error {
    Error::new(ProblemCode::Failed, format!("The node cannot start: {error}."))
}

fn fault() -> Error {
    Error::new(ProblemCode::Failed, "The node has ended because of a fault in the program.".to_owned())
}
