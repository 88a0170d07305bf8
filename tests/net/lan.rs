//! Two devices that do not know each other, connected by a cable: two network namespaces with a
//! link between them.

use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;

use cs_proto::api::Access;
use cs_tests::internet::{Home, Internet, Kind};
use cs_tests::real::{Setup, skipped, until};

use crate::lab::{LIMIT, Lab, arrives, become_equal};
use crate::shell::{Shell, invitation_in};

/// Two namespaces and the cable between them. They are removed at the end.
struct Cable {
    ends: [String; 2],
}

impl Cable {
    /// Returns `None` and reports that the test is skipped, if creating namespaces is not allowed.
    fn new() -> Option<Self> {
        let ends = ["a", "b"].map(|end| format!("cosync-{end}-{}", std::process::id()));
        let [a, b] = &ends;
        if !ip(&["netns", "add", a]) {
            skipped("only root, with iproute2, can make the networks of this test");
            return None;
        }
        let cable = Self { ends: ends.clone() };
        assert!(ip(&["netns", "add", b]));
        assert!(ip(&["link", "add", "eth0", "netns", a, "type", "veth", "peer", "name", "eth0", "netns", b]));
        for (end, addr) in [(a, "10.77.0.1/24"), (b, "10.77.0.2/24")] {
            assert!(ip(&["-n", end, "addr", "add", addr, "dev", "eth0"]));
            assert!(ip(&["-n", end, "link", "set", "lo", "up"]));
            assert!(ip(&["-n", end, "link", "set", "eth0", "up"]));
        }
        // A new link carries no packets for a moment.
        let is_up = |end: &String| is_up(end).then_some(());
        assert!(ends.iter().all(|end| until(LIMIT, || is_up(end)).is_some()), "the cable does not come up");
        Some(cable)
    }
}

impl Drop for Cable {
    fn drop(&mut self) {
        self.ends.iter().for_each(|end| _ = ip(&["netns", "del", end]));
    }
}

fn ip(arguments: &[&str]) -> bool {
    Command::new("ip").args(arguments).output().is_ok_and(|output| output.status.success())
}

/// Returns whether the interface of a namespace carries packets.
fn is_up(end: &str) -> bool {
    let told = Command::new("ip").args(["-n", end, "-brief", "link", "show", "dev", "eth0"]).output();
    told.is_ok_and(|told| String::from_utf8_lossy(&told.stdout).contains(" UP "))
}

#[test]
fn two_devices_on_one_local_network_connect_by_a_code_alone() {
    let Some(cable) = Cable::new() else { return };
    let lab = Lab::new();
    let [a, b] = [0, 1].map(|end| {
        let home = lab.path(["a", "b"][end]);
        Setup::within(&cable.ends[end], home).up().unwrap()
    });
    let (from, to) = (lab.folder("from", &[("first.txt", "one")]), lab.folder("to", &[]));
    let invited = a.share(&from, Access::Write).unwrap();
    b.join(&invited.code, &to).unwrap();
    become_equal(&from, &to);
    std::fs::write(to.join("second.txt"), "two").unwrap();
    arrives(&from.join("second.txt"), "two");
}

/// A goodbye is a record with a lifetime of 0 (RFC 6762, section 10.1).
#[test]
fn a_node_that_stops_says_goodbye_to_the_local_network() {
    const POINTER_IN_INTERNET: [u8; 4] = [0, 12, 0, 1];
    let Some(internet) = Internet::new() else { return };
    let (lab, home) = (Lab::new(), internet.home(Kind::Port, 2).unwrap());
    let [host, neighbour] = home.hosts() else { unreachable!("it has two hosts") };
    let socket = neighbour.netns().enter(|| UdpSocket::bind("0.0.0.0:5353").unwrap());
    socket.join_multicast_v4(&Ipv4Addr::new(224, 0, 0, 251), &neighbour.v4()[0]).unwrap();
    socket.set_read_timeout(Some(LIMIT)).unwrap();
    let hears = |is_goodbye: bool| loop {
        let mut packet = [0; 2048];
        let length = socket.recv(&mut packet).expect("the announcement or the goodbye arrives");
        let is_answer = packet[2] & 0x80 != 0;
        let fits = |at: &[u8]| at[..4] == POINTER_IN_INTERNET && (at[4..] == [0; 4]) == is_goodbye;
        if is_answer && packet[..length].windows(8).any(fits) {
            break;
        }
    };
    let node = Setup::within(host.netns().name(), lab.path("a")).up().unwrap();
    node.share(&lab.folder("from", &[]), Access::Write).unwrap();
    hears(false);
    assert!(node.stop().unwrap().success());
    hears(true);
}

