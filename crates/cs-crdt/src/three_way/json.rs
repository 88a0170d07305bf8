//! Merges JSON by its values. Parts that neither side changed keep their formatting.

use alloc::{collections::BTreeSet, format, string::String, vec::Vec};

use super::{
    Conflict, MAX_SIZE, MergeError, Merged, Place,
    items::by_identity,
    lines::changed,
    merged::{Open, Part},
    rows::{Row, by_key, entries, rows},
    tree::{Entries, Entry, Kinds, Node, Tree},
};
use crate::diff::Search;

/// Merges two versions of a JSON file that both come from `base`: objects key by key, lists item by
/// item.
///
/// Records of a list are matched by the fields that identify them, such as an ID or a title
/// (CRDT-29). If both sides added items at one place, all of them stay. A list of numbers, booleans
/// and nulls that keeps its length merges index by index, since it may be a point or a size.
/// Numbers compare by value: 1 equals 1.0.
///
/// A conflict is a value that both sides changed differently, or that one changed and the other
/// removed or may have replaced. A list that both reordered differently is also a conflict.
///
/// Indentation, the order of keys and the way numbers are written stay. Swapping the sides gives
/// the same bytes.
///
/// Takes about 0.2 s and 80 MB for each MiB of a version.
///
/// # Errors
/// Nothing was merged; [`text`](super::text) can merge most files that are refused here.
/// [`MergeError::NotJson`], [`MergeError::Comment`] and [`MergeError::RepeatedKey`] for files
/// without a clear meaning as JSON; [`MergeError::TooLarge`] above [`MAX_SIZE`], 64 levels or
/// 262,144 values. If only one side changed, that side is the result without any check.
pub fn json(base: &[u8], left: &[u8], right: &[u8]) -> Result<Merged, MergeError> {
    if left == right || right == base {
        return Ok(Merged::whole(left));
    }
    if left == base {
        return Ok(Merged::whole(right));
    }
    if [base, left, right].iter().any(|text| text.len() > MAX_SIZE) {
        return Err(MergeError::TooLarge);
    }
    let mut kinds = Kinds::default();
    let base = Tree::read(base, &mut kinds)?;
    let left = Tree::read(left, &mut kinds)?;
    let right = Tree::read(right, &mut kinds)?;
    let searches = [(); 2].map(|()| Search::new(kinds.count()));
    let mut merge = Merge { searches, path: String::new(), same: String::new(), parts: Vec::new() };
    merge.same.push_str(changed(&base.before, left.before, right.before));
    merge.value(Some(&base.root), &left.root, &right.root, false);
    merge.same.push_str(changed(&base.after, left.after, right.after));
    merge.end_same();
    Ok(Merged::new(merge.parts, None))
}

struct Merge {
    searches: [Search; 2],
    /// The pointer to the value that is being merged.
    path: String,
    /// Merged text that is not in `parts` yet.
    same: String,
    parts: Vec<Part>,
}

/// Returns the side that changed. If both did, or if there is no base, returns the text that sorts
/// first.
fn agreed<T: Ord>(base: Option<T>, left: T, right: T) -> T {
    match base {
        Some(base) => changed(&base, left, right),
        None => left.min(right),
    }
}

impl Merge {
    /// Merges a value. If it `is_doubted`, the sides may be different records, and only one of them
    /// can stay. Recursion is bounded by the depth of the trees.
    fn value(&mut self, base: Option<&Node<'_>>, left: &Node<'_>, right: &Node<'_>, is_doubted: bool) {
        let is_old = |node: &Node<'_>| base.is_some_and(|base| base.text == node.text);
        if left.text == right.text || is_old(right) {
            return self.same.push_str(left.text);
        }
        if is_old(left) {
            return self.same.push_str(right.text);
        }
        let are_both_new = base.is_none_or(|base| base.kind != left.kind && base.kind != right.kind);
        for is_list in [false, true] {
            if !(is_doubted && are_both_new)
                && let (Some(mine), Some(theirs)) = (entries(left, is_list), entries(right, is_list))
                && self.entries(base.and_then(|base| entries(base, is_list)), mine, theirs, is_list)
            {
                return;
            }
        }
        let text = base.map(|base| base.text);
        if left.kind == right.kind {
            self.same.push_str(agreed(text, left.text, right.text));
        } else if base.is_some_and(|base| base.kind == left.kind) {
            self.same.push_str(right.text);
        } else if base.is_some_and(|base| base.kind == right.kind) {
            self.same.push_str(left.text);
        } else {
            let [mine, theirs] = [left, right].map(|node| node.text.as_bytes().into());
            self.open([text.unwrap_or_default(), left.text, right.text], None, mine, theirs);
        }
    }

    /// Merges the entries between two brackets. Returns `false`, and writes nothing, if the list or
    /// object can only be chosen as a whole.
    fn entries(
        &mut self,
        base: Option<&Entries<'_>>,
        left: &Entries<'_>,
        right: &Entries<'_>,
        is_list: bool,
    ) -> bool {
        let none = Entries { all: Vec::new(), close: "" };
        let versions = [base.unwrap_or(&none), left, right];
        let names = match is_list {
            false => Some((by_key(versions), BTreeSet::new())),
            true => by_identity(versions, base.is_some(), &mut self.searches),
        };
        let Some((names, doubted)) = names else { return false };
        let (rows, is_torn) = rows(versions, &names);
        if is_torn && is_list {
            return false;
        }
        let style = Style::of(versions);
        self.same.push(if is_list { '[' } else { '{' });
        let mut written = Written::Nothing;
        for row in rows {
            self.row(versions, row, doubted.contains(&row.name), &style, &mut written);
        }
        self.same.push_str(if written == Written::Nothing { "" } else { style.close });
        self.same.push(if is_list { ']' } else { '}' });
        true
    }

