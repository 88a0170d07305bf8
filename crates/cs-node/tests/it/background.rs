//! Nodes that start, continue in the background and stop.

use std::fs;
use std::net::{TcpStream, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::harness::{LOCAL, Lab, signal, until};

#[test]
fn a_node_in_the_background_answers_at_once_and_down_waits_for_its_end() {
    let lab = Lab::new();
    let node = lab.node("home");
    let started = node.up(&[]);
    assert_eq!(started["reply"], "started");
    let status = node.json(&["status"]);
    assert_eq!((&status["reply"], &status["node"]), (&"status".into(), &started["node"]));
    let down = node.run(&["down"]);
    assert_eq!(
        (down.code, down.out.as_str()),
        (0, "cosync is stopped. Nothing is synced until it runs again.\n")
    );
    assert_eq!(node.problem(&["down"])["code"], "not-running");
    // The state directory is free as soon as `down` returns.
    assert_eq!(node.up(&[])["node"], started["node"]);
}

#[test]
fn nobody_else_can_read_the_log_or_open_the_socket() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.up(&[]);
    let mode = |name: &str| fs::metadata(node.home.join(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode("api.sock"), 0o600);
    assert_eq!(mode("cosync.log"), 0o600);
    assert_eq!(mode("identity.key"), 0o600);
    assert_eq!(mode(""), 0o700);
    let log = fs::read_to_string(node.home.join("cosync.log")).unwrap();
    assert!(log.contains("started"), "{log}");
}

#[test]
fn a_second_node_on_the_same_state_directory_is_refused() {
    let lab = Lab::new();
    let node = lab.node("home");
    let (first, _) = node.foreground(&["up"]);
    for second in [["up", "--no-lan"], ["up", "--detach"]] {
        let problem = node.problem(&second);
        assert_eq!((&problem["code"], &problem["exit_code"]), (&"not-running".into(), &4.into()));
        assert!(problem["message"].as_str().unwrap().contains("running already"), "{problem}");
    }
    // A second node is also refused if the socket of the first is missing.
    fs::remove_file(node.home.join("api.sock")).unwrap();
    for second in [["up", "--no-lan"], ["up", "--detach"]] {
        assert_eq!(node.problem(&second)["exit_code"], 4);
    }
    first.signal("TERM");
    assert_eq!(first.end().0, Some(0));
}

#[test]
fn signals_and_down_end_a_node_in_the_foreground_in_order() {
    let lab = Lab::new();
    let node = lab.node("home");
    for signal in ["INT", "TERM", "HUP"] {
        let (running, _) = node.foreground(&["up"]);
        running.signal(signal);
        assert_eq!(running.end().0, Some(0), "{signal}");
    }
    let (running, _) = node.foreground(&["up"]);
    node.json(&["down"]);
    assert_eq!(running.end().0, Some(0));
}

#[test]
fn a_node_that_was_killed_leaves_nothing_in_the_way() {
    let lab = Lab::new();
    let node = lab.node("home");
    let folder = lab.folder("notes", &[("a", "one")]);
    let started = node.up(&[]);
    node.json(&["share", folder.to_str().unwrap()]);
    assert!(signal("KILL", &started["pid"]));
    until("the end of the node", || (node.run(&["status"]).code == 4).then_some(()));
    assert_eq!(node.up(&[])["node"], started["node"]);
    assert_eq!(node.space()["name"], "notes");
}

#[test]
fn a_failed_start_in_the_background_is_explained_at_once() {
    let lab = Lab::new();
    let node = lab.node("home");
    let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let problem = node.problem(&["up", "--detach", "--no-lan", "--listen", &address]);
    let message = problem["message"].as_str().unwrap();
    assert!(message.contains("cannot listen") && message.contains(&address), "{message}");
    assert_eq!(node.problem(&["status"])["code"], "not-running");
}

#[test]
fn a_wrong_level_for_the_log_is_reported() {
    let lab = Lab::new();
    let mut command = lab.node("home").command(&["up", LOCAL[0]]);
    let output = command.env("COSYNC_LOG", "cosync=loud").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8(output.stderr).unwrap().starts_with("error: COSYNC_LOG is `cosync=loud`"));
}

