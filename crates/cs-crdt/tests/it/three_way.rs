//! Files that two devices changed at the same time: texts by lines, JSON by values (CRDT-21).

use cs_crdt::three_way::{Keep, MAX_SIZE, MergeError, Merged, Place, diff, json, notes, text};
use proptest::{collection::vec, prelude::*};

type Merge = fn(&[u8], &[u8], &[u8]) -> Result<Merged, MergeError>;

/// Merges, and merges again with the sides swapped. Both must give the same result.
pub(crate) fn merged(merge: Merge, base: &[u8], left: &[u8], right: &[u8]) -> Merged {
    let ahead = merge(base, left, right).expect("it can be merged");
    let swapped = merge(base, right, left).expect("it can be merged");
    assert_eq!(ahead.bytes(), swapped.bytes(), "swapping the sides changes the result");
    let [mine, theirs] = [(&ahead, Keep::Left), (&swapped, Keep::Right)].map(|(m, keep)| m.settle(|_| keep));
    assert_eq!(mine, theirs, "swapping the sides changes what is settled");
    ahead
}

fn clean(merge: Merge, base: &str, left: &str, right: &str) -> String {
    let merged = merged(merge, base.as_bytes(), left.as_bytes(), right.as_bytes());
    let conflicts: Vec<_> = merged.conflicts().collect();
    let bytes = merged.bytes().unwrap_or_else(|| panic!("{conflicts:?}"));
    String::from_utf8(bytes).expect("UTF-8")
}

/// The conflicts as place, base, left and right.
fn conflicts(merge: Merge, base: &str, left: &str, right: &str) -> Vec<[String; 4]> {
    let merged = merged(merge, base.as_bytes(), left.as_bytes(), right.as_bytes());
    assert_eq!(merged.bytes(), None);
    merged
        .conflicts()
        .map(|c| [c.place.to_string(), c.base.clone(), c.left.clone(), c.right.clone()])
        .collect()
}

#[test]
fn edits_of_different_places_merge() {
    let base = "# Plan\n\nbuy milk\n\ncall Ada\n";
    let left = "# Plan\n\nbuy milk and bread\n\ncall Ada\n";
    let right = "# Plan\n\nbuy milk\n\ncall Ada at noon\n\nsleep\n";
    let both = "# Plan\n\nbuy milk and bread\n\ncall Ada at noon\n\nsleep\n";
    assert_eq!(clean(text, base, left, right), both);
}

#[test]
fn edits_of_one_line_or_of_adjacent_lines_are_a_conflict() {
    assert_eq!(conflicts(text, "a\nb\nc\n", "a\nB\nc\n", "a\nx\nc\n"), [["line 2", "b\n", "B\n", "x\n"]]);
    let adjacent = conflicts(text, "a\nb\nc\n", "A\nb\nc\n", "a\nB\nc\n");
    assert_eq!(adjacent, [["lines 1 to 2", "a\nb\n", "A\nb\n", "a\nB\n"]]);
    assert_eq!(conflicts(text, "a\nb\n", "a\n", "a\nB\n"), [["line 2", "b\n", "", "B\n"]]);
}

#[test]
fn notes_keep_both_insertions_and_edits_of_neighbouring_lines() {
    for [base, left, right, both] in [
        ["a\n", "a\nc\n", "a\nb\nd\n", "a\nb\nd\nc\n"],
        ["", "b\n", "a\n", "a\nb\n"],
        ["a\nb\nc\n", "A\nb\nC\n", "a\nB\nc\n", "A\nB\nC\n"],
        ["a\nb\nc\n", "A\nB\nc\n", "a\nB\nC\n", "A\nB\nC\n"],
        ["a\nb\n", "b\n", "a\nB\n", "B\n"],
        ["a\n", "A\nz\n", "a\nb\n", "A\nz\nb\n"],
        ["a\n", "a\nb\nc\nd\n", "a\nc\n", "a\nb\nc\nd\n"],
        // A common heading counts once. Paragraphs and blocks of code stay whole.
        ["a\n", "a\n# h\nb\n", "a\n# h\nc\n", "a\n# h\nb\nc\n"],
        ["a\n", "a\n\nb\nok\n", "a\n\nc\nok\n", "a\n\nb\nok\n\nc\nok\n"],
        ["", "```sh\nb\n```\n", "```sh\nc\n```\n", "```sh\nb\n```\n```sh\nc\n```\n"],
    ] {
        assert_eq!(clean(notes, base, left, right), both, "{base:?} {left:?} {right:?}");
    }
}

