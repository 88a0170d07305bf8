//! The rows of the index.

use crate::values::wire::{
    put_bytes, put_varint, take_bytes, take_count, take_u8, take_varint, unzigzag, zigzag,
};
use crate::values::{Access, Content, DecodeError, Kind, RelPath, Stat, Version, kept_path};

/// Maximum number of concurrent versions of a path: as many as an operation can name. This also
/// bounds the memory for a damaged row.
const MAX_VERSIONS: usize = 1 << 16;

/// The entry of a path in the index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Entry {
    /// The stat of the path when it had `content`; `None` if it was missing.
    pub(crate) stat: Option<Stat>,
    pub(crate) content: Content,
    /// The versions of `content`. While `pending`, the versions before the edit.
    pub(crate) versions: Vec<Version>,
    /// Whether `content` is a local edit that was not confirmed.
    pub(crate) pending: bool,
    /// Whether the file was read so soon after a change that a second change may not show in
    /// `stat`.
    pub(crate) racy: bool,
    /// The number of the file as a source of chunks.
    pub(crate) source: Option<u64>,
    /// Whether a user changed its read permissions, and that is not confirmed yet.
    pub(crate) is_chosen: bool,
    /// Whether the folder has written this file, and no user.
    pub(crate) is_placed: bool,
    /// If this device has deleted the path: the [`digest`] of the versions that it had.
    pub(crate) ended: Option<u64>,
}

/// Returns a number that stands for some versions, in any order.
pub(crate) fn digest(versions: &[Version]) -> u64 {
    let short = |version: &Version| u64::from_le_bytes(version.as_bytes().as_chunks().0[0]);
    versions.iter().map(short).fold(0, u64::wrapping_add) >> 1
}

impl Entry {
    /// Returns the entry of a path that these versions have deleted.
    pub(crate) fn tombstone(versions: Vec<Version>) -> Self {
        Self {
            stat: None,
            content: Content::Deleted,
            versions,
            pending: false,
            racy: false,
            source: None,
            is_chosen: false,
            is_placed: false,
            ended: None,
        }
    }

    pub(crate) fn is_present(&self) -> bool {
        self.content != Content::Deleted
    }

    /// Returns whether this directory exists only as the parent of its entries. Either no operation
    /// created it, or it was deleted.
    pub(crate) fn is_only_parent(&self) -> bool {
        self.content == Content::Dir && !self.pending && self.versions.is_empty()
    }

    /// Returns whether the file system still reports the same properties.
    pub(crate) fn still_has(&self, stat: &Stat) -> bool {
        match (&self.content, stat.kind) {
            (Content::Dir, Kind::Dir) => !self.is_chosen_by(stat),
            _ => self.stat == Some(*stat),
        }
    }

    /// Returns whether another directory has taken the place of this one. It may have got the same inode, or
    /// have none. Then only the time of creation shows that, which `stat_to_store` adds.
    pub(crate) fn is_other_dir(&self, stat: &Stat) -> bool {
        let has_other_age = |was: Stat| match was.inode {
            _ if was.ctime_ns == 0 || stat.ctime_ns == 0 => false,
            // FAT stores local times, in steps of 10 ms. So another time zone shifts them by quarters of an hour.
            0 => !(was.ctime_ns.abs_diff(stat.ctime_ns) / 10_000_000).is_multiple_of(15 * 60 * 100),
            _ => was.ctime_ns < stat.ctime_ns,
        };
        let is_other = |was: Stat| was.kind == Kind::Dir && (was.inode != stat.inode || has_other_age(was));
        stat.kind == Kind::Dir && self.stat.is_some_and(is_other)
    }

