//! State that a folder must keep over restarts.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use redb::{BackendError, StorageBackend};

use super::harness::*;
use crate::Agent;
use crate::*;

#[test]
fn a_download_goes_on_after_a_restart_and_serves_what_it_has() {
    let mut a = Peer::new(0);
    let (content, chunks) = file(&noise(1, 1_000_000));
    assert!(matches!(apply(&mut a, "x", &content, 1), Applied::Needs(_)));
    give(&mut a, &chunks[..5]);
    assert_eq!(a.folder().expect("no fuse").read_chunk(&chunks[0].0), Ok(Some(chunks[0].1.clone())));
    a.restart();
    let Applied::Needs(needs) = apply(&mut a, "x", &content, 1) else { panic!("not complete yet") };
    assert_eq!(needs.len(), chunks.len() - 5);
    give(&mut a, &chunks[5..]);
    a.flush().expect("no fuse");
    assert_eq!(a.vfs.get(&path("x")), Some(noise(1, 1_000_000)));
}

#[test]
fn an_unconfirmed_change_is_reported_again_after_a_restart() {
    let mut a = Peer::new(0);
    a.vfs.put(&path("d/x"), b"one");
    a.vfs.put(&path("y"), b"one");
    a.scan().expect("no fuse");
    a.flush().expect("no fuse");
    a.vfs.remove_all(&path("d"));
    a.tick();
    a.vfs.put(&path("y"), b"two");
    let told = changes(&mut a, Scope::All);
    assert_eq!(told.len(), 3);
    a.flush().expect("no fuse");
    a.log.clear();
    a.restart();
    assert_eq!(a.folder().expect("no fuse").unconfirmed().map(|changes| changes.len()), Ok(3));
    let again = changes(&mut a, Scope::All);
    assert_eq!(again.len(), 3);
    assert!(told.iter().all(|change| again.contains(change)));
}

/// A regression: the index had no base for the second edit, so it was in conflict with the first.
/// Also, a file that was created and then removed came back.
#[test]
fn an_edit_made_before_the_last_was_answered_is_based_on_it_after_a_crash() {
    for removed in [true, false] {
        let mut a = Peer::new(0);
        a.vfs.put(&path("x"), b"one");
        let LocalChange { path: at, base, content } = changes(&mut a, Scope::All).remove(0);
        a.tick();
        if removed {
            a.vfs.remove_all(&at);
        } else {
            a.vfs.put(&at, b"two");
        }
        assert_eq!(changes(&mut a, Scope::All), []);
        a.flush().expect("no fuse");
        a.log.insert(version(1), Op { path: at.clone(), content, base });
        a.restart();
        a.scan().expect("no fuse");
        let heads = heads(&a.log, &at);
        assert_eq!((heads.len(), heads.contains(&version(1))), (1, false), "removed: {removed}");
    }
}

/// An index file whose process is killed after a number of syncs.
#[derive(Debug)]
struct Dying(MemIndexFile, Arc<AtomicUsize>);

impl StorageBackend for Dying {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.1.store(self.1.load(Ordering::Relaxed).saturating_sub(1), Ordering::Relaxed);
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        match self.1.load(Ordering::Relaxed) {
            0 => Err(std::io::Error::other("killed").into()),
            _ => self.0.write(offset, data),
        }
    }
}

#[test]
fn a_kill_during_a_flush_does_not_pass_for_a_restored_index() {
    for syncs in 0..5 {
        let mut a = Peer::new(0);
        a.vfs.put(&path("x"), b"one");
        a.scan().expect("no fuse");
        a.flush().expect("no fuse");
        a.folder = None;
        let syncs_left = Arc::new(AtomicUsize::new(usize::MAX));
        let index = Index::with_backend(Dying(a.index.clone(), syncs_left.clone())).expect("memory");
        a.folder = Some(Folder::open(a.vfs.clone(), index, options()).expect("memory"));
        (0..60).for_each(|_| a.tick());
        a.vfs.put(&path("y"), b"new");
        changes(&mut a, Scope::All);
        syncs_left.store(syncs, Ordering::Relaxed);
        let now = a.now_ms;
        let _ = a.folder().expect("no fuse").flush(now);
        a.vfs.put(&path("x"), b"edited");
        a.restart();
        let edit = changes(&mut a, Scope::All).into_iter().find(|it| it.path == path("x"));
        assert_eq!(edit.expect("an edit").base, heads(&a.log, &path("x")), "after {syncs} syncs");
    }
}

