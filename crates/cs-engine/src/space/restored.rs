//! Keeps a device that was restored from a backup from forking its statements (NODE-43).
//!
//! Such a device may have forgotten statements that it signed. Another one in their place would
//! cost it the right to manage for ever. So it signs none until it has reconciled with a member.
//! All members may be gone, which is why its user can lift this rule.
//!
//! That member may have been away too, and lack the same statements. So for a while, the device
//! does not replace an epoch only because it is old. The backup often lacks just such a statement.

use std::time::Duration;

use crate::commands::{Answer, done};
use crate::context::Context;
use crate::fault::Fault;
use crate::space::Space;
use crate::spaces::Spaces;

/// The key in the store for the stamp that the state directory had when the store was written.
const STAMP: &[u8] = b"stamp";

/// The key prefix of the time at which the device last stopped waiting for a member, in Unix
/// milliseconds. The space's ID follows.
const RETURNED: &[u8] = b"restored/";

/// The time in which a member that knows the forgotten statements is expected to connect.
const CAUTION_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// What the user of a restored device can do.
pub(crate) const ADVICE: &str = "Start cosync on another device of the space, and let both connect. If all others \
                                 are gone for good, run `cosync device take-over`.";

/// Compares the stamp that the state directory has at the start with the stored one. A copy of
/// the directory has another stamp.
pub(crate) fn check_stamp(cx: &mut Context, spaces: &mut Spaces, found: &[u8]) {
    if cx.store.local(STAMP).is_none_or(|stored| stored == found) {
        return;
    }
    for space in spaces.values_mut() {
        let has_others = !space.is_caught_up(cx);
        space.set_restored(cx, has_others);
    }
}

/// Renews the stamp and stores it at once, or the next start would take the directory for a
/// copy. So the stamp stays as it is while the store cannot be written.
pub(crate) fn keep_stamp(cx: &mut Context, renew: impl FnOnce() -> Vec<u8>) {
    if cx.store.broken().is_none() && cx.store.commit().is_ok() {
        cx.store.put_local(STAMP, &renew());
        // If this fails, it is tried again before the next output.
        let _ = cx.store.commit();
    }
}

/// Fails if this device may not sign statements in one of its spaces, since it was restored.
pub(crate) fn check_none_restored(spaces: &Spaces) -> Result<(), Fault> {
    spaces.values().try_for_each(Space::check_not_restored)
}

/// Lets this device sign statements in all spaces, without waiting for another member.
pub(crate) fn take_over(cx: &mut Context, spaces: &mut Spaces) -> Answer {
    if check_none_restored(spaces).is_ok() {
        return done("This device does not wait for another one, so nothing was changed.".to_owned());
    }
    spaces.values_mut().for_each(|space| space.set_restored(cx, false));
    done(
        "This device can invite and revoke again. If an old device comes back and knows of changes to members \
         that the backup lacks, this one loses that right."
            .to_owned(),
    )
}

impl Space {
    pub(crate) fn set_restored(&mut self, cx: &mut Context, is_restored: bool) {
        if std::mem::replace(&mut self.is_restored, is_restored) != is_restored {
            self.keep_settings(cx);
            cx.store.put_local(&[RETURNED, self.id.as_bytes()].concat(), &cx.unix_ms().to_le_bytes());
        }
    }

    /// Returns for how long this device still avoids statements that can wait.
    pub(crate) fn caution_left(&self, cx: &Context) -> Duration {
        let since = cx.unix_ms().abs_diff(cx.store.count(&[RETURNED, self.id.as_bytes()].concat()));
        Duration::from_millis(CAUTION_MS.saturating_sub(since))
    }

    pub(crate) fn check_not_restored(&self) -> Result<(), Fault> {
        if self.is_restored { Err(Fault::Restored) } else { Ok(()) }
    }

    /// Tells a manager why it cannot change members now.
    pub(crate) fn restored_notice(&self, cx: &Context) -> Option<String> {
        (self.is_restored && self.replica.members.may_invite(cx).is_ok())
            .then(|| format!("This device cannot invite or revoke yet: {}.", Fault::Restored))
    }
}
