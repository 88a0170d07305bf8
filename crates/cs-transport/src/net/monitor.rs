//! Watches the paths of one session: which exist, which answer, and which one data takes (TP-37,
//! TP-38).
//!
//! While a session waits for an answer, the monitor reads the counters of its paths every few
//! milliseconds. That finds a dead path early, so that another path can take over.
//!
//! A session is *calm* if it has one path, and knows no node that forwards signals. Nothing could
//! take over, so its counters are read only twice a second, and not after acknowledgements. Most
//! sessions of a hub are calm. A busy hub reads answers late, and frequent reads and probes would
//! delay them further.
//!
//! If the peer is silent on the only path, an acceptor dials it. The router of the acceptor may
//! have a new address (TP-50).
//!
//! When a path dies, the session uses another one, and exchanges candidates again (TP-31).

use core::net::SocketAddr;
use core::time::Duration;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cs_identity::NodeId;
use futures::StreamExt;
use noq::{Connection, Path, PathEvent, PathId, PathStatus};
use tokio::time::{Instant, sleep_until};

use super::addresses::canonical;
use super::connection::Link;
use super::dial;
use super::endpoint::Shared;
use super::event::Event;
use super::report::{How, PathKind, PathReport};
use super::routes::{SendAlert, is_route};
use super::tail;
use crate::few::Few;
use crate::paths::{Output, Paths, Sample};
use crate::quic::{Answers, path_number};

/// Shortest interval at which the counters of a path are read. Each read takes a lock, and a
/// shorter interval gains nothing.
const LOOK: Duration = Duration::from_millis(10);
/// The same interval for a calm session.
const LOOK_CALM: Duration = Duration::from_millis(500);

/// After this silence on the only path, a node looks for others. Shorter silences are common in
/// wireless networks and with overloaded peers. Hole punching would add to their load.
const SILENCE: Duration = Duration::from_secs(3);

