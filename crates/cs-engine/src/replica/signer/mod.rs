//! Decides whether this device may sign, and with which key.
//!
//! Every node freezes a log that has forked (NODE-13). [`Signer`] avoids forks, and repairs them:
//!
//! - This file keeps edits as drafts until signing is safe. `operations` signs them.
//! - `restored` holds back the statements of a device that was restored from a backup.
//! - `endorsement` lets the content of a forked log count again.
//! - `spare_keys` gives the device another key where its own log has forked.
//!
//! `unwatched` dates the edits that were made while the node did not run.
//!
//! # Drafts (NODE-16)
//!
//! **Why.** The state of a device may have been restored from a backup. It then does not know which
//! operations it signed after the backup. If it signed new ones under the same numbers, its log
//! would fork, and every node would freeze it. So after a start, a device signs nothing until it
//! has reconciled with another member. That member returns the operations that the device has
//! forgotten.
//!
//! **How.** Until then, each edit is a draft. Like an operation, a draft is stored and shown in the
//! folder, and later edits can follow it. Its ID is known on this device only. Afterwards drafts
//! are signed in their order. Each continues the device's log after its newest operation, but
//! replaces only the versions that the edit had seen. So it never replaces a version that the
//! device had forgotten.

mod endorsement;
mod operations;
pub(crate) mod restored;
pub(crate) mod spare_keys;
mod unwatched;

use std::time::Duration;

use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::signer::endorsement::Endorsement;
use crate::replica::signer::spare_keys::SpareKeys;
use crate::replica::signer::unwatched::Unwatched;

/// The wait before another attempt to sign drafts, after a key or disk space was missing.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// What this device needs to sign in one space without forking its logs.
#[derive(Default)]
pub(crate) struct Signer {
    /// Whether this device knows all operations that it has signed here.
    is_caught_up: bool,
    /// Whether the state directory is a copy, and no member has been met since (see `restored`).
    is_restored: bool,
    /// When this device next tries to sign its drafts.
    sign_at: Option<Duration>,
    endorsement: Endorsement,
    spare_keys: SpareKeys,
    pub(crate) unwatched: Unwatched,
}

impl Signer {
    pub(crate) fn new(is_restored: bool) -> Self {
        Self { is_restored, ..Self::default() }
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        [self.sign_at, self.endorsement.at, self.spare_keys.look_at].into_iter().flatten().min()
    }

    /// Whether this device may sign here now. It must know its past operations, no earlier draft
    /// may wait, and its clock must not be ahead.
    pub(crate) fn may_sign(&self, cx: &Context, replica: &Replica) -> bool {
        self.is_caught_up && replica.drafts.len() == 0 && !cx.is_ahead
    }

    /// Whether this device knows all operations that it has signed here. That is so if it has
    /// caught up with another member since the start, or if there is no other member.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.is_caught_up
    }

    /// Whether no member can have an operation that this device has forgotten.
    pub(crate) fn is_alone(&self, cx: &Context, replica: &Replica) -> bool {
        // A lost statement may have admitted another member.
        replica.members.is_alone(cx) && !(self.is_restored && replica.has_unjudged())
    }

    /// Notes that this device has all operations that it signed: a member has sent everything, there is
    /// none, or the space is new.
    pub(crate) fn note_caught_up(&mut self) {
        self.is_caught_up = true;
    }

    /// Notes that a peer sent an operation or statement of this device that was not here. There may
    /// be more of them.
    pub(crate) fn forgot_past(&mut self) {
        self.is_caught_up = false;
    }

    /// Schedules signing the drafts. Call it after an event that they may have waited for.
    pub(crate) fn sign_soon(&mut self, cx: &Context, replica: &Replica) {
        if replica.drafts.len() > 0 {
            self.sign_at = Some(cx.now);
        }
    }

    /// Plans another attempt to sign the drafts.
    pub(crate) fn sign_later(&mut self, cx: &Context) {
        self.sign_at = Some(cx.now + RETRY_AFTER);
    }

    /// Returns whether the drafts are to be signed now.
    pub(crate) fn begin_signing(&mut self, cx: &Context, replica: &Replica) -> bool {
        if self.sign_at.is_none_or(|at| at > cx.now) {
            return false;
        }
        self.sign_at = None;
        let may_write = replica.keys.writing().is_some() || replica.members.may_invite(cx).is_ok();
        self.has_caught_up() && replica.drafts.len() > 0 && may_write && !cx.is_ahead
    }
}

/// The reason shown while [`Context::is_ahead`] stops this device from sharing edits. The text does
/// not say which clock is wrong, since either may be.
pub(crate) const WAITS_FOR_CLOCK: &str =
    "this device's clock is more than 12 hours ahead of those of all connected devices";
