//! What belongs to an ignored file stays here with it, and only a user's own edit releases it.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use sha1::{Digest, Sha1};

use super::harness::*;
use super::ignoring::{assert_sends, private, rename_all, with_files};
use crate::disk::watch::Renames;
use crate::values::LOCAL_IGNORE_FILE;
use crate::*;

fn wait(peer: &mut Peer) {
    (0..3).for_each(|_| peer.tick());
}

#[test]
fn the_journals_of_a_database_are_ignored_private_and_released_with_it() {
    let mut peer = with_files(&[(IGNORE_FILE, b"*.db")]);
    assert_sends(&mut peer, &["open", "open-wal"], &["a.db", "a.db-wal", "a.db-journal", "b.db"]);
    rename_all(&peer, &[("b.db", "b")]);
    assert_sends(&mut peer, &[], &["b-wal"]);
    assert_eq!(private(&mut peer), ["b"]);
    peer.folder().unwrap().release_private(&path("b"));
    assert_sends(&mut peer, &["b", "b-wal"], &[]);

    peer.vfs.put(&path(IGNORE_FILE), b"");
    wait(&mut peer);
    assert_sends(&mut peer, &["a.db", "a.db-wal"], &[]);
}

#[test]
fn an_ignored_file_stays_private_if_it_takes_the_name_of_one_that_waits_to_be_read() {
    let mut peer = with_files(&[(IGNORE_FILE, b"*.key")]);
    assert_sends(&mut peer, &[], &["x.key"]);
    peer.vfs.put(&path("large"), &vec![0; 17 << 20]);
    peer.vfs.put(&path("small"), b"read first");
    wait(&mut peer);
    let (vfs, unix_ms, mut sent) = (peer.vfs.clone(), peer.now_ms, Vec::new());
    let folder = peer.folder().unwrap();
    let mut scan = folder.begin_scan(Scope::All).unwrap();
    let mut step = |bytes| {
        let budget = Budget { bytes, ..Budget::default() };
        folder.scan_step(&mut scan, unix_ms, budget, &mut |change| sent.push(change.path)).unwrap()
    };
    step(1);
    vfs.remove_all(&path("large"));
    vfs.rename(&path("x.key"), &path("large"), Rename::NoReplace).unwrap();
    while let Step::More(_) = step(1 << 20) {}
    assert_eq!(sent, [path("small")]);
    assert_eq!(private(&mut peer), ["large"]);
}

#[test]
fn damage_at_any_byte_of_an_ignore_file_releases_nothing() {
    const RULES: &[u8] = b"*.env\n*.key\n";
    for file in [IGNORE_FILE, LOCAL_IGNORE_FILE, "d/.cosyncignore"] {
        for at in 0..RULES.len() {
            let mut peer = with_files(&[(file, RULES)]);
            assert_sends(&mut peer, &["d/open"], &["d/a.env", "d/a.key"]);
            assert!(peer.vfs.damage(&path(file), at));
            peer.restart();
            wait(&mut peer);
            assert_sends(&mut peer, &[], &["d/a.env", "d/a.key", "d/new.env", "d/new.key"]);

            peer.vfs.put(&path(file), RULES);
            wait(&mut peer);
            assert_sends(&mut peer, &["d/later"], &["d/a.env", "d/a.key"]);
        }
    }
}

#[test]
fn an_ignored_file_stays_private_in_a_git_directory() {
    let mut peer = with_files(&[(IGNORE_FILE, b"*.env")]);
    assert_sends(&mut peer, &["r/.git/HEAD"], &["a.env"]);
    rename_all(&peer, &[("a.env", "r/.git/a.env")]);
    for _ in 0..2 {
        assert_eq!(private(&mut peer), ["r/.git/a.env"]);
        assert_sends(&mut peer, &[], &["r/.git/a.env"]);
        peer.restart();
    }
}

#[test]
fn a_pack_is_synced_although_it_has_a_second_name_that_is_ignored() {
    let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
    peer.vfs.put(&path(IGNORE_FILE), b"*.pack");
    assert_sends(&mut peer, &["r/.git/HEAD", "r/.git/objects/pack/other"], &["clone/a.pack"]);
    let pack = path(&format!("r/.git/objects/pack/pack-{:040}.pack", 1));
    assert!(peer.vfs.link(&path("clone/a.pack"), &pack));
    assert_eq!(private(&mut peer), [""; 0]);
    assert!(peer.log.values().any(|op| op.path == pack));
}

