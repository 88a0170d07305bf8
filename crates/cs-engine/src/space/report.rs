//! Answers the local API about a space: `status`, `ls`, `conflicts` and `who`.
//!
//! Everything here only reads. The state of other devices comes from their last summaries
//! ([`Seen`](super::seen::Seen)), so it is also known for devices that are away.

use std::collections::BTreeMap;

use cs_identity::{NodeId, Rights};

use crate::commands::counted;
use crate::context::Context;
use crate::files::tree::{Head, Node};
use crate::joining::recovery_keys;
use crate::members::access_name;
use crate::replication::Summary;
use crate::replication::link::Link;
use crate::restored;
use crate::selective_sync::Parts;
use crate::space::{FolderState, Space};
use cs_folder::{Content, RelPath, is_within};
use cs_proto::api::{self, SpaceState};
use cs_proto::build;
use cs_proto::wire::Holding;

/// Shown for a device whose log forked.
pub(crate) const FORKED: &str =
    "Its key signed two histories: it was copied or stolen, or a backup was put back.";

/// Shown for a change that this device had no right to make.
pub(crate) const REFUSED: &str = "this device may only read here, so your change stays on it until the next version comes; \
                       `cosync revert` drops it";

/// Shown for a space in which this device has no rights, with advice.
const REVOKED: [&str; 2] = [
    "This device has no access any more: it was revoked.",
    "Ask a manager of the space for a new invitation.",
];

/// Shown for a space in which this device's grant is void, with advice.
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

/// Shown after another version replaced a change that this device had no right to make.
pub(crate) const REPLACED: &str = "another device changed it, so your change, which this device had no right to share, was moved \
                        to the old versions: `.cosync/kept/list` of the folder names it; `cosync revert` ends this notice";

/// Codes for the reason why a device lacks content. Other devices get them in summaries.
pub(crate) const FULL_DISK: u8 = 1;
pub(crate) const FOLDER_FAILED: u8 = 2;
const NO_FOLDER: u8 = 3;
const ONLY_A_PART: u8 = 4;
const SKIPS_PATHS: u8 = 5;

fn trouble(code: u8) -> Option<&'static str> {
    match code {
        0 => None,
        FULL_DISK => Some("disk full"),
        FOLDER_FAILED => Some("its folder cannot be used"),
        NO_FOLDER => Some("keeps no folder"),
        ONLY_A_PART | SKIPS_PATHS => Some("keeps only a part"),
        _ => Some("in trouble: `cosync doctor` there says more"),
    }
}

/// The most files that one line names.
const NAMED: usize = 5;

impl Space {
    /// Returns the space as `status` shows it.
    pub(crate) fn status(&self, cx: &Context) -> api::Space {
        let totals = self.tree.totals();
        let mine = self.summary();
        let connected = || self.links.values().filter(|l| l.rights.contains(Rights::READ));
        let in_sync = connected().filter(|link| self.is_in_sync(link, &mine));
        api::Space {
            id: self.id.to_string(),
            name: self.name.clone(),
            folder: self.files.dir.as_ref().map(|d| d.display().to_string()),
            access: access_name(self.replica.members.rights_of(cx, &cx.me)).to_owned(),
            state: self.state_now(cx),
            files: totals.files,
            bytes: totals.bytes,
            documents: self.documents.list.count_of_users() as u64,
            conflicts: self.count_conflicts(),
            held_deletions: self.files.deletions.held(&self.tree).count() as u64,
            files_wanted: self.files_wanted(),
            bytes_wanted: self.files.transfers.fetch.bytes(),
            bytes_received: self.files.transfers.bytes_received(),
            bytes_sent: self.files.uploads.bytes_sent(),
            operations: self.replica.operations.len() as u64,
            connected: connected().count() as u64,
            in_sync_with: in_sync.count() as u64,
            problems: self.problems(cx),
            devices: self.devices(cx),
            files_elsewhere: self.tree.absent().files,
            keeps: self.keepers.store().use_of_room().map(|(used, room)| api::Keeps::new(used, room)),
        }
    }

    /// Returns how many files are known here whose content has not arrived yet.
    pub(crate) fn files_wanted(&self) -> u64 {
        if self.files.state == FolderState::None {
            return 0;
        }
        self.tree.lacking().files - self.tree.absent().files
    }

    /// Whether changes are still to be written to the folder.
    fn is_unsettled(&self) -> bool {
        let is_changing = || {
            self.tree.count_unsettled() > self.files.deletions.held(&self.tree).count()
                || self.projection.is_busy(&self.files)
        };
        self.files.state != FolderState::None && is_changing()
    }