/// Returns two devices of one home.
fn neighbours(lab: &Lab, home: &Home) -> [Shell; 2] {
    [0, 1].map(|at| Shell::new(lab, &format!("device{at}"), &home.hosts()[at]))
}

/// Shares a new folder, and returns the command that joins it by the code.
fn offer(shell: &Shell, name: &str) -> String {
    let said = shell.run(&format!("mkdir {name} && cosync share {name} --detach"));
    let code = said.split_whitespace().find(|word| word.len() == 11 && word.find('-') == Some(5));
    format!("cosync join {} {name} --detach", code.expect(&said))
}

fn block(shell: &Shell, packets: &str) {
    let chain = "add table inet f; add chain inet f in { type filter hook input priority 0; }";
    shell.run(&format!("nft '{chain}; add rule inet f in {packets} drop'"));
}

/// NODE-7.
#[test]
fn a_code_is_found_after_an_offer_and_by_a_device_that_missed_its_announcement() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, 2).unwrap();
    let [inviter, joiner] = neighbours(&lab, &home);
    joiner.run(&offer(&inviter, "notes"));
    inviter.run(&format!("mkdir photos && cosync share photos --with {}", joiner.run("cosync id").trim()));
    joiner.run(&offer(&inviter, "music"));
    block(&joiner, "udp dport 5353");
    joiner.run(&offer(&inviter, "films"));
}

#[test]
fn a_join_names_the_address_and_the_firewall_of_an_inviter_that_does_not_answer() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, 2).unwrap();
    let [inviter, joiner] = neighbours(&lab, &home);
    block(&inviter, "udp dport != 5353 ct state new");
    let said = joiner.try_run(&format!("{} --timeout 8s", offer(&inviter, "notes"))).unwrap_err();
    assert!(
        said.contains(&format!("{}:61000", home.hosts()[0].v4()[0])) && said.contains("firewall"),
        "{said}"
    );
}

#[test]
fn the_documented_ports_are_enough_and_each_node_of_a_machine_keeps_its_port() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, 2).unwrap();
    let [inviter, joiner] = neighbours(&lab, &home);
    block(&inviter, "udp dport != { 5353, 61000 } ct state new");
    joiner.run(&offer(&inviter, "notes"));

    let second = Shell::new(&lab, "second", &home.hosts()[1]);
    second.run(&offer(&inviter, "photos"));
    joiner.run("cosync down");
    assert!(
        !second.run("cosync down && cosync up --detach && cosync net | grep ^addresses").contains(":61000")
    );
    assert!(joiner.run("cosync up --detach && cosync net | grep ^addresses").contains(":61000"));
}

#[test]
fn an_invitation_has_the_real_address_of_a_machine_with_many_bridges() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, 2).unwrap();
    let [inviter, joiner] = neighbours(&lab, &home);
    for at in 0..14 {
        inviter
            .run(&format!("ip link add b{at} up type bridge && ip addr add 10.0.0.{}/32 dev b{at}", at + 1));
    }
    let said = inviter.run("mkdir notes && cosync share notes --detach --no-lan");
    joiner.run(&format!("cosync join {} notes --detach --no-lan", invitation_in(&said).unwrap()));
}

/// TP-16.
#[test]
fn devices_find_each_other_after_both_got_new_addresses_during_an_outage() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, 2).unwrap();
    let both = neighbours(&lab, &home);
    both.iter().for_each(|shell| _ = shell.run("sysctl -w net.ipv6.conf.eth0.disable_ipv6=1"));
    both[1].run(&offer(&both[0], "notes"));
    both.iter().for_each(|shell| block(shell, "iifname eth0"));
    for (shell, host) in both.iter().zip(home.hosts()) {
        let [a, b, c, last] = host.v4()[0].octets();
        shell.run(&format!("ip -4 addr flush dev eth0 && ip addr add {a}.{b}.{c}.{}/24 dev eth0", last + 50));
    }
    let is_apart = || both.iter().all(|shell| !shell.run("cosync net").contains("in use")).then_some(());
    until(LIMIT, is_apart).expect("the session ends");
    both.iter().for_each(|shell| _ = shell.run("nft delete table inet f"));
    both[0].run("echo new > notes/new");
    until(3 * LIMIT, || both[1].try_run("test -e notes/new").ok()).expect("the file arrives");
}
