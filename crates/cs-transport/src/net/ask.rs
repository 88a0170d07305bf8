//! Asks and answers questions on a session, and in the first flight of a new one (TP-17, TP-18).

use core::net::SocketAddr;
use core::time::Duration;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use cs_identity::NodeId;
use noq::{Connection, RecvStream, SendStream, VarInt, ZeroRttAccepted};
use thiserror::Error;
use tokio::time::timeout;

use super::addresses::canonical;
use super::connection::{self, Link};
use super::endpoint::Shared;
use super::event::{Event, RpcToken};
use super::parking::{self, OpenQuestion};
use super::rpc::unix_ms;
use super::stream::{self, STREAM};
use super::tasks::Tasks;
use crate::quic::{EarlyGate, HandshakeFacts, Peer};
use crate::rpc::ReplayWindow;
use crate::wire::{ASK, MAX_ASK};

/// Questions that a peer may have open.
pub(crate) const ASKS: u32 = 8;
/// Largest difference between the clock of a dialler with early data and this one, in either
/// direction.
const TOLERANCE_MS: u64 = 120_000;
/// First messages with early data that are remembered against replay. They take about 0.5 MB.
const REPLAY_MEMORY: usize = 8192;
/// Most connections on which one question is tried, because the first one may be dropped for
/// another.
const ATTEMPTS: usize = 3;
/// The reset code of a question without an answer.
const UNANSWERED: VarInt = VarInt::from_u32(0);

/// Why a question on a session has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AskError {
    /// There was no answer in time.
    #[error("no answer in time")]
    Timeout,
    /// The question has more than [`MAX_ASK`] bytes. Nothing was sent.
    #[error("the question is too long")]
    TooLong,
    /// The node cannot be reached there, has another ID, or refused the session.
    #[error("no session with the node")]
    Unreachable,
    /// The node received the question, and does not answer it.
    #[error("the node received the question, but does not answer it")]
    Unanswered,
}

/// Accepts early data at most once for each first message, and none from before this endpoint was
/// bound.
pub(crate) fn gate() -> EarlyGate {
    let started_ms = unix_ms().saturating_sub(1);
    let window = Mutex::new(ReplayWindow::new(TOLERANCE_MS, REPLAY_MEMORY).since(started_ms));
    Arc::new(move |claim| {
        let mut window = window.lock().unwrap_or_else(PoisonError::into_inner);
        window.admit(unix_ms(), claim.unix_ms, &claim.ephemeral).is_ok()
    })
}

/// Asks on the session with `peer`, or in the first flight to `addr`.
pub(crate) async fn ask(
    shared: &Arc<Shared>,
    peer: NodeId,
    addr: SocketAddr,
    question: Bytes,
    limit: Duration,
) -> Result<Bytes, AskError> {
    if question.len() > MAX_ASK {
        return Err(AskError::TooLong);
    }
    let _open = OpenQuestion::new(shared, peer);
    let attempts = async {
        for _ in 0..ATTEMPTS {
            let answer = match parking::link_with(shared, &peer).await {
                Some(link) => Asked::send(&link.connection, &question).await,
                None => first_flight(shared, peer, canonical(addr), &question).await?,
            };
            if let Ok(asked) = answer {
                match asked.answer().await {
                    // The connection ended. If another one was chosen, there is a session now.
                    Err(AskError::Unreachable) => {}
                    answer => return answer,
                }
            }
        }
        Err(AskError::Unreachable)
    };
    timeout(limit, attempts).await.unwrap_or(Err(AskError::Timeout))
}

/// Dials with the question in the first flight. If the peer discarded it, asks again after the
/// handshake.
async fn first_flight(
    shared: &Arc<Shared>,
    peer: NodeId,
    addr: SocketAddr,
    question: &Bytes,
) -> Result<Result<Asked, Gone>, AskError> {
    let connect =
        |quic: noq::Endpoint| quic.connect_with(shared.early_client.clone(), addr, &peer.to_string()).ok();
    let connecting = shared.quic().and_then(connect).ok_or(AskError::Unreachable)?;
    let (connection, accepted) = match connecting.into_0rtt() {
        Ok(early) => early,
        Err(connecting) => {
            let connection = connecting.await.map_err(|_| AskError::Unreachable)?;
            keep(shared, &connection);
            return Ok(Asked::send(&connection, question).await);
        }
    };
    let early = Asked::send(&connection, question).await;
    let is_accepted = accepted.await;
    if connection.close_reason().is_some() {
        return Err(AskError::Unreachable);
    }
    keep(shared, &connection);
    if is_accepted {
        shared.tally.early_accepted.add();
        return Ok(early);
    }
    shared.tally.early_refused.add();
    Ok(Asked::send(&connection, question).await)
}