#[test]
fn an_exception_of_an_outer_folder_holds_inside_too() {
    let mut peer = with_files(&[]);
    peer.folder().unwrap().set_outer_rules(vec![(path("guests"), b"!*.part".to_vec())]);
    assert_sends(&mut peer, &["bracket.part"], &["a~"]);
}

#[test]
fn an_exception_from_the_default_list_releases_files_only_on_its_device() {
    let (mut a, mut b) = (with_files(&[("d/.cosyncignore", b"!*~")]), Peer::new(1));
    assert_sends(&mut a, &["d/first~"], &[]);
    sync(&mut a, &mut b);
    assert_sends(&mut a, &[], &["a~"]);
    assert_sends(&mut b, &[], &[".Trash-1000/diary", ".env~"]);
    a.vfs.put(&path(IGNORE_FILE), b"!*~\n!.Trash-*/");
    assert_sends(&mut a, &["a~"], &[]);
    sync(&mut a, &mut b);
    wait(&mut b);
    assert_eq!(private(&mut b), [".Trash-1000", ".env~"]);
    assert_sends(&mut b, &["later~"], &[".Trash-1000/diary", ".env~"]);
}

#[test]
fn no_change_of_another_device_makes_the_default_list_release_a_file() {
    let (mut a, mut b) = (with_files(&[]), Peer::new(1));
    assert_sends(&mut a, &["n", "other"], &[]);
    sync(&mut a, &mut b);
    b.vfs.put(&path("key.part"), b"a password");
    assert_sends(&mut b, &[], &["n-shm"]);
    rename_all(&a, &[("n", "m"), ("other", "key.part")]);
    a.scan().unwrap();
    exchange(&mut a, &mut b);
    b.materialise(&mut [&mut a]).unwrap();
    b.restart();
    assert_eq!(private(&mut b), ["key.part", "n-shm"]);
    assert_eq!(heads(&b.log, &path("key.part")), heads(&a.log, &path("key.part")));
    assert_sends(&mut b, &[], &["n-shm"]);
}

#[test]
fn synced_paths_that_were_ignored_for_a_while_can_be_renamed() {
    let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
    assert_sends(&mut peer, &["docs/a", "plan"], &[]);
    for rules in [&b"/docs\n/plan"[..], b"# none"] {
        peer.vfs.put(&path(IGNORE_FILE), rules);
        wait(&mut peer);
        peer.scan().unwrap();
    }
    rename_all(&peer, &[("docs", "papers"), ("plan", "draft")]);
    assert_eq!(private(&mut peer), [""; 0]);
    assert_sends(&mut peer, &["papers/a", "draft"], &[]);
}

#[test]
fn another_spelling_of_the_reserved_name_is_reported() {
    let mut peer = with_files(&[]);
    assert_sends(&mut peer, &[], &[".Cosync/notes", "d/.COSYNC"]);
    assert_eq!(peer.problems(), [".Cosync", "d/.COSYNC"].map(|it| (path(it), Why::Reserved)));
}

/// Has git note the ignore file in its index, as after a checkout.
fn note_in_git(peer: &Peer) {
    let mtime_ns = peer.vfs.stat(&path(IGNORE_FILE)).unwrap().mtime_ns;
    let time = [mtime_ns / 1_000_000_000, mtime_ns % 1_000_000_000].map(|it| (it as u32).to_be_bytes());
    let entry = [&[0; 8], time.as_flattened(), &[0; 44], &[0, 13], IGNORE_FILE.as_bytes(), &[0; 5]].concat();
    peer.vfs.put(&path(".git/index"), &[&b"DIRC\0\0\0\x02\0\0\0\x01"[..], &entry, &[0; 20]].concat());
}

