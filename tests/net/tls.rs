//! Real nodes in networks that let only TLS out. They connect through coturn, a TURN server of
//! another project.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use cs_proto::api::Access;
use cs_tests::internet::{Host, Internet, Kind};
use cs_tests::real::{Setup, skipped, until};

use crate::lab::{LIMIT, Lab, arrives};
use crate::matrix::{hub, net};

/// The port of HTTPS, the only one that these homes let out.
const PORT: u16 = 443;

/// A coturn that serves TLS. It ends when this is dropped.
struct Coturn(Child);

impl Coturn {
    /// Starts it on a host. Writes a certificate for its address to `certificate`. `None` if coturn
    /// is not installed.
    fn start(lab: &Lab, host: &Host, certificate: &Path) -> Option<Self> {
        let ip = host.v4()[0].to_string();
        let made = rcgen::generate_simple_self_signed([ip.clone()]).unwrap();
        let key = lab.path("key.pem");
        fs::write(certificate, made.cert.pem()).unwrap();
        fs::write(&key, made.signing_key.serialize_pem()).unwrap();
        fs::write(lab.path("conf"), "").unwrap();
        let file = |name: &str| lab.path(name).display().to_string();
        let mut command = Command::new("ip");
        command.args(["netns", "exec", host.netns().name(), "turnserver", "-c", &file("conf")]);
        command.args(["-L", &ip, "-E", &ip, "--tls-listening-port", &PORT.to_string(), "--no-dtls"]);
        command.args(["--cert", &certificate.display().to_string(), "--pkey", &key.display().to_string()]);
        command.args(["--lt-cred-mech", "-u", "ann:pass", "-r", "lab", "--no-cli", "--log-file", "stdout"]);
        command.args(["--pidfile", &file("pid"), "--userdb", &file("db")]);
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let mut coturn = Self(child);
        let listens = || host.netns().enter(|| std::net::TcpStream::connect((host.v4()[0], PORT)).is_ok());
        if until(LIMIT, || (coturn.has_ended() || listens()).then_some(())).is_none() || coturn.has_ended() {
            skipped("coturn is not installed");
            return None;
        }
        Some(coturn)
    }

    fn has_ended(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }
}

impl Drop for Coturn {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn two_homes_that_let_only_tls_out_sync_over_a_turn_server() {
    let Some(internet) = Internet::new() else { return };
    let lab = Lab::new();
    let (turn, others) = (internet.public("turn", 1), internet.public("hub", 1));
    let certificate = lab.path("turn.pem");
    let Some(_coturn) = Coturn::start(&lab, &turn, &certificate) else { return };
    // The hub must forward signals, but not relay data. So this listener takes the hub's port 443
    // and never answers. A real TLS-only network would also block a relay without TLS.
    let _silent = others.netns().enter(|| TcpListener::bind(("::", PORT)).unwrap());
    let (_hub, contacts) = hub(&lab, &others);
    let homes = [(); 2].map(|()| internet.home(Kind::Block, 1).expect("it needs no miniupnpd"));
    // The first node gets the server by an option, and the second one by `relay-command`.
    let place = format!("{}:{PORT}", turn.v4()[0]);
    let answer =
        format!(r#"{{"uris": ["turns:{place}"], "username": "ann", "password": "pass", "ttl": 600}}"#);
    let second = lab.folder("second", &[("turn.json", &answer)]);
    let command = format!("relay-command = 'cat {}'", second.join("turn.json").display());
    fs::write(second.join("config.toml"), format!("[node]\n{command}\n")).unwrap();
    let relay = format!("ann:pass@{place}/tls");
    let start = |at: usize, name: &str, options: &[&str]| {
        let setup = Setup::within(homes[at].hosts()[0].netns().name(), lab.path(name));
        let setup = setup.with_variable("SSL_CERT_FILE", certificate.display().to_string());
        setup.with(&["--bootstrap", &contacts[0]]).with(options).up().unwrap()
    };
    let nodes = [start(0, "first", &["--relay", &relay]), start(1, "second", &[])];
    for node in &nodes {
        let relays = || net(node).map(|net| net.relays).unwrap_or_default();
        let serves = until(LIMIT, || relays().iter().any(|relay| relay.state == "allocated").then_some(()));
        assert!(serves.is_some(), "the relay does not serve: {:?}", relays());
    }
    let (from, to) = (lab.folder("from", &[("hello.txt", "hello")]), lab.folder("to", &[]));
    let invited = nodes[0].share(&from, Access::Write).unwrap();
    nodes[1].join(&invited.invitation, &to).unwrap();
    arrives(&to.join("hello.txt"), "hello");
    fs::write(to.join("back.txt"), "back").unwrap();
    arrives(&from.join("back.txt"), "back");
}
