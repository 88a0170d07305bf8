//! The local API: HTTP/1.1 and JSON on a Unix socket that only its owner can open. On Windows, a
//! named pipe takes the place of the socket.
//!
//! `POST /v1` takes a [`Request`] and returns a [`Reply`], or a [`Problem`] as
//! `application/problem+json`. `GET /metrics` returns metrics for Prometheus. `GET /events` sends
//! [`events`](crate::events) as they happen.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{self, Poll};
use std::time::Duration;

use axum::extract::rejection::BytesRejection;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::{Frame, Incoming};
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};

use crate::driver::Handle;
use crate::events::stream::{MEDIA_TYPE, Stream};
pub use crate::system::{Listener, listen, serve};
use crate::{metrics, system};
use cs_engine::rounded;
use cs_proto::api::{self, Call, Problem, ProblemCode, Reply, Request};

/// Largest request body in bytes that nodes of every version accept.
pub const MAX_BODY: usize = 1 << 20;

/// Largest request body in bytes that this version accepts. It is a little more than the largest
/// JSON document.
pub const BODY_LIMIT: usize = 17 << 20;

/// Does the work of [`serve`], whose signature names the listener of each system.
pub(crate) async fn serve_on(mut listener: Listener, node: Handle) {
    // All tasks end with this future.
    let mut tasks = JoinSet::new();
    let events = Stream::start(node.clone(), &mut tasks);
    let router = Router::new()
        .route("/v1", post(answer))
        .route("/metrics", get(metrics))
        .route("/events", get(follow))
        .layer(axum::extract::DefaultBodyLimit::max(BODY_LIMIT));
    let router = TowerToHyperService::new(router.with_state(()));
    let (mut open, large) = (Vec::new(), Arc::new(Semaphore::new(LARGE_AT_ONCE)));
    loop {
        while tasks.try_join_next().is_some() {}
        make_room(&mut open);
        let Ok(stream) = system::accept(&mut listener).await else {
            // The process has no free file descriptor.
            tokio::time::sleep(ACCEPT_RETRY).await;
            continue;
        };
        let caller = Caller {
            node: node.clone(),
            events: events.clone(),
            large: Arc::clone(&large),
            is_asked: Arc::default(),
            hang_up: Arc::default(),
        };
        let (is_asked, hang_up) = (Arc::clone(&caller.is_asked), Arc::clone(&caller.hang_up));
        let router = router.clone();
        let service = service_fn(move |mut request: hyper::Request<Incoming>| {
            request.extensions_mut().insert(caller.clone());
            router.call(request)
        });
        let connection =
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        // The connection ends with its client, or when a new one needs its place.
        let task = tasks.spawn(async move {
            tokio::select! {
                _ = connection => {}
                () = hang_up.notified() => {}
            }
        });
        open.push(Open { is_asked, task });
    }
}

/// The state that the requests on one connection share.
#[derive(Clone)]
struct Caller {
    node: Handle,
    events: Stream,
    /// The turns for large requests, which all connections share.
    large: Arc<Semaphore>,
    /// Whether a request waits for its answer.
    is_asked: Arc<AtomicBool>,
    /// Closes the connection.
    hang_up: Arc<Notify>,
}

/// Parsed JSON takes about ten times the memory of its text. So only a few requests with more than
/// this many bytes are parsed and handled at a time. The others wait as text.
const LARGE_BYTES: usize = 8 << 10;
const LARGE_AT_ONCE: usize = 2;

/// Most connections at a time. Each holds a file descriptor, and the folders need many.
const MAX_CONNECTIONS: usize = 64;

/// Delay after a connection that could not be accepted.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);

struct Open {
    is_asked: Arc<AtomicBool>,
    task: AbortHandle,
}

/// If there are too many connections, closes the oldest one without a request. Connections that
/// wait for an answer stay. Their number is bounded by the requests that clients send at the same
/// time.
fn make_room(open: &mut Vec<Open>) {
    open.retain(|connection| !connection.task.is_finished());
    let is_idle = |connection: &Open| !connection.is_asked.load(Ordering::Relaxed);
    if open.len() >= MAX_CONNECTIONS
        && let Some(oldest) = open.iter().position(is_idle)
    {
        open.remove(oldest).task.abort();
    }
}

async fn answer(
    Extension(Caller { node, large, is_asked, .. }): Extension<Caller>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    is_asked.store(true, Ordering::Relaxed);
    let is_large = body.as_ref().is_ok_and(|bytes| bytes.len() > LARGE_BYTES);
    let _turn = if is_large { large.acquire().await.ok() } else { None };
    let result = async {
        let body = body.map_err(|_| too_large())?;
        let call = aside_if(is_large, move || read_call(&body)).await?;
        node.call(call).await
    };
    let response = match result.await {
        Ok(answer) => {
            let length =
                if let api::Response::Text(it) = &answer { it.value.as_ref().map(String::len) } else { None };
            let is_large = length > Some(LARGE_BYTES);
            let body = aside_if(is_large, move || answer.to_json()).await;
            ([(header::CONTENT_TYPE, "application/json")], body).into_response()
        }
        Err(problem) => refusal(problem),
    };
    is_asked.store(false, Ordering::Relaxed);
    response
}

