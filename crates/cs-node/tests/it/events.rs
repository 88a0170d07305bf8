//! `GET /events`, as a program in another language reads it.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::Value;

use crate::harness::{Lab, Node, until};

/// A stream of events, read line by line.
struct Stream {
    lines: BufReader<UnixStream>,
    last: String,
}

impl Stream {
    /// Connects, and resumes after the event with this ID.
    fn open(node: &Node, last: &str) -> Self {
        let mut socket = UnixStream::connect(node.home.join("api.sock")).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(50))).unwrap();
        // HTTP/1.0 has no chunked encoding, so the body is the text of the stream.
        write!(socket, "GET /events HTTP/1.0\r\nLast-Event-ID: {last}\r\n\r\n").unwrap();
        let mut stream = Self { lines: BufReader::new(socket), last: String::new() };
        assert_eq!(stream.line(), "HTTP/1.0 200 OK");
        let heads: Vec<String> =
            std::iter::from_fn(|| Some(stream.line()).filter(|l| !l.is_empty())).collect();
        assert!(heads.iter().any(|head| head == "content-type: text/event-stream"), "{heads:?}");
        stream
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.lines.read_line(&mut line).expect("a line in time");
        line.trim_end().to_owned()
    }

    /// Returns the next event, parsed by the standard for server-sent events.
    fn next(&mut self) -> Value {
        let mut kind = String::new();
        loop {
            let line = self.line();
            match line.split_once(": ") {
                Some(("id", id)) => self.last = id.to_owned(),
                Some(("event", event)) => kind = event.to_owned(),
                Some(("data", data)) => {
                    let event: Value = serde_json::from_str(data).unwrap();
                    assert_eq!(event["event"], kind.as_str());
                    return event;
                }
                _ => {}
            }
        }
    }

    fn until(&mut self, kind: &str, text: &str) -> Value {
        let is_it = |event: &Value| event["event"] == kind && event["text"].as_str().unwrap().contains(text);
        std::iter::repeat_with(|| self.next()).find(is_it).unwrap()
    }
}

#[test]
fn a_program_reads_events_resumes_and_learns_of_a_gap_after_a_restart() {
    let lab = Lab::new();
    let a = lab.node("a");
    let notes = lab.folder("notes", &[("old.txt", "old")]);
    a.share(&notes, &[]);
    until("it is looked through", || (a.space()["files"] == 1).then_some(()));
    let mut stream = Stream::open(&a, "");
    fs::write(notes.join("one.txt"), "1").unwrap();
    let one = stream.until("changed", "wrote one.txt");
    assert_eq!((&one["space"], &one["needs_you"]), (&"notes".into(), &false.into()));
    let seen = stream.last.clone();
    drop(stream);

    let mut other = Stream::open(&a, "");
    fs::write(notes.join("two.txt"), "2").unwrap();
    other.until("changed", "wrote two.txt");
    let mut stream = Stream::open(&a, &seen);
    let resumed = std::iter::repeat_with(|| stream.next()).find(|event| event["event"] == "changed").unwrap();
    assert!(resumed["text"].as_str().unwrap().ends_with("wrote two.txt"), "{resumed}");

    a.json(&["down"]);
    a.up(&[]);
    assert_eq!(Stream::open(&a, &stream.last).next()["event"], "missed");
}
