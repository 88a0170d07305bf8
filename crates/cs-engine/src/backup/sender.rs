//! Packs sealed chunks into segments, and sends their shards to keepers.
//!
//! One segment is sent while the next is filled. Each keeper gets the info of the segment first,
//! and its shard after it has stored the info. Nothing counts as kept because it was sent:
//! `uploads` asks the keepers afterwards.
//!
//! The link is idle for these two round trips. If that matters, two segments are sent at once
//! (NODE-70). On a slow link it does not, and a second one would only delay newer files.
//!
//! Once enough shards are stored to read the segment, the wait for the other keepers is short. They
//! get no new shard until they have answered. The keepers rebuild the shards that are left out.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_crypto::sealed::SealedChunk;
use cs_erasure::AnyCode;
use cs_folder::RelPath;
use cs_identity::{NodeId, OpId};
use cs_keeper::{place_shards, time_to_send};
use cs_proto::wire::{ABILITY_SEVERAL_OBJECTS, Outcome};
use cs_store::segment::{CodedSegment, Coding, Label, MAX_SEGMENT, Packer, Segment, object_name};

use crate::backup::View;
use crate::backup::answers::note_sound;
use crate::backup::client::Client;
use crate::backup::packing::note_packed;
use crate::base::context::Context;
use crate::replica::members::Members;

/// A segment is given up if its keepers answer nothing for this time, after [`time_to_send`].
const PATIENCE: Duration = Duration::from_secs(60);

/// The last keepers of a segment may take twice as long as the others, and this time more.
const GRACE: Duration = Duration::from_secs(10);

/// Two segments are sent at once if the last one took fewer than this many round trips.
const ROUND_TRIPS: u32 = 30;

/// The time that a bucket is assumed to need for an answer. Its stand-in takes an info at once.
const BUCKET_ROUND_TRIP: Duration = Duration::from_millis(150);

/// The most bytes that a chunk takes at a keeper besides its content: its tag and salt, its frame, and
/// its entry in the info.
pub(super) const CHUNK_OVERHEAD: u64 = 140;

/// How many data and parity shards a policy asks for. `None` without such a policy.
pub(super) type Wanted = Option<(u16, u16)>;

/// The segments on their way to keepers.
#[derive(Default)]
pub(super) struct Sender {
    /// The segments that are being filled: one for each redundancy that a policy asks for.
    filling: BTreeMap<Wanted, (Packer, Load)>,
    /// Segments that wait until the one before them is sent. The segment is `None` if all chunks of
    /// its files are in earlier segments.
    full: VecDeque<(Wanted, Option<Segment>, Load)>,
    /// The segments that are being sent. They end in this order.
    flights: VecDeque<Flight>,
    /// Whether the last segment took few [`ROUND_TRIPS`].
    is_link_long: bool,
    /// Whether a bucket is connected. It charges for each object, so segments are larger.
    has_bucket: bool,
    /// The keepers that have not answered about an earlier segment.
    late: BTreeSet<NodeId>,
    /// Until this time, this device sends no chunks to keepers. It only asks what they have.
    pub(super) rests_until: Duration,
    /// The coded segments that were sent. Stores need more of them.
    pub(super) coded: Vec<[u8; 32]>,
    /// The files of which all chunks were sent.
    pub(super) sent: VecDeque<(RelPath, OpId)>,
}

/// How many bytes a segment holds, and which files it completes.
#[derive(Default)]
struct Load {
    bytes: u64,
    /// Whether a chunk may be packed.
    has_packed: bool,
    /// The files whose last missing chunk is in this segment.
    files: Vec<(RelPath, OpId)>,
}

/// A segment that is being sent.
struct Flight {
    id: OpId,
    coded: CodedSegment,
    /// The keepers that have not answered yet, with the shard for each of them.
    waiting: BTreeMap<NodeId, usize>,
    /// How many more shards must be stored until the segment can be read.
    lacking: usize,
    load: Load,
    began_at: Duration,
    /// The time until the first keeper had stored the info.
    round_trip: Option<Duration>,
    until: Duration,
}

impl Sender {
    pub(super) fn push(&mut self, wanted: Wanted, chunk: &SealedChunk, is_packed: bool) {
        let (packer, load) = self.filling(wanted);
        load.bytes += chunk.bytes.len() as u64 + CHUNK_OVERHEAD;
        load.has_packed |= is_packed;
        // This cannot fail: a sealed chunk is never empty, and always fits into a segment.
        if let Ok(Some(segment)) = packer.push(chunk.name, &chunk.bytes) {
            let load = std::mem::take(load);
            self.full.push_back((wanted, Some(segment), load));
        }
    }

    fn filling(&mut self, wanted: Wanted) -> &mut (Packer, Load) {
        let packer = if self.has_bucket { Packer::large } else { Packer::default };
        self.filling.entry(wanted).or_insert_with(|| (packer(), Load::default()))
    }

    /// Notes that all missing chunks of a file were pushed.
    pub(super) fn end_file(&mut self, wanted: Wanted, path: RelPath, version: OpId) {
        self.filling(wanted).1.files.push((path, version));
    }

