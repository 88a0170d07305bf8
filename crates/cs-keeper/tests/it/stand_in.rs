//! Stand-ins of a bucket, next to devices of the fourth release (NODE-140, NODE-141).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::NodeId;
use cs_keeper::stand_in::{Area, Device, Id, Kind, Output, Settings, StandIn};
use cs_keeper::{Records, Segment};
use cs_objects::{Entry, Failure, Reply, Request};
use cs_proto::build;
use cs_proto::wire::{Keeping, Key32};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::network::{MANAGER, Memory, id, space};
use crate::{MINUTE, segment_of};

const MAGIC: &[u8] = b"cosync page 1\n";

/// An operation that no device takes, like one of another era.
const FOREIGN: u8 = 255;

#[test]
fn a_released_bucket_gets_second_copies_and_is_never_behind() {
    let mut bucket = Bucket::default();
    (0..40).for_each(|operation| bucket.add_released(&[operation]));
    bucket.add_released(&[40, FOREIGN]);
    assert!(!Node::reader(&mut bucket).stand_in.is_behind());
    Node::writer(&mut bucket);
    for name in bucket.objects.keys() {
        let reader = Node::reader(&mut bucket.without(name));
        assert_eq!((reader.device.operations.len(), reader.stand_in.count_gaps()), (41, 0));
    }
    let before = bucket.objects.clone();
    Node::writer(&mut bucket);
    assert!(before == bucket.objects, "pages are rewritten only once");
}

#[test]
fn each_lost_page_but_the_newest_is_a_gap_also_after_a_merge() {
    let mut bucket = Bucket::default();
    let mut writer = Node::writer(&mut bucket);
    (0..36).for_each(|operation| writer.save(&mut bucket, operation));
    assert!(bucket.objects.len() < 12);
    for operation in 0..35 {
        let mut rest = bucket.without(&bucket.page_with(operation));
        assert_eq!(Node::reader(&mut rest).stand_in.count_gaps(), 1);
    }
}

#[test]
fn a_page_with_some_of_the_same_entries_hides_no_gap() {
    let mut bucket = Bucket::default();
    bucket.add_released(&[1, 2, 3]);
    bucket.add_released(&[1, 3]);
    let copies = bucket.objects.clone().into_iter();
    bucket.objects.extend(copies.map(|(name, bytes)| (format!("{}1", &name[..name.len() - 1]), bytes)));
    Node::writer(&mut bucket).save(&mut bucket, 4);
    assert_eq!(Node::reader(&mut bucket.without(&bucket.page_with(2))).stand_in.count_gaps(), 1);
}

#[test]
fn a_merge_by_a_released_device_is_no_gap() {
    let mut bucket = Bucket::default();
    let mut writer = Node::writer(&mut bucket);
    (1..4).for_each(|operation| writer.save(&mut bucket, operation));
    let mut merged = bucket.without(&bucket.page_with(1)).without(&bucket.page_with(2));
    merged.add_released(&[1, 2]);
    assert_eq!(Node::reader(&mut merged).stand_in.count_gaps(), 0);
}

#[test]
fn a_recovery_leaves_out_only_the_object_that_fails() {
    let (mut bucket, (info, shards)) = (Bucket::default(), segment_of(MANAGER));
    let mut writer = Node::writer(&mut bucket);
    for object in shards.iter().flat_map(|shard| [&info, shard]) {
        let (length, data) = (object.bytes.len() as u32, object.bytes.clone().into());
        writer.ask(Keeping::Store { object: object.name.into(), offset: 0, length, data });
    }
    writer.save(&mut bucket, 1);
    for name in bucket.objects.clone().into_keys() {
        for why in [Failure::Denied, Failure::Status(500)] {
            bucket.unreadable = Some((name.clone(), why));
            let mut reader = Node::reader(&mut bucket);
            for (number, object) in (0..).zip(shards.iter().map(|shard| shard.name.into())) {
                reader.ask(Keeping::Read { number, object, offset: 0, length: 9, has_others: None });
            }
            reader.run(&mut bucket, 6 * MINUTE).unwrap();
            reader.parts.sort_unstable();
            assert_eq!(reader.parts, [!name.contains("/data/"), true, true]);
            assert_eq!((reader.device.operations.len(), reader.stand_in.why_left_out()), (1, Some(why)));
        }
    }
    bucket.unreadable = Some((String::new(), Failure::Denied));
    assert_eq!(Node::new(true).run(&mut bucket, MINUTE), Err(Failure::Denied));
}

