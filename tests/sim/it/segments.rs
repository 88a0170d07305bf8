//! The way of a chunk to keepers and back, with all crates that take part. The chunk is sealed,
//! packed, coded, placed and stored. Then shards are lost, and rebuilt without a key. At the end
//! the chunk is read.

use std::collections::BTreeMap;

use cs_crypto::epoch::ChunkKey;
use cs_crypto::sealed::StorageSecret;
use cs_erasure::AnyCode;
use cs_identity::{NodeId, OpId, SecretKey, Signed, SpaceId};
use cs_shard::{Config, Member, PartitionMap, Subnet, Weight, Zone, spare};
use cs_store::MemDisk;
use cs_store::segment::{BLOCK, Coding, Label, Packer, SegmentInfo, object_name, parse_name};
use cs_store::vault::Vault;

/// The keepers by ID. In a network, each is a machine that answers requests.
type Keepers = BTreeMap<NodeId, Vault<MemDisk>>;

/// The keepers of each shard of each segment, as their inventories list them.
type Holders = BTreeMap<[u8; 31], Vec<Vec<NodeId>>>;

fn keeper(number: u8) -> Member {
    Member {
        id: SecretKey::from_bytes([number; 32]).node_id(),
        weight: Weight::ONE,
        zone: Zone::named(["home", "office", "friend"][usize::from(number) % 3]),
        subnet: Subnet(u64::from(number)),
    }
}

/// Returns the code of cs-erasure that the info names.
fn code_of(coding: Coding) -> AnyCode {
    AnyCode::new(coding.data(), coding.locals(), coding.globals()).expect("cs-store accepts no other codes")
}

fn info_of(keepers: &Keepers, segment: &OpId) -> Signed<SegmentInfo> {
    let name = object_name(segment, None);
    let bytes = keepers.values().find_map(|vault| vault.get(&name).expect("a sound disk"));
    Signed::from_bytes(&bytes.expect("a keeper has it")).expect("it was checked when it was stored")
}

/// Stores a shard at a keeper, which checks it first. The info is stored before the shard, so that
/// no crash leaves a shard without its info.
fn store(vault: &mut Vault<MemDisk>, info: &Signed<SegmentInfo>, shard: usize, bytes: &[u8]) {
    assert!(info.is_intact(shard, 0, bytes), "a keeper refuses what the maker did not sign");
    vault.put(&object_name(&info.id(), None), info.bytes()).expect("there is room");
    vault.put(&object_name(&info.id(), Some(shard)), bytes).expect("there is room");
}

fn holders(keepers: &Keepers, total: usize) -> Holders {
    let mut holders = Holders::new();
    for (id, vault) in keepers {
        for object in vault.inventory(None) {
            if let Some((segment, Some(shard))) = parse_name(&object.expect("a sound disk").0) {
                holders.entry(segment).or_insert_with(|| vec![Vec::new(); total])[shard].push(*id);
            }
        }
    }
    holders
}

/// Rebuilds a lost shard from others, block by block.
fn rebuild(keepers: &Keepers, info: &Signed<SegmentInfo>, held: &[Vec<NodeId>], lost: usize) -> Vec<u8> {
    let available: Vec<usize> = (0..held.len()).filter(|shard| !held[*shard].is_empty()).collect();
    let plan = code_of(info.coding).repair(&available, &[lost]).expect("enough is left");
    let mut rebuilt = Vec::new();
    for offset in (0..info.shard_length()).step_by(BLOCK) {
        let length = (info.shard_length() - offset).min(BLOCK as u32);
        let read = |shard: &usize| {
            let name = object_name(&info.id(), Some(*shard));
            let block = keepers[&held[*shard][0]].read(&name, offset, length).unwrap().unwrap();
            assert!(info.is_intact(*shard, offset, &block), "a false block would spoil the result");
            block
        };
        let sources: Vec<Vec<u8>> = plan.sources().iter().map(read).collect();
        let mut block = [vec![0; length as usize]];
        plan.run(&sources, &mut block).expect("the blocks fit the plan");
        rebuilt.extend_from_slice(&block[0]);
    }
    rebuilt
}

