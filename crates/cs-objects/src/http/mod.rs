//! One exchange of HTTP, with its time limits, over connections that are used again.

mod connect;
mod trust;

use std::convert::Infallible;
use std::error::Error;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::header::{HeaderValue, USER_AGENT};
use hyper::{Request, Response, StatusCode};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::time::{Instant, Sleep, sleep_until, timeout};

use crate::{Failure, Pace};
use connect::Connector;
pub use connect::Resolver;
pub(crate) use connect::SYSTEM_RESOLVER;
use trust::Trust;

/// The longest silence of a server. An upload gets three times as much, since the system buffers it.
const SILENCE_LIMIT: Duration = Duration::from_secs(20);

/// The longest time of one answer, so that a server cannot send it byte by byte for ever.
const ANSWER_LIMIT: Duration = Duration::from_secs(60 * 60);

/// Routers forget idle connections in silence, so an older one is not used again.
const IDLE_LIMIT: Duration = Duration::from_secs(15);

/// The bytes of an upload that are sent at a time.
const SLICE: usize = 64 << 10;

/// Sends one request with an absolute URI. Public for the notifications of cosync, and not a stable API.
pub async fn send_http(request: Request<Bytes>, resolver: Resolver) -> Result<StatusCode, Failure> {
    Ok(Http::new(resolver, None).send(request, &Pace::default()).await?.status())
}

#[derive(Debug)]
pub(crate) struct Http(Client<Connector, Upload>);

impl Http {
    /// Makes a client that trusts the certificates of the system, and those in the file `bundle`.
    pub(crate) fn new(resolver: Resolver, bundle: Option<PathBuf>) -> Self {
        let connector = Connector { resolver, trust: Trust::new(bundle).into() };
        // The pool gets no timer, which would wake an idle device.
        Self(Client::builder(TokioExecutor::new()).pool_idle_timeout(IDLE_LIMIT).build(connector))
    }

    /// Sends a request with an absolute URI, and reads an answer of at most `most` bytes.
    pub(crate) async fn exchange(
        &self,
        request: Request<Bytes>,
        most: u64,
        pace: &Pace,
    ) -> Result<Response<Vec<u8>>, Failure> {
        let (head, body) = self.send(request, pace).await?.into_parts();
        let body =
            timeout(ANSWER_LIMIT, receive(body, most, pace)).await.map_err(|_| Failure::TimedOut)??;
        Ok(Response::from_parts(head, body))
    }

    async fn send(&self, mut request: Request<Bytes>, pace: &Pace) -> Result<Response<Incoming>, Failure> {
        request.headers_mut().insert(USER_AGENT, HeaderValue::from_static("cosync"));
        let limit = if request.body().len() > SLICE { 3 * SILENCE_LIMIT } else { SILENCE_LIMIT };
        let has_moved = Arc::new(AtomicBool::new(false));
        let request = request.map(|rest| Upload {
            rest,
            pace: pace.clone(),
            pause: None,
            has_moved: has_moved.clone(),
        });
        let mut answer = pin!(self.0.request(request));
        let mut moved_at = Instant::now();
        while moved_at.elapsed() < limit {
            if let Ok(answer) = timeout(Duration::from_secs(1), &mut answer).await {
                return answer.map_err(|error| match source_of(&error) {
                    Some(failure) => *failure,
                    None if source_of(&error).is_some_and(hyper::Error::is_parse) => Failure::Malformed,
                    None => Failure::Cut,
                });
            }
            if has_moved.swap(false, Ordering::Relaxed) {
                moved_at = Instant::now();
            }
        }
        Err(Failure::TimedOut)
    }
}

/// Finds an error of one type among the causes of another.
fn source_of<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    error.downcast_ref().or_else(|| match error.downcast_ref::<std::io::Error>() {
        // Its `source` skips the error that it wraps.
        Some(wrapper) => source_of(wrapper.get_ref()?),
        None => source_of(error.source()?),
    })
}

async fn receive(mut body: Incoming, most: u64, pace: &Pace) -> Result<Vec<u8>, Failure> {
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
