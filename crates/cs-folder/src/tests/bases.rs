//! Copies of text files, which merges need after an edit in place.

use std::time::Duration;

use super::harness::*;
use crate::*;

/// Returns a folder that makes copies, with a text that others know.
fn with_text(name: &str, bytes: &[u8]) -> Peer {
    let mut peer = Peer::new(0);
    peer.folder().expect("no fuse").keep_bases().expect("memory");
    peer.vfs.put(&path(name), bytes);
    peer.scan().expect("no fuse");
    copy(&mut peer);
    peer
}

fn copy(peer: &mut Peer) {
    let now = peer.now_ms;
    while peer.folder().expect("no fuse").copy_bases(now).expect("memory") {}
    peer.flush().expect("no fuse");
}

fn edit(peer: &mut Peer, name: &str, bytes: &[u8]) {
    peer.tick();
    peer.vfs.put(&path(name), bytes);
    peer.scan().expect("no fuse");
    copy(peer);
}

fn holds(peer: &mut Peer, bytes: &[u8]) -> bool {
    let (_, chunks) = file(bytes);
    peer.folder().expect("no fuse").read_chunk(&chunks[0].0).expect("memory").is_some()
}

#[test]
fn a_text_can_still_be_read_after_an_edit_in_place() {
    let mut peer = with_text("plan.md", b"one\n");
    assert_eq!(peer.folder().expect("no fuse").kept(), Ok(Vec::new()), "it is no old version yet");
    edit(&mut peer, "plan.md", b"two\n");
    assert!(holds(&mut peer, b"one\n"));
    let kept = peer.folder().expect("no fuse").kept().expect("memory");
    assert_eq!((kept.len(), &kept[0].path), (1, &path("plan.md")));
    peer.restart();
    peer.folder().expect("no fuse").keep_bases().expect("memory");
    assert!(holds(&mut peer, b"one\n"));
}

#[test]
fn a_file_that_never_merges_has_no_copy() {
    for (name, bytes) in
        [("photo", &b"\x00\x01"[..]), ("packed", &b"\x1f\x8b\x08"[..]), (".git/description", &b"ours\n"[..])]
    {
        let mut peer = with_text(name, bytes);
        assert_eq!(peer.folder().expect("no fuse").kept_bytes(), 0, "{name}");
        edit(&mut peer, name, b"\xff");
        assert!(!holds(&mut peer, bytes), "{name}");
    }
}

#[test]
fn the_refs_and_the_settings_of_a_repository_have_a_copy() {
    for name in [".git/config", ".git/packed-refs"] {
        let mut peer = with_text(name, b"one\n");
        edit(&mut peer, name, b"two\n");
        assert!(holds(&mut peer, b"one\n"), "{name}");
    }
}

#[test]
fn text_in_other_encodings_has_a_copy() {
    for bytes in [&b"\xe9t\xe9\r\n"[..], b"\xff\xfea\0\n\0"] {
        let mut peer = with_text("notes.txt", bytes);
        edit(&mut peer, "notes.txt", b"new");
        assert!(holds(&mut peer, bytes), "{bytes:?}");
    }
}

#[test]
fn a_copy_begins_to_age_when_its_file_is_edited() {
    let month = Duration::from_secs(31 * 24 * 3600).as_millis() as u64;
    let mut peer = with_text("plan.md", b"one\n");
    for limit in [KeptLimit::Retention, KeptLimit::Share] {
        peer.now_ms += month;
        let now = peer.now_ms;
        let folder = peer.folder().expect("no fuse");
        folder.set_kept_limit(limit);
        assert_eq!(folder.expire(now), Ok(0), "it is what a merge would need");
    }
    edit(&mut peer, "plan.md", b"two\n");
    let now = peer.now_ms;
    assert_eq!(peer.folder().expect("no fuse").expire(now + 1000), Ok(0), "it was replaced a moment ago");
    assert!(holds(&mut peer, b"one\n"));
    assert_eq!(peer.folder().expect("no fuse").expire(now + month), Ok(1));
    assert!(!holds(&mut peer, b"one\n") && holds(&mut peer, b"two\n"));
}

#[test]
fn copies_take_at_most_half_of_the_room_and_make_room_for_old_versions() {
    let mut peer = Peer::new(0);
    let folder = peer.folder().expect("no fuse");
    folder.set_kept_limit(KeptLimit::Bytes(1000));
    folder.keep_bases().expect("memory");
    let text = |n: u8| vec![b'a' + n; 200];
    for n in 0..5 {
        peer.vfs.put(&path(&format!("f{n}")), &text(n));
    }
    peer.scan().expect("no fuse");
    copy(&mut peer);
    let rows = peer.folder().expect("no fuse").index.kept_page(std::ops::Bound::Unbounded, 9, false);
    assert_eq!(rows.map(|rows| rows.len()), Ok(3), "they fit, since they shrink");
    assert!(peer.folder().expect("no fuse").kept_bytes() <= 500);
    // Three old versions of another file need the room.
    for n in 1..=4 {
        let (content, chunks) = file(&vec![n; 300]);
        assert!(matches!(apply(&mut peer, "x", &content, n), Applied::Needs(_)));
        give(&mut peer, &chunks);
        peer.tick();
        while peer.folder().expect("no fuse").needs_flush() {
            peer.flush().expect("no fuse");
        }
    }
    let kept = peer.folder().expect("no fuse").kept().expect("memory");
    assert_eq!(kept.len(), 3, "the copies went first");
}

#[test]
fn a_file_that_is_replaced_by_others_is_kept_once() {
    let mut peer = with_text("plan.md", b"one\n");
    let (content, chunks) = file(b"two\n");
    assert!(matches!(apply(&mut peer, "plan.md", &content, 9), Applied::Needs(_)));
    give(&mut peer, &chunks);
    peer.flush().expect("no fuse");
    assert_eq!(peer.folder().expect("no fuse").kept().map(|kept| kept.len()), Ok(1));
    assert!(holds(&mut peer, b"one\n"));
}
