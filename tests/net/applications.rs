//! Real git and sqlite3 in a synced folder (NODE-58 to NODE-60).

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cs_sim::Chance;
use cs_tests::real::{skipped, until};

use crate::lab::{LIMIT, Lab, Pair};

pub(crate) const ROWS: &str = "with recursive n(i) as (select 1 union all select i + 1 from n where i < 200) \
                    insert into t select hex(randomblob(60)) from n;";

pub(crate) fn has_programs() -> bool {
    ["git", "sqlite3"].iter().all(|program| Command::new(program).arg("--version").output().is_ok())
}

/// Runs a program, and returns its output or its error message.
pub(crate) fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr) + &text(&output.stdout))
    }
}

pub(crate) fn git(tree: &Path, arguments: &[&str]) -> Result<String, String> {
    let settings = ["user.name=u", "user.email=u@example.org", "maintenance.auto=false"];
    let mut git = Command::new("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(tree);
    run(git.args(settings.iter().flat_map(|setting| ["-c", setting])).args(arguments))
}

pub(crate) fn sqlite(database: &Path, commands: &[&str]) -> Result<String, String> {
    run(Command::new("sqlite3").arg(database).args(commands))
}

/// Returns two nodes with a repository, and a database in each journal mode.
pub(crate) fn pair(lab: &Lab, refs: &str) -> Pair {
    let pair = Pair::in_sync(lab, &[]);
    let folder = &pair.folders[0];
    fs::create_dir(folder.join("project")).unwrap();
    git(&folder.join("project"), &["init", "--template=", "-b", "main", &format!("--ref-format={refs}")])
        .unwrap();
    commit(&folder.join("project"), 0).unwrap();
    for mode in ["wal", "delete"] {
        let schema = format!("pragma journal_mode={mode}; create table t(v); create index i on t(v);");
        sqlite(&folder.join(format!("{mode}.db")), &[&schema, ROWS]).unwrap();
    }
    pair.become_equal();
    pair
}

/// Commits a new file, and returns the commit.
pub(crate) fn commit(tree: &Path, number: u64) -> Result<String, String> {
    let (name, message) = (format!("file{number}"), format!("number {number}"));
    fs::write(tree.join(&name), Chance::new(number, "file").noise(20_000)).map_err(|it| it.to_string())?;
    git(tree, &["add", &name])?;
    let made = git(tree, &["commit", "-m", &message])?;
    // `HEAD` may have changed again by now.
    Ok(made.split(']').next().and_then(|line| line.rsplit(' ').next()).unwrap().to_owned())
}

/// Compares folders, except for the files that do not travel.
pub(crate) fn compare(folders: &[PathBuf]) -> Result<(), String> {
    let diff = |pair| run(Command::new("diff").args(["-rq", "-x", ".cosync", "-x", "*-shm"]).args(pair));
    folders.windows(2).try_for_each(|pair| diff(pair).map(drop))
}

#[test]
fn a_database_is_not_replaced_while_a_program_has_it_open() {
    if !has_programs() {
        return skipped("needs git and sqlite3");
    }
    let lab = Lab::new();
    let pair = pair(&lab, "files");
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
        assert!(until(LIMIT, || compare(&pair.folders).ok()).is_some());
        assert_eq!(sqlite(&open, &["select count(*) from t"]).as_deref(), Ok("400"));
    }
}
