//! The pages of a store: what they have, what they lack, and how they stay few (NODE-141).
//!
//! A page is removed only by a device that has written all its entries into new pages. It never relies
//! on another page for that. So two devices that merge at once cannot remove each other's last copy.
//!
//! A page names each earlier page by a *witness*: one of its statements or operations. If no page has that
//! entry, a page is lost. Hashes of pages would not do, since merges remove pages and keep only their entries.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_identity::Unverified;
use cs_proto::wire::Key32;
use cs_store::segment::{SegmentInfo, object_name};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::layout::{
    FULL_PAGE, Head, LOG, MAX_ENTRIES, MAX_WITNESSES, Page, PageId, page_id, page_in, page_prefix,
};
use super::shelf::Shelf;
use super::site::{Change, Site, Table};
use super::{Device, Id, Kind};
use crate::Segment;
use crate::context::at_the_latest;

/// Pages below this size are merged when there are this many, so that one request lists the log.
const SMALL: (u64, usize) = (1 << 20, 32);

/// One bad object must not cost the history, so a store has each page twice.
const COPIES: usize = 2;

/// The entries of a page among which its witness is chosen.
const SAMPLE: usize = 32;

/// The shortest time between two pages of a bucket that are not full.
const GAP: Duration = Duration::from_secs(2);

/// The fact for which interest the pages were read.
const INTEREST: &[u8] = b"interest";

/// The local record of a page that was read or written here.
#[derive(Debug, Encode, Decode)]
pub(super) struct Contents {
    #[n(0)]
    pub(super) head: Head,
    #[n(1)]
    pub(super) entries: Vec<(Kind, Key32)>,
    #[n(2)]
    pub(super) witnesses: Option<Vec<Key32>>,
}

#[derive(Debug)]
struct Known {
    head: Head,
    /// Whether this device has all its entries.
    is_taken: bool,
    /// Whether most of them are no longer needed.
    is_stale: bool,
    /// Whether its entries count as stored.
    counts: bool,
    /// Whether this device has replaced it.
    is_retired: bool,
    /// The lowest IDs of its statements and operations. So pages that overlap have samples that overlap.
    sample: Vec<Id>,
    /// The witnesses that it names, and that this device lacks.
    missed: Vec<Id>,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    pages: BTreeMap<PageId, Known>,
    pub(super) notes: BTreeMap<Id, Vec<u8>>,
    /// The statements, operations and notes that no page has.
    unwritten: VecDeque<(Kind, Id)>,
    /// The infos that no page has, and entries that are written again. The store has all of these elsewhere.
    repeated: VecDeque<(Kind, Id)>,
    /// The pages that are removed when `repeated` is written.
    merged: Vec<PageId>,
    /// The witnesses that neither a page nor this device has.
    pub(super) gaps: BTreeSet<Id>,
    /// The next list of the segments that this device intends to remove.
    pub(super) to_condemn: Option<Vec<Key32>>,
    writing: Option<Writing>,
    pub(super) write_at: Option<Duration>,
    rests_until: Duration,
}

#[derive(Debug)]
struct Writing {
    id: PageId,
    contents: Contents,
    /// How many entries of `unwritten` and of `repeated` it settles.
    taken: [usize; 2],
}

impl Log {
    pub(super) fn load(&mut self, device: &mut dyn Device, site: &mut Site, reads_all: bool) {
        site.each_row(device, Table::Notes, |_, _, note| {
            _ = self.notes.insert(blake3::hash(note).into(), note.to_vec())
        });
        site.each_row(device, Table::Pages, |_, id, bytes| {
            let known = minicbor::decode(bytes).ok().map(|contents: Contents| Known::new(contents.head));
            self.pages.extend(id.try_into().ok().zip(known));
        });
        let interest = ByteVec::from(site.settings.interest.clone());
        if reads_all || site.row(device, Table::Facts, INTEREST).as_ref() != Some(&interest) {
            std::mem::take(&mut self.pages)
                .keys()
                .for_each(|id| device.records().remove(&site.key(Table::Pages, id)));
            site.save(device, Table::Facts, INTEREST, &interest);
        }
    }

