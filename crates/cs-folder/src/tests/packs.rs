//! Bases and old versions in packs: what they cost, and that nothing loses them.

use super::harness::*;
use crate::*;

const DAY_MS: u64 = 24 * 3600 * 1000;

/// Returns lines of text. They have as much entropy as a quarter of their size.
fn text(seed: u64, lines: usize) -> Vec<u8> {
    let line = |bytes: &[u8]| format!("let value = {};\n", data_encoding::HEXLOWER.encode(bytes));
    noise(seed, 4 * lines).chunks(4).flat_map(|bytes| line(bytes).into_bytes()).collect()
}

fn folder(peer: &mut Peer) -> &mut Folder<MemVfs> {
    peer.folder().expect("no fuse")
}

fn packing() -> Peer {
    let mut peer = Peer::new(0);
    folder(&mut peer).keep_bases().expect("memory");
    peer
}

fn idle(peer: &mut Peer) {
    let now = peer.now_ms;
    while folder(peer).adopt_kept().expect("memory") || folder(peer).copy_bases(now).expect("memory") {}
    peer.flush().expect("no fuse");
}

/// Edits a file in place, as a user.
fn edit(peer: &mut Peer, name: &str, bytes: &[u8]) {
    peer.vfs.put(&path(name), bytes);
    peer.scan().expect("no fuse");
    idle(peer);
}

/// Replaces a file by a version of another device, and waits until the old one may be packed.
fn replace(peer: &mut Peer, name: &str, bytes: &[u8], n: u8) {
    let (content, chunks) = file(bytes);
    if matches!(apply(peer, name, &content, n), Applied::Needs(_)) {
        give(peer, &chunks);
    }
    while folder(peer).needs_flush() {
        peer.flush().expect("no fuse");
    }
    peer.now_ms += DAY_MS + 2_000;
    peer.tick();
}

/// Returns the bytes of all old versions, the oldest first.
fn old(peer: &mut Peer) -> Vec<Vec<u8>> {
    let mut kept = folder(peer).kept().expect("memory");
    kept.sort_by_key(|kept| kept.kept_unix_ms);
    let mut read =
        |chunk: &ChunkRef| folder(peer).read_chunk(&chunk.id).expect("memory").expect("it is kept");
    kept.iter().map(|kept| kept.content.refs().iter().flat_map(&mut read).collect()).collect()
}

/// Returns the bytes of the files in a directory of `.cosync`, except the list.
fn files(vfs: &MemVfs, dir: &str) -> Vec<Vec<u8>> {
    let dir = path(&format!(".cosync/{dir}"));
    let listed = vfs.list(Some(&dir)).unwrap_or_default().into_iter().filter(|(name, _)| name != b"list");
    listed.filter_map(|(name, _)| vfs.get(&RelPath::under(Some(&dir), &name).ok()?)).collect()
}

fn on_disk(peer: &mut Peer) -> usize {
    let bytes = ["kept", "kept/packs"].iter().flat_map(|dir| files(&peer.vfs, dir)).map(|it| it.len()).sum();
    assert_eq!(folder(peer).kept_bytes(), bytes as u64, "the count is right");
    bytes
}

#[test]
fn an_old_version_costs_about_what_changed_here_and_on_other_devices() {
    for is_local in [true, false] {
        let (mut peer, mut log, mut all) = (packing(), text(1, 15_000), Vec::new());
        for n in 0..32 {
            log.extend(text(u64::from(n) + 2, 1));
            if is_local {
                edit(&mut peer, "log", &log)
            } else {
                replace(&mut peer, "log", &log, n)
            }
            idle(&mut peer);
            all.push(log.clone());
        }
        assert!(old(&mut peer) == all[..31], "local: {is_local}");
        assert!(on_disk(&mut peer) < log.len(), "{} bytes for 32 times {}", on_disk(&mut peer), log.len());
    }
}

#[test]
fn an_old_version_does_not_change_through_a_hard_link() {
    for (is_deleted, len) in [(true, 20_000), (false, 20_000), (true, 9 << 20)] {
        let (mut peer, bytes) = (packing(), noise(1, len));
        replace(&mut peer, "film", &bytes, 1);
        assert!(peer.vfs.link(&path("film"), &path(".cosync/outside")));
        peer.scan().expect("no fuse");
        if is_deleted {
            apply(&mut peer, "film", &Content::Deleted, 2);
        } else {
            replace(&mut peer, "film", b"\0other", 2);
        }
        peer.vfs.open_or_create(&path(".cosync/outside")).unwrap().write_at(0, b"edit").unwrap();
        let kept = folder(&mut peer).kept().expect("memory");
        assert!(kept.iter().any(|it| it.content.same_bytes(&file(&bytes).0)));
        for (id, chunk) in file(&bytes).1 {
            assert!(folder(&mut peer).read_chunk(&id).expect("memory") == Some(chunk), "{is_deleted} {len}");
        }
        peer.now_ms += 2_000;
        idle(&mut peer);
        assert_eq!(folder(&mut peer).kept().expect("memory").len(), 1, "only the copy stays");
    }
}

