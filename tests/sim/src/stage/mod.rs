//! Carries out the actions of a script in a world.

mod backup;
mod edits;
mod losses;
mod members;
mod stores;
mod succession;
mod systems;

use crate::check::Violation;
use crate::faults::Backup;
use crate::network::Weather;
use crate::script::{Action, Outcome, Script};
use crate::world::World;
use backup::Moment;
use cs_engine::CommandId;
use cs_proto::api::{Reply, Request};
use members::{Newcomer, Role, Then};
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) use edits::{FILES, OF_GUESTS};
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
    /// For each space, the last machine that has taken it over, and its code.
    successors: BTreeMap<usize, (usize, String)>,
    moments: Vec<Moment>,
    /// The paths that a user has asked to purge.
    purged: Vec<String>,
    /// Whether a user has written one of the [`ODD_NAMES`].
    has_odd_names: bool,
    stamp: u64,
    done: usize,
    destroyed: usize,
    returns: usize,
    readings: usize,
}

fn dir(space: usize) -> String {
    format!("/s{space}")
}

impl Stage {
    pub(crate) fn new(script: &Script, limit: Duration, tells: bool) -> Self {
        let mut world = World::new(script.seed, script.nodes, Weather::default());
        world.tells = tells;
        Self {
            world,
            limit,
            spaces: BTreeMap::new(),
            roles: BTreeMap::new(),
            pending: Vec::new(),
            backups: BTreeMap::new(),
            paper_keys: Vec::new(),
            successors: BTreeMap::new(),
            moments: Vec::new(),
            purged: Vec::new(),
            has_odd_names: false,
            stamp: 0,
            done: 0,
            destroyed: 0,
            returns: 0,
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
        self.world.tell(|| format!("-- {action:?}"));
        if self.act(action)? {
            self.done += 1;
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
            Action::MakePaperKey { node } => self.make_paper_key(node % nodes),
            Action::Overwrite { node, space } => {
                (0..FILES).filter(|file| self.write(node % nodes, space, *file, 100)).count() > 0
            }
            Action::AcceptOverwrites { node, space } => self.accept_overwrites(node % nodes, space),
            Action::Free { node, space, file } => self.free(node % nodes, space, file),
            Action::Fetch { node, space, file } => self.fetch(node % nodes, space, file),
            Action::Purge { node, space, file } => self.purge(node % nodes, space, file),
            Action::Prune { node, space } => self.prune(node % nodes, space)?,
            Action::NoteMoment { node, space } => self.note_moment(node % nodes, space)?,
            Action::ReturnToMoment { node, space, moment } => self.return_to(node % nodes, space, moment)?,
            Action::Destroy { node, space } => self.destroy(node % nodes, space, None)?,
            Action::Lose { node, space, by } => self.destroy(node % nodes, space, Some(by % nodes))?,
            Action::Recover { space } => self.recover_again(space)?,
            Action::DamageKeeper { node, file, bit } => self.damage_keeper(node % nodes, file, bit),
            Action::Attach { node, space, store } => self.attach(node % nodes, space, store)?,
            Action::DamageStore { store, object, bit } => self.damage_store(store, object, bit),
            Action::UndoOverwrite { node, space } => self.undo_overwrite(node % nodes, space)?,
            Action::AcceptRevoked { node, space } => self.accept_revoked(node % nodes, space)?,
            Action::NameMoment { node, space } => self.name_moment(node % nodes, space)?,
            Action::Write { node, space, file, len } => self.write(node % nodes, space, file, len),
            Action::WriteProgram { node, space, file } => self.write_program(node % nodes, space, file),
            Action::WriteOdd { node, space, name } => self.write_odd(node % nodes, space, name),
            Action::Evict { node, space, file } => self.evict(node % nodes, space, file),
            Action::HoldOpen { node, space, file, is_shared } => {
                self.hold_open(node % nodes, space, file, is_shared)
            }
            Action::Type { node, space, text, line } => self.type_line(node % nodes, space, text, line),
            Action::Delete { node, space, file } => self.delete(node % nodes, space, file),
            Action::Rename { node, space, from, to } => self.rename(node % nodes, space, from, to),
            Action::Put { node, space, document } => self.put(node % nodes, space, document),
            Action::EditDocument { node, space, document } => {
                self.edit_document(node % nodes, space, document)
            }
            Action::Resolve { node, space, keep } => self.resolve(node % nodes, space, keep),
            Action::Rewind { node, space, ago_ms } => self.rewind(node % nodes, space, ago_ms)?,
            Action::Revoke { node, space, who } => self.revoke(node % nodes, space, who % nodes),
            Action::Succeed { node, space, without } => {
                self.succeed(node % nodes, space, without.map(|it| it % nodes))
            }
            Action::Follow { node, space } => self.follow_successor(node % nodes, space),
            Action::Pause { node, space, paused } => self.pause(node % nodes, space, paused),
            ref fault => {
                self.fault(fault, nodes);
                true
            }
        })
    }

