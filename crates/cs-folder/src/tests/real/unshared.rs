//! Files that the default list keeps out.

use super::*;

const VIEWS: &str =
    "mkdir -p d/@eaDir/a.jpg; cd d; touch .DS_Store Thumbs.db desktop.ini @eaDir/a.jpg/thumb.jpg
                     printf '\\0\\5\\26\\7' >._a.jpg";

#[test]
fn the_own_files_of_file_managers_and_disks_are_neither_sent_nor_named() {
    let mut a = Real::new();
    a.sh(&format!("mkdir '#recycle' .fseventsd 'System Volume Information'; touch a~ .nfs0001; {VIEWS}"));
    a.sh("find . -name .cosync -prune -o -exec touch -t 202001010000 {} +");
    assert_eq!((names(&a.scan()), a.problems()), (vec!["d".to_owned()], vec![]));
}

#[test]
fn a_deleted_directory_takes_only_its_descriptions_with_it() {
    for (own, is_removed) in [("", true), ("._notes", false), ("a.part", false)] {
        let (mut a, mut b) = (Real::new(), Real::new());
        a.sh("mkdir d; touch d/a.jpg");
        b.take(&a.scan(), &mut a);
        let all = b.sh(&format!("{VIEWS}; touch ./{own}; cd ..; find d ! -path d/a.jpg | sort"));
        a.sh("rm -r d");
        b.take(&a.scan(), &mut a);
        assert_eq!(b.sh("find d | sort"), if is_removed { "" } else { &all });
    }
}

/// The exception stands for a version whose list lacks the file.
#[test]
fn a_description_that_an_older_version_synced_is_not_deleted() {
    let (mut a, mut b) = (Real::new(), Real::new());
    a.sh("printf '/.cosyncignore\\n!.DS_Store' >.cosyncignore; touch .DS_Store");
    b.take(&a.scan(), &mut a);
    a.sh("rm .cosyncignore");
    assert_eq!((a.scan(), b.scan()), (vec![], vec![]));
    a.sh("echo 1 >.DS_Store");
    b.take(&a.scan(), &mut a);
    assert_eq!(b.sh("cat .DS_Store"), "1");
}

#[test]
fn a_temporary_file_is_named_when_it_stays_unchanged() {
    let (a, file) = (Real::new(), path("bracket.part"));
    a.sh("echo solid >bracket.part");
    let changed_ms = a.folder.vfs().stat(&file).expect("it is there").mtime_ns as u64 / 1_000_000;
    let (root, mut worker) = (a.root(), Worker::new(a.folder, &mut drop));
    let problems_at = |worker: &mut Worker<DirVfs>, now| {
        worker.look_again(now);
        while worker.step(now, &mut |event| assert!(!matches!(event, Event::Changed { .. }))) {}
        worker.folder().problems().map(|(path, why)| (path.clone(), why)).collect::<Vec<_>>()
    };
    worker.command(Command::Scan { scope: None });
    assert_eq!(problems_at(&mut worker, changed_ms), []);
    let due_ms = worker.rests_until().expect("a check is planned");
    assert_eq!(problems_at(&mut worker, due_ms), [(file.clone(), Why::TemporaryName)]);
    assert!(worker.rests_until().is_none() && Why::TemporaryName.may_hide_content());
    fs::write(root.join(ignore::LOCAL_IGNORE_FILE), "bracket.part").expect("a disk");
    worker.command(Command::Scan { scope: Some(file) });
    assert_eq!(problems_at(&mut worker, due_ms), []);
}

#[test]
fn a_file_that_is_renamed_to_a_temporary_name_stays_on_the_other_device() {
    let (mut a, mut b) = (Real::new(), Real::new());
    a.sh("mkdir d; echo solid >d/bracket; echo 1 >saved; echo 2 >open; touch -t 202001010000 d/bracket");
    b.take(&a.scan(), &mut a);
    a.sh("mv d/bracket d/bracket.part; mv saved '~WRL1.tmp'; echo 3 >saved; mv open .nfs0001; touch other.part");
    b.take(&a.scan(), &mut a);
    assert_eq!((&*b.sh("ls -A . d | xargs"), a.problems()), (".: .cosync d saved d: bracket.part", vec![]));
    a.sh("mv d e");
    b.take(&a.scan(), &mut a);
    assert_eq!(b.sh("cat e/bracket.part"), "solid");
}

#[test]
fn listed_files_that_an_older_version_synced_follow_a_rename_of_their_directory() {
    let (mut a, mut b) = (Real::new(), Real::new());
    a.sh("printf '/.cosyncignore\\n!._*\\n!@eaDir' >.cosyncignore; mkdir -p d/@eaDir/x; touch d/._a d/@eaDir/y d/@eaDir/x/z");
    b.take(&a.scan(), &mut a);
    a.sh("rm .cosyncignore; touch d/._new d/@eaDir/new; mv d e");
    b.take(&a.scan(), &mut a);
    assert_eq!(b.sh("find [de] -type f | LC_ALL=C sort | xargs"), "e/._a e/@eaDir/x/z e/@eaDir/y");
}

#[test]
fn what_another_folder_has_ignored_stays_private_here_until_it_is_released() {
    let (mut a, mut b, register) = (Real::new(), Real::new(), tempfile::tempdir().expect("a directory"));
    for (name, real) in [("a", &mut a), ("b", &mut b)] {
        let root = real.root();
        real.folder.register(&register.path().join(name), &root).expect("it has room");
    }
    a.sh("printf '.env\\ndiary/' >.cosyncignore; mkdir -p d/diary; echo 1 >d/.env; echo 2 >d/diary/day; echo 3 >d/open");
    a.scan();
    b.sh(&format!("mv '{}/d' e", a.root().display()));
    let scan_later = |real: &mut Real| {
        let mut changes = Vec::new();
        real.folder.scan(Scope::All, unix_ms() + 5_000, &mut |it| changes.push(it)).expect("it is there");
        for LocalChange { path, content, .. } in &changes {
            real.folder.confirm(path, content, &[Version::from_bytes([1; 32])]).expect("an index");
        }
        names(&changes)
    };
    assert_eq!(scan_later(&mut b), ["e", "e/open"]);
    b.folder.release_private(&path("e/.env"));
    assert_eq!(scan_later(&mut b), ["e/.env"]);
    b.sh("echo more >>e/.env");
    assert_eq!(scan_later(&mut b), ["e/.env"]);
    assert_eq!(Vec::from_iter(b.folder.private_paths()), [&path("e/diary")]);
}
