//! Decides whether a statement is accepted, which depends only on the statement's past (rule
//! ID-12).

use alloc::vec::Vec;

use thiserror::Error;

use super::action::{Action, Frontier, Grant, Mark};
use super::history::{At, Candidate, Past, View};
use super::policy::Grantors;
use super::standing::Standing;
use crate::area::Rights;
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::path::BlindPath;

/// Maximum number of cuts of one grant in a statement's past. One cut ends a grant, and further
/// cuts can narrow its frontier. Each cut adds to the cost of every later verdict under the grant.
pub const MAX_CUTS_OF_A_GRANT: usize = 64;

/// Maximum number of policies of one prefix in a statement's past and era. Every grant below the
/// prefix is checked against them.
pub const MAX_POLICIES_OF_A_PREFIX: usize = 1024;

/// Why a statement is refused. Only its past decides, so every replica refuses it, at any time.
/// Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Error)]
#[non_exhaustive]
pub enum StatementFault {
    /// It belongs to another space.
    #[error("it belongs to another space")]
    WrongSpace,
    /// The backlink does not name the author's statement with the previous sequence number.
    #[error("the backlink is not its author's previous statement")]
    BadBacklink,
    /// The claimed time is before that of the author's previous statement.
    #[error("the claimed time goes backwards")]
    Backwards,
    /// The statement's past shows a fork of its author's log.
    #[error("its author's log is forked")]
    Forked,
    /// The past has no grant with this ID.
    #[error("its author had seen no such grant")]
    NoSuchGrant,
    /// The author does not hold the parent grant.
    #[error("the parent grant belongs to someone else")]
    NotHolder,
    /// The grant is wider than its parent in area, rights or depth.
    #[error("the grant is wider than its parent")]
    Widens,
    /// The claimed time is outside the parent grant's range.
    #[error("the claimed time is outside the parent grant")]
    OutsideTime,
    /// In the statement's past, the author's grant is revoked or its chain is void.
    #[error("its author had seen the grant revoked")]
    Revoked,
    /// No grant in the past entitles the author to this statement.
    #[error("its author has no right to sign this")]
    NoAuthority,
    /// A mark in the frontier is not a statement of that author in the past.
    #[error("the frontier names a statement that its author had not seen")]
    BadFrontier,
    /// A policy does not let the author pass on grants here.
    #[error("a policy does not let its author grant here")]
    PolicyForbids,
    /// The past holds [`MAX_POLICIES_OF_A_PREFIX`] policies of this prefix.
    #[error("too many policies of one prefix")]
    TooManyPolicies,
    /// The past holds [`MAX_CUTS_OF_A_GRANT`] cuts of this grant.
    #[error("too many cuts of one grant")]
    TooManyCuts,
    /// The recovery does not name the last guardians statement in its past, or its author is not a
    /// guardian.
    #[error("its author is not a guardian of the space")]
    NotGuardians,
    /// The recovery has too few co-signatures, or a co-signature is invalid or not a guardian's.
    #[error("too few guardians agreed")]
    TooFewGuardians,
    /// It is a succession, or it does not build on the succession that this graph follows.
    #[error("it belongs to another era of the space")]
    OtherEra,
}

impl Standing {
    pub(crate) fn judge(&self, candidate: &Candidate) -> Result<(), StatementFault> {
        let Candidate { statement, past } = candidate;
        let (view, author) = (View::Past(past), statement.author);
        let forked = self.history.is_taken(&author, statement.seq, view)
            || self
                .history
                .fork_of(&author, self.history.era(), view)
                .is_some_and(|fork| fork <= statement.seq);
        if forked {
            return Err(StatementFault::Forked);
        }
        let root = BlindPath::root();
        let (right, prefix) = match &statement.value().action {
            Action::Grant { .. } => return self.judge_grant(candidate),
            Action::Cut { grant, .. } if self.is_closing(&author, grant) => return Ok(()),
            Action::Cut { grant, frontier, .. } => return self.judge_cut(candidate, grant, frontier),
            Action::Recover { .. } => return self.judge_recovery(statement, past),
            Action::Guardians { .. } if self.root() == Some(author) => return Ok(()),
            Action::Guardians { .. } => return Err(StatementFault::NoAuthority),
            // The graph accepts the genesis of its own space without this check. Any other genesis
            // belongs to another space.
            Action::Genesis { .. } => return Err(StatementFault::WrongSpace),
            Action::Succeed { .. } => return Err(StatementFault::OtherEra),
            Action::Endorse { .. } => (Rights::WRITE, None),
            Action::Policy { prefix, .. } => (Rights::MANAGE, Some(prefix)),
            Action::Epoch { .. } => (Rights::MANAGE, Some(&root)),
            Action::Extension { .. } => (Rights::NONE, None),
        };
        if !self.may_say(past, &author, right, prefix, statement.unix_ms) {
            return Err(StatementFault::NoAuthority);
        }
        match &statement.value().action {
            Action::Policy { prefix, .. } if self.is_full_of_policies(past, prefix) => {
                Err(StatementFault::TooManyPolicies)
            }
            _ => Ok(()),
        }
    }

    fn is_full_of_policies(&self, past: &Past, prefix: &BlindPath) -> bool {
        let policies = self.policies.get(prefix).map_or(&[][..], Vec::as_slice);
        let of_era = policies.iter().filter(|(at, _)| *at >= self.history.era());
        let seen = of_era.filter(|(at, _)| past.contains(self.history.entry(*at).position));
        seen.count() >= MAX_POLICIES_OF_A_PREFIX
    }

