//! A public hub with many idle devices behind routers. Needs root, to create network namespaces.

use std::time::Duration;

use cs_proto::api::{Reply, Request};
use cs_tests::bench::{Failure, Metric};
use cs_tests::internet::{Internet, Kind};
use cs_tests::real::{Node, Setup, until_every};

use crate::cases::Bench;

/// The number of devices behind each router.
const LEAVES_OF_HOME: u64 = 10;

pub(crate) fn with_leaves(bench: &Bench) -> Result<(), Failure> {
    let Some(internet) = Internet::new() else { return Ok(()) };
    let (work, host) = (bench.fresh("work")?, internet.public("hub", 2));
    let options = ["--role", "hub", "--listen", ":4040"];
    let hub = Setup::within(host.netns().name(), work.join("hub")).with(&options).up()?;
    let contact = format!("{}@{}:4040", hub.status()?.node, host.v4()[0]);
    let homes: Vec<_> = (0..bench.pick(20, 2)).filter_map(|_| internet.home(Kind::Port, 1)).collect();
    let mut leaves = Vec::new();
    for host in homes.iter().flat_map(|home| home.hosts()) {
        for _ in 0..LEAVES_OF_HOME {
            let setup = Setup::within(host.netns().name(), work.join(leaves.len().to_string()));
            leaves.push(setup.with(&["--no-lan", "--no-port-mapping", "--bootstrap", &contact]).up()?);
        }
    }
    let has_hub = |leaf: &Node| match leaf.ask(&Request::Net) {
        Ok(Reply::Net(net)) => net.hubs.iter().any(|hub| hub.connected),
        _ => false,
    };
    let all_attached = || {
        until_every(Duration::from_secs(2), Duration::from_secs(300), || {
            leaves.iter().all(has_hub).then_some(())
        })
        .ok_or_else(|| Failure::new("some devices are not connected to the hub"))
    };
    all_attached()?;
    // In their first five minutes, devices examine their router, join the DHT and look for more hubs.
    std::thread::sleep(Duration::from_secs(bench.pick(330, 5)));
    let idle = Duration::from_secs(bench.pick(120, 5));
    let usage = || hub.usage().ok_or_else(|| Failure::new("the hub has ended"));
    let before = usage()?;
    std::thread::sleep(idle);
    let after = usage()?;
    all_attached()?;
    let row = if leaves.len() == 200 { "a hub with 200 devices" } else { "a hub with a few devices" };
    let cpu = after.threads.saturating_sub(before.threads).as_secs_f64() / idle.as_secs_f64() * 100.0;
    Metric { row, metric: "CPU", unit: "% of a core", goal: Some(1.0) }.print(cpu, None);
    Metric { row, metric: "RSS", unit: "MiB", goal: None }
        .print(after.resident as f64 / f64::from(1 << 20), None);
    Ok(())
}
