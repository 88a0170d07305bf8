//! Asks STUN servers from the shared socket, so that they see the same address as peers (TP-15).

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::addresses::canonical;
use super::endpoint::{Shared, entropy};
use super::event::Event;
use super::routes::is_route;
use super::rpc::RpcError;
use crate::rpc::RpcRefused;
use crate::stun::{
    AttributeKind, Builder, Class, Message, Method, TransactionId, binding_request, read_binding_answer,
};

/// Wait for the first answer (RFC 8489 section 6.2.1). It doubles with each further datagram.
const FIRST_WAIT: Duration = Duration::from_millis(500);
/// Interval at which requests to this node itself are repeated. They cost no other node anything.
const REFLECT_AGAIN: Duration = Duration::from_millis(200);

/// Binding requests that wait for their answer.
#[derive(Debug, Default)]
pub(crate) struct Bindings {
    waiting: Mutex<BTreeMap<TransactionId, Waiting>>,
    /// Requests that return to this node.
    reflected: Mutex<BTreeMap<TransactionId, oneshot::Sender<SocketAddr>>>,
}

#[derive(Debug)]
struct Waiting {
    server: SocketAddr,
    answer: oneshot::Sender<SocketAddr>,
}

impl Bindings {
    /// Delivers an answer. Returns `false` if no request waits for it.
    pub(crate) fn answer(&self, from: SocketAddr, message: &Message<'_>) -> bool {
        let mut waiting = self.lock();
        if waiting.get(&message.transaction()).is_none_or(|request| request.server != from) {
            return false;
        }
        let Ok(address) = read_binding_answer(message) else { return false };
        waiting
            .remove(&message.transaction())
            .is_some_and(|request| request.answer.send(canonical(address)).is_ok())
    }

    /// Handles a request that this node sent to itself. Returns `false` if it is from another node.
    pub(crate) fn reflect(&self, from: SocketAddr, message: &Message<'_>) -> bool {
        let sender = self.reflected().remove(&message.transaction());
        // The caller may have stopped waiting.
        sender.is_some_and(|sender| sender.send(canonical(from)).is_ok())
    }

    fn reflected(&self) -> MutexGuard<'_, BTreeMap<TransactionId, oneshot::Sender<SocketAddr>>> {
        self.reflected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TransactionId, Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Asks `server`, and repeats the same request until `limit`.
pub(crate) async fn observe(
    shared: &Shared,
    server: SocketAddr,
    limit: Duration,
) -> Result<SocketAddr, RpcError> {
    ask(shared, server, limit, binding_request).await
}

/// The same as [`observe`], with a request of 1,200 bytes: the least that QUIC needs.
pub(crate) async fn observe_large(
    shared: &Shared,
    server: SocketAddr,
    limit: Duration,
) -> Result<SocketAddr, RpcError> {
    // A server ignores an unknown attribute from this range. The header and its own head take 24 bytes.
    const FILLER: AttributeKind = AttributeKind(0xff00);
    let request =
        |id| Builder::new(Class::Request, Method::BINDING, id).attribute(FILLER, &[0; 1176]).finish();
    ask(shared, server, limit, request).await
}

async fn ask(
    shared: &Shared,
    server: SocketAddr,
    limit: Duration,
    request: fn(TransactionId) -> Vec<u8>,
) -> Result<SocketAddr, RpcError> {
    let server = canonical(server);
    let transaction = entropy().map_err(|_| RpcRefused::UnusableKey)?;
    let (sender, mut answer) = oneshot::channel();
    shared.bindings.lock().insert(transaction, Waiting { server, answer: sender });
    let request = request(transaction);
    let ask = async {
        let mut wait = FIRST_WAIT;
        loop {
            shared.datagrams.send(server, request.clone());
            let again_at = Instant::now() + wait;
            wait *= 2;
            tokio::select! {
                address = &mut answer => return address.map_err(|_| RpcError::Timeout),
                () = sleep_until(again_at) => {}
            }
        }
    };
    let address = timeout(limit, ask).await.unwrap_or(Err(RpcError::Timeout));
    shared.bindings.lock().remove(&transaction);
    let addr = address?;
    shared.allocations.udp_passes();
    // A peer that is asked through its own relay sees only the address of that route.
    if is_route(addr) {
        return Err(RpcError::Timeout);
    }
    shared.seen(server, addr);
    if let Some(report) = shared.reach.observed(addr) {
        shared.events.try_send(Event::NatChanged(report));
    }
    shared.events.try_send(Event::AddressObserved { addr });
    Ok(addr)
}

/// Sends a request to an address that leads back to this node, and repeats it until `limit`.
/// Returns the address from which it arrives.
pub(crate) async fn reflected(shared: &Shared, to: SocketAddr, limit: Duration) -> Option<SocketAddr> {
    let transaction = entropy().ok()?;
    let (sender, mut arrived) = oneshot::channel();
    shared.bindings.reflected().insert(transaction, sender);
    let send = async {
        loop {
            shared.datagrams.send(to, binding_request(transaction));
            tokio::select! {
                from = &mut arrived => return from.ok(),
                () = sleep(REFLECT_AGAIN) => {}
            }
        }
    };
    let from = timeout(limit, send).await.ok().flatten();
    shared.bindings.reflected().remove(&transaction);
    from
}
