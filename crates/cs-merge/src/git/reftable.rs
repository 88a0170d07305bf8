//! Reads a stack of reftables, and writes one table that replaces it (git's `technical/reftable`).

use std::collections::BTreeMap;
use std::io::Write;

use data_encoding::HEXLOWER;
use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc, Decompress, FlushDecompress, Status};

use crate::git::store::Store;

/// The most bytes of records in a stack. Compression and shared prefixes let a small file stand for more.
const MAX_BYTES: usize = 64 << 20;

/// The length of a block has three bytes.
const MAX_BLOCK: usize = 1 << 24;

/// After the header, a footer has five positions and a checksum.
const FOOTER: usize = 44;

/// A reader can begin at one of this many records.
const RESTART_EVERY: usize = 16;

/// What the tables of a stack have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The bytes of an object's name: 20 for SHA-1, 32 for SHA-256.
    object_len: usize,
    /// The number of the last update.
    pub(super) newest: u64,
}

/// Reads tables, the oldest first.
pub(super) fn read(tables: &[&[u8]]) -> Option<Store> {
    let mut stack = Stack { store: Store::default(), logs: BTreeMap::new(), room: MAX_BYTES };
    tables.iter().try_for_each(|table| stack.table(table))?;
    for ((name, _), entry) in stack.logs {
        stack.store.logs.entry(name).or_default().push(entry);
    }
    Some(stack.store)
}

struct Stack {
    store: Store,
    /// The entries of reflogs, by ref and number of the update.
    logs: BTreeMap<(Vec<u8>, u64), Vec<u8>>,
    room: usize,
}

impl Stack {
    fn table(&mut self, table: &[u8]) -> Option<()> {
        let (mut at, object_len) = match (table.get(..5)?, table.get(24..28)?) {
            (b"REFT\x01", _) => (24, 20),
            (b"REFT\x02", b"sha1") => (28, 20),
            (b"REFT\x02", b"s256") => (28, 32),
            _ => return None,
        };
        let header = Header { object_len, newest: number(table.get(16..24)?) };
        self.store.header = Some(header);
        let (blocks, footer) = table.split_at(table.len().checked_sub(at + FOOTER)?);
        let (footer, sum) = footer.split_last_chunk()?;
        if checksum(footer) != *sum {
            return None;
        }
        // The length of the first block includes the header of the file.
        let mut start = 0;
        while let Some((&[kind, a, b, c], rest)) = blocks.get(at..)?.split_first_chunk() {
            let len = (number(&[a, b, c]) as usize).checked_sub(at + 4 - start)?;
            let mut used = len;
            if kind == b'g' {
                self.room = self.room.checked_sub(len)?;
                let (mut block, mut zlib) = (Vec::with_capacity(len + 1), Decompress::new(true));
                let status = zlib.decompress_vec(rest, &mut block, FlushDecompress::Finish).ok()?;
                used =
                    (status == Status::StreamEnd && block.len() == len).then_some(zlib.total_in() as usize)?;
                self.block(&block, |stack, key, kind, input| stack.log(header, key, kind, input))?;
            } else if kind == b'r' {
                self.block(rest.get(..len)?, |stack, key, kind, input| {
                    stack.reference(header, key, kind, input)
                })?;
            }
            at += 4 + used + rest.get(used..)?.iter().take_while(|byte| **byte == 0).count();
            start = at;
        }
        Some(())
    }

    /// Calls `value` with the key and the kind of each record.
    fn block(
        &mut self,
        block: &[u8],
        value: impl Fn(&mut Self, &[u8], u64, &mut &[u8]) -> Option<()>,
    ) -> Option<()> {
        let (rest, restarts) = block.split_last_chunk::<2>()?;
        let (mut input, mut key) =
            (rest.get(..rest.len().checked_sub(3 * number(restarts) as usize)?)?, Vec::new());
        while !input.is_empty() {
            let (shared, more) = (usize::try_from(varint(&mut input)?).ok()?, varint(&mut input)?);
            key.get(..shared)?;
            key.truncate(shared);
            key.extend(take(&mut input, more >> 3)?);
            self.room = self.room.checked_sub(key.len())?;
            value(self, &key, more & 7, &mut input)?;
        }
        Some(())
    }

    fn reference(&mut self, header: Header, name: &[u8], kind: u64, input: &mut &[u8]) -> Option<()> {
        varint(input)?;
        let mut object = || Some(HEXLOWER.encode(input.split_off(..header.object_len)?).into_bytes());
        let value = match kind {
            0 => {
                self.store.refs.remove(name);
                return Some(());
            }
            1 => object()?,
            2 => {
                let tag = object()?;
                self.store.peeled.insert(tag.clone(), object()?);
                tag
            }
            3 => [b"ref: ", text(input)?].concat(),
            _ => return None,
        };
        self.store.refs.insert(name.into(), value);
        Some(())
    }

    fn log(&mut self, header: Header, key: &[u8], kind: u64, input: &mut &[u8]) -> Option<()> {
        let (name, update) = key.split_last_chunk::<8>()?;
        let (key, entry) = ((name.strip_suffix(b"\0")?.to_vec(), !number(update)), *input);
        if kind == 0 {
            self.logs.remove(&key);
        } else {
            skip_to_message(header, input).and_then(|()| text(input))?;
            self.logs.insert(key, entry.get(..entry.len() - input.len())?.into());
        }
        Some(())
    }
}

