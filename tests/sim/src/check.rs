//! Conditions that must always hold in a simulated world, and those that must hold at its end.

use crate::eviction::Stamps;
use crate::generator::guest_dir_of;
use crate::model::may_be_ignored;
use crate::world::World;
use crate::{Breach, Violation};
use cs_folder::{Command, Content, RelPath, Vfs};
use cs_identity::SpaceId;
use cs_proto::api::{self, Reply, Request, SpaceState};
use cs_proto::api::{Call, Write};
use cs_proto::build;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// For this long after an edit, all devices may still say "up to date".
const UNNOTICED_MAX: Duration = Duration::from_secs(10);

/// After this time without faults, a person decides the groups that have not merged.
const MERGE_TIME: Duration = Duration::from_secs(60);

/// Why members of a space are not equal.
enum Difference {
    /// A device says so.
    Reported(String),
    /// All say that they are up to date.
    Hidden(String),
}

/// Everything that nodes have confirmed, and that must not be lost.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// Contents that a core confirmed to its folder. Version IDs would not do, since a draft (an
    /// unsigned edit) gets another ID when it is signed.
    confirmed: BTreeMap<(usize, SpaceId), BTreeSet<Said>>,
    /// Keys of documents that were written by a confirmed `put`.
    puts: Vec<Put>,
    /// Contents that only their author may have.
    forbidden: Vec<(usize, Vec<u8>)>,
    /// Members whose rights were revoked, by space.
    pub(crate) revoked: BTreeSet<(String, usize)>,
    /// The number of bits that have changed on the disks of keepers.
    pub(crate) damages: usize,
    /// Devices that were invited without the history, by space.
    pub(crate) late: BTreeSet<(String, usize)>,
    /// Machines on which a user has asked to free content.
    pub(crate) freeing: BTreeSet<usize>,
    /// The paths that they have named.
    pub(crate) freed: BTreeSet<(usize, String)>,
    /// Paths that a user has put back as they were.
    pub(crate) rewound: BTreeSet<String>,
    /// Machines that were restored to an older state. Other machines know what these had confirmed,
    /// and send it again.
    pub(crate) set_back: BTreeSet<usize>,
    /// Whether a root has taken over without the operations that damage had taken from it. Members drop those.
    pub(crate) has_dropped_era: bool,
    /// Paths at which a user decided a conflict.
    pub(crate) decided: BTreeSet<String>,
    /// The contents of files. `None` unless folders have no room for old versions.
    pub(crate) stamps: Option<Stamps>,
    /// The spaces in which deletions were held back.
    pub(crate) held: BTreeSet<String>,
    /// The paths that users have deleted, purged or renamed.
    vacated: BTreeSet<String>,
    /// The new paths of renames, each with whether a user has also edited it as the file of a document.
    pub(crate) arrived: BTreeMap<String, bool>,
    /// Whether a script has written an ignore file.
    pub(crate) has_ignore_files: bool,
    /// Whether a script runs. Unlike a scenario, it makes no edit in secret, and expects no conflict.
    pub(crate) is_scripted: bool,
    /// Number of messages for which a node blamed the sender.
    pub(crate) faults: u64,
}

/// A path, and the fingerprint of a content that it had.
type Said = (String, String);

/// Returns the first confirmed content that is not in `known`. The file of a document has no
/// versions: its edits are those of the document. Settings of git keep their version when the repository is renamed.
fn unknown<'a>(said: &'a BTreeSet<Said>, known: &'a BTreeSet<Said>) -> Option<&'a Said> {
    let is_document = |path: &String| known.contains(&(path.clone(), String::new()));
    let is_setting = |path: &String| path.ends_with(".git/config");
    let is_carried = |(path, content): &Said| {
        is_setting(path) && known.iter().any(|it| is_setting(&it.0) && it.1 == *content)
    };
    said.difference(known).find(|said| !is_document(&said.0) && !is_carried(said))
}

/// A confirmed `put`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Put {
    node: usize,
    space: String,
    path: String,
    key: String,
}

impl Ledger {
    /// Notes that a user put a path back as it was. A document loses its later keys by that.
    pub(crate) fn note_rewound(&mut self, path: &str) {
        self.puts.retain(|put| put.path != path);
        self.rewound.insert(path.to_owned());
    }

