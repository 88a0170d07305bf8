//! One replica forgets removed list elements, while the others keep them (CRDT-26).

use cs_crdt::{ChangeFault, Document, EditError, Path, Transaction};
use proptest::{collection::vec, prelude::*};

use crate::concurrent_edits::json;
use crate::histories::{Edit, edit, perform};

/// Returns a replica that removed the middle of a list, and a replica that has not received that.
fn ahead_and_late() -> (Document, Document) {
    let mut ahead = Document::new([1; 32]);
    ahead.merge_json(0, &json("[0, 1, 2, 3]")).unwrap();
    let late = ahead.fork([2; 32]);
    ahead.merge_json(1, &json("[0, 3]")).unwrap();
    (ahead, late)
}

#[test]
fn others_apply_an_insertion_after_trim_but_not_after_compact() {
    let received = |forget: fn(&mut Document)| {
        let mut own = ahead_and_late().0;
        let mut other = own.fork([3; 32]);
        forget(&mut own);
        other.apply(&own.merge_json(2, &json("[0, 9, 3]")).unwrap().unwrap()).unwrap();
        other.to_json()
    };
    assert_eq!(received(Document::trim), json("[0, 9, 3]"));
    assert_eq!(received(|own| own.compact(&own.version()).unwrap()), json("[0, 3]"));
}

#[test]
fn an_element_that_was_trimmed_cannot_be_written_or_moved() {
    let (mut own, mut late) = ahead_and_late();
    own.trim();
    let stub = Path::root().node(late.id_at(Path::root(), 1).unwrap());
    assert_eq!(own.edit(2, |tx| tx.set(&stub, 9)), Err(EditError::NotFound));
    let written = late.fork([3; 32]).edit(2, |tx| tx.set(&stub, 9));
    for change in [written, late.edit(2, |tx| tx.move_item(Path::root(), 1, 3))] {
        assert_eq!(own.apply(&change.unwrap().unwrap()), Err(ChangeFault::Forgotten));
    }
}

/// Both neighbours are still there, but the item between them is forgotten.
#[test]
fn a_late_insertion_after_a_trimmed_element_is_refused() {
    let mut own = Document::new([1; 32]);
    own.merge_json(0, &json("[1, 3]")).unwrap();
    let late = own.fork([2; 32]).merge_json(1, &json("[1, 9, 3]")).unwrap().unwrap();
    own.merge_json(1, &json("[1, 2, 3]")).unwrap();
    own.merge_json(2, &json("[3]")).unwrap();
    own.trim();
    assert_eq!(own.apply(&late), Err(ChangeFault::Forgotten));
}

#[test]
fn a_trimmed_element_stays_forgotten_in_a_snapshot() {
    let (mut own, mut late) = ahead_and_late();
    own.trim();
    let mut own = Document::load_trimmed(&own.save(), [1; 32]).unwrap();
    let moved = late.edit(2, |tx| tx.move_item(Path::root(), 1, 3)).unwrap().unwrap();
    assert_eq!(own.apply(&moved), Err(ChangeFault::Forgotten));
}

#[test]
fn a_trimmed_list_stays_small_and_accepts_an_author_who_is_up_to_date() {
    let [mut author, mut own] = [1, 2].map(|name| Document::new([name; 32]));
    for n in 0..600 {
        let ids = if n % 2 == 0 { [n, n + 1, n + 2] } else { [n + 2, n + 1, n] };
        let records = ids.map(|id| format!(r#"{{"id": {id}, "tags": [{n}]}}"#)).join(",");
        let change = author.merge_json(n, &json(&format!(r#"{{"l": [{records}]}}"#)));
        assert_eq!(own.apply(&change.unwrap().unwrap()).unwrap().ineffective, 0);
        own.trim();
    }
    assert_eq!(own.to_json(), author.to_json());
    let sizes = [&own, &author].map(|replica| replica.save().len());
    assert!(sizes[0] < 400 && sizes[1] > 2_000, "{sizes:?}");
}

/// Edits one short list in most cases, so that edits often meet removed elements.
fn edit_list(
    tx: &mut Transaction<'_>,
    (what, a, b, other): &(u8, usize, usize, Edit),
) -> Result<(), EditError> {
    let element = Path::from("l").index(*a);
    match what {
        0..3 => tx.insert("l", *a, *b as i64),
        3 => tx.insert("l", *a, vec![1, 2, 3]),
        4..8 => tx.remove(element),
        8..10 => tx.move_item("l", *a, *b),
        10 => tx.set(element, 7),
        11 => tx.insert(element, *b, 8),
        12 => tx.remove(element.index(*b)),
        13 => tx.set("l", vec![4, 5, 6, 7]),
        _ => perform(tx, other),
    }
}

/// Builds a document from stored changes.
fn rebuilt(stored: &[Vec<u8>]) -> Document {
    let mut document = Document::new([2; 32]).clone();
    for change in stored {
        document.apply(change).unwrap();
    }
    document
}

proptest! {
    #![proptest_config(crate::cases(256))]

    /// The twin never trims. Equal changes mean that no other replica, of any release, can notice
    /// the trimming. That also holds after the trimmed replica has loaded its own snapshot.
    #[test]
    #[cfg(feature = "long-tests")]
    fn a_trimmed_replica_shows_and_writes_the_same_as_its_twin(
        steps in vec((0u8..11, any::<u8>(), (0u8..17, 0usize..4, 0usize..4, edit())), 1..150),
    ) {
        let mut others = [1, 3].map(|name| Document::new([name; 32]));
        let (mut sent, mut stored) = (Vec::new(), Vec::new());
        let (mut own, mut twin) = (rebuilt(&stored), rebuilt(&stored));
        for (what, number, edit) in steps {
            let (now, other) = (u64::from(number), &mut others[usize::from(number % 2)]);
            match what {
                0..3 => sent.extend(other.edit(now, |tx| edit_list(tx, &edit)).ok().flatten()),
                3..6 => {
                    let change = own.edit(now, |tx| edit_list(tx, &edit)).ok().flatten();
                    prop_assert_eq!(&change, &twin.edit(now, |tx| edit_list(tx, &edit)).ok().flatten());
                    stored.extend(change.clone());
                    sent.extend(change);
                }
                6 if number % 2 == 0 => own.trim(),
                6 => {
                    own = Document::load_trimmed(&own.save(), [2; 32]).unwrap();
                    twin = Document::load(&twin.save(), [2; 32]).unwrap();
                }
                7..9 => for change in &sent {
                    prop_assert_eq!(other.apply(change).unwrap().ineffective, 0);
                },
                _ => {
                    let mut new = sent.clone();
                    new.retain(|change| !stored.contains(change));
                    if number % 4 == 0 {
                        new.reverse();
                    }
                    for change in new {
                        twin.apply(&change).unwrap();
                        let applied = own.apply(&change);
                        stored.push(change);
                        if !applied.is_ok_and(|applied| applied.ineffective == 0) {
                            (own, twin) = (rebuilt(&stored), rebuilt(&stored));
                        }
                    }
                }
            }
            prop_assert_eq!(own.to_json(), twin.to_json());
            prop_assert_eq!(own.conflicts(), twin.conflicts());
        }
    }
}
