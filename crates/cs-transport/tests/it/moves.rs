//! A path that changes during a session, and one that carries larger datagrams than assumed.

use std::net::SocketAddr;

use bytes::Bytes;
use cs_transport::net::{Event, Lane};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;

use crate::proxy::Proxy;
use crate::scenarios::pair;
use crate::world::{World, both_connected, secret};

// TP-50: RFC 9000 section 9.
#[tokio::test]
async fn a_session_continues_when_the_port_of_its_dialler_changes() {
    let (mut dialler, mut node) = pair().await;
    let proxy = Proxy::start(node.addr, usize::MAX).await;
    dialler.endpoint.dial(node.id, vec![proxy.addr], vec![]);
    let (session, _, _) = dialler.up().await;
    node.up().await;
    let (messages, length) = (96u8, 128 << 10);
    for number in 0..messages {
        dialler.endpoint.send(session, Lane::Normal, vec![number; length].into()).unwrap();
    }
    for number in 0..messages {
        match node.next().await {
            Event::Message { lane: Lane::Normal, bytes, .. } => {
                assert_eq!(bytes.len(), length);
                assert!(bytes.iter().all(|byte| *byte == number), "message {number}");
            }
            other => panic!("message {number} was due, not {other:?}"),
        }
        if number % 32 == 8 {
            proxy.move_dialler();
        }
    }
    let passed = proxy.passed();
    assert_eq!(passed.moves, 3);
    // QUIC has probed the path, which carries at least 1,452 bytes.
    assert!(passed.longest >= 1400, "{passed:?}");
    dialler.endpoint.send(session, Lane::Control, Bytes::from_static(b"same session")).unwrap();
    assert_eq!(node.message().await.1, "same session");
}

/// A router in front of a node that others dial. Its outside address can change.
struct Router {
    outside: SocketAddr,
    renumber: mpsc::Sender<()>,
}

impl Router {
    async fn before(node: SocketAddr) -> Self {
        let bind = || UdpSocket::bind("127.0.0.1:0");
        let (mut wan, lan) = (bind().await.unwrap(), bind().await.unwrap());
        let (outside, (renumber, mut told)) = (wan.local_addr().unwrap(), mpsc::channel(1));
        tokio::spawn(async move {
            let (mut peer, mut there, mut back) = (None, [0; 65_536], [0; 65_536]);
            loop {
                tokio::select! {
                    Ok((length, from)) = wan.recv_from(&mut there) => {
                        peer = Some(from);
                        let _ = lan.send_to(&there[..length], node).await;
                    }
                    Ok((length, _)) = lan.recv_from(&mut back) => if let Some(peer) = peer {
                        let _ = wan.send_to(&back[..length], peer).await;
                    },
                    told = told.recv() => match told {
                        Some(()) => wan = bind().await.unwrap(),
                        None => return,
                    },
                }
            }
        });
        Self { outside, renumber }
    }
}

// TP-50: only the dialler of a session can move, and the acceptor's own addresses have not changed.
#[tokio::test]
async fn tp_50_an_acceptor_whose_router_changes_its_address_dials_the_peer() {
    let (mut dialler, mut node) = pair().await;
    let router = Router::before(node.addr).await;
    dialler.endpoint.dial(node.id, vec![router.outside], vec![]);
    let (old, _, _) = dialler.up().await;
    let (there, _, _) = node.up().await;
    router.renumber.send(()).await.unwrap();
    node.endpoint.send(there, Lane::Normal, Bytes::from_static(b"lost")).unwrap();
    // This happens long before the old session times out.
    let (new, _, _) = dialler.up().await;
    assert_ne!(old, new);
    let (there, _, _) = node.up().await;
    node.endpoint.send(there, Lane::Normal, Bytes::from_static(b"an edit")).unwrap();
    loop {
        match dialler.next().await {
            Event::Message { session, bytes, .. } => {
                assert_eq!((session, &bytes[..]), (new, &b"an edit"[..]));
                break;
            }
            Event::Down { session, .. } => assert_eq!(session, old),
            other => panic!("a message was due, not {other:?}"),
        }
    }
}

// TP-50: RFC 8899.
#[test]
fn the_largest_datagram_that_the_path_carries_is_found() {
    for (mtu, expected) in [(1200, 1200..=1200), (1300, 1220..=1300), (9000, 1452..=1452)] {
        let mut world = World::new(8, 0);
        world.mtu = mtu;
        world.dial(&secret(1).node_id().to_string());
        assert!(world.run(both_connected));
        let data = vec![1; 300_000];
        let mut written = 0;
        while written < data.len() {
            written += world.write(0, &data[written..]);
            let target = written;
            assert!(world.run(|world| world.ends[1].received.len() >= target), "{:?}", world.ends[0].lost);
        }
        assert!(expected.contains(&world.path_mtu(0)), "{} of {mtu}", world.path_mtu(0));
    }
}

// TP-5: RFC 9000 section 12.3.
#[test]
fn duplicate_packets_count_once() {
    let mut world = World::new(10, 10);
    world.duplicate_percent = 60;
    world.dial(&secret(1).node_id().to_string());
    assert!(world.run(both_connected));
    let data = (0..20_000u32).flat_map(u32::to_be_bytes).collect::<Vec<_>>();
    let mut written = 0;
    while written < data.len() {
        written += world.write(0, &data[written..]);
        let target = written;
        assert!(world.run(|world| world.ends[1].received.len() >= target));
    }
    assert!(world.ends[1].received == data);
}
