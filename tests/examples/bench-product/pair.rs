//! Two devices that sync two folders, with any program.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cs_tests::bench::Failure;
use cs_tests::real::{Usage, until_every, usage};

/// An edit that takes longer to arrive counts as lost.
const EDIT_LIMIT: Duration = Duration::from_secs(120);

/// How often the file on the other side is read. This does not load the nodes.
const LOOK_INTERVAL: Duration = Duration::from_millis(2);

/// A program that syncs folders.
pub(crate) trait System {
    /// Returns its name and version.
    fn name(&self) -> &str;

    /// Starts two new devices. The first shares its folder, and the second syncs it.
    fn start(&self, sites: &[Site; 2]) -> Result<Pair, Failure>;
}

/// Where a device runs.
pub(crate) struct Site {
    /// Its network namespace. `None` is that of this program.
    pub(crate) namespace: Option<String>,
    pub(crate) address: Ipv4Addr,
    pub(crate) home: PathBuf,
    pub(crate) folder: PathBuf,
}

impl Site {
    /// Returns two sites on loopback, with empty folders below `work`.
    pub(crate) fn pair_in(work: &Path) -> Result<[Self; 2], Failure> {
        let sites = ["a", "b"].map(|name| Self {
            namespace: None,
            address: Ipv4Addr::LOCALHOST,
            home: work.join(name),
            folder: work.join(format!("{name}-folder")),
        });
        sites.iter().try_for_each(|site| fs::create_dir_all(&site.folder))?;
        Ok(sites)
    }
}

/// Two running devices.
pub(crate) struct Pair {
    pub(crate) pids: [u32; 2],
    /// Ends both when it is dropped.
    pub(crate) _running: Box<dyn std::any::Any>,
}

impl Pair {
    /// Returns the resources that each has used so far.
    pub(crate) fn usages(&self) -> Result<[Usage; 2], Failure> {
        let both = usage(self.pids[0]).zip(usage(self.pids[1]));
        both.map(Into::into).ok_or_else(|| Failure::new("a device has ended"))
    }

    /// Returns the seconds of processor time of both together.
    pub(crate) fn cpu(&self) -> Result<f64, Failure> {
        Ok(self.usages()?.iter().map(|usage| usage.cpu.as_secs_f64()).sum())
    }
}

/// Starts two devices, and returns when they are connected and watch their folders.
pub(crate) fn connect(system: &dyn System, sites: &[Site; 2]) -> Result<Pair, Failure> {
    fs::write(sites[0].folder.join("first"), "first")?;
    let pair = system.start(sites)?;
    arrives(&sites[1].folder.join("first"), b"first")?;
    edit(sites, "second", "second")?;
    Ok(pair)
}

/// Writes a file on the first device. Returns the seconds until the second one has it.
pub(crate) fn edit(sites: &[Site; 2], name: &str, text: &str) -> Result<f64, Failure> {
    save(&sites[0].folder.join(name), &sites[1].folder.join(name), text)
}

/// Writes a file. Returns the seconds until another file has its text.
pub(crate) fn save(here: &Path, there: &Path, text: &str) -> Result<f64, Failure> {
    let begun = Instant::now();
    fs::write(here, text)?;
    arrives(there, text.as_bytes())?;
    Ok(begun.elapsed().as_secs_f64())
}

pub(crate) fn arrives(file: &Path, content: &[u8]) -> Result<(), Failure> {
    let equal = || (fs::read(file).ok()? == content).then_some(());
    until_every(LOOK_INTERVAL, EDIT_LIMIT, equal)
        .ok_or_else(|| Failure::new(format!("{} does not arrive", file.display())))
}
