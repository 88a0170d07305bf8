//! Faults of machines, disks and links, and the settings of a world.

use std::time::Duration;

use cs_folder::{IGNORE_FILE, Vfs};
use cs_proto::api::Request;
use cs_store::Disk;

use super::members::Newcomer;
use super::{HEADER, Stage, dir};
use crate::generator::{GUEST_DIR, GUEST_SPACE, PRIVATE_NAMES, guest_dir_of};
use crate::model::{FolderId, marks};
use crate::scene::path;
use crate::{Action, Violation, World};

impl Stage {
    /// Carries out an action that is always possible.
    pub(super) fn fault(&mut self, action: &Action) {
        let world = &mut self.world;
        let nodes = world.len();
        match *action {
            Action::EvictAtOnce => world.evict_at_once(),
            Action::UseSmallLimits => cs_folder::simulation::set_small_limits(true),
            Action::ScanRarely => world.scan_interval = Some(Duration::from_secs(3600)),
            Action::Install { node, system } => world.set_traits(node % nodes, system.traits()),
            Action::CloseFiles { node } => self.close_files(node % nodes),
            Action::LoseEvents { node, loses } => {
                world.machines[node % nodes].loses_events = loses;
                self.unscanned.insert(node % nodes);
            }
            // Such a copy would need a salvage of its own.
            Action::BackUp { node } if world.machines[node % nodes].salvages => {}
            Action::BackUp { node } => {
                let members = self.spaces.get(&0).and_then(|id| world.members().remove(id));
                self.model
                    .backed_up_alone
                    .extend(members.is_none_or(|it| it.len() < 2).then_some(node % nodes));
                // A copy without spaces would destroy a later member, and `Lose` does that with more care.
                if !world.is_up(node % nodes) || !world.spaces(node % nodes).is_empty() {
                    self.backups.entry(node % nodes).or_default().insert(0, world.back_up(node % nodes));
                }
            }
            Action::SetBack { node, age, is_whole, down_ms } => {
                self.set_back(node % nodes, age, is_whole, down_ms)
            }
            Action::Kill { node, down_ms } => {
                world.kill(node % nodes);
                world.start_after(node % nodes, Duration::from_millis(down_ms));
            }
            Action::CutPower { node, down_ms } => {
                let is_missing = |world: &World, name: &str| {
                    world.directory(node % nodes, &dir(0)).is_some_and(|vfs| vfs.stat(&path(name)).is_err())
                };
                let own = self.model.vacated.iter().filter(|(at, _)| *at == node % nodes).cloned();
                let (renamed, made): (Vec<_>, Vec<_>) = own.partition(|(_, name)| is_missing(world, name));
                world.cut_power(node % nodes);
                // The cut may keep the bytes of a save, and undo the `chmod` before it.
                let saves =
                    self.model.saves.values_mut().filter(|it| it.author == node % nodes && !it.is_scanned);
                saves.for_each(|save| save.is_for_owner = false);
                // The cut may have undone a rename of the directory of guests, or another directory of its new name.
                self.model.vacated.retain(|it| match is_missing(world, &it.1) {
                    true => !made.contains(it) || it.1 == GUEST_DIR,
                    false => !renamed.contains(it),
                });
                world.start_after(node % nodes, Duration::from_millis(down_ms));
                self.accept_disk(node % nodes);
            }
            Action::Stop { node, down_ms } => {
                world.command(node % nodes, Request::Stop);
                world.start_after(node % nodes, Duration::from_millis(down_ms.max(10)));
            }
            Action::Move { node, down_ms } => {
                world.kill(node % nodes);
                world.move_address(node % nodes);
                world.start_after(node % nodes, Duration::from_millis(down_ms));
            }
            Action::Sleep { node, asleep: true } => world.sleep(node % nodes),
            Action::Sleep { node, asleep: false } => world.wake(node % nodes),
            Action::FillDisk { node, full } => world.fill_disk(node % nodes, full),
            Action::Skew { node, skew_ms } => self.skew_clock(node % nodes, skew_ms),
            Action::FailFolders { node } => world.fail_folders(node % nodes),
            Action::DropSession { a, b } => _ = world.drop_session(a % nodes, b % nodes),
            Action::Cut { from, to } => world.cut(from % nodes, to % nodes),
            Action::Partition { sides } => world.partition(|node| sides >> (node % 64) & 1 == 1),
            Action::Disturb { ref store, fault } => world.store(store).fault = fault,
            Action::Heal => world.heal(),
            _ => unreachable!("nothing carries out {action:?}"),
        }
    }

    pub(super) fn skew_clock(&mut self, node: usize, skew_ms: i64) {
        if skew_ms < self.world.machines[node].skew_ms {
            self.model.note_earlier_clock(node);
        }
        self.world.skew_clock(node, skew_ms);
    }

