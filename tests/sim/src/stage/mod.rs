//! Carries out the actions of a script in a world.

mod advice;
mod backup;
mod edits;
mod faults;
mod hooks;
mod losses;
mod members;
mod own;
mod promises;
mod stores;
mod succession;
mod systems;
mod teams;

use crate::faults::Backup;
use crate::model::{FolderId, Model};
use crate::network::Weather;
use crate::programs::{commit, configure, transact};
use crate::world::World;
use crate::{Action, Outcome, Script};
use crate::{Breach, Violation};
use backup::Moment;
use cs_engine::CommandId;
use cs_proto::api::{PastQuery, PastSelection, Reply, Request};
use cs_proto::build;
use hooks::Hooks;
use members::{Newcomer, Role, Then};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) use edits::HEADER;
pub use edits::{LINES, blank_text};
pub(crate) use systems::ODD_NAMES;

/// How often a person follows the advice of a node at the end, at most.
const ADVICE_ROUNDS: usize = 4;

/// A world, and what the script knows of it.
pub(crate) struct Stage {
    pub(crate) world: World,
    /// The time within which all members must become equal once the faults end.
    limit: Duration,
    /// IDs of the spaces that exist.
    spaces: BTreeMap<usize, String>,
    /// What a node (first) is in a space (second).
    roles: BTreeMap<(usize, usize), Role>,
    pending: Vec<(usize, CommandId, Then)>,
    /// The copies of each machine, the newest first.
    backups: BTreeMap<usize, Vec<Backup>>,
    /// The recovery keys, the newest first. Keepers may not have heard of that one yet.
    paper_keys: Vec<String>,
    /// The device that has made each of them.
    key_makers: BTreeMap<String, usize>,
    /// For each space, the last machine that has taken it over, and its code.
    successors: BTreeMap<usize, succession::Succession>,
    claims: own::Claims,
    team: teams::Team,
    moments: Vec<Moment>,
    /// The paths that a user has asked to purge.
    purged: Vec<String>,
    /// Whether a user has written one of the [`ODD_NAMES`].
    has_odd_names: bool,
    /// The machines whose watchers may have missed a change.
    unscanned: BTreeSet<usize>,
    hooks: Hooks,
    model: Model,
    stamp: u64,
    done: BTreeSet<String>,
    skipped: Vec<Action>,
    destroyed: usize,
    returns: usize,
    moves_for_guests: usize,
    readings: usize,
}

fn dir(space: usize) -> String {
    format!("/s{space}")
}

impl Stage {
    pub(crate) fn new(script: &Script, limit: Duration, tells: bool) -> Self {
        let mut world = World::new(script.seed, script.nodes, Weather::default());
        world.tells = tells;
        world.ledger.is_scripted = true;
        Self {
            world,
            limit,
            spaces: BTreeMap::new(),
            roles: BTreeMap::new(),
            pending: Vec::new(),
            backups: BTreeMap::new(),
            paper_keys: Vec::new(),
            key_makers: BTreeMap::new(),
            successors: BTreeMap::new(),
            claims: own::Claims::default(),
            team: teams::Team::default(),
            moments: Vec::new(),
            purged: Vec::new(),
            has_odd_names: false,
            hooks: Hooks::default(),
            stamp: 0,
            done: BTreeSet::new(),
            unscanned: BTreeSet::new(),
            model: Model::default(),
            skipped: Vec::new(),
            destroyed: 0,
            returns: 0,
            moves_for_guests: 0,
            readings: 0,
        }
    }

    fn is_member(&self, node: usize, space: usize) -> bool {
        self.roles.get(&(node, space)) == Some(&Role::Device)
    }

    /// Returns the ID of a space, if the node is one of its devices.
    fn space_of(&self, node: usize, space: usize) -> Option<String> {
        self.spaces.get(&space).filter(|_| self.is_member(node, space)).cloned()
    }

    pub(crate) fn take(&mut self, action: &Action) -> Result<(), Violation> {
        self.collect();
        self.observe()?;
        self.observe_offers()?;
        self.observe_hubs()?;
        self.world.tell(|| format!("-- {action:?}"));
        if self.act(action)? {
            self.done.insert(action.name());
        } else {
            self.world.tell(|| "-- not possible".to_owned());
            self.skipped.push(action.clone());
        }
        Ok(())
    }

