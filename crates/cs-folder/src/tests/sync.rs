//! Random trees and edits in two folders lead to equal folders, through restarts and power cuts,
//! and no edit is lost.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::harness::*;
use crate::*;

type Name = &'static str;

#[derive(Clone, Debug)]
enum Action {
    Put { peer: usize, at: Name, len: usize },
    Remove { peer: usize, at: Name },
    Rename { peer: usize, from: Name, to: Name },
    MakeDir { peer: usize, at: Name },
    Link { peer: usize, at: Name },
    Exec { peer: usize, at: Name },
    Scan { peer: usize, fuse: Option<u32> },
    Exchange,
    Materialise { peer: usize, fuse: Option<u32> },
    PowerCut { peer: usize, seed: u64 },
}

const NAMES: [Name; 9] = ["a", "b", "a/x", "a/y", "b/x", "a/x/z", "c", "A", "b/x/deep/er"];

fn action(names: &[Name]) -> impl Strategy<Value = Action> + use<> {
    let peer = || 0..2usize;
    let at = || prop::sample::select(names.to_vec());
    let fuse = || prop::option::weighted(0.3, 0..12u32);
    let len = prop_oneof![1 => Just(0), 4 => 16..200usize, 1 => Just(70_000), 1 => Just(600_000)];
    prop_oneof![
        5 => (peer(), at(), len).prop_map(|(peer, at, len)| Action::Put { peer, at, len }),
        2 => (peer(), at()).prop_map(|(peer, at)| Action::Remove { peer, at }),
        3 => (peer(), at(), at()).prop_map(|(peer, from, to)| Action::Rename { peer, from, to }),
        1 => (peer(), at()).prop_map(|(peer, at)| Action::MakeDir { peer, at }),
        1 => (peer(), at()).prop_map(|(peer, at)| Action::Link { peer, at }),
        1 => (peer(), at()).prop_map(|(peer, at)| Action::Exec { peer, at }),
        3 => (peer(), fuse()).prop_map(|(peer, fuse)| Action::Scan { peer, fuse }),
        2 => Just(Action::Exchange),
        3 => (peer(), fuse()).prop_map(|(peer, fuse)| Action::Materialise { peer, fuse }),
        1 => (peer(), any::<u64>()).prop_map(|(peer, seed)| Action::PowerCut { peer, seed }),
    ]
}

/// Fewer names make more conflicts.
fn actions() -> impl Strategy<Value = Vec<Action>> {
    let names = prop::sample::subsequence(NAMES.to_vec(), 2..=NAMES.len());
    names.prop_flat_map(|names| prop::collection::vec(action(&names), 1..40))
}

struct World {
    peers: [Peer; 2],
    written: u64,
    cuts: bool,
    /// Edits whose only copy is in the folder of the peer that made them.
    unread: BTreeMap<(usize, RelPath), Vec<u8>>,
}

impl World {
    fn new(cuts: bool) -> Self {
        Self { peers: [Peer::new(0), Peer::new(1)], written: 0, cuts, unread: BTreeMap::new() }
    }

