//! Losses, and the promises of `safe`:
//!
//! - If it says yes, the device can be destroyed, and every byte comes back.
//! - If it says that all is backed up, a reader gets every byte from the keepers alone.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Content, IGNORE_FILE};
use cs_proto::api::{
    Call, CheckQuery, CopiesQuery, RecoverWith, Reply, Request, Response, Safety, Space, SpaceState,
    WithheldAction,
};
use cs_proto::build;
use cs_proto::ticket::RecoveryKey;
use cs_store::Disk;

use super::members::Role;
use super::{Stage, dir};
use crate::generator::guest_dir_of;
use crate::model::FolderId;
use crate::model::marks;
use crate::world::World;
use crate::{BUCKET, Breach, StoreFault, Violation};

const SECOND: Duration = Duration::from_secs(1);
const CHECK_LIMIT: Duration = Duration::from_secs(30 * 60);
const WEEK_MS: u64 = 7 * 24 * 60 * 60 * 1000;
const YEAR_MS: i64 = 365 * 24 * 60 * 60 * 1000;

/// Something that a destroyed device had, or relied on.
#[derive(Debug)]
enum Possession {
    Bytes(Vec<u8>),
    /// The fingerprint of a file that the device had freed or replaced.
    Freed(String),
    /// A key of a document.
    Key(String),
}

impl Stage {
    pub(super) fn damage_keeper(&mut self, node: usize, file: usize, bit: u64) -> bool {
        let Some(disk) = self.world.vaults(node).pop() else { return false };
        let names = disk.names().unwrap_or_default();
        let name = file.checked_rem(names.len()).map(|at| &names[at]);
        let bits = name.and_then(|name| disk.length(name).ok()?).unwrap_or(0) * 8;
        let is_damaged = name.zip(bit.checked_rem(bits)).is_some_and(|(name, bit)| disk.flip_bit(name, bit));
        self.world.ledger.damages += usize::from(is_damaged);
        is_damaged
    }

    pub(super) fn destroy(
        &mut self,
        node: usize,
        space: usize,
        by: Option<usize>,
    ) -> Result<bool, Violation> {
        // A restored machine has forgotten what it reported, which is a second loss.
        let id = self.space_of(node, space).filter(|_| self.world.ledger.set_back.is_empty());
        let Some(id) = id else { return Ok(false) };
        let Some(safety) = self.safety(node, &id, false)?.filter(Safety::is_safe) else { return Ok(false) };
        let mut possessions = self.possessions(node, space, &id);
        let unheard = self.replaced_unheard((node, space), &id);
        let outdated = self.replaced_programs((node, space), &id);
        possessions.retain(|(path, _)| !unheard.contains(path) && !outdated.contains(path));
        for joined in self.world.spaces(node) {
            self.world.expel(&joined.id, node);
        }
        self.world.destroy(node);
        let revoker = by.filter(|by| self.revoke(*by, space, node));
        self.roles.insert((node, space), Role::Former);
        self.destroyed += 1;
        self.end_faults()?;
        if !self.paper_keys.is_empty() {
            let machine = self.world.add_machine();
            self.world.run_for(3 * SECOND)?;
            if safety.is_backed_up()
                && let Some(path) = self.lacking_in_backup(machine, (space, &id), &possessions)?
            {
                return Err(Violation::NotBackedUp { node, path });
            }
            self.recover(machine, space, &id)?;
        }
        self.settle()?;
        if revoker.is_some() {
            for device in 0..self.world.len() {
                if self.accept_revoked(device, space)? {
                    self.settle()?;
                }
            }
        }
        let left = self.world.members().remove(&id).unwrap_or_default();
        let left =
            Vec::from_iter(left.into_iter().filter(|(_, it)| it.folder.is_some()).map(|(node, _)| node));
        match first_lacking(&mut self.world, &left, (space, &id), &possessions)? {
            Some(path) => Err(Violation::NotSafe { node, path }),
            None => Ok(true),
        }
    }

