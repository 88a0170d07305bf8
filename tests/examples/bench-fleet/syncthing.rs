//! Runs Syncthing. Each device knows the addresses of all others, and uses no discovery or relay.

use std::collections::BTreeMap;

use cs_tests::bench::{Failure, Process, Syncthing, SyncthingConfig};

use crate::network::{Device, Devices, Network};
use crate::program::{FIRST_FILE, Fleet, Program};
use crate::progress;
use crate::rows::Row;

/// Syncthing's default. It decides what absent devices cost.
const REDIAL_S: u32 = 60;

impl Program for Syncthing {
    fn name(&self) -> &str {
        Self::name(self)
    }

    fn rows(&self) -> &[Row] {
        &[Row::Copies, Row::Time, Row::Office, Row::Idle, Row::Off]
    }

    fn fleet<'a>(&'a self, _: &'a Network, devices: &'a Devices<'a>) -> Result<Box<dyn Fleet + 'a>, Failure> {
        progress::report("making keys");
        devices.forward_ports();
        let ids = devices.all.iter().map(|device| self.generate(&device.state)).collect::<Result<_, _>>()?;
        Ok(Box::new(Instances { syncthing: self, devices, ids, running: BTreeMap::new() }))
    }
}

struct Instances<'a> {
    syncthing: &'a Syncthing,
    devices: &'a Devices<'a>,
    /// In the order of the devices.
    ids: Vec<String>,
    running: BTreeMap<usize, Process>,
}

impl Fleet for Instances<'_> {
    fn start(&mut self, device: &Device<'_>) -> Result<(), Failure> {
        let all = self.ids.iter().zip(&self.devices.all);
        let devices: Vec<_> = all.map(|(id, other)| (id.as_str(), Some(device.address_of(other)))).collect();
        let (folder, listen) = (&device.folder, device.address());
        let config = SyncthingConfig { folder, listen, devices: &devices, redial_s: REDIAL_S };
        let process = self.syncthing.run(Some(device.netns.name()), &device.state, &config)?;
        self.running.insert(device.number, process);
        device.wait_for(FIRST_FILE)
    }

    fn stop(&mut self, device: &Device<'_>) -> Result<(), Failure> {
        self.running.remove(&device.number);
        Ok(())
    }

    fn pids(&self) -> Vec<u32> {
        self.running.values().map(Process::pid).collect()
    }
}
