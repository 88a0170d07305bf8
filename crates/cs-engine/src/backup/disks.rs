//! Reads the directories of keepers that no longer run, for a recovery (NODE-49).
//!
//! Nothing is written to them. They stand in for connected keepers until the node stops.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_folder::ChunkId;
use cs_identity::{OpId, SpaceId};
use cs_keeper::{AnyVault, Segment, info_of, repair_from, stored_info};
use cs_proto::api::{Problem, ProblemCode};
use cs_store::segment::{Piece, SegmentInfo, object_name, parse_name};
use cs_store::vault::VaultError;

use crate::backup::history::{self, Items};
use crate::backup::sources::whole_blocks;
use crate::base::context::Context;
use crate::replica::Replica;

/// The directory of one keeper.
pub(crate) struct KeeperDisk {
    pub(crate) space: SpaceId,
    pub(crate) history: Items,
    /// Whether all pages of the history could be read.
    is_whole: bool,
    dir: PathBuf,
    vault: Box<dyn AnyVault>,
}

impl KeeperDisk {
    /// Opens the directory, and reads its history.
    pub(crate) fn open(cx: &mut Context, dir: &Path) -> Result<Self, Problem> {
        let refused = |why: &str, hint| {
            Problem::new(
                ProblemCode::Folder,
                format!("Nothing can be recovered from {}: {why}.", dir.display()),
                hint,
            )
        };
        let opened =
            cx.read_vault.as_mut().map_or(Err(VaultError::Failed(ErrorKind::Unsupported)), |it| it(dir));
        let vault = opened.map_err(|error| match error {
            VaultError::Failed(ErrorKind::NotFound) => refused(
                "it is not the directory of a keeper",
                "Mount the disk, and name the directory that `cosync attach` or `cosync keep --dir` was given.",
            ),
            VaultError::Failed(kind) => refused(&kind.to_string(), "Check that this user may read it."),
            other => refused(&other.to_string(), "Check the disk."),
        })?;
        let space = history::space_in(&*vault).ok_or_else(|| {
            if history::count_pages(&*vault) > 0 {
                let hint = "Start its keeper with its state directory, which writes the history again. Or use another keeper.";
                return refused("all copies of its history are damaged", hint);
            }
            refused(
                "it has no history",
                "Start its keeper with its state directory, and recover without `--from`. A keeper \
                 adds the history when it first runs this version of cosync.",
            )
        })?;
        let (history, is_whole) = history::read_all(&*vault);
        Ok(Self { space, history, is_whole, dir: dir.to_owned(), vault })
    }
}

/// The directories from which a space is being recovered.
#[derive(Default)]
pub(crate) struct Disks {
    disks: Vec<KeeperDisk>,
    segments: Vec<Segment>,
    /// The start of each chunk's name and the position of its segment, sorted.
    chunks: Vec<([u8; 8], u32)>,
    /// The info that was used last. Neighbouring chunks are mostly in the same segment.
    last: Option<(Segment, SegmentInfo)>,
    /// The chunks that they lack, and when that is reported. An answer at once would lead to the
    /// next request at once, and so on for all missing chunks.
    lacking: Option<(Duration, Vec<ChunkId>)>,
}

impl Disks {
    /// Adds directories, lists their chunks, and returns their history.
    pub(crate) fn add(&mut self, disks: Vec<KeeperDisk>) -> Items {
        let mut history = Items::default();
        for mut disk in disks {
            history.add(std::mem::take(&mut disk.history));
            self.disks.retain(|known| known.dir != disk.dir);
            self.disks.push(disk);
        }
        let names = self.disks.iter().flat_map(|disk| disk.vault.names(None));
        let objects = names.filter(|name| parse_name(name).is_some());
        let segments: BTreeSet<Segment> = objects.map(|object| name_in(&object, Some(0))).collect();
        let mut chunks = Vec::new();
        for (at, segment) in segments.iter().enumerate() {
            let listed = self.read_info(segment).map(|info| info.chunks).unwrap_or_default();
            chunks.extend(listed.iter().map(|chunk| (start_of(&chunk.name), at as u32)));
        }
        chunks.sort_unstable();
        (self.segments, self.chunks) = (segments.into_iter().collect(), chunks);
        history
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.disks.is_empty()
    }

    /// Whether one directory has the whole history, as its keeper knew it.
    pub(crate) fn have_history(&self) -> bool {
        self.disks.iter().any(|disk| disk.is_whole)
    }

