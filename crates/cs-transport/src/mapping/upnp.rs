//! The texts of UPnP IGD (UPnP Device Architecture 1.1, WANIPConnection:2): builds requests, and
//! scans answers in place, within limits. Rule TP-44.
//!
//! The search is for gateways and for root devices, since some routers announce only those. A page
//! may be in Latin-1 or in chunks, and its connection may stay open. URLs may be relative to
//! `URLBase`.
//!
//! If the answer names several services, the caller uses the first one that has an outside address
//! and maps the port. After a refusal, it changes the request: another port (501, 718, 729), the
//! same port as inside (724), or a permanent mapping (402, 725). Other refusals, such as 727, end
//! the attempt.
//!
//! The crate igd-next is not used, because it trusts the first host that answers, and reads a
//! megabyte of XML into a tree.

use core::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};

use thiserror::Error;

/// Most bytes of a page. Descriptions of routers have up to 20 kB.
pub(crate) const MAX_PAGE: usize = 64 << 10;

/// Most bytes of a URL's path.
const MAX_PATH: usize = 256;

/// The services that map ports, best first.
const SERVICES: [&str; 3] = ["WANIPConnection:2", "WANIPConnection:1", "WANPPPConnection:1"];

/// Most control URLs that are taken from a description.
const CONTROLS_MAX: usize = 8;

/// The start of every search.
const SEARCH: &str =
    "M-SEARCH * HTTP/1.1\r\nHOST: 239.255.255.250:1900\r\nMAN: \"ssdp:discover\"\r\nMX: 1\r\n";

/// Why a router's answer cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum UpnpFault {
    /// The router refused with this UPnP code.
    #[error("the router refuses with code {0}")]
    Refused(u16),
    /// It is not a page, or is too long.
    #[error("the answer is not a UPnP page, or is too long")]
    Malformed,
}

/// The URL of a page on a router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    /// The address and port of the router's web server.
    pub at: SocketAddrV4,
    /// The path, with its first slash.
    pub path: &'a str,
}

/// The control URL of a service that maps ports, and the version of that service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Control {
    /// The web server.
    pub at: SocketAddrV4,
    /// The path, with its first slash.
    pub path: String,
    service: &'static str,
}

/// The answer of a web server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// Whether the status is 200.
    pub is_fine: bool,
    /// The body as text.
    pub body: String,
}

/// Builds a search for routers, for 239.255.255.250:1900 or port 1900 of the router itself (section
/// 1.3.2).
#[must_use]
pub fn search(version: u8) -> Vec<u8> {
    format!("{SEARCH}ST: urn:schemas-upnp-org:device:InternetGatewayDevice:{version}\r\n\r\n").into_bytes()
}

/// Builds a search for all root devices, because some routers answer only that.
#[must_use]
pub fn search_roots() -> Vec<u8> {
    format!("{SEARCH}ST: upnp:rootdevice\r\n\r\n").into_bytes()
}

/// Returns the URL of the description that a search answer names. The answer must come from the
/// gateway, with one LOCATION whose host is the gateway's own numeric address.
#[must_use]
pub fn place(gateway: Ipv4Addr, from: SocketAddr, answer: &[u8]) -> Option<Place<'_>> {
    let text = core::str::from_utf8(answer).ok()?;
    let location = |line| header(line, "location");
    let mut locations = text.lines().filter_map(location);
    let (url, None) = (locations.next()?, locations.next()) else { return None };
    (from.ip() == IpAddr::V4(gateway)).then(|| absolute(gateway, url))?
}

/// Returns the best control URL of a description for mapping ports on the same router.
#[must_use]
pub fn control(of: SocketAddrV4, description: &str) -> Option<Control> {
    controls(of, description).into_iter().next()
}