#[test]
fn archived_pages_are_written_again() {
    let mut bucket = Bucket::default();
    let mut writer = Node::writer(&mut bucket);
    writer.save(&mut bucket, 1);
    bucket.archived = bucket.objects.keys().cloned().collect();
    writer.stand_in.survey();
    writer.run(&mut bucket, MINUTE).unwrap();
    assert_eq!(bucket.objects.keys().filter(|name| !bucket.archived.contains(*name)).count(), 2);
}

#[test]
fn an_object_that_outlives_its_deletion_is_remembered_and_tried_again_once_a_day() {
    for stays_listed in [false, true] {
        let mut bucket = Bucket { keeps_deleted: Some(stays_listed), ..Bucket::default() };
        bucket.add_released(&[1]);
        Node::writer(&mut bucket).run(&mut bucket, 36 * 60 * MINUTE).unwrap();
        assert_eq!(bucket.deletions, 2, "{stays_listed}");
    }
}

/// A page as the fourth release knows it.
#[derive(Encode, Decode)]
struct ReleasedPage(#[n(0)] (Key32, Key32, u64, Vec<Key32>), #[n(1)] Vec<(Kind, ByteVec)>);

fn area() -> Area {
    Area::new(space(), [1; 16])
}

#[derive(Clone, Default)]
struct Bucket {
    objects: BTreeMap<String, Vec<u8>>,
    /// Reads of the objects with this prefix fail.
    unreadable: Option<(String, Failure)>,
    archived: BTreeSet<String>,
    /// `Some` if each deletion leaves a version, with whether lists go on showing the object.
    keeps_deleted: Option<bool>,
    deletions: usize,
}

impl Bucket {
    fn add_released(&mut self, operations: &[u8]) {
        let entries = operations.iter().map(|it| (Kind::Operation, vec![*it; 32].into())).collect();
        let page = ReleasedPage((Key32([0; 32]), Key32([0; 32]), 0, Vec::new()), entries);
        let bytes = [MAGIC, &minicbor::to_vec(page).unwrap()].concat();
        self.objects.insert(format!("{}/log/{}-0", area(), &blake3::hash(&bytes).to_hex()[..32]), bytes);
    }

    /// Returns the prefix of the page that has an operation. It reads as the fourth release does.
    fn page_with(&self, operation: u8) -> String {
        let entries = |bytes: &[u8]| minicbor::decode::<ReleasedPage>(&bytes[MAGIC.len()..]).unwrap().1;
        let mut objects = self.objects.iter();
        let (name, _) = objects.find(|(_, it)| entries(it).iter().any(|(_, it)| it[0] == operation)).unwrap();
        name[..name.len() - 1].to_owned()
    }

    fn without(&self, prefix: &str) -> Self {
        let mut rest = self.clone();
        rest.objects.retain(|name, _| !name.starts_with(prefix));
        rest
    }

    fn answer(&mut self, request: Request) -> Result<Reply, Failure> {
        match (request, &self.unreadable) {
            (Request::Put { name, bytes, .. }, _) => assert!(self.objects.insert(name, bytes).is_none()),
            (Request::Delete { name }, _) => {
                self.deletions += 1;
                self.objects.retain(|it, _| *it != name || self.keeps_deleted == Some(true));
                return self.keeps_deleted.map_or(Ok(Reply::Done), |_| Err(Failure::Locked));
            }
            (Request::Get { name, .. }, Some((prefix, why))) if name.starts_with(prefix) => return Err(*why),
            (Request::Get { name, range, .. }, _) => {
                let bytes = self.objects.get(&name).ok_or(Failure::NotFound)?;
                return Ok(Reply::Bytes(
                    bytes[range.start as usize..bytes.len().min(range.end as usize)].to_vec(),
                ));
            }
            (Request::List { prefix, .. }, _) => {
                let listed = self.objects.iter().filter(|(name, _)| name.starts_with(&prefix));
                let entries = listed.map(|(name, it)| Entry::new(name.clone(), it.len() as u64));
                let entries = entries
                    .map(|it| build!(Entry { is_archived: self.archived.contains(&it.name), ..it.clone() }))
                    .collect();
                return Ok(Reply::List { entries, free: None });
            }
            (other, _) => panic!("{other:?}"),
        }
        Ok(Reply::Done)
    }
}

struct Node {
    device: Replica,
    stand_in: StandIn,
    /// For each answered read, whether it gave bytes.
    parts: Vec<bool>,
}

impl Node {
    fn new(is_recovery: bool) -> Self {
        let settings = build!(Settings { is_bucket: true, may_write: !is_recovery, is_recovery });
        let stand_in = StandIn::new(area(), settings, true, Duration::ZERO);
        Self { device: Replica::default(), stand_in, parts: Vec::new() }
    }

    fn reader(bucket: &mut Bucket) -> Self {
        let mut node = Self::new(true);
        node.run(bucket, MINUTE).unwrap();
        node
    }

    fn writer(bucket: &mut Bucket) -> Self {
        let mut node = Self::new(false);
        node.run(bucket, MINUTE).unwrap();
        node
    }

    fn ask(&mut self, what: Keeping) {
        self.stand_in.handle_input(&mut self.device, what);
    }

    fn save(&mut self, bucket: &mut Bucket, operation: u8) {
        self.device.operations.insert([operation; 32]);
        self.stand_in.add(self.device.now, Kind::Operation, [operation; 32], true);
        self.run(bucket, MINUTE).unwrap();
    }

    fn run(&mut self, bucket: &mut Bucket, span: Duration) -> Result<(), Failure> {
        let Self { device, stand_in, parts } = self;
        let end = device.now + span;
        while device.now < end {
            stand_in.handle_timeout(device);
            match stand_in.poll_output() {
                Some(Output::Request(number, request)) => {
                    stand_in.handle_reply(device, number, bucket.answer(request))
                }
                Some(Output::History(entries)) => {
                    device
                        .operations
                        .extend(entries.iter().map(|(_, it)| [it[0]; 32]).filter(|it| it[0] != FOREIGN));
                    stand_in.history_taken();
                }
                Some(Output::Message(Keeping::Part { data, .. })) => parts.push(data.is_some()),
                Some(Output::Failed(why)) => return Err(why),
                Some(_) => {}
                None => device.now = stand_in.poll_timeout().unwrap().min(end),
            }
        }
        Ok(())
    }
}

/// A device whose operations consist of their IDs.
#[derive(Default)]
struct Replica {
    now: Duration,
    records: Memory,
    operations: BTreeSet<Id>,
    random: [u8; 32],
}

impl Device for Replica {
    fn me(&self) -> NodeId {
        id(MANAGER)
    }

    fn now(&self) -> Duration {
        self.now
    }

    fn unix_ms(&self) -> u64 {
        self.now.as_millis() as u64
    }

    fn random(&mut self) -> [u8; 32] {
        self.random = blake3::hash(&self.random).into();
        self.random
    }

    fn records(&mut self) -> &mut dyn Records {
        &mut self.records
    }

    fn receiving_rate(&self) -> Option<u64> {
        None
    }

    fn history(&self) -> Vec<(Kind, Id)> {
        self.operations.iter().map(|id| (Kind::Operation, *id)).collect()
    }

    fn entry(&self, _: Kind, id: &Id) -> Option<Vec<u8>> {
        self.operations.get(id).map(|id| id.to_vec())
    }

    fn identify(&self, _: Kind, bytes: &[u8]) -> Option<Id> {
        bytes.try_into().ok()
    }

    fn has(&self, id: &Id) -> Option<bool> {
        Some(self.operations.contains(id))
    }

    fn was_ever_writer(&self, _: &NodeId) -> bool {
        true
    }

    fn manages(&self, _: &NodeId) -> bool {
        true
    }

    fn relies_on(&self, _: &Segment) -> bool {
        false
    }
}
