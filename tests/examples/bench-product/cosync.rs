//! Runs `cosync share` and `cosync join`, as a user types them.

use cs_tests::bench::Failure;
use cs_tests::real::Setup;

use crate::pair::{Pair, Site, System};

/// The binary of this workspace.
pub(crate) struct Cosync;

impl System for Cosync {
    fn name(&self) -> &str {
        "cosync"
    }

    fn start(&self, sites: &[Site; 2]) -> Result<Pair, Failure> {
        let [from, to] = sites.each_ref().map(|site| site.folder.to_string_lossy());
        let (first, line) = setup(&sites[0]).start(&["--json", "share", &from])?;
        let invited: serde_json::Value = serde_json::from_str(&line).map_err(std::io::Error::from)?;
        let invitation = invited["invitation"].as_str().ok_or_else(|| Failure::new(line.clone()))?;
        let (second, _) = setup(&sites[1]).start(&["--json", "join", invitation, &to])?;
        Ok(Pair { pids: [first.pid(), second.pid()], _running: Box::new((first, second)) })
    }
}

fn setup(site: &Site) -> Setup {
    let Some(namespace) = &site.namespace else { return Setup::new(&site.home) };
    let address = format!("{}:0", site.address);
    Setup::within(namespace, &site.home).with(&["--no-lan", "--no-port-mapping", "--listen", &address])
}