#[test]
fn the_bases_of_many_small_texts_take_less_than_a_third_of_their_size() {
    let mut peer = packing();
    for n in 0..600 {
        peer.vfs.put(&path(&format!("src/{n}.rs")), &text(n, 150));
    }
    peer.scan().expect("no fuse");
    idle(&mut peer);
    assert!(on_disk(&mut peer) < 600 * text(0, 150).len() / 3, "{}", on_disk(&mut peer));
    assert!(files(&peer.vfs, "kept/packs").len() <= 2);
    edit(&mut peer, "src/599.rs", b"gone");
    assert_eq!(old(&mut peer), [text(599, 150)]);
}

#[test]
fn files_stay_plain_if_packing_saves_nothing_or_they_are_deleted() {
    let mut peer = packing();
    replace(&mut peer, "photo", &noise(1, 30_000), 1);
    replace(&mut peer, "photo", &noise(2, 30_000), 2);
    replace(&mut peer, "note", b"deleted", 3);
    assert_eq!(apply(&mut peer, "note", &Content::Deleted, 4), Applied::Done);
    peer.now_ms += 2 * DAY_MS;
    idle(&mut peer);
    assert!(files(&peer.vfs, "kept") == [noise(1, 30_000), b"deleted".to_vec()]);
}

#[test]
fn a_folder_inside_another_leaves_that_one_a_minute_to_copy_a_replaced_file() {
    let mut peer = packing();
    folder(&mut peer).set_outer_rules(vec![(path("g"), Vec::new())]);
    edit(&mut peer, "note", &[&[0][..], &text(1, 500)].concat());
    let (content, chunks) = file(b"from a guest");
    assert!(matches!(apply(&mut peer, "note", &content, 1), Applied::Needs(_)));
    give(&mut peer, &chunks);
    peer.flush().expect("no fuse");
    for (later_ms, plain) in [(50_000, 1), (DAY_MS, 0)] {
        peer.now_ms += later_ms;
        idle(&mut peer);
        assert_eq!(files(&peer.vfs, "kept").len(), plain, "after {later_ms} ms");
    }
}

/// Returns a folder with plain old versions, as earlier releases left it, and their bytes.
fn unpacked() -> (Peer, Vec<Vec<u8>>) {
    let (mut peer, all) = (Peer::new(0), Vec::from_iter((0..12).map(|n| text(n, 50))));
    (0..).zip(&all).for_each(|(n, bytes)| replace(&mut peer, "note", bytes, n));
    replace(&mut peer, "note", b"present", 12);
    (peer, all)
}

#[test]
fn plain_old_versions_are_packed_and_no_power_cut_or_lost_index_loses_one() {
    for seed in 0..60 {
        let (mut peer, all) = unpacked();
        let before = folder(&mut peer).kept().expect("memory");
        folder(&mut peer).keep_bases().expect("memory");
        // Each step packs one version, and the eighth pack makes the small ones join.
        for kept in before.iter().take(1 + seed as usize % 12) {
            while folder(&mut peer).copy_bases(kept.kept_unix_ms + DAY_MS + 2_000).expect("memory") {}
            if seed % 5 == 0 {
                peer.flush().expect("no fuse");
            }
        }
        if seed % 7 == 0 {
            peer.index = MemIndexFile::new();
        }
        peer.power_cut(seed);
        folder(&mut peer).keep_bases().expect("memory");
        peer.scan().expect("no fuse");
        idle(&mut peer);
        let mut after = folder(&mut peer).kept().expect("memory");
        after.sort_by_key(|kept| kept.kept_unix_ms);
        after.dedup();
        assert_eq!(after, before, "seed {seed}");
        let mut bytes = old(&mut peer);
        bytes.dedup();
        assert!(bytes == all && files(&peer.vfs, "kept").is_empty(), "seed {seed}");
        on_disk(&mut peer);
    }
}

