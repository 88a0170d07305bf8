//! Disks on which two spellings are the same name, and files with several names.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::harness::*;
use crate::*;

const SPELLINGS: [&str; 9] =
    ["f", "F", "dir/x", "DIR/x", "Dir/X", "dir", "DIR", "caf\u{e9}/\u{fc}", "cafe\u{301}/u\u{308}"];

#[derive(Clone, Debug)]
enum Action {
    Put(&'static str),
    Remove(&'static str),
    Rename(&'static str, &'static str),
    Sync,
}

fn action() -> impl Strategy<Value = Action> {
    let name = || prop::sample::select(SPELLINGS.to_vec());
    prop_oneof![
        3 => name().prop_map(Action::Put),
        1 => name().prop_map(Action::Remove),
        3 => (name(), name()).prop_map(|(from, to)| Action::Rename(from, to)),
        3 => Just(Action::Sync),
    ]
}

/// Renames through a third name, since both spellings are the same name on the disk.
fn rename(vfs: &MemVfs, from: &str, to: &str) {
    let aside = path("aside");
    if vfs.rename(&path(from), &aside, Rename::NoReplace).is_ok()
        && vfs.rename(&aside, &path(to), Rename::NoReplace).is_err()
    {
        vfs.rename(&aside, &path(from), Rename::NoReplace).expect("it was there");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// The disk of the other peer may also ignore case or Unicode form.
    #[test]
    fn a_file_keeps_its_content_however_its_name_is_spelled(
        actions in prop::collection::vec(action(), 1..20),
        by_form in any::<bool>(),
        both in any::<bool>(),
    ) {
        let disk = || if by_form { MemVfs::folding_form() } else { MemVfs::folding_case() };
        let (mut a, mut b) = (Peer::on(0, disk()), Peer::on(1, if both { disk() } else { MemVfs::new() }));
        for (n, action) in actions.iter().enumerate() {
            a.tick();
            match action {
                Action::Put(at) => drop(a.vfs.put(&path(at), &noise(n as u64, 50))),
                Action::Remove(at) => {
                    // Reads it by the name that the disk lists, as a user does.
                    if a.vfs.is_listed(&path(at)) {
                        a.vfs.remove_all(&path(at));
                    }
                }
                Action::Rename(from, to) => rename(&a.vfs, from, to),
                Action::Sync => sync(&mut a, &mut b),
            }
        }
        settle(&mut a, &mut b);
    }

    /// A watcher names a path as a program spelled it, or as the disk lists it.
    #[test]
    fn a_scan_of_the_paths_that_a_user_touched_leaves_nothing_to_a_full_scan(
        actions in prop::collection::vec(action(), 1..20),
        traits in prop::sample::select(vec![Traits::WINDOWS, Traits::APFS, Traits::HFS_PLUS]),
    ) {
        let (mut peer, mut touched) = (Peer::on(0, MemVfs::with_traits(traits)), Vec::new());
        for (n, action) in actions.iter().chain([&Action::Sync]).enumerate() {
            peer.tick();
            match *action {
                Action::Put(at) => touched.extend(peer.vfs.put(&path(at), &noise(n as u64, 50)).then_some(at)),
                Action::Remove(at) if peer.vfs.is_listed(&path(at)) => {
                    peer.vfs.remove_all(&path(at));
                    touched.push(at);
                }
                Action::Remove(_) => {}
                Action::Rename(from, to) => {
                    rename(&peer.vfs, from, to);
                    touched.extend([from, to]);
                }
                Action::Sync => {
                    for change in changes(&mut peer, Scope::Paths(touched.drain(..).map(path).collect())) {
                        peer.take(change).expect("no fuse");
                    }
                    prop_assert_eq!(changes(&mut peer, Scope::All), []);
                }
            }
        }
    }
}

/// An editor saves through a new name, and a build writes into an ignored directory.
#[test]
fn a_new_name_costs_a_listing_of_its_directories_and_no_scan_below_them() {
    let mut peer = Peer::on(0, MemVfs::with_traits(Traits::WINDOWS));
    peer.vfs.put(&path(".cosyncignore"), b"target\n");
    for n in 0..100 {
        peer.vfs.put(&path(&format!("{}/large/{n}", ["docs", "photos"][n % 2])), b"old");
    }
    peer.tick();
    peer.scan().expect("no fuse");
    let new = ["new", "docs/new", "target/out"].map(path);
    new.iter().for_each(|new| assert!(peer.vfs.put(new, b"new")));
    let (now, scope) = (peer.now_ms, Scope::Paths(new.into()));
    let summary = peer.folder().expect("no fuse").scan(scope, now, &mut drop).expect("memory");
    assert_eq!((summary.changed, summary.paths), (2, 6 + 2));
}

#[test]
fn a_directory_renamed_in_case_alone_keeps_its_files_where_case_does_not_count() {
    let (mut a, mut b) = (Peer::new(0), Peer::on(1, MemVfs::folding_case()));
    for n in 0..3 {
        a.vfs.put(&path(&format!("dir/{n}")), &noise(n, 100));
    }
    settle(&mut a, &mut b);
    a.vfs.rename(&path("dir"), &path("DIR"), Rename::NoReplace).expect("free");
    settle(&mut a, &mut b);
    assert_eq!(b.vfs.contents().len(), 4);
    let written = a.log.values().filter(|op| op.content != Content::Deleted).count();
    assert_eq!(written, 8, "nobody took the old spelling for a new file");
}

#[test]
fn a_name_that_the_disk_spells_differently_is_not_a_rename() {
    let (mut a, mut b) = (Peer::new(0), Peer::on(1, MemVfs::folding_form()));
    a.vfs.put(&path("caf\u{e9}/men\u{fc}"), b"data");
    for _ in 0..3 {
        sync(&mut a, &mut b);
        assert_eq!(b.scan().expect("no fuse"), 0);
    }
    b.tick();
    b.vfs.put(&path("caf\u{e9}/men\u{fc}"), b"edited");
    sync(&mut b, &mut a);
    assert_eq!(a.vfs.get(&path("caf\u{e9}/men\u{fc}")), Some(b"edited".to_vec()));
    assert_eq!(a.vfs.contents().len(), 2);
}

#[test]
fn an_edit_through_one_name_of_a_file_is_found_under_the_others() {
    let (mut a, mut b) = (Peer::new(0), Peer::new(1));
    a.vfs.put(&path("x"), b"one");
    a.vfs.make_dir(&path("d")).expect("free");
    assert!(a.vfs.link(&path("x"), &path("d/y")));
    settle(&mut a, &mut b);
    a.tick();
    a.vfs.put(&path("x"), b"two");
    let told = changes(&mut a, Scope::Paths(BTreeSet::from([path("x")])));
    assert_eq!(told.iter().map(|change| change.path.clone()).collect::<Vec<_>>(), [path("x"), path("d/y")]);
}

#[test]
fn a_directory_that_takes_the_place_of_another_spelling_is_not_taken_for_it() {
    // The number of steps of the scan before the user removes `D` and `d` arrives.
    for steps in 0..4 {
        let mut peer = Peer::on(0, MemVfs::folding_case());
        peer.vfs.put(&path("D/x"), b"upper");
        peer.scan().expect("no fuse");
        let (now, mut found) = (peer.now_ms, Vec::new());
        let folder = peer.folder().expect("no fuse");
        folder.dirty.insert(path("D/x"));
        let mut scan = folder.begin_scan(Scope::All).expect("memory");
        let mut step = |peer: &mut Peer| {
            let (folder, budget) = (peer.folder().expect("no fuse"), Budget { paths: 1, bytes: 1 });
            let step = folder.scan_step(&mut scan, now, budget, &mut |change| found.push(change));
            matches!(step, Ok(Step::More(_)))
        };
        (0..steps).for_each(|_| _ = step(&mut peer));
        peer.vfs.remove_all(&path("D"));
        let (content, chunks) = file(b"lower");
        for name in ["d/x", "d/y"] {
            apply(&mut peer, name, &content, 1);
        }
        give(&mut peer, &chunks);
        peer.flush().expect("no fuse");
        assert!(peer.vfs.is_listed(&path("d")));
        while step(&mut peer) {}
        found.extend(changes(&mut peer, Scope::All));
        let found: Vec<_> = found.into_iter().map(|change| (change.path, change.content)).collect();
        assert_eq!(found, [(path("D/x"), Content::Deleted), (path("D"), Content::Deleted)], "{steps}");
    }
}
