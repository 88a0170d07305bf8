//! Connecting, byte streams, and the end of a node.

use std::io::ErrorKind;
use std::net::UdpSocket;
use std::time::Duration;

use cs_net::{Error, Net};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::{builder, node, soon, tasks};

/// Answers each stream with its own bytes, until the node is closed.
pub(crate) fn echo(net: &Net) -> tokio::task::JoinHandle<()> {
    let mut listener = net.listen("echo").unwrap();
    tokio::spawn(async move {
        while let Some(mut stream) = listener.accept().await {
            let byte = stream.read_u8().await.unwrap();
            stream.write_u8(byte).await.unwrap();
        }
    })
}

pub(crate) async fn ping(from: &Net, to: impl Into<cs_net::Ticket>) {
    let mut stream = from.connect(to, "echo").await.unwrap();
    stream.write_u8(7).await.unwrap();
    let mut answer = Vec::new();
    soon(stream.read_to_end(&mut answer)).await.unwrap();
    assert_eq!(answer, [7]);
}

#[tokio::test]
async fn a_writer_waits_for_its_reader_and_a_close_delivers_the_rest() {
    let (alice, bob) = (node(1).await, node(2).await);
    let (mut listener, _echo) = (bob.listen("data").unwrap(), echo(&bob));
    let data: Vec<u8> = (0..3_000_000_u32).map(|place| (place % 251) as u8).collect();
    let mut here = alice.connect(bob.ticket(), "data").await.unwrap();
    let mut there = listener.accept().await.unwrap();
    assert_eq!((here.peer(), there.peer()), (bob.id(), alice.id()));

    let mut rest = &data[..];
    assert!(timeout(Duration::from_millis(300), here.write_all_buf(&mut rest)).await.is_err());
    ping(&alice, bob.id()).await;
    let mut read = vec![0; 2_500_000];
    soon(async { tokio::try_join!(here.write_all(rest), there.read_exact(&mut read)) }).await.unwrap();
    alice.close().await.unwrap();
    there.read_to_end(&mut read).await.unwrap();
    assert!(read == data);
}

#[tokio::test]
async fn wrong_calls_return_their_errors() {
    let (alice, bob) = (node(1).await, node(2).await);
    let (listener, _topic) = (bob.listen("a").unwrap(), bob.topic("b", []).unwrap());
    assert!(matches!(bob.listen("a"), Err(Error::InUse)));
    assert!(matches!(bob.topic("b", []), Err(Error::InUse)));
    assert!(matches!(bob.listen(&"x".repeat(256)), Err(Error::TooLong)));
    assert!(
        matches!(alice.connect(bob.ticket(), "b").await, Err(Error::Refused)),
        "a topic is not a protocol"
    );
    assert!(matches!(alice.connect(alice.ticket(), "a").await, Err(Error::Unreachable)));
    drop(listener);
    assert!(matches!(alice.connect(bob.ticket(), "a").await, Err(Error::Refused)));
    bob.listen("a").unwrap();
    let taken = Net::builder().address(bob.ticket().addrs()[0]).bind().await;
    assert!(matches!(taken, Err(Error::Io(error)) if error.kind() == ErrorKind::AddrInUse));
}

#[tokio::test]
async fn a_close_leaves_nothing_and_ends_every_handle() {
    let (alice, bob) = (node(1).await, node(2).await);
    let (mut listener, mut topic) = (alice.listen("a").unwrap(), alice.topic("t", []).unwrap());
    let (mut stream, theirs) =
        (bob.connect(alice.ticket(), "a").await.unwrap(), bob.topic("t", [alice.ticket()]).unwrap());
    let _accepted = listener.accept().await.unwrap();
    soon(theirs.joined()).await.unwrap();
    let (waiting, closed) = tokio::join!(alice.connect(crate::key(9).node_id(), "a"), alice.close());
    assert!(matches!((waiting, closed, alice.close().await), (Err(Error::Closed), Ok(()), Ok(()))));
    UdpSocket::bind(alice.ticket().addrs()[0]).expect("the port is free");
    assert!(listener.accept().await.is_none() && topic.recv().await.is_none());
    assert!(matches!(
        (topic.send("x").await, topic.joined().await),
        (Err(Error::Closed), Err(Error::Closed))
    ));
    assert!(matches!((alice.listen("b"), alice.topic("b", [])), (Err(Error::Closed), Err(Error::Closed))));
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    bob.close().await.unwrap();
    assert_eq!(tasks(), 0);
}

