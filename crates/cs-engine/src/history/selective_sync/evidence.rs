//! Decides whether a file may be freed, and whom to ask for proofs. Explains to the user why there
//! are too few.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, RelPath};
use cs_identity::{NodeId, OpId, Rights};
use cs_proto::wire::ABILITY_FREEING;

use crate::backup::KEEPERS;
use crate::base::context::Context;
use crate::files::Files;
use crate::files::reasons::{Intent, Wait};
use crate::files::tree::Tree;
use crate::history::copies;
use crate::history::selective_sync::Leases;
use crate::history::selective_sync::freeing::{Holder, NO_FOLDER};
use crate::replica::replication::link::Links;

/// The parts of a space that decide whether a file can be freed.
pub(crate) struct View<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) files: &'a Files,
    pub(crate) links: &'a Links,
    pub(crate) leases: &'a Leases,
    pub(crate) copies: copies::View<'a>,
    /// Whether files of documents are still being written or removed.
    pub(crate) is_projecting: bool,
}

impl View<'_> {
    /// Returns the version that the folder holds at a path if it can be freed, or the reason why it
    /// cannot. The anchor of a group goes only if all its members can follow.
    pub(super) fn freeable(
        &self,
        cx: &Context,
        path: &RelPath,
    ) -> Result<Option<(OpId, Content)>, &'static str> {
        let group = self.files.groups.whole(path).filter(|it| it.anchor == *path);
        let members = group.iter().flat_map(|it| &it.tops).flat_map(|top| self.tree.below(top));
        for (member, node) in members.filter(|(member, _)| *member != path) {
            let is_own = node.winner().is_some_and(|it| it.author == cx.me && it.content.size() > 0);
            if self.freeable_alone(member)?.is_some()
                && is_own
                && !self.copies.is_backed(cx, member, |_| true)
                && !self.copies.is_kept(cx, member)
            {
                return Err("no other device has the last change of its database or repository yet");
            }
        }
        self.freeable_alone(path)
    }

    fn freeable_alone(&self, path: &RelPath) -> Result<Option<(OpId, Content)>, &'static str> {
        let node = self.tree.node(path).filter(|node| !node.on_disk.is_empty() && !node.is_gone());
        let Some(node) = node else { return Ok(None) };
        match self.files.foresee(self.tree, Intent::Free, path) {
            None => Ok(node.winner().map(|winner| (winner.id, winner.content.clone()))),
            Some(Wait::Closed) => Err(NO_FOLDER),
            Some(Wait::Conflict) => Err("it has concurrent versions: `cosync conflicts` lists them"),
            Some(Wait::Version) => Err("a newer version of it is on its way here"),
            Some(_) => Err("it was changed here, and nobody else has the change yet"),
        }
    }

    /// Whether keepers have a file, or a connected older node that cannot prove it.
    pub(super) fn is_backed(&self, cx: &Context, path: &RelPath) -> bool {
        let is_old = |device: &NodeId| self.links.get(device).is_some_and(|link| !link.can(ABILITY_FREEING));
        self.copies.is_backed(cx, path, is_old)
    }

    /// Returns the connected devices that can prove what they have. Those that have everything come
    /// first.
    pub(super) fn provers(&self) -> Vec<NodeId> {
        let able = self.links.iter().filter(|(_, link)| link.can(ABILITY_FREEING));
        let mut able: Vec<_> = able.filter(|(_, link)| link.rights.contains(Rights::READ)).collect();
        able.sort_by_key(|(_, link)| !link.is_complete(&self.copies.summary));
        able.into_iter().map(|(device, _)| *device).collect()
    }

    /// Returns the explanation for a file that fewer than `copies` other devices have proved to
    /// have and promised to keep.
    pub(super) fn who_lacks(
        &self,
        cx: &Context,
        path: &RelPath,
        copies: usize,
        holders: &BTreeMap<NodeId, Holder>,
    ) -> String {
        let (mut counted, mut away, mut doubts) = (Vec::new(), Vec::new(), Vec::new());
        // Two devices may have the same name.
        let mut missed = BTreeSet::new();
        let (mut devices, reported) = (0, self.copies.devices_with(cx, path));
        for device in self.copies.neighbours.devices_in_sight(self.copies.replica, self.links) {
            devices += 1;
            let name = cx.called(&device);
            match (holders.get(&device), self.links.get(&device)) {
                (_, None) if reported.contains(&device) => away.push(name),
                (_, None) => {
                    missed.insert(name);
                }
                (Some(Holder::Busy), _) => doubts.push(format!("{name} frees it at the same moment")),
                (Some(Holder::Silent), _) => doubts.push(format!("{name} did not answer in time")),
                (Some(Holder::Absent), _) => {}
                (Some(_), _) => counted.push(name),
                (None, Some(link)) if !link.can(ABILITY_FREEING) => doubts
                    .push(format!("{name} runs an older version of cosync, which cannot prove what it has")),
                // Too few devices could be asked, so none was asked.
                (None, Some(link)) if link.rights.contains(Rights::READ) => counted.push(name),
                _ => {}
            }
        }
        let why_not_kept = match holders.get(&*KEEPERS) {
            _ if self.copies.replica.members.all_keepers().is_empty() => None,
            Some(Holder::Absent) => Some("keepers could not send all of it back: run `cosync safe --verify`"),
            Some(Holder::Silent) => Some("keepers did not send it back in time"),
            _ => self.copies.why_not_kept(cx, path).or_else(|| {
                counted.push("the keepers".to_owned());
                None
            }),
        };
        doubts.extend(missed.into_iter().map(|name| format!("{name} is away")));
        let has = |names: &[String]| if names.len() == 1 { "has it" } else { "have it" };
        let only = if doubts.is_empty() && counted.is_empty() { "only " } else { "" };
        if !away.is_empty() {
            let are = if away.len() == 1 { "it is" } else { "they are" };
            doubts.insert(0, format!("{only}{} {}, and {are} away", away.join(" and "), has(&away)));
        }
        if !counted.is_empty() {
            let who = counted.join(" and ");
            doubts.insert(0, format!("only {who} may have it, and {copies} copies are wanted"));
        }
        if devices < self.copies.replica.members.other_devices().count() {
            doubts.push("cosync now asks the other devices for it, so try again in 10 s".to_owned());
        }

        if doubts.is_empty() {
            let why =
                if devices == 0 { "no other device is in this space" } else { "no other device has it" };
            doubts.push(why.to_owned());
        }
        doubts.extend(why_not_kept.map(str::to_owned));
        doubts.join("; ")
    }
}
