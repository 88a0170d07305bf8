//! Three devices on which real git and sqlite3 work at random (NODE-58 to NODE-60, NODE-119, NODE-120).

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cs_proto::api::{Access, Reply, Request, SpaceState};
use cs_sim::Chance;
use cs_tests::real::{Node, Setup, skipped, until, until_every};

use crate::applications::{ROWS, commit, compare, git, has_programs, pair, run, sqlite};
use crate::lab::{LIMIT, Lab, Pair};

/// What must not be lost.
#[derive(Default)]
struct Made {
    commits: BTreeSet<String>,
    lines: BTreeSet<String>,
}

/// Returns the entries of a folder that pass a test, in order.
fn entries(folder: &Path, is_wanted: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    BTreeSet::from_iter(all.filter(|path| is_wanted(path))).into_iter().collect()
}

fn trees(folder: &Path) -> Vec<PathBuf> {
    entries(folder, |path| path.join(".git/HEAD").is_file())
}

fn databases(folder: &Path) -> Vec<PathBuf> {
    entries(folder, |path| path.extension().is_some_and(|it| it == "db"))
}

/// Checks a folder whose node does not run. Opening a database would write to it, so copies are checked.
fn assert_whole(folder: &Path, seed: u64) {
    for tree in trees(folder) {
        git(&tree, &["fsck", "--full"])
            .unwrap_or_else(|error| panic!("seed {seed}, {}: {error}", tree.display()));
    }
    let copies = tempfile::tempdir().unwrap();
    for file in entries(folder, |path| path.is_file() && !path.to_str().unwrap().ends_with("-shm")) {
        fs::copy(&file, copies.path().join(file.file_name().unwrap())).unwrap();
    }
    for database in databases(copies.path()) {
        let checked = sqlite(&database, &["pragma integrity_check"]);
        assert_eq!(checked.as_deref(), Ok("ok"), "seed {seed}: {}", database.display());
    }
}

/// Decides all conflicts that a node lists. One that is still changing stays. Returns whether there were any.
fn decide(node: &Node, keep: &str) -> bool {
    let Ok(Reply::Conflicts { conflicts }) = node.ask(&Request::Conflicts { space: None, path: None }) else {
        return true;
    };
    for conflict in &conflicts {
        let keep = if conflict.path.ends_with(".txt") { "both" } else { keep };
        let answer =
            node.ask(&Request::Resolve { space: None, path: conflict.path.clone(), keep: keep.to_owned() });
        println!("  {keep}: {answer:?}");
    }
    !conflicts.is_empty()
}

/// Does something in a repository. Git may refuse it, for example a checkout over an edit.
fn work_in(tree: &Path, chance: &mut Chance, number: u64, made: &mut Made) -> Result<String, String> {
    let (name, outside) = (format!("n{number}"), tree.parent().unwrap().with_extension("worktree"));
    let mut commit = |tree| commit(tree, number).inspect(|commit| _ = made.commits.insert(commit.clone()));
    match chance.below(14) {
        0 | 1 => commit(tree),
        2 if outside.exists() => commit(&outside),
        2 => git(tree, &["worktree", "add", "-b", &name, outside.to_str().unwrap()]),
        3 => git(tree, &["checkout", "-b", &name]),
        4 => git(tree, &["checkout", "main"]),
        5 | 6 => git(tree, &[["gc", "status"][chance.index(2)]]),
        7 => git(tree, &["tag", "-am", &name, &name]),
        8 | 9 => {
            let id = git(tree, &["commit-tree", "-p", "HEAD", "-m", &name, "HEAD^{tree}"])?;
            git(tree, &["branch", &name, &id]).inspect(|_| _ = made.commits.insert(id))
        }
        10 => fs::rename(tree, tree.with_file_name(&name)).map(|()| name).map_err(|it| it.to_string()),
        _ => {
            let (line, file) =
                (format!("line {number}."), tree.join(format!("notes{}.txt", chance.below(2))));
            let written = fs::File::options()
                .create(true)
                .append(true)
                .open(file)
                .and_then(|mut it| writeln!(it, "{line}"));
            written.map(|()| made.lines.insert(line.clone())).map(|_| line).map_err(|it| it.to_string())
        }
    }
}

fn work_on(database: &Path, setup: &Setup, chance: &mut Chance, number: u64) -> Result<String, String> {
    let path = database.file_name().unwrap().to_str().unwrap().to_owned();
    let has_journal = ["db-wal", "db-journal"].iter().any(|it| database.with_extension(it).exists());
    match chance.below(6) {
        0 => run(&mut setup.client(&["restore", &path])),
        1 if !has_journal => {
            let renamed = fs::rename(database, database.with_file_name(format!("n{number}.db")));
            renamed.map(|()| "renamed".to_owned()).map_err(|it| it.to_string())
        }
        // These two leave their journal, as a program that is killed does.
        2 => sqlite(database, &[".dbconfig no_ckpt_on_close on", ROWS]),
        3 => sqlite(database, &["pragma cache_size=1; begin;", ROWS, ".system kill -9 $PPID"]),
        _ => sqlite(database, &[ROWS]),
    }
}