    /// Queues the segments that are being filled for sending, even if they are small. Returns whether
    /// there was one.
    pub(super) fn flush(&mut self) -> bool {
        let filling = std::mem::take(&mut self.filling).into_iter();
        let has_any = filling.len() > 0;
        self.full.extend(filling.map(|(wanted, (mut packer, load))| (wanted, packer.finish(), load)));
        has_any
    }

    /// Whether a segment waits to be sent. No more chunks should be read then.
    pub(super) fn is_full(&self) -> bool {
        !self.full.is_empty()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.filling.is_empty() && self.full.is_empty() && self.flights.is_empty() && self.sent.is_empty()
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        self.flights.front().map(|flight| flight.until)
    }

    /// Whether a connected keeper has room for these bytes, in addition to the segments that are
    /// being filled.
    pub(super) fn keepers_have_room(&self, view: &View<'_>, client: &Client, bytes: u64) -> bool {
        let packed: u64 = self.filling.values().map(|(_, load)| load.bytes).sum();
        keepers_with_room(view, client, packed + bytes) > 0
    }

    /// Ends the segments whose keepers have all answered, or whose time is up. Then sends the next
    /// ones.
    pub(super) fn send_segments(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        self.has_bucket = view.has_bucket();
        loop {
            while let Some(flight) =
                self.flights.pop_front_if(|it| it.waiting.is_empty() || it.until <= cx.now)
            {
                self.is_link_long = flight
                    .round_trip
                    .max(self.has_bucket.then_some(BUCKET_ROUND_TRIP))
                    .is_some_and(|it| cx.now - flight.began_at < it * ROUND_TRIPS);
                self.sent.extend(flight.load.files);
                if flight.lacking == 0 {
                    self.late.extend(flight.waiting.into_keys());
                } else {
                    // The keepers that are not late do not suffice.
                    self.late.clear();
                    self.rests_until = cx.now + PATIENCE;
                }
            }
            let is_able = |keeper: &NodeId| view.links[keeper].can(ABILITY_SEVERAL_OBJECTS);
            let may_overlap = self.is_link_long && client.roster.trusted(view.links).iter().all(is_able);
            if self.flights.len() > usize::from(may_overlap) {
                return;
            }
            match self.full.pop_front() {
                Some((wanted, Some(segment), load)) => {
                    self.send_segment(cx, view, client, wanted, segment, load)
                }
                Some((_, None, load)) => self.sent.extend(load.files),
                None => return,
            }
        }
    }

    /// Cuts a segment into shards, and sends its info to the keeper of each.
    fn send_segment(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        wanted: Wanted,
        segment: Segment,
        load: Load,
    ) {
        let Some((secret, _)) = view.replica.keys.storage() else { return };
        let code = code_for(view, client, wanted, load.bytes);
        let coding = Coding::new(code.data_shards(), code.local_shards(), code.global_shards());
        let coding = coding.expect("every code of cs-erasure is one of cs-store");
        if load.has_packed {
            note_packed(cx, &view.id);
        }
        let secret = if load.has_packed { secret.packed_id() } else { secret.id() };
        let label = Label { space: view.id, secret, maker: cx.me };
        let coded = segment.encode(label, coding, |data, parity| code.encode(data, parity));
        let coded = coded.expect("the shards have the lengths that the code asks for");
        let info = cx.key.sign(coded.info.clone());
        let id = info.id();
        note_sound(cx, &view.id, &object_name(&id, Some(0)));
        let nowhere = vec![Vec::new(); coding.total()];
        let is_ready = |keeper: &NodeId| !self.late.contains(keeper);
        // Every store gets a copy, so that it is a whole backup by itself (NODE-145). Of a coded segment it
        // gets the first shard here, and `mending` adds the others.
        let is_whole = coding.is_copies() || whole_up_to(&view.replica.members) >= coding.total();
        self.coded.extend((!coding.is_copies()).then(|| object_name(&id, Some(0))));
        let (stores, others): (Vec<_>, Vec<_>) =
            client.roster.trusted_offers(view.links).partition(|(it, _)| is_whole && view.links[it].is_store);
        let mut placed =
            place_shards(others.into_iter(), &info, &object_name(&id, Some(0)), &nowhere, is_ready);
        let with_room = stores.into_iter().filter(|(_, offer)| offer.free > info.shard_length().into());
        placed.extend(with_room.map(|(store, _)| (0, store)));
        for (_, keeper) in &placed {
            let name = object_name(&id, None);
            client.run(cx, view, |cx, _| cx.send_object(*keeper, name, info.bytes()));
        }
        let waiting = placed.into_iter().map(|(shard, keeper)| (keeper, shard)).collect();
        let lacking = code.total_shards() - code.losses_survived();
        let (began_at, until) = (cx.now, cx.now + PATIENCE);
        self.flights.push_back(Flight {
            id,
            coded,
            waiting,
            lacking,
            load,
            began_at,
            round_trip: None,
            until,
        });
    }

