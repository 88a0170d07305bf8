//! Two endpoints of noq on a modelled link, with the settings, lanes and windows of this crate.

use core::time::Duration;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cs_identity::SecretKey;
use noq::{Connection, PathId, TransportConfig};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep};

use super::line::{Bottleneck, Line, address, sockets};
use crate::LocalKey;
use crate::net::lanes::{Lanes, Reader};
use crate::net::pace::Pace;
use crate::net::tasks::Tasks;
use crate::net::wakeups::GridRuntime;
use crate::net::window::{GRANT_STREAM, Grants, Window};
use crate::net::{EndpointConfig, settings};
use crate::quic::{ClientCrypto, ServerCrypto};
use crate::wire::{Lane, MAX_MESSAGE, StreamKind};

static CHUNK: [u8; 62_500] = [7; _];
const SHORT: usize = 100;

pub(super) struct Session {
    pub(super) directions: [Arc<Mutex<Bottleneck>>; 2],
    pub(super) sender: End,
    receiver: End,
    rng: ChaCha8Rng,
}

#[derive(Debug, PartialEq)]
pub(super) struct Transfer {
    /// The rate of the content, as a share of the link's rate. Headers take 4 %.
    pub(super) rate_percent: u128,
    /// The longest time that a small message on another lane took.
    pub(super) delay_ms: u128,
    pub(super) lost_percent: u64,
}

impl Session {
    pub(super) async fn new(line: Line, seed: u8) -> Self {
        Self::with(Self::directions(line, seed), seed, |_| {}).await
    }

    pub(super) fn directions(line: Line, seed: u8) -> [Arc<Mutex<Bottleneck>>; 2] {
        [0, 1].map(|side| Bottleneck::new(line, 2 * u64::from(seed) + side))
    }

    pub(super) async fn with(
        directions: [Arc<Mutex<Bottleneck>>; 2],
        seed: u8,
        change: impl Fn(&mut TransportConfig),
    ) -> Self {
        let config = EndpointConfig::new(secret(0));
        let mut transport = settings::transport(&config).unwrap();
        change(&mut transport);
        let key = |side| Arc::new(LocalKey::new(&secret(side), 8));
        let client = ClientCrypto::new(key(0), 1, Arc::new(|| [3; 32]));
        let client = settings::client(client, &Arc::new(transport.clone()));
        let server = ServerCrypto::new(key(1), 1, Arc::new(|| [4; 32]));
        let server = settings::server(server, transport, &config).unwrap();
        let endpoint = |side, server, socket| {
            let mut config = settings::quic(&secret(side));
            config.rng_seed(Some([seed; 32]));
            let runtime = Arc::new(GridRuntime::new(Tasks::detached()));
            noq::Endpoint::new_with_abstract_socket(config, server, socket, runtime).unwrap()
        };
        let [first, second] = sockets(&directions);
        let (dialler, acceptor) = (endpoint(0, None, first), endpoint(1, Some(server), second));
        let dial = dialler.connect_with(client, address(1), &secret(1).node_id().to_string()).unwrap();
        let (dialled, accepted) = tokio::join!(dial, async { acceptor.accept().await.unwrap().await });
        let (sender, receiver) = (End::new(dialled.unwrap()), End::new(accepted.unwrap()));
        Self { directions, sender, receiver, rng: ChaCha8Rng::seed_from_u64(seed.into()) }
    }

    pub(super) fn change(&self, line: Line) {
        self.directions.iter().for_each(|direction| direction.lock().unwrap().line = line);
    }

    /// Exchanges small messages for this long. Longer chats have longer pauses.
    pub(super) async fn chat(&mut self, seconds: u64) {
        let ends_at = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < ends_at {
            self.sender.send(Lane::Normal, self.rng.random_range(50..2000));
            self.receiver.next().await;
            self.receiver.send(Lane::Normal, 100);
            self.sender.next().await;
            sleep(Duration::from_millis(self.rng.random_range(0..300 + 5 * seconds))).await;
        }
    }

