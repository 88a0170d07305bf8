//! Measures the throughput of a TCP connection.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use cs_tests::internet::{Host, Line};

/// Returns the name of the system's TCP congestion control.
pub(crate) fn control() -> String {
    let told = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_congestion_control");
    told.expect("this is Linux").trim().to_owned()
}

/// Returns the bytes that arrive in this time.
pub(crate) fn run(hosts: [&Host; 2], time: Duration) -> u64 {
    let (received, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    let (ready, place) = channel();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            hosts[1].netns().enter(|| {
                let listener = TcpListener::bind((Line::ENDS[1], 0)).expect("the line has this address");
                let addr = listener.local_addr().expect("it is bound");
                ready.send(addr).expect("the sender waits");
                let (mut stream, _) = listener.accept().expect("somebody dials");
                let mut buffer = vec![0; 1 << 18];
                while let Ok(length @ 1..) = stream.read(&mut buffer)
                    && !is_over.load(Ordering::Relaxed)
                {
                    received.fetch_add(length as u64, Ordering::Relaxed);
                }
            });
        });
        let addr = place.recv().expect("the receiver starts");
        hosts[0].netns().enter(|| {
            let mut stream = TcpStream::connect(addr).expect("the line leads there");
            stream.set_write_timeout(Some(time / 8)).expect("it is not zero");
            let (began, bytes) = (Instant::now(), vec![7; 1 << 16]);
            while began.elapsed() < time {
                // A write may time out. The loop then simply writes again.
                let _ = stream.write(&bytes);
            }
        });
        is_over.store(true, Ordering::Relaxed);
        received.load(Ordering::Relaxed)
    })
}
