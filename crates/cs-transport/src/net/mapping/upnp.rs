//! Maps ports by UPnP IGD over sockets. Rule TP-44.

use core::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use core::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::super::endpoint::entropy;
use crate::mapping::{
    Control, MAX_PAGE, Page, Place, UpnpAnswer, UpnpFault, controls, external_address, page, place, search,
    search_roots, soap,
};

/// The multicast address of searches.
const EVERYBODY: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(239, 255, 255, 250), 1900);
/// Time limit of a search.
const SEARCH_LIMIT: Duration = Duration::from_secs(2);
/// Time limit of a page.
const PAGE_LIMIT: Duration = Duration::from_secs(3);
/// Most bytes of an answer to a search.
const ANSWER_MAX: usize = 1500;
/// Most requests for one mapping, including the first.
const REQUESTS_MAX: u32 = 4;

/// Codes of refusals (WANIPConnection:2, section 2.5.16; UPnP Device Architecture 1.1, table 3-3).
const INVALID_ARGUMENTS: u16 = 402;
const ACTION_FAILED: u16 = 501;
const CONFLICT: u16 = 718;
const SAME_PORTS_ONLY: u16 = 724;
const PERMANENT_ONLY: u16 = 725;
const CONFLICT_WITH_OTHER_PROTOCOL: u16 = 729;

/// Maps `client` to `external_port`, or to another port if that is taken.
pub(crate) async fn map(
    gateway: Ipv4Addr,
    client: SocketAddrV4,
    external_port: u16,
    lifetime_s: u32,
) -> UpnpAnswer {
    map_by_any(&find(gateway, *client.ip()).await, client, external_port, lifetime_s).await
}

async fn map_by_any(controls: &[Control], client: SocketAddrV4, wished: u16, lifetime_s: u32) -> UpnpAnswer {
    let mut answer = UpnpAnswer::Silent;
    // An internet line that is not connected has no address, and cannot map ports.
    for control in controls {
        answer = match map_by(control, client, wished, lifetime_s).await {
            Ok(mapped) => return mapped,
            Err(UpnpFault::Refused(code)) => UpnpAnswer::Refused(code),
            Err(_) => UpnpAnswer::Refused(0),
        };
    }
    answer
}

/// Deletes the mapping of an outside port.
pub(crate) async fn unmap(gateway: Ipv4Addr, client: Ipv4Addr, external_port: u16) {
    for control in find(gateway, client).await {
        let port = external_port.to_string();
        let arguments = [("NewRemoteHost", ""), ("NewExternalPort", port.as_str()), ("NewProtocol", "UDP")];
        // An error means that the mapping is already gone.
        let _ = ask(control.at, &soap(&control, "DeletePortMapping", &arguments)).await;
    }
}

async fn map_by(
    control: &Control,
    client: SocketAddrV4,
    wished: u16,
    lifetime_s: u32,
) -> Result<UpnpAnswer, UpnpFault> {
    let body = ask(control.at, &soap(control, "GetExternalIPAddress", &[])).await?.done()?;
    let address = external_address(&body).filter(|address| !address.is_unspecified());
    let address = address.ok_or(UpnpFault::Malformed)?;
    let (mut port, mut lifetime_s) = (wished, lifetime_s);
    let mut refused = CONFLICT;
    for _ in 0..REQUESTS_MAX {
        match add(control, client, port, lifetime_s).await {
            Ok(()) => {
                let external = SocketAddr::new(address.into(), port);
                return Ok(UpnpAnswer::Mapped { external, lifetime_s });
            }
            Err(UpnpFault::Refused(code)) => {
                refused = code;
                (port, lifetime_s) = other_wish(code, client.port(), (port, lifetime_s))?;
            }
            Err(fault) => return Err(fault),
        }
    }
    Err(UpnpFault::Refused(refused))
}

