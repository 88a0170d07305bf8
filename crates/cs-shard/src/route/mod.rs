//! Chooses the holder for each request, and a second one if the first is slow (SHARD-27 to
//! SHARD-29).

mod admission;
mod config;
mod holder;

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use cs_identity::NodeId;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use thiserror::Error;

use holder::{Holders, Latencies};

pub use admission::{Admission, AdmissionConfig, Overloaded};
pub use config::{RouterConfig, RouterConfigError};

/// A request of the application.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct RequestId(pub u64);

/// One attempt to get an answer from one holder. A request has two attempts if a second holder is
/// asked.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct AttemptId(pub u64);

/// The result of an attempt, for [`Router::handle_input`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RouterInput {
    /// The holder answered.
    Answered {
        /// The ID from [`RouterOutput::Send`].
        attempt: AttemptId,
    },
    /// The holder refused the request because of overload (see [`Admission`]).
    Busy {
        /// The ID from [`RouterOutput::Send`].
        attempt: AttemptId,
    },
    /// The holder cannot be reached, or does not have the data.
    Failed {
        /// The ID from [`RouterOutput::Send`].
        attempt: AttemptId,
    },
}

/// An action that the caller must carry out.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RouterOutput {
    /// Send the request.
    Send {
        /// The ID that [`Router::request`] returned.
        request: RequestId,
        /// The attempt. Pass this ID in the [`RouterInput`] that reports the result.
        attempt: AttemptId,
        /// The holder to ask.
        to: NodeId,
    },
    /// The answer is no longer needed, because another holder was faster or the request failed.
    /// Inform the holder, so that it does not do the work.
    Cancel {
        /// The ID from [`RouterOutput::Send`].
        attempt: AttemptId,
        /// The holder that was asked.
        to: NodeId,
    },
    /// A holder answered the request.
    Done {
        /// The ID that [`Router::request`] returned.
        request: RequestId,
        /// The holder that answered.
        by: NodeId,
        /// How long it took.
        took: Duration,
    },
    /// The request failed: no holder answered, and no other will be asked.
    GaveUp {
        /// The ID that [`Router::request`] returned.
        request: RequestId,
    },
}

/// The attempt is not open. It was answered, cancelled or given up, or never existed.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[error("no such attempt is under way")]
pub struct UnknownAttempt;

/// The router does not accept the request. Nothing has changed.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[non_exhaustive]
pub enum RouteRefused {
    /// The list of holders is empty.
    #[error("the list of holders is empty")]
    NoHolders,
    /// `requests_max` requests are open.
    #[error("too many requests are under way: try again when one has ended")]
    TooMany,
}

/// The load of one holder, as a [`Router`] sees it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct HolderLoad {
    /// How long its answers take. The estimate halves with every 10 s without an answer.
    pub latency: Duration,
    /// Attempts without an answer.
    pub open: u32,
}

/// Counts since the start.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct RouterCounters {
    /// Requests that were accepted.
    pub requests: u64,
    /// Requests that were sent to a second holder because the first was slow.
    pub hedges: u64,
    /// Requests that the second holder answered first.
    pub hedges_won: u64,
    /// Requests that were sent to another holder because one failed or refused.
    pub retries: u64,
    /// Requests that failed.
    pub given_up: u64,
}

/// A state machine that sends each request to a fast holder, and to a second one if the first is
/// slow.
///
/// The router picks two random holders, and asks the one with the lower cost (SHARD-27). The cost
/// is `latency * (open requests + 1)`. This is "the power of two choices" (Mitzenmacher 2001) with
/// latencies as in Finagle's Peak-EWMA. Clients then do not all choose the same holder. After its
/// first slow answer, a slow holder gets fewer requests. A holder that refuses or fails is not
/// asked twice for one request.
///
/// A request is also sent to a second holder when it exceeds the 95th percentile of recent
/// latencies (SHARD-28). The slower holder is asked to cancel. At most 5 of 100 requests are sent
/// twice. The router saves unused budget for up to 10 such requests. So second requests cannot
/// double the load of an overloaded system. Source: "The tail at scale" (Dean and Barroso 2013).
#[derive(Debug)]
pub struct Router {
    config: RouterConfig,
    epoch: Duration,
    now: Duration,
    rng: ChaCha8Rng,
    holders: Holders,
    latencies: Latencies,
    requests: BTreeMap<RequestId, Request>,
    attempts: BTreeMap<AttemptId, Attempt>,
    timers: std::collections::BTreeSet<(Duration, Timer)>,
    /// The remaining budget for requests to a second holder. Each costs 100.
    budget: u32,
    last: u64,
    outbox: VecDeque<RouterOutput>,
    counters: RouterCounters,
}

