//! The first upload of a folder to keepers, compared with `restic backup`, and the repair after a
//! keeper is lost.
//!
//! Restic writes through Debian's SFTP server, which it starts itself. So restic spends no
//! processor time on transport encryption, while cosync does.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cs_proto::api::{Access, Reply, Request};
use cs_tests::bench::Failure;
use cs_tests::real::{Node, Setup, until_every};

const SFTP_SERVER: &str = "/usr/lib/openssh/sftp-server";

/// An upload that takes longer counts as failed.
const LIMIT: Duration = Duration::from_secs(900);

/// How often the device is asked whether the keepers have everything.
const ASK_INTERVAL: Duration = Duration::from_millis(200);

/// The measurements of an upload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Upload {
    /// Seconds until everything is stored.
    pub(crate) elapsed: f64,
    /// Seconds of processor time of both sides.
    pub(crate) cpu: f64,
    /// The part of `cpu` that the device has used.
    pub(crate) device_cpu: f64,
    /// The largest part of `cpu` that one keeper has used.
    pub(crate) keeper_cpu: f64,
    /// Bytes on the disks of the other side, for each byte of the folder.
    pub(crate) stored: f64,
    /// Bytes on the loopback interface, for each byte of the folder. Restic uses a pipe.
    pub(crate) sent: Option<f64>,
}

/// A device and its keepers.
pub(crate) struct Group {
    work: PathBuf,
    owner: Node,
    keepers: Vec<Node>,
}

impl Group {
    /// Starts a device with an empty folder, and this many keepers.
    pub(crate) fn start(work: PathBuf, keepers: usize) -> Result<Self, Failure> {
        let owner = Setup::new(work.join("owner")).with(&["--role", "bootstrap"]).up()?;
        fs::create_dir_all(work.join("folder"))?;
        owner.share(&work.join("folder"), Access::Write)?;
        let mut group = Self { work, owner, keepers: Vec::new() };
        (0..keepers).try_for_each(|_| group.add_keeper())?;
        Ok(group)
    }

    fn add_keeper(&mut self) -> Result<(), Failure> {
        let Reply::Invited(invited) =
            self.owner.ask(&Request::InviteKeeper { space: None, expires_s: 600 })?
        else {
            return Err(Failure::new("no invitation for a keeper"));
        };
        let number = self.keepers.len();
        let dir = self.dir("vault", number).to_string_lossy().into_owned();
        let keep = ["--json", "keep", &invited.invitation, "--room", "20GB", "--dir", &dir];
        self.keepers.push(Setup::new(self.dir("keeper", number)).start(&keep)?.0);
        Ok(())
    }

    fn dir(&self, kind: &str, keeper: usize) -> PathBuf {
        self.work.join(format!("{kind}-{keeper}"))
    }

    /// Moves `from` into the folder, and measures until the keepers have confirmed all of its
    /// files.
    pub(crate) fn upload(&self, from: &Path, files: u64) -> Result<Upload, Failure> {
        let bytes = size(from)?.max(1) as f64;
        let each = || [&self.owner].into_iter().chain(&self.keepers).map(|node| cpu([node]));
        let before = each().collect::<Result<Vec<_>, _>>()?;
        let (begun, sent_before) = (Instant::now(), loopback_bytes()?);
        fs::rename(from, self.work.join("folder/content"))?;
        let has_all = || match self.owner.ask(&Request::Safe { space: None, path: None }) {
            Ok(Reply::Safe(safety)) => (safety.files_kept == files).then_some(()),
            _ => None,
        };
        until_every(ASK_INTERVAL, LIMIT, has_all)
            .ok_or_else(|| Failure::new("the keepers do not get everything"))?;
        let elapsed = begun.elapsed().as_secs_f64();
        let used = each().zip(before).map(|(now, before)| Ok(now? - before));
        let used = used.collect::<Result<Vec<f64>, Failure>>()?;
        let (cpu, keeper_cpu) = (used.iter().sum(), used[1..].iter().copied().fold(0.0, f64::max));
        let sent = Some((loopback_bytes()? - sent_before) / bytes);
        let vaults = (0..self.keepers.len()).map(|number| size(&self.dir("vault", number)));
        let stored = vaults.sum::<Result<u64, _>>()? as f64 / bytes;
        Ok(told("cosync", Upload { elapsed, cpu, device_cpu: used[0], keeper_cpu, stored, sent }))
    }

    /// Returns the GB in a keeper's state directory for each TB in its vault, and its peak memory
    /// in MB.
    pub(crate) fn cost_of_keeper(&self) -> Result<(f64, f64), Failure> {
        let share = size(&self.dir("keeper", 0))? as f64 / size(&self.dir("vault", 0))? as f64;
        let usage = self.keepers[0].usage().ok_or_else(|| Failure::new("a keeper has ended"))?;
        Ok((share * 1e3, usage.peak as f64 / 1e6))
    }

