//! The engine as a machine, and its rewriting of JSON texts.

mod answers;
mod device;
mod echo;
mod frames;
mod keeping;
pub mod member;
pub mod records;
mod seeds;
mod user;

use cs_engine::rewrite_json;

use crate::Target;

pub(crate) const TARGETS: &[Target] = &[
    Target::new("engine_json_text", json_text, json_text_seeds),
    Target::new("engine_machine", member::machine, seeds::machine_seeds),
    Target::new("engine_records", records::records, records::records_seeds),
];

/// Reads two JSON texts with a zero byte between them, and writes the value of the second one in
/// the layout of the first one.
pub fn json_text(bytes: &[u8]) -> bool {
    let mut texts = bytes.splitn(2, |byte| *byte == 0);
    let (old, new) = (texts.next().unwrap_or_default(), texts.next().unwrap_or(bytes));
    let (Some(plain), Some(text)) = (rewrite_json(b"", new), rewrite_json(old, new)) else { return false };
    if rewrite_json(b"", old).is_none() {
        // A mistake in the layout, such as a repeated key, may stay. No node rewrites such a text.
        return false;
    }
    // `1.0` may have become `1`, so the values are compared in one layout.
    assert_eq!(rewrite_json(&plain, &text).as_ref(), Some(&plain), "the layout changed the value");
    true
}

/// Texts with each layout, a byte order mark, comments, and numbers in several forms.
pub fn json_text_seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "{\n\t\"z\": {},\n\t\"n\": 1.00\n}\0{\"n\":1,\"z\":{\"a\":[null]}}",
        "[10.323759005323595]\0[10.323759005323597]",
        "[2E3, \"\\u00e4\", true]\0[7,2000,\"ä\"]",
        "\u{feff}{\r\n \"a\": 2\r\n}\r\n\0{\"a\":2,\"b\":-0.5}",
        "{\"a\":1}\0// note\n{\"a\": 18446744073709551615, /* end */}",
    ];
    seeds.map(Vec::from).to_vec()
}
