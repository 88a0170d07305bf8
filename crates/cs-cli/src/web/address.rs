//! The names under which the server answers (NODE-110).

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Uri, header};

use crate::text::config::page::Address;

/// Whether a request is for this server, and does not come from the page of another site.
///
/// Another site can point its name at this machine, so a name must be chosen. The port is free,
/// since a tunnel has its own. A proxy may send its own `Host`, or that of the browser.
pub(super) fn allows(address: &Address, headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).map(|it| String::from_utf8_lossy(it.as_bytes()).to_lowercase());
    let Some(host) = text(header::HOST).and_then(|host| host.parse::<Authority>().ok()) else {
        return false;
    };
    let named = || address.hosts.iter().filter_map(|url| url.parse::<Uri>().ok()?.into_parts().authority);
    let is_known = match host.host().trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => ip.is_loopback() || address.is_open(),
        Err(_) => host.host() == "localhost",
    };
    let is_own = |origin: String| {
        let site = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        site.is_some_and(|site| host == site || named().any(|name| name == site))
    };
    (is_known || named().any(|name| name.host() == host.host())) && text(header::ORIGIN).is_none_or(is_own)
}

/// Returns whether a page on the loopback allows these headers, and whether it allows the host alone.
/// `None` if no header can have these values. For the fuzzer.
#[doc(hidden)]
#[must_use]
pub fn page_allows(host: &[u8], origin: Option<&[u8]>) -> Option<[bool; 2]> {
    let mut headers = HeaderMap::from_iter([(header::HOST, HeaderValue::from_bytes(host).ok()?)]);
    let is_allowed_alone = allows(&Address::default(), &headers);
    if let Some(origin) = origin {
        headers.insert(header::ORIGIN, HeaderValue::from_bytes(origin).ok()?);
    }
    Some([allows(&Address::default(), &headers), is_allowed_alone])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::config::page::{host, listen};

    fn address(port: &str, hosts: &[&str]) -> Address {
        Address::new(listen(port).unwrap(), &hosts.iter().map(|it| host(it).unwrap()).collect::<Vec<_>>())
    }

    #[test]
    fn a_name_must_be_chosen_and_the_origin_must_be_the_page() {
        let (local, open) = (Address::default(), address("0.0.0.0:1", &[]));
        let proxied = address("1", &["NAS.example"]);
        for (address, host, origin, is_allowed) in [
            (&local, "localhost:9", Some("http://localhost:9"), true),
            (&local, "[::1]:9", None, true),
            (&local, "localhost:9", Some("http://localhost:10"), false),
            (&local, "127.0.0.1:1", Some("null"), false),
            (&local, "localhost.example", None, false),
            (&local, "192.0.2.1:1", None, false),
            (&open, "192.0.2.1:1", Some("http://192.0.2.1:1"), true),
            (&open, "nas.example:1", None, false),
            (&proxied, "nas.example", Some("https://nas.example"), true),
            (&proxied, "127.0.0.1:1", Some("https://nas.example"), true),
            (&proxied, "nas.example", Some("https://nas.example:5001"), false),
            (&proxied, "other.example", Some("https://nas.example"), false),
        ] {
            let pairs = [(header::HOST, host)].into_iter().chain(origin.map(|it| (header::ORIGIN, it)));
            let headers = pairs.map(|(name, value)| (name, value.parse().unwrap())).collect();
            assert_eq!(allows(address, &headers), is_allowed, "{host} {origin:?}");
        }
    }
}
