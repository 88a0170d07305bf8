//! Defines what the index contains: records by ID, operations in order, documents, heads,
//! statements and local facts. All of it follows from the records of the log, in whatever order
//! they are added.

use crate::format::{Kind, Place, split_local};
use crate::index::{Index, IndexFault, Scan};
use crate::keys;
use crate::location::Location;
use crate::log::Position;
use crate::operation::{DocumentId, Filing, Operation};
use cs_identity::control::Statement;
use cs_identity::{BlindPath, OpId, Signable, SpaceId, Unverified};
use std::collections::BTreeMap;

/// An operation to which no other operation of its document refers.
const HEAD: u8 = 0;
/// An ID that an operation refers to, and that is not in this store.
const MISSING: u8 = 1;

/// The key and value of a local fact.
pub type LocalFact = (Vec<u8>, Vec<u8>);

/// Whether a record was new.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Staged {
    /// It was not known before.
    New,
    /// It was known, and nothing changed.
    Duplicate,
}

/// Why a record of the log was not added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplayFault {
    Index(IndexFault),
    /// This version cannot read the record, although the check of its batch is valid. A later
    /// version wrote it.
    Newer,
}

impl From<IndexFault> for ReplayFault {
    fn from(fault: IndexFault) -> Self {
        Self::Index(fault)
    }
}

#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) index: Index,
    /// The numbers of spaces, including those that are only staged.
    spaces: BTreeMap<SpaceId, u32>,
}

impl Catalog {
    pub(crate) fn new(index: Index) -> Result<Self, IndexFault> {
        let mut catalog = Self { index, spaces: BTreeMap::new() };
        catalog.load_spaces()?;
        Ok(catalog)
    }

    /// Drops everything that was staged since the last commit.
    pub(crate) fn drop_staged(&mut self) -> Result<(), IndexFault> {
        self.index.drop_staged();
        self.load_spaces()
    }

    /// Adds a record from the log.
    pub(crate) fn replay(&mut self, kind: u8, payload: &[u8], place: Place) -> Result<(), ReplayFault> {
        match Kind::from_byte(kind).ok_or(ReplayFault::Newer)? {
            Kind::Operation => {
                let filing = Filing::from_log(payload).map_err(|_| ReplayFault::Newer)?;
                if !self.contains(&filing.id)? {
                    self.add_operation(&filing, place)?;
                }
            }
            Kind::Statement => {
                let statement =
                    Unverified::<Statement>::from_bytes(payload).map_err(|_| ReplayFault::Newer)?;
                let space = statement.value().space.unwrap_or_else(|| statement.id().into());
                self.add_statement(space, statement.id(), place)?;
            }
            Kind::LocalPut => {
                let (key, value) = split_local(payload).ok_or(ReplayFault::Newer)?;
                self.index.put(&keys::local(key), value);
            }
            Kind::LocalRemove => self.index.remove(&keys::local(payload)),
        }
        Ok(())
    }

    pub(crate) fn contains(&self, id: &OpId) -> Result<bool, IndexFault> {
        self.index.contains(&keys::record(id))
    }

    pub(crate) fn place_of(&self, id: &OpId) -> Result<Option<(Kind, Place)>, IndexFault> {
        let parse = |value: &[u8]| {
            let (kind, place) = value.split_first()?;
            Some((Kind::from_byte(*kind)?, keys::decode_place(place)?))
        };
        // This program writes only entries that it can read, so any other one is damaged.
        self.index.read(&keys::record(id), parse)?.map(|found| found.ok_or(IndexFault::Damaged)).transpose()
    }

    /// Adds an operation that is not known yet.
    pub(crate) fn add_operation(&mut self, filing: &Filing, place: Place) -> Result<(), IndexFault> {
        let Filing { id, space, path, document, clock, .. } = filing;
        let (space, value) = (self.number_of(space), keys::encode_place(place));
        self.put_record(id, Kind::Operation, place);
        self.index.put(&keys::order(space, path, document, *clock, id), &value);
        self.index.put(&keys::version(space, document, *clock, id), &value);
        self.move_tips(space, filing)
    }