    /// Returns the files that users have replaced on devices which have not been able to tell this one.
    fn replaced_unheard(&mut self, folder: FolderId, id: &str) -> Vec<String> {
        let entries = self.world.entries(folder.0, id);
        let mut current = BTreeSet::new();
        for entry in entries.into_iter().filter(|it| !it.pending) {
            if !entry.conflict || self.lacks_a_version(folder.0, id, &entry.path) {
                current.insert(entry.path);
            }
        }
        let is_replaced = |mark| self.model.saves.get(mark).is_some_and(|save| save.is_replaced);
        let listing = self.model.listings.get(&folder).into_iter().flatten();
        listing
            .filter(|(mark, path)| is_replaced(mark) && current.contains(path))
            .map(|(_, path)| path.clone())
            .collect()
    }

    /// Returns the hooks and settings that users have replaced, and whose new versions wait for consent here.
    fn replaced_programs(&mut self, (node, space): FolderId, id: &str) -> Vec<String> {
        let mut waiting = self.let_pass(node, space, None, WithheldAction::List).programs;
        let conflicts = self.conflicts(node, id);
        waiting.retain(|path| !conflicts.contains(path));
        waiting
    }

    /// Whether another device has a version of a path that has not reached this one.
    fn lacks_a_version(&mut self, node: usize, id: &str, path: &str) -> bool {
        let known = BTreeSet::from_iter(self.world.log(node, id, Some(path)).into_iter().map(|it| it.id));
        (0..self.world.len())
            .any(|other| self.world.log(other, id, Some(path)).iter().any(|it| !known.contains(&it.id)))
    }

    /// Waits for all members to become equal, without advice, which would delete what is missing.
    fn settle(&mut self) -> Result<(), Violation> {
        match self.world.converge(self.limit) {
            Ok(_) | Err(Violation::Diverged(_)) => Ok(()),
            Err(violation) => Err(violation),
        }
    }

    /// Runs `cosync safe`. Only with `--verify` can it know of damage.
    fn safety(&mut self, node: usize, id: &str, verifies: bool) -> Result<Option<Safety>, Violation> {
        // The command scans first, as here.
        self.replace_damaged_files();
        self.world.scan(node)?;
        // A device that is away counts for a week. So a user who has lost one asks with `--within`.
        let copies =
            build!(CopiesQuery { space: Some(id.to_owned()), within_s: (self.destroyed > 0).then_some(1) });
        let mut call = match self.world.ledger.damages {
            0 if self.world.stores.is_empty() => Call::Copies(copies),
            // Only a check looks for a disk that was just plugged in.
            0 if !verifies => Call::Check(build!(CheckQuery { copies })),
            _ => Call::Check(build!(CheckQuery { copies, sample_ppm: CheckQuery::ALL })),
        };
        let end = self.world.now() + CHECK_LIMIT;
        while self.world.now() < end {
            call = match self.world.call_now(node, call).and_then(Result::ok) {
                Some(Response::Check(progress)) if progress.safety.is_none() => {
                    Call::ContinueCheck(progress.ticket)
                }
                Some(Response::Check(progress)) => return Ok(progress.safety.map(|it| *it)),
                other => {
                    let Some(Reply::Safe(safety)) = other.and_then(Response::into_reply) else {
                        return Ok(None);
                    };
                    return Ok(Some(safety));
                }
            };
            self.world.run_for(SECOND / 4)?;
        }
        Err(Violation::NoAnswer { node })
    }

    /// Reads the disks of all keepers on a machine without a network, whose clock is wrong by years.
    fn lacking_in_backup(
        &mut self,
        machine: usize,
        space: (usize, &str),
        possessions: &[(String, Possession)],
    ) -> Result<Option<String>, Violation> {
        let mut keepers =
            Vec::from_iter((0..self.world.len()).filter(|it| !self.world.vaults(*it).is_empty()));
        self.world.skew_clock(machine, [-3, 3][self.readings % 2] * YEAR_MS);
        self.world.partition(|node| node == machine);
        let look = |world: &mut World| first_lacking(world, &[machine], space, possessions);
        let mut lacking = None;
        for key in &self.paper_keys {
            let mut read = self.world.read_backup(machine, key, &keepers, look)?;
            // A user leaves out a disk that the command refuses, such as that of a former keeper.
            let is_refused =
                |at: &usize| read.as_ref().is_err_and(|it| it.message.contains(&format!("from /{at}:")));
            if let Some(at) = (0..keepers.len()).find(is_refused) {
                keepers.remove(at);
                read = self.world.read_backup(machine, key, &keepers, look)?;
            }
            lacking = read.unwrap_or_else(|problem| Some(format!("everything ({})", problem.message)));
            if lacking.is_none() {
                break;
            }
        }
        self.world.heal();
        self.world.skew_clock(machine, 0);
        self.world.kill(machine);
        self.world.start_after(machine, Duration::ZERO);
        self.world.run_for(3 * SECOND)?;
        self.readings += 1;
        Ok(lacking)
    }

