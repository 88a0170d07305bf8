//! TP-67: byte streams of the application, on the loopback.

use std::time::Duration;

use cs_transport::net::{Event, SessionId, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::scenarios::{Node, PATIENCE, connected, pair};

async fn open(from: &Node, session: SessionId, to: &mut Node) -> (Stream, Stream) {
    let here = from.endpoint.open_stream(session).await.unwrap();
    match to.next().await {
        Event::Stream { stream, peer, .. } if peer == from.id => (here, stream),
        other => panic!("a stream was due, not {other:?}"),
    }
}

#[tokio::test]
async fn a_node_that_accepts_no_streams_refuses_them() {
    let (mut one, mut two) = pair().await;
    let (session, _) = connected(&mut one, &mut two).await;
    let mut stream = one.endpoint.open_stream(session).await.unwrap();
    assert!(timeout(PATIENCE, stream.read(&mut [0])).await.unwrap().is_err());
}

#[tokio::test]
async fn unread_streams_do_not_block_others_and_a_shutdown_delivers_all() {
    let (mut one, mut two) = pair().await;
    two.endpoint.accept_streams();
    let (session, _) = connected(&mut one, &mut two).await;
    let (data, mut kept, mut unread) = (vec![7; 1_000_000], Vec::new(), Vec::new());
    // Together they exceed the usual window and the usual number of streams.
    for turn in 0..14 {
        let (mut here, there) = open(&one, session, &mut two).await;
        timeout(PATIENCE, here.write_all(&data)).await.unwrap().unwrap();
        kept.extend((turn % 2 == 0).then_some(here));
        unread.push(there);
    }
    let (aborted, mut there) = open(&one, session, &mut two).await;
    aborted.abort();
    assert!(there.read(&mut [0]).await.is_err());
    assert_eq!(one.endpoint.shutdown_within(PATIENCE).await, Ok(()));
    for mut stream in unread {
        let mut read = Vec::new();
        stream.read_to_end(&mut read).await.unwrap();
        assert!(read == data);
    }
}

#[tokio::test]
async fn a_session_is_parked_only_after_its_streams_and_a_new_stream_resumes_it() {
    let (mut client, mut hub) = pair().await;
    hub.endpoint.park_idle(Some(Duration::from_millis(20)));
    hub.endpoint.accept_streams();
    let (session, _) = connected(&mut client, &mut hub).await;
    for _ in 0..2 {
        let (mut here, mut there) = open(&client, session, &mut hub).await;
        let silence = timeout(Duration::from_millis(200), there.read_u8()).await;
        assert!(silence.is_err(), "the stream stays open: {silence:?}");
        here.write_u8(5).await.unwrap();
        assert_eq!(there.read_u8().await.unwrap(), 5);
        drop((here, there));
        let parked = async {
            while !client.endpoint.is_parked(session) {
                client.endpoint.observe(hub.addr, PATIENCE).await.unwrap();
            }
        };
        timeout(PATIENCE, parked).await.unwrap();
    }
}
