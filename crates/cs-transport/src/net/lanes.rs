//! Sends and receives the messages of a session: a queue for each outgoing lane, and a reader for
//! each incoming stream (TP-6, TP-8).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::{Buf, Bytes};
use cs_identity::NodeId;
use noq::{Connection, RecvStream, SendStream};
use tokio::sync::{Mutex as AsyncMutex, mpsc, watch};
use tokio::task::JoinSet;

use super::event::SendRefused;
use super::pace::Pace;
use super::window::Window;
use crate::wire::{DecodeError, Lane, LaneBuffer, PARK_STREAM, ParkMessage, StreamKind, encode_length};

/// Messages taken from a queue at a time, on lanes that keep the order.
const BATCH: usize = 32;
/// Chunks read from a stream at a time, about one flight of packets.
const CHUNKS: usize = 32;
/// Bytes of a limited message that are written at a time. More would fill a slow path in bursts.
const PIECE: usize = 16 << 10;
/// The priority of streams with link messages, above every lane.
const LINK_PRIORITY: i32 = 4;
/// The queue after those of the lanes. It has one of the bulk streams, on which short messages pass
/// the long ones (TP-64).
const EXPRESS: usize = Lane::ALL.len();
/// The bytes that may wait in that queue.
const EXPRESS_BYTES: usize = 32 << 10;

/// The messages of a lane that no writer has taken yet.
#[derive(Debug)]
struct Queue {
    sender: mpsc::UnboundedSender<Bytes>,
    /// Only the writers own the receiver, so sending fails when they have ended.
    receiver: Weak<Receiver>,
}

type Receiver = AsyncMutex<mpsc::UnboundedReceiver<Bytes>>;

/// The outgoing lanes of one session. A lane takes no memory before its first message.
#[derive(Debug)]
pub(crate) struct Lanes {
    connection: Connection,
    limit: Limit,
    /// The bytes in each queue.
    queued: [Arc<AtomicUsize>; EXPRESS + 1],
    open: Mutex<Open>,
    /// Each byte stream holds clones until it has ended.
    streams: Arc<()>,
}

#[derive(Debug, Default)]
struct Open {
    queues: [Option<Queue>; EXPRESS + 1],
    /// Each returns whether the peer has acknowledged all its data.
    writers: JoinSet<bool>,
    /// Whether the peer may lack data that no task in `writers` answers for.
    is_in_doubt: bool,
    window: Window,
    closed: bool,
}

impl Lanes {
    pub(crate) fn new(connection: Connection, peer: NodeId, pace: Arc<Pace>) -> Self {
        let closing = Arc::new(watch::Sender::new(false));
        let limit = Limit { connection: connection.clone(), peer, pace, closing, turn: Arc::default() };
        Self {
            connection,
            limit,
            queued: Default::default(),
            open: Mutex::default(),
            streams: Arc::default(),
        }
    }

    /// Returns the bytes that wait for QUIC, in the order of [`Lane`].
    pub(crate) fn queued(&self) -> [usize; 4] {
        let [control, urgent, normal, bulk, express] =
            self.queued.each_ref().map(|queued| queued.load(Ordering::Relaxed));
        [control, urgent, normal, bulk + express]
    }

