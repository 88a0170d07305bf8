//! Finds out whether two machines use the key of one device (NODE-14; cs-identity, ID-22).
//!
//! Each start of a node makes a *claim*: a signed, numbered statement that follows the device's
//! previous claim. Members remember the last claim of each device. If a device shows two claims
//! that do not follow each other, two machines use its key.
//!
//! A device that was restored from a backup has lost its newest claims. So it makes its claim only
//! after a member has sent it the last claim that the member knows. Therefore an honest device
//! never contradicts itself.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{CloneProof, CloneWatch, NodeId, Observation, Signed, StateClaim, Unverified};
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::base::fault::Fault;

/// The key in the store for the last claim of this device.
const MINE: &[u8] = b"claim";
/// The key prefix of the last claims of other devices, followed by their IDs.
const HEARD: &[u8] = b"claim/";
/// The key prefix of proofs that two machines use a key, followed by the device's ID.
const PROOF: &[u8] = b"clone/";
/// The most devices whose claims are checked. No space is expected to have more members.
const MAX_WATCHED: usize = 10_000;

const SET_BACK: &str = "It showed an older state than before: two machines may use its key.";
const CLONED: &str = "Two machines use its key.";

/// This device's claim for this run, and what the claims of other devices show.
#[derive(Debug)]
pub(crate) struct Claims {
    me: NodeId,
    /// The newest known claim of this device.
    last: Option<Signed<StateClaim>>,
    /// Whether `last` was made in this run.
    is_claimed: bool,
    watch: CloneWatch,
    cloned: BTreeSet<NodeId>,
    /// Devices that showed a claim older than their last one.
    set_back: BTreeSet<NodeId>,
}

impl Claims {
    /// Loads the claims of earlier runs.
    pub(crate) fn load(cx: &Context) -> Self {
        let last = cx.store.local(MINE).and_then(|bytes| Signed::from_bytes(&bytes).ok());
        let mut watch = CloneWatch::new(MAX_WATCHED);
        for (_, bytes) in cx.store.local_prefix(HEARD) {
            if let Ok(claim) = Unverified::<StateClaim>::from_bytes(&bytes) {
                // These claims were verified when they came, and there was room for all of them.
                let _ = watch.observe(&claim.assume_verified());
            }
        }
        let proofs = cx.store.local_prefix(PROOF).into_iter();
        let cloned =
            proofs.filter_map(|(key, _)| NodeId::from_bytes(&key.get(PROOF.len()..)?.try_into().ok()?).ok());
        let (me, cloned) = (cx.me, cloned.collect());
        Self { me, last, is_claimed: false, watch, cloned, set_back: BTreeSet::new() }
    }

    /// Returns the claims for the hello to a member: this device's claim for this start, and the
    /// member's last known claim.
    pub(crate) fn for_member(&self, member: &NodeId) -> (Option<ByteVec>, Option<ByteVec>) {
        let heard = self.watch.last(member).map(|claim| claim.bytes().to_vec().into());
        let mine = self.last.as_ref().filter(|_| self.is_claimed).map(|claim| claim.bytes().to_vec().into());
        (mine, heard)
    }

    /// Takes the claim of a member, and the last claim of this device that the member knows.
    /// Returns `true` if this device has now made its own claim, and must send it to all peers.
    pub(crate) fn hear(
        &mut self,
        cx: &mut Context,
        member: NodeId,
        claim: Option<&[u8]>,
        heard: Option<&[u8]>,
    ) -> Result<bool, Fault> {
        if let Some(bytes) = claim {
            let claim = verified(bytes, member)?;
            match self.watch.observe(&claim) {
                Ok(Observation::Newer) => {
                    cx.store.put_local(&[HEARD, member.as_bytes()].concat(), bytes);
                    self.set_back.remove(&member);
                }
                Ok(Observation::Clone(proof)) => self.keep(cx, &proof),
                Ok(Observation::Older) => {
                    self.set_back.insert(member);
                }
                Ok(Observation::Known) | Err(_) => {}
            }
        }
        let heard = heard.map(|bytes| verified(bytes, self.me)).transpose()?;
        if !self.is_claimed {
            self.claim(cx, heard);
            return Ok(true);
        }
        if let (Some(mine), Some(heard)) = (&self.last, heard) {
            match CloneProof::new(mine, &heard) {
                Some(proof) => self.keep(cx, &proof),
                // Another machine has started with this key since this one did.
                None if heard.seq > mine.seq => _ = self.cloned.insert(self.me),
                None => {}
            }
        }
        Ok(false)
    }

    /// Makes the claim of this start, which follows the last known one. Like everything else, it is
    /// on disk before it is sent (NODE-11).
    fn claim(&mut self, cx: &mut Context, heard: Option<Signed<StateClaim>>) {
        let known = self.last.take().into_iter().chain(heard);
        let last = known.max_by_key(|claim| claim.seq);
        let state = cx.random();
        let mine = cx.key.claim(last.as_ref(), cx.unix_ms(), state);
        cx.store.put_local(MINE, mine.bytes());
        (self.last, self.is_claimed) = (Some(mine), true);
    }

    fn keep(&mut self, cx: &mut Context, proof: &CloneProof<StateClaim>) {
        let device = proof.signer();
        if self.cloned.insert(device) {
            let mut bytes = Vec::new();
            proof.encode(&mut bytes);
            cx.store.put_local(&[PROOF, device.as_bytes()].concat(), &bytes);
        }
    }

    /// Whether another machine is known to use the key of this device.
    pub(crate) fn is_copied(&self) -> bool {
        self.cloned.contains(&self.me)
    }

    /// Returns the warnings about devices, by their ID.
    pub(crate) fn warnings(&self) -> BTreeMap<NodeId, &'static str> {
        let set_back = self.set_back.iter().map(|device| (*device, SET_BACK));
        let cloned = self.cloned.iter().map(|device| (*device, CLONED));
        set_back.chain(cloned).collect()
    }
}

fn verified(bytes: &[u8], device: NodeId) -> Result<Signed<StateClaim>, Fault> {
    let claim = Signed::<StateClaim>::from_bytes(bytes).map_err(|_| Fault::Malformed)?;
    if claim.device == device { Ok(claim) } else { Err(Fault::Malformed) }
}
