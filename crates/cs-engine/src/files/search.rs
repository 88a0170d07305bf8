//! Finds a distant device that has content which no connected device has (NODE-115).
//!
//! A device asks all others by a message that each passes on once. A device that has the content
//! answers in the same way, and the seeker dials it.
//! A device that hears another one seek a version delays its own search.
//! So a version costs the space few searches, however many devices lack it.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::{NodeId, OpId, SpaceId};
use cs_proto::wire::{Frame, Key32, Swarm, split_pairs};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::serving::{may_read, swarms};
use crate::replica::Replica;
use crate::replica::replication::Links;

/// The first and the longest time between two searches for a version. Neighbours may get it meanwhile.
const WAIT: (Duration, Duration) = (Duration::from_secs(8), Duration::from_secs(5 * 60));

/// For this long a search is answered, and a device that it has found is dialled.
const LIFETIME: Duration = Duration::from_secs(30);

/// The most searches that are remembered. Further ones are not passed on.
const MAX_HEARD: usize = 256;

/// The most answers to one search that are passed on.
const MAX_ANSWERS: usize = 2;

/// The searches of one space.
#[derive(Debug, Default)]
pub(crate) struct Search {
    /// The versions whose content is missing: when each is sought next, and the wait before that.
    lost: BTreeMap<OpId, (Duration, Duration)>,
    heard: BTreeMap<u64, Heard>,
    /// The devices to dial, and until when.
    holders: BTreeMap<NodeId, Duration>,
}

/// A search of this device or of another.
#[derive(Debug)]
struct Heard {
    seeker: NodeId,
    sought: Vec<(OpId, ChunkId)>,
    answers: Vec<NodeId>,
    until: Duration,
}

impl Search {
    /// Seeks the versions that are due. `lost` has a chunk of each missing version. Those in `awaited`
    /// are due at once, since a user waits for them. Returns the versions that it has asked for.
    pub(crate) fn seek(
        &mut self,
        cx: &mut Context,
        (space, links): (SpaceId, &Links),
        mut lost: BTreeMap<OpId, ChunkId>,
        awaited: BTreeMap<OpId, ChunkId>,
    ) -> Vec<OpId> {
        let now = cx.now;
        self.forget_old(now);
        lost.retain(|version, _| !awaited.contains_key(version));
        // Each new link makes a device ask again. A version that is lost again after that keeps its wait.
        self.lost.retain(|version, (at, _)| lost.contains_key(version) || now < *at + WAIT.1);
        let mut first = None;
        for version in lost.keys() {
            self.lost.entry(*version).or_insert_with(|| *first.get_or_insert_with(|| turn(cx, WAIT.0)));
        }
        let mut due: Vec<_> = lost.into_iter().filter(|(version, _)| self.lost[version].0 <= now).collect();
        due.sort_by_key(|(version, _)| self.lost[version].0);
        let sought: Vec<(OpId, ChunkId)> = awaited.into_iter().chain(due).take(Swarm::MAX_SOUGHT).collect();
        let versions: Vec<OpId> = sought.iter().map(|(version, _)| *version).collect();
        if !sought.is_empty() {
            let (number, seeker) = (chance(cx), cx.me);
            self.begin(cx, (space, links), (number, seeker), sought, seeker);
        }
        versions
    }

    /// Takes a search that a peer has passed on. Returns the reads that show whether this device has
    /// the content.
    pub(crate) fn on_seek(
        &mut self,
        cx: &mut Context,
        (replica, links): (&Replica, &Links),
        from: NodeId,
        (number, seeker): (u64, NodeId),
        pairs: &[u8],
    ) -> Vec<Instruction> {
        self.forget_old(cx.now);
        let is_new = !self.heard.contains_key(&number) && self.heard.len() < MAX_HEARD && seeker != cx.me;
        if !is_new || !links.get(&from).is_some_and(swarms) {
            return Vec::new();
        }
        let sought: Vec<_> =
            split_pairs(pairs).map(|(version, id)| (OpId::from_bytes(version), id)).collect();
        // A seeker that is connected has asked already.
        let readable = sought
            .iter()
            .filter(|(it, _)| !links.contains_key(&seeker) && may_read(cx, replica, &seeker, it));
        let reads = readable.map(|(version, id)| Instruction::serve(seeker, *id, *version)).collect();
        self.begin(cx, (replica.id, links), (number, seeker), sought, from);
        reads
    }

