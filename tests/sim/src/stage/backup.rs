//! Actions that remove and restore content. A rewind to a moment within the retention, or to one that
//! has a name, must give the folder of that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Vfs, is_within};
use cs_proto::api::{
    Call, NameMoment, Obstacle, OverwritesQuery, PastQuery, PastSelection, Reply, Request, Response,
    Withheld, WithheldAction, WithheldQuery,
};
use cs_proto::build;

use super::advice::FOR_GUESTS;
use super::members::Then;
use super::{Stage, dir};
use crate::generator::{GUEST_DIR, guest_dir_of};
use crate::model::may_be_ignored;
use crate::model::{Listing, Mark, Save};
use crate::picture::Picture;
use crate::{Violation, scene};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// More than the largest error that scripts give a clock.
const BEYOND_SKEW: Duration = Duration::from_secs(6 * 60);

/// The longest time for which a node leaves a store alone after it has failed.
const STORE_PAUSE_MAX: Duration = Duration::from_secs(3 * 60);

/// A time at which all members were equal.
pub(super) struct Moment {
    space: usize,
    unix_ms: u64,
    picture: Picture,
    /// The result of [`Stage::departures`] at that time.
    departures: usize,
    has_name: bool,
    listing: Listing,
    /// The devices that had it, each with whether it was restored from a backup since.
    pub(super) witnesses: BTreeMap<usize, bool>,
}

impl Stage {
    pub(super) fn make_paper_key(&mut self, node: usize) -> bool {
        let answer = self.world.ask_now(node, Request::RecoveryKey);
        let Some(Ok(Reply::RecoveryKey { key, .. })) = answer else { return false };
        self.key_makers.insert(key.clone(), node);
        self.paper_keys.insert(0, key);
        true
    }

    pub(super) fn accept_overwrites(&mut self, node: usize, space: usize) -> bool {
        let query = build!(OverwritesQuery { space: self.space_of(node, space), accept: true });
        matches!(self.world.call_now(node, Call::Overwrites(query)), Some(Ok(_)))
    }

    pub(super) fn free(&mut self, node: usize, space: usize, path: &str) -> bool {
        self.world.ledger.freeing.insert(node);
        self.world.ledger.freed.insert((node, path.to_owned()));
        self.begin(node, space, |space| Request::Free { space, paths: vec![path.to_owned()], copies: 1 })
    }

    pub(super) fn fetch(&mut self, node: usize, space: usize, path: &str) -> bool {
        self.begin(node, space, |space| Request::Want { space, paths: vec![path.to_owned()] })
    }

    pub(super) fn purge(&mut self, node: usize, space: usize, path: &str) -> bool {
        let is_asked = self.begin(node, space, |space| Request::Purge { space, path: path.to_owned() });
        self.world.ledger.note_vacated(path);
        self.purged.extend(is_asked.then(|| path.to_owned()));
        is_asked
    }

    pub(super) fn restore(&mut self, node: usize, space: usize, path: &str) -> bool {
        self.model.note_restore(path);
        self.world.ledger.note_rewound(path);
        self.world.ledger.decided.insert(path.to_owned());
        self.begin(node, space, |space| Request::Restore { space, path: path.to_owned(), version: None })
    }

    pub(super) fn remove(&mut self, node: usize, space: usize, path: &str) -> bool {
        // The command removes all sides of a conflict, also those that no folder has shown under this name.
        let conflicts = self.space_of(node, space).map(|id| self.conflicts(node, &id)).unwrap_or_default();
        let ended = conflicts.into_iter().filter(|it| cs_folder::is_within(it.as_bytes(), path.as_bytes()));
        self.world.ledger.decided.extend(ended.chain([path.to_owned()]));
        self.world.ledger.note_vacated(path);
        self.begin(node, space, |space| Request::Delete { space, paths: vec![path.to_owned()] })
    }

    pub(super) fn reject_deletions(&mut self, node: usize, space: usize) -> bool {
        let paths = self.model.listings.get(&(node, space)).cloned().unwrap_or_default();
        let is_holding = self.world.spaces(node).iter().any(|it| it.held_deletions > 0);
        if is_holding {
            self.world.ledger.decided.extend(paths.into_iter().map(|(_, path)| path));
        }
        is_holding && self.begin(node, space, |space| Request::Deletions { space, accept: false })
    }