    fn set_back(&mut self, node: usize, age: usize, is_whole: bool, down_ms: u64) {
        let Some(backup) = self.backups.get(&node).and_then(|all| all.get(age).or(all.last())) else {
            return;
        };
        // An older disk would lack the only copy.
        let mut freed = self.world.ledger.freed.iter().filter(|(by, _)| *by != node);
        if is_whole && freed.any(|(_, path)| !self.has_other_copy((node, 0), path)) {
            return;
        }
        self.world.set_back(node, backup, is_whole);
        for moment in &mut self.moments {
            moment.witnesses.entry(node).and_modify(|is_restored| *is_restored = true);
        }
        self.world.start_after(node, Duration::from_millis(down_ms));
        // A device that knows neither the version of a file nor anybody to ask must take its damage for an edit.
        if self.model.backed_up_alone.contains(&node) && self.model.unread_damage.contains_key(&(node, 0)) {
            self.model.saves.values_mut().filter(|it| it.author == node).for_each(|it| it.is_damage = false);
        }
        if is_whole {
            if age > 0 {
                self.world.renumber(node);
            }
            PRIVATE_NAMES.iter().for_each(|name| self.model.release(node, name));
            self.model.unscanned_copies.insert((node, self.world.machines[node].life));
        }
        // The index knows no inode of a copied folder, and so no rename.
        let is_copy = self.model.unscanned_copies.iter().any(|(copied, _)| *copied == node);
        self.model.may_have_lost_guest_dir |= is_copy && !self.model.vacated.is_empty();
        // On a disk from before a rename, the directory of guests has its old name again.
        let vfs = self.world.directory(node, &dir(0)).filter(|_| is_whole);
        let is_back = |name: &str| vfs.is_some_and(|vfs| vfs.stat(&path(&format!("{name}/.cosync"))).is_ok());
        let back = self.model.vacated.extract_if(.., |(by, name)| *by == node && is_back(name));
        self.model.unvacated.extend(back);
        self.model.restored.insert(node);
        self.model.without_index.insert(node);
    }

    pub(super) fn lose_index(&mut self, node: usize, down_ms: u64) -> bool {
        let may_lose = self.world.is_up(node) && !self.world.machines[node].disk_is_full;
        if may_lose {
            self.world.lose_indexes(node);
            self.world.start_after(node, Duration::from_millis(down_ms));
            self.model.without_index.insert(node);
            self.model.unscanned_copies.insert((node, self.world.machines[node].life));
        }
        may_lose
    }

    /// Takes what a fault has done to the folders of a machine for the work of its user.
    fn accept_disk(&mut self, node: usize) {
        for &space in self.spaces.keys() {
            self.world.directory(node, &dir(space)).inspect(|vfs| self.model.note_edit((node, space), vfs));
        }
    }

    pub(super) fn damage_before_guest(
        &mut self,
        inviter: usize,
        guest: usize,
        name: &str,
        at: usize,
    ) -> Result<bool, Violation> {
        self.flip_bit((inviter, 0), name, at)?;
        self.world.partition(|machine| machine == inviter || machine == guest);
        let is_invited = self.invite(inviter, guest, 0, Newcomer::OfPart(GUEST_SPACE));
        for _ in 0..2 {
            self.world.run_for(Duration::from_secs(20))?;
            self.collect();
        }
        self.world.scrub(inviter).map(|()| is_invited)
    }

    /// Ends the faults, and flips a bit in a file that is in sync.
    fn flip_bit(&mut self, (node, space): FolderId, name: &str, at: usize) -> Result<bool, Violation> {
        self.rest()?;
        // A file that was just written is read once more, and damage would then look like an edit.
        self.world.run_for(Duration::from_secs(5))?;
        self.world.scan(node)?;
        let vfs = self.space_of(node, space).and(self.world.directory(node, &dir(space)).cloned());
        let Some(vfs) = vfs else { return Ok(false) };
        // So is one whose time is about to come, since a clock was ahead.
        let written_ms = vfs.stat(&path(name)).map_or(0, |stat| stat.mtime_ns as u64 / 1_000_000);
        if (0..=10_000).contains(&written_ms.wrapping_sub(self.world.unix_ms(node))) {
            self.world.run_for(Duration::from_secs(15))?;
            self.world.scan(node)?;
        }
        let len = vfs.get(&path(name)).map_or(0, |bytes| bytes.len());
        // The model would not know the patterns of a last copy that its user writes again.
        let is_copy = |other: usize| {
            let theirs = self.world.directory(other, &dir(space)).and_then(|it| it.get(&path(name)));
            other != node && self.is_member(other, space) && theirs == vfs.get(&path(name))
        };
        let is_last_copy = name == IGNORE_FILE && !(0..self.world.len()).any(is_copy);
        if len == 0 || is_last_copy || !vfs.damage(&path(name), at % len) {
            return Ok(false);
        }
        // Tiny files differ only in their stamps, so one bit can turn one into another.
        let mut damaged = marks(&vfs.get(&path(name)).unwrap_or_default());
        damaged.retain(|mark| len > HEADER || !self.model.saves.contains_key(mark));
        self.accept_disk(node);
        for mark in damaged {
            self.model.saves.entry(mark).and_modify(|save| save.is_damage = true);
        }
        self.model.damaged_rules.extend(vfs.get(&path(name)).filter(|_| name == IGNORE_FILE));
        self.world.ledger.damages += 1;
        Ok(true)
    }

