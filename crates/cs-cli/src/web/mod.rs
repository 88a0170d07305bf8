//! `cosync web`: a page in the browser that shows the state of the node and sends commands to it.
//!
//! A process of its own serves the page. It asks the node over its socket, and ends with the node,
//! or after half an hour without a visitor. It listens on 127.0.0.1 only, so other machines cannot
//! reach it. Other users of this machine, and pages of other sites in the same browser, could reach
//! it. Three measures keep them out:
//!
//! - The address has a token that works once. The page exchanges it for a key, and sends the key
//!   with every request. It uses no cookie, since browsers send those to every port of 127.0.0.1.
//! - Requests with another `Host` or `Origin` are refused, and no other page can show this one in a
//!   frame.
//! - All text is escaped, and the only script that can run is `app.js`.

mod actions;
mod charts;
pub(crate) mod command;
mod decisions;
mod files;
mod health;
mod merging;
mod overview;
mod pages;
mod rates;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use cs_daemon::http;
use cs_proto::api::{self, Call, LastCopiesQuery, Problem, Reply, Request};
use cs_proto::build;
use subtle::ConstantTimeEq;
use tokio::net::TcpListener;
use tokio::time::Instant;

use crate::versions;
use crate::web::decisions::Differences;
use crate::web::rates::Rates;

/// The server ends after this time without a visitor.
const IDLE_LIMIT: Duration = Duration::from_secs(30 * 60);

/// How often the server checks whether the node still runs.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Longest body of a request in bytes.
const MAX_BODY: usize = 64 << 10;

/// The header in which the page sends its key.
const KEY: &str = "x-cosync-key";

/// Lets the page use only its script, its style sheet and this server.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const PAGE: &str = include_str!("index.html");
const SCRIPT: &str = include_str!("app.js");
const STYLE: &str = include_str!("style.css");
const ICON: &str = include_str!("icon.svg");

/// A server for the page.
pub(crate) struct Server {
    listener: TcpListener,
    shared: Arc<Shared>,
}

struct Shared {
    /// The node's socket.
    socket: PathBuf,
    /// `127.0.0.1:PORT`.
    host: String,
    /// The token in the address; `None` after it was used.
    token: Mutex<Option<String>>,
    key: String,
    visited_at: Mutex<Instant>,
    rates: Mutex<Rates>,
    differences: Mutex<Differences>,
    merges: Mutex<merging::Merges>,
    /// The spaces whose conflicts are being read.
    comparing: Mutex<BTreeSet<String>>,
}

impl Server {
    /// Listens on a free port. `random` returns secrets of 32 bytes.
    ///
    /// # Errors
    /// Errors of the system.
    pub(crate) async fn bind(socket: PathBuf, random: impl Fn() -> [u8; 32]) -> std::io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let secret = || data_encoding::HEXLOWER.encode(&random());
        let shared = Shared {
            socket,
            host: listener.local_addr()?.to_string(),
            token: Mutex::new(Some(secret())),
            key: secret(),
            visited_at: Mutex::new(Instant::now()),
            rates: Mutex::default(),
            differences: Mutex::default(),
            merges: Mutex::default(),
            comparing: Mutex::default(),
        };
        Ok(Self { listener, shared: Arc::new(shared) })
    }

    /// Returns the address to open. Browsers do not send the part after `#`.
    pub(crate) fn url(&self) -> String {
        let token = lock(&self.shared.token).clone().unwrap_or_default();
        format!("http://{}/#{token}", self.shared.host)
    }

    /// Serves the page until the node has ended, or there was no visitor for [`IDLE_LIMIT`].
    pub(crate) async fn run(self) -> std::io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let is_left_alone = async move {
            while lock(&shared.visited_at).elapsed() < IDLE_LIMIT && http::is_running(&shared.socket).await {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        let router = router(self.shared);
        axum::serve(self.listener, router).with_graceful_shutdown(is_left_alone).await
    }
}

