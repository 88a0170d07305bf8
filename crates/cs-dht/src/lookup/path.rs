//! One path of a lookup: the peers that it knows, and the state of each.

use crate::config::K;
use crate::key::{Distance, Key};
use crate::trace::{Outcome, Step};
use crate::wire::Node;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;
use cs_identity::NodeId;

/// Maximum number of candidates of a path. More than K, since many of the closest may not answer.
pub(crate) const CANDIDATES_MAX: usize = 3 * K;
/// Maximum number of addresses that are tried for one peer. More than one, so that a false address
/// cannot hide the peer.
const ADDRESSES_TRIED_MAX: u8 = 2;

/// All known peers by distance, each with its state on the path that asks it.
pub(crate) type Survey = Vec<(Distance, State)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Path {
    /// Closest first.
    pub(crate) candidates: Vec<Candidate>,
}

#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) distance: Distance,
    pub(crate) node: Node,
    /// The peer that named it, unless it was known before.
    pub(crate) named_by: Option<NodeId>,
    /// Another address that was named for this peer, in case the first address is false.
    pub(crate) spare: Option<SocketAddr>,
    /// The number of addresses that did not answer.
    pub(crate) dead_ends: u8,
    /// The number of requests to this address, and how many of them are slow or lost.
    pub(crate) asked: u8,
    pub(crate) slow: u8,
    pub(crate) lost: u8,
    pub(crate) state: State,
    pub(crate) hops: u8,
    pub(crate) took: Option<Duration>,
    /// The distance from the target to the closest peer that named this candidate.
    pub(crate) vouched_from: Option<Distance>,
    /// The distance from the target to the farthest peer that this candidate named. An honest
    /// candidate has named every closer peer that it knows.
    pub(crate) horizon: Option<Distance>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    New,
    Waiting,
    /// Slower than most. Another peer is asked as well, but the path still waits for this one.
    Late,
    /// Overdue. Nothing waits for it any more, but a late answer counts.
    Slow,
    Answered,
    Failed,
}

impl Path {
    pub(crate) fn waiting(&self) -> usize {
        self.candidates.iter().filter(|candidate| candidate.state == State::Waiting).count()
    }

    /// The known peers that did not fail, closest first, each with its position and state.
    pub(crate) fn known(&self, survey: &Survey) -> impl Iterator<Item = (usize, State)> {
        let state = |distance: &Distance| {
            let position = survey.binary_search_by_key(distance, |(known, _)| *known).ok()?;
            survey.get(position).map(|(_, state)| *state).filter(|state| *state != State::Failed)
        };
        let all = self.candidates.iter().enumerate();
        all.filter_map(move |(position, candidate)| Some((position, state(&candidate.distance)?)))
    }

    /// Whether one of the K closest known peers has answered. It named fewer than K closer peers,
    /// so the lookup now knows the K closest. It asks all of them at once to save time.
    pub(crate) fn is_at_the_end(&self) -> bool {
        let mut closest = self.candidates.iter().filter(|candidate| candidate.state != State::Failed).take(K);
        closest.any(|candidate| candidate.state == State::Answered)
    }

    /// The candidates that the *witnesses*, the peers within the distance `witnesses` of the
    /// target, may be hiding. No witness named these candidates, although each witness that
    /// answered named a farther peer.
    pub(crate) fn hidden(&self, witnesses: Distance) -> impl Iterator<Item = (usize, &Candidate)> {
        let near = self.candidates.iter().take_while(move |candidate| candidate.distance <= witnesses);
        let horizon = near.filter_map(|candidate| candidate.horizon).min();
        let is_hidden = move |candidate: &Candidate| {
            Some(candidate.distance) < horizon && candidate.vouched_from.is_none_or(|from| from > witnesses)
        };
        self.candidates.iter().enumerate().filter(move |(_, candidate)| is_hidden(candidate))
    }

    /// The number of peers that did not answer in time. The lookup asks one more for each.
    pub(crate) fn silent(&self) -> usize {
        let is_silent = |candidate: &&Candidate| {
            candidate.asked > 0 && matches!(candidate.state, State::Late | State::Slow | State::Failed)
        };
        self.candidates.iter().filter(is_silent).count()
    }

    /// Adds a peer, with the distance of the peer that named it, if any. Returns the distance of
    /// the new peer.
    pub(crate) fn insert(
        &mut self,
        target: &Key,
        node: Node,
        named_by: Option<(NodeId, Distance)>,
        hops: u8,
    ) -> Distance {
        let distance = Key::of_peer(&node.id).distance(target);
        let vouched_from = named_by.map(|(_, from)| from);
        match self.candidates.binary_search_by_key(&distance, |candidate| candidate.distance) {
            Ok(position) => {
                if let Some(known) = self.candidates.get_mut(position) {
                    known.learn_address(node.addr);
                    known.vouched_from = known.vouched_from.into_iter().chain(vouched_from).min();
                }
            }
            Err(position) if position < CANDIDATES_MAX => {
                self.candidates.truncate(CANDIDATES_MAX - 1);
                let fresh = Candidate {
                    distance,
                    node,
                    named_by: named_by.map(|(id, _)| id),
                    spare: None,
                    dead_ends: 0,
                    asked: 0,
                    slow: 0,
                    lost: 0,
                    state: State::New,
                    hops,
                    took: None,
                    vouched_from,
                    horizon: None,
                };
                self.candidates.insert(position, fresh);
            }
            Err(_) => {}
        }
        distance
    }
}

impl Candidate {
    pub(crate) const fn step(&self, path: usize) -> Step {
        let outcome = match self.state {
            State::Answered => Outcome::Answered,
            State::New | State::Waiting | State::Late => Outcome::Unneeded,
            State::Slow => Outcome::Overdue,
            State::Failed => Outcome::Failed,
        };
        Step {
            peer: self.node,
            named_by: self.named_by,
            shared_bits: self.distance.leading_zeros(),
            path,
            hop: self.hops,
            is_repeated: self.asked > 1,
            outcome,
            took: self.took,
        }
    }

    /// Adds an address that another peer named. The lookup tries it if the first address does not
    /// answer.
    pub(crate) fn learn_address(&mut self, addr: SocketAddr) {
        if self.node.addr == addr {
            return;
        }
        match self.state {
            State::Slow | State::Failed if self.dead_ends < ADDRESSES_TRIED_MAX => {
                self.node.addr = addr;
                // The old address may still answer, but the lookup does not wait for it.
                self.slow = self.asked;
                self.state = State::New;
            }
            State::New | State::Waiting | State::Late => self.spare = self.spare.or(Some(addr)),
            _ => {}
        }
    }
}
