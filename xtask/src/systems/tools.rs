//! Finds the compilers and emulators for other systems. The user's own Rust is used for the targets
//! that it has, and the one of `cargo xtask setup` for the rest.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::workspace::{Workspace, cargo};
use crate::{Failure, process};

/// The C compiler and linker for Windows.
pub(crate) const MINGW: &str = "x86_64-w64-mingw32-gcc";

/// The tools of this machine, and those that `cargo xtask setup` installed.
#[derive(Debug)]
pub(crate) struct Tools {
    /// The directory of `setup`.
    dir: PathBuf,
    /// Cargo's directory for other systems. A second compiler would slow down the usual one.
    pub(super) builds: PathBuf,
}

impl Tools {
    pub(crate) fn of(workspace: &Workspace) -> Self {
        let named = env::var_os("COSYNC_TOOLS").and_then(|dir| std::path::absolute(dir).ok());
        Self {
            dir: named.unwrap_or_else(|| workspace.target.join("tools")),
            builds: workspace.target.join("foreign"),
        }
    }

    pub(super) fn rust(&self) -> PathBuf {
        self.dir.join("rust")
    }

    pub(super) fn zig(&self) -> PathBuf {
        self.dir.join("zig")
    }

    pub(super) fn wine_prefix(&self) -> PathBuf {
        self.dir.join("wine")
    }

    /// Fails with advice unless Rust can build for these targets, and these programs are installed.
    pub(crate) fn require(&self, triples: &[&str], programs: &[&str]) -> Result<(), Failure> {
        let mut missing: Vec<String> =
            programs.iter().filter(|program| !self.has(program)).map(|&program| program.to_owned()).collect();
        if !own_rust_has(triples) && !self.rust().join("bin/cargo").is_file() {
            missing.push(format!("Rust for {}", triples.join(" and ")));
        }
        match missing.is_empty() {
            true => Ok(()),
            false => Err(Failure::new(format!("needs {}: run `cargo xtask setup`", missing.join(", ")))),
        }
    }

    pub(super) fn has(&self, program: &str) -> bool {
        self.path().any(|dir| dir.join(program).is_file())
    }

    /// Returns a subcommand of cargo for these targets. Its development profile does not optimise.
    pub(super) fn cargo(&self, subcommand: &str, triples: &[&str]) -> Result<Command, Failure> {
        self.driven_by(None, subcommand, triples)
    }

    /// Returns `cargo rustc` for a target, with zig as its C compiler and linker.
    pub(super) fn cargo_with_zig(&self, triple: &str) -> Result<Command, Failure> {
        self.driven_by(Some("cargo-zigbuild"), "rustc", &[triple])
    }

    /// `driver` is a program that takes the arguments of cargo, and runs the one in `CARGO`.
    fn driven_by(
        &self,
        driver: Option<&str>,
        subcommand: &str,
        triples: &[&str],
    ) -> Result<Command, Failure> {
        self.require(triples, driver.as_slice())?;
        let second_rust = (!own_rust_has(triples)).then(|| self.rust().join("bin"));
        let cargo = match &second_rust {
            Some(bin) => bin.join("cargo"),
            None => cargo().get_program().into(),
        };
        let mut command = Command::new(driver.map_or(cargo.as_path(), Path::new));
        command.arg(subcommand).args(triples.iter().flat_map(|triple| ["--target", triple]));
        if let Some(rustc) = second_rust.as_ref().map(|bin| bin.join("rustc")) {
            // conda-forge's Rust is older than the one that the project requires.
            command.arg("--ignore-rust-version");
            if !triples.iter().all(|triple| has_library(&rustc, triple)) {
                command.arg("-Zbuild-std");
            }
            // This allows `-Zbuild-std`. It is always set, since a change builds all macros again.
            command.env("RUSTC_BOOTSTRAP", "1").env("RUSTC", rustc);
        }
        let path = env::join_paths(second_rust.into_iter().chain(self.path()))
            .map_err(|error| Failure::new(format!("set COSYNC_TOOLS to another directory: {error}")))?;
        command.env("PATH", path).env("CARGO", cargo);
        command.env("CARGO_TARGET_DIR", &self.builds).env("CARGO_PROFILE_DEV_OPT_LEVEL", "0");
        Ok(command)
    }

    /// Returns the variables that keep Wine quiet, and away from the user's own prefix and menus.
    pub(super) fn wine_variables(&self) -> Vec<(&'static str, OsString)> {
        vec![
            ("WINEPREFIX", self.wine_prefix().into()),
            ("WINEDEBUG", "-all".into()),
            ("WINEDLLOVERRIDES", "mscoree,mshtml,winemenubuilder.exe=".into()),
        ]
    }

    /// Returns the directories in which programs are searched.
    fn path(&self) -> impl Iterator<Item = PathBuf> {
        let usual: Vec<PathBuf> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
        [self.zig().join("bin"), self.zig().join("ziglang")].into_iter().chain(usual)
    }
}

/// Returns whether the Rust that runs this task has the standard library of all these targets.
pub(super) fn own_rust_has(triples: &[&str]) -> bool {
    let rustc = PathBuf::from(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    triples.iter().all(|triple| has_library(&rustc, triple))
}

pub(super) fn has_library(rustc: &Path, triple: &str) -> bool {
    let dir = process::output(Command::new(rustc).args(["--print", "target-libdir", "--target", triple]));
    dir.is_ok_and(|dir| Path::new(dir.trim()).read_dir().is_ok_and(|mut files| files.next().is_some()))
}
