//! Old versions and full disks: which versions are removed first, and what a file that does not fit
//! leaves unchanged.

use std::time::Duration;

use super::harness::*;
use crate::*;

const HOUR_MS: u64 = 3600 * 1000;

/// Returns a peer with a disk of this size in bytes.
fn on_disk_of(bytes: u64) -> Peer {
    let vfs = MemVfs::new();
    vfs.set_capacity(bytes);
    let mut peer = Peer::on(0, vfs);
    peer.folder().expect("no fuse").set_kept_limit(KeptLimit::Share);
    peer
}

fn held(peer: &mut Peer, bytes: &[u8]) -> bool {
    let id = file(bytes).1[0].0;
    peer.folder().expect("no fuse").read_chunk(&id).expect("memory").is_some()
}

fn replace(peer: &mut Peer, at: &str, bytes: &[u8], n: u8) {
    let (content, chunks) = file(bytes);
    peer.tick();
    if matches!(apply(peer, at, &content, n), Applied::Needs(_)) {
        give(peer, &chunks);
    }
    while peer.folder().expect("no fuse").needs_flush() {
        peer.flush().expect("no fuse");
    }
}

#[test]
fn a_file_that_does_not_fit_stops_no_other_one_and_leaves_nothing_behind() {
    let mut a = on_disk_of(4 << 20);
    let (large, _) = file(&noise(1, 5 << 20));
    let full = Why::Disk(VfsError::Full);
    assert_eq!(apply(&mut a, "large", &large, 1), Applied::Refused(full), "before anything is fetched");
    replace(&mut a, "small", b"data", 2);
    assert_eq!(a.vfs.get(&path("small")), Some(b"data".to_vec()));
    assert_eq!(a.problems(), [(path("large"), full)]);
    assert_eq!(apply(&mut a, "large", &Content::Deleted, 3), Applied::Done);
    assert_eq!((a.problems(), a.vfs.list(Some(&path(".cosync/tmp")))), (Vec::new(), Ok(Vec::new())));

    // Other programs fill the disk during the download.
    let (large, more) = file(&noise(2, 2 << 20));
    assert!(matches!(apply(&mut a, "large", &large, 4), Applied::Needs(_)));
    give(&mut a, &more[..10]);
    a.vfs.set_capacity(1 << 20);
    let folder = a.folder().expect("no fuse");
    let refused = more[10..].iter().find(|(id, bytes)| folder.write_chunk(id, bytes).is_err());
    let (id, _) = refused.expect("there is no room for all of it");
    assert_eq!(folder.give_up_unfit(id), [(path("large"), full)]);
    a.vfs.set_capacity(8 << 20);
    let Applied::Needs(needs) = apply(&mut a, "large", &large, 4) else { panic!("most of it is missing") };
    assert!(needs.iter().all(|chunk| more[10..].iter().any(|(id, _)| *id == chunk.id)), "nothing twice");
    assert_eq!(apply(&mut a, "large", &Content::Deleted, 5), Applied::Done);
    assert_eq!(a.vfs.list(Some(&path(".cosync/tmp"))), Ok(Vec::new()));
}

#[test]
fn downloads_together_ask_for_no_more_room_than_there_is() {
    let mut a = on_disk_of(5 << 20);
    let files = [1, 2, 3].map(|n| file(&noise(n, 1500 << 10)));
    let applied = [0, 1, 2].map(|n| apply(&mut a, &format!("f{n}"), &files[n].0, 1));
    let fits = applied.map(|applied| matches!(applied, Applied::Needs(_)));
    assert_eq!(fits, [true, true, false]);
    give(&mut a, &files[0].1);
    a.flush().expect("no fuse");
    assert!(
        matches!(apply(&mut a, "f2", &files[2].0, 1), Applied::Refused(_)),
        "what is written counts once"
    );
}

