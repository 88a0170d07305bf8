//! TP-66: a close delivers what was sent or reports an error, and leaves nothing behind.

use std::time::Duration;

use bytes::Bytes;
use cs_transport::net::{Event, Lane, Rates, SendRefused, SessionEnd, SessionId};

use crate::scenarios::{Node, PATIENCE, connected, pair};

/// Queues `count` messages of 64 KiB.
fn queue(from: &Node, session: SessionId, lane: Lane, count: usize) {
    let message = Bytes::from(vec![3; 64 << 10]);
    (0..count).for_each(|_| from.endpoint.send(session, lane, message.clone()).unwrap());
}

/// Returns the number of messages before the end of the session, and the reason of the end.
async fn read_to_end(node: &mut Node) -> (usize, SessionEnd) {
    let mut count = 0;
    loop {
        match node.next().await {
            Event::Message { .. } => count += 1,
            Event::Down { why, .. } => return (count, why),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_close_that_succeeds_has_delivered_all_to_a_reader_that_begins_afterwards() {
    for is_shutdown in [false, true] {
        let mut sender = Node::new(1).await;
        // More is sent than this queue holds, and the limit would delay it for hours.
        let mut reader = Node::with(2, |config| config.event_bytes = 1 << 20).await;
        reader.endpoint.limit_bulk(Rates::default(), Rates { all: Some(1000), ..Rates::default() });
        let (session, _) = connected(&mut sender, &mut reader).await;
        queue(&sender, session, Lane::Normal, 24);
        queue(&sender, session, Lane::Bulk, 6);
        let (closed, why) = if is_shutdown {
            (sender.endpoint.shutdown_within(PATIENCE).await, SessionEnd::PeerShutDown)
        } else {
            (sender.endpoint.close_within(session, 7, PATIENCE).await, SessionEnd::ClosedByPeer(7))
        };
        assert_eq!(closed, Ok(()));
        assert_eq!(read_to_end(&mut reader).await, (30, why));
        assert_eq!(sender.endpoint.send(session, Lane::Normal, Bytes::new()), Err(SendRefused::Gone));
    }
}

#[tokio::test]
async fn a_close_names_the_peers_that_did_not_get_all() {
    let limit = Duration::from_millis(500);
    for is_shutdown in [false, true] {
        let (mut sender, mut late) = pair().await;
        let mut idle = Node::new(3).await;
        let (session, _) = connected(&mut sender, &mut late).await;
        connected(&mut sender, &mut idle).await;
        queue(&sender, session, Lane::Normal, 600);
        let closed = if is_shutdown {
            sender.endpoint.shutdown_within(limit).await
        } else {
            sender.endpoint.close_within(session, 0, limit).await
        };
        assert_eq!(closed.unwrap_err().peers, [late.id]);
        assert!(read_to_end(&mut late).await.0 < 600);
        sender.down().await;
        assert!(sender.endpoint.close_within(session, 0, limit).await.is_err(), "it has ended");
    }
}

#[cfg(target_os = "linux")]
mod leftovers {
    use std::any::Any;
    use std::net::{SocketAddr, UdpSocket};
    use std::process::Command;

    use cs_identity::SecretKey;
    use cs_transport::net::{
        Alternate, LanDiscovery, MappingConfig, Names, PortMapping, Relay, RelayConfig, RelayCredentials,
        RelayState, RelayTransport,
    };
    use cs_transport::turn::ServerConfig;
    use tokio::time::{sleep, timeout};

    use super::*;

    /// Set in the process that runs the test alone, so that it can count threads and descriptors.
    const ALONE: &str = "CS_TRANSPORT_TEST_ALONE";
    /// A network of its own, in which neither multicast nor a request to the router reaches
    /// anybody.
    const NETWORK: &str = "ip link set lo up multicast on && ip route add default via 127.0.0.9 dev lo";

    #[derive(Debug, PartialEq, Eq)]
    struct Held {
        tasks: usize,
        threads: usize,
        descriptors: usize,
    }

    impl Held {
        fn now() -> Self {
            let count = |dir| std::fs::read_dir(dir).unwrap().count();
            let tasks = tokio::runtime::Handle::current().metrics().num_alive_tasks();
            Self { tasks, threads: count("/proc/self/task"), descriptors: count("/proc/self/fd") }
        }

        /// Waits until the process holds as much as this. The end of a thread causes no event.
        async fn returns(&self, after: &str) {
            let same = async {
                while Self::now() != *self {
                    sleep(Duration::from_millis(1)).await;
                }
            };
            assert!(timeout(PATIENCE, same).await.is_ok(), "{after}: {:?}, before {self:?}", Self::now());
        }
    }

    #[test]
    fn everything_that_is_started_leaves_nothing_after_its_close_or_drop() {
        if let Ok(network) = std::env::var(ALONE) {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = runtime.enable_all().thread_keep_alive(Duration::from_millis(1)).build().unwrap();
            return runtime.block_on(start_and_end_all(network == "own"));
        }
        let unshared = |script: &str| {
            let mut command = Command::new("unshare");
            command.args(["--map-root-user", "--net", "sh", "-c", script]).env(ALONE, "own");
            command
        };
        let this = std::env::current_exe().unwrap();
        let mut command = unshared(&format!("{NETWORK} && exec \"$0\" \"$@\""));
        command.arg(&this);
        if !unshared(NETWORK).output().is_ok_and(|output| output.status.success()) {
            crate::skip("no network namespace, so port mapping and mDNS are left out");
            command = Command::new(this);
            command.env(ALONE, "shared");
        }
        let output = command.args(["--exact", std::thread::current().name().unwrap()]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && text.contains(" 1 passed"), "{text}");
    }

    async fn start_and_end_all(has_own_network: bool) {
        let before = Held::now();
        let (nodes, _kept) = busy_endpoints().await;
        for node in &nodes {
            node.endpoint.shutdown().await;
            UdpSocket::bind(node.addr).expect("the port is free");
        }
        assert_eq!(Held::now(), before, "at once, although all handles remain");
        drop(busy_endpoints().await);
        before.returns("the drop of endpoints").await;

        let (names, mut found) = Names::start(vec![("localhost".to_owned(), 1)]);
        found.recv().await.expect("the name is known");
        drop(names);
        before.returns("the drop of names").await;

        for is_closed in [true, false].into_iter().filter(|_| has_own_network) {
            let router = tokio::net::UdpSocket::bind("127.0.0.9:1900").await.unwrap();
            let first = cs_transport::mapping::Method::Upnp;
            let (mapping, _events) = PortMapping::start(MappingConfig { first, ..MappingConfig::new(4000) });
            timeout(PATIENCE, router.recv(&mut [0; 512])).await.expect("a search by UPnP").unwrap();
            drop(router);
            if is_closed {
                mapping.close().await;
                assert_eq!(Held::now(), before, "the close of a port mapping");
            } else {
                drop(mapping);
            }
            let lan = LanDiscovery::start(SecretKey::from_bytes([1; 32]).node_id(), Some(4000), &[]).unwrap();
            if is_closed {
                lan.close().await
            } else {
                drop(lan)
            }
            before.returns("the end of port mapping and mDNS").await;
        }
    }

    /// Starts a relay with all kinds of sockets, and two clients that are in the middle of things.
    /// Also returns what a program may keep after their end.
    async fn busy_endpoints() -> ([Node; 3], impl Any) {
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        let second_port = UdpSocket::bind("0.0.0.0:0").unwrap().local_addr().unwrap().port();
        let relay = Node::with(1, |config| {
            config.relay = Some(RelayConfig {
                tcp: vec![loopback],
                alternate: Some(Alternate {
                    first: loopback.ip(),
                    second: [127, 0, 0, 2].into(),
                    second_port,
                }),
                limits: ServerConfig { allow_private: true, ..ServerConfig::default() },
                ..RelayConfig::default()
            });
        })
        .await;
        let (mut one, mut two) = (Node::new(2).await, Node::new(3).await);
        let (session, _) = connected(&mut one, &mut two).await;
        let ways =
            [(relay.addr, RelayTransport::Udp), (relay.endpoint.relay_tcp_addrs()[0], RelayTransport::Tcp)];
        for (node, (addr, transport)) in [&mut one, &mut two].into_iter().zip(ways) {
            node.endpoint.set_relays(vec![Relay {
                addr,
                transport,
                credentials: RelayCredentials::Node(relay.id),
            }]);
            assert!(matches!(node.relay_decides(RelayState::Idle).await, RelayState::Allocated { .. }));
        }
        one.endpoint.set_turn_provider(std::future::pending);
        // A dial that waits, because the relay's allocation does not answer.
        let RelayState::Allocated { relayed } = two.endpoint.nat().relays[0].state else { unreachable!() };
        one.endpoint.dial(SecretKey::from_bytes([9; 32]).node_id(), vec![relayed], vec![]);
        let question = one.endpoint.ask(two.id, two.addr, Bytes::new(), PATIENCE);
        let unanswered = tokio::select! {
            answer = question => panic!("{answer:?}"),
            request = two.next() => request,
        };
        // More events than the queue holds, which nobody reads.
        (0..2000).for_each(|_| one.endpoint.send(session, Lane::Normal, Bytes::from_static(b"x")).unwrap());
        ([one, two, relay], unanswered)
    }
}
