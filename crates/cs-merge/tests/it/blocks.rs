//! A line stays in the block where its author put it, or the merge is a conflict.

use cs_merge::{Conflict, Keep, Method, merge, propose};

use crate::assert_merge;

/// Ways to write a block: a file name, the head and a line. `@` stands for the text.
pub(crate) const LAYOUTS: [(&str, &str, &str); 14] = [
    ("a.md", "## @\n", "- @\n"),
    ("a.md", "\n# @\n\n", "@\n"),
    ("a.md", "- @\n", "  - @\n"),
    ("a.md", "1. @\n", "\t* @\n"),
    ("a.txt", "@:\n", "- @\n"),
    ("a.txt", "\n@\n", "@\n"),
    ("a.rst", "\n@\n======\n\n", "@\n"),
    ("a.org", "* @\n", "@\n"),
    ("a.adoc", "== @\n", "* @\n"),
    ("a.ini", "[@]\n", "@ = 1\n"),
    ("a.toml", "[@] # c\n", "@ = 1\n"),
    ("a.yaml", "@:\n", "  @: 1\n"),
    ("a.yaml", "@:\n", "- @\n"),
    ("a.py", "def @():\n", "    @()\n"),
];

/// Writes words in a layout. A word that begins with a capital letter is a head.
fn written((_, head, line): (&str, &str, &str), words: &str) -> String {
    let write =
        |word: &str| if word.starts_with(char::is_uppercase) { head } else { line }.replace('@', word);
    words.split(' ').map(write).collect()
}

#[track_caller]
fn assert_in_each_layout(versions: [&str; 3], expected: Option<&str>) {
    for layout in LAYOUTS {
        let (texts, expected) =
            (versions.map(|it| written(layout, it)), expected.map(|it| written(layout, it)));
        assert_merge(
            layout.0,
            texts.each_ref().map(String::as_str),
            expected.as_deref().ok_or(Conflict::SamePlace),
        );
    }
}

const GUESTS: [&str; 3] = [
    "## Anna\n- likes tea\n## Ben\n- likes cake\n## Cleo\n- likes jam\n## Dora\n- likes figs\n",
    "## Anna\n- likes tea\n## Cleo\n- likes jam\n## Dora\n- likes figs\n## Ben\n- likes cake\n",
    "## Anna\n- likes tea\n## Ben\n- likes cake\n- allergic to nuts\n## Cleo\n- likes jam\n## Dora\n- likes figs\n",
];

#[test]
fn an_insertion_into_a_moved_block_is_a_conflict() {
    assert_merge("guests.md", GUESTS, Err(Conflict::SamePlace));
    assert_in_each_layout(["A a B b C c D d", "A a C c D d B b", "A a B b nuts C c D d"], None);
}

#[test]
fn a_line_that_was_moved_into_a_moved_block_is_a_conflict() {
    assert_in_each_layout(["A a n x B b C c D d", "A a n x C c D d B b", "A a x B b n C c D d"], None);
    assert_in_each_layout(["A a n x B y z C y z", "A a n x C y z B y z", "A a x B y n z C y z"], None);
}

#[test]
fn an_insertion_into_a_removed_block_is_a_conflict() {
    assert_in_each_layout(["A a B b", "A a", "A a B b nuts"], None);
    assert_in_each_layout(["A x y B x y C x y", "A x y C x y", "A x y B x y nuts C x y"], None);
    assert_merge("a.md", ["# Ben\ncake\n", "# Eve\npie\n", "# Ben\ncake\nnuts\n"], Err(Conflict::SamePlace));
}

#[test]
fn an_edit_does_not_reach_a_swapped_block_with_the_same_body() {
    for edited in ["A x y nuts z B x y z", "A x nuts z B x y z"] {
        assert_in_each_layout(["A x y z B x y z", "B x y z A x y z", edited], None);
    }
    let removal =
        ["[a]\nx\ny\nz\n[b]\nx\ny\nz\n", "[b]\nx\ny\nz\n[a]\nx\ny\nz\n", "[a]\nx\nz\n[b]\nx\ny\nz\n"];
    assert_merge("a.ini", removal, Err(Conflict::SamePlace));
}

#[test]
fn blocks_with_the_same_head_are_told_apart() {
    let tables = |a, more, b| format!("[[p]]\nn = {a}\nx = 1\n{more}y = 1\n[[p]]\nn = {b}\nx = 1\ny = 1\n");
    let versions = [&*tables(1, "", 2), &tables(2, "", 1), &tables(1, "z = 1\n", 2)];
    assert_merge("a.toml", versions, Err(Conflict::SamePlace));
    let people = |a, more, b| format!("# {a}\n## Food\n- tea\n{more}# {b}\n## Food\n- tea\n");
    let versions = [&*people("A", "", "B"), &people("B", "", "A"), &people("A", "- nuts\n", "B")];
    assert_merge("a.md", versions, Err(Conflict::SamePlace));
}

