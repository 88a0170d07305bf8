//! Checks the broadcast rules of PROTOCOL.md on one `Gossip`. The test plays all of its peers.

use std::time::Duration;

use cs_gossip::wire::{Ask, Broadcast, DecodeError, MAX_CHUNK, Message, VERSION, Way, Word};
use cs_gossip::{Config, Event, Input, Lane, MessageId, PeerFault, Refused, Verdict};
use cs_identity::NodeId;

use crate::bench::{Bench, TREE};
use crate::network::node_id;

fn broadcast(lane: Lane, payload: &[u8]) -> Broadcast {
    Broadcast {
        origin: node_id(99),
        nonce: 1,
        lane,
        hops: 3,
        way: Way::Pushed,
        tree: 0,
        lifetime_ms: 0,
        payload: payload.to_vec(),
    }
}

fn announce(id: MessageId, hops: u8) -> Message {
    Message::Announce { pull: false, ids: vec![(id, hops)] }
}

/// GOS-1
#[test]
fn unknown_kinds_and_version_zero_are_refused() {
    assert_eq!(Message::from_bytes(&[0x7f]), Err(DecodeError::Unknown));
    assert_eq!(Message::from_bytes(&[0x01, 0, 0]), Err(DecodeError::Unknown));
    let tomorrow = Message::Neighbour { version: VERSION + 1, ask: Ask::Low };
    let mut bench = Bench::new(Config::default());
    bench.up(1);
    bench.hear(1, &tomorrow).unwrap();
    assert_eq!(bench.gossip.neighbours().count(), 1);
}

/// GOS-2
#[test]
fn a_full_node_refuses_requests_of_low_priority_and_grants_those_of_high_priority() {
    let mut bench = Bench::with_neighbours(Config::default(), 9);
    bench.up(10);
    bench.hear(10, &Message::Neighbour { version: VERSION, ask: Ask::Low }).unwrap();
    let reply = bench.said_to(10);
    assert!(matches!(&reply[..], [Message::NeighbourReply { accepted: false, peers }] if !peers.is_empty()));
    bench.hear(10, &Message::Neighbour { version: VERSION, ask: Ask::High }).unwrap();
    assert!(matches!(bench.said_to(10)[0], Message::NeighbourReply { accepted: true, .. }));
    assert_eq!(bench.gossip.neighbours().count(), 9);
    let sent_away =
        bench.said.iter().filter(|(_, said)| matches!(said, Message::Disconnect { leaving: false, .. }));
    assert_eq!(sent_away.count(), 1);
}

/// GOS-2. Ten nodes of twelve can fill all their places with each other.
#[test]
fn a_peer_that_stays_full_is_asked_ever_more_rarely_until_a_neighbour_is_lost() {
    let day = Duration::from_secs(86_400);
    let quiet = Config { shuffle_interval: day, probe_interval: day, ..Config::default() };
    let mut bench = Bench::with_neighbours(quiet, 3);
    bench.up(4);
    let refuse_for = |bench: &mut Bench, seconds| {
        let is_asked =
            |bench: &mut Bench| bench.said_to(4).iter().any(|it| matches!(it, Message::Neighbour { .. }));
        let mut refusals = 0;
        for _ in 0..seconds {
            if is_asked(bench) {
                bench.hear(4, &Message::NeighbourReply { accepted: false, peers: Vec::new() }).unwrap();
                refusals += 1;
            }
            bench.wait(Duration::from_secs(1));
        }
        refusals
    };
    assert!((8..=13).contains(&refuse_for(&mut bench, 3600)));
    bench.hear(1, &Message::Disconnect { leaving: true, peers: Vec::new() }).unwrap();
    assert!(refuse_for(&mut bench, 7) > 0);
}

