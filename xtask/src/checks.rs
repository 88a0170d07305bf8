//! The checks, as tasks and as steps of the matrix.

use std::fs;
use std::process::Command;

use crate::report::Findings;
use crate::tree::Tree;
use crate::workspace::{Workspace, cargo};
use crate::{Failure, bare, cites, layers, licences, process, tidy};

pub(crate) fn layers(workspace: &Workspace, _: &[String]) -> Result<(), Failure> {
    find_layers(workspace)?.verdict()
}

pub(crate) fn cites(workspace: &Workspace, _: &[String]) -> Result<(), Failure> {
    find_cites(workspace)?.verdict()
}

pub(crate) fn bare(workspace: &Workspace, _: &[String]) -> Result<(), Failure> {
    find_bare(workspace)?.verdict()
}

/// Checks the house style. If clippy is installed, also checks that protocol code uses no clock,
/// socket or randomness.
pub(crate) fn tidy(workspace: &Workspace, _: &[String]) -> Result<(), Failure> {
    find_tidy(workspace)?.verdict()?;
    if has_clippy() { process::must(&mut purity(workspace)) } else { Ok(()) }
}

/// Checks dependencies against `deny.toml`: with cargo-deny if it is installed, otherwise with the
/// module `licences`.
pub(crate) fn licences(workspace: &Workspace, _: &[String]) -> Result<(), Failure> {
    if has_cargo_deny() { process::must(&mut cargo_deny()) } else { find_licences(workspace)?.verdict() }
}

pub(crate) fn docs(_: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    process::must(doc_command().args(arguments))
}

pub(crate) fn find_layers(workspace: &Workspace) -> Result<Findings, Failure> {
    let mut findings = layers::check(&workspace.packages);
    layers::folders::check(&Tree::read(&workspace.root)?, &mut findings);
    layers::features::check(&mut findings)?;
    Ok(printed(findings, "layers: edges and files"))
}

pub(crate) fn find_cites(workspace: &Workspace) -> Result<Findings, Failure> {
    Ok(printed(cites::check(&Tree::read(&workspace.root)?), "cites: rules"))
}

pub(crate) fn find_bare(workspace: &Workspace) -> Result<Findings, Failure> {
    Ok(printed(bare::check(workspace)?, "bare: crates"))
}

pub(crate) fn find_tidy(workspace: &Workspace) -> Result<Findings, Failure> {
    Ok(printed(tidy::check(&Tree::read(&workspace.root)?), "tidy: files"))
}

pub(crate) fn find_licences(workspace: &Workspace) -> Result<Findings, Failure> {
    let deny = fs::read_to_string(workspace.root.join("deny.toml"))
        .map_err(|error| Failure::new(format!("deny.toml cannot be read: {error}")))?;
    println!("cargo-deny is not installed: checking deny.toml with `cargo metadata`");
    Ok(printed(licences::check(&deny)?, "licences: packages"))
}

fn printed(mut findings: Findings, noun: &str) -> Findings {
    findings.print(noun);
    findings
}

/// Returns the command that runs clippy over the shipped code of pure crates, with the list of what
/// they may not use.
pub(crate) fn purity(workspace: &Workspace) -> Command {
    let mut command = cargo();
    command.args(["clippy", "--lib"]);
    for name in tidy::PURE_CRATES {
        command.args(["-p", name]);
    }
    command.args(["--", "-D", "clippy::disallowed_methods", "-D", "clippy::disallowed_types"]);
    command.args(["-D", "clippy::disallowed_macros"]);
    command.env("CLIPPY_CONF_DIR", workspace.root.join("xtask/clippy"));
    command
}

pub(crate) fn doc_command() -> Command {
    let mut command = cargo();
    command.args(["doc", "--workspace", "--no-deps"]).env("RUSTDOCFLAGS", "-D warnings");
    command
}

pub(crate) fn cargo_deny() -> Command {
    let mut command = cargo();
    command.args(["deny", "check", "bans", "licenses", "sources"]);
    command
}

pub(crate) fn has_clippy() -> bool {
    process::answers(cargo().args(["clippy", "--version"]))
}

pub(crate) fn has_rustfmt() -> bool {
    process::answers(cargo().args(["fmt", "--version"]))
}

pub(crate) fn has_cargo_deny() -> bool {
    process::answers(cargo().args(["deny", "--version"]))
}
