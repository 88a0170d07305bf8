//! Checks whether a folder can be used, before it is shared or an invitation is used up.

use std::io;
use std::path::{Path, PathBuf};

use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode};

use crate::system;
use crate::system::canonical;

/// Returns the folder of a `share` as an absolute path without symbolic links.
pub(crate) fn to_share(home: &Home, dir: &Path) -> Result<String, Problem> {
    let real = canonical(dir).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            unusable(dir, "there is no such directory", "Check the name, or create it first: `mkdir -p DIR`.")
        }
        _ => unusable(dir, &plain(&error), "Choose a directory that you may read and write."),
    })?;
    existing(&real, dir)?;
    apart(home, &real)?;
    text(&real)
}

/// Returns the folder of a `join` as an absolute path. Links are resolved in the part that exists;
/// the rest need not exist.
pub(crate) fn to_join(home: &Home, dir: &Path) -> Result<String, Problem> {
    let absolute = std::path::absolute(dir)
        .map_err(|error| unusable(dir, &plain(&error), "Name a directory, such as `~/notes`."))?;
    let mut missing: Vec<&std::ffi::OsStr> = Vec::new();
    let mut at: &Path = &absolute;
    // A dangling link counts as existing, so that resolving it fails.
    let real = loop {
        match at.symlink_metadata() {
            Ok(_) => {
                break canonical(at)
                    .map_err(|error| unusable(dir, &plain(&error), "Choose another directory."))?;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let (Some(parent), Some(name)) = (at.parent(), at.file_name()) else {
                    return Err(unusable(dir, "no directory above it exists", "Choose another directory."));
                };
                missing.push(name);
                at = parent;
            }
            Err(error) => return Err(unusable(dir, &plain(&error), "Choose another directory.")),
        }
    };
    existing(&real, if missing.is_empty() { dir } else { at })?;
    if let Some(first) = missing.last() {
        // Creates and removes the first missing directory as a test. Permissions alone do not show
        // whether it can be created.
        let probe = real.join(first);
        let made = std::fs::create_dir(&probe).and_then(|()| std::fs::remove_dir(&probe));
        made.map_err(|error| {
            unusable(
                dir,
                &format!("it cannot be created ({})", plain(&error)),
                "Choose another place for it.",
            )
        })?;
    }
    let real = missing.iter().rev().fold(real, |path, name| path.join(name));
    apart(home, &real)?;
    text(&real)
}

/// Returns the absolute path of the folder for a space that had none so far. The folder must be
/// empty: files in it would count as edits of the space's files.
pub(crate) fn to_begin(home: &Home, dir: &Path) -> Result<String, Problem> {
    let folder = to_join(home, dir)?;
    if is_free(Path::new(&folder)) {
        return Ok(folder);
    }
    Err(unusable(dir, "there are files in it already", "Name a directory that is empty or does not exist."))
}

/// Returns the absolute path of a directory that is only read.
pub(crate) fn to_read(dir: &Path) -> Result<String, Problem> {
    let hint = "Check the name, and that its disk is mounted.";
    text(&canonical(dir).map_err(|error| unusable(dir, &plain(&error), hint))?)
}

/// Resolves links in the part of a path that exists.
pub(crate) fn real(path: &Path) -> PathBuf {
    let existing = path.ancestors().find_map(|above| Some((above, canonical(above).ok()?)));
    let rest = existing.as_ref().and_then(|(above, _)| path.strip_prefix(above).ok());
    match (existing, rest) {
        (Some((_, real)), Some(rest)) if !rest.as_os_str().is_empty() => real.join(rest),
        (Some((_, real)), _) => real,
        _ => path.to_owned(),
    }
}

/// Turns the name of a space into a directory name.
pub(crate) fn folder_name(name: &str) -> PathBuf {
    let name: String = name.chars().map(|c| if c.is_control() { '_' } else { c }).collect();
    match name.as_str() {
        "" | "." | ".." => PathBuf::from("space"),
        _ => PathBuf::from(system::fit_name(&name)),
    }
}

/// Returns whether a directory is empty or missing.
pub(crate) fn is_free(dir: &Path) -> bool {
    !dir.exists() || std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none())
}

