//! Converts an index of the first format, which had all entries in one table.
//!
//! A rebuild would lose what only the index knows: how long the log was, and the local facts in
//! damaged parts of it. The new index gets its name when it is complete. So after a crash, the next
//! start begins again.

use super::{INDEX_NAME, Index, IndexFault};
use crate::disk::{Disk, DiskFile};
use crate::format::Place;
use crate::keys;
use crate::options::OpenOptions;
use cs_identity::OpId;
use redb::ReadableTable;

/// Opening the store removes a file of this name.
const COPY_NAME: &str = "new-index";

/// Returns the index in the present format.
pub(super) fn upgraded<D: Disk>(index: Index, disk: &D, options: &OpenOptions) -> Result<Index, IndexFault> {
    let Some(old) = index.runs()?.first_format()? else { return Ok(index) };
    let copy = || -> Result<(), IndexFault> {
        let file = disk.open(COPY_NAME)?;
        file.set_size(0)?;
        let mut new = Index::in_file(file, options.cache_bytes)?;
        for row in old.iter()? {
            let (key, value) = row?;
            convert(&mut new, key.value(), value.value()).ok_or(IndexFault::Damaged)?;
            new.commit_staged();
            if new.pending_bytes() >= options.checkpoint_bytes {
                new.checkpoint()?;
            }
        }
        new.checkpoint()?;
        Ok(disk.sync_names()?)
    };
    // If the disk is full, a rebuild may still work, since it removes the old index first.
    copy().map_err(|_| IndexFault::Damaged)?;
    drop((old, index));
    disk.rename(COPY_NAME, INDEX_NAME)?;
    disk.sync_names()?;
    Index::in_file(disk.open(INDEX_NAME)?, options.cache_bytes)
}

/// Adds the entries that replace an old one. These differ:
///
/// ```text
/// d space document path -> -      is gone
/// t space document id   -> tip    is a part of `d` now
/// i, o, s                         ended with a place of three times four bytes
/// ```
fn convert(new: &mut Index, key: &[u8], value: &[u8]) -> Option<()> {
    let number = |bytes: &[u8], at: usize| Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
    match key.first()? {
        b'd' => {}
        b't' => {
            let id = OpId::from_bytes(*key.last_chunk()?);
            new.put(&keys::tip(number(key, 1)?, key.get(5..)?.first_chunk()?, &id), value);
        }
        table @ (b'i' | b'o' | b's') => {
            let (rest, old) = value.split_last_chunk::<12>()?;
            let place = Place { segment: number(old, 0)?, offset: number(old, 4)?, length: number(old, 8)? };
            let value = [rest, &keys::encode_place(place)].concat();
            new.put(key, &value);
            if *table == b'o' {
                let ((_, document), (clock, id)) = keys::order_place(key).zip(keys::order_clock(key))?;
                new.put(&keys::version(number(key, 1)?, &document, clock, &id), &value);
            }
        }
        _ => new.put(key, value),
    }
    Some(())
}
