//! Reaches relays over TCP through the proxy that the environment names, as a browser does.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cs_proto::api::{Finding, Level};
use cs_transport::mapping::is_global;
use cs_transport::net::Endpoint;
use hyper::Uri;
use hyper::service::Service;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpStream;

/// The proxy of the environment, with its last failure.
#[derive(Clone, Default)]
pub(super) struct Proxy(Arc<Mutex<Option<String>>>);

impl Proxy {
    /// Makes an endpoint use it.
    pub(super) fn of(endpoint: &Endpoint) -> Self {
        let proxy = Self::default();
        let used = proxy.clone();
        endpoint.set_tunnel(move |relay| used.clone().open(relay));
        proxy
    }

    async fn open(self, relay: SocketAddr) -> Option<TcpStream> {
        let opened = tunnel(relay).await?;
        *self.failure() =
            opened.as_ref().err().map(|why| format!("The proxy does not lead to {relay}: {why}."));
        opened.ok()
    }

    /// Describes the last failure, for `doctor`. It is a problem only while no device is connected.
    pub(super) fn finding(&self, is_connected: bool) -> Option<Finding> {
        let level = if is_connected { Level::Fine } else { Level::Problem };
        let advice =
            "Check the address and the password in `HTTPS_PROXY`, and start cosync again.".to_owned();
        let advice = (!is_connected).then_some(advice);
        Some(Finding { level, subject: "net".to_owned(), finding: self.failure().clone()?, advice })
    }

    fn failure(&self) -> MutexGuard<'_, Option<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens a tunnel to a relay. `None` if there is no proxy for it.
async fn tunnel(relay: SocketAddr) -> Option<Result<TcpStream, String>> {
    let uri: Uri = format!("https://{relay}").parse().ok().filter(|_| is_global(relay.ip()))?;
    let proxy = Matcher::from_env().intercept(&uri)?;
    if proxy.uri().scheme_str() != Some("http") {
        return Some(Err("only a proxy with `http://` is supported".to_owned()));
    }
    let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
    if let Some(password) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(password.clone());
    }
    let opened = TowerToHyperService::new(tunnel).call(uri).await;
    Some(opened.map(|stream| stream.into_inner()).map_err(|why| why.to_string()))
}
