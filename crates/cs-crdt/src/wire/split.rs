//! Cuts a large change into several, for programs with a size limit.

use alloc::{boxed::Box, vec, vec::Vec};

use crate::{
    actor::{Actor, Dot},
    change::{Action, Change, Edit, Item, PlaceRef},
    path::Hop,
    state::context::Seen,
    value::Scalar,
};

impl Change {
    /// Cuts the change into several of at most `bytes_max` encoded bytes each. Applied in order,
    /// they have the same effect. A single value above `bytes_max`, such as a scalar string, is not
    /// cut. Takes O(n log n) time for a change of n edits.
    ///
    /// Each cut divides the bytes as evenly as it can. So small edits stay with a long text that
    /// follows them. Other replicas may show the document with only the first changes applied.
    #[must_use]
    pub fn split(self, bytes_max: usize) -> Vec<Self> {
        let mut waiting = vec![self];
        let mut parts = Vec::new();
        while let Some(change) = waiting.pop() {
            match change.halves_if_longer(bytes_max) {
                Ok((first, second)) => waiting.extend([second, first]),
                Err(change) => parts.push(change),
            }
        }
        parts
    }

    fn halves_if_longer(mut self, bytes_max: usize) -> Result<(Self, Self), Self> {
        // Each edit has at least three bytes.
        if 3 * self.edits.len() <= bytes_max && self.to_bytes().len() <= bytes_max {
            return Err(self);
        }
        let mut edits = core::mem::take(&mut self.edits);
        self.cut_the_heaviest(&mut edits);
        let weights: Vec<usize> = edits.iter().map(|edit| self.weight(edit)).collect();
        let Some(middle) = middle(&weights) else { return Err(Self { edits, ..self }) };
        let rest = edits.split_off(middle);
        edits.shrink_to_fit();
        let width: u64 = edits.iter().map(|edit| edit.action.width()).sum();
        let second = self.part(self.first + width, Seen::default(), rest);
        Ok((self.part(self.first, self.deps.clone(), edits), second))
    }

    /// Cuts an edit in two if it has more than half of the bytes, and can be cut.
    fn cut_the_heaviest(&self, edits: &mut Vec<Edit>) {
        let all: usize = edits.iter().map(|edit| self.weight(edit)).sum();
        let Some(at) = edits.iter().position(|edit| 2 * self.weight(edit) > all) else { return };
        let before: u64 = edits.iter().take(at).map(|edit| edit.action.width()).sum();
        if let Some(rest) = edits.get_mut(at).and_then(|edit| edit.cut(self.first + before)) {
            edits.insert(at + 1, rest);
        }
    }

    /// Estimates the bytes of an edit, with the last key of its place.
    fn weight(&self, edit: &Edit) -> usize {
        let key = match edit.place.checked_sub(1).and_then(|at| self.places.get(at as usize)) {
            Some(PlaceRef { hop: Hop::Key(key), .. }) => key.as_bytes().len(),
            _ => 0,
        };
        let body = match &edit.action {
            Action::Put(scalar) | Action::Add(scalar) | Action::Discard(scalar) => scalar_weight(scalar),
            Action::Insert { items, .. } => items.iter().map(item_weight).sum(),
            Action::Splice { text, .. } => text.len(),
            Action::Fold { values, .. } => values.iter().map(scalar_weight).sum(),
            _ => 0,
        };
        4 + key + body
    }

    /// Some of the edits as a change of their own, with the places and actors that they name.
    fn part(&self, first: u64, deps: Seen, edits: Vec<Edit>) -> Self {
        let mut part = Self {
            actors: self.actors.clone(),
            first,
            unix_ms: self.unix_ms,
            deps,
            places: Vec::new(),
            edits,
        };
        part.copy_used_places(&self.places);
        part.drop_unused_actors();
        part
    }

    fn copy_used_places(&mut self, places: &[PlaceRef]) {
        let mut is_used = vec![false; places.len() + 1];
        for edit in &self.edits {
            if let Some(used) = is_used.get_mut(edit.place as usize) {
                *used = true;
            }
        }
        // A parent is listed before its children.
        for (at, place) in places.iter().enumerate().rev() {
            if is_used.get(at + 1) == Some(&true)
                && let Some(used) = is_used.get_mut(place.parent as usize)
            {
                *used = true;
            }
        }
        let mut numbers = vec![0; is_used.len()];
        let mut kept: Vec<PlaceRef> = Vec::new();
        for (at, place) in places.iter().enumerate() {
            if is_used.get(at + 1) == Some(&true) {
                let parent = numbers.get(place.parent as usize).copied().unwrap_or_default();
                kept.push(PlaceRef { parent, hop: place.hop.clone() });
                if let Some(number) = numbers.get_mut(at + 1) {
                    *number = kept.len() as u32;
                }
            }
        }
        self.places = kept;
        for edit in &mut self.edits {
            edit.place = numbers.get(edit.place as usize).copied().unwrap_or_default();
        }
    }

    fn drop_unused_actors(&mut self) {
        let mut is_named = vec![false; self.actors.len()];
        let mut name = |dot: Dot| is_named.get_mut(dot.actor as usize).into_iter().for_each(|it| *it = true);
        name(Dot::new(0, 1));
        self.visit_references(name);
        let mut numbers = vec![u32::MAX; self.actors.len()];
        let mut kept: Vec<Actor> = Vec::new();
        for ((actor, is_named), number) in self.actors.iter().zip(is_named).zip(&mut numbers) {
            if is_named {
                *number = kept.len() as u32;
                kept.push(*actor);
            }
        }
        self.actors = kept;
        self.translate(&numbers);
    }
}

impl Edit {
    /// Cuts an edit that adds several items or characters, whose first dot is `first` of the
    /// author. Returns the second half, or `None` if there is nothing to cut.
    fn cut(&mut self, first: u64) -> Option<Self> {
        let action = match &mut self.action {
            Action::Insert { right, items, .. } => {
                let weights: Vec<usize> = items.iter().map(item_weight).collect();
                let rest = items.split_off(middle(&weights)?);
                let last = Dot::new(0, first + items.len() as u64 - 1);
                Action::Insert { left: Some(last), right: *right, items: rest }
            }
            Action::Splice { right, text, .. } => {
                let middle = text.chars().count() / 2;
                let (at, _) = text.char_indices().nth(middle).filter(|(at, _)| *at > 0)?;
                let (head, rest) = text.split_at(at);
                let last = Dot::new(0, first + middle as u64 - 1);
                let action = Action::Splice { left: Some(last), right: *right, text: rest.into() };
                *text = Box::from(head);
                action
            }
            _ => return None,
        };
        Some(Self { place: self.place, seen: Seen::default(), action })
    }
}

/// Returns the index that divides the weights most evenly. `None` if there are fewer than two.
fn middle(weights: &[usize]) -> Option<usize> {
    let all: usize = weights.iter().sum();
    let sums = weights.iter().scan(0, |sum: &mut usize, weight| {
        *sum += weight;
        Some(*sum)
    });
    (1..weights.len()).zip(sums).min_by_key(|(_, before)| all.abs_diff(2 * before)).map(|(at, _)| at)
}

fn item_weight(item: &Item) -> usize {
    if let Item::Scalar(scalar) = item { scalar_weight(scalar) } else { 1 }
}

fn scalar_weight(scalar: &Scalar) -> usize {
    if let Scalar::String(string) = scalar { 2 + string.len() } else { 4 }
}
