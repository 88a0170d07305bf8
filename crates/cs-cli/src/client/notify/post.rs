//! Posts a notification as [ntfy](https://docs.ntfy.sh/publish/) takes it: the text is the body, and the
//! title is a header.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64;
use hyper::{Request, Uri, header};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

/// After this time, the next address of a host is tried.
const CONNECT_LIMIT: Duration = Duration::from_secs(8);

pub(super) async fn send(url: &Uri, title: &str, text: &str) -> io::Result<()> {
    let request = request(url, title, text).map_err(io::Error::other)?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    if url.scheme_str() == Some("http") {
        return exchange(connect(host, url.port_u16().unwrap_or(80)).await?, request).await;
    }
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let tls = tokio::task::spawn_blocking(tls).await?;
    exchange(tls.connect(name, connect(host, url.port_u16().unwrap_or(443)).await?).await?, request).await
}

fn request(url: &Uri, title: &str, text: &str) -> hyper::http::Result<Request<String>> {
    let site = url.authority().map_or("", |it| it.as_str());
    let (user, host) = site.rsplit_once('@').unwrap_or(("", site));
    // RFC 2047.
    let title = match title.is_ascii() && !title.contains("=?") {
        true => title.to_owned(),
        false => format!("=?UTF-8?B?{}?=", BASE64.encode(title.as_bytes())),
    };
    let mut request = Request::post(url.path_and_query().map(ToString::to_string).unwrap_or_default())
        .header(header::HOST, host)
        .header(header::USER_AGENT, "cosync")
        .header(header::CONTENT_TYPE, "text/plain; charset=utf-8")
        .header("title", title);
    if !user.is_empty() {
        let user = BASE64.encode(&Vec::from_iter(percent_decode_str(user)));
        request = request.header(header::AUTHORIZATION, format!("Basic {user}"));
    }
    request.body(text.to_owned())
}

async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut last = Err(io::Error::other("the host has no address"));
    for address in cs_transport::net::look_up(host, port).await? {
        let connected = timeout(CONNECT_LIMIT, TcpStream::connect(address)).await;
        last = connected.unwrap_or_else(|late| Err(late.into()));
        if last.is_ok() {
            break;
        }
    }
    last
}

/// Trusts the authorities of the system.
#[expect(deprecated, reason = "ring knows no post-quantum keys, and is the only provider in this program")]
fn tls() -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let config = ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring has ciphers for every version");
    Arc::new(config.with_root_certificates(roots).with_no_client_auth()).into()
}

async fn exchange(stream: impl AsyncRead + AsyncWrite + Unpin, request: Request<String>) -> io::Result<()> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    // An error of the connection also fails the request.
    let running = async {
        let _ = connection.await;
        std::future::pending().await
    };
    let response = tokio::select! {
        response = sender.send_request(request) => response,
        never = running => never,
    };
    match response.map_err(io::Error::other)?.status() {
        status if status.is_success() => Ok(()),
        status => Err(io::Error::other(format!("the server answered {status}"))),
    }
}
