//! Compares merges of text with those of `git merge-file` (CRDT-21). Needs git.

use std::{fs, io::Write, path::Path, process::Command};

use cs_crdt::three_way;

/// A real text that does not change, so that each run has the same cases.
const BASE: &str = include_str!("../../LICENSE-APACHE");
const CASES: usize = 100;

#[test]
fn texts_merge_as_in_git_with_no_more_conflicts() {
    if git(&["--version"]).is_none() {
        return skipped("git is not installed");
    }
    let mut random = Random(1);
    let cases = (0..CASES).map(|_| [BASE.to_owned(), edited(&mut random), edited(&mut random)]);
    let conflicts = compare("random", cases);
    assert!((CASES / 10..CASES / 2).contains(&conflicts), "{conflicts} conflicts: one outcome is too rare");
}

/// One side reverts a commit, and the other one makes the next commit.
#[test]
fn the_history_of_a_real_text_merges_as_in_git() {
    const FILE: &str = "../cs-node/README.md";
    const VERSIONS: usize = 60;
    let is_whole = git(&["rev-parse", "--is-shallow-repository"]).is_some_and(|it| it.trim() == "false");
    let commits = git(&["log", "--reverse", "--format=%H", "--", FILE]).unwrap_or_default();
    // A copy that was committed again has a history, but too short a one.
    if !is_whole || commits.lines().count() < VERSIONS {
        return skipped("needs git, and a clone with the history of the project");
    }
    let show = |commit| git(&["show", &format!("{commit}:{FILE}")]).unwrap();
    let texts: Vec<String> = commits.lines().take(VERSIONS).map(show).collect();
    let conflicts = compare("history", texts.windows(3).map(|three| [1, 0, 2].map(|at| three[at].clone())));
    assert!((5..50).contains(&conflicts), "{conflicts} conflicts: one outcome is too rare");
}

/// Returns what git prints. `None` if it fails, or is not installed.
fn git(arguments: &[&str]) -> Option<String> {
    let done = Command::new("git").args(arguments).output().ok()?;
    done.status.success().then(|| String::from_utf8(done.stdout).unwrap())
}

/// Bypasses the output capture of the tests, so that a skip does not look like a success.
fn skipped(why: &str) {
    let _ = writeln!(std::io::stdout(), "\nskipped: {why}");
}

/// Merges each base with its two sides, here and in git. Returns the number of conflicts.
fn compare(name: &str, cases: impl Iterator<Item = [String; 3]>) -> usize {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("merge-{name}-{}", std::process::id()));
    fs::create_dir_all(&dir).unwrap();
    let (mut conflicts, mut conflicts_of_git) = (0, 0);
    for (case, [base, left, right]) in cases.enumerate() {
        let ours = three_way::text(base.as_bytes(), left.as_bytes(), right.as_bytes()).unwrap().bytes();
        let of_git = merged_by_git(&dir, [&base, &left, &right]);
        conflicts += usize::from(ours.is_none());
        conflicts_of_git += usize::from(of_git.is_none());
        if let (Some(ours), Some(of_git)) = (ours, of_git) {
            assert!(ours == of_git, "case {case} differs; its files are in {}", dir.display());
        }
    }
    fs::remove_dir_all(dir).unwrap();
    assert!(conflicts <= conflicts_of_git, "{conflicts} conflicts, and {conflicts_of_git} in git");
    conflicts
}

/// Returns the text after up to five edits, which change, insert, remove, move or copy lines.
fn edited(random: &mut Random) -> String {
    let mut lines: Vec<String> = BASE.split_inclusive('\n').map(str::to_owned).collect();
    for _ in 0..=random.below(5) {
        let count = 1 + random.below(3);
        let [at, to] = [(); 2].map(|()| random.below(lines.len() - count));
        let inserted = match random.below(5) {
            0 => {
                lines[at].insert_str(0, &format!("({to}) "));
                Vec::new()
            }
            1 => vec![format!("See line {at}.\n"), "\n".to_owned()],
            2 => {
                lines.drain(at..at + count);
                Vec::new()
            }
            3 => lines.drain(at..at + count).collect(),
            _ => lines[at..at + count].to_vec(),
        };
        lines.splice(to..to, inserted);
    }
    lines.concat()
}

/// Returns the result of git, or `None` for a conflict.
fn merged_by_git(dir: &Path, [base, left, right]: [&str; 3]) -> Option<Vec<u8>> {
    for (name, text) in [("left", left), ("base", base), ("right", right)] {
        fs::write(dir.join(name), text).unwrap();
    }
    let arguments = ["merge-file", "--stdout", "left", "base", "right"];
    let output = Command::new("git").args(arguments).current_dir(dir).output().expect("git is installed");
    match output.status.code() {
        Some(0) => Some(output.stdout),
        Some(1..=127) => None,
        _ => panic!("git failed: {}", String::from_utf8_lossy(&output.stderr)),
    }
}

/// A linear congruential generator, with the constants of Knuth's MMIX.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}
