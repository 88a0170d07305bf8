//! Stores the chunks of a segment again without those of a purged path (NODE-34).
//!
//! The sealed chunks are read from the keepers, and are not decrypted. So old versions and freed
//! files survive a purge, although this device does not have them.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_crypto::sealed::SealedChunk;
use cs_identity::NodeId;
use cs_keeper::{Answer, Claims, Query, Segment, info_of, time_to_send};
use cs_store::segment::SegmentInfo;

use crate::backup::View;
use crate::backup::answers::is_sound;
use crate::backup::client::Client;
use crate::backup::lookup::Lookup;
use crate::backup::packing::has_packed;
use crate::backup::sender::Sender;
use crate::backup::whole_shards::WholeShards;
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
    /// Reads the data shards.
    Reading(WholeShards),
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
            Step::Reading(shards) => {
                match self.info.as_ref().and_then(|it| shards.take(now, client, it, answer)) {
                    Some(true) => self.until = now + PATIENCE,
                    Some(false) => self.step = Step::Failed,
                    None => {}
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
                            let (of, data) = ((self.segment, info), 0..info.coding.data());
                            WholeShards::ask(cx, view, client, of, &self.claims, data, &[])
                                .map_or(Step::Failed, Step::Reading)
                        }
                        Then::Wait => Step::Sending { ask_at: cx.now + ASK_EVERY },
                        Then::Read | Then::GiveUp => Step::Failed,
                    }
                }
                (Step::Reading(shards), Some(info)) => {
                    let bytes = shards.bytes()?;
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
