//! Random edits of sections and nested lists. Each line has an identity that the merge does not see.

use cs_crdt::three_way;
use cs_merge::{Conflict, merge};
use proptest::{
    collection::vec,
    prelude::*,
    test_runner::{Config, RngSeed},
};

use crate::{SAVED, blocks::LAYOUTS};

#[derive(Clone)]
struct Node {
    id: usize,
    text: String,
    children: Vec<Self>,
}

/// A file name, and how a line is written at each depth.
type Layout = (&'static str, Vec<&'static str>);

fn layouts() -> Vec<Layout> {
    let nested = [
        ("a.md", vec!["# @\n", "## @\n", "- @\n"]),
        ("a.md", vec!["- @\n", "  - @\n", "    - @\n"]),
        ("a.md", vec!["\n## @\n", "- @\n", "\t- @\n"]),
        ("a.yaml", vec!["@:\n", "  @:\n", "    - @\n"]),
    ];
    // Paragraphs have no head.
    let flat = LAYOUTS.into_iter().filter(|(_, head, _)| *head != "\n@\n");
    flat.map(|(name, head, line)| (name, vec![head, line])).chain(nested).collect()
}

/// Builds three children for each line. With `repeats`, all bodies have the same lines.
fn tree(parent: usize, depths: usize, repeats: bool) -> Vec<Node> {
    let node = |nth: usize| {
        let id = parent * 4 + nth;
        let text = word(if repeats && parent > 0 { 100 * depths + nth } else { id });
        Node { id, text, children: tree(id, depths - 1, repeats) }
    };
    (1..=3).filter(|_| depths > 0).map(node).collect()
}

/// Returns a word that is not like the word of another number.
fn word(number: usize) -> String {
    format!("{:x}", (number as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn write(nodes: &[Node], forms: &[&str]) -> String {
    nodes.iter().map(|node| forms[0].replace('@', &node.text) + &write(&node.children, &forms[1..])).collect()
}

/// Returns the children of the line with this identity. 0 is the whole text.
fn children(nodes: &mut Vec<Node>, id: usize) -> Option<&mut Vec<Node>> {
    if id == 0 {
        return Some(nodes);
    }
    nodes.iter_mut().find_map(|node| children(&mut node.children, if node.id == id { 0 } else { id }))
}

/// Returns the identity of a head at this depth.
fn head(depth: usize, choice: usize) -> usize {
    (0..depth as u32).fold(0, |id, level| id * 4 + 1 + choice / 3_usize.pow(level) % 3)
}

/// Moves, swaps, removes, renames or adds a block.
fn rearrange(
    nodes: &mut Vec<Node>,
    depths: usize,
    nth: usize,
    [action, depth, parent, from, to]: [usize; 5],
) {
    let depth = depth % (depths - 1);
    let Some(list) = children(nodes, head(depth, parent)).filter(|list| list.len() > 1) else { return };
    let (from, to, id) = (from % list.len(), to % list.len(), 1_000 + nth);
    match action % 5 {
        0 => {
            let moved = list.remove(from);
            list.insert(to, moved);
        }
        1 => list.swap(from, to),
        2 => drop(list.remove(from)),
        3 => list[from].text += " renamed",
        _ => {
            let line = Node { id: id + 100, text: word(id + 100), children: Vec::new() };
            list.insert(to + 1, Node { id, text: word(id), children: vec![line] });
        }
    }
}

/// Returns each text that has the line `nuts` at some place below the head with this identity.
fn right_results(nodes: &[Node], forms: &[&str], id: usize) -> Vec<String> {
    let with_nuts = |at: usize| {
        let mut nodes = nodes.to_vec();
        children(&mut nodes, id).filter(|list| at <= list.len())?.insert(at, nuts());
        Some(write(&nodes, forms))
    };
    (0..).map_while(with_nuts).collect()
}

fn nuts() -> Node {
    Node { id: 999, text: "nuts".into(), children: Vec::new() }
}

proptest! {
    #![proptest_config(Config { cases: 3_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn an_insertion_is_under_its_head_or_a_conflict_and_right_merges_stay(
        (name, forms) in prop::sample::select(layouts()),
        (repeats, save) in (any::<bool>(), 0..SAVED.len()),
        (target, at) in (0..9_usize, 0..4_usize),
        steps in vec(prop::array::uniform5(0..60_usize), 1..4),
    ) {
        let (depths, save) = (forms.len(), SAVED[save]);
        let (base, target) = (tree(0, depths, repeats), head(depths - 1, target));
        let (mut left, mut right) = (base.clone(), base.clone());
        steps.into_iter().enumerate().for_each(|(nth, step)| rearrange(&mut left, depths, nth, step));
        children(&mut right, target).unwrap().insert(at, nuts());
        let allowed: Vec<_> = right_results(&left, &forms, target).iter().map(|text| save(text)).collect();
        let texts = [base, left, right].map(|nodes| save(&write(&nodes, &forms)));
        let [base, left, right] = texts.each_ref().map(String::as_bytes);

        let merged = merge(name, base, left, right);
        prop_assert_eq!(&merged, &merge(name, base, right, left));
        let is_right = |bytes: &Vec<u8>| allowed.iter().any(|text| text.as_bytes() == bytes);
        prop_assert!(merged.iter().all(is_right), "misplaced: {texts:?}");
        let is_note = [".md", ".txt", ".rst", ".org", ".adoc"].iter().any(|end| name.ends_with(end));
        let by_lines = if is_note { three_way::notes } else { three_way::text }(base, left, right).unwrap();
        if let Some(bytes) = by_lines.bytes().filter(is_right).filter(|_| !matches!(merged, Err(Conflict::Invalid(_)))) {
            prop_assert!(merged == Ok(bytes), "a right merge is refused: {texts:?}");
        }
    }
}