    /// Returns whether a user chose the access of this file. That is so if the file is new, or if
    /// its access has changed. Access that came from the defaults of a device does not count.
    pub(crate) fn is_chosen_by(&self, stat: &Stat) -> bool {
        let is_other =
            |was: Stat| was.kind != stat.kind || was.mode != 0 && Access::of(&was) != Access::of(stat);
        !self.is_present() || self.stat.is_some_and(is_other)
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(256);
        let flags = [self.pending, self.racy, self.is_chosen, self.is_placed];
        out.push(flags.iter().rfold(0, |bits, flag| bits << 1 | u8::from(*flag)));
        // A deleted path is no source, so both numbers have one place.
        let number = if self.is_present() { self.source } else { self.ended };
        put_varint(&mut out, number.map_or(0, |number| number + 1));
        put_stat(&mut out, self.stat);
        put_versions(&mut out, &self.versions);
        self.content.encode(&mut out);
        out
    }

    pub(crate) fn from_bytes(mut bytes: &[u8]) -> Result<Self, DecodeError> {
        let input = &mut bytes;
        let flags = take_u8(input)?;
        let number = take_varint(input)?.checked_sub(1);
        let stat = take_stat(input)?;
        let versions = take_versions(input)?;
        let content = Content::decode(input)?;
        if flags > 15 || !input.is_empty() {
            return Err(DecodeError::Tag);
        }
        let [pending, racy, is_chosen, is_placed] = [1, 2, 4, 8].map(|bit| flags & bit != 0);
        let (source, ended) = if content == Content::Deleted { (None, number) } else { (number, None) };
        Ok(Self { stat, content, versions, pending, racy, source, is_chosen, is_placed, ended })
    }
}

/// The place of a source of chunks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Place {
    /// A path in the folder.
    Path(RelPath),
    /// In `.cosync/kept/`. Its name is the number of the source.
    Kept,
}

impl Place {
    pub(crate) fn path(&self, source: u64) -> RelPath {
        match self {
            Self::Path(path) => path.clone(),
            Self::Kept => kept_path(source),
        }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Path(path) => path.as_bytes().to_vec(),
            Self::Kept => Vec::new(),
        }
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.is_empty() { Ok(Self::Kept) } else { RelPath::new(bytes).map(Self::Path) }
    }
}

/// An old version in `kept/`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Kept {
    /// Its former path.
    pub(crate) path: RelPath,
    pub(crate) content: Content,
    pub(crate) versions: Vec<Version>,
    /// When it was kept, in Unix milliseconds.
    pub(crate) kept_unix_ms: u64,
    /// The stat of the kept file.
    pub(crate) stat: Stat,
    /// While the file is being moved from `kept/` to a path: that path, and its new versions.
    /// `None` once the file is in place, or back in `kept/`.
    pub(crate) becomes: Option<(RelPath, Vec<Version>)>,
}

impl Kept {
    /// Returns the row of a version in packs. It has no file, which its stat shows in a way that
    /// earlier releases can read.
    pub(crate) fn packed(path: RelPath, content: Content, versions: Vec<Version>, kept_unix_ms: u64) -> Self {
        let stat = Stat {
            kind: Kind::Special,
            size: 0,
            mtime_ns: 0,
            ctime_ns: 0,
            inode: 0,
            foreign: false,
            mode: 0,
        };
        Self { path, content, versions, kept_unix_ms, stat, becomes: None }
    }

    /// Returns a row with chunks for thinned versions (see `kept::thinned`). Its stat marks it too.
    pub(crate) fn remainder(path: RelPath, chunks: Content, kept_unix_ms: u64) -> Self {
        let row = Self::packed(path, chunks, Vec::new(), kept_unix_ms);
        Self { stat: Stat { foreign: true, ..row.stat }, ..row }
    }

    pub(crate) fn is_remainder(&self) -> bool {
        self.is_packed() && self.stat.foreign
    }

    /// Returns [`Self::is_packed`] for an encoded row, without decoding all of it.
    pub(crate) fn is_packed_row(mut bytes: &[u8]) -> Result<bool, DecodeError> {
        let input = &mut bytes;
        take_bytes(input, RelPath::MAX_BYTES)?;
        take_varint(input)?;
        Ok(take_stat(input)?.is_some_and(|stat| stat.kind == Kind::Special))
    }

