//! Answers `status` while the core works on a large document or folder, which can take seconds.
//!
//! Before such work, the driver takes the answers of the core. A client gets them if the work lasts.

use std::sync::Arc;
use std::time::Duration;

use cs_proto::api::{Call, Payload, Response};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How long the work may delay a client.
const PATIENCE: Duration = Duration::from_millis(80);

/// Answers are reused for [`PATIENCE`], or for this many times as long as it took to get them.
const REUSE_FACTOR: u32 = 50;

/// The work on a longer value takes more than a few milliseconds.
const LARGE_BYTES: usize = 64 << 10;

type Answers = Arc<[(Call, Response)]>;

/// When the work began, and the answers from before. `None` without such work.
type Shared = Option<(Instant, Answers)>;

/// The driver's end.
#[derive(Debug, Default)]
pub(crate) struct Interim {
    shared: watch::Sender<Shared>,
    /// The last answers, and until when they are reused.
    last: Shared,
}

/// The end of the clients.
#[derive(Clone, Debug)]
pub(crate) struct InterimAnswers(watch::Receiver<Shared>);

impl Interim {
    pub(crate) fn answers(&self) -> InterimAnswers {
        InterimAnswers(self.shared.subscribe())
    }

    /// Notes that work begins which may take long, unless it has begun already.
    pub(crate) fn begin(&mut self, take_answers: impl FnOnce() -> Vec<(Call, Response)>) {
        if self.shared.borrow().is_none() {
            let now = Instant::now();
            self.last.take_if(|(until, _)| *until <= now);
            let (_, answers) = self.last.get_or_insert_with(|| {
                let answers = take_answers().into();
                (now + PATIENCE.max(now.elapsed() * REUSE_FACTOR), answers)
            });
            self.shared.send_replace(Some((now, Arc::clone(answers))));
        }
    }

    pub(crate) fn end(&self) {
        self.shared.send_if_modified(|shared| shared.take().is_some());
    }

    /// Drops the last answers, since a command may have changed them.
    pub(crate) fn forget(&mut self) {
        self.last = None;
    }
}

impl InterimAnswers {
    /// Returns the earlier answer to a call, once some work has lasted too long. Otherwise it never
    /// returns.
    pub(crate) async fn to(mut self, call: Option<Call>) -> Response {
        while let Some(call) = &call
            && let Ok(Some((began_at, answers))) = self.0.wait_for(Option::is_some).await.map(|it| it.clone())
            && let Some((_, answer)) = answers.iter().find(|(known, _)| known == call)
        {
            if timeout_at(began_at + PATIENCE, self.0.changed()).await.is_err() {
                return answer.clone();
            }
        }
        std::future::pending().await
    }
}

/// Whether a call may bring so much JSON that the work on it takes long.
pub(crate) fn may_be_large(call: &Call) -> bool {
    match call.demands().payload {
        Some(Payload::Text(bytes)) => bytes > LARGE_BYTES,
        Some(Payload::Json(value)) => is_large(value, &mut { LARGE_BYTES }),
        other => other.is_some(),
    }
}

/// Whether a value has more than about `room` bytes. Looks at no more than these.
fn is_large(value: &Value, room: &mut usize) -> bool {
    *room = room.saturating_sub(value.as_str().map_or(8, str::len));
    match value {
        _ if *room == 0 => true,
        Value::Array(items) => items.iter().any(|item| is_large(item, room)),
        Value::Object(members) => members.values().any(|member| is_large(member, room)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use cs_proto::api::{Reply, Request};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn earlier_answers_are_given_only_while_work_lasts() {
        let (mut interim, status) = (Interim::default(), Call::from(Request::Status));
        let answers = interim.answers();
        let ask = |call: &Call| timeout(2 * PATIENCE, answers.clone().to(Some(call.clone())));
        for message in ["first", "second"] {
            let earlier = Response::from(Reply::Done { message: message.into() });
            interim.begin(|| vec![(status.clone(), earlier.clone())]);
            assert_eq!(ask(&status).await, Ok(earlier));
            assert!(ask(&Request::Stop.into()).await.is_err());
            interim.end();
            assert!(ask(&status).await.is_err());
        }
    }
}
