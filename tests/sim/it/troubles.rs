//! Causes troubles on one node, and expects `doctor` to report each and its end.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_engine::{Config, Input, Network, NodeCore, Output};
use cs_folder::FolderEvent;
use cs_identity::SecretKey;
use cs_proto::api::{Access, Level, Reply, Request};
use cs_store::{MemDisk, OpenOptions, Store};
use cs_transport::net::{NatReport, RelayReport, RelayState, RelayTransport};

const SECOND: Duration = Duration::from_secs(1);

/// A node whose time only moves when a test says so.
struct Lab {
    core: NodeCore<MemDisk>,
    now: Duration,
    asked: u64,
}

impl Lab {
    fn on(disk: &MemDisk) -> Self {
        let (store, _) = Store::open(disk.clone(), OpenOptions::default()).expect("the disk is whole");
        Self::with(store)
    }

    fn with(store: Store<MemDisk>) -> Self {
        let config = Config { unix_ms: 1 << 40, ..Config::default() };
        let secret = SecretKey::from_bytes([1; 32]);
        let core = NodeCore::new(config, secret, store, Duration::ZERO, Box::new(|| [7; 32]));
        let mut lab = Self { core, now: Duration::ZERO, asked: 0 };
        lab.outputs();
        lab
    }

    fn outputs(&mut self) -> Vec<Output> {
        std::iter::from_fn(|| self.core.poll_output()).collect()
    }

    fn input(&mut self, input: Input<'_>) -> Vec<Output> {
        self.core.handle_input(self.now, input).expect("no peer is concerned");
        self.outputs()
    }

    fn ask(&mut self, request: Request) -> Vec<Output> {
        self.asked += 1;
        self.input(Input::Command { id: self.asked, request })
    }

    fn wait(&mut self, time: Duration) -> Vec<Output> {
        self.now += time;
        self.core.handle_timeout(self.now);
        self.outputs()
    }

    /// Returns what `doctor` reports about a trouble.
    fn doctor(&mut self, found: &str) -> Option<(Level, String)> {
        let outputs = self.ask(Request::Doctor { subject: None });
        let findings = outputs.into_iter().find_map(|output| match output {
            Output::Answer { result: Ok(Reply::Findings { findings }), .. } => Some(findings),
            _ => None,
        });
        let mut findings = findings.expect("an answer").into_iter();
        findings.find(|one| one.finding.starts_with(found)).map(|one| (one.level, one.finding))
    }

    fn is_open(&mut self, found: &str) {
        let finding = self.doctor(found).expect("it was found");
        assert!(finding.0 == Level::Waiting && finding.1.contains("is not solved yet"), "{finding:?}");
    }

    fn is_healed(&mut self, found: &str, after: &str) {
        let finding = self.doctor(found).expect("it was found");
        assert!(finding.0 == Level::Fine && finding.1.ends_with(&format!("healed {after}.")), "{finding:?}");
    }
}

#[test]
fn a_full_disk_is_reported_until_it_takes_writes() {
    let disk = MemDisk::new();
    let mut lab = Lab::on(&disk);
    let found = "cosync could not write to the state directory";
    assert_eq!(lab.doctor(found), None);
    disk.set_capacity(Some(0));
    let node = SecretKey::from_bytes([2; 32]).node_id().to_string();
    lab.ask(Request::Name { node, name: Some("anna".to_owned()) });
    lab.is_open(found);
    disk.set_capacity(None);
    lab.wait(3 * SECOND);
    lab.ask(Request::Status);
    lab.is_healed(found, "after 3 s");
}

