//! Keeps each line of a merged text in the block where its author put it.
//!
//! A merge by lines knows no blocks. It sees a moved section as a removal and an insertion, and
//! swapped sections with equal bodies as edits of their headings. An edit from the other side then
//! stays at its old place, in another block. So the result is checked.
//!
//! | Module | What it does |
//! |---|---|
//! | `outline` | finds the block of each line, by headings and indentation |
//! | `twins`, `likeness` | find the lines of one version in another |
//! | `placement` | checks that the lines of a side are under their heads, and in their paragraphs |
//! | `order` | merges so that a new line comes before a new heading at the same place |

mod likeness;
mod order;
mod outline;
mod placement;
mod twins;

use std::collections::BTreeMap;

pub(crate) use order::merge_deepest_first;
use outline::{Markup, Outline};
use placement::{Placement, Side};
use twins::Twins;

use crate::syntax;

/// Whether the lines of both sides are in their blocks. `merged` has a result for each side: the one
/// in which that side wins all conflicts. Swapping the sides gives the same answer.
pub(crate) fn are_kept(name: &str, base: &[u8], sides: [&[u8]; 2], merged: [&[u8]; 2]) -> bool {
    let Some(markup) = Markup::of(name) else { return true };
    if sides.contains(&base) || sides[0] == sides[1] {
        return true;
    }
    let texts = [base, sides[0], sides[1], merged[0], merged[1]].map(syntax::decode);
    let mut numbers = BTreeMap::new();
    let mut read = |at: usize| Outline::read(markup, &texts[at], &mut numbers);
    let base = &read(0);
    let [left, right] =
        &[read(1), read(2)].map(|outline| Side { twins: Twins::find(base, &outline), outline });
    [(left, right, 3), (right, left, 4)].into_iter().all(|(own, other, at)| {
        let merged = read(at);
        let placement = Placement::new(base, own, other, &merged);
        placement.keeps_heads() && (!markup.has_paragraphs() || placement.keeps_paragraphs())
    })
}
