//! A person's shell on a host of the lab, and guides of the manual that are typed into such shells.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::{Command, Stdio};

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
        let mut last = Ok(String::new());
        let shown = until_every(std::time::Duration::from_millis(500), 2 * LIMIT, || {
            last = self.try_run(line);
            last.as_ref().is_ok_and(|said| said.contains(text)).then_some(())
        });
        assert!(
            shown.is_some(),
            "{}$ {line}\nnever shows `{text}`: {last:?}\n{:?}",
            self.name,
            self.try_run("cosync doctor")
        );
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

/// Types each line `NAME$ COMMAND` of a guide into the shell with this name. `cosync:…` stands for
/// the last invitation that was printed. Calls `before` with each command. Returns all outputs.
pub(crate) fn follow(guide: &str, shells: &[&Shell], before: impl Fn(&str)) -> Vec<String> {
    let mut outputs: Vec<String> = Vec::new();
    for (name, command) in guide.lines().filter_map(|line| line.split_once("$ ")) {
        let shell = shells.iter().find(|shell| shell.name == name).expect("the guide names these machines");
        let pasted = outputs.iter().rev().find_map(|said| invitation_in(said)).unwrap_or_default();
        before(command);
        let said = shell.run(&command.replace("cosync:…", pasted));
        outputs.push(said);
    }
    outputs
}
