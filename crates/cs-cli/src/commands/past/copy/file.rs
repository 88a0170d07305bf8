//! Writes one file of a copy. It gets its real name only when all of it is on the disk.

use std::fs::{self, File, Metadata};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cs_client::Space;
use cs_folder::{DirVfs, RelPath, Vfs};
use cs_proto::api::{Layout, Obstacle, PastEntry, Problem, ProblemCode};
use data_encoding::BASE64;
use tokio::task::JoinHandle;

use crate::commands::past::content::{Ahead, decoded, obstacle_of};
use crate::system;

/// A copy that was interrupted loses about this many bytes, or this many files.
const CHECKPOINT: u64 = 64 << 20;
const CHECKPOINT_FILES: usize = 4096;

/// How far an entry is.
pub(super) enum Step {
    Done,
    Skipped(Obstacle),
    File(Part),
}

/// A file under its temporary name.
pub(super) struct Part {
    temporary: PathBuf,
    place: PathBuf,
}

impl Step {
    /// Writes the content of a file.
    pub(super) async fn fill(self, source: &Space, entry: &PastEntry) -> Result<Self, Problem> {
        let Self::File(part) = &self else { return Ok(self) };
        Ok(obstacle_of(part.fill(source, entry).await)?.map_or(self, Self::Skipped))
    }

    /// Gives a file its real name. On a disk that ignores case, another file may have taken that.
    pub(super) fn place(self) -> Result<Option<Obstacle>, Problem> {
        match self {
            Self::Done => Ok(None),
            Self::Skipped(why) => Ok(Some(why)),
            Self::File(part) if part.place.symlink_metadata().is_ok() => Ok(Some(Obstacle::Occupied)),
            Self::File(Part { temporary, place }) => {
                fs::rename(temporary, &place).map(|()| None).map_err(|error| unwritable(&place, &error))
            }
        }
    }
}

impl Part {
    pub(super) fn new(work: &Path, entry: &PastEntry, place: PathBuf) -> Self {
        let name = blake3::hash(format!("{} {}", entry.step.path_base64, entry.layout.version).as_bytes());
        Self { temporary: work.join(&name.to_hex()[..32]), place }
    }

    async fn fill(&self, source: &Space, entry: &PastEntry) -> Result<(), Problem> {
        let failed = |error| unwritable(&self.place, &error);
        let (mut file, mut length) = self.open(entry.mode).map_err(failed)?;
        if entry.layout.chunks.is_empty() {
            file.write_all(&decoded(&entry.base64)?).map_err(failed)?;
        } else {
            let rest = rest(source, &entry.layout, length).await?;
            let mut content = source.content_ahead(&rest, Ahead::of(source).of_one_file).await?;
            let (mut ends_in_hole, mut marking) = (false, None);
            while let Some(bytes) = content.next_chunk().await? {
                write_sparsely(&mut file, length, &bytes).map_err(failed)?;
                (length, ends_in_hole) = (length + bytes.len() as u64, bytes.ends_with(&[0]));
                if length % CHECKPOINT < bytes.len() as u64 {
                    ended(marking.take()).await.map_err(failed)?;
                    marking = Some(self.mark_when_safe(file.try_clone().map_err(failed)?, length));
                }
            }
            ended(marking).await.map_err(failed)?;
            if ends_in_hole {
                file.set_len(length).map_err(failed)?;
            }
        }
        file.set_modified(modified(entry)).map_err(failed)
    }

    /// Returns the file that has the length up to which the content is safely written.
    fn mark(&self) -> PathBuf {
        self.temporary.with_extension("length")
    }

    /// Waits for the disk on another thread, so that the download goes on.
    fn mark_when_safe(&self, file: File, length: u64) -> JoinHandle<io::Result<()>> {
        let mark = self.mark();
        tokio::task::spawn_blocking(move || {
            file.sync_all().and_then(|()| fs::write(mark, length.to_string()))
        })
    }

    /// Returns the file, and the length from which it continues.
    fn open(&self, mode: u32) -> io::Result<(File, u64)> {
        match system::create_file(&self.temporary, mode) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.map(|file| (file, 0)),
        }
        let safe = fs::read_to_string(self.mark()).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
        let file = File::options().write(true).open(&self.temporary)?;
        file.set_len(safe).map(|()| (file, safe))
    }
}

