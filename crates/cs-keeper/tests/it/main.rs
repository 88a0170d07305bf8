//! Tests keepers without a node (NODE-20, NODE-21, NODE-34, NODE-45).

mod network;
mod stand_in;

use std::time::Duration;

use cs_erasure::AnyCode;
use cs_identity::Signed;
use cs_proto::wire::{Keeping, Outcome};
use cs_store::segment::{Coding, Label, Packer, object_name};

use network::{KEEPERS, MANAGER, Network, READER, id, key, space};

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn a_shard_with_wrong_bytes_is_refused() {
    let (mut network, _, mut shards) = with_one_segment();
    shards[1].bytes[7] ^= 1;
    assert_eq!(store(&mut network, 0, &shards[1]), Outcome::Refused);
    assert_eq!(read(&mut network, 0, &shards[1]), None);
}

#[test]
fn a_segment_that_a_reader_signed_is_refused() {
    assert_eq!(store(&mut Network::new(), 0, &segment_of(READER).0), Outcome::Refused);
}

#[test]
fn only_a_manager_purges_and_the_segment_stays_away() {
    let (mut network, info, shards) = with_one_segment();
    let purge = Keeping::Purge { segments: shards[0].name.to_vec().into() };
    network.request(READER, 0, purge.clone());
    assert!(read(&mut network, 0, &shards[0]).is_some());
    network.request(MANAGER, 0, purge);
    assert_eq!(read(&mut network, 0, &shards[0]), None);
    assert_eq!(store(&mut network, 0, &info), Outcome::Refused);
}

#[test]
fn the_shard_of_a_replaced_disk_is_rebuilt() {
    let (mut network, _, shards) = with_one_segment();
    network.run(2 * MINUTE);
    network.give_empty_disk(1);
    network.run(2 * MINUTE);
    assert_eq!(read(&mut network, 1, &shards[1]).as_ref(), Some(&shards[1].bytes));
    assert_eq!(network.keepers[1].store.counters().spoiled, 1);
    assert_eq!(network.keepers.iter().map(|it| it.store.counters().rebuilt).sum::<u64>(), 1);
}

#[test]
fn a_keeper_that_sends_wrong_bytes_is_distrusted_until_it_passes_audits() {
    let (mut network, ..) = with_one_segment();
    let distrusted = |network: &Network| [1, 2].map(|it| network.keepers[0].roster.distrusts(&id(it)));
    network.liar = Some(2);
    network.run(2 * MINUTE);
    network.liar = None;
    network.run(20 * MINUTE);
    assert_eq!(distrusted(&network), [false, true]);
    network.run(20 * MINUTE);
    assert_eq!(distrusted(&network), [false, false]);
}

struct Object {
    name: [u8; 32],
    bytes: Vec<u8>,
}

/// Returns the info and the shards of a segment. Any two of its three shards are enough.
fn segment_of(maker: usize) -> (Object, [Object; KEEPERS]) {
    let mut packer = Packer::default();
    packer.push([1; 32], &Vec::from_iter(0..=255)).unwrap();
    let (code, coding) = (AnyCode::new(2, 0, 1).unwrap(), Coding::new(2, 0, 1).unwrap());
    let label = Label { space: space(), secret: [2; 32], maker: id(maker) };
    let coded =
        packer.finish().unwrap().encode(label, coding, |data, parity| code.encode(data, parity)).unwrap();
    let info = Signed::sign(&key(maker), coded.info.clone());
    let object = |shard, bytes: &[u8]| Object { name: object_name(&info.id(), shard), bytes: bytes.to_vec() };
    (object(None, info.bytes()), std::array::from_fn(|shard| object(Some(shard), coded.shard(shard))))
}

/// Gives each keeper the shard with its number.
fn with_one_segment() -> (Network, Object, [Object; KEEPERS]) {
    let (mut network, (info, shards)) = (Network::new(), segment_of(MANAGER));
    for (keeper, shard) in shards.iter().enumerate() {
        assert_eq!([&info, shard].map(|object| store(&mut network, keeper, object)), [Outcome::Kept; 2]);
    }
    (network, info, shards)
}

fn store(network: &mut Network, keeper: usize, Object { name, bytes }: &Object) -> Outcome {
    let (object, length, data) = ((*name).into(), bytes.len() as u32, bytes.clone().into());
    match network.request(MANAGER, keeper, Keeping::Store { object, offset: 0, length, data }) {
        Some(Keeping::Stored { outcome, .. }) => outcome,
        other => panic!("the answer is {other:?}"),
    }
}

fn read(network: &mut Network, keeper: usize, object: &Object) -> Option<Vec<u8>> {
    let read =
        Keeping::Read { number: 1, object: object.name.into(), offset: 0, length: 0, has_others: None };
    match network.request(READER, keeper, read) {
        Some(Keeping::Part { data, .. }) => data.map(Vec::from),
        other => panic!("the answer is {other:?}"),
    }
}
