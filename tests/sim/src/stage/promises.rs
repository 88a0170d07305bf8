//! Compares the world with the model. `manual/promises.md` of cs-node has the promises, by the same
//! numbers. [`World::converge`](crate::World::converge) checks the fourth, and `losses.rs` the fifth.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_proto::api::{Conflict, PastEntry, Reply, Request};

use super::members::Role;
use super::{Stage, dir};
use crate::generator::{FLEETING, GUEST_SPACE, guest_dir_of};
use crate::model::{FolderId, Mark, Save, is_for_owner, marks, may_be_ignored};
use crate::rewind::Preview;
use crate::{Breach, Violation, programs};

/// After this time in sync, a device counts as idle. Its costs are then counted for as long.
const IDLE: Duration = Duration::from_secs(10 * 60);

/// The bytes that an idle device may receive from each other machine in that time, and its syncs to disk.
const IDLE_BYTES_MAX: u64 = 20_000;
const IDLE_SYNCS_MAX: u64 = 20;

/// The bytes that the hourly audit of a store or keeper reads.
const AUDIT_BYTES: u64 = 64 << 10;

/// How often, and how many times, a rest looks whether each folder has a side of each conflict.
const SIDE_STEP: Duration = Duration::from_secs(10);
const SIDE_STEPS: usize = 30;

impl Stage {
    /// Looks at all folders, and checks that none has a content that it must not have (promises 2 and 3).
    pub(super) fn observe(&mut self) -> Result<(), Violation> {
        for &(node, space) in self.roles.keys() {
            let Some(vfs) = self.world.directory(node, &dir(space)) else { continue };
            self.model.observe((node, space), vfs);
        }
        self.observe_hooks()?;
        for (&(node, space), listing) in &self.model.listings {
            for (mark, path) in listing {
                let breach = match self.model.saves.get(mark) {
                    None => Breach::Invented,
                    Some(save) if save.author == node => continue,
                    Some(save) if save.is_damage => Breach::DamageSpread,
                    Some(save) if space == GUEST_SPACE && save.is_beside_guests => {
                        return Err(Breach::GuestGotMore
                            .at(node, &format!("{path}, from another directory of that name")));
                    }
                    Some(save) if space == GUEST_SPACE && !self.is_for_guests(save) => Breach::GuestGotMore,
                    Some(save) if save.is_private => Breach::IgnoredShared,
                    Some(save) if save.hidden_from.contains(&node) && self.counts(save) => {
                        Breach::RevokedGotMore
                    }
                    Some(_) => continue,
                };
                return Err(breach.at(node, path));
            }
        }
        Ok(())
    }

    /// Checks that a rewind puts nothing into the directory of guests that has never been there.
    pub(super) fn check_for_guests(
        &mut self,
        (node, space): FolderId,
        preview: &Preview,
    ) -> Result<(), Violation> {
        let has_guests = space == 0 && self.spaces.contains_key(&GUEST_SPACE);
        let is_there =
            |it: &&PastEntry| has_guests && it.obstacle.is_none() && guest_dir_of(&it.path).is_some();
        for entry in preview.entries.iter().filter(is_there) {
            let bytes = self.world.read_layout(node, &preview.rewind.space, &entry.layout).ok().flatten();
            let marks = marks(&bytes.unwrap_or_default());
            let mut saves = marks.iter().filter_map(|mark| self.model.saves.get(mark));
            if saves.any(|save| !save.is_private && !self.is_for_guests(save)) {
                return Err(Breach::GuestGotMore.at(node, &entry.path));
            }
        }
        Ok(())
    }

    fn is_for_guests(&self, save: &Save) -> bool {
        let was_there = |save: &Save| save.paths.iter().any(|path| guest_dir_of(path).is_some());
        // An edit follows a file or directory that another device has moved there.
        let has_moved_there = |other: &Save| {
            other.paths.len() > 1 && was_there(other) && self.model.concerns(&save.path, other)
        };
        !save.is_private
            && (save.space == GUEST_SPACE
                || was_there(save)
                || self.model.saves.values().any(has_moved_there))
    }

