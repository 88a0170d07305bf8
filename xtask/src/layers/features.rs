//! Checks that `cargo run` and `cargo test` share one build. If only tests turn on a feature of a
//! dependency, cargo compiles that dependency twice, with all crates above it.

use std::collections::BTreeSet;

use crate::report::{Finding, Findings};
use crate::workspace::cargo;
use crate::{Failure, process};

pub(crate) fn check(findings: &mut Findings) -> Result<(), Failure> {
    let tested = packages("normal,build,dev")?;
    for package in packages("normal,build")? {
        findings.checked += 1;
        if !tested.contains(&package) {
            let what = format!("tests add a feature to {package}; turn it on under [dependencies] here");
            findings.all.push(Finding::refused("tests/Cargo.toml", 0, what));
        }
    }
    Ok(())
}

/// Returns the packages that these kinds of dependencies reach, each with its features.
fn packages(edges: &str) -> Result<BTreeSet<String>, Failure> {
    let args = ["tree", "--workspace", "--prefix", "none", "--format", "{p} [{f}]", "--edges", edges];
    let tree = process::output(cargo().args(args).args(["--color", "never"]))?;
    Ok(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}
