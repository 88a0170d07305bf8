//! CRDT-23: an undo brings back removed text exactly once, and the text keeps its author.

use cs_crdt::{Actor, Document, Expand, wire::Change};
use proptest::{collection::vec, prelude::*};

use crate::{
    cases,
    concurrent_edits::{pair, swap},
    histories::hear_all,
    versions::follow,
};

/// Two people with one text, who can undo.
fn two(text: &str) -> (Document, Document) {
    let (mut a, mut b) = pair("{}");
    let x = a.edit(1, |tx| tx.splice("t", 0..0, text)).unwrap();
    swap(&mut a, x, &mut b, None);
    a.keep_undo();
    b.keep_undo();
    (a, b)
}

fn authors(document: &Document) -> Vec<Actor> {
    document.blame("t").iter().map(|part| part.id.actor).collect()
}

#[test]
fn text_that_two_authors_restore_appears_once() {
    let (mut a, mut b) = two("milk and bread");
    let x = a.edit(2, |tx| tx.splice("t", 4..10, "")).unwrap();
    let y = b.edit(2, |tx| tx.splice("t", 8..14, "")).unwrap();
    swap(&mut a, x, &mut b, y);
    assert_eq!(a.text("t").unwrap(), "milk");
    let (x, y) = (a.undo(3).unwrap(), b.undo(3).unwrap());
    swap(&mut a, x, &mut b, y);
    assert_eq!(a.text("t").unwrap(), "milk and bread");
    let x = b.redo(4).unwrap();
    swap(&mut a, None, &mut b, x);
    assert_eq!(a.text("t").unwrap(), "milk and");
    assert_eq!(authors(&b), [Actor::from([1; 32])]);
}

#[test]
fn text_that_its_author_undid_is_not_brought_back_by_others() {
    for is_heard_first in [false, true] {
        let (mut a, mut b) = two("milk");
        let x = a.edit(2, |tx| tx.splice("t", 0..0, "sour ")).unwrap();
        swap(&mut a, x, &mut b, None);
        let removed = b.edit(3, |tx| tx.splice("t", 0..5, "")).unwrap().unwrap();
        let taken_back = a.undo(4).unwrap().unwrap();
        if is_heard_first {
            b.apply(&taken_back).unwrap();
        }
        let brought_back = b.undo(4).unwrap();
        b.apply(&taken_back).unwrap();
        a.apply(&removed).unwrap();
        swap(&mut a, None, &mut b, brought_back);
        assert_eq!(a.text("t").unwrap(), "milk");
        let x = a.redo(5).unwrap();
        swap(&mut a, x, &mut b, None);
        assert_eq!(b.text("t").unwrap(), "sour milk", "the author of the text may insert it again");
    }
}

#[test]
fn a_text_keeps_its_authors_through_undo_snapshots_and_compaction() {
    let (mut a, mut b) = two("hello ");
    let x = b.edit(2, |tx| tx.splice("t", 6..6, "world")).unwrap();
    swap(&mut a, None, &mut b, x);
    let before = a.blame("t");
    for _ in 0..3 {
        a.edit(3, |tx| tx.splice("t", 3..9, "")).unwrap();
        a.undo(4).unwrap();
        assert_eq!((a.text("t").unwrap(), a.blame("t")), ("hello world".into(), before.clone()));
    }
    let mut loaded = Document::load(&a.save(), [3; 32]).unwrap();
    assert_eq!(loaded.blame("t"), before);
    loaded.compact(&a.version()).unwrap();
    assert_eq!(loaded.blame("t"), before);
    let again = Document::load(&loaded.save(), [3; 32]).unwrap();
    assert_eq!((again.blame("t"), again.save()), (before, loaded.save()));
}

#[test]
fn an_undo_of_own_text_keeps_restored_text_of_others() {
    let (mut a, mut b) = pair("{}");
    a.keep_undo();
    let x = a.edit(1, |tx| tx.splice("t", 0..0, "milk")).unwrap();
    swap(&mut a, x, &mut b, None);
    let y = b.edit(2, |tx| tx.splice("t", 4..4, " and bread")).unwrap();
    swap(&mut a, None, &mut b, y);
    a.edit(3, |tx| tx.splice("t", 2..14, "")).unwrap();
    a.undo(4).unwrap();
    assert_eq!(a.text("t").unwrap(), "milk and bread");
    a.undo(5).unwrap();
    assert_eq!(a.text("t").unwrap(), " and bread");
    assert_eq!(authors(&a), [b.actor()]);
}

