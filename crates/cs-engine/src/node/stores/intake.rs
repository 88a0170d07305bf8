//! Gives a space the history in the pages of a store. Pages have no order, so their entries are sorted first.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{Action, Statement};
use cs_identity::{OpId, Rights, Signed};
use cs_keeper::stand_in::Kind;
use minicbor::bytes::ByteVec;

use crate::backup::Items;
use crate::base::context::Context;
use crate::replica::eras::shut_out;
use crate::space::Space;

/// The most operations that are taken in one step, so that the node stays responsive.
const AT_ONCE: usize = 2048;

pub(super) struct Intake {
    /// Each after those that it names.
    statements: Vec<Signed<Statement>>,
    /// The newest first.
    operations: Vec<ByteVec>,
}

impl Intake {
    pub(super) fn new(cx: &Context, entries: Vec<(Kind, Vec<u8>)>) -> Self {
        let (statements, operations): (Vec<_>, _) =
            entries.into_iter().partition(|(kind, _)| *kind == Kind::Statement);
        let statements =
            statements.iter().filter_map(|(_, bytes)| Signed::<Statement>::from_bytes(bytes).ok());
        let mut operations = Vec::from_iter(operations.into_iter().map(|(_, bytes)| ByteVec::from(bytes)));
        operations.sort_by_cached_key(|bytes| {
            std::cmp::Reverse(cx.store.unverified(bytes).map(|it| it.value().clock))
        });
        Self { statements: in_causal_order(statements.map(|it| (it.id(), it)).collect()), operations }
    }

    pub(super) fn statements(&self) -> Vec<ByteVec> {
        self.statements.iter().map(|it| it.bytes().to_vec().into()).collect()
    }

    /// Drops the statements of other eras, which only the user can choose. Returns whether one of these
    /// eras is later than that of the space, and is from a member.
    pub(super) fn drop_other_eras(&mut self, space: &Space) -> bool {
        let (members, mut dropped, mut has_later) = (&space.replica.members, BTreeSet::new(), false);
        let since_ms = members.graph.succession().map_or(0, |own| own.unix_ms);
        self.statements.retain(|it| {
            let begins = matches!(it.action, Action::Succeed { .. }) && members.graph.get(&it.id()).is_none();
            has_later |= begins
                && it.unix_ms > since_ms
                && members.ever_had(&it.author, Rights::WRITE)
                && shut_out(&members.graph).all(|lost| *lost != it.author);
            !((begins || named(it).any(|id| dropped.contains(id))) && dropped.insert(it.id()))
        });
        has_later
    }

    /// Gives the space the next part. Returns whether that was the last one.
    pub(super) fn step(&mut self, cx: &mut Context, space: &mut Space) -> bool {
        let operations = self.operations.split_off(self.operations.len().saturating_sub(AT_ONCE));
        space.take_history(cx, Items { statements: self.statements(), operations });
        self.statements.clear();
        self.operations.is_empty()
    }
}

fn named(statement: &Statement) -> impl Iterator<Item = &OpId> {
    statement.heads.iter().chain(&statement.backlink)
}

/// Sorts statements by their time, but each after those that it names.
fn in_causal_order(mut left: BTreeMap<OpId, Signed<Statement>>) -> Vec<Signed<Statement>> {
    let (mut stack, mut sorted) = (Vec::from_iter(left.keys().copied()), Vec::new());
    stack.sort_by_key(|id| std::cmp::Reverse(left[id].unix_ms));
    while let Some(id) = stack.pop() {
        match left.get(&id).and_then(|it| named(it).find(|earlier| left.contains_key(earlier))) {
            Some(earlier) => stack.extend([id, *earlier]),
            None => sorted.extend(left.remove(&id)),
        }
    }
    sorted
}
