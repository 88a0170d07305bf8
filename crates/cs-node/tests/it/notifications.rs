//! The node tells a desktop, a command and an address what needs a person.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::harness::{Done, LOCAL, Lab, Node, skipped, until, until_file};

/// A name that means something to markup, shells and GLib.
const NAME: &str = r"<b>ä & $(id) it's \n.txt";

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Starts a session of D-Bus that can start no service. The file `calls` gets its notifications.
fn session(lab: &Lab) -> Option<[Process; 2]> {
    let address = format!("unix:path={}", lab.path("bus").display());
    let policy = "<policy context='default'><allow send_destination='*'/><allow eavesdrop='true'/></policy>";
    let config = format!("<busconfig><type>session</type><listen>{address}</listen>{policy}</busconfig>");
    fs::write(lab.path("bus.conf"), config).unwrap();
    let mut daemon = Command::new("dbus-daemon");
    daemon.args(["--nofork", "--print-address", "--config-file"]).arg(lab.path("bus.conf"));
    let mut daemon = Process(daemon.stdout(Stdio::piped()).spawn().ok()?);
    BufReader::new(daemon.0.stdout.as_mut()?).read_line(&mut String::new()).unwrap();
    let mut monitor = Command::new("dbus-monitor");
    monitor.args(["--address", &address, "member=Notify"]).stdout(File::create(lab.path("calls")).unwrap());
    let monitor = Process(monitor.spawn().ok()?);
    until_text(&lab.path("calls"), "NameLost");
    Some([daemon, monitor])
}

fn until_text(file: &Path, part: &str) -> String {
    until(part, || fs::read_to_string(file).ok().filter(|text| text.contains(part)))
}

/// Has a node append each event and its text to a file.
fn record(node: &Node, file: &Path) {
    let line = format!("(cat; printf '%s\\n' $COSYNC_TEXT) >> '{}'", file.display());
    node.json(&["config", "set", "notify-command", &line]);
}

