//! Invalid packets, damaged disks and a second node: nothing crashes or is lost, and the message
//! says what to do.

use std::fs;
use std::net::UdpSocket;
use std::path::Path;

use cs_tests::real::fill;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::lab::{Lab, Pair, arrives, become_equal, rests};

#[test]
fn random_packets_do_not_stop_a_node() {
    const PACKETS: usize = 10_000;
    let lab = Lab::new();
    let mut pair = Pair::in_sync(&lab, &[("before.txt", "before")]);
    let port = pair.nodes[0].status().unwrap().listen[0].clone();
    fill(&pair.folders[0].join("large.bin"), 8 << 20, 5).unwrap();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(11);
    let mut packet = vec![0; 1500];
    for number in 0..PACKETS {
        let length = rng.random_range(0..=packet.len());
        rng.fill_bytes(&mut packet[..length]);
        // Tries every first byte, since it selects the protocol on the port.
        packet[0] = (number % 256) as u8;
        // A full buffer drops the packet, as a network would.
        let _ = socket.send_to(&packet[..length], &port);
    }
    pair.become_equal();
    fs::write(pair.folders[1].join("after.txt"), "after").unwrap();
    arrives(&pair.folders[0].join("after.txt"), "after");
    assert!(pair.nodes.iter_mut().all(|node| !node.has_ended()));
}

#[test]
fn a_second_node_on_the_same_state_is_refused_and_the_first_goes_on() {
    let lab = Lab::new();
    let setup = lab.setup("a");
    let mut node = setup.up().unwrap();
    let refused = setup.command(&["up"]).output().unwrap();
    assert_eq!(refused.status.code(), Some(4));
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(told.contains("running already") && told.contains("cosync down"), "{told}");
    assert!(node.status().is_ok() && !node.has_ended());
}

#[test]
fn a_damaged_log_is_reported_and_salvaged_on_request() {
    // Statements are early in the log, and operations later. Damage in any place must not lose a
    // file. It may hit a record that a newer one has replaced; then nothing is lost.
    let told: Vec<usize> = (1..10).filter(|tenth| salvage(*tenth)).collect();
    assert!(told.len() >= 2, "damage was told only at these tenths: {told:?}");
}

/// Damages the log at this many tenths of its length, and salvages it. Returns whether a start
/// reported the damage.
fn salvage(tenth: usize) -> bool {
    const FILES: [(&str, &str); 3] = [("first.txt", "one"), ("second.txt", "two"), ("third.txt", "three")];
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[]);
    rests(&pair.nodes[1]);
    // Written after the other device was admitted, so that the operations name the statement that
    // admitted it.
    FILES.iter().for_each(|(name, text)| fs::write(pair.folders[0].join(name), text).unwrap());
    FILES.iter().for_each(|(name, text)| arrives(&pair.folders[1].join(name), text));
    let Pair { setups, nodes: [a, _b], folders } = pair;
    a.stop().unwrap();
    let store = setups[0].home().join("store");
    flip_a_byte(&store, tenth);
    let before = segments_of(&store);

    let is_told = match setups[0].start(&["--json", "up"]) {
        Ok((unhurt, _)) => {
            unhurt.stop().unwrap();
            false
        }
        Err(refused) => {
            let told = refused.to_string();
            assert!(told.contains("is damaged") && told.contains("--salvage"), "{told}");
            let again = setups[0].command(&["--json", "up"]).output().unwrap();
            assert_eq!(again.status.code(), Some(10), "{again:?}");
            assert!(segments_of(&store) == before, "a refusal changes nothing");
            true
        }
    };

    let (_salvaged, _) = setups[0].start(&["--json", "up", "--salvage"]).unwrap();
    fs::write(folders[1].join("fourth.txt"), "four").unwrap();
    arrives(&folders[0].join("fourth.txt"), "four");
    become_equal(&folders[0], &folders[1]);
    for (name, text) in FILES {
        assert_eq!(fs::read_to_string(folders[0].join(name)).unwrap(), text, "damaged at {tenth} tenths");
    }
    is_told
}

/// Changes a byte in the largest segment of the log. Intact records follow it, so this does not
/// look like an interrupted write.
fn flip_a_byte(store: &Path, tenth: usize) {
    let segments = fs::read_dir(store).unwrap().map(|entry| entry.unwrap().path());
    let logs = segments.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("log-"));
    let segment = logs.max_by_key(|path| path.metadata().unwrap().len()).expect("there is a segment");
    let mut bytes = fs::read(&segment).unwrap();
    let written = bytes.iter().rposition(|byte| *byte != 0).expect("something is written");
    bytes[written * tenth / 10] ^= 1;
    fs::write(&segment, bytes).unwrap();
}

/// Returns the segments of the log. The index is only a copy, and shrinks when it is opened.
fn segments_of(store: &Path) -> Vec<(String, Vec<u8>)> {
    let entries = fs::read_dir(store).unwrap().map(|entry| entry.unwrap());
    let name = |entry: &fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
    let logs = entries.filter(|entry| name(entry).starts_with("log-"));
    let mut segments: Vec<_> = logs.map(|entry| (name(&entry), fs::read(entry.path()).unwrap())).collect();
    segments.sort();
    segments
}
