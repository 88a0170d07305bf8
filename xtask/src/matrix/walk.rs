//! Runs the steps of the matrix, and prints their table.

use std::iter::Peekable;
use std::process::Command;
use std::sync::mpsc::{self, TryRecvError};
use std::time::Instant;
use std::{thread, vec};

use super::skips::Skips;
use crate::process::{self, Run, Tally};
use crate::report::Findings;
use crate::workspace::Workspace;
use crate::{Failure, programs, table};

/// A step, which is a row of the matrix.
pub(super) struct Step {
    pub(super) what: String,
    pub(super) how: How,
}

pub(super) enum How {
    /// A check of this program. Each item that it accepts counts as a passed test.
    Check(fn(&Workspace) -> Result<Findings, Failure>),
    /// A program. Its exit code and the tests that it reports determine the result.
    Program(Command),
    /// A program that often waits. Meanwhile, the programs of the next steps use the idle cores.
    Waiting(Command),
    /// A task of this program, which counts as one test.
    Task(Task),
    /// A step that this machine cannot run, with the reason.
    Skipped(String),
}

pub(super) type Task = Box<dyn FnOnce(&Workspace) -> Result<(), Failure> + Send>;

type Steps = Peekable<vec::IntoIter<Step>>;

/// The result of a step.
#[derive(Default)]
struct Row {
    what: String,
    tally: Tally,
    seconds: f64,
    note: String,
    /// Why the step, or some of its tests, were skipped.
    skips: Vec<String>,
    /// The tests that have failed.
    failures: Vec<String>,
}

/// Runs every step, even after failures, and prints the table.
pub(super) fn walk(workspace: &Workspace, steps: Vec<Step>, skips: Skips) -> Result<(), Failure> {
    let (began, count) = (Instant::now(), steps.len());
    let mut steps = steps.into_iter().peekable();
    let mut rows = Vec::new();
    while let Some(step) = steps.next() {
        println!("\n=== {}/{count} {}", rows.len() + 1, step.what);
        let taken = match step.how {
            How::Waiting(command) if process::has_nice() => overlap(step.what, command, &mut steps),
            _ => vec![(take(workspace, step), String::new())],
        };
        for (mut row, output) in taken {
            row.fail_unless(skips);
            println!("{output}=== {}: {} in {:.0} s", row.what, row.outcome(), row.seconds);
            rows.push(row);
        }
    }
    conclude(&rows, began.elapsed().as_secs_f64())
}

fn take(workspace: &Workspace, step: Step) -> Row {
    Row::timed(step.what, || match step.how {
        How::Check(check) => match check(workspace) {
            Ok(findings) => {
                let failed = findings.refused();
                Row::of(Tally { passed: findings.checked.saturating_sub(failed), failed, skipped: 0 })
            }
            Err(failure) => judge(Err(failure)),
        },
        How::Program(mut command) | How::Waiting(mut command) => judge(process::stream(&mut command)),
        How::Task(task) => {
            let done = task(workspace).inspect_err(|failure| println!("{failure}"));
            Row::of(count(done.is_ok(), None))
        }
        How::Skipped(why) => {
            Row { note: why.clone(), skips: vec![why], ..Row::of(Tally { skipped: 1, ..Tally::default() }) }
        }
    })
}

/// Runs a program that often waits. Until it ends, also runs the next steps, as long as they are
/// programs. These get the lowest priority, so that they do not make a test miss its deadline.
/// Returns the rows, each with the output that was held back.
fn overlap(what: String, mut command: Command, steps: &mut Steps) -> Vec<(Row, String)> {
    // The program sends a message for each line that it prints. The channel closes when it ends.
    let (printed, lines) = mpsc::channel();
    thread::scope(|scope| {
        let background = scope.spawn(move || {
            // When `cargo test` prints its first line, it has released the lock of the build.
            let _ = lines.recv();
            let is_running = || {
                lines.try_iter().for_each(drop);
                lines.try_recv() != Err(TryRecvError::Disconnected)
            };
            let mut rows = Vec::new();
            while let Some(Step { what, how: How::Program(command) }) =
                steps.next_if(|step| matches!(step.how, How::Program(_)) && is_running())
            {
                let mut output = format!("\n=== {what}\n");
                let mut row = Row::timed(what, || judge(process::in_background(&command, &mut output)));
                row.note.insert_str(0, "in the background ");
                rows.push((row, output));
            }
            rows
        });
        let on_line = move || _ = printed.send(());
        let row = Row::timed(what, || judge(process::stream_and(&mut command, on_line)));
        let others = background.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        [(row, String::new())].into_iter().chain(others).collect()
    })
}

