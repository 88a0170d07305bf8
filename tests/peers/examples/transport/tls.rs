//! quinn with rustls on ring, with one cipher at a time.

use std::net::SocketAddr;
use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::X25519;
use rustls::crypto::ring::{self, cipher_suite};
use rustls::quic::Suite;
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::version::TLS13;

use crate::keys::{AnyRawKey, fresh};

/// The cipher of the packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cipher {
    ChaCha20,
    Aes128,
}

/// Returns the algorithms. Both sides prefer the first cipher. AES-128-GCM must be there, since
/// rustls needs it for Initial packets. The curve is X25519, as in cs-transport: the one that
/// rustls prefers takes three times as long.
fn provider(cipher: Cipher) -> Arc<CryptoProvider> {
    let mut cipher_suites = vec![cipher_suite::TLS13_AES_128_GCM_SHA256];
    if cipher == Cipher::ChaCha20 {
        cipher_suites.insert(0, cipher_suite::TLS13_CHACHA20_POLY1305_SHA256);
    }
    #[expect(deprecated, reason = "the comparison uses X25519 on both sides")]
    let provider = ring::default_provider();
    Arc::new(CryptoProvider { cipher_suites, kx_groups: vec![X25519], ..provider })
}

/// Returns the cipher of Initial packets, which is always AES-128-GCM (RFC 9001, section 5.2).
fn initial() -> Suite {
    let suite = cipher_suite::TLS13_AES_128_GCM_SHA256.tls13().expect("a suite of TLS 1.3");
    suite.quic_suite().expect("a suite of QUIC")
}

/// Returns a server that proves its key, and requires one from the client.
pub(crate) fn server(cipher: Cipher) -> quinn::Endpoint {
    let provider = provider(cipher);
    let mut tls = rustls::ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .expect("the suite is TLS 1.3's")
        .with_client_cert_verifier(Arc::new(AnyRawKey(provider.clone())))
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(fresh(&provider))));
    tls.max_early_data_size = u32::MAX;
    let crypto = QuicServerConfig::with_initial(Arc::new(tls), initial()).expect("a suite of QUIC");
    let mut config = quinn::ServerConfig::with_crypto(Arc::new(crypto));
    config.transport_config(wide_transport());
    wide_endpoint(Some(config))
}

/// The largest datagram of cs-transport on the loopback. quinn gets the same size for streams.
const JUMBO_BYTES: u16 = 5232;

/// Returns a client with a new key, for bulk data.
pub(crate) fn wide_client(cipher: Cipher) -> quinn::Endpoint {
    let (mut endpoint, mut config) = (wide_endpoint(None), client_config(cipher, false));
    config.transport_config(wide_transport());
    endpoint.set_default_client_config(config);
    endpoint
}

fn wide_transport() -> Arc<quinn::TransportConfig> {
    let (mut transport, mut search) =
        (quinn::TransportConfig::default(), quinn::MtuDiscoveryConfig::default());
    search.upper_bound(JUMBO_BYTES);
    transport.mtu_discovery_config(Some(search));
    Arc::new(transport)
}

fn wide_endpoint(server: Option<quinn::ServerConfig>) -> quinn::Endpoint {
    let mut config = quinn::EndpointConfig::default();
    config.max_udp_payload_size(JUMBO_BYTES).expect("it is within the range of RFC 9000");
    let socket = std::net::UdpSocket::bind(loopback()).expect("the loopback is there");
    quinn::Endpoint::new(config, server, socket, Arc::new(quinn::TokioRuntime)).expect("a socket was given")
}

/// Returns a client with a new key. If `resumes` is true, it resumes earlier sessions with early
/// data.
pub(crate) fn client(cipher: Cipher, resumes: bool) -> quinn::Endpoint {
    let mut endpoint = quinn::Endpoint::client(loopback()).expect("the loopback is there");
    endpoint.set_default_client_config(client_config(cipher, resumes));
    endpoint
}

pub(crate) fn client_config(cipher: Cipher, resumes: bool) -> quinn::ClientConfig {
    let provider = provider(cipher);
    let mut tls = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .expect("the suite is TLS 1.3's")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyRawKey(provider.clone())))
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(fresh(&provider))));
    tls.enable_early_data = resumes;
    if !resumes {
        tls.resumption = rustls::client::Resumption::disabled();
    }
    let crypto = QuicClientConfig::with_initial(Arc::new(tls), initial()).expect("a suite of QUIC");
    quinn::ClientConfig::new(Arc::new(crypto))
}

pub(crate) fn loopback() -> SocketAddr {
    ([127, 0, 0, 1], 0).into()
}