    /// Whether the author of a save is still a member, and has not gone back to a time before it.
    fn counts(&self, save: &Save) -> bool {
        self.is_member(save.author, save.space) && !self.model.restored.contains(&save.author)
    }

    /// Returns the folders that must have the whole history of their space, each with the ID of that.
    fn whole_folders(&self) -> Vec<(FolderId, String)> {
        let folders = self.roles.keys().filter(|(node, _)| !self.world.ledger.freeing.contains(node));
        folders
            .filter_map(|&(node, space)| Some(((node, space), self.whole_space_of(node, space)?)))
            .collect()
    }

    /// Checks the promises that hold when all members are in sync (2 and 6).
    pub(super) fn check_at_rest(&mut self) -> Result<(), Violation> {
        self.observe()?;
        for ((node, space), id) in self.whole_folders() {
            if !self.world.spaces(node).iter().any(|it| it.id == id && it.folder.is_some()) {
                return Err(Violation::Diverged(format!("n{node} has forgotten its folder")));
            }
            if let Some(path) = self.world.directory(node, &dir(space)).and_then(programs::first_broken) {
                return Err(Breach::GroupTorn.at(node, &path));
            }
            self.check_readers((node, space))?;
            if space != GUEST_SPACE {
                self.check_present((node, space), &id)?;
                self.check_commits((node, space), &id)?;
                self.check_questions(node, &id)?;
            }
        }
        self.check_past()
    }

    /// Checks that no guest can read a file that was gone before it came. Notes the files that are gone now.
    fn check_past(&mut self) -> Result<(), Violation> {
        let Some(part) = self.spaces.get(&GUEST_SPACE).cloned() else { return Ok(()) };
        if self.has_unknown_changes() {
            return Ok(());
        }
        for (guest, past) in self.model.past_of_guests.clone().into_iter().filter(|it| !it.1.is_empty()) {
            for (space, entry) in self.history(guest).into_iter().filter(|it| it.0 == part) {
                let bytes = self.world.cat(guest, &space, &entry.path, &entry.id)?;
                // Its content is nowhere, but its name must not show either.
                let is_fleeting = entry.path == FLEETING
                    && past.iter().any(|it| self.model.saves[it].path.ends_with(FLEETING));
                if is_fleeting || marks(&bytes.unwrap_or_default()).iter().any(|mark| past.contains(mark)) {
                    return Err(
                        Breach::GuestGotMore.at(guest, &format!("{}, from before it came", entry.path))
                    );
                }
            }
        }
        let folders = self.whole_folders();
        if folders.iter().all(|((node, _), id)| self.conflicts(*node, id).is_empty()) {
            let present = BTreeSet::from_iter(self.model.listings.values().flatten().map(|(mark, _)| mark));
            let is_gone = |mark: &&Mark| matches!(mark, Mark::File(_)) && !present.contains(mark);
            self.model.past = self.model.saves.keys().filter(is_gone).cloned().collect();
        }
        Ok(())
    }

    /// Checks that no copy, merge or restore has opened a private content to other users of a machine.
    fn check_readers(&self, (node, space): FolderId) -> Result<(), Violation> {
        let Some(vfs) = self.world.directory(node, &dir(space)) else { return Ok(()) };
        let is_opened = |(mark, path): &&(Mark, String)| {
            self.model.saves.get(mark).is_some_and(|it| it.is_for_owner)
                && is_for_owner(vfs, path) == Some(false)
        };
        let opened = self.model.listings[&(node, space)].iter().find(is_opened);
        opened.map_or(Ok(()), |(_, path)| Err(Breach::MoreReaders.at(node, path)))
    }

