//! Keeps a UDP port mapped on the gateway of this network. It connects [`Mapper`] to sockets, the
//! routing table and UPnP.

mod upnp;

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::io;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::endpoint::entropy;
use super::system;
use crate::mapping::{
    CLIENT_PORT, Config, Event, GATEWAY_PORT, Input, MAX_PCP, Mapper, Method, Output, Refusal, UpnpAnswer,
    is_global,
};

/// Interval at which the routing table is read. Another gateway means another network.
const ROUTE_INTERVAL: Duration = Duration::from_secs(5);
/// Time limit for deleting the mapping.
const FAREWELL: Duration = Duration::from_secs(2);
/// Events that may wait.
const EVENTS: usize = 64;
/// Any address on the internet. The kernel reports from which address it would send there, without
/// sending.
const ANYWHERE: SocketAddrV6 = SocketAddrV6::new(Ipv6Addr::new(0x2000, 0, 0, 0, 0, 0, 0, 1), 1, 0, 0);

/// The port to map, and how to map it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MappingConfig {
    /// The local UDP port.
    pub port: u16,
    /// The protocol to try first. Default: PCP. The others follow if it fails.
    pub first: Method,
    /// The requested lifetime in seconds. Default: an hour, so that a forgotten mapping soon ends.
    pub lifetime_s: u32,
    /// Opens the router's firewall for this port of the host's IPv6 address, which only PCP can do.
    /// Default: maps an IPv4 port.
    pub ipv6: bool,
}

impl MappingConfig {
    /// Returns the defaults for this port.
    #[must_use]
    pub fn new(port: u16) -> Self {
        Self { port, first: Method::default(), lifetime_s: 60 * 60, ipv6: false }
    }
}

/// Keeps a UDP port mapped by PCP, NAT-PMP or UPnP until it is closed or dropped, also after a
/// change of network.
#[derive(Debug)]
pub struct PortMapping {
    commands: mpsc::Sender<Command>,
    /// Dropped with `commands`. It starts the time limit, wherever the task waits.
    open: AssertUnwindSafe<oneshot::Sender<()>>,
    task: tokio::task::JoinHandle<()>,
}

#[derive(Debug)]
enum Command {
    Observed(IpAddr),
    NetworkChanged,
}

/// The requests by UPnP that are under way.
type UpnpRequests = FuturesUnordered<BoxFuture<'static, UpnpAnswer>>;

impl PortMapping {
    /// Starts to map a port. Must run inside a tokio runtime. The events end when the returned
    /// value is closed or dropped. After a drop, the mapping is deleted only if the runtime
    /// continues for a moment.
    #[must_use]
    pub fn start(config: MappingConfig) -> (Self, mpsc::Receiver<Event>) {
        let (commands, receiver) = mpsc::channel(EVENTS);
        let (events, news) = mpsc::channel(EVENTS);
        let (open, closed) = oneshot::channel();
        let task = tokio::spawn(async move {
            tokio::select! {
                () = run(config, receiver, events) => {}
                () = closed.then(|_| sleep(FAREWELL)) => {}
            }
        });
        (Self { commands, open: AssertUnwindSafe(open), task }, news)
    }

    /// Reports the address under which a server on the internet sees this host. This shows whether
    /// there is a carrier's NAT.
    pub fn observed(&self, address: IpAddr) {
        // A full queue drops the address. Later reports may repeat it.
        let _ = self.commands.try_send(Command::Observed(address));
    }

    /// Asks the gateway again at once. Call it after a change of network or a sleep, because the
    /// gateway may have forgotten the port.
    pub fn network_changed(&self) {
        let _ = self.commands.try_send(Command::NetworkChanged);
    }

    /// Deletes the mapping, and ends its task and sockets, within 2 s.
    pub async fn close(self) {
        drop((self.commands, self.open));
        let _ = self.task.await;
    }
}

/// Maps the port, and starts again whenever the network changes.
async fn run(config: MappingConfig, mut commands: mpsc::Receiver<Command>, events: mpsc::Sender<Event>) {
    let mut had = true;
    loop {
        let Some(network) = Network::find(config.ipv6).await else {
            if core::mem::take(&mut had) && events.send(Event::Refused(Refusal::NoGateway)).await.is_err() {
                return;
            }
            match timeout(ROUTE_INTERVAL, commands.recv()).await {
                Ok(None) => return,
                _ => continue,
            }
        };
        had = true;
        if !network.serve(config, &mut commands, &events).await {
            return;
        }
    }
}

/// One gateway, and the sockets for it.
#[derive(Debug)]
struct Network {
    /// With the port for requests.
    gateway: SocketAddr,
    client: IpAddr,
    socket: UdpSocket,
    /// Receives the gateway's announcements. `None` if another program has the port for itself.
    announcements: Option<UdpSocket>,
}

impl Network {
    async fn find(ipv6: bool) -> Option<Self> {
        let (gateway, from) = if ipv6 { way_v6().await? } else { way_v4()? };
        let socket = UdpSocket::bind((from, 0)).await.ok()?;
        // A connected socket has a known local address, and receives only from the gateway.
        socket.connect(gateway).await.ok()?;
        let client = socket.local_addr().ok()?.ip();
        Some(Self { gateway, client, socket, announcements: announcements(gateway).ok() })
    }

