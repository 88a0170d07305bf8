//! Compiles each crate alone, then runs all tests and all checks. Prints one table.
//!
//! The default run takes a sample of what is long: random worlds, pairs of routers, other systems,
//! and builds of single crates. `--full` runs all of it.

use std::process::Command;

use crate::layers::NODE_PARTS;
use crate::process::{self, Tally};
use crate::report::Findings;
use crate::systems::{self, CHECKED, MACOS, MINGW, TARGETS, Tools, WASM, WINDOWS};
use crate::workspace::{Package, Workspace, cargo};
use crate::{Failure, bench, checks, programs, table};

/// A step, which is a row of the matrix.
struct Step {
    what: String,
    how: How,
}

enum How {
    /// A check of this program. Each item that it accepts counts as a passed test.
    Check(fn(&Workspace) -> Result<Findings, Failure>),
    /// A program. Its exit code and the tests that it reports determine the result.
    Program(Command),
    /// A task of this program, which counts as one test.
    Task(Task),
    /// A step that this machine cannot run, with the reason.
    Skipped(String),
}

type Task = Box<dyn FnOnce(&Workspace) -> Result<(), Failure>>;

/// The result of a step.
struct Row {
    what: String,
    tally: Tally,
    seconds: f64,
    note: String,
}

/// `cargo xtask test-matrix`.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let is_full = arguments.iter().any(|argument| argument == "--full");
    let mut steps = quick_checks();
    steps.extend(crates_alone(workspace, is_full));
    steps.extend(other_systems(workspace, is_full));
    steps.push(tests_together(is_full));
    steps.extend(slow_checks(workspace));
    match arguments.iter().map(String::as_str).filter(|it| *it != "--full").collect::<Vec<_>>()[..] {
        [] => {}
        ["--only", word] => steps.retain(|step| step.what.contains(word)),
        ["--list"] => {
            steps.iter().for_each(|step| println!("{}", step.what));
            return Ok(());
        }
        _ => return Err(Failure::new("takes --full, and --list or --only and a word of the rows to run")),
    }
    walk(workspace, steps)
}

/// `cargo xtask ci` runs what is needed before a push: the matrix without the builds of single
/// crates, and without the builds for other systems.
pub(crate) fn ci(workspace: &Workspace, _: &[String]) -> Result<(), Failure> {
    let mut steps = quick_checks();
    steps.push(tests_together(false));
    steps.extend(slow_checks(workspace));
    walk(workspace, steps)
}

/// Returns the checks that need no build.
fn quick_checks() -> Vec<Step> {
    let fmt = |args: &[&str]| {
        if !checks::has_rustfmt() {
            return How::Skipped("rustfmt is not installed".into());
        }
        program(&[&["fmt", "--check"], args].concat())
    };
    let deny = match checks::has_cargo_deny() {
        true => How::Program(checks::cargo_deny()),
        false => How::Check(checks::find_licences),
    };
    vec![
        step("fmt", fmt(&["--all"])),
        step("fmt peers", fmt(&["--manifest-path", bench::PEERS])),
        step("layers", How::Check(checks::find_layers)),
        step("tidy", How::Check(checks::find_tidy)),
        step("cites", How::Check(checks::find_cites)),
        step(if checks::has_cargo_deny() { "cargo deny" } else { "licences, bans, sources" }, deny),
    ]
}

/// Returns a step for each published crate and set of its features. The crate is compiled alone, so
/// the step fails if it relies on a feature that only another crate turns on. A full run also
/// compiles its tests and examples, with the default features.
fn crates_alone(workspace: &Workspace, is_full: bool) -> Vec<Step> {
    let mut steps = Vec::new();
    for package in workspace.packages.iter().filter(|package| package.is_published) {
        for features in feature_sets(package) {
            let row = (package.name.as_str(), features);
            if !is_full && is_of_node(package) && !NODE_SAMPLE.contains(&row) {
                continue;
            }
            let crate_and_features = [&["-p", &package.name], features].concat();
            let args = match OTHER_CODE.contains(&row) {
                true => [&["test"], &crate_and_features[..]].concat(),
                false if is_full && features.is_empty() => {
                    look(&[&["--all-targets"], &crate_and_features[..]].concat())
                }
                false => look(&crate_and_features),
            };
            steps.push(step([&["alone:", &package.name], features].concat().join(" "), program(&args)));
        }
    }
    steps
}

