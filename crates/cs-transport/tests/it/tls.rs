//! Relays over TLS. As in many installations, another server handles TLS in front of the relay's
//! TCP port.

use std::net::SocketAddr;
use std::sync::Arc;

use cs_transport::net::{RelayConfig, RelayCredentials, RelayState, TurnServer};
use cs_transport::stun::Credentials;
use cs_transport::turn::{Offer, ServerConfig};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig as TlsConfig;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use crate::paths::Apart;
use crate::scenarios::Node;

/// Handles TLS for a relay.
struct Front {
    addr: SocketAddr,
    /// Its self-signed certificate.
    certificate: Vec<u8>,
}

impl Front {
    #[expect(deprecated, reason = "the same as the client takes")]
    async fn before(relay: SocketAddr, name: &str) -> Self {
        let made = rcgen::generate_simple_self_signed([name.to_owned()]).expect("it is a name");
        let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).expect("it was just written");
        let config = TlsConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("ring has ciphers")
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key)
            .expect("they belong together");
        let listener = TcpListener::bind((relay.ip(), 0)).await.expect("the loopback is there");
        let addr = listener.local_addr().expect("it is bound");
        let acceptor = TlsAcceptor::from(Arc::new(config));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let acceptor = acceptor.clone();
                tokio::spawn(async move {
                    // A client that does not trust the certificate closes the connection.
                    let Ok(mut client) = acceptor.accept(stream).await else { return };
                    let mut relay = TcpStream::connect(relay).await.expect("the relay listens");
                    let _ = copy_bidirectional(&mut client, &mut relay).await;
                });
            }
        });
        Self { addr, certificate: made.cert.der().to_vec() }
    }

    fn server(&self, credentials: RelayCredentials) -> TurnServer {
        let uri = format!("turns:{}", self.addr).parse().expect("it is an address");
        TurnServer { uri, credentials }
    }
}

#[tokio::test]
async fn tp_53_nodes_connect_through_a_relay_over_tls() {
    let apart = Apart::with(110, async |hub, one| {
        let front = Front::before(hub.endpoint.relay_tcp_addrs()[0], "::1").await;
        one.endpoint.set_turn_authorities(vec![front.certificate.clone()]);
        one.endpoint.set_turn_servers(vec![front.server(RelayCredentials::Node(hub.id))]);
    });
    if let Some(apart) = apart.await {
        apart.meet().await;
    }
}

/// Starts a relay with one named user, and a node that can use it.
async fn relay_and_client(seed: u8) -> (Node, Node, Front) {
    let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
    let relay = Node::with(seed, |config| {
        let limits = ServerConfig { allow_private: true, ..ServerConfig::default() };
        let users = vec![Credentials::new("someone", "right").expect("it is short")];
        config.relay = Some(RelayConfig { tcp: vec![loopback], users, limits, ..RelayConfig::default() });
    });
    let (relay, client) = (relay.await, Node::new(seed + 1).await);
    let front = Front::before(relay.endpoint.relay_tcp_addrs()[0], "127.0.0.1").await;
    client.endpoint.set_turn_authorities(vec![front.certificate.clone()]);
    (relay, client, front)
}

#[tokio::test]
async fn tp_53_a_relay_without_a_trusted_certificate_is_not_used() {
    let (relay, mut client, front) = relay_and_client(113).await;
    // The certificate first has another name, and then an unknown authority.
    let other = Front::before(relay.endpoint.relay_tcp_addrs()[0], "relay.example").await;
    client.endpoint.set_turn_authorities(vec![other.certificate.clone()]);
    for front in [other, front] {
        client.endpoint.set_turn_servers(vec![front.server(RelayCredentials::Node(relay.id))]);
        assert_eq!(client.relay_decides(RelayState::Idle).await, RelayState::Untrusted);
    }
    assert_eq!(relay.endpoint.relay_counters().expect("it is a relay").challenged, 0, "no request came");
}

#[tokio::test]
async fn tp_54_a_relay_that_refused_is_used_at_once_with_new_credentials() {
    let (_relay, mut client, front) = relay_and_client(115).await;
    let login = |password: &str| RelayCredentials::Password {
        username: "someone".to_owned(),
        password: password.to_owned().into(),
    };
    client.endpoint.set_turn_servers(vec![front.server(login("expired"))]);
    assert_eq!(client.relay_decides(RelayState::Idle).await, RelayState::Refused(401));
    client.endpoint.set_turn_servers(vec![front.server(login("right"))]);
    assert!(matches!(client.relay_decides(RelayState::Refused(401)).await, RelayState::Allocated { .. }));
}

#[tokio::test]
async fn tp_54_a_node_uses_the_servers_that_a_provider_names() {
    let (_relay, mut client, front) = relay_and_client(117).await;
    let urls = format!(r#"["stun:127.0.0.1", "turns:{}?transport=tcp"]"#, front.addr);
    let server = format!(r#"{{"urls": {urls}, "username": "someone", "credential": "right"}}"#);
    let answer = format!(r#"{{"iceServers": {server}}}"#);
    client.endpoint.set_turn_provider(move || {
        let answer = answer.clone();
        async move { Offer::from_json(answer.as_bytes()).ok() }
    });
    assert!(matches!(client.relay_decides(RelayState::Idle).await, RelayState::Allocated { .. }));
}
