//! Runs libtorrent, with the author as a super-seed (BEP 16). `swarm.py` is one device.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use cs_tests::bench::{Failure, Process};
use cs_tests::real::{PYTHON, libtorrent_version};

use crate::network::{Device, Devices, Network};
use crate::program::{Fleet, Program};
use crate::rows::Row;
use crate::spread::LARGE_FILE;

/// The installed libtorrent.
pub(crate) struct Libtorrent {
    name: String,
}

impl Libtorrent {
    pub(crate) fn find() -> Option<Self> {
        libtorrent_version().map(|version| Self { name: format!("libtorrent {version}") })
    }
}

impl Program for Libtorrent {
    fn name(&self) -> &str {
        &self.name
    }

    fn rows(&self) -> &[Row] {
        &[Row::Copies, Row::Time]
    }

    fn fleet<'a>(
        &'a self,
        network: &'a Network,
        devices: &'a Devices<'a>,
    ) -> Result<Box<dyn Fleet + 'a>, Failure> {
        devices.forward_ports();
        Ok(Box::new(Swarm { devices, torrent: network.dir().join("torrent"), running: BTreeMap::new() }))
    }
}

struct Swarm<'a> {
    devices: &'a Devices<'a>,
    /// The author writes the torrent here, and all others read it.
    torrent: PathBuf,
    running: BTreeMap<usize, Process>,
}

impl Fleet for Swarm<'_> {
    fn start(&mut self, device: &Device<'_>) -> Result<(), Failure> {
        let author = self.devices.author().number;
        // One device of each pair dials. The author never does, since it has the torrent first.
        let is_dialled = |other: &&Device<'_>| {
            device.number != author && (other.number == author || other.number < device.number)
        };
        let dialled = self.devices.all.iter().filter(is_dialled);
        let mut command = Command::new("ip");
        command.args(["netns", "exec", device.netns.name(), PYTHON, "-c", include_str!("swarm.py")]);
        command.arg(device.folder.join(LARGE_FILE)).arg(&device.state).arg(&self.torrent);
        command.arg(device.address().to_string()).args(dialled.map(|it| device.address_of(it).to_string()));
        self.running.insert(device.number, Process::spawn(&mut command)?);
        device.wait_for("ready")
    }

    fn stop(&mut self, device: &Device<'_>) -> Result<(), Failure> {
        self.running.remove(&device.number);
        Ok(())
    }

    fn pids(&self) -> Vec<u32> {
        self.running.values().map(Process::pid).collect()
    }
}
