//! Measures how long edits take to arrive, for `cosync health`.

use std::collections::VecDeque;
use std::time::Duration;

use cs_identity::Rights;

use crate::base::context::Context;
use crate::replica::replication::{Link, Links, Summary};
use crate::replica::scope::Scope;

/// The most edits whose delay is remembered. It also bounds the edits that are being measured.
const DELAYS: usize = 256;

/// How long this device's edits take to reach all connected devices.
#[derive(Debug, Default)]
pub(crate) struct Delays {
    /// The edits that a connected device still lacks: when each was made, and the fingerprint of
    /// the operations after it.
    open: VecDeque<(Duration, [u8; 16])>,
    pub(crate) ms: VecDeque<u32>,
}

impl Delays {
    /// Notes that this device has written something.
    pub(crate) fn begin(&mut self, now: Duration, operations: [u8; 16]) {
        if self.open.len() < DELAYS {
            self.open.push_back((now, operations));
        }
    }

    /// Records the delays of the edits that all connected devices have, with their content.
    pub(crate) fn note_arrivals(&mut self, cx: &Context, scope: &Scope, links: &Links, mine: &Summary) {
        let open = &self.open;
        let arrived = |link: &Link| match link.theirs.filter(|theirs| theirs.pending == 0) {
            Some(theirs) if theirs.operations == mine.operations => open.len(),
            Some(theirs) => {
                open.iter().position(|(_, after)| *after == theirs.operations).map_or(0, |at| at + 1)
            }
            None => 0,
        };
        let wants_all = |link: &&Link| link.rights.contains(Rights::READ) && scope.is_within(link);
        match links.values().filter(wants_all).map(arrived).min() {
            Some(edits) => self.end(cx.now, edits),
            None => self.forget(),
        }
    }

    /// Notes that all connected devices have this many of the open edits.
    fn end(&mut self, now: Duration, edits: usize) {
        for (since, _) in self.open.drain(..edits) {
            if self.ms.len() == DELAYS {
                self.ms.pop_front();
            }
            self.ms.push_back(u32::try_from((now - since).as_millis()).unwrap_or(u32::MAX));
        }
    }

    /// Forgets the edits that are being measured, since their delays cannot be known any more.
    pub(crate) fn forget(&mut self) {
        self.open.clear();
    }
}
