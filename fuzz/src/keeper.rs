//! Two keepers that take the frames of the members of their space. The input also speaks for a
//! third keeper.

use std::collections::{BTreeMap, VecDeque};
use std::sync::LazyLock;
use std::time::Duration;

use cs_erasure::AnyCode;
use cs_identity::{NodeId, Rights, Signed, SpaceId};
use cs_keeper::stand_in::Page;
use cs_keeper::{Context, Links, Members, Output, Records, Roster, ShardStore};
use cs_proto::wire::{
    FoundChunk, Frame, HandOver, Hold, Keeping, Key32, Message, Outcome, Storing, split_ids,
};
use cs_store::MemDisk;
use cs_store::segment::{Coding, Label, Packer, SegmentInfo, object_name};
use cs_store::vault::Vault;

use crate::Target;
use crate::identity::{key, node, unverified};
use crate::laws::{join, split};

pub(crate) const TARGETS: &[Target] =
    &[Target::new("keeper_machine", machine, machine_seeds), Target::new("keeper_page", page, page_seeds)];

/// The members 0 and 1 are the keepers that run. Member 5 is a stranger.
const RUNNING: usize = 2;
const THIRD_KEEPER: u8 = 2;
const MANAGER: u8 = 3;
const READER: u8 = 4;
static MEMBERS: LazyLock<[NodeId; 6]> = LazyLock::new(|| [0, 1, 2, 3, 4, 5].map(node));

/// The first byte of a step is the member that sends the frame after it, or one of the following.
/// After this one comes the info of a segment, which the manager signs and stores.
const SEGMENT: u8 = 6;
/// The logarithm of a time in milliseconds follows.
const WAIT: u8 = 7;
/// The keeper that loses its disk follows.
const NEW_DISK: u8 = 8;
/// The third keeper answers a question truthfully.
const TRUTH: u8 = 9;

const SPACE: [u8; 32] = [9; 32];
const CHUNK: [u8; 32] = [1; 32];

/// Decodes a page of a store. Its encoding must decode to the same.
pub fn page(bytes: &[u8]) -> bool {
    let again = |bytes: &[u8]| Page::from_bytes(bytes).map(|page| page.to_bytes());
    again(bytes).inspect(|bytes| assert_eq!(again(bytes).as_ref(), Some(bytes))).is_some()
}

/// A page with a condemned segment and an operation.
pub fn page_seeds() -> Vec<Vec<u8>> {
    let key = [&[0x58, 32][..], &[7; 32]].concat();
    vec![[&b"cosync page 1\n\x82\x84"[..], &key, &key, b"\x01\x81", &key, b"\x81\x82\x01\x41x"].concat()]
}

/// Runs steps, after each keeper has stored a shard, and the third keeper was asked for its own. A
/// keeper must never store other bytes under the name of a shard.
pub fn machine(bytes: &[u8]) -> bool {
    let mut network = Network::after(bytes);
    for (name, shard) in (0..).map(shard_name).zip(&STORED.shards) {
        for keeper in &mut network.keepers {
            let kept = keeper.store.vault().expect("it is open").get(&name).expect("the disk works");
            assert!(kept.is_none_or(|kept| kept == *shard), "a shard has other bytes");
        }
    }
    network.is_accepted
}

/// Requests of devices, orders of a manager, a repair, and a segment of the input.
pub fn machine_seeds() -> Vec<Vec<u8>> {
    let (space, first) = (Key32(SPACE), shard_name(0));
    let names = || first.to_vec().into();
    let order = |frame: Frame| [&[MANAGER][..], &frame.to_bytes()].concat();
    let (object, data) = (shard_name(2).into(), STORED.shards[2].clone());
    let store = Keeping::Store { object, offset: 0, length: data.len() as u32, data: data.into() };
    let find = Keeping::Find { number: 1, names: CHUNK.to_vec().into(), doubted: Some(first.into()) };
    let read = Keeping::Read { number: 2, object: first.into(), offset: 0, length: 0, has_others: None };
    let part = Keeping::Part { number: 0, data: Some(STORED.shards[2].clone().into()), is_busy: None };
    let mut hold = Hold::default();
    hold.length_s = 60;
    vec![
        join([step(READER, find), step(READER, read), step(MANAGER, store)]),
        join([
            order(Frame::Hold { space, hold }),
            step(MANAGER, Keeping::Renew { segments: names(), is_last: true }),
            order(Frame::Storing {
                space,
                what: Storing::Discard { segment: first.into(), better: names() },
            }),
            step(MANAGER, Keeping::Purge { segments: names() }),
            vec![WAIT, 23],
        ]),
        join([
            vec![WAIT, 17],
            vec![WAIT, 17],
            offer(1),
            vec![WAIT, 17],
            order(Frame::HandOver { space, what: HandOver::Ask { number: 3, others: 2 } }),
        ]),
        join([
            step(THIRD_KEEPER, claim()),
            vec![WAIT, 20],
            step(THIRD_KEEPER, claim()),
            step(THIRD_KEEPER, part),
        ]),
        repair_seed(),
        join([[&[SEGMENT], STORED.info.bytes()].concat(), vec![WAIT, 17]]),
        loss_seed(),
    ]
}

