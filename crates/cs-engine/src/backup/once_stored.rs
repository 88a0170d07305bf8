//! Which backups have ever had a version. That tells a lost version from one that they never got.
//!
//! The record of a version says that while it lasts. A row here has what a record no longer says.

use std::collections::BTreeSet;

use cs_identity::SpaceId;

use crate::base::context::Context;

/// The key prefix. The space's ID and the short ID of the version follow. The row has a bit for each backup.
const ONCE: &[u8] = b"kept-once/";

pub(super) fn backups(cx: &Context, space: &SpaceId, version: u64) -> u64 {
    cx.store.count(&key(space, &version.to_le_bytes()))
}

pub(super) fn add(cx: &mut Context, space: &SpaceId, version: u64, bits: u64) {
    if bits == 0 {
        return;
    }
    let before = backups(cx, space, version);
    if bits & !before != 0 {
        cx.store.put_local(&key(space, &version.to_le_bytes()), &(before | bits).to_le_bytes());
    }
}

/// Forgets all other versions.
pub(super) fn retain(cx: &mut Context, space: &SpaceId, versions: &BTreeSet<u64>) {
    for (key, _) in cx.store.local_prefix(&key(space, &[])) {
        if key.last_chunk().is_none_or(|version| !versions.contains(&u64::from_le_bytes(*version))) {
            cx.store.remove_local(&key);
        }
    }
}

fn key(space: &SpaceId, version: &[u8]) -> Vec<u8> {
    [ONCE, space.as_bytes(), version].concat()
}