    /// If a device says that all is backed up, or that one store is complete, reads that store without any other.
    pub(super) fn drill(&mut self, node: usize, store: &str, lost: usize) -> Result<bool, Violation> {
        let fault = self.world.stores.get(store).filter(|it| !it.objects.is_empty()).map(|it| it.fault);
        // A disk may be unplugged. With each other fault, the store is whole or the check fails.
        let is_unplugged =
            |it: &StoreFault| store != BUCKET && matches!(it, StoreFault::Away | StoreFault::OnlyAt(_));
        let Some(fault) = fault else { return Ok(false) };
        let Some(id) = self.space_of(node, 0) else { return Ok(false) };
        let Some(newest) = self.paper_keys.first().cloned() else { return Ok(false) };
        let verifies = lost.is_multiple_of(2);
        // A check cannot vouch for an old version that a restored device learns of meanwhile.
        let known = BTreeSet::from_iter(self.world.log(node, &id, None).into_iter().map(|it| it.id));
        let Some(safety) = self.safety(node, &id, verifies)? else { return Ok(false) };
        let has_passed = safety.is_backed_up() && self.has_agreed(node, store) && !is_unplugged(&fault);
        let line = safety.backups.iter().find(|it| it.name == store && !it.lacks_newest_key);
        // A report on a disk that is away cannot know of later damage.
        let is_called_complete = self.world.ledger.damages == 0
            && safety.unchecked.is_none()
            && line.is_some_and(|it| it.lacking == Some(0));
        if !has_passed && !is_called_complete {
            return Ok(false);
        }
        // The device may not have heard of the newest key.
        let id_of = |key: &String| key.parse::<RecoveryKey>().ok().map(|it| it.secret.node_id().to_string());
        let named =
            self.paper_keys.iter().find(|key| id_of(key).as_ref() == line.and_then(|it| it.keys.first()));
        let key = named.cloned().unwrap_or(newest);
        let mut possessions = self.possessions(node, 0, &id);
        let has_old = safety.old_versions_lacking == 0 && line.is_some_and(|it| it.lacking_versions == 0);
        if verifies && has_passed && has_old && safety.checked.iter().all(|it| !it.damaged && !it.incomplete)
        {
            possessions.extend(self.recent_versions(node, &id, &known)?);
        }
        let reader = self.world.add_machine();
        self.world.store(store).fault = StoreFault::OnlyAt(reader);
        self.world.partition(|machine| machine == reader);
        self.world.run_for(SECOND)?;
        let place = vec![self.world.place_of(store)];
        let whole = self.world.read_from(reader, &key, &[], place.clone(), |world| {
            match first_lacking(world, &[reader], (0, &id), &possessions)? {
                Some(path) => Err(Breach::StoreLacks.at(node, &format!("{path} in {store}"))),
                None => Ok(world.log(reader, &id, None)),
            }
        })?;
        let whole = whole.map_err(|problem| Breach::StoreLacks.at(node, &problem.message))?;

        let objects = &mut self.world.store(store).objects;
        let name = objects.keys().nth(lost % objects.len()).cloned().expect("the store has objects");
        // Without its last page, a backup is an older one, and no reader can notice that.
        let pages = objects.iter().filter(|(name, _)| name.contains("/log/"));
        let is_last_page = pages.max_by_key(|(_, page)| page.written).is_some_and(|(last, _)| *last == name);
        let object = objects.remove_entry(&name);
        let has_gap = self.world.read_from(reader, &key, &[], place, |world| {
            let is_fine =
                |it: &Space| it.id == id && it.state == SpaceState::UpToDate && it.problems.is_empty();
            Ok(world.spaces(reader).iter().any(is_fine) && world.log(reader, &id, None).len() < whole.len())
        })?;
        if has_gap.is_ok_and(|has_gap| has_gap && !is_last_page) {
            return Err(Breach::SilentGap.at(node, &format!("{store} without {name}")));
        }
        self.world.store(store).objects.extend(object);
        self.world.store(store).fault = fault;
        self.world.destroy(reader);
        self.readings += 1;
        Ok(true)
    }