/// GOS-2
#[test]
fn a_swap_is_granted_for_a_link_that_no_tree_uses() {
    let mut bench = Bench::with_neighbours(Config::default(), 9);
    bench.plant(0, &[2, 3, 4, 5, 6, 7, 8]);
    let granted = |bench: &mut Bench, peer| {
        bench.up(peer);
        bench.hear(peer, &Message::Neighbour { version: VERSION, ask: Ask::Swap }).unwrap();
        let said = bench.said_to(peer);
        said.iter().any(|said| matches!(said, Message::NeighbourReply { accepted: true, .. }))
    };
    assert!(granted(&mut bench, 10), "peer 10 replaces peer 9");
    bench.hear(10, &Message::Survey(Word { number: TREE, depth: 2, below: true, pace: 4 })).unwrap();
    let neighbours: Vec<_> = bench.gossip.neighbours().collect();
    assert!(neighbours.len() == 9 && !neighbours.contains(&node_id(9)));
    assert!(!granted(&mut bench, 11));
}

/// GOS-3
#[test]
fn a_join_is_passed_on_to_all_neighbours_and_a_second_one_at_once_is_a_fault() {
    let mut bench = Bench::with_neighbours(Config::default(), 6);
    bench.up(7);
    let join = Message::Neighbour { version: VERSION, ask: Ask::Join };
    bench.hear(7, &join).unwrap();
    for peer in 1..=6 {
        let walk = Message::ForwardJoin { joiner: node_id(7), ttl: 6 };
        assert!(bench.said_to(peer).contains(&walk));
    }
    assert_eq!(bench.hear(7, &join), Err(PeerFault::TooMuch));
    bench.hear(1, &Message::ForwardJoin { joiner: node_id(20), ttl: 4 }).unwrap();
    let onward =
        |(_, said): &(NodeId, Message)| *said == Message::ForwardJoin { joiner: node_id(20), ttl: 3 };
    assert_eq!(bench.said.iter().filter(|said| onward(said)).count(), 1);
}

/// GOS-4
#[test]
fn a_shuffle_is_answered_with_other_peers_and_never_too_often() {
    let mut bench = Bench::with_neighbours(Config::default(), 4);
    let mut peers: Vec<NodeId> = (30..38).map(node_id).collect();
    peers.sort();
    bench.hear(1, &Message::Shuffle { peers: peers.clone() }).unwrap();
    let answer = bench.said_to(1);
    assert!(matches!(&answer[..], [Message::ShuffleReply { peers }] if !peers.contains(&node_id(1))));
    assert!(peers.iter().all(|peer| bench.gossip.known_peers().any(|known| known == *peer)));
    assert_eq!(bench.hear(1, &Message::Shuffle { peers }), Err(PeerFault::TooMuch));
}

/// GOS-6
#[test]
fn a_silent_neighbour_is_dropped_unless_another_reports_it_alive() {
    for vouched in [false, true] {
        let mut bench = Bench::with_neighbours(Config::default(), 3);
        let mut asked_others = false;
        for _ in 0..200 {
            bench.wait(Duration::from_millis(50));
            for (peer, message) in std::mem::take(&mut bench.said) {
                let answer = match message {
                    Message::Ping { token } if peer != node_id(1) => Message::Pong { token },
                    Message::PingFor { target } if vouched => Message::Alive { target },
                    _ => {
                        asked_others |= matches!(message, Message::PingFor { .. });
                        continue;
                    }
                };
                asked_others |= matches!(answer, Message::Alive { .. });
                let input = Input::Message { from: peer, bytes: &answer.to_bytes() };
                bench.gossip.handle_input(bench.now, input).unwrap();
            }
        }
        assert!(asked_others);
        assert_eq!(bench.gossip.neighbours().any(|peer| peer == node_id(1)), vouched);
        assert!(bench.gossip.neighbours().any(|peer| peer == node_id(2)));
    }
}

/// GOS-6
#[test]
fn a_node_that_receives_ping_for_pings_once_and_reports_the_answer() {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    bench.hear(1, &Message::PingFor { target: node_id(2) }).unwrap();
    bench.hear(1, &Message::PingFor { target: node_id(2) }).unwrap();
    let asked = bench.said_to(2);
    let [Message::Ping { token }] = asked[..] else { panic!("{asked:?}") };
    bench.hear(2, &Message::Pong { token }).unwrap();
    assert_eq!(bench.said_to(1), [Message::Alive { target: node_id(2) }]);
}