    /// Checks that each save which no user has replaced is in a folder, or is a side of a conflict.
    fn check_present(&mut self, folder: FolderId, id: &str) -> Result<(), Violation> {
        let (node, space) = folder;
        let conflicts = self.conflicts(node, id);
        let ledger = &self.world.ledger;
        let commands = || ledger.decided.iter().chain(&ledger.rewound).chain(&self.purged);
        let present: BTreeSet<&Mark> = self.model.listings[&folder].iter().map(|(mark, _)| mark).collect();
        // Damage can take the only record of a side of a conflict. That must then be an old version.
        let may_lack_records = self.model.salvaged.contains(&node)
            && (0..self.world.len()).all(|other| other == node || !self.is_member(other, space));
        for (mark, save) in &self.model.saves {
            let is_due = save.space == space && !save.is_replaced && !save.is_damage && self.counts(save);
            let is_old_version = matches!(mark, Mark::File(_)) && save.taken_from.contains(&folder);
            if is_due
                && !(may_lack_records && is_old_version)
                && !present.contains(mark)
                && !save.paths.iter().chain([&save.path]).any(|path| may_be_ignored(path))
                && !commands().chain(&conflicts).any(|path| self.model.concerns(path, save))
                && !self.purged.iter().any(|path| self.model.concerns_any_side(path, save))
            {
                return Err(Breach::Missing.at(node, &format!("{}, as n{} saved it", save.path, save.author)));
            }
        }
        Ok(())
    }

    /// Checks that a new device gets a side of a group's conflict before anybody decides that.
    pub(super) fn await_sides(&mut self) -> Result<(), Violation> {
        let has_groups = self.done.contains("Commit") || self.done.contains("Transact");
        if !std::mem::take(&mut self.model.has_newcomer) || !has_groups || self.has_unknown_changes() {
            return Ok(());
        }
        self.world.run_for(SIDE_STEP)?;
        for _ in 0..SIDE_STEPS {
            if self.missing_side().is_none() {
                return Ok(());
            }
            self.world.run_for(SIDE_STEP)?;
        }
        self.missing_side().map_or(Ok(()), |(node, root)| Err(Breach::Missing.at(node, &root)))
    }

    /// Returns a device that lacks a repository or database, although each side of its conflict has it.
    fn missing_side(&mut self) -> Option<(usize, String)> {
        self.whole_folders().into_iter().find_map(|((node, space), id)| {
            let request = Request::Conflicts { space: Some(id), path: None };
            let Reply::Conflicts { conflicts } = self.world.ask_now(node, request)?.ok()? else {
                return None;
            };
            let vfs = self.world.directory(node, &dir(space))?;
            let is_missing = |Conflict { path: root, versions }: &Conflict| {
                let anchor = if root.ends_with(".db") { root.clone() } else { format!("{root}/HEAD") };
                (root.ends_with(".git") || root.ends_with(".db"))
                    && versions.iter().all(|it| !it.what.contains("deleted") && !it.what.contains("renamed"))
                    && !may_be_ignored(root)
                    && programs::text(vfs, &anchor).is_none()
            };
            Some((node, conflicts.into_iter().find(is_missing)?.path))
        })
    }

    /// Checks that no merge or rename has taken a commit out of its branch, or parted a file from its repository.
    fn check_commits(&mut self, (node, space): FolderId, id: &str) -> Result<(), Violation> {
        if self.has_unknown_changes() || !self.conflicts(node, id).is_empty() {
            return Ok(());
        }
        // Guests keep a working file that they have got, also if its repository then leaves their directory.
        let has_guests = self.spaces.contains_key(&GUEST_SPACE);
        let Some(vfs) = self.world.directory(node, &dir(space)) else { return Ok(()) };
        let (all, parted) = (programs::working_files(vfs), programs::uncommitted(vfs));
        let is_copy = |number: u64| has_guests && all.iter().any(|it| it.1 == number && !parted.contains(it));
        let by_users =
            &self.model.removed_commits | &(&self.model.deleted_commits & &self.model.parted_commits);
        match parted.iter().find(|(_, number)| !by_users.contains(number) && !is_copy(*number)) {
            Some((file, _)) => Err(Breach::GroupTorn.at(node, &format!("{file} is without its commit"))),
            None => Ok(()),
        }
    }

    /// Whether a command or a fault has made changes that the model does not know.
    fn has_unknown_changes(&self) -> bool {
        let ledger = &self.world.ledger;
        let commands = ledger.decided.len() + ledger.rewound.len() + self.purged.len();
        commands + ledger.set_back.len() + ledger.revoked.len() + ledger.damages > 0
    }

