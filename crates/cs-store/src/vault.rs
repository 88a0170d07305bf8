//! Stores named objects within a quota, one file each, on the disk of a keeper (STORE-35,
//! STORE-36).
//!
//! A *keeper* is a machine that stores shards and sealed chunks for others, and cannot read them.
//! The vault has no list in memory, so its use of memory does not grow with the number of objects.
//!
//! ```
//! use cs_store::vault::{Vault, VaultError};
//!
//! # let dir = std::env::temp_dir().join(format!("cs-store-vault-{}", std::process::id()));
//! # let run = || {
//! let mut vault = Vault::open(&dir, 1 << 20)?; // at most 1 MiB
//! vault.put(&[7; 32], b"a shard")?;
//! assert_eq!(vault.get(&[7; 32])?.as_deref(), Some(&b"a shard"[..]));
//! assert!(matches!(vault.put(&[8; 32], &vec![0; 2 << 20]), Err(VaultError::Full { .. })));
//!
//! // The inventory in pages, so that nothing else has to wait for it.
//! let mut last = None;
//! loop {
//!     let page: Vec<_> = vault.inventory(last).take(1000).collect::<Result<_, _>>()?;
//!     let Some((name, _length)) = page.last() else { break };
//!     last = Some(*name);
//! }
//! # Ok::<(), VaultError>(())
//! # };
//! # let outcome = run();
//! # std::fs::remove_dir_all(&dir).ok();
//! # outcome.map_err(Box::<dyn std::error::Error>::from)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

mod shared;

use data_encoding::HEXLOWER;

use crate::disk::{DirDisk, Disk, DiskFile};
use crate::segment::MAX_SEGMENT;
use shared::Share;
pub use shared::SharedRoom;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// Maximum bytes of an object, enough for a whole segment.
pub const MAX_OBJECT: usize = MAX_SEGMENT;
/// The number of directories. With a million objects, each directory has 4,000 files.
const SHELVES: usize = 256;
/// The BLAKE3 derive-key context of an object's check. It ends with the version of the format.
const CHECK: &str = "cosmic-sync 2026 vault object 1";
const CHECK_LENGTH: u64 = 32;
/// The unit in which file systems usually allocate, and in which objects are counted.
const UNIT: u64 = 4096;
/// Objects from this size on leave the system's cache after they are written. They are rarely read,
/// and would push out the files of other programs.
const UNCACHED: u64 = 512 << 10;
/// The name of a file that is being written.
const UNFINISHED: &str = "unfinished";

/// Objects with names of 32 bytes, on a [`Disk`] and within a limit of bytes, the *room*. An object
/// is durable when `put` returns. After a crash, each object is there completely or not at all.
#[derive(Debug)]
pub struct Vault<D: Disk = DirDisk> {
    /// The directories. Each holds one range of names, and the ranges ascend.
    shelves: Vec<D>,
    /// `None` if the vault is only read.
    lock: Option<D::Lock>,
    room: u64,
    share: Share,
}

/// Why a vault refused something. Nothing changed, unless a variant says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum VaultError {
    /// Another process, or another vault in this process, uses the directory.
    #[error("another node is using this directory: stop it, or choose another directory")]
    Locked,
    /// There is not enough room in this vault.
    #[error("{needed} bytes are needed and {free} are free: give the vault more space, or remove something")]
    Full {
        /// The number of bytes that the object needs.
        needed: u64,
        /// The number of bytes that are free.
        free: u64,
    },
    /// The object is longer than [`MAX_OBJECT`].
    #[error("an object has at most {MAX_OBJECT} bytes: cut it into several")]
    TooLong,
    /// The disk is full, although the vault has room. A vault leaves 5 % of it free, at most 1 GB.
    #[error("the disk is full: free some space on it, and try again")]
    DiskFull,
    /// The object was damaged, or the disk cannot read it. Store it again, or remove it.
    #[error("the object {} is damaged: restore it from others", hex(.0))]
    Damaged([u8; 32]),
    /// The range ends after the object.
    #[error("the range ends after the object does")]
    OutOfRange,
    /// The disk failed. It is unknown whether the object was stored or removed, so try again.
    #[error("the disk failed ({0}): try again, and check the disk if it fails again")]
    Failed(io::ErrorKind),
}

