//! Parked sessions between real endpoints on the loopback (TP-55 to TP-58).

mod bare;
mod line;

use std::time::Duration;

use bytes::Bytes;
use cs_transport::net::{
    AskError, DialFault, Event, Lane, RpcToken, SendRefused, SessionEnd, SessionId, Via,
};
use cs_transport::wire::{Notice, ParkDatagram, ParkMessage, Proposal};
use proptest::prelude::*;
use tokio::task::JoinHandle;
use tokio::time::{interval, timeout};

use self::line::{Line, is_renewal};
use crate::properties::{edges, encoded};
use crate::scenarios::{Node, PATIENCE, connected};

const IDLE: Duration = Duration::from_millis(10);

async fn until(mut is_so: impl FnMut() -> bool) {
    let mut ticks = interval(Duration::from_millis(1));
    let polling = async {
        while !is_so() {
            ticks.tick().await;
        }
    };
    timeout(PATIENCE, polling).await.expect("the condition holds in time");
}

/// A node and its end of the session.
struct Side {
    node: Node,
    session: SessionId,
}

impl Side {
    fn send(&self, text: impl ToString) {
        self.node.endpoint.send(self.session, Lane::Normal, text.to_string().into()).unwrap();
    }

    /// Requires that the next event is this message, on the same session.
    async fn receives(&mut self, text: impl ToString) {
        match self.node.next().await {
            Event::Message { session, bytes, .. } => {
                assert_eq!((session, bytes), (self.session, text.to_string().into()))
            }
            other => panic!("a message was due, not {other:?}"),
        }
    }

    fn is_parked(&self) -> bool {
        self.node.endpoint.is_parked(self.session)
    }

    /// Asks a question. The session has a connection until it is answered, or the task is aborted.
    async fn ask(&self, other: &mut Self) -> (JoinHandle<Result<Bytes, AskError>>, RpcToken) {
        let (endpoint, id, addr) = (self.node.endpoint.clone(), other.node.id, other.node.addr);
        let asking = tokio::spawn(async move { endpoint.ask(id, addr, "?".into(), PATIENCE).await });
        let Event::Request { token, .. } = other.node.next().await else { panic!("a request was due") };
        (asking, token)
    }
}

/// Returns a hub and its client, whose session is parked.
async fn parked() -> (Side, Side, Line) {
    let mut hub = Node::new(1).await;
    hub.endpoint.park_idle(Some(IDLE));
    let mut client = Node::with(2, |config| config.keep_alive = Duration::from_millis(50)).await;
    let line = Line::to(hub.addr).await;
    client.endpoint.dial(hub.id, vec![line.addr], vec![]);
    let hub = Side { session: hub.up().await.0, node: hub };
    let client = Side { session: client.up().await.0, node: client };
    until(|| hub.is_parked() && client.is_parked()).await;
    (hub, client, line)
}

/// Returns two parked sessions: one with the hub first, and one with the client first.
async fn both_ways() -> [(Side, Side); 2] {
    let (one, two) = (parked().await, parked().await);
    [(one.0, one.1), (two.1, two.0)]
}

#[tokio::test]
async fn tp_57_either_side_resumes_the_same_session_without_an_event() {
    for (from, mut to) in both_ways().await {
        for round in 1..=3 {
            until(|| from.is_parked() && to.is_parked()).await;
            from.send("one");
            from.send("two");
            assert_eq!(from.node.endpoint.queued(from.session), 6);
            to.receives("one").await;
            to.receives("two").await;
            assert_eq!(to.node.endpoint.counters().resumed, round);
        }
    }
}

#[tokio::test]
async fn tp_57_a_parked_session_counts_as_open_and_takes_datagrams() {
    for (mut from, mut to) in both_ways().await {
        let (endpoint, session) = (from.node.endpoint.clone(), from.session);
        assert_eq!(endpoint.paths(session).len(), 1);
        endpoint.dial(to.node.id, vec![to.node.addr], vec![]);
        assert!(
            matches!(from.node.next().await, Event::DialFailed { why: DialFault::AlreadyUp(up), .. } if up == session)
        );
        let longest = Bytes::from(vec![1; endpoint.max_datagram(session).unwrap()]);
        endpoint.send_datagram(session, longest.clone()).unwrap();
        assert!(matches!(to.node.next().await, Event::Datagram { bytes, .. } if bytes == longest));
    }
}

#[tokio::test]
async fn tp_55_an_open_question_prevents_parking() {
    let (mut hub, client, _line) = parked().await;
    let (asking, token) = client.ask(&mut hub).await;
    let refused = hub.node.endpoint.counters().parks_refused;
    // More refusals than a peer may have streams, so each must release its stream.
    until(|| hub.node.endpoint.counters().parks_refused > refused + 20).await;
    hub.node.endpoint.reply(token, "!".into());
    assert_eq!(asking.await.unwrap(), Ok("!".into()));
    until(|| hub.is_parked()).await;
}

