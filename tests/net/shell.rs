//! A person's shell on a host of the lab, and guides of the manual that are typed into such shells.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use cs_identity::NodeId;
use cs_tests::internet::Host;
use cs_tests::real::{cosync, until_every};

use crate::lab::{LIMIT, Lab};

/// Gives a command the host name, and a directory of its own for the units of the system.
const ENTER: &str = r#"echo "$0" >/proc/sys/kernel/hostname
[ ! -d /etc/systemd/system ] || mount --bind "$HOME/units" /etc/systemd/system || exit
exec sh -c "$1""#;

/// No systemd runs in the lab. This script starts the node in its place.
const SYSTEMCTL: &str = "#!/bin/sh\n[ \"$1\" != start ] || cosync up --detach\n";

/// A shell with a host name and a home directory. Its node is stopped when this is dropped.
pub(crate) struct Shell {
    name: String,
    netns: String,
    pub(crate) home: PathBuf,
}

impl Shell {
    pub(crate) fn new(lab: &Lab, name: &str, host: &Host) -> Self {
        let bin = lab.folder(&format!("{name}/bin"), &[("systemctl", SYSTEMCTL)]);
        fs::set_permissions(bin.join("systemctl"), fs::Permissions::from_mode(0o700)).unwrap();
        symlink("systemctl", bin.join("loginctl")).unwrap();
        symlink(cosync(), bin.join("cosync")).unwrap();
        lab.folder(&format!("{name}/units"), &[]);
        Self { name: name.to_owned(), netns: host.netns().name().to_owned(), home: lab.path(name) }
    }

    /// Runs a line. Returns its standard output and error, as an `Err` if it failed.
    pub(crate) fn try_run(&self, line: &str) -> Result<String, String> {
        let mut command = Command::new("ip");
        command.args([
            "netns",
            "exec",
            &self.netns,
            "unshare",
            "--uts",
            "--mount",
            "sh",
            "-c",
            ENTER,
            &self.name,
            line,
        ]);
        let path = format!("{}/bin:{}", self.home.display(), std::env::var("PATH").unwrap());
        command.env_clear().env("PATH", path).env("HOME", &self.home).current_dir(&self.home);
        let done = command.stdin(Stdio::null()).output().unwrap();
        let said = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        if done.status.success() { Ok(said) } else { Err(said) }
    }

    pub(crate) fn run(&self, line: &str) -> String {
        self.try_run(line).unwrap_or_else(|said| panic!("{}$ {line}\n{said}", self.name))
    }

    /// Repeats a line until it succeeds, and its output has this text.
    pub(crate) fn until(&self, line: &str, text: &str) {
        self.until_shown(line, &[text]);
    }

    /// Repeats a line until it succeeds, and its output has these lines. Returns that output.
    fn until_shown(&self, line: &str, lines: &[&str]) -> String {
        let mut last = Ok(String::new());
        let shown = until_every(std::time::Duration::from_millis(500), 2 * LIMIT, || {
            last = self.try_run(line);
            last.as_ref().is_ok_and(|said| shows(said, lines)).then_some(())
        });
        assert!(
            shown.is_some(),
            "{}$ {line}\nnever shows {lines:?}: {last:?}\n{:?}",
            self.name,
            self.try_run("cosync doctor")
        );
        last.unwrap_or_default()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = self.try_run("cosync down");
    }
}

/// Returns the first invitation in an output.
pub(crate) fn invitation_in(said: &str) -> Option<&str> {
    said.split_whitespace().find(|word| word.starts_with("cosync:"))
}

/// A value that differs in each run: as guides print it, and a test for a real one.
type Sample = (&'static str, fn(&str) -> bool);

const SAMPLES: [Sample; 7] = [
    ("cosync:…", |word| word.starts_with("cosync:")),
    ("cosync-recovery:…", |word| word.starts_with("cosync-recovery:")),
    ("K7Q2M-9XH4T", |word| has_groups(word, &[5, 5]) && !word.contains(char::is_lowercase)),
    ("smm6dypet5…", |word| word.parse::<NodeId>().is_ok()),
    ("7kq2-m9xh-4tab-c3de", |word| has_groups(word, &[4, 4, 4, 4])),
    ("2026-12-24T17:03:11.204Z", |word| word.starts_with("20") && word.contains('T') && word.ends_with('Z')),
    ("refs/cosync/k7q2m9x4-1798538400/heads/main", |word| word.ends_with("/heads/main")),
];

fn has_groups(word: &str, lengths: &[usize]) -> bool {
    word.split('-').map(str::len).eq(lengths.iter().copied())
}

/// A line `NAME$ COMMAND` of a guide, with the output that is shown below it.
struct Step<'a> {
    machine: &'a str,
    command: &'a str,
    shown: Vec<&'a str>,
}

/// Returns the steps in the `console` blocks of a guide.
fn steps(guide: &str) -> Vec<Step<'_>> {
    let blocks = guide.split("```console\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut steps: Vec<Step> = Vec::new();
    for line in blocks.flat_map(str::lines) {
        match line.split_once("$ ") {
            Some((machine, command)) => steps.push(Step { machine, command, shown: Vec::new() }),
            None => steps.last_mut().expect("a block begins with a command").shown.push(line),
        }
    }
    steps
}

/// Whether an output has these lines in this order. `…` and samples stand for any text, and the amount
/// of white space does not matter.
fn shows(said: &str, lines: &[&str]) -> bool {
    let plain = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let shown = SAMPLES.iter().fold(lines.join("…"), |shown, (sample, _)| shown.replace(sample, "…"));
    let said = plain(said);
    shown.split('…').try_fold(said.as_str(), |rest, part| Some(rest.split_once(&plain(part))?.1)).is_some()
}

/// Types the steps of a guide into the shells with their names, and returns all outputs. Calls `before`
/// with each command.
///
/// - A sample in a command stands for the last such value that was printed.
/// - A command with shown output is repeated until it prints that, as a person waits for a sync.
/// - A question that is shown with a letter as its answer gets it, on a terminal.
pub(crate) fn follow(guide: &str, shells: &[&Shell], before: impl Fn(&str)) -> Vec<String> {
    let mut outputs: Vec<String> = Vec::new();
    for Step { machine, command, mut shown } in steps(guide) {
        let shell =
            shells.iter().find(|shell| shell.name == machine).expect("the guide names these machines");
        let mut line = command.to_owned();
        for (sample, is_real) in SAMPLES.into_iter().filter(|(sample, _)| command.contains(sample)) {
            let mut words = outputs.iter().rev().flat_map(|said| said.split([' ', '\t', '\r', '\n', '`']));
            line = line.replace(sample, words.find(|word| is_real(word)).expect(sample));
        }
        let mut answers = String::new();
        for line in &mut shown {
            if let Some((question, answer)) = line.rsplit_once("] ").filter(|(_, answer)| answer.len() == 1) {
                (*line, answers) = (question, answers + answer + "\n");
            }
        }
        if !answers.is_empty() {
            line = format!("printf '{answers}' | script --quiet --return --command '{line}' /dev/null");
        }
        before(command);
        outputs.push(match shown.is_empty() {
            true => shell.run(&line),
            false => shell.until_shown(&line, &shown),
        });
    }
    assert!(!outputs.is_empty(), "the guide has no commands");
    outputs
}