    fn judge_grant(&self, candidate: &Candidate) -> Result<(), StatementFault> {
        let Candidate { statement, past } = candidate;
        let Some(grant) = statement.value().action.as_grant() else {
            return Err(StatementFault::NoSuchGrant);
        };
        let Some(parent_id) = grant.parent else {
            return if self.root() == Some(statement.author) {
                Ok(())
            } else {
                Err(StatementFault::NoAuthority)
            };
        };
        let (at, parent) = self.grant_in(past, &parent_id).ok_or(StatementFault::NoSuchGrant)?;
        check_link(&statement.author, statement.unix_ms, &parent, &grant)?;
        if !self.may_use(View::Past(past), at) {
            return Err(StatementFault::Revoked);
        }
        let (author, prefix) = (statement.author, grant.area.prefix());
        let permitted = match self.grantors(past, prefix) {
            _ if self.root() == Some(author) => true,
            Grantors::Holders => true,
            Grantors::Managers => {
                self.may_say(past, &author, Rights::MANAGE, Some(prefix), statement.unix_ms)
            }
            Grantors::Root => false,
        };
        if permitted { Ok(()) } else { Err(StatementFault::PolicyForbids) }
    }

    fn judge_cut(
        &self,
        candidate: &Candidate,
        target: &OpId,
        frontier: &[(NodeId, Frontier)],
    ) -> Result<(), StatementFault> {
        let Candidate { statement, past } = candidate;
        let (at, _) = self.grant_in(past, target).ok_or(StatementFault::NoSuchGrant)?;
        for (author, frontier) in frontier {
            if let Some(mark) = frontier.control {
                self.check_mark(past, author, mark)?;
            }
        }
        if !self.may_cut(statement.author, statement.unix_ms, past, at) {
            return Err(StatementFault::NoAuthority);
        }
        let cuts = self.grants.get(&at).map_or(&[][..], |link| &link.cuts);
        let seen = cuts.iter().filter(|&&cut| past.contains(self.history.entry(cut).position)).count();
        if seen >= MAX_CUTS_OF_A_GRANT { Err(StatementFault::TooManyCuts) } else { Ok(()) }
    }

    fn check_mark(&self, past: &Past, author: &NodeId, mark: Mark) -> Result<(), StatementFault> {
        let entry = self
            .history
            .find(&mark.id)
            .map(|at| self.history.entry(at))
            .ok_or(StatementFault::BadFrontier)?;
        let matches = entry.statement.author == *author && entry.statement.seq == mark.seq;
        if matches && past.contains(entry.position) { Ok(()) } else { Err(StatementFault::BadFrontier) }
    }

    /// Whether `author` may cut `target`. The root may. So may the holders of `target` and of the
    /// grants above it, and managers of its whole prefix.
    fn may_cut(&self, author: NodeId, unix_ms: u64, past: &Past, target: At) -> bool {
        let view = View::Past(past);
        let held =
            |at: At| self.grant(at).is_some_and(|grant| grant.holder == author) && self.may_use(view, at);
        self.root() == Some(author)
            || self.chain(target).into_iter().any(held)
            || self.grant(target).is_some_and(|grant| {
                self.may_say(past, &author, Rights::MANAGE, Some(grant.area.prefix()), unix_ms)
            })
    }

    /// Whether the author is the root, or has a grant in the past with this right.
    fn may_say(
        &self,
        past: &Past,
        author: &NodeId,
        right: Rights,
        prefix: Option<&BlindPath>,
        unix_ms: u64,
    ) -> bool {
        self.root() == Some(*author)
            || self
                .entitling(past, author, right, prefix, unix_ms)
                .any(|at| self.may_use(View::Past(past), at))
    }

    pub(crate) fn entitling(
        &self,
        past: &Past,
        author: &NodeId,
        right: Rights,
        prefix: Option<&BlindPath>,
        unix_ms: u64,
    ) -> impl Iterator<Item = At> {
        self.grants_of(author).iter().copied().filter(move |&at| {
            past.contains(self.history.entry(at).position)
                && self.grant(at).is_some_and(|grant| {
                    grant.rights.contains(right)
                        && grant.area.covers_time(unix_ms)
                        && prefix.is_none_or(|prefix| grant.area.prefix().is_prefix_of(prefix))
                })
        })
    }

    fn grant_in(&self, past: &Past, id: &OpId) -> Option<(At, Grant<'_>)> {
        let at = self.history.find(id)?;
        if past.contains(self.history.entry(at).position) { Some((at, self.grant(at)?)) } else { None }
    }
}

/// Checks a grant against its parent (rule ID-12). The parent's holder must have signed it within
/// the parent's time range. The grant must not be wider than the parent.
pub(crate) fn check_link(
    author: &NodeId,
    unix_ms: u64,
    parent: &Grant<'_>,
    child: &Grant<'_>,
) -> Result<(), StatementFault> {
    if parent.holder != *author {
        return Err(StatementFault::NotHolder);
    }
    let narrows = parent.area.contains(child.area)
        && parent.rights.contains(child.rights)
        && child.depth < parent.depth;
    if !narrows {
        return Err(StatementFault::Widens);
    }
    if parent.area.covers_time(unix_ms) { Ok(()) } else { Err(StatementFault::OutsideTime) }
}
