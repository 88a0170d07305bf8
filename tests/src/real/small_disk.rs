//! A small disk in memory that tests can fill.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::real::fill;

/// A file system of its own. It is removed when this is dropped.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts a disk of this size in MiB at a directory, which is created if it is missing. `None`
    /// without root.
    ///
    /// # Errors
    /// Errors of the file system.
    pub fn new(path: impl Into<PathBuf>, mib: u64) -> io::Result<Option<Self>> {
        let path = path.into();
        std::fs::create_dir_all(&path)?;
        let size = format!("size={mib}m");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(&path).output();
        Ok(mounted.is_ok_and(|output| output.status.success()).then(|| Self(path)))
    }

    /// Mounts a Btrfs of 200 MiB, whose image is next to the directory. `None` without root,
    /// `mkfs.btrfs` or a kernel that has Btrfs.
    ///
    /// # Errors
    /// Errors of the file system.
    pub fn btrfs(path: PathBuf) -> io::Result<Option<Self>> {
        let image = path.with_extension("img");
        std::fs::create_dir_all(&path)?;
        File::create(&image)?.set_len(200 << 20)?;
        let run = |command: &mut Command| command.output().is_ok_and(|output| output.status.success());
        let is_mounted = run(Command::new("mkfs.btrfs").arg(&image))
            && run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(&path));
        Ok(is_mounted.then(|| Self(path)))
    }

    /// Returns its mount point.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Creates a file that leaves only this many bytes free, until it is removed.
    ///
    /// # Errors
    /// Errors of the file system.
    pub fn fill(&self, name: &str, but: u64) -> io::Result<PathBuf> {
        let path = self.0.join(name);
        // Writes until the file system reports that it is full.
        match fill(&path, u64::MAX, 1) {
            Err(full) if full.kind() == io::ErrorKind::StorageFull => {}
            other => return other.map(|()| path),
        }
        let file = File::options().write(true).open(&path)?;
        file.set_len(file.metadata()?.len().saturating_sub(but))?;
        Ok(path)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}