#[test]
fn two_edits_of_one_line_of_a_note_are_a_conflict() {
    for [left, right] in [["a\nB\n", "a\nx\n"], ["a\n", "a\nB\n"], ["", "a\nx\nb\n"]] {
        assert_eq!(conflicts(notes, "a\nb\n", left, right).len(), 1, "{left:?} {right:?}");
    }
}

#[test]
fn equal_edits_count_once() {
    assert_eq!(clean(text, "a\n", "a\nb\n", "a\nb\n"), "a\nb\n");
    assert_eq!(clean(text, "a\nm\nz\n", "A\nm\nz\nend\n", "a\nm\nz\nend\n"), "A\nm\nz\nend\n");
    assert_eq!(clean(text, "a\n", "a\nb\nc\n", "a\nb\n"), "a\nb\nc\n");
    let conflict = conflicts(text, "a\n", "a\nb\nc\nz\n", "a\nb\nd\nz\n");
    assert_eq!(conflict, [["line 3", "", "c\n", "d\n"]], "only what differs is open");
}

/// Both add a function at the end, and one also changes the function before it. The new lines then
/// fit at two places.
#[test]
fn lines_that_both_inserted_are_there_once() {
    let base = "fn a {\n  1\n}\n}\n";
    let added = "\nfn b {\n  2\n}\n";
    let left = format!("fn a {{\n  3\n  4\n}}\n{added}}}\n");
    let right = format!("fn a {{\n  1\n}}\n{added}}}\n");
    let merged = merged(text, base.as_bytes(), left.as_bytes(), right.as_bytes());
    for keep in [Keep::Left, Keep::Right] {
        let text = String::from_utf8(merged.settle(|_| keep).unwrap()).unwrap();
        assert_eq!(text.matches("fn b").count(), 1, "{text}");
    }
}

#[test]
fn line_ends_marks_and_a_missing_last_newline_stay() {
    assert_eq!(clean(text, "a\r\nb\r\nc", "A\r\nb\r\nc", "a\r\nb\r\nC"), "A\r\nb\r\nC");
    assert_eq!(clean(text, "a\nb\r\nc\nd\n", "A\nb\r\nc\nd\n", "a\nb\r\nc\nD\r\n"), "A\nb\r\nc\nD\r\n");
    assert_eq!(
        clean(text, "\u{feff}a\nb\nc\n", "\u{feff}A\nb\nc\n", "\u{feff}a\nb\nC\n"),
        "\u{feff}A\nb\nC\n"
    );
}

#[test]
fn a_device_that_changes_all_line_ends_edits_no_line() {
    assert_eq!(clean(text, "a\nb\nc\n", "a\r\nb\r\nc\r\n", "a\nB\nc\nd\n"), "a\r\nB\r\nc\r\nd\r\n");
    assert_eq!(clean(text, "a\nb", "a\nb\n", "a\nB"), "a\nB\n");
    assert_eq!(clean(text, "a\nb\n", "\u{feff}a\nb\n", "a\nB\n"), "\u{feff}a\nB\n");
}

#[test]
fn texts_in_utf_16_and_latin_1_merge() {
    let wide =
        |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> { text.encode_utf16().flat_map(bytes).collect() };
    for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        // U+010A has the byte of a newline in it.
        let [base, left, right, both] = ["a\nĊ\nc\n", "ä\nĊ\nc\n", "a\nĊ\nc\nd", "ä\nĊ\nc\nd"]
            .map(|text| wide(&format!("\u{feff}{text}"), bytes));
        assert_eq!(merged(text, &base, &left, &right).bytes(), Some(both));
        let right = wide("\u{feff}ö\nĊ\nc\n", bytes);
        let conflict = merged(text, &base, &left, &right).conflicts().next().cloned().unwrap();
        assert_eq!((&*conflict.left, &*conflict.right), ("ä\n", "ö\n"));
    }
    assert_eq!(
        merged(text, b"\xe4\nb\nc\n", b"\xe4\nb\nC\n", b"\xf6\nb\nc\n").bytes().unwrap(),
        b"\xf6\nb\nC\n"
    );
}

#[test]
fn files_that_are_not_text_are_refused_with_the_cause() {
    let refused = |base: &[u8], left: &[u8], right: &[u8]| text(base, left, right).map(|_| ()).unwrap_err();
    assert_eq!(refused(b"a\n", b"a\0", b"b\n"), MergeError::NotText);
    assert_eq!(refused(b"a\n", b"\xff\xfea\0\n\0", b"b\n"), MergeError::Encodings);
    assert_eq!(refused(b"a\n", &vec![b'a'; MAX_SIZE + 1], b"b\n"), MergeError::TooLarge);
    assert_eq!(refused(b"a\n", &vec![b'\n'; MAX_SIZE], b"b\n"), MergeError::TooLarge);
    assert_eq!(text(b"\0", b"\0", b"\0b").unwrap().bytes().unwrap(), b"\0b", "one side alone needs no merge");
}