/// GOS-7
#[test]
fn an_id_depends_only_on_publisher_nonce_lane_and_payload() {
    let one = broadcast(Lane::Normal, b"x");
    let others = [
        Broadcast { origin: node_id(98), ..one.clone() },
        Broadcast { nonce: 2, ..one.clone() },
        Broadcast { lane: Lane::Urgent, ..one.clone() },
        Broadcast { payload: b"y".to_vec(), ..one.clone() },
    ];
    assert!(others.iter().all(|other| other.id() != one.id()));
    assert_eq!(Broadcast { hops: 9, way: Way::Pulled, ..one.clone() }.id(), one.id());
}

/// GOS-7
#[test]
fn a_payload_with_a_chosen_nonce_has_a_known_id_and_is_sent_once() {
    let mut bench = Bench::with_neighbours(Config::default(), 1);
    let id = Broadcast { origin: node_id(0), ..broadcast(Lane::Urgent, b"x") }.id();
    for _ in 0..2 {
        assert_eq!(bench.gossip.publish_with_nonce(bench.now, Lane::Urgent, b"x".to_vec(), 1), Ok(id));
    }
    assert_eq!(bench.gossip.counters().pushed, 1);
}

/// GOS-8: old broadcasts are still recognised.
#[test]
fn a_duplicate_is_never_delivered_again_however_old() {
    let mut bench = Bench::with_neighbours(Config::default(), 1);
    let nth = |nonce| Message::Broadcast(Broadcast { nonce, ..broadcast(Lane::Urgent, b"") });
    (0..6000).for_each(|nonce| bench.hear(1, &nth(nonce)).unwrap());
    assert_eq!(bench.delivered(), 6000);
    (0..60).for_each(|nonce| bench.hear(1, &nth(nonce)).unwrap());
    assert_eq!((bench.delivered(), bench.gossip.counters().duplicates), (6000, 60));
}

/// GOS-15
#[test]
fn payloads_for_a_slow_peer_wait_then_are_announced_and_then_refused() {
    let mut bench = Bench::with_neighbours(Config::default(), 1);
    bench.plant(0, &[]);
    bench.backlog(1, 1 << 20);
    let publish = |bench: &mut Bench, lane| bench.gossip.publish(bench.now, lane, vec![7; 8000]);
    let taken = (0..100).take_while(|_| publish(&mut bench, Lane::Normal).is_ok()).count();
    assert!((16..=18).contains(&taken), "{taken} of 128 KiB");
    assert_eq!(publish(&mut bench, Lane::Normal), Err(Refused::Congested));
    publish(&mut bench, Lane::Urgent).expect("another lane");
    bench.drain();
    assert!(bench.said.is_empty(), "the transport is full");
    bench.backlog(1, 0);
    let said = bench.said_to(1);
    assert!(
        matches!(&said[..], [Message::Broadcast(sent)] if sent.lane == Lane::Urgent),
        "the urgent one first"
    );
    assert_eq!(bench.gossip.publish(bench.now, Lane::Normal, vec![0; 300_000]), Err(Refused::TooLarge));
}

/// GOS-15
#[test]
fn a_slow_neighbour_is_told_and_gets_announcements() {
    let mut bench = Bench::with_neighbours(Config::default(), 2);
    bench.plant(0, &[2]);
    bench.backlog(1, 1 << 20);
    let publish = |bench: &mut Bench| bench.gossip.publish(bench.now, Lane::Normal, vec![7; 8000]).unwrap();
    let ids: Vec<MessageId> = (0..20).map(|_| publish(&mut bench)).collect();
    bench.drain();
    assert_eq!(bench.gossip.counters().demoted, 1);
    let mut said = Vec::new();
    for _ in 0..60 {
        bench.wait(Duration::from_millis(10));
        bench.backlog(1, 0);
        said.extend(bench.said_to(1));
    }
    assert_eq!(said.iter().filter(|said| **said == Message::Slow).count(), 1);
    let announced =
        |id| said.iter().any(|said| matches!(said, Message::Announce { ids, .. } if ids.contains(&(id, 0))));
    assert!(announced(ids[19]) && !announced(ids[0]));
}

