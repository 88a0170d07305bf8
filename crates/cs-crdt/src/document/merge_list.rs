//! Makes a list equal to a JSON array. Elements that are in both keep their names, and move if
//! their place has changed.

use alloc::{collections::BTreeMap, vec, vec::Vec};
use core::ops::Range;

use crate::{
    actor::Dot,
    diff::{Hunk, diff},
    document::observe::index_of,
    document::transaction::Transaction,
    fault::EditError,
    path::Hop,
    state::slot::Slot,
    value::{Scalar, Value, Worth},
};

/// Members that may identify a record (a map in a list), in order of preference.
const KEYS: [&str; 7] = ["id", "key", "_id", "uuid", "ID", "Id", "name"];

impl Transaction<'_> {
    /// Matches records by one of [`KEYS`], if no two have the same value there, and other elements
    /// by value.
    pub(crate) fn merge_list(&mut self, hops: &mut Vec<Hop>, want: &[Value]) -> Result<(), EditError> {
        let (dots, have) = self.shown_elements(hops);
        let pairs = pair(&have, want);
        self.remove_unpaired(hops, &dots, &pairs)?;
        let stays = longest_ascent(&pairs);
        let dot_of = |at: usize| pairs.get(at).copied().flatten().and_then(|old| dots.get(old)).copied();
        // For each wanted value, the next element that stays. New and moved elements go before it.
        let mut next: Vec<Option<Dot>> = vec![None; want.len()];
        for at in (1..want.len()).rev() {
            let after =
                if stays.get(at) == Some(&true) { dot_of(at) } else { next.get(at).copied().flatten() };
            next.get_mut(at - 1).into_iter().for_each(|next| *next = after);
        }
        let mut at = 0;
        while at < want.len() {
            let Some(old) = pairs.get(at).copied().flatten() else {
                let new = at..at
                    + pairs.get(at..).unwrap_or_default().iter().take_while(|old| old.is_none()).count();
                let index = self.index_before(hops, next.get(new.end - 1).copied().flatten());
                self.insert_at(hops, index, want.get(new.clone()).unwrap_or_default())?;
                at = new.end;
                continue;
            };
            let (Some(dot), Some(value)) = (dot_of(at), want.get(at)) else { break };
            if stays.get(at) != Some(&true) {
                self.move_before(hops, next.get(at).copied().flatten(), dot)?;
            }
            hops.push(Hop::Element(dot));
            let merged = if have.get(old).is_some_and(|have| Worth(have) == Worth(value)) {
                Ok(())
            } else {
                self.merge_at(hops, value)
            };
            hops.pop();
            merged?;
            at += 1;
        }
        Ok(())
    }

    /// The elements that are shown, with their values.
    fn shown_elements(&self, hops: &mut Vec<Hop>) -> (Vec<Dot>, Vec<Value>) {
        let list = self.slot(hops).and_then(Slot::list);
        let mut shown = (Vec::new(), Vec::new());
        for (dot, slot) in list.into_iter().flat_map(|list| list.live_elements()) {
            hops.push(Hop::Element(dot));
            if let Some(value) = self.shown(slot, hops) {
                shown.0.push(dot);
                shown.1.push(value);
            }
            hops.pop();
        }
        shown
    }

    /// Removes the elements that match no wanted value, the last ones first. Neighbours are removed
    /// together.
    fn remove_unpaired(
        &mut self,
        hops: &[Hop],
        dots: &[Dot],
        pairs: &[Option<usize>],
    ) -> Result<(), EditError> {
        let mut is_kept = vec![false; dots.len()];
        for old in pairs.iter().flatten() {
            is_kept.get_mut(*old).into_iter().for_each(|kept| *kept = true);
        }
        let mut gone: Vec<Range<usize>> = Vec::new();
        for (dot, _) in dots.iter().zip(is_kept).filter(|(_, is_kept)| !is_kept) {
            let Some(index) = self.slot(hops).and_then(|slot| index_of(slot, *dot)) else { continue };
            match gone.last_mut() {
                Some(range) if range.end == index => range.end += 1,
                _ => gone.push(index..index + 1),
            }
        }
        gone.into_iter().rev().try_for_each(|range| self.remove_elements(hops, range))
    }

    /// The index of `next`, or the end.
    fn index_before(&self, hops: &[Hop], next: Option<Dot>) -> usize {
        let slot = self.slot(hops);
        let index = next.and_then(|next| index_of(slot?, next));
        index.or_else(|| Some(slot?.list()?.len())).unwrap_or(0)
    }

    fn move_before(&mut self, hops: &[Hop], next: Option<Dot>, element: Dot) -> Result<(), EditError> {
        let index = self.index_before(hops, next);
        let Some(slot) = self.slot(hops) else { return Ok(()) };
        if index_of(slot, element).is_some_and(|own| own + 1 == index) {
            return Ok(());
        }
        let gap = slot.list().and_then(|list| list.runs.gap(index)).ok_or(EditError::OutOfRange)?;
        self.move_between(hops, element, gap.0, gap.1)
    }
}