#[test]
fn an_edit_is_not_based_on_a_version_that_was_replaced_and_packed_after_a_backup_of_the_index() {
    let mut peer = packing();
    replace(&mut peer, "x", b"one", 1);
    idle(&mut peer);
    let backup = peer.index.copy();
    peer.tick();
    replace(&mut peer, "x", b"another", 2);
    idle(&mut peer);
    assert_eq!(files(&peer.vfs, "kept").len(), 0);
    (peer.folder, peer.index) = (None, backup);
    peer.now_ms += DAY_MS;
    peer.tick();
    peer.vfs.put(&path("x"), b"edited");
    peer.restart();
    let bases: Vec<_> = changes(&mut peer, Scope::All).into_iter().map(|change| change.base).collect();
    assert_eq!(bases, [[]]);
}

#[test]
fn a_purge_takes_bytes_and_names_out_of_shared_packs() {
    let mut peer = packing();
    let (secret, other) = (text(1, 5), text(2, 500));
    peer.vfs.put(&path("secret"), &secret);
    edit(&mut peer, "other", &other);
    peer.vfs.remove_all(&path("secret"));
    edit(&mut peer, "other", b"new");
    assert_eq!(folder(&mut peer).purge(&path("secret")), Ok(1));
    assert_eq!(folder(&mut peer).read_chunk(&file(&secret).1[0].0), Ok(None));
    for pack in files(&peer.vfs, "kept/packs") {
        let plain = zstd::decode_all(&pack[11..]).expect("two frames");
        assert!(!plain.windows(6).any(|it| it == b"secret" || *it == secret[12..18]));
    }
    assert_eq!(old(&mut peer), [other]);
}

#[test]
fn the_limit_and_the_age_free_the_room_in_packs() {
    let mut peer = packing();
    (0..10).for_each(|n| edit(&mut peer, "note", &text(n, 1_000)));
    let (all, now) = (on_disk(&mut peer), peer.now_ms);
    folder(&mut peer).set_kept_limit(KeptLimit::Bytes(all as u64 / 2));
    folder(&mut peer).expire(now).expect("memory");
    assert!(on_disk(&mut peer) <= all / 2);
    assert_eq!(old(&mut peer), [5, 6, 7, 8].map(|n| text(n, 1_000)), "the newest stay");
    folder(&mut peer).expire(now + 31 * DAY_MS).expect("memory");
    assert_eq!(on_disk(&mut peer), 0);
}

#[test]
fn a_damaged_pack_spoils_no_later_version() {
    let mut peer = packing();
    replace(&mut peer, "note", &text(1, 50), 1);
    idle(&mut peer);
    let dir = path(".cosync/kept/packs");
    for (name, _) in peer.vfs.list(Some(&dir)).expect("memory") {
        let pack = peer.vfs.open_or_create(&RelPath::under(Some(&dir), &name).expect("a name"));
        pack.and_then(|pack| pack.write_at(pack.stat()?.size - 9, b"rot")).expect("memory");
    }
    replace(&mut peer, "note", b"new", 2);
    idle(&mut peer);
    assert_eq!((old(&mut peer), files(&peer.vfs, "kept").len()), (vec![text(1, 50)], 0));
}

