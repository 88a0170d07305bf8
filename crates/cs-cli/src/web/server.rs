//! The routes of HTTP. Without a sign-in, only the fixed files of `assets` are served.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use cs_proto::api::ProblemCode;

use crate::web::results::Outcome;
use crate::web::sign_ins::Visitor;
use crate::web::{Shared, actions, address, pages, sign_ins, uploads, widgets};

/// Longest body of a request in bytes.
const MAX_BODY: usize = 256 << 10;

/// The header in which the page sends its key. Browsers would send a cookie to every port of a host.
pub(super) const KEY: &str = "x-cosync-key";

/// The header with the ID of a job that has not ended.
const JOB: HeaderName = HeaderName::from_static("x-cosync-job");

/// Lets the page use only its script, its style sheet and this server.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The headers of every answer that does not set them itself.
const HEADERS: [(HeaderName, &str); 5] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::CACHE_CONTROL, "no-store"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The path, the type and the text of each fixed file.
const ASSETS: [(&str, &str, &str); 9] = [
    ("/", "text/html; charset=utf-8", include_str!("assets/index.html")),
    ("/app.js", SCRIPT, include_str!("assets/app.js")),
    ("/forms.js", SCRIPT, include_str!("assets/forms.js")),
    ("/server.js", SCRIPT, include_str!("assets/server.js")),
    ("/thumbnails.js", SCRIPT, include_str!("assets/thumbnails.js")),
    ("/update.js", SCRIPT, include_str!("assets/update.js")),
    ("/uploads.js", SCRIPT, include_str!("assets/uploads.js")),
    ("/style.css", "text/css; charset=utf-8", include_str!("assets/style.css")),
    ("/icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
];

type Node = State<Arc<Shared>>;
type SignedIn = Extension<Visitor>;

pub(super) fn router(shared: Arc<Shared>) -> Router {
    let assets = ASSETS.into_iter().fold(Router::new(), |router, (path, kind, text)| {
        router.route(path, get(move || async move { ([(header::CONTENT_TYPE, kind)], text) }))
    });
    // A new route goes here. It then needs a sign-in, and is closed to phones until `scope` lists it.
    Router::new()
        .route("/view", post(view))
        .route("/do", post(carry_out))
        .route("/upload", post(upload))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&shared), admit))
        // Each of these has a secret of its own.
        .route("/session", post(session))
        .route("/file/{link}", get(file))
        .merge(assets)
        .fallback(async || (StatusCode::NOT_FOUND, "There is nothing at this address."))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .layer(middleware::from_fn_with_state(Arc::clone(&shared), guard))
        .with_state(shared)
}

/// Refuses requests of other sites, and adds [`HEADERS`].
async fn guard(State(shared): Node, request: Request, next: Next) -> Response {
    const FOREIGN: &str = "The web interface does not answer under this name. `cosync web --listen PORT --host NAME` allows one.";
    let mut response = match address::allows(&shared.address, request.headers()) {
        true => next.run(request).await,
        false => (StatusCode::FORBIDDEN, FOREIGN).into_response(),
    };
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Lets a request pass if its sign-in allows the route, and adds the [`Visitor`] to it.
async fn admit(State(shared): Node, mut request: Request, next: Next) -> Response {
    let Some(visitor) = signed_in(&shared, request.headers()) else {
        return (StatusCode::FORBIDDEN, "This browser is not signed in.").into_response();
    };
    if let Err(problem) = visitor.scope.check_route(request.uri().path()) {
        return (StatusCode::FORBIDDEN, problem.message).into_response();
    }
    request.extensions_mut().insert(visitor);
    next.run(request).await
}

/// Exchanges the token of a link for a key. A browser keeps one that allows as much.
async fn session(State(shared): Node, headers: HeaderMap, token: String) -> Response {
    let Some(scope) = shared.sign_ins.take_token(&token) else {
        return (StatusCode::FORBIDDEN, "This link was used already, or is older than an hour.")
            .into_response();
    };
    if signed_in(&shared, &headers).is_some_and(|it| it.scope >= scope) {
        return text(&headers, KEY).to_owned().into_response();
    }
    match shared.sign_ins.new_key(scope, &sign_ins::browser(text(&headers, "user-agent"))) {
        Ok(key) => key.into_response(),
        Err(error) => (StatusCode::INSUFFICIENT_STORAGE, format!("The sign-in cannot be stored: {error}."))
            .into_response(),
    }
}

/// Returns a page by its path.
async fn view(State(shared): Node, Extension(sign_in): SignedIn, path: String) -> Response {
    Html(pages::page(&shared, &path, &sign_in).await.into_string()).into_response()
}

/// Does what a form asks for. With `Prefer: respond-async` (RFC 7240), long work is answered early.
async fn carry_out(
    State(shared): Node,
    Extension(sign_in): SignedIn,
    headers: HeaderMap,
    body: String,
) -> Response {
    let is_async = text(&headers, "prefer").contains("respond-async");
    let (status, markup) = match actions::carry_out(&shared, &sign_in, &body, is_async).await {
        Ok(Outcome::Done(markup)) => (StatusCode::OK, markup),
        Ok(Outcome::Failed(markup)) => (StatusCode::CONFLICT, markup),
        Ok(Outcome::Open { job, markup }) => {
            return (StatusCode::ACCEPTED, [(JOB, job)], Html(markup.into_string())).into_response();
        }
        // With this type and `nosniff`, no browser shows a user's file as a page.
        Ok(Outcome::Bytes(bytes)) => {
            return ([(header::CONTENT_TYPE, "application/octet-stream")], bytes).into_response();
        }
        Err(problem) if problem.code == ProblemCode::Usage => {
            (StatusCode::BAD_REQUEST, widgets::problem(&problem))
        }
        Err(problem) => (StatusCode::CONFLICT, widgets::problem(&problem)),
    };
    (status, Html(markup.into_string())).into_response()
}

/// Takes a piece of a file. The script sends it again after a status above 501.
async fn upload(
    State(shared): Node,
    Extension(sign_in): SignedIn,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let Ok(bytes) = to_bytes(body, uploads::PIECE_BYTES).await else {
        return (StatusCode::PAYLOAD_TOO_LARGE, "A piece has at most 1 MiB.").into_response();
    };
    match uploads::take(&shared, &sign_in, text(&headers, uploads::PIECE), bytes.into()).await {
        Ok(uploaded) => Json(uploaded).into_response(),
        Err(problem) if problem.code == ProblemCode::NotRunning => {
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        }
        Err(problem) => {
            (StatusCode::CONFLICT, Html(widgets::problem(&problem).into_string())).into_response()
        }
    }
}

/// Sends the content that a signed-in page has just asked for.
async fn file(State(shared): Node, Path(link): Path<String>) -> Response {
    let gone = || {
        (StatusCode::FORBIDDEN, "This link works only once. Go back to the web interface.").into_response()
    };
    shared.downloads.take(&link, &shared.sign_ins).unwrap_or_else(gone)
}

fn signed_in(shared: &Shared, headers: &HeaderMap) -> Option<Visitor> {
    shared.sign_ins.check(text(headers, KEY)).inspect(|_| shared.note_visit())
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
