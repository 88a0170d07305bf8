//! The configuration file, and options that change it.

use std::fs;
use std::io::Write;
use std::net::{TcpListener, TcpStream};

use crate::harness::{LOCAL, Lab};

#[test]
fn settings_are_kept_and_comments_with_them() {
    let lab = Lab::new();
    let node = lab.node("home");
    assert_eq!(node.json(&["config", "get", "node.lan"])["settings"]["node.lan"], true);
    node.json(&["config", "set", "node.listen", "127.0.0.1:0", ":4040"]);
    let path = node.run(&["config", "path"]).out.trim_end().to_owned();
    let commented = fs::read_to_string(&path).unwrap() + "# the end\n";
    fs::write(&path, &commented).unwrap();
    node.json(&["config", "set", "node.lan", "false"]);
    let text = fs::read_to_string(&path).unwrap();
    assert!(text.starts_with("# Settings of cosync on this device.") && text.contains("# the end"), "{text}");
    assert_eq!(node.run(&["config", "get", "node.listen"]).out, "127.0.0.1:0\n[::]:4040\n");
    node.json(&["config", "set", "node.relays", "me:word@turn.example:3478/tcp"]);
    node.json(&["config", "set", "node.port-mapping", "false"]);
    assert_eq!(node.run(&["config", "get", "node.relays"]).out, "me:word@turn.example:3478/tcp\n");
    node.json(&["config", "unset", "node.lan"]);
    assert_eq!(node.run(&["config", "get", "node.lan"]).out, "true\n");
}

#[test]
fn an_invalid_setting_is_refused_and_the_file_stays() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.json(&["config", "set", "node.role", "bootstrap"]);
    let before = fs::read_to_string(node.home.join("config.toml")).unwrap();
    for wrong in [
        ["node.role", "king"],
        ["node.lan", "maybe"],
        ["node.listen", "localhost"],
        ["node.bootstrap", "nobody@host:1"],
        ["node.relays", "nobody@host:1"],
        ["node.port-mapping", "perhaps"],
        ["node.colour", "red"],
    ] {
        let problem = node.problem(&["config", "set", wrong[0], wrong[1]]);
        assert_eq!(problem["code"], "usage", "{wrong:?}");
    }
    assert_eq!(fs::read_to_string(node.home.join("config.toml")).unwrap(), before);
}

#[test]
fn a_mistake_in_the_file_is_reported_with_its_line_before_anything_starts() {
    let lab = Lab::new();
    let node = lab.node("home");
    fs::create_dir(&node.home).unwrap();
    fs::write(node.home.join("config.toml"), "# mine\n[node]\nlisen = []\n").unwrap();
    for args in [["up", "--no-lan"], ["up", "--detach"], ["config", "get"]] {
        let problem = node.problem(&args);
        let message = problem["message"].as_str().unwrap();
        assert_eq!(problem["code"], "usage");
        assert!(message.contains("config.toml, line 3") && message.contains("lisen"), "{message}");
    }
}

#[test]
fn the_file_says_where_to_listen_and_the_command_line_wins() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.json(&["config", "set", "node.listen", "127.0.0.2:0"]);
    node.json(&["config", "set", "node.lan", "false"]);
    let listens = |started: serde_json::Value| started["listen"][0].as_str().unwrap().to_owned();
    let by_file = node.json(&["up", "--detach"]);
    assert!(listens(by_file).starts_with("127.0.0.2:"));
    node.json(&["down"]);
    let by_flag = node.json(&["up", "--detach", "--listen", "127.0.0.3:0"]);
    assert!(listens(by_flag).starts_with("127.0.0.3:"));
}

#[test]
fn the_options_of_a_start_stay_unless_it_fails() {
    let lab = Lab::new();
    let node = lab.node("home");
    let first =
        node.run(&[&["up", "--detach", "--role", "hub", "--external", "62.0.0.1"][..], &LOCAL].concat());
    assert!(first.err.contains("later starts keep") && first.err.contains("role = \"hub\""), "{first:?}");
    node.json(&["down"]);
    node.problem(&["up", "--detach", "--listen", "192.0.2.1:1", "--role", "member"]);
    let second = node.run(&["up", "--detach"]).out;
    for kept in ["role = \"hub\"", "lan = false", "external = [\"62.0.0.1\"]", "listening  127.0.0.1:"] {
        assert!(second.contains(kept), "{second}");
    }
    assert_eq!(node.json(&["net"])["role"], "hub");
}

#[test]
fn metrics_and_nothing_else_are_served_on_a_tcp_address() {
    let lab = Lab::new();
    // No other test has this address, so the port stays free.
    let address = TcpListener::bind("127.0.94.64:0").unwrap().local_addr().unwrap();
    lab.node("home").share(&lab.folder("notes", &[]), &["--metrics", &address.to_string()]);
    let _idle: Vec<_> = (0..70).map(|_| TcpStream::connect(address).unwrap()).collect();
    let ask = |request: &str| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(format!("{request} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes()).unwrap();
        std::io::read_to_string(stream).unwrap()
    };
    assert!(ask("GET /metrics").contains("cosync_files{space="));
    assert!(["POST /v1", "GET /events"].iter().all(|request| ask(request).starts_with("HTTP/1.1 404")));
}