#[test]
fn old_versions_become_plain_files_when_the_folder_leaves_or_joins_another_space() {
    for is_leaving in [true, false] {
        let (mut peer, all) = unpacked();
        folder(&mut peer).keep_bases().expect("memory");
        idle(&mut peer);
        assert_eq!((files(&peer.vfs, "kept").len(), count_old_files(&peer.vfs)), (0, 12));
        peer.folder = None;
        if is_leaving {
            unpack_old_files(&peer.vfs).expect("memory");
        } else {
            let options = Options { chunk_key: ChunkKey::new([9; 32]), ..options() };
            Folder::open(peer.vfs.clone(), Index::in_memory().expect("memory"), options).expect("memory");
        }
        assert!(files(&peer.vfs, "kept") == all && files(&peer.vfs, "kept/packs").is_empty());
        assert_eq!(count_old_files(&peer.vfs), 12);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_replaced_file_stays_plain_while_a_program_has_it_open() {
    use std::io::Write;

    let temp = tempfile::tempdir().expect("a temporary directory");
    let (vfs, index) = (DirVfs::open(temp.path()).expect("a disk"), Index::in_memory().expect("memory"));
    let mut folder = Folder::open(vfs, index, options()).expect("a disk");
    folder.keep_bases().expect("memory");
    let put = |folder: &mut Folder<DirVfs>, name: &str, n: u8| {
        let (content, chunks) = file(&text(n.into(), 5));
        folder.apply(&path(name), &content, &[version(n)], 0).expect("a disk");
        folder.write_chunk(&chunks[0].0, &chunks[0].1).expect("a disk");
        assert_eq!(folder.flush(0), Ok(vec![(path(name), Placed::Done)]));
    };
    put(&mut folder, "open", 1);
    let mut open = std::fs::File::options().append(true).open(temp.path().join("open")).expect("it exists");
    [("open", 2), ("closed", 3), ("closed", 4)].into_iter().for_each(|(name, n)| put(&mut folder, name, n));
    while folder.copy_bases(2 * DAY_MS).expect("a disk") {}
    assert!(!temp.path().join(".cosync/kept/0000000000000003").exists(), "the closed file is packed");
    open.set_len(0).and_then(|()| open.write_all(b"late")).expect("a disk");
    folder.expire(2 * DAY_MS).expect("a disk");
    assert_eq!(std::fs::read(temp.path().join("open (still open 1)")).expect("it is back"), b"late");
    let (id, bytes) = file(&text(1, 5)).1.remove(0);
    assert_eq!(folder.read_chunk(&id), Ok(Some(bytes)), "the old version is intact");
}

#[cfg(target_os = "linux")]
#[test]
fn an_old_version_does_not_change_through_a_file_that_a_program_has_open() {
    use std::io::Write;

    simulation::set_small_limits(true);
    for (is_deleted, len) in [(true, 20_000), (false, 20_000), (true, 2 << 20), (false, 2 << 20)] {
        let temp = tempfile::tempdir().expect("a temporary directory");
        let (vfs, index) = (DirVfs::open(temp.path()).expect("a disk"), Index::in_memory().expect("memory"));
        let mut folder = Folder::open(vfs, index, options()).expect("a disk");
        folder.keep_bases().expect("memory");
        let (log, (content, chunks)) = (path("log"), file(&noise(1, len + 1)));
        std::fs::write(temp.path().join("log"), noise(1, len + 1)).expect("a disk");
        folder.scan(Scope::All, 0, &mut drop).expect("a disk");
        folder.confirm(&log, &content, &[version(1)]).expect("memory");
        let mut open = std::fs::File::options().write(true).open(temp.path().join("log")).expect("it exists");

        let (new, new_chunks) = if is_deleted { (Content::Deleted, Vec::new()) } else { file(b"new") };
        folder.apply(&log, &new, &[version(2)], 0).expect("a disk");
        for (id, bytes) in new_chunks {
            folder.write_chunk(&id, &bytes).expect("a disk");
            assert_eq!(folder.flush(0), Ok(vec![(log.clone(), Placed::Done)]));
        }
        open.write_all(b"overwritten at once").expect("a disk");
        for (id, chunk) in chunks {
            assert!(folder.read_chunk(&id) == Ok(Some(chunk)), "{is_deleted} {len}");
        }
    }
}

#[test]
fn a_late_write_comes_back_after_a_restart_and_is_private_if_its_file_is_ignored() {
    for is_ignored in [false, true] {
        let mut peer = packing();
        replace(&mut peer, "token", b"old", 1);
        replace(&mut peer, "token", b"new", 2);
        peer.vfs.put(&path(IGNORE_FILE), if is_ignored { b"/token" } else { b"/other" });
        peer.scan().expect("no fuse");
        peer.tick();
        peer.vfs.put(&values::kept_path(1), b"written late");
        peer.restart();
        let now = peer.now_ms;
        folder(&mut peer).expire(now).expect("memory");
        peer.scan().expect("no fuse");
        let copy = path("token (still open 1)");
        assert_eq!(peer.vfs.get(&copy).as_deref(), Some(&b"written late"[..]));
        assert_eq!(peer.log.values().any(|op| op.path == copy), !is_ignored);
    }
}

#[test]
fn a_late_write_comes_back_without_the_index() {
    let mut peer = packing();
    replace(&mut peer, "log", b"old", 1);
    assert!(peer.vfs.link(&path("log"), &path(".cosync/handle")));
    peer.scan().expect("no fuse");
    replace(&mut peer, "log", b"new", 2);
    peer.vfs.put(&path(".cosync/handle"), b"written late");
    peer.vfs.remove_all(&path(".cosync/handle"));
    peer.index = MemIndexFile::new();
    peer.restart();
    idle(&mut peer);
    assert_eq!(peer.vfs.get(&path("log (still open 1)")).as_deref(), Some(&b"written late"[..]));
    assert_eq!(old(&mut peer), [b"old"]);
}
