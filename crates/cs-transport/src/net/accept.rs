//! Accepts connections, within the limits for handshakes (TP-2).

use core::time::Duration;
use std::sync::Arc;

use noq::{Incoming, VarInt};
use tokio::time::{sleep, timeout};

use super::endpoint::Shared;
use super::handshakes::{Admission, Place};
use super::{ask, connection};

/// Time limit for an accepted handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// How long QUIC keeps the state of a failed handshake: three probe time-outs (RFC 9000 section
/// 10.2). Each is one second, because no round trip was measured. The handshake counts against the
/// limit of handshakes that long, which bounds the memory that failures cost.
const REMAINS: Duration = Duration::from_secs(3);

/// Accepts until the endpoint is closed.
pub(crate) async fn accept_all(shared: Arc<Shared>, quic: noq::Endpoint) {
    while let Some(incoming) = quic.accept().await {
        if shared.peers().connections() >= shared.connections {
            shared.tally.refused.add();
            incoming.refuse();
            continue;
        }
        match shared.handshakes.admit(incoming.remote_address(), incoming.remote_address_validated()) {
            Admission::Ignore => {
                shared.tally.ignored.add();
                incoming.ignore();
            }
            Admission::Retry => {
                shared.tally.retries.add();
                let _ = incoming.retry();
            }
            Admission::Accept(place) => {
                shared.tasks.spawn(accept(shared.clone(), incoming, place));
            }
        }
    }
}

async fn accept(shared: Arc<Shared>, incoming: Incoming, place: Place) {
    let connecting = match shared.jumbo.server(incoming.remote_address()) {
        Some(config) => incoming.accept_with(config),
        None => incoming.accept(),
    };
    let accepted = connecting.ok().and_then(|connecting| connecting.into_0rtt().ok());
    // A forged first message leaves no state, but it costs a multiplication. It counts against the
    // limit of handshakes for a while, which limits the rate of such messages.
    let Some((connection, complete)) = accepted else { return sleep(REMAINS).await };
    let handshake = ask::handshake(&shared, &connection, complete);
    let completed = tokio::select! {
        completed = timeout(HANDSHAKE, handshake) => completed.ok().flatten(),
        () = place.displaced() => {
            shared.tally.displaced.add();
            None
        }
    };
    if completed.is_none() {
        connection.close(VarInt::from_u32(0), b"");
        drop(connection);
        return sleep(REMAINS).await;
    }
    drop(place);
    // A separate task, because the large state of the handshake is freed when this one ends.
    shared.tasks.spawn(connection::run(shared.clone(), connection, false));
}
