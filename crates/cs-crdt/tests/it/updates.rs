//! Updates: what another replica lacks, without a history (CRDT-25).

use cs_crdt::{DecodeError, Document, Expand, LoadError, Path, Value};
use proptest::{collection::vec, prelude::*};

use crate::{
    concurrent_edits::json,
    histories::{Edit, edit, perform},
};

/// Two replicas, one of which has new edits of every kind.
fn apart() -> (Document, Document) {
    let mut a = Document::new([1; 32]);
    a.edit(0, |tx| {
        tx.set("todo", json(r#"[{"what":"milk","done":false},{"what":"bread","done":false},1]"#))?;
        tx.splice("t", 0..0, "hello brave world")?;
        tx.mark("t", 6..11, "bold", true, Expand::After)?;
        tx.add("s", 1)?;
        tx.add("s", 2)?;
        tx.increment("n", 5)?;
        tx.set("old", "removed soon")
    })
    .unwrap();
    let b = Document::load(&a.save(), [2; 32]).unwrap();
    a.edit(1, |tx| {
        tx.set(Path::from("todo").index(1).key("done"), true)?;
        tx.remove(Path::from("todo").index(0))?;
        tx.splice("t", 5..11, "")?;
        tx.splice("t", 0..0, "> ")?;
        tx.discard("s", 1)?;
        tx.increment("n", 1)?;
        tx.remove("old")
    })
    .unwrap();
    (a, b)
}

#[test]
fn a_replica_gets_what_it_lacks_without_a_history() {
    let (a, mut b) = apart();
    // It also works for a loaded document, and if each replica has edits that the other lacks.
    let a = Document::load(&a.save(), [1; 32]).unwrap();
    b.edit(2, |tx| tx.splice("t", 17..17, "!")).unwrap();
    let update = a.save_since(&b.version());
    b.join(&update).unwrap();
    let shown = r#"{"n":6,"s":[2],"t":"> hello world!","todo":[{"done":true,"what":"bread"},1]}"#;
    assert_eq!(b.to_json(), json(shown));
    let before = b.save();
    b.join(&update).unwrap();
    assert_eq!(b.save(), before, "an update may come twice");
    let nothing = a.save_since(&b.version());
    b.join(&nothing).unwrap();
    assert_eq!(b.save(), before);
    assert!(nothing.len() < 20, "{} bytes say that nothing is new", nothing.len());
}

#[test]
fn texts_and_lists_in_a_new_element_arrive_in_order_and_can_be_edited() {
    let (mut a, mut b) = crate::concurrent_edits::pair(r#"{"l":[]}"#);
    let [text, list] = ["text", "list"].map(|key| cs_crdt::Path::from("l").index(0).key(key));
    a.edit(1, |tx| {
        tx.push("l", crate::concurrent_edits::json(r#"{"list":[2]}"#))?;
        tx.insert(&list, 0, 1)?;
        tx.splice(&text, 0..0, "world")?;
        tx.splice(&text, 0..0, "hello ")
    })
    .unwrap();
    b.join(&a.save_since(&b.version())).unwrap();
    assert_eq!(b.to_json().to_string(), r#"{"l":[{"list":[1,2],"text":"hello world"}]}"#);
    let change = a.edit(2, |tx| tx.splice(&text, 1..8, "-")).unwrap().unwrap();
    assert_eq!(b.apply(&change).unwrap().ineffective, 0);
    assert_eq!(a, b);
}

#[test]
fn an_update_for_another_replica_is_refused() {
    let (mut a, b) = apart();
    let version = a.version();
    a.edit(3, |tx| tx.set("x", 1)).unwrap();
    let update = a.save_since(&version);
    let mut behind = b.clone();
    assert_eq!(behind.join(&update), Err(LoadError::Behind));
    assert_eq!(behind, b, "a refused update leaves no trace");
    assert_eq!(Document::load(&update, [3; 32]).unwrap_err(), LoadError::Behind);
    assert_eq!(a.save_since(&Document::new([3; 32]).version()), a.save(), "a new replica gets everything");
}

#[test]
fn a_compacted_document_has_updates_for_replicas_that_compacted() {
    let (mut a, mut b) = apart();
    b.join(&a.save()).unwrap();
    let old = b.clone();
    a.compact(&a.version()).unwrap();
    b.compact(&a.version()).unwrap();
    a.edit(4, |tx| tx.splice("t", 2..4, "HE")).unwrap();
    b.join(&a.save_since(&b.version())).unwrap();
    assert_eq!(b, a);
    let mut not_compacted = old.clone();
    assert_eq!(not_compacted.join(&a.save_since(&old.version())), Err(LoadError::Forgotten));
    not_compacted.join(&a.save()).unwrap();
    assert_eq!(not_compacted, a);
    let earlier = apart().1;
    assert_eq!(a.save_since(&earlier.version()), a.save(), "what it lacks is forgotten");
}

#[test]
fn an_update_is_much_smaller_than_the_document() {
    let mut a = Document::new([1; 32]);
    let record = |n: i64| json(&format!(r#"{{"id":{n},"what":"something to do, number {n}"}}"#));
    a.edit(0, |tx| tx.set("todo", Value::Array((0..1_000).map(record).collect()))).unwrap();
    let b = a.fork([2; 32]);
    a.edit(1, |tx| tx.set(Path::from("todo").index(500).key("done"), true)).unwrap();
    a.edit(1, |tx| tx.remove(Path::from("todo").index(7))).unwrap();
    let (update, whole) = (a.save_since(&b.version()).len(), a.save().len());
    assert!(update < 150 && whole > 10_000, "{update} bytes of {whole}");
}

/// One step of two replicas: edits, undo, a join, a compaction, and hidden changes.
type Step = (usize, u8, Vec<Edit>);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    vec((0usize..2, 0u8..20, vec(edit(), 1..3)), 1..25)
}

/// Plays the steps. Also returns all earlier states of the second replica.
fn played(steps: &[Step]) -> (Document, Vec<Document>) {
    let mut both = [1, 2].map(|id| Document::new([id; 32]));
    both.iter_mut().for_each(Document::keep_undo);
    let mut past = Vec::new();
    for (now, (who, what, edits)) in steps.iter().enumerate() {
        let now = now as u64;
        let meet = |both: &mut [Document; 2]| {
            let saved = both.each_ref().map(Document::save);
            both.iter_mut().zip(saved.iter().rev()).for_each(|(own, other)| own.join(other).unwrap());
        };
        let possible = |document: &mut Document| {
            let edits = edits.iter().filter_map(|edit| document.edit(now, |tx| perform(tx, edit)).ok());
            edits.flatten().collect::<Vec<_>>()
        };
        match what {
            0..11 => drop(possible(&mut both[*who])),
            11..14 => drop(both[*who].undo(now).unwrap()),
            14 => drop(both[*who].redo(now).unwrap()),
            15..18 => meet(&mut both),
            18 => {
                meet(&mut both);
                let version = both[0].version();
                both.iter_mut().for_each(|own| own.compact(&version).unwrap());
            }
            _ => {
                meet(&mut both);
                for change in possible(&mut both[0].fork([100 + now as u8; 32])) {
                    both.iter_mut().for_each(|own| _ = own.apply_hidden(&change));
                }
            }
        }
        past.push(both[1].clone());
    }
    let [a, _] = both;
    (a, past)
}

proptest! {
    #![proptest_config(crate::cases(256))]

    /// CRDT-25: an update has the same effect as the whole snapshot, on every replica that has
    /// reached its base.
    #[test]
    fn an_update_has_the_same_effect_as_a_snapshot(steps in steps(), since in any::<prop::sample::Index>()) {
        let (a, past) = played(&steps);
        let since = since.index(past.len());
        let update = a.save_since(&past[since].version());
        for b in &past[since..] {
            let (mut by_update, mut by_snapshot) = (b.clone(), b.clone());
            let results = [by_update.join(&update), by_snapshot.join(&a.save())];
            if a.compacted_at() == b.compacted_at() {
                prop_assert_eq!(results[0], results[1]);
                prop_assert_eq!(by_update.save(), by_snapshot.save());
            } else if results == [Ok(()); 2] {
                prop_assert_eq!(by_update.to_json(), by_snapshot.to_json());
            } else {
                prop_assert_eq!(results[0], Err(LoadError::Forgotten));
                prop_assert!(by_update == *b, "a refused update leaves no trace");
            }
        }
    }

    /// CRDT-25: a damaged update is refused without a trace, or leads to a state that can be
    /// stored.
    #[test]
    #[cfg(feature = "long-tests")]
    fn a_damaged_update_is_refused_or_harmless(
        steps in steps(),
        since in any::<prop::sample::Index>(),
        damage in vec((any::<prop::sample::Index>(), any::<u8>()), 60),
    ) {
        let (a, past) = played(&steps);
        let b = &past[since.index(past.len())];
        let update = a.save_since(&b.version());
        for (at, byte) in damage {
            let mut damaged = update.clone();
            damaged[at.index(update.len())] = byte;
            let mut joined = b.clone();
            match joined.join(&damaged) {
                Ok(()) => {
                    let stored = joined.save();
                    prop_assert_eq!(Document::load(&stored, [9; 32]).map(|loaded| loaded.save()), Ok(stored));
                }
                Err(_) => prop_assert_eq!(joined.save(), b.save()),
            }
        }
        for cut in 0..update.len() {
            let refused = b.clone().join(&update[..cut]);
            prop_assert_eq!(refused, Err(LoadError::Malformed(DecodeError::Truncated)));
        }
    }
}
