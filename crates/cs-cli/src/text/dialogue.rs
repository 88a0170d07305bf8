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

/// Answers to a question, each as a word and as the label of a button. The first is the default.
pub(crate) type Choices = &'static [(&'static str, &'static str)];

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
    pub(crate) question: Option<(String, mpsc::Sender<String>)>,
    /// The answers that it offers, besides declining.
    pub(crate) choices: Choices,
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

/// Whether this thread runs a command for the page.
pub(crate) fn is_open() -> bool {
    TRANSCRIPT.with(|own| own.get().is_some())
}

/// Asks the person at the page, and waits. Returns the word of the choice, or `None` if they decline.
pub(crate) fn ask(question: &str, choices: Choices) -> Option<&'static str> {
    let (sender, answer) = mpsc::channel();
    record(|it| (it.question, it.choices) = (Some((question.to_owned(), sender)), choices));
    let answer = answer.recv_timeout(ANSWER_LIMIT).unwrap_or_default();
    let chosen = choices.iter().map(|(word, _)| *word).find(|word| *word == answer);
    record(|it| (it.question, it.is_declined) = (None, chosen.is_none()));
    chosen
}
