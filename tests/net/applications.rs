//! Real git and sqlite3 in a synced folder (NODE-58 to NODE-60).

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use cs_proto::api::{Reply, Request};
use cs_tests::real::{Node, skipped, until, until_every};
use cs_tests::sim::Chance;

use crate::lab::{LIMIT, Lab, Pair};

const ROWS: &str = "with recursive n(i) as (select 1 union all select i + 1 from n where i < 200) \
                    insert into t select hex(randomblob(60)) from n;";

fn has_programs() -> bool {
    ["git", "sqlite3"].iter().all(|program| Command::new(program).arg("--version").output().is_ok())
}

/// Runs a program, and returns its output or its error message.
fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr) + &text(&output.stdout))
    }
}

fn git(folder: &Path, arguments: &[&str]) -> Result<String, String> {
    let settings = ["user.name=u", "user.email=u@example.org", "maintenance.auto=false"];
    let mut git = Command::new("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(folder.join("project"));
    run(git.args(settings.iter().flat_map(|setting| ["-c", setting])).args(arguments))
}

fn sqlite(database: &Path, commands: &[&str]) -> Result<String, String> {
    run(Command::new("sqlite3").arg(database).args(commands))
}

/// Returns two nodes with a repository, and a database in each journal mode.
fn pair(lab: &Lab) -> Pair {
    let pair = Pair::in_sync(lab, &[]);
    let folder = &pair.folders[0];
    fs::create_dir(folder.join("project")).unwrap();
    git(folder, &["init", "--template=", "-b", "main"]).unwrap();
    commit(folder, 0).unwrap();
    for mode in ["wal", "delete"] {
        let schema = format!("pragma journal_mode={mode}; create table t(v); create index i on t(v);");
        sqlite(&folder.join(format!("{mode}.db")), &[&schema, ROWS]).unwrap();
    }
    pair.become_equal();
    pair
}

/// Commits a new file, and returns the commit.
fn commit(folder: &Path, number: u64) -> Result<String, String> {
    let (name, message) = (format!("file{number}"), format!("number {number}"));
    fs::write(folder.join("project").join(&name), Chance::new(number, "file").noise(20_000)).unwrap();
    git(folder, &["add", &name])?;
    let made = git(folder, &["commit", "-m", &message])?;
    // `HEAD` may have changed again by now.
    Ok(made.split(']').next().and_then(|line| line.rsplit(' ').next()).unwrap().to_owned())
}

/// Checks a folder whose node does not run. Opening a database would write to it, so copies are
/// checked.
fn assert_whole(folder: &Path, seed: u64) {
    git(folder, &["fsck", "--full"]).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    let copies = tempfile::tempdir().unwrap();
    let names = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let names: Vec<String> = names.filter(|name| name.contains(".db") && !name.ends_with("-shm")).collect();
    names.iter().for_each(|name| _ = fs::copy(folder.join(name), copies.path().join(name)).unwrap());
    for name in names.iter().filter(|name| name.ends_with(".db")) {
        let checked = sqlite(&copies.path().join(name), &["pragma integrity_check"]);
        assert_eq!(checked.as_deref(), Ok("ok"), "seed {seed}: {name}");
    }
}

/// Decides all conflicts that a node lists. One that is still changing stays.
fn decide(node: &Node, keep: &str) {
    let Ok(Reply::Conflicts { conflicts }) = node.ask(&Request::Conflicts { space: None, path: None }) else {
        return;
    };
    for conflict in conflicts {
        let _ = node.ask(&Request::Resolve { space: None, path: conflict.path, keep: keep.to_owned() });
    }
}

/// Does something in a folder. Git may refuse it, for example a checkout over an edit.
fn work(folder: &Path, chance: &mut Chance, number: u64, commits: &mut BTreeSet<String>) {
    let done = match chance.below(10) {
        0..3 => commit(folder, number).inspect(|commit| _ = commits.insert(commit.clone())),
        3 => git(folder, &["checkout", "-b", &format!("branch{number}")]),
        4 => git(folder, &["checkout", "main"]),
        5 => git(folder, &[["gc", "status"][chance.index(2)]]),
        6 => sqlite(&folder.join("delete.db"), &[ROWS]),
        7 => sqlite(&folder.join("wal.db"), &[ROWS]),
        // These two leave their journal, as a program that is killed does.
        8 => sqlite(&folder.join("wal.db"), &[".dbconfig no_ckpt_on_close on", ROWS]),
        _ => {
            sqlite(&folder.join("delete.db"), &["pragma cache_size=1; begin;", ROWS, ".system kill -9 $PPID"])
        }
    };
    println!("{number} in {}: {done:?}", folder.display());
}

#[test]
fn repositories_and_databases_stay_whole_through_random_work_cuts_and_kills() {
    if !has_programs() {
        return skipped("needs git and sqlite3");
    }
    for seed in 0..cs_tests::sample_or_full(1, 12) {
        let (lab, mut chance, mut commits) = (Lab::new(), Chance::new(seed, "work"), BTreeSet::new());
        let Pair { setups, nodes, folders } = pair(&lab);
        // After both were killed, the nodes find each other only at their former addresses.
        let setups =
            [0, 1].map(|at| setups[at].clone().at(&nodes[at].status().unwrap().listen[0].to_string()));
        // Each run has at least one conflict.
        assert!(setups[0].client(&["pause"]).output().unwrap().status.success());
        commits.extend([commit(&folders[0], 1000).unwrap(), commit(&folders[1], 1001).unwrap()]);
        let mut nodes = nodes.map(Some);
        for number in 1..cs_tests::sample_or_full(30, 120) {
            let at = chance.index(2);
            match (chance.below(10), nodes[at].take()) {
                (0, Some(node)) => {
                    node.kill().unwrap();
                    assert_whole(&folders[at], seed);
                }
                (choice, node) => {
                    let node = node.unwrap_or_else(|| setups[at].up().unwrap());
                    match choice {
                        1 => drop(setups[at].client(&["pause"]).output()),
                        2 | 3 => drop(setups[at].client(&["resume"]).output()),
                        4 => decide(&node, ["mine", "theirs"][chance.index(2)]),
                        _ => work(&folders[at], &mut chance, number, &mut commits),
                    }
                    nodes[at] = Some(node);
                }
            }
            // The next step meets the sync at any stage.
            until(chance.span(Duration::from_millis(500)), || are_equal(&folders).then_some(()));
        }
        let nodes = [0, 1].map(|at| nodes[at].take().unwrap_or_else(|| setups[at].up().unwrap()));
        setups.iter().for_each(|setup| drop(setup.client(&["resume"]).output()));
        let equal = until_every(Duration::from_millis(200), LIMIT, || {
            decide(&nodes[0], "newest");
            are_equal(&folders).then_some(())
        });
        assert!(equal.is_some(), "seed {seed}: {:?}", nodes.each_ref().map(Node::space));
        nodes.into_iter().for_each(|node| node.kill().unwrap());
        for folder in &folders {
            assert_whole(folder, seed);
            let reached = git(folder, &["rev-list", "--all"]).unwrap();
            let lost: Vec<_> = commits.iter().filter(|commit| !reached.contains(*commit)).collect();
            assert!(lost.is_empty(), "seed {seed}: no ref reaches {lost:?}");
        }
    }
}

/// Whether two folders are equal, except for the files that do not travel.
fn are_equal(folders: &[std::path::PathBuf; 2]) -> bool {
    let mut diff = Command::new("diff");
    run(diff.args(["-rq", "-x", ".cosync", "-x", "*-shm"]).args(folders)).is_ok()
}

#[test]
fn a_database_is_not_replaced_while_a_program_has_it_open() {
    if !has_programs() {
        return skipped("needs git and sqlite3");
    }
    let lab = Lab::new();
    let pair = pair(&lab);
    // An idle connection has a lock in WAL mode, and none in the other modes.
    for name in ["wal.db", "delete.db"] {
        let [written, open] = pair.folders.each_ref().map(|folder| folder.join(name));
        let mut program = Command::new("sqlite3");
        let mut program = program.arg(&open).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (mut input, mut rows) = (program.stdin.take().unwrap(), String::new());
        writeln!(input, "select count(*) from t;").unwrap();
        BufReader::new(program.stdout.as_mut().unwrap()).read_line(&mut rows).unwrap();
        let before = fs::read(&open).unwrap();
        sqlite(&written, &[ROWS]).unwrap();
        let is_reported = |space: cs_proto::api::Space| {
            space.problems.iter().any(|it| it.path == name && it.why.contains("has this database open"))
        };
        assert!(until(LIMIT, || pair.nodes[1].space().is_some_and(is_reported).then_some(())).is_some());
        assert!(fs::read(&open).unwrap() == before && rows == "200\n");
        drop(input);
        program.wait().unwrap();
        assert!(until(LIMIT, || are_equal(&pair.folders).then_some(())).is_some());
        assert_eq!(sqlite(&open, &["select count(*) from t"]).as_deref(), Ok("400"));
    }
}
