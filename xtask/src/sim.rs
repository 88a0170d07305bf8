//! The simulator and the soak test, which are examples of `cs-tests`.

use std::process::Command;

use crate::workspace::{Workspace, cargo};
use crate::{Failure, process};

/// Runs the simulator with these arguments: `--seed N` repeats one run, `--seeds N` starts many.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    example(workspace, "sim", arguments)
}

/// Runs the soak test.
pub(crate) fn soak(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    example(workspace, "soak", arguments)
}

/// Runs an example from the build of the tests, with all debug assertions. `cargo run` has no
/// `--workspace`: it would choose other features, and compile the dependencies again.
fn example(workspace: &Workspace, name: &str, arguments: &[String]) -> Result<(), Failure> {
    process::must(cargo().args(["build", "--workspace", "--example", name]))?;
    process::must(Command::new(workspace.target.join("debug/examples").join(name)).args(arguments))
}
