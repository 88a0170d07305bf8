//! Sends events to the programs that read `GET /events`, as a
//! [stream of server-sent events](https://html.spec.whatwg.org/multipage/server-sent-events.html).
//!
//! One task looks for events while programs read, and keeps the last ones in memory. A program that
//! lost its connection names the last event that it got, and receives those after it. An ID has two
//! parts: the run of this task, and the number of the event in it. So after a restart of the node,
//! no old ID names a new event. The program then receives `missed`.
//!
//! Nothing waits for a slow reader: if its queue is full, its connection is closed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::driver::{Handle, random, unix_ms};
use crate::events::Watcher;
use cs_proto::api::{Call, Event, Problem, ProblemCode, Response};

/// The media type of a stream.
pub(crate) const MEDIA_TYPE: &str = "text/event-stream";

/// The delay that a program should keep before it connects again.
const RETRY: Duration = Duration::from_secs(1);
/// The least time between two messages. A busy node so sends several events in one.
const GAP: Duration = Duration::from_millis(15);
/// After a look at the whole state, the next one waits this many times as long as it took. So the
/// looks take a small share of the node's time, however large its spaces are.
const LOOK_FACTOR: u32 = 20;

/// The most events that are kept for programs that reconnect. With paths of up to 4 KiB, they take
/// a few megabytes.
const KEPT: usize = 1024;

/// How long events are still collected after the last program has gone.
const LINGER: Duration = Duration::from_secs(10 * 60);

/// A comment is sent this often, so that a program notices a connection that is dead.
const ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The most programs that read at the same time. Each takes a connection of the local API.
pub(crate) const READERS: usize = 16;

/// The most messages that wait for a program. That is several seconds of a busy node.
const QUEUE: usize = 512;

/// The connection to the task that sends events. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Stream(mpsc::Sender<Arriving>);

/// A program that wants to read.
#[derive(Debug)]
struct Arriving {
    /// The ID of the last event that it received, if it sent one.
    last: Option<String>,
    hang_up: Arc<Notify>,
    answer: oneshot::Sender<Result<mpsc::Receiver<Bytes>, Problem>>,
}

/// A program that reads.
#[derive(Debug)]
struct Reader {
    queue: mpsc::Sender<Bytes>,
    hang_up: Arc<Notify>,
}

impl Stream {
    /// Starts the task.
    pub(crate) fn start(node: Handle, tasks: &mut JoinSet<()>) -> Self {
        let (sender, arriving) = mpsc::channel(READERS);
        tasks.spawn(serve(node, arriving));
        Self(sender)
    }

    /// Returns the messages for a new reader: first the events on which the user still has to act,
    /// or the events after `last`. `hang_up` is notified when the reader is too slow.
    ///
    /// # Errors
    /// A [`Problem`] if there are too many readers, or if the node has ended.
    pub(crate) async fn follow(
        &self,
        last: Option<String>,
        hang_up: Arc<Notify>,
    ) -> Result<mpsc::Receiver<Bytes>, Problem> {
        let (answer, answered) = oneshot::channel();
        let ended =
            || Problem::new(ProblemCode::NotRunning, "cosync has ended.", "Start it again: `cosync up`.");
        self.0.send(Arriving { last, hang_up, answer }).await.map_err(|_| ended())?;
        answered.await.unwrap_or_else(|_| Err(ended()))
    }
}

async fn serve(node: Handle, mut arriving: mpsc::Receiver<Arriving>) {
    // While nobody reads, the node is not asked.
    while let Some(first) = arriving.recv().await {
        let mut run = Run::new(random());
        // The events of the first look are not sent here. `greeting` sends them to each new reader.
        if run.watcher.look(&node).await.is_err() {
            continue;
        }
        run.admit(first);
        let mut pace = Pace { revision: None, look_at: Instant::now(), is_look_owed: false };
        while !run.is_over() {
            tokio::select! {
                new = arriving.recv() => match new {
                    Some(new) => run.admit(new),
                    None => return,
                },
                () = pace.wait(&node) => match pace.take_events(&node, &mut run.watcher).await {
                    Ok(events) => {
                        run.send(&events);
                        sleep(GAP).await;
                    }
                    // The node has ended, and with it the streams of all readers.
                    Err(_) => break,
                },
            }
        }
    }
}

/// Decides when the node is asked for events.
struct Pace {
    /// The revision of the node before the last events were taken.
    revision: Option<u64>,
    /// The earliest time for the next look at the whole state.
    look_at: Instant,
    /// Whether the state may have changed since the last look.
    is_look_owed: bool,
}