    /// Replaces the first keeper by a new one. Returns the seconds until the new keeper stores as
    /// much as the old one did. Also returns the bytes that keepers read for each lost byte.
    pub(crate) fn repair(mut self) -> Result<(f64, f64), Failure> {
        let (lost, new) = (size(&self.dir("vault", 0))?, self.dir("vault", self.keepers.len()));
        self.add_keeper()?;
        let node = self.keepers.remove(0).status()?.node;
        let read = || -> Result<f64, Failure> {
            self.keepers
                .iter()
                .map(|keeper| number_after(&format!("/proc/{}/io", keeper.pid()), "rchar:"))
                .sum()
        };
        let (begun, before) = (Instant::now(), read()?);
        self.owner.ask(&Request::Revoke { space: None, node })?;
        until_every(5 * ASK_INTERVAL, LIMIT, || size(&new).ok().filter(|bytes| *bytes >= lost))
            .ok_or_else(|| Failure::new("the lost shards are not rebuilt"))?;
        Ok((begun.elapsed().as_secs_f64(), (read()? - before) / lost as f64))
    }
}

/// Returns the seconds of processor time that these nodes have used.
pub(crate) fn cpu<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Result<f64, Failure> {
    let each = nodes.into_iter().map(|node| Some(node.usage()?.cpu.as_secs_f64()));
    each.sum::<Option<f64>>().ok_or_else(|| Failure::new("a node has ended"))
}

fn loopback_bytes() -> Result<f64, Failure> {
    number_after("/proc/net/dev", "lo:")
}

fn number_after(file: &str, label: &str) -> Result<f64, Failure> {
    let text = fs::read_to_string(file)?;
    let number = text.split_whitespace().skip_while(|word| *word != label).nth(1);
    number
        .and_then(|number| number.parse().ok())
        .ok_or_else(|| Failure::new(format!("{file} has no `{label}`")))
}

/// Backs the folder up with restic. `None` if restic or the SFTP server is not installed.
pub(crate) fn restic(work: &Path, from: &Path, compresses: bool) -> Result<Option<Upload>, Failure> {
    if !Path::new(SFTP_SERVER).exists() || Command::new("restic").arg("version").output().is_err() {
        eprintln!(
            "restic is not installed: its column stays empty (apt-get install restic openssh-sftp-server)"
        );
        return Ok(None);
    }
    let repository = work.join("repository");
    let run = |arguments: &[&str]| -> Result<(), Failure> {
        let mut command = Command::new("restic");
        command.arg("-r").arg(format!("sftp:server:{}", repository.display()));
        command.args(["-o", &format!("sftp.command={SFTP_SERVER}")]).args(arguments);
        command.env("RESTIC_PASSWORD", "bench").env("RESTIC_CACHE_DIR", work.join("cache"));
        let done = command.stdout(Stdio::null()).output()?;
        if done.status.success() { Ok(()) } else { Err(Failure::new(String::from_utf8_lossy(&done.stderr))) }
    };
    run(&["init"])?;
    let (begun, before) = (Instant::now(), ended_children()?);
    run(&["backup", "--compression", if compresses { "auto" } else { "off" }, &from.to_string_lossy()])?;
    let (elapsed, cpu) = (begun.elapsed().as_secs_f64(), ended_children()? - before);
    let stored = size(&repository)? as f64 / size(from)? as f64;
    Ok(Some(told("restic", Upload { elapsed, cpu, device_cpu: cpu, keeper_cpu: 0.0, stored, sent: None })))
}

fn told(name: &str, upload: Upload) -> Upload {
    let Upload { elapsed, cpu, stored, .. } = upload;
    eprintln!("  {name}: {elapsed:.1} s, {cpu:.1} s of processor time, {stored:.3} bytes stored a byte");
    upload
}

/// Returns the seconds of processor time of all children that have ended, with their children.
pub(crate) fn ended_children() -> Result<f64, Failure> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let fields = stat.rsplit_once(") ").map(|(_, fields)| fields.split(' ').collect::<Vec<_>>());
    let ticks = |at: usize| fields.as_ref()?.get(at)?.parse::<f64>().ok();
    let both = ticks(13).zip(ticks(14)).ok_or_else(|| Failure::new("/proc/self/stat cannot be read"))?;
    // A tick is 10 ms, which is a constant of the kernel's interface.
    Ok((both.0 + both.1) / 100.0)
}

/// Returns the total size of all files below a directory, without `.cosync`.
pub(crate) fn size(dir: &Path) -> Result<u64, std::io::Error> {
    sum_files(dir, fs::Metadata::len)
}

/// Returns the room that the same files take on the disk, as `du` counts it.
pub(crate) fn room(dir: &Path) -> Result<u64, std::io::Error> {
    sum_files(dir, |file| file.blocks() * 512)
}

fn sum_files(dir: &Path, measure: fn(&fs::Metadata) -> u64) -> Result<u64, std::io::Error> {
    let mut dirs: Vec<PathBuf> = vec![dir.to_owned()];
    let mut bytes = 0;
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                if entry.file_name() != ".cosync" {
                    dirs.push(entry.path());
                }
            } else {
                bytes += measure(&entry.metadata()?);
            }
        }
    }
    Ok(bytes)
}
