//! A simulated machine. Its disks outlive the process.

use crate::Chance;
use crate::folders::{Open, Place};
use crate::happening::Happening;
use cs_dht::Contact;
use cs_engine::{Config, NodeCore};
use cs_identity::{NodeId, SecretKey, SpaceId};
use cs_proto::wire::Message;
use cs_store::vault::Vault;
use cs_store::{MemDisk, OnDamage, OpenError, OpenOptions, Store};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Unix time at the beginning of every simulation, in milliseconds.
pub(crate) const START_MS: u64 = 1_900_000_000_000;

/// Memory for the index of a node's store, in bytes.
const STORE_CACHE: usize = 256 << 10;

pub(crate) struct Machine {
    pub(crate) secret: SecretKey,
    pub(crate) id: NodeId,
    pub(crate) addr: SocketAddr,
    pub(crate) disk: MemDisk,
    /// The disks on which it stores spaces for others.
    pub(crate) vaults: Vaults,
    pub(crate) places: BTreeMap<PathBuf, Place>,
    /// The traits of the disk of its folders. `None` is the plain disk in memory.
    pub(crate) traits: Option<cs_folder::Traits>,
    /// The stamp of its state directory. Without one, it does not notice that it was restored.
    pub(crate) stamp: Option<u8>,
    /// Error of its wall clock in milliseconds.
    pub(crate) skew_ms: i64,
    /// The time that [`World::advance_clocks`](crate::World::advance_clocks) has skipped.
    pub(crate) skipped: Duration,
    /// Whether it is gone for ever.
    pub(crate) is_destroyed: bool,
    /// Number of the present or last run of its process.
    pub(crate) life: u32,
    pub(crate) process: Option<Process>,
    /// Since when it sleeps.
    pub(crate) asleep_since: Option<Duration>,
    /// The events that wait for the end of its sleep, each with the time at which it was due.
    pub(crate) postponed: Vec<(Duration, Happening)>,
    /// Whether a start is planned. Otherwise a machine that is down stays down.
    pub(crate) boot_planned: bool,
    /// Whether the disk of the state directory is full.
    pub(crate) disk_is_full: bool,
    /// Whether its next start salvages a damaged log.
    pub(crate) salvages: bool,
    /// Whether its watchers report nothing.
    pub(crate) loses_events: bool,
    /// How long a folder takes to open.
    pub(crate) opening: Duration,
    /// The longest time until a folder takes its next step.
    pub(crate) step_time: Duration,
    /// Whether it behaves like the first version.
    pub(crate) is_first_version: bool,
    /// Whether it passes on signals and relays for strangers.
    pub(crate) is_hub: bool,
    /// Whether it assumes that strangers cannot reach it.
    pub(crate) is_hidden: bool,
    /// Whether it may become a hub for the members of its spaces.
    pub(crate) serves_members: bool,
    /// Whether it is in the one local network of the world.
    pub(crate) is_in_office: bool,
    /// Whether its core takes no messages, while its sessions stay open.
    pub(crate) is_hung: bool,
    /// Changes the messages that it sends. See [`World::tamper`](crate::World::tamper).
    pub(crate) tamper: Option<fn(Message) -> Option<Message>>,
    /// The bytes of all messages that it has received in sessions.
    pub(crate) received: u64,
    /// How many requests it has sent outside of sessions, mostly to the DHT.
    pub(crate) requests: u64,
    pub(crate) dials: u64,
    /// In how many seconds its node has worked, and the last of them.
    pub(crate) busy: (u64, u64),
    pub(crate) last_command: crate::spinning::LastCommand,
    /// The bytes of the sealed datagrams with its requests and answers.
    pub(crate) sealed: u64,
    /// If it runs a reader of backups, the disks of keepers that are plugged in.
    pub(crate) reads: Option<Vec<MemDisk>>,
}

/// The disks of a keeper. The process opens them when it needs them.
pub(crate) type Vaults = Arc<Mutex<BTreeMap<SpaceId, MemDisk>>>;

/// A running process.
pub(crate) struct Process {
    pub(crate) core: NodeCore<MemDisk>,
    pub(crate) folders: BTreeMap<SpaceId, Open>,
    /// Whether it was asked to end, which takes a moment.
    pub(crate) is_leaving: bool,
    /// The virtual time at which its own clock was zero.
    booted_at: Duration,
    pub(crate) turn_at: Option<Duration>,
    pub(crate) dials: BTreeMap<NodeId, u64>,
    /// Requests that it is answering: the asking node, the run of its process, and that node's
    /// number for the request.
    pub(crate) tokens: BTreeMap<u64, (usize, u32, u64)>,
}

impl std::fmt::Debug for Machine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Machine").field("id", &self.id).field("life", &self.life).finish_non_exhaustive()
    }
}