    /// Notes that a user deleted, purged or renamed a path. The keys of a document need not stay there.
    pub(crate) fn note_vacated(&mut self, path: &str) {
        self.puts.retain(|put| put.path != path);
        self.vacated.insert(path.to_owned());
    }

    /// Returns whether folders may differ at a path for good.
    pub(crate) fn may_differ(&self, path: &str) -> bool {
        self.has_ignore_files && may_be_ignored(path)
    }

    /// Returns whether users or faults have given the cause for a problem that `status` shows at rest.
    fn explains(&self, problem: &str) -> bool {
        let causes = [
            ("restore --revoked", true),
            ("cosync ignore --release", self.has_ignore_files),
            ("files that are only here", self.has_ignore_files),
            ("and are replaced now", self.damages > 0),
            ("will soon be removed to free disk space", self.stamps.is_some() && self.is_scripted),
            ("fails checks", self.damages > 1),
            // A store that gets nothing new counts as full for another hour.
            ("fails: it is full", self.is_scripted),
        ];
        causes.into_iter().any(|(words, has_cause)| has_cause && problem.contains(words))
    }

    /// Notes the edits that a core confirms to a folder.
    pub(crate) fn note_command(&mut self, node: usize, space: SpaceId, command: &Command) {
        if let Command::Doubt { path, .. } = command {
            // A draft of bytes that may be damage is not signed. They stay in the folder.
            let said = self.confirmed.entry((node, space)).or_default();
            said.retain(|(at, _)| at.as_bytes() != path.as_bytes());
        } else if let Command::Confirm { changes } = command {
            let said = self.confirmed.entry((node, space)).or_default();
            for (path, content, _) in changes.iter().filter(|(_, _, versions)| !versions.is_empty()) {
                let path = String::from_utf8_lossy(path.as_bytes()).into_owned();
                // A draft can get the executable bit when it is signed.
                if let Content::File { size, exec: true, mtime_ns, chunks } = content.clone() {
                    let draft = Content::File { size, exec: false, mtime_ns, chunks };
                    said.remove(&(path.clone(), draft.fingerprint()));
                }
                said.insert((path, content.fingerprint()));
            }
        }
    }
}

impl World {
    /// Returns for how many messages an honest node has blamed the sender.
    #[must_use]
    pub fn faults(&self) -> u64 {
        self.ledger.faults
    }

    /// Forbids all nodes except `author` to have these bytes in a folder.
    pub fn forbid(&mut self, author: usize, content: &[u8]) {
        self.ledger.forbidden.push((author, content.to_vec()));
    }

    /// Notes that a member's rights were revoked. It need not become equal to the others, and its
    /// changes may vanish.
    pub fn expel(&mut self, space: &str, node: usize) {
        self.ledger.revoked.insert((space.to_owned(), node));
        self.ledger.puts.retain(|put| put.node != node || put.space != space);
    }

    /// Notes that a machine was restored to an older state. Of the contents that it and
    /// other restored machines confirmed, only those that a running machine has must still be there.
    pub fn forgive(&mut self, node: usize) {
        self.ledger.set_back.insert(node);
        // A machine with a full disk may still lose what it knows.
        let keeps =
            |other: &usize| *other != node && self.is_up(*other) && !self.machines[*other].disk_is_full;
        let others: Vec<usize> = (0..self.len()).filter(keeps).collect();
        let spaces: Vec<SpaceId> = self.ledger.confirmed.keys().map(|(_, space)| *space).collect();
        for space in spaces {
            let id = space.to_string();
            let mut members = others.clone();
            members.retain(|other| !self.ledger.revoked.contains(&(id.clone(), *other)));
            let known: BTreeSet<Said> = members.iter().flat_map(|other| self.logged(*other, &id)).collect();
            for author in &self.ledger.set_back {
                if let Some(said) = self.ledger.confirmed.get_mut(&(*author, space)) {
                    said.retain(|said| known.contains(said));
                }
            }
        }
        for put in std::mem::take(&mut self.ledger.puts) {
            let is_safe = !self.ledger.set_back.contains(&put.node);
            let mut has = |other: &usize| {
                let there = self.document(*other, &put.space, &put.path);
                there.is_some_and(|value| value.get(&put.key).is_some())
            };
            if is_safe || others.iter().any(&mut has) {
                self.ledger.puts.push(put);
            }
        }
    }

