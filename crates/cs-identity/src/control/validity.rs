//! Judges accepted statements and operations, given all cuts, forks and endorsements that are known
//! (rules ID-13 to ID-16).

use alloc::vec::Vec;

use super::action::{DataFrontier, Mark};
use super::history::{At, Era, View};
use super::standing::Standing;
use super::verdict::{OpFacts, Reason, Verdict};
use crate::area::Rights;
use crate::id::OpId;
use crate::path::BlindPath;

/// A cut or fork that excludes an operation. An endorsement overrides the blockers that are in its
/// own past (rule ID-16).
#[derive(Clone, Copy, Debug)]
enum Blocker {
    Cut(At),
    /// The statement that the fork of its author's log makes void.
    Fork(At),
}

/// Returns the operation with a given sequence number on the branch that leads to a mark, if it is
/// known.
pub(crate) type Branch<'a> = dyn Fn(&Mark, u64) -> Option<OpId> + 'a;

impl Standing {
    /// Whether an accepted policy, epoch or endorsement still counts, given all known cuts and
    /// forks.
    pub(crate) fn stands(&self, at: At, right: Rights, prefix: &BlindPath) -> bool {
        let entry = self.history.entry(at);
        let author = entry.statement.author;
        if self.history.statement(self.history.era_of(at)).author == author {
            return !self.is_frozen(View::All, at, &[]);
        }
        self.entitling(&entry.past, &author, right, Some(prefix), entry.statement.unix_ms).any(|grant| {
            let bonds = self.bonds(View::All, grant);
            let binding = self.binding(View::All, grant, &bonds);
            !bonds.void
                && binding.iter().all(|&cut| self.is_inside(cut, at))
                && !self.is_frozen(View::All, at, &binding)
        })
    }

    pub(crate) fn verdict(&self, op: &OpFacts, branch: &Branch<'_>) -> Verdict {
        if op.heads.iter().any(|head| self.history.find(head).is_none()) {
            return Verdict::Pending;
        }
        let grant = match self.grant_for(op) {
            Ok(era) if self.history.era_of(era) == era => return self.verdict_on_root(era, op, branch),
            Ok(grant) => grant,
            Err(reason) => return Verdict::Quarantined(reason),
        };
        let Some(link) = self.grants.get(&grant) else { return Verdict::Quarantined(Reason::NoSuchGrant) };
        let revoked =
            link.cuts.iter().chain(link.bonds.cascading.iter()).any(|&cut| self.blocks(cut, op, branch));
        let reason = match (revoked, link.bonds.void) {
            (false, false) => return Verdict::Valid,
            (true, _) => Reason::Revoked,
            (false, true) => Reason::ChainVoid,
        };
        if self.is_endorsed(grant, op, branch) { Verdict::Valid } else { Verdict::Quarantined(reason) }
    }

    /// Judges an operation that the root of an era signed as such (rule ID-41).
    fn verdict_on_root(&self, era: Era, op: &OpFacts, branch: &Branch<'_>) -> Verdict {
        let mut closings = self.closings.get(&era).into_iter().flatten();
        let counts = era == self.history.era()
            || closings.any(|&cut| !self.blocks(cut, op, branch))
            || self.is_adopted(op);
        if counts { Verdict::Valid } else { Verdict::Quarantined(Reason::Revoked) }
    }

    /// The grant of an operation, or the era if its author signed as the root. Fails if the grant
    /// does not cover the operation; no later statement can change that.
    fn grant_for(&self, op: &OpFacts) -> Result<At, Reason> {
        let at = self.history.find(&op.grant).ok_or(Reason::NoSuchGrant)?;
        if !self.has_seen(op, at) {
            return Err(Reason::NoSuchGrant);
        }
        if self.history.era_of(at) == at {
            return if self.history.statement(at).author == op.author {
                Ok(at)
            } else {
                Err(Reason::NotHolder)
            };
        }
        let grant = self.grant(at).ok_or(Reason::NoSuchGrant)?;
        if grant.holder != op.author {
            Err(Reason::NotHolder)
        } else if !grant.area.prefix().is_prefix_of(&op.path) {
            Err(Reason::OutsidePath)
        } else if !grant.area.covers_time(op.unix_ms) {
            Err(Reason::OutsideTime)
        } else if !grant.rights.contains(Rights::WRITE) {
            Err(Reason::NoWriteRight)
        } else {
            Ok(at)
        }
    }

    fn has_seen(&self, op: &OpFacts, at: At) -> bool {
        let position = self.history.entry(at).position;
        let mut heads = op.heads.iter().filter_map(|head| self.history.find(head));
        heads.any(|head| self.history.entry(head).past.contains(position))
    }

    /// Whether a cut excludes the operation: the operation is outside its frontier, or the author
    /// had seen the cut.
    fn blocks(&self, cut: At, op: &OpFacts, branch: &Branch<'_>) -> bool {
        self.has_seen(op, cut) || !self.vouches(cut, op, branch)
    }

