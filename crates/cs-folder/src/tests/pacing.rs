//! A file that changes all the time makes versions less often, and nothing else waits.

use super::harness::*;
use crate::*;

struct Lab {
    worker: Worker<MemVfs>,
    vfs: MemVfs,
    now_ms: u64,
    /// The size of the file after the last write, and in each of its versions.
    size: u64,
    versions: Vec<u64>,
    put_off: Vec<RelPath>,
}

impl Lab {
    fn new() -> Self {
        let Peer { folder, vfs, now_ms, .. } = Peer::new(0);
        let mut worker = Worker::new(folder.expect("open"), &mut drop);
        worker.pace_versions();
        Self { worker, vfs, now_ms, size: 0, versions: Vec::new(), put_off: Vec::new() }
    }

    /// Gives the worker a command, and confirms the edits that it finds.
    fn run(&mut self, command: Option<Command>) {
        command.into_iter().for_each(|command| self.worker.command(command));
        let mut events = Vec::new();
        while self.worker.step(self.now_ms, &mut |event| events.push(event)) {}
        for event in events {
            match event {
                Event::PutOff { paths } => self.put_off = paths,
                Event::Changed { mut changes, .. } => {
                    let LocalChange { path, content, .. } = changes.remove(0);
                    self.versions.push(content.size());
                    self.run(Some(Command::Confirm { changes: vec![(path, content, vec![version(1)])] }));
                }
                _ => {}
            }
        }
    }

    /// Lets time pass, as a driver does.
    fn wait(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        while let Some(at) = self.worker.rests_until().filter(|at| *at <= end) {
            self.now_ms = at;
            self.worker.look_again(at);
            self.run(None);
        }
        self.now_ms = end;
        self.vfs.set_clock(end);
    }

    fn write(&mut self, times: usize, gap_ms: u64) {
        for _ in 0..times {
            self.wait(gap_ms);
            self.size += 1;
            self.vfs.put(&path("log"), &vec![b'x'; self.size as usize]);
            self.run(Some(Command::Scan { scope: Some(path("log")) }));
        }
    }

    fn is_current(&self) -> bool {
        let is_current = self.versions.last() == Some(&self.size);
        assert_eq!(self.put_off.is_empty(), is_current, "the core knows of an edit that waits");
        is_current
    }
}

#[test]
fn a_log_gets_few_versions_and_its_end_arrives_soon() {
    let mut lab = Lab::new();
    lab.write(1500, 200);
    assert!(lab.versions.len() < 50 && !lab.is_current(), "{:?}", lab.versions);
    assert!(lab.versions.windows(2).all(|pair| pair[1] - pair[0] <= 100), "one every 20 s");
    lab.wait(1_500);
    assert!(lab.is_current());
}

#[test]
fn the_saves_of_a_person_are_read_at_once() {
    let mut lab = Lab::new();
    for (times, gap_ms) in [(20, 300), (60, 2_000)] {
        for _ in 0..times {
            lab.write(1, gap_ms);
            assert!(lab.is_current());
        }
    }
}

#[test]
fn a_full_scan_and_a_version_of_another_device_end_the_wait() {
    let theirs = Command::apply(vec![(path("log"), Content::Deleted, vec![version(2)])]);
    for command in [Command::Scan { scope: None }, theirs] {
        let mut lab = Lab::new();
        lab.write(100, 200);
        assert!(!lab.is_current());
        lab.run(Some(command));
        assert!(lab.is_current());
    }
}
