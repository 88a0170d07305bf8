//! Lets the page run a command, in the place of a terminal.
//!
//! A thread with a [`Transcript`] prints nothing. Its output goes into the transcript, and so do its
//! questions, which the person at the page answers.

use std::cell::OnceCell;
use std::sync::mpsc;
use std::time::Duration;

use cs_proto::api::Problem;
use serde_json::Value;
use tokio::sync::watch;

/// A question without an answer after this time counts as declined.
const ANSWER_LIMIT: Duration = Duration::from_secs(10 * 60);

/// What a command has output so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transcript {
    /// The last result, as `--json` prints it. During a question, what the question is about.
    pub(crate) object: Value,
    /// The results as text for people.
    pub(crate) text: String,
    pub(crate) notes: Vec<String>,
    pub(crate) progress: String,
    /// The open question, and where its answer goes.
    pub(crate) question: Option<(String, mpsc::Sender<bool>)>,
    /// Whether the last question was declined.
    pub(crate) is_declined: bool,
    pub(crate) end: Option<Result<(), Problem>>,
}

thread_local! {
    static TRANSCRIPT: OnceCell<watch::Sender<Transcript>> = const { OnceCell::new() };
}

/// Sends all further output of this thread to a transcript.
pub(crate) fn begin(transcript: watch::Sender<Transcript>) {
    TRANSCRIPT.with(|own| _ = own.set(transcript));
}

/// Changes the transcript of this thread. Returns `false` if it has none.
pub(crate) fn record(change: impl FnOnce(&mut Transcript)) -> bool {
    TRANSCRIPT.with(|own| own.get().map(|transcript| transcript.send_modify(change)).is_some())
}

/// Asks the person at the page, and waits. `None` if this thread has no transcript.
pub(crate) fn ask(question: &str) -> Option<bool> {
    let (sender, answer) = mpsc::channel();
    record(|it| it.question = Some((question.to_owned(), sender))).then(|| {
        let is_yes = answer.recv_timeout(ANSWER_LIMIT).unwrap_or(false);
        record(|it| (it.question, it.is_declined) = (None, !is_yes));
        is_yes
    })
}
