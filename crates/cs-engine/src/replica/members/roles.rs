//! What each member is: a device, a keeper, a recovery key, or a spare key of a device.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{Action, Statement};
use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_keeper::stand_in::Area;

use crate::base::context::Context;
use crate::replica::members::Members;
use crate::replica::replication::Links;

/// The kind of extension statement by which a member announces that it has left the space.
pub(crate) const LEFT: u8 = 131;

/// The kind of extension statement that marks a member as a recovery key. The body is the member's
/// ID.
pub(crate) const RECOVERY_KEY: u8 = 130;

/// The kind of extension statement with the whole text of a recovery key, which only its secret decrypts.
pub(crate) const KEY_LABEL: u8 = 142;

/// The kind of extension statement that names the device of a spare key. Its body is the ID of the
/// key, then that of the device.
pub(crate) const SPARE_KEY: u8 = 132;

/// The kind of extension statement about a disk or a bucket. Its body is the seed of that store, and then
/// its terms in boxes.
pub(crate) const STORE: u8 = 150;

impl Members {
    /// Returns the other members that hold content. Keepers and recovery keys do not.
    pub(crate) fn other_devices(&self) -> impl Iterator<Item = NodeId> {
        let (me, keys, gone) = (self.me, self.recovery_keys(), self.departed());
        let is_device = move |node: &NodeId| *node != me && !keys.contains(node) && !gone.contains(node);
        self.readers().into_iter().filter(is_device).filter(|node| !self.ending.has_ended(node))
    }

    /// Returns all members that store the space.
    pub(crate) fn all_keepers(&self) -> Vec<NodeId> {
        self.lists().keepers.clone()
    }

    /// Whether an ID is that of a disk or a bucket, which may be revoked.
    pub(crate) fn is_store(&self, member: &NodeId) -> bool {
        self.lists().stores.contains(member)
    }

    pub(crate) fn has_stores(&self) -> bool {
        self.lists().keepers.iter().any(|keeper| self.is_store(keeper))
    }

    /// The author does not matter, since no seed gives the ID of a machine.
    pub(super) fn read_stores(&self) -> BTreeSet<NodeId> {
        let seeds = self.graph.statements().filter_map(|statement| match &statement.action {
            Action::Extension { kind: STORE, body } => body.first_chunk().copied(),
            _ => None,
        });
        BTreeSet::from_iter(seeds)
            .into_iter()
            .map(|seed| Area::new(self.graph.space(), seed).keeper())
            .collect()
    }

    /// Returns the members that managers or former roots name as recovery keys.
    pub(crate) fn recovery_keys(&self) -> Vec<NodeId> {
        let was_root = |who: &NodeId| self.graph.eras().any(|first| first.author == *who);
        let by_managers = self
            .marked_keys()
            .filter(|(by, _)| was_root(by) || self.managing_grant_of(by).is_ok() || self.is_marked(by));
        by_managers.map(|(_, key)| key).collect()
    }

    /// Returns the recovery keys that can admit a device, the oldest first. Reserves are not listed.
    pub(crate) fn valid_recovery_keys(&self) -> Vec<NodeId> {
        let signers = self.marked_keys().filter(|(_, key)| self.managing_grant_of(key).is_ok());
        let mut keys =
            Vec::from_iter(signers.map(|(_, key)| self.paper_of(key)).filter(|it| self.is_member(it)));
        let mut seen = BTreeSet::new();
        keys.retain(|key| seen.insert(*key));
        keys
    }

    /// Returns the recovery key of which a member is a reserve, or else that member.
    pub(crate) fn paper_of(&self, member: NodeId) -> NodeId {
        // A reserve is marked after its key, so one pass from the end follows the whole chain.
        let marks = Vec::from_iter(self.marked_keys());
        let is_of_key = |by: &NodeId| {
            self.graph.eras().all(|first| first.author != *by) && marks.iter().any(|(_, key)| key == by)
        };
        let up = |own: NodeId, (by, key): &(NodeId, NodeId)| {
            if *key == own && is_of_key(by) && self.granters_of(key).contains(by) { *by } else { own }
        };
        marks.iter().rev().fold(member, up)
    }

    /// Whether a device has lost its grant, since the recovery key that signed it has forked.
    pub(crate) fn is_recovery_void(&self, device: &NodeId) -> bool {
        let grants =
            self.graph.statements().filter(|it| it.action.as_grant().is_some_and(|it| it.holder == *device));
        let mut signers = grants.map(|grant| grant.author);
        self.has_void_grant(device)
            && signers.any(|by| self.is_marked(&by) && self.has_forked_statements(&by))
    }

    /// Whether a manager, present or former, has marked a manager as a recovery key.
    fn is_marked(&self, member: &NodeId) -> bool {
        self.depth_of(member).is_some()
            && self.marked_keys().any(|(by, key)| key == *member && self.ever_had(&by, Rights::MANAGE))
    }