#[test]
fn an_edit_after_a_checkout_does_not_release_what_the_checkout_has_taken_out() {
    for (has_checkout, is_stopped) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
        peer.vfs.put(&path(IGNORE_FILE), b"*.o\n.env\n");
        note_in_git(&peer);
        assert_sends(&mut peer, &[], &[".env"]);
        wait(&mut peer);
        if has_checkout {
            peer.vfs.put(&path(IGNORE_FILE), b"*.o\n");
            note_in_git(&peer);
        }
        peer.vfs.put(&path(IGNORE_FILE), b"*.o\n*.tmp\n");
        if is_stopped {
            peer.restart();
        }
        private(&mut peer);
        wait(&mut peer);
        assert_eq!(private(&mut peer).len(), usize::from(has_checkout), "stopped: {is_stopped}");
    }
}

#[test]
fn an_ignore_file_that_a_rename_or_git_brings_back_releases_nothing() {
    let name = Sha1::digest(b"blob 3\0old");
    let loose = format!(".git/objects/{}/{}", HEXLOWER.encode(&name[..1]), HEXLOWER.encode(&name[1..]));
    let private_after = |object: &str, change: &dyn Fn(&mut Peer)| {
        let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
        peer.vfs.put(&path(IGNORE_FILE), b".env");
        peer.vfs.put(&path("rules"), b"old");
        peer.vfs.put(&path(object), &[&b"before"[..], &name, b"after"].concat());
        assert_sends(&mut peer, &[], &[".env"]);
        wait(&mut peer);
        change(&mut peer);
        private(&mut peer);
        wait(&mut peer);
        private(&mut peer).len()
    };
    let edit = |peer: &mut Peer| assert!(peer.vfs.put(&path(IGNORE_FILE), b"old"));
    let write_anew = |peer: &mut Peer| {
        peer.vfs.remove_all(&path(IGNORE_FILE));
        edit(peer);
    };
    let with_rename_of = |name: &'static str| {
        move |peer: &mut Peer| {
            write_anew(peer);
            let Folder { rules, vfs, index, .. } = peer.folder().unwrap();
            let rules_saved_ns = [(path(name), vfs.created_ns(&path(IGNORE_FILE)).unwrap())].into();
            rules.note_renames(vfs, index, Renames { rules_saved_ns, ..Renames::default() });
        }
    };
    let rename = |peer: &mut Peer| {
        peer.vfs.remove_all(&path(IGNORE_FILE));
        rename_all(peer, &[("rules", IGNORE_FILE)]);
    };
    for (object, is_of_git) in [(&*loose, true), (".git/objects/pack/a.idx", true), (".git/other", false)] {
        assert_eq!(private_after(object, &edit), 0, "{object}");
        assert_eq!(private_after(object, &with_rename_of(IGNORE_FILE)), 0, "{object}");
        assert_eq!(
            private_after(object, &with_rename_of("d/.cosyncignore")),
            usize::from(is_of_git),
            "{object}"
        );
        assert_eq!(private_after(object, &write_anew), usize::from(is_of_git), "{object}");
        assert_eq!(private_after(object, &rename), 1, "{object}");
    }
}

#[test]
fn an_exception_that_moves_with_its_directory_releases_nothing() {
    for restarts in [false, true] {
        let (mut a, mut b) = (with_files(&[(IGNORE_FILE, b"*.key"), ("d/f", b"f")]), Peer::new(1));
        sync(&mut a, &mut b);
        assert_sends(&mut b, &[], &["d/b.key"]);
        a.vfs.put(&path("d/.cosyncignore"), b"!*.key");
        sync(&mut a, &mut b);
        assert_eq!(private(&mut b), ["d/b.key"]);
        if restarts {
            b.restart();
        }
        rename_all(&b, &[("d", "e")]);
        private(&mut b);
        wait(&mut b);
        assert_eq!(private(&mut b), ["e/b.key"]);
    }
}

#[derive(Clone, Copy, Debug)]
enum Move {
    RenameDir,
    RenameFile,
    /// The directory is deleted, if the file has left it.
    DeleteDir,
    /// An editor replaces the file by a new one.
    Save,
    /// A new file gets the first name, if the file has left that.
    Reuse,
    /// A program writes into the file.
    Edit,
    Restart,
    Scan,
    /// A scan of the directory, which overtakes the report of the file's new name.
    ScanDir,
}

const MOVES: [Move; 9] = [
    Move::RenameDir,
    Move::RenameFile,
    Move::DeleteDir,
    Move::Save,
    Move::Reuse,
    Move::Edit,
    Move::Restart,
    Move::Scan,
    Move::ScanDir,
];