impl Vault {
    /// Opens a vault in a directory, which is created if it is missing. It uses at most `room`
    /// bytes. This reads the length of every object, to know how much room is used.
    ///
    /// # Errors
    /// [`VaultError::Locked`] or [`VaultError::Failed`].
    pub fn open(dir: impl AsRef<Path>, room: u64) -> Result<Self, VaultError> {
        let dir = dir.as_ref();
        let top = DirDisk::new(dir)?;
        let shelves = shelves_in(dir).map(DirDisk::new).collect::<io::Result<Vec<_>>>()?;
        top.sync_names()?;
        Self::on_disks(shelves, room)
    }

    /// Opens a vault only for reading. It is not locked, and may be on a disk that cannot be
    /// written. This reads no object, so [`Vault::used`] returns 0. Changes fail.
    ///
    /// # Errors
    /// [`VaultError::Failed`], with `NotFound` if the directory is missing or is not a vault.
    pub fn open_read_only(dir: impl AsRef<Path>) -> Result<Self, VaultError> {
        let shelves: Vec<DirDisk> = shelves_in(dir.as_ref()).map(DirDisk::read_only).collect();
        let exists = |shelf: Option<&DirDisk>| shelf.map_or(Ok(false), |it| it.path().try_exists());
        let has_shelves = exists(shelves.first())? && exists(shelves.last())?;
        let vault = Self { shelves, lock: None, room: 0, share: Share::default() };
        // Some programs do not copy empty directories.
        let is_vault = has_shelves || vault.inventory(None).any(|object| object.is_ok());
        is_vault.then_some(vault).ok_or(VaultError::Failed(io::ErrorKind::NotFound))
    }
}

impl<D: Disk> Vault<D> {
    /// Opens a vault on disks of your own, such as a [`MemDisk`](crate::MemDisk) in a simulation.
    /// A vault must be opened with the same disks in the same order each time.
    ///
    /// # Errors
    /// The same as [`Vault::open`]. [`VaultError::Failed`] for an empty list of disks.
    pub fn on_disks(shelves: Vec<D>, room: u64) -> Result<Self, VaultError> {
        let first = shelves.first().ok_or(VaultError::Failed(io::ErrorKind::InvalidInput))?;
        let lock = first.lock()?.ok_or(VaultError::Locked)?;
        let mut vault = Self { shelves, lock: Some(lock), room, share: Share::default() };
        for shelf in &vault.shelves {
            if shelf.length(UNFINISHED)?.is_some() {
                shelf.remove(UNFINISHED)?;
            }
        }
        let mut used = 0;
        for object in vault.inventory(None) {
            used += charge(object?.1);
        }
        vault.share.set_used(used);
        Ok(vault)
    }

    /// Returns the limit for bytes on the disk.
    #[must_use]
    pub fn room(&self) -> u64 {
        self.room.min(self.share.room())
    }

    /// Makes this vault also keep to a limit for several vaults. What the others use then lowers
    /// its [`room`](Self::room).
    pub fn share_room(&mut self, room: &SharedRoom) {
        self.share = Share::new(room.clone(), self.used());
    }

    /// Changes the limit. If more is used already, nothing is removed, and nothing new is accepted.
    pub fn set_room(&mut self, room: u64) {
        self.room = room;
    }

