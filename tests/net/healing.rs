//! Troubles from the list of `doctor healing` that need real nodes. Each test causes one, and prints
//! how long the node takes to find it and to heal it.

use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cs_proto::api::{Access, Level, Reply, Request};
use cs_tests::internet::{Internet, Kind};
use cs_tests::real::{Node, Setup, until_every};

use crate::disk::small_disk;
use crate::lab::{LIMIT, Lab, Pair, arrives};
use crate::{matrix, nat};

/// Waits until `doctor` reports a trouble in this state.
fn wait_for(node: &Node, found: &str, level: Level) {
    let (begun, mut last) = (Instant::now(), Vec::new());
    let reported = until_every(Duration::from_millis(100), 3 * LIMIT, || {
        let subject = found.contains("parked").then(|| "net".to_owned());
        let Ok(Reply::Findings { findings }) = node.ask(&Request::Doctor { subject }) else { return None };
        last = findings;
        last.iter().any(|one| one.finding.contains(found) && one.level == level).then_some(())
    });
    assert!(reported.is_some(), "{found}: not {level:?} in {last:?}");
    println!("{found}: {level:?} after {:.1} s", begun.elapsed().as_secs_f64());
}

#[test]
fn a_folder_that_was_away_is_used_again() {
    let (lab, found) = (Lab::new(), "The folder could not be used");
    let Pair { nodes, folders, .. } = Pair::in_sync(&lab, &[("x", "old")]);
    fs::rename(&folders[1], lab.path("away")).unwrap();
    wait_for(&nodes[1], found, Level::Waiting);
    fs::write(lab.path("away/x"), "new").unwrap();
    fs::rename(lab.path("away"), &folders[1]).unwrap();
    wait_for(&nodes[1], found, Level::Fine);
    arrives(&folders[0].join("x"), "new");
}

#[test]
fn a_damaged_index_of_a_folder_is_made_again() {
    let (lab, found) = (Lab::new(), "The folder could not be used");
    let Pair { setups, nodes: [_a, b], folders } = Pair::in_sync(&lab, &[("x", "old")]);
    let mut indexes = fs::read_dir(setups[1].home().join("folders")).unwrap();
    let index = indexes.next().unwrap().unwrap().path();
    b.stop().unwrap();
    fs::write(&index, vec![7; fs::read(&index).unwrap().len()]).unwrap();
    let b = setups[1].up().unwrap();
    wait_for(&b, found, Level::Fine);
    fs::write(folders[0].join("x"), "new").unwrap();
    arrives(&folders[1].join("x"), "new");
}

#[test]
fn without_its_index_a_node_takes_no_empty_mount_point_for_its_folder() {
    let (lab, found) = (Lab::new(), "The folder could not be used");
    let Pair { setups, nodes: [_a, b], folders } = Pair::in_sync(&lab, &[("x", "old")]);
    b.stop().unwrap();
    fs::remove_dir_all(setups[1].home().join("folders")).unwrap();
    fs::rename(&folders[1], lab.path("away")).unwrap();
    fs::create_dir(&folders[1]).unwrap();
    let b = setups[1].up().unwrap();
    wait_for(&b, found, Level::Waiting);
    fs::remove_dir(&folders[1]).expect("it is still empty");
    fs::rename(lab.path("away"), &folders[1]).unwrap();
    wait_for(&b, found, Level::Fine);
    fs::write(folders[0].join("x"), "new").unwrap();
    arrives(&folders[1].join("x"), "new");
}

#[test]
fn a_full_state_disk_is_used_again_when_it_has_room() {
    let (lab, found) = (Lab::new(), "cosync could not write to the state directory");
    let Some(mount) = small_disk(lab.path("small"), 24) else { return };
    let node = Setup::new(mount.path().join("home")).up().unwrap();
    node.share(&lab.folder("folder", &[]), Access::Write).unwrap();
    let filler = mount.fill("filler", 0).unwrap();
    let value = "x".repeat(900_000).into();
    assert!(node.ask(&Request::Put { space: None, path: "large".into(), value }).is_err());
    wait_for(&node, found, Level::Waiting);
    fs::remove_file(filler).unwrap();
    wait_for(&node, found, Level::Fine);
}

