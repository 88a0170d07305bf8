//! Fuzzes with libFuzzer, or replays the corpora.

use std::path::PathBuf;
use std::process::Command;

use crate::workspace::{Workspace, cargo};
use crate::{Failure, process};

/// The package of the fuzz targets.
const PACKAGE: &str = "cs-fuzz";

/// Seconds for each target, unless `--seconds` gives another number.
const SECONDS: u64 = 60;

/// Compiler flags that show libFuzzer which code an input reaches. They are those of cargo-fuzz,
/// without a sanitizer: the decoders have no unsafe code, and run twice as fast without one.
const COVERAGE: &[&str] = &[
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
    "-Ccodegen-units=1",
    "-Cdebug-assertions",
];

/// The parsed command line.
#[derive(Debug, PartialEq, Eq)]
struct Options {
    target: Option<String>,
    seconds: u64,
    is_replay: bool,
}

/// `cargo xtask fuzz [TARGET] [--seconds N] [--replay]`.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let options = Options::parse(arguments)?;
    let targets = options.chosen(targets(workspace)?)?;
    if options.is_replay {
        return process::must(cargo().args(["test", "--package", PACKAGE]));
    }
    let program = built(workspace)?;
    for target in &targets {
        // libFuzzer writes new inputs to the first folder. So the committed corpus does not grow by
        // itself.
        let found = folder(workspace.target.join("fuzz-corpus").join(target))?;
        let faults = folder(workspace.root.join("fuzz/artifacts").join(target))?;
        let mut command = Command::new(&program);
        command.env("FUZZ_TARGET", target).arg(found).arg(workspace.root.join("fuzz/corpus").join(target));
        command.arg(format!("-artifact_prefix={}/", faults.display()));
        command.arg(format!("-max_total_time={}", options.seconds));
        command.args(["-rss_limit_mb=2048", "-timeout=10"]);
        process::must(&mut command)?;
    }
    Ok(())
}

fn folder(path: PathBuf) -> Result<PathBuf, Failure> {
    std::fs::create_dir_all(&path).map_err(|error| Failure::new(format!("{}: {error}", path.display())))?;
    Ok(path)
}

/// Builds the fuzzer, and returns its path.
fn built(workspace: &Workspace) -> Result<PathBuf, Failure> {
    let told = Command::new("rustc").args(["--print", "host-tuple"]).output();
    let told = told.map_err(|error| Failure::new(format!("rustc: {error}")))?;
    let host = String::from_utf8_lossy(&told.stdout);
    let host = host.trim();
    let target = workspace.target.join("fuzz");
    let mut command = cargo();
    // With `--target`, the flags do not apply to build scripts and macros, which could not be
    // linked with them.
    command.args([
        "build",
        "--release",
        "--package",
        PACKAGE,
        "--features",
        "libfuzzer",
        "--example",
        "fuzz",
    ]);
    command.args(["--target", host, "--target-dir"]).arg(&target);
    command.env("RUSTFLAGS", COVERAGE.join(" "));
    command.env("CARGO_PROFILE_RELEASE_LTO", "off").env("CARGO_PROFILE_RELEASE_DEBUG", "line-tables-only");
    process::must(&mut command)?;
    Ok(target.join(host).join("release/examples/fuzz"))
}

/// Returns the names of the targets. Each has a directory in `fuzz/corpus`.
fn targets(workspace: &Workspace) -> Result<Vec<String>, Failure> {
    let folder = workspace.root.join("fuzz/corpus");
    let failure = |error| Failure::new(format!("{}: {error}", folder.display()));
    let mut names = Vec::new();
    for entry in std::fs::read_dir(&folder).map_err(failure)? {
        names.push(entry.map_err(failure)?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self, Failure> {
        let mut options = Self { target: None, seconds: SECONDS, is_replay: false };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--replay" => options.is_replay = true,
                "--seconds" => {
                    let seconds = arguments.next().and_then(|seconds| seconds.parse().ok());
                    options.seconds = seconds.ok_or_else(|| Failure::new("--seconds takes a number"))?;
                }
                name if !name.starts_with('-') && options.target.is_none() => {
                    options.target = Some(name.to_owned())
                }
                other => return Err(Failure::new(format!("unknown argument `{other}`"))),
            }
        }
        Ok(options)
    }

    /// Returns the target that the user named, or all.
    fn chosen(&self, targets: Vec<String>) -> Result<Vec<String>, Failure> {
        let Some(wanted) = &self.target else { return Ok(targets) };
        if self.is_replay {
            return Err(Failure::new("--replay runs all targets, and takes no name"));
        }
        if !targets.contains(wanted) {
            let names = targets.join(", ");
            return Err(Failure::new(format!("`{wanted}` is not a target; the targets are {names}")));
        }
        Ok(vec![wanted.clone()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &[&str]) -> Result<Options, Failure> {
        Options::parse(&arguments.iter().map(|&argument| argument.to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn arguments_are_read_in_any_order_and_invalid_ones_refused() {
        let options = Options { target: Some("ticket".to_owned()), seconds: 5, is_replay: false };
        assert_eq!(parse(&["--seconds", "5", "ticket"]), Ok(options));
        assert_eq!(parse(&["--replay"]), Ok(Options { target: None, seconds: SECONDS, is_replay: true }));
        for wrong in [&["--seconds"][..], &["--seconds", "x"], &["a", "b"], &["--what"]] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn unknown_targets_are_refused() {
        let all = || vec!["dht_reply".to_owned(), "dht_request".to_owned()];
        let chosen = |arguments: &[&str]| parse(arguments).and_then(|options| options.chosen(all()));
        assert_eq!(chosen(&[]), Ok(all()));
        assert_eq!(chosen(&["dht_reply"]), Ok(vec!["dht_reply".to_owned()]));
        let refusal = "`dht` is not a target; the targets are dht_reply, dht_request";
        assert_eq!(chosen(&["dht"]), Err(Failure::new(refusal)));
        assert!(chosen(&["dht_reply", "--replay"]).is_err());
    }
}
