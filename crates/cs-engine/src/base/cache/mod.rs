//! The *cache* of a space: a file with state that follows from the log, and would fill the memory.
//!
//! The file holds *blobs*, which never change. The room of a blob is used again when its last
//! handle is dropped. The file is never synced. Instead, the address of a blob has the hash of its
//! bytes, so that a power cut or damage is noticed before anything is decoded.
//!
//! If a write fails, the caller keeps its bytes in memory. If a blob in use cannot be read, the
//! node stops, as it does for the log. The next start then replays the log.

pub(crate) mod by_id;
mod room;

use std::cell::OnceCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use cs_folder::RelPath;
use cs_identity::OpId;
use cs_store::DiskFile;
use minicbor::bytes::{ByteArray, ByteVec};
use minicbor::{Decode, Encode};

use room::Room;

/// Opens the file of a cache, and creates it if it is missing.
pub(super) type Open = Box<dyn Fn() -> io::Result<Box<dyn DiskFile>> + Send>;

/// The ID of an operation or of a node, in a blob.
pub(crate) type SavedId = ByteArray<32>;

pub(crate) fn saved_id(id: &OpId) -> SavedId {
    (*id.as_bytes()).into()
}

pub(crate) fn restored_id(id: SavedId) -> OpId {
    OpId::from_bytes(*id)
}

pub(crate) fn saved_path(path: &RelPath) -> ByteVec {
    path.as_bytes().to_vec().into()
}

pub(crate) fn restored_path(bytes: ByteVec) -> Option<RelPath> {
    RelPath::new(Vec::from(bytes)).ok()
}

/// Clones refer to the same file.
#[derive(Clone)]
pub(crate) struct Cache(Arc<Mutex<State>>);

struct State {
    open: Open,
    file: Option<Box<dyn DiskFile>>,
    room: Room,
    is_broken: Arc<AtomicBool>,
}

impl State {
    fn file(&mut self) -> Option<&dyn DiskFile> {
        self.file = self.file.take().or_else(|| (self.open)().ok());
        self.file.as_deref()
    }

    fn read(&mut self, address: &Address) -> Option<Vec<u8>> {
        let mut bytes = vec![0; address.length as usize];
        self.file()?.read_at(address.offset, &mut bytes).ok()?;
        address.is_of(&bytes).then_some(bytes)
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cache")
    }
}

impl Cache {
    /// `is_broken` is set when a blob in use cannot be read.
    pub(super) fn new(open: Open, is_broken: Arc<AtomicBool>) -> Self {
        Self(Arc::new(Mutex::new(State { open, file: None, room: Room::default(), is_broken })))
    }

    /// Writes a blob. Returns `None` if the disk refuses it.
    pub(crate) fn put(&self, bytes: &[u8]) -> Option<Blob> {
        let length = u32::try_from(bytes.len()).ok()?;
        let offset = self.state().room.take(length)?;
        let blob = self.blob(Address { offset, length, hash: hash(bytes) });
        self.state().file()?.write_at(offset, bytes).ok()?;
        Some(blob)
    }

    /// Cuts off the unused end of the file, and closes it until the next use.
    pub(crate) fn rest(&self) {
        let mut state = self.state();
        let end = state.room.end();
        if let Some(file) = state.file.take().filter(|file| file.size().is_ok_and(|size| size > end)) {
            // A longer file only takes room.
            let _ = file.set_size(end);
        }
    }