    fn move_tips(&mut self, space: u32, filing: &Filing) -> Result<(), IndexFault> {
        let own = keys::tip(space, &filing.document, &filing.id);
        if self.index.contains(&own)? {
            // Another operation already refers to this one, so it is not a head.
            self.index.remove(&own);
        } else {
            self.index.put(&own, &[HEAD]);
        }
        for parent in &filing.parents {
            let key = keys::tip(space, &filing.document, parent);
            // The caller has usually just read the parent, while its tip is on another page.
            if self.contains(parent)? {
                self.index.remove(&key);
            } else {
                self.index.put(&key, &[MISSING]);
            }
        }
        Ok(())
    }

    pub(crate) fn add_statement(
        &mut self,
        space: SpaceId,
        id: OpId,
        place: Place,
    ) -> Result<Staged, IndexFault> {
        if self.contains(&id)? {
            return Ok(Staged::Duplicate);
        }
        let number = self.number_of(&space);
        self.put_record(&id, Kind::Statement, place);
        self.index.put(&keys::statement(number, place), &keys::statement_value(&id, place));
        Ok(Staged::New)
    }

    fn put_record(&mut self, id: &OpId, kind: Kind, place: Place) {
        let value = [[kind as u8].as_slice(), &keys::encode_place(place)].concat();
        self.index.put(&keys::record(id), &value);
    }

