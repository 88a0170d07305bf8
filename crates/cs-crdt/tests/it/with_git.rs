//! Compares merges of text with those of `git merge-file` (CRDT-21). Needs git.

use std::{fs, path::Path, process::Command};

use cs_crdt::three_way;

/// A real text that does not change, so that each run has the same cases.
const BASE: &str = include_str!("../../LICENSE-APACHE");
const CASES: usize = 100;

#[test]
fn texts_merge_as_in_git_with_no_more_conflicts() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("merge-file-{}", std::process::id()));
    fs::create_dir_all(&dir).unwrap();
    let mut random = Random(1);
    let (mut conflicts, mut conflicts_of_git) = (0, 0);
    for case in 0..CASES {
        let (left, right) = (edited(&mut random), edited(&mut random));
        let ours = three_way::text(BASE.as_bytes(), left.as_bytes(), right.as_bytes()).unwrap().bytes();
        let of_git = merged_by_git(&dir, &left, &right);
        conflicts += usize::from(ours.is_none());
        conflicts_of_git += usize::from(of_git.is_none());
        if let (Some(ours), Some(of_git)) = (ours, of_git) {
            assert!(ours == of_git, "case {case} differs; its files are in {}", dir.display());
        }
    }
    fs::remove_dir_all(dir).unwrap();
    assert!(conflicts <= conflicts_of_git, "{conflicts} conflicts, and {conflicts_of_git} in git");
    assert!((CASES / 10..CASES / 2).contains(&conflicts), "{conflicts} conflicts: one outcome is too rare");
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
fn merged_by_git(dir: &Path, left: &str, right: &str) -> Option<Vec<u8>> {
    for (name, text) in [("left", left), ("base", BASE), ("right", right)] {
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
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}