/// Returns all control URLs of a description for mapping ports on the same router, at most eight,
/// best first. A router with several internet lines has one for each, and some may not be
/// connected.
#[must_use]
pub fn controls(of: SocketAddrV4, description: &str) -> Vec<Control> {
    let Some(pieces) = Pieces::of(description) else { return Vec::new() };
    let (mut found, mut base) = (Vec::new(), None);
    let (mut kind, mut url) = ("", "");
    for piece in pieces {
        match piece {
            // The base of relative paths, in descriptions of UPnP 1.0.
            Piece { open: "URLBase", text } => base = absolute(*of.ip(), text),
            Piece { open: "service", .. } => (kind, url) = ("", ""),
            Piece { open: "serviceType", text } => kind = text,
            Piece { open: "controlURL", text } => url = text,
            _ => continue,
        }
        let service = SERVICES.iter().enumerate().find(|(_, service)| kind.ends_with(**service));
        if let Some((rank, service)) = service.filter(|_| !url.is_empty()) {
            let base = base.unwrap_or(Place { at: of, path: "/" });
            found.extend(resolve(base, url).map(|(at, path)| (rank, Control { at, path, service })));
            url = "";
        }
    }
    found.sort_by_key(|(rank, _)| *rank);
    found.into_iter().map(|(_, control)| control).take(CONTROLS_MAX).collect()
}

/// Resolves a URL of a description. It must lead to the router itself.
fn resolve(base: Place<'_>, url: &str) -> Option<(SocketAddrV4, String)> {
    let path = match url.strip_prefix('/') {
        Some(_) => url.to_owned(),
        // It replaces the last part of the base's path (RFC 3986 section 5.2.3).
        None if !url.contains(':') => {
            let (folder, _) = base.path.rsplit_once('/')?;
            format!("{folder}/{url}")
        }
        None => return absolute(*base.at.ip(), url).map(|place| (place.at, place.path.to_owned())),
    };
    is_path(&path).then_some((base.at, path))
}

/// Builds the request for a page.
#[must_use]
pub fn page(place: Place<'_>) -> Vec<u8> {
    let Place { at, path } = place;
    format!("GET {path} HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\n\r\n").into_bytes()
}

/// Builds the request for an action. Its arguments are in the order of the service's description.
#[must_use]
pub fn soap(control: &Control, action: &str, arguments: &[(&str, &str)]) -> Vec<u8> {
    let Control { at, path, service } = control;
    let urn = format!("urn:schemas-upnp-org:service:{service}");
    let arguments: String =
        arguments.iter().map(|(name, value)| format!("<{name}>{value}</{name}>")).collect();
    let body = format!(
        "<?xml version=\"1.0\"?>\r\n<s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
         s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body>\
         <u:{action} xmlns:u=\"{urn}\">{arguments}</u:{action}></s:Body></s:Envelope>\r\n"
    );
    format!(
        "POST {path} HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\nContent-Type: text/xml; charset=\"utf-8\"\r\n\
         SOAPAction: \"{urn}#{action}\"\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .into_bytes()
}

impl Page {
    /// Reads the whole answer of a server. Text that is not UTF-8 is read as Latin-1, which older
    /// routers send.
    ///
    /// # Errors
    /// [`UpnpFault::Malformed`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, UpnpFault> {
        let malformed = UpnpFault::Malformed;
        if bytes.len() > MAX_PAGE {
            return Err(malformed);
        }
        let (head, body) = Head::split(bytes).ok_or(malformed)?;
        let body = match head.length {
            Length::Chunks => join_chunks(body).ok_or(malformed)?,
            Length::Bytes(length) => body.get(..length).ok_or(malformed)?.to_vec(),
            Length::UntilClosed => body.to_vec(),
        };
        let body = String::from_utf8(body)
            .unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect());
        Ok(Self { is_fine: head.is_fine, body })
    }

    /// Returns whether these bytes are a complete page. Some routers never close the connection.
    #[must_use]
    pub fn is_whole(bytes: &[u8]) -> bool {
        Head::split(bytes).is_some_and(|(head, body)| match head.length {
            Length::Chunks => join_chunks(body).is_some(),
            Length::Bytes(length) => body.len() >= length,
            Length::UntilClosed => false,
        })
    }

    /// Returns the body of the answer to [`soap`].
    ///
    /// # Errors
    /// [`UpnpFault`], with the code of the router.
    pub fn done(self) -> Result<String, UpnpFault> {
        if self.is_fine {
            return Ok(self.body);
        }
        let code =
            Pieces::of(&self.body).and_then(|mut pieces| pieces.find(|piece| piece.open == "errorCode"));
        let code = code.and_then(|piece| piece.text.trim().parse().ok());
        Err(code.map_or(UpnpFault::Malformed, UpnpFault::Refused))
    }
}

