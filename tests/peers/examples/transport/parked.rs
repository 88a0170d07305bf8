//! Measures the memory and the CPU time of a hub with ten thousand parked sessions.
//!
//! The hub and its clients are real endpoints with the default timers, in processes of their own.
//! At the end, the hub sends a message to each client, and waits for the answer.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use cs_identity::NodeId;
use cs_peers::{Better, Row, cpu_time};
use cs_transport::net::{Endpoint, Event, Events, Lane, SessionEnd, SessionId};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::idle::resident;
use crate::ours;
use crate::side::{median, runtime};

/// The arguments that make this program the hub, or a group of clients.
pub(crate) const HUB: &str = "--hub";
pub(crate) const CLIENTS: &str = "--clients";
const PEERS: usize = 10_000;
/// Clients in one process. Each has four descriptors. With many processes, the scheduler of a busy
/// machine would leave the hub too little CPU time.
const GROUP: usize = 1000;
/// Clients that the hub wakes at a time.
const AT_ONCE: usize = 16;
/// Time limit for the next answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// Time between two new clients, so up to 100 arrive a second. Faster arrivals need more memory:
/// each client has a connection until it is parked, and the allocator keeps most of that memory.
const ARRIVAL: Duration = Duration::from_millis(10);
/// The idle limit of a node that is a hub.
const PARK_AFTER: Duration = Duration::from_secs(45);
/// Duration of the measurement: three intervals of renewals.
const IDLE: Duration = Duration::from_secs(36);

/// Returns a command that runs this program with enough descriptors for a group.
fn this_program() -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", r#"ulimit -Sn 4096 && exec "$0" "$@""#]);
    command.arg(std::env::current_exe().expect("the program has a path"));
    command
}

pub(crate) fn run() {
    assert!(this_program().arg(HUB).status().expect("this program runs").success());
}

pub(crate) fn hub() {
    runtime().block_on(async {
        let (hub, events) = ours::node(|_| {}).await;
        hub.park_idle(Some(PARK_AFTER));
        let empty = resident() as f64;
        let arguments = [hub.local_addrs()[0].to_string(), hub.node_id().to_string()];
        let groups = std::thread::spawn(move || [(); PEERS / GROUP].map(|()| start_group(&arguments)));
        let mut clients = Clients { events, sessions: BTreeMap::new(), dialled: 0 };
        while clients.sessions.values().filter(|session| hub.is_parked(**session)).count() + clients.dialled
            < PEERS
        {
            pass(&mut clients, Duration::from_secs(1)).await;
        }
        let before = cpu_time();
        pass(&mut clients, IDLE).await;
        let (load, full) = ((cpu_time() - before).div_duration_f64(IDLE), resident() as f64);
        let row = |metric, unit, value| Row::new("10,000 parked peers", metric, unit, Better::Less, value);
        Row { goal: Some(20.0), ..row("resident memory above an empty hub", "MB", (full - empty) / 1e6) }
            .print();
        Row { goal: Some(5.0), ..row("CPU of the hub", "% of a core", load * 100.0) }.print();
        let before = cpu_time();
        let times = wake_all(&hub, &mut clients).await;
        row("CPU of the hub to wake a peer", "ms", (cpu_time() - before).as_secs_f64() * 1e3 / PEERS as f64)
            .print();
        row("message and answer, 16 peers at a time", "ms", median(times)).print();
        for mut group in groups.join().expect("all groups have started") {
            // This closes its input first.
            group.wait().expect("it is a child");
        }
    });
}

/// The events of the hub, and its session with each client.
struct Clients {
    events: Events,
    sessions: BTreeMap<NodeId, SessionId>,
    /// Sessions that the hub dialled. They are never parked.
    dialled: usize,
}

impl Clients {
    /// Returns the next event. On a busy machine, a client with a connection can be silent for
    /// seconds. The hub then dials it (TP-50). No session may end in any other way.
    async fn next(&mut self) -> Event {
        let event = self.events.recv().await.expect("the endpoint lives");
        match event {
            Event::Up { peer, dialled: Some(_), session, .. } => {
                eprintln!("the hub has dialled the silent client {peer}");
                self.sessions.insert(peer, session);
                self.dialled += 1;
            }
            Event::Up { peer, session, .. } => _ = self.sessions.insert(peer, session),
            Event::Down { why, .. } => {
                assert!(matches!(why, SessionEnd::ClosedHere(_) | SessionEnd::Replaced), "{why:?}")
            }
            _ => {}
        }
        event
    }
}

async fn pass(clients: &mut Clients, time: Duration) {
    let _ = timeout(time, async {
        loop {
            clients.next().await;
        }
    })
    .await;
}

/// Sends a message to each client, and closes its session after the answer. Returns the times in
/// milliseconds.
async fn wake_all(hub: &Endpoint, clients: &mut Clients) -> Vec<f64> {
    let mut left: Vec<NodeId> = clients.sessions.keys().copied().collect();
    let (mut open, mut times) = (BTreeMap::new(), Vec::new());
    while times.len() < PEERS {
        while open.len() < AT_ONCE
            && let Some(peer) = left.pop()
        {
            let session = clients.sessions[&peer];
            hub.send(session, Lane::Urgent, "hello".into()).expect("the session lives");
            open.insert(session, (peer, Instant::now()));
        }
        match timeout(ANSWER_LIMIT, clients.next()).await.expect("a client answers") {
            Event::Message { session, .. } => {
                times.extend(open.remove(&session).map(|(_, at)| at.elapsed().as_secs_f64() * 1e3));
                hub.close(session, 0);
            }
            // A replaced session loses its messages, so the hub asks again.
            Event::Up { peer, .. } => {
                left.extend(open.extract_if(.., |_, (of, _)| *of == peer).map(|_| peer))
            }
            _ => {}
        }
    }
    times
}

/// Starts a group of clients, and waits until all are connected.
fn start_group(arguments: &[String]) -> Child {
    let group =
        this_program().arg(CLIENTS).args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut group = group.expect("this program runs");
    BufReader::new(group.stdout.take().expect("it is piped")).lines().next();
    group
}

/// Runs a group of clients until its input is closed. The arguments are the hub's address and ID.
pub(crate) fn clients(mut arguments: impl Iterator<Item = String>) {
    let address = arguments.next().and_then(|text| text.parse().ok()).expect("an address");
    let hub = arguments.next().and_then(|text| text.parse().ok()).expect("an ID");
    runtime().block_on(async {
        let mut arrivals = interval(ARRIVAL);
        arrivals.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for _ in 0..GROUP {
            arrivals.tick().await;
            let (endpoint, mut events) = ours::node(|_| {}).await;
            ours::session(&endpoint, &mut events, hub, address).await;
            tokio::spawn(ours::serve(endpoint, events));
        }
        println!("connected");
        let _ = tokio::task::spawn_blocking(|| std::io::stdin().read_exact(&mut [0])).await;
    });
}