/// The builds of the node's crates that every run has: a folder alone, and an embedded node.
const NODE_SAMPLE: [(&str, &[&str]); 2] = [("cs-folder", &[]), ("cs-node", &["--no-default-features"])];

fn is_of_node(package: &Package) -> bool {
    package.name == "cs-node" || NODE_PARTS.contains(&package.name.as_str())
}

/// Returns the steps for other systems. Every run checks that the program compiles for macOS and
/// Windows. A full run also builds for each system, and runs what an emulator can run.
fn other_systems(workspace: &Workspace, is_full: bool) -> Vec<Step> {
    let tools = Tools::of(workspace);
    let row = |what: &str, triples: &[&str], programs: &[&str], task: Task| {
        let how = match tools.require(triples, programs) {
            Ok(()) => How::Task(task),
            Err(lack) => How::Skipped(lack.to_string()),
        };
        step(format!("system: {what}"), how)
    };
    let mut steps = vec![row("check for macOS and Windows", &CHECKED, &[], Box::new(systems::check))];
    if is_full {
        steps.push(row("link for macOS", &[MACOS], &systems::ZIG, Box::new(systems::link_for_macos)));
        steps.push(row("tests under Wine", &[WINDOWS], &[MINGW, "wine"], Box::new(systems::test_under_wine)));
        steps.push(row("WebAssembly in Node", &[WASM], &["node"], Box::new(systems::run_wasm)));
        for target in &TARGETS {
            let task = Box::new(|workspace: &Workspace| systems::package::make(workspace, target, true));
            steps.push(row(
                &format!("packages for {}", target.triple),
                &[target.triple],
                &target.programs(),
                task,
            ));
        }
    }
    steps
}

/// Returns the arguments that compile and check code without building it. All steps use the same
/// ones, so that each crate is compiled once for each set of features.
fn look<'a>(what: &[&'a str]) -> Vec<&'a str> {
    match checks::has_clippy() {
        true => [&["clippy"], what, &["--", "-D", "warnings"]].concat(),
        false => [&["check"], what].concat(),
    }
}

/// Sets of features that need a test run of their own. They select portable code. The tests of the
/// whole workspace turn on all features, so they do not run that code.
const OTHER_CODE: [(&str, &[&str]); 2] = [("cs-crypto", &[]), ("cs-erasure", &["--no-default-features"])];

/// Returns the sets of features to compile: the default ones, none, and all.
fn feature_sets(package: &Package) -> Vec<&'static [&'static str]> {
    let mut sets: Vec<&[&str]> = vec![&[]];
    if package.has_defaults {
        sets.push(&["--no-default-features"]);
    }
    if package.has_optional {
        sets.push(&["--all-features"]);
    }
    sets
}

/// Returns the step that runs all tests from one build, which includes the examples.
fn tests_together(is_full: bool) -> Step {
    let mut command = cargo();
    command.args(["test", "--workspace", "--no-fail-fast"]).envs(is_full.then_some(("COSYNC_FULL", "1")));
    // Tests of real nodes mostly wait, so more of them run at once than a small machine has cores.
    let is_small = std::thread::available_parallelism().is_ok_and(|cores| cores.get() < 4);
    if is_small && std::env::var_os("RUST_TEST_THREADS").is_none() {
        command.env("RUST_TEST_THREADS", "4");
    }
    step("together", How::Program(command))
}

fn slow_checks(workspace: &Workspace) -> Vec<Step> {
    let clippy = |how: How| {
        if checks::has_clippy() { how } else { How::Skipped("clippy is not installed".into()) }
    };
    vec![
        step(
            "clippy",
            clippy(program(&look(&["--workspace", "--all-targets", "--features=cs-tests/bench"]))),
        ),
        step("no_std", How::Check(checks::find_bare)),
        step("clippy of pure code", clippy(How::Program(checks::purity(workspace)))),
        step("docs", How::Program(checks::doc_command())),
    ]
}