/// Returns the tests of a program, and a note if it could not run.
fn judge(run: Result<Run, Failure>) -> Row {
    match run {
        Ok(run) => {
            Row { skips: run.skips, failures: run.failures, ..Row::of(count(run.is_success, run.tests)) }
        }
        Err(failure) => Row { note: failure.to_string(), ..Row::of(count(false, None)) },
    }
}

/// Counts the tests of a program. A program without tests counts as one. If the program failed and
/// reports no failed test, one failure is added.
fn count(is_success: bool, tests: Option<Tally>) -> Tally {
    let mut tally = tests.unwrap_or_default();
    match (is_success, tests) {
        (true, None) => tally.passed = 1,
        (false, _) if tally.failed == 0 => tally.failed = 1,
        _ => {}
    }
    tally
}

/// Prints the table, and the failed tests again. Fails if a step has failed.
fn conclude(rows: &[Row], seconds: f64) -> Result<(), Failure> {
    let mut total = Row { what: "total".to_owned(), seconds, ..Row::default() };
    for row in rows {
        total.tally += row.tally;
    }
    let cells: Vec<Vec<String>> = rows.iter().chain([&total]).map(Row::cells).collect();
    println!();
    for line in table::render(&["what", "passed", "failed", "skipped", "seconds", ""], &[1, 2, 3, 4], &cells)
    {
        println!("{line}");
    }
    for failure in rows.iter().flat_map(|row| &row.failures) {
        println!("\nfailed: {failure}");
    }
    println!(
        "\ntest-matrix: {}. {} in {:.0} s",
        if total.tally.failed == 0 { "ok" } else { "FAILED" },
        total.outcome(),
        total.seconds
    );
    if let Some(command) = programs::install_command() {
        println!(
            "Some tests need programs that this machine lacks. On Debian, this installs them:\n  {command}"
        );
    }
    let failed: Vec<&str> =
        rows.iter().filter(|row| row.tally.failed > 0).map(|row| row.what.as_str()).collect();
    if failed.is_empty() { Ok(()) } else { Err(Failure::new(format!("failed: {}", failed.join(", ")))) }
}

impl Row {
    fn of(tally: Tally) -> Self {
        Self { tally, ..Self::default() }
    }

    fn timed(what: String, run: impl FnOnce() -> Self) -> Self {
        let began = Instant::now();
        let row = run();
        Self { what, seconds: began.elapsed().as_secs_f64(), ..row }
    }

    /// Counts each skip as a failure, unless it is allowed.
    fn fail_unless(&mut self, skips: Skips) {
        for reason in self.skips.iter().filter(|reason| !skips.allow(reason)) {
            self.tally.skipped = self.tally.skipped.saturating_sub(1);
            self.tally.failed += 1;
            self.note = format!("CI may not skip: {reason}");
        }
    }

    fn outcome(&self) -> String {
        let Tally { passed, failed, skipped } = self.tally;
        format!("{passed} passed; {failed} failed; {skipped} skipped")
    }

