//! The marker `.cosync/folder`, which identifies the shared folder.
//!
//! An unmounted disk leaves an empty directory, and a restored backup lacks the newest files.
//! Neither is a deletion. The content of the marker shows which folder it is. Its inode and time
//! show whether the directory is still the same, or an older copy.

use crate::disk::chunker::Chunker;
use crate::disk::{ChunkKey, Vfs, VfsFile, make_dir_if_missing};
use crate::index::Index;
use crate::index::record::Entry;
use crate::values::{Content, FolderError, Kind, MARKER, RelPath, Stat, TMP, VfsError, own, to_ns};

/// The key in the index for the stat of the marker.
const SEEN: &str = "marker file";

/// The key in the index for the time that the marker gets next.
const ANNOUNCED: &str = "next time of the marker";

/// Some disks round times to two seconds when they are unmounted.
const ROUNDING_NS: i64 = 2_000_000_000;

/// Number of files that are read to recognise a folder without a marker.
const SAMPLE: usize = 16;

/// Largest file of that sample, in bytes.
const SAMPLE_BYTES: u64 = 1 << 20;

pub(crate) fn read(vfs: &impl Vfs) -> Result<Option<Vec<u8>>, FolderError> {
    let file = match vfs.open(&own(&[MARKER])) {
        Ok(file) => file,
        Err(VfsError::NotFound | VfsError::NotDirectory | VfsError::NotFile) => return Ok(None),
        Err(error) => return Err(FolderError::Disk(error)),
    };
    let mut marker = vec![0; 64];
    let read = file.read_at(0, &mut marker).map_err(FolderError::Disk)?;
    marker.truncate(read);
    Ok(Some(marker).filter(|marker| !marker.is_empty()))
}

/// Creates the marker of a new folder.
pub(crate) fn create(vfs: &impl Vfs, id: &[u8; 16]) -> Result<Vec<u8>, FolderError> {
    let text = data_encoding::HEXLOWER.encode(id);
    write(vfs, format!("{text}\n").into_bytes())
}

pub(crate) fn write(vfs: &impl Vfs, marker: Vec<u8>) -> Result<Vec<u8>, FolderError> {
    make_dir_if_missing(vfs, &own(&[]))?;
    let file = vfs.open_or_create(&own(&[MARKER])).map_err(FolderError::Disk)?;
    file.write_at(0, &marker).map_err(FolderError::Disk)?;
    Ok(marker)
}

/// Hides the private directory from git. A failure costs only a line in `git status`.
pub(crate) fn hide_from_git(vfs: &impl Vfs) {
    let path = own(&[b".gitignore"]);
    if vfs.stat(&path).is_ok_and(|stat| stat.size > 0) {
        return;
    }
    let _ = vfs.open_or_create(&path).and_then(|file| file.write_at(0, b"*\n"));
}

/// Saves the inode and time of the marker.
pub(crate) fn remember(vfs: &impl Vfs, index: &mut Index) -> Result<(), FolderError> {
    let stat = vfs.stat(&own(&[MARKER])).map_err(FolderError::Disk)?;
    Ok(index.put_meta(SEEN, &identity(&stat))?)
}

/// Saves the time of the next [`renew`]. Commit that first, so that a crash never leaves the index
/// behind the marker.
pub(crate) fn announce(index: &mut Index, unix_ms: u64) -> Result<(), FolderError> {
    Ok(index.put_meta(ANNOUNCED, &to_ns(unix_ms).to_be_bytes())?)
}

/// Gives the marker the announced time, and commits its stat. A copy of the directory from before
/// this call is then recognised as older. If writing fails, the marker keeps its time.
pub(crate) fn renew(
    vfs: &impl Vfs,
    index: &mut Index,
    marker: &[u8],
    unix_ms: u64,
) -> Result<(), FolderError> {
    let (path, time) = (own(&[MARKER]), to_ns(unix_ms));
    let Ok(file) = vfs.open_or_create(&path) else { return Ok(()) };
    let _ = file.stat().and_then(|stat| file.set_meta(stat.mode, time));
    vfs.must_last(&path);
    // Some disks let only a write change the time. On the others, it would only let a power cut tear the marker.
    let has_time = file.stat().is_ok_and(|it| it.size > 0 && (it.mtime_ns - time).abs() <= ROUNDING_NS);
    if !has_time {
        let _ = file.write_at(0, marker);
    }
    drop(file);
    vfs.sync().map_err(FolderError::Disk)?;
    remember(vfs, index)?;
    Ok(index.commit()?)
}

/// If the marker is newer than the index knows by more than this, the index is an older copy.
const BEHIND_NS: i64 = 5_000_000_000;

