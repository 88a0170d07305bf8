//! Faults of machines and networks, and how they end.

use crate::folders::Place;
use crate::happening::Happening;
use crate::node::address;
use crate::world::World;
use cs_engine::Input;
use cs_identity::SpaceId;
use cs_proto::wire::{Keeping, Message};
use cs_store::MemDisk;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// A copy of the disks of a machine.
#[derive(Debug)]
pub struct Backup {
    disk: MemDisk,
    vaults: BTreeMap<SpaceId, MemDisk>,
    places: BTreeMap<PathBuf, Place>,
}

impl World {
    /// Copies the disks of a machine, which may be running.
    #[must_use]
    pub fn back_up(&self, node: usize) -> Backup {
        let machine = &self.machines[node];
        let places = machine.places.iter().map(|(dir, place)| (dir.clone(), place.copy()));
        let vaults = copies(&machine.vaults.lock().expect("nothing panics while it is held"));
        Backup { disk: machine.disk.crash(0), vaults, places: places.collect() }
    }

    /// Kills a machine's process and restores its state directory from a backup, and its folders
    /// too if `is_whole`. Content that no other machine has is lost.
    pub fn set_back(&mut self, node: usize, backup: &Backup, is_whole: bool) {
        self.kill(node);
        let machine = &mut self.machines[node];
        machine.disk = backup.disk.crash(0);
        machine.disk.set_capacity(machine.disk_is_full.then_some(0));
        if is_whole {
            *machine.vaults.lock().expect("nothing panics while it is held") = copies(&backup.vaults);
        }
        for (dir, place) in &mut machine.places {
            match backup.places.get(dir) {
                Some(backup) => place.set_back(backup, is_whole),
                None if is_whole => *place = Place::on(machine.traits),
                None => place.forget_index(),
            }
        }
        self.forgive(node);
        self.tell(|| format!("n{node} is set back, whole: {is_whole}"));
    }

    /// Gives the state directory of a machine a new stamp. If it had one, its next start takes the
    /// directory for a copy.
    pub fn restamp(&mut self, node: usize) {
        *self.machines[node].stamp.get_or_insert(0) += 1;
    }

    /// Gives the files of a machine that is down new inode numbers, as if they were copied back.
    pub fn renumber(&mut self, node: usize) {
        let unix_ms = self.machines[node].unix_ms(self.now());
        for place in self.machines[node].places.values() {
            place.vfs.set_clock(unix_ms);
            place.vfs.renumber(unix_ms);
        }
    }

    /// Starts a machine's process after this time, unless it runs.
    pub fn start_after(&mut self, node: usize, after: Duration) {
        self.machines[node].boot_planned = true;
        self.plan(self.now() + after, node, Happening::Boot);
    }

    /// Returns whether the machine's process runs and is awake.
    #[must_use]
    pub fn is_up(&self, node: usize) -> bool {
        self.machines[node].is_awake()
    }

    /// Kills the process. Its files stay as they are, synced or not. Its memory is lost.
    pub fn kill(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if machine.process.is_none() {
            return;
        }
        // The killed process must write nothing more when its memory is freed.
        machine.disk.cut_power_after(0);
        machine.process = None;
        machine.disk.restore_power();
        self.end_sleep(node);
        self.tell(|| format!("n{node} is killed"));
        self.reachability_changed();
    }

    /// Kills the process. The machine never starts again.
    pub fn destroy(&mut self, node: usize) {
        self.kill(node);
        self.machines[node].is_destroyed = true;
    }

    /// Gives a machine that is down another disk, such as a backup or a copy.
    pub fn put_back(&mut self, node: usize, disk: MemDisk) {
        assert!(self.machines[node].process.is_none(), "the machine runs");
        self.machines[node].disk = disk;
    }

    /// Cuts the power. Data that was not synced may be kept, partly written or lost.
    pub fn cut_power(&mut self, node: usize) {
        let seed = self.chance.bytes();
        let machine = &mut self.machines[node];
        if machine.process.is_none() {
            return;
        }
        let after = machine.disk.crash(u64::from_le_bytes(seed[..8].try_into().expect("eight bytes")));
        machine.disk.cut_power_after(0);
        machine.process = None;
        machine.disk = after;
        for place in machine.places.values() {
            place.crash(seed);
        }
        for vault in machine.vaults.lock().expect("nothing panics while it is held").values_mut() {
            *vault = vault.crash(u64::from_le_bytes(seed[8..16].try_into().expect("eight bytes")));
        }
        self.end_sleep(node);
        self.tell(|| format!("n{node} loses power"));
        self.reachability_changed();
    }

