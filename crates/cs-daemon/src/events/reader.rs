//! Reads the events of a running node from its socket, for `cosync watch`.

use std::path::Path;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue};
use hyper_util::rt::TokioIo;
use tokio::task::JoinHandle;

use crate::http::{connect, ended, strange};
use cs_proto::api::{Event, Problem};

/// Reads `GET /events`. If the connection is lost, [`Reader::open`] continues after the last event.
#[derive(Debug, Default)]
pub struct Reader {
    stream: Option<Stream>,
    /// The ID of the last message; empty before the first.
    last: String,
}

#[derive(Debug)]
struct Stream {
    body: Incoming,
    connection: JoinHandle<hyper::Result<()>>,
    /// Text that has arrived and was not read yet.
    text: Vec<u8>,
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Reader {
    /// Connects to the node that listens on this socket.
    ///
    /// # Errors
    /// The node's [`Problem`]; [`ProblemCode::NotRunning`](cs_proto::api::ProblemCode::NotRunning) if
    /// no node listens.
    pub async fn open(&mut self, socket: &Path) -> Result<(), Problem> {
        self.stream = None;
        let io = TokioIo::new(connect(socket).await?);
        let (mut sender, connection) = http1::handshake(io).await.map_err(|_| ended())?;
        let connection = tokio::spawn(connection);
        let mut call = hyper::Request::new(Empty::<Bytes>::new());
        *call.uri_mut() = hyper::Uri::from_static("/events");
        call.headers_mut().insert(HOST, HeaderValue::from_static("cosync"));
        if let Ok(last) = HeaderValue::from_str(&self.last) {
            call.headers_mut().insert("last-event-id", last);
        }
        let response = sender.send_request(call).await.map_err(|_| ended())?;
        if response.status() == StatusCode::OK {
            self.stream = Some(Stream { body: response.into_body(), connection, text: Vec::new() });
            return Ok(());
        }
        let problem = response.into_body().collect().await.map_err(|_| ended())?.to_bytes();
        connection.abort();
        // A node of an older version does not know this path, and its answer is not a `Problem`.
        Err(serde_json::from_slice(&problem).unwrap_or_else(|_| strange()))
    }

    /// Returns the next event. `None` means that the connection has ended, since the node has ended
    /// or this program read too slowly.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            let stream = self.stream.as_mut()?;
            if let Some(end) = stream.text.windows(2).position(|two| two == b"\n\n") {
                let message: Vec<u8> = stream.text.drain(..end + 2).collect();
                let event = self.read(&String::from_utf8_lossy(&message));
                if event.is_some() {
                    return event;
                }
            } else {
                let frame = stream.body.frame().await;
                match frame {
                    Some(Ok(frame)) => {
                        stream.text.extend_from_slice(&frame.into_data().unwrap_or_default());
                    }
                    _ => self.stream = None,
                }
            }
        }
    }

    /// Remembers the ID of a message, and returns its event if it has one.
    fn read(&mut self, message: &str) -> Option<Event> {
        let mut event = None;
        for line in message.lines() {
            match line.split_once(": ") {
                Some(("id", id)) => id.clone_into(&mut self.last),
                Some(("data", data)) => event = serde_json::from_str(data).ok(),
                _ => {}
            }
        }
        event
    }
}
