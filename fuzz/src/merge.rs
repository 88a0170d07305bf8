//! Merges of cs-merge, and its reader for JSON with comments.

use cs_merge::git::{Files, Repository, Sides};
use cs_merge::{Commented, Method, fuller, propose};

use crate::Target;
use crate::laws::{join, split};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("merge_commented", commented, commented_seeds),
    Target::new("merge_file", file, file_seeds),
    Target::new("merge_refs", refs, refs_seeds),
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

/// Merges the refs of a base and two sides. Each has a reftable, or else `packed-refs` and two loose refs.
pub fn refs(bytes: &[u8]) -> bool {
    let read = |bytes: &[u8]| {
        let files = match bytes.starts_with(b"REFT") {
            true => Files::from([
                ("reftable/tables.list".into(), "t\n".into()),
                ("reftable/t".into(), bytes.into()),
            ]),
            false => {
                let names = ["HEAD", "refs/heads/a", "packed-refs"].map(Vec::from);
                names.into_iter().zip(bytes.splitn(3, |byte| *byte == b'|').map(Vec::from)).collect()
            }
        };
        Repository::read(files)
    };
    let [base, left, right] = split(bytes)[..] else { return false };
    let [Some(base), Some(left), Some(right)] = [base, left, right].map(read) else { return false };
    let kept = left.describe(b"HEAD");
    let sides = Sides::new(vec![left, right], |_, _| base.clone());
    let decided = sides.decide(false, 0, &["a".into(), "b".into()]);
    for merged in decided.into_iter().chain(sides.merge(false)) {
        assert!(Repository::read(merged.files).is_some(), "what was written can be read: {kept}");
    }
    true
}

/// Loose and packed refs, and a reftable with the ref `HEAD`.
pub fn refs_seeds() -> Vec<Vec<u8>> {
    let files = |digit: &str| {
        format!("ref: refs/heads/a|{}|{} refs/tags/{digit}\n^1\n", digit.repeat(40), "1".repeat(40))
    };
    let header = [&b"REFT\x01"[..], &[0; 19]].concat();
    let footer = [&header[..], &[0; 40]].concat();
    let block = [&b"r\0\0\x3c\0\x21HEAD\0"[..], &[7; 20], &[0, 0, 28, 0, 1]].concat();
    let table = [&header[..], &block, &footer, &crc32fast::hash(&footer).to_be_bytes()].concat();
    vec![join([&files("1"), &files("2"), &files("1")]), join([&table, &table, &table])]
}
