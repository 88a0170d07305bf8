//! Settings of an endpoint, with their ranges.

use core::net::SocketAddr;
use core::time::Duration;
use std::io;

use cs_identity::SecretKey;
use thiserror::Error;

use super::relay::RelayConfig;
use crate::wire::MAX_MESSAGE;

/// Settings of an [`Endpoint`](super::Endpoint).
#[derive(Debug)]
pub struct EndpointConfig {
    /// The node's secret key. Its public half is the node ID.
    pub secret: SecretKey,
    /// Addresses to listen on, at least one. A single IPv6 wildcard also accepts IPv4. Default:
    /// `[::]:0`.
    pub listen: Vec<SocketAddr>,
    /// Ends a session that has received nothing for this long. The lower value of both sides
    /// counts. 1 s to 10 min, default 30 s.
    pub idle_timeout: Duration,
    /// Interval of packets on an idle session, which also keep NAT mappings open. At most four fifths of
    /// `idle_timeout`; zero sends none. The side that accepted the session waits up to a quarter longer.
    /// Default 12 s.
    pub keep_alive: Duration,
    /// Time limit of a dial. Default 10 s.
    pub dial_timeout: Duration,
    /// Bytes of received messages that may wait for [`Events::recv`](super::Events::recv). At this
    /// limit, the streams stall. At least 1 MiB, default 4 MiB.
    pub event_bytes: usize,
    /// Handshakes at a time without a validated address. Each further one first needs an extra
    /// round trip to validate it. Default 64, at most 1,024.
    pub unvalidated_handshakes: usize,
    /// Connections that peers may have open at a time. Further ones are refused. Default 16,384.
    pub connections: usize,
    /// Sealed and STUN requests that one source may send in a second, with bursts of twice as many.
    /// Default 200.
    pub requests_per_second: u32,
    /// Makes this endpoint a relay for others. Default: none.
    pub relay: Option<RelayConfig>,
}

impl EndpointConfig {
    /// Returns the defaults with this key.
    #[must_use]
    pub fn new(secret: SecretKey) -> Self {
        Self {
            secret,
            listen: vec![SocketAddr::from(([0u16; 8], 0))],
            idle_timeout: Duration::from_secs(30),
            keep_alive: Duration::from_secs(12),
            dial_timeout: Duration::from_secs(10),
            event_bytes: 4 << 20,
            unvalidated_handshakes: 64,
            connections: 16_384,
            requests_per_second: 200,
            relay: None,
        }
    }

    /// Checks that every setting is in its range.
    pub(crate) fn check(&self) -> Result<(), BindError> {
        if self.listen.is_empty() {
            return Err(BindError::NoAddress);
        }
        if !(Duration::from_secs(1)..=Duration::from_secs(600)).contains(&self.idle_timeout) {
            return Err(BindError::OutOfRange("idle_timeout"));
        }
        if self.keep_alive > self.idle_timeout * 4 / 5 {
            return Err(BindError::OutOfRange("keep_alive"));
        }
        if self.event_bytes < MAX_MESSAGE {
            return Err(BindError::OutOfRange("event_bytes"));
        }
        Ok(())
    }
}

/// Why an endpoint could not be bound. No socket stays open.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// `listen` is empty.
    #[error("the list of addresses to listen on is empty")]
    NoAddress,
    /// A setting is outside its range.
    #[error("the setting {0} is out of range")]
    OutOfRange(&'static str),
    /// The operating system refused an address: it is in use, not of this machine, or not
    /// permitted.
    #[error("cannot listen on {address}")]
    Socket {
        /// The refused address.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The operating system returned no random bytes.
    #[error("no randomness from the operating system")]
    Entropy,
}
