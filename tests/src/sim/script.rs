//! Scripts: the actions in a world, as a value that can be repeated and shortened.

use crate::sim::check::Violation;
use crate::sim::faults::Backup;
use crate::sim::network::Weather;
use crate::sim::world::{Summary, World};
use cs_engine::CommandId;
use cs_folder::{RelPath, Rename, Vfs};
use cs_proto::api::{Access, Reply, Request};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// A list of actions with their times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Decides everything that the steps do not.
    pub seed: u64,
    /// Number of machines.
    pub nodes: usize,
    /// The steps in their order.
    pub steps: Vec<Step>,
}

/// One step of a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Virtual time since the previous step, in milliseconds.
    pub after_ms: u64,
    /// The action.
    pub action: Action,
}

/// How a device joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Means {
    /// With the full invitation.
    Invitation,
    /// With the short code, by which the devices meet in the DHT.
    Code,
}

/// An action in a world. Spaces, files and documents are named by small numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(
    missing_docs,
    reason = "the fields are what their names say: places of machines and numbers of things"
)]
pub enum Action {
    /// Folders that are opened from now on have no room for old versions.
    EvictAtOnce,
    /// Shares a folder in a new space.
    Share { node: usize, space: usize },
    /// One member invites a device, which joins at once.
    Join { inviter: usize, node: usize, space: usize, means: Means },
    /// A user writes a file.
    Write { node: usize, space: usize, file: usize, len: usize },
    /// A user changes a line of a text. If the text is missing, it is created first.
    Type { node: usize, space: usize, text: usize, line: usize },
    /// A user deletes a file or directory.
    Delete { node: usize, space: usize, file: usize },
    /// A user renames a file or directory.
    Rename { node: usize, space: usize, from: usize, to: usize },
    /// A program adds a key to a JSON document.
    Put { node: usize, space: usize, document: usize },
    /// A user adds a key to the file of a JSON document.
    EditDocument { node: usize, space: usize, document: usize },
    /// A user decides the first conflict. `keep` is `mine`, `theirs`, `newest` or `both`.
    Resolve { node: usize, space: usize, keep: &'static str },
    /// A user puts the whole space back as it was some time ago.
    Rewind { node: usize, space: usize, ago_ms: u64 },
    /// A manager revokes the rights of a device.
    Revoke { node: usize, space: usize, who: usize },
    /// A user pauses a space or resumes it.
    Pause { node: usize, space: usize, paused: bool },
    /// The process is killed, and starts again after a while.
    Kill { node: usize, down_ms: u64 },
    /// The power fails, and comes back.
    CutPower { node: usize, down_ms: u64 },
    /// The process ends in an orderly way, and starts again.
    Stop { node: usize, down_ms: u64 },
    /// The disks of the machine are copied.
    BackUp { node: usize },
    /// The state directory, or the whole machine, is restored from a copy. `age` is the number of
    /// newer copies. The newest copy is a snapshot of the disk, and older ones are copies of its
    /// files. The process starts again after a while.
    SetBack { node: usize, age: usize, is_whole: bool, down_ms: u64 },
    /// The machine sleeps, or wakes.
    Sleep { node: usize, asleep: bool },
    /// The machine has another address after a restart.
    Move { node: usize, down_ms: u64 },
    /// The disk of the state directory is full, or has room again.
    FillDisk { node: usize, full: bool },
    /// The open folders fail, and the node opens them again.
    FailFolders { node: usize },
    /// The wall clock is wrong by this much.
    Skew { node: usize, skew_ms: i64 },
    /// A session breaks.
    DropSession { a: usize, b: usize },
    /// Nothing gets from one machine to another.
    Cut { from: usize, to: usize },
    /// The bits of `sides` divide the machines into two groups that cannot reach each other.
    Partition { sides: u64 },
    /// All cuts in the network end.
    Heal,
}

/// The result of a successful script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The summary of the whole run.
    pub summary: Summary,
    /// Time from the end of the faults until all members were equal.
    pub converged_after: Duration,
    /// Number of actions that were possible.
    pub done: usize,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "+{} ms {:?}", self.after_ms, self.action)
    }
}

