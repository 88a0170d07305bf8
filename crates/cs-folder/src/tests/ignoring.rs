//! Ignore files, the default list, and rules that come from Syncthing.

use super::harness::*;
use crate::disk::watch::Renames;
use crate::ignore::take_over_stignore;
use crate::*;

pub(super) fn with_files(files: &[(&str, &[u8])]) -> Peer {
    let vfs = MemVfs::new();
    files.iter().for_each(|(name, bytes)| assert!(vfs.put(&path(name), bytes)));
    Peer::on(0, vfs)
}

/// Creates these files, and returns those of them that the peer has sent after a scan.
fn sent<'a>(peer: &mut Peer, names: &[&'a str]) -> Vec<&'a str> {
    names.iter().for_each(|name| assert!(peer.vfs.put(&path(name), b"data"), "{name}"));
    peer.scan().expect("no fuse");
    names.iter().copied().filter(|name| peer.log.values().any(|op| op.path == path(name))).collect()
}

pub(super) fn assert_sends(peer: &mut Peer, synced: &[&str], left_out: &[&str]) {
    assert_eq!(sent(peer, &[synced, left_out].concat()), synced);
}

fn notice(peer: &mut Peer) -> String {
    peer.folder().expect("no fuse").ignore_notice().unwrap_or_default()
}

#[test]
fn the_default_list_leaves_out_locks_but_no_work() {
    let work = [
        "Cargo.lock",
        "p.git/yarn.lock",
        "p/.git/index",
        "p/.git/refs/heads/tmp_x",
        "db",
        "db-wal",
        "test-shm",
        "macro.swp",
        "a.tmp",
        "the.part/one",
        "kept~",
    ];
    let litter = [
        ".~lock.a.odt#",
        "~$a.docx",
        "d/.a.txt.swp",
        "a~",
        "db-shm",
        "p/.git/index.lock",
        "p/.git/refs/heads/a.lock",
        "p/.git/objects/ab/tmp_obj_x",
        "b.git/objects/pack/tmp_pack_x",
        ".stfolder/a",
        ".stversions/d/a",
    ];
    assert_sends(&mut with_files(&[(IGNORE_FILE, b"!kept~")]), &work, &litter);
}

/// The exception in the ignore file of `old` stands for a version without the default list.
#[test]
fn listed_paths_that_the_space_has_stay_and_are_synced() {
    let (mut old, mut new) =
        (with_files(&[(IGNORE_FILE, b"/.cosyncignore\n!*~\n!.stversions/")]), Peer::new(1));
    assert_sends(&mut old, &["a~", "b~", ".stversions/c"], &[]);
    new.vfs.put(&path(".stversions/c"), b"data");
    for _ in 0..2 {
        sync(&mut old, &mut new);
        new.scan().expect("no fuse");
    }
    assert_eq!((new.log.len(), new.problems()), (old.log.len(), Vec::new()));
    assert!(!new.materialise(&mut []).expect("no fuse"), "all is in place");

    old.vfs.remove_all(&path(IGNORE_FILE));
    old.restart();
    assert_eq!(old.scan().expect("no fuse"), 0, "the upgrade deletes nothing");
    old.vfs.put(&path("a~"), b"edited");
    old.vfs.remove_all(&path("b~"));
    sync(&mut old, &mut new);
    assert_eq!((new.vfs.get(&path("a~")), new.vfs.get(&path("b~"))), (Some(b"edited".to_vec()), None));
    assert_sends(&mut old, &[], &["c~", ".stversions/d"]);
}

#[test]
fn the_deletion_of_another_device_s_lock_leaves_the_lock_here_alone() {
    let mut peer = with_files(&[("~$a.docx", b"mine")]);
    assert_eq!(apply(&mut peer, "~$a.docx", &Content::Deleted, 1), Applied::Done);
    assert_eq!(
        (changes(&mut peer, Scope::All), peer.vfs.get(&path("~$a.docx"))),
        (vec![], Some(b"mine".to_vec()))
    );
}