    pub(super) fn is_behind(&self) -> bool {
        !self.unwritten.is_empty()
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Plans to write an entry by this time.
    pub(super) fn add(&mut self, kind: Kind, id: Id, at: Duration) {
        if kind == Kind::Info { &mut self.repeated } else { &mut self.unwritten }.push_back((kind, id));
        self.write_by(at);
    }

    pub(super) fn write_by(&mut self, at: Duration) {
        at_the_latest(&mut self.write_at, at.max(self.rests_until));
    }

    /// Stores a note here. Returns its ID if it is new.
    pub(super) fn keep_note(&mut self, device: &mut dyn Device, site: &Site, note: &[u8]) -> Option<Id> {
        let id = blake3::hash(note).into();
        self.notes.insert(id, note.to_vec()).is_none().then(|| {
            device.records().put(&site.key(Table::Notes, &id), note);
            id
        })
    }

    pub(super) fn knows(&self, page: &PageId) -> bool {
        self.pages.contains_key(page)
    }

    pub(super) fn has_taken(&self, page: &PageId) -> bool {
        self.pages.get(page).is_some_and(|known| known.is_taken)
    }

    pub(super) fn keep_page(
        &mut self,
        device: &mut dyn Device,
        site: &Site,
        shelf: &Shelf,
        id: PageId,
        contents: &Contents,
    ) {
        site.save(device, Table::Pages, &id, contents);
        let known = self.pages.entry(id).or_insert_with(|| Known::new(contents.head.clone()));
        known.weigh(device, shelf, contents);
        known.counts = !known.is_retired && is_stored(site, &id);
    }

    /// Compares all pages with what this device has.
    pub(super) fn weigh_all(&mut self, device: &mut dyn Device, site: &Site, shelf: &Shelf) {
        for (id, known) in &mut self.pages {
            site.row(device, Table::Pages, id)
                .iter()
                .for_each(|contents| known.weigh(device, shelf, contents));
        }
    }

    /// Returns the lists of condemned segments that are in the store.
    pub(super) fn lists<'a>(&'a self, site: &'a Site) -> impl Iterator<Item = (&'a PageId, &'a Head)> {
        let all = self.pages.iter().filter(|(_, known)| !known.head.condemned.is_empty());
        all.filter(|(id, _)| site.under(page_prefix(id)).any(|(_, it)| !it.is_hidden))
            .map(|(id, known)| (id, &known.head))
    }

    pub(super) fn counts(&self, page: &PageId) -> bool {
        self.pages.get(page).is_some_and(|known| known.counts)
    }

    /// Finds what the pages lack after a look, which has `read` some of them. Unless it was a survey, the
    /// whole history is compared only if entries may have been lost. Returns whether some were.
    pub(super) fn review(
        &mut self,
        device: &mut dyn Device,
        site: &Site,
        shelf: &Shelf,
        read: &[PageId],
        is_survey: bool,
    ) -> bool {
        let mut ceased = Vec::new();
        for (id, known) in &mut self.pages {
            let counts = !known.is_retired && is_stored(site, id);
            ceased.extend((std::mem::replace(&mut known.counts, counts) && !counts).then_some(*id));
        }
        let new = entries_of(device, site, read.iter().filter(|id| !is_survey && self.counts(id)));
        let former = entries_of(device, site, ceased.iter());
        if is_survey || former.iter().any(|it| new.binary_search(it).is_err()) {
            let stored = entries_of(device, site, self.pages.keys().filter(|id| self.counts(id)));
            let lacks = |entry: &(Kind, Id)| stored.binary_search(entry).is_err();
            let notes = self.notes.keys().map(|id| (Kind::Note, *id));
            self.unwritten = device.history().into_iter().chain(notes).filter(lacks).collect();
            self.repeated = shelf.segments().map(|segment| (Kind::Info, segment)).filter(lacks).collect();
            self.repeated.extend(self.single_entries(device, site));
            self.merged.clear();
            self.write_by(device.now());
        } else {
            self.unwritten.retain(|entry| new.binary_search(entry).is_err());
        }
        for (id, _) in self.pages.extract_if(.., |id, _| site.under(page_prefix(id)).next().is_none()) {
            device.records().remove(&site.key(Table::Pages, &id));
        }
        if is_survey && site.settings.interest.is_empty() {
            self.find_gaps(device, site);
        }
        self.unwritten.iter().any(|it| former.binary_search(it).is_ok())
    }

    /// Returns the entries that lack a second copy, and get none by a merge since their page must stay.
    fn single_entries(&self, device: &mut dyn Device, site: &Site) -> Vec<(Kind, Id)> {
        let staying = self.pages.iter().filter(|(id, it)| it.counts && !it.is_taken && !is_whole(site, id));
        let mut entries = entries_of(device, site, staying.map(|(id, _)| id));
        let whole =
            self.pages.keys().filter(|id| !entries.is_empty() && self.counts(id) && is_whole(site, id));
        let twice = entries_of(device, site, whole);
        entries.retain(|entry| twice.binary_search(entry).is_err());
        entries
    }

    fn find_gaps(&mut self, device: &mut dyn Device, site: &Site) {
        self.gaps.extend(self.pages.values().flat_map(|known| &known.missed));
        if !self.gaps.is_empty() {
            // The device also lacks what it has read and refused, such as the entries of another era.
            for (_, id) in entries_of(device, site, self.pages.keys()) {
                self.gaps.remove(&id);
            }
        }
    }

