//! `cosync ignore`: adds patterns to the ignore file of a folder, removes or lists them.

use std::fs;
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use cs_folder::IGNORE_FILE;
use cs_folder::text::CURLY_QUOTES;
use cs_proto::api::{Problem, ProblemCode, Reply};
use ignore::gitignore::GitignoreBuilder;

use crate::client::Client;
use crate::input::values::at_home;
use crate::locate::is_place;
use crate::{moving, place, words};

/// Adds patterns, or removes them. Lists them if none is given.
pub(crate) async fn run(
    client: &Client,
    named: Option<String>,
    patterns: Vec<String>,
    removes: bool,
) -> Result<(), Problem> {
    let (space, folder) = moving::find(client, named.as_deref()).await?;
    let file = folder.join(IGNORE_FILE);
    let here = std::env::current_dir().unwrap_or_default();
    let patterns: Vec<String> = match removes {
        true => patterns,
        false => patterns.iter().map(|typed| pattern(typed, &folder, &here)).collect::<Result<_, _>>()?,
    };
    let text = match fs::read_to_string(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text.map_err(|error| unusable(&file, &error))?,
    };
    let known: Vec<&str> = text.lines().map(str::trim_end).collect();
    if patterns.is_empty() {
        let message = match known.iter().any(|line| !line.is_empty()) {
            true => text.trim_end().to_owned(),
            false => {
                "Everything in the folder is synced. `cosync ignore '*.tmp'` leaves out files such as a.tmp."
                    .to_owned()
            }
        };
        let is_bad = |line: &&str| GitignoreBuilder::new("").add_line(None, line).is_err();
        for (at, line) in known.iter().enumerate().filter(|(_, line)| is_bad(line)) {
            let line = words::safe(line);
            client.out.note(&format!("note: line {} is not a pattern and has no effect: `{line}`.", at + 1));
        }
        return client.out.own("ignored", serde_json::json!({ "patterns": known }), &format!("{message}\n"));
    }
    let scope = if space.access == "read" {
        " This device may only read the space, so that holds here alone."
    } else {
        ""
    };
    if removes {
        let rest = without(&text, &patterns)?;
        fs::write(&file, rest).map_err(|error| unusable(&file, &error))?;
        let message = format!("cosync syncs files again that no other pattern matches.{scope}");
        return client.out.reply(&Reply::Done { message });
    }
    let new: String = patterns
        .iter()
        .filter(|pattern| !known.contains(&pattern.as_str()))
        .map(|pattern| format!("{pattern}\n"))
        .collect();
    let gap = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    let append = || {
        let mut file = fs::OpenOptions::new().append(true).create(true).open(&file)?;
        file.write_all(format!("{gap}{new}").as_bytes())
    };
    append().map_err(|error| unusable(&file, &error))?;
    let message = format!(
        "cosync no longer syncs files that match a pattern. They stay on each device as they are.{scope}"
    );
    client.out.reply(&Reply::Done { message })
}

/// Returns the text of the ignore file without these patterns.
fn without(text: &str, patterns: &[String]) -> Result<String, Problem> {
    let has = |pattern: &&String| text.lines().any(|line| line.trim_end() == pattern.as_str());
    if let Some(unknown) = patterns.iter().find(|pattern| !has(pattern)) {
        return Err(Problem::new(
            ProblemCode::NotFound,
            format!("`{unknown}` is not among the patterns."),
            "`cosync ignore` lists them.",
        ));
    }
    let stays = |line: &&str| !patterns.iter().any(|pattern| line.trim_end() == pattern);
    Ok(text.split_inclusive('\n').filter(stays).collect())
}

/// Returns the pattern that a user means. A place on disk, such as `./keys`, becomes a path from
/// the top of the folder: all paths in the ignore file start there.
fn pattern(typed: &str, folder: &Path, here: &Path) -> Result<String, Problem> {
    let refuse = |why: &str, hint: &str| {
        Problem::new(ProblemCode::Usage, format!("`{typed}` is not a pattern{why}."), hint)
    };
    let bare = typed.trim_matches(CURLY_QUOTES);
    if bare.starts_with('#') {
        return Err(refuse(": `#` begins a comment", "Write `\\#` for a name that begins with it."));
    }
    let parts: Vec<&str> = bare.split(',').collect();
    if parts.len() > 1 && parts.iter().all(|part| part.contains('*')) {
        return Err(refuse("", "Give each pattern by itself: `cosync ignore '*.tmp' '*.bak'`."));
    }
    let pattern = match inside(bare, folder, here) {
        Some(Some(path)) => format!("/{path}"),
        Some(None) => return Err(refuse(": it is outside the folder", "Name a place in the folder.")),
        None => bare.to_owned(),
    };
    let is_line = !pattern.trim_matches([' ', '/']).is_empty() && !pattern.contains(['\n', '\r']);
    if is_line && GitignoreBuilder::new("").add_line(None, &pattern).is_ok() {
        return Ok(pattern);
    }
    Err(refuse(
        "",
        "Write it as for git: `*.tmp` anywhere, `/build/` at the top, `!keep.tmp` for an exception.",
    ))
}

/// Converts a place on disk to a path from the top of the folder. Returns `Some(None)` for a place
/// outside the folder, and `None` if the text is not a place. A path that begins with `/` is a
/// place only if it is in the folder.
fn inside(typed: &str, folder: &Path, here: &Path) -> Option<Option<String>> {
    if !is_place(typed) {
        return None;
    }
    let mut place = PathBuf::new();
    for part in here.join(at_home(Path::new(typed))).components() {
        match part {
            Component::ParentDir => drop(place.pop()),
            Component::CurDir => {}
            part => place.push(part),
        }
    }
    let path = place.strip_prefix(folder).ok().and_then(Path::to_str);
    match path {
        None if typed.starts_with('/') => None,
        path => Some(path.map(|path| path.to_owned() + if typed.ends_with('/') { "/" } else { "" })),
    }
}

fn unusable(file: &Path, error: &io::Error) -> Problem {
    Problem::new(
        ProblemCode::Folder,
        format!("{} cannot be used: {}.", file.display(), place::plain(error)),
        "Open it with an editor. It must be a text file with one pattern on each line.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_on_disk_become_patterns_from_the_top_of_the_folder() {
        let pattern = |typed: &str| pattern(typed, Path::new("/srv/notes"), Path::new("/srv/notes/old"));
        for (typed, meant) in [
            ("*.tmp", "*.tmp"),
            ("“*.tmp”", "*.tmp"),
            ("/build/", "/build/"),
            ("./keys", "/old/keys"),
            ("../keys/", "/keys/"),
            ("/srv/notes/keys", "/keys"),
            ("a,b.txt", "a,b.txt"),
        ] {
            assert_eq!(pattern(typed).as_deref(), Ok(meant), "{typed}");
        }
        for typed in ["../../other", "#old", "*.tmp,*.bak", "", "/", "[z-a"] {
            assert_eq!(pattern(typed).unwrap_err().code, ProblemCode::Usage, "{typed}");
        }
    }

    #[test]
    fn a_pattern_is_removed_with_its_line_and_the_others_stay() {
        let text = "# mine\n*.tmp\r\n/build/\n*.tmp.bak";
        assert_eq!(without(text, &["*.tmp".to_owned()]).unwrap(), "# mine\n/build/\n*.tmp.bak");
        assert_eq!(without(text, &["*.bak".to_owned()]).unwrap_err().code, ProblemCode::NotFound);
    }
}
