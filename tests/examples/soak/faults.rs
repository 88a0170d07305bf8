//! Random faults: nodes are killed and stopped, disks fill up, clocks are wrong, and states and
//! whole machines are restored from copies.

use std::io;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::World;
use crate::ledger::{contents, held};
use crate::machine::{Copy, Disk, Machine};

/// The present faults of a machine that end by themselves.
#[derive(Debug, Default)]
struct Pending {
    start_at: Option<Duration>,
    room_at: Option<Duration>,
}

/// Causes faults until the time of the run is over. Faults that are active then stay active.
pub(crate) fn make(world: &World, mut rng: ChaCha8Rng) {
    let mut pending: Vec<Pending> = world.machines.iter().map(|_| Pending::default()).collect();
    while !world.is_over() {
        // Sometimes long enough for all nodes to be in sync.
        let pause = if rng.random_ratio(1, 12) { 8_000..40_000 } else { 200..4_000 };
        world.pass(Duration::from_millis(rng.random_range(pause)));
        let at = rng.random_range(0..world.machines.len());
        for (machine, pending) in world.machines.iter().zip(&mut pending) {
            pending.end(world, machine);
        }
        if let Err(error) = one(world, at, &mut pending[at], &mut rng) {
            world
                .journal
                .complain(format!("{}: a fault could not be made: {error}", world.machines[at].name));
        }
    }
}

impl Pending {
    /// Ends faults whose time is over, and checks that no node has ended by itself.
    fn end(&mut self, world: &World, machine: &Machine) {
        let (now, name) = (world.journal.now(), machine.name);
        if self.room_at.is_some_and(|at| at <= now) {
            self.room_at = None;
            machine.make_room();
            world.journal.fault(format!("{name}: there is room again"));
        }
        let has_ended = machine.node().as_mut().is_some_and(cs_tests::real::Node::has_ended);
        if has_ended {
            *machine.node() = None;
            world.journal.complain(format!("{name}: the node ended by itself"));
        }
        if machine.node().is_none() && self.start_at.is_none_or(|at| at <= now) {
            self.start_at = None;
            self.start(world, machine);
        }
    }

    fn start(&mut self, world: &World, machine: &Machine) {
        let name = machine.name;
        match machine.start() {
            Ok(()) => world.journal.fault(format!("{name}: started")),
            // With a full disk the node may refuse. It is asked again when there is room.
            Err(error) if self.room_at.is_some() => {
                world.journal.fault(format!("{name}: did not start on a full disk: {error}"));
                self.start_at = self.room_at;
            }
            Err(error) => {
                world.journal.complain(format!("{name}: did not start: {error}"));
                self.start_at = Some(world.journal.now() + Duration::from_secs(5));
            }
        }
    }
}

fn one(world: &World, at: usize, pending: &mut Pending, rng: &mut ChaCha8Rng) -> io::Result<()> {
    let (machine, now) = (&world.machines[at], world.journal.now());
    let note = |what: String| world.journal.fault(format!("{}: {what}", machine.name));
    let (has_disks, has_clock) = machine.abilities();
    let pause = if rng.random_ratio(1, 2) { 0 } else { rng.random_range(0..30_000) };
    let start_at = Some(now + Duration::from_millis(pause));
    match rng.random_range(0..100_u32) {
        0..30 => {
            if let Some(node) = machine.node().take() {
                node.kill()?;
                note("killed".to_owned());
                pending.start_at = start_at;
            }
        }
        30..42 => {
            if let Some(node) = machine.node().take() {
                match node.stop() {
                    Ok(status) if status.success() => note("stopped".to_owned()),
                    other => world.journal.complain(format!("{}: `down` ended with {other:?}", machine.name)),
                }
                pending.start_at = start_at;
            }
        }
        42..62 => {
            machine.copy(now)?;
            note("copied".to_owned());
        }
        62..76 => {
            let copies = machine.copies();
            if !copies.is_empty() {
                let copy = &copies[rng.random_range(0..copies.len())];
                // Makes room for the restored files.
                machine.make_room();
                pending.room_at = None;
                put_back(world, at, copy, rng.random_ratio(1, 3))?;
                pending.start_at = start_at;
            }
        }
        76..88 if has_clock => {
            let off_s = match rng.random_range(0..4_u32) {
                0 => 0,
                1 => rng.random_range(-300..300),
                _ => rng.random_range(-20 * 3600..20 * 3600),
            };
            machine.set_clock(off_s)?;
            note(format!("its clock is off by {off_s} s"));
        }
        88..100 if has_disks && pending.room_at.is_none() => {
            let disk = if rng.random_ratio(1, 2) { Disk::Files } else { Disk::State };
            pending.room_at = Some(now + Duration::from_millis(rng.random_range(2_000..60_000)));
            note(format!("the disk of its {disk:?} is full"));
            machine.fill(disk)?;
        }
        _ => {}
    }
    Ok(())
}

/// Restores the state of a machine, or the whole machine. Removes from the ledger what no other
/// disk has.
fn put_back(world: &World, at: usize, copy: &Copy, with_files: bool) -> io::Result<()> {
    let machine = &world.machines[at];
    let _hands = machine.hands();
    if let Some(node) = machine.node().take() {
        node.kill()?;
    }
    let what = if with_files { "the whole machine" } else { "its state" };
    let age = world.journal.now().saturating_sub(copy.at).as_secs();
    world.journal.fault(format!("{}: {what} is put back to {age} s ago", machine.name));
    world.ledger().forget_notes(at, copy.at);
    let mut left = held(&copy.folder());
    if !with_files {
        // Old versions that the restored state does not know cannot be requested any more.
        left.extend(contents(&machine.folder()).into_iter().map(|(_, content)| content));
    }
    let others = world.machines.iter().enumerate().filter(|(other, _)| *other != at);
    others.for_each(|(_, other)| left.extend(held(&other.folder())));
    for (content, written) in &mut world.ledger().files {
        if !left.contains(content) {
            written.given_up.get_or_insert("no other machine had it when this one was put back");
        }
    }
    machine.put_back(copy, with_files)
}