    /// Notes that the versions which a running machine knows as replaced may leave the history.
    /// The newest version of each path, and the sides of conflicts, must stay.
    pub fn expire_replaced(&mut self, node: usize) {
        for space in self.spaces(node) {
            let named = Some(space.id.clone());
            let conflicts = self.ask_now(node, Request::Conflicts { space: named.clone(), path: None });
            let log = self.ask_now(node, Request::Log { space: named, path: None, limit: usize::MAX });
            let (Some(Ok(Reply::Conflicts { conflicts })), Some(Ok(Reply::Log { entries }))) =
                (conflicts, log)
            else {
                continue;
            };
            let sides: Vec<String> =
                conflicts.into_iter().flat_map(|it| it.versions).map(|it| it.id).collect();
            let mut paths = BTreeSet::new();
            let replaced = entries
                .into_iter()
                .filter(|entry| !paths.insert(entry.path.clone()) && !sides.contains(&entry.id));
            let replaced: BTreeSet<Said> = replaced.map(|entry| (entry.path, entry.content)).collect();
            let of_space = self.ledger.confirmed.iter_mut().filter(|((_, id), _)| id.to_string() == space.id);
            of_space.for_each(|(_, said)| said.retain(|said| !replaced.contains(said)));
        }
    }

    /// Adds a key to a document by reading and writing it at once, as a program would. Returns true
    /// if that was confirmed. Then the key must never be lost.
    pub fn put_key(&mut self, node: usize, space: &str, path: &str, key: &str) -> bool {
        let (named, path) = (Some(space.to_owned()), path.to_owned());
        let read = Request::Read { space: named.clone(), path: path.clone() };
        let (mut value, base) = match self.ask_now(node, read) {
            Some(Ok(Reply::Version { value: serde_json::Value::Object(map), at, .. })) => (map, Some(at)),
            Some(Err(problem)) if problem.code == api::ProblemCode::NotFound => {
                (serde_json::Map::new(), None)
            }
            _ => return false,
        };
        let base_value = Some(value.clone().into());
        value.insert(key.to_owned(), node.into());
        // Most keys are written as an application writes them.
        let put = match key.chars().last() {
            Some('2' | '6' | '7') if base.is_some() => {
                let set = api::Patch::Set { place: format!("/{key}"), value: node.into(), kinds: [].into() };
                Call::Edit(build!(api::Edit { space: named, path: path.clone(), patches: vec![set] }))
            }
            Some('0' | '2' | '4' | '6' | '8') => Call::Write(Box::new(build!(Write {
                space: named,
                path: path.clone(),
                value: value.into(),
                base,
                base_value
            }))),
            _ => Request::Put { space: named, path: path.clone(), value: value.into() }.into(),
        };
        let done = matches!(self.call_now(node, put), Some(Ok(_)));
        if done && !self.ledger.vacated.contains(&path) {
            self.ledger.puts.push(Put { node, space: space.to_owned(), path, key: key.to_owned() });
        }
        done
    }

    /// Checks that a node that starts again has everything that it had confirmed.
    pub(crate) fn check_ledger(&mut self, node: usize) {
        // While its disk is full, the node answers no requests.
        if self.machines[node].disk_is_full || self.ledger.set_back.contains(&node) {
            return;
        }
        let confirmed: Vec<(SpaceId, BTreeSet<Said>)> = (self.ledger.confirmed.iter())
            .filter(|((who, _), _)| *who == node)
            .map(|((_, space), said)| (*space, said.clone()))
            .collect();
        let is_revoked = self.ledger.revoked.iter().any(|(_, who)| *who == node);
        for (space, said) in confirmed {
            // A revoked manager leaves the space of the guests.
            if is_revoked && self.spaces(node).iter().all(|it| it.id != space.to_string()) {
                continue;
            }
            let known = self.logged(node, &space.to_string());
            if let Some((path, content)) = unknown(&said, &known) {
                self.blame(Violation::Forgot { node, what: format!("content {content} of {path}") });
            }
        }
        let puts: Vec<Put> = self.ledger.puts.iter().filter(|put| put.node == node).cloned().collect();
        for put in puts {
            let there = self.document(node, &put.space, &put.path);
            if there.is_none_or(|value| value.get(&put.key).is_none()) {
                self.blame(Violation::Forgot { node, what: format!("{} in {}", put.key, put.path) });
            }
        }
    }

    fn logged(&mut self, node: usize, space: &str) -> BTreeSet<Said> {
        self.log(node, space, None).into_iter().map(|entry| (entry.path, entry.content)).collect()
    }