    /// Serves until the network changes (`true`), or the mapping is not needed any more (`false`).
    async fn serve(
        self,
        wanted: MappingConfig,
        commands: &mut mpsc::Receiver<Command>,
        events: &mpsc::Sender<Event>,
    ) -> bool {
        let begun = Instant::now();
        let now = || begun.elapsed();
        let config = Config {
            internal_port: wanted.port,
            client: self.client,
            gateway: self.gateway.ip(),
            first: if wanted.ipv6 { Method::Pcp } else { wanted.first },
            upnp: true,
            lifetime_s: wanted.lifetime_s,
        };
        let Ok(nonce) = entropy() else { return false };
        let mut mapper = Mapper::new(config, now(), nonce);
        let mut requests = UpnpRequests::new();
        let (mut bytes, mut announced) = ([0; MAX_PCP], [0; MAX_PCP]);
        let mut look_at = Instant::now() + ROUTE_INTERVAL;
        loop {
            mapper.handle_timeout(now());
            while let Some(output) = mapper.poll_output() {
                if !self.carry_out(wanted.port, output, &mut requests, events).await {
                    return false;
                }
            }
            let due = mapper.poll_timeout().map_or(look_at, |at| look_at.min(begun + at));
            tokio::select! {
                received = self.socket.recv(&mut bytes) => {
                    // An error is an ICMP message that no service listens there. The timer handles
                    // that.
                    let read = received.ok().and_then(|length| bytes.get(..length)).unwrap_or_default();
                    mapper.handle_input(now(), Input::Datagram { from: self.gateway, bytes: read });
                }
                (length, from) = announcement(self.announcements.as_ref(), &mut announced) => {
                    let read = announced.get(..length).unwrap_or_default();
                    mapper.handle_input(now(), Input::Datagram { from, bytes: read });
                }
                Some(answer) = requests.next() => mapper.handle_input(now(), Input::Upnp(answer)),
                command = commands.recv() => match command {
                    Some(Command::Observed(address)) => mapper.handle_input(now(), Input::Observed(address)),
                    Some(Command::NetworkChanged) => {
                        mapper.renew(now());
                        look_at = Instant::now();
                    }
                    None => {
                        mapper.close(now());
                        while let Some(output) = mapper.poll_output() {
                            self.carry_out(wanted.port, output, &mut requests, events).await;
                        }
                        return false;
                    }
                },
                () = sleep_until(due) => {}
            }
            if look_at <= Instant::now() {
                look_at = Instant::now() + ROUTE_INTERVAL;
                if !self.is_still_so(wanted.ipv6).await {
                    return true;
                }
            }
        }
    }

    /// Carries out the outputs. Returns `false` if nobody receives the events any more.
    async fn carry_out(
        &self,
        port: u16,
        output: Output,
        requests: &mut UpnpRequests,
        events: &mpsc::Sender<Event>,
    ) -> bool {
        match output {
            // A lost datagram is sent again.
            Output::Send(datagram) => _ = self.socket.send(&datagram).await,
            Output::UpnpMap { external_port, lifetime_s } => {
                let Some((gateway, client)) = self.v4() else { return true };
                let client = SocketAddrV4::new(client, port);
                requests.push(upnp::map(gateway, client, external_port, lifetime_s).boxed());
            }
            Output::UpnpUnmap { external_port } => {
                let Some((gateway, client)) = self.v4() else { return true };
                upnp::unmap(gateway, client, external_port).await;
            }
            Output::Event(event) => return events.send(event).await.is_ok(),
        }
        true
    }

    /// Returns the gateway and this host for UPnP, which is used for IPv4 only.
    fn v4(&self) -> Option<(Ipv4Addr, Ipv4Addr)> {
        match (self.gateway.ip(), self.client) {
            (IpAddr::V4(gateway), IpAddr::V4(client)) => Some((gateway, client)),
            _ => None,
        }
    }

    /// Returns whether the gateway, and the address that is used for it, are still the same.
    async fn is_still_so(&self, ipv6: bool) -> bool {
        let Some(other) = Self::find(ipv6).await else { return false };
        (other.gateway, other.client) == (self.gateway, self.client)
    }
}

/// Returns the gateway, and the local address that the kernel uses for it.
fn way_v4() -> Option<(SocketAddr, IpAddr)> {
    let gateway = system::gateway_v4()?;
    Some((SocketAddr::from((gateway, GATEWAY_PORT)), Ipv4Addr::UNSPECIFIED.into()))
}

/// Returns the same as [`way_v4`] for IPv6. The gateway opens its firewall for the address that
/// asks (RFC 6887 section 11.1). So this must be the global address, and not the link-local one
/// that the kernel would choose.
async fn way_v6() -> Option<(SocketAddr, IpAddr)> {
    let (gateway, scope) = system::gateway_v6()?;
    let socket = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).await.ok()?;
    socket.connect(ANYWHERE).await.ok()?;
    let own = socket.local_addr().ok()?.ip();
    is_global(own).then_some((SocketAddrV6::new(gateway, GATEWAY_PORT, 0, scope).into(), own))
}

/// Shares the port with other programs of this host.
fn announcements(gateway: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(gateway), Type::DGRAM, Some(Protocol::UDP))?;
    let any: IpAddr = match gateway {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => {
            socket.set_only_v6(true)?;
            Ipv6Addr::UNSPECIFIED.into()
        }
    };
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::from((any, CLIENT_PORT)).into())?;
    UdpSocket::from_std(socket.into())
}

async fn announcement(socket: Option<&UdpSocket>, bytes: &mut [u8]) -> (usize, SocketAddr) {
    let Some(socket) = socket else { return core::future::pending().await };
    loop {
        if let Ok(received) = socket.recv_from(bytes).await {
            return received;
        }
    }
}