/// Runs a script, and then waits at most `limit` until all members are equal.
///
/// # Errors
/// The condition that does not hold. This can be a panic of the simulated program.
pub fn run(script: &Script, limit: Duration, tells: bool) -> Result<Outcome, Violation> {
    let played = catch_unwind(AssertUnwindSafe(|| {
        let mut stage = Stage::new(script, tells);
        for step in &script.steps {
            stage.world.run_for(Duration::from_millis(step.after_ms))?;
            stage.take(&step.action)?;
        }
        stage.end(limit)
    }));
    played.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|t| (*t).to_owned()));
        Err(Violation::Panic(text.unwrap_or_default()))
    })
}

/// Removes steps as long as the script still fails in the same way. Calls `fails` for each attempt,
/// at most `tries` times.
pub fn shrink(script: &Script, mut tries: usize, mut fails: impl FnMut(&Script) -> bool) -> Script {
    let mut least = script.clone();
    let mut part = least.steps.len().div_ceil(2);
    while part > 0 && tries > 0 {
        let mut from = 0;
        let mut left_out = false;
        while from < least.steps.len() && tries > 0 {
            let mut less = least.clone();
            less.steps.drain(from..(from + part).min(less.steps.len()));
            tries -= 1;
            if fails(&less) {
                least = less;
                left_out = true;
            } else {
                from += part;
            }
        }
        if !left_out {
            part /= 2;
        }
    }
    least
}

/// How often a person follows the advice of a node at the end, at most.
const ADVICE_ROUNDS: usize = 4;

/// What to do when an answer arrives.
enum Then {
    Shared { space: usize },
    Join { node: usize, space: usize, means: Means },
    Joined { space: usize },
}

/// A world, and what the script knows of it.
struct Stage {
    world: World,
    /// IDs of the spaces that exist.
    spaces: BTreeMap<usize, String>,
    /// Whether a node (first) is a member of a space (second).
    members: BTreeMap<(usize, usize), bool>,
    pending: Vec<(usize, CommandId, Then)>,
    /// The copies of each machine, the newest first.
    backups: BTreeMap<usize, Vec<Backup>>,
    stamp: u64,
    done: usize,
}

fn dir(space: usize) -> String {
    format!("/s{space}")
}

/// Number of files that scripts write in a space. A third of them are in two directories, whose
/// numbers are `FILES` and `FILES + 1`.
pub(crate) const FILES: usize = 24;

/// Lines of a text that scripts change. Between two of them is a line that never changes.
pub const LINES: usize = 40;

/// Returns a text before the first change.
#[must_use]
pub fn blank_text() -> String {
    (0..LINES).map(|line| format!("line {line}\nkept {line}\n")).collect()
}

fn file(number: usize) -> String {
    match number {
        FILES.. => format!("d{}", number % 2),
        _ if number.is_multiple_of(3) => format!("d{}/f{number}", number % 2),
        _ => format!("f{number}"),
    }
}

impl Stage {
    fn new(script: &Script, tells: bool) -> Self {
        let mut world = World::new(script.seed, script.nodes, Weather::default());
        world.tells = tells;
        let (spaces, members) = (BTreeMap::new(), BTreeMap::new());
        Self { world, spaces, members, pending: Vec::new(), backups: BTreeMap::new(), stamp: 0, done: 0 }
    }

    fn is_member(&self, node: usize, space: usize) -> bool {
        self.members.get(&(node, space)).copied().unwrap_or(false)
    }