/// Returns the port and lifetime to request after a refusal with this code.
fn other_wish(code: u16, internal: u16, (port, lifetime_s): (u16, u32)) -> Result<(u16, u32), UpnpFault> {
    match code {
        // Some routers report an unsupported lifetime as an invalid argument.
        PERMANENT_ONLY | INVALID_ARGUMENTS if lifetime_s > 0 => Ok((port, 0)),
        SAME_PORTS_ONLY if port != internal => Ok((internal, lifetime_s)),
        // Some routers report a taken port by `ACTION_FAILED`.
        ACTION_FAILED | CONFLICT | CONFLICT_WITH_OTHER_PROTOCOL => {
            let chance: [u8; 2] = entropy().map_err(|_| UpnpFault::Malformed)?;
            Ok((u16::from_be_bytes(chance) | 0x4000, lifetime_s))
        }
        // This includes 727: the router forwards all ports or none.
        _ => Err(UpnpFault::Refused(code)),
    }
}

async fn add(control: &Control, client: SocketAddrV4, port: u16, lifetime_s: u32) -> Result<(), UpnpFault> {
    let (external, internal) = (port.to_string(), client.port().to_string());
    let (ip, lifetime) = (client.ip().to_string(), lifetime_s.to_string());
    let arguments = [
        ("NewRemoteHost", ""),
        ("NewExternalPort", external.as_str()),
        ("NewProtocol", "UDP"),
        ("NewInternalPort", internal.as_str()),
        ("NewInternalClient", ip.as_str()),
        ("NewEnabled", "1"),
        ("NewPortMappingDescription", "cosync"),
        ("NewLeaseDuration", lifetime.as_str()),
    ];
    ask(control.at, &soap(control, "AddPortMapping", &arguments)).await?.done().map(drop)
}

/// Returns where the gateway maps ports, best first. The list is empty if it has no UPnP.
async fn find(gateway: Ipv4Addr, client: Ipv4Addr) -> Vec<Control> {
    // Some routers receive only the multicast search, and some only the direct one.
    search_at(&[EVERYBODY, SocketAddrV4::new(gateway, EVERYBODY.port())], gateway, client).await
}

async fn search_at(targets: &[SocketAddrV4], gateway: Ipv4Addr, client: Ipv4Addr) -> Vec<Control> {
    let Ok(socket) = UdpSocket::bind((client, 0)).await else { return Vec::new() };
    for wanted in [search(1), search(2), search_roots()] {
        for to in targets {
            let _ = socket.send_to(&wanted, to).await;
        }
    }
    timeout(SEARCH_LIMIT, answered(&socket, gateway)).await.unwrap_or_default()
}

async fn answered(socket: &UdpSocket, gateway: Ipv4Addr) -> Vec<Control> {
    let mut answer = [0; ANSWER_MAX];
    loop {
        // An error is an ICMP message from a host that does not listen.
        let Ok((length, from)) = socket.recv_from(&mut answer).await else { continue };
        let bytes = answer.get(..length).unwrap_or_default();
        let Some(Place { at, path }) = place(gateway, from, bytes) else { continue };
        let description = ask(at, &page(Place { at, path })).await;
        let found = description.map(|page| controls(at, &page.body)).unwrap_or_default();
        if !found.is_empty() {
            return found;
        }
    }
}

