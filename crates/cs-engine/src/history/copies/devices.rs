//! Reports what the other devices have. That comes from their last summaries, so it is also known
//! for devices that are away. In a large space, the census tells of those that are not connected.

use std::collections::BTreeMap;

use cs_identity::{NodeId, Rights};
use cs_proto::wire::Holding;
use cs_proto::{api, build};

use crate::base::context::Context;
use crate::base::text::counted;
use crate::files::FolderState;
use crate::history::copies::View;
use crate::history::copies::items::Item;
use crate::replica::logs::FORKED;
use crate::replica::members::access_name;
use crate::replica::replication::Summary;
use crate::replica::replication::link::Link;
use crate::replica::replication::summaries::{
    FOLDER_FAILED, FULL_DISK, HOLDS_DELETIONS, NO_FOLDER, ONLY_A_PART, SKIPS_PATHS, trouble,
};

impl View<'_> {
    /// Returns what each other device has, according to its last summary. Devices that lack
    /// something come first.
    pub(crate) fn devices(&self, cx: &Context) -> Vec<api::DeviceHolding> {
        let readers = self.replica.members.other_devices();
        let mut devices: Vec<api::DeviceHolding> = readers.map(|node| self.device(cx, &node)).collect();
        devices.sort_by_key(|device| device.complete);
        devices
    }

    /// Returns the devices that lack something.
    pub(crate) fn incomplete(&self, cx: &Context) -> Vec<NodeId> {
        self.replica.members.other_devices().filter(|node| !self.device(cx, node).complete).collect()
    }

    pub(crate) fn device(&self, cx: &Context, node: &NodeId) -> api::DeviceHolding {
        let mine = self.summary;
        let link = self.links.get(node);
        let seen = self.seen.of(node).map(|seen| (seen.summary(), seen.unix_ms));
        let told = self.roster.state_of(cx, node).filter(|_| link.is_none());
        // A date in the future is from a clock that was wrong.
        let last =
            seen.into_iter().chain(told).max_by_key(|(_, unix_ms)| (*unix_ms <= cx.unix_ms(), *unix_ms));
        let theirs = last.map(|(summary, _)| summary);
        let said = theirs.and_then(|theirs| theirs.holding);
        // Older nodes only report how many files they wait for. That number fits our total only if
        // both know the same files.
        let guess = theirs.filter(|theirs| theirs.is_in_sync_with(&mine)).map(|theirs| {
            let known = self.tree.totals().files;
            Holding { files: known.saturating_sub(theirs.pending), known, trouble: 0 }
        });
        let lacks_keys = self.lacks_keys(cx, node);
        let disproved = self.checks.disproved_of(self.tree, *node).count() as u64;
        let said = said.or(guess).map(|it| Holding { files: it.files.saturating_sub(disproved), ..it });
        // A device counts only the files that it lists and can read.
        let holding = said.map(|holding| {
            match lacks_keys || matches!(holding.trouble, ONLY_A_PART | HOLDS_DELETIONS) {
                true => Holding { known: holding.known.max(self.tree.totals().files), ..holding },
                false => holding,
            }
        });
        let complete = !lacks_keys && theirs.is_some_and(|theirs| self.reports_everything(node, theirs));
        build!(api::DeviceHolding {
            node: node.to_string(),
            name: None,
            connected: link.is_some(),
            through_others: link.is_none() && self.roster.is_running(node),
            complete,
            behind_unix_ms: self.seen.behind_since(node).filter(|_| !complete),
            files: holding.map(|holding| holding.files),
            known: holding.map(|holding| holding.known),
            trouble: holding
                .and_then(|holding| trouble(holding.trouble))
                .or(lacks_keys.then_some("cannot read older content"))
                .or((disproved > 0).then_some("failed `cosync safe --verify`"))
                .map(str::to_owned),
            needs_help: holding.is_some_and(|holding| matches!(holding.trouble, FULL_DISK | FOLDER_FAILED)),
            holds_deletions: holding.is_some_and(|holding| holding.trouble == HOLDS_DELETIONS),
            seen_unix_ms: if link.is_some() { Some(cx.unix_ms()) } else { last.map(|(_, unix_ms)| unix_ms) },
        })
    }

    /// Returns the distant devices of which the census says that they run and have everything, unless a
    /// connected device has. Only their own word counts, so they must be dialled.
    pub(crate) fn witnesses(&self, cx: &Context) -> Vec<NodeId> {
        let is_witness = |device: &NodeId| {
            self.roster.is_running(device)
                && !self.links.contains_key(device)
                && self.roster.state_of(cx, device).is_some_and(|(it, _)| self.reports_everything(device, it))
        };
        let has_one = self.links.keys().any(|peer| self.has_everything(cx, peer));
        self.neighbours
            .devices
            .iter()
            .copied()
            .filter(|it| !has_one && *it != cx.me && is_witness(it))
            .collect()
    }

    /// Names a device that is dialled to confirm its copies.
    pub(super) fn witness_notice(&self, cx: &Context) -> Option<String> {
        let name = cx.called(self.witnesses(cx).first()?);
        Some(format!("Others say that {name} has everything. It is being asked: try again in a few seconds."))
    }

    /// Whether a device had everything when it was last connected.
    pub(crate) fn has_everything(&self, cx: &Context, device: &NodeId) -> bool {
        self.seen.of(device).is_some_and(|seen| self.reports_everything(device, seen.summary()))
            && !self.lacks_keys(cx, device)
    }

    fn reports_everything(&self, device: &NodeId, theirs: Summary) -> bool {
        self.has_shared_all()
            && self.checks.disproved_of(self.tree, *device).next().is_none()
            && theirs.is_complete(&self.summary)
    }

    /// Whether a reader cannot open the newest version of some file or document.
    fn lacks_keys(&self, cx: &Context, device: &NodeId) -> bool {
        let is_reader = self.replica.members.rights_of(cx, device).contains(Rights::READ);
        is_reader
            && !self.replica.members.gets_present(device)
            && self.replica.missing_epochs(&[*device]).get(device).is_some_and(|missing| {
                let is_closed =
                    |item: Item| item.version.is_some() && !item.opens_without(cx, self.replica, missing);
                // A device that lists as many files as this one can read them. That saves looking them up.
                match self.seen.of(device).and_then(|seen| seen.summary().holding) {
                    Some(holding) if holding.known == self.tree.totals().files => {
                        self.document_items().any(is_closed)
                    }
                    _ => self.items(None).any(is_closed),
                }
            })
    }

    /// Whether a connected device has nothing more to get from this one.
    pub(crate) fn is_in_sync(&self, link: &Link, mine: &Summary) -> bool {
        self.has_shared_all() && link.is_complete(mine)
    }

    /// Whether no edit of this device waits to be read or signed.
    fn has_shared_all(&self) -> bool {
        self.replica.drafts.len() == 0 && self.files.put_off.is_empty()
    }

    /// Returns the members for `who`, also those whose access has just ended. The node adds names
    /// and trust.
    pub(crate) fn members(&self, cx: &Context) -> Vec<api::Member> {
        let mine = self.summary;
        let forked = self.replica.forked(cx);
        let member = |(node, rights): (NodeId, Rights)| {
            let link = self.links.get(&node);
            api::Member {
                node: node.to_string(),
                access: access_name(rights).to_owned(),
                me: node == cx.me,
                connected: link.is_some() || node == cx.me,
                in_sync: node == cx.me || link.is_some_and(|link| self.is_in_sync(link, &mine)),
                name: None,
                called: None,
                person: None,
                trusted: false,
                why: String::new(),
                warning: forked.contains(&node).then(|| FORKED.to_owned()),
                has: (node != cx.me).then(|| self.device(cx, &node)),
            }
        };
        let members: BTreeMap<NodeId, Rights> = self.replica.members.members_without_spare_keys().collect();
        let is_over = |who: &NodeId| !members.contains_key(who);
        let ended =
            self.replica.members.ended_lately(cx).into_iter().filter(is_over).map(|who| (who, Rights::NONE));
        members.iter().map(|(who, rights)| (*who, *rights)).chain(ended).map(member).collect()
    }

    /// Reports files that this device does not keep, if the other members cannot have all of them.
    /// Devices report only how many files they have, so the result is a lower bound.
    pub(crate) fn nowhere_notice(&self) -> Option<String> {
        let (absent, mine) = (self.tree.absent().files, self.summary);
        if absent == 0
            || !self.replica.members.all_keepers().is_empty()
            || self.files.state != FolderState::Ready
        {
            return None;
        }
        let held = |device: NodeId| {
            let theirs = self
                .seen
                .of(&device)
                .filter(|_| !self.neighbours.is_out_of_sight(self.links, &device))?
                .summary();
            let is_sure =
                |it: &Holding| matches!(it.trouble, 0 | NO_FOLDER | SKIPS_PATHS) && !theirs.scanning;
            Some(theirs.holding.filter(|it| is_sure(it) && theirs.is_in_sync_with(&mine))?.files)
        };
        let held: u64 = self.replica.members.other_devices().map(held).sum::<Option<u64>>()?;
        let lost = counted(absent.checked_sub(held).filter(|lost| *lost > 0)?, "file is", "files are");
        Some(format!(
            "At least {lost} on no device that is left. `cosync ls` marks what is not here. \
             A device that had it can join again with its folder."
        ))
    }
}
