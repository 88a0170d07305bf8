//! The first interface between core and folder, for drivers that use [`Agent`](cs_folder::Agent).
//!
//! Such a driver asks for all that the frozen messages cannot carry. It passes no releases on, and
//! asks instead which old versions must stay.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Access, Content, Event, FolderCommand, FolderEvent, RelPath, shows_document};
use cs_identity::{OpId, SpaceId};
use cs_store::Disk;
use cs_transport::wire::Lane;

use crate::base::ports::{Effect, Input, Output};
use crate::node::Node;
use crate::node::machine::NodeCore;
use crate::replica::Replica;
use crate::space::Space;

impl<D: Disk> NodeCore<D> {
    /// The same as [`NodeCore::poll_effect`], with the frozen commands for folders.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        let next = || {
            loop {
                match self.poll_effect()? {
                    // Such a driver runs no work, so the core does.
                    Effect::Work(work) => self.handle_worked(Duration::ZERO, work.run()),
                    effect => return Some(effect),
                }
            }
        };
        std::iter::from_fn(next).find_map(|effect| match effect {
            Effect::Output(output) => Some(output),
            Effect::Folder { space, command } => {
                Some(Output::Folder { space, command: command.try_into().ok()? })
            }
            Effect::SendCompressible { session, bytes } => {
                Some(Output::Send { session, lane: Lane::Bulk, bytes })
            }
            // Such a driver makes no calls.
            Effect::Response { .. } | Effect::Work(_) | Effect::Internet(_) | Effect::Store(_) => None,
        })
    }

    /// Notes who may read these paths of a folder, as the user of this device decided. Call it
    /// before you pass in the edits of these paths. See
    /// [`Agent::chosen_access`](cs_folder::Agent::chosen_access).
    pub fn note_access(&mut self, space: &SpaceId, chosen: Vec<(RelPath, Access)>) {
        if let Some(space) = self.node.spaces.get_mut(space) {
            chosen.into_iter().for_each(|(path, access)| space.files.paths.set_access(&path, Some(access)));
        }
    }

    /// Returns the versions of all open conflicts of a space, for
    /// [`Agent::protect`](cs_folder::Agent::protect). Pass them to a newly opened folder before it
    /// applies any version.
    pub fn open_sides(&self, space: &SpaceId) -> BTreeSet<OpId> {
        let Some(Space { tree, replica, files, .. }) = self.node.spaces.get(space) else {
            return BTreeSet::new();
        };
        let heads = tree.conflicts().iter().filter_map(|path| tree.node(path)).flat_map(|node| node.heads());
        let sides = heads.filter(|head| head.content != Content::Deleted);
        let names = sides.flat_map(|side| std::iter::once(side.id).chain(side.content.any_version()));
        let mut pinned = names.chain(tree.forked().iter().copied()).collect();
        replica.drafts.add_drafts_of(&mut pinned);
        pinned.extend(files.old_versions.needed().chain(files.overwrites.spared()));
        pinned.extend(self.unknown.0.get(space).into_iter().flatten().filter(|id| is_unknown(replica, id)));
        pinned
    }

    /// Returns who may read the paths of a command, for
    /// [`Agent::expect_access`](cs_folder::Agent::expect_access).
    pub fn access_of(&self, space: &SpaceId, command: &FolderCommand) -> Vec<(RelPath, Access)> {
        let (Some(space), FolderCommand::Apply { versions }) = (self.node.spaces.get(space), command) else {
            return Vec::new();
        };
        versions
            .iter()
            .filter_map(|(path, _, ids)| Some((path.clone(), space.access_of(path, ids)?)))
            .collect()
    }

    /// Returns the paths that a command removes only from this device. Each comes with the Unix
    /// time in milliseconds until which other devices have promised to keep its content. Pass them
    /// to [`Agent::expect_freed`](cs_folder::Agent::expect_freed). Otherwise the folder moves the
    /// content to its old versions, which frees no room.
    pub fn freed_by(&self, space: &SpaceId, command: &FolderCommand) -> Vec<(RelPath, u64)> {
        let (Some(space), FolderCommand::Apply { versions }) = (self.node.spaces.get(space), command) else {
            return Vec::new();
        };
        versions
            .iter()
            .filter_map(|(path, ..)| Some((path.clone(), space.freeing.may_remove_until(path)?)))
            .collect()
    }

    /// Returns the paths whose old versions the folder must remove when it executes a command. Pass
    /// them to [`Agent::purge`](cs_folder::Agent::purge). Otherwise this device never confirms a
    /// purge.
    pub fn purged_by(&self, space: &SpaceId, command: &FolderCommand) -> Vec<RelPath> {
        match (self.node.spaces.get(space), command) {
            (Some(space), FolderCommand::Scan { scope: Some(path) }) if space.purging.is_removing(path) => {
                vec![path.clone()]
            }
            _ => Vec::new(),
        }
    }

    /// Notes the paths whose old versions a folder has removed. See
    /// [`Agent::take_purged`](cs_folder::Agent::take_purged).
    pub fn note_purged(&mut self, now: Duration, space: &SpaceId, paths: &[RelPath]) {
        paths.iter().for_each(|path| self.handle_folder(now, *space, Event::Purged { path: path.clone() }));
    }

    /// If the command reads a chunk for a peer, returns the file version of that chunk. A driver
    /// that delays such commands can then alternate between versions, so that a small edit does not
    /// wait for a large file.
    pub fn version_read(&self, space: &SpaceId, command: &FolderCommand) -> Option<OpId> {
        let FolderCommand::ReadChunk { peer, id } = command else { return None };
        self.node.spaces.get(space)?.links.get(peer)?.serving.get(id).copied()
    }
}

/// The versions without an operation that the folders of such a driver held when they opened. They
/// must be protected before they become old versions.
#[derive(Debug, Default)]
pub(crate) struct Unknown(BTreeMap<SpaceId, BTreeSet<OpId>>);

impl Unknown {
    pub(crate) fn note(&mut self, node: &Node, input: &Input<'_>) {
        if let Input::Folder { space, event: FolderEvent::Holds { paths } } = input
            && let Some(Space { replica, .. }) = node.spaces.get(space)
        {
            let versions = paths.iter().flat_map(|(_, versions)| versions);
            self.0.entry(*space).or_default().extend(versions.filter(|id| is_unknown(replica, id)));
        }
    }
}

fn is_unknown(replica: &Replica, id: &OpId) -> bool {
    !replica.knows(id) && !replica.is_known_version(id) && !shows_document(&[*id])
}