    pub(super) fn recover_again(&mut self, space: usize) -> Result<bool, Violation> {
        let Some(id) = self.spaces.get(&space).filter(|_| !self.paper_keys.is_empty()).cloned() else {
            return Ok(false);
        };
        let machine = self.world.add_machine();
        // The faults go on, so it may reach only some of the keepers.
        self.world.run_for(3 * SECOND)?;
        self.recover(machine, space, &id).map(|()| self.is_member(machine, space))
    }

    /// Runs `recover` again on the devices whose status asks for that. Returns whether there were any.
    pub(super) fn repeat_recoveries(&mut self) -> Result<bool, Violation> {
        let mut has_any = false;
        for (space, id) in self.spaces.clone() {
            for node in 0..self.world.len() {
                let mut problems =
                    self.world.spaces(node).into_iter().filter(|it| it.id == id).flat_map(|it| it.problems);
                if problems.any(|it| it.why.contains("Run `cosync recover`")) {
                    self.recover(node, space, &id)?;
                    self.world.run_for(10 * SECOND)?;
                    has_any = true;
                }
            }
        }
        Ok(has_any)
    }

    fn possessions(&mut self, node: usize, space: usize, id: &str) -> Vec<(String, Possession)> {
        let mut all = Vec::new();
        let entries = self.world.entries(node, id);
        for entry in &entries {
            let path = || entry.path.clone();
            if entry.kind == "document" && !self.world.ledger.rewound.contains(&entry.path) {
                let value = self.world.document(node, id, &entry.path);
                let keys = value.iter().filter_map(|it| it.as_object()).flat_map(|it| it.keys().cloned());
                all.extend(keys.map(|key| (path(), Possession::Key(key))));
            } else if entry.kind == "file" && entry.elsewhere && !entry.conflict {
                // The last version may be a side of a conflict that its author has deleted again.
                let mut log = self.world.log(node, id, Some(&entry.path));
                log.sort_by_key(|it| it.author != entry.author);
                let newest = log.into_iter().find(|it| it.what != "deleted");
                all.extend(newest.map(|it| (path(), Possession::Freed(it.content))));
            }
        }
        let is_document = |path: &str| entries.iter().any(|it| it.path == path && it.kind == "document");
        let contents = self.world.directory(node, &dir(space)).map(|vfs| vfs.contents()).unwrap_or_default();
        // HFS+ lists each accent as a character of its own.
        let in_space = |on_disk: String| {
            if entries.iter().any(|it| it.path == on_disk) {
                on_disk
            } else {
                on_disk.replace("e\u{301}", "\u{e9}")
            }
        };
        let files = contents.into_iter().map(|(path, (.., bytes))| (in_space(path.to_string()), bytes));
        // Nobody has saved the settings that a repository has while its own wait.
        let is_interim = |bytes: &[u8]| bytes.starts_with(b"# cosync has left out the settings");
        let is_waiting = |path: &str| entries.iter().any(|it| it.path == path && it.pending);
        let files = files.filter(|(path, bytes)| {
            !bytes.is_empty() && !is_document(path) && !(is_interim(bytes) && is_waiting(path))
        });
        all.extend(files.map(|(path, bytes)| (path, Possession::Bytes(bytes))));
        all.retain(|(path, _)| !self.is_purged(path) && !self.world.ledger.may_differ(path));
        all
    }

