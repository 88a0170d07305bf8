use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use cs_objects::{Client, Credentials, Failure, Place, Reply};

use crate::{names, put, run};

/// Starts a server that gives these answers. Also returns the head of each request.
pub(crate) fn server(answers: Vec<String>) -> (Client, Receiver<String>) {
    let mut answers = answers.into_iter();
    let (place, asked) = serve(move |_| answers.next());
    (Client::new(&place).unwrap(), asked)
}

/// Starts a server that answers the head of each request, until `reply` returns `None`.
pub(crate) fn serve(
    mut reply: impl FnMut(&str) -> Option<String> + Send + 'static,
) -> (Place, Receiver<String>) {
    let (listener, (sender, asked)) = (TcpListener::bind("127.0.0.1:0").unwrap(), channel());
    let mut place = Place::new("s3://bucket/a&b");
    place.endpoint = Some(format!("http://{}", listener.local_addr().unwrap()));
    place.credentials = Some(Credentials::new("key", "hunter2"));
    assert_eq!(Client::new(&place).err(), Some(Failure::PlainHttp));
    assert!(!format!("{place:?}").contains("hunter2"));
    place.plain_http = true;
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head = read_request(&mut stream);
            let Some(answer) = reply(&head) else { return };
            let _ = sender.send(head);
            stream.write_all(answer.as_bytes()).unwrap();
        }
    });
    (place, asked)
}

pub(crate) fn read_request(stream: impl Read) -> String {
    let mut stream = BufReader::new(stream);
    let head = Vec::from_iter((&mut stream).lines().map_while(Result::ok).take_while(|it| !it.is_empty()));
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
    head.join("\n")
}

pub(crate) fn answer(status: u16, header: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status} X\r\nconnection: close\r\n{header}\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

pub(crate) fn error(status: u16, code: &str, text: &str) -> String {
    answer(status, "a: b", &format!("<Error><Code>{code}</Code><Message>{text}</Message></Error>"))
}

fn page(name: &str, next: &str) -> String {
    let row = format!("<Contents><Key>a&amp;b/top/{name}</Key><Size>1</Size></Contents>");
    let rest = format!("<IsTruncated>{}</IsTruncated>", !next.is_empty());
    let token = format!("<NextContinuationToken>{next}</NextContinuationToken>");
    answer(200, "a: b", &format!("<ListBucketResult>{row}{rest}{token}</ListBucketResult>"))
}

#[tokio::test]
async fn throttling_a_server_error_and_a_cut_are_tried_again() {
    for first in
        [error(503, "SlowDown", ""), error(429, "", ""), error(500, "InternalError", ""), String::new()]
    {
        let (client, _) = server(vec![first, answer(200, "etag: x", "")]);
        assert_eq!(run(&client, put("top/a")).await, Ok(Reply::Done));
    }
}

#[tokio::test]
async fn the_clock_and_the_region_of_the_server_are_taken() {
    let late = answer(403, "date: Tue, 01 Jan 2002 12:00:00 GMT", "");
    let moved = answer(400, "x-amz-bucket-region: eu-west-3", "");
    let (client, asked) = server(vec![late, moved, answer(200, "etag: x", "")]);
    assert_eq!(run(&client, put("top/a")).await, Ok(Reply::Done));
    assert!(asked.try_iter().last().unwrap().contains("key%2F20020101%2Feu-west-3"));
}

#[tokio::test]
async fn each_refusal_names_its_cause() {
    for (answer, cause) in [
        (error(403, "SignatureDoesNotMatch", ""), Failure::Credentials),
        (error(403, "AccessDenied", "Access Denied"), Failure::Denied),
        (error(403, "AccessDenied", "Request has expired"), Failure::Clock),
        (error(403, "AccessDenied", "Cannot upload files, storage cap exceeded."), Failure::Full),
        (error(301, "PermanentRedirect", ""), Failure::Region),
        (error(404, "NoSuchBucket", ""), Failure::NoBucket),
        (answer(200, "a: b", "<html>Sign in</html>"), Failure::Malformed),
    ] {
        assert_eq!(run(&server(vec![answer]).0, put("top/a")).await, Err(cause));
    }
}

#[tokio::test]
async fn a_list_is_whole_or_fails() {
    let (client, asked) = server(vec![page("a", "x/y"), page("b", "")]);
    assert_eq!(names(&client, "top/").await.unwrap(), ["top/a", "top/b"]);
    assert!(asked.try_iter().last().unwrap().contains("continuation-token=x%2Fy"));
    for second in
        [page("a", "x"), answer(200, "a: b", "<ListBucketResult>"), answer(200, "a: b", "<html></html>")]
    {
        assert_eq!(names(&server(vec![page("a", "x"), second]).0, "top/").await, Err(Failure::Malformed));
    }
}
