//! Content that is removed from a folder and stays on other devices.

use super::harness::*;
use crate::*;

/// Returns a folder with a file at `x` that others know, and a copy of it for merges.
fn with_file() -> Peer {
    with_text(b"text")
}

fn with_text(text: &[u8]) -> Peer {
    let mut peer = Peer::new(0);
    peer.folder().expect("no fuse").keep_bases().expect("memory");
    peer.vfs.put(&path("x"), text);
    peer.scan().expect("no fuse");
    let now = peer.now_ms;
    while peer.folder().expect("no fuse").copy_bases(now).expect("memory") {}
    peer.flush().expect("no fuse");
    peer.tick();
    peer
}

fn free(peer: &mut Peer) -> Placed {
    let (versions, now) = (heads(&peer.log, &path("x")), peer.now_ms);
    peer.folder().expect("no fuse").free(&path("x"), &versions, now).expect("memory")
}

fn finish(peer: &mut Peer) -> Vec<(RelPath, Placed)> {
    peer.folder().expect("no fuse").finish_freeing().expect("memory")
}

#[test]
fn an_index_from_a_backup_takes_no_freed_file_for_deleted() {
    let mut peer = with_file();
    let backup = peer.index.copy();
    assert_eq!(free(&mut peer), Placed::Done);
    peer.flush().expect("no fuse");
    assert_eq!(finish(&mut peer), [(path("x"), Placed::Done)]);
    (peer.folder, peer.index) = (None, backup);
    peer.restart();
    assert_eq!(changes(&mut peer, Scope::All), []);

    peer.vfs.put(&path("y"), b"text");
    peer.scan().expect("no fuse");
    peer.flush().expect("no fuse");
    peer.restart();
    peer.vfs.remove_all(&path("y"));
    assert_eq!(changes(&mut peer, Scope::All).len(), 1, "later deletions count again");
}

#[test]
fn a_freed_file_makes_room_and_can_come_back() {
    let text = b"text".repeat(20_000);
    let mut peer = with_text(&text);
    assert_eq!(free(&mut peer), Placed::Done);
    peer.flush().expect("no fuse");
    assert_eq!(finish(&mut peer), [(path("x"), Placed::Done)]);
    while peer.folder().expect("no fuse").copy_bases(0).expect("memory") {}
    assert_eq!((peer.vfs.get(&path("x")), peer.folder().expect("no fuse").kept_bytes()), (None, 0));
    assert_eq!(changes(&mut peer, Scope::All), []);
    let (content, chunks) = file(&text);
    assert!(matches!(apply(&mut peer, "x", &content, 3), Applied::Needs(_)), "nothing of it is left");
    give(&mut peer, &chunks);
    peer.flush().expect("no fuse");
    assert_eq!(peer.vfs.get(&path("x")), Some(text));
}

/// If freeing counted as a deletion, other devices would delete their copies, which are the last
/// ones.
#[test]
fn a_freed_file_does_not_count_as_deleted_after_any_crash() {
    let deletes = |seed: u64, finishes_after_flush: Option<bool>| {
        let mut peer = with_file();
        free(&mut peer);
        if let Some(flushes) = finishes_after_flush {
            if flushes {
                peer.flush().expect("no fuse");
            }
            finish(&mut peer);
        }
        if seed == 0 {
            peer.restart()
        } else {
            peer.power_cut(seed)
        }
        changes(&mut peer, Scope::All).iter().any(|change| change.content == Content::Deleted)
    };
    assert!((0..16).all(|seed| !deletes(seed, None) && !deletes(seed, Some(true))));
    assert!((0..16).any(|seed| deletes(seed, Some(false))), "the order is what prevents it");
}

#[test]
fn a_file_that_is_written_while_it_is_freed_stays() {
    let mut peer = with_file();
    peer.vfs.put(&path("x"), b"edited before");
    assert_eq!(free(&mut peer), Placed::Edited);
    assert_eq!(peer.scan().expect("no fuse"), 1);
    peer.tick();
    assert_eq!(free(&mut peer), Placed::Done);
    peer.flush().expect("no fuse");
    // A program that had the file open continues to write.
    let kept = peer.vfs.list(Some(&own(&[KEPT]))).expect("memory").into_iter();
    let kept = kept.filter(|(name, stat)| name != b"list" && stat.size == 13).map(|(name, _)| name).next();
    peer.tick();
    peer.vfs.put(&own(&[KEPT, &kept.expect("it is there still")]), b"edited after it");
    assert_eq!(finish(&mut peer), [(path("x"), Placed::Edited)]);
    assert_eq!(peer.vfs.get(&path("x")), Some(b"edited after it".to_vec()));
    let told = changes(&mut peer, Scope::Paths(Default::default()));
    assert_eq!((told.len(), &told[0].base), (1, &heads(&peer.log, &path("x"))), "an edit of what was there");
}
