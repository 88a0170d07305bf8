//! Paths that are missing and were not deleted: other devices keep them.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::harness::*;
use crate::*;

const FILES: [&str; 6] = ["a", "d/x", "d/y", "d/sub/z", "e/x", "f"];

/// Returns two peers with the same files.
fn pair() -> (Peer, Peer) {
    let (mut a, mut b) = (Peer::new(0), Peer::new(1));
    for file in FILES {
        a.vfs.put(&path(file), file.as_bytes());
    }
    settle(&mut a, &mut b);
    (a, b)
}

fn lacks(peer: &Peer) -> Vec<&'static str> {
    FILES.into_iter().filter(|file| peer.vfs.get(&path(file)).as_deref() != Some(file.as_bytes())).collect()
}

/// Replaces the directory by a copy, as `cp -r` or a restored backup does: every file has another
/// inode, and the newest are missing. The folder is open meanwhile, and scans the copy.
fn replace(peer: &mut Peer, missing: &[&str], has_marker: bool) {
    let marker = path(".cosync/folder");
    let id = peer.vfs.get(&marker).expect("it was open");
    for file in FILES {
        let bytes = peer.vfs.get(&path(file));
        peer.vfs.remove_all(&path(file));
        if let Some(bytes) = bytes.filter(|_| !missing.contains(&file)) {
            peer.vfs.put(&path(file), &bytes);
        }
    }
    peer.vfs.remove_all(&path(".cosync"));
    if has_marker {
        peer.vfs.put(&marker, &id);
    }
    if let Some(folder) = peer.folder.as_mut().filter(|folder| !folder.is_replaced) {
        let told = &mut |change| panic!("nobody made this change: {change:?}");
        assert!(folder.scan(Scope::All, peer.now_ms, told).is_err(), "the copy was not noticed");
    }
    peer.restart();
}