    /// Returns the disks on which a keeper stores spaces, so that a test can damage them.
    #[must_use]
    pub fn vaults(&self, node: usize) -> Vec<MemDisk> {
        let vaults = self.machines[node].vaults.lock().expect("nothing panics while it is held");
        vaults.values().cloned().collect()
    }

    /// Takes the disks of a keeper away, and leaves empty ones. `put_vaults` brings them back.
    pub fn take_vaults(&mut self, node: usize) -> BTreeMap<SpaceId, MemDisk> {
        std::mem::take(&mut self.machines[node].vaults.lock().expect("nothing panics while it is held"))
    }

    /// Gives a keeper these disks at its next start.
    pub fn put_vaults(&mut self, node: usize, vaults: BTreeMap<SpaceId, MemDisk>) {
        *self.machines[node].vaults.lock().expect("nothing panics while it is held") = vaults;
    }

    /// Ends the process in an orderly way.
    pub(crate) fn stop(&mut self, node: usize) {
        for session in self.network.of_node(node) {
            self.end_session(session);
        }
        if let Some(process) = self.machines[node].process.take() {
            process.folders.into_values().for_each(|open| open.runner.close());
            process.core.close();
        }
        self.tell(|| format!("n{node} has stopped"));
        self.reachability_changed();
    }

    /// Puts the machine to sleep. Its own clock stops, and packets to it are lost.
    pub fn sleep(&mut self, node: usize) {
        let now = self.now();
        let machine = &mut self.machines[node];
        if machine.is_awake() {
            machine.asleep_since = Some(now);
            self.tell(|| format!("n{node} sleeps"));
            self.reachability_changed();
        }
    }

    /// Wakes the machine.
    pub fn wake(&mut self, node: usize) {
        let now = self.now();
        let Some(since) = self.end_sleep(node) else { return };
        let machine = &mut self.machines[node];
        if let Some(process) = &mut machine.process {
            process.slept(now - since);
        }
        let addrs = vec![machine.addr];
        let unix_ms = machine.unix_ms(now);
        self.tell(|| format!("n{node} wakes"));
        self.reachability_changed();
        self.input(node, Input::WallClock { unix_ms });
        self.input(node, Input::NetworkChanged { addrs });
    }

    /// Spreads the events that have waited for a machine over the next second. Returns since when it slept.
    fn end_sleep(&mut self, node: usize) -> Option<Duration> {
        for (due_at, what) in std::mem::take(&mut self.machines[node].postponed) {
            let at = due_at + Duration::from_secs((self.now() - due_at).as_secs() + 1);
            match what {
                Happening::News { life, space, event } => self.plan_news(at, node, (life, space), event),
                other => self.plan(at, node, other),
            }
        }
        self.machines[node].asleep_since.take()
    }

