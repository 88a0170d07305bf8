//! Compares a session with a TCP connection on the same simulated line, which has a long delay,
//! packet loss or little bandwidth. Also measures how long a session delivers nothing after its
//! path has died. Needs root.

mod death;
mod session;
mod tcp;

use std::time::Duration;

use cs_tests::internet::{Host, Internet, Quality};
use serde_json::json;

/// Duration of each measurement.
const TIME: Duration = Duration::from_secs(5);
/// A megabit a second, in bytes a second.
const MBIT: u64 = 125_000;
/// Number of rounds. The session and the TCP connection take turns. The median is printed.
const ROUNDS: usize = 3;

fn main() {
    for round_trip in [20, 100] {
        measure_death(Duration::from_millis(round_trip));
    }
    let Some(internet) = Internet::new() else { return };
    let hosts = ["near", "far"].map(|name| internet.public(name, 1));
    let hosts = [&hosts[0], &hosts[1]];
    let ms = Duration::from_millis;
    let any = Quality::default();
    for (row, quality) in [
        ("50 ms, 1 % lost", Quality { delay: ms(25), loss_permille: 10, ..any }),
        ("50 ms, 50 Mbit/s", Quality { delay: ms(25), rate: Some(50 * MBIT), ..any }),
        (
            "150 ms, 50 Mbit/s, 0.1 % lost",
            Quality { delay: ms(75), rate: Some(50 * MBIT), loss_permille: 1, ..any },
        ),
        ("2 to 12 ms, 100 Mbit/s", Quality { delay: ms(1), jitter: ms(5), rate: Some(100 * MBIT), ..any }),
        ("0 ms, 100 Mbit/s", Quality { rate: Some(100 * MBIT), ..any }),
    ] {
        let _line = internet.line(hosts, quality);
        measure(row, hosts);
    }
}

fn measure_death(round_trip: Duration) {
    let mut stalls = [(); ROUNDS].map(|()| death::run(round_trip).as_millis());
    stalls.sort_unstable();
    let row = json!({
        "row": format!("{} ms, the path in use dies", round_trip.as_millis()),
        "metric": "standstill",
        "unit": "ms",
        "ours": stalls[ROUNDS / 2] as f64,
        "peer": "a round trip",
        "peer_value": round_trip.as_millis() as f64,
    });
    println!("{row}");
}

fn measure(row: &str, hosts: [&Host; 2]) {
    let mut received: [Vec<u64>; 2] = Default::default();
    for _ in 0..ROUNDS {
        received[0].push(session::run(hosts, TIME));
        received[1].push(tcp::run(hosts, TIME));
    }
    let [ours, tcp] = received.map(|mut bytes| {
        bytes.sort_unstable();
        (bytes[ROUNDS / 2] as f64 * 8e-4 / TIME.as_secs_f64()).round() / 100.0
    });
    let row = json!({
        "row": row,
        "metric": "goodput",
        "unit": "Mbit/s",
        "ours": ours,
        "peer": format!("TCP, {}", tcp::control()),
        "peer_value": tcp,
        "goal": ">= peer",
        "met": ours >= tcp,
    });
    println!("{row}");
}