    /// Returns the changes of a space or of one path, the newest first.
    pub(crate) fn log(&mut self, node: usize, space: &str, path: Option<&str>) -> Vec<api::LogEntry> {
        let request =
            Request::Log { space: Some(space.into()), path: path.map(String::from), limit: usize::MAX };
        match self.ask_now(node, request) {
            Some(Ok(Reply::Log { entries })) => entries,
            _ => Vec::new(),
        }
    }

    pub(crate) fn document(&mut self, node: usize, space: &str, path: &str) -> Option<serde_json::Value> {
        let request = Request::Get { space: Some(space.to_owned()), path: path.to_owned() };
        match self.ask_now(node, request)? {
            Ok(Reply::Document { value, .. }) => Some(value),
            _ => None,
        }
    }

    /// Returns the spaces of a node, as `status` shows them.
    pub fn spaces(&mut self, node: usize) -> Vec<api::Space> {
        match self.ask_now(node, Request::Status) {
            Some(Ok(Reply::Status(status))) => status.spaces,
            _ => Vec::new(),
        }
    }

    /// Ends all faults: of the network, the disks and the clocks. Starts and wakes all machines.
    pub fn heal_everything(&mut self) {
        self.heal();
        self.stores.values_mut().for_each(|store| store.fault = super::StoreFault::None);
        for node in 0..self.len() {
            self.fill_disk(node, false);
            self.wake(node);
            if self.machines[node].process.is_none() && !self.machines[node].boot_planned {
                self.start_after(node, Duration::from_millis(10 * node as u64));
            }
        }
    }

    /// Ends all faults, and lets time pass until all members of all spaces are equal and report
    /// that. Accepts deletions that were held back, as a person would. Returns how long it took.
    ///
    /// # Errors
    /// [`Violation::Diverged`] with the first difference, if they still differ after `limit`.
    pub fn converge(&mut self, limit: Duration) -> Result<Duration, Violation> {
        self.heal_everything();
        let begun_at = self.now();
        let mut wait = Duration::from_millis(200);
        let mut reported_at = begun_at;
        loop {
            self.run_for(wait)?;
            wait = (wait * 5 / 4).min(Duration::from_secs(5));
            self.decide();
            if self.ledger.is_scripted && self.now() > begun_at + MERGE_TIME {
                self.decide_groups();
            }
            let difference = match self.difference() {
                None => break,
                Some(Difference::Reported(what)) => {
                    reported_at = self.now();
                    what
                }
                Some(Difference::Hidden(what)) => what,
            };
            if self.ledger.is_scripted && self.now() > reported_at + UNNOTICED_MAX {
                return Err(Violation::Promise(Breach::NotUpToDate, difference));
            }
            if self.now() >= begun_at + limit {
                return Err(Violation::Diverged(difference));
            }
        }
        self.check_authorised()?;
        self.check_nothing_lost()?;
        Ok(self.now() - begun_at)
    }

    /// Resumes paused spaces and accepts deletions, as a person would.
    pub(crate) fn decide(&mut self) {
        for node in 0..self.len() {
            if self.spaces(node).iter().any(|space| space.state == SpaceState::Paused) {
                self.ask_now(node, Request::Resume { space: None });
            }
            let held = self.spaces(node).into_iter().filter(|space| space.held_deletions > 0);
            for space in held.collect::<Vec<_>>() {
                self.ledger.held.insert(space.id.clone());
                self.ask_now(node, Request::Deletions { space: Some(space.id), accept: true });
            }
        }
    }

    /// Returns the members of every space, with the state that each reports.
    pub(crate) fn members(&mut self) -> BTreeMap<String, Vec<(usize, api::Space)>> {
        let mut members: BTreeMap<String, Vec<(usize, api::Space)>> = BTreeMap::new();
        for node in 0..self.len() {
            for space in self.spaces(node) {
                if !self.ledger.revoked.contains(&(space.id.clone(), node)) {
                    members.entry(space.id.clone()).or_default().push((node, space));
                }
            }
        }
        members
    }

    /// Returns the first difference between members of a space, if there is one.
    fn difference(&mut self) -> Option<Difference> {
        let reported = self.reported_difference().map(Difference::Reported);
        reported.or_else(|| self.hidden_difference().map(Difference::Hidden))
    }