#[test]
fn chunks_survive_the_loss_of_any_two_of_six_keepers() {
    let member = SecretKey::from_bytes([99; 32]);
    let (chunk_key, secret) = (ChunkKey::generate([1; 32]), StorageSecret::generate([2; 32]));
    let chunks: Vec<Vec<u8>> = (0..40u8).map(|number| vec![number; 20_000 + usize::from(number)]).collect();

    // A member seals and packs the chunks.
    let mut packer = Packer::default();
    for chunk in &chunks {
        let sealed = secret.seal(&chunk_key, chunk);
        assert_eq!(packer.push(sealed.name, &sealed.bytes), Ok(None));
    }
    let segment = packer.finish().expect("there are chunks");

    // The member cuts the segment into a shard for each keeper, and signs the info.
    let members: Vec<Member> = (1..=8).map(keeper).collect();
    let code = AnyCode::for_nodes(members.len());
    let coding = Coding::new(code.data_shards(), code.local_shards(), code.global_shards()).unwrap();
    let label = Label { space: SpaceId::from_bytes([3; 32]), secret: secret.id(), maker: member.node_id() };
    let coded = segment.encode(label, coding, |data, parity| code.encode(data, parity)).unwrap();
    let info = Signed::sign(&member, coded.info.clone());

    // The map assigns a keeper to each shard.
    let config = Config { partitions: 256, replicas: coding.total() as u8, ..Config::default() };
    let map = PartitionMap::new(config, &members).unwrap();
    let open = |member: &Member| (member.id, Vault::on_disks(vec![MemDisk::new()], 8 << 20).unwrap());
    let mut keepers: Keepers = members.iter().map(open).collect();
    let placed = map.place_shards(info.id().as_bytes(), &vec![Vec::new(); coding.total()], |_| true);
    assert_eq!(placed.len(), 6);
    for (shard, id) in &placed {
        store(keepers.get_mut(id).unwrap(), &info, *shard, coded.shard(*shard));
    }

    // Two keepers are lost.
    for (_, id) in &placed[..2] {
        keepers.remove(id);
    }
    let left: Vec<Member> = members.into_iter().filter(|member| keepers.contains_key(&member.id)).collect();
    let map = map.next(&left).unwrap();
    let found = holders(&keepers, coding.total());
    assert_eq!(found.values().map(|held| spare(held, code.losses_survived())).collect::<Vec<_>>(), [Some(0)]);

    // Any node can rebuild the missing shards without a key, from what the other keepers have.
    let info = info_of(&keepers, &info.id());
    let held = found.values().next().unwrap();
    for (shard, to) in map.place_shards(info.id().as_bytes(), held, |_| true) {
        let rebuilt = rebuild(&keepers, &info, held, shard);
        store(keepers.get_mut(&to).unwrap(), &info, shard, &rebuilt);
    }
    let found = holders(&keepers, coding.total());
    let held = found.values().next().unwrap();
    assert_eq!(spare(held, code.losses_survived()), Some(2), "all is as it was");

    // A new device reads each chunk by its ID, and fetches only that chunk.
    for chunk in &chunks {
        let id = chunk_key.id(chunk);
        let read = |piece: &cs_store::segment::Piece| {
            let name = object_name(&info.id(), Some(piece.shard));
            keepers[&held[piece.shard][0]].read(&name, piece.offset, piece.length).unwrap().unwrap()
        };
        let pieces = info.pieces(&secret.name(&id)).expect("the segment has the chunk");
        let sealed: Vec<u8> = pieces.iter().flat_map(read).collect();
        assert_eq!(secret.open(&chunk_key, &id, &sealed).as_ref(), Ok(chunk));
    }
}