    /// Takes a keeper's answer about an object: stored, or why not. Returns whether that keeper is
    /// done with that segment.
    pub(super) fn on_stored(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        from: NodeId,
        object: [u8; 32],
        outcome: Outcome,
    ) -> bool {
        self.late.remove(&from);
        let is_it = |flight: &&mut Flight| object_name(&flight.id, None)[..31] == object[..31];
        // Without a flight, the answer is about a segment that was given up.
        let Some(flight) = self.flights.iter_mut().find(is_it) else { return false };
        let Some(shard) = flight.waiting.get(&from).copied() else { return false };
        let [info_name, shard_name] = [None, Some(shard)].map(|shard| object_name(&flight.id, shard));
        match outcome {
            Outcome::Kept if object == info_name => {
                flight.round_trip.get_or_insert(cx.now - flight.began_at);
                if flight.lacking > 0 {
                    let bytes = flight.coded.shard(shard).len() * flight.waiting.len();
                    flight.until = flight.until.max(cx.now + PATIENCE + time_to_send(bytes));
                }
                let bytes = flight.coded.shard(shard);
                client.run(cx, view, |cx, _| cx.send_object(from, shard_name, bytes));
                return false;
            }
            _ if object != info_name && object != shard_name => return false,
            Outcome::Kept => {
                // No other keeper would send a slow store what it has missed.
                if flight.lacking == 1
                    && flight.waiting.keys().all(|it| *it == from || !view.replica.members.is_store(it))
                {
                    flight.until = cx.now + (cx.now - flight.began_at) + GRACE;
                }
                flight.lacking = flight.lacking.saturating_sub(1);
            }
            Outcome::Full => client.roster.note_full(from),
            Outcome::Refused | Outcome::Failed => {}
        }
        flight.waiting.remove(&from).is_some()
    }

    /// Expects no further answer of a keeper about the segments that were sent. Returns whether a
    /// segment is being sent.
    pub(super) fn stop_sending_to(&mut self, keeper: &NodeId) -> bool {
        self.late.remove(keeper);
        self.flights.iter_mut().for_each(|flight| _ = flight.waiting.remove(keeper));
        !self.flights.is_empty()
    }
}

/// Returns the code that a policy asks for. Without a policy, or with too few keepers for it,
/// returns the default code: the missing shards would be those that give the safety.
pub(super) fn code_of_policy(members: &Members, wanted: Wanted) -> AnyCode {
    let keepers = members.all_keepers().len();
    let wanted = wanted.and_then(|(data, parity)| AnyCode::new(data.into(), 0, parity.into()).ok());
    wanted.filter(|code| code.total_shards() <= keepers).unwrap_or_else(|| default_code(members, keepers))
}

/// Returns the default code for this many keepers. Stores do not raise it, since they should have copies.
pub(super) fn default_code(members: &Members, keepers: usize) -> AnyCode {
    AnyCode::for_nodes(keepers.min(machines(members)))
}

/// Whether a policy asks for more shards than there are machines, so that stores hold single shards.
pub(crate) fn spreads_over_stores(members: &Members) -> bool {
    let wanted = members.stated_policies().into_values().filter_map(|it| it.redundancy);
    let mut codes = wanted.map(|it| code_of_policy(members, Some((it.data, it.parity))));
    members.has_stores()
        && codes.any(|code| code.data_shards() > 1 && code.total_shards() > machines(members))
}

/// Returns the most shards of a code of which each store gets enough to be read alone.
pub(super) fn whole_up_to(members: &Members) -> usize {
    if spreads_over_stores(members) { machines(members) } else { usize::MAX }
}

/// Returns the number of keepers that are no stores.
fn machines(members: &Members) -> usize {
    members.all_keepers().iter().filter(|it| !members.is_store(it)).count()
}

/// Returns the code for a segment. If too few connected keepers have room for the shards of the
/// policy, returns the default code for the keepers with room.
fn code_for(view: &View<'_>, client: &Client, wanted: Wanted, bytes: u64) -> AnyCode {
    let code = code_of_policy(&view.replica.members, wanted);
    let able = keepers_with_room(view, client, bytes / code.data_shards() as u64);
    if able + code.losses_survived() >= code.total_shards() {
        code
    } else {
        default_code(&view.replica.members, keepers_with_room(view, client, bytes))
    }
}

/// Returns how many lost shards a new segment would survive. 0 if too few connected keepers have
/// room for all its shards.
pub(super) fn possible_survival(view: &View<'_>, client: &Client, wanted: Wanted) -> u8 {
    let code = code_of_policy(&view.replica.members, wanted);
    let able = keepers_with_room(view, client, (MAX_SEGMENT / code.data_shards()) as u64);
    if able >= code.total_shards() { code.losses_survived() as u8 } else { 0 }
}

fn keepers_with_room(view: &View<'_>, client: &Client, bytes: u64) -> usize {
    client.roster.trusted_offers(view.links).filter(|(_, offer)| offer.free > bytes).count()
}
