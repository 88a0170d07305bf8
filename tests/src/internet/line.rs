//! A line between two hosts with delay, a rate limit or packet loss.
//!
//! Both ends are VXLAN devices (RFC 7348). Their frames pass through a socket here, which delays or
//! drops them. So this needs neither the kernel's `netem` module nor a TUN device, which only an
//! `ioctl` can open.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{CORE_V4, Host, Internet};

/// The properties of a line in each direction.
#[derive(Clone, Copy, Debug, Default)]
pub struct Quality {
    /// Delay from one end to the other.
    pub delay: Duration,
    /// Maximum random delay in addition. Packets keep their order.
    pub jitter: Duration,
    /// How many of 1,000 packets are lost at random.
    pub loss_permille: u32,
    /// Bytes a second. A packet that would wait for more than 100 ms is lost.
    pub rate: Option<u64>,
}

/// Longest time that a packet waits in the queue of a line with a rate limit.
const QUEUE: Duration = Duration::from_millis(100);
/// How often the line checks whether to end.
const LOOK: Duration = Duration::from_millis(100);
/// Offset of the inner IP packet, after the headers of VXLAN and Ethernet.
const INNER: usize = 8 + 14;
/// Largest packet, as in Ethernet.
const MTU: usize = 1500;
/// Largest frame with all its headers, which the link of a host to the core must carry.
const OUTER_MTU: usize = MTU + INNER + 8 + 20;
/// Bytes that may wait for the carrier, so that it loses nothing while the machine is busy.
const BUFFER: usize = 8 << 20;

/// A line. It is removed when dropped.
#[derive(Debug)]
pub struct Line {
    ends: [String; 2],
    passed: Arc<AtomicU64>,
    lost: Arc<AtomicU64>,
    stopped: Arc<AtomicBool>,
    carrier: Option<JoinHandle<()>>,
}

impl Line {
    /// The addresses of its ends.
    pub const ENDS: [Ipv4Addr; 2] = [Ipv4Addr::new(10, 77, 0, 1), Ipv4Addr::new(10, 77, 0, 2)];

    pub(crate) fn lay(internet: &Internet, hosts: [&Host; 2], quality: Quality) -> Self {
        let bound = internet.core.enter(|| UdpSocket::bind((CORE_V4, 0)));
        let socket = Arc::new(bound.expect("the core has this address"));
        socket.set_read_timeout(Some(LOOK)).expect("it is not zero");
        // Without the right to do this, the usual buffer must do.
        let _ = rustix::net::sockopt::set_socket_recv_buffer_size_force(&*socket, BUFFER);
        let port = socket.local_addr().expect("it is bound").port();
        for (host, end) in hosts.iter().zip(Self::ENDS) {
            let uplink = host.netns().name().trim_start_matches(&format!("{}-", internet.prefix));
            internet.core.ip(&[format!("link set dev {uplink} mtu {OUTER_MTU}")]);
            host.netns().ip(&[
                format!("link set wan mtu {OUTER_MTU}"),
                format!("link add line type vxlan id 1 remote {CORE_V4} dstport {port}"),
                // Sends one packet in each frame. The kernel would otherwise split packets later,
                // and all parts would be lost together.
                format!("link set line mtu {MTU} gso_max_segs 1 up"),
                format!("addr add {end}/24 dev line"),
            ]);
        }
        let [passed, lost] = [0, 0].map(|count| Arc::new(AtomicU64::new(count)));
        let stopped = Arc::new(AtomicBool::new(false));
        let carrier = Carrier {
            ends: [0, 1].map(|end| (hosts[end].v4()[0], port).into()),
            quality,
            chance: ChaCha8Rng::seed_from_u64(1),
            free_at: [Instant::now(); 2],
            passed: passed.clone(),
            lost: lost.clone(),
        };
        let until = stopped.clone();
        let carrier = std::thread::spawn(move || carrier.run(&socket, &until));
        let ends = hosts.map(|host| host.netns().name().to_owned());
        Self { ends, passed, lost, stopped, carrier: Some(carrier) }
    }

