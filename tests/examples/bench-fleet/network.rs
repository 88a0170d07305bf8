//! The places of the devices: an office, a branch behind random ports, and homes.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_tests::bench::Failure;
use cs_tests::internet::{Home, Internet, Kind, Netns};
use cs_tests::real::Traffic;
use tempfile::TempDir;

use crate::plan::PAIR;
use crate::progress;

/// The number of devices behind random ports.
const IN_BRANCH: usize = 2;

/// The TCP port of the first device, for programs that need a fixed one.
const FIRST_PORT: u16 = 22_000;

/// A small file that takes longer to arrive counts as lost.
const SMALL_FILE_LIMIT: Duration = Duration::from_secs(120);

/// The routers and machines of a fleet.
pub(crate) struct Network {
    /// The office, the branch, and then the homes.
    sites: Vec<Home>,
    /// Declared after its sites, so that it is dropped after them.
    pub(crate) internet: Internet,
    dir: TempDir,
}

impl Network {
    /// Builds the network for this many devices. Half of them are in the office.
    pub(crate) fn new(devices: usize) -> Result<Self, Failure> {
        let failed = || Failure::new("cannot build the network; it needs root, iproute2 and nftables");
        let internet = Internet::new().ok_or_else(failed)?;
        let mut all = vec![(Kind::Linux, PAIR)];
        if devices != PAIR {
            all = vec![(Kind::Linux, devices / 2), (Kind::Sym, IN_BRANCH)];
            all.extend(std::iter::repeat_n((Kind::Linux, 1), devices - devices / 2 - IN_BRANCH));
        }
        let sites: Option<_> =
            all.into_iter().map(|(kind, hosts)| internet.home(kind, hosts.try_into().ok()?)).collect();
        Ok(Self { sites: sites.ok_or_else(failed)?, internet, dir: tempfile::tempdir()? })
    }

    /// Returns a directory that is removed with the network.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Gives each machine an empty folder, and returns them as devices.
    pub(crate) fn devices(&self) -> Result<Devices<'_>, Failure> {
        let mut all = Vec::new();
        for site in &self.sites {
            for host in site.hosts() {
                let number = all.len();
                let [state, folder] = ["state", "folder"].map(|it| self.dir().join(format!("{number}-{it}")));
                fs::create_dir(&state)?;
                fs::create_dir(&folder)?;
                all.push(Device { number, site, netns: host.netns(), ip: host.v4()[0], state, folder });
            }
        }
        Ok(Devices { all, in_office: self.sites[0].hosts().len() })
    }
}

/// The devices of a fleet, and their parts in the measurements.
pub(crate) struct Devices<'a> {
    /// In the order in which they start: the office, the branch, and then the homes.
    pub(crate) all: Vec<Device<'a>>,
    in_office: usize,
}

impl<'a> Devices<'a> {
    /// Returns the manager: the device in the office that shares the folder and invites all others.
    pub(crate) fn inviter(&self) -> &Device<'a> {
        &self.all[0]
    }

    /// Returns all devices but the manager.
    pub(crate) fn members(&self) -> &[Device<'a>] {
        &self.all[1..]
    }

    /// Returns the first device behind random ports.
    pub(crate) fn laptop(&self) -> &Device<'a> {
        &self.all[self.in_office]
    }

    /// Returns the devices that have a home to themselves.
    pub(crate) fn in_homes(&self) -> &[Device<'a>] {
        &self.all[self.in_office + IN_BRANCH..]
    }

    /// Returns the device in a home that writes the large file.
    pub(crate) fn author(&self) -> &Device<'a> {
        &self.in_homes()[0]
    }

    /// Forwards a port to each device, for programs that have no server to pass routers with.
    pub(crate) fn forward_ports(&self) {
        self.all.iter().for_each(|device| device.site.forward(device.address().port(), device.ip));
    }
}

/// A machine behind a router.
pub(crate) struct Device<'a> {
    pub(crate) number: usize,
    pub(crate) site: &'a Home,
    pub(crate) netns: &'a Netns,
    ip: Ipv4Addr,
    pub(crate) state: PathBuf,
    pub(crate) folder: PathBuf,
}

impl Device<'_> {
    /// Returns its address in the local network, with the port that can be forwarded.
    pub(crate) fn address(&self) -> SocketAddr {
        (self.ip, FIRST_PORT + self.number as u16).into()
    }

    /// Returns the address at which it reaches another device, if ports are forwarded.
    pub(crate) fn address_of(&self, other: &Self) -> SocketAddr {
        let outer = other.site.outer().filter(|outer| Some(*outer) != self.site.outer());
        (outer.unwrap_or(other.ip), other.address().port()).into()
    }

    /// Returns the bytes on its interface so far.
    pub(crate) fn traffic(&self) -> Result<Traffic, Failure> {
        self.netns.traffic("eth0").ok_or_else(|| Failure::new("a device has no interface"))
    }

    /// Waits until a small file is in its folder.
    pub(crate) fn wait_for(&self, name: &str) -> Result<(), Failure> {
        let lacks = || format!("device {} lacks {name}", self.number);
        progress::wait(SMALL_FILE_LIMIT, || (!self.folder.join(name).exists()).then(lacks))
    }
}