/// GOS-15
#[test]
fn a_peer_that_reads_nothing_costs_no_more_than_its_queue() {
    let config = Config { backlog_bytes: 1000, ..Config::default() };
    let mut bench = Bench::with_neighbours(config, 1);
    bench.backlog(1, 1 << 20);
    for token in 0..300 {
        bench.hear(1, &Message::Ping { token }).unwrap();
    }
    assert!(bench.said.is_empty(), "the transport is full");
    assert_eq!(bench.gossip.counters().dropped, 300 - 201, "pongs of five bytes");
    bench.backlog(1, 0);
    assert_eq!(bench.said_to(1).len(), 201);
}

/// GOS-15
#[test]
fn a_request_that_finds_the_queue_full_is_answered_when_there_is_room() {
    let mut bench = Bench::with_neighbours(Config::default(), 1);
    let ids = [1, 2, 3].map(|byte| bench.gossip.publish(bench.now, Lane::Bulk, vec![byte; 60_000]).unwrap());
    bench.backlog(1, 1 << 20);
    ids.into_iter().for_each(|id| bench.hear(1, &Message::Pull { id, offset: 0 }).unwrap());
    (0..20).for_each(|_| bench.backlog(1, 0));
    let said = bench.said_to(1);
    assert!(said.contains(&Message::Slow));
    assert_eq!(said.iter().filter(|said| matches!(said, Message::Chunk { .. })).count(), 3 * 4);
}

/// GOS-15: a parent that sends Slow is replaced.
#[test]
fn a_parent_that_sends_slow_is_replaced() {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    bench.plant(4, &[3]);
    bench.hear(2, &Message::Survey(Word { number: TREE, depth: 4, below: false, pace: 4 })).unwrap();
    bench.hear(1, &Message::Slow).unwrap();
    let word = |below| Message::Survey(Word { number: TREE, depth: 5, below, pace: 4 });
    assert_eq!((bench.said_to(1), bench.said_to(2)), (vec![word(false)], vec![word(true)]));
    bench.hear(2, &Message::Slow).unwrap();
    bench.hear(1, &Message::Slow).unwrap();
    assert!(bench.said_to(3).is_empty(), "a child of this node cannot be its parent");
}

/// GOS-15
#[test]
fn an_expired_payload_is_not_forwarded() {
    let mut bench = Bench::with_neighbours(Config::default(), 1);
    bench.backlog(1, 1 << 20);
    let id =
        bench.gossip.publish_for(bench.now, Lane::Urgent, b"x".to_vec(), Duration::from_secs(1)).unwrap();
    bench.wait(Duration::from_secs(2));
    bench.backlog(1, 0);
    bench.hear(1, &Message::Graft { push: false, id }).unwrap();
    assert!(!bench.said_to(1).iter().any(|said| matches!(said, Message::Broadcast(_))));
}

/// GOS-17
#[test]
fn a_transfer_continues_with_another_holder() {
    let mut bench = Bench::with_neighbours(Config::default(), 2);
    let message = broadcast(Lane::Bulk, &[9; 200_000]);
    let (id, whole) = (message.id(), Message::Broadcast(message).to_bytes());
    for peer in [1, 2] {
        bench.hear(peer, &Message::Announce { pull: true, ids: vec![(id, 0)] }).unwrap();
    }
    let first = bench.said.clone();
    let [(from, Message::Pull { offset: 0, .. })] = first[..] else { panic!("{first:?}") };
    let [one, other] = if from == node_id(1) { [1, 2] } else { [2, 1] };
    let chunk = |offset: usize| {
        let bytes = whole[offset..whole.len().min(offset + MAX_CHUNK)].to_vec();
        Message::Chunk { id, total: whole.len() as u32, offset: offset as u32, bytes }
    };
    bench.hear(one, &chunk(0)).unwrap();
    bench.hear(one, &chunk(MAX_CHUNK)).unwrap();
    bench.said.clear();
    bench.wait(Duration::from_secs(1));
    let resumed = Message::Pull { id, offset: 2 * MAX_CHUNK as u32 };
    assert!(bench.said_to(other).contains(&resumed));
    for offset in (2 * MAX_CHUNK..whole.len()).step_by(MAX_CHUNK) {
        bench.hear(other, &chunk(offset)).unwrap();
        // An unnecessary part from the first holder has no effect, and is not a fault.
        bench.hear(one, &chunk(offset)).unwrap();
    }
    assert_eq!(bench.delivered(), 1);
}

