//! Repeats the reads and lists that fail, so that a restore outlasts an outage (NODE-140).

use std::collections::BTreeMap;
use std::time::Duration;

use cs_objects::{Failure, Request};

/// The shortest and the longest pause before a request is repeated.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// If the wait for this many objects in a row was in vain, the fault is that of the store.
const IN_A_ROW: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Retries {
    /// The reads and lists that are under way, each with the time at which it is repeated.
    open: BTreeMap<u64, (Request, Option<Duration>)>,
    /// The objects and prefixes that are waited for: since when, and why.
    failing: BTreeMap<String, (Duration, Failure)>,
    /// The objects that are not asked for again.
    pub(super) given_up: BTreeMap<String, Failure>,
    /// The waits that were in vain since an object was last read.
    in_vain: usize,
    pub(super) has_read: bool,
}

impl Retries {
    pub(super) fn note_asked(&mut self, number: u64, request: &Request) {
        if matches!(request, Request::Get { .. } | Request::List { .. }) {
            self.open.insert(number, (request.clone(), None));
        }
    }

    /// Takes the result of a request. Returns whether it will be repeated.
    pub(super) fn repeats(
        &mut self,
        now: Duration,
        (number, name): (u64, &str),
        failure: Option<Failure>,
        patience: Duration,
    ) -> bool {
        let Some((request, _)) = self.open.remove(&number) else { return false };
        let since = self.failing.remove(name).map_or(now, |(since, _)| since);
        if failure.is_none() && matches!(request, Request::Get { .. }) {
            (self.in_vain, self.has_read) = (0, true);
        }
        let Some(why) = failure.filter(|it| it.is_transient() && !self.given_up.contains_key(name)) else {
            return false;
        };
        let waited = now.saturating_sub(since);
        if waited >= patience {
            self.in_vain += usize::from(!patience.is_zero());
            return false;
        }
        self.failing.insert(name.to_owned(), (since, why));
        self.open.insert(number, (request, Some(now + (waited / 4).clamp(PAUSE.0, PAUSE.1))));
        true
    }

    /// Gives an object up. Returns the failure if it is that of the whole store.
    pub(super) fn give_up(&mut self, name: &str, why: Failure) -> Result<(), Failure> {
        self.given_up.insert(name.to_owned(), why);
        if why == Failure::Absent || self.in_vain >= IN_A_ROW { Err(why) } else { Ok(()) }
    }

    pub(super) fn take_due(&mut self, now: Duration) -> impl Iterator<Item = (u64, Request)> {
        self.open.iter_mut().filter_map(move |(number, (request, at))| {
            at.take_if(|at| *at <= now).map(|_| (*number, request.clone()))
        })
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        self.open.values().filter_map(|(_, at)| *at).min()
    }

    pub(super) fn outage(&self) -> Option<Failure> {
        self.failing.values().next().map(|(_, why)| *why)
    }
}
