//! `cargo xtask` runs the project's own tasks. `README.md` explains them.

mod api;
mod bare;
mod bench;
mod checks;
mod cites;
mod fuzz;
mod layers;
mod lexer;
mod licences;
mod matrix;
mod process;
mod programs;
mod report;
mod sim;
mod systems;
mod table;
mod tidy;
mod tree;
mod workspace;

use std::process::ExitCode;

pub(crate) use report::Failure;
use workspace::Workspace;

/// A subcommand.
struct Task {
    name: &'static str,
    arguments: &'static str,
    about: &'static str,
    /// How long it takes on two cores after the workspace was built.
    takes: &'static str,
    run: fn(&Workspace, &[String]) -> Result<(), Failure>,
}

const TASKS: &[Task] = &[
    Task {
        name: "layers",
        arguments: "",
        about: "check that crates, and the folders of the large ones, import only downward",
        takes: "a second",
        run: checks::layers,
    },
    Task {
        name: "tidy",
        arguments: "",
        about: "check files, names and pure code against the house style",
        takes: "a minute",
        run: checks::tidy,
    },
    Task {
        name: "cites",
        arguments: "",
        about: "check that each rule of a PROTOCOL.md is cited by code and a test of its crate",
        takes: "a second",
        run: checks::cites,
    },
    Task {
        name: "bare",
        arguments: "",
        about: "check that no_std crates, and all below them, need no standard library",
        takes: "a minute",
        run: checks::bare,
    },
    Task {
        name: "licences",
        arguments: "",
        about: "check the dependencies against deny.toml",
        takes: "a second",
        run: checks::licences,
    },
    Task {
        name: "api",
        arguments: "[COMMIT]",
        about: "check that programs written against the last release, or that commit, still compile",
        takes: "ten minutes",
        run: api::run,
    },
    Task {
        name: "docs",
        arguments: "[--open]",
        about: "build the documentation; warnings are errors",
        takes: "a minute",
        run: checks::docs,
    },
    Task {
        name: "sim",
        arguments: "[--seed N] [--seeds N | --minutes N | --script FILE] [--shrink] [--trace]",
        about: "run random worlds in the simulator; tests/sim/README.md has all options",
        takes: "seconds for a world, after an optimised build",
        run: sim::run,
    },
    Task {
        name: "test-long",
        arguments: "[WORD] [--nocapture]",
        about: "run the tests that `cargo test` leaves to an optimised build",
        takes: "a quarter of an hour, after that build",
        run: sim::test_long,
    },
    Task {
        name: "soak",
        arguments: "[--minutes 60] [--seed N] [--plant]",
        about: "run real nodes through random faults, and check that no file is lost",
        takes: "an hour and a few minutes",
        run: sim::soak,
    },
    Task {
        name: "fuzz",
        arguments: "[TARGET|CRATE]... [--seconds N] [--replay]",
        about: "fuzz the decoders, or replay the known inputs",
        takes: "a minute a target, after a build of its own; --replay: seconds",
        run: fuzz::run,
    },
    Task {
        name: "bench",
        arguments: "[NAME] [--json] [-- ARGUMENTS]",
        about: "list the benchmarks, or run one",
        takes: "minutes, after a release build",
        run: bench::run,
    },
    Task {
        name: "setup",
        arguments: "[--for-check]",
        about: "install the compilers and emulators for other systems that this machine lacks",
        takes: "a few minutes",
        run: systems::setup::run,
    },
    Task {
        name: "package",
        arguments: "[--target TARGET|all]... [--quick]",
        about: "build archives and Debian packages, and let each sync with a native node",
        takes: "a release build and a few minutes for each target",
        run: systems::package::run,
    },
    Task {
        name: "ci",
        arguments: "",
        about: "run the checks and `cargo test`",
        takes: "half an hour",
        run: matrix::ci,
    },
    Task {
        name: "test-matrix",
        arguments: "[--full] [--only WORD] [--list]",
        about: "run the checks and all tiers of tests; --full adds crates alone and other systems",
        takes: "an hour; --full: a few hours",
        run: matrix::run,
    },
];

/// Runs the task that the command line names.
pub fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let name = arguments.next().unwrap_or_default();
    let Some(task) = TASKS.iter().find(|task| task.name == name) else {
        return usage(&name);
    };
    let arguments: Vec<String> = arguments.collect();
    if is_help_wanted(&arguments) {
        println!("{}", task.help());
        return ExitCode::SUCCESS;
    }
    match Workspace::load().and_then(|workspace| (task.run)(&workspace, &arguments)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask {name}: {failure}");
            ExitCode::FAILURE
        }
    }
}

/// Returns whether the user asks for the help of a task. Arguments after `--` belong to a program
/// that the task runs.
fn is_help_wanted(arguments: &[String]) -> bool {
    let own = arguments.iter().take_while(|argument| *argument != "--");
    own.into_iter().any(|argument| matches!(argument.as_str(), "--help" | "-h"))
}

impl Task {
    fn help(&self) -> String {
        let usage = format!("cargo xtask {} {}", self.name, self.arguments);
        format!("{}\n  {}. Takes {}.", usage.trim_end(), self.about, self.takes)
    }
}

/// Prints all tasks. Fails if a task was named that does not exist.
fn usage(name: &str) -> ExitCode {
    let is_asked = matches!(name, "" | "help" | "--help" | "-h");
    if !is_asked {
        eprintln!("xtask: there is no task `{name}`");
    }
    for task in TASKS {
        println!("{}", task.help());
    }
    if is_asked { ExitCode::SUCCESS } else { ExitCode::from(2) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_task_is_in_the_readme() {
        let readme = include_str!("../README.md");
        for task in TASKS {
            assert!(readme.contains(&format!("`{}", task.name)), "{}", task.name);
        }
    }

    #[test]
    fn help_after_two_dashes_is_passed_to_the_program() {
        let is_wanted = |arguments: &[&str]| {
            is_help_wanted(&arguments.iter().map(|&argument| argument.to_owned()).collect::<Vec<_>>())
        };
        assert!(is_wanted(&["--help"]) && is_wanted(&["crdt", "-h"]));
        assert!(!is_wanted(&["crdt"]) && !is_wanted(&["crdt", "--", "--help"]));
    }
}
