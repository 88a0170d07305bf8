//! Tests of several modules together: endpoints on the loopback, QUIC in virtual time, and
//! properties of the formats.

mod asks;
mod caller;
mod early;
mod ending;
mod hostile;
mod moves;
mod nat_model;
mod parking;
mod paths;
mod properties;
mod proxy;
mod punch;
mod quic;
mod scenarios;
mod signals;
mod streams;
#[cfg(feature = "tls")]
mod tls;
mod turn;
mod vectors;
mod world;

/// Reports that a test could not run here. The harness would hide a `println!`.
fn skip(why: &str) {
    use std::io::Write;
    let _ = writeln!(std::io::stdout(), "\nskipped: {why}");
}
