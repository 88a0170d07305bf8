//! Topics of real nodes.

use std::collections::BTreeSet;

use cs_gossip::wire::{Broadcast, Lane, Message, Way};
use cs_net::wire::Opening;
use cs_net::{Error, Net, NodeId, Topic};
use cs_transport::net::{Endpoint, EndpointConfig, Event};
use futures::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::streams::{echo, mortal, ping};
use crate::{builder, key, node, soon, tasks};

/// A node in the topic, and what it has sent or received.
struct Member {
    net: Net,
    topic: Topic,
    has: BTreeSet<(NodeId, Vec<u8>)>,
}

impl Member {
    fn new(net: Net, through: Option<&Self>) -> Self {
        let topic = net.topic("room", through.map(|member| member.net.ticket())).unwrap();
        Self { net, topic, has: BTreeSet::new() }
    }

    async fn say(&mut self, text: impl Into<Vec<u8>>) -> (NodeId, Vec<u8>) {
        let said = (self.net.id(), text.into());
        soon(self.topic.send(&said.1)).await.unwrap();
        self.has.insert(said.clone());
        said
    }

    /// Receives until it has all of `expected`. No message may arrive twice.
    async fn hear(&mut self, expected: &[(NodeId, Vec<u8>)]) {
        for one in expected {
            while !self.has.contains(one) {
                let message = soon(self.topic.recv()).await.unwrap();
                assert!(message.missed == 0 && self.has.insert((message.from, message.bytes)));
            }
        }
    }
}

