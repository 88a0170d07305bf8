//! A node that takes the frames of an admitted member.
//!
//! A hostile member has the keys of the space, and the fuzzer has not. So an input is a list of
//! steps, and this module signs and encrypts for it. For the same reason, an input names the space,
//! a chunk or an operation by a `placeholder`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

use cs_crypto::epoch::{EpochSecrets, chunk_id, seal_operation};
use cs_engine::Config;
use cs_folder::{FileVersion, RelPath};
use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{BlindPath, OpId, Rights, Signable, Signed, Tag};
use cs_proto::wire::{Frame, Message, Presence, PurgeNote, PurgedSegments, Set, Succession, VERSION};
use cs_store::Operation;

use super::device::{ADMITTED, Device, EXPORTER, MEMBER, STRANGER, address};
use super::echo::echoed;
use super::seeds::{awaited_file, grant};
use super::user::{NOTES, command, look};
use crate::identity::{key, node, unverified};
use crate::laws::split;

/// The first byte of a step. A frame of the member follows.
pub(super) const FRAME: u8 = 0;
/// A frame of a stranger follows. A statement can make it a member or a keeper.
pub(super) const STRANGERS_FRAME: u8 = 1;
/// A byte for the time and the replaced version follows, then the plaintext of an operation.
pub(super) const OPERATION: u8 = 2;
/// A statement follows, of which only the action counts.
pub(super) const STATEMENT: u8 = 3;
/// The logarithm of a time in milliseconds follows.
pub(super) const WAIT: u8 = 4;
/// The user writes the bytes that follow to [`NOTES`].
pub(super) const EDIT: u8 = 5;
/// The user makes the request whose number follows.
pub(super) const LOOK: u8 = 6;
pub(super) const RESTART: u8 = 7;
/// The user joins another space of the member: with an invitation if 0 follows, or else with a code.
pub(super) const JOIN: u8 = 8;
/// As the first step, this selects a keeper of the space as the node under test.
pub(super) const AS_KEEPER: u8 = 9;
/// The member admits enough readers for the space to need a census.
pub(super) const GROW: u8 = 10;
/// The user gives the [`command`] whose number follows.
pub(super) const COMMAND: u8 = 11;
/// The member signs a succession, and does not send it. The number of its parts follows, then those
/// of the keys that it shuts out.
pub(super) const SUCCESSION: u8 = 12;

/// The chunks that have a placeholder.
pub(super) const CHUNKS: [&[u8]; 4] =
    [b"one\ntwo\nthree\n", b"one\ntwo\n3\n", b"ref: refs/heads/main\n", b"awaited"];
/// The chunk that the node has asked for when an input begins.
pub(super) const AWAITED_CHUNK: u8 = 3;

/// The numbers of placeholders. The member's operations and statements follow in their order.
pub(super) const SPACE: u8 = 0;
pub(super) const FIRST_CHUNK: u8 = 1;
pub(super) const AWAITED_VERSION: u8 = FIRST_CHUNK + CHUNKS.len() as u8;
pub(super) const FIRST_SIGNED: u8 = AWAITED_VERSION + 1;

/// The first bytes of a placeholder.
const MARK: &[u8] = b"ID#";

/// The keys of the space, as the member finds them in its statements.
static SECRETS: LazyLock<EpochSecrets> = LazyLock::new(|| {
    let secrets = ADMITTED.graph.statements().find_map(|statement| {
        let Action::Epoch { number, root_commitment, boxes } = &statement.action else { return None };
        let (_, sealed) = boxes.iter().find(|(reader, _)| *reader == node(MEMBER))?;
        EpochSecrets::open(
            &key(MEMBER).to_x25519(),
            ADMITTED.space.as_bytes(),
            *number,
            root_commitment,
            sealed,
        )
        .ok()
    });
    secrets.expect("the member got the keys")
});

/// Runs steps. The node must come to rest after each, send only valid frames, and be able to start
/// again. The input is accepted if the node took each step without blaming the sender.
pub fn machine(bytes: &[u8]) -> bool {
    play(bytes).1
}

pub(super) fn play(bytes: &[u8]) -> (Device, bool) {
    let mut steps = split(bytes).into_iter().take(16).peekable();
    let is_keeper = steps.next_if(|step| *step == [AS_KEEPER]).is_some();
    let mut device = if is_keeper { Device::keeper() } else { Device::admitted(Config::default()) };
    let mut member = Member::new();
    let mut is_accepted = true;
    greet(&mut device, MEMBER);
    for step in [&awaited_file()[..]].into_iter().chain(steps) {
        match member.filled(step)[..] {
            [RESTART] => {
                device = device.restarted();
                member.is_stranger_connected = false;
                greet(&mut device, MEMBER);
            }
            ref step => is_accepted &= member.take(&mut device, step).is_some(),
        }
        device.wait(Duration::from_millis(500));
    }
    (device, is_accepted)
}

