//! What the command line knows about the web interface.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::harness::{Lab, Node, until};

/// Sends a request to the page of a link, and returns the whole answer.
fn post(link: &str, route: &str, key: &str, body: &str) -> String {
    send(link, &format!("POST {route}"), key, body)
}

fn send(link: &str, request: &str, key: &str, body: &str) -> String {
    let host = link.split('/').nth(2).unwrap();
    let mut stream = TcpStream::connect(host).unwrap();
    let length = body.len();
    write!(
        stream,
        "{request} HTTP/1.0\r\nhost: {host}\r\nx-cosync-key: {key}\r\ncontent-length: {length}\r\n\r\n{body}"
    )
    .unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

/// A browser that is signed in.
pub(crate) struct Browser {
    link: String,
    key: String,
}

impl Browser {
    pub(crate) fn of(node: &Node) -> Self {
        let link = node.json(&["web"])["url"].as_str().unwrap().to_owned();
        Self::with_token(link.clone(), link.rsplit('#').next().unwrap())
    }

    fn with_token(link: String, token: &str) -> Self {
        let key = post(&link, "/session", "", token).lines().next_back().unwrap().to_owned();
        Self { link, key }
    }

    fn phone(&self) -> Self {
        let dialog = self.act(&json!({ "request": "sign-in-link", "page": self.link.split('#').next() }));
        let token = dialog.split(|it: char| !it.is_ascii_hexdigit()).find(|word| word.len() == 64);
        Self::with_token(self.link.clone(), token.unwrap())
    }

    pub(crate) fn view(&self, page: &str) -> String {
        post(&self.link, "/view", &self.key, page)
    }

    pub(crate) fn act(&self, form: &Value) -> String {
        post(&self.link, "/do", &self.key, &form.to_string())
    }

    /// Follows the link of a download.
    fn follow(&self, answer: &str) -> String {
        let id = answer.split("href=\"file/").nth(1).unwrap();
        send(&self.link, &format!("GET /file/{id:.64}"), "", "")
    }
}

/// NODE-111, NODE-112.
#[test]
fn a_phone_reaches_no_hidden_file_and_its_links_end_with_its_sign_in() {
    let lab = Lab::new();
    let node = lab.node("state");
    lab.folder("notes/d", &[(".env", "secret"), ("plain", "open")]);
    lab.folder("notes/e", &[(".env", "secret")]);
    lab.folder("notes/f", &[("plain", "open")]);
    let space = node.share(&lab.path("notes"), &[])["space"].as_str().unwrap().to_owned();
    until("the scan", || (node.space()["files"] == 4).then_some(()));
    let computer = Browser::of(&node);
    let phone = computer.phone();
    let form =
        |request: &str, path: &str| json!({ "request": request, "space": space, "path": path, "name": "n" });
    let restore = |first: &str, second: &str| {
        let words = "restore";
        json!({ "request": "command", "words": words, "--space": space, "1": first, "2": second })
    };
    assert!(computer.act(&form("delete-path", "e")).contains("200 OK"));
    assert!(phone.act(&form("delete-path", "f")).contains("200 OK"));
    until("the deletions", || (node.space()["files"] == 2).then_some(()));

    let on_disk = lab.path("notes/e");
    for refused in [
        form("download", "d/.env"),
        form("preview", "d/.env"),
        form("delete-path", "d"),
        form("rename-path", "d"),
        restore("e", ""),
        restore("f", "e"),
        restore("f", "e/.env"),
        restore(on_disk.to_str().unwrap(), ""),
    ] {
        assert!(phone.act(&refused).contains("This browser"), "{refused}");
    }
    assert!(phone.act(&restore("f", "")).contains("200 OK"));
    for page in
        [format!("/files/{space}/d"), format!("/deleted/{space}/e"), format!("/versions/{space}/d/.env")]
    {
        assert!(computer.view(&page).contains(".env") && !phone.view(&page).contains(".env"), "{page}");
    }
    let zip = phone.follow(&phone.act(&form("zip", "")));
    assert!(zip.contains("d/plain") && !zip.contains(".env"));

    let link = phone.act(&form("zip", ""));
    node.json(&["web", "--sign-out"]);
    assert!(phone.follow(&link).contains("403 Forbidden"));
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