#[test]
fn an_index_that_is_lost_costs_a_rehash_and_no_conflict() {
    let (mut a, mut b) = (Peer::new(0), Peer::new(1));
    for n in 0..20 {
        a.vfs.put(&path(&format!("f{n}")), &noise(n, 3000));
    }
    sync(&mut a, &mut b);
    settle(&mut a, &mut b);
    let ops = a.log.len();
    a.index = MemIndexFile::new();
    a.restart();
    settle(&mut a, &mut b);
    assert_eq!(a.log.len(), ops);
}

#[test]
fn a_file_replaced_or_removed_just_before_a_crash_is_kept_and_not_an_edit() {
    let mut a = Peer::new(0);
    a.vfs.put(&path("removed"), b"one");
    a.vfs.put(&path("replaced"), b"two");
    a.scan().expect("no fuse");
    a.flush().expect("no fuse");
    let (content, chunks) = file(b"theirs");
    assert!(matches!(apply(&mut a, "replaced", &content, 9), Applied::Needs(_)));
    give(&mut a, &chunks);
    assert_eq!(a.flush().expect("no fuse"), [(path("replaced"), Placed::Done)]);
    assert_eq!(apply(&mut a, "removed", &Content::Deleted, 9), Applied::Done);
    a.restart();
    for bytes in [b"one", b"two"] {
        let id = file(bytes).1[0].0;
        assert_eq!(a.folder().expect("no fuse").read_chunk(&id), Ok(Some(bytes.to_vec())));
    }
    let found = changes(&mut a, Scope::All);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].content.same_data(&content) && found[0].base.is_empty(), "{found:?}");
}

/// A regression: a device had deleted a file, and then all devices were restored to a state before
/// the deletion. The device reported the file as present, and never got it again.
#[test]
fn a_file_whose_deletion_was_forgotten_by_all_comes_back_from_the_old_versions() {
    let mut a = Peer::new(0);
    a.vfs.put(&path("x"), b"data");
    a.scan().expect("no fuse");
    a.flush().expect("no fuse");
    let backup = a.index.copy();
    assert_eq!(apply(&mut a, "x", &Content::Deleted, 9), Applied::Done);
    a.flush().expect("no fuse");
    a.index = backup;
    a.restart();
    let mut held = Vec::new();
    let mut agent = Agent::new(a.folder.take().expect("open"), &mut |event| {
        if let FolderEvent::Holds { paths } = event {
            held.extend(paths);
        }
    });
    assert_eq!(held, []);
    let versions = vec![(path("x"), file(b"data").0, heads(&a.log, &path("x")))];
    agent.command(FolderCommand::Apply { versions });
    while agent.step(a.now_ms, &mut |_| {}) {}
    assert_eq!(a.vfs.get(&path("x")), Some(b"data".to_vec()));
}

/// A regression: the file was the last copy of its content, and no device learned that its user had
/// removed it. So all devices waited for it for ever.
#[test]
fn a_kept_file_that_was_placed_just_before_a_crash_and_removed_after_it_stays_removed() {
    for removed in [true, false] {
        let mut a = keeper();
        let (content, _) = file(b"data");
        a.flush().expect("no fuse");
        assert_eq!(apply(&mut a, "x", &content, 9), Applied::Staged);
        assert_eq!(a.flush().expect("no fuse"), [(path("x"), Placed::Done)]);
        if removed {
            a.vfs.remove_all(&path("x"));
        }
        a.restart();
        let expected = LocalChange { path: path("x"), base: vec![version(9)], content: Content::Deleted };
        assert_eq!(changes(&mut a, Scope::All), if removed { vec![expected] } else { Vec::new() });
    }
}

/// A regression: a directory took over the version of the removed file. All devices then searched
/// for content that no device had.
#[test]
fn no_directory_replaces_a_removed_file_before_the_removal_is_reported() {
    let mut a = Peer::new(0);
    a.vfs.put(&path("x"), b"data");
    a.scan().expect("no fuse");
    a.vfs.remove_all(&path("x"));
    let told = changes(&mut a, Scope::All);
    assert_eq!(told.len(), 1);
    a.flush().expect("no fuse");
    a.restart();
    assert_eq!(apply(&mut a, "x/y", &file(b"").0, 9), Applied::Staged);
    assert_eq!(a.flush().expect("no fuse"), [(path("x/y"), Placed::Refused(Why::Changing))]);
    assert_eq!(changes(&mut a, Scope::All), told);
    let LocalChange { path: at, content, .. } = &told[0];
    assert_eq!(a.folder().expect("no fuse").confirm(at, content, &[version(8)]), Ok(true));
    assert_eq!(a.flush().expect("no fuse"), [(path("x/y"), Placed::Done)]);
}

