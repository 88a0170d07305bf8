//! Finds out whether the state directory was restored or copied (NODE-43).
//!
//! [`crate::replica::signer::restored`] says what follows from that in each space.

use crate::base::answer::{Answer, done};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::projection::doubt_unsigned_texts;
use crate::space::spaces::Spaces;

/// The key in the store for the stamp that the state directory had when the store was written.
const STAMP: &[u8] = b"stamp";

/// Compares the stamp that the state directory has at the start with the stored one. A copy of
/// the directory has another stamp.
pub(crate) fn check_stamp(cx: &mut Context, spaces: &mut Spaces, found: &[u8]) {
    if cx.store.local(STAMP).is_none_or(|stored| stored == found) {
        return;
    }
    for space in spaces.values_mut() {
        let has_others = !space.signer.is_alone(cx, &space.replica);
        space.set_restored(cx, has_others);
    }
}

/// Treats a salvaged store as a restored one. Even a space that seems to have no other member may have lost
/// the statement that admitted one.
pub(crate) fn note_salvage(cx: &mut Context, spaces: &mut Spaces, has_met_others: bool) {
    doubt_unsigned_texts(cx);
    if has_met_others {
        spaces.values_mut().for_each(|space| space.set_restored(cx, true));
    }
}

/// Renews the stamp and stores it at once, or the next start would take the directory for a
/// copy. So the stamp stays as it is while the store cannot be written.
pub(crate) fn keep_stamp(cx: &mut Context, renew: impl FnOnce() -> Vec<u8>) {
    cx.is_stamp_due = false;
    if cx.store.broken().is_none() && cx.store.commit().is_ok() {
        cx.store.put_local(STAMP, &renew());
        // If this fails, it is tried again before the next output.
        let _ = cx.store.commit();
    }
}

/// Fails if this device may not sign statements in one of its spaces, since it was restored.
pub(crate) fn check_none_restored(spaces: &Spaces) -> Result<(), Fault> {
    spaces.values().try_for_each(|space| space.signer.check_not_restored())
}

/// Lets this device sign statements in all spaces, without waiting for another member.
pub(crate) fn take_over(cx: &mut Context, spaces: &mut Spaces) -> Answer {
    if check_none_restored(spaces).is_ok() {
        return done("This device does not wait for another one, so nothing was changed.".to_owned());
    }
    for space in spaces.values_mut() {
        space.set_restored(cx, false);
        space.settle(cx);
    }
    done(
        "This device can invite and revoke again. If an old device comes back and knows of changes to members \
         that the backup lacks, this one loses that right."
            .to_owned(),
    )
}