/// While its session is parked, a node sends no other keep-alives to the relay of a hub. This hub
/// does not relay over TCP, so that way stays unreachable.
#[test]
fn the_relay_of_a_hub_that_has_parked_the_session_is_missed_and_used_again() {
    let Some(internet) = Internet::new() else { return };
    let Some(home) = internet.home(Kind::Port, 1) else { return };
    let (lab, host) = (Lab::new(), internet.public("hub", 2));
    let (hub, contact) = nat::hub(&lab, &host);
    let node = nat::node(&lab, "a", &home.hosts()[0], &contact);
    wait_for(&hub, "parked", Level::Fine);
    hub.kill().unwrap();
    wait_for(&node, "A relay did not answer", Level::Waiting);
    let _hub = nat::hub(&lab, &host);
    wait_for(&node, "A relay did not answer", Level::Fine);
}

/// The hub relays over TCP only, since the home blocks UDP. No reset tells the node that it is gone.
#[test]
fn a_relay_over_tcp_that_falls_silent_is_missed_and_used_again() {
    let Some(internet) = Internet::new() else { return };
    let Some(home) = internet.home(Kind::Block, 1) else { return };
    let (lab, host) = (Lab::new(), internet.public("hub", 1));
    let (hub, contacts) = matrix::hub(&lab, &host);
    let node = matrix::node(&lab, "a", &home.hosts()[0], &contacts[..1]);
    wait_for_allocation(&node);
    let signal = |name| {
        let kill = format!("kill {name} {}", hub.pid());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
    };
    signal("-STOP");
    wait_for(&node, "A relay did not answer", Level::Waiting);
    signal("-CONT");
    wait_for(&node, "A relay did not answer", Level::Fine);
}

fn wait_for_allocation(node: &Node) {
    let is_allocated = || matrix::net(node)?.relays.iter().find(|relay| relay.state == "allocated").map(drop);
    assert!(until_every(Duration::from_millis(100), LIMIT, is_allocated).is_some());
}

/// Passes datagrams between one client and `server`, until it has had none for a minute. Holds each
/// answer back for `delay_ms`.
fn slow_line(socket: UdpSocket, server: SocketAddr, delay_ms: Arc<AtomicU64>) {
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let (socket, mut client, mut buffer) = (Arc::new(socket), server, [0; 2048]);
    while let Ok((length, from)) = socket.recv_from(&mut buffer) {
        let (socket, bytes) = (socket.clone(), buffer[..length].to_vec());
        if from != server {
            client = from;
            socket.send_to(&bytes, server).unwrap();
            continue;
        }
        let delay = Duration::from_millis(delay_ms.load(Ordering::Relaxed));
        std::thread::spawn(move || {
            std::thread::sleep(delay);
            socket.send_to(&bytes, client)
        });
    }
}

#[test]
fn an_idle_relay_that_becomes_slow_is_found_and_so_is_its_recovery() {
    let Some(internet) = Internet::new() else { return };
    let Some(home) = internet.home(Kind::Sym, 1) else { return };
    let (lab, [host, between]) = (Lab::new(), ["hub", "line"].map(|name| internet.public(name, 1)));
    let (_hub, contacts) = matrix::hub(&lab, &host);
    let (id, server) = contacts[0].split_once('@').unwrap();
    let socket = between.netns().enter(|| UdpSocket::bind((between.v4()[0], 0))).unwrap();
    let (relay, server) = (format!("{id}@{}", socket.local_addr().unwrap()), server.parse().unwrap());
    let delay_ms = Arc::new(AtomicU64::new(0));
    let delay = delay_ms.clone();
    std::thread::spawn(move || slow_line(socket, server, delay));
    let setup = Setup::within(home.hosts()[0].netns().name(), lab.path("a"));
    let node = setup.with(&["--relay", &relay]).up().unwrap();
    wait_for_allocation(&node);
    delay_ms.store(1200, Ordering::Relaxed);
    wait_for(&node, "A relay was slow", Level::Waiting);
    delay_ms.store(0, Ordering::Relaxed);
    wait_for(&node, "A relay was slow", Level::Fine);
}
