//! The address of the page: the choices of `cosync web`, which later starts keep.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use axum::http::Uri;
use cs_folder::system::write_private;
use serde::{Deserialize, Serialize};

use crate::text::config::Listen;

/// The choices of `cosync web`, which later starts keep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Address {
    /// `None` for a free port of the loopback.
    pub(crate) listen: Option<SocketAddr>,
    /// The addresses of the page that have a name, each with its scheme and a final `/`.
    pub(crate) hosts: Vec<String>,
}

impl Address {
    /// A host without a scheme is a proxy with TLS, unless other machines reach the port itself.
    pub(crate) fn new(listen: SocketAddr, hosts: &[String]) -> Self {
        let url = |host: &String| match host.contains("://") {
            true => format!("{host}/"),
            false if listen.ip().is_loopback() => format!("https://{host}/"),
            false if host.contains([':', '/']) => format!("http://{host}/"),
            false => format!("http://{host}:{}/", listen.port()),
        };
        Self { listen: Some(listen), hosts: hosts.iter().map(url).collect() }
    }

    /// Reads a file. Without a valid one, the page is only for this machine.
    pub(crate) fn read(file: &Path) -> Self {
        std::fs::read(file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    /// Replaces a file in one step, since a server may read it at any time.
    pub(crate) fn write(&self, file: &Path) -> io::Result<()> {
        let fresh = file.with_extension("new");
        write_private(&fresh, &serde_json::to_vec(self)?)?;
        std::fs::rename(fresh, file)
    }

    /// Whether other machines can reach the port.
    pub(crate) fn is_open(&self) -> bool {
        self.listen.is_some_and(|listen| !listen.ip().is_loopback())
    }

    /// Returns the address that a browser opens, if the server has this socket.
    pub(crate) fn url(&self, mut bound: SocketAddr) -> String {
        if bound.ip().is_unspecified() {
            bound.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        self.hosts.first().cloned().unwrap_or_else(|| format!("http://{bound}/"))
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
