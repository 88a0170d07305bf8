//! Disks and buckets in memory. They can be slow, fail, and lose objects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_engine::StoreRequest;
use cs_objects::{Credentials, Entry, Failure, Place, Reply, Request};
use cs_proto::build;

use super::happening::Happening;
use super::world::World;

/// The address of the disk that tests use.
pub const DISK: &str = "/usb";
/// The address of the bucket that tests use.
pub const BUCKET: &str = "s3://bucket/backup";

/// The longest time of a request that is not slow, and of its answer.
const LATENCY: Duration = Duration::from_millis(30);

/// What is wrong with a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum StoreFault {
    /// Nothing.
    #[default]
    None,
    /// Requests take seconds, and overtake each other.
    Slow,
    /// Every fourth request fails. Half of those are carried out all the same.
    Flaky,
    /// It takes no more objects.
    Full,
    /// No machine reaches it.
    Away,
    /// Only this machine reaches it.
    OnlyAt(usize),
}

/// A disk or a bucket.
#[derive(Clone, Debug, Default)]
pub struct ObjectStore {
    /// Its objects by name.
    pub objects: BTreeMap<String, StoredObject>,
    /// What is wrong with it.
    pub fault: StoreFault,
    /// The secret that a bucket accepts.
    pub secret: String,
    /// How many requests it has got.
    pub requests: u64,
    /// How many bytes were read from it.
    pub downloaded: usize,
    folders: BTreeSet<String>,
}

/// An object of an [`ObjectStore`].
#[derive(Clone, Debug)]
pub struct StoredObject {
    /// Its content.
    pub bytes: Vec<u8>,
    /// How many requests the store had got when it was written.
    pub(crate) written: u64,
    locked_ms: u64,
    is_hidden: bool,
}

impl ObjectStore {
    /// Returns the bytes of all objects.
    #[must_use]
    pub fn used(&self) -> usize {
        self.objects.values().map(|object| object.bytes.len()).sum()
    }

    /// Deletes all objects, as far as their locks allow that.
    pub fn wipe(&mut self, unix_ms: u64) {
        self.objects.retain(|_, object| object.survives_deletion(unix_ms));
    }

    fn lacks_folder_of(&self, request: &Request) -> bool {
        let (Request::List { prefix: name, .. } | Request::Put { name, .. } | Request::Get { name, .. }) =
            request
        else {
            return false;
        };
        !self.folders.iter().any(|folder| name.starts_with(folder))
    }

    fn run(&mut self, request: Request, unix_ms: u64) -> Result<Reply, Failure> {
        let until = |lock: Duration| unix_ms + lock.as_millis() as u64;
        match request {
            Request::Prepare { folder, .. } => _ = self.folders.insert(folder),
            Request::Folders => return Ok(Reply::Folders(self.folders.iter().cloned().collect())),
            Request::Put { .. } if self.fault == StoreFault::Full => return Err(Failure::Full),
            Request::Put { name, bytes, lock } => {
                let (written, locked_ms) = (self.requests, lock.map_or(0, until));
                let object = StoredObject { bytes, written, locked_ms, is_hidden: false };
                assert!(self.objects.insert(name, object).is_none(), "a name is written twice");
            }
            Request::Get { name, version, range } => {
                let bytes = &self.find(&name, version)?.bytes;
                let [start, end] = [range.start, range.end].map(|at| bytes.len().min(at as usize));
                let part = bytes[start..end].to_vec();
                self.downloaded += part.len();
                return Ok(Reply::Bytes(part));
            }
            Request::List { prefix, versions } => {
                let all = self
                    .objects
                    .iter()
                    .filter(|(name, it)| name.starts_with(&prefix) && (versions || !it.is_hidden));
                let entries = all.map(|(name, it)| {
                    let entry = Entry::new(name.clone(), it.bytes.len() as u64);
                    build!(Entry { version: versions.then(String::new), is_hidden: it.is_hidden, ..entry })
                });
                return Ok(Reply::List { entries: entries.collect(), free: None });
            }
            Request::Delete { name } => {
                if self.objects.get_mut(&name).is_some_and(|object| object.survives_deletion(unix_ms)) {
                    return Err(Failure::Locked);
                }
                self.objects.remove(&name);
            }
            Request::Lock { name, version, lock } => {
                let object = self.find(&name, version)?;
                object.locked_ms = object.locked_ms.max(until(lock));
            }
            other => unreachable!("the simulator does not know {other:?}"),
        }
        Ok(Reply::Done)
    }

