//! The objects of a store as this device has last seen them, and the requests that are under way.
//!
//! An object counts as there only after a list has named it, or after this device has written it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Bound, Range};
use std::time::Duration;

use cs_objects::{Entry, Failure, Reply, Request};
use minicbor::{Decode, Encode};

use super::layout::{ShardName, page_in};
use super::ports::DAY_MS;
use super::retries::Retries;
use super::{Area, Device, Output, Settings};

/// The most requests of one kind that are under way.
pub(super) const AT_ONCE: usize = 8;

/// The shortest and the longest pause after a change has failed.
const PAUSE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(5 * 60));

/// A refusal lapses this long after its pause: if its cause may pass by itself, and otherwise.
const LAPSE: (Duration, Duration) = (Duration::from_secs(2 * 60), Duration::from_secs(60 * 60));

/// The tables of local records. Each key has the area, the table's byte, and a name.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(super) enum Table {
    Objects = b'o',
    Pages = b'p',
    Notes = b'n',
    Segments = b's',
    Infos = b'i',
    Chunks = b'c',
    Purged = b'x',
    Facts = b'f',
}

#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub(super) struct Object {
    #[n(0)]
    pub(super) size: u64,
    #[n(1)]
    version: Option<String>,
    #[n(2)]
    pub(super) is_hidden: bool,
    #[n(3)]
    pub(super) is_damaged: bool,
    /// Until when it is known to be locked, in Unix milliseconds.
    #[n(4)]
    locked_ms: u64,
}

/// Why a request was made.
#[derive(Clone, Debug)]
pub(super) enum Purpose {
    /// It belongs to the present look.
    Look,
    Read,
    /// It makes the object so, or removes it.
    Change(Change, Option<Object>),
}

/// The kinds of changes. Each can fail while the others work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Shard,
    Page,
    Lock,
    Removal,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Refusal {
    pub(super) why: Failure,
    pub(super) until: Duration,
    pause: Duration,
}

#[derive(Debug)]
pub(super) struct Site {
    pub(super) area: Area,
    pub(super) settings: Settings,
    objects: BTreeMap<String, Object>,
    /// The names that this device has changed during the present look, whose lists may be older.
    touched: BTreeSet<String>,
    to_remove: BTreeSet<String>,
    to_lock: BTreeSet<String>,
    pub(super) refusals: BTreeMap<Change, Refusal>,
    /// The free bytes of a disk.
    pub(super) free: Option<u64>,
    pub(super) used: u64,
    pub(super) open: BTreeMap<u64, (String, Purpose)>,
    pub(super) retries: Retries,
    last_number: u64,
    pub(super) outbox: VecDeque<Output>,
}

impl Site {
    pub(super) fn new(area: Area, settings: Settings) -> Self {
        let (objects, touched, to_remove, to_lock, refusals, free, used, open, last_number, outbox) =
            Default::default();
        Self {
            area,
            settings,
            objects,
            touched,
            to_remove,
            to_lock,
            refusals,
            free,
            used,
            open,
            retries: Retries::default(),
            last_number,
            outbox,
        }
    }

    pub(super) fn load(&mut self, device: &mut dyn Device) {
        self.each_row(device, Table::Objects, |site, name, bytes| {
            site.objects.extend(String::from_utf8(name.to_vec()).ok().zip(minicbor::decode(bytes).ok()));
        });
        self.used = self.objects.values().map(|object| object.size).sum();
    }

    pub(super) fn key(&self, table: Table, name: &[u8]) -> Vec<u8> {
        [b"site/", &self.area.space.as_bytes()[..8], &self.area.seed[..8], &[table as u8], name].concat()
    }

    pub(super) fn save(&self, device: &mut dyn Device, table: Table, name: &[u8], value: &impl Encode<()>) {
        let bytes = minicbor::to_vec(value).expect("writing to a vector cannot fail");
        device.records().put(&self.key(table, name), &bytes);
    }