fn step(what: impl Into<String>, how: How) -> Step {
    Step { what: what.into(), how }
}

/// Returns a step that runs cargo.
fn program(args: &[&str]) -> How {
    let mut command = cargo();
    command.args(args);
    How::Program(command)
}

/// Runs every step, even after failures, and prints the table.
fn walk(workspace: &Workspace, steps: Vec<Step>) -> Result<(), Failure> {
    let count = steps.len();
    let mut rows = Vec::new();
    for (number, step) in (1..).zip(steps) {
        println!("\n=== {number}/{count} {}", step.what);
        let row = take(workspace, step);
        println!("=== {}: {} in {:.0} s", row.what, row.outcome(), row.seconds);
        rows.push(row);
    }
    conclude(&rows)
}

fn take(workspace: &Workspace, step: Step) -> Row {
    let began = std::time::Instant::now();
    let (tally, note) = match step.how {
        How::Check(check) => match check(workspace) {
            Ok(findings) => {
                let failed = findings.refused();
                (Tally { passed: findings.checked.saturating_sub(failed), failed, skipped: 0 }, String::new())
            }
            Err(failure) => (Tally { failed: 1, ..Tally::default() }, failure.to_string()),
        },
        How::Program(mut command) => match process::stream(&mut command) {
            Ok(run) => (count(run.is_success, run.tests), String::new()),
            Err(failure) => (Tally { failed: 1, ..Tally::default() }, failure.to_string()),
        },
        How::Task(task) => {
            let done = task(workspace).inspect_err(|failure| println!("{failure}"));
            (count(done.is_ok(), None), String::new())
        }
        How::Skipped(why) => (Tally { skipped: 1, ..Tally::default() }, why),
    };
    Row { what: step.what, tally, seconds: began.elapsed().as_secs_f64(), note }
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

/// Prints the table. Fails if a step has failed.
fn conclude(rows: &[Row]) -> Result<(), Failure> {
    let mut total =
        Row { what: "total".to_owned(), tally: Tally::default(), seconds: 0.0, note: String::new() };
    for row in rows {
        total.tally += row.tally;
        total.seconds += row.seconds;
    }
    let cells: Vec<Vec<String>> = rows.iter().chain([&total]).map(Row::cells).collect();
    println!();
    for line in table::render(&["what", "passed", "failed", "skipped", "seconds", ""], &[1, 2, 3, 4], &cells)
    {
        println!("{line}");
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

    fn shell(script: &str) -> Step {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        step(script, How::Program(command))
    }

    fn nowhere() -> Workspace {
        Workspace { root: "nowhere".into(), target: "nowhere".into(), packages: Vec::new() }
    }

    #[test]
    fn a_failed_step_fails_the_matrix_and_later_steps_still_run() {
        let dir = std::env::temp_dir().join(format!("cs-matrix-{}", std::process::id()));
        let steps = vec![shell("exit 1"), shell(&format!("echo reached > {}", dir.display()))];
        assert_eq!(walk(&nowhere(), steps), Err(Failure::new("failed: exit 1")));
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
            walk(&nowhere(), vec![step("check", How::Check(refuse))]),
            Err(Failure::new("failed: check"))
        );
    }

    #[test]
    fn steps_that_this_machine_cannot_run_are_skipped_and_fail_nothing() {
        let row = take(&nowhere(), step("fmt", How::Skipped("rustfmt is not installed".into())));
        assert_eq!(row.tally, Tally { passed: 0, failed: 0, skipped: 1 });
        assert_eq!(conclude(&[row]), Ok(()));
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
    fn a_crate_is_compiled_with_each_set_of_features_that_differs() {
        let package = |has_defaults, has_optional| {
            feature_sets(&Package { has_defaults, has_optional, ..Package::default() }).len()
        };
        assert_eq!(package(false, false), 1);
        assert_eq!(package(false, true), 2);
        assert_eq!(package(true, false), 2);
        assert_eq!(package(true, true), 3);
    }
}