fn report_renames(peer: &mut Peer, names: Vec<(RelPath, Option<RelPath>)>) {
    let Folder { rules, vfs, index, .. } = peer.folder().unwrap();
    rules.note_renames(vfs, index, Renames { names, ..Renames::default() });
}

proptest! {
    #[test]
    fn an_ignored_file_stays_private_whatever_is_renamed_around_it(
        moves in vec(select(&MOVES), 1..7),
        is_reported: bool,
        pause_ms in select(vec![100, 3000]),
        first in select(vec!["top/d/.env", "top/d/diary/june"]),
    ) {
        let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
        peer.vfs.put(&path("top/.cosyncignore"), b".env\ndiary/");
        assert_sends(&mut peer, &[], &[first]);
        wait(&mut peer);
        let (mut dir, mut file) = (path("top/d"), path(first));
        let (mut scope, mut is_name_unseen) = (BTreeSet::from([dir.clone()]), false);
        for (number, step) in moves.into_iter().chain([Move::Scan]).enumerate() {
            peer.now_ms += pause_ms;
            peer.vfs.set_clock(peer.now_ms);
            let new = path(&format!("name{number}"));
            match step {
                Move::RenameDir | Move::RenameFile => {
                    let old = if matches!(step, Move::RenameDir) { dir.clone() } else { file.clone() };
                    peer.vfs.rename(&old, &new, Rename::NoReplace).unwrap();
                    is_name_unseen |= old == file && !is_reported;
                    file = file.moved(&old, &new).unwrap_or(file);
                    dir = dir.moved(&old, &new).unwrap_or(dir);
                    scope.insert(dir.clone());
                    if is_reported {
                        report_renames(&mut peer, vec![(old, Some(new))]);
                    }
                }
                // Nothing would be left of an ignored directory that shows when the file has left it.
                Move::DeleteDir if dir.holds(&file) || first.contains("diary") => {}
                Move::DeleteDir => {
                    peer.vfs.remove_all(&dir);
                    peer.vfs.make_dir(&dir).unwrap();
                    peer.vfs.rename(&dir, &new, Rename::NoReplace).unwrap();
                    dir = new;
                }
                // Under a name that nothing has seen, that leaves the traces of a copy.
                Move::Save if is_name_unseen => {}
                Move::Save => {
                    peer.vfs.remove_all(&file);
                    peer.vfs.put(&file, b"saved");
                }
                Move::Reuse if dir != path("top/d") || file == path(first) => {}
                Move::Reuse => _ = peer.vfs.put(&path(first), b"another"),
                Move::Edit => _ = peer.vfs.put(&file, b"edited"),
                Move::Restart if is_reported => {}
                Move::Restart => peer.restart(),
                Move::Scan => {
                    peer.scan().unwrap();
                    is_name_unseen = false;
                }
                // No report takes that long.
                Move::ScanDir if pause_ms > 100 && is_name_unseen => {}
                Move::ScanDir => {
                    let (scope, now_ms) = (Scope::Paths(scope.clone()), peer.now_ms);
                    let mut changes = Vec::new();
                    peer.folder().unwrap().scan(scope, now_ms, &mut |change| changes.push(change)).unwrap();
                    prop_assert!(changes.iter().all(|change| change.path != file));
                }
            }
        }
        prop_assert!(peer.log.values().all(|op| op.content.size() == 0 || is_ignore_file(&op.path)));
    }
}