    fn row(
        &mut self,
        versions: [&Entries<'_>; 3],
        row: Row,
        is_doubted: bool,
        style: &Style<'_>,
        written: &mut Written,
    ) {
        let at = [row.base, row.left, row.right];
        let find = |side: usize| versions.get(side)?.all.get((*at.get(side)?)?);
        let (base, left, right) = (find(0), find(1), find(2));
        let lead = |side: usize| style.lead(find(side)?, at.get(side).copied().flatten()?);
        let length = self.path.len();
        let (Some(entry), Some(index)) = (left.or(right), row.left.or(row.right)) else { return };
        match &entry.key {
            Some((key, _)) => self.path.push_str(&format!("/{}", key.replace('~', "~0").replace('/', "~1"))),
            None => self.path.push_str(&format!("/{index}")),
        }
        match (left, right) {
            (Some(left), Some(right)) => {
                let (Some(mine), Some(theirs)) = (lead(1), lead(2)) else { return };
                self.begin(agreed(lead(0), mine, theirs), written);
                self.same.push_str(agreed(base.map(|base| base.head), left.head, right.head));
                self.value(base.map(|base| &base.value), &left.value, &right.value, is_doubted);
                self.same.push_str(agreed(base.map(|base| base.tail), left.tail, right.tail));
            }
            _ => {
                let Some(lead) = lead(if left.is_some() { 1 } else { 2 }) else { return };
                let text = [entry.head, entry.value.text, entry.tail].concat();
                match base {
                    None => {
                        self.begin(lead, written);
                        self.same.push_str(&text);
                    }
                    // One side removed the entry, and the other did not change it.
                    Some(base) if base.value.kind == entry.value.kind => (),
                    Some(base) => {
                        let value = |side: Option<&Entry<'_>>| side.map_or("", |_| entry.value.text);
                        let bytes =
                            |side: Option<&Entry<'_>>| side.map_or(Vec::new(), |_| text.clone().into());
                        let shown = [base.value.text, value(left), value(right)];
                        let lead = (lead.0.into(), lead.1.into());
                        self.open(shown, Some(lead), bytes(left), bytes(right));
                        *written = (*written).max(Written::Perhaps);
                    }
                }
            }
        }
        self.path.truncate(length);
    }

    /// Begins an entry that stays. `first` is the space before it if it is the first one, `next`
    /// otherwise.
    fn begin(&mut self, (first, next): (&str, &str), written: &mut Written) {
        match written {
            Written::Nothing => self.same.push_str(first),
            Written::Perhaps => {
                self.end_same();
                self.parts.push(Part::Entry(first.into(), next.into()));
            }
            Written::Surely => {
                self.same.push(',');
                self.same.push_str(next);
            }
        }
        *written = Written::Surely;
    }

    fn open(&mut self, shown: [&str; 3], entry: Option<(Vec<u8>, Vec<u8>)>, left: Vec<u8>, right: Vec<u8>) {
        let [base, mine, theirs] = shown.map(String::from);
        let conflict = Conflict { place: Place::Pointer(self.path.clone()), base, left: mine, right: theirs };
        self.end_same();
        self.parts.push(Part::Open(Open { conflict, entry, left, right }));
    }

    fn end_same(&mut self) {
        self.parts.push(Part::Same(core::mem::take(&mut self.same).into_bytes()));
    }
}

/// Whether an entry was already written between two brackets.
#[derive(Clone, Copy, PartialEq, PartialOrd, Eq, Ord)]
enum Written {
    Nothing,
    /// Unknown until the conflicts are settled.
    Perhaps,
    Surely,
}

/// The space between two brackets, for entries whose own space does not fit their new place.
struct Style<'a> {
    first: &'a str,
    next: &'a str,
    close: &'a str,
}

impl<'a> Style<'a> {
    fn of(versions: [&Entries<'a>; 3]) -> Self {
        let agree = |of: fn(&Entries<'a>) -> Option<&'a str>| match versions.map(of) {
            [base, Some(left), Some(right)] => Some(agreed(base, left, right)),
            [base, left, right] => left.or(right).or(base),
        };
        let first = agree(|entries| Some(entries.all.first()?.lead)).unwrap_or_default();
        let next = agree(|entries| Some(entries.all.get(1)?.lead));
        let close = agree(|entries| entries.all.first().map(|_| entries.close)).unwrap_or_default();
        Self { first, next: next.unwrap_or(if first.contains('\n') { first } else { " " }), close }
    }

    /// The space before an entry if it is the first one, and if it is not.
    fn lead<'s>(&'s self, entry: &Entry<'s>, index: usize) -> Option<(&'s str, &'s str)> {
        Some(if index == 0 { (entry.lead, self.next) } else { (self.first, entry.lead) })
    }
}
