//! The scenarios: what happens to a network, and the measurements.

use std::time::Duration;

use cs_gossip::Lane;

use crate::net::{Life, Machine, Net};

const SECOND: Duration = Duration::from_secs(1);
const BYTES: usize = 1024;
/// One-way delays of most scenarios, in milliseconds.
pub const LINKS_MS: (u64, u64) = (10, 100);
/// One-way delays of slow links, in milliseconds.
pub const SLOW_LINKS_MS: (u64, u64) = (50, 300);
const SETTLE: Duration = Duration::from_secs(60);

/// Measurements of the deliveries of some publications.
#[derive(Clone, Copy, Debug, Default)]
pub struct Spread {
    pub redundancy: f64,
    pub last_hop: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// Percentage of the healthy nodes that got a publication.
    pub reached: f64,
    pub bytes_each: f64,
}

/// Returns a network after all nodes have joined and `warm` publications were sent.
pub fn settled<M: Machine>(count: u32, delays: (u64, u64), warm: usize) -> Net<M> {
    let mut net = Net::new(count, delays, 7);
    net.join_all(SETTLE);
    for _ in 0..warm {
        net.publish(Lane::Normal, BYTES);
        net.run(SECOND / 4);
    }
    net.run(3 * SECOND);
    net
}

/// Sends `count` publications, and measures their deliveries.
pub fn spread<M: Machine>(net: &mut Net<M>, count: usize, lane: Lane) -> Spread {
    let (bytes, payloads, first) = (net.bytes, net.payloads, net.fates.len());
    for _ in 0..count {
        net.publish(lane, BYTES);
        net.run(SECOND / 5);
    }
    net.run(10 * SECOND);
    let well = net.well();
    let fates = &net.fates[first..];
    let mut delays: Vec<f64> = Vec::new();
    let (mut last_hops, mut delivered) = (0.0, 0);
    for fate in fates {
        let others = fate.arrivals.values().filter(|(delay, _)| !delay.is_zero());
        delays.extend(others.clone().map(|(delay, _)| delay.as_secs_f64() * 1e3));
        last_hops += others.map(|(_, hops)| f64::from(*hops)).fold(0.0, f64::max);
        delivered += net.reached(fate, Duration::MAX) - 1;
    }
    let payloads = (net.payloads - payloads) as f64;
    Spread {
        redundancy: payloads / delays.len() as f64 - 1.0,
        last_hop: last_hops / fates.len() as f64,
        p50_ms: quantile(&mut delays, 0.5),
        p99_ms: quantile(&mut delays, 0.99),
        reached: delivered as f64 * 100.0 / (fates.len() * (well - 1)) as f64,
        bytes_each: (net.bytes - bytes) as f64 / (fates.len() * well) as f64,
    }
}

/// Returns the bytes a second for each node while nothing is published.
pub fn idle<M: Machine>(net: &mut Net<M>) -> f64 {
    net.run(70 * SECOND);
    let before = net.bytes;
    net.run(60 * SECOND);
    (net.bytes - before) as f64 / 60.0 / net.nodes.len() as f64
}

/// The state of a network after some nodes have died or left.
#[derive(Clone, Copy, Debug)]
pub struct Aftermath {
    /// Percentage of the living nodes that got the first publication, whenever it arrived.
    pub first: f64,
    /// Seconds until all further publications reached 99 % of the nodes within two seconds.
    pub healed_s: f64,
    pub isolated: usize,
}

pub fn deaths<M: Machine>(net: &mut Net<M>, percent: u64) -> Aftermath {
    for node in 0..net.nodes.len() as u32 {
        if net.below(100) < percent {
            net.kill(node);
        }
    }
    aftermath(net)
}

/// Lets some nodes leave in an orderly way, within ten seconds.
pub fn quits<M: Machine>(net: &mut Net<M>, percent: u64) -> Aftermath {
    let count = net.nodes.len() as u32;
    for node in 0..count {
        if net.below(100) < percent {
            net.act(node, |machine, now| machine.leave(now));
            net.nodes[node as usize].life = Life::Dead;
        }
        net.run(10 * SECOND / count);
    }
    aftermath(net)
}

fn aftermath<M: Machine>(net: &mut Net<M>) -> Aftermath {
    let (first, began) = (net.fates.len(), net.now);
    for _ in 0..80 {
        net.publish(Lane::Normal, BYTES);
        net.run(SECOND / 2);
    }
    let well = net.well();
    let share = |reached: usize| reached as f64 * 100.0 / well as f64;
    let fates = &net.fates[first..];
    let late = fates[..76].iter().rposition(|fate| share(net.reached(fate, 2 * SECOND)) < 99.0);
    Aftermath {
        first: share(net.reached(&fates[0], Duration::MAX)),
        healed_s: late.map_or(0.0, |at| (fates[at + 1].published_at - began).as_secs_f64()),
        isolated: net.isolated(),
    }
}

/// Gives every tenth node this fault.
pub fn afflict<M: Machine>(net: &mut Net<M>, life: Life) {
    net.nodes.iter_mut().skip(5).step_by(10).for_each(|node| node.life = life);
}

/// Splits the network for two minutes. Returns the seconds until a publication reaches 99 % of the
/// nodes within a second again, and at most 120.
pub fn partition<M: Machine>(net: &mut Net<M>) -> f64 {
    net.split(net.nodes.len() as u32 / 2);
    net.run(120 * SECOND);
    net.split_at = None;
    let healed_at = net.now;
    while net.now - healed_at < 120 * SECOND {
        let Some(number) = net.publish(Lane::Normal, BYTES) else { continue };
        net.run(SECOND);
        if net.reached(&net.fates[number], SECOND) * 100 >= net.well() * 99 {
            break;
        }
    }
    (net.now - healed_at).as_secs_f64()
}

/// Publishes at three times the rate of the links. Returns the 99th percentile of the delay of
/// urgent publications in an idle network and under load. Also returns the percentage of normal
/// ones that were refused.
pub fn overload<M: Machine>(count: u32) -> (f64, f64, f64) {
    let mut net: Net<M> = settled(count, LINKS_MS, 30);
    net.rate = 100_000;
    let idle = spread(&mut net, 30, Lane::Urgent).p99_ms;
    let (mut urgent, mut tried) = (Vec::new(), 0_u64);
    let refused = net.refused;
    for turn in 0..2000 {
        if turn % 50 == 49 {
            urgent.extend(net.publish(Lane::Urgent, BYTES));
        }
        net.publish(Lane::Normal, BYTES);
        tried += 1;
        // 300 kB a second.
        net.run(Duration::from_micros(3_413));
    }
    net.run(30 * SECOND);
    let arrivals = urgent.iter().flat_map(|number| net.fates[*number].arrivals.values());
    let mut delays: Vec<f64> = arrivals.map(|(delay, _)| delay.as_secs_f64() * 1e3).collect();
    // A missing delivery counts as an infinite delay.
    delays.resize(urgent.len() * count as usize, f64::INFINITY);
    (idle, quantile(&mut delays, 0.99), (net.refused - refused) as f64 * 100.0 / tried as f64)
}

fn quantile(values: &mut [f64], part: f64) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    let at = (values.len() as f64 * part) as usize;
    values.get(at.min(values.len().saturating_sub(1))).copied().unwrap_or(f64::NAN)
}