    /// Chooses a witness of each page that stays. An entry that is in two pages would hide the loss of one.
    fn witnesses(&self, device: &dyn Device, new: &BTreeSet<(Kind, Id)>) -> Vec<Key32> {
        let staying = self.pages.iter().filter(|(id, known)| known.counts && !self.merged.contains(id));
        let samples = staying.map(|(_, known)| &known.sample);
        let mut pages_with = BTreeMap::<&Id, usize>::new();
        for id in samples.clone().flatten().chain(new.iter().map(|(_, id)| id)) {
            *pages_with.entry(id).or_default() += 1;
        }
        let rarest = samples.filter_map(|sample| {
            sample.iter().filter(|id| device.has(id) == Some(true)).min_by_key(|id| pages_with[id])
        });
        rarest.take(MAX_WITNESSES).map(|id| Key32(*id)).collect()
    }

    /// Counts the pages of which no copy could ever be read here.
    pub(super) fn count_unreadable(&self, site: &Site) -> usize {
        BTreeSet::from_iter(
            site.under(LOG).filter_map(|(name, _)| page_in(name)).filter(|id| !self.knows(id)),
        )
        .len()
    }

    /// Prolongs the locks of the pages in use, and removes hidden ones whose entries are in other pages.
    pub(super) fn plan_chores(&self, device: &dyn Device, site: &mut Site) {
        for (id, known) in &self.pages {
            let is_hidden = site.under(page_prefix(id)).all(|(_, it)| it.is_hidden);
            if !is_hidden && !known.is_retired {
                site.lock(device, &page_prefix(id));
            } else if known.is_taken && !self.is_behind() && site.settings.interest.is_empty() {
                site.remove(device, &page_prefix(id));
            }
        }
    }

    /// Writes the next page, if there is anything to write.
    pub(super) fn write(&mut self, device: &mut dyn Device, site: &mut Site) {
        if self.merged.is_empty() && site.settings.interest.is_empty() {
            self.plan_merge(device, site);
        }
        let (writer, condemned) =
            (Key32(*device.me().as_bytes()), self.to_condemn.clone().unwrap_or_default());
        let head = Head { writer, nonce: device.random().into(), unix_ms: device.unix_ms(), condemned };
        let (mut ids, mut entries, mut taken, mut size) = (BTreeSet::new(), Vec::new(), [0; 2], 0);
        // A list is a page of its own, since the next list replaces it.
        let most = if self.to_condemn.is_some() { 0 } else { MAX_ENTRIES };
        for (queue, taken) in [&self.unwritten, &self.repeated].into_iter().zip(&mut taken) {
            while let Some((kind, id)) = queue.get(*taken).filter(|_| size < FULL_PAGE && ids.len() < most) {
                *taken += 1;
                let bytes = match kind {
                    Kind::Note => self.notes.get(id).cloned(),
                    Kind::Info => device.records().get(&site.key(Table::Infos, id)),
                    Kind::Statement | Kind::Operation => device.entry(*kind, id),
                };
                if let Some(bytes) = bytes
                    && ids.insert((*kind, *id))
                {
                    size += bytes.len() as u64;
                    entries.push((*kind, bytes.into()));
                }
            }
        }
        if ids.is_empty() && head.condemned.is_empty() {
            return self.settle(device, site, taken, None);
        }
        let witnesses = head.condemned.is_empty().then(|| self.witnesses(device, &ids));
        let bytes = Page { head: head.clone(), entries, witnesses: witnesses.clone() }.to_bytes();
        let id = page_id(&bytes);
        (0..COPIES).for_each(|copy| {
            site.put(device, Change::Page, format!("{}{copy}", page_prefix(&id)), bytes.clone())
        });
        self.rests_until =
            device.now() + if site.settings.is_bucket && size < FULL_PAGE { GAP } else { Duration::ZERO };
        let entries = ids.into_iter().map(|(kind, id)| (kind, Key32(id))).collect();
        self.writing = Some(Writing { id, contents: Contents { head, entries, witnesses }, taken });
    }

    /// Continues after all copies of a page were written, or have failed.
    pub(super) fn written(&mut self, device: &mut dyn Device, site: &mut Site, shelf: &Shelf) {
        let Some(Writing { id, contents, taken }) = self.writing.take() else { return };
        if is_stored(site, &id) {
            self.keep_page(device, site, shelf, id, &contents);
        } else {
            site.remove(device, &page_prefix(&id));
        }
        if is_whole(site, &id) {
            self.settle(device, site, taken, Some(id));
        } else {
            self.write_by(device.now() + GAP);
        }
    }

