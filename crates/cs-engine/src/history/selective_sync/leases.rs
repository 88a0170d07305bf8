//! Helps other devices to free files: proves what this device has, and gives leases (NODE-26).
//! A lease is a [`Promise`] to keep a file for a while.
//!
//! The store holds each lease, so that it also binds this device after a restart.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_folder::{ChunkId, Content, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_proto::wire::{Freeing as Say, Message, Promise};
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::Files;
use crate::files::reader::STALLED;
use crate::files::serving::may_read;
use crate::files::tree::Tree;
use crate::history::selective_sync::Freeing;
use crate::history::selective_sync::pass::Pass;
use crate::replica::Replica;
use crate::replica::replication::link::Links;

/// The key prefix of leases. Three IDs follow: of the space, of the device that relies on it, and
/// of the version.
const LEASE: &[u8] = b"promised/";

/// How long a lease lasts, unless the other device ends it.
const LASTS: Duration = Duration::from_secs(60);

/// The most versions that one device may ask about at once. An honest device stays below this
/// limit.
const MAX_ASKED: usize = 256;

/// While a device waits for a proof, it is told at this interval that the file is still being read.
const TELL_EVERY: Duration = Duration::from_secs(5);

/// The leases to other devices, and the proofs that they wait for.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    proving: BTreeMap<NodeId, Proving>,
    given: BTreeMap<(NodeId, OpId), Lease>,
}

/// The parts of a space that decide what this device can prove and keep.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
    pub(crate) files: &'a Files,
    pub(crate) links: &'a Links,
    pub(crate) freeing: &'a Freeing,
    /// Whether this device has left the space.
    pub(crate) has_left: bool,
}

#[derive(Debug)]
struct Lease {
    path: RelPath,
    until: Duration,
}

/// A version for which another device wants a proof.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Question {
    pub(crate) version: OpId,
    pub(crate) number: u32,
    pub(crate) nonce: [u8; 32],
}

/// The questions of one device.
#[derive(Debug, Default)]
struct Proving {
    waiting: VecDeque<Question>,
    pass: Option<(Question, Pass)>,
    told_at: Duration,
}

impl Leases {
    /// Returns a device that relies on this one to keep the content of a path.
    pub(crate) fn relies_on(&self, path: &RelPath) -> Option<NodeId> {
        self.given.iter().find(|(_, given)| given.path == *path).map(|((device, _), _)| *device)
    }

    /// Returns any device that relies on this one.
    pub(crate) fn any(&self) -> Option<NodeId> {
        self.given.keys().next().map(|(device, _)| *device)
    }

    /// Forgets the questions of a device that disconnected. Leases to it stay, since it may still
    /// free the files.
    pub(crate) fn peer_gone(&mut self, peer: &NodeId) {
        self.proving.remove(peer);
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        let ends = self.given.values().map(|given| given.until);
        let passes = self.proving.values().filter_map(|proving| proving.pass.as_ref());
        ends.chain(passes.map(|(_, pass)| pass.reader.read_at + STALLED)).min()
    }

    /// Takes a request for a proof. Returns the chunks that the folder must read.
    pub(crate) fn prove(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        peer: NodeId,
        question: Question,
    ) -> Result<Vec<ChunkId>, Fault> {
        let proving = self.proving.entry(peer).or_default();
        if proving.waiting.len() >= MAX_ASKED {
            return Err(Fault::Flood);
        }
        proving.waiting.push_back(question);
        Ok(self.prove_on(cx, view, peer))
    }

    /// Ends the lease and the proofs that a device no longer needs. Returns the chunks that the
    /// folder must read for its next proof.
    pub(crate) fn release(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        peer: NodeId,
        version: OpId,
    ) -> Vec<ChunkId> {
        self.end(cx, view, peer, version);
        if let Some(proving) = self.proving.get_mut(&peer) {
            proving.waiting.retain(|question| question.version != version);
            proving.pass.take_if(|(question, _)| question.version == version);
        }
        self.prove_on(cx, view, peer)
    }

    /// Gives a device a lease on a version, if possible. Returns the answer to send.
    pub(crate) fn grant(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        peer: NodeId,
        version: OpId,
    ) -> Promise {
        let Some((path, _)) = view.has_for(cx, &peer, &version) else { return Promise::Absent };
        if view.freeing.relies_on_others(&path) {
            return Promise::Busy;
        }
        // Like every output, the lease is sent only after this row is on disk.
        cx.store.put_local(&key(&view.replica.id, &peer, &version), &[]);
        self.given.insert((peer, version), Lease { path, until: cx.now + LASTS });
        Promise::Given
    }

    fn end(&mut self, cx: &mut Context, view: &View<'_>, peer: NodeId, version: OpId) {
        if self.given.remove(&(peer, version)).is_some() {
            cx.store.remove_local(&key(&view.replica.id, &peer, &version));
        }
    }

