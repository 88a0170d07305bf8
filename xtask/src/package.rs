//! Builds the Debian package, installs it into an empty directory, and runs it there.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::workspace::{Workspace, cargo};
use crate::{Failure, process};

/// The package of the workspace that becomes the Debian package.
const PACKAGE: &str = "cs-node";

/// The arguments that build its program.
const PROGRAM: [&str; 5] = ["build", "--package", PACKAGE, "--bin", "cosync"];

/// Arguments that build the program with the features of the tests and examples, so that nothing is
/// built again.
const AS_TESTED: [&str; 5] = ["build", "--workspace", "--examples", "--bin", "cosync"];

/// The shells, with the names of the files from which they read completions.
const COMPLETIONS: [(&str, &str); 3] = [("bash", "cosync"), ("zsh", "_cosync"), ("fish", "cosync.fish")];

/// `cargo xtask package`. With `--quick`, it packages the program that the tests have built. This
/// checks the packaging without another build.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let (profile, dir) = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => ("release", "release"),
        ["--quick"] => ("dev", "debug"),
        _ => return Err(Failure::new("takes no argument, or --quick")),
    };
    if !has_tools() {
        return Err(Failure::new(
            "needs cargo-deb and dpkg: `cargo install cargo-deb --locked`, on a system that has dpkg",
        ));
    }
    let build = if profile == "release" { PROGRAM } else { AS_TESTED };
    process::must(cargo().args(build).args(["--profile", profile]))?;
    write_papers(&workspace.target.join(dir))?;
    let package = workspace.target.join("debian/cosync.deb");
    let make = ["--package", PACKAGE, "--profile", profile, "--no-build", "--output"];
    process::must(cargo_deb().args(make).arg(&package))?;
    try_out(&package, &workspace.target.join("debian/root"))?;
    println!("{} was installed into an empty directory, and its demo succeeded there", package.display());
    if profile != "release" {
        return Ok(());
    }
    let program = build_static(workspace)?;
    println!("{} runs on any Linux of this processor, without shared libraries", program.display());
    Ok(())
}

/// Builds a program that needs no shared library, and returns its path.
fn build_static(workspace: &Workspace) -> Result<PathBuf, Failure> {
    let told = Command::new("rustc").args(["--print", "host-tuple"]).output();
    let told = told.map_err(|error| Failure::new(format!("rustc: {error}")))?;
    let host = String::from_utf8_lossy(&told.stdout).trim().to_owned();
    // With `--target`, the flags do not apply to build scripts, which need dynamic libraries.
    let flags = "-C target-feature=+crt-static";
    process::must(cargo().args(PROGRAM).args(["--release", "--target", &host]).env("RUSTFLAGS", flags))?;
    let program = workspace.target.join(host).join("release/cosync");
    process::must(Command::new(&program).arg("--version"))?;
    Ok(program)
}

fn cargo_deb() -> Command {
    let mut command = cargo();
    command.arg("deb");
    command
}

/// Whether the tools that build and install Debian packages are installed.
pub(crate) fn has_tools() -> bool {
    let mut tools = [cargo_deb(), Command::new("dpkg")];
    tools.iter_mut().all(|tool| process::answers(tool.arg("--version")))
}

/// Runs the program to write its manual pages and completions, which the package then includes.
fn write_papers(release: &Path) -> Result<(), Failure> {
    let program = release.join("cosync");
    let (pages, completions) = (release.join("man"), release.join("completions"));
    for dir in [&pages, &completions] {
        emptied(dir).map_err(failure(dir))?;
    }
    process::must(Command::new(&program).arg("man").arg(&pages))?;
    for (shell, file) in COMPLETIONS {
        let path = completions.join(file);
        let script =
            Command::new(&program).args(["completions", shell]).output().map_err(failure(&program))?;
        fs::write(&path, script.stdout).map_err(failure(&path))?;
    }
    Ok(())
}

/// Installs a package into an empty directory, and runs its program there.
fn try_out(package: &Path, root: &Path) -> Result<(), Failure> {
    let known = root.join("var/lib/dpkg");
    emptied(root)
        .and_then(|()| fs::create_dir_all(known.join("info")))
        .and_then(|()| fs::create_dir_all(known.join("updates")))
        .and_then(|()| fs::write(known.join("status"), ""))
        .map_err(failure(root))?;
    // The program uses the libraries of this machine, so dpkg must ignore missing dependencies.
    let mut install = Command::new("dpkg");
    install.args(["--force-depends", "--force-not-root", "--log=/dev/null", "--root"]).arg(root);
    process::must(install.arg("--install").arg(package))?;
    let program = root.join("usr/bin/cosync");
    process::must(Command::new(&program).arg("--version"))?;
    process::must(Command::new(&program).arg("demo"))
}

fn emptied(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => fs::create_dir_all(dir),
    }
}

fn failure(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::new(format!("{}: {error}", path.display()))
}
