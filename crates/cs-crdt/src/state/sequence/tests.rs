//! Compares the order with a simple implementation, and checks counts and indexes.

use super::*;
use crate::state::text::Run;
use alloc::{string::String, vec};
use proptest::{collection::vec as some, prelude::*};

/// The same order in a flat list of (id, left, right), as in reference-crdts.
#[derive(Default)]
struct Flat(Vec<(Dot, Option<Dot>, Option<Dot>)>);

impl Flat {
    fn at(&self, dot: Option<Dot>, none: isize) -> Option<isize> {
        let Some(dot) = dot else { return Some(none) };
        self.0.iter().position(|item| item.0 == dot).map(|at| at as isize)
    }

    fn insert(&mut self, id: Dot, left: Option<Dot>, right: Option<Dot>) -> bool {
        let end = self.0.len() as isize;
        let (Some(l), Some(r)) = (self.at(left, -1), self.at(right, end)) else { return false };
        let left_of = |at: isize| self.at(self.0[at as usize].1, -1).unwrap();
        let right_of = |at: isize| self.at(self.0[at as usize].2, end).unwrap();
        if l >= r || (r < end && left_of(r) > l) || (l >= 0 && right_of(l) < r) {
            return false;
        }
        let (mut to, mut scanning, mut at) = (l + 1, false, l + 1);
        loop {
            to = if scanning { to } else { at };
            if at == r {
                break;
            }
            let (other_left, other_right) = (left_of(at), right_of(at));
            let wins = other_left == l && other_right == r && id < self.0[at as usize].0;
            if other_left < l || wins {
                break;
            }
            if other_left == l {
                scanning = other_right < r;
            }
            at += 1;
        }
        self.0.insert(to as usize, (id, left, right));
        true
    }
}

fn actors() -> Actors {
    let mut actors = Actors::default();
    for id in 0..4u8 {
        actors.intern(crate::Actor([id; 32]));
    }
    actors
}

fn dots(sequence: &Sequence<Run>) -> Vec<Dot> {
    let items =
        |span: &Span<Run>| (0..span.items.len()).map(|at| span.id().plus(at.into())).collect::<Vec<_>>();
    sequence.spans().flat_map(items).collect()
}

/// The neighbours that an item was inserted between.
fn claim_of(sequence: &Sequence<Run>, dot: Dot) -> (Option<Dot>, Option<Dot>) {
    let found = sequence.spans().find_map(|span| Some((span.left_of(span.offset_of(dot)?), span.right())));
    found.unwrap_or((None, None))
}

