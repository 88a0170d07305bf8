//! Joins the batches of one connection, so that bulk data needs fewer system calls.
//!
//! noq sends at most ten datagrams at a time, but the kernel takes 64 kB. After a full batch,
//! another one usually follows at once. So a full batch waits, but only until the runtime has run
//! its other tasks. Smaller batches never wait, and the order stays.

use core::future::poll_fn;
use core::num::NonZeroUsize;
use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use noq::UdpSender;
use noq::udp::Transmit;

/// Datagrams in a full batch of noq.
const FULL: usize = 10;
/// Bytes of a joined batch. With its headers, it must fit into one IP packet.
const BYTES_MAX: usize = 64_000;

/// A sender that joins batches. Must run inside a tokio runtime.
#[derive(Debug)]
pub(crate) struct Joining<S> {
    sender: S,
    /// `Some` as long as a task exists that will send the batch.
    batch: Arc<Mutex<Option<Batch>>>,
}

#[derive(Debug)]
struct Batch {
    /// Everything except the contents.
    head: Transmit<'static>,
    bytes: Vec<u8>,
}

impl<S> Joining<S> {
    pub(crate) fn new(sender: S) -> Self {
        Self { sender, batch: Arc::default() }
    }
}

impl<S: UdpSender + Clone + Unpin> UdpSender for Joining<S> {
    fn poll_send(
        self: Pin<&mut Self>,
        transmit: &Transmit<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { sender, batch: shared } = self.get_mut();
        let (length, size) = (transmit.contents.len(), transmit.segment_size.unwrap_or(0));
        let room = BYTES_MAX.min(size * sender.max_transmit_segments().get());
        let may_wait = length == size * FULL && length * 2 <= room;
        let mut slot = lock(shared);
        if let Some(batch) = slot.as_mut().filter(|batch| !may_wait || !batch.takes(transmit, room)) {
            ready!(batch.poll_send(sender, cx));
        }
        if !may_wait {
            return Pin::new(sender).poll_send(transmit, cx);
        }
        let Transmit { destination, ecn, segment_size, src_ip, .. } = *transmit;
        let head = Transmit { destination, ecn, segment_size, src_ip, contents: &[] };
        let batch = slot.get_or_insert_with(|| {
            // The task has a sender of its own, because a sender wakes only one task.
            tokio::spawn(send_rest(sender.clone(), shared.clone()));
            Batch { head: head.clone(), bytes: Vec::with_capacity(room) }
        });
        batch.head = head;
        batch.bytes.extend_from_slice(transmit.contents);
        if !batch.takes(transmit, room) {
            // If the socket is full, the next call or the task sends it.
            let _ = batch.poll_send(sender, cx);
        }
        Poll::Ready(Ok(()))
    }

    fn max_transmit_segments(&self) -> NonZeroUsize {
        self.sender.max_transmit_segments()
    }
}

impl Batch {
    fn takes(&self, next: &Transmit<'_>, room: usize) -> bool {
        let head = |of: &Transmit<'_>| (of.destination, of.src_ip, of.ecn, of.segment_size);
        head(&self.head) == head(next) && self.bytes.len() + next.contents.len() <= room
    }

    fn poll_send(&mut self, sender: &mut (impl UdpSender + Unpin), cx: &mut Context<'_>) -> Poll<()> {
        if !self.bytes.is_empty() {
            // After an error, QUIC treats the datagrams as lost.
            let _ = ready!(Pin::new(sender).poll_send(&Transmit { contents: &self.bytes, ..self.head }, cx));
            self.bytes.clear();
        }
        Poll::Ready(())
    }
}

/// Sends what is left after the connection's turn, and frees the buffer.
async fn send_rest(mut sender: impl UdpSender + Unpin, batch: Arc<Mutex<Option<Batch>>>) {
    tokio::task::yield_now().await;
    poll_fn(|cx| {
        let mut slot = lock(&batch);
        if let Some(batch) = &mut *slot {
            ready!(batch.poll_send(&mut sender, cx));
        }
        *slot = None;
        Poll::Ready(())
    })
    .await;
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    /// A socket that is full at every second call, if `is_full` is set.
    #[derive(Clone, Debug)]
    struct Socket {
        sent: mpsc::UnboundedSender<(u16, Vec<u8>)>,
        is_full: Option<bool>,
    }

    impl UdpSender for Socket {
        fn poll_send(
            mut self: Pin<&mut Self>,
            transmit: &Transmit<'_>,
            cx: &mut Context<'_>,
        ) -> Poll<io::Result<()>> {
            self.is_full = self.is_full.map(|was| !was);
            if self.is_full == Some(true) {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            self.sent.send((transmit.destination.port(), transmit.contents.to_vec())).unwrap();
            Poll::Ready(Ok(()))
        }

        fn max_transmit_segments(&self) -> NonZeroUsize {
            NonZeroUsize::new(64).unwrap()
        }
    }

    /// Sends batches with these ports and lengths, and returns those that left. Checks that every
    /// byte left once, in order and to its port.
    async fn joined(batches: &[(u16, usize)], is_full: Option<bool>) -> Vec<(u16, usize)> {
        let (sent, mut left) = mpsc::unbounded_channel();
        let (mut sender, mut expected) = (Joining::new(Socket { sent, is_full }), Vec::new());
        for (&(port, length), byte) in batches.iter().zip(0..) {
            let (destination, contents) = (([192, 0, 2, 1], port).into(), &vec![byte; length]);
            let transmit =
                Transmit { destination, ecn: None, contents, segment_size: Some(1400), src_ip: None };
            poll_fn(|cx| Pin::new(&mut sender).poll_send(&transmit, cx)).await.unwrap();
            expected.extend(vec![(port, byte); length]);
        }
        drop(sender);
        let mut all = Vec::new();
        while left.recv_many(&mut all, 64).await > 0 {}
        assert!(all.iter().flat_map(|(port, bytes)| bytes.iter().map(|byte| (*port, *byte))).eq(expected));
        all.iter().map(|(port, bytes)| (*port, bytes.len())).collect()
    }

    #[tokio::test]
    async fn full_batches_are_joined_and_the_rest_leaves_by_itself() {
        assert_eq!(joined(&[(1, 14_000); 6], None).await, [(1, 56_000), (1, 28_000)]);
    }

    #[tokio::test]
    async fn short_batches_and_other_destinations_are_not_joined() {
        let batches = [(1, 14_000), (2, 14_000), (2, 13_999), (2, 14_000), (2, 50)];
        assert_eq!(joined(&batches, None).await, batches);
    }

    #[tokio::test]
    async fn a_full_socket_loses_and_repeats_nothing() {
        let left = joined(&[(1, 14_000); 22], Some(false)).await;
        assert!(left.iter().all(|(_, length)| *length <= BYTES_MAX));
    }
}
