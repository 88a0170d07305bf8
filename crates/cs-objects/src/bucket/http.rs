//! One exchange of HTTP, with its time limits, over connections that are used again.

use std::convert::Infallible;
use std::net::ToSocketAddrs;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Body, Bytes, Frame, SizeHint};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep, sleep_until, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use crate::client::aside;
use crate::{Failure, Pace};

/// The longest silence of a server. An upload gets three times as much, since the system buffers it.
const SILENCE_LIMIT: Duration = Duration::from_secs(20);

/// The longest time of one answer, so that a server cannot send it byte by byte for ever.
const ANSWER_LIMIT: Duration = Duration::from_secs(60 * 60);

/// Routers forget idle connections in silence, so an older one is not used again.
const IDLE_LIMIT: Duration = Duration::from_secs(15);

/// The head start of each address of a host before the next one (RFC 8305).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// The bytes of an upload that are sent at a time.
const SLICE: usize = 64 << 10;

static TLS: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    #[allow(
        deprecated,
        reason = "ring has no post-quantum key exchange, and the workspace has no other library"
    )]
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("ring has ciphers for every version");
    Arc::new(builder.with_root_certificates(roots).with_no_client_auth())
});

/// The idle connections, each with its host and the time of its last use.
#[derive(Debug, Default)]
pub(super) struct Connections(Mutex<Vec<(Connection, String, Instant)>>);

#[derive(Debug)]
struct Connection {
    sender: SendRequest<Upload>,
    /// Closes the socket when it is dropped.
    _task: JoinSet<()>,
}

impl Connections {
    /// Sends a request with an absolute URI, and reads an answer of at most `most` bytes.
    pub(super) async fn exchange(
        &self,
        mut request: Request<Bytes>,
        most: u64,
        pace: &Pace,
    ) -> Result<Response<Vec<u8>>, Failure> {
        let uri = request.uri().clone();
        let host = uri.authority().ok_or(Failure::Address)?.to_string();
        *request.uri_mut() = uri.path_and_query().cloned().ok_or(Failure::Address)?.into();
        request.headers_mut().insert("host", host.parse().map_err(|_| Failure::Address)?);
        let mut connection = match self.take_idle(&host) {
            Some(idle) => idle,
            None => timeout(SILENCE_LIMIT, connect(&uri)).await.map_err(|_| Failure::TimedOut)??,
        };
        let (head, body) = send(&mut connection.sender, request, pace).await?.into_parts();
        let body =
            timeout(ANSWER_LIMIT, receive(body, most, pace)).await.map_err(|_| Failure::TimedOut)??;
        if head.status.is_success() {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).push((connection, host, Instant::now()));
        }
        Ok(Response::from_parts(head, body))
    }

    fn take_idle(&self, host: &str) -> Option<Connection> {
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|(it, to, used_at)| {
            to == host && used_at.elapsed() < IDLE_LIMIT && !it.sender.is_closed()
        });
        idle.pop().map(|(connection, ..)| connection)
    }
}

async fn connect(uri: &Uri) -> Result<Connection, Failure> {
    let is_plain = uri.scheme_str() == Some("http");
    let host = uri.host().ok_or(Failure::Address)?.trim_matches(['[', ']']).to_owned();
    let stream = dial(host.clone(), uri.port_u16().unwrap_or(if is_plain { 80 } else { 443 })).await?;
    if is_plain {
        return shake_hands(stream).await;
    }
    let name = ServerName::try_from(host).map_err(|_| Failure::Address)?;
    let secured = TlsConnector::from(aside(|| TLS.clone()).await?).connect(name, stream).await;
    let cause = |error: std::io::Error| match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(_)) => Failure::Certificate,
        Some(_) => Failure::Tls,
        None => Failure::Cut,
    };
    shake_hands(secured.map_err(cause)?).await
}

async fn dial(host: String, port: u16) -> Result<TcpStream, Failure> {
    let addrs = aside(move || (host, port).to_socket_addrs()).await?.map_err(|_| Failure::UnknownHost)?;
    let attempt = async |(addr, rank)| {
        sleep(NEXT_ADDRESS_AFTER * rank).await;
        TcpStream::connect(addr).await.and_then(|stream| stream.set_nodelay(true).map(|()| stream))
    };
    let mut attempts = JoinSet::from_iter(addrs.zip(0..16).map(attempt));
    while let Some(ended) = attempts.join_next().await {
        if let Ok(Ok(stream)) = ended {
            return Ok(stream);
        }
    }
    Err(Failure::Unreachable)
}

async fn shake_hands(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<Connection, Failure> {
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(|_| Failure::Cut)?;
    Ok(Connection { sender, _task: JoinSet::from_iter([async { drop(connection.await) }]) })
}

async fn send(
    sender: &mut SendRequest<Upload>,
    request: Request<Bytes>,
    pace: &Pace,
) -> Result<Response<hyper::body::Incoming>, Failure> {
    let limit = if request.body().len() > SLICE { 3 * SILENCE_LIMIT } else { SILENCE_LIMIT };
    let has_moved = Arc::new(AtomicBool::new(false));
    let request =
        request.map(|rest| Upload { rest, pace: pace.clone(), pause: None, has_moved: has_moved.clone() });
    let mut answer = pin!(async {
        sender.ready().await?;
        sender.send_request(request).await
    });
    let mut moved_at = Instant::now();
    while moved_at.elapsed() < limit {
        if let Ok(answer) = timeout(Duration::from_secs(1), &mut answer).await {
            return answer.map_err(|error| if error.is_parse() { Failure::Malformed } else { Failure::Cut });
        }
        if has_moved.swap(false, Ordering::Relaxed) {
            moved_at = Instant::now();
        }
    }
    Err(Failure::TimedOut)
}

async fn receive(mut body: hyper::body::Incoming, most: u64, pace: &Pace) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::with_capacity(body.size_hint().lower().min(most).min(32 << 20) as usize);
    while let Some(frame) = timeout(SILENCE_LIMIT, body.frame()).await.map_err(|_| Failure::TimedOut)? {
        let data = frame.map_err(|_| Failure::Cut)?.into_data().unwrap_or_default();
        if (bytes.len() + data.len()) as u64 > most {
            return Err(Failure::Malformed);
        }
        bytes.extend_from_slice(&data);
        if let Some(at) = pace.take(data.len()) {
            sleep_until(at).await;
        }
    }
    Ok(bytes)
}

/// The body of a request, which keeps to a rate and reports its progress.
#[derive(Debug)]
struct Upload {
    rest: Bytes,
    pace: Pace,
    pause: Option<Pin<Box<Sleep>>>,
    has_moved: Arc<AtomicBool>,
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
        }
        let length = self.rest.len().min(SLICE);
        self.pause = self.pace.take(length).map(|at| Box::pin(sleep_until(at)));
        self.has_moved.store(true, Ordering::Relaxed);
        Poll::Ready((length > 0).then(|| Ok(Frame::data(self.rest.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}