    /// Loads the leases of earlier runs. How old they are is unknown, so each lasts its full time
    /// again.
    pub(crate) fn load(&mut self, cx: &mut Context, replica: &Replica) {
        let prefix = [LEASE, replica.id.as_bytes()].concat();
        for (key, _) in cx.store.local_prefix(&prefix) {
            let lease = key.get(prefix.len()..).and_then(|ids| {
                let (peer, version) = ids.split_first_chunk::<32>()?;
                Some((NodeId::from_bytes(peer).ok()?, OpId::from_bytes(version.try_into().ok()?)))
            });
            let path =
                lease.and_then(|(_, version)| replica.stored_version(cx, &version).map(|file| file.path));
            match (lease, path) {
                (Some(lease), Some(path)) => {
                    self.given.insert(lease, Lease { path, until: cx.now + LASTS });
                }
                _ => cx.store.remove_local(&key),
            }
        }
    }

    /// Works on the questions of one device. Returns the chunks that the folder must read.
    fn prove_on(&mut self, cx: &mut Context, view: &View<'_>, peer: NodeId) -> Vec<ChunkId> {
        loop {
            let Some(proving) = self.proving.get_mut(&peer) else { return Vec::new() };
            let Some((question, pass)) = &mut proving.pass else {
                let Some(question) = proving.waiting.pop_front() else {
                    self.proving.remove(&peer);
                    return Vec::new();
                };
                let content = view.has_for(cx, &peer, &question.version).map(|(_, content)| content);
                match (content, self.proving.get_mut(&peer)) {
                    (Some(content), Some(proving)) => {
                        proving.pass = Some((question, Pass::new(cx.now, &question.nonce, &content)));
                    }
                    _ => view.send_proof(cx, peer, question, None),
                }
                continue;
            };
            let Some(is_whole) = pass.reader.end() else {
                let wanted = pass.reader.take_wanted();
                let is_due = proving.told_at + TELL_EVERY <= cx.now;
                if is_due {
                    proving.told_at = cx.now;
                    view.send(cx, peer, Say::Reading);
                }
                return wanted;
            };
            let (question, proof) = (*question, is_whole.then(|| pass.prove(cx.me.as_bytes())));
            proving.pass = None;
            view.send_proof(cx, peer, question, proof);
        }
    }

    /// Takes a chunk that the folder has read for this device. Returns the chunks to read next.
    pub(crate) fn take_chunk(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        id: &ChunkId,
        data: Option<&[u8]>,
    ) -> Vec<ChunkId> {
        let now = cx.now;
        let takes =
            |proving: &mut Proving| proving.pass.as_mut().is_some_and(|(_, pass)| pass.take(now, id, data));
        let proving = self.proving.iter_mut();
        let took: Vec<NodeId> = proving.filter_map(|(peer, one)| takes(one).then_some(*peer)).collect();
        took.into_iter().flat_map(|peer| self.prove_on(cx, view, peer)).collect()
    }

    /// Ends leases that have expired, and proofs whose reading has stalled. Returns the chunks
    /// that the folder must read for the next proofs.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, view: &View<'_>) -> Vec<ChunkId> {
        let is_over = |given: &Lease| given.until <= cx.now;
        let over: Vec<(NodeId, OpId)> =
            self.given.iter().filter(|(_, given)| is_over(given)).map(|(key, _)| *key).collect();
        over.into_iter().for_each(|(peer, version)| self.end(cx, view, peer, version));
        let mut lost = Vec::new();
        for (peer, proving) in &mut self.proving {
            if let Some((question, _)) =
                proving.pass.take_if(|(_, pass)| pass.reader.read_at + STALLED <= cx.now)
            {
                lost.push((*peer, question));
            }
        }
        let mut wanted = Vec::new();
        for (peer, question) in lost {
            view.send_proof(cx, peer, question, None);
            wanted.extend(self.prove_on(cx, view, peer));
        }
        wanted
    }
}

impl View<'_> {
    /// Returns the path and content of a version that another device asks about. The file must be
    /// in its place in the folder, complete and unchanged.
    fn has_for(&self, cx: &Context, peer: &NodeId, version: &OpId) -> Option<(RelPath, Content)> {
        if !self.files.is_open() || self.has_left || !may_read(cx, self.replica, peer, version) {
            return None;
        }
        let file = self.replica.stored_version(cx, version)?;
        let node = self.tree.node(&file.path)?;
        let is_readable = !self.files.is_stuck(&file.path) && !self.files.cannot_reach(&file.path);
        let is_here = !node.on_disk.is_empty() && node.is_settled() && is_readable;
        let is_same = node.winner().is_some_and(|winner| winner.content.same_bytes(&file.content));
        (is_here && is_same).then_some((file.path, file.content))
    }

    fn send_proof(&self, cx: &mut Context, peer: NodeId, question: Question, proof: Option<[u8; 32]>) {
        let (version, number, proof) = (question.version.into(), question.number, proof.map(Into::into));
        self.send(cx, peer, Say::Proof { version, number, proof });
    }

    pub(crate) fn send(&self, cx: &mut Context, peer: NodeId, what: Say) {
        self.links.send(cx, peer, Lane::Normal, &Message::Freeing { space: self.replica.id.into(), what });
    }
}

fn key(space: &SpaceId, peer: &NodeId, version: &OpId) -> Vec<u8> {
    [LEASE, space.as_bytes(), peer.as_bytes(), version.as_bytes()].concat()
}
