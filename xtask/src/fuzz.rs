//! Fuzzes with libFuzzer on all cores, or replays the corpora.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, thread};

use crate::workspace::{Workspace, cargo};
use crate::{Failure, process, table};

/// Seconds for each target, unless `--seconds` gives another number.
const SECONDS: NonZero<u32> = NonZero::new(60).expect("it is not 0");

/// Compiler flags that show libFuzzer which code an input reaches. They are those of cargo-fuzz,
/// without a sanitizer, which stable Rust lacks.
const COVERAGE: &[&str] = &[
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
];

/// The parsed command line.
#[derive(Debug, PartialEq, Eq)]
struct Options {
    /// Targets and crates. Without any, all targets run.
    names: Vec<String>,
    seconds: NonZero<u32>,
    is_replay: bool,
}

/// What libFuzzer reports about one target.
#[derive(Debug, Default, PartialEq, Eq)]
struct Outcome {
    executions: Option<u64>,
    /// The edges between blocks of code that inputs have reached.
    coverage: Option<u64>,
    finding: Option<String>,
    /// The file with the input that caused the finding.
    input: Option<String>,
}

/// `cargo xtask fuzz [TARGET|CRATE]... [--seconds N] [--replay]`.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let options = Options::parse(arguments)?;
    if options.is_replay && options.names.is_empty() {
        return process::must(cargo().args(["test", "--workspace", "--test", "replay"]));
    }
    let targets = options.chosen(targets(workspace)?)?;
    if options.is_replay {
        return process::must(cargo().args(["test", "--test", "replay"]).args(package_with(&targets)));
    }
    let program = built(workspace, &targets)?;
    let logs = workspace.target.join("fuzz-logs");
    let outcomes = on_all_cores(&targets, |target| {
        let log = logs.join(target);
        let outcome = fuzzer(workspace, &program, target, options.seconds)
            .and_then(|mut command| Outcome::of(&mut command, &log))
            .unwrap_or_else(|error| Outcome {
                finding: Some(format!("cannot run: {error}")),
                ..Outcome::default()
            });
        eprintln!("{target}: {}", outcome.finding.as_deref().unwrap_or("no finding"));
        outcome
    });
    println!("\n{}", report(&targets, &outcomes).join("\n"));
    match outcomes.iter().filter(|outcome| outcome.finding.is_some()).count() {
        0 => Ok(()),
        failed => Err(Failure::new(format!(
            "{failed} of {} targets failed; the logs are in {}",
            targets.len(),
            logs.display()
        ))),
    }
}