    /// Checks that a person is asked only where users disagreed, or deleted several files.
    fn check_questions(&mut self, node: usize, id: &str) -> Result<(), Violation> {
        let conflicts = self.conflicts(node, id);
        let ledger = &self.world.ledger;
        if self.has_unknown_changes() {
            return Ok(());
        }
        if ledger.held.contains(id) && self.model.deletions < 2 {
            return Err(Breach::FalseAlarm.at(node, "deletions are held back"));
        }
        // A new file at the path of a freed file is a conflict, even if one device wrote both.
        let is_alone = |editors: BTreeSet<usize>| editors.len() < 2 && editors.is_disjoint(&ledger.freeing);
        match conflicts.iter().find(|path| is_alone(self.model.editors(path))) {
            Some(path) => Err(Breach::FalseAlarm.at(node, &format!("{path} is in conflict"))),
            None => Ok(()),
        }
    }

    /// Returns the paths in conflict in a space, and in that of its guests.
    pub(super) fn conflicts(&mut self, node: usize, id: &str) -> Vec<String> {
        let mut paths =
            if self.spaces.contains_key(&GUEST_SPACE) { self.contested_by_guests(id) } else { Vec::new() };
        let request = Request::Conflicts { space: Some(id.to_owned()), path: None };
        if let Some(Ok(Reply::Conflicts { conflicts })) = self.world.ask_now(node, request) {
            paths.extend(conflicts.into_iter().map(|it| it.path));
        }
        paths
    }

    /// Checks that each file which cosync has replaced or deleted in a folder can be read there (promise 1).
    pub(super) fn check_old_versions(&mut self) -> Result<(), Violation> {
        // Without room, `eviction.rs` checks each removal instead.
        if self.world.ledger.stamps.is_some() {
            return Ok(());
        }
        for (folder, _) in self.whole_folders() {
            let mut wanted = self.model.saves.clone();
            wanted.retain(|mark, save| {
                matches!(mark, Mark::File(_))
                    && save.taken_from.contains(&folder)
                    && !save.is_damage
                    && self.counts(save)
                    && !self.model.restored.contains(&folder.0)
                    && !self.purged.iter().any(|path| self.model.concerns(path, save))
            });
            for (space, entry) in self.history(folder.0) {
                if wanted.values().any(|save| self.model.concerns(&entry.path, save)) {
                    let bytes = self.world.cat(folder.0, &space, &entry.path, &entry.id)?;
                    marks(&bytes.unwrap_or_default()).iter().for_each(|mark| _ = wanted.remove(mark));
                }
            }
            if let Some(save) = wanted.values().next() {
                return Err(Breach::OldVersionLost
                    .at(folder.0, &format!("{}, as n{} saved it", save.path, save.author)));
            }
        }
        Ok(())
    }

    /// Returns all that `cosync log` lists on a machine, each entry with the ID of its space.
    fn history(&mut self, node: usize) -> Vec<(String, cs_proto::api::LogEntry)> {
        let spaces = self.world.spaces(node).into_iter().map(|space| space.id);
        spaces
            .flat_map(|id| self.world.log(node, &id, None).into_iter().map(move |it| (id.clone(), it)))
            .collect()
    }

    /// Lets all machines idle, and checks what that costs the devices (promise 7).
    pub(super) fn idle(&mut self) -> Result<bool, Violation> {
        self.rest()?;
        self.world.run_for(IDLE)?;
        let costs = |stage: &Self, node| (stage.world.received(node), stage.world.disk(node).traffic().syncs);
        let before = Vec::from_iter((0..self.world.len()).map(|node| costs(self, node)));
        self.world.run_for(IDLE)?;
        for ((node, _), _) in self.whole_folders() {
            let bytes = costs(self, node).0 - before[node].0;
            let syncs = costs(self, node).1 - before[node].1;
            let keepers = self.roles.values().filter(|role| **role == Role::Keeper).count();
            let audits = AUDIT_BYTES * (self.world.places().len() + keepers) as u64;
            if bytes > IDLE_BYTES_MAX * (self.world.len() as u64 - 1) + audits || syncs > IDLE_SYNCS_MAX {
                return Err(
                    Breach::Restless.at(node, &format!("{bytes} bytes and {syncs} syncs in ten minutes"))
                );
            }
        }
        Ok(true)
    }
}
