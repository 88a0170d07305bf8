//! Peers that are only a QUIC connection: one without parking, and one that lies.

use std::sync::Arc;

use cs_identity::SecretKey;
use cs_transport::LocalKey;
use cs_transport::net::Lane;
use cs_transport::quic::{ClientCrypto, QUIC_VERSION, ResetKey};
use cs_transport::wire::{LinkMessage, PARK_STREAM, ParkDatagram, ParkMessage, StreamKind, encode_length};
use noq::{Connection, ConnectionError};
use tokio::time::timeout;

use super::{IDLE, parked, until};
use crate::properties::encoded;
use crate::scenarios::{Node, PATIENCE};

/// Connects to `hub`, and sends one message on a stream of this kind.
async fn connect(secret: &SecretKey, hub: &Node, kind: u8, message: &[u8]) -> Connection {
    let mut config = noq::EndpointConfig::new(Arc::new(ResetKey::new([4; 32])));
    config.supported_versions(vec![QUIC_VERSION]);
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let endpoint = noq::Endpoint::new(config, None, socket, Arc::new(noq::TokioRuntime)).unwrap();
    let crypto = ClientCrypto::new(Arc::new(LocalKey::new(secret, 1)), 1, Arc::new(|| [5; 32]));
    let mut config = noq::ClientConfig::new(Arc::new(crypto));
    config.version(QUIC_VERSION);
    let connection = endpoint.connect_with(config, hub.addr, &hub.id.to_string()).unwrap().await.unwrap();
    let framed = [&[kind][..], &encode_length(message.len()), message].concat();
    connection.open_uni().await.unwrap().write_all(&framed).await.unwrap();
    connection
}

#[tokio::test]
async fn tp_55_a_peer_without_parking_keeps_its_connection() {
    let (mut hub, secret) = (Node::new(1).await, SecretKey::from_bytes([3; 32]));
    hub.endpoint.park_idle(Some(IDLE));
    let first = if secret.node_id() < hub.id {
        LinkMessage::Decide { number: 1 }
    } else {
        LinkMessage::Offer { seen: 0 }
    };
    let connection =
        connect(&secret, &hub, StreamKind::Link.to_byte(), &encoded(|out| first.encode(out))).await;
    let (session, ..) = hub.up().await;
    let reading = async {
        loop {
            let (mut stream, mut kind, mut message) = (connection.accept_uni().await.unwrap(), [0], [0; 6]);
            stream.read_exact(&mut kind).await.unwrap();
            match StreamKind::from_byte(kind[0]) {
                None => {
                    hub.endpoint.send(session, Lane::Normal, "hi".into()).unwrap();
                    stream.stop(0u32.into()).unwrap();
                }
                Some(StreamKind::Lane(_)) => return stream.read_exact(&mut message).await.map(|()| message),
                Some(_) => {}
            }
        }
    };
    assert_eq!(timeout(PATIENCE, reading).await, Ok(Ok(*b"\0\0\0\x02hi")));
    assert!(!hub.endpoint.is_parked(session));
}

#[tokio::test]
async fn tp_57_another_node_cannot_resume_a_session() {
    let (hub, mut client, line) = parked().await;
    until(|| !line.state().renewals.is_empty()).await;
    let seen = ParkDatagram::from_bytes(&line.state().renewals[0]);
    let Ok(ParkDatagram::Sealed { id, .. }) = seen else { panic!("{seen:?}") };
    let resume = encoded(|out| ParkMessage::Resume { id }.encode(out));
    let connection = connect(&SecretKey::from_bytes([3; 32]), &hub.node, PARK_STREAM, &resume).await;
    let end = timeout(PATIENCE, connection.closed()).await.unwrap();
    assert!(
        matches!(&end, ConnectionError::ApplicationClosed(close) if close.error_code == 5u32.into()),
        "{end}"
    );
    hub.send("still yours");
    client.receives("still yours").await;
}
