//! A node that this process runs until a signal or `cosync down` ends it.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use cs_daemon::{Handle, Starting, http};
use cs_engine::Event;
use cs_proto::api::{Call, Problem, ProblemCode, Request, Response};
use cs_store::{Recovery, StoreError};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::{JoinError, JoinHandle};
use tokio::time::{Instant, sleep, sleep_until};

use crate::client::launch::options::{self, Node};
use crate::client::launch::{problems, relays, trace};
use crate::client::{Client, notify};
use crate::system;
use crate::system::{Signal, place};
use crate::text::config::{Config, Listen, Role};
use crate::text::live::Live;
use crate::text::words;

/// Longest time that a node takes to stop when asked, even if it is still busy.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// How a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// It ends with the terminal or script that started it.
    Foreground,
    /// It continues after its terminal is closed.
    Background,
}

/// A running node in this process, with its local API.
pub(crate) struct Running {
    handle: Handle,
    node: JoinHandle<Result<(), StoreError>>,
    api: JoinHandle<()>,
    events: UnboundedReceiver<Event>,
    signals: Signals,
    live: Live,
}

impl Running {
    /// Opens the state directory, and starts the node and its API.
    pub(crate) async fn start(client: &Client, node: &Node, way: Way) -> Result<Self, Problem> {
        let live = Live::new(client.out);
        trace::begin(
            client.home.log(),
            if way == Way::Background { "warn,cosync=info,mainline=off" } else { "warn,mainline=off" },
            live.bar(),
        )?;
        // From here on, a signal stops the node in an orderly way instead of killing it.
        let signals = Signals::catch(way)?;
        system::allow_many_files();
        let options = options::of(client, node).await?;
        let (sender, events) = unbounded_channel();
        let log = move |event: &Event| {
            trace::event(event);
            if trace::notice(event).is_some() {
                // There is no receiver while the node stops.
                let _ = sender.send(event.clone());
            }
        };
        let Config {
            old_versions,
            scan_interval,
            scrub_interval,
            relay_command,
            compression,
            external,
            metrics,
            internet,
            ..
        } = Config::read(&client.home.config())?;
        let turn_servers = options::turn_servers(client, node)?;
        let refused = |error| problems::problem_of(client, &error);
        let (starting, handle) = Starting::new(&client.home, options).await.map_err(refused)?;
        for Listen(addr) in if node.metrics.is_empty() { &metrics } else { &node.metrics } {
            let listener = TcpListener::bind(addr).await.map_err(|error| metrics_problem(addr, &error))?;
            tokio::spawn(http::serve_metrics(listener, handle.clone()));
        }
        // The socket opens early. So commands wait for a node that starts, and do not call it stopped.
        let listener = http::listen(&client.home.socket()).map_err(|error| socket_problem(client, &error))?;
        let api = tokio::spawn(http::serve(listener, handle.clone()));
        let (mut driver, recovery) = starting.finish(Box::new(log)).await.map_err(refused)?;
        driver.set_kept_limit(old_versions.0);
        driver.set_scan_interval(scan_interval.0);
        driver.set_scrub_interval(scrub_interval.0);
        driver.set_compression(compression);
        driver.set_build(crate::system::BUILD);
        driver.follow(options::names(client, node)?);
        driver.set_turn_servers(turn_servers);
        if !relay_command.0.is_empty() {
            driver.set_turn_provider(move || relays::ask(relay_command.0.clone()));
        }
        let external = if node.external.is_empty() { &external } else { &node.external };
        driver.set_external(external.iter().map(|ip| ip.0).collect());
        driver.set_internet_servers(internet);
        driver.serve_members(options::role(client, node)? == Role::Auto);
        driver.on_alert(notify::sender(client.home.clone()));
        tell_recovery(client, &recovery);
        // For a node in the background, the command that started it does this.
        if way == Way::Foreground {
            options::remember(client, node);
        }
        tracing::info!(target: trace::TARGET, node = %handle.id(), home = %client.home.path().display(), "started");
        let node = tokio::spawn(driver.run());
        system::notify_ready();
        Ok(Self { handle, node, api, events, signals, live })
    }

    pub(crate) fn id(&self) -> String {
        self.handle.id().to_string()
    }

    pub(crate) fn line(&self, client: &Client) -> cs_client::Node {
        cs_client::Node::of_driver(&client.home, self.handle.clone())
    }

    /// Runs `work` until it is done or a signal comes.
    pub(crate) async fn interruptible<F>(&mut self, work: F) -> Result<(), Problem>
    where
        F: AsyncFnOnce(&mut Live) -> Result<(), Problem>,
    {
        tokio::select! {
            done = work(&mut self.live) => done,
            _ = self.signals.next() => Err(Problem::new(
                ProblemCode::Failed,
                "Stopped before the command was done.",
                "Run it again. A code or invitation that was not used still works.",
            )),
        }
    }

