//! Two devices that meet through a table in place of the DHT (NODE-88, NODE-89).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{NodeId, SecretKey};
use cs_store::{MemDisk, OpenOptions, Store};
use cs_transport::wire::{Candidate, CandidateSource, Connect, NatHint};

use super::InternetNews;
use super::internet::{Internet, Sought};
use crate::base::archive::Archive;
use crate::base::context::Context;
use crate::base::ports::{Effect, InternetStep};

const HOUR: Duration = Duration::from_secs(3600);

type Table = BTreeMap<[u8; 32], (i64, Vec<u8>)>;

struct Device {
    cx: Context,
    internet: Internet,
    /// When it wrote or read.
    lookups: Vec<Duration>,
    /// When it punched, and with which two nonces.
    punches: Vec<(Duration, BTreeSet<[u8; 16]>)>,
}

fn id(seed: u8) -> NodeId {
    SecretKey::from_bytes([seed; 32]).node_id()
}

impl Device {
    fn new(seed: u8, now: Duration, clock_ahead: Duration, sought: &[Sought]) -> Self {
        let (store, _) = Store::open(MemDisk::new(), OpenOptions::default()).expect("an empty disk");
        let mut drawn = blake3::hash(&[seed]);
        let entropy = Box::new(move || {
            drawn = blake3::hash(drawn.as_bytes());
            *drawn.as_bytes()
        });
        let unix_ms = (1 << 40) + (now + clock_ahead).as_millis() as u64;
        let mut cx =
            Context::new(SecretKey::from_bytes([seed; 32]), Archive::new(store), now, unix_ms, entropy);
        let mut internet = Internet::default();
        internet.is_available = true;
        internet.seek(&mut cx, sought.iter().copied());
        Self { cx, internet, lookups: Vec::new(), punches: Vec::new() }
    }

    fn step(&mut self, now: Duration, table: &mut Table) {
        self.cx.now = now;
        self.internet.handle_timeout(&mut self.cx);
        assert!(self.internet.timeout().is_none_or(|at| at > now));
        while let Some(Effect::Internet(step)) = self.cx.outbox.pop() {
            let (meeting, news) = match step {
                InternetStep::Gather { meeting } => {
                    let candidates = vec![Candidate {
                        source: CandidateSource::Reflexive,
                        addr: ([62, 7, 7, 7], 7).into(),
                    }];
                    (
                        meeting,
                        InternetNews::Gathered(Connect { nonce: [0; 16], nat: NatHint::Cone, candidates }),
                    )
                }
                InternetStep::Put { meeting, key, seq, value } => {
                    self.lookups.push(now);
                    table.insert(key, (seq, value));
                    (meeting, InternetNews::Stored)
                }
                InternetStep::Get { meeting, key, .. } => {
                    self.lookups.push(now);
                    let Some((seq, value)) = table.get(&key).cloned() else { continue };
                    (meeting, InternetNews::Read { seq, value })
                }
                InternetStep::Punch { mine, theirs, .. } => {
                    self.punches.push((now, [mine.nonce, theirs.nonce].into()));
                    continue;
                }
                InternetStep::Rest | InternetStep::Know { .. } => continue,
            };
            self.internet.on_news(&mut self.cx, meeting, news);
        }
    }
}

fn run(devices: &mut [&mut Device], table: &mut Table, until: Duration) {
    while let Some(now) = devices.iter().filter_map(|it| it.internet.timeout()).min().filter(|at| *at < until)
    {
        devices.iter_mut().for_each(|device| device.step(now, table));
    }
}

#[test]
fn members_punch_together_at_any_hour_although_their_clocks_differ() {
    for hour in 0..24 {
        let (begin, mut table) = (HOUR * hour, Table::new());
        let mut waiting = Device::new(1, begin, Duration::ZERO, &[Sought::Member(id(2))]);
        let back_at = begin + HOUR / 6;
        run(&mut [&mut waiting], &mut table, back_at);
        assert_eq!(waiting.punches, [], "nobody has answered");
        let mut back = Device::new(2, back_at, HOUR + Duration::from_secs(3), &[Sought::Member(id(1))]);
        run(&mut [&mut waiting, &mut back], &mut table, back_at + Duration::from_secs(50));
        let overlaps = |(at, nonces): &(Duration, _)| {
            back.punches
                .iter()
                .any(|other| other.1 == *nonces && other.0.abs_diff(*at) < Duration::from_secs(7))
        };
        assert!(waiting.punches.iter().any(overlaps), "at hour {hour}");
    }
}

#[test]
fn a_third_member_finds_nothing_and_items_show_nothing() {
    let mut table = Table::new();
    let mut first = Device::new(1, Duration::ZERO, Duration::ZERO, &[Sought::Member(id(2))]);
    let mut revoked = Device::new(3, Duration::ZERO, Duration::ZERO, &[Sought::Member(id(1))]);
    run(&mut [&mut first, &mut revoked], &mut table, 24 * HOUR);
    assert!(first.punches.is_empty() && revoked.punches.is_empty());
    assert_eq!(table.len(), 4, "each device has used the slots of two days");
    for (_, value) in table.values() {
        assert!(value.len() < 996, "BEP 44 allows 1,000 bytes with the length");
        let shows = |part: &[u8]| value.windows(part.len()).any(|it| it == part);
        assert!(!shows(id(1).as_bytes()) && !shows(id(3).as_bytes()) && !shows(&[62, 7, 7, 7]));
    }
}

#[test]
fn many_absent_devices_cause_at_most_one_lookup_a_second_and_later_few() {
    let sought: Vec<Sought> = (2..17).map(|seed| Sought::Member(id(seed))).collect();
    let mut device = Device::new(1, Duration::ZERO, Duration::ZERO, &sought);
    run(&mut [&mut device], &mut Table::new(), 3 * HOUR);
    assert!(device.lookups.windows(2).all(|two| two[1] - two[0] >= Duration::from_secs(1)));
    let in_last_hour = device.lookups.iter().filter(|at| **at >= 2 * HOUR).count();
    assert!((300..600).contains(&in_last_hour), "{in_last_hour}");
}
