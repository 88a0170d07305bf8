//! Has other devices prove that they have the content of files now (NODE-50).
//!
//! A device hashes the file with a fresh nonce, as for `free`, and this device does the same. That
//! needs an intact copy here, and a peer that knows such proofs. Otherwise the peer sends all chunks,
//! which are checked against their IDs and dropped.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_crypto::holding::Holding;
use cs_folder::{ChunkId, Content, RelPath};
use cs_identity::{NodeId, OpId};
use cs_proto::wire::{ABILITY_FREEING, Freeing as Say, Message};
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::files::Files;
use crate::files::gate::Instruction;
use crate::files::reader::{Reader, STALLED};
use crate::history::selective_sync::pass::Pass;
use crate::replica::Replica;
use crate::replica::replication::Links;

/// The most files that are proved at once, and their bytes.
const AT_ONCE: usize = 16;
const BYTES_AT_ONCE: u64 = 64 << 20;

/// A device that owes an answer and sends nothing for this time is left out.
const PATIENCE: Duration = Duration::from_secs(60);

/// What proofs need of a space.
pub(crate) struct Channels<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) links: &'a Links,
    pub(crate) files: &'a Files,
}

/// A version, and the devices that should prove it.
pub(super) struct Wanted {
    pub(super) path: RelPath,
    pub(super) version: OpId,
    pub(super) size: u64,
    pub(super) is_here: bool,
    pub(super) devices: Vec<NodeId>,
    /// Those of them that have not reported this file. They may simply not keep it.
    pub(super) unsure: Vec<NodeId>,
}

/// The proofs of one check.
#[derive(Default)]
pub(super) struct Proving {
    left: VecDeque<Wanted>,
    open: Vec<File>,
    pub(super) devices: BTreeMap<NodeId, Prover>,
}

/// What a device has shown so far. This device is one of them if its own copy was unreadable.
#[derive(Default)]
pub(super) struct Prover {
    /// The bytes that it is asked for in all, those that it has answered, and those that were right.
    pub(super) asked: u64,
    pub(super) answered: u64,
    pub(super) bytes: u64,
    pub(super) proved: BTreeSet<OpId>,
    pub(super) failed: BTreeMap<OpId, RelPath>,
    /// Whether it disconnected or stayed silent before the end.
    pub(super) is_incomplete: bool,
    /// When it must have sent something. `None` while it owes nothing.
    until: Option<Duration>,
}

struct File {
    wanted: Wanted,
    content: Content,
    number: u32,
    own: Own,
    answers: BTreeMap<NodeId, Answer>,
}

/// The hash of this device's copy.
enum Own {
    Reading(Pass),
    Read(Holding),
    Missing,
}

enum Answer {
    Awaited,
    Said(Option<[u8; 32]>),
    Sending(Download),
}

/// The chunks of a file on their way from one device. They may overtake each other.
struct Download {
    reader: Reader,
    asked: VecDeque<ChunkId>,
    /// `None` for a chunk that was refused or wrong.
    arrived: BTreeMap<ChunkId, Option<Vec<u8>>>,
}

impl Proving {
    /// Plans the proofs. `devices` are all that take part, even if nothing is wanted of them.
    pub(super) fn new(devices: impl Iterator<Item = NodeId>, wanted: Vec<Wanted>) -> Self {
        let mut devices: BTreeMap<NodeId, Prover> = devices.map(|id| (id, Prover::default())).collect();
        for file in &wanted {
            file.devices.iter().for_each(|id| devices.entry(*id).or_default().asked += file.size);
        }
        Self { left: wanted.into(), open: Vec::new(), devices }
    }

    pub(super) fn is_over(&self) -> bool {
        self.left.is_empty() && self.open.is_empty()
    }

    /// Takes a message of a peer, which may be an answer to this check.
    pub(super) fn take_message(
        &mut self,
        cx: &mut Context,
        to: &Channels<'_>,
        peer: NodeId,
        message: &Message,
    ) {
        let answers = self
            .open
            .iter_mut()
            .filter_map(|file| Some(((file.wanted.version, file.number), file.answers.get_mut(&peer)?)));
        match message {
            Message::Freeing { what: Say::Proof { version, number, proof }, .. } => {
                for (_, answer) in answers.filter(|(of, _)| *of == (OpId::from_bytes(version.0), *number)) {
                    if let Answer::Awaited = answer {
                        *answer = Answer::Said(proof.map(|proof| proof.0));
                    }
                }
            }
            Message::Chunk { id, data, is_busy: None | Some(false), .. } => {
                for (_, answer) in answers {
                    if let Answer::Sending(download) = answer
                        && download.asked.contains(&id.0)
                    {
                        let data = data.as_ref().filter(|data| to.replica.keys.names_chunk(&id.0, data));
                        download.arrived.insert(id.0, data.cloned());
                    }
                }
            }
            Message::Freeing { what: Say::Reading, .. } => {}
            _ => return,
        }
        self.devices.entry(peer).and_modify(|prover| prover.until = None);
        self.advance(cx, to);
    }

    /// Takes a chunk that the folder has read for this device.
    pub(super) fn take_own_chunk(
        &mut self,
        cx: &mut Context,
        to: &Channels<'_>,
        id: &ChunkId,
        data: Option<&[u8]>,
    ) {
        for file in &mut self.open {
            if let Own::Reading(pass) = &mut file.own {
                pass.take(cx.now, id, data);
            }
        }
        self.advance(cx, to);
    }