/// Lets a paused clock advance in small steps, and only while no node has work. All nodes share one thread,
/// so in real time a busy machine would make them miss each other's time limits.
pub(crate) async fn tick() {
    loop {
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn twenty_nodes_that_come_and_go_hear_everything_and_leave_nothing() {
    tokio::spawn(tick());
    let server = node(100).await;
    let start = async |seed, through: Option<&Member>| {
        let net = builder(seed).bootstrap(server.ticket()).bind().await.unwrap();
        let (echo, member) = (echo(&net), Member::new(net, through));
        if through.is_some() {
            soon(member.topic.joined()).await.unwrap();
        }
        (echo, member)
    };
    let mut members: Vec<(tokio::task::JoinHandle<()>, Member)> = Vec::new();
    for seed in 0..20 {
        members.push(start(seed, members.last().map(|(_, member)| member)).await);
    }
    for round in 0..2 {
        let mut said = Vec::new();
        for (_, member) in &mut members {
            said.push(member.say(format!("round {round}")).await);
        }
        for (_, member) in &mut members {
            member.hear(&said).await;
        }
        // The five oldest leave. Three come back with their keys at new ports, and two are new.
        let mut last_words = Vec::new();
        for (place, (echo, mut gone)) in (0..).zip(members.drain(..5).collect::<Vec<_>>()) {
            last_words.push(gone.say(format!("bye {round}")).await);
            gone.net.close().await.unwrap();
            echo.await.unwrap();
            let seed = 5 * round + place + if place < 3 { 0 } else { 20 };
            members.push(start(seed, Some(&members[7].1)).await);
            ping(&members[3].1.net, key(seed).node_id()).await;
        }
        for (_, member) in &mut members[..15] {
            member.hear(&last_words).await;
        }
    }
    for (echo, member) in members {
        member.net.close().await.unwrap();
        echo.await.unwrap();
    }
    server.close().await.unwrap();
    assert_eq!(tasks(), 1, "only `tick` is left");
}

#[tokio::test(start_paused = true)]
async fn a_burst_before_the_first_neighbour_and_one_before_the_close_arrive_whole() {
    tokio::spawn(tick());
    let mut alice = Member::new(node(1).await, None);
    let mut said = Vec::new();
    for line in 0..300 {
        said.push(alice.say(format!("early {line}")).await);
    }
    let mut bob = Member::new(node(2).await, Some(&alice));
    let mut carol = Member::new(node(3).await, Some(&bob));
    carol.hear(&said).await;
    for line in 0..600 {
        said.push(alice.say(format!("{line:4000}")).await);
    }
    said.push(alice.say([1; 16 << 10]).await);
    assert!(matches!(alice.topic.send([1; (16 << 10) + 1]).await, Err(Error::TooLong)));
    alice.net.close().await.unwrap();
    bob.hear(&said).await;
    carol.hear(&said).await;
}

#[tokio::test]
async fn a_close_right_after_the_join_delivers_or_fails() {
    let mut alice = Member::new(node(1).await, None);
    let mut bob = Member::new(node(2).await, Some(&alice));
    let said = [bob.say("hello").await, bob.say([2; 16 << 10]).await];
    drop(bob.topic);
    bob.net.close().await.unwrap();
    alice.hear(&said).await;

    let mut alone = Member::new(node(3).await, None);
    alone.say("anybody?").await;
    assert!(matches!(alone.net.close().await, Err(Error::Undelivered)));
}

#[test]
fn a_close_fails_if_the_only_neighbour_was_killed() {
    let ((here, alice), (there, bob)) = (mortal(1), mortal(2));
    let (_theirs, topic) = (bob.topic("t", []).unwrap(), alice.topic("t", [bob.ticket()]).unwrap());
    here.block_on(async { soon(topic.joined()).await }).unwrap();
    drop(there);
    here.block_on(topic.send("lost")).unwrap();
    assert!(matches!(here.block_on(alice.close()), Err(Error::Undelivered)));
}

#[tokio::test]
async fn a_sender_without_a_neighbour_waits_before_it_overruns_the_cache() {
    let mut alice = Member::new(node(1).await, None);
    let sender = alice.topic.sender();
    let lines =
        (0..400).map(|line| (alice.net.id(), format!("{line:16000}").into_bytes())).collect::<Vec<_>>();
    let mut sending = Box::pin(async {
        for (_, line) in &lines {
            sender.send(line).await.unwrap();
        }
    });
    assert!(tokio::time::timeout(std::time::Duration::from_millis(500), &mut sending).await.is_err());
    let mut bob = Member::new(node(2).await, Some(&alice));
    tokio::join!(sending, bob.hear(&lines));
    alice.hear(&[bob.say("thanks").await]).await;
}

#[tokio::test]
async fn nodes_that_name_each_other_meet_and_can_join_again() {
    let (alice, bob) = (node(1).await, node(2).await);
    for text in ["one", "two"] {
        let (here, mut there) =
            (alice.topic("t", [bob.ticket()]).unwrap(), bob.topic("t", [alice.ticket()]).unwrap());
        let sender = here.sender();
        drop(here);
        tokio::spawn(async move { sender.send(text).await.map(|()| sender) });
        while soon(there.recv()).await.unwrap().bytes != text.as_bytes() {}
    }
}

#[tokio::test]
async fn a_reader_that_lags_by_16_mib_learns_how_many_messages_it_missed() {
    let mut alice = Member::new(node(1).await, None);
    let mut bob = Member::new(node(2).await, Some(&alice));
    soon(alice.topic.joined()).await.unwrap();
    for _ in 0..1100 {
        alice.say([0; 16 << 10]).await;
    }
    alice.net.close().await.unwrap();
    bob.net.close().await.unwrap();
    let (missed, mut received) = (bob.topic.recv().await.unwrap().missed, 1);
    while let Some(message) = bob.topic.recv().await {
        assert_eq!(message.missed, 0);
        received += 1;
    }
    assert!(missed > 0 && missed + received == 1100, "{missed} + {received}");
}

#[tokio::test]
async fn a_forged_or_republished_message_is_not_delivered() {
    let mut alice = Member::new(node(1).await, None);
    let config = EndpointConfig { listen: vec![([127, 0, 0, 1], 0).into()], ..EndpointConfig::new(key(2)) };
    let (forger, mut events) = Endpoint::bind(config).await.unwrap();
    forger.dial(alice.net.id(), alice.net.ticket().addrs().to_vec(), vec![]);
    let session = loop {
        if let Event::Up { session, .. } = soon(events.recv()).await.unwrap() {
            break session;
        }
    };
    let mut stream = forger.open_stream(session).await.unwrap();
    let room = Opening::from_bytes(b"\x02\x04room").unwrap();
    stream.write_all(&room.to_bytes()).await.unwrap();
    assert_eq!(stream.read_u8().await.unwrap(), 1);
    let origin = key(3).node_id();
    for (signer, nonce, text) in [(3, 0, "first"), (3, 1, "first"), (2, 0, "forged"), (3, 0, "last")] {
        let (payload, lane, way) =
            (room.sign(&key(signer), [0; 8], text.as_bytes()), Lane::Urgent, Way::Pushed);
        let broadcast = Broadcast { origin, nonce, lane, hops: 0, way, tree: 0, lifetime_ms: 0, payload };
        let bytes = Message::Broadcast(broadcast).to_bytes();
        stream.write_u16(bytes.len() as u16).await.unwrap();
        stream.write_all(&bytes).await.unwrap();
    }
    let expected = ["first", "last"].map(|text| (origin, text.into()));
    alice.hear(&expected).await;
    assert_eq!(alice.has, BTreeSet::from(expected));
}

#[tokio::test(start_paused = true)]
async fn many_topics_with_one_peer_leave_room_for_streams() {
    tokio::spawn(tick());
    let (alice, bob) = (node(1).await, node(2).await);
    let (mut topics, mut streams) = (Vec::new(), Vec::new());
    for name in (0..1000).map(|number| format!("room {number}")) {
        topics.push((bob.topic(&name, []).unwrap(), alice.topic(&name, [bob.ticket()]).unwrap()));
    }
    for (_, here) in &topics {
        soon(here.joined()).await.unwrap();
    }
    for (there, here) in topics.iter_mut().step_by(50) {
        here.send("hi").await.unwrap();
        assert_eq!(soon(there.recv()).await.unwrap().bytes, b"hi");
    }
    let _listener = bob.listen("a").unwrap();
    for _ in 0..100 {
        streams.push(alice.connect(bob.ticket(), "a").await.unwrap());
    }
}

#[tokio::test]
async fn a_topic_names_neighbours_that_come_and_go() {
    let alice = Member::new(node(1).await, None);
    let mut changes = alice.topic.neighbour_changes();
    assert_eq!(changes.next().await, Some(vec![]));
    let bob = Member::new(node(2).await, Some(&alice));
    assert_eq!(soon(changes.next()).await, Some(vec![bob.net.id()]));
    assert_eq!(alice.topic.neighbours(), [bob.net.id()]);
    drop(bob);
    assert_eq!(soon(changes.next()).await, Some(vec![]));
    alice.net.close().await.unwrap();
    assert_eq!(changes.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn equal_messages_have_different_ids_that_stay_after_a_new_join() {
    tokio::spawn(tick());
    let (alice, bob) = (Member::new(node(1).await, None), node(2).await);
    let send = async || alice.topic.send_with_id("same").await.unwrap();
    let sent = BTreeSet::from([send().await, send().await]);
    assert_eq!(sent.len(), 2);
    for _ in 0..2 {
        let topic = bob.topic("room", [alice.net.ticket()]).unwrap();
        assert_eq!(soon(topic.take(2).map(|message| message.id).collect::<BTreeSet<_>>()).await, sent);
    }
}

#[tokio::test(start_paused = true)]
async fn a_ticket_leads_to_its_own_group_after_its_node_has_left() {
    tokio::spawn(tick());
    let server = node(100).await;
    let start = async |seed, through: Option<&Member>| {
        let member = Member::new(builder(seed).bootstrap(server.ticket()).bind().await.unwrap(), through);
        if through.is_some() {
            soon(member.topic.joined()).await.unwrap();
        }
        member
    };
    // Two groups use one name. One loses its first node, and the other its second one.
    let (alice, carol) = (start(1, None).await, start(3, None).await);
    let (bob, dave) = (start(2, Some(&alice)).await, start(4, Some(&carol)).await);
    let mut running = Vec::new();
    for (seed, gone, mut stays) in [(10, alice, bob), (20, dave, carol)] {
        gone.net.close().await.unwrap();
        let mut late = start(seed, Some(&gone)).await;
        stays.hear(&[late.say("late").await]).await;
        stays.net.close().await.unwrap();
        let mut later = start(seed + 1, Some(&gone)).await;
        late.hear(&[later.say("later").await]).await;
        assert_eq!(late.has.len(), 2, "nothing comes from the other group");
        running.push((late, later));
    }
}

#[test]
fn a_ticket_leads_to_its_topic_after_its_node_was_killed() {
    let here = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (server, (there, alice)) = (here.block_on(node(100)), mortal(1));
    let alice = Member::new(alice, None);
    let start = async |seed| {
        let member =
            Member::new(builder(seed).bootstrap(server.ticket()).bind().await.unwrap(), Some(&alice));
        soon(member.topic.joined()).await.unwrap();
        member
    };
    let mut bob = here.block_on(start(2));
    drop(there);
    here.block_on(async {
        tokio::time::pause();
        tokio::spawn(tick());
        let mut late = start(3).await;
        bob.hear(&[late.say("late").await]).await;
    });
}

/// One link of a triangle is off the tree, so its copies wait when the sender closes.
#[tokio::test(start_paused = true)]
async fn last_messages_arrive_if_the_node_between_leaves_too() {
    tokio::spawn(tick());
    for turn in 0..3 {
        let alice = Member::new(node(1).await, None);
        let mut all =
            [Member::new(node(2).await, Some(&alice)), Member::new(node(3).await, Some(&alice)), alice];
        for member in &all {
            soon(member.topic.neighbour_changes().any(async |peers| peers.len() == 2)).await;
        }
        all.rotate_left(turn);
        let [mut sender, mut stays, leaves] = all;
        drop(leaves.topic);
        let said = [sender.say([1; 4000]).await, sender.say([2; 4000]).await];
        sender.net.close().await.unwrap();
        stays.hear(&said).await;
    }
}
