//! Decides whether a space *is backed up*: the keepers and a recovery key bring back every file (NODE-126).
//!
//! Other devices do not count for that, since a mistake reaches all of them. People take a disk or bucket
//! for a whole backup, so each one that is in reach must have every file.

use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::NodeId;

use crate::backup::{patience_ms, recoverable};
use crate::base::context::Context;
use crate::base::text::counted;
use crate::history::copies::View;
use crate::history::copies::account::{Account, Doubt};
use crate::history::copies::cached::{Cached, HOUR_MS};

/// After a start, or after a keeper has come or gone, keepers get this time to connect.
const TO_CONNECT: Duration = Duration::from_secs(20);

/// They get this time to take the files that they lack.
const TO_CATCH_UP: Duration = Duration::from_secs(10 * 60);

/// What is not backed up.
#[derive(Clone, Default)]
pub(crate) struct Lag {
    pub(crate) files: u64,
    pub(crate) on_unplugged_disk: u64,
    pub(crate) why: Option<String>,
    /// Whether keepers lack a file of this device that is older than an hour.
    has_old: bool,
}

/// The last result of [`View::lag`].
pub(crate) type LagCache = Cached<Option<Lag>>;

impl View<'_> {
    /// Returns what is not backed up in the space, as of a moment ago. `None` without keepers.
    pub(crate) fn lag(&self, cx: &Context, cache: &LagCache) -> Option<Lag> {
        self.replica.members.all_keepers().first()?;
        cache.get(cx, self, || self.lag_at(cx, None))
    }

    pub(super) fn lag_at(&self, cx: &Context, only: Option<&RelPath>) -> Option<Lag> {
        let keepers = self.replica.members.all_keepers();
        if keepers.is_empty() || self.keepers.is_keeper() {
            return None;
        }
        let (account, mut lag, mut doubt) = (Account::of_keepers(cx, self, &[]), Lag::default(), None);
        let disks = Vec::from_iter(self.keepers.stores.unplugged().filter(|disk| self.is_recent(cx, disk)));
        let with_disks = disks.first().map(|_| Account::of_keepers(cx, self, &disks));
        let (stores, mut behind) = (self.keepers.connected_stores(self.links), None);
        for item in self.items(only) {
            let copies = account.copies(cx, self, &item);
            let is_unsent =
                item.size > 0 && item.version.is_some_and(|it| self.keepers.record(&it).is_none());
            lag.has_old |= is_unsent && item.is_here && (item.clock >> 16) + HOUR_MS < cx.unix_ms();
            let lacking = stores.iter().find(|it| copies.exist() && !account.is_complete_in(self, &item, it));
            behind = behind.or(lacking);
            lag.files += u64::from(!copies.exist() || lacking.is_some());
            let is_unplugged = |it: &Account| !copies.exist() && it.copies(cx, self, &item).exist();
            lag.on_unplugged_disk += u64::from(with_disks.as_ref().is_some_and(is_unplugged));
            doubt = doubt.or(copies.kept.and_then(|kept| kept.doubt));
        }
        debug_assert!(lag.on_unplugged_disk <= lag.files, "a disk that is away does not count as a backup");
        let away = keepers.iter().find(|keeper| !self.links.contains_key(keeper));
        let complaint = self.store_notices(cx).next().or_else(|| {
            let store = behind?;
            let advice = if self.room().full.contains(store) {
                "It is full"
            } else {
                "Keep it connected, and try again"
            };
            Some(format!("{} lacks files that another backup has. {advice}.", cx.called(store)))
        });
        lag.why =
            (lag.files > 0).then(|| match (recoverable::why_unusable(cx, self.replica, &keepers), away) {
                (Some(why), _) => why,
                _ if complaint.is_some() => complaint.unwrap_or_default(),
                (_, Some(keeper)) if self.replica.members.is_store(keeper) => {
                    format!("{} is away, and its copies count again when it is back.", cx.called(keeper))
                }
                (_, Some(keeper)) => format!("The keeper {} is not connected.", cx.called(keeper)),
                _ if doubt == Some(Doubt::NoReader) => {
                    "The recovery key cannot read all of them. Make a new one: `cosync device recovery-key`."
                        .to_owned()
                }
                _ if !self.room().full.is_empty() => "A keeper is full.".to_owned(),
                _ => "The keepers have not confirmed them yet.".to_owned(),
            });
        Some(lag)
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
            && cache.rough(cx, self).flatten().is_none_or(|it| it.has_old)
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
                "The keeper {} has used nine tenths of its room. Give it more, or keep fewer old versions: \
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
        } else if self.links.contains_key(keeper) {
            self.keepers
                .offer_of(keeper)
                .is_none()
                .then(|| "stores nothing. Run `cosync doctor` there".to_owned())?
        } else {
            let seen = self.seen.of(keeper).filter(|_| !self.neighbours.distant.contains(keeper))?;
            if self.replica.members.is_store(keeper) {
                let text = "has been away for more than a week. Plug it in, or revoke it";
                return (!self.is_within(cx, seen.unix_ms)).then(|| at_risk(text));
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
