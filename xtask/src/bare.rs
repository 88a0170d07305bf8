//! Checks that crates with `#![no_std]` need no standard library, including all crates that they
//! depend on.
//!
//! This works without an installed target that lacks `std`. For each crate, a small program with
//! its own panic handler is compiled that uses the crate. `std` has a panic handler too, and the
//! compiler refuses a second one. So the program fails if any crate below it links `std`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::Failure;
use crate::process;
use crate::report::{Finding, Findings};
use crate::workspace::{Workspace, cargo, list, string};

const HANDLER: &str =
    "#![no_std]\n#[panic_handler]\nfn panic(_: &core::panic::PanicInfo<'_>) -> ! {\n    loop {}\n}\n";

pub(crate) fn check(workspace: &Workspace) -> Result<Findings, Failure> {
    let mut findings = Findings::default();
    let folder = workspace.target.join("bare");
    fs::create_dir_all(&folder).map_err(|error| Failure::new(format!("{}: {error}", folder.display())))?;
    if stands_alone(&folder, "std", None, &BTreeSet::new())? {
        return Err(Failure::new(
            "the compiler accepted two panic handlers, so this check cannot find anything",
        ));
    }
    let names: Vec<&str> = workspace
        .packages
        .iter()
        .map(|package| package.name.as_str())
        .filter(|name| says_no_std(&workspace.root, name))
        .collect();
    let Built { libraries, dirs } = build(&names)?;
    for (name, library) in libraries {
        findings.checked += 1;
        if !stands_alone(&folder, &name, Some(&library), &dirs)? {
            let manifest = format!("crates/{}/Cargo.toml", name.replace('_', "-"));
            findings.all.push(Finding::refused(&manifest, 0, "has `#![no_std]`, but links `std`"));
        }
    }
    if findings.checked == names.len() { Ok(findings) } else { Err(Failure::new("a crate was not built")) }
}

fn says_no_std(root: &Path, name: &str) -> bool {
    let lib = fs::read_to_string(root.join("crates").join(name).join("src/lib.rs")).unwrap_or_default();
    lib.lines().any(|line| line.starts_with("#![") && line.contains("no_std"))
}

#[derive(Default)]
struct Built {
    /// The name and metadata file of each crate.
    libraries: Vec<(String, PathBuf)>,
    /// Where their dependencies are. Each has a directory of its own.
    dirs: BTreeSet<PathBuf>,
}

/// Compiles crates without default features.
fn build(names: &[&str]) -> Result<Built, Failure> {
    let mut command = cargo();
    command.args(["check", "--lib", "--no-default-features", "--message-format", "json-render-diagnostics"]);
    for name in names {
        command.args(["-p", name]);
    }
    let mut found = Built::default();
    let is_success = process::each_line(&mut command, |line| {
        let told: Value = serde_json::from_str(line).unwrap_or_default();
        let name = string(&told["target"]["name"]);
        for file in list(&told["filenames"]).map(string).map(PathBuf::from) {
            found.dirs.extend(file.parent().map(Path::to_owned));
            let is_metadata = file.extension().is_some_and(|it| it == "rmeta");
            if is_metadata && names.contains(&name.replace('_', "-").as_str()) {
                found.libraries.push((name.clone(), file));
            }
        }
    })?;
    if is_success { Ok(found) } else { Err(Failure::new("the crates do not build without their features")) }
}

/// Returns whether a program with its own panic handler can be compiled with a crate.
fn stands_alone(
    folder: &Path,
    name: &str,
    library: Option<&Path>,
    dirs: &BTreeSet<PathBuf>,
) -> Result<bool, Failure> {
    let source = folder.join(format!("{name}.rs"));
    let told = |error: std::io::Error| Failure::new(format!("{}: {error}", source.display()));
    fs::write(&source, format!("{HANDLER}extern crate {name};\n")).map_err(told)?;
    let mut command = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    command.args(["--edition", "2024", "--crate-type", "lib", "--emit", "metadata", "--out-dir"]);
    command.arg(folder).arg(&source);
    if let Some(library) = library {
        command.arg("--extern").arg(format!("{name}={}", library.display()));
    }
    for dir in dirs {
        command.arg("-L").arg(format!("dependency={}", dir.display()));
    }
    let output = command.stdin(Stdio::null()).output().map_err(told)?;
    let said = String::from_utf8_lossy(&output.stderr);
    match (output.status.success(), said.contains("E0152")) {
        (true, _) => Ok(true),
        (false, true) => Ok(false),
        (false, false) => Err(Failure::new(format!("{name} was refused for another reason:\n{said}"))),
    }
}
