//! Runs two devices of Syncthing that only know each other.

use std::net::{SocketAddr, TcpListener};

use cs_tests::bench::{Failure, Process, Syncthing, SyncthingConfig};

use crate::pair::{Pair, Site, System};

impl System for Syncthing {
    fn name(&self) -> &str {
        Self::name(self)
    }

    fn start(&self, sites: &[Site; 2]) -> Result<Pair, Failure> {
        let ids = [self.generate(&sites[0].home)?, self.generate(&sites[1].home)?];
        let addresses = [free_address(&sites[0])?, free_address(&sites[1])?];
        // Only the first device dials. If both do at once, they may not connect for minutes.
        let devices = [(&*ids[0], None), (&*ids[1], Some(addresses[1]))];
        let run = |site: &Site, listen| {
            let config = SyncthingConfig { folder: &site.folder, listen, devices: &devices, redial_s: 1 };
            self.run(site.namespace.as_deref(), &site.home, &config)
        };
        let both = [run(&sites[0], addresses[0])?, run(&sites[1], addresses[1])?];
        Ok(Pair { pids: both.each_ref().map(Process::pid), _running: Box::new(both) })
    }
}

fn free_address(site: &Site) -> Result<SocketAddr, Failure> {
    Ok((site.address, TcpListener::bind("127.0.0.1:0")?.local_addr()?.port()).into())
}
