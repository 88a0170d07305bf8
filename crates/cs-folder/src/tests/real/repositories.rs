//! Ignore rules and the default list in repositories that git has made.

use super::*;

/// Returns a folder with these rules, and a repository `p` with one commit.
fn with_repository(rules: &str, options: &str) -> Real {
    let real = Real::new();
    fs::write(real.root().join(IGNORE_FILE), rules).expect("a disk");
    real.sh("git config --global user.name u; git config --global user.email u@example.org
             git config --global maintenance.auto false; git config --global protocol.file.allow always");
    real.sh(&format!("git init -q -b main {options} p; cd p; echo 1 >f; git add f; git commit -qm one"));
    real
}

/// Returns the files below a directory.
fn files(real: &Real, dir: &str) -> String {
    real.sh(&format!("find {dir} -type f | sort"))
}

/// Sends the ignore file, and then everything else.
fn joined(a: &mut Real) -> Real {
    let (mut b, changes) = (Real::new(), a.scan());
    let (rules, others): (Vec<_>, Vec<_>) = changes.into_iter().partition(|it| is_ignore_file(&it.path));
    b.take(&rules, a);
    b.take(&others, a);
    b
}

const CUTTING: &str = "release/\nlogs/\nconfig\nindex\n*.pack\n*.env\n";

#[test]
fn no_rule_applies_inside_a_git_directory() {
    if lacks("git --version") {
        return;
    }
    let mut a = with_repository(CUTTING, "");
    a.sh("cd p; git gc -q; git checkout -qb release/1.0; mkdir release; echo 1 >release/out");
    let mut b = joined(&mut a);
    assert_eq!(files(&b, "p"), files(&a, "p").replace("\np/release/out", ""));
    assert_eq!(b.sh("git -C p fsck; git -C p log --format=%s%d"), "one (HEAD -> release/1.0, main)");
    a.sh("cd p; git checkout -q main; git branch -qD release/1.0");
    b.take(&a.scan(), &mut a);
    assert_eq!(b.sh("git -C p branch"), "* main");
}

#[test]
fn a_rule_for_all_of_a_git_directory_leaves_out_all_of_it() {
    if lacks("git --version") {
        return;
    }
    for rules in [".git\n", "**/.git/*\n*.git/\n!config", "**/*.git/**\n", "*\n!*/\n!f\n"] {
        let mut a = with_repository(&format!("{rules}\nb.git/*"), "");
        a.sh("git clone -q --bare p b.git");
        let sent = a.scan();
        let in_git = |it: &&LocalChange| it.path.to_string().contains(".git/");
        assert_eq!(
            (sent.iter().find(in_git), names(&sent).contains(&"p/f".to_owned())),
            (None, true),
            "{rules}"
        );
    }
}

#[test]
fn a_bare_repository_is_sent_written_and_deleted_whole() {
    if lacks("git --version") {
        return;
    }
    let mut a = with_repository(&format!("{CUTTING}/p\n"), "");
    a.sh("git init -q --bare b.git; git -C p push -q ../b.git main:release/1.0; echo 1 >b.git/a.env
          mkdir -p site.git/logs; echo 1 >site.git/logs/private");
    let b = joined(&mut a);
    assert_eq!(files(&b, "*.git"), files(&a, "b.git").replace("b.git/a.env\n", ""));
    assert_eq!(a.scan(), []);
    drop(a.folder);
    a.folder = open(a.dir.path()).expect("the same folder");
    a.sh("rm -r b.git");
    assert!(names(&a.scan()).contains(&"b.git/refs/heads/release/1.0".to_owned()));
}

#[test]
fn a_new_bare_repository_gets_its_refs_before_its_head() {
    let b = Real::new();
    b.sh("echo release >.cosyncignore");
    let folder = Folder::open(DirVfs::open(b.root()).unwrap(), Index::in_memory().unwrap(), options());
    let mut worker = Worker::new(folder.expect("a folder"), &mut drop);
    let empty = Content::File { size: 0, exec: false, mtime_ns: 0, chunks: ChunkList::Inline(Vec::new()) };
    let updates = ["b.git/refs/release", "b.git/HEAD"].map(|name| (path(name), empty.clone(), vec![]));
    let place = Command::Place { ticket: 2, root: path("b.git"), terms: Terms::default() };
    for command in [Command::stage(1, path("b.git"), updates.into()), place] {
        worker.command(command);
        while worker.step(unix_ms(), &mut drop) {}
    }
    assert_eq!(files(&b, "b.git"), "b.git/HEAD\nb.git/refs/release");
}

#[test]
fn a_part_of_a_repository_that_an_older_version_ignored_is_not_deleted_by_the_upgrade() {
    let mut a = Real::new();
    a.sh("mkdir -p .git/objects; echo 1 >.git/objects/a.pack");
    Real::new().take(&a.scan(), &mut a);
    a.sh("echo '*.pack' >.cosync/ignore");
    a.scan();
    a.folder.index.take_meta("git directories are whole").and_then(|_| a.folder.index.commit()).unwrap();
    drop(a.folder);
    fs::remove_file(a.dir.path().join("shared/.git/objects/a.pack")).expect("a disk");
    a.folder = open(a.dir.path()).expect("the same folder");
    assert_eq!((a.scan(), a.folder.take_lost().collect()), (vec![], vec![path(".git/objects/a.pack")]));
}

/// Returns the paths that a scan of one path reports.
fn scan_of(real: &mut Real, at: &str) -> Vec<String> {
    let (scope, mut changes) = (Scope::Paths([path(at)].into()), Vec::new());
    real.folder.scan(scope, unix_ms(), &mut |it| changes.push(it)).expect("a disk");
    names(&changes)
}

#[test]
fn tracked_files_beat_the_default_list_in_each_format_of_the_index() {
    if lacks("git --version") {
        return;
    }
    let formats = [
        ("", "true"),
        ("", "git update-index --skip-worktree f"),
        ("", "git update-index --index-version 4"),
        ("--object-format=sha256", "git update-index --index-version 4"),
        (
            "--object-format=sha256",
            "git config splitIndex.maxPercentChange 100; git update-index --split-index",
        ),
    ];
    for (options, format) in formats {
        let mut a = with_repository("", options);
        // Removing a long path from the one before it takes a number of two bytes.
        let long = "d".repeat(200);
        a.sh(&format!(
            "cd p; mkdir -p .sync/deep {long}; touch .sync/deep/jobs.yml {long}/a~ header.part f-shm; git add .; {format}
             echo 1 >f-shm; touch late.part; git add .; git commit -qm two; touch .sync/state other~"
        ));
        let b = joined(&mut a);
        assert_eq!(b.sh("git -C p status -s"), "", "{options} {format}");
    }
}

#[test]
fn tracked_files_of_submodules_and_worktrees_beat_the_default_list() {
    if lacks("git --version") {
        return;
    }
    let mut a = with_repository("", "");
    a.sh("cd p; touch a.part; git add .; git commit -qm two; git clone -q . ../../lib; git worktree add -q ../w
          git submodule -q add $HOME/lib .sync; git commit -qm three");
    let b = joined(&mut a);
    assert_eq!((files(&b, "p w"), b.sh("git -C p status -s")), (files(&a, "p w"), String::new()));
}

#[test]
fn a_listed_file_is_sent_as_soon_as_git_tracks_it() {
    if lacks("git --version") {
        return;
    }
    let mut a = with_repository("", "");
    a.sh("git -C p worktree add -q ../w; mkdir q; touch -d 2020-01-01 p/a.part w/a.part q/a.part");
    joined(&mut a);
    for (top, changed) in [("p", "p/.git/index"), ("w", "p/.git/worktrees/w/index"), ("q", "q/.git")] {
        a.sh(&format!("cd {top}; test -e .git || git init -q; git add a.part"));
        assert!(scan_of(&mut a, changed).contains(&format!("{top}/a.part")), "{top}");
    }
    assert_eq!(a.problems(), []);
}

#[test]
fn a_listed_file_stays_private_if_another_device_makes_git_track_it() {
    if lacks("git --version") {
        return;
    }
    let mut a = with_repository("", "");
    let mut b = joined(&mut a);
    b.sh("echo secret >p/.env~");
    b.scan();
    a.sh("cd p; touch .env~; git add -f .env~; rm .env~");
    let changes = a.scan();
    b.take(&changes, &mut a);
    assert_eq!(b.sh("git -C p ls-files"), ".env~\nf");
    assert!(b.scan().iter().all(|it| it.path.name() != b".env~"));
}

#[test]
fn a_branch_may_have_a_name_of_the_default_list() {
    if lacks("git --version") {
        return;
    }
    let mut a = with_repository("", "");
    a.sh("cd p; for name in a.part main-shm Thumbs.db '#recycle/a'; do git branch $name; done");
    let whole = files(&a, "p");
    a.sh("cd p/.git; mkdir refs/@eaDir; touch refs/@eaDir/a refs/.DS_Store index.lock config~");
    assert_eq!(files(&joined(&mut a), "p"), whole);
}