    fn find(&mut self, name: &str, version: Option<String>) -> Result<&mut StoredObject, Failure> {
        self.objects.get_mut(name).filter(|it| !it.is_hidden || version.is_some()).ok_or(Failure::NotFound)
    }
}

impl StoredObject {
    fn survives_deletion(&mut self, unix_ms: u64) -> bool {
        self.is_hidden = true;
        self.locked_ms > unix_ms
    }
}

impl World {
    /// Returns the store at an address. It is empty at first.
    pub fn store(&mut self, address: &str) -> &mut ObjectStore {
        self.stores.entry(address.to_owned()).or_default()
    }

    /// Returns what a user types to reach a store.
    #[must_use]
    pub fn place_of(&self, address: &str) -> Place {
        let (place, secret) = (Place::new(address), self.stores.get(address).map_or("", |it| &it.secret));
        let credentials = place.bucket().map(|_| Credentials::new("key", secret));
        build!(Place { credentials, ..place })
    }

    /// Returns the places of all stores that have objects.
    #[must_use]
    pub fn places(&self) -> Vec<Place> {
        self.stores
            .iter()
            .filter(|(_, it)| !it.objects.is_empty())
            .map(|(address, _)| self.place_of(address))
            .collect()
    }

    pub(crate) fn ask_store(&mut self, node: usize, asked: Box<StoreRequest>) {
        let at = self.after_latency(&asked.place);
        self.plan(at, node, Happening::StoreAsked { from_life: self.machines[node].life, asked });
    }

    /// Carries out a request, even if its process has ended meanwhile.
    pub(crate) fn run_store(&mut self, node: usize, life: u32, asked: StoreRequest) {
        let StoreRequest { number, place, request, .. } = asked;
        let what = match &request {
            Request::Put { name, .. } => format!("Put {name}"),
            other => format!("{other:?}"),
        };
        let is_allowed = place.credentials == self.place_of(&place.address).credentials;
        let away = if place.bucket().is_some() { Failure::Unreachable } else { Failure::Absent };
        let (unix_ms, luck) = (self.unix_ms(0), self.chance.below(8));
        let store = self.store(&place.address);
        store.requests += 1;
        let result = match (store.fault, luck) {
            (StoreFault::Away, _) => Err(away),
            (StoreFault::OnlyAt(other), _) if other != node => Err(away),
            _ if place.bucket().is_none() && store.lacks_folder_of(&request) => Err(away),
            _ if !is_allowed => Err(Failure::Credentials),
            (StoreFault::Flaky, 0) => Err(Failure::Cut),
            (StoreFault::Flaky, 1) => store.run(request, unix_ms).and(Err(Failure::TimedOut)),
            _ => store.run(request, unix_ms),
        };
        self.tell(|| format!("n{node} to {}: {what}: {:?}", place.address, result.as_ref().map(drop)));
        let at = self.after_latency(&place);
        self.plan(at, node, Happening::StoreAnswered { life, number, result });
    }

    pub(crate) fn store_answered(&mut self, node: usize, number: u64, result: Result<Reply, Failure>) {
        let now = self.now();
        let Some(process) = &mut self.machines[node].process else { return };
        process.core.handle_store(process.local(now), number, result);
        self.turn_at(node, now);
    }

    fn after_latency(&mut self, place: &Place) -> Duration {
        let times = if self.store(&place.address).fault == StoreFault::Slow { 100 } else { 1 };
        self.now() + self.chance.span(times * LATENCY)
    }
}
