//! Answers the questions of commands from the [`Account`].

use std::collections::BTreeMap;

use cs_folder::{IGNORE_FILE, RelPath};
use cs_identity::NodeId;
use cs_keeper::stand_in::UNLIMITED;
use cs_proto::api::{FileSafety, Keeper, Safety};
use cs_proto::build;

use crate::backup::recoverable;
use crate::base::context::Context;
use crate::base::text::{NAMED, counted, named, show};
use crate::history::copies::View;
use crate::history::copies::account::{Account, Copies, Doubt};
use crate::history::copies::items::{Item, Kind};
use crate::history::copies::room::Room;

impl View<'_> {
    /// Returns what would be lost with this device, at and below a path or in the whole space.
    pub(crate) fn safety(&self, cx: &Context, only: Option<&RelPath>) -> Safety {
        let account = Account::without(cx, self, Some(cx.me));
        let mut whole_on: Vec<NodeId> = account.devices.iter().map(|device| device.id).collect();
        let room = self.room();
        let mut safety = build!(Safety {
            devices: whole_on.iter().filter(|device| self.has_everything(cx, device)).count() as u64,
            ignores: RelPath::new(IGNORE_FILE).is_ok_and(|path| self.tree.has(&path))
                || self.files.ignores_any(),
            keepers: self.replica.members.all_keepers().iter().map(|id| self.keeper(id, &room)).collect(),
            no_room: room.notice(cx),
            unchecked: self.files.dir.as_ref().and(self.files.check_ready().err()).map(|it| it.message),
        });
        let (mut here, mut elsewhere, mut doubt) = (Loss::default(), Loss::default(), None);
        for (item, copies) in self.judged(cx, &account, only) {
            safety.files += 1;
            safety.bytes += item.size;
            whole_on.retain(|device| copies.devices.contains(device));
            match copies.kept {
                Some(kept) if item.size > 0 => safety.add_kept(item.size, kept.spare, kept.unix_ms),
                kept => safety.files_kept += u64::from(kept.is_some()),
            }
            if !copies.exist() {
                doubt = doubt.or(copies.kept.and_then(|kept| explain(kept.doubt?)));
                let loss = if is_here(cx, &item, &copies) { &mut here } else { &mut elsewhere };
                loss.add(&item, &copies);
            }
        }
        (safety.only_here, safety.unaccounted) = (here.at_most(&account), elsewhere.at_most(&account));
        safety.examples = here.examples;
        if let Some(lag) = self.lag_at(cx, only) {
            safety.on_unplugged_disk = lag.on_unplugged_disk;
            safety.backup_unknown = lag.unknown;
            safety.not_backed_up = Some(lag.files);
            safety.why_not_backed_up = self.why_not_backed_up(cx, &lag);
            safety.backups = self.single_backups(cx, &lag);
        }
        safety.whole_on = whole_on.iter().map(NodeId::to_string).collect();
        safety.warning = recoverable::recovery_warning(cx, self.replica, self.keepers.is_keeper())
            .or_else(|| doubt.map(str::to_owned))
            .or_else(|| {
                let notice = self.disproved_notice(cx).or_else(|| self.witness_notice(cx));
                notice.or_else(|| self.stale_notice(cx)).filter(|_| !safety.is_safe())
            });
        safety
    }

    /// Returns where each file at and below a path is, or each of all files.
    pub(crate) fn safety_of_each(&self, cx: &Context, only: Option<&RelPath>) -> Vec<FileSafety> {
        let account = Account::without(cx, self, Some(cx.me));
        let row = |(item, Copies { devices, kept, .. }): (Item, Copies)| {
            build!(FileSafety {
                path: show(&item.path),
                here: item.is_here,
                whole_on: devices.iter().map(NodeId::to_string).collect(),
                keepers: kept.map_or(0, |kept| kept.keepers),
                may_be_lost: kept.map(|kept| kept.spare),
                confirmed_unix_ms: kept.map(|kept| kept.unix_ms),
            })
        };
        let mut each: Vec<FileSafety> = self.judged(cx, &account, only).map(row).collect();
        each.sort_by(|a, b| a.path.cmp(&b.path));
        each
    }

    /// Returns why this device may not delete all its files and leave, with advice. Somebody must be
    /// connected to learn that it has left.
    pub(crate) fn why_files_must_stay(&self, cx: &Context) -> Option<(String, &'static str)> {
        let safety = self.safety(cx, None);
        let connect =
            "Connect another device and wait until it has everything; or leave without `--delete-files`.";
        if safety.is_safe() {
            let is_alone =
                safety.files > 0 && !self.links.members().any(|link| link.is_in_sync(&self.summary));
            return is_alone.then(|| ("No connected device or keeper has all changes.".to_owned(), connect));
        }
        let files = counted(safety.only_here + safety.unaccounted, "file", "files");
        Some(match (safety.warning, self.tree.conflicts().first()) {
            (Some(warning), _) => (warning, ""),
            (_, Some(path)) => (
                format!("`{}` is in conflict, and one of its versions may exist only here.", show(path)),
                "Decide the conflicts first: `cosync conflicts`.",
            ),
            _ => (format!("No other device is known to have {files}."), connect),
        })
    }

    /// Returns a warning if the space may lose files with another device or a keeper.
    pub(crate) fn last_copies_on(&self, cx: &Context, member: NodeId) -> Option<String> {
        let warnings = [self.last_files_on(cx, member), self.keepers.stranded_notice(cx, &member)];
        warnings.into_iter().flatten().reduce(|first, second| format!("{first} {second}"))
    }

    fn last_files_on(&self, cx: &Context, member: NodeId) -> Option<String> {
        if self.tree.lacking().files == 0 && self.tree.conflicts().is_empty() {
            return None;
        }
        let account = Account::without(cx, self, Some(member));
        let is_keeper = self.replica.members.all_keepers().contains(&member);
        let holding = self.seen.of(&member).and_then(|seen| seen.summary().holding);
        let has_files = self.replica.members.other_devices().any(|device| device == member)
            && holding.is_none_or(|holding| holding.files > 0);
        let mut loss = Loss::default();
        // An edit here that is not shared is no copy of the version that its path has.
        for item in self.tree.after(None).filter_map(|(path, node)| Item::of(self.replica, path, &node)) {
            let copies = account.copies(cx, self, &item);
            let may_have = item.losers.iter().any(|(author, _)| *author == member)
                || !item.is_here && (is_keeper || has_files);
            if may_have && !copies.exist() {
                loss.add(&item, &copies);
            }
        }
        let files = counted(Some(loss.at_most(&account)).filter(|files| *files > 0)?, "file", "files");
        loss.examples.truncate(NAMED);
        let such_as = if loss.examples.is_empty() { "" } else { ", such as " };
        let witness = self.witness_notice(cx).map(|it| format!(" {it}")).unwrap_or_default();
        Some(format!(
            "{} may have the only copy of {files}{such_as}{}.{witness}",
            cx.called(&member),
            loss.examples.join(", ")
        ))
    }

    /// Whether a file would outlive this device, on keepers that have just confirmed it or on a
    /// device that `counts`.
    pub(crate) fn is_backed(&self, cx: &Context, path: &RelPath, counts: impl Fn(&NodeId) -> bool) -> bool {
        let mut copies = self.copies_of(cx, path);
        let node = self.tree.node(path);
        let mut sides = node.iter().flat_map(|node| node.winner().into_iter().chain(node.losers()));
        copies.devices.retain(counts);
        copies.kept.take_if(|_| sides.any(|side| !self.keepers.is_confirmed(&side.id)));
        copies.exist()
    }

    /// Returns the other devices whose copy of a file counts.
    pub(crate) fn devices_with(&self, cx: &Context, path: &RelPath) -> Vec<NodeId> {
        self.copies_of(cx, path).devices
    }

    fn copies_of(&self, cx: &Context, path: &RelPath) -> Copies {
        let copies = |item| Account::without(cx, self, Some(cx.me)).copies(cx, self, &item);
        self.item_at(path).map(copies).unwrap_or_default()
    }

    fn item_at(&self, path: &RelPath) -> Option<Item> {
        Item::of(self.replica, path.clone(), self.tree.node(path)?)
    }

    /// Whether the keepers' copy of a file can replace the one on this device.
    pub(crate) fn is_kept(&self, cx: &Context, path: &RelPath) -> bool {
        self.why_not_kept(cx, path).is_none()
    }

    /// Returns why the keepers' copy of a file cannot replace this one, as a part of a sentence.
    pub(crate) fn why_not_kept(&self, cx: &Context, path: &RelPath) -> Option<&'static str> {
        let (account, item) = (Account::without(cx, self, Some(cx.me)), self.item_at(path));
        if item.as_ref().is_some_and(|item| account.is_needed_from_devices(cx, self, item)) {
            return Some("a device without the history may still need it, and cannot read it from keepers");
        }
        if item.as_ref().is_some_and(|item| self.is_awaited_by_disk(cx, item.clock >> 16)) {
            return Some("a disk that is away does not have it yet: plug that in first");
        }
        let kept = item.and_then(|item| account.copies(cx, self, &item).kept);
        Some(match kept.map_or(Some(Doubt::NoOperation), |kept| kept.doubt)? {
            Doubt::NoOperation | Doubt::TooOld => {
                "keepers have not confirmed it yet: `cosync safe` shows when they have"
            }
            Doubt::TooFewPieces => "too few keepers are connected to restore it",
            Doubt::NoReader => {
                "only this device could read it from the keepers: run `cosync device recovery-key`"
            }
        })
    }

    /// Whether the content at and below a path would still be stored after a rename. A device that
    /// keeps only some paths removes a file that leaves them, even if it has the last copy.
    pub(crate) fn survives_rename(&self, cx: &Context, path: &RelPath) -> bool {
        let account = Account::without(cx, self, None);
        let summary_of_whole = |device: &NodeId| {
            let summary = self.seen.of(device).map(|seen| seen.summary());
            summary.filter(|it| it.holding.is_none_or(|it| it.trouble == 0))
        };
        if self.replica.members.other_devices().all(|device| summary_of_whole(&device).is_some()) {
            return true;
        }
        let keeps_all = |device: &NodeId| summary_of_whole(device).is_some_and(|it| it.lacking() == 0);
        let whole: Vec<_> = account.devices.iter().filter(|device| keeps_all(&device.id)).collect();
        let absent = self.tree.below(path).filter(|(_, node)| node.on_disk.is_empty());
        absent.filter_map(|(path, node)| Item::of(self.replica, path.clone(), node)).all(|item| {
            item.is_here
                || whole.iter().any(|device| item.opens_without(cx, self.replica, &device.missing_epochs))
                || account
                    .copies(cx, self, &item)
                    .kept
                    .is_some_and(|it| it.doubt != Some(Doubt::TooFewPieces))
        })
    }

    /// Returns items with their copies. Links are left out unless they would be lost.
    fn judged(
        &self,
        cx: &Context,
        account: &Account,
        only: Option<&RelPath>,
    ) -> impl Iterator<Item = (Item, Copies)> {
        self.items(only).filter_map(move |item| {
            let copies = account.copies(cx, self, &item);
            (item.kind != Kind::Link || !copies.exist()).then_some((item, copies))
        })
    }

    /// Names a device that could not prove some of its files.
    pub(crate) fn disproved_notice(&self, cx: &Context) -> Option<String> {
        self.replica.members.other_devices().find_map(|device| {
            let paths: Vec<&RelPath> = self.checks.disproved_of(self.tree, device).collect();
            paths.first()?;
            Some(format!(
                "{} could not prove that it has {}. Check its disk, and run `cosync safe --verify` again.",
                cx.called(&device),
                named(&paths)
            ))
        })
    }

    /// Names a device whose report is too old to count.
    fn stale_notice(&self, cx: &Context) -> Option<String> {
        let mut devices = self.neighbours.devices_in_sight(self.replica, self.links);
        let stale = devices.find(|device| self.seen.of(device).is_some() && !self.is_recent(cx, device))?;
        let name = cx.called(&stale);
        Some(match self.check.is_some_and(|check| check.leaves_out(&stale)) {
            true => format!("{name} is away, so it cannot prove what it has. Connect it."),
            false => format!(
                "{name} has been away for too long to count. Connect it, or allow more time: `cosync safe --within \
                 TIME`."
            ),
        })
    }

    fn keeper(&self, id: &NodeId, of_all: &Room) -> Keeper {
        let is_store = self.replica.members.is_store(id);
        let (room, free) = self
            .keepers
            .offer_of(id)
            .filter(|offer| !is_store || offer.room < UNLIMITED)
            .map(|offer| (offer.room, offer.free))
            .unzip();
        let (connected, seen_unix_ms) =
            (self.links.contains_key(id), self.seen.of(id).map(|seen| seen.unix_ms));
        let (distrusted, full) = (self.keepers.distrusts(id), of_all.full.contains(id));
        build!(Keeper {
            node: id.to_string(),
            name: None,
            connected,
            room,
            free,
            seen_unix_ms,
            distrusted,
            full,
            is_store
        })
    }
}