/// Keeps the new connection as an ordinary one, which can become the session.
fn keep(shared: &Arc<Shared>, connection: &Connection) {
    shared.tasks.spawn(connection::run(shared.clone(), connection.clone(), true));
}

/// The connection ended.
struct Gone;

/// A question without an answer yet.
struct Asked {
    stream: RecvStream,
    /// Keeps the connection open until the question is answered.
    _connection: Connection,
}

impl Asked {
    async fn send(connection: &Connection, question: &[u8]) -> Result<Self, Gone> {
        let (mut sender, stream) = connection.open_bi().await.map_err(|_| Gone)?;
        sender.write_all(&[ASK]).await.map_err(|_| Gone)?;
        sender.write_all(question).await.map_err(|_| Gone)?;
        sender.finish().map_err(|_| Gone)?;
        Ok(Self { stream, _connection: connection.clone() })
    }

    async fn answer(mut self) -> Result<Bytes, AskError> {
        match self.stream.read_to_end(MAX_ASK).await {
            Ok(answer) => Ok(answer.into()),
            Err(noq::ReadToEndError::Read(noq::ReadError::ConnectionLost(_))) => Err(AskError::Unreachable),
            Err(_) => Err(AskError::Unanswered),
        }
    }
}

/// Completes an accepted handshake, and delivers the questions of its first flight in the meantime.
/// Returns `None` if it failed.
pub(crate) async fn handshake(
    shared: &Arc<Shared>,
    connection: &Connection,
    complete: ZeroRttAccepted,
) -> Option<()> {
    let facts = connection.handshake_data().and_then(|facts| facts.downcast::<HandshakeFacts>().ok());
    if facts.is_some_and(|facts| facts.early) {
        tokio::select! {
            biased;
            _ = complete => {}
            () = serve(shared.clone(), connection.clone(), None) => {}
        }
    } else {
        let _ = complete.await;
    }
    connection.close_reason().is_none().then_some(())
}

/// Delivers the peer's questions and byte streams until the connection ends. Without `link`, the
/// handshake is not complete: questions may be replayed, and byte streams are refused.
pub(crate) async fn serve(shared: Arc<Shared>, connection: Connection, link: Option<Arc<Link>>) {
    let identity = connection.peer_identity().and_then(|identity| identity.downcast::<Peer>().ok());
    let Some(peer) = identity else { return };
    while let Ok((sender, receiver)) = connection.accept_bi().await {
        // Each question has a task. The peer's limit of streams bounds their number.
        shared.tasks.spawn(hand_on(
            shared.clone(),
            connection.clone(),
            peer.node,
            AnswerStream(Some(sender)),
            receiver,
            link.clone(),
        ));
    }
}

async fn hand_on(
    shared: Arc<Shared>,
    connection: Connection,
    from: NodeId,
    mut answer: AnswerStream,
    mut question: RecvStream,
    link: Option<Arc<Link>>,
) {
    let mut kind = [0];
    if question.read_exact(&mut kind).await.is_err() {
        return;
    }
    if let ([STREAM], Some(link)) = (kind, &link)
        && let Some(sender) = answer.0.take()
    {
        return stream::deliver(&shared, link, sender, question).await;
    }
    let bytes = match question.read_to_end(MAX_ASK).await {
        Ok(bytes) if kind == [ASK] => Bytes::from(bytes),
        _ => return,
    };
    let addr = shared.remote_of(&connection);
    let token = RpcToken::on_stream(answer, link.is_none());
    if shared.events.try_send(Event::Request { from, addr, bytes, token }) {
        shared.tally.asks.add();
    } else {
        shared.tally.overrun.add();
    }
}

/// The right to answer a question on its stream. If it is dropped, the peer learns that there is no
/// answer.
#[derive(Debug)]
pub(crate) struct AnswerStream(Option<SendStream>);

impl AnswerStream {
    /// Must run inside a tokio runtime, which sends the rest of a long answer.
    pub(crate) fn send(mut self, tasks: &Tasks, answer: Bytes) {
        let Some(mut stream) = self.0.take() else { return };
        tasks.spawn(async move {
            if stream.write_chunk(answer).await.is_ok() {
                let _ = stream.finish();
            }
        });
    }
}

impl Drop for AnswerStream {
    fn drop(&mut self) {
        if let Some(mut stream) = self.0.take() {
            let _ = stream.reset(UNANSWERED);
        }
    }
}