impl Pace {
    /// Waits until the node reports news, a look is due, or readers need a sign of life.
    async fn wait(&mut self, node: &Handle) {
        let due_at = if self.is_look_owed { self.look_at } else { Instant::now() + ALIVE_INTERVAL };
        tokio::select! {
            answer = node.call(Call::Revision { after: self.revision }) => {
                if let Ok(Response::Revision { last }) = answer {
                    self.is_look_owed |= self.revision.replace(last) != Some(last);
                }
            }
            () = sleep_until(due_at) => {}
        }
    }

    async fn take_events(&mut self, node: &Handle, watcher: &mut Watcher) -> Result<Vec<Event>, Problem> {
        let began_at = Instant::now();
        if !self.is_look_owed || began_at < self.look_at {
            return watcher.changes(node).await;
        }
        let events = watcher.look(node).await;
        self.is_look_owed = false;
        self.look_at = Instant::now() + (began_at.elapsed() * LOOK_FACTOR).min(RETRY);
        events
    }
}

/// Events since the first reader came.
#[derive(Debug)]
struct Run {
    /// The first part of event IDs, which differs for each run.
    id: String,
    watcher: Watcher,
    /// The last events, with their numbers.
    kept: VecDeque<(u64, Bytes)>,
    /// The number of the last event; 0 before the first.
    last: u64,
    readers: Vec<Reader>,
    sent_at: Instant,
    read_at: Instant,
}

impl Run {
    fn new(seed: [u8; 32]) -> Self {
        let id = data_encoding::HEXLOWER.encode(&seed[..8]);
        let (kept, readers) = (VecDeque::new(), Vec::new());
        let now = Instant::now();
        Self { id, watcher: Watcher::default(), kept, last: 0, readers, sent_at: now, read_at: now }
    }

    fn admit(&mut self, new: Arriving) {
        self.readers.retain(|reader| !reader.queue.is_closed());
        if self.readers.len() == READERS {
            let refused = Problem::new(
                ProblemCode::Failed,
                format!("{READERS} programs already read events of this device."),
                "End one of them, and try again.",
            );
            let _ = new.answer.send(Err(refused));
            return;
        }
        let (queue, messages) = mpsc::channel(QUEUE);
        let greeting = self.greeting(new.last.as_deref());
        queue.try_send(greeting).expect("the queue is new, so it has room");
        if new.answer.send(Ok(messages)).is_ok() {
            self.readers.push(Reader { queue, hang_up: new.hang_up });
        }
    }

    /// Returns the events after `last`. If these are not known, returns the events on which the
    /// user still has to act.
    fn greeting(&self, last: Option<&str>) -> Bytes {
        let retry = RETRY.as_millis();
        if let Some(number) = last.and_then(|last| self.resumes_after(last)) {
            let missed = self.kept.iter().filter(|(at, _)| *at > number);
            // Sends no ID before these events. A program that loses the connection here would
            // otherwise skip them.
            let mut bytes = format!("retry: {retry}\n\n").into_bytes();
            missed.for_each(|(_, message)| bytes.extend_from_slice(message));
            return bytes.into();
        }
        // A message without data only sets the last ID, so a program can resume from here.
        let mut text = format!("retry: {retry}\nid: {}-{}\n\n", self.id, self.last);
        let missed = last.map(|_| Event::missed(unix_ms()));
        for event in missed.into_iter().chain(self.watcher.standing()) {
            text += &message(&self.id, self.last, &event);
        }
        text.into()
    }

    /// Returns the number in an ID, if all events after it are kept.
    fn resumes_after(&self, last: &str) -> Option<u64> {
        let (run, number) = last.rsplit_once('-')?;
        let number: u64 = number.parse().ok()?;
        let oldest = self.last - self.kept.len() as u64;
        (run == self.id && (oldest..=self.last).contains(&number)).then_some(number)
    }

    fn send(&mut self, events: &[Event]) {
        let mut all = Vec::new();
        for event in events {
            self.last += 1;
            let message = Bytes::from(message(&self.id, self.last, event));
            all.extend_from_slice(&message);
            self.kept.push_back((self.last, message));
        }
        self.kept.drain(..self.kept.len().saturating_sub(KEPT));
        if all.is_empty() && self.sent_at.elapsed() >= ALIVE_INTERVAL {
            all.extend_from_slice(b":\n\n");
        }
        if !all.is_empty() {
            self.sent_at = Instant::now();
            let all = Bytes::from(all);
            self.readers.retain(|reader| {
                let sent = reader.queue.try_send(all.clone());
                if matches!(sent, Err(mpsc::error::TrySendError::Full(_))) {
                    reader.hang_up.notify_one();
                }
                sent.is_ok()
            });
        }
        self.readers.retain(|reader| !reader.queue.is_closed());
        if !self.readers.is_empty() {
            self.read_at = Instant::now();
        }
    }

