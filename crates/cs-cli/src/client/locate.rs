//! Finds the space and the paths that a command means, from places on disk.

use std::path::{Path, PathBuf};

use cs_folder::RESERVED;
use cs_proto::api::{Problem, ProblemCode, Reply, Request, Space};

use crate::client::{Client, names, spaces};
use crate::system::place::real;
use crate::system::with_slashes;
use crate::text::input::values::at_home;

/// The space and paths that a command names.
#[derive(Debug)]
pub(crate) struct Subject<'a> {
    pub(crate) space: &'a mut Option<String>,
    pub(crate) paths: Vec<&'a mut String>,
    pub(crate) effect: Effect,
    /// Whether the last of two paths may be the ID of a version.
    pub(crate) may_have_version: bool,
}

/// What a command does. The more harm it can do, the less is guessed about its subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// It is about all spaces unless one is named, in any directory.
    Global,
    /// It lists something, and can do so for one space after the other.
    Lists,
    Reads,
    Changes,
    /// It takes content out of the folder.
    Replaces,
    /// It deletes files on all devices, or gives them away.
    Final,
}

/// Sets the space that a command means, and turns its names and places on disk into paths of that space.
/// If a listing means several spaces, returns them.
///
/// # Errors
/// If a place is not in a shared folder, or a name can mean two files.
pub(crate) async fn locate(client: &Client, mut subject: Subject<'_>) -> Result<Vec<Space>, Problem> {
    subject.paths.iter_mut().for_each(|path| **path = with_slashes(path));
    let here = std::env::current_dir().unwrap_or_default();
    let is_named = subject.space.is_some();
    let is_relative = |path: &&mut String| !Path::new(path.as_str()).has_root();
    if !here.exists() && !is_named && subject.effect > Effect::Reads && subject.paths.iter().any(is_relative)
    {
        let what = "The current directory is gone, so it is not clear which file you mean.";
        return Err(Problem::new(
            ProblemCode::Usage,
            what,
            "Go to the top of the folder, or write the whole path.",
        ));
    }
    let is_inside = here.ancestors().any(|dir| dir.join(RESERVED).is_dir());
    if subject.effect == Effect::Global
        || is_named && !subject.paths.iter().any(|it| is_inside || is_place(it))
    {
        return Ok(Vec::new());
    }
    // The command itself reports that no node runs.
    let Ok(Reply::Status(status)) = client.ask(Request::Status).await else { return Ok(Vec::new()) };
    let folders: Vec<Folder> = status.spaces.iter().filter_map(Folder::of).collect();
    let are_names: Vec<bool> = subject.paths.iter().map(|path| !path.is_empty() && !is_place(path)).collect();
    translate(&folders, &here, &mut subject)?;
    match spaces::one_of(status.spaces.clone(), subject.space.as_deref()) {
        Ok(space) => {
            if let Some((_, dir)) =
                find(Folder::of(&space).as_slice(), &here).filter(|(_, dir)| !dir.is_empty())
            {
                names::Subdirectory { space: &space, dir, is_named }
                    .read(client, &mut subject, &are_names)
                    .await?;
            }
            Ok(Vec::new())
        }
        Err(_) if subject.space.is_none() && status.spaces.len() > 1 => {
            names::among(client, status.spaces, &mut subject).await
        }
        // The command itself reports that there is no such space.
        Err(_) => Ok(Vec::new()),
    }
}

/// A space with its folder on this device.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Folder {
    id: String,
    dir: PathBuf,
}

impl Folder {
    fn of(space: &Space) -> Option<Self> {
        Some(Self { id: space.id.clone(), dir: space.folder.clone()?.into() })
    }
}

fn translate(folders: &[Folder], here: &Path, subject: &mut Subject<'_>) -> Result<(), Problem> {
    let mut meant: Option<&Folder> = None;
    let here_in = find(folders, here).map(|(folder, _)| folder);
    for path in subject.paths.iter_mut().filter(|path| is_place(path)) {
        let place = here.join(at_home(Path::new(path.as_str())));
        // If a place is in nested folders, the folder of the current directory has priority.
        let around = here_in.filter(|folder| find(std::slice::from_ref(folder), &place).is_some());
        let folders = around.map_or(folders, std::slice::from_ref);
        let Some((folder, inside)) = find(folders, &place) else {
            if is_from_root(path) {
                continue;
            }
            return Err(Problem::new(
                ProblemCode::Usage,
                format!("`{path}` is not in a folder that is shared."),
                "`cosync status` lists the folders. Outside of them, write a path as `cosync ls` prints it.",
            ));
        };
        if meant.is_some_and(|other| other != folder) {
            return Err(Problem::new(
                ProblemCode::Usage,
                "These paths are in different spaces.",
                "Run the command once for each space.",
            ));
        }
        meant = Some(folder);
        **path = inside;
    }
    let meant = meant.or(here_in);
    if let (Some(folder), true) = (meant, subject.space.is_none()) {
        *subject.space = Some(folder.id.clone());
    }
    Ok(())
}