/// Returns the names of the targets. Each has a directory in `fuzz/corpus`.
fn targets(workspace: &Workspace) -> Result<Vec<String>, Failure> {
    let folder = workspace.root.join("fuzz/corpus");
    let failure = |error| Failure::new(format!("{}: {error}", folder.display()));
    let mut names = Vec::new();
    for entry in fs::read_dir(&folder).map_err(failure)? {
        names.push(entry.map_err(failure)?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

/// Returns the crate of a target, without `cs-`. A feature of cs-fuzz has this name.
fn crate_of(target: &str) -> &str {
    target.split_once('_').map_or(target, |(first, _)| first)
}

/// Returns the arguments of cargo that select cs-fuzz with only the crates of these targets.
fn package_with(targets: &[String]) -> [String; 5] {
    let features: BTreeSet<&str> = targets.iter().map(|target| crate_of(target)).collect();
    let features = Vec::from_iter(features).join(",");
    ["--package", "cs-fuzz", "--no-default-features", "--features", &features].map(str::to_owned)
}

/// Builds the fuzzer with the crates of these targets, and returns its path.
fn built(workspace: &Workspace, targets: &[String]) -> Result<PathBuf, Failure> {
    let host = process::output(Command::new("rustc").args(["--print", "host-tuple"]))?;
    let mut command = cargo();
    command.args(["build", "--profile", "fuzz", "--example", "fuzz", "--features", "libfuzzer"]);
    command.args(package_with(targets));
    // With `--target`, the flags do not apply to build scripts and macros, which could not be
    // linked with them.
    command.args(["--target", host.trim()]).env("RUSTFLAGS", COVERAGE.join(" "));
    process::must(&mut command)?;
    Ok(workspace.target.join(host.trim()).join("fuzz/examples/fuzz"))
}

/// Returns the command that fuzzes a target.
fn fuzzer(workspace: &Workspace, program: &Path, target: &str, seconds: NonZero<u32>) -> io::Result<Command> {
    let found = workspace.target.join("fuzz-corpus").join(target);
    fs::create_dir_all(&found)?;
    fs::create_dir_all(workspace.root.join("fuzz/artifacts"))?;
    let mut command = Command::new(program);
    // libFuzzer writes new inputs to the first folder. So the committed corpus does not grow by
    // itself.
    command
        .current_dir(&workspace.root)
        .env("FUZZ_TARGET", target)
        .arg(found)
        .arg(format!("fuzz/corpus/{target}"));
    command
        .args([format!("-artifact_prefix=fuzz/artifacts/{target}-"), format!("-max_total_time={seconds}")]);
    command.args(["-rss_limit_mb=2048", "-timeout=20", "-print_final_stats=1"]);
    // The default choice of inputs takes time by the square of the coverage. With the engine, that
    // is several times as long as the input itself.
    command.arg("-entropic=0");
    Ok(command)
}

/// Runs a job for each target, as many at a time as there are cores. Returns the results in the
/// order of the targets.
fn on_all_cores<T: Send>(targets: &[String], job: impl Fn(&str) -> T + Sync) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let work = || {
        let places = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        places.map_while(|place| Some((place, job(targets.get(place)?)))).collect::<Vec<_>>()
    };
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let mut results: Vec<(usize, T)> = thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a job does not panic")).collect()
    });
    results.sort_by_key(|(place, _)| *place);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Returns the table of all outcomes, and then the inputs that failed.
fn report(targets: &[String], outcomes: &[Outcome]) -> Vec<String> {
    let number = |number: Option<u64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
    let row = |(target, it): (&String, &Outcome)| {
        vec![
            target.clone(),
            number(it.executions),
            number(it.coverage),
            it.finding.clone().unwrap_or_default(),
        ]
    };
    let rows: Vec<_> = targets.iter().zip(outcomes).map(row).collect();
    let mut lines = table::render(&["target", "executions", "coverage", "finding"], &[1, 2], &rows);
    lines.extend(outcomes.iter().filter_map(|it| Some(format!("failing input: {}", it.input.as_ref()?))));
    lines
}

impl Outcome {
    /// Runs libFuzzer with its output in a file, and reads that.
    fn of(command: &mut Command, log: &Path) -> io::Result<Self> {
        log.parent().map_or(Ok(()), fs::create_dir_all)?;
        let file = File::create(log)?;
        let status = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).status()?;
        let text = String::from_utf8_lossy(&fs::read(log)?).into_owned();
        let after = |words: &str| {
            text.lines().filter_map(|line| line.split_once(words)).next_back().map(|(_, rest)| rest)
        };
        let number = |words| after(words)?.split_whitespace().next()?.parse().ok();
        let panic = after(" panicked at ").map(|place| format!("panic at {}", place.trim_end_matches(':')));
        let finding = panic.or_else(|| after("SUMMARY: libFuzzer: ").map(str::to_owned));
        Ok(Self {
            executions: number("stat::number_of_executed_units:"),
            coverage: number(" cov: "),
            finding: (!status.success()).then(|| finding.unwrap_or_else(|| status.to_string())),
            // libFuzzer also writes down inputs that are only slow.
            input: after("Test unit written to ").filter(|_| !status.success()).map(str::to_owned),
        })
    }
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self, Failure> {
        let mut options = Self { names: Vec::new(), seconds: SECONDS, is_replay: false };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--replay" => options.is_replay = true,
                "--seconds" => {
                    let seconds = arguments.next().and_then(|seconds| seconds.parse().ok());
                    options.seconds =
                        seconds.ok_or_else(|| Failure::new("--seconds takes a number above 0"))?;
                }
                name if !name.starts_with('-') => options.names.push(name.to_owned()),
                other => return Err(Failure::new(format!("unknown argument `{other}`"))),
            }
        }
        Ok(options)
    }

    /// Returns the targets that the user named, or all.
    fn chosen(&self, mut targets: Vec<String>) -> Result<Vec<String>, Failure> {
        let means =
            |name: &str, target: &str| name == target || name.trim_start_matches("cs-") == crate_of(target);
        if let Some(name) = self.names.iter().find(|name| !targets.iter().any(|target| means(name, target))) {
            let names = targets.join(", ");
            return Err(Failure::new(format!(
                "`{name}` is not a target or a crate; the targets are {names}"
            )));
        }
        targets.retain(|target| self.names.is_empty() || self.names.iter().any(|name| means(name, target)));
        Ok(targets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(words: &[&str]) -> Vec<String> {
        words.iter().map(|&word| word.to_owned()).collect()
    }

    #[test]
    fn arguments_are_read_in_any_order_and_invalid_ones_refused() {
        let parse = |arguments| Options::parse(&owned(arguments));
        let options = Options { names: owned(&["a", "b"]), seconds: NonZero::<u32>::MIN, is_replay: false };
        assert_eq!(parse(&["a", "--seconds", "1", "b"]), Ok(options));
        assert_eq!(
            parse(&["--replay"]),
            Ok(Options { names: Vec::new(), seconds: SECONDS, is_replay: true })
        );
        // libFuzzer would take 0 seconds as no limit.
        for wrong in [&["--seconds"][..], &["--seconds", "x"], &["--seconds", "0"], &["--what"]] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_name_is_a_target_or_a_crate() {
        let all = owned(&["crdt_change", "crdt_changes", "dht_reply"]);
        let chosen = |arguments: &[&str]| Options::parse(&owned(arguments))?.chosen(all.clone());
        assert_eq!(chosen(&[]).as_ref(), Ok(&all));
        assert_eq!(chosen(&["crdt"]), Ok(owned(&["crdt_change", "crdt_changes"])));
        assert_eq!(chosen(&["cs-dht", "crdt_change", "dht_reply"]), Ok(owned(&["crdt_change", "dht_reply"])));
        let refusal = "`cr` is not a target or a crate; the targets are crdt_change, crdt_changes, dht_reply";
        assert_eq!(chosen(&["dht", "cr"]), Err(Failure::new(refusal)));
    }

    #[test]
    fn all_targets_run_and_are_reported_whatever_one_finds() {
        let output_of = |target: &str| match target {
            "panics" => {
                "echo '#2 INITED cov: 7 ft: 9'; echo \"thread 'main' (1) panicked at src/a.rs:1:2:\"; \
                 echo 'SUMMARY: libFuzzer: deadly signal'; echo 'prefix; Test unit written to a-crash'; \
                 echo 'stat::number_of_executed_units: 3'; exit 77"
            }
            "hangs" => "echo 'SUMMARY: libFuzzer: timeout' >&2; exit 70",
            "ends" => "exit 1",
            _ => {
                "echo '#2 INITED cov: 7 ft: 9'; echo '#50 DONE cov: 12 ft: 20'; echo 'stat::number_of_executed_units: 50'"
            }
        };
        let logs = std::env::temp_dir().join(format!("xtask-fuzz-{}", std::process::id()));
        let targets = owned(&["panics", "hangs", "ends", "holds"]);
        let outcomes = on_all_cores(&targets, |target| {
            Outcome::of(Command::new("sh").args(["-c", output_of(target)]), &logs.join(target))
                .expect("sh runs")
        });
        fs::remove_dir_all(logs).expect("the logs were written");
        let rows = [
            "panics           3         7  panic at src/a.rs:1:2",
            "hangs            -         -  timeout",
            "ends             -         -  exit status: 1",
            "holds           50        12",
            "failing input: a-crash",
        ];
        assert_eq!(report(&targets, &outcomes)[2..], rows);
    }
}
