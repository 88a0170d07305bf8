//! Random worlds with keepers: machines come and go, disks decay, and keepers lie. NODE-20,
//! NODE-21, NODE-45.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::Signed;
use cs_proto::api::{Access, Reply, Request, Safety};
use cs_sim::scene::{file, put, world_of};
use cs_sim::{Chance, World};
use cs_store::segment::SegmentInfo;
use cs_store::{Disk, DiskFile, MemDisk};

use crate::keeper_audits::accused_by;
use crate::keeper_repairs::shards;
use crate::keeping::keep;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Every file has this text in its name and content. It must appear nowhere on a keeper's disk.
const CANARY: &str = "canary";

struct Swarm {
    world: World,
    chance: Chance,
    members: usize,
    liar: Option<usize>,
    /// Each file that was written.
    written: Vec<(String, Vec<u8>)>,
}

impl Swarm {
    fn new(seed: u64, members: usize, keepers: usize) -> Self {
        let (mut world, _) = world_of(seed, &vec![Access::Write; members - 1]);
        for _ in 0..keepers {
            let node = world.add_machine();
            world.run_for(3 * Duration::from_secs(1)).unwrap();
            keep(&mut world, node);
        }
        Self { world, chance: Chance::new(seed, "keepers"), members, liar: None, written: Vec::new() }
    }

    /// Lets time pass, and shows the progress with `--nocapture`.
    fn run_for(&mut self, span: Duration) {
        self.world.run_for(span).unwrap();
        eprintln!("{} minutes have passed", self.world.now().as_secs() / 60);
    }

    /// Returns a random running keeper that is honest, or a random running member.
    fn one_of(&mut self, is_keeper: bool) -> usize {
        let range = if is_keeper { self.members..self.world.len() } else { 0..self.members };
        let running: Vec<usize> =
            range.filter(|node| self.world.is_up(*node) && Some(*node) != self.liar).collect();
        running[self.chance.index(running.len())]
    }

    fn write(&mut self) {
        let author = self.one_of(false);
        let name = format!("{CANARY}-{}", self.written.len());
        let noise = self.chance.below(400_000) as usize;
        let content = [CANARY.repeat(100).into_bytes(), self.chance.noise(noise)].concat();
        put(&mut self.world, author, &name, &content);
        self.written.push((name, content));
    }

    /// Returns the report of device 0 about all files.
    fn safety(&mut self) -> Safety {
        match self.world.ask_now(0, Request::Safe { space: None, path: None }) {
            Some(Ok(Reply::Safe(safety))) => safety,
            answer => panic!("{answer:?}"),
        }
    }

    /// Waits until the keepers have everything, and the loss of any one of them would do no harm.
    fn until_safe(&mut self) {
        let end = self.world.now() + 24 * HOUR;
        loop {
            let safety = self.safety();
            if safety.files_kept == safety.files && safety.may_be_lost > Some(0) {
                return;
            }
            assert!(self.world.now() < end, "{safety:?}");
            self.world.run_for(10 * MINUTE).unwrap();
        }
    }

    /// Causes an everyday fault of a machine or the network. No content is lost.
    fn disturb(&mut self) {
        let away = self.chance.span(20 * MINUTE);
        match self.chance.below(5) {
            0 | 1 => {
                let node = self.one_of(true);
                self.world.cut_power(node);
                self.world.start_after(node, away);
            }
            2 => {
                let node = self.one_of(false);
                if node > 0 {
                    self.world.kill(node);
                    self.world.start_after(node, away);
                }
            }
            3 => {
                let side = self.chance.below(4) as usize;
                self.world.partition(|node| node % 4 == side);
                self.world.run_for(away).unwrap();
                self.world.heal();
            }
            _ => {
                let node = self.one_of(true);
                self.world.sleep(node);
                self.world.run_for(away).unwrap();
                self.world.wake(node);
            }
        }
    }

    /// Destroys the content of one keeper, or a part of it. The keeper continues as if it had
    /// everything.
    fn damage(&mut self) {
        let node = self.one_of(true);
        let kind = self.chance.below(3);
        for (disk, name) in self.world.vaults(node).iter().flat_map(files) {
            let object = disk.open(&name).unwrap();
            let size = object.size().unwrap();
            match kind {
                0 => (0..size.min(1 << 20)).step_by(9_000).for_each(|at| object.write_at(at, &[0]).unwrap()),
                1 => object.set_size(size / 2).unwrap(),
                _ if self.chance.one_in(2) => disk.remove(&name).unwrap(),
                _ => {}
            }
        }
    }

    /// Returns the intact shards on the disks of honest keepers. Leaves out segments that can lose no
    /// shard: earlier damage may have destroyed some, whose content was then sent again.
    fn shards(&self) -> BTreeSet<String> {
        let mut segments = BTreeMap::<(String, usize), BTreeSet<String>>::new();
        for node in (self.members..self.world.len()).filter(|node| Some(*node) != self.liar) {
            // A file ends with 32 bytes that check it.
            let object = |name: &str| {
                Some(self.world.vaults(node)[0].content(name)?.split_last_chunk::<32>()?.0.to_vec())
            };
            for name in shards(&self.world, node) {
                let (segment, shard) =
                    (name[..62].to_owned(), usize::from_str_radix(&name[62..], 16).unwrap());
                let info = object(&format!("{segment}ff")).map(|it| Signed::<SegmentInfo>::from_bytes(&it));
                if let (Some(Ok(info)), Some(bytes)) = (info, object(&name))
                    && bytes.len() == info.shard_length() as usize
                    && info.is_intact(shard, 0, &bytes)
                {
                    segments.entry((segment, info.coding.data())).or_default().insert(name);
                }
            }
        }
        segments.retain(|(_, needed), shards| shards.len() > *needed);
        segments.into_values().flatten().collect()
    }