    /// Drops all packets from one machine to another until the network heals.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.network.set_cut(from, to, true);
        self.reachability_changed();
    }

    /// Drops all packets between two groups of machines. `is_left` returns which group a machine is
    /// in.
    pub fn partition(&mut self, is_left: impl Fn(usize) -> bool) {
        let nodes = self.len();
        for from in 0..nodes {
            for to in (0..nodes).filter(|to| is_left(from) != is_left(*to)) {
                self.network.set_cut(from, to, true);
            }
        }
        self.reachability_changed();
    }

    /// Makes everything that a machine sends or receives take this many times longer.
    pub fn slow_down(&mut self, node: usize, times: u32) {
        self.network.set_slow(node, times);
    }

    /// Moves a machine to a region. Round trips between regions take 150 ms longer.
    pub fn set_region(&mut self, node: usize, region: usize) {
        self.network.regions.insert(node, region);
    }

    /// Limits the bytes of content that a machine sends to all others in a second.
    pub fn limit_uplink(&mut self, node: usize, rate: u64) {
        self.network.set_uplink(node, rate);
    }

    /// Lets a process take no more messages, as when its disk hangs. Its sessions stay open.
    pub fn hang(&mut self, node: usize) {
        self.machines[node].is_hung = true;
    }

    /// Lets a keeper send wrong bytes for everything that it claims to have, or stop that.
    pub fn let_lie(&mut self, node: usize, lies: bool) {
        self.machines[node].tamper = lies.then_some(|mut message| {
            if let Message::Keeping { what: Keeping::Part { data: Some(data), .. }, .. } = &mut message {
                data.last_mut().into_iter().for_each(|byte| *byte ^= 1);
            }
            Some(message)
        });
    }

    /// Changes each message that a machine sends. If `change` returns `None`, the session ends.
    pub fn tamper(&mut self, node: usize, change: fn(Message) -> Option<Message>) {
        self.machines[node].tamper = Some(change);
    }

    /// Ends all cuts.
    pub fn heal(&mut self) {
        self.network.heal();
        self.reachability_changed();
    }

    /// Breaks a session. Returns `false` if there is none.
    pub fn drop_session(&mut self, a: usize, b: usize) -> bool {
        let session = self.network.between(a, b);
        session.into_iter().for_each(|session| self.end_session(session));
        session.is_some()
    }

    /// Sets the error of a machine's wall clock.
    pub fn skew_clock(&mut self, node: usize, skew_ms: i64) {
        self.machines[node].skew_ms = skew_ms;
    }

    /// Moves the wall clocks of all machines forward. No virtual time passes.
    pub fn advance_clocks(&mut self, span: Duration) {
        for node in 0..self.len() {
            self.machines[node].skipped += span;
            self.input(node, Input::WallClock { unix_ms: self.unix_ms(node) });
        }
    }

    /// Fills the disk of a state directory, or makes room on it.
    pub fn fill_disk(&mut self, node: usize, full: bool) {
        self.machines[node].disk_is_full = full;
        // With a capacity below its present size, the disk cannot grow.
        self.machines[node].disk.set_capacity(full.then_some(0));
    }

    /// Sets the longest time that each step of a machine's folders takes.
    pub fn slow_disk(&mut self, node: usize, step_time: Duration) {
        self.machines[node].step_time = step_time;
    }

    /// Sets how long folders take to open.
    pub fn slow_opening(&mut self, node: usize, takes: Duration) {
        self.machines[node].opening = takes;
    }

    /// Gives the machine another address at its next start. The old one stops working.
    pub fn move_address(&mut self, node: usize) {
        let old = self.machines[node].addr;
        self.addresses.remove(&old);
        let moved = match old {
            std::net::SocketAddr::V4(v4) => v4.ip().octets()[2].wrapping_add(1),
            std::net::SocketAddr::V6(_) => 0,
        };
        let new = address(node, moved);
        self.machines[node].addr = new;
        self.addresses.insert(new, node);
        self.tell(|| format!("n{node} is at {new} now"));
    }

    /// Moves a machine behind the public address of another one, which its node notices.
    pub fn move_next_to(&mut self, node: usize, other: usize) {
        let mut new = self.machines[other].addr;
        new.set_port(new.port() + 1 + node as u16);
        self.addresses.remove(&std::mem::replace(&mut self.machines[node].addr, new));
        self.addresses.insert(new, node);
        self.input(node, Input::NetworkChanged { addrs: vec![new] });
    }

    /// Moves the machine to another network, which its node notices.
    pub fn roam(&mut self, node: usize) {
        self.move_address(node);
        let addrs = vec![self.machines[node].addr];
        self.input(node, Input::NetworkChanged { addrs });
    }

    /// Kills a machine, and deletes the indexes of its folders.
    pub fn lose_indexes(&mut self, node: usize) {
        self.kill(node);
        self.machines[node].places.values_mut().for_each(Place::forget_index);
        self.ledger.damages += 1;
    }

    /// Kills a machine, and starts it a second later as `cosync up --salvage` does.
    pub fn restart_with_salvage(&mut self, node: usize) {
        self.kill(node);
        self.machines[node].salvages = true;
        self.forgive(node);
        self.start_after(node, Duration::from_secs(1));
    }
}

fn copies(vaults: &BTreeMap<SpaceId, MemDisk>) -> BTreeMap<SpaceId, MemDisk> {
    vaults.iter().map(|(space, disk)| (*space, disk.crash(0))).collect()
}
