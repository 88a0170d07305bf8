//! Where the server listens, and under which names it answers (NODE-110).

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, Uri, header};
use cs_folder::system::write_private;
use serde::{Deserialize, Serialize};

use crate::text::config::Listen;

/// The choices of `cosync web`, which later starts keep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Address {
    /// `None` for a free port of the loopback.
    pub(super) listen: Option<SocketAddr>,
    /// The addresses of the page that have a name, each with its scheme and a final `/`.
    hosts: Vec<String>,
}

impl Address {
    /// A host without a scheme is a proxy with TLS, unless other machines reach the port itself.
    pub(super) fn new(listen: SocketAddr, hosts: &[String]) -> Self {
        let url = |host: &String| match host.contains("://") {
            true => format!("{host}/"),
            false if listen.ip().is_loopback() => format!("https://{host}/"),
            false if host.contains([':', '/']) => format!("http://{host}/"),
            false => format!("http://{host}:{}/", listen.port()),
        };
        Self { listen: Some(listen), hosts: hosts.iter().map(url).collect() }
    }

    /// Reads a file. Without a valid one, the page is only for this machine.
    pub(super) fn read(file: &Path) -> Self {
        std::fs::read(file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    /// Replaces a file in one step, since a server may read it at any time.
    pub(super) fn write(&self, file: &Path) -> io::Result<()> {
        let fresh = file.with_extension("new");
        write_private(&fresh, &serde_json::to_vec(self)?)?;
        std::fs::rename(fresh, file)
    }

    /// Whether other machines can reach the port.
    pub(super) fn is_open(&self) -> bool {
        self.listen.is_some_and(|listen| !listen.ip().is_loopback())
    }

    /// Returns the address that a browser opens, if the server has this socket.
    pub(super) fn url(&self, mut bound: SocketAddr) -> String {
        if bound.ip().is_unspecified() {
            bound.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        self.hosts.first().cloned().unwrap_or_else(|| format!("http://{bound}/"))
    }

    /// Whether a request is for this server, and does not come from the page of another site.
    ///
    /// Another site can point its name at this machine, so a name must be chosen. The port is free,
    /// since a tunnel has its own. A proxy may send its own `Host`, or that of the browser.
    pub(super) fn allows(&self, headers: &HeaderMap) -> bool {
        let text = |name| headers.get(name).map(|it| String::from_utf8_lossy(it.as_bytes()).to_lowercase());
        let Some(host) = text(header::HOST).and_then(|host| host.parse::<Authority>().ok()) else {
            return false;
        };
        let named = || self.hosts.iter().filter_map(|url| url.parse::<Uri>().ok()?.into_parts().authority);
        let is_known = match host.host().trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(ip) => ip.is_loopback() || self.is_open(),
            Err(_) => host.host() == "localhost",
        };
        let is_own = |origin: String| {
            let site = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
            site.is_some_and(|site| host == site || named().any(|name| name == site))
        };
        (is_known || named().any(|name| name.host() == host.host()))
            && text(header::ORIGIN).is_none_or(is_own)
    }
}

/// Reads the value of `--listen`. A port alone is one of the loopback.
pub(crate) fn listen(typed: &str) -> Result<SocketAddr, String> {
    let typed = typed.trim().to_lowercase();
    match typed.strip_prefix("localhost:").unwrap_or(&typed).parse::<u16>() {
        Ok(port) => Ok((Ipv4Addr::LOCALHOST, port).into()),
        Err(_) => typed.parse().map(|Listen(address)| address).map_err(|_| {
            "expected a port such as 8484, or an address such as 127.0.0.1:8484 or 0.0.0.0:8484".to_owned()
        }),
    }
}

/// Reads the value of `--host`. Returns it as browsers spell it, without a final `/`.
pub(crate) fn host(typed: &str) -> Result<String, String> {
    let typed = typed.trim();
    let (scheme, rest) = typed.split_once("://").unwrap_or(("", typed));
    let uri = format!("http://{rest}").parse::<Uri>().ok();
    let uri = uri.filter(|_| rest.chars().all(|c| c.is_ascii_alphanumeric() || "-._:/[]".contains(c)));
    let wrong = || {
        "expected a name such as nas.example.org, or an address such as https://example.org/cosync".to_owned()
    };
    let (site, path) = uri.as_ref().and_then(|uri| Some((uri.authority()?, uri.path()))).ok_or_else(wrong)?;
    let (scheme, usual_port) = match scheme.to_lowercase().as_str() {
        "" => ("", ":443"),
        "https" => ("https://", ":443"),
        "http" => ("http://", ":80"),
        _ => return Err(wrong()),
    };
    let site = site.as_str().to_lowercase();
    Ok(format!("{scheme}{}{}", site.trim_end_matches(usual_port), path.trim_end_matches('/')))
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(address.allows(&headers), is_allowed, "{host} {origin:?}");
        }
    }

    #[test]
    fn the_printed_address_is_the_one_that_a_browser_can_open() {
        for (port, hosts, url) in [
            ("localhost:8484", &[][..], "http://127.0.0.1:8484/"),
            (":8484", &[], "http://127.0.0.1:8484/"),
            ("8484", &["nas.example"], "https://nas.example/"),
            ("8484", &["HTTPS://Nas.example:443/Sync/"], "https://nas.example/Sync/"),
            ("0.0.0.0:8484", &["nas.local"], "http://nas.local:8484/"),
        ] {
            assert_eq!(address(port, hosts).url(listen(port).unwrap()), url);
        }
        for wrong in ["", "ftp://nas", "a b", "me@nas", "nas/#x", "nas/\"x", "*"] {
            assert!(host(wrong).is_err(), "{wrong}");
        }
    }
}
