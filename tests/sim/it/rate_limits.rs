//! The limits for content that one node passes to its driver (NODE-30).

use std::time::Duration;

use cs_engine::{Config, Input, NodeCore, Output};
use cs_identity::SecretKey;
use cs_proto::api::{Direction, Problem, Reply, Request};
use cs_store::{MemDisk, OpenOptions, Store};
use cs_transport::net::Rates;

const HOUR: Duration = Duration::from_secs(60 * 60);

/// The lowest limit, in bytes per second.
const LEAST: u64 = 32_000;

/// Starts a node at midnight UTC.
fn start(disk: &MemDisk) -> NodeCore<MemDisk> {
    let (store, _) = Store::open(disk.clone(), OpenOptions::default()).expect("an intact disk");
    let config = Config { unix_ms: 20_000 * 24 * HOUR.as_millis() as u64, ..Config::default() };
    let secret = SecretKey::from_bytes([1; 32]);
    NodeCore::new(config, secret, store, Duration::ZERO, Box::new(|| [7; 32]))
}

fn ask(core: &mut NodeCore<MemDisk>, now: Duration, request: Request) -> Result<Reply, Problem> {
    core.handle_input(now, Input::Command { id: 1, request }).expect("no peer is concerned");
    let mut answers = std::iter::from_fn(|| core.poll_output()).filter_map(|output| match output {
        Output::Answer { result, .. } => Some(result),
        _ => None,
    });
    answers.next().expect("an answer")
}

fn up(rate: u64, times: &str, device: Option<String>) -> Request {
    Request::SetLimit { direction: Direction::Up, rate: Some(rate), times: times.parse().ok(), device }
}

#[test]
fn limits_hold_at_their_time_of_day_and_survive_a_restart() {
    let disk = MemDisk::new();
    let mut core = start(&disk);
    core.set_utc_offset(2 * 60 * 60);
    ask(&mut core, Duration::ZERO, up(50_000, "8:00-18:00", None)).expect("a good limit");
    assert_eq!(core.take_rates(), None, "it is 2:00");
    drop(core);
    let mut core = start(&disk);
    core.set_utc_offset(2 * 60 * 60);
    let mut changes = Vec::new();
    while let Some(at) = core.poll_timeout().filter(|at| *at <= 40 * HOUR) {
        core.handle_timeout(at);
        while core.poll_output().is_some() {}
        changes.extend(core.take_rates().map(|(sending, _)| (at, sending.all)));
    }
    let limit = Some(50_000);
    assert_eq!(changes, [(6 * HOUR, limit), (16 * HOUR, None), (30 * HOUR, limit), (40 * HOUR, None)]);
    let Ok(Reply::Limits { limits, .. }) = ask(&mut core, 40 * HOUR, Request::Limits) else { panic!() };
    assert_eq!((limits.len(), limits[0].active), (1, false));
}

#[test]
fn content_waits_on_a_metered_network_unless_the_user_allowed_it() {
    let mut core = start(&MemDisk::new());
    let stopped = |(sending, receiving): (Rates, Rates)| [sending.all, receiving.all] == [Some(0); 2];
    core.set_metered(true);
    assert_eq!(core.take_rates().map(stopped), Some(true));
    ask(&mut core, HOUR, up(50_000, "", None)).expect("a good limit");
    assert_eq!(core.take_rates(), None, "it waits all the same");
    ask(&mut core, HOUR, Request::UseMetered { allowed: true }).expect("a choice");
    assert_eq!(core.take_rates().map(|(sending, _)| sending.all), Some(Some(50_000)));
    ask(&mut core, HOUR, Request::UseMetered { allowed: false }).expect("a choice");
    assert_eq!(core.take_rates().map(stopped), Some(true));
    core.set_metered(false);
    assert_eq!(core.take_rates().map(stopped), Some(false));
}

#[test]
fn a_device_has_its_own_limit_and_a_wrong_one_changes_nothing() {
    let mut core = start(&MemDisk::new());
    let device = SecretKey::from_bytes([2; 32]).node_id();
    ask(&mut core, HOUR, up(40_000, "", Some(device.to_string()))).expect("a good limit");
    let (sending, receiving) = core.take_rates().expect("a change");
    assert_eq!((sending.all, sending.peers.get(&device)), (None, Some(&40_000)));
    assert_eq!(receiving, Rates::default());
    for wrong in [up(LEAST - 1, "", None), up(LEAST, "", Some("nobody".to_owned()))] {
        assert!(ask(&mut core, HOUR, wrong).is_err());
    }
    assert_eq!(core.take_rates(), None);
}