    /// Judges the answers, leaves out devices that are gone or silent, and asks for more.
    pub(super) fn advance(&mut self, cx: &mut Context, to: &Channels<'_>) {
        for (id, prover) in self.devices.iter_mut().filter(|(_, it)| it.answered < it.asked) {
            prover.is_incomplete |= !to.links.contains_key(id) || prover.until.is_some_and(|at| at <= cx.now);
        }
        loop {
            self.open.retain_mut(|file| file.advance(cx, to, &mut self.devices));
            let bytes: u64 = self.open.iter().map(|file| file.wanted.size).sum();
            let has_room = self.open.len() < AT_ONCE && bytes < BYTES_AT_ONCE;
            let Some(mut wanted) = self.left.pop_front_if(|_| has_room) else { break };
            wanted.devices.retain(|id| !self.devices[id].is_incomplete);
            self.open.extend(File::begin(cx, to, wanted));
        }
        for (id, prover) in &mut self.devices {
            let owes =
                |file: &File| matches!(file.answers.get(id), Some(Answer::Awaited | Answer::Sending(_)));
            prover.until = self.open.iter().any(owes).then(|| prover.until.unwrap_or(cx.now + PATIENCE));
        }
    }
}

impl File {
    fn begin(cx: &mut Context, to: &Channels<'_>, wanted: Wanted) -> Option<Self> {
        wanted.devices.first()?;
        let content = to.replica.content_of(cx, &wanted.version)?;
        let nonce = cx.random();
        // `free` counts its questions from 1, so the numbers differ.
        let number = u32::from_le_bytes([nonce[0], nonce[1], nonce[2], u8::MAX]);
        let mut answers = BTreeMap::new();
        for device in &wanted.devices {
            if wanted.is_here && to.links.get(device).is_some_and(|link| link.can(ABILITY_FREEING)) {
                let what = Say::Prove { version: wanted.version.into(), number, nonce: nonce.into() };
                to.links.send(
                    cx,
                    *device,
                    Lane::Normal,
                    &Message::Freeing { space: to.replica.id.into(), what },
                );
                answers.insert(*device, Answer::Awaited);
            } else {
                answers.insert(*device, Answer::Sending(Download::new(cx.now, &content)));
            }
        }
        let own =
            if wanted.is_here { Own::Reading(Pass::new(cx.now, &nonce, &content)) } else { Own::Missing };
        Some(Self { wanted, content, number, own, answers })
    }

    /// Returns whether any answer is still open.
    fn advance(
        &mut self,
        cx: &mut Context,
        to: &Channels<'_>,
        devices: &mut BTreeMap<NodeId, Prover>,
    ) -> bool {
        self.read_own(cx, to, devices);
        let Wanted { path, version, size, unsure, .. } = &self.wanted;
        self.answers.retain(|device, answer| {
            let Some(prover) = devices.get_mut(device).filter(|it| !it.is_incomplete) else { return false };
            if let (Answer::Said(Some(_)), Own::Missing) = (&answer, &self.own) {
                *answer = Answer::Sending(Download::new(cx.now, &self.content));
            }
            let is_right = match (answer, &self.own) {
                (Answer::Said(None), _) => Some(false),
                (Answer::Said(Some(proof)), Own::Read(own)) => Some(own.verify(device.as_bytes(), proof)),
                (Answer::Sending(download), _) => download.advance(cx, to, *device, version),
                _ => None,
            };
            let Some(is_right) = is_right else { return true };
            prover.answered += size;
            if is_right {
                prover.bytes += size;
                prover.proved.insert(*version);
            } else if !unsure.contains(device) {
                prover.failed.insert(*version, path.clone());
            }
            false
        });
        !self.answers.is_empty()
    }

    fn read_own(&mut self, cx: &mut Context, to: &Channels<'_>, devices: &mut BTreeMap<NodeId, Prover>) {
        self.own = match std::mem::replace(&mut self.own, Own::Missing) {
            Own::Reading(mut pass) => match pass.reader.end() {
                Some(true) => Own::Read(pass.into_holding()),
                Some(false) => {
                    devices
                        .entry(cx.me)
                        .or_default()
                        .failed
                        .insert(self.wanted.version, self.wanted.path.clone());
                    Own::Missing
                }
                None if pass.reader.read_at + STALLED <= cx.now => Own::Missing,
                None => {
                    let me = cx.me;
                    pass.reader
                        .take_wanted()
                        .into_iter()
                        .for_each(|id| to.files.send(cx, Instruction::read(me, id)));
                    Own::Reading(pass)
                }
            },
            other => other,
        };
    }
}

impl Download {
    fn new(now: Duration, content: &Content) -> Self {
        Self { reader: Reader::new(now, content), asked: VecDeque::new(), arrived: BTreeMap::new() }
    }

    /// Takes the chunks that have arrived, and asks for the next. At the end, returns whether all
    /// were right.
    fn advance(
        &mut self,
        cx: &mut Context,
        to: &Channels<'_>,
        device: NodeId,
        version: &OpId,
    ) -> Option<bool> {
        while let Some(id) = self.asked.pop_front_if(|id| self.arrived.contains_key(id)) {
            self.reader.take(cx.now, &id, self.arrived[&id].as_deref());
        }
        self.arrived.retain(|id, _| self.asked.contains(id));
        let end = self.reader.end();
        let mut pairs = Vec::new();
        for id in self.reader.take_wanted().into_iter().filter(|_| end.is_none()) {
            if !self.asked.contains(&id) {
                pairs.extend([*version.as_bytes(), id].as_flattened());
            }
            self.asked.push_back(id);
        }
        if !pairs.is_empty() {
            let message = Message::WantChunks { space: to.replica.id.into(), pairs, has_others: None };
            to.links.send(cx, device, Lane::Normal, &message);
        }
        end
    }
}