/// Entries that wait for their real names. One sync of the disk serves all of them.
#[derive(Default)]
pub(super) struct Filled {
    entries: Vec<(Step, PastEntry)>,
    bytes: u64,
}

impl Filled {
    /// Adds an entry. Returns whether it is time for [`Self::take_durable`].
    pub(super) fn add(&mut self, step: Step, entry: PastEntry) -> bool {
        self.bytes += entry.layout.size + entry.base64.len() as u64;
        self.entries.push((step, entry));
        self.bytes >= CHECKPOINT || self.entries.len() >= CHECKPOINT_FILES
    }

    /// Returns the entries, after their files in the directory `work` are on the disk.
    pub(super) fn take_durable(&mut self, work: &Path) -> Result<Vec<(Step, PastEntry)>, Problem> {
        let entries = std::mem::take(self).entries;
        let name = |(step, _): &(Step, _)| match step {
            Step::File(part) => RelPath::new(part.temporary.file_name()?.as_encoded_bytes()).ok(),
            _ => None,
        };
        let synced = DirVfs::open(work).and_then(|dir| {
            entries.iter().filter_map(name).for_each(|file| dir.must_last(&file));
            dir.sync()
        });
        synced.map(|()| entries).map_err(|error| unwritable(work, &io::Error::other(error)))
    }
}

/// Returns the layout of the chunks from an offset on.
async fn rest(source: &Space, layout: &Layout, offset: u64) -> Result<Layout, Problem> {
    let mut rest = layout.clone();
    if offset > 0 {
        (rest.is_list, rest.chunks) = (false, Vec::new());
        let mut end = 0;
        for chunk in source.chunks(layout).await? {
            end += u64::from(chunk.len);
            let mut encoded = Vec::new();
            chunk.encode(&mut encoded);
            rest.chunks.extend((end > offset).then(|| BASE64.encode(&encoded)));
        }
    }
    Ok(rest)
}

/// Leaves out the zeros at both ends, which so become holes.
fn write_sparsely(file: &mut File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let Some(first) = bytes.iter().position(|byte| *byte != 0) else { return Ok(()) };
    let last = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(first);
    file.seek(SeekFrom::Start(offset + first as u64))?;
    file.write_all(&bytes[first..=last])
}

async fn ended(task: Option<JoinHandle<io::Result<()>>>) -> io::Result<()> {
    let Some(task) = task else { return Ok(()) };
    task.await?
}

fn modified(entry: &PastEntry) -> SystemTime {
    UNIX_EPOCH + Duration::from_nanos(entry.modified_unix_ns.try_into().unwrap_or(0))
}

/// Whether an earlier run has written an entry.
pub(super) fn is_same(there: &Metadata, entry: &PastEntry) -> bool {
    /// FAT has no finer times.
    const STEP: Duration = Duration::from_secs(2);
    let distance = |time: SystemTime| time.duration_since(modified(entry)).unwrap_or_else(|it| it.duration());
    let size = entry.layout.size + decoded(&entry.base64).map_or(0, |bytes| bytes.len() as u64);
    match entry.kind.as_deref() {
        Some("directory") => there.is_dir(),
        Some("link") => there.is_symlink(),
        _ => {
            // A disk with fine times has kept the exact one.
            let is_coarse = |time: SystemTime| {
                time.duration_since(UNIX_EPOCH).is_ok_and(|it| it.subsec_nanos() % 10_000_000 == 0)
            };
            let is_then =
                |time| distance(time) <= if is_coarse(time) { STEP } else { Duration::from_micros(1) };
            there.is_file() && there.len() == size && there.modified().is_ok_and(is_then)
        }
    }
}

pub(super) fn unwritable(place: &Path, error: &io::Error) -> Problem {
    let what = format!("{} cannot be written: {error}. The copy is incomplete.", place.display());
    let hint =
        "Free disk space, and run the command again to continue. Or name a directory that you can write to.";
    Problem::new(ProblemCode::Disk, what, hint)
}
