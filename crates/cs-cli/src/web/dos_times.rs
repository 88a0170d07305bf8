//! Puts local times into the headers of a zip.
//!
//! Windows reads only the DOS time of an entry, which is local by convention. rawzip writes UTC there. So
//! its output waits in a buffer, in which the times are replaced.

use std::cell::RefCell;
use std::io::{self, Write};
use std::rc::Rc;

use jiff::Timestamp;
use jiff::civil::date;
use jiff::tz::TimeZone;

/// The offset of the time in a local header, and in a header of the central directory (APPNOTE 4.3.7, 4.3.12).
const LOCAL_TIME_AT: usize = 10;
const CENTRAL_TIME_AT: usize = 12;

/// In a central header: the offsets of the lengths of its three variable fields, and the length of the rest.
const LENGTHS_AT: [usize; 3] = [28, 30, 32];
const CENTRAL_LEN: usize = 46;

/// The bytes that rawzip has written, and that are not sent yet.
#[derive(Clone, Default)]
pub(super) struct Buffer(Rc<RefCell<Vec<u8>>>);

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Moves a zip from its buffer to `out`.
pub(super) struct LocalTimes<W> {
    buffer: Buffer,
    out: W,
    zone: TimeZone,
    /// The times of all entries so far.
    times: Vec<[u8; 4]>,
}

impl<W: Write> LocalTimes<W> {
    pub(super) fn new(buffer: Buffer, out: W, zone: TimeZone) -> Self {
        Self { buffer, out, zone, times: Vec::new() }
    }

    /// Sends what is in the buffer. Call this after the content of each entry.
    pub(super) fn send(&mut self) -> io::Result<()> {
        self.out.write_all(&self.buffer.0.take())
    }

    /// Sends the header of an entry, which must be all that is in the buffer.
    pub(super) fn send_header(&mut self, unix_s: i64) -> io::Result<()> {
        let time = dos_time(unix_s, &self.zone);
        self.times.push(time);
        self.buffer.0.borrow_mut()[LOCAL_TIME_AT..][..4].copy_from_slice(&time);
        self.send()
    }

    /// Sends the central directory, which must be all that is in the buffer.
    pub(super) fn finish(mut self) -> io::Result<()> {
        let mut bytes = self.buffer.0.take();
        let mut rest = &mut bytes[..];
        for time in &self.times {
            rest[CENTRAL_TIME_AT..][..4].copy_from_slice(time);
            let lengths = LENGTHS_AT.map(|at| usize::from(u16::from_le_bytes([rest[at], rest[at + 1]])));
            rest = &mut rest[CENTRAL_LEN + lengths.iter().sum::<usize>()..];
        }
        self.out.write_all(&bytes)?;
        self.out.flush()
    }
}

fn dos_time(unix_s: i64, zone: &TimeZone) -> [u8; 4] {
    let local = zone.to_datetime(Timestamp::from_second(unix_s).unwrap_or_default());
    let local = local.clamp(date(1980, 1, 1).at(0, 0, 0, 0), date(2107, 12, 31).at(23, 59, 59, 0));
    let fields = [
        (i32::from(local.year()) - 1980, 25),
        (local.month().into(), 21),
        (local.day().into(), 16),
        (local.hour().into(), 11),
        (local.minute().into(), 5),
        (i32::from(local.second()) / 2, 0),
    ];
    fields.iter().fold(0, |all, (value, shift)| all | (value.cast_unsigned() << shift)).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use jiff::tz::offset;
    use rawzip::ZipArchiveWriter;
    use rawzip::time::UtcDateTime;

    use super::*;

    #[test]
    fn both_headers_of_each_entry_get_the_local_time() {
        // 2026-12-31 23:30 in UTC, which is 2027-01-01 01:30 in the zone.
        let unix_s = 1_798_759_800;
        let local = ((47u32 << 25) | (1 << 21) | (1 << 16) | (1 << 11) | (30 << 5)).to_le_bytes();
        let buffer = Buffer::default();
        let mut bytes = Vec::new();
        let mut out = LocalTimes::new(buffer.clone(), &mut bytes, TimeZone::fixed(offset(2)));
        let mut zip = ZipArchiveWriter::new(buffer);
        for name in ["a/", "a/longer/"] {
            zip.new_dir(name).last_modified(UtcDateTime::from_unix(unix_s)).create().unwrap();
            out.send_header(unix_s).unwrap();
        }
        zip.finish().unwrap();
        out.finish().unwrap();
        for (signature, at) in [(b"PK\x03\x04", 10), (b"PK\x01\x02", 12)] {
            let headers = bytes.windows(16).filter(|it| it.starts_with(signature));
            assert_eq!(Vec::from_iter(headers.map(|it| &it[at..at + 4])), [local; 2]);
        }
    }
}
