//! Compaction, and edits after it (CRDT-20).

use cs_crdt::{ChangeFault, CompactError, Document, Expand, LoadError, Path, Transaction, Value};
use proptest::{collection::vec, prelude::*};

use crate::concurrent_edits::{pair, swap};
use crate::histories::{edit, events, hear_all, perform, play};

/// `hello` by one author, with its middle removed, and a second replica of it.
fn holed() -> (Document, Document) {
    let mut a = Document::new([1; 32]);
    let mut b = Document::new([2; 32]);
    let typed = a.edit(0, |tx| tx.splice("t", 0..0, "hello")).unwrap().unwrap();
    let cut = a.edit(1, |tx| tx.splice("t", 1..4, "")).unwrap().unwrap();
    b.apply(&typed).unwrap();
    b.apply(&cut).unwrap();
    (a, b)
}

#[test]
fn a_compacted_document_loads_if_a_moved_element_was_removed_and_edited() {
    let (mut a, mut b) = pair(r#"{"l":[{"a":1,"b":1},2]}"#);
    let x = a.edit(1, |tx| tx.move_item("l", 0, 1)).unwrap();
    swap(&mut a, x, &mut b, None);
    let x = a.edit(2, |tx| tx.remove(Path::from("l").index(1))).unwrap();
    let y = b.edit(2, |tx| tx.set(Path::from("l").index(1).key("a"), 2)).unwrap();
    swap(&mut a, x, &mut b, y);
    a.compact(&a.version()).unwrap();
    assert_eq!(Document::load(&a.save(), [3; 32]).unwrap().quarantine().len(), 1);
}

#[test]
fn a_compacted_document_is_smaller_and_shows_the_same() {
    let mut document = Document::new([1; 32]);
    for n in 0..200 {
        let length = document.len("t");
        document.edit(n, |tx| tx.splice("t", length / 2..length / 2, "words ")).unwrap();
        document.edit(n, |tx| tx.splice("t", length / 3..length / 3 + 5, "")).unwrap();
        document.edit(n, |tx| tx.insert("l", 0, n as i64)).unwrap();
        document.edit(n, |tx| tx.remove(Path::from("l").index(0))).unwrap();
    }
    let (before, shown) = (document.save().len(), document.to_json());
    document.compact(&document.version()).unwrap();
    assert_eq!(document.to_json(), shown);
    assert_eq!(document.compacted_at(), document.version());
    assert!(document.save().len() * 3 < before * 2, "{before} bytes became {}", document.save().len());
    let mut loaded = Document::load(&document.save(), [9; 32]).unwrap();
    assert_eq!(loaded.save(), document.save());
    loaded.compact(&loaded.version()).unwrap();
    assert_eq!(loaded.save(), document.save(), "there is nothing left to forget");
}

#[test]
fn marks_moves_and_tree_nodes_are_forgotten_with_the_removed_content() {
    let mut a = Document::new([1; 32]);
    let mut kept = None;
    a.edit(0, |tx| {
        tx.splice("t", 0..0, "bold and gone")?;
        tx.mark("t", 0..6, "bold", true, Expand::After)?;
        tx.mark("t", 8..13, "gone", true, Expand::None)?;
        tx.set("l", Value::from_json("[0,1,2,3,4,5,6,7]").expect("JSON"))?;
        kept = Some(tx.plant("f", None, 0)?);
        (0..20).try_for_each(|_| tx.plant("f", kept, 0).map(drop))
    })
    .unwrap();
    let before = a.save().len();
    let folder = kept.unwrap();
    for child in a.children("f", kept) {
        a.edit(1, |tx| tx.graft("f", child, None, 0)).unwrap();
        a.edit(1, |tx| tx.remove(Path::from("f").node(child))).unwrap();
        a.edit(1, |tx| tx.move_item("l", 0, 7)).unwrap();
    }
    a.edit(2, |tx| tx.splice("t", 4..13, "")).unwrap();
    let shown = a.to_json();
    a.compact(&a.version()).unwrap();
    assert_eq!(a.to_json(), shown);
    assert!(a.save().len() < before, "{} bytes are left of {before}", a.save().len());
    let mut b = Document::load(&a.save(), [2; 32]).unwrap();
    assert_eq!(b.marks("t").len(), 1);
    let typed = b.edit(3, |tx| tx.splice("t", 4..4, "er")).unwrap().unwrap();
    let moved = a.edit(3, |tx| tx.move_item("l", 7, 0)).unwrap().unwrap();
    let planted = a.edit(4, |tx| tx.plant("f", Some(folder), 0).map(drop)).unwrap().unwrap();
    a.apply(&typed).unwrap();
    b.apply(&moved).unwrap();
    assert_eq!(b.apply(&planted).unwrap().ineffective, 0);
    assert_eq!(a.marks("t")[0].range, 0..6, "what is typed at its end is bold, as before");
    assert_eq!(a.to_json(), b.to_json());
    assert_eq!(a.save(), b.save());
}

#[test]
fn after_a_compaction_an_undo_removes_the_text_that_is_left() {
    let (mut a, mut b) = holed();
    a.keep_undo();
    let inserted = a.edit(2, |tx| {
        tx.splice("t", 2..2, " world")?;
        tx.set("l", vec![1, 2, 3])
    });
    let removed = a.edit(2, |tx| {
        tx.splice("t", 2..4, "")?;
        tx.remove(Path::from("l").index(0))
    });
    for change in [inserted, removed] {
        b.apply(&change.unwrap().unwrap()).unwrap();
    }
    let version = a.version();
    for replica in [&mut a, &mut b] {
        replica.compact(&version).unwrap();
    }
    assert_eq!(a.undo(3), Ok(None), "what was removed is forgotten");
    assert_eq!(b.apply(&a.undo(4).unwrap().unwrap()).unwrap().ineffective, 0);
    assert_eq!(b.to_json(), Value::from_json(r#"{"t":"ho"}"#).unwrap());
    assert_eq!(a, b);
}

/// After compaction, no edit can remove only some of an author's increments.
#[test]
fn increments_that_all_have_seen_become_one() {
    let mut a = Document::new([1; 32]);
    for n in 0..1_000 {
        a.edit(0, |tx| tx.increment("n", n * n % 17)).unwrap();
    }
    let (before, shown) = (a.save().len(), a.value("n"));
    a.compact(&a.version()).unwrap();
    assert_eq!(a.value("n"), shown);
    assert!(a.save().len() < 100 && before > 500, "{before} bytes became {}", a.save().len());
    let mut b = a.fork([2; 32]);
    let more = a.edit(0, |tx| tx.increment("n", 3)).unwrap().unwrap();
    let reset = b.edit(0, |tx| tx.remove("n")).unwrap().unwrap();
    a.apply(&reset).unwrap();
    b.apply(&more).unwrap();
    assert_eq!((a.value("n"), b.value("n")), (Some(3.into()), Some(3.into())));
}

#[test]
fn a_mark_that_outlasts_its_text_is_forgotten_with_it() {
    let (mut a, mut b) = holed();
    let marked = a.edit(2, |tx| tx.mark("t", 0..2, "bold", true, Expand::Both)).unwrap().unwrap();
    b.edit(2, |tx| tx.remove("t")).unwrap();
    b.apply(&marked).unwrap();
    b.compact(&b.version()).unwrap();
    assert_eq!(Document::load(&b.save(), [3; 32]).unwrap().save(), b.save());
}

#[test]
fn changes_that_refer_to_forgotten_content_are_refused() {
    let (mut a, mut b) = holed();
    let beside_the_removed = b.edit(2, |tx| tx.splice("t", 1..1, "X")).unwrap().unwrap();
    a.compact(&a.version()).unwrap();
    let before = a.save();
    assert_eq!(a.apply(&beside_the_removed), Err(ChangeFault::Forgotten));
    assert_eq!(a.apply_hidden(&beside_the_removed), Err(ChangeFault::Forgotten));
    assert_eq!(a.save(), before);
    let mut late = Document::load(&before, [3; 32]).unwrap();
    let after = late.edit(3, |tx| tx.splice("t", 1..1, "ey, ")).unwrap().unwrap();
    a.apply(&after).unwrap();
    assert_eq!(a.text("t").unwrap(), "hey, o");
}

/// An author had not seen all of the compacted version. It inserts between two items that now have
/// another one between them.
#[test]
fn insertions_between_items_that_are_no_longer_adjacent_are_refused() {
    let (mut a, mut b) = holed();
    let mut c = Document::load(&b.save(), [3; 32]).unwrap();
    a.compact(&a.version()).unwrap();
    b.compact(&b.version()).unwrap();
    c.compact(&c.version()).unwrap();
    let middle = a.edit(2, |tx| tx.splice("t", 1..1, "M")).unwrap().unwrap();
    b.apply(&middle).unwrap();
    a.compact(&a.version()).unwrap();
    let blind = c.edit(2, |tx| tx.splice("t", 1..1, "C")).unwrap().unwrap();
    assert_eq!(a.apply(&blind), Err(ChangeFault::Forgotten));
    assert!(b.apply(&blind).is_ok());
    let end = c.edit(3, |tx| tx.splice("t", 3..3, "!")).unwrap().unwrap();
    assert_eq!(a.apply(&end), Err(ChangeFault::Forgotten), "it builds on a refused change");
    assert_eq!(a.text("t").unwrap(), "hMo");
}

#[test]
fn only_the_version_that_was_named_is_compacted() {
    let (mut a, b) = holed();
    let agreed = a.version();
    a.edit(5, |tx| tx.set("k", 1)).unwrap();
    let before = a.save();
    assert_eq!(a.compact(&agreed), Err(CompactError::NotThere));
    assert_eq!(a.save(), before);
    assert_eq!(b.clone().compact(&agreed), Ok(()));
}

#[test]
fn a_compacted_snapshot_joins_only_with_states_that_it_had_seen() {
    let (mut a, b) = holed();
    let mut behind = Document::load(&b.save(), [4; 32]).unwrap();
    let mut ahead = Document::load(&b.save(), [5; 32]).unwrap();
    ahead.edit(3, |tx| tx.splice("t", 1..1, "X")).unwrap();
    a.compact(&a.version()).unwrap();
    behind.join(&a.save()).unwrap();
    assert_eq!(behind.save(), a.save());
    let own = a.save();
    a.join(&b.save()).unwrap();
    assert_eq!(a.save(), own, "there was nothing new in it");
    assert_eq!(ahead.join(&own), Err(LoadError::Forgotten));
    assert_eq!(a.join(&ahead.save()), Err(LoadError::Forgotten));
    assert_eq!(a.save(), own);
}

/// A device that was away for long does not keep others from compacting. After its changes are
/// refused, it loads a snapshot and edits again.
#[test]
fn a_late_device_loads_a_snapshot_and_edits_again() {
    let mut hub = Document::new([1; 32]);
    hub.merge_json(0, &Value::from_json(r#"{"l":[1,2,3],"k":"first"}"#).unwrap()).unwrap();
    let mut late = hub.fork([2; 32]);
    hub.edit(1, |tx| tx.remove(Path::from("l").index(0))).unwrap();
    let refused = late.edit(1, |tx| tx.insert("l", 1, 99)).unwrap().unwrap();
    let next = late.edit(2, |tx| tx.set("k", "old plan")).unwrap().unwrap();
    let others = hub.fork([3; 32]);
    assert_eq!(hub.apply(&next).unwrap().waiting, 1);
    hub.compact(&hub.version()).unwrap();
    let mut other = hub.clone();
    assert_eq!(other.apply_hidden(&refused), Err(ChangeFault::Forgotten));
    assert_eq!((hub.pending(), other.pending()), (1, 0), "what waited for it never applies");
    assert_eq!(hub.apply(&refused), Err(ChangeFault::Forgotten));
    assert_eq!(hub.pending(), 0, "what waited for it never applies");
    assert_eq!(hub.apply(&next), Err(ChangeFault::Forgotten));

    let mut late = Document::load(&hub.save(), late.actor()).unwrap();
    for change in [late.edit(3, |tx| tx.push("l", 4)), late.edit(3, |tx| tx.set("k", "new plan"))] {
        assert_eq!(hub.apply(&change.unwrap().unwrap()).unwrap().changes, 1);
    }
    assert_eq!(hub, late);
    assert_eq!(hub.value("k"), Some("new plan".into()));
    hub.compact(&hub.version()).unwrap();
    assert_eq!(others.pending(), 0);
}

proptest! {
    #![proptest_config(crate::cases(96))]

    /// CRDT-20: forgotten content does not come back, and an undo that would need it makes no
    /// change that others refuse.
    #[test]
    fn others_accept_an_undo_after_a_compaction(
        steps in vec((0usize..2, 0u8..9, vec(edit(), 1..4)), 1..30),
    ) {
        let mut both = [1, 2].map(|id| Document::new([id; 32]));
        both.iter_mut().for_each(Document::keep_undo);
        for (now, (who, what, edits)) in steps.iter().enumerate() {
            let own = &mut both[*who];
            let change = match what {
                0..4 => {
                    let perform = |tx: &mut Transaction<'_>| edits.iter().try_for_each(|edit| perform(tx, edit));
                    own.edit(now as u64, perform).ok().flatten()
                },
                4..6 => own.undo(now as u64).unwrap(),
                6 => own.redo(now as u64).unwrap(),
                _ => {
                    let version = own.version();
                    both.iter_mut().for_each(|own| own.compact(&version).unwrap());
                    None
                }
            };
            if let Some(change) = change {
                let applied = both[1 - who].apply(&change);
                prop_assert!(applied.is_ok_and(|applied| applied.ineffective == 0), "{:?}", applied);
            }
            prop_assert_eq!(both[0].save(), both[1].save());
        }
    }

    /// Replicas that compact at one version stay equal after later edits, whether these arrive as
    /// changes or as snapshots.
    #[test]
    fn replicas_that_compact_at_one_version_stay_equal(
        history in events(40),
        later in vec((0usize..3, 0u8..8, 0u8..9), 0..30),
        order in vec(any::<u16>(), 7..8),
    ) {
        let mut played = play(&history);
        for replica in &mut played.replicas {
            hear_all(replica, &played.changes, &order);
            let shown = replica.to_json();
            prop_assert_eq!(replica.compact(&replica.version()), Ok(()));
            prop_assert_eq!(replica.to_json(), shown);
        }
        let [a, b, c] = &mut played.replicas[..] else { return Ok(()) };
        prop_assert_eq!(a.save(), b.save());
        prop_assert_eq!(b.save(), c.save());
        let start = a.save();
        let mut said = Vec::new();
        for (who, what, at) in later {
            let length = played.replicas[who].len("t");
            let at = usize::from(at).min(length);
            let replica = &mut played.replicas[who];
            let made = match what {
                0..4 => replica.edit(9, |tx| tx.splice("t", at..at, "xy")),
                4 => replica.edit(9, |tx| tx.splice("t", at..(at + 2).min(length), "")),
                5 => replica.edit(9, |tx| tx.push("l", i64::from(what))),
                6 => replica.edit(9, |tx| tx.remove(Path::from("l").index(0))),
                _ => replica.edit(9, |tx| tx.set("a", at as i64)),
            };
            said.extend(made.ok().flatten());
        }
        let saves: Vec<Vec<u8>> = played.replicas.iter().map(Document::save).collect();
        let mut joined = Document::load(&start, [9; 32]).unwrap();
        for saved in &saves {
            joined.join(saved).unwrap();
        }
        for replica in &mut played.replicas {
            for change in said.iter().rev() {
                prop_assert_eq!(replica.apply(change).unwrap().ineffective, 0);
            }
            prop_assert_eq!(replica.pending(), 0);
            prop_assert_eq!(replica.save(), joined.save());
        }
    }
}