#[derive(Debug)]
struct Request {
    began_at: Duration,
    holders: Vec<NodeId>,
    tried: Vec<NodeId>,
    under_way: Vec<AttemptId>,
    hedge_at: Duration,
    until: Duration,
}

#[derive(Debug)]
struct Attempt {
    request: RequestId,
    to: NodeId,
    sent_at: Duration,
    is_hedge: bool,
}

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Timer {
    Hedge(RequestId),
    GiveUp(RequestId),
}

/// The largest budget: enough for 10 requests to a second holder.
const BUDGET_MAX: u32 = 1000;

impl Router {
    /// Creates the state machine. `now` is the time since a fixed moment that the caller chooses.
    /// `seed` is the only source of random numbers.
    ///
    /// # Errors
    /// [`RouterConfigError`] names the wrong setting.
    pub fn new(config: RouterConfig, now: Duration, seed: [u8; 32]) -> Result<Self, RouterConfigError> {
        config.check()?;
        Ok(Self {
            config,
            epoch: now,
            now: Duration::ZERO,
            rng: ChaCha8Rng::from_seed(seed),
            holders: Holders::default(),
            latencies: Latencies::default(),
            requests: BTreeMap::new(),
            attempts: BTreeMap::new(),
            timers: std::collections::BTreeSet::new(),
            budget: 0,
            last: 0,
            outbox: VecDeque::new(),
            counters: RouterCounters::default(),
        })
    }

    /// Starts a request to one of `holders`, the nodes that have the data. It ends with
    /// [`RouterOutput::Done`] or [`RouterOutput::GaveUp`].
    ///
    /// # Errors
    /// [`RouteRefused`] if there are no holders, or too many open requests.
    pub fn request(&mut self, now: Duration, holders: &[NodeId]) -> Result<RequestId, RouteRefused> {
        self.advance_clock(now);
        if holders.is_empty() {
            return Err(RouteRefused::NoHolders);
        }
        if self.requests.len() >= self.config.requests_max {
            return Err(RouteRefused::TooMany);
        }
        self.counters.requests += 1;
        self.budget = (self.budget + self.config.hedges_percent).min(BUDGET_MAX);
        self.last += 1;
        let id = RequestId(self.last);
        let until = self.now + self.config.request_limit;
        let late =
            self.latencies.quantile(self.config.hedge_quantile).unwrap_or(self.config.request_limit / 10);
        let hedge_at = self.now + late.max(self.config.hedge_after_least);
        let request = Request {
            began_at: self.now,
            holders: holders.to_vec(),
            tried: Vec::new(),
            under_way: Vec::new(),
            hedge_at,
            until,
        };
        self.timers.insert((until, Timer::GiveUp(id)));
        self.timers.insert((hedge_at, Timer::Hedge(id)));
        self.requests.insert(id, request);
        self.attempt(id, false);
        Ok(id)
    }

    /// Adds holders to an open request. They are only asked if those of [`request`](Self::request)
    /// are late or fail. Returns false if the request is not open.
    pub fn add_holders(&mut self, id: RequestId, holders: &[NodeId]) -> bool {
        let Some(request) = self.requests.get_mut(&id) else { return false };
        let known = request.holders.clone();
        request.holders.extend(holders.iter().filter(|holder| !known.contains(holder)));
        true
    }

    /// Ends a request that the caller no longer needs, with a [`RouterOutput::Cancel`] for each
    /// open attempt. Returns false if the request is not open.
    pub fn withdraw(&mut self, now: Duration, id: RequestId) -> bool {
        self.advance_clock(now);
        let Some(request) = self.forget(id) else { return false };
        for open in request.under_way {
            if let Some(attempt) = self.attempts.remove(&open) {
                self.holders.cancel(&attempt.to, self.now - attempt.sent_at, self.now);
                self.outbox.push_back(RouterOutput::Cancel { attempt: open, to: attempt.to });
            }
        }
        true
    }

    /// Returns the load of a holder. `None` if it was not asked, or so long ago that it was
    /// forgotten.
    #[must_use]
    pub fn load(&self, now: Duration, holder: &NodeId) -> Option<HolderLoad> {
        self.holders.load(holder, self.now.max(now.saturating_sub(self.epoch)))
    }

    /// Handles the result of an attempt.
    ///
    /// # Errors
    /// [`UnknownAttempt`] if the attempt is not open. Only the clock has changed.
    pub fn handle_input(&mut self, now: Duration, input: RouterInput) -> Result<(), UnknownAttempt> {
        self.advance_clock(now);
        let (RouterInput::Answered { attempt: id }
        | RouterInput::Busy { attempt: id }
        | RouterInput::Failed { attempt: id }) = input;
        let attempt = self.attempts.remove(&id).ok_or(UnknownAttempt)?;
        let took = self.now - attempt.sent_at;
        match input {
            RouterInput::Answered { .. } => {
                self.holders.answered(&attempt.to, took, self.now);
                self.finish(&attempt, id);
            }
            RouterInput::Busy { .. } => {
                self.holders.shed(&attempt.to, took, self.now);
                self.go_on(&attempt, id);
            }
            RouterInput::Failed { .. } => {
                self.holders.answered(&attempt.to, self.config.request_limit, self.now);
                self.go_on(&attempt, id);
            }
        }
        Ok(())
    }