/// The third keeper claims its shard, and sends it to rebuild the shard of a replaced disk.
fn repair_seed() -> Vec<u8> {
    let round = [vec![TRUTH], vec![TRUTH], vec![TRUTH], vec![WAIT, 16]];
    join([vec![NEW_DISK, 1]].iter().chain(round.iter().cycle().take(28)))
}

/// The third keeper has no shard, and confirms the one that is rebuilt for it.
fn loss_seed() -> Vec<u8> {
    let nothing = step(THIRD_KEEPER, Keeping::Found { number: 0, chunks: Vec::new() });
    let stored = step(THIRD_KEEPER, Keeping::Stored { object: shard_name(2).into(), outcome: Outcome::Kept });
    join(
        [nothing.clone(), nothing.clone(), nothing, stored.clone(), stored, vec![WAIT, 17]]
            .iter()
            .cycle()
            .take(30),
    )
}

/// The third keeper's answer that it has the last shard.
fn claim() -> Keeping {
    let segment = shard_name(0).into();
    let found =
        FoundChunk { name: segment, segment, shards: 0b100, enough: 2, total: Some(3), damaged: None };
    Keeping::Found { number: 0, chunks: vec![found] }
}

fn offer(losses: u64) -> Vec<u8> {
    step(THIRD_KEEPER, Keeping::Offer { room: 1 << 20, free: 1 << 20, place: 7, losses, number: Some(1) })
}

fn step(from: u8, what: Keeping) -> Vec<u8> {
    [vec![from], Message::Keeping { space: Key32(SPACE), what }.to_bytes()].concat()
}

/// A segment of three shards, of which any two are enough.
struct Segment {
    info: Signed<SegmentInfo>,
    shards: [Vec<u8>; 3],
}

static STORED: LazyLock<Segment> = LazyLock::new(|| {
    let mut packer = Packer::default();
    packer.push(CHUNK, &Vec::from_iter(0..100)).expect("a good length");
    let (code, coding) = (AnyCode::new(2, 0, 1).expect("a code"), Coding::new(2, 0, 1).expect("a code"));
    let label = Label { space: SpaceId::from_bytes(SPACE), secret: [2; 32], maker: node(MANAGER) };
    let segment = packer.finish().expect("there is a chunk");
    let coded = segment.encode(label, coding, |data, parity| code.encode(data, parity)).expect("they fit");
    let shards = [0, 1, 2].map(|shard| coded.shard(shard).to_vec());
    Segment { info: Signed::sign(&key(MANAGER), coded.info), shards }
});

fn shard_name(shard: usize) -> [u8; 32] {
    object_name(&STORED.info.id(), Some(shard))
}

#[derive(Default)]
struct Network {
    keepers: [Keeper; RUNNING],
    now: Duration,
    outputs: VecDeque<(usize, Output)>,
    /// All that the keepers have sent.
    sent: Vec<(NodeId, Keeping)>,
    /// Whether a step was understood, and a keeper did not blame its sender.
    is_accepted: bool,
}

#[derive(Default)]
struct Keeper {
    store: ShardStore,
    roster: Roster,
    records: Memory,
    /// Its open questions to the third keeper, with the object of each that is a read.
    questions: VecDeque<(u32, Option<Key32>)>,
}

impl Network {
    fn after(steps: &[u8]) -> Self {
        let mut network = Self::default();
        (0..RUNNING).for_each(|keeper| network.give_empty_disk(keeper));
        network.store(&STORED.info);
        network.take(&offer(0));
        network.wait(Duration::from_secs(128));
        for step in split(steps).into_iter().take(32) {
            network.is_accepted |= network.take(step).is_some();
            network.wait(Duration::from_millis(10));
        }
        network
    }

    fn take(&mut self, step: &[u8]) -> Option<()> {
        match *step {
            [WAIT, power] => self.wait(Duration::from_millis(1 << (power % 34))),
            [NEW_DISK, keeper] => self.give_empty_disk(usize::from(keeper) % RUNNING),
            [TRUTH] => (0..RUNNING).for_each(|keeper| _ = self.answer(keeper)),
            [SEGMENT, ref info @ ..] => {
                let mut info = unverified::<SegmentInfo>(info).ok()?.into_value();
                info.maker = MEMBERS[usize::from(MANAGER)];
                self.store(&Signed::sign(&key(MANAGER), info));
            }
            [from @ THIRD_KEEPER..SEGMENT, ref frame @ ..] => {
                let frame = Frame::from_bytes(frame).ok()?;
                let taken = [0, 1].map(|keeper| self.take_frame(from, keeper, frame.clone()));
                taken.into_iter().collect::<Option<()>>()?;
            }
            _ => return None,
        }
        Some(())
    }

