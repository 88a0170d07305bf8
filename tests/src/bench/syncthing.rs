//! Syncthing 1 or 2: devices that only know each other, with the settings that make it fast.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{Failure, Process};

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
#[derive(Debug)]
pub struct Syncthing {
    name: String,
    binary: PathBuf,
}

impl Syncthing {
    /// Returns each version that a directory of `PATH` has.
    pub fn find_all() -> Vec<Self> {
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

    /// Returns its name and version.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Makes the key of a device in its state directory, and returns its ID.
    ///
    /// # Errors
    /// The output of Syncthing if it made no key.
    pub fn generate(&self, home: &Path) -> Result<String, Failure> {
        let made =
            Command::new(&self.binary).arg("generate").arg("--home").arg(home).env("HOME", home).output()?;
        let config = fs::read_to_string(home.join("config.xml")).unwrap_or_default();
        let id = config.split_once("<device id=\"").and_then(|(_, rest)| rest.split('"').next());
        id.map(str::to_owned).ok_or_else(|| Failure::new(String::from_utf8_lossy(&made.stderr)))
    }

    /// Starts the device whose key is in `home`, in a network namespace or in that of this program.
    ///
    /// # Errors
    /// Errors of the file system, or of starting the process.
    pub fn run(
        &self,
        namespace: Option<&str>,
        home: &Path,
        config: &SyncthingConfig<'_>,
    ) -> Result<Process, Failure> {
        // The marker by which Syncthing recognises the folder.
        fs::create_dir_all(config.folder.join(".stfolder"))?;
        fs::write(home.join("config.xml"), config.to_xml(self.shortest_delay()))?;
        let mut command = Command::new(if namespace.is_some() { "ip".as_ref() } else { &*self.binary });
        if let Some(namespace) = namespace {
            command.args(["netns", "exec", namespace]).arg(&self.binary);
        }
        command.args(["serve", "--no-browser", "--no-restart", "--no-upgrade", "--home"]).arg(home);
        // Without this variable, the process only watches a second one.
        command.env("STMONITORED", "yes");
        Ok(Process::spawn(command.stderr(Stdio::null()))?)
    }

    /// Returns the delay of the watcher in seconds. Early versions take only whole numbers.
    fn shortest_delay(&self) -> f32 {
        if self.name.starts_with("Syncthing 1.") { 1.0 } else { 0.1 }
    }
}

/// The settings of one device.
#[derive(Debug)]
pub struct SyncthingConfig<'a> {
    /// The folder that it syncs.
    pub folder: &'a Path,
    /// The address on which it accepts TCP connections.
    pub listen: SocketAddr,
    /// The IDs of all devices, with its own. It dials those that have an address.
    pub devices: &'a [(&'a str, Option<SocketAddr>)],
    /// Seconds until it dials an absent device again. Syncthing's default is 60.
    pub redial_s: u32,
}

impl SyncthingConfig<'_> {
    /// Returns a configuration with compression and a short delay of the watcher. It also turns off
    /// the progress of scans, and the checks for names that differ only in case.
    fn to_xml(&self, delay_s: f32) -> String {
        let Self { folder, listen, devices, redial_s } = self;
        let members: String = devices.iter().map(|(id, _)| format!("<device id=\"{id}\"/>")).collect();
        let device = |(id, address): &(&str, Option<SocketAddr>)| {
            let address = address.map_or_else(|| "dynamic".to_owned(), |address| format!("tcp://{address}"));
            format!("<device id=\"{id}\" compression=\"always\"><address>{address}</address></device>")
        };
        format!(
            "<configuration version=\"35\">\
             <folder id=\"bench\" path=\"{folder}\" type=\"sendreceive\" rescanIntervalS=\"3600\" \
             fsWatcherEnabled=\"true\" fsWatcherDelayS=\"{delay_s}\">{members}<caseSensitiveFS>true</caseSensitiveFS>\
             <scanProgressIntervalS>-1</scanProgressIntervalS><maxConcurrentWrites>16</maxConcurrentWrites>\
             </folder>{devices}<gui enabled=\"false\"/>\
             <options><listenAddress>tcp://{listen}</listenAddress>{off}<urAccepted>-1</urAccepted>\
             <autoUpgradeIntervalH>0</autoUpgradeIntervalH><reconnectionIntervalS>{redial_s}</reconnectionIntervalS>\
             </options></configuration>",
            folder = folder.display(),
            devices = devices.iter().map(device).collect::<String>(),
            off = OPTIONS_OFF.map(|option| format!("<{option}>false</{option}>")).concat(),
        )
    }
}
