//! Packs sealed chunks into segments, and sends their shards to keepers.
//!
//! One segment is sent while the next is filled. Each keeper gets the info of the segment first,
//! and its shard after it has stored the info. Nothing counts as kept because it was sent:
//! `storing` asks the keepers afterwards.
//!
//! Once enough shards are stored to read the segment, the wait for the other keepers is short. They
//! get no new shard until they have answered. The keepers rebuild the shards that are left out.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_crypto::sealed::SealedChunk;
use cs_erasure::AnyCode;
use cs_identity::{NodeId, OpId, Signed};
use cs_store::segment::{CodedSegment, Coding, Label, MAX_SEGMENT, Packer, Segment, object_name};
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::keepers::time_to_send;
use crate::space::Space;
use cs_folder::RelPath;
use cs_proto::wire::Outcome;

/// A segment is given up if its keepers answer nothing for this time, after [`time_to_send`].
const PATIENCE: Duration = Duration::from_secs(60);

/// The last keepers of a segment may take twice as long as the others, and this time more.
const GRACE: Duration = Duration::from_secs(10);

/// The most bytes that a chunk takes at a keeper besides its content: its tag, and its entry in the
/// info.
pub(crate) const CHUNK_OVERHEAD: u64 = 100;

/// How many data and parity shards a policy asks for. `None` without such a policy.
pub(crate) type Wanted = Option<(u16, u16)>;

/// The segments on their way to keepers.
#[derive(Default)]
pub(crate) struct Sending {
    /// The segments that are being filled: one for each redundancy that a policy asks for.
    filling: BTreeMap<Wanted, (Packer, Load)>,
    /// Segments that wait until the one before them is sent. The segment is `None` if all chunks of
    /// its files are in earlier segments.
    full: VecDeque<(Wanted, Option<Segment>, Load)>,
    flight: Option<Flight>,
    /// The keepers that have not answered about an earlier segment.
    late: BTreeSet<NodeId>,
    /// The files of which all chunks were sent.
    pub(crate) sent: VecDeque<(RelPath, OpId)>,
}

/// How many bytes a segment holds, and which files it completes.
#[derive(Default)]
struct Load {
    bytes: u64,
    /// The files whose last missing chunk is in this segment.
    files: Vec<(RelPath, OpId)>,
}

/// The segment that is being sent.
struct Flight {
    id: OpId,
    coded: CodedSegment,
    /// The keepers that have not answered yet, with the shard for each of them.
    waiting: BTreeMap<NodeId, usize>,
    /// How many more shards must be stored until the segment can be read.
    lacking: usize,
    load: Load,
    began_at: Duration,
    until: Duration,
}

impl Sending {
    pub(crate) fn push(&mut self, wanted: Wanted, chunk: &SealedChunk) {
        let (packer, load) = self.filling.entry(wanted).or_default();
        load.bytes += chunk.bytes.len() as u64 + CHUNK_OVERHEAD;
        // This cannot fail: a sealed chunk is never empty, and always fits into a segment.
        if let Ok(Some(segment)) = packer.push(chunk.name, &chunk.bytes) {
            self.full.push_back((wanted, Some(segment), std::mem::take(load)));
        }
    }

    /// Notes that all missing chunks of a file were pushed.
    pub(crate) fn end_file(&mut self, wanted: Wanted, path: RelPath, version: OpId) {
        self.filling.entry(wanted).or_default().1.files.push((path, version));
    }

    /// Queues the segments that are being filled for sending, even if they are small.
    pub(crate) fn flush(&mut self) {
        let filling = std::mem::take(&mut self.filling).into_iter();
        self.full.extend(filling.map(|(wanted, (mut packer, load))| (wanted, packer.finish(), load)));
    }

    /// Whether a segment waits to be sent. No more chunks should be read then.
    pub(crate) fn is_full(&self) -> bool {
        !self.full.is_empty()
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.filling.is_empty() && self.full.is_empty() && self.flight.is_none() && self.sent.is_empty()
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.flight.as_ref().map(|flight| flight.until)
    }
}

impl Space {
    /// Whether a connected keeper has room for these bytes, in addition to the segments that are
    /// being filled.
    pub(crate) fn keepers_have_room(&self, bytes: u64) -> bool {
        let packed: u64 = self.keepers.sending.filling.values().map(|(_, load)| load.bytes).sum();
        self.keepers_with_room(packed + bytes) > 0
    }

    fn keepers_with_room(&self, bytes: u64) -> usize {
        self.offers().filter(|(_, offer)| offer.free > bytes).count()
    }

    /// Ends the segment that is being sent, if all its keepers have answered or its time is up.
    /// Then sends the next one.
    pub(crate) fn send_segments(&mut self, cx: &mut Context) {
        loop {
            let sending = &mut self.keepers.sending;
            if let Some(flight) = sending.flight.take_if(|it| it.waiting.is_empty() || it.until <= cx.now) {
                sending.sent.extend(flight.load.files);
                if flight.lacking == 0 {
                    sending.late.extend(flight.waiting.into_keys());
                } else {
                    // The keepers that are not late do not suffice.
                    sending.late.clear();
                    self.keepers.storing.rest(cx.now + PATIENCE);
                }
            }
            if sending.flight.is_some() {
                return;
            }
            match sending.full.pop_front() {
                Some((wanted, Some(segment), load)) => self.send_segment(cx, wanted, segment, load),
                Some((_, None, load)) => sending.sent.extend(load.files),
                None => return,
            }
        }
    }