/// Returns the address in the answer to `GetExternalIPAddress`.
#[must_use]
pub fn external_address(body: &str) -> Option<Ipv4Addr> {
    Pieces::of(body)?.find(|piece| piece.open == "NewExternalIPAddress")?.text.trim().parse().ok()
}

fn header<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let (own, value) = line.split_once(':')?;
    own.trim().eq_ignore_ascii_case(name).then(|| value.trim())
}

/// Reads an absolute URL, which must be at this address.
fn absolute(at: Ipv4Addr, url: &str) -> Option<Place<'_>> {
    let rest = url.strip_prefix("http://")?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let path = if path.is_empty() { "/" } else { path };
    let place = authority.parse().or_else(|_| authority.parse().map(|ip| SocketAddrV4::new(ip, 80)));
    let place: SocketAddrV4 = place.ok()?;
    (*place.ip() == at && place.port() != 0 && is_path(path)).then_some(Place { at: place, path })
}

/// Returns whether a path is safe in a request line.
fn is_path(path: &str) -> bool {
    path.len() <= MAX_PATH && path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic())
}

/// The header of an answer.
struct Head {
    is_fine: bool,
    length: Length,
}

/// How the length of a body is given (RFC 9112 section 6.3).
enum Length {
    Chunks,
    Bytes(usize),
    UntilClosed,
}

impl Head {
    /// Returns the header, and the part of the body that has arrived. Returns `None` if the header
    /// is incomplete or invalid.
    fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        const END: &[u8] = b"\r\n\r\n";
        let end = bytes.windows(END.len()).position(|window| window == END)?;
        let (head, body) = (bytes.get(..end)?, bytes.get(end + END.len()..)?);
        let head = String::from_utf8_lossy(head);
        let mut lines = head.lines();
        let status = lines.next().filter(|line| line.starts_with("HTTP/1."))?;
        let is_fine = status.split(' ').nth(1) == Some("200");
        let mut length = Length::UntilClosed;
        for line in lines {
            if header(line, "transfer-encoding").is_some_and(|value| value.eq_ignore_ascii_case("chunked")) {
                length = Length::Chunks;
            } else if let (Some(value), Length::UntilClosed) = (header(line, "content-length"), &length) {
                length = Length::Bytes(value.parse().ok()?);
            }
        }
        Some((Self { is_fine, length }, body))
    }
}

/// Joins a body in chunks (RFC 9112 section 7.1), which can split a character. Returns `None` if a
/// chunk is cut.
fn join_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let end = rest.windows(2).position(|window| window == b"\r\n")?;
        let size = core::str::from_utf8(rest.get(..end)?).ok()?;
        let size = usize::from_str_radix(size.split(';').next()?.trim(), 16).ok()?;
        if size == 0 {
            return Some(body);
        }
        let chunk = rest.get(end + 2..)?;
        body.extend_from_slice(chunk.get(..size)?);
        rest = chunk.get(size..)?.strip_prefix(b"\r\n")?;
    }
}

/// Iterates over the start tags of a page, each with the text after it. Namespaces, attributes and
/// comments are skipped.
struct Pieces<'a>(&'a str);

struct Piece<'a> {
    open: &'a str,
    text: &'a str,
}

impl<'a> Pieces<'a> {
    /// Returns `None` for a page with a document type, because only that can define entities.
    fn of(page: &'a str) -> Option<Self> {
        (!page.contains("<!DOCTYPE") && !page.contains("<!ENTITY")).then_some(Self(page))
    }
}

impl<'a> Iterator for Pieces<'a> {
    type Item = Piece<'a>;

