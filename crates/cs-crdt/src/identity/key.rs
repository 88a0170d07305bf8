//! Chooses the fields that identify the records of a list.
//!
//! A field too many turns a merge into a conflict. A field too few puts an edit into the wrong
//! record. So the key has every field that may identify a record, unless one clearly does:
//!
//! 1. An ID decides alone: a field such as `id` in which all records differ. From three records on,
//!    so does a field such as `taskId` or `invoice_no`.
//! 2. Otherwise the key has the fields that are called like an ID or a name, the first field, and
//!    numbers that count up.
//! 3. If none of these clearly identifies, the key also has each string in which most records
//!    differ. If there is no such string, it has each such number.
//! 4. If records have no such string, name or serial number, the key is all the rest of them:
//!    everything but flags and measures.

use alloc::{collections::BTreeMap, vec::Vec};

use super::{Field, Item, Shape};

/// Members that are IDs, in order of preference.
const IDS: [&str; 8] = ["id", "key", "_id", "uuid", "ID", "Id", "guid", "uid"];

/// The role of a field by the last word of its name.
const WORDS: [(Role, &str); 3] = [
    (Role::Id, "id uuid guid uid key no nr number ref serial sku isbn slug"),
    (Role::Name, "name title label subject task"),
    (
        Role::Property,
        "x y z n width height size count qty quantity amount price total score value status state done \
         priority type kind color colour updated modified",
    ),
];

/// In a shorter list, many fields differ in all records by chance.
const RECORDS_MIN: usize = 3;

/// What the name of a field suggests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Id,
    Name,
    /// A measure or a state. It describes a record, and does not identify it.
    Property,
    Unknown,
}

/// The fields that identify the records of a list.
pub(crate) struct Key<'a> {
    fields: BTreeMap<Field<'a>, Role>,
    strength: Strength,
}

/// What it means if a record has another key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strength {
    /// It is another record.
    Id,
    /// It is another record, or it was renamed.
    Distinctive,
    /// Nothing: most edits change the key.
    Content,
}

/// Some fields of a record with their values, sorted.
type Values<'a, V> = Vec<(Field<'a>, V)>;

impl<'a> Key<'a> {
    /// Chooses the key for some versions of a list. The first is the oldest, and the order of the
    /// others does not matter.
    pub(crate) fn choose<I: Item<'a>>(versions: &[&[I]]) -> Self {
        // `max_by_key` returns the last of equals.
        let ids = IDS.iter().rev().map(|id| Field::Member(id));
        let ids = ids.filter_map(|id| Some((id, count_ids(versions, id)?)));
        if let Some((id, 1..)) = ids.max_by_key(|(_, count)| *count) {
            return Self { fields: [(id, Role::Id)].into(), strength: Strength::Id };
        }
        let columns = columns(versions);
        let any = |test: &dyn Fn(&Column) -> bool| columns.values().any(test);
        let key = |strength, test: &dyn Fn(&Column) -> bool| {
            let chosen = columns.iter().filter(|(_, column)| test(column));
            Self { fields: chosen.map(|(field, column)| (*field, column.role)).collect(), strength }
        };
        let is_id = |it: &Column| it.role == Role::Id && it.is_proven();
        if columns.values().filter(|it| is_id(it)).count() == 1 {
            return key(Strength::Id, &is_id);
        }
        let is_named = |it: &Column| matches!(it.role, Role::Id | Role::Name);
        let is_clear = any(&|it| it.role == Role::Name && it.is_telling())
            || any(&|it| it.is_first && it.is_proven() && (it.has_strings || it.is_serial()));
        let has_strings = any(&|it| it.is_telling() && it.has_strings);
        let is_part = |it: &Column| {
            let counts_up = it.counts_up && it.is_telling() && (it.records > 1 || !is_clear);
            let may_identify = !is_clear && it.is_telling() && (it.has_strings || !has_strings);
            is_named(it) || it.is_first || counts_up || may_identify
        };
        if any(&|it| it.is_telling() && (it.has_strings || is_named(it) || it.is_serial())) {
            return key(Strength::Distinctive, &is_part);
        }
        key(Strength::Content, &|it| it.role != Role::Property || it.has_strings || it.has_records)
    }

    /// Returns the key of a record. `None` for other items, and for records without its fields.
    pub(crate) fn of<I: Item<'a>>(&self, item: I) -> Option<Values<'a, I::Value>> {
        let found = values(item, |field, shape| shape != Shape::Flag && self.fields.contains_key(&field));
        (item.shape() == Shape::Record && found.is_empty() == self.fields.is_empty()).then_some(found)
    }

    /// Whether this item has an ID, so that no item with another key can be an edit of it.
    pub(crate) fn is_id_of<I: Item<'a>>(&self, item: I) -> bool {
        self.strength == Strength::Id && self.of(item).is_some()
    }

    /// Whether an item with another key is probably not an edit of this one.
    pub(crate) fn tells_apart<I: Item<'a>>(&self, item: I) -> bool {
        self.strength != Strength::Content && self.of(item).is_some()
    }

    /// Returns the fields of the key that are called like an ID or a name.
    pub(super) fn names_of<I: Item<'a>>(&self, item: I) -> Values<'a, I::Value> {
        values(item, |field, _| matches!(self.fields.get(&field), Some(Role::Id | Role::Name)))
    }

    /// Returns the strings of a record whose key has only numbers.
    pub(super) fn texts_of_numbered<I: Item<'a>>(&self, item: I) -> Option<Values<'a, I::Value>> {
        let texts = values(item, |field, shape| shape == Shape::String && Role::of(field) != Role::Property);
        (!texts.is_empty() && texts.iter().all(|(field, _)| !self.fields.contains_key(field)))
            .then_some(texts)
    }
}

