//! Describes a space for `status`, `doctor`, `ls`, `conflicts` and `who`. Everything here only reads.

mod conditions;
mod findings;
mod listing;

pub(crate) use listing::Listing;

use cs_identity::Rights;
use cs_proto::api::{self, SpaceState};
use cs_proto::wire::Set;

use crate::backup::Keepers;
use crate::base::context::Context;
use crate::documents::Documents;
use crate::documents::projection::{Places, Projection};
use crate::files::merging::following::Following;
use crate::files::tree::Tree;
use crate::files::{self, Files, FolderState};
use crate::history::purging::Purging;
use crate::history::{copies, pruning};
use crate::replica::Replica;
use crate::replica::members::access_name;
use crate::replica::replication::Links;
use crate::replica::replication::link::Link;
use crate::replica::replication::summaries::for_link;
use crate::replica::signer::Signer;
use crate::space::holes::Holes;

/// Shown for a space in which this device has no rights, with advice.
const REVOKED: [&str; 2] = [
    "This device has no access any more: it was revoked.",
    "Ask a manager of the space for a new invitation.",
];

/// Shown for a space in which this device's grant is void, with advice.
const RECOVERED_TWICE: [&str; 2] = [
    "This device has no access any more: its recovery key was also used with another disk or keeper.",
    "Run `cosync recover` here again. The files stay.",
];
const LATE: [&str; 2] = [
    "This device has no access any more: its invitation had ended, since another device was revoked.",
    REVOKED[1],
];
const VOID: [&str; 2] = [
    "This device has no access any more: the device that invited it was revoked, or restored from a backup.",
    REVOKED[1],
];

/// Shown for a space in which this device's access has expired, with advice.
const ENDED: [&str; 2] = [
    "The access of this device has ended, at the time that its invitation set.",
    "The files stay here, and get no more changes. Ask for a new invitation to continue.",
];

/// Shown for a space whose records this device has lost, with advice.
const FORGOTTEN: [&str; 2] = [
    "This device has lost its records of the space. The files in the folder are safe.",
    "Another device of the space sends them as soon as it connects. If there is none, run `cosync leave` and `cosync \
     share` again.",
];

/// From this many changes on, the work on a folder is long enough to show its progress.
const MANY_CHANGES: usize = 1000;

/// The parts of a space that have something to tell its user.
pub(crate) struct Report<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) links: &'a Links,
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
    pub(crate) files: &'a Files,
    pub(crate) following: &'a Following,
    pub(crate) keepers: &'a Keepers,
    pub(crate) signer: &'a Signer,
    pub(crate) projection: &'a Projection,
    pub(crate) name: &'a str,
    pub(crate) paused: bool,
    pub(crate) places: Places<'a>,
    pub(crate) pruning: pruning::View<'a>,
    pub(crate) listing: Listing<'a>,
    pub(crate) copies: copies::View<'a>,
    pub(crate) lag: &'a copies::LagCache,
    pub(crate) purging: &'a Purging,
    pub(crate) holes: &'a Holes,
}