    fn fault(&mut self, action: &Action, nodes: usize) {
        let world = &mut self.world;
        match *action {
            Action::EvictAtOnce => world.evict_at_once(),
            Action::Install { node, traits } => world.set_traits(node % nodes, traits),
            Action::CloseFiles { node } => self.close_files(node % nodes),
            Action::BackUp { node } => {
                self.backups.entry(node % nodes).or_default().insert(0, world.back_up(node % nodes));
            }
            Action::SetBack { node, age, is_whole, down_ms } => {
                if let Some(backup) =
                    self.backups.get(&(node % nodes)).and_then(|all| all.get(age).or(all.last()))
                {
                    world.set_back(node % nodes, backup, is_whole);
                    if is_whole && age > 0 {
                        world.renumber(node % nodes);
                    }
                    world.start_after(node % nodes, Duration::from_millis(down_ms));
                }
            }
            Action::Kill { node, down_ms } => {
                world.kill(node % nodes);
                world.start_after(node % nodes, Duration::from_millis(down_ms));
            }
            Action::CutPower { node, down_ms } => {
                world.cut_power(node % nodes);
                world.start_after(node % nodes, Duration::from_millis(down_ms));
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
            Action::Skew { node, skew_ms } => world.skew_clock(node % nodes, skew_ms),
            Action::FailFolders { node } => world.fail_folders(node % nodes),
            Action::DropSession { a, b } => _ = world.drop_session(a % nodes, b % nodes),
            Action::Cut { from, to } => world.cut(from % nodes, to % nodes),
            Action::Partition { sides } => world.partition(|node| sides >> (node % 64) & 1 == 1),
            Action::Disturb { store, fault } => world.store(store).fault = fault,
            Action::Heal => world.heal(),
            _ => {}
        }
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

    fn rewind(&mut self, node: usize, space: usize, ago_ms: u64) -> Result<bool, Violation> {
        let Some(id) = self.spaces.get(&space).cloned() else { return Ok(false) };
        let preview = self.world.preview(node, Some(id), self.world.unix_ms(node) - ago_ms)?;
        Ok(preview.is_some_and(|preview| self.world.rewind(node, &preview).is_some()))
    }

    fn pause(&mut self, node: usize, space: usize, paused: bool) -> bool {
        let Some(space) = self.spaces.get(&space).cloned().map(Some) else { return false };
        let request = if paused { Request::Pause { space } } else { Request::Resume { space } };
        matches!(self.world.ask_now(node, request), Some(Ok(_)))
    }

    /// Ends the faults, and waits for the present actions.
    fn end_faults(&mut self) -> Result<(), Violation> {
        self.world.heal_everything();
        self.world.run_for(Duration::from_secs(2))?;
        for node in 0..self.world.len() {
            self.world.skew_clock(node, 0);
            self.close_files(node);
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
        let mut converged = self.world.converge(self.limit);
        for _ in 0..ADVICE_ROUNDS {
            if matches!(converged, Err(Violation::Diverged(_)))
                && (self.agree_to_stores()?
                    || self.repeat_recoveries()?
                    || self.world.follow_advice()
                    || self.has_odd_names)
            {
                self.remove_odd_names()?;
                converged = self.world.converge(self.limit);
            }
        }
        converged
    }

    pub(crate) fn end(mut self) -> Result<Outcome, Violation> {
        let converged_after = self.rest()?;
        self.check_programs()?;
        let Self { world, done, destroyed, returns, readings, .. } = self;
        Ok(Outcome { summary: world.summary(), converged_after, done, destroyed, returns, readings })
    }
}
