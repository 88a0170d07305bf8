//! Requests of the page itself, and of other sites.

use super::*;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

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

async fn server() -> (String, String) {
    let server = Server::bind("/nonexistent/api.sock".into(), || [7; 32]).await.unwrap();
    let url = server.url();
    // Without `run`, since no node is running, and the page would end at once.
    tokio::spawn(axum::serve(server.listener, router(server.shared)).into_future());
    let (host, token) = url.strip_prefix("http://").unwrap().split_once("/#").unwrap();
    (host.to_owned(), token.to_owned())
}

#[tokio::test]
async fn the_token_works_once_and_gives_the_key() {
    let (host, token) = server().await;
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

#[tokio::test(start_paused = true)]
async fn the_server_ends_after_half_an_hour_without_a_visitor() {
    let dir = tempfile::tempdir().unwrap();
    let node = tokio::net::UnixListener::bind(dir.path().join("api.sock")).unwrap();
    tokio::spawn(async move { while node.accept().await.is_ok() {} });
    let begun = Instant::now();
    Server::bind(dir.path().join("api.sock"), || [7; 32]).await.unwrap().run().await.unwrap();
    assert_eq!(begun.elapsed().as_secs() / 60, 30, "minutes on the clock of the test");
}

#[tokio::test]
async fn other_sites_and_names_get_nothing() {
    let (host, token) = server().await;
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
