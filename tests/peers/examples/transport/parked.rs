//! Measures the memory and the CPU time of a hub with ten thousand parked sessions.
//!
//! The hub and its clients are real endpoints with the default timers, in processes of their own.
//! At the end, the hub sends a message to each client, and waits for the answer.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use cs_peers::{Better, Row, cpu_time};
use cs_transport::net::{Endpoint, Event, Events, Lane, SessionId};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::idle::resident;
use crate::ours;
use crate::side::{median, runtime};

/// The arguments that make this program the hub, or a group of clients.
pub(crate) const HUB: &str = "--hub";
pub(crate) const CLIENTS: &str = "--clients";
const PEERS: usize = 10_000;
/// Clients in one process. Each has four descriptors, and a process may have 1,024.
const GROUP: usize = 200;
/// Time between two new clients. Each has a connection until it is parked, and the allocator keeps
/// most of that memory.
const ARRIVAL: Duration = Duration::from_millis(10);
/// The idle limit of a node that is a hub.
const PARK_AFTER: Duration = Duration::from_secs(45);
/// Duration of the measurement: three intervals of renewals.
const IDLE: Duration = Duration::from_secs(36);

fn this_program() -> Command {
    Command::new(std::env::current_exe().expect("the program has a path"))
}

pub(crate) fn run() {
    assert!(this_program().arg(HUB).status().expect("this program runs").success());
}

pub(crate) fn hub() {
    runtime().block_on(async {
        let (hub, mut events) = ours::node(|_| {}).await;
        hub.park_idle(Some(PARK_AFTER));
        let empty = resident() as f64;
        let arguments = [hub.local_addrs()[0].to_string(), hub.node_id().to_string()];
        let groups = std::thread::spawn(move || [(); PEERS / GROUP].map(|()| start_group(&arguments)));
        let mut sessions = Vec::new();
        while sessions.len() < PEERS {
            if let Event::Up { session, .. } = next(&mut events).await {
                sessions.push(session);
            }
        }
        while !sessions.iter().all(|session| hub.is_parked(*session)) {
            pass(&mut events, Duration::from_secs(1)).await;
        }
        let before = cpu_time();
        pass(&mut events, IDLE).await;
        let (load, full) = ((cpu_time() - before).div_duration_f64(IDLE), resident() as f64);
        let row = |metric, unit, value| Row::new("10,000 parked peers", metric, unit, Better::Less, value);
        Row { goal: Some(20.0), ..row("resident memory above an empty hub", "MB", (full - empty) / 1e6) }
            .print();
        Row { goal: Some(5.0), ..row("CPU of the hub", "% of a core", load * 100.0) }.print();
        let mut times = Vec::new();
        for session in sessions {
            times.push(echo(&hub, &mut events, session).await.as_secs_f64() * 1e3);
            hub.close(session, 0);
        }
        row("message to a peer and its answer", "ms", median(times)).print();
        for mut group in groups.join().expect("all groups have started") {
            // This closes its input first.
            group.wait().expect("it is a child");
        }
    });
}

/// Returns the next event. No session may end by itself.
async fn next(events: &mut Events) -> Event {
    let event = events.recv().await.expect("the endpoint lives");
    if let Event::Down { why, .. } = event {
        assert_eq!(why, cs_transport::net::SessionEnd::ClosedHere(0));
    }
    event
}

async fn pass(events: &mut Events, time: Duration) {
    let _ = timeout(time, async {
        loop {
            next(events).await;
        }
    })
    .await;
}

async fn echo(hub: &Endpoint, events: &mut Events, session: SessionId) -> Duration {
    let began = Instant::now();
    hub.send(session, Lane::Urgent, "hello".into()).expect("the session lives");
    while !matches!(next(events).await, Event::Message { session: from, .. } if from == session) {}
    began.elapsed()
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
