//! The stream between two nodes of a topic. It carries gossip messages, each after its length.

use core::time::Duration;
use std::io;

use cs_identity::NodeId;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use crate::stream::Channel;
use crate::wire::{put_frame, take_frame};

/// Bytes that are read at a time.
const READ_BYTES: usize = 8 << 10;
/// Messages that are written at a time.
const BATCH: usize = 64;
/// How long the peer may take to read the rest, and to end its side.
const FAREWELL: Duration = Duration::from_secs(5);

/// The topic's end of a link. Dropping it ends the stream after the queued messages.
#[derive(Debug)]
pub(super) struct Link {
    /// Distinguishes it from earlier links to the same peer.
    pub(super) number: u64,
    pub(super) is_opened_here: bool,
    /// Bytes that the stream has not taken yet.
    pub(super) queued: usize,
    frames: mpsc::UnboundedSender<Vec<u8>>,
    _open: oneshot::Sender<()>,
}

/// What a link reports, with its peer and number.
pub(super) type Report = (NodeId, u64, News);

#[derive(Debug)]
pub(super) enum News {
    Read(Vec<u8>),
    /// The stream has taken this many bytes.
    Written(usize),
    /// Nothing more can be read.
    Ended,
}

impl Link {
    /// Returns a link, and the future that runs it. That returns whether the peer ended its side in
    /// order.
    pub(super) fn new(
        channel: Channel,
        number: u64,
        is_opened_here: bool,
        reports: mpsc::Sender<Report>,
    ) -> (Self, impl Future<Output = bool> + use<>) {
        let ((frames, queue), (open, dropped)) = (mpsc::unbounded_channel(), oneshot::channel());
        let run = async move {
            let Channel { stream, peer, _lease } = channel;
            let (mut reader, mut writer) = split(stream);
            let reading = async {
                let read = read(&mut reader, &reports, (peer, number)).await;
                let _ = reports.send((peer, number, News::Ended)).await;
                read.is_ok()
            };
            let writing = write(&mut writer, queue, &reports, (peer, number));
            let is_in_order = tokio::select! {
                (is_read, _) = async { tokio::join!(reading, writing) } => is_read,
                () = async { _ = dropped.await; sleep(FAREWELL).await } => false,
            };
            // All has been acknowledged, or never will be. The node's close must not wait for it.
            reader.unsplit(writer).abort();
            is_in_order
        };
        (Self { number, is_opened_here, queued: 0, frames, _open: open }, run)
    }

    pub(super) fn send(&mut self, message: Vec<u8>) {
        self.queued += message.len();
        // An error means that the stream is broken, which its reader notices too.
        let _ = self.frames.send(message);
    }
}

async fn read(
    mut stream: impl AsyncRead + Unpin,
    reports: &mpsc::Sender<Report>,
    (peer, number): (NodeId, u64),
) -> io::Result<()> {
    let mut bytes = Vec::new();
    loop {
        bytes.reserve(READ_BYTES);
        if stream.read_buf(&mut bytes).await? == 0 {
            return if bytes.is_empty() { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) };
        }
        let mut rest = &bytes[..];
        while let Some(message) = take_frame(&mut rest)? {
            let _ = reports.send((peer, number, News::Read(message.to_vec()))).await;
        }
        bytes.drain(..bytes.len() - rest.len());
    }
}

async fn write(
    mut stream: impl AsyncWrite + Unpin,
    mut queue: mpsc::UnboundedReceiver<Vec<u8>>,
    reports: &mpsc::Sender<Report>,
    (peer, number): (NodeId, u64),
) -> io::Result<()> {
    let mut messages = Vec::new();
    while queue.recv_many(&mut messages, BATCH).await > 0 {
        let (length, mut frames) = (messages.iter().map(Vec::len).sum(), Vec::new());
        messages.drain(..).for_each(|message| put_frame(&message, &mut frames));
        stream.write_all(&frames).await?;
        let _ = reports.send((peer, number, News::Written(length))).await;
    }
    stream.shutdown().await
}