/// GOS-19
#[test]
fn too_large_is_sent_once_to_a_neighbour_with_oversized_payloads() {
    let mut bench = Bench::with_neighbours(Config { payload_bytes: 100_000, ..Config::default() }, 2);
    for nonce in 0..3 {
        let message = Broadcast { nonce, ..broadcast(Lane::Bulk, &[9; 200_000]) };
        let (id, whole) = (message.id(), Message::Broadcast(message).to_bytes());
        bench.hear(1, &Message::Announce { pull: true, ids: vec![(id, 0)] }).unwrap();
        bench.said.clear();
        let bytes = whole[..MAX_CHUNK].to_vec();
        bench.hear(1, &Message::Chunk { id, total: whole.len() as u32, offset: 0, bytes }).unwrap();
        let expected = if nonce == 0 { vec![Message::TooLarge { id, limit: 100_000 }] } else { vec![] };
        assert_eq!(bench.said_to(1), expected);
    }
}

/// GOS-19
#[test]
fn a_publisher_learns_which_neighbours_cannot_take_its_payload() {
    let mut bench = Bench::with_neighbours(Config::default(), 2);
    let publish = |bench: &mut Bench, bytes: usize| {
        bench.events.clear();
        let published = bench.gossip.publish(bench.now, Lane::Normal, vec![1; bytes]);
        bench.drain();
        published
    };
    let id = publish(&mut bench, 200_000).unwrap();
    assert_eq!(bench.events, []);
    bench.hear(1, &Message::TooLarge { id, limit: 100_000 }).unwrap();
    assert_eq!(bench.events, [Event::TooLarge { peer: node_id(1), id, limit: 100_000 }]);

    let id = publish(&mut bench, 100_001).unwrap();
    assert_eq!(bench.events, [Event::TooLarge { peer: node_id(1), id, limit: 100_000 }]);
    publish(&mut bench, 100_000).unwrap();
    assert_eq!(bench.events, []);
    bench.hear(2, &Message::TooLarge { id, limit: 50_000 }).unwrap();
    assert_eq!(publish(&mut bench, 100_001), Err(Refused::TooLarge), "no neighbour takes it");
}

/// GOS-17 and GOS-16
#[test]
fn a_peer_that_sends_a_wrong_payload_is_blamed_until_it_is_shunned() {
    let mut bench = Bench::with_neighbours(Config::default(), 2);
    for nonce in 0..5 {
        let message = Broadcast { nonce, ..broadcast(Lane::Bulk, &[9; 2000]) };
        bench.hear(1, &Message::Announce { pull: true, ids: vec![(message.id(), 0)] }).unwrap();
        let bytes = vec![0; 100];
        bench.hear(1, &Message::Chunk { id: message.id(), total: 100, offset: 0, bytes }).unwrap();
    }
    assert!(bench.events.contains(&Event::Shunned { peer: node_id(1) }));
    assert_eq!((bench.delivered(), bench.gossip.neighbours().count()), (0, 1));
    bench.hear(1, &Message::Neighbour { version: VERSION, ask: Ask::Join }).unwrap();
    assert_eq!(bench.gossip.neighbours().count(), 1, "and does not come back");
}

/// GOS-16: an honest peer may have restarted, or dropped the broadcasts from its cache.
#[test]
fn a_peer_is_not_blamed_for_announcements_that_it_does_not_serve() {
    let mut bench = Bench::with_neighbours(Config::default(), 2);
    for nonce in 0..200 {
        let message = Broadcast { nonce, ..broadcast(Lane::Bulk, &[9; 2000]) };
        bench.hear(1, &Message::Announce { pull: true, ids: vec![(message.id(), 0)] }).unwrap();
    }
    bench.wait(Duration::from_secs(70));
    let counters = bench.gossip.counters();
    assert_eq!((counters.shunned, counters.lost), (0, 200));
    assert!(counters.grafts <= 200 * 13, "{counters:?}");
}

