//! `cosync demo`: real nodes on this machine go through ten steps, and a check follows each.

mod actor;
mod apart;
mod failing;
mod stage;
mod together;
mod tree;

use std::time::Instant;

use cs_proto::api::{Problem, ProblemCode};
use serde_json::json;

use crate::client::launch::foreground::{Signals, Way};
use crate::commands::args::Demo;
use crate::system;
use crate::system::Signal;
use crate::text::output::Output;
use stage::Stage;

/// Why a check failed: what was expected, and what was found.
#[derive(Debug)]
pub(crate) struct Unmet(String);

impl From<Problem> for Unmet {
    fn from(problem: Problem) -> Self {
        Self(format!("{} ({})", problem.message, problem.hint))
    }
}

impl From<std::io::Error> for Unmet {
    fn from(error: std::io::Error) -> Self {
        Self(format!("the file system reports an error: {error}"))
    }
}

/// The lines that a step prints after its check has passed.
type Evidence = Result<Vec<String>, Unmet>;

/// Fails with the text from `otherwise` if `holds` is false.
fn check(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), Unmet> {
    if holds { Ok(()) } else { Err(Unmet(otherwise())) }
}

/// Runs the demo. Before it returns, all its processes have ended. Its folders are removed, unless
/// `--keep` is given.
pub(crate) async fn run(out: Output, demo: Demo) -> Result<(), Problem> {
    let mut signals = Signals::catch(Way::Foreground)?;
    let stopped = tokio::select! {
        biased;
        signal = signals.next() => match signal {
            Signal::Interrupt => "Ctrl-C",
            Signal::Terminate => "a signal",
            Signal::Hangup => "the end of the terminal",
        },
        told = tell(out, demo) => return told,
    };
    let what = format!("Stopped by {stopped}. Its processes have ended, and its folders are removed.");
    Err(Problem::new(ProblemCode::Failed, what, "It can be run again at any time."))
}

/// Runs all steps. If the future is dropped, the processes end and the folders are removed.
async fn tell(out: Output, demo: Demo) -> Result<(), Problem> {
    let stage = Stage::set_up(demo.plant, demo.keep)?;
    let mut story = Story { out, stage, said: Vec::new(), began: Instant::now() };
    story.say(&format!(
        "Four devices run as processes on this machine. Their folders are in {}.\n",
        story.stage.root().display()
    ))?;
    story.step("Four devices start, and find each other", together::start).await?;
    story.step("Alice shares a folder", together::share).await?;
    story.step("Bob joins it with the invitation", together::join).await?;
    story.step("Carol joins it with the short code, and may only read", together::join_by_code).await?;
    story.step("Alice and Bob work in their folders at the same time", together::edit).await?;
    story.step("Both change the same JSON document while disconnected", apart::merge).await?;
    story.step("Both change the same file while disconnected: a conflict", apart::conflict).await?;
    story.step("Bob's device crashes in the middle of a transfer", failing::kill).await?;
    story.step("Alice removes Carol's access", failing::revoke).await?;
    story.step("At the end both folders are equal, and every device stops", failing::finish).await?;
    story.end()
}

/// Prints the steps while they run.
struct Story {
    out: Output,
    stage: Stage,
    said: Vec<serde_json::Value>,
    began: Instant,
}

impl Story {
    /// Runs one step and prints its result.
    async fn step(
        &mut self,
        title: &str,
        act: impl AsyncFnOnce(&mut Stage) -> Evidence,
    ) -> Result<(), Problem> {
        self.stage.step += 1;
        let number = self.stage.step;
        self.say(&format!("{}\n", bold(&format!("{number:>2}  {title}"))))?;
        let began = Instant::now();
        let evidence = match act(&mut self.stage).await {
            Ok(evidence) => evidence,
            Err(Unmet(why)) => return Err(self.broken(title, &why)),
        };
        let took = began.elapsed();
        for (at, line) in evidence.iter().enumerate() {
            let time = if at + 1 == evidence.len() {
                format!("  [{:.1} s]", took.as_secs_f64())
            } else {
                String::new()
            };
            self.say(&format!("    {line}{}\n", dim(&time)))?;
        }
        self.said.push(json!({
            "step": number, "title": title, "evidence": evidence, "took_ms": u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
        }));
        Ok(())
    }

    fn broken(&mut self, title: &str, why: &str) -> Problem {
        let dead = self.stage.obituaries();
        Problem::new(
            ProblemCode::Failed,
            format!("Step {} of the demo ({title}) failed its check: {why}.{dead}", self.stage.step),
            if self.stage.keeps() {
                format!("The folders, states and logs are in {}.", self.stage.root().display())
            } else {
                "`cosync demo --keep` keeps the folders, states and logs.".to_owned()
            },
        )
    }

    fn say(&self, text: &str) -> Result<(), Problem> {
        if self.out.is_json() { Ok(()) } else { self.out.text(text) }
    }

    fn end(self) -> Result<(), Problem> {
        let took = self.began.elapsed();
        let steps = self.said.len();
        let text = format!(
            "\nAll {steps} steps passed their checks, in {:.1} s. No process{} of the demo is left.\n\
             To share a folder of your own: `cosync share ~/notes`.\n",
            took.as_secs_f64(),
            if self.stage.keeps() { "" } else { " and no file" }
        );
        // Ends the processes before the text says that none is left.
        drop(self.stage);
        let object =
            json!({ "steps": self.said, "took_ms": u64::try_from(took.as_millis()).unwrap_or(u64::MAX) });
        self.out.own("demo", object, &text)
    }
}

fn bold(text: &str) -> String {
    styled("1", text)
}

fn dim(text: &str) -> String {
    styled("2", text)
}

/// Adds a style on a terminal, unless NO_COLOR is set (<https://no-color.org>).
fn styled(code: &str, text: &str) -> String {
    let plain = text.is_empty()
        || !system::has_styles()
        || std::env::var_os("NO_COLOR").is_some_and(|v| !v.is_empty());
    if plain { text.to_owned() } else { format!("\u{1b}[{code}m{text}\u{1b}[0m") }
}
