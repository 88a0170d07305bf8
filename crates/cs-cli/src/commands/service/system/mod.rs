//! Lets the system start cosync: by systemd, by launchd on macOS, or by the registry of Windows.
//!
//! Each has `install` and `remove`, which return a message for the user. `disable` ends only
//! the later starts. `is_on` asks the system.

#[cfg(any(target_os = "macos", all(unix, test)))]
#[cfg_attr(not(target_os = "macos"), allow(dead_code, reason = "other systems only run its tests"))]
mod launchd;
#[cfg(windows)]
mod registry;
#[cfg(all(unix, not(target_os = "macos")))]
mod systemd;
#[cfg(all(unix, not(target_os = "macos")))]
mod unit;

use std::path::Path;

use cs_proto::api::{Problem, ProblemCode};

#[cfg(target_os = "macos")]
pub(crate) use launchd::{disable, install, is_on, remove};
#[cfg(windows)]
pub(crate) use registry::{disable, install, is_on, remove};
#[cfg(all(unix, not(target_os = "macos")))]
pub(crate) use systemd::{disable, install, is_on, remove};

/// The hint of [`missing`], if no other service exists either.
const STARTED_OTHERWISE: &str = "If cosync was started in another way, `cosync down` stops it.";

/// Returns a name that only the service of this state directory has.
fn name_for(home: &Path) -> String {
    let hash = blake3::hash(home.as_os_str().as_encoded_bytes()).to_hex();
    format!("cosync-{}", &hash[..8])
}

fn missing(home: &Path, hint: &str) -> Problem {
    let what = format!("There is no such service for the state directory {}.", home.display());
    Problem::new(ProblemCode::NotFound, what, hint)
}

/// Refuses `--system`.
#[cfg(any(windows, target_os = "macos", test))]
fn for_user_only(scope: Scope) -> Result<(), Problem> {
    if scope != Scope::System {
        return Ok(());
    }
    let hint = "Leave it out. On this system, cosync starts when you log in.";
    Err(Problem::new(ProblemCode::Usage, "`--system` needs Linux with systemd.", hint))
}

#[cfg(unix)]
fn homeless() -> Problem {
    Problem::new(ProblemCode::Usage, "This user has no home directory.", "Set the variable HOME.")
}

#[cfg(unix)]
fn unwritten(file: &Path, error: &std::io::Error) -> Problem {
    let what = format!("{} cannot be written: {}.", file.display(), crate::system::place::plain(error));
    let hint = "Make it writable, or let another program run `cosync up --detach` at each start.";
    Problem::new(ProblemCode::Disk, what, hint)
}

/// Runs a program. If it fails, returns what it printed.
#[cfg(unix)]
async fn execute(program: impl AsRef<std::ffi::OsStr>, arguments: &[&str]) -> Result<(), String> {
    match tokio::process::Command::new(program).args(arguments).kill_on_drop(true).output().await {
        Ok(done) if done.status.success() => Ok(()),
        Ok(done) => Err(String::from_utf8_lossy(&done.stderr).trim().to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// When a service starts, and for whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// With the machine, as a service of the system.
    System,
    /// For this user, as early as the system allows.
    User,
    /// Only while this user is logged in.
    Login,
}