/// GOS-11
#[test]
fn a_new_holder_is_asked_at_once_if_the_others_have_failed() {
    let mut bench = Bench::with_neighbours(Config::default(), 2);
    let id = broadcast(Lane::Bulk, b"x").id();
    bench.hear(1, &Message::Announce { pull: true, ids: vec![(id, 0)] }).unwrap();
    bench.wait(Duration::from_secs(3));
    bench.hear(2, &Message::Announce { pull: true, ids: vec![(id, 9)] }).unwrap();
    assert_eq!(bench.said_to(2), [Message::Pull { id, offset: 0 }]);
}

/// GOS-20
#[test]
fn a_catch_up_lists_the_cache_in_batches_and_only_to_a_neighbour() {
    let catch_up = Message::Pull { id: MessageId::from_bytes([0; 16]), offset: 0 };
    let mut bench = Bench::new(Config::default());
    let ids: Vec<MessageId> =
        (0..17_000).map(|_| bench.gossip.publish(bench.now, Lane::Normal, Vec::new()).unwrap()).collect();
    bench.up(1);
    bench.hear(1, &catch_up).unwrap();
    assert!(matches!(bench.said_to(1)[..], [Message::Neighbour { .. }, Message::Disconnect { .. }]));
    for _ in 0..2 {
        bench.hear(1, &Message::Neighbour { version: VERSION, ask: Ask::Low }).unwrap();
        assert!(bench.said_to(1).contains(&catch_up), "also if it was a neighbour already");
    }
    bench.hear(1, &catch_up).unwrap();
    let mut listed_within = |ms| {
        bench.wait(Duration::from_millis(ms));
        let lists = bench.said_to(1).into_iter().flat_map(|said| match said {
            Message::Announce { pull: true, ids } => ids,
            _ => Vec::new(),
        });
        lists.map(|(id, _)| id).collect::<Vec<_>>()
    };
    let (first, rest) = ids[17_000 - 16_384..].split_at(512);
    assert!(listed_within(25) == first && listed_within(2000) == rest);

    let mut bench = Bench::new(Config::default());
    bench.gossip.skip_catch_up();
    bench.up(1);
    bench.hear(1, &Message::Neighbour { version: VERSION, ask: Ask::Low }).unwrap();
    assert!(!bench.said_to(1).contains(&catch_up));
}

/// GOS-18
#[test]
fn the_first_neighbour_with_a_new_tree_becomes_the_parent() {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    let word = |number, depth, below| Message::Survey(Word { number, depth, below, pace: 4 });
    bench.hear(3, &word(TREE, 6, false)).unwrap();
    assert_eq!(bench.said_to(3), [word(TREE, 7, true)], "at once");
    assert!(bench.said.is_empty());
    bench.hear(1, &word(TREE, 0, false)).unwrap();
    bench.hear(2, &word(TREE - 1, 0, false)).unwrap();
    bench.wait(Duration::from_millis(100));
    for peer in [1, 2] {
        assert_eq!(bench.said_to(peer), [word(TREE, 7, false)]);
    }
    assert!(bench.said_to(3).is_empty());
    bench.hear(2, &word(TREE + 1, 0, false)).unwrap();
    assert_eq!(bench.said_to(2), [word(TREE + 1, 1, true)], "the sender of the newest tree is the parent");
}

/// GOS-18
#[test]
fn a_node_without_parent_finds_another_or_begins_a_new_tree() {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    bench.plant(1, &[3]);
    bench.hear(2, &Message::Survey(Word { number: TREE, depth: 1, below: false, pace: 4 })).unwrap();
    bench.gossip.handle_input(bench.now, Input::PeerDown { peer: node_id(1) }).unwrap();
    bench.drain();
    let found = Message::Survey(Word { number: TREE, depth: 2, below: true, pace: 4 });
    assert!(bench.said_to(2).contains(&found));
    bench.gossip.handle_input(bench.now, Input::PeerDown { peer: node_id(2) }).unwrap();
    bench.wait(Duration::from_secs(2));
    let is_newer =
        |said: &Message| matches!(said, Message::Survey(word) if word.number > TREE && word.depth == 0);
    assert!(bench.said_to(3).iter().any(is_newer));
}

