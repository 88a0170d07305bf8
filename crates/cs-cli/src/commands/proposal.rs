//! `cosync join` without a folder: proposes one.

use std::io::{BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};

use cs_client::Node;
use cs_proto::api::{Problem, Request};

use crate::client::Client;
use crate::system::place;
use crate::text::input::values::at_home;
use crate::text::words::safe;

/// Asks for the folder of a space if a person is at the terminal. `None` if there is no terminal,
/// or the user wants no folder.
pub(crate) async fn folder(
    client: &Client,
    line: &Node,
    space: &str,
    name: &str,
) -> Result<Option<String>, Problem> {
    if !client.out.is_live() || !std::io::stdin().is_terminal() {
        return Ok(None);
    }
    let proposed = at_home_for(name);
    loop {
        eprint!(
            "Folder for its files, or `-` to sync documents only [{}]: ",
            safe(&proposed.to_string_lossy())
        );
        let _ = std::io::stderr().flush();
        let mut answer = String::new();
        if std::io::stdin().lock().read_line(&mut answer).unwrap_or(0) == 0 {
            eprintln!();
            return Ok(None);
        }
        let dir = match answer.trim() {
            "-" => return Ok(None),
            "" => proposed.clone(),
            typed => at_home(Path::new(typed)),
        };
        let dir = if dir.is_dir() && !place::is_free(&dir) { free(&dir, name) } else { dir };
        match begin(client, line, space, &dir).await {
            Ok(folder) => return Ok(Some(folder)),
            Err(problem) => client.out.problem(&problem),
        }
    }
}

/// Gives a space its first folder, which must be empty. Returns its absolute path.
pub(crate) async fn begin(client: &Client, line: &Node, space: &str, dir: &Path) -> Result<String, Problem> {
    let folder = place::to_begin(&client.home, dir)?;
    line.ask(Request::Move { space: Some(space.to_owned()), folder: folder.clone() }).await?;
    client.out.note(&format!("Its folder is {}.", safe(&folder)));
    Ok(folder)
}

/// Returns a free directory for a space in the home directory.
pub(crate) fn at_home_for(name: &str) -> PathBuf {
    free(&at_home(Path::new("~")), name)
}

/// Returns a directory with the name of the space. Appends a number if a directory of that name is
/// not empty.
pub(crate) fn free(above: &Path, name: &str) -> PathBuf {
    // Another device chose the name. A hidden directory such as `.ssh` would configure other programs.
    let name = place::folder_name(name.trim_start_matches('.'));
    let numbered = (2..100).map(|number| above.join(format!("{}-{number}", name.display())));
    let first = above.join(&name);
    std::iter::once(first.clone()).chain(numbered).find(|dir| place::is_free(dir)).unwrap_or(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_that_holds_something_is_not_proposed() {
        let temp = tempfile::tempdir().unwrap();
        assert_eq!(free(temp.path(), "notes"), temp.path().join("notes"));
        std::fs::create_dir(temp.path().join("notes")).unwrap();
        assert_eq!(free(temp.path(), "notes"), temp.path().join("notes"));
        std::fs::write(temp.path().join("notes/x"), "").unwrap();
        assert_eq!(free(temp.path(), "notes"), temp.path().join("notes-2"));
        assert_eq!(free(temp.path(), "../etc"), temp.path().join("_etc"));
    }
}