fn read_call(body: &[u8]) -> Result<Call, Problem> {
    let call = Call::from_json_with_text(body).map_err(|error| {
        Problem::new(
            ProblemCode::Usage,
            format!("Not a request: {error}."),
            "The requests are described in the documentation of `cs_node::api`.",
        )
    })?;
    let Some(number) = rounded(body) else { return Ok(call) };
    let what = format!("{number} is beyond 64 bits and would be rounded.");
    Err(Problem::new(ProblemCode::Usage, what, "Send it as a string."))
}

/// Runs work on large JSON on another thread, so that other requests need not wait for it.
async fn aside_if<T: Send + 'static>(is_large: bool, work: impl FnOnce() -> T + Send + 'static) -> T {
    if !is_large {
        return work();
    }
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is ending, and drops this task.
        Err(Err(_)) => std::future::pending().await,
    }
}

/// Returns metrics in the text format of Prometheus. A client that accepts
/// [OpenMetrics](https://prometheus.io/docs/specs/om/open_metrics_spec/) gets its version 1.
async fn metrics(
    Extension(Caller { node, is_asked, .. }): Extension<Caller>,
    headers: HeaderMap,
) -> Response {
    is_asked.store(true, Ordering::Relaxed);
    let response = metrics_of(&node, &headers).await;
    is_asked.store(false, Ordering::Relaxed);
    response
}

async fn metrics_of(node: &Handle, headers: &HeaderMap) -> Response {
    const OPEN: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    const CLASSIC: &str = "text/plain; version=0.0.4; charset=utf-8";
    let accepted = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok()).unwrap_or_default();
    match figures(node).await.map(|figures| metrics::text(&figures)) {
        Ok(text) if accepted.contains("openmetrics") => {
            ([(header::CONTENT_TYPE, OPEN)], text).into_response()
        }
        Ok(text) => ([(header::CONTENT_TYPE, CLASSIC)], metrics::classic(text)).into_response(),
        Err(problem) => refusal(problem),
    }
}

async fn figures(node: &Handle) -> Result<metrics::Figures, Problem> {
    let Reply::Status(status) = node.ask(Request::Status).await? else { return Err(strange()) };
    let Reply::Health(health) = node.ask(Request::Health).await? else { return Err(strange()) };
    let Reply::HealthOfAll { spaces } = node.ask(Request::HealthOfAll).await? else { return Err(strange()) };
    let Reply::Net(net) = node.ask(Request::Net).await? else { return Err(strange()) };
    let mut keepers = Vec::new();
    for space in &status.spaces {
        // A space may have been left meanwhile.
        let Ok(Reply::Members { members }) = node.ask(Request::Who { space: Some(space.id.clone()) }).await
        else {
            continue;
        };
        let held = members.into_iter().filter(|it| it.access == "relay").filter_map(|it| it.has);
        keepers.extend(held.map(|keeper| (space.id.clone(), keeper)));
    }
    Ok(metrics::Figures { status, keepers, health, totals: spaces, net: *net, relay: node.relay_counters() })
}

/// Serves `GET /metrics`, and nothing else, to everybody who connects. Runs until the task is
/// dropped. A connection has one request, and a new one may replace the oldest.
pub async fn serve_metrics(listener: TcpListener, node: Handle) {
    let router = Router::new()
        .route("/metrics", get(move |headers: HeaderMap| async move { metrics_of(&node, &headers).await }));
    let (service, mut open, mut tasks) = (TowerToHyperService::new(router), Vec::new(), JoinSet::new());
    loop {
        while tasks.try_join_next().is_some() {}
        make_room(&mut open);
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_RETRY).await;
            continue;
        };
        let mut http = hyper::server::conn::http1::Builder::new();
        let connection = http.keep_alive(false).serve_connection(TokioIo::new(stream), service.clone());
        open.push(Open { is_asked: Arc::default(), task: tasks.spawn(connection) });
    }
}

/// Sends events as they happen, until the client or the node ends.
async fn follow(Extension(caller): Extension<Caller>, headers: HeaderMap) -> Response {
    caller.is_asked.store(true, Ordering::Relaxed);
    let last = headers.get("last-event-id").map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned());
    match caller.events.follow(last.filter(|id| !id.is_empty()), caller.hang_up).await {
        Ok(messages) => {
            let headers = [
                (header::CONTENT_TYPE, MEDIA_TYPE),
                (header::CACHE_CONTROL, "no-store"),
                // `is_asked` stays set for this connection, so it must not be used for another
                // request.
                (header::CONNECTION, "close"),
            ];
            (headers, axum::body::Body::new(Messages(messages))).into_response()
        }
        Err(problem) => {
            caller.is_asked.store(false, Ordering::Relaxed);
            let mut response = refusal(problem);
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            response
        }
    }
}

