//! Helps other devices to free files: proves what this device has, and promises to keep it for a
//! while (NODE-26).
//!
//! The store holds each promise, so that it also binds this device after a restart.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cs_identity::{NodeId, OpId};
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::fault::Fault;
use crate::files::reader::STALLED;
use crate::replica::Body;
use crate::selective_sync::pass::Pass;
use crate::space::Space;
use cs_folder::{ChunkId, Content, RelPath};
use cs_proto::wire::{Freeing, Message, Promise};

/// The key prefix of promises. Three IDs follow: of the space, of the device that relies on it, and
/// of the version.
const PROMISED: &[u8] = b"promised/";

/// How long a promise lasts, unless the other device ends it.
const LASTS: Duration = Duration::from_secs(60);

/// The most versions that one device may ask about at once. An honest device stays below this
/// limit.
const MAX_ASKED: usize = 256;

/// While a device waits for a proof, it is told at this interval that the file is still being read.
const TELL_EVERY: Duration = Duration::from_secs(5);

/// The promises to other devices, and the proofs that they wait for.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    proving: BTreeMap<NodeId, Proving>,
    given: BTreeMap<(NodeId, OpId), Given>,
}

#[derive(Debug)]
struct Given {
    path: RelPath,
    until: Duration,
}

/// A version for which another device wants a proof.
#[derive(Clone, Copy, Debug)]
struct Question {
    version: OpId,
    number: u32,
    nonce: [u8; 32],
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
}

impl Space {
    pub(crate) fn say_freeing(&self, cx: &mut Context, peer: NodeId, what: Freeing) {
        self.links.send(cx, peer, Lane::Normal, &Message::Freeing { space: self.id.into(), what });
    }

    pub(crate) fn on_freeing(&mut self, cx: &mut Context, peer: NodeId, what: Freeing) -> Result<(), Fault> {
        match what {
            Freeing::Prove { version, number, nonce } => {
                let proving = self.leases.proving.entry(peer).or_default();
                if proving.waiting.len() >= MAX_ASKED {
                    return Err(Fault::Flood);
                }
                let version = OpId::from_bytes(version.0);
                proving.waiting.push_back(Question { version, number, nonce: nonce.0 });
                self.prove_on(cx, peer);
            }
            Freeing::Keep { version, number } => {
                let id = OpId::from_bytes(version.0);
                let promise = self.promise(cx, peer, id);
                self.say_freeing(cx, peer, Freeing::Kept { version, number, promise });
            }
            Freeing::Done { version } => {
                let version = OpId::from_bytes(version.0);
                self.end_promise(cx, peer, version);
                if let Some(proving) = self.leases.proving.get_mut(&peer) {
                    proving.waiting.retain(|question| question.version != version);
                    proving.pass.take_if(|(question, _)| question.version == version);
                    self.prove_on(cx, peer);
                }
            }
            Freeing::Reading => self.freeing.heard_of(cx.now, peer),
            Freeing::Proof { version, number, proof } => {
                let asked = (OpId::from_bytes(version.0), number);
                self.on_proof(cx, peer, asked, proof.map(|proof| proof.0));
            }
            Freeing::Kept { version, number, promise } => {
                self.on_kept(cx, peer, (OpId::from_bytes(version.0), number), promise);
            }
        }
        Ok(())
    }

    /// Returns the path and content of a version that another device asks about. The file must be
    /// in its place in the folder, complete and unchanged.
    fn has_for(&self, cx: &Context, peer: &NodeId, version: &OpId) -> Option<(RelPath, Content)> {
        if !self.files.is_open()
            || self.ends_at.is_some()
            || !crate::files::serving::may_read(cx, &self.replica, peer, version)
        {
            return None;
        }
        let Body::File(file) = self.replica.open_body(&*self.replica.stored_operation(cx, version)?)? else {
            return None;
        };
        let node = self.tree.node(&file.path)?;
        let is_readable = !self.files.is_stuck(&file.path) && !self.files.cannot_reach(&file.path);
        let is_here = !node.on_disk.is_empty() && node.is_settled() && is_readable;
        let is_same = node.winner().is_some_and(|winner| winner.content.same_bytes(&file.content));
        (is_here && is_same).then_some((file.path, file.content))
    }

    fn promise(&mut self, cx: &mut Context, peer: NodeId, version: OpId) -> Promise {
        let Some((path, _)) = self.has_for(cx, &peer, &version) else { return Promise::Absent };
        if self.freeing.relies_on_others(&path) {
            return Promise::Busy;
        }
        // Like every output, the promise is sent only after this row is on disk.
        cx.store.put_local(&self.promise_key(&peer, &version), &[]);
        self.leases.given.insert((peer, version), Given { path, until: cx.now + LASTS });
        Promise::Given
    }