proptest! {
    /// CRDT-4, CRDT-6: for any neighbours, also ones that no replica can have seen next to each
    /// other.
    #[test]
    fn runs_in_chunks_are_ordered_as_single_items_in_a_list(
        claims in some((0u32..4, any::<u16>(), any::<u16>(), 1u32..4, any::<bool>()), 1..200),
    ) {
        let actors = actors();
        let mut sequence: Sequence<Run> = Sequence::default();
        let mut flat = Flat::default();
        let mut next = [1u64; 4];
        for (actor, left, right, count, honest) in claims {
            let id = Dot::new(actor, next[actor as usize]);
            next[actor as usize] += u64::from(count);
            let known = dots(&sequence);
            let pick = |n: u16| known.get(usize::from(n) % (known.len() + 1)).copied();
            let (left, right) = if honest {
                sequence.gap(usize::from(left) % (known.len() + 1)).unwrap()
            } else {
                (pick(left), pick(right))
            };
            let items = Run::live(&"abc"[..count as usize]);
            let placed = sequence.insert(Span::new(id, left, right, items), &actors);
            prop_assert_eq!(placed, flat.insert(id, left, right));
            for at in 1..u64::from(count) {
                flat.insert(id.plus(at), Some(id.plus(at - 1)), right);
            }
            prop_assert_eq!(dots(&sequence), flat.0.iter().map(|item| item.0).collect::<Vec<_>>());
        }
        prop_assert_eq!(sequence.visible(), flat.0.len());
    }

    /// CRDT-4, CRDT-6, CRDT-9: this is how a snapshot is loaded. A snapshot is refused if an item
    /// has no valid place.
    #[test]
    fn loaded_runs_have_the_same_order_as_inserted_ones(
        claims in some((0u32..4, any::<u16>(), any::<u16>(), 1u32..4, 0u8..8), 1..100),
    ) {
        let actors = actors();
        let mut sequence: Sequence<Run> = Sequence::default();
        let (mut placed, mut refused) = (Vec::new(), None);
        let mut next = [1u64; 4];
        for (actor, left, right, count, kind) in claims {
            let id = Dot::new(actor, next[actor as usize]);
            next[actor as usize] += u64::from(count);
            let known = dots(&sequence);
            let pick = |n: u16| known.get(usize::from(n) % (known.len() + 1)).copied();
            let (left, right) = match (kind, pick(left)) {
                (0, left) => (left, pick(right)),
                // The neighbours as an author without the latest items sees them.
                (1 | 2, Some(dot)) => claim_of(&sequence, dot),
                (_, _) => sequence.gap(usize::from(left) % (known.len() + 1)).unwrap(),
            };
            let run = Span::new(id, left, right, Run::live(&"abc"[..count as usize]));
            match sequence.insert(run.clone(), &actors) {
                true => placed.push(run),
                false => refused = Some(run),
            }
        }
        let load = |runs| {
            let (mut loaded, rest): (Sequence<Run>, _) = Sequence::assemble::<Run>(runs, &actors);
            let failed = crate::state::join::place_all(&mut loaded, rest, &actors);
            (loaded, failed)
        };
        let (mut loaded, failed) = load(placed.clone());
        prop_assert_eq!(failed, 0);
        prop_assert_eq!(dots(&loaded), dots(&sequence));
        for (at, dot) in dots(&loaded).into_iter().enumerate() {
            prop_assert_eq!(loaded.index_of(dot), Some(at));
            prop_assert_eq!(loaded.dot_of_visible(at), Some(dot));
        }
        let (left, right) = loaded.gap(dots(&loaded).len() / 2).unwrap();
        prop_assert!(loaded.insert(Span::new(Dot::new(0, 999), left, right, Run::live("x")), &actors));
        if let Some(run) = refused {
            placed.push(run);
            prop_assert_eq!(load(placed).1, 1);
        }
    }

    /// CRDT-6: many items in few gaps, so that walks take too long and searches are used, with
    /// several parts of crowds.
    #[test]
    fn search_and_walk_find_the_same_place_in_a_crowded_gap(
        claims in some((0u32..4, 0u16..6, 0u16..6, any::<bool>(), any::<bool>()), 1..150),
    ) {
        let actors = actors();
        let mut sequence: Sequence<Run> = Sequence::default();
        let mut flat = Flat::default();
        let mut next = [1u64; 4];
        for (actor, left, right, from_end, backwards) in claims {
            let id = Dot::new(actor, next[actor as usize]);
            next[actor as usize] += 1;
            let known = dots(&sequence);
            let count = known.len();
            let place = |n: u16| if from_end { count.checked_sub(usize::from(n)) } else { Some(usize::from(n)) };
            let dot = |n: u16| place(n).and_then(|at| known.get(at)).copied();
            // Backwards typing makes a chain of left children, which a search must skip.
            let right = if backwards { known.first().copied() } else { dot(right) };
            let left = if backwards { None } else { dot(left) };
            let placed = sequence.insert(Span::new(id, left, right, Run::live("x")), &actors);
            prop_assert_eq!(placed, flat.insert(id, left, right));
            prop_assert_eq!(dots(&sequence), flat.0.iter().map(|item| item.0).collect::<Vec<_>>());
        }
        for (at, dot) in dots(&sequence).into_iter().enumerate() {
            prop_assert_eq!(sequence.index_of(dot), Some(at));
        }
    }

    /// Typing by visible index leaves the index of dots out of date. Dots are found both before and
    /// after that index is updated.
    #[test]
    fn items_that_were_edited_by_index_are_found_by_dot(
        steps in some((0u8..8, any::<u16>(), 1usize..5), 1..80),
    ) {
        let actors = actors();
        let mut text = crate::state::text::Text::default();
        let (mut shown, mut next) = (Vec::new(), [1u64; 2]);
        for (what, at, count) in steps {
            let at = usize::from(at) % (shown.len() + 1);
            let typed = &"abcd"[..count];
            let actor = u32::from(what == 7);
            let id = Dot::new(actor, next[actor as usize]);
            let dots = (0..count as u64).map(|by| id.plus(by));
            match what {
                0..5 => {
                    let gap = text.type_at(at, id, typed, count as u32);
                    gap.unwrap_or_else(|| text.paste_at(at, id, typed, &actors));
                    shown.splice(at..at, dots);
                }
                5 | 6 => {
                    let end = (at + count).min(shown.len());
                    let mut gone = Vec::new();
                    text.erase(at, end - at, |first, count| gone.extend((0..count).map(|by| first.plus(by))));
                    prop_assert_eq!(gone, shown.drain(at..end).collect::<Vec<_>>());
                }
                _ => {
                    let (left, right) = text.runs.gap(at).unwrap();
                    prop_assert!(text.insert(id, left, right, typed, &actors));
                    shown.splice(at..at, dots);
                }
            }
            next[actor as usize] += count as u64;
            for (at, dot) in shown.iter().enumerate() {
                prop_assert_eq!(text.runs.index_of(*dot), Some(at));
                prop_assert_eq!(text.runs.dot_of_visible(at), Some(*dot));
            }
            prop_assert_eq!(text.len(), shown.len());
        }
    }

    /// Counts and indexes stay right when items are removed, and when the last insertion is taken
    /// back.
    #[test]
    fn removed_ranges_are_those_that_were_named(cuts in some((0usize..120, 0usize..9), 1..60)) {
        let actors = actors();
        let mut text = crate::state::text::Text::default();
        let mut shown: Vec<char> = ('a'..='z').cycle().take(120).collect();
        text.insert(Dot::new(0, 1), None, None, &shown.iter().collect::<String>(), &actors);
        for (number, (from, count)) in cuts.into_iter().enumerate() {
            let from = from.min(shown.len());
            let to = (from + count).min(shown.len());
            for (first, count) in text.runs.dots_of_visible(from, to - from).unwrap() {
                text.remove(first, count);
            }
            shown.drain(from..to);
            let (left, right) = text.runs.gap(from).unwrap();
            let id = Dot::new(1, 1 + 2 * number as u64);
            prop_assert!(text.insert(id, left, right, "XY", &actors));
            if number % 3 == 0 {
                text.runs.take_back(id, 2);
            } else {
                shown.splice(from..from, ['X', 'Y']);
            }
            prop_assert_eq!(text.to_text(), shown.iter().collect::<String>());
            prop_assert_eq!(text.len(), shown.len());
        }
    }
}

/// Neighbours that cross make replicas differ unless they are refused (CRDT-4).
#[test]
fn neighbours_that_were_never_adjacent_are_refused() {
    let actors = actors();
    let mut sequence = Sequence::default();
    let run = |actor, left, right| Span::new(Dot::new(actor, 1), left, right, Run::live("x"));
    assert!(sequence.insert(run(0, None, None), &actors));
    assert!(sequence.insert(run(1, Some(Dot::new(0, 1)), None), &actors));
    assert!(!sequence.insert(run(2, None, Some(Dot::new(1, 1))), &actors));
    assert!(!sequence.insert(run(2, Some(Dot::new(1, 1)), Some(Dot::new(0, 1))), &actors));
    assert!(!sequence.insert(run(2, Some(Dot::new(3, 9)), None), &actors));
    assert_eq!(dots(&sequence), vec![Dot::new(0, 1), Dot::new(1, 1)]);
}
