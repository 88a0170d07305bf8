//! Matches the entries of three versions, and merges their order.

use alloc::{collections::BTreeMap, vec::Vec};

use super::tree::{Body, Entries, Node};

/// For each version, a number for each entry: the same number means the same entry.
pub(crate) type Names = [Vec<u32>; 3];

/// One entry: its index in each version that has it.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    pub(crate) name: u32,
    pub(crate) base: Option<usize>,
    pub(crate) left: Option<usize>,
    pub(crate) right: Option<usize>,
}

/// Names the members of objects by their keys.
pub(crate) fn by_key(versions: [&Entries<'_>; 3]) -> Names {
    versions.map(|entries| entries.all.iter().filter_map(|entry| Some(entry.key.as_ref()?.1)).collect())
}

/// The entries that either side has, in their merged order. Also returns whether both sides changed
/// the order in different ways.
///
/// An entry that one side moved is where that side put it. An entry that only one side has follows
/// the same entry as on that side. If both sides put entries after the same one, the entry whose
/// text sorts first comes first.
pub(crate) fn rows(versions: [&Entries<'_>; 3], names: &Names) -> (Vec<Row>, bool) {
    let [base, left, right] = names.each_ref().map(|names| -> BTreeMap<u32, usize> {
        names.iter().enumerate().map(|(at, name)| (*name, at)).collect()
    });
    let [old, mine, theirs] = names;
    let text = |side: usize, name: &u32| -> (&str, &str) {
        let at = if side == 1 { left.get(name) } else { right.get(name) };
        let entry = at.and_then(|at| versions.get(side)?.all.get(*at));
        entry.map_or(("", ""), |entry| (entry.head, entry.value.text))
    };
    let texts = |side: usize, names: &[u32]| -> Vec<(&str, &str)> {
        names.iter().map(|name| text(side, name)).collect()
    };
    let shared = |names: &[u32]| -> Vec<u32> {
        names.iter().copied().filter(|name| left.contains_key(name) && right.contains_key(name)).collect()
    };
    let known = |names: &[u32]| -> Vec<u32> {
        names.iter().copied().filter(|name| base.contains_key(name)).collect()
    };
    let (order, mine_shared, theirs_shared) = (shared(old), shared(mine), shared(theirs));
    let is_moved = [&mine_shared, &theirs_shared].map(|names| known(names) != order);
    let is_torn = is_moved == [true; 2] && mine_shared != theirs_shared;
    let is_lower = || texts(1, &mine_shared) <= texts(2, &theirs_shared);
    let is_left = if is_moved[0] == is_moved[1] { is_lower() } else { is_moved[0] };
    let spine = if is_left { mine_shared } else { theirs_shared };
    let runs = |names: &[u32], other: &BTreeMap<u32, usize>| {
        let mut runs: BTreeMap<Option<u32>, Vec<u32>> = BTreeMap::new();
        let mut after = None;
        for name in names {
            if other.contains_key(name) {
                after = Some(*name);
            } else {
                runs.entry(after).or_default().push(*name);
            }
        }
        runs
    };
    let (mut mine, mut theirs) = (runs(mine, &right), runs(theirs, &left));
    let mut rows = Vec::new();
    for after in core::iter::once(None).chain(spine.into_iter().map(Some)) {
        let [a, b] = [&mut mine, &mut theirs].map(|runs| runs.remove(&after).unwrap_or_default());
        let (first, second) = if texts(1, &a) <= texts(2, &b) { (a, b) } else { (b, a) };
        for name in after.into_iter().chain(first).chain(second) {
            let at = |names: &BTreeMap<u32, usize>| names.get(&name).copied();
            rows.push(Row { name, base: at(&base), left: at(&left), right: at(&right) });
        }
    }
    (rows, is_torn)
}

/// The entries of a list or an object, if the node is of the wanted kind.
pub(crate) fn entries<'n, 'a>(node: &'n Node<'a>, is_list: bool) -> Option<&'n Entries<'a>> {
    match &node.body {
        Body::List(entries) if is_list => Some(entries),
        Body::Object(entries) if !is_list => Some(entries),
        _ => None,
    }
}
