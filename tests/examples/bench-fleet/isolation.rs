//! Runs the benchmark in namespaces of its own for the network, mounts and processes.
//!
//! No packet can leave them. When their first process ends, the kernel kills all others, and frees
//! all networks and files. So nothing is left, even after SIGKILL.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::process::{Command, ExitCode, Stdio};

use cs_tests::bench::Failure;

/// The environment variable that marks the process inside.
const INSIDE: &str = "COSYNC_FLEET_INSIDE";

/// Has the names of network namespaces. A file system in memory covers it, which also takes all
/// files.
const RUN: &str = "/run";

const NEEDS: &str = "it needs root, util-linux, iproute2 and nftables";

pub(crate) fn is_inside() -> bool {
    std::process::id() == 1 && std::env::var_os(INSIDE).is_some()
}

/// Runs this program again inside, and returns its exit code.
pub(crate) fn restart_inside() -> Result<ExitCode, Failure> {
    if std::fs::metadata("/proc/self")?.uid() != 0 {
        return Err(Failure::new(NEEDS));
    }
    // Builds the binary here, where cargo has a network.
    let binary = cs_tests::real::cosync();
    eprintln!("{}", binary.display());
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--kill-child", "--mount-proc"]);
    command.arg(std::env::current_exe()?).args(std::env::args_os().skip(1));
    command.env(INSIDE, "1").env("COSYNC_BIN", binary).env("TMPDIR", RUN).stdin(Stdio::piped());
    let mut child = command.spawn().map_err(|error| Failure::new(format!("unshare: {error}; {NEEDS}")))?;
    // `wait` would close the pipe, which must stay open as long as this process runs.
    let _pipe = child.stdin.take();
    Ok(if child.wait()?.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Sets up the inside, and makes it end with the process outside.
pub(crate) fn prepare() -> Result<(), Failure> {
    // The first process of a namespace ignores Ctrl-C. It notices the end of its pipe instead.
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(1);
    });
    run("mount", &["-t", "tmpfs", "none", RUN])?;
    run("ip", &["link", "set", "lo", "up"])
}

fn run(program: &str, arguments: &[&str]) -> Result<(), Failure> {
    let status = Command::new(program).args(arguments).stdin(Stdio::null()).status();
    if status.is_ok_and(|status| status.success()) {
        return Ok(());
    }
    Err(Failure::new(format!("`{program} {}` failed; {NEEDS}", arguments.join(" "))))
}