/// The paths of a session as they are reported.
#[derive(Debug, Default)]
pub(crate) struct Ways(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    open: Few<u32, Way>,
    in_use: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
struct Way {
    addr: SocketAddr,
    kind: PathKind,
    how: How,
}

impl Ways {
    /// Notes the path of the handshake, before the monitor starts.
    pub(crate) fn begin(&self, shared: &Shared, link: &Link) {
        let remote = link.connection.path(PathId::ZERO).and_then(|path| path.remote_address().ok());
        if let Some(remote) = remote {
            let way = describe(shared, &link.peer.node, link.dialled, canonical(remote));
            let mut known = self.lock();
            known.open.insert(0, way);
            known.in_use = Some(0);
        }
    }

    /// Returns whether data goes through a relay, or `false` if no path is known yet.
    pub(crate) fn is_relayed(&self) -> bool {
        let known = self.lock();
        let way = known.in_use.and_then(|path| known.open.get(path));
        way.is_some_and(|way| way.kind != PathKind::Direct)
    }

    /// Returns the addresses of the peer.
    pub(crate) fn remotes(&self) -> Vec<SocketAddr> {
        self.lock().open.iter().map(|(_, way)| way.addr).filter(|addr| !is_route(*addr)).collect()
    }

    /// Closes one relayed path that carries no data. Returns whether it has closed one.
    pub(crate) fn close_spare(&self, connection: &Connection) -> bool {
        let known = self.lock();
        let is_spare =
            |(path, way): &(u32, &Way)| way.kind != PathKind::Direct && known.in_use != Some(*path);
        let spare = known.open.iter().filter(is_spare).map(|(path, _)| PathId::from(path)).max();
        drop(known);
        spare.and_then(|path| connection.path(path)).is_some_and(|path| path.close().is_ok())
    }

    /// Returns the path that data takes.
    pub(crate) fn in_use(&self) -> Option<PathId> {
        self.lock().in_use.map(PathId::from)
    }

    /// Returns the path in use, if it is direct and uses a bound socket.
    pub(crate) fn plain_path(&self, connection: &Connection) -> Option<PathReport> {
        let addr = canonical(connection.path(self.in_use()?)?.remote_address().ok()?);
        let report = self.reports(connection).into_iter().next()?;
        (report.kind == PathKind::Direct && !is_route(addr)).then_some(PathReport { addr, ..report })
    }

    /// Returns all paths, with the one in use first.
    pub(crate) fn reports(&self, connection: &Connection) -> Vec<PathReport> {
        let known = self.lock();
        let report = |(path, way): (u32, &Way)| {
            let stats = connection.path_stats(PathId::from(path))?;
            let lost = stats.lost_packets.saturating_mul(1000) / stats.udp_tx.datagrams.max(1);
            Some(PathReport {
                addr: way.addr,
                kind: way.kind,
                how: way.how,
                rtt: stats.rtt,
                loss_permille: u16::try_from(lost.min(1000)).unwrap_or(1000),
                in_use: known.in_use == Some(path),
            })
        };
        let mut reports = known.open.iter().filter_map(report).collect::<Vec<_>>();
        reports.sort_by_key(|report| !report.in_use);
        reports
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Watches until the connection ends.
pub(crate) async fn run(shared: &Arc<Shared>, link: &Link) {
    let mut monitor = Monitor {
        shared,
        link,
        started: Instant::now(),
        paths: Paths::new(),
        open: Few::default(),
        alert: Arc::default(),
        silent: None,
    };
    monitor.run().await;
    for (_, watched) in monitor.open.iter() {
        monitor.shared.routes.unwatch(watched.remote, &monitor.alert);
    }
}

struct Monitor<'a> {
    shared: &'a Arc<Shared>,
    link: &'a Link,
    started: Instant,
    paths: Paths,
    open: Few<u32, Watched>,
    alert: Arc<SendAlert>,
    silent: Option<Silent>,
}

/// The state while nothing is heard on the only path.
#[derive(Clone, Copy)]
struct Silent {
    path: u32,
    /// The count of received packets at the beginning.
    heard: u64,
    /// When this side acts.
    until: Instant,
}

struct Watched {
    path: Path,
    /// The peer's address in noq.
    remote: SocketAddr,
    answers: Answers,
}

impl Watched {
    fn sample(&self) -> Sample {
        let stats = self.path.stats();
        Sample {
            rtt: stats.rtt,
            sent: self.answers.awaited(),
            heard: stats.udp_rx.datagrams + self.answers.received(),
            lost: stats.lost_packets,
        }
    }
}

impl Monitor<'_> {
    async fn run(&mut self) {
        let mut events = self.link.connection.path_events();
        self.opened(PathId::ZERO);
        loop {
            let (is_armed, is_calm) = (self.paths.look_again_after().is_none(), self.is_calm());
            if is_armed {
                let only = self.open.iter().next().filter(|_| is_calm);
                self.alert.ignore_acknowledgements(only.map(|(_, watched)| &watched.answers));
                self.alert.arm();
            }
            self.step().await;
            // The step may have closed a path.
            let is_calm = self.is_calm();
            let least = if is_calm { LOOK_CALM } else { LOOK };
            let look = self.paths.look_again_after().map(|after| Instant::now() + after.max(least));
            if look.is_none() && !is_armed {
                // The last answer has just come. From now on, only the alert reports that something
                // was sent.
                continue;
            }
            let due = self.paths.poll_timeout().filter(|_| !is_calm).map(|at| self.started + at);
            let silent = self.silent.as_ref().map(|silent| silent.until);
            let wake = [look, due, silent].into_iter().flatten().min();
            tokio::select! {
                event = events.next() => match event {
                    Some(Ok(event)) => self.on_event(&event),
                    // Events were missed, so paths may have closed unnoticed.
                    Some(Err(_)) => self.sweep(),
                    None => return,
                },
                () = self.alert.sent(), if !is_calm || look.is_none() => {}
                () = sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {}
                _ = self.link.connection.closed() => return,
            }
        }
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn is_calm(&self) -> bool {
        self.open.iter().nth(1).is_none() && self.shared.reach.vias(&self.link.peer.node).is_empty()
    }

    /// Reads all counters, and carries out what [`Paths`] decides.
    async fn step(&mut self) {
        let now = self.now();
        self.follow();
        let has_choice = self.open.iter().nth(1).is_some();
        for (number, watched) in self.open.iter() {
            self.paths.sampled(now, number, watched.sample());
            if has_choice {
                self.alert.tails.keep(watched.remote);
            }
        }
        self.paths.handle_timeout(now);
        while let Some(output) = self.paths.poll_output() {
            match output {
                Output::Probe(path) => {
                    // An error means that the path is gone, and needs no probe.
                    let _ = self.open.get(path).map(|watched| watched.path.ping());
                }
                Output::Use(path) => self.use_path(path).await,
                Output::Dead(path) => {
                    self.shared.tally.paths_died.add();
                    self.close(path);
                    self.link.renew.notify_one();
                }
                Output::Lossy(_) => self.link.renew.notify_one(),
                Output::Stranded(path) => {
                    self.shared.tally.paths_died.add();
                    // Without a node that forwards signals, candidates could only be sent on the
                    // silent path.
                    let is_calm = self.is_calm();
                    if !is_calm {
                        self.link.renew.notify_one();
                    }
                    // A calm session has been silent for two intervals already.
                    let left = if is_calm { SILENCE.saturating_sub(LOOK_CALM * 2) } else { SILENCE };
                    let heard = self.open.get(path).map_or(0, |watched| watched.sample().heard);
                    self.silent = Some(Silent { path, heard, until: Instant::now() + left });
                }
            }
        }
        self.end_silence();
    }

    /// Looks for other paths after a long silence. An acceptor also dials the peer, because its
    /// router may have a new address, and QUIC lets only the dialler move (TP-50).
    fn end_silence(&mut self) {
        let Some(Silent { path, heard, until }) = self.silent else { return };
        let is_silent = self.open.get(path).is_some_and(|watched| watched.sample().heard == heard);
        if is_silent && until > Instant::now() {
            return;
        }
        self.silent = None;
        if is_silent && self.link.dialled {
            self.link.renew.notify_one();
        } else if is_silent && self.link.is_up() {
            dial::after_silence(self.shared, self.link);
        }
    }

    /// Follows a peer that has another address by now, because its NAT lost the mapping.
    fn follow(&mut self) {
        for (number, watched) in self.open.iter_mut() {
            let Ok(remote) = watched.path.remote_address().map(canonical) else { continue };
            if remote == watched.remote {
                continue;
            }
            self.shared.routes.unwatch(watched.remote, &self.alert);
            self.shared.routes.watch(remote, &self.alert);
            self.alert.tails.take(watched.remote);
            watched.remote = remote;
            // Congestion control starts again at the new address.
            watched.answers = answers(&self.link.connection, &watched.path);
            self.alert.ignore_acknowledgements(None);
            if let Some(way) = self.link.ways.lock().open.get_mut(number) {
                let moved = describe(self.shared, &self.link.peer.node, self.link.dialled, remote);
                *way = Way { how: way.how, ..moved };
            }
        }
    }

    /// Makes one path available for data, and all others stand by.
    async fn use_path(&mut self, path: u32) {
        for (number, watched) in self.open.iter() {
            let status = if number == path { PathStatus::Available } else { PathStatus::Backup };
            // An error means that there is no multipath, and so only one path.
            let _ = watched.path.set_status(status);
            // Keep-alives and their answers may take other paths, so the one in use can seem idle.
            let _ =
                watched.path.set_max_idle_timeout((number != path).then_some(self.shared.policy.lifetime));
        }
        if self.link.ways.lock().in_use.replace(path) == Some(path) {
            return;
        }
        let reports = self.link.ways.reports(&self.link.connection);
        if let Some(report) = reports.into_iter().find(|report| report.in_use)
            && self.link.is_up()
        {
            let session = self.link.session();
            self.shared.events.send(Event::PathChanged { session, report }).await;
        }
    }

    fn on_event(&mut self, event: &PathEvent) {
        match event {
            PathEvent::Established { id, .. } => self.opened(*id),
            PathEvent::Abandoned { id, .. } | PathEvent::Discarded { id, .. } => {
                let number = path_number(*id);
                self.close(number);
                self.paths.closed(self.now(), number);
            }
            _ => {}
        }
    }

    fn opened(&mut self, id: PathId) {
        let number = path_number(id);
        if self.open.get(number).is_some() {
            return;
        }
        let Some(path) = self.link.connection.path(id) else { return };
        let Ok(remote) = path.remote_address() else { return };
        let remote = canonical(remote);
        let way = describe(self.shared, &self.link.peer.node, self.link.dialled, remote);
        self.link.ways.lock().open.insert(number, way);
        self.shared.routes.watch(remote, &self.alert);
        let answers = answers(&self.link.connection, &path);
        let watched = Watched { path, remote, answers };
        self.paths.opened(self.now(), number, way.kind != PathKind::Direct, watched.sample());
        self.open.insert(number, watched);
    }

    fn close(&mut self, number: u32) {
        let Some(watched) = self.open.remove(number) else { return };
        self.shared.routes.unwatch(watched.remote, &self.alert);
        let mut known = self.link.ways.lock();
        known.open.remove(number);
        known.in_use = known.in_use.filter(|path| *path != number);
        drop(known);
        // This fails for the last path, which stays, and for one that is already closed.
        let _ = watched.path.close();
        let packets = self.alert.tails.take(watched.remote);
        if !packets.is_empty() {
            self.shared.tasks.spawn(tail::send(self.link.connection.clone(), number, packets));
        }
    }

    fn sweep(&mut self) {
        let gone = |watched: &Watched| watched.path.status().is_err();
        let gone = self.open.iter().filter(|(_, watched)| gone(watched)).map(|(number, _)| number);
        for number in gone.collect::<Vec<_>>() {
            self.close(number);
            self.paths.closed(self.now(), number);
        }
    }
}

fn answers(connection: &Connection, path: &Path) -> Answers {
    connection.congestion_state(path.id()).and_then(Answers::on).unwrap_or_default()
}

/// Returns the kind of the path to an address.
fn describe(shared: &Shared, peer: &NodeId, is_dialled: bool, remote: SocketAddr) -> Way {
    let known = shared.reach.how(peer, remote);
    match shared.routes.behind(remote) {
        Some((Some(relay), addr)) => Way { addr, kind: PathKind::Relayed { relay }, how: How::Relayed },
        Some((None, addr)) => Way { addr, kind: PathKind::Direct, how: known.unwrap_or(How::Birthday) },
        // The peer's own allocation, to which this node sends directly.
        None if known == Some(How::Relayed) => {
            Way { addr: remote, kind: PathKind::Relayed { relay: remote }, how: How::Relayed }
        }
        None => {
            let how = known.unwrap_or(if is_dialled { How::Dialled } else { How::Accepted });
            Way { addr: remote, kind: PathKind::Direct, how }
        }
    }
}