    pub(super) fn row<T: for<'a> Decode<'a, ()>>(
        &self,
        device: &mut dyn Device,
        table: Table,
        name: &[u8],
    ) -> Option<T> {
        minicbor::decode(&device.records().get(&self.key(table, name))?).ok()
    }

    /// Calls `then` with the name and the value of each record in a table.
    pub(super) fn each_row(
        &mut self,
        device: &mut dyn Device,
        table: Table,
        mut then: impl FnMut(&mut Self, &[u8], &[u8]),
    ) {
        let prefix = self.key(table, &[]);
        let mut from = Some(prefix.clone());
        while let Some(key) = from {
            let rows = device.records().page(&prefix, &key, 64);
            rows.iter().for_each(|(key, value)| then(self, &key[prefix.len()..], value));
            from = rows.last().map(|(key, _)| [key.as_slice(), &[0]].concat());
        }
    }

    pub(super) fn under<'a, P: AsRef<str> + 'a>(
        &'a self,
        prefix: P,
    ) -> impl Iterator<Item = (&'a String, &'a Object)> {
        let from = self.objects.range::<str, _>((Bound::Included(prefix.as_ref()), Bound::Unbounded));
        from.take_while(move |(name, _)| name.starts_with(prefix.as_ref()))
    }

    pub(super) fn object(&self, name: &str) -> Option<&Object> {
        self.objects.get(name)
    }

    pub(super) fn count(&self) -> usize {
        self.objects.len()
    }

    fn set(&mut self, device: &mut dyn Device, name: &str, object: Option<Object>) {
        let before = match &object {
            Some(object) => self.objects.insert(name.to_owned(), object.clone()),
            None => self.objects.remove(name),
        };
        match &object {
            _ if before == object => {}
            Some(object) => self.save(device, Table::Objects, name.as_bytes(), object),
            None => device.records().remove(&self.key(Table::Objects, name.as_bytes())),
        }
        self.used = self.used + object.map_or(0, |it| it.size) - before.map_or(0, |it| it.size);
    }

    /// Notes whether an object is damaged. Returns whether that is new.
    pub(super) fn judge(&mut self, device: &mut dyn Device, name: &str, is_damaged: bool) -> bool {
        let Some(object) = self.object(name).filter(|it| it.is_damaged != is_damaged).cloned() else {
            return false;
        };
        self.set(device, name, Some(Object { is_damaged, ..object }));
        true
    }

    pub(super) fn begin_look(&mut self) {
        let changes = self.open.values().filter(|(_, purpose)| matches!(purpose, Purpose::Change(..)));
        self.touched = changes.map(|(name, _)| name.clone()).collect();
    }

    /// Takes the list of a prefix. Returns the objects that were intact, and are gone or have another size.
    pub(super) fn take_list(
        &mut self,
        device: &mut dyn Device,
        prefix: &str,
        entries: Vec<Entry>,
        has_versions: bool,
    ) -> Vec<String> {
        let top = format!("{}/", self.area);
        let is_ours = |name: &&str| page_in(name).is_some() || ShardName::parse(name).is_some();
        let named = |entry: Entry| Some((entry.name.strip_prefix(&top).filter(is_ours)?.to_owned(), entry));
        let mut listed =
            BTreeMap::from_iter(entries.into_iter().filter(|it| it.size < 1 << 32).filter_map(named));
        let names = self.under(prefix).map(|(name, _)| name).chain(listed.keys());
        let mut lost = Vec::new();
        for name in BTreeSet::from_iter(names.filter(|name| !self.touched.contains(*name)).cloned()) {
            let before = self.object(&name).cloned();
            let after = match (listed.remove(&name), before.clone()) {
                // Such a list shows only the last version, which may be a forgery.
                (Some(_), Some(known)) if !has_versions => Some(Object { is_hidden: false, ..known }),
                (None, Some(known)) if !has_versions => Some(known).filter(|known| known.is_hidden),
                // A key that may not list versions does not see what its deletion has only hidden.
                (None, known) => {
                    known.filter(|it| it.is_hidden && it.version.is_none() && self.settings.hold.is_zero())
                }
                (Some(Entry { size, version, is_hidden, is_archived, .. }), known) => {
                    let known = known.unwrap_or(Object { size, ..Object::default() });
                    Some(Object {
                        version,
                        is_hidden,
                        is_damaged: known.is_damaged || is_archived || size != known.size,
                        size,
                        ..known
                    })
                }
            };
            let is_lost =
                before.is_some_and(|it| !it.is_damaged) && after.as_ref().is_none_or(|it| it.is_damaged);
            self.set(device, &name, after);
            lost.extend(is_lost.then_some(name));
        }
        lost
    }

