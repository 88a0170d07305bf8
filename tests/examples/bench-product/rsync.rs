//! Copies a directory once with `rsync -az`, to a daemon of rsync. It neither encrypts nor signs.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cs_tests::bench::Failure;
use cs_tests::internet::Netns;
use cs_tests::real::{compare, until};

use crate::keepers::ended_children;

/// The client has connected after this time, also over a link with loss.
const CONNECT_LIMIT: Duration = Duration::from_secs(30);

/// The seconds that a copy took, until it was on the disk.
pub(crate) struct Copied {
    pub(crate) elapsed: f64,
    /// The processor time of both ends.
    pub(crate) cpu: f64,
}

pub(crate) fn is_installed() -> bool {
    Command::new("rsync").arg("--version").output().is_ok()
}

/// Copies `from` into the empty directory `work`. The second namespace receives at `address`.
pub(crate) fn copy(
    [near, far]: [&Netns; 2],
    address: Ipv4Addr,
    from: &Path,
    work: &Path,
) -> Result<Copied, Failure> {
    let config = work.join("rsyncd.conf");
    let settings = "use chroot = no\nreverse lookup = no\nuid = 0\ngid = 0\nread only = no";
    fs::write(&config, format!("{settings}\n[target]\npath = {}\n", work.display()))?;
    let listener = far.enter(|| TcpListener::bind((address, 0)))?;
    listener.set_nonblocking(true)?;
    let target = format!("rsync://{}/target/copy", listener.local_addr()?);

    let cpu_before = ended_children()?;
    let begun = Instant::now();
    let mut client =
        near.enter(|| Command::new("rsync").arg("-az").arg(from.join("")).arg(target).spawn())?;
    let (socket, _) = until(CONNECT_LIMIT, || listener.accept().ok())
        .ok_or_else(|| Failure::new("rsync does not connect"))?;
    // With a socket as its input, the daemon serves only that, and ends. So its time counts as that of a child.
    let mut daemon = Command::new("rsync");
    daemon.arg("--daemon").arg("--config").arg(config).stdin(Stdio::from(OwnedFd::from(socket)));
    let ends = [daemon.status()?, client.wait()?, Command::new("sync").arg("-f").arg(work).status()?];
    let copied = Copied { elapsed: begun.elapsed().as_secs_f64(), cpu: ended_children()? - cpu_before };

    if let Some(status) = ends.iter().find(|status| !status.success()) {
        return Err(Failure::new(format!("rsync has failed: {status}")));
    }
    match compare(from, &work.join("copy"))? {
        Some(difference) => Err(Failure::new(format!("after the copy by rsync: {difference:?}"))),
        None => Ok(copied),
    }
}