    fn take(&mut self, action: &Action) -> Result<(), Violation> {
        self.collect()?;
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
                self.invite(inviter % nodes, node % nodes, space, means)
            }
            Action::Write { node, space, file, len } => self.write(node % nodes, space, file, len),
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
            Action::Heal => world.heal(),
            _ => {}
        }
    }

    fn share(&mut self, node: usize, space: usize) -> bool {
        if self.spaces.contains_key(&space)
            || self
                .pending
                .iter()
                .any(|(_, _, then)| matches!(then, Then::Shared { space: s } if *s == space))
        {
            return false;
        }
        self.world.edit(node, &dir(space), &[], |_| {});
        let request = Request::Share {
            folder: dir(space),
            name: None,
            access: Access::Manage,
            expires_s: 3_600,
            history: None,
        };
        let Some(id) = self.world.command(node, request) else { return false };
        self.pending.push((node, id, Then::Shared { space }));
        true
    }

    fn invite(&mut self, inviter: usize, node: usize, space: usize, means: Means) -> bool {
        let Some(id) = self.spaces.get(&space).cloned() else { return false };
        if !self.is_member(inviter, space) || self.members.contains_key(&(node, space)) || inviter == node {
            return false;
        }
        let request =
            Request::Invite { space: Some(id), access: Access::Manage, expires_s: 3_600, history: None };
        let Some(command) = self.world.command(inviter, request) else { return false };
        self.pending.push((inviter, command, Then::Join { node, space, means }));
        true
    }

    fn write(&mut self, node: usize, space: usize, number: usize, len: usize) -> bool {
        if !self.is_member(node, space) {
            return false;
        }
        self.stamp += 1;
        let mut bytes = format!("stamp {} by n{node}\n", self.stamp).into_bytes();
        let noise = self.world.chance.noise(len);
        bytes.extend(noise);
        let name = file(number);
        let mut written = false;
        self.world.edit(node, &dir(space), &[&name], |vfs| {
            written = RelPath::new(name.as_bytes()).is_ok_and(|path| vfs.put(&path, &bytes));
        });
        written
    }

    fn type_line(&mut self, node: usize, space: usize, text: usize, line: usize) -> bool {
        let name = format!("t{text}.txt");
        let Ok(path) = RelPath::new(name.as_bytes()) else { return false };
        if !self.is_member(node, space) {
            return false;
        }
        self.stamp += 1;
        let typed = format!("stamp {} by n{node}", self.stamp);
        let there = self.world.directory(node, &dir(space)).and_then(|vfs| vfs.get(&path));
        let there = there.map_or_else(blank_text, |bytes| String::from_utf8_lossy(&bytes).into_owned());
        let lines = there.lines().enumerate();
        let lines = lines.map(|(at, old)| if at == 2 * line { typed.as_str() } else { old });
        let bytes = lines.flat_map(|line| [line, "\n"]).collect::<String>().into_bytes();
        let mut written = false;
        self.world.edit(node, &dir(space), &[&name], |vfs| written = vfs.put(&path, &bytes));
        written
    }

    fn delete(&mut self, node: usize, space: usize, number: usize) -> bool {
        let name = file(number);
        let Ok(path) = RelPath::new(name.as_bytes()) else { return false };
        let there = self.world.directory(node, &dir(space)).is_some_and(|vfs| vfs.stat(&path).is_ok());
        if there {
            self.world.edit(node, &dir(space), &[&name], |vfs| vfs.remove_all(&path));
        }
        there
    }

    fn rename(&mut self, node: usize, space: usize, from: usize, to: usize) -> bool {
        let (from, to) = (file(from), file(to));
        let (Ok(old), Ok(new)) = (RelPath::new(from.as_bytes()), RelPath::new(to.as_bytes())) else {
            return false;
        };
        let mut renamed = false;
        if self.is_member(node, space) {
            self.world.edit(node, &dir(space), &[&from, &to], |vfs| {
                renamed = vfs.rename(&old, &new, Rename::NoReplace).is_ok();
            });
        }
        renamed
    }

    fn put(&mut self, node: usize, space: usize, document: usize) -> bool {
        let Some(id) = self.spaces.get(&space).cloned() else { return false };
        self.stamp += 1;
        let key = format!("k{}", self.stamp);
        self.is_member(node, space) && self.world.put_key(node, &id, &format!("doc{document}"), &key)
    }

    fn edit_document(&mut self, node: usize, space: usize, document: usize) -> bool {
        let name = format!("doc{document}");
        let Ok(path) = RelPath::new(name.as_bytes()) else { return false };
        let there = self.world.directory(node, &dir(space)).and_then(|vfs| vfs.get(&path));
        let Some(Ok(Value::Object(mut keys))) = there.map(|text| serde_json::from_slice(&text)) else {
            return false;
        };
        self.stamp += 1;
        keys.insert(format!("typed{}", self.stamp), node.into());
        let (text, mut written) = (Value::Object(keys).to_string(), false);
        // A power cut could otherwise leave a text that only a person can correct.
        self.world.edit(node, &dir(space), &[&name], |vfs| {
            written = vfs.put(&path, text.as_bytes());
            vfs.must_last(&path);
            written &= vfs.sync().is_ok();
        });
        written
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

    fn revoke(&mut self, node: usize, space: usize, who: usize) -> bool {
        let Some(id) = self.spaces.get(&space).cloned() else { return false };
        if node == who || !self.is_member(node, space) || !self.is_member(who, space) {
            return false;
        }
        // Content that only revoked devices have is lost for all others. Swarms do not test this.
        if self.world.spaces(node).iter().any(|s| s.id == id && s.files_wanted + s.conflicts > 0) {
            return false;
        }
        // The change would wait for room, or be lost in a crash. Then the script could not know who
        // is a member.
        if self.world.machines[node].disk_is_full {
            return false;
        }
        let request = Request::Revoke { space: Some(id.clone()), node: self.world.id(who).to_string() };
        let done = matches!(self.world.ask_now(node, request), Some(Ok(_)));
        if done {
            self.world.expel(&id, who);
            // This machine's backup lacks the revocation, so it must not be restored.
            self.backups.remove(&node);
            self.members.insert((who, space), false);
        }
        done
    }

    fn pause(&mut self, node: usize, space: usize, paused: bool) -> bool {
        let Some(space) = self.spaces.get(&space).cloned().map(Some) else { return false };
        let request = if paused { Request::Pause { space } } else { Request::Resume { space } };
        matches!(self.world.ask_now(node, request), Some(Ok(_)))
    }

    /// Handles the answers that have arrived.
    fn collect(&mut self) -> Result<(), Violation> {
        for (node, id, then) in std::mem::take(&mut self.pending) {
            match self.world.take_answer(node, id) {
                Some(Ok(reply)) => self.follow(node, then, reply),
                Some(Err(_)) => {}
                None if self.world.is_forgotten(node, id) => {}
                None => self.pending.push((node, id, then)),
            }
        }
        Ok(())
    }

    fn follow(&mut self, node: usize, then: Then, reply: Reply) {
        match (then, reply) {
            (Then::Shared { space }, Reply::Invited(invited)) => {
                self.spaces.insert(space, invited.space);
                self.members.insert((node, space), true);
            }
            (Then::Join { node, space, means }, Reply::Invited(invited)) => {
                let ticket = if means == Means::Code { invited.code } else { invited.invitation };
                let request = Request::Join { ticket, folder: Some(dir(space)), limit_s: None };
                if let Some(id) = self.world.command(node, request) {
                    self.pending.push((node, id, Then::Joined { space }));
                }
            }
            (Then::Joined { space }, Reply::Joined { .. }) => {
                self.members.entry((node, space)).or_insert(true);
            }
            _ => {}
        }
    }

    /// Ends the faults, waits for the present actions, and then for all members to become equal.
    fn end(mut self, limit: Duration) -> Result<Outcome, Violation> {
        self.world.heal_everything();
        self.world.run_for(Duration::from_secs(2))?;
        for node in 0..self.world.len() {
            self.world.skew_clock(node, 0);
        }
        let end = self.world.now() + Duration::from_secs(100);
        while !self.pending.is_empty() && self.world.now() < end {
            self.world.run_for(Duration::from_secs(1))?;
            self.collect()?;
        }
        if let Some((node, ..)) = self.pending.first() {
            return Err(Violation::NoAnswer { node: *node });
        }
        let mut converged = self.world.converge(limit);
        for _ in 0..ADVICE_ROUNDS {
            if matches!(converged, Err(Violation::Diverged(_))) && self.world.follow_advice() {
                converged = self.world.converge(limit);
            }
        }
        let converged_after = converged?;
        Ok(Outcome { summary: self.world.summary(), converged_after, done: self.done })
    }
}