    pub(super) fn release(&mut self, node: usize, space: usize) -> bool {
        let listed = self.let_pass(node, space, None, WithheldAction::List).private;
        let mut released = self.let_pass(node, space, None, WithheldAction::Release).private;
        if self.world.machines[node].disk_is_full {
            // The node acts on the request, and says only that this is not saved yet.
            released.extend(listed);
        }
        released
            .iter()
            .filter_map(|path| path.rsplit('/').next())
            .for_each(|name| self.model.release(node, name));
        !released.is_empty()
    }

    /// Releases the new files that no scan can tell from ignored ones: those that a user has renamed while an ignored
    /// one vanished. Without times of creation, any file may have left an ignored directory during a stop.
    /// A lost or restored index does not know all synced files, and a clock that was set back hides the order of events.
    pub(super) fn release_untraced(&mut self) -> bool {
        let mut has_released = false;
        for (node, space) in Vec::from_iter(self.roles.keys().copied()) {
            let has_stopped = self.world.machines[node].life > 1 || self.done.contains("FailFolders");
            for path in self.let_pass(node, space, None, WithheldAction::List).private {
                let vfs = self.world.directory(node, &dir(space));
                let may_have_left = has_stopped
                    && self.model.changed_private_dirs.contains(&node)
                    && vfs.is_some_and(|vfs| vfs.created_ns(&scene::path(&path)).is_none());
                let is_in_doubt = may_have_left
                    || self.model.without_index.contains(&node)
                    || self.model.clocks_set_back.contains(&node)
                    || self.model.names(&path).len() > 1
                    || self.world.ledger.arrived.contains_key(&path);
                if !may_be_ignored(&path) && is_in_doubt {
                    self.let_pass(node, space, Some(path), WithheldAction::Release);
                    has_released = true;
                }
            }
        }
        has_released
    }

    pub(super) fn allow_damage(&mut self, node: usize, space: usize, path: &str) -> bool {
        let is_allowed =
            !self.let_pass(node, space, Some(path.to_owned()), WithheldAction::Allow).altered.is_empty();
        for save in
            self.model.saves.values_mut().filter(|save| is_allowed && save.is_damage && save.author == node)
        {
            save.is_damage = false;
            save.is_replaced = true;
        }
        is_allowed
    }

    pub(super) fn let_pass(
        &mut self,
        node: usize,
        space: usize,
        path: Option<String>,
        action: WithheldAction,
    ) -> Withheld {
        let query = build!(WithheldQuery { space: self.space_of(node, space), path, action });
        match self.world.call_now(node, Call::Withheld(query)) {
            Some(Ok(Response::Withheld(withheld))) => withheld,
            _ => Withheld::default(),
        }
    }

    /// Sends a command that may be refused, and must be answered.
    fn begin(&mut self, node: usize, space: usize, request: impl FnOnce(Option<String>) -> Request) -> bool {
        let id = self.space_of(node, space).and_then(|id| self.world.command(node, request(Some(id))));
        self.pending.extend(id.map(|id| (node, id, Then::Nothing)));
        id.is_some()
    }

    pub(super) fn is_purged(&self, path: &str) -> bool {
        self.purged.iter().any(|purged| is_within(path.as_bytes(), purged.as_bytes()))
    }

    /// Counts the machines that may have taken content with them: revoked, destroyed, restored or damaged.
    fn departures(&self) -> usize {
        self.world.ledger.revoked.len() + self.world.ledger.set_back.len() + self.world.ledger.damages
    }

    /// Returns the ID of a space, if the node can read all of its history.
    pub(super) fn whole_space_of(&self, node: usize, space: usize) -> Option<String> {
        self.space_of(node, space).filter(|id| !self.world.ledger.late.contains(&(id.clone(), node)))
    }

    pub(super) fn prune(&mut self, node: usize, space: usize) -> Result<bool, Violation> {
        let Some(id) = self.whole_space_of(node, space) else { return Ok(false) };
        self.rest()?;
        let (name, value) = ("retention".to_owned(), "30d".to_owned());
        let policy = Request::SetPolicy { space: Some(id), name, value, path: None };
        if !matches!(self.world.ask_now(node, policy), Some(Ok(_))) {
            return Ok(false);
        }
        self.world.expire_replaced(node);
        self.model.saves.values_mut().for_each(|save| save.taken_from.clear());
        self.moments.retain(|moment| moment.has_name);
        self.world.advance_clocks(31 * DAY);
        // A manager looks for old versions after its start, and then only once a day.
        self.world.kill(node);
        self.world.start_after(node, SECOND);
        Ok(true)
    }

