//! Clients over TCP. Each stream has a reader, and a bounded queue of messages to send (TP-22,
//! TP-28).

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use socket2::{Domain, Protocol, Socket, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::super::addresses::canonical;
use super::super::config::BindError;
use super::super::socket::bind_any;
use super::RelayService;
use crate::rpc::{RateLimiter, Source};
use crate::turn::server::FiveTuple;
use crate::turn::{Frames, Transport};

/// Most streams on one listener, and most from one source (an IPv4 address or an IPv6 /56).
const STREAMS_MAX: usize = 2048;
const STREAMS_PER_SOURCE_MAX: usize = 64;
/// A stream without an allocation ends after this time without data.
const IDLE: Duration = Duration::from_secs(30);
/// A stream that takes no data for this long ends.
const STALL: Duration = Duration::from_secs(30);
/// Bytes read at a time.
const READ: usize = 16 << 10;
/// Sources whose rate of requests is counted one by one.
const SOURCES: usize = 1024;

pub(crate) fn listen(address: SocketAddr) -> Result<TcpListener, BindError> {
    bind_any(address, |address| {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        // A restarted relay can bind its port again at once.
        socket.set_reuse_address(crate::net::system::NEEDS_REUSE_ADDRESS)?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(1024)?;
        TcpListener::from_std(socket.into())
    })
}

/// The limits that all streams of a listener share.
#[derive(Debug)]
struct Limits {
    sources: Mutex<BTreeMap<Source, usize>>,
    requests: Mutex<RateLimiter>,
}

/// A stream's place among those of its source.
struct Place {
    limits: Arc<Limits>,
    source: Source,
}

impl Limits {
    fn take(self: &Arc<Self>, client: SocketAddr) -> Option<Place> {
        let source = Source::of(client);
        let mut sources = lock(&self.sources);
        let all = sources.values().sum::<usize>();
        let count = sources.get(&source).copied().unwrap_or(0);
        if all >= STREAMS_MAX || count >= STREAMS_PER_SOURCE_MAX {
            return None;
        }
        sources.insert(source, count + 1);
        Some(Place { limits: self.clone(), source })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut sources = lock(&self.limits.sources);
        if let Some(count) = sources.get_mut(&self.source) {
            *count = count.saturating_sub(1);
        }
        sources.retain(|_, count| *count > 0);
    }
}

pub(crate) async fn accept_all(relay: Arc<RelayService>, listener: TcpListener, requests_per_second: u32) {
    let requests = RateLimiter::new(requests_per_second, requests_per_second.saturating_mul(2), SOURCES);
    let limits = Arc::new(Limits { sources: Mutex::default(), requests: Mutex::new(requests) });
    loop {
        let Ok((stream, remote)) = listener.accept().await else {
            // There are no descriptors left, so this waits until others are closed.
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let Some(place) = limits.take(remote) else {
            relay.tally.refused.add();
            continue;
        };
        let Ok(local) = stream.local_addr() else { continue };
        let (local, remote) = (canonical(local), canonical(remote));
        let client = FiveTuple { transport: Transport::Tcp, local, remote };
        relay.tasks.spawn(serve(relay.clone(), stream, client, place));
    }
}

async fn serve(relay: Arc<RelayService>, stream: TcpStream, client: FiveTuple, place: Place) {
    let _ = stream.set_nodelay(true);
    let queue = relay.add_stream(client);
    let (reader, writer) = stream.into_split();
    // The stream ends when its reader or its writer ends.
    tokio::select! {
        () = read(&relay, reader, client, &place) => {}
        () = write(writer, queue) => {}
    }
    relay.remove_stream(client);
}

async fn read(relay: &Arc<RelayService>, mut reader: OwnedReadHalf, client: FiveTuple, place: &Place) {
    let (mut frames, mut buffer) = (Frames::new(), vec![0; READ]);
    loop {
        let count = match timeout(IDLE, reader.read(&mut buffer)).await {
            Ok(Ok(0) | Err(_)) => return,
            Ok(Ok(count)) => count,
            Err(_) if relay.has_allocation(&client) => continue,
            Err(_) => return,
        };
        frames.push(buffer.get(..count).unwrap_or_default());
        loop {
            let frame = match frames.take() {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(_) => return relay.tally.garbage.add(),
            };
            // Bits 4 and 8 of the type are zero in requests.
            let is_request =
                matches!(frame.first_chunk(), Some([high, low]) if high & 0xc1 == 0 && low & 0x10 == 0);
            if is_request && !lock(&place.limits.requests).admit(relay.now(), client.remote) {
                relay.tally.rate_limited.add();
                continue;
            }
            relay.handle(client, &frame);
        }
    }
}

async fn write(mut writer: OwnedWriteHalf, mut queue: mpsc::Receiver<Vec<u8>>) {
    while let Some(bytes) = queue.recv().await {
        if !matches!(timeout(STALL, writer.write_all(&bytes)).await, Ok(Ok(()))) {
            return;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
