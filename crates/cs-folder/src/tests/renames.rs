//! A renamed file is not read or copied.

use super::harness::*;
use crate::*;

const TEXT: &[u8] = b"some text";

/// Returns a peer with bases whose directory `a` has two files.
fn with_dir() -> Peer {
    let mut peer = Peer::new(0);
    peer.folder().unwrap().keep_bases().unwrap();
    peer.vfs.put(&path("a/note"), TEXT);
    peer.vfs.put(&path("a/sub/photo"), &noise(1, 100_000));
    peer.scan().unwrap();
    let now = peer.now_ms;
    while peer.folder().unwrap().copy_bases(now).unwrap() {}
    peer.flush().unwrap();
    peer
}

fn rename(peer: &Peer, from: &str, to: &str) {
    peer.vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
}

/// Scans and confirms. Returns the number of bytes that were read, and the changed paths.
fn scan(peer: &mut Peer) -> (u64, String) {
    peer.tick();
    let (now, mut found) = (peer.now_ms, Vec::new());
    let summary = peer.folder().unwrap().scan(Scope::All, now, &mut |change| found.push(change)).unwrap();
    let paths = Vec::from_iter(found.iter().map(|change| change.path.to_string()));
    found.into_iter().for_each(|change| peer.take(change).unwrap());
    peer.flush().unwrap();
    (summary.bytes, paths.join(" "))
}

fn has_chunks(peer: &mut Peer, bytes: &[u8]) -> bool {
    file(bytes).1.iter().all(|(id, _)| peer.folder().unwrap().read_chunk(id).unwrap().is_some())
}

#[test]
fn a_renamed_directory_is_not_read_and_leaves_no_old_version() {
    let mut peer = with_dir();
    rename(&peer, "a", "b");
    assert_eq!(scan(&mut peer), (0, "b b/note a/note b/sub b/sub/photo a/sub/photo a/sub a".into()));
    rename(&peer, "b", "a");
    assert_eq!([scan(&mut peer).0, scan(&mut peer).0], [0, 0]);
    assert!(has_chunks(&mut peer, &noise(1, 100_000)));
    assert_eq!(peer.folder().unwrap().kept().unwrap(), []);
}

#[test]
fn an_ignore_file_that_takes_the_place_of_a_renamed_one_is_reported_after_it() {
    let mut peer = with_dir();
    peer.vfs.put(&path("a/.cosyncignore"), b"key");
    scan(&mut peer);
    rename(&peer, "a", "b");
    peer.vfs.put(&path("a/.cosyncignore"), b"other");
    let (_, order) = scan(&mut peer);
    assert_eq!(
        Vec::from_iter(order.split(' ').filter(|it| it.ends_with(IGNORE_FILE))),
        ["b/.cosyncignore", "a/.cosyncignore"]
    );
}

#[test]
fn the_unshared_files_of_a_database_stay_with_it_while_its_directory_is_copied() {
    let mut peer = with_dir();
    for (name, text) in [(IGNORE_FILE, "*-wal\nown.db*"), ("a/app.db", "synced"), ("b/other", "")] {
        peer.vfs.put(&path(name), text.as_bytes());
    }
    scan(&mut peer);
    let names = ["app.db-shm", "app.db-wal", "own.db", "own.db-wal"];
    names.iter().for_each(|name| assert!(peer.vfs.put(&path(&format!("a/{name}")), b"")));
    let hand_over = |peer: &mut Peer| {
        peer.folder().unwrap().handover().begin(&path("a"), &path("b"), &[]).unwrap();
        names.map(|name| peer.vfs.stat(&path(&format!("b/{name}"))).is_ok())
    };
    assert_eq!(hand_over(&mut peer), [false, false, true, true]);
    peer.vfs.remove_all(&path("a/app.db"));
    assert_eq!(hand_over(&mut peer), [true; 4]);
}

#[test]
fn an_index_without_inodes_learns_them_when_it_opens() {
    let mut peer = with_dir();
    let index = &mut peer.folder().unwrap().index;
    index.with(|tables, _| Ok(tables.inodes.retain(|_, _| false)?)).unwrap();
    index.take_meta("has inodes").unwrap();
    index.commit().unwrap();
    peer.restart();
    rename(&peer, "a", "b");
    assert_eq!(scan(&mut peer).0, 0);
}

#[test]
fn the_base_of_a_renamed_file_outlasts_a_purge_of_the_old_name_and_the_index() {
    let mut peer = with_dir();
    rename(&peer, "a", "b");
    scan(&mut peer);
    peer.vfs.put(&path("b/note"), b"edited in place");
    scan(&mut peer);
    peer.folder().unwrap().purge(&path("a")).unwrap();
    peer.index = MemIndexFile::new();
    peer.restart();
    let kept = peer.folder().unwrap().kept().unwrap();
    assert_eq!(Vec::from_iter(kept.into_iter().map(|it| it.path)), [path("b/note")]);
    assert!(has_chunks(&mut peer, TEXT));
}