#[test]
fn a_scan_of_one_path_follows_new_and_changed_ignore_files_above_it() {
    let mut peer = with_files(&[("d/e/old", b"")]);
    peer.scan().expect("no fuse");
    let mut scan_after = |rules: &[u8], name: &str| {
        peer.tick();
        peer.vfs.put(&path("d/.cosyncignore"), rules);
        peer.vfs.put(&path(name), b"");
        peer.tick();
        let found = changes(&mut peer, Scope::Paths([path(name)].into()));
        found.iter().map(|it| it.path.to_string()).filter(|it| it.ends_with(".key")).collect::<Vec<_>>()
    };
    assert_eq!(scan_after(b"*.key", "d/e/a.key"), [""; 0]);
    assert_eq!(scan_after(b"b.key", "d/e/b.key"), ["d/e/a.key"]);
}

#[test]
fn deleting_a_directory_does_not_share_the_ignored_files_of_another_device() {
    let (mut a, mut b) = (with_files(&[("d/.cosyncignore", b".env")]), Peer::new(1));
    sync(&mut a, &mut b);
    assert_sends(&mut b, &[], &["d/.env"]);
    a.vfs.remove_all(&path("d"));
    sync(&mut a, &mut b);
    assert_eq!(b.vfs.get(&path("d/.cosyncignore")), None);
    b.restart();
    assert_sends(&mut b, &[], &["d/.env"]);
}

#[test]
fn rules_that_cannot_be_used_stop_the_sending_until_they_are_corrected() {
    let (large, stars) = (b"# comment\n".repeat(30_000), b"**/".repeat(20));
    let faults: [(&[u8], &str); 5] = [
        (&large, "larger than 256 KiB"),
        (b"# \xfc\ngr\xfcn\n", "line 2 is not UTF-8"),
        (b"\xff\xfea\0\n\0\x00\xd8", "is not UTF-8"),
        (&stars, "more than 24"),
        (b"unreadable", "cannot be read"),
    ];
    for (rules, cause) in faults {
        let (mut peer, file) = (with_files(&[("d/old", b"")]), path("d/.cosyncignore"));
        peer.scan().expect("no fuse");
        peer.vfs.put(&file, rules);
        if rules == b"unreadable" {
            peer.vfs.inject(Fault::Unreadable(file.clone()));
        }
        peer.vfs.remove_all(&path("d/old"));
        assert_sends(&mut peer, &["outside"], &["d/new", "d/secret"]);
        assert!(notice(&mut peer).contains(cause), "{cause}: {}", notice(&mut peer));
        assert!(peer.problems().contains(&(path("d/new"), Why::UnusableRules)));
        assert_eq!(apply(&mut peer, "d/new", &Content::Dir, 1), Applied::Refused(Why::UnusableRules));
        let is_deleted = |peer: &Peer| peer.log.values().any(|op| op.content == Content::Deleted);
        assert!(!is_deleted(&peer));

        peer.vfs.clear_faults();
        peer.vfs.put(&file, b"secret");
        assert_sends(&mut peer, &["d/new"], &["d/secret"]);
        assert_eq!((notice(&mut peer), peer.problems(), is_deleted(&peer)), (String::new(), vec![], true));
    }
}

