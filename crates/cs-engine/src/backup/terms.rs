//! Makes this machine a keeper, on the terms that the user has chosen.

use std::path::PathBuf;
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::build;
use cs_proto::wire::{ABILITY_HOLD, Frame, Hold};
use cs_shard::Subnet;
use minicbor::{Decode, Encode};

use crate::backup::{Keepers, View};
use crate::base::context::Context;
use crate::replica::Replica;

/// What a keeper offers to a space.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeeperTerms {
    /// The bytes that the space may take.
    #[n(0)]
    pub(crate) room: u64,
    /// The bytes of the directory's path. Empty for the default place in the state directory.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) dir: Vec<u8>,
    /// The user's name for the place where the device is, such as "home". Others only get a hash of
    /// it.
    #[n(2)]
    pub(crate) place: String,
    /// For how many seconds removals are delayed (NODE-77).
    #[n(3)]
    pub(crate) hold_s: Option<u64>,
}

impl KeeperTerms {
    pub(super) fn hold(&self) -> Duration {
        Duration::from_secs(self.hold_s.unwrap_or(0))
    }

    pub(crate) fn path(&self) -> Option<PathBuf> {
        (!self.dir.is_empty()).then(|| PathBuf::from(String::from_utf8_lossy(&self.dir).into_owned()))
    }
}

impl Keepers {
    /// Whether this machine stores the space for others.
    pub(crate) fn is_keeper(&self) -> bool {
        self.terms.is_some()
    }

    pub(crate) fn terms(&self) -> Option<&KeeperTerms> {
        self.terms.as_ref()
    }

    /// Takes new terms, and closes the vault. A directory, place or hold that is not given stays
    /// as it was.
    pub(crate) fn set_terms(&mut self, mut terms: KeeperTerms) {
        if let Some(former) = self.terms.take() {
            terms.dir = if terms.dir.is_empty() { former.dir } else { terms.dir };
            terms.place = if terms.place.is_empty() { former.place } else { terms.place };
            terms.hold_s = terms.hold_s.or(former.hold_s);
        }
        self.terms = Some(terms);
        self.close_vault();
    }

    /// Applies the hold of this keeper. Call it after the terms or the statements have changed.
    pub(crate) fn review_hold(&mut self, cx: &mut Context, replica: &mut Replica) {
        if let Some(length) = self.terms().map(KeeperTerms::hold) {
            self.store.hold(cx.now, length);
            replica.removal_delay.review(cx, &replica.members, length);
        }
    }

    /// Takes the public network of this machine as its place, unless the user has named one.
    pub(crate) fn set_network(&mut self, now: Duration, network: impl FnOnce() -> Option<Subnet>) {
        if self.store.is_open()
            && self.terms().is_some_and(|terms| terms.place.trim().is_empty())
            && let Some(network) = network()
        {
            self.store.set_network(now, network);
        }
    }

    /// Reports to one member the hold and the free room, if it understands the messages.
    pub(crate) fn offer_to(&mut self, cx: &mut Context, view: &View<'_>, peer: NodeId) {
        let is_able = view.links.get(&peer).is_some_and(|link| link.can(ABILITY_HOLD));
        if let Some(length_s) = self.terms().and_then(|terms| terms.hold_s).filter(|_| is_able) {
            view.links.send_frame(
                cx,
                peer,
                &Frame::Hold { space: view.id.into(), hold: build!(Hold { length_s }) },
            );
        }
        self.client.run(cx, view, |cx, _| self.store.offer_to(cx, peer));
    }
}
