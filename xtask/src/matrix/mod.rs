//! Runs all checks and tests, and compiles crates alone and for other systems. Prints one table.
//!
//! The default run takes a sample of what is long: random worlds, pairs of routers, and builds of
//! single crates. `--full` runs all of it, other systems, and the fuzzer.

mod skips;
mod walk;

use crate::systems::{self, CHECKED, MACOS, MINGW, TARGETS, Tools, WASM, WINDOWS};
use crate::workspace::{Package, Workspace, cargo};
use crate::{Failure, api, bench, checks, fuzz, sim};
use skips::Skips;
use walk::{How, Step, Task, walk};

/// How long a full run fuzzes each target.
const FUZZ_SECONDS: &str = "5";

/// `cargo xtask test-matrix`.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let is_full = arguments.iter().any(|argument| argument == "--full");
    let mut steps = steps(workspace, is_full);
    match arguments.iter().map(String::as_str).filter(|it| *it != "--full").collect::<Vec<_>>()[..] {
        [] => {}
        ["--only", word] => steps.retain(|step| step.what.contains(word)),
        ["--list"] => {
            steps.iter().for_each(|step| println!("{}", step.what));
            return Ok(());
        }
        _ => return Err(Failure::new("takes --full, and --list or --only and a word of the rows to run")),
    }
    if steps.is_empty() {
        return Err(Failure::new("no row has that word; `--full --list` lists all rows"));
    }
    let verdict = walk(workspace, steps, Skips::of_this_run());
    if !is_full {
        println!("{SAMPLED}");
    }
    verdict
}

const SAMPLED: &str = "This was a sample of the random cases. `--full` runs all of them, and adds \
                       each crate alone, other systems, the API and the fuzzer.";

/// `cargo xtask ci` runs what is needed before a push: the checks, and the quick tests.
pub(crate) fn ci(workspace: &Workspace, _: &[String]) -> Result<(), Failure> {
    let mut steps = steps(workspace, false);
    steps.retain(|step| {
        !["alone:", "long tests:", "tests in networks"].iter().any(|it| step.what.starts_with(it))
    });
    walk(workspace, steps, Skips::of_this_run())
}

/// Returns all steps. Tests of real nodes often wait, so builds follow them and use the idle cores.
fn steps(workspace: &Workspace, is_full: bool) -> Vec<Step> {
    let mut steps = quick_checks();
    let [build, run, net] = tests(is_full);
    let [long_build, long_run] = long_tests(workspace, is_full);
    steps.extend([build, run, long_build, net]);
    steps.extend(slow_checks(workspace));
    steps.push(long_run);
    steps.extend(crates_alone(workspace, is_full));
    steps.push(step("no_std", How::Check(checks::find_bare)));
    if is_full {
        steps.extend(other_systems(workspace));
        steps.push(step("api", How::Task(Box::new(|workspace| api::run(workspace, &[])))));
        let arguments = ["--seconds", FUZZ_SECONDS].map(String::from);
        steps.push(step("fuzz", How::Task(Box::new(move |workspace| fuzz::run(workspace, &arguments)))));
    }
    steps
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

/// Returns the build and the run of a plain `cargo test`, and then the tests that it leaves out.
fn tests(is_full: bool) -> [Step; 3] {
    let test = |args: &[&str]| {
        let mut command = cargo();
        command.args(["test", "--workspace"]).args(args).envs(is_full.then_some(("COSYNC_FULL", "1")));
        command
    };
    let mut net = test(&["--test", "net"]);
    // These tests mostly wait, so more of them run at once than a small machine has cores.
    let is_small = std::thread::available_parallelism().is_ok_and(|cores| cores.get() < 4);
    if is_small && std::env::var_os("RUST_TEST_THREADS").is_none() {
        net.env("RUST_TEST_THREADS", "4");
    }
    [
        step("cargo test: build", How::Program(test(&["--no-run"]))),
        step("cargo test: run", How::Waiting(test(&["--no-fail-fast"]))),
        step("tests in networks", How::Waiting(net)),
    ]
}

/// Returns the build and the run of the tests that need optimisation.
fn long_tests(workspace: &Workspace, is_full: bool) -> [Step; 2] {
    let mut build = sim::long_tests(workspace);
    build.arg("--no-run");
    let mut run = sim::long_tests(workspace);
    run.envs(is_full.then_some(("COSYNC_FULL", "1")));
    [step("long tests: build", How::Program(build)), step("long tests: run", How::Program(run))]
}

fn slow_checks(workspace: &Workspace) -> Vec<Step> {
    let clippy = |how: How| {
        if checks::has_clippy() { how } else { How::Skipped("clippy is not installed".into()) }
    };
    vec![
        step(
            "clippy",
            clippy(program(&look(&["--workspace", "--all-targets", "--features=cs-tests/bench,long-tests"]))),
        ),
        step("docs", How::Program(checks::doc_command())),
        step("clippy of pure code", clippy(How::Program(checks::purity(workspace)))),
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
            if !is_full && row != SAMPLE {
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

/// The one build of a single crate that every run has, for the tests of its portable cryptography.
const SAMPLE: (&str, &[&str]) = ("cs-crypto", &[]);

/// Returns the steps that build for other systems, and run what an emulator can run.
fn other_systems(workspace: &Workspace) -> Vec<Step> {
    let tools = Tools::of(workspace);
    let row = |what: &str, triples: &[&str], programs: &[&str], task: Task| {
        let how = match tools.require(triples, programs) {
            Ok(()) => How::Task(task),
            Err(lack) => How::Skipped(lack.to_string()),
        };
        step(format!("system: {what}"), how)
    };
    let mut steps = vec![row("check for macOS and Windows", &CHECKED, &[], Box::new(systems::check))];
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

fn step(what: impl Into<String>, how: How) -> Step {
    Step { what: what.into(), how }
}

/// Returns a step that runs cargo.
fn program(args: &[&str]) -> How {
    let mut command = cargo();
    command.args(args);
    How::Program(command)
}

#[cfg(test)]
mod tests {
    use super::*;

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
