//! Creates a space that this device was admitted to, and opens its folder.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::control::ControlGraph;
use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{Ours, Problem, ProblemCode, Reply};
use minicbor::bytes::ByteVec;

use crate::backup::{KeeperDisk, KeeperTerms, is_keeper};
use crate::base::context::Context;
use crate::base::key::Key;
use crate::base::ports::CommandId;
use crate::files::selection::Selection;
use crate::node::Node;
use crate::node::commands::folder_problem;
use crate::node::joining::FOR_A_DEVICE;
use crate::node::stores::seeking::{self, FoundStore};
use crate::node::succession::{era_in, verified};
use crate::replica::eras::{Eras, is_in_era};
use crate::replica::keys::Keyring;

use crate::space::{Space, recovery_key, settings, succession};

/// How this device enters a space.
#[derive(Default)]
pub(crate) struct Entry {
    /// The name of the space. Empty until the inviter sends it, and for a keeper.
    pub(crate) name: String,
    /// The folder for the files, and what to do with files that are already there.
    pub(crate) folder: Option<(PathBuf, Ours)>,
    /// The storage that this device offers, if it stores the space for others.
    pub(crate) keeps: Option<KeeperTerms>,
    /// The parts of the space that this device keeps.
    pub(crate) parts: Selection,
    /// The only paths whose operations this device wants (NODE-40). Empty for all paths.
    pub(crate) only: Vec<RelPath>,
    /// The recovery key with which this device admits itself.
    pub(crate) key: Option<Key>,
    /// The directories of keepers from which it recovers the space.
    pub(crate) disks: Vec<KeeperDisk>,
    pub(crate) stores: Vec<FoundStore>,
    /// The keepers that serve it only because of their hold, and for how long (NODE-78).
    pub(crate) served: Vec<(NodeId, Duration)>,
    /// On a reader of backups, the peers from which it reads.
    pub(crate) sources: Option<BTreeSet<NodeId>>,
}

impl Node {
    /// Enters a space with these statements, and returns whether it could. The command is answered once
    /// the folder is open.
    pub(crate) fn enter(
        &mut self,
        command: CommandId,
        id: SpaceId,
        statements: &[ByteVec],
        entry: Entry,
    ) -> bool {
        let result = match self.add_space(id, statements, entry) {
            Ok(true) => {
                self.opening.insert(id, command);
                return true;
            }
            Ok(false) => Ok(self.joined(id)),
            Err(problem) => Err(problem),
        };
        let has_entered = result.is_ok();
        self.cx.outbox.answer(command, result);
        has_entered
    }

    /// Creates the space, or updates it if it is here. Returns `true` if its folder is being
    /// opened.
    pub(super) fn add_space(
        &mut self,
        id: SpaceId,
        statements: &[ByteVec],
        entry: Entry,
    ) -> Result<bool, Problem> {
        let Entry { name, folder, keeps, parts, only, key, disks, stores: found, served, sources } = entry;
        if self.spaces.get(&id).is_some_and(|space| space.ends_at.is_some()) {
            self.end_space(id);
        }
        let name = if name.is_empty() { format!("kept-{}", &id.to_string()[..6]) } else { name };
        let name = self.name_for(id, name);
        let folder = self.folder_to_join(id, folder)?;
        let known = self.spaces.remove(&id);
        let is_new = known.is_none();
        let mut space = known.unwrap_or_else(|| Space::new(&mut self.cx, id, name, None, Keyring::default()));
        space.sources = sources;
        served.iter().for_each(|(keeper, left)| {
            space.replica.removal_delay.begin_service(&mut self.cx, *keeper, *left)
        });
        let checked = take_era(&mut self.cx, &mut space, statements)
            .and_then(|()| self.check_welcome(&mut space, statements, key.as_ref(), keeps.is_some()));
        let is_keeper = match checked {
            Ok(is_keeper) => is_keeper,
            Err(problem) => {
                if !is_new {
                    self.spaces.insert(id, space);
                    // An inviter in another era answers the hello with its succession.
                    self.spaces_changed();
                }
                return Err(problem);
            }
        };
        // A keeper has no folder.
        let stores =
            keeps.filter(|_| is_keeper).map_or(Ok(()), |keeps| space.become_keeper(&mut self.cx, keeps));
        if is_new {
            space.is_new = !is_keeper && key.is_none() && !self.cx.is_reader;
            space.replica.begin_scope(&mut self.cx, &only);
            if key.is_some() {
                space.replica.begin_recovery(&mut self.cx);
            }
        }
        seeking::adopt(&mut self.cx, &mut space, key.as_ref(), found);
        self.stores.is_review_due = true;
        if !disks.is_empty() {
            space.recover_from(&mut self.cx, disks, is_new);
        }
        if folder.is_some() && space.files.has_failed() {
            space.change_folder(&mut self.cx, None);
        }
        let joining = folder.filter(|_| !is_keeper && space.files.dir.is_none());
        let opens = joining.is_some();
        if let Some((dir, ours)) = joining {
            space.files.change_folder(Some(dir));
            space.tree.select(parts);
            space.files.joining.begin(&mut self.cx, &space.id, ours);
            space.files.open(&mut self.cx, &space.replica, true);
        } else if is_new && key.is_none() {
            // The choice holds for the folder that it gets later.
            space.tree.select(parts);
        }
        self.spaces.insert(id, space);
        settings::keep_settings(&mut self.cx, &self.spaces, id);
        self.spaces_changed();
        stores.map(|()| opens)
    }

