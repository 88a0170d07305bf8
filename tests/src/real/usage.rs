//! Reads the resources that a process has used from `/proc`.

use std::path::{Path, PathBuf};
use std::time::Duration;

/// Processor time and memory of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Processor time in user and kernel mode, with a resolution of 10 ms.
    pub cpu: Duration,
    /// Processor time of the threads that still run, with a resolution of 1 ns.
    pub threads: Duration,
    /// Bytes in memory now.
    pub resident: u64,
    /// Maximum bytes in memory so far.
    pub peak: u64,
    /// Bytes that it has written to disks.
    pub written: u64,
    /// Bytes that it has read from files, also from the cache.
    pub read: u64,
    /// The part of `resident` that is no file.
    pub anonymous: u64,
    /// The number of threads.
    pub thread_count: u64,
    /// How often the threads that still run have begun to wait.
    pub wake_ups: u64,
}

/// Ticks a second in `/proc/PID/stat`. This is a constant of the kernel's interface.
const TICKS: u64 = 100;

/// Returns the resources of a process and its children; `None` if it has ended.
pub fn usage(pid: u32) -> Option<Usage> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may have any characters.
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    let ticks = |at: usize| fields.get(at)?.parse::<u64>().ok();
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let bytes = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        Some(line.trim().trim_end_matches(" kB").parse::<u64>().ok()? * 1024)
    };
    let own = Usage {
        cpu: Duration::from_millis((ticks(11)? + ticks(12)?) * 1000 / TICKS),
        threads: threads(pid).iter().filter_map(|thread| on_processor(thread)).sum(),
        resident: bytes("VmRSS:")?,
        peak: bytes("VmHWM:")?,
        written: count(format!("/proc/{pid}/io"), "write_bytes:"),
        read: count(format!("/proc/{pid}/io"), "rchar:"),
        anonymous: bytes("RssAnon:")?,
        thread_count: threads(pid).len() as u64,
        wake_ups: threads(pid).iter().map(|it| count(it.join("status"), "voluntary_ctxt_switches:")).sum(),
    };
    Some(children(pid).into_iter().filter_map(usage).fold(own, |sum, child| Usage {
        cpu: sum.cpu + child.cpu,
        threads: sum.threads + child.threads,
        resident: sum.resident + child.resident,
        peak: sum.peak + child.peak,
        written: sum.written + child.written,
        read: sum.read + child.read,
        anonymous: sum.anonymous + child.anonymous,
        thread_count: sum.thread_count + child.thread_count,
        wake_ups: sum.wake_ups + child.wake_ups,
    }))
}

/// Returns the number on a line of a file, or 0.
fn count(file: impl AsRef<Path>, name: &str) -> u64 {
    let counts = std::fs::read_to_string(file).unwrap_or_default();
    counts.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or(0)
}

fn threads(pid: u32) -> Vec<PathBuf> {
    let all = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    all.map(|thread| thread.path()).collect()
}

fn on_processor(thread: &Path) -> Option<Duration> {
    let told = std::fs::read_to_string(thread.join("schedstat")).ok()?;
    told.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}

/// Returns the child processes. `/proc` lists each under the thread that created it.
fn children(pid: u32) -> Vec<u32> {
    let threads = threads(pid).into_iter();
    let lists = threads.filter_map(|thread| std::fs::read_to_string(thread.join("children")).ok());
    lists
        .flat_map(|list| list.split_whitespace().filter_map(|child| child.parse().ok()).collect::<Vec<_>>())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_of_another_thread_is_counted() {
        let child = std::thread::spawn(|| std::process::Command::new("sleep").arg("60").spawn().unwrap());
        let parent = std::process::id();
        let mut child = child.join().unwrap();
        assert!(children(parent).contains(&child.id()));
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(usage(child.id()), None);
        let used = usage(parent).unwrap();
        assert!(used.peak > 1 << 20);
        assert!(used.threads > Duration::ZERO);
    }
}
