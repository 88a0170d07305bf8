//! What the command line knows about the web interface.

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::harness::{Lab, until};

/// Sends a request to the page of a link, and returns the whole answer.
fn post(link: &str, route: &str, key: &str, body: &str) -> String {
    let host = link.split('/').nth(2).unwrap();
    let mut stream = TcpStream::connect(host).unwrap();
    let length = body.len();
    write!(stream, "POST {route} HTTP/1.0\r\nhost: {host}\r\nx-cosync-key: {key}\r\ncontent-length: {length}\r\n\r\n{body}")
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn sign_ins_are_listed_and_ended_one_by_one_and_status_says_when_the_page_is_open() {
    let lab = Lab::new();
    let node = lab.node("state");
    node.up(&[]);
    assert_eq!(node.json(&["status"])["web_is_open"], false);
    let signed_in = [(); 2].map(|()| {
        let link = node.json(&["web"])["url"].as_str().unwrap().to_owned();
        let answer = post(&link, "/session", "", link.rsplit('#').next().unwrap());
        (link, answer.lines().next_back().unwrap().to_owned())
    });
    let working =
        || signed_in.iter().filter(|(link, key)| post(link, "/view", key, "/").contains("200 OK")).count();
    let listed = node.json(&["web", "--sign-ins"])["sign_ins"].clone();
    assert_eq!((listed.as_array().unwrap().len(), working()), (2, 2));
    assert_eq!(node.problem(&["web", "--sign-out", "none"])["exit_code"], 3);
    node.json(&["web", "--sign-out", &listed[0]["id"].as_str().unwrap()[..10]]);
    assert_eq!(working(), 1);

    node.json(&["web", "--listen", "0", "--host", "nas.example"]);
    assert!(node.run(&["status"]).out.contains("open to the network as https://nas.example/"));
    assert!(node.run(&["doctor"]).err.contains("open to the network"));
}

#[test]
fn a_page_whose_address_is_not_usable_at_the_start_comes_later() {
    let lab = Lab::new();
    let node = lab.node("state");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    node.json(&["id"]);
    lab.folder("state/web", &[("address.json", &format!(r#"{{"listen":"{address}"}}"#))]);
    node.up(&[]);
    let log = || std::fs::read_to_string(node.home.join("cosync.log")).unwrap();
    until("the failure", || log().contains("tries again").then_some(()));
    drop(taken);
    until("the page", || node.home.join("web/serving.json").exists().then_some(()));
}