#[tokio::test]
async fn a_node_runs_until_its_last_handle_is_dropped() {
    let (alice, bob) = (node(1).await, node(2).await);
    let (ticket, mut listener) = (bob.ticket(), bob.listen("a").unwrap());
    drop(bob);
    let mut stream = alice.connect(ticket, "a").await.unwrap();
    drop(alice);
    stream.write_all(b"last words").await.unwrap();
    drop(stream);
    let mut text = String::new();
    listener.accept().await.unwrap().read_to_string(&mut text).await.unwrap();
    assert_eq!(text, "last words");
    drop(listener);
    soon(async {
        while tasks() > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[tokio::test]
async fn nodes_with_different_bootstrap_nodes_connect_by_id_also_after_a_restart() {
    let first = node(1).await;
    let second = builder(2).bootstrap(first.ticket()).relay().bind().await.unwrap();
    let _echo = echo(&first);
    ping(&second, first.id()).await;
    let alice = builder(3).bootstrap(first.ticket()).bind().await.unwrap();
    let mut old_ticket = None;
    for _ in 0..2 {
        let bob = builder(4).bootstrap(second.ticket()).bind().await.unwrap();
        let _echo = echo(&bob);
        ping(&alice, old_ticket.replace(bob.ticket()).unwrap_or_else(|| bob.id().into())).await;
        bob.close().await.unwrap();
    }
}

/// Runs a node on a runtime of its own, which can be dropped as if the process were killed.
pub(crate) fn mortal(seed: u8) -> (tokio::runtime::Runtime, Net) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let net = runtime.block_on(async {
        let net = node(seed).await;
        echo(&net);
        net
    });
    (runtime, net)
}

#[test]
fn a_peer_that_was_killed_is_reached_at_its_new_address() {
    let ((here, alice), (there, bob)) = (mortal(1), mortal(2));
    here.block_on(ping(&alice, bob.ticket()));
    drop(there);
    let (_there, bob) = mortal(2);
    here.block_on(ping(&alice, bob.ticket()));
}

#[test]
fn a_close_fails_if_a_killed_peer_lacks_data() {
    let ((here, alice), (there, bob)) = (mortal(1), mortal(2));
    let _listener = bob.listen("a").unwrap();
    let mut stream = here.block_on(alice.connect(bob.ticket(), "a")).unwrap();
    drop(there);
    here.block_on(async {
        stream.write_all(b"lost").await.unwrap();
        assert!(matches!(alice.close().await, Err(Error::Undelivered)));
    });
}

/// Returns a node, its stream, and the other end of that stream.
async fn upload() -> (Net, cs_net::Stream, cs_net::Stream) {
    let (alice, bob) = (node(1).await, node(2).await);
    let mut listener = bob.listen("a").unwrap();
    let mut here = alice.connect(bob.ticket(), "a").await.unwrap();
    here.write_all(b"a part").await.unwrap();
    (alice, here, listener.accept().await.unwrap())
}

fn cancel_a_write(stream: &mut cs_net::Stream) {
    assert!(futures::FutureExt::now_or_never(stream.write_all(&vec![1; 2 << 20])).is_none());
}

async fn assert_cut_off(mut stream: cs_net::Stream) {
    assert!(soon(stream.read_to_end(&mut Vec::new())).await.is_err());
    assert!(stream.read(&mut [0]).await.is_err(), "a second read finds no end either");
}

#[tokio::test]
async fn a_drop_after_a_cancelled_write_is_not_an_end() {
    let (alice, mut here, there) = upload().await;
    cancel_a_write(&mut here);
    drop(here);
    assert_cut_off(there).await;
    alice.close().await.unwrap();
}

#[tokio::test]
async fn a_close_during_a_write_is_not_an_end() {
    let (alice, mut here, there) = upload().await;
    cancel_a_write(&mut here);
    assert!(matches!(alice.close().await, Err(Error::Undelivered)));
    assert_cut_off(there).await;
}

#[tokio::test]
async fn a_panic_of_the_writer_is_not_an_end() {
    let (_alice, here, there) = upload().await;
    let writer = tokio::spawn(async move {
        let _held = here;
        std::panic::resume_unwind(Box::new(()))
    });
    assert!(writer.await.is_err());
    assert_cut_off(there).await;
}

#[tokio::test]
async fn a_drop_of_the_listener_is_not_an_empty_answer() {
    let (alice, bob) = (node(1).await, node(2).await);
    let listener = bob.listen("a").unwrap();
    let waiting = alice.connect(bob.ticket(), "a").await.unwrap();
    drop(listener);
    assert_cut_off(waiting).await;
}

#[tokio::test]
async fn an_abort_is_not_an_end() {
    let (_alice, here, there) = upload().await;
    here.abort();
    assert_cut_off(there).await;
}

#[tokio::test]
async fn a_stream_that_requires_a_shutdown_ends_only_by_one() {
    let (_alice, mut here, there) = upload().await;
    here.require_shutdown();
    here.write_all(b"more").await.unwrap();
    drop(here);
    assert_cut_off(there).await;

    let (alice, mut here, mut there) = upload().await;
    here.require_shutdown();
    here.shutdown().await.unwrap();
    alice.close().await.unwrap();
    assert_eq!(there.read_to_end(&mut Vec::new()).await.unwrap(), 6);
}

/// How a caller names a restarted peer.
#[derive(Clone, Copy, PartialEq)]
enum By {
    NewTicket,
    OldTicket,
    Id,
    /// The old ticket, and the peer is at its old port again.
    OldPort,
}

/// Kills a peer, and starts it again. Returns how many calls of 200 ms then fail. The clock is
/// paused while they are counted.
fn short_calls_that_miss_a_restarted_peer(has_session: bool, by: By) -> usize {
    let here = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (server, (there, bob)) = (here.block_on(node(3)), mortal(2));
    // The server forwards no signals to the peer, which has another bootstrap node.
    let home = here.block_on(builder(4).bootstrap(server.ticket()).relay().bind()).unwrap();
    let alice = here.block_on(builder(1).bootstrap(server.ticket()).bind()).unwrap();
    let old = bob.ticket();
    if has_session {
        here.block_on(ping(&alice, &old));
    }
    drop((there, bob));
    here.block_on(async {
        tokio::time::pause();
        tokio::spawn(crate::topics::tick());
        let again = if by == By::OldPort {
            Net::builder().key(crate::key(2)).address(old.addrs()[0])
        } else {
            builder(2).bootstrap(home.ticket())
        };
        let again = again.bind().await.unwrap();
        let _listener = again.listen("a").unwrap();
        let ticket = match by {
            By::NewTicket => again.ticket(),
            By::OldTicket | By::OldPort => old,
            By::Id => old.id().into(),
        };
        for missed in 0..100 {
            if let Ok(Ok(_)) = timeout(Duration::from_millis(200), alice.connect(&ticket, "a")).await {
                return missed;
            }
        }
        panic!("the peer is not found");
    })
}

#[test]
fn short_calls_dial_a_new_address_at_once() {
    assert!(short_calls_that_miss_a_restarted_peer(true, By::NewTicket) < 10);
}

#[test]
fn short_calls_doubt_a_silent_session_together() {
    short_calls_that_miss_a_restarted_peer(true, By::OldTicket);
}

#[test]
fn short_calls_find_a_restarted_peer_by_its_id() {
    short_calls_that_miss_a_restarted_peer(true, By::Id);
}

#[test]
fn short_calls_find_a_restarted_peer_at_its_old_port() {
    short_calls_that_miss_a_restarted_peer(true, By::OldPort);
}

#[test]
fn short_calls_with_an_old_ticket_reach_the_dht() {
    assert!(
        short_calls_that_miss_a_restarted_peer(false, By::OldTicket) < 45,
        "before the dial fails at 10 s"
    );
}

/// The end of the session and the close of its second node race, so this takes many rounds.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_close_just_after_that_of_the_peer_succeeds() {
    for round in 0..50 {
        let (alice, bob) = (node(1).await, node(2).await);
        let mut listener = bob.listen("a").unwrap();
        let mut here = alice.connect(bob.ticket(), "a").await.unwrap();
        here.write_all(b"all").await.unwrap();
        alice.close().await.unwrap();
        let _there = listener.accept().await.unwrap();
        assert!(bob.close().await.is_ok(), "round {round}");
    }
}
