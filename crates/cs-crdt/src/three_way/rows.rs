//! Matches the entries of three versions, and merges their order.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use super::{
    script::{Hunk, Search},
    tree::{Body, Entries, Entry, Node},
};

/// Members that may identify a record, in order of preference.
const NAMES: [&str; 3] = ["id", "key", "name"];

/// For each version, a number for each entry: the same number means the same entry.
pub(crate) type Names = [Vec<u32>; 3];

/// One entry: its index in each version that has it.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    pub(crate) base: Option<usize>,
    pub(crate) left: Option<usize>,
    pub(crate) right: Option<usize>,
}

/// Names the members of objects by their keys.
pub(crate) fn by_key(versions: [&Entries<'_>; 3]) -> Names {
    versions.map(|entries| entries.all.iter().filter_map(|entry| Some(entry.key.as_ref()?.1)).collect())
}

/// Names records by a member that all of them have. Its value must be unique within each version.
pub(crate) fn by_record(versions: [&Entries<'_>; 3]) -> Option<Names> {
    let named = |name: &str, entry: &Entry<'_>| match &entry.value.body {
        Body::Object(members) => members.all.iter().find_map(|member| {
            let (key, value) = (member.key.as_ref()?, &member.value);
            (key.0 == name && matches!(value.body, Body::Scalar)).then_some(value.kind)
        }),
        _ => None,
    };
    NAMES.iter().find_map(|name| {
        let names = |entries: &Entries<'_>| -> Option<Vec<u32>> {
            let names: Vec<u32> =
                entries.all.iter().map(|entry| named(name, entry)).collect::<Option<_>>()?;
            let mut sorted = names.clone();
            sorted.sort_unstable();
            sorted.dedup();
            (sorted.len() == names.len()).then_some(names)
        };
        let [base, left, right] = versions.map(names);
        Some([base?, left?, right?])
    })
}

/// Names other items by their index in the base. `None` if both sides put an equal item at
/// different places: both may have moved the same one.
pub(crate) fn by_place(versions: [&Entries<'_>; 3], search: &mut Search) -> Option<Names> {
    let [base, left, right] = versions.map(|entries| &entries.all);
    let is_plain = |entry: &Entry<'_>| !entry.value.text.starts_with(['"', '[', '{']);
    let all = || base.iter().chain(left).chain(right);
    if base.len() == left.len() && base.len() == right.len() && all().all(is_plain) {
        // The list may be a point, a colour or the days of a week: each index has its own meaning.
        let places: Vec<u32> = (0..base.len() as u32).collect();
        return Some([places.clone(), places.clone(), places]);
    }
    let mut numbers = BTreeMap::new();
    let [old, mine, theirs] = [base, left, right].map(|entries| -> Vec<u32> {
        let number = |entry: &Entry<'_>| {
            let next = numbers.len() as u32;
            *numbers.entry(entry.value.kind).or_insert(next)
        };
        entries.iter().map(number).collect()
    });
    search.widen(numbers.len());
    let scripts = [&mine, &theirs].map(|new| search.hunks(&old, new));
    let places = 0..old.len() as u32;
    let mut fresh = places.end..;
    let mut left_names = names(&scripts[0], old.len(), &mut fresh);
    let mut right_names = names(&scripts[1], old.len(), &mut fresh);
    // Equal items that both sides put at one place count once.
    let mut others = scripts[0].iter().peekable();
    for hunk in &scripts[1] {
        while others.next_if(|other| other.old.start < hunk.old.start).is_some() {}
        let Some(other) = others.peek().filter(|other| other.old == hunk.old) else { continue };
        let (a, b) = (mine.get(other.new.clone())?, theirs.get(hunk.new.clone())?);
        let head = a.iter().zip(b).take_while(|(a, b)| a == b).count();
        let rest = a.len().min(b.len()) - head;
        let tail = a.iter().rev().zip(b.iter().rev()).take(rest).take_while(|(a, b)| a == b).count();
        let mine = left_names.get_mut(other.new.clone())?;
        let theirs = right_names.get_mut(hunk.new.clone())?;
        // If one side's items have names from the base, both sides use these, and not new ones.
        let is_named = other.old.len() == other.new.len() || hunk.old.len() != hunk.new.len();
        let (from, to) = if is_named { (mine, theirs) } else { (theirs, mine) };
        let (from_tail, to_tail) = (from.len() - tail, to.len() - tail);
        to.get_mut(..head)?.copy_from_slice(from.get(..head)?);
        to.get_mut(to_tail..)?.copy_from_slice(from.get(from_tail..)?);
    }
    let added = |names: &[u32], others: &[u32], items: &[u32]| -> Vec<u32> {
        let others: BTreeSet<u32> = others.iter().copied().collect();
        let is_added = |name: &u32| !places.contains(name) && !others.contains(name);
        names.iter().zip(items).filter(|(name, _)| is_added(name)).map(|(_, item)| *item).collect()
    };
    let (mut a, b) = (added(&left_names, &right_names, &mine), added(&right_names, &left_names, &theirs));
    a.sort_unstable();
    if b.iter().any(|item| a.binary_search(item).is_ok()) {
        return None;
    }
    Some([places.collect(), left_names, right_names])
}

/// Names the items of one side. Unchanged ones are named by their place in the base, and so are
/// those that were replaced one by one.
fn names(script: &[Hunk], count: usize, fresh: &mut impl Iterator<Item = u32>) -> Vec<u32> {
    let mut names = Vec::new();
    let mut at = 0;
    for hunk in script {
        names.extend(at as u32..hunk.old.start as u32);
        if hunk.old.len() == hunk.new.len() {
            names.extend(hunk.old.start as u32..hunk.old.end as u32);
        } else {
            names.extend(fresh.take(hunk.new.len()));
        }
        at = hunk.old.end;
    }
    names.extend(at as u32..count as u32);
    names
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
            rows.push(Row { base: at(&base), left: at(&left), right: at(&right) });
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
