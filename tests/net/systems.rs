//! Nodes with the default address, on systems that refuse some of their calls.

use std::fs;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::Command;

use cs_proto::api::{Access, Level, Reply, Request};
use cs_tests::internet::{Host, Internet, Kind};
use cs_tests::real::{Setup, cosync, until};
use serde_json::Value;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Packet, ResourceRecord, TYPE};

use crate::lab::{LIMIT, Lab, arrives, become_equal};

/// `cargo xtask package` also runs this with the static program.
#[test]
fn under_the_limits_of_android_a_node_knows_its_address_finds_names_and_syncs() {
    let Some(internet) = Internet::new() else { return };
    let (lab, home) = (Lab::new(), internet.home(Kind::Port, 2).unwrap());
    let [host, other] = home.hosts() else { unreachable!("it has two hosts") };
    let laptop = Setup::within(other.netns().name(), lab.path("laptop"))
        .with(&["--no-lan", "--listen", "0.0.0.0:4040"])
        .up()
        .unwrap();
    let socket = other.netns().enter(|| UdpSocket::bind("0.0.0.0:53").unwrap());
    let (status, ip) = (laptop.status().unwrap(), other.v4()[0]);
    std::thread::spawn(move || serve_name(&socket, "laptop.example", ip));

    let phone = Termux::new(&lab, host, [home.gateway(), ip]);
    phone.run(&["up", "--detach", "--bootstrap", &format!("{}@laptop.example:4040", status.node)]);
    let listening = phone.run(&["status"])["listen"].to_string();
    assert!(listening.contains(&format!("{}:", host.v4()[0])), "{listening}");
    let is_connected = || (phone.run(&["net"])["sessions"][0]["node"] == status.node).then_some(());
    assert!(until(LIMIT, is_connected).is_some(), "the name is not found");

    let (from, to) = (lab.folder("from", &[]), lab.folder("to", &[]));
    fs::create_dir_all(from.join("a/b")).unwrap();
    fs::write(from.join("a/b/note"), "one").unwrap();
    let invited = phone.run(&["share", from.to_str().unwrap(), "--no-wait"]);
    laptop.join(invited["invitation"].as_str().unwrap(), &to).unwrap();
    become_equal(&from, &to);
    fs::write(to.join("a/b/note"), "two").unwrap();
    arrives(&from.join("a/b/note"), "two");
    fs::rename(to.join("a"), to.join("c")).unwrap();
    become_equal(&from, &to);
    fs::write(from.join("c/b/note"), "three").unwrap();
    arrives(&to.join("c/b/note"), "three");
    phone.run(&["down"]);
}

#[test]
fn doctor_names_the_error_with_which_the_system_refuses_to_send() {
    let Some(internet) = Internet::new() else { return };
    let (lab, home) = (Lab::new(), internet.home(Kind::Port, 2).unwrap());
    let [host, other] = home.hosts() else { unreachable!("it has two hosts") };
    let start =
        |at: &Host, name| Setup::within(at.netns().name(), lab.path(name)).with(&["--no-lan"]).up().unwrap();
    let (node, inviter, ip) = (start(host, "a"), start(other, "b"), other.v4()[0].to_string());
    let forbid = ["-n", host.netns().name(), "route", "add", "prohibit", &ip];
    assert!(Command::new("ip").args(forbid).status().unwrap().success());
    let ticket = inviter.share(&lab.folder("from", &[]), Access::Write).unwrap().invitation;
    assert!(node.ask(&Request::Join { ticket, folder: None, limit_s: Some(2) }).is_err());

    let Ok(Reply::Findings { findings }) = node.ask(&Request::Doctor { subject: None }) else {
        panic!("no findings")
    };
    let found = findings.iter().find(|it| it.finding.contains("(os error 13)") && it.finding.contains(&ip));
    let found = found.unwrap_or_else(|| panic!("{findings:?}"));
    assert_eq!(found.level, Level::Problem);
    assert!(found.advice.as_ref().unwrap().contains("firewall"));
}

/// Runs commands through `android.c`.
struct Termux<'a> {
    host: &'a Host,
    prefix: PathBuf,
    home: PathBuf,
}

impl<'a> Termux<'a> {
    fn new(lab: &Lab, host: &'a Host, name_servers: [Ipv4Addr; 2]) -> Self {
        let servers = name_servers.map(|ip| format!("nameserver {ip}\n")).concat();
        let prefix = lab.folder("usr", &[("android.c", include_str!("android.c"))]);
        lab.folder("usr/etc", &[("resolv.conf", &servers)]);
        assert!(
            Command::new("cc")
                .current_dir(&prefix)
                .args(["android.c", "-o", "android"])
                .status()
                .unwrap()
                .success()
        );
        Self { host, prefix, home: lab.path("phone") }
    }

    fn run(&self, arguments: &[&str]) -> Value {
        let mut command = Command::new(self.prefix.join("android"));
        command
            .arg(cosync())
            .arg("--json")
            .args(arguments)
            .env("COSYNC_HOME", &self.home)
            .env("PREFIX", &self.prefix);
        let done = self.host.netns().enter(|| command.output().unwrap());
        assert!(done.status.success(), "{arguments:?}: {done:?}");
        serde_json::from_slice(&done.stdout).unwrap()
    }
}

/// Stops the node in the background, also if the test fails.
impl Drop for Termux<'_> {
    fn drop(&mut self) {
        let _ = Setup::new(&self.home).ask(&Request::Stop);
    }
}

/// Answers questions for one name, each time after a wrong answer with another ID.
fn serve_name(socket: &UdpSocket, name: &str, ip: Ipv4Addr) {
    let mut buffer = [0; 512];
    socket.set_read_timeout(Some(LIMIT)).unwrap();
    while let Ok((length, from)) = socket.recv_from(&mut buffer) {
        let mut reply = Packet::parse(&buffer[..length]).unwrap().into_reply();
        socket.send_to(&Packet::new_reply(!reply.id()).build_bytes_vec().unwrap(), from).unwrap();
        let asked = reply.questions[0].clone();
        if asked.qname.to_string() == name && asked.qtype == TYPE::A.into() {
            reply.answers.push(ResourceRecord::new(asked.qname, CLASS::IN, 60, RData::A(ip.into())));
        }
        socket.send_to(&reply.build_bytes_vec_compressed().unwrap(), from).unwrap();
    }
}