#[test]
fn the_least_valuable_old_versions_make_room_for_new_files() {
    let mut a = on_disk_of(8 << 20);
    let versions = [1, 2, 3, 4].map(|n| noise(n, 1 << 20));
    a.folder().expect("no fuse").set_kept_limit(KeptLimit::Bytes(1 << 30));
    replace(&mut a, "gone", &noise(9, 1 << 20), 9);
    assert_eq!(apply(&mut a, "gone", &Content::Deleted, 10), Applied::Done);
    for (n, bytes) in (1..).zip(&versions) {
        replace(&mut a, "x", bytes, n);
    }
    // The deleted file and three versions of the other one are kept. There is room for two more.
    replace(&mut a, "new", &noise(5, 3 << 20), 5);
    let there = [0, 1, 2, 3].map(|n| held(&mut a, &versions[n][..first_chunk(&versions[n])]));
    assert_eq!(there, [false, false, true, true], "the states between go first");
    assert!(held(&mut a, &noise(9, 1 << 20)[..first_chunk(&noise(9, 1 << 20))]));
    assert_eq!(a.problems(), []);
}

fn first_chunk(bytes: &[u8]) -> usize {
    ChunkKey::new(KEY).chunks(bytes)[0].1.len()
}

#[test]
fn the_last_copy_of_a_deleted_file_goes_only_after_a_warning() {
    let mut a = on_disk_of(4 << 20);
    let bytes = noise(1, 2 << 20);
    replace(&mut a, "film", &bytes, 1);
    assert_eq!(apply(&mut a, "film", &Content::Deleted, 2), Applied::Done);
    let (new, chunks) = file(&noise(2, 2 << 20));
    let full = Why::Disk(VfsError::Full);
    assert_eq!(apply(&mut a, "new", &new, 3), Applied::Refused(full));
    assert_eq!(a.problems(), [(path("new"), full), (path("film"), Why::LastCopy)]);
    a.now_ms += HOUR_MS;
    assert!(matches!(apply(&mut a, "new", &new, 3), Applied::Needs(_)));
    give(&mut a, &chunks);
    a.flush().expect("no fuse");
    assert_eq!(a.problems(), []);
    assert!(a.folder().expect("no fuse").kept().expect("memory").is_empty());
}

#[test]
fn the_previous_version_of_a_file_goes_only_after_a_warning() {
    const MINUTE_MS: u64 = 60 * 1000;
    let mut a = on_disk_of(8 << 20);
    for n in 0..4u8 {
        replace(&mut a, &format!("f{n}"), &noise(n.into(), 1 << 20), 1);
        replace(&mut a, &format!("f{n}"), &noise(u64::from(n) + 10, 1 << 20), 2);
    }
    let (first, chunks) = file(&noise(20, 1 << 20));
    let full = Why::Disk(VfsError::Full);
    assert_eq!(apply(&mut a, "new", &first, 3), Applied::Refused(full));
    assert!(a.problems().contains(&(path("f0"), Why::OldVersion)), "{:?}", a.problems());
    a.now_ms += 11 * MINUTE_MS;
    a.flush().expect("no fuse");
    assert!(matches!(apply(&mut a, "new", &first, 3), Applied::Needs(_)));
    give(&mut a, &chunks);
    a.flush().expect("no fuse");
    let (second, _) = file(&noise(21, 1 << 20));
    assert!(matches!(apply(&mut a, "more", &second, 4), Applied::Needs(_)), "one warning was for all");
}

#[test]
fn the_limit_holds_after_every_flush() {
    let mut a = on_disk_of(1 << 30);
    a.folder().expect("no fuse").set_kept_limit(KeptLimit::Bytes(3 << 20));
    for n in 0..12 {
        replace(&mut a, "x", &noise(u64::from(n), 1 << 20), n);
        assert!(a.folder().expect("no fuse").kept_bytes() <= 3 << 20, "{n}");
    }
    let kept = a.folder().expect("no fuse").kept().expect("memory");
    let size = |kept: &KeptVersion| match kept.content {
        Content::File { size, .. } => size,
        _ => 0,
    };
    let bytes: u64 = kept.iter().map(size).sum();
    assert_eq!(a.folder().expect("no fuse").kept_bytes(), bytes, "the count is right");
    assert!(!kept.is_empty());
}