#[test]
fn a_reported_edit_survives_a_power_cut_and_an_unreported_one_may_not() {
    let survives = |is_told: bool| {
        (0..16).all(|seed| {
            let mut a = Peer::new(0);
            a.vfs.put(&path("x"), b"data");
            if is_told {
                a.scan().expect("no fuse");
            }
            a.power_cut(seed);
            a.vfs.get(&path("x")) == Some(b"data".to_vec())
        })
    };
    assert_eq!([true, false].map(survives), [true, false]);
}

#[test]
fn a_download_does_not_replace_an_edit_that_was_confirmed_meanwhile() {
    for is_applied_again in [false, true] {
        let mut a = Peer::new(0);
        let (theirs, chunks) = file(b"theirs");
        assert!(matches!(apply(&mut a, "x", &theirs, 1), Applied::Needs(_)));
        assert!(a.vfs.put(&path("x"), b"mine"));
        a.tick();
        assert_eq!(a.scan().ok(), Some(1));
        if is_applied_again {
            apply(&mut a, "x", &theirs, 1);
        }
        give(&mut a, &chunks);
        a.flush().expect("no fuse");
        let expected: &[u8] = if is_applied_again { b"theirs" } else { b"mine" };
        assert_eq!(a.vfs.get(&path("x")).as_deref(), Some(expected));
        assert_eq!(a.vfs.list(Some(&path(".cosync/tmp"))), Ok(Vec::new()));
    }
}

#[test]
fn a_rename_is_reported_again_until_the_core_has_answered() {
    let mut peer = Peer::new(0);
    peer.vfs.put(&path("a/note"), b"one");
    peer.scan().expect("no fuse");
    peer.flush().expect("no fuse");
    peer.vfs.rename(&path("a"), &path("b"), Rename::NoReplace).expect("the name is free");
    let mut run = |is_answered: bool| {
        peer.tick();
        let mut events = Vec::new();
        let mut worker = Worker::new(peer.folder.take().expect("it is open"), &mut |it| events.push(it));
        worker.command(Command::Scan { scope: None });
        let mut renamed = Vec::new();
        while worker.step(peer.now_ms, &mut |it| events.push(it)) || !events.is_empty() {
            for event in std::mem::take(&mut events) {
                match event {
                    Event::Renamed { renames } => renamed.extend(renames.into_iter().map(|it| it.to)),
                    Event::Changed { changes, .. } if is_answered => {
                        let changes = changes.into_iter().map(|it| (it.path, it.content, vec![version(1)]));
                        worker.command(Command::Confirm { changes: changes.collect() });
                    }
                    _ => {}
                }
            }
        }
        peer.folder = Some(worker.folder);
        peer.flush().expect("no fuse");
        peer.restart();
        ["b", "b/note"].map(|name| renamed.contains(&path(name)))
    };
    assert_eq!([run(false), run(true), run(true)], [[true; 2], [true; 2], [false; 2]]);
}

#[test]
fn an_ignored_file_stays_private_if_it_replaces_one_of_its_size_and_time() {
    let mut desk = super::desk::Desk::with(&[("part/a", b"first"), (".cosyncignore", b"secret")]);
    desk.save("secret", b"diary");
    let shared = desk.vfs.stat(&path("part/a")).unwrap();
    desk.vfs.open_or_create(&path("secret")).unwrap().set_meta(shared.mode, shared.mtime_ns).unwrap();
    desk.finish();
    desk.now_ms += 10_000;
    desk.vfs.set_clock(desk.now_ms);
    desk.vfs.rename(&path("secret"), &path("part/a"), Rename::Exchange).unwrap();
    desk.vfs.remove_file(&path("secret")).unwrap();
    desk.worker.command(Command::Scan { scope: Some(path("part/a")) });
    assert_eq!(desk.finish(), "end");
}