    fn reported_difference(&mut self) -> Option<String> {
        let is_leaving = |node: usize| self.machines[node].process.as_ref().is_some_and(|p| p.is_leaving);
        let is_down =
            |node: &usize| !self.machines[*node].is_destroyed && (!self.is_up(*node) || is_leaving(*node));
        if let Some(down) = (0..self.len()).find(is_down) {
            return Some(format!("n{down} is down"));
        }
        for (id, members) in self.members() {
            let name = members[0].1.name.clone();
            let lacks_nothing = |(node, it): &(usize, api::Space)| {
                // A manager that lacks the directory of guests is in their space without a folder.
                let has_content = it.folder.is_some() || it.keeps.is_some();
                has_content && it.files_elsewhere == 0 && !self.ledger.late.contains(&(id.clone(), *node))
            };
            let is_whole = members.iter().all(lacks_nothing) && !self.ledger.has_ignore_files;
            let is_part =
                members.iter().any(|(_, it)| it.folder.as_ref().is_some_and(|dir| dir.starts_with("/s0/")));
            // Guests see a rewind of the outer space as old versions that a program wrote, and say so. So does
            // a host that gets it through them first.
            let is_rewound = self.ledger.rewound.iter().any(|path| guest_dir_of(path).is_some());
            let is_about_rewind = |it: &api::PathProblem| {
                let names = it.why.split_once("was copied into the folder: ").map(|(_, names)| names);
                is_rewound && names.is_some_and(|names| is_part || guest_dir_of(names).is_some())
            };
            for (node, space) in &members {
                let mut problems = space
                    .problems
                    .iter()
                    .filter(|it| !self.ledger.explains(&it.why) && !self.ledger.may_differ(&it.path));
                let problem = problems.find(|it| !is_about_rewind(it));
                let problem = problem.map(|it| format!("{}: {}", it.path, it.why));
                // Until a guest has joined a part, its other hosts do not list it.
                let has_hidden_hosts = is_part && members.len() == 1 && space.state == SpaceState::UpToDate;
                if let Some(what) = unrest(space, &members, is_whole, !is_part && !self.places().is_empty())
                    .filter(|_| !has_hidden_hosts)
                    .or(problem)
                {
                    let pending = self.pending(*node, &id);
                    return Some(format!(
                        "n{node}, {name}: {what}; {pending:?}; {}",
                        self.doctor(*node, &id)
                    ));
                }
            }
        }
        None
    }

    fn hidden_difference(&mut self) -> Option<String> {
        for (id, members) in self.members() {
            let name = &members[0].1.name;
            let readers = self.readers_of_all(&id, &members);
            let Some(first) = readers.first() else { continue };
            let reference = self.picture(*first, &id);
            for (node, _) in members.iter().filter(|(node, _)| node != first) {
                if let Some(what) = reference.unlike(&self.picture(*node, &id), readers.contains(node)) {
                    let findings = self.doctor(*node, &id);
                    return Some(format!("n{first} and n{node}, {name}: {what}; {findings}"));
                }
            }
        }
        None
    }

    /// Returns the members that can read the whole history.
    fn readers_of_all(&self, id: &str, members: &[(usize, api::Space)]) -> Vec<usize> {
        let devices = members.iter().filter(|(_, space)| space.keeps.is_none()).map(|(node, _)| *node);
        devices.filter(|node| !self.ledger.late.contains(&(id.to_owned(), *node))).collect()
    }

    pub(crate) fn entries(&mut self, node: usize, space: &str) -> Vec<api::Entry> {
        let request = Request::List { space: Some(space.to_owned()), prefix: String::new() };
        match self.ask_now(node, request) {
            Some(Ok(Reply::Entries { entries })) => entries,
            _ => Vec::new(),
        }
    }

    fn pending(&mut self, node: usize, space: &str) -> Vec<String> {
        let entries = self.entries(node, space).into_iter().filter(|entry| entry.pending);
        entries.map(|entry| format!("{} by {}", entry.path, &entry.author[..10])).collect()
    }

    fn doctor(&mut self, node: usize, space: &str) -> String {
        match self.ask_now(node, Request::Doctor { subject: Some(space.to_owned()) }) {
            Some(Ok(Reply::Findings { findings })) => {
                findings.into_iter().map(|f| f.finding).collect::<Vec<_>>().join(" ")
            }
            other => format!("{other:?}"),
        }
    }