    pub(super) fn note_moment(&mut self, node: usize, space: usize) -> Result<bool, Violation> {
        let Some(id) = self.whole_space_of(node, space) else { return Ok(false) };
        self.rest()?;
        // Changes are dated by the clocks of their authors, so none may be near the moment.
        self.world.advance_clocks(BEYOND_SKEW);
        let (unix_ms, picture) = (self.world.unix_ms(node), self.world.picture(node, &id));
        self.world.advance_clocks(BEYOND_SKEW);
        let witnesses = (0..self.world.len()).filter(|node| self.whole_space_of(*node, space).is_some());
        self.moments.push(Moment {
            witnesses: witnesses.map(|node| (node, false)).collect(),
            space,
            unix_ms,
            picture,
            departures: self.departures(),
            has_name: false,
            listing: self.model.listings.get(&(node, space)).cloned().unwrap_or_default(),
        });
        Ok(true)
    }

    pub(super) fn return_to(&mut self, node: usize, space: usize, moment: usize) -> Result<bool, Violation> {
        let at = moment.checked_rem(self.moments.len()).filter(|at| self.moments[*at].space == space);
        let (Some(id), Some(at)) = (self.whole_space_of(node, space), at) else { return Ok(false) };
        self.rest()?;
        if !self.world.places().is_empty() {
            self.world.run_for(STORE_PAUSE_MAX)?;
        }
        // The folders can be equal before the outer space has seen the last change of a guest.
        self.world.scan(node)?;
        let Some(preview) = self.world.preview(node, Some(id.clone()), self.moments[at].unix_ms)? else {
            return Ok(false);
        };
        let before = self.world.entries(node, &id);
        let (mut contested, moves) = (self.contested_by_guests(&id), self.moves_for_guests);
        self.model.note_rewind(&preview);
        let Some(skipped) = self.world.rewind(node, &preview) else { return Ok(false) };
        self.rest()?;
        if self.moves_for_guests > moves {
            // `move` has given the guests their directory again, and their other files have come into it.
            let files = before.iter().filter_map(|entry| Some((guest_dir_of(&entry.path)?, &entry.path)));
            let moved = files.map(|(dir, path)| path.replacen(dir, GUEST_DIR, 1));
            contested.extend(moved.filter(|path| !self.moments[at].picture.has(path)));
        }
        if self.moments[at].witnesses.values().all(|is_restored| *is_restored) {
            // Its versions may be nowhere.
            return Ok(true);
        }
        let Moment { picture, departures, listing, .. } = &self.moments[at];
        let is_justified = |(path, why): &(String, Obstacle)| match why {
            Obstacle::Purged => self.is_purged(path),
            Obstacle::Conflict => before.iter().any(|entry| entry.path == *path && entry.conflict),
            Obstacle::Unavailable => {
                let is_purged = |mark| {
                    let save = self.model.saves.get(mark);
                    save.is_some_and(|save| self.purged.iter().any(|it| self.model.concerns(it, save)))
                };
                let is_in_renamed = |dir| path.split('/').any(|name| self.model.names(dir).contains(name));
                listing.iter().any(|(mark, there)| there == path && (self.has_no_copy(mark, space) || is_purged(mark)))
                    // The device of the moment had freed it.
                    || picture.elsewhere.contains(path)
                        && self.model.saves.iter().any(|(mark, it)| it.paths.contains(path) && self.has_no_copy(mark, space))
                    // The model has no marks for ignore files, and for the files of git.
                    || path.ends_with(".cosyncignore") && self.purged.iter().any(|it| is_in_renamed(it))
                    || path.contains("/.git/") && self.may_have_no_copy_of_group(path, space)
                    || self.departures() > *departures
                    || !self.world.ledger.set_back.is_empty()
            }
            Obstacle::NoHistory => !self.world.ledger.set_back.is_empty(),
            Obstacle::NotKept => self.world.ledger.freeing.contains(&node),
            Obstacle::MayBeRenamed => true,
            // That part must have its own justification.
            Obstacle::Incomplete => skipped
                .iter()
                .any(|(part, why)| *why != Obstacle::Incomplete && group_of(part) == group_of(path)),
            _ => false,
        };
        let unjustified =
            skipped.iter().find(|it| !is_justified(it)).map(|(path, why)| format!("{path}: {why}"));
        let mut skipped = BTreeSet::from_iter(skipped.into_iter().map(|(path, _)| path).chain(contested));
        skipped.insert(FOR_GUESTS.to_owned());
        let now = self.world.picture(node, &id).without_objects_since(picture);
        match unjustified.or_else(|| picture.unlike_in_content(&now, &skipped)) {
            Some(what) => Err(Violation::NotRewound { node, what }),
            None => {
                self.returns += 1;
                Ok(true)
            }
        }
    }