#[test]
fn an_edit_that_a_rename_hides_is_found_at_once() {
    let mut peer = with_dir();
    let photo = peer.vfs.open(&path("a/sub/photo")).unwrap();
    let before = photo.stat().unwrap();
    photo.write_at(0, b"a tag").unwrap();
    photo.set_meta(before.mode, before.mtime_ns).unwrap();
    rename(&peer, "a/sub/photo", "tagged");
    assert_eq!(scan(&mut peer), (100_000, "tagged a/sub/photo".into()));
    assert_eq!(scan(&mut peer), (0, String::new()));
}

#[test]
fn a_second_name_of_a_file_is_not_a_rename() {
    let mut peer = with_dir();
    assert!(peer.vfs.link(&path("a/note"), &path("link")));
    assert_eq!(scan(&mut peer).1, "link");
}

/// Moves `a` to `b`, as another device has done. Returns whether the folder did it.
fn follow(peer: &mut Peer) -> bool {
    let pair = |rest| {
        let [old, new] = ["a", "b"].map(|top| path(&format!("{top}{rest}")));
        let content = shown(&peer.log)[&old].0.clone();
        [(old, Content::Deleted, vec![version(1)]), (new, content, vec![version(2)])]
    };
    let Command::Move { pairs } = Command::rename(["", "/note", "/sub", "/sub/photo"].map(pair)) else {
        panic!("not a move")
    };
    let now = peer.now_ms;
    peer.folder().unwrap().move_paths(&pairs, now).unwrap()
}

#[test]
fn a_directory_moves_whole_with_its_ignored_files_also_if_its_new_name_came_first() {
    let mut peer = with_dir();
    peer.vfs.put(&path("a/note~"), b"a backup");
    assert_eq!(apply(&mut peer, "b", &Content::Dir, 2), Applied::Done);
    let before = peer.vfs.stat(&path("a")).unwrap();
    assert!(follow(&mut peer));
    assert_eq!(peer.vfs.stat(&path("b")), Ok(before));
    assert_eq!(scan(&mut peer), (0, String::new()));
    assert!(has_chunks(&mut peer, &noise(1, 100_000)) && peer.vfs.get(&path("b/note~")).is_some());
    assert_eq!(peer.folder().unwrap().kept().unwrap(), []);
}

#[test]
fn a_directory_that_is_renamed_before_its_answer_is_reported_after_that() {
    let mut peer = Peer::new(0);
    peer.vfs.make_dir(&path("a")).expect("memory");
    let scan = |peer: &mut Peer| {
        let (mut paths, now_ms) = (Vec::new(), peer.now_ms);
        let folder = peer.folder().expect("no fuse");
        folder.scan(Scope::All, now_ms, &mut |it| paths.push(it.path.to_string())).expect("memory");
        paths
    };
    assert_eq!(scan(&mut peer), ["a"]);
    peer.vfs.rename(&path("a"), &path("b"), Rename::NoReplace).expect("memory");
    assert_eq!(scan(&mut peer), [""; 0]);
    let version = Version::from_bytes([1; 32]);
    peer.folder().expect("no fuse").confirm(&path("a"), &Content::Dir, &[version]).expect("memory");
    assert_eq!(scan(&mut peer), ["b", "a"]);
}

#[test]
fn an_inner_folder_moves_with_its_private_directory() {
    let mut peer = with_dir();
    peer.vfs.put(&path("a/sub/.cosync/folder"), b"marker");
    assert!(follow(&mut peer));
    assert_eq!(peer.vfs.get(&path("b/sub/.cosync/folder")).unwrap(), b"marker");
    assert_eq!(scan(&mut peer), (0, String::new()));
}

#[test]
fn a_directory_stays_if_anything_under_either_name_is_unexpected() {
    for name in ["a/note", "a/new", "a/sub/key", "a/sub/index.lock", "b/note", "b"] {
        let mut peer = with_dir();
        peer.vfs.put(&path(IGNORE_FILE), b"/a/sub/key\n*.lock\n");
        scan(&mut peer);
        peer.vfs.put(&path(name), b"unexpected");
        let before = peer.vfs.contents();
        assert!(!follow(&mut peer), "{name}");
        assert_eq!(peer.vfs.contents(), before, "{name}");
    }
}

#[test]
fn a_power_cut_during_a_move_deletes_nothing_under_the_new_name() {
    for seed in 0..20 {
        let mut peer = with_dir();
        assert_eq!(apply(&mut peer, "b", &Content::Dir, 2), Applied::Done);
        peer.flush().unwrap();
        assert!(follow(&mut peer));
        peer.power_cut(seed);
        let found = changes(&mut peer, Scope::All);
        assert!(
            found.iter().all(|it| (it.content == Content::Deleted) == path("a").holds(&it.path)),
            "{found:?}"
        );
        assert!(has_chunks(&mut peer, &noise(1, 100_000)));
    }
}