    /// Checks that no node has content that its author had no right to write.
    ///
    /// # Errors
    /// [`Violation::Unauthorised`].
    pub fn check_authorised(&self) -> Result<(), Violation> {
        for (author, content) in &self.ledger.forbidden {
            for (node, machine) in self.machines.iter().enumerate().filter(|(node, _)| node != author) {
                let holds =
                    |vfs: &cs_folder::MemVfs| vfs.contents().values().any(|(_, _, data)| data == content);
                if machine.places.values().any(|place| holds(&place.vfs)) {
                    return Err(Violation::Unauthorised { node, author: *author });
                }
            }
        }
        Ok(())
    }

    /// Whether a file of a dropped era is not shared again, since it is ignored by now. Its author must still have it.
    fn stays_private(&self, author: usize, members: &[(usize, api::Space)], path: &str) -> bool {
        let folder = members.iter().find(|(node, _)| *node == author).and_then(|(_, it)| it.folder.as_ref());
        let vfs = folder.and_then(|folder| self.directory(author, folder));
        self.ledger.has_dropped_era
            && self.ledger.may_differ(path)
            && vfs.zip(RelPath::new(path).ok()).is_some_and(|(vfs, path)| vfs.stat(&path).is_ok())
    }

    /// Checks that every member knows everything that any node has confirmed.
    fn check_nothing_lost(&mut self) -> Result<(), Violation> {
        let confirmed = self.ledger.confirmed.clone();
        for (id, members) in self.members() {
            let readers = self.readers_of_all(&id, &members);
            let logs: Vec<_> = readers.iter().map(|node| self.logged(*node, &id)).collect();
            // After restores, the operation of a content may be lost everywhere. Then only the
            // devices that still have the content list it.
            let anywhere: BTreeSet<Said> = logs.iter().flatten().cloned().collect();
            for (node, logged) in readers.iter().zip(&logs) {
                let lacks_past = self.doctor(*node, &id).contains("no old versions from before it joined");
                for ((author, space), said) in &confirmed {
                    if space.to_string() != id || self.ledger.revoked.contains(&(id.clone(), *author)) {
                        continue;
                    }
                    // Such a guest must have the same files, but only its own changes.
                    if lacks_past && author != node {
                        continue;
                    }
                    // A dropped era also takes what a node has only heard, if its author has lost that.
                    let may_be_lost = self.ledger.has_dropped_era
                        || self.ledger.set_back.len() > 1 && self.ledger.set_back.contains(author);
                    let mut said = said.clone();
                    said.retain(|(path, _)| !self.stays_private(*author, &members, path));
                    if let Some((path, content)) =
                        unknown(&said, if may_be_lost { &anywhere } else { logged })
                    {
                        let what = format!("content {content} of {path}, written by n{author}");
                        return Err(Violation::Forgot { node: *node, what });
                    }
                }
                let puts: Vec<Put> = self.ledger.puts.iter().filter(|put| put.space == id).cloned().collect();
                for put in puts {
                    let there = self.document(*node, &id, &put.path);
                    if there.is_none_or(|value| value.get(&put.key).is_none()) {
                        let what = format!("{} of n{} in {}", put.key, put.node, put.path);
                        return Err(Violation::Forgot { node: *node, what });
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns why a space is not in sync with all of its members, if it is not. `is_whole` says
/// whether all devices keep all files.
fn unrest(
    space: &api::Space,
    members: &[(usize, api::Space)],
    is_whole: bool,
    has_store: bool,
) -> Option<String> {
    let resting = if members.len() > 1 || has_store { SpaceState::UpToDate } else { SpaceState::Alone };
    if space.state != resting {
        return Some(format!("{:?}, {} files wanted", space.state, space.files_wanted));
    }
    let devices = members.iter().filter(|(_, it)| it.keeps.is_none()).count() as u64;
    let others = devices - u64::from(space.keeps.is_none());
    // In a large space, a device is connected to only some others, and hears of the rest (NODE-39).
    let distant = space.devices.iter().filter(|it| it.through_others && (it.complete || !is_whole));
    let others = others.saturating_sub(distant.count() as u64);
    if space.connected != others || is_whole && space.in_sync_with != others {
        return Some(format!(
            "of {others} others {} connected, {} in sync",
            space.connected, space.in_sync_with
        ));
    }
    (space.bytes_wanted > 0).then(|| format!("waits for {} bytes that no file needs", space.bytes_wanted))
}
