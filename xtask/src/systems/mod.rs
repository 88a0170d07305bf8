//! Builds for other systems, packages them, and runs them under emulation.

mod device;
pub(crate) mod package;
pub(crate) mod setup;
mod tools;
mod trial;

use std::path::Path;
use std::{fs, io};

use crate::workspace::Workspace;
use crate::{Failure, process};

pub(crate) use tools::{MINGW, Tools};

/// A system for which there are packages.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) triple: &'static str,
    system: System,
}

#[derive(Debug)]
enum System {
    Linux {
        /// Debian's name of the processor.
        debian: &'static str,
        /// Runs the program on other processors. It emulates one without recent instructions.
        qemu: &'static [&'static str],
        /// Whether a `usize` cannot hold the size of a large file.
        is_32_bit: bool,
    },
    Windows,
}

/// Programs for Linux contain musl, so they need no library of the system.
pub(crate) const TARGETS: [Target; 4] = [
    Target {
        triple: "x86_64-unknown-linux-musl",
        system: System::Linux { debian: "amd64", qemu: &["qemu-x86_64", "-cpu", "qemu64"], is_32_bit: false },
    },
    Target {
        triple: "aarch64-unknown-linux-musl",
        system: System::Linux {
            debian: "arm64",
            qemu: &["qemu-aarch64", "-cpu", "cortex-a53"],
            is_32_bit: false,
        },
    },
    Target {
        triple: "armv7-unknown-linux-musleabihf",
        system: System::Linux { debian: "armhf", qemu: &["qemu-arm", "-cpu", "cortex-a9"], is_32_bit: true },
    },
    Target { triple: WINDOWS, system: System::Windows },
];

pub(crate) const MACOS: &str = "aarch64-apple-darwin";
pub(crate) const WINDOWS: &str = "x86_64-pc-windows-gnu";
pub(crate) const WASM: &str = "wasm32-unknown-unknown";

/// The targets for which `cargo install` builds on a Mac and on Windows.
pub(crate) const CHECKED: [&str; 2] = [MACOS, "x86_64-pc-windows-msvc"];

/// The programs that compile C and link for Linux and macOS.
pub(crate) const ZIG: [&str; 2] = ["zig", "cargo-zigbuild"];

/// The crates that must build for WebAssembly.
const WASM_CRATES: [&str; 4] = ["cs-crdt", "cs-erasure", "cs-identity", "cs-crypto"];

/// The arguments of cargo that choose `cosync` with its default features.
const PROGRAM: [&str; 4] = ["--package", "cs-node", "--bin", "cosync"];

impl Target {
    /// Returns the command in front of a program of this target. It is empty if none is needed.
    fn emulator(&self) -> &'static [&'static str] {
        match self.system {
            System::Linux { .. } if self.triple.split('-').next() == Some(std::env::consts::ARCH) => &[],
            System::Linux { qemu, .. } => qemu,
            System::Windows => &["wine"],
        }
    }

    /// Returns the programs that build, pack and run it.
    pub(crate) fn programs(&self) -> Vec<&'static str> {
        let builders: &[&str] = match self.system {
            System::Linux { .. } => &[ZIG[0], ZIG[1], "dpkg-deb"],
            System::Windows => &[MINGW, "zip", "unzip"],
        };
        builders.iter().chain(self.emulator().first()).copied().collect()
    }
}

/// Runs `cargo check` for macOS and Windows. One run for both builds the macros only once.
pub(crate) fn check(workspace: &Workspace) -> Result<(), Failure> {
    let tools = Tools::of(workspace);
    let mut cargo = tools.cargo("check", &CHECKED)?;
    // The stand-in writes empty libraries, which a later build must not find.
    cargo.env("CARGO_TARGET_DIR", tools.builds.join("check"));
    let stand_in = workspace.root.join("xtask/files/no-c-compiler.sh");
    for triple in CHECKED {
        cargo.envs(["CC", "AR"].map(|tool| (format!("{tool}_{}", triple.replace('-', "_")), &stand_in)));
    }
    process::must(cargo.args(PROGRAM).arg("--keep-going"))
}

/// Builds and links the program for macOS. zig knows what the system library has, so this finds a
/// call that macOS lacks.
pub(crate) fn link_for_macos(workspace: &Workspace) -> Result<(), Failure> {
    let tools = Tools::of(workspace);
    let stubs = tools.builds.join("frameworks");
    let list = include_str!("../../files/frameworks.txt");
    for paragraph in list.split("\n\n").filter(|paragraph| !paragraph.starts_with('#')) {
        let mut words = paragraph.split_whitespace();
        let name = words.next().unwrap_or_default();
        let symbols: Vec<String> = words.map(|symbol| format!("_{symbol}")).collect();
        let stub = format!(
            "--- !tapi-tbd\ntbd-version: 4\ntargets: [ arm64-macos ]\n\
             install-name: '/System/Library/Frameworks/{name}.framework/Versions/A/{name}'\n\
             exports:\n  - targets: [ arm64-macos ]\n    symbols: [ {} ]\n...\n",
            symbols.join(", ")
        );
        write(&stubs.join(format!("{name}.framework/{name}.tbd")), stub)?;
    }
    let search = format!("-Lframework={}", stubs.display());
    process::must(tools.cargo_with_zig(MACOS)?.args(PROGRAM).args(["--", &search]))
}

/// Runs the tests of the code for Windows, and those that use a real disk, under Wine.
pub(crate) fn test_under_wine(workspace: &Workspace) -> Result<(), Failure> {
    let tools = Tools::of(workspace);
    setup::prepare_wine(workspace, &tools)?;
    let mut cargo = tools.cargo("test", &[WINDOWS])?;
    cargo.envs(tools.wine_variables()).env("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER", "wine");
    cargo.args(["cs-store", "cs-folder", "cs-daemon", "cs-cli"].iter().flat_map(|name| ["--package", name]));
    cargo.args([
        "--lib",
        "--test",
        "store",
        "--no-fail-fast",
        "--",
        "system::",
        "real::",
        "a_directory_behaves",
    ]);
    match process::stream(&mut cargo)? {
        run if run.is_success && run.tests.is_some_and(|tests| tests.passed > 0) => Ok(()),
        _ => Err(Failure::new("the tests under Wine failed, or none ran")),
    }
}

/// Builds crates for WebAssembly, and runs an example of cs-crdt in Node.
pub(crate) fn run_wasm(workspace: &Workspace) -> Result<(), Failure> {
    let tools = Tools::of(workspace);
    let packages = WASM_CRATES.into_iter().flat_map(|name| ["--package", name]);
    process::must(tools.cargo("build", &[WASM])?.args(packages))?;
    process::must(tools.cargo("run", &[WASM])?.args(["--package", "cs-crdt", "--example", "todo"]))
}

fn emptied(dir: &Path) -> Result<(), Failure> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => fs::create_dir_all(dir),
    }
    .map_err(failure(dir))
}

/// Writes a file, and creates the directories above it.
fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<(), Failure> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(path, content))
        .map_err(failure(path))
}

fn failure(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::new(format!("{}: {error}", path.display()))
}
