//! Rewrites the log without the local facts that were replaced or removed (STORE-13).
//!
//! 1. Each segment is copied with only its *live* records: signed records, and the present values
//!    of local facts. Opening the store removes such copies, so a crash here changes nothing.
//! 2. The index is removed, since the places of all records change.
//! 3. The copies replace the segments, the oldest first. So the record that removes a fact is
//!    dropped only after all earlier values of that fact. After a crash, the log has the same
//!    content as before.

use std::collections::BTreeSet;
use std::io;

use crate::catalog::Catalog;
use crate::disk::{Disk, DiskFile};
use crate::fault::StoreError;
use crate::format::{
    Batch, BatchHeader, Kind, SEGMENT_HEADER, SegmentHeader, first_bytes, records, split_local,
};
use crate::keys;
use crate::log::{segment_name, segment_numbers};
use crate::recovery::INDEX_NAME;
use crate::salvage::copy_name;
use crate::scan::{Next, SegmentReader};

/// Small batches are joined up to this length, since each has a header.
const BATCH_BYTES: usize = 64 << 10;

/// Reads the live records of the log: all signed records, and the present values of local facts.
pub(crate) struct Sieve<'a, D> {
    disk: &'a D,
    catalog: &'a Catalog,
    /// Short hashes of the keys that were copied. The log may set a fact to the same value several
    /// times.
    passed: BTreeSet<[u8; 16]>,
}

impl<'a, D: Disk> Sieve<'a, D> {
    pub(crate) fn new(disk: &'a D, catalog: &'a Catalog) -> Self {
        Self { disk, catalog, passed: BTreeSet::new() }
    }

    /// Returns the size of the live records in bytes.
    pub(crate) fn measure(mut self) -> Result<u64, StoreError> {
        let mut bytes = 0;
        for number in segment_numbers(&self.disk.names().map_err(failed)?) {
            let (header, reader) = self.open(number)?;
            self.sift(&header, &reader, |_, batch| {
                bytes += batch.body().len() as u64;
                Ok(())
            })?;
        }
        Ok(bytes)
    }

    /// Writes a durable copy of each segment.
    pub(crate) fn copy(mut self) -> Result<(), StoreError> {
        for number in segment_numbers(&self.disk.names().map_err(failed)?) {
            let (header, reader) = self.open(number)?;
            let header = SegmentHeader { generation: header.generation.saturating_add(1), ..header };
            let file = self.disk.open(&copy_name(number)).map_err(failed)?;
            file.set_size(0).and_then(|()| file.write_at(0, &header.encode())).map_err(failed)?;
            let mut offset = SEGMENT_HEADER;
            self.sift(&header, &reader, |batch_number, batch| {
                let head =
                    BatchHeader::new(&header.salt, number, offset, batch_number, batch.count(), batch.body());
                let bytes = [head.encode().as_slice(), batch.body()].concat();
                file.write_at(u64::from(offset), &bytes)?;
                offset += bytes.len() as u32;
                Ok(())
            })?;
            file.sync().map_err(failed)?;
        }
        self.disk.sync_names().map_err(failed)
    }

    fn open(&self, segment: u32) -> Result<(SegmentHeader, SegmentReader<D::File>), StoreError> {
        match SegmentReader::open(self.disk.open(&segment_name(segment)).map_err(failed)?, segment) {
            Ok((Some(header), reader)) => Ok((header, reader)),
            _ => Err(StoreError::Corrupt { segment, offset: 0 }),
        }
    }

    /// Passes the live records of a segment to `take`, in new batches. Each new batch gets the
    /// number of the last old batch that it replaces.
    fn sift(
        &mut self,
        segment: &SegmentHeader,
        reader: &SegmentReader<D::File>,
        mut take: impl FnMut(u64, &Batch) -> io::Result<()>,
    ) -> Result<(), StoreError> {
        let (mut offset, mut last, mut kept) = (SEGMENT_HEADER, 0, Batch::default());
        loop {
            let corrupt = StoreError::Corrupt { segment: segment.number, offset };
            let next = match reader.next(offset, last).map_err(failed)? {
                Next::Batch { header, body, end } => Some((header.number, body, end)),
                Next::End => None,
                Next::Broken { .. } => return Err(corrupt),
            };
            let is_full =
                next.as_ref().is_none_or(|(_, body, _)| kept.body().len() + body.len() > BATCH_BYTES);
            if is_full && kept.count() > 0 {
                take(last, &kept).map_err(failed)?;
                kept.clear();
            }
            let Some((number, body, end)) = next else { return Ok(()) };
            for record in records(&body) {
                let record = record.ok_or(corrupt)?;
                let kind = Kind::from_byte(record.kind).ok_or(corrupt)?;
                if kind.is_signed() || kind == Kind::LocalPut && self.counts(record.payload)? {
                    kept.push(kind, &[record.payload]).ok_or(corrupt)?;
                }
            }
            (offset, last) = (end, number);
        }
    }

    /// Returns whether a record is the first one with the present value of its fact.
    fn counts(&mut self, payload: &[u8]) -> Result<bool, StoreError> {
        let Some((key, value)) = split_local(payload) else { return Ok(true) };
        let is_present = self.catalog.index.read(&keys::local(key), |known| known == value)? == Some(true);
        Ok(is_present && self.passed.insert(first_bytes(&blake3::hash(key))))
    }
}

/// Removes the index, and replaces each segment by its copy.
pub(crate) fn replace<D: Disk>(disk: &D) -> io::Result<()> {
    disk.remove(INDEX_NAME)?;
    disk.sync_names()?;
    for number in segment_numbers(&disk.names()?) {
        disk.rename(&copy_name(number), &segment_name(number))?;
        disk.sync_names()?;
    }
    Ok(())
}

fn failed(error: io::Error) -> StoreError {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StoreError::DiskFull,
        kind => StoreError::Read(kind),
    }
}