    /// Returns what this device reports to others about its folder.
    pub(crate) fn holding(&self) -> Holding {
        let (known, lacking) = (self.tree.totals().files, self.files.lacking(&self.tree));
        let is_full = || self.files.paths.is_disk_full();
        let trouble = match self.files.state {
            FolderState::None => NO_FOLDER,
            FolderState::Failed(_) => FOLDER_FAILED,
            _ if lacking > 0 && is_full() => FULL_DISK,
            _ if !self.replica.scope.wanted.is_whole() => ONLY_A_PART,
            _ if *self.tree.parts() != Parts::default() => SKIPS_PATHS,
            _ => 0,
        };
        Holding { files: known - lacking, known, trouble }
    }

    /// Returns what each other device has, according to its last summary. Devices that lack
    /// something come first.
    pub(crate) fn devices(&self, cx: &Context) -> Vec<api::DeviceHolding> {
        let readers = self.neighbours.devices_in_sight(&self.replica, &self.links);
        let mut devices: Vec<api::DeviceHolding> = readers.map(|node| self.device(cx, &node)).collect();
        devices.sort_by_key(|device| device.complete);
        devices
    }

    pub(crate) fn device(&self, cx: &Context, node: &NodeId) -> api::DeviceHolding {
        let mine = self.summary();
        let link = self.links.get(node);
        let seen = self.seen.of(node);
        let theirs =
            seen.filter(|_| !self.neighbours.is_out_of_sight(&self.links, node)).map(|seen| seen.summary());
        let said = theirs.and_then(|theirs| theirs.holding);
        // Older nodes only report how many files they wait for. That number fits our total only if
        // both know the same files.
        let guess = theirs.filter(|theirs| theirs.is_in_sync_with(&mine)).map(|theirs| {
            let known = self.tree.totals().files;
            Holding { files: known.saturating_sub(theirs.pending), known, trouble: 0 }
        });
        let holding = said.or(guess).map(|holding| match holding.trouble {
            ONLY_A_PART => Holding { known: holding.known.max(self.tree.totals().files), ..holding },
            _ => holding,
        });
        build!(api::DeviceHolding {
            node: node.to_string(),
            name: None,
            connected: link.is_some(),
            // Nobody else has the drafts of this device.
            complete: self.replica.drafts.len() == 0
                && theirs.is_some_and(|theirs| theirs.is_complete(&mine)),
            files: holding.map(|holding| holding.files),
            known: holding.map(|holding| holding.known),
            trouble: self
                .neighbours
                .is_out_of_sight(&self.links, node)
                .then_some("syncs through other devices")
                .or_else(|| trouble(holding?.trouble))
                .map(str::to_owned),
            needs_help: holding.is_some_and(|holding| matches!(holding.trouble, FULL_DISK | FOLDER_FAILED)),
            seen_unix_ms: if link.is_some() { Some(cx.unix_ms()) } else { seen.map(|seen| seen.unix_ms) },
        })
    }

    /// Whether a connected device has everything that this one has. Drafts are on this device
    /// alone.
    pub(crate) fn is_in_sync(&self, link: &Link, mine: &Summary) -> bool {
        self.replica.drafts.len() == 0 && link.is_complete(mine)
    }

    /// Returns the other devices that had everything when they were last connected.
    pub(crate) fn devices_with_everything(&self) -> Vec<NodeId> {
        let mine = self.summary();
        let is_complete = |node: &NodeId| {
            self.replica.drafts.len() == 0
                && self.seen.of(node).is_some_and(|seen| seen.summary().is_complete(&mine))
        };
        self.neighbours.devices_in_sight(&self.replica, &self.links).filter(is_complete).collect()
    }

    /// Returns the links to members. A revoked device can stay connected, and is never in sync.
    pub(crate) fn linked_members(&self) -> impl Iterator<Item = &Link> {
        self.links.values().filter(|l| l.rights.contains(Rights::RELAY))
    }

    /// Returns why this device has no access, with advice. `None` if it has access. A keeper needs
    /// only the right to relay.
    pub(crate) fn lost_access(&self, cx: &Context) -> Option<[&'static str; 2]> {
        let needed = if self.keepers.is_keeper() { Rights::RELAY } else { Rights::READ };
        let why = || match self.replica.members.graph.root() {
            None => FORGOTTEN,
            Some(_) if self.replica.members.ended_at(cx, &cx.me).is_some() => ENDED,
            Some(_) if self.replica.members.has_void_grant(&cx.me) => VOID,
            Some(_) => REVOKED,
        };
        (!self.replica.members.rights_of(cx, &cx.me).contains(needed)).then(why)
    }

