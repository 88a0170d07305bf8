//! Spaces go to known devices and to a server without a code (NODE-91, NODE-92).

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use serde_json::Value;

use crate::harness::{LOCAL, Lab, Node, until, until_file};

/// Returns two devices that share a space, and the ID of the second.
fn pair(lab: &Lab) -> (Node, Node, String) {
    let (laptop, desktop) = (lab.node("laptop"), lab.node("desktop"));
    desktop.join(&laptop.share(&lab.folder("notes", &[]), &[])["invitation"], &lab.path("notes-2"));
    let id = desktop.json(&["id"])["node"].as_str().unwrap().to_owned();
    (laptop, desktop, id)
}

fn until_offers(node: &Node, names: &[&str]) {
    until("the offers", || {
        let status = node.json(&["status"]);
        let offered = status["offers"].as_array().into_iter().flatten().map(|offer| &offer["name"]);
        offered.eq(names.iter()).then_some(())
    });
}

#[test]
fn an_offer_waits_for_its_device_shows_there_and_one_command_accepts_it() {
    let lab = Lab::new();
    let (laptop, desktop, id) = pair(&lab);
    let photos = lab.folder("photos", &[("cat", "picture")]);
    assert_eq!(laptop.problem(&["share", photos.to_str().unwrap(), "--with", "nobody"])["exit_code"], 3);
    assert_eq!(laptop.json(&["status"])["spaces"].as_array().unwrap().len(), 1, "nothing was shared");

    desktop.json(&["down"]);
    laptop.json(&["share", photos.to_str().unwrap(), "--with", &id, "--read-only"]);
    desktop.up(&[]);
    until_offers(&desktop, &["photos"]);
    let mut events = UnixStream::connect(desktop.home.join("api.sock")).unwrap();
    events.set_read_timeout(Some(std::time::Duration::from_secs(50))).unwrap();
    events.write_all(b"GET /events HTTP/1.1\r\nHost: cosync\r\n\r\n").unwrap();
    assert!(BufReader::new(events).lines().any(|line| line.unwrap() == "event: space-offered"));

    desktop.json(&["accept", "photos", lab.path("photos-2").to_str().unwrap()]);
    until_file(&lab.path("photos-2/cat"), "picture");
    assert_eq!(desktop.json(&["status", "-s", "photos"])["spaces"][0]["access"], "read");
    until_offers(&desktop, &[]);
}

#[test]
fn either_device_can_end_an_offer() {
    let lab = Lab::new();
    let (laptop, desktop, id) = pair(&lab);
    laptop.json(&["share", lab.folder("photos", &[]).to_str().unwrap(), "--with", &id]);
    until_offers(&desktop, &["photos"]);
    desktop.json(&["accept", "--decline"]);
    until("the answer", || laptop.run(&["status"]).out.contains("has declined `photos`").then_some(()));

    laptop.json(&["invite", "-s", "photos", "--with", &id]);
    until_offers(&desktop, &["photos"]);
    let open = laptop.json(&["invitations", "-s", "photos"])["invitations"].clone();
    assert_eq!(open.as_array().unwrap().len(), 1, "the new offer has replaced the old one");
    laptop.json(&["invitations", "--withdraw", open[0]["code"].as_str().unwrap()]);
    until_offers(&desktop, &[]);
}

fn serve(server: &Node, options: &[&str]) -> String {
    let served = server.json(&[&["serve", "--detach"], options, &LOCAL].concat());
    served["line"].as_str().unwrap().to_owned()
}

/// Returns the room that each space of a server uses, and may use.
fn rooms(server: &Node) -> Vec<(u64, u64)> {
    let room = |space: &Value| Some((space["keeps"]["used"].as_u64()?, space["keeps"]["room"].as_u64()?));
    server.json(&["status"])["spaces"].as_array().unwrap().iter().filter_map(room).collect()
}

