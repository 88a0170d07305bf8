//! Actions that remove content, and the two promises of a backup:
//!
//! - If `safe` says yes, the device can be destroyed, and every byte comes back.
//! - A rewind to a moment within the retention gives the folder of that moment.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::is_within;
use cs_proto::api::{Call, CopiesQuery, LogEntry, Obstacle, OverwritesQuery, Reply, Request};
use cs_proto::build;

use super::edits::file;
use super::members::{Role, Then};
use super::{Stage, dir};
use crate::sim::check::Violation;
use crate::sim::picture::Picture;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// More than the largest error that scripts give a clock.
const BEYOND_SKEW: Duration = Duration::from_secs(6 * 60);

/// A time at which all members were equal.
pub(super) struct Moment {
    space: usize,
    unix_ms: u64,
    picture: Picture,
    /// The result of [`Stage::departures`] at that time.
    departures: usize,
}

/// Something that a destroyed device had, or relied on.
#[derive(Debug)]
enum Possession {
    Bytes(Vec<u8>),
    /// The fingerprint of a file that the device had freed.
    Freed(String),
    /// A key of a document.
    Key(String),
}

impl Stage {
    pub(super) fn make_paper_key(&mut self, node: usize) -> bool {
        let answer = self.world.ask_now(node, Request::RecoveryKey);
        let Some(Ok(Reply::RecoveryKey { key, .. })) = answer else { return false };
        self.paper_key = Some(key);
        true
    }

    pub(super) fn accept_overwrites(&mut self, node: usize, space: usize) -> bool {
        let query = build!(OverwritesQuery { space: self.space_of(node, space), accept: true });
        matches!(self.world.call_now(node, Call::Overwrites(query)), Some(Ok(_)))
    }

    pub(super) fn free(&mut self, node: usize, space: usize, number: usize) -> bool {
        self.world.ledger.freeing.insert(node);
        self.begin(node, space, |space| Request::Free { space, paths: vec![file(number)], copies: 1 })
    }

    pub(super) fn fetch(&mut self, node: usize, space: usize, number: usize) -> bool {
        self.begin(node, space, |space| Request::Want { space, paths: vec![file(number)] })
    }

    pub(super) fn purge(&mut self, node: usize, space: usize, number: usize) -> bool {
        let is_asked = self.begin(node, space, |space| Request::Purge { space, path: file(number) });
        self.purged.extend(is_asked.then(|| file(number)));
        is_asked
    }

    /// Sends a command that may be refused, and must be answered.
    fn begin(&mut self, node: usize, space: usize, request: impl FnOnce(Option<String>) -> Request) -> bool {
        let id = self.space_of(node, space).and_then(|id| self.world.command(node, request(Some(id))));
        self.pending.extend(id.map(|id| (node, id, Then::Nothing)));
        id.is_some()
    }

    fn is_purged(&self, path: &str) -> bool {
        self.purged.iter().any(|purged| is_within(path.as_bytes(), purged.as_bytes()))
    }

    /// Counts the machines that may have taken content with them: revoked, destroyed or restored.
    fn departures(&self) -> usize {
        self.world.ledger.revoked.len() + self.world.ledger.set_back.len()
    }

    /// Returns the ID of a space, if the node can read all of its history.
    fn whole_space_of(&self, node: usize, space: usize) -> Option<String> {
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
        self.moments.clear();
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
        self.moments.push(Moment { space, unix_ms, picture, departures: self.departures() });
        Ok(true)
    }

    pub(super) fn return_to(&mut self, node: usize, space: usize, moment: usize) -> Result<bool, Violation> {
        let at = moment.checked_rem(self.moments.len()).filter(|at| self.moments[*at].space == space);
        let (Some(id), Some(at)) = (self.whole_space_of(node, space), at) else { return Ok(false) };
        self.rest()?;
        let Some(preview) = self.world.preview(node, Some(id.clone()), self.moments[at].unix_ms)? else {
            return Ok(false);
        };
        let before = self.world.entries(node, &id);
        let contested = self.contested_by_guests(&id);
        let Some(skipped) = self.world.rewind(node, &preview) else { return Ok(false) };
        self.rest()?;
        let Moment { picture, departures, .. } = &self.moments[at];
        let is_justified = |(path, why): &(String, Obstacle)| match why {
            Obstacle::Purged => self.is_purged(path),
            Obstacle::Conflict => before.iter().any(|entry| entry.path == *path && entry.conflict),
            Obstacle::Unavailable => {
                self.departures() > *departures || !self.world.ledger.set_back.is_empty()
            }
            Obstacle::NoHistory => !self.world.ledger.set_back.is_empty(),
            Obstacle::NotKept => self.world.ledger.freeing.contains(&node),
            Obstacle::MayBeRenamed => true,
            _ => false,
        };
        let unjustified =
            skipped.iter().find(|it| !is_justified(it)).map(|(path, why)| format!("{path}: {why}"));
        let skipped: BTreeSet<String> = skipped.into_iter().map(|(path, _)| path).chain(contested).collect();
        let now = self.world.picture(node, &id);
        match unjustified.or_else(|| picture.unlike_in_content(&now, &skipped)) {
            Some(what) => Err(Violation::NotRewound { node, what }),
            None => {
                self.returns += 1;
                Ok(true)
            }
        }
    }