    /// Returns the versions of files that each retention keeps. Damaged bytes are none, and stay on their device.
    fn recent_versions(
        &mut self,
        node: usize,
        id: &str,
        known: &BTreeSet<String>,
    ) -> Result<Vec<(String, Possession)>, Violation> {
        let (mut log, now_ms) = (self.world.log(node, id, None), self.world.unix_ms(node));
        log.retain(|it| it.what == "wrote" && !it.is_draft && it.unix_ms.abs_diff(now_ms) < WEEK_MS);
        log.retain(|it| known.contains(&it.id) || !self.model.restored.contains(&node));
        log.retain(|it| !self.is_purged(&it.path) && !self.world.ledger.may_differ(&it.path));
        let mut damage = self.model.saves.clone();
        damage.retain(|_, save| save.is_damage && save.author == node);
        let mut versions = Vec::new();
        for entry in log {
            if entry.path == IGNORE_FILE || damage.values().any(|save| save.paths.contains(&entry.path)) {
                let bytes = self.world.cat(node, id, &entry.path, &entry.id)?.unwrap_or_default();
                if self.model.damaged_rules.contains(&bytes)
                    || marks(&bytes).iter().any(|mark| damage.contains_key(mark))
                {
                    continue;
                }
            }
            versions.push((entry.path, Possession::Freed(entry.content)));
        }
        Ok(versions)
    }

    /// Restores the space on a new machine, if keepers accept a key.
    fn recover(&mut self, node: usize, space: usize, id: &str) -> Result<(), Violation> {
        // `revoke` says that it ends the keys which the device has made. A store may not know that yet.
        let is_ended =
            |key: &String| self.model.revocations.values().any(|who| who.contains(&self.key_makers[key]));
        for key in Vec::from_iter(self.paper_keys.iter().filter(|key| !is_ended(key)).cloned()) {
            let (id, folder, stores) = (id.to_owned(), dir(space), self.world.places());
            let is_back = if stores.is_empty() {
                self.world.ask(node, Request::Recover { key, space: id, folder, limit_s: None })?.is_ok()
            } else {
                let asked = build!(RecoverWith { key, space: id, folder: Some(folder), stores });
                self.world.call(node, Call::RecoverWith(asked))?.is_ok()
            };
            if is_back {
                self.roles.insert((node, space), Role::Device);
                break;
            }
        }
        Ok(())
    }
}

/// Returns the path of a possession that none of these nodes can give back.
fn first_lacking(
    world: &mut World,
    nodes: &[usize],
    space: (usize, &str),
    possessions: &[(String, Possession)],
) -> Result<Option<String>, Violation> {
    'next: for (path, wanted) in possessions {
        for node in nodes {
            if has(world, *node, space, path, wanted)? {
                continue 'next;
            }
        }
        return Ok(Some(path.clone()));
    }
    Ok(None)
}

/// Whether a node has something in its folder, or can print it with `cat`.
fn has(
    world: &mut World,
    node: usize,
    (space, id): (usize, &str),
    path: &str,
    wanted: &Possession,
) -> Result<bool, Violation> {
    let is_there = match wanted {
        Possession::Key(key) => world.document(node, id, path).is_some_and(|it| it.get(key).is_some()),
        Possession::Bytes(bytes) => {
            let folder = world.directory(node, &dir(space));
            folder.is_some_and(|vfs| vfs.contents().values().any(|(.., there)| there == bytes))
        }
        Possession::Freed(_) => false,
    };
    if is_there {
        return Ok(true);
    }
    // What a guest has replaced is an old version in the space of guests.
    let inner = guest_dir_of(path).and_then(|top| path.get(top.len() + 1..));
    let parts = world.spaces(node).into_iter().filter(|it| it.id != id);
    let places = parts.filter_map(|part| Some((part.id, inner?))).chain([(id.to_owned(), path)]);
    let places = Vec::from_iter(places);
    for (id, path) in &places {
        if has_version(world, node, id, path, wanted)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn has_version(
    world: &mut World,
    node: usize,
    id: &str,
    path: &str,
    wanted: &Possession,
) -> Result<bool, Violation> {
    for version in world.log(node, id, Some(path)) {
        // A link has no chunks to print.
        let link = |target: &[u8]| Content::Symlink { target: target.into() }.fingerprint();
        if matches!(wanted, Possession::Bytes(target) if link(target) == version.content) {
            return Ok(true);
        }
        if matches!(wanted, Possession::Freed(content) if *content != version.content) {
            continue;
        }
        match (world.cat(node, id, path, &version.id)?, wanted) {
            (Some(_), Possession::Freed(_)) => return Ok(true),
            (Some(read), Possession::Bytes(bytes)) if read == *bytes => return Ok(true),
            _ => {}
        }
    }
    Ok(false)
}
