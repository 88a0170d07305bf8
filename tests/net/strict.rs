//! A device joins through the team's server from networks in which a browser works, and little else.

use std::io::{BufRead, BufReader, Write, copy};
use std::net::{TcpListener, TcpStream};
use std::thread;

use cs_identity::SecretKey;
use cs_tests::internet::{Internet, Kind};

use crate::lab::Lab;
use crate::shell::{Shell, invitation_in};

/// Lets a colleague join and sync. `prepare` changes her network, and returns what comes before her `join`.
fn joins(prepare: impl FnOnce(&Internet, &Shell) -> String) {
    joins_and_then(prepare, |_, _| ());
}

/// The same. `then` gets the shells of the lead and the colleague afterwards.
fn joins_and_then(prepare: impl FnOnce(&Internet, &Shell) -> String, then: impl FnOnce(&Shell, &Shell)) {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = internet.public("server", 1);
    let server = Shell::new(&lab, "server", &rented);
    let homes = ["lead", "ann"].map(|name| (name, internet.home(Kind::Port, 1).unwrap()));
    let [lead, ann] = homes.each_ref().map(|(name, home)| Shell::new(&lab, name, &home.hosts()[0]));
    let served = server.run("cosync serve --room 1G --detach");
    lead.run("mkdir notes && seq 100000 >notes/a && cosync share notes --detach");
    lead.run(&format!("cosync attach {} --hub-only", invitation_in(&served).unwrap()));
    let before = prepare(&internet, &ann);
    let invited = lead.run("cosync invite");
    ann.run(&format!("{before} cosync join {} notes --detach", invitation_in(&invited).unwrap()));
    ann.until("tail -1 notes/a", "100000");
    ann.run("echo back >notes/b");
    lead.until("cat notes/b", "back");
    then(&lead, &ann);
}

#[test]
fn a_first_start_where_udp_is_blocked_leads_to_tcp() {
    joins(|_, ann| {
        let chain = "add table inet f; add chain inet f out { type filter hook output priority 0; }";
        ann.run(&format!("nft '{chain}; add rule inet f out meta l4proto udp drop'"));
        String::new()
    });
}

#[test]
fn a_small_mtu_leads_to_tcp() {
    joins(|_, _| "ip link set $(ip -o route show default | cut -d' ' -f5) mtu 1200 &&".to_owned());
}

#[test]
fn an_mtu_that_shrinks_without_notice_leads_to_tcp() {
    joins_and_then(
        |_, _| String::new(),
        |lead, ann| {
            for hook in ["input", "output"] {
                let chain = format!("add chain inet f {hook} {{ type filter hook {hook} priority 0; }}");
                let rule = format!("add rule inet f {hook} meta l4proto udp meta length gt 1100 drop");
                ann.run(&format!("nft 'add table inet f; {chain}; {rule}'"));
            }
            lead.run("seq 200000 >notes/c");
            ann.until("tail -1 notes/c", "200000");
        },
    );
}

#[test]
fn the_only_way_out_is_a_proxy_with_a_password() {
    let mut kept = None;
    joins(|internet, ann| {
        let host = kept.insert(internet.public("proxy", 1));
        let address = host.v4()[0];
        host.netns().enter(|| {
            let listener = TcpListener::bind((address, 3128)).unwrap();
            thread::spawn(move || listener.incoming().flatten().for_each(|client| _ = tunnel(client)));
        });
        let chain = "add table inet f; add chain inet f out { type filter hook output priority 0; }";
        let rules = "add rule inet f out tcp dport 3128 accept; add rule inet f out oif != lo drop";
        ann.run(&format!("nft '{chain}; {rules}'"));
        let hub = format!("{}@{address}:4040", SecretKey::from_bytes([1; 32]).node_id());
        ann.run(&format!("HTTPS_PROXY=http://ann:wrong@{address}:3128 cosync up --detach --bootstrap {hub}"));
        ann.until("cosync doctor net || true", "The proxy does not lead to");
        ann.run("cosync down && cosync config unset bootstrap");
        format!("HTTPS_PROXY=http://ann:secret@{address}:3128")
    });
}

/// Serves one `CONNECT` to the port of HTTPS.
fn tunnel(mut client: TcpStream) -> Option<()> {
    let head: Vec<String> =
        BufReader::new(&client).lines().map_while(|line| line.ok().filter(|line| !line.is_empty())).collect();
    head.iter().find(|line| line.ends_with("Basic YW5uOnNlY3JldA=="))?;
    let target = head[0].strip_prefix("CONNECT ")?.split(' ').next().filter(|it| it.ends_with(":443"))?;
    let server = TcpStream::connect(target).ok()?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").ok()?;
    for (mut from, mut to) in [(client.try_clone().ok()?, server.try_clone().ok()?), (server, client)] {
        thread::spawn(move || copy(&mut from, &mut to));
    }
    Some(())
}

#[test]
fn a_code_works_through_the_second_address_of_a_server() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = internet.public("server", 2);
    let server = Shell::new(&lab, "server", &rented);
    let homes = ["lead", "ann"].map(|name| (name, internet.home(Kind::Port, 1).unwrap()));
    let [lead, ann] = homes.each_ref().map(|(name, home)| Shell::new(&lab, name, &home.hosts()[0]));
    let id = server.run("cosync serve --room 1G --detach >/dev/null 2>&1 && cosync id");
    let up = format!("cosync up --detach --bootstrap {}@{}:4040", id.trim(), rented.v4()[1]);
    lead.run(&format!("{up} && mkdir notes && echo text >notes/a && cosync share notes"));
    let invited = lead.run("cosync invite");
    let code = invited.split_whitespace().skip_while(|word| *word != "join").find(|word| word.len() == 11);
    ann.run(&format!("{up} && cosync join {} notes", code.unwrap()));
    ann.until("cat notes/a", "text");
}