/// Sends a request, and reads until the page is complete or the server closes. Reads at most
/// [`MAX_PAGE`] bytes.
async fn ask(at: SocketAddrV4, request: &[u8]) -> Result<Page, UpnpFault> {
    let exchange = async {
        let mut stream = TcpStream::connect(at).await.ok()?;
        stream.write_all(request).await.ok()?;
        let (mut bytes, mut stream) = (Vec::new(), stream.take(MAX_PAGE as u64 + 1));
        while !Page::is_whole(&bytes) && stream.read_buf(&mut bytes).await.ok()? > 0 {}
        Some(bytes)
    };
    let bytes = timeout(PAGE_LIMIT, exchange).await.ok().flatten().ok_or(UpnpFault::Malformed)?;
    Page::from_bytes(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tp_44_a_refusal_changes_the_request_or_ends_the_attempt() {
        let after = |code, wish| other_wish(code, 7, wish);
        for code in [PERMANENT_ONLY, INVALID_ARGUMENTS] {
            assert_eq!(after(code, (9, 3600)), Ok((9, 0)));
            assert_eq!(after(code, (9, 0)), Err(UpnpFault::Refused(code)));
        }
        assert_eq!(after(SAME_PORTS_ONLY, (9, 3600)), Ok((7, 3600)));
        assert!(after(SAME_PORTS_ONLY, (7, 3600)).is_err());
        for code in [ACTION_FAILED, CONFLICT, CONFLICT_WITH_OTHER_PROTOCOL] {
            assert!(
                after(code, (9, 3600)).is_ok_and(|(port, lifetime_s)| port > 0x3fff && lifetime_s == 3600)
            );
        }
        assert_eq!(after(727, (9, 3600)), Err(UpnpFault::Refused(727)));
    }

    #[tokio::test(start_paused = true)]
    async fn tp_44_a_router_that_announces_only_its_root_is_found() {
        const PAGE: &str = "<root><service>\
            <serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType>\
            <controlURL>/map</controlURL></service></root>";
        crate::net::tests::advance_in_steps();
        let here = Ipv4Addr::LOCALHOST;
        let ssdp = UdpSocket::bind((here, 0)).await.unwrap();
        let web = tokio::net::TcpListener::bind((here, 0)).await.unwrap();
        let target = SocketAddrV4::new(here, ssdp.local_addr().unwrap().port());
        let _router = tokio::spawn(async move {
            let mut buffer = [0; 1500];
            let from = loop {
                let (length, from) = ssdp.recv_from(&mut buffer).await.unwrap();
                if buffer[..length].ends_with(b"ST: upnp:rootdevice\r\n\r\n") {
                    break from;
                }
            };
            let at = web.local_addr().unwrap();
            let answer = format!("HTTP/1.1 200 OK\r\nST: upnp:rootdevice\r\nLOCATION: http://{at}/\r\n");
            ssdp.send_to(answer.as_bytes(), from).await.unwrap();
            let (mut stream, _) = web.accept().await.unwrap();
            let page = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{PAGE}", PAGE.len());
            stream.write_all(page.as_bytes()).await.unwrap();
            // The connection stays open, as with keep-alive.
            stream
        });
        let found = search_at(&[target], here, here).await;
        assert_eq!(found.first().map(|control| &*control.path), Some("/map"));
    }

    /// Answers as a router whose first line is not connected, and whose port 7 is taken.
    async fn play_router(web: tokio::net::TcpListener) {
        loop {
            let ((mut stream, _), mut bytes) = (web.accept().await.unwrap(), Vec::new());
            while !bytes.trim_ascii_end().ends_with(b"Envelope>") {
                assert_ne!(stream.read_buf(&mut bytes).await.unwrap(), 0);
            }
            let (status, body) = match String::from_utf8(bytes).unwrap() {
                to if to.starts_with("POST /down") => {
                    (200, "<NewExternalIPAddress>0.0.0.0</NewExternalIPAddress>")
                }
                to if to.contains("<NewExternalPort>7<") => (500, "<errorCode>729</errorCode>"),
                _ => (200, "<NewExternalIPAddress>192.0.2.1</NewExternalIPAddress>"),
            };
            stream.write_all(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn tp_44_the_connected_line_maps_a_free_port() {
        crate::net::tests::advance_in_steps();
        let web = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let at = SocketAddrV4::new(Ipv4Addr::LOCALHOST, web.local_addr().unwrap().port());
        tokio::spawn(play_router(web));
        let kind = "<serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType>";
        let service = |path| format!("<service>{kind}<controlURL>/{path}</controlURL></service>");
        let lines = controls(at, &["down", "up"].map(service).concat());
        let answer = map_by_any(&lines, SocketAddrV4::new(*at.ip(), 7), 7, 60).await;
        let UpnpAnswer::Mapped { external, .. } = answer else { panic!("{answer:?}") };
        assert_eq!(external.ip(), Ipv4Addr::new(192, 0, 2, 1));
        assert_ne!(external.port(), 7);
    }
}