/// Checks whether the index is an older copy: the marker was renewed after the index was saved.
/// Then returns the latest ctime that a file can have which the node placed in the meantime.
pub(crate) fn ran_until(vfs: &impl Vfs, index: &mut Index) -> Result<Option<i64>, FolderError> {
    let seen = index.meta(SEEN)?;
    // The modification time is compared, since `chmod` and `chown` change the ctime.
    let Some([_, _, written]) = seen.as_ref().map(|seen| seen.as_chunks::<8>().0) else { return Ok(None) };
    let stat = vfs.stat(&own(&[MARKER])).map_err(FolderError::Disk)?;
    let announced = index.meta(ANNOUNCED)?.and_then(|time| time.try_into().ok()).unwrap_or(*written);
    let known_ns = i64::from_be_bytes(*written).max(i64::from_be_bytes(announced));
    let is_behind = stat.mtime_ns.saturating_sub(known_ns) > BEHIND_NS;
    Ok(is_behind.then(|| stat.mtime_ns.saturating_add(BEHIND_NS)))
}

/// Returns the last time at which the folder is known to have worked, with any index. It places each file from `tmp/`.
pub(crate) fn worked_until(vfs: &impl Vfs) -> i64 {
    let marked_ns = vfs.stat(&own(&[MARKER])).map_or(0, |stat| stat.mtime_ns);
    vfs.times_of_dir(&own(&[TMP])).map_or(marked_ns, |(placed_ns, _)| placed_ns.max(marked_ns))
}

/// Returns whether the directory is not the one that [`remember`] saw last. Either it is a copy, or
/// its disk was put back to an older state.
///
/// The marker of a copy has another inode and another ctime. Both must differ: `chmod` and `chown`
/// change only the ctime, and mounting some disks again changes only the inode. A copy may also
/// reuse the inode of the removed marker. So an older modification time also counts as a copy.
pub(crate) fn is_replaced(vfs: &impl Vfs, index: &mut Index) -> Result<bool, FolderError> {
    let seen = index.meta(SEEN)?;
    let Some([inode, time, written @ ..]) = seen.as_ref().map(|seen| seen.as_chunks::<8>().0) else {
        remember(vfs, index)?;
        return Ok(false);
    };
    let stat = vfs.stat(&own(&[MARKER])).map_err(FolderError::Disk)?;
    let time = i64::from_be_bytes(*time);
    let is_copy = u64::from_be_bytes(*inode) != stat.inode && time != stat.ctime_ns;
    // Earlier versions did not save when the marker was written.
    let is_older =
        |written: &[u8; 8]| i64::from_be_bytes(*written).saturating_sub(stat.mtime_ns) > ROUNDING_NS;
    Ok(is_copy || written.iter().any(is_older) || time.saturating_sub(stat.ctime_ns) > ROUNDING_NS)
}

/// Lets the inner folder with this `.cosync` count as an older copy of itself. See [`is_replaced`].
pub(crate) fn backdate(vfs: &impl Vfs, private_dir: &RelPath) -> Result<(), VfsError> {
    const DAY_NS: i64 = 24 * 60 * 60 * 1_000_000_000;
    let path = RelPath::under(Some(private_dir), MARKER).map_err(|_| VfsError::NotFound)?;
    let stat = vfs.stat(&path)?;
    vfs.open_or_create(&path)?.set_meta(stat.mode, stat.mtime_ns - DAY_NS)
}

fn identity(stat: &Stat) -> Vec<u8> {
    [stat.inode.to_be_bytes(), stat.ctime_ns.to_be_bytes(), stat.mtime_ns.to_be_bytes()].concat()
}

/// Returns whether a directory without a marker is the folder of this index. At least half of the
/// files in the index must be there with the same size. At least half of a sample must also have
/// the same content. This calls `stat` for each file, and reads at most 16 MiB.
pub(crate) fn is_evident(vfs: &impl Vfs, index: &mut Index, key: &ChunkKey) -> Result<bool, FolderError> {
    let (mut files, mut alike, mut has_bytes) = (0, 0, false);
    // Every `step`th small file is in the sample. The step doubles when the sample is full.
    let (mut sample, mut small, mut step) = (Vec::new(), 0_usize, 1);
    index.walk(&[], |path, entry| {
        let Content::File { size, .. } = entry.content else { return true };
        files += 1;
        if vfs.stat(&path).is_ok_and(|stat| stat.kind == Kind::File && stat.size == size) {
            (alike, has_bytes) = (alike + 1, has_bytes || size > 0);
            if (1..=SAMPLE_BYTES).contains(&size) {
                sample.extend(small.is_multiple_of(step).then_some((path, entry)));
                small += 1;
            }
        }
        if sample.len() > SAMPLE {
            (sample, step) = (sample.drain(..).step_by(2).collect(), 2 * step);
        }
        true
    })?;
    if !has_bytes || alike * 2_u64 < files {
        return Ok(false);
    }
    if sample.is_empty() {
        // No file is small enough to sample, so equal sizes are enough.
        return Ok(true);
    }
    let equal = sample.iter().filter(|(path, entry)| holds(vfs, path, entry, key)).count();
    Ok(equal > 0 && equal * 2 >= sample.len())
}

fn holds(vfs: &impl Vfs, path: &RelPath, entry: &Entry, key: &ChunkKey) -> bool {
    let read = || {
        let file = vfs.open(path).ok()?;
        let mut chunker = Chunker::new(file.stat().ok()?.size);
        chunker.step(key, &file, u64::MAX).ok()?;
        Some(key.list(&chunker.finish().1).0)
    };
    matches!(&entry.content, Content::File { chunks, .. } if read().as_ref() == Some(chunks))
}