    /// Executes an action. Returns `false` if it is not possible.
    fn act(&mut self, action: &Action) -> Result<bool, Violation> {
        let nodes = self.world.len();
        Ok(match *action {
            Action::Share { node, space } => self.share(node % nodes, space),
            Action::Join { inviter, node, space, means } => {
                self.invite(inviter % nodes, node % nodes, space, Newcomer::Device(means))
            }
            Action::JoinLate { inviter, node, space } => {
                self.invite(inviter % nodes, node % nodes, space, Newcomer::LateDevice)
            }
            Action::Keep { inviter, node, space } => {
                self.invite(inviter % nodes, node % nodes, space, Newcomer::Keeper)
            }
            Action::JoinAsGuest { inviter, node, space, part } => {
                self.invite(inviter % nodes, node % nodes, space, Newcomer::OfPart(part))
            }
            Action::DamageBeforeGuest { inviter, node, ref path, at } => {
                self.damage_before_guest(inviter % nodes, node % nodes, path, at)?
            }
            Action::MakePaperKey { node } => self.make_paper_key(node % nodes),
            Action::AcceptOverwrites { node, space } => self.accept_overwrites(node % nodes, space),
            Action::Free { node, space, ref path } => self.free(node % nodes, space, path),
            Action::Fetch { node, space, ref path } => self.fetch(node % nodes, space, path),
            Action::Purge { node, space, ref path } => self.purge(node % nodes, space, path),
            Action::Prune { node, space } => self.prune(node % nodes, space)?,
            Action::NoteMoment { node, space } => self.note_moment(node % nodes, space)?,
            Action::ReturnToMoment { node, space, moment } => self.return_to(node % nodes, space, moment)?,
            Action::Destroy { node, space } => self.destroy(node % nodes, space, None)?,
            Action::Lose { node, space, by } => self.destroy(node % nodes, space, Some(by % nodes))?,
            Action::Recover { space } => self.recover_again(space)?,
            Action::DamageKeeper { node, file, bit } => self.damage_keeper(node % nodes, file, bit),
            Action::Attach { node, space, ref store } => self.attach(node % nodes, space, store)?,
            Action::DamageStore { ref store, object, bit } => self.damage_store(store, object, bit),
            Action::UndoOverwrite { node, space } => self.undo_overwrite(node % nodes, space)?,
            Action::AcceptRevoked { node, space } => self.accept_revoked(node % nodes, space)?,
            Action::NameMoment { node, space } => self.name_moment(node % nodes, space)?,
            Action::Resolve { node, space, ref keep } => self.resolve(node % nodes, space, keep),
            Action::Restore { node, space, ref path } => self.restore(node % nodes, space, path),
            Action::Drill { node, ref store, lost } => self.drill(node % nodes, store, lost)?,
            Action::DamageLog { node, before_end } => self.damage_log(node % nodes, before_end),
            Action::LoseIndex { node, down_ms } => self.lose_index(node % nodes, down_ms),
            Action::Release { node, space } => self.release(node % nodes, space),
            Action::Remove { node, space, ref path } => self.remove(node % nodes, space, path),
            Action::RejectDeletions { node, space } => self.reject_deletions(node % nodes, space),
            Action::AllowDamage { node, space, ref path } => self.allow_damage(node % nodes, space, path),
            Action::CopyDisk { node } => self.copy_disk(node % nodes)?,
            Action::MoveDisk { node } => self.move_disk(node % nodes)?,
            Action::Rest => self.rest().map(|_| true)?,
            Action::Idle => self.idle()?,
            Action::Rewind { node, space, ago_ms } => self.rewind((node % nodes, space), None, ago_ms)?,
            Action::RewindPath { node, space, ref path, ago_ms } => {
                self.rewind((node % nodes, space), Some(path), ago_ms)?
            }
            Action::Revoke { node, space, who } => self.revoke(node % nodes, space, who % nodes),
            Action::CallOwn { node, other } => self.call_own(node % nodes, other % nodes),
            Action::ShareWithOwn { node, space } => self.share_with_own(node % nodes, space)?,
            Action::AcceptOffer { node, space } => self.accept_offer(node % nodes, space),
            Action::Disown { node, who } => self.disown(node % nodes, who % nodes),
            Action::RevokeOwn { node, who, is_apart } => {
                self.revoke_own(node % nodes, who % nodes, is_apart)?
            }
            Action::AttachHub { node, server } => self.attach_hub(node % nodes, server % nodes),
            Action::TakeOutHub { node, server } => self.take_out_hub(node % nodes, server % nodes)?,
            Action::InviteTeam { node } => self.invite_team(node % nodes),
            Action::WithdrawOthers { node } => self.withdraw_others(node % nodes),
            Action::ComeBack { node } => self.come_back(node % nodes)?,
            Action::Succeed { node, space, without } => {
                self.succeed(node % nodes, space, without.map(|it| it % nodes))
            }
            Action::Follow { node, space } => self.follow_successor(node % nodes, space),
            Action::Pause { node, space, paused } => self.pause(node % nodes, space, paused),
            Action::MoveFolder { node, space } => self.move_folder(node % nodes, space),
            _ => self.act_in_folder(action)?,
        })
    }

