//! Merges of cs-merge, and its reader for JSON with comments.

use cs_merge::{Commented, Method, fuller, propose};

use crate::Target;
use crate::laws::{join, split};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("merge_commented", commented, commented_seeds),
    Target::new("merge_file", file, file_seeds),
];

/// Merges a name, a base and two sides in every way.
pub fn file(bytes: &[u8]) -> bool {
    let [name, base, left, right] = split(bytes)[..] else { return false };
    let name = &String::from_utf8_lossy(name);
    assert_eq!(fuller(name, left, right), fuller(name, right, left), "both choose the same side");
    let _ = propose(name, base, left, right);
    let merges = [Method::Detect, Method::Text, Method::Json].map(|method| {
        let merged = method.merge(name, base, left, right);
        assert_eq!(merged, method.merge(name, base, right, left), "both merge the same way");
        merged.is_ok()
    });
    merges.contains(&true)
}

/// Gives a JSON text with comments another value.
pub fn commented(bytes: &[u8]) -> bool {
    let [old, new] = split(bytes)[..] else { return false };
    let Some(text) = Commented::read(old).and_then(|old| old.rewrite(new)) else { return false };
    assert_eq!(cs_merge::json::differences(&text, new), [], "the text has the new value");
    true
}

/// A file of each kind. One side changes its `1`, and the other side its `2`.
pub fn file_seeds() -> Vec<Vec<u8>> {
    let files = [
        ("a.md", "---\na: b\n---\n- 1\n- 2"),
        ("a.json", "{\"a\": 1, // c\n\"b\": [{\"id\": 0, \"n\": 2},]}"),
        ("a.yaml", "a: &x 1\nb: *x\nc: [{id: 2}]\n"),
        ("a.toml", "a = 1\n[[b]]\nid = 2\n"),
        ("a.svg", "<a xmlns:x='1'>\n&lt;\n<x:b id='2'/></a>"),
        ("a.csv", "id,a\r\n1,\"x\"\r\n2,y\r\n"),
    ];
    files.map(|(name, base)| join([name, base, &base.replace('1', "3"), &base.replace('2', "4")])).into()
}

/// Settings with both kinds of comments, and a new value for them.
pub fn commented_seeds() -> Vec<Vec<u8>> {
    vec![join(["{/* a */ \"a\": [1, 2,], // b\n\"b\": null}", r#"{"a": [1, {}, 2], "c": "d"}"#])]
}