/// Checks that an existing path is a directory with read and write access. `shown` is the path as
/// the user typed it.
fn existing(real: &Path, shown: &Path) -> Result<(), Problem> {
    if !real.is_dir() {
        return Err(unusable(
            shown,
            "it is not a directory",
            "Name a directory: single files are synced inside one.",
        ));
    }
    system::check_access(real).map_err(|error| {
        unusable(
            shown,
            &plain(&error),
            "Choose a directory that you may read and write, or change its permissions.",
        )
    })
}

/// Whether the state directory is somewhere below a directory.
pub(crate) fn has_state(home: &Home, dir: &Path) -> bool {
    canonical(dir).is_ok_and(|dir| real(home.path()).parent().is_some_and(|above| above.starts_with(dir)))
}

/// Checks that the folder and the state directory do not contain each other: the state must not be
/// synced.
fn apart(home: &Home, dir: &Path) -> Result<(), Problem> {
    let home = real(home.path());
    if home.starts_with(dir) || dir.starts_with(&home) {
        let what = format!("it contains the state directory {}, or is inside it", home.display());
        return Err(unusable(dir, &what, "Choose another folder, or another state directory by `--home`."));
    }
    Ok(())
}

fn text(dir: &Path) -> Result<String, Problem> {
    dir.to_str().map(str::to_owned).ok_or_else(|| {
        unusable(dir, "its path is not UTF-8", "Rename the folder itself. Names inside it may stay.")
    })
}

fn unusable(dir: &Path, why: &str, hint: &str) -> Problem {
    Problem::new(ProblemCode::Folder, format!("The folder {} cannot be used: {why}.", dir.display()), hint)
}

/// Returns the text of an error of the system, without its number, as a part of a sentence.
pub(crate) fn plain(error: &io::Error) -> String {
    let text = error.to_string();
    let mut rest = text.split(" (os error").next().unwrap_or_default().trim_end_matches('.').chars();
    rest.next().into_iter().flat_map(char::to_lowercase).chain(rest).collect()
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    fn places() -> (tempfile::TempDir, Home, PathBuf) {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().canonicalize().unwrap();
        let home = Home::find(Some(root.join("home"))).unwrap();
        home.create().unwrap();
        (temp, home, root)
    }

    #[test]
    fn a_folder_is_named_by_where_it_really_is() {
        let (_temp, home, root) = places();
        std::fs::create_dir(root.join("real")).unwrap();
        symlink(root.join("real"), root.join("link")).unwrap();
        let real = root.join("real").to_str().unwrap().to_owned();
        assert_eq!(to_share(&home, &root.join("link")), Ok(real.clone()));
        assert_eq!(to_join(&home, &root.join("link/new/deep")), Ok(format!("{real}/new/deep")));
    }

    #[test]
    fn files_dangling_links_and_missing_paths_are_refused_as_folders() {
        let (_temp, home, root) = places();
        std::fs::write(root.join("file"), "").unwrap();
        symlink(root.join("nowhere"), root.join("dangling")).unwrap();
        let why = |result: Result<String, Problem>| result.unwrap_err().message;
        assert!(why(to_share(&home, &root.join("file"))).contains("it is not a directory"));
        assert!(why(to_share(&home, &root.join("missing"))).contains("there is no such directory"));
        assert!(why(to_join(&home, &root.join("file"))).contains("it is not a directory"));
        assert!(why(to_join(&home, &root.join("file/below"))).contains("not a directory"));
        assert!(why(to_join(&home, &root.join("dangling"))).contains("no such file"));
        assert!(to_join(&home, &root.join("missing")).is_ok());
        // Linux grants a process all access to this directory, also without root, but creates nothing.
        #[cfg(target_os = "linux")]
        assert!(why(to_join(&home, Path::new("/proc/self/fd/new"))).contains("it cannot be created"));
        assert!(!root.join("missing").exists());
    }

    #[test]
    fn an_error_in_the_language_of_the_system_fits_into_a_sentence() {
        assert_eq!(plain(&io::Error::other("Отказано в доступе. (os error 5)")), "отказано в доступе");
    }

    #[test]
    fn the_state_directory_is_never_shared() {
        let (_temp, home, root) = places();
        for dir in [root.clone(), root.join("home"), root.join("home/store")] {
            let problem = to_join(&home, &dir).unwrap_err();
            assert_eq!(problem.code, ProblemCode::Folder);
            assert!(problem.message.contains("contains the state directory"), "{}", problem.message);
        }
    }
}
