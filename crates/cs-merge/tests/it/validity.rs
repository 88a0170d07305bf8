//! A merge of two valid files is valid, or it is a conflict.

use cs_merge::{Conflict, Format, Method, propose};

use crate::assert_merge;

/// One side puts `first` at the `^` of a text, and the other side puts a line at its `$`. That is a
/// conflict for the line `bad`, and merges for the line `good`.
#[track_caller]
fn assert_refused(name: &str, format: Format, text: &str, [first, bad, good]: [&str; 3]) {
    let with = |first: &str, last: &str| text.replace('^', first).replace('$', last);
    let (base, left) = (with("", ""), with(first, ""));
    assert_merge(name, [&base, &left, &with("", bad)], Err(Conflict::Invalid(format)));
    assert_merge(name, [&base, &left, &with("", good)], Ok(&with(first, good)));
}

#[test]
fn yaml_gets_no_repeated_key_id_or_anchor() {
    let refused = |text, lines| assert_refused("a.yml", Format::Yaml, text, lines);
    refused("web:\n^  a: 1\n$", ["  p: 1\n", "  \"p\": 2\n", "p: 2\n"]);
    refused("a: 1\n---\n^a: !Ref x\n$", ["p: 1\n", "p: 2\n", "---\np: 2\n"]);
    refused("^- id: 1\n$", ["- id: 2\n", "- id: 2\n", "- id: 3\n"]);
    refused("^ä: öö\n$", ["b: &x\n  k: 1\n", "c: &x 2\n", "c: a &x # &x\n"]);
    assert_refused("a.md", Format::Yaml, "---\n^a: 1\n$---\nText\n", ["t: x\n", "t: y\n", "u: y\n"]);
}

#[test]
fn an_alias_does_not_lose_its_anchor() {
    let versions = ["a: &x 1\nb: 2\n", "b: 2\n", "a: &x 1\nb: 2\nc: *x\n"];
    assert_merge("a.yaml", versions, Err(Conflict::Invalid(Format::Yaml)));
}

#[test]
fn a_note_does_not_get_two_front_matters() {
    let versions = ["Text\n", "---\na: 1\n---\nText\n", "---\nb: 1\n---\nText\n"];
    assert_merge("a.md", versions, Err(Conflict::Invalid(Format::Yaml)));
}

#[test]
fn toml_gets_no_repeated_key_table_or_id() {
    let refused = |text, lines| assert_refused("a.toml", Format::Toml, text, lines);
    refused("^a = 1\n$", ["p = 1\n", "p = 2\n", "q = 2\n"]);
    refused("^[a]\n$", ["[p]\n", "[p]\n", "[q]\n"]);
    refused("^[a]\n$", ["[[p]]\nid = 1\n", "[[p]]\nid = 1\n", "[[p]]\nid = 2\n"]);
}

#[test]
fn xml_under_any_name_stays_well_formed_with_unique_ids() {
    let refused = |text, lines| assert_refused("a.drawing", Format::Xml, text, lines);
    refused("<?xml version='1.0'?>\n<a\n^ x='1'\n$/>\n", [" f='1'\n", " f='2'\n", " g='2'\n"]);
    refused("<a>\n^<b/>\n$</a>\n", ["<c id='1'/>\n", "<d id='1'/>\n", "<d id='2'/>\n"]);
    for versions in [
        ["<a>\n1\n2\n3\n</a>\n", "<a>\n<b>\n1\n2\n</b>\n3\n</a>\n", "<a>\n1\n<c>\n2\n3\n</c>\n</a>\n"],
        ["<a xmlns:x='u'>\n1\n</a>\n", "<a>\n1\n</a>\n", "<a xmlns:x='u'>\n1\n<x:b/>\n</a>\n"],
    ] {
        assert_merge("a.svg", versions, Err(Conflict::Invalid(Format::Xml)));
    }
}

#[test]
fn json_keeps_its_old_flaws_and_gets_no_new_one() {
    let refused = |text, lines| assert_refused("a.ipynb", Format::Json, text, lines);
    refused("{\n^\"//\": 1E400,\n$\"//\": 2\n}\n", ["\"p\": 1,\n", "\"p\": 2,\n", "\"q\": 2,\n"]);
    refused(r#"{"doing": [^], "done": [$]}"#, [r#"{"id": 1}"#, r#"{"id": 1}"#, r#"{"id": 2}"#]);
}

#[test]
fn a_table_gets_no_repeated_id_and_no_row_of_another_width() {
    assert_refused("a.csv", Format::Csv, "Invoice No;a\n^1;\"x\ny\"\n$", ["2;1,5\n", "2;b\n", "3;b\n"]);
    assert_merge("a.tsv", ["", "a\tb\n", "c\td\te\n"], Err(Conflict::Invalid(Format::Csv)));
}

#[test]
fn a_template_that_never_parsed_merges_as_text() {
    let text = |a, b| format!("a: {a}\n{{{{- if x }}}}\nb: {b}\n");
    assert_merge("a.yaml", [&text(1, 1), &text(2, 1), &text(1, 2)], Ok(&text(2, 2)));
}

#[test]
fn aliases_and_entities_are_not_expanded() {
    let levels = |level: fn(usize, usize) -> String| (0..60).map(|n| level(n + 1, n)).collect::<String>();
    let yaml = levels(|n, last| format!("a{n}: &a{n} [*a{last}, *a{last}]\n"));
    assert_refused("a.yaml", Format::Yaml, &format!("^a0: &a0 x\n{yaml}$"), ["p: 1\n", "p: 2\n", "q: 2\n"]);
    let xml = levels(|n, last| format!("<!ENTITY a{n} '&a{last};&a{last};'>\n"));
    let xml = format!("<!DOCTYPE a [<!ENTITY a0 'x'>{xml}]>\n<a\n^ x='1'\n$>&a60;</a>\n");
    assert_refused("a.xml", Format::Xml, &xml, [" f='1'\n", " f='2'\n", " g='2'\n"]);
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    for (name, start, level) in
        [("a.yaml", "", "- "), ("a.toml", "a = ", "["), ("a", "", "<a>"), ("a", "//\n", "[")]
    {
        let text = |a, b| format!("{start}{}\n{a}\n\n{b}\n", level.repeat(20_000));
        assert_merge(name, [&text(1, 2), &text(3, 2), &text(1, 4)], Ok(&text(3, 4)));
    }
}

#[test]
fn text_in_utf_16_is_checked_too() {
    let wide = |text| format!("\u{feff}<a\n{text}/>").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let [base, left, right]: [Vec<u8>; 3] = ["x=''\n", "f=''\nx=''\n", "x=''\nf=''\n"].map(wide);
    assert_eq!(Method::Text.merge("a.xml", &base, &left, &right), Err(Conflict::Invalid(Format::Xml)));
}

#[test]
fn a_person_is_not_offered_an_invalid_merge() {
    let open = |theirs| propose("a.yaml", b"a: 1\n", b"p: 1\na: 1\n", theirs).unwrap().conflicts().count();
    assert_eq!([open(b"a: 1\np: 2\n"), open(b"a: 1\nq: 2\n")], [1, 0]);
}