    /// Returns the paths of a space that are in conflict in the space of its guests. If a rewind
    /// removes one side there, the other takes its place.
    fn contested_by_guests(&mut self, id: &str) -> Vec<String> {
        let parts = self.world.members().into_iter().filter(|(part, _)| part != id);
        let entries = parts.flat_map(|(part, members)| self.world.entries(members[0].0, &part));
        entries.filter(|entry| entry.conflict).map(|entry| format!("g/{}", entry.path)).collect()
    }

    pub(super) fn destroy(&mut self, node: usize, space: usize) -> Result<bool, Violation> {
        // A restored machine has forgotten what it reported, which is a second loss.
        let id = self.space_of(node, space).filter(|_| self.world.ledger.set_back.is_empty());
        let Some(id) = id else { return Ok(false) };
        // The command scans first, as here.
        self.world.ask_now(node, Request::Scan { space: Some(id.clone()) });
        self.world.run_for(2 * SECOND)?;
        // A device that is away counts for a week. So a user who has lost one asks with `--within`.
        let query =
            build!(CopiesQuery { space: Some(id.clone()), within_s: (self.destroyed > 0).then_some(1) });
        let answer = self.world.call_now(node, Call::Copies(query)).and_then(|it| it.ok()?.into_reply());
        if !matches!(answer, Some(Reply::Safe(safety)) if safety.is_safe()) {
            return Ok(false);
        }
        let possessions = self.possessions(node, space, &id);
        for joined in self.world.spaces(node) {
            self.world.expel(&joined.id, node);
        }
        self.world.destroy(node);
        self.roles.insert((node, space), Role::Former);
        self.destroyed += 1;
        self.end_faults()?;
        self.recover(space, &id)?;
        // Advice would delete what is missing, so the check comes before it.
        match self.world.converge(self.limit) {
            Ok(_) | Err(Violation::Diverged(_)) => {}
            Err(violation) => return Err(violation),
        }
        for (path, possession) in possessions {
            if !self.is_purged(&path) && !self.is_back(space, &id, &path, &possession)? {
                return Err(Violation::NotSafe { node, path });
            }
        }
        Ok(true)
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
                let newest = self.log(node, id, &entry.path).into_iter().find(|it| it.what != "deleted");
                all.extend(newest.map(|it| (path(), Possession::Freed(it.content))));
            }
        }
        let is_document = |path: &str| entries.iter().any(|it| it.path == path && it.kind == "document");
        let contents = self.world.directory(node, &dir(space)).map(|vfs| vfs.contents()).unwrap_or_default();
        let files = contents.into_iter().map(|(path, (.., bytes))| (path.to_string(), bytes));
        let files = files.filter(|(path, bytes)| !bytes.is_empty() && !is_document(path));
        all.extend(files.map(|(path, bytes)| (path, Possession::Bytes(bytes))));
        all
    }

    /// Restores the space on a new machine, if there is a paper key that keepers accept.
    fn recover(&mut self, space: usize, id: &str) -> Result<(), Violation> {
        let Some(key) = self.paper_key.clone() else { return Ok(()) };
        let node = self.world.add_machine();
        self.world.run_for(3 * SECOND)?;
        let recover = Request::Recover { key, space: id.to_owned(), folder: dir(space), limit_s: None };
        if self.world.ask(node, recover)?.is_ok() {
            self.roles.insert((node, space), Role::Device);
        }
        Ok(())
    }

    /// Whether a device that is left has something in its folder, or can print it with `cat`.
    fn is_back(
        &mut self,
        space: usize,
        id: &str,
        path: &str,
        wanted: &Possession,
    ) -> Result<bool, Violation> {
        let left = self.world.members().remove(id).unwrap_or_default();
        for node in left.into_iter().filter(|(_, it)| it.folder.is_some()).map(|(node, _)| node) {
            let is_there = match wanted {
                Possession::Key(key) => {
                    self.world.document(node, id, path).is_some_and(|it| it.get(key).is_some())
                }
                Possession::Bytes(bytes) => {
                    let folder = self.world.directory(node, &dir(space));
                    folder.is_some_and(|vfs| vfs.contents().values().any(|(.., there)| there == bytes))
                }
                Possession::Freed(_) => false,
            };
            if is_there {
                return Ok(true);
            }
            for version in self.log(node, id, path) {
                if matches!(wanted, Possession::Freed(content) if *content != version.content) {
                    continue;
                }
                let (space, path) = (Some(id.to_owned()), path.to_owned());
                let read =
                    self.world.ask(node, Request::Content { space, path, version: Some(version.id) })?;
                match (read, wanted) {
                    (Ok(Reply::Content(_)), Possession::Freed(_)) => return Ok(true),
                    (Ok(Reply::Content(read)), Possession::Bytes(bytes))
                        if read.bytes().as_ref() == Some(bytes) =>
                    {
                        return Ok(true);
                    }
                    _ => {}
                }
            }
        }
        Ok(false)
    }

    /// Returns the changes of a path, the newest first.
    fn log(&mut self, node: usize, id: &str, path: &str) -> Vec<LogEntry> {
        let (space, path) = (Some(id.to_owned()), Some(path.to_owned()));
        match self.world.ask_now(node, Request::Log { space, path, limit: usize::MAX }) {
            Some(Ok(Reply::Log { entries })) => entries,
            _ => Vec::new(),
        }
    }
}