    /// Returns the author of each statement that marks a recovery key, and that key.
    pub(crate) fn marked_keys(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.lists().marked_keys.iter().copied()
    }

    pub(super) fn read_marks(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.graph.statements().filter_map(|statement| {
            let Action::Extension { kind: RECOVERY_KEY, body } = &statement.action else { return None };
            Some((statement.author, NodeId::from_bytes(body.as_slice().try_into().ok()?).ok()?))
        })
    }

    /// Returns the authors of a member's grants.
    pub(crate) fn granters_of(&self, member: &NodeId) -> Vec<NodeId> {
        let grants = self.graph.grants_of(member).into_iter();
        grants.filter_map(|(grant, _)| Some(self.graph.get(&grant)?.author)).collect()
    }

    /// Returns the readers and keepers whose access comes from a device, also through members that it admitted.
    /// This device is left out, and so are those that it admitted.
    pub(crate) fn admitted_by(&self, cx: &Context, device: NodeId) -> BTreeSet<NodeId> {
        let mut found = BTreeSet::from([device]);
        for statement in self.graph.statements().filter(|it| it.author != self.me) {
            if let Some(grant) = statement.action.as_grant().filter(|_| found.contains(&statement.author)) {
                found.insert(grant.holder);
            }
        }
        let is_listed = |who: &NodeId| {
            ![device, self.me].contains(who)
                && self.graph.root() != Some(*who)
                && self.rights_of(cx, who).contains(Rights::RELAY)
                && !self.is_spare_key(who)
                && self.paper_of(*who) == *who
                && self.granters_of(who).iter().any(|by| *by != self.me && found.contains(by))
        };
        found.iter().copied().filter(is_listed).collect()
    }

    /// Returns the members that have left, unless they were admitted again since.
    pub(crate) fn departed(&self) -> &[NodeId] {
        &self.lists().departed
    }

    pub(super) fn read_departed(&self) -> Vec<NodeId> {
        let said =
            self.graph.statements().filter(|one| matches!(one.action, Action::Extension { kind: LEFT, .. }));
        // The clocks of two devices may differ, so dates are compared only if the two statements
        // are concurrent.
        let knows = |one: &OpId, other: &OpId| self.graph.knows(one, other);
        let is_newer = |grant: &OpId, farewell: &Signed<Statement>| {
            let dated_later = || self.graph.get(grant).is_some_and(|grant| grant.unix_ms > farewell.unix_ms);
            knows(grant, &farewell.id()) || !knows(&farewell.id(), grant) && dated_later()
        };
        let is_still_away = |farewell: &&Signed<Statement>| {
            let grants = self.graph.grants_of(&farewell.author);
            !grants.iter().any(|(grant, _)| is_newer(grant, farewell))
        };
        said.filter(is_still_away).map(|one| one.author).collect()
    }

    /// Returns the last grant of each device that a manager has shut out: it has neither left, nor has its time ended.
    pub(crate) fn shut_out(&self, cx: &Context) -> BTreeSet<OpId> {
        let mut last = BTreeMap::new();
        for statement in self.graph.statements() {
            if let Some(grant) = statement.action.as_grant().filter(|it| it.rights.contains(Rights::READ)) {
                last.insert(grant.holder, statement.id());
            } else if matches!(statement.action, Action::Extension { kind: LEFT, .. })
                && last
                    .get(&statement.author)
                    .is_some_and(|grant| !self.is_cut_unaware_of(grant, &statement.id()))
            {
                last.remove(&statement.author);
            }
        }
        self.graph.eras().for_each(|first| _ = last.entry(first.author).or_insert(first.id()));
        self.marked_keys().for_each(|(_, key)| _ = last.remove(&key));
        last.retain(|who, _| {
            !self.is_member(who) && !self.is_spare_key(who) && self.ended_at(cx, who).is_none()
        });
        last.into_values().collect()
    }

    /// Whether a manager has revoked a grant without knowing a farewell. Leaving does not make up for that.
    fn is_cut_unaware_of(&self, grant: &OpId, farewell: &OpId) -> bool {
        let is_cut =
            |one: &&Signed<Statement>| matches!(&one.action, Action::Cut { grant: cut, .. } if cut == grant);
        let mut cuts = self.graph.statements().filter(is_cut);
        cuts.any(|cut| !self.graph.knows(&cut.id(), farewell))
    }

    /// Whether a member has left the space, and its old rights are still to be revoked.
    pub(crate) fn is_departing(&self, who: &NodeId) -> bool {
        self.graph.root() != Some(*who) && self.is_member(who) && self.departed().contains(who)
    }