impl Report<'_> {
    /// Returns the space as `status` shows it. The node adds the problems.
    pub(crate) fn status(&self, cx: &Context) -> api::Space {
        let totals = self.tree.totals();
        let mine = self.copies.summary;
        let connected = || self.links.values().filter(|l| l.rights.contains(Rights::READ));
        let in_sync = connected().filter(|link| self.copies.is_in_sync(link, &mine));
        api::Space {
            id: self.replica.id.to_string(),
            name: self.name.to_owned(),
            folder: self.files.dir.as_ref().map(|d| d.display().to_string()),
            access: access_name(self.replica.members.rights_of(cx, &cx.me)).to_owned(),
            state: self.state_now(cx),
            files: totals.files,
            bytes: totals.bytes,
            documents: self.documents.list.count_of_users() as u64,
            conflicts: self.listing.count_conflicts(),
            held_deletions: self.files.deletions.count_held(self.tree) as u64,
            files_wanted: self.listing.files_wanted().saturating_sub(self.count_undecided().1),
            bytes_wanted: self.files.transfers.fetch.bytes(),
            bytes_received: self.files.transfers.bytes_received(),
            bytes_sent: self.files.uploads.bytes_sent(),
            operations: self.replica.operations.len() as u64,
            connected: connected().count() as u64,
            in_sync_with: in_sync.count() as u64,
            problems: Vec::new(),
            devices: self.copies.devices(cx),
            files_elsewhere: self.tree.absent().files,
            keeps: self.keepers.store().use_of_room().map(|(used, room)| api::Keeps::new(used, room)),
        }
    }

    fn count_undecided(&self) -> (usize, u64) {
        self.files.groups.count_undecided(files::View::new(self.tree, self.replica))
    }

    /// Counts the paths that are still to be written to the folder, and that no person holds up.
    fn count_unwritten(&self) -> usize {
        let (undecided, _) = self.count_undecided();
        let left_out = self.files.left_out(self.tree).paths;
        let held = self.files.deletions.count_held(self.tree);
        self.tree.count_unsettled().saturating_sub(held + undecided + left_out)
    }

    /// Whether changes are still to be written to the folder.
    fn is_unsettled(&self) -> bool {
        self.files.state != FolderState::None
            && (self.count_unwritten() > 0 || self.projection.is_busy(self.files))
    }

    /// Returns why this device has no access, with advice. `None` if it has access. A keeper needs
    /// only the right to relay.
    pub(crate) fn lost_access(&self, cx: &Context) -> Option<[&'static str; 2]> {
        let needed = if self.keepers.is_keeper() { Rights::RELAY } else { Rights::READ };
        let why = || match self.replica.members.graph.root() {
            None => FORGOTTEN,
            Some(_) if self.replica.members.ended_at(cx, &cx.me).is_some() => ENDED,
            Some(_) if self.replica.members.is_recovery_void(&cx.me) => RECOVERED_TWICE,
            Some(_) if self.replica.members.has_void_grant(&cx.me) => VOID,
            Some(_) if self.replica.members.is_latecomer(&cx.me) => LATE,
            Some(_) => REVOKED,
        };
        let has_access = self.replica.members.rights_of(cx, &cx.me).contains(needed);
        (!has_access && !cx.is_reader && !self.replica.removal_delay.is_recovered(cx)).then(why)
    }

    fn state_now(&self, cx: &Context) -> SpaceState {
        let more_to_come = |l: &Link| l.theirs.is_none_or(|theirs| theirs.scanning);
        let stores = &self.keepers.stores;
        let mut members = self.links.iter().filter(|(_, link)| link.rights.contains(Rights::RELAY));
        let catching_up = members.any(|(peer, l)| match cx.is_reader {
            _ if stores.states.get(peer).is_some_and(|store| !store.is_written) => false,
            false if l.is_store => {
                !l.is_complete(&for_link(self.copies.summary, l)) || self.keepers.is_sending()
            }
            true => !l.read.contains(&Set::Operations),
            false => l.is_owed() || l.differs_since.is_some() || more_to_come(l),
        });
        match &self.files.state {
            _ if self.paused => SpaceState::Paused,
            FolderState::Failed(_) => SpaceState::Stopped,
            _ if self.replica.eras.halts(&self.replica.members.graph) => SpaceState::Stopped,
            _ if self.lost_access(cx).is_some() || self.keepers.stop_notice().is_some() => {
                SpaceState::Stopped
            }
            _ if self.files.is_scanning() || stores.any(|store| store.is_opening) => SpaceState::Scanning,
            _ if self.files.found >= MANY_CHANGES => SpaceState::Scanning,
            _ if self.is_unsettled() || catching_up || !self.holes.documents().is_empty() => {
                SpaceState::Syncing
            }
            _ if self.signer.is_endorsing(cx) => SpaceState::Syncing,
            _ if self.links.members().next().is_none() && !self.keepers.disks.have_history() => {
                SpaceState::Alone
            }
            _ => SpaceState::UpToDate,
        }
    }
}
