//! Decides when a manager begins an epoch, and makes sure that each reader has its key.
//!
//! If two managers act at the same time, there may be no epoch to write with, or a reader may lack
//! its key (NODE-15). A manager then begins an epoch, or seals the present key for the reader. If
//! the policy restricts older content, it always begins an epoch. Until then, the reader writes
//! nothing.

use std::time::Duration;

use cs_crypto::epoch::EpochId;
use cs_identity::control::Action;
use cs_identity::{NodeId, Rights};

use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::replication::Links;
use crate::replica::signer::restored::caution_left;

/// How long other managers wait for the manager whose statement made a new epoch necessary.
const MEND_KEYS_AFTER: Duration = Duration::from_secs(2);

/// The longest wait before the age of an epoch is checked again. The wall clock may jump, and `now`
/// may stand still while a machine sleeps.
const LOOK_AT_AGE_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

/// The schedule of key rotation.
#[derive(Default)]
pub(crate) struct Rotation {
    /// When this device next checks whether an epoch must begin, or a reader lacks its key.
    check_at: Option<Duration>,
    /// The outgoing members for whom this device has begun an epoch. A manager whose clock is behind may give them
    /// its key, and the two must not take turns.
    shut_out: Vec<NodeId>,
}

impl Rotation {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.check_at
    }

    /// Plans the next check of the keys. It is soon if an epoch or a reader's key is missing, and
    /// otherwise when the epoch is old.
    pub(crate) fn plan(&mut self, cx: &Context, replica: &Replica, links: &Links) {
        self.check_at = None;
        if replica.members.may_invite(cx).is_err() {
            return;
        }
        let is_lacking = !replica.members.to_see_off(cx, links).is_empty()
            || replica.keys.must_rotate()
            || !replica.keys.unserved(&replica.members.staying_readers()).is_empty()
            || with_gap(replica).is_some();
        let until_due = until_old(cx, replica).map(|left| left.clamp(MEND_KEYS_AFTER, LOOK_AT_AGE_AFTER));
        let after = if is_lacking { Some(MEND_KEYS_AFTER) } else { until_due };
        self.check_at = after.map(|after| cx.now + after);
    }

    /// Returns whether a manager must begin an epoch before it writes. An outgoing member could otherwise read
    /// that operation, if it is invited again.
    pub(crate) fn is_due_before_writing(&mut self, cx: &Context, replica: &Replica) -> bool {
        let outgoing = Vec::from_iter(replica.members.outgoing());
        let new = Vec::from_iter(outgoing.iter().copied().filter(|who| !self.shut_out.contains(who)));
        self.shut_out = outgoing;
        let has_key = !new.is_empty() && replica.keys.unserved(&new) != new;
        (has_key || replica.keys.must_rotate()) && replica.members.may_invite(cx).is_ok()
    }

    /// Notes that the epoch before an operation could not begin.
    pub(crate) fn retry(&mut self) {
        self.shut_out.clear();
    }

    /// Returns whether the keys are to be checked now.
    pub(crate) fn begin_check(&mut self, cx: &Context, replica: &Replica, is_caught_up: bool) -> bool {
        if self.check_at.is_none_or(|at| at > cx.now) {
            return false;
        }
        // If the disk refuses the statement, this is tried again after the next statement, or after
        // a day.
        self.check_at = Some(cx.now + LOOK_AT_AGE_AFTER);
        // A device that may not sign yet checks again once it may.
        if replica.keys.is_empty() || replica.members.may_invite(cx).is_err() || !is_caught_up {
            self.check_at = None;
            return false;
        }
        true
    }
}

/// Returns the statement that begins the epoch that is due, or that gives the present key to
/// readers who lack it.
pub(crate) fn due_epoch(cx: &mut Context, replica: &Replica) -> Option<Action> {
    let readers = replica.members.staying_readers();
    let is_old = until_old(cx, replica).is_some_and(|left| left.is_zero());
    let unserved = replica.keys.unserved(&readers);
    if replica.keys.must_rotate() || is_old || !unserved.is_empty() && !replica.members.gives_history() {
        Some(replica.keys.next_epoch(cx, replica.id, &readers))
    } else if unserved.is_empty() {
        None
    } else {
        replica.keys.box_for(cx, replica.id, &unserved)
    }
}

/// Returns a reader that lacks an epoch, although it has all that its inviter knew. So it was given the history.
pub(crate) fn with_gap(replica: &Replica) -> Option<NodeId> {
    let graph = &replica.members.graph;
    let has_gap = |reader: &NodeId| {
        let lacked = Vec::from_iter(replica.keys.lacked_by(reader));
        let Some((grant, _)) =
            graph.grants_of(reader).pop().filter(|_| lacked.first().is_some_and(|it| it.number > 0))
        else {
            return false;
        };
        graph.statements().filter(|it| graph.knows(&grant, &it.id())).all(|known| match known.action {
            Action::Epoch { number, root_commitment, .. } => {
                !lacked.contains(&&EpochId { number, commitment: root_commitment })
            }
            _ => true,
        })
    };
    let devices = replica.members.staying_readers().into_iter();
    devices.filter(|_| replica.members.gives_history()).find(has_gap)
}

/// Returns the time until this device must replace the present epoch because of its age. `None`
/// if another device must.
fn until_old(cx: &Context, replica: &Replica) -> Option<Duration> {
    let members = replica.members.graph.members().into_iter();
    let managers = members.filter(|(_, rights)| rights.contains(Rights::MANAGE));
    let left = replica.keys.until_old(cx, &managers.map(|(who, _)| *who.as_bytes()).collect())?;
    Some(left.max(caution_left(cx, replica)))
}