    /// Returns the numbers of packets that arrived and that were lost.
    pub fn counts(&self) -> (u64, u64) {
        (self.passed.load(Ordering::Relaxed), self.lost.load(Ordering::Relaxed))
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        if let Some(carrier) = self.carrier.take() {
            let _ = carrier.join();
        }
        for end in &self.ends {
            // A host may already be removed.
            let _ = Command::new("ip").args(["-n", end, "link", "del", "line"]).output();
        }
    }
}

struct Carrier {
    ends: [SocketAddr; 2],
    quality: Quality,
    chance: ChaCha8Rng,
    /// When the rate limit allows the next packet, for each direction.
    free_at: [Instant; 2],
    passed: Arc<AtomicU64>,
    lost: Arc<AtomicU64>,
}

type Frame = (Instant, Vec<u8>);

impl Carrier {
    fn run(mut self, socket: &Arc<UdpSocket>, stopped: &AtomicBool) {
        // One thread for each direction. The same delay for all packets keeps their order.
        let ways: [Sender<Frame>; 2] = self.ends.map(|end| {
            let ((way, frames), socket) = (channel(), socket.clone());
            std::thread::spawn(move || deliver(&socket, end, &frames));
            way
        });
        let mut buffer = vec![0; 1 << 16];
        while !stopped.load(Ordering::Relaxed) {
            let Ok((length, from)) = socket.recv_from(&mut buffer) else { continue };
            let to = usize::from(from.ip() == self.ends[0].ip());
            let frame = &mut buffer[..length];
            let Some(due) = self.due(to, length) else {
                self.lost.fetch_add(1, Ordering::Relaxed);
                continue;
            };
            finish_checksum(frame);
            self.passed.fetch_add(1, Ordering::Relaxed);
            let _ = ways[to].send((due, frame.to_vec()));
        }
    }

    /// Returns when a frame arrives; `None` if it is lost.
    fn due(&mut self, to: usize, length: usize) -> Option<Instant> {
        let now = Instant::now();
        if self.chance.random_range(0..1000) < self.quality.loss_permille {
            return None;
        }
        let delay = self.quality.delay + self.quality.jitter.mul_f64(self.chance.random());
        let Some(rate) = self.quality.rate else { return Some(now + delay) };
        let free_at = self.free_at[to].max(now);
        if free_at - now > QUEUE {
            return None;
        }
        self.free_at[to] = free_at + Duration::from_secs_f64(length as f64 / rate as f64);
        Some(self.free_at[to] + delay)
    }
}

fn deliver(socket: &UdpSocket, end: SocketAddr, frames: &Receiver<Frame>) {
    for (due, frame) in frames {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        // An end that is gone receives nothing.
        let _ = socket.send_to(&frame, end);
    }
}

/// Computes the checksums of TCP and UDP. The kernel leaves them to the network card, which does
/// not exist here.
fn finish_checksum(frame: &mut [u8]) {
    let Some(packet) = frame.get_mut(INNER..).filter(|packet| packet.len() > 20 && packet[0] >> 4 == 4)
    else {
        return;
    };
    let (header, segment) = packet.split_at_mut(usize::from(packet[0] & 15) * 4);
    let at = match header[9] {
        6 => 16,
        17 => 6,
        _ => return,
    };
    segment[at..at + 2].fill(0);
    let pseudo = sum(&header[12..20]) + u32::from(header[9]) + segment.len() as u32;
    let mut checksum = pseudo + sum(segment);
    while checksum > 0xffff {
        checksum = (checksum & 0xffff) + (checksum >> 16);
    }
    segment[at..at + 2].copy_from_slice(&(!(checksum as u16)).to_be_bytes());
}

fn sum(bytes: &[u8]) -> u32 {
    let word = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(pair.get(1).copied().unwrap_or_default());
    bytes.chunks(2).map(word).sum()
}