    fn end_promise(&mut self, cx: &mut Context, peer: NodeId, version: OpId) {
        if self.leases.given.remove(&(peer, version)).is_some() {
            cx.store.remove_local(&self.promise_key(&peer, &version));
        }
    }

    fn promise_key(&self, peer: &NodeId, version: &OpId) -> Vec<u8> {
        [PROMISED, self.id.as_bytes(), peer.as_bytes(), version.as_bytes()].concat()
    }

    /// Loads the promises of earlier runs. How old they are is unknown, so each lasts its full time
    /// again.
    pub(crate) fn load_promises(&mut self, cx: &mut Context) {
        let prefix = [PROMISED, self.id.as_bytes()].concat();
        for (key, _) in cx.store.local_prefix(&prefix) {
            let promise = key.get(prefix.len()..).and_then(|ids| {
                let (peer, version) = ids.split_first_chunk::<32>()?;
                Some((NodeId::from_bytes(peer).ok()?, OpId::from_bytes(version.try_into().ok()?)))
            });
            let path = promise.and_then(|(_, version)| {
                match self.replica.open_body(&*self.replica.stored_operation(cx, &version)?)? {
                    Body::File(file) => Some(file.path),
                    Body::Json { .. } => None,
                }
            });
            match (promise, path) {
                (Some(promise), Some(path)) => {
                    self.leases.given.insert(promise, Given { path, until: cx.now + LASTS });
                }
                _ => cx.store.remove_local(&key),
            }
        }
    }

    /// Works on the questions of one device.
    fn prove_on(&mut self, cx: &mut Context, peer: NodeId) {
        loop {
            let Some(proving) = self.leases.proving.get_mut(&peer) else { return };
            let Some((question, pass)) = &mut proving.pass else {
                let Some(question) = proving.waiting.pop_front() else {
                    self.leases.proving.remove(&peer);
                    return;
                };
                let content = self.has_for(cx, &peer, &question.version).map(|(_, content)| content);
                match (content, self.leases.proving.get_mut(&peer)) {
                    (Some(content), Some(proving)) => {
                        proving.pass = Some((question, Pass::new(cx.now, &question.nonce, &content)));
                    }
                    _ => self.say_proof(cx, peer, question, None),
                }
                continue;
            };
            let Some(is_whole) = pass.reader.end() else {
                let wanted = pass.reader.take_wanted();
                let is_due = proving.told_at + TELL_EVERY <= cx.now;
                if is_due {
                    proving.told_at = cx.now;
                    self.say_freeing(cx, peer, Freeing::Reading);
                }
                return self.read_own_chunks(cx, wanted);
            };
            let (question, proof) = (*question, is_whole.then(|| pass.prove(cx.me.as_bytes())));
            proving.pass = None;
            self.say_proof(cx, peer, question, proof);
        }
    }

    fn say_proof(&self, cx: &mut Context, peer: NodeId, question: Question, proof: Option<[u8; 32]>) {
        let (version, number, proof) = (question.version.into(), question.number, proof.map(Into::into));
        self.say_freeing(cx, peer, Freeing::Proof { version, number, proof });
    }

    /// Takes a chunk that the folder has read for this device itself.
    pub(crate) fn take_passed_chunk(&mut self, cx: &mut Context, id: &ChunkId, data: Option<&[u8]>) {
        let now = cx.now;
        let takes =
            |proving: &mut Proving| proving.pass.as_mut().is_some_and(|(_, pass)| pass.take(now, id, data));
        let proving = self.leases.proving.iter_mut();
        let took: Vec<NodeId> = proving.filter_map(|(peer, one)| takes(one).then_some(*peer)).collect();
        took.into_iter().for_each(|peer| self.prove_on(cx, peer));
        self.take_freed_chunk(cx, id, data);
    }

    /// Ends promises that have expired, and proofs whose reading has stalled.
    pub(crate) fn on_promises_timeout(&mut self, cx: &mut Context) {
        let is_over = |given: &Given| given.until <= cx.now;
        let over: Vec<(NodeId, OpId)> =
            self.leases.given.iter().filter(|(_, given)| is_over(given)).map(|(key, _)| *key).collect();
        over.into_iter().for_each(|(peer, version)| self.end_promise(cx, peer, version));
        let mut lost = Vec::new();
        for (peer, proving) in &mut self.leases.proving {
            if let Some((question, _)) =
                proving.pass.take_if(|(_, pass)| pass.reader.read_at + STALLED <= cx.now)
            {
                lost.push((*peer, question));
            }
        }
        for (peer, question) in lost {
            self.say_proof(cx, peer, question, None);
            self.prove_on(cx, peer);
        }
    }
}
