//! Merges of refs that git has written, and must read again. A migration to reftables needs git 2.46.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use cs_merge::git::{Combined, Files, Repository, Sides, holds_refs, locate};
use proptest::prelude::*;
use tempfile::TempDir;

const FORMATS: [&str; 3] =
    ["--ref-format=files", "--ref-format=reftable", "--ref-format=reftable --object-format=sha256"];

/// Whether a git with reftables is installed. If not, says that a test is skipped.
fn has_git() -> bool {
    let help = Command::new("git").args(["refs", "-h"]).output();
    let has_git = help.is_ok_and(|it| String::from_utf8_lossy(&it.stdout).contains("ref-format"));
    if !has_git {
        let _ = writeln!(std::io::stdout(), "\nskipped: needs git 2.46");
    }
    has_git
}

/// Runs commands of a shell in a directory, and returns their output.
#[track_caller]
fn sh(dir: &Path, script: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(dir).env("GIT_CONFIG_GLOBAL", "/dev/null");
    for role in ["AUTHOR", "COMMITTER"] {
        command.env(format!("GIT_{role}_NAME"), "u").env(format!("GIT_{role}_EMAIL"), "u@example.org");
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the files with refs and reflogs.
fn files(tree: &Path) -> Files {
    let all = sh(&tree.join(".git"), "find . -type f");
    let paths = all.lines().map(|path| &path[2..]);
    let is_wanted =
        |path: &&str| holds_refs(path.as_bytes()) || locate(path.as_bytes()).1.starts_with(b"logs/");
    paths
        .filter(is_wanted)
        .map(|path| (path.into(), fs::read(tree.join(".git").join(path)).unwrap()))
        .collect()
}

fn refs(tree: &Path) -> BTreeMap<String, String> {
    let lines = sh(tree, "git show-ref --dereference");
    lines
        .lines()
        .map(|line| line.split_once(' ').unwrap())
        .map(|(it, name)| (name.into(), it.into()))
        .collect()
}

/// A repository, and two copies in which scripts have run.
struct Copies(TempDir);

impl Copies {
    fn new(format: &str, scripts: [&str; 2]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let begin = "echo 0 >f; git add f; git commit -qm one; git branch x; git branch y; git tag -am v v";
        sh(
            dir.path(),
            &format!(
                "git init -qb main {format} base; (cd base; {begin}; git pack-refs --all; git branch z)"
            ),
        );
        for (side, script) in scripts.iter().enumerate() {
            let commit = format!("c() {{ git commit-tree -p HEAD -m \"{side} $1\" HEAD^{{tree}}; }}");
            sh(dir.path(), &format!("cp -a base {side}; cd {side}; {commit}; {script}"));
        }
        Self(dir)
    }

    fn tree(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn sides(&self) -> Sides<Repository> {
        let read = |name| Repository::read(files(&self.tree(name))).unwrap();
        Sides::new(vec![read("0"), read("1")], |_, _| read("base"))
    }

    /// Gives the first copy all objects and the merged refs, and has git check and use it.
    fn apply(&self, merged: &Combined) -> PathBuf {
        let (tree, dir) = (self.tree("0"), self.tree("0/.git"));
        sh(
            &tree,
            "cp -rf ../1/.git/objects .git; find .git/refs .git/logs -mindepth 2 -type d -empty -delete || :",
        );
        files(&tree)
            .keys()
            .for_each(|path| fs::remove_file(dir.join(str::from_utf8(path).unwrap())).unwrap());
        sh(&dir, "find refs logs -mindepth 2 -type d -empty -delete || :");
        for (path, bytes) in &merged.files {
            let path = dir.join(str::from_utf8(path).unwrap());
            fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(path, bytes)).unwrap();
        }
        let before = refs(&tree);
        sh(
            &tree,
            "git fsck --strict; git branch later; git pack-refs --all; git branch -qD later; git fsck --strict",
        );
        assert_eq!(refs(&tree), before);
        tree
    }
}

fn step() -> impl Strategy<Value = String> {
    let name =
        || prop::sample::select(vec!["heads/x", "heads/y", "heads/z", "heads/new", "tags/v", "tags/w"]);
    prop_oneof![
        3 => name().prop_map(|name| format!("git update-ref refs/{name} $(c {name})")),
        2 => name().prop_map(|name| format!("git update-ref -d refs/{name}")),
        1 => Just("git pack-refs --all".to_owned()),
        1 => Just("git tag -fam $(c tag) w >/dev/null".to_owned()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn refs_merge_by_name_and_value_whatever_files_hold_them(
        format in prop::sample::select(&FORMATS[..]),
        scripts in [prop::collection::vec(step(), 1..4), prop::collection::vec(step(), 1..4)],
    ) {
        if !has_git() {
            return Ok(());
        }
        let copies = Copies::new(format, [&scripts[0].join(";"), &scripts[1].join(";")]);
        let [base, ours, theirs] = ["base", "0", "1"].map(|name| refs(&copies.tree(name)));
        let (mut expected, mut disputed) = (BTreeMap::new(), Vec::new());
        for name in BTreeSet::from_iter(ours.keys().chain(theirs.keys()).filter(|it| !it.ends_with('}'))) {
            let side = match [&base, &ours, &theirs].map(|refs| refs.get(name)) {
                [base, own, other] if other == base || other == own => &ours,
                [base, own, _] if own == base || own.is_none() => &theirs,
                [_, _, None] => &ours,
                _ => {
                    disputed.push(name.clone().into_bytes());
                    continue;
                }
            };
            let names = [name.clone(), format!("{name}^{{}}")];
            expected.extend(names.into_iter().filter_map(|name| side.get(&name).map(|it| (name, it.clone()))));
        }
        match copies.sides().merge(false) {
            Ok(merged) => prop_assert_eq!((refs(&copies.apply(&merged)), Vec::new()), (expected, disputed)),
            Err(names) => prop_assert_eq!(names, disputed),
        }
    }
}

#[test]
fn a_checkout_comes_from_one_side() {
    let commit = "git commit -q --allow-empty -m two";
    let cases = [
        (format!("git checkout -q x; {commit}; git checkout -q main"), Ok(Some(0))),
        ("git update-ref refs/remotes/origin/main $(c a); git gc -q".to_owned(), Ok(Some(0))),
        ("git checkout -qb topic".to_owned(), Err(vec![Vec::from("HEAD")])),
        ("git branch a/b".to_owned(), Err(vec![Vec::from("refs/heads/a"), Vec::from("refs/heads/a/b")])),
    ];
    for format in FORMATS[..2].iter().filter(|_| has_git()) {
        for (script, expected) in &cases {
            let first = format!("{commit}0; git branch a; git update-ref refs/remotes/origin/main $(c b)");
            let merged = Copies::new(format, [&first, script]).sides().merge(false);
            assert_eq!(&merged.map(|it| it.checkouts.get(&b""[..]).copied()), expected, "{format}: {script}");
        }
        let sides = Copies::new(format, ["git checkout -q x", "git branch -f x $(c x)"]).sides();
        assert_eq!(sides.merge(false).unwrap_err(), [b"refs/heads/x"]);
        assert!(sides.merge(true).is_ok());
    }
}

#[test]
fn a_stash_and_commits_that_only_a_reflog_names_stay() {
    for format in FORMATS.into_iter().filter(|_| has_git()) {
        let undone = "git commit -q --allow-empty -m undone; git reset -q HEAD~";
        let copies = Copies::new(
            format,
            ["git commit -q --allow-empty -m two", &format!("{undone}; echo 1 >f; git stash -qm idea")],
        );
        let tree = copies.apply(&copies.sides().merge(false).unwrap());
        assert!(sh(&tree, "git stash list").contains("idea") && sh(&tree, "git reflog").contains("undone"));
        assert!(sh(&tree, "git reflog -1 main").contains("two"));
    }
}

#[test]
fn a_decision_takes_the_checkout_of_one_side_and_loses_no_commit() {
    for format in FORMATS.into_iter().filter(|_| has_git()) {
        let many = "for n in $(seq 400); do echo create refs/tags/t$n HEAD; done | git update-ref --stdin";
        let commit = |note| format!("git commit -q --allow-empty -m {note}");
        let other = format!("git checkout -qb thesis; {}; git branch -f x; {many}", commit("theirs"));
        let copies = Copies::new(format, [&format!("{}; git branch -f x", commit("mine")), &other]);
        let sides = copies.sides();
        let shown = sides.sides()[1].describe(b"HEAD");
        assert!(shown.starts_with("thesis at ") && shown.ends_with(" (commit: theirs)"), "{shown}");
        let tree = copies.apply(&sides.decide(false, 0, &["a".into(), "b".into()]).unwrap());
        let notes =
            sh(&tree, "for it in HEAD x thesis t400 cosync/b/heads/x; do git log -1 --format=%s $it; done");
        assert_eq!(notes, "mine\nmine\ntheirs\ntheirs\ntheirs\n");
    }
}

#[test]
fn a_branch_follows_a_migration_to_reftables() {
    if has_git() {
        let copies = Copies::new(
            FORMATS[0],
            // Before 2.48, git migrates no reflogs.
            ["rm -r .git/logs; git refs migrate --ref-format=reftable", "git branch new $(c new); git gc -q"],
        );
        let tree = copies.apply(&copies.sides().merge(false).unwrap());
        assert_eq!(refs(&tree).get("refs/heads/new"), Some(&refs(&copies.tree("1"))["refs/heads/new"]));
    }
}

#[test]
fn submodules_and_worktrees_are_git_directories_of_their_own() {
    for (dir, rest) in [
        ("", "refs/heads/modules/x"),
        ("modules/libs/x/", "refs/heads/main"),
        ("modules/refs/", "HEAD"),
        ("modules/a/modules/b/", "logs/HEAD"),
        ("worktrees/fix/", "index"),
    ] {
        assert_eq!(locate(format!("{dir}{rest}").as_bytes()), (dir.as_bytes(), rest.as_bytes()));
    }
}
