//! Runs other programs. Passes their output on while they run, and counts the results that libtest
//! prints.

use std::io::{BufRead, BufReader, Write};
use std::ops::AddAssign;
use std::process::{Command, Stdio};

use crate::Failure;

/// Tests by outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) skipped: usize,
}

/// How a program ended.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) is_success: bool,
    /// `None` if no test runner printed a result.
    pub(crate) tests: Option<Tally>,
    /// The reason of each test that reported itself as skipped.
    pub(crate) skips: Vec<String>,
    /// The name of each failed test, with the line that says where it has panicked, and why.
    pub(crate) failures: Vec<String>,
}

impl Run {
    fn new(is_success: bool, output: &str) -> Self {
        let skips = skips(output).map(str::to_owned).collect();
        Self { is_success, tests: tally(output), skips, failures: failures(output) }
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

/// Runs a program to its end, without input.
pub(crate) fn stream(command: &mut Command) -> Result<Run, Failure> {
    stream_and(command, || {})
}

/// Does the same as [`stream`], and calls `on_line` for each line of standard output.
pub(crate) fn stream_and(command: &mut Command, mut on_line: impl FnMut()) -> Result<Run, Failure> {
    let mut output = String::new();
    let is_success = each_line(command, |line| {
        print!("{line}");
        output += line;
        on_line();
    })?;
    Ok(Run::new(is_success, &output))
}

/// Runs a program to its end at the lowest priority. Appends all that it prints to `printed`.
pub(crate) fn in_background(command: &Command, printed: &mut String) -> Result<Run, Failure> {
    let mut nice = Command::new("nice");
    nice.args(["-n", "19"]).arg(command.get_program()).args(command.get_args());
    nice.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let done = nice.stdin(Stdio::null()).output();
    let done = done.map_err(|error| Failure::new(format!("{}: {error}", words(command))))?;
    let [stderr, stdout] = [&done.stderr, &done.stdout].map(|bytes| String::from_utf8_lossy(bytes));
    *printed += &format!("+ {}\n{stderr}{stdout}", words(command));
    Ok(Run::new(done.status.success(), &stdout))
}

/// Returns whether [`in_background`] works on this machine.
pub(crate) fn has_nice() -> bool {
    answers(Command::new("nice").arg("true"))
}

/// Adds up the results of all test runners in an output. `None` if it has none.
fn tally(output: &str) -> Option<Tally> {
    let mut tally = output.lines().filter_map(closing_line).reduce(|mut sum, more| {
        sum += more;
        sum
    })?;
    // libtest counts a test that reports itself as skipped among the passed ones.
    let skipped = skips(output).count();
    tally.skipped += skipped;
    tally.passed = tally.passed.saturating_sub(skipped);
    Some(tally)
}

fn skips(output: &str) -> impl Iterator<Item = &str> {
    output.lines().filter_map(|line| line.strip_prefix("skipped: "))
}

fn failures(output: &str) -> Vec<String> {
    let failed = output.lines().filter_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
    let describe = |name: &str| {
        let thread = format!("thread '{name}'");
        let panic = output.lines().skip_while(|line| !line.starts_with(&thread)).take(2);
        [name].into_iter().chain(panic).collect::<Vec<_>>().join("\n    ")
    };
    failed.map(describe).collect()
}

/// Runs a program that must succeed.
pub(crate) fn must(command: &mut Command) -> Result<(), Failure> {
    if stream(command)?.is_success { Ok(()) } else { Err(Failure::new(format!("{} failed", words(command)))) }
}

/// Runs a program to its end. Passes each line that it prints to `sink`, with its line end. Returns
/// whether the program succeeded.
pub(crate) fn each_line(command: &mut Command, mut sink: impl FnMut(&str)) -> Result<bool, Failure> {
    eprintln!("+ {}", words(command));
    let words = words(command);
    let told = |error| Failure::new(format!("{words}: {error}"));
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(told)?;
    if let Some(stdout) = child.stdout.take() {
        let mut lines = BufReader::new(stdout);
        let mut line = Vec::new();
        while lines.read_until(b'\n', &mut line).map_err(told)? > 0 {
            sink(&String::from_utf8_lossy(&line));
            std::io::stdout().flush().map_err(told)?;
            line.clear();
        }
    }
    let status = child.wait().map_err(told)?;
    Ok(status.success())
}

/// Runs a program that must succeed, and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String, Failure> {
    match command.stdin(Stdio::null()).stderr(Stdio::inherit()).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(_) => Err(Failure::new(format!("{} failed", words(command)))),
        Err(error) => Err(Failure::new(format!("{}: {error}", words(command)))),
    }
}

