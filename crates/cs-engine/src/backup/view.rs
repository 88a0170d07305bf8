//! What the work with keepers reads of a space.

use std::collections::BTreeSet;

use cs_folder::RelPath;
use cs_identity::{NodeId, Rights, SpaceId};
use cs_keeper::Roster;
use cs_proto::wire::{ABILITY_KEEPING, Frame, Keeping, Message, Storing};
use cs_store::segment::parse_name;
use cs_transport::wire::Lane;

use crate::backup::reservations;
use crate::base::context::Context;
use crate::files::tree::{Head, Tree};
use crate::replica::Replica;
use crate::replica::replication::seen::Seen;
use crate::replica::replication::{Links, Summary};

/// Returns after how many milliseconds an absent keeper counts as lost.
pub(crate) fn patience_ms(usual_absence_ms: u64) -> u64 {
    const HOUR_MS: u64 = 60 * 60 * 1000;
    usual_absence_ms.saturating_mul(2).clamp(HOUR_MS, 7 * 24 * HOUR_MS)
}

pub(crate) struct View<'a> {
    pub(crate) id: SpaceId,
    pub(crate) replica: &'a Replica,
    pub(crate) links: &'a Links,
    pub(crate) tree: &'a Tree,
    pub(crate) seen: &'a Seen,
    /// The devices that this one does not dial, since the space is large.
    pub(crate) distant: &'a BTreeSet<NodeId>,
    pub(crate) summary: Summary,
    /// Returns the earlier versions of a file that the retention keeps.
    pub(crate) old_versions: &'a dyn Fn(&Context, &RelPath) -> Vec<OldVersion>,
    /// Whether the folder is ready, and the space is not paused.
    pub(crate) may_upload: bool,
    /// Whether this device waits for confirmations before it leaves the space.
    pub(crate) is_leaving: bool,
}

/// A version that is kept, although it is not among the newest of its file.
pub(crate) struct OldVersion {
    pub(crate) head: Head,
    /// When it was replaced, in Unix milliseconds. `None` if it waits for a decision or for its time.
    pub(crate) replaced_ms: Option<u64>,
    /// Whether it must stay for longer than keepers keep what is unused.
    pub(crate) is_in_use: bool,
}

impl View<'_> {
    pub(super) fn send(&self, cx: &mut Context, peer: NodeId, what: Keeping) {
        self.links.send(cx, peer, lane_of(&what), &Message::Keeping { space: self.id.into(), what });
    }

    pub(super) fn send_storing(&self, cx: &mut Context, peer: NodeId, what: Storing) {
        self.links.send_frame(cx, peer, &Frame::Storing { space: self.id.into(), what });
    }

    /// Whether this device knows every version that is in use. It needs every operation that its
    /// keepers have, and must be able to read all of them.
    pub(super) fn knows_everything(&self, roster: &Roster) -> bool {
        roster.connected(self.links).iter().all(|keeper| self.links[keeper].is_in_sync(&self.summary))
            && self.replica.has_opened_all()
    }

    pub(super) fn has_bucket(&self) -> bool {
        self.replica.members.has_stores() && self.links.values().any(|link| link.is_bucket)
    }

    pub(super) fn has_all_keepers(&self, roster: &Roster) -> bool {
        roster.connected(self.links).len() >= self.replica.members.all_keepers().len()
    }

    /// Whether a connected device can send all files from its folder, so that this one need not read
    /// them from the keepers.
    pub(super) fn has_full_writer(&self) -> bool {
        self.links.values().any(|link| {
            link.rights.contains(Rights::WRITE)
                && reservations::is_able(link)
                && link.theirs.is_some_and(|it| it.is_complete(&self.summary) && it.lacking() == 0)
        })
    }
}

impl cs_keeper::Members for View<'_> {
    fn links(&self) -> &dyn cs_keeper::Links {
        self.links
    }

    fn was_ever_writer(&self, member: &NodeId) -> bool {
        self.replica.members.ever_had(member, Rights::WRITE)
    }

    fn manages(&self, member: &NodeId) -> bool {
        self.replica.members.depth_of(member).is_some()
    }

    fn briefly_away(&self, unix_ms: u64) -> Vec<NodeId> {
        let members = &self.replica.members;
        let is_away = |id: &NodeId| *id != members.me && !self.links.contains_key(id);
        let is_expected = |id: &NodeId| {
            self.seen.of(id).is_some_and(|seen| {
                unix_ms.saturating_sub(seen.unix_ms) < patience_ms(seen.usual_absence_ms())
            })
        };
        members.all_keepers().into_iter().filter(is_away).filter(is_expected).collect()
    }
}

impl cs_keeper::Links for Links {
    fn rights_of(&self, peer: &NodeId) -> Rights {
        self.get(peer).map_or(Rights::NONE, |link| link.rights)
    }

    fn listeners(&self) -> Vec<NodeId> {
        let ready = self.iter().filter(|(_, link)| link.can(ABILITY_KEEPING) && link.theirs.is_some());
        ready.map(|(peer, _)| *peer).collect()
    }
}

/// Shards, and everything that is read, go in the bulk lane. So they do not delay questions. An
/// offer goes in the lane of the answers, so that it arrives before those that follow it.
fn lane_of(what: &Keeping) -> Lane {
    match what {
        Keeping::Part { is_busy: None, .. } => Lane::Bulk,
        Keeping::Store { object, .. } if matches!(parse_name(&object.0), Some((_, Some(_)))) => Lane::Bulk,
        _ => Lane::Normal,
    }
}
