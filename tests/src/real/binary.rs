//! Finds and builds the `cosync` binary.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::SystemTime;

/// Returns the binary of the same profile as this program, or the one in `COSYNC_BIN`. Builds it if
/// it is missing or older than the sources.
///
/// # Panics
/// If it cannot be built. Then no test can run.
pub fn cosync() -> &'static Path {
    static FOUND: OnceLock<PathBuf> = OnceLock::new();
    FOUND.get_or_init(|| found().expect("the cosync binary is there or can be built"))
}

fn found() -> io::Result<PathBuf> {
    if let Some(named) = std::env::var_os("COSYNC_BIN") {
        return PathBuf::from(named).canonicalize();
    }
    let own = std::env::current_exe()?;
    // Tests and examples are deeper than binaries, which are next to Cargo's lock of their profile.
    let dir = own.ancestors().find(|dir| dir.join(".cargo-lock").is_file());
    let dir = dir.ok_or_else(|| io::Error::other("this is not in a build directory: set COSYNC_BIN"))?;
    let binary = dir.join("cosync");
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates");
    let built = binary.metadata().and_then(|m| m.modified()).unwrap_or(SystemTime::UNIX_EPOCH);
    if newest(&sources) > built {
        build(dir)?;
    }
    binary.canonicalize()
}

fn build(dir: &Path) -> io::Result<()> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--quiet", "--bin", "cosync", "--target-dir"]);
    cargo.arg(dir.parent().unwrap_or(dir)).current_dir(env!("CARGO_MANIFEST_DIR"));
    if dir.ends_with("release") {
        cargo.args(["--release", "--package", "cs-node"]);
    } else {
        cargo.arg("--workspace");
    }
    if cargo.status()?.success() { Ok(()) } else { Err(io::Error::other("cargo build failed")) }
}

/// Returns the time of the last change of any source of the binary.
fn newest(dir: &Path) -> SystemTime {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let times = entries.map(|entry| {
        let (path, name) = (entry.path(), entry.file_name());
        if path.is_dir() {
            let is_source = !["tests", "examples", "benches"].iter().any(|other| name == *other);
            return if is_source { newest(&path) } else { SystemTime::UNIX_EPOCH };
        }
        let kinds = ["rs", "toml", "html", "js", "css"];
        let is_source = path.extension().is_some_and(|own| kinds.iter().any(|kind| own == *kind));
        let written = entry.metadata().and_then(|m| m.modified());
        written.ok().filter(|_| is_source).unwrap_or(SystemTime::UNIX_EPOCH)
    });
    times.max().unwrap_or(SystemTime::UNIX_EPOCH)
}