/// GOS-10 and GOS-11
#[test]
fn a_missing_broadcast_is_requested_from_the_holder_with_the_fewest_hops() {
    let mut bench = Bench::with_neighbours(Config::default(), 4);
    let message = broadcast(Lane::Normal, b"x");
    bench.hear(1, &announce(message.id(), 7)).unwrap();
    bench.hear(2, &announce(message.id(), 2)).unwrap();
    bench.hear(3, &announce(message.id(), 5)).unwrap();
    assert!(bench.said.is_empty());
    bench.wait(Duration::from_millis(999));
    let graft = Message::Graft { push: true, id: message.id() };
    assert_eq!(bench.said.remove(0), (node_id(2), graft.clone()));
    bench.wait(Duration::from_secs(1));
    assert!(bench.said_to(3).contains(&graft));
    bench.hear(3, &Message::Broadcast(Broadcast { way: Way::Pulled, ..message })).unwrap();
    assert_eq!(bench.delivered(), 1);
}

/// GOS-11
#[test]
fn a_holder_stops_pushing_if_the_tree_works_after_all() {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    let message = broadcast(Lane::Normal, b"x");
    bench.hear(2, &announce(message.id(), 2)).unwrap();
    bench.wait(Duration::from_millis(999));
    assert!(bench.said_to(2).contains(&Message::Graft { push: true, id: message.id() }));
    bench.hear(1, &Message::Broadcast(message)).unwrap();
    assert_eq!(bench.said_to(2), [Message::Prune]);
}

/// GOS-11
#[test]
fn a_payload_is_served_sixty_four_times_whole_or_in_parts() {
    let mut bench = Bench::with_neighbours(Config::default(), 1);
    let ids =
        [100, 150_000].map(|bytes| bench.gossip.publish(bench.now, Lane::Bulk, vec![7; bytes]).unwrap());
    let asks = [Message::Graft { push: false, id: ids[0] }, Message::Pull { id: ids[1], offset: 90_000 }];
    let answers = asks.map(|ask| {
        bench.said.clear();
        (0..160)
            .filter(|_| {
                bench.hear(1, &ask).unwrap();
                !bench.said_to(1).is_empty()
            })
            .count()
    });
    // Each Pull is charged 64 KiB, and the limit is 64 times the 150,000 bytes of the payload.
    assert_eq!(answers, [64, 147]);
}

/// GOS-10
#[test]
fn announcements_of_one_peer_are_limited() {
    let mut bench = Bench::with_neighbours(Config::default(), 2);
    for batch in 0..300u64 {
        let ids = (0..64u64).map(|number| {
            let mut id = [0; 16];
            id[..8].copy_from_slice(&(batch * 64 + number).to_le_bytes());
            (MessageId::from_bytes(id), 0)
        });
        bench.hear(1, &Message::Announce { pull: false, ids: ids.collect() }).unwrap();
    }
    assert_eq!(bench.gossip.counters().ignored, 300 * 64 - 512 - 16_384);
    let id = broadcast(Lane::Bulk, b"x").id();
    bench.hear(2, &Message::Announce { pull: true, ids: vec![(id, 0)] }).unwrap();
    assert_eq!(bench.said_to(2), [Message::Pull { id, offset: 0 }], "another peer has its own share");
    bench.wait(Duration::from_secs(20));
    let requested = bench.said_to(1).into_iter().filter_map(|said| match said {
        Message::Graft { id, .. } => Some(id),
        _ => None,
    });
    assert_eq!(requested.collect::<std::collections::BTreeSet<_>>().len(), 512);
}

/// GOS-12
#[test]
fn normal_broadcasts_take_the_tree_and_other_neighbours_get_announcements() {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    bench.plant(0, &[2]);
    let id = bench.gossip.publish(bench.now, Lane::Normal, b"y".to_vec()).unwrap();
    bench.wait(Duration::from_millis(100));
    for peer in [1, 2] {
        let said = bench.said_to(peer);
        assert!(matches!(&said[..], [Message::Broadcast(sent)] if sent.tree == TREE as u32), "{said:?}");
    }
    assert_eq!(bench.said_to(3), [announce(id, 0)]);
    let message = broadcast(Lane::Normal, b"x");
    bench.hear(1, &Message::Broadcast(message.clone())).unwrap();
    bench.said.clear();
    bench.hear(3, &Message::Broadcast(message.clone())).unwrap();
    let word = Message::Survey(Word { number: TREE, depth: 1, below: false, pace: 4 });
    assert_eq!(bench.said_to(3), [word], "peer 3 learns that it need not push");
    bench.hear(2, &Message::Broadcast(message)).unwrap();
    assert!(bench.said.is_empty(), "copies that cross on a link of the tree are no fault");
}

