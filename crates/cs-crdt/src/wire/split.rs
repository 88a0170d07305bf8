//! Cuts a large change into several, for programs with a size limit.

use alloc::{boxed::Box, vec, vec::Vec};

use crate::{
    actor::{Actor, Dot},
    change::{Action, Change, Edit, PlaceRef},
    state::context::Seen,
};

impl Change {
    /// Cuts the change into several of at most `bytes_max` encoded bytes each. Applied in order,
    /// they have the same effect. A single value above `bytes_max`, such as a scalar string, is not
    /// cut. Takes O(n log n) time for a change of n edits.
    ///
    /// Other replicas may show the document with only the first ones applied.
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
        let rest = match edits.as_mut_slice() {
            [edit] => edit.cut(self.first).map(|rest| vec![rest]),
            edits_now => {
                let middle = edits_now.len() / 2;
                (middle > 0).then(|| edits.split_off(middle))
            }
        };
        let Some(rest) = rest else { return Err(Self { edits, ..self }) };
        edits.shrink_to_fit();
        let width: u64 = edits.iter().map(|edit| edit.action.width()).sum();
        let second = self.part(self.first + width, Seen::default(), rest);
        Ok((self.part(self.first, self.deps.clone(), edits), second))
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
        for dot in self.references().chain([Dot::new(0, 1)]) {
            if let Some(named) = is_named.get_mut(dot.actor as usize) {
                *named = true;
            }
        }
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
            Action::Insert { right, items, .. } if items.len() > 1 => {
                let rest = items.split_off(items.len() / 2);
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
