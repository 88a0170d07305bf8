//! One node whose disk is full (NODE-11).

use std::time::Duration;

use cs_engine::{Config, Input, NodeCore, Output};
use cs_identity::SecretKey;
use cs_proto::api::{Problem, ProblemCode, Reply, Request};
use cs_store::{MemDisk, OpenOptions, Store};

use cs_proto::wire::Message;

/// The most outputs that wait for the disk.
const WAITING_MAX: usize = 10_000;

/// Returns a node whose disk is full, and that disk.
fn full() -> (NodeCore<MemDisk>, MemDisk) {
    let disk = MemDisk::new();
    let (store, _) = Store::open(disk.clone(), OpenOptions::default()).expect("an empty disk");
    let config = Config { unix_ms: 1 << 40, ..Config::default() };
    let secret = SecretKey::from_bytes([1; 32]);
    let mut core = NodeCore::new(config, secret, store, Duration::ZERO, Box::new(|| [7; 32]));
    while core.poll_output().is_some() {}
    disk.set_capacity(Some(0));
    (core, disk)
}

fn answer(core: &mut NodeCore<MemDisk>, id: u64) -> Option<Result<Reply, Problem>> {
    let mut answers = std::iter::from_fn(|| core.poll_output()).filter_map(|output| match output {
        Output::Answer { id: answered, result } if answered == id => Some(result),
        _ => None,
    });
    answers.next()
}

fn ask(core: &mut NodeCore<MemDisk>, id: u64, request: Request) -> Option<Result<Reply, Problem>> {
    core.handle_input(Duration::from_secs(id), Input::Command { id, request }).expect("no peer is concerned");
    answer(core, id)
}

fn name(text: &str) -> Request {
    let node = SecretKey::from_bytes([2; 32]).node_id().to_string();
    Request::Name { node, name: Some(text.to_owned()) }
}

#[test]
fn a_full_disk_refuses_commands_and_answers_questions() {
    let (mut core, disk) = full();
    let refused = ask(&mut core, 1, name("anna")).expect("an answer").expect_err("it cannot be written");
    assert_eq!(refused.code, ProblemCode::Disk);
    assert!(matches!(ask(&mut core, 2, Request::Status), Some(Ok(Reply::Status(_)))));
    disk.set_capacity(None);
    assert!(matches!(ask(&mut core, 3, name("berta")), Some(Ok(_))));
}

#[test]
#[cfg(feature = "long-tests")]
fn outputs_that_wait_for_the_disk_are_bounded() {
    let (mut core, disk) = full();
    assert!(ask(&mut core, 1, name("anna")).expect("an answer").is_err());
    let peer = SecretKey::from_bytes([3; 32]).node_id();
    let addr = ([127, 0, 0, 1], 1).into();
    let now = Duration::from_secs(2);
    let up = Input::SessionUp { session: 5, peer, addr, exporter: [0; 32] };
    core.handle_input(now, up).expect("it did nothing yet");
    // Each request is refused, and each refusal waits in the outbox.
    let redeem = Message::Redeem { invitation: [1; 16], proof: [2; 32], purpose: None }.to_bytes();
    let tell = |core: &mut NodeCore<MemDisk>| {
        let _ = core.handle_input(now, Input::Message { session: 5, peer, bytes: &redeem });
        std::iter::from_fn(|| core.poll_output()).any(|out| matches!(out, Output::Close { session: 5 }))
    };
    let told = (0..2 * WAITING_MAX).position(|_| tell(&mut core));
    assert!(told.is_some_and(|told| told <= WAITING_MAX), "{told:?}");
    disk.set_capacity(None);
    assert!(matches!(ask(&mut core, 3, name("berta")), Some(Ok(_))));
    assert!(!tell(&mut core), "there is room again");
}

#[test]
fn a_node_on_a_full_disk_can_be_stopped() {
    let (mut core, _disk) = full();
    assert!(ask(&mut core, 1, name("anna")).expect("an answer").is_err());
    assert!(matches!(ask(&mut core, 2, Request::Stop), Some(Ok(_))));
    core.handle_timeout(Duration::from_secs(10));
    let mut outputs = std::iter::from_fn(|| core.poll_output());
    assert!(outputs.any(|output| matches!(output, Output::Stop)));
}
