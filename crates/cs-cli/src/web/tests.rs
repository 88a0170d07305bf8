//! Requests of the page itself, and of other sites.

use super::scope::Scope;
use super::server::KEY;
use super::*;
use axum::http::{HeaderMap, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

struct Sent {
    status: StatusCode,
    headers: HeaderMap,
    body: String,
}

async fn send(host: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Sent {
    let stream = TcpStream::connect(host).await.expect("it listens");
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let mut request = hyper::Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(Full::new(bytes::Bytes::from(body.to_owned()))).unwrap();
    let response = sender.send_request(request).await.unwrap();
    let (status, headers) = (response.status(), response.headers().clone());
    let body = response.into_body().collect().await.unwrap().to_bytes();
    Sent { status, headers, body: String::from_utf8_lossy(&body).into_owned() }
}

/// Serves the page of a state directory without a node. Returns its address and a token.
async fn server(scope: Scope) -> (tempfile::TempDir, String, String) {
    let dir = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let bound = listener.local_addr().unwrap();
    let shared = Shared::new(Home::find(Some(dir.path().into())).unwrap(), Address::default(), bound);
    let (token, host) = (shared.sign_ins.new_token(scope).unwrap(), bound.to_string());
    tokio::spawn(axum::serve(listener, server::router(shared.into())).into_future());
    (dir, host, token)
}

#[tokio::test]
async fn the_token_works_once_and_gives_the_key() {
    let (_dir, host, token) = server(Scope::Everything).await;
    let own = [("host", host.as_str())];
    assert_eq!(send(&host, "POST", "/view", &own, "/").await.status, StatusCode::FORBIDDEN);
    assert_eq!(send(&host, "POST", "/session", &own, "wrong").await.status, StatusCode::FORBIDDEN);
    let session = send(&host, "POST", "/session", &own, &token).await;
    assert_eq!(session.status, StatusCode::OK);
    assert_eq!(send(&host, "POST", "/session", &own, &token).await.status, StatusCode::FORBIDDEN);
    let with_key = [("host", host.as_str()), (KEY, session.body.as_str())];
    let page = send(&host, "POST", "/view", &with_key, "/").await;
    assert_eq!(page.status, StatusCode::OK);
    assert!(page.body.contains("cosync is not running"), "{}", page.body);
}

#[tokio::test]
async fn nothing_is_done_without_a_key_or_outside_the_commands_of_the_page() {
    let (dir, host, token) = server(Scope::Everything).await;
    let own = [("host", host.as_str())];
    let setting = r#"{"request":"settings","was":{"node.lan":true}}"#;
    assert_eq!(send(&host, "POST", "/do", &own, setting).await.status, StatusCode::FORBIDDEN);
    assert_eq!(send(&host, "GET", "/file/0", &own, "").await.status, StatusCode::FORBIDDEN);
    assert_eq!(send(&host, "POST", "/upload", &own, "x").await.status, StatusCode::FORBIDDEN);
    assert!(!dir.path().join("config.toml").exists());
    let key = send(&host, "POST", "/session", &own, &token).await.body;
    let with_key = [("host", host.as_str()), (KEY, key.as_str())];
    for wrong in ["nonsense", "{}", r#"{"request":"command","words":"id"}"#, r#"{"request":"command"}"#] {
        assert_eq!(
            send(&host, "POST", "/do", &with_key, wrong).await.status,
            StatusCode::BAD_REQUEST,
            "{wrong}"
        );
    }
    assert_eq!(send(&host, "POST", "/do", &with_key, setting).await.status, StatusCode::OK);
    assert!(!crate::text::config::Config::read(&dir.path().join("config.toml")).unwrap().lan);
}

#[tokio::test]
async fn other_sites_and_names_get_nothing() {
    let (_dir, host, token) = server(Scope::Everything).await;
    for headers in [
        vec![("host", "evil.example")],
        vec![("host", host.as_str()), ("origin", "http://evil.example")],
        vec![("host", host.as_str()), ("origin", "null")],
    ] {
        assert_eq!(send(&host, "POST", "/session", &headers, &token).await.status, StatusCode::FORBIDDEN);
        assert_eq!(send(&host, "GET", "/", &headers, "").await.status, StatusCode::FORBIDDEN);
    }
    let page = send(&host, "GET", "/", &[("host", host.as_str())], "").await;
    let policy = page.headers.get(header::CONTENT_SECURITY_POLICY).unwrap().to_str().unwrap();
    assert!(policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"));
    assert_eq!(page.headers.get(header::CACHE_CONTROL).unwrap(), "no-store");
}

/// Returns the names in the arms of each `match` in a source, so that a new page or request is tried too.
fn arms(source: &str) -> impl Iterator<Item = &str> {
    let lines = source.lines().filter(|line| line.contains(" => "));
    lines.filter_map(|line| line.trim().strip_prefix('"')?.split('"').next())
}

/// NODE-111, NODE-163.
#[tokio::test]
async fn a_phone_gets_only_files() {
    let (dir, host, token) = server(Scope::Files).await;
    let key = send(&host, "POST", "/session", &[("host", &host)], &token).await.body;
    let piece = "/files/id/app/.git/config?size=1&modified=1&offset=0";
    let headers = [("host", host.as_str()), (KEY, key.as_str()), (uploads::PIECE, piece)];
    let is_open = async |route, body: &str| {
        !send(&host, "POST", route, &headers, body).await.body.contains("This browser")
    };

    let routes =
        include_str!("server.rs").split(".route(\"").skip(1).filter_map(|rest| rest.split('"').next());
    let mut reached = Vec::new();
    for route in routes {
        let path = route.replace("{link}", "0");
        for method in ["GET", "POST", "PUT", "DELETE"] {
            let stranger = send(&host, method, &path, &headers[..1], "").await.status;
            assert!(stranger.is_client_error(), "{method} {route}: {stranger}");
            let status = send(&host, method, &path, &headers, "").await.status;
            let is_closed = [StatusCode::FORBIDDEN, StatusCode::METHOD_NOT_ALLOWED].contains(&status);
            reached.extend((!is_closed).then(|| format!("{method} {route}")));
        }
    }
    assert_eq!(reached, ["POST /view", "POST /do", "POST /upload"]);

    let named = [
        pages::autostart::REQUEST,
        pages::invitations::REQUEST,
        pages::merging::REQUEST,
        pages::merging::PREVIEW,
    ];
    let mut open = Vec::new();
    for page in arms(include_str!("pages/mod.rs")) {
        open.extend(is_open("/view", &format!("/{page}")).await.then_some(page));
    }
    for request in arms(include_str!("actions.rs")).chain(["invite", "status", "delete"]).chain(named) {
        open.extend(is_open("/do", &form::Form::new(request).to_string()).await.then_some(request));
    }
    open.dedup();
    let requests = ["job", "download", "preview", "zip", "new-directory", "rename-path", "delete-path"];
    assert_eq!(open, [&["", "files", "deleted", "versions", "changes"][..], &requests].concat());
    for request in ["rename-path", "delete-path"] {
        let hidden = form::Form::new(request).with("path", "app/.git/config").with("name", "a");
        assert!(!is_open("/do", &hidden.to_string()).await, "{request}");
    }

    let restore = form::Form::in_space("id", "restore").with("1", "a");
    assert!(is_open("/do", &restore.to_string()).await);
    for (field, value) in [
        ("--to", "b"),
        ("flag", "--to=b"),
        ("words", "restore --to b"),
        ("words", "invite"),
        ("1", ".cosyncignore"),
    ] {
        assert!(!is_open("/do", &restore.clone().with(field, value).to_string()).await, "{value}");
    }
    assert!(!is_open("/upload", "x").await);
    assert!(!dir.path().join("config.toml").exists());
}
