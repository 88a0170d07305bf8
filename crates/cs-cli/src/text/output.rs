//! Output of commands: replies on standard output, problems and notes on standard error.

use std::cell::RefCell;
use std::io::{self, IsTerminal, Write};

use cs_proto::api::{API_VERSION, Problem, ProblemCode, Reply};
use serde_json::Value;

use crate::text::{dialogue, show, words};

thread_local! {
    /// The output so far, while [`collect`] runs.
    static COLLECTED: RefCell<Option<Vec<u8>>> = const { RefCell::new(None) };
}

/// Runs a command that stays on this thread, and returns its standard output instead of printing it.
pub(crate) async fn collect<T>(command: impl Future<Output = T>) -> (T, Vec<u8>) {
    COLLECTED.set(Some(Vec::new()));
    (command.await, COLLECTED.take().unwrap_or_default())
}

/// The output of a command, as text or JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    json: bool,
}

impl Output {
    pub(crate) fn new(json: bool) -> Self {
        Self { json }
    }

    /// Returns whether a program reads the output.
    pub(crate) fn is_json(self) -> bool {
        self.json
    }

    /// Returns whether a person sees the output on a terminal, where lines can be redrawn.
    pub(crate) fn is_live(self) -> bool {
        !self.json && io::stderr().is_terminal()
    }

    /// Prints a reply of the node.
    pub(crate) fn reply(self, reply: &Reply) -> Result<(), Problem> {
        if !self.json {
            return self.text(&show::reply(reply, words::now_ms()));
        }
        let object = serde_json::to_value(reply).map_err(|error| {
            Problem::new(
                ProblemCode::Failed,
                format!("The reply cannot be written as JSON: {error}."),
                "Leave `--json` out.",
            )
        })?;
        dialogue::record(|it| it.text += &show::reply(reply, words::now_ms()));
        self.object(object)
    }

    /// Prints a reply of the command itself: `object` for programs, `text` for people.
    pub(crate) fn own(self, kind: &str, mut object: Value, text: &str) -> Result<(), Problem> {
        if !self.json {
            return self.text(text);
        }
        if let Some(fields) = object.as_object_mut() {
            fields.insert("reply".to_owned(), kind.into());
        }
        dialogue::record(|it| it.text += text);
        self.object(object)
    }

    fn object(self, mut object: Value) -> Result<(), Problem> {
        if let Some(fields) = object.as_object_mut() {
            fields.insert("version".to_owned(), API_VERSION.into());
        }
        if dialogue::record(|it| it.object = object.take()) {
            return Ok(());
        }
        self.text(&format!("{object}\n"))
    }

    /// Prints text on standard output. A closed pipe is not an error.
    pub(crate) fn text(self, text: &str) -> Result<(), Problem> {
        self.bytes(text.as_bytes())
    }

    /// The same as `text`, for bytes that may not be UTF-8.
    pub(crate) fn bytes(self, bytes: &[u8]) -> Result<(), Problem> {
        if COLLECTED.with_borrow_mut(|all| all.as_mut().map(|all| all.extend_from_slice(bytes))).is_some() {
            return Ok(());
        }
        let mut out = io::stdout().lock();
        match out.write_all(bytes).and_then(|()| out.flush()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Problem::new(
                ProblemCode::Disk,
                format!("Standard output cannot be written: {error}."),
                "Check where the output goes. The command itself was done.",
            )),
            _ => Ok(()),
        }
    }

    /// Prints a line on standard error, for people only.
    pub(crate) fn note(self, line: &str) {
        if !dialogue::record(|it| it.notes.push(line.to_owned())) && !self.json {
            // Standard error may be closed.
            let _ = writeln!(io::stderr(), "{line}");
        }
    }

    /// The same as `note`, for a line that the next one outdates.
    pub(crate) fn progress(self, line: &str) {
        if !dialogue::record(|it| line.clone_into(&mut it.progress)) {
            self.note(line);
        }
    }

    /// Prints a problem and its hint on standard error.
    pub(crate) fn problem(self, problem: &Problem) {
        let text = if self.json {
            problem_object(problem).to_string()
        } else {
            let Problem { message, hint, .. } = problem;
            format!("error: {}\nhint:  {}", words::safe(message), words::safe(hint))
        };
        let _ = writeln!(io::stderr(), "{text}");
    }
}

/// Returns a problem as the JSON object that `--json` prints.
pub(crate) fn problem_object(problem: &Problem) -> Value {
    serde_json::json!({
        "version": API_VERSION,
        "code": problem.code,
        "exit_code": problem.code.exit_code(),
        "message": problem.message,
        "hint": problem.hint,
    })
}
