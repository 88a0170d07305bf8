//! A network namespace.

use std::fs;
use std::io::Write;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::real::{Traffic, traffic, until};

/// Beginning of all names. The process ID follows.
pub(crate) const PREFIX: &str = "csnet-";

/// The directory of `ip netns`.
const MOUNTED: &str = "/run/netns";

/// A network namespace. It is removed when dropped.
#[derive(Debug)]
pub struct Netns {
    name: String,
}

impl Netns {
    /// Creates a namespace; `None` if this process may not.
    pub(crate) fn add(name: &str) -> Option<Self> {
        let added = Command::new("ip").args(["netns", "add", name]).output();
        if !added.is_ok_and(|output| output.status.success()) {
            return None;
        }
        let netns = Self { name: name.to_owned() };
        // Turns off duplicate address detection, so that addresses work at once.
        netns.sysctl("ipv6/conf/all/accept_dad", "0");
        netns.sysctl("ipv6/conf/default/accept_dad", "0");
        netns.ip(&["link set lo up".to_owned()]);
        Some(netns)
    }

    /// Returns its name, for `ip netns exec`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Runs `work` in it, on a thread of its own. Sockets and processes of `work` belong to the
    /// namespace.
    ///
    /// # Panics
    /// If `work` panics.
    pub fn enter<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let file =
            fs::File::open(Path::new(MOUNTED).join(&self.name)).expect("it is there until it is dropped");
        std::thread::scope(|scope| {
            let inside = scope.spawn(move || {
                move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
                    .expect("a process that may make a namespace may enter it");
                work()
            });
            inside.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Returns the traffic of an interface so far. Uplinks are called `wan`, and the interface of a
    /// host in a home `eth0`.
    pub fn traffic(&self, interface: &str) -> Option<Traffic> {
        self.enter(|| traffic("thread-self", interface))
    }

    /// Lets it forward packets.
    pub(crate) fn forward(&self) {
        self.sysctl("ipv4/ip_forward", "1");
        self.sysctl("ipv6/conf/all/forwarding", "1");
        self.sysctl("ipv4/conf/all/rp_filter", "0");
        self.sysctl("ipv4/conf/default/rp_filter", "0");
    }

    /// Runs lines of `ip -batch` in it.
    pub(crate) fn ip(&self, lines: &[String]) {
        pipe(Command::new("ip").args(["-n", &self.name, "-batch", "-"]), &lines.join("\n"));
    }

    /// Runs lines of `tc -batch` in it.
    pub(crate) fn tc(&self, lines: &str) {
        pipe(Command::new("tc").args(["-n", &self.name, "-batch", "-"]), lines);
    }

    /// Runs a script of `nft` in it.
    pub(crate) fn nft(&self, script: &str) {
        self.enter(|| pipe(Command::new("nft").args(["-f", "-"]), script));
    }

    /// Waits until its links carry packets. New links need a moment for that.
    pub(crate) fn settle(&self) {
        let is_up = || {
            let told = Command::new("ip").args(["-n", &self.name, "-brief", "link"]).output().ok()?;
            let told = String::from_utf8_lossy(&told.stdout).into_owned();
            told.lines().all(|link| link.starts_with("lo ") || link.contains(" UP ")).then_some(())
        };
        assert!(until(Duration::from_secs(30), is_up).is_some(), "the links of {} do not come up", self.name);
    }

    fn sysctl(&self, key: &str, value: &str) {
        let path = Path::new("/proc/sys/net").join(key);
        // Without IPv6 in the kernel this file is missing, and the tests of IPv6 fail.
        self.enter(|| _ = fs::write(path, value));
    }
}

impl Drop for Netns {
    fn drop(&mut self) {
        // The next process that starts removes what is left.
        let _ = Command::new("ip").args(["netns", "del", &self.name]).output();
    }
}

/// Runs lines of `ip -batch` outside of any namespace.
pub(crate) fn ip(lines: &[String]) {
    pipe(Command::new("ip").args(["-batch", "-"]), &lines.join("\n"));
}

/// Removes the namespaces of processes that were killed.
pub(crate) fn clean_up_after_the_dead() {
    let names = fs::read_dir(MOUNTED).into_iter().flatten().flatten().map(|entry| entry.file_name());
    for name in names.filter_map(|name| name.into_string().ok()) {
        let process = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next());
        if process.is_some_and(|process| !Path::new("/proc").join(process).exists()) {
            // Another test may have removed it first.
            let _ = Command::new("ip").args(["netns", "del", &name]).output();
        }
    }
}

fn pipe(command: &mut Command, input: &str) {
    let mut child = (command.stdin(Stdio::piped()).stderr(Stdio::piped()).stdout(Stdio::null()))
        .spawn()
        .expect("the program is installed, or the first namespace would not be there");
    let mut stdin = child.stdin.take().expect("it was asked for");
    stdin.write_all(input.as_bytes()).expect("the program reads");
    drop(stdin);
    let done = child.wait_with_output().expect("it was started");
    assert!(done.status.success(), "{command:?}: {}\n{input}", String::from_utf8_lossy(&done.stderr));
}
