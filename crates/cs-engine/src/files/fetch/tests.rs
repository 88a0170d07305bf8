//! Which peer is asked for which chunk (NODE-5, NODE-35).

use std::collections::VecDeque;

use cs_identity::SecretKey;

use super::choosing::ROUNDS;
use super::*;

const NOW: Duration = Duration::from_secs(1);

/// With a chunk of this length, an edit is not small.
const LARGE: u32 = ChunkRef::MAX_LEN + 1;

impl Fetch {
    fn assign(&mut self, now: Duration, peers: &[NodeId]) -> Asks {
        self.assign_within(now, peers, |_| WINDOW)
    }
}

fn peer(n: u8) -> NodeId {
    SecretKey::from_bytes([n; 32]).node_id()
}

fn version() -> OpId {
    OpId::from_bytes([9; 32])
}

fn chunk(n: u8, len: u32) -> ChunkRef {
    ChunkRef { id: [n; 32], len }
}

fn asked(asks: &Asks, of: NodeId) -> usize {
    asks.iter().filter(|(p, ..)| *p == of).map(|(_, pairs, _)| pairs.len()).sum()
}

/// Requeues what is overdue. Returns when the next request may be.
fn expire(fetch: &mut Fetch, now: Duration) -> Option<Duration> {
    fetch.expire(now);
    fetch.expire_at
}

#[test]
fn one_peer_is_asked_for_no_more_than_its_window_and_two_share_the_rest() {
    let mut fetch = Fetch::default();
    let chunks: Vec<ChunkRef> = (0..100).map(|n| chunk(n, 256 << 10)).collect();
    fetch.want(version(), &chunks);
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1)]), peer(1)), 16, "4 MiB in chunks of 256 KiB");
    assert!(fetch.assign(NOW, &[peer(1)]).is_empty());
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1), peer(2)]), peer(2)), 16);
    assert!(fetch.arrived(NOW, peer(1), &[0; 32]));
    assert!(fetch.assign(NOW, &[peer(1)]).is_empty(), "it is in memory still");
    fetch.written(256 << 10);
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1)]), peer(1)), 1, "what is on disk makes room");
}

#[test]
fn a_small_edit_does_not_wait_for_a_large_file() {
    let (mut fetch, small) = (Fetch::default(), OpId::from_bytes([8; 32]));
    fetch.want(version(), &(0..100).map(|n| chunk(n, 200 << 10)).collect::<Vec<_>>());
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1)]), peer(1)), 20);
    fetch.want(small, &[chunk(200, 10), chunk(201, 10)]);
    assert!(fetch.arrived(NOW, peer(1), &[0; 32]));
    fetch.written(200 << 10);
    let expected = [(small, [200; 32]), (small, [201; 32])];
    assert_eq!(fetch.assign(NOW, &[peer(1)])[0].1[..2], expected);
}

#[test]
fn a_photo_does_not_wait_for_a_film() {
    let (mut fetch, photo) = (Fetch::default(), OpId::from_bytes([8; 32]));
    fetch.want(version(), &Vec::from_iter((0..100).map(|n| chunk(n, 200 << 10))));
    fetch.want(photo, &Vec::from_iter((100..110).map(|n| chunk(n, 200 << 10))));
    assert_eq!(fetch.assign(NOW, &[peer(1)])[0].1[9..11], [(photo, [109; 32]), (version(), [0; 32])]);
}

#[test]
fn a_part_that_is_read_does_not_wait_for_the_rest_of_its_file() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &(0..100).map(|n| chunk(n, 200 << 10)).collect::<Vec<_>>());
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1)]), peer(1)), 20);
    fetch.want(version(), &[chunk(90, 200 << 10)]);
    assert!(fetch.arrived(NOW, peer(1), &[0; 32]));
    fetch.written(200 << 10);
    assert_eq!(fetch.assign(NOW, &[peer(1)])[0].1, [(version(), [90; 32])]);
    let rest: usize = (1..100)
        .map(|n| {
            fetch.arrived(NOW, peer(1), &[n; 32]);
            fetch.written(200 << 10);
            asked(&fetch.assign(NOW, &[peer(1)]), peer(1))
        })
        .sum();
    assert_eq!((rest, fetch.bytes()), (79, 0), "each is asked for once");
}

#[test]
fn a_peer_with_a_small_window_does_not_hold_up_the_others() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &(0..100).map(|n| chunk(n, 256 << 10)).collect::<Vec<_>>());
    let window = |of: &NodeId| if *of == peer(1) { 1000 } else { WINDOW };
    let asks = fetch.assign_within(NOW, &[peer(1), peer(2)], window);
    assert_eq!((asked(&asks, peer(1)), asked(&asks, peer(2))), (1, 16), "one chunk is always asked for");
}

