//! Tests snapshots with damaged columns. The columns are packed again after the damage, so that
//! they pass the checks of unpacking.

use super::*;
use alloc::format;

use crate::{Document, Path, Transaction, Value};
use proptest::{collection::vec as some, prelude::*};

/// A document by two authors, who joined each other's state now and then.
fn document(steps: &[(bool, u8, u8, u8, bool)]) -> Document {
    let mut authors = [Document::new([5; 32]), Document::new([3; 32])];
    for (who, what, at, number, hears) in steps {
        let (at, number) = (usize::from(*at), i64::from(*number));
        let [a, b] = &mut authors;
        let (own, other) = if *who { (a, b) } else { (b, a) };
        if *hears {
            own.join(&other.save()).unwrap();
        }
        let length = own.len("t");
        let at = at.min(length);
        let end = (at + number as usize % 3).min(length);
        let edited = own.edit(number as u64, |tx| match what % 10 {
            0..=3 => tx.splice("t", at..end, ["a", "xyz", "é", ""][usize::from(what % 4)]),
            4 => tx.set(["m", &format!("key{}", number % 20)], number),
            5 => tx.set(["m", "text"], "value"),
            6 => tx.increment("n", number % 3),
            7 => tx.add("s", number % 9),
            8 => tx.push("l", Value::from_json(&format!(r#"{{"id":{number},"name":"é"}}"#)).unwrap()),
            _ => tx.enable("f"),
        });
        edited.unwrap();
    }
    let [mut one, other] = authors;
    one.join(&other.save()).unwrap();
    one
}

/// A small tree whose nodes two authors move and remove, often at the same time.
fn tree(steps: &[(bool, u8, u8, u8, bool)]) -> Document {
    let mut one = Document::new([5; 32]);
    let mut nodes = Vec::new();
    let plant =
        |tx: &mut Transaction<'_>| (0..3).try_for_each(|at| tx.plant("t", None, at).map(|id| nodes.push(id)));
    one.edit(0, plant).unwrap();
    let mut other = one.fork([3; 32]);
    for (who, what, at, to, hears) in steps.iter().take(8) {
        if *hears && what % 2 == 0 {
            one.merge(&other).unwrap();
        }
        let (node, parent) = (nodes[usize::from(at % 3)], nodes.get(usize::from(to % 4)).copied());
        // Some of these edits are refused, such as a move below the node itself.
        let _ = if *who { &mut one } else { &mut other }.edit(0, |tx| match what % 5 {
            0 => tx.remove(Path::from("t").node(node)),
            _ => tx.graft("t", node, parent, 0),
        });
    }
    one.merge(&other).unwrap();
    one
}

/// A snapshot in its parts: header, columns, waiting changes.
fn parts(saved: &[u8]) -> (&[u8], Vec<Vec<u8>>, &[u8]) {
    let mut from = Reader::new(saved);
    from.u8().unwrap();
    for _ in 0..from.count(33).unwrap() {
        from.take(32).unwrap();
        from.u64().unwrap();
    }
    let header = saved.len() - from.rest().len();
    let columns = (0..11).map(|_| unpack(&mut from).unwrap().into_owned()).collect();
    (&saved[..header], columns, from.rest())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// CRDT-9: the checks during reading refuse all bytes that writing the result would not give.
    #[test]
    fn damaged_columns_are_refused_or_saved_again_as_the_same_bytes(
        steps in some((any::<bool>(), any::<u8>(), 0u8..40, any::<u8>(), any::<bool>()), 1..40),
        damage in some(some((0usize..11, any::<u16>(), 0u8..12, any::<bool>()), 1..4), 200),
        is_tree: bool,
    ) {
        let saved = if is_tree { tree(&steps) } else { document(&steps) }.save();
        let (header, columns, waiting) = parts(&saved);
        for spots in damage {
            let mut columns = columns.clone();
            for (column, at, byte, inserts) in spots {
                let column = &mut columns[column];
                let at = usize::from(at) % (column.len() + 1);
                match column.get_mut(at) {
                    Some(old) if !inserts => *old = byte,
                    _ => column.insert(at, byte),
                }
            }
            let mut damaged = header.to_vec();
            columns.iter().for_each(|column| pack(column, &mut damaged));
            damaged.extend_from_slice(waiting);
            if let Ok(loaded) = Document::load(&damaged, [9; 32]) {
                prop_assert_eq!(loaded.save(), damaged);
            }
        }
    }
}

/// CRDT-9: bytes that encode a valid state in a second way. Random damage rarely produces them.
#[test]
fn second_encodings_are_refused() {
    let refused = |document: &Document, old: &[(usize, &[u8])], new: &[(usize, &[u8])]| {
        let saved = document.save();
        let (header, mut columns, waiting) = parts(&saved);
        old.iter().for_each(|(at, bytes)| assert_eq!(columns[*at], *bytes));
        new.iter().for_each(|(at, bytes)| columns[*at] = bytes.to_vec());
        let mut other = header.to_vec();
        columns.iter().for_each(|column| pack(column, &mut other));
        other.extend_from_slice(waiting);
        assert_eq!(Document::load(&other, [1; 32]).unwrap_err(), DecodeError::NotCanonical.into());
    };

    let mut text = Document::new([7; 32]);
    text.edit(0, |tx| tx.splice("t", 0..0, "ab")).unwrap();
    let one_run: &[(usize, &[u8])] = &[(0, &[4, 1, 0, 1, 16, 1, 0, 1, 0]), (5, &[5, 4, 4])];
    let shape = [4, 1, 0, 1, 16, 1, 0, 2, 0, 1];
    let two_runs: &[(usize, &[u8])] =
        &[(0, &shape), (2, &[8, 0]), (3, &[6, 2, 3, 0]), (5, &[7, 2, 2, 4]), (6, &[3, 0]), (7, &[3, 1])];
    refused(&text, one_run, two_runs);

    let mut records = Document::new([7; 32]);
    records.merge_json(0, &Value::from_json(r#"[{"a":1,"b":1},{"a":1,"b":1}]"#).unwrap()).unwrap();
    let named_once: &[(usize, &[u8])] = &[(1, b"ab"), (9, &[9, 0, 0, 1, 1]), (10, &[5, 2, 2])];
    refused(&records, named_once, &[(1, b"aba"), (9, &[6, 0, 3, 1]), (10, &[6, 2])]);
    // The second key of the second record is less than its first.
    refused(&records, named_once, &[(1, b"abc"), (9, &[6, 0, 3, 1]), (10, &[6, 2])]);

    let mut tree = Document::new([7; 32]);
    tree.edit(0, |tx| (0..2).try_for_each(|at| tx.plant(Path::root(), None, at).map(drop))).unwrap();
    let ascending: &[(usize, &[u8])] = &[(2, &[16, 0]), (3, &[17, 2, 2, 0, 0, 2, 0, 0, 1])];
    refused(&tree, ascending, &[(3, &[11, 2, 4, 0, 0, 1, 6, 0])]);
    // The first spot names its own dot as the node that moved there.
    let shape = [3, 0, 8, 1, 0, 2, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 0, 0, 0];
    refused(&tree, ascending, &[(0, &shape), (2, &[18, 0]), (3, &[19, 2, 2, 0, 0, 2, 0, 0, 1, 3])]);

    let mut number = Document::new([7; 32]);
    number.edit(0, |tx| tx.set("a", 1)).unwrap();
    let with_an_empty_set = [4, 1, 0, 1, 33, 3, 0];
    refused(&number, &[(0, &[4, 1, 0, 1, 1, 3])], &[(0, &with_an_empty_set)]);
}