/// Returns whether a path is a *place on disk*, such as `./a`, `~/a`, `/a` or on Windows `C:\a`.
/// Other paths are *names*.
pub(crate) fn is_place(path: &str) -> bool {
    let path = Path::new(path);
    path.has_root() || [".", "..", "~"].iter().any(|start| path.starts_with(start))
}

/// Returns whether a path that begins with `/` is meant from the top of the space. That is so if
/// its parent is `/`, or does not exist on the disk.
fn is_from_root(path: &str) -> bool {
    let above = Path::new(path).parent();
    path.starts_with('/') && above.is_none_or(|above| above.parent().is_none() || !above.exists())
}

/// Returns the innermost folder that contains a place, and the path inside it. The place need not
/// exist.
fn find<'a>(folders: &'a [Folder], place: &Path) -> Option<(&'a Folder, String)> {
    // A link inside the folder is an entry and is not followed. Links above the folder are
    // followed.
    let above = place.parent().zip(place.file_name()).map(|(above, name)| real(above).join(name));
    [above, Some(real(place))].into_iter().flatten().find_map(|place| {
        let around = folders.iter().filter_map(|folder| {
            let inside = place.strip_prefix(&folder.dir).ok()?;
            Some((folder, with_slashes(inside.to_str()?)))
        });
        around.min_by_key(|(_, inside)| inside.len())
    })
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    /// Returns two folders. The first has a directory and a link. A link from outside leads to the
    /// second.
    fn disk() -> (tempfile::TempDir, PathBuf, Vec<Folder>) {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().canonicalize().unwrap();
        std::fs::create_dir_all(root.join("notes/old")).unwrap();
        std::fs::create_dir(root.join("photos")).unwrap();
        symlink("old", root.join("notes/link")).unwrap();
        symlink(root.join("photos"), root.join("pictures")).unwrap();
        let folders = ["notes", "photos"].map(|name| Folder { id: name.to_owned(), dir: root.join(name) });
        (temp, root, folders.to_vec())
    }

    fn named(
        folders: &[Folder],
        here: &Path,
        space: Option<&str>,
        paths: &[&str],
    ) -> Result<(Option<String>, Vec<String>), Problem> {
        let mut space = space.map(str::to_owned);
        let mut paths: Vec<String> = paths.iter().map(ToString::to_string).collect();
        let mut subject = Subject {
            space: &mut space,
            paths: paths.iter_mut().collect(),
            effect: Effect::Reads,
            may_have_version: false,
        };
        translate(folders, here, &mut subject)?;
        Ok((space, paths))
    }

    #[test]
    fn places_on_disk_become_paths_of_their_space() {
        let (_temp, root, folders) = disk();
        let outside = root.join("pictures/new/x.jpg");
        for (here, typed, space, path) in [
            ("notes", "ideas.md", Some("notes"), "ideas.md"),
            ("notes/old", "ideas.md", Some("notes"), "ideas.md"),
            ("notes/old", "./ideas.md", Some("notes"), "old/ideas.md"),
            ("notes/old", "../ideas.md", Some("notes"), "ideas.md"),
            ("notes", ".", Some("notes"), ""),
            ("notes", "./link", Some("notes"), "link"),
            ("notes", outside.to_str().unwrap(), Some("photos"), "new/x.jpg"),
            ("", outside.to_str().unwrap(), Some("photos"), "new/x.jpg"),
            ("", "ideas.md", None, "ideas.md"),
            ("", "/ideas.md", None, "/ideas.md"),
            ("", "/no/such/place.md", None, "/no/such/place.md"),
        ] {
            let meant = named(&folders, &root.join(here), None, &[typed]).unwrap();
            assert_eq!(meant, (space.map(str::to_owned), vec![path.to_owned()]), "{typed} in `{here}`");
        }
    }

    #[test]
    fn a_named_space_stays_and_places_outside_are_refused() {
        let (_temp, root, folders) = disk();
        let meant = named(&folders, &root.join("notes"), Some("photos"), &["x"]).unwrap();
        assert_eq!(meant.0.as_deref(), Some("photos"));
        let elsewhere = root.join("other.txt");
        for typed in ["./other.txt", elsewhere.to_str().unwrap()] {
            assert!(named(&folders, &root, None, &[typed]).unwrap_err().message.contains("not in a folder"));
        }
        let two = ["notes/a", "photos/b"].map(|path| root.join(path).to_str().unwrap().to_owned());
        let problem = named(&folders, &root, None, &two.each_ref().map(String::as_str)).unwrap_err();
        assert!(problem.message.contains("different spaces"));
    }
}