#[test]
fn giving_up_a_version_keeps_the_chunks_that_other_versions_need() {
    let (mut fetch, other) = (Fetch::default(), OpId::from_bytes([8; 32]));
    fetch.want(version(), &[chunk(1, 10), chunk(2, 10)]);
    fetch.want(other, &[chunk(2, 10), chunk(3, 10)]);
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1)]), peer(1)), 3);
    fetch.give_up(&version());
    assert_eq!(fetch.bytes(), 20);
    assert!(!fetch.arrived(NOW, peer(1), &[1; 32]), "it is of no use");
    assert!(fetch.arrived(NOW, peer(1), &[2; 32]));
    fetch.give_up(&other);
    assert_eq!((fetch.bytes(), fetch.peers[&peer(1)].bytes), (0, 0));
}

#[test]
fn nothing_is_asked_for_twice_and_nothing_unasked_is_taken() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &[chunk(1, 10), chunk(1, 10)]);
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1)]), peer(1)), 1);
    assert!(fetch.arrived(NOW, peer(1), &[1; 32]));
    assert!(!fetch.arrived(NOW, peer(1), &[1; 32]), "it came already");
    assert!(!fetch.arrived(NOW, peer(1), &[2; 32]), "nobody asked");
    assert_eq!(fetch.bytes(), 0);
}

#[test]
fn another_peer_is_asked_if_one_refuses_is_silent_or_disconnects() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &[chunk(1, LARGE)]);
    let both = [peer(1), peer(2)];
    let (first, ..) = fetch.assign(NOW, &both)[0];
    fetch.refused(NOW, first, &[1; 32]);
    let (second, ..) = fetch.assign(NOW, &both)[0];
    assert_ne!(first, second);
    assert_eq!(expire(&mut fetch, NOW), Some(NOW + PATIENCE));
    assert_eq!(expire(&mut fetch, NOW + PATIENCE), None);
    assert_eq!(asked(&fetch.assign(NOW, &[second]), second), 1, "after the silence it is asked again");
    fetch.peer_gone(NOW, second);
    assert_eq!(asked(&fetch.assign(NOW, &[second]), second), 1);
}

#[test]
fn a_slow_peer_keeps_its_requests_and_a_silent_one_is_asked_last() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &[chunk(1, LARGE), chunk(2, LARGE), chunk(3, LARGE)]);
    fetch.assign(NOW, &[peer(1)]);
    let later = NOW + PATIENCE - Duration::from_secs(1);
    assert!(fetch.arrived(later, peer(1), &[1; 32]));
    assert_eq!(expire(&mut fetch, NOW + PATIENCE), Some(later + PATIENCE), "it sent something");
    assert!(fetch.assign(later, &[peer(1)]).is_empty());
    assert_eq!(expire(&mut fetch, later + PATIENCE), None);
    let asks = fetch.assign(later + PATIENCE, &[peer(1), peer(2)]);
    assert_eq!((asked(&asks, peer(1)), asked(&asks, peer(2))), (0, 2), "now the other has its turn");
}

#[test]
fn a_request_that_a_peer_lost_is_repeated_although_the_peer_answers_later_ones() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &[chunk(0, 10)]);
    fetch.assign(NOW, &[peer(1)]);
    let is_repeated = |n: &u8| {
        let now = NOW + PATIENCE / 2 * u32::from(*n);
        fetch.expire(now);
        fetch.want(version(), &[chunk(*n, 10)]);
        let asks = fetch.assign(now, &[peer(1)]);
        assert!(fetch.arrived(now, peer(1), &[*n; 32]));
        asks[0].1.contains(&(version(), [0; 32]))
    };
    assert_eq!((1..100).find(is_repeated), Some(3));
}

#[test]
fn a_chunk_that_is_refused_for_one_version_is_asked_for_as_part_of_another() {
    let mut fetch = Fetch::default();
    let [draft, signed] = [1, 2].map(|n| OpId::from_bytes([n; 32]));
    fetch.want(draft, &[chunk(1, 10)]);
    fetch.want(signed, &[chunk(1, 10)]);
    assert_eq!(fetch.assign(NOW, &[peer(1)])[0].1, [(draft, [1; 32])]);
    fetch.refused(NOW, peer(1), &[1; 32]);
    assert_eq!(fetch.assign(NOW, &[peer(1)])[0].1, [(signed, [1; 32])]);
}

#[test]
fn a_chunk_that_no_peer_has_is_parked_until_something_changes() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &[chunk(1, 10)]);
    for _ in 0..ROUNDS {
        if fetch.assign(NOW, &[peer(1)]).is_empty() {
            break;
        }
        fetch.refused(NOW, peer(1), &[1; 32]);
    }
    assert!(fetch.assign(NOW, &[peer(1)]).is_empty());
    assert_eq!(fetch.parked(), 1);
    assert_eq!(fetch.take_parked(), BTreeSet::from([version()]));
    assert!(fetch.take_parked().is_empty(), "told once");
    fetch.retry();
    assert_eq!(asked(&fetch.assign(NOW, &[peer(2)]), peer(2)), 1);
}