#[test]
fn conflicts_are_settled_one_by_one() {
    let merged = text(b"a\nb\nc\nd", b"A\nb\nc\nD", b"x\nb\nc\ny").unwrap();
    let settle = |first, second| {
        let is_first = |place: &Place| matches!(place, Place::Lines { base, .. } if base.start == 0);
        let settled = merged.settle(|conflict| if is_first(&conflict.place) { first } else { second });
        String::from_utf8(settled.unwrap()).unwrap()
    };
    assert_eq!(settle(Keep::Left, Keep::Right), "A\nb\nc\ny");
    assert_eq!(settle(Keep::Both, Keep::Both), "A\nx\nb\nc\nD\ny");
    let marked = String::from_utf8(merged.with_markers("mine", "theirs")).unwrap();
    let expected =
        "<<<<<<< mine\nA\n=======\nx\n>>>>>>> theirs\nb\nc\n<<<<<<< mine\nD\n=======\ny\n>>>>>>> theirs\n";
    assert_eq!(marked, expected);
}

#[test]
fn a_difference_prints_as_a_unified_diff() {
    let changes =
        diff(b"1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n11", b"1\n2\n3\n4\nfive\n6\n7\n8\n9\n10\n11\n").unwrap();
    let printed: String = changes.iter().map(ToString::to_string).collect();
    let expected = "@@ -2,10 +2,10 @@\n 2\n 3\n 4\n-5\n+five\n 6\n 7\n 8\n 9\n 10\n-11\n\\ No newline at end of file\n+11\n";
    assert_eq!(printed, expected);
    assert_eq!(diff(b"", b"a\n").unwrap()[0].to_string(), "@@ -0,0 +1,1 @@\n+a\n");
}

#[test]
fn json_merges_key_by_key_and_keeps_how_it_is_written() {
    let base = "{\n    \"size\": 1.50,\n    \"name\" : \"a\",\n    \"old\": [1,2]\n}\n";
    let left =
        "{\n    \"size\": 2.50,\n    \"name\" : \"a\",\n    \"new\": {\"x\": 1e3},\n    \"old\": [1,2]\n}\n";
    let right = "{\n    \"size\": 1.50,\n    \"name\" : \"b\"\n}\n";
    let both = "{\n    \"size\": 2.50,\n    \"name\" : \"b\",\n    \"new\": {\"x\": 1e3}\n}\n";
    assert_eq!(clean(json, base, left, right), both);
}