    fn state_now(&self, cx: &Context) -> SpaceState {
        let more_to_come = |l: &Link| l.theirs.is_none_or(|theirs| theirs.scanning);
        let catching_up =
            self.linked_members().any(|l| l.is_owed() || l.differs_since.is_some() || more_to_come(l));
        match &self.files.state {
            _ if self.paused => SpaceState::Paused,
            FolderState::Failed(_) => SpaceState::Stopped,
            _ if self.lost_access(cx).is_some() => SpaceState::Stopped,
            _ if self.files.is_scanning() => SpaceState::Scanning,
            _ if self.is_unsettled() || catching_up => SpaceState::Syncing,
            _ if self.linked_members().next().is_none() => SpaceState::Alone,
            _ => SpaceState::UpToDate,
        }
    }

    fn problems(&self, cx: &Context) -> Vec<api::PathProblem> {
        let locked_out = self.lost_access(cx).map(|why| why.join(" "));
        let folder = match &self.files.state {
            FolderState::Failed(why) => Some(why.clone()),
            _ => None,
        };
        let notices = [
            locked_out,
            folder,
            self.files.notice.clone(),
            self.early_notice(),
            self.question(),
            self.stranded_notice(),
            self.nowhere_notice(),
            self.signer.fork_notice(&self.replica),
            self.replica.members.no_manager_notice(),
            recovery_keys::partial_recovery_notice(&self.replica),
            self.signer
                .restored_notice(cx, &self.replica)
                .map(|notice| format!("{notice} {}", restored::ADVICE)),
            self.file_view().rollback_notice(cx),
        ];
        let notices = notices.into_iter().flatten().map(|why| api::PathProblem { path: String::new(), why });
        let paths = self.files.paths.failures().map(|(path, why)| (path, why.as_str()));
        let refused = self.files.paths.refused().map(|(path, _)| (path, REFUSED));
        let replaced = self.files.paths.replaced().map(|path| (path, REPLACED));
        let paths = paths
            .chain(refused)
            .chain(replaced)
            .chain(self.projection.hidden_documents(self.document_places(), &self.files))
            .take(100);
        let paths = paths.map(|(path, why)| api::PathProblem { path: show(path), why: why.to_owned() });
        let waits = self.files.long_waits(cx.now).filter(|_| !self.paused);
        let waits = waits.map(|(path, wait)| api::PathProblem { path: show(path), why: wait.to_string() });
        notices.chain(paths).chain(waits).collect()
    }

    /// Returns the notice that `join` waits for the user's answer. `None` if it does not.
    fn question(&self) -> Option<String> {
        let text = "`cosync join` asks what to do with files here that differ from the space's. After 10 minutes \
                    without an answer, both versions are kept.";
        (self.files.joining.is_asking() && self.files.state == FolderState::Ready).then(|| text.to_owned())
    }

    /// Names the files whose content no connected device has, or no member at all. `None` if there
    /// are none.
    pub(crate) fn stranded_notice(&self) -> Option<String> {
        let is_last = self.files_wanted() > 0
            && self.links.is_empty()
            && self.replica.members.other_devices().next().is_none()
            && self.replica.members.all_keepers().is_empty();
        let lacks_content = |path: &&RelPath| self.tree.is_unsettled(path);
        let (stranded, place): (Vec<&RelPath>, _) = match is_last {
            true => (self.files.paths.applying().filter(lacks_content).collect(), "device that is left"),
            false => (self.files.paths.stranded().collect(), "connected device"),
        };
        (!stranded.is_empty())
            .then(|| format!("The newest version of these files is on no {place}: {}.", named(&stranded)))
    }