    pub(super) fn list(&mut self, prefix: String, versions: bool) {
        self.ask(prefix, Purpose::Look, |prefix| Request::List { prefix, versions });
    }

    pub(super) fn get(&mut self, name: String, range: Range<u64>, purpose: Purpose) -> u64 {
        let version = self.object(&name).and_then(|object| object.version.clone());
        self.ask(name, purpose, |name| Request::Get { name, version, range })
    }

    /// Returns what was read. An object that is gone or on a bad sector has no bytes. Other failures say nothing
    /// about the object, and only a recovery goes on without it.
    pub(super) fn bytes_in(
        &mut self,
        name: &str,
        result: Result<Reply, Failure>,
    ) -> Result<Vec<u8>, Failure> {
        let why = match result {
            Ok(Reply::Bytes(bytes)) => return Ok(bytes),
            Err(failure @ Failure::Disk(std::io::ErrorKind::PermissionDenied)) => failure,
            Err(Failure::NotFound | Failure::Disk(_)) => return Ok(Vec::new()),
            other => other.err().unwrap_or(Failure::Malformed),
        };
        if self.settings.is_recovery {
            self.retries.give_up(name, why).map(|()| Vec::new())
        } else {
            Err(why)
        }
    }

    pub(super) fn put(&mut self, device: &dyn Device, change: Change, name: String, bytes: Vec<u8>) {
        let locked_ms = self.settings.lock_until_ms(device.unix_ms());
        let lock = locked_ms.checked_sub(device.unix_ms()).filter(|ms| *ms > 0).map(Duration::from_millis);
        let object = Object { size: bytes.len() as u64, locked_ms, ..Object::default() };
        self.ask(name, Purpose::Change(change, Some(object)), |name| Request::Put { name, bytes, lock });
    }

    fn ask(&mut self, name: String, purpose: Purpose, request: impl FnOnce(String) -> Request) -> u64 {
        self.last_number += 1;
        let request = request(format!("{}/{name}", self.area));
        self.retries.note_asked(self.last_number, &request);
        self.outbox.push_back(Output::Request(self.last_number, request));
        self.touched.extend(matches!(purpose, Purpose::Change(..)).then(|| name.clone()));
        self.open.insert(self.last_number, (name, purpose));
        self.last_number
    }

    /// Plans to remove the objects with a prefix, unless they only wait for the end of their lock.
    pub(super) fn remove(&mut self, device: &dyn Device, prefix: &str) {
        // Under a hold, a deletion hides a locked object. Otherwise the lock stands for a refusal.
        let can_hide = |it: &Object| !it.is_hidden && !self.settings.hold.is_zero();
        let due = self.under(prefix).filter(|(_, it)| can_hide(it) || it.locked_ms <= device.unix_ms());
        self.to_remove.extend(Vec::from_iter(due.map(|(name, _)| name.clone())));
    }

    pub(super) fn is_removing(&self, prefix: &str) -> bool {
        self.under(prefix).any(|(name, _)| {
            self.to_remove.contains(name) || self.changing(Change::Removal).any(|it| it == name)
        })
    }

