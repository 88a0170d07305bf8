//! Measures the traffic of members that have nothing to sync.

use std::fs;
use std::time::{Duration, Instant};

use cs_tests::bench::{Failure, median};

use crate::network::{Device, Devices};
use crate::program::Fleet;
use crate::progress;

const DAY_S: f64 = 86_400.0;

/// Counts the bytes in and out for some time. Returns those of the median member, scaled to a day.
pub(crate) fn mb_a_day(members: &[Device<'_>], time: Duration) -> Result<f64, Failure> {
    let read = || -> Result<Vec<u64>, Failure> {
        members.iter().map(|member| member.traffic().map(|it| it.received + it.sent)).collect()
    };
    let (before, begun) = (read()?, Instant::now());
    progress::pass(time, "counting idle traffic", || ());
    let (after, days) = (read()?, begun.elapsed().as_secs_f64() / DAY_S);
    Ok(median(before.iter().zip(after).map(|(before, after)| (after - before) as f64 / 1e6 / days)))
}

/// Stops all devices but the manager and some in homes, and returns those in homes.
pub(crate) fn stop_three_quarters<'a>(
    fleet: &mut dyn Fleet,
    devices: &'a Devices<'a>,
) -> Result<&'a [Device<'a>], Failure> {
    let left = &devices.in_homes()[..devices.all.len() / 4 - 1];
    for member in devices.members().iter().filter(|member| left.iter().all(|it| it.number != member.number)) {
        progress::report(format_args!("stopping device {}", member.number));
        fleet.stop(member)?;
    }
    // Devices that have lost each other would be quiet too.
    fs::write(devices.inviter().folder.join("edit.txt"), "edit")?;
    left.iter().try_for_each(|member| member.wait_for("edit.txt"))?;
    Ok(left)
}
