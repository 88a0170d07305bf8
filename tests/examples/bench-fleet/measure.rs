//! Takes one program through the measurements, in a new network.

use std::fs;
use std::time::Duration;

use cs_tests::bench::{Failure, median};
use cs_tests::real::usage;

use crate::network::{Device, Devices, Network};
use crate::plan::{PAIR, Plan};
use crate::program::{FIRST_FILE, Fleet, Program};
use crate::rows::{Figures, Row};
use crate::{idle, progress, spread};

/// How long the office's router is watched after the laptop has joined.
const ROUTER_TIME: Duration = Duration::from_secs(40);

/// Returns the figures of the chosen rows. After a failure, it reports that and returns the figures
/// so far.
pub(crate) fn run(program: &dyn Program, plan: &Plan, size: usize) -> Figures {
    let mut rows = plan.rows.clone();
    rows.retain(|row| program.rows().contains(row) && (size != PAIR || *row == Row::Idle));
    let mut figures = Figures::new(program.name(), rows);
    if !figures.rows.is_empty() {
        eprintln!("{}, {size} devices", program.name());
        if let Err(failure) = measure(program, plan, size, &mut figures) {
            progress::report(format_args!("{} failed: {failure}", program.name()));
            figures.is_complete = false;
        }
    }
    figures
}

fn measure(program: &dyn Program, plan: &Plan, size: usize, figures: &mut Figures) -> Result<(), Failure> {
    let time = plan.idle;
    let network = Network::new(size)?;
    let devices = &network.devices()?;
    fs::write(devices.inviter().folder.join(FIRST_FILE), "hello")?;
    let mut fleet = program.fleet(&network, devices)?;
    let (early, late) = devices.all.split_at(if size == PAIR { PAIR } else { devices.laptop().number + 1 });
    start(&mut *fleet, early)?;
    if figures.wants(&[Row::Router]) {
        let most = most_connections(devices)?;
        check_running(&*fleet)?;
        figures.set(Row::Router, most as f64);
    }
    if figures.rows.iter().all(|row| *row == Row::Router) {
        return Ok(());
    }
    start(&mut *fleet, late)?;
    // A program without idle traffic has no connections that must settle.
    if program.rows().contains(&Row::Idle) {
        progress::pass(plan.rest, "resting", || ());
    }
    if figures.wants(&[Row::Idle, Row::Off]) {
        let traffic = idle::mb_a_day(devices.members(), time)?;
        check_running(&*fleet)?;
        figures.set(Row::Idle, traffic);
    }
    if figures.wants(&[Row::Sessions]) {
        count_sessions(&*fleet, devices, figures)?;
    }
    if figures.wants(&[Row::Copies, Row::Time, Row::Office]) {
        spread::measure(devices, plan.uplink, figures)?;
    }
    if figures.wants(&[Row::Off]) {
        let members = idle::stop_three_quarters(&mut *fleet, devices)?;
        progress::pass(plan.rest, "resting", || ());
        let traffic = idle::mb_a_day(members, time)?;
        check_running(&*fleet)?;
        figures.set(Row::Off, traffic);
    }
    Ok(())
}

fn start(fleet: &mut dyn Fleet, devices: &[Device<'_>]) -> Result<(), Failure> {
    devices.iter().try_for_each(|device| {
        progress::report(format_args!("starting device {}", device.number));
        fleet.start(device)
    })
}

/// Fails if a process has ended, since a dead device would look like a quiet one.
fn check_running(fleet: &dyn Fleet) -> Result<(), Failure> {
    let are_running = fleet.pids().into_iter().all(|pid| usage(pid).is_some());
    if are_running { Ok(()) } else { Err(Failure::new("a device or a hub has ended")) }
}

/// Returns the most entries that the office's router has in the next seconds.
fn most_connections(devices: &Devices<'_>) -> Result<u64, Failure> {
    let (office, mut most) = (devices.inviter().site, None);
    progress::pass(ROUTER_TIME, "watching the office's router", || most = most.max(office.connections()));
    most.ok_or_else(|| Failure::new("the router's table of connections cannot be read"))
}

fn count_sessions(fleet: &dyn Fleet, devices: &Devices<'_>, figures: &mut Figures) -> Result<(), Failure> {
    let count = |device| fleet.sessions(device).map(|sessions| sessions as f64);
    let members = devices.members().iter().map(count).collect::<Result<Vec<_>, _>>()?;
    figures.set(Row::Sessions, count(devices.inviter())?);
    figures.most_sessions = members.iter().copied().reduce(f64::max);
    figures.median_sessions = Some(median(members));
    Ok(())
}
