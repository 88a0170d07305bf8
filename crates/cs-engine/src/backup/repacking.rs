//! Stores the chunks of a segment again without those of a purged path (NODE-34).
//!
//! The sealed chunks are read from the keepers, and are not decrypted. So old versions and freed
//! files survive a purge, although this device does not have them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_crypto::sealed::SealedChunk;
use cs_identity::NodeId;
use cs_keeper::{Answer, Claims, Query, Segment, info_of, time_to_send};
use cs_proto::wire::MAX_PART;
use cs_store::segment::{Piece, SegmentInfo};

use crate::backup::View;
use crate::backup::answers::is_sound;
use crate::backup::client::Client;
use crate::backup::flow::Flow;
use crate::backup::lookup::Lookup;
use crate::backup::packing::has_packed;
use crate::backup::sender::Sender;
use crate::backup::sources::ShardRead;
use crate::base::context::Context;

/// The longest wait for the next answer of a keeper.
const PATIENCE: Duration = Duration::from_secs(120);

/// While other segments are sent too, the keepers are asked for the new one at this interval.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// The work on one segment.
pub(super) struct Repacking {
    pub(super) segment: Segment,
    claims: Claims,
    step: Step,
    info: Option<SegmentInfo>,
    /// The chunks that must stay, and that no other segment is known to have.
    wanted: BTreeSet<[u8; 32]>,
    until: Duration,
}

enum Step {
    /// Asks the holders for the info, one after the other.
    Info {
        untried: Vec<NodeId>,
        asked: Option<(NodeId, u32)>,
    },
    /// Asks where else the chunks are.
    Finding {
        lookup: Lookup,
        then: Then,
    },
    /// Reads the data shards. Each question has its part, its source and its range.
    Reading {
        parts: Vec<ShardRead>,
        open: BTreeMap<(NodeId, u32), (usize, usize, Piece)>,
    },
    Sending {
        ask_at: Duration,
    },
    Failed,
}

/// What follows if chunks are in no other segment.
#[derive(Clone, Copy)]
enum Then {
    Read,
    Wait,
    GiveUp,
}

/// The result for a segment.
pub(super) enum Outcome {
    /// Other segments have all its chunks that must stay.
    Emptied,
    /// No connected keeper has its info, without which none of its chunks can be read.
    Unreadable,
    /// Its chunks could not be read or stored this time.
    Failed,
}

/// What a purge removes.
pub(super) struct Doomed {
    /// The sealed chunks.
    pub(super) names: BTreeSet<[u8; 32]>,
    /// The segments that have any of them.
    pub(super) segments: BTreeSet<Segment>,
}

impl Repacking {
    pub(super) fn new(now: Duration, segment: Segment, claims: Claims) -> Self {
        let step = Step::Info { untried: claims.keys().copied().collect(), asked: None };
        Self { segment, claims, step, info: None, wanted: BTreeSet::new(), until: now + PATIENCE }
    }

    /// Takes an answer, if it belongs to this work.
    pub(super) fn take(&mut self, now: Duration, client: &mut Client, answer: &Answer) {
        let question = (answer.from, answer.number);
        match &mut self.step {
            Step::Info { asked, .. } if *asked == Some(question) => {
                (*asked, self.info) = (None, info_of(&self.segment, answer.data.clone()));
            }
            Step::Finding { lookup, .. } => lookup.take(answer),
            Step::Reading { parts, open } => {
                let Some((part, source, piece)) = open.remove(&question) else { return };
                let is_right = |data: &&Vec<u8>| {
                    data.len() == piece.length as usize
                        && self
                            .info
                            .as_ref()
                            .is_some_and(|info| info.is_intact(piece.shard, piece.offset, data))
                };
                self.until = now + PATIENCE;
                parts[part].sources[source].bytes = answer.data.as_ref().filter(is_right).cloned();
                if parts[part].sources[source].bytes.is_none() {
                    // The audit makes the keeper drop its claim, so the next attempt avoids it.
                    client.roster.suspect(now, answer.from, self.segment, Some(piece));
                    self.step = Step::Failed;
                }
            }
            _ => {}
        }
    }

