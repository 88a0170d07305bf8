//! Measures how long a session delivers nothing after the path that carries its data has died.
//! Another path is already open.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cs_identity::SecretKey;
use cs_transport::net::{Endpoint, EndpointConfig, Event, Events, Lane, SessionId};
use tokio::net::UdpSocket;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{sleep, sleep_until, timeout};

/// Size of the message that is sent each millisecond, in bytes.
const MESSAGE: usize = 4 << 10;
/// Time for which data is sent before the path dies, and again after that.
const TIME: Duration = Duration::from_secs(1);
/// Time limit for a run.
const LIMIT: Duration = Duration::from_secs(30);

/// Returns the longest time without a message, for paths with this round trip. Both ends are on
/// this machine. One end uses IPv4 and the other IPv6, so only the two [`Road`]s connect them.
pub(crate) fn run(round_trip: Duration) -> Duration {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("the system has timers and sockets");
    runtime.block_on(async { timeout(LIMIT, stall(round_trip)).await.expect("the session goes on") })
}

async fn stall(round_trip: Duration) -> Duration {
    let (sender, mut at_sender) = endpoint(1, "[::1]:0").await;
    let (receiver, mut at_receiver) = endpoint(2, "127.0.0.1:0").await;
    let to = receiver.local_addrs()[0];
    let roads = [Road::to(to, round_trip / 2).await, Road::to(to, round_trip / 2).await];
    sender.dial(receiver.node_id(), vec![roads[0].addr], vec![]);
    let session = up(&mut at_sender).await;
    up(&mut at_receiver).await;
    receiver.set_mapped(vec![roads[1].addr]);
    sender.network_changed();
    while sender.paths(session).len() < 2 {
        sleep(Duration::from_millis(10)).await;
    }
    let sending = async {
        let (began, mut count) = (Instant::now(), 0);
        while began.elapsed() < 2 * TIME {
            if began.elapsed() > TIME {
                let used = sender.paths(session).first().map(|path| path.addr);
                // Closes the path in use, but only once, so that the second path stays open.
                let is_whole = roads.iter().all(|road| !road.is_closed.load(Ordering::Relaxed));
                let road = roads.iter().find(|road| is_whole && Some(road.addr) == used);
                if let Some(road) = road {
                    road.is_closed.store(true, Ordering::Relaxed);
                }
            }
            sender.send(session, Lane::Normal, vec![7; MESSAGE].into()).expect("the session lives");
            count += 1;
            sleep(Duration::from_millis(1)).await;
        }
        count
    };
    let receiving = async {
        let (mut longest, mut last, mut count) = (Duration::ZERO, Instant::now(), 0);
        loop {
            match timeout(TIME * 3, at_receiver.recv()).await {
                Ok(Some(Event::Message { .. })) => {
                    longest = longest.max(last.elapsed());
                    (last, count) = (Instant::now(), count + 1);
                }
                Ok(Some(_)) => {}
                _ => return (longest, count),
            }
        }
    };
    let (sent, (longest, received)) = tokio::join!(sending, receiving);
    assert_eq!(sent, received, "nothing is lost");
    longest
}

async fn endpoint(seed: u8, listen: &str) -> (Endpoint, Events) {
    let mut config = EndpointConfig::new(SecretKey::from_bytes([seed; 32]));
    config.listen = vec![listen.parse().expect("it is an address")];
    Endpoint::bind(config).await.expect("the loopback is there")
}

async fn up(events: &mut Events) -> SessionId {
    loop {
        if let Event::Up { session, .. } = events.recv().await.expect("the endpoint lives") {
            return session;
        }
    }
}

/// A path between the two ends. It forwards datagrams with a delay, until it is closed.
struct Road {
    addr: SocketAddr,
    is_closed: Arc<AtomicBool>,
}

impl Road {
    async fn to(node: SocketAddr, delay: Duration) -> Self {
        let outside = Arc::new(UdpSocket::bind("[::1]:0").await.expect("the loopback speaks IPv6"));
        let inside = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("the loopback is there"));
        inside.connect(node).await.expect("it is an address");
        let (addr, is_closed) =
            (outside.local_addr().expect("it is bound"), Arc::new(AtomicBool::new(false)));
        // The first datagram shows the address of the dialling end.
        let mut first = [0; 1];
        let (waiting, closed) = (outside.clone(), is_closed.clone());
        tokio::spawn(async move {
            let (_, caller) = waiting.peek_from(&mut first).await.expect("somebody dials");
            waiting.connect(caller).await.expect("it is an address");
            tokio::join!(
                forward(waiting.clone(), inside.clone(), delay, closed.clone()),
                forward(inside, waiting, delay, closed)
            );
        });
        Self { addr, is_closed }
    }
}

async fn forward(from: Arc<UdpSocket>, to: Arc<UdpSocket>, delay: Duration, is_closed: Arc<AtomicBool>) {
    let (queue, mut due) = unbounded_channel();
    let receive = async {
        let mut buffer = vec![0; 1 << 16];
        loop {
            // An error is an ICMP message about an earlier datagram.
            let Ok(length) = from.recv(&mut buffer).await else { continue };
            let _ = queue.send((tokio::time::Instant::now() + delay, buffer[..length].to_vec()));
        }
    };
    let send = async {
        while let Some((at, datagram)) = due.recv().await {
            sleep_until(at).await;
            if !is_closed.load(Ordering::Relaxed) {
                let _ = to.send(&datagram).await;
            }
        }
    };
    tokio::select! {
        () = receive => {}
        () = send => {}
    }
}
