//! Recognises a folder that the user moved by hand, by the file `.cosync/space` in it.
//!
//! The node never follows such a folder unasked: it may be in the trash, or have become a backup.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use cs_folder::{RESERVED, SPACE_FILE};
use cs_proto::api::{Space, Status};

use crate::text::words::safe;

/// The most directories that a search looks into.
const SEARCHED_MAX: usize = 2000;

/// Returns the space whose folder is missing, if `dir` is that folder.
pub(crate) fn space_at<'a>(status: &'a Status, dir: &Path) -> Option<&'a Space> {
    let id = id_at(dir)?;
    status.spaces.iter().find(|space| id_of(status, space) == id && missing_folder(space).is_some())
}

/// Returns a line for each missing folder that is found near its former place.
pub(crate) fn hints(status: &Status) -> String {
    let hint = |space: &Space| {
        let found = search(missing_folder(space)?, &id_of(status, space))?;
        let (name, found) = (safe(&space.name), safe(found.to_str()?));
        Some(format!("The folder of `{name}` is at {found} now. To sync it there, run `cosync move DIR`.\n"))
    };
    status.spaces.iter().filter_map(hint).collect()
}

fn missing_folder(space: &Space) -> Option<&Path> {
    space.folder.as_deref().map(Path::new).filter(|folder| !folder.exists())
}

/// Returns the text of the file. It names the device too, since the folder of another device may be
/// on this machine.
fn id_of(status: &Status, space: &Space) -> String {
    format!("{} {}", space.id, status.node)
}

pub(crate) fn id_at(dir: &Path) -> Option<String> {
    let file = dir.join(RESERVED).join(SPACE_FILE);
    Some(file.is_file().then(|| std::fs::read_to_string(file).ok())??.trim().to_owned())
}

/// Searches below the nearest directory above `former` that still exists, the upper levels first.
/// Skips links, hidden directories such as the trash, and other shared folders.
fn search(former: &Path, id: &str) -> Option<PathBuf> {
    let mut dirs = VecDeque::from([former.ancestors().find(|above| above.exists())?.to_owned()]);
    for searched in 0..SEARCHED_MAX {
        let dir = dirs.pop_front()?;
        match id_at(&dir) {
            Some(found) if found == id => return Some(dir),
            Some(_) if searched > 0 => {}
            _ if searched + dirs.len() >= SEARCHED_MAX => {}
            _ => {
                let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
                let visible = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
                let below = visible.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
                dirs.extend(below.map(|entry| entry.path()));
            }
        }
    }
    None
}
