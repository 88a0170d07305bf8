//! Remembers which own devices have not confirmed that they know of a lost one (NODE-164).
//!
//! Such a device still gives the lost one its folders. So it is dialled, and the user is told of it.

use std::collections::BTreeSet;

use cs_identity::NodeId;
use cs_proto::api::{Condition, ConditionKind, Subject};
use cs_proto::build;

use crate::base::context::Context;
use crate::node::people::losses;

/// The key prefix of the records. The IDs of the lost device and of the other one follow. A record has its end.
const UNTOLD: &[u8] = b"own/untold/";

/// The user may have revoked it there too, which this device cannot learn. So the reminder ends.
const REMINDER_MS: u64 = 30 * 24 * 60 * 60 * 1000;

pub(super) fn add(cx: &mut Context, lost: &NodeId, other: &NodeId) {
    let until_unix_ms = cx.unix_ms() + REMINDER_MS;
    cx.store.put_local(&key(lost, other), &until_unix_ms.to_le_bytes());
}

/// Removes the records that have ended, or for which `is_settled(lost, other)`. Returns whether there were any.
pub(super) fn settle(cx: &mut Context, is_settled: impl Fn(&Context, &NodeId, &NodeId) -> bool) -> bool {
    let mut over = records(cx);
    over.retain(|(lost, other)| !is_open(cx, lost, other) || is_settled(cx, lost, other));
    over.iter().for_each(|(lost, other)| cx.store.remove_local(&key(lost, other)));
    !over.is_empty()
}

/// Returns the devices that must still hear of a loss.
pub(crate) fn devices(cx: &Context) -> BTreeSet<NodeId> {
    records(cx).into_iter().map(|(_, other)| other).collect()
}

pub(crate) fn conditions(cx: &Context) -> Vec<Condition> {
    let condition = |(lost, other): (NodeId, NodeId)| {
        let id = lost.short();
        let text = format!(
            "Your device {} has not confirmed that {} is revoked, and may still give it folders.",
            other.short(),
            cx.called(&lost)
        );
        let condition = Condition::new(ConditionKind::LeftOpen, text)
            .with_remedy(format!("Run `cosync revoke {id}` there."))
            .about(Subject::Device(other.to_string()));
        build!(Condition { name: cx.called(&other), ..condition })
    };
    records(cx).into_iter().filter(|(lost, other)| is_open(cx, lost, other)).map(condition).collect()
}

fn is_open(cx: &Context, lost: &NodeId, other: &NodeId) -> bool {
    losses::is_lost(cx, lost) && cx.unix_ms() < cx.store.count(&key(lost, other))
}

fn records(cx: &Context) -> Vec<(NodeId, NodeId)> {
    let parse = |(key, _): (Vec<u8>, Vec<u8>)| {
        let lost = NodeId::from_bytes(key.strip_prefix(UNTOLD)?.first_chunk()?).ok()?;
        Some((lost, NodeId::from_bytes(key.last_chunk()?).ok()?))
    };
    cx.store.local_prefix(UNTOLD).into_iter().filter_map(parse).collect()
}

fn key(lost: &NodeId, other: &NodeId) -> Vec<u8> {
    [UNTOLD, lost.as_bytes(), other.as_bytes()].concat()
}
