//! Copies the history of a space into the directory of its keeper (NODE-49).
//!
//! Pieces are useless without the statements, which have the sealed keys, and the operations, which
//! name the chunks. A keeper has both in its store. It also writes them next to the pieces, as numbered
//! *pages*, each in two copies. Only the last page grows. Until everything is written, the keeper's
//! summary says that it is not done.
//!
//! A *review* reads all pages, at each start, once a week and for `safe --verify`. It plans to write what they lack,
//! drops the versions that were removed from the history, and returns what the store lacks.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use cs_identity::control::Statement;
use cs_identity::{BlindPath, OpId, SpaceId, Unverified};
use cs_keeper::AnyVault;
use cs_proto::wire::{Fate, Key32};
use cs_store::vault::VaultError;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::base::context::Context;
use crate::replica::Replica;

/// The names of the two copies of a page begin with these bytes. Its number and [`NAME_END`] follow.
const COPIES: [&[u8; 23]; 2] = [b"cosync history of space", b"second history of space"];

/// No shard or info has a name that ends with this byte (cs-store, STORE-34).
const NAME_END: u8 = 254;

/// A page with this many bytes is full. Each change writes the last page again.
const PAGE_BYTES: usize = 128 << 10;

/// The most pages that are written at once, so that the node stays responsive.
const AT_ONCE: usize = 16;

/// The time from a change to its writing. The summary about it follows after 50 ms.
const WRITE_AFTER: Duration = Duration::from_millis(20);

const RETRY_AFTER: Duration = Duration::from_secs(10);
const REVIEW_EVERY: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Some statements and operations, each as it was signed.
#[derive(Default, Encode, Decode)]
pub(crate) struct Items {
    #[n(0)]
    pub(crate) statements: Vec<ByteVec>,
    #[n(1)]
    pub(crate) operations: Vec<ByteVec>,
}

#[derive(Encode, Decode)]
struct Page {
    #[n(0)]
    space: Key32,
    #[n(1)]
    items: Items,
}

/// The state of the copy in a vault.
pub(super) struct History {
    /// The last page, and its number.
    page: Page,
    number: u64,
    /// The statements and operations that are in no page.
    unwritten: VecDeque<OpId>,
    /// Those that are in a page, and on their way into the store.
    returned: BTreeSet<OpId>,
    write_at: Option<Duration>,
    review_at: Duration,
    /// Why the last write has failed.
    pub(super) failure: Option<VaultError>,
    /// Whether the last review could not read a copy of a page.
    pub(super) was_damaged: bool,
}

impl History {
    /// Reviews the pages in a vault. Also returns the items that the store lacks.
    pub(super) fn review(cx: &Context, replica: &Replica, vault: &mut dyn AnyVault) -> (Self, Items) {
        let is_removed = |id: &OpId| replica.prune_list.of(id) == Some(Fate::Removed);
        let operation_id = |bytes: &ByteVec| Some(cx.store.unverified(bytes)?.id());
        let statement_id = |bytes: &ByteVec| Some(Unverified::<Statement>::from_bytes(bytes).ok()?.id());
        let (mut written, mut returned, mut lacking) = (BTreeSet::new(), BTreeSet::new(), Items::default());
        let (count, mut last, mut was_damaged) = (count_pages(vault), None, false);
        for number in 0..count {
            // A page that is lost becomes empty, so that a recovery finds no gap. If the disk may
            // still have it, it stays as it is.
            let copies = COPIES.map(|copy| vault.get(&name(copy, number)));
            let mut has_changed = copies[0] != copies[1] || !matches!(copies[0], Ok(Some(_)));
            was_damaged |= has_changed;
            let mut page = match Page::decode(copies, number) {
                Ok(page) => page,
                Err(VaultError::Damaged(_)) => Page::empty(replica.id),
                Err(_) => continue,
            };
            let Items { statements, operations } = &mut page.items;
            let before = operations.len();
            operations.retain(|bytes| operation_id(bytes).is_some_and(|id| !is_removed(&id)));
            has_changed |= operations.len() < before;
            for (id, bytes) in statements.iter().filter_map(|it| Some((statement_id(it)?, it))) {
                if written.insert(id) && replica.members.graph.get(&id).is_none() {
                    returned.insert(id);
                    lacking.statements.push(bytes.clone());
                }
            }
            for (id, bytes) in operations.iter().filter_map(|it| Some((operation_id(it)?, it))) {
                if written.insert(id) && !cx.store.has(&id) {
                    returned.insert(id);
                    lacking.operations.push(bytes.clone());
                }
            }
            if has_changed {
                // If this fails, the next review tries again.
                let _ = page.write(vault, number);
            }
            last = (number + 1 == count).then_some((page, number));
        }
        let stored = replica.members.graph.ids().chain(cx.store.ids_under(&replica.id, &BlindPath::root()));
        let unwritten: VecDeque<OpId> =
            stored.filter(|id| !written.contains(id) && !is_removed(id)).collect();
        let (page, number) = last.unwrap_or((Page::empty(replica.id), count));
        let (write_at, review_at) =
            ((!unwritten.is_empty()).then_some(cx.now + WRITE_AFTER), cx.now + REVIEW_EVERY);
        (Self { page, number, unwritten, returned, write_at, review_at, failure: None, was_damaged }, lacking)
    }

    pub(super) fn timeout(&self) -> Duration {
        self.write_at.map_or(self.review_at, |at| at.min(self.review_at))
    }

    pub(super) fn count_unwritten(&self) -> usize {
        self.unwritten.len()
    }

    pub(super) fn is_behind(&self) -> bool {
        !self.unwritten.is_empty()
    }

