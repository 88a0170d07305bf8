//! Installs the tools for other systems that this machine lacks.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use super::tools::{MINGW, Tools, has_library, own_rust_has};
use super::{CHECKED, TARGETS, WASM, ZIG, emptied, failure};
use crate::workspace::Workspace;
use crate::{Failure, process};

/// A version for which conda-forge has the standard libraries of macOS, Windows and WebAssembly.
const RUST: &str = "1.96.0";

/// zig compiles C and links for Linux and macOS. cargo-zigbuild passes Rust's flags to it.
const ZIG_PACKAGES: [&str; 2] = ["ziglang==0.17.1", "cargo-zigbuild==0.25.1"];

/// Programs, each with the Debian packages that it needs.
const DEBIAN: [(&str, &[&str]); 8] = [
    ("qemu-arm", &["qemu-user"]),
    ("wine", &["wine", "wine64"]),
    (MINGW, &["gcc-mingw-w64-x86-64-win32"]),
    ("node", &["nodejs"]),
    ("pip3", &["python3-pip"]),
    ("dpkg-deb", &["dpkg"]),
    ("zip", &["zip"]),
    ("unzip", &["unzip"]),
];

/// `cargo xtask setup`.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let tools = Tools::of(workspace);
    match arguments {
        [] => {}
        [only] if only == "--for-check" => return install_rust(&tools, &CHECKED),
        _ => return Err(Failure::new("takes no argument, or --for-check")),
    }
    let triples: Vec<&str> =
        TARGETS.iter().map(|target| target.triple).chain(CHECKED).chain([WASM]).collect();
    install_rust(&tools, &triples)?;
    install_debian_packages(&tools)?;
    install_zig(&tools)?;
    prepare_wine(workspace, &tools)?;
    println!("All tools for other systems are installed.");
    Ok(())
}

/// Installs a second Rust, unless the user's own has these targets. It includes the source of the
/// standard library, for the targets of which conda-forge has no build.
fn install_rust(tools: &Tools, triples: &[&str]) -> Result<(), Failure> {
    let (dir, host) = (tools.rust(), format!("{}-unknown-linux-gnu", std::env::consts::ARCH));
    let built: Vec<&str> = CHECKED.into_iter().chain([WASM, &host]).collect();
    if own_rust_has(triples) || built.iter().all(|triple| has_library(&dir.join("bin/rustc"), triple)) {
        return Ok(());
    }
    if !tools.has("micromamba") {
        let triples = triples.join(" ");
        return Err(Failure::new(format!("run `rustup target add {triples}` first, or install micromamba")));
    }
    // micromamba refuses a directory that an interrupted run has left.
    emptied(&dir)?;
    fs::remove_dir(&dir).map_err(failure(&dir))?;
    let libraries = built.iter().map(|triple| format!("rust-std-{triple}"));
    let packages = ["rust", "rust-src"].map(String::from).into_iter().chain(libraries);
    let mut create = Command::new("micromamba");
    // The dependencies are C compilers, which this machine has already.
    create
        .args(["create", "--yes", "--quiet", "--no-deps", "--channel", "conda-forge", "--prefix"])
        .arg(&dir);
    process::must(create.args(packages.map(|package| format!("{package}={RUST}"))))
}

fn install_debian_packages(tools: &Tools) -> Result<(), Failure> {
    let missing = DEBIAN.iter().filter(|(program, _)| !tools.has(program));
    let packages: BTreeSet<&str> = missing.flat_map(|(_, packages)| packages.iter().copied()).collect();
    if packages.is_empty() {
        return Ok(());
    }
    if !tools.has("apt-get") {
        return Err(Failure::new(format!("install what Debian calls {packages:?}, and run this again")));
    }
    let is_root = process::output(Command::new("id").arg("-u"))?.trim() == "0";
    let apt = || {
        let mut command = Command::new(if is_root { "env" } else { "sudo" });
        command.args(["DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]);
        command
    };
    process::must(apt().arg("update"))?;
    process::must(apt().args(["install", "--yes", "--no-install-recommends"]).args(packages))
}

fn install_zig(tools: &Tools) -> Result<(), Failure> {
    if ZIG.iter().all(|program| tools.has(program)) {
        return Ok(());
    }
    let mut pip = Command::new("pip3");
    process::must(
        pip.args(["install", "--quiet", "--upgrade", "--target"]).arg(tools.zig()).args(ZIG_PACKAGES),
    )
}

/// Creates a Wine prefix that acts as Windows 10, unless it exists.
pub(super) fn prepare_wine(workspace: &Workspace, tools: &Tools) -> Result<(), Failure> {
    let prefix = tools.wine_prefix();
    let is_ready = prefix.join("ready");
    if is_ready.exists() {
        return Ok(());
    }
    emptied(&prefix)?;
    for arguments in [&["wineboot", "--init"][..], &["winecfg", "-v", "win10"]] {
        process::must(Command::new("wine").args(arguments).envs(tools.wine_variables()))?;
    }
    let library = prefix.join("drive_c/windows/system32/bcryptprimitives.dll");
    if !library.exists() {
        let source = workspace.root.join("xtask/files/bcryptprimitives.c");
        process::must(
            Command::new(MINGW).arg("-shared").arg(source).args(["-ladvapi32", "-o"]).arg(library),
        )?;
    }
    super::write(&is_ready, "")
}