#[tokio::test]
async fn tp_55_messages_that_cross_a_proposal_arrive() {
    let (mut hub, mut client, line) = parked().await;
    let (asking, _token) = hub.ask(&mut client).await;
    let before = hub.node.endpoint.counters();
    line.state().to_hub = |_| false;
    client.send("under way");
    asking.abort();
    until(|| hub.node.endpoint.counters().parks_proposed > before.parks_proposed).await;
    hub.send("after the proposal");
    line.state().to_hub = |_| true;
    hub.receives("under way").await;
    client.receives("after the proposal").await;
    assert!(hub.node.endpoint.counters().parks_refused > before.parks_refused);
}

#[tokio::test]
async fn tp_55_unread_messages_prevent_parking() {
    for (from, mut to) in both_ways().await {
        let refused = || [&from, &to].map(|side| side.node.endpoint.counters().parks_refused);
        let before = refused();
        // More than the queue of events holds.
        (0..1500).for_each(|number| from.send(number));
        until(|| refused() > before).await;
        for number in 0..1500 {
            to.receives(number).await;
        }
    }
}

#[tokio::test]
async fn tp_55_a_renewal_replaces_the_lost_close_of_the_connection() {
    let (hub, mut client, line) = parked().await;
    let (asking, _token) = hub.ask(&mut client).await;
    line.state().to_hub = |_| false;
    asking.abort();
    until(|| client.is_parked()).await;
    hub.send("after the proposal");
    line.state().to_hub = is_renewal;
    until(|| hub.is_parked()).await;
    line.state().to_hub = |_| true;
    client.receives("after the proposal").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tp_55_constant_parking_loses_and_reorders_no_message() {
    let (mut hub, mut client, _line) = parked().await;
    let endpoint = hub.node.endpoint.clone();
    endpoint.park_idle(Some(Duration::from_millis(1)));
    for round in 0..60 {
        let proposed = endpoint.counters().parks_proposed;
        until(|| hub.is_parked() || endpoint.counters().parks_proposed > proposed).await;
        for number in 0..3 {
            hub.send(round * 3 + number);
            client.send(round * 3 + number);
            tokio::task::yield_now().await;
        }
        for number in 0..3 {
            hub.receives(round * 3 + number).await;
            client.receives(round * 3 + number).await;
        }
    }
}

#[tokio::test]
async fn tp_55_a_crowded_hub_parks_new_sessions_early() {
    let mut hub = Node::new(1).await;
    hub.endpoint.park_idle(Some(Duration::from_secs(3600)));
    let mut clients = Vec::new();
    for seed in 2..=34 {
        let mut client = Node::new(seed).await;
        clients.push((connected(&mut client, &mut hub).await.1, client));
    }
    until(|| hub.endpoint.is_parked(clients[32].0)).await;
    assert!(!hub.endpoint.is_parked(clients[0].0));
}

#[tokio::test]
async fn tp_56_a_replayed_renewal_is_refused() {
    let (hub, _client, line) = parked().await;
    // The second renewal follows the answer to the first.
    until(|| line.state().renewals.len() > 1).await;
    let observer = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    observer.send_to(&line.state().renewals[0], hub.node.addr).unwrap();
    until(|| hub.node.endpoint.counters().replayed == 1).await;
    assert!(hub.is_parked());
}

#[tokio::test]
async fn tp_56_a_parked_session_with_a_dead_peer_times_out() {
    let (mut hub, mut client, line) = parked().await;
    line.state().to_hub = |_| false;
    line.state().to_client = |_| false;
    tokio::time::pause();
    tokio::time::advance(PATIENCE).await;
    for side in [&mut hub, &mut client] {
        // The clock jumps to the next timer whenever all tasks wait.
        let down = async {
            loop {
                if let Some(Event::Down { why, .. }) = side.node.events.recv().await {
                    return why;
                }
            }
        };
        assert_eq!(timeout(PATIENCE * 3, down).await, Ok(SessionEnd::TimedOut));
        assert_eq!(side.node.endpoint.send(side.session, Lane::Normal, "".into()), Err(SendRefused::Gone));
    }
}

#[tokio::test]
async fn tp_57_a_hub_follows_a_client_whose_nat_changes_its_port() {
    let (hub, mut client, line) = parked().await;
    let seen = || hub.node.endpoint.paths(hub.session)[0].addr;
    let before = seen();
    line.state().has_moved = true;
    until(|| hub.is_parked() && seen() != before).await;
    line.state().has_moved = false;
    hub.send("sent to the lost port");
    client.receives("sent to the lost port").await;
}

#[tokio::test]
async fn tp_57_a_client_resumes_when_its_network_changes() {
    let (hub, client, _line) = parked().await;
    client.node.endpoint.network_changed();
    until(|| hub.node.endpoint.counters().resumed > 0).await;
}

#[tokio::test]
async fn tp_57_two_parked_clients_meet_through_their_hub() {
    let (mut hub, mut client, _line) = parked().await;
    let mut other = Node::new(3).await;
    let (_, session) = connected(&mut other, &mut hub.node).await;
    until(|| hub.node.endpoint.is_parked(session)).await;
    other.endpoint.dial(client.node.id, vec![], vec![Via { node: hub.node.id, addrs: vec![] }]);
    assert_eq!(other.up().await.1, client.node.id);
    assert_eq!(client.node.up().await.1, other.id);
    until(|| hub.is_parked() && hub.node.endpoint.is_parked(session)).await;
}

#[tokio::test]
async fn tp_58_a_client_learns_that_its_hub_has_restarted() {
    for by_renewal in [true, false] {
        let (_hub, mut client, line) = parked().await;
        let mut restarted = Node::new(1).await;
        line.state().hub = restarted.addr;
        if !by_renewal {
            line.state().to_hub = |bytes| !is_renewal(bytes);
            client.send("for the old hub");
        }
        assert_eq!(client.node.down().await, SessionEnd::Reset);
        connected(&mut client.node, &mut restarted).await;
    }
}

#[tokio::test]
async fn tp_58_a_restarted_client_replaces_its_parked_session() {
    let (mut hub, _client, _line) = parked().await;
    let restarted = Node::new(2).await;
    restarted.endpoint.dial(hub.node.id, vec![hub.node.addr], vec![]);
    for _ in 0..2 {
        match hub.node.next().await {
            Event::Up { session, .. } => assert_ne!(session, hub.session),
            Event::Down { session, why, .. } => {
                assert_eq!((session, why), (hub.session, SessionEnd::Replaced))
            }
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn tp_58_a_parked_session_is_closed_with_its_reason() {
    for (mut from, mut to) in both_ways().await {
        from.node.endpoint.close(from.session, 7);
        assert_eq!(from.node.down().await, SessionEnd::ClosedHere(7));
        assert_eq!(to.node.down().await, SessionEnd::ClosedByPeer(7));
    }
}

#[tokio::test]
async fn tp_58_a_shutdown_delivers_waiting_messages_and_reaches_parked_peers() {
    for message in [None, Some("last")] {
        for (from, mut to) in both_ways().await {
            message.inspect(|message| from.send(message));
            from.node.endpoint.shutdown().await;
            if let Some(message) = message {
                to.receives(message).await;
            }
            assert_eq!(to.node.down().await, SessionEnd::PeerShutDown);
        }
    }
}

proptest! {
    #[test]
    fn tp_55_messages_decode_and_refuse_other_lengths(
        id: u64, token: [u8; 16], lifetime_ms in 1000u32.., sent: u64, delivered: u64,
    ) {
        let proposal = Proposal { id, token, lifetime_ms, sent, delivered };
        for message in [ParkMessage::Park(proposal), ParkMessage::Resume { id }] {
            let bytes = encoded(|out| message.encode(out));
            prop_assert_eq!(ParkMessage::from_bytes(&bytes), Ok(message));
            edges(&bytes, ParkMessage::from_bytes)?;
        }
        let short = ParkMessage::Park(Proposal { lifetime_ms: 999, ..proposal });
        prop_assert!(ParkMessage::from_bytes(&encoded(|out| short.encode(out))).is_err());
    }

    #[test]
    fn tp_56_datagrams_decode_and_refuse_other_lengths(
        to_hub: bool, id: u64, counter: u64, sealed: [u8; 25], token: [u8; 16], code: u64,
    ) {
        let reset = ParkDatagram::Reset { id, token };
        for datagram in [ParkDatagram::Sealed { to_hub, id, counter, sealed }, reset] {
            let bytes = encoded(|out| datagram.encode(out));
            prop_assert_eq!(ParkDatagram::from_bytes(&bytes), Ok(datagram));
            edges(&bytes, ParkDatagram::from_bytes)?;
        }
        for notice in [Notice::Alive, Notice::Wake, Notice::Close { code }] {
            let bytes = encoded(|out| notice.encode(out));
            prop_assert_eq!(Notice::from_bytes(&bytes), Ok(notice));
            edges(&bytes, Notice::from_bytes)?;
        }
    }
}
