//! The command line: which rows are measured, at which sizes, and for how long.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::rows::Row;

/// Fewer devices leave too few homes. More do not fit the addresses of the office's network.
const SIZES: RangeInclusive<usize> = 8..=240;

/// The size that stands for two devices in one local network, without hubs. Only their idle traffic is measured.
pub(crate) const PAIR: usize = 2;

/// The longest idle window is a day.
const IDLE_S: RangeInclusive<u64> = 1..=86_400;

/// The first minutes after a change cost more than a day does on average.
const REST: Duration = Duration::from_secs(6 * 60);

/// The choices of the user.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) rows: Vec<Row>,
    /// The numbers of devices.
    pub(crate) sizes: Vec<usize>,
    /// How long a fleet rests after a change.
    pub(crate) rest: Duration,
    /// How long its idle traffic is then counted.
    pub(crate) idle: Duration,
    /// The uplink of the author, in bytes a second.
    pub(crate) uplink: u64,
    pub(crate) is_quick: bool,
    pub(crate) is_alone: bool,
}

impl Plan {
    pub(crate) fn parse(mut args: impl Iterator<Item = String>) -> Option<Self> {
        let (mut rows, mut sizes, mut idle_s) = (Row::ALL.to_vec(), None, None);
        let (mut is_quick, mut is_alone, mut mbit) = (false, false, 20);
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--quick" => is_quick = true,
                "--alone" => is_alone = true,
                "--only" => {
                    rows = list(&args.next()?, |name| Row::ALL.into_iter().find(|row| row.name() == name))?
                }
                "--devices" => {
                    sizes = Some(list(&args.next()?, |it| {
                        it.parse().ok().filter(|it| SIZES.contains(it) || *it == PAIR)
                    })?)
                }
                "--idle" => idle_s = Some(args.next()?.parse().ok().filter(|it| IDLE_S.contains(it))?),
                "--uplink" => mbit = args.next()?.parse().ok().filter(|it| (1..=1000).contains(it))?,
                _ => return None,
            }
        }
        let sizes = sizes.unwrap_or_else(|| if is_quick { vec![12] } else { vec![PAIR, 12, 40] });
        let idle = Duration::from_secs(idle_s.unwrap_or(if is_quick { 15 } else { 300 }));
        let rest = if is_quick { idle } else { REST };
        Some(Self { rows, sizes, rest, idle, uplink: mbit * 125_000, is_quick, is_alone })
    }
}

pub(crate) fn usage() -> String {
    let (least, most, rows) = (SIZES.start(), SIZES.end(), Row::ALL.map(Row::name).join(", "));
    format!(
        "usage: bench-fleet [--quick] [--alone] [--devices N,...] [--idle SECONDS] [--uplink MBIT] [--only NAME,...]
  --quick     12 devices and 15 idle seconds; the rows have no goal
  --alone     without Syncthing and libtorrent
  --devices   the sizes of the fleet, each {PAIR}, or from {least} to {most}; default: 2,12,40
  --idle      how long idle traffic is counted, after a rest of six minutes; default: 300
  --uplink    the Mbit/s of the author, from 1 to 1000; default: 20
  --only      some of: {rows}"
    )
}

fn list<T>(text: &str, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    text.split(',').map(parse).collect()
}
