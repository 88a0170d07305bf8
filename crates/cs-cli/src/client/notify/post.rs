//! Posts a notification as [ntfy](https://docs.ntfy.sh/publish/) takes it: the text is the body, and the
//! title is a header.

use std::io;

use bytes::Bytes;
use cs_objects::{Failure, send_http};
use cs_transport::net::look_up;
use data_encoding::BASE64;
use hyper::{Request, Uri, header};
use percent_encoding::percent_decode_str;

pub(super) async fn send(url: &Uri, title: &str, text: &str) -> io::Result<()> {
    let request = request(url, title, text).map_err(io::Error::other)?;
    match send_http(request, |host, port| Box::pin(async move { look_up(&host, port).await })).await {
        Ok(status) if status.is_success() => Ok(()),
        Ok(status) => Err(io::Error::other(format!("the server answered {status}"))),
        Err(Failure::Malformed) => Err(io::Error::other("the server does not speak HTTP")),
        Err(failure) => Err(io::Error::other(failure)),
    }
}

fn request(url: &Uri, title: &str, text: &str) -> hyper::http::Result<Request<Bytes>> {
    let site = url.authority().map_or("", |it| it.as_str());
    let (user, host) = site.rsplit_once('@').unwrap_or(("", site));
    // RFC 2047.
    let title = match title.is_ascii() && !title.contains("=?") {
        true => title.to_owned(),
        false => format!("=?UTF-8?B?{}?=", BASE64.encode(title.as_bytes())),
    };
    let path = url.path_and_query().map(ToString::to_string).unwrap_or_default();
    let mut request = Request::post(format!("{}://{host}{path}", url.scheme_str().unwrap_or("https")))
        .header(header::CONTENT_TYPE, "text/plain; charset=utf-8")
        .header("title", title);
    if !user.is_empty() {
        let user = BASE64.encode(&Vec::from_iter(percent_decode_str(user)));
        request = request.header(header::AUTHORIZATION, format!("Basic {user}"));
    }
    request.body(text.to_owned().into())
}