    /// Reports files that this device does not keep, if the other members cannot have all of them.
    /// Devices report only how many files they have, so the result is a lower bound.
    pub(crate) fn nowhere_notice(&self) -> Option<String> {
        let (absent, mine) = (self.tree.absent().files, self.summary());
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
                .filter(|_| !self.neighbours.is_out_of_sight(&self.links, &device))?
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

    /// Returns the notice that some changes are dated in the future. `None` if there are none.
    pub(crate) fn early_notice(&self) -> Option<String> {
        let count = counted(self.replica.early.len() as u64, "change", "changes");
        let verb = match self.replica.early.len() {
            0 => return None,
            1 => "is",
            _ => "are",
        };
        Some(format!(
            "{count} by others {verb} dated more than a day ahead of this device's clock, and {verb} not in \
             the folder before that time."
        ))
    }

    /// Returns the files and documents at and below `prefix`, for `ls`.
    pub(crate) fn entries(&self, prefix: &str) -> Vec<api::Entry> {
        let prefix = prefix.trim_matches('/').as_bytes();
        let below = |path: &RelPath| is_within(path.as_bytes(), prefix);
        let files = self.tree.iter().filter(|(path, node)| below(path) && !node.is_gone());
        let files = files.filter_map(|(path, node)| self.entry(&path, &node));
        let documents =
            self.documents.list.of_users().filter(|(path, _)| below(path)).map(|(path, entry)| api::Entry {
                path: show(&path),
                kind: "document".to_owned(),
                size: 0,
                changed_unix_ms: entry.clock >> 16,
                author: entry
                    .author
                    .map(|a| self.replica.members.device_of(&a).to_string())
                    .unwrap_or_default(),
                by: None,
                conflict: self.documents.in_conflict.contains(&path),
                pending: false,
                elsewhere: false,
            });
        let mut entries: Vec<api::Entry> = files.chain(documents).collect();
        entries.sort_by(|a, b| a.path.cmp(&b.path));
        entries
    }

    /// Returns the largest files whose content is being fetched.
    pub(crate) fn arriving(&self) -> Vec<api::Entry> {
        let paths = self.files.paths.applying().filter(|path| !self.files.paths.is_stranded(path));
        let entries = paths.filter_map(|path| self.entry(path, self.tree.node(path)?));
        let mut entries: Vec<api::Entry> = entries.filter(|entry| entry.size > 0).collect();
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.size));
        entries.truncate(NAMED);
        entries
    }

    fn entry(&self, path: &RelPath, node: &Node) -> Option<api::Entry> {
        let winner = node.winner()?;
        let (kind, size) = match &winner.content {
            Content::File { size, .. } => ("file", *size),
            Content::Dir => ("directory", 0),
            Content::Symlink { .. } => ("link", 0),
            Content::Deleted => return None,
        };
        Some(api::Entry {
            path: show(path),
            kind: kind.to_owned(),
            size,
            changed_unix_ms: winner.unix_ms(),
            author: winner.author.to_string(),
            by: None,
            conflict: node.in_conflict(),
            pending: self.files.state != FolderState::None && node.needs_change(),
            elsewhere: node.is_elsewhere(),
        })
    }

    /// Returns the conflicts, or the one of a path, for `conflicts`.
    pub(crate) fn conflicts(&self, cx: &Context, only: Option<&RelPath>) -> Vec<api::Conflict> {
        let wanted = |path: &&RelPath| only.is_none_or(|o| o == *path);
        let conflict = |path: &RelPath| {
            let node = self.tree.node(path)?;
            let winner = node.winner()?;
            let versions = std::iter::once(winner).chain(node.losers());
            Some(api::Conflict { path: show(path), versions: versions.map(|h| version(cx, h)).collect() })
        };
        let documents = self.documents.in_conflict.iter().filter(wanted).map(|path| api::Conflict {
            path: show(path),
            versions: self
                .documents
                .sides(cx, &self.replica, path)
                .into_iter()
                .map(|side| side.version)
                .collect(),
        });
        self.tree.conflicts().iter().filter(wanted).filter_map(conflict).chain(documents).collect()
    }

    /// Returns how many files and documents are in conflict.
    pub(crate) fn count_conflicts(&self) -> u64 {
        (self.tree.conflicts().len() + self.documents.in_conflict.len()) as u64
    }

    /// Returns the members for `who`, also those whose access has just ended. The node adds names
    /// and trust.
    pub(crate) fn members(&self, cx: &Context) -> Vec<api::Member> {
        let mine = self.summary();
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
}

pub(crate) fn version(cx: &Context, head: &Head) -> api::Version {
    let what = match &head.content {
        Content::File { size, exec, .. } => {
            format!("{}file, {size} bytes", if *exec { "executable " } else { "" })
        }
        Content::Dir => "directory".to_owned(),
        Content::Symlink { target } => format!("link to {}", String::from_utf8_lossy(target)),
        Content::Deleted => "deleted".to_owned(),
    };
    api::Version {
        id: head.id.to_string(),
        author: head.author.to_string(),
        by: None,
        mine: head.author == cx.me,
        unix_ms: head.unix_ms(),
        what,
    }
}

/// Names the first few of some files.
pub(crate) fn named(paths: &[&RelPath]) -> String {
    let first = paths.iter().copied().take(NAMED).map(show).collect::<Vec<_>>().join(", ");
    match paths.len().saturating_sub(NAMED) as u64 {
        0 => first,
        more => format!("{first} and {}", counted(more, "other", "others")),
    }
}

/// Returns a path as text. Each byte that is not UTF-8 becomes `\u{fffd}`.
pub(crate) fn show(path: &RelPath) -> String {
    String::from_utf8_lossy(path.as_bytes()).into_owned()
}