/// Answers one request of HTTP, and returns its head and its body.
fn answer(server: &TcpListener, status: &str) -> (String, String) {
    server.set_nonblocking(true).unwrap();
    let (stream, _) = until("a request", || server.accept().ok());
    let (mut reader, mut head, mut body) = (BufReader::new(&stream), String::new(), String::new());
    while reader.read_line(&mut head).unwrap() > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    reader.take(length.parse().unwrap()).read_to_string(&mut body).unwrap();
    write!(&stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").unwrap();
    (head, body)
}

#[test]
fn a_conflict_reaches_desktops_a_command_and_an_address_as_text() {
    let lab = Lab::new();
    let Some(_session) = session(&lab).filter(|_| Path::new("/usr/bin/gdbus").exists()) else {
        return skipped("dbus-daemon, dbus-monitor or gdbus is not installed");
    };
    // The second desktop has no systemd.
    std::os::unix::fs::symlink("/usr/bin/gdbus", lab.folder("bin", &[]).join("gdbus")).unwrap();
    let (a, b) = (lab.node("a"), lab.node("b"));
    for (node, programs) in [(&a, std::env::var_os("PATH").unwrap()), (&b, lab.path("bin").into())] {
        let mut up = node.command(&["up", "--detach"]);
        up.args(LOCAL).env("PATH", programs).env("XDG_RUNTIME_DIR", lab.path(""));
        assert_eq!(
            Done::run(up.env_remove("COSYNC_NO_DESKTOP").env_remove("DBUS_SESSION_BUS_ADDRESS")).code,
            0
        );
    }
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    a.json(&[
        "config",
        "set",
        "notify-url",
        &format!("http://me:p%40ss@{}/topic?p=4", server.local_addr().unwrap()),
    ]);
    record(&a, &lab.path("told"));
    let (notes, copy) = (lab.folder("notes", &[(NAME, "Monday\n")]), lab.path("copy"));
    b.join(&a.share(&notes, &[])["invitation"], &copy);
    until_file(&copy.join(NAME), "Monday\n");
    b.json(&["pause"]);
    fs::write(notes.join(NAME), "Tuesday\n").unwrap();
    fs::write(copy.join(NAME), "Friday\n").unwrap();
    b.json(&["resume"]);

    let (head, body) = answer(&server, "503 Later");
    assert!(body.starts_with(&format!("notes: {NAME} changed on two devices.")), "{body}");
    for line in
        ["POST /topic?p=4 HTTP/1.1\r\n", "\ntitle: cosync on ", "\nauthorization: Basic bWU6cEBzcw==\r\n"]
    {
        assert!(head.contains(line), "{head}");
    }
    assert_eq!(answer(&server, "200 OK").1, body);
    assert_eq!(until_text(&lab.path("told"), &body).matches(r#""event":"conflict""#).count(), 1);
    let calls = until("both desktops are called", || {
        fs::read_to_string(lab.path("calls")).ok().filter(|calls| calls.matches("int32 -1").count() >= 2)
    });
    assert_eq!(calls.matches(r"&lt;b&gt;ä &amp; $(id) it's \n.txt").count(), 2, "{calls}");
}

#[test]
fn both_devices_tell_of_held_deletions_and_one_of_its_stopped_folder() {
    let lab = Lab::new();
    let (a, b, notes, copy) = (lab.node("a"), lab.node("b"), lab.folder("notes", &[]), lab.path("copy"));
    let names = Vec::from_iter((0..30).map(|number| number.to_string()));
    names.iter().for_each(|name| fs::write(notes.join(name), name).unwrap());
    b.join(&a.share(&notes, &[])["invitation"], &copy);
    names.iter().for_each(|name| until_file(&copy.join(name), name));
    record(&a, &lab.path("told-a"));
    record(&b, &lab.path("told-b"));
    names.iter().for_each(|name| fs::remove_file(copy.join(name)).unwrap());
    let told = until_text(&lab.path("told-a"), "notes: 30 deletions wait");
    assert!(told.contains("notes: 30 deletions wait for you. Open cosync, and choose Decide."), "{told}");
    until_text(&lab.path("told-b"), "holds back the deletion of many files");
    a.share(&lab.folder("other", &[]), &[]);
    a.json(&["deletions", "restore"]);
    until("the hold has ended", || b.space()["devices"][0]["holds_deletions"].is_null().then_some(()));

    a.json(&["down"]);
    fs::rename(&notes, lab.path("unplugged")).unwrap();
    a.up(&[]);
    until_text(&lab.path("told-a"), r#""event":"stopped""#);
}

#[test]
fn a_click_on_a_notification_opens_decide_although_the_node_began_without_a_screen() {
    let lab = Lab::new();
    let (node, notes) = (lab.node("state"), lab.folder("notes", &[]));
    node.share(&notes, &[]);
    node.json(&["down"]);
    fs::rename(&notes, lab.path("unplugged")).unwrap();
    for (tool, line) in [
        ("busctl", "echo actions"),
        ("notify-send", "echo default"),
        ("systemctl", "echo DISPLAY=:9"),
        ("xdg-open", r#"/bin/cp "$1" "$HOME/opened""#),
    ] {
        let tools = lab.folder("tools", &[(tool, &format!("#!/bin/sh\n{line}\n"))]);
        fs::set_permissions(tools.join(tool), fs::Permissions::from_mode(0o700)).unwrap();
    }
    let mut up = node.command(&["up", "--detach"]);
    up.env("PATH", lab.path("tools")).env("HOME", lab.path("")).env("DBUS_SESSION_BUS_ADDRESS", "none");
    assert_eq!(Done::run(up.env_remove("COSYNC_NO_DESKTOP").env_remove("DISPLAY")).code, 0);
    until_text(&lab.path("opened"), "/decide\"");
}
