//! `cosync conflicts resolve`: decides conflicts, by a choice or in the user's own merge tool.

use std::path::Path;

use cs_folder::RelPath;
use cs_folder::ignore::Patterns;
use cs_proto::api::{Conflict, Problem, ProblemCode, Reply, Request};

use crate::client::Client;
use crate::commands::sides::{Sides, author};
use crate::system;
use crate::text::words::{count, safe};

/// The variables that a tool's command line uses for the files, as with `git mergetool`.
const PLACES: [&str; 4] = ["BASE", "LOCAL", "REMOTE", "MERGED"];

/// Decides the conflicts of these paths, or of all. A path may be a directory or a pattern such as
/// `notes/*.md`. `keep` is `None` if the user merges in an editor.
pub(crate) async fn resolve(
    client: &Client,
    space: Option<String>,
    paths: Vec<String>,
    keep: Option<String>,
) -> Result<(), Problem> {
    let listed = listed(client, &space, None).await?;
    let chosen = match paths.as_slice() {
        [] => listed.iter().map(|conflict| conflict.path.clone()).collect(),
        paths => chosen(paths, &listed),
    };
    let mut messages = Vec::with_capacity(chosen.len());
    let mut refused = Vec::new();
    for path in &chosen {
        let answer = match keep.clone() {
            Some(keep) => {
                client.ask(Request::Resolve { space: space.clone(), path: path.clone(), keep }).await
            }
            None => Ok(edit(client, &space, path).await?),
        };
        match answer {
            Ok(Reply::Done { message }) => messages.push(message),
            Ok(other) => client.out.reply(&other)?,
            Err(problem) => refused.push((path, problem)),
        }
    }
    if refused.len() == 1 && chosen.len() == 1 {
        return Err(refused.remove(0).1);
    }
    if !refused.is_empty() {
        // Another device or a merge may have settled some of them meanwhile.
        let left = self::listed(client, &space, None).await?;
        refused.retain(|(path, _)| !paths.is_empty() || left.iter().any(|conflict| conflict.path == **path));
    }
    if messages.is_empty() && refused.is_empty() {
        messages.push("There are no conflicts.".to_owned());
    }
    match client.out.is_json() {
        true if messages.is_empty() => {}
        true => client.out.reply(&Reply::Done { message: messages.join("\n") })?,
        false => messages.into_iter().try_for_each(|message| client.out.reply(&Reply::Done { message }))?,
    }
    let Some((_, first)) = refused.first() else { return Ok(()) };
    let stay = count(refused.len() as u64, "conflict stays", "conflicts stay");
    Err(Problem::new(first.code, format!("{stay}. {}", first.message), first.hint.clone()))
}

async fn listed(
    client: &Client,
    space: &Option<String>,
    path: Option<String>,
) -> Result<Vec<Conflict>, Problem> {
    match client.ask(Request::Conflicts { space: space.clone(), path }).await? {
        Reply::Conflicts { conflicts } => Ok(conflicts),
        other => {
            Err(Problem::new(ProblemCode::Failed, format!("An unexpected answer: {other:?}"), "Try again."))
        }
    }
}

/// Returns the conflicts that these arguments match. An argument without a match is returned
/// unchanged, and the node then reports that it is not in conflict.
fn chosen(arguments: &[String], listed: &[Conflict]) -> Vec<String> {
    let mut chosen: Vec<String> = Vec::new();
    for argument in arguments {
        let pattern = Patterns::with_alternatives(argument);
        let is_below = |path: &str| {
            let fits = || RelPath::new(path).is_ok_and(|path| pattern.covers(&path, false));
            Path::new(path).starts_with(argument) || argument.contains(['*', '?', '[']) && fits()
        };
        let found = listed.iter().map(|conflict| &conflict.path).filter(|path| is_below(path));
        let before = chosen.len();
        chosen.extend(found.cloned());
        if chosen.len() == before {
            chosen.push(argument.clone());
        }
    }
    let mut known = std::collections::BTreeSet::new();
    chosen.retain(|path| known.insert(path.clone()));
    chosen
}