#[test]
fn the_encoding_and_the_length_of_a_file_change_no_rule() {
    let text = "private\r\n*.key\r\n";
    let many: String = (0..14_000).map(|number| format!("p{number}/**/t*\n")).collect();
    for saved in [
        [b"\xef\xbb\xbf", text.as_bytes()].concat(),
        [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect(),
        [b"# gr\xfcn\n", text.as_bytes()].concat(),
        [text, &many].concat().into_bytes(),
    ] {
        let mut peer = with_files(&[(IGNORE_FILE, &saved)]);
        assert_sends(&mut peer, &["public"], &["private", "a.key"]);
        assert_eq!(notice(&mut peer), "");
    }
}

#[test]
fn the_first_doubtful_line_is_named_with_its_number() {
    let notice = |rules: &[u8]| notice(&mut with_files(&[(IGNORE_FILE, rules)]));
    assert_eq!(notice(b"*.tmp\n\n# text\n{1234}\n\\{a,b}"), "");
    assert_eq!(
        notice(b"*.tmp\r\na\\\r\n"),
        "Line 2 of .cosyncignore is not a pattern and has no effect: `a\\`."
    );
    assert!(notice(b"a\\\n[b\nc\\").ends_with("2 other lines are not patterns either."));
    assert!(notice(b"*.{key,pem}").starts_with("Line 1 of .cosyncignore has braces"));
}

#[test]
fn braces_from_before_an_upgrade_still_list_alternatives() {
    let (vfs, file) = (MemVfs::new(), MemIndexFile::new());
    vfs.put(&path(IGNORE_FILE), b"*.{key,pem}\n*.{a,b}\n");
    let mut index = Index::with_backend(file.clone()).unwrap();
    index.put_meta("ignore rules", b"*.{key,pem}\n").unwrap();
    index.commit().unwrap();
    drop(index);
    let mut peer = Peer::new(0);
    (peer.vfs, peer.index) = (vfs, file);
    for _ in 0..2 {
        peer.restart();
        assert_sends(&mut peer, &["x.a"], &["x.key", "x.pem", "x.{a,b}"]);
    }
}

#[test]
fn the_ignore_files_of_an_outer_folder_apply_inside_too() {
    let mut peer = with_files(&[(IGNORE_FILE, b"own\n!b.raw")]);
    let outer = |near: &[u8]| {
        let top = b"*.raw\n/photos/2026/drafts/\n/other\n".to_vec();
        vec![(path("photos/2026"), top), (path("2026"), near.to_vec())]
    };
    peer.folder().unwrap().set_outer_rules(outer(b"!a.raw"));
    assert_sends(&mut peer, &["a.raw", "other"], &["own", "b.raw", "drafts/x"]);
    peer.folder().unwrap().set_outer_rules(outer(b"\xfc"));
    assert_sends(&mut peer, &[], &["new"]);
    assert!(notice(&mut peer).contains("../.cosyncignore"));
    peer.folder().unwrap().set_outer_rules(Vec::new());
    assert_sends(&mut peer, &["new"], &["own", "b.raw"]);
    peer.folder().unwrap().release_private(&path("b.raw"));
    assert_sends(&mut peer, &["b.raw"], &["own"]);
}

pub(super) fn private(peer: &mut Peer) -> Vec<String> {
    peer.scan().unwrap();
    peer.folder().unwrap().private_paths().map(RelPath::to_string).collect()
}

#[test]
fn files_stay_private_after_their_ignore_file_is_gone_until_they_are_gone_or_wanted() {
    let rules = path("a/.cosyncignore");
    let mut peer = with_files(&[("a/.cosyncignore", b"/*.env\ncache/")]);
    let names = ["a/1.env", "a/2.env", "a/3.env", "a/sub/cache/x"];
    assert_sends(&mut peer, &[], &names);
    peer.vfs.remove_all(&rules);
    peer.restart();
    assert_eq!(private(&mut peer), ["a/1.env", "a/2.env", "a/3.env", "a/sub/cache"]);
    peer.index = MemIndexFile::new();
    peer.restart();
    assert_sends(&mut peer, &["a/new.env"], &names);

    peer.vfs.remove_all(&path("a/2.env"));
    peer.vfs.put(&rules, b"!1.env");
    (0..3).for_each(|_| _ = peer.scan());
    assert_sends(&mut peer, &names[..2], &names[2..]);
}

#[test]
fn only_an_edit_on_this_device_releases_a_file() {
    let mut a = with_files(&[(IGNORE_FILE, b"*.env\nother")]);
    let mut b = Peer::new(1);
    sync(&mut a, &mut b);
    assert_eq!(private(&mut b), [""; 0]);
    assert_sends(&mut a, &[], &["a.env"]);
    // No scan has seen this one before its pattern goes.
    b.vfs.put(&path("b.env"), b"data");
    a.vfs.put(&path(IGNORE_FILE), b"other");
    assert_sends(&mut a, &["a.env"], &[]);
    sync(&mut a, &mut b);
    b.restart();
    (0..9).for_each(|_| b.tick());
    assert_eq!(private(&mut b), ["b.env"]);
}

#[test]
fn an_ignore_file_that_is_empty_during_a_save_releases_nothing() {
    let mut peer = with_files(&[(IGNORE_FILE, b".env")]);
    assert_sends(&mut peer, &[], &[".env"]);
    peer.vfs.put(&path(IGNORE_FILE), b"");
    assert!(changes(&mut peer, Scope::All).iter().all(|change| is_ignore_file(&change.path)));
    peer.vfs.put(&path(IGNORE_FILE), b".env\nmore");
    assert_sends(&mut peer, &[], &[".env"]);
    assert_eq!(private(&mut peer), [""; 0]);
}

#[test]
fn a_file_that_got_a_new_inode_stays_private_in_its_renamed_directory() {
    let mut peer = with_files(&[(IGNORE_FILE, b"/app/.env")]);
    assert_sends(&mut peer, &["app/main"], &["app/.env"]);
    peer.vfs.remove_all(&path("app/.env"));
    peer.vfs.put(&path("app/.env"), b"saved again");
    peer.vfs.rename(&path("app"), &path("web"), Rename::NoReplace).unwrap();
    assert_eq!(private(&mut peer), ["web/.env"]);
}

#[test]
fn a_rename_releases_nothing_but_a_finished_download() {
    let mut peer = with_files(&[(IGNORE_FILE, b"/office/private/\n*.part")]);
    assert_sends(&mut peer, &[], &["office/private/diary", "film.part"]);
    for (from, to) in [("office", "job"), ("film.part", "film")] {
        peer.vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
    }
    peer.restart();
    assert_sends(&mut peer, &["film"], &["job/private/diary"]);
    assert_eq!(private(&mut peer), ["job/private"]);
}

#[test]
fn a_reported_rename_releases_nothing_but_a_draft() {
    let mut peer = with_files(&[(IGNORE_FILE, b".*\n!.cosyncignore\ntmp/")]);
    assert_sends(&mut peer, &[], &[".env", "tmp/diary", "tmp/album/photo"]);
    (0..3).for_each(|_| peer.tick());
    peer.vfs.remove_all(&path(".env"));
    [".env", ".copy.x7Qa", "tmp/mail"].iter().for_each(|name| assert!(peer.vfs.put(&path(name), b"new")));
    let renames = [
        (".env", "aside"),
        ("aside", "env"),
        ("tmp/diary", "diary"),
        ("tmp/album", "album"),
        (".copy.x7Qa", "copy"),
        ("tmp/mail", "mail"),
    ];
    for (from, to) in renames {
        peer.vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
    }
    let Folder { rules, vfs, index, .. } = peer.folder().unwrap();
    renames.iter().for_each(|(from, to)| rules.note_rename(vfs, index, path(from), path(to)));
    assert_eq!(private(&mut peer), ["album", "diary", "env"]);
    assert_sends(&mut peer, &["copy", "mail"], &["env", "diary", "album/photo"]);
}

#[test]
fn an_old_ignored_file_is_no_save_of_the_one_whose_name_it_contains() {
    let mut peer = with_files(&[(IGNORE_FILE, b"*.local\n.film.*")]);
    assert_sends(&mut peer, &[".env", "film"], &[]);
    let renames = [(".env.local", ".env"), (".film.x7Qa3b", "film")];
    renames.iter().for_each(|(name, _)| assert!(peer.vfs.put(&path(name), b"other bytes")));
    assert_eq!(private(&mut peer), [""; 0]);
    (0..3).for_each(|_| peer.tick());
    for (from, to) in renames {
        peer.vfs.rename(&path(from), &path(to), Rename::Exchange).unwrap();
        peer.vfs.remove_file(&path(from)).unwrap();
        let Folder { rules, vfs, index, .. } = peer.folder().unwrap();
        rules.note_rename(vfs, index, path(from), path(to));
    }
    assert_eq!(private(&mut peer), [".env"]);
}

/// Returns a peer that ignores `.env` and `diary/`, and whose last scan was a while ago.
fn stopped_peer() -> Peer {
    let vfs = MemVfs::with_traits(Traits::LINUX);
    vfs.put(&path(IGNORE_FILE), b".env\ndiary/");
    let mut peer = Peer::on(0, vfs);
    assert_sends(&mut peer, &["work/plan", "note"], &[".env", "diary/2026/may", "diary/june", "diary/july"]);
    peer.restart();
    (0..3).for_each(|_| peer.tick());
    peer
}

pub(super) fn rename_all(peer: &Peer, renames: &[(&str, &str)]) {
    for (from, to) in renames {
        peer.vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
    }
}

#[test]
fn what_leaves_an_ignored_directory_unreported_stays_private() {
    let mut peer = stopped_peer();
    peer.vfs.put(&path("diary/august"), b"written meanwhile");
    (0..3).for_each(|_| peer.tick());
    rename_all(&peer, &[("diary/2026", "2026"), ("diary/june", "june"), ("diary/july", "july")]);
    rename_all(&peer, &[("diary/august", "august"), ("work", "job"), ("note", "memo")]);
    peer.vfs.put(&path("july"), b"edited after the rename");
    peer.tick();
    peer.vfs.put(&path("draft"), b"saved by a rename");
    rename_all(&peer, &[("draft", "saved")]);
    peer.vfs.put(&path("new"), b"new");
    assert_eq!(private(&mut peer), ["2026", "august", "july", "june"]);
    assert_sends(&mut peer, &["job/plan", "memo", "saved", "new"], &["2026/may"]);
}

#[test]
fn a_new_directory_that_leaves_an_ignored_one_unreported_stays_private() {
    let mut peer = stopped_peer();
    peer.vfs.put(&path("diary/tax/return"), b"written meanwhile");
    (0..3).for_each(|_| peer.tick());
    rename_all(&peer, &[("diary/tax", "tax")]);
    peer.vfs.put(&path("new/file"), b"new");
    assert_eq!(private(&mut peer), ["tax"]);
}

#[test]
fn a_file_that_was_synced_before_it_was_ignored_stays_private_when_it_leaves_unreported() {
    let mut peer = stopped_peer();
    peer.vfs.put(&path(IGNORE_FILE), b".env\ndiary/\nwork/");
    peer.scan().expect("no fuse");
    peer.vfs.put(&path("work/plan"), b"for nobody else");
    peer.tick();
    peer.scan().expect("no fuse");
    peer.restart();
    (0..3).for_each(|_| peer.tick());
    rename_all(&peer, &[("work/plan", "plan")]);
    assert_eq!(private(&mut peer), ["plan"]);
}

#[test]
fn without_times_of_creation_an_edit_after_an_unreported_rename_releases_nothing() {
    for (from, to) in [(".env", "env"), ("diary/june", "june")] {
        let vfs = MemVfs::new();
        vfs.put(&path(IGNORE_FILE), b".env\ndiary/");
        let mut peer = Peer::on(0, vfs);
        assert_sends(&mut peer, &["note"], &[".env", "diary/june"]);
        peer.restart();
        (0..3).for_each(|_| peer.tick());
        rename_all(&peer, &[(from, to), ("note", "memo")]);
        peer.tick();
        peer.vfs.put(&path(to), b"edited after the rename");
        assert_eq!(private(&mut peer), [to]);
    }
}

#[test]
fn without_times_of_creation_a_new_file_is_sent_unless_it_may_have_left_an_ignored_directory() {
    let vfs = MemVfs::new();
    vfs.put(&path(IGNORE_FILE), b".env\ndiary/");
    let mut peer = Peer::on(0, vfs);
    assert_sends(&mut peer, &["note"], &[".env", "diary/june"]);
    peer.restart();
    (0..3).for_each(|_| peer.tick());
    peer.vfs.put(&path("a/diary/july"), b"in a new ignored directory");
    peer.vfs.put(&path("b/new"), b"new");
    peer.vfs.remove_all(&path(".env"));
    assert_eq!(private(&mut peer), [""; 0]);
}

#[test]
fn a_directory_that_was_synced_before_it_was_ignored_stays_private_when_it_leaves_unreported() {
    let mut peer = Peer::on(0, MemVfs::new());
    assert_sends(&mut peer, &["work/plan"], &[]);
    peer.vfs.put(&path(IGNORE_FILE), b"work/");
    peer.scan().expect("no fuse");
    peer.vfs.put(&path("work/secret"), b"for nobody else");
    peer.tick();
    peer.scan().expect("no fuse");
    peer.restart();
    (0..3).for_each(|_| peer.tick());
    rename_all(&peer, &[("work", "job")]);
    assert_eq!(private(&mut peer), ["job"]);
}

#[test]
fn without_times_of_creation_a_save_before_an_unreported_rename_releases_nothing() {
    let vfs = MemVfs::new();
    vfs.put(&path(IGNORE_FILE), b".env");
    let mut peer = Peer::on(0, vfs);
    assert_sends(&mut peer, &["note"], &[".env"]);
    peer.restart();
    (0..3).for_each(|_| peer.tick());
    peer.vfs.put(&path("draft"), b"a new inode");
    peer.vfs.remove_all(&path(".env"));
    rename_all(&peer, &[("draft", ".env"), (".env", "env")]);
    assert_eq!(private(&mut peer), ["env"]);
}

#[test]
fn without_times_of_creation_a_synced_directory_is_known_after_a_new_entry_and_a_rename() {
    let vfs = MemVfs::new();
    vfs.put(&path(IGNORE_FILE), b"diary/");
    let mut peer = Peer::on(0, vfs);
    assert_sends(&mut peer, &["work/plan"], &["work/diary/june"]);
    peer.restart();
    peer.tick();
    peer.vfs.put(&path("work/diary/july"), b"new");
    peer.vfs.make_dir(&path("work/empty")).unwrap();
    (0..3).for_each(|_| peer.tick());
    rename_all(&peer, &[("work", "job")]);
    assert_eq!(private(&mut peer), [""; 0]);
}

/// Passes on the renames that a watcher has reported.
fn report(peer: &mut Peer, names: &[(&str, Option<&str>)], (is_whole, as_of_ns): (bool, i64)) {
    let names = Vec::from_iter(names.iter().map(|(from, to)| (path(from), to.map(path))));
    let Folder { rules, vfs, index, .. } = peer.folder().unwrap();
    rules.untraced.is_watched = true;
    rules.note_renames(vfs, index, Renames { names, is_whole, as_of_ns, ..Renames::default() });
}

#[test]
fn times_decide_only_where_a_watcher_may_have_missed_a_rename() {
    let (exit, old_name) = ([("diary/june", None)], [("note", None)]);
    let (all, with_gap, late) = ((true, i64::MAX), (false, i64::MAX), (true, 0));
    for (names, reach, expected) in
        [(&old_name, all, 0), (&old_name, with_gap, 1), (&old_name, late, 1), (&exit, all, 1)]
    {
        let mut peer = stopped_peer();
        peer.vfs.put(&path(".cosync/outside"), b"old");
        (0..3).for_each(|_| peer.tick());
        peer.scan().expect("no fuse");
        peer.tick();
        peer.vfs.remove_all(&path("diary/june"));
        rename_all(&peer, &[(".cosync/outside", "inside")]);
        report(&mut peer, names, reach);
        assert_eq!(private(&mut peer).len(), expected, "{names:?} {reach:?}");
    }
}

#[test]
fn an_ignored_file_stays_private_if_a_scan_comes_between_two_of_its_moves() {
    let mut peer = stopped_peer();
    peer.scan().expect("no fuse");
    peer.tick();
    rename_all(&peer, &[("diary/june", ".cosync/outside")]);
    report(&mut peer, &[("diary/june", None)], (true, i64::MAX));
    peer.tick();
    peer.scan().expect("no fuse");
    rename_all(&peer, &[(".cosync/outside", "june")]);
    assert_eq!(private(&mut peer), ["june"]);
}

#[test]
fn an_ignored_file_stays_private_if_the_rename_of_its_new_directory_is_reported_after_a_scan() {
    let vfs = MemVfs::new();
    vfs.put(&path(IGNORE_FILE), b"diary/");
    let mut peer = Peer::on(0, vfs);
    assert_sends(&mut peer, &["note", "work/plan"], &["diary/june"]);
    rename_all(&peer, &[("diary/june", "work/june"), ("work", "job")]);
    peer.vfs.put(&path("job/june"), b"an edit hides the time of the rename");
    report(&mut peer, &[("diary/june", Some("work/june"))], (true, i64::MAX));
    peer.tick();
    let now_ms = peer.now_ms;
    peer.folder().unwrap().scan(Scope::Paths([path("note")].into()), now_ms, &mut drop).expect("a disk");
    report(&mut peer, &[("work", Some("job"))], (true, i64::MAX));
    assert_eq!(private(&mut peer), ["job/june"]);
}

#[test]
fn an_ignored_file_that_is_saved_and_renamed_unreported_stays_private() {
    for (is_edited, is_name_reused) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut peer = stopped_peer();
        peer.vfs.remove_all(&path(".env"));
        peer.vfs.put(&path(".env"), b"a new inode");
        rename_all(&peer, &[(".env", "env")]);
        if is_name_reused {
            peer.vfs.put(&path(".env"), b"another");
        }
        if is_edited {
            peer.tick();
            peer.vfs.put(&path("env"), b"edited after the rename");
        }
        peer.vfs.put(&path("new"), b"new");
        assert_eq!(private(&mut peer), ["env"], "{is_edited} {is_name_reused}");
    }
}