    /// Passes a frame on, with the checks of rights that the engine makes.
    fn take_frame(&mut self, from: u8, to: usize, frame: Frame) -> Option<()> {
        let (by, now) = (MEMBERS[usize::from(from)], self.now);
        match frame {
            Frame::Message(Message::Keeping { mut what, .. }) => {
                // The number 0 stands for the oldest open question, which the fuzzer cannot know.
                if let Keeping::Found { number: number @ 0, .. } | Keeping::Part { number: number @ 0, .. } =
                    &mut what
                {
                    *number = self.keepers[to].questions.pop_front().map_or(0, |(number, _)| number);
                }
                return self.deliver(by, to, what);
            }
            _ if from != MANAGER => return None,
            Frame::Hold { hold, .. } => {
                self.keepers[to].store.hold(now, Duration::from_secs(hold.length_s % (1 << 32)))
            }
            Frame::HandOver { what: HandOver::Ask { number, others }, .. } => {
                self.call(to, |cx, store, roster| store.hand_over(cx, roster, number, others));
            }
            Frame::Storing { what: Storing::Discard { segment, better }, .. } => {
                let better: Vec<_> = split_ids(&better).collect();
                self.call(to, |cx, store, _| store.discard(cx, by, &segment.0, &better));
            }
            _ => return None,
        }
        Some(())
    }

    fn answer(&mut self, keeper: usize) -> Option<()> {
        let part = |data: &[u8]| Keeping::Part { number: 0, data: Some(data.to_vec().into()), is_busy: None };
        let what = match self.keepers[keeper].questions.front()? {
            (_, None) => claim(),
            (_, Some(object)) if object.0 == shard_name(2) => part(&STORED.shards[2]),
            _ => part(STORED.info.bytes()),
        };
        self.take_frame(THIRD_KEEPER, keeper, Frame::Message(Message::Keeping { space: Key32(SPACE), what }))
    }

    /// Sends each keeper an info, and the shard with its number.
    fn store(&mut self, info: &Signed<SegmentInfo>) {
        for (keeper, own) in STORED.shards.iter().enumerate().take(RUNNING) {
            for (shard, bytes) in [(None, info.bytes()), (Some(keeper), own)] {
                let (object, length) = (object_name(&info.id(), shard).into(), bytes.len() as u32);
                let what = Keeping::Store { object, offset: 0, length, data: bytes.to_vec().into() };
                self.deliver(MEMBERS[usize::from(MANAGER)], keeper, what);
            }
        }
    }

    fn give_empty_disk(&mut self, keeper: usize) {
        let vault = Vault::on_disks(vec![MemDisk::new()], 1 << 30).expect("the disk works");
        self.keepers[keeper].store.close();
        self.call(keeper, |cx, store, _| store.open(cx, Box::new(vault), ""));
    }

    /// Lets time pass, but only until a keeper has a new question for the third one. To keep an
    /// input quick, only the first timers run on time.
    fn wait(&mut self, time: Duration) {
        let open = |keepers: &[Keeper]| keepers.iter().map(|it| it.questions.len()).sum::<usize>();
        let (end, asked) = (self.now + time, open(&self.keepers));
        for _ in 0..32 {
            self.carry_out();
            if open(&self.keepers) > asked {
                return;
            }
            let timers =
                self.keepers.iter().flat_map(|it| [it.store.poll_timeout(), it.roster.poll_timeout()]);
            let Some(next) = timers.flatten().min().filter(|next| *next <= end) else { break };
            self.now = self.now.max(next);
            for keeper in 0..RUNNING {
                self.call(keeper, |cx, store, roster| {
                    roster.handle_timeout(cx, &ShardStore::segment_list(&SpaceId::from_bytes(SPACE)));
                    store.handle_timeout(cx, roster, None);
                });
            }
        }
        self.now = end;
    }