    /// Returns the folder that a joined space begins to use. `None` if it keeps the one it has. A
    /// folder that has failed is replaced.
    fn folder_to_join(
        &self,
        id: SpaceId,
        folder: Option<(PathBuf, Ours)>,
    ) -> Result<Option<(PathBuf, Ours)>, Problem> {
        let Some((dir, _)) = &folder else { return Ok(None) };
        if self.spaces.values().any(|space| space.id != id && space.files.dir.as_ref() == Some(dir)) {
            return Err(Problem::new(
                ProblemCode::Folder,
                format!("{} is the folder of another space.", dir.display()),
                "Ask for a new invitation, and join with another folder.",
            ));
        }
        match self.spaces.folder_of(&id).filter(|_| !self.spaces[&id].files.has_failed()) {
            None => Ok(folder),
            Some(own) if own == dir => Ok(None),
            Some(own) => Err(Problem::new(
                ProblemCode::Folder,
                format!("This device has this space already, in {}.", own.display()),
                "Use it there, or change its place with `cosync move DIR`.",
            )),
        }
    }

    /// Takes the statements that an inviter sent, and checks the rights that they give this device.
    /// Returns `true` if it may store the space and not read it.
    fn check_welcome(
        &mut self,
        space: &mut Space,
        statements: &[ByteVec],
        key: Option<&Key>,
        wants_to_keep: bool,
    ) -> Result<bool, Problem> {
        let (_, mut taken) = space.take_statements(&mut self.cx, statements);
        if self.cx.is_reader {
            return Ok(false);
        }
        if let Some(key) = key {
            if space.replica.removal_delay.is_recovered(&self.cx) && !space.replica.keys.is_empty() {
                // This device has admitted itself before, and now knows that the key is revoked.
                return Ok(false);
            }
            taken = taken.and_then(|()| recovery_key::admit_by(space, &mut self.cx, key));
        }
        let rights = space.replica.members.rights_of(&self.cx, &self.cx.me);
        let is_keeper = taken.is_ok() && is_keeper(rights);
        let (what, hint) = match (is_keeper, wants_to_keep) {
            (true, true) => return Ok(true),
            (true, false) => (
                "This code is for a machine that keeps the space and cannot read it.",
                "Use it as `cosync keep CODE --room 100GB`, or ask for one made by `cosync invite`.",
            ),
            (false, true) => (
                FOR_A_DEVICE,
                "Ask for a code made by `cosync invite --keeper`, and have this device revoked.",
            ),
            _ if taken.is_err() || !rights.contains(Rights::READ) || space.replica.keys.is_empty() => (
                "The inviting device sent a space to which this device has no access.",
                "Ask for a new invitation from somebody who manages the space.",
            ),
            _ => return Ok(false),
        };
        Err(Problem::new(ProblemCode::BadInvitation, what, hint))
    }

    /// Returns the inviter's name for the space, with a number appended if another space here has
    /// that name.
    fn name_for(&self, id: SpaceId, name: String) -> String {
        let name: String = name.chars().filter(|c| !c.is_control()).take(64).collect();
        let taken = |name: &str| self.spaces.values().any(|s| s.id != id && s.name == name);
        let numbered = (2..).map(|n| format!("{name}-{n}"));
        std::iter::once(name.clone()).chain(numbered).find(|n| !taken(n)).unwrap_or(name)
    }

    fn joined(&self, id: SpaceId) -> Reply {
        let name = self.spaces.get(&id).map(|s| s.name.clone()).unwrap_or_default();
        Reply::Joined { space: id.to_string(), name }
    }

    /// Answers a join once the folder of the space is open, or has failed to open.
    pub(crate) fn answer_join(&mut self, id: SpaceId, failed: Option<String>) {
        let Some(command) = self.opening.remove(&id) else { return };
        let result = match failed {
            None => Ok(self.joined(id)),
            Some(why) => Err(folder_problem(why)),
        };
        self.cx.outbox.answer(command, result);
    }
}

/// Lets a new space begin in the era of its welcome. A space that is here changes its era only by
/// `cosync follow`, since its user may not know that the invitation is for it.
fn take_era(cx: &mut Context, space: &mut Space, statements: &[ByteVec]) -> Result<(), Problem> {
    let (era, own) = (era_in(statements), &space.replica.members.graph);
    if own.is_empty() && space.replica.eras.followed().is_none() {
        Eras::forget(cx, space.id);
        if era.is_some() {
            let graph = ControlGraph::in_era(space.id, era, verified(own, statements));
            if is_in_era(&graph, era) {
                succession::enter(space, cx, graph)?;
            }
        }
    }
    if era == space.replica.eras.followed() {
        return Ok(());
    }
    Err(Problem::new(
        ProblemCode::Forbidden,
        "The space was taken over, and the two devices do not follow the same root.",
        "`cosync follow` on each device shows who asks. Follow the right one there.",
    ))
}
