//! Lets a count of what is not backed up skip the files that the last count found complete.

use std::collections::BTreeSet;

use cs_folder::RelPath;

use crate::base::context::Context;
use crate::history::copies::View;
use crate::history::copies::account::Account;
use crate::history::copies::cached::HOUR_MS;

/// With more open paths than this, the next count walks through all files.
const OPEN_MAX: usize = 256;

/// The files that a count has found in all backups.
pub(super) struct Settled {
    /// The paths of all other files.
    open: BTreeSet<RelPath>,
    grounds: Grounds,
    account: Account,
}

/// If any of this changes, a file that was complete may be so no longer.
#[derive(PartialEq)]
struct Grounds {
    control: [u8; 16],
    retractions: u64,
    /// Confirmations grow old.
    hour: u64,
}

impl Grounds {
    fn of(cx: &Context, view: &View<'_>) -> Self {
        Self {
            control: view.summary.control,
            retractions: view.keepers.retracted_confirmations(),
            hour: cx.unix_ms() / HOUR_MS,
        }
    }
}

impl Settled {
    /// Begins a count.
    pub(super) fn new(cx: &Context, view: &View<'_>, account: &Account) -> Self {
        Self { open: BTreeSet::new(), grounds: Grounds::of(cx, view), account: account.clone() }
    }

    /// Leaves a path to the next count. Returns `None` if those are too many.
    pub(super) fn without(mut self, path: &RelPath) -> Option<Self> {
        self.open.insert(path.clone());
        (self.open.len() <= OPEN_MAX).then_some(self)
    }

    /// Returns the open paths, if all other files are still complete unless they have changed.
    pub(super) fn into_open(self, cx: &Context, view: &View<'_>, now: &Account) -> Option<BTreeSet<RelPath>> {
        (self.grounds == Grounds::of(cx, view) && now.upholds(&self.account)).then_some(self.open)
    }
}