#[test]
fn a_parked_chunk_is_asked_for_once_more_at_growing_intervals() {
    let (mut fetch, mut now) = (Fetch::default(), NOW);
    fetch.want(version(), &[chunk(1, 10)]);
    let mut asked_after = Vec::new();
    while asked_after.len() < 11 {
        while !fetch.assign(now, &[peer(1)]).is_empty() {
            asked_after.push((now - NOW).as_secs());
            fetch.refused(now, peer(1), &[1; 32]);
        }
        now = fetch.expire_at.unwrap();
        fetch.expire(now);
    }
    assert_eq!(asked_after, [0, 0, 0, 2, 10, 42, 170, 682, 2730, 6330, 9930]);
    assert!(fetch.was_nowhere(&[1; 32]));
    fetch.retry();
    assert!(!fetch.was_nowhere(&[1; 32]));
}

#[test]
fn a_parked_chunk_is_forgotten_with_the_last_version_that_needs_it() {
    let mut fetch = Fetch::default();
    let [old, other] = [1, 2].map(|n| OpId::from_bytes([n; 32]));
    fetch.want(old, &[chunk(1, 10)]);
    fetch.want(other, &[chunk(1, 10)]);
    let park = |fetch: &mut Fetch| {
        while !fetch.assign(NOW, &[peer(1)]).is_empty() {
            fetch.refused(NOW, peer(1), &[1; 32]);
        }
        fetch.take_parked()
    };
    assert_eq!(park(&mut fetch), BTreeSet::from([old, other]));
    fetch.forget(|version| *version == other);
    assert_eq!((fetch.parked(), fetch.bytes()), (1, 10));
    fetch.retry();
    fetch.forget(|_| false);
    assert_eq!(park(&mut fetch), BTreeSet::from([other]), "who may have it is asked first");
    fetch.forget(|_| false);
    assert_eq!((fetch.parked(), fetch.bytes()), (0, 0));
}

#[test]
fn a_parked_chunk_is_asked_for_again_if_a_new_version_needs_it() {
    let mut fetch = Fetch::default();
    let [old, new] = [1, 2].map(|n| OpId::from_bytes([n; 32]));
    fetch.want(old, &[chunk(1, 10)]);
    while !fetch.assign(NOW, &[peer(1)]).is_empty() {
        fetch.refused(NOW, peer(1), &[1; 32]);
    }
    assert_eq!(fetch.parked(), 1);
    fetch.want(new, &[chunk(1, 10)]);
    assert_eq!(asked(&fetch.assign(NOW, &[peer(1)]), peer(1)), 1);
}

/// Two peers, each of which sends one chunk after the other.
struct Line {
    fetch: Fetch,
    now: Duration,
    /// What each peer still has to send.
    queues: BTreeMap<NodeId, VecDeque<[u8; 32]>>,
    /// When each peer has sent its next chunk.
    due: BTreeMap<NodeId, Duration>,
    /// How long a chunk takes.
    takes: BTreeMap<NodeId, Duration>,
    asked: BTreeMap<NodeId, usize>,
}

impl Line {
    fn new(chunks: u32) -> Self {
        let mut fetch = Fetch::default();
        let id = |n: u32| std::array::from_fn(|at| n.to_le_bytes()[at % 4]);
        fetch
            .want(version(), &(0..chunks).map(|n| ChunkRef { id: id(n), len: 64 << 10 }).collect::<Vec<_>>());
        let takes = [1, 2].map(|n| (peer(n), Duration::from_millis(20)));
        let (queues, due, asked) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        Self { fetch, now: NOW, queues, due, takes: takes.into(), asked }
    }

    fn send(&mut self, asks: Asks) {
        for (of, pairs, _) in asks {
            *self.asked.entry(of).or_default() += pairs.len();
            self.queues.entry(of).or_default().extend(pairs.iter().map(|(_, id)| *id));
            self.due.entry(of).or_insert(self.now + self.takes[&of]);
        }
    }

    /// Runs until this time, or until all chunks have arrived.
    fn run_until(&mut self, end: Duration) {
        while self.fetch.bytes() > 0 {
            let asks = self.fetch.assign(self.now, &[peer(1), peer(2)]);
            self.send(asks);
            let (of, at) = self.due.iter().map(|(of, at)| (*of, *at)).min_by_key(|(_, at)| *at).unwrap();
            let timeout = self.fetch.holders.timeout().unwrap_or(Duration::MAX);
            if at.min(timeout) > end {
                break;
            }
            self.now = self.now.max(at.min(timeout));
            if timeout < at {
                for (need, to) in self.fetch.holders.late(self.now) {
                    let Need::Chunk(id) = need else { panic!("{need:?}") };
                    let asks = self.fetch.ask_second(id, to);
                    self.send(asks);
                }
                continue;
            }
            let queue = self.queues.get_mut(&of).unwrap();
            let id = queue.pop_front().unwrap();
            match queue.is_empty() {
                true => _ = self.due.remove(&of),
                false => _ = self.due.insert(of, at + self.takes[&of]),
            }
            if self.fetch.arrived(self.now, of, &id) {
                self.fetch.written(64 << 10);
            }
        }
    }
}