    fn act_in_folder(&mut self, action: &Action) -> Result<bool, Violation> {
        let nodes = self.world.len();
        let at = |node: &usize, space: &usize| (node % nodes, *space);
        Ok(match action {
            Action::Write { node, space, path, len } => self.write(at(node, space), path, *len),
            Action::Overwrite { node, space, paths } => {
                paths.iter().filter(|path| self.write(at(node, space), path, 100)).count() > 0
            }
            Action::Edit { node, space, path, change } => self.edit(at(node, space), path, *change),
            Action::WriteLog { node, space, path } => self.write_log(at(node, space), path)?,
            Action::WriteProgram { node, space, path } => self.write_program(at(node, space), path),
            Action::WriteOdd { node, space, name } => self.write_odd(at(node, space), *name),
            Action::Evict { node, space, path } => self.evict(at(node, space), path),
            Action::HoldOpen { node, space, path, is_shared } => {
                self.hold_open(at(node, space), path, *is_shared)
            }
            Action::Type { node, space, path, line } => self.type_line(at(node, space), path, *line),
            Action::Delete { node, space, path } => self.delete(at(node, space), path),
            Action::Rename { node, space, from, to, onto } => self.rename(at(node, space), from, to, *onto),
            Action::ReuseInode { node, space, from, to } => self.reuse_inode(at(node, space), from, to),
            Action::Ignore { node, space, path, name, is_listed } => {
                self.ignore(at(node, space), path, name, *is_listed)
            }
            Action::MoveOut { node, space, is_saved_again } => {
                self.move_out(at(node, space), *is_saved_again)
            }
            Action::Configure { node, space, path } => {
                self.as_user(at(node, space), &[path], |vfs, number| {
                    configure(vfs, path, &format!("name = typed{number}"))
                })
            }
            Action::AddProgram { node, space, path, is_hook } => {
                self.add_program(at(node, space), path, *is_hook)
            }
            Action::AllowPrograms { node, space } => self.allow_programs(at(node, space)),
            Action::Commit { node, space, path } => {
                self.as_user(at(node, space), &[path], |vfs, number| commit(vfs, path, number))
            }
            Action::Transact { node, space, path, closes } => {
                let paths = [path.as_str(), &format!("{path}-wal")];
                self.as_user(at(node, space), &paths, |vfs, number| transact(vfs, path, number, *closes))
            }
            Action::Put { node, space, path } => self.put(at(node, space), path),
            Action::EditDocument { node, space, path } => self.edit_document(at(node, space), path),
            Action::DamageFile { node, space, path, at: byte } => {
                self.damage_file(at(node, space), path, *byte)?
            }
            Action::DamageUnread { node, space, path, at: byte } => {
                self.damage_unread(at(node, space), path, *byte)?
            }
            fault => {
                self.fault(fault);
                true
            }
        })
    }

    fn resolve(&mut self, node: usize, space: usize, keep: &str) -> bool {
        let Some(space) = self.spaces.get(&space).cloned().map(Some) else { return false };
        let answer = self.world.ask_now(node, Request::Conflicts { space: space.clone(), path: None });
        let Some(Ok(Reply::Conflicts { conflicts })) = answer else { return false };
        let Some(path) = conflicts.into_iter().next().map(|conflict| conflict.path) else { return false };
        self.world.ledger.decided.insert(path.clone());
        self.world.ledger.stamps.iter_mut().for_each(|stamps| stamps.decided(&path));
        matches!(
            self.world.ask_now(node, Request::Resolve { space, path, keep: keep.to_owned() }),
            Some(Ok(_))
        )
    }