    /// Plans to prolong the locks of the objects with a prefix, as far as that is due.
    pub(super) fn lock(&mut self, device: &dyn Device, prefix: &str) {
        let until_ms = self.settings.lock_until_ms(device.unix_ms());
        let due = self.under(prefix).filter(|(_, it)| until_ms > 0 && it.locked_ms != until_ms);
        self.to_lock.extend(Vec::from_iter(due.map(|(name, _)| name.clone())));
    }

    pub(super) fn changing(&self, change: Change) -> impl Iterator<Item = &String> {
        let open =
            self.open.values().filter(move |(_, it)| matches!(it, Purpose::Change(its, _) if *its == change));
        open.map(|(name, _)| name)
    }

    /// Whether a kind of change may be tried now.
    pub(super) fn may(&self, now: Duration, change: Change) -> bool {
        self.settings.may_write && self.refusals.get(&change).is_none_or(|refusal| refusal.until <= now)
    }

    /// Begins the next removals and locks.
    pub(super) fn do_chores(&mut self, device: &dyn Device) {
        let has_room =
            |site: &Self, change| site.may(device.now(), change) && site.changing(change).count() < AT_ONCE;
        while has_room(self, Change::Removal)
            && let Some(name) = self.to_remove.pop_first()
        {
            self.to_lock.remove(&name);
            self.ask(name, Purpose::Change(Change::Removal, None), |name| Request::Delete { name });
        }
        while has_room(self, Change::Lock)
            && let Some(name) = self.to_lock.pop_first()
        {
            let Some(version) = self.object(&name).map(|object| object.version.clone()) else { continue };
            let locked_ms = self.settings.lock_until_ms(device.unix_ms());
            let lock = Duration::from_millis(locked_ms.saturating_sub(device.unix_ms()));
            let purpose = Purpose::Change(Change::Lock, Some(Object { locked_ms, ..Object::default() }));
            self.ask(name, purpose, |name| Request::Lock { name, version, lock });
        }
    }

    /// Takes the result of a change.
    pub(super) fn changed(
        &mut self,
        device: &mut dyn Device,
        name: &str,
        (change, wanted): (Change, Option<Object>),
        failure: Option<Failure>,
    ) {
        let known = self.object(name).cloned();
        let after = match (change, failure) {
            (Change::Lock, None) => {
                known.zip(wanted).map(|(it, Object { locked_ms, .. })| Object { locked_ms, ..it })
            }
            (Change::Lock, Some(Failure::NotFound)) => known,
            (Change::Removal, Some(Failure::Locked)) => known.map(|it| Object {
                is_hidden: true,
                locked_ms: it.locked_ms.max(device.unix_ms() + DAY_MS),
                ..it
            }),
            (_, None) => {
                let [more, less] = [&known, &wanted].map(|it| it.as_ref().map_or(0, |it| it.size));
                self.free = self.free.map(|free| free.saturating_add(more).saturating_sub(less));
                wanted
            }
            (_, Some(why)) => return self.refused(device.now(), name, change, why),
        };
        self.set(device, name, after);
        self.refusals.remove(&change);
    }

    /// Forgets the refusals of changes that are no longer tried. No success would ever end them.
    pub(super) fn forget_refusals(&mut self, now: Duration) {
        for (change, Refusal { why, until, .. }) in self.refusals.clone() {
            let lapse = if why.is_transient() { LAPSE.0 } else { LAPSE.1 };
            if until + lapse <= now && self.changing(change).next().is_none() {
                self.refusals.remove(&change);
            }
        }
    }

    fn refused(&mut self, now: Duration, name: &str, change: Change, why: Failure) {
        if self.may(now, change) {
            let pause = self.refusals.get(&change).map_or(PAUSE.0, |last| PAUSE.1.min(2 * last.pause));
            self.refusals.insert(change, Refusal { why, until: now + pause, pause });
        }
        match change {
            Change::Removal => _ = self.to_remove.insert(name.to_owned()),
            Change::Lock => _ = self.to_lock.insert(name.to_owned()),
            Change::Shard | Change::Page => {}
        }
    }
}
