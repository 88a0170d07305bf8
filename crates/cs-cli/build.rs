//! Names this build, for `cosync --version` and `cosync who`.
//!
//! | Sources | Name |
//! |---|---|
//! | as committed, or from a registry | `0.1.1 (1a2b3c4d5e)` |
//! | changed since that commit | `0.1.1 (1a2b3c4d5e+1f0c9a42)`, with a hash of the sources |
//! | without git | `0.1.1 (sources 1f0c9a42)` |
//!
//! This script runs again when the sources of the program change, which rebuilds this crate anyway.
//! So a commit rebuilds nothing. Only release builds also follow each commit.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let version = std::env::var("CARGO_PKG_VERSION").unwrap_or_default();
    let origin = packaged().unwrap_or_else(|| {
        let sources = sources();
        sources.iter().for_each(|path| println!("cargo::rerun-if-changed={}", path.display()));
        match commit() {
            Some(commit) if is_committed(&sources) => commit,
            Some(commit) => format!("{commit}+{:08x}", hash(&sources)),
            None => format!("sources {:08x}", hash(&sources)),
        }
    });
    println!("cargo::rustc-env=COSYNC_VERSION={version} ({origin})");
}

/// Returns the commit that cargo recorded when it packaged this crate for a registry.
fn packaged() -> Option<String> {
    let info = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, rest) = info.split_once("\"sha1\": \"")?;
    rest.get(..10).map(str::to_owned)
}

/// Returns the `src` of this crate and of the crates below it, and the lock file.
fn sources() -> Vec<PathBuf> {
    let is_below = |dir: &PathBuf| {
        let name = dir.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("cs-") && name != "cs-node"
    };
    let crates = entries(Path::new("..")).into_iter().filter(is_below).map(|dir| dir.join("src"));
    crates.chain(["../../Cargo.lock".into()]).filter(|path| path.exists()).collect()
}

/// Returns the commit of the git repository that tracks this crate. `None` if the sources only lie
/// inside an unrelated repository.
fn commit() -> Option<String> {
    git(&["ls-files", "--error-unmatch", "build.rs"], &[])?;
    let log = git(&["rev-parse", "--git-path", "logs/HEAD"], &[])?;
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release") && Path::new(&log).exists() {
        println!("cargo::rerun-if-changed={log}");
    }
    git(&["rev-parse", "--short=10", "HEAD"], &[])
}

fn is_committed(sources: &[PathBuf]) -> bool {
    git(&["--no-optional-locks", "status", "--porcelain", "--"], sources).is_some_and(|it| it.is_empty())
}

fn git(arguments: &[&str], paths: &[PathBuf]) -> Option<String> {
    let done = Command::new("git").args(arguments).args(paths).output().ok()?;
    let printed = String::from_utf8(done.stdout).ok()?;
    done.status.success().then(|| printed.trim().to_owned())
}

/// Hashes the content of these files, and of all files below these directories.
fn hash(paths: &[PathBuf]) -> u32 {
    let mut hasher = DefaultHasher::new();
    for path in paths {
        match std::fs::read(path) {
            Ok(content) => content.hash(&mut hasher),
            Err(_) => hash(&entries(path)).hash(&mut hasher),
        }
    }
    hasher.finish() as u32
}

/// Lists a directory in a fixed order.
fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        std::fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path()).collect();
    paths.sort();
    paths
}
