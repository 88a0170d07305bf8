//! Everything that has a start leaves nothing behind when it is stopped. This is a program of its own,
//! since it counts the threads and files of the whole process.
#![cfg(target_os = "linux")]

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use cs_node::api::Request;
use cs_node::{Access, Builder, Driver, Home, Node, Options, events, http};
use tokio::runtime::Handle;

/// Returns the number of threads, file descriptors and tasks.
fn used() -> [usize; 3] {
    let count = |dir| std::fs::read_dir(dir).unwrap().count();
    [count("/proc/self/task"), count("/proc/self/fd"), Handle::current().metrics().num_alive_tasks()]
}

/// The system removes a thread from its list a moment after the thread has ended.
async fn assert_as_before(before: [usize; 3], what: &str) {
    let began_at = Instant::now();
    while used() != before {
        assert!(began_at.elapsed() < Duration::from_secs(8), "{what}: {:?}, and before {before:?}", used());
        tokio::task::yield_now().await;
    }
}

fn at(address: SocketAddr) -> Builder {
    Node::builder().lan(false).port_mapping(false).listen(address)
}

/// Runs two nodes that have synced a document and a blob, and returns them.
async fn pair(dir: &Path, address: SocketAddr) -> [Node; 2] {
    let first = at(address).open(dir).await.unwrap();
    let second = at(([127, 0, 0, 1], 0).into()).open_in_memory().await.unwrap();
    let space = first.create(&format!("space {}", first.spaces().await.unwrap().len())).await.unwrap();
    space.doc("doc").put(&1).await.unwrap();
    space.add_blob(&b"hello"[..]).await.unwrap();
    second.join(&space.invite(Access::Write).await.unwrap()).await.unwrap();
    space.delivered().await.unwrap();
    [first, second]
}

/// Runs a driver with its API and a reader of events, until it is asked to stop or is aborted.
async fn drive(dir: &Path, address: SocketAddr, is_aborted: bool) {
    let home = Home::find(Some(dir.to_owned())).unwrap();
    let options = Options { listen: vec![address], no_port_mapping: true, ..Options::default() };
    let (sender, mut threads) = tokio::sync::mpsc::unbounded_channel();
    let log = Box::new(move |_: &_| _ = sender.send(std::thread::current().id()));
    // The folders of the spaces are missing, so the core reports an event.
    let _ = std::fs::remove_dir_all(dir.join("spaces"));
    let (driver, handle, _) = Driver::open(&home, options, log).await.unwrap();
    let api = tokio::spawn(http::serve(http::listen(&home.socket()).unwrap(), handle.clone()));
    let node = tokio::spawn(driver.run());
    let mut reader = events::Reader::default();
    reader.open(&home.socket()).await.unwrap();
    let core = tokio::time::timeout(Duration::from_secs(60), threads.recv()).await.unwrap();
    assert_ne!(core.unwrap(), std::thread::current().id(), "the core works on the caller's runtime");
    if is_aborted {
        node.abort();
    } else {
        handle.ask(Request::Stop).await.unwrap();
    }
    assert_eq!(node.await.is_err(), is_aborted);
    api.abort();
    while reader.next().await.is_some() {}
}

#[tokio::test]
async fn ports_tasks_threads_and_files_are_as_before() {
    let dir = tempfile::tempdir().unwrap();
    let address = UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let before = used();
    // Each step needs the port and the state directory of the one before it.
    for node in pair(dir.path(), address).await {
        node.close().await.unwrap();
    }
    drop(UdpSocket::bind(address).expect("the port is free when `close` returns"));
    assert_as_before(before, "close").await;
    drop(pair(dir.path(), address).await);
    assert_as_before(before, "drop").await;
    for is_aborted in [false, true] {
        drive(dir.path(), address, is_aborted).await;
        assert_as_before(before, if is_aborted { "abort" } else { "stop" }).await;
    }
}
