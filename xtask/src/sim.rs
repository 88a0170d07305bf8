//! The simulator, the long tests and the soak test.

use std::process::Command;

use crate::workspace::{LONG_TESTS, Package, Workspace, cargo};
use crate::{Failure, process};

/// Runs random worlds in the simulator.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    process::must(optimised(workspace, "build").args(["--example", "sim"]))?;
    process::must(Command::new(workspace.target.join("sim/examples/sim")).args(arguments))
}

/// Runs the long tests. The arguments are those of a test program, such as a word of a name.
pub(crate) fn test_long(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    process::must(long_tests(workspace).arg("--").args(arguments))
}

/// Returns the command that runs each target with long tests.
pub(crate) fn long_tests(workspace: &Workspace) -> Command {
    let mut command = optimised(workspace, "test");
    let targets = workspace.packages.iter().flat_map(|package| &package.long_targets);
    command.arg("--no-fail-fast").args(targets.flat_map(|target| ["--test", target]));
    command
}

/// Returns a command of cargo for the optimised build, which has neither the daemon nor the command
/// line. All callers name the same packages, so that they share it.
fn optimised(workspace: &Workspace, subcommand: &str) -> Command {
    let mut command = cargo();
    command.args([subcommand, "--profile", "sim", "--features", LONG_TESTS]);
    for Package { name, .. } in workspace.packages.iter().filter(|it| !it.long_targets.is_empty()) {
        command.args(["-p", name]);
    }
    command
}

/// Runs the soak test, from the build of the tests.
pub(crate) fn soak(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    process::must(cargo().args(["build", "--workspace", "--example", "soak"]))?;
    process::must(Command::new(workspace.target.join("debug/examples/soak")).args(arguments))
}
