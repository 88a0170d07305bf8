//! Chooses the device or keeper from which content is fetched (NODE-35).
//!
//! A *holder* is a device or keeper that has the content. Of two random holders, the one with the
//! lower expected time is asked. If its answer is unusually late, a second holder is asked too.
//! [`cs_shard::Router`] decides both. This module maps the router's requests to chunks and shards.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::NodeId;
use cs_shard::{AttemptId, HolderLoad, RequestId, Router, RouterConfig, RouterInput, RouterOutput};

/// What a holder is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// A chunk of a file. All connected keepers together count as one holder.
    Chunk(ChunkId),
    /// A part of a shard, from one keeper. A chunk is stored in pieces, and each piece is read from
    /// one or more such sources.
    Source { chunk: ChunkId, piece: usize, source: usize },
}

/// The requests for content that are open, and the speed of the holders.
#[derive(Debug, Default)]
pub(crate) struct Holders {
    /// `None` until the first request.
    router: Option<Router>,
    seed: Option<[u8; 32]>,
    open: BTreeMap<Need, Open>,
    needs: BTreeMap<RequestId, Need>,
}

#[derive(Debug)]
struct Open {
    request: RequestId,
    /// The holders that were asked and have not answered.
    asked: Vec<(NodeId, AttemptId)>,
}

impl Holders {
    /// Sets the source of random choices, once. `seed` is called only the first time.
    pub(crate) fn seed_with(&mut self, seed: impl FnOnce() -> [u8; 32]) {
        self.seed.get_or_insert_with(seed);
    }

    /// Chooses a holder from `ready` and notes that it is asked. If its answer is late, another
    /// holder from `ready` or `others` is asked too. Returns `None` if `ready` is empty.
    pub(crate) fn choose(
        &mut self,
        now: Duration,
        need: Need,
        ready: &[NodeId],
        others: &[NodeId],
    ) -> Option<NodeId> {
        self.drop(&need);
        let seed = self.seed.unwrap_or_default();
        let router = self.router.get_or_insert_with(|| {
            Router::new(RouterConfig::default(), Duration::ZERO, seed).expect("the default settings work")
        });
        let Ok(request) = router.request(now, ready) else {
            // Too many requests are open. This one is not measured.
            return ready.first().copied();
        };
        router.add_holders(request, others);
        self.open.insert(need, Open { request, asked: Vec::new() });
        self.needs.insert(request, need);
        self.take_outputs().into_iter().next().map(|(_, holder)| holder)
    }

    /// Notes that a holder answered. Answers of others are no longer needed.
    pub(crate) fn answered(&mut self, now: Duration, need: &Need, by: &NodeId) {
        let asked = self.open.get(need).and_then(|open| open.asked.iter().find(|(holder, _)| holder == by));
        if let Some((_, attempt)) = asked.copied() {
            self.tell(now, RouterInput::Answered { attempt });
        }
        self.drop(need);
    }

    /// Notes that a holder did not send the requested data, because it lacks the data or is busy.
    /// Returns another holder that was asked already, if there is one. Otherwise the request has
    /// ended.
    pub(crate) fn refused(&mut self, now: Duration, need: &Need, by: &NodeId) -> Option<NodeId> {
        let open = self.open.get_mut(need)?;
        if let Some(at) = open.asked.iter().position(|(holder, _)| holder == by) {
            let (_, attempt) = open.asked.remove(at);
            let other = open.asked.first().map(|(other, _)| *other);
            self.tell(now, RouterInput::Busy { attempt });
            if other.is_some() {
                return other;
            }
        }
        // The caller knows which holders have the content, and makes a new request.
        self.drop(need);
        None
    }

    /// Ends a request.
    pub(crate) fn drop(&mut self, need: &Need) {
        if let Some(open) = self.open.remove(need) {
            self.needs.remove(&open.request);
            if let Some(router) = &mut self.router {
                // Passing zero is safe: the router ignores a time that is earlier than the latest
                // one it knows.
                router.withdraw(Duration::ZERO, open.request);
            }
            self.take_outputs();
        }
    }

    /// Ends the requests for the sources of a chunk.
    pub(crate) fn drop_sources(&mut self, chunk: &ChunkId) {
        let first = Need::Source { chunk: *chunk, piece: 0, source: 0 };
        let last = Need::Source { chunk: *chunk, piece: usize::MAX, source: usize::MAX };
        let open: Vec<Need> = self.open.range(first..=last).map(|(need, _)| *need).collect();
        open.iter().for_each(|need| self.drop(need));
    }

    /// Returns the requests that are unusually late, each with the second holder to ask.
    pub(crate) fn late(&mut self, now: Duration) -> Vec<(Need, NodeId)> {
        if let Some(router) = &mut self.router {
            router.handle_timeout(now);
        }
        self.take_outputs()
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.router.as_ref().and_then(Router::poll_timeout)
    }

    /// Returns the load of a holder, if it was asked.
    pub(crate) fn load(&self, now: Duration, holder: &NodeId) -> Option<HolderLoad> {
        self.router.as_ref()?.load(now, holder)
    }

    fn tell(&mut self, now: Duration, input: RouterInput) {
        if let Some(router) = &mut self.router {
            // This fails only for an attempt that has ended.
            let _ = router.handle_input(now, input);
        }
        self.take_outputs();
    }

    /// Notes what the router decided. Returns the holders to ask.
    fn take_outputs(&mut self) -> Vec<(Need, NodeId)> {
        let mut asks = Vec::new();
        while let Some(output) = self.router.as_mut().and_then(Router::poll_output) {
            match output {
                RouterOutput::Send { request, attempt, to } => {
                    let Some(need) = self.needs.get(&request) else { continue };
                    if let Some(open) = self.open.get_mut(need) {
                        open.asked.push((to, attempt));
                        asks.push((*need, to));
                    }
                }
                // A slow holder may still answer, so the caller decides when to stop waiting.
                RouterOutput::GaveUp { request } | RouterOutput::Done { request, .. } => {
                    if let Some(need) = self.needs.remove(&request) {
                        self.open.remove(&need);
                    }
                }
                RouterOutput::Cancel { .. } => {}
            }
        }
        asks
    }
}