    /// Returns the number of bytes used on the disk. Each object is rounded up to whole blocks of 4
    /// KiB.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.share.used()
    }

    /// Stores an object, and replaces one with the same name. The vault cannot check whether the
    /// bytes belong to the name, so the caller must.
    ///
    /// # Errors
    /// [`VaultError::Full`], [`VaultError::TooLong`], [`VaultError::DiskFull`] or
    /// [`VaultError::Failed`].
    pub fn put(&mut self, name: &[u8; 32], bytes: &[u8]) -> Result<(), VaultError> {
        self.put_parts(name, &[bytes])
    }

    /// Does the same as [`Vault::put`] for an object that is in several buffers.
    ///
    /// # Errors
    /// The same as [`Vault::put`].
    pub fn put_parts(&mut self, name: &[u8; 32], parts: &[&[u8]]) -> Result<(), VaultError> {
        self.put_within(name, parts, true)
    }

    /// Does the same as [`Vault::put`], but also if no room is left. The object counts as used room.
    /// This is for the few objects without which the others are useless.
    ///
    /// # Errors
    /// [`VaultError::TooLong`], [`VaultError::DiskFull`] or [`VaultError::Failed`].
    pub fn put_beyond_room(&mut self, name: &[u8; 32], bytes: &[u8]) -> Result<(), VaultError> {
        self.put_within(name, &[bytes], false)
    }

    fn put_within(&mut self, name: &[u8; 32], parts: &[&[u8]], is_limited: bool) -> Result<(), VaultError> {
        self.check_writable()?;
        let length: usize = parts.iter().map(|part| part.len()).sum();
        if length > MAX_OBJECT {
            return Err(VaultError::TooLong);
        }
        let (shelf, file) = (self.shelf(name), hex(name));
        let before = shelf.length(&file)?.map_or(0, |length| charge(length.saturating_sub(CHECK_LENGTH)));
        let after = charge(length as u64);
        let others = self.used().saturating_sub(before);
        let needs_room = is_limited && after > before;
        if needs_room && others + after > self.room() {
            let free = self.room().saturating_sub(self.used());
            return Err(VaultError::Full { needed: after - before, free });
        }
        if needs_room && shelf.free_and_total().is_some_and(|(free, total)| free < after + reserve(total)) {
            return Err(VaultError::DiskFull);
        }
        if let Err(error) = write(shelf, &[parts, &[&check(name, parts)]].concat()) {
            // If this fails, the next `put` or the next start removes the file.
            let _ = shelf.remove(UNFINISHED);
            return Err(error.into());
        }
        shelf.rename(UNFINISHED, &file)?;
        let durable = shelf.sync_names();
        self.share.set_used(others + after);
        Ok(durable?)
    }

    /// Reads a whole object and checks it. `None` if there is no object with this name.
    ///
    /// # Errors
    /// [`VaultError::Damaged`] or [`VaultError::Failed`].
    pub fn get(&self, name: &[u8; 32]) -> Result<Option<Vec<u8>>, VaultError> {
        let Some((file, length)) = self.open_object(name)? else { return Ok(None) };
        let damaged = VaultError::Damaged(*name);
        let mut bytes = vec![0; length];
        let mut stored_check = [0; CHECK_LENGTH as usize];
        file.read_at(0, &mut bytes).map_err(|_| damaged)?;
        file.read_at(length as u64, &mut stored_check).map_err(|_| damaged)?;
        if check(name, &[&bytes]) == stored_check { Ok(Some(bytes)) } else { Err(damaged) }
    }

    /// Reads a range of an object, such as a block for an audit. `None` if there is no object with
    /// this name.
    ///
    /// The bytes are not checked, since this would need the whole object. Compare them with the
    /// signed hashes of the shard.
    ///
    /// # Errors
    /// [`VaultError::OutOfRange`], [`VaultError::Damaged`] or [`VaultError::Failed`].
    pub fn read(&self, name: &[u8; 32], offset: u32, length: u32) -> Result<Option<Vec<u8>>, VaultError> {
        let Some((file, object_length)) = self.open_object(name)? else { return Ok(None) };
        if u64::from(offset) + u64::from(length) > object_length as u64 {
            return Err(VaultError::OutOfRange);
        }
        let mut bytes = vec![0; length as usize];
        file.read_at(u64::from(offset), &mut bytes).map_err(|_| VaultError::Damaged(*name))?;
        Ok(Some(bytes))
    }

    /// Removes an object. Returns `false` if there was none with this name.
    ///
    /// # Errors
    /// [`VaultError::Failed`].
    pub fn remove(&mut self, name: &[u8; 32]) -> Result<bool, VaultError> {
        self.check_writable()?;
        let (shelf, file) = (self.shelf(name), hex(name));
        let Some(length) = shelf.length(&file)? else { return Ok(false) };
        shelf.remove(&file)?;
        let durable = shelf.sync_names();
        self.share.set_used(self.used().saturating_sub(charge(length.saturating_sub(CHECK_LENGTH))));
        durable?;
        Ok(true)
    }

    /// Returns the names and lengths of all objects after the given name, or of all objects,
    /// ascending by name. Reads one directory at a time, and no object.
    pub fn inventory(
        &self,
        after: Option<[u8; 32]>,
    ) -> impl Iterator<Item = Result<([u8; 32], u64), VaultError>> + '_ {
        let first = after.map_or(0, |name| self.shelf_index(&name));
        (first..self.shelves.len()).flat_map(move |index| {
            let (names, failed) = match self.names(index) {
                Ok(names) => (names, None),
                Err(error) => (Vec::new(), Some(Err(error))),
            };
            let objects = names.into_iter().filter(move |name| after.is_none_or(|after| *name > after));
            failed.into_iter().chain(objects.filter_map(|name| self.entry(name).transpose()))
        })
    }

    fn check_writable(&self) -> Result<(), VaultError> {
        self.lock.as_ref().map(drop).ok_or(VaultError::Failed(io::ErrorKind::ReadOnlyFilesystem))
    }

    fn entry(&self, name: [u8; 32]) -> Result<Option<([u8; 32], u64)>, VaultError> {
        let length = self.shelf(&name).length(&hex(&name))?;
        Ok(length.map(|length| (name, length.saturating_sub(CHECK_LENGTH))))
    }

    /// Returns the objects of one directory, ascending. Other files are ignored, and so are objects
    /// in the wrong directory.
    fn names(&self, index: usize) -> Result<Vec<[u8; 32]>, VaultError> {
        let Some(shelf) = self.shelves.get(index) else { return Ok(Vec::new()) };
        let names = shelf.names()?;
        let names = names.iter().filter_map(|name| unhex(name));
        let mut names: Vec<_> = names.filter(|name| self.shelf_index(name) == index).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Returns the file of an object, and the length of the object in it.
    fn open_object(&self, name: &[u8; 32]) -> Result<Option<(D::File, usize)>, VaultError> {
        let (shelf, file) = (self.shelf(name), hex(name));
        let Some(length) = shelf.length(&file)? else { return Ok(None) };
        let length = length.checked_sub(CHECK_LENGTH).filter(|length| *length <= MAX_OBJECT as u64);
        let length = length.ok_or(VaultError::Damaged(*name))?;
        Ok(Some((shelf.open(&file)?, length as usize)))
    }

    fn shelf(&self, name: &[u8; 32]) -> &D {
        self.shelves.get(self.shelf_index(name)).expect("the index is that of a shelf, and there is one")
    }

    /// Chooses the directory by the first byte, so that names ascend from one directory to the
    /// next.
    fn shelf_index(&self, name: &[u8; 32]) -> usize {
        let [first, ..] = name;
        usize::from(*first) * self.shelves.len() / SHELVES
    }
}