#[test]
fn a_redo_does_not_restore_text_that_others_removed() {
    let (mut a, mut b) = pair("{}");
    b.keep_undo();
    let y = b.edit(1, |tx| tx.splice("t", 0..0, "")).unwrap();
    swap(&mut a, None, &mut b, y);
    let x = a.edit(2, |tx| tx.splice("t", 0..0, "milk")).unwrap();
    swap(&mut a, x, &mut b, None);
    let y = b.undo(3).unwrap();
    swap(&mut a, None, &mut b, y);
    let x = a.edit(4, |tx| tx.splice("t", 0..4, "")).unwrap();
    swap(&mut a, x, &mut b, None);
    let y = b.redo(5).unwrap();
    swap(&mut a, None, &mut b, y);
    assert_eq!(a.text("t").unwrap(), "");
}

#[test]
fn text_of_others_is_there_once_after_both_undid_and_redid() {
    let (mut a, mut b) = pair("{}");
    a.keep_undo();
    b.keep_undo();
    let typed = b.edit(1, |tx| tx.splice("t", 0..0, "milk")).unwrap().unwrap();
    let begun = a.edit(1, |tx| tx.splice("t", 0..0, "")).unwrap();
    a.apply(&typed).unwrap();
    let mut said = vec![begun, a.edit(2, |tx| tx.splice("t", 0..4, "")).unwrap()];
    said.extend([a.undo(3).unwrap(), a.undo(4).unwrap(), a.redo(5).unwrap()]);
    let removed = b.edit(3, |tx| tx.splice("t", 0..4, "")).unwrap().unwrap();
    said.iter().flatten().for_each(|change| _ = b.apply(change).unwrap());
    let y = b.undo(6).unwrap();
    a.apply(&removed).unwrap();
    swap(&mut a, None, &mut b, y);
    assert_eq!(a.text("t").unwrap(), "milk");
}

/// CRDT-3: a change that removes an item twice is refused by all other replicas.
#[test]
fn no_undo_removes_a_character_twice() {
    let (mut a, mut b) = pair("{}");
    a.keep_history();
    a.keep_undo();
    let x = a.edit(1, |tx| tx.splice("t", 0..0, "milk")).unwrap();
    swap(&mut a, x, &mut b, None);
    let y = b.edit(2, |tx| tx.splice("t", 4..4, " and bread")).unwrap();
    swap(&mut a, None, &mut b, y);
    let x = a.edit(3, |tx| tx.splice("t", 2..14, "")).unwrap();
    swap(&mut a, x, &mut b, None);
    for _ in 0..3 {
        for shown in ["milk and bread", " and bread"] {
            let x = a.undo(4).unwrap();
            swap(&mut a, x, &mut b, None);
            assert_eq!(b.text("t").unwrap(), shown);
        }
        a = Document::load_with_history(&a.save_with_history(), a.actor()).unwrap();
        a.keep_undo();
        for shown in ["milk and bread", "mi"] {
            let x = a.redo(5).unwrap();
            swap(&mut a, x, &mut b, None);
            assert_eq!(b.text("t").unwrap(), shown);
        }
    }
}

/// The first release reads changes of formats 1 and 2 only. It ignores a removal of characters
/// that are removed already.
#[test]
fn older_versions_can_read_the_changes_of_an_undo() {
    let (mut a, _) = two("hello world");
    a.edit(2, |tx| tx.splice("t", 2..9, "")).unwrap();
    let undone = a.undo(3).unwrap().unwrap();
    assert_eq!(undone[0], 1);
    assert!(undone.len() < 120, "{} bytes", undone.len());
}