    /// Whether users have overwritten a file in each folder that had it, and there is no backup.
    fn has_no_copy(&self, mark: &Mark, space: usize) -> bool {
        let is_kept = |save: &Save| {
            // A device that frees a file keeps no old version of it.
            let mut keeping =
                save.taken_from.iter().filter(|(node, _)| !self.world.ledger.freeing.contains(node));
            keeping.any(|&(node, of)| of == space && self.is_member(node, space))
        };
        self.paper_keys.is_empty()
            && matches!(mark, Mark::File(_))
            && self.model.saves.get(mark).is_some_and(|save| save.is_replaced && !is_kept(save))
    }

    /// Whether all devices that had a state of a repository may have overwritten it: there is only one, or they
    /// have done so in a conflict.
    fn may_have_no_copy_of_group(&self, path: &str, space: usize) -> bool {
        let ledger = &self.world.ledger;
        let keeps_all = |node: &usize| self.is_member(*node, space) && !ledger.freeing.contains(node);
        let had_conflict = ledger.decided.contains(&format!("{}/.git", group_of(path)));
        self.paper_keys.is_empty() && (had_conflict || (0..self.world.len()).filter(keeps_all).count() < 2)
    }

    /// Returns the paths of a space that are in conflict in the space of its guests. If a rewind
    /// removes one side there, the other takes its place.
    pub(super) fn contested_by_guests(&mut self, id: &str) -> Vec<String> {
        let parts = self.world.members().into_iter().filter(|(part, _)| part != id);
        let entries = parts.flat_map(|(part, members)| self.world.entries(members[0].0, &part));
        entries.filter(|entry| entry.conflict).map(|entry| format!("g/{}", entry.path)).collect()
    }

    pub(super) fn name_moment(&mut self, node: usize, space: usize) -> Result<bool, Violation> {
        if !self.note_moment(node, space)? {
            return Ok(false);
        }
        let (id, moment) = (self.space_of(node, space), self.moments.last_mut().expect("it was noted"));
        let name = build!(NameMoment {
            space: id,
            name: format!("m{}", moment.unix_ms),
            unix_ms: Some(moment.unix_ms)
        });
        moment.has_name = matches!(self.world.call_now(node, Call::NameMoment(name)), Some(Ok(_)));
        self.rest().map(|_| true)
    }

    pub(super) fn undo_overwrite(&mut self, node: usize, space: usize) -> Result<bool, Violation> {
        let Some(space) = self.space_of(node, space).map(Some) else { return Ok(false) };
        let listed =
            self.world.call_now(node, Call::Overwrites(build!(OverwritesQuery { space: space.clone() })));
        let Some(Ok(Response::Overwrites(listed))) = listed else { return Ok(false) };
        let Some(at_unix_ms) = listed.overwrites.last().map(|it| it.before_unix_ms) else { return Ok(false) };
        self.put_back(node, build!(PastQuery { space, at_unix_ms, select: PastSelection::Overwritten }))
    }

    pub(super) fn accept_revoked(&mut self, node: usize, space: usize) -> Result<bool, Violation> {
        let Some(space) = self.space_of(node, space).map(Some) else { return Ok(false) };
        self.put_back(node, build!(PastQuery { space, select: PastSelection::Revoked }))
    }

    fn put_back(&mut self, node: usize, query: PastQuery) -> Result<bool, Violation> {
        let preview = self.world.check_past(node, query)?.filter(|it| !it.entries.is_empty());
        Ok(preview.is_some_and(|preview| self.world.rewind(node, &preview).is_some()))
    }
}

/// Returns the repository or database that a path is a part of.
fn group_of(path: &str) -> &str {
    path.split_once("/.git").map_or(path.trim_end_matches("-wal"), |(repository, _)| repository)
}
