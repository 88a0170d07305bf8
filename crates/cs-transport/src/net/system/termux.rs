//! Looks up names under Termux. Android has no `/etc/resolv.conf`, which is the only place where a
//! static program finds name servers. Termux has that file below its own prefix.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::time::Duration;
use std::io::{self, ErrorKind};
use std::path::Path;

use futures::future::select_ok;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::net::UdpSocket;
use tokio::time::timeout;

/// The prefix of Termux, unless the variable `PREFIX` names another one.
const PREFIX: &str = "/data/data/com.termux/files/usr";
/// The most servers that are asked, as in resolv.conf(5).
const SERVERS_MAX: usize = 3;
/// How long each try waits for an answer.
const WAITS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];

/// Asks the name servers of Termux. Returns `None` if the C library must look up this host.
pub(in crate::net) async fn look_up_directly(host: &str) -> Option<io::Result<Vec<IpAddr>>> {
    let is_numeric = host.contains(':') || host.parse::<Ipv4Addr>().is_ok();
    if is_numeric || host.eq_ignore_ascii_case("localhost") || Path::new("/etc/resolv.conf").exists() {
        return None;
    }
    let prefix = std::env::var_os("PREFIX").unwrap_or_else(|| PREFIX.into());
    let text = std::fs::read(Path::new(&prefix).join("etc/resolv.conf")).ok()?;
    let (config, _) = resolv_conf::Config::parse_with_errors(&text);
    let servers = config.nameservers.iter().take(SERVERS_MAX).map(|ip| SocketAddr::new(ip.into(), 53));
    let lookups = Vec::from_iter(servers.map(|server| Box::pin(addresses(server, host))));
    if lookups.is_empty() {
        return None;
    }
    Some(select_ok(lookups).await.map(|(found, _)| found))
}

/// Returns the addresses of both families that one server knows, at least one.
async fn addresses(server: SocketAddr, host: &str) -> io::Result<Vec<IpAddr>> {
    let (v4, v6) = tokio::join!(ask(server, host, TYPE::A), ask(server, host, TYPE::AAAA));
    let found = Vec::from_iter(v4.iter().chain(&v6).flatten().copied());
    if found.is_empty() {
        return v4.and(Err(io::Error::new(ErrorKind::NotFound, "the name is not known")));
    }
    Ok(found)
}

/// Asks one question. Its port and ID are random, so that an answer is hard to forge (RFC 5452).
async fn ask(server: SocketAddr, host: &str, kind: TYPE) -> io::Result<Vec<IpAddr>> {
    let mut query =
        Packet::new_query(getrandom::u32().map_err(|it| io::Error::other(it.to_string()))? as u16);
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(host).map_err(io::Error::other)?;
    query.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
    let bytes = query.build_bytes_vec().map_err(io::Error::other)?;
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    for wait in WAITS {
        socket.send(&bytes).await?;
        if let Ok(found) = timeout(wait, answer(&socket, query.id())).await {
            return found;
        }
    }
    Err(io::Error::new(ErrorKind::TimedOut, "no name server answered"))
}

/// Waits for the answer with this ID. The server has followed aliases already.
async fn answer(socket: &UdpSocket, id: u16) -> io::Result<Vec<IpAddr>> {
    let mut buffer = Vec::with_capacity(1500);
    loop {
        buffer.clear();
        socket.recv_buf(&mut buffer).await?;
        let is_answer = |packet: &Packet<'_>| packet.id() == id && packet.has_flags(PacketFlag::RESPONSE);
        let Some(packet) = Packet::parse(&buffer).ok().filter(is_answer) else { continue };
        if !matches!(packet.rcode(), RCODE::NoError | RCODE::NameError) {
            return Err(io::Error::other("the name server reports an error"));
        }
        return Ok(Vec::from_iter(packet.answers.iter().filter_map(|record| match &record.rdata {
            RData::A(v4) => Some(Ipv4Addr::from_bits(v4.address).into()),
            RData::AAAA(v6) => Some(Ipv6Addr::from_bits(v6.address).into()),
            _ => None,
        })));
    }
}