#[cfg(test)]
pub(super) fn after(steps: &[Vec<u8>]) -> Device {
    play(&crate::laws::join(steps)).0
}

/// Returns 32 bytes that stand for an ID. Only the first four matter.
pub(super) fn placeholder(number: u8) -> [u8; 32] {
    std::array::from_fn(|at| MARK.get(at).copied().unwrap_or(number))
}

/// Returns the hello of a peer that has all abilities and knows the space.
pub(super) fn hello(from: u8, unix_ms: Option<u64>) -> Message {
    let space = ADMITTED.space;
    let tag = blake3::derive_key("cosync 2026 space tag", [*space.as_bytes(), EXPORTER].as_flattened());
    Message::Hello {
        version: VERSION,
        addrs: vec![address(from)],
        tags: tag[..16].to_vec(),
        claim: None,
        heard: None,
        unix_ms,
        abilities: Some(u64::MAX),
        name: None,
        serves: None,
        is_spare: None,
    }
}

/// Connects a peer, and opens the space.
pub(super) fn greet(device: &mut Device, from: u8) {
    let space = ADMITTED.space;
    device.connect(from);
    for message in
        [hello(from, None), Message::Open { space: space.into(), credentials: Vec::new(), interest: None }]
    {
        device.receive(from, &message.to_bytes());
    }
    // The node signs nothing until a member has the same summary (NODE-16).
    device.wait(Duration::from_millis(250));
    let is_summary = |bytes: &Vec<u8>| matches!(Message::from_bytes(bytes), Ok(Message::Summary { .. }));
    if let Some(summary) = device.take_sent().into_iter().rfind(is_summary) {
        device.receive(from, &summary);
    }
}

struct Member {
    graph: ControlGraph,
    grant: OpId,
    /// What the placeholders stand for.
    ids: Vec<[u8; 32]>,
    /// The last operation in each document: its ID, its number and its time.
    logs: BTreeMap<[u8; 16], (OpId, u64, u64)>,
    is_stranger_connected: bool,
}

impl Member {
    fn new() -> Self {
        let graph = ADMITTED.graph.clone();
        let (grant, _) = graph.grants_of(&node(MEMBER))[0];
        let chunks = CHUNKS.map(|chunk| chunk_id(&SECRETS.chunk.to_bytes(), chunk));
        let ids = [&[*ADMITTED.space.as_bytes()], &chunks[..]].concat();
        Self { graph, grant, ids, logs: BTreeMap::new(), is_stranger_connected: false }
    }

    /// Replaces the placeholders in a step.
    fn filled(&self, step: &[u8]) -> Vec<u8> {
        let mut step = step.to_vec();
        for at in 0..step.len().saturating_sub(31) {
            if step[at..].starts_with(MARK) {
                let id = self.ids[usize::from(step[at + MARK.len()]) % self.ids.len()];
                step[at..][..32].copy_from_slice(&id);
            }
        }
        step
    }

    fn take(&mut self, device: &mut Device, step: &[u8]) -> Option<()> {
        let answer = |set, item: Vec<u8>| {
            Message::Answer { space: ADMITTED.space.into(), set, items: vec![item.into()], done: true }
                .to_bytes()
        };
        match *step {
            [FRAME, ref frame @ ..] => {
                let completed =
                    signed_frame(&self.graph, frame).or_else(|| echoed(device, MEMBER, CHUNKS[0], frame));
                device.receive(MEMBER, completed.as_deref().unwrap_or(frame))?;
            }
            [STRANGERS_FRAME, ref frame @ ..] => {
                if !std::mem::replace(&mut self.is_stranger_connected, true) {
                    greet(device, STRANGER);
                }
                let completed = echoed(device, STRANGER, CHUNKS[0], frame);
                device.receive(STRANGER, completed.as_deref().unwrap_or(frame))?;
            }
            [OPERATION, choice, ref plain @ ..] => {
                let operation = self.operation(choice, plain, device.unix_ms())?;
                device.receive(MEMBER, &answer(Set::Operations, operation))?;
            }
            [STATEMENT, ref statement @ ..] => {
                let statement = self.statement(statement, device.unix_ms())?;
                device.receive(MEMBER, &answer(Set::Control, statement))?;
            }
            [WAIT, power] => device.wait(Duration::from_millis(1 << (power % 34))),
            [EDIT, ref text @ ..] => device.edit(&RelPath::new(NOTES).ok()?, text),
            [GROW] => {
                let grants = (10..26).map(|reader| grant(reader, Rights::RELAY | Rights::READ));
                let items = grants
                    .filter_map(|step| Some(self.statement(&step[1..], device.unix_ms())?.into()))
                    .collect();
                let message =
                    Message::Answer { space: ADMITTED.space.into(), set: Set::Control, items, done: true };
                device.receive(MEMBER, &message.to_bytes())?;
            }
            [JOIN, way] => device.join_other_space(way != 0),
            [LOOK, number] => _ = device.ask(look(number)),
            [COMMAND, number] => command(device, number)?,
            [SUCCESSION, parts, ref without @ ..] => self.succeed(parts, without, device.unix_ms())?,
            _ => return None,
        }
        Some(())
    }