    fn vouches(&self, cut: At, op: &OpFacts, branch: &Branch<'_>) -> bool {
        let Some(frontier) = self.frontier(cut, &op.author) else { return false };
        match &frontier.data {
            DataFrontier::ClaimedBefore(unix_ms) => op.unix_ms < *unix_ms,
            DataFrontier::Listed(documents) => {
                let found = documents.binary_search_by_key(&op.document, |(document, _)| *document);
                let mark = found.ok().and_then(|found| documents.get(found)).map(|(_, mark)| mark);
                mark.is_some_and(|mark| {
                    is_marked(mark, op)
                        || op.seq < mark.seq && branch(mark, op.seq).is_none_or(|vouched| vouched == op.id)
                })
            }
        }
    }

    /// Whether a cut of the operation's grant marks this operation, or a later one whose backlinks
    /// lead to it.
    pub(crate) fn is_sealed(&self, op: &OpFacts, branch: &Branch<'_>) -> bool {
        let Some(at) = self.history.find(&op.grant) else { return false };
        let link = self.grants.get(&at).into_iter();
        let cuts = link.flat_map(|link| link.cuts.iter().chain(link.bonds.cascading.iter()));
        let mut binding = cuts.chain(self.closings.get(&at).into_iter().flatten());
        binding.any(|&cut| {
            let Some(DataFrontier::Listed(documents)) =
                self.frontier(cut, &op.author).map(|frontier| &frontier.data)
            else {
                return false;
            };
            documents.iter().filter(|(document, _)| *document == op.document).any(|(_, mark)| {
                is_marked(mark, op) || op.seq < mark.seq && branch(mark, op.seq) == Some(op.id)
            })
        })
    }

    /// Whether a writer other than the author endorsed the operation.
    pub(crate) fn is_adopted(&self, op: &OpFacts) -> bool {
        self.endorsements_of(op).any(|at| self.history.statement(at).author != op.author)
    }

    fn endorsements_of(&self, op: &OpFacts) -> impl Iterator<Item = At> {
        let all = self.endorsements.get(&op.id).map_or(&[][..], Vec::as_slice);
        all.iter().copied().filter(|&at| self.stands(at, Rights::WRITE, &op.path))
    }

    fn is_endorsed(&self, grant: At, op: &OpFacts, branch: &Branch<'_>) -> bool {
        let endorsements: Vec<At> = self.endorsements_of(op).collect();
        if endorsements.is_empty() {
            return false;
        }
        let lifts = |blocker: &Blocker| {
            endorsements.iter().any(|&at| {
                let past = &self.history.entry(at).past;
                match blocker {
                    Blocker::Cut(cut) => past.contains(self.history.entry(*cut).position),
                    Blocker::Fork(frozen) => self.is_frozen(View::Past(past), *frozen, &[]),
                }
            })
        };
        self.blockers(grant, op, branch).iter().all(lifts)
    }

    pub(crate) fn is_void_by_fork(&self, op: &OpFacts) -> bool {
        let Some(grant) = self.grant_for(op).ok().filter(|at| self.grants.contains_key(at)) else {
            return false;
        };
        let blockers = self.blockers(grant, op, &|_, _| None);
        !blockers.is_empty() && blockers.iter().all(|blocker| matches!(blocker, Blocker::Fork(..)))
    }

    /// All cuts and forks that exclude an operation.
    fn blockers(&self, grant: At, op: &OpFacts, branch: &Branch<'_>) -> Vec<Blocker> {
        let own = self.binding(View::All, grant, &self.bonds(View::All, grant));
        let own = own.into_iter().filter(|&cut| self.blocks(cut, op, branch)).map(Blocker::Cut);
        own.chain(self.blockers_of_chain(grant)).collect()
    }

    /// Whether a grant would give rights if no log had forked.
    pub(crate) fn is_grant_void_by_fork(&self, grant: At) -> bool {
        let bonds = self.bonds(View::All, grant);
        bonds.void
            && self.binding(View::All, grant, &bonds).is_empty()
            && self.blockers_of_chain(grant).iter().all(|blocker| matches!(blocker, Blocker::Fork(_)))
    }

    /// All cuts and forks that make the chain of a grant void.
    fn blockers_of_chain(&self, grant: At) -> Vec<Blocker> {
        let mut blockers = Vec::new();
        for at in self.chain(grant) {
            let parent = self.grants.get(&at).and_then(|link| link.parent);
            let binding = parent.map_or_else(Vec::new, |parent| {
                self.binding(View::All, parent, &self.bonds(View::All, parent))
            });
            if self.is_frozen(View::All, at, &binding) {
                blockers.push(Blocker::Fork(at));
            }
            blockers.extend(binding.into_iter().filter(|&cut| !self.is_inside(cut, at)).map(Blocker::Cut));
        }
        blockers
    }
}

fn is_marked(mark: &Mark, op: &OpFacts) -> bool {
    mark.seq == op.seq && mark.id == op.id
}