/// Base, left, right and the merged file, all checked by hand.
#[test]
fn json_merges_match_the_cases_checked_by_hand() {
    for [base, left, right, both] in [
        // Both add a key: the key that sorts first comes first.
        [r#"{"a":1}"#, r#"{"a":1,"c":2}"#, r#"{"a":1,"b":3}"#, r#"{"a":1,"b":3,"c":2}"#],
        // One side removes the first key, and the other adds one.
        [r#"{"a": 1, "b": 2}"#, r#"{"b": 2}"#, r#"{"a": 1, "b": 2, "c": 3}"#, r#"{"b": 2, "c": 3}"#],
        ["{}", "{\n  \"a\": 1\n}", "{\n  \"b\": 2\n}", "{\n  \"a\": 1,\n  \"b\": 2\n}"],
        // Another way to write the same number is not an edit.
        ["[1, 10, 0.5]", "[1.0, 1e1, 5e-1]", "[2, 10, 0.5]", "[2, 1e1, 5e-1]"],
        [r#"{"a":100}"#, r#"{"a":1e2}"#, r#"{"a":7}"#, r#"{"a":7}"#],
        // A list of numbers may be a point, so each number merges separately.
        ["[0, 0]", "[5, 0]", "[0, 7]", "[5, 7]"],
        // Lists merge item by item, even if the edited items are adjacent.
        [r#"["a", "b"]"#, r#"["A", "b"]"#, r#"["a", "B"]"#, r#"["A", "B"]"#],
        [r#"["a", "b"]"#, r#"["b"]"#, r#"["a", "b", "c"]"#, r#"["b", "c"]"#],
        [r#"["a"]"#, r#"["a","c"]"#, r#"["a","b"]"#, r#"["a","b","c"]"#],
        [r#"["a"]"#, r#"["a","c"]"#, r#"["a","c"]"#, r#"["a","c"]"#],
        // Items without a name, edited by both.
        [r#"[{"x":1,"y":1}]"#, r#"[{"x":2,"y":1}]"#, r#"[{"x":1,"y":3}]"#, r#"[{"x":2,"y":3}]"#],
        // Records: one side moves, the other edits and adds.
        [
            r#"[{"id":1,"n":0},{"id":2,"n":0}]"#,
            r#"[{"id":2,"n":0},{"id":1,"n":0}]"#,
            r#"[{"id":1,"n":5},{"id":2,"n":0},{"id":3}]"#,
            r#"[{"id":2,"n":0},{"id":3},{"id":1,"n":5}]"#,
        ],
        // One side edits a value, and the other changes the last newline or the indentation.
        ["{\"a\":1}", "{\"a\":2}", "{\"a\":1}\n", "{\"a\":2}\n"],
        [
            "{\n  \"a\": 1,\n  \"b\": 1\n}",
            "{\n\t\"a\": 1,\n\t\"b\": 1\n}",
            "{\n  \"a\": 1,\n  \"b\": 2\n}",
            "{\n\t\"a\": 1,\n\t\"b\": 2\n}",
        ],
        // Keys that are written differently are one key.
        [r#"{"a":1,"b":1}"#, r#"{"\u0061":1,"b":2}"#, r#"{"a":3,"b":1}"#, r#"{"\u0061":3,"b":2}"#],
    ] {
        assert_eq!(clean(json, base, left, right), both, "{base} {left} {right}");
    }
}

#[test]
fn json_conflicts_name_the_place_and_both_values() {
    for (base, left, right, conflict) in [
        (r#"{"a":{"b/c":1}}"#, r#"{"a":{"b/c":2}}"#, r#"{"a":{"b/c":3}}"#, ["/a/b~1c", "1", "2", "3"]),
        (r#"{"a":[1],"b":1}"#, r#"{"b":1}"#, r#"{"a":[2],"b":1}"#, ["/a", "[1]", "", "[2]"]),
        (r#"["a","b"]"#, r#"["a","x"]"#, r#"["a","y"]"#, ["/1", r#""b""#, r#""x""#, r#""y""#]),
        ("[800,600]", "[1024,600]", "[1280,600]", ["/0", "800", "1024", "1280"]),
        ("{}", r#"{"a":[1]}"#, r#"{"a":[2]}"#, ["/a", "", "[1]", "[2]"]),
        ("1", "2", "3", ["the whole value", "1", "2", "3"]),
        // Both move the same item: merging would leave it there twice.
        (
            r#"["a","b","c"]"#,
            r#"["b","c","a"]"#,
            r#"["b","a","c"]"#,
            ["the whole value", r#"["a","b","c"]"#, r#"["b","c","a"]"#, r#"["b","a","c"]"#],
        ),
    ] {
        assert_eq!(conflicts(json, base, left, right), [conflict], "{base} {left} {right}");
    }
}

#[test]
fn settled_json_is_valid_whichever_side_is_kept() {
    // Each side removes what the other one edits, so that any of the entries may be the first.
    let (base, left, right) = (r#"{"a": 1, "b": 1, "c": 1}"#, r#"{"a": 2, "c": 1}"#, r#"{"b": 2, "c": 3}"#);
    let merged = json(base.as_bytes(), left.as_bytes(), right.as_bytes()).unwrap();
    let settled = |keep| merged.settle(|_| keep).map(|bytes| String::from_utf8(bytes).unwrap());
    assert_eq!(settled(Keep::Left).unwrap(), r#"{"a": 2, "c": 3}"#);
    assert_eq!(settled(Keep::Right).unwrap(), r#"{"b": 2, "c": 3}"#);
    assert_eq!(settled(Keep::Both), Err(MergeError::OneValue));
    let mixed = merged.settle(|conflict| if conflict.left.is_empty() { Keep::Left } else { Keep::Right });
    assert_eq!(mixed.unwrap(), br#"{"c": 3}"#);
}

#[test]
fn files_that_are_not_json_are_refused_with_the_cause() {
    let refused = |left: &str| json(b"{}", left.as_bytes(), b"{\"b\":1}").map(|_| ()).unwrap_err();
    assert_eq!(refused("{\"a\":1,}"), MergeError::NotJson);
    assert_eq!(refused("{\"a\":01}"), MergeError::NotJson);
    assert_eq!(refused("[1] 2"), MergeError::NotJson);
    assert_eq!(refused("{\"a\":1, // one\n\"b\":2}"), MergeError::Comment);
    assert_eq!(refused("{\"a\":1,\"\\u0061\":2}"), MergeError::RepeatedKey);
    assert_eq!(refused(&"[".repeat(100_000)), MergeError::TooLarge);
    assert_eq!(refused(&format!("[{}0]", "0,".repeat(1 << 19))), MergeError::TooLarge);
}

/// A text, and edits of it with at least one unchanged line between them. Each has the side that
/// makes it and the new text.
fn edits() -> impl Strategy<Value = (Vec<u8>, Vec<(bool, Vec<u8>)>)> {
    (vec(0u8..5, 2..30), vec((any::<bool>(), vec(5u8..9, 0..3)), 1..10))
}

fn lines(items: impl IntoIterator<Item = u8>) -> Vec<u8> {
    items.into_iter().flat_map(|item| [b'a' + item, b'\n']).collect()
}

proptest! {
    #[test]
    fn a_merge_keeps_all_edits_that_do_not_touch((base, edits) in edits()) {
        // Every third line may be edited. Unique lines stand around it, so that it is clear which
        // one it is.
        let apply = |by: &dyn Fn(bool) -> bool| {
            let mut out = Vec::new();
            for (at, item) in base.iter().enumerate() {
                let edit = edits.get(at).filter(|(side, _)| by(*side));
                out.extend(format!("line {at}\n").into_bytes());
                out.extend(edit.map_or_else(|| lines([*item]), |(_, new)| lines(new.iter().copied())));
                out.extend(format!("after {at}\n").into_bytes());
            }
            out
        };
        let [none, left, right, both] =
            [apply(&|_| false), apply(&|side| side), apply(&|side| !side), apply(&|_| true)];
        prop_assert_eq!(merged(text, &none, &left, &right).bytes(), Some(both));
    }

    #[test]
    fn any_texts_merge_to_what_both_sides_have(
        base in vec(0u8..4, 0..12), left in vec(0u8..6, 0..12), right in vec(0u8..6, 0..12),
    ) {
        let [base, left, right] = [base, left, right].map(lines);
        prop_assert_eq!(merged(text, &base, &left, &base).bytes(), Some(left.clone()));
        prop_assert_eq!(merged(text, &base, &left, &left).bytes(), Some(left.clone()));
        let merged = merged(text, &base, &left, &right);
        let all = merged.settle(|_| Keep::Both).unwrap();
        for (new, other) in [(&left, &right), (&right, &left)] {
            for line in new.chunks(2).filter(|line| !base.chunks(2).any(|old| old == *line)) {
                prop_assert!(all.chunks(2).any(|kept| kept == line), "{:?} {:?}: a new line is lost", new, other);
            }
        }
    }

    #[test]
    fn notes_lose_no_new_line_and_agree_with_each_merge_as_text(
        base in vec(0u8..4, 0..8), left in vec(0u8..7, 0..8), right in vec(0u8..7, 0..8),
    ) {
        let [base, left, right] = [base, left, right].map(lines);
        let [strict, woven] = [text, notes].map(|merge| merged(merge, &base, &left, &right).bytes());
        prop_assert!(strict.is_none() || strict == woven);
        let mut new = left.iter().chain(&right).filter(|letter| !base.contains(letter));
        prop_assert!(woven.is_none_or(|woven| new.all(|letter| woven.contains(letter))));
    }

    #[test]
    fn any_json_merges_to_json(values in vec(vec((0u8..5, 0u8..4), 0..6), 3)) {
        let write = |members: &Vec<(u8, u8)>| {
            let mut members = members.clone();
            members.sort_by_key(|(key, _)| *key);
            members.dedup_by_key(|(key, _)| *key);
            let value = |n: u8| ["1", "[1, 2]", "[1, \"x\"]", "{\"k\": [3]}"][usize::from(n)];
            let all: Vec<String> = members.iter().map(|(key, n)| format!("\"{key}\": {}", value(*n))).collect();
            format!("{{{}}}", all.join(", ")).into_bytes()
        };
        let [base, left, right] = [0, 1, 2].map(|at| write(&values[at]));
        let merged = merged(json, &base, &left, &right);
        for keep in [Keep::Left, Keep::Right] {
            let settled = merged.settle(|_| keep).unwrap();
            prop_assert!(json(b"0", &settled, b"1").is_ok(), "{}", String::from_utf8_lossy(&settled));
        }
    }
}