    /// Encrypts and signs a plaintext as the next operation of its path. With the lowest bit of
    /// `choice`, it does not replace the last one. The other bits move its time ahead.
    fn operation(&mut self, choice: u8, plain: &[u8], unix_ms: u64) -> Option<Vec<u8>> {
        let path = match *plain {
            [1, ref version @ ..] => FileVersion::from_bytes(version).ok()?.path,
            [_, low, high, ref rest @ ..] => {
                RelPath::new(rest.get(..u16::from_le_bytes([low, high]).into())?).ok()?
            }
            _ => return None,
        };
        let tags = SECRETS.blind.tags(&path.components().collect::<Vec<_>>());
        let named = [&plain[..1], tags.as_flattened()].concat();
        let document = *blake3::derive_key("cosync 2026 document of a path", &named).first_chunk()?;
        let last = self.logs.get(&document).copied();
        let clock = (unix_ms + u64::from(choice >> 1).pow(4)) << 16;
        let (seq, clock) = last.map_or((0, clock), |(_, seq, before)| (seq + 1, clock.max(before + 1)));
        let backlink = last.map(|(id, ..)| id);
        let mut operation = Operation {
            space: ADMITTED.space,
            path: BlindPath::new(tags.into_iter().map(Tag::from_bytes).collect()).ok()?,
            document,
            author: node(MEMBER),
            seq,
            backlink,
            deps: backlink.filter(|_| choice & 1 == 0).into_iter().collect(),
            clock,
            grant: self.grant,
            control_heads: self.graph.heads(),
            epoch: 0,
            sealed: Vec::new(),
        };
        operation.sealed = seal_operation(&SECRETS.root.root_key(), &operation.aad(), plain);
        let signed = operation.sign(&key(MEMBER)).ok()?;
        self.logs.insert(document, (signed.id(), seq, clock));
        self.ids.push(*signed.id().as_bytes());
        Some(signed.bytes().to_vec())
    }

    /// Begins a new era with the member as its root.
    fn succeed(&mut self, parts: u8, without: &[u8], unix_ms: u64) -> Option<()> {
        let without: BTreeSet<_> = without.iter().take(4).copied().map(node).collect();
        let draft = self.graph.succession_draft(without.into_iter().collect(), parts.into(), unix_ms);
        let signed = Statement::sign(&key(MEMBER), draft).ok()?;
        let era = signed.id();
        let statements = self.graph.statements().cloned().chain([signed]).collect();
        self.graph = ControlGraph::in_era(ADMITTED.space, Some(era), statements);
        self.ids.push(*era.as_bytes());
        Some(())
    }

    /// Signs the action of a statement as the member's next one.
    fn statement(&mut self, bytes: &[u8], unix_ms: u64) -> Option<Vec<u8>> {
        let mut action = unverified::<Statement>(bytes).ok()?.into_value().action;
        if let Action::Grant { parent, .. } = &mut action {
            parent.get_or_insert(self.grant);
        }
        let signed =
            Statement::sign(&key(MEMBER), self.graph.next_draft(node(MEMBER), action, unix_ms)).ok()?;
        // The node also gets statements that this graph refuses.
        let _ = self.graph.insert(signed.clone());
        self.ids.push(*signed.id().as_bytes());
        Some(signed.bytes().to_vec())
    }
}

/// Signs the values in a frame as the member. Returns `None` if the frame has no such values.
/// In a succession, an empty statement stands for all those of `graph`.
fn signed_frame(graph: &ControlGraph, bytes: &[u8]) -> Option<Vec<u8>> {
    let mut frame = Frame::from_bytes(bytes).ok()?;
    match &mut frame {
        Frame::Presence { signed, .. } => sign::<Presence>(signed)?,
        Frame::Succession { what: Succession::Statements { statements, .. }, .. } => {
            let at = statements.iter().position(|bytes| bytes.is_empty())?;
            statements.splice(at..=at, graph.statements().map(|it| it.bytes().to_vec().into()));
        }
        Frame::PurgedSegments { list, .. } => sign::<PurgedSegments>(list)?,
        Frame::Message(Message::Purging { notes, .. }) => {
            notes.iter_mut().try_for_each(|note| sign::<PurgeNote>(note))?
        }
        _ => return None,
    }
    Some(frame.to_bytes())
}

fn sign<T: Signable>(bytes: &mut Vec<u8>) -> Option<()> {
    let value = unverified::<T>(bytes).ok()?.into_value();
    (value.signer() == node(MEMBER)).then(|| *bytes = Signed::sign(&key(MEMBER), value).bytes().to_vec())
}