    /// Whether the root has left the space. Only a succession ends its rights.
    pub(crate) fn has_root_left(&self) -> bool {
        let last = self.graph.statements_of_era().filter(|it| Some(it.author) == self.graph.root()).last();
        last.is_some_and(|last| {
            matches!(last.action, Action::Extension { kind: LEFT, .. })
                && self.departed().contains(&last.author)
        })
    }

    /// Returns the device that owns a signing key, which may be a spare key.
    pub(crate) fn device_of(&self, author: &NodeId) -> NodeId {
        self.spare_keys.get(author).copied().unwrap_or(*author)
    }

    pub(crate) fn is_spare_key(&self, member: &NodeId) -> bool {
        self.spare_keys.contains_key(member)
    }

    pub(crate) fn spare_keys_of(&self, device: &NodeId) -> Vec<NodeId> {
        let owned = self.spare_keys.iter().filter(|(_, owner)| *owner == device);
        owned.map(|(key, _)| *key).collect()
    }

    /// Whether `author` is one of this device's own keys.
    pub(crate) fn is_own(&self, author: &NodeId) -> bool {
        *author == self.me || self.own_keys.contains(author)
    }

    /// Returns all members and their rights, without spare keys, and without members whose access
    /// has ended.
    pub(crate) fn members_without_spare_keys(&self) -> impl Iterator<Item = (NodeId, Rights)> {
        let members = self.all().iter().copied();
        members.filter(|(who, _)| !self.is_spare_key(who) && !self.ending.has_ended(who))
    }

    /// Whether this device is the only member.
    pub(crate) fn is_alone(&self, cx: &Context) -> bool {
        self.members_without_spare_keys().all(|(who, _)| who == cx.me)
    }

    /// Notes a spare key whose secret this device has.
    pub(crate) fn add_own_key(&mut self, key: NodeId) {
        self.own_keys.insert(key);
    }

    /// Reads from the control graph which device each spare key belongs to. Only managers and their
    /// issuers can declare a spare key. They cannot declare a key that may do more than write to be
    /// one, since that would hide it from all others.
    pub(crate) fn review_spare_keys(&mut self) {
        let mut devices = BTreeMap::new();
        for statement in self.graph.statements() {
            let Action::Extension { kind: SPARE_KEY, body } = &statement.action else { continue };
            let [key, device] = body.as_chunks::<32>().0 else { continue };
            let (Ok(key), Ok(device)) = (NodeId::from_bytes(key), NodeId::from_bytes(device)) else {
                continue;
            };
            let by = devices.get(&statement.author).unwrap_or(&statement.author);
            let only_writes =
                [Rights::RELAY, Rights::READ, Rights::MANAGE].iter().all(|it| !self.ever_had(&key, *it));
            if self.ever_had(by, Rights::MANAGE) && only_writes {
                devices.insert(key, device);
            }
        }
        self.spare_keys = devices;
    }

    /// Returns the recovery keys that a member has made, with their reserves. They are revoked with it, so that its
    /// owner cannot come back with one. The key that admitted this device is left out.
    pub(crate) fn recovery_keys_of(&self, maker: &NodeId) -> Vec<NodeId> {
        let own = Vec::from_iter(self.granters_of(&self.me).into_iter().map(|key| self.paper_of(key)));
        let is_its = |key: &NodeId| {
            let paper = self.paper_of(*key);
            paper == *maker || !own.contains(&paper) && self.granters_of(&paper).contains(maker)
        };
        let keys = BTreeSet::from_iter(
            self.marked_keys().map(|(_, key)| key).filter(|key| self.depth_of(key).is_some()),
        );
        keys.into_iter().filter(|key| ![self.me, *maker].contains(key) && is_its(key)).collect()
    }

    /// Returns the members that have left, or whose access has ended, and whose rights this device
    /// must revoke. Of the connected managers, the one with the lowest ID does that. Each of them revokes
    /// latecomers, since that one may be older, or a latecomer itself.
    pub(crate) fn to_see_off(&self, cx: &Context, links: &Links) -> Vec<NodeId> {
        let mut managers = links.keys().filter(|peer| self.managing_grant_of(peer).is_ok());
        let is_first = managers.all(|other| cx.me < *other);
        if self.may_invite(cx).is_err() {
            return Vec::new();
        }
        let may_be_revoked = |who: &NodeId| *who != cx.me && self.graph.root() != Some(*who);
        // An older node revokes a recovery key without its reserves.
        let reserves =
            self.marked_keys().map(|(_, key)| key).filter(|key| !self.is_member(&self.paper_of(*key)));
        let over = self.departed().iter().copied().chain(self.ended_members(cx)).chain(reserves);
        let over = over.filter(|_| is_first).chain(self.lists().latecomers.keys().copied());
        let over: BTreeSet<NodeId> = over.filter(may_be_revoked).filter(|who| self.is_member(who)).collect();
        over.into_iter().collect()
    }
}