#[test]
fn old_versions_outlive_the_index() {
    let mut a = Peer::new(0);
    replace(&mut a, "d/x y", b"one", 1);
    replace(&mut a, "d/x y", b"two", 2);
    assert_eq!(apply(&mut a, "d/x y", &Content::Deleted, 3), Applied::Done);
    a.flush().expect("no fuse");
    let before = a.folder().expect("no fuse").kept().expect("memory");
    a.index = MemIndexFile::new();
    a.restart();
    assert!(!held(&mut a, b"one"));
    while a.folder().expect("no fuse").adopt_kept().expect("memory") {}
    assert!(held(&mut a, b"one") && held(&mut a, b"two"));
    let after = a.folder().expect("no fuse").kept().expect("memory");
    assert_eq!(after, before, "with path, versions and time");
    let (content, _) = file(b"one");
    assert_eq!(apply(&mut a, "back", &content, 4), Applied::Staged, "and nothing has to be fetched");
    assert_eq!(a.folder().expect("no fuse").expire(a_month_later(before[0].kept_unix_ms)), Ok(1));
}

/// Returns the old versions that a device finds after it has lost its index. Its disk is full while
/// it reads them.
fn found_again(peer: &mut Peer) -> Vec<(RelPath, Vec<Version>)> {
    peer.index = MemIndexFile::new();
    peer.vfs.clear_faults();
    peer.restart();
    peer.vfs.inject(Fault::Full);
    while peer.folder().expect("no fuse").adopt_kept().expect("memory") {}
    let kept = peer.folder().expect("no fuse").kept().expect("memory");
    kept.into_iter().map(|kept| (kept.path, kept.versions)).collect()
}

#[test]
fn an_old_version_keeps_its_path_if_the_index_is_lost_twice_on_a_full_disk() {
    let mut a = Peer::new(0);
    replace(&mut a, "x", b"one", 1);
    replace(&mut a, "x", b"two", 2);
    for _ in 0..2 {
        assert_eq!(found_again(&mut a), [(path("x"), vec![version(1)])]);
    }
}

#[test]
fn a_version_that_was_kept_on_a_full_disk_is_listed_when_there_is_room() {
    for restarts in [false, true] {
        let mut a = Peer::new(0);
        replace(&mut a, "x", b"one", 1);
        a.vfs.inject(Fault::Full);
        assert_eq!(apply(&mut a, "x", &Content::Deleted, 2), Applied::Done);
        a.flush().expect("no fuse");
        a.vfs.clear_faults();
        if restarts {
            a.restart();
        } else {
            a.flush().expect("no fuse");
        }
        assert_eq!(found_again(&mut a), [(path("x"), vec![version(1)])], "restarts: {restarts}");
    }
}

#[test]
fn a_side_of_a_conflict_stays_in_the_folder_until_it_can_be_listed() {
    let mut a = Peer::new(0);
    replace(&mut a, "x", b"one", 1);
    a.folder().expect("no fuse").protect([version(1)].into());
    a.vfs.inject(Fault::Full);
    assert_eq!(apply(&mut a, "x", &Content::Deleted, 2), Applied::Refused(Why::Disk(VfsError::Full)));
    assert_eq!(a.vfs.get(&path("x")), Some(b"one".to_vec()));
    a.vfs.clear_faults();
    assert_eq!(apply(&mut a, "x", &Content::Deleted, 2), Applied::Done);
}

#[test]
fn an_old_version_keeps_its_line_if_a_restored_index_has_its_number_for_a_file_in_the_folder() {
    let mut a = Peer::new(0);
    replace(&mut a, "x", b"one", 1);
    replace(&mut a, "x", b"another", 2);
    let [first, second] = [1, 2].map(values::kept_path);
    a.vfs.rename(&first, &second, Rename::NoReplace).expect("it is there");
    let list = path(".cosync/kept/list");
    let mut line = a.vfs.get(&list).expect("it is there");
    line[15] = b'2';
    assert!(a.vfs.put(&list, &line));
    a.restart();
    assert_eq!(apply(&mut a, "x", &Content::Deleted, 3), Applied::Refused(Why::Disk(VfsError::Exists)));
    assert_eq!(found_again(&mut a), [(path("x"), vec![version(1)])]);
}