#[test]
fn a_file_that_leaves_an_ignored_directory_right_after_a_save_stays_private() {
    for is_reported in [true, false] {
        let mut peer = stopped_peer();
        peer.vfs.remove_all(&path("diary/june"));
        peer.vfs.put(&path("diary/june"), b"a new inode");
        rename_all(&peer, &[("diary/june", "june")]);
        if is_reported {
            let Folder { rules, vfs, index, .. } = peer.folder().unwrap();
            rules.note_rename(vfs, index, path("diary/june"), path("june"));
            peer.vfs.put(&path("june"), b"edited after the rename");
        }
        assert_eq!(private(&mut peer), ["june"], "{is_reported}");
    }
}

#[test]
fn a_file_that_is_saved_moved_out_and_edited_unreported_stays_private() {
    let mut peer = stopped_peer();
    let pause = |peer: &mut Peer| (0..3).for_each(|_| peer.tick());
    peer.vfs.put(&path("diary/august"), b"written meanwhile");
    pause(&mut peer);
    rename_all(&peer, &[("diary/august", "august")]);
    peer.vfs.put(&path("notes/new"), b"new");
    pause(&mut peer);
    ["august", "notes/new", "diary/september"]
        .iter()
        .for_each(|name| _ = peer.vfs.put(&path(name), b"edited"));
    assert_eq!(private(&mut peer), ["august"]);
    assert_sends(&mut peer, &["notes/new"], &[]);
}

