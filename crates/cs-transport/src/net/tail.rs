//! Sends the last packets of a dead path over a working one, so that lost data is sent again sooner
//! (TP-59).
//!
//! QUIC counts a packet as lost when the peer acknowledges a later one of the same path (RFC 9002
//! section 6.1). On a dead path, no later packet arrives. noq 1.6 then waits until both sides have
//! closed the path, and for three more probe time-outs. So a node sends copies of its last packets
//! on a stream. The peer passes them to noq, which acknowledges them. That takes one round trip.
//!
//! # The change in noq that would replace this module
//!
//! `Connection::abandon_path` should queue the frames of all packets in flight on the path. Today
//! only `discard_path` does so, when the timer `PathDrained` fires. QUIC requires the wait only
//! before the state of a path is deleted (draft-ietf-quic-multipath section 3.4). The change would
//! also save the remaining round trip. See n0-computer/noq#770.

use core::net::SocketAddr;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use noq::{Connection, PathId, RecvStream};
use tokio::time::{Duration, timeout};

use super::addresses::mapped;
use super::endpoint::Shared;
use super::jumbo::JUMBO_BYTES;
use super::lanes::{Reader, send_alone};
use crate::few::Few;
use crate::wire::{Datagram, classify};

/// The first byte of a stream with packets of a closed path. Older nodes stop such a stream.
pub(crate) const TAIL_STREAM: u8 = 3;
/// Packets that are kept of a path. One may not be enough, because the peer does not acknowledge
/// packets that hold only acknowledgements.
const PACKETS: usize = 3;
/// Most bytes of a message: the number of the path, and a datagram.
const MESSAGE_MAX: usize = 4 + JUMBO_BYTES as usize;
/// Time limit for sending. Otherwise a peer that grants no stream could make packets pile up.
const SEND_LIMIT: Duration = Duration::from_secs(1);

/// The last packets to each address of a session, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Tails(Mutex<Few<SocketAddr, VecDeque<Vec<u8>>>>);

impl Tails {
    /// Keeps the packets to an address from now on.
    pub(crate) fn keep(&self, to: SocketAddr) {
        let mut tails = self.lock();
        if tails.get(to).is_none() {
            tails.insert(to, VecDeque::new());
        }
    }

    pub(crate) fn sent(&self, to: SocketAddr, datagram: &[u8]) {
        if let Some(tail) = self.lock().get_mut(to).filter(|_| has_short_header(datagram)) {
            if tail.len() == PACKETS {
                tail.pop_front();
            }
            tail.push_back(datagram.to_vec());
        }
    }

    /// Returns the packets to an address, and keeps no further ones.
    pub(crate) fn take(&self, to: SocketAddr) -> VecDeque<Vec<u8>> {
        self.lock().remove(to).unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, Few<SocketAddr, VecDeque<Vec<u8>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sends the last packets of a closed path.
pub(crate) async fn send(connection: Connection, path: u32, packets: VecDeque<Vec<u8>>) {
    let messages = packets.iter().map(|packet| [&path.to_be_bytes()[..], packet].concat());
    let messages = messages.collect::<Vec<_>>();
    // After an error, noq sends the lost data by itself, only later.
    let _ = timeout(SEND_LIMIT, send_alone(&connection, TAIL_STREAM, &messages)).await;
}

/// Passes packets to noq, as if they had arrived on their path. Returns `false` if the peer
/// violated the protocol.
pub(crate) async fn read(shared: &Shared, connection: &Connection, stream: RecvStream) -> bool {
    let mut reader = Reader::new(stream, MESSAGE_MAX);
    for _ in 0..PACKETS {
        let Ok(message) = reader.next().await else { return false };
        let Some(message) = message else { break };
        let parts = message.split_first_chunk().filter(|(_, packet)| has_short_header(packet));
        let Some((path, packet)) = parts else { return false };
        let path = connection.path(PathId::from(u32::from_be_bytes(*path)));
        if let Some(from) = path.and_then(|path| path.remote_address().ok()) {
            shared.routes.deliver(mapped(from), message.slice_ref(packet));
        }
    }
    true
}

/// Returns whether this is a QUIC packet of an established connection.
fn has_short_header(datagram: &[u8]) -> bool {
    classify(datagram) == Datagram::Quic && datagram.first().is_some_and(|first| first & 0x80 == 0)
}
