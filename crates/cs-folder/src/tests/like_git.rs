//! Compares the ignore rules with `git check-ignore`.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use unicode_normalization::UnicodeNormalization;

use super::harness::*;
use crate::*;

const NAMES: [&str; 16] = [
    "a",
    "b",
    "ab",
    "a.o",
    "B",
    "1",
    "{a,b}",
    "a b",
    "a ",
    "#a",
    "!a",
    "[a]",
    "*",
    "-",
    "\u{e9}",
    "a\u{fc}.o",
];

/// The patterns for one name.
const PIECES: [&str; 36] = [
    "a",
    "b",
    "ab",
    "*",
    "*",
    "**",
    "**",
    "?",
    "??",
    "a*",
    "*b",
    "*.o",
    "a**b",
    "{a,b}",
    "[ab]",
    "[!a]",
    "[^a-b]*",
    "[b-a]",
    "[]a]",
    "[a-]",
    "[[:upper:]]",
    "[[:digit:]a]",
    "[a",
    "a[!x]b",
    "\\[a]",
    "\\*",
    "a\\ ",
    "a b",
    "\\#a",
    "#a",
    "\\!a",
    "a\\",
    "\u{e9}",
    "*\u{fc}*",
    "a?.o",
    "a??.o",
];

struct Dice(std::vec::IntoIter<u8>);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        usize::from(self.0.next().expect("enough noise")) % end
    }

    fn pick(&mut self, all: &[&'static str]) -> &'static str {
        all[self.below(all.len())]
    }

    fn path(&mut self, names: &[&'static str]) -> String {
        (0..[1, 1, 2, 3][self.below(4)]).map(|_| self.pick(names)).collect::<Vec<_>>().join("/")
    }

    fn rules(&mut self) -> String {
        let line = |_| {
            let begin = self.pick(&["", "", "", "/", "!", "!", "!/"]);
            format!("{begin}{}{}\n", self.path(&PIECES), self.pick(&["", "", "", "/", "  ", "\r"]))
        };
        (0..5).map(line).collect()
    }

    /// Returns a text in one of the two Unicode forms.
    fn spell(&mut self, text: &str) -> String {
        if self.below(2) == 0 { text.nfd().collect() } else { text.to_owned() }
    }
}

fn ignored_by_git(dir: &Path, paths: &[String]) -> BTreeSet<String> {
    let git = |arguments: &[&str]| {
        let mut git = Command::new("git");
        git.args(["-c", "core.excludesFile=", "-c", "core.ignoreCase=false"])
            .args(arguments)
            .current_dir(dir);
        git
    };
    assert!(git(&["init", "-q", "--template="]).status().expect("git is installed").success());
    fs::write(dir.join("asked"), paths.join("\0")).unwrap();
    let asked = fs::File::open(dir.join("asked")).unwrap();
    let output = git(&["check-ignore", "--no-index", "--stdin", "-z"]).stdin(asked).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().split_terminator('\0').map(str::to_owned).collect()
}

/// git gets all names and patterns in the composed form, and the folder gets either form.
#[test]
fn a_scan_leaves_out_the_files_that_git_ignores() {
    if Command::new("git").arg("--version").output().is_err() {
        // Bypasses the output capture of the tests, so that a skip does not look like a success.
        return drop(writeln!(std::io::stdout(), "\nskipped: git is not installed"));
    }
    let (disk, mut dice) = (tempfile::tempdir().unwrap(), Dice(noise(57, 1 << 18).into_iter()));
    let (mut peer, mut files) = (Peer::new(0), Vec::new());
    for round in 0..120 {
        for dir in ["", "/a", "/a/b", "/b"].map(|dir| format!("{round}{dir}")) {
            let rules = dice.rules();
            fs::create_dir_all(disk.path().join(&dir)).unwrap();
            fs::write(disk.path().join(&dir).join(".gitignore"), &rules).unwrap();
            peer.vfs.put(&path(&format!("{dir}/{IGNORE_FILE}")), dice.spell(&rules).as_bytes());
        }
        for _ in 0..25 {
            let name = format!("{round}/{}{}", dice.pick(&["", "a/", "a/b/", "b/"]), dice.path(&NAMES));
            let (file, spelled) = (disk.path().join(&name), path(&dice.spell(&name)));
            if fs::create_dir_all(file.parent().unwrap()).is_ok() && fs::File::create_new(file).is_ok() {
                assert!(peer.vfs.put(&spelled, b""));
                files.push((name, spelled));
            }
        }
    }
    let names: Vec<String> = files.iter().map(|(name, _)| name.clone()).collect();
    let ignored = ignored_by_git(disk.path(), &names);
    let sent: BTreeSet<RelPath> = changes(&mut peer, Scope::All).into_iter().map(|it| it.path).collect();
    for (name, spelled) in &files {
        let rules = || {
            let read = |dir: RelPath| fs::read_to_string(disk.path().join(format!("{dir}/.gitignore"))).ok();
            path(name).ancestors().map(read).collect::<Vec<_>>()
        };
        assert_eq!(!sent.contains(spelled), ignored.contains(name), "{name:?} by {:?}", rules());
    }
    assert!((files.len() / 5..files.len() * 4 / 5).contains(&ignored.len()), "{}", ignored.len());
}