/// Three people type, remove, undo and redo, and receive each other's changes now and then. Each
/// typed letter is different.
#[derive(Clone, Debug)]
enum Step {
    Type(usize, u8, u8),
    Remove(usize, u8, u8),
    Mark(usize, u8, u8),
    Undo(usize),
    Redo(usize),
    Hear(usize, usize, usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let who = || 0usize..3;
    let step = prop_oneof![
        2 => (who(), any::<u8>(), 1u8..5).prop_map(|(who, at, count)| Step::Type(who, at, count)),
        3 => (who(), any::<u8>(), 1u8..6).prop_map(|(who, at, count)| Step::Remove(who, at, count)),
        1 => (who(), any::<u8>(), 1u8..6).prop_map(|(who, at, count)| Step::Mark(who, at, count)),
        4 => who().prop_map(Step::Undo),
        2 => who().prop_map(Step::Redo),
        3 => (who(), 0usize..40, 1usize..20).prop_map(|(who, from, count)| Step::Hear(who, from, count)),
    ];
    vec(step, 1..40)
}

/// `is_live`: all replicas receive each change at once.
fn play(steps: &[Step], is_live: bool) -> (Vec<Document>, Vec<Vec<u8>>) {
    let mut people: Vec<Document> = (1..4).map(|id| Document::new([id; 32])).collect();
    people.iter_mut().for_each(Document::keep_undo);
    let (mut changes, mut letters): (Vec<Vec<u8>>, _) = (Vec::new(), '\u{4e00}'..);
    for (now, step) in steps.iter().enumerate() {
        let now = now as u64;
        let range = |document: &Document, at: u8, count: u8| {
            let length = document.len("t");
            let from = usize::from(at) % (length + 1);
            from..(from + usize::from(count)).min(length)
        };
        let change = match step {
            Step::Type(who, at, count) => {
                let at = range(&people[*who], *at, 0).start;
                let text: String = letters.by_ref().take(usize::from(*count)).collect();
                people[*who].edit(now, |tx| tx.splice("t", at..at, &text)).unwrap()
            }
            Step::Remove(who, at, count) => {
                let range = range(&people[*who], *at, *count);
                people[*who].edit(now, |tx| tx.splice("t", range, "")).unwrap()
            }
            Step::Mark(who, at, count) => {
                let range = range(&people[*who], *at, *count);
                people[*who].edit(now, |tx| tx.mark("t", range, "bold", true, Expand::After)).unwrap_or(None)
            }
            Step::Undo(who) => people[*who].undo(now).unwrap(),
            Step::Redo(who) => people[*who].redo(now).unwrap(),
            Step::Hear(who, from, count) => {
                for change in changes.iter().skip(*from).take(*count) {
                    people[*who].apply(change).unwrap();
                }
                None
            }
        };
        if let Some(change) = change {
            for person in people.iter_mut().filter(|_| is_live) {
                assert_eq!(person.apply(&change).unwrap().ineffective, 0);
            }
            changes.push(change);
        }
    }
    (people, changes)
}

proptest! {
    #![proptest_config(cases(192))]

    #[test]
    fn concurrent_undos_converge_and_duplicate_no_letter(
        steps in steps(),
        is_live in any::<bool>(),
        orders in vec(vec(any::<u16>(), 7..8), 4..5),
    ) {
        let (mut people, changes) = play(&steps, is_live);
        let saves: Vec<Vec<u8>> = people.iter().map(Document::save).collect();
        for (person, order) in people.iter_mut().zip(&orders) {
            hear_all(person, &changes, order);
        }
        let mut late = Document::new([9; 32]);
        late.observe();
        let mut shown = late.to_json();
        for change in &changes {
            prop_assert_eq!(late.apply(change).unwrap().ineffective, 0);
            follow(&mut late, &mut shown);
            prop_assert_eq!(&shown, &late.to_json());
        }
        people.push(late);
        let saved = people[0].save();
        for person in &people {
            prop_assert_eq!(person.save(), saved.clone());
            prop_assert_eq!(person.blame("t"), people[0].blame("t"));
        }
        let text = people[0].text("t").unwrap_or_default();
        let once: std::collections::BTreeSet<char> = text.chars().collect();
        prop_assert_eq!(once.len(), text.chars().count(), "{}", text);
        let loaded = Document::load(&saved, [8; 32]).unwrap();
        prop_assert_eq!(loaded.save(), saved.clone());
        prop_assert_eq!(loaded.blame("t"), people[0].blame("t"));
        for first in 0..3 {
            let mut joined = Document::load(&saves[first], [8; 32]).unwrap();
            joined.join(&saves[(first + 2) % 3]).unwrap();
            joined.join(&saves[(first + 1) % 3]).unwrap();
            if joined.pending() == 0 {
                prop_assert_eq!(joined.save(), saved.clone());
            }
        }
        for person in &mut people {
            let version = person.version();
            person.compact(&version).unwrap();
            let again = Document::load(&person.save(), [8; 32]).unwrap();
            prop_assert_eq!(again.save(), person.save());
            prop_assert_eq!(person.text("t").unwrap_or_default(), text.clone());
        }
        prop_assert_eq!(people[0].save(), people[1].save());
    }

    /// CRDT-4: changes with forged bytes also have one effect everywhere.
    #[test]
    fn forged_copies_have_one_effect_everywhere(
        steps in steps(),
        forged in vec((any::<u16>(), any::<u16>(), any::<u8>()), 1..30),
        orders in vec(vec(any::<u16>(), 7..8), 3..4),
    ) {
        let (_, mut changes) = play(&steps, false);
        for (which, at, byte) in forged {
            let Some(which) = usize::from(which).checked_rem(changes.len()) else { break };
            let mut bytes = changes[which].clone();
            let at = 34 + usize::from(at) % (bytes.len() - 34);
            bytes[at] = byte % 16;
            let counters = |bytes: &[u8]| Change::from_bytes(bytes).map(|change| change.counters());
            if counters(&bytes).is_ok_and(|new| counters(&changes[which]) == Ok(new)) {
                changes[which] = bytes;
            }
        }
        let mut replicas: Vec<Document> = (1..4).map(|id| Document::new([id + 20; 32])).collect();
        for (replica, order) in replicas.iter_mut().zip(&orders) {
            hear_all(replica, &changes, order);
            let loaded = Document::load(&replica.save(), [9; 32]);
            prop_assert_eq!(loaded.map(|loaded| loaded.save()), Ok(replica.save()));
        }
        prop_assert_eq!(replicas[0].save(), replicas[1].save());
        prop_assert_eq!(replicas[1].save(), replicas[2].save());
    }
}

#[test]
fn a_mark_of_any_kind_covers_the_same_characters_after_an_undo() {
    for expand in [Expand::None, Expand::Before, Expand::After, Expand::Both] {
        for (marked, removed) in [(2..6, 0..8), (2..6, 1..2), (2..6, 5..6), (2..6, 6..7), (2..3, 2..3)] {
            let (mut one, mut other) = two("a link b");
            let mark = one.edit(1, |tx| tx.mark("t", marked, "link", true, expand));
            let before = one.marks("t");
            let mut changes = vec![mark, one.edit(2, |tx| tx.splice("t", removed.clone(), "")), one.undo(3)];
            assert_eq!(one.marks("t"), before, "{expand:?}, {removed:?}");
            changes.extend([one.redo(4), one.undo(5)]);
            for change in changes {
                other.apply(&change.unwrap().unwrap()).unwrap();
            }
            assert_eq!(other.marks("t"), before, "{expand:?}, {removed:?}");
            one.undo(6).unwrap();
            assert_eq!(one.marks("t"), [], "{expand:?}, {removed:?}");
        }
    }
}

#[test]
fn a_redo_marks_all_characters_that_a_redo_typed_again() {
    let (mut one, _) = two("a ");
    one.edit(1, |tx| tx.splice("t", 2..2, "word")).unwrap();
    one.edit(2, |tx| tx.mark("t", 2..6, "bold", true, Expand::After)).unwrap();
    let before = one.marks("t");
    assert!([one.undo(3), one.undo(3), one.redo(4), one.redo(4)].iter().all(Result::is_ok));
    assert_eq!(one.marks("t"), before);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_removed_book_comes_back_with_its_cursors() {
    let book = "A line of a book. ".repeat(35_000);
    let (mut one, _) = two(&book);
    let places = [7, 300_007, book.len() - 7];
    let cursors = places.map(|at| one.cursor("t", at).unwrap());
    one.edit(1, |tx| tx.splice("t", 0..book.len(), "")).unwrap();
    assert!(one.undo(2).unwrap().unwrap().len() < 2 * book.len());
    assert!(one.text("t") == Some(book));
    assert_eq!(cursors.map(|cursor| one.position(&cursor)), places.map(Some));
}

proptest! {
    #![proptest_config(crate::cases(128))]

    /// An observer makes each undo take the general path. Two replicas type, undo, redo and merge.
    #[test]
    fn the_fast_path_of_undo_writes_the_same_bytes(
        steps in vec((0usize..2, 0u8..12, 0usize..60), 1..60),
    ) {
        let [fast, general] = [false, true].map(|observes| {
            let mut first = Document::new([1; 32]);
            first.edit(0, |tx| tx.splice("t", 0..0, "one twö three")).unwrap();
            let second = first.fork([2; 32]);
            let mut replicas = [first, second];
            replicas.iter_mut().for_each(Document::keep_undo);
            replicas.iter_mut().filter(|_| observes).for_each(Document::observe);
            let mut written = Vec::new();
            for &(who, what, at) in &steps {
                let other = replicas[1 - who].save();
                let own = &mut replicas[who];
                let (at, length) = (at % (own.len("t") + 1), own.len("t"));
                written.push(match what {
                    0 => own.edit(1, |tx| tx.splice("t", at..at, "é")).unwrap(),
                    1 => own.edit(1, |tx| tx.splice("t", at..length.min(at + 1), "ab")).unwrap(),
                    2 | 3 => own.edit(1, |tx| tx.splice("t", at..length.min(at + 3), "")).unwrap(),
                    4..8 => own.undo(1).unwrap(),
                    8 | 9 => own.redo(1).unwrap(),
                    10 => own.join_undo().then(Vec::new),
                    _ => own.join(&other).map(|()| None).unwrap(),
                });
            }
            (written, replicas.each_ref().map(Document::save))
        });
        prop_assert_eq!(fast, general);
    }
}
