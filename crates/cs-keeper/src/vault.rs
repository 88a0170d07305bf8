//! Hides the type of the disk on which a vault is.

use cs_store::Disk;
use cs_store::vault::{Vault, VaultError};

/// A vault on a disk of any type.
pub trait AnyVault: Send {
    /// See [`Vault::put_parts`].
    fn put(&mut self, name: &[u8; 32], parts: &[&[u8]]) -> Result<(), VaultError>;
    /// See [`Vault::put_beyond_room`].
    fn put_beyond_room(&mut self, name: &[u8; 32], bytes: &[u8]) -> Result<(), VaultError>;
    /// Returns the names of [`Vault::inventory`], without those that cannot be listed.
    fn names(&self, after: Option<[u8; 32]>) -> Box<dyn Iterator<Item = [u8; 32]> + '_>;
    /// See [`Vault::get`].
    fn get(&self, name: &[u8; 32]) -> Result<Option<Vec<u8>>, VaultError>;
    /// See [`Vault::read`].
    fn read(&self, name: &[u8; 32], offset: u32, length: u32) -> Result<Option<Vec<u8>>, VaultError>;
    /// See [`Vault::remove`].
    fn remove(&mut self, name: &[u8; 32]) -> Result<bool, VaultError>;
    /// See [`Vault::room`].
    fn room(&self) -> u64;
    /// See [`Vault::used`].
    fn used(&self) -> u64;
}

impl<D: Disk> AnyVault for Vault<D> {
    fn put(&mut self, name: &[u8; 32], parts: &[&[u8]]) -> Result<(), VaultError> {
        Self::put_parts(self, name, parts)
    }

    fn put_beyond_room(&mut self, name: &[u8; 32], bytes: &[u8]) -> Result<(), VaultError> {
        Self::put_beyond_room(self, name, bytes)
    }

    fn names(&self, after: Option<[u8; 32]>) -> Box<dyn Iterator<Item = [u8; 32]> + '_> {
        Box::new(self.inventory(after).flatten().map(|(name, _)| name))
    }

    fn get(&self, name: &[u8; 32]) -> Result<Option<Vec<u8>>, VaultError> {
        Self::get(self, name)
    }

    fn read(&self, name: &[u8; 32], offset: u32, length: u32) -> Result<Option<Vec<u8>>, VaultError> {
        Self::read(self, name, offset, length)
    }

    fn remove(&mut self, name: &[u8; 32]) -> Result<bool, VaultError> {
        Self::remove(self, name)
    }

    fn room(&self) -> u64 {
        Self::room(self)
    }

    fn used(&self) -> u64 {
        Self::used(self)
    }
}
