//! Keeps a figure that takes a walk through all files, for `status` and `health`.

use std::cell::Cell;
use std::time::Duration;

use cs_identity::NodeId;

use crate::base::context::Context;
use crate::history::copies::View;
use crate::history::copies::account::Account;
use crate::replica::replication::Summary;

pub(super) const HOUR_MS: u64 = 60 * 60 * 1000;

/// A figure is used for a second for each this many paths, whatever changes. So the walks take about a
/// hundredth of the time.
const PATHS_FOR_SECOND: u64 = 5_000;

/// For a rough answer, a figure is used this many times as long: an hour with a million paths.
const ROUGH: u32 = 18;

/// A figure, the state for which it holds, and the earliest time of the next walk.
#[derive(Default)]
pub(crate) struct Cached<T>(Cell<Option<(T, State, Duration)>>);

/// Everything that such a figure depends on.
#[derive(PartialEq)]
struct State {
    summary: Summary,
    account: Account,
    unshared: usize,
    answers: u64,
    disproved: usize,
    unplugged: usize,
    tight_keepers: Vec<(NodeId, u64)>,
    /// The age of files and confirmations matters only with keepers.
    hour: Option<u64>,
}

impl<T: Clone> Cached<T> {
    /// Returns the figure. Calls `walk` only if it may have changed.
    pub(super) fn get(&self, cx: &Context, view: &View<'_>, walk: impl FnOnce() -> T) -> T {
        let state = || State {
            summary: view.summary,
            account: Account::without(cx, view, Some(cx.me)),
            unshared: view.unshared().len() + view.files.deletions.count_held(view.tree),
            answers: view.keepers.confirmation_changes(),
            disproved: view.checks.count_disproved(),
            unplugged: view.keepers.stores.unplugged().count(),
            tight_keepers: view.tight_keepers(),
            hour: view.replica.members.all_keepers().first().map(|_| cx.unix_ms() / HOUR_MS),
        };
        let known = self.0.take().filter(|(_, then, until)| cx.now < *until || *then == state());
        let known = known.unwrap_or_else(|| (walk(), state(), cx.now + rest(view)));
        let figure = known.0.clone();
        self.0.set(Some(known));
        figure
    }

    /// Returns the last figure, if it is new enough for a rough answer.
    pub(super) fn rough(&self, cx: &Context, view: &View<'_>) -> Option<T> {
        let known = self.0.take()?;
        let figure = (cx.now < known.2 + rest(view) * (ROUGH - 1)).then(|| known.0.clone());
        self.0.set(Some(known));
        figure
    }
}

fn rest(view: &View<'_>) -> Duration {
    Duration::from_secs(view.tree.len() as u64 / PATHS_FOR_SECOND)
}
