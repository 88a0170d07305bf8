//! Undo and redo, with and without edits of others.

use cs_crdt::{Document, EditError, Expand, Fold, Path, Purpose, Schema, Value};
use proptest::{collection::vec, prelude::*};

use crate::{
    concurrent_edits::{json, pair, swap},
    histories::{Edit, History, edit, events, hear_all, perform, play},
    versions::follow,
};

#[test]
fn undo_takes_back_ones_own_edits_and_leaves_those_of_others() {
    let (mut a, mut b) = pair(r#"{"n":1,"l":["x","y"]}"#);
    let x = a.edit(1, |tx| tx.splice("t", 0..0, "one two")).unwrap();
    swap(&mut a, x, &mut b, None);
    a.keep_undo();
    let x = a
        .edit(2, |tx| {
            tx.splice("t", 0..4, "")?;
            tx.set("n", 2)?;
            tx.remove(Path::from("l").index(0))?;
            tx.mark("t", 0..3, "bold", true, Expand::After)?;
            tx.increment("c", 5)?;
            tx.fold("m", Fold::Max, [3])
        })
        .unwrap();
    swap(&mut a, x, &mut b, None);
    let y = b
        .edit(3, |tx| {
            tx.splice("t", 3..3, " three")?;
            tx.push("l", "z")?;
            tx.increment("c", 1)
        })
        .unwrap();
    swap(&mut a, None, &mut b, y);
    assert_eq!(a.undoable(), (1, 0));
    let x = a.undo(4).unwrap();
    swap(&mut a, x, &mut b, None);
    assert_eq!(b.to_json(), json(r#"{"c":1,"l":["x","y","z"],"n":1,"t":"one two three"}"#));
    assert_eq!(b.marks("t"), []);
    let x = a.redo(5).unwrap();
    swap(&mut a, x, &mut b, None);
    assert_eq!(b.to_json(), json(r#"{"c":6,"l":["y","z"],"m":3,"n":2,"t":"two three"}"#));
    assert_eq!(b.marks("t").len(), 1);
    assert_eq!(a.undoable(), (1, 0));
    assert_eq!(a.redo(6).unwrap(), None);
}

#[test]
fn a_second_undo_removes_a_character_that_the_first_brought_back() {
    let mut a = Document::new([1; 32]);
    a.keep_undo();
    a.edit(1, |tx| tx.splice("t", 0..0, "abc")).unwrap();
    a.edit(2, |tx| tx.splice("t", 1..2, "")).unwrap();
    a.undo(3).unwrap();
    assert_eq!(a.text("t").unwrap(), "abc");
    a.undo(4).unwrap();
    assert_eq!(a.text("t"), None, "the undone edit had created the text");
    a.redo(5).unwrap();
    assert_eq!(a.text("t").unwrap(), "abc");
    a.redo(6).unwrap();
    assert_eq!(a.text("t").unwrap(), "ac");
}

/// A refused undo leaves no trace: it succeeds once the schema allows it.
#[test]
fn an_undo_that_the_schema_refused_can_be_repeated() {
    let mut a = Document::new([1; 32]);
    a.keep_undo();
    a.edit(1, |tx| tx.splice("t", 0..0, "abc")).unwrap();
    a.edit(2, |tx| tx.splice("t", 0..3, "")).unwrap();
    let short = Schema::from_json(&json(r#"{"rules":[{"path":"/t","max_len":2}]}"#)).unwrap();
    a.set_schema(Some(short));
    let before = a.save();
    assert_eq!(a.undo(3), Err(EditError::Schema));
    assert_eq!(a.save(), before, "a refused undo leaves no trace");
    a.set_schema(None);
    a.undo(4).unwrap();
    assert_eq!(a.text("t").unwrap(), "abc");
}

#[test]
fn undo_works_after_a_restart() {
    let mut a = Document::new([1; 32]);
    a.keep_history();
    a.keep_undo();
    a.edit(1, |tx| tx.splice("t", 0..0, "abc")).unwrap();
    a.edit(2, |tx| tx.splice("t", 1..2, "")).unwrap();
    a.edit(3, |tx| tx.set("n", 1)).unwrap();
    a.undo(4).unwrap();
    a.undo(5).unwrap();
    assert_eq!(a.undoable(), (1, 2));
    let log: Vec<(Vec<u8>, Purpose)> = a.changes().map(|entry| (entry.bytes.into(), entry.purpose)).collect();
    assert_eq!(log[3].1, Purpose::Undo(7), "the seventh dot set `n`");

    let mut from_file = Document::load_with_history(&a.save_with_history(), [1; 32]).unwrap();
    let mut from_log = Document::new([1; 32]);
    from_log.keep_history();
    for (change, purpose) in &log {
        from_log.replay(change, *purpose).unwrap();
    }
    for again in [&mut from_file, &mut from_log] {
        again.keep_undo();
        assert_eq!(again.undoable(), (1, 2));
        again.redo(6).unwrap();
        assert_eq!(again.text("t").unwrap(), "ac");
        again.undo(7).unwrap();
        assert_eq!(again.text("t").unwrap(), "abc");
        again.undo(8).unwrap();
        assert_eq!(again.text("t"), None, "the character that came back goes too");
    }
    let mut somebody_else = Document::load_with_history(&a.save_with_history(), [2; 32]).unwrap();
    somebody_else.keep_undo();
    assert_eq!(somebody_else.undoable(), (0, 0));
}

#[test]
fn undo_moves_back_what_was_moved_in_lists_and_trees() {
    let (mut a, mut b) = pair(r#"{"l":[1,2,3]}"#);
    let mut ids = Vec::new();
    let x = a
        .edit(1, |tx| {
            ids.push(tx.plant("t", None, 0)?);
            ids.push(tx.plant("t", None, 1)?);
            Ok(())
        })
        .unwrap();
    swap(&mut a, x, &mut b, None);
    a.keep_undo();
    let before = a.to_json();
    a.edit(2, |tx| {
        tx.move_item("l", 0, 2)?;
        tx.graft("t", ids[0], Some(ids[1]), 0)
    })
    .unwrap();
    let x = a.edit(3, |tx| tx.remove(Path::from("t").node(ids[1]))).unwrap();
    assert!(x.is_some());
    assert_eq!(a.len("t"), 0);
    a.undo(4).unwrap();
    assert_eq!(a.children("t", Some(ids[1])), [ids[0]]);
    a.undo(5).unwrap();
    assert_eq!(a.to_json(), before);
}

/// CRDT-14: a move brings a removed node back, and undo of the move removes it again.
#[test]
fn undo_of_a_move_leaves_a_removed_node_removed() {
    let (mut a, mut b) = pair("{}");
    let mut ids = Vec::new();
    let x = a.edit(1, |tx| {
        for at in 0..3 {
            ids.push(tx.plant("t", None, at)?);
        }
        tx.remove(Path::from("t").node(ids[0]))
    });
    swap(&mut a, x.unwrap(), &mut b, None);
    a.keep_undo();
    let before = a.to_json();
    for _ in 0..2 {
        a.edit(2, |tx| tx.graft("t", ids[0], Some(ids[1]), 0)).unwrap();
        assert_eq!(a.children("t", Some(ids[1])), [ids[0]]);
        a.undo(3).unwrap();
        assert_eq!(a.to_json(), before, "it was removed before");
        a.redo(4).unwrap();
        assert_eq!(a.children("t", Some(ids[1])), [ids[0]]);
        a.undo(5).unwrap();
        assert_eq!(a.to_json(), before);
    }
    // Another replica removes the moved element, and then the move is undone.
    let mut c = Document::load(&a.save(), [7; 32]).unwrap();
    let moved = a.edit(6, |tx| tx.graft("t", ids[2], Some(ids[1]), 0)).unwrap();
    c.apply(&moved.unwrap()).unwrap();
    let removed = c.edit(7, |tx| tx.remove(Path::from("t").node(ids[2]))).unwrap();
    a.apply(&removed.unwrap()).unwrap();
    a.undo(8).unwrap();
    assert_eq!(a.children("t", None), [ids[1]]);
}

#[test]
fn undo_brings_back_what_was_in_a_removed_node() {
    let mut a = Document::new([1; 32]);
    a.keep_undo();
    let mut node = None;
    a.edit(1, |tx| {
        let id = tx.plant("t", None, 0)?;
        node = Some(id);
        tx.set(Path::from("t").node(id).key("name"), 0)
    })
    .unwrap();
    let name = Path::from("t").node(node.unwrap()).key("name");
    a.edit(2, |tx| tx.remove(Path::from("t").node(node.unwrap()))).unwrap();
    a.edit(3, |tx| tx.set("t", Value::NULL)).unwrap();
    a.undo(4).unwrap();
    assert_eq!(a.len("t"), 0, "it is still removed");
    a.undo(5).unwrap();
    assert_eq!(a.len("t"), 1);
    assert_eq!(a.value(&name), Some(0.into()));
}

#[test]
fn a_node_below_a_younger_one_is_removed_and_restored_with_it() {
    let mut a = Document::new([1; 32]);
    a.keep_undo();
    let mut ids = Vec::new();
    a.edit(1, |tx| {
        ids.push(tx.plant("t", None, 0)?);
        ids.push(tx.plant("t", None, 1)?);
        Ok(())
    })
    .unwrap();
    a.edit(2, |tx| tx.graft("t", ids[0], Some(ids[1]), 0)).unwrap();
    for remove in [Path::from("t").node(ids[1]), Path::from("t")] {
        a.edit(3, |tx| tx.remove(remove)).unwrap();
        a.undo(4).unwrap();
        assert_eq!(a.children("t", Some(ids[1])), [ids[0]]);
        a.redo(5).unwrap();
        assert_eq!(a.len("t"), 0);
        a.undo(6).unwrap();
    }
    a.undo(7).unwrap();
    assert_eq!(a.children("t", None), ids, "both nodes are at the top level again");
}

#[test]
fn undo_in_a_node_that_somebody_removed_leaves_it_removed() {
    let (mut a, mut b) = pair("{}");
    let mut node = None;
    let x = a
        .edit(1, |tx| {
            node = Some(tx.plant("t", None, 0)?);
            Ok(())
        })
        .unwrap();
    a.keep_undo();
    let y = a.edit(2, |tx| tx.set(Path::from("t").node(node.unwrap()), 1)).unwrap();
    b.apply(&x.unwrap()).unwrap();
    swap(&mut a, y, &mut b, None);
    let x = b.edit(3, |tx| tx.remove(Path::from("t").node(node.unwrap()))).unwrap();
    swap(&mut a, None, &mut b, x);
    let x = a.undo(4).unwrap();
    swap(&mut a, x, &mut b, None);
    assert_eq!(b.len("t"), 0);
}

#[test]
fn undo_of_a_removal_restores_the_rest_of_a_place_that_others_edited() {
    let (mut a, mut b) = pair(r#"{"l":[{"x":1}]}"#);
    let mut node = None;
    let x = a
        .edit(1, |tx| {
            let id = tx.plant("t", None, 0)?;
            node = Some(id);
            tx.set(Path::from("t").node(id).key("x"), 1)
        })
        .unwrap();
    swap(&mut a, x, &mut b, None);
    a.keep_undo();
    let in_node = |key| Path::from("t").node(node.unwrap()).key(key);
    let x = a
        .edit(2, |tx| {
            tx.set("l", Value::NULL)?;
            tx.set("t", Value::NULL)
        })
        .unwrap();
    let y = b
        .edit(3, |tx| {
            tx.set(Path::from("l").index(0).key("y"), 2)?;
            tx.set(in_node("y"), 2)
        })
        .unwrap();
    swap(&mut a, x, &mut b, y);
    let x = a.undo(4).unwrap();
    swap(&mut a, x, &mut b, None);
    assert_eq!(b.value(Path::from("t").node(node.unwrap())), Some(json(r#"{"x":1,"y":2}"#)));
    assert_eq!(b.value("l"), Some(json(r#"[{"x":1,"y":2}]"#)));
}

#[test]
fn a_redo_keeps_what_others_added() {
    let (mut a, mut b) = pair("{}");
    a.keep_undo();
    a.edit(1, |tx| {
        tx.increment("counter", 5)?;
        tx.fold("sum", Fold::Sum, [5])?;
        tx.fold("union", Fold::Union, [5])
    })
    .unwrap();
    let x = a.undo(2).unwrap();
    assert_eq!(a.to_json(), json("{}"));
    assert!(x.is_some());
    let y = b
        .edit(3, |tx| {
            tx.increment("counter", 1)?;
            tx.fold("sum", Fold::Sum, [1])?;
            tx.fold("union", Fold::Union, [1])
        })
        .unwrap();
    a.apply(&y.unwrap()).unwrap();
    a.redo(4).unwrap();
    assert_eq!(a.to_json(), json(r#"{"counter":6,"sum":6,"union":[1,5]}"#));
}

#[test]
fn an_undo_keeps_the_writes_of_others_that_an_undo_restored() {
    let (mut a, mut b) = pair("{}");
    let share = |document: &mut Document, share: i64| {
        let change = document.edit(1, |tx| {
            tx.fold("sum", Fold::Sum, [share])?;
            tx.fold("union", Fold::Union, [share])
        });
        change.unwrap()
    };
    let x = share(&mut b, 1);
    swap(&mut a, None, &mut b, x);
    a.keep_undo();
    share(&mut a, 5);
    a.edit(2, |tx| tx.set(Path::root(), 0)).unwrap();
    a.undo(3).unwrap();
    assert_eq!(a.to_json(), json(r#"{"sum":6,"union":[1,5]}"#));
    a.undo(4).unwrap();
    assert_eq!(a.to_json(), json(r#"{"sum":1,"union":[1]}"#));
    a.redo(5).unwrap();
    assert_eq!(a.to_json(), json(r#"{"sum":6,"union":[1,5]}"#));
    a.redo(6).unwrap();
    assert_eq!(a.to_json(), json("0"));
}

proptest! {
    #![proptest_config(crate::cases(128))]

    /// Without other authors, undoing everything gives the first state, and redoing everything
    /// gives the last one.
    #[test]
    fn undoing_everything_gives_the_first_state_and_redoing_the_last(
        before in events(10),
        edits in vec(vec(edit(), 1..3), 1..10),
    ) {
        let mut document = play(&before).replicas.remove(0);
        document.keep_history();
        document.keep_undo();
        let first = document.to_json();
        let is_plain = document.conflicts().is_empty();
        for edits in edits {
            let _ = document.edit(50, |tx| edits.iter().try_for_each(|edit| perform(tx, edit)));
        }
        let last = document.to_json();
        document.undo(60).unwrap();
        // Undo also works with only the saved history.
        let mut document = Document::load_with_history(&document.save_with_history(), [1; 32]).unwrap();
        document.keep_undo();
        while document.undoable().0 > 0 {
            document.undo(60).unwrap();
        }
        if is_plain {
            prop_assert_eq!(document.to_json(), first);
        }
        while document.undoable().1 > 0 {
            document.redo(70).unwrap();
        }
        if is_plain {
            prop_assert_eq!(document.to_json(), last);
        }
        let loaded = Document::load(&document.save(), [9; 32]).unwrap();
        prop_assert_eq!(loaded.to_json(), document.to_json());
    }

    /// An undo between edits of others has the same effect on all replicas, and gives their
    /// observers the right patches.
    #[test]
    fn an_undo_has_the_same_effect_on_all_replicas(
        before in events(10),
        rounds in vec((vec(edit(), 1..3), vec(edit(), 1..3)), 1..8),
    ) {
        let History { mut replicas, changes } = play(&before);
        let (mut b, mut a) = (replicas.remove(1), replicas.remove(0));
        hear_all(&mut a, &changes, &[1]);
        hear_all(&mut b, &changes, &[1]);
        a.keep_undo();
        b.observe();
        let mut shown = b.to_json();
        let hear = |document: &mut Document, change: Option<Vec<u8>>| {
            change.map_or(0, |change| document.apply(&change).unwrap().ineffective)
        };
        let perform_all = |document: &mut Document, edits: &[Edit]| {
            document.edit(50, |tx| edits.iter().try_for_each(|edit| perform(tx, edit))).unwrap_or_default()
        };
        for turn in 0..3 {
            for (own, others) in &rounds {
                let x = match turn {
                    0 => perform_all(&mut a, own),
                    1 => a.undo(60).unwrap(),
                    _ => a.redo(70).unwrap(),
                };
                let y = perform_all(&mut b, others);
                prop_assert_eq!(hear(&mut b, x) + hear(&mut a, y), 0);
                prop_assert_eq!(a.save(), b.save());
                follow(&mut b, &mut shown);
                prop_assert_eq!(&shown, &b.to_json());
            }
        }
    }
}

#[test]
fn restored_text_keeps_its_marks_cursors_and_insertions_of_others() {
    let (mut a, mut b) = pair("{}");
    let x = a
        .edit(1, |tx| {
            tx.splice("t", 0..0, "hello world")?;
            tx.mark("t", 6..11, "bold", true, Expand::After)
        })
        .unwrap();
    swap(&mut a, x, &mut b, None);
    a.keep_undo();
    let (marks, cursor) = (a.marks("t"), a.cursor("t", 8).unwrap());
    let x = a.edit(2, |tx| tx.splice("t", 0..11, "")).unwrap();
    let y = b.edit(2, |tx| tx.splice("t", 5..5, ",")).unwrap();
    swap(&mut a, x, &mut b, y);
    let x = a.undo(3).unwrap();
    swap(&mut a, x, &mut b, None);
    assert_eq!(b.text("t").unwrap(), "hello, world");
    assert_eq!((b.marks("t")[0].range.clone(), marks.len()), (7..12, 1));
    assert_eq!(b.position(&cursor), Some(9));
}

#[test]
fn joined_keystrokes_are_undone_together() {
    let mut a = Document::new([1; 32]);
    a.keep_undo();
    for (at, letter) in ["w", "o", "r", "d"].into_iter().enumerate() {
        a.edit(1, |tx| tx.splice("t", at..at, letter)).unwrap();
        assert_eq!(a.join_undo(), at > 0);
    }
    a.undo(2).unwrap();
    assert_eq!((a.text("t"), a.undoable()), (None, (0, 1)));
    a.redo(3).unwrap();
    assert_eq!(a.text("t").unwrap(), "word");
}

/// CRDT-3 refuses a change that drops one kind twice in a place.
#[test]
fn a_counter_that_one_transaction_made_twice_is_undone_for_all() {
    let (mut a, mut b) = pair("{}");
    a.keep_undo();
    let made = a.edit(1, |tx| {
        tx.increment("n", 1)?;
        tx.remove("n")?;
        tx.increment("n", 2)
    });
    b.apply(&made.unwrap().unwrap()).unwrap();
    b.apply(&a.undo(2).unwrap().unwrap()).unwrap();
    assert_eq!(b.to_json(), json("{}"));
    assert_eq!(a, b);
}

#[test]
fn a_redo_brings_back_nothing_that_others_removed() {
    let (mut a, mut b) = pair("{}");
    a.keep_undo();
    let set = a.edit(1, |tx| tx.set(["page", "notes"], json("{}"))).unwrap().unwrap();
    b.apply(&set).unwrap();
    let filled = b.edit(2, |tx| {
        tx.fold(["page", "least"], Fold::Min, [1])?;
        tx.add(["page", "set"], 1)?;
        tx.increment(["page", "count"], 1)?;
        tx.enable(["page", "flag"])
    });
    a.apply(&filled.unwrap().unwrap()).unwrap();
    b.apply(&a.undo(3).unwrap().unwrap()).unwrap();
    a.apply(&b.edit(4, |tx| tx.remove("page")).unwrap().unwrap()).unwrap();
    b.apply(&a.redo(5).unwrap().unwrap()).unwrap();
    assert_eq!(a.to_json(), json(r#"{"page":{"notes":{}}}"#));
    assert_eq!(a, b);
}

#[test]
#[cfg(feature = "long-tests")]
fn an_undo_that_is_too_large_for_a_change_leaves_no_trace() {
    let (text, mut document) = ("😀".repeat(1_100_000), Document::new([1; 32]));
    document.edit_in_parts(0, 1 << 20, |tx| tx.splice("t", 0..0, &text)).unwrap();
    document.keep_undo();
    document.edit(1, |tx| tx.splice("t", 0..1_100_000, "")).unwrap();
    let before = document.save();
    assert_eq!(document.undo(2), Err(cs_crdt::EditError::TooLarge));
    assert!(document.save() == before && document.undoable() == (1, 0));
}
