//! Decides whether a space *is backed up*: the keepers and a recovery key bring back every file (NODE-126).
//!
//! Other devices do not count for that, since a mistake reaches all of them. People take a disk or bucket
//! for a whole backup, so each backup that is in reach must have every file.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::NodeId;

use crate::backup::{BackupId, patience_ms, recoverable};
use crate::base::context::Context;
use crate::base::text::{counted, show};
use crate::history::copies::View;
use crate::history::copies::account::{Account, Doubt};
use crate::history::copies::cached::{Cached, HOUR_MS};
use crate::history::copies::items::Item;
use crate::history::copies::settled::Settled;

/// After a start, or after a keeper has come or gone, keepers get this time to connect.
const TO_CONNECT: Duration = Duration::from_secs(20);

/// They get this time to take the files that they lack.
const TO_CATCH_UP: Duration = Duration::from_secs(10 * 60);

/// What is not backed up.
#[derive(Clone, Default)]
pub(crate) struct Lag {
    pub(crate) files: u64,
    pub(crate) on_unplugged_disk: u64,
    /// The files that may be in a backup that this device cannot ask.
    pub(crate) unknown: u64,
    /// The files that each backup in reach lacks.
    pub(super) each: BTreeMap<BackupId, u64>,
    /// When they were counted, in Unix milliseconds.
    pub(super) unix_ms: u64,
    /// The fingerprint of the operations then. `None` if some files may have been left out.
    pub(super) operations: Option<[u8; 16]>,
    doubt: Option<Doubt>,
    /// A conflict, and another device that alone has one of its sides.
    lone_side: Option<(RelPath, NodeId)>,
    /// Whether keepers lack a file of this device that is older than an hour.
    has_old: bool,
    /// The first file that is in no backup.
    in_none: Option<RelPath>,
}

/// The last results of [`View::lag`] and [`View::least_lag`].
#[derive(Default)]
pub(crate) struct LagCache {
    figure: Cached<Lag>,
    least: Cached<Lag>,
    in_none: Cell<Option<RelPath>>,
    settled: Cell<Option<Settled>>,
}

