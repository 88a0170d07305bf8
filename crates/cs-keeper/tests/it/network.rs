//! Three keepers in memory, and the devices for which a test speaks. Messages take no time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_identity::{NodeId, Rights, SecretKey, SpaceId};
use cs_keeper::{Context, Links, Members, Output, Records, Roster, ShardStore};
use cs_proto::wire::Keeping;
use cs_store::MemDisk;
use cs_store::vault::Vault;

/// The members 0 to 2 are keepers.
pub(crate) const KEEPERS: usize = 3;
pub(crate) const MANAGER: usize = 3;
pub(crate) const READER: usize = 4;

pub(crate) fn key(member: usize) -> SecretKey {
    SecretKey::from_bytes([member as u8; 32])
}

pub(crate) fn id(member: usize) -> NodeId {
    key(member).node_id()
}

pub(crate) fn space() -> SpaceId {
    SpaceId::from_bytes([9; 32])
}

#[derive(Default)]
pub(crate) struct Network {
    pub(crate) keepers: [Keeper; KEEPERS],
    /// The keeper that sends wrong bytes when it is read.
    pub(crate) liar: Option<usize>,
    now: Duration,
    outputs: VecDeque<(usize, Output)>,
    to_device: Option<Keeping>,
}

#[derive(Default)]
pub(crate) struct Keeper {
    pub(crate) store: ShardStore,
    pub(crate) roster: Roster,
    records: Memory,
}

impl Network {
    pub(crate) fn new() -> Self {
        let mut network = Self::default();
        (0..KEEPERS).for_each(|keeper| network.give_empty_disk(keeper));
        network
    }

    pub(crate) fn give_empty_disk(&mut self, keeper: usize) {
        let vault = Vault::on_disks(vec![MemDisk::new()], 1 << 30).unwrap();
        self.keepers[keeper].store.close();
        self.call(keeper, |cx, store, _| store.open(cx, Box::new(vault), ""));
    }

    /// Sends a message of a device, and returns the answer.
    pub(crate) fn request(&mut self, device: usize, keeper: usize, what: Keeping) -> Option<Keeping> {
        self.deliver(device, keeper, what);
        self.run(Duration::from_millis(1));
        self.to_device.take()
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            while let Some((keeper, output)) = self.outputs.pop_front() {
                self.carry_out(keeper, output);
            }
            let timers =
                self.keepers.iter().flat_map(|it| [it.store.poll_timeout(), it.roster.poll_timeout()]);
            let Some(next) = timers.flatten().min().filter(|next| *next <= end) else { break };
            self.now = next;
            for keeper in 0..KEEPERS {
                self.call(keeper, |cx, store, roster| {
                    roster.handle_timeout(cx, &ShardStore::segment_list(&space()));
                    store.handle_timeout(cx, roster, None);
                });
            }
        }
        self.now = end;
    }

    fn carry_out(&mut self, keeper: usize, output: Output) {
        match output {
            Output::Send(to, what) => match (0..KEEPERS).find(|other| id(*other) == to) {
                Some(other) => self.deliver(keeper, other, what),
                None => self.to_device = Some(what),
            },
            Output::Event(event) => {
                self.call(keeper, |cx, store, roster| store.handle_event(cx, roster, &event))
            }
            Output::Disconnect(_) => panic!("a keeper has not answered"),
            _ => {}
        }
    }

    fn deliver(&mut self, from: usize, to: usize, mut what: Keeping) {
        if self.liar == Some(from)
            && let Keeping::Part { data: Some(data), .. } = &mut what
        {
            data[0] ^= 1;
        }
        self.call(to, |cx, store, roster| {
            roster.handle_input(cx, id(from), what.clone());
            store.handle_input(cx, roster, id(from), what).unwrap();
        });
    }

    fn call(&mut self, keeper: usize, call: impl FnOnce(&mut Context, &mut ShardStore, &mut Roster)) {
        let Keeper { store, roster, records } = &mut self.keepers[keeper];
        let (unix_ms, others) = (self.now.as_millis() as u64, OthersThan(keeper));
        let mut entropy = || blake3::hash(&unix_ms.to_le_bytes()).into();
        let mut cx = Context::new(space(), id(keeper), self.now, unix_ms, records, &others, &mut entropy);
        call(&mut cx, store, roster);
        self.outputs.extend(cx.into_outputs().into_iter().map(|output| (keeper, output)));
    }
}

/// The members as one keeper sees them. All are connected.
struct OthersThan(usize);

impl Links for OthersThan {
    fn rights_of(&self, peer: &NodeId) -> Rights {
        match (0..=READER).find(|member| id(*member) == *peer) {
            Some(MANAGER) => Rights::ALL,
            Some(READER) => Rights::RELAY | Rights::READ,
            Some(_) => Rights::RELAY,
            None => Rights::NONE,
        }
    }

    fn listeners(&self) -> Vec<NodeId> {
        (0..KEEPERS).filter(|keeper| *keeper != self.0).map(id).collect()
    }
}

impl Members for OthersThan {
    fn links(&self) -> &dyn Links {
        self
    }

    fn was_ever_writer(&self, member: &NodeId) -> bool {
        self.rights_of(member).contains(Rights::WRITE)
    }

    fn manages(&self, _: &NodeId) -> bool {
        true
    }

    fn briefly_away(&self, _: u64) -> Vec<NodeId> {
        Vec::new()
    }
}

#[derive(Default)]
pub(crate) struct Memory(BTreeMap<Vec<u8>, Vec<u8>>);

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
