//! Asks before a directory that has files becomes the folder of an existing space.
//!
//! The node learns of the directory only after the answer. So no crash and no timeout can send a file.

use std::collections::BTreeSet;
use std::path::Path;

use cs_folder::RelPath;
use cs_folder::ignore::{DEFAULT_LIST, Patterns};
use cs_proto::api::{Problem, ProblemCode};

use crate::system::walk;
use crate::text::dialogue::Choices;
use crate::text::input::question;
use crate::text::words::{brief, count, safe, size};

const CHOICES: Choices = &[("new", "Use a new subfolder, and send nothing"), ("share", "Share these files")];

/// The most entries that are counted, so that the question comes soon.
const COUNTED: usize = 100_000;

/// The most names that are shown.
const NAMED: usize = 8;

/// Returns whether the space must go into a new subdirectory. Without a person to ask, it uses `dir`.
pub(super) async fn stay_apart(dir: &Path) -> Result<bool, Problem> {
    let Some(preview) = question_about(dir)? else { return Ok(false) };
    let chosen = question::choose(&format!("{preview}Where should the shared folder be?"), CHOICES).await;
    chosen.map(|word| word == "new").ok_or_else(cancelled)
}

/// The same where a subdirectory is no choice. Fails if the person declines.
pub(super) fn confirm(dir: &Path) -> Result<(), Problem> {
    match question_about(dir)?.and_then(|preview| question::confirm(&format!("{preview}Share these files?")))
    {
        Some(false) => Err(cancelled()),
        _ => Ok(()),
    }
}

fn cancelled() -> Problem {
    let hint = "Run it again with another folder. A code or invitation still works.";
    Problem::new(ProblemCode::Usage, "Cancelled. Nothing was sent.", hint)
}

/// Returns the preview, if a person would read it. Fails if one types here, and cannot see a question.
fn question_about(dir: &Path) -> Result<Option<String>, Problem> {
    if question::is_hidden() && preview(dir).is_some() {
        let what = format!("{} has files, and the question about them would be redirected.", dir.display());
        let hint = "Run it without `2>`, or with an empty folder. If its input is redirected too, it shares the files.";
        return Err(Problem::new(ProblemCode::Usage, what, hint));
    }
    Ok(question::is_possible().then(|| preview(dir)).flatten())
}

/// Describes what could leave this device. `None` if that is nothing.
fn preview(dir: &Path) -> Option<String> {
    let unsynced = Patterns::parse(DEFAULT_LIST.lines());
    let (mut entries, mut names, mut files, mut bytes) = (walk::below(dir), BTreeSet::new(), 0, 0);
    for (path, entry) in entries.by_ref().take(COUNTED) {
        let is_dir = walk::is_dir(&entry);
        if RelPath::new(path.name()).is_ok_and(|name| unsynced.covers(&name, is_dir)) {
            continue;
        }
        let top = String::from_utf8_lossy(path.components().next().unwrap_or_default());
        names.insert(brief(&top) + if is_dir || path.parent().is_some() { "/" } else { "" });
        if !is_dir {
            (files, bytes) = (files + 1, bytes + entry.metadata().map_or(0, |it| it.len()));
        }
    }
    let mut names = Vec::from_iter(names);
    names.sort_by_key(|name| !name.ends_with('/'));
    if let more @ 1.. = names.len().saturating_sub(NAMED) {
        names.splice(NAMED.., [format!("and {more} more")]);
    }
    let least = if entries.next().is_some() { "more than " } else { "" };
    (!names.is_empty()).then(|| {
        format!(
            "{} already has {least}{} ({}):\n  {}\n\
             If you share them, the other devices get all that no ignore rule leaves out.\n\
             You cannot take that back.\n",
            safe(&dir.to_string_lossy()),
            count(files, "file", "files"),
            size(bytes),
            names.join(", "),
        )
    })
}