    fn next(&mut self) -> Option<Piece<'a>> {
        loop {
            let (_, rest) = self.0.split_once('<')?;
            if let Some(comment) = rest.strip_prefix("!--") {
                self.0 = comment.split_once("-->")?.1;
                continue;
            }
            let (tag, rest) = rest.split_once('>')?;
            self.0 = rest;
            if tag.starts_with(['/', '?', '!']) {
                continue;
            }
            let name = tag.split([' ', '\t', '\r', '\n', '/']).next().unwrap_or_default();
            let open = name.rsplit(':').next().unwrap_or_default();
            let text = if tag.ends_with('/') { "" } else { rest.split('<').next().unwrap_or_default() };
            return Some(Piece { open, text: text.trim() });
        }
    }
}

#[cfg(test)]
mod tests {
    //! TP-44.

    use super::*;

    const GATEWAY: Ipv4Addr = Ipv4Addr::new(192, 168, 1, 1);
    const AT: SocketAddrV4 = SocketAddrV4::new(GATEWAY, 5000);

    fn followed(from: &str, location: &str) -> bool {
        let answer = format!("HTTP/1.1 200 OK\r\nST: upnp:rootdevice\r\n{location}\r\n\r\n");
        place(GATEWAY, from.parse().expect("an address"), answer.as_bytes()).is_some()
    }

    #[test]
    fn tp_44_a_location_at_the_gateway_itself_is_followed() {
        assert!(followed("192.168.1.1:1900", "LOCATION: http://192.168.1.1:5000/rootDesc.xml"));
        assert!(followed("192.168.1.1:40000", "Location:http://192.168.1.1"));
    }

    #[test]
    fn tp_44_no_other_host_and_no_other_location_is_followed() {
        let own = "LOCATION: http://192.168.1.1:5000/rootDesc.xml";
        assert!(!followed("192.168.1.66:1900", own), "another host of the network speaks for the gateway");
        for elsewhere in [
            "LOCATION: http://127.0.0.1:8080/admin",
            "LOCATION: http://192.168.1.66:5000/rootDesc.xml",
            "LOCATION: http://192.168.1.1:5000@192.168.1.66/",
            "LOCATION: http://router.example/",
            "LOCATION: https://192.168.1.1/",
            "LOCATION: file:///etc/passwd",
            "LOCATION: http://3232235777/",
            "LOCATION: http://192.168.1.1:5000/a b",
            "SERVER: nothing",
        ] {
            assert!(!followed("192.168.1.1:1900", elsewhere), "{elsewhere}");
        }
        assert!(!followed("192.168.1.1:1900", &format!("{own}\r\nLOCATION: http://127.0.0.1/")));
    }

    fn service(kind: &str, url: &str) -> String {
        format!("<service>\n<serviceType>{kind}</serviceType><controlURL>{url}</controlURL></service>")
    }

    fn description(services: &str) -> String {
        format!(
            "<?xml version=\"1.0\"?><root xmlns=\"x\"><!-- <service> --><device>{services}</device></root>"
        )
    }

    const IP1: &str = "urn:schemas-upnp-org:service:WANIPConnection:1";

    #[test]
    fn tp_44_the_best_service_of_a_description_is_found() {
        let two = "urn:schemas-upnp-org:service:WANIPConnection:2";
        let other = service("urn:schemas-upnp-org:service:Layer3Forwarding:1", "/l3f");
        let page = description(&(other.clone() + &service(IP1, "/one") + &service(two, "/ctl/IPConn")));
        let found = control(AT, &page).expect("there is one");
        assert_eq!((found.at, found.path.as_str(), found.service), (AT, "/ctl/IPConn", "WANIPConnection:2"));
        assert_eq!(control(AT, &description(&service(IP1, "ctl"))).map(|c| c.path), Some("/ctl".to_owned()));
        assert_eq!(control(AT, &description(&other)), None);
    }

    #[test]
    fn tp_44_a_control_url_that_leads_elsewhere_is_refused() {
        assert!(control(AT, &description(&service(IP1, "http://192.168.1.1:49152/ctl"))).is_some());
        let long = format!("/{}", "a".repeat(MAX_PATH));
        for url in ["http://192.168.1.66/ctl", "https://192.168.1.1/", "/a b", "/a\u{e9}", &long, "//", "x:y"]
        {
            let found = control(AT, &description(&service(IP1, url)));
            assert!(found.is_none_or(|found| found.at.ip() == &GATEWAY && is_path(&found.path)), "{url}");
        }
        assert_eq!(control(AT, &description(&service(IP1, "http://192.168.1.66/ctl"))), None);
    }