/// Returns whether a program succeeds with these arguments. Its output is dropped.
pub(crate) fn answers(command: &mut Command) -> bool {
    let silent = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    silent.status().is_ok_and(|status| status.success())
}

/// Returns a command as a user would type it, without its long `PATH`.
fn words(command: &Command) -> String {
    let program = command.get_program().to_string_lossy().into_owned();
    let name = program.rsplit('/').next().unwrap_or_default().to_owned();
    let set = command
        .get_envs()
        .filter(|(name, _)| *name != "PATH")
        .filter_map(|(name, value)| Some(format!("{}={:?}", name.to_string_lossy(), value?)));
    let args = command.get_args().map(|arg| arg.to_string_lossy().into_owned());
    set.chain([name]).chain(args).collect::<Vec<_>>().join(" ")
}

/// Reads `test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in
/// 0.01s`.
fn closing_line(line: &str) -> Option<Tally> {
    let (_, counts) = line.trim().strip_prefix("test result: ")?.split_once(". ")?;
    let count =
        |what: &str| counts.split("; ").find_map(|count| count.strip_suffix(what)?.trim().parse().ok());
    Some(Tally { passed: count("passed")?, failed: count("failed")?, skipped: count("ignored")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_tests_are_named_with_their_panics() {
        let output = "test a::b ... FAILED\ntest a::c ... ok\ntest a::d ... FAILED\n\n---- a::b stdout ----\n\
                      thread 'a::b' (7) panicked at a.rs:1:1:\ntoo late\nnote: run again\n";
        let first = "a::b\n    thread 'a::b' (7) panicked at a.rs:1:1:\n    too late";
        assert_eq!(Run::new(false, output).failures, [first, "a::d"]);
    }

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn closing_lines_of_test_runners_are_read() {
        let line = "test result: FAILED. 3 passed; 2 failed; 1 ignored; 0 measured; 4 filtered out; finished in 0.01s\n";
        assert_eq!(closing_line(line), Some(Tally { passed: 3, failed: 2, skipped: 1 }));
        assert_eq!(closing_line("test result: ok. many passed; 0 failed; 0 ignored"), None);
        assert_eq!(closing_line("test wire::a ... ok"), None);
    }

    #[test]
    fn closing_lines_of_several_runners_add_up() {
        let line = "test result: ok. 2 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out";
        let run = stream(&mut shell(&format!("echo '{line}'; echo '{line}'"))).expect("sh runs");
        assert!(run.is_success);
        assert_eq!(run.tests, Some(Tally { passed: 4, failed: 0, skipped: 0 }));
    }

    #[test]
    fn a_test_that_says_it_was_skipped_is_not_counted_as_passed() {
        let line = "test result: ok. 2 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out";
        let run = stream(&mut shell(&format!("echo 'skipped: no root'; echo '{line}'"))).expect("sh runs");
        assert_eq!(run.tests, Some(Tally { passed: 1, failed: 0, skipped: 1 }));
    }

    #[test]
    fn a_program_that_fails_or_is_missing_is_reported() {
        assert!(!stream(&mut shell("exit 3")).expect("sh runs").is_success);
        assert_eq!(must(&mut shell("exit 3")), Err(Failure::new("sh -c exit 3 failed")));
        assert!(stream(&mut Command::new("no-such-program-at-all")).is_err());
        assert!(!answers(&mut Command::new("no-such-program-at-all")));
    }
}