/// GOS-11 and GOS-12
#[test]
fn a_graft_makes_a_link_push_payloads_for_three_seconds() {
    let mut bench = Bench::with_neighbours(Config::default(), 3);
    bench.plant(0, &[]);
    let pushed_after = |bench: &mut Bench, span| {
        bench.wait(span);
        bench.said.clear();
        bench.gossip.publish(bench.now, Lane::Normal, b"y".to_vec()).unwrap();
        bench.drain();
        let is_push =
            |(to, said): &(NodeId, Message)| *to == node_id(3) && matches!(said, Message::Broadcast(_));
        let pushed = bench.said.iter().any(is_push);
        bench.pong_all();
        pushed
    };
    let id = bench.gossip.publish(bench.now, Lane::Normal, b"x".to_vec()).unwrap();
    assert!(!pushed_after(&mut bench, Duration::ZERO));
    bench.hear(3, &Message::Graft { push: true, id }).unwrap();
    assert!(
        matches!(&bench.said_to(3)[..], [Message::Broadcast(sent)] if sent.way == Way::Pulled && sent.id() == id)
    );
    assert!(pushed_after(&mut bench, Duration::from_secs(2)));
    assert!(!pushed_after(&mut bench, Duration::from_secs(1)));
    bench.hear(3, &Message::Graft { push: true, id }).unwrap();
    bench.hear(3, &Message::Prune).unwrap();
    assert!(!pushed_after(&mut bench, Duration::ZERO), "a prune ends the pushes at once");
}

/// GOS-13
#[test]
fn a_new_neighbour_gets_announcements_of_recent_broadcasts() {
    let mut bench = Bench::new(Config::default());
    let id = bench.gossip.publish(bench.now, Lane::Normal, b"x".to_vec()).unwrap();
    bench.up(1);
    bench.hear(1, &Message::Neighbour { version: VERSION, ask: Ask::Low }).unwrap();
    assert!(bench.said_to(1).contains(&announce(id, 0)));
    bench.wait(Duration::from_secs(61));
    bench.up(2);
    bench.hear(2, &Message::Neighbour { version: VERSION, ask: Ask::Low }).unwrap();
    assert!(!bench.said_to(2).contains(&announce(id, 0)), "forgotten after a minute");
}

/// GOS-14
#[test]
fn unknown_peers_invalid_bytes_and_too_large_payloads_are_faults() {
    let mut bench = Bench::with_neighbours(Config { payload_bytes: 100, ..Config::default() }, 1);
    assert_eq!(bench.hear(9, &Message::Prune), Err(PeerFault::NotConnected));
    let giant = Message::Broadcast(broadcast(Lane::Normal, &[0; 101]));
    assert_eq!(bench.hear(1, &giant), Err(PeerFault::Payload));
    let garbage = Input::Message { from: node_id(1), bytes: &[0xff, 0xff] };
    let fault = bench.gossip.handle_input(bench.now, garbage);
    assert_eq!(fault, Err(PeerFault::Malformed(DecodeError::Unknown)));
}

#[test]
fn a_payload_that_needs_a_verdict_is_forwarded_only_after_it() {
    let mut bench = Bench::with_neighbours(Config { validate: true, ..Config::default() }, 2);
    for (payload, verdict) in [(b"good", Verdict::Accept), (b"evil", Verdict::Reject)] {
        let message = broadcast(Lane::Urgent, payload);
        bench.hear(1, &Message::Broadcast(message.clone())).unwrap();
        assert!(bench.said_to(2).is_empty());
        bench.gossip.validate(bench.now, message.id(), verdict).unwrap();
        assert_eq!(bench.gossip.validate(bench.now, message.id(), verdict), Err(Refused::Unknown));
        bench.drain();
        assert_eq!(bench.said_to(2).len(), usize::from(verdict == Verdict::Accept));
    }
    assert_eq!(bench.delivered(), 2);
}
