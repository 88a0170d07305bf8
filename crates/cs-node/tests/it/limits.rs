//! Limits for content, and pauses that end by themselves.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::harness::{Lab, Node, until, until_file};

/// Returns two nodes that are in sync, with their folders.
fn pair(lab: &Lab) -> [(Node, PathBuf); 2] {
    let (a, b) = (lab.node("a"), lab.node("b"));
    let (notes, copy) = (lab.folder("notes", &[("hello", "hello")]), lab.path("copy"));
    let invited = a.share(&notes, &["--manage"]);
    b.join(&invited["invitation"], &copy);
    until_file(&copy.join("hello"), "hello");
    [(a, notes), (b, copy)]
}

/// Returns content in which no chunk occurs twice.
fn film(about: u32, bytes: usize) -> Vec<u8> {
    let numbers = (0..bytes as u32 / 4).map(|n| (n ^ about << 24).wrapping_mul(2_654_435_761));
    numbers.flat_map(u32::to_le_bytes).collect()
}

#[test]
fn content_keeps_to_the_limit_of_its_direction() {
    const SECONDS: usize = 12;
    let lab = Lab::new();
    let [(a, notes), (_b, copy)] = pair(&lab);
    a.json(&["limit", "up", "200kB/s"]);
    a.json(&["limit", "down", "100", "kB/s"]);
    let ways = [("up", &notes, &copy, 200_000), ("down", &copy, &notes, 100_000)];
    let begun = Instant::now();
    for (name, from, _, rate) in ways {
        fs::write(from.join(name), film(rate as u32, rate * SECONDS)).unwrap();
    }
    for (name, _, to, rate) in ways {
        until(name, || fs::metadata(to.join(name)).is_ok_and(|film| film.len() > 0).then_some(()));
        assert_eq!(fs::read(to.join(name)).unwrap(), film(rate as u32, rate * SECONDS));
        // A busy machine takes longer, but no machine may be faster.
        let least = Duration::from_secs(SECONDS as u64).mul_f64(0.95);
        assert!(begun.elapsed() >= least, "{name}: {:?}", begun.elapsed());
    }
}

#[test]
fn small_edits_overtake_limited_content() {
    let lab = Lab::new();
    let [(a, notes), (b, copy)] = pair(&lab);
    let ways = [("up", &notes, &copy), ("down", &copy, &notes)];
    for (number, (name, from, _)) in (1..).zip(ways) {
        a.json(&["limit", name, "32kB/s"]);
        // It would take minutes, so the speed of the machine does not decide.
        fs::write(lab.path(name), film(number, 6_000_000)).unwrap();
        fs::rename(lab.path(name), from.join(name)).unwrap();
    }
    until("the films are on their way", || {
        let wanted = [&a, &b].map(|node| node.space()["files_wanted"].clone());
        (wanted == [1, 1]).then_some(())
    });
    for (name, from, to) in ways {
        let note = format!("note {name}");
        fs::write(from.join(&note), name).unwrap();
        until_file(&to.join(&note), name);
        assert!(!to.join(name).exists(), "the film was faster than {note}");
    }
}

#[test]
fn limits_and_the_end_of_a_pause_are_shown_and_survive_a_restart() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.share(&lab.folder("notes", &[]), &[]);
    assert!(node.run(&["limit"]).out.starts_with("No limits."));
    let shown = node.run(&["limit", "up", "2", "MB/s", "0:00-12:00"]).out;
    assert!(shown.contains("2.0 MB/s  00:00-12:00"), "{shown}");
    node.json(&["limit", "up", "10mbit", "12:00-0:00"]);
    node.json(&["pause", "2h"]);
    assert_eq!(node.run(&["down"]).code, 0);
    node.up(&[]);
    let limits = node.json(&["limit"])["limits"].clone();
    let active = limits.as_array().unwrap().iter().filter(|limit| limit["active"] == true);
    assert_eq!((limits[1]["rate"].clone(), active.count()), (1_250_000.into(), 1), "{limits}");
    assert!(node.space()["paused_until_unix_ms"].is_u64());
    let status = node.run(&["status"]).out;
    assert!(status.contains("notes is paused until "), "{status}");
    node.json(&["resume"]);
    assert!(!node.run(&["status"]).out.contains("paused"));
    node.json(&["limit", "up", "none"]);
    assert_eq!(node.json(&["limit"])["limits"], serde_json::json!([]));
}

#[test]
fn a_wrong_limit_is_refused_with_an_example() {
    let lab = Lab::new();
    let node = lab.node("home");
    node.up(&[]);
    for (typed, says) in [
        (&["fast"][..], "`fast`: a rate is a number and a unit"),
        (&["2MB/s", "25:00-26:00"], "`25:00-26:00`: expected two different times of day"),
        (&["8:00-18:00"], "The rate is missing"),
        (&["1kB/s"], "The lowest limit is 32 kB/s."),
        (&["2MB/s", "--device", "nobody"], "nobody"),
    ] {
        let problem = node.problem(&[&["limit", "up"], typed].concat());
        assert!(problem["message"].as_str().unwrap().contains(says), "{typed:?}: {problem}");
    }
    assert_eq!(node.json(&["limit"])["limits"], serde_json::json!([]));
}