    /// Returns a notice if files may be missing because no directory has the whole history.
    pub(crate) fn damage_notice(&self) -> Option<String> {
        let disk = self.disks.first().filter(|_| !self.have_history())?;
        Some(format!(
            "A part of the history in {} is damaged, so files may be missing or outdated. Start another keeper, \
             or add its directory with another `--from`.",
            disk.dir.display()
        ))
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        self.lacking.as_ref().map(|(at, _)| *at)
    }

    pub(super) fn note_lacking(&mut self, now: Duration, chunks: impl Iterator<Item = ChunkId>) {
        self.lacking.get_or_insert((now + Duration::from_millis(1), Vec::new())).1.extend(chunks);
    }

    pub(super) fn take_lacking(&mut self, now: Duration) -> Vec<ChunkId> {
        self.lacking.take_if(|(at, _)| *at <= now).map(|(_, chunks)| chunks).unwrap_or_default()
    }

    /// Reads and decrypts a chunk of a version.
    pub(super) fn read(
        &mut self,
        cx: &Context,
        replica: &Replica,
        version: &OpId,
        chunk: &ChunkId,
    ) -> Option<Vec<u8>> {
        let (_, key) = replica.keys.storage().filter(|_| !self.is_empty())?;
        let epoch = replica.stored_operation(cx, version).map(|operation| operation.epoch);
        for secret in replica.keys.storage_secrets(epoch) {
            let name = secret.name(chunk);
            let first = self.chunks.partition_point(|(start, _)| *start < start_of(&name));
            let places = self.chunks[first..].iter().take_while(|(start, _)| *start == start_of(&name));
            for segment in places.map(|(_, at)| self.segments[*at as usize]).collect::<Vec<_>>() {
                let known = self.last.take().filter(|(last, _)| *last == segment);
                self.last = known.or_else(|| Some((segment, self.read_info(&segment)?)));
                let Some((_, info)) = &self.last else { continue };
                // The second attempt finds the shards with wrong bytes, and leaves them out.
                let data = [false, true].into_iter().find_map(|is_checked| {
                    let pieces = info.pieces(&name)?.into_iter();
                    let parts = pieces.map(|piece| self.read_piece(&segment, info, piece, is_checked));
                    super::packing::open(&secret, &key, chunk, &parts.collect::<Option<Vec<_>>>()?.concat())
                });
                if data.is_some() {
                    return data;
                }
            }
        }
        None
    }

    fn read_info(&self, segment: &Segment) -> Option<SegmentInfo> {
        self.disks.iter().find_map(|disk| info_of(segment, stored_info(&*disk.vault, segment)))
    }

    /// Reads a piece from its shard, or computes it from other shards.
    fn read_piece(
        &self,
        segment: &Segment,
        info: &SegmentInfo,
        piece: Piece,
        is_checked: bool,
    ) -> Option<Vec<u8>> {
        let Piece { offset, length, .. } = if is_checked { whole_blocks(info, &piece) } else { piece };
        let read = |shard: usize| {
            let name = name_in(segment, Some(shard));
            let mut all = self.disks.iter().filter_map(|disk| disk.vault.read(&name, offset, length).ok()?);
            let bytes = all.find(|bytes| !is_checked || info.is_intact(shard, offset, bytes))?;
            Some(bytes.get((piece.offset - offset) as usize..)?.get(..piece.length as usize)?.to_vec())
        };
        if info.coding.is_copies() {
            return (0..info.coding.total()).find_map(read);
        }
        read(piece.shard).or_else(|| {
            let shards: Vec<Option<Vec<u8>>> = (0..info.coding.total()).map(read).collect();
            let others: Vec<usize> = (0..shards.len()).filter(|shard| shards[*shard].is_some()).collect();
            let repair = repair_from(info.coding, &others, piece.shard)?;
            let sources: Vec<&Vec<u8>> =
                repair.sources().iter().filter_map(|it| shards[*it].as_ref()).collect();
            let mut bytes = vec![0; piece.length as usize];
            repair.run(&sources, &mut [&mut bytes]).ok()?;
            Some(bytes)
        })
    }
}

/// Returns the name of a shard or of the info, from the name of any object of the same segment.
fn name_in(object: &[u8; 32], shard: Option<usize>) -> [u8; 32] {
    object_name(&OpId::from_bytes(*object), shard)
}

fn start_of(name: &[u8; 32]) -> [u8; 8] {
    std::array::from_fn(|at| name[at])
}