    pub(crate) fn send(&self, lane: Lane, message: Bytes) -> Result<(), SendRefused> {
        let mut open = self.lock();
        if open.closed {
            return Err(SendRefused::Gone);
        }
        let length = message.len();
        let Open { queues, writers, window, .. } = &mut *open;
        let [.., express] = &self.queued;
        let (place, streams) = match lane {
            Lane::Bulk if express.load(Ordering::Relaxed) + length <= EXPRESS_BYTES => (EXPRESS, 1),
            Lane::Bulk => (lane as usize, window.bulk_streams - 1),
            _ => (lane as usize, 1),
        };
        let slot = queues.get_mut(place).ok_or(SendRefused::Gone)?;
        let queued = self.queued.get(place).ok_or(SendRefused::Gone)?;
        let queue = slot.get_or_insert_with(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            let receiver = Arc::new(AsyncMutex::new(receiver));
            for _ in 0..streams {
                writers.spawn(self.writer(lane, place == EXPRESS, &receiver, queued).run());
            }
            Queue { sender, receiver: Arc::downgrade(&receiver) }
        });
        queued.fetch_add(length, Ordering::Relaxed);
        queue.sender.send(message).map_err(|_| SendRefused::Gone)
    }

    /// Doubles the bulk streams after a grant. Ignores grants beyond the largest window (TP-61).
    pub(crate) fn widen(&self) {
        let Open { queues: [.., bulk, _], writers, window, .. } = &mut *self.lock();
        let Some(doubled) = window.doubled() else { return };
        self.connection.set_send_window(doubled.bytes().into());
        if let Some(receiver) = bulk.as_ref().and_then(|queue| queue.receiver.upgrade()) {
            let [.., queued, _] = &self.queued;
            for _ in window.bulk_streams..doubled.bulk_streams {
                writers.spawn(self.writer(Lane::Bulk, false, &receiver, queued).run());
            }
        }
        *window = doubled;
    }

    /// Returns whether nothing is queued, no byte stream is open, and the session is not ending.
    pub(crate) fn is_idle(&self) -> bool {
        self.queued() == [0; 4] && Arc::strong_count(&self.streams) == 1 && !self.lock().closed
    }

    /// Runs the task that ends a byte stream, so that [`Self::finish`] waits for it. Returns what
    /// the stream must hold while it is open, or `None` if the session is ending.
    pub(crate) fn adopt(&self, task: impl Future<Output = bool> + Send + 'static) -> Option<Arc<()>> {
        let mut open = self.lock();
        if open.closed {
            return None;
        }
        // A finished task takes memory until it is joined.
        while let Some(is_acknowledged) = open.writers.try_join_next() {
            open.is_in_doubt |= !matches!(is_acknowledged, Ok(true));
        }
        let held = self.streams.clone();
        open.writers.spawn(async move {
            let _held = held;
            task.await
        });
        Some(self.streams.clone())
    }

    /// Returns a value that becomes `true` when [`Self::finish`] is called.
    pub(crate) fn closing(&self) -> watch::Receiver<bool> {
        self.limit.closing.subscribe()
    }

    /// Sends Resume. [`Self::finish`] waits for it too, because the peer reads no lane before it.
    pub(crate) fn send_resume(&self, id: u64) {
        let connection = self.connection.clone();
        self.lock().writers.spawn(async move {
            // An error means that the connection has ended, which others report.
            let _ = send_park(&connection, ParkMessage::Resume { id }).await;
            true
        });
    }

    /// Accepts no more messages, and waits until the peer has acknowledged all, or the connection
    /// ends. Messages that wait because of a limit are dropped. Returns whether all was
    /// acknowledged.
    pub(crate) async fn finish(&self) -> bool {
        let (mut writers, mut is_in_doubt) = {
            let mut open = self.lock();
            open.closed = true;
            open.queues = Default::default();
            // If this call is cancelled, its writers are aborted, and the doubt stays.
            (core::mem::take(&mut open.writers), core::mem::replace(&mut open.is_in_doubt, true))
        };
        self.limit.closing.send_replace(true);
        while let Some(is_acknowledged) = writers.join_next().await {
            is_in_doubt |= !matches!(is_acknowledged, Ok(true));
        }
        self.lock().is_in_doubt = is_in_doubt;
        !is_in_doubt
    }

    #[cfg(test)]
    pub(crate) fn writers(&self) -> usize {
        self.lock().writers.len()
    }

    fn writer(
        &self,
        lane: Lane,
        is_express: bool,
        receiver: &Arc<Receiver>,
        queued: &Arc<AtomicUsize>,
    ) -> Writer {
        Writer {
            connection: self.connection.clone(),
            limit: self.limit.clone(),
            lane,
            priority: LINK_PRIORITY - 1 - lane as i32 - i32::from(lane == Lane::Bulk && !is_express),
            batch: if lane == Lane::Bulk { 1 } else { BATCH },
            receiver: receiver.clone(),
            queued: queued.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The limit for bulk messages to one peer.
#[derive(Clone, Debug)]
struct Limit {
    connection: Connection,
    peer: NodeId,
    pace: Arc<Pace>,
    /// Whether the session is ending. Messages that wait for the limit are then dropped, because
    /// the wait could be long.
    closing: Arc<watch::Sender<bool>>,
    /// Held while a message of more than one piece is written. Otherwise many messages would share
    /// the rate, and all of them would arrive late.
    turn: Arc<AsyncMutex<()>>,
}

impl Limit {
    async fn write(&self, stream: &mut SendStream, pieces: Vec<Bytes>) -> Result<(), SendRefused> {
        let mut closing = self.closing.subscribe();
        let is_small = pieces.iter().map(Bytes::len).sum::<usize>() <= PIECE;
        let _turn = if is_small { None } else { Some(self.turn.lock().await) };
        for mut left in pieces {
            while !left.is_empty() {
                let piece = left.split_to(left.len().min(PIECE));
                tokio::select! {
                    biased;
                    () = self.pace.wait(&self.peer, piece.len()) => {}
                    _ = closing.wait_for(|closing| *closing) => return Err(SendRefused::Gone),
                    _ = self.connection.closed() => return Err(SendRefused::Gone),
                }
                stream.write_chunk(piece).await.map_err(|_| SendRefused::Gone)?;
            }
        }
        Ok(())
    }
}

/// Moves messages from a queue to one stream. Several writers can share a queue.
struct Writer {
    connection: Connection,
    limit: Limit,
    lane: Lane,
    priority: i32,
    batch: usize,
    receiver: Arc<Receiver>,
    queued: Arc<AtomicUsize>,
}

impl Writer {
    /// Returns whether the peer has acknowledged all that this writer took from the queue.
    async fn run(self) -> bool {
        let mut stream = None;
        let mut messages = Vec::new();
        // An error always means that the connection has ended, which others report.
        while self.receiver.lock().await.recv_many(&mut messages, self.batch).await > 0 {
            if self.write(&mut stream, &mut messages).await.is_err() {
                return false;
            }
        }
        let Some(mut stream) = stream else { return true };
        stream.finish().is_ok() && stream.stopped().await == Ok(None)
    }

    async fn write(
        &self,
        stream: &mut Option<SendStream>,
        messages: &mut Vec<Bytes>,
    ) -> Result<(), SendRefused> {
        let stream = match stream {
            Some(stream) => stream,
            None => stream
                .insert(open(&self.connection, StreamKind::Lane(self.lane).to_byte(), self.priority).await?),
        };
        let length = messages.iter().map(Bytes::len).sum();
        let mut pieces = messages
            .drain(..)
            .flat_map(|message| [Bytes::copy_from_slice(&encode_length(message.len())), message])
            .collect::<Vec<_>>();
        if self.lane == Lane::Bulk && self.limit.pace.limits(&self.limit.peer) {
            self.limit.write(stream, pieces).await?;
        } else {
            stream.write_all_chunks(&mut pieces).await.map_err(|_| SendRefused::Gone)?;
        }
        self.queued.fetch_sub(length, Ordering::Relaxed);
        Ok(())
    }
}

async fn open(connection: &Connection, kind: u8, priority: i32) -> Result<SendStream, SendRefused> {
    let mut stream = connection.open_uni().await.map_err(|_| SendRefused::Gone)?;
    stream.set_priority(priority).map_err(|_| SendRefused::Gone)?;
    stream.write_all(&[kind]).await.map_err(|_| SendRefused::Gone)?;
    Ok(stream)
}

/// Opens the stream of signals, with the priority of control messages.
pub(crate) async fn open_signals(connection: &Connection) -> Result<SendStream, SendRefused> {
    open(connection, StreamKind::Signal.to_byte(), LINK_PRIORITY - 1).await
}

/// Sends messages on a stream of their own, before those of all lanes.
pub(crate) async fn send_alone(
    connection: &Connection,
    kind: u8,
    messages: &[Vec<u8>],
) -> Result<(), SendRefused> {
    let mut stream = open(connection, kind, LINK_PRIORITY).await?;
    for message in messages {
        let framed = [&encode_length(message.len())[..], message].concat();
        stream.write_all(&framed).await.map_err(|_| SendRefused::Gone)?;
    }
    stream.finish().map_err(|_| SendRefused::Gone)
}

/// Sends a message about parking, and waits until the peer stops its stream (TP-55).
pub(crate) async fn send_park(connection: &Connection, message: ParkMessage) -> Result<(), SendRefused> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    let mut stream = open(connection, PARK_STREAM, LINK_PRIORITY).await?;
    // This fails if the peer has stopped the stream after its first byte.
    let _ = stream.write_all(&[&encode_length(bytes.len())[..], &bytes].concat()).await;
    stream.stopped().await.map(drop).map_err(|_| SendRefused::Gone)
}

/// Reads an incoming stream message by message.
pub(crate) struct Reader {
    stream: RecvStream,
    chunks: [Bytes; CHUNKS],
    /// The part of `chunks` that is still unread.
    unread: core::ops::Range<usize>,
    buffer: LaneBuffer,
}

impl Reader {
    /// Reads the kind of a stream. Returns `None` if the stream ended.
    pub(crate) async fn accept(mut stream: RecvStream) -> Option<(u8, RecvStream)> {
        let mut first = [0];
        stream.read_exact(&mut first).await.ok()?;
        let [first] = first;
        Some((first, stream))
    }

    /// `limit`: most bytes of a message.
    pub(crate) fn new(stream: RecvStream, limit: usize) -> Self {
        let chunks = core::array::from_fn(|_| Bytes::new());
        Self { stream, chunks, unread: 0..0, buffer: LaneBuffer::new(limit) }
    }

    /// Waits for the next message. Returns `None` at the end of the stream or the connection.
    ///
    /// # Errors
    /// [`DecodeError`] if the peer violated the framing.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, DecodeError> {
        loop {
            while let Some(chunk) = self.chunks.get_mut(self.unread.start).filter(|_| !self.unread.is_empty())
            {
                let mut rest: &[u8] = chunk;
                let message = self.buffer.read(&mut rest)?;
                let left = rest.len();
                chunk.advance(chunk.len() - left);
                if left == 0 {
                    self.unread.start += 1;
                }
                if let Some(message) = message {
                    return Ok(Some(message.into()));
                }
            }
            // Releasing a chunk is an atomic operation, which waits until earlier copies are
            // complete. So all are released together. A waiting reader must not hold their buffer.
            self.chunks.iter_mut().take(self.unread.end).for_each(|chunk| *chunk = Bytes::new());
            match self.stream.read_many_chunks(&mut self.chunks).await {
                Ok(Some(count)) => self.unread = 0..count,
                Ok(None) | Err(_) => return Ok(None),
            }
        }
    }
}