    /// Shows the state of the node until a signal comes or the node ends.
    pub(crate) async fn until_stopped(mut self, client: &Client) -> Result<(), Problem> {
        let is_quiet = client.out.is_json();
        let (mut look_at, mut shown) = (Instant::now(), None);
        // Notices wait for the next status, which has the names of the devices.
        let mut notices: Vec<String> = Vec::new();
        loop {
            let handle = self.handle.clone();
            // This runs inside the `select`, so that a slow answer does not delay a signal.
            let status = async move {
                sleep_until(look_at).await;
                let revision = match handle.call(Call::Revision { after: shown }).await {
                    Ok(Response::Revision { last }) => Some(last),
                    _ => None,
                };
                (revision, handle.call(Call::Conditions).await)
            };
            tokio::select! {
                _ = self.signals.next() => return self.stop(client).await,
                () = self.handle.stop_asked() => {
                    self.end(client).await?;
                    client.out.note("cosync was stopped.");
                    return Ok(());
                }
                ended = &mut self.node => {
                    self.live.clear();
                    self.api.abort();
                    how(client, ended)?;
                    client.out.note("cosync was stopped.");
                    return Ok(());
                }
                Some(event) = self.events.recv() => {
                    notices.extend(trace::notice(&event).filter(|_| !is_quiet));
                    (look_at, shown) = (Instant::now(), None);
                }
                (revision, status) = status, if !is_quiet => {
                    if let Ok(Response::Conditions(report)) = status {
                        notices.drain(..).for_each(|notice| self.live.say(&trace::with_names(&notice, &report.status)));
                        self.live.status(&report);
                    }
                    look_at = Instant::now() + self.live.interval();
                    // An idle node is asked again only after a change.
                    shown = revision.filter(|_| !self.live.is_busy());
                }
            }
        }
    }

    /// Stops the node in an orderly way. A second signal ends it at once.
    pub(crate) async fn stop(mut self, client: &Client) -> Result<(), Problem> {
        self.live.clear();
        client.out.note("Stopping.");
        let handle = self.handle.clone();
        // The answer does not matter: `end` stops waiting after a time limit.
        tokio::spawn(async move { handle.ask(Request::Stop).await });
        self.end(client).await
    }

    /// Waits until the node has ended, at most [`STOP_LIMIT`].
    async fn end(mut self, client: &Client) -> Result<(), Problem> {
        self.live.clear();
        tokio::select! {
            ended = &mut self.node => {
                self.api.abort();
                how(client, ended)
            }
            _ = self.signals.next() => {
                client.out.note("Stopped at once. No confirmed change is lost.");
                std::process::exit(130);
            }
            () = sleep(STOP_LIMIT) => {
                // `down` waits until the socket is closed.
                self.api.abort();
                let _ = self.api.await;
                problems::warn(client, "the disk did not finish in time, and cosync ended without waiting. No confirmed change \
                              is lost.");
                Ok(())
            }
        }
    }
}

/// The signals that end a node.
pub(crate) struct Signals {
    caught: system::Signals,
    way: Way,
}

impl Signals {
    pub(crate) fn catch(way: Way) -> Result<Self, Problem> {
        let caught = system::Signals::catch().map_err(|error| {
            let what = format!("Signals cannot be caught: {error}.");
            Problem::new(ProblemCode::Failed, what, "Free some memory or file descriptors.")
        })?;
        Ok(Self { caught, way })
    }

    /// Waits for the next signal that ends the node. No signal is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Signal {
        loop {
            match self.caught.next().await {
                Signal::Hangup if self.way == Way::Background => {}
                signal => return signal,
            }
        }
    }
}

/// Reports damage that opening the store found.
fn tell_recovery(client: &Client, recovery: &Recovery) {
    for damage in &recovery.damage {
        if damage.is_absent() {
            problems::warn(
                client,
                &format!("The file store/log-{:08} of the state directory was missing.", damage.segment),
            );
            continue;
        }
        let what = format!(
            "The store of this device was damaged in segment {}, bytes {} to {}. {} there could be saved.",
            damage.segment,
            damage.from,
            damage.until,
            words::count(damage.salvaged.into(), "operation", "operations"),
        );
        problems::warn(client, &what);
    }
    for kept in &recovery.kept_aside {
        problems::warn(client, &format!("The damaged part is kept as {kept}."));
    }
    if recovery.torn_bytes > 0 {
        tracing::info!(target: trace::TARGET, bytes = recovery.torn_bytes, "removed the incomplete end of an interrupted write");
    }
}

fn metrics_problem(addr: &SocketAddr, error: &io::Error) -> Problem {
    let what = format!("cosync cannot serve metrics on {addr}: {}.", place::plain(error));
    Problem::new(
        ProblemCode::Failed,
        what,
        "Choose another address by `--metrics ADDR`, or run `cosync config unset metrics`.",
    )
}

fn socket_problem(client: &Client, error: &io::Error) -> Problem {
    if error.kind() != io::ErrorKind::InvalidInput {
        return problems::home_problem(client, error);
    }
    Problem::new(
        ProblemCode::Usage,
        format!(
            "The path of the socket {} is too long. It can have {} bytes.",
            client.home.socket().display(),
            system::MAX_SOCKET_PATH
        ),
        "Choose a state directory with a shorter path by `--home DIR`.",
    )
}

/// Returns the problem with which the node ended, if there is one.
fn how(client: &Client, ended: Result<Result<(), StoreError>, JoinError>) -> Result<(), Problem> {
    ended.map_err(|_| fault())?.map_err(|error| problems::broken(client, &error))
}

fn fault() -> Problem {
    Problem::new(
        ProblemCode::Failed,
        "cosync ended because of a fault in the program.",
        "Start it again. No confirmed change is lost. Please report what it printed above.",
    )
}
