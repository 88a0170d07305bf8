//! Generated histories. They are the same on each run.

use crate::traces::{Edit, End, Patch, Step, Trace};

/// The name of the trace that has a goal for its memory.
pub const LIST: &str = "list, 40k numbers";

/// Returns the traces of maps, counters, sets, lists and trees, and of a text with a long past.
pub fn all() -> Vec<Trace> {
    let set = |n: usize| Edit::Set(format!("key{n}"), n as i64);
    // Every third edit removes the member that the edit before it added.
    let member = |n: usize| Edit::Member(((n - usize::from(n % 3 == 2)) as i64 * 7919) % 10_007, n % 3 < 2);
    vec![
        apart("map, 100k keys", 1, 100_000, set),
        apart("map, 10k + 10k keys", 2, 10_000, move |n| set(n * 3 / 2)),
        apart("counter, 2 x 2k", 2, 2_000, |n| Edit::Increment(n as i64 % 7 - 3)),
        apart("set, 2 x 20k", 2, 20_000, member),
        list(),
        edited_list(),
        records(),
        tree(),
        rewritten(),
    ]
}

/// Returns a trace of authors who never receive each other's changes.
fn apart(name: &'static str, agents: usize, each: usize, edit: impl Fn(usize) -> Edit) -> Trace {
    let step = |n: usize| Step {
        agent: n / each,
        parents: n.checked_sub(1).filter(|_| !n.is_multiple_of(each)).into_iter().collect(),
        edit: edit(n % each + n / each * 1_000),
    };
    Trace { name, agents, steps: (0..agents * each).map(step).collect(), end: End::default() }
}

/// Returns a trace of a single author.
fn alone(name: &'static str, edits: Vec<Edit>, end: End) -> Trace {
    let step =
        |(n, edit): (usize, Edit)| Step { agent: 0, parents: n.checked_sub(1).into_iter().collect(), edit };
    Trace { name, agents: 1, steps: edits.into_iter().enumerate().map(step).collect(), end }
}

/// A list of numbers that are appended one by one.
fn list() -> Trace {
    let items: Vec<i64> = (0..40_000).collect();
    let edits = items.iter().map(|item| Edit::Item(*item as usize, Some(*item))).collect();
    alone(LIST, edits, End { items, ..End::default() })
}

/// A list that grows to 10,000 numbers. Of six edits, four append a number, one inserts a number
/// elsewhere, and one removes a number. With 40,000, yrs takes minutes, since it walks through the
/// list for each edit.
fn edited_list() -> Trace {
    let (mut edits, mut items, mut chance) = (Vec::new(), Vec::new(), Chance(1));
    while items.len() < 10_000 {
        let count = edits.len();
        let at = if count % 6 < 4 { items.len() } else { chance.below(items.len()) };
        if count % 6 == 5 {
            items.remove(at);
            edits.push(Edit::Item(at, None));
        } else {
            items.insert(at, count as i64);
            edits.push(Edit::Item(at, Some(count as i64)));
        }
    }
    alone("list, edited", edits, End { items, ..End::default() })
}

/// A list of small objects.
fn records() -> Trace {
    let items: Vec<i64> = (0..10_000).collect();
    let edits = items.iter().copied().map(Edit::Record).collect();
    alone("list, 10k records", edits, End { items, ..End::default() })
}

/// A tree of 10,000 nodes, a third of which then move below another node.
fn tree() -> Trace {
    const COUNT: usize = 10_000;
    let mut chance = Chance(2);
    let mut parents: Vec<Option<usize>> = Vec::new();
    // The number of children of each node, and of the top level at the end.
    let mut children = vec![0; COUNT + 1];
    let mut edits = Vec::new();
    for node in 0..COUNT {
        let parent = node.checked_sub(1).map(|_| chance.below(node)).filter(|parent| parent % 8 > 0);
        let count = &mut children[parent.unwrap_or(COUNT)];
        edits.push(Edit::Plant(parent, *count));
        *count += 1;
        parents.push(parent);
    }
    for _ in 0..COUNT / 3 {
        let (node, parent) = (chance.below(COUNT), chance.below(COUNT));
        let is_cycle = above(&parents, parent).any(|above| above == node);
        if !is_cycle && parents[node] != Some(parent) {
            children[parents[node].unwrap_or(COUNT)] -= 1;
            edits.push(Edit::Graft(node, parent, children[parent]));
            children[parent] += 1;
            parents[node] = Some(parent);
        }
    }
    let depths = (0..COUNT).map(|node| above(&parents, node).count()).sum();
    alone("tree, 10k nodes", edits, End { tree: (COUNT, depths), ..End::default() })
}

/// A node with all nodes above it.
fn above(parents: &[Option<usize>], node: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(node), |node| parents[*node])
}

/// A page of 2,000 characters on which a word is typed and another one deleted, 5,000 times.
fn rewritten() -> Trace {
    let (mut edits, text) = page(5_000);
    let end = End { text, ..End::default() };
    edits.insert(0, paste());
    alone("text, long past", edits.into_iter().map(|patch| Edit::Text(vec![patch])).collect(), end)
}

/// The first edit of a page: 2,000 characters.
pub fn paste() -> Patch {
    Patch { at: 0, removed: 0, text: "word ".repeat(400) }
}

/// Types a word of five letters at any place of a page and deletes five characters at another one,
/// `count` times: six edits each. Returns the edits and the text at the end.
pub fn page(count: usize) -> (Vec<Patch>, String) {
    let mut chance = Chance(3);
    let mut text: Vec<char> = paste().text.chars().collect();
    let mut edits = Vec::new();
    for _ in 0..count {
        let at = chance.below(text.len());
        for at in at..at + 5 {
            let letter = char::from(b'a' + chance.below(26) as u8);
            text.insert(at, letter);
            edits.push(Patch { at, removed: 0, text: letter.into() });
        }
        let at = chance.below(text.len() - 5);
        text.drain(at..at + 5);
        edits.push(Patch { at, removed: 5, text: String::new() });
    }
    (edits, text.into_iter().collect())
}

/// Numbers that look random and are the same on each run (Knuth's MMIX generator).
struct Chance(u64);

impl Chance {
    /// A number below `limit`.
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}
