//! Records which of the user's devices are lost (NODE-164).
//!
//! Each device has a count, which rises when the user revokes it, and when the user admits it again. So it is
//! odd while the device is lost, and of two counts the higher one is newer.

use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::base::context::Context;
use crate::node::people::devices;

/// The key prefix of the counts.
const COUNT: &[u8] = b"own/losses/";

pub(crate) fn is_lost(cx: &Context, device: &NodeId) -> bool {
    count(cx, device) % 2 == 1
}

/// Returns the counts of all devices that were ever lost.
pub(crate) fn counts(cx: &Context) -> BTreeMap<NodeId, u64> {
    devices::by_device(cx, COUNT).into_iter().map(|(device, _)| (device, count(cx, &device))).collect()
}

/// Notes that the user has revoked a device, or has admitted it again.
pub(crate) fn set(cx: &mut Context, device: &NodeId, is_lost_now: bool) {
    if is_lost(cx, device) != is_lost_now {
        raise(cx, device, count(cx, device).saturating_add(1));
    }
}

/// Takes a count if it is newer. Returns whether it is.
pub(crate) fn raise(cx: &mut Context, device: &NodeId, new: u64) -> bool {
    let is_newer = new > count(cx, device);
    if is_newer {
        cx.store.put_local(&[COUNT, device.as_bytes()].concat(), &new.to_le_bytes());
    }
    is_newer
}

pub(crate) fn count(cx: &Context, device: &NodeId) -> u64 {
    cx.store.count(&[COUNT, device.as_bytes()].concat())
}