#[test]
fn a_file_from_outside_is_sent_if_nothing_ignored_has_changed_since_the_last_scan() {
    let mut peer = stopped_peer();
    peer.vfs.put(&path(".cosync/outside"), b"old");
    peer.vfs.remove_all(&path(".env"));
    peer.vfs.remove_all(&path("diary/june"));
    peer.scan().expect("no fuse");
    peer.restart();
    (0..3).for_each(|_| peer.tick());
    rename_all(&peer, &[(".cosync/outside", "inside")]);
    assert_eq!(private(&mut peer), [""; 0]);
}

#[test]
fn an_ignored_path_stays_private_in_the_place_of_a_synced_one() {
    for [dir, file] in [["diary", ".env"], ["diary/2026", "diary/june"]] {
        let mut peer = stopped_peer();
        ["work", "note"].iter().for_each(|name| peer.vfs.remove_all(&path(name)));
        rename_all(&peer, &[(dir, "work"), (file, "note")]);
        assert_eq!(private(&mut peer), ["note", "work"], "{dir}");
    }
}

#[test]
fn the_private_directory_of_any_shared_folder_is_reserved_in_any_case_of_its_letters() {
    let names = [".cosync", ".COSYNC/tmp/x", "copy/.Cosync/kept", ".cosyncignore", "a/cosync"];
    assert_eq!(names.map(|name| is_reserved(&path(name))), [true, true, true, false, false]);
}

