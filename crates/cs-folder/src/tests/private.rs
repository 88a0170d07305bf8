//! What belongs to an ignored file stays here with it, and only a user's own edit releases it.

use data_encoding::HEXLOWER;
use sha1::{Digest, Sha1};

use super::harness::*;
use super::ignoring::{assert_sends, private, rename_all, with_files};
use crate::disk::watch::Renames;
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