fn shelves_in(dir: &Path) -> impl Iterator<Item = PathBuf> {
    (0..SHELVES).map(|shelf| dir.join(format!("{shelf:02x}")))
}

/// Writes a durable file, which does not have its final name yet.
fn write<D: Disk>(shelf: &D, parts: &[&[u8]]) -> io::Result<()> {
    let file = shelf.open(UNFINISHED)?;
    file.set_size(0)?;
    let mut offset = 0;
    for part in parts {
        file.write_at(offset, part)?;
        offset += part.len() as u64;
    }
    file.sync()?;
    if offset >= UNCACHED {
        file.drop_cache();
    }
    Ok(())
}

/// Returns the check after an object in its file. It covers the name, so a file with the wrong name
/// fails the check.
fn check(name: &[u8; 32], parts: &[&[u8]]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new_derive_key(CHECK);
    hasher.update(name);
    parts.iter().for_each(|part| _ = hasher.update(part));
    *hasher.finalize().as_bytes()
}

/// Returns the bytes that stay free on a disk of this size. A node whose store is on the same disk
/// could otherwise commit nothing, and so would serve nothing.
fn reserve(total: u64) -> u64 {
    (total / 20).min(1_000_000_000)
}

/// Returns the bytes that an object of this length uses on the disk.
fn charge(length: u64) -> u64 {
    length.saturating_add(CHECK_LENGTH).div_ceil(UNIT).saturating_mul(UNIT)
}

fn hex(name: &[u8; 32]) -> String {
    HEXLOWER.encode(name)
}

fn unhex(text: &str) -> Option<[u8; 32]> {
    // Refuses capital letters, so that each object has one file name.
    HEXLOWER.decode(text.as_bytes()).ok()?.try_into().ok()
}

impl From<io::Error> for VaultError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::DiskFull,
            kind => Self::Failed(kind),
        }
    }
}