/// Lets the user merge a file in their own tool, and ends the conflict with the result.
async fn edit(client: &Client, space: &Option<String>, path: &str) -> Result<Reply, Problem> {
    let conflicts = listed(client, space, Some(path.to_owned())).await?;
    let sides = conflicts.first().map(|conflict| conflict.versions.as_slice());
    let [here, other] = sides.unwrap_or_default() else {
        let (what, hint) = match sides {
            None => ("is not in conflict", "`cosync conflicts` lists the files that are."),
            Some(_) => {
                ("has more than two versions", "Decide with `--keep`, or merge it in its folder first.")
            }
        };
        return Err(Problem::new(ProblemCode::Usage, format!("`{}` {what}.", safe(path)), hint));
    };
    let versions = if other.mine && !here.mine { [other, here] } else { [here, other] };
    let sides = Sides::read(&client.home.socket(), space.clone(), path, versions).await?;
    let ([base, local, remote], [left, right]) = (&sides.texts, versions.map(author));
    let merged = sides.merged().map(|merged| merged.with_markers(&left, &right));
    let proposed = merged.as_ref().unwrap_or(local);
    let dir = client.home.path().join(format!("merge-{}", std::process::id()));
    let file = dir.join("MERGED").join(file_name(path));
    let mut answer = match run_tool(&tool(), &dir, path, [base, local, remote, proposed]) {
        Ok(result) if merged.is_none() && result == *local => Err(Problem::new(
            ProblemCode::Usage,
            format!("`{}` is not text, and the tool has not changed it.", safe(path)),
            "Choose a version with `--keep`.",
        )),
        Ok(result) => match sides.broken_json(&result) {
            None => client.ask(sides.settle(&result)).await,
            Some(mistake) => Err(Problem::new(
                ProblemCode::Usage,
                format!("The result is not JSON: {mistake}."),
                "The conflict stays as it was.",
            )),
        },
        Err(problem) => Err(problem),
    };
    match &mut answer {
        Err(problem) if std::fs::read(&file).is_ok_and(|result| result != *proposed) => {
            problem.hint += &format!(" Your text is in {}.", file.display());
        }
        _ => drop(std::fs::remove_dir_all(&dir)),
    }
    answer
}

/// Returns the shell command of the user's merge tool, or else of their editor.
fn tool() -> String {
    let set = |name: &str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
    let editor = || set("VISUAL").or_else(|| set("EDITOR")).unwrap_or_else(|| system::EDITOR.to_owned());
    set("COSYNC_MERGETOOL").unwrap_or_else(|| format!("{} $MERGED", editor()))
}

/// Returns the name that the copies of a file have for the tool.
fn file_name(path: &str) -> String {
    system::fit_name(path.rsplit('/').next().unwrap_or_default())
}

/// Writes the files, runs the shell command `line`, and returns the content of `$MERGED`.
fn run_tool(line: &str, dir: &Path, path: &str, texts: [&[u8]; 4]) -> Result<Vec<u8>, Problem> {
    let failed = |what: String| Problem::new(ProblemCode::Failed, what, "The conflict stays as it was.");
    let io =
        |error: std::io::Error| failed(format!("The files for the merge tool cannot be written: {error}."));
    std::fs::create_dir_all(dir).map_err(io)?;
    let name = &file_name(path);
    for (place, text) in PLACES.iter().zip(texts) {
        std::fs::create_dir_all(dir.join(place)).map_err(io)?;
        std::fs::write(dir.join(place).join(name), text).map_err(io)?;
    }
    let status = system::shell_with(line, &PLACES.map(|place| (place, dir.join(place).join(name)))).status();
    let status = status.map_err(|error| failed(format!("The shell does not start: {error}.")))?;
    if !status.success() {
        return Err(failed(format!("`{}` ended with an error.", safe(line))));
    }
    let result = std::fs::read(dir.join("MERGED").join(name)).map_err(io)?;
    if result.split(|byte| *byte == b'\n').any(|line| line.starts_with(b"<<<<<<< ")) {
        return Err(failed("The result still has both sides between `<<<<<<<` and `>>>>>>>`.".to_owned()));
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_tool_is_a_shell_command_and_the_name_of_a_file_stays_text() {
        let dir = tempfile::tempdir().unwrap();
        let texts: [&[u8]; 4] = [b"base ", b"local ", b"remote", b"proposed"];
        let line = r#"printf %s 'a b ' | cat - $BASE "$LOCAL" $REMOTE > $MERGED"#;
        let merged = run_tool(line, &dir.path().join("my home"), "it's $(exit 1); *.md", texts);
        assert_eq!(merged.unwrap(), b"a b base local remote");
    }

    #[test]
    fn an_argument_means_a_path_a_directory_or_a_pattern() {
        let conflict = |path: &str| Conflict { path: path.to_owned(), versions: Vec::new() };
        let listed = ["a.md", "notes/b.md", "notes/c.txt", "notes2/d.md"].map(conflict);
        let means = |arguments: &[&str]| {
            chosen(&arguments.iter().map(|&argument| argument.to_owned()).collect::<Vec<_>>(), &listed)
        };
        assert_eq!(means(&["a.md"]), ["a.md"]);
        assert_eq!(means(&["notes"]), ["notes/b.md", "notes/c.txt"]);
        assert_eq!(means(&["*.md"]), ["a.md", "notes/b.md", "notes2/d.md"]);
        assert_eq!(means(&["notes/*.txt", "notes/"]), ["notes/c.txt", "notes/b.md"]);
        assert_eq!(means(&["other"]), ["other"], "the node says that it is not in conflict");
    }
}
