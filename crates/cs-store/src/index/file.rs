//! The file of the index, in blocks that each have a checksum (STORE-10).
//!
//! redb verifies its own checksums only when it repairs the file. At other times, damage could make
//! it return wrong data or panic. Here every block but redb's own header is verified when it is
//! read. A bad block is an error that leads to a rebuild. The checksum covers the block and its
//! number.

use crate::disk::DiskFile;
use redb::{BackendError, StorageBackend};
use std::io;

/// Bytes of a block as redb sees it.
const BLOCK: usize = 4096;
/// Bytes of a block on the disk, with its check.
const STORED: usize = BLOCK + 8;

/// A [`DiskFile`] with the interface that redb needs.
#[derive(Debug)]
pub(crate) struct IndexFile<F> {
    file: F,
}

impl<F: DiskFile> IndexFile<F> {
    pub(crate) fn new(file: F) -> Self {
        Self { file }
    }

    /// Reads and verifies the blocks `first..first + count`. Returns them without their checks.
    fn read_blocks(&self, first: u64, count: usize) -> io::Result<Vec<u8>> {
        let mut stored = vec![0; count * STORED];
        self.file.read_at(first * STORED as u64, &mut stored)?;
        let mut blocks = Vec::with_capacity(count * BLOCK);
        for (number, block) in (first..).zip(stored.as_chunks::<STORED>().0) {
            let (data, check) = block.split_at(BLOCK);
            if !is_sound(number, data, check) {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "a block of the index fails its check",
                ));
            }
            blocks.extend_from_slice(data);
        }
        Ok(blocks)
    }

    fn write_blocks(&self, first: u64, blocks: &[u8]) -> io::Result<()> {
        let mut stored = Vec::with_capacity(blocks.len() / BLOCK * STORED);
        for (number, data) in (first..).zip(blocks.as_chunks::<BLOCK>().0) {
            stored.extend_from_slice(data);
            stored.extend_from_slice(&checksum(number, data));
        }
        self.file.write_at(first * STORED as u64, &stored)
    }
}

impl<F: DiskFile> StorageBackend for IndexFile<F> {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.size()? / STORED as u64 * BLOCK as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let (first, skip, count) = blocks_of(offset, out.len());
        let blocks = self.read_blocks(first, count)?;
        out.copy_from_slice(blocks.get(skip..skip + out.len()).ok_or_else(cut_short)?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        if !len.is_multiple_of(BLOCK as u64) {
            return Err(io::Error::from(io::ErrorKind::InvalidInput).into());
        }
        Ok(self.file.set_size(len / BLOCK as u64 * STORED as u64)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.file.sync()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let (first, skip, count) = blocks_of(offset, data.len());
        if skip == 0 && data.len() == count * BLOCK {
            return Ok(self.write_blocks(first, data)?);
        }
        let mut blocks = self.read_blocks(first, count)?;
        let target = blocks.get_mut(skip..skip + data.len()).ok_or_else(cut_short)?;
        target.copy_from_slice(data);
        Ok(self.write_blocks(first, &blocks)?)
    }
}

fn cut_short() -> io::Error {
    io::ErrorKind::UnexpectedEof.into()
}

/// Returns the first block, the number of bytes to skip in it, and the number of blocks that
/// `length` bytes at `offset` touch.
fn blocks_of(offset: u64, length: usize) -> (u64, usize, usize) {
    let skip = (offset % BLOCK as u64) as usize;
    (offset / BLOCK as u64, skip, (skip + length).div_ceil(BLOCK))
}

/// Returns whether a block is valid. Block 0 is redb's header, which redb overwrites in place. It
/// always passes, since redb must read it even after an interrupted write, and checks it itself. A
/// block of zeros was never written.
fn is_sound(number: u64, data: &[u8], check: &[u8]) -> bool {
    number == 0 || check == checksum(number, data) || (check == [0; 8] && data.iter().all(|byte| *byte == 0))
}

/// Returns the check of a block. It covers the number, so a block written to a wrong place is
/// noticed.
fn checksum(number: u64, data: &[u8]) -> [u8; 8] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(data).update(&number.to_le_bytes());
    *hasher.finalize().as_bytes().first_chunk().expect("a hash has 32 bytes")
}