    /// Returns whether nobody has read for a long time.
    fn is_over(&self) -> bool {
        self.readers.is_empty() && self.read_at.elapsed() >= LINGER
    }
}

/// Formats an event. JSON has no line breaks, so one `data` line is enough.
fn message(run: &str, number: u64, event: &Event) -> String {
    let json = serde_json::to_string(event).expect("it has text and numbers alone");
    format!("id: {run}-{number}\nevent: {}\ndata: {json}\n\n", event.event)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run() -> Run {
        Run::new([7; 32])
    }

    fn event(text: &str) -> Event {
        Event::new(5, "changed", false, text)
    }

    fn arrive(run: &mut Run, last: Option<String>) -> Result<mpsc::Receiver<Bytes>, Problem> {
        let (answer, mut answered) = oneshot::channel();
        run.admit(Arriving { last, hang_up: Arc::new(Notify::new()), answer });
        answered.try_recv().expect("answered at once")
    }

    fn next(messages: &mut mpsc::Receiver<Bytes>) -> String {
        String::from_utf8(messages.try_recv().expect("a message").to_vec()).expect("text")
    }

    #[tokio::test]
    async fn a_program_that_comes_back_gets_exactly_what_it_missed() {
        let mut run = run();
        run.send(&["one", "two", "three"].map(event));
        let second = format!("{}-2", run.id);
        let mut reader = arrive(&mut run, Some(second)).expect("room");
        let text = next(&mut reader);
        assert!(text.contains("three") && !text.contains("two") && !text.contains("missed"), "{text}");
        assert!(text.starts_with(&format!("retry: 1000\n\nid: {}-3\nevent", run.id)), "{text}");
        run.send(&[event("four\nlines")]);
        let data = r#"{"unix_ms":5,"event":"changed","text":"four\nlines","needs_you":false}"#;
        assert_eq!(next(&mut reader), format!("id: {}-4\nevent: changed\ndata: {data}\n\n", run.id));
    }

    #[tokio::test]
    async fn a_program_learns_that_events_are_gone() {
        let mut run = run();
        let many = vec![event("x"); KEPT + 1];
        run.send(&many);
        let other = Run::new([8; 32]).id;
        let (own, last) = (run.id.clone(), run.last);
        for lost in [format!("{own}-0"), format!("{other}-{last}"), format!("{own}-{}", last + 1), "?".into()]
        {
            let text = next(&mut arrive(&mut run, Some(lost.clone())).expect("room"));
            assert!(text.contains("event: missed\n"), "{lost}: {text}");
        }
        for known in [Some(format!("{own}-1")), Some(format!("{own}-{last}")), None] {
            let text = next(&mut arrive(&mut run, known.clone()).expect("room"));
            assert!(!text.contains("missed"), "{known:?}: {text}");
        }
    }

    #[tokio::test]
    async fn a_slow_reader_is_dropped_and_the_others_get_everything() {
        let mut run = run();
        let (mut quick, slow) =
            (arrive(&mut run, None).expect("room"), arrive(&mut run, None).expect("room"));
        let hang_up = Arc::clone(&run.readers[1].hang_up);
        next(&mut quick);
        for _ in 0..QUEUE {
            run.send(&[event("x")]);
            next(&mut quick);
        }
        assert_eq!(run.readers.len(), 1);
        hang_up.notified().await;
        drop(slow);
    }

    #[tokio::test]
    async fn the_number_of_readers_is_bounded_and_one_that_leaves_makes_room() {
        let mut run = run();
        let mut all: Vec<_> = (0..READERS).map(|_| arrive(&mut run, None).expect("room")).collect();
        let refused = arrive(&mut run, None).expect_err("there is no room");
        assert!(refused.message.contains("16 programs"), "{refused:?}");
        all.pop();
        arrive(&mut run, None).expect("one has left");
    }

    #[tokio::test(start_paused = true)]
    async fn a_quiet_stream_has_comments_and_an_abandoned_one_ends() {
        let mut run = run();
        let mut reader = arrive(&mut run, None).expect("room");
        next(&mut reader);
        run.send(&[]);
        reader.try_recv().expect_err("nothing to send yet");
        tokio::time::advance(ALIVE_INTERVAL).await;
        run.send(&[]);
        assert_eq!(next(&mut reader), ":\n\n");
        tokio::time::advance(LINGER).await;
        run.send(&[]);
        assert!(!run.is_over());
        drop(reader);
        tokio::time::advance(LINGER).await;
        run.send(&[]);
        assert!(run.is_over());
    }
}