/// A regression: at shutdown, the node waited for a folder's thread, which was blocked on a full
/// channel. Each round stops the transfer at another point.
#[test]
fn a_node_in_the_middle_of_a_transfer_can_be_stopped_at_any_time() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let files: Vec<String> = (0..1500).map(|number| format!("{number}.txt")).collect();
    let files: Vec<(&str, &str)> = files.iter().map(|name| (name.as_str(), "some text")).collect();
    let invited = a.share(&lab.folder("many", &files), &[]);
    let copy = lab.path("copy");
    b.join(&invited["invitation"], &copy);
    let arrived = || fs::read_dir(&copy).map_or(0, Iterator::count);
    for round in 1..=6 {
        until("more files", || (arrived() > round * 100).then_some(()));
        assert_eq!(b.run(&["down"]).code, 0);
        let (running, _) = b.foreground(&["up"]);
        until("more files", || (arrived() > round * 100 + 50).then_some(()));
        running.signal(["INT", "TERM"][round % 2]);
        assert_eq!(running.end().0, Some(0));
        b.up(&[]);
    }
    until("all files", || (arrived() > files.len()).then_some(()));
}

/// A regression: each connection took a file descriptor that the folders needed.
#[test]
fn clients_that_connect_and_say_nothing_stop_neither_the_folder_nor_other_clients() {
    let lab = Lab::new();
    let node = lab.node("home");
    let folder = lab.folder("notes", &[("a", "one")]);
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 200; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_cosync")]);
    command.args(["up", "--detach", "--home"]).arg(&node.home).args(LOCAL);
    assert!(command.output().unwrap().status.success());
    let connect = || UnixStream::connect(node.home.join("api.sock")).unwrap();
    let idle: Vec<UnixStream> = (0..300).map(|_| connect()).collect();
    node.json(&["share", folder.to_str().unwrap()]);
    fs::write(folder.join("b"), "two").unwrap();
    until("the new file", || (node.space()["files"] == 2).then_some(()));
    drop(idle);
}

/// macOS starts programs with a limit of 256.
#[test]
fn a_node_has_more_spaces_than_its_shell_allows_open_files() {
    let lab = Lab::new();
    let node = lab.node("home");
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -Sn 32; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_cosync")]);
    command.args(["up", "--detach", "--home"]).arg(&node.home).args(LOCAL);
    assert!(command.output().unwrap().status.success());
    for number in 0..20 {
        node.share(&lab.folder(&number.to_string(), &[("a", "one")]), &[]);
    }
    let has_file = |space: &&serde_json::Value| space["files"] == 1;
    let synced = || node.json(&["status"])["spaces"].as_array().unwrap().iter().filter(has_file).count();
    until("all folders", || (synced() == 20).then_some(()));
}

#[test]
fn the_page_in_the_browser_ends_with_the_node() {
    let lab = Lab::new();
    let node = lab.node("state");
    node.up(&[]);
    let url = node.json(&["web"])["url"].as_str().unwrap().to_owned();
    let address = url.trim_start_matches("http://").split('/').next().unwrap().to_owned();
    assert!(TcpStream::connect(&address).is_ok());
    node.json(&["down"]);
    until("the end of the page", || TcpStream::connect(&address).is_err().then_some(()));
}

#[test]
fn systemd_is_notified_when_the_node_answers() {
    let lab = Lab::new();
    let node = lab.node("state");
    let socket = UnixDatagram::bind(lab.path("notify")).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let mut command = node.command(&[&["up"], &LOCAL[..]].concat());
    command.env("NOTIFY_SOCKET", lab.path("notify")).stdout(Stdio::null()).stderr(Stdio::null());
    let mut running = command.spawn().unwrap();
    let mut buffer = [0; 64];
    let count = socket.recv(&mut buffer).unwrap();
    assert_eq!(&buffer[..count], b"READY=1\n");
    assert_eq!(node.run(&["status"]).code, 0);
    assert_eq!(node.run(&["down"]).code, 0);
    assert!(running.wait().unwrap().success());
}

#[test]
fn the_log_is_rotated_while_the_node_runs_and_its_lines_survive_a_restart() {
    let lab = Lab::new();
    let (a, b) = (lab.node("a"), lab.node("b"));
    let invited = a.share(&lab.folder("mine", &[]), &[]);
    let [log, old] = ["cosync.log", "cosync.log.old"].map(|name| a.home.join(name));
    fs::File::options().write(true).open(&log).unwrap().set_len(9 << 20).unwrap();
    b.join(&invited["invitation"], &lab.path("theirs"));
    let id = b.json(&["id"])["node"].as_str().unwrap().to_owned();
    [&b, &a].iter().for_each(|node| drop(node.json(&["down"])));
    assert!(log.metadata().unwrap().len() < 1 << 20 && old.metadata().unwrap().len() == 9 << 20);

    a.up(&[]);
    assert!(a.run(&["logs"]).out.contains("connected with"));
    assert_eq!(a.problem(&["logs", "--device", &id])["code"], "unreachable");
}