    /// Removes what a `new` page has replaced.
    fn settle(&mut self, device: &dyn Device, site: &mut Site, taken: [usize; 2], new: Option<PageId>) {
        self.unwritten.drain(..taken[0]);
        self.repeated.drain(..taken[1]);
        let mut replaced =
            if self.repeated.is_empty() { std::mem::take(&mut self.merged) } else { Vec::new() };
        if self.to_condemn.take().is_some() {
            let own = self
                .lists(site)
                .filter(|(id, head)| head.writer.0 == *device.me().as_bytes() && Some(**id) != new);
            replaced.extend(own.map(|(id, _)| *id));
        }
        for &id in &replaced {
            self.pages.entry(id).and_modify(|known| (known.is_retired, known.counts) = (true, false));
            site.remove(device, &page_prefix(&id));
        }
        if self.is_behind() || !self.repeated.is_empty() || !replaced.is_empty() {
            self.write_by(device.now());
        }
    }

    fn plan_merge(&mut self, device: &mut dyn Device, site: &Site) {
        let (mut small, mut poor) = (Vec::new(), Vec::new());
        for (id, known) in
            self.pages.iter().filter(|(_, it)| it.is_taken && !it.is_retired && it.head.condemned.is_empty())
        {
            match site.under(page_prefix(id)).find(|(_, it)| !it.is_hidden) {
                Some(_) if !is_whole(site, id) => poor.push(*id),
                Some((_, object)) if object.size < SMALL.0 => small.push(*id),
                Some(_) if known.is_stale => poor.push(*id),
                // A large page would report a loss for ever, although the space has gone on without it.
                Some(_) if known.missed.iter().any(|it| self.gaps.contains(it)) => small.push(*id),
                _ => {}
            }
        }
        // An interrupted merge begins again, so a long history is rewritten in parts.
        poor.truncate(SMALL.1);
        self.merged = if small.len() < SMALL.1 { poor } else { [small, poor].concat() };
        self.repeated.extend(entries_of(device, site, self.merged.iter()));
    }
}

impl Known {
    fn new(head: Head) -> Self {
        Self {
            head,
            is_taken: false,
            is_stale: false,
            counts: false,
            is_retired: false,
            sample: Vec::new(),
            missed: Vec::new(),
        }
    }

    fn weigh(&mut self, device: &dyn Device, shelf: &Shelf, contents: &Contents) {
        let has = |(kind, Key32(id)): &(Kind, Key32)| match kind {
            Kind::Note => Some(true),
            Kind::Info => shelf.has(id).then_some(true),
            Kind::Statement | Kind::Operation => device.has(id),
        };
        let needed = Vec::from_iter(contents.entries.iter().filter_map(has));
        (self.is_taken, self.is_stale) =
            (!needed.contains(&false), 2 * needed.len() < contents.entries.len());
        let history =
            contents.entries.iter().filter(|(kind, _)| matches!(kind, Kind::Statement | Kind::Operation));
        let history = BTreeSet::from_iter(history.map(|(_, id)| id.0));
        self.sample = history.into_iter().filter(|id| device.has(id) == Some(true)).take(SAMPLE).collect();
        self.missed =
            contents.witnesses.iter().flatten().map(|id| id.0).filter(|id| device.misses(id)).collect();
    }
}

/// Returns the segment that an info describes, without checking its signature.
pub(super) fn segment_of(info: &[u8]) -> Option<Segment> {
    Some(object_name(&Unverified::<SegmentInfo>::from_bytes(info).ok()?.id(), Some(0)))
}

/// Whether the entries of a page count as stored. The fourth release writes only one copy to a bucket.
fn is_stored(site: &Site, page: &PageId) -> bool {
    count_copies(site, page) >= if site.settings.is_bucket { 1 } else { COPIES }
}

fn is_whole(site: &Site, page: &PageId) -> bool {
    count_copies(site, page) >= COPIES
}

fn count_copies(site: &Site, page: &PageId) -> usize {
    site.under(page_prefix(page)).filter(|(_, it)| !it.is_hidden && !it.is_damaged).count()
}

/// Returns the entries of some pages, ascending and each once.
fn entries_of<'a>(
    device: &mut dyn Device,
    site: &Site,
    pages: impl Iterator<Item = &'a PageId>,
) -> Vec<(Kind, Id)> {
    let all = pages.filter_map(|id| site.row::<Contents>(device, Table::Pages, id)).flat_map(|it| it.entries);
    let mut entries = Vec::from_iter(all.map(|(kind, id)| (kind, id.0)));
    entries.sort_unstable();
    entries.dedup();
    entries
}
