//! Compares sessions of cs-transport on loopback with quinn and rustls: throughput, requests,
//! handshakes and first answers. Also measures sealed requests, and the cost of idle peers and
//! hostile datagrams.
//!
//! `transport [PART]` runs only `streams`, `requests`, `handshakes`, `early`, `sealed`, `idle`,
//! `parked` or `hostile`. Each side has its own thread and runtime, so that its CPU time can be
//! measured. The contestants take turns, and the results are medians.

mod contest;
mod hostile;
mod idle;
mod keys;
mod ours;
mod parked;
mod sealed;
mod side;
mod stack;
mod tls;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let part = arguments.next().unwrap_or_default();
    match &*part {
        idle::CHILD => return idle::hold(arguments),
        parked::HUB => return parked::hub(),
        parked::CLIENTS => return parked::clients(arguments),
        _ => {}
    }
    for (name, run) in [
        ("streams", contest::streams as fn()),
        ("requests", contest::requests),
        ("handshakes", contest::handshakes),
        ("early", contest::early),
        ("sealed", sealed::run),
        ("idle", idle::run),
        ("parked", parked::run),
        ("hostile", hostile::run),
    ] {
        if name.contains(&part) {
            eprintln!("transport: {name}");
            run();
        }
    }
}
