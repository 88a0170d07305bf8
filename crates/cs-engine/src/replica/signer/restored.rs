//! Keeps a device that was restored from a backup from forking its statements (NODE-43).
//!
//! Such a device may have forgotten statements that it signed. Another one in their place would
//! cost it the right to manage for ever. So it signs none until it has reconciled with a member.
//! All members may be gone, which is why its user can lift this rule.
//!
//! That member may have been away too, and lack the same statements. So for a while, the device
//! does not replace an epoch only because it is old. The backup often lacks just such a statement.

use std::time::Duration;

use cs_proto::api::{Condition, ConditionKind};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;
use crate::replica::signer::Signer;

/// The key prefix of the time at which the device last stopped waiting for a member, in Unix
/// milliseconds. The space's ID follows.
const RETURNED: &[u8] = b"restored/";

/// The time in which a member that knows the forgotten statements is expected to connect.
const CAUTION_MS: u64 = 30 * 24 * 60 * 60 * 1000;

impl Signer {
    /// Sets whether this device waits for a member before it signs statements. Returns whether
    /// that is a change.
    pub(crate) fn set_restored(&mut self, cx: &mut Context, replica: &Replica, is_restored: bool) -> bool {
        let is_change = std::mem::replace(&mut self.is_restored, is_restored) != is_restored;
        if is_change {
            cx.store.put_local(&[RETURNED, replica.id.as_bytes()].concat(), &cx.unix_ms().to_le_bytes());
        }
        is_change
    }

    pub(crate) fn check_not_restored(&self) -> Result<(), Fault> {
        if self.is_restored { Err(Fault::Restored) } else { Ok(()) }
    }

    /// Tells a manager why it cannot change members now.
    pub(crate) fn restored_notice(&self, cx: &Context, replica: &Replica) -> Option<Condition> {
        (self.is_restored && replica.members.may_invite(cx).is_ok()).then(|| {
            let text = format!("This device cannot invite or revoke yet: {}.", Fault::Restored);
            Condition::new(ConditionKind::Restored, text).with_remedy(ADVICE)
        })
    }
}

/// Returns for how long this device still avoids statements that can wait.
pub(crate) fn caution_left(cx: &Context, replica: &Replica) -> Duration {
    let since = cx.unix_ms().abs_diff(cx.store.count(&[RETURNED, replica.id.as_bytes()].concat()));
    Duration::from_millis(CAUTION_MS.saturating_sub(since))
}

/// What the user of a restored device can do.
pub(crate) const ADVICE: &str = "Start cosync on another device of the space, and let both connect. \
                                 If all others are gone permanently, run `cosync device take-over`.";