    #[test]
    fn tp_44_a_page_with_a_document_type_is_refused() {
        let page = description(&service(IP1, "/ctl"));
        assert!(control(AT, &page).is_some());
        assert_eq!(control(AT, &format!("<!DOCTYPE r [<!ENTITY a \"ha\">]>{page}")), None);
    }

    #[test]
    fn tp_44_answers_are_read_whole_or_in_chunks_up_to_a_limit() {
        let text = "<a:NewExternalIPAddress>62.1.0.1</a:NewExternalIPAddress>";
        let whole = format!("HTTP/1.1 200 OK\r\nServer: x\r\n\r\n{text}");
        let (first, second) = text.split_at(20);
        let chunked = format!(
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n14\r\n{first}\r\n{:x}\r\n{second}\r\n0\r\n\r\n",
            second.len()
        );
        for page in [whole, chunked] {
            let body = Page::from_bytes(page.as_bytes()).and_then(Page::done).expect("it is fine");
            assert_eq!(external_address(&body), Some(Ipv4Addr::new(62, 1, 0, 1)));
        }
        let refusal = "HTTP/1.1 500 Error\r\n\r\n<detail><errorCode>718</errorCode></detail>";
        let page = Page::from_bytes(refusal.as_bytes()).expect("a page");
        assert_eq!(page.done(), Err(UpnpFault::Refused(718)));
        let long = format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(MAX_PAGE));
        assert_eq!(Page::from_bytes(long.as_bytes()), Err(UpnpFault::Malformed));
    }

    #[test]
    fn tp_44_all_control_urls_are_found_and_resolved_by_the_base_of_the_page() {
        let two = service(IP1, "ctl/one") + &service(IP1, "/two") + &service("x:WANIPConnection:2", "/best");
        let paths =
            |page: &str| controls(AT, page).into_iter().map(|c| (c.at.port(), c.path)).collect::<Vec<_>>();
        let at = |port, paths: [&str; 3]| paths.map(|path| (port, path.to_owned()));
        assert_eq!(paths(&description(&two)), at(5000, ["/best", "/ctl/one", "/two"]));
        let based = description(&format!("<URLBase>http://192.168.1.1:49000/igd/</URLBase>{two}"));
        assert_eq!(paths(&based), at(49_000, ["/best", "/igd/ctl/one", "/two"]));
        let elsewhere = description(&format!("<URLBase>http://192.168.1.66:49000/</URLBase>{two}"));
        assert_eq!(paths(&elsewhere), at(5000, ["/best", "/ctl/one", "/two"]));
        assert_eq!(paths(&description(&service(IP1, "/a").repeat(99))).len(), CONTROLS_MAX);
    }

    #[test]
    fn tp_44_a_page_with_a_length_is_complete_before_the_connection_ends() {
        let page = b"HTTP/1.1 200 OK\r\nConnection: keep-alive\r\nContent-Length: 3\r\n\r\nabc";
        let chunked =
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n\xc3\xa4\r\n1\r\nb\r\n0\r\n\r\n";
        for page in [&page[..], chunked] {
            assert!(Page::is_whole(page));
            let needed = page.strip_suffix(b"\r\n\r\n").unwrap_or(page);
            assert!((0..needed.len()).all(|length| !Page::is_whole(&page[..length])));
        }
        assert!(!Page::is_whole(b"HTTP/1.1 200 OK\r\n\r\nabc"), "it ends with the connection");
    }

    #[test]
    fn tp_44_a_page_in_latin_1_and_a_character_in_two_chunks_are_read() {
        let body = |bytes: &[u8]| Page::from_bytes(bytes).map(|page| page.body);
        assert_eq!(body(b"HTTP/1.0 200 OK\r\n\r\nGer\xe4t"), Ok("Ger\u{e4}t".to_owned()));
        let split =
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n\xc3\r\n1\r\n\xa4\r\n0\r\n\r\n";
        assert_eq!(body(split), Ok("\u{e4}".to_owned()));
    }
}
