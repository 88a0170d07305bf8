//! Measures a fleet of real devices in one space, and Syncthing and libtorrent if installed.
//!
//! Prints one JSON object for each row on standard output, and progress on standard error. It needs
//! root. `tests/README.md` describes the network and each row.

mod cosync;
mod idle;
mod isolation;
mod libtorrent;
mod measure;
mod network;
mod plan;
mod program;
mod progress;
mod rows;
mod spread;
mod syncthing;

use std::process::ExitCode;

use cs_tests::bench::{Failure, Syncthing};

use crate::cosync::Cosync;
use crate::libtorrent::Libtorrent;
use crate::plan::Plan;
use crate::program::Program;

fn main() -> ExitCode {
    let Some(plan) = Plan::parse(std::env::args().skip(1)) else {
        eprintln!("{}", plan::usage());
        return ExitCode::from(2);
    };
    let done = if isolation::is_inside() { run(&plan) } else { isolation::restart_inside() };
    done.unwrap_or_else(|failure| {
        eprintln!("bench-fleet: {failure}");
        ExitCode::FAILURE
    })
}

/// Measures each program at each size. A program that fails does not stop the others.
fn run(plan: &Plan) -> Result<ExitCode, Failure> {
    isolation::prepare()?;
    progress::exit_when_stuck();
    let peers = if plan.is_alone { Vec::new() } else { installed_peers() };
    let mut is_complete = true;
    for &devices in &plan.sizes {
        let ours = measure::run(&Cosync, plan, devices);
        let theirs: Vec<_> = peers.iter().map(|peer| measure::run(&**peer, plan, devices)).collect();
        rows::print(plan, devices, &ours, &theirs);
        is_complete &= theirs.iter().chain([&ours]).all(|figures| figures.is_complete);
    }
    if is_complete { Ok(ExitCode::SUCCESS) } else { Err(Failure::new("some figures are missing; see above")) }
}

fn installed_peers() -> Vec<Box<dyn Program>> {
    let mut peers: Vec<Box<dyn Program>> = Vec::new();
    match Syncthing::find_all().pop() {
        Some(newest) => peers.push(Box::new(newest)),
        None => eprintln!("no `syncthing` is in PATH, so its column stays empty; conda-forge has version 2"),
    }
    match Libtorrent::find() {
        Some(found) => peers.push(Box::new(found)),
        None => eprintln!("python3-libtorrent is not installed, so its column stays empty"),
    }
    peers.iter().for_each(|peer| eprintln!("compared with {}", peer.name()));
    peers
}