fn values<'a, I: Item<'a>>(item: I, is_wanted: impl Fn(Field<'a>, Shape) -> bool) -> Values<'a, I::Value> {
    let wanted = item.fields().filter(|(field, value)| is_wanted(*field, value.shape()));
    let mut values: Vec<_> = wanted.map(|(field, value)| (field, value.value())).collect();
    values.sort_unstable_by_key(|(field, _)| *field);
    // The keys of all records of a list may be in memory at once.
    values.shrink_to_fit();
    values
}

/// Counts the records that have a field. `None` if two records of a version are equal in it.
fn count_ids<'a, I: Item<'a>>(versions: &[&[I]], id: Field<'a>) -> Option<usize> {
    let count = |items: &&[I]| {
        let found = items.iter().filter_map(|item| item.fields().find(|(field, _)| *field == id));
        let found: Vec<I> = found.map(|(_, value)| value).filter(|it| it.shape() != Shape::Flag).collect();
        (count_different(&found) == found.len()).then_some(found.len())
    };
    versions.iter().map(count).sum()
}

fn count_different<'a, I: Item<'a>>(items: &[I]) -> usize {
    let mut values: Vec<_> = items.iter().map(|item| item.value()).collect();
    values.sort_unstable();
    values.dedup();
    values.len()
}

impl Role {
    fn of(field: Field<'_>) -> Self {
        let Field::Member(name) = field else { return Self::Unknown };
        let name = name.rsplit(['_', '-', ' ', '.', '@', '$']).next().unwrap_or(name);
        let is_hump = |two: &[u8]| matches!(two, [b'a'..=b'z', b'A'..=b'Z']);
        let word = name.as_bytes().windows(2).rposition(is_hump).and_then(|at| name.get(at + 1..));
        let is_it = |known: &str| known.eq_ignore_ascii_case(word.unwrap_or(name));
        let found = WORDS.iter().find(|(_, words)| words.split_ascii_whitespace().any(is_it));
        found.map_or(Self::Unknown, |(role, _)| *role)
    }
}

/// Facts about one field in all records of all versions. Flags count as absent.
struct Column {
    role: Role,
    /// The number of records that have it, in the oldest version.
    records: usize,
    has_strings: bool,
    has_records: bool,
    /// No two records of a version are equal in it.
    is_unique: bool,
    /// In each version, at least three quarters of its values are different.
    is_varied: bool,
    /// Most records of the oldest version have it, or that version has no records.
    is_usual: bool,
    /// In the oldest version, it grows by one from record to record.
    counts_up: bool,
    /// The author put it first.
    is_first: bool,
}

impl Column {
    fn new(field: Field<'_>, is_usual: bool) -> Self {
        Self {
            role: Role::of(field),
            records: 0,
            has_strings: false,
            has_records: false,
            is_unique: true,
            is_varied: true,
            is_usual,
            counts_up: false,
            is_first: false,
        }
    }

    fn is_telling(&self) -> bool {
        self.is_usual && self.is_varied && !self.has_records && self.role != Role::Property
    }

    /// Whether it has numbers that the author seems to use as IDs.
    fn is_serial(&self) -> bool {
        self.counts_up && self.records > 1
    }

    fn is_proven(&self) -> bool {
        self.is_telling() && self.is_unique && self.records >= RECORDS_MIN
    }
}

fn columns<'a, I: Item<'a>>(versions: &[&[I]]) -> BTreeMap<Field<'a>, Column> {
    let oldest = versions.first().copied().unwrap_or_default();
    let mut records = oldest.iter().filter(|item| item.shape() == Shape::Record);
    let count = records.clone().count();
    let mut columns = BTreeMap::new();
    for (version, items) in versions.iter().enumerate() {
        let mut cells: BTreeMap<Field<'a>, Vec<I>> = BTreeMap::new();
        let fields = items.iter().flat_map(|item| item.fields());
        for (field, value) in fields.filter(|(_, value)| value.shape() != Shape::Flag) {
            cells.entry(field).or_default().push(value);
        }
        for (field, cells) in cells {
            let column = columns.entry(field).or_insert_with(|| Column::new(field, count == 0));
            column.has_strings |= cells.iter().any(|cell| cell.shape() == Shape::String);
            column.has_records |= cells.iter().any(|cell| cell.shape() == Shape::Record);
            let different = if column.has_records { 0 } else { count_different(&cells) };
            column.is_unique &= different == cells.len();
            column.is_varied &= 4 * different >= 3 * cells.len();
            if version == 0 {
                (column.records, column.is_usual) = (cells.len(), 2 * cells.len() > count);
                column.counts_up = counts_up(&cells);
            }
        }
    }
    if let Some(column) = records.next().and_then(|record| columns.get_mut(&first_field(*record)?)) {
        column.is_first = column.role != Role::Property && !column.has_records;
    }
    columns
}

fn counts_up<'a, I: Item<'a>>(cells: &[I]) -> bool {
    let Some(Shape::Number(Some(first))) = cells.first().map(|cell| cell.shape()) else { return false };
    cells.iter().zip(0..).all(|(cell, step)| cell.shape() == Shape::Number(first.checked_add(step)))
}

/// Returns the first field, unless the members are sorted: then nobody chose their order.
fn first_field<'a, I: Item<'a>>(record: I) -> Option<Field<'a>> {
    let fields = || record.fields().map(|(field, _)| field);
    fields().next().filter(|first| *first == Field::Index(0) || !fields().is_sorted())
}
