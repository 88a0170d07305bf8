//! Reaches relays over TCP through the proxy that the environment names, as a browser does.

use std::net::SocketAddr;

use cs_transport::mapping::is_global;
use hyper::Uri;
use hyper::service::Service;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpStream;

/// Returns a tunnel to a relay. `None` if there is no proxy for it, or if the proxy fails.
pub(super) async fn tunnel(relay: SocketAddr) -> Option<TcpStream> {
    let uri: Uri = format!("https://{relay}").parse().ok().filter(|_| is_global(relay.ip()))?;
    let proxy = Matcher::from_env().intercept(&uri).filter(|it| it.uri().scheme_str() == Some("http"))?;
    let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
    if let Some(password) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(password.clone());
    }
    Some(TowerToHyperService::new(tunnel).call(uri).await.ok()?.into_inner())
}