/// Returns a disk whose directory `top/left` has been a shared folder, and the files that were left out there.
fn disk_with_left_folder() -> (MemVfs, [&'static str; 4]) {
    let disk = MemVfs::with_traits(Traits::LINUX);
    disk.put(&path("top/left/.cosyncignore"), b".env\n*.key");
    let mut peer = Peer::on(0, disk.below(&path("top/left")));
    peer.vfs.put(&path(LOCAL_IGNORE_FILE), b"*.mine");
    assert_sends(&mut peer, &["in/open"], &["in/.env", "in/a.key", "in/a.mine"]);
    rename_all(&peer, &[("in/.env", "in/renamed")]);
    assert_eq!(private(&mut peer), ["in/renamed"]);
    wait(&mut peer);
    peer.vfs.remove_all(&path(IGNORE_FILE));
    peer.vfs.put(&path("in/later.mine"), b"made after the last scan");
    (disk, ["renamed", "a.key", "a.mine", "later.mine"])
}

#[test]
fn what_a_folder_has_ignored_stays_private_in_a_later_share_above_or_inside_it() {
    for (share, place) in [("top", "left/in/"), ("top/left", "in/"), ("top/left/in", "")] {
        let (disk, names) = disk_with_left_folder();
        let mut peer = Peer::on(1, disk.below(&path(share)));
        if place.is_empty() {
            let rules = crate::ignore::rules_above(&disk.below(&path("top/left")), path("in"));
            peer.folder().unwrap().set_outer_rules(rules);
        }
        let [open, renamed] = ["open", "renamed"].map(|name| format!("{place}{name}"));
        let ignored = names.map(|name| format!("{place}{name}"));
        for _ in 0..2 {
            assert_sends(&mut peer, &[&open], &ignored.each_ref().map(String::as_str));
            peer.restart();
        }
        peer.folder().unwrap().release_private(&path(&renamed));
        assert_sends(&mut peer, &[&renamed], &[]);
        wait(&mut peer);
        peer.vfs.put(&path(&renamed), b"edited after its release");
        assert!(!private(&mut peer).contains(&renamed));
    }
}

#[test]
fn what_a_folder_has_ignored_stays_private_when_it_is_moved_into_another_one() {
    let (disk, names) = disk_with_left_folder();
    disk.put(&path("other/file"), b"data");
    let mut peer = Peer::on(1, disk.below(&path("other")));
    assert_sends(&mut peer, &["file"], &[]);
    disk.rename(&path("top"), &path("other/top"), Rename::NoReplace).unwrap();
    let ignored = names.map(|name| format!("top/left/in/{name}"));
    assert_sends(&mut peer, &["top/left/in/open"], &ignored.each_ref().map(String::as_str));
}

#[test]
fn an_ignored_file_that_is_renamed_between_two_shares_stays_private_and_holds_no_other_back() {
    for (share, place) in [("top", "left/in/"), ("top/left", "in/"), ("top/left/in", "")] {
        let (disk, _) = disk_with_left_folder();
        let later_ms = 1_800_000_060_000;
        disk.set_clock(later_ms);
        disk.rename(&path("top/left/in/a.key"), &path("top/left/in/plain"), Rename::NoReplace).unwrap();
        let mut peer = Peer::on(1, disk.below(&path(share)));
        peer.now_ms = later_ms;
        assert_sends(&mut peer, &[&format!("{place}open")], &[&format!("{place}plain")]);
    }
}

#[test]
fn a_synced_file_is_stale_once_a_private_one_or_an_edit_that_keeps_its_time_has_replaced_it() {
    let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
    assert_sends(&mut peer, &["plan", "tune"], &[]);
    peer.vfs.put(&path(IGNORE_FILE), b".env\ntune");
    assert_sends(&mut peer, &[], &[".env"]);
    wait(&mut peer);
    peer.vfs.remove_all(&path("plan"));
    rename_all(&peer, &[(".env", "plan")]);
    let tune = peer.vfs.open_or_create(&path("tune")).unwrap();
    let was = tune.stat().unwrap();
    tune.write_at(0, b"DATA").and_then(|()| tune.set_meta(was.mode, was.mtime_ns)).unwrap();
    peer.scan().unwrap();
    assert_eq!(peer.folder().unwrap().stale.take_unreported(), ["plan", "tune"].map(path).into());
}

#[test]
fn an_ignored_file_that_replaces_a_version_in_the_moment_of_its_placing_stays_private() {
    let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
    peer.vfs.put(&path(IGNORE_FILE), b".env");
    assert_sends(&mut peer, &[], &[".env"]);
    wait(&mut peer);
    let (content, chunks) = file(b"theirs");
    assert!(matches!(apply(&mut peer, "plan", &content, 9), Applied::Needs(_)));
    give(&mut peer, &chunks);
    peer.vfs.usurp(path("plan"), path(".env"));
    assert_eq!(peer.flush().unwrap(), [(path("plan"), Placed::Edited)]);
    assert_eq!(changes(&mut peer, Scope::All), []);
}