    fn rebuilt(&mut self) -> Vec<String> {
        let mut said = Vec::new();
        for keeper in self.members..self.world.len() {
            let Some(Ok(Reply::Findings { findings })) =
                self.world.ask_now(keeper, Request::Doctor { subject: None })
            else {
                panic!("no answer");
            };
            said.extend(findings.into_iter().map(|one| one.finding).filter(|text| text.contains("rebuilt")));
        }
        said
    }
}

fn files(disk: &MemDisk) -> Vec<(MemDisk, String)> {
    disk.names().unwrap().into_iter().map(|name| (disk.clone(), name)).collect()
}

/// Returns the files of a disk, without the pages of the history.
pub(crate) fn objects(disk: &MemDisk) -> Vec<(MemDisk, String)> {
    files(disk).into_iter().filter(|(_, name)| !name.ends_with("fe")).collect()
}

fn has_canary(bytes: &[u8]) -> bool {
    bytes.windows(CANARY.len()).any(|window| window == CANARY.as_bytes())
}

fn content_of((disk, name): (MemDisk, String)) -> Vec<u8> {
    let object = disk.open(&name).unwrap();
    let mut bytes = vec![0; object.size().unwrap() as usize];
    object.read_at(0, &mut bytes).unwrap();
    bytes
}

/// Writes files while machines come and go, for this many rounds. Then a keeper begins to lie, all
/// members are lost, and the disks of keepers fail one after the other. Everything must come back
/// from the keepers alone.
fn keepers_lose_nothing(seed: u64, members: usize, keepers: usize, rounds: usize) {
    let mut swarm = Swarm::new(seed, members, keepers);
    let Ok(Reply::RecoveryKey { key, .. }) = swarm.world.ask(0, Request::RecoveryKey).unwrap() else {
        panic!("no key")
    };
    for _ in 0..rounds {
        for _ in 0..3 {
            swarm.write();
            swarm.disturb();
            let pause = swarm.chance.span(10 * MINUTE);
            swarm.run_for(pause);
        }
        swarm.damage();
    }
    swarm.world.heal_everything();
    swarm.run_for(HOUR);
    let liar = swarm.one_of(true);
    swarm.world.let_lie(liar, true);
    swarm.liar = Some(liar);
    swarm.run_for(2 * HOUR);
    assert_eq!(accused_by(&mut swarm.world, 0), 1, "the liar, and no other keeper");
    swarm.until_safe();
    let space = swarm.world.spaces(0)[0].id.clone();
    (0..members).for_each(|node| swarm.world.kill(node));

    for _ in 0..rounds {
        let (before, shards) = (swarm.rebuilt(), swarm.shards());
        swarm.damage();
        assert!(!swarm.shards().is_superset(&shards), "the damage has hit no shard");
        swarm.run_for(HOUR + HOUR / 4);
        assert_ne!(swarm.rebuilt(), before, "the damage was never found");
        assert!(swarm.shards().is_superset(&shards), "not every shard is back");
    }
    let repaired = swarm.rebuilt();
    swarm.run_for(2 * HOUR);
    assert_eq!(swarm.rebuilt(), repaired, "repair ends");

    assert!(has_canary(&swarm.written[0].1));
    for keeper in members..members + keepers {
        let disks = [swarm.world.vaults(keeper), vec![swarm.world.disk(keeper)]].concat();
        let is_read = disks.iter().flat_map(files).any(|object| has_canary(&content_of(object)));
        assert!(!is_read, "keeper {keeper} can read something");
    }

    let node = swarm.world.add_machine();
    swarm.world.run_for(Duration::from_secs(3)).unwrap();
    let recover = Request::Recover { key, space, folder: "/d".into(), limit_s: None };
    assert!(matches!(swarm.world.ask(node, recover).unwrap(), Ok(Reply::Joined { .. })));
    swarm.world.run_for(10 * MINUTE).unwrap();
    for (name, content) in &swarm.written {
        assert!(file(&swarm.world, node, name).as_ref() == Some(content), "{name} is lost");
    }
}

/// With `COSYNC_KEEPERS=20 COSYNC_MEMBERS=30`, the world is larger.
#[test]
#[cfg(feature = "long-tests")]
fn a_few_keepers_lose_nothing_while_their_disks_fail_one_after_the_other() {
    let number = |name, or| std::env::var(name).map_or(or, |number| number.parse().unwrap());
    for seed in 1..=number("COSYNC_SEEDS", 1) {
        keepers_lose_nothing(seed as u64, number("COSYNC_MEMBERS", 4), number("COSYNC_KEEPERS", 5), 3);
    }
}