#[derive(Clone, Debug)]
enum Action {
    /// Adds these paths to the ignore file, and removes them.
    IgnoreAndRemove(Vec<&'static str>),
    /// Restores a backup that lacks these paths. The flag is true if it has the marker.
    Restore(Vec<&'static str>, bool),
    /// Moves a directory out of the folder, and puts a link to it in its place.
    LinkAway(&'static str),
    /// Moves the directory back.
    Return(&'static str),
    Sync,
    Restart,
}

fn action() -> impl Strategy<Value = Action> {
    let some = |most| prop::sample::subsequence(FILES.to_vec(), 0..=most);
    let dir = || prop::sample::select(vec!["d", "e", "d/sub"]);
    prop_oneof![
        3 => some(6).prop_map(Action::IgnoreAndRemove),
        2 => (some(2), any::<bool>()).prop_map(|(files, marker)| Action::Restore(files, marker)),
        1 => dir().prop_map(Action::LinkAway),
        1 => dir().prop_map(Action::Return),
        3 => Just(Action::Sync),
        1 => Just(Action::Restart),
    ]
}

fn run(a: &mut Peer, b: &mut Peer, action: &Action) {
    a.tick();
    match action {
        Action::IgnoreAndRemove(files) => {
            a.vfs.put(&path(IGNORE_FILE), files.join("\n").as_bytes());
            a.scan().expect("no fuse");
            files.iter().for_each(|file| a.vfs.remove_all(&path(file)));
        }
        // Without the marker, most files must be there.
        Action::Restore(files, marker) => {
            let is_evident = lacks(a).len() + files.len() < 3;
            replace(a, files, *marker || !is_evident);
        }
        Action::LinkAway(dir) if a.vfs.stat(&path(dir)).is_ok_and(|stat| stat.kind == Kind::Dir) => {
            a.vfs.remove_all(&path(dir));
            a.vfs.make_link(&path(dir), b"/mnt/larger").expect("it was a directory");
        }
        Action::Return(dir) if a.vfs.stat(&path(dir)).is_ok_and(|stat| stat.kind == Kind::Symlink) => {
            a.vfs.remove_all(&path(dir));
            for file in FILES.into_iter().filter(|file| path(dir).holds(&path(file))) {
                a.vfs.put(&path(file), file.as_bytes());
            }
        }
        Action::LinkAway(_) | Action::Return(_) => {}
        Action::Sync => {
            sync(a, b);
            b.scan().expect("no fuse");
            a.materialise(&mut [b]).expect("no fuse");
        }
        Action::Restart => a.restart(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn ignored_unseen_and_uncopied_paths_are_not_deleted(actions in prop::collection::vec(action(), 1..12)) {
        let (mut a, mut b) = pair();
        for action in &actions {
            run(&mut a, &mut b, action);
            prop_assert_eq!(lacks(&b), Vec::<&str>::new());
        }
    }
}

#[test]
fn a_removed_ignored_directory_comes_back_when_it_is_no_longer_ignored() {
    let (mut a, mut b) = pair();
    b.vfs.put(&path(IGNORE_FILE), b"d/\n");
    settle(&mut a, &mut b);
    b.vfs.remove_all(&path("d"));
    let told = changes(&mut b, Scope::Paths(BTreeSet::from([path("d"), path("d/x")])));
    assert_eq!((told, changes(&mut b, Scope::All)), (Vec::new(), Vec::new()));
    b.tick();
    b.vfs.put(&path(IGNORE_FILE), b"");
    settle(&mut a, &mut b);
    assert_eq!((lacks(&a), lacks(&b)), (Vec::new(), Vec::new()));
}

#[test]
fn dropping_an_ignore_rule_while_no_node_runs_deletes_nothing() {
    let (mut a, mut b) = pair();
    b.vfs.put(&path(IGNORE_FILE), b"d/\n");
    settle(&mut a, &mut b);
    b.folder = None;
    b.vfs.remove_all(&path("d"));
    b.vfs.put(&path(IGNORE_FILE), b"");
    b.restart();
    settle(&mut a, &mut b);
    assert_eq!((lacks(&a), lacks(&b)), (Vec::new(), Vec::new()));
}

#[test]
fn a_folder_that_lost_its_marker_is_recognised_by_its_files() {
    let (mut a, mut b) = pair();
    replace(&mut a, &["f"], false);
    settle(&mut a, &mut b);
    assert_eq!((lacks(&a), lacks(&b)), (Vec::new(), Vec::new()));
    let deleted = a.log.values().filter(|op| op.content == Content::Deleted).count();
    assert_eq!(deleted, 0);
}

#[test]
fn an_empty_directory_is_taken_for_the_folder_only_if_its_user_says_so() {
    let (mut a, mut b) = pair();
    a.folder = None;
    for file in FILES.iter().chain(&["d", "e", RESERVED]) {
        a.vfs.remove_all(&path(file));
    }
    let index = || Index::with_backend(a.index.clone()).expect("nobody has it open");
    let opened = Folder::open(a.vfs.clone(), index(), options());
    assert_eq!(opened.map(drop), Err(FolderError::MarkerMissing));
    let adopted = Folder::adopt(a.vfs.clone(), index(), options()).expect("its user says so");
    a.folder = Some(adopted);
    settle(&mut a, &mut b);
    assert_eq!((lacks(&a), lacks(&b)), (Vec::new(), Vec::new()));
}

#[test]
fn a_directory_replaced_by_a_link_out_of_the_folder_stays_on_other_devices() {
    let (mut a, mut b) = pair();
    a.vfs.remove_all(&path("d"));
    a.vfs.make_link(&path("d"), b"/mnt/larger").expect("free");
    assert_eq!(changes(&mut a, Scope::All), []);
    assert_eq!(a.problems(), [(path("d"), Why::LinkedAway)]);
    assert_eq!(apply(&mut a, "d/x", &file(b"newer").0, 9), Applied::Refused(Why::LinkedAway));
    assert_eq!(apply(&mut a, "d", &Content::Deleted, 9), Applied::Refused(Why::LinkedAway));
    a.vfs.remove_all(&path("d"));
    assert_eq!(changes(&mut a, Scope::All).len(), 5, "without the link it is deleted");
    a.restart();
    settle(&mut a, &mut b);
    assert_eq!(lacks(&b), ["d/x", "d/y", "d/sub/z"]);
}

/// A regression: the link arrived before the directory was empty, and the next attempt was half a
/// minute later.
#[test]
fn a_link_takes_the_place_of_a_directory_as_soon_as_that_is_empty() {
    let (mut a, mut b) = pair();
    a.vfs.rename(&path("d"), &path("moved"), Rename::NoReplace).expect("free");
    a.vfs.make_link(&path("d"), b"moved").expect("free");
    a.scan().expect("no fuse");
    exchange(&mut a, &mut b);
    let link = Content::Symlink { target: b"moved".to_vec() };
    assert_eq!(apply(&mut b, "d", &link, 9), Applied::Staged);
    assert_eq!(b.flush().expect("no fuse"), [], "its files are still there, and are no trouble");
    for file in ["d/sub/z", "d/sub", "d/x", "d/y"] {
        assert_eq!(apply(&mut b, file, &Content::Deleted, 9), Applied::Done);
    }
    assert_eq!(b.flush().expect("no fuse"), [(path("d"), Placed::Done)]);
    assert_eq!(b.vfs.read_link(&path("d")), Ok(b"moved".to_vec()));
}

#[test]
fn the_private_directory_of_a_copied_folder_is_not_synced() {
    let (mut a, mut b) = pair();
    a.vfs.put(&path("copy/.cosync/kept/1"), b"secret");
    a.vfs.put(&path("copy/x"), b"data");
    settle_but(&mut a, &mut b, "copy/.cosync/kept/1");
    assert_eq!(b.vfs.get(&path("copy/x")), Some(b"data".to_vec()));
}

/// Syncs two folders, one of which has a path that it does not share.
fn settle_but(a: &mut Peer, b: &mut Peer, private: &str) {
    for _ in 0..4 {
        sync(a, b);
    }
    assert_eq!(b.vfs.get(&path(private)), None);
    assert!(a.vfs.get(&path(private)).is_some());
}

#[test]
fn a_withdrawn_change_is_replaced_by_the_next_version() {
    let (mut a, mut b) = pair();
    b.tick();
    b.vfs.put(&path("a"), b"slip");
    b.vfs.remove_all(&path("d"));
    for change in changes(&mut b, Scope::All) {
        b.folder().expect("no fuse").withdraw(&change.path);
    }
    assert_eq!(b.vfs.get(&path("a")), Some(b"slip".to_vec()), "it stays until then");
    a.tick();
    a.vfs.put(&path("a"), b"newer");
    a.vfs.put(&path("d/x"), b"newer");
    sync(&mut a, &mut b);
    assert_eq!(b.vfs.get(&path("a")), Some(b"newer".to_vec()));
    assert_eq!(b.vfs.get(&path("d/x")), Some(b"newer".to_vec()));
    let kept = b.folder().expect("no fuse").kept().expect("memory");
    assert!(kept.iter().any(|kept| kept.content.same_data(&file(b"slip").0)), "{kept:?}");
}
