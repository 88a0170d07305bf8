//! Whether the files of a space have another copy, and the mark that shows this.

use std::collections::BTreeMap;
use std::time::Instant;

use cs_proto::api::{Reply, Request, Safety, Space};
use maud::{Html, html};

use crate::text::words;
use crate::web::widgets::{Tone, counted, mark};
use crate::web::{Shared, lock};

/// The node looks at every file for an answer. It rests this many times as long before the next one.
const REST: u32 = 10;

/// The last answer for each space.
pub(super) type Safeties = BTreeMap<String, Answer>;

pub(super) struct Answer {
    safety: Safety,
    /// The number of operations that the space had. With further ones, the answer is out of date.
    operations: u64,
    used_until: Instant,
}

/// Returns the safety of a whole space. `None` on a keeper, and while it is not known.
pub(super) async fn of_space(node: &Shared, space: &Space) -> Option<Safety> {
    let begun = Instant::now();
    if let Some(last) = lock(&node.caches.safeties).get(&space.id).filter(|last| last.used_until > begun) {
        return (last.operations == space.operations || !last.safety.is_safe()).then(|| last.safety.clone());
    }
    let safety = of_path(node, space, "").await?;
    let (operations, used_until) = (space.operations, begun + begun.elapsed() * REST);
    lock(&node.caches.safeties)
        .insert(space.id.clone(), Answer { safety: safety.clone(), operations, used_until });
    Some(safety)
}

pub(super) async fn of_path(node: &Shared, space: &Space, path: &str) -> Option<Safety> {
    let path = Some(path.to_owned()).filter(|path| !path.is_empty());
    match node.ask(Request::Safe { space: Some(space.id.clone()), path }).await {
        Ok(Reply::Safe(safety)) if space.keeps.is_none() => Some(safety),
        _ => None,
    }
}

/// Returns the mark of a space or a path.
pub(super) fn verdict(safety: Option<&Safety>) -> Html {
    match safety {
        None => mark(Tone::Quiet, "Checking"),
        Some(it) if it.is_safe() && it.lacking_in_backup() > 0 => mark(Tone::Warn, "Not backed up"),
        Some(it) if it.is_safe() => mark(Tone::Good, "Safe"),
        Some(it) if it.unchecked.is_some() => mark(Tone::Warn, "Not checked"),
        Some(it) if it.only_here > 0 => mark(Tone::Warn, "One copy"),
        Some(_) => mark(Tone::Bad, "No copy"),
    }
}

/// Explains the mark in a sentence.
pub(super) fn reason(safety: &Safety) -> Html {
    let devices = safety.holdings.iter().filter(|device| safety.whole_on.contains(&device.node));
    let mut holders: Vec<String> = devices.map(|it| words::called(it.name.as_deref(), &it.node)).collect();
    holders.extend((safety.files_kept == safety.files).then(|| "the keepers".to_owned()));
    html! {
        @if safety.unchecked.is_some() { "The folder could not be checked for new files." }
        @else if safety.only_here > 0 {
            (counted(safety.only_here, "file", "files")) " may be only on this device."
        }
        @else if !safety.is_safe() {
            "No device is known to have " (counted(safety.unaccounted, "file", "files")) "."
        }
        @else if safety.files == 0 { "There are no files yet." }
        @else if holders.is_empty() { "Each file is also on another device or on keepers." }
        @else { "Also on " (holders.join(", ")) "." }
    }
}
