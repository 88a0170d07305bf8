//! Measures the throughput of messages in a session between two endpoints.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use cs_identity::{NodeId, SecretKey};
use cs_tests::internet::{Host, Line};
use cs_transport::net::{Endpoint, EndpointConfig, Event, Events, Lane};
use tokio::runtime::Runtime;

const MESSAGE: usize = 64 << 10;
/// Maximum bytes that wait to be sent.
const AHEAD: usize = 4 << 20;

/// Returns the bytes that arrive in this time.
pub(crate) fn run(hosts: [&Host; 2], time: Duration) -> u64 {
    let received = AtomicU64::new(0);
    let (ready, place) = channel();
    std::thread::scope(|scope| {
        scope.spawn(|| hosts[1].netns().enter(|| runtime().block_on(receive(ready, &received))));
        let (id, addr) = place.recv().expect("the receiver starts");
        hosts[0].netns().enter(|| runtime().block_on(send(id, addr, time, &received)))
    })
}

/// Returns a runtime with a single thread, which stays in the namespace where it was created.
fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("the system has timers and sockets")
}

async fn endpoint(end: usize) -> (Endpoint, Events) {
    let mut config = EndpointConfig::new(SecretKey::from_bytes([end as u8; 32]));
    config.listen = vec![(Line::ENDS[end], 0).into()];
    Endpoint::bind(config).await.expect("the line has this address")
}

async fn receive(ready: Sender<(NodeId, SocketAddr)>, received: &AtomicU64) {
    let (endpoint, mut events) = endpoint(1).await;
    ready.send((endpoint.node_id(), endpoint.local_addrs()[0])).expect("the sender waits");
    while let Some(event) = events.recv().await {
        match event {
            Event::Message { bytes, .. } => _ = received.fetch_add(bytes.len() as u64, Ordering::Relaxed),
            Event::Down { .. } => return,
            _ => {}
        }
    }
}

async fn send(peer: NodeId, addr: SocketAddr, time: Duration, received: &AtomicU64) -> u64 {
    let (endpoint, mut events) = endpoint(0).await;
    endpoint.dial(peer, vec![addr], vec![]);
    let session = loop {
        if let Event::Up { session, .. } = events.recv().await.expect("the endpoint lives") {
            break session;
        }
    };
    let (began, message) = (Instant::now(), vec![7; MESSAGE]);
    while began.elapsed() < time {
        if endpoint.queued(session) < AHEAD {
            endpoint.send(session, Lane::Bulk, message.clone().into()).expect("the session lives");
        } else {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    let arrived = received.load(Ordering::Relaxed);
    endpoint.close(session, 0);
    endpoint.shutdown().await;
    arrived
}