impl Machine {
    pub(crate) fn new(seed: u64, place: usize) -> Self {
        let mut chance = Chance::new(seed ^ ((place as u64 + 1) << 40), "machine");
        let secret = SecretKey::from_bytes(chance.bytes());
        Self {
            id: secret.node_id(),
            secret,
            addr: address(place, 0),
            disk: MemDisk::new(),
            vaults: Vaults::default(),
            places: BTreeMap::new(),
            traits: None,
            stamp: None,
            skew_ms: chance.below(4_001) as i64 - 2_000,
            skipped: Duration::ZERO,
            is_destroyed: false,
            life: 0,
            process: None,
            asleep_since: None,
            postponed: Vec::new(),
            boot_planned: false,
            disk_is_full: false,
            salvages: false,
            loses_events: false,
            opening: Duration::ZERO,
            step_time: Duration::from_millis(2),
            is_first_version: false,
            is_hub: false,
            is_hidden: false,
            serves_members: false,
            is_in_office: false,
            is_hung: false,
            tamper: None,
            received: 0,
            requests: 0,
            dials: 0,
            busy: (0, 0),
            last_command: Default::default(),
            sealed: 0,
            reads: None,
        }
    }

    pub(crate) fn unix_ms(&self, now: Duration) -> u64 {
        (START_MS as i64 + (now + self.skipped).as_millis() as i64 + self.skew_ms).max(0) as u64
    }

    /// Returns whether it runs and is awake.
    pub(crate) fn is_awake(&self) -> bool {
        self.process.is_some() && self.asleep_since.is_none()
    }

    /// Starts the process with the present content of the disks.
    pub(crate) fn boot(
        &mut self,
        now: Duration,
        seed: u64,
        bootstrap: Vec<Contact>,
    ) -> Result<(), OpenError> {
        let mut options = OpenOptions::default();
        options.cache_bytes = STORE_CACHE;
        options.salt = [7; 32];
        if self.salvages {
            options.on_damage = OnDamage::Salvage;
            options.rebuild_index = true;
        }
        let (store, recovery) = Store::open(self.disk.clone(), options)?;
        self.salvages = false;
        self.life += 1;
        let place = u64::from_le_bytes(self.id.as_bytes()[..8].try_into().expect("eight bytes"));
        let mut chance = Chance::new(seed ^ place ^ (u64::from(self.life) << 32), "entropy");
        // A start at an odd number of nanoseconds exposes code that assumes rounded times.
        let booted_at = now.saturating_sub(Duration::from_nanos(chance.below(1_000_000) * 2 + 1));
        let config = Config {
            addrs: vec![self.addr],
            is_bootstrap: bootstrap.iter().any(|c| c.id == self.id),
            bootstrap: bootstrap.into_iter().filter(|c| c.id != self.id).collect(),
            unix_ms: self.unix_ms(now),
            is_hub: self.is_hub,
            is_hidden: self.is_hidden,
            lost_statements: !recovery.damage.is_empty(),
            ..Config::default()
        };
        let entropy = Box::new(move || chance.bytes());
        let mut core = NodeCore::new(config, self.secret.clone(), store, now - booted_at, entropy);
        core.set_index_state(recovery.index);
        core.serve_members(self.serves_members);
        core.set_name(&format!("machine-{}", self.addr.ip()));
        if let Some(disks) = self.reads.clone() {
            core.only_read();
            core.set_vault_reader(move |dir| {
                let at: usize = dir.to_string_lossy()[1..].parse().expect("the number of a disk");
                Vault::on_disks(vec![disks[at].crash(0)], 0)
            });
        }
        let vaults = Arc::clone(&self.vaults);
        core.set_vaults(move |space, _, room| {
            let mut vaults = vaults.lock().expect("nothing panics while it is held");
            Vault::on_disks(vec![vaults.entry(*space).or_default().clone()], room)
        });
        if let Some(stamp) = self.stamp {
            core.check_stamp(&[stamp]);
            core.keep_stamp(|| vec![stamp]);
        }
        self.process = Some(Process {
            core,
            folders: BTreeMap::new(),
            is_leaving: false,
            booted_at,
            turn_at: None,
            dials: BTreeMap::new(),
            tokens: BTreeMap::new(),
        });
        Ok(())
    }
}

impl Process {
    /// Converts virtual time to the clock of the process.
    pub(crate) fn local(&self, now: Duration) -> Duration {
        now.saturating_sub(self.booted_at)
    }

    /// Converts the clock of the process to virtual time.
    pub(crate) fn global(&self, local: Duration) -> Option<Duration> {
        local.checked_add(self.booted_at)
    }

    /// Notes that its clock stood still for this long.
    pub(crate) fn slept(&mut self, span: Duration) {
        self.booted_at += span;
    }
}

/// Returns an address. Different machines are in different networks.
pub(crate) fn address(place: usize, moved: u8) -> SocketAddr {
    SocketAddr::from(([44 + (place >> 8) as u8, place as u8, moved, 1], 7_000))
}