    /// Returns the time that a short bulk message takes while a transfer is at its full rate.
    pub(super) async fn overtake(&mut self) -> Duration {
        (0..400).for_each(|_| self.sender.send(Lane::Bulk, CHUNK.len()));
        for _ in 0..100 {
            self.receiver.next().await;
        }
        let sent_at = Instant::now();
        self.sender.send(Lane::Bulk, SHORT);
        while self.receiver.next().await != SHORT {}
        sent_at.elapsed()
    }

    /// Sends bulk data, and meanwhile one small message after another.
    pub(super) async fn transfer(&mut self, megabytes: usize) -> Transfer {
        let (bytes, began_at) = (megabytes * 1_000_000, Instant::now());
        let lost_before = self.sender.lost_bytes();
        let mut left = bytes / CHUNK.len();
        (0..left).for_each(|_| self.sender.send(Lane::Bulk, CHUNK.len()));
        let (mut took, mut delay) = Default::default();
        while left > 0 {
            let sent_at = Instant::now();
            self.sender.send(Lane::Normal, SHORT);
            while self.receiver.next().await != SHORT {
                (left, took) = (left - 1, began_at.elapsed());
            }
            delay = sent_at.elapsed().max(delay);
        }
        let least = self.directions[0].lock().unwrap().line.time_of(bytes);
        Transfer {
            rate_percent: 100 * least.as_micros() / took.as_micros(),
            delay_ms: delay.as_millis(),
            lost_percent: 100 * (self.sender.lost_bytes() - lost_before) / bytes as u64,
        }
    }
}

fn secret(side: u8) -> SecretKey {
    SecretKey::from_bytes([side + 1; 32])
}

pub(super) struct End {
    pub(super) connection: Connection,
    lanes: Arc<Lanes>,
    /// The lengths of the messages that arrived.
    arrivals: UnboundedReceiver<usize>,
}

impl End {
    fn new(connection: Connection) -> Self {
        connection.set_receive_window(Window::default().bytes());
        let lanes = Arc::new(Lanes::new(connection.clone(), secret(0).node_id(), Arc::new(Pace::new())));
        let (arrived, arrivals) = unbounded_channel();
        tokio::spawn(read(connection.clone(), lanes.clone(), arrived));
        Self { connection, lanes, arrivals }
    }

    fn send(&self, lane: Lane, length: usize) {
        self.lanes.send(lane, Bytes::from_static(&CHUNK[..length])).unwrap();
    }

    async fn next(&mut self) -> usize {
        let arrival = tokio::time::timeout(Duration::from_secs(60), self.arrivals.recv());
        arrival.await.expect("a message arrives").expect("the connection lasts")
    }

    fn lost_bytes(&self) -> u64 {
        self.connection.path_stats(PathId::ZERO).unwrap().lost_bytes
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.connection.close(0u32.into(), b"");
    }
}

async fn read(connection: Connection, lanes: Arc<Lanes>, arrived: UnboundedSender<usize>) {
    let shared = Arc::new((connection.clone(), lanes, Grants::default(), arrived));
    while let Ok(stream) = connection.accept_uni().await {
        let shared = shared.clone();
        tokio::spawn(async move {
            let (connection, lanes, grants, arrived) = &*shared;
            let Some((kind, stream)) = Reader::accept(stream).await else { return };
            let Some(StreamKind::Lane(lane)) = StreamKind::from_byte(kind) else {
                assert_eq!(kind, GRANT_STREAM);
                return lanes.widen();
            };
            let mut reader = Reader::new(stream, MAX_MESSAGE);
            while let Some(message) = reader.next().await.unwrap() {
                let _ = arrived.send(message.len());
                if lane == Lane::Bulk {
                    grants.delivered(connection, message.len(), || Some(PathId::ZERO)).await;
                }
            }
        });
    }
}