#[test]
fn a_new_folder_leaves_out_what_syncthing_left_out() {
    let cases: [(&str, &[&str], &[&str]); 8] = [
        ("// a\n  b  \n#c\n/d\ne/f", &["a", "x/d"], &["b", "x/b/y", "#c", "d", "x/e/f"]),
        ("!keep.log\n*.log\n!late.log", &["keep.log"], &["late.log"]),
        ("(?d)(?i)Top\n(?i)[x]\u{e4}", &["tops"], &["TOP", "d/top", "X\u{c4}"]),
        ("*.{key,pem}\na**z\n\\{x\\}", &["key", "a/y", "x"], &["b.pem", "abz", "ab/c/dz", "{x}"]),
        ("!/a/b\n*", &["a/b/c"], &["a/c", "b"]),
        ("!*.jpg\n*", &["new/x.jpg"], &["new/x.txt"]),
        ("!wanted\nbig", &["big/sub/wanted"], &["big/sub/other", "big/other"]),
        ("#escape=|\n#include more/rules\nd/\n|*", &["d", "x"], &["included", "e/d/f", "*"]),
    ];
    for (rules, synced, left_out) in cases {
        let files = [(".stignore", rules.as_bytes()), ("more/rules", b"/included"), ("big/sub/wanted", b"")];
        assert_sends(&mut with_files(&files), synced, &[left_out, &[".stignore"]].concat());
    }
}