    /// Does what is due at `now`. Calls that are early, late or repeated do no harm.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.advance_clock(now);
        while let Some((_, timer)) = self.timers.first().copied().filter(|(at, _)| *at <= self.now) {
            self.timers.pop_first();
            match timer {
                Timer::Hedge(id) => self.hedge(id),
                Timer::GiveUp(id) => self.give_up(id),
            }
        }
    }

    /// Returns the next thing to do, oldest first. After `None`, wait.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<RouterOutput> {
        self.outbox.pop_front()
    }

    /// When to call [`handle_timeout`](Self::handle_timeout) next. It is always later than the time
    /// of the last such call. `None` if no request is open.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.timers.first().map(|(at, _)| self.epoch.saturating_add(*at))
    }

    /// Counts since the start.
    #[must_use]
    pub fn counters(&self) -> RouterCounters {
        self.counters
    }

    fn advance_clock(&mut self, now: Duration) {
        self.now = self.now.max(now.saturating_sub(self.epoch));
    }

    /// Sends the request to the better of two random holders that were not asked yet. Returns false
    /// if there is none.
    fn attempt(&mut self, id: RequestId, is_hedge: bool) -> bool {
        let Some(request) = self.requests.get_mut(&id) else { return false };
        let mut open: Vec<NodeId> =
            request.holders.iter().filter(|holder| !request.tried.contains(holder)).copied().collect();
        if open.is_empty() {
            return false;
        }
        let one = open.swap_remove(self.rng.random_range(0..open.len()));
        let to = if open.is_empty() {
            one
        } else {
            let other = open[self.rng.random_range(0..open.len())];
            let cost = |holder: &NodeId| self.holders.cost(holder, self.now);
            if cost(&other) < cost(&one) { other } else { one }
        };
        self.last += 1;
        let attempt = AttemptId(self.last);
        request.tried.push(to);
        request.under_way.push(attempt);
        self.holders.begin(to, self.now);
        self.attempts.insert(attempt, Attempt { request: id, to, sent_at: self.now, is_hedge });
        self.outbox.push_back(RouterOutput::Send { request: id, attempt, to });
        true
    }

    fn hedge(&mut self, id: RequestId) {
        let is_single = self.requests.get(&id).is_some_and(|request| request.under_way.len() == 1);
        if is_single && self.budget >= 100 && self.attempt(id, true) {
            self.budget -= 100;
            self.counters.hedges += 1;
        }
    }

    fn finish(&mut self, attempt: &Attempt, id: AttemptId) {
        let Some(request) = self.forget(attempt.request) else { return };
        let took = self.now - request.began_at;
        self.latencies.insert(took);
        self.counters.hedges_won += u64::from(attempt.is_hedge);
        for other in request.under_way.iter().filter(|other| **other != id) {
            if let Some(other_attempt) = self.attempts.remove(other) {
                self.holders.cancel(&other_attempt.to, self.now - other_attempt.sent_at, self.now);
                self.outbox.push_back(RouterOutput::Cancel { attempt: *other, to: other_attempt.to });
            }
        }
        self.outbox.push_back(RouterOutput::Done { request: attempt.request, by: attempt.to, took });
    }

    /// After a failed attempt, asks another holder, unless a second attempt is still open.
    fn go_on(&mut self, attempt: &Attempt, id: AttemptId) {
        let Some(request) = self.requests.get_mut(&attempt.request) else { return };
        request.under_way.retain(|other| *other != id);
        if !request.under_way.is_empty() {
            return;
        }
        if self.attempt(attempt.request, false) {
            self.counters.retries += 1;
        } else {
            self.give_up(attempt.request);
        }
    }

    fn give_up(&mut self, id: RequestId) {
        let Some(request) = self.forget(id) else { return };
        for other in request.under_way {
            if let Some(attempt) = self.attempts.remove(&other) {
                self.holders.cancel(&attempt.to, self.config.request_limit, self.now);
                self.outbox.push_back(RouterOutput::Cancel { attempt: other, to: attempt.to });
            }
        }
        self.counters.given_up += 1;
        self.outbox.push_back(RouterOutput::GaveUp { request: id });
    }

    fn forget(&mut self, id: RequestId) -> Option<Request> {
        let request = self.requests.remove(&id)?;
        self.timers.remove(&(request.hedge_at, Timer::Hedge(id)));
        self.timers.remove(&(request.until, Timer::GiveUp(id)));
        Some(request)
    }
}