    /// Cuts a segment into shards, and sends its info to the keeper of each.
    fn send_segment(&mut self, cx: &mut Context, wanted: Wanted, segment: Segment, load: Load) {
        let Some((secret, _)) = self.replica.keys.storage() else { return };
        let code = self.code_for(wanted, load.bytes);
        let coding = Coding::new(code.data_shards(), code.local_shards(), code.global_shards());
        let coding = coding.expect("every code of cs-erasure is one of cs-store");
        let label = Label { space: self.id, secret: secret.id(), maker: cx.me };
        let coded = segment.encode(label, coding, |data, parity| code.encode(data, parity));
        let coded = coded.expect("the shards have the lengths that the code asks for");
        let info = Signed::sign(&cx.secret, coded.info.clone());
        let id = info.id();
        self.note_sound(cx, &object_name(&id, Some(0)));
        let nowhere = vec![Vec::new(); coding.total()];
        let is_ready = |keeper: &NodeId| !self.keepers.sending.late.contains(keeper);
        let placed = self.places(&info, &object_name(&id, Some(0)), &nowhere, is_ready);
        for (_, keeper) in &placed {
            self.send_object(cx, *keeper, Lane::Normal, object_name(&id, None), info.bytes());
        }
        let waiting = placed.into_iter().map(|(shard, keeper)| (keeper, shard)).collect();
        let lacking = code.total_shards() - code.losses_survived();
        self.keepers.sending.flight =
            Some(Flight { id, coded, waiting, lacking, load, began_at: cx.now, until: cx.now + PATIENCE });
    }

    /// Returns the code that a policy asks for. Without a policy, or with too few keepers for it,
    /// returns the default code: the missing shards would be those that give the safety.
    pub(crate) fn code_of_policy(&self, wanted: Wanted) -> AnyCode {
        let keepers = self.replica.members.all_keepers().len();
        let wanted = wanted.and_then(|(data, parity)| AnyCode::new(data.into(), 0, parity.into()).ok());
        wanted.filter(|code| code.total_shards() <= keepers).unwrap_or_else(|| AnyCode::for_nodes(keepers))
    }

    /// Returns the code for a segment. If too few connected keepers have room for the shards of the
    /// policy, returns the default code for the keepers with room.
    fn code_for(&self, wanted: Wanted, bytes: u64) -> AnyCode {
        let code = self.code_of_policy(wanted);
        let able = self.keepers_with_room(bytes / code.data_shards() as u64);
        if able + code.losses_survived() >= code.total_shards() {
            code
        } else {
            AnyCode::for_nodes(self.keepers_with_room(bytes))
        }
    }

    /// Returns how many lost shards a segment must survive under a policy. 0 if too few connected
    /// keepers have room for that.
    pub(crate) fn survival_by_policy(&self, wanted: Wanted) -> u8 {
        let able = self.keepers_with_room(MAX_SEGMENT as u64);
        let possible = wanted.filter(|(data, parity)| usize::from(*data) + usize::from(*parity) <= able);
        possible.map_or(0, |(_, parity)| parity as u8)
    }

    /// Takes a keeper's answer about an object: stored, or why not.
    pub(crate) fn on_stored(&mut self, cx: &mut Context, from: NodeId, object: [u8; 32], outcome: Outcome) {
        self.keepers.sending.late.remove(&from);
        let Some(flight) = &mut self.keepers.sending.flight else { return };
        let Some(shard) = flight.waiting.get(&from).copied() else { return };
        let [info_name, shard_name] = [None, Some(shard)].map(|shard| object_name(&flight.id, shard));
        if object != info_name && object != shard_name {
            // The answer is about a segment that was given up.
            return;
        }
        match outcome {
            Outcome::Kept if object == info_name => {
                if flight.lacking > 0 {
                    let bytes = flight.coded.shard(shard).len() * flight.waiting.len();
                    flight.until = flight.until.max(cx.now + PATIENCE + time_to_send(bytes));
                }
                return self.send_shard(cx, from, shard);
            }
            Outcome::Kept => {
                if flight.lacking == 1 {
                    flight.until = cx.now + (cx.now - flight.began_at) + GRACE;
                }
                flight.lacking = flight.lacking.saturating_sub(1);
            }
            Outcome::Full => _ = self.keepers.offers.entry(from).and_modify(|offer| offer.free = 0),
            Outcome::Refused | Outcome::Failed => {}
        }
        self.stop_sending_to(cx, &from);
    }

    fn send_shard(&self, cx: &mut Context, keeper: NodeId, shard: usize) {
        if let Some(Flight { id, coded, .. }) = &self.keepers.sending.flight {
            self.send_object(cx, keeper, Lane::Bulk, object_name(id, Some(shard)), coded.shard(shard));
        }
    }

    /// Expects no further answer of a keeper about the segments that were sent.
    pub(crate) fn stop_sending_to(&mut self, cx: &mut Context, keeper: &NodeId) {
        self.keepers.sending.late.remove(keeper);
        if let Some(flight) = &mut self.keepers.sending.flight {
            flight.waiting.remove(keeper);
            self.store_more(cx);
        }
    }
}