#[test]
fn an_insertion_merges_into_a_block_that_stays() {
    for [base, left, right, both] in [
        // Another block moves, or is removed.
        ["A a b B c C d", "A a b C d B c", "A a nuts b B c C d", "A a nuts b C d B c"],
        ["A x y B x y", "A x y", "A x nuts y B x y", "A x nuts y"],
        // The block is renamed, split, or joined with the one before it.
        ["A x y B x y", "A x y E x y", "A x y B x y nuts", "A x y E x y nuts"],
        ["A a b c", "A a B b c", "A a b c nuts", "A a B b c nuts"],
        ["A a b c d", "A a B b c d", "A a b nuts d", "A a B b nuts d"],
        ["A a B b c", "A a b c", "A a B b c nuts", "A a b c nuts"],
    ] {
        assert_in_each_layout([base, left, right], Some(both));
    }
}

#[test]
fn edits_next_to_an_insertion_still_merge_in_notes() {
    for [base, left, right, both] in [
        [
            "- [ ] milk\n- [ ] eggs\n",
            "- [x] milk\n- [ ] eggs\n",
            "- [ ] milk\n- [x] eggs\n",
            "- [x] milk\n- [x] eggs\n",
        ],
        ["- [ ] trip\n", "- [x] trip\n", "- [ ] trip\n  - pack\n", "- [x] trip\n  - pack\n"],
        ["# Day\n- up\n", "# Day\n- up\n- out\n", "# Day\n- up\n- in\n", "# Day\n- up\n- in\n- out\n"],
        ["# Day\n\n- up\n", "# Day\n", "# Day\n\n- up\n- in\n", "# Day\n- in\n"],
        ["a\n\nc\n", "a\n# B\n\nc\n", "a\n\nb\nc\n", "a\n# B\n\nb\nc\n"],
        ["a\nb\n", "# Title\na\nb\n", "a\nb\nc\n", "# Title\na\nb\nc\n"],
        ["# A\n## B\nb\n", "# A\n# B\nb\n", "# A\n## B\nb\nc\n", "# A\n# B\nb\nc\n"],
        ["a\n", "a\nb\n\nc\n", "a\nd\n\ne\n", "a\nb\n\nc\nd\n\ne\n"],
        ["a\n", "a\n```\n# b\n```\n", "a\nc\n", "a\n```\n# b\n```\nc\n"],
    ] {
        assert_merge("a.md", [base, left, right], Ok(both));
    }
}

#[test]
fn a_new_line_comes_before_a_new_heading_at_the_same_place() {
    for (line, section) in [("- nuts\n", "## B\n- b\n"), ("nuts\n", "\n## B\n"), ("\n### Food\n", "\n## B\n")]
    {
        let [left, right, both] =
            [[line, ""], ["", section], [line, section]].map(|[a, b]| format!("## A\n- a\n{a}{b}"));
        assert_merge("a.md", ["## A\n- a\n", &left, &right], Ok(&both));
        let proposed = propose("a.md", b"## A\n- a\n", left.as_bytes(), right.as_bytes()).unwrap();
        assert_eq!(proposed.bytes(), Some(both.into_bytes()));
    }
}

#[test]
fn blocks_in_utf_16_are_checked_too() {
    let wide = |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let [base, left, right]: [Vec<u8>; 3] = GUESTS.map(wide);
    assert_eq!(Method::Text.merge("a.md", &base, &left, &right), Err(Conflict::SamePlace));
}

#[test]
fn a_person_is_not_offered_a_line_under_another_heading() {
    // The second time, the sides also have an ordinary conflict.
    for starts in [["", "", ""], ["0\n\n", "1\n\n", "2\n\n"]] {
        let [base, ours, theirs] = [0, 1, 2].map(|at| [starts[at], GUESTS[at]].concat().into_bytes());
        let proposed = propose("a.md", &base, &ours, &theirs).unwrap();
        assert!(proposed.conflicts().any(|conflict| conflict.right.contains("nuts")));
        assert!(
            String::from_utf8(proposed.settle(|_| Keep::Right).unwrap())
                .unwrap()
                .contains("cake\n- allergic")
        );
    }
}

#[test]
fn a_large_file_is_checked_like_a_small_one() {
    let text = |order: [usize; 2], more: &str| {
        let others: String = (2..20_000).map(|n| format!("# {n}\n- x\n- y\n")).collect();
        format!("{others}# {}\n- x\n{more}- y\n# {}\n- x\n- y\n", order[0], order[1]).into_bytes()
    };
    let (base, edited) = (text([0, 1], ""), text([0, 1], "- nuts\n"));
    assert_eq!(merge("a.md", &base, &text([1, 0], ""), &edited), Err(Conflict::SamePlace));
    assert!(merge("a.md", &base, &text([0, 20_000], ""), &edited) == Ok(text([0, 20_000], "- nuts\n")));
}
