//! Rewrites the log without the local facts that were replaced or removed, and without the
//! operations that the caller no longer needs (STORE-13).
//!
//! 1. Each segment is copied with only its *live* records: statements, the other operations, and
//!    the present values of local facts. Opening the store removes such copies, so a crash here
//!    changes nothing.
//! 2. The index is removed, since the places of all records change.
//! 3. The copies replace the segments, the oldest first. So the record that removes a fact is
//!    dropped only after all earlier values of that fact. After a crash, the log has the same
//!    facts as before, and may lack some of the operations that were not needed.

use std::collections::BTreeSet;
use std::io;

use cs_identity::{OpId, SpaceId};

use crate::LocalFact;
use crate::catalog::Catalog;
use crate::disk::{Disk, DiskFile};
use crate::fault::StoreError;
use crate::format::{
    Batch, BatchHeader, Kind, RECORD_HEADER, SEGMENT_HEADER, SegmentHeader, first_bytes, records, split_local,
};
use crate::index::INDEX_NAME;
use crate::keys;
use crate::log::{segment_name, segment_numbers};
use crate::operation::Filing;
use crate::salvage::copy_name;
use crate::scan::{Next, SegmentReader};

/// Small batches are joined up to this length, since each has a header.
const BATCH_BYTES: usize = 64 << 10;

/// How many facts are read from the index at once.
const PAGE: usize = 32;

/// The most keys that a copy remembers. A keeper has millions of facts.
const REMEMBERED: usize = 1 << 16;

/// Returns whether an operation of a space is no longer needed.
type IsObsolete<'a> = &'a dyn Fn(&SpaceId, &OpId) -> bool;

/// Reads the live records of the log.
pub(crate) struct Sieve<'a, D> {
    disk: &'a D,
    catalog: &'a Catalog,
    is_obsolete: IsObsolete<'a>,
}

impl<'a, D: Disk> Sieve<'a, D> {
    pub(crate) fn new(disk: &'a D, catalog: &'a Catalog, is_obsolete: IsObsolete<'a>) -> Self {
        Self { disk, catalog, is_obsolete }
    }

    /// Returns the size of the live records in bytes. The facts are read from the index in its own
    /// order, which is much quicker than looking each one up.
    pub(crate) fn measure(self) -> Result<u64, StoreError> {
        let mut bytes = 0;
        for number in segment_numbers(&self.disk.names().map_err(failed)?) {
            let (header, reader) = self.open(number)?;
            sift(&header, &reader, &mut |kind, payload| Ok(self.stays(kind, payload)), |_, batch| {
                bytes += batch.body().len() as u64;
                Ok(())
            })?;
        }
        let mut from = Vec::new();
        loop {
            let page = self.catalog.local_page(&[], &from, PAGE)?;
            let Some((last, _)) = page.last() else { return Ok(bytes) };
            from = [last.as_slice(), &[0]].concat();
            let size = |(key, value): &LocalFact| RECORD_HEADER + size_of::<u16>() + key.len() + value.len();
            bytes += page.iter().map(size).sum::<usize>() as u64;
        }
    }

    /// Writes a durable copy of each segment.
    pub(crate) fn copy(self) -> Result<(), StoreError> {
        let mut passed = BTreeSet::new();
        let mut counts = |kind: Kind, payload: &[u8]| match kind {
            Kind::LocalPut => self.counts(&mut passed, payload),
            _ => Ok(self.stays(kind, payload)),
        };
        for number in segment_numbers(&self.disk.names().map_err(failed)?) {
            let (header, reader) = self.open(number)?;
            let header = SegmentHeader { generation: header.generation.saturating_add(1), ..header };
            let file = self.disk.open(&copy_name(number)).map_err(failed)?;
            file.set_size(0).and_then(|()| file.write_at(0, &header.encode())).map_err(failed)?;
            let mut offset = SEGMENT_HEADER;
            sift(&header, &reader, &mut counts, |batch_number, batch| {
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

    /// Returns whether a record is signed, and still needed.
    fn stays(&self, kind: Kind, payload: &[u8]) -> bool {
        let is_obsolete = |it: Filing| (self.is_obsolete)(&it.space, &it.id);
        kind.is_signed() && !(kind == Kind::Operation && Filing::from_log(payload).is_ok_and(is_obsolete))
    }

    /// Returns whether a record has the present value of its fact, and is not a repetition.
    /// `passed` has short hashes of the last keys that counted. Repetitions of earlier ones stay in
    /// the log, which does no harm.
    fn counts(&self, passed: &mut BTreeSet<[u8; 16]>, payload: &[u8]) -> Result<bool, StoreError> {
        let Some((key, value)) = split_local(payload) else { return Ok(true) };
        let is_present = self.catalog.index.read(&keys::local(key), |known| known == value)? == Some(true);
        if passed.len() >= REMEMBERED {
            passed.clear();
        }
        Ok(is_present && passed.insert(first_bytes(&blake3::hash(key))))
    }
}

/// Passes the records of a segment that `counts` accepts to `take`. They are in new batches. Each
/// gets the number of the last old batch that it replaces.
fn sift<F: DiskFile>(
    segment: &SegmentHeader,
    reader: &SegmentReader<F>,
    counts: &mut impl FnMut(Kind, &[u8]) -> Result<bool, StoreError>,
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
        let is_full = next.as_ref().is_none_or(|(_, body, _)| kept.body().len() + body.len() > BATCH_BYTES);
        if is_full && kept.count() > 0 {
            take(last, &kept).map_err(failed)?;
            kept.clear();
        }
        let Some((number, body, end)) = next else { return Ok(()) };
        for record in records(&body) {
            let record = record.ok_or(corrupt)?;
            let kind = Kind::from_byte(record.kind).ok_or(corrupt)?;
            if counts(kind, record.payload)? {
                kept.push(kind, &[record.payload]).ok_or(corrupt)?;
            }
        }
        (offset, last) = (end, number);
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