impl View<'_> {
    /// Returns what is not backed up in the space, as of a moment ago. `None` without keepers.
    pub(crate) fn lag(&self, cx: &Context, cache: &LagCache) -> Option<Lag> {
        self.has_backups().then(|| cache.figure.get(cx, self, || self.count_changes(cx, &cache.settled)))
    }

    /// Returns enough of the lag to tell which backups are complete. While one file is in none, no other is counted.
    pub(crate) fn least_lag(&self, cx: &Context, cache: &LagCache) -> Option<Lag> {
        let count = || {
            let known = self.items_among(BTreeSet::from_iter(cache.in_none.take()));
            let (mut lag, _) = self.count(cx, &Account::of_keepers(cx, self, &[]), None, known);
            if lag.in_none.is_none() {
                lag = self.count_changes(cx, &cache.settled);
            }
            cache.in_none.set(lag.in_none.clone());
            lag
        };
        self.has_backups().then(|| cache.least.get(cx, self, count))
    }

    pub(crate) fn lag_at(&self, cx: &Context, only: Option<&RelPath>) -> Option<Lag> {
        let count = || self.count(cx, &Account::of_keepers(cx, self, &[]), only, self.items(only)).0;
        self.has_backups().then(count)
    }

    fn has_backups(&self) -> bool {
        !self.keepers.is_keeper() && !self.replica.members.all_keepers().is_empty()
    }

    /// Counts the files that were open at the last count, or have changed since. All others add nothing.
    fn count_changes(&self, cx: &Context, last: &Cell<Option<Settled>>) -> Lag {
        let account = Account::of_keepers(cx, self, &[]);
        let open = last.take().and_then(|settled| settled.into_open(cx, self, &account));
        let (lag, settled) = match (open, self.tree.take_changed()) {
            (Some(open), Some(changed)) => self.count(cx, &account, None, self.items_among(&open | &changed)),
            _ => self.count(cx, &account, None, self.items(None)),
        };
        self.tree.uncounted(|| {
            let is_same = |all: Lag| (all.files, &all.each) == (lag.files, &lag.each);
            debug_assert!(self.lag_at(cx, None).is_some_and(is_same), "a walk through all files agrees");
        });
        last.set(settled);
        lag
    }

    fn count(
        &self,
        cx: &Context,
        account: &Account,
        only: Option<&RelPath>,
        items: impl Iterator<Item = Item>,
    ) -> (Lag, Option<Settled>) {
        let keepers = self.replica.members.all_keepers();
        let mut settled = Some(Settled::new(cx, self, account));
        let is_whole = only.is_none() && self.replica.has_opened_all() && self.files.check_ready().is_ok();
        let mut lag = Lag {
            each: account.backups(self).into_iter().map(|backup| (backup, 0)).collect(),
            unix_ms: cx.unix_ms(),
            operations: (is_whole && !self.summary.scanning).then_some(self.summary.operations),
            ..Lag::default()
        };
        let disks = Vec::from_iter(self.keepers.stores.unplugged().filter(|disk| self.is_recent(cx, disk)));
        let with_disks = disks.first().map(|_| Account::of_keepers(cx, self, &disks));
        let is_single = BackupId::all(&self.replica.members).len() == 1;
        let is_blind = lag.each.is_empty() && recoverable::why_unusable(cx, self.replica, &keepers).is_none();
        let is_elsewhere = keepers.iter().any(|keeper| self.is_used_elsewhere(keeper));
        for item in items {
            let copies = account.copies(cx, self, &item);
            let is_unsent =
                item.size > 0 && item.version.is_some_and(|it| self.keepers.record(&it).is_none());
            lag.has_old |= is_unsent && item.is_here && (item.clock >> 16) + HOUR_MS < cx.unix_ms();
            let mut is_lacking = !copies.exist();
            if is_lacking && lag.in_none.is_none() {
                lag.in_none = Some(item.path.clone());
            }
            for (backup, lacking) in &mut lag.each {
                if !copies.exist() || !is_single && !account.is_complete_in(self, &item, *backup) {
                    *lacking += 1;
                    is_lacking = true;
                }
            }
            lag.files += u64::from(is_lacking);
            if is_lacking || account.is_provisional(&item) {
                settled = settled.and_then(|it| it.without(&item.path));
            }
            if !copies.exist() && with_disks.as_ref().is_some_and(|it| it.copies(cx, self, &item).exist()) {
                lag.on_unplugged_disk += 1;
            } else if is_blind && item.version.is_some() && (is_elsewhere || !is_unsent) {
                lag.unknown += 1;
            }
            if let Some(author) = copies.lone_author.filter(|author| *author != cx.me) {
                lag.lone_side = Some((item.path, author));
            }
            lag.doubt = lag.doubt.or(copies.kept.and_then(|kept| kept.doubt));
        }
        debug_assert!(
            lag.on_unplugged_disk + lag.unknown <= lag.files,
            "a backup that is away does not count"
        );
        (lag, settled)
    }

    /// Whether another device may have written to a store since this one last reached it.
    fn is_used_elsewhere(&self, keeper: &NodeId) -> bool {
        let reported_ms = self.keepers.reports.of(BackupId::Store(*keeper)).seen_unix_ms;
        self.replica.members.is_store(keeper)
            && self.replica.members.other_devices().next().is_some()
            && self.seen.of(keeper).is_none_or(|seen| seen.unix_ms < reported_ms)
    }

    /// Returns why a check of the backup fails, and what to do. `None` if it passes.
    pub(crate) fn why_not_backed_up(&self, cx: &Context, lag: &Lag) -> Option<String> {
        let members = &self.replica.members;
        let unusable = BackupId::all(members).into_iter().find_map(|backup| self.why_unusable(cx, backup));
        if lag.files == 0 {
            return unusable;
        }
        let keepers = members.all_keepers();
        if let Some(why) = recoverable::why_unusable(cx, self.replica, &keepers).or(unusable) {
            return Some(why);
        }
        let has_best = lag.each.values().any(|lacking| *lacking < lag.files);
        let behind = lag.each.iter().max_by_key(|(_, lacking)| **lacking).filter(|_| has_best);
        let is_missed = |it: &&NodeId| {
            !members.is_store(it) || lag.each.is_empty() || lag.doubt == Some(Doubt::TooFewPieces)
        };
        let away = keepers.iter().filter(is_missed).find(|keeper| !self.links.contains_key(keeper));
        let is_full = !self.room().full.is_empty();
        Some(match (behind, away) {
            (Some((backup, _)), _) => {
                let advice =
                    if is_full { "Free disk space there" } else { "Keep it connected, and try again" };
                format!("{} lacks files that another backup has. {advice}.", self.name_of(cx, *backup))
            }
            (_, Some(store)) if members.is_store(store) => self.why_away(cx, store),
            (_, Some(keeper)) => format!("The keeper {} is not connected.", cx.called(keeper)),
            _ if lag.doubt == Some(Doubt::NoReader) => {
                "The recovery key cannot read all of them. Make a new one: `cosync device recovery-key`."
                    .to_owned()
            }
            _ if is_full => "A keeper is full.".to_owned(),
            _ if let Some(path) = self.files.programs().next() => {
                format!(
                    "`{}` is not here yet, since git would run it. See `cosync conflicts allow`.",
                    show(path)
                )
            }
            _ => lag.lone_side.as_ref().map_or(
                "The keepers have not confirmed them yet.".to_owned(),
                |(path, by)| {
                    format!(
                        "`{}` is in conflict, and only {} has one side. Decide it: `cosync conflicts`.",
                        show(path),
                        cx.called(by)
                    )
                },
            ),
        })
    }

    fn why_away(&self, cx: &Context, store: &NodeId) -> String {
        let name = cx.called(store);
        match self.keepers.stores.complaint(store) {
            Some(complaint) => format!("The keeper {name} {complaint}."),
            None if self.is_used_elsewhere(store) => format!("Only the device that has {name} can check it."),
            None => format!("{name} is away, and its copies count again when it is back."),
        }
    }

    /// Names the keepers that are full, gone or behind. Each text stays the same while its cause lasts,
    /// since a new one is a new event.
    pub(crate) fn backup_notices(&self, cx: &Context, cache: &LagCache) -> Vec<String> {
        if cx.is_reader {
            return self.keepers.stores.reading_notices(cx);
        }
        let keepers = self.replica.members.all_keepers();
        if keepers.is_empty() || self.replica.keys.is_empty() || self.files.dir.is_none() {
            return Vec::new();
        }
        let steady = cx.now.saturating_sub(self.keepers.changed_at);
        let gone =
            keepers.iter().filter(|_| steady >= TO_CONNECT).filter_map(|keeper| self.why_gone(cx, keeper));
        let mut notices = Vec::from_iter(gone.chain(self.room().notice(cx)));
        let may_be_behind = notices.is_empty() && steady >= TO_CATCH_UP && self.keepers.is_search_over();
        if may_be_behind
            && !self.keepers.connected(self.links).is_empty()
            && cache.figure.rough(cx, self).is_none_or(|it| it.has_old)
            && self.lag(cx, cache).is_some_and(|it| it.has_old)
        {
            let text = "The backup is behind: keepers lack files that are older than an hour, and are not getting \
                        them. `cosync safe --backup` and `cosync doctor` say more.";
            notices.push(text.to_owned());
        }
        let is_tight =
            |keeper: &&NodeId| self.keepers.offer_of(keeper).is_some_and(|it| it.free < it.room / 10);
        let tight = keepers.iter().find(is_tight).filter(|_| notices.is_empty()).map(|keeper| {
            format!(
                "The keeper {} has used nine tenths of its disk space. Give it more, or keep fewer old versions: \
                 `cosync help policy set`.",
                cx.called(keeper)
            )
        });
        notices.into_iter().chain(tight).collect()
    }

    /// Says what is wrong with each disk and bucket, without a delay.
    pub(crate) fn store_notices(&self, cx: &Context) -> impl Iterator<Item = String> {
        let stores = &self.keepers.stores;
        stores
            .states
            .keys()
            .filter_map(move |it| Some(format!("The keeper {} {}.", cx.called(it), stores.complaint(it)?)))
    }

    fn why_gone(&self, cx: &Context, keeper: &NodeId) -> Option<String> {
        let at_risk = |what: &str| format!("The backup is at risk: the keeper {} {what}.", cx.called(keeper));
        let what = if self.keepers.distrusts(keeper) {
            "fails checks. Check its disk".to_owned()
        } else if let Some(complaint) = self.keepers.stores.complaint(keeper) {
            let was_just_here =
                self.seen.of(keeper).is_some_and(|seen| cx.unix_ms() < seen.unix_ms + HOUR_MS);
            let may_be_offline = was_just_here
                && !self.links.contains_key(keeper)
                && self.keepers.stores.is_out_of_reach(keeper);
            (!may_be_offline).then_some(complaint)?
        } else if self.keepers.stores.states.get(keeper).is_some_and(|it| it.has_foreign_deletions) {
            "has content that somebody has deleted. At the provider, change its key and remove the delete markers".to_owned()
        } else if self.links.contains_key(keeper) {
            self.keepers
                .offer_of(keeper)
                .is_none()
                .then(|| "stores nothing. Run `cosync doctor` there".to_owned())?
        } else {
            let seen = self.seen.of(keeper).filter(|_| !self.neighbours.distant.contains(keeper))?;
            if self.replica.members.is_store(keeper) {
                let text = "has been away for more than a week. Plug it in, or revoke it";
                let seen_ms =
                    seen.unix_ms.max(self.keepers.reports.of(BackupId::Store(*keeper)).seen_unix_ms);
                return (!self.is_within(cx, seen_ms)).then(|| at_risk(text));
            }
            // With no connection at all, this device may be the one that is away.
            let hours = (patience_ms(seen.usual_absence_ms()) / HOUR_MS).max(if self.links.is_empty() {
                24
            } else {
                0
            });
            let is_lost = cx.unix_ms().saturating_sub(seen.unix_ms) >= hours * HOUR_MS;
            is_lost.then(|| {
                format!(
                    "has been away for more than {}. Start it, or revoke it",
                    counted(hours, "hour", "hours")
                )
            })?
        };
        Some(at_risk(&what))
    }
}
