//! Opens a connection: TCP, a tunnel if the environment names a proxy, and TLS.

use std::error::Error;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::Uri;
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::rustls::{self, ClientConfig};
use tower::{Service, ServiceExt, service_fn};

use super::trust::Trust;
use super::{SILENCE_LIMIT, source_of};
use crate::Failure;
use crate::client::aside;

/// The head start of each address of a host before the next one (RFC 8305).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Looks up the addresses of a host and a port.
pub type Resolver = fn(String, u16) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;

pub(crate) const SYSTEM_RESOLVER: Resolver = |host, port| {
    let found = aside(move || (host, port).to_socket_addrs().map(Vec::from_iter));
    Box::pin(async { found.await.map_err(io::Error::other)? })
};

/// A way to the server. It has TLS of its own if it leads through a proxy with `https://`.
type Route = MaybeHttpsStream<TokioIo<TcpStream>>;

#[derive(Clone, Debug)]
pub(super) struct Connector {
    pub(super) resolver: Resolver,
    pub(super) trust: Arc<Trust>,
}

impl Service<Uri> for Connector {
    type Response = MaybeHttpsStream<Route>;
    type Error = Failure;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Failure>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = timeout(SILENCE_LIMIT, self.clone().connect(uri));
        Box::pin(async { connecting.await.unwrap_or(Err(Failure::TimedOut)) })
    }
}

impl Connector {
    async fn connect(self, uri: Uri) -> Result<MaybeHttpsStream<Route>, Failure> {
        let Self { resolver, trust } = self;
        if uri.scheme_str() == Some("http") {
            return Ok(MaybeHttpsStream::Http(Route::Http(dial(resolver, uri).await?)));
        }
        let tls = trust.config().await?;
        let routes = service_fn(|uri| route(resolver, tls.clone(), uri));
        let secured = HttpsConnector::from((routes, tls.clone())).call(uri);
        secured.await.map_err(|error| cause(&*error)).inspect_err(|failure| {
            if matches!(failure, Failure::Certificate | Failure::Proxy) {
                trust.forget();
            }
        })
    }
}

async fn route(resolver: Resolver, tls: Arc<ClientConfig>, uri: Uri) -> Result<Route, Failure> {
    let proxy = Matcher::from_env().intercept(&uri);
    let Some(proxy) = proxy.filter(|it| matches!(it.uri().scheme_str(), Some("http" | "https"))) else {
        return dial(resolver, uri).await.map(Route::Http);
    };
    let direct = HttpsConnector::from((service_fn(move |uri| dial(resolver, uri)), tls));
    let mut tunnel = Tunnel::new(proxy.uri().clone(), direct);
    if let Some(password) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(password.clone());
    }
    let opening: Pin<Box<dyn Future<Output = _> + Send>> = Box::pin(tunnel.oneshot(uri));
    opening.await.map_err(|_| Failure::Proxy)
}

/// Tries the addresses side by side. The connector of hyper-util divides its time limit among them, which
/// leaves too little on a slow line.
async fn dial(resolver: Resolver, uri: Uri) -> Result<TokioIo<TcpStream>, Failure> {
    let host = uri.host().ok_or(Failure::Address)?.trim_matches(['[', ']']).to_owned();
    let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("http") { 80 } else { 443 });
    let addrs = resolver(host, port).await.map_err(|_| Failure::UnknownHost)?;
    let attempt = async |(addr, rank)| {
        sleep(NEXT_ADDRESS_AFTER * rank).await;
        TcpStream::connect(addr).await.and_then(|stream| stream.set_nodelay(true).map(|()| stream))
    };
    let mut attempts = JoinSet::from_iter(addrs.into_iter().zip(0..16).map(attempt));
    while let Some(ended) = attempts.join_next().await {
        if let Ok(Ok(stream)) = ended {
            return Ok(TokioIo::new(stream));
        }
    }
    Err(Failure::Unreachable)
}

fn cause(error: &(dyn Error + 'static)) -> Failure {
    match source_of(error) {
        Some(rustls::Error::InvalidCertificate(_)) => Failure::Certificate,
        Some(_) => Failure::Tls,
        None => source_of(error).copied().unwrap_or(Failure::Cut),
    }
}