#[test]
fn most_requests_leave_a_peer_that_becomes_slow_and_the_end_does_not_wait_for_it() {
    let mut line = Line::new(3_000);
    line.run_until(NOW + Duration::from_secs(5));
    let [one, two] = [1, 2].map(|n| line.asked[&peer(n)]);
    assert!(one.abs_diff(two) < one / 2, "both are asked: {one} and {two}");
    line.takes.insert(peer(2), Duration::from_secs(1));
    line.run_until(NOW + Duration::from_secs(15));
    let before = [1, 2].map(|n| line.asked[&peer(n)]);
    line.run_until(NOW + Duration::from_secs(25));
    let [fast, slow] = [1, 2].map(|n| line.asked[&peer(n)] - before[usize::from(n) - 1]);
    assert!(fast > 400 && slow * 10 < fast, "{fast} and {slow}");
    line.run_until(Duration::from_secs(600));
    assert_eq!(line.fetch.bytes(), 0);
    // The fast peer alone needs 55 s for the remaining chunks. The slow one would need another 60 s
    // for those that it was asked for.
    assert!(line.now < NOW + Duration::from_secs(65), "{:?}", line.now);
}

#[test]
fn a_busy_peer_may_refuse_a_chunk_only_once() {
    let mut fetch = Fetch::default();
    fetch.want(version(), &[chunk(1, LARGE)]);
    let both = [peer(1), peer(2)];
    let (first, _, has_others) = fetch.assign(NOW, &both).remove(0);
    assert!(has_others);
    fetch.busy(NOW, first, &[1; 32]);
    let (_, _, has_others) = fetch.assign(NOW, &both).remove(0);
    assert!(!has_others, "somebody must send it now");
    fetch.want(version(), &[chunk(2, LARGE)]);
    assert!(!fetch.assign(NOW, &[peer(1)])[0].2, "there is nobody else");
}

#[test]
fn a_small_edit_goes_around_each_dead_peer_within_a_second() {
    let (mut fetch, all) = (Fetch::default(), [1, 2, 3].map(peer));
    fetch.want(version(), &[chunk(1, 10)]);
    let ask = |seconds| {
        fetch.expire(NOW + LATE * seconds);
        fetch.assign(NOW + LATE * seconds, &all)
    };
    let asked: Vec<NodeId> = (0..3).flat_map(ask).map(|(of, ..)| of).collect();
    assert_eq!(asked.into_iter().collect::<BTreeSet<_>>(), all.into());
}

/// NODE-114.
#[test]
fn the_local_network_is_asked_first_and_the_internet_for_what_it_lacks() {
    let (mut fetch, all) = (Fetch::default(), [1, 2, 3].map(peer));
    fetch.near.insert(peer(2));
    fetch.want(version(), &(0..8).map(|n| chunk(n, LARGE)).collect::<Vec<_>>());
    assert_eq!(asked(&fetch.assign(NOW, &all), peer(2)), 8);
    fetch.refused(NOW, peer(2), &[3; 32]);
    let asks = fetch.assign(NOW, &all);
    assert_eq!(asked(&asks, peer(1)) + asked(&asks, peer(3)), 1);
}

/// NODE-114.
#[test]
fn a_promised_chunk_waits_for_its_offer_but_not_for_ever() {
    let (mut fetch, one) = (Fetch::default(), [peer(1)]);
    fetch.want(version(), &[chunk(1, LARGE), chunk(2, LARGE)]);
    fetch.assign(NOW, &one);
    [1, 2].into_iter().for_each(|n| fetch.promised(NOW, peer(1), &[n; 32]));
    assert!(fetch.assign(NOW, &one).is_empty() && fetch.parked() == 0);
    fetch.offered(NOW, peer(1), &[2; 32]);
    assert_eq!(fetch.assign(NOW, &one), [(peer(1), vec![(version(), [2; 32])], false)]);
    assert!(fetch.arrived(NOW, peer(1), &[2; 32]));
    fetch.expire(NOW + PATIENCE);
    while !fetch.assign(NOW + PATIENCE, &one).is_empty() {
        fetch.promised(NOW + PATIENCE, peer(1), &[1; 32]);
    }
    assert_eq!(fetch.lost(), [(version(), [1; 32])].into());
}
