//! CRDT-24: the users who have a document open, and the values that they show.

use cs_crdt::{DecodeError, Document, MAX_PRESENCE_BYTES, MAX_PRESENT, PRESENCE_MS, Presence, Value};
use proptest::{collection::vec, prelude::*};

use crate::{cases, concurrent_edits::json};

fn shown(presence: &Presence, now: u64) -> Vec<Value> {
    presence.others(now).map(|(_, value)| value.clone()).collect()
}

#[test]
fn only_the_latest_message_of_an_author_counts() {
    let (mut a, mut b) = (Presence::new([1; 32]), Presence::new([2; 32]));
    let first = a.show(5_000, 1.into()).unwrap();
    let second = a.show(5_000, 2.into()).unwrap();
    assert_eq!(b.hear(5_001, &second), Ok(true));
    assert_eq!((b.hear(5_002, &first), b.hear(5_003, &second)), (Ok(false), Ok(false)));
    assert_eq!(shown(&b, 5_004), [2.into()]);
    assert_eq!(a.hear(5_004, &second), Ok(false), "its own");
    // The program restarts. Its clock is later than before.
    let again = Presence::new([1; 32]).show(6_000, 3.into()).unwrap();
    assert_eq!((b.hear(6_001, &again), shown(&b, 6_002)), (Ok(true), vec![3.into()]));
    let left = a.leave(7_000);
    assert_eq!((b.hear(7_001, &left), shown(&b, 7_002)), (Ok(true), vec![]));
    assert_eq!(b.hear(7_003, &again), Ok(false), "a late message does not bring them back");
}

#[test]
fn silence_ends_a_presence_and_a_repeated_message_keeps_it() {
    let (mut a, mut b) = (Presence::new([1; 32]), Presence::new([2; 32]));
    b.hear(0, &a.show(0, "x".into()).unwrap()).unwrap();
    assert_eq!(shown(&b, PRESENCE_MS - 1).len(), 1);
    assert_eq!(b.hear(PRESENCE_MS - 1, &a.show(9, "x".into()).unwrap()), Ok(false), "nothing new to show");
    assert_eq!(shown(&b, 2 * PRESENCE_MS - 2).len(), 1);
    assert_eq!(shown(&b, 2 * PRESENCE_MS).len(), 0);
    assert_eq!(b.hear(3 * PRESENCE_MS, &a.show(10, "x".into()).unwrap()), Ok(true), "back again");
}

#[test]
fn a_cursor_is_shown_to_others() {
    let mut document = Document::new([1; 32]);
    document.edit(0, |tx| tx.set("l", json(r#"[{}]"#))).unwrap();
    let place = cs_crdt::Path::from("l").index(0).key("t");
    document.edit(0, |tx| tx.splice(place.clone(), 0..0, "abc")).unwrap();
    for index in [1, 3] {
        let cursor = document.cursor(place.clone(), index).unwrap();
        let value = Value::from(&cursor);
        assert_eq!(cs_crdt::Cursor::from_value(&value), Some(cursor.clone()));
        assert_eq!(document.position(&cursor), Some(index));
    }
    assert_eq!(cs_crdt::Cursor::from_value(&json(r#"{"place":[{}]}"#)), None);
}

#[test]
fn presence_above_its_limits_is_refused() {
    let (mut a, mut b) = (Presence::new([1; 32]), Presence::new([2; 32]));
    let long = "x".repeat(MAX_PRESENCE_BYTES);
    assert_eq!(a.show(0, long.into()), Err(DecodeError::TooLarge));
    let hear = |b: &mut Presence, id: usize, now| {
        let mut name = [7; 32];
        name[..8].copy_from_slice(&id.to_le_bytes());
        b.hear(now, &Presence::new(name).show(1, 1.into()).unwrap())
    };
    for id in 0..MAX_PRESENT {
        assert_eq!(hear(&mut b, id, 0), Ok(true));
    }
    assert_eq!(hear(&mut b, MAX_PRESENT, 1), Err(DecodeError::TooLarge));
    assert_eq!(hear(&mut b, MAX_PRESENT, PRESENCE_MS), Ok(true), "the others have left");
}

proptest! {
    #![proptest_config(cases(256))]

    #[test]
    fn messages_have_one_encoding(
        number in any::<i64>(),
        now in any::<u64>(),
        damage in vec((any::<u16>(), any::<u8>()), 1..20),
    ) {
        let message = Presence::new([1; 32]).show(now, Value::from(vec![number, 1])).unwrap();
        let hear = |bytes: &[u8]| Presence::new([2; 32]).hear(0, bytes);
        prop_assert_eq!(hear(&message), Ok(true));
        for end in 0..message.len() {
            prop_assert_eq!(hear(&message[..end]), Err(DecodeError::Truncated));
        }
        prop_assert_eq!(hear(&[&message[..], &[0]].concat()), Err(DecodeError::Leftover));
        for (at, byte) in damage {
            let mut damaged = message.clone();
            let at = usize::from(at) % damaged.len();
            damaged[at] = byte;
            let _ = hear(&damaged);
        }
    }
}