    fn run(&mut self, action: &Action) {
        match *action {
            Action::Put { peer, at, len } => {
                self.written += 1;
                let bytes = noise(self.written, len);
                let at = path(at);
                self.peers[peer].tick();
                if self.peers[peer].vfs.put(&at, &bytes) {
                    self.unread.insert((peer, at), bytes);
                }
            }
            Action::Remove { peer, at } => {
                let at = path(at);
                self.peers[peer].vfs.remove_all(&at);
                self.unread.retain(|(by, path), _| *by != peer || !at.holds(path));
            }
            Action::Rename { peer, from, to } => {
                let (from, to) = (path(from), path(to));
                let vfs = &self.peers[peer].vfs;
                if !from.holds(&to) && vfs.rename(&from, &to, Rename::NoReplace).is_ok() {
                    let moved: Vec<_> = self
                        .unread
                        .keys()
                        .filter(|(by, path)| *by == peer && from.holds(path))
                        .cloned()
                        .collect();
                    for key in moved {
                        let bytes = self.unread.remove(&key).expect("just listed");
                        let rest = &key.1.as_bytes()[from.as_bytes().len()..];
                        let name = RelPath::new([to.as_bytes(), rest].concat()).expect("short");
                        self.unread.insert((peer, name), bytes);
                    }
                }
            }
            Action::MakeDir { peer, at } => {
                let _ = self.peers[peer].vfs.make_dir(&path(at));
            }
            Action::Link { peer, at } => {
                let _ = self.peers[peer].vfs.make_link(&path(at), b"out");
            }
            Action::Exec { peer, at } => {
                self.peers[peer].tick();
                if let Ok(file) = self.peers[peer].vfs.open(&path(at)) {
                    let stat = file.stat().expect("open");
                    file.set_meta(stat.mode ^ 0o111, stat.mtime_ns).expect("memory");
                }
            }
            Action::Scan { peer, fuse } => {
                self.peers[peer].fuse = fuse;
                let done = self.peers[peer].scan();
                self.forget_heard(peer);
                match done {
                    Ok(_) => self.check_heard(peer),
                    Err(Died) => self.peers[peer].restart(),
                }
                self.peers[peer].fuse = None;
            }
            Action::Exchange => {
                let [a, b] = &mut self.peers;
                exchange(a, b);
            }
            Action::Materialise { peer, fuse } => {
                let [a, b] = &mut self.peers;
                let (here, there) = if peer == 0 { (a, b) } else { (b, a) };
                here.fuse = fuse;
                if here.materialise(&mut [there]).is_err() {
                    here.restart();
                }
                here.fuse = None;
            }
            Action::PowerCut { peer, seed } if self.cuts => {
                self.peers[peer].power_cut(seed);
                // A power cut may remove files that were never synced.
                self.unread.retain(|(by, _), _| *by != peer);
            }
            Action::PowerCut { peer, .. } => self.peers[peer].restart(),
        }
    }

    /// Forgets edits that are in an operation. They may now be replaced. This includes edits that a
    /// scan reported before the process was killed.
    fn forget_heard(&mut self, peer: usize) {
        let key = ChunkKey::new(KEY);
        let log = &self.peers[peer].log;
        self.unread.retain(|(by, at), bytes| {
            let first = key.chunks(bytes).first().map(|(chunk, _)| *chunk);
            let tells = |op: &Op| op.path == *at && op.content.refs().first().copied() == first;
            *by != peer || !log.values().any(tells)
        });
    }

    /// Checks that every edit of the peer is in an operation after a scan.
    fn check_heard(&self, peer: usize) {
        let unheard: Vec<_> = self.unread.keys().filter(|(by, _)| *by == peer).map(|(_, at)| at).collect();
        assert!(unheard.is_empty(), "the edits of {unheard:?} were not heard of");
    }

    /// Checks that the content of every operation that no other one replaced can be read somewhere.
    fn check_kept(&mut self) {
        let log = self.peers[0].log.clone();
        for op in log.values() {
            for id in heads(&log, &op.path) {
                for chunk in log[&id].content.refs() {
                    let found = self.peers.iter_mut().any(|peer| {
                        let folder = peer.folder.as_mut().expect("open");
                        folder.read_chunk(&chunk.id).expect("memory").is_some()
                    });
                    assert!(found, "a chunk of {} is nowhere", op.path);
                }
            }
        }
    }

    fn settle(&mut self) {
        let [a, b] = &mut self.peers;
        settle(a, b);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn two_folders_become_equal_and_lose_no_edit_when_processes_die(actions in actions()) {
        let mut world = World::new(false);
        actions.iter().for_each(|action| world.run(action));
        world.settle();
        world.check_kept();
    }

    #[test]
    fn two_folders_become_equal_when_the_power_fails(actions in actions()) {
        let mut world = World::new(true);
        actions.iter().for_each(|action| world.run(action));
        world.settle();
        world.check_kept();
    }
}

#[test]
fn a_file_that_rests_is_reported_until_it_is_read() {
    let mut peer = Peer::new(0);
    peer.vfs.put(&path("x"), b"edit");
    let mut worker = Worker::new(peer.folder.take().expect("open"), &mut drop);
    worker.folder.busy.was_read(&path("x"), peer.now_ms, peer.now_ms, false);
    let mut lists = Vec::new();
    let mut note = |event| {
        if let Event::PutOff { paths } = event {
            lists.push(paths);
        }
    };
    for after_ms in [0, 500, 5_000] {
        worker.command(Command::Scan { scope: None });
        while worker.step(peer.now_ms + after_ms, &mut note) {}
    }
    assert_eq!(lists, [vec![path("x")], vec![]]);
}