#[test]
fn a_server_takes_spaces_only_from_devices_with_its_line_and_all_share_its_room() {
    let lab = Lab::new();
    let ((laptop, desktop, _), server) = (pair(&lab), lab.node("server"));
    std::fs::write(lab.path("notes/a"), "text").unwrap();
    let line = serve(&server, &["--room", "1.5", "MB", "--dir", lab.path("disk").to_str().unwrap()]);
    assert!(laptop.problem(&["join", &line])["hint"].as_str().unwrap().contains("attach"));
    let id = laptop.json(&["attach", &line])["server"]["node"].as_str().unwrap().to_owned();

    laptop.json(&["down"]);
    laptop.up(&[]);
    laptop.json(&["share", lab.folder("photos", &[("b", "picture")]).to_str().unwrap()]);
    until("both spaces in one room", || match rooms(&server)[..] {
        [(a @ 1.., room_a), (b @ 1.., room_b)] => {
            (room_a + b == 1_500_000 && room_b + a == 1_500_000).then_some(())
        }
        _ => None,
    });
    assert_eq!(std::fs::read_dir(lab.path("disk")).unwrap().count(), 2);

    // The desktop is a member of a space on the server, and has no line.
    let own = lab.folder("own", &[]);
    let share = ["share", own.to_str().unwrap(), "--with", &id];
    until("the server", || desktop.json(&["status"])["peers"].to_string().contains(&id).then_some(()));
    assert_eq!(desktop.problem(&share)["exit_code"], 7);
    let new_line = serve(&server, &["--room", "2MB", "--new-line"]);
    assert_eq!(desktop.problem(&["attach", &line])["exit_code"], 5);
    let later = lab.folder("later", &[]);
    assert_eq!(laptop.problem(&["share", later.to_str().unwrap(), "--with", &id])["exit_code"], 7);
    desktop.json(&["attach", &new_line]);
    until("the third space", || (rooms(&server).len() == 3).then_some(()));

    laptop.json(&["attach", "--forget", &id]);
    assert_eq!(laptop.json(&["status"])["servers"], Value::Null);
}

#[test]
fn a_server_takes_spaces_from_another_device_of_the_same_person() {
    let lab = Lab::new();
    let ((laptop, desktop, desktop_id), server) = (pair(&lab), lab.node("server"));
    let attached = laptop.json(&["attach", &serve(&server, &["--room", "1GB"])]);
    let id = attached["server"]["node"].as_str().unwrap();
    let consent = desktop.json(&["device", "consent", laptop.json(&["id"])["node"].as_str().unwrap()]);
    laptop.json(&["device", "add", &desktop_id, consent["consent"].as_str().unwrap()]);

    let own = lab.folder("own", &[("a", "text")]);
    // The desktop learns of the server, and the server of the person, a moment later.
    until("the server", || {
        (desktop.run(&["share", own.to_str().unwrap(), "--with", id]).code == 0).then_some(())
    });
    until_kept(&desktop, "own");
}

#[test]
fn a_hub_gets_no_space_and_a_hold_applies_to_earlier_and_later_spaces() {
    let lab = Lab::new();
    let (laptop, server) = (lab.node("laptop"), lab.node("server"));
    laptop.share(&lab.folder("earlier", &[("x", "1")]), &[]);
    let attached = laptop.json(&["attach", "--hub-only", &serve(&server, &["--room", "1GB"])]);
    let id = attached["server"]["node"].as_str().unwrap();
    assert_eq!(rooms(&server), []);
    assert_eq!(laptop.json(&["status"])["servers"][0]["node"], id);

    laptop.json(&["invite", "--with", id]);
    until_kept(&laptop, "earlier");
    laptop.json(&["down"]);
    assert!(server.run(&["serve", "--room", "1GB", "--hold", "14d"]).out.contains("14 days"));
    // The hold stays after a restart. The server keeps its port, so that the laptop finds it.
    let listen = server.json(&["status"])["listen"][0].clone();
    server.json(&["down"]);
    server.json(&["up", "--detach", "--listen", listen.as_str().unwrap()]);
    laptop.up(&[]);
    laptop.json(&["share", lab.folder("later", &[("x", "2")]).to_str().unwrap(), "--with", id]);
    for space in ["earlier", "later"] {
        until_kept(&laptop, space);
        laptop.json(&["purge", "-s", space, "x", "--yes"]);
        until("the hold", || laptop.run(&["purge", "-s", space]).out.contains("14 days").then_some(()));
    }
}

#[test]
fn a_revoked_server_gets_no_later_space() {
    let lab = Lab::new();
    let (laptop, server) = (lab.node("laptop"), lab.node("server"));
    laptop.share(&lab.folder("earlier", &[("x", "1")]), &[]);
    let attached = laptop.json(&["attach", &serve(&server, &["--room", "1GB"])]);
    until_kept(&laptop, "earlier");
    let is_for_all = || laptop.json(&["status"])["servers"][0]["is_for_all"] == true;
    assert!(is_for_all());
    laptop.json(&["revoke", attached["server"]["node"].as_str().unwrap(), "--yes", "--now"]);
    assert!(!is_for_all());
}

fn until_kept(node: &Node, space: &str) {
    let is_kept = || node.run(&["safe", "-s", space, "--json"]).out.contains("\"files_kept\":1");
    until("the file on the server", || is_kept().then_some(()));
}