/// Counts the items of which no copy is certain.
#[derive(Default)]
struct Loss {
    items: u64,
    /// How many of them each device may have.
    perhaps: BTreeMap<NodeId, u64>,
    /// The first ones that no device may have.
    examples: Vec<String>,
}

impl Loss {
    fn add(&mut self, item: &Item, copies: &Copies) {
        self.items += 1;
        copies.perhaps.iter().for_each(|device| *self.perhaps.entry(*device).or_default() += 1);
        if copies.perhaps.is_empty() && self.examples.len() < Safety::EXAMPLES {
            self.examples.push(show(&item.path));
        }
    }

    /// Returns an upper bound. A device that may have 10 of the items and lacks 3 files has 7.
    fn at_most(&self, account: &Account) -> u64 {
        let held = account.devices.iter().filter_map(|it| self.perhaps.get(&it.id)?.checked_sub(it.lacking?));
        self.items - held.max().unwrap_or(0)
    }
}

/// Whether the content without a copy is on this device.
fn is_here(cx: &Context, item: &Item, copies: &Copies) -> bool {
    copies.lone_author.map_or(item.is_here, |author| author == cx.me)
}

/// Returns what the user must do about a doubt. A missing operation arrives by itself.
fn explain(doubt: Doubt) -> Option<&'static str> {
    match doubt {
        Doubt::TooFewPieces => Some(
            "Too few keepers are connected to restore the files. Start those that are away, or plug them in.",
        ),
        Doubt::TooOld => {
            Some("The keepers have not confirmed the files lately. Solve what `cosync doctor` reports.")
        }
        Doubt::NoOperation => None,
        Doubt::NoReader => Some(
            "No recovery key and no other device is known to be able to read all that the keepers store. Run \
             `cosync device recovery-key`, and keep its output in another place.",
        ),
    }
}