/// The folder and the index were restored from backups of different times.
#[test]
fn no_old_version_is_lost_if_the_index_confuses_two_of_them() {
    let mut a = Peer::new(0);
    for (n, text) in (1..).zip(["one", "another", "new"]) {
        replace(&mut a, "x", text.as_bytes(), n);
    }
    a.flush().expect("no fuse");
    let [first, second] = [1, 2].map(values::kept_path);
    a.vfs.rename(&first, &second, Rename::Exchange).expect("both are there");
    a.restart();
    while a.folder().expect("no fuse").adopt_kept().expect("memory") {}
    assert!(held(&mut a, b"one") && held(&mut a, b"another"));
    let folder = a.folder().expect("no fuse");
    assert_eq!((folder.kept().expect("memory").len(), folder.kept_bytes()), (2, 10));
}

/// Returns a peer whose index was restored to a time when `x` held version 1. Version 2 has
/// replaced that since.
fn with_restored_index() -> Peer {
    let mut a = Peer::new(0);
    replace(&mut a, "x", b"one", 1);
    let backup = a.index.copy();
    replace(&mut a, "x", b"another", 2);
    a.folder = None;
    a.index = backup;
    a
}

#[test]
fn an_old_version_that_a_restored_index_lacks_does_not_expire_before_it_is_adopted() {
    let mut a = with_restored_index();
    a.index = MemIndexFile::new();
    a.restart();
    let later = a_month_later(a.now_ms);
    assert_eq!(a.folder().expect("no fuse").expire(later), Ok(0));
    while a.folder().expect("no fuse").adopt_kept().expect("memory") {}
    assert!(held(&mut a, b"one"));
}

/// On exFAT, inode numbers change with each mount.
#[test]
fn an_edit_is_not_based_on_a_version_that_the_list_shows_as_replaced() {
    let mut a = with_restored_index();
    let kept = values::kept_path(1);
    a.vfs.remove_file(&kept).expect("it is there");
    assert!(a.vfs.put(&kept, b"one"));
    a.now_ms += HOUR_MS;
    a.vfs.set_clock(a.now_ms);
    assert!(a.vfs.put(&path("x"), b"edited"));
    a.restart();
    let bases: Vec<_> = changes(&mut a, Scope::All).into_iter().map(|change| change.base).collect();
    assert_eq!(bases, [[]]);
}

#[test]
fn an_old_version_whose_file_is_gone_is_not_listed_after_a_restart() {
    let mut a = Peer::new(0);
    replace(&mut a, "x", b"one", 1);
    replace(&mut a, "x", b"another", 2);
    a.vfs.remove_file(&values::kept_path(1)).expect("it is there");
    a.restart();
    let folder = a.folder().expect("no fuse");
    assert_eq!((folder.kept().expect("memory"), folder.kept_bytes()), (Vec::new(), 0));
}

fn a_month_later(unix_ms: u64) -> u64 {
    unix_ms + Duration::from_secs(31 * 24 * 3600).as_millis() as u64
}

#[test]
fn a_file_that_an_inner_folder_replaces_or_removes_stays_in_the_outer_one_too() {
    let mut outer = Peer::new(0);
    outer.folder().expect("no fuse").keep_bases().expect("memory");
    let (small, large, edited) = (noise(1, 1000), noise(2, 6 << 20), noise(3, 1000));
    for (name, bytes) in [("g/small", &small), ("g/large", &large), ("g/edited", &edited)] {
        outer.vfs.put(&path(name), bytes);
    }
    let mut inner = Peer::on(1, outer.vfs.below(&path("g")));
    inner.scan().expect("no fuse");
    outer.scan().expect("no fuse");

    replace(&mut inner, "small", b"from a guest", 1);
    assert_eq!(apply(&mut inner, "large", &Content::Deleted, 2), Applied::Done);
    outer.vfs.put(&path("g/edited"), b"by the user");
    assert_eq!(outer.scan().expect("no fuse"), 3);
    inner.folder().expect("no fuse").purge(&path("large")).expect("memory");
    outer.restart();

    let kept = outer.folder().expect("no fuse").kept().expect("memory");
    assert_eq!(Vec::from_iter(kept.into_iter().map(|it| it.path)), [path("g/small"), path("g/large")]);
    for (id, bytes) in [small, large].iter().flat_map(|bytes| file(bytes).1) {
        assert_eq!(outer.folder().expect("no fuse").read_chunk(&id).expect("memory"), Some(bytes));
    }
}
