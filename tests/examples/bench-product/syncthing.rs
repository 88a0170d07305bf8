//! Syncthing 1 or 2: two instances that only know each other, with the settings that make it fast.

use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::pair::{Pair, Site, System};
use crate::rows::Failure;

/// Keep all packets on this machine, and give Syncthing the same priority as cosync.
const OPTIONS_OFF: [&str; 7] = [
    "globalAnnounceEnabled",
    "localAnnounceEnabled",
    "relaysEnabled",
    "natEnabled",
    "crashReportingEnabled",
    "startBrowser",
    "setLowPriority",
];

/// An installed Syncthing.
pub(crate) struct Syncthing {
    name: String,
    binary: PathBuf,
}

impl Syncthing {
    /// Returns each version that a directory of `PATH` has.
    pub(crate) fn find_all() -> Vec<Self> {
        let named = |binary: PathBuf| {
            let text =
                String::from_utf8(Command::new(&binary).arg("--version").output().ok()?.stdout).ok()?;
            Some((format!("Syncthing {}", text.split_whitespace().nth(1)?.trim_start_matches('v')), binary))
        };
        let path = std::env::var_os("PATH").unwrap_or_default();
        let found: BTreeMap<_, _> =
            std::env::split_paths(&path).filter_map(|dir| named(dir.join("syncthing"))).collect();
        found.into_iter().map(|(name, binary)| Self { name, binary }).collect()
    }

    /// Returns the delay of the watcher in seconds. Early versions take only whole numbers.
    fn shortest_delay(&self) -> f32 {
        if self.name.starts_with("Syncthing 1.") { 1.0 } else { 0.1 }
    }

    /// Makes the key of a device, and chooses its port.
    fn generate(&self, site: &Site) -> Result<Device, Failure> {
        let made = Command::new(&self.binary)
            .arg("generate")
            .arg("--home")
            .arg(&site.home)
            .env("HOME", &site.home)
            .output()?;
        let config = fs::read_to_string(site.home.join("config.xml")).unwrap_or_default();
        let id = config.split_once("<device id=\"").and_then(|(_, rest)| rest.split('"').next());
        let id = id.ok_or_else(|| Failure::new(String::from_utf8_lossy(&made.stderr)))?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        Ok(Device { id: id.to_owned(), address: (site.address, port).into() })
    }

    fn run(&self, site: &Site) -> Result<Instance, Failure> {
        let mut command = Command::new(if site.namespace.is_some() { "ip".as_ref() } else { &*self.binary });
        if let Some(namespace) = &site.namespace {
            command.args(["netns", "exec", namespace]).arg(&self.binary);
        }
        command.args(["serve", "--no-browser", "--no-restart", "--no-upgrade", "--home"]).arg(&site.home);
        // Without this variable, the process only watches a second one.
        command.env("STMONITORED", "yes");
        Ok(Instance(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?))
    }
}

impl System for Syncthing {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, sites: &[Site; 2]) -> Result<Pair, Failure> {
        let devices = [self.generate(&sites[0])?, self.generate(&sites[1])?];
        for (site, own) in sites.iter().zip(&devices) {
            // The marker by which Syncthing recognises the folder.
            fs::create_dir_all(site.folder.join(".stfolder"))?;
            fs::write(site.home.join("config.xml"), config(site, own, &devices, self.shortest_delay()))?;
        }
        let both = [self.run(&sites[0])?, self.run(&sites[1])?];
        Ok(Pair { pids: both.each_ref().map(|it| it.0.id()), _running: Box::new(both) })
    }
}

struct Device {
    id: String,
    address: SocketAddr,
}

/// Returns a configuration with compression and a short delay of the watcher. It also turns off the
/// progress of scans, and the checks for names that differ only in case.
fn config(site: &Site, own: &Device, devices: &[Device; 2], delay_s: f32) -> String {
    let members = devices.each_ref().map(|device| format!("<device id=\"{}\"/>", device.id)).concat();
    let device = |Device { id, address }: &Device| {
        // Only the first device dials. If both do at once, they may not connect for minutes.
        let address = if *id == devices[1].id { format!("tcp://{address}") } else { "dynamic".to_owned() };
        format!("<device id=\"{id}\" compression=\"always\"><address>{address}</address></device>")
    };
    format!(
        "<configuration version=\"35\">\
         <folder id=\"bench\" path=\"{folder}\" type=\"sendreceive\" rescanIntervalS=\"3600\" \
         fsWatcherEnabled=\"true\" fsWatcherDelayS=\"{delay_s}\">{members}<caseSensitiveFS>true</caseSensitiveFS>\
         <scanProgressIntervalS>-1</scanProgressIntervalS><maxConcurrentWrites>16</maxConcurrentWrites>\
         </folder>{devices}<gui enabled=\"false\"/>\
         <options><listenAddress>tcp://{address}</listenAddress>{off}<urAccepted>-1</urAccepted>\
         <autoUpgradeIntervalH>0</autoUpgradeIntervalH><reconnectionIntervalS>1</reconnectionIntervalS>\
         </options></configuration>",
        folder = site.folder.display(),
        devices = devices.each_ref().map(device).concat(),
        address = own.address,
        off = OPTIONS_OFF.map(|option| format!("<{option}>false</{option}>")).concat(),
    )
}

/// A running instance.
struct Instance(Child);

impl Drop for Instance {
    fn drop(&mut self) {
        // Fails only if it has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