/// Returns the message in the entry of a reflog.
pub(super) fn message(header: Header, mut entry: &[u8]) -> Option<&[u8]> {
    skip_to_message(header, &mut entry).and_then(|()| text(&mut entry))
}

/// Skips the old and the new object, a name, an address, a time and its zone.
fn skip_to_message(header: Header, input: &mut &[u8]) -> Option<()> {
    input.split_off(..2 * header.object_len)?;
    text(input).and_then(|_| text(input)).and_then(|_| varint(input)).and_then(|_| take(input, 2)).map(drop)
}

/// Returns the name and the bytes of a table with one block of refs and one of logs. `None` if one
/// would be too large, or a value does not fit the format.
pub(super) fn write(store: &Store) -> Option<(String, Vec<u8>)> {
    let Header { object_len, newest } = store.header?;
    let newest = store.logs.values().map(|log| log.len() as u64).fold(newest, u64::max).checked_add(1)?;
    let (version, hash) = if object_len == 20 { (1, &b""[..]) } else { (2, &b"s256"[..]) };
    // A block size of 0 means that blocks have no padding.
    let header =
        [&b"REFT"[..], &[version, 0, 0, 0], &1_u64.to_be_bytes(), &newest.to_be_bytes(), hash].concat();
    let object = |hex: &[u8]| HEXLOWER.decode(hex).ok().filter(|it| it.len() == object_len);
    let reference = |(name, value): (&Vec<u8>, &Vec<u8>)| {
        let (kind, bytes) = match (value.strip_prefix(b"ref: "), store.peeled.get(value)) {
            (Some(target), _) => (3, [&encoded(target.len() as u64), target].concat()),
            (None, Some(peeled)) => (2, [object(value)?, object(peeled)?].concat()),
            (None, None) => (1, object(value)?),
        };
        Some(record(name, kind, &[encoded(newest - 1), bytes].concat()))
    };
    let refs: Vec<Vec<u8>> = store.refs.iter().map(reference).collect::<Option<_>>()?;
    let mut table = block(header.clone(), b'r', &refs)?;
    let mut logs = Vec::new();
    for (name, log) in &store.logs {
        let key = |at: usize| [name, &b"\0"[..], &(!(at as u64 + 1)).to_be_bytes()].concat();
        logs.extend(log.iter().enumerate().rev().map(|(at, entry)| record(&key(at), 1, entry)));
    }
    let logs_at = if logs.is_empty() { 0 } else { table.len() as u64 };
    if !logs.is_empty() {
        let block = block(Vec::new(), b'g', &logs)?;
        let (start, records) = block.split_at(4);
        table.extend(start);
        let mut zlib = ZlibEncoder::new(table, Compression::default());
        table = zlib.write_all(records).and_then(|()| zlib.finish()).ok()?;
    }
    let footer = [&header[..], &[0; 24], &logs_at.to_be_bytes(), &[0; 8]].concat();
    table.extend([&footer[..], &checksum(&footer)].concat());
    Some((
        format!(
            "0x{:012x}-0x{newest:012x}-{:08x}.ref",
            1,
            number(&checksum(table.split_last_chunk::<4>()?.0))
        ),
        table,
    ))
}

fn record(key: &[u8], kind: u64, value: &[u8]) -> Vec<u8> {
    [&[0], &encoded((key.len() as u64) << 3 | kind)[..], key, value].concat()
}

/// Appends a block to the bytes that its length includes.
fn block(mut bytes: Vec<u8>, kind: u8, records: &[Vec<u8>]) -> Option<Vec<u8>> {
    let (start, mut restarts) = (bytes.len(), Vec::new());
    let three = |number: usize| (number < MAX_BLOCK).then(|| (number as u32).to_be_bytes()[1..].to_vec());
    bytes.extend([kind, 0, 0, 0]);
    for run in records.chunks(RESTART_EVERY) {
        restarts.extend(three(bytes.len())?);
        bytes.extend(run.concat());
    }
    bytes.extend(&restarts);
    bytes.extend(u16::try_from(restarts.len() / 3).ok()?.to_be_bytes());
    bytes.splice(start + 1..start + 4, three(bytes.len())?);
    Some(bytes)
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let mut crc = Crc::new();
    crc.update(bytes);
    crc.sum().to_be_bytes()
}

fn number(big_endian: &[u8]) -> u64 {
    big_endian.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

fn take<'a>(input: &mut &'a [u8], len: u64) -> Option<&'a [u8]> {
    input.split_off(..usize::try_from(len).ok()?)
}

fn text<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = varint(input)?;
    take(input, len)
}

/// Reads a number as git writes the offset of a delta.
fn varint(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0_u64;
    loop {
        let byte = *input.split_off_first()?;
        number |= u64::from(byte & 0x7f);
        if byte < 0x80 {
            return Some(number);
        }
        number = number.checked_add(1)?.checked_mul(0x80)?;
    }
}

fn encoded(mut number: u64) -> Vec<u8> {
    let mut bytes = vec![number as u8 & 0x7f];
    while number >= 0x80 {
        number = (number >> 7) - 1;
        bytes.insert(0, number as u8 | 0x80);
    }
    bytes
}