fn router(shared: Arc<Shared>) -> Router {
    Router::new()
        .route("/", get(|shared, headers| file(shared, headers, "text/html; charset=utf-8", PAGE)))
        .route(
            "/app.js",
            get(|shared, headers| file(shared, headers, "text/javascript; charset=utf-8", SCRIPT)),
        )
        .route("/style.css", get(|shared, headers| file(shared, headers, "text/css; charset=utf-8", STYLE)))
        .route("/icon.svg", get(|shared, headers| file(shared, headers, "image/svg+xml", ICON)))
        .route("/session", post(session))
        .route("/view", post(view))
        .route("/do", post(carry_out))
        .fallback(async || refuse(StatusCode::NOT_FOUND, "There is nothing at this address."))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(shared)
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    /// Returns whether the request is for this server and comes from its own page.
    fn is_own(&self, headers: &HeaderMap) -> bool {
        let is_here = |value: &HeaderValue| value.as_bytes() == self.host.as_bytes();
        let origin = format!("http://{}", self.host);
        headers.get(header::HOST).is_some_and(is_here)
            && headers.get(header::ORIGIN).is_none_or(|value| value.as_bytes() == origin.as_bytes())
    }

    /// Returns whether the request has the key.
    fn has_key(&self, headers: &HeaderMap) -> bool {
        let shown = headers.get(KEY).map(HeaderValue::as_bytes).unwrap_or_default();
        self.is_own(headers) && bool::from(shown.ct_eq(self.key.as_bytes()))
    }

    async fn ask(&self, request: Request) -> Result<Reply, Problem> {
        http::ask(&self.socket, &request).await
    }

    /// Returns what a space may lose with a member, as a sentence.
    async fn last_copies(&self, space: &str, node: &str) -> Option<String> {
        let query = build!(LastCopiesQuery { space: Some(space.to_owned()), node: node.to_owned() });
        match http::call(&self.socket, &Call::LastCopies(query)).await {
            Ok(api::Response::LastCopies(last)) => last.warning,
            _ => None,
        }
    }
}

async fn file(
    State(shared): State<Arc<Shared>>,
    headers: HeaderMap,
    kind: &'static str,
    text: &'static str,
) -> Response {
    if !shared.is_own(&headers) {
        return refuse(StatusCode::FORBIDDEN, "This address is not the one that `cosync web` printed.");
    }
    answer(StatusCode::OK, kind, text.to_owned())
}

/// Exchanges the token of the address for the key, once.
async fn session(State(shared): State<Arc<Shared>>, headers: HeaderMap, token: String) -> Response {
    let mut expected = lock(&shared.token);
    let is_right =
        expected.as_ref().is_some_and(|expected| bool::from(expected.as_bytes().ct_eq(token.as_bytes())));
    if !shared.is_own(&headers) || !is_right {
        return refuse(StatusCode::FORBIDDEN, "This address works only once. Run `cosync web` again.");
    }
    *expected = None;
    *lock(&shared.visited_at) = Instant::now();
    answer(StatusCode::OK, "text/plain; charset=utf-8", shared.key.clone())
}

/// Returns a part of the page by its path.
async fn view(State(shared): State<Arc<Shared>>, headers: HeaderMap, path: String) -> Response {
    if !shared.has_key(&headers) {
        return no_key();
    }
    *lock(&shared.visited_at) = Instant::now();
    let page = pages::page(&path, &shared).await;
    answer(StatusCode::OK, "text/html; charset=utf-8", page.into_string())
}

/// Sends a request to the node, and returns the result.
async fn carry_out(State(shared): State<Arc<Shared>>, headers: HeaderMap, body: String) -> Response {
    if !shared.has_key(&headers) {
        return no_key();
    }
    *lock(&shared.visited_at) = Instant::now();
    let request = merging::request(&shared, &body).unwrap_or_else(|| actions::request(&body));
    let (status, outcome) = match request {
        Ok(request) => {
            let is_for_keeper = matches!(request, Request::InviteKeeper { .. });
            match shared.ask(request).await {
                Ok(Reply::Invited(invited)) => {
                    let device = shared.ask(Request::ThisDevice).await;
                    let is_found = !matches!(device, Ok(Reply::ThisDevice { is_found_by_code: false, .. }));
                    (StatusCode::OK, actions::invitation(&invited, is_for_keeper, is_found))
                }
                Ok(Reply::Content(content)) => match versions::bytes(&content) {
                    // With this type and `nosniff`, no browser shows a user's file as a page.
                    Ok(bytes) => return answer(StatusCode::OK, "application/octet-stream", bytes),
                    Err(problem) => (StatusCode::CONFLICT, actions::problem(&problem)),
                },
                Ok(reply) => (StatusCode::OK, actions::outcome(&reply)),
                Err(problem) => (StatusCode::CONFLICT, actions::problem(&problem)),
            }
        }
        Err(problem) => (StatusCode::BAD_REQUEST, actions::problem(&problem)),
    };
    answer(status, "text/html; charset=utf-8", outcome.into_string())
}

fn no_key() -> Response {
    refuse(StatusCode::FORBIDDEN, "This page is no longer signed in. Run `cosync web` again.")
}

fn refuse(status: StatusCode, why: &str) -> Response {
    answer(status, "text/plain; charset=utf-8", why.to_owned())
}

fn answer(status: StatusCode, kind: &'static str, body: impl IntoResponse) -> Response {
    let headers: [(HeaderName, &'static str); 6] = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    (status, headers, body).into_response()
}

#[cfg(test)]
mod tests;