    fn carry_out(&mut self) {
        let third = MEMBERS[usize::from(THIRD_KEEPER)];
        for _ in 0..100_000 {
            let Some((keeper, output)) = self.outputs.pop_front() else { return };
            if let Output::Send(to, what) = &output {
                self.sent.push((*to, what.clone()));
            }
            match output {
                Output::Send(to, what) if to == MEMBERS[1 - keeper] => {
                    self.deliver(MEMBERS[keeper], 1 - keeper, what).expect("a keeper keeps the protocol");
                }
                Output::Send(to, what) if to == third => self.keepers[keeper].questions.extend(match what {
                    Keeping::Find { number, .. } => Some((number, None)),
                    Keeping::Read { number, object, .. } => Some((number, Some(object))),
                    _ => None,
                }),
                Output::Event(event) => {
                    self.call(keeper, |cx, store, roster| store.handle_event(cx, roster, &event))
                }
                Output::Disconnect(peer) => {
                    self.keepers[keeper].questions.clear();
                    self.call(keeper, |cx, store, roster| {
                        store.peer_gone(&peer);
                        roster.peer_gone(cx, peer);
                    });
                }
                _ => {}
            }
        }
        panic!("the keepers do not come to rest");
    }

    fn deliver(&mut self, from: NodeId, to: usize, what: Keeping) -> Option<()> {
        self.call(to, |cx, store, roster| {
            roster.handle_input(cx, from, what.clone());
            store.handle_input(cx, roster, from, what).ok()
        })
    }

    fn call<T>(
        &mut self,
        keeper: usize,
        call: impl FnOnce(&mut Context, &mut ShardStore, &mut Roster) -> T,
    ) -> T {
        let Keeper { store, roster, records, .. } = &mut self.keepers[keeper];
        let (unix_ms, members) = (self.now.as_millis() as u64, SeenBy(keeper));
        let mut entropy = || blake3::hash(&unix_ms.to_le_bytes()).into();
        let space = SpaceId::from_bytes(SPACE);
        let mut cx = Context::new(space, MEMBERS[keeper], self.now, unix_ms, records, &members, &mut entropy);
        let result = call(&mut cx, store, roster);
        self.outputs.extend(cx.into_outputs().into_iter().map(|output| (keeper, output)));
        result
    }
}

/// The members as one keeper sees them. All are connected.
struct SeenBy(usize);

impl Links for SeenBy {
    fn rights_of(&self, peer: &NodeId) -> Rights {
        match (0..).zip(&*MEMBERS).find(|(_, member)| *member == peer) {
            Some((..=THIRD_KEEPER, _)) => Rights::RELAY,
            Some((MANAGER, _)) => Rights::ALL,
            Some((READER, _)) => Rights::RELAY | Rights::READ,
            _ => Rights::NONE,
        }
    }

    fn listeners(&self) -> Vec<NodeId> {
        vec![MEMBERS[1 - self.0], MEMBERS[usize::from(THIRD_KEEPER)]]
    }
}

impl Members for SeenBy {
    fn links(&self) -> &dyn Links {
        self
    }

    fn was_ever_writer(&self, member: &NodeId) -> bool {
        self.manages(member)
    }

    fn manages(&self, member: &NodeId) -> bool {
        *member == MEMBERS[usize::from(MANAGER)]
    }

    fn briefly_away(&self, _: u64) -> Vec<NodeId> {
        Vec::new()
    }
}

#[derive(Default)]
struct Memory(BTreeMap<Vec<u8>, Vec<u8>>);

impl Records for Memory {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key).cloned()
    }

    fn page(&self, prefix: &[u8], from: &[u8], most: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let rows = self.0.range(from.to_vec()..).filter(|(key, _)| key.starts_with(prefix));
        rows.take(most).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        self.0.insert(key.to_vec(), value.to_vec());
    }

    fn remove(&mut self, key: &[u8]) {
        self.0.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{acted_on, assert_same, declared, kind_of};

    #[test]
    fn the_keepers_act_on_each_kind() {
        let kind = |step: &[u8]| match Message::from_bytes(&step[1..]) {
            Ok(Message::Keeping { what, .. }) => Some(kind_of(&what)),
            _ => None,
        };
        let effects = |input: &[u8]| {
            let network = Network::after(input);
            (network.sent, network.keepers.map(|keeper| keeper.records.0))
        };
        let kinds = acted_on(&machine_seeds(), kind, |_| Vec::new(), effects);
        assert_same(&kinds, &declared("cs-proto/src/wire/keeping.rs", "Keeping"));
    }

    fn has(network: &mut Network, keeper: usize, shard: usize) -> bool {
        network.keepers[keeper].store.vault().unwrap().get(&shard_name(shard)).unwrap().is_some()
    }

    #[test]
    fn the_seeds_store_purge_and_repair() {
        let seeds = machine_seeds();
        assert!(!has(&mut Network::after(&[]), 0, 2) && has(&mut Network::after(&seeds[0]), 0, 2));
        assert!(has(&mut Network::after(&[]), 0, 0) && !has(&mut Network::after(&seeds[1]), 0, 0));
        let repaired = Network::after(&repair_seed());
        assert_eq!(repaired.keepers.iter().map(|it| it.store.counters().rebuilt).sum::<u64>(), 1);
    }
}