    fn rewind(
        &mut self,
        (node, space): FolderId,
        path: Option<&String>,
        ago_ms: u64,
    ) -> Result<bool, Violation> {
        let Some(id) = self.spaces.get(&space).cloned() else { return Ok(false) };
        let at_unix_ms = self.world.unix_ms(node) - ago_ms;
        let query = build!(PastQuery {
            space: Some(id),
            path: path.cloned(),
            at_unix_ms,
            select: PastSelection::Changed
        });
        let preview = self.world.check_past(node, query)?;
        if let Some(preview) = &preview {
            if path.is_some() {
                self.check_for_guests((node, space), preview)?;
            }
            self.model.note_rewind(preview);
        }
        Ok(preview.is_some_and(|preview| self.world.rewind(node, &preview).is_some()))
    }

    fn pause(&mut self, node: usize, space: usize, paused: bool) -> bool {
        let Some(space) = self.spaces.get(&space).cloned().map(Some) else { return false };
        let request = if paused { Request::Pause { space } } else { Request::Resume { space } };
        matches!(self.world.ask_now(node, request), Some(Ok(_)))
    }

    fn move_folder(&mut self, node: usize, space: usize) -> bool {
        let Some(id) = self.space_of(node, space) else { return false };
        let request = Request::Move { space: Some(id), folder: dir(space) };
        matches!(self.world.ask_now(node, request), Some(Ok(_)))
    }

    /// Ends the faults, and waits for the present actions.
    fn end_faults(&mut self) -> Result<(), Violation> {
        self.world.heal_everything();
        self.world.run_for(Duration::from_secs(2))?;
        for node in 0..self.world.len() {
            self.skew_clock(node, 0);
            self.close_files(node);
        }
        self.observe()?;
        for node in std::mem::take(&mut self.unscanned) {
            self.world.machines[node].loses_events = false;
            self.world.scan(node)?;
        }
        // A restored index is from before the damage, so only the scrub reads that file again.
        for (node, _) in Vec::from_iter(self.model.unread_damage.keys().copied()) {
            if self.model.restored.contains(&node) {
                self.world.scrub(node)?;
            }
        }
        let end = self.world.now() + Duration::from_secs(100);
        while !self.pending.is_empty() && self.world.now() < end {
            self.world.run_for(Duration::from_secs(1))?;
            self.collect();
        }
        self.agree_to_stores()?;
        self.pending.first().map_or(Ok(()), |(node, ..)| Err(Violation::NoAnswer { node: *node }))
    }

    /// Ends the faults, and waits for all members to become equal. Returns how long that took.
    fn rest(&mut self) -> Result<Duration, Violation> {
        self.end_faults()?;
        self.follow_everywhere()?;
        self.remove_odd_names()?;
        self.await_sides()?;
        let mut converged = self.world.converge(self.limit);
        if matches!(converged, Err(Violation::Promise(Breach::NotUpToDate, _)))
            && self.release_untraced() | self.judge_altered()
        {
            // Only the outer space names a private file in the directory of guests.
            converged = self.world.converge(self.limit);
        }
        for _ in 0..ADVICE_ROUNDS {
            if matches!(converged, Err(Violation::Diverged(_)))
                && (self.allow_all_programs()? | self.agree_to_stores()?
                    || self.repeat_recoveries()?
                    || self.replace_damaged_files()
                    || self.release_untraced()
                    || self.give_up_void_guests()
                    || self.take_over_for_guests()?
                    || self.decline_lost_successions()
                    || self.mend_folders()?
                    || self.world.follow_advice()
                    || self.shut_out_the_lost()? | self.give_up_lost_versions()
                    || self.has_odd_names)
            {
                self.remove_odd_names()?;
                converged = self.world.converge(self.limit);
            }
        }
        self.observe()?;
        self.observe_offers()?;
        self.observe_hubs()?;
        let took = converged?;
        self.model.saves.values_mut().for_each(|save| save.is_scanned = true);
        self.check_repositories_of_programs()?;
        self.note_hooks_at_rest();
        self.model.without_index.clear();
        self.model.unread_damage.clear();
        self.model.edited_texts.clear();
        self.model.new_names.clear();
        self.model.new_guests.clear();
        self.check_at_rest().map(|()| took)
    }

    pub(crate) fn end(mut self) -> Result<Outcome, Violation> {
        let converged_after = self.rest()?;
        self.check_programs()?;
        self.check_old_versions()?;
        let Self { world, done, skipped, destroyed, returns, readings, .. } = self;
        Ok(Outcome { summary: world.summary(), converged_after, done, skipped, destroyed, returns, readings })
    }
}