    pub(crate) fn spaces(&self) -> impl Iterator<Item = SpaceId> + '_ {
        self.spaces.keys().copied()
    }

    /// Returns the statements of a space, in the order of their places in the log.
    pub(crate) fn statements(&self, space: &SpaceId) -> Result<Vec<(OpId, Place)>, IndexFault> {
        let Some(space) = self.spaces.get(space) else { return Ok(Vec::new()) };
        let prefix = [b"s".as_slice(), &space.to_be_bytes()].concat();
        self.collect_prefix(&prefix, |_, value| keys::statement_parts(value))
    }

    /// Returns the operations at and under a path, in key order. `None` if the space is unknown.
    pub(crate) fn operations(
        &self,
        space: &SpaceId,
        prefix: &BlindPath,
    ) -> Result<Option<Scan<'_>>, IndexFault> {
        let Some(space) = self.spaces.get(space) else { return Ok(None) };
        let (from, to) = keys::order_range(*space, prefix);
        self.index.scan(&from, &to).map(Some)
    }

    /// Passes the operations of each document to `visit`, in key order.
    pub(crate) fn visit_documents(
        &self,
        space: &SpaceId,
        mut visit: impl FnMut(&[Location]),
    ) -> Result<(), IndexFault> {
        let Some(mut scan) = self.operations(space, &BlindPath::root())? else { return Ok(()) };
        let parse = |key: &[u8], value: &[u8]| {
            Some((keys::document_in_order(key)?, Location(keys::order_id(key)?, keys::decode_place(value)?)))
        };
        let mut all = std::iter::from_fn(|| scan.next_with(parse)).peekable();
        let mut locations = Vec::new();
        while let Some(found) = all.next() {
            let (document, location) = found?.ok_or(IndexFault::Damaged)?;
            locations.push(location);
            if !matches!(all.peek(), Some(Ok(Some((next, _)))) if *next == document) {
                visit(&locations);
                locations.clear();
            }
        }
        Ok(())
    }

    /// Returns the documents at and under a path, ascending. Costs one seek for each document.
    pub(crate) fn documents(
        &self,
        space: &SpaceId,
        prefix: &BlindPath,
    ) -> Result<Vec<(BlindPath, DocumentId)>, IndexFault> {
        let Some(space) = self.spaces.get(space) else { return Ok(Vec::new()) };
        let (mut from, to) = keys::order_range(*space, prefix);
        let mut documents = Vec::new();
        while let Some(found) = self.index.scan(&from, &to)?.next_with(|key, _| keys::order_place(key)) {
            let (path, document) = found?.ok_or(IndexFault::Damaged)?;
            from = keys::order_document(*space, &path, &document);
            // Skips the other operations of this document. This key is above every clock and ID.
            from.extend_from_slice(&[u8::MAX; 41]);
            documents.push((path, document));
        }
        Ok(documents)
    }

    /// Returns the operations of a document by clock, then ID, at all paths that it ever had.
    pub(crate) fn document_operations(
        &self,
        space: &SpaceId,
        document: &DocumentId,
    ) -> Result<Vec<(OpId, Place)>, IndexFault> {
        let Some(space) = self.spaces.get(space) else { return Ok(Vec::new()) };
        let scan = self.index.scan_stem(&keys::versions(*space, document))?;
        collect(scan, usize::MAX, |key, value| keys::order_id(key).zip(keys::decode_place(value)))
    }

    /// Returns the operations of the document without a successor here, ascending.
    pub(crate) fn heads(&self, space: &SpaceId, document: &DocumentId) -> Result<Vec<OpId>, IndexFault> {
        self.tips(space, document, HEAD)
    }

    /// Returns the missing IDs to which operations of the document refer, ascending.
    pub(crate) fn missing(&self, space: &SpaceId, document: &DocumentId) -> Result<Vec<OpId>, IndexFault> {
        self.tips(space, document, MISSING)
    }

    fn tips(&self, space: &SpaceId, document: &DocumentId, wanted: u8) -> Result<Vec<OpId>, IndexFault> {
        let Some(space) = self.spaces.get(space) else { return Ok(Vec::new()) };
        let tips = self.collect_prefix(&keys::tips(*space, document), |key, value| {
            keys::order_id(key).map(|id| (id, value == [wanted]))
        })?;
        Ok(tips.into_iter().filter(|(_, is_wanted)| *is_wanted).map(|(id, _)| id).collect())
    }

    pub(crate) fn local(&self, key: &[u8]) -> Result<Option<Vec<u8>>, IndexFault> {
        self.index.read(&keys::local(key), <[u8]>::to_vec)
    }

    /// Returns up to `most` local facts with this prefix, starting at the key `from`.
    pub(crate) fn local_page(
        &self,
        prefix: &[u8],
        from: &[u8],
        most: usize,
    ) -> Result<Vec<LocalFact>, IndexFault> {
        let end = keys::after_prefix(&keys::local(prefix));
        let from = keys::local(from.max(prefix)).min(end.clone());
        collect(self.index.scan(&from, &end)?, most, |key, value| {
            Some((key.get(1..)?.to_vec(), value.to_vec()))
        })
    }

    /// Returns the position of the log up to which the index is complete. `None` if the index is
    /// new, or belongs to another version or log.
    pub(crate) fn position(&self, salt: &[u8; 32]) -> Result<Option<Position>, IndexFault> {
        Ok(self.index.read(keys::POSITION, |value| keys::decode_position(value, salt))?.flatten())
    }

    /// Writes everything that is committed to the index file, with the position up to which it is
    /// complete (STORE-12).
    pub(crate) fn checkpoint(&mut self, position: Position, salt: &[u8; 32]) -> Result<(), IndexFault> {
        self.index.put(keys::POSITION, &keys::encode_position(position, salt));
        self.index.commit_staged();
        self.index.checkpoint()
    }

    fn collect_prefix<T>(
        &self,
        prefix: &[u8],
        parse: impl Fn(&[u8], &[u8]) -> Option<T>,
    ) -> Result<Vec<T>, IndexFault> {
        collect(self.index.scan(prefix, &keys::after_prefix(prefix))?, usize::MAX, parse)
    }

    fn number_of(&mut self, space: &SpaceId) -> u32 {
        if let Some(number) = self.spaces.get(space) {
            return *number;
        }
        let number = self.spaces.len() as u32;
        self.index.put(&keys::space(number), space.as_bytes());
        self.spaces.insert(*space, number);
        number
    }

    fn load_spaces(&mut self) -> Result<(), IndexFault> {
        let spaces = self.collect_prefix(&[keys::SPACES], keys::space_parts)?;
        self.spaces = spaces.into_iter().collect();
        Ok(())
    }
}

/// Parses the first `most` entries.
fn collect<T>(
    mut scan: Scan<'_>,
    most: usize,
    parse: impl Fn(&[u8], &[u8]) -> Option<T>,
) -> Result<Vec<T>, IndexFault> {
    core::iter::from_fn(|| scan.next_with(&parse))
        .take(most)
        .map(|it| it?.ok_or(IndexFault::Damaged))
        .collect()
}

/// Returns whether the signature of a record is valid for its contents.
pub(crate) fn is_authentic(kind: Kind, payload: &[u8]) -> bool {
    match kind {
        Kind::Operation => is_signed::<Operation>(payload),
        Kind::Statement => is_signed::<Statement>(payload),
        Kind::LocalPut | Kind::LocalRemove => false,
    }
}

fn is_signed<T: Signable>(payload: &[u8]) -> bool {
    Unverified::<T>::from_bytes(payload).is_ok_and(|value| value.verify().is_ok())
}