/// The body of a stream of events.
struct Messages(mpsc::Receiver<Bytes>);

impl hyper::body::Body for Messages {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut task::Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        self.0.poll_recv(cx).map(|bytes| bytes.map(|bytes| Ok(Frame::data(bytes))))
    }
}

fn refusal(problem: Problem) -> Response {
    let mut response = (status_of(problem.code), Json(problem)).into_response();
    let kind = HeaderValue::from_static("application/problem+json");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

fn status_of(code: ProblemCode) -> StatusCode {
    match code {
        ProblemCode::Usage | ProblemCode::BadInvitation => StatusCode::BAD_REQUEST,
        ProblemCode::NotFound => StatusCode::NOT_FOUND,
        ProblemCode::Forbidden => StatusCode::FORBIDDEN,
        ProblemCode::NeedsDecision | ProblemCode::Folder => StatusCode::CONFLICT,
        ProblemCode::Unreachable => StatusCode::BAD_GATEWAY,
        ProblemCode::NotRunning => StatusCode::SERVICE_UNAVAILABLE,
        ProblemCode::Disk => StatusCode::INSUFFICIENT_STORAGE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Sends a request to the node that listens on a socket.
///
/// # Errors
/// The node's [`Problem`]; [`ProblemCode::NotRunning`] if no node listens.
pub async fn ask(socket: &Path, request: &Request) -> Result<Reply, Problem> {
    let body = serde_json::to_vec(request).map_err(|_| too_large())?;
    send(socket, body).await?.into_reply().ok_or_else(strange)
}

/// The same as [`ask`], also for the requests that [`Request`] does not have.
///
/// # Errors
/// As for [`ask`].
pub async fn call(socket: &Path, call: &Call) -> Result<api::Response, Problem> {
    send(socket, call.to_json()).await
}

async fn send(socket: &Path, body: Vec<u8>) -> Result<api::Response, Problem> {
    let stream = connect(socket).await?;
    if body.len() > BODY_LIMIT {
        return Err(too_large());
    }
    let (good, body) = exchange(stream, body).await.map_err(|_| ended())?;
    if good {
        api::Response::from_json(&body).map_err(|_| strange())
    } else {
        Err(serde_json::from_slice(&body).map_err(|_| strange())?)
    }
}

pub(crate) async fn connect(socket: &Path) -> Result<system::Stream, Problem> {
    system::connect(socket).await.map_err(|error| match error.kind() {
        io::ErrorKind::PermissionDenied => Problem::new(
            ProblemCode::Failed,
            format!("The socket {} belongs to another user.", socket.display()),
            "Run the command as the user who started cosync, or choose another state directory by `--home`.",
        ),
        _ => not_running(),
    })
}

/// Returns whether a node listens on a socket.
pub async fn is_running(socket: &Path) -> bool {
    system::connect(socket).await.is_ok()
}

/// Sends a request body. Returns whether the answer is a reply (not a problem), and its body.
async fn exchange(stream: system::Stream, body: Vec<u8>) -> Result<(bool, Bytes), hyper::Error> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // The connection ends with this future, so the node notices a client that gives up.
    let mut tasks = JoinSet::new();
    tasks.spawn(connection);
    let mut call = hyper::Request::new(Full::new(Bytes::from(body)));
    *call.method_mut() = hyper::Method::POST;
    *call.uri_mut() = hyper::Uri::from_static("/v1");
    call.headers_mut().insert(header::HOST, HeaderValue::from_static("cosync"));
    let response = sender.send_request(call).await?;
    let good = response.status().is_success();
    let body = response.into_body().collect().await?.to_bytes();
    Ok((good, body))
}

fn too_large() -> Problem {
    Problem::new(
        ProblemCode::Usage,
        format!(
            "The request is larger than {} MiB: a document has at most {} MiB.",
            BODY_LIMIT >> 20,
            api::MAX_DOCUMENT >> 20
        ),
        "Split the document into several, or keep it as a file in the folder.",
    )
}

pub(crate) fn ended() -> Problem {
    Problem::new(
        ProblemCode::NotRunning,
        "cosync ended before it answered.",
        "Start it again: `cosync up`. Its log says why it ended.",
    )
}

pub(crate) fn strange() -> Problem {
    Problem::new(
        ProblemCode::Failed,
        "This command does not understand the answer of the running cosync.",
        "They have different versions. Restart cosync: `cosync down`, then `cosync up`.",
    )
}

fn not_running() -> Problem {
    Problem::new(
        ProblemCode::NotRunning,
        "cosync is not running on this device.",
        "Start it: `cosync up`, or `cosync share DIR`. Another state directory is chosen by `--home`.",
    )
}