    fn cells(&self) -> Vec<String> {
        let Tally { passed, failed, skipped } = self.tally;
        let count = |count: usize| count.to_string();
        vec![
            self.what.clone(),
            count(passed),
            count(failed),
            count(skipped),
            format!("{:.1}", self.seconds),
            self.note.clone(),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::matrix::step;

    fn sh(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    fn shell(script: &str) -> Step {
        step(script, How::Program(sh(script)))
    }

    fn nowhere() -> Workspace {
        Workspace { root: "nowhere".into(), target: "nowhere".into(), packages: Vec::new() }
    }

    #[test]
    fn a_failed_step_fails_the_matrix_and_later_steps_still_run() {
        let dir = std::env::temp_dir().join(format!("cs-matrix-{}", std::process::id()));
        let steps = vec![shell("exit 1"), shell(&format!("echo reached > {}", dir.display()))];
        assert_eq!(walk(&nowhere(), steps, Skips::Any), Err(Failure::new("failed: exit 1")));
        assert!(std::fs::remove_file(dir).is_ok(), "the second step ran");
    }

    #[test]
    fn a_check_with_an_error_fails_the_matrix() {
        let refuse = |_: &Workspace| {
            let mut findings = Findings { checked: 3, ..Findings::default() };
            findings.all.push(crate::report::Finding::refused("a.rs", 1, "no"));
            Ok(findings)
        };
        assert_eq!(
            walk(&nowhere(), vec![step("check", How::Check(refuse))], Skips::Any),
            Err(Failure::new("failed: check"))
        );
    }

    #[test]
    fn steps_that_this_machine_cannot_run_are_skipped_and_fail_nothing() {
        let row = take(&nowhere(), step("fmt", How::Skipped("rustfmt is not installed".into())));
        assert_eq!(row.tally, Tally { passed: 0, failed: 0, skipped: 1 });
        assert_eq!(conclude(&[row], 0.0), Ok(()));
    }

    #[test]
    fn in_ci_a_skip_fails_unless_its_reason_is_listed() {
        let test = |why: &str| step("test", How::Program(sh(&format!("echo 'skipped: {why}'"))));
        let walk = |step, skips| walk(&nowhere(), vec![step], skips);
        assert_eq!(walk(test("git is not installed"), Skips::Any), Ok(()));
        assert_eq!(walk(test("no IPv6 on this machine"), Skips::Listed), Ok(()));
        assert_eq!(walk(test("git is not installed"), Skips::Listed), Err(Failure::new("failed: test")));
        let row = step("fmt", How::Skipped("rustfmt is not installed".into()));
        assert_eq!(walk(row, Skips::Listed), Err(Failure::new("failed: fmt")));
    }

    #[test]
    fn programs_without_tests_count_as_one() {
        let tests = Tally { passed: 5, failed: 0, skipped: 1 };
        assert_eq!(count(true, None), Tally { passed: 1, ..Tally::default() });
        assert_eq!(count(false, None), Tally { failed: 1, ..Tally::default() });
        assert_eq!(count(true, Some(tests)), tests);
        assert_eq!(count(false, Some(tests)), Tally { failed: 1, ..tests });
        assert_eq!(count(false, Some(Tally { failed: 2, ..tests })), Tally { failed: 2, ..tests });
    }

    #[test]
    fn programs_run_at_the_lowest_priority_while_another_one_waits() {
        // Opening a named pipe blocks until the other side opens it too.
        let pipe = std::env::temp_dir().join(format!("cs-matrix-pipe-{}", std::process::id()));
        process::must(Command::new("mkfifo").arg(&pipe)).expect("mkfifo is installed");
        let waiting = sh(&format!("echo begun; timeout 60 cat {}", pipe.display()));
        let steps = vec![
            shell("echo refused >&2; exit 1"),
            shell(&format!("nice; : > {}", pipe.display())),
            step("task", How::Task(Box::new(|_| Ok(())))),
        ];
        let mut steps = steps.into_iter().peekable();
        let rows = overlap("waiting".into(), waiting, &mut steps);
        std::fs::remove_file(pipe).expect("it was made");
        assert_eq!(rows.iter().map(|(row, _)| row.tally.failed).collect::<Vec<_>>(), [0, 1, 0]);
        assert!(rows[1].1.ends_with("\nrefused\n") && rows[2].1.ends_with("\n19\n"));
        assert_eq!(steps.map(|step| step.what).collect::<Vec<_>>(), ["task"]);
    }
}
