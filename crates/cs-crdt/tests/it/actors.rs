//! Writers that use one name more than once (CRDT-16).

use cs_crdt::{Actor, ChangeFault, Document, LoadError, Path, Value};
use proptest::{collection::vec, prelude::*};

const NAME: [u8; 32] = [1; 32];

#[test]
fn a_document_loaded_from_an_old_snapshot_erases_nothing() {
    let (mut device, mut peer) = (Document::new(NAME), Document::new([2; 32]));
    peer.apply(&device.edit(1, |tx| tx.set("a", 1)).unwrap().unwrap()).unwrap();
    let saved = device.save();
    peer.apply(&device.edit(2, |tx| tx.set("b", 2)).unwrap().unwrap()).unwrap();
    let mut device = Document::load(&saved, NAME).unwrap();
    let change = device.edit(2, |tx| tx.set("c", 3)).unwrap().unwrap();
    assert_eq!(peer.apply(&change).unwrap().changes, 1);
    device.join(&peer.save()).unwrap();
    assert_eq!(device, peer);
    assert_eq!(device.to_json(), Value::from_json(r#"{"a":1,"b":2,"c":3}"#).unwrap());
}

#[test]
fn a_copy_edits_under_a_new_actor_that_is_derived_from_the_name() {
    let mut document = Document::new(NAME);
    let mut copies = [document.clone(), document.clone()];
    document.edit(1, |tx| tx.increment("n", 1)).unwrap();
    for copy in &mut copies {
        copy.edit(1, |tx| tx.increment("n", 1)).unwrap();
        document.merge(copy).unwrap();
    }
    assert_eq!(document.counter("n"), Some(3));
    let authors: Vec<Actor> = document.version().into_keys().collect();
    assert_eq!(authors.len(), 3);
    assert!(authors.iter().all(|actor| actor.is_of(Actor(NAME)) && !actor.is_of(Actor([2; 32]))));
}

/// A change names only the latest actor of each writer, however many the writer has had.
#[test]
fn a_change_does_not_grow_with_the_earlier_actors_of_its_writers() {
    let mut document = Document::new(NAME);
    let mut sizes = Vec::new();
    for life in 0..40 {
        sizes.push(document.edit(life, |tx| tx.set("a", life as i64)).unwrap().unwrap().len());
        document = Document::load(&document.save(), NAME).unwrap();
    }
    assert_eq!(sizes[2], sizes[39]);
}

/// Two writers begin with an empty document and the same name. This cannot be merged, so both get
/// an error.
#[test]
fn two_writers_with_one_name_get_an_error_when_they_exchange_edits() {
    let (mut one, mut other) = (Document::new(NAME), Document::new(NAME));
    let mut peer = Document::new([2; 32]);
    let a = one.edit(1, |tx| tx.set("a", 1)).unwrap().unwrap();
    let b = other.edit(2, |tx| tx.set("b", 2)).unwrap().unwrap();
    let c = other.edit(3, |tx| tx.set("c", 3)).unwrap().unwrap();
    peer.apply(&a).unwrap();
    assert_eq!(peer.apply(&b), Err(ChangeFault::Overlap));
    assert_eq!(one.apply(&b), Err(ChangeFault::Overlap));
    assert_eq!(one.apply(&c), Err(ChangeFault::Overlap));
    let before = one.save();
    assert_eq!(one.join(&other.save()), Err(LoadError::Overlap));
    assert_eq!(one.save(), before);
}

/// Two loads of one snapshot, in which the peer has an edit that the reader lacks at first.
fn twins() -> ([Document; 2], Vec<u8>) {
    let mut peer = Document::new([2; 32]);
    let first = peer.edit(0, |tx| tx.set("a", 1)).unwrap().unwrap();
    ([(); 2].map(|()| Document::load(&peer.save(), NAME).unwrap()), first)
}

/// Plants a node with these members, always at the same time.
fn plant(document: &mut Document, members: &str) -> Vec<u8> {
    let change = document.edit(7, |tx| {
        let id = tx.plant("t", None, 0)?;
        tx.set(Path::from("t").node(id), Value::from_json(members).unwrap())
    });
    change.unwrap().unwrap()
}

#[test]
fn two_loads_that_plant_different_nodes_at_one_time_refuse_each_other() {
    for members in [r#"{"b":2}"#, r#"{"c":1}"#, "{}", r#"{"b":1,"c":1}"#] {
        let ([mut one, mut other], first) = twins();
        other.keep_history();
        let (x, y) = (plant(&mut one, r#"{"b":1}"#), plant(&mut other, members));
        assert_eq!(one.len(Path::root()), 2, "the witness is not shown");
        other.edit(8, |tx| tx.set("later", 1)).unwrap();
        let mut waiting = Document::new([3; 32]);
        assert_eq!(waiting.apply(&x).unwrap().waiting, 1);
        let restarted = Document::load(&one.save(), [4; 32]).unwrap();
        for mut holder in [one, restarted, waiting] {
            let before = holder.save();
            assert_eq!(holder.apply(&y), Err(ChangeFault::Overlap));
            assert_eq!(holder.join(&other.save()), Err(LoadError::Overlap));
            assert_eq!(holder.join(&other.save_since(&holder.version())), Err(LoadError::Overlap));
            assert_eq!(holder.merge(&other), Err(LoadError::Overlap));
            holder.apply(&x).unwrap();
            assert_eq!(holder.save(), before);
            holder.apply(&first).unwrap();
        }
    }
}

#[test]
fn two_loads_that_plant_the_same_node_keep_their_later_edits() {
    let ([mut one, mut other], _) = twins();
    assert_eq!(plant(&mut one, "{}"), plant(&mut other, "{}"));
    one.edit(7, |tx| tx.set("b", 2)).unwrap();
    other.edit(7, |tx| tx.set("c", 3)).unwrap();
    one.join(&other.save_since(&one.version())).unwrap();
    other.merge(&one).unwrap();
    assert_eq!((one.value("b"), one.value("c")), (Some(2.into()), Some(3.into())));
    assert_eq!(one, other);
}

#[test]
fn a_load_that_only_plants_takes_two_actors() {
    let ([mut document, _], _) = twins();
    (0..5).for_each(|_| drop(plant(&mut document, "{}")));
    assert_eq!(document.version().keys().filter(|actor| actor.is_of(Actor(NAME))).count(), 2);
}

proptest! {
    #![proptest_config(crate::cases(64))]

    /// A writer may be copied, restored from an old state or replayed from a log, any number of
    /// times. In the end, a replica that receives everything has each of its edits. All edits have
    /// the same clock.
    #[test]
    fn copies_and_restored_states_of_a_writer_erase_no_edit(steps in vec((0u8..6, any::<u16>(), any::<u16>()), 1..40)) {
        let mut lives = vec![Document::new(NAME)];
        let (mut snapshots, mut changes) = (vec![lives[0].save()], Vec::new());
        let mut edits = 0;
        for (what, which, other) in steps {
            let which = usize::from(which) % lives.len();
            match what {
                0 => {
                    let copy = lives[which].clone();
                    lives.push(copy);
                }
                1 => {
                    snapshots.push(lives[which].save());
                    let old = &snapshots[usize::from(other) % snapshots.len()];
                    lives[which] = Document::load(old, NAME).unwrap();
                }
                2 => {
                    let theirs = lives[usize::from(other) % lives.len()].save();
                    lives[which].join(&theirs).unwrap();
                }
                _ => {
                    edits += 1;
                    let key = Path::from(["k", &*format!("{edits}")]);
                    let change = match what {
                        3 => lives[which].set(0, &key, edits).unwrap(),
                        _ => lives[which].edit(0, |tx| tx.set(&key, edits)).unwrap(),
                    };
                    changes.extend(change);
                }
            }
        }
        let mut reader = Document::new([9; 32]);
        for change in changes.iter().rev() {
            reader.apply(change).unwrap();
        }
        prop_assert_eq!(reader.pending(), 0);
        prop_assert_eq!(reader.len("k"), usize::try_from(edits).unwrap());
        for life in &mut lives {
            for change in &changes {
                life.apply(change).unwrap();
            }
            prop_assert_eq!(life.to_json(), reader.to_json());
            prop_assert_eq!(life.save(), reader.save());
        }
    }
}
