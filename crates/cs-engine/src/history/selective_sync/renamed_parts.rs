//! Lets the parts follow the renames that have marks (NODE-24).
//!
//! What this device keeps by name is kept under its new name too. A *gap*, a prefix that is not kept, belongs to its
//! content and not to its name. So it goes where that content goes, and ends when kept content takes its name.
//! The gap of a single file ends as soon as that file has left.
//!
//! The renames of a swap arrive one by one, in any order. [`Name`] remembers what the first has done to the second.

use std::collections::BTreeMap;

use cs_folder::{Content, Departure, FileVersion, RelPath};

use crate::files::selection::{Part, Selection};

/// The renames of one swap are at most this far apart: 10 s, in units of the hybrid clock.
const TOGETHER: u64 = 10_000 << 16;

#[derive(Debug, Default)]
pub(crate) struct RenamedParts {
    /// The parts after the renames that were just noted, and the new names that are kept.
    next: Option<(Selection, Vec<RelPath>)>,
    /// The names that recent renames have touched, each with the hybrid time of that.
    names: BTreeMap<RelPath, (u64, Name)>,
}

#[derive(Debug)]
enum Name {
    /// Its content has left, so none is displaced by the next.
    Vacated,
    /// Other content has come. The rename of the former content, which had this part, may still arrive.
    Taken(Part),
}

impl RenamedParts {
    /// Notes a new version. After a rename by this device, `following` moves the absent files.
    pub(crate) fn note(&mut self, parts: &Selection, version: &FileVersion, clock: u64, is_own: bool) {
        let Some((what @ (Departure::File { .. } | Departure::Dir { .. }), to)) = version.departure() else {
            return;
        };
        let from = &version.path;
        let present = self.next.as_ref().map_or(parts, |(next, _)| next);
        let moves_gap =
            !is_own && (present.is_gap(from) || present.is_gap(&to) || self.names.contains_key(from));
        let is_named = present.names(from) || self.next.as_ref().is_some_and(|(_, kept)| kept.contains(from));
        if !moves_gap && !is_named {
            return;
        }
        let (parts, kept) = self.next.get_or_insert_with(|| (parts.clone(), Vec::new()));
        // A name that has content after this version has lost what it had before.
        let is_former = |at: u64| clock < at || version.content != Content::Deleted && clock < at + TOGETHER;
        let part = match self.names.remove(from) {
            Some((at, Name::Taken(part))) if is_former(at) => part,
            _ => {
                self.names.extend(moves_gap.then(|| (from.clone(), (clock, Name::Vacated))));
                let part = parts.part(from);
                if moves_gap && parts.is_gap(from) && matches!(what, Departure::File { .. }) {
                    parts.set(from, true);
                }
                part
            }
        };
        match self.names.remove(&to) {
            Some((at, Name::Vacated)) if clock.abs_diff(at) < TOGETHER => {}
            _ => self.names.extend(moves_gap.then(|| (to.clone(), (clock, Name::Taken(parts.part(&to)))))),
        }
        // A part that the user has chosen keeps all that comes into it from outside.
        let follows = if part.is_kept { !parts.part(&to).is_kept } else { parts.is_in_part_of(from, &to) };
        if follows {
            parts.put(&to, &part);
        }
        if part.is_kept && (follows || is_named) {
            kept.push(to);
        }
    }

    /// Returns the parts after these renames, and the new names that are kept.
    pub(crate) fn take(&mut self) -> Option<(Selection, Vec<RelPath>)> {
        let next = self.next.take()?;
        let newest = self.names.values().map(|(at, _)| *at).max().unwrap_or(0);
        self.names.retain(|_, (at, _)| newest - *at < TOGETHER);
        Some(next).filter(|(parts, _)| parts.fits())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn path(text: &str) -> RelPath {
        RelPath::new(text).unwrap()
    }

    proptest! {
        /// Each of four directories gets the name of another one, or a new name.
        #[test]
        fn gaps_follow_their_content_in_any_order_of_arrival(
            gaps in any::<[bool; 4]>(),
            targets in Just(vec![0, 1, 2, 3, 4]).prop_shuffle(),
            arrival in Just(vec![0, 1, 2, 3]).prop_shuffle(),
        ) {
            let name = |number: usize| path(&number.to_string());
            let mut parts = Selection::default();
            (0..4).for_each(|number| parts.set(&name(number), !gaps[number]));
            let mut renamed = RenamedParts::default();
            for from in arrival.into_iter().filter(|from| targets[*from] != *from) {
                let stays = if targets[..4].contains(&from) { Content::Dir } else { Content::Deleted };
                let version = FileVersion::new(name(from), stays)
                    .with_departure(Departure::Dir { stays_until: 0 }, &name(targets[from]));
                renamed.note(&parts, &version, 1000 + from as u64, false);
                parts = renamed.take().map_or(parts, |(next, _)| next);
            }
            for from in 0..4 {
                prop_assert_eq!(parts.keeps(&name(targets[from])), !gaps[from], "{}", from);
            }
        }
    }
}