#[test]
fn a_folder_that_fails_or_is_not_watched_is_reported_until_it_works() {
    let mut lab = Lab::on(&MemDisk::new());
    let (folder, access) = ("/notes".to_owned(), Access::Write);
    let share = Request::Share { folder, name: None, access, expires_s: 60, history: None };
    let opened = |outputs: Vec<Output>| {
        outputs.into_iter().find_map(|output| match output {
            Output::OpenFolder { space, .. } => Some(space),
            _ => None,
        })
    };
    let space = opened(lab.ask(share)).expect("the folder is opened");
    lab.input(Input::Folder { space, event: FolderEvent::Opened });
    lab.input(Input::Folder { space, event: FolderEvent::Scanned });
    let found = "The folder could not be used";
    assert_eq!(lab.doctor(found), None);
    let why = "its thread panicked".to_owned();
    lab.input(Input::Folder { space, event: FolderEvent::Failed { why } });
    lab.is_open(found);
    assert_eq!(opened(lab.wait(5 * SECOND)), Some(space), "it is opened again");
    lab.input(Input::Folder { space, event: FolderEvent::Opened });
    lab.input(Input::Folder { space, event: FolderEvent::Scanned });
    lab.is_healed(found, "after 5 s");

    let found = "The system did not report changes in the folder";
    lab.core.set_folder_notice(&space, Some("too many directories".to_owned()), false);
    lab.is_open(found);
    lab.wait(120 * SECOND);
    lab.core.set_folder_notice(&space, Some("a bad line in the ignore file".to_owned()), true);
    lab.is_healed(found, "after 2 min");
}

#[test]
fn a_relay_that_comes_and_goes_is_counted_and_forgotten_after_a_day() {
    let mut lab = Lab::on(&MemDisk::new());
    let network = |state| {
        let addr = ([62, 0, 0, 1], 443).into();
        let relays = vec![RelayReport { addr, transport: RelayTransport::Udp, state, rtt: None }];
        let nat = NatReport { relays, ..NatReport::default() };
        Input::Network(Box::new(Network { nat, ..Network::default() }))
    };
    let (found, relayed) = ("A relay did not answer", ([62, 0, 0, 1], 5000).into());
    lab.input(network(RelayState::Unreachable));
    lab.is_open(found);
    lab.wait(SECOND);
    lab.input(network(RelayState::Allocated { relayed }));
    lab.is_healed(found, "after 1 s");
    lab.input(network(RelayState::Unreachable));
    assert!(lab.doctor(found).expect("it was found").1.ends_with("This happened 2 times since the start."));
    lab.input(network(RelayState::Allocated { relayed }));
    lab.wait(24 * 60 * 60 * SECOND);
    assert_eq!(lab.doctor(found), None);
}

#[test]
fn a_slow_relay_is_reported_until_it_is_fast() {
    let mut lab = Lab::on(&MemDisk::new());
    for (rtt, is_slow) in [(3 * SECOND, true), (SECOND / 10, false)] {
        let addr = ([62, 0, 0, 1], 443).into();
        let state = RelayState::Allocated { relayed: addr };
        let relays = vec![RelayReport { addr, transport: RelayTransport::Udp, state, rtt: Some(rtt) }];
        let nat = NatReport { relays, ..NatReport::default() };
        lab.wait(SECOND);
        lab.input(Input::Network(Box::new(Network { nat, ..Network::default() })));
        if is_slow { lab.is_open("A relay was slow") } else { lab.is_healed("A relay was slow", "after 1 s") }
    }
}

#[test]
fn the_list_names_each_trouble_once() {
    let mut lab = Lab::on(&MemDisk::new());
    let outputs = lab.ask(Request::Doctor { subject: Some("healing".to_owned()) });
    let Some(Output::Answer { result: Ok(Reply::Findings { findings }), .. }) = outputs.into_iter().next()
    else {
        panic!("no findings")
    };
    let different: BTreeSet<&str> = findings.iter().map(|it| it.finding.as_str()).collect();
    assert_eq!((findings.len(), different.len()), (14, 14));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_store_that_is_mostly_outdated_is_compacted_and_another_one_is_not() {
    for (keys, is_compacted) in [(1, true), (50, false)] {
        let (mut store, _) = Store::open(MemDisk::new(), OpenOptions::default()).expect("the disk is new");
        (0..50).for_each(|n| store.put_local(&[n % keys], &vec![n; 100_000]).expect("it fits"));
        store.commit().expect("the disk has room");
        let mut lab = Lab::with(store);
        lab.input(Input::WallClock { unix_ms: 1 << 40 });
        assert_eq!(lab.doctor("Most of the store was outdated").is_some(), is_compacted);
        let said = lab.doctor("The store was compacted").map(|(_, text)| text);
        assert_eq!(said.is_some_and(|text| text.contains("5.0 MB before, 10")), is_compacted);
    }
}
