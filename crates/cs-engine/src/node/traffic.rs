//! Counts the bytes of each session, once a program has asked for them.

use std::collections::BTreeMap;

use cs_proto::{api, build};

use crate::base::ports::{Effect, Output, SessionId};
use crate::node::peers::Peers;

/// The counters of the sessions that were open at the last report.
#[derive(Debug, Default)]
pub(crate) struct Traffic(BTreeMap<SessionId, api::Traffic>);

impl Traffic {
    pub(crate) fn note_received(&mut self, session: SessionId, bytes: &[u8]) {
        self.0.entry(session).and_modify(|it| it.received += bytes.len() as u64);
    }

    pub(crate) fn note_effect(&mut self, effect: &Effect) {
        if let Effect::Output(Output::Send { session, bytes, .. })
        | Effect::SendCompressible { session, bytes } = effect
        {
            self.0.entry(*session).and_modify(|it| it.sent += bytes.len() as u64);
        }
    }

    /// Returns the counters of all peers. Begins those of new sessions, and drops those of ended ones.
    pub(crate) fn report(&mut self, peers: &Peers) -> Vec<api::Traffic> {
        let mut before = std::mem::take(&mut self.0);
        for (node, peer) in peers {
            let counted = before.remove(&peer.session);
            self.0.insert(
                peer.session,
                counted.unwrap_or_else(|| build!(api::Traffic { node: node.to_string() })),
            );
        }
        self.0.values().cloned().collect()
    }
}