    /// Answers the searches of a device for a chunk that this one has.
    pub(crate) fn found_here(
        &mut self,
        cx: &mut Context,
        to: (SpaceId, &Links),
        seeker: NodeId,
        id: &ChunkId,
    ) {
        let is_meant = |heard: &Heard| heard.seeker == seeker && heard.sought.iter().any(|(_, it)| it == id);
        let numbers: Vec<u64> = self.heard.iter().filter(|(_, it)| is_meant(it)).map(|(it, _)| *it).collect();
        let me = cx.me;
        numbers.into_iter().for_each(|number| self.on_found(cx, to, me, number, me));
    }

    /// Takes the answer to a search.
    pub(crate) fn on_found(
        &mut self,
        cx: &mut Context,
        (space, links): (SpaceId, &Links),
        from: NodeId,
        number: u64,
        holder: NodeId,
    ) {
        let is_new =
            |heard: &&mut Heard| heard.answers.len() < MAX_ANSWERS && !heard.answers.contains(&holder);
        let may_answer = from == cx.me || links.get(&from).is_some_and(swarms);
        let Some(heard) = self.heard.get_mut(&number).filter(is_new).filter(|_| may_answer) else { return };
        heard.answers.push(holder);
        if heard.seeker == cx.me {
            self.holders.insert(holder, cx.now + LIFETIME);
        } else {
            // The content exists, so this device soon seeks it too, unless a neighbour gets it.
            let next = turn(cx, WAIT.0);
            heard
                .sought
                .iter()
                .for_each(|(version, _)| _ = self.lost.entry(*version).and_modify(|it| *it = next));
        }
        pass_on(cx, (space, links), from, Swarm::Found { number, holder: Key32(*holder.as_bytes()) });
    }

    /// Lets a device be dialled that may have content, and cannot answer a search.
    pub(crate) fn try_device(&mut self, now: Duration, device: NodeId) {
        self.holders.insert(device, now + LIFETIME);
    }

    /// Returns the devices to dial.
    pub(crate) fn holders(&self) -> impl Iterator<Item = NodeId> {
        self.holders.keys().copied()
    }

    /// Remembers a search, puts off the next one for its versions, and passes it on.
    fn begin(
        &mut self,
        cx: &mut Context,
        to: (SpaceId, &Links),
        (number, seeker): (u64, NodeId),
        sought: Vec<(OpId, ChunkId)>,
        from: NodeId,
    ) {
        let longest = sought.iter().filter_map(|(version, _)| Some(self.lost.get(version)?.1)).max();
        if let Some(next) = longest.map(|wait| turn(cx, (2 * wait).min(WAIT.1))) {
            sought.iter().for_each(|(version, _)| _ = self.lost.entry(*version).and_modify(|it| *it = next));
        }
        let pairs: Vec<u8> =
            sought.iter().flat_map(|(version, id)| [*version.as_bytes(), *id]).flatten().collect();
        pass_on(cx, to, from, Swarm::Seek { number, seeker: Key32(*seeker.as_bytes()), pairs: pairs.into() });
        self.heard.insert(number, Heard { seeker, sought, answers: Vec::new(), until: cx.now + LIFETIME });
    }

    fn forget_old(&mut self, now: Duration) {
        self.heard.retain(|_, heard| now < heard.until);
        self.holders.retain(|_, until| now < *until);
    }
}

/// Returns a random time in the second half of a wait, and that wait.
fn turn(cx: &mut Context, wait: Duration) -> (Duration, Duration) {
    (cx.now + wait / 2 + wait * (chance(cx) % 1000) as u32 / 2000, wait)
}

pub(crate) fn chance(cx: &mut Context) -> u64 {
    u64::from_le_bytes(cx.random().as_chunks().0[0])
}

fn pass_on(cx: &mut Context, (space, links): (SpaceId, &Links), from: NodeId, what: Swarm) {
    let frame = Frame::Swarm { space: space.into(), what };
    for (peer, _) in links.iter().filter(|(peer, link)| **peer != from && swarms(link)) {
        links.send_frame(cx, *peer, &frame);
    }
}