/// Finds, for each wanted value, the present element that it stands for, if any.
fn pair(have: &[Value], want: &[Value]) -> Vec<Option<usize>> {
    let mut pairs = vec![None; want.len()];
    let named = best_names(have, want);
    if named.as_ref().is_none_or(|(_, _, new)| new.len() < want.len()) {
        pair_equals(have, want, &mut pairs);
    }
    let mut is_free = vec![true; have.len()];
    if let Some((key, old, new)) = &named {
        for (name, at) in new {
            pairs.get_mut(*at).into_iter().for_each(|pair| *pair = old.get(name).copied());
        }
        // A record with another `name` may be a renamed one. With another ID it is another record.
        for at in old.values().filter(|_| *key != "name") {
            is_free.get_mut(*at).into_iter().for_each(|free| *free = false);
        }
    }
    pair_neighbours(is_free, &mut pairs);
    pairs
}

/// The index of each record, by its name.
type Names<'a> = BTreeMap<Worth<'a>, usize>;

/// Returns the key that names the most records, with the present names and the wanted ones.
fn best_names<'a>(have: &'a [Value], want: &'a [Value]) -> Option<(&'static str, Names<'a>, Names<'a>)> {
    let (mut best, mut most) = (None, 0);
    for key in KEYS {
        if most < have.len() + want.len()
            && let Some(old) = names(have, key)
            && let Some(new) = names(want, key)
            && old.len() + new.len() > most
        {
            most = old.len() + new.len();
            best = Some((key, old, new));
        }
    }
    best
}

/// Returns the names that records have at `key`. `None` if there are none, or if two are equal.
fn names<'a>(values: &'a [Value], key: &str) -> Option<Names<'a>> {
    let mut names = BTreeMap::new();
    for (at, value) in values.iter().enumerate() {
        if let Some(name @ Value::Scalar(scalar)) = value.member(key)
            && *scalar != Scalar::Null
            && names.insert(Worth(name), at).is_some()
        {
            return None;
        }
    }
    (!names.is_empty()).then_some(names)
}

/// Pairs equal values: first those that kept their order, then those that moved.
fn pair_equals(have: &[Value], want: &[Value], pairs: &mut [Option<usize>]) {
    let [old, new]: [Vec<Worth<'_>>; 2] = [have, want].map(|values| values.iter().map(Worth).collect());
    let hunks = diff(&old, &new);
    let end = Hunk { old: have.len()..have.len(), new: want.len()..want.len() };
    let mut at = (0, 0);
    for Hunk { old, new } in hunks.iter().cloned().chain([end]) {
        for (old, new) in (at.0..old.start).zip(at.1..new.start) {
            pairs.get_mut(new).into_iter().for_each(|pair| *pair = Some(old));
        }
        at = (old.end, new.end);
    }
    let mut left: BTreeMap<Worth<'_>, Vec<usize>> = BTreeMap::new();
    for old in hunks.iter().flat_map(|hunk| hunk.old.clone()).rev() {
        have.get(old).into_iter().for_each(|value| left.entry(Worth(value)).or_default().push(old));
    }
    for new in hunks.iter().flat_map(|hunk| hunk.new.clone()) {
        let old = want.get(new).and_then(|value| left.get_mut(&Worth(value))?.pop());
        pairs.get_mut(new).into_iter().for_each(|pair| *pair = old);
    }
}

/// Pairs the remaining values by position. A value between the same two neighbours as an old
/// element counts as an edit of that element. Only elements that are marked in `is_free` can get a
/// pair.
fn pair_neighbours(mut is_free: Vec<bool>, pairs: &mut [Option<usize>]) {
    for old in pairs.iter().flatten() {
        is_free.get_mut(*old).into_iter().for_each(|free| *free = false);
    }
    let mut next = 0;
    for pair in pairs {
        match pair {
            Some(old) => next = *old + 1,
            None if is_free.get(next) == Some(&true) => {
                *pair = Some(next);
                next += 1;
            }
            None => {}
        }
    }
}

/// Marks the elements that stay in place, so that the fewest move: the longest increasing
/// subsequence.
fn longest_ascent(pairs: &[Option<usize>]) -> Vec<bool> {
    // For each length, the subsequence with the lowest end: that end, and its position.
    let mut ends: Vec<(usize, usize)> = Vec::new();
    let mut before: Vec<Option<usize>> = vec![None; pairs.len()];
    for (at, old) in pairs.iter().enumerate() {
        let Some(old) = old else { continue };
        let length = ends.partition_point(|(end, _)| end < old);
        let previous = length.checked_sub(1).and_then(|last| ends.get(last)).map(|end| end.1);
        before.get_mut(at).into_iter().for_each(|before| *before = previous);
        match ends.get_mut(length) {
            Some(end) => *end = (*old, at),
            None => ends.push((*old, at)),
        }
    }
    let mut stays = vec![false; pairs.len()];
    let mut at = ends.last().map(|end| end.1);
    while let Some(item) = at {
        stays.get_mut(item).into_iter().for_each(|stays| *stays = true);
        at = before.get(item).copied().flatten();
    }
    stays
}
