//! The settings of QUIC.

use core::time::Duration;
use std::sync::Arc;

use cs_identity::SecretKey;
use noq::VarInt;

use super::ask::ASKS;
use super::cids::ConnectionIds;
use super::config::{BindError, EndpointConfig};
use super::endpoint::entropy;
use super::handshakes::HANDSHAKES_MAX;
use super::jumbo::JUMBO_BYTES;
use super::window::{STREAM_WINDOW, Window};
use crate::quic::{ClientCrypto, CongestionConfig, QUIC_VERSION, ResetKey, ServerCrypto, TokenKey};
use crate::wire::EARLY_WINDOW;

/// Bytes of unread datagrams a session may hold (TP-19).
const DATAGRAMS: usize = 32 << 10;
/// Paths that a session may have at a time: one through a relay, one for each address family, and
/// one that replaces another. Idle sessions have the same limit, because noq cannot raise it later.
const PATHS: u32 = 4;
/// Interval between two stateless resets. When a hub restarts, all its clients then learn of it
/// within one keep-alive interval.
const RESETS: Duration = Duration::from_micros(500);

/// Returns the settings that all connections share: the version, and the keys that survive a
/// restart (TP-49).
pub(crate) fn quic(secret: &SecretKey) -> noq::EndpointConfig {
    let mut config = noq::EndpointConfig::new(Arc::new(ResetKey::of(secret)));
    config.supported_versions(vec![QUIC_VERSION]).grease_quic_bit(false).min_reset_interval(RESETS);
    config.max_udp_payload_size(JUMBO_BYTES).expect("it is within the range of RFC 9000");
    let ids = ConnectionIds::new(secret);
    config.cid_generator(Arc::new(move || Box::new(ids.clone())));
    config
}

/// Returns windows and stream limits (TP-6, TP-9, TP-18, TP-19), and the probing of paths (TP-50).
pub(crate) fn transport(config: &EndpointConfig) -> Result<noq::TransportConfig, BindError> {
    let mut transport = noq::TransportConfig::default();
    let idle = config.idle_timeout.try_into().map_err(|_| BindError::OutOfRange("idle_timeout"))?;
    transport
        .max_idle_timeout(Some(idle))
        .keep_alive_interval(Some(config.keep_alive).filter(|interval| !interval.is_zero()))
        .max_concurrent_multipath_paths(PATHS)
        .default_path_max_idle_timeout(Some(config.idle_timeout))
        .default_path_keep_alive_interval(Some(config.keep_alive).filter(|interval| !interval.is_zero()))
        .max_concurrent_bidi_streams(VarInt::from_u32(ASKS))
        .max_concurrent_uni_streams(Window::default().streams())
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW))
        .receive_window(VarInt::from_u32(EARLY_WINDOW))
        .send_window(Window::default().bytes().into())
        .mtu_discovery_config(Some(size_search()))
        .congestion_controller_factory(Arc::new(CongestionConfig::default()))
        .datagram_receive_buffer_size(Some(DATAGRAMS))
        .datagram_send_buffer_size(DATAGRAMS)
        .send_observed_address_reports(true)
        .receive_observed_address_reports(true);
    Ok(transport)
}

/// Returns how paths probe for larger datagrams. A search that fails costs 10 kB, and fails again on most relayed
/// paths. So it is repeated less often than the 10 minutes that RFC 8899 suggests.
pub(crate) fn size_search() -> noq::MtuDiscoveryConfig {
    let mut search = noq::MtuDiscoveryConfig::default();
    search.interval(core::time::Duration::from_secs(2 * 3600));
    search
}

pub(crate) fn client(crypto: ClientCrypto, transport: &Arc<noq::TransportConfig>) -> noq::ClientConfig {
    let mut config = noq::ClientConfig::new(Arc::new(crypto));
    config.version(QUIC_VERSION).transport_config(transport.clone());
    config
}

/// Returns the settings of accepted connections.
///
/// An acceptor waits a quarter longer before a keep-alive, so the dialler usually sends them all. A
/// hub then only acknowledges. Otherwise a hub that reads late would repeat thousands of its own
/// keep-alives, and read even later. It sends before its idle timeout, since that starts the timeout again (RFC 9000
/// section 10.1).
pub(crate) fn server(
    crypto: ServerCrypto,
    mut transport: noq::TransportConfig,
    EndpointConfig { keep_alive, idle_timeout, .. }: &EndpointConfig,
) -> Result<noq::ServerConfig, BindError> {
    let later = (*keep_alive * 5 / 4).min((*keep_alive + *idle_timeout) / 2);
    let later = Some(later).filter(|interval| !interval.is_zero());
    transport.keep_alive_interval(later).default_path_keep_alive_interval(later);
    let mut config = noq::ServerConfig::new(Arc::new(crypto), Arc::new(TokenKey::new(entropy()?)));
    config
        .transport_config(Arc::new(transport))
        .max_incoming(HANDSHAKES_MAX)
        .incoming_buffer_size(16 << 10)
        .incoming_buffer_size_total(8 << 20);
    Ok(config)
}
