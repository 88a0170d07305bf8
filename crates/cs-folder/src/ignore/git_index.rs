//! Reads the entries in the index of a git repository (gitformat-index(5)).
//!
//! The file may come from a peer. No checksum is verified: git may leave it out, and a peer that may
//! write it can change the files themselves. (gix-index would add over 20 crates for this.)

use crate::values::RelPath;

/// The lengths of an object name: SHA-1 and SHA-256. The index does not say which one it has.
const HASH_LENS: [usize; 2] = [20, 32];

/// The bytes of an entry before its modification time, and before its object name.
const CTIME_LEN: usize = 8;
const STAT_LEN: usize = 40;

/// The bits in the flags of an entry: further flags follow, and the length of the path.
const EXTENDED: u16 = 0x4000;
const PATH_LEN: u16 = 0x0fff;

/// All paths together may be this many times as long as the index. In version 4, each entry can
/// repeat a long path, which would let a small file cost much time.
const GROWTH_MAX: usize = 16;

/// What an index states beside its entries.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct GitIndex<'a> {
    /// A split index keeps entries in a second file, and this is the hash in that file's name. Otherwise it is empty.
    pub shared: &'a [u8],
    /// Whether a tree object has exactly its entries. That holds after a commit or a checkout, and
    /// until something is staged.
    pub is_tree: bool,
}

/// A file that git tracks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GitEntry<'a> {
    pub(crate) path: &'a [u8],
    pub(crate) object: &'a [u8],
    /// The modification time of the file when git last wrote or read it, or 0.
    pub(crate) mtime_ns: i64,
}

/// Gets the path and the object name of an entry.
type Visit<'v> = &'v mut dyn FnMut(&[u8], &[u8]);

/// Calls `visit` with each entry of a git index. Returns `None`, and visits nothing, if the bytes are
/// not an index.
#[doc(hidden)]
pub fn read_git_index<'a>(bytes: &'a [u8], visit: Visit<'_>) -> Option<GitIndex<'a>> {
    read_entries(bytes, &mut |entry| visit(entry.path, entry.object))
}

/// The same with all that is read of an entry.
pub(super) fn read_entries<'a>(bytes: &'a [u8], visit: &mut dyn FnMut(GitEntry<'_>)) -> Option<GitIndex<'a>> {
    let hash_len = HASH_LENS.into_iter().find(|len| read(bytes, *len, &mut |_| {}).is_some())?;
    read(bytes, hash_len, visit)
}

fn read<'a>(bytes: &'a [u8], hash_len: usize, visit: &mut dyn FnMut(GitEntry<'_>)) -> Option<GitIndex<'a>> {
    let rest = &mut bytes.get(..bytes.len().checked_sub(hash_len)?)?.strip_prefix(b"DIRC")?;
    let version = array(rest).map(u32::from_be_bytes).filter(|version| (2..=4).contains(version))?;
    let (mut path, mut room) = (Vec::new(), bytes.len().saturating_mul(GROWTH_MAX));
    for _ in 0..u32::from_be_bytes(array(rest)?) {
        let object = rest.get(STAT_LEN..STAT_LEN + hash_len)?;
        let mtime_ns = time_ns(&mut rest.get(CTIME_LEN..)?)?;
        read_entry(rest, hash_len, version == 4, &mut path)?;
        room = room.checked_sub(path.len())?;
        // An entry without a path replaces one of the shared index.
        if !path.is_empty() {
            visit(GitEntry { path: &path, object, mtime_ns });
        }
    }
    let mut index = GitIndex::default();
    while !rest.is_empty() {
        let (signature, len) = (array(rest)?, u32::from_be_bytes(array(rest)?));
        let data = rest.split_off(..usize::try_from(len).ok()?)?;
        match &signature {
            b"link" => index.shared = data.get(..hash_len)?,
            // The root comes first: an empty name, and the count of its entries, which is -1 if it is out of date.
            b"TREE" => index.is_tree = matches!(data, [0, b'0'..=b'9', ..]),
            _ => {}
        }
    }
    Some(index)
}

/// Reads one entry. `path` has the path of the entry before it, and gets that of this one.
fn read_entry(rest: &mut &[u8], hash_len: usize, is_compressed: bool, path: &mut Vec<u8>) -> Option<()> {
    let before = rest.len();
    rest.split_off(..STAT_LEN + hash_len)?;
    let flags = u16::from_be_bytes(array(rest)?);
    if flags & EXTENDED != 0 {
        array::<2>(rest)?;
    }
    path.truncate(if is_compressed { path.len().checked_sub(varint(rest)?)? } else { 0 });
    path.extend(rest.split_off(..rest.iter().take(RelPath::MAX_BYTES).position(|byte| *byte == 0)?)?);
    rest.split_off(..if is_compressed { 1 } else { 8 - (before - rest.len()) % 8 })?;
    let is_as_stated = path.len().min(PATH_LEN.into()) == usize::from(flags & PATH_LEN);
    (is_as_stated && path.len() <= RelPath::MAX_BYTES).then_some(())
}

/// Reads a number in the "offset encoding" of gitformat-pack(5).
fn varint(rest: &mut &[u8]) -> Option<usize> {
    let mut number = 0_usize;
    loop {
        let [byte] = array(rest)?;
        number = number.checked_mul(128)? | usize::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            return Some(number);
        }
        number = number.checked_add(1)?;
    }
}

fn time_ns(rest: &mut &[u8]) -> Option<i64> {
    let mut number = || array(rest).map(u32::from_be_bytes).map(i64::from);
    Some(number()? * 1_000_000_000 + number()?)
}

fn array<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns an index of version 4. Each entry removes some bytes of the last path, and adds others.
    fn compressed(entries: &[(u8, &[u8])]) -> Vec<u8> {
        let (mut bytes, mut len) =
            ([b"DIRC\0\0\0\x04", &(entries.len() as u32).to_be_bytes()[..]].concat(), 0);
        for (removed, added) in entries {
            len = len - u16::from(*removed) + added.len() as u16;
            bytes.extend([&[1; 60][..], &len.min(PATH_LEN).to_be_bytes(), &[*removed], added, &[0]].concat());
        }
        [bytes, vec![0; 20]].concat()
    }

    #[test]
    fn an_index_that_repeats_a_long_path_is_refused() {
        let long = [(0, &[b'a'; 9000][..])].into_iter().chain([(1, &b"b"[..]); 100]).collect::<Vec<_>>();
        assert_eq!(read_git_index(&compressed(&long[..10]), &mut |_, _| {}), Some(GitIndex::default()));
        assert_eq!(read_git_index(&compressed(&long), &mut |_, _| panic!("a path")), None);
    }

    proptest! {
        #[test]
        fn a_damaged_index_is_read_whole_or_not_at_all(edits: Vec<(u8, u8)>, cut in 0..300_usize) {
            let (mut bytes, mut paths) = (compressed(&[(0, b"dir/a"), (1, b"b.part"), (10, b"c")]), 0);
            for (at, byte) in edits.into_iter().take(3) {
                bytes.get_mut(usize::from(at)).into_iter().for_each(|it| *it = byte);
            }
            bytes.truncate(cut);
            let is_read = read_git_index(&bytes, &mut |_, _| paths += 1).is_some();
            prop_assert!(is_read || paths == 0);
        }
    }
}
