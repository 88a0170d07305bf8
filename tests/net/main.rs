//! Tests with real nodes, as processes on loopback and in networks of their own.

mod applications;
mod bad;
mod browser;
mod btrfs;
mod buckets;
#[path = "../../crates/cs-transport/tests/it/caller.rs"]
mod caller;
mod chaos;
mod chromium;
mod dht;
mod disk;
mod guides;
mod healing;
mod lab;
mod lan;
mod line;
mod mapping;
mod matrix;
mod monitoring;
mod nat;
mod observer;
mod own_server;
mod paths;
mod proxy;
mod public;
mod random_work;
mod restored;
mod secrecy;
mod shell;
mod strict;
mod sync;
mod systems;
mod tls;
mod turn;
mod two_homes;