    /// Whether it is time for a review, or somebody has removed the pages.
    pub(super) fn is_review_due(&self, now: Duration, vault: &dyn AnyVault) -> bool {
        self.review_at <= now || !self.is_behind() && vault.read(&name(COPIES[0], 0), 0, 0) == Ok(None)
    }

    /// Plans to write a statement or operation that the store has taken.
    pub(super) fn note(&mut self, now: Duration, id: OpId) {
        if !self.returned.remove(&id) {
            self.unwritten.push_back(id);
            self.write_at.get_or_insert(now + WRITE_AFTER);
        }
    }

    /// Writes what is due. Returns whether that has completed the copy.
    pub(super) fn write_due(&mut self, cx: &Context, replica: &Replica, vault: &mut dyn AnyVault) -> bool {
        if self.write_at.take_if(|at| *at <= cx.now).is_none() {
            return false;
        }
        self.failure = (0..AT_ONCE).try_for_each(|_| self.fill_page(cx, replica, vault)).err();
        let pause = if self.failure.is_some() { RETRY_AFTER } else { Duration::from_millis(1) };
        self.write_at = self.is_behind().then_some(cx.now + pause);
        !self.is_behind()
    }

    fn fill_page(
        &mut self,
        cx: &Context,
        replica: &Replica,
        vault: &mut dyn AnyVault,
    ) -> Result<(), VaultError> {
        if !self.is_behind() {
            return Ok(());
        }
        if self.page.items.bytes() >= PAGE_BYTES {
            (self.page, self.number) = (Page::empty(replica.id), self.number + 1);
        }
        let items = &mut self.page.items;
        let (before, mut bytes, mut taken) =
            ((items.statements.len(), items.operations.len()), items.bytes(), 0);
        while let Some(id) = self.unwritten.get(taken).filter(|_| bytes < PAGE_BYTES) {
            taken += 1;
            if let Some(statement) = replica.members.graph.get(id) {
                bytes += statement.bytes().len();
                items.statements.push(statement.bytes().to_vec().into());
            } else if let Some(operation) = cx.store.operation(id) {
                bytes += operation.bytes().len();
                items.operations.push(operation.bytes().to_vec().into());
            }
        }
        let written = self.page.write(vault, self.number);
        if written.is_ok() {
            self.unwritten.drain(..taken);
        } else {
            self.page.items.statements.truncate(before.0);
            self.page.items.operations.truncate(before.1);
        }
        written
    }
}

/// Returns the space whose history is in a vault.
pub(super) fn space_in(vault: &dyn AnyVault) -> Option<SpaceId> {
    let page = (0..count_pages(vault)).find_map(|number| Page::read(vault, number).ok())?;
    Some(SpaceId::from_bytes(page.space.0))
}

/// Returns the items of all pages, and whether every page could be read.
pub(super) fn read_all(vault: &dyn AnyVault) -> (Items, bool) {
    let (mut all, mut is_whole) = (Items::default(), true);
    for number in 0..count_pages(vault) {
        match Page::read(vault, number) {
            Ok(Page { items, .. }) => all.add(items),
            Err(_) => is_whole = false,
        }
    }
    (all, is_whole)
}

impl Items {
    pub(crate) fn add(&mut self, more: Self) {
        self.statements.extend(more.statements);
        self.operations.extend(more.operations);
    }

    fn bytes(&self) -> usize {
        self.statements.iter().chain(&self.operations).map(|item| item.len()).sum()
    }
}

impl Page {
    fn empty(space: SpaceId) -> Self {
        Self { space: space.into(), items: Items::default() }
    }

    fn read(vault: &dyn AnyVault, number: u64) -> Result<Self, VaultError> {
        Self::decode(COPIES.map(|copy| vault.get(&name(copy, number))), number)
    }

    /// Takes the first copy that is intact. One that is missing counts as damaged.
    fn decode(copies: [Result<Option<Vec<u8>>, VaultError>; 2], number: u64) -> Result<Self, VaultError> {
        let damaged = VaultError::Damaged(name(COPIES[0], number));
        let [first, second] =
            copies.map(|copy| copy?.and_then(|bytes| minicbor::decode(&bytes).ok()).ok_or(damaged));
        first.or_else(|error| second.map_err(|_| error))
    }

    fn write(&self, vault: &mut dyn AnyVault, number: u64) -> Result<(), VaultError> {
        let bytes = minicbor::to_vec(self).expect("writing to a vector cannot fail");
        COPIES.into_iter().try_for_each(|copy| vault.put_beyond_room(&name(copy, number), &bytes))
    }
}

fn name(copy: &[u8; 23], number: u64) -> [u8; 32] {
    let mut name = [NAME_END; 32];
    name[..23].copy_from_slice(copy);
    name[23..31].copy_from_slice(&number.to_be_bytes());
    name
}

/// Returns the number after that of the last page. A name that leaves a gap of thousands is not
/// from a keeper, and is ignored.
pub(super) fn count_pages(vault: &dyn AnyVault) -> u64 {
    const MOST_MISSING: u64 = 1 << 16;
    let count = |copy: &[u8; 23]| {
        let mut before_first = name(copy, 0);
        before_first[31] = 0;
        let names = vault.names(Some(before_first)).take_while(|name| name.starts_with(copy));
        let numbers = names.filter_map(|name| Some(u64::from_be_bytes(*name[23..].first_chunk()?)));
        numbers.fold(0, |count, number| if number < count + MOST_MISSING { number + 1 } else { count })
    };
    count(COPIES[0]).max(count(COPIES[1]))
}
