//! The text of the difference between two versions.

use cs_proto::api::{Difference, Version};

use crate::text::words::{called, now_ms, safe, short, when};

/// Returns the text of a difference.
pub(crate) fn text(difference: &Difference) -> String {
    let side = |version: &Version| {
        let author = match version.mine {
            true => "this device".to_owned(),
            false => called(version.by.as_deref(), &version.author),
        };
        format!("{} ({}, by {author})", short(&version.id), when(version.unix_ms, now_ms()))
    };
    let path = safe(&difference.path);
    let mut text = format!("--- {path}  {}\n+++ {path}  {}\n", side(&difference.from), side(&difference.to));
    let value = |value: &str| if value.is_empty() { "(no value)".to_owned() } else { lines(value) };
    for place in &difference.places {
        let name = if place.place.is_empty() { "the whole value" } else { &place.place };
        text.push_str(&format!("{}\n- {}\n+ {}\n", safe(name), value(&place.from), value(&place.to)));
    }
    match &difference.text {
        _ if !difference.places.is_empty() => {}
        Some(changes) if changes.is_empty() => text.push_str("Both hold the same text.\n"),
        Some(changes) => text.push_str(&lines(changes)),
        None => text.push_str(&format!(
            "Not text: {} and {}.\n",
            safe(&difference.from.what),
            safe(&difference.to.what)
        )),
    }
    text
}

/// Escapes control characters, but keeps line ends.
fn lines(text: &str) -> String {
    text.replace("\r\n", "\n").split('\n').map(safe).collect::<Vec<_>>().join("\n")
}
