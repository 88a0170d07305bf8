//! The disks of Windows and macOS, in memory.

use super::harness::*;
use crate::index::former;
use crate::*;

fn on(traits: Traits) -> Peer {
    Peer::on(1, MemVfs::with_traits(traits))
}

/// Applies a file, and returns why it was refused.
fn refusal(peer: &mut Peer, at: &str, bytes: &[u8]) -> Option<Why> {
    let (content, chunks) = file(bytes);
    apply(peer, at, &content, 1);
    give(peer, &chunks);
    peer.flush().expect("no fuse");
    peer.problems().into_iter().find(|(other, _)| *other == path(at)).map(|(_, why)| why)
}

#[test]
fn no_spelling_of_the_private_directory_leads_into_it() {
    for (traits, spelling, why) in [
        (Traits::WINDOWS, "COSYNC~1", Why::NameCollision),
        (Traits::WINDOWS, ".cosync.", Why::Disk(VfsError::NameRefused)),
        (Traits::WINDOWS, ".CoSync", Why::Reserved),
        (Traits::APFS, ".co\u{17f}ync", Why::Reserved),
        (Traits::HFS_PLUS, ".co\u{200c}sync", Why::Reserved),
    ] {
        let mut peer = on(traits);
        for name in ["folder", "ignore", "tmp/new"] {
            assert_eq!(
                refusal(&mut peer, &format!("{spelling}/{name}"), b"planted"),
                Some(why),
                "{spelling}"
            );
            assert_ne!(peer.vfs.get(&path(&format!(".cosync/{name}"))), Some(b"planted".to_vec()));
        }
        apply(&mut peer, &format!("{spelling}/folder"), &Content::Deleted, 2);
        assert_eq!(changes(&mut peer, Scope::All), []);
    }
}

#[test]
fn the_second_unicode_form_of_a_name_is_reported_on_a_mac() {
    for traits in [Traits::APFS, Traits::HFS_PLUS] {
        let mut peer = on(traits);
        assert_eq!(refusal(&mut peer, "caf\u{e9}", b"composed"), None);
        assert_eq!(refusal(&mut peer, "cafe\u{301}", b"decomposed"), Some(Why::NameCollision));
        assert_eq!(changes(&mut peer, Scope::All), []);
    }
}

/// A regression: the collision seemed to have ended at each flush, so the core tried again at once.
#[test]
fn a_collision_of_directories_lasts_until_one_is_gone() {
    let mut peer = on(Traits::WINDOWS);
    assert_eq!(refusal(&mut peer, "dir/a", b"lower"), None);
    assert_eq!(refusal(&mut peer, "DIR/b", b"upper"), Some(Why::NameCollision));
    assert_eq!(peer.folder().expect("no fuse").take_free_names(), Ok(Vec::new()));
    peer.vfs.remove_all(&path("dir"));
    assert_eq!(peer.folder().expect("no fuse").take_free_names(), Ok(vec![path("DIR/b")]));
}

#[test]
fn a_junction_is_reported_and_deletes_nothing() {
    let mut peer = on(Traits::WINDOWS);
    peer.vfs.put(&path("moved/file"), b"data");
    peer.scan().expect("no fuse");
    peer.vfs.remove_all(&path("moved"));
    ["moved", "new"].iter().for_each(|name| peer.vfs.make_junction(&path(name)));
    assert_eq!(changes(&mut peer, Scope::All), []);
    assert_eq!(peer.problems(), [(path("moved"), Why::LinkedAway), (path("new"), Why::NoLinks)]);
    assert_eq!(refusal(&mut peer, "new/file", b"data"), Some(Why::ParentNotDirectory));
    assert_eq!(apply(&mut peer, "new", &Content::Dir, 2), Applied::Refused(Why::NoLinks));
}

