//! Requests about the copies of files: `safe`, and the question before `revoke`.

use std::time::Duration;

use cs_proto::api::{CopiesQuery, LastCopies, LastCopiesQuery, Problem, Reply};
use cs_proto::build;

use crate::commands::{Answer, rel_path};
use crate::context::Context;
use crate::people::trust;
use crate::spaces::Spaces;

/// Reports what would be lost with this device.
pub(super) fn safe(cx: &Context, spaces: &Spaces, query: CopiesQuery) -> Answer {
    let mut copies = spaces[&spaces.find(query.space.as_deref())?].copies();
    copies.within = query.within_s.map_or(copies.within, Duration::from_secs);
    let path = query.path.map(rel_path).transpose()?;
    let mut safety = copies.safety(cx, path.as_ref());
    if query.each {
        safety.each = copies.safety_of_each(cx, path.as_ref());
    }
    safety.holdings = copies.devices(cx);
    trust::name_devices(cx, safety.holdings.iter_mut());
    trust::name_keepers(cx, &mut safety.keepers);
    Ok(Reply::Safe(safety))
}

/// Reports what would be lost with another member.
pub(super) fn last_copies(
    cx: &Context,
    spaces: &Spaces,
    query: &LastCopiesQuery,
) -> Result<LastCopies, Problem> {
    let id = spaces.find(query.space.as_deref())?;
    let member = trust::find_device(cx, spaces, Some(&id.to_string()), &query.node, &cx.petnames())?;
    Ok(build!(LastCopies { warning: spaces[&id].copies().last_copies_on(cx, member) }))
}