#[test]
fn a_folder_with_an_unusable_stignore_does_not_open() {
    for (rules, cause) in [("#include gone", "gone: "), ("a\n{b", "line 2"), ("#include ../x", "outside")] {
        let (vfs, index) = (MemVfs::new(), MemIndexFile::new());
        vfs.put(&path(".stignore"), rules.as_bytes());
        assert!(take_over_stignore(&vfs).unwrap_err().to_string().contains(cause), "{rules}");
        for _ in 0..2 {
            let opened = Folder::open(vfs.clone(), Index::with_backend(index.clone()).unwrap(), options());
            assert_eq!(opened.err(), Some(FolderError::Stignore));
        }
    }
}

#[test]
fn a_lost_or_restored_index_releases_no_ignored_file() {
    for is_restored in [true, false] {
        let mut peer = Peer::on(0, MemVfs::with_traits(Traits::LINUX));
        assert_sends(&mut peer, &["app/main", "note", "work/plan"], &[]);
        let backup = if is_restored { peer.index.copy() } else { MemIndexFile::new() };
        (0..10).for_each(|_| peer.tick());
        peer.vfs.put(&path(IGNORE_FILE), b".env\ndiary/\nold/\n/work/key");
        peer.vfs.put(&path("app/.cosyncignore"), b"token");
        peer.scan().expect("no fuse");
        (0..10).for_each(|_| peer.tick());
        assert_sends(&mut peer, &["plan"], &[".env", "diary/june", "old/letter", "work/key", "app/token"]);
        (0..3).for_each(|_| peer.tick());
        rename_all(&peer, &[(".env", "env"), ("diary/june", "june"), ("old", "letters"), ("work", "job")]);
        peer.vfs.remove_all(&path("app/.cosyncignore"));
        peer.vfs.put(&path("new"), b"written in one go");
        peer.index = backup;
        peer.restart();
        // An empty index does not know that the directories were synced.
        let [app, job] = if is_restored { ["app/token", "job/key"] } else { ["app", "job"] };
        assert_eq!(private(&mut peer), [app, "env", job, "june", "letters"]);
    }
}

#[test]
fn a_copy_of_the_folder_releases_no_file_that_was_renamed_meanwhile() {
    let mut peer = stopped_peer();
    rename_all(&peer, &[(".env", "env"), ("diary/june", "june")]);
    peer.vfs.put(&path("note"), b"edited");
    peer.vfs.renumber(1000);
    peer.restart();
    assert_eq!(private(&mut peer), ["env", "june"]);
}
