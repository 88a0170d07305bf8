//! Measures how long a new device takes to fetch a file from a slow and a fast device together.

use std::fs;
use std::time::{Duration, Instant};

use cs_proto::api::{Access, Request};
use cs_tests::bench::{Failure, Metric};
use cs_tests::real::{Node, Setup, fill, until_every};

use crate::cases::Bench;

/// The upload limit of the slow device. Alone, it would need two minutes for 256 MiB.
const SLOW: &str = "2MB/s";

pub(crate) fn slow_and_fast(bench: &Bench) -> Result<(), Failure> {
    let (work, from) = (bench.fresh("work")?, bench.fresh("from")?);
    fill(&from.join("large.bin"), bench.pick(1 << 28, 1 << 26), 1)?;
    let setup = Setup::new(work.join("slow")).with(&["--role", "bootstrap"]);
    let slow = setup.up()?;
    let fetch = |inviter: &Node, name: &str| -> Result<(Node, f64), Failure> {
        let folder = inviter.space().and_then(|space| space.folder).map_or(from.clone(), Into::into);
        let (node, to) = (Setup::new(work.join(name)).up()?, work.join(format!("{name}-folder")));
        fs::create_dir_all(&to)?;
        let begun = Instant::now();
        node.join(&inviter.share(&folder, Access::Manage)?.invitation, &to)?;
        until_every(Duration::from_millis(10), Duration::from_secs(600), || {
            to.join("large.bin").metadata().ok()
        })
        .ok_or_else(|| Failure::new("the file does not arrive"))?;
        Ok((node, begun.elapsed().as_secs_f64()))
    };
    let (fast, _) = fetch(&slow, "fast")?;
    if !setup.client(&["limit", "up", SLOW]).output()?.status.success() {
        return Err(Failure::new("the limit was refused"));
    }
    let both = fetch(&slow, "first")?.1;
    slow.ask(&Request::Pause { space: None })?;
    let alone = fetch(&fast, "second")?.1;
    let time = Metric { row: "a slow and a fast source", metric: "time", unit: "s", goal: None };
    time.print(both, Some(("the fast one alone", alone)));
    Ok(())
}
