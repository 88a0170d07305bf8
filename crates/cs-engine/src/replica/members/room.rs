//! The limits that a space can reach as it gets old (NODE-82). They count the statements of one era,
//! so the way on is a succession (NODE-72).

use std::collections::BTreeMap;

use cs_identity::Signed;
use cs_identity::control::{Action, MAX_POLICIES_OF_A_PREFIX, MAX_STATEMENTS, Statement};
use cs_proto::api::{Condition, ConditionKind};
use cs_proto::wire::SHORTENING;

use crate::base::context::Context;
use crate::replica::Replica;

/// The most endorsements. An attacker could otherwise fill a space by forking a log on purpose.
pub(crate) const MAX_ENDORSEMENTS: usize = MAX_STATEMENTS / 4;

/// The most versions that are ever removed. Their lists must fit into a welcome (NODE-6).
const MAX_REMOVED: usize = 4_000_000;

/// The bytes of statements that fit into a welcome, less those for its framing.
const MAX_BYTES: usize = 60 << 20;

/// With a shorter chain of managers left, a device cannot make a recovery key that works fully.
const LEAST_DEPTH: u8 = 3;

const SUCCEED: &str =
    "`cosync succeed` continues the space with new capacity, and keeps its files and members.";

/// The advice for a manager that is too far from the creator of the space.
pub(crate) const RENEW: &str = "Run `cosync invite --manage` on the device that created the space, and `cosync join \
                                CODE` here. Without that device, run `cosync succeed`.";

/// Something of which a space has a limited amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limit {
    Statements,
    Bytes,
    Removed,
    Policies,
    Endorsements,
}

impl Limit {
    const ALL: [Self; 5] = [Self::Statements, Self::Bytes, Self::Removed, Self::Policies, Self::Endorsements];

    /// Returns how much of it is used, in percent.
    fn used(self, replica: &Replica) -> usize {
        let graph = &replica.members.graph;
        let (used, most) = match self {
            Self::Statements => return graph.used_percent(),
            Self::Bytes => (graph.statements_of_era().map(|it| it.bytes().len()).sum(), MAX_BYTES),
            Self::Removed => (graph.statements_of_era().map(listed).sum(), MAX_REMOVED),
            Self::Policies => (most_policies(replica), MAX_POLICIES_OF_A_PREFIX),
            Self::Endorsements => (endorsements(replica), MAX_ENDORSEMENTS),
        };
        used * 100 / most
    }

    /// Returns what uses it up, and what stops then.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Statements | Self::Bytes => {
                ("changes of members and keys", "devices may fail to join, and old versions stay for ever")
            }
            Self::Removed => ("removed versions", "old versions stay for ever"),
            Self::Policies => ("changes of policies", "policies cannot be set"),
            Self::Endorsements => ("edits of restored devices", "such edits do not count"),
        }
    }

    fn notice(self, percent: usize) -> Option<String> {
        let (what, stops) = self.words();
        match percent {
            ..75 => None,
            75..100 => Some(format!(
                "This space has used three quarters of its capacity for {what}. When that is full, {stops}."
            )),
            _ => Some(format!("This space has no more capacity for {what}, so {stops}.")),
        }
    }
}

/// Whether the space has room for more lists of removed versions.
pub(crate) fn may_list_versions(replica: &Replica) -> bool {
    [Limit::Statements, Limit::Bytes, Limit::Removed].iter().all(|limit| limit.used(replica) < 100)
}

pub(crate) fn endorsements(replica: &Replica) -> usize {
    replica.members.graph.statements_of_era().filter(|it| matches!(it.action, Action::Endorse { .. })).count()
}

/// Returns the number of versions that a statement lists. Each takes 9 bytes.
fn listed(statement: &Signed<Statement>) -> usize {
    match &statement.action {
        Action::Extension { kind: SHORTENING, body } => body.len() / 9,
        _ => 0,
    }
}

fn most_policies(replica: &Replica) -> usize {
    let mut counts = BTreeMap::new();
    for statement in replica.members.graph.statements_of_era() {
        if let Action::Policy { prefix, .. } = &statement.action {
            *counts.entry(prefix).or_default() += 1;
        }
    }
    counts.into_values().max().unwrap_or(0)
}

/// Warns a manager of the limit that is nearest, and names the way on.
pub(crate) fn notice(cx: &Context, replica: &Replica) -> Option<Condition> {
    let depth = replica.members.depth_of(&cx.me)?;
    let (percent, limit) = Limit::ALL.map(|it| (it.used(replica), it)).into_iter().max_by_key(|it| it.0)?;
    let nearest = limit.notice(percent).map(|text| Condition::new(ConditionKind::Succession, text));
    nearest.map(|it| it.with_remedy(SUCCEED)).or_else(|| {
        let what = "The right to manage was passed on so often that this device can hardly use it.";
        (depth < LEAST_DEPTH).then(|| Condition::new(ConditionKind::Succession, what).with_remedy(RENEW))
    })
}
