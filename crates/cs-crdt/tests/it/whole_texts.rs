//! Programs write a whole text, and the document finds the edits (CRDT-32).

use cs_crdt::{Document, Value};
use proptest::{collection::vec, prelude::*, sample::Index};

fn document(text: &str) -> Document {
    let mut document = Document::new([9; 32]);
    document.edit(0, |tx| tx.splice("t", 0..0, text)).unwrap();
    document
}

/// Writes a whole text, and returns the change.
fn write(document: &mut Document, text: &str) -> Option<Vec<u8>> {
    let change = document.edit(1, |tx| tx.merge("t", &Value::from(text))).unwrap();
    assert_eq!(document.value("t"), Some(text.into()));
    change
}

/// Lets a device write each version, and returns the merged text.
fn merged(base: &str, versions: &[impl AsRef<str>]) -> String {
    let base = document(base);
    let mut all = base.fork([8; 32]);
    for (device, text) in (1..).zip(versions) {
        if let Some(change) = write(&mut base.fork([device; 32]), text.as_ref()) {
            all.apply(&change).unwrap();
        }
    }
    all.value("t").unwrap().as_str().unwrap().into()
}

#[test]
fn an_edit_stays_in_its_line_and_word() {
    for [base, one, other, expected] in [
        ["[ ] milk", "[ ] rent\n[ ] milk", "[x] milk", "[ ] rent\n[x] milk"],
        ["[ ] tea\n[ ] eggs\n", "[ ] eggs\n", "[ ] tea\n[x] eggs\n", "[x] eggs\n"],
        [
            "[ ] buy milk\n",
            "[ ] buy tea\n[ ] buy oat milk\n",
            "[x] buy milk\n",
            "[ ] buy tea\n[x] buy oat milk\n",
        ],
        ["buy milk", "buy more milk", "buy silk", "buy more silk"],
        ["a b c\nd e\n", "a b\nc d e\n", "a b see\nd e\n", "a b\nsee d e\n"],
        ["buy milk", "buy milk now", "buy silk", "buy silk now"],
        ["do", "undo", "doing", "undoing"],
        ["今天买茶", "明天买茶", "今天买米", "明天买米"],
    ] {
        assert_eq!([merged(base, &[one, other]), merged(base, &[other, one])], [expected; 2]);
    }
}

#[test]
fn corrections_of_one_word_merge() {
    for [base, one, other, expected] in [
        ["buy mlk", "buy milk", "buy Mlk", "buy Milk"],
        ["buy mlk", "buy milk", "get Mlk", "get Milk"],
        ["helo wrld", "hello world", "Helo Wrld", "Hello World"],
        ["a speling b", "a spelling b", "a Speling b", "a Spelling b"],
        ["teh cat", "the cat", "Teh cat", "The cat"],
        ["recieve", "receive", "recieved", "received"],
        ["walking", "walked", "Walking", "Walked"],
        ["acomodate", "accommodate", "Acomodated", "Accommodated"],
        ["grüse", "grüße", "Grüse", "Grüße"],
    ] {
        assert_eq!([merged(base, &[one, other]), merged(base, &[other, one])], [expected; 2]);
    }
}

#[test]
fn replacements_of_the_same_words_do_not_mix() {
    for [base, one, other] in [["Monday", "Tuesday", "Sunday"], ["at noon", "next week", "right now"]] {
        let text = merged(base, &[one, other]);
        assert!(text == [one, other].concat() || text == [other, one].concat(), "{text}");
    }
}

#[test]
fn many_small_edits_store_little_also_without_lines_or_words() {
    for between in ["\n", " ", ""] {
        let text = |mark: &str| {
            let word = |n: u64| format!("{:x}{}", n * 0x9e37_79b9, if n % 20 == 7 { mark } else { "" });
            (0..6000).map(word).collect::<Vec<_>>().join(between)
        };
        let bytes = write(&mut document(&text("")), &text("z")).unwrap().len();
        assert!(bytes < 300 * 30, "{bytes} with {between:?}");
    }
}

proptest! {
    #![proptest_config(crate::cases(128))]

    #[test]
    fn a_document_shows_the_text_that_was_written(texts in vec("([abéèѩ茶😀 .\n]|\r\n|a{31}){0,30}", 1..5)) {
        let mut document = document("first");
        for text in texts {
            write(&mut document, &text);
            prop_assert_eq!(write(&mut document, &text), None);
        }
    }

    #[test]
    fn a_keystroke_stores_no_more_than_its_splice(text in "[a-cé .\n]{1,60}", at: Index, key in "[a-cé \n]?") {
        let (mut typed, at) = (document(&text), at.index(text.chars().count()));
        let splice = typed.edit(1, |tx| tx.splice("t", at..at + usize::from(key.is_empty()), &key)).unwrap();
        let whole = write(&mut document(&text), typed.value("t").unwrap().as_str().unwrap());
        // Next to an equal character, the edit can have another place, with a longer name.
        prop_assert!(whole.unwrap().len() <= splice.unwrap().len() + 4);
    }

    #[test]
    fn corrections_of_different_letters_merge(length in 4usize..12, changed: Index, added: Index) {
        let word = &"abcdefghijkl"[..length];
        let changed = changed.index(length);
        let added = added.index(length + 1);
        // Two insertions at one place have no order.
        prop_assume!(added != changed.max(1));
        let text = |changes: bool, adds: bool| {
            let mut word = word.to_owned();
            if changes {
                word.replace_range(changed..=changed, "x");
            }
            if adds {
                word.insert(added, 'y');
            }
            format!("one {word} two")
        };
        prop_assert_eq!(merged(&text(false, false), &[text(true, false), text(false, true)]), text(true, true));
    }

    /// One device ticks lines, one adds words and lines, and one adds words elsewhere and removes
    /// lines.
    #[test]
    fn edits_of_three_devices_stay_in_their_lines(edits in vec(any::<[bool; 5]>(), 1..12)) {
        let text = |[a, b, c]: [bool; 3]| {
            let mut text = String::new();
            for (n, &[ticks, widens, adds, notes, removes]) in edits.iter().enumerate() {
                let pick = |is_on, with, without| if is_on { with } else { without };
                if b && adds {
                    text += &format!("- [ ] buy new{n}\n");
                }
                if !(c && removes) || ticks || widens {
                    let (tick, more) = (pick(a && ticks, "x", " "), pick(b && widens, "more ", ""));
                    text += &format!("- [{tick}] buy {more}item{n}{}\n", pick(c && notes, " soon", ""));
                }
            }
            text
        };
        let versions = [[true, false, false], [false, true, false], [false, false, true]].map(text);
        prop_assert_eq!(merged(&text([false; 3]), &versions), text([true; 3]));
    }
}
