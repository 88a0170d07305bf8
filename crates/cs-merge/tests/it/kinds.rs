//! Each kind of file merges by its own rule.

use cs_merge::{Conflict, MAX_SIZE, Method, fuller, merge};

use crate::{SAVED, assert_merge};

const APPENDS: [&str; 3] = ["a\nb\n", "a\nb\nd\n", "a\nb\nc\n"];
const NEIGHBOURS: [&str; 3] = ["a\nb\n", "A\nb\n", "a\nB\n"];

#[test]
fn notes_tables_and_logs_keep_both_appends_and_neighbouring_edits() {
    for name in ["a.md", "src/A.TXT", "x/TODO", "a.csv", "a.log", ".bash_history"] {
        assert_merge(name, APPENDS, Ok("a\nb\nc\nd\n"));
        assert_merge(name, NEIGHBOURS, Ok("A\nB\n"));
    }
    assert_eq!(merge("a.jsonl", b"", b"[1]\n", b"[2]\n").unwrap(), b"[1]\n[2]\n");
}

#[test]
fn edits_of_code_that_touch_are_a_conflict() {
    for name in ["a.rs", "notes.md/Makefile", "CMakeLists.txt", "requirements-dev.txt", "a.yaml"] {
        assert_merge(name, APPENDS, Err(Conflict::SamePlace));
        assert_merge(name, NEIGHBOURS, Err(Conflict::SamePlace));
    }
}

#[test]
fn a_new_row_does_not_enter_a_table_whose_columns_changed() {
    assert_merge("a.csv", ["a,b\n1,2\n", "b,a\n2,1\n", "a,b\n1,2\n3,4\n"], Err(Conflict::SamePlace));
}

#[test]
fn json_merges_by_values_under_any_name() {
    for (name, start) in [("a.canvas", ""), ("a.txt", ""), (".eslintrc", "// c\n")] {
        let text = |a, b| format!("{start}{{\"a\": {a}, \"b\": {b}}}\n");
        assert_merge(name, [&text(1, 1), &text(2, 1), &text(1, 2)], Ok(&text(2, 2)));
    }
}

#[test]
fn the_method_overrides_what_the_content_suggests() {
    assert_eq!(Method::Text.merge("a", b"[1, 1]", b"[2, 1]", b"[1, 2]"), Err(Conflict::SamePlace));
    let latin1 = |method: Method| method.merge("a", b"\xe4\n\na\n", b"\xe4\n\nb\n", b"\xf6\n\na\n");
    assert_eq!(latin1(Method::Detect), Err(Conflict::NotText));
    assert_eq!(latin1(Method::Text).unwrap(), b"\xf6\n\nb\n");
}

#[test]
fn versions_beyond_the_limits_are_a_conflict() {
    assert_eq!(merge("a", b"", b"a", &vec![b'b'; MAX_SIZE + 1]), Err(Conflict::TooLarge));
    let deep = |a, b| format!("{}{a},\n0,\n{b}{}", "[".repeat(99), "]".repeat(99));
    assert_merge("a.json", [&deep(1, 1), &deep(2, 1), &deep(1, 2)], Err(Conflict::TooLarge));
}

#[test]
fn of_two_new_files_the_one_that_contains_the_other_stays() {
    for (name, part, whole, is_contained) in [
        ("a.png", "", "\0", true),
        ("a.md", "\n\n\n\n", "a", true),
        ("a.md", "# Day\n\n- \n", "# Day\n- up\n- out\n", true),
        ("a.rs", "a\nc\n", "a\nb\nc\n", true),
        ("a.json", "{\"a\": []}\n", "{\"b\":1,\"a\":[2]}", true),
        ("a.json", "{\n\"a\":1\n}\n", "{\n\"b\":{\n\"a\":1\n}\n}\n", false),
        ("a.md", "pay 10", "pay 100", false),
        ("a.sh", "rm a\n", "rm a b\n", false),
        ("a.md", "b\na\n", "a\nb\nc\n", false),
    ] {
        let expected = is_contained.then_some(whole.as_bytes()).ok_or(Conflict::Unrelated);
        for part in SAVED.map(|save| if part.is_empty() { String::new() } else { save(part) }) {
            assert_eq!(fuller(name, part.as_bytes(), whole.as_bytes()), expected, "{part:?}");
            assert_eq!(fuller(name, whole.as_bytes(), part.as_bytes()), expected, "{part:?}");
        }
    }
}