    pub(crate) fn is_packed(&self) -> bool {
        self.stat.kind == Kind::Special
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(256);
        put_bytes(&mut out, self.path.as_bytes());
        put_varint(&mut out, self.kept_unix_ms);
        put_stat(&mut out, Some(self.stat));
        put_versions(&mut out, &self.versions);
        self.content.encode(&mut out);
        if let Some((path, versions)) = &self.becomes {
            put_bytes(&mut out, path.as_bytes());
            put_versions(&mut out, versions);
        }
        out
    }

    pub(crate) fn from_bytes(mut bytes: &[u8]) -> Result<Self, DecodeError> {
        let input = &mut bytes;
        let path = RelPath::new(take_bytes(input, RelPath::MAX_BYTES)?)?;
        let kept_unix_ms = take_varint(input)?;
        let stat = take_stat(input)?.ok_or(DecodeError::Tag)?;
        let versions = take_versions(input)?;
        let content = Content::decode(input)?;
        let becomes = match input.is_empty() {
            true => None,
            false => Some((RelPath::new(take_bytes(input, RelPath::MAX_BYTES)?)?, take_versions(input)?)),
        };
        if input.is_empty() {
            Ok(Self { path, content, versions, kept_unix_ms, stat, becomes })
        } else {
            Err(DecodeError::Leftover)
        }
    }
}

fn put_stat(out: &mut Vec<u8>, stat: Option<Stat>) {
    let Some(stat) = stat else {
        out.push(0);
        return;
    };
    out.push(match stat.kind {
        Kind::File => 1,
        Kind::Dir => 2,
        Kind::Symlink => 3,
        Kind::Special => 4,
    });
    put_varint(out, stat.size);
    put_varint(out, zigzag(stat.mtime_ns));
    put_varint(out, zigzag(stat.ctime_ns));
    put_varint(out, stat.inode);
    put_varint(out, u64::from(stat.mode) << 1 | u64::from(stat.foreign));
}

fn take_stat(input: &mut &[u8]) -> Result<Option<Stat>, DecodeError> {
    let kind = match take_u8(input)? {
        0 => return Ok(None),
        1 => Kind::File,
        2 => Kind::Dir,
        3 => Kind::Symlink,
        4 => Kind::Special,
        _ => return Err(DecodeError::Tag),
    };
    let size = take_varint(input)?;
    let mtime_ns = unzigzag(take_varint(input)?);
    let ctime_ns = unzigzag(take_varint(input)?);
    let inode = take_varint(input)?;
    let mode = take_varint(input)?;
    let foreign = mode & 1 == 1;
    let mode = u32::try_from(mode >> 1).map_err(|_| DecodeError::Size)?;
    Ok(Some(Stat { kind, size, mtime_ns, ctime_ns, inode, foreign, mode }))
}

pub(crate) fn put_versions(out: &mut Vec<u8>, versions: &[Version]) {
    put_varint(out, versions.len() as u64);
    for version in versions {
        out.extend_from_slice(version.as_bytes());
    }
}

pub(crate) fn take_versions(input: &mut &[u8]) -> Result<Vec<Version>, DecodeError> {
    let count = take_count(input, MAX_VERSIONS, 32)?;
    let mut versions = Vec::with_capacity(count);
    for _ in 0..count {
        let (bytes, rest) = input.split_first_chunk::<32>().ok_or(DecodeError::Truncated)?;
        versions.push(Version::from_bytes(*bytes));
        *input = rest;
    }
    Ok(versions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_inodes_a_directory_is_known_by_its_age_in_any_time_zone() {
        let dir = |created_ms: i64| {
            let ctime_ns = created_ms * 1_000_000;
            Stat { kind: Kind::Dir, size: 0, mtime_ns: 0, ctime_ns, inode: 0, foreign: false, mode: 0 }
        };
        let entry = Entry { stat: Some(dir(5_004)), ..Entry::tombstone(Vec::new()) };
        let are_others = [0, 5_000, 3_605_004, 4_000, 6_000].map(|at| entry.is_other_dir(&dir(at)));
        assert_eq!(are_others, [false, false, false, true, true]);
    }
}