    /// Damages a file, and takes the index of its device before anything has read the file.
    pub(super) fn damage_unread(
        &mut self,
        folder: FolderId,
        name: &str,
        at: usize,
    ) -> Result<bool, Violation> {
        let is_damaged = self.flip_bit(folder, name, at)?;
        assert!(!is_damaged || self.lose_index(folder.0, 5_000), "no fault is left");
        if is_damaged {
            self.model.unread_damage.insert(folder, name.to_owned());
        }
        Ok(is_damaged)
    }

    /// Damages a file, and lets its device read it. So the device knows of the damage.
    pub(super) fn damage_file(
        &mut self,
        (node, space): FolderId,
        name: &str,
        at: usize,
    ) -> Result<bool, Violation> {
        if !self.flip_bit((node, space), name, at)? {
            return Ok(false);
        }
        let id = self.space_of(node, space).expect("it has the file");
        let vfs = self.world.directory(node, &dir(space)).cloned().expect("it has the file");
        if at % 2 == 1 {
            self.world.partition(|machine| machine == node);
        }
        let damaged = vfs.get(&path(name));
        // On a host, the space of guests has the same file.
        let of_guests = guest_dir_of(name).filter(|_| at % 4 == 3).zip(self.spaces.get(&GUEST_SPACE));
        let (id, inside) = of_guests.map_or((id, name), |(top, part)| (part.clone(), &name[top.len() + 1..]));
        for version in self.world.log(node, &id, Some(inside)) {
            self.world.cat(node, &id, inside, &version.id)?;
        }
        // An old version with the same chunks may have served these reads.
        let is_noticed = self.world.spaces(node).iter().any(|it| it.id == id && it.files_wanted > 0);
        if !is_noticed && vfs.get(&path(name)) == damaged {
            self.world.scrub(node)?;
        }
        Ok(true)
    }

    /// Lets users write the damaged files again whose good copies may all be gone. Returns whether there were any.
    pub(super) fn replace_damaged_files(&mut self) -> bool {
        let mut has_any = false;
        for (folder, listing) in self.model.listings.clone() {
            for (mark, path) in listing {
                if self.model.saves.get(&mark).is_some_and(|save| save.is_damage)
                    && !self.has_other_copy(folder, &path)
                    && self.is_listed(folder, &path)
                {
                    self.world.ledger.decided.insert(path.clone());
                    has_any |= self.write(folder, &path, 100);
                }
            }
        }
        has_any
    }

    fn is_listed(&mut self, (node, space): FolderId, path: &str) -> bool {
        let entries = self.space_of(node, space).map(|id| self.world.entries(node, &id));
        entries.is_none_or(|entries| entries.iter().any(|entry| entry.path == path))
    }

    pub(super) fn has_other_copy(&self, (node, space): FolderId, path: &str) -> bool {
        let mut others = self
            .model
            .listings
            .iter()
            .filter(|((other, of), _)| *other != node && *of == space && self.is_member(*other, space));
        // The damaged file may have been renamed over the one that the others have there.
        let is_current = |mark| self.model.saves.get(mark).is_none_or(|save| !save.is_replaced);
        others.any(|(_, listing)| listing.iter().any(|(mark, there)| there == path && is_current(mark)))
    }

    /// Flips a bit in the log of a machine, and starts it as `cosync up --salvage` does.
    pub(super) fn damage_log(&mut self, node: usize, before_end: u64) -> bool {
        let disk = self.world.disk(node);
        let logs = disk.names().unwrap_or_default().into_iter().filter(|name| name.starts_with("log-"));
        let Some(log) = logs.filter(|name| !name.contains('.')).max() else { return false };
        let end = disk.content(&log).and_then(|bytes| bytes.iter().rposition(|byte| *byte != 0)).unwrap_or(0)
            as u64;
        // The beginning has the record of the space. Without that, a user must join again.
        if before_end > end / 2 || self.world.machines[node].disk_is_full {
            return false;
        }
        self.successors.values_mut().for_each(|it| it.may_be_lost |= it.root == node);
        self.model.may_have_lost_guest_dir |= self.model.vacated.iter().any(|(renamer, _)| *renamer == node);
        self.model.salvaged.insert(node);
        self.world.restart_with_salvage(node);
        disk.flip_bit(&log, 8 * (end - before_end))
    }
}