    /// Does the next steps. Returns `None` while an answer must be awaited.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        sender: &mut Sender,
        doomed: &Doomed,
    ) -> Option<Outcome> {
        while cx.now < self.until {
            self.step = match (&mut self.step, &self.info) {
                (Step::Info { asked: Some(_), .. }, _) => return None,
                (Step::Info { untried, asked }, None) => {
                    let Some(keeper) = untried.pop() else { return Some(Outcome::Unreadable) };
                    *asked = Some(client.ask_directly(cx, view, keeper, Query::Info(self.segment)));
                    return None;
                }
                (Step::Info { .. }, Some(info)) => {
                    self.wanted = info
                        .chunks
                        .iter()
                        .map(|it| it.name)
                        .filter(|it| !doomed.names.contains(it))
                        .collect();
                    self.find(view, client, Then::Read)
                }
                (Step::Finding { lookup, then }, Some(info)) => {
                    if !lookup.advance(cx, view, client) {
                        return None;
                    }
                    let stays =
                        |segment| !doomed.segments.contains(segment) && is_sound(cx, &view.id, segment);
                    let others =
                        lookup.found.iter().filter(|(segment, found)| found.is_readable() && stays(segment));
                    others.flat_map(|(_, found)| &found.names).for_each(|name| _ = self.wanted.remove(name));
                    let then = *then;
                    match then {
                        _ if self.wanted.is_empty() => return Some(Outcome::Emptied),
                        Then::Read if sender.keepers_have_room(view, client, self.wanted_bytes(info)) => {
                            self.read(cx, view, client, info).unwrap_or(Step::Failed)
                        }
                        Then::Wait => Step::Sending { ask_at: cx.now + ASK_EVERY },
                        Then::Read | Then::GiveUp => Step::Failed,
                    }
                }
                (Step::Reading { open, .. }, _) if !open.is_empty() => return None,
                (Step::Reading { parts, .. }, Some(info)) => {
                    let bytes = parts
                        .iter()
                        .map(ShardRead::bytes)
                        .collect::<Option<Vec<_>>>()
                        .unwrap_or_default()
                        .concat();
                    self.until = cx.now + PATIENCE + time_to_send(2 * bytes.len());
                    queue(sender, info, &bytes, &self.wanted, has_packed(view.replica, info));
                    sender.send_segments(cx, view, client);
                    Step::Sending { ask_at: cx.now + ASK_EVERY }
                }
                (Step::Sending { .. }, _) if sender.is_idle() => self.find(view, client, Then::GiveUp),
                (Step::Sending { ask_at }, _) if cx.now < *ask_at => return None,
                (Step::Sending { .. }, _) => self.find(view, client, Then::Wait),
                _ => break,
            };
        }
        Some(Outcome::Failed)
    }

    /// Whether the segment has chunks that are not purged.
    pub(super) fn has_other_chunks(&self, doomed: &Doomed) -> bool {
        self.info.iter().flat_map(|info| &info.chunks).any(|chunk| !doomed.names.contains(&chunk.name))
    }

    fn find(&self, view: &View<'_>, client: &Client, then: Then) -> Step {
        let lookup = Lookup::new(client.roster.trusted(view.links), self.wanted.iter().copied().collect());
        Step::Finding { lookup, then }
    }

    fn wanted_bytes(&self, info: &SegmentInfo) -> u64 {
        info.chunks.iter().filter(|it| self.wanted.contains(&it.name)).map(|it| u64::from(it.length)).sum()
    }

    /// Asks for all data shards, or for what they are computed from. `None` if too few shards are left.
    fn read(
        &self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        info: &SegmentInfo,
    ) -> Option<Step> {
        let (length, speed) = (info.shard_length(), |_: &NodeId| Flow::default().speed(Duration::ZERO));
        let pieces = |shard| {
            let piece = move |offset| Piece { shard, offset, length: (length - offset).min(MAX_PART as u32) };
            (0..length).step_by(MAX_PART).map(piece)
        };
        let part = |piece| ShardRead::plan(info, &self.claims, &piece, true, speed);
        let parts: Vec<ShardRead> =
            (0..info.coding.data()).flat_map(pieces).map(part).collect::<Option<_>>()?;
        let mut open = BTreeMap::new();
        for (part, sources) in parts.iter().map(|part| &part.sources).enumerate() {
            for (source, places) in sources.iter().map(|source| &source.places).enumerate() {
                let (keeper, piece) =
                    *places.iter().min_by_key(|(keeper, _)| client.roster.distrusts(keeper))?;
                let question = client.ask_directly(cx, view, keeper, Query::Piece(self.segment, piece));
                open.insert(question, (part, source, piece));
            }
        }
        Some(Step::Reading { parts, open })
    }
}

/// Queues a segment of the wanted chunks, with the redundancy of the old one.
fn queue(
    sender: &mut Sender,
    info: &SegmentInfo,
    mut bytes: &[u8],
    wanted: &BTreeSet<[u8; 32]>,
    has_packed: bool,
) {
    let coding = info.coding;
    let redundancy = (coding.locals() == 0).then_some((coding.data() as u16, coding.globals() as u16));
    sender.flush();
    for chunk in &info.chunks {
        let Some(sealed) = bytes.split_off(..chunk.length as usize) else { break };
        if wanted.contains(&chunk.name) {
            sender.push(redundancy, &SealedChunk { name: chunk.name, bytes: sealed.to_vec() }, has_packed);
        }
    }
    sender.flush();
}
