//! A process that removes the mount if the process that serves the mount is killed.
//!
//! Otherwise every program that looks at the directory would get the error "Transport endpoint is
//! not connected" until somebody unmounts it. The guard ends with the process that it watches.

use std::io::{self, Read};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use cs_proto::api::{Problem, ProblemCode};
use rustix::fs::statfs;
use rustix::io::Errno;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin};

use crate::client::Client;
use crate::client::launch::background;

/// What the guard reads when the mount has ended in an orderly way.
const DONE: &[u8] = b"done";

/// The type of a FUSE file system (`FUSE_SUPER_MAGIC` in `linux/magic.h`).
const FUSE: u64 = 0x6573_5546;

/// How many times the guard checks whether the kernel has noticed the end of the process, and the
/// interval of these checks.
const LOOKS: (u32, Duration) = (100, Duration::from_millis(50));

#[derive(Debug)]
pub(crate) struct Guard {
    child: Child,
    line: ChildStdin,
}

impl Guard {
    /// Starts a guard. This must happen before the directory is mounted, so that the guard does not
    /// hold the mount itself.
    pub(crate) fn start(client: &Client, dir: &str) -> Result<Self, Problem> {
        let command = background::command(client, &["mount", "--guard", dir]);
        let started = command.and_then(|mut command| {
            let mut child =
                command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
            let line = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
            Ok(Self { child, line })
        });
        started.map_err(|error| {
            let what = format!("cosync cannot start a second process: {error}.");
            Problem::new(ProblemCode::Failed, what, "Free some memory or processes.")
        })
    }

    /// Ends the guard, after the directory was unmounted.
    pub(crate) async fn end(mut self) {
        // Both fail only if somebody killed the guard.
        let _ = self.line.write_all(DONE).await;
        drop(self.line);
        let _ = self.child.wait().await;
    }
}

/// Waits until the process that serves the mount has ended, and unmounts the directory if that
/// process did not.
pub(crate) fn watch(dir: &Path) {
    let mut said = Vec::new();
    let _ = io::stdin().read_to_end(&mut said);
    // The kernel closes the FUSE connection shortly after the process has ended.
    let is_mounted = || statfs(dir).is_ok_and(|found| found.f_type as u64 == FUSE);
    let mut looks = 0..LOOKS.0;
    while said != DONE && !remove_dead(dir) && is_mounted() && looks.next().is_some() {
        std::thread::sleep(LOOKS.1);
    }
}

/// Unmounts a directory if nothing serves its mount any more. Returns whether it did.
pub(crate) fn remove_dead(dir: &Path) -> bool {
    let is_dead = matches!(statfs(dir), Err(Errno::NOTCONN | Errno::CONNABORTED));
    if is_dead {
        detach(dir);
    }
    is_dead
}

/// Unmounts a directory, even if programs still use it.
fn detach(dir: &Path) {
    // Only root may use `umount`. Other users have `fusermount3`, which they also needed to mount.
    for (program, options) in [("umount", ["-l", "--"].as_slice()), ("fusermount3", &["-u", "-z", "--"])] {
        let ended = Command::new(program).args(options).arg(dir).stderr(Stdio::null()).status();
        if ended.is_ok_and(|status| status.success()) {
            return;
        }
    }
}