#[test]
fn no_commit_and_no_line_is_lost_through_renames_restores_decisions_and_kills() {
    if !has_programs() {
        return skipped("needs git and sqlite3");
    }
    cs_sim::seeds(2, 12).for_each(one_run);
}

fn one_run(seed: u64) {
    let (lab, mut chance, mut made) = (Lab::new(), Chance::new(seed, "work"), Made::default());
    let Pair { setups: [a, b], nodes: [first, second], folders } =
        pair(&lab, ["files", "reftable"][seed as usize % 2]);
    let (c, folders) = (lab.setup("c"), [&folders[..], &[lab.folder("folder-c", &[])]].concat());
    let invite = Request::Invite { space: None, access: Access::Write, expires_s: 600, history: None };
    let (third, Ok(Reply::Invited(invited))) = (c.up().unwrap(), first.ask(&invite)) else {
        panic!("no invitation")
    };
    third.join(&invited.invitation, &folders[2]).unwrap();
    assert!(until(LIMIT, || compare(&folders).ok()).is_some());
    // After all were killed, the nodes find each other only at their former addresses.
    let address = |node: &Node| node.status().unwrap().listen[0].to_string();
    let setups = [a.at(&address(&first)), b.at(&address(&second)), c.at(&address(&third))];
    // Each run has at least one conflict.
    assert!(setups[0].client(&["pause"]).output().unwrap().status.success());
    made.commits.extend((0..2).map(|at| commit(&folders[at].join("project"), 1000 + at as u64).unwrap()));
    let mut nodes = [first, second, third].map(Some);
    for number in 1..cs_sim::sample_or_full(50, 120) {
        let at = chance.index(3);
        let node = nodes[at].take().unwrap_or_else(|| setups[at].up().unwrap());
        let (choice, trees, databases) = (chance.below(16), trees(&folders[at]), databases(&folders[at]));
        let mut any = |all: &[PathBuf]| all.get(chance.index(60) % all.len().max(1)).cloned();
        let (tree, database) = (any(&trees), any(&databases));
        let done = match (choice, &tree, &database) {
            (0, ..) => {
                node.kill().unwrap();
                println!("{number} on {at}: kill");
                assert_whole(&folders[at], seed);
                continue;
            }
            (1, ..) => run(&mut setups[at].client(&["pause"])),
            (2 | 3, ..) => run(&mut setups[at].client(&["resume"])),
            (4 | 5, ..) => Ok(format!("decided: {}", decide(&node, ["mine", "theirs"][chance.index(2)]))),
            (6..9, _, Some(database)) => work_on(database, &setups[at], &mut chance, number),
            (_, Some(tree), _) => work_in(tree, &mut chance, number, &mut made),
            _ => Err("there is no repository".to_owned()),
        };
        println!(
            "{number} on {at}, {choice} in {:?}: {done:?}",
            [tree, database].map(|it| Some(it?.file_name()?.to_owned()))
        );
        nodes[at] = Some(node);
        // The next step meets the sync at any stage.
        until(chance.span(Duration::from_millis(500)), || compare(&folders).ok());
    }
    let nodes = [0, 1, 2].map(|at| nodes[at].take().unwrap_or_else(|| setups[at].up().unwrap()));
    setups.iter().for_each(|setup| drop(setup.client(&["resume"]).output()));
    let rested = until_every(Duration::from_millis(500), 2 * LIMIT, || {
        nodes.iter().for_each(|node| _ = node.ask(&Request::Deletions { space: None, accept: true }));
        let is_at_rest = |node: &Node| {
            node.space().is_some_and(|it| it.state == SpaceState::UpToDate && it.in_sync_with == 2)
        };
        (!decide(&nodes[0], "newest") && nodes.iter().all(is_at_rest) && compare(&folders).is_ok())
            .then_some(())
    });
    let problems = || nodes.each_ref().map(|node| node.space().map(|it| (it.state, it.problems)));
    assert!(rested.is_some(), "seed {seed}: {:?} {:?}", compare(&folders), problems());
    nodes.into_iter().for_each(|node| node.kill().unwrap());

    assert_whole(&folders[0], seed);
    let torn = entries(&folders[0], |it| it.join(".git").exists() && !it.join(".git/HEAD").exists());
    let reached: String =
        trees(&folders[0]).iter().map(|tree| git(tree, &["rev-list", "--all"]).unwrap()).collect();
    let mut grep = Command::new("grep");
    let lines = run(grep.args(["-rh", "--include=*.txt", "--exclude-dir=.cosync", "line"]).arg(&folders[0]))
        .unwrap_or_default();
    let lost = made
        .commits
        .iter()
        .filter(|it| !reached.contains(*it))
        .chain(made.lines.iter().filter(|it| !lines.contains(*it)));
    assert_eq!((Vec::from_iter(lost), torn), (vec![], vec![]), "seed {seed}");
}
