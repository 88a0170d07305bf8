//! `cosync service`, with scripts in place of the programs of systemd.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::harness::{Done, Lab, Node, skipped};

const UNITS: &str = "user/.config/systemd/user";

/// Writes its arguments to the file `told`.
const OBEYS: &str = "#!/bin/sh\necho \"$*\" >> \"$HOME/told\"\n";
const REFUSES: &str = "#!/bin/sh\necho 'Failed to connect to bus' >&2\nexit 1\n";

fn run(lab: &Lab, mut command: Command, [systemctl, loginctl]: [&str; 2]) -> Done {
    let tools = lab.folder("tools", &[("systemctl", systemctl), ("loginctl", loginctl)]);
    for tool in ["systemctl", "loginctl"] {
        fs::set_permissions(tools.join(tool), fs::Permissions::from_mode(0o700)).unwrap();
    }
    let path = format!("{}:/usr/bin:/bin", tools.display());
    command.env("HOME", lab.folder("user", &[])).env("PATH", path).env_remove("XDG_CONFIG_HOME");
    Done::of(command.output().unwrap())
}

fn service(lab: &Lab, node: &Node, what: &str) -> Done {
    run(lab, node.command(&["service", what]), [OBEYS; 2])
}

fn units(lab: &Lab) -> Vec<std::path::PathBuf> {
    fs::read_dir(lab.path(UNITS)).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// A regression: the node was stopped before systemd was asked.
#[test]
fn a_service_that_systemd_refuses_leaves_the_node_running_and_no_file() {
    let lab = Lab::new();
    let node = lab.node("state");
    node.up(&[]);
    assert_eq!(run(&lab, node.command(&["service", "install"]), [REFUSES; 2]).code, 1);
    assert_eq!((node.run(&["status"]).code, units(&lab).len()), (0, 0));
}

#[test]
fn a_service_is_written_started_and_removed_by_systemd_itself() {
    let lab = Lab::new();
    let node = lab.node("state");
    node.up(&["--role", "hub"]);
    assert_eq!(service(&lab, &node, "remove").code, 3, "there is none at first");
    let said = service(&lab, &node, "install").out;
    assert!(said.contains("with the machine") && said.contains("role = \"hub\""), "{said}");
    let text = fs::read_to_string(lab.path(UNITS).join("cosync.service")).unwrap();
    let start = format!(" up --home \"{}\"\n", node.home.display());
    for line in [&start, "\nTimeoutStartSec=infinity\n", "\nRestartPreventExitStatus=2 4 10\n"] {
        assert!(text.contains(line), "{text}");
    }
    assert_eq!((service(&lab, &node, "remove").code, units(&lab).len()), (0, 0));
    let expected = [
        "--user daemon-reload",
        "--user enable cosync.service",
        "--user start cosync.service",
        "--no-ask-password enable-linger",
        "--user disable --now cosync.service",
        "--user daemon-reload",
    ];
    assert_eq!(fs::read_to_string(lab.path("user/told")).unwrap().lines().collect::<Vec<_>>(), expected);
    let said = run(&lab, node.command(&["service", "install"]), [OBEYS, REFUSES]).out;
    assert!(said.contains("ends when you log out"), "{said}");
}

#[test]
fn each_state_directory_has_a_unit_that_systemd_accepts_whatever_its_path() {
    let lab = Lab::new();
    let (plain, odd) = (lab.node("state"), lab.node("100% \"$odd\"\\\n"));
    let program = lab.folder("it's $here", &[]).join("cosync");
    let built = env!("CARGO_BIN_EXE_cosync");
    fs::hard_link(built, &program).or_else(|_| fs::copy(built, &program).map(drop)).unwrap();
    let mut install = Command::new("env");
    install.arg(program).args(["service", "install", "--home"]).arg(&odd.home);
    let done =
        [service(&lab, &plain, "install"), run(&lab, install, [OBEYS; 2]), service(&lab, &plain, "install")];
    assert_eq!((done.map(|done| done.code), units(&lab).len()), ([0; 3], 2));

    match Command::new("systemd-analyze").arg("verify").args(units(&lab)).output() {
        Ok(done) => {
            let done = Done::of(done);
            assert!(done.code == 0 && !done.err.contains("cosync"), "{done:?}");
        }
        Err(_) => skipped("systemd-analyze is not installed"),
    }
    assert_eq!(service(&lab, &odd, "remove").code, 0);
    assert_eq!(units(&lab), [lab.path(UNITS).join("cosync.service")]);
}

#[test]
fn status_counts_only_a_service_that_systemd_has_enabled_and_whose_program_is_there() {
    let lab = Lab::new();
    let node = lab.node("state");
    assert_eq!(service(&lab, &node, "install").code, 0);
    node.up(&[]);
    let starts = |systemctl| {
        let status = run(&lab, node.command(&["status", "--json"]), [systemctl, OBEYS]);
        crate::harness::object(&status.out)["starts_with_machine"] == true
    };
    assert_eq!([starts(OBEYS), starts(REFUSES)], [true, false]);
    let unit = lab.path(UNITS).join("cosync.service");
    fs::write(&unit, fs::read_to_string(&unit).unwrap().replace("ExecStart=\"/", "ExecStart=\"/moved/"))
        .unwrap();
    assert!(!starts(OBEYS));
}
