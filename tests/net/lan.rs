//! Two devices that do not know each other, connected by a cable: two network namespaces with a
//! link between them.

use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;

use cs_proto::api::Access;
use cs_tests::internet::{Internet, Kind};
use cs_tests::real::{Setup, skipped, until};

use crate::lab::{LIMIT, Lab, arrives, become_equal};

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