#[test]
fn an_edit_that_cannot_be_read_yet_is_kept_and_found_without_an_event() {
    let (mut peer, in_use) = (on(Traits::WINDOWS), Why::Disk(VfsError::InUse));
    peer.vfs.put(&path("x"), b"one");
    peer.scan().expect("no fuse");
    peer.vfs.put(&path("x"), b"edited");
    peer.vfs.hold_open(&path("x"), false);
    assert_eq!(changes(&mut peer, Scope::All), []);
    assert_eq!(apply(&mut peer, "x", &Content::Deleted, 2), Applied::Refused(in_use));
    peer.vfs.clear_faults();
    let mut folder = peer.folder.take().expect("it is open");
    folder.busy.recent.clear();
    let (mut worker, mut sizes) = (Worker::new(folder, &mut drop), Vec::new());
    worker.scan_linked();
    while worker.step(peer.now_ms, &mut |event| {
        if let Event::Changed { changes, .. } = event {
            sizes.extend(changes.iter().map(|change| change.content.size()));
        }
    }) {}
    assert_eq!(sizes, [6]);
}

#[test]
fn a_file_that_cannot_be_put_back_is_not_reported_as_deleted() {
    let mut peer = on(Traits::WINDOWS);
    peer.vfs.put(&path("x"), b"one");
    peer.scan().expect("no fuse");
    let (now, folder) = (peer.now_ms, peer.folder.as_mut().expect("it is open"));
    let entry = folder.index.entry(&path("x")).expect("memory").expect("it was scanned");
    assert_eq!(folder.keep(&path("x"), &path("x"), &entry, now), Ok(Ok(())));
    assert!(peer.vfs.hold_open(&values::kept_path(entry.source.expect("a file")), true));
    folder.unkeep(&path("x"), &entry).expect("memory");
    assert_eq!(folder.take_lost().collect::<Vec<_>>(), [path("x")]);
    assert_eq!(changes(&mut peer, Scope::All), []);
}

#[test]
fn the_former_versions_of_a_file_are_known_until_it_was_gone_for_a_month() {
    const MONTH_MS: u64 = 31 * 24 * 3600 * 1000;
    let mut peer = on(Traits::WINDOWS);
    ["stays", "returns", "goes"].iter().for_each(|name| assert!(peer.vfs.put(&path(name), name.as_bytes())));
    peer.tick();
    peer.scan().expect("no fuse");
    let before = heads(&peer.log, &path("returns"));
    let outside = path(".cosync/outside");
    peer.vfs.rename(&path("returns"), &outside, Rename::NoReplace).expect("free");
    peer.vfs.remove_all(&path("goes"));
    peer.scan().expect("no fuse");
    let rows_after = |peer: &mut Peer, wait_ms: u64| {
        let now = peer.now_ms + wait_ms;
        let folder = peer.folder().expect("no fuse");
        folder.expire(now).expect("memory");
        ["inode", "gone"].map(|prefix| folder.index.meta_names(prefix).expect("memory").len())
    };
    assert_eq!([0, 1000].map(|wait_ms| rows_after(&mut peer, wait_ms)), [[1, 2]; 2]);

    peer.vfs.rename(&outside, &path("back"), Rename::NoReplace).expect("free");
    let back = changes(&mut peer, Scope::All).remove(0);
    let folder = peer.folder().expect("no fuse");
    assert_eq!(former::versions(&folder.vfs, &mut folder.index, &back.path), Some(before));
    peer.take(back).expect("no fuse");
    assert_eq!(rows_after(&mut peer, MONTH_MS), [2, 0]);
}

#[test]
fn a_withdrawn_deletion_is_reported_again_on_each_kind_of_disk() {
    for traits in [Traits::LINUX, Traits::WINDOWS, Traits::APFS] {
        let mut peer = on(traits);
        assert_eq!(refusal(&mut peer, "f", b"text"), None);
        peer.vfs.remove_all(&path("f"));
        for _ in 0..2 {
            assert_eq!(changes(&mut peer, Scope::Paths([path("f")].into())).len(), 1, "{traits:?}");
            peer.folder().expect("no fuse").withdraw(&path("f"));
        }
    }
}