    fn blob(&self, address: Address) -> Blob {
        Blob(Arc::new(Claim { cache: self.clone(), address }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The place and the hash of a blob.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) struct Address {
    #[n(0)]
    offset: u64,
    #[n(1)]
    length: u32,
    #[n(2)]
    hash: ByteArray<20>,
}

impl Address {
    pub(crate) fn is_of(&self, bytes: &[u8]) -> bool {
        bytes.len() == self.length as usize && hash(bytes) == self.hash
    }
}

fn hash(bytes: &[u8]) -> ByteArray<20> {
    (*blake3::hash(bytes).as_bytes().first_chunk().expect("a hash has 32 bytes")).into()
}

/// A handle of some bytes in a cache.
#[derive(Clone, Debug)]
pub(crate) struct Blob(Arc<Claim>);

#[derive(Debug)]
struct Claim {
    cache: Cache,
    address: Address,
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.cache.state().room.free(self.address.offset, self.address.length);
    }
}

impl Blob {
    pub(crate) fn address(&self) -> Address {
        self.0.address
    }

    /// Returns the bytes. After `None`, nothing that the node does takes effect.
    pub(crate) fn read(&self) -> Option<Vec<u8>> {
        let mut state = self.0.cache.state();
        let bytes = state.read(&self.0.address);
        state.is_broken.fetch_or(bytes.is_none(), Ordering::Relaxed);
        bytes
    }

    /// Whether a part has these bytes. Only that part is read, and damage cannot turn it into a hash that is sought.
    pub(crate) fn has_bytes_at(&self, start: usize, hash: &[u8; 32]) -> bool {
        let Address { offset, length, .. } = self.0.address;
        let mut found = [0; 32];
        if start + found.len() > length as usize {
            return false;
        }
        let mut state = self.0.cache.state();
        let is_read =
            state.file().is_some_and(|file| file.read_at(offset + start as u64, &mut found).is_ok());
        is_read && found == *hash
    }

    /// Overwrites the beginning, so that a later run refuses the blob.
    pub(crate) fn spoil(&self) {
        let Address { offset, length, .. } = self.0.address;
        self.0.cache.state().file().map(|file| file.write_at(offset, &vec![0; length.min(64) as usize]));
    }
}

/// The blobs of one checkpoint. They stay in the file while this value lives.
pub(crate) struct Held {
    pub(crate) cache: Cache,
    blobs: Vec<Blob>,
}

impl Held {
    pub(crate) fn new(cache: &Cache) -> Self {
        Self { cache: cache.clone(), blobs: Vec::new() }
    }

    pub(crate) fn hold(&mut self, blob: &Blob) -> Address {
        self.blobs.push(blob.clone());
        blob.address()
    }

    /// Reads a blob of an earlier run, and holds it. Returns `None` if it is not intact.
    pub(crate) fn adopt(&mut self, address: Address) -> Option<(Blob, Vec<u8>)> {
        let bytes = self.cache.state().read(&address)?;
        self.cache.state().room.take_at(address.offset, address.length)?;
        let blob = self.cache.blob(address);
        self.hold(&blob);
        Some((blob, bytes))
    }
}

/// A value that is in memory only while it is used, or until its changes are saved.
#[derive(Debug, Default)]
pub(crate) struct Cached<T> {
    value: OnceCell<T>,
    saved: Option<Blob>,
}

impl<T: Default + Encode<()> + for<'a> Decode<'a, ()>> Cached<T> {
    pub(crate) fn restore(held: &mut Held, address: Address) -> Option<Self> {
        Some(Self { value: OnceCell::new(), saved: Some(held.adopt(address)?.0) })
    }

    pub(crate) fn get(&self) -> &T {
        self.value.get_or_init(|| {
            let bytes = self.saved.as_ref().and_then(Blob::read);
            bytes.map(|bytes| minicbor::decode(&bytes).expect("`save` wrote the bytes")).unwrap_or_default()
        })
    }

    pub(crate) fn edit(&mut self) -> &mut T {
        self.get();
        self.saved = None;
        self.value.get_mut().expect("it was just read")
    }

    pub(crate) fn save(&mut self, held: &mut Held) -> Option<Address> {
        if self.saved.is_none() {
            self.saved = held.cache.put(&minicbor::to_vec(self.get()).ok()?);
        }
        Some(held.hold(self.saved.as_ref()?))
    }

    /// Frees the memory of the value if it is saved.
    pub(crate) fn unload(&mut self) {
        if self.saved.is_some() {
            self.value.take();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use cs_store::{Disk, MemDisk};
    use proptest::prelude::*;

    use super::*;

    pub(crate) fn cache_on(disk: &MemDisk) -> Cache {
        let disk = disk.clone();
        Cache::new(Box::new(move || Ok(Box::new(disk.open("cache")?))), Arc::default())
    }

    #[test]
    fn a_hash_is_found_only_at_its_place_in_its_blob() {
        let cache = cache_on(&MemDisk::new());
        let blob = cache.put([[1; 32], [2; 32]].as_flattened()).unwrap();
        let _next = cache.put(&[0; 32]).unwrap();
        let found =
            [(0, 1), (32, 2), (32, 1), (64, 0)].map(|(start, byte)| blob.has_bytes_at(start, &[byte; 32]));
        assert_eq!(found, [true, true, false, false]);
    }

    #[test]
    fn a_damaged_blob_is_not_adopted_and_breaks_the_cache_if_it_is_in_use() {
        let disk = MemDisk::new();
        let (cache, later) = (cache_on(&disk), cache_on(&disk));
        let blob = cache.put(b"some bytes").unwrap();
        assert!(disk.flip_bit("cache", 77));
        assert!(Held::new(&later).adopt(blob.address()).is_none() && blob.read().is_none());
        assert_eq!([cache, later].map(|it| it.state().is_broken.load(Ordering::Relaxed)), [true, false]);
    }

    proptest! {
        #[test]
        fn blobs_keep_their_bytes_across_runs_and_give_their_room_back(
            steps in prop::collection::vec((1..300usize, 0..20usize), 1..60),
        ) {
            let disk = MemDisk::new();
            let (mut cache, mut blobs) = (cache_on(&disk), Vec::new());
            for (byte, (length, gone)) in (0..).zip(steps) {
                let bytes = vec![byte; length];
                blobs.push((cache.put(&bytes).unwrap(), bytes));
                if gone < blobs.len() {
                    blobs.remove(gone);
                } else if gone % 4 == 0 {
                    cache = cache_on(&disk);
                    blobs.iter_mut().for_each(|it| *it = Held::new(&cache).adopt(it.0.address()).unwrap());
                }
                cache.rest();
                prop_assert!(blobs.iter().all(|(blob, bytes)| blob.read().as_ref() == Some(bytes)));
            }
            drop(blobs);
            prop_assert_eq!(cache.state().room.end(), 0);
        }
    }
}
